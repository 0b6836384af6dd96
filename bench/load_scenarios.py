"""The scenarios of bench/run --under-load. Each yields the rows of a table, the titles first."""

import itertools
import random
import statistics
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import harness
import returning
import targets
import wire
import workloads
from accounting import Usage
from bulk_client import READY, Client
from distant_server import DistantServer
from report import paired_ratio
from servers import COLD_USER, DATABASE
from targets import Kind, Proxy

Table = Iterator[list[str]]
PGBOUNCER = next(kind for kind in targets.KINDS if kind.key == targets.TRANSACTION_REFERENCE)
PGTORII = targets.with_settings("pgtorii, transaction", 2)
ONE_WAY_DELAY_SECONDS = 0.005


@dataclass(frozen=True)
class Setup:
    """A primary with two standbys, the files that `pgtorii init` has written for them, and the options."""

    cluster: harness.Cluster
    init_files: Path
    program: Path
    pgbouncer: Path
    rounds: int

    def init(self, setting: str = "") -> Kind:
        """Returns the configuration that `pgtorii init` has written, plus the line `setting`."""
        return targets.from_init(f"pgtorii, init, {setting}".rstrip(", "), self.init_files, setting + "\n")

    @contextmanager
    def proxy(self, kind: Kind, pool_size: int = 20, ports: list[int] | None = None,
              wrapper: list[str] | None = None) -> Iterator[Proxy]:
        """Yields a newly started proxy. With `ports`, it connects to those instead of the servers' own."""
        proxy = Proxy(kind, self.cluster, targets.Size(15_000, pool_size), self.program, wrapper, self.pgbouncer, ports)
        try:
            yield proxy
        finally:
            proxy.stop()

    def in_rounds(self, proxies: list[Proxy], measure: Callable[[Proxy], float]) -> list[list[float]]:
        """Measures each proxy in each round, in random order. The first round is discarded."""
        values: dict[Proxy, list[float]] = {proxy: [] for proxy in proxies}
        for _ in range(self.rounds + 1):
            for proxy in random.sample(proxies, len(proxies)):
                values[proxy].append(measure(proxy))
        return [each[1:] for each in values.values()]


def _session(proxy: Proxy) -> harness.Session:
    return harness.Session(host="127.0.0.1", port=proxy.port, user="postgres", dbname=DATABASE, sslmode="disable")


def _pgbench(proxy: Proxy, clients: int = 8, write: str = "", seconds: int = 1) -> str:
    """Reads pgbench_accounts. With the script `write`, a tenth of the transactions run that."""
    options = ("-f", f"{workloads.SCRIPTS / write}@1") if write else ()
    workload = workloads.Pgbench("", "", options, clients, builtin="select-only@9")
    return workloads.run_pgbench([*workload.command(proxy.port, workloads.SCRIPTS), "-T", str(seconds)], 120)


def causal_rate(setup: Setup) -> Table:
    """Nine reads to one write, 8 clients."""
    yield ["writes go to", "target", "tx/s", "to PgBouncer", "to causal_reads = off"]
    with ExitStack() as stack:
        proxies = [stack.enter_context(setup.proxy(kind))
                   for kind in (PGBOUNCER, setup.init("causal_reads = off"), setup.init())]
        for title, write in (("the table that is read", "write.sql"), ("another table", "insert.sql")):
            rates = setup.in_rounds(proxies, lambda proxy: workloads.figure(_pgbench(proxy, write=write), "tps = "))
            for number, (proxy, own) in enumerate(zip(proxies, rates)):
                yield [title, proxy.kind.title, f"{statistics.median(own):,.0f}",
                       *(paired_ratio(own, rates[other]) if other < number else "" for other in (0, 1))]


def causal_routes(setup: Setup) -> Table:
    """Right after another session's write, 120 sessions read that table or an unwritten one, 1,200 times each."""
    yield ["target", "stale reads", "unwritten table: on standbys", "median ms"]
    write = "UPDATE pgbench_branches SET bbalance = bbalance + 1 RETURNING bbalance"
    for kind in (PGBOUNCER, setup.init("causal_reads = off"), setup.init()):
        stale, on_standbys, seconds = 0, 0, []
        with setup.proxy(kind) as proxy, _session(proxy) as writer:
            for _ in range(120):
                with _session(proxy) as reader:
                    for _ in range(10):
                        stale += writer.one(write) != reader.one("SELECT bbalance FROM pgbench_branches")
                        writer.run(write)
                        begin = time.monotonic()
                        port = reader.one("SELECT inet_server_port() FROM pgbench_tellers WHERE tid = 1")
                        seconds.append(time.monotonic() - begin)
                        on_standbys += port != setup.cluster.primary.port
        yield [kind.title, str(stale), f"{on_standbys / len(seconds):.0%}", f"{statistics.median(seconds) * 1e3:.2f}"]


