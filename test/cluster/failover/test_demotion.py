"""With restart_command, a switchover leaves the old primary as a standby of the new one."""

import contextlib
import os
import signal
import threading

import harness
from restarts import Restarts
from scenario import PCP_DONE, PROMOTE_COMMAND, AdminGate, is_standby, kill, prepared, row_count, wait_for_sender
from test_switchover import stream_through_slot
from test_watchdog import writes
from test_watchdog_record import AdminTrio
from web import Web


@contextlib.contextmanager
def restartable_cluster(standbys: int = 2, synchronous: str = "", **settings):
    with prepared(harness.Cluster(standbys), synchronous) as cluster, Restarts(cluster) as restarts, \
            AdminGate(cluster, restart_command=restarts.command, **settings) as gate:
        yield cluster.servers, gate, restarts


def wait_for_topology(gate: AdminGate, primary: int, *standbys: int) -> None:
    """Waits until node `primary` accepts writes, and `standbys` are attached, stream from it and have caught up."""
    servers = gate.cluster.servers
    gate.until_primary(primary)
    assert gate.write() == servers[primary].port
    assert not (servers[primary].directory / "standby.signal").exists()
    for node in standbys:
        wait_for_sender(servers[node], servers[primary].port)
        gate.until_down(node, False)
        gate.until(lambda s=servers[node]: row_count(s) == row_count(servers[primary])
                   and s.one("SHOW default_transaction_read_only") == "off", f"node {node} follows, unfenced")


def slot_names(server: harness.Server) -> set[str]:
    return set(server.one("SELECT ARRAY(SELECT slot_name::text FROM pg_replication_slots)"))


def test_two_synchronous_nodes_switch_there_and_back_under_load():
    with restartable_cluster(1, "primary, standby1", fence_command="false", pool_mode="transaction") as (
            servers, gate, restarts), gate.session() as listener:
        listener.run("LISTEN news")
        done, written = threading.Event(), []

        def write():
            with gate.session() as conn:
                while not done.wait(0.01):
                    written.append(conn.run("INSERT INTO t VALUES (2)"))
                    conn.run("SELECT count(*) FROM t")

        def switch_there_and_back():
            try:
                for node in (1, 0):
                    assert gate.ask("J", node) == PCP_DONE
                    gate.until_down(1 - node, False)
            finally:
                done.set()
        harness.run_in_parallel(write, switch_there_and_back)
        wait_for_topology(gate, 0, 1)
        assert row_count(servers[0]) == len(written) + 1
        assert listener.one("SELECT pg_listening_channels()") == "news"
        assert [(each["kind"], each["outcome"]) for each in gate.events()] == [("switchover", "done")] * 2
        restarts.starts = False
        gate.reload(fence_command="true")
        assert "commits on node 1 will wait until node 0 streams" in gate.refusal("J", 1)
        gate.until_primary(1)


def test_a_standby_that_was_down_follows_the_new_primary_after_a_demotion():
    with restartable_cluster(synchronous_mode="strict") as (servers, gate, _):
        servers[2].stop()
        gate.until_down(2)
        assert gate.ask("J", 1) == PCP_DONE
        gate.write()
        servers[2].start()
        wait_for_topology(gate, 1, 0, 2)
        for node in (2, 0, 1):
            assert gate.ask("J", node) == PCP_DONE
            wait_for_topology(gate, node, *{0, 1, 2} - {node})
        assert "diverged" not in gate.log.since()


def test_a_successful_switchover_reports_no_problem():
    for standbys, settings in ((1, {}), (2, {}), (2, {"synchronous_mode": "strict"})):
        with restartable_cluster(standbys, **settings) as (_, gate, _):
            nodes, done, reported = set(range(standbys + 1)), threading.Event(), set()
            rest = Web(gate)

            def problems() -> set[tuple]:
                return {(each["code"], each["node"]) for each in rest.get("/api/problems").json["problems"]}

            def watch():
                while not done.wait(0.01):
                    reported.update(problems())

            def switch_there_and_back():
                try:
                    for node in (1, 0):
                        assert gate.ask("J", node) == PCP_DONE
                        wait_for_topology(gate, node, *nodes - {node})
                finally:
                    done.set()
            wait_for_topology(gate, 0, *nodes - {0})
            gate.until(lambda: not problems(), "the cluster is healthy")
            harness.run_in_parallel(watch, switch_there_and_back)
            assert not reported


