"""The cache returns no stale rows, however a table is written or read, and however the catalog has changed."""

import harness
import stage as stages
import wire
from stage import (CACHED, COUNTER_TABLE, DETECTION_LIMIT, DIRECT, READ, READ_COUNT, TOO_DEEP, UNCACHED, Memcached,
                   Stage, check_freshness, expect, outcome, play, read_is_fresh, revoke_is_seen, run, tenant_function,
                   write_is_seen)
from test_causal import paused

STANDBYS = 1
prepare = stages.prepare

UPDATE = "UPDATE t SET v = v + 1"
ENTRY_TABLE = "CREATE TABLE entry (n int);"
INSERT = "INSERT INTO entry VALUES (1)"


# Writes under a search_path that no separate SET has changed ---------------------------------------------------------

def check_write_under_search_path(stage: Stage, definitions: str, before: tuple, *writing) -> None:
    stage.define("CREATE SCHEMA b; CREATE TABLE b.t AS SELECT 1 AS v;" + definitions)
    reader = stage.client()
    for _ in range(2):  # for the second writer, pgtorii has already looked up the names
        check_freshness(stage, reader, stage.client(), "SELECT v FROM b.t", list(writing), before=before)


SET_LOCAL_PATH = ("SELECT set_config('search_path', $1, true)", "b")
SEARCH_PATH_CASES = {
    "set_config() with a parameter": ("", (), "BEGIN", SET_LOCAL_PATH, UPDATE, "COMMIT"),
    "two set_config()": ("", (), "BEGIN", "SELECT set_config('search_path', 'b', true), "
                         "set_config('work_mem', '8MB', true)", UPDATE, "COMMIT"),
    "a function": (tenant_function("VOLATILE"), ("SELECT public.tenant('b')",), UPDATE),
    "SET in the same message": ("", ("RESET search_path",), f"SET search_path = b; {UPDATE}"),
    "SET LOCAL in the same message": ("", (), f"SET LOCAL search_path = b; {UPDATE}"),
}


def test_a_write_under_another_search_path_invalidates_results(cluster):
    play(cluster, check_write_under_search_path, CACHED, SEARCH_PATH_CASES)


def test_a_write_under_another_search_path_is_not_mistaken_for_the_default_table(cluster):
    play(cluster, check_write_under_search_path, CACHED,
         variants={name: (COUNTER_TABLE + definitions, *rest) for name,
                   (definitions, *rest) in SEARCH_PATH_CASES.items()})


def test_a_write_after_an_indirect_change_of_search_path_invalidates_results(cluster):
    def request_without_sync(sql: str, *values: str) -> bytes:
        return wire.parse(sql) + wire.bind(*values) + wire.execute()

    prepared = wire.close_statement("s") + wire.parse(UPDATE, "s") + wire.SYNC
    play(cluster, check_write_under_search_path, CACHED, variants={
        "in one pipeline": ("", (), request_without_sync(*SET_LOCAL_PATH) + request_without_sync(UPDATE) + wire.SYNC),
        "prepared under the usual path": (COUNTER_TABLE, (prepared,), "BEGIN", SET_LOCAL_PATH,
                                          wire.bind(statement="s") + wire.execute() + wire.SYNC, "COMMIT"),
        "by PREPARE under the usual path": (COUNTER_TABLE, ("DEALLOCATE ALL", f"PREPARE p AS {UPDATE}"), "BEGIN",
                                            SET_LOCAL_PATH,
                                            "EXECUTE p", "COMMIT"),
        "a stable function": (COUNTER_TABLE + tenant_function("STABLE", is_local=True), (), "BEGIN",
                              "SELECT tenant('b')",
                              UPDATE, "COMMIT"),
        "a procedure": ("CREATE PROCEDURE enter() LANGUAGE sql AS 'SET search_path = b'", ("CALL public.enter()",),
                        UPDATE),
        "a trigger": (ENTRY_TABLE + "CREATE FUNCTION enter() RETURNS trigger LANGUAGE plpgsql AS "
                      "'BEGIN SET search_path = b; "
                      "RETURN NEW; END'; CREATE TRIGGER enter AFTER INSERT ON entry EXECUTE FUNCTION enter()",
                      ("INSERT INTO public.entry VALUES (1)",), UPDATE),
        "a text that is not parsed": ("", (f"SELECT set_config('search_path', 'b', false), {TOO_DEEP}",), UPDATE),
        "a rollback to a savepoint": (COUNTER_TABLE, ("SET search_path = b",), "BEGIN", "SAVEPOINT a",
                                      "SET search_path = public", f"ROLLBACK TO a; {UPDATE}", "COMMIT"),
    })


