"""Database names that have their own servers: routing, pool sizes, passwords, timeouts, PAUSE and moves."""

import contextlib
import re
import select
import signal
import subprocess
import time

import psycopg2

import harness
import wire
from gate import Gate
from relay import Relay
from test_console import Console

STANDBYS = 1
WHERE = "SELECT concat_ws(' ', current_setting('port'), current_database(), current_user)"
HBA = "host pgbouncer admin all trust\nhost all ann all scram-sha-256\nhost all all all trust\n"
SERVER_HBA = ("host all ann,app 127.0.0.1/32 scram-sha-256", "host all all 127.0.0.1/32 trust")
LOCK = 7
BLOCKED = f"SELECT pg_advisory_xact_lock_shared({LOCK})"
LOOKUP = "auth_user=postgres"


def prepare(cluster):
    cluster.run("CREATE ROLE ann LOGIN PASSWORD 'first'; CREATE ROLE bob LOGIN; CREATE ROLE cy LOGIN;"
                "CREATE ROLE app LOGIN PASSWORD 'first'")
    cluster.primary.run("CREATE DATABASE shop")
    cluster.primary.run("CREATE TABLE t (i int)", dbname="shop")
    cluster.primary.write_hba(*SERVER_HBA)
    cluster.wait_for_replay()


@contextlib.contextmanager
def other_cluster():
    """Yields an unrelated server whose roles and tables have the same names, but other OIDs and passwords."""
    with harness.Cluster(0) as other:
        server = other.primary
        server.run("CREATE ROLE filler; CREATE ROLE bob LOGIN; CREATE ROLE app LOGIN PASSWORD 'second';"
                   "CREATE ROLE ann LOGIN PASSWORD 'second'")
        server.run("CREATE DATABASE shop")
        server.run("CREATE TABLE filler (); CREATE TABLE t (i int)", dbname="shop")
        server.write_hba(*SERVER_HBA)
        yield server


def on(server, name: str, options: str = "", dbname: str = "shop") -> str:
    database = f"dbname={dbname}" if dbname else ""
    return f"name={name} host=127.0.0.1 port={server.port} {database} {options}"


def numbered(*definitions: str) -> dict:
    return {f"database_definition{number}": text for number, text in enumerate(definitions)}


def start(cluster, *definitions: str, is_managed: bool = False, passwords: str = "", **settings) -> Gate:
    backends = {} if is_managed else {f"backend_{name}{node}": None for node in range(len(cluster.servers))
                                      for name in ("hostname", "port", "weight", "application_name")}
    defaults = {"pool_mode": "transaction", "console_database": "pgbouncer", "admin_users": "admin",
                "enable_pool_hba": "on", "worker_threads": 2}
    return Gate(cluster, waits=is_managed, files={"pool_hba.conf": HBA, "pool_passwd": passwords},
                **defaults | backends | numbered(*definitions) | settings)


def is_silent(client: wire.Wire, seconds: float) -> bool:
    return not select.select([client.socket], [], [], seconds)[0]


def wait_for_waiting_clients(console: Console, count: int) -> None:
    harness.wait_until(lambda: sum(int(row["cl_waiting"]) for row in console.ask("SHOW POOLS")) == count,
                       f"{count} clients wait")


def wait_for_no_backend(server, condition: str) -> None:
    harness.wait_until(lambda: server.count_backends(condition) == 0, f"no backend has {condition}")


def login_error(gate: Gate, **login) -> str:
    try:
        gate.session(**login).close()
    except psycopg2.OperationalError as error:
        return str(error)
    raise AssertionError(f"the client was let in: {login}")


class Load(contextlib.ExitStack):
    """Clients whose statements stay on the server until the block ends."""

    def __init__(self, gate: Gate):
        super().__init__()
        self._gate = gate
        self._console = Console(gate)
        self._holder = self.enter_context(gate.cluster.primary.session(dbname="shop"))
        self._holder.run(f"SELECT pg_advisory_lock({LOCK})")
        self._clients = []

    def __exit__(self, failure, *rest):
        self._holder.run("SELECT pg_advisory_unlock_all()")
        if failure is None:
            for client in self._clients:
                assert not (answer := client.answer()).error, answer.error
        self._console.connection.close()
        return super().__exit__(failure, *rest)

    def add(self, count: int, **startup) -> None:
        for _ in range(count):
            self._clients.append(self.enter_context(self._gate.wire(**startup)).send(wire.query(BLOCKED)))

    def expect(self, **by_user: int) -> None:
        """Waits until exactly these statements run, and all others wait for a connection."""
        def is_reached() -> bool:
            running = dict(self._holder.rows(
                "SELECT usename, count(*) FROM pg_stat_activity WHERE wait_event = 'advisory' GROUP BY 1"))
            waiting = sum(each["state"] == "waiting" for each in self._console.ask("SHOW CLIENTS"))
            return running == by_user and waiting == len(self._clients) - sum(by_user.values())
        harness.wait_until(is_reached, f"{by_user} run")
        time.sleep(0.1)
        assert is_reached(), f"more than {by_user} run"


# Servers -------------------------------------------------------------------------------------------------------------

