"""The console commands of PgBouncer 1.25, and the administration of names that have their own servers."""

import concurrent.futures
import os
import subprocess

import psycopg2

import harness
import wire
from gate import Gate
from test_console import CONSOLE_SETTINGS, Console
from web import Web

STANDBYS = 0
NO_BACKEND = {f"backend_{name}0": None for name in ("hostname", "port", "weight", "application_name")}
CONNECTION_COLUMNS = ("type user database replication state addr port local_addr local_port connect_time request_time "
                      "wait wait_us close_needed ptr link remote_pid tls application_name prepared_statements id")
SOCKET_COLUMNS = f"{CONNECTION_COLUMNS} recv_pos pkt_pos pkt_remain send_pos send_remain pkt_avail send_avail"
FIGURES = "server_assignment_count xact_count query_count bytes_received bytes_sent xact_time query_time wait_time"
# As PgBouncer 1.25.2 sends them.
COLUMNS = {
    "CLIENTS": CONNECTION_COLUMNS, "SERVERS": CONNECTION_COLUMNS,
    "SOCKETS": SOCKET_COLUMNS, "ACTIVE_SOCKETS": SOCKET_COLUMNS,
    "DATABASES": "name host port database force_user pool_size min_pool_size reserve_pool_size server_lifetime "
                 "pool_mode load_balance_hosts max_connections current_connections max_client_connections "
                 "current_client_connections paused disabled",
    "POOLS": "database user cl_active cl_waiting cl_active_cancel_req cl_waiting_cancel_req sv_active sv_active_cancel "
             "sv_being_canceled sv_idle sv_used sv_tested sv_login maxwait maxwait_us pool_mode load_balance_hosts",
    "USERS": "name pool_size reserve_pool_size pool_mode max_user_connections current_connections "
             "max_user_client_connections current_client_connections",
    "STATS": "database total_server_assignment_count total_xact_count total_query_count total_received total_sent "
             "total_xact_time total_query_time total_wait_time total_client_parse_count total_server_parse_count "
             "total_bind_count avg_server_assignment_count avg_xact_count avg_query_count avg_recv avg_sent "
             "avg_xact_time avg_query_time avg_wait_time avg_client_parse_count avg_server_parse_count avg_bind_count",
    "STATS_TOTALS": f"database {FIGURES} client_parse_count server_parse_count bind_count",
    "STATS_AVERAGES": f"database {FIGURES} avg_client_parse_count avg_server_parse_count avg_bind_count",
    "TOTALS": "name value", "MEM": "name size used free memtotal", "STATE": "key value", "LISTS": "list items",
    "PEERS": "peer_id host port pool_size",
    "PEER_POOLS": "peer_id cl_active_cancel_req cl_waiting_cancel_req sv_active_cancel sv_login",
    "DNS_HOSTS": "hostname ttl addrs", "DNS_ZONES": "zonename serial count",
    "CONFIG": "key value default changeable", "VERSION": "version",
}


def on(server, name: str, options: str = "", host: str = "127.0.0.1") -> str:
    return f"name={name} host={host} port={server.port} dbname=postgres {options}"


def start(cluster, *definitions: str, is_managed: bool = False, **settings) -> Gate:
    numbered = {f"database_definition{number}": text for number, text in enumerate(definitions)}
    backends = {} if is_managed else NO_BACKEND
    return Gate(cluster, waits=is_managed,
                **{**CONSOLE_SETTINGS, "console_extended_columns": "on", **backends, **numbered, **settings})


def start_plain(cluster, **settings) -> Gate:
    """Starts with a configuration that earlier releases accept."""
    return Gate(cluster, **{**CONSOLE_SETTINGS, **settings})


def cells(console: Console, table: str, columns: str, **wanted) -> list[tuple]:
    """Returns some columns of the rows that have the wanted values."""
    return [tuple(row[name] for name in columns.split()) for row in console.ask(f"SHOW {table}")
            if wanted.items() <= row.items()]


def login_error(gate: Gate, **parameters) -> str:
    try:
        psycopg2.connect(**gate.parameters(**parameters)).close()
    except psycopg2.OperationalError as error:
        return str(error)
    return ""


