"""No standby is promoted that may lack a synchronous commit, and asynchronous loss is bounded and reported."""

import os
import subprocess

import harness
import pcp
from scenario import (PROMOTE_COMMAND, AdminGate, blocked_replay, is_standby, kill, prepared, row_count, scenario,
                      stop_streaming, stream_from, wait_for_sender)
from web import Web

SYNC_BLOCK_REASON = "synchronous standbys"


def run_program(gate: AdminGate, name: str, *arguments: str) -> str:
    gate.write_files({"pcppass": f"*:*:{pcp.USER}:{pcp.PASSWORD}\n"})
    return subprocess.run([name, "-w", "-h", "127.0.0.1", "-p", str(gate.pcp_port), "-U", pcp.USER, *arguments],
                          executable=gate.program, env={**os.environ, "PCPPASSFILE": str(gate.directory / "pcppass")},
                          check=True, capture_output=True, text=True, timeout=harness.WAIT_LIMIT).stdout


def test_a_power_cut_does_not_forget_synchronous_replication():
    with scenario(synchronous="standby1") as (servers, gate):
        servers[2].stop()
        gate.write(20)
        gate.crash()
        kill(*servers)
        servers[2].start()
        for how in ("", "-D"):
            gate.restart(how)
            gate.until_probed(servers[2])
            assert is_standby(servers[2])
            gate.until_blocked(SYNC_BLOCK_REASON)
        servers[0].start()
        servers[1].start()
        assert gate.write() == servers[0].port and row_count(servers[0]) == 21


def test_a_primary_that_boots_late_has_a_grace_period():
    with scenario() as (servers, gate):
        gate.stop()
        servers[0].stop()
        gate.restart()
        gate.until_probed(servers[1])
        assert is_standby(servers[1])
        gate.until_blocked("failover_startup_grace")
        gate.reload(failover_startup_grace=1)
        assert gate.write() == servers[1].port


def test_a_detached_synchronous_standby_is_not_passed_over():
    with scenario(synchronous="standby1") as (servers, gate):
        gate.ask("D", 1)
        stop_streaming(servers[2])
        gate.write(20)
        kill(servers[0])
        gate.until_probed(servers[2])
        assert is_standby(servers[2])
        assert "pcp_promote_node -n 1" in gate.until_blocked("Node 1 is detached")["hint"]
        assert gate.ask("J", 1)[0] == "d"
        assert gate.primary() == 1 and row_count(servers[1]) == 20


def test_a_synchronous_standby_that_waits_to_be_attached_is_promoted():
    with scenario(synchronous="standby1", auto_promote="off", failover_command=PROMOTE_COMMAND) as (servers, gate):
        servers[1].stop()
        gate.until_down(1)
        servers[1].start()
        stop_streaming(servers[2])
        gate.write(20)
        kill(servers[0])
        assert gate.until(gate.primary, "a standby is the primary") == 1


def test_a_synchronous_standby_that_is_not_a_backend_blocks_the_failover():
    for names in ("ANY 1 (standby1, standby2)", "ANY 1 (*)"):
        with prepared(harness.Cluster(2), names) as cluster:
            unknown = {f"backend_{name}2": None for name in ("hostname", "port", "weight", "application_name")}
            with AdminGate(cluster, **unknown) as gate:
                stop_streaming(cluster.servers[1])
                gate.write()
                kill(cluster.primary)
                gate.until_probed(cluster.servers[1])
                assert is_standby(cluster.servers[1])
                gate.until_blocked('"standby2" (not a backend)')


def test_a_synchronous_standby_that_is_no_backend_is_reported_in_advance():
    with prepared(harness.Cluster(2), "ANY 1 (standby1, standby2)") as cluster:
        unknown = {f"backend_{name}2": None for name in ("hostname", "port", "weight", "application_name")}
        with AdminGate(cluster, **unknown) as gate:
            warning = 'synchronous standby "standby2" is not a backend'
            gate.log.wait_for(warning)
            gate.until_probed(cluster.primary)
            assert gate.log.since().count(warning) == 1


