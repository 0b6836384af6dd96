"""An unprivileged user sets up pgtorii for a cluster with SCRAM and TLS: init, check, their hints, and the start."""

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import psycopg2

import harness
import wire
from certificates import Authority
from gate import SANITIZER_REPORT, Gate
from login_burst import Burst

STANDBYS = 2
PASSWORDS = {"boss": "b o'ss", "alice": "wonderland", "watcher": "watches"}
RUN_AS = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
BACKEND_QUERY = "SELECT inet_server_port(), pg_backend_pid() + 0"  # "+ 0" gets the server's PID, not pgtorii's own ID


def prepare(cluster):
    cluster.authority = Authority()
    certificate = cluster.authority.issue("db", "DNS:localhost", "IP:127.0.0.1")
    cluster.run("CREATE ROLE boss SUPERUSER LOGIN PASSWORD 'b o''ss'; CREATE ROLE alice LOGIN PASSWORD 'wonderland';"
                "CREATE ROLE watcher LOGIN PASSWORD 'watches' IN ROLE pg_monitor; CREATE TABLE t (i int);"
                "GRANT ALL ON t TO alice")
    for server in cluster.servers:
        server.set("ssl_cert_file", str(certificate.certificate))
        server.set("ssl_key_file", str(certificate.key))
        server.set("ssl", "on")
        server.write_hba("host all postgres 127.0.0.1/32 trust", "hostssl all all 127.0.0.1/32 scram-sha-256")
    cluster.installed = harness.make_directory()
    shutil.copy(Gate.program, cluster.installed / "pgtorii")
    (cluster.installed / "pcp_node_count").symlink_to("pgtorii")


class UnprivilegedUser:
    """An unprivileged operating system user with a home directory."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.home = harness.make_directory()
        if RUN_AS:
            shutil.chown(self.home, RUN_AS["user"], RUN_AS["group"])
        self.environment = {"PATH": f"{cluster.installed}:{cluster.programs}:/usr/bin:/bin", "HOME": str(self.home)}
        self.port = harness.hold_port()
        self.conninfo = f"host=127.0.0.1 port={cluster.primary.port} user=boss"

    def call(self, command: str, stdin: str = "", **variables) -> subprocess.CompletedProcess:
        """Runs a shell command as this user. The result's stdout includes stderr."""
        return subprocess.run(["bash", "-c", command], cwd=self.home, env=self.environment | variables, input=stdin,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True,
                              timeout=harness.WAIT_LIMIT, check=False, **RUN_AS)

    def run(self, command: str, stdin: str = "", **variables) -> str:
        done = self.call(command, stdin, **variables)
        assert done.returncode == 0 and not SANITIZER_REPORT.search(done.stdout), done
        return done.stdout

    def write(self, name: str, text: str) -> None:
        self.run(f"umask 077; cat > {name}", text)

    def use_reserved_ports(self, directory: str) -> None:
        """init chooses ports for PCP and REST that are free, but another test may take them."""
        text = (self.home / directory / "pgpool.conf").read_text()
        for port in re.findall(r"^(?:pcp|rest)_port = (\d+)", text, re.MULTILINE):
            self.run(rf"cd {directory} && sed -i 's/\b{port}\b/{harness.hold_port()}/' pgpool.conf pcppass")

    def write_conf(self, **changes) -> None:
        """Writes a pgpool.conf without init, with paths that this user can write."""
        values = {"port": self.port, "pcp_port": harness.hold_port(), "rest_port": 0, "pid_file_name": "pid",
                  "unix_socket_directories": self.home, "pcp_socket_dir": self.home, "work_dir": self.home,
                  "sr_check_user": "watcher", "sr_check_password": "watches", "num_init_children": 8,
                  "backend_ssl_mode": "require"}
        for number, server in enumerate(self.cluster.servers):
            values |= {f"backend_hostname{number}": "127.0.0.1", f"backend_port{number}": server.port,
                       f"backend_weight{number}": min(number, 1)}
        self.write("pgpool.conf", "".join(f"{name} = '{value}'\n" for name, value in (values | changes).items()
                                          if value is not None))
        self.write("pcp.conf", "")

    @contextlib.contextmanager
    def running_proxy(self, command: str = "pgtorii -n -f pgpool.conf"):
        log = harness.LogFile(harness.make_directory() / "log")
        as_user = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig=KILL"]
        process = harness.start_process(
            [*as_user * bool(RUN_AS), "bash", "-c", f"cd {self.home} && exec {command}"], log.path, as_owner=False,
            environment=self.environment)
        try:
            log.wait_for("primary node is 0", alive=process)
            for node in (1, 2):
                log.wait_for(f"standby node is {node}", alive=process)
            yield log
        except BaseException:
            print(log.since())
            raise
        finally:
            process.send_signal(signal.SIGINT)
            code = harness.wait_for_end(process)
        assert code == 0 and not SANITIZER_REPORT.search(log.since()), log.since()

    def session(self, user: str = "alice", **changes) -> harness.Session:
        return harness.Session(**{"host": "127.0.0.1", "port": self.port, "user": user, "password": PASSWORDS[user],
                                  "dbname": "postgres", **changes})

    def login_error(self, **changes) -> str:
        try:
            self.session(**changes).close()
        except psycopg2.OperationalError as error:
            return str(error)
        raise AssertionError(f"the client was let in: {changes}")

    def wait_for_pooling_and_balancing(self, **changes) -> None:
        """Waits until sessions have reached both standbys and have reused a server connection."""
        seen = []

        def is_reused_and_balanced() -> bool:
            with self.session(**changes) as client:
                seen.extend(client.rows(BACKEND_QUERY))
            ports = {port for port, _ in seen}
            return ports >= {each.port for each in self.cluster.standbys} and len(set(seen)) < len(seen)
        harness.wait_until(is_reused_and_balanced, "sessions are pooled and balanced")


