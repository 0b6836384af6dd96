"""The syntax, settings, functions and privileges that PostgreSQL 16 to 18 have added, tested on version 18."""

import harness
import postgres_versions
import stage as stages
from stage import (CACHED, COUNTER_TABLE, DIRECT, ON_PRIMARY, PINNING, READ, READ_COUNT, TENANTS, TOO_DEEP,
                   TRANSACTIONS, UNCACHED, Stage, ask, expect, outcome, play, reads, reset_applies, revoke_is_seen, run,
                   state_is_private, tenant_function, tenants_are_isolated, write_is_seen)

prepare = stages.prepare


def make_cluster() -> harness.Cluster:
    return postgres_versions.cluster(18, 2)


# Newer grammar -------------------------------------------------------------------------------------------------------

JSON_TABLE = """CREATE TABLE t AS SELECT 1 AS id, text '{}' AS j;"""
DOCUMENTS = """
CREATE TABLE doc AS SELECT '7' AS tenant, 'of seven' AS body;
ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON doc USING (tenant = current_setting('app.tenant', true));
CREATE FUNCTION login_as(j jsonb) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.tenant', j->>'t', false) $$;
"""
SET_ROLE = "set_config('role', 'seller', false)"
ROLE_PROBE = ("SELECT current_user", "seller", "member")  # a query, its result in the session, and in others
STATEFUL_CASES = {
    "what a policy reads": (DOCUMENTS, "SELECT login_as(json_object('t':7 returning jsonb))", "SELECT body FROM doc",
                            "of seven", ""),
    "a role": ("", f"SELECT {SET_ROLE} WHERE '1' IS JSON", *ROLE_PROBE),
    "an advisory lock": (JSON_TABLE, "SELECT pg_try_advisory_lock(id) FROM t WHERE j IS JSON OBJECT AND id = 1",
                         "SELECT pg_try_advisory_xact_lock(1)", "t", "f"),
    "a temporary table": ("", "SELECT * INTO TEMP tt FROM json_table('[4]', '$[*]' COLUMNS (n int PATH '$'))",
                          "SELECT * FROM tt", "4", "42P01"),
}


def test_a_statement_in_new_syntax_leaks_no_state(cluster):
    play(cluster, state_is_private, DIRECT | UNCACHED | PINNING, STATEFUL_CASES)


def test_set_config_in_new_syntax_does_not_leak(cluster):
    play(cluster, state_is_private, DIRECT | TRANSACTIONS, variants={
        "by the extended protocol": ("", (f"SELECT {SET_ROLE} WHERE $1::text IS JSON", "1"), *ROLE_PROBE),
        "within SQL/JSON": ("", f"SELECT json_array({SET_ROLE})", *ROLE_PROBE),
        "in words of version 18": (JSON_TABLE, f"UPDATE t SET id = 1 RETURNING WITH (OLD AS o) {SET_ROLE}",
                                   *ROLE_PROBE),
    })


def test_reset_all_after_new_syntax_stays_in_effect(cluster):
    play(cluster, reset_applies, DIRECT | UNCACHED | PINNING, {"RESET ALL": ("SELECT 1_0; RESET ALL",)})


def test_a_reset_by_name_or_after_version_18_syntax_stays_in_effect(cluster):
    play(cluster, reset_applies, DIRECT | TRANSACTIONS, variants={
        "by their names": ("SELECT '1' IS JSON; RESET app.u; RESET search_path",),
        "in words of version 18": ("UPDATE t SET v = v RETURNING WITH (OLD AS o) o.v; RESET ALL",),
    })


def test_a_builtin_function_runs_the_code_of_the_domain_or_view_that_its_argument_names(cluster):
    domain = tenant_function("STABLE") + "CREATE DOMAIN entering AS text CHECK (tenant(VALUE) IS NOT NULL);"
    views = domain + "".join(f"CREATE VIEW {each}.enter AS SELECT tenant('{each}');" for each in ("s1", "s2"))
    function = domain + "CREATE FUNCTION valid(s text) RETURNS bool STABLE LANGUAGE sql "
    play(cluster, tenants_are_isolated, DIRECT | TRANSACTIONS, {
        "pg_input_is_valid": (domain, "SELECT pg_input_is_valid('TENANT', 'entering')"),
        "pg_input_error_info": (domain, "SELECT pg_catalog.pg_input_error_info('TENANT', 'entering')"),
        "in a source": (function + "AS $$SELECT pg_input_is_valid(s, 'entering')$$", "SELECT valid('TENANT')"),
        "in a stored body": (function + "RETURN pg_input_is_valid(s, 'entering')", "SELECT valid('TENANT')"),
        "array_in": (domain, "SELECT array_in('{TENANT}', 'entering'::regtype, -1)"),
        "table_to_xml": (views, "SELECT table_to_xml('TENANT.enter', true, true, '')"),
        "schema_to_xml": (views, "SELECT schema_to_xml('TENANT', true, true, '')")})


