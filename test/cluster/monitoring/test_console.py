"""The PgBouncer-compatible admin console, as monitoring tools and administrators use it."""

import contextlib
import os
import re
import signal
import subprocess
import threading
import urllib.request

import psycopg2

import harness
import pcp
import wire
from gate import Gate
from web import Web

POOL_PASSWD = "".join(f"{name}:TEXTsecret\n" for name in ("admin", "watcher", "other"))
CONSOLE_SETTINGS = {"files": {"pcp.conf": pcp.CONF, "pool_passwd": POOL_PASSWD},
                    "pool_passwd": "pool_passwd", "console_database": "pgbouncer", "admin_users": "admin",
                    "stats_users": "watcher", "pool_mode": "transaction"}


class Console:
    """A connection to pgtorii's PgBouncer-compatible admin console."""

    def __init__(self, gate: Gate, user: str = "admin", password: str = "secret"):
        self.gate = gate
        self.connection = psycopg2.connect(**gate.parameters(dbname="pgbouncer", user=user, password=password))
        self.connection.autocommit = True

    def ask(self, command: str) -> list[dict]:
        """Runs a command. Returns its rows by column name, or else its command tag."""
        with self.connection.cursor() as cursor:
            cursor.execute(command)
            if not cursor.description:
                return [{"tag": cursor.statusmessage}]
            names = [column.name for column in cursor.description]
            return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]

    def refusal(self, command: str) -> str:
        """Runs a command that must fail, and returns the error message."""
        with self.connection.cursor() as cursor:
            try:
                cursor.execute(command)
            except psycopg2.Error as error:
                return error.diag.message_primary
            raise AssertionError(f"{command} was not refused")


@contextlib.contextmanager
def cluster_and_proxy(standbys: int = 0, **settings):
    with harness.Cluster(standbys) as cluster, Gate(cluster, **{**CONSOLE_SETTINGS, **settings}) as gate:
        yield cluster, gate


def test_the_tables_have_the_columns_of_pgbouncer():
    """The columns are compared with those of a running PgBouncer."""
    with cluster_and_proxy() as (cluster, gate), gate.session() as conn:
        conn.one("SELECT 1")
        directory, port = harness.make_directory(), harness.hold_port()
        (directory / "users").write_text('"admin" "secret"\n')
        (directory / "b.ini").write_text(
            f"[databases]\n* = host=127.0.0.1 port={cluster.primary.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
            f"listen_port = {port}\nauth_type = trust\nauth_file = {directory}/users\nadmin_users = admin\n"
            "unix_socket_dir =\n")
        bouncer = harness.start_process(["pgbouncer", directory / "b.ini"], directory / "log", as_owner=True)
        try:
            harness.wait_for_port(port)
            theirs = psycopg2.connect(host="127.0.0.1", port=port, user="admin", dbname="pgbouncer")
            theirs.autocommit = True
            ours = Console(gate).connection
            for name in ("POOLS", "STATS", "STATS_TOTALS", "STATS_AVERAGES", "CLIENTS", "SERVERS", "DATABASES",
                         "CONFIG", "LISTS", "USERS", "VERSION"):
                columns = []
                for side in (ours, theirs):
                    with side.cursor() as cursor:
                        cursor.execute(f"SHOW {name}")
                        columns.append([column.name for column in cursor.description])
                if name == "STATS":
                    assert columns[0].pop() == "total_requests"  # an extra column for older monitoring tools
                if "PgBouncer 1.18." not in (directory / "log").read_text():  # 1.24 adds columns, and renames one
                    renamed = [each.replace("reserve_pool_size", "reserve_pool") for each in columns[1]]
                    columns[1] = [each for each in renamed if each in columns[0]]
                assert columns[0] == columns[1], name
        finally:
            harness.kill_tree(bouncer)


def test_pools_stats_and_servers_show_an_open_transaction():
    with cluster_and_proxy() as (_, gate), gate.session() as conn:
        conn.run("BEGIN")
        conn.run("SELECT 1")
        console = Console(gate)
        [pool] = [each for each in console.ask("SHOW POOLS;") if each["database"] == "postgres"]
        assert (pool["cl_active"], pool["sv_active"], pool["pool_mode"]) == (1, 1, "transaction")
        [stats] = [each for each in console.ask("show stats") if each["database"] == "postgres"]
        assert stats["total_query_count"] == 2 and stats["total_received"] > 0
        assert [each["user"] for each in console.ask("SHOW SERVERS") if each["state"] == "active"] == ["postgres"]
        conn.run("ROLLBACK")


