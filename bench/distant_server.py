"""A relay that makes a server seem distant, and counts the connections of servers.COLD_USER."""

import asyncio
import threading
from contextlib import suppress

import harness
import servers


class DistantServer:
    """Delays the data in each direction by `delay` seconds, without limiting the bandwidth."""

    def __init__(self, server_port: int, delay: float):
        self.port = harness.hold_port()
        self.opened_count = 0
        self.peak_count = 0
        self._open_count = 0
        self._server_port = server_port
        self._delay = delay
        self._loop = asyncio.new_event_loop()
        self._listener = self._loop.run_until_complete(asyncio.start_server(self._serve, "127.0.0.1", self.port))
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def close(self) -> None:
        """Stops listening. Open connections end when the proxy under test closes them."""
        self._loop.call_soon_threadsafe(self._listener.close)

    async def _serve(self, from_proxy: asyncio.StreamReader, to_proxy: asyncio.StreamWriter) -> None:
        from_server, to_server = await asyncio.open_connection("127.0.0.1", self._server_port)
        await asyncio.gather(self._forward(from_proxy, to_server), self._forward(from_server, to_proxy))

    async def _forward(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        is_counted = False
        with suppress(OSError):
            while data := await source.read(1 << 17):
                if not is_counted and f"user\0{servers.COLD_USER}\0".encode() in data:
                    is_counted = True
                    self.opened_count += 1
                    self._open_count += 1
                    self.peak_count = max(self.peak_count, self._open_count)
                self._loop.call_later(self._delay, sink.write, data)
        self._open_count -= is_counted
        self._loop.call_later(self._delay, sink.close)
