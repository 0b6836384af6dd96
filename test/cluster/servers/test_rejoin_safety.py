"""pgtorii rejoin keeps files that are not PostgreSQL's, and never lets a diverged standby stream."""

import re
import signal
from pathlib import Path

import harness
from rejoining import write_private
from test_rejoin import Cluster, Server, add_tablespace


def add_files(server: Server, *names: str) -> list[Path]:
    paths = [server.directory / name for name in names]
    harness.call("mkdir", "-p", *(path.parent for path in paths), log=server.log.path)
    return [write_private(path, server.name).resolve() for path in paths]


def saved_texts(server: Server, pattern: str) -> list[str]:
    """Returns the contents of the matching files that rejoin has saved next to the data directory."""
    return [path.read_text() for path in server.directory.with_suffix(".rejoin").glob(f"*/{pattern}")]


def assert_cannot_stream(server: Server) -> None:
    """Starts the server, and expects the invalid option pgtorii_sealed in primary_conninfo to keep it from
    streaming."""
    mark = server.log.mark()
    server.launch()
    assert server.log.wait_for("pgtorii_sealed|streaming WAL|fetching timeline", mark)[0] == "pgtorii_sealed"
    server.stop()


def test_other_files_survive_an_interrupted_rewind_and_a_base_backup():
    with Cluster() as cluster:
        old = cluster.old
        add_tablespace(cluster)
        space = next(old.directory.glob("pg_tblspc/*")).relative_to(old.directory)
        shared = f"{space}/PG_12_201909212/5/16384", f"{space}/mine/dump", "pg_wal/mine/dump"
        own = "pg_backup/dump", "pg_archive/dump", "backup_label.txt"
        unknown = "base/1/1259.bak", "global/pg_control.bak"
        outside, inside = add_files(old, *shared), add_files(old, *own)
        add_files(old, *unknown)
        add_files(cluster.new, shared[0], own[0], unknown[0], f"{space}/theirs")
        change_times = [path.stat().st_ctime_ns for path in outside]
        links = {path: path.readlink() for path in old.file_stats() if path.is_symlink()}

        def assert_files_intact() -> None:
            assert {path.read_text() for path in outside + inside} == {old.name}
            assert [path.stat().st_ctime_ns for path in outside] == change_times
            assert links == {path: path.readlink() for path in links}
            assert not (old.directory / space / "theirs").exists()
            assert not list(cluster.directory.rglob("pgtorii_rejoin*"))

        cluster.diverge()
        cluster.fail_over()
        listed = cluster.rejoin(old, "--dry-run").text
        killed = cluster.bindir_wrapping("pg_rewind", '$real "$@" && kill -KILL $PPID')
        assert cluster.rejoin(old, killed).status == -signal.SIGKILL
        add_files(old, "pg_backup/later")
        cluster.assert_rejoins(old, "pg_rewind")
        assert_files_intact()
        assert {"pg_backup", "pg_wal/mine", f"{space}/PG_12_201909212"} <= set(re.findall("Keep: (.*)", listed))
        assert tuple(re.findall("Save: (?!pg_wal/0)(.*)", listed)) == unknown, listed
        assert saved_texts(old, "unknown/**/*.bak") + saved_texts(old, "found-*/pg_backup/later") == [old.name] * 3

        old.stop()
        add_files(old, "pg_xact/notes")
        cluster.new.remove_old_wal()
        cluster.assert_rejoins(old, "pg_basebackup", "--allow-basebackup")
        assert_files_intact()
        assert saved_texts(old, "unknown/pg_xact/notes") == [old.name]


def test_other_files_survive_beside_a_dropped_tablespace_and_in_an_inner_pg_wal():
    with Cluster() as cluster:
        old = cluster.old
        add_tablespace(cluster)
        cluster.diverge()
        cluster.fail_over()
        cluster.new.run("ALTER TABLE t SET TABLESPACE pg_default")
        cluster.new.run("DROP TABLESPACE space")
        wal = (old.directory / "pg_wal").resolve()
        (old.directory / "pg_wal").unlink()
        wal.rename(old.directory / "pg_wal")
        files = add_files(old, "pg_wal/mine/dump", f"{next(old.directory.glob('pg_tblspc/*'))}/dump")
        outcome = cluster.rejoin(old)
        assert (outcome.status, outcome.actions) == (0, ["pg_rewind"]), outcome.text
        assert [path.read_text() for path in files] == [old.name] * 2
        assert list(files[1].parent.iterdir()) == [files[1]]


