"""No session gets the rows, the role or the locks of another session, however that session changed its state."""

import harness
import stage as stages
import wire
from stage import (CACHED, DETECTION_LIMIT, DIRECT, ON_PRIMARY, PINNING, READ, SESSIONS, TENANTS, TOO_DEEP,
                   TRANSACTIONS, Stage, expect, for_tenant, outcome, play, reads, reset_applies, run, state_is_private,
                   tenant_function, tenants_are_isolated, wait_for_catalog)

STANDBYS = 1
prepare = stages.prepare

MODES = DIRECT | SESSIONS | CACHED
# Definitions of the function tenant(s), which sets search_path to s.
STABLE = tenant_function("STABLE")
VOLATILE = tenant_function("VOLATILE")
SET_TENANT = "SELECT tenant('TENANT')"
ENTRY_TABLE = "CREATE TABLE entry (s text);"
INSERT = "INSERT INTO entry VALUES ('TENANT')"
TRIGGER = VOLATILE + ENTRY_TABLE + """
CREATE FUNCTION enter() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM tenant(NEW.s); RETURN NEW; END';"""
PLAIN_TRIGGER = TRIGGER + "CREATE TRIGGER enter AFTER INSERT ON entry FOR EACH ROW EXECUTE FUNCTION enter()"
DOMAIN = STABLE + "CREATE DOMAIN entering AS text CHECK (tenant(VALUE) IS NOT NULL);"


def per_tenant(definition: str) -> str:
    """Repeats `definition` for the schemas s1 and s2, each in place of the word TENANT."""
    return for_tenant(definition, "s1") + for_tenant(definition, "s2")


# The search path -----------------------------------------------------------------------------------------------------

def test_a_search_path_set_by_a_function_does_not_leak(cluster):
    play(cluster, tenants_are_isolated, MODES, {"stable": (STABLE, SET_TENANT)})


def test_a_search_path_set_by_any_form_of_call_does_not_leak(cluster):
    play(cluster, tenants_are_isolated, DIRECT | CACHED, variants={
        "stable, in SQL": ("CREATE FUNCTION tenant(s text) RETURNS text LANGUAGE sql STABLE AS "
                           "$$ SELECT set_config('search_path', s, false) $$", SET_TENANT),
        "immutable": (tenant_function("IMMUTABLE"), SET_TENANT),
        "by the extended protocol": (STABLE, ("SELECT tenant($1)", "TENANT")),
        "by a prepared statement": (STABLE, "PREPARE p (text) AS SELECT public.tenant($1)", "EXECUTE p ('TENANT')"),
        "called by another": (STABLE + "CREATE FUNCTION around(s text) RETURNS text LANGUAGE sql STABLE AS "
                                       "'SELECT tenant(s)'", "SELECT * FROM around('TENANT')"),
    })


def test_function_lists_do_not_hide_a_changed_search_path(cluster):
    listed = {f"{mode}, {name}": settings | {name: value} for mode, settings in (SESSIONS | CACHED).items()
              for name, value in (("write_function_list", "nextval,setval"), ("read_only_function_list", "tenant"))}
    play(cluster, tenants_are_isolated, listed, {"volatile": (VOLATILE, SET_TENANT)})