def test_each_name_reaches_only_its_own_server(cluster):
    primary, standby = cluster.servers
    with other_cluster() as other, start(cluster, on(primary, "shop"), on(standby, "reports"), on(other, "us")) as gate:
        for name, server in (("shop", primary), ("reports", standby), ("us", other)):
            with gate.session(dbname=name) as session:
                for sql in (WHERE, f"BEGIN; SELECT now(); {WHERE}", f"COMMIT; {WHERE}") * 3:
                    assert session.one(sql) == f"{server.port} shop postgres"
        assert gate.one("INSERT INTO t VALUES (89) RETURNING i", dbname="us") == 89
        assert [each.one("SELECT count(*) FROM t WHERE i = 89", dbname="shop") for each in (primary, other)] == [0, 1]
        with gate.session(dbname="reports") as session:
            session.fails("25006", "INSERT INTO t VALUES (1)")
        assert "no such database: postgres" in login_error(gate)


def test_the_fallback_serves_other_names(cluster):
    primary, standby = cluster.servers
    with start(cluster, on(standby, "shop"), on(primary, "*", dbname=""), denied_database_list="template1") as gate:
        assert gate.one(WHERE, dbname="shop") == f"{standby.port} shop postgres"
        assert gate.one(WHERE) == f"{primary.port} postgres postgres"
        assert 'database "absent" does not exist' in login_error(gate, dbname="absent")
        assert "no such database: template1" in login_error(gate, dbname="template1")


def test_connections_go_round_the_hosts_and_skip_one_that_is_down(cluster):
    primary, standby = cluster.servers
    port = harness.hold_port()
    hosts = f"host=127.0.0.2,127.0.0.4,127.0.0.3 port={port} dbname=shop"
    with Relay("127.0.0.2", port, primary.port), Relay("127.0.0.3", port, standby.port), \
            start(cluster, f"name=both {hosts}", f"name=first {hosts} load_balance_hosts=disable") as gate:
        for name, wanted in (("both", {primary.port, standby.port}), ("first", {primary.port})):
            with contextlib.ExitStack() as stack:
                sessions = [stack.enter_context(gate.session(dbname=name)) for _ in range(6)]
                assert {int(each.one("BEGIN; SHOW port")) for each in sessions} == wanted


def test_without_round_robin_a_pool_stays_with_the_host_that_answers(cluster):
    primary, standby = cluster.servers
    port = harness.hold_port()
    with Relay("127.0.0.3", port, standby.port), contextlib.ExitStack() as stack, \
            start(cluster, f"name=shop host=127.0.0.2,127.0.0.3 port={port} load_balance_hosts=disable") as gate:
        def port_of_new_connection() -> int:
            return int(stack.enter_context(gate.session(dbname="shop")).one("BEGIN; SHOW port"))

        assert port_of_new_connection() == standby.port
        with Relay("127.0.0.2", port, primary.port):
            assert [port_of_new_connection() for _ in range(3)] == [standby.port] * 3


def test_a_name_beside_the_managed_cluster_shares_nothing_with_it(cluster):
    with other_cluster() as other, start(cluster, on(other, "us"), is_managed=True, memory_cache_enabled="on",
                                         backend_pid_source="session") as gate:
        cluster.primary.run("CREATE TABLE origin AS SELECT text 'managed' AS v", dbname="shop")
        other.run("CREATE TABLE origin AS SELECT text 'other' AS v", dbname="shop")
        cluster.wait_for_replay()
        with gate.session(dbname="shop") as managed, gate.session(dbname="us") as defined:
            for _ in range(5):
                assert [each.one("SELECT v FROM origin") for each in (managed, defined)] == ["managed", "other"]
            assert defined.one(f"SELECT pg_terminate_backend({managed.one('SELECT pg_backend_pid()')})") is False
            assert managed.one("SELECT 1") == 1


def test_a_host_that_resolves_to_a_backend_is_not_used(cluster):
    with start(cluster, f"name=same host=127.1 port={cluster.primary.port} dbname=shop", is_managed=True,
               failover_hold_timeout=1) as gate:
        assert "failed to create a backend" in login_error(gate, dbname="same")
        gate.log.wait_for("is not used, because it leads to a backend")


def test_unused_names_cost_no_connection(cluster):
    accepted = []

    class Counter(Relay):
        def make_observer(self):
            accepted.append(1)

    with Counter(target=cluster.primary.port) as relay, \
            start(cluster, *(on(relay, f"n{number}") for number in range(1000))) as gate:
        assert gate.one("SELECT 1", dbname="n999") == 1
        count = len(accepted)
        time.sleep(2.5)  # more than two health check periods
        assert 1 <= count == len(accepted) <= 2


# Passwords -----------------------------------------------------------------------------------------------------------

def test_each_name_has_its_own_passwords(cluster):
    passwords = "server_user/app:TEXTfirst\nserver_user/us_app/app:TEXTsecond\n"
    with other_cluster() as other, start(
            cluster, on(cluster.primary, "eu", LOOKUP), on(other, "us", LOOKUP), on(other, "none"),
            on(cluster.primary, "eu_app", "user=app"), on(other, "us_app", "user=app"), passwords=passwords) as gate:
        for _ in range(2):
            for name, right, wrong in (("eu", "first", "second"), ("us", "second", "first")):
                assert gate.one("SELECT current_user", dbname=name, user="ann", password=right) == "ann"
                assert "authentication failed" in login_error(gate, dbname=name, user="ann", password=wrong)
                assert gate.one("SELECT current_user", dbname=f"{name}_app", user="bob") == "app"
        assert "authentication failed" in login_error(gate, dbname="none", user="ann", password="second")


