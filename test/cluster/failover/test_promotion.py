"""Failovers and switchovers under load: a standby becomes the primary, and no client loses its connection.

Each test has its own cluster with synchronous replication, so that no acknowledged commit is lost.
"""

import contextlib
import signal

import harness
import pcp
from gate import Gate
from ledger import SCHEMA, Load
from relay import Relay

TEST_LIMIT = 240  # seconds
PID_QUERY = "SELECT pg_backend_pid() FROM accounts WHERE id = 200 FOR UPDATE"
FAST_FAILOVER = {"auto_promote": "on", "health_check_timeout": 2, "connect_timeout": 1000}


def primary_node_id(gate: Gate) -> int:
    return next((number for number, node in enumerate(gate.nodes()) if node["role"] == "primary"), -1)


@contextlib.contextmanager
def cluster_under_load(clients: int = 32, *, confirmations: int = 1, relay: Relay | None = None, **settings):
    """Yields the cluster, pgtorii and the load, and verifies the clients' writes. `relay` leads to the primary."""
    with harness.Cluster(2) as cluster:
        if relay:
            relay.target = cluster.primary.port
            settings["backend_port0"] = relay.port
        cluster.run(SCHEMA)
        if confirmations:
            names = ", ".join(server.name for server in cluster.servers)
            for server in cluster.servers:
                server.set("synchronous_standby_names", f"ANY {confirmations} ({names})")
        with Gate(cluster, files={"pcp.conf": pcp.CONF}, num_init_children=clients + 8,
                  **{**FAST_FAILOVER, **settings}) as gate:
            with Load(gate.port, clients) as load:
                load.wait_for_writes()
                yield cluster, gate, load
                load.wait_for_writes()
            print(f"errors: {load.errors}, longest gap {max(each.longest_gap for each in load.clients):.2f} s")
            load.verify(cluster.servers[primary_node_id(gate)])


def promote(gate: Gate, node: int, letter: str = "J") -> tuple[str, list[str]]:
    """Returns the response that pcp_promote_node would receive."""
    with pcp.Pcp(gate.pcp_port) as admin:
        admin.log_in()
        return admin.ask(letter, f"{node} ", "s")


def test_writes_resume_after_the_primary_is_killed():
    with cluster_under_load() as (cluster, gate, load):
        cluster.primary.stop(signal.SIGKILL)
        load.wait_for_writes()
        gate.log.wait_for("node [12] follows node [12]", alive=gate.process)


def test_the_old_primary_rejoins_as_a_standby_and_is_promoted_again():
    with cluster_under_load() as (cluster, gate, load):
        cluster.primary.stop(signal.SIGKILL)
        load.wait_for_writes()
        cluster.primary.rejoin(cluster.servers[primary_node_id(gate)])
        harness.wait_until(lambda: gate.nodes()[0]["status"] in ("up", "waiting"), "node 0 is up", alive=gate.process)
        load.wait_for_writes()
        before = load.errors
        assert promote(gate, 0)[0] == "d"
        load.wait_for_writes()
        assert primary_node_id(gate) == 0 and load.errors == before


def test_an_unreachable_primary_is_replaced():
    """The primary keeps running, but pgtorii cannot reach it."""
    with Relay() as relay, cluster_under_load(relay=relay) as (cluster, gate, load):
        relay.cut()
        gate.log.wait_for("set new primary node: [12]", alive=gate.process)
        load.wait_for_writes()


def test_a_frozen_primary_is_replaced_and_stays_down_when_it_resumes():
    with cluster_under_load() as (cluster, gate, load):
        cluster.primary.freeze()
        gate.log.wait_for("set new primary node: [12]", alive=gate.process)
        load.wait_for_writes()
        cluster.primary.thaw()
        gate.log.wait_for("node 0 .* is a former primary on an old timeline", alive=gate.process)
        assert gate.nodes()[0]["status"] == "down"


def test_a_switchover_causes_no_client_error():
    with cluster_under_load() as (cluster, gate, load):
        assert promote(gate, 2) == ("d", ["CommandComplete"])
        assert primary_node_id(gate) == 2
        load.wait_for_writes()
        assert load.errors == {}
        assert cluster.servers[2].one("SELECT pg_is_in_recovery()") is False


def test_a_switchover_is_refused_if_a_transaction_does_not_end():
    with cluster_under_load(8) as (cluster, gate, load), gate.session() as slow:
        slow.run("BEGIN")
        slow.run("UPDATE accounts SET value = 1 WHERE id = 199")
        kind, texts = promote(gate, 1)
        assert kind == "E" and any("a transaction" in text for text in texts), texts
        load.wait_for_writes()
        slow.run("COMMIT")
        assert primary_node_id(gate) == 0 and load.errors == {}
        harness.wait_until(lambda: cluster.primary.one("SELECT count(*) FROM pg_stat_replication") == 2,
                           "both standbys follow the primary again")


def test_a_failover_waits_for_a_synchronous_standby_that_failed_with_the_primary():
    """Either standby may be the only one with an acknowledged commit, so both must be checked."""
    with cluster_under_load() as (cluster, gate, load):
        cluster.primary.freeze()  # or it may report the standby gone, and then one standby is enough
        cluster.standbys[0].stop(signal.SIGKILL)
        cluster.primary.stop(signal.SIGKILL)
        gate.log.wait_for("no standby can be promoted", alive=gate.process)
        assert cluster.standbys[1].one("SELECT pg_is_in_recovery()") is True
        cluster.standbys[0].start()
        load.wait_for_writes()


def test_the_loss_of_asynchronous_standbys_does_not_stop_writes():
    with cluster_under_load(confirmations=0) as (cluster, gate, load):
        for number, standby in enumerate(cluster.standbys, start=1):
            standby.stop(signal.SIGKILL)
            gate.log.wait_for(f"node {number} .* is down", alive=gate.process)
            load.wait_for_writes()
        for standby in cluster.standbys:
            standby.start()
        harness.wait_until(lambda: all(node["status"] in ("up", "waiting") for node in gate.nodes()), "all are up",
                           alive=gate.process)
        load.wait_for_writes()
        assert primary_node_id(gate) == 0 and load.errors.keys() <= {"08006"}


def test_a_failover_completes_after_pgtorii_is_killed_during_it():
    with harness.Cluster(2) as cluster:
        cluster.run(SCHEMA)
        with Gate(cluster, **FAST_FAILOVER) as gate:
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for("promoting node", alive=gate.process)
            harness.kill_tree(gate.process)
            mark = gate.log.mark()
            gate.start(waits=False)
            gate.log.wait_for("primary node is [12]", mark, alive=gate.process)
            states = [server.one("SELECT pg_is_in_recovery()") for server in cluster.standbys]
            assert sorted(states) == [False, True]
            with gate.session() as conn:
                conn.run("UPDATE accounts SET value = 1")


def test_terminated_backends_and_a_full_primary_cause_no_failover():
    with cluster_under_load(8) as (cluster, gate, load), gate.session() as idle, gate.session() as busy:
        with cluster.primary.session() as conn:
            assert conn.one(f"SELECT pg_terminate_backend({idle.one(PID_QUERY)})")
        harness.signal_each([busy.one(PID_QUERY)], signal.SIGTERM)
        fillers = []
        with contextlib.suppress(harness.psycopg2.OperationalError):
            while True:
                fillers.append(cluster.primary.session(user="postgres"))
        gate.log.wait_for("rejects the health check", alive=gate.process)
        for each in fillers:
            each.close()
        assert primary_node_id(gate) == 0 and "degeneration" not in gate.log.since()