def test_a_search_path_set_by_an_implicit_call_in_a_read_does_not_leak(cluster):
    play(cluster, tenants_are_isolated, DIRECT | CACHED, variants={
        "a view": (STABLE + per_tenant("CREATE VIEW enter_TENANT AS SELECT tenant('TENANT');"),
                   "SELECT * FROM enter_TENANT"),
        "an operator": (STABLE + "CREATE OPERATOR ### (FUNCTION = tenant, RIGHTARG = text)", "SELECT ### 'TENANT'"),
        "a cast": (STABLE + "CREATE TYPE place AS (s text); CREATE FUNCTION place_of(text) RETURNS place LANGUAGE sql "
                   "STABLE AS 'SELECT tenant($1)'; CREATE CAST (text AS place) WITH FUNCTION place_of(text)",
                   "SELECT 'TENANT'::text::place"),
        "a domain's check": (DOMAIN, "SELECT 'TENANT'::entering"),
        "a domain below a domain": (DOMAIN + "CREATE DOMAIN above AS entering", "SELECT 'TENANT'::above"),
        "a domain in a composite type": (DOMAIN + "CREATE TYPE place AS (s entering)", "SELECT '(TENANT)'::place"),
        "a constant that takes the type of a column": (DOMAIN + "CREATE TABLE entry (s entering[])",
                                                       "SELECT FROM entry WHERE s = '{TENANT}'"),
        "the domain of a parameter": (DOMAIN, "PREPARE p (public.entering) AS SELECT $1", "EXECUTE p ('TENANT')"),
        "a row that is filled from JSON": (
            DOMAIN + "CREATE TABLE entry AS SELECT 'public'::entering AS s",
            """SELECT json_populate_record(entry, '{"s": "TENANT"}') FROM entry"""),
        "a view's cast to a domain below a domain": (
            DOMAIN + "CREATE DOMAIN above AS entering;"
            + per_tenant("CREATE VIEW enter_TENANT AS SELECT 'TENANT'::above;"), "SELECT * FROM enter_TENANT"),
        "a function's cast to a composite type": (
            DOMAIN + "CREATE TYPE place AS (s entering); CREATE FUNCTION enter(text) RETURNS text LANGUAGE sql STABLE "
            "AS 'SELECT ROW($1)::place::text'", "SELECT enter('TENANT')"),
        "the domain of an argument": (DOMAIN + "CREATE FUNCTION enter(entering) RETURNS text LANGUAGE sql STABLE "
                                      "AS 'SELECT upper($1)'", "SELECT enter('TENANT')"),
        "the domain of a result": (DOMAIN + "CREATE FUNCTION enter(text) RETURNS entering LANGUAGE plpgsql STABLE "
                                   "AS 'BEGIN RETURN $1; END'", "SELECT enter('TENANT')"),
        "a computed column": (STABLE + ENTRY_TABLE + "INSERT INTO entry VALUES ('s1'), ('s2'); "
                              "CREATE FUNCTION enter(entry) "
                              "RETURNS text LANGUAGE sql STABLE AS 'SELECT tenant($1.s)'",
                              "SELECT entry.enter FROM entry WHERE s = 'TENANT'"),
        "a row security policy": (STABLE + per_tenant(
            "CREATE TABLE enter_TENANT AS SELECT 1; ALTER TABLE enter_TENANT ENABLE ROW LEVEL SECURITY;"
            "CREATE POLICY enter ON enter_TENANT USING (tenant('TENANT') IS NOT NULL);"), "SELECT * FROM enter_TENANT"),
    })


def test_a_search_path_set_by_a_trigger_does_not_leak(cluster):
    play(cluster, tenants_are_isolated, MODES, {"a trigger": (PLAIN_TRIGGER, INSERT)})


def test_a_search_path_set_by_an_implicit_call_in_a_write_does_not_leak(cluster):
    play(cluster, tenants_are_isolated, DIRECT | CACHED, variants={
        "a trigger, by the extended protocol": (PLAIN_TRIGGER, ("INSERT INTO entry VALUES ($1)", "TENANT")),
        "a deferred trigger": (TRIGGER + "CREATE CONSTRAINT TRIGGER enter AFTER INSERT ON entry INITIALLY DEFERRED "
                               "FOR EACH ROW EXECUTE FUNCTION enter()", "BEGIN", INSERT, READ, "COMMIT"),
        "a column's default": (STABLE + per_tenant("CREATE TABLE enter_TENANT (s text DEFAULT tenant('TENANT'));"),
                               "INSERT INTO enter_TENANT DEFAULT VALUES"),
        "a column's domain": (DOMAIN + "CREATE TABLE entry (s entering)", INSERT),
        "an array of a domain": (DOMAIN + "CREATE TABLE entry (s entering[])", "INSERT INTO entry VALUES ('{TENANT}')"),
        "a partition key": (tenant_function("IMMUTABLE") + "CREATE TABLE entry (s text) PARTITION BY LIST (tenant(s));"
                            "CREATE TABLE s1_entry PARTITION OF entry FOR VALUES IN ('s1');"
                            "CREATE TABLE others PARTITION OF entry DEFAULT", INSERT),
        "a rule": (STABLE + ENTRY_TABLE + "CREATE RULE enter AS ON INSERT TO entry DO ALSO SELECT tenant(NEW.s)",
                   INSERT),
    })