def suggested_commands(output: str) -> list[str]:
    return re.findall(r"^    ((?:psql|pgtorii) .*)$", output, re.MULTILINE)


def test_init_sets_up_pooling_and_balancing_for_a_stock_cluster(cluster):
    user = UnprivilegedUser(cluster)
    output = user.run(f"pgtorii init --apply -D gate -p {user.port} '{user.conninfo}'", PASSWORDS["boss"] + "\n")
    assert "0 errors, 0 warnings" in output and "CREATE ROLE pgtorii" in output and "WARNING" not in output, output
    start, connect = suggested_commands(output)
    files = user.home / "gate"
    assert all(PASSWORDS["boss"] not in each.read_text() for each in files.iterdir())
    assert {each.name for each in files.iterdir() if each.stat().st_mode & 0o077} == {
        "pgpool.conf", "pool_hba.conf", "server.crt"}
    user.use_reserved_ports("gate")
    with user.running_proxy(start) as log:
        assert user.run(f"{connect} -Atc 'SELECT current_user'", PGPASSWORD=PASSWORDS["boss"]) == "boss\n"
        user.wait_for_pooling_and_balancing(sslmode="verify-full", sslrootcert=str(files / "server.crt"),
                                            channel_binding="require")
        with user.session() as client:
            assert client.one("INSERT INTO t VALUES (1) RETURNING inet_server_port()") == cluster.primary.port
            assert client.rows("SHOW POOL_PINS") == []
        assert "password authentication failed" in user.login_error(password="wrong")
        pcp_port = re.search(r"pcp_port = (\d+)", (files / "pgpool.conf").read_text())[1]
        assert user.run(f"pcp_node_count -h localhost -p {pcp_port} -U admin -w",
                        PCPPASSFILE=str(files / "pcppass")) == "3\n"
        assert "WARNING:" not in log.since(), log.since()


def test_init_gives_the_standbys_slots_but_does_not_limit_those_of_others():
    with harness.Cluster(2) as cluster:
        prepare(cluster)
        cluster.primary.run("SELECT pg_create_physical_replication_slot('archiver')")
        user = UnprivilegedUser(cluster)
        output = user.run(f"pgtorii init --apply --synchronous -p {user.port} '{user.conninfo}'",
                          PGPASSWORD=PASSWORDS["boss"])
        assert "Set max_slot_wal_keep_size on all servers" in output
        assert [each.one("SHOW max_slot_wal_keep_size") for each in cluster.servers] == ["-1"] * 3
        assert cluster.primary.one("SELECT array_agg(slot_name::text ORDER BY slot_name) FROM pg_replication_slots"
                                   " WHERE active") == ["pgtorii_node1", "pgtorii_node2"]


