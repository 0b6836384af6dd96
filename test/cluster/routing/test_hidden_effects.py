"""Effects that a statement's text does not show: behind defaults, views and triggers, odd names and encodings."""

import harness
import stage as stages
import wire
from gate import Gate, is_pinned
from stage import (CACHED, COUNTER_TABLE, DIRECT, NO_CATALOG_CHECKS, ON_PRIMARY, READ, SESSIONS, TRANSACTIONS, UNCACHED,
                   check_freshness, expect, outcome, play, run)

STANDBYS = 1
prepare = stages.prepare

WRITE = "UPDATE t SET v = v + 1"

# A function's name, and a call of it up to the parenthesis.
SPELLINGS = {
    "a hyphen": ('"do-it"', 'public."do-it"'),
    "a space": ('"do it"', '"do it"'),
    "a quote": ('"do""it"', '"do""it"'),
    "a block comment": ("w", "w /* c */ "),
    "a line comment": ("w", "w -- c\n"),
    "a Unicode escape": ("w", r'U&"\0077"'),
}


def function(head: str, body: str, clauses: str = "") -> str:
    """Returns CREATE FUNCTION in PL/pgSQL. `head` is the name, the parameters and the RETURNS clause."""
    return f"CREATE FUNCTION {head} LANGUAGE plpgsql {clauses} AS $$ BEGIN {body}; END $$;"


def trigger(event: str, body: str, clauses: str = "") -> str:
    """Returns the SQL that creates a trigger for `event`, and its function."""
    return (function("fired() RETURNS trigger", f"{body}; RETURN NEW", clauses)
            + f"CREATE TRIGGER fired {event} EXECUTE FUNCTION fired();")


def test_an_implicit_currval_never_returns_another_sessions_value(cluster):
    def run_case(stage, definitions, request):
        stage.define("CREATE TABLE orders (id serial); CREATE TABLE lines (o bigint);" + definitions)
        clients = [stage.client() for _ in range(2)]
        for _ in range(4):
            orders = [outcome(client, "INSERT INTO orders DEFAULT VALUES RETURNING id") for client in clients]
            for client, own in zip(clients, orders):
                got = outcome(client, request)
                assert got in (own, "55000"), f"the client of order {own} got {got}"
            stages.wait_for_catalog(clients[0])

    current, insert = "currval('orders_id_seq')", "INSERT INTO lines DEFAULT VALUES RETURNING o"
    play(cluster, run_case, TRANSACTIONS, {
        "a default": (f"ALTER TABLE lines ALTER o SET DEFAULT {current}", insert),
        "a domain": (f"CREATE DOMAIN latest bigint DEFAULT {current}; ALTER TABLE lines ALTER o TYPE latest", insert),
        "a view": (f"CREATE VIEW latest AS SELECT {current}", "TABLE latest"),
        "a STABLE function": (function("latest() RETURNS bigint", "RETURN lastval()", "STABLE"),
                              "INSERT INTO lines VALUES (latest()) RETURNING o"),
        "a trigger": (trigger("BEFORE INSERT ON lines FOR EACH ROW", f"NEW.o := {current}"), insert),
    }, num_init_children=1, **NO_CATALOG_CHECKS)


def test_the_function_lists_do_not_vouch_for_unknown_code_behind_a_name(cluster):
    lock = "DECLARE got bool; BEGIN EXECUTE concat('SELECT pg_try_adv', 'isory_lock(7)') INTO got; RETURN got; END"
    cluster.run(function("unseen(int) RETURNS boolean", lock) + "CREATE VIEW unseen_view AS SELECT unseen(1);"
                "CREATE OPERATOR @@! (FUNCTION = unseen, RIGHTARG = int)")
    with (Gate(cluster, weights=(0, 1), write_function_list="unseen") as gate, cluster.primary.session() as holder):
        holder.run("SELECT pg_advisory_lock(7)")
        assert [gate.one(sql) for sql in ("TABLE unseen_view", "SELECT @@! 1")] == [False, False]
    cluster.run("DROP FUNCTION unseen CASCADE")