def test_a_search_path_set_by_a_trigger_does_not_leak_without_load_balancing(cluster):
    play(cluster, tenants_are_isolated, CACHED, {"a trigger": (PLAIN_TRIGGER, INSERT)}, load_balance_mode="off")


def test_a_search_path_set_by_a_procedure_or_an_unparsed_statement_does_not_leak(cluster):
    play(cluster, tenants_are_isolated, DIRECT | CACHED, {
        "a text that is not parsed": ("", f"SELECT set_config('search_path', 'TENANT', false), {TOO_DEEP}"),
    }, variants={
        "a procedure": (STABLE + "CREATE PROCEDURE enter(s text) LANGUAGE sql AS 'SELECT tenant(s)'",
                        "CALL enter('TENANT')"),
    })


def test_a_search_path_set_by_a_fast_path_call_does_not_leak(cluster):
    def run_fast_path_case(stage: Stage):
        stage.define(TENANTS + STABLE)
        oid = int(stage.oracle("SELECT 'tenant'::regproc::oid"))
        for tenant in ("s1", "s2"):
            client = stage.client(user="app")
            run(client, wire.function_call(oid, tenant))
            reads(client, READ, tenant)
        reads(stage.client(user="app"), READ, "public", "another session")

    play(cluster, run_fast_path_case, MODES)


def test_a_local_search_path_set_by_a_function_ends_with_its_transaction(cluster):
    def run_case(stage: Stage, volatility: str, set_path):
        stage.define(TENANTS + tenant_function(volatility, is_local=True))
        clients = {"s1": stage.client(user="app"), "s2": stage.client(user="app")}
        for _ in range(2):
            for tenant, client in clients.items():
                run(client, "BEGIN", for_tenant(set_path, tenant))
                reads(client, READ, tenant, f"the client of {tenant}")
            reads(stage.client(user="app"), READ, "public", "another session")
            for tenant, client in clients.items():
                expect(client, f"{READ} FOR SHARE", tenant, f"the client of {tenant}")
                run(client, "COMMIT")
                reads(client, READ, "public", "after the transaction")

    play(cluster, run_case, MODES,
         {"stable": ("STABLE", SET_TENANT), "volatile": ("VOLATILE", ("SELECT tenant($1)", "TENANT"))},
         write_function_list="nextval,setval")


# Roles and other settings --------------------------------------------------------------------------------------------

def test_a_role_that_a_function_sets_has_only_its_own_privileges(cluster):
    def run_case(stage: Stage, volatility: str, set_role):
        stage.define("CREATE TABLE t AS SELECT text 'price' AS v; REVOKE ALL ON t FROM PUBLIC;"
                     f"GRANT SELECT ON t TO seller; CREATE FUNCTION become(r text) RETURNS text LANGUAGE plpgsql "
                     f"{volatility} AS $$ BEGIN RETURN set_config('role', r, false); END $$")
        clients = []
        for role, wanted in (("seller", "price"), ("visitor", "42501")):
            client = stage.client(user="member")
            run(client, for_tenant(set_role, role))
            reads(client, READ, wanted, role)
            clients.append((client, wanted, role))
        reads(stage.client(user="member"), READ, "42501", "another session")
        for client, wanted, role in clients:
            expect(client, stages.ON_PRIMARY + READ, wanted, role)

    play(cluster, run_case, MODES, {
        "stable": ("STABLE", "SELECT become('TENANT')"),
        "volatile": ("VOLATILE", ("SELECT become($1)", "TENANT")),
    }, write_function_list="nextval,setval")


DOCUMENTS = """
CREATE TABLE doc AS SELECT '7' AS tenant, 'of seven' AS body;
ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON doc USING (tenant = current_setting('app.tenant', true));
CREATE FUNCTION login_as(n int) RETURNS text LANGUAGE sql {} AS $$ SELECT set_config('app.tenant', n::text, false) $$;
"""


