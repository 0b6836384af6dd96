"""Casts, domains and overloads affect the statements that can run them, and no others."""

import stage as stages
import wire
from server_cost import Meter
from stage import CACHED, COUNTER_TABLE, ON_PRIMARY, READ, check_freshness, expect, play, run, write_is_seen

STANDBYS = 1
prepare = stages.prepare

TABLES = """CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE moods AS SELECT mood 'ok' AS m;
    CREATE TABLE one AS SELECT 1 AS n; CREATE TABLE other AS SELECT 1 AS counted;"""


def writing_function(signature: str) -> str:
    return TABLES + f"CREATE FUNCTION {signature} RETURNS bool LANGUAGE sql AS 'UPDATE t SET v = v + 1 RETURNING true';"


def writing_operator(symbol: str, right: str) -> str:
    return (writing_function(f"f(mood, {right})")
            + f"CREATE OPERATOR {symbol} (LEFTARG = mood, RIGHTARG = {right}, FUNCTION = f);")


def writing_domain(base: str) -> str:
    return writing_function("f()") + f"CREATE DOMAIN counted {base} CHECK (f());"


def test_an_overload_for_other_types_leaves_reads_cached(cluster):
    def run_case(stage, definitions):
        stage.define(COUNTER_TABLE + definitions)
        stage.warm_up(stage.client(), "SELECT other.counted FROM other WHERE other.counted = 1")

    play(cluster, run_case, CACHED, variants={
        "a domain": (writing_domain("text"),),
        "a domain over the type of an extension": ("CREATE EXTENSION citext;" + writing_domain("citext"),),
        "a function": (writing_function("counted(text)"),),
        "a comparison of an enum": (writing_operator("=", "text"),)})


def test_a_function_or_domain_called_by_field_notation_invalidates_results(cluster):
    play(cluster, write_is_seen, CACHED, variants={
        "of a value": (writing_function("counted(int)"), "SELECT (n).counted FROM one"),
        "of a function in FROM": (writing_function("counted(int)"), "SELECT g.counted FROM generate_series(1, 1) AS g"),
        "of an argument": (writing_function("counted(int)")
                           + "CREATE FUNCTION g(p int) RETURNS bool STABLE LANGUAGE sql"
                           " AS 'SELECT p.counted'", "SELECT g(1)"),
        "of a subquery": (writing_function("counted(one)"), "SELECT s.counted FROM (SELECT 1) AS s"),
        "of any type": (writing_function("counted(anyelement)"), "SELECT one.counted FROM one"),
        "by a cast": (writing_function("counted(text)") + "CREATE CAST (one AS text) WITH INOUT AS IMPLICIT",
                      "SELECT one.counted FROM one"),
        "a domain of a value": (writing_domain("int"), "SELECT (n).counted FROM one"),
        "a domain of a row": (writing_domain("one"), "SELECT one.counted FROM one")})


def test_a_writing_operator_of_an_enum_invalidates_results(cluster):
    play(cluster, write_is_seen, CACHED, variants={
        "for a column": (writing_operator("=", "int"), "SELECT m = 1 FROM moods"),
        "for a result": (writing_operator("=", "int") + "CREATE FUNCTION g() RETURNS mood[] IMMUTABLE LANGUAGE plpgsql"
                         " AS $$BEGIN RETURN '{ok}'; END$$", "SELECT (g())[1] = 1"),
        "by its schema": (writing_operator("=", "int"), "SELECT 'ok' OPERATOR(public.=) 1"),
        "by a cast": (writing_operator("=", "int") + "CREATE CAST (text AS mood) WITH INOUT AS IMPLICIT",
                      "SELECT text 'ok' = 1"),
        "beside a type without that operator": (writing_operator("=", "varchar"), "SELECT 'ok' = varchar 'a'"),
        "after a cast that looks like a call": (
            writing_operator("=", "int")
            + "CREATE FUNCTION mood(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1'",
            "SELECT mood('ok') = 1"),
        "that is no comparison": (writing_operator("~~", "int"), "SELECT 'ok' LIKE 1")})


def test_a_type_that_only_a_parse_message_declares_runs_its_code(cluster):
    def run_case(stage, definitions, name, sql):
        stage.define(COUNTER_TABLE + definitions)
        oid = int(stage.direct().query(f"SELECT '{name}'::regtype::oid").one)
        request = wire.parse(sql, types=(oid,)) + wire.bind("ok") + wire.execute() + wire.SYNC
        check_freshness(stage, stage.client(), stage.client(user="app"), READ, [request])

    play(cluster, run_case, CACHED, variants={
        "a domain": (writing_domain("text"), "counted", "SELECT $1"),
        "an operator": (writing_operator("=", "int"), "mood", "SELECT $1 = 1")})


