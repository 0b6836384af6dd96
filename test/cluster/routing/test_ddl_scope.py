"""DDL invalidates only a part of the catalog cache. That part must include every object that the DDL changed."""

import harness
import stage as stages
import wire
from gate import is_pinned
from server_cost import Meter
from stage import (CACHED, CACHED_TRANSACTIONS, COUNTER_TABLE, NO_CATALOG_CHECKS, ON_PRIMARY, READ, TRANSACTIONS,
                   check_freshness, expect, outcome, play, run)

STANDBYS = 1
prepare = stages.prepare

SCHEMA = COUNTER_TABLE + """
CREATE TABLE log (v int);
CREATE FUNCTION logged(int) RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES ($1) RETURNING v';
CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM logged(1); RETURN NEW; END';
CREATE FUNCTION on_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.logged(1); END';
CREATE DOMAIN amount int; CREATE DOMAIN price amount; CREATE TABLE prices (v price, w amount);
CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE moods (v mood);
CREATE FUNCTION rank_of(mood) RETURNS int LANGUAGE sql AS 'SELECT logged(1)';
CREATE TABLE parted (v int) PARTITION BY LIST (v); CREATE TABLE part1 PARTITION OF parted FOR VALUES IN (1);
CREATE TABLE parent (v int PRIMARY KEY); CREATE TABLE child (v int);
CREATE TABLE "a.b" (v int); CREATE VIEW shown AS TABLE t;
CREATE SCHEMA app; CREATE SCHEMA closed; REVOKE ALL ON SCHEMA closed FROM PUBLIC; CREATE TABLE closed.log (v int);
CREATE DOMAIN checked int CHECK (logged(VALUE) > 0); CREATE TYPE shape AS (v int); CREATE TABLE typed OF shape;
CREATE TABLE guarded (v int); CREATE POLICY p ON guarded FOR INSERT WITH CHECK (logged(v) > 0);
CREATE FUNCTION spare(int) RETURNS int SECURITY DEFINER SET search_path = "$user" LANGUAGE plpgsql
    AS 'BEGIN DELETE FROM mine; RETURN 1; END';
CREATE TABLE app.mine ();
CREATE FOREIGN DATA WRAPPER wrapper; CREATE SERVER remote FOREIGN DATA WRAPPER wrapper;
"""
PROBES = [READ, "UPDATE t SET v = 1", "SELECT logged(1)", "INSERT INTO prices DEFAULT VALUES",
          "TABLE parted", "INSERT INTO parted VALUES (1)", "INSERT INTO part1 VALUES (1)", "DELETE FROM parent",
          'DELETE FROM "a.b"', "TABLE shown", "TABLE log", "TABLE pg_class", "CREATE TABLE later ()",
          "SELECT -v FROM t", "SELECT v::int FROM moods", "SELECT spare(1)",
          "SELECT 1::checked", "SELECT '{1}'::_checked",
          "INSERT INTO typed VALUES (1)", "SELECT NULL::typed", "SELECT NULL::part1", "INSERT INTO guarded VALUES (1)"]
