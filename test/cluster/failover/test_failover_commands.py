"""Failover scripts: their arguments and the effect of their failure. Also the detach and promote commands."""

import contextlib
import signal
import threading

import harness
import pcp
import wire
from gate import Gate
from test_promotion import FAST_FAILOVER, primary_node_id, promote

PROMOTE_COMMAND = "test %d != %P || psql -qAt -h %H -p %r -U postgres -d postgres -c 'SELECT pg_promote()'"
ECHO_ARGUMENTS = "echo '{}: %d %h %p %D|%m %H %r %R|%M %P %N %S'"
PCP_FILES = {"pcp.conf": pcp.CONF}


@contextlib.contextmanager
def cluster_and_proxy(standbys: int = 2, **settings):
    with harness.Cluster(standbys) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        directories = {f"backend_data_directory{number}": server.directory
                       for number, server in enumerate(cluster.servers)}
        with Gate(cluster, files=PCP_FILES,
                  **{**FAST_FAILOVER, "auto_promote": "off", **directories, **settings}) as gate:
            yield cluster, gate


def test_scripts_receive_the_nodes_as_arguments():
    with cluster_and_proxy(failover_command=f"{ECHO_ARGUMENTS.format('lost')}; {PROMOTE_COMMAND}",
                           failback_command=ECHO_ARGUMENTS.format("back"),
                           follow_primary_command=ECHO_ARGUMENTS.format("follow")) as (cluster, gate):
        nodes = [f"{number} 127.0.0.1 {server.port} {server.directory}"
                 for number, server in enumerate(cluster.servers)]
        old = f"0 0 127.0.0.1 {cluster.primary.port}"
        cluster.standbys[1].stop()
        gate.log.wait_for(f"lost: {nodes[2]}\\|{nodes[0]}\\|{old}", alive=gate.process)
        cluster.standbys[1].start()
        with pcp.Pcp(gate.pcp_port) as admin:
            assert admin.log_in().ask("C", "2")[0] == "c"
        gate.log.wait_for(f"back: {nodes[2]}", alive=gate.process)
        cluster.primary.stop()
        gate.log.wait_for(f"lost: {nodes[0]}\\|{nodes[1]}\\|{old}", alive=gate.process)
        for number in (0, 2):
            gate.log.wait_for(f"follow: {nodes[number]}\\|{nodes[1]}\\|", alive=gate.process)
        assert primary_node_id(gate) == 1
        with gate.session() as conn:
            conn.run("INSERT INTO t VALUES (1)")
            kinds = [row[1] for row in conn.rows("SHOW POOL_FAILOVERS")]
            assert kinds == ["standby lost", "failover"], kinds


def test_a_script_that_promotes_no_standby_is_logged():
    """The script's exit status does not matter. A manual promotion then releases the waiting clients."""
    for command, expected in (("true", "node 1 is not a primary"), ("/nowhere/script %d", "exit code 127"),
                              ("exit 3", "exit code 3")):
        with cluster_and_proxy(1, failover_command=command) as (cluster, gate), gate.session() as conn:
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for(expected, alive=gate.process)
            cluster.standbys[0].promote()
            conn.run("INSERT INTO t VALUES (1)")


def test_a_slow_script_blocks_no_client():
    with cluster_and_proxy(failover_command="sleep 600") as (cluster, gate), gate.session() as conn:
        cluster.standbys[0].stop()
        gate.log.wait_for("execute command: sleep 600", alive=gate.process)
        for _ in range(3):
            conn.run("INSERT INTO t VALUES (1)")
            assert gate.one("SELECT 1") == 1
        assert primary_node_id(gate) == 0


def test_no_standby_is_promoted_before_the_old_primary_is_fenced():
    with harness.Cluster(1) as cluster:
        fenced = cluster.directory / "fenced"
        with Gate(cluster, fence_command=f"test -e {fenced}", **FAST_FAILOVER) as gate, gate.session() as conn:
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for("fence_command has failed", alive=gate.process)
            assert cluster.standbys[0].one("SELECT pg_is_in_recovery()") is True
            fenced.touch()
            conn.run("CREATE TABLE t (i int)")


def test_detaching_the_primary_starts_a_failover():
    with cluster_and_proxy(auto_promote="on") as (cluster, gate), gate.session() as conn:
        with pcp.Pcp(gate.pcp_port) as admin:
            assert admin.log_in().ask("D", "0")[0] == "d"
        conn.run("INSERT INTO t VALUES (1)")
        assert primary_node_id(gate) in (1, 2)


def test_a_lost_transaction_returns_errors_until_it_ends():
    """Uses the extended protocol, where the client sends the rest of its pipeline."""
    with cluster_and_proxy(1, auto_promote="on") as (cluster, gate):
        client = wire.Wire(gate.port).log_in(user="postgres", database="postgres")
        for sql in ("BEGIN", "INSERT INTO t VALUES (1)"):
            assert client.ask(wire.ask(sql)).error is None
        cluster.primary.stop(signal.SIGKILL)
        gate.log.wait_for("set new primary node: 1", alive=gate.process)
        answers = [client.ask(wire.ask(sql)) for sql in ("INSERT INTO t VALUES (2)", "SELECT 1", "COMMIT")]
        assert [(each.error or {}).get("C") for each in answers] == ["40001", "25P02", None]
        assert [each.status for each in answers] == ["E", "E", "I"] and answers[-1].tags == ["ROLLBACK"]
        assert client.ask(wire.ask("INSERT INTO t VALUES (3)")).error is None
        assert client.query("SELECT i FROM t").rows == [("3",)]


def test_impossible_promotion_requests_are_refused():
    with cluster_and_proxy(auto_promote="on") as (cluster, gate):
        for node, errors in ((7, "not valid"), (0, "already primary")):
            kind, texts = promote(gate, node)
            assert kind == "E" and any(errors in text for text in texts), texts
        cluster.standbys[1].stop()
        kind, texts = promote(gate, 2)
        errors = "not a standby that can be promoted", "node 2 went down"  # depending on when the stop is noticed
        assert kind == "E" and any(each in text for each in errors for text in texts), texts
        answers = []
        both = [threading.Thread(target=lambda: answers.append(promote(gate, 1)[0])) for _ in range(2)]
        for each in both:
            each.start()
        for each in both:
            each.join()
        assert sorted(answers) == ["E", "d"], "only one of two concurrent requests succeeds"
        assert primary_node_id(gate) == 1