def run_verb(gate: Gate, verb: str) -> subprocess.CompletedProcess:
    files = gate.arguments if verb == "check" else []
    return subprocess.run([Gate.program, verb, "-f", gate.conf, *files], text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=harness.WAIT_LIMIT, check=False)


def test_the_extended_tables_have_the_columns_of_pgbouncer_1_25(cluster):
    with start(cluster, on(cluster.primary, "shop")) as gate, gate.session(dbname="shop") as conn:
        conn.run("BEGIN; SELECT 1")
        console = Console(gate)
        assert console.connection.get_parameter_status("server_version") == "1.25.0/bouncer"
        assert console.ask("SHOW VERSION")[0]["version"].startswith("PgBouncer 1.25.0")
        for table, columns in COLUMNS.items():
            with console.connection.cursor() as cursor:
                cursor.execute(f"SHOW {table}")
                assert [column.name for column in cursor.description] == columns.split(), table
        totals = dict(cells(console, "TOTALS", "name value"))
        assert (len(totals), totals["total_query_count"], totals["total_ps_bind_count"]) == (22, 1, None)
        [(size, used, total)] = cells(console, "MEM", "size used memtotal")
        assert size * used == total and gate.rss() / 2 < total < gate.rss() * 2
        assert cells(console, "ACTIVE_SOCKETS", "type database") == [("C", "shop"), ("S", "shop")]
        gate.reload(console_extended_columns="off")
        assert Console(gate).connection.get_parameter_status("server_version") == "1.18.0/bouncer"
        assert len(console.ask("SHOW TOTALS")) == 14
        assert cells(console, "DATABASES", "force_user reserve_pool", name="shop") == [("", 0)]


def test_defined_names_are_shown_before_their_first_client(cluster):
    server = cluster.primary
    own = "user=postgres pool_size=3 min_pool_size=1 reserve_pool_size=2 max_db_connections=7 pool_mode=session"
    with start(cluster, on(server, "shop", own, host="127.0.0.1,localhost"), on(server, "plain"), default_pool_size=9,
               user_definition0="name=ann pool_size=4 max_user_connections=5") as gate:
        console = Console(gate)
        console.ask("PAUSE shop")
        console.ask("DISABLE plain")
        columns = ("host port database force_user pool_size min_pool_size reserve_pool_size pool_mode "
                   "load_balance_hosts max_connections paused disabled")
        assert cells(console, "DATABASES", columns, name="shop") == [
            ("127.0.0.1,localhost", server.port, "postgres", "postgres", 3, 1, 2, "session", "round-robin", 7, 1, 0)]
        assert cells(console, "DATABASES", columns, name="plain") == [
            ("127.0.0.1", server.port, "postgres", None, 9, 0, 0, "transaction", None, 0, 0, 1)]
        assert cells(console, "POOLS", "user pool_mode", database="shop") == [("postgres", "session")]
        assert cells(console, "STATS", "total_query_count", database="plain") == [(0,)]
        assert cells(console, "USERS", "pool_size max_user_connections", name="ann") == [("4", 5)]
        assert cells(console, "LISTS", "items", list="databases") == [(3,)]
        assert "pgtorii_paused 1" in Web(gate).get("/metrics").text
        assert console.refusal("PAUSE postgres") == "no such database: postgres"