def test_refresh_inside_a_function_invalidates_cached_results(cluster):
    def run_case(stage, definitions, *more):
        stage.define(COUNTER_TABLE + "CREATE MATERIALIZED VIEW m AS TABLE t; CREATE UNIQUE INDEX ON m (v);"
                     + definitions)
        check_freshness(stage, stage.client(), stage.client(), "TABLE m", [WRITE, *more])

    refresh = function("renew() RETURNS void", "REFRESH MATERIALIZED VIEW m")
    play(cluster, run_case, DIRECT | CACHED, variants={
        "a trigger": (trigger("AFTER UPDATE ON t", "REFRESH MATERIALIZED VIEW m"),),
        "CONCURRENTLY": (trigger("AFTER UPDATE ON t", "REFRESH MATERIALIZED VIEW CONCURRENTLY m"),),
        "a function that a trigger calls": (refresh + trigger("AFTER UPDATE ON t", "PERFORM renew()"),),
        "a function": (refresh, "SELECT renew()"),
    }, **NO_CATALOG_CHECKS)


def test_a_function_that_is_never_called_pins_no_session(cluster):
    def run_case(stage, unused, logging):
        stage.define(COUNTER_TABLE + "CREATE TABLE audit (v int);" + function("unused(a text, b text) RETURNS void",
                                                                              unused)
                     + trigger("AFTER UPDATE ON t FOR EACH ROW", logging, "SECURITY DEFINER"))
        client = stage.client(user="app")
        for _ in range(3):
            run(client, WRITE)
            expect(client, "SELECT inet_server_port() FROM t", str(cluster.standbys[0].port))
        expect(client, "SHOW POOL_PINS", "")
        if "pool_mode" in stage.settings:
            assert not is_pinned(client, stage.client(user="app"), ON_PRIMARY + "SELECT pg_backend_pid() + 0")

    update, insert = "EXECUTE format('UPDATE %I SET %I = 1', a, b)", "INSERT INTO audit VALUES (NEW.v)"
    play(cluster, run_case, UNCACHED, {"a dynamic UPDATE": (update, insert)}, variants={
        "a computed setting": ("PERFORM set_config(a, b, false)", insert),
        "a dynamic trigger": (update, "EXECUTE format('INSERT INTO %I VALUES (1)', 'audit')"),
    }, worker_threads=1, **NO_CATALOG_CHECKS)


def test_a_setting_is_noticed_however_the_call_is_spelled(cluster):
    play(cluster, stages.tenants_are_isolated, DIRECT | CACHED, variants={
        kind: (function(f"{name}(s text) RETURNS text", "RETURN set_config('search_path', s, false)")
               + function("enter(s text) RETURNS text", f"RETURN {call}(s)", "STABLE"), "SELECT enter('TENANT')")
        for kind, (name, call) in SPELLINGS.items()}, **NO_CATALOG_CHECKS)


def test_a_write_is_noticed_however_the_call_is_spelled(cluster):
    play(cluster, stages.write_is_seen, DIRECT | CACHED, variants={
        kind: (function(f"{name}() RETURNS int", f"{WRITE}; RETURN 1")
               + function("wrapper() RETURNS int", f"RETURN {call}()", "STABLE"), ON_PRIMARY + "SELECT wrapper()")
        for kind, (name, call) in SPELLINGS.items()}, **NO_CATALOG_CHECKS)


def test_a_write_in_another_encoding_invalidates_cached_results(cluster):
    def run_case(stage, table, reading, writing):
        stage.define(f"CREATE TABLE {table} AS SELECT 0 AS v")
        reader, writer = stage.client(client_encoding=reading), stage.client(client_encoding=writing)
        read = wire.query(f"SELECT v FROM {table}".encode(reading))
        for value in "123":
            stages.wait_for_catalog(writer)
            stage.warm_up(reader, read)
            run(writer, wire.query(f"UPDATE {table} SET v = v + 1".encode(writing)))
            expect(reader, read, value)

    play(cluster, run_case, DIRECT | CACHED, variants={
        "a LATIN1 writer": ("bücher", "UTF8", "LATIN1"),
        "a LATIN1 reader": ("bücher", "LATIN1", "UTF8"),
        "an EUC_JP reader": ("商品", "EUC_JP", "UTF8"),
        "an SJIS writer, with a backslash as second byte": ("表", "UTF8", "SJIS"),
    }, **NO_CATALOG_CHECKS)


def test_a_write_on_a_replication_connection_invalidates_cached_results(cluster):
    def run_case(stage, *writing):
        stage.define(COUNTER_TABLE)
        check_freshness(stage, stage.client(), stage.client(replication="database"), READ, list(writing))

    play(cluster, run_case, DIRECT | CACHED,
         variants={"alone": (WRITE,), "in a transaction": ("BEGIN", WRITE, "COMMIT")},
         **NO_CATALOG_CHECKS)