def test_auth_query_runs_in_the_database_of_the_client_or_of_auth_dbname(cluster):
    primary = cluster.primary
    query = f'{LOOKUP} auth_query="SELECT usename, passwd FROM public.logins WHERE usename = $1"'
    primary.run("CREATE VIEW logins AS SELECT * FROM pg_shadow", dbname="shop")
    primary.run("CREATE VIEW logins AS SELECT * FROM pg_shadow WHERE false")
    with start(cluster, on(primary, "*", query, dbname=""), on(primary, "directory"),
               on(primary, "indirect", f"{query} auth_dbname=directory", dbname="postgres")) as gate:
        for _ in range(2):
            assert gate.one("SELECT current_database()", dbname="shop", user="ann", password="first") == "shop"
            assert "authentication failed" in login_error(gate, dbname="postgres", user="ann", password="first")
        assert gate.one("SELECT current_database()", dbname="indirect", user="ann", password="first") == "postgres"


def test_a_user_whom_auth_query_leaves_out_is_refused_by_every_method(cluster):
    sql = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolname <> 'app'"
    query = f'{LOOKUP} auth_query="{sql}"'
    with start(cluster, *(on(cluster.primary, name, query) for name in ("asking", "trusting"))) as gate:
        gate.write_files({"pool_hba.conf": "host asking all all password\nhost all all all trust\n"})
        gate.reload()
        assert gate.one("SELECT 1", dbname="asking", user="ann", password="first") == 1
        assert gate.one("SELECT 1", dbname="trusting", user="bob") == 1
        for name in ("asking", "trusting"):
            assert "authentication failed" in login_error(gate, dbname=name, user="app", password="first")


def test_a_row_of_auth_query_without_a_name_or_with_three_columns_refuses_the_client(cluster):
    queries = {"nameless": "NULL, rolpassword", "wide": "rolname, rolpassword, 1", "right": "rolname, rolpassword"}
    with start(cluster, *(on(cluster.primary, name,
                             f'{LOOKUP} auth_query="SELECT {columns} FROM pg_authid WHERE rolname = $1"')
                          for name, columns in queries.items())) as gate:
        assert gate.one("SELECT 1", dbname="right", user="ann", password="first") == 1
        assert "authentication failed" in login_error(gate, dbname="nameless", user="ann", password="first")
        assert "FATAL" in login_error(gate, dbname="wide", user="ann", password="first")
        gate.log.wait_for("auth_query has returned too many columns")


def test_the_password_of_one_role_opens_no_other_role(cluster):
    """The server trusts pgtorii for postgres."""
    query = f'{LOOKUP} auth_query="SELECT rolname, rolpassword FROM pg_authid WHERE rolname = \'ann\' AND $1 <> \'\'"'
    with start(cluster, on(cluster.primary, "shop", query), on(cluster.primary, "forced", f"{query} user=bob")) as gate:
        gate.write_files({"pool_hba.conf": "host all all all scram-sha-256\n"})
        gate.reload()
        assert gate.one("SELECT current_user", dbname="shop", user="ann", password="first") == "ann"
        assert "authentication failed" in login_error(gate, dbname="shop", user="postgres", password="first")
        assert gate.one("SELECT current_user", dbname="forced", user="postgres", password="first") == "bob"


def test_the_last_row_of_auth_query_counts_and_may_have_a_plain_password(cluster):
    rows = {"plain": "($1, 'first')", "last": "($1, 'other'), ($1, 'first')", "revoked": "($1, 'first'), ($1, NULL)",
            "empty": "($1, '')"}
    with start(cluster, *(on(cluster.primary, name, f'{LOOKUP} auth_query="VALUES {values}"')
                          for name, values in rows.items())) as gate:
        for name in ("plain", "last"):
            assert gate.one("SELECT current_user", dbname=name, user="ann", password="first") == "ann"
        for name, password in (("plain", "other"), ("last", "other"), ("revoked", "first"), ("empty", "first")):
            assert "authentication failed" in login_error(gate, dbname=name, user="ann", password=password)


def test_an_error_of_auth_query_does_not_keep_a_password_valid(cluster):
    cluster.primary.run("CREATE TABLE members (name text, is_banned bool);" """
        CREATE FUNCTION member(INOUT who text, OUT secret text) LANGUAGE plpgsql AS $$ DECLARE banned bool; BEGIN
            SELECT is_banned, rolpassword INTO STRICT banned, secret FROM members, pg_authid
                WHERE name = who AND rolname = who;
            IF banned THEN RAISE 'banned'; END IF;
        END $$""")
    sql = "SELECT * FROM member($1)"
    with start(cluster, on(cluster.primary, "postgres", f'{LOOKUP} auth_query="{sql}"', dbname="")) as defined, \
            start(cluster, is_managed=True, auth_user="postgres", auth_dbname="postgres", auth_query=sql) as managed:
        for gate, revocation in ((managed, "TRUNCATE members"), (defined, "TRUNCATE members"),
                                 (defined, "UPDATE members SET is_banned = true")):
            cluster.primary.run("TRUNCATE members; INSERT INTO members VALUES ('ann', false)")
            assert gate.one("SELECT 1", user="ann", password="first") == 1
            cluster.primary.run(revocation)
            assert "FATAL" in login_error(gate, user="ann", password="first")