def test_a_defined_name_is_not_mixed_up_with_the_managed_cluster(cluster):
    with harness.Cluster(0) as other, \
            start(cluster, on(other.primary, "shop", "pool_size=1", host="localhost"), is_managed=True) as gate, \
            gate.session() as managed, gate.session(dbname="shop") as defined, gate.wire(database="shop") as waiting:
        console, web = Console(gate), Web(gate)
        for each in (managed, defined):
            each.run("BEGIN; SELECT 1")
        waiting.send(wire.query("SELECT 1"))
        harness.wait_until(lambda: cells(console, "CLIENTS", "database", state="waiting") == [("shop",)], "it waits")
        assert sorted(cells(console, "SERVERS", "database addr port", state="active")) == [
            ("postgres", "127.0.0.1", cluster.primary.port), ("shop", "localhost", other.primary.port)]
        assert cells(console, "POOLS", "database cl_active cl_waiting sv_active", user="postgres") == [
            ("postgres", 1, 0, 1), ("shop", 1, 1, 1)]
        assert cells(console, "DATABASES", "current_connections current_client_connections", name="shop") == [(1, 2)]
        assert cells(console, "USERS", "current_client_connections", name="postgres") == [(3,)]
        assert "127.0.0.1" in cells(console, "DNS_HOSTS", "addrs", hostname="localhost")[0][0]

        pools = web.get("/api/pools").json
        assert pools["waiting_clients"] == 1
        assert [each["connections"] for each in pools["pools"] if each["database"] == "shop"] == [
            [{"server": None, "host": "localhost", "in_use": 1, "idle": 0}]]
        metrics = web.get("/metrics").text
        for line in ("pgtorii_waiting_clients 1", 'pgtorii_pool_waiting_clients{database="shop",user="postgres"} 1',
                     'pgtorii_pool_server_connections{database="shop",user="postgres"} 1'):
            assert line in metrics, line
        [holder] = [each for each in web.get("/api/sessions").json["sessions"]
                    if each["database"] == "shop" and each["connections"]]
        assert web.post(f"/api/sessions/{holder['pid']}/terminate", {}).status == 200
        assert waiting.answer().one == "1"

        for name in ("NODES", "BACKEND_STATS", "HEALTH_CHECK_STATS", "FAILOVERS", "RECOVERY", "WATCHDOG"):
            error = waiting.query(f"SHOW POOL_{name}").error
            assert error["C"] == "0A000" and "SHOW SERVERS" in error["H"], name
            managed.rows(f"SHOW POOL_{name}")
        for sql in ("SHOW POOL_PINS", "PGPOOL SHOW port", "PGPOOL SET client_idle_limit TO 0"):
            assert waiting.query(sql).error is None, sql
        # A defined name has no fixed number of places, which would be listed as free.
        assert len(waiting.query("SHOW POOL_PROCESSES").rows) == 1
        assert len(waiting.query("SHOW POOL_POOLS").rows) <= 1


def test_listed_names_can_be_paused_before_their_first_client(cluster):
    with start_plain(cluster, allowed_database_list="postgres, shop, old one",
                     database_alias_list="shop:template1") as gate:
        console = Console(gate)
        for name in ("postgres", "shop", '"old one"'):
            console.ask(f"PAUSE {name};")
        assert cells(console, "DATABASES", "name", paused=1) == [("old one",), ("postgres",), ("shop",)]
        for command in ('PAUSE ""', 'PAUSE "shop', "PAUSE old one", "RELOAD shop", "SHUTDOWN NOW", ";"):
            assert console.refusal(command) == f"invalid command '{command}', use SHOW HELP;"


def test_disable_refuses_only_new_clients_of_that_name(cluster):
    with start(cluster, on(cluster.primary, "shop"), on(cluster.primary, "other")) as gate, \
            gate.session(dbname="shop") as earlier:
        console = Console(gate)
        assert console.refusal("DISABLE") == "a database is required"
        assert console.refusal("DISABLE pgbouncer") == "cannot disable admin db: pgbouncer"
        assert console.ask("DISABLE shop") == [{"tag": "DISABLE"}]
        assert 'database "shop" is disabled' in login_error(gate, dbname="shop")
        assert earlier.one("SELECT 1") == gate.one("SELECT 1", dbname="other") == 1
        console.ask("ENABLE shop")
        assert gate.one("SELECT 1", dbname="shop") == 1
        watcher = Console(gate, "watcher")
        for command in ("DISABLE shop", "ENABLE shop", "KILL", "KILL_CLIENT 1", "WAIT_CLOSE", "SHUTDOWN"):
            assert watcher.refusal(command) == "admin access needed"