def test_a_write_to_the_user_schema_of_another_role_invalidates_results(cluster):
    def write_as_other_role(stage: Stage):
        stage.define(COUNTER_TABLE + "CREATE SCHEMA seller; CREATE TABLE seller.t AS SELECT 1 AS v")
        for _ in range(2):
            check_freshness(stage, stage.client(), stage.client(), "SELECT v FROM seller.t",
                            ["BEGIN", ("SELECT set_config('role', $1, true)", "seller"), UPDATE, "COMMIT"])

    play(cluster, write_as_other_role, CACHED)


# Function calls that are not visible in the statement ----------------------------------------------------------------

def writing_function(head: str) -> str:
    return f"CREATE FUNCTION {head} RETURNS int LANGUAGE sql AS '{UPDATE}; SELECT 1';"


def reading_function(head: str) -> str:
    return f"CREATE FUNCTION {head} RETURNS int LANGUAGE sql STABLE AS '{READ}';"


BUMP_FUNCTION = writing_function("bump(int)")
LOG_FUNCTION = writing_function("log(text)")
WRITING_VIEW = BUMP_FUNCTION + "CREATE VIEW w AS SELECT bump(1);"
ONE_ROW_TABLE = "CREATE TABLE one AS SELECT 1 AS n;"
TRIGGER_FUNCTION = ("CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS "
                    "'BEGIN PERFORM bump(1); RETURN NEW; END';")


def test_a_read_depends_on_what_its_hidden_functions_read(cluster):
    column = ONE_ROW_TABLE + reading_function("n_orders(one)")
    cast = ONE_ROW_TABLE + reading_function("number(one)") + "CREATE CAST (one AS int) WITH FUNCTION number"
    play(cluster, read_is_fresh, CACHED, {
        "a computed column": (column, "SELECT one.n_orders FROM one"),
    }, variants={
        "a computed column, by the extended protocol": (column, ("SELECT (o).n_orders FROM one o WHERE n = $1", "1")),
        "a computed column in a view": (column + "CREATE VIEW w AS SELECT one.n_orders FROM one", "SELECT * FROM w"),
        "named like a built-in function": (reading_function("lower(int)"), "SELECT lower(1)"),
        "an operator": (reading_function("plus(text, int)") + "CREATE OPERATOR + (FUNCTION = plus, LEFTARG = text, "
                        "RIGHTARG = int)", "SELECT text 'a' + 1"),
        "a cast to a built-in type": (cast, "SELECT one::int FROM one"),
        "an implicit cast": (f"{cast} AS IMPLICIT", "SELECT int4abs(one) FROM one"),
        "an aggregate": (ONE_ROW_TABLE + reading_function("step(int, int)")
                         + "CREATE AGGREGATE latest(int) (SFUNC = step, STYPE = int)", "SELECT latest(n) FROM one"),
    })


