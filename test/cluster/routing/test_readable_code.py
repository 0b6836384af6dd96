"""DO blocks and dynamic SQL whose statements are known need no check on the server, and hide no effect."""

import stage as stages
from gate import Gate
from server_cost import Meter
from stage import (CACHED, CACHED_TRANSACTIONS, COUNTER_TABLE, DIRECT, NO_CATALOG_CHECKS, ON_PRIMARY, READ, SESSIONS,
                   TRANSACTIONS, UNCACHED, expect, play, run)

STANDBYS = 1
prepare = stages.prepare

WRITE = "UPDATE t SET v = v + 1"
LOG = "CREATE TABLE log (v int CHECK (v > 0), id int GENERATED ALWAYS AS IDENTITY, at timestamptz DEFAULT now());"
ENTER = "CREATE FUNCTION enter(s text) RETURNS text LANGUAGE sql AS $$SELECT set_config('search_path', s, false)$$;"


def function(body: str, clauses: str = "") -> str:
    """Returns the SQL that creates f(name), which returns the variable r."""
    return (f"CREATE FUNCTION f(name text) RETURNS int LANGUAGE plpgsql {clauses}"
            f" AS $$DECLARE r int; BEGIN {body}; RETURN r; END$$;")


def trigger(table: str, event: str, body: str) -> str:
    return (f"CREATE FUNCTION on_{table}() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body}; RETURN NEW; END$$;"
            f"CREATE TRIGGER fired AFTER {event} ON {table} FOR EACH ROW EXECUTE FUNCTION on_{table}('log');")


def costs_no_check(stage, definitions, request):
    stage.define(COUNTER_TABLE + definitions)
    meter = Meter(stage)
    client = stage.client(user="app")
    cost = meter.steady_cost(lambda: meter.run(client, request))
    assert not cost.statements, cost


# EXECUTE of a constant -----------------------------------------------------------------------------------------------

def test_execute_of_a_constant_costs_no_check(cluster):
    play(cluster, costs_no_check, UNCACHED, {
        "a read": (function("EXECUTE 'SELECT v FROM t WHERE v > $1' INTO r USING 0"), "SELECT f('')"),
    }, variants={"two writes": (function(f"EXECUTE '{WRITE};' || $q${WRITE}$q$"), "SELECT f('')")})


def test_execute_of_a_constant_moves_no_read_to_a_standby_or_into_the_cache(cluster):
    def run_case(stage):
        stage.define(function("EXECUTE 'SELECT 1' INTO r", "IMMUTABLE"))
        client = stage.client()
        stage.warm_up(client, "SELECT 1")
        assert not any(stage.is_hit(client, "SELECT f('')") for _ in range(stages.READ_COUNT))
        run(client, "BEGIN READ ONLY")
        expect(client, "SELECT inet_server_port()", str(cluster.standbys[0].port))
        expect(client, "SELECT inet_server_port() * f('')", str(cluster.primary.port))

    play(cluster, run_case, stages.CACHED_SESSIONS, weights=(0, 1), **NO_CATALOG_CHECKS)


def test_clients_that_run_code_return_to_their_connections_and_so_need_no_reset(cluster):
    cluster.run("CREATE FUNCTION public.own_process() RETURNS int LANGUAGE plpgsql"
                " AS 'BEGIN RETURN pg_backend_pid(); END'")
    with Gate(cluster, pool_mode="transaction", worker_threads=1, weights=(1, 0), **NO_CATALOG_CHECKS) as gate, \
            gate.wire() as first, gate.wire() as second:
        clients, call = (first, second), "SELECT public.own_process()"
        first.query(call)  # reads the catalog
        processes = [client.query(f"BEGIN; {call}").one for client in clients]
        for client in clients:
            client.query("COMMIT")
        assert [client.query(call).one for client in clients * 3] == processes * 3


# DO ------------------------------------------------------------------------------------------------------------------

def test_a_block_costs_no_check(cluster):
    play(cluster, costs_no_check, UNCACHED, {"a write": ("", f"DO $$BEGIN {WRITE}; END$$")}, variants={
        "a call and a handler": (function("r := 1"), "DO $$BEGIN PERFORM f(''); EXCEPTION WHEN others THEN END$$"),
        "the extended protocol": ("", (f"DO 'BEGIN {WRITE}; END' LANGUAGE plpgsql",))})