def test_explain_route_hides_what_the_catalog_hides_from_the_user(cluster):
    def run_case(stage, catalog, request):
        stage.define("CREATE TABLE payroll (v int); CREATE VIEW front AS TABLE payroll;" + COUNTER_TABLE
                     + trigger("AFTER UPDATE ON t", "INSERT INTO payroll VALUES (1)")
                     + f"REVOKE SELECT ON {catalog} FROM PUBLIC")
        stage.callback(stage.define, f"GRANT SELECT ON {catalog} TO PUBLIC")
        for user, may_know in (("postgres", True), ("app", False), ("postgres", True)):
            client = stage.client(user=user)
            for _ in range(3):
                run(client, request)
                stages.wait_for_catalog(client)
            answer = client.query(f"EXPLAIN (ROUTE) {request}")
            assert answer.rows and ("payroll" in str(answer.messages)) == may_know, (user, answer.rows[-6:])

    play(cluster, run_case, SESSIONS, {
        "a view without pg_class": ("pg_class", "TABLE front"),
        "a view without pg_rewrite": ("pg_rewrite", "TABLE front"),
        "a trigger without pg_proc": ("pg_proc", WRITE),
    }, memory_cache_enabled="on", worker_threads=1, **NO_CATALOG_CHECKS)


def test_a_role_that_may_not_read_the_catalog_learns_nothing_through_its_session_user(cluster):
    def run_case(stage):
        stage.define("CREATE TABLE payroll (v int); CREATE VIEW front AS TABLE payroll;"
                     "REVOKE SELECT ON pg_rewrite FROM PUBLIC; GRANT SELECT ON pg_rewrite TO member")
        stage.callback(stage.define, "GRANT SELECT ON pg_rewrite TO PUBLIC; REVOKE SELECT ON pg_rewrite FROM member")
        client = stage.client(user="member")
        for role, may_know in (("NONE", True), ("visitor", False)):
            run(client, f"SET ROLE {role}")
            answer = client.query("EXPLAIN (ROUTE) TABLE front")
            assert answer.rows and ("payroll" in str(answer.messages)) == may_know, (role, answer.rows[-6:])

    play(cluster, run_case, SESSIONS, worker_threads=1, **NO_CATALOG_CHECKS)


def test_a_tenant_created_directly_is_looked_up_although_its_names_are_known(cluster):
    def run_case(stage):
        run(stage.direct(), "SELECT pg_advisory_lock(1)")
        client = stage.client()
        for tenant in "abc":
            stage.define(f"CREATE SCHEMA {tenant}; CREATE UNLOGGED TABLE {tenant}.scratch AS SELECT 1;"
                         + function(f"{tenant}.locks() RETURNS bool", "RETURN pg_try_advisory_lock(1)"))
            expect(client, f"SELECT {tenant}.locks()", "f")
            expect(client, f"TABLE {tenant}.scratch", "1")

    play(cluster, run_case, UNCACHED, **NO_CATALOG_CHECKS)


def test_a_name_that_is_too_long_only_in_utf8_hides_no_write(cluster):
    def run_case(stage, other):
        name = "я" * 32
        run(stage.direct(), "DROP DATABASE IF EXISTS cyrillic WITH (FORCE)",
            "CREATE DATABASE cyrillic ENCODING 'WIN1251' LOCALE 'C' TEMPLATE template0")
        client = stage.client(database="cyrillic", client_encoding="UTF8")
        run(client, f"CREATE TABLE {name} AS SELECT 1 AS v; CREATE VIEW w AS TABLE {name}; CREATE TABLE {other} ();"
            + function("f() RETURNS void", f"UPDATE {name} SET v = v + 1"))
        for value, write in enumerate(["SELECT f()", f"UPDATE {name} SET v = v + 1"] * 2, 2):
            stage.warm_up(client, "TABLE w")
            run(client, write)
            expect(client, "TABLE w", str(value))

    play(cluster, run_case, CACHED, {"alone": ("other",), "beside its prefix": ("я" * 31,)}, **NO_CATALOG_CHECKS)