def test_without_a_superuser_clients_log_in_and_are_balanced(cluster):
    cluster.run("CREATE ROLE managed LOGIN CREATEROLE PASSWORD 'cloud'; GRANT pg_monitor TO managed WITH ADMIN OPTION")
    for option in ("", "--apply"):
        user = UnprivilegedUser(cluster)
        output = user.run(f"pgtorii init {option} -p {user.port} '{user.conninfo} user=managed'", PGPASSWORD="cloud")
        user.use_reserved_ports(".")
        if not option:
            user.run(suggested_commands(output)[0], PGPASSWORD="cloud")
            cluster.wait_for_replay()
        assert "0 errors, 0 warnings" in user.run("pgtorii check -f pgpool.conf")
        with user.running_proxy():
            user.wait_for_pooling_and_balancing(sslmode="require")
            assert "password authentication failed" in user.login_error(password="wrong")


def test_one_application_can_use_all_sessions_that_init_announces(cluster):
    user = UnprivilegedUser(cluster)
    output = user.run(f"pgtorii init --apply -D gate -p {user.port} '{user.conninfo}'", PGPASSWORD=PASSWORDS["boss"])
    assert "will serve 81 sessions at a time" in output, output
    user.use_reserved_ports("gate")
    with user.running_proxy(suggested_commands(output)[0]), Burst(user.port) as burst, \
            contextlib.ExitStack() as sessions:
        mark = cluster.primary.log.mark()
        burst.connect(500, "alice", PASSWORDS["alice"])
        assert burst.finish() == {"served": 500}, burst.results
        for _ in range(81):
            client = sessions.enter_context(user.session())
            client.run("INSERT INTO t VALUES (1)")
        assert "FATAL" not in cluster.primary.log.since(mark)


def test_without_apply_nothing_changes_and_the_printed_commands_do_the_rest(cluster):
    user = UnprivilegedUser(cluster)
    user.write(".pgpass", f"127.0.0.1:*:postgres:boss:{PASSWORDS['boss']}\n")
    roles = "SELECT array_agg(rolname || coalesce(rolpassword, '') ORDER BY oid) FROM pg_authid"
    cluster.run("CREATE SCHEMA IF NOT EXISTS pgtorii")
    before = cluster.primary.one(roles)
    ports = [each.port for each in reversed(cluster.servers)]
    uri = (f"postgresql://boss@{','.join(f'127.0.0.1:{each}' for each in ports)}/postgres?sslmode=verify-full"
           f"&sslrootcert={cluster.authority.root}")
    output = user.run(f"pgtorii init --port {user.port} '{uri}'")
    assert cluster.primary.one(roles) == before and "CREATE ROLE pgtorii_" in output, output
    assert "backend_ssl_mode = verify-full" in (user.home / "pgpool.conf").read_text().replace("'", "")
    user.use_reserved_ports(".")
    apply, check, start, _ = suggested_commands(output)
    assert user.call(check).returncode == 1
    user.run(apply, PGPASSFILE=str(user.home / ".pgpass"))  # libpq 13 does not look at HOME
    cluster.wait_for_replay()
    assert "0 errors, 0 warnings" in user.run(check)
    assert cluster.primary.one(roles)[:len(before)] == before
    with user.running_proxy(start):
        user.wait_for_pooling_and_balancing()


def test_init_takes_the_connection_strings_that_psql_takes(cluster):
    user = UnprivilegedUser(cluster)
    user.write(".pg_service.conf", f"[other]\nport=1\n\n[shop]\n# the primary\nhost=127.0.0.1\n"
                                   f"port={cluster.primary.port}\nuser=alice\npassword={PASSWORDS['boss']}\n")
    conninfo = ("service=shop user=boss dbname=postgres channel_binding=prefer keepalives_idle=1"
                " gssencmode=disable options=-cwork_mem=8MB ssl_min_protocol_version=TLSv1.3")
    variables = {"PGPORT": "1", "PGSERVICEFILE": str(user.home / ".pg_service.conf")}
    assert user.run(f"psql -XAtc 'SELECT current_user' '{conninfo}'", **variables) == "boss\n"
    user.run(f"pgtorii init '{conninfo} require_auth=scram-sha-256'", PGPORT="1")
    written = (user.home / "pgpool.conf").read_text()
    assert all(f"= {each.port}" in written for each in cluster.servers) and "work_mem" not in written