def test_a_replaced_server_password_is_not_tried_again(cluster):
    with start(cluster, on(cluster.primary, "shop", "user=app"), passwords="server_user/app:TEXTfirst\n") as gate:
        assert gate.one("SELECT current_user", dbname="shop") == "app"
        gate.write_files({"pool_passwd": "server_user/app:TEXTmistyped\n"})
        gate.reload()
        Console(gate).ask("RECONNECT shop")
        assert "password authentication failed" in login_error(gate, dbname="shop")


def test_a_password_that_is_removed_during_a_login_admits_no_client(cluster):
    with start(cluster, on(cluster.primary, "shop"), passwords="bob:TEXTfirst\ncy:TEXTfirst\n") as gate:
        gate.write_files({"pool_hba.conf": "host all all all password\n"})
        gate.reload()
        with wire.Wire(gate.port) as removed, wire.Wire(gate.port) as kept:
            for client, user in ((removed, "bob"), (kept, "cy")):
                assert client.send(wire.start_up(user=user, database="shop")).answer(until="R").kinds == "R"
            gate.write_files({"pool_passwd": "cy:TEXTfirst\n"})
            gate.reload()
            errors = [each.ask(wire.message(b"p", b"first\0")).error for each in (removed, kept)]
            assert errors[0]["C"] == "28P01" and not errors[1], errors


def test_a_pause_of_auth_dbname_closes_the_connection_of_the_lookups(cluster):
    primary = cluster.primary
    primary.run("CREATE DATABASE directory")
    with start(cluster, on(primary, "logins", dbname="directory"),
               on(primary, "shop", f"{LOOKUP} auth_dbname=logins")) as gate, \
            gate.session(dbname="shop", user="ann", password="first") as client:
        assert primary.count_backends("datname = 'directory'") == 1
        Console(gate).ask("PAUSE logins")
        primary.run("DROP DATABASE directory")  # waits five seconds for other sessions
        assert client.one("SELECT 1") == 1


def test_reconnect_closes_the_connection_of_the_lookups(cluster):
    with start(cluster, on(cluster.primary, "shop", LOOKUP)) as gate:
        assert gate.one("SELECT 1", dbname="shop", user="ann", password="first") == 1
        lookups = "datname = 'shop' AND usename = 'postgres' AND query LIKE '%pg_authid%'"
        assert cluster.primary.count_backends(lookups) == 1
        Console(gate).ask("RECONNECT shop")
        harness.wait_until(lambda: cluster.primary.count_backends(lookups) == 0, "the connection is closed", 20)


def test_a_missing_database_does_not_keep_an_old_password_valid(cluster):
    primary = cluster.primary
    with start(cluster, on(primary, "*", f"{LOOKUP} user=bob", dbname="")) as gate, wire.Wire(gate.port) as stranger:
        assert gate.one("SELECT current_user", dbname="shop", user="ann", password="first") == "bob"
        primary.run("ALTER ROLE ann PASSWORD 'changed'")
        try:
            stranger.send(wire.start_up(user="ann", database="absent"))
            gate.log.wait_for("could not look up user")
            assert "authentication failed" in login_error(gate, dbname="shop", user="ann", password="first")
        finally:
            primary.run("ALTER ROLE ann PASSWORD 'first'")


def test_a_record_for_a_role_concerns_only_the_logins_that_reach_it(cluster):
    with start(cluster, on(cluster.primary, "plain"), on(cluster.primary, "guarded"),
               on(cluster.primary, "known", LOOKUP)) as gate:
        gate.write_files({"pool_hba.conf": "host guarded,known +cy all reject\nhost all all all trust\n"})
        gate.reload()
        assert [gate.one("SELECT 1", dbname=name, user="bob") for name in ("plain", "known")] == [1, 1]
        for name, user in (("known", "cy"), ("guarded", "cy"), ("guarded", "bob")):
            assert "pool_hba.conf" in login_error(gate, dbname=name, user=user)


# Sizes ---------------------------------------------------------------------------------------------------------------

def test_a_pool_is_a_name_and_a_user(cluster):
    primary = cluster.primary
    with start(cluster, on(primary, "big", "pool_size=4"), on(primary, "small", "pool_size=2"), on(primary, "usual"),
               default_pool_size=3, num_init_children=1, max_pool=1, user_definition0="name=cy pool_size=1") as gate, \
            Load(gate) as load:
        load.add(5, database="big", user="bob")
        load.expect(bob=4)
        load.add(3, database="small", user="bob")
        load.add(2, database="big", user="cy")
        load.expect(bob=6, cy=1)
        for zone in ("UTC", "CET", "EST", "Japan", "Iran"):
            load.add(1, database="usual", TimeZone=zone)
        load.expect(bob=6, cy=1, postgres=3)


def test_the_limits_of_a_name_and_of_a_user_span_their_pools(cluster):
    primary = cluster.primary
    with start(cluster, on(primary, "one"), on(primary, "two"), on(primary, "narrow", "max_db_connections=3"),
               user_definition0="name=bob max_user_connections=3") as gate:
        for first, second in (("one", "two"), ("two", "one")):  # the second time, idle connections are in the way
            with Load(gate) as load:
                load.add(3, database=first, user="bob")
                load.expect(bob=3)
                load.add(3, database=second, user="bob")
                load.add(2, database="narrow", user="cy")
                load.expect(bob=3, cy=2)
                load.add(2, database="narrow")
                load.expect(bob=3, cy=2, postgres=1)
            harness.wait_until(lambda: primary.count_backends("usename = 'bob'") <= 3, "bob has three connections")