def test_without_synchronize_slots_a_switchover_creates_and_drops_slots():
    with restartable_cluster(synchronous="ANY 1 (*)", synchronize_slots="off") as (servers, gate, restarts):
        for standby in servers[1:]:
            stream_through_slot(standby, servers[0])
        assert gate.ask("J", 1) == PCP_DONE
        wait_for_topology(gate, 1, 0, 2)
        assert slot_names(servers[1]) == {"pgtorii_node0", "standby2"}
        gate.until(lambda: not slot_names(servers[0]), "the slots on node 0 are dropped")
        # After a canceled switchover, node 0 is slow to leave the candidate. It still needs its slot on node 1.
        servers[2].run("SELECT pg_create_physical_replication_slot('pgtorii_node0', true)")
        startup = servers[0].one("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
        gate.reload(restart_command=f"kill -STOP {startup}; sleep 1; exit 3")
        try:
            assert "exit code 3" in gate.refusal("J", 2)
            gate.until(lambda: "SELECT sender_host FROM" in servers[0].log.since() or len(slot_names(servers[1])) < 2,
                       "the slot is reviewed")
        finally:
            os.kill(startup, signal.SIGCONT)
        assert "pgtorii_node0" in slot_names(servers[1])
        wait_for_topology(gate, 1, 0, 2)
        gate.reload(restart_command=restarts.command)
        gate.restart("-D")
        gate.until_primary(1)
        assert gate.ask("J", 2) == PCP_DONE
        wait_for_topology(gate, 2, 0, 1)
        gate.until(lambda: not slot_names(servers[1]), "the slots on node 1 are dropped")
        assert slot_names(servers[2]) == {"pgtorii_node0", "standby1"}
        servers[1].set("primary_slot_name", "")
        gate.until(lambda: servers[2].one("SELECT NOT bool_and(active) FROM pg_replication_slots"), "a slot is unused")
        wait_for_sender(servers[1], servers[2].port)
        gate.restart()
        gate.until(lambda: slot_names(servers[2]) == {"pgtorii_node0"}, "the unused slot is dropped")
        kill(servers[2])  # pgtorii must know the synchronous standbys by their names
        gate.until(lambda: gate.primary() in (0, 1), "a former primary is promoted")


def test_the_replication_login_is_tried_first():
    with restartable_cluster(1) as ((old, new), gate, _):
        gate.cluster.run("SET password_encryption = 'scram-sha-256';"
                         "CREATE ROLE r LOGIN REPLICATION PASSWORD 'hunter2'")
        new.write_hba("host replication all 127.0.0.1/32 scram-sha-256")
        if (gate.cluster.programs / "psql").exists():
            old.set("primary_conninfo", "user=r password=outdated")
            assert "cannot open a replication connection" in gate.refusal("J", 1)
        new.set("primary_conninfo", f"host=127.0.0.1 port={old.port} user=r password=hunter2")
        mark = old.log.mark()
        assert gate.ask("J", 1) == PCP_DONE
        wait_for_topology(gate, 1, 0)
        assert "hunter2" not in old.log.since(mark) + gate.log.since()


def test_a_failing_command_is_undone():
    with restartable_cluster(synchronize_slots="off") as (servers, gate, _):
        stream_through_slot(servers[2], servers[0])
        servers[1].run("SELECT pg_create_physical_replication_slot('standby2', true)")
        stream_through_slot(servers[1], servers[0])
        gate.reload(restart_command="exit 3")
        assert "restart_command has failed: exit code 3" in gate.refusal("J", 1)
        wait_for_topology(gate, 0, 1, 2)
        gate.until(lambda: slot_names(servers[1]) == {"standby2"}, "only the slot of the old primary is dropped")
        servers[0].run("ALTER SYSTEM SET hot_standby = off")
        assert "hot_standby = 'off'" in gate.refusal("J", 1)


def test_an_old_primary_that_does_not_start_is_replaced():
    with restartable_cluster() as (servers, gate, restarts):
        restarts.starts = False
        assert gate.ask("J", 1) == PCP_DONE
        assert "the switchover continues without node 0" in gate.log.since()
        gate.write()
        servers[0].start()
        wait_for_topology(gate, 1, 0, 2)


def test_the_old_primary_is_promoted_again_if_the_candidate_dies():
    with restartable_cluster(synchronous="ANY 1 (*)", synchronize_slots="off") as (servers, gate, restarts):
        stream_through_slot(servers[2], servers[0])
        restarts.while_stopped = lambda: kill(servers[1])
        assert "node 1 is no longer available" in gate.refusal("J", 1)
        wait_for_topology(gate, 0, 2)
        servers[1].start()
        wait_for_topology(gate, 0, 1, 2)
        gate.until(lambda: not slot_names(servers[1]), "the slot on the candidate is dropped")
        assert "could not undo" not in gate.log.since()


def test_scripts_promote_and_repoint_only_the_other_standbys():
    with restartable_cluster(auto_promote="off", failover_command=PROMOTE_COMMAND,
                             follow_primary_command="echo follow-%d") as (_, gate, _):
        assert gate.ask("J", 1) == PCP_DONE
        wait_for_topology(gate, 1, 0)
        gate.log.wait_for("follow-2")
        assert "follow-0" not in gate.log.since()


def test_the_next_watchdog_leader_completes_the_switchover():
    with prepared(harness.Cluster(1)) as cluster, Restarts(cluster) as restarts, \
            AdminTrio(cluster, restart_command=restarts.command) as trio:
        leader = trio.wait_for_leader()
        writes(leader, 1)
        restarts.while_stopped = leader.crash
        leader.ask("J", 1)
        wait_for_topology(trio.others(leader)[0], 1, 0)
        assert is_standby(cluster.servers[0])


def test_a_command_that_hangs_is_killed():
    with restartable_cluster(1) as (_, gate, _):
        gate.reload(restart_command="sleep 600")
        assert "has not restarted node 0" in gate.refusal("J", 1)
        gate.log.wait_for("terminated by signal 9")
        wait_for_topology(gate, 0, 1)
