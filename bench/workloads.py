"""What is run through every target: one row each, and how to run it once."""

import functools
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import bulk_client
import harness
import returning
import servers
import statement_scripts
from accounting import Usage
from light_loads import Databases, NoClients
from replay import Replay
from runs import SECONDS_PER_RUN, Base, Bout, Sample
from targets import Size

STEADY_SECONDS = 3

MANY_COUNTED = (700, 1100)  # what is run often has been asked about by then
FEW_COUNTED = (100, 200)  # of long statements
SCRIPTS = Path(__file__).resolve().parent / "scripts"

FEW = Size(clients=200, links=20)
UNSHARED = Size(clients=80, links=80)
QUEUED = Size(clients=2000, links=20)
RETURNING = Size(clients=5000, links=20)


Counting = Callable[[dict[str, int]], AbstractContextManager[None]]  # adds the proxy's system calls


@functools.cache
def _files_of(texts: tuple[str, ...]) -> list[Path]:
    directory = harness.make_directory()
    paths = [directory / f"{number}.sql" for number in range(len(texts))]
    for path, text in zip(paths, texts):
        path.write_text(text)
    return paths


@dataclass(frozen=True)
class Pgbench(Base):
    """pgbench; `options` are its own."""

    key: str
    title: str
    options: tuple[str, ...]
    clients: int = 8
    script: str | None = None  # a file in SCRIPTS
    texts: tuple[str, ...] = ()  # generated scripts, each equally likely
    builtin: str = "select-only"  # pgbench's own script, if there is no other
    counted: tuple[int, int] | None = None  # transactions of a client in the two counted runs
    held_locks: int = 0  # of another session on each server
    size: Size = FEW
    unit: str = "transaction"

    @property
    def needs_sharing(self) -> bool:
        """Whether sessions that keep their server connections would starve the others."""
        return self.clients > self.size.links

    @contextmanager
    def surroundings(self, cluster: harness.Cluster) -> Iterator[None]:
        """Holds the locks."""
        with ExitStack() as stack:
            for server in cluster.servers if self.held_locks else ():
                stack.enter_context(server.session(dbname=servers.DATABASE)).run(
                    f"SELECT pg_advisory_lock(n) FROM generate_series(1, {self.held_locks}) n")
            yield

    def command(self, port: int, scripts: Path) -> list[str]:
        """pgbench's arguments but for the length of the run."""
        files = [scripts / self.script] if self.script else _files_of(self.texts)
        what = [f"--file={path}" for path in files] or ["-b", self.builtin]
        user = servers.SCRAM_USER if self.by_scram else "postgres"
        return ["pgbench", "-n", "-h", "127.0.0.1", "-p", str(port), "-U", user,
                "-c", str(self.clients), *self.options, *what,
                f"dbname={servers.DATABASE} password={servers.SCRAM_PASSWORD} "
                f"sslmode={'require' if self.by_tls else 'disable'}"]

    def run(self, bout: Bout) -> Sample:
        """Runs for a time. Opening the sessions is part of what the proxy has used, unless they need SCRAM.

        Such logins would take much of a run. Their cost is that of a run of one transaction each, and is subtracted.
        """
        seconds, logins, at_logins = SECONDS_PER_RUN, 0, Usage()
        if self.by_scram and "-C" not in self.options:
            before, begin = bout.usage(), time.monotonic()
            self.run_fixed(bout.port, bout.scripts, 1)
            seconds += round(2 * (time.monotonic() - begin))  # pgbench counts the logins as time of its run
            logins, at_logins = self.clients, bout.usage() - before
        before = bout.usage()
        said = run_pgbench([*self.command(bout.port, bout.scripts), "-T", str(seconds)], seconds + 60)
        used = bout.usage() - before - at_logins
        work = figure(said, "actually processed: ") - logins
        if work <= 0:
            raise RuntimeError("no transaction ended in time")
        return Sample(work, figure(said, "tps = "), used, {"latency": figure(said, "latency average = ")},
                      unmeasured_work=2 * logins)

    def count_calls(self, port: int, scripts: Path, counting: Counting) -> dict[str, float]:
        """System calls of a transaction: two runs are counted, and their difference is taken."""
        assert self.counted
        runs: list[dict[str, int]] = [{}, {}]
        self.run_fixed(port, scripts, self.counted[0])  # to the steady state
        for counts, per_client in zip(runs, self.counted):
            with counting(counts):
                self.run_fixed(port, scripts, per_client)
        transactions = self.clients * (self.counted[1] - self.counted[0])
        return {name: (count - runs[0].get(name, 0)) / transactions
                for name, count in runs[1].items()}

    def run_fixed(self, port: int, scripts: Path, per_client: int) -> None:
        """Runs `per_client` transactions of each client."""
        run_pgbench([*self.command(port, scripts), "-t", str(per_client)], 300)