def test_only_admin_users_and_stats_users_have_access():
    with cluster_and_proxy() as (_, gate):
        assert Console(gate, "watcher").refusal("PAUSE") == "admin access needed"
        assert Console(gate, "watcher").ask("SHOW VERSION")[0]["version"].startswith("PgBouncer 1.18.0")
        for user, password, message in (("other", "secret", "not allowed"), ("admin", "guess", "authentication failed"),
                                        ("nobody", "secret", "authentication failed")):
            try:
                Console(gate, user, password)
            except psycopg2.OperationalError as error:
                assert message in str(error), error
            else:
                raise AssertionError(f"{user} got in")


def test_invalid_commands_get_the_errors_of_pgbouncer():
    with cluster_and_proxy() as (_, gate):
        console = Console(gate)
        assert console.refusal("SELECT 1") == "invalid command 'SELECT 1', use SHOW HELP;"
        assert console.refusal("SHOW NOPE") == "invalid command 'SHOW nope', use SHOW HELP;"
        assert console.refusal("KILL") == console.refusal("DISABLE") == "a database is required"
        assert console.refusal("RESUME") == "pooler is not paused/suspended"
        console.ask("SHOW HELP")
        assert "SHOW STATS" in console.connection.notices[-1]


def test_pause_holds_transactions_and_resume_lets_them_go():
    with cluster_and_proxy() as (_, gate), gate.session() as busy, gate.session() as idle:
        console, helper = Console(gate), Console(gate)
        idle.one("SELECT 1")
        busy.run("BEGIN")
        pause = threading.Thread(target=console.ask, args=("PAUSE",))
        pause.start()
        harness.wait_until(lambda: any(each["paused"] for each in helper.ask("SHOW DATABASES")), "the pause begins")
        results = []
        held = threading.Thread(target=lambda: results.append(idle.one("SELECT 2")))
        held.start()
        assert busy.one("SELECT 3") == 3
        assert pause.is_alive()
        busy.run("COMMIT")
        pause.join()
        assert helper.ask("SHOW SERVERS") == [] and held.is_alive() and not results
        assert helper.refusal("PAUSE") == "already suspended/paused"
        helper.ask("RESUME")
        held.join()
        assert results == [2]


def test_kill_ends_sessions_and_reconnect_replaces_server_connections():
    with cluster_and_proxy() as (_, gate), gate.session() as conn:
        console = Console(gate)
        before = conn.one("SELECT pg_backend_pid() + 0")
        console.ask("RECONNECT")
        assert conn.one("SELECT pg_backend_pid() + 0") != before
        console.ask("KILL postgres")
        with contextlib.suppress(psycopg2.OperationalError):
            conn.one("SELECT 1")
            raise AssertionError("the session goes on")
        console.ask("RESUME postgres")
        assert gate.one("SELECT 1") == 1
        assert console.ask("RELOAD") == [{"tag": "RELOAD"}]


def test_debians_pgbouncer_exporter_reads_the_console():
    with cluster_and_proxy() as (_, gate), gate.session() as conn:
        conn.one("SELECT 1")
        directory, port = harness.make_directory(), harness.hold_port()
        # Debian 12 and 13 have different programs of this name.
        if "--pgbouncer-user" in subprocess.getoutput("prometheus-pgbouncer-exporter --help"):
            options = ["--pgbouncer-user", "watcher", "--pgbouncer-port", gate.port, "--pgbouncer-host", "127.0.0.1",
                       "--port", port, "--host", "127.0.0.1"]
            expected = [r'requests_total\{database="postgres"\} [1-9]']
        else:
            options = [f"--web.listen-address=127.0.0.1:{port}", "--pgBouncer.pid-file=",
                       "--pgBouncer.connectionString",
                       f"postgres://watcher@127.0.0.1:{gate.port}/pgbouncer?sslmode=disable"]
            expected = [r'queries_pooled_total\{database="postgres"\} [1-9]', "pgbouncer_up 1"]
        process = harness.start_process(
            ["prometheus-pgbouncer-exporter", *options], directory / "log",
            as_owner=False, environment={**os.environ, "PGPASSWORD": "secret"})
        try:
            harness.wait_for_port(port)
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=harness.WAIT_LIMIT) as answer:
                text = answer.read().decode()
        finally:
            harness.kill_tree(process)
            print((directory / "log").read_text())
        assert all(re.search(each, text) for each in expected), text


