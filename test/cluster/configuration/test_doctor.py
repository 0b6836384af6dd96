"""pgtorii check reports each problem in one line with its cause and remedy, and changes nothing."""

import re
import shutil
import signal
import socket
import subprocess
import threading
from pathlib import Path

import harness
from gate import Gate

STANDBYS = 1


def prepare(cluster):
    cluster.run("SET password_encryption = 'scram-sha-256';"
                "CREATE ROLE salted LOGIN PASSWORD 'right'; CREATE ROLE other LOGIN PASSWORD 'right';"
                "CREATE ROLE kept LOGIN PASSWORD 'right';"
                "CREATE ROLE refused LOGIN; CREATE ROLE plain LOGIN; CREATE ROLE watcher LOGIN;"
                "GRANT pg_monitor TO watcher")
    for server in cluster.servers:
        server.write_hba("host all salted,other,kept,nobody 127.0.0.1/32 scram-sha-256",
                         "host all plain,watcher 127.0.0.1/32 trust")
        server.run("ALTER SYSTEM SET wal_log_hints = on")
        server.stop()
        server.start()
    cluster.run("CHECKPOINT")


class Doctor:
    """Writes a pgpool.conf, runs pgtorii check on it, and holds the output."""

    def __init__(self, *servers: harness.Server, passwords: str = "", **settings):
        self.directory = harness.make_directory()
        self.conf = self.directory / "pgpool.conf"
        values = {"sr_check_user": "postgres", "num_init_children": 8, "pid_file_name": self.directory / "pid",
                  "port": harness.hold_port(), "unix_socket_directories": self.directory, "work_dir": self.directory,
                  "pcp_port": harness.hold_port(), "rest_port": 0}
        for number, server in enumerate(servers):
            values |= {f"backend_hostname{number}": "127.0.0.1", f"backend_port{number}": server.port,
                       f"backend_application_name{number}": server.name,
                       f"backend_data_directory{number}": server.directory}
        values |= settings
        self.conf.write_text("".join(f"{name} = '{value}'\n" for name, value in values.items()))
        (self.directory / "pcp.conf").write_text("")
        if passwords:
            path = self.directory / "pool_passwd"
            path.touch(mode=0o600)
            path.write_text(passwords)
        result = subprocess.run([Gate.program, "check", "-f", self.conf, "-F", self.directory / "pcp.conf",
                                 "-a", self.directory / "pool_hba.conf"],
                                stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=harness.WAIT_LIMIT,
                                check=False)
        assert not result.stderr, result
        *lines, self.summary = result.stdout.splitlines()
        self.verdicts = [each for each in lines if re.match("failover( to node|:)|failure detection:", each)]
        self.lines = [each for each in lines if each not in self.verdicts]
        assert result.returncode == (0 if ": 0 errors," in self.summary else 1), result

    def has_one(self, *words: str) -> None:
        """Asserts that there is exactly one finding, and that it contains all `words`."""
        assert len(self.lines) == 1 and all(word in self.lines[0] for word in words), self.lines


def test_a_good_configuration_has_no_finding_and_nothing_is_changed(cluster):
    marks = [server.log.mark() for server in cluster.servers]
    doctor = Doctor(*cluster.servers, passwords="salted:right\n", health_check_user="watcher", health_check_period=5,
                    failover_command="/bin/true %d",
                    auth_query="SELECT usename, passwd FROM pg_shadow WHERE usename = $1;")
    assert not doctor.lines and doctor.summary.endswith("0 errors, 0 warnings, 0 notices"), doctor.lines
    assert sorted(path.name for path in doctor.directory.iterdir()) == ["pcp.conf", "pgpool.conf", "pool_passwd"]
    for server, mark in zip(cluster.servers, marks, strict=True):
        statements = server.statements(mark)
        assert statements and all(re.match("SELECT|START TRANSACTION READ ONLY; SELECT", each) for each in statements)
        assert "|pgtorii check|" in server.log.since(mark)


def test_servers_are_not_checked_if_a_file_has_an_error(cluster):
    doctor = Doctor(*cluster.servers, port="abc")
    assert "pgpool.conf:" in doctor.lines[0] and "servers were not checked" in doctor.lines[-1], doctor.lines


