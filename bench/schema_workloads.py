"""The workloads of `bench/run --server-load`, and their schemas."""

import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

import bulk_client
import harness
import servers
import workloads
from statement_scripts import INSERT_BATCH

Run = Callable[[int], tuple[float, float]]  # runs for some seconds; returns the transactions and the time they took


@dataclass(frozen=True)
class Scale:
    """The size of an installation. The files in schemas/ get the fields as psql variables."""

    tenants: int  # schemas of ten tables each
    partitions: int
    databases: int
    workers: int


SMALL = Scale(tenants=100, partitions=1000, databases=20, workers=2)
LARGE = Scale(tenants=1000, partitions=10_000, databases=200, workers=8)


def load(cluster: harness.Cluster, file: str, scale: Scale) -> None:
    """Runs a file of schemas/ on the primary."""
    servers.load(cluster, servers.SCHEMAS / file, asdict(scale))


@dataclass(frozen=True)
class PgbenchMix:
    """pgbench with a random mix of scripts."""

    key: str
    weights: dict[str, int]  # by the text of a script; empty for pgbench -S
    clients: int = 8
    links: int = 32  # server connections in the pool
    prepares: bool = False
    schema: str | None = None  # a file in schemas/ to load after application.sql

    @contextmanager
    def client(self, port: int, scale: Scale, can_prepare: bool) -> Iterator[Run]:
        """Yields a function that runs pgbench. Each run opens new connections."""
        command = ["pgbench", "-n", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", "-c", str(self.clients),
                   "-D", f"tenants={scale.tenants}", *([] if self.weights else ["-S"])]
        if self.prepares:
            command += ["-M", "prepared" if can_prepare else "extended"]

        def run(seconds: int) -> tuple[float, float]:
            output = workloads.run_pgbench([*command, "-T", str(seconds), f"dbname={servers.DATABASE} sslmode=disable"],
                                           seconds + 60)
            count = workloads.figure(output, "actually processed: ")
            return count, count / workloads.figure(output, "tps = ")

        with tempfile.TemporaryDirectory() as directory:
            for number, (text, weight) in enumerate(self.weights.items()):
                Path(directory, str(number)).write_text(text)
                command += ["-f", f"{directory}/{number}@{weight}"]
            yield run


@dataclass(frozen=True)
class ClientPerDatabase:
    """A client in each database reads once a second. At full speed, the reads would hide the cost of a database."""

    key: str
    clients: int = 1  # clients that are active at a time
    links: int = 32  # server connections in the pool
    schema: str = "databases.sql"

    @contextmanager
    def client(self, port: int, scale: Scale, can_prepare: bool) -> Iterator[Run]:
        """The clients stay connected between runs. Their pauses do not count as time."""
        def run(seconds: int) -> tuple[float, float]:
            begin, took = time.monotonic(), 0.0
            for number, client in enumerate(clients * seconds, 1):
                sent = time.monotonic()
                client.query("SELECT name FROM items WHERE id = 1")
                took += time.monotonic() - sent
                time.sleep(max(0, begin + number / len(clients) - time.monotonic()))
            return len(clients) * seconds, took

        with ExitStack() as stack:
            clients = [stack.enter_context(closing(bulk_client.Client(port, f"d{number}")))
                       for number in range(scale.databases)]
            yield run


PICK_RANDOM_ITEM = "\\set k random(1, 10000)\n"
READ_SCRIPT = r"""\set s random(1, 5)
\set t random(1, 10)
SELECT name FROM s:s.t:t WHERE id = 1;"""
TENANT_SCRIPT = r"""\set s random(1, :tenants)
\set t random(1, 10)
BEGIN;
SET LOCAL search_path = s:s;
SELECT name FROM t:t WHERE id = 1;
COMMIT;"""
TEMP_TABLE_SCRIPT = """BEGIN;
CREATE TEMP TABLE staged (id int) ON COMMIT DROP;
INSERT INTO staged VALUES (1), (2);
SELECT count(*) FROM staged JOIN items USING (id);
COMMIT;"""
LONG_STATEMENT_SCRIPT = f"""SELECT count(*) FROM items WHERE id IN ({",".join(map(str, range(1_000_000, 1_009_001)))});
SELECT name FROM items WHERE id = 1;"""
DDL_SCRIPT = "CREATE TABLE scratch_:client_id (i int);\nDROP TABLE scratch_:client_id;"

Workload = PgbenchMix | ClientPerDatabase
WORKLOADS: tuple[Workload, ...] = (
    PgbenchMix("simple", {}),
    PgbenchMix("trigger", {PICK_RANDOM_ITEM + "UPDATE audited_items SET n = n + 1 WHERE id = :k;": 1}, links=4,
               prepares=True),
    PgbenchMix("temp-table", {TEMP_TABLE_SCRIPT: 1}, clients=4),
    PgbenchMix("truncate", {READ_SCRIPT: 2000, "TRUNCATE audit;": 1}),
    PgbenchMix("tenants", {TENANT_SCRIPT: 1}),
    PgbenchMix("long-statement", {LONG_STATEMENT_SCRIPT: 1}, clients=1),
    PgbenchMix("temp-function", {PICK_RANDOM_ITEM + "SELECT report(:k);": 1}, clients=4),
    PgbenchMix("batch", {INSERT_BATCH: 1}, clients=1),
    PgbenchMix("dynamic", {PICK_RANDOM_ITEM + "SELECT get_dynamic(:k);": 1}, clients=1),
    PgbenchMix("ddl", {READ_SCRIPT: 1000, DDL_SCRIPT: 1}),
    # These come last, so that their schemas do not affect the others.
    PgbenchMix("partitions", {"SELECT * FROM events WHERE day = 5 AND id = 1;": 1}, clients=2, schema="partitions.sql"),
    ClientPerDatabase("databases"),
)
