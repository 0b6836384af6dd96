"""Configuration files of old versions or in other encodings, and errors that prevent a start or a reload."""

import os
import signal
import subprocess
from pathlib import Path

import harness
import wire
from gate import Gate

STANDBYS = 0
MD5_HASH = "md5" + "a" * 32
OLD_PGPOOL_CONF = """\
listen_addresses = 'localhost'
port = 5433
socket_dir = '/tmp'
pcp_timeout = 10
backend_hostname0 = 'db1'
backend_port0 = 5432
backend_flag0 = 'ALWAYS_MASTER'
master_slave_mode = on
master_slave_sub_mode = 'stream'
white_function_list = ''
black_function_list = 'nextval,setval'
use_watchdog = off
wd_hostname = ''
wd_port = 9000
"""


def run_pgtorii(*arguments, **options) -> subprocess.CompletedProcess:
    """Runs pgtorii and waits for it to exit."""
    return subprocess.run([str(Gate.program), *(str(each) for each in arguments)], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=harness.WAIT_LIMIT, **options)


def directory_with(**files) -> Path:
    """Creates a directory with these files. The keywords omit the extension: pool_hba stands for pool_hba.conf."""
    directory = harness.make_directory()
    names = {"pgpool": "pgpool.conf", "pool_hba": "pool_hba.conf", "pcp": "pcp.conf", "key": "key"}
    for name, text in files.items():
        path = directory / names.get(name, name)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        path.chmod(0o600)
    return directory


def run_check_config(directory: Path, **options) -> subprocess.CompletedProcess:
    return run_pgtorii("--check-config", "-f", directory / "pgpool.conf", "-a", directory / "pool_hba.conf", "-F",
                       directory / "pcp.conf", "-k", directory / "key", **options)


def ignore_sigchld():
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)


def test_check_config_reads_all_files_that_startup_reads():
    right = {"pgpool": "port = 5433\nenable_pool_hba = on\n", "pool_hba": "local all all trust\n",
             "pool_passwd": f"bob:{MD5_HASH}\n", "pcp": "bob:" + "a" * 32 + "\n"}
    good = run_check_config(directory_with(**right))
    assert good.returncode == 0 and "0 errors, 1 warnings, 0 notices" in good.stdout, good  # warns of no backend
    for wrong, message in (({"pool_hba": "local all all trust\nlocal all all thrust\n"}, "pool_hba.conf:2: error: "),
                           ({"pool_hba": "local all all trust".encode("utf-16")},
                            "pool_hba.conf: error: the file is in UTF-16"),
                           ({"pool_passwd": "bob\n"}, "pool_passwd:1: warning: "),
                           ({"pool_passwd": "bob:AESabcd\n", "key": "\n"}, "key: error: "),
                           ({"pcp": "\nbob:secret\n"}, "pcp.conf:2: warning: ")):
        checked = run_check_config(directory_with(**{**right, **wrong}))
        assert message in checked.stdout and checked.returncode == int("error" in message), checked
        assert "secret" not in checked.stdout, checked


def test_check_config_reports_that_pool_hba_is_disabled():
    result = run_check_config(directory_with(pgpool="port = 5433\n", pool_hba="local all all thrust\n"))
    assert result.returncode == 0 and "pool_hba.conf: notice: enable_pool_hba is off" in result.stdout, result


def test_check_config_reports_an_inaccessible_directory():
    directory = directory_with(pgpool="port = 5433\n")
    (directory / "closed").mkdir(mode=0o700)
    (directory / "closed" / "pgpool.conf").write_text("port = 5433\n")
    directory.chmod(0o755)
    (directory / "closed").chmod(0)
    unprivileged = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
    result = run_pgtorii("--check-config", "-f", directory / "closed" / "pgpool.conf", cwd="/", **unprivileged)
    (directory / "closed").chmod(0o700)
    assert result.returncode == 1 and "Permission denied" in result.stdout and "1 errors" in result.stdout, result


def test_an_old_file_is_accepted_and_can_be_upgraded():
    directory = directory_with(pgpool=OLD_PGPOOL_CONF)
    old = run_check_config(directory)
    assert old.returncode == 0 and "backend_clustering_mode = streaming_replication" in old.stdout, old
    written = run_pgtorii("upgrade-config", directory / "pgpool.conf")
    assert written.returncode == 0, written
    assert "port = 5433\n" in written.stdout
    assert "backend_clustering_mode = streaming_replication  # was: master_slave_mode = on\n" in written.stdout
    new = run_check_config(directory_with(pgpool=written.stdout))
    assert new.returncode == 0 and "0 errors, 0 warnings" in new.stdout, new


def test_upgrade_config_reports_files_that_it_cannot_convert():
    for text in ("replication_mode = on\n", "port = abc\n"):
        result = run_pgtorii("upgrade-config", directory_with(pgpool=text) / "pgpool.conf")
        assert result.returncode == 1 and result.stdout == "" and "pgpool.conf:1: error: " in result.stderr, result
    # The shell empties the file like this for "upgrade-config pgpool.conf > pgpool.conf".
    result = run_pgtorii("upgrade-config", directory_with(pgpool="") / "pgpool.conf")
    assert result.returncode == 1 and "must be different files" in result.stderr, result
    for wrong in ([], ["/nonexistent/pgpool.conf"], ["a", "b"], ["--nothing"]):
        result = run_pgtorii("upgrade-config", *wrong)
        assert result.returncode == 1 and result.stdout == "" and result.stderr, result
    result = run_pgtorii("upgrade-config", "--help")
    assert result.returncode == 0 and "upgrade-config OLD" in result.stdout, result


