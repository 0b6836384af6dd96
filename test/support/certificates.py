"""Certificates for tests of TLS: an authority that issues them, good ones and bad ones, and revokes them."""

import datetime
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import harness

CONFIGURATION = """
[ca]
default_ca = own
[own]
dir = {directory}
database = {directory}/index.txt
new_certs_dir = {directory}
certificate = {directory}/root.crt
private_key = {directory}/root.key
rand_serial = yes
default_md = sha256
default_days = 30
default_crl_days = 30
unique_subject = no
copy_extensions = copy
policy = any
[any]
commonName = supplied
organizationName = optional
[req]
distinguished_name = name
x509_extensions = authority
[name]
[authority]
basicConstraints = critical,CA:TRUE
keyUsage = critical,keyCertSign,cRLSign
"""


@dataclass
class Certificate:
    certificate: Path
    key: Path


class Authority:
    """A root certificate with its key, in a directory of its own that the servers' owner can read."""

    def __init__(self, name: str = "Test Root"):
        self.directory = harness.make_directory()
        self.root = self.directory / "root.crt"
        self.revocations = self.directory / "root.crl"
        (self.directory / "index.txt").touch()
        (self.directory / "openssl.cnf").write_text(CONFIGURATION.format(directory=self.directory))
        self._openssl("req", "-x509", "-new", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-days",
                      "30", "-keyout", self.directory / "root.key", "-out", self.root, "-subj", f"/CN={name}")
        self._write_revocations()

    def issue(self, name: str, *alternatives: str, file: str = "", expired: bool = False, organization: str = "",
              ends: datetime.datetime | None = None,
              key: tuple = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")) -> Certificate:
        """A certificate for the common name `name`; `alternatives` are like "DNS:localhost" and "IP:127.0.0.1"."""
        stem = self.directory / (file or name.replace("*", "any").replace(" ", "-"))
        made = Certificate(stem.with_suffix(".crt"), stem.with_suffix(".key"))
        request = stem.with_suffix(".csr")
        extension = ["-addext", f"subjectAltName={','.join(alternatives)}"] if alternatives else []
        subject = (f"/O={organization}" if organization else "") + f"/CN={name}"
        self._openssl("req", "-new", "-nodes", "-newkey", *key, "-keyout", made.key, "-out", request, "-subj", subject,
                      *extension)
        now = datetime.datetime.now(datetime.UTC) if hasattr(datetime, "UTC") else datetime.datetime.utcnow()
        days = (-9, -2) if expired else (-1, 30)
        begin, end = (f"{now + datetime.timedelta(days=each):%Y%m%d%H%M%SZ}" for each in days)
        end = f"{ends:%Y%m%d%H%M%SZ}" if ends else end
        self._openssl("ca", "-batch", "-notext", "-in", request, "-out", made.certificate, "-startdate", begin,
                      "-enddate", end)
        made.key.chmod(0o600)
        if os.geteuid() == 0:
            shutil.chown(made.key, harness.OWNER, harness.OWNER)
        return made

    def revoke(self, which: Certificate) -> None:
        self._openssl("ca", "-revoke", which.certificate)
        self._write_revocations()

    def _write_revocations(self) -> None:
        self._openssl("ca", "-gencrl", "-out", self.revocations)

    def _openssl(self, command: str, *arguments) -> None:
        own = ["-config", self.directory / "openssl.cnf"]
        done = subprocess.run(["openssl", command, *own, *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"openssl {command} failed: {done.stderr}"
