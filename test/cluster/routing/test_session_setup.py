"""With load_balance_driver_transactions, a session that sets itself up and only reads sends nothing to the primary."""

import itertools

import harness
import server_log
import wire
from gate import Gate
from stage import NO_CATALOG_CHECKS, ON_PRIMARY, ask, outcome, run
from test_causal import paused
from test_driver_transactions import SETTINGS
from test_pipelines import MODES

STANDBYS = 1
SHOW = "current_schema(), current_setting('TimeZone')"
LOOKUP = "SELECT nspname FROM pg_catalog.pg_namespace WHERE nspname = 'a'"
HELD_BEGIN = {"deferred_begin": 60_000, "deferred_read": 60_000}
# How drivers and frameworks begin a session, each with a setting and its value afterwards.
SET_UPS = {
    "pgjdbc": ([("SET extra_float_digits = 3",), ("SET application_name = 'driver'",)], "application_name", "driver"),
    "Sequelize": (["SET client_min_messages TO warning;SET TIME ZONE 'Asia/Tokyo';"], "TimeZone", "Asia/Tokyo"),
    "a named batch": (["SET application_name = batch; SET jit = off"], "application_name", "batch"),
    "Django": (["SELECT set_config('TimeZone', 'Asia/Tokyo', false)"], "TimeZone", "Asia/Tokyo"),
    "a bound value": ([("SELECT set_config('TimeZone', $1, false)", "Asia/Tokyo")], "TimeZone", "Asia/Tokyo"),
    "Doctrine": (["SET NAMES 'UTF8'", "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED"],
                 "default_transaction_isolation", "read committed"),
    "tuning": (["SET idle_in_transaction_session_timeout = '1min'", "SET random_page_cost = 1.5"],
               "random_page_cost", "1.5"),
}


def prepare(cluster):
    cluster.run("CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE a.t (i int); CREATE TABLE b.t (i int)")


def set_up(client: wire.Wire, schema: str, zone: str) -> None:
    for each in (f"SET search_path = {schema}", f"SET timezone = '{zone}'"):
        assert client.query(each).tags == ["SET"]
    assert client.parameters["TimeZone"] == zone


def test_a_session_that_only_reads_leaves_the_primary_alone(cluster):
    def visit() -> None:
        with gate.wire() as client:
            set_up(client, "a", "Asia/Tokyo")
            assert client.query(LOOKUP).one == "a"
            client.query("BEGIN")
            assert client.query(f"SELECT {SHOW}, count(*) FROM t").rows[0][:2] == ("a", "Asia/Tokyo")
            assert client.query("COMMIT").tags == ["COMMIT"]

    for mode in MODES:
        with Gate(cluster, pool_mode=mode, num_init_children=1, max_pool=1, causal_reads_timeout="60s",
                  limits=HELD_BEGIN, **SETTINGS) as gate:
            visit()  # fills the catalog cache
            mark = cluster.primary.log.mark()
            for _ in range(3):
                visit()
            for words in ("Asia/Tokyo", "nspname = 'a'", "count(*) FROM t", "DISCARD ALL"):
                assert cluster.primary.statements(mark, words) == [], (mode, words)


def ran_on_primary(gate: Gate, mark) -> list[str]:
    gate.barrier()
    entries = server_log.entries(gate.cluster.primary.log.since(mark))
    return [each.text for each in entries if each.database == "postgres"]


def quiet_gate(cluster, mode: str) -> Gate:
    """Its own checks stay out of the clients' database."""
    return Gate(cluster, pool_mode=mode, num_init_children=4, causal_reads_timeout="60s", limits=HELD_BEGIN,
                health_check_database="template1", sr_check_database="template1", **NO_CATALOG_CHECKS, **SETTINGS)