def test_settings_changed_by_a_stable_function_do_not_leak(cluster):
    play(cluster, state_is_private, DIRECT | CACHED, variants={
        "what a policy reads": (DOCUMENTS.format("STABLE"), "SELECT login_as(7)", "SELECT body FROM doc", "of seven",
                                ""),
        "how values are written": ("CREATE TABLE t AS SELECT bytea 'a' AS v; CREATE FUNCTION plain() RETURNS text "
                                   "LANGUAGE sql STABLE AS $$ SELECT set_config('bytea_output', 'escape', false) $$",
                                   "SELECT plain()", READ, "a", "\\x61"),
    })


def test_a_setting_of_a_function_outlasts_preparing_a_statement_again(cluster):
    """The statement is parsed on a standby. The primary gets it later, under the time zone of the Parse."""
    def run_case(stage: Stage, before: tuple, is_local: str, after: str):
        stage.define("CREATE FUNCTION move(bool) RETURNS text LANGUAGE sql AS "
                     "$$ SELECT set_config('timezone', 'Asia/Tokyo', $1) $$")
        client = stage.client()
        run(client, "SET timezone = 'Europe/Rome'",
            wire.parse("SELECT timestamptz '2020-01-01 00:00'::text", "s") + wire.SYNC,
            "SET timezone = 'UTC'", *before, f"SELECT move({is_local})")
        expect(client, wire.bind(statement="s") + wire.execute() + wire.SYNC, "2020-01-01 08:00:00+09")
        run(client, "COMMIT")
        expect(client, "SHOW timezone", after)

    play(cluster, run_case, DIRECT | SESSIONS | TRANSACTIONS, {
        "for the session": ((), "false", "Asia/Tokyo"),
        "in a transaction": (("BEGIN",), "false", "Asia/Tokyo"),
        "for the transaction": (("BEGIN",), "true", "UTC"),
    })


def test_an_advisory_lock_taken_indirectly_by_a_stable_function_does_not_leak(cluster):
    lock = "pg_try_advisory_lock(1)"
    reader = "CREATE FUNCTION f() RETURNS bool STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT {}); END';"
    locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
    policy = "CREATE TABLE w AS SELECT true AS v; ALTER TABLE w ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON w USING"
    cases = {
        "a view": f"CREATE VIEW w AS SELECT {lock} AS v;" + reader.format("v FROM w"),
        "a policy": f"{policy} ({lock});" + reader.format("v FROM w"),
        "a policy's function": f"CREATE FUNCTION g() RETURNS bool STABLE LANGUAGE sql AS 'SELECT {lock}';"
                               f"{policy} (g());" + reader.format("v FROM w"),
        "a domain": f"CREATE DOMAIN d AS bool CHECK ({lock}); CREATE DOMAIN e AS d;" + reader.format("true::e"),
    }

    def run_case(stage: Stage, definitions: str):
        stage.define(definitions)
        client, other = stage.client(user="app"), stage.client(user="app")
        expect(client, "SELECT f()", "t")
        expect(other, locks, "0", "another session")
        expect(client, locks, "1")
        run(client, "DISCARD ALL")
    play(cluster, run_case, DIRECT | TRANSACTIONS, {name: (each,) for name, each in cases.items()}, worker_threads=1,
         load_balance_mode="off")


def test_a_lock_is_released_where_it_was_taken(cluster):
    def run_case(stage: Stage, volatility: str, body: str, call: str):
        stage.define(f"CREATE TABLE t AS SELECT 1 AS v; CREATE FUNCTION release(t) RETURNS bool {volatility} "
                     f"LANGUAGE plpgsql AS $$BEGIN {body}; END$$")
        client = stage.client()
        run(client, "SELECT pg_advisory_lock(1)")
        expect(client, call, "t")
        run(client, "DISCARD ALL")

    plain = "RETURN pg_advisory_unlock(1)"
    hidden = "DECLARE done bool; BEGIN EXECUTE concat('SELECT pg_adv', 'isory_unlock(1)') INTO done; RETURN done; END"
    play(cluster, run_case, DIRECT | SESSIONS, {"a stable function": ("STABLE", plain, "SELECT release(t) FROM t")})
    play(cluster, run_case, DIRECT | SESSIONS, {"a listed column": ("VOLATILE", hidden, "SELECT t.release FROM t")},
         write_function_list="release")


