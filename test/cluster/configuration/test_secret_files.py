"""secret_check_period: changed certificates and passwords take effect without a reload, and nothing else does."""

import contextlib
import os
import shutil
import ssl
import subprocess
from pathlib import Path

import psycopg2

import harness
from certificates import Authority
from gate import Gate
from secret_volume import served_certificate
from test_witness import WitnessTrio
from web import Web

STANDBYS = 1
RELOAD_MESSAGE = "reloaded changed files: "
HBA = "host all postgres all trust\nhost all all all scram-sha-256\n"


def prepare(cluster):
    cluster.authority = Authority()
    cluster.run("CREATE ROLE ann LOGIN; CREATE ROLE checker LOGIN PASSWORD 'right' IN ROLE pg_monitor")
    for server in cluster.servers:
        server.write_hba("host all checker 127.0.0.1/32 scram-sha-256", "host all ann 127.0.0.1/32 trust")


@contextlib.contextmanager
def expect_log(gate: Gate, *patterns: str):
    """Waits until the block has caused these log entries."""
    mark = gate.log.mark()
    yield
    for pattern in patterns:
        gate.log.wait_for(pattern, mark, alive=gate.process)


def can_log_in(gate: Gate, **parameters) -> bool:
    try:
        return gate.one("SELECT 1", user="ann", **parameters) == 1
    except psycopg2.OperationalError:
        return False


def pgtorii_output(*arguments) -> str:
    return subprocess.run([Gate.program, *arguments], capture_output=True, text=True, timeout=harness.WAIT_LIMIT).stdout


def encrypt_key(key: Path) -> None:
    key.write_bytes(subprocess.check_output(["openssl", "pkey", "-in", key, "-aes128", "-passout", "pass:word"]))


def test_a_change_during_the_start_is_not_missed(cluster):
    """ssl_passphrase_command makes the change, because it runs at startup after pool_passwd has been read."""
    cert, path = cluster.authority.issue("own"), harness.make_directory() / "pool_passwd"
    encrypt_key(cert.key)
    with Gate(cluster, secret_check_period=1, ssl="on", ssl_cert=cert.certificate, ssl_key=cert.key, pool_passwd=path,
              ssl_passphrase_command=f"echo ann:TEXTa >{path}; echo word", enable_pool_hba="on",
              files={"pool_hba.conf": HBA}) as gate:
        gate.log.wait_for(RELOAD_MESSAGE)
        assert can_log_in(gate, password="a")


def test_a_certificate_waits_for_its_key_without_delaying_passwords(cluster):
    first, second = cluster.authority.issue("first"), cluster.authority.issue("second")
    old, new = first.certificate.read_text(), second.certificate.read_text()
    runs = harness.make_directory() / "runs"
    encrypt_key(first.key)
    with Gate(cluster, secret_check_period=1, ssl="on", rest_ssl="on", ssl_cert=first.certificate, ssl_key=first.key,
              ssl_passphrase_command=f"echo >>{runs}; echo word") as gate, gate.session(sslmode="require") as client:
        with expect_log(gate, "problem secret_rejected: changed TLS files"):
            second.certificate.rename(first.certificate)
        with expect_log(gate, RELOAD_MESSAGE + ".*pool_passwd"):
            gate.write_files({"pool_passwd": "ann:TEXTa\n"})
        assert served_certificate(gate.port) == old
        assert runs.read_text() == "\n\n", "at the start, and for the changed certificate"
        with expect_log(gate, RELOAD_MESSAGE + ".*first.crt", "secret_rejected .* is resolved"):
            second.key.rename(first.key)
        assert served_certificate(gate.port) == ssl.get_server_certificate(("127.0.0.1", gate.rest_port)) == new
        assert client.one("SELECT 1") == 1
        assert gate.log.since().count("could not load private key") == 1


def test_a_revocation_takes_effect_once_a_reload_has_enabled_the_checks(cluster):
    authority = Authority()
    cert, ann = authority.issue("own"), authority.issue("ann")
    os.chown(ann.key, os.geteuid(), -1)
    client = {"sslmode": "require", "sslcert": ann.certificate, "sslkey": ann.key}
    with Gate(cluster, ssl="on", ssl_cert=cert.certificate, ssl_key=cert.key, ssl_ca_cert=authority.root,
              ssl_crl_file=authority.revocations) as gate:
        gate.reload(secret_check_period=1)
        assert can_log_in(gate, **client)
        with expect_log(gate, RELOAD_MESSAGE + ".*root.crl"):
            authority.revoke(ann)
        assert not can_log_in(gate, **client)


def test_server_connections_follow_the_ca_and_the_client_certificate():
    authority, other = Authority(), Authority("Another Root")
    issued, cert = authority.issue("db"), authority.issue("first", file="own")
    subject = "SELECT s::text FROM pg_stat_ssl s WHERE pid = pg_backend_pid()"
    with harness.Cluster(0) as cluster:
        for name, value in (("ssl_cert_file", issued.certificate), ("ssl_key_file", issued.key),
                            ("ssl_ca_file", authority.root), ("ssl", "on")):
            cluster.primary.set(name, str(value))
        with Gate(cluster, waits=False, secret_check_period=1, backend_ssl_mode="verify-ca",
                  backend_ssl_cert=cert.certificate, backend_ssl_key=cert.key, connection_cache="off",
                  backend_ssl_ca_cert=other.root, backend_flag0="DISALLOW_TO_FAILOVER") as gate:
            with expect_log(gate, RELOAD_MESSAGE, "primary node is 0"):
                shutil.copyfile(authority.root, other.root)
            assert "CN=first" in gate.one(subject)
            with expect_log(gate, RELOAD_MESSAGE + ".*own.crt"):
                authority.issue("second", file="own")
            assert "CN=second" in gate.one(subject)


