"""A relay that records the statements that clients send through it."""

import struct
from collections.abc import Callable

import wire
from relay import Relay


class MessageSplitter:
    """Follows one unencrypted client connection, and passes on the type and body of each message."""

    def __init__(self, on_message: Callable[[bytes, bytes], None]):
        self._on_message = on_message
        self._input = b"\0"  # stands for the type byte that the startup message lacks

    def feed(self, data: bytes) -> None:
        self._input += data
        while len(self._input) >= 5 and len(self._input) > (length := struct.unpack_from("!I", self._input, 1)[0]):
            message, self._input = self._input[:length + 1], self._input[length + 1:]
            if message[1:] in (wire.SSL_REQUEST, wire.GSSENC_REQUEST):
                self._input = b"\0" + self._input
            else:
                self._on_message(message[:1], message[5:])


class StatementDecoder:
    """Follows the messages of one client connection. Appends the text of each Query and Execute."""

    def __init__(self, statements: list[str]):
        self._statements = statements
        self._prepared: dict[bytes, bytes] = {}
        self._portals: dict[bytes, bytes] = {}

    def on_message(self, kind: bytes, body: bytes) -> None:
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
        return MessageSplitter(StatementDecoder(self.statements).on_message).feed