def test_an_immutable_function_that_reads_a_table_returns_no_stale_rows(cluster):
    def immutable_function(signature: str, body: str) -> str:
        return f"CREATE FUNCTION {signature} RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT {body}';"

    inner = immutable_function("f()", "v FROM t")
    # PostgreSQL 18 keeps a call with constants in its caller's plan
    of_row = ONE_ROW_TABLE + immutable_function("f(int)", "v FROM t")
    play(cluster, read_is_fresh, DIRECT | CACHED, variants={
        "itself": (inner, "SELECT f()"),
        "in a view": (inner + "CREATE VIEW w AS SELECT f()", "SELECT * FROM w"),
        "by another one": (of_row + immutable_function("g(int)", "f($1)"), "SELECT g(n) FROM one"),
        "by two others": (of_row + immutable_function("g(int)", "f($1)") + immutable_function("h(int)", "g($1)"),
                          "SELECT h(n) FROM one"),
        "by a stable one": (reading_function("f(int)") + immutable_function("g()", "f(1)"), "SELECT g()"),
        "as a computed column": (ONE_ROW_TABLE + immutable_function("total(one)", "v FROM t"),
                                 "SELECT one.total FROM one"),
        "behind a computed column": (of_row + immutable_function("total(one)", "f($1.n)"), "SELECT one.total FROM one"),
        "behind an operator": (of_row + immutable_function("g(one)", "f($1.n)")
                               + "CREATE OPERATOR + (FUNCTION = g, RIGHTARG = one)", "SELECT + one FROM one"),
    })


def test_a_writing_function_named_like_a_built_in_one_invalidates_results(cluster):
    play(cluster, write_is_seen, CACHED, {
        "in a SELECT": (LOG_FUNCTION, "SELECT log('x'::text)"),
    }, variants={
        "by the extended protocol": (LOG_FUNCTION, ("SELECT log($1::text)", "x")),
        "by a prepared statement": (LOG_FUNCTION, "PREPARE p AS SELECT log('x'::text)", "EXECUTE p", "DEALLOCATE p"),
        "in a write of another table": (LOG_FUNCTION + ENTRY_TABLE, "INSERT INTO entry VALUES (log('x'::text))"),
    })


def test_a_view_that_writes_invalidates_results(cluster):
    play(cluster, write_is_seen, CACHED, {
        "in a SELECT": (WRITING_VIEW, "SELECT * FROM w"),
        "in a write of another table": (WRITING_VIEW + ENTRY_TABLE, "INSERT INTO entry SELECT * FROM w"),
    }, variants={
        "by the extended protocol": (WRITING_VIEW, ("SELECT * FROM w",)),
        "below another": (WRITING_VIEW + "CREATE VIEW above AS SELECT * FROM w", "SELECT * FROM above"),
        "in COPY": (WRITING_VIEW, "COPY (SELECT * FROM w) TO STDOUT"),
        "by a cursor": (WRITING_VIEW, "BEGIN", "DECLARE c CURSOR FOR SELECT * FROM w", "FETCH c", "COMMIT"),
    })


def test_a_writing_cast_of_a_temporary_column_invalidates_results(cluster):
    def run_case(stage, source, target, request):
        stage.define(COUNTER_TABLE + f"""CREATE TYPE mood AS ENUM ('1'); CREATE TYPE grade AS ENUM ('1');
            CREATE FUNCTION counted({source}) RETURNS {target} LANGUAGE sql AS $${UPDATE} RETURNING '1'::{target}$$;
            CREATE CAST ({source} AS {target}) WITH FUNCTION counted AS ASSIGNMENT""")
        writer = stage.client()
        run(writer, "CREATE TEMP TABLE staged (m mood)", "INSERT INTO staged VALUES ('1')")
        check_freshness(stage, stage.client(), writer, READ, [request])

    play(cluster, run_case, CACHED, {"to its type": ("int", "mood", "INSERT INTO staged VALUES (1)"),
                                     "from its type": ("mood", "grade", "SELECT m::grade FROM staged")})