def test_a_password_change_does_not_apply_edits_of_other_files(cluster):
    files = {"pool_hba.conf": HBA, "pool_passwd": "ann:TEXTa\nchecker:TEXTwrong\n", "tokens": "rest_read_token = a\n"}
    with Gate(cluster, waits=False, secret_check_period=1, enable_pool_hba="on", sr_check_user="checker",
              include_secrets="tokens", files=files) as gate:
        path = gate.directory / "pool_passwd"
        before = path.stat()
        gate.write_conf(client_idle_limit=777, rest_act_token="staged")
        with expect_log(gate, RELOAD_MESSAGE + ".*pool_passwd", RELOAD_MESSAGE + ".*tokens", "primary node is 0"):
            gate.write_files({"pool_hba.conf": "host all all all reject\n", "tokens": "rest_read_token = b\n",
                              "pool_passwd": "ann:TEXTb\nchecker:TEXTright\n"})
            os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))  # the inode and the size are the same, too
        assert can_log_in(gate, password="b") and not can_log_in(gate, password="a")
        assert gate.one("PGPOOL SHOW client_idle_limit") == "0"
        for token, status in (("b", 200), ("a", 401), ("staged", 401)):
            assert Web(gate, f"Bearer {token}").get("/api/problems").status == status

        with expect_log(gate, "(?s)secret_rejected.*tokens"):
            gate.write_files({"tokens": "rest_read_token = c\nenable_pool_hba = off\n"})
        assert "not allowed in a file of include_secrets" in pgtorii_output("--check-config", "-f", gate.conf)


def test_incomplete_password_files_leave_the_old_passwords(cluster):
    old, new = (f"ann:{pgtorii_output('passwd', '-u', 'ann', '-K', word, word).split()[-1]}\n"
                for word in ("old", "new"))
    with Gate(cluster, secret_check_period=1, enable_pool_hba="on", rest_read_token="t",
              files={"pool_hba.conf": HBA, "pool_passwd": old, "key": "old\n"}) as gate:
        rest = Web(gate, "Bearer t")

        def expect_rejected_change(reason: str) -> None:
            harness.wait_until(lambda: reason in rest.get("/api/problems").text, f"a problem says {reason}")
            assert can_log_in(gate, password="old")

        (gate.directory / "pool_passwd").unlink()
        expect_rejected_change("No such file")
        for text, reason in (("", "is empty"), ("ann:AE", "truncated"), (new, "could not decrypt")):
            gate.write_files({"pool_passwd": text})
            expect_rejected_change(reason)
        assert "changed password files were rejected" in pgtorii_output("check", "-f", gate.conf, *gate.arguments)
        with expect_log(gate, RELOAD_MESSAGE, "secret_rejected .* is resolved"):
            gate.write_files({"key": "new\n"})
        assert can_log_in(gate, password="new")
        assert gate.log.since().count("problem secret_rejected:") == 1


def test_a_refresh_command_may_issue_a_new_secret_at_each_run(cluster):
    path = harness.make_directory() / "pool_passwd"
    with Gate(cluster, secret_check_period=1, pool_passwd=path,
              secret_refresh_command=f"echo ann:TEXT$$ >{path}") as gate:
        harness.wait_until(lambda: gate.log.since().count(RELOAD_MESSAGE) >= 2, "two secrets have taken effect")


def test_a_failing_refresh_command_rejects_a_reload_unless_that_corrects_it(cluster):
    with Gate(cluster, secret_refresh_command="echo sealed >&2; exit 7", enable_pool_hba="on",
              files={"pool_hba.conf": HBA}) as gate:
        gate.write_conf(client_idle_limit=777)
        done = subprocess.run([Gate.program, "reload", "-f", gate.conf], capture_output=True, text=True,
                              timeout=harness.WAIT_LIMIT)
        assert done.returncode == 3 and "secret_refresh_command failed: exit code 7: sealed" in done.stderr, done
        assert gate.one("PGPOOL SHOW client_idle_limit") == "0"
        gate.reload(secret_refresh_command=f"echo ann:TEXTa >{gate.directory}/pool_passwd")
        assert gate.log.since().count("reload result: applied") == 1 and can_log_in(gate, password="a")


def test_a_hanging_refresh_command_blocks_neither_the_rest_api_nor_shutdown(cluster):
    started = harness.make_directory() / "started"
    with Gate(cluster, secret_check_period=1, secret_refresh_command=f"touch {started}; sleep 600") as gate:
        harness.wait_until(started.exists, "the command runs")
        assert Web(gate, None).get("/livez").status == 200
    assert "secret_refresh_failed" not in gate.log.since()


def test_a_witness_joins_with_its_renewed_certificate(cluster):
    good = cluster.authority.issue("member", "IP:127.0.0.1")
    expired = cluster.authority.issue("witness", "IP:127.0.0.1", expired=True)
    own = tuple({"ssl_cert": each.certificate, "ssl_key": each.key} for each in (good, good, expired))
    with WitnessTrio(cluster, secret_check_period=1, wd_ssl="on", ssl_ca_cert=cluster.authority.root, own=own) as duo:
        with expect_log(duo.witness, RELOAD_MESSAGE):
            cluster.authority.issue("witness", "IP:127.0.0.1")
        duo.wait_for_leader()


def test_an_unreadable_pcp_conf_is_a_problem(cluster):
    with Gate(cluster) as gate:
        gate.stop()
        (gate.directory / "pcp.conf").mkdir()  # not even root can read that
        with expect_log(gate, "(?s)problem pcp_conf_unreadable.*Is a directory"):
            gate.start()
        with expect_log(gate, "pcp_conf_unreadable is resolved"):
            (gate.directory / "pcp.conf").rmdir()