def test_a_lock_for_a_transaction_is_tried_on_the_primary(cluster):
    def run_case(stage: Stage, definitions: str, call: str):
        stage.define(definitions)
        holder = stage.client()
        run(holder, "SELECT pg_advisory_lock(1)")
        reads(stage.client(), call, "f")
        run(holder, "DISCARD ALL")

    lock = "pg_try_advisory_xact_lock(1)"
    function = "CREATE FUNCTION {}() RETURNS bool STABLE LANGUAGE sql AS 'SELECT {}';"
    play(cluster, run_case, DIRECT | SESSIONS, {
        "a view": (f"CREATE VIEW w AS SELECT {lock}", "SELECT * FROM w"),
        "a stable function": (function.format("f", lock), "SELECT f()"),
        "below another": (function.format("f", lock) + function.format("g", "f()"), "SELECT g()"),
        "a view below a function": (f"CREATE VIEW w AS SELECT {lock} AS v;" + function.format("f", "v FROM w"),
                                    "SELECT f()"),
        "one for the session, likewise": ("CREATE VIEW w AS SELECT pg_try_advisory_lock(1) AS v;"
                                          + function.format("f", "v FROM w"), "SELECT f()"),
    }, write_function_list="nextval")


def test_a_computed_column_gives_each_client_its_own_value(cluster):
    def run_case(stage: Stage, read):
        stage.define(TENANTS + "CREATE FUNCTION who(t) RETURNS text LANGUAGE sql STABLE AS "
                     "$$ SELECT current_setting('application_name') $$; CREATE VIEW w AS SELECT t.who FROM t")
        for name in ("first", "second"):
            client = stage.client(application_name=name)
            stage.warm_up(client, READ)
            reads(client, read, name)

    play(cluster, run_case, DIRECT | CACHED, {
        "plain": ("SELECT t.who FROM t",),
    }, variants={
        "by the extended protocol": (("SELECT (t).who FROM t",),),
        "in a view": ("SELECT * FROM w",),
    })


# Statements that pgtorii does not parse ------------------------------------------------------------------------------

SET_ROLE = "SELECT set_config('role', 'seller', false)"
UNPARSED_CASES = {
    "a role": ("", f"{SET_ROLE}, {TOO_DEEP}", "SELECT current_user", "seller", "member"),
    "a role, by the extended protocol": ("", (f"{SET_ROLE}, {TOO_DEEP}",), "SELECT current_user", "seller", "member"),
    "a role, in a long text": ("", f"{SET_ROLE}, '{'x' * 300_000}'", "SELECT current_user", "seller", "member"),
    "a role, in a write": (ENTRY_TABLE, f"INSERT INTO entry {SET_ROLE} || {TOO_DEEP}", "SELECT current_user", "seller",
                           "member"),
    "what a policy reads": (DOCUMENTS.format("VOLATILE"), f"SELECT login_as(7), {TOO_DEEP}", "SELECT body FROM doc",
                            "of seven", ""),
    "an advisory lock": ("", f"SELECT pg_advisory_lock(1), {TOO_DEEP}", "SELECT pg_try_advisory_xact_lock(1)", "t",
                         "f"),
    "a temporary table": ("", f"SELECT {TOO_DEEP} AS n INTO TEMP tt", "SELECT * FROM tt", "600", "42P01"),
}


def test_an_unparsed_statement_leaks_no_state(cluster):
    play(cluster, state_is_private, DIRECT | TRANSACTIONS, variants=UNPARSED_CASES)


def test_an_unparsed_statement_leaks_no_role_with_the_cache_or_pinning(cluster):
    play(cluster, state_is_private, DIRECT | CACHED | PINNING, {"a role": UNPARSED_CASES["a role"]})


