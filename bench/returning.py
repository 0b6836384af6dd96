"""Clients that all reconnect at once, as after a restart of the proxy."""

import selectors
import socket
import time
from dataclasses import dataclass

import wire

READY_FOR_QUERY = wire.message(b"Z", b"I")
QUERY = wire.query("SELECT 1")


@dataclass
class Client:
    """One client. Its query is complete at the second ReadyForQuery."""

    socket: socket.socket
    began: float
    received: bytes = b""
    ready_count: int = 0


def come_back(port: int, database: str, count: int, limit: float, user: str = "postgres") -> list[float]:
    """Connects `count` clients at once, and returns the seconds until each one's first result."""
    latencies: list[float] = []
    waiting = selectors.DefaultSelector()
    clients = []
    try:
        for _ in range(count):
            client = Client(socket.socket(), time.monotonic())
            clients.append(client)
            client.socket.setblocking(False)
            client.socket.connect_ex(("127.0.0.1", port))
            waiting.register(client.socket, selectors.EVENT_WRITE, client)
        deadline = time.monotonic() + limit
        while len(latencies) < count:
            found = waiting.select(deadline - time.monotonic())
            if not found:
                raise RuntimeError(f"{count - len(latencies)} of {count} clients had no answer in time")
            for key, events in found:
                client = key.data
                if events & selectors.EVENT_WRITE:
                    client.socket.sendall(wire.start_up(user=user, database=database))
                    waiting.modify(client.socket, selectors.EVENT_READ, client)
                elif _is_served(client):
                    latencies.append(time.monotonic() - client.began)
                    waiting.unregister(client.socket)
        return latencies
    finally:
        waiting.close()
        for client in clients:
            client.socket.close()


def _is_served(client: Client) -> bool:
    """Reads the available data, and sends the query after the login. Returns whether the result has arrived."""
    got = client.socket.recv(8192)
    if not got or b"SERROR\0" in got:
        raise RuntimeError(f"a client was turned away: {(client.received + got)[:200]!r}")
    client.received = (client.received + got)[-1024:]
    if not client.received.endswith(READY_FOR_QUERY):
        return False
    client.received = b""
    client.ready_count += 1
    if client.ready_count == 1:
        client.socket.sendall(QUERY)
    return client.ready_count == 2