def test_check_reports_users_that_cannot_log_in(cluster):
    Doctor(cluster.primary, sr_check_user="salted").has_one(
        'sr_check_user "salted" could not log in', "none is configured", "pgtorii passwd -m -u salted")
    Doctor(cluster.primary, sr_check_user="other", sr_check_password="wrong").has_one(
        "password authentication failed", "Set the correct password: sr_check_password = ")
    Doctor(cluster.primary, health_check_user="refused", health_check_period=5).has_one(
        'health_check_user "refused"', "no pg_hba.conf entry", "host postgres refused 127.0.0.1/32 scram-sha-256")
    Doctor(cluster.primary, sr_check_database="nowhere").has_one('"nowhere" does not exist', "sr_check_database = ")
    Doctor(cluster.primary, auth_user="salted", auth_query="SELECT 1, 2").has_one(
        'auth_user "salted"', "auth_password = ")
    Doctor(cluster.primary, auth_user="plain", auth_query="SELECT rolname, rolpassword FROM pg_authid").has_one(
        "auth_query failed: permission denied")
    Doctor(cluster.primary, auth_query="SELECT $1").has_one("auth_query failed", "1 columns")
    Doctor(cluster.primary, auth_query="SELECT 1, 2").has_one("auth_query failed", "$1")


def test_check_warns_if_the_pcp_port_is_in_use(cluster):
    Doctor(cluster.primary, pcp_port=cluster.primary.port, pcp_listen_addresses="127.0.0.1").has_one(
        "warning: could not bind", "pcp_port")


def test_check_reports_wrong_entries_of_pool_passwd(cluster):
    verifier = cluster.primary.one("SELECT rolpassword FROM pg_authid WHERE rolname = 'kept'")
    doctor = Doctor(cluster.primary, passwords=f"salted:wrong\nother:md5{'0' * 32}\nkept:{verifier}\nnobody:x\n")
    assert len(doctor.lines) == 3, doctor.lines
    for line, (user, words) in zip(doctor.lines, [("nobody", "could not log in"), ("other", "MD5 hash cannot be used"),
                                                  ("salted", "authentication failed")], strict=True):
        assert f'user "{user}"' in line and words in line, line
    stale = verifier.replace("SCRAM-SHA-256$4096:", "SCRAM-SHA-256$4097:")
    Doctor(cluster.primary, passwords=f"kept:{stale}\n").has_one('SCRAM verifier of user "kept"')


def test_check_warns_if_the_pools_exceed_max_connections(cluster):
    doctor = Doctor(cluster.primary, num_init_children=50, max_pool=4)
    doctor.has_one("accepts 97 connections", "50 * 4 = 200", "Set num_init_children = 23.")
    assert "1 warnings" in doctor.summary


def test_check_reports_an_application_name_that_no_standby_has(cluster):
    Doctor(*cluster.servers, backend_application_name1="server1").has_one(
        "backend_application_name1 = 'server1'", 'has "standby1"', "Set backend_application_name1 = 'standby1'")


def test_check_reports_missing_privileges_of_sr_check_user(cluster):
    Doctor(*cluster.servers, sr_check_user="plain").has_one('GRANT pg_monitor TO "plain"')
    Doctor(*cluster.servers, sr_check_user="watcher", auto_promote="on").has_one("ALTER ROLE \"watcher\" SUPERUSER")


def test_check_reports_settings_that_pg_rewind_needs():
    with harness.Cluster(standbys=1) as cluster:
        cluster.standbys[0].set("full_page_writes", "off")
        cluster.primary.set("wal_keep_size", "0")
        assert not Doctor(*cluster.servers).lines
        found = "\n".join(Doctor(*cluster.servers, auto_promote="on").lines)
        assert re.findall(r"^node (\d).*Enable full_page_writes", found, re.MULTILINE) == ["1"], found
        assert re.findall(r"^node (\d).*Set wal_keep_size", found, re.MULTILINE) == ["0"], found
        assert found.count("Enable wal_log_hints") == (2 if cluster.primary.one("SHOW data_checksums") == "off" else 0)