def test_each_form_of_set_up_reaches_the_primary_only_when_needed(cluster):
    def visit(requests: list, name: str, value: str) -> wire.Wire:
        client = gate.wire()
        run(client, *requests)
        assert client.parameters.get(name, value) == value
        run(client, ("BEGIN",), "TABLE a.t", "COMMIT")
        assert outcome(client, f"SHOW {name}") == value
        return client

    for mode in MODES:
        with quiet_gate(cluster, mode) as gate:
            for case, (requests, name, value) in SET_UPS.items():
                visit(requests, name, value).close()  # fills the catalog cache
                gate.barrier()
                mark = cluster.primary.log.mark()
                visit(requests, name, value).close()
                assert (ran := ran_on_primary(gate, mark)) == [], (mode, case, ran)
                with visit(requests, name, value) as client:
                    assert outcome(client, f"INSERT INTO b.t VALUES (1) RETURNING current_setting('{name}')") == value
                    assert client.parameters.get(name, value) == value


def test_a_batch_that_fails_on_the_standby_sets_nothing(cluster):
    for mode in MODES:
        with quiet_gate(cluster, mode) as gate, gate.wire(application_name="own") as client:
            before = outcome(client, "SHOW TimeZone")
            mark = cluster.primary.log.mark()
            batch = "SET application_name = other; SET timezone = 'Asia/Tokyo'; SET work_mem = 'much'"
            assert outcome(client, batch) == "22023"
            assert cluster.primary.statements(mark, "much") == []
            assert (client.parameters["application_name"], client.parameters["TimeZone"]) == ("own", before)
            for where in ("", ON_PRIMARY):
                assert outcome(client, f"{where}SELECT current_setting('application_name'),"
                                       " current_setting('TimeZone')") == f"own,{before}"


def test_settings_that_depend_on_the_server_go_to_the_primary(cluster):
    with quiet_gate(cluster, "transaction") as gate, paused(cluster.standbys[0]):
        cluster.primary.run("CREATE ROLE newcomer; CREATE TEXT SEARCH CONFIGURATION recent (COPY = simple)")
        for sql in ("SET ROLE newcomer", "SET jit = off; SET ROLE newcomer", "SET app.tenant = 1",
                    "SET default_text_search_config = recent", "RESET timezone",
                    "SELECT set_config('jit', 'off', false), set_config('role', 'newcomer', false)",
                    "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY"):
            with gate.wire() as client:
                mark = cluster.primary.log.mark()
                assert not ask(client, sql).error, sql
                assert sql in ran_on_primary(gate, mark)


def test_the_set_up_outlives_the_connection_to_the_standby(cluster):
    for mode in MODES:
        with quiet_gate(cluster, mode) as gate, gate.wire() as client:
            run(client, "SET application_name = doomed; SET timezone = 'Asia/Tokyo'")
            assert cluster.standbys[0].one("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
                                           " WHERE application_name = 'doomed'") == 1
            harness.wait_until(lambda: not cluster.standbys[0].one(
                "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'doomed'"), "the backend has ended")
            run(client, "SET jit = off; SET work_mem = '3MB'")
            assert outcome(client, "INSERT INTO b.t VALUES (1) RETURNING current_setting('application_name'),"
                           " current_setting('TimeZone'), current_setting('work_mem')") == "doomed,Asia/Tokyo,3MB"


def test_read_committed_lets_a_standby_join_despite_another_default(cluster):
    cluster.run("CREATE ROLE strict LOGIN SUPERUSER;"
                "ALTER ROLE strict SET default_transaction_isolation = 'repeatable read'")
    with quiet_gate(cluster, "session") as gate, gate.wire(user="strict") as client:
        run(client, *SET_UPS["Doctrine"][0], "BEGIN")
        assert outcome(client, "SELECT current_setting('port')") == str(cluster.standbys[0].port)