def test_the_reserve_opens_after_a_wait_and_closes_with_its_connections(cluster):
    with start(cluster, on(cluster.primary, "shop", "pool_size=2 reserve_pool_size=2"), reserve_pool_timeout="1h",
               connection_life_time=1) as gate:
        for timeout, running in (("1h", 2), ("50ms", 4), ("1h", 2)):
            gate.reload(reserve_pool_timeout=timeout)
            with Load(gate) as load:
                load.add(6, database="shop", user="bob")
                load.expect(bob=running)
            wait_for_no_backend(cluster.primary, "usename = 'bob'")
            time.sleep(1.2)  # one more sweep


def test_a_reload_resizes_a_pool(cluster):
    with start(cluster, on(cluster.primary, "shop", "pool_size=1")) as gate, Load(gate) as load:
        load.add(4, database="shop")
        load.expect(postgres=1)
        gate.reload(**numbered(on(cluster.primary, "shop", "pool_size=3")))
        load.expect(postgres=3)


# Settings ------------------------------------------------------------------------------------------------------------

def test_two_names_of_a_database_have_their_own_settings(cluster):
    primary = cluster.primary
    with start(cluster, on(primary, "one", 'set.search_path="a, b"'), on(primary, "two")) as gate, \
            gate.session(dbname="one") as one, gate.session(dbname="two") as two:
        for sql in ("SHOW search_path", "RESET ALL; SHOW search_path"):
            assert [one.one(sql), two.one(sql)] == ["a, b", '"$user", public']


def test_no_client_goes_on_with_the_settings_of_an_outdated_definition(cluster):
    def defined(path: str) -> dict:
        return numbered(*(on(cluster.primary, mode, f"pool_mode={mode} set.search_path={path}") for mode in modes))

    modes = ("transaction", "session")
    with start(cluster, **defined("old")) as gate, gate.wire(database="transaction") as shared, \
            gate.wire(database="session") as bound:
        assert shared.query("BEGIN; SHOW search_path").one == bound.query("SHOW search_path").one == "old"
        gate.reload(**defined("new"))
        assert shared.query("COMMIT").tags == ["COMMIT"]
        assert shared.answer().error["C"] == "57P01"
        assert bound.query("SHOW search_path").one == "old"  # as its connection has it
        assert [gate.one("SHOW search_path", dbname=mode) for mode in modes] == ["new", "new"]


def test_client_idle_limit_spares_a_client_that_has_a_connection(cluster):
    with start(cluster, on(cluster.primary, "shop"), on(cluster.primary, "bound", "pool_mode=session"),
               client_idle_limit=2) as gate, gate.wire(database="bound") as bound, \
            gate.wire(database="shop") as writer:
        assert writer.query("BEGIN; SELECT 1").status == "T"
        with gate.wire(database="shop") as idle:
            assert idle.answer().error["C"] == "57000"
        assert writer.query("COMMIT").tags == ["COMMIT"] and bound.query("SELECT 1").one == "1"


def test_transaction_timeout_covers_the_request_that_begins_the_transaction(cluster):
    with start(cluster, on(cluster.primary, "shop"), transaction_timeout=1) as gate:
        unfinished = wire.parse("INSERT INTO t VALUES (5)") + wire.bind() + wire.execute() + wire.FLUSH
        for request in (wire.query("BEGIN; SELECT pg_sleep(600)"), wire.query("SELECT pg_sleep(600)"), unfinished):
            with gate.wire(database="shop") as client:
                assert "transaction_timeout" in client.send(request).answer().error["D"]


def test_a_shutdown_resumes_only_the_managed_cluster(cluster):
    with other_cluster() as other:
        for pauses in (["PAUSE"], ["PAUSE crm", "PAUSE postgres"]):
            with start(cluster, on(other, "crm"), is_managed=True) as gate, gate.wire() as managed, \
                    gate.wire(database="crm") as defined:
                console = Console(gate)
                for pause in pauses:
                    console.ask(pause)
                managed.send(wire.query("SELECT 1"))
                defined.send(wire.query("INSERT INTO t VALUES (1)"))
                wait_for_waiting_clients(console, 2)
                console.connection.close()
                gate.process.terminate()
                assert defined.answer(until="E").error["C"] == "57P01"
                assert managed.answer().one == "1"
                managed.close()
                harness.wait_for_end(gate.process)
            assert other.one("SELECT count(*) FROM t", dbname="shop") == 0


def test_server_fast_close_may_be_turned_on_after_the_change(cluster):
    with start(cluster, on(cluster.primary, "shop", "set.work_mem=1MB"), on(cluster.primary, "other"),
               pool_mode="session") as gate, gate.wire(database="shop") as shop, gate.wire(database="other") as other:
        assert shop.query("SELECT 1").one == other.query("SELECT 1").one == "1"
        Console(gate).ask("RECONNECT other")
        gate.reload(server_fast_close="on", **numbered(on(cluster.primary, "shop", "set.work_mem=2MB")))
        assert shop.answer().error["C"] == other.answer().error["C"] == "57P01"


