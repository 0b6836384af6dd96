"""SQL connections with a timeout on every operation, since any server may be frozen."""

import contextlib
import functools
import threading

import wire

from .history import Row

ALL_ROWS = "(SELECT coalesce(string_agg(w::text, ' '), '') FROM writes w)"
NODE = "current_setting('cluster_name')::int"


class Failed(Exception):
    """An error from the server, or a lost connection. The latter has no `fields`."""

    def __init__(self, text: str, fields: dict | None = None):
        super().__init__(text)
        self.fields = fields or {}


class Connection:
    def __init__(self, port: int, user: str, timeout: float):
        self._port = port
        try:
            self._wire = wire.Wire(port)
        except OSError as error:
            raise Failed(str(error)) from None
        self._wire.socket.settimeout(timeout)
        try:
            self._login_reply = self._exchange(wire.start_up(user=user, database="postgres"))
        except Failed:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self) -> None:
        self._wire.abort()

    def run(self, sql: str, extended: bool = False) -> wire.Answer:
        return self._exchange(wire.ask(sql) if extended else wire.query(sql))

    @contextlib.contextmanager
    def canceling_after(self, seconds: float | None):
        """Acts like the query timeout of a driver. Yields an event that is set if the timeout has expired."""
        expired = threading.Event()
        timer = threading.Timer(seconds, self._cancel, (expired,))
        if seconds:
            timer.start()
        try:
            yield expired
        finally:
            timer.cancel()

    def _cancel(self, expired: threading.Event) -> None:
        expired.set()
        key = next(each.body for each in self._login_reply.messages if each.kind == "K")
        with contextlib.suppress(OSError), wire.Wire(self._port) as request:
            request.socket.settimeout(3)
            request.send(wire.cancel_request(int.from_bytes(key[:4], "big"), key[4:])).socket.recv(1)

    def _exchange(self, request: bytes) -> wire.Answer:
        try:
            answer = self._wire.ask(request)
        except (OSError, AssertionError) as error:  # The connection can end within a message.
            raise Failed(str(error)) from None
        for message in answer.messages:
            if message.kind == "E":
                raise Failed("{S} {C}: {M}".format(**message.fields()), message.fields())
        if not answer.kinds.endswith("Z"):
            raise Failed("the connection was closed")
        return answer


@functools.cache
def parse_row(text: str) -> Row:
    number, node, time = text.strip("()").split(",")
    return Row(int(number), int(node), float(time))


def parse_rows(text: str) -> frozenset[Row]:
    return frozenset(map(parse_row, text.split()))