def _pipeline_seconds(proxy: Proxy, sql: str, count: int) -> float:
    """Returns the median duration of five pipelines, each of `count` statements, in one session."""
    requests = b"".join(wire.parse(sql) + wire.bind(str(number + 1)) + wire.execute() + wire.SYNC
                        for number in range(count))
    seconds = []
    with closing(Client(proxy.port, DATABASE)) as client:
        for _ in range(5):
            begin, replies = time.monotonic(), b""
            client.socket.sendall(requests)
            while replies.count(READY) < count and (more := client.socket.recv(1 << 17)):
                replies += more
            seconds.append(time.monotonic() - begin)
            if replies.count(b" 1\0" + READY) != count:
                raise RuntimeError(f"a statement has failed: {replies[-200:]!r}")
    return statistics.median(seconds)


def pipeline(setup: Setup) -> Table:
    """100 statements with a Sync each; 5 ms of delay to the servers, and 5 ms back."""
    yield ["statement", "target", "ms", "to PgBouncer"]
    with ExitStack() as stack:
        ports = [stack.enter_context(closing(DistantServer(each.port, ONE_WAY_DELAY_SECONDS))).port
                 for each in setup.cluster.servers]
        proxies = [stack.enter_context(setup.proxy(kind, ports=ports)) for kind in (PGBOUNCER, PGTORII, setup.init())]
        for sql in ("SELECT abalance FROM pgbench_accounts WHERE aid = $1",
                    "INSERT INTO pgbench_history (aid) VALUES ($1)"):
            times = setup.in_rounds(proxies, lambda proxy: _pipeline_seconds(proxy, sql, 100))
            for proxy, own in zip(proxies, times):
                yield [sql.split()[0], proxy.kind.title, f"{statistics.median(own) * 1e3:.1f}",
                       paired_ratio(own, times[0]) if own is not times[0] else ""]


def logins(setup: Setup) -> Table:
    """1,000 or 10,000 clients connect at once to a cold pool of 20, and run a query; the server is 5 ms away."""
    yield ["target", "served", "seconds", "CPU ms", "server connections: opened", "at once"]
    for kind, count in itertools.product((PGBOUNCER, PGTORII), (1_000, 10_000)):
        with (closing(DistantServer(setup.cluster.primary.port, ONE_WAY_DELAY_SECONDS)) as server,
              setup.proxy(kind, ports=[server.port]) as proxy):
            before = Usage.of(proxy.pid)
            took = returning.come_back(proxy.port, DATABASE, count, 120, user=COLD_USER)
            yield [kind.title, f"{len(took):,}", f"{max(took):.1f}",
                   f"{(Usage.of(proxy.pid) - before).cpu_seconds * 1e3:,.0f}",
                   str(server.opened_count), str(server.peak_count)]


@contextmanager
def _full_pool(proxy: Proxy, waiter_count: int) -> Iterator[Usage]:
    """Keeps clients waiting for the full pool of another database. Yields the proxy's usage before they queue."""
    with ExitStack() as stack:
        clients = [stack.enter_context(wire.Wire(proxy.port)).log_in(user="postgres", database="postgres")
                   for _ in range(proxy.size.links + waiter_count)]
        holders, waiting = clients[:proxy.size.links], clients[proxy.size.links:]
        for client in holders:
            client.query("BEGIN; SELECT txid_current()")
        before = Usage.of(proxy.pid)
        for client in waiting:
            client.send(wire.query("SELECT 1"))
        time.sleep(3 if waiting else 0)  # until the proxy has told each client that it is queued
        yield before
        for client in holders:
            client.query("COMMIT")
        if any(client.answer().error for client in waiting):
            raise RuntimeError("a waiting client was refused")


def waiters(setup: Setup) -> Table:
    """Clients wait 3 s for a pool of 2, are served, and disconnect."""
    yield ["target", "CPU ms: 1,400 clients", "14,000 clients", "ratio"]
    for kind in (PGBOUNCER, PGTORII):
        used = []
        for count in (1_400, 14_000):
            with setup.proxy(kind, 2, [setup.cluster.primary.port]) as proxy:
                with _full_pool(proxy, count) as before:
                    pass
                time.sleep(0.5)
                used.append((Usage.of(proxy.pid) - before).cpu_seconds)
        yield [kind.title, *(f"{each * 1e3:,.0f}" for each in used), f"{used[1] / used[0]:.1f}"]


