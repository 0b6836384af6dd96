"""A switchover checks first, undoes what it has changed, and leaves the old primary read-only."""

import contextlib
import subprocess
from concurrent.futures import ThreadPoolExecutor

import harness
import postgres_versions
from relay import Relay
from scenario import (PCP_DONE, PROMOTE_COMMAND, AdminGate, blocked_replay, is_standby, kill, prepared, row_count,
                      scenario, sender_port, stop_streaming, stream_from, wait_for_sender)

TEST_LIMIT = 400  # seconds: PostgreSQL 18 may have to be fetched
SLOT_COUNT_QUERY = "SELECT count(*) FROM pg_replication_slots"


def stream_through_slot(standby: harness.Server, sender: harness.Server) -> None:
    sender.run(f"SELECT pg_create_physical_replication_slot('{standby.name}', true)")
    standby.set("primary_slot_name", standby.name)
    harness.wait_until(lambda: sender.one(f"{SLOT_COUNT_QUERY} WHERE active AND slot_name = '{standby.name}'"),
                       "it is used")


def check_command_output(gate: AdminGate) -> str:
    return subprocess.run([gate.program, "check", "-f", gate.conf], capture_output=True, text=True, check=False).stdout


def test_a_switchover_to_an_asynchronous_standby_loses_no_commit():
    with scenario(synchronous="standby1") as (servers, gate):
        gate.write()
        assert gate.ask("J", 2) == PCP_DONE
        assert gate.write() == servers[2].port and row_count(servers[2]) == 2


def test_a_repointed_standby_is_not_reported_as_unknown():
    with scenario(synchronous="ANY 1 (standby1, standby2)", sr_check_period=2) as (servers, gate):
        gate.write()
        assert gate.ask("J", 2) == PCP_DONE
        for server in servers[1:]:
            gate.until_probed(server)
        assert "is not a backend" not in gate.log.since()


def test_a_candidate_that_could_not_commit_is_refused():
    for standbys, names in ((1, "*"), (2, "standby1")):
        with scenario(standbys, synchronous=names) as (servers, gate):
            assert "could not commit" in gate.refusal("J", 1)
            assert gate.write() == servers[0].port
            assert "commits will wait" in check_command_output(gate)


def test_a_switchover_from_a_hanging_primary_is_refused_but_a_detach_works():
    with scenario(auto_promote="off", failover_command=PROMOTE_COMMAND, health_check_timeout=100) as (servers, gate):
        with harness.stalled(servers[0].process.pid):
            assert "pcp_detach_node -n 0" in gate.refusal("J", 1)
            assert gate.ask("D", 0) == PCP_DONE
            gate.until_primary(1)


def test_a_candidate_whose_replay_is_blocked_is_not_promoted():
    with scenario() as (servers, gate):
        with blocked_replay(servers[0], servers[1]):
            assert "did not replay" in gate.refusal("J", 1)
            assert "cannot repoint node 1 while" in gate.refusal("J", 2)
        assert gate.write() == servers[0].port
        gate.cluster.wait_for_replay()
        assert is_standby(servers[1])
        assert [step["name"] for step in gate.events()[-1]["steps"]] == ["checking"]


def test_a_switchover_to_a_cascaded_standby_repoints_its_upstream():
    with scenario() as (servers, gate):
        stream_through_slot(servers[1], servers[0])
        stream_from(servers[2], servers[1].port)
        assert gate.ask("J", 2) == PCP_DONE
        gate.write()
        harness.wait_until(lambda: row_count(servers[1]) == 1, "node 1 follows")


def test_a_switchover_is_undone_if_a_candidate_with_the_same_port_refuses_replication():
    with prepared(harness.Cluster(2)) as cluster, contextlib.ExitStack() as relays:
        port, settings = harness.hold_port(), {}
        for node, server in enumerate(cluster.servers):
            relays.enter_context(Relay(f"127.0.0.1{node}", port, server.port))
            settings |= {f"backend_hostname{node}": f"127.0.0.1{node}", f"backend_port{node}": port}
        _, candidate, other = cluster.servers
        stream_from(other, port, "127.0.0.10")
        stream_through_slot(other, cluster.primary)
        conninfo = other.one("SHOW primary_conninfo")
        with AdminGate(cluster, synchronize_slots="off", **settings) as gate:
            # The first rule shows in pg_hba_file_rules, the second only when a standby tries to connect.
            for method, words in (("reject", "pg_hba.conf"), ("scram-sha-256", "does not stream")):
                candidate.write_hba(f"host replication all 127.0.0.0/8 {method}")
                assert words in gate.refusal("J", 1)
                assert gate.write() == cluster.primary.port
                cluster.wait_for_replay()
                assert candidate.one(SLOT_COUNT_QUERY) == 0 and other.one("SHOW primary_conninfo") == conninfo


def test_standbys_that_are_delayed_detached_or_want_a_primary_follow():
    with scenario(4) as (servers, gate):
        servers[2].set("recovery_min_apply_delay", "1h")
        servers[3].set("primary_conninfo",
                       f"host=127.0.0.1 port={servers[0].port} user=postgres target_session_attrs=read-write")
        wait_for_sender(servers[3], servers[0].port)
        assert gate.ask("D", 4) == PCP_DONE
        assert gate.ask("J", 1) == PCP_DONE
        servers[0].run("CHECKPOINT")
        servers[2].set("recovery_min_apply_delay", "0")
        gate.write()
        harness.wait_until(lambda: all(row_count(each) == 1 for each in servers[2:]), "all follow")


