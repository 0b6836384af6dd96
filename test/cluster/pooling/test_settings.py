"""A session's settings follow it to each server connection, and no other session sees them."""

import contextlib
import itertools
import random
import select

import harness
import wire
from gate import Gate
from stage import expect, run

STANDBYS = 1
POOL_OF_ONE = {"pool_mode": "transaction", "num_init_children": 1, "max_pool": 1}
MODES = ({"pool_mode": "session"}, POOL_OF_ONE)
PORT_QUERY = "SELECT inet_server_port() FROM place"  # a read that may be balanced


def prepare(cluster):
    cluster.run("CREATE SCHEMA tenant; CREATE TEXT SEARCH CONFIGURATION tenant.words (COPY = simple);"
                "CREATE ROLE boss SUPERUSER; CREATE ROLE weak; CREATE ROLE app LOGIN; GRANT boss, weak TO app;"
                "GRANT USAGE ON SCHEMA tenant TO app;"
                "CREATE TABLE place (name text); INSERT INTO place VALUES ('here'); GRANT ALL ON place TO public;"
                "CREATE FUNCTION tell() RETURNS text VOLATILE LANGUAGE plpgsql AS"
                " $$ BEGIN RETURN set_config('shop.tenant', '1', true); END $$;"
                "CREATE FUNCTION before_row() RETURNS trigger LANGUAGE plpgsql AS"
                " $$ BEGIN PERFORM tell(); RETURN NEW; END $$; CREATE TABLE telling (a int);"
                "CREATE TRIGGER telling BEFORE INSERT ON telling FOR EACH ROW EXECUTE FUNCTION before_row();"
                "CREATE FUNCTION harmless() RETURNS int VOLATILE LANGUAGE sql AS 'SELECT 1';"
                "CREATE FUNCTION log_in(tenant text) RETURNS text VOLATILE LANGUAGE plpgsql AS $$ BEGIN"
                " PERFORM set_config('search_path', 'tenant, public', false);"
                " RETURN set_config('shop.tenant', tenant, false); END $$;"
                "CREATE VIEW logged_in AS SELECT log_in('5');"
                "CREATE FUNCTION tenant() RETURNS text IMMUTABLE LANGUAGE plpgsql AS"
                " $$ BEGIN RETURN current_setting('shop.tenant'); END $$;"
                "CREATE TABLE goods (tenant text, name text);"
                "INSERT INTO goods VALUES ('1', 'one''s'), ('2', 'two''s');"
                "GRANT SELECT ON goods TO app; ALTER TABLE goods ENABLE ROW LEVEL SECURITY;"
                "CREATE POLICY own ON goods USING (tenant = tenant())")


@contextlib.contextmanager
def open_sessions(gate: Gate, count: int = 2, **changes):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(gate.session(**changes)) for _ in range(count)]


# Replay under the original role and search_path ----------------------------------------------------------------------

SEARCH_CONFIG = ("SELECT current_setting('default_text_search_config') FROM place", "tenant.words")
REPLICA_ROLE = ("SELECT current_setting('session_replication_role') FROM place", "replica")
SET_SEARCH_CONFIG, SET_REPLICA = "SET default_text_search_config = 'words'", "SET session_replication_role = replica"
CONTEXT_DEPENDENT = {
    "search_path": (["SET search_path = tenant", SET_SEARCH_CONFIG, "SET search_path = public"], SEARCH_CONFIG),
    "reset search_path": (["SET search_path = tenant", SET_SEARCH_CONFIG, "RESET search_path"], SEARCH_CONFIG),
    "local search_path": (["BEGIN", "SET LOCAL search_path = tenant", SET_SEARCH_CONFIG, "COMMIT"], SEARCH_CONFIG),
    "search_path, one message": ([f"SET search_path = tenant; {SET_SEARCH_CONFIG}; SET search_path = public"],
                                 SEARCH_CONFIG),
    "role": (["SET ROLE boss", SET_REPLICA, "RESET ROLE"], REPLICA_ROLE),
    "another role": (["SET ROLE boss", SET_REPLICA, "SET ROLE weak"], REPLICA_ROLE),
    "role, one message": ([f"SET ROLE boss; {SET_REPLICA}; SET ROLE NONE"], REPLICA_ROLE),
    "local role": (["BEGIN", "SET LOCAL ROLE boss", SET_REPLICA, "SAVEPOINT a", "RESET ROLE", "ROLLBACK TO a",
                    "COMMIT"], REPLICA_ROLE),
}