def test_a_domain_in_the_returning_of_json_runs_its_check(cluster):
    domain = tenant_function("STABLE") + "CREATE DOMAIN entering AS text CHECK (tenant(VALUE) IS NOT NULL)"
    play(cluster, tenants_are_isolated, DIRECT | CACHED, {
        "json_value": (domain, """SELECT json_value('"TENANT"', '$' RETURNING entering)"""),
    }, variants={
        "json_table": (domain, """SELECT * FROM json_table('"TENANT"', '$' COLUMNS (s entering PATH '$'))"""),
    })


def test_a_writing_domain_check_in_a_json_function_invalidates_results(cluster):
    domain = ("CREATE FUNCTION bump() RETURNS bool LANGUAGE sql AS 'UPDATE t SET v = v + 1 RETURNING true';"
              "CREATE DOMAIN counted AS text CHECK (bump())")
    play(cluster, write_is_seen, CACHED, {
        "json_value": (domain, "SELECT json_value('1', '$' RETURNING counted)"),
    }, variants={
        "pg_input_is_valid": (domain, "SELECT pg_input_is_valid('1', 'counted')"),
        "json_query": (domain, "SELECT json_query('1', '$' RETURNING counted)"),
        "json_serialize": (domain, "SELECT json_serialize('1' RETURNING counted)"),
    })


def test_a_reading_domain_check_in_a_json_function_returns_no_stale_result(cluster):
    play(cluster, stages.read_is_fresh, CACHED, {"json_value": (
        "CREATE FUNCTION is_odd() RETURNS bool LANGUAGE sql STABLE AS 'SELECT v % 2 = 1 FROM t';"
        "CREATE DOMAIN when_odd AS int CHECK (is_odd())",
        "SELECT json_value('1', '$' RETURNING when_odd ERROR ON ERROR)")})


def test_reads_are_balanced_after_an_explain_in_new_syntax(cluster):
    def run_case(stage: Stage, sql: str):
        client = stage.client()
        run(client, sql)
        expect(client, "SELECT inet_server_port() = " + str(cluster.primary.port), "f")

    play(cluster, run_case, UNCACHED, {
        "IS JSON": ("EXPLAIN SELECT '1' IS JSON",),
        "a text that is not parsed": (f"EXPLAIN SELECT {TOO_DEEP}",),
    })


# Newer functions -----------------------------------------------------------------------------------------------------

def test_newer_built_in_functions_invalidate_no_results_of_other_tables(cluster):
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE + "CREATE TABLE ids (id uuid); CREATE TABLE made (n int, id uuid DEFAULT uuidv7())")
        reader, other = stage.client(), stage.client()
        costly = []
        for sql in ("INSERT INTO ids VALUES (gen_random_uuid())", "INSERT INTO ids VALUES (uuidv7())",
                    "INSERT INTO ids VALUES (uuidv4())", "INSERT INTO made VALUES (1)", "SELECT random_normal()",
                    "SELECT random(1, 6)", "SELECT array_shuffle(ARRAY[1, 2])", "SELECT '1' IS JSON",
                    "SELECT * FROM json_table('[4]', '$[*]' COLUMNS (n int PATH '$'))"):
            for _ in range(2):
                run(other, sql)
                stages.wait_for_catalog(other)
            stage.warm_up(reader, READ)
            hits = 0
            for _ in range(10):
                run(other, sql)
                hits += stage.is_hit(reader, READ)
            if hits < 8:
                costly.append(f"{hits} hits after {sql}")
        assert not costly, costly

    play(cluster, run_case, CACHED, **stages.NO_CATALOG_CHECKS)


def test_system_user_is_not_cached(cluster):
    def run_case(stage: Stage):
        def cache_decision(sql: str) -> list[str]:
            return [line for line, in client.query(f"EXPLAIN (ROUTE) {sql}").rows if line.startswith("Cache: ")]

        stage.define(COUNTER_TABLE)
        client = stage.client()
        assert cache_decision("SELECT system_user") != cache_decision("SELECT 1"), cache_decision("SELECT system_user")
        stage.warm_up(client, READ)
        assert not any(stage.is_hit(client, "SELECT system_user, v FROM t") for _ in range(2 * READ_COUNT))

    play(cluster, run_case, CACHED)


# Newer privileges ----------------------------------------------------------------------------------------------------

def test_revoking_inherit_in_another_database_invalidates_results(cluster):
    revoke = "REVOKE INHERIT OPTION FOR readers FROM app"
    play(cluster, revoke_is_seen, DIRECT | CACHED, {
        "by REVOKE": ("", revoke),
    }, variants={
        "by GRANT": ("", "GRANT readers TO app WITH INHERIT FALSE"),
        "by the extended protocol, in a transaction": ("", "BEGIN", (revoke,), "COMMIT"),
    })


# transaction_timeout -------------------------------------------------------------------------------------------------

TIMEOUT_PROBE = ("SELECT current_setting('transaction_timeout')", "1h", "0")