def test_ddl_around_a_write_leaves_no_stale_result(cluster):
    insert = "INSERT INTO a VALUES (1)"
    writing = function("f() RETURNS trigger", "UPDATE public.t SET v = v + 1; RETURN NEW")

    def run_case(stage, definitions, read, *steps):
        stage.define(COUNTER_TABLE + "CREATE TABLE a (v int); CREATE TABLE k (v int PRIMARY KEY, w int);"
                     "INSERT INTO k VALUES (1, 1);" + definitions)
        reader, writer = stage.client(), stage.client()
        run(writer, insert, insert)
        stage.warm_up(reader, read)
        before = stage.oracle(read)
        for step in steps:
            step(stage, writer) if callable(step) else run(writer, step)
        assert stage.oracle(read) != before
        expect(reader, read, stage.oracle(read))

    def write_before_the_commit_is_reported(stage, writer):
        changer, holder = stage.client(), stage.direct()
        run(holder, "BEGIN", "LOCK k")
        run(changer, "BEGIN", "CREATE TRIGGER g AFTER INSERT ON a EXECUTE FUNCTION f()")
        changer.send(wire.query("COMMIT; BEGIN; LOCK k; COMMIT"))
        run(writer, insert)
        run(holder, "COMMIT")
        assert not changer.answer().error

    play(cluster, run_case, stages.CACHED_SESSIONS, {
        "a foreign key with disabled triggers": (
            "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES k; ALTER TABLE k DISABLE TRIGGER ALL", READ,
            "TRUNCATE k CASCADE"),
        "a new trigger": (writing, READ, write_before_the_commit_is_reported),
        "a deferred trigger whose function is replaced": (
            function("f() RETURNS trigger", "RETURN NEW")
            + "CREATE CONSTRAINT TRIGGER g AFTER INSERT ON a INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION f()",
            READ, "BEGIN", insert, writing.replace("CREATE", "CREATE OR REPLACE"), "COMMIT"),
        "a dropped primary key": ("", "SELECT w FROM k GROUP BY v", "ALTER TABLE k DROP CONSTRAINT k_pkey"),
    }, **NO_CATALOG_CHECKS)


def test_a_setting_with_a_constant_name_pins_nothing(cluster):
    def run_case(stage, request):
        stage.define(COUNTER_TABLE + function("unused(p text) RETURNS void",
                                              "EXECUTE format('SELECT set_config(%L, %L, false)', 'search_path', p)"))
        client, other = stage.client(), stage.client()
        run(client, request)
        expect(client, "SHOW work_mem", "9MB")
        expect(other, "SHOW work_mem", stage.oracle("SHOW work_mem"))
        assert not other.query("SHOW POOL_PINS").rows

    play(cluster, run_case, TRANSACTIONS, {
        "in a long batch": ("SET work_mem = '9MB';" + "INSERT INTO t VALUES (1);" * 4000,),
        "in an unused function": ("SET work_mem = '9MB'; DO $$ BEGIN END $$",),
    })


def test_set_config_without_a_lookup_shows_no_custom_setting_of_an_earlier_session():
    with harness.Cluster(0) as cluster, Gate(cluster, num_init_children=1, max_pool=1) as gate:
        backends = []
        for own, other in ("ab", "ab", "ba"):
            with gate.wire() as client:
                run(client, "BEGIN", f"SELECT set_config('app.{own}', 'x', true)")
                expect(client, f"SELECT current_setting('app.{other}', true) IS NULL", "t")
                backends.append(outcome(client, "SELECT pg_backend_pid()"))
                run(client, "COMMIT")
        assert backends[0] == backends[1]


def test_code_that_ddl_runs_implicitly_invalidates_cached_results(cluster):
    def run_case(stage, definitions, *requests):
        stage.define(COUNTER_TABLE + "CREATE TABLE other (k int PRIMARY KEY); INSERT INTO other VALUES (1);"
                     + definitions)
        reader, changer = stage.client(), stage.client()
        for each in requests:
            stage.warm_up(reader, READ)
            run(changer, each)
            expect(reader, READ, stage.oracle(READ))

    play(cluster, run_case, CACHED, variants={
        "the default of a domain": (
            function("counted() RETURNS int", f"{WRITE}; RETURN 1") + "CREATE DOMAIN d int DEFAULT counted()",
            "ALTER TABLE other ADD c d"),
        "REINDEX, from PostgreSQL 17 on": (
            function("counted() RETURNS event_trigger", "UPDATE public.t SET v = v + 1")
            + "CREATE EVENT TRIGGER e ON ddl_command_end EXECUTE FUNCTION counted()",
            "REINDEX TABLE other", "REINDEX INDEX other_pkey", "DROP EVENT TRIGGER e")}, **NO_CATALOG_CHECKS)


def test_a_call_may_be_a_cast_to_a_domain_although_functions_have_its_name(cluster):
    domain = function("w() RETURNS bool", f"{WRITE}; RETURN true") + "CREATE DOMAIN length int CHECK (w())"
    play(cluster, stages.write_is_seen, DIRECT | CACHED, variants={
        "a call": (domain, ON_PRIMARY + "SELECT length(1)"),
        "a field": (domain, ON_PRIMARY + "SELECT (1).length")}, **NO_CATALOG_CHECKS)