def test_a_block_invalidates_only_the_results_of_its_tables(cluster):
    def run_case(stage):
        stage.define(COUNTER_TABLE + LOG)
        client, block = stage.client(), f"DO $$BEGIN {WRITE}; END$$"
        stages.check_freshness(stage, client, stage.client(), READ, [block])
        stage.warm_up(client, "TABLE log")
        run(client, block)
        assert stage.is_hit(client, "TABLE log")

    play(cluster, run_case, stages.CACHED_SESSIONS, **NO_CATALOG_CHECKS)


def test_state_that_a_block_leaves_through_other_code_stays_with_its_session(cluster):
    call = (ENTER, "DO $$BEGIN PERFORM enter('TENANT'); END$$")
    play(cluster, stages.tenants_are_isolated, DIRECT | UNCACHED | CACHED_TRANSACTIONS, {"a function": call}, variants={
        "a trigger": (ENTER + "CREATE TABLE door (s text);" + trigger("door", "INSERT", "PERFORM enter(NEW.s)"),
                      "DO $$BEGIN INSERT INTO door VALUES ('TENANT'); END$$"),
        "another search_path": ("CREATE SCHEMA x; SET search_path = x;" + ENTER + "RESET search_path;"
                                "CREATE FUNCTION enter(s text) RETURNS text LANGUAGE sql AS 'SELECT s';",
                                "SET search_path = x; DO $$BEGIN PERFORM enter('TENANT'); END$$"),
    }, **NO_CATALOG_CHECKS)
    play(cluster, stages.tenants_are_isolated, UNCACHED, {"trusted functions": call}, pin_unknown_functions="trust")


# format() and the quoting functions ----------------------------------------------------------------------------------

def test_quoted_names_cost_no_check(cluster):
    insert = "EXECUTE format('INSERT INTO %I.%I VALUES ($1)', TG_TABLE_SCHEMA, TG_ARGV[0]) USING NEW.v"
    play(cluster, costs_no_check, UNCACHED, {"a trigger": (LOG + trigger("t", "UPDATE", insert), WRITE)}, variants={
        "a column": (function("EXECUTE 'SELECT ' || quote_ident(name) || ' FROM t' INTO r"), "SELECT f('v')"),
        "an update": (function("EXECUTE format('UPDATE %I SET v = %L', name, 2)"), "SELECT f('t')"),
        "a read beside a trigger that sets": (ENTER + trigger("t", "UPDATE", "PERFORM enter('s1')")
                                              + function("EXECUTE format('TABLE %I', name) INTO r"), "SELECT f('t')")})


def test_a_write_to_a_computed_table_invalidates_cached_results(cluster):
    play(cluster, stages.write_is_seen, DIRECT | CACHED, {
        "an update": (function("EXECUTE format('UPDATE %I SET v = v + 1', name)"), "SELECT f('t')"),
    }, variants={
        "a view that writes": (f"CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS '{WRITE} RETURNING v';"
                               "CREATE VIEW w AS SELECT bump();" + function("EXECUTE format('TABLE %I', name) INTO r"),
                               "SELECT f('w')"),
    }, **NO_CATALOG_CHECKS)


def read_of_computed_name(query: str) -> str:
    return (f"CREATE OR REPLACE FUNCTION g(name text) RETURNS text STABLE LANGUAGE plpgsql"
            f" AS $$DECLARE r record; BEGIN EXECUTE format('{query}', name, reverse('eulav_tsal')) INTO r;"
            " RETURN r; END$$;")