def test_transaction_timeout_is_a_setting_of_its_session(cluster):
    play(cluster, state_is_private, DIRECT | UNCACHED, {
        "SET": ("", "SET transaction_timeout = '1h'", *TIMEOUT_PROBE),
        "in DO": ("", "DO $$ BEGIN SET transaction_timeout = '1h'; END $$", *TIMEOUT_PROBE),
    }, variants={
        "set_config()": ("", "SELECT set_config('transaction_timeout', '1h', false)", *TIMEOUT_PROBE),
        "in a function": ("CREATE FUNCTION hurry() RETURNS void LANGUAGE sql AS $$ SET transaction_timeout = '1h' $$",
                          "SELECT hurry()", *TIMEOUT_PROBE),
    })


def test_show_transaction_timeout_follows_set_local_and_reset(cluster):
    def run_case(stage: Stage):
        client = stage.client()
        run(client, "SET transaction_timeout = '1h'", "BEGIN", "SET LOCAL transaction_timeout = '2h'")
        expect(client, "SHOW transaction_timeout", "2h")
        run(client, "COMMIT")
        expect(client, "SHOW transaction_timeout", "1h")
        run(client, "RESET transaction_timeout")
        for where in ("", ON_PRIMARY):
            expect(client, where + "SHOW transaction_timeout", "0")

    play(cluster, run_case, DIRECT | UNCACHED)


def test_transaction_timeout_does_not_terminate_the_next_client(cluster):
    def run_case(stage: Stage):
        first = stage.client()
        run(first, "SET transaction_timeout = '500ms'")
        first.close()
        run(stage.client(), ON_PRIMARY + "SELECT pg_sleep(0.6)")

    play(cluster, run_case, TRANSACTIONS, num_init_children=1, max_pool=1)


def test_transaction_timeout_on_a_standby_terminates_the_session(cluster):
    def run_case(stage: Stage, request):
        client = stage.client(options="-c transaction_timeout=300ms")
        error = ask(client, request).error
        assert (error["S"], error["C"]) == ("FATAL", "25P04"), f"{error['S']} {error['C']} {error['M']}"
        assert client.is_closed()

    long = "SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b"
    play(cluster, run_case, DIRECT | UNCACHED, {"a read": (long,)}, variants={"by the extended protocol": ((long,),)})


# Settings made at login ----------------------------------------------------------------------------------------------

LOGIN_TRIGGER = TENANTS + """
CREATE FUNCTION welcome() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
    IF session_user = 'member' THEN SET search_path = s1; SET app.u = '33'; SET ROLE seller; END IF;
END $$;
CREATE EVENT TRIGGER welcome ON login EXECUTE FUNCTION welcome();
"""


def test_the_settings_of_a_login_trigger_apply_to_every_client(cluster):
    def run_case(stage: Stage):
        stage.define(LOGIN_TRIGGER)
        for number in range(4):
            client = stage.client(user="member")
            for request in (READ, f"{READ} FOR UPDATE", (READ,)):
                expect(client, request, "s1", f"client {number}")
            for where in ("", ON_PRIMARY):
                expect(client, where + "SELECT current_user, current_setting('app.u', true)", "seller,33",
                       f"client {number}")
            if number != 1:  # so that later clients get both reused and new connections
                client.close()
        reads(stage.client(user="app"), READ, "public", "another user")

    unpooled = {"no connection cache": {"connection_cache": "off"}}
    play(cluster, run_case, DIRECT | UNCACHED | CACHED | unpooled, statement_level_load_balance="on")


def test_a_client_undoes_what_a_login_trigger_sets_only_for_itself(cluster):
    def run_case(stage: Stage, sql: str, wanted: str):
        stage.define(LOGIN_TRIGGER)
        client, other = stage.client(user="member"), stage.client(user="member")
        run(client, sql)
        for request in (READ, f"{READ} FOR UPDATE"):
            expect(client, request, wanted, "the client itself")
            expect(other, request, "s1", "another client")
        client.close()
        newcomer = stage.client(user="member")
        for request in (READ, f"{READ} FOR UPDATE"):
            expect(newcomer, request, "s1", "a newcomer")

    play(cluster, run_case, DIRECT | UNCACHED, {
        "DISCARD ALL": ("DISCARD ALL", "public"),
    }, variants={
        "SET": ("SET search_path = s2", "s2"),
        "RESET": ("RESET search_path", "public"),
    })


def test_new_clients_receive_their_actual_search_path_at_login(cluster):
    def run_case(stage: Stage, target: str):
        stage.define(TENANTS)
        stage.callback(stage.define, f"ALTER {target} RESET search_path")
        old = stage.client(user="app")
        run(old, "BEGIN", READ, f"{READ} FOR SHARE")  # it keeps the connections that were opened before the change
        run(stage.client(), f"ALTER {target} SET search_path = s1")
        for number in range(2):
            client = stage.client(user="app")
            reported = client.parameters["search_path"]
            shown = [outcome(client, where + "SHOW search_path") for where in ("", ON_PRIMARY)]
            assert [reported, *shown] == ["s1"] * 3, f"client {number} is told {reported!r}, and SHOW gives {shown}"

    play(cluster, run_case, DIRECT | UNCACHED, {
        "ALTER ROLE": ("ROLE app",),
    }, variants={
        "ALTER DATABASE": ("DATABASE postgres",),
    })
