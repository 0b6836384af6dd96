"""pgtorii rejoin leaves no gap in the WAL archive."""

import contextlib
import itertools
import os
import re
import signal
import threading

import harness
import psycopg2
from rejoining import write_private
from test_rejoin import CHECKSUM_QUERY, PASSWORD, Cluster, Server

FAILOVERS = int(os.environ.get("PGTORII_FAILOVERS", 3))
TEST_LIMIT = 90 * FAILOVERS


class ArchivingCluster(Cluster):
    """A cluster with a base backup, WAL segments of 1 MB, and an archive that refuses to overwrite a file."""

    def __init__(self, standbys: int = 1, **settings):
        self.archive = harness.make_directory()
        self.copy_command = f"cp %p {self.archive}/$$ && ln {self.archive}/$$ {self.archive}/%f && rm {self.archive}/$$"
        super().__init__(standbys, archive_mode="on", **settings,
                         archive_command=f"while test -e $PWD.held; do sleep 0.1; done; {self.copy_command}")
        self.backup = Server(self, "backup")
        self.take_backup(self.backup)

    def _make(self, server: Server) -> None:
        super()._make(server)
        if server is self.primary:
            harness.call(self.programs / "pg_resetwal", "--wal-segsize=1", server.directory, log=server.log.path)
            # pg_resetwal leaves wal_level = minimal in the control file. One start corrects that.
            harness.call(self.programs / "postgres", "--single", "-D", server.directory, "--archive_mode=off",
                         "postgres", log=server.log.path)
            return
        for name in "base", "global", "pg_wal":
            harness.copy_tree(self.primary.directory / name, server.directory / name)

    def take_backup(self, target: Server) -> None:
        harness.call(self.programs / "pg_basebackup", "-D", target.directory, "-N", "-cfast", "-d",
                     f"host=127.0.0.1 port={self.old.port} user=postgres passfile={self.directory}/pgpass",
                     log=target.log.path)

    def build_archive_backlog(self) -> set[str]:
        """Blocks the primary's archiver and writes WAL. Returns the names of the files that wait to be archived."""
        harness.wait_until(lambda: not ready_files(self.old), "the archiver is idle")
        hold_archiver(self.old)
        for number in range(4):
            self.old.run(f"INSERT INTO t VALUES ({number}, 'in the backlog')")
            self.old.run("SELECT pg_switch_wal()")
        self.old.run("CHECKPOINT")
        return ready_files(self.old)

    def fail_over(self, how: signal.Signals = signal.SIGKILL) -> None:
        super().fail_over(how)
        release_archiver(self.old)

    def query_after_restore(self, primary: Server, query: str):
        """Returns the result of the query after a recovery from the base backup and the archive."""
        primary.run("SELECT pg_switch_wal()")
        harness.wait_until(lambda: not ready_files(primary), "the primary has archived its WAL")
        write_private(self.backup.directory / "recovery.signal", "")
        self.backup.options = ["-p", str(self.backup.port), "--archive_mode=off",
                               f"--restore_command=cp {self.archive}/%f %p"]
        self.backup.start()
        try:
            harness.wait_until(lambda: not self.backup.one("SELECT pg_is_in_recovery()"), "the recovery ends")
            return self.backup.one(query)
        finally:
            self.backup.stop(signal.SIGQUIT)


def hold_archiver(server: Server) -> None:
    server.directory.with_suffix(".held").touch()


def release_archiver(server: Server) -> None:
    server.directory.with_suffix(".held").unlink(missing_ok=True)


def ready_files(server: Server) -> set[str]:
    """Returns the WAL files that are marked .ready: they wait for the archiver."""
    return {path.stem for path in server.directory.glob("pg_wal/archive_status/*.ready")}


def saved_unarchived(server: Server) -> set[str]:
    """Returns the WAL files that rejoin could not archive, and has saved for its next run."""
    return {path.name for path in server.directory.with_suffix(".rejoin").glob("unarchived-*/*")}


