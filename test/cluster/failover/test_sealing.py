"""Failover from a primary that still writes.

The standbys are sealed (cut off from that primary) before they are compared, so none follows it past the timeline fork.
"""

import contextlib
import itertools
import threading
import time
from pathlib import Path

import harness
import psycopg2
from scenario import PROMOTE_COMMAND, AdminGate, blocked_replay, is_standby, kill, prepared, scenario, wait_for_sender

SYNC_ANY = "ANY 1 (primary, standby1, standby2)"
NO_LOSS_MESSAGE = "No synchronous commit is lost"
FAST_CHECKS = {"health_check_period": 1, "health_check_timeout": 4, "health_check_max_retries": 0}


def primary_conninfo(server: harness.Server) -> str:
    return server.one("SHOW primary_conninfo")


def stored_values(server: harness.Server) -> set[int]:
    return set(server.one("SELECT ARRAY(SELECT i FROM t)"))


@contextlib.contextmanager
def half_alive_primary(primary: harness.Server):
    """Stalls the postmaster while two direct clients keep writing. Yields the acknowledged synchronous commits."""
    acknowledged = set()

    def write(own: harness.Session, values, done: set[int]) -> None:
        with contextlib.suppress(psycopg2.Error):
            for value in values:
                own.run(f"INSERT INTO t VALUES ({value})")
                done.add(value)
                time.sleep(0.005)

    batch = primary.session(options="-c synchronous_commit=local")
    threads = [threading.Thread(target=write, args=(primary.session(), itertools.count(10), acknowledged)),
               threading.Thread(target=write, args=(batch, itertools.repeat(0), set()))]
    for each in threads:
        each.start()
    try:
        harness.wait_until(lambda: acknowledged, "the direct client commits")
        with harness.stalled(primary.process.pid):
            yield acknowledged
    finally:
        harness.kill_tree(primary.process)
        for each in threads:
            each.join()


def check_that_nothing_is_lost(servers: list[harness.Server], gate: AdminGate) -> None:
    with half_alive_primary(servers[0]) as acknowledged:
        new = gate.until(gate.primary, "a standby is the primary")
        gate.log.wait_for(f"node {3 - new} follows node {new}")
        gate.write()
    assert acknowledged <= stored_values(servers[new]) and NO_LOSS_MESSAGE in gate.log.since()
    gate.until(lambda: 1 in stored_values(servers[3 - new]), "the other standby has the new commit")
    gate.until(lambda: "sealed" not in primary_conninfo(servers[new]), "the new primary has no seal")


def test_a_primary_that_goes_on_writing_loses_no_commit_and_no_standby():
    with scenario(synchronous=SYNC_ANY, **FAST_CHECKS) as (servers, gate):
        for standby in servers[1:]:  # A slow promotion gives the other standby time to get ahead.
            standby.set("recovery_end_command", "sleep 1")
        uri = f"postgresql://postgres@127.0.0.1:{servers[0].port}/postgres?application_name=standby2"
        servers[2].set("primary_conninfo", uri)
        wait_for_sender(servers[2], servers[0].port)
        check_that_nothing_is_lost(servers, gate)


def test_blocked_replay_keeps_neither_the_wal_receiver_nor_commits_waiting():
    with scenario(synchronous=SYNC_ANY, **FAST_CHECKS) as (servers, gate), blocked_replay(servers[0], servers[2]):
        check_that_nothing_is_lost(servers, gate)
        assert "which blocked WAL replay" in gate.log.since()


def test_a_script_without_the_guard_is_not_reported_as_safe():
    """The guard is the parameter failover_synchronous_guard."""
    with scenario(synchronous=SYNC_ANY, auto_promote="off", failover_command=PROMOTE_COMMAND,
                  **FAST_CHECKS) as (servers, gate):
        before = primary_conninfo(servers[2])
        with half_alive_primary(servers[0]):
            gate.until(gate.primary, "a standby is the primary")
        assert "unproven" in gate.log.since() and NO_LOSS_MESSAGE not in gate.log.since()
        assert primary_conninfo(servers[2]) == before