# Each step changes what EXPLAIN (ROUTE) reports for at least one statement in PROBES.
DDL_STEPS = [
    "ALTER FUNCTION spare OWNER TO app", "ALTER FUNCTION spare RENAME TO gone", "ALTER ROUTINE gone RENAME TO spare",
    "ALTER FUNCTION spare SET SCHEMA closed", "ALTER FUNCTION closed.spare SET SCHEMA public", "DROP ROUTINE spare",
    "ALTER DOMAIN checked RENAME TO gone", "ALTER TYPE gone RENAME TO checked",
    "ALTER DOMAIN checked SET SCHEMA closed", "ALTER TYPE closed.checked SET SCHEMA public",
    "ALTER TABLE part1 SET SCHEMA closed", "ALTER TABLE closed.part1 SET SCHEMA public",
    "ALTER TYPE shape ADD ATTRIBUTE w checked CASCADE", "ALTER TYPE shape DROP ATTRIBUTE w CASCADE",
    "ALTER TABLE parted ADD w checked", "ALTER TABLE parted DROP w",
    "CREATE VIEW app.log AS SELECT w FROM prices", "ALTER TABLE prices DROP w CASCADE",
    "ALTER TABLE app.mine ADD v int CONSTRAINT log UNIQUE", "ALTER TABLE app.mine DROP v",
    "ALTER TABLE guarded ENABLE ROW LEVEL SECURITY", "ALTER TABLE guarded DISABLE ROW LEVEL SECURITY",
    "ALTER DOMAIN amount SET DEFAULT logged(1)", "ALTER DOMAIN amount DROP DEFAULT",
    "ALTER DOMAIN amount ADD CONSTRAINT c CHECK (logged(VALUE) > 0)", "ALTER DOMAIN amount DROP CONSTRAINT c",
    "CREATE CAST (mood AS int) WITH FUNCTION rank_of", "DROP CAST (mood AS int)",
    "CREATE RULE r AS ON UPDATE TO t DO ALSO DELETE FROM log", "DROP RULE r ON t",
    "CREATE OPERATOR - (RIGHTARG = int, FUNCTION = logged)", "DROP OPERATOR public.- (NONE, int)",
    "ALTER TABLE parted ADD w int DEFAULT logged(1)", "ALTER TABLE parted DROP w",
    "CREATE TABLE heir () INHERITS (t)", "CREATE TABLE grandchild () INHERITS (heir)", "DROP TABLE grandchild",
    "ALTER TABLE heir ADD CHECK (logged(v) > 0)", "DROP TABLE heir",
    "CREATE EVENT TRIGGER e ON ddl_command_end EXECUTE FUNCTION on_ddl()", "ALTER EVENT TRIGGER e DISABLE",
    "ALTER EVENT TRIGGER e ENABLE", "DROP EVENT TRIGGER e",
    "ALTER FUNCTION logged SET search_path = closed", "ALTER FUNCTION logged RESET ALL",
    "GRANT USAGE ON SCHEMA closed TO app", "REVOKE USAGE ON SCHEMA closed FROM app",
    "ALTER SCHEMA closed OWNER TO app", "ALTER SCHEMA closed OWNER TO readers",
    "GRANT readers TO app", "REVOKE readers FROM app", "ALTER ROLE app SUPERUSER", "ALTER ROLE app NOSUPERUSER",
    "CREATE MATERIALIZED VIEW app.t AS SELECT 1 AS v", "ALTER MATERIALIZED VIEW app.t RENAME TO shown",
    "DROP MATERIALIZED VIEW app.shown",
    "CREATE FOREIGN TABLE app.t (v int) SERVER remote", "DROP FOREIGN TABLE app.t",
    "CREATE FOREIGN TABLE part2 PARTITION OF parted FOR VALUES IN (2) SERVER remote",
    "DROP FOREIGN DATA WRAPPER wrapper CASCADE",
    "CREATE TRIGGER g AFTER INSERT ON parted FOR EACH ROW EXECUTE FUNCTION fired()",
    "ALTER TABLE parted DETACH PARTITION part1 CONCURRENTLY",
    "ALTER TABLE parted ATTACH PARTITION part1 DEFAULT", "DROP TRIGGER g ON parted",
    "ALTER TABLE child ADD FOREIGN KEY (v) REFERENCES parent ON DELETE CASCADE", "DROP TABLE child",
    'CREATE TRIGGER g AFTER DELETE ON "a.b" EXECUTE FUNCTION fired()', 'DROP TRIGGER g ON "a.b"',
    "CREATE OR REPLACE VIEW shown AS SELECT v FROM parent WHERE v::text NOT LIKE 'pg_temp%'",
    "CREATE TRIGGER g AFTER UPDATE ON t EXECUTE FUNCTION fired()", "DROP FUNCTION fired CASCADE",
    "CREATE VIEW app.log AS TABLE parent", "DROP TABLE parent CASCADE",
    "CREATE CAST (mood AS int) WITH FUNCTION rank_of", "DROP FUNCTION rank_of CASCADE",
    "CREATE TABLE app.t (v int); ALTER TABLE app.t OWNER TO readers", "DROP OWNED BY readers CASCADE",
    "CREATE TABLE app.pg_class ()", "DROP SCHEMA app CASCADE",
]
INVALIDATE_ALL = "DO 'BEGIN CREATE SCHEMA scratch; DROP SCHEMA scratch; END'"
DYNAMIC_FUNCTION = "CREATE FUNCTION dynamic(s text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE s; END';"
MIGRATION = [f"CREATE TABLE step{n} ()" for n in range(20)]
ENDLESS_DDL_PAUSE = {"ddl_pause": 3_600_000}


