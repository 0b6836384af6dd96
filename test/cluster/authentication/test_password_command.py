"""server_password_command supplies the passwords of all server connections."""

import collections
import itertools
import signal
import subprocess
import threading
import time
from pathlib import Path

import psycopg2

import harness
import printed_pages
import web
from auth_roles import Directory
from certificates import Authority
from gate import Gate

STANDBYS = 1
SECRET_MARKER = "s3same"  # part of every server password, so that a search of any output finds leaks
SHELL_UNSAFE_USER = "o'dd $(exit 1); \"x"
USERS = ("app", "monitor", "hashed", "token", SHELL_UNSAFE_USER)
PORT_QUERY = "SELECT inet_server_port()"
WRITE = "INSERT INTO t VALUES (1)"
APP_LOGIN = {"user": "app", "password": "own"}
PASSWORD_SCRIPT = """cd "$(dirname "$0")"
echo "$PGTORII_SERVER_USER $PGTORII_SERVER_HOST $PGTORII_SERVER_PORT" >>runs
password=$(cat "$PGTORII_SERVER_USER")
echo "$password"
. ./ending
"""
password_numbers = itertools.count()


def quote_identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def prepare(cluster):
    cluster.run("".join(f"CREATE ROLE {quote_identifier(user)} LOGIN REPLICATION;" for user in USERS) +
                "ALTER ROLE monitor SUPERUSER; CREATE ROLE person LOGIN PASSWORD 'own';"
                "CREATE TABLE t (i int); GRANT ALL ON t TO PUBLIC")
    for server in cluster.servers:
        server.write_hba("host all postgres all trust", "host all hashed all md5", "host all token all password",
                         "host all all all scram-sha-256", "host replication app all scram-sha-256")
    hba = cluster.primary.directory / "pg_hba.conf"
    hba.write_text("local all token password\n" + hba.read_text())
    cluster.primary.run("SELECT pg_reload_conf()")


class SecretStore:
    """A secret store with a file for each user. Its command also prints the password to standard error."""

    def __init__(self, cluster, *users: str):
        self.cluster = cluster
        self.users = ("app", "monitor", *users)
        self.directory = harness.make_directory()
        for name, text in {"script": PASSWORD_SCRIPT, "runs": "", "ending": ""}.items():
            self.write(name, text)
        self.rotate()

    def write(self, name: str, text: str) -> None:
        (self.directory / "new").write_text(text)
        (self.directory / "new").rename(self.directory / name)

    def publish(self, password: str) -> None:
        """Makes the command print this password. The servers keep theirs."""
        for user in self.users:
            self.write(user, password)

    def alter_roles(self, password: str) -> None:
        with self.cluster.primary.session(options="-c log_statement=none") as admin:
            for user in self.users:
                admin.run(f"SET password_encryption = '{'md5' if user == 'hashed' else 'scram-sha-256'}';"
                          f"ALTER ROLE {quote_identifier(user)} PASSWORD '{password}'")

    def rotate(self, padding: int = 0) -> None:
        """Sets a new password on the servers and in the store."""
        password = f"{SECRET_MARKER}{next(password_numbers)}" + "x" * padding
        self.alter_roles(password)
        self.cluster.wait_for_replay()
        self.publish(password)

    def command_runs(self, user: str) -> list[str]:
        return [line for line in (self.directory / "runs").read_text().splitlines() if line.startswith(user)]

    def start_proxy(self, method: str = "md5", **settings) -> Gate:
        files = {"pool_hba.conf": f"host all all all {method}\nhost replication all all {method}\n",
                 "pool_passwd": "".join(f"{user}:TEXTown\n" for user in self.users), **web.ACCESS["files"]}
        return Gate(self.cluster, **{
            **web.ACCESS, "files": files, "enable_pool_hba": "on", "sr_check_user": "monitor",
            "health_check_user": "monitor", "log_min_messages": "debug5",
            "server_password_command": f"sh -x {self.directory}/script # {SECRET_MARKER}", **settings})