def test_a_failed_potential_standby_blocks_the_failover_until_an_override():
    with scenario(synchronous="standby1, standby2", sr_check_period=100) as (servers, gate):
        stop_streaming(servers[1])
        gate.write()
        kill(servers[2], servers[0])
        gate.until_probed(servers[1], 1)
        assert "pcp_promote_node -n 1" in gate.until_blocked(SYNC_BLOCK_REASON)["hint"]
        assert is_standby(servers[1])
        assert "\npgtorii_failover_blocked 1\n" in Web(gate).get("/metrics").text
        assert SYNC_BLOCK_REASON in run_program(gate, "pcp_failover_history")
        assert "Synchronous commits may be lost" in run_program(gate, "pcp_promote_node", "-n", "1")
        assert gate.primary() == 1


def test_a_standby_that_has_long_been_down_blocks_auto_promote_but_no_script():
    nameless = {f"backend_application_name{node}": None for node in range(3)}
    for settings in ({}, {**nameless, "sr_check_user": "plain", "auto_promote": "off",
                          "failover_command": PROMOTE_COMMAND}):
        with scenario(synchronous="ANY 1 (*)", **settings) as (servers, gate):
            kill(servers[1])
            gate.until_down(1)
            gate.write()
            gate.until_probed(servers[0])
            gate.until_probed(servers[2])
            kill(servers[0])
            if not settings:
                gate.until_blocked("cannot be checked: node 1")
                continue
            gate.until_primary(2)
            assert "Synchronous commits may be lost" in gate.log.since()


def test_no_listed_name_is_assumed_to_be_that_of_the_primary():
    with scenario(synchronous="ANY 1 (original, standby1, standby2)",
                  backend_application_name0=None) as (servers, gate):
        gate.write()
        gate.until_probed(servers[0])
        kill(servers[0])
        assert "backend_application_name" in gate.until_blocked('"original" (not a backend)')["hint"]
        gate.reload(backend_application_name0="original")
        gate.log.wait_for("No synchronous commit is lost")


def test_a_standby_that_missed_a_failover_is_not_promoted_after_a_restart():
    with scenario() as (servers, gate):
        kill(servers[2], servers[0])
        gate.until_primary(1)
        gate.write()
        kill(servers[1])
        servers[2].start()
        gate.restart()
        gate.until_probed(servers[2])
        assert is_standby(servers[2])
        gate.until_blocked("timeline")


def test_lag_is_bounded_and_loss_is_reported():
    with scenario(1) as (servers, gate):
        stop_streaming(servers[1])
        servers[0].run("INSERT INTO t SELECT generate_series(1, 100000)")
        gate.until_probed(servers[0])
        servers[0].stop()
        gate.until_probed(servers[1])
        assert is_standby(servers[1])
        gate.until_blocked("failover_max_lag")
        gate.restart()
        gate.reload(failover_max_lag="1GB", failover_startup_grace=0)
        gate.until_primary(1)
        lost = gate.events()[-1]["lost_bytes"]
        assert lost > 5_000_000 and f"At least {lost} bytes of WAL are known to be lost" in gate.log.since()
        assert f"\npgtorii_failover_lost_bytes_total {lost}\n" in Web(gate).get("/metrics").text


def test_a_standby_whose_replay_is_held_up_is_passed_over():
    with scenario() as (servers, gate), blocked_replay(servers[0], servers[1]):
        gate.write(5)
        servers[0].stop()
        gate.until_primary(2)
        assert "promote request" not in servers[1].log.since() and row_count(servers[2]) == 5


def test_a_second_failover_does_not_wait_for_the_replication_check():
    with scenario(sr_check_period=100) as (servers, gate):
        servers[0].stop()
        gate.log.wait_for("node 2 follows node 1", alive=gate.process)
        gate.write()
        servers[1].stop()
        gate.until_primary(2)
        assert row_count(servers[2]) == 1


