"""Writers that retry only after SQLSTATE 40001, and the check that each of their writes took effect exactly once."""

import itertools
import threading
import time
from collections import Counter
from dataclasses import dataclass, field

import harness

from .connection import Connection, Failed
from .history import Finding

COUNT = 32
SCHEMA = f"""
    CREATE TABLE entries (writer int, number int);
    CREATE TABLE counters AS SELECT generate_series(0, {COUNT - 1}) AS writer, 0 AS n;
    GRANT ALL ON entries, counters TO application"""
WRITE_KINDS = ("INSERT", "UPDATE", "transaction")  # A transaction has an INSERT and an UPDATE.
PAUSE = 0.3  # seconds between two writes, except around a fault


@dataclass
class Writer:
    id: int
    acknowledged: list[int] = field(default_factory=list)
    unknown: list[int] = field(default_factory=list)  # writes that failed with an error other than 40001
    retries: int = 0
    errors: list[Finding] = field(default_factory=list)

    @property
    def kind(self) -> str:
        return WRITE_KINDS[self.id % len(WRITE_KINDS)]

    @property
    def is_extended(self) -> bool:
        return self.id % 2 == 1

    def __str__(self):
        return f"writer {self.id} ({self.kind}, {'extended' if self.is_extended else 'simple'} protocol)"

    def run(self, port: int, no_pause: threading.Event, stopping: threading.Event) -> None:
        connection = None
        for number in itertools.count():
            no_pause.wait(PAUSE)
            if stopping.is_set():
                break
            try:
                connection = connection or Connection(port, "application", 2 * harness.WAIT_LIMIT)
                while not self._try_commit(connection, number):
                    self.retries += 1
                self.acknowledged.append(number)
            except Failed as error:
                self.unknown.append(number)
                self.errors.append(Finding(f"client error {error.fields.get('C', 'without SQLSTATE')}", time.time(),
                                           f"{self}, write {number}: {error} {error.fields.get('D', '')}"))
                connection = connection and connection.close()
                stopping.wait(PAUSE)
        if connection:
            connection.close()

    def _try_commit(self, connection: Connection, number: int) -> bool:
        insert = f"INSERT INTO entries VALUES ({self.id}, {number})", "INSERT 0 1"
        update = f"UPDATE counters SET n = n + 1 WHERE writer = {self.id}", "UPDATE 1"
        statements = {"INSERT": [insert], "UPDATE": [update],
                      "transaction": [("BEGIN", "BEGIN"), insert, update, ("COMMIT", "COMMIT")]}[self.kind]
        for sql, tag in statements:
            try:
                tags = connection.run(sql, self.is_extended).tags
            except Failed as error:
                if error.fields.get("C") != "40001":
                    raise Failed(f"{sql}: {error}", error.fields) from None
                if self.kind == "transaction" and sql != "COMMIT":
                    connection.run("ROLLBACK", self.is_extended)
                return False
            if tags != [tag]:
                raise Failed(f"{sql}: the command tags are {tags}")
        return True

    def check(self, numbers: list[int], counter: int) -> list[tuple[str, str]]:
        """Compares the writer's record with its rows on one server. Returns the kind and text of each finding."""
        found = []
        if self.kind != "UPDATE":
            if lost := set(self.acknowledged) - set(numbers):
                found.append(("lost write", f"rows {sorted(lost)} are missing"))
            if extra := Counter(numbers) - Counter(self.acknowledged + self.unknown):
                found.append(("repeated write", f"rows {sorted(extra)} are there too often"))
        least, slack = {"INSERT": (0, 0), "UPDATE": (len(self.acknowledged), len(self.unknown)),
                        "transaction": (len(numbers), 0)}[self.kind]
        if not least <= counter <= least + slack:
            found.append(("lost write" if counter < least else "repeated write", f"n is {counter}, not {least}"))
        return found