def write_encrypted_key(directory: Path) -> None:
    """A certificate whose key has the passphrase "sesame"."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-days", "3",
                    "-subj", "/CN=localhost", "-passout", "pass:sesame", "-keyout", directory / "server.key",
                    "-out", directory / "server.crt"], check=True, capture_output=True)
    (directory / "server.key").chmod(0o600)


def test_an_encrypted_key_needs_ssl_passphrase_command():
    text = "ssl = on\nssl_cert = 'server.crt'\nssl_key = 'server.key'\n"
    directory = directory_with(pgpool=text)
    write_encrypted_key(directory)
    locked = run_check_config(directory)
    assert locked.returncode == 1 and "is encrypted, and ssl_passphrase_command is not set" in locked.stdout, locked
    (directory / "pgpool.conf").write_text(text + "ssl_passphrase_command = 'echo sesame'\n")
    for options in ({}, {"preexec_fn": ignore_sigchld}):
        opened = run_check_config(directory, **options)
        assert opened.returncode == 0, opened


def test_a_failed_start_is_reported_although_sigchld_is_ignored():
    directory = directory_with(pgpool="port = abc\n")
    for options in ({}, {"preexec_fn": ignore_sigchld}):
        assert run_pgtorii("-f", directory / "pgpool.conf", **options).returncode == 3


def test_an_unusable_key_prevents_startup_only_with_encrypted_passwords(cluster):
    with Gate(cluster, files={"pool_passwd": "bob:AESabcd\n", "key": "mykey\n"}) as gate:
        gate.stop()
        (gate.directory / "key").write_text("")
        environment = {"PGPOOLKEYFILE": str(gate.directory / "key")}
        result = run_pgtorii("-n", "-f", gate.conf, env=environment)
        assert result.returncode == 3 and "FATAL" in result.stderr and "is empty" in result.stderr, result
        # Without encrypted passwords, the key is not needed.
        gate.write_files({"pool_passwd": f"bob:{MD5_HASH}\n"})
        gate.start()


def test_signals_that_the_parent_has_blocked_are_unblocked(cluster):
    def block_stop_signals():
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGINT})

    with Gate(cluster) as gate:
        gate.stop()
        with subprocess.Popen([Gate.program, "-n", "-f", gate.conf], stderr=subprocess.PIPE, text=True,
                              preexec_fn=block_stop_signals) as blocked:
            for line in blocked.stderr:
                if "successfully started" in line:
                    break
            blocked.send_signal(signal.SIGINT)
            assert harness.wait_for_end(blocked) == 0
        gate.start()


def test_a_reload_of_a_missing_or_empty_file_keeps_the_access_rules(cluster):
    rules = "host template1 all all reject\nhost all all all trust\n"
    with Gate(cluster, enable_pool_hba="on", files={"pool_hba.conf": rules}) as gate:
        for damage in (gate.conf.unlink, gate.conf.touch):
            mark = gate.log.mark()
            damage()
            gate.process.send_signal(signal.SIGHUP)
            gate.log.wait_for("was not reloaded|reload is complete", mark, alive=gate.process)
            with wire.Wire(gate.port) as client:
                assert client.prove("", user="postgres", database="template1").kinds == "E"
            with gate.session() as session:
                assert session.one("PGPOOL SHOW enable_pool_hba") == "on"


def test_a_reload_that_cannot_read_the_passwords_does_not_prevent_a_failover():
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE ROLE checker LOGIN SUPERUSER PASSWORD 'right'")
        for server in cluster.servers:
            server.write_hba("host all checker 127.0.0.1/32 md5")
        files = {"pool_passwd": "checker:TEXTright\n", "key": "key\n", "users": "checker:right\n"}
        with Gate(cluster, sr_check_user="checker", health_check_user="checker", auto_promote="on",
                  files=files) as gate:
            passwords, key = gate.directory / "pool_passwd", gate.directory / "key"
            subprocess.run([Gate.program, "passwd", "-m", "-f", gate.conf, "-k", key, "-i", gate.directory / "users"],
                           check=True, capture_output=True)
            # A directory in place of a file is unreadable even for root.
            for damage in (key.unlink, key.mkdir, lambda: (passwords.unlink(), passwords.mkdir()),
                           passwords.rmdir, passwords.touch):
                damage()
                gate.reload()
            cluster.primary.stop()
            gate.wait_for_primary(1)


def test_a_reload_warns_of_a_deleted_password_file(cluster):
    with Gate(cluster, files={"pool_passwd": "alice:TEXTright\n"}) as gate:
        gate.reload()
        assert "missing or empty" not in gate.log.since()
        (gate.directory / "pool_passwd").unlink()
        gate.reload()
        assert "the password file is missing or empty" in gate.log.since()
