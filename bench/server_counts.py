"""Counts statements and new connections at the servers."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import bulk_client
import harness
import servers

TOTALS_QUERY = ("SELECT (SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements WHERE dbid = datid),"
                f" sessions FROM pg_stat_database WHERE datname = '{servers.DATABASE}'")


@dataclass(frozen=True)
class Counts:
    """The sums over all servers for the benchmark's database, so far or between two moments."""

    statements: int
    connections: int
    primary_statements: int

    @classmethod
    def of(cls, cluster: harness.Cluster) -> "Counts":
        """Reads the counters through another database, which does not change them."""
        rows = []
        for server in cluster.servers:
            with server.session() as session:
                rows += session.rows(TOTALS_QUERY)
        return cls(sum(row[0] for row in rows), sum(row[1] for row in rows), rows[0][0])

    def __sub__(self, earlier: "Counts") -> "Counts":
        return Counts(self.statements - earlier.statements, self.connections - earlier.connections,
                      self.primary_statements - earlier.primary_statements)


def logins(cluster: harness.Cluster) -> list[int]:
    """Returns the sessions so far of each server, in all databases but the one through which it reads them."""
    return [server.one("SELECT sum(sessions)::bigint FROM pg_stat_database WHERE datname <> current_database()",
                       dbname="template1") for server in cluster.servers]


@contextmanager
def enabled(cluster: harness.Cluster) -> Iterator[None]:
    """The servers count statements only inside this block."""
    def set_tracking(track: str) -> None:
        for server in cluster.servers:
            server.set("pg_stat_statements.track", track)

    set_tracking("top")
    yield
    set_tracking("none")


def verify(cluster: harness.Cluster) -> None:
    """Raises RuntimeError unless the counters find a known load, and no statement while disabled."""
    def check_known_load(statements: int) -> None:
        before = Counts.of(cluster)
        for server in cluster.servers:
            client = bulk_client.Client(server.port, servers.DATABASE)
            client.query("BEGIN; SET LOCAL work_mem = 64; SELECT 1; COMMIT")
            client.query("DISCARD ALL")
            client.close()
        found = Counts.of(cluster) - before
        expected = Counts(statements * len(cluster.servers), len(cluster.servers), statements)
        if found != expected:
            raise RuntimeError(f"the servers report {found} instead of {expected}")

    with enabled(cluster):
        check_known_load(5)
    check_known_load(0)