def test_effects_after_ddl_match_those_after_a_full_invalidation(cluster):
    def run_case(stage):
        stage.define(SCHEMA)
        client = stage.client(user="app", options="-c search_path=app,closed,public,pg_catalog")
        changer = stage.client()

        def reported_effects() -> dict[str, list[str]]:
            return {each: [row[0] for row in client.query(f"EXPLAIN (ROUTE) {each}").rows
                           if row[0].startswith(("Reads:", "Writes:", "Session state:", "Catalog:"))]
                    for each in PROBES}

        before = reported_effects()
        for step in DDL_STEPS:
            run(changer, step if int(stage.oracle("SHOW server_version_num")) >= 140000
                else step.removesuffix(" CONCURRENTLY"))
            after = reported_effects()
            run(changer, INVALIDATE_ALL)
            wanted = reported_effects()
            assert after == wanted, (step, [(each, after[each], wanted[each]) for each in PROBES
                                            if after[each] != wanted[each]])
            assert after != before, f"no probe shows {step}"
            before = after

    play(cluster, run_case, CACHED_TRANSACTIONS, catalog_wait_timeout="10s", **NO_CATALOG_CHECKS)


def test_a_changed_type_invalidates_results(cluster):
    def run_case(stage, definitions, change, wanted):
        stage.define(definitions)
        reader = stage.client()
        stage.warm_up(reader, READ)
        run(stage.client(), change)
        expect(reader, READ, wanted)

    play(cluster, run_case, CACHED, variants={
        "an enum": ("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t AS SELECT '{ok}'::mood[] AS v",
                    "ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'", "{fine}"),
        "a typed table": ("CREATE TYPE shape AS (v int, w int); CREATE TABLE t OF shape; INSERT INTO t VALUES (1, 2)",
                          "ALTER TYPE shape DROP ATTRIBUTE v CASCADE", "42703"),
        "a domain": ("CREATE DOMAIN amount int; CREATE VIEW t AS SELECT NULL::int::amount::int AS v",
                     "ALTER DOMAIN amount SET NOT NULL", "23502")}, **NO_CATALOG_CHECKS)


def test_a_function_analyzed_by_its_old_source_leaks_no_state(cluster):
    def function_running(expression: str) -> str:
        return ("CREATE OR REPLACE FUNCTION f() RETURNS int STABLE LANGUAGE plpgsql AS"
                f" $$ BEGIN PERFORM {expression}; RETURN 1; END $$;")

    def run_case(stage, directly, *requests):
        stage.define(COUNTER_TABLE + function_running("1") + """CREATE TABLE other ();
            CREATE FUNCTION g() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM f(); RETURN NEW; END';
            CREATE CONSTRAINT TRIGGER g AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION g()""")
        client = stage.client()
        run(client, call, call)
        stage.define(directly)
        run(client, *requests)
        client.close()
        expect(stage.client(), "SELECT count(*), current_setting('work_mem') = '777kB' FROM pg_locks"
                               " WHERE locktype = 'advisory'", "0,f")

    call, sets = ON_PRIMARY + "SELECT f() FROM t", function_running("set_config('work_mem', '777', false)")
    play(cluster, run_case, CACHED_TRANSACTIONS, {
        "other DDL hides a direct change": (sets, call, "DROP TABLE other CASCADE"),
        "a cursor": (READ, "BEGIN", f"DECLARE c CURSOR FOR {call}", sets, "FETCH c", "COMMIT"),
        "a deferred trigger": (READ, "BEGIN", "INSERT INTO t VALUES (1)", function_running("pg_advisory_lock(7)"),
                               "SET CONSTRAINTS ALL IMMEDIATE", "ROLLBACK"),
    }, num_init_children=1, worker_threads=1, **NO_CATALOG_CHECKS)