def test_wait_close_waits_for_the_replaced_connections_of_its_name(cluster):
    with start(cluster, on(cluster.primary, "shop"), on(cluster.primary, "other")) as gate, \
            gate.session(dbname="shop") as conn, concurrent.futures.ThreadPoolExecutor() as threads:
        console = Console(gate)
        conn.run("BEGIN; SELECT 1")
        console.ask("WAIT_CLOSE shop")
        console.ask("RECONNECT shop")
        mark = gate.log.mark()
        waits = [threads.submit(Console(gate).ask, command) for command in ("WAIT_CLOSE shop", "WAIT_CLOSE")]
        harness.wait_until(lambda: gate.log.since(mark).count("asks to wait_close") == 2, "both have begun")
        console.ask("WAIT_CLOSE other")
        assert cells(console, "SERVERS", "close_needed", database="shop") == [(1,)]
        assert not any(each.done() for each in waits)
        conn.run("COMMIT")
        assert [each.result(harness.WAIT_LIMIT) for each in waits] == [[{"tag": "WAIT_CLOSE"}]] * 2
        assert cells(console, "SERVERS", "database", close_needed=1) == []


def test_kill_client_ends_one_session_and_kill_ends_all(cluster):
    with start(cluster, on(cluster.primary, "shop"), on(cluster.primary, "other")) as gate:
        console = Console(gate)
        victim, *others = (gate.wire(database=name, application_name=role)
                           for name, role in (("shop", "victim"), ("shop", "spared"), ("other", "spared")))
        [(client_id, state)] = cells(console, "CLIENTS", "id state", application_name="victim")
        assert state == "idle"
        assert console.refusal(f"KILL_CLIENT {client_id}x") == "invalid client pointer supplied"
        assert console.refusal(f"KILL_CLIENT {client_id + 2**32}") == "client not found"
        console.ask(f"KILL_CLIENT {client_id}")
        assert cells(console, "CLIENTS", "id", application_name="victim") == []
        assert victim.answer(until="E").error["C"] == "57P01"
        assert [each.query("SELECT 1").one for each in others] == ["1", "1"]
        console.ask("KILL")
        assert [each.answer(until="E").error["C"] for each in others] == ["57P01", "57P01"]
        assert cells(console, "STATE", "key", value="yes") == [("paused",)]
        harness.wait_until(lambda: console.ask("SHOW SERVERS") == [], "the server connections are closed")
        console.ask("RESUME")
        assert gate.one("SELECT 1", dbname="shop") == 1
        own = wire.Wire(gate.port)
        own.prove("secret", user="admin", database="pgbouncer", application_name="own")
        [(client_id,)] = cells(console, "CLIENTS", "id", application_name="own")
        assert own.send(wire.query(f"KILL_CLIENT {client_id}")).answer(until="E").kinds == "E"


def test_set_changes_a_setting_of_pgbouncer_until_the_next_reload(cluster):
    with start(cluster, on(cluster.primary, "shop")) as gate:
        console, watcher = Console(gate), Console(gate, "watcher")
        for command, size in (("SET default_pool_size=3", 3), ("set default_pool_size TO '4';", 4), ("RELOAD", 20)):
            console.ask(command)
            assert cells(console, "DATABASES", "pool_size", name="shop") == [(size,)]
        console.ask("SET max_client_conn = 77")
        assert cells(console, "CONFIG", "value default changeable", key="max_client_conn") == [("77", "100", "yes")]
        assert gate.one("PGPOOL SHOW max_client_connections", dbname="shop") == "77"
        for setting in ("failover_command = 'true'", "listen_port = 1", "default_pool_size = many"):
            assert console.refusal(f"SET {setting}").startswith("SET failed: "), setting
        for setting in ("default_pool_size", "default_pool_size = 1 2", "default_pool_size = '1", "= 1"):
            assert console.refusal(f"SET {setting}").startswith("invalid command"), setting
        assert watcher.refusal("SET stats_users = other") == "admin access needed"
        for command in ("SET extra_float_digits = 3", "SET application_name = 'a driver''s name'"):
            assert watcher.ask(command) == [{"tag": "SET"}]
        console.ask("SET stats_users = 'watcher, other'")
        assert Console(gate, "other").ask("SHOW VERSION")


