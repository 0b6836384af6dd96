"""The primary is lost, or left, under clients at work: another one takes its place, and nobody loses his connection.

Each test has a cluster of its own, with synchronous replication, so that what was confirmed is never lost.
"""

import contextlib
import signal

import harness
import pcp
from gate import Gate
from ledger import SCHEMA, Load
from relay import Relay

TEST_LIMIT = 240  # seconds
PID = "SELECT pg_backend_pid() FROM accounts WHERE id = 200 FOR UPDATE"
FAST = {"auto_promote": "on", "health_check_timeout": 2, "connect_timeout": 1000}


def primary_of(gate: Gate) -> int:
    return next((number for number, node in enumerate(gate.nodes()) if node["role"] == "primary"), -1)


@contextlib.contextmanager
def at_work(clients: int = 32, *, confirmations: int = 1, line: Relay | None = None, **settings):
    """Yields the cluster, the gate and the load, and balances the ledger at the end. `line`: leads to the primary."""
    with harness.Cluster(2) as cluster:
        if line:
            line.target = cluster.primary.port
            settings["backend_port0"] = line.port
        cluster.run(SCHEMA)
        if confirmations:
            names = ", ".join(server.name for server in cluster.servers)
            for server in cluster.servers:
                server.set("synchronous_standby_names", f"ANY {confirmations} ({names})")
        with Gate(cluster, files={"pcp.conf": pcp.CONF}, num_init_children=clients + 8, **{**FAST, **settings}) as gate:
            with Load(gate.port, clients) as load:
                load.wait_for_writes()
                yield cluster, gate, load
                load.wait_for_writes()
            print(f"errors: {load.errors}, longest gap {max(each.longest_gap for each in load.clients):.2f} s")
            load.balance(cluster.servers[primary_of(gate)])


def promote(gate: Gate, node: int, letter: str = "J") -> tuple[str, list[str]]:
    """What pcp_promote_node is told."""
    with pcp.Pcp(gate.pcp_port) as admin:
        admin.log_in()
        return admin.ask(letter, f"{node} ", "s")


def test_the_primary_is_killed():
    with at_work() as (cluster, gate, load):
        cluster.primary.stop(signal.SIGKILL)
        load.wait_for_writes()
        gate.log.wait_for("node [12] follows node [12]", alive=gate.process)


def test_the_old_primary_comes_back():
    """As a standby, and then it is the primary again."""
    with at_work() as (cluster, gate, load):
        cluster.primary.stop(signal.SIGKILL)
        load.wait_for_writes()
        cluster.primary.rejoin(cluster.servers[primary_of(gate)])
        harness.wait_until(lambda: gate.nodes()[0]["status"] in ("up", "waiting"), "it serves", alive=gate.process)
        load.wait_for_writes()
        before = load.errors
        assert promote(gate, 0)[0] == "d"
        load.wait_for_writes()
        assert primary_of(gate) == 0 and load.errors == before


def test_no_packet_reaches_the_primary():
    """It is well, and nobody of ours hears of it."""
    with Relay() as line, at_work(line=line) as (cluster, gate, load):
        line.cut()
        gate.log.wait_for("set new primary node: [12]", alive=gate.process)
        load.wait_for_writes()


def test_the_primary_freezes_and_thaws():
    """It goes on where it stood, and is a primary of the past."""
    with at_work() as (cluster, gate, load):
        cluster.primary.freeze()
        gate.log.wait_for("set new primary node: [12]", alive=gate.process)
        load.wait_for_writes()
        cluster.primary.thaw()
        gate.log.wait_for("node 0 .* is a former primary on an old timeline", alive=gate.process)
        assert gate.nodes()[0]["status"] == "down"


def test_a_switchover_is_seen_by_nobody():
    with at_work() as (cluster, gate, load):
        assert promote(gate, 2) == ("d", ["CommandComplete"])
        assert primary_of(gate) == 2
        load.wait_for_writes()
        assert load.errors == {}
        assert cluster.servers[2].one("SELECT pg_is_in_recovery()") is False


def test_a_switchover_waits_for_nobody_for_ever():
    with at_work(8) as (cluster, gate, load), gate.session() as slow:
        slow.run("BEGIN")
        slow.run("UPDATE accounts SET value = 1 WHERE id = 199")
        kind, told = promote(gate, 1)
        assert kind == "E" and any("a transaction" in text for text in told), told
        load.wait_for_writes()
        slow.run("COMMIT")
        assert primary_of(gate) == 0 and load.errors == {}
        harness.wait_until(lambda: cluster.primary.one("SELECT count(*) FROM pg_stat_replication") == 2,
                           "both standbys follow the primary again")


def test_two_faults_at_once():
    """Of two standbys one has each commit that was confirmed, and nobody knows which: both must be asked."""
    with at_work() as (cluster, gate, load):
        cluster.primary.freeze()  # or it may report the standby gone, and then one standby is enough
        cluster.standbys[0].stop(signal.SIGKILL)
        cluster.primary.stop(signal.SIGKILL)
        gate.log.wait_for("no standby can be promoted", alive=gate.process)
        assert cluster.standbys[1].one("SELECT pg_is_in_recovery()") is True
        cluster.standbys[0].start()
        load.wait_for_writes()


def test_the_loss_of_standbys_stops_nobody():
    """With asynchronous replication."""
    with at_work(confirmations=0) as (cluster, gate, load):
        for number, standby in enumerate(cluster.standbys, start=1):
            standby.stop(signal.SIGKILL)
            gate.log.wait_for(f"node {number} .* is down", alive=gate.process)
            load.wait_for_writes()
        for standby in cluster.standbys:
            standby.start()
        harness.wait_until(lambda: all(node["status"] in ("up", "waiting") for node in gate.nodes()), "all serve",
                           alive=gate.process)
        load.wait_for_writes()
        assert primary_of(gate) == 0 and load.errors.keys() <= {"08006"}


def test_the_gate_is_killed_in_the_middle():
    with harness.Cluster(2) as cluster:
        cluster.run(SCHEMA)
        with Gate(cluster, **FAST) as gate:
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for("promoting node", alive=gate.process)
            harness.kill_tree(gate.process)
            mark = gate.log.mark()
            gate.start(waits=False)
            gate.log.wait_for("primary node is [12]", mark, alive=gate.process)
            states = [server.one("SELECT pg_is_in_recovery()") for server in cluster.standbys]
            assert sorted(states) == [False, True]
            with gate.session() as own:
                own.run("UPDATE accounts SET value = 1")


def test_what_is_no_loss_causes_no_failover():
    with at_work(8) as (cluster, gate, load), gate.session() as idle, gate.session() as busy:
        with cluster.primary.session() as own:
            assert own.one(f"SELECT pg_terminate_backend({idle.one(PID)})")
        harness.signal_each([busy.one(PID)], signal.SIGTERM)
        crowd = []
        with contextlib.suppress(harness.psycopg2.OperationalError):
            while True:
                crowd.append(cluster.primary.session(user="postgres"))
        gate.log.wait_for("rejects the health check", alive=gate.process)
        for each in crowd:
            each.close()
        assert primary_of(gate) == 0 and "degeneration" not in gate.log.since()