def test_the_backlog_is_archived_before_a_rewind_and_diverged_wal_is_not():
    with ArchivingCluster() as cluster:
        old = cluster.old
        cluster.build_archive_backlog()
        cluster.take_backup(Server(cluster, "second"))
        common = ready_files(old)
        assert any(name.endswith(".backup") for name in common)
        cluster.diverge()
        old.run("SELECT pg_switch_wal()")
        diverged = ready_files(old) - common
        hold_archiver(cluster.new)
        cluster.fail_over()
        (old.directory / f"pg_wal/archive_status/{min(common)}.ready").unlink()  # a crash can lose this file
        cluster.assert_untouched(old, 0, f"Save: pg_wal/{min(diverged)}", "--dry-run")
        assert set(re.findall("Archive: pg_wal/(.*)", cluster.rejoin(old, "--dry-run").text)) == common
        assert not common & set(os.listdir(cluster.archive))
        killed = cluster.bindir_wrapping("pg_rewind", '$real "$@" && kill -KILL $PPID')
        assert cluster.rejoin(old, killed).status == -signal.SIGKILL
        assert "WARNING" not in cluster.assert_rejoins(old, "pg_rewind").text
        assert (common | diverged | ready_files(cluster.new)) & set(os.listdir(cluster.archive)) == common
        assert not ready_files(old) and b"only on the old primary" in old.saved_wal()
        release_archiver(cluster.new)
        assert cluster.query_after_restore(cluster.new, CHECKSUM_QUERY) == cluster.new.one(CHECKSUM_QUERY)


def test_wal_that_cannot_be_archived_is_saved_for_the_next_run():
    with ArchivingCluster(full_page_writes="off") as cluster:  # which rules out pg_rewind
        old = cluster.old
        pending = cluster.build_archive_backlog()
        cluster.diverge()
        cluster.fail_over()
        old.configure(archive_command="echo no space left >&2; false")
        unwritable = cluster.directory / "unwritable"
        unwritable.mkdir(0o555)
        cluster.assert_untouched(old, 3, "could not archive or save", "--allow-basebackup", f"--save-dir={unwritable}")
        outcome = cluster.rejoin(old, "--allow-basebackup")
        assert (outcome.status, outcome.actions) == (0, ["pg_basebackup"]), outcome.text
        assert re.search("WARNING: .* no space left", outcome.text) and saved_unarchived(old) == pending
        for each in old.directory.glob("pg_wal/archive_status/*.done"):  # pg_basebackup may not mark its last segment
            each.unlink()
        if cluster.major >= 15:
            old.configure(archive_command="true", archive_library="basic_archive")
            assert "archive_library" in cluster.rejoin(old).text and saved_unarchived(old) == pending
            old.configure(archive_library="")
        old.configure(archive_command=cluster.copy_command)
        assert "WARNING" not in cluster.assert_rejoins(old, "nothing").text and not saved_unarchived(old)
        assert cluster.query_after_restore(cluster.new, CHECKSUM_QUERY) == cluster.new.one(CHECKSUM_QUERY)


def test_a_server_that_only_follows_archives_its_backlog_despite_an_interruption():
    with ArchivingCluster() as cluster:
        old = cluster.old
        pending = cluster.build_archive_backlog()
        # The background writer would add a record that the standby might not get.
        os.kill(old.one("SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'"), signal.SIGSTOP)
        cluster.run("INSERT INTO t VALUES (0, 'the last record')")
        cluster.fail_over()
        old.configure(archive_command=f"{cluster.copy_command}; kill -KILL $PPID")
        assert cluster.rejoin(old).status == -signal.SIGKILL
        old.configure(archive_command=cluster.copy_command)
        assert cluster.rejoin(old).actions == ["follow"]
        assert saved_unarchived(old) == {min(pending)}  # archived twice, so the archive refused it
        assert cluster.query_after_restore(cluster.new, CHECKSUM_QUERY) == cluster.new.one(CHECKSUM_QUERY)


