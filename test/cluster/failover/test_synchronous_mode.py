"""synchronous_mode: pgtorii manages synchronous_standby_names."""

import harness
from scenario import PCP_DONE, AdminGate, is_standby, kill, row_count, scenario, stop_streaming, stream_from
from test_doctor import Doctor
from test_sealing import FAST_CHECKS, NO_LOSS_MESSAGE, check_that_nothing_is_lost
from web import Web
from wire import query


def required_standby_count(gate: AdminGate) -> int:
    return int(Web(gate).get("/metrics").text.split("\npgtorii_synchronous_standbys_required ")[1].split()[0])


def wait_for_sync_standbys(gate: AdminGate, primary: harness.Server, *standbys: harness.Server, count: int = 1) -> None:
    """Waits until synchronous_standby_names lists these standbys, and the state file records no pending change."""
    wanted = "ANY {} ({})".format(count, ", ".join(f'"{each.name}"' for each in standbys))
    gate.until(lambda: primary.one("SHOW synchronous_standby_names") == wanted and required_standby_count(gate) == count
               and gate.primary() == gate.cluster.servers.index(primary)
               and '"changing"' not in (gate.directory / "pgtorii_ha").read_text(), f"the setting is {wanted}")


def test_two_servers_survive_the_failure_of_either():
    with scenario(1, synchronous="*", synchronous_mode="on") as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        kill(servers[1])
        gate.write()
        assert gate.until_blocked("No standby is promoted")["kind"] == "asynchronous" \
            and required_standby_count(gate) == 0
        servers[1].start()
        wait_for_sync_standbys(gate, *servers)
        gate.write()
        kill(servers[0])
        gate.until_primary(1)
        gate.write()
        assert row_count(servers[1]) == 3 and NO_LOSS_MESSAGE in gate.log.since()
        servers[0].rejoin(servers[1])
        wait_for_sync_standbys(gate, servers[1], servers[0])


def test_a_standby_that_was_removed_is_not_promoted():
    with scenario(1, synchronous_mode="on", failover_startup_grace=0) as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        kill(servers[1])
        gate.write()
        gate.crash()
        kill(servers[0])
        servers[1].start()
        for how in ("", "-D", "empty"):
            gate.restart(how)
            gate.until_probed(servers[1])
            gate.until_blocked("synchronous_mode had no synchronous standby")
            assert is_standby(servers[1])


def test_three_servers_survive_a_half_alive_primary_and_the_next_failure():
    with scenario(synchronous_mode="on", **FAST_CHECKS) as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        check_that_nothing_is_lost(servers, gate)
        second, last = servers[gate.primary()], servers[3 - gate.primary()]
        wait_for_sync_standbys(gate, second, last)
        count = row_count(second)
        kill(second)
        gate.until_primary(servers.index(last))
        gate.write()
        assert row_count(last) == count + 1 and gate.log.since().count(NO_LOSS_MESSAGE) == 2


def test_a_standby_that_returns_unseen_confirms_nothing():
    with scenario(synchronous_mode="on", failover_startup_grace=0) as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        kill(servers[2])
        wait_for_sync_standbys(gate, servers[0], servers[1])
        gate.crash()
        servers[2].start()
        state = "SELECT max(sync_state) FROM pg_stat_replication WHERE application_name ~ '2' AND flush_lsn > '0/0'"
        assert harness.wait_until(lambda: servers[0].one(state), "node 2 streams") == "async"
        kill(servers[2], servers[0])
        gate.restart()
        gate.log.wait_for(NO_LOSS_MESSAGE)


def test_a_listed_standby_without_primary_conninfo_blocks_no_failover():
    with scenario(synchronous_mode="on") as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        stop_streaming(servers[1])
        gate.write()
        kill(servers[0])
        gate.until_primary(2)


def test_a_standby_that_cannot_reload_its_configuration_is_not_taken_for_sealed():
    """A failover seals a standby (cuts it off from the old primary) by reloading a changed primary_conninfo."""
    with scenario(synchronous_mode="on") as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        files = {path: path.read_text() for path in (each.directory / "postgresql.conf" for each in servers[1:])}
        for (path, text), mistake in zip(files.items(), ("no_such_parameter = 1", "work_mem = 4 MB"), strict=True):
            path.write_text(f"{text}\n{mistake}\n")
        assert sum("cannot reload" in line for line in Doctor(*servers, auto_promote="on").lines) == 2
        kill(servers[0])
        gate.until_blocked("cannot reload its configuration")
        for path, text in files.items():
            path.write_text(text)
        gate.log.wait_for(NO_LOSS_MESSAGE)
        gate.write()