def test_settings_are_replayed_under_their_original_role_and_search_path(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate:
            for name, (changes, (read, answer)) in CONTEXT_DEPENDENT.items():
                with open_sessions(gate, user="app") as (client, other):
                    for sql in changes:
                        client.run(sql)
                    for _ in range(2):
                        other.run("SET work_mem = '3MB'")
                        got = [client.one(read), client.one(f"{read} FOR UPDATE")]
                        assert got == [answer, answer], f"{name}, {mode}: {got}"
                    assert client.one("SELECT session_user") == "app"
                    client.run("RESET ALL")
                    other.run("SELECT 1")
                    assert client.one(read) != answer, name


def test_a_replay_leaves_no_privileges_of_an_earlier_role(cluster):
    with Gate(cluster, **POOL_OF_ONE) as gate, open_sessions(gate, user="app") as (client, other):
        for sql in ("SET ROLE boss", "SET log_min_duration_statement = 100000", "SET ROLE weak"):
            client.run(sql)
        other.run("SELECT 1")
        assert client.one("SELECT current_user") == "weak"
        client.fails("42501", "SET log_min_duration_statement = 1")


def test_reset_undoes_set_session_characteristics(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate, open_sessions(gate) as (client, other):
            client.run("SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY")
            client.run("RESET default_transaction_read_only")
            other.run("SET statement_timeout = 0")
            assert client.one("SHOW transaction_read_only") == "off"


def test_settings_changed_by_a_function_apply_to_each_read(cluster):
    """pgtorii cannot record these settings from the statement, so a read on a standby would lack them."""
    tenant = "SELECT current_setting('shop.tenant', true), current_setting('search_path'), name FROM place"
    for mode in ({"pool_mode": "session"}, {"pool_mode": "transaction"}):
        with Gate(cluster, **mode) as gate:
            for before in ([], ["SET work_mem = '7MB'", "SET search_path = public"]):
                for log_in in (["SELECT log_in('5')"], ["BEGIN", "SELECT log_in('5')", "COMMIT"],
                               ["SELECT * FROM logged_in"]):
                    with gate.session() as client:
                        for sql in (*before, *log_in):
                            client.run(sql)
                        for _ in range(2):
                            seen = client.rows(tenant)
                            assert seen == [("5", "tenant, public", "here")], f"{mode}, {before}, {log_in}: {seen}"
                            assert client.rows(f"{tenant} FOR UPDATE") == [("5", "tenant, public", "here")]
                with gate.session() as client:
                    # After a function that leaves no state, reads still go to the standby.
                    for sql in (*before, "SELECT harmless()"):
                        client.run(sql)
                    assert client.one(PORT_QUERY) == cluster.standbys[0].port, f"{mode}, {before}"


def test_settings_changed_by_a_function_survive_a_failed_query(cluster):
    """The failed query may have defined a custom setting that the session lacks, which is a reason to replace the
    server connection."""
    with Gate(cluster) as gate, gate.session() as client:
        client.run("SELECT log_in('5')")
        client.fails("22012", "SELECT 1/0; SET own.a = 1")
        assert client.one("SELECT current_setting('search_path') FROM place FOR UPDATE") == "tenant, public"


def test_a_long_transaction_does_not_pin_its_session(cluster):
    """Applications may run SAVEPOINT or SET LOCAL for each row, hundreds of times in one transaction."""
    each_row = ("SAVEPOINT a", "SET LOCAL shop.tenant = '1'", "SELECT set_config('work_mem', '7MB', true)")
    with Gate(cluster, **POOL_OF_ONE) as gate, open_sessions(gate) as (client, other):
        for end in ("COMMIT", "ROLLBACK"):
            for sql in each_row:
                client.run("BEGIN")
                client.run("SET LOCAL shop.tenant = '2'")
                for _ in range(600):
                    client.run(sql)
                client.run(end)
                other.run("SET statement_timeout = 0")
                assert client.one("SHOW work_mem") == "4MB"
                assert client.one(PORT_QUERY) == cluster.standbys[0].port


# Settings that cannot be replayed ------------------------------------------------------------------------------------

def test_a_setting_that_has_become_invalid_is_reported_once(cluster):
    failing = ("SELECT 1", "BEGIN", "RESET work_mem")
    for next_sql in (*failing, "RESET ALL", "DISCARD ALL", "RESET default_text_search_config"):
        cluster.run("CREATE TEXT SEARCH CONFIGURATION public.gone (COPY = simple)")
        with Gate(cluster, **POOL_OF_ONE, weights=(1, 0)) as gate, open_sessions(gate, user="app") as (client, other):
            client.run("SET work_mem = '7MB'")
            client.run("SET default_text_search_config = 'gone'")
            other.run("SELECT 1")
            cluster.run("DROP TEXT SEARCH CONFIGURATION public.gone")
            if next_sql in failing:
                error = client.fails("22023", next_sql)
                assert "default_text_search_config" in str(error) and "reset to its default" in error.diag.message_hint
                if next_sql == "BEGIN":
                    client.fails("25P02", "SELECT 1")
                    client.run("ROLLBACK")
            else:
                client.run(next_sql)
            for _ in range(2):
                assert client.one("SHOW default_text_search_config") == "pg_catalog.english"
                other.run("SELECT 1")
            assert client.one("SHOW work_mem") == ("4MB" if next_sql.endswith("ALL") else "7MB")


def test_a_session_whose_role_was_dropped_fails_until_it_resets_the_role(cluster):
    for reset in ("RESET ROLE", "DISCARD ALL", "RESET SESSION AUTHORIZATION"):
        cluster.run("CREATE ROLE gone; GRANT gone TO app")
        with Gate(cluster, **POOL_OF_ONE, weights=(1, 0)) as gate, open_sessions(gate, user="app") as (client, other):
            client.run("SET ROLE gone")
            other.run("SELECT 1")
            cluster.run("DROP ROLE gone")
            for sql in ("SELECT current_user", "RESET ALL", "SELECT 1; RESET ROLE"):
                assert "RESET ROLE" in client.fails("22023", sql).diag.message_hint
            client.run(reset)
            assert client.one("SELECT current_user") == "app"
            other.run("SELECT 1")
            assert client.one("SELECT current_user") == "app"


def test_temp_buffers_is_replayed_after_another_session_used_temporary_tables(cluster):
    """PostgreSQL lets temp_buffers be set only before a connection's first temporary table."""
    with Gate(cluster, **POOL_OF_ONE, weights=(1, 0)) as gate, open_sessions(gate) as (client, other):
        client.run("SET temp_buffers = 200")
        other.run("CREATE TEMP TABLE t AS SELECT 1")
        other.run("DISCARD ALL")
        assert client.one("SHOW temp_buffers") == "1600kB"


# Custom settings -----------------------------------------------------------------------------------------------------

READ_TENANT = "SELECT current_setting('shop.tenant', true) FROM place"
DEFINE_CUSTOM_SETTING = ("SET LOCAL shop.tenant = '1'", "SET shop.tenant = '1'; RESET shop.tenant",
                         "SELECT set_config('shop.tenant', '1', true)",
                         "SELECT set_config('shop.tenant', name, true) FROM place",
                         "SELECT set_config('shop.' || 'tenant', '1', true)",
                         "SET \"Shop\".Tenant = '1'; ROLLBACK",
                         "SELECT tell()", "DO $$ BEGIN PERFORM tell(); END $$", "INSERT INTO telling VALUES (1)")


def test_other_sessions_do_not_see_the_name_of_a_custom_setting(cluster):
    for mode in MODES:
        for sql in DEFINE_CUSTOM_SETTING:
            with Gate(cluster, **mode) as gate:
                with gate.session() as first:
                    first.run("BEGIN")
                    first.run(sql)
                    first.run("ROLLBACK")
                    assert first.one(f"{READ_TENANT} FOR UPDATE") == "", f"{mode}, {sql}"
                with gate.session() as other:
                    assert other.one(f"{READ_TENANT} FOR UPDATE") is None, f"{mode}, {sql}"
                    assert other.one(READ_TENANT) is None, f"{mode}, {sql}"


def test_a_custom_setting_after_a_rollback_to_a_savepoint_is_tracked(cluster):
    """The transaction is aborted when the query begins, but the SET after ROLLBACK TO still runs."""
    with Gate(cluster, **POOL_OF_ONE) as gate, open_sessions(gate) as (client, other):
        for sql in ("BEGIN", "SAVEPOINT a"):
            client.run(sql)
        client.fails("22012", "SELECT 1/0")
        client.run("ROLLBACK TO a; SET LOCAL shop.tenant = '1'")
        client.run("COMMIT")
        assert other.one(f"{READ_TENANT} FOR UPDATE") is None
        assert client.one(f"{READ_TENANT} FOR UPDATE") == ""


def test_no_plan_keeps_the_tenant_of_another_session(cluster):
    """An IMMUTABLE function that reads a setting becomes a constant in the plan. That is harmless on a dedicated
    connection, as long as the setting does not change."""
    with Gate(cluster, **POOL_OF_ONE, worker_threads=1) as gate:
        by_tenant = {tenant: gate.wire(user="app") for tenant in "12"}
        for tenant, client in by_tenant.items():
            assert client.query(f"SET shop.tenant = '{tenant}'").error is None
            assert client.ask(wire.parse("SELECT name FROM goods", "s") + wire.SYNC).kinds == "1Z"
        for _ in range(2):
            got = [client.ask(wire.bind(statement="s") + wire.execute() + wire.SYNC).rows
                   for client in by_tenant.values()]
            assert got == [[("one's",)], [("two's",)]]
        for client in by_tenant.values():
            client.close()


def test_an_open_transaction_sees_no_custom_setting_of_another_session(cluster):
    at_once = ("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY, DEFERRABLE",)
    later = ("BEGIN ISOLATION LEVEL REPEATABLE READ, READ WRITE", "BEGIN READ ONLY, DEFERRABLE")
    for mode, begin in itertools.product(MODES, (at_once, later)):
        with Gate(cluster, **mode, weights=(1, 0)) as gate:
            with gate.session() as first:
                first.run("SET shop.tenant = '1'")
                pid = first.one("SELECT pg_backend_pid() + 0")
            with gate.session() as other:
                for part in begin:
                    other.run(part)
                other.run("SET LOCAL work_mem = '7MB'")
                assert other.one(READ_TENANT) is None
                assert other.one("SELECT pg_backend_pid() + 0") != pid
                assert other.one("SHOW work_mem") == "7MB"
                names = ("transaction_isolation", "transaction_read_only", "transaction_deferrable")
                assert [other.one(f"SHOW {name}") for name in names] == ["repeatable read", "on", "on"]
                other.run("COMMIT")
                assert other.one("SHOW work_mem") == "4MB"


def test_a_transaction_keeps_the_snapshot_of_set_config_despite_a_foreign_custom_setting(cluster):
    call = "SELECT set_config('search_path', 'public', false)"
    begin = "BEGIN ISOLATION LEVEL REPEATABLE READ"
    cluster.run("CREATE TABLE growing (a int); GRANT SELECT ON growing TO public; CREATE ROLE strict LOGIN;"
                "ALTER ROLE strict SET default_transaction_isolation = serializable")
    starts = (("app", (begin, call)), ("app", (f"{begin}; {call}",)), ("strict", ("BEGIN", call)))
    for mode, (user, start) in itertools.product(MODES, starts):
        with Gate(cluster, **mode, weights=(1, 0)) as gate:
            with gate.session(user=user) as first:
                first.run(call)  # fills the catalog cache
                first.run("SET shop.tenant = '1'")
            with gate.session(user=user) as other:
                for each in start:
                    other.run(each)
                cluster.run("INSERT INTO growing VALUES (1)")
                assert other.one(READ_TENANT) is None
                assert other.one("SELECT count(*) FROM growing") == 0, (mode, start)
        cluster.run("DELETE FROM growing")


def test_portals_do_not_keep_a_connection_that_has_a_foreign_custom_setting(cluster):
    """Covers the statement's own portal, and an earlier portal that the statement closes."""
    tenant = wire.parse(READ_TENANT) + wire.bind() + wire.execute() + wire.SYNC
    before = wire.parse("SHOW work_mem") + wire.bind() + wire.execute() + wire.SYNC
    for mode in MODES:
        for requests in ((tenant,), (before, wire.query(READ_TENANT)), (before, tenant)):
            with Gate(cluster, **mode, weights=(1, 0)) as gate:
                with gate.session() as first:
                    first.run("SET shop.tenant = '1'")
                with gate.wire() as other:
                    other.query("BEGIN")
                    assert [other.ask(part).rows for part in requests][-1] == [(None,)], f"{mode}, {requests}"


def test_a_transaction_on_a_standby_sees_no_custom_setting_of_another_session(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate:
            with gate.session() as first:
                first.run("SET shop.tenant = '1'")
                assert first.one(READ_TENANT) == "1"
            with gate.session() as other:
                other.run("BEGIN")
                assert other.one("SHOW work_mem") == "4MB"  # on a standby connection that has shop.tenant defined
                assert other.one(READ_TENANT) is None
                assert other.one(PORT_QUERY) == cluster.standbys[0].port
                other.run("COMMIT")


def test_a_custom_setting_replayed_on_a_standby_for_a_state_check_does_not_leak(cluster):
    with Gate(cluster, **POOL_OF_ONE) as gate:
        with gate.session() as first:
            # Have pgtorii look these functions up now: a catalog lookup later would release the session's connections.
            first.run("SELECT pg_advisory_lock(1), pg_advisory_unlock(1)")
            first.run("BEGIN")  # holds the standby's connection during the state check
            assert first.one(PORT_QUERY) == cluster.standbys[0].port
            mark = cluster.standbys[0].log.mark()
            first.run("COMMIT; SET shop.tenant = '1'; SELECT pg_advisory_lock(1), pg_advisory_unlock(1)")
            cluster.standbys[0].log.wait_for("SET shop.tenant", mark)
        with gate.session() as other:
            assert other.one(READ_TENANT) is None


def test_sessions_with_the_same_custom_settings_share_connections(cluster):
    """The client connects for each request, as a web application does."""
    for mode in MODES:
        with Gate(cluster, **mode, weights=(1, 0)) as gate:
            pids = set()
            for number in range(10):
                with gate.session() as client:
                    client.one("SELECT version()")
                    client.run("BEGIN")
                    client.run(f"SET LOCAL shop.tenant = '{number}'")
                    assert client.one(READ_TENANT) == str(number)
                    pids.add(client.one("SELECT pg_backend_pid() + 0"))
                    client.run("COMMIT")
            assert len(pids) < 4  # a catalog lookup may have opened an extra connection


def test_a_custom_setting_is_defined_for_its_session_on_each_connection(cluster):
    with Gate(cluster, pool_mode="transaction") as gate, open_sessions(gate, 4) as (client, *others):
        client.run("BEGIN")
        client.run("SET LOCAL shop.tenant = '1'")
        client.run("ROLLBACK")
        pid = client.one("SELECT pg_backend_pid() + 0")
        for each in others:
            each.run("BEGIN")
            each.run("SELECT FROM place FOR SHARE")
        cluster.standbys[0].terminate(f"SELECT {pid} AS pid")  # the others hold only connections to the primary
        assert client.one(f"{READ_TENANT} FOR SHARE") == ""
        assert client.one(READ_TENANT) == ""
        assert client.one("SELECT pg_backend_pid() + 0") != pid


# Transactions on a standby -------------------------------------------------------------------------------------------

def test_a_transaction_has_the_same_characteristics_on_a_standby(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate, gate.session() as client:
            standby = cluster.standbys[0].port
            read = ("SELECT current_setting('transaction_isolation'), current_setting('transaction_deferrable')"
                    " FROM place")
            for begin, *shown in (
                    ("BEGIN ISOLATION LEVEL READ UNCOMMITTED", "read uncommitted", "off"),
                    ("BEGIN ISOLATION LEVEL READ UNCOMMITTED, READ WRITE, DEFERRABLE", "read uncommitted", "on"),
                    ("START TRANSACTION READ ONLY, NOT DEFERRABLE", "read committed", "off")):
                client.run(begin)
                assert client.one(PORT_QUERY) == standby
                assert client.rows(read) == [tuple(shown)], begin
                assert [client.one(f"SHOW transaction_{name}") for name in ("isolation", "deferrable")] == shown, begin
                client.run("COMMIT AND CHAIN")
                assert client.rows(read) == [tuple(shown)], begin
                client.run("ROLLBACK")


def test_setting_transaction_read_only_does_not_pin_the_session(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate, gate.session() as client:
            client.run("BEGIN")
            client.run("SET transaction_read_only = off")
            client.run("COMMIT")
            assert client.one(PORT_QUERY) == cluster.standbys[0].port


# Commands that need exclusive access to a database -------------------------------------------------------------------

def test_idle_connections_are_closed_for_exclusive_access_to_their_database(cluster):
    with cluster.primary.session() as admin:
        admin.run("SET allow_in_place_tablespaces = on")
        admin.run("CREATE TABLESPACE elsewhere LOCATION ''")
    for mode in ({"pool_mode": "session"}, {"pool_mode": "transaction"}):
        with Gate(cluster, **mode, min_pool_size=1, worker_threads=2) as gate, gate.session() as client:
            client.run("CREATE DATABASE origin")
            steps = ("CREATE DATABASE copy TEMPLATE origin", "ALTER DATABASE origin RENAME TO renamed",
                     "ALTER DATABASE renamed SET TABLESPACE elsewhere", "DROP DATABASE renamed", "DROP DATABASE copy")
            for sql, database in zip(steps, ("origin", "origin", "renamed", "renamed", "copy"), strict=True):
                # The last record of SET TABLESPACE is not flushed, and its replay ends the database's sessions.
                cluster.run("CHECKPOINT")
                with open_sessions(gate, 4, dbname=database) as others:
                    for each in others:
                        each.run("SELECT 1")
                client.run(sql)


# Notifications -------------------------------------------------------------------------------------------------------

def test_a_sessions_own_notifications_carry_its_process_id(cluster):
    for mode in MODES[:1] + ({"pool_mode": "transaction"},):
        with Gate(cluster, **mode) as gate, open_sessions(gate) as (client, other):
            connection = client.connection
            client.run("LISTEN news")
            client.run("NOTIFY news, 'mine'")
            client.run("BEGIN")
            client.run("SELECT pg_notify('news', 'mine, too')")
            client.run("COMMIT")
            assert [(each.pid, each.payload) for each in connection.notifies] == [
                (connection.info.backend_pid, "mine"), (connection.info.backend_pid, "mine, too")]
            connection.notifies.clear()
            other.run("NOTIFY news, 'theirs'")
            assert select.select([connection], [], [], harness.WAIT_LIMIT)[0]
            connection.poll()
            (notification,) = connection.notifies
            assert notification.payload == "theirs" and notification.pid != connection.info.backend_pid


def test_a_replayed_date_style_keeps_no_part_of_an_earlier_one(cluster):
    read = "SELECT date '2020-02-04'"
    for mode in ("session", "transaction"):
        with Gate(cluster, pool_mode=mode, disable_load_balance_on_write="off") as gate, gate.wire() as client:
            run(client, "SET DateStyle = German", read, f"PREPARE s AS {read}")
            run(client, "RESET DateStyle", "SET DateStyle = SQL")
            expect(client, read, "02/04/2020")
            expect(client, "EXECUTE s", "02/04/2020")


def test_a_date_style_is_the_same_on_every_server(cluster):
    read = "SELECT current_setting('DateStyle'), inet_server_port()"
    cases = (("'SQL, default'",), ("'default, DMY'",), ("'German, default'", "SQL"), ("'default, German'", "SQL"),
             ("ISO /* default */",), ("ISO /* us-east-1 */",))
    with Gate(cluster, disable_load_balance_on_write="off") as gate:
        for values in cases:
            settings = [f"SET DateStyle = {each}" for each in ("Postgres, YMD", *values)]
            with gate.wire() as client, wire.Wire(cluster.standbys[0].port) as direct:
                run(client, *settings)
                run(direct.log_in(user="postgres", database="postgres"), *settings)
                assert client.query(read).rows == direct.query(read).rows, values


def test_any_sequence_of_date_styles_is_the_same_on_every_server(cluster):
    read = "SELECT current_setting('DateStyle')"
    values = ("''", "' '", "SQL", "German", "PostgreSQL", "'ISO, DMY'", "YMD", "Europe", "US", "'German, default'",
              "DEFAULT")
    changes = ["RESET DateStyle", "SELECT set_config('DateStyle', '', false)",
               *(f"SET {scope} DateStyle = {value}" for scope in ("", "LOCAL") for value in values)]
    rng = random.Random(1)
    scripts = [["SET DateStyle = 'ISO, DMY'", change] for change in (*changes, r"SET DateStyle = E'\x53QL'")]
    scripts.append(["SET DateStyle = German", read, "BEGIN", "RESET DateStyle", "SET DateStyle = SQL"])
    for _ in range(60):
        before, within, after = (rng.choices([*changes, read], k=3) for _ in range(3))
        scripts.append([*before, read, "BEGIN", *within, read, rng.choice(("COMMIT", "ROLLBACK")), *after])
    for mode in ("session", "transaction"):
        with Gate(cluster, pool_mode=mode, disable_load_balance_on_write="off") as gate:
            for script in scripts:
                with gate.wire() as client, wire.Wire(cluster.primary.port) as direct:
                    direct.log_in(user="postgres", database="postgres")
                    for sql in (*script, read):
                        assert client.query(sql).rows == direct.query(sql).rows, (mode, script)
