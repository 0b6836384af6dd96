"""A relay that records the statements that clients send through it."""

import struct
from collections.abc import Callable

import wire
from relay import Relay


class StatementDecoder:
    """Follows the messages of one unencrypted client connection. Appends the text of each Query and Execute."""

    def __init__(self, statements: list[str]):
        self._statements = statements
        self._input = b"\0"  # stands for the type byte that the startup message lacks
        self._prepared: dict[bytes, bytes] = {}
        self._portals: dict[bytes, bytes] = {}

    def feed(self, data: bytes) -> None:
        self._input += data
        while len(self._input) >= 5 and len(self._input) > (length := struct.unpack_from("!I", self._input, 1)[0]):
            message, self._input = self._input[:length + 1], self._input[length + 1:]
            if message[1:] == wire.SSL_REQUEST:
                self._input = b"\0" + self._input
            else:
                self._on_message(message[:1], message[5:])

    def _on_message(self, kind: bytes, body: bytes) -> None:
        strings = body.split(b"\0", 2)
        if kind == b"Q":
            self._statements.append(strings[0].decode())
        elif kind == b"P":
            self._prepared[strings[0]] = strings[1]
        elif kind == b"B":
            self._portals[strings[0]] = self._prepared[strings[1]]
        elif kind == b"E":
            self._statements.append(self._portals[strings[0]].decode())


class Tap(Relay):
    """A TCP relay that appends each statement to `statements` before it forwards it to the port `target`."""

    def __init__(self, target: int):
        super().__init__(target=target)
        self.statements: list[str] = []

    def make_observer(self) -> Callable[[bytes], None]:
        return StatementDecoder(self.statements).feed
