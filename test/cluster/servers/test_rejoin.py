"""pgtorii rejoin: a stopped server becomes a standby of the current primary, by the least action that works."""

import fcntl
import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

import harness
import pcp
import rejoining
from gate import Gate
from rejoining import Outcome, write_private

PASSWORD = "it's a \\ s3cr3t"
SYSTEMD_DROP_IN = Path(__file__).parents[3] / "packaging/pgtorii-rejoin.conf"
KILLS_AT_EVERY_STEP = bool(os.environ.get("PGTORII_EVERY_STEP"))
TEST_LIMIT = 3000 if KILLS_AT_EVERY_STEP else 180
CHECKSUM_QUERY = "SELECT md5(string_agg(t::text, ',' ORDER BY id, note)) FROM t"


class Server(harness.Server):
    """A server that requires passwords on TCP. Its port is in postgresql.conf, which pg_rewind would overwrite."""

    def __init__(self, cluster: harness.Cluster, name: str):
        super().__init__(cluster, name)
        self.options: list[str] = []

    def launch(self) -> None:
        self.process = harness.start_process([self.cluster.programs / "postgres", "-D", self.directory, *self.options],
                                             self.log.path, as_owner=True)

    def parameters(self, **changes) -> dict:
        return super().parameters(**{"host": str(self.cluster.directory), **changes})

    def configure(self, **settings) -> None:
        """Writes settings that take effect at the next start."""
        with (self.directory / "postgresql.auto.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())

    def file_stats(self) -> dict:
        return {path: (path.lstat().st_mtime_ns, path.lstat().st_size) for path in self.directory.rglob("*")}

    def saved_wal(self) -> bytes:
        """Returns the diverged WAL that rejoin has saved next to the data directory."""
        return b"".join(path.read_bytes() for path in self.directory.with_suffix(".rejoin").glob("*/pg_wal/*"))

    def remove_old_wal(self) -> None:
        self.set("wal_keep_size", "0")
        for _ in range(2):
            self.run("SELECT pg_switch_wal()")
            self.run("CHECKPOINT")

    def assert_start_fails(self) -> None:
        mark = self.log.mark()
        self.launch()
        assert harness.wait_for_end(self.process) != 0
        assert re.search("run-pgtorii-rejoin-again|configuration file", self.log.since(mark))


class Cluster(harness.Cluster):
    """Servers with a pgtorii in front. `old` is the first primary, and `new` the standby that replaces it."""

    def __init__(self, standbys: int = 1, **settings):
        self._settings = {"wal_log_hints": "on", "wal_init_zero": "off", **settings}
        super().__init__(standbys)
        self.old, self.new = self.servers[:2]
        self.run(f"ALTER USER postgres PASSWORD $${PASSWORD}$$; ALTER DATABASE template0 IS_TEMPLATE false;"
                 "CREATE TABLE t AS SELECT generate_series(1, 5000) AS id, 'common' AS note")
        self.run("DROP DATABASE template0")  # fewer files to copy
        for server in self.servers:
            server.write_hba("host all,replication all 127.0.0.1/32 scram-sha-256")
        self.gate = Gate(self, files={"pcp.conf": pcp.CONF,
                                      "pool_passwd": "postgres:TEXT" + self._escaped_password + "\n"},
                         auto_promote="on", failover_max_lag="1GB")

    _escaped_password = PASSWORD.replace("\\", "\\\\")

    def __exit__(self, *failure):
        try:
            self.gate.__exit__(*failure)
        finally:
            self.close()
        for server in self.servers if failure[0] else ():
            print(f"---- {server.name} ----", *[line for line in server.log.since().splitlines()
                                                if "|||" in line or "FATAL" in line][-15:], sep="\n")

    def make_server(self, name: str) -> Server:
        return Server(self, name)

    def _make(self, server: Server) -> None:
        super()._make(server)
        server_settings = {"port": server.port, "unix_socket_directories": self.directory, **self._settings}
        with (server.directory / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in server_settings.items())
        passwords = write_private(self.directory / "pgpass", f"*:*:replication:postgres:{self._escaped_password}\n")
        auto = server.directory / "postgresql.auto.conf"
        auto.write_text(auto.read_text().replace("user=postgres", f"user=postgres passfile={passwords}"))

    def up_and_primary(self, server: Server) -> tuple[bool, bool]:
        """Whether pgtorii shows the server as up, and as the primary."""
        with pcp.Pcp(self.gate.pcp_port) as connection:
            connection.log_in().ask("I", str(self.servers.index(server)))
            fields = connection.read()[1]
        return fields[3] in ("1", "2"), fields[7] == "2"

    def restart(self, standby: Server, **settings) -> None:
        self.gate.stop()
        standby.stop()
        standby.configure(**settings)
        standby.start()
        self.run("INSERT INTO t VALUES (0, 'after the restart')")
        self.gate.start()

    def diverge(self) -> None:
        """Makes the primary write WAL that its future successor, `new`, never receives."""
        self.wait_for_replay()
        self.new.set("primary_conninfo", "")
        harness.wait_until(lambda: not self.new.one("SELECT count(*) FROM pg_stat_wal_receiver"), "streaming ends")
        self.old.run("UPDATE t SET note = 'only on the old primary' WHERE id % 7 = 0")

    def fail_over(self, how: signal.Signals = signal.SIGQUIT) -> None:
        self.old.stop(how)
        harness.wait_until(lambda: self.up_and_primary(self.new)[1], "the failover is done")
        self.new.run("UPDATE t SET note = 'after the failover' WHERE id < 100")

    def rejoin(self, server: Server, *options, launcher: tuple = (), password: str = PASSWORD) -> Outcome:
        outcome = rejoining.rejoin(server, [self.gate], *options, launcher=launcher, PGPASSWORD=password)
        assert "s3cr3t" not in outcome.text
        return outcome

    def assert_untouched(self, server: Server, status: int, words: str, *options, **how) -> None:
        """Asserts that rejoin exits with `status`, prints `words`, and changes no file of the server."""
        before = server.file_stats()
        outcome = self.rejoin(server, *options, **how)
        assert outcome.status == status and words in outcome.text, outcome.text
        assert server.file_stats() == before

    def assert_rejoins(self, server: Server, actions: str, *options, primary: Server | None = None) -> Outcome:
        """Asserts that rejoin takes these actions, and that the server then streams and is reattached."""
        outcome = self.rejoin(server, *options)
        assert (outcome.status, outcome.actions) == (0, actions.split()), outcome.text
        self.assert_untouched(server, 0, "Action: nothing", *options)
        self.start_standby(server, primary or self.new)
        harness.wait_until(lambda: self.up_and_primary(server)[0], "pgtorii reattaches the server")
        return outcome

    def start_standby(self, server: Server, primary: Server) -> None:
        server.start()
        primary.run("INSERT INTO t VALUES (0, 'after the start')")
        harness.wait_until(lambda: server.one(CHECKSUM_QUERY) == primary.one(CHECKSUM_QUERY),
                           "the standby has the same rows")
        assert server.one("SELECT pg_is_in_recovery()")
        assert primary.one(f"SELECT count(*) FROM pg_stat_replication WHERE application_name = '{server.name}'") == 1

    def bindir_wrapping(self, program: str, script: str) -> str:
        """Returns a --bindir option that runs `script` instead of `program`. The script finds the original in $real."""
        directory = harness.make_directory()
        for each in self.programs.iterdir():
            if each.name != program:
                (directory / each.name).symlink_to(each)
        write_private(directory / program, f'#!/bin/bash\nreal={self.programs / program}\n'
                      f'[ "$1" != --dry-run ] || exec $real "$@"\n{script}\n', 0o700)
        return f"--bindir={directory}"

    def may_start(self, server: Server) -> bool:
        """Runs ExecStartPre of the packaged systemd drop-in. Returns whether systemd would go on to start the
        server."""
        line = re.search(r"^ExecStartPre=(.*) -D /etc/postgresql/%I \$REJOIN_OPTIONS$",
                         SYSTEMD_DROP_IN.read_text(), re.M)[1]
        variables = {"PATH": f"{Gate.program.parent}:{os.environ['PATH']}", "PGPASSWORD": PASSWORD}
        outcome = rejoining.run([*shlex.split(line.replace("$$", "$")), "-t0",
                                 *rejoining.arguments(server.directory, [self.gate])],
                                rejoining.environment(server) | variables)
        assert outcome.actions or "pgtorii rejoin: " in outcome.text, outcome.text
        return outcome.status == 0


def add_tablespace(cluster: Cluster) -> None:
    """Moves table t to a tablespace with a separate location on each server, and makes pg_wal a symbolic link."""
    cluster.gate.stop()
    with cluster.old.session() as conn:
        conn.run("SET allow_in_place_tablespaces = on")
        conn.run("CREATE TABLESPACE space LOCATION ''")
    cluster.run("ALTER TABLE t SET TABLESPACE space")
    for server in cluster.servers:
        server.stop()
        for path in [*(server.directory / "pg_tblspc").iterdir(), server.directory / "pg_wal"]:
            path.symlink_to(path.rename(cluster.directory / f"{server.name} = {path.name}"))
    for server in cluster.servers:
        server.start()
    cluster.gate.start()


def test_a_rewound_server_is_not_ahead_of_a_primary_with_unflushed_wal():
    with Cluster() as cluster:
        cluster.diverge()
        cluster.fail_over()
        cluster.new.run("CHECKPOINT")  # or else rejoin requests one, which flushes the WAL
        with cluster.new.session() as conn:
            conn.run("BEGIN")
            conn.run("INSERT INTO t VALUES (0, 'not committed')")
            cluster.assert_rejoins(cluster.old, "pg_rewind")


def test_a_crashed_primary_is_rewound_and_keeps_its_own_files():
    with Cluster() as cluster:
        old = cluster.old
        write_private(cluster.new.directory / "foreign.conf", "")
        for server in cluster.servers:
            write_private(server.directory / "server.key", server.name, 0o400)
            (server.directory / "server.crt").symlink_to("server.key")
        old.set("wal_keep_size", "0")
        cluster.diverge()
        old.run("SELECT pg_switch_wal()")  # crash recovery would now recycle the segment where the timelines fork
        old.run("TRUNCATE t")
        cluster.fail_over()
        cluster.assert_untouched(old, 3, "password authentication failed", "-t0", password="wrong")
        cluster.assert_untouched(old, 3, "replication connection", "--replication-user=nobody")
        cluster.assert_untouched(old, 3, "must be outside", f"--save-dir={old.directory}/saved")
        assert "pg_basebackup" not in cluster.rejoin(old, f"--save-dir={old.directory}", "--allow-basebackup").actions
        (old.directory / "keys").mkdir(0o555)
        cluster.assert_untouched(old, 3, "is not writable")
        (old.directory / "keys").rmdir()
        cluster.assert_untouched(old, 0, "Action: pg_rewind", "--dry-run", "--slot=old")
        assert not cluster.new.one("SELECT count(*) FROM pg_replication_slots WHERE NOT temporary")
        cluster.assert_rejoins(old, "pg_rewind", "--slot=old")
        assert cluster.new.one("SELECT slot_name FROM pg_replication_slots WHERE active") == "old"
        assert b"only on the old primary" in old.saved_wal()
        assert old.one("SHOW wal_keep_size") == "0" and not (old.directory / "foreign.conf").exists()
        assert (old.directory / "server.crt").is_symlink() and (old.directory / "server.crt").read_text() == old.name
        assert {path.lstat().st_uid for path in old.file_stats()} == {old.directory.stat().st_uid}
        with pcp.Pcp(cluster.gate.pcp_port) as administrator:
            assert administrator.log_in().ask("J", "0")[0] == "d"
        harness.wait_until(lambda: not cluster.new.one("SELECT count(*) FROM pg_replication_slots"),
                           "pgtorii drops the slot of a standby that has become the primary")


def test_a_primary_whose_wal_was_replicated_only_follows():
    with Cluster(wal_log_hints="off") as cluster:
        cluster.old.run("SELECT pg_create_physical_replication_slot('left_over', true)")
        with pcp.Pcp(cluster.gate.pcp_port) as connection:
            assert connection.log_in().ask("U")[1] == ["CommandComplete"]  # pcp_pause_failover
            cluster.old.stop()
            harness.wait_until(lambda: not cluster.up_and_primary(cluster.old)[1], "pgtorii has no primary")
            cluster.assert_untouched(cluster.old, 2, "pgtorii has no primary", "--timeout=600")
            assert connection.ask("u")[1] == ["CommandComplete"]
        cluster.fail_over()
        old = cluster.old
        with (old.directory / "postgresql.conf").open("a") as file:
            file.write("recovery_target_time = '2020-01-01'\nrecovery_target_action = promote\n"
                       "primary_slot_name = left_over\n")
            if int((old.directory / "PG_VERSION").read_text()) < 16:
                print("promote_trigger_file = trigger", file=file, flush=True)
                trigger = write_private(old.directory / "trigger", "")
                cluster.assert_untouched(old, 3, "it would promote the server")
                trigger.unlink()
        assert cluster.rejoin(old, "--dry-run", launcher=("bash", "-c", 'exec "$@" > >(true)', "-")).status == 0
        cluster.assert_rejoins(old, "follow")
        assert old.one("SHOW primary_slot_name") == "pgtorii_node0"
        assert not old.one("SELECT count(*) FROM pg_replication_slots WHERE slot_name <> 'pgtorii_node1'")

        # Truncate the WAL before the minimum recovery point, as after pg_rewind. That needs no repair.
        old.run("CHECKPOINT")
        end = old.one("SELECT min_recovery_end_lsn FROM pg_control_recovery()")
        name, offset = (cluster.new.one(f"SELECT {column} FROM pg_walfile_name_offset('{end}')")
                        for column in ("file_name", "file_offset"))
        old.stop(signal.SIGQUIT)
        with (old.directory / "pg_wal" / name).open("r+b") as file:
            file.seek(offset - 24)
            file.write(bytes(8192))
        cluster.assert_untouched(old, 0, "Action: nothing")


def test_standbys_with_wal_past_the_fork_are_rewound_only_if_they_replayed_it():
    """One standby has written the changes to its data files. The other has only received them."""
    with Cluster(standbys=3) as cluster:
        replayed, received = cluster.servers[2:]
        received.pause_replay()
        cluster.new.set("primary_conninfo", "")
        harness.wait_until(lambda: not cluster.new.one("SELECT count(*) FROM pg_stat_wal_receiver"), "streaming ends")
        cluster.old.run("UPDATE t SET note = 'only on the old primary' WHERE id % 7 = 0")
        cluster.old.run("CHECKPOINT")
        end = cluster.old.one("SELECT pg_current_wal_flush_lsn()")
        harness.wait_until(lambda: replayed.one(f"SELECT pg_last_wal_replay_lsn() >= '{end}'")
                           and received.one(f"SELECT pg_last_wal_receive_lsn() >= '{end}'"), "the WAL has arrived")
        replayed.run("CHECKPOINT")
        for server in replayed, received:
            server.stop(signal.SIGQUIT)
        cluster.fail_over()
        for server, action in (replayed, "pg_rewind"), (received, "follow"):
            with (server.directory / "postgresql.auto.conf").open("a") as file:
                file.write("primary_slot_name = copied\n")
            if server is received:
                cluster.assert_untouched(server, 1, "is in use", "--slot=copied")
            cluster.assert_rejoins(server, action)
            assert b"only on the old primary" in server.saved_wal()
            assert "s3cr3t" not in server.one("SHOW primary_conninfo")


def test_debian_layout_with_a_tablespace_and_a_linked_pg_wal():
    with Cluster() as cluster:
        old, etc = cluster.old, harness.make_directory(in_memory=True)
        add_tablespace(cluster)
        links = {path: path.readlink() for path in old.file_stats() if path.is_symlink()}
        cluster.diverge()
        cluster.fail_over()
        for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
            (old.directory / name).rename(etc / name)
        with (etc / "postgresql.conf").open("a") as file:
            file.write(f"data_directory = '{old.directory}'\nhba_file = '{etc}/pg_hba.conf'\n"
                       f"ident_file = '{etc}/pg_ident.conf'\n")
        old.options = ["-c", f"config_file={etc}/postgresql.conf"]
        cluster.assert_untouched(old, 1, "and --bindir", "-D", etc, f"--bindir={etc}")
        cluster.assert_rejoins(old, "pg_rewind", "-D", etc, f"--bindir={cluster.programs}")

        old.stop()
        cluster.new.remove_old_wal()
        cluster.assert_untouched(old, 1, "no longer has WAL segment")
        cluster.new.run(f"CREATE TABLESPACE later LOCATION '{harness.make_directory()}'")
        cluster.assert_untouched(old, 1, "is in use", "--allow-basebackup")  # the primary occupies that location
        oid = cluster.new.one("SELECT oid FROM pg_tablespace WHERE spcname = 'later'")
        links[old.directory / f"pg_tblspc/{oid}"] = location = harness.make_directory()
        (old.directory / f"pg_tblspc/{oid}").symlink_to(location)
        recording = cluster.bindir_wrapping("pg_basebackup", 'echo "arguments: $*" | tr = : >&2; exec $real "$@"')
        text = cluster.assert_rejoins(old, "pg_basebackup", "--allow-basebackup", recording).text
        assert "(100%)" in text and "application_name:pg_basebackup " in text
        assert links == {path: path.readlink() for path in old.file_stats() if path.is_symlink()}
        assert [path.name for path in old.directory.glob("*.conf")] == ["postgresql.auto.conf"]
        assert not list(cluster.directory.rglob("pgtorii_rejoin*"))


def test_wal_that_only_the_archive_has_requires_restore_command():
    archive = harness.make_directory()
    with Cluster(archive_mode="on", archive_command=f"cp %p {archive}/%f") as cluster:
        cluster.diverge()
        cluster.fail_over()
        first = cluster.new.directory / "pg_wal" / cluster.new.one("SELECT pg_walfile_name(pg_current_wal_lsn())")
        harness.wait_until(lambda: cluster.new.remove_old_wal() or not first.exists(), "the WAL is removed")
        cluster.assert_untouched(cluster.old, 3, "--allow-basebackup")
        assert not cluster.may_start(cluster.old)
        with (cluster.old.directory / "postgresql.conf").open("a") as file:
            file.write(f"restore_command = 'cp {archive}/%f %p'\n")
        cluster.assert_rejoins(cluster.old, "pg_rewind")


def test_a_running_server_the_primary_and_foreign_data_are_left_alone():
    with Cluster() as cluster:
        old, standby = cluster.old, cluster.new
        assert "a server is running" in cluster.rejoin(old, "--allow-basebackup", "--discard-newer").text
        foreign = Server(cluster, "foreign")
        harness.call(cluster.programs / "initdb", "-N", foreign.directory, log=foreign.log.path)
        cluster.assert_untouched(foreign, 1, "another cluster", "--allow-basebackup", "--discard-newer",
                                 f"--bindir={cluster.programs}")
        checkpointer = standby.one("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
        with harness.stalled(checkpointer):
            standby.process.kill()
            standby.process.wait()
            assert "a server is running" in cluster.rejoin(standby).text

        old.stop(signal.SIGQUIT)
        cluster.gate.log.wait_for("no standby can be promoted")
        cluster.assert_untouched(old, 2, "pgtorii has no primary", "--timeout=600")  # a blocked failover is not awaited
        assert cluster.may_start(old)
        other_port = write_private(cluster.directory / "other.pcppass", f"*:1:{pcp.USER}:{pcp.PASSWORD}\n")
        refusal = rejoining.rejoin(old, [cluster.gate], "--dry-run", "-t0", PCPPASSFILE=str(other_port))
        assert f'at host "127.0.0.1", port {cluster.gate.pcp_port}' in refusal.text, refusal
        cluster.gate.stop()
        cluster.assert_untouched(old, 2, "could not ask pgtorii", "-t0")
        for server in cluster.servers:  # as after a power failure
            assert cluster.may_start(server)
            server.start()
        cluster.gate.write_conf(health_check_max_retries=1000, failover_on_backend_error="off")
        cluster.gate.start()
        old.stop(signal.SIGQUIT)
        cluster.assert_untouched(old, 0, "this server is the current primary", "--allow-basebackup", "--discard-newer")


def test_a_newer_timeline_is_discarded_only_on_request():
    with Cluster() as cluster:
        stray = cluster.new
        stray.promote()
        stray.run("DELETE FROM t")
        stray.stop(signal.SIGQUIT)
        cluster.assert_untouched(stray, 1, "timeline 2 is newer", "--allow-basebackup")
        cluster.old.run("UPDATE t SET note = 'later' WHERE id = 1")
        cluster.assert_rejoins(stray, "pg_rewind", "--discard-newer", primary=cluster.old)


def test_a_replaced_primary_that_was_restored_from_a_snapshot_does_not_start():
    with Cluster() as cluster:
        old, snapshot = cluster.old, harness.make_directory()
        harness.call(cluster.programs / "pg_basebackup", "-c", "fast", "-N", "-D", snapshot / "data", "-d",
                     f"host=127.0.0.1 port={old.port} user=postgres passfile={cluster.directory}/pgpass",
                     log=old.log.path)
        cluster.run("UPDATE t SET note = 'after the snapshot'")
        cluster.fail_over()
        shutil.rmtree(old.directory)
        harness.call("mv", snapshot / "data", old.directory, log=old.log.path)
        harness.call("sh", "-c", 'echo "DELETE FROM t WHERE id < 9" | "$0" --single -D "$1" postgres',
                     cluster.programs / "postgres", old.directory, log=old.log.path)
        bindir = f"--bindir={cluster.programs}"
        cluster.assert_untouched(old, 3, "restored independently", "--allow-basebackup", bindir)
        cluster.assert_rejoins(old, "pg_basebackup", "--allow-basebackup", "--discard-newer", bindir)


def test_a_former_primary_does_not_start_while_another_rejoin_has_locked_it():
    with Cluster() as cluster:
        cluster.fail_over()
        lock = os.open(cluster.old.directory, os.O_RDONLY)
        fcntl.flock(lock, fcntl.LOCK_EX)
        cluster.assert_untouched(cluster.old, 3, "another pgtorii rejoin is running")
        os.close(lock)


def test_an_interrupted_rewind_does_not_start_and_is_resumed():
    with Cluster() as cluster:
        old, reached = cluster.old, cluster.directory / "reached"
        cluster.diverge()
        cluster.fail_over()
        # The limit on the size of files kills pg_rewind in the middle of a WAL segment.
        killed_halfway = cluster.bindir_wrapping("pg_rewind",
                                                 f'(ulimit -c0 -f2000; $real "$@") || touch {reached}; sleep 600')
        command = [Gate.program, "rejoin", *rejoining.arguments(old.directory, [cluster.gate]), killed_halfway]
        first = harness.start_process(command, old.log.path, as_owner=False,
                                      environment=rejoining.environment(old) | {"PGPASSWORD": PASSWORD})
        harness.wait_until(reached.exists, "pg_rewind is killed", alive=first)
        cluster.assert_untouched(old, 1, "another pgtorii rejoin is running")
        children = harness.descendants_of(first.pid)
        first.kill()
        harness.wait_until(lambda: all(harness.state_of(each) in "ZX" for each in children), "its children are gone")
        old.assert_start_fails()
        killed_after_rewind = cluster.bindir_wrapping("pg_rewind", '$real "$@" && kill -KILL $PPID')
        assert cluster.rejoin(old, killed_after_rewind).status == -signal.SIGKILL
        old.assert_start_fails()
        assert "run-pgtorii-rejoin-again" in old.log.since()
        cluster.assert_rejoins(old, "pg_rewind")
        assert b"only on the old primary" in old.saved_wal()


def test_a_failed_rewind_falls_back_to_a_base_backup():
    with Cluster() as cluster:
        cluster.diverge()
        cluster.old.remove_old_wal()  # pg_rewind then lacks the last common checkpoint
        cluster.fail_over(signal.SIGINT)
        outcome = cluster.rejoin(cluster.old)
        assert outcome.status == 3 and "--allow-basebackup" in outcome.text, outcome.text
        assert (cluster.old.directory / "standby.signal").exists()
        cluster.assert_rejoins(cluster.old, "pg_rewind pg_basebackup", "--allow-basebackup")


def test_rejoin_can_be_killed_at_any_step():
    """strace kills rejoin at its Nth write or fsync. By default one N is tried, with PGTORII_EVERY_STEP the whole
    range."""
    def strace_killing_at(call: str, number: int) -> tuple:
        return "strace", "-o/dev/null", f"-etrace={call}", f"-einject={call}:signal=KILL:when={number}"

    def call_numbers(first: int, step: int):
        return itertools.count(1, step) if KILLS_AT_EVERY_STEP else (first,)

    def kill_and_resume(*options, launcher: tuple = ()) -> bool:
        """Checks that a second rejoin completes a killed one. Returns False if the first one ended before the kill."""
        harness.copy_tree(original, old.directory)
        shutil.rmtree(old.directory.with_suffix(".rejoin"), ignore_errors=True)
        before = old.file_stats()
        outcome = cluster.rejoin(old, *fallback_options, *options, launcher=launcher)
        if outcome.status == 0 and KILLS_AT_EVERY_STEP:
            return False
        assert outcome.status == -signal.SIGKILL, outcome.text
        if not (old.directory / "PG_VERSION").read_text().strip().isdigit():
            old.assert_start_fails()
        elif not (old.directory / "standby.signal").exists():
            assert before.items() <= old.file_stats().items()
        outcome = cluster.rejoin(old, *fallback_options)
        assert outcome.status == 0 and b"only on the old primary" in old.saved_wal(), outcome.text
        cluster.start_standby(old, cluster.new)
        assert old.one("SELECT 1", dbname="later") == 1
        old.stop(signal.SIGQUIT)
        return True

    if not shutil.which("strace") or subprocess.run(["strace", "-o/dev/null", "true"], check=False).returncode:
        raise harness.Skip("strace is missing, or may not trace")
    with Cluster() as cluster:
        old, original = cluster.old, cluster.directory / "original"
        cluster.diverge()
        cluster.fail_over()
        cluster.new.run("CREATE DATABASE later")
        harness.copy_tree(old.directory, original)
        fallback_options: tuple = ()
        for number in call_numbers(50, 151):
            if not kill_and_resume(cluster.bindir_wrapping(
                    "pg_rewind", f'{shlex.join(strace_killing_at("write", number))} $real "$@"'
                                 " || kill -KILL $PPID")):
                break
        for first in (12, 25):
            for number in call_numbers(first, 1):
                if not kill_and_resume(launcher=strace_killing_at("fsync", number)):
                    break
            cluster.new.remove_old_wal()
            fallback_options = ("--allow-basebackup",)