def test_implicitly_called_functions_that_write_invalidate_results(cluster):
    domain = BUMP_FUNCTION + "CREATE DOMAIN counted AS int CHECK (bump(VALUE) = 1);"
    play(cluster, write_is_seen, CACHED, variants={
        "a computed column": (ONE_ROW_TABLE + writing_function("bumped(one)"), "SELECT one.bumped FROM one"),
        "an operator": (BUMP_FUNCTION + "CREATE OPERATOR ### (FUNCTION = bump, RIGHTARG = int)", "SELECT ### 1"),
        "a cast": (ONE_ROW_TABLE + writing_function("number(one)") + "CREATE CAST (one AS int) WITH FUNCTION number",
                   "SELECT one::int FROM one"),
        "a domain's check": (domain, "SELECT 1::counted"),
        "a column's domain": (domain + "CREATE TABLE entry (n counted)", INSERT),
        "a column's domain in a read": (domain + "CREATE TABLE entry (n counted[])", "SELECT n = '{1}' FROM entry"),
        "a column's default": (BUMP_FUNCTION + "CREATE TABLE entry (n int, m int DEFAULT bump(1))", INSERT),
        "a row security policy": (BUMP_FUNCTION + ONE_ROW_TABLE + "ALTER TABLE one ENABLE ROW LEVEL SECURITY;"
                                  "CREATE POLICY counted ON one USING (bump(n) = 1)", "SELECT * FROM one"),
        "a rule": (ENTRY_TABLE + f"CREATE RULE counted AS ON INSERT TO entry DO ALSO {UPDATE}", INSERT),
        "a deferred trigger": (BUMP_FUNCTION + ENTRY_TABLE + TRIGGER_FUNCTION
                               + "CREATE CONSTRAINT TRIGGER fire AFTER INSERT ON entry INITIALLY "
                               "DEFERRED FOR EACH ROW EXECUTE FUNCTION fire()", "BEGIN", INSERT, "COMMIT"),
        "below a stable function": (BUMP_FUNCTION + "CREATE FUNCTION calm() RETURNS int LANGUAGE plpgsql STABLE AS "
                                    "'BEGIN RETURN bump(1); END'", "SELECT calm()"),
    })


def test_causal_reads_wait_for_hidden_writes(cluster):
    def run_case(stage: Stage, definitions: str, write: str):
        stage.define(COUNTER_TABLE + definitions)
        client = stage.client(options="-c synchronous_commit=local")
        run(client, write, READ)
        for _ in range(2):
            cluster.wait_for_replay()
            harness.wait_until(lambda: outcome(client, "SELECT inet_server_port() FROM t")
                               == str(cluster.standbys[0].port), "the standby serves reads", seconds=DETECTION_LIMIT)
            with paused(*cluster.standbys):
                run(client, write)
                expect(client, READ, stage.oracle(READ))

    modes = {f"{mode}, causal_reads = {scope}": settings | {"causal_reads": scope}
             for (mode, settings), scope in zip(UNCACHED.items(), ("session", "global"), strict=True)}
    play(cluster, run_case, modes, {
        "named like a built-in function": (LOG_FUNCTION, "SELECT log('x'::text)"),
    }, variants={
        "a view": (WRITING_VIEW, "SELECT * FROM w"),
        "a computed column": (ONE_ROW_TABLE + writing_function("bumped(one)"), "SELECT one.bumped FROM one"),
    }, causal_reads_timeout=0)


def test_views_of_the_time_or_of_system_catalogs_are_not_cached(cluster):
    def run_case(stage: Stage, definitions: str):
        stage.define(COUNTER_TABLE + definitions)
        client = stage.client()
        stage.warm_up(client, READ)
        hits = sum(stage.is_hit(client, "SELECT * FROM w") for _ in range(2 * READ_COUNT))
        assert hits == 0, f"{hits} hits"

    play(cluster, run_case, CACHED, {
        "the time from a text": ("CREATE VIEW w AS SELECT ('now'::text)::timestamp",),
        "a system catalog": ("CREATE VIEW w AS SELECT count(*) FROM pg_class",),
    }, variants={
        "the day from a column": ("CREATE TABLE days AS SELECT text 'today' AS d;"
                                  "CREATE VIEW w AS SELECT d::date FROM days",),
        "a system catalog, below another": ("CREATE VIEW below AS SELECT count(*) FROM pg_database;"
                                            "CREATE VIEW w AS SELECT * FROM below, t",),
    })


# Changes of the catalog ----------------------------------------------------------------------------------------------