def test_a_hidden_reset_stays_in_effect(cluster):
    play(cluster, reset_applies, DIRECT | TRANSACTIONS, variants={
        "RESET ALL": (f"SELECT {TOO_DEEP}; RESET ALL",),
        "by their names": (f"SELECT {TOO_DEEP}; RESET app.u; RESET search_path",),
        "by a procedure": ("CALL public.forget()", "CREATE PROCEDURE forget() LANGUAGE plpgsql AS "
                                                   "'BEGIN RESET ALL; END'"),
    })


# Code that is not visible in the statement ---------------------------------------------------------------------------

RUN_FUNCTION = """CREATE FUNCTION run(statement text) RETURNS text LANGUAGE plpgsql STABLE AS
$$ DECLARE result text; BEGIN EXECUTE statement INTO result; RETURN result; END $$;"""
DYNAMIC_SET_PATH = "SELECT public.run('SELECT set_config(''search_path'', ''TENANT'', false)')"


def test_a_setting_that_dynamic_sql_changes_on_a_standby_reaches_the_primary(cluster):
    def run_case(stage: Stage):
        stage.define(TENANTS + RUN_FUNCTION)
        client = stage.client()
        for tenant in ("s1", "s2"):
            run(client, for_tenant(DYNAMIC_SET_PATH, tenant))
            expect(client, READ + " FOR UPDATE", tenant)
            reads(client, READ, tenant)
        expect(stage.client(), READ, "public", "another session")
    play(cluster, run_case, MODES)


def test_dynamic_sql_sets_the_path_within_a_pipeline(cluster):
    def run_case(stage: Stage):
        stage.define(TENANTS + RUN_FUNCTION)
        texts = (f"SELECT length(({for_tenant(DYNAMIC_SET_PATH, 's1')}))", READ + " FOR UPDATE")
        pipeline = b"".join(wire.parse(text) + wire.bind() + wire.execute() for text in texts) + wire.SYNC
        expect(stage.client(), pipeline, "2,s1")
    play(cluster, run_case, MODES)


def test_a_search_path_set_while_planning_an_unexecuted_portal_does_not_leak(cluster):
    def run_case(stage: Stage):
        stage.define(TENANTS + STABLE)
        client, other = stage.client(), stage.client()
        expect(other, READ + " FOR UPDATE", "public")
        run(client, wire.parse("SELECT FROM t WHERE v = public.tenant('s1')") + wire.bind() + wire.SYNC)
        expect(other, READ + " FOR UPDATE", "public", "another session")
        expect(client, READ, "s1")
    play(cluster, run_case, DIRECT | TRANSACTIONS, worker_threads=1)


def test_settings_left_by_a_replaced_function_are_reset_when_the_change_is_noticed(cluster):
    call = "SELECT public.tenant(v) FROM public.t FOR SHARE"

    def run_case(stage: Stage, volatility: str, setting: str, sql: str, default: str):
        function = f"FUNCTION tenant(s text) RETURNS text LANGUAGE plpgsql {volatility} AS $$BEGIN RETURN %s; END$$"
        stage.define(f"{TENANTS} CREATE {function % 's'}")
        callers, others = ([stage.client(user="member") for _ in range(3)] for _ in range(2))
        for caller in callers:
            reads(caller, call, "public")
            wait_for_catalog(caller)
        stage.define("CREATE OR REPLACE " + function % f"set_config({setting}, false)")
        for caller in callers:  # each on a connection of its own
            run(caller, "BEGIN", call)
        for caller in callers:
            run(caller, "COMMIT")

        def have_defaults() -> bool:
            for other in others:  # their transactions take all connections that are free
                run(other, "BEGIN", ON_PRIMARY + "SELECT")
            answers = {outcome(other, ON_PRIMARY + sql) for other in others}
            for other in others:
                run(other, "ROLLBACK")
            return answers == {default}
        harness.wait_until(have_defaults, "other sessions have their own settings", seconds=DETECTION_LIMIT)
    play(cluster, run_case, DIRECT | TRANSACTIONS, {
        "the path": ("STABLE", "'search_path', 's1'", READ, "public"),
        "the role": ("VOLATILE", "'role', 'seller'", "SELECT current_user FROM t", "member"),
    }, worker_threads=1, catalog_check_interval="2s")