def login_error(gate: Gate, **login) -> str:
    try:
        gate.session(**APP_LOGIN | login).close()
    except psycopg2.OperationalError as error:
        assert SECRET_MARKER not in str(error)
        return str(error)
    return ""


def problem_codes(gate: Gate) -> set[str]:
    found = web.Web(gate).get("/api/problems").json["problems"]
    assert SECRET_MARKER not in str(found)
    return {each["code"] for each in found}


def check_command_output(gate: Gate, status: int) -> str:
    done = subprocess.run([Gate.program, "check", "-f", gate.conf, *gate.arguments], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=harness.WAIT_LIMIT, check=False)
    assert done.returncode == status and SECRET_MARKER not in done.stdout, done.stdout
    return done.stdout


def test_no_client_fails_while_the_password_changes_every_five_seconds(cluster):
    store = SecretStore(cluster)
    standby = cluster.standbys[0]
    marks = [server.log.mark() for server in cluster.servers]
    done = threading.Event()
    backends = collections.defaultdict(set)

    def write_and_read(gate: Gate, session: harness.Session, kind: str):
        backends[gate, kind].add(session.one(WRITE + " RETURNING pg_backend_pid()"))
        assert session.one(PORT_QUERY) == standby.port

    def keep_one_session(gate: Gate):
        with gate.session(**APP_LOGIN) as session:
            while not done.wait(0.05):
                write_and_read(gate, session, "open")

    def reconnect(gate: Gate):
        while not done.wait(0.2):
            with gate.session(**APP_LOGIN) as session:
                write_and_read(gate, session, "new")

    def change_primary(password: str):
        standby.pause_replay()
        store.alter_roles(password)
        store.publish(password)

    def has_seen_new_connections() -> bool:
        return len(backends[by_session, "new"]) > 3 and len(backends[by_transaction, "open"]) > 3

    def rotate_once():
        for first, second in ((store.alter_roles, store.publish), (store.publish, store.alter_roles),
                              (change_primary, lambda _: standby.run("SELECT pg_wal_replay_resume()"))):
            password = f"{SECRET_MARKER}{next(password_numbers)}"
            time.sleep(1)
            first(password)
            time.sleep(1.5)
            second(password)
            time.sleep(2.5)

    def rotate():
        try:
            for _ in range(5):  # on a busy host, the clients need more than one round
                rotate_once()
                if has_seen_new_connections():
                    break
        finally:
            done.set()

    with (store.start_proxy(connection_cache="off", server_password_lifetime=1) as by_session,
          store.start_proxy(pool_mode="transaction", server_lifetime=1) as by_transaction):
        gates = (by_session, by_transaction)
        harness.run_in_parallel(rotate, *(lambda gate=gate, client=client: client(gate)
                                          for gate in gates
                                          for client in (keep_one_session, keep_one_session, reconnect)))
        assert len(backends[by_session, "open"]) == 2
        assert has_seen_new_connections(), backends
        for gate in gates:
            with gate.session(**APP_LOGIN) as session:
                shown = [session.rows("SHOW POOL_STATUS"), session.rows("PGPOOL SHOW ALL")]
            shown += [web.Web(gate).get(f"/api/{path}").json for path in ("parameters", "events", "pools")]
            assert SECRET_MARKER not in str(shown) + gate.log.since()
            assert "authentication failed" not in gate.log.since()
    for server, mark in zip(cluster.servers, marks, strict=True):
        assert 'authentication failed for user "app"' in server.log.since(mark)
        assert SECRET_MARKER not in server.log.since(mark)


def test_a_new_password_keeps_the_pool_and_its_connections(cluster):
    store = SecretStore(cluster)
    blocks = printed_pages.blocks_of(printed_pages.ROOT / "docs/managed-servers.md")
    (example,) = (each for each in blocks if "/run/secrets" in each)
    lines = example.replace("/run/secrets", str(store.directory)).replace("'", "").splitlines()
    backend = WRITE + " RETURNING pg_backend_pid()"
    with store.start_proxy(pool_mode="transaction", **dict(line.split(" = ") for line in lines)) as gate:
        with gate.session(**APP_LOGIN) as old:
            old.run("BEGIN")
            pids = {old.one(backend)}
            store.rotate()
            with gate.session(**APP_LOGIN) as new:
                new.run("BEGIN")
                pids.add(new.one(backend))
                old.run("COMMIT")
                new.run("COMMIT")
        assert cluster.primary.count_backends(f"pid IN {tuple(pids)}") == 2
        assert [each["user"] for each in web.Web(gate).get("/api/pools").json["pools"]].count("app") == 1


