"""Settings and the like are on each connection as their client has made them, and nobody else finds them there."""

import contextlib
import itertools
import random
import select

import harness
import wire
from gate import Gate
from stage import expect, run

STANDBYS = 1
ONE_LINK = {"pool_mode": "transaction", "num_init_children": 1, "max_pool": 1}
MODES = ({"pool_mode": "session"}, ONE_LINK)
PLACE = "SELECT inet_server_port() FROM place"  # a read that may be balanced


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
def clients(gate: Gate, count: int = 2, **changes):
    with contextlib.ExitStack() as open_ones:
        yield [open_ones.enter_context(gate.session(**changes)) for _ in range(count)]


# Made again where the client has made them ---------------------------------------------------------------------------

WORDS = ("SELECT current_setting('default_text_search_config') FROM place", "tenant.words")
REPLICA = ("SELECT current_setting('session_replication_role') FROM place", "replica")
SET_WORDS, SET_REPLICA = "SET default_text_search_config = 'words'", "SET session_replication_role = replica"
MADE_ELSEWHERE = {
    "search_path": (["SET search_path = tenant", SET_WORDS, "SET search_path = public"], WORDS),
    "reset search_path": (["SET search_path = tenant", SET_WORDS, "RESET search_path"], WORDS),
    "local search_path": (["BEGIN", "SET LOCAL search_path = tenant", SET_WORDS, "COMMIT"], WORDS),
    "search_path, one message": ([f"SET search_path = tenant; {SET_WORDS}; SET search_path = public"], WORDS),
    "role": (["SET ROLE boss", SET_REPLICA, "RESET ROLE"], REPLICA),
    "another role": (["SET ROLE boss", SET_REPLICA, "SET ROLE weak"], REPLICA),
    "role, one message": ([f"SET ROLE boss; {SET_REPLICA}; SET ROLE NONE"], REPLICA),
    "local role": (["BEGIN", "SET LOCAL ROLE boss", SET_REPLICA, "SAVEPOINT a", "RESET ROLE", "ROLLBACK TO a",
                    "COMMIT"], REPLICA),
}


