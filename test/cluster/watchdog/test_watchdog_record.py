"""The watchdog's replicated state applies on every node, and pgtorii_ha files of earlier releases are read."""

import os
import signal
from pathlib import Path

import harness
import wire
from gate import Gate
from scenario import (PCP_DONE, PROMOTE_COMMAND, AdminGate, is_standby, kill, prepared, scenario, stop_streaming,
                      stream_from)
from test_load_balancers import make_tls
from test_peer_cancel import NO_TIMEOUT, cancel, watchdog_nodes
from test_watchdog import Trio, writes

# The state files that commit 6add227 wrote after a failover from node 0 to node 1.
OLD_STATE_FILES = Path(__file__).with_name("earlier_files")


class AdminTrio(Trio):
    """Three watchdog nodes with helpers for PCP commands and status queries."""

    def make_proxy(self, number: int, cluster: harness.Cluster, **settings) -> AdminGate:
        return AdminGate(cluster, **settings)


def test_every_node_shows_a_failover_that_is_blocked_after_a_power_cut():
    with prepared(harness.Cluster(2), "standby1") as cluster, AdminTrio(cluster) as trio:
        cluster.servers[2].stop()
        writes(trio.wait_for_leader(), 1)
        for gate in trio.gates:
            gate.crash()
        kill(*cluster.servers)
        cluster.servers[2].start()
        for gate in trio.gates:
            gate.restart("-D")
        follower = trio.others(trio.wait_for_leader())[0]
        for gate in trio.gates:
            assert "pcp_promote_node -n 2" in gate.until_blocked("synchronous standbys")["hint"]
        assert is_standby(cluster.servers[2])
        kind, texts = follower.ask("J", 2)
        assert kind == "d" and "Synchronous commits may be lost" in texts[1]
        for gate in trio.gates:
            gate.until_primary(2)


def test_a_lost_standby_waits_for_attach_or_auto_failback():
    with prepared(harness.Cluster(1)) as cluster, \
            AdminTrio(cluster, auto_promote="off", failover_command=PROMOTE_COMMAND) as trio:
        leader, standby = trio.wait_for_leader(), cluster.servers[1]
        writes(leader, 1)
        standby.stop()
        leader.log.wait_for("execute command", alive=leader.process)
        standby.start()
        leader.until_probed(standby, 9)
        assert all(gate.is_down(1) for gate in trio.gates)
        stop_streaming(standby)
        leader.until_probed(standby, 6)
        leader.reload(auto_failback="on")
        leader.until_probed(standby, 6)
        assert all(gate.is_down(1) for gate in trio.gates)
        stream_from(standby, cluster.primary.port)
        for gate in trio.gates:
            gate.until_down(1, False)


def test_a_detach_without_a_quorum_applies_locally_and_later_on_all_nodes():
    with prepared(harness.Cluster(2)) as cluster, AdminTrio(cluster) as trio:
        last = trio.wait_for_leader()
        writes(last, 1)
        others = trio.others(last)
        for gate in others:
            gate.crash()
        assert last.ask("D", 1) == PCP_DONE and last.is_down(1)
        cluster.primary.stop()
        last.until_blocked("no leader")
        cluster.primary.start()
        others[0].restart()
        others[0].until_down(1)


def test_raw_mode_runs_the_script_when_leader_and_main_node_die_together():
    with prepared(harness.Cluster(1)) as cluster, \
            AdminTrio(cluster, backend_clustering_mode="raw",
                      failover_command=PROMOTE_COMMAND.partition("|| ")[2]) as trio:
        leader = trio.wait_for_leader()
        leader.until_probed(cluster.primary, 6)
        leader.crash()
        kill(cluster.primary)
        for gate in trio.alive():
            assert gate.write() == cluster.servers[1].port