PARTITIONED_TABLE = "CREATE TABLE p (id int, v int) PARTITION BY LIST (id); CREATE TABLE p0 PARTITION OF p DEFAULT;"
TRIGGER = "CREATE TRIGGER fire AFTER INSERT ON entry FOR EACH ROW EXECUTE FUNCTION fire()"
# Each entry has the initial schema, the DDL, a read, and a write that changes the read's result after the DDL.
DDL_CASES = {
    "a partition": (PARTITIONED_TABLE, "DELETE FROM p; CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
                    "SELECT count(*) FROM p1", "INSERT INTO p VALUES (1, 1)"),
    "a trigger": (COUNTER_TABLE + BUMP_FUNCTION + ENTRY_TABLE + TRIGGER_FUNCTION, TRIGGER, READ, INSERT),
    "a table whose name was asked for": ("", COUNTER_TABLE, READ, UPDATE),
}
RARER_DDL_CASES = {
    "a parent": (COUNTER_TABLE + "CREATE TABLE child AS SELECT 1 AS v;", "ALTER TABLE child INHERIT t",
                 "SELECT sum(v) FROM t", "UPDATE child SET v = v + 1"),
    "a foreign key": ("CREATE TABLE boss (id int PRIMARY KEY); INSERT INTO boss VALUES (1);" + COUNTER_TABLE,
                      "UPDATE t SET v = (SELECT id FROM boss);"
                      "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES boss ON UPDATE CASCADE",
                      READ, "UPDATE boss SET id = id + 1"),
    "a view of another table": (COUNTER_TABLE + ONE_ROW_TABLE + "CREATE VIEW w AS SELECT n AS v FROM one;",
                                f"CREATE OR REPLACE VIEW w AS {READ}", "SELECT v FROM w", UPDATE),
    "a function that now writes": (COUNTER_TABLE
                                   + "CREATE FUNCTION f() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1';",
                                   writing_function("f()").replace("CREATE", "CREATE OR REPLACE"), READ,
                                   "SELECT f()"),
}
USUAL_DDL_CASES = {name: DDL_CASES[name] for name in ("a partition", "a trigger")}


def check_ddl_is_noticed(stage: Stage, definitions: str, ddl: str, read: str, write: str, by: str, more: str,
                         *changing) -> None:
    """The function change() runs the DDL, after pgtorii has looked up the objects of the read and the write."""
    stage.define(f"{definitions} CREATE FUNCTION change() RETURNS int LANGUAGE plpgsql AS $ddl$ BEGIN "
                 f"EXECUTE $text$ {ddl} $text$; RETURN 1; END $ddl$; {more}")
    gate = stage.share_results(stage.enter_context(Memcached())) if by == "another pgtorii" else None
    reading, writing = stage.client(), stage.client()
    for _ in range(3):
        outcome(writing, write)
        outcome(reading, read)
        stages.wait_for_catalog(writing)
    run(stage.direct() if by == "a server" else stage.client(gate), *(changing or [ddl]))
    if by == "a server":
        def read_sees_write() -> bool:
            stage.warm_up(reading, read)
            run(writing, write)
            return outcome(reading, read) == stage.oracle(read)

        harness.wait_until(read_sees_write, "a write invalidates the result", seconds=DETECTION_LIMIT)
    check_freshness(stage, reading, writing, read, [write])


def with_args(changes: dict, *args) -> dict:
    return {name: (*change, *args) for name, change in changes.items()}


def test_ddl_in_a_function_is_noticed(cluster):
    args = ("the same pgtorii", "", "SELECT change()")
    play(cluster, check_ddl_is_noticed, CACHED, with_args(DDL_CASES, *args), variants=with_args(RARER_DDL_CASES, *args))


