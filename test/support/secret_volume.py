"""Secrets that change: a directory that is updated as Kubernetes does it, and the certificate that a port presents."""

import shutil
import socket
import ssl
import struct

import harness


class SecretVolume:
    """A Kubernetes Secret volume. Each file is a symbolic link into `..data`, which each update redirects."""

    def __init__(self, files: dict[str, str], mode: int = 0o600):
        self.directory = harness.make_directory()
        self._files, self._mode, self._version = files, mode, 0
        self.update({})
        for name in files:
            (self.directory / name).symlink_to(f"..data/{name}")

    def update(self, changes: dict[str, str]) -> None:
        self._files = self._files | changes
        self._version += 1
        fresh = self.directory / f"..{self._version}"
        fresh.mkdir()
        for name, text in self._files.items():
            (fresh / name).write_text(text)
            (fresh / name).chmod(self._mode)
        (self.directory / "..data_tmp").symlink_to(fresh.name)
        (self.directory / "..data_tmp").rename(self.directory / "..data")
        shutil.rmtree(self.directory / f"..{self._version - 1}", ignore_errors=True)


def served_certificate(port: int) -> str:
    """The certificate that a PostgreSQL client gets, in PEM format."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", port), timeout=harness.WAIT_LIMIT) as plain:
        plain.sendall(struct.pack("!II", 8, 80877103))
        assert plain.recv(1) == b"S"
        with context.wrap_socket(plain) as secure:
            return ssl.DER_cert_to_PEM_cert(secure.getpeercert(binary_form=True))
