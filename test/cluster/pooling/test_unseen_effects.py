"""Transaction pooling does not rest on the analysis of statements alone."""

import itertools

import wire
from gate import Gate
from relay import Relay
from wire import SYNC, bind, execute, parse, query

STANDBYS = 0
ONE_CONNECTION = {"pool_mode": "transaction", "num_init_children": 1, "max_pool": 1, "worker_threads": 1,
                  "query_wait_timeout": 10, "catalog_check_interval": 3600000}
STATE = "SELECT concat_ws('|', current_user, session_user, nullif(current_setting('app.t', true), ''), count(*)) FROM t"


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int, ts timestamptz); CREATE ROLE other; GRANT ALL ON t TO other;"
                "CREATE PROCEDURE store(ts timestamptz) LANGUAGE plpgsql AS"
                " $$BEGIN INSERT INTO t VALUES (1, ts); COMMIT; END$$")


def define_enter(cluster, body: str) -> None:
    cluster.run(f"CREATE OR REPLACE FUNCTION enter(t text) RETURNS void LANGUAGE plpgsql AS $$BEGIN {body} END$$")


def pins(client: wire.Wire) -> list[tuple]:
    return client.query("SHOW POOL_PINS").rows


def test_replaced_code_leaves_no_setting_to_the_next_client(cluster):
    bodies = ("PERFORM set_config('app.t', t, false);", "SET ROLE other;", "SET SESSION AUTHORIZATION other;",
              "SET search_path = nowhere;", "SET default_transaction_read_only = on;")
    starts = ((), ("BEGIN",), ("SELECT 1 / 0",), ("BEGIN", "SELECT 1", "ROLLBACK"), ("SET work_mem = '5MB'",))
    for body, form in itertools.product(bodies, (query, wire.ask)):
        define_enter(cluster, "")
        with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as first:
            first.query("SELECT enter('A')")
            first.query(STATE)
            define_enter(cluster, body)
            for start in starts:
                with gate.wire() as second:
                    assert first.query("SELECT enter('A')").error is None
                    for each in start:
                        second.ask(form(each))
                    assert second.ask(form(STATE)).one == "postgres|postgres|0", (body, start)
                    assert second.ask(form("DELETE FROM t")).error is None, (body, start)
                    second.query("ROLLBACK")


def test_code_that_was_harmless_is_followed_by_a_reset_too(cluster):
    def define(body: str) -> None:
        for head, result in (("f() RETURNS int STABLE", "1"), ("on_row() RETURNS trigger", "NEW")):
            cluster.run(f"CREATE OR REPLACE FUNCTION {head} LANGUAGE plpgsql AS $$BEGIN {body} RETURN {result}; END$$")

    define("")
    cluster.run("CREATE VIEW v AS SELECT f(); CREATE DOMAIN d AS int CHECK (f() = 1);"
                "CREATE TABLE defaulted (i int DEFAULT f()); CREATE TABLE checked (i int CHECK (f() = 1));"
                "CREATE TABLE fired (i int); CREATE CONSTRAINT TRIGGER late AFTER INSERT ON fired INITIALLY DEFERRED"
                " FOR EACH ROW EXECUTE FUNCTION on_row()")
    uses = ("SELECT f()", "TABLE v", "SELECT 1::d", "INSERT INTO defaulted DEFAULT VALUES", "COPY (TABLE v) TO STDOUT",
            "INSERT INTO checked VALUES (1)", "INSERT INTO fired VALUES (1)", "EXPLAIN ANALYZE TABLE v", "EXECUTE p")
    for use, form in itertools.product(uses, (query, wire.ask)):
        define("")
        with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as first, gate.wire() as second:
            second.query(STATE)
            first.query("PREPARE p AS SELECT f()")
            for body in ("", "PERFORM set_config('app.t', 'A', false);"):
                define(body)
                assert first.ask(form(use)).error is None
            assert second.query(STATE).one == "postgres|postgres|0", use