def test_ddl_in_procedures_views_and_triggers_is_noticed(cluster):
    schema = ("CREATE TABLE door (n int); CREATE FUNCTION knock() RETURNS trigger LANGUAGE plpgsql AS "
              "'BEGIN PERFORM change(); RETURN NEW; END';")
    insert = "INSERT INTO door VALUES (1)"
    cases = {
        "the extended protocol": ("", ("SELECT change()",)),
        "a procedure": ("CREATE PROCEDURE migrate() LANGUAGE sql AS 'SELECT change()'", "CALL migrate()"),
        "a view": ("CREATE VIEW changed AS SELECT change()", "SELECT * FROM changed"),
        "a column's default": ("CREATE TABLE door (n int, m int DEFAULT change())", insert),
        "a trigger": (schema + "CREATE TRIGGER knock AFTER INSERT ON door EXECUTE FUNCTION knock()", insert),
        "a deferred trigger": (schema + "CREATE CONSTRAINT TRIGGER knock AFTER INSERT ON door INITIALLY DEFERRED "
                               "FOR EACH ROW EXECUTE FUNCTION knock()", "BEGIN", insert, "COMMIT"),
        "a text that is not parsed": ("", f"SELECT change(), {TOO_DEEP}"),
    }
    play(cluster, check_ddl_is_noticed, CACHED,
         variants={name: (*DDL_CASES["a trigger"], "the same pgtorii", *args) for name, args in cases.items()})


def test_ddl_through_another_pgtorii_is_noticed(cluster):
    play(cluster, check_ddl_is_noticed, CACHED, with_args(USUAL_DDL_CASES, "another pgtorii", ""), variants={
        "a view of another table": (*RARER_DDL_CASES["a view of another table"], "another pgtorii", ""),
        "a trigger, in a function": (*DDL_CASES["a trigger"], "another pgtorii", "", "SELECT change()"),
    })


def test_ddl_on_a_direct_connection_is_noticed_soon(cluster):
    play(cluster, check_ddl_is_noticed, CACHED, {"a trigger": (*DDL_CASES["a trigger"], "a server", "")},
         variants={"a partition": (*DDL_CASES["a partition"], "a server", "")})


def test_results_are_invalidated_soon_after_ddl_on_a_direct_connection(cluster):
    def run_case(stage: Stage, ddl: str, wanted: str):
        stage.define(COUNTER_TABLE + "CREATE VIEW w AS SELECT v FROM t; ALTER VIEW w OWNER TO app")
        client = stage.client(user="app")
        stage.warm_up(client, "SELECT v FROM w")
        stage.define(ddl)
        harness.wait_until(lambda: outcome(client, "SELECT v FROM w") == wanted, "the result is new",
                           seconds=DETECTION_LIMIT)

    play(cluster, run_case, DIRECT | CACHED, variants={
        "another view": ("CREATE OR REPLACE VIEW w AS SELECT v + 1 AS v FROM t", "2"),
        "a right is taken": ("REVOKE ALL ON t FROM PUBLIC", "42501"),
        "row security": ("ALTER TABLE t ENABLE ROW LEVEL SECURITY", ""),
    })


# Role changes affect all databases -----------------------------------------------------------------------------------

REVOKE = "REVOKE readers FROM app"
REVOKE_FUNCTION = f"CREATE FUNCTION dismiss() RETURNS void LANGUAGE plpgsql AS 'BEGIN {REVOKE}; END';"


def test_a_revoke_in_another_database_invalidates_results(cluster):
    play(cluster, revoke_is_seen, DIRECT | CACHED, variants={
        "by a function": (REVOKE_FUNCTION, "SELECT dismiss()"),
        "by a procedure": (f"CREATE PROCEDURE dismiss() LANGUAGE sql AS '{REVOKE}'", "CALL dismiss()"),
        "by DO": ("", f"DO 'BEGIN {REVOKE}; END'"),
        "in a text that is not parsed": ("", f"SELECT {TOO_DEEP}; {REVOKE}"),
    })


def test_a_revoke_that_bypasses_this_instance_invalidates_results(cluster):
    def run_case(stage: Stage, by: str):
        revoke_is_seen(stage, REVOKE_FUNCTION, "SELECT dismiss()", by=by)

    play(cluster, run_case, CACHED, variants={by: (by,) for by in ("another pgtorii", "a server")})


