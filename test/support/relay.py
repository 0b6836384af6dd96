"""A TCP relay that can simulate a partition: it then drops all data, without closing either connection."""

import contextlib
import socket
import threading
from collections.abc import Callable

import harness

CHUNK = 65536


class Relay:
    """Listens on `port`, and forwards data to and from the port `target` until cut() is called."""

    def __init__(self, address: str = "127.0.0.1", port: int = 0, target: int = 0, source: str = "127.0.0.1"):
        self._source = source  # the address that the target sees
        self.port = port or harness.hold_port()
        self.target = target
        self._is_cut = threading.Event()
        self._sockets: list[socket.socket] = []
        self._listener = socket.create_server((address, self.port))

    def __enter__(self):
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_):
        for each in (self._listener, *self._sockets):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()

    def cut(self) -> None:
        self._is_cut.set()

    def make_observer(self) -> Callable[[bytes], None] | None:
        """A subclass may return a function that is called with the data that a new client sends."""
        return None

    def altered(self, data: bytes) -> bytes:
        """A subclass may change the data that passes in either direction."""
        return data

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                self._sockets.append(client)
                if self._is_cut.is_set():
                    continue
                try:
                    server = socket.create_connection(("127.0.0.1", self.target), source_address=(self._source, 0))
                except OSError:  # not always a refusal: a target that is being killed may reset the connection
                    client.close()
                    continue
                self._sockets.append(server)
                for one, other, observer in ((client, server, self.make_observer()), (server, client, None)):
                    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self._forward, args=(one, other, observer), daemon=True).start()

    def _forward(self, one: socket.socket, other: socket.socket, observer: Callable[[bytes], None] | None) -> None:
        with contextlib.suppress(OSError):
            while data := one.recv(CHUNK):
                if self._is_cut.is_set():
                    return
                if observer:
                    observer(data)
                other.sendall(self.altered(data))
        if not self._is_cut.is_set():
            with contextlib.suppress(OSError):
                other.shutdown(socket.SHUT_WR)