def test_timeouts_apply_to_a_write_whose_client_has_left(cluster):
    sql = "INSERT INTO t SELECT 1 FROM pg_sleep(600)"
    running = f"query = '{sql}' AND state = 'active'"
    with start(cluster, on(cluster.primary, "shop"), user_definition0="name=postgres query_timeout=3",
               user_definition1="name=cy transaction_timeout=3") as gate:
        cluster.primary.run("GRANT INSERT ON t TO cy", dbname="shop")
        for user, first in (("postgres", "SELECT 1"), ("cy", "BEGIN; SELECT 1"), ("cy", "SELECT 1")):
            with gate.wire(database="shop", user=user) as client:
                client.query(first)
                client.send(wire.query(sql))
                harness.wait_until(lambda: cluster.primary.count_backends(running) == 1, "the write runs")
            wait_for_no_backend(cluster.primary, running)


def test_timeouts_end_only_the_sessions_of_their_user(cluster):
    with start(cluster, on(cluster.primary, "shop"), user_definition0="name=bob query_timeout=1",
               user_definition1="name=cy transaction_timeout=1") as gate, gate.wire(database="shop") as patient, \
            gate.wire(database="shop", user="bob") as bob, gate.wire(database="shop", user="bob") as idle, \
            gate.wire(database="shop", user="cy") as cy:
        assert idle.query("BEGIN; SELECT 1").status == cy.query("BEGIN; SELECT 1").status == "T"
        patient.send(wire.query("SELECT pg_sleep(2.5)"))
        assert "query_timeout" in bob.query("SELECT pg_sleep(600)").error["D"]
        assert "transaction_timeout" in cy.answer().error["D"]
        wait_for_no_backend(cluster.primary, "query = 'SELECT pg_sleep(600)' AND state = 'active'")
        assert not patient.answer().error and idle.query("COMMIT").tags == ["COMMIT"]


# PAUSE and moves -----------------------------------------------------------------------------------------------------

def test_a_paused_name_moves_to_a_new_server_with_its_clients(cluster):
    passwords = "server_user/shop/app:TEXTfirst\n"
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop", "user=app"), on(cluster.primary, "stays"),
                                         passwords=passwords) as gate, gate.wire(database="shop") as client:
        other.run("ALTER DATABASE shop RENAME TO shop2; ALTER DATABASE shop2 SET TimeZone = 'Japan'")
        console = Console(gate)
        zone = client.query("SHOW TimeZone").one
        client.query("SET work_mem = '7MB'")
        assert not client.ask(wire.parse(WHERE, "kept"), wire.SYNC).error
        console.ask("PAUSE shop")
        assert gate.one(WHERE, dbname="stays") == f"{cluster.primary.port} shop postgres"
        client.send(wire.bind(statement="kept"), wire.execute(), wire.SYNC)
        with wire.Wire(gate.port) as late:
            late.send(wire.start_up(user="bob", database="shop"))
            gate.write_files({"pool_passwd": passwords.replace("first", "second")})
            gate.reload(**numbered(on(other, "shop", "user=app", dbname="shop2")))
            assert is_silent(client, seconds=0.2)
            console.ask("RESUME shop")
            assert client.answer().one == f"{other.port} shop2 app"
            assert not late.answer().error and late.query(WHERE).one == f"{other.port} shop2 app"
        assert [client.query(f"SHOW {name}").one for name in ("work_mem", "TimeZone")] == ["7MB", zone]
        assert gate.one("SHOW TimeZone", dbname="shop") == "Japan"


def test_a_prepared_statement_gets_the_types_of_the_new_server(cluster):
    cluster.primary.run("CREATE TYPE mood AS ENUM ('calm')", dbname="shop")
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop")) as gate, \
            gate.wire(database="shop") as client:
        other.run("CREATE TYPE mood AS ENUM ('calm')", dbname="shop")
        assert not client.ask(wire.parse("SELECT mood 'calm' = $1", "s"), wire.describe_statement("s"), wire.SYNC).error
        for server in (cluster.primary, other):
            gate.reload(**numbered(on(server, "shop")))
            assert client.ask(wire.bind("calm", statement="s"), wire.execute(), wire.SYNC).one == "t"


def test_a_request_that_was_queued_before_a_pause_waits_for_its_end(cluster):
    primary = cluster.primary
    with start(cluster, on(primary, "shop"), on(primary, "busy"), max_user_connections=1) as gate, \
            gate.wire(database="shop") as writer, gate.wire(database="busy") as holder:
        console = Console(gate)
        holder.query("BEGIN; SELECT 1")
        writer.send(wire.query("INSERT INTO t VALUES (93)"))
        harness.wait_until(lambda: any(each["state"] == "waiting" for each in console.ask("SHOW CLIENTS")), "it waits")
        console.ask("PAUSE shop")
        holder.query("COMMIT")
        assert holder.query("SELECT count(*) FROM t WHERE i = 93").one == "0"
        console.ask("RESUME shop")
        assert writer.answer().tags == ["INSERT 0 1"]


def test_the_catalog_of_the_old_server_is_not_used_for_the_new_one(cluster):
    function = "CREATE FUNCTION f() RETURNS text LANGUAGE sql AS $$SELECT {}$$"
    cluster.primary.run(function.format("text 'x'"), dbname="shop")
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop"), catalog_check_interval="1h") as gate, \
            gate.session(dbname="shop") as caller, gate.session(dbname="shop") as bystander:
        other.run(function.format("set_config('work_mem', '9MB', false)"), dbname="shop")
        assert [caller.one("SELECT f()") for _ in range(3)] == ["x"] * 3
        gate.reload(**numbered(on(other, "shop")))
        assert caller.one("SELECT f()") == "9MB"
        assert [bystander.one("SHOW work_mem"), caller.one("SHOW work_mem")] == ["4MB", "9MB"]