class SpoilingRelay(Relay):
    """Turns the next occurrence of `spoiled` into a syntax error."""

    spoiled = b""

    def altered(self, data: bytes) -> bytes:
        if not self.spoiled or self.spoiled not in data:
            return data
        spoiled, self.spoiled = self.spoiled, b""
        return data.replace(spoiled, b"(" * len(spoiled), 1)


def test_no_statement_runs_behind_a_reset_that_has_failed(cluster):
    insert = "INSERT INTO seen VALUES (current_setting('app.t', true))"
    cluster.run("CREATE TABLE seen (tenant text)")
    starts = ((), ("SET work_mem = '5MB'",))
    for spoiled, form, start in itertools.product((b"RESET ROLE", b"RESET ALL"), (query, wire.ask), starts):
        define_enter(cluster, "")
        with (SpoilingRelay(target=cluster.primary.port) as relay,
              Gate(cluster, **ONE_CONNECTION, backend_port0=relay.port) as gate,
              gate.wire() as first, gate.wire() as second):
            for each in (*start, insert):
                second.query(each)
            first.query("SELECT enter('A')")
            define_enter(cluster, "PERFORM set_config('app.t', t, false);")
            first.query("SELECT enter('A')")
            relay.spoiled = spoiled
            second.send(form(insert), query("ROLLBACK"), form(insert))
            for _ in range(3):
                second.answer()
            assert not relay.spoiled
        assert cluster.primary.one("SELECT count(*) FROM seen WHERE tenant = 'A'") == 0, (spoiled, start)


def test_the_statements_of_the_reset_are_neither_seen_nor_missed(cluster):
    define_enter(cluster, "")
    cluster.run("CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE sql; END$$")
    uses = ("TABLE pg_prepared_statements", "DEALLOCATE ALL", "DISCARD ALL", "SELECT run('DEALLOCATE ALL')",
            "DO $$BEGIN DEALLOCATE ALL; END$$", "PREPARE pgtorii_reset_all AS SELECT 7", "EXECUTE pgtorii_reset_all")
    for form in (query, wire.ask):
        with (Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as first, gate.wire() as second,
              wire.Wire(cluster.primary.port).log_in(user="postgres") as direct):
            for use in uses:
                for _ in range(2):
                    assert first.query("SELECT enter('A')").error is None
                    assert second.ask(form(STATE)).one == "postgres|postgres|0", use
                first.query("SELECT enter('A')")
                got, wanted = (each.ask(form(use)) for each in (second, direct))
                assert (got.error, got.rows) == (None, wanted.rows), use


def test_no_setting_is_left_by_replaced_code_that_drops_the_statements_of_the_reset(cluster):
    define_enter(cluster, "")
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as first, gate.wire() as second:
        for _ in range(2):
            first.query("SELECT enter('A')")
            second.query(STATE)
        define_enter(cluster, "DEALLOCATE ALL; PERFORM set_config('app.t', t, false);")
        first.query("SELECT enter('A')")
        assert second.query("DELETE FROM t WHERE current_setting('app.t', true) = 'A'").tags == ["DELETE 0"]
        assert second.query(STATE).one == "postgres|postgres|0"


def test_a_text_with_a_syntax_error_pins_nothing(cluster):
    typos = ("SET app.t = 'O'Neil'", "SET app.user = 'x'", "UPDATE t SET t.i = 1 WHER j = 2", "SET app.t = 1; SELEC")
    for policy in ("audit", "pin"):
        with Gate(cluster, **ONE_CONNECTION, pin_unknown_functions=policy) as gate, gate.wire() as other:
            for typo, form, is_in_block in itertools.product(typos, (query, wire.ask), (False, True)):
                with gate.wire() as client:
                    if is_in_block:
                        client.query("BEGIN")
                    assert client.ask(form(typo)).error["C"] == "42601"
                    client.query("ROLLBACK")
                    assert (other.query("SELECT 1").rows, pins(other)) == ([("1",)], []), (policy, typo, is_in_block)


