"""Clients behind a load balancer that write, read each other's writes, and cancel statements."""

import collections
import itertools
import random
import threading

import harness
import wire

# A DO block in place of the function would end its session if the primary were lost meanwhile.
SCHEMA = """CREATE TABLE entries (writer int, number int, PRIMARY KEY (writer, number));
    CREATE FUNCTION rest() RETURNS void LANGUAGE plpgsql
        AS $$BEGIN RAISE NOTICE 'running'; PERFORM pg_sleep(15); END$$"""
ADDRESS = "127.0.2.1"  # the source address of all clients
WRITERS, READERS = 3, 6
DISCONNECTED = "disconnected"


class Interrupted(Exception):
    """A request has failed. The argument is its SQLSTATE, or DISCONNECTED."""


class Client:
    """Repeats step(), and reconnects as an application's connection pool would."""

    def __init__(self, load: "BalancedLoad", number: int):
        self.load, self.number = load, number
        self.completed = 0
        self.logins = 0
        self.wire = None
        self.port = load.port  # of the current connection
        self.wanted_port = load.port

    def connect(self) -> wire.Wire:
        return wire.Wire(self.port, source=ADDRESS)

    def run(self, stopping: threading.Event) -> None:
        while not stopping.wait(0.02):
            if self.wire and self.port != self.wanted_port:
                self.wire.abort()
                self.wire = None
            if not self.wire:
                self.port = self.wanted_port
                self.wire = self.connect().log_in(user="postgres", database="postgres")
                self.logins += 1
            try:
                self.step()
                self.completed += 1
            except Interrupted as failure:
                self.load.failures.append(failure.args[0])

    def ask(self, request: bytes, until: str = "Z", expected: str = "") -> wire.Answer:
        try:
            answer = self.wire.send(request).answer(until)
        except ConnectionError:
            answer = wire.Answer()
        codes = [each.fields()["C"] for each in answer.messages if each.kind == "E"]
        if not answer.kinds.endswith(tuple(until)):
            self.wire.abort()
            self.wire = None
            codes.append(DISCONNECTED)
        if codes and codes[0] != expected:
            print(f"{type(self).__name__} {self.number} received {answer.kinds!r}: {answer.error}", flush=True)
            raise Interrupted(codes[0])
        return answer


class Writer(Client):
    def __init__(self, load: "BalancedLoad", number: int):
        super().__init__(load, number)
        self.acknowledged = []
        self._numbers = itertools.count(1)

    def step(self) -> None:
        number = next(self._numbers)
        self.ask(wire.query(f"INSERT INTO entries VALUES ({self.number}, {number})"))
        self.acknowledged.append(number)


class Reader(Client):
    def __init__(self, load: "BalancedLoad", number: int):
        super().__init__(load, number)
        self._random = random.Random(number)

    def step(self) -> None:
        writer = self._random.choice(self.load.writers)
        port = self._random.choice(("current_setting('port')", "0"))  # the second form can be cached
        sql = f"SELECT coalesce(max(number), 0), {port} FROM entries WHERE writer = {writer.number}"
        newest = writer.acknowledged[-1] if writer.acknowledged else 0
        (seen, port), = self.ask(self._random.choice((wire.query, wire.ask))(sql)).rows
        self.load.reads[int(port)] += 1
        if int(seen) < newest:
            self.load.stale_reads.append(f"{sql}: {seen} instead of {newest}, from port {port}")


class Canceler(Client):
    def step(self) -> None:
        self.ask(wire.query("SELECT rest()"), until="NZ")
        with self.connect() as second:
            second.send(wire.cancel_request(self.wire.pid, self.wire.secret)).read_to_end()
        assert self.ask(b"", expected="57014").error, "the statement was not canceled"


class BalancedLoad:
    def __init__(self, port: int):
        self.port = port
        self.reads = collections.Counter()  # by the server's port
        self.stale_reads = []
        self.failures = []
        self.writers = [Writer(self, number) for number in range(WRITERS)]
        self.canceler = Canceler(self, 0)
        self.clients = [*self.writers, *(Reader(self, number) for number in range(READERS)), self.canceler]
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=each.run, args=(self._stopping,)) for each in self.clients]

    def __enter__(self):
        for each in self._threads:
            each.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        for each in self._threads:
            each.join()

    def separate(self, write_port: int, read_port: int) -> None:
        """Makes the readers reconnect to one instance, and all other clients to another."""
        for each in self.clients:
            each.wanted_port = read_port if isinstance(each, Reader) else write_port

    def take_failures(self) -> set[str]:
        """Waits until each client has made progress, and returns the kinds of failures since the last call."""
        for each, thread, wanted in [(each, thread, each.completed + 6)
                                     for each, thread in zip(self.clients, self._threads)]:
            harness.wait_until(lambda: each.completed >= wanted or not thread.is_alive(), "the clients make progress")
            assert thread.is_alive()
        assert not self.stale_reads
        taken, self.failures = self.failures, []
        return set(taken)

    def wait_for_reads(self, port: int) -> None:
        wanted = self.reads[port] + 20
        harness.wait_until(lambda: self.reads[port] >= wanted, f"the server at port {port} serves reads")

    def lost_writes(self, primary: harness.Session) -> set[tuple]:
        acknowledged = {(each.number, number) for each in self.writers for number in each.acknowledged}
        return acknowledged - set(primary.rows("SELECT writer, number FROM entries"))