@dataclass(frozen=True)
class Distinct(Pgbench):
    """Many statements that differ in more than their constants."""

    texts: tuple[str, ...] = (statement_scripts.DISTINCT_SELECT,)
    statements: int = 3000

    def command(self, port: int, scripts: Path) -> list[str]:
        """Each transaction draws one of the statements."""
        return [*super().command(port, scripts), f"-Dstatements={self.statements * self.scale}",
                f"-Dclients={self.clients}", "-Di=0", "-Dshift=-1"]

    def warm_up(self, bout: Bout) -> None:
        """Sends every statement from two clients. Random draws would take far longer to reach all of them."""
        for shift in (0, 1):
            run_pgbench([*self.command(bout.port, bout.scripts), f"-Dshift={shift}",
                         "-t", str(self.statements * self.scale // self.clients)], 600)


def run_pgbench(command: list[str], timeout: float) -> str:
    """What it writes to standard output."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout)
    if done.returncode:
        raise RuntimeError(_complaint(done.stderr))
    return done.stdout


def figure(said: str, label: str) -> float:
    """The number after the first `label` in pgbench's output."""
    found = re.search(re.escape(label) + r"([\d.]+)", said)
    if not found:  # pgbench leaves the rate out then
        raise RuntimeError("no transaction ended in time")
    return float(found[1])


def _complaint(text: str) -> str:
    """The first error among notices and reports of progress."""
    return next((line for line in text.splitlines() if "error" in line), "pgbench failed")


@dataclass(frozen=True)
class Ended:
    """A transaction in pgbench's log."""

    client: str
    at: float  # seconds since 1970
    milliseconds: float

    @classmethod
    def parse(cls, line: str) -> "Ended":
        """A line of the log (pgbench, "Per-Transaction Logging")."""
        client, _, took_us, _, seconds, microseconds = line.split()[:6]
        return cls(client, int(seconds) + int(microseconds) / 1e6, int(took_us) / 1e3)


@dataclass(frozen=True)
class Queue(Pgbench):
    """Many clients on few server connections: without their logins, and with the time of each
    transaction."""

    clients: int = QUEUED.clients
    size: Size = QUEUED

    def run(self, bout: Bout) -> Sample:
        """Looks at what ends in some seconds of the steady state."""
        with self._running(bout.port, bout.scripts) as log:
            before, begin = bout.usage(), time.time()
            time.sleep(STEADY_SECONDS)
            used, end = bout.usage() - before, time.time()
        times: dict[str, list[float]] = {}  # by client
        for each in log:
            if begin <= each.at < end:
                times.setdefault(each.client, []).append(each.milliseconds)
        every = sorted(took for of_client in times.values() for took in of_client)
        if not every:
            raise RuntimeError("no transaction ended in time")
        worst_client = max(map(statistics.fmean, times.values()))
        if len(times) < self.clients:  # one has waited all the time
            worst_client = max(worst_client, 1e3 * STEADY_SECONDS)
        return Sample(len(every), len(every) / (end - begin), used,
                      {"p50": every[len(every) // 2],
                       "p99": every[len(every) * 99 // 100],
                       "max": every[-1],
                       "worst_client": worst_client})

    def count_calls(self, port: int, scripts: Path, counting: Counting) -> dict[str, float]:
        """Of the steady state: two thousand logins would take minutes under strace."""
        counts: dict[str, int] = {}
        with self._running(port, scripts) as log, counting(counts):
            begin = time.time()
            time.sleep(STEADY_SECONDS)
            end = time.time()
        done = sum(begin <= each.at < end for each in log)
        return {name: count / max(1, done) for name, count in counts.items()}

    @contextmanager
    def _running(self, port: int, scripts: Path) -> Iterator[list[Ended]]:
        """pgbench runs in the block, with all clients logged in. Its log is there afterwards."""
        begin = time.monotonic()
        self.run_fixed(port, scripts, 1)  # pgbench takes the time of logins for time of its run
        seconds = round(2 * (time.monotonic() - begin)) + STEADY_SECONDS + 3
        log: list[Ended] = []
        with tempfile.TemporaryDirectory() as name:
            directory = Path(name)
            command = [*self.command(port, scripts), "-T", str(seconds), "-P", "1", "-l",
                       "--log-prefix", str(directory / "log")]
            said = directory / "said"  # a pipe would be full of notices soon, and pgbench stand
            with said.open("w") as output:
                process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=output)
            try:
                # The first report comes with the last login, the second within a second.
                while said.read_text().count("progress:") < 2 and process.poll() is None:
                    time.sleep(0.02)
                yield log
                is_too_late = process.poll() is not None
                if process.wait(seconds + 60):
                    raise RuntimeError(_complaint(said.read_text()))
                if is_too_late:
                    raise RuntimeError("pgbench ended in the middle: the logins took too long")
            finally:
                process.kill()
                process.wait()
            for path in directory.glob("log.*"):
                log += map(Ended.parse, path.read_text().splitlines())


@dataclass(frozen=True)
class Bulk(Base):
    """One session that moves `megabytes` (a fifth of it with --quick) in one statement."""

    key: str
    title: str
    sql: str  # {rows} is filled in
    row_bytes: int
    megabytes: int
    is_copy_in: bool = False
    size: Size = FEW
    needs_sharing: bool = False
    unit: str = "MB"

    def run(self, bout: Bout) -> Sample:
        """Moves all of it once; the time counts from the statement on."""
        rows = self.megabytes * 1_000_000 // self.row_bytes // (5 if bout.is_quick else 1)
        client = bulk_client.Client(bout.port, servers.DATABASE, self.by_tls, self.by_scram)
        before = bout.usage()
        begin = time.monotonic()
        if self.is_copy_in:
            row = b"%d\t%s\n" % (4242, b"x" * (self.row_bytes - 6))
            moved = client.copy_in(self.sql, row, rows)
        else:
            moved = client.query(self.sql.format(rows=rows))
        elapsed = time.monotonic() - begin
        used = bout.usage() - before
        client.close()
        return Sample(moved / 1e6, moved / 1e6 / elapsed, used)


@dataclass(frozen=True)
class Return(Base):
    """The proxy has been started anew, and all its clients come back at once."""

    key: str
    title: str
    size: Size
    needs_sharing: bool = True
    unit: str = "client"

    def run(self, bout: Bout) -> Sample:
        """Each logs in, asks once, and stays."""
        before, begin = bout.usage(), time.monotonic()
        took = sorted(returning.come_back(bout.port, servers.DATABASE, self.size.clients, 60))
        elapsed = time.monotonic() - begin
        return Sample(len(took), len(took) / elapsed, bout.usage() - before,
                      {"p50": 1e3 * took[len(took) // 2], "p99": 1e3 * took[len(took) * 99 // 100],
                       "max": 1e3 * took[-1]})


Workload = Pgbench | Bulk | Return | Replay | NoClients | Databases
WORKLOADS: tuple[Workload, ...] = (
    Pgbench("simple", "select-only, simple protocol, 8 clients", (), counted=MANY_COUNTED),
    Pgbench("extended", "select-only, extended protocol, 8 clients", ("-M", "extended"),
            counted=MANY_COUNTED),
    Pgbench("prepared", "select-only, prepared statements, 8 clients", ("-M", "prepared"),
            counted=MANY_COUNTED, prepares=True),
    Pgbench("simple-1", "select-only, simple protocol, 1 client", (), clients=1),
    Pgbench("simple-200", "select-only, simple protocol, 200 clients", (), clients=200),
    Pgbench("orm-read", "two reads in a transaction, simple protocol, 8 clients", (),
            script="orm-read.sql", counted=MANY_COUNTED),
    Pgbench("traced", "a read with a trace ID in a comment, simple protocol, 8 clients", (),
            script="traced.sql", counted=MANY_COUNTED),
    Pgbench("row-security", "SET LOCAL ROLE, set_config() and a read, extended protocol, 40 clients",
            ("-M", "extended", "-D", "claim=request.user_id"), clients=40,
            script="row-security.sql", counted=(50, 150)),
    Pgbench("update", "simple-update (-N), extended protocol, 8 clients", ("-M", "extended"),
            builtin="simple-update", counted=MANY_COUNTED),
    Pgbench("update-simple", "simple-update (-N), simple protocol, 8 clients", (), builtin="simple-update"),
    Pgbench("update-prepared", "simple-update (-N), prepared statements, 8 clients", ("-M", "prepared"),
            builtin="simple-update", prepares=True),
    Pgbench("insert", "one INSERT outside a transaction block, extended protocol, 8 clients", ("-M", "extended"),
            script="insert.sql"),
    Pgbench("write", "one UPDATE, simple protocol, 8 clients", (), script="write.sql", counted=MANY_COUNTED),
    Pgbench("read-write", "nine reads to one UPDATE of the same table, simple protocol, 8 clients",
            (f"--file={SCRIPTS / 'write.sql'}@1",), builtin="select-only@9"),
    Pgbench("short-batch", "BEGIN, UPDATE, INSERT and COMMIT in one Query", (), script="short-batch.sql",
            counted=MANY_COUNTED),
    Pgbench("mixed-batch", "5 to 30 mixed statements in one Query", (), texts=statement_scripts.MIXED_BATCHES,
            counted=FEW_COUNTED),
    Pgbench("insert-batch", "100 INSERTs in one Query", (), texts=(statement_scripts.INSERT_BATCH,),
            counted=FEW_COUNTED),
    Pgbench("backslash", "an INSERT of JSON with backslashes", (), script="backslash.sql", counted=MANY_COUNTED),
    Pgbench("nulls", "an INSERT of 10 to 50 rows with NULL, true and false", (),
            texts=statement_scripts.ROWS_WITH_NULLS, counted=FEW_COUNTED),
    Pgbench("long-select", "a SELECT of 11 kB, over four tables of 40 columns", (),
            texts=(statement_scripts.LONG_SELECT,), counted=FEW_COUNTED),
    Distinct("distinct", "3,000 distinct SELECTs of 1.4 kB, times --scale", ()),
    Pgbench("savepoint", "a transaction with a new savepoint name each time", (), script="savepoint.sql",
            counted=MANY_COUNTED),
    Pgbench("dynamic", "a function with EXECUTE of a constant", (), script="dynamic.sql", counted=MANY_COUNTED),
    Pgbench("dynamic-trigger", "an UPDATE whose trigger has EXECUTE format()", (), script="dynamic-trigger.sql",
            counted=MANY_COUNTED),
    Pgbench("do", "a DO block with an UPDATE", (), script="do.sql", counted=MANY_COUNTED),
    Pgbench("dynamic-locks", "a function with EXECUTE, while another session holds 5,000 locks", (),
            script="dynamic.sql", held_locks=5000),
    Pgbench("hidden", "a function with EXECUTE of a text from its argument", (), script="hidden.sql",
            counted=MANY_COUNTED),
    Pgbench("one-text", "one repeated text, simple protocol, 8 clients", (), script="one-text.sql",
            counted=MANY_COUNTED),
    Pgbench("many-texts", "1,000 distinct texts, simple protocol, 8 clients", (),
            script="many-texts.sql", counted=(300, 1100)),  # most texts were seen before
    Pgbench("new-texts", "texts that never come again, simple protocol, 8 clients", (),
            script="new-texts.sql", counted=MANY_COUNTED),
    Pgbench("function", "a function of users that writes a row, simple protocol, 8 clients", (),
            script="function.sql", counted=MANY_COUNTED),
    Pgbench("reconnect", "a connection for each transaction (-C), 8 clients", ("-C", "-j", "8"),
            counted=(5, 25)),
    Pgbench("scram-reconnect", "the same with a SCRAM password", ("-C", "-j", "8"),
            counted=(5, 25), by_scram=True),
    Pgbench("simple-64", "select-only, simple protocol, 64 clients", (), clients=64, size=UNSHARED),
    Pgbench("extended-64", "select-only, extended protocol, 64 clients", ("-M", "extended"),
            clients=64, size=UNSHARED),
    Pgbench("prepared-64", "select-only, prepared statements, 64 clients", ("-M", "prepared"),
            clients=64, size=UNSHARED, prepares=True),
    Bulk("result", "a big result, rows of 1,000 bytes",
         "SELECT repeat('x', 1000) FROM generate_series(1, {rows})", 1000, 200),
    Bulk("result-narrow", "a big result, rows of 20 bytes",
         "SELECT 'xxxxxxxxx' FROM generate_series(1, {rows})", 20, 40),
    Bulk("copy-out", "COPY TO STDOUT, rows of 100 bytes",
         "COPY (SELECT repeat('x', 94) FROM generate_series(1, {rows})) TO STDOUT", 100, 200),
    Bulk("copy-in", "COPY FROM STDIN, rows of 100 bytes",
         "COPY bench_copy FROM STDIN WHERE false", 100, 100, is_copy_in=True),
    Pgbench("tls", "select-only by TLS, simple protocol, 8 clients", (), counted=MANY_COUNTED,
            by_tls=True),
    Pgbench("tls-reconnect", "a TLS connection for each transaction (-C), 8 clients",
            ("-C", "-j", "8"), counted=(5, 25), by_tls=True),
    Bulk("tls-result", "a big result by TLS, rows of 1,000 bytes",
         "SELECT repeat('x', 1000) FROM generate_series(1, {rows})", 1000, 200, by_tls=True),
    Queue("queue", "2,000 clients on 20 server connections, simple protocol", ("-j", "4"),
          counted=(1, 4)),
    Queue("queue-extended", "2,000 clients on 20 server connections, extended protocol",
          ("-j", "4", "-M", "extended")),
    Return("return", "5,000 clients that come back at once after a restart", RETURNING),
    Replay("mediawiki", "the trace of MediaWiki, which connects for each request", keeps_settings=True),
    Replay("tryton", "the trace of Tryton"),
    Replay("directus", "the trace of Directus"),
    Replay("spring", "the trace of a Spring program on pgjdbc", prepares=True),
    NoClients("no-clients", "a proxy without any client", rounds_alone=1),
    Databases("first-use", "the first read of each of 30 tables in 40 databases, times --scale", is_first_use=True,
              rounds_alone=2),
    Databases("databases", "200 statements a second, a tenth of them writes, in 40 databases, times --scale",
              rounds_alone=2),
)
GROUPS = {
    "short": ("simple", "extended", "prepared", "simple-200", "reconnect", "orm-read", "traced", "row-security",
              "update"),
    "points": ("simple-1", "simple", "simple-64", "write", "read-write"),
    "texts": ("short-batch", "mixed-batch", "insert-batch", "backslash", "nulls", "long-select", "distinct",
              "savepoint"),
    "code": ("dynamic", "dynamic-trigger", "do", "dynamic-locks", "hidden"),
    "traces": ("mediawiki", "tryton", "directus", "spring"),
    "light": ("no-clients", "first-use", "databases"),
}
DEFAULT = ",".join(GROUPS)
QUICK_DEFAULT = "short"


@dataclass(frozen=True)
class Idle(Base):
    """What clients cost while they do nothing: memory, CPU time, wake-ups."""

    key: str
    title: str
    sql: str | None  # run once by each client after it has connected
    clients: int
    clients_quick: int
    links: int

    @property
    def needs_sharing(self) -> bool:
        """Whether sessions that keep their server connections would starve the others."""
        return self.sql is not None and self.clients > self.links

    def size(self, is_quick: bool, is_process_per_client: bool) -> Size:
        """How many clients come, and the links for them."""
        if is_process_per_client:
            return Size(PROCESSES, PROCESSES)
        return Size(self.clients_quick if is_quick else self.clients, self.links)


Row = Workload | Idle  # of the report
PROCESSES = 100  # clients, where each is a process
QUIET_SECONDS = 2
IDLE = (
    Idle("idle-client", "10,000 clients that have logged in and wait", None, 10_000, 500, 20),
    Idle("idle-tls", "2,000 clients that have logged in by TLS and wait", None, 2000, 500, 20,
         by_tls=True),
    Idle("idle-shared", "10,000 clients after one transaction each, transaction pooling",
         "SELECT 1", 10_000, 500, 20),
    Idle("idle-session", "400 clients after one query each, which hold a server connection in "
         "session pooling", "SELECT 1", 400, 200, 400),
)