def test_a_text_that_only_the_server_parses_keeps_its_custom_setting(cluster):
    too_deep = "SELECT " + "(" * 600 + "1" + ")" * 600
    with Gate(cluster, **ONE_CONNECTION | {"num_init_children": 2}) as gate, gate.wire() as other:
        for rest in ("", "; COMMIT; SELECT 1 / 0"):
            with gate.wire() as client:
                client.query(f"SET app.t = 'A'; {too_deep}{rest}")
                assert other.query(STATE).one == "postgres|postgres|0"
                assert client.query(STATE).one == "postgres|postgres|A|0"


def test_a_replayed_call_can_commit_and_keeps_its_time_zone(cluster):
    """On PostgreSQL 18, a statement before it in the same request would make its COMMIT fail."""
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as client:
        client.query("SET timezone = 'UTC'")
        client.ask(parse("CALL store('2020-01-01 12:00')", "p"), SYNC)
        client.query("SET timezone = 'Asia/Tokyo'")
        cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'"
                                  " AND application_name <> 'harness'")
        gate.wait_for_primary(0)
        answer = client.ask(bind(statement="p"), execute(), SYNC)
        assert (answer.error, answer.tags, answer.notices) == (None, ["CALL"], [])
        assert client.query("DELETE FROM t RETURNING ts").one == "2020-01-01 21:00:00+09"


def test_a_query_that_ends_a_failed_transaction_finds_its_statement_despite_settings(cluster):
    start = ("SET timezone = 'UTC'", "PREPARE p AS SELECT timestamptz '2020-01-01 12:00'")
    failing = ("BEGIN", "SET timezone = 'Asia/Tokyo'", "SET application_name = inside", "SAVEPOINT a",
               "SET timezone = 'Asia/Dubai'", "SAVEPOINT b", "SELECT 1 / 0")

    def outcome(client: wire.Wire, end: str) -> tuple:
        for each in failing:
            client.query(each)
        answer = client.query(f"{end}; EXECUTE p")
        reported = (client.parameters["TimeZone"], client.parameters["application_name"])
        client.query("COMMIT")
        return answer.error, answer.rows, reported, client.query("SHOW timezone").one

    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as other:
        for end in ("ROLLBACK", "ROLLBACK TO a"):
            with gate.wire(application_name="x") as client, wire.Wire(cluster.primary.port) as direct:
                direct.log_in(user="postgres", database="postgres", application_name="x")
                for each in start:
                    client.query(each)
                    direct.query(each)
                with gate.wire(application_name="x") as discarding:
                    discarding.query("DISCARD ALL")
                assert outcome(client, end) == outcome(direct, end)
        assert other.query("SHOW application_name").one != "inside"


def test_a_session_that_has_only_run_set_may_exchange_its_connection(cluster):
    """Its first connection has another session's custom setting, and the database has a trigger that leaves state."""
    cluster.run("""CREATE TABLE stamped (i int); CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql
            AS $$BEGIN PERFORM set_config('app.stamp', 'x', false); RETURN NEW; END$$;
        CREATE TRIGGER stamp AFTER INSERT ON stamped FOR EACH ROW EXECUTE FUNCTION stamp()""")
    with Gate(cluster, pool_mode="session", num_init_children=1, worker_threads=1) as gate:
        with gate.wire() as first:
            first.query("SET app.stamp = 'x'")
        with gate.wire() as second:
            second.query("SET work_mem = '9MB'")
            assert second.query("SELECT current_setting('app.stamp', true), count(*) FROM t").rows[0][0] is None
    cluster.run("DROP FUNCTION stamp CASCADE")


def test_the_state_check_does_not_precede_set_transaction(cluster):
    statements = ("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY", "TABLE t")
    batch = b"".join(parse(each) + bind() + execute() for each in statements)
    cluster.run("CREATE PROCEDURE become(r text) LANGUAGE plpgsql"
                " AS $$BEGIN PERFORM set_config('role', r, false); END$$")
    with Gate(cluster, **ONE_CONNECTION, memory_cache_enabled="on") as gate, gate.wire() as client:
        client.ask(wire.ask("CALL become($1)", "other"))
        client.send(query("BEGIN"), batch, SYNC)
        assert [client.answer().error for _ in range(2)] == [None, None]