def test_internal_connections_use_the_command(cluster):
    store = SecretStore(cluster)
    primary, standby = cluster.servers
    with store.start_proxy(pool_mode="transaction", server_user_list="postgres:app", min_pool_size=3,
                           auth_query="SELECT usename, passwd FROM pg_shadow WHERE usename = $1",
                           causal_reads="session", causal_reads_timeout="10s") as gate:
        store.rotate()
        with gate.session(user="person", password="own") as session:
            assert session.one("SELECT current_user") == "app"
            session.run(WRITE)
            assert session.one(PORT_QUERY + " FROM t LIMIT 1") == standby.port  # needs LSN and catalog queries
            harness.wait_until(lambda: standby.count_backends("usename = 'app'") >= 3, "min_pool_size is reached")
            store.rotate()
            session.run("LISTEN news")
            for name in ("pgtorii listener", "pgtorii role check"):
                primary.wait_for_backends(f"application_name = '{name}'")
        with gate.session(**APP_LOGIN, replication="database") as replica:
            assert replica.rows("IDENTIFY_SYSTEM")
        assert set(store.command_runs("app")) == {f"app 127.0.0.1 {server.port}" for server in cluster.servers}
        assert not store.command_runs("person") and not problem_codes(gate)
        check_command_output(gate, 0)


def test_discovery_and_discovered_standbys_use_the_command(cluster):
    store = SecretStore(cluster)
    port = cluster.standbys[0].port
    unset = {f"backend_{name}1": None for name in ("hostname", "port", "weight", "application_name")}
    with store.start_proxy(cluster_manager="none", backend_flag0="ALWAYS_PRIMARY", backend_discovery="query",
                           waits=False,
                           backend_discovery_query=f"SELECT '127.0.0.1' AS host, {port} AS port", **unset) as gate:
        harness.wait_until(lambda: gate.one(PORT_QUERY, **APP_LOGIN) == port, "the standby gets reads")


def test_only_clients_that_pgtorii_has_authenticated_use_the_command(cluster):
    store = SecretStore(cluster, SHELL_UNSAFE_USER)
    with store.start_proxy("scram-sha-256", environment={"PGTORII_SERVER_USER": "inherited"}) as gate:
        assert "password authentication failed" in login_error(gate, password="wrong")
        assert login_error(gate, password=(store.directory / "app").read_text())
        assert not store.command_runs("app")
        assert gate.one("SELECT current_user", user=SHELL_UNSAFE_USER, password="own") == SHELL_UNSAFE_USER
        with gate.session(**APP_LOGIN):  # keeps a cached login in the pool, which the clients below must not use
            for method, stored, hba, server_user in (
                    ("trust", "", "on", ""), ("trust", "app:TEXTown", "on", ""), ("trust", "", "on", "*:app"),
                    ("password", "", "on", ""), ("password", "", "on", "*:app"),
                    ("md5", "", "off", ""), ("md5", "", "off", "*:app"), ("md5", "app:TEXTown", "off", "")):
                gate.write_files({"pool_hba.conf": f"host all all all {method}\n",
                                  "pool_passwd": f"other:TEXTx\n{stored}\n"})
                gate.reload(enable_pool_hba=hba, server_user_list=server_user)
                assert "failed" in login_error(gate), (method, stored, hba, server_user)
        assert "server_password_command is not used for the connections of clients" in gate.log.since()
        gate.reload(server_user_list="*:app")
        with gate.session(**APP_LOGIN) as session:
            gate.reload(server_password_user_list="monitor")
            assert session.one(PORT_QUERY) == cluster.primary.port  # it has no connection to the standby yet
            gate.log.wait_for("no longer set for this user")
        assert "password authentication failed" in login_error(gate)