def _insert_beside_readers(proxy: Proxy, slow_port: int, in_transaction: bool) -> tuple[float, list[int]]:
    """Returns the median time of an INSERT, and the server port of each read."""
    ports: list[int] = []
    stopping = threading.Event()

    def read() -> None:
        with _session(proxy) as session:
            while not stopping.wait(0.05):
                if in_transaction:
                    session.run("BEGIN")
                ports.append(session.one(f"SELECT bench_slow_on({slow_port})"))
                if in_transaction:
                    session.run("COMMIT")

    seconds = []
    with ThreadPoolExecutor(24) as threads, _session(proxy) as writer:
        readers = [threads.submit(read) for _ in range(24)]
        threading.Timer(6, stopping.set).start()
        time.sleep(1)
        while not stopping.wait(0.02):
            begin = time.monotonic()
            writer.run("INSERT INTO pgbench_history (aid) VALUES (1)")
            seconds.append(time.monotonic() - begin)
        for reader in readers:
            reader.result()
    return statistics.median(seconds), ports


def slow_standby(setup: Setup) -> Table:
    """One client inserts while 24 read for 6 s, on a pool of 8. Then a read takes 1 s on one of two standbys."""
    yield ["target", "readers", "INSERT ms: usual", "slow standby", "ratio", "reads: usual", "slow standby",
           "on the primary"]
    balanced = "statement_level_load_balance = on\nbackend_weight0 = 0\nwrite_function_list = 'nextval'\n"
    for kind in (PGBOUNCER, targets.with_settings(PGTORII.title, 2, balanced),
                 targets.with_settings("pgtorii, least_busy", 2, balanced + "load_balance_policy = least_busy\n")):
        for in_transaction in (False, True):
            with setup.proxy(kind, 8) as proxy:
                usual, usual_ports = _insert_beside_readers(proxy, 0, in_transaction)
                slow, ports = _insert_beside_readers(proxy, setup.cluster.standbys[0].port, in_transaction)
            yield [kind.title, "in transactions" if in_transaction else "autocommit", f"{usual * 1e3:.2f}",
                   f"{slow * 1e3:.2f}", f"{slow / usual:.2f}", f"{len(usual_ports):,}", f"{len(ports):,}",
                   f"{ports.count(setup.cluster.primary.port):,}"]


def locks(setup: Setup) -> Table:
    """Locks / locks that another thread held last / wake-ups, for each transaction of 32 clients on a pool of 40."""
    yield ["workers", "reads", "1,000 waiters in another pool", "200 clients", "init, nine reads to one write"]
    directory = harness.make_directory()
    library, counts = directory / "lock_counter.so", directory / "counts"
    subprocess.run(["g++", "-std=c++23", "-O2", "-shared", "-fPIC", "-o", library,
                    Path(__file__).with_name("lock_counter.cpp")], check=True)
    counts.write_bytes(bytes(16))
    counts.chmod(0o666)
    wrapper = ["env", f"LD_PRELOAD={library}", f"PGTORII_LOCK_COUNTS={counts}"]

    def locks_per_transaction(proxy: Proxy, clients: int = 32, write: str = "") -> str:
        def totals() -> tuple[int, ...]:
            return *struct.unpack("2Q", counts.read_bytes()), Usage.of(proxy.pid).wake_ups

        _pgbench(proxy, clients, write)
        before = totals()
        done = workloads.figure(_pgbench(proxy, clients, write, 2), "actually processed: ")
        return " / ".join(f"{(later - earlier) / done:.2f}" for earlier, later in zip(before, totals()))

    for workers in (None, 1, 2, 8, 32):
        kind = targets.with_settings(str(workers), workers, "max_pool = 4\n") if workers else PGBOUNCER
        with setup.proxy(kind, 40, [setup.cluster.primary.port], wrapper) as proxy:
            row = [kind.title, locks_per_transaction(proxy)]
            with _full_pool(proxy, 1000):
                row.append(locks_per_transaction(proxy))
            row.append(locks_per_transaction(proxy, 200))
        with setup.proxy(setup.init(f"worker_threads = {workers}") if workers else kind, 40, None, wrapper) as proxy:
            yield [*row, locks_per_transaction(proxy, write="insert.sql")]


SCENARIOS = {each.__name__.replace("_", "-"): each
             for each in (causal_rate, causal_routes, pipeline, logins, waiters, slow_standby, locks)}