def test_files_of_earlier_releases_name_the_primary():
    with scenario(1) as (servers, gate):
        gate.stop()
        servers[1].promote()
        for version in (1, 2):
            gate.crash()
            servers[1].stop()
            file = gate.directory / "pgtorii_ha"
            file.write_bytes((OLD_STATE_FILES / f"pgtorii_ha.{version}").read_bytes())
            gate.restart("-D")
            gate.until_blocked("Node 1 was the primary")
            servers[1].start()
            assert gate.write() == servers[1].port
            assert file.read_text().startswith("version 3\n") and "\nepoch 1\n" in file.read_text()


def test_a_watchdog_is_upgraded_one_node_after_the_other():
    """While both versions run, one failover happens under an old leader and one under a new leader."""
    if "PGTORII_PREVIOUS" not in os.environ:
        raise harness.NotApplicable("PGTORII_PREVIOUS does not name the program of the previous release")

    class PreviousReleaseProxy(AdminGate):
        program = Path(os.environ["PGTORII_PREVIOUS"])

    class PreviousReleaseWatchdog(Trio):
        def make_proxy(self, number: int, cluster: harness.Cluster, **settings) -> AdminGate:
            return PreviousReleaseProxy(cluster, **settings)

    def upgrade(gate: AdminGate) -> None:
        gate.stop()
        gate.program = Gate.program
        gate.write_conf(wd_priority=9)
        gate.start(waits=False)
        assert_all_nodes_write()

    def assert_all_nodes_write() -> None:
        trio.wait_for_leader()
        for gate in trio.gates:
            writes(gate, 1)
            gate.until_down(3)
        assert len({gate.write() for gate in trio.gates}) == 1

    with prepared(harness.Cluster(3)) as cluster, PreviousReleaseWatchdog(cluster) as trio:
        leader = trio.wait_for_leader()
        first, last = trio.others(leader)
        writes(leader, 1)
        assert leader.ask("D", 3) == PCP_DONE
        upgrade(first)
        cluster.servers[0].stop()
        assert_all_nodes_write()
        leader.log.wait_for("node 2 follows node 1")
        upgrade(leader)
        assert trio.wait_for_leader() is first
        cluster.servers[1].stop()
        assert_all_nodes_write()
        upgrade(last)
        assert cluster.servers[2].one("SELECT count(*) FROM t") >= 31
        last.until(lambda: last.write() and (last.directory / "pgtorii_ha").read_text().startswith("version 3"),
                   "the file has the new version")


def test_commands_without_a_quorum_change_no_primary_later():
    with prepared(harness.Cluster(2)) as cluster, AdminTrio(cluster) as trio:
        alone = trio.wait_for_leader()
        writes(alone, 1)
        others = trio.others(alone)
        for gate in others:
            gate.crash()
        alone.log.wait_for("no longer the cluster leader node", alive=alone.process)
        assert alone.ask("D", 1) == PCP_DONE
        assert "no leader" in alone.refusal("J", 2)
        alone.process.send_signal(signal.SIGSTOP)
        for gate in others:
            gate.restart()
        leader = trio.wait_for_leader(others)
        writes(leader, 1)
        assert leader.ask("J", 1) == PCP_DONE
        alone.process.send_signal(signal.SIGCONT)
        alone.log.wait_for("node 1 is no longer detached", alive=alone.process)
        assert {gate.write() for gate in trio.gates} == {cluster.servers[1].port}


def test_cancel_requests_are_forwarded_before_the_last_node_is_upgraded():
    if "PGTORII_PREVIOUS" not in os.environ:
        raise harness.NotApplicable("PGTORII_PREVIOUS does not name the program of the previous release")
    tls, context = make_tls()
    with harness.Cluster(0) as cluster, watchdog_nodes(cluster, **tls, **NO_TIMEOUT) as trio:
        cluster.run("CREATE TABLE t (i int)")
        other = trio.wait_for_leader()
        owner, old = trio.others(other)
        old.stop()
        old.program = Path(os.environ["PGTORII_PREVIOUS"])
        old.start()
        trio.wait_for_leader()
        mark = old.log.mark()
        with owner.wire() as client:
            cancel(cluster, client, wire.Wire(other.port))
            cancel(cluster, client, wire.Wire(other.port).encrypt(context))
        assert trio.wait_for_leader() is other and "is lost" not in old.log.since(mark)