def test_a_custom_setting_with_a_hidden_name_does_not_leak(cluster):
    claim = "SELECT coalesce(current_setting('app.' || $1, true), '') FROM t FOR UPDATE"

    def run_case(stage: Stage, body: str, name: str, is_kept: bool):
        stage.define(f"{TENANTS} CREATE FUNCTION enter(k text) RETURNS void LANGUAGE plpgsql AS $$BEGIN {body}; END$$")
        client, others = stage.client(), [stage.client() for _ in range(3)]
        for _ in range(3):
            run(client, ("SELECT enter($1)", name))
            for other in others:
                expect(other, (claim, name), "", "another session")
                run(other, "SELECT enter('other')")
            if is_kept:
                expect(client, (claim, name), "a")
    play(cluster, run_case, DIRECT | TRANSACTIONS, {
        "a prefix": ("EXECUTE 'SET SESSION app.claim_' || replace(k, 'claim_', '') || ' TO a'", "claim_t", True),
        "in quotes": ("""IF k = 't' THEN SET "app"."t" TO a; END IF""", "t", True),
        "not in ASCII": ("IF k <> 'other' THEN PERFORM set_config('app.société', 'a', false); END IF", "société", True),
        "put together": ("EXECUTE concat_ws(' ', 'SET', concat('app', chr(46), k), 'TO a')", "t", False),
    }, worker_threads=1)


# Cached plans --------------------------------------------------------------------------------------------------------

CLAIM_FUNCTION = "CREATE FUNCTION claim() RETURNS text LANGUAGE sql {} AS $$SELECT current_setting('app.tenant')$$;"


def test_plans_made_for_one_session_are_not_used_for_another(cluster):
    def run_case(stage: Stage, definitions: str, value: str, setting: str, answers: dict[str, str]):
        stage.define(f"{definitions} CREATE FUNCTION mine() RETURNS text LANGUAGE plpgsql STABLE AS "
                     f"$$BEGIN RETURN (SELECT {value}); END$$")
        clients = {tenant: stage.client(user="member") for tenant in answers}
        for tenant in 3 * list(answers):
            run(clients[tenant], "BEGIN", for_tenant(setting, tenant))
            expect(clients[tenant], ON_PRIMARY + "SELECT mine()", answers[tenant], f"the client of {tenant}")
            run(clients[tenant], "COMMIT")

    def run_time_zone_case(stage: Stage):
        stage.define("CREATE FUNCTION hour() RETURNS int LANGUAGE plpgsql STABLE AS "
                     "$$BEGIN RETURN date_part('epoch', timestamptz '1970-01-01 12:00') / 3600; END$$")
        clients = {"12": stage.client(), "3": stage.client()}
        run(clients["12"], "SET TIME ZONE 'UTC'")
        run(clients["3"], "SET TIME ZONE 'Asia/Tokyo'")
        for wanted in 3 * list(clients):
            expect(clients[wanted], ON_PRIMARY + "SELECT hour()", wanted)

    by_role = {"seller": "seller", "visitor": "visitor"}
    immutable = "CREATE FUNCTION tenant() RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT {}';"
    one_connection = {"worker_threads": 1, "num_init_children": 1, "load_balance_mode": "off"}
    play(cluster, run_case, DIRECT | TRANSACTIONS, {
        "SET LOCAL": (CLAIM_FUNCTION.format("IMMUTABLE"), "claim()", "SET LOCAL app.tenant = 'TENANT'", by_role),
        "by another function": (CLAIM_FUNCTION.format("STABLE") + immutable.format("claim()"), "tenant()",
                                "SELECT set_config('app.tenant', 'TENANT', true)", by_role),
        "the role": (immutable.format("current_user::text"), "tenant()", "SET LOCAL ROLE TENANT", by_role),
    }, **one_connection)
    play(cluster, run_time_zone_case, DIRECT | TRANSACTIONS, **one_connection)