def test_changes_that_await_a_restart_block_no_failover():
    with scenario(synchronous_mode="on") as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        for server in servers[1:]:
            path = server.directory / "postgresql.conf"
            kept = [line for line in path.read_text().splitlines() if "max_prepared_transactions" not in line]
            path.write_text("\n".join([*kept, "max_files_per_process = 999", ""]))
            assert server.one("SELECT count(error) FROM pg_file_settings") == 2
        assert not any("cannot reload" in line for line in Doctor(*servers, auto_promote="on").lines)
        kill(servers[0])
        gate.log.wait_for(NO_LOSS_MESSAGE)
        gate.write()


def test_a_stalled_standby_is_removed():
    with scenario(1, synchronous_mode="on", sr_check_period=100) as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        with harness.stalled(servers[1].one("SELECT pid FROM pg_stat_wal_receiver")):
            gate.write()
            assert required_standby_count(gate) == 0
        wait_for_sync_standbys(gate, *servers)


def test_strict_mode_lets_commits_wait():
    with scenario(1, synchronous_mode="strict") as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        assert "could not commit" in gate.refusal("J", 1)
        kill(servers[1])
        waiting = gate.wire().send(query("INSERT INTO t VALUES (1)"))
        gate.until_blocked("Too few of the standbys")
        servers[0].wait_for_backends("wait_event = 'SyncRep'")
        servers[1].start()
        assert waiting.answer().error is None
        kill(servers[0])
        gate.until_primary(1)
        waiting = gate.wire().send(query("INSERT INTO t VALUES (1)"))
        servers[1].wait_for_backends("wait_event = 'SyncRep'")
        servers[0].rejoin(servers[1])
        assert waiting.answer().error is None and row_count(servers[1]) == 2


def test_the_list_follows_the_count_an_apply_delay_an_edit_and_a_switchover():
    with scenario(synchronous_mode="on", synchronous_node_count=2) as (servers, gate):
        wait_for_sync_standbys(gate, *servers, count=2)
        servers[2].set("recovery_min_apply_delay", "1h")
        wait_for_sync_standbys(gate, servers[0], servers[1])
        servers[2].set("recovery_min_apply_delay", "0")
        wait_for_sync_standbys(gate, *servers, count=2)
        mark = gate.log.mark()
        servers[0].run("ALTER SYSTEM SET synchronous_standby_names = 'other'")
        servers[0].run("SELECT pg_reload_conf()")
        gate.log.wait_for("synchronous_standby_names of node 0 is 'ANY 2", mark)
        assert gate.ask("J", 2) == PCP_DONE
        wait_for_sync_standbys(gate, servers[2], servers[1])


def test_a_cascaded_standby_replaces_its_failed_sender():
    for settings in ({"synchronous": "*"}, {"synchronous_mode": "strict"}):
        with scenario(**settings) as (servers, gate):
            stream_from(servers[2], servers[1].port)
            gate.until_probed(servers[2])
            kill(servers[1])
            gate.log.wait_for("node 2 follows node 0")
            gate.write()


def test_a_cascaded_standby_replaces_a_sender_that_runs_but_does_not_stream():
    for settings in ({"synchronous": "*"}, {"synchronous_mode": "strict"}):
        with scenario(**settings) as (servers, gate):
            stream_from(servers[2], servers[1].port)
            gate.until_probed(servers[2])
            servers[1].set("primary_conninfo", f"host=127.0.0.1 port={harness.hold_port()}")
            gate.log.wait_for("node 2 follows node 0")
            gate.write()


def test_the_setting_is_not_weakened_while_the_state_file_cannot_be_written():
    with scenario(1, synchronous_mode="on") as (servers, gate):
        wait_for_sync_standbys(gate, *servers)
        file = gate.directory / "pgtorii_ha"
        with harness.stalled(gate.process.pid):
            file.unlink()
            file.mkdir()
        kill(servers[1])
        gate.until_blocked("the state file cannot be written")
        assert servers[0].one("SHOW synchronous_standby_names") != ""
        file.rmdir()
        gate.write()