def test_ddl_that_has_committed_before_an_error_or_a_rollback_is_noticed(cluster):
    def run_case(stage, *requests):
        stage.define(COUNTER_TABLE + "CREATE TABLE u AS SELECT 2 AS v; CREATE VIEW shown AS TABLE t;"
                     f"CREATE PROCEDURE replace_view() LANGUAGE plpgsql AS 'BEGIN {replace}; COMMIT; END'")
        reader, changer = stage.client(), stage.client()
        stage.warm_up(reader, "TABLE shown")
        for each in requests:
            outcome(changer, each)
        assert "public.u" in outcome(reader, "EXPLAIN (ROUTE) TABLE shown")
        expect(reader, "TABLE shown", "2")
        check_freshness(stage, reader, stage.client(), "TABLE shown", ["UPDATE u SET v = v + 1"])

    replace = "CREATE OR REPLACE VIEW shown AS TABLE u"
    call = wire.parse("CALL replace_view()") + wire.bind() + wire.execute()
    play(cluster, run_case, CACHED, variants={
        "an error": (f"BEGIN; {replace}; COMMIT; SELECT 1 / 0",),
        "AND CHAIN": ("BEGIN", replace, "COMMIT AND CHAIN", "CREATE TABLE undone ()", "ROLLBACK"),
        "a pipeline": (call + wire.ask("BEGIN"), "CREATE TABLE undone ()", "ROLLBACK"),
    }, **NO_CATALOG_CHECKS)


def test_failed_ddl_and_ddl_on_other_objects_cost_a_reader_nothing(cluster):
    def run_case(stage):
        stage.define(COUNTER_TABLE + "CREATE TABLE heir () INHERITS (t); CREATE TABLE staging ();"
                     "CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN amount int")
        meter = Meter(stage)
        reader, changer = stage.client(user="app"), stage.client()
        read = ON_PRIMARY + "SELECT v, now() FROM t"
        meter.steady_cost(lambda: meter.run(reader, read))
        for request, wanted in (("ALTER TABLE t ADD v int", "42701"), ("DROP SCHEMA nowhere CASCADE", "3F000"),
                                ("CREATE INDEX ON t (v)", ""), ("ALTER TYPE mood ADD VALUE 'sad'", ""),
                                ("ALTER DOMAIN amount SET DEFAULT 1", ""), ("ALTER TABLE staging ADD v int", ""),
                                ("GRANT SELECT ON staging TO readers", ""), ("DROP TABLE staging", "")):
            expect(changer, request, wanted)
            with meter.counting() as cost:
                meter.run(reader, read)
            assert not cost.statements, (request, cost)

    play(cluster, run_case, CACHED_TRANSACTIONS, catalog_wait_timeout="10s")


def test_the_owners_and_privileges_of_a_restore_invalidate_no_other_table(cluster):
    def run_case(stage):
        stage.define(SCHEMA + "DROP FOREIGN DATA WRAPPER wrapper CASCADE; ALTER TABLE parted ADD PRIMARY KEY (v);"
                              "ALTER TABLE child ADD FOREIGN KEY (v) REFERENCES parted")
        meter = Meter(stage)
        writer, changer = stage.client(user="app"), stage.client()
        write = "DELETE FROM parted"
        meter.steady_cost(lambda: meter.run(writer, write))
        for request, count in (("ALTER FUNCTION rank_of OWNER TO app", 0), ("ALTER TYPE mood OWNER TO app", 0),
                               ("REVOKE ALL ON FUNCTION rank_of, fired FROM PUBLIC", 0),
                               ("GRANT USAGE ON DOMAIN amount TO app", 0), ("GRANT ALL ON parted TO readers", 1)):
            run(changer, request)
            with meter.counting() as cost:
                meter.run(writer, write)
            assert sum("WITH RECURSIVE" in each for each in cost.statements) == count, (request, cost)

    play(cluster, run_case, CACHED_TRANSACTIONS, catalog_wait_timeout="10s")