@contextlib.contextmanager
def inserting_rows(cluster: Cluster):
    """Inserts rows through pgtorii, and yields the growing list of those that were acknowledged."""
    acknowledged, numbers, done = [], itertools.count(), threading.Event()

    def write():
        while not done.wait(0.1):
            with contextlib.suppress(psycopg2.Error), cluster.gate.session(password=PASSWORD) as client:
                while not done.wait(0.02):
                    client.run(f"INSERT INTO ledger VALUES ({(number := next(numbers))})")
                    acknowledged.append(number)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    try:
        yield acknowledged
    finally:
        done.set()
        writer.join(harness.WAIT_LIMIT)


def test_the_first_base_backup_is_restored_after_many_failovers():
    """No primary archives anything while it runs, not even its history file."""
    def wait_for_commits() -> None:
        wanted = len(acknowledged) + 5
        harness.wait_until(lambda: len(acknowledged) >= wanted, "commits are acknowledged")

    def all_standbys_stream() -> bool:
        return (primary.one("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 2
                and all(cluster.up_and_primary(each)[0] for each in cluster.servers))

    with ArchivingCluster(standbys=2, synchronous_standby_names='ANY 1 ("primary", standby1, standby2)') as cluster:
        primary = cluster.old
        cluster.run("CREATE TABLE ledger (id int)")
        primary.run("SELECT pg_switch_wal()")
        harness.wait_until(lambda: not ready_files(primary), "the archiver is idle")
        for server in cluster.servers:
            hold_archiver(server)
        with inserting_rows(cluster) as acknowledged:
            for number in range(FAILOVERS):
                for statement in "SELECT pg_switch_wal()", "SELECT pg_switch_wal()", "CHECKPOINT":
                    primary.run(statement)
                    wait_for_commits()
                if number % 2 == 0:  # force the primary to diverge; in other rounds that is left to chance
                    harness.signal_each(primary.one("SELECT array_agg(pid) FROM pg_stat_replication"), signal.SIGSTOP)
                    primary.run("SET synchronous_commit = local; INSERT INTO t VALUES (0, 'lost')")
                failed = primary
                failed.stop(signal.SIGKILL)
                (primary,) = harness.wait_until(lambda failed=failed: [
                    each for each in cluster.servers
                    if each is not failed and cluster.up_and_primary(each)[1]], "a promotion")
                wait_for_commits()
                release_archiver(failed)
                outcome = cluster.rejoin(failed)
                assert outcome.status == 0 and "WARNING" not in outcome.text, outcome.text
                hold_archiver(failed)
                failed.start()
                harness.wait_until(all_standbys_stream, "both standbys stream")
        release_archiver(primary)
        missing = set(acknowledged) - set(cluster.query_after_restore(primary, "SELECT array(TABLE ledger)"))
        assert not missing, f"{len(missing)} of {len(acknowledged)} rows are missing"
        assert len(list(cluster.archive.glob("*.history"))) == FAILOVERS


def test_a_standby_that_follows_does_not_restore_wal_past_the_fork():
    with ArchivingCluster(2) as cluster:
        late = cluster.servers[2]
        command = f"cp {cluster.archive}/%f %p"
        late.stop()
        late.configure(restore_command=command)
        cluster.diverge()
        cluster.old.run("SELECT pg_switch_wal()")
        harness.wait_until(lambda: not ready_files(cluster.old), "the diverged WAL is archived")
        hold_archiver(cluster.new)
        cluster.fail_over()
        cluster.assert_rejoins(late, "follow")
        release_archiver(cluster.new)
        harness.wait_until(lambda: "pgtorii_fork" not in (late.directory / "postgresql.auto.conf").read_text(),
                           "restore_command is as before")
