"""Thousands of clients in one thread, which log in at once, run one statement and leave."""

import collections
import selectors
import socket
import struct

import harness
import wire


class _Client:
    def __init__(self, password: str, sql: str):
        self._scram = wire.Scram(password)
        self._sql = sql
        self._input = b""
        self._value = None
        self.result = None

    def respond(self, received: bytes) -> bytes:
        self._input += received
        output = b""
        while len(self._input) >= 5 and len(self._input) >= (end := 1 + int.from_bytes(self._input[1:5], "big")):
            output += self._on_message(wire.Message(chr(self._input[0]), self._input[5:end]))
            self._input = self._input[end:]
        return output

    def _on_message(self, message: wire.Message) -> bytes:
        match message.kind, int.from_bytes(message.body[:4], "big"):
            case "R", 10:
                first = self._scram.first().encode()
                return wire.message(b"p", wire.cstr("SCRAM-SHA-256") + struct.pack("!I", len(first)) + first)
            case "R", 11:
                return wire.message(b"p", self._scram.last(message.body[4:].decode()).encode())
            case "E", _:
                self.result = message.fields()["C"]
            case "D", _:
                (self._value,) = message.values()
            case "Z", _ if not self.result:
                self.result = self._value
                return wire.message(b"X") if self.result else wire.query(self._sql)
        return b""


class Burst:
    """Simultaneous logins. `results` counts the statement's values, the SQLSTATEs of errors, and "closed"."""

    def __init__(self, port: int, sql: str = "SELECT 'served'"):
        self._port = port
        self._sql = sql
        self._selector = selectors.DefaultSelector()
        self.results = collections.Counter()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for key in list(self._selector.get_map().values()):
            key.fileobj.close()
        self._selector.close()

    def connect(self, count: int, user: str, password: str = "right", database: str = "postgres") -> None:
        """Adds clients that have sent their startup message."""
        harness.need_open_files(count + 1000)
        for _ in range(count):
            connection = socket.create_connection(("127.0.0.1", self._port), timeout=harness.WAIT_LIMIT)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # leaves no TIME_WAIT
            connection.sendall(wire.start_up(user=user, database=database))
            self._selector.register(connection, selectors.EVENT_READ, _Client(password, self._sql))

    def advance(self, quiet_seconds: float = 0.3) -> None:
        """Runs the clients until all have disconnected, or until no data has arrived for `quiet_seconds`."""
        while self._selector.get_map() and (ready := self._selector.select(quiet_seconds)):
            for key, _ in ready:
                try:
                    received = key.fileobj.recv(1 << 14)
                    key.fileobj.sendall(key.data.respond(received))
                except ConnectionError:
                    received = b""
                if key.data.result or not received:
                    self.results[key.data.result or "closed"] += 1
                    self._selector.unregister(key.fileobj)
                    key.fileobj.close()

    def finish(self) -> dict[str, int]:
        self.advance(harness.WAIT_LIMIT)
        return dict(self.results)