def test_a_portal_writes_the_table_that_it_was_bound_to(cluster):
    def run_case(stage: Stage):
        stage.define(stages.TENANTS)
        reader, writer = stage.client(), stage.client()
        for value in ("a", "b"):
            stage.warm_up(reader, READ)
            run(writer, "BEGIN", wire.parse(f"UPDATE t SET v = '{value}'") + wire.bind(portal="p") + wire.SYNC,
                "SET LOCAL search_path = s1", wire.execute("p") + wire.SYNC, "COMMIT")
            stages.reads(reader, READ, value)
    play(cluster, run_case, DIRECT | CACHED)


def test_checks_of_the_catalog_need_no_set_config(cluster):
    """Sites with row security often revoke set_config(). Results must then be neither stale nor invalidated by every
    write."""
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE + "CREATE TABLE other (v int)")
        stage.define("REVOKE EXECUTE ON FUNCTION set_config FROM PUBLIC")
        stage.callback(stage.define, "GRANT EXECUTE ON FUNCTION set_config TO PUBLIC")
        client = stage.client(user="app")
        run(client, "DO $$BEGIN EXECUTE 'UPDATE t SET v = ' || 2; END$$")
        stage.warm_up(client, READ)
        run(client, "INSERT INTO other VALUES (1)")
        assert stage.is_hit(client, READ)
        expect(client, READ, "2")
    play(cluster, run_case, stages.CACHED_SESSIONS, load_balance_mode="off", **stages.NO_CATALOG_CHECKS)


def test_a_new_instance_ignores_results_in_memcached_from_before_ddl(cluster):
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE + "CREATE VIEW w AS SELECT v FROM t")
        other = stage.share_results(stage.enter_context(Memcached()))
        stage.warm_up(stage.client(), "TABLE w")
        stage.define("CREATE OR REPLACE VIEW w AS SELECT v + 1 AS v FROM t")
        stages.reads(stage.client(other), "TABLE w", "2", "the first client of another pgtorii")
    play(cluster, run_case, stages.CACHED_SESSIONS)


# TRUNCATE ... CASCADE ------------------------------------------------------------------------------------------------

def check_truncate_cascade(stage: Stage, definitions: str, truncated: str = "p", read: str = "c") -> None:
    stage.define(definitions)
    refill = ("DELETE FROM c", "DELETE FROM p", "INSERT INTO p VALUES (1)", "INSERT INTO c VALUES (1)")
    check_freshness(stage, stage.client(), stage.client(), f"SELECT count(*) FROM {read}",
                    [f"TRUNCATE {truncated} CASCADE"], before=refill)


def foreign_key_cases(clause: str = "", then: str = "") -> dict[str, tuple]:
    plain = "CREATE TABLE {0} (id int PRIMARY KEY);"
    parted = "CREATE TABLE {0} (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE {0}1 PARTITION OF {0} DEFAULT;"
    key = f"ALTER TABLE c ADD FOREIGN KEY (id) REFERENCES p {clause}; {then}"
    return {"plain tables": (plain.format("p") + plain.format("c") + key,),
            "a referenced partition": (parted.format("p") + plain.format("c") + key, "p1"),
            "a referencing partition": (parted.format("p") + parted.format("c") + key, "p", "c1")}


def test_truncate_follows_a_foreign_key_with_disabled_triggers(cluster):
    play(cluster, check_truncate_cascade, CACHED, variants=foreign_key_cases(then="ALTER TABLE p DISABLE TRIGGER ALL"))


def test_truncate_follows_a_foreign_key_without_triggers(cluster):
    """Before PostgreSQL 18, only a change of the catalog gives such a key."""
    deletion = """WITH gone AS (DELETE FROM pg_trigger WHERE tgisinternal RETURNING oid, tableoid)
        DELETE FROM pg_depend USING gone WHERE classid = gone.tableoid AND objid = gone.oid"""
    cases = foreign_key_cases("NOT ENFORCED") if cluster.major >= 18 else foreign_key_cases(then=deletion)
    play(cluster, check_truncate_cascade, CACHED, variants=cases)