def test_a_computed_name_may_be_that_of_a_sequence(cluster):
    """A standby's sequence is ahead by the values that the primary has logged in advance."""
    def run_case(stage):
        stage.define(COUNTER_TABLE + "CREATE SEQUENCE s; SELECT nextval('s')")
        client = stage.client()
        for query in ("TABLE %I", "SELECT * FROM public.%I", "SELECT q.* FROM %I q WHERE xmin IS NOT NULL",
                      "SELECT %2$I FROM %1$I", "SELECT log_cnt FROM %I", "SELECT n FROM %I q (n) WHERE n > 0",
                      "SELECT * FROM %I, t WHERE v = 1", "SELECT * FROM %I, generate_series(1, 1) AS n WHERE n = 1",
                      "SELECT * FROM (SELECT 1 AS n, * FROM %I) q WHERE n = 1"):
            run(client, read_of_computed_name(query))
            cluster.wait_for_replay()
            stages.reads(client, "SELECT g('s')", stage.oracle("SELECT g('s')"), query)
        for query in ("SELECT v FROM %I", "SELECT count(*) * 1 FROM %I", "SELECT * FROM %I WHERE v = 1",
                      "SELECT a.v FROM %I a JOIN t USING (v)"):
            run(client, read_of_computed_name(query))
            cluster.wait_for_replay()
            expect(client, "SELECT inet_server_port() WHERE g('t') = '(1)'", str(cluster.standbys[0].port), query)

    play(cluster, run_case, SESSIONS, weights=(0, 1), **NO_CATALOG_CHECKS)


def test_a_computed_name_may_be_that_of_a_view_that_needs_the_primary(cluster):
    def run_case(stage, definitions):
        stage.define(COUNTER_TABLE + "CREATE SEQUENCE s;" + read_of_computed_name("SELECT v FROM %I"))
        cluster.wait_for_replay()
        client, port = stage.client(), "SELECT inet_server_port() WHERE g('{}') IS NOT NULL"
        expect(client, port.format("t"), str(cluster.standbys[0].port))
        run(client, definitions)
        cluster.wait_for_replay()
        expect(client, port.format("w"), str(cluster.primary.port))

    play(cluster, run_case, SESSIONS | TRANSACTIONS, {
        "a session's lock": ("CREATE VIEW w AS SELECT pg_try_advisory_lock(1) AS v",),
    }, variants={
        "a transaction's lock": ("CREATE VIEW w AS SELECT pg_try_advisory_xact_lock(1) AS v",),
        "a sequence": ("CREATE VIEW w AS SELECT last_value AS v FROM s",),
        "a sequence in a function": ("CREATE FUNCTION n() RETURNS bigint STABLE LANGUAGE sql"
                                     " AS 'SELECT last_value FROM s'; CREATE VIEW w AS SELECT n() AS v",),
    }, weights=(0, 1), **NO_CATALOG_CHECKS)


def test_a_computed_name_may_be_that_of_a_new_or_temporary_view(cluster):
    def run_case(stage, kind):
        stage.define(COUNTER_TABLE + function("EXECUTE format('TABLE %I', name) INTO r"))
        client, other = stage.client(), stage.client()
        run(client, *["SELECT f('t')"] * 3,
            f"CREATE {kind} VIEW w AS SELECT length(set_config('work_mem', '777kB', false))", "SELECT f('t')",
            "SELECT f('w')", "DROP VIEW w")
        for where in ("", ON_PRIMARY):
            expect(other, where + "SHOW work_mem", stage.oracle("SHOW work_mem"))
            expect(client, where + "SHOW work_mem", "777kB")

    play(cluster, run_case, SESSIONS | TRANSACTIONS, {"permanent": ("",), "temporary": ("TEMP",)}, **NO_CATALOG_CHECKS)


def test_frequent_ddl_does_not_read_the_code_of_all_relations_each_time(cluster):
    def run_case(stage):
        columns = ",".join(f"c{n} int DEFAULT 0" for n in range(1000))
        stage.define(COUNTER_TABLE + function("EXECUTE format('TABLE %I', name) INTO r")
                     + "".join(f"CREATE TABLE wide{n} ({columns});" for n in range(4)))
        client, other = stage.client(), stage.client()
        mark = cluster.primary.log.mark()
        for n in range(20):
            run(client, f"CREATE TABLE new{n} ()", "SELECT f('t')")
        assert 0 < len(cluster.primary.statements(mark, "pgtorii: any_relation")) < 10
        run(client, "CREATE VIEW w AS SELECT length(set_config('work_mem', '777kB', false))", "SELECT f('w')")
        for where in ("", ON_PRIMARY):
            expect(other, where + "SHOW work_mem", stage.oracle("SHOW work_mem"))
            expect(client, where + "SHOW work_mem", "777kB")

    play(cluster, run_case, SESSIONS | TRANSACTIONS, catalog_wait_timeout="10s", **NO_CATALOG_CHECKS)