def test_a_revoked_privilege_invalidates_results(cluster):
    def run_case(stage, privilege):
        stage.define(COUNTER_TABLE + "CREATE FUNCTION same(int) RETURNS int IMMUTABLE LANGUAGE plpgsql"
                     " AS 'BEGIN RETURN $1; END'; GRANT ALL ON FUNCTION abs(int) TO PUBLIC")
        reader = stage.client(user="app")
        read = "SELECT same(abs(v)) FROM t"
        stage.warm_up(reader, read)
        run(stage.client(), f"REVOKE ALL ON {privilege} FROM PUBLIC, app")
        expect(reader, read, "42501")

    play(cluster, run_case, CACHED_TRANSACTIONS, {each: (each,) for each in (
        "FUNCTION same", "FUNCTION abs(int)", "ALL FUNCTIONS IN SCHEMA public", "ALL TABLES IN SCHEMA public")},
        **NO_CATALOG_CHECKS)


def test_a_migration_keeps_its_connection_and_its_state_to_itself(cluster):
    def run_case(stage):
        stage.define(stages.TENANTS)
        migration, other = stage.client(), stage.client()
        pid = ON_PRIMARY + "SELECT pg_backend_pid() + 0"
        run(migration, *MIGRATION, "DO 'BEGIN SET search_path = s1; SET work_mem = 777; END'")
        for _ in range(stages.READ_COUNT):
            expect(migration, READ, "s1")
            expect(other, READ, "public")
        run(migration, "DO 'BEGIN RESET search_path; END'")
        expect(migration, "SELECT v, current_setting('work_mem') FROM t", "public,777kB")
        run(migration, "DO 'BEGIN RESET work_mem; END'")
        assert is_pinned(migration, other, pid)
        run(migration, *[pid] * 300)
        assert not is_pinned(migration, other, pid)

    play(cluster, run_case, TRANSACTIONS | CACHED_TRANSACTIONS, limits=ENDLESS_DDL_PAUSE, worker_threads=1,
         **NO_CATALOG_CHECKS)


def test_a_write_to_many_partitions_invalidates_only_their_results(cluster):
    def run_case(stage, parent, child):
        stage.define(COUNTER_TABLE + f"CREATE TABLE big (k int, v int) {parent};"
                     + "".join(f"CREATE TABLE part{n} {child.format(n)};" for n in range(1010))
                     + "INSERT INTO part1009 VALUES (1009, 0); CREATE TABLE small (k int) PARTITION BY LIST (k)")
        reader, writer = stage.client(), stage.client()
        write = "UPDATE big SET v = v + 1 WHERE k = 1009"
        check_freshness(stage, reader, writer, "TABLE part1009", [write])
        for read in (READ, "TABLE small"):
            stage.warm_up(reader, read)
            run(writer, write)
            assert stage.is_hit(reader, read), read

    play(cluster, run_case, CACHED, variants={
        "partitions": ("PARTITION BY LIST (k)", "PARTITION OF big FOR VALUES IN ({})"),
        "inheritance": ("", "() INHERITS (big)")}, catalog_wait_timeout="10s", **NO_CATALOG_CHECKS)