def start_pause(console: Console, command: str = "PAUSE", is_cancelled: bool = False) -> threading.Thread:
    """Runs PAUSE in a new thread, and returns when the pause is in effect."""
    thread = threading.Thread(target=console.refusal if is_cancelled else console.ask, args=(command,))
    thread.start()
    harness.wait_until(lambda: "pgtorii_paused 1" in Web(console.gate, None).get("/metrics").text, "it is paused")
    return thread


def test_pause_waits_for_a_session_that_keeps_its_server_connection():
    """The session keeps the connection because of session pooling, or because it is pinned."""
    for mode, before in (("session", "SELECT 1"), ("transaction", "CREATE TEMP TABLE t (i int)")):
        with cluster_and_proxy(pool_mode=mode) as (_, gate):
            conn = gate.session()
            conn.run(before)
            pause = start_pause(Console(gate))
            assert conn.one("SELECT 2") == 2 and pause.is_alive()
            conn.close()
            pause.join()


def test_a_pipelined_query_holds_no_server_connection_during_a_pause():
    with cluster_and_proxy() as (cluster, gate):
        client, console = gate.wire(), Console(gate)
        with cluster.primary.session() as holder:
            holder.run("SELECT pg_advisory_lock(1)")
            client.send(wire.query("SELECT pg_advisory_xact_lock(1)") + wire.query("SELECT 2"))
            cluster.primary.wait_for_backends("wait_event = 'advisory'")
            pause = start_pause(console)
        pause.join()
        assert client.answer().tags == ["SELECT 1"]
        console.ask("RESUME")
        assert client.answer().rows == [("2",)]


def test_a_paused_database_disturbs_no_other():
    with cluster_and_proxy() as (cluster, gate), gate.session() as busy:
        cluster.primary.run('CREATE DATABASE "Other"')
        with gate.session(dbname="Other") as other:
            pid = other.one("SELECT pg_backend_pid() + 0")
            busy.run("BEGIN")
            busy.run("SELECT 1")
            console = Console(gate)
            pause = start_pause(console, "PAUSE postgres", is_cancelled=True)
            assert {other.one("SELECT pg_backend_pid() + 0") for _ in range(50)} == {pid}
            console.connection.cancel()
            pause.join()
            harness.wait_until(lambda: "pgtorii_paused 0" in Web(gate, None).get("/metrics").text,
                               "the cancel request ends the pause")
            for command, message in (("PAUSE other", "no such database: other"),
                                     ("KILL nosuch", "no such database: nosuch"),
                                     ("PAUSE pgbouncer", "cannot pause admin db: pgbouncer")):
                assert console.refusal(command) == message
            console.ask("PAUSE Other")
            gate.log.wait_for('console user "admin" asks to pause Other', alive=gate.process)


def test_a_shutdown_ends_a_pause():
    with cluster_and_proxy() as (_, gate):
        held, console = gate.wire(), Console(gate)
        held.query("SELECT 1")
        console.ask("PAUSE")
        held.send(wire.query("SELECT 1"))
        gate.process.send_signal(signal.SIGTERM)
        assert held.answer().error is None, "a shutdown must release the waiting clients"
        held.close()
        console.connection.close()
        harness.wait_for_end(gate.process)


def test_the_console_is_available_at_max_client_connections():
    with cluster_and_proxy(max_client_connections=2) as (_, gate), gate.session(), gate.session():
        assert Console(gate).ask("SHOW VERSION")


def test_queries_answered_without_a_server_are_counted():
    with cluster_and_proxy(memory_cache_enabled="on") as (_, gate), gate.session() as conn:
        for _ in range(20):
            conn.one("SELECT 1")
        assert int(conn.rows("SHOW POOL_CACHE")[0][0]) > 0
        row = next(each for each in Console(gate).ask("SHOW STATS") if each["database"] == "postgres")
        assert (row["total_query_count"], row["total_xact_count"]) == (21, 21), row


def test_the_console_answers_without_any_backend():
    with cluster_and_proxy(waits=False, backend_hostname0=None, backend_port0=None, backend_weight0=None,
                           backend_application_name0=None, database_alias_list="shop:postgres") as (_, gate):
        harness.wait_for_port(gate.port)
        console = Console(gate)
        ports = {row["name"]: row["port"] for row in console.ask("SHOW DATABASES")}
        assert ports == {"pgbouncer": 0, "shop": 0}
        assert console.ask("SHOW SERVERS") == []