def test_an_open_transaction_ends_on_the_old_server(cluster):
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop")) as gate, \
            gate.session(dbname="shop") as session, gate.wire(database="shop") as listener:
        listener.query("LISTEN news")
        session.run("BEGIN; INSERT INTO t VALUES (90)")
        gate.reload(**numbered(on(other, "shop")))
        assert gate.one(WHERE, dbname="shop") == f"{other.port} shop postgres"
        assert session.one(WHERE) == f"{cluster.primary.port} shop postgres" and session.run("COMMIT") == "COMMIT"
        assert session.one(WHERE) == f"{other.port} shop postgres"
        assert cluster.primary.one("SELECT count(*) FROM t WHERE i = 90", dbname="shop") == 1
        assert listener.answer().error["S"] == "FATAL"  # it would miss the notifications of the new server


def test_in_session_pooling_a_session_stays_on_the_old_server(cluster):
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop"), pool_mode="session") as gate, \
            gate.session(dbname="shop") as session:
        before = session.one(WHERE)
        gate.reload(**numbered(on(other, "shop")))
        assert gate.one(WHERE, dbname="shop") == f"{other.port} shop postgres"
        assert [session.one(WHERE) for _ in range(2)] == [before] * 2


def test_a_login_that_waits_for_a_server_is_held_by_a_pause_and_follows_the_move(cluster):
    passwords = "server_user/shop/app:TEXTfirst\n"
    port = harness.hold_port()
    with other_cluster() as other, \
            start(cluster, f"name=shop host=127.0.0.1 port={port} user=app", passwords=passwords) as gate, \
            wire.Wire(gate.port) as client:
        console = Console(gate)
        client.send(wire.start_up(user="bob", database="shop"))
        time.sleep(0.5)  # for its first attempt
        console.ask("PAUSE shop")
        with Relay(port=port, target=cluster.primary.port):
            assert is_silent(client, seconds=1.5)  # enough for another attempt
            gate.write_files({"pool_passwd": passwords.replace("first", "second")})
            gate.reload(**numbered(on(other, "shop", "user=app")))
            console.ask("RESUME shop")
            assert not client.answer().error and client.query(WHERE).one == f"{other.port} shop app"


def test_a_login_waits_for_the_server_of_its_lookup(cluster):
    with other_cluster() as other, start(cluster, on(other, "*", LOOKUP, dbname="")) as gate, \
            wire.Wire(gate.port) as client:
        assert "auth_query failed" in login_error(gate, dbname="absent", user="ann", password="second")
        other.stop()
        client.send(wire.start_up(user="bob", database="shop"))
        time.sleep(2.5)  # for three attempts
        other.start()
        assert not client.answer().error