def test_attaching_many_partitions_does_not_read_all_of_them_each_time(cluster):
    def run_case(stage):
        stage.define("CREATE TABLE big (k int) PARTITION BY LIST (k);" + ";".join(parts[:900]))
        meter = Meter(stage)
        client = stage.client()
        with meter.counting() as cost:
            meter.run(client, *parts[900:])
        assert 0 < sum("pg_attrdef WHERE" in each for each in cost.statements) < 15, cost
        assert "and 921 more" in outcome(client, "EXPLAIN (ROUTE) TABLE big")

    parts = [f"CREATE TABLE part{n} PARTITION OF big FOR VALUES IN ({n})" for n in range(930)]
    play(cluster, run_case, CACHED_TRANSACTIONS, catalog_wait_timeout="10s")


def test_frequent_ddl_elsewhere_does_not_read_many_partitions_each_time(cluster):
    def run_case(stage):
        stage.define(SCHEMA + DYNAMIC_FUNCTION + "DROP FOREIGN DATA WRAPPER wrapper CASCADE;"
                     "CREATE TABLE big (k int, v int) PARTITION BY LIST (k);"
                     + "".join(f"CREATE TABLE big{n} PARTITION OF big FOR VALUES IN ({n});" for n in range(900))
                     + "INSERT INTO big VALUES (1, 0); CREATE VIEW all_of_big AS TABLE big")
        meter = Meter(stage)
        client, reader = stage.client(), stage.client()
        write = "UPDATE big SET v = v + 1 WHERE k = 1"
        parameter = "$1 = '{%s}'" % stage.oracle("SELECT 'big'::regclass::oid")
        for requests in (["CREATE TABLE other ()", "DROP TABLE other CASCADE"],
                         ["SELECT dynamic('CREATE TEMP TABLE staged (v text) ON COMMIT DROP')"]):
            mark = cluster.primary.log.mark()
            meter.run(client, *[*requests, write] * 60)
            assert 0 < cluster.primary.log.since(mark).count(parameter) < 20, requests

        # A real change takes effect while lookups are postponed, and they resume by themselves.
        run(client, "SELECT dynamic('CREATE TRIGGER g AFTER UPDATE ON big1 FOR EACH ROW EXECUTE FUNCTION fired()')")
        assert "Writes: unknown" in outcome(client, f"EXPLAIN (ROUTE) {write}")
        check_freshness(stage, reader, client, "SELECT count(*) FROM log", [write])
        check_freshness(stage, reader, client, "SELECT v FROM all_of_big WHERE k = 1", [write])
        assert "Writes: public.big" in outcome(client, f"EXPLAIN (ROUTE) {write}")

    play(cluster, run_case, CACHED_TRANSACTIONS, catalog_wait_timeout="10s")


def test_cached_plans_do_not_keep_an_object_that_a_new_one_hides(cluster):
    def run_case(stage, definitions, hiding, request):
        stage.define("CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE b.t AS SELECT 1 AS v; CREATE SCHEMA c;"
                     "CREATE TABLE c.t AS SELECT 100 AS v;" + definitions)
        first, changer = stage.client(options=path), stage.client()
        execution = wire.bind(statement="s") + wire.execute() + wire.SYNC
        run(first, wire.parse(request, "s") + wire.SYNC, *[execution] * 8)
        run(changer, hiding)
        cluster.wait_for_replay()
        before = stage.oracle("TABLE b.t")
        for _ in range(stages.READ_COUNT):
            assert int(outcome(first, execution)) >= 100
        first.close()
        second = stage.client(options=path)
        for _ in range(stages.READ_COUNT):
            assert int(outcome(second, (request,))) >= 100
        assert stage.oracle("TABLE b.t") == before

    path = "-c search_path=a,b"
    moved = "ALTER TABLE c.t SET SCHEMA a"
    writer = ("CREATE FUNCTION b.f() RETURNS int LANGUAGE plpgsql AS"
              " 'DECLARE n int; BEGIN UPDATE t SET v = v + 1 RETURNING v INTO n; RETURN n; END'")
    constant = "CREATE FUNCTION {}.f() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT {}'"
    play(cluster, run_case, TRANSACTIONS | CACHED, {
        "a read": ("", "CREATE TABLE a.t AS TABLE c.t", READ),
        "a write": ("", moved, "UPDATE t SET v = v + 1 RETURNING v"),
        "a write in a function": (writer, moved, "SELECT f()"),
        "a function": (constant.format("b", 1), constant.format("a", 100), "SELECT f() FROM t"),
    }, **NO_CATALOG_CHECKS)