def test_a_monitor_user_without_rights_sees_a_standby_follow():
    with scenario(sr_check_user="plain", auto_promote="off", failover_command=PROMOTE_COMMAND) as (servers, gate):
        servers[0].stop()
        gate.until_primary(1)
        assert gate.read_ports() == {servers[1].port}
        stream_from(servers[2], servers[1].port)
        gate.until(lambda: servers[2].port in gate.read_ports(), "node 2 gets reads")
        servers[1].stop()
        gate.until_primary(2)


def test_commits_that_wait_after_a_failover_are_reported():
    with scenario(1, synchronous="*") as (servers, gate):
        kill(servers[0])
        gate.until_blocked("synchronous_standby_names")
        gate.log.wait_for("commits on node 1 wait for synchronous standbys")
        servers[0].rejoin(servers[1])
        wait_for_sender(servers[0], servers[1].port)
        gate.until(lambda: all(each["outcome"] == "done" for each in gate.events()), "nothing is blocked")


def test_a_primary_that_is_restored_from_a_backup_does_not_outrank_its_standbys():
    """The primary is restored from a snapshot on the same timeline, or by archive recovery on a new one."""
    for recovers, promotes in ((False, "off"), (True, "off"), (False, "on"), (True, "on")):
        with scenario(1, auto_promote=promotes) as (servers, gate):
            primary, backup = servers[0], gate.cluster.directory / "backup"
            harness.copy_tree(primary.directory, backup)
            gate.cluster.run("INSERT INTO t SELECT generate_series(1, 1000)")
            gate.crash()
            kill(primary)
            harness.copy_tree(backup, primary.directory)
            if recovers:
                (primary.directory / "recovery.signal").touch()
                (primary.directory / "postgresql.auto.conf").write_text("restore_command = 'false'\n")
            primary.start()
            harness.wait_until(lambda server=primary: not is_standby(server), "its recovery has ended")
            gate.restart()
            if promotes == "on":
                gate.until_primary(1)
                continue
            assert "pcp_promote_node -n 0" in gate.until_blocked("less WAL")["hint"]
            assert gate.ask("J", 0)[0] == "d" and gate.events()[-1]["lost_bytes"] > 50_000
            gate.until_probed(servers[1])
            assert gate.read_ports() == {primary.port}


def test_the_hint_does_not_pass_over_a_standby_that_has_not_replayed_its_wal():
    with scenario(synchronous="ANY 1 (*)") as (servers, gate):
        servers[1].set("recovery_min_apply_delay", "1h")
        gate.write()
        kill(servers[2])
        gate.write(5)
        gate.crash()
        kill(*servers)
        for server in servers[1:]:
            server.start()
        gate.restart()
        assert "-n 2" not in gate.until_blocked("let it finish its replay")["hint"]
        servers[1].set("recovery_min_apply_delay", "0")
        gate.reload(failover_startup_grace=0)
        gate.until_primary(1)
        assert row_count(servers[1]) == 6


def cut_power_with_commits_only_on_node_1(servers: list[harness.Server], gate: AdminGate) -> None:
    """Kills pgtorii and all servers when node 1 has received six rows, and node 2 only one."""
    gate.write()
    harness.wait_until(lambda: row_count(servers[2]) == 1, "node 2 has the first row")
    kill(servers[2])
    gate.write(5)
    gate.crash()
    kill(*servers)