def test_long_tokens_work_and_clear_text_needs_tls(cluster):
    store = SecretStore(cluster, "hashed", "token")
    store.rotate(padding=8000 if cluster.major >= 14 else 900)
    certificate = Authority().issue("db", "IP:127.0.0.1")
    for server in cluster.servers:
        for name, value in (("ssl_cert_file", certificate.certificate), ("ssl_key_file", certificate.key),
                            ("ssl", "on")):
            server.set(name, str(value))
    with store.start_proxy(health_check_user="token", connection_cache="off") as gate:
        assert "does not use TLS" in login_error(gate, user="token")
        assert check_command_output(gate, 1).count("does not use TLS") == 3  # two health checks and the client
        assert not store.command_runs("token")
        gate.reload(backend_ssl_mode="require")
        for _ in range(2):
            for user in ("app", "hashed", "token"):
                assert gate.one(PORT_QUERY, user=user, password="own") == cluster.standbys[0].port
            check_command_output(gate, 0)
            store.rotate()
        assert SECRET_MARKER not in gate.log.since()


def test_clear_text_is_sent_over_a_unix_socket(cluster):
    store = SecretStore(cluster, "token")
    primary = cluster.primary
    with store.start_proxy(backend_hostname0=primary.one("SHOW unix_socket_directories"),
                           health_check_user="token") as gate:
        assert gate.one(WRITE + " RETURNING inet_server_port()", user="token", password="own") is None
        assert store.command_runs("token")
        assert check_command_output(gate, 1).count("does not use TLS") == 1  # only the standby is reached by TCP


def test_a_rejection_with_sqlstate_28000_is_retried():
    """LDAP rejects a password with this code instead of 28P01, like the PAM method behind IAM tokens."""
    with harness.Cluster(0) as cluster:
        primary = cluster.primary
        if not primary.one("SELECT bool_or(setting ~ 'ldap') FROM pg_config"):
            raise harness.NotApplicable("this build of PostgreSQL has no LDAP")
        if not Path("/usr/sbin/slapd").exists():
            raise harness.Skip("slapd is not installed")
        prepare(cluster)
        store = SecretStore(cluster)
        store.publish("wrong")
        store.write("ending", 'echo right >"$PGTORII_SERVER_USER"')
        hba = primary.directory / "pg_hba.conf"
        hba.write_text(f"local all app,monitor ldap {Directory(['app', 'monitor']).options}\n{hba.read_text()}")
        primary.set("log_error_verbosity", "verbose")
        with store.start_proxy(backend_hostname0=primary.one("SHOW unix_socket_directories"),
                               server_password_lifetime=3600) as gate:
            assert not login_error(gate)
            assert "authentication failed" not in gate.log.since()
        for user in store.users:
            assert f'28000: LDAP authentication failed for user "{user}"' in primary.log.since()


def test_a_cached_login_outlasts_neither_its_entry_nor_its_role(cluster):
    store = SecretStore(cluster)
    with store.start_proxy(pool_mode="transaction") as gate, gate.session(**APP_LOGIN) as session:
        for entry in ("", "app:TEXTnew\n"):
            gate.write_files({"pool_passwd": f"other:TEXTx\n{entry}"})
            gate.reload()
            assert "password authentication failed" in login_error(gate)
        session.run(WRITE)
        assert not login_error(gate, password="new")
        cluster.run("ALTER ROLE app NOLOGIN")
        try:
            gate.log.wait_for('terminating all sessions of user "app"')
            assert "not permitted to log in" in login_error(gate, password="new")
        finally:
            cluster.run("ALTER ROLE app LOGIN")


