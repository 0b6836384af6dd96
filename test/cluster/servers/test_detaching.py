"""Detaching and attaching servers while clients are connected."""

import harness
import pcp
import wire
from gate import Gate

PORT_QUERY = "SELECT inet_server_port()"
PRIMARY_PORT_QUERY = "SELECT inet_server_port() FROM t WHERE i = 1 FOR UPDATE"
FILES = {"pcp.conf": pcp.CONF}
PCP_DONE = ["CommandComplete"]


def new_cluster(standbys: int = 1) -> harness.Cluster:
    cluster = harness.Cluster(standbys)
    cluster.run("CREATE TABLE t (i int PRIMARY KEY); INSERT INTO t VALUES (1)")
    cluster.wait_for_replay()
    return cluster


class ProxyWithPcp(Gate):
    """A pgtorii with methods that detach and attach nodes through PCP."""

    def __init__(self, cluster: harness.Cluster, **settings):
        super().__init__(cluster, files=FILES, **settings)

    def ask(self, letter: str, node: int) -> list[str]:
        with pcp.Pcp(self.pcp_port).log_in() as administrator:
            return administrator.ask(letter, str(node))[1]

    def detach(self, node: int) -> None:
        assert self.ask("D", node) == PCP_DONE

    def attach(self, node: int) -> None:
        assert self.ask("C", node) == PCP_DONE


def test_idle_sessions_lose_nothing():
    with new_cluster() as cluster, ProxyWithPcp(cluster, weights=(0, 1)) as gate, gate.session() as conn:
        conn.run("SET work_mem TO '7MB'")
        conn.run("PREPARE port AS SELECT inet_server_port(), current_setting('work_mem')")
        assert conn.rows("EXECUTE port") == [(cluster.standbys[0].port, "7MB")]
        gate.detach(1)
        assert conn.rows("EXECUTE port") == [(cluster.primary.port, "7MB")]
        gate.attach(1)
        gate.detach(0)
        assert conn.rows("EXECUTE port") == [(cluster.standbys[0].port, "7MB")]
        gate.attach(0)
        conn.run("INSERT INTO t VALUES (2)")


def test_nothing_is_written_while_the_primary_is_detached():
    with new_cluster() as cluster, ProxyWithPcp(cluster) as gate, gate.wire() as client, gate.session() as reader:
        gate.detach(0)
        shown = gate.nodes(reader)[0]
        assert (shown["status"], shown["pg_status"], shown["role"], shown["pg_role"]) == \
            ("down", "up", "standby", "primary"), shown
        client.send(wire.query("INSERT INTO t VALUES (2)"))
        assert reader.one(PORT_QUERY) == cluster.standbys[0].port
        assert cluster.primary.one("SELECT count(*) FROM t") == 1
        # The detached primary may even be stopped: no other server replaces it.
        cluster.primary.stop()
        cluster.primary.start()
        assert gate.nodes(reader)[0]["status"] == "down"
        gate.attach(0)
        assert client.answer().tags == ["INSERT 0 1"], "the client that has waited is served"


def test_a_standby_that_is_promoted_takes_the_place_of_a_detached_primary():
    with new_cluster() as cluster, ProxyWithPcp(cluster) as gate, gate.session() as conn:
        gate.detach(0)
        cluster.standbys[0].promote()
        gate.wait_for_primary(1, conn)
        assert conn.one(PRIMARY_PORT_QUERY) == cluster.standbys[0].port
        assert "former primary on an old timeline" in " ".join(gate.ask("C", 0))
        assert gate.nodes(conn)[0]["status"] == "down"


def test_a_node_stays_detached_across_a_restart():
    with new_cluster() as cluster, ProxyWithPcp(cluster) as gate:
        gate.detach(1)
        file = gate.directory / "pgpool_status"
        harness.wait_until(lambda: file.exists() and file.read_text() == "up\ndown a\n", "the status is saved")
        gate.stop()
        gate.start()
        assert gate.nodes()[1]["status"] == "down"
        assert gate.one(PORT_QUERY) == cluster.primary.port
        gate.attach(1)
        harness.wait_until(lambda: gate.one(PORT_QUERY) == cluster.standbys[0].port, "the standby gets reads again")