def test_the_guard_blocks_if_it_cannot_seal_until_the_primary_is_fenced():
    """To seal a standby is to cut it off from the old primary, for which the user monitor lacks the privilege."""
    with (scenario(synchronous=SYNC_ANY, auto_promote="off", failover_command=PROMOTE_COMMAND, sr_check_user="monitor",
                   failover_synchronous_guard="on", **FAST_CHECKS) as (servers, gate),
          harness.stalled(servers[0].process.pid)):
        gate.until_blocked("not sealed")
        gate.reload(fence_command="true")
        gate.log.wait_for(NO_LOSS_MESSAGE)


def keep_conninfo_in_own_file(standby: harness.Server) -> None:
    (standby.directory / "recovery.inc").write_text(f"primary_conninfo = '{primary_conninfo(standby)}'\n")
    with (standby.directory / "postgresql.conf").open("a") as file:
        file.write("include 'recovery.inc'\n")
    standby.run("ALTER SYSTEM RESET primary_conninfo")


def has_conninfo_in_auto_conf(server: harness.Server) -> bool:
    return "primary_conninfo" in (server.directory / "postgresql.auto.conf").read_text()


def test_seals_are_removed_if_the_primary_stays_even_after_a_crash():
    """A seal is pgtorii's change of primary_conninfo that cuts a standby off from the old primary."""
    with scenario(synchronous=SYNC_ANY, fence_command="false") as (servers, gate):
        keep_conninfo_in_own_file(servers[2])
        before = [primary_conninfo(each) for each in servers]
        kill(servers[0])
        gate.until_blocked("fence_command")
        assert all("pgtorii_sealed" in primary_conninfo(each) for each in servers[1:])
        gate.crash()
        servers[0].start()
        gate.restart()
        gate.until(lambda: [primary_conninfo(each) for each in servers] == before, "the settings are as before")
        assert gate.write() == servers[0].port and not has_conninfo_in_auto_conf(servers[2])


def test_a_failover_that_has_sealed_continues_after_a_crash_without_a_grace_period():
    """pgtorii restarts after it has sealed the standby, that is, cut it off from the old primary."""
    with scenario(1, fence_command="false") as (servers, gate):
        kill(servers[0])
        gate.until_blocked("fence_command")
        gate.write_conf(fence_command="true", failover_startup_grace=3600)
        gate.restart()
        gate.until_primary(1)


def test_a_seal_does_not_hide_what_a_follow_script_has_written():
    """The seal, a disabled primary_conninfo in postgresql.auto.conf, would override the script's file."""
    with scenario(synchronous=SYNC_ANY, backend_failover_priority2=0) as (servers, gate):
        keep_conninfo_in_own_file(servers[2])
        gate.reload(follow_primary_command=f"sed -i s/%S/%r/ {servers[2].directory}/recovery.inc")
        kill(servers[0])
        wait_for_sender(servers[2], servers[1].port)
        assert not has_conninfo_in_auto_conf(servers[2])


def test_a_standby_past_the_fork_confirms_nothing():
    with scenario(synchronous=SYNC_ANY) as (servers, gate):
        kill(servers[1])
        servers[0].run("INSERT INTO t SELECT generate_series(1, 5000)")
        kill(servers[2], servers[0])
        servers[1].start()
        gate.until_probed(servers[1])
        gate.until_blocked("synchronous standbys")
        assert gate.ask("J", 1)[0] == "d"
        servers[2].start()
        gate.log.wait_for("node 2 does not follow the new primary")
        assert servers[1].one("SELECT count(*) FROM pg_stat_replication") == 0
        assert "pgtorii_sealed" in primary_conninfo(servers[2]) and "has diverged" in gate.log.since()