def test_a_diverged_server_does_not_connect_after_a_failure():
    with Cluster() as cluster:
        old = cluster.old
        cluster.diverge()
        cluster.fail_over()
        failing = cluster.bindir_wrapping("pg_rewind", "")
        write_private(Path(failing.partition("=")[2]) / "pg_rewind", "#!/bin/sh\nexit 1\n", 0o700)
        assert cluster.rejoin(old, failing).status == 3
        assert_cannot_stream(old)
        auto = old.directory / "postgresql.auto.conf"
        auto.write_text(re.sub(r"pgtorii_sealed=\w+ ", "", auto.read_text()))
        cluster.assert_untouched(old, 3, "replication connection", "--replication-user=nobody", "--dry-run")
        assert cluster.rejoin(old, "--replication-user=nobody").status == 3
        assert_cannot_stream(old)
        cluster.assert_rejoins(old, "pg_rewind")


def test_a_socket_in_the_data_directory_of_the_primary_is_found_before_any_change():
    with Cluster() as cluster:
        old, new = cluster.old, cluster.new
        cluster.restart(new, unix_socket_directories=f"{cluster.directory}, .")
        cluster.diverge()
        cluster.fail_over()
        if cluster.major >= 15:
            cluster.assert_untouched(old, 3, "change unix_socket_directories")
            (new.directory / f".s.PGSQL.{new.port}").unlink()
        unreadable = write_private(new.directory / "notes", "text", 0)
        cluster.assert_untouched(old, 3, "notes")
        unreadable.unlink()
        cluster.assert_rejoins(old, "pg_rewind")


def test_limits_below_those_of_the_primary_are_refused():
    limits = {"max_connections": 101, "max_locks_per_transaction": 129, "max_prepared_transactions": 11,
              "max_wal_senders": 11, "max_worker_processes": 9}
    with Cluster() as cluster:
        cluster.restart(cluster.new, **limits)
        cluster.fail_over(signal.SIGINT)
        for name, value in limits.items():
            cluster.assert_untouched(cluster.old, 3, f"{name} is ")
            cluster.old.configure(**{name: value})
        cluster.assert_rejoins(cluster.old, "follow")


def test_the_first_primary_gets_the_login_of_another_standby_and_a_slot():
    with Cluster(standbys=2) as cluster:
        old, new, other = cluster.servers
        cluster.run("CREATE USER replicator REPLICATION PASSWORD 'two words'")
        other.stop()
        cluster.diverge()
        cluster.fail_over()
        new.write_hba("host replication replicator 127.0.0.1/32 scram-sha-256", "host replication all all reject")
        new.run("SELECT pg_create_physical_replication_slot('other', true)")
        other.configure(primary_slot_name="other",
                        primary_conninfo="pgtorii_sealed=1 postgres://replicator:two%20words@127.0.0.1:1"
                                         f"?application_name={other.name}")
        cluster.assert_rejoins(other, "follow")
        assert "two words" not in cluster.assert_rejoins(old, "pg_rewind").text
        assert new.one("SELECT usename || ' ' || slot_name FROM pg_stat_replication JOIN pg_replication_slots"
                       f" ON pid = active_pid WHERE application_name = '{old.name}'") == "replicator pgtorii_node0"


def test_an_invalidated_slot_is_replaced():
    with Cluster(max_slot_wal_keep_size="1MB") as cluster:
        primary, standby = cluster.servers
        primary.run("SELECT pg_create_physical_replication_slot('own', true)")
        primary.set("wal_keep_size", "32MB")
        while primary.one("SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'own'") != "lost":
            primary.run("SELECT pg_switch_wal()")
            cluster.run("CHECKPOINT")
        standby.stop()
        standby.configure(primary_slot_name="own")
        cluster.assert_rejoins(standby, "follow", primary=primary)
        assert primary.one("SELECT active FROM pg_replication_slots WHERE slot_name = 'own'")


def test_synchronous_mode_determines_the_application_name():
    with Cluster() as cluster:
        cluster.gate.write_conf(synchronous_mode="on")
        cluster.restart(cluster.new)
        cluster.new.stop()
        cluster.new.configure(primary_conninfo="")
        cluster.assert_rejoins(cluster.new, "follow", "--application-name=another", primary=cluster.old)
