"""pgtorii rejoin --rebuild: a data directory without usable data becomes a copy of the primary."""

import os
import shutil
import subprocess

import harness
from rejoining import write_private
from test_rejoin import Cluster, Server


def empty(server: Server) -> None:
    """Leaves only the configuration files."""
    for each in server.directory.iterdir():
        if each.name not in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
            shutil.rmtree(each) if each.is_dir() else each.unlink()


def reinitialize(cluster: Cluster, server: Server) -> None:
    files = {name: (server.directory / name).read_text() for name in ("postgresql.conf", "pg_hba.conf")}
    shutil.rmtree(server.directory)
    command = [cluster.programs / "initdb", "-NU", "postgres", "-A", "trust", "-D", server.directory]
    initdb = harness.start_process(command, cluster.directory / "initdb.log", as_owner=True)
    assert harness.wait_for_end(initdb) == 0
    for name, text in files.items():
        (server.directory / name).write_text(text)


def assert_rebuilds(cluster: Cluster, *options: str) -> None:
    server = cluster.new
    outcome = cluster.rejoin(server, "--rebuild", f"--application-name={server.name}", *options)
    assert outcome.status == 0, outcome.text
    cluster.start_standby(server, cluster.old)
    assert server.one("SHOW work_mem") == "7MB", "it has the primary's ALTER SYSTEM settings"
    assert server.one("SHOW cluster_name") != "of the primary"
    server.stop()


def prepared() -> Cluster:
    cluster = Cluster()
    # An empty directory has no postmaster.opts that would name the programs.
    os.environ["PATH"] = f"{cluster.programs}:{os.environ['PATH']}"
    cluster.old.set("work_mem", "7MB")
    cluster.old.run("ALTER SYSTEM SET cluster_name = 'of the primary'")
    cluster.new.stop()
    return cluster


def test_only_an_empty_or_unused_directory_is_replaced_unasked():
    with prepared() as cluster:
        server = cluster.new
        empty(server)
        cluster.assert_untouched(server, 1, "--rebuild", "--allow-basebackup")
        cluster.assert_untouched(server, 0, "dry run", "--rebuild", "--dry-run")
        assert_rebuilds(cluster)
        assert cluster.rejoin(server, "--rebuild").actions == ["nothing"]
        reinitialize(cluster, server)
        cluster.assert_untouched(server, 1, "another cluster", "--allow-basebackup")
        assert_rebuilds(cluster)
        reinitialize(cluster, server)
        server.start()
        server.run("CREATE TABLE precious ()")
        cluster.assert_untouched(server, 3, "a server is running", "--rebuild", "--discard-data")
        server.stop()
        cluster.assert_untouched(server, 3, "--discard-data", "--rebuild")
        assert_rebuilds(cluster, "--discard-data")
        outcome = cluster.rejoin(cluster.old, "--rebuild", "--discard-data")
        assert outcome.status != 0 and "names this server as the primary" in outcome.text


def test_an_interrupted_copy_cannot_start_and_is_resumed():
    with prepared() as cluster:
        server = cluster.new
        empty(server)
        assert cluster.rejoin(server, "--rebuild", cluster.bindir_wrapping("pg_basebackup", "exit 1")).status == 3
        server.assert_start_fails()
        assert_rebuilds(cluster)
        backup = (f'{cluster.programs}/pg_basebackup -c fast -N -D "$PGDATA.backup" -h 127.0.0.1'
                  f' -p {cluster.old.port} -U postgres')
        restore = 'cp -an "$PGDATA.backup/." "$PGDATA"; touch "$PGDATA/recovery.signal"'
        server.configure(recovery_target="immediate", recovery_target_action="promote", cluster_name="own")
        failed = cluster.rejoin(server, "--rebuild", "--discard-data", f"--copy-command={backup} && {restore}; false")
        assert failed.status == 3, failed.text
        cluster.assert_untouched(server, 3, "has not finished", "--allow-basebackup")
        started = write_private(server.directory / "postmaster.opts", "")  # as after a repair and a start by hand
        cluster.assert_untouched(server, 3, "has run since", "--rebuild")
        started.unlink()
        assert_rebuilds(cluster, f"--copy-command={restore}")
        assert "cluster_name = 'own'" in (server.directory / "postgresql.auto.conf").read_text()


def test_the_wal_of_a_directory_that_was_moved_away_is_kept():
    with prepared() as cluster:
        server, wal = cluster.new, cluster.directory / "wal"
        (server.directory / "pg_wal").rename(wal)
        empty(server)
        saved = server.directory.with_suffix(".rejoin")
        saved.mkdir()
        shutil.chown(saved, server.directory.owner())
        write_private(saved / "storage", f"link:pg_wal={wal}")
        files = sorted(wal.iterdir())
        for option in ("--allow-basebackup", "--rebuild"):
            cluster.assert_untouched(server, 3, f'"{wal}" is not', option)
        assert sorted(wal.iterdir()) == files
        assert_rebuilds(cluster, "--discard-data")
        assert (server.directory / "pg_wal").readlink() == wal


def test_a_disk_that_is_too_small_is_not_filled():
    with prepared() as cluster:
        server = cluster.new
        empty(server)
        # The small file system exists only for this one command.
        script = 'cp -a "$0" "$0.files" && mount -t tmpfs -o size=4m none "$0" && cp -a "$0.files/." "$0" && exec "$@"'
        if subprocess.run(["unshare", "-m", "true"], check=False).returncode != 0:
            raise harness.Skip("mount namespaces are not available")
        outcome = cluster.rejoin(server, "--rebuild", launcher=("unshare", "-m", "sh", "-c", script, server.directory))
        assert outcome.status == 3 and "the copy needs" in outcome.text, outcome.text
