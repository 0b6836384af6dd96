"""Scripts of an administrator: what they are told, and what becomes of a failover when they fail. His own commands."""

import contextlib
import signal
import threading

import harness
import pcp
import wire
from gate import Gate
from test_promotion import FAST, primary_of, promote

PROMOTES = "test %d != %P || psql -qAt -h %H -p %r -U postgres -d postgres -c 'SELECT pg_promote()'"
TELLS = "echo '{}: %d %h %p %D|%m %H %r %R|%M %P %N %S'"
PCP_FILES = {"pcp.conf": pcp.CONF}


@contextlib.contextmanager
def gate_of(standbys: int = 2, **settings):
    with harness.Cluster(standbys) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        directories = {f"backend_data_directory{number}": server.directory
                       for number, server in enumerate(cluster.servers)}
        with Gate(cluster, files=PCP_FILES, **{**FAST, "auto_promote": "off", **directories, **settings}) as gate:
            yield cluster, gate


def test_scripts_are_told_of_the_servers():
    with gate_of(failover_command=f"{TELLS.format('lost')}; {PROMOTES}", failback_command=TELLS.format("back"),
                 follow_primary_command=TELLS.format("follow")) as (cluster, gate):
        places = [f"{number} 127.0.0.1 {server.port} {server.directory}"
                  for number, server in enumerate(cluster.servers)]
        old = f"0 0 127.0.0.1 {cluster.primary.port}"
        cluster.standbys[1].stop()
        gate.log.wait_for(f"lost: {places[2]}\\|{places[0]}\\|{old}", alive=gate.process)
        cluster.standbys[1].start()
        with pcp.Pcp(gate.pcp_port) as admin:
            assert admin.log_in().ask("C", "2")[0] == "c"
        gate.log.wait_for(f"back: {places[2]}", alive=gate.process)
        cluster.primary.stop()
        gate.log.wait_for(f"lost: {places[0]}\\|{places[1]}\\|{old}", alive=gate.process)
        for number in (0, 2):
            gate.log.wait_for(f"follow: {places[number]}\\|{places[1]}\\|", alive=gate.process)
        assert primary_of(gate) == 1
        with gate.session() as own:
            own.run("INSERT INTO t VALUES (1)")
            kinds = [row[1] for row in own.rows("SHOW POOL_FAILOVERS")]
            assert kinds == ["standby lost", "failover"], kinds


def test_a_script_that_does_nothing_is_told_of():
    """Whatever it returns. Somebody who promotes by hand then ends the wait of all."""
    for command, told in (("true", "node 1 is not a primary"), ("/nowhere/script %d", "exit code 127"),
                          ("exit 3", "exit code 3")):
        with gate_of(1, failover_command=command) as (cluster, gate), gate.session() as own:
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for(told, alive=gate.process)
            cluster.standbys[0].promote()
            own.run("INSERT INTO t VALUES (1)")


def test_a_slow_script_holds_nobody_up():
    with gate_of(failover_command="sleep 600") as (cluster, gate), gate.session() as own:
        cluster.standbys[0].stop()
        gate.log.wait_for("execute command: sleep 600", alive=gate.process)
        for _ in range(3):
            own.run("INSERT INTO t VALUES (1)")
            assert gate.one("SELECT 1") == 1
        assert primary_of(gate) == 0


def test_nobody_is_promoted_before_the_old_primary_is_fenced():
    with harness.Cluster(1) as cluster:
        fenced = cluster.directory / "fenced"
        with Gate(cluster, fence_command=f"test -e {fenced}", **FAST) as gate, gate.session() as own:
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for("fence_command has failed", alive=gate.process)
            assert cluster.standbys[0].one("SELECT pg_is_in_recovery()") is True
            fenced.touch()
            own.run("CREATE TABLE t (i int)")


def test_to_detach_the_primary_is_to_lose_it():
    with gate_of(auto_promote="on") as (cluster, gate), gate.session() as own:
        with pcp.Pcp(gate.pcp_port) as admin:
            assert admin.log_in().ask("D", "0")[0] == "d"
        own.run("INSERT INTO t VALUES (1)")
        assert primary_of(gate) in (1, 2)


def test_a_lost_transaction_is_answered_until_it_ends():
    """By the extended protocol, too, whose client sends the rest of its pipeline."""
    with gate_of(1, auto_promote="on") as (cluster, gate):
        client = wire.Wire(gate.port).log_in(user="postgres", database="postgres")
        for sql in ("BEGIN", "INSERT INTO t VALUES (1)"):
            assert client.ask(wire.ask(sql)).error is None
        cluster.primary.stop(signal.SIGKILL)
        gate.log.wait_for("set new primary node: 1", alive=gate.process)
        told = [client.ask(wire.ask(sql)) for sql in ("INSERT INTO t VALUES (2)", "SELECT 1", "COMMIT")]
        assert [(each.error or {}).get("C") for each in told] == ["40001", "25P02", None]
        assert [each.status for each in told] == ["E", "E", "I"] and told[-1].tags == ["ROLLBACK"]
        assert client.ask(wire.ask("INSERT INTO t VALUES (3)")).error is None
        assert client.query("SELECT i FROM t").rows == [("3",)]


def test_orders_that_can_not_be_carried_out():
    with gate_of(auto_promote="on") as (cluster, gate):
        for node, told in ((7, "not valid"), (0, "already primary")):
            kind, texts = promote(gate, node)
            assert kind == "E" and any(told in text for text in texts), texts
        cluster.standbys[1].stop()
        kind, texts = promote(gate, 2)
        told = "not a standby that can be promoted", "node 2 went down"  # as soon as it is known, or when it turns out
        assert kind == "E" and any(each in text for each in told for text in texts), texts
        answers = []
        both = [threading.Thread(target=lambda: answers.append(promote(gate, 1)[0])) for _ in range(2)]
        for each in both:
            each.start()
        for each in both:
            each.join()
        assert sorted(answers) == ["E", "d"], "one of two at once"
        assert primary_of(gate) == 1