def test_excessive_output_is_reported_and_shutdown_kills_the_command(cluster):
    store = SecretStore(cluster)
    with store.start_proxy(server_password_lifetime=1) as gate:
        store.write("ending", f"yes {SECRET_MARKER} | head -c 1000000")
        gate.log.wait_for("its output exceeds 32768 bytes")
        gate.reload(server_password_command=f"exec sleep 600 # {SECRET_MARKER}")

        def sleep_pids() -> list[int]:
            return [pid for pid in harness.descendants_of(gate.process.pid) if "sleep" in harness.program_of(pid)]
        commands = harness.wait_until(sleep_pids, "the new command runs")
    assert not any(harness.state_of(pid) for pid in commands)
    assert SECRET_MARKER not in gate.log.since()


def test_a_wrong_password_or_a_locked_role_causes_few_retries(cluster):
    store = SecretStore(cluster)
    with store.start_proxy(auth_cache_expire=0, connection_cache="off") as gate:
        cluster.run("ALTER ROLE app NOLOGIN")
        mark = cluster.primary.log.mark()
        error = login_error(gate)
        cluster.run("ALTER ROLE app LOGIN PASSWORD 'another'")
        assert "not permitted to log in" in error
        assert len(store.command_runs("app")) == cluster.primary.log.since(mark).count("not permitted") == 1

        def assert_login_fails():
            assert 'rejected the password of user "app" from server_password_command' in login_error(gate)
        harness.run_in_parallel(*[assert_login_fails] * 10)
        assert len(store.command_runs("app")) <= 12
        assert cluster.primary.log.since(mark).count('authentication failed for user "app"') <= 40
        harness.wait_until(lambda: "server_password_rejected" in problem_codes(gate), "the problem is listed")
        store.write("app", "another")
        gate.reload()
        assert not login_error(gate) and not problem_codes(gate)


def test_a_rejection_is_not_listed_for_a_removed_or_stopped_server():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        store = SecretStore(cluster)
        with store.start_proxy() as gate:
            def wait_for_rejections(count: int):
                harness.wait_until(lambda: web.Web(gate).get("/api/problems").text.count("password_rejected") == count,
                                   f"{count} rejections are listed")
            store.alter_roles("another")
            cluster.wait_for_replay()
            for server in cluster.servers:
                server.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'monitor'")
            wait_for_rejections(2)
            gate.reload(**{f"backend_{name}1": None for name in ("hostname", "port", "weight")})
            wait_for_rejections(1)
            cluster.primary.stop()
            wait_for_rejections(0)


def test_a_failing_command_causes_no_failover_and_a_failover_uses_the_command():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        store = SecretStore(cluster)
        with store.start_proxy(auto_promote="on", health_check_timeout=4, health_check_max_retries=0,
                               server_password_lifetime=1, connection_cache="off") as gate, \
                gate.session(**APP_LOGIN) as session:
            session.run(WRITE)
            store.write("ending", "exit 3")
            gate.log.wait_for("problem server_password_command_failed")
            assert not login_error(gate)  # pgtorii reuses the command's last output

            def log_in():
                store.rotate()
                assert 'server_password_command failed for user "app" and server 0: exit code 3' in login_error(gate)

            def run_check():
                assert "server_password_command failed: exit code 3" in check_command_output(gate, 1)
            harness.run_in_parallel(log_in, run_check)
            store.write("ending", "sleep 600")
            gate.reload()
            assert "server_password_command failed" in login_error(gate)
            harness.wait_until(lambda: "timed out" in str(web.Web(gate).get("/api/problems").json), "it times out")
            session.run(WRITE)
            assert "down" not in [node["status"] for node in gate.nodes(session)]
            assert cluster.standbys[0].one("SELECT pg_is_in_recovery()")
            assert gate.log.since().count(f'failed for user "monitor" at 127.0.0.1:{cluster.primary.port}') == 1

            store.write("ending", "echo 600")
            gate.reload()
            harness.wait_until(lambda: not problem_codes(gate), "the problems are resolved")
            store.rotate()
            cluster.primary.stop(signal.SIGQUIT)
            gate.log.wait_for("primary node is 1")
            assert gate.one(WRITE + " RETURNING inet_server_port()", **APP_LOGIN) == cluster.standbys[0].port
            assert SECRET_MARKER not in gate.log.since()
