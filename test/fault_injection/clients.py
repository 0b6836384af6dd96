"""Clients that write and read through pgtorii and record what they are told."""

import itertools
import threading
import time

from .connection import ALL_ROWS, NODE, Connection, Failed, parse_row, parse_rows
from .history import ACKNOWLEDGED, ROLLED_BACK, UNKNOWN, History, Snapshot, Write

PAUSE = 0.15  # seconds between statements
TIMEOUT = 12  # seconds until a client gives up its connection


class Clients:
    def __init__(self, history: History, stopping: threading.Event):
        self.idle_until = 0.0
        self._ports: list[int] = []
        self._history = history
        self._stopping = stopping
        self._ids = itertools.count(1)

    def tasks(self, ports: list[int]) -> list[tuple]:
        """Functions with their arguments, each for a thread. Some clients keep their connection, others reconnect."""
        self._ports = ports
        proxies = range(len(self._ports)) if len(self._ports) > 1 else (0, 0)
        return [(self._run, proxy, step, 12 if number % 2 else None)
                for number, proxy in enumerate(proxies) for step in (self._write, self._read)]

    def _run(self, proxy: int, step, steps_per_connection: int | None) -> None:
        while not self._stopping.wait(PAUSE):
            try:
                with Connection(self._ports[proxy], "application", TIMEOUT) as connection:
                    for _ in itertools.islice(itertools.count(), steps_per_connection):
                        if time.monotonic() >= self.idle_until:
                            self._attempt(step, connection, proxy)
                        if self._stopping.wait(PAUSE):
                            return
            except Failed:
                continue

    @staticmethod
    def _attempt(step, connection: Connection, proxy: int) -> None:
        try:
            step(connection, proxy)
        except Failed as failure:
            if failure.fields.get("S") != "ERROR":
                raise
            connection.run("ROLLBACK")

    def _write(self, connection: Connection, proxy: int) -> None:
        number, sent = next(self._ids), time.time()
        in_transaction = number % 3 == 0
        may_commit = not in_transaction
        try:
            if in_transaction:
                connection.run("BEGIN")
            ((own, others),) = connection.run(f"INSERT INTO writes VALUES ({number}) RETURNING writes, {ALL_ROWS}",
                                              extended=number % 5 < 2).rows
            if in_transaction:
                time.sleep(PAUSE)
                may_commit = True
                if connection.run("COMMIT").tags != ["COMMIT"]:
                    raise Failed("COMMIT returned ROLLBACK", {"S": "ERROR", "C": "40000"})
        except Failed as failure:
            is_definite = failure.fields.get("S") == "ERROR" and failure.fields["C"] not in ("08006", "08007")
            outcome = UNKNOWN if may_commit and not is_definite else ROLLED_BACK
            self._history.writes.append(Write(number, outcome, error=str(failure)))
            raise
        row = parse_row(own)
        snapshot = Snapshot(sent, time.time(), proxy, row.node, parse_rows(others) | {row})
        self._history.writes.append(Write(number, ACKNOWLEDGED, row, snapshot))

    def _read(self, connection: Connection, proxy: int) -> None:
        sent = time.time()
        ((node, rows),) = connection.run(f"SELECT {NODE}, {ALL_ROWS}").rows
        self._history.reads.append(Snapshot(sent, time.time(), proxy, int(node), parse_rows(rows)))
