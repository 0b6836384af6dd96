"""One round: a new database, proxy and application, a warm-up, and the load."""

import functools
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import accounting
import harness
from apps import databases, migration, proxies, server_time
from apps.application import Application
from apps.load import READS_PER_WRITE, Load, Outcome
from apps.proxies import Target
from apps.spring import Customer, Spring
from servers import DATABASE

WARM_UP_READS_MIN = 40


@dataclass(frozen=True)
class Setup:
    """What all rounds have in common."""

    cluster: harness.Cluster
    program: Path
    lag_milliseconds: int
    settings: Sequence[str]  # of the command line


@dataclass
class Result:
    """All rounds of one application through one target."""

    application: Application
    target: Target
    reads: int  # in each measurement
    outcome: Outcome = field(default_factory=Outcome)
    rounds: list[list[server_time.Work]] = field(default_factory=list)
    primary_cpu_seconds: float = 0.0
    pool_queries: list[dict[str, Any]] = field(default_factory=list)  # of the last round

    @property
    def work(self) -> list[server_time.Work]:
        """Of all rounds."""
        return [work for each in self.rounds for work in each]


@contextmanager
def _warmed_up(setup: Setup, result: Result) -> Iterator[tuple[Load, int, int]]:
    """Yields the users, the port of the target and that of the application."""
    application, target = result.application, result.target
    known = [line for line in proxies.settings_of(target, application) if proxies.has_parameter(setup.program, line)]
    databases.reset(setup.cluster, application)
    with (proxies.running(target, setup.cluster, setup.program, [*known, *setup.settings]) as port,
          application.serving(port) as web_port):
        load = Load(application, web_port, result.outcome, seed=len(result.rounds))
        load.run(max(WARM_UP_READS_MIN, result.reads // 5))
        yield load, port, web_port


def _pool_queries(port: int) -> list[dict[str, Any]]:
    with proxies.connect(port) as session, session.connection.cursor() as cursor:
        cursor.execute("SHOW POOL_QUERIES")
        return [dict(zip((column.name for column in cursor.description), row)) for row in cursor.fetchall()]


def measure_shares(setup: Setup, result: Result) -> None:
    """Runs the load twice, because the statement log would add to the primary's CPU time."""
    assert setup.cluster.primary.process
    postmaster = setup.cluster.primary.process.pid
    with _warmed_up(setup, result) as (load, port, _):
        before = accounting.cpu_seconds(postmaster)
        load.run(result.reads)
        result.primary_cpu_seconds += accounting.cpu_seconds(postmaster) - before
        with server_time.logged(setup.cluster) as work:
            load.run(result.reads)
        result.rounds.append(work)
        if result.target.is_pgtorii:
            result.pool_queries = _pool_queries(port)


def _count(setup: Setup, load: Load, customer: Customer, result: Result) -> None:
    outcome = result.outcome
    done: list[int] = []

    def increment(step: int) -> None:
        customer.increment(step)
        done.append(step)

    load.run(result.reads, [functools.partial(increment, step) for step in range(result.reads // READS_PER_WRITE)])
    outcome.increments += len(done)
    outcome.lost_updates += max(0, len(done) - setup.cluster.primary.one("SELECT value FROM counter", dbname=DATABASE))


def _migrate(setup: Setup, load: Load, application: Application, port: int) -> None:
    """A steady writer would keep the reads on the primary. So it writes only beside each step, and then pauses."""
    def let_reads_return_to_standbys() -> None:
        setup.cluster.wait_for_replay()
        load.wait_for_more_reads(READS_PER_WRITE)

    with proxies.connect(port) as session:
        for statements in migration.steps(application):
            let_reads_return_to_standbys()
            step = functools.partial(migration.run_step, session, statements)
            harness.run_in_parallel(functools.partial(load.attempt, step), functools.partial(load.attempt, load.write))
    let_reads_return_to_standbys()


def measure_with_lag(setup: Setup, result: Result) -> None:
    """On lagging standbys, runs the load, with the counter if the application has one, and then the migration."""
    with _warmed_up(setup, result) as (load, port, web_port):
        databases.set_replay_delay(setup.cluster, setup.lag_milliseconds)
        try:
            if isinstance(result.application, Spring):
                _count(setup, load, Customer(web_port), result)
            else:
                load.run(result.reads)
            with server_time.logged(setup.cluster) as work:
                load.read_during(functools.partial(_migrate, setup, load, result.application, port))
        finally:
            databases.set_replay_delay(setup.cluster, 0)
        result.rounds.append(work)
        if result.target.is_pgtorii:
            result.pool_queries = _pool_queries(port)