def test_init_overwrites_nothing_and_leaves_nothing_when_it_fails(cluster):
    user = UnprivilegedUser(cluster)
    standby = f"host=127.0.0.1 port={cluster.standbys[0].port} user=boss"
    for arguments, password, words in (
            (f"'{user.conninfo}'", "wrong", "password authentication failed"),
            (f"'{user.conninfo}'", "", "requires a password"),
            (f"'{standby}'", PASSWORDS["boss"], "server is a standby"),
            (f"--apply '{user.conninfo} user=watcher'", PASSWORDS["watcher"], "requires a superuser"),
            (f"--standby 127.0.0.1:{harness.hold_port()} '{user.conninfo}'", PASSWORDS["boss"], "refused"),
            ("\"password='hidden host=x\"", "", "invalid connection string"),
            ("'hots=x'", "", '"hots" is not supported'),
            (f"'{user.conninfo} channel_binding=require'", PASSWORDS["boss"], '"channel_binding" is not supported'),
            (f"'{user.conninfo} require_auth=md5'", PASSWORDS["boss"], "require_auth does not allow"),
            (f"'{user.conninfo} user=postgres require_auth=!none'", "", "require_auth does not allow"),
            (f"'{user.conninfo} options=-cwork_mem=much'", PASSWORDS["boss"], "work_mem"),
            ("service=missing", "", 'service "missing" not found'),
            ("port=99999", "", "invalid port"), ("", "", "one connection string")):
        done = user.call(f"pgtorii init {arguments}", PGPASSWORD=password)
        assert done.returncode == 1 and words in done.stdout and "hidden" not in done.stdout, done
        assert not list(user.home.iterdir())
    user.write("pool_hba.conf", "mine")
    done = user.call(f"pgtorii init --apply '{user.conninfo}'", PGPASSWORD=PASSWORDS["boss"])
    assert done.returncode == 1 and "pool_hba.conf" in done.stdout, done
    assert [each.read_text() for each in user.home.iterdir()] == ["mine"]
    output = user.run(f"pgtorii init -D blind '{user.conninfo} user=alice'", PGPASSWORD=PASSWORDS["alice"])
    assert "lacks permission to see the standbys" in output, output


def test_authentication_files_beside_the_configuration_are_used_and_reported(cluster):
    user = UnprivilegedUser(cluster)
    user.write_conf(enable_pool_hba="on")
    user.write("pool_hba.conf", "host all all all scram-sha-256\n")
    user.write("pool_passwd", "alice:TEXTwonderland\n")
    user.write("other.conf", "host all all all trust\n")
    names = [str(user.home / each) for each in ("pool_hba.conf", "pool_passwd", "pcp.conf")]
    output = user.run("pgtorii check -f pgpool.conf")
    assert "0 errors, 0 warnings" in output and all(each in output for each in names), output
    with user.running_proxy() as log:
        assert "password authentication failed" in user.login_error(password="wrong")
        assert f"authentication uses {', '.join(names)}" in log.since()
    unused = f"{names[0]}: warning: file is not used, because -a specifies {user.home}/other.conf"
    assert unused in user.run("pgtorii check -f pgpool.conf -a other.conf")
    with user.running_proxy("pgtorii -n -f pgpool.conf -a other.conf") as log:
        assert unused in log.since()
    user.write_conf()
    assert f"{names[0]}: warning: enable_pool_hba is off" in user.run("pgtorii check -f pgpool.conf")


def test_the_hints_about_passwords_work_as_printed(cluster):
    user = UnprivilegedUser(cluster)
    user.write_conf(sr_check_password=None, enable_pool_hba="on")
    user.write("pool_hba.conf", "host all all all scram-sha-256\n")
    output = user.call("pgtorii check -f pgpool.conf").stdout
    user.run(re.search(r"Run (pgtorii passwd .*?), or set", output)[1], "watches\n")
    output = user.run("pgtorii check -f pgpool.conf")
    assert "not be pooled or load-balanced" in output, output
    for form in ("", " --scram"):
        user.run(re.search(r"for each user: (.*)", output)[1].replace("NAME", "alice") + form, "wonderland\n")
        assert "0 errors, 0 warnings" in user.run("pgtorii check -f pgpool.conf")
        with user.running_proxy():
            user.wait_for_pooling_and_balancing()
    assert "password authentication failed on node" in user.call("pgtorii passwd --scram -m -u alice -f pgpool.conf",
                                                                 "wrong\n").stdout
    assert "alice:SCRAM-SHA-256$" in (user.home / "pool_passwd").read_text()
    user.write("pool_passwd", "watcher:TEXTwatches\nalice:" + user.run("pgtorii passwd --scram wonderland"))
    done = user.call("pgtorii check -f pgpool.conf")
    assert done.returncode == 1 and 'SCRAM verifier of user "alice" differs from the one' in done.stdout, done


