"""The workloads of `bench/run --server-load`, and their schemas."""

import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

import bulk_client
import servers
import workloads

SCHEMAS = Path(__file__).resolve().parent / "schemas"

Run = Callable[[int], tuple[float, float]]  # runs for some seconds; returns the transactions and the time they took


@dataclass(frozen=True)
class Scale:
    """The size of an installation. The files in SCHEMAS get the fields as psql variables."""

    tenants: int  # of ten tables each
    partitions: int
    databases: int
    workers: int


SMALL = Scale(tenants=100, partitions=1000, databases=20, workers=2)
LARGE = Scale(tenants=1000, partitions=10_000, databases=200, workers=8)


def load(port: int, file: str, scale: Scale) -> None:
    """Runs a file of SCHEMAS on a server."""
    done = subprocess.run(["psql", "-Xq", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", "-vON_ERROR_STOP=1",
                           *(f"-v{name}={value}" for name, value in asdict(scale).items()),
                           "-f", str(SCHEMAS / file), servers.DATABASE], capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(done.stderr)


@dataclass(frozen=True)
class Scripts:
    """pgbench with a random mix of scripts."""

    key: str
    weights: dict[str, int]  # by the text of a script; empty for pgbench -S
    clients: int = 8
    links: int = 32
    prepares: bool = False
    schema: str | None = None  # what it needs besides application.sql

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
class Databases:
    """A client in each database reads once a second. At full speed, the reads would hide the cost of a database."""

    key: str
    clients: int = 1  # at a time
    links: int = 32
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


ITEM = "\\set k random(1, 10000)\n"
READ = r"""\set s random(1, 5)
\set t random(1, 10)
SELECT name FROM s:s.t:t WHERE id = 1;"""
TENANT = r"""\set s random(1, :tenants)
\set t random(1, 10)
BEGIN;
SET LOCAL search_path = s:s;
SELECT name FROM t:t WHERE id = 1;
COMMIT;"""
TEMP_TABLE = """BEGIN;
CREATE TEMP TABLE staged (id int) ON COMMIT DROP;
INSERT INTO staged VALUES (1), (2);
SELECT count(*) FROM staged JOIN items USING (id);
COMMIT;"""
LONG = f"""SELECT count(*) FROM items WHERE id IN ({",".join(map(str, range(1_000_000, 1_009_001)))});
SELECT name FROM items WHERE id = 1;"""
BATCH = "\\set k random(1, 1000000000)\n" + " \\;\n".join(["INSERT INTO audit (id) VALUES (:k)"] * 100) + ";"
DDL = "CREATE TABLE scratch_:client_id (i int);\nDROP TABLE scratch_:client_id;"

Workload = Scripts | Databases
WORKLOADS: tuple[Workload, ...] = (
    Scripts("simple", {}),
    Scripts("trigger", {ITEM + "UPDATE audited_items SET n = n + 1 WHERE id = :k;": 1}, links=4, prepares=True),
    Scripts("temp-table", {TEMP_TABLE: 1}, clients=4),
    Scripts("truncate", {READ: 2000, "TRUNCATE audit;": 1}),
    Scripts("tenants", {TENANT: 1}),
    Scripts("long-statement", {LONG: 1}, clients=1),
    Scripts("temp-function", {ITEM + "SELECT report(:k);": 1}, clients=4),
    Scripts("batch", {BATCH: 1}, clients=1),
    Scripts("dynamic", {ITEM + "SELECT get_dynamic(:k);": 1}, clients=1),
    Scripts("ddl", {READ: 1000, DDL: 1}),
    # These come last, so that their schemas do not affect the others.
    Scripts("partitions", {"SELECT * FROM events WHERE day = 5 AND id = 1;": 1}, clients=2, schema="partitions.sql"),
    Databases("databases"),
)