def test_a_cached_plan_does_not_outlive_the_evicted_entry_of_its_name(cluster):
    def run_case(stage):
        stage.define("CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE b.t AS SELECT 1 AS v")
        client, other = stage.client(options="-c search_path=a,b"), stage.client()
        run(client, "PREPARE s AS UPDATE t SET v = v RETURNING v", *["EXECUTE s"] * 3)
        for batch in range(50):
            expect(other, "SELECT FROM " + ",".join(f"absent_{batch}_{n}" for n in range(100)), "42P01")
        run(other, "CREATE TABLE a.t AS SELECT 100 AS v")
        expect(client, "EXECUTE s", "100")

    play(cluster, run_case, CACHED, relcache_size=8, catalog_wait_timeout="10s", **NO_CATALOG_CHECKS)


def test_a_lagging_standby_plans_again_once_it_has_the_table_that_hides_another(cluster):
    def run_case(stage):
        stage.define("CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE b.t AS SELECT 1 AS v")
        client = stage.client(options="-c search_path=a,b")
        run(client, f"PREPARE s AS {READ}", *["EXECUTE s"] * 3)
        cluster.standbys[0].pause_replay()
        try:
            run(stage.client(), "SET synchronous_commit = local", "CREATE TABLE a.t AS SELECT 100 AS v")
            expect(client, "EXECUTE s", "1")
        finally:
            cluster.standbys[0].run("SELECT pg_wal_replay_resume()")
        harness.wait_until(lambda: outcome(client, "EXECUTE s") == "100", "the standby reads the new table")

    play(cluster, run_case, stages.SESSIONS | TRANSACTIONS | stages.CACHED_SESSIONS, **NO_CATALOG_CHECKS)


def test_a_burst_of_lookups_sees_the_ddl_between_them(cluster):
    """Catalog lookups in quick succession share a transaction, in which the server does not update its caches."""
    def run_case(stage):
        stage.define(SCHEMA + "CREATE FUNCTION key_of(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT logged($1)';"
                     "CREATE TABLE keyed (v int) PARTITION BY LIST (key_of(v))")
        client = stage.client()
        for n in range(100):
            run(client, f"CREATE TABLE k{n} (v int)", f"INSERT INTO k{n} VALUES (1)")
        for n in range(10):
            run(client, f"DELETE FROM k{n}", f"ALTER TABLE keyed ATTACH PARTITION k{n} FOR VALUES IN ({n})")
            assert "public.log" in outcome(client, f"EXPLAIN (ROUTE) INSERT INTO k{n} VALUES ({n})")
        for n in range(10):
            run(client, f"SET search_path = new{n}, public", READ, f"CREATE SCHEMA new{n}", "CREATE TABLE t (v int)")
            assert f"new{n}.t" in outcome(client, f"EXPLAIN (ROUTE) {READ}")

    play(cluster, run_case, CACHED_TRANSACTIONS, catalog_wait_timeout="10s", **NO_CATALOG_CHECKS)


