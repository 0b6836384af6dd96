"""Clients that write and read continuously, and a check that the reported outcome of each commit was true.

Each client repeatedly increments its own row of `accounts`, in one of several ways. At the end, the row must include
every acknowledged commit and no failed one. A commit with an unknown outcome may or may not be included.
"""

import itertools
import random
import threading
import time

import harness
import wire

SCHEMA = ("CREATE TABLE accounts (id int PRIMARY KEY, value int NOT NULL);"
          "INSERT INTO accounts SELECT i, 0 FROM generate_series(1, 200) i")
ROLLED_BACK, UNKNOWN = {"40001", "08006", "57P03", "25P02"}, "08007"


class Client:
    """One client. `seen` counts its errors by SQLSTATE."""

    def __init__(self, port: int, number: int):
        self.number = number
        self.committed = 0       # acknowledged commits
        self.in_doubt = 0      # commits whose outcome was reported as unknown
        self.seen: dict[str, int] = {}
        self.last_write = time.monotonic()
        self.longest_gap = 0.0
        self.wire = wire.Wire(port).log_in(user="postgres", database="postgres", application_name=f"client {number}")
        self._rng = random.Random(number)

    def work(self, stopping: threading.Event) -> None:
        operations = (self._write_simple, self._write_extended, self._write_in_transaction, self._read)
        for count in itertools.count():
            if stopping.is_set():
                return
            (operations[count % 3] if self._rng.random() < 0.6 else self._read)()

    def _count_error(self, what: str) -> None:
        self.seen[what] = self.seen.get(what, 0) + 1

    def _record(self, answer: wire.Answer, *, commits: bool) -> bool:
        """Records a response. Returns False if it is an error."""
        assert answer.kinds.endswith("Z"), f"client {self.number} lost its connection: {answer.messages}"
        if answer.error is None:
            if commits:
                self.committed += 1
                now = time.monotonic()
                self.longest_gap = max(self.longest_gap, now - self.last_write)
                self.last_write = now
            return True
        code = answer.error["C"]
        self._count_error(code)
        assert code in ROLLED_BACK or code == UNKNOWN, answer.error
        if code == UNKNOWN:
            assert commits, "nothing was to be committed"
            self.in_doubt += 1
        return False

    @property
    def _update_sql(self) -> str:
        return f"UPDATE accounts SET value = value + 1 WHERE id = {self.number}"

    def _write_simple(self) -> None:
        self._record(self.wire.query(self._update_sql), commits=True)

    def _write_extended(self) -> None:
        self._record(self.wire.ask(wire.ask(self._update_sql)), commits=True)

    def _write_in_transaction(self) -> None:
        for sql in ("BEGIN", self._update_sql):
            answer = self.wire.query(sql)
            if not self._record(answer, commits=False):
                if answer.status != "I":
                    ended = self.wire.query("ROLLBACK")
                    assert ended.tags == ["ROLLBACK"] and ended.status == "I", ended
                return
        answer = self.wire.query("COMMIT")
        if answer.error is None and answer.tags != ["COMMIT"]:
            self._count_error("rolled back by COMMIT")
            assert answer.tags == ["ROLLBACK"], answer
            raise AssertionError("a COMMIT was refused without an error before it")
        self._record(answer, commits=True)

    def _read(self) -> None:
        answer = self.wire.query(f"SELECT id FROM accounts WHERE id = {self.number}")
        if self._record(answer, commits=False):
            assert answer.rows == [(str(self.number),)], answer.rows


class Load:
    """A context manager that runs `count` clients in threads."""

    def __init__(self, port: int, count: int = 32):
        self.clients = [Client(port, 1 + number) for number in range(count)]
        self._stopping = threading.Event()
        self._failures: list[Exception] = []
        self._threads = [threading.Thread(target=self._run, args=(each,), daemon=True) for each in self.clients]

    def _run(self, client: Client) -> None:
        try:
            client.work(self._stopping)
        except Exception as failure:
            self._failures.append(failure)

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, failure, *_):
        self.stop()
        if failure is None and self._failures:
            raise self._failures[0]

    def stop(self) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join(harness.WAIT_LIMIT)

    def wait_for_writes(self) -> None:
        """Waits until each client has committed another write."""
        before = [client.committed for client in self.clients]
        harness.wait_until(lambda: self._failures or all(client.committed > count for client, count
                                                         in zip(self.clients, before, strict=True)),
                           "all clients write")

    @property
    def errors(self) -> dict[str, int]:
        found: dict[str, int] = {}
        for client in self.clients:
            for code, count in client.seen.items():
                found[code] = found.get(code, 0) + count
        return found

    def verify(self, primary: harness.Server) -> None:
        """Asserts that the rows agree with the outcomes that the clients received."""
        with primary.session() as direct:
            rows = dict(direct.rows("SELECT id, value FROM accounts"))
        for client in self.clients:
            value = rows[client.number]
            assert client.committed <= value <= client.committed + client.in_doubt, (
                f"client {client.number} was told of {client.committed} commits, {client.in_doubt} are in doubt, "
                f"and its row says {value}")
