"""A packet-level PCP client, which can also send invalid packets."""

import hashlib
import socket
from pathlib import Path

import harness

USER, PASSWORD = "postgres", "secret"


def digest(text: str | bytes) -> str:
    return hashlib.md5(text.encode() if isinstance(text, str) else text).hexdigest()


CONF = f"{USER}:{digest(PASSWORD)}\n"


def packet(letter: str, *texts: str) -> bytes:
    return packet_of(letter, b"".join(text.encode() + b"\0" for text in texts))


def packet_of(letter: str, body: bytes) -> bytes:
    return letter.encode() + (len(body) + 4).to_bytes(4, "big") + body


class Pcp:
    """A connection to a port on loopback, or to a Unix socket."""

    def __init__(self, where: int | Path, host: str = "127.0.0.1"):
        if isinstance(where, Path):
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.settimeout(harness.WAIT_LIMIT)
            self.socket.connect(str(where))
        else:
            self.socket = socket.create_connection((host, where), timeout=harness.WAIT_LIMIT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self) -> None:
        self.socket.close()

    def send(self, *packets: bytes) -> "Pcp":
        self.socket.sendall(b"".join(packets))
        return self

    def read(self) -> tuple[str, list[str]]:
        """Returns the type letter and the strings of the next packet. The letter is empty at end of file."""
        head = self._receive(5)
        if not head:
            return "", []
        body = self._receive(int.from_bytes(head[1:], "big") - 4)
        return chr(head[0]), body.decode("latin-1").removesuffix("\0").split("\0")

    def ask(self, letter: str, *texts: str) -> tuple[str, list[str]]:
        return self.send(packet(letter, *texts)).read()

    def log_in(self, user: str = USER, password: str = PASSWORD) -> "Pcp":
        letter, texts = self.prove(user, password)
        assert (letter, texts) == ("r", ["AuthenticationOK"]), (letter, texts)
        return self

    def prove(self, user: str, password: str) -> tuple[str, list[str]]:
        """Tries to authenticate, and returns the response."""
        self.send(packet("M"))
        salt = self._receive(9)[5:]
        return self.ask("R", user, digest(digest(digest(password) + user).encode() + salt))

    def _receive(self, size: int) -> bytes:
        found = b""
        while len(found) < size:
            part = self.socket.recv(size - len(found))
            if not part:
                assert not found, f"cut in the middle of a packet: {found}"
                return b""
            found += part
        return found