def test_a_standby_that_has_diverged_keeps_no_slot():
    with scenario(synchronize_slots="off") as (servers, gate):
        stream_through_slot(servers[2], servers[0])
        servers[2].stop()
        assert gate.ask("J", 1) == PCP_DONE
        assert "cannot repoint node 2 because it is down" in gate.log.since()
        gate.stop()
        servers[0].run("CHECKPOINT")
        servers[2].start()
        end = servers[0].one("SELECT pg_current_wal_flush_lsn()")
        harness.wait_until(lambda: servers[2].one(f"SELECT pg_last_wal_replay_lsn() >= '{end}'"), "it has diverged")
        gate.restart()
        gate.log.wait_for("node 2 does not follow the new primary")
        harness.wait_until(lambda: servers[1].one(SLOT_COUNT_QUERY) == 0, "the slot is dropped")


def test_the_old_primary_is_read_only_until_it_is_a_standby():
    with scenario() as (servers, gate), AdminGate(gate.cluster) as second, servers[0].session() as direct:
        assert gate.ask("J", 1) == PCP_DONE
        direct.fails("25006", "INSERT INTO t VALUES (1)")
        assert "former primary" in gate.refusal("J", 0)
        second.until_primary(1)
        assert second.write() == servers[1].port
        servers[0].stop()
        (servers[0].directory / "standby.signal").touch()
        servers[0].start()
        assert "pg_rewind" in gate.refusal("C", 0)
        harness.wait_until(lambda: servers[0].one("SHOW default_transaction_read_only") == "off",
                           "the setting is reset")
        assert "pgtorii" not in (servers[0].directory / "postgresql.auto.conf").read_text()


def test_a_crash_of_pgtorii_in_the_middle_is_undone():
    with scenario(synchronous="standby1", fence_command="sleep 60", synchronize_slots="off") as (servers, gate):
        stream_through_slot(servers[1], servers[0])

        def crash():
            gate.log.wait_for("execute command: sleep 60")
            gate.crash()
        harness.run_in_parallel(lambda: gate.ask("J", 2), crash)
        gate.restart()
        assert gate.write() == servers[0].port
        harness.wait_until(lambda: servers[2].one(SLOT_COUNT_QUERY) == 0, "the slot is dropped")


def test_moving_a_standby_logs_no_password_and_happens_once():
    with scenario() as (servers, gate):
        servers[2].set("primary_conninfo", f"host=127.0.0.1 port={servers[0].port} user=postgres password=hunter2")
        servers[2].set("log_min_duration_statement", "0")
        wait_for_sender(servers[2], servers[0].port)
        mark = servers[2].log.mark()
        servers[0].stop()
        wait_for_sender(servers[2], servers[1].port)
        gate.until_probed(servers[2])
        # PostgreSQL itself logs each parameter that a reload has changed.
        assert all("changed to" in line for line in servers[2].log.since(mark).splitlines() if "hunter2" in line)
        stop_streaming(servers[2])
        gate.until_probed(servers[2], 4)
        assert sender_port(servers[2]) is None


def test_allow_alter_system_off_is_reported():
    with prepared(postgres_versions.cluster(18, 2), "ANY 1 (*)") as cluster:
        for server in cluster.servers:
            server.set("allow_alter_system", "off")
        with AdminGate(cluster) as gate:
            assert "allow_alter_system is off" in check_command_output(gate)
            assert "allow_alter_system" in gate.refusal("J", 1)
            kill(cluster.primary)
            gate.until_blocked("synchronous_standby_names")
            assert any("ALTER SYSTEM is not allowed" in each["cause"] for each in gate.events())


def test_the_standby_with_the_failover_slots_is_preferred():
    with prepared(postgres_versions.cluster(18, 2)) as cluster:
        primary, other, syncing = cluster.servers
        for server in cluster.servers:
            server.run("ALTER SYSTEM SET wal_level = logical")
            server.stop()
            server.start()
        syncing.set("primary_conninfo", f"host=127.0.0.1 port={primary.port} user=postgres dbname=postgres")
        stream_through_slot(syncing, primary)
        primary.run("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput', failover => true)")
        syncing.set("sync_replication_slots", "on")

        def is_synchronized():
            primary.run("SELECT pg_log_standby_snapshot(), pg_replication_slot_advance('cdc', pg_current_wal_lsn())")
            return syncing.one(f"{SLOT_COUNT_QUERY} WHERE synced AND NOT temporary")
        harness.wait_until(is_synchronized, "the slot is synchronized")
        with AdminGate(cluster) as gate:
            primary.stop()
            assert gate.until(gate.primary, "there is a new primary") == 2
            wait_for_sender(other, syncing.port)
            assert "will lose logical failover slots" in check_command_output(gate)
            assert "would lose the logical failover slots cdc" in gate.refusal("J", 1)
            syncing.stop()
            gate.until_primary(1)
            assert any("lacks 1 of the logical failover slots" in each["detail"] for each in gate.events())


def test_a_duplicate_concurrent_switchover_request_is_refused():
    with scenario(fence_command="sleep 2") as (servers, gate), ThreadPoolExecutor() as threads:
        first = threads.submit(gate.ask, "J", 1)
        gate.log.wait_for("execute command", alive=gate.process)
        assert "already primary" in gate.refusal("J", 1)
        assert first.result() == PCP_DONE


def test_a_switchover_is_refused_if_nothing_would_repoint_the_synchronous_standbys():
    with scenario(synchronous="*", auto_promote="off", failover_command=PROMOTE_COMMAND) as (servers, gate):
        assert "follow_primary_command" in gate.refusal("J", 1)
        assert gate.write() == servers[0].port