def test_a_session_with_an_unknown_password_reports_why_it_is_not_pooled(cluster):
    user = UnprivilegedUser(cluster)
    user.write_conf()
    with user.running_proxy() as log, user.session(channel_binding="disable") as client:
        log.wait_for('session of user "alice" is neither pooled nor balanced')
        for _ in range(2):
            (pin,) = client.rows("SHOW POOL_PINS")
            assert pin[0] == "alice" and "password" in pin[4], pin
            client.run("DISCARD ALL")
        for statement in ("SELECT 1", "SELECT * FROM t", "DELETE FROM t"):
            assert any("does not know its password" in line for line, in client.rows(f"EXPLAIN (ROUTE) {statement}"))
        client.close()
        with wire.Wire(user.port) as other:
            other.log_in(user="postgres", database="postgres")
            harness.wait_until(lambda: not other.query("SHOW POOL_PINS").rows, "no session is pinned")


def test_check_reports_the_errors_that_prevent_a_start(cluster):
    user = UnprivilegedUser(cluster)
    unwritable = "/proc/1"
    watchdog = {"use_watchdog": "on", "hostname0": "localhost", "wd_port0": harness.hold_port(), "pgpool_port0": 9999}
    with socket.create_server(("127.0.0.1", harness.hold_port())) as taken:
        for changes, words in (
                ({"pid_file_name": f"{unwritable}/pid"}, "pid_file_name"),
                ({"pid_file_name": "absent/pid"}, "pid_file_name"),
                ({"unix_socket_directories": unwritable}, "unix_socket_directories"),
                ({"unix_socket_directories": cluster.directory, "port": cluster.primary.port}, "port"),
                ({"unix_socket_group": "no_such_group"}, "does not exist"),
                ({"listen_addresses": "127.0.0.1", "port": taken.getsockname()[1]}, "Address already in use"),
                ({"listen_addresses": "", "unix_socket_directories": ""}, "no socket"),
                ({"logging_collector": "on", "log_directory": f"{unwritable}/log"}, "log_directory"),
                (watchdog, "pgpool_node_id")):
            user.write_conf(**changes)
            assert user.call("pgtorii -n -f pgpool.conf").returncode == 3, changes
            checked = user.call("pgtorii check -f pgpool.conf")
            assert checked.returncode == 1 and re.search(f"error: .*{words}", checked.stdout), checked


def test_the_hints_about_paths_lead_to_a_start(cluster):
    user = UnprivilegedUser(cluster)
    user.write_conf(pid_file_name="/proc/1/pid", unix_socket_directories="/proc/1", work_dir="/proc/1")
    lines = re.findall(r"hint: Set (\w+ = '.*?')", user.call("pgtorii check -f pgpool.conf").stdout)
    assert len(lines) == 3, lines
    user.run("cat >> pgpool.conf", "\n".join(lines) + "\n")
    user.run("pgtorii check -f pgpool.conf")
    with user.running_proxy():
        assert Path(f"/tmp/.s.PGSQL.{user.port}").exists()


def test_the_hints_do_not_propose_a_directory_that_is_read_only(cluster):
    user = UnprivilegedUser(cluster)
    user.write_conf(pid_file_name="pid")
    user.run("chmod a-w .")
    output = user.call("pgtorii check -f pgpool.conf").stdout
    user.run("chmod u+w .")
    assert "Set work_dir = '/var/lib/pgtorii'" in output and "Set pid_file_name = '/var/run/" in output, output


def test_a_socket_directory_may_be_named_twice(cluster):
    user = UnprivilegedUser(cluster)
    user.write_conf(unix_socket_directories=f"{user.home},{user.home}/.")
    user.run("pgtorii check -f pgpool.conf")
    with user.running_proxy() as log:
        assert log.since().count(f".s.PGSQL.{user.port}") == 1
