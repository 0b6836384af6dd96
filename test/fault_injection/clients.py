"""Clients that write and read through pgtorii, or write directly, and record the results."""

import contextlib
import itertools
import threading
import time

from .connection import ALL_ROWS, NODE, Connection, Failed, parse_row, parse_rows
from .history import ACKNOWLEDGED, ROLLED_BACK, UNKNOWN, DirectWrite, History, Snapshot, Write

INTERVAL = 0.15  # seconds between statements
TIMEOUT = 12  # seconds until a client gives up its connection
QUERY_TIMEOUT = 0.7  # seconds until a client that cancels does so
DIRECT_LINGER = 3  # seconds for which the direct client stays with a former primary


class Clients:
    def __init__(self, history: History, stopping: threading.Event, cancels: bool):
        self._query_timeout = QUERY_TIMEOUT if cancels else None
        self.idle_until = 0.0
        self._ports: list[int] = []
        self._history = history
        self._stopping = stopping
        self._ids = itertools.count(1)

    def tasks(self, ports: list[int]) -> list[tuple]:
        """Returns a function and its arguments for each thread. Some clients stay connected, others reconnect."""
        self._ports = ports
        proxies = range(len(self._ports)) if len(self._ports) > 1 else (0, 0)
        return [(self._run, proxy, step, 12 if number % 2 else None) for number, proxy in enumerate(proxies)
                for step in (self._write, self._read)]

    def write_directly(self, primary_port) -> None:
        """Writes like a scheduled job on the primary's host, which a network partition does not affect."""
        while not self._stopping.wait(2 * INTERVAL):
            port, seen = primary_port(), time.monotonic()
            with contextlib.suppress(Failed), Connection(port, "application", TIMEOUT) as connection:
                while not self._stopping.wait(INTERVAL / 2) and time.monotonic() < seen + DIRECT_LINGER:
                    if primary_port() == port:
                        seen = time.monotonic()
                    if time.monotonic() >= self.idle_until:
                        answer = connection.run(f"INSERT INTO writes VALUES ({next(self._ids)}) RETURNING writes")
                        if not answer.notices:
                            self._history.direct_writes.append(DirectWrite(parse_row(answer.one), time.time()))

    def run_batch(self, seconds: float) -> None:
        """Runs one statement that writes WAL for `seconds`, even after its connection is cut."""
        with contextlib.suppress(Failed), Connection(self._ports[0], "application", seconds) as connection:
            connection.run(f"INSERT INTO batch SELECT repeat('x', 1900) || pg_sleep(0.01) "
                           f"FROM generate_series(1, {int(seconds * 100)})")

    def _run(self, proxy: int, step, steps_per_connection: int | None) -> None:
        while not self._stopping.wait(INTERVAL):
            try:
                with Connection(self._ports[proxy], "application", TIMEOUT) as connection:
                    for _ in itertools.islice(itertools.count(), steps_per_connection):
                        if time.monotonic() >= self.idle_until:
                            self._run_step(step, connection, proxy)
                        if self._stopping.wait(INTERVAL):
                            return
            except Failed:
                continue

    @staticmethod
    def _run_step(step, connection: Connection, proxy: int) -> None:
        try:
            step(connection, proxy)
        except Failed as failure:
            if failure.fields.get("S") != "ERROR":
                raise
            connection.run("ROLLBACK")

    def _write(self, connection: Connection, proxy: int) -> None:
        number = next(self._ids)
        with connection.canceling_after(None if number % 7 == 0 else self._query_timeout) as canceled:
            self._insert(connection, proxy, number, canceled)

    def _insert(self, connection: Connection, proxy: int, number: int, canceled: threading.Event) -> None:
        sent = time.time()
        in_transaction = number % 3 == 0
        may_commit = not in_transaction
        try:
            if in_transaction:
                connection.run("BEGIN")
            ((new_row, others),) = connection.run(f"INSERT INTO writes VALUES ({number}) RETURNING writes, {ALL_ROWS}",
                                                  extended=number % 5 < 2).rows
            if in_transaction:
                time.sleep(INTERVAL)
                may_commit = True
                if connection.run("COMMIT").tags != ["COMMIT"]:
                    raise Failed("COMMIT returned ROLLBACK", {"S": "ERROR", "C": "40000"})
        except Failed as failure:
            is_definite = failure.fields.get("S") == "ERROR" and failure.fields["C"] not in ("08006", "08007")
            outcome = UNKNOWN if may_commit and not is_definite else ROLLED_BACK
            self._history.writes.append(Write(number, outcome, error=str(failure), was_canceled=canceled.is_set()))
            raise
        row = parse_row(new_row)
        snapshot = Snapshot(sent, time.time(), proxy, row.node, parse_rows(others) | {row})
        self._history.writes.append(Write(number, ACKNOWLEDGED, row, snapshot, was_canceled=canceled.is_set()))

    def _read(self, connection: Connection, proxy: int) -> None:
        sent = time.time()
        ((node, rows),) = connection.run(f"SELECT {NODE}, {ALL_ROWS}").rows
        self._history.reads.append(Snapshot(sent, time.time(), proxy, int(node), parse_rows(rows)))