def restore_from(archive: Path, *standbys: harness.Server) -> str:
    """Sets restore_command, and returns it."""
    if standbys[0].cluster.major < 14:
        raise harness.NotApplicable("restore_command is reloaded from PostgreSQL 14 on")
    command = f"cp {archive}/%f %p"
    for each in standbys:
        each.set("restore_command", command)
    return command


def test_the_archive_of_the_old_primary_leads_no_standby_past_the_fork():
    with scenario() as (servers, gate):
        archive = gate.cluster.directory / "archive"
        command = restore_from(archive, servers[2])
        servers[2].pause_replay()
        gate.cluster.primary.run("INSERT INTO t VALUES (2)")
        servers[0].stop()
        gate.until(lambda: f"port={servers[1].port}" in primary_conninfo(servers[2]), "node 2 is pointed at node 1")
        servers[0].start()
        servers[0].run("INSERT INTO t VALUES (3)")
        servers[0].stop()
        harness.copy_tree(servers[0].directory / "pg_wal", archive)
        servers[2].run("SELECT pg_wal_replay_resume()")
        gate.write()
        gate.until(lambda: len(stored_values(servers[2])) == 2, "node 2 has replayed another row")
        assert stored_values(servers[2]) == {1, 2}
        gate.until(lambda: servers[2].one("SHOW restore_command") == command, "restore_command is as before")


def test_wal_that_the_old_primary_archives_during_the_promotion_reaches_no_standby():
    with scenario(synchronous=SYNC_ANY, backend_failover_priority2=0, **FAST_CHECKS) as (servers, gate):
        archive = gate.cluster.directory / "archive"
        command = restore_from(archive, *servers[1:])
        # This runs after the fork. The other standby tries its restore_command many times during the sleep.
        servers[1].set("recovery_end_command", f"cp -r {servers[0].directory}/pg_wal {archive}; sleep 2")
        check_that_nothing_is_lost(servers, gate)
        assert any(archive.glob("00000001*"))
        gate.until(lambda: [each.one("SHOW restore_command") for each in servers[1:]] == [command] * 2,
                   "restore_command is as before")


def test_the_candidate_restores_wal_that_it_has_not_received():
    with scenario(backend_failover_priority2=0) as (servers, gate):
        archive = gate.cluster.directory / "archive"
        restore_from(archive, *servers[1:])
        gate.reload(fence_command=f"cp -a {servers[0].directory}/pg_wal {archive}")
        senders = servers[0].one("SELECT array_agg(pid) FROM pg_stat_replication")
        with harness.stalled(senders[0]), harness.stalled(senders[1]):
            servers[0].run("INSERT INTO t VALUES (2)")
            harness.kill_tree(servers[0].process)
        gate.until_primary(1)
        gate.write()
        gate.until(lambda: stored_values(servers[2]) == {1, 2}, "node 2 has the archived row and the new one")


def test_the_second_candidate_restores_wal_although_it_was_guarded_for_the_first():
    with scenario(backend_failover_priority1=2) as (servers, gate):
        archive = gate.cluster.directory / "archive"
        restore_from(archive, servers[2])
        servers[1].set("recovery_end_command", "sleep 600")  # It is killed during its promotion.
        senders = servers[0].one("SELECT array_agg(pid) FROM pg_stat_replication")
        with harness.stalled(senders[0]), harness.stalled(senders[1]):
            servers[0].run("INSERT INTO t VALUES (2)")
            harness.kill_tree(servers[0].process)
        gate.log.wait_for("promoting node 1")
        assert "pgtorii_fork" in servers[2].one("SHOW restore_command")
        harness.copy_tree(servers[0].directory / "pg_wal", archive)
        harness.kill_tree(servers[1].process)
        gate.until_primary(2)
        assert stored_values(servers[2]) == {2}


