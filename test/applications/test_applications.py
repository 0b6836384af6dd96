"""Real applications get correct results, pooling and load balancing. README.md describes the measurements."""

import functools
import itertools
import shutil
import signal
import time
from dataclasses import dataclass
from pathlib import Path

import harness
import npm
from gate import Gate
from tap import Tap
from traffic import Meter, Traffic, count_containing

HERE = Path(__file__).parent
TEST_LIMIT = 900  # seconds
NPM_PACKAGES = ("postgraphile@4.14.1", "jsonwebtoken@9.0.3", "graphile-worker@0.18.1", "sequelize@6.37.8", "pg@8.23.1",
                "drizzle-orm@0.45.4", "postgres@4.4.0")
REQUESTS = 120  # in each round; every fifth inserts a row into the table events
ROUNDS_MEASURED = 2
ROUNDS_MAX = 16
ADDED_STATEMENTS_RATIO_LIMIT = 0.2
STANDBY_SHARE_MIN = 0.9  # causal_reads sends a read to the primary if no standby catches up in time
HIT_SHARE_MIN = 0.9

SESSION_POOLING = {"num_init_children": 32}
TRANSACTION_POOLING = {"pool_mode": "transaction", "num_init_children": 8, "causal_reads": "global",
                       "memory_cache_enabled": "on"}

database_numbers = itertools.count(1)


@dataclass(frozen=True)
class Application:
    """A Node.js program under test. The *_read fields are substrings that identify its statements in a log."""
    name: str
    balanced_read: str  # outside writing transactions, and never answered from the cache
    repeated_read: str = ""  # of a table that does not change
    has_migrations: bool = False


POSTGRAPHILE = Application("postgraphile", 'from "public"."documents"')
GRAPHILE_WORKER = Application("graphile_worker", "from products", has_migrations=True)
SEQUELIZE = Application("sequelize", 'FROM "products"')
DRIZZLE = Application("drizzle", 'from "products"', repeated_read='from "categories"')


def prepare(cluster):
    cluster.run("CREATE ROLE anonymous; CREATE ROLE member; CREATE ROLE application LOGIN IN ROLE anonymous, member")
    for server in cluster.servers:
        with server.session() as session:
            session.run("ALTER SYSTEM SET log_connections = on")
            session.run("SELECT pg_reload_conf()")
        harness.wait_until(lambda server=server: server.one("SHOW log_connections") == "on", "connections are logged")


@functools.cache
def installed_programs() -> Path:
    return shutil.copytree(HERE / "programs", npm.install(NPM_PACKAGES, seconds=300), dirs_exist_ok=True)


def wait_until_idle(cluster) -> None:
    """Waits for statements that outlast their request, such as a runner's search for another job."""
    def is_idle() -> bool:
        time.sleep(0.1)
        return not any(server.count_backends("usename = 'application' AND "
                                             "(state <> 'idle' OR state_change > now() - interval '100 ms')")
                       for server in cluster.servers)
    harness.wait_until(is_idle, "the application is idle")


def measure(cluster, application: Application, port: int, *, reads_own_writes: bool) -> tuple[Traffic, list[int]]:
    """Runs the application in a new database until it is warm.

    Returns the traffic of the last rounds, and the number of server connections that each round opened.
    """
    command = ["node", installed_programs() / f"{application.name}.js"]
    database = f"{application.name}_{next(database_numbers)}"
    cluster.primary.run(f"CREATE DATABASE {database} OWNER application")
    cluster.primary.run((HERE / "schema.sql").read_text(), dbname=database)
    output = harness.LogFile(cluster.directory / f"{database}.log")

    def start(at_port: int, *arguments: str):
        return harness.start_process([*command, *arguments], output.path, as_owner=False, environment={
            "PGHOST": "127.0.0.1", "PGPORT": str(at_port), "PGUSER": "application", "PGDATABASE": database,
            "REQUESTS": str(REQUESTS), "READS_OWN_WRITES": "on" if reads_own_writes else "off"})

    if application.has_migrations:  # migrations read their own writes, which needs causal_reads
        assert harness.wait_for_end(start(port if reads_own_writes else cluster.primary.port, "migrate")) == 0, \
            output.since()
    cluster.wait_for_replay()
    meters, opened = [], []
    with Tap(port) as tap:
        process = start(tap.port)
        try:
            output.wait_for("^served 0 requests", alive=process)
            for number in range(1, ROUNDS_MAX + 1):
                meters.append(Meter(cluster, tap, database))
                process.send_signal(signal.SIGUSR2)
                output.wait_for(f"^served {number * REQUESTS} requests", alive=process)
                wait_until_idle(cluster)
                opened.append(meters[-1].read().connections)
                if number > ROUNDS_MEASURED and not any(opened[-ROUNDS_MEASURED:]):
                    break
            traffic = meters[-ROUNDS_MEASURED].read()
            assert process.poll() is None
        except AssertionError:
            print(f"---- the output of {application.name} ----", output.since()[-4000:], "----", sep="\n")
            raise
        finally:
            harness.kill_tree(process)
    events = cluster.primary.one("SELECT array_agg(id ORDER BY id) FROM events", dbname=database)
    assert events == list(range(0, len(opened) * REQUESTS, 5))
    print(f"{application.name}: {traffic.sent.total()} statements sent, {traffic.added.total()} added "
          f"({traffic.added_ratio:.3f} each), {traffic.monitoring} for monitoring; new connections by round: {opened}")
    return traffic, opened