def test_a_move_under_load_fails_no_transaction(cluster):
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop", "pool_size=3")) as gate:
        script = gate.directory / "script.sql"
        script.write_text("BEGIN;\nINSERT INTO t VALUES (91);\nSELECT count(*) FROM t WHERE i = 0;\nEND;\n")
        counts = [lambda each=each: each.one("SELECT count(*) FROM t WHERE i = 91", dbname="shop")
                  for each in (cluster.primary, other)]
        command = [cluster.programs / "pgbench", "-n", "-f", script, "-h", "127.0.0.1", "-p", str(gate.port), "-U",
                   "postgres", "-c", "5", "-j", "5", "-t", "150", "-R", "150", "shop"]
        runs = [subprocess.Popen([*command, *more], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
                for more in (["-M", "prepared"], ["-C"])]
        harness.wait_until(lambda: counts[0]() > 20, "the load runs")
        console = Console(gate)
        console.ask("PAUSE shop")
        before = counts[0]()
        gate.reload(**numbered(on(other, "shop", "pool_size=3")))
        console.ask("RESUME shop")
        for run in runs:
            output = run.communicate(timeout=harness.WAIT_LIMIT)[0]
            assert run.returncode == 0 and re.search(r"processed: 750/750", output), output
        assert [each() for each in counts] == [before, 1500 - before]


def test_a_request_is_not_sent_to_the_server_of_an_outdated_definition(cluster):
    primary, standby = cluster.servers
    for changed in ((on(primary, "*", dbname=""), on(standby, "shop")), (on(primary, "*", "user=bob", dbname=""),),
                    (on(primary, "another"),)):
        with start(cluster, on(primary, "*", dbname="")) as gate, gate.wire(database="shop") as client:
            console = Console(gate)
            console.ask("PAUSE")
            client.send(wire.query("INSERT INTO t VALUES (92)"))
            gate.reload(**numbered(*changed))
            console.ask("RESUME")
            assert "definition of the database has changed" in client.answer().error["D"]
    assert primary.one("SELECT count(*) FROM t WHERE i = 92", dbname="shop") == 0


def test_a_reload_that_points_a_name_elsewhere_does_not_end_its_pause(cluster):
    primary, fallback = cluster.primary, on(cluster.primary, "*", dbname="")
    with other_cluster() as other:
        for before, after in (((fallback,), (fallback, on(other, "shop"))), ((fallback,), (on(other, "shop"),)),
                              ((fallback,), (on(other, "another"),)), ((), (on(other, "shop"),))):
            with start(cluster, *before, is_managed=not before) as gate, gate.wire(database="shop") as client:
                client.query("INSERT INTO t VALUES (0)")  # so that the next one needs no catalog lookup
                console = Console(gate)
                console.ask("PAUSE shop")
                client.send(wire.query("INSERT INTO t VALUES (95)"))
                wait_for_waiting_clients(console, 1)
                gate.reload(**numbered(*after))
                assert "definition of the database has changed" in client.answer().error["D"]
    with start(cluster, is_managed=True, database_alias_list="web:shop") as gate, gate.wire(database="web") as client:
        console = Console(gate)
        console.ask("PAUSE web")
        client.send(wire.query("SELECT 1"))
        gate.reload(database_alias_list="web:postgres")
        assert is_silent(client, 0.5)
        console.ask("RESUME web")
        assert client.answer().one == "1"
    assert primary.one("SELECT count(*) FROM t WHERE i = 95", dbname="shop") == 0


def test_the_console_covers_a_transaction_on_the_servers_that_its_name_had_before_a_reload(cluster):
    fallback = on(cluster.primary, "*", dbname="")
    with other_cluster() as other:
        own = on(other, "shop")
        for before, after, server in (((fallback,), (fallback, own), cluster.primary), ((), (own,), cluster.primary),
                                      ((own,), (), other)):
            for command, is_first in (("PAUSE", True), ("PAUSE", False), ("WAIT_CLOSE", False), ("KILL", False)):
                with start(cluster, *before, is_managed=fallback not in before) as gate, \
                        gate.wire(database="shop") as client, gate.wire(database="pgbouncer", user="admin") as console:
                    client.query("BEGIN; INSERT INTO t VALUES (94)")
                    if is_first:
                        assert is_silent(console.send(wire.query(f"{command} shop")), 0.2)
                    gate.reload(**{"database_definition0": None} | numbered(*after))
                    if not is_first:
                        console.send(wire.query(f"{command} shop"))
                    if command == "KILL":
                        assert client.answer().error["C"] == "57P01"
                    else:
                        assert is_silent(console, 0.3), (command, is_first, before)
                        assert client.query("ROLLBACK").tags == ["ROLLBACK"]
                    assert console.answer().error is None
                    wait_for_no_backend(server, "state = 'idle in transaction'")


def test_a_resume_does_not_overtake_a_reload(cluster):
    with other_cluster() as other, start(cluster, on(cluster.primary, "shop")) as gate, \
            gate.wire(database="shop") as client:
        console, directory = Console(gate), gate.conf.parent
        client.query(WHERE)
        console.ask("PAUSE shop")
        client.send(wire.query(WHERE))
        gate.reload(secret_refresh_command=f"while [ -e {directory}/slow ]; do sleep 0.1; done")
        (directory / "slow").touch()
        gate.write_conf(**numbered(on(other, "shop")))
        mark = gate.log.mark()
        gate.process.send_signal(signal.SIGHUP)
        gate.log.wait_for("reload config files", mark)
        console.ask("RESUME shop")
        assert is_silent(client, 0.3)
        (directory / "slow").unlink()
        assert client.answer().one == f"{other.port} shop postgres"


def test_a_pause_may_outlast_failover_hold_timeout():
    for is_managed in (False, True):
        with harness.Cluster(0) as own:
            definitions = () if is_managed else (on(own.primary, "postgres", dbname=""),)
            with start(own, *definitions, is_managed=is_managed, failover_hold_timeout=5) as gate, \
                    gate.wire() as client:
                console = Console(gate)
                client.query("SELECT 1")
                console.ask("PAUSE postgres")
                own.primary.stop()
                client.send(wire.query("SELECT 2"))
                time.sleep(7 if is_managed else 0)
                console.ask("RESUME postgres")
                own.primary.start()
                assert client.answer().one == "2"


def test_a_paused_database_can_be_renamed(cluster):
    primary = cluster.primary
    primary.run("CREATE DATABASE sw")
    managed = {"is_managed": True, "auth_user": "postgres", "auth_dbname": "sw", "role_check_period": 1,
               "auth_query": "SELECT usename, passwd FROM pg_shadow WHERE usename = $1"}
    for definitions, settings in (((on(primary, "sw", LOOKUP, dbname=""),), {}), ((), managed)):
        with start(cluster, *definitions, **settings) as gate, \
                gate.session(dbname="sw", user="ann", password="first") as session:
            if not definitions:
                primary.wait_for_backends("application_name = 'pgtorii role check'")
            console = Console(gate)
            old = session.one("SELECT oid FROM pg_database WHERE datname = current_database()")
            console.ask("PAUSE sw")
            wait_for_no_backend(primary, "datname = 'sw'")
            primary.run(f"ALTER DATABASE sw RENAME TO sw_{old}")
            primary.run("CREATE DATABASE sw")
            console.ask("RESUME sw")
            assert session.one("SELECT oid FROM pg_database WHERE datname = current_database()") != old


def test_drop_database_closes_the_idle_connections_of_other_names(cluster):
    primary = cluster.primary
    primary.run("CREATE DATABASE doomed")
    with start(cluster, on(primary, "doomed", LOOKUP, dbname=""), on(primary, "admin")) as gate:
        assert gate.one("SELECT 1", dbname="doomed", user="ann", password="first") == 1
        with gate.session(dbname="admin") as session:
            assert session.run("DROP DATABASE doomed") == "DROP DATABASE"