def test_replay_that_ends_in_the_middle_of_a_probe_hides_no_wal():
    with scenario(synchronous="ANY 1 (*)", failover_startup_grace=0, health_check_timeout=60) as (servers, gate):
        # Lets the test block pgtorii's probe, which calls this function between reading the LSN and the wait event.
        gate.cluster.run("ALTER FUNCTION pg_control_system RENAME TO real_control_system;"
                         "CREATE FUNCTION pg_catalog.pg_control_system() RETURNS TABLE (system_identifier bigint)"
                         " LANGUAGE sql AS 'SELECT pg_advisory_xact_lock_shared(1);"
                         " SELECT system_identifier FROM real_control_system()'")
        gate.cluster.run("CHECKPOINT")
        servers[1].run("CHECKPOINT")  # or the delay would apply to the new function after the restart
        servers[1].set("recovery_min_apply_delay", "1h")
        servers[1].set("wal_retrieve_retry_interval", "1h")
        cut_power_with_commits_only_on_node_1(servers, gate)
        for server in servers[1:]:
            server.start()
        gate.restart()
        gate.until_blocked("let it finish its replay")
        with servers[1].session() as holder:
            holder.run("SELECT pg_advisory_lock(1)")
            gate.until(lambda: servers[1].count_backends("wait_event = 'advisory'"), "a probe is held up")
            servers[1].set("recovery_min_apply_delay", "0")
            gate.until(lambda: holder.one("SELECT wait_event = 'RecoveryRetrieveRetryInterval' FROM pg_stat_activity"
                                          " WHERE backend_type = 'startup'"), "node 1 waits for WAL")
        assert gate.until(gate.primary, "a standby is the primary") == 1
        assert row_count(servers[1]) == 6


def check_that_a_slow_restore_command_hides_no_wal(**settings) -> None:
    with scenario(synchronous="ANY 1 (*)", failover_startup_grace=0, **settings) as (servers, gate):
        servers[1].pause_replay()
        # Recovery reads ahead, and must open for connections before it asks for the next segment.
        servers[0].run("CREATE TABLE filler AS SELECT generate_series(1, 20000)")
        servers[0].run("SELECT pg_switch_wal()")
        held = servers[1].directory / servers[0].one("SELECT 'held' || pg_walfile_name(pg_current_wal_insert_lsn())")
        cut_power_with_commits_only_on_node_1(servers, gate)
        held.touch()
        with (servers[1].directory / "postgresql.auto.conf").open("a") as file:
            file.write("restore_command = 'while [ -e held%f ]; do sleep 0.1; done; false'\n")
        for server in servers[1:]:
            server.start()
        gate.restart()
        gate.until(lambda: gate.primary() or any(each["outcome"] == "blocked" for each in gate.events()),
                   "the standbys were compared")
        assert is_standby(servers[2])
        gate.until_blocked("let it finish its replay")
        held.unlink()
        assert gate.until(gate.primary, "a standby is the primary") == 1
        assert row_count(servers[1]) == 6


def test_a_slow_restore_command_hides_no_wal():
    check_that_a_slow_restore_command_hides_no_wal()


def test_stalled_replay_hides_no_wal_from_an_unprivileged_user():
    check_that_a_slow_restore_command_hides_no_wal(sr_check_user="plain", auto_promote="off",
                                                   failover_command=PROMOTE_COMMAND)


def test_a_restarted_standby_without_primary_conninfo_blocks_no_failover():
    with scenario(synchronous="ANY 1 (standby1, standby2)", failover_startup_grace=0) as (servers, gate):
        stop_streaming(servers[1])
        gate.write()
        gate.crash()
        kill(*servers)
        for server in servers[1:]:
            server.start()
        gate.restart()
        gate.until_primary(2)
        assert "No synchronous commit is lost" in gate.log.since()


def test_synchronous_commit_local_is_reported_as_asynchronous():
    with scenario(1, synchronous="*") as (servers, gate):
        servers[0].set("synchronous_commit", "local")
        gate.until_probed(servers[0], 2)
        kill(servers[0])
        gate.log.wait_for("Replication was asynchronous", alive=gate.process)


def test_a_refused_login_is_named_as_the_cause():
    with scenario(1, sr_check_user="monitor", auto_promote="off", failover_command=PROMOTE_COMMAND) as (servers, gate):
        gate.cluster.run("ALTER ROLE monitor NOLOGIN")
        kill(servers[0])
        assert "sr_check_user" in gate.until_blocked("28000")["hint"]
        gate.reload(sr_check_user="plain")
        gate.until_primary(1)