def test_a_writing_cast_from_an_inferred_type_invalidates_results(cluster):
    def writing_cast(source: str, target: str, definitions: str = "") -> str:
        return TABLES + f"""CREATE TYPE grade AS ENUM (); {definitions};
            CREATE FUNCTION f({source}) RETURNS {target} LANGUAGE plpgsql
                AS $$BEGIN EXECUTE 'UPDATE t SET v = v + ' || 1; RETURN NULL; END$$;
            CREATE CAST ({source} AS {target}) WITH FUNCTION f AS IMPLICIT;"""

    trigger = """CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM NEW::grade; RETURN NEW; END';
        CREATE TRIGGER fire AFTER INSERT OR UPDATE ON child FOR EACH ROW EXECUTE FUNCTION fire()"""
    partition = "CREATE TABLE parent (n int) PARTITION BY LIST (n); CREATE TABLE child PARTITION OF parent DEFAULT"
    reference = ("ALTER TABLE one ADD UNIQUE (n); CREATE TABLE child (n int REFERENCES one (n) ON UPDATE CASCADE);"
                 "INSERT INTO child VALUES (1)")
    play(cluster, write_is_seen, CACHED, variants={
        "an array": (writing_cast("mood[]", "grade"), "SELECT array_agg(m)::grade FROM moods"),
        "an operand": (writing_cast("int", "hstore", "CREATE EXTENSION hstore"),
                       ON_PRIMARY + "SELECT n -> text 'a' FROM one"),
        "an operand of a comparison": (writing_cast("json", "hstore", "CREATE EXTENSION hstore"),
                                       "SELECT json '1' = json '1'"),
        "a partition": (writing_cast("child", "grade", partition) + trigger, "INSERT INTO parent VALUES (1)"),
        "a referencing table": (writing_cast("child", "grade", reference) + trigger, "UPDATE one SET n = n + 1")})


def test_an_operator_writes_for_a_type_that_an_earlier_statement_named(cluster):
    def run_case(stage, *requests):
        stage.define(COUNTER_TABLE + writing_operator("=", "int"))
        client = stage.client()
        run(client, *requests[:-1])
        check_freshness(stage, stage.client(), client, READ, [requests[-1]])

    play(cluster, run_case, CACHED, {
        "a temporary table": ("CREATE TEMP TABLE staged AS TABLE moods", "SELECT m = 1 FROM staged"),
        "one that hides another": ("CREATE TEMP TABLE one AS TABLE moods", "SELECT m = 1 FROM one"),
        "through an immutable cast": (
            "CREATE TYPE grade AS (b bool); CREATE FUNCTION g(mood) RETURNS grade IMMUTABLE LANGUAGE plpgsql"
            " AS 'BEGIN RETURN ROW($1 = 1); END'; CREATE CAST (mood AS grade) WITH FUNCTION g",
            "CREATE TEMP TABLE staged AS TABLE moods", "SELECT m::grade FROM staged"),
        "PREPARE": ("PREPARE p (mood) AS SELECT $1 = 1", "EXECUTE p ('ok')")})


def test_domain_constraints_leave_reads_balanced_and_cached(cluster):
    def run_case(stage, volatility, body):
        stage.define(f"CREATE FUNCTION is_valid(n int) RETURNS bool {volatility} LANGUAGE plpgsql"
                     f" AS $$BEGIN {body}; RETURN n > 0; END$$;"
                     "CREATE DOMAIN valid int CHECK (is_valid(VALUE)); CREATE TABLE t AS SELECT 1::valid AS v")
        meter = Meter(stage)
        client, read = stage.client(user="app"), "SELECT inet_server_port() FROM t"
        stage.warm_up(client, READ)
        cost = meter.steady_cost(lambda: meter.run(client, read))
        assert not cost.statements, cost
        expect(client, read, str(cluster.standbys[0].port))

    play(cluster, run_case, CACHED, variants={
        "the time": ("VOLATILE", "PERFORM clock_timestamp()"),
        "a system view": ("STABLE", "PERFORM FROM pg_timezone_abbrevs"),
        "code that cannot be analyzed": ("VOLATILE", "EXECUTE 'SELECT ' || n")})


def test_casts_of_an_extension_do_not_affect_comparisons_of_other_types(cluster):
    def run_case(stage, source, target, clause, body, read):
        stage.define(COUNTER_TABLE
                     + f"""CREATE EXTENSION hstore; CREATE TYPE handle AS (id int); ALTER TABLE t ADD h hstore;
            CREATE TABLE plain (v int);
            CREATE FUNCTION convert({source}) RETURNS {target} LANGUAGE plpgsql AS $$BEGIN {body}; END$$;
            CREATE CAST ({source} AS {target}) WITH FUNCTION convert({source}) {clause}""")
        meter = Meter(stage)
        client = stage.client(user="app")
        stage.warm_up(client, read)
        cost = meter.steady_cost(lambda: meter.run(client, ON_PRIMARY + read))
        assert not cost.statements, cost

    play(cluster, run_case, CACHED, variants={
        "dynamic SQL, as in postgis_topology": ("handle", "hstore", "AS IMPLICIT", "EXECUTE $1::text",
                                                f"{READ} WHERE h = h"),
        "a volatile cast to its type": ("xml", "hstore", "", "RETURN NULL", "SELECT v FROM plain WHERE v = 1"),
        "a volatile cast from its type": ("hstore", "xml", "", "RETURN NULL", "SELECT v FROM plain WHERE v = 1")})
