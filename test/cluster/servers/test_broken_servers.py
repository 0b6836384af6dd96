"""A server that responds may be broken, and one that resets a connection may be healthy."""

import contextlib
import os
import shutil
import signal

import harness
import wire
from mounts import mounted
from scenario import PROMOTE_COMMAND, AdminGate, is_standby, prepared, scenario
from test_watchdog import writes
from test_watchdog_record import AdminTrio

TEST_LIMIT = 180  # seconds
FILE_MAP = "global/pg_filenode.map"  # every login reads it


@contextlib.contextmanager
def hanging_wal(server: harness.Server):
    """Stops a backend during commit_delay, when it holds the lock that every WAL write needs."""
    server.set("fsync", "on")
    commits = wire.query("DO $$ BEGIN LOOP INSERT INTO t VALUES (0); COMMIT; END LOOP; END $$")
    with wire.Wire(server.port).log_in(user="postgres", database="postgres") as holder, server.session() as conn:
        pid = int(holder.query("SELECT pg_backend_pid()").one)
        holder.query("SET commit_delay = 100000; SET commit_siblings = 0")
        holder.send(commits)
        conn.run("SET synchronous_commit = off")

        def is_stopped_with_lock() -> bool:
            harness.freeze_tree(pid)
            end = conn.one("SELECT pg_logical_emit_message(true, 'test', '')")
            state = (f"SELECT CASE WHEN pg_current_wal_flush_lsn() >= '{end}' THEN 'flushed'"
                     " WHEN wait_event_type = 'LWLock' AND wait_event = 'WALWrite' THEN 'hangs' END"
                     " FROM pg_stat_activity WHERE backend_type = 'walwriter'")
            if harness.wait_until(lambda: conn.one(state), "the WAL writer has run") == "hangs":
                return True
            os.kill(pid, signal.SIGCONT)
            return False
        harness.wait_until(lambda: conn.one("SELECT count(*) FROM t WHERE i = 0"), "the loop runs")
        harness.wait_until(is_stopped_with_lock, "WAL writes hang")
        try:
            yield
        finally:
            harness.signal_each([pid], signal.SIGTERM)
            harness.signal_each([pid], signal.SIGCONT)


@contextlib.contextmanager
def small_data_disk():
    """Yields a cluster, and a path for a file on the primary's data disk. Its WAL is on another."""
    disk = harness.make_directory()
    with mounted(disk, "-t", "tmpfs", "-o", "size=40m", "tmpfs"), prepared(harness.Cluster(1)) as cluster:
        cluster.primary.stop()
        base = cluster.primary.directory / "base"
        harness.copy_tree(base, disk / "base")
        shutil.rmtree(base)
        base.symlink_to(disk / "base")
        cluster.primary.start()
        cluster.wait_for_replay()
        yield cluster, disk / "ballast"


def fill_disk(ballast) -> None:
    with contextlib.suppress(OSError):
        ballast.write_bytes(bytes(40 << 20))


def write_failure_events(gate: AdminGate) -> str:
    return "".join(str(each) for each in gate.events() if (each["kind"], each["outcome"]) == ("writes fail", "blocked"))


def test_a_primary_that_cannot_read_its_files_is_replaced():
    for damage, settings in ((lambda path: path.unlink(), {}),
                             (lambda path: path.write_bytes(bytes(1024)), {"health_check_period": 0}),
                             (lambda path: path.chmod(0),
                              {"auto_promote": "off", "failover_command": PROMOTE_COMMAND})):
        with scenario(1, **settings) as (servers, gate):
            damage(servers[0].directory / FILE_MAP)
            gate.until_primary(1)
            assert gate.write() == servers[1].port
            assert any(FILE_MAP in each["cause"] for each in gate.events()), gate.events()


def test_watchdog_nodes_vote_against_a_broken_primary():
    with prepared(harness.Cluster(1)) as cluster, AdminTrio(cluster) as trio:
        writes(trio.wait_for_leader(), 1)
        (cluster.primary.directory / FILE_MAP).unlink()
        for gate in trio.gates:
            gate.until_primary(1)


def test_errors_of_the_check_user_cause_no_failover():
    with scenario(1, health_check_user="plain", health_check_write="on") as (servers, gate):
        for setting, sqlstate in (("temp_file_limit = 0", "53400"), ("session_preload_libraries = missing", "58P01")):
            servers[0].run(f"ALTER ROLE plain SET {setting}")
            gate.log.wait_for(rf"node 0 .* rejects the health check\n.*{sqlstate}", alive=gate.process)
        assert gate.write() == servers[0].port and not gate.events()


def test_the_crash_of_one_backend_during_a_probe_causes_no_failover():
    with scenario(1, health_check_period=0, health_check_timeout=60) as (servers, gate), servers[0].session() as conn:
        pid = conn.one("SELECT pg_backend_pid()")
        waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted"
        conn.run("BEGIN; LOCK pg_db_role_setting")
        gate.until(lambda: conn.one(waiting), "a probe is logging in")
        os.kill(pid, signal.SIGKILL)
        servers[0].log.wait_for("reinitializing")
        gate.until_probed(servers[0], 2)
        assert "is down" not in gate.log.since() and is_standby(servers[1])
        assert gate.write() == servers[0].port


def test_a_test_write_that_hangs_fails_the_health_check():
    with scenario(1, health_check_user="plain", health_check_period=0, auto_promote="off") as (servers, gate):
        with hanging_wal(servers[0]):
            gate.reload(health_check_write="on", health_check_timeout0=2)
            gate.until_down(0)
            gate.until(lambda: len(servers[0].statements(containing="pgtorii write test")) > 6, "it is tested again")
            assert gate.is_down(0)
            assert servers[0].count_backends("usename = 'plain' AND wait_event = 'WALWrite'") <= 2
            gate.reload(auto_promote="on")
            gate.until_primary(1)
            assert gate.write() == servers[1].port


def test_a_full_disk_fails_the_test_write_but_a_missing_standby_does_not():
    with small_data_disk() as (cluster, ballast):
        cluster.primary.set("synchronous_standby_names", "absent")
        cluster.primary.set("default_transaction_read_only", "on")
        with AdminGate(cluster, auto_promote="off", health_check_write="on", health_check_user="plain") as gate:
            fill_disk(ballast)
            gate.until_down(0)
            assert "No space left on device" in gate.log.since()
            ballast.unlink()
            gate.until_primary(0)
            assert not cluster.servers[1].statements(containing="pgtorii write test")
            assert "rejects" not in gate.log.since()


def test_hanging_wal_writes_raise_an_event_by_default():
    with scenario(1) as (servers, gate):
        with hanging_wal(servers[0]):
            assert "WAL writes hang" in gate.until(lambda: write_failure_events(gate), "the event is open")
            assert "pcp_detach_node" in gate.refusal("J", 1)
        gate.until(lambda: not write_failure_events(gate), "the event is closed")
        assert gate.write() == servers[0].port


def test_a_full_disk_raises_an_event_by_default():
    with small_data_disk() as (cluster, ballast), AdminGate(cluster) as gate, gate.session() as conn:
        conn.fails("53100", "DO $$ BEGIN RAISE disk_full; END $$")
        gate.until_probed(cluster.primary, 2)
        assert not gate.events()
        fill_disk(ballast)
        conn.fails("53100", "INSERT INTO t SELECT generate_series(1, 100000)")
        assert "No space left on device" in gate.until(lambda: write_failure_events(gate), "the event is open")
        ballast.unlink()
        gate.until(lambda: not write_failure_events(gate), "the event is closed")
        assert gate.write() == cluster.primary.port
