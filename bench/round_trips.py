"""Counts the round trips between a proxy and a server, in a relay between them."""

import socket
import threading
from contextlib import suppress


class Counter:
    """A round trip begins when the proxy sends on a new connection, or on one where the server has sent last."""

    def __init__(self, server_port: int):
        self.count = 0
        self._lock = threading.Lock()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, args=(server_port,), daemon=True).start()

    def close(self) -> None:
        """Stops listening. Open connections end when the proxy under test closes them."""
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self, server_port: int) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0], server_port),
                                 daemon=True).start()

    def _serve(self, proxy: socket.socket, server_port: int) -> None:
        last_sender: socket.socket | None = None

        def forward(source: socket.socket, sink: socket.socket) -> None:
            nonlocal last_sender
            with suppress(OSError):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while data := source.recv(1 << 17):
                    with self._lock:
                        self.count += source is proxy and last_sender is not proxy
                        last_sender = source
                    sink.sendall(data)
            with suppress(OSError):
                sink.shutdown(socket.SHUT_WR)

        with proxy, socket.create_connection(("127.0.0.1", server_port)) as server:
            replies = threading.Thread(target=forward, args=(server, proxy), daemon=True)
            replies.start()
            forward(proxy, server)
            replies.join()
