"""A client of the PostgreSQL protocol for bulk transfer and for idle connections.

psql and a driver would keep whole results in memory and use more CPU time than the proxy between.
"""

import ssl

import servers
import wire

READY = wire.message(b"Z", b"I")[:5]  # the transaction state follows
COPY_CHUNK_BYTES = 8192  # as psql's \copy sends
TLS = ssl.create_default_context()
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE
_input = bytearray(1 << 20)  # of all clients: what they read is thrown away


class ServerError(Exception):
    """An ErrorResponse: its text."""


def require_success(answer: wire.Answer) -> None:
    """Raises ServerError unless the answer is complete and has no error."""
    if answer.error:
        raise ServerError(answer.error["M"])
    if not answer.kinds.endswith("Z"):
        raise ServerError("the connection was closed")


def log_in(port: int, database: str, by_tls: bool, by_scram: bool,
           parameters: dict[str, str] | None = None) -> wire.Wire:
    """Returns a session of user postgres, or with `by_scram` of the user who has a password."""
    client = wire.Wire(port)
    try:
        if by_tls:
            if (answer := client.send(wire.SSL_REQUEST).read_bytes(1)) != b"S":
                raise ServerError(f"no TLS: the answer is {answer!r}")
            client.socket = TLS.wrap_socket(client.socket)
        require_success(client.prove(servers.SCRAM_PASSWORD, user=servers.SCRAM_USER if by_scram else "postgres",
                                     database=database, **parameters or {}))
    except BaseException:
        client.abort()
        raise
    return client


class Client:
    """One session that discards its results."""

    def __init__(self, port: int, database: str, by_tls: bool = False, by_scram: bool = False):
        self.socket = log_in(port, database, by_tls, by_scram).socket
        self.socket.settimeout(60)

    def close(self) -> None:
        try:
            self.socket.sendall(wire.message(b"X"))
        except OSError:
            pass  # the server side may have gone first
        self.socket.close()

    def query(self, sql: str) -> int:
        """Runs `sql` and throws its result away; gives the bytes received."""
        self.socket.sendall(wire.query(sql))
        return self._until_ready()

    def copy_in(self, sql: str, row: bytes, row_count: int) -> int:
        """Sends `row_count` times the line `row` to a COPY FROM STDIN; gives the bytes sent."""
        self.socket.sendall(wire.query(sql))
        answer = self.socket.recv(8192)
        if answer[:1] != b"G":
            raise ServerError(_error_text(answer))
        rows_per_chunk = max(1, COPY_CHUNK_BYTES // len(row))
        batch = wire.message(b"d", row * rows_per_chunk) * 64
        batch_count = max(1, row_count // (rows_per_chunk * 64))
        for _ in range(batch_count):
            self.socket.sendall(batch)
        self.socket.sendall(wire.message(b"c"))
        self._until_ready()
        return batch_count * len(batch)

    def _until_ready(self) -> int:
        """Reads until ReadyForQuery ends the stream; an error in the first bytes is raised.

        Only the head and the last six bytes are looked at: the rows here hold no such bytes.
        """
        received, tail, head = 0, b"", b""
        while True:
            count = self.socket.recv_into(_input)
            if count == 0:
                raise ServerError(f"the connection was closed: {_error_text(head)}")
            received += count
            if len(head) < 512:
                head += _input[: min(count, 512)]
            tail = (tail + _input[max(0, count - 6):count])[-6:]
            if tail[:5] == READY:
                break
        if head[:1] == b"E":
            raise ServerError(_error_text(head))
        return received


def _error_text(message: bytes) -> str:
    """Message and detail of an ErrorResponse, or what came instead."""
    if message[:1] != b"E":
        return repr(message[:80])
    texts = [field[1:].decode(errors="replace") for field in message[5:].split(b"\0")
             if field[:1] in (b"M", b"D")]
    return "; ".join(texts) or "an error without a message"