def test_an_unchanged_configuration_has_no_shutdown_and_no_socket_login(cluster):
    with start_plain(cluster) as gate:
        assert Console(gate).refusal("SHUTDOWN") == "SHUTDOWN requires console_extended_columns"
        assert Console(gate).refusal("KILL") == "a database is required"
        assert "password" in login_error(gate, host=str(gate.directory), dbname="pgbouncer", user="pgbouncer")
        assert gate.one("SELECT 1") == 1


def test_each_shutdown_waits_for_what_it_names(cluster):
    for how in ("", "WAIT_FOR_SERVERS", "wait_for_clients"):
        with start(cluster, on(cluster.primary, "shop"), shutdown_timeout=600) as gate:
            busy, idle, console = gate.wire(database="shop"), gate.wire(database="shop"), Console(gate)
            busy.query("BEGIN; SELECT 1")
            assert console.ask(f"SHUTDOWN {how}") == [{"tag": "SHUTDOWN"}]
            if how == "wait_for_clients":
                harness.wait_until(lambda: "refused" in login_error(gate, dbname="shop"), "the port is closed")
                assert idle.query("SELECT 1").one == "1"
                assert console.refusal("RESUME") == "pooler is shutting down"
                idle.close()
                console.connection.close()
            else:
                assert idle.answer(until="E").error["C"] == "57P01"
            if how:
                assert busy.query("COMMIT").tags == ["COMMIT"]
                busy.close()
            assert harness.wait_for_end(gate.process) == 0


def test_the_socket_login_is_for_the_user_that_runs_pgtorii(cluster):
    with start_plain(cluster, console_socket_login="on") as gate:
        local = {"host": str(gate.directory), "dbname": "pgbouncer", "user": "pgbouncer"}
        with gate.session(**local) as console:
            assert console.run("RECONNECT") == "RECONNECT"
            for change in ({"host": "127.0.0.1"}, {"user": "admin"}):
                assert "password" in login_error(gate, **local | change), change
            if os.geteuid() == 0:
                command = [harness.find_server_programs() / "psql", "-Xw", "-h", gate.directory, "-p", str(gate.port),
                           "-U", "pgbouncer", "-c", "SHOW VERSION", "pgbouncer"]
                log = gate.directory / "psql.log"
                harness.wait_for_end(harness.start_process(command, log, as_owner=True))
                assert "no password supplied" in log.read_text(), log.read_text()
            else:
                harness.leave_out("only root can connect as another user")
            gate.reload(console_socket_login="off")
            assert "admin access needed" in str(console.fails("08P01", "RECONNECT"))


def test_a_process_with_only_definitions_is_healthy(cluster):
    """Without any definition, the missing primary is reported. That gives the time to wait for."""
    with start(cluster, on(cluster.primary, "shop")) as gate, start(cluster) as empty:
        empty.log.wait_for("writes cannot be served", alive=empty.process)
        assert "WARNING" not in gate.log.since()
        assert "no primary" in run_verb(empty, "status").stdout
        empty.reload(database_definition0=on(cluster.primary, "shop"))
        harness.wait_until(lambda: "pgtorii_failover_blocked 0" in Web(empty).get("/metrics").text, "the event ends")
        for each in (gate, empty):
            status, check, web = run_verb(each, "status"), run_verb(each, "check"), Web(each)
            assert (status.returncode, status.stdout) == (0, "No problems.\n")
            assert check.returncode == 0 and "0 errors, 0 warnings" in check.stdout, check.stdout
            assert [web.get(path).status for path in ("/livez", "/readyz", "/readyz/instance")] == [200] * 3
            assert web.get("/api/problems").json == {"problems": [], "notices": []}


def test_check_tries_each_defined_host_and_looks_for_the_password_of_auth_user(cluster):
    closed = harness.hold_port()
    with start(cluster, on(cluster.primary, "shop", "auth_user=admin"), on(cluster.primary, "other", "auth_user=ann"),
               *(f"name=gone{number} host=127.0.0.1 port={closed}" for number in range(2))) as gate:
        check = run_verb(gate, "check")
        assert check.returncode == 1 and "1 errors, 1 warnings" in check.stdout, check.stdout
        assert f'could not connect to host "127.0.0.1", port {closed} of database "gone0"' in check.stdout
        assert 'auth_user "ann" of database "other" has no password' in check.stdout
