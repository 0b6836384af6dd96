"""Workloads with so few statements that a proxy's own work on the servers shows."""

import itertools
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from random import Random

import bulk_client
import harness
import server_counts
import servers
from runs import Base, Bout, Sample
from targets import Size

SECONDS = 10  # the longest period of pgtorii's checks
DATABASES = 40
TABLES = 30  # in each database
STATEMENTS_PER_SECOND = 200
READS_PER_WRITE = 9


@dataclass(frozen=True)
class NoClients(Base):
    """The proxy runs without any client."""

    key: str
    title: str
    size: Size = Size(clients=200, links=20)
    needs_sharing: bool = False
    unit: str = "second"

    def run(self, bout: Bout) -> Sample:
        """Counts the logins to each server."""
        time.sleep(1)  # the logins of the start are over
        earlier, begin = server_counts.logins(bout.cluster), time.monotonic()
        before = bout.usage()
        time.sleep(SECONDS)
        used, elapsed = bout.usage() - before, time.monotonic() - begin
        primary, *standbys = (later - first for first, later in zip(earlier, server_counts.logins(bout.cluster)))
        return Sample(elapsed, 1, used, counts={"primary_logins": primary} | (
            {"standby_logins": max(standbys)} if standbys else {}))


@dataclass(frozen=True)
class Databases(Base):
    """A client in each of many databases. The clients first read each table once, and then keep a low rate."""

    key: str
    title: str
    is_first_use: bool = False  # measures the first part instead of the second
    size: Size = Size(clients=servers.SERVER_CONNECTIONS, links=servers.SERVER_CONNECTIONS - 50)
    needs_sharing: bool = False
    unit: str = "transaction"

    @property
    def names(self) -> list[str]:
        """The databases."""
        return [f"tenant_{number}" for number in range(DATABASES * self.scale)]

    @contextmanager
    def surroundings(self, cluster: harness.Cluster) -> Iterator[None]:
        """The databases exist only inside the block."""
        first, *others = self.names
        strategy = "STRATEGY file_copy" if cluster.major >= 15 else ""  # the default writes all pages to the WAL
        with cluster.primary.session() as session:
            session.run(f"CREATE DATABASE {first}")
            servers.load(cluster, servers.SCHEMAS / "tenant.sql", {"tables": TABLES}, first)
            for name in others:
                session.run(f"CREATE DATABASE {name} TEMPLATE {first} {strategy}")
                cluster.wait_for_replay()
        yield
        with cluster.primary.session() as session:
            for name in self.names:
                session.run(f"DROP DATABASE {name} WITH (FORCE)")
                cluster.wait_for_replay()

    def run(self, bout: Bout) -> Sample:
        """The logins of the clients are not measured."""
        with ExitStack() as stack:
            clients = [stack.enter_context(closing(
                bulk_client.Client(bout.port, name, by_tls=self.by_tls, by_scram=self.by_scram)))
                for name in self.names]
            sample = _measure(bout, [(client, f"SELECT name FROM t{table} WHERE id = 1")
                                     for table, client in itertools.product(range(TABLES), clients)], 0)
            if not self.is_first_use:
                sample = _measure(bout, _random_load(clients), 1 / STATEMENTS_PER_SECOND)
        return sample


def _random_load(clients: list[bulk_client.Client]) -> list[tuple[bulk_client.Client, str]]:
    """Returns the same statements for every proxy."""
    random = Random(0)
    texts = ["SELECT name FROM t{} WHERE id = {}"] * READS_PER_WRITE + ["UPDATE t{} SET n = n + 1 WHERE id = {}"]
    return [(random.choice(clients), random.choice(texts).format(random.randrange(TABLES), random.randint(1, 10)))
            for _ in range(STATEMENTS_PER_SECOND * SECONDS)]


def _measure(bout: Bout, statements: list[tuple[bulk_client.Client, str]], interval: float) -> Sample:
    """Sends a statement every `interval` seconds. The pauses do not count for the rate."""
    before, begin, took = bout.usage(), time.monotonic(), 0.0
    for number, (client, text) in enumerate(statements, 1):
        sent = time.monotonic()
        client.query(text)
        took += time.monotonic() - sent
        time.sleep(max(0, begin + number * interval - time.monotonic()))
    return Sample(len(statements), len(statements) / took, bout.usage() - before,
                  {"latency": 1e3 * took / len(statements)})
