"""The targets: what stands between an application and the servers."""

import functools
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg2

import harness
import targets
from apps.application import PASSWORD, ROLE, Application
from servers import DATABASE

DRIVER_TRANSACTIONS = ("load_balance_driver_transactions = on",)
PGPOOL_SIZE = targets.Size(clients=32, links=32)  # the default of num_init_children


@dataclass(frozen=True)
class Target:
    """A row of the tables."""

    key: str
    title: str
    is_pgtorii: bool = True
    is_from_init: bool = False
    settings: tuple[str, ...] = ()
    primary_weight: int = 1  # unless it is from init


TARGETS = {target.key: target for target in (
    Target("direct", "direct", is_pgtorii=False),
    Target("pgpool", "Pgpool-II", is_pgtorii=False),
    Target("plain", "pgtorii, plain", settings=DRIVER_TRANSACTIONS),
    Target("pgpool-0", "Pgpool-II, weight 0", is_pgtorii=False, primary_weight=0),
    Target("plain-0", "pgtorii, plain, weight 0", settings=DRIVER_TRANSACTIONS, primary_weight=0),
    Target("init", "pgtorii, init", is_from_init=True),
    Target("init-transaction", "pgtorii, init, transaction", is_from_init=True, settings=("pool_mode = transaction",)),
)}


def connect(port: int) -> harness.Session:
    """Returns a session of the application's role."""
    return harness.Session(host="127.0.0.1", port=port, user=ROLE, password=PASSWORD, dbname=DATABASE)


@functools.cache
def has_parameter(program: Path, line: str) -> bool:
    """Whether this build of pgtorii has the parameter that a line of pgpool.conf sets."""
    sample = subprocess.check_output([program, "--print-sample-config"], text=True)
    return f"{line.partition('=')[0].strip()} =" in sample


def settings_of(target: Target, application: Application) -> tuple[str, ...]:
    """The lines that are added to the target's configuration."""
    return target.settings + (application.settings if target.is_from_init else ())


@contextmanager
def _from_init(cluster: harness.Cluster, program: Path, lines: str) -> Iterator[int]:
    def knows_all_servers() -> bool:
        try:
            with connect(port) as session:
                return all("up" in row for row in session.rows("SHOW POOL_NODES"))
        except psycopg2.OperationalError:
            return False

    port = harness.hold_port()
    conf = targets.run_init(program, cluster, port) / "pgpool.conf"
    conf.write_text(conf.read_text() + lines)
    log = harness.LogFile(harness.make_directory() / "log")
    process = harness.start_process([program, "-n", "-f", conf], log.path, as_owner=True)
    try:
        harness.wait_until(knows_all_servers, "pgtorii knows all servers", alive=process)
        yield port
        process.send_signal(signal.SIGINT)
        assert harness.wait_for_end(process) == 0, f"pgtorii ended with {process.returncode}"
    except (AssertionError, psycopg2.Error) as error:
        raise RuntimeError(f"{error}\n{log.since()[-2000:]}") from None
    finally:
        harness.kill_tree(process)


@contextmanager
def running(target: Target, cluster: harness.Cluster, program: Path, settings: Sequence[str]) -> Iterator[int]:
    """Starts the target, pgtorii with the additional `settings`, and yields its port."""
    lines = "".join(f"{line}\n" for line in settings)
    if target.key == "direct":
        yield cluster.primary.port
    elif target.is_from_init:
        with _from_init(cluster, program, lines) as port:
            yield port
    else:
        weight = f"backend_weight0 = {target.primary_weight}\n"
        kind = targets.like_pgpool(target.title, weight + lines) if target.is_pgtorii else targets.pgpool_with(weight)
        proxy = targets.Proxy(kind, cluster, PGPOOL_SIZE, program)
        try:
            yield proxy.port
        finally:
            proxy.stop()