def check_direct(cluster, application: Application) -> None:
    """Verifies the program and the counting without pgtorii."""
    traffic, opened = measure(cluster, application, cluster.primary.port, reads_own_writes=True)
    assert not traffic.added, traffic.most_added()
    assert opened[0] > 0 and traffic.connections == 0
    for read in filter(None, (application.balanced_read, application.repeated_read)):
        assert count_containing(traffic.on_primary, read) == count_containing(traffic.sent, read) >= REQUESTS


def check_through_proxy(cluster, application: Application, settings: dict) -> None:
    faults = []
    with Gate(cluster, **settings) as gate:
        traffic, _ = measure(cluster, application, gate.port, reads_own_writes="causal_reads" in settings)
    logged = traffic.on_primary + traffic.on_standbys
    if traffic.connections:
        faults.append(f"{traffic.connections} new server connections in the last rounds")
    if traffic.added_ratio >= ADDED_STATEMENTS_RATIO_LIMIT:
        faults.append(f"{traffic.added_ratio:.3f} statements added to each")

    balanced, reads = (count_containing(each, application.balanced_read) for each in (traffic.on_standbys, logged))
    print(f"{balanced} of {reads} reads ran on standbys")
    if not balanced or balanced < STANDBY_SHARE_MIN * reads:
        faults.append(f"only {balanced} of {reads} reads on standbys")

    if application.repeated_read and "memory_cache_enabled" in settings:
        sent = count_containing(traffic.sent, application.repeated_read)
        hits = sent - count_containing(logged, application.repeated_read)
        print(f"{hits} of {sent} repeated reads were answered from the cache")
        if hits < HIT_SHARE_MIN * sent:
            faults.append(f"only {hits} cache hits in {sent} repeated reads")
    if traffic.added:
        print("most frequently added:", traffic.most_added(), sep="\n")
    assert not faults, "; ".join(faults)


def test_postgraphile_on_direct_connections(cluster):
    check_direct(cluster, POSTGRAPHILE)


def test_postgraphile_in_session_pooling(cluster):
    check_through_proxy(cluster, POSTGRAPHILE, SESSION_POOLING | {"load_balance_after_set_config": "on"})


def test_postgraphile_in_transaction_pooling(cluster):
    check_through_proxy(cluster, POSTGRAPHILE, TRANSACTION_POOLING)


def test_graphile_worker_on_direct_connections(cluster):
    check_direct(cluster, GRAPHILE_WORKER)


def test_graphile_worker_in_session_pooling(cluster):
    check_through_proxy(cluster, GRAPHILE_WORKER, SESSION_POOLING)


def test_graphile_worker_in_transaction_pooling(cluster):
    check_through_proxy(cluster, GRAPHILE_WORKER, TRANSACTION_POOLING)


def test_sequelize_on_direct_connections(cluster):
    check_direct(cluster, SEQUELIZE)


def test_sequelize_in_session_pooling(cluster):
    check_through_proxy(cluster, SEQUELIZE, SESSION_POOLING)


def test_sequelize_in_transaction_pooling(cluster):
    check_through_proxy(cluster, SEQUELIZE, TRANSACTION_POOLING)


def test_drizzle_on_direct_connections(cluster):
    check_direct(cluster, DRIZZLE)


def test_drizzle_in_session_pooling(cluster):
    check_through_proxy(cluster, DRIZZLE, SESSION_POOLING)


def test_drizzle_in_transaction_pooling(cluster):
    check_through_proxy(cluster, DRIZZLE, TRANSACTION_POOLING)