def test_settings_are_made_again_where_the_client_made_them(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate:
            for name, (changes, (question, answer)) in MADE_ELSEWHERE.items():
                with clients(gate, user="app") as (client, other):
                    for sql in changes:
                        client.run(sql)
                    for _ in range(2):
                        other.run("SET work_mem = '3MB'")
                        got = [client.one(question), client.one(f"{question} FOR UPDATE")]
                        assert got == [answer, answer], f"{name}, {mode}: {got}"
                    assert client.one("SELECT session_user") == "app"
                    client.run("RESET ALL")
                    other.run("SELECT 1")
                    assert client.one(question) != answer, name


def test_a_role_may_do_no_more_than_its_client_let_it(cluster):
    with Gate(cluster, **ONE_LINK) as gate, clients(gate, user="app") as (client, other):
        for sql in ("SET ROLE boss", "SET log_min_duration_statement = 100000", "SET ROLE weak"):
            client.run(sql)
        other.run("SELECT 1")
        assert client.one("SELECT current_user") == "weak"
        client.fails("42501", "SET log_min_duration_statement = 1")


def test_characteristics_end_with_their_reset(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate, clients(gate) as (client, other):
            client.run("SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY")
            client.run("RESET default_transaction_read_only")
            other.run("SET statement_timeout = 0")
            assert client.one("SHOW transaction_read_only") == "off"


def test_what_code_sets_is_seen_in_each_read(cluster):
    """No text and no record tells it: a standby would be asked without it."""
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
                    # What leaves nothing keeps no read from the standby.
                    for sql in (*before, "SELECT harmless()"):
                        client.run(sql)
                    assert client.one(PLACE) == cluster.standbys[0].port, f"{mode}, {before}"


def test_what_code_sets_outlives_a_message_that_fails(cluster):
    """It might have told the server a name that the session doesn't have: then the link is exchanged for another."""
    with Gate(cluster) as gate, gate.session() as client:
        client.run("SELECT log_in('5')")
        client.fails("22012", "SELECT 1/0; SET own.a = 1")
        assert client.one("SELECT current_setting('search_path') FROM place FOR UPDATE") == "tenant, public"


def test_a_long_transaction_leaves_its_link(cluster):
    """Programs set a savepoint, or the tenant, for each row."""
    each_row = ("SAVEPOINT a", "SET LOCAL shop.tenant = '1'", "SELECT set_config('work_mem', '7MB', true)")
    with Gate(cluster, **ONE_LINK) as gate, clients(gate) as (client, other):
        for end in ("COMMIT", "ROLLBACK"):
            for sql in each_row:
                client.run("BEGIN")
                client.run("SET LOCAL shop.tenant = '2'")
                for _ in range(600):
                    client.run(sql)
                client.run(end)
                other.run("SET statement_timeout = 0")
                assert client.one("SHOW work_mem") == "4MB"
                assert client.one(PLACE) == cluster.standbys[0].port


# What can't be made again --------------------------------------------------------------------------------------------

def test_a_setting_that_is_possible_no_more_is_told_once(cluster):
    told = ("SELECT 1", "BEGIN", "RESET work_mem")
    for next_one in (*told, "RESET ALL", "DISCARD ALL", "RESET default_text_search_config"):
        cluster.run("CREATE TEXT SEARCH CONFIGURATION public.gone (COPY = simple)")
        with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, clients(gate, user="app") as (client, other):
            client.run("SET work_mem = '7MB'")
            client.run("SET default_text_search_config = 'gone'")
            other.run("SELECT 1")
            cluster.run("DROP TEXT SEARCH CONFIGURATION public.gone")
            if next_one in told:
                error = client.fails("22023", next_one)
                assert "default_text_search_config" in str(error) and "reset to its default" in error.diag.message_hint
            else:
                client.run(next_one)
            for _ in range(2):
                assert client.one("SHOW default_text_search_config") == "pg_catalog.english"
                other.run("SELECT 1")
            assert client.one("SHOW work_mem") == ("4MB" if next_one.endswith("ALL") else "7MB")


def test_a_session_whose_role_is_gone_is_nobody_else(cluster):
    for way_out in ("RESET ROLE", "DISCARD ALL", "RESET SESSION AUTHORIZATION"):
        cluster.run("CREATE ROLE gone; GRANT gone TO app")
        with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, clients(gate, user="app") as (client, other):
            client.run("SET ROLE gone")
            other.run("SELECT 1")
            cluster.run("DROP ROLE gone")
            for sql in ("SELECT current_user", "RESET ALL", "SELECT 1; RESET ROLE"):
                assert "RESET ROLE" in client.fails("22023", sql).diag.message_hint
            client.run(way_out)
            assert client.one("SELECT current_user") == "app"
            other.run("SELECT 1")
            assert client.one("SELECT current_user") == "app"


def test_what_others_have_left_keeps_no_setting_away(cluster):
    """PostgreSQL lets temp_buffers be set only before a connection's first temporary table."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, clients(gate) as (client, other):
        client.run("SET temp_buffers = 200")
        other.run("CREATE TEMP TABLE t AS SELECT 1")
        other.run("DISCARD ALL")
        assert client.one("SHOW temp_buffers") == "1600kB"


# Custom settings -----------------------------------------------------------------------------------------------------

TENANT = "SELECT current_setting('shop.tenant', true) FROM place"
TOLD = ("SET LOCAL shop.tenant = '1'", "SET shop.tenant = '1'; RESET shop.tenant",
        "SELECT set_config('shop.tenant', '1', true)", "SELECT set_config('shop.tenant', name, true) FROM place",
        "SELECT set_config('shop.' || 'tenant', '1', true)",
        "SET \"Shop\".Tenant = '1'; ROLLBACK",
        "SELECT tell()", "DO $$ BEGIN PERFORM tell(); END $$", "INSERT INTO telling VALUES (1)")


def test_nobody_else_sees_the_name_of_a_custom_setting(cluster):
    for mode in MODES:
        for told in TOLD:
            with Gate(cluster, **mode) as gate:
                with gate.session() as first:
                    first.run("BEGIN")
                    first.run(told)
                    first.run("ROLLBACK")
                    assert first.one(f"{TENANT} FOR UPDATE") == "", f"{mode}, {told}"
                with gate.session() as other:
                    assert other.one(f"{TENANT} FOR UPDATE") is None, f"{mode}, {told}"
                    assert other.one(TENANT) is None, f"{mode}, {told}"


def test_a_name_is_told_behind_a_rollback_to_a_savepoint(cluster):
    """The transaction had failed, and refused all, until then."""
    with Gate(cluster, **ONE_LINK) as gate, clients(gate) as (client, other):
        for sql in ("BEGIN", "SAVEPOINT a"):
            client.run(sql)
        client.fails("22012", "SELECT 1/0")
        client.run("ROLLBACK TO a; SET LOCAL shop.tenant = '1'")
        client.run("COMMIT")
        assert other.one(f"{TENANT} FOR UPDATE") is None
        assert client.one(f"{TENANT} FOR UPDATE") == ""


def test_no_plan_keeps_the_tenant_of_another_session(cluster):
    """A function that is IMMUTABLE and reads a setting becomes a constant in the plan. On a connection of one's own
    that goes well, as long as the setting stays."""
    with Gate(cluster, **ONE_LINK, worker_threads=1) as gate:
        ones = {tenant: gate.wire(user="app") for tenant in "12"}
        for tenant, client in ones.items():
            assert client.query(f"SET shop.tenant = '{tenant}'").error is None
            assert client.ask(wire.parse("SELECT name FROM goods", "s") + wire.SYNC).kinds == "1Z"
        for _ in range(2):
            got = [client.ask(wire.bind(statement="s") + wire.execute() + wire.SYNC).rows for client in ones.values()]
            assert got == [[("one's",)], [("two's",)]]
        for client in ones.values():
            client.close()


def test_a_transaction_that_has_begun_sees_nobody_elses_name(cluster):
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
                assert other.one(TENANT) is None
                assert other.one("SELECT pg_backend_pid() + 0") != pid
                assert other.one("SHOW work_mem") == "7MB"
                names = ("transaction_isolation", "transaction_read_only", "transaction_deferrable")
                assert [other.one(f"SHOW {name}") for name in names] == ["repeatable read", "on", "on"]
                other.run("COMMIT")
                assert other.one("SHOW work_mem") == "4MB"


def test_portals_hide_no_connection_that_knows_a_name(cluster):
    """Neither that of the statement itself, nor one that its message ends."""
    tenant = wire.parse(TENANT) + wire.bind() + wire.execute() + wire.SYNC
    before = wire.parse("SHOW work_mem") + wire.bind() + wire.execute() + wire.SYNC
    for mode in MODES:
        for asked in ((tenant,), (before, wire.query(TENANT)), (before, tenant)):
            with Gate(cluster, **mode, weights=(1, 0)) as gate:
                with gate.session() as first:
                    first.run("SET shop.tenant = '1'")
                with gate.wire() as other:
                    other.query("BEGIN")
                    assert [other.ask(part).rows for part in asked][-1] == [(None,)], f"{mode}, {asked}"


def test_a_reader_of_a_transaction_sees_nobody_elses_name(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate:
            with gate.session() as first:
                first.run("SET shop.tenant = '1'")
                assert first.one(TENANT) == "1"
            with gate.session() as other:
                other.run("BEGIN")
                assert other.one("SHOW work_mem") == "4MB"  # on a standby, by a connection that knows the name
                assert other.one(TENANT) is None
                assert other.one(PLACE) == cluster.standbys[0].port
                other.run("COMMIT")


def test_nobody_sees_a_name_that_an_audit_has_brought_to_a_standby(cluster):
    with Gate(cluster, **ONE_LINK) as gate:
        with gate.session() as first:
            first.run("SELECT pg_advisory_lock(1), pg_advisory_unlock(1)")  # a question for new names parts the links
            first.run("BEGIN")  # to hold the standby's connection at the audit
            assert first.one(PLACE) == cluster.standbys[0].port
            mark = cluster.standbys[0].log.mark()
            first.run("COMMIT; SET shop.tenant = '1'; SELECT pg_advisory_lock(1), pg_advisory_unlock(1)")
            cluster.standbys[0].log.wait_for("SET shop.tenant", mark)
        with gate.session() as other:
            assert other.one(TENANT) is None


def test_sessions_with_the_same_custom_settings_share_links(cluster):
    """As a web application does, with a connection for each request."""
    for mode in MODES:
        with Gate(cluster, **mode, weights=(1, 0)) as gate:
            pids = set()
            for number in range(10):
                with gate.session() as client:
                    client.one("SELECT version()")
                    client.run("BEGIN")
                    client.run(f"SET LOCAL shop.tenant = '{number}'")
                    assert client.one(TENANT) == str(number)
                    pids.add(client.one("SELECT pg_backend_pid() + 0"))
                    client.run("COMMIT")
            assert len(pids) < 4  # a look-up may have left one


def test_a_session_sees_its_own_name_on_each_link(cluster):
    with Gate(cluster, pool_mode="transaction") as gate, clients(gate, 4) as (client, *others):
        client.run("BEGIN")
        client.run("SET LOCAL shop.tenant = '1'")
        client.run("ROLLBACK")
        pid = client.one("SELECT pg_backend_pid() + 0")
        for each in others:
            each.run("BEGIN")
            each.run("SELECT FROM place FOR SHARE")
        cluster.standbys[0].terminate(f"SELECT {pid} AS pid")  # the others hold only connections to the primary
        assert client.one(f"{TENANT} FOR SHARE") == ""
        assert client.one(TENANT) == ""
        assert client.one("SELECT pg_backend_pid() + 0") != pid


# Transactions on a standby -------------------------------------------------------------------------------------------

def test_a_standby_joins_with_the_same_characteristics(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate, gate.session() as client:
            standby = cluster.standbys[0].port
            asked = ("SELECT current_setting('transaction_isolation'), current_setting('transaction_deferrable')"
                     " FROM place")
            for begin, *shown in (
                    ("BEGIN ISOLATION LEVEL READ UNCOMMITTED", "read uncommitted", "off"),
                    ("BEGIN ISOLATION LEVEL READ UNCOMMITTED, READ WRITE, DEFERRABLE", "read uncommitted", "on"),
                    ("START TRANSACTION READ ONLY, NOT DEFERRABLE", "read committed", "off")):
                client.run(begin)
                assert client.one(PLACE) == standby
                assert client.rows(asked) == [tuple(shown)], begin
                assert [client.one(f"SHOW transaction_{name}") for name in ("isolation", "deferrable")] == shown, begin
                client.run("COMMIT AND CHAIN")
                assert client.rows(asked) == [tuple(shown)], begin
                client.run("ROLLBACK")


def test_what_a_transaction_sets_for_itself_ends_with_it(cluster):
    for mode in MODES:
        with Gate(cluster, **mode) as gate, gate.session() as client:
            client.run("BEGIN")
            client.run("SET transaction_read_only = off")
            client.run("COMMIT")
            assert client.one(PLACE) == cluster.standbys[0].port


# Databases that are wanted alone -------------------------------------------------------------------------------------

def test_idle_links_leave_a_database_that_is_wanted_alone(cluster):
    with cluster.primary.session() as own:
        own.run("SET allow_in_place_tablespaces = on")
        own.run("CREATE TABLESPACE elsewhere LOCATION ''")
    for mode in ({"pool_mode": "session"}, {"pool_mode": "transaction"}):
        with Gate(cluster, **mode, min_pool_size=1, worker_threads=2) as gate, gate.session() as client:
            client.run("CREATE DATABASE origin")
            steps = ("CREATE DATABASE copy TEMPLATE origin", "ALTER DATABASE origin RENAME TO renamed",
                     "ALTER DATABASE renamed SET TABLESPACE elsewhere", "DROP DATABASE renamed", "DROP DATABASE copy")
            for sql, database in zip(steps, ("origin", "origin", "renamed", "renamed", "copy"), strict=True):
                # The last record of SET TABLESPACE is not flushed, and its replay ends the database's sessions.
                cluster.run("CHECKPOINT")
                with clients(gate, 4, dbname=database) as others:
                    for each in others:
                        each.run("SELECT 1")
                client.run(sql)


# Notifications -------------------------------------------------------------------------------------------------------

def test_a_session_knows_its_own_notifications(cluster):
    for mode in MODES[:1] + ({"pool_mode": "transaction"},):
        with Gate(cluster, **mode) as gate, clients(gate) as (client, other):
            own = client.connection
            client.run("LISTEN news")
            client.run("NOTIFY news, 'mine'")
            client.run("BEGIN")
            client.run("SELECT pg_notify('news', 'mine, too')")
            client.run("COMMIT")
            assert [(each.pid, each.payload) for each in own.notifies] == [
                (own.info.backend_pid, "mine"), (own.info.backend_pid, "mine, too")]
            own.notifies.clear()
            other.run("NOTIFY news, 'theirs'")
            assert select.select([own], [], [], harness.WAIT_LIMIT)[0]
            own.poll()
            (told,) = own.notifies
            assert told.payload == "theirs" and told.pid != own.info.backend_pid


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
    chance = random.Random(1)
    scripts = [["SET DateStyle = 'ISO, DMY'", change] for change in (*changes, r"SET DateStyle = E'\x53QL'")]
    scripts.append(["SET DateStyle = German", read, "BEGIN", "RESET DateStyle", "SET DateStyle = SQL"])
    for _ in range(60):
        before, within, after = (chance.choices([*changes, read], k=3) for _ in range(3))
        scripts.append([*before, read, "BEGIN", *within, read, chance.choice(("COMMIT", "ROLLBACK")), *after])
    for mode in ("session", "transaction"):
        with Gate(cluster, pool_mode=mode, disable_load_balance_on_write="off") as gate:
            for script in scripts:
                with gate.wire() as client, wire.Wire(cluster.primary.port) as direct:
                    direct.log_in(user="postgres", database="postgres")
                    for sql in (*script, read):
                        assert client.query(sql).rows == direct.query(sql).rows, (mode, script)
