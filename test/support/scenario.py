"""A cluster and a pgtorii for one failover scenario, with the steps that such scenarios share."""

import contextlib
import signal

import harness
import pcp
from gate import Gate
from web import Web

PROMOTE_COMMAND = "test %d != %P -o %m = -1 || psql -qAt -h %H -p %r -U postgres -d postgres -c 'SELECT pg_promote()'"
PORT_QUERY = "SELECT inet_server_port()"
PCP_DONE = ("d", ["CommandComplete"])


def stop_streaming(standby: harness.Server) -> None:
    """Disconnects the standby from its upstream server, so that it receives no more WAL."""
    standby.set("primary_conninfo", "")
    harness.wait_until(lambda: sender_port(standby) is None, f"{standby.name} has no WAL receiver")


def stream_from(standby: harness.Server, port: int, host: str = "127.0.0.1") -> None:
    """Makes the standby stream from the server at this address, and waits until it does."""
    standby.set("primary_conninfo", f"host={host} port={port} user=postgres application_name={standby.name}")
    wait_for_sender(standby, port)


def sender_port(standby: harness.Server) -> int | None:
    return standby.one("SELECT (SELECT sender_port FROM pg_stat_wal_receiver WHERE status = 'streaming')")


def wait_for_sender(standby: harness.Server, port: int) -> None:
    harness.wait_until(lambda: sender_port(standby) == port, f"{standby.name} streams from port {port}")


def is_standby(server: harness.Server) -> bool:
    return server.one("SELECT pg_is_in_recovery()")


def kill(*servers: harness.Server) -> None:
    for server in servers:
        server.stop(signal.SIGQUIT)


def row_count(server: harness.Server) -> int:
    return server.one("SELECT count(*) FROM t")


class AdminGate(Gate):
    """A pgtorii with administration helpers. They read the status by REST, which works without a server."""

    def __init__(self, cluster: harness.Cluster, **settings):
        defaults = {"files": {"pcp.conf": pcp.CONF}, "auto_promote": "on", "health_check_timeout": 5}
        super().__init__(cluster, **{**defaults, **settings})

    def ask(self, letter: str, node: int) -> tuple[str, list[str]]:
        """Sends the PCP request with this packet type, and returns the response."""
        with pcp.Pcp(self.pcp_port) as administrator:
            return administrator.log_in().ask(letter, str(node))

    def refusal(self, letter: str, node: int) -> str:
        """Sends a PCP request that must fail, and returns the error text."""
        kind, texts = self.ask(letter, node)
        assert kind == "E", texts
        return " ".join(texts)

    def write(self, count: int = 1) -> int:
        """Commits rows one by one, and returns the port of the server that took the last."""
        with self.session() as client:
            return [client.one("INSERT INTO t VALUES (1) RETURNING inet_server_port()") for _ in range(count)][-1]

    def read_ports(self) -> set[int]:
        return {self.one(PORT_QUERY) for _ in range(20)}

    def primary(self) -> int | None:
        return Web(self).get("/api/servers").json["primary"]

    def is_down(self, node: int) -> bool:
        return Web(self).get("/api/servers").json["servers"][node]["status"] == "down"

    def events(self) -> list[dict]:
        return Web(self).get("/api/events").json["events"]

    def until(self, is_true, what: str):
        return harness.wait_until(is_true, what, alive=self.process)

    def until_primary(self, node: int) -> None:
        self.until(lambda: self.primary() == node, f"node {node} is the primary")

    def until_down(self, node: int, wanted: bool = True) -> None:
        self.until(lambda: self.is_down(node) == wanted, f"node {node} is {'down' if wanted else 'up'}")

    def until_blocked(self, words: str) -> dict:
        """Waits for a blocked failover event whose detail contains `words`, and returns it."""
        return self.until(lambda: next((each for each in self.events()
                                        if each["outcome"] == "blocked" and words in each["detail"]), None),
                          f"an event is blocked by {words!r}")

    def until_probed(self, server: harness.Server, count: int = 3) -> None:
        """Waits until pgtorii has checked the server's role `count` more times."""
        mark = server.log.mark()
        self.until(lambda: server.statements(mark).count("SELECT pg_catalog.pg_is_in_recovery()") >= count,
                   f"{server.name} was probed {count} times")

    def crash(self) -> None:
        harness.kill_tree(self.process)

    def restart(self, how: str = "") -> None:
        """Kills and restarts pgtorii. If `how` is "-D", passes that option; if "empty", deletes the state files."""
        self.crash()
        if how == "empty":
            for name in ("pgtorii_ha", "pgpool_status"):
                (self.directory / name).unlink(missing_ok=True)
        self.arguments = [each for each in self.arguments if each != "-D"] + ["-D"] * (how == "-D")
        self.start(waits=False)


def prepared(cluster: harness.Cluster, synchronous: str = "") -> harness.Cluster:
    """Adds the table t, the role monitor with pg_monitor, and the role plain without any right."""
    cluster.run("CREATE TABLE t (i int); CREATE ROLE plain LOGIN; CREATE ROLE monitor LOGIN IN ROLE pg_monitor")
    for server in cluster.servers:
        server.set("synchronous_standby_names", synchronous)
    return cluster


@contextlib.contextmanager
def scenario(standbys: int = 2, synchronous: str = "", **settings):
    """Starts a cluster and a pgtorii, and yields the list of servers and the pgtorii."""
    with prepared(harness.Cluster(standbys), synchronous) as cluster, AdminGate(cluster, **settings) as gate:
        yield cluster.servers, gate


@contextlib.contextmanager
def blocked_replay(primary: harness.Server, standby: harness.Server):
    """Blocks WAL replay: a transaction on the standby locks a table that the primary then alters."""
    standby.set("max_standby_streaming_delay", "-1")
    primary.cluster.run("CREATE TABLE report (i int)")
    with standby.session() as reader:
        reader.run("BEGIN; SELECT * FROM report")
        primary.run("ALTER TABLE report ADD j int")
        yield