def test_check_reports_commands_that_cannot_run(cluster):
    directory = harness.make_directory()
    script = directory / "failover.sh"
    Doctor(*cluster.servers, failover_command=f"{script} %d").has_one(
        "failover_command", f"file {script} does not exist")
    script.write_text("#!/bin/sh\n")
    Doctor(*cluster.servers, fence_command=f"{script} %d").has_one("fence_command", f"Run chmod +x {script}")


def test_check_reports_missing_prerequisites_of_online_recovery(cluster):
    doctor = Doctor(*cluster.servers, recovery_user="postgres", recovery_1st_stage_command="copy")
    assert len(doctor.lines) == 3, doctor.lines
    assert "CREATE EXTENSION pgpool_recovery" in doctor.lines[0] and 'no script "copy"' in doctor.lines[1]


def test_check_reports_servers_that_are_down_or_hang(cluster):
    standby = cluster.standbys[0]
    standby.freeze()
    try:
        Doctor(*cluster.servers, connect_timeout=5000, health_check_timeout=5).has_one(
            "node 1 ", "no response within connect_timeout")
    finally:
        standby.thaw()
    cluster.wait_for_replay()
    closed_port = harness.hold_port()
    Doctor(*cluster.servers, backend_hostname2="127.0.0.1", backend_port2=closed_port).has_one(
        f"node 2 (127.0.0.1:{closed_port})", "Connection refused", "correct backend_hostname2 and backend_port2")
    Doctor(standby).has_one("there is no primary")


def test_a_login_may_take_longer_than_connect_timeout(cluster):
    cluster.primary.set("pre_auth_delay", "1")
    try:
        for limit in (20, 0):
            doctor = Doctor(cluster.primary, connect_timeout=1000, health_check_timeout=limit)
            assert not doctor.lines, doctor.lines
    finally:
        cluster.primary.set("pre_auth_delay", "0")


def test_check_reports_two_primaries_a_disconnected_standby_and_a_foreign_server():
    with harness.Cluster(standbys=2) as cluster, harness.Cluster(standbys=0) as other:
        isolated = cluster.standbys[1]
        isolated.run("ALTER SYSTEM SET primary_conninfo = ''")
        isolated.run("SELECT pg_reload_conf()")
        harness.wait_until(lambda: isolated.one("SELECT count(*) FROM pg_stat_wal_receiver") == 0, "streaming ends")
        Doctor(cluster.primary, isolated).has_one("node 1 ", "is not streaming", f"port {cluster.primary.port}")
        cluster.standbys[0].promote()
        Doctor(cluster.primary, cluster.standbys[0]).has_one("nodes 0 and 1 are running as primaries")
        foreign = other.primary
        foreign.stop(signal.SIGINT)
        shutil.rmtree(foreign.directory)
        harness.call(other.programs / "initdb", "-D", foreign.directory, "-U", "postgres", "-A", "trust", "--no-sync",
                     log=Path(other.directory) / "initdb.log")
        foreign.start()
        Doctor(cluster.primary, foreign).has_one("node 1 ", "is not in the same cluster")


def test_control_characters_from_a_server_are_escaped(cluster):
    """A mock server rejects the login with a message that contains terminal escape sequences."""
    text = b"SFATAL\0VFATAL\0C28000\0M\x1b[2Jgone\x07\nnode 9: error: forged\0\0"

    def reject_logins(listener: socket.socket) -> None:
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            with client:
                client.recv(1000)
                client.sendall(b"E" + (len(text) + 4).to_bytes(4, "big") + text)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=reject_logins, args=(listener,), daemon=True).start()
        doctor = Doctor(cluster.primary, backend_hostname1="127.0.0.1", backend_port1=listener.getsockname()[1])
        doctor.has_one("node 1 ", r"\x1b[2Jgone\x07\x0anode 9")


def test_check_warns_of_watchdog_nodes_with_separate_caches(cluster):
    settings = {"use_watchdog": "on", "memory_cache_enabled": "on"}
    for node in range(3):
        settings |= {f"hostname{node}": "127.0.0.1", f"wd_port{node}": 9000 + node, f"pgpool_port{node}": 9990 + node}
    for changes, warns in (({}, True), ({"memqcache_expire": 5}, False), ({"use_watchdog": "off"}, False)):
        lines = Doctor(*cluster.servers, **(settings | changes)).lines
        assert any("its own query cache" in line for line in lines) == warns, lines