def test_the_archive_guard_is_removed_if_the_promotion_fails_and_the_primary_stays():
    with scenario(synchronous=SYNC_ANY, failover_command="false", backend_failover_priority2=0) as (servers, gate):
        command = restore_from(gate.cluster.directory / "archive", servers[2])
        kill(servers[0])
        gate.until(lambda: "pgtorii_fork" in servers[2].one("SHOW restore_command"), "node 2 has the guard")
        gate.until_blocked("failover_command")
        servers[0].start()
        wait_for_sender(servers[2], servers[0].port)
        assert servers[2].one("SHOW restore_command") == command


def test_a_standby_that_postgresql_leaves_at_an_incomplete_record_follows_after_a_restart():
    """Follows the remedy in the limits of docs/failover.md."""
    with scenario(synchronous=SYNC_ANY, backend_failover_priority2=0) as (servers, gate):
        old, new, other = servers
        size = old.one("SELECT setting::int FROM pg_settings WHERE name = 'wal_segment_size'")
        old.run("SELECT pg_switch_wal(); CHECKPOINT")
        # Without the WAL writer, only complete segments are flushed and sent.
        with harness.stalled(old.one("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")):
            old.run(f"SELECT pg_logical_emit_message(false, '', repeat('x', {size * 3 // 2}))")
            end = old.one("SELECT pg_current_wal_flush_lsn()")
            gate.until(lambda: all(each.one("SELECT pg_last_wal_receive_lsn()") == end for each in (new, other)),
                       "the standbys have the first part of the record")
            harness.kill_tree(old.process)
        gate.until_primary(1)
        other.log.wait_for(f"{end} is ahead of the WAL flush position")
        new.run("SELECT pg_switch_wal(); CHECKPOINT")
        harness.wait_for_end(other.process)
        other.start()
        gate.write()
        gate.until(lambda: stored_values(other) == {1} and not gate.is_down(2), "node 2 is attached, and has the row")


def test_uncommitted_wal_does_not_count_as_lag():
    with scenario(1, synchronous="primary, standby1") as (servers, gate), servers[0].session() as batch:
        gate.write()
        with harness.stalled(servers[0].one("SELECT pid FROM pg_stat_replication")):
            batch.run("BEGIN; INSERT INTO t SELECT generate_series(1, 100000)")
            gate.until_probed(servers[0])
            harness.kill_tree(servers[0].process)
        gate.until_primary(1)
        assert NO_LOSS_MESSAGE in gate.log.since() and stored_values(servers[1]) == {1}


def test_the_candidate_fetches_wal_from_a_detached_standby():
    with scenario(synchronous=SYNC_ANY) as (servers, gate):
        gate.ask("D", 2)
        with harness.stalled(servers[0].one("SELECT pid FROM pg_stat_replication WHERE application_name = 'standby1'")):
            servers[0].run("INSERT INTO t VALUES (2)")
            harness.kill_tree(servers[0].process)
        gate.until_primary(1)
        gate.write()
        assert stored_values(servers[1]) == {1, 2} and NO_LOSS_MESSAGE in gate.log.since() and gate.is_down(2)


def test_an_obsolete_standby_name_blocks_only_auto_promote_with_the_guard():
    names = "ANY 1 (standby1, retired)"
    with scenario(1, synchronous=names, auto_promote="off", failover_command=PROMOTE_COMMAND) as (servers, gate):
        kill(servers[0])
        gate.until_primary(1)
        assert "Synchronous commits may be lost" in gate.log.since()
    with scenario(1, synchronous=names) as (servers, gate):
        kill(servers[0])
        assert "failover_synchronous_guard" in gate.until_blocked('"retired"')["hint"] and is_standby(servers[1])
        gate.reload(failover_synchronous_guard="off")
        gate.until_primary(1)


def test_a_weaker_setting_on_the_new_primary_is_reported():
    with prepared(harness.Cluster(1)) as cluster:
        cluster.primary.set("synchronous_standby_names", "standby1")
        with AdminGate(cluster) as gate:
            kill(cluster.primary)
            gate.until_primary(1)
            assert "synchronous_standby_names is weaker" in gate.events()[0]["detail"]