def test_the_primary_gets_the_settings_however_it_comes_to_be_needed(cluster):
    """Another client has left other settings on the only connection."""
    def pause() -> None:
        cluster.primary.wait_for_backends("state = 'idle in transaction'")

    ways = (([], HELD_BEGIN), (["BEGIN"], HELD_BEGIN), (["BEGIN", "TABLE t"], HELD_BEGIN),
            (["BEGIN", "TABLE t", "COMMIT"], HELD_BEGIN), (["BEGIN", "SELECT 1 / 0", "ROLLBACK"], HELD_BEGIN),
            (["BEGIN", "SELECT 1 / 0", "ROLLBACK AND CHAIN"], HELD_BEGIN), (["BEGIN", "SAVEPOINT a"], HELD_BEGIN),
            (["BEGIN", pause], {}), (["BEGIN", "SELECT nap()", pause], {"deferred_read": 20}))
    cluster.run("CREATE OR REPLACE FUNCTION a.nap(float = 0.1) RETURNS void STABLE LANGUAGE sql "
                "AS 'SELECT pg_sleep($1)'")
    for mode, (steps, limits) in itertools.product(MODES, ways):
        with Gate(cluster, pool_mode=mode, num_init_children=1, max_pool=1, limits=limits, **SETTINGS) as gate:
            with gate.wire() as other:
                set_up(other, "b", "America/Lima")
                assert other.query(f"INSERT INTO t VALUES (1) RETURNING {SHOW}").rows == [("b", "America/Lima")]
            with gate.wire() as client:
                set_up(client, "a", "Asia/Tokyo")
                for each in steps:
                    if callable(each):
                        each()
                    else:
                        client.query(each)
                answer = client.query(f"INSERT INTO t VALUES (1) RETURNING {SHOW}")
                assert answer.rows == [("a", "Asia/Tokyo")], (mode, steps)
                assert client.parameters["TimeZone"] == "Asia/Tokyo"


def test_a_rollback_keeps_the_application_name_after_a_late_begin(cluster):
    cluster.run("CREATE OR REPLACE FUNCTION a.doze() RETURNS void STABLE LANGUAGE sql AS 'SELECT pg_sleep(0.1)'")
    with Gate(cluster, pool_mode="transaction", limits={"deferred_read": 20}, **SETTINGS) as gate:
        client, *others = (gate.wire(application_name=name) for name in ("own", "other", "other", "other"))
        for steps in 2 * (["BEGIN"], ["BEGIN", "SELECT a.doze()"]):  # again without catalog lookups
            # Leave another name on all connections.
            for sql, other in itertools.product(("BEGIN", "INSERT INTO b.t VALUES (1)", "COMMIT"), others):
                other.query(sql)
            for each in steps:
                client.query(each)
            cluster.primary.wait_for_backends("state = 'idle in transaction'")
            client.query("INSERT INTO a.t VALUES (1)")
            client.query("ROLLBACK")
            assert client.parameters["application_name"] == client.query("SHOW application_name").one == "own", steps
        for each in (client, *others):
            each.close()


def test_an_error_on_the_standby_fails_the_transaction(cluster):
    with Gate(cluster, limits=HELD_BEGIN, **SETTINGS) as gate, gate.wire() as client:
        set_up(client, "a", "Asia/Tokyo")
        client.query("BEGIN")
        for sql, sqlstate in (("SELECT 1 / 0", "22012"), ("DELETE FROM t", "25P02"), ("ROLLBACK TO a", "3B001")):
            answer = client.query(sql)
            assert (answer.error["C"], answer.status) == (sqlstate, "E")
        assert client.query("COMMIT").tags == ["ROLLBACK"]


def test_a_lookup_sees_the_schema_that_was_just_created(cluster):
    with Gate(cluster, **SETTINGS) as gate, gate.wire() as client:
        with paused(cluster.standbys[0]):
            client.query("CREATE SCHEMA fresh")
            assert client.query(LOOKUP.replace("'a'", "'fresh'")).one == "fresh"


def test_the_set_up_stays_on_the_primary_by_default(cluster):
    with Gate(cluster, causal_reads="global") as gate, gate.wire() as client:
        mark = cluster.primary.log.mark()
        set_up(client, "a", "Asia/Tokyo")
        client.query(LOOKUP)
        harness.wait_until(lambda: all(cluster.primary.statements(mark, each) for each in ("Tokyo", "nspname = 'a'")),
                           "the primary has logged both")