def test_known_catalog_writes_are_not_mistaken_for_ddl_of_unknown_code(cluster):
    def run_case(stage, *known):
        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION + "CREATE TABLE staging (v int); CREATE VIEW shown AS TABLE t")
        meter = Meter(stage)
        reader, changer = stage.client(user="app"), stage.client()
        read = ON_PRIMARY + "SELECT v, now() FROM shown"
        meter.steady_cost(lambda: [meter.run(reader, read), meter.run(changer, "SELECT dynamic('SELECT 1')")])
        for call in ("SELECT dynamic('SELECT 1')", ("SELECT dynamic('SELECT 1')",)):
            run(changer, *known, call)
            with meter.counting() as cost:
                meter.run(reader, read)
            assert not cost.statements, (call, cost)
        run(changer, *known, "SELECT dynamic('CREATE OR REPLACE VIEW shown AS TABLE staging')")
        assert "public.staging" in outcome(reader, "EXPLAIN (ROUTE) TABLE shown")

    if cluster.major < 15:
        raise harness.NotApplicable("a report of the counters between two checks can hide DDL")
    play(cluster, run_case, CACHED, {
        "DDL": ("CREATE INDEX ON staging (v)",),
        "TRUNCATE": ("TRUNCATE staging",),
        "a temporary table": ("BEGIN", "CREATE TEMP TABLE staged (v int) ON COMMIT DROP", "COMMIT"),
        "a rollback": ("BEGIN", "ALTER TABLE t ADD w int", "ROLLBACK"),
    }, catalog_wait_timeout="10s")


def test_a_cancel_request_reaches_unknown_code_that_waits_behind_a_check(cluster):
    def run_case(stage):
        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION)
        client, locker = stage.client(), stage.direct(application_name="harness")
        call = "SELECT dynamic('SELECT pg_sleep({})')"
        run(client, call.format(0), call.format(0), "TRUNCATE t")
        run(locker, "BEGIN", "LOCK pg_depend")
        mark = cluster.primary.log.mark()
        client.send(wire.query(call.format(20)))
        cluster.primary.wait_for_backends("wait_event_type = 'Lock' OR wait_event = 'PgSleep'")
        with wire.Wire(stage.gate.port) as canceller:
            canceller.send(wire.cancel_request(client.pid, client.secret)).read_to_end()
        cluster.primary.log.wait_for("canceling statement due to user request", mark)
        run(locker, "ROLLBACK")
        assert client.answer().error["C"] == "57014"

    play(cluster, run_case, TRANSACTIONS, **NO_CATALOG_CHECKS)


def test_state_is_found_although_its_code_replaces_the_prepared_check(cluster):
    def run_case(stage, tampering):
        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION)
        client, other = stage.client(), stage.client()
        mark = cluster.primary.log.mark()
        harness.wait_until(lambda: outcome(client, "SELECT dynamic('SELECT 1')") == ""
                           and f"execute {name}" in cluster.primary.log.since(mark), "the check is prepared")
        run(client, f"SELECT dynamic($$SET work_mem = 777; DEALLOCATE {name}; {tampering}$$)")
        expect(other, ON_PRIMARY + "SELECT current_setting('work_mem') = '777kB'", "f")
        expect(client, "SHOW work_mem", "777kB")

    name = "pgtorii_catalog_state"
    play(cluster, run_case, TRANSACTIONS, {
        "dropped": ("",), "replaced": (f"PREPARE {name} AS SELECT E'\\npostgres\\x01postgres\\n'",)},
        worker_threads=1, **NO_CATALOG_CHECKS)


def test_ddl_is_noticed_although_its_code_replaces_the_prepared_check(cluster):
    def run_case(stage, tampering):
        stage.define(COUNTER_TABLE + "CREATE TABLE u (v int); CREATE VIEW shown AS TABLE t; "
                     "CREATE FUNCTION dynamic(s text)"
                     " RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE s; END'")
        client = stage.client()
        run(client, "TABLE shown", "SELECT dynamic('SELECT 1')",
            f"SELECT dynamic('CREATE OR REPLACE VIEW shown AS TABLE u; DEALLOCATE {name}; {tampering}')")
        assert "public.u" in outcome(client, "EXPLAIN (ROUTE) TABLE shown")
        run(client, "SELECT dynamic('SELECT 1')")
        expect(client, "TABLE u", "")

    name = "pgtorii_catalog_effects"
    play(cluster, run_case, stages.SESSIONS, {
        "dropped": ("",), "replaced": (f"PREPARE {name} AS INSERT INTO u VALUES (1)",)}, **NO_CATALOG_CHECKS)
