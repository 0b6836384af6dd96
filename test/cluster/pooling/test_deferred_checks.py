"""With defer_state_check, hidden code costs one state check for each second or change of client, and no state leaks."""

import contextlib

import harness
import wire
from gate import NEVER, Gate
from scenario import PCP_DONE, scenario
from test_console import CONSOLE_SETTINGS, Console
from test_pipelines import MODES

STANDBYS = 1

DEFINITIONS = """
    CREATE ROLE tenant; CREATE TABLE entry (i int); CREATE TABLE task (t text); CREATE TABLE fixed (i int);
    GRANT ALL ON entry, fixed TO tenant;
    CREATE FUNCTION run(t text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE t; END$$;
    CREATE FUNCTION enter() RETURNS void LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 'a'; END$$;
    CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN EXECUTE NEW.t; RETURN NULL; END$$;
    CREATE TRIGGER act BEFORE INSERT ON task FOR EACH ROW EXECUTE FUNCTION act()"""

CALL = "SELECT run('SELECT 1')"
DO = "DO $$BEGIN EXECUTE reverse('1 TCELES'); END$$"
READ = "SELECT inet_server_port(), current_setting('work_mem'), count(*) FROM fixed"
WRITE = "INSERT INTO entry VALUES (1)"
# A statement that leaves state, and a condition that holds in a session with that state.
STATES = {
    "SET work_mem = 9000": "current_setting('work_mem') = '9000kB'",
    "SET ROLE tenant": "current_user = 'tenant'",
    "SELECT enter()": "current_setting('app.tenant', true) IS NOT NULL",
    "CREATE TEMP TABLE own (i int)": "to_regclass('own') IS NOT NULL",
    "SELECT pg_advisory_lock(7)": "EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory')",
    "DECLARE c CURSOR WITH HOLD FOR SELECT 1": "EXISTS (SELECT FROM pg_cursors WHERE name = 'c')",
    "PREPARE p AS SELECT 1": "EXISTS (SELECT FROM pg_prepared_statements WHERE name = 'p')",
}
ON = {"defer_state_check": "on", "limits": {"state_check": NEVER}}
ONE_CONNECTION = {"pool_mode": "transaction", "num_init_children": 1, "max_pool": 1}


def prepare(cluster):
    cluster.run(DEFINITIONS)


def play(client: wire.Wire, *statements: str) -> None:
    for each in statements:
        assert client.query(each).error is None, each


def checks_since(cluster: harness.Cluster, mark: int) -> int:
    return len(cluster.primary.statements(mark, "pg_listening_channels()"))


def defer(cluster: harness.Cluster, client: wire.Wire, statement: str = CALL) -> None:
    """Runs hidden code until its state check is deferred."""
    for _ in range(20):
        mark = cluster.primary.log.mark()
        play(client, statement, statement, "SHOW POOL_VERSION")  # the last waits for a check that has begun
        if checks_since(cluster, mark) == 0:
            return
    raise AssertionError(f"no state check was deferred after {statement}")


def has(client: wire.Wire, condition: str) -> bool:
    return client.query(f"SELECT {condition}").one == "t"


def assert_is_refused_for_lock(gate: Gate) -> None:
    refusal = gate.refusal("J", 1)
    assert '"leader"' in refusal and "was canceled" not in gate.log.since(0), refusal


def test_a_series_of_hidden_code_shares_one_check(cluster):
    queries = ([CALL], [DO], ["INSERT INTO task VALUES ('SELECT 1')"], [CALL, WRITE], ["BEGIN", DO, "COMMIT"],
               ["BEGIN", CALL, "SELECT 1 / 0", "ROLLBACK"], ["SELECT run('SELECT 1 / 0')"])
    forms = [[wire.query(each) for each in texts] for texts in queries] + [[wire.ask(CALL)] * 2]
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, **ON) as gate, gate.wire() as client:
            def count_checks(requests: list[bytes], is_pipelined: bool) -> int:
                mark = cluster.primary.log.mark()
                if is_pipelined:
                    client.send(*requests)
                for each in requests:
                    client.answer() if is_pipelined else client.ask(each)
                play(client, "SHOW POOL_VERSION")
                return checks_since(cluster, mark)

            defer(cluster, client)
            for requests in forms:
                assert count_checks(requests * 5, False) == count_checks(requests * 5, True) == 0, (mode, requests)
            gate.reload(defer_state_check="off")
            assert count_checks([wire.query(CALL)] * 5, False) >= 5, mode


def test_the_check_runs_when_the_second_is_over(cluster):
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, defer_state_check="on") as gate, gate.wire(application_name="own") as client:
            def is_checked_after(statement: str) -> bool:
                play(client, statement)
                return checks_since(cluster, mark) > 0

            for statement in (DO, "SHOW POOL_VERSION"):  # a busy client, and one that leaves the server idle
                defer(cluster, client, DO)
                mark = cluster.primary.log.mark()
                play(client, DO)
                if statement != DO:
                    harness.wait_until(lambda since=mark: checks_since(cluster, since), "the idle session is checked")
                harness.wait_until(lambda each=statement: is_checked_after(each), "the session is checked")
            assert not client.query("SHOW POOL_PINS").rows
            cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE application_name = 'own'")
            play(client, WRITE)


def test_a_waiting_client_gets_the_connection_after_one_check(cluster):
    for workers in (1, 2):
        with (Gate(cluster, worker_threads=workers, **ONE_CONNECTION, **ON) as gate, gate.wire() as first,
              gate.wire() as second):
            defer(cluster, first)
            defer(cluster, second)
            assert len(first.query("SHOW POOL_PINS").rows) == 1
            mark = cluster.primary.log.mark()
            for client in (first, second) * 3:
                play(client, *[CALL] * 5)
            assert checks_since(cluster, mark) == 6, workers


def test_no_state_reaches_another_client(cluster):
    """The second client either waits while the first is checked, or comes after the first has left unchecked."""
    with Gate(cluster, weights=(1, 0), worker_threads=2, **ONE_CONNECTION, **ON) as gate:
        for statement, condition in STATES.items():
            for waits in (True, False):
                with gate.wire() as first, gate.wire() as second:
                    assert not has(second, condition), statement
                    defer(cluster, first)
                    mark = cluster.primary.log.mark()
                    play(first, f"SELECT run('{statement}')")
                    if not waits:
                        first.close()
                    second.send(wire.query(f"SELECT {condition}"))
                    if waits:
                        if "TEMP" not in statement:  # the check for DDL finds temporary tables
                            harness.wait_until(lambda since=mark: checks_since(cluster, since), "the check has run")
                        assert has(first, condition) and not second.has_unread(), statement
                        first.close()
                    assert second.answer().one == "f", (statement, waits)


def test_a_write_by_a_statement_that_hidden_code_has_replaced_invalidates_the_cache(cluster):
    count = "SELECT count(*) FROM entry"
    for mode in MODES:
        with (Gate(cluster, pool_mode=mode, weights=(1, 0), memory_cache_enabled="on", **ON) as gate,
              gate.wire() as writer, gate.wire() as reader):
            defer(cluster, writer)
            play(writer, "PREPARE p AS INSERT INTO fixed SELECT WHERE false", "EXECUTE p", CALL,
                 f"SELECT run('DEALLOCATE p; PREPARE p AS {WRITE}')")
            before = [int(reader.query(count).one) for _ in range(3)][-1]
            play(writer, "EXECUTE p")
            assert int(reader.query(count).one) == before + 1, mode


def test_a_listener_keeps_its_channel_and_its_successor_has_none(cluster):
    with (Gate(cluster, weights=(1, 0), **ONE_CONNECTION, **ON) as gate, gate.wire() as first, gate.wire() as second):
        defer(cluster, first)
        play(first, "SELECT run('LISTEN news')")
        assert not has(second, "EXISTS (SELECT FROM pg_listening_channels())")
        cluster.primary.run("NOTIFY news")
        assert first.answer(until="A").kinds == "A"


def test_a_read_on_a_standby_or_from_the_cache_comes_after_the_check(cluster):
    standby, primary = (str(each.port) for each in (cluster.standbys[0], cluster.primary))
    cached_read = "SELECT current_setting('work_mem'), count(*) FROM fixed"
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, **ON) as gate:
            for statement in (CALL, DO):
                for read in (wire.query(READ), wire.ask(READ)):
                    with gate.wire() as client:
                        defer(cluster, client, statement)
                        assert client.ask(read).rows[0][0] == standby, (mode, statement)
                        defer(cluster, client, statement)
                        play(client, "SELECT run('SET work_mem = 9000')")
                        assert client.ask(read).rows[0][:2] == (primary, "9000kB"), (mode, statement)
        with (Gate(cluster, weights=(1, 0), pool_mode=mode, memory_cache_enabled="on", **ON) as gate,
              gate.wire() as client):
            def is_hit() -> bool:
                mark = cluster.primary.log.mark()
                play(client, forced)
                return not cluster.primary.statements(mark, cached_read)

            forced = f"/*FORCE QUERY CACHE*/ {cached_read}"
            harness.wait_until(is_hit, "the result is cached")
            defer(cluster, client)
            play(client, "SELECT run('SET work_mem = 9000')")
            assert client.query(forced).rows[0][0] == "9000kB", mode


def test_transactions_return_to_the_standby(cluster):
    """The reads of a transaction stay on the primary only if it follows a deferral for DO."""
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, **ON) as gate:
            for statement in (CALL, DO):
                with gate.wire() as client:
                    play(client, READ)
                    defer(cluster, client, statement)
                    ports = []
                    for _ in range(5):
                        play(client, statement, statement, "BEGIN")
                        ports.append(int(client.query(READ).rows[0][0]))
                        play(client, "COMMIT")
                    assert set(ports[statement == DO:]) == {cluster.standbys[0].port}, (mode, statement, ports)


def test_state_that_a_transaction_hides_from_the_check_is_kept(cluster):
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, disable_load_balance_on_write="off", **ON) as gate, gate.wire() as client:
            defer(cluster, client)
            play(client, "SELECT run('SET work_mem = 9000')", "BEGIN", "SELECT run('RESET work_mem')", READ, "ROLLBACK")
            assert client.query(READ).rows[0][1] == "9000kB", mode


def test_the_check_for_ddl_is_not_deferred(cluster):
    for mode in MODES:
        cluster.run("CREATE OR REPLACE VIEW shown AS SELECT 1 AS i")
        with (Gate(cluster, weights=(1, 0), pool_mode=mode, memory_cache_enabled="on", catalog_check_interval="1h",
                   **ON) as gate, gate.wire() as client, gate.wire() as reader):
            defer(cluster, client)
            assert {reader.query("TABLE shown").one for _ in range(3)} == {"1"}
            play(client, "SELECT run('CREATE OR REPLACE VIEW shown AS SELECT 2 AS i')")
            assert reader.query("TABLE shown").one == "2", mode


def test_a_session_that_loses_its_unchecked_connection_ends(cluster):
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, **ON) as gate:
            for following in (WRITE, READ):
                with gate.wire(application_name="own") as client:
                    defer(cluster, client)
                    play(client, "SELECT run('SET work_mem = 9000')")
                    cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE application_name = 'own'")
                    error = client.query(following).error
                    assert error and error["S"] == "FATAL" and client.is_closed(), (mode, following)


def test_a_canceled_call_keeps_its_lock(cluster):
    lock = "SELECT pg_advisory_lock(7)"
    with Gate(cluster, weights=(1, 0), **ONE_CONNECTION, **ON) as gate, gate.session() as own, gate.wire() as second:
        for _ in range(4):
            own.rows(CALL)

        def cancel() -> None:
            cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
            second.send(wire.query(f"SELECT {STATES[lock]}"))
            own.connection.cancel()

        harness.run_in_parallel(lambda: own.fails("57014", f"SELECT run('{lock}; SELECT pg_sleep(600)')"), cancel)
        assert own.one("SELECT pg_advisory_unlock(7)") is True
        assert second.answer().one == "f"


def test_pause_and_drop_database_do_not_wait_for_the_second(cluster):
    cluster.run("CREATE DATABASE passing")
    with Gate(cluster, **CONSOLE_SETTINGS, **ON) as gate, gate.wire() as client, gate.wire(database="passing") as other:
        defer(cluster, other, DO)
        play(client, "DROP DATABASE passing")
        defer(cluster, client)
        console = Console(gate)
        with contextlib.closing(console.connection):
            console.ask("PAUSE")
            console.ask("RESUME")
        play(client, WRITE)


def test_a_switchover_runs_the_check():
    for mode in MODES:
        with scenario(1, pool_mode=mode, **ON) as (_, gate):
            gate.cluster.run(DEFINITIONS)
            with gate.wire() as calling, gate.wire() as doing, gate.wire(application_name="leader") as leader:
                defer(gate.cluster, leader)
                play(leader, "SELECT run('SELECT pg_advisory_lock(7)')")
                assert '"leader"' in gate.refusal("J", 1), mode
                play(leader, "DISCARD ALL")
                defer(gate.cluster, calling)
                defer(gate.cluster, doing, DO)
                assert gate.ask("J", 1) == PCP_DONE
                for each in (calling, doing, leader):
                    play(each, WRITE)


def test_a_busy_session_with_state_gets_a_switchover_refused_before_any_client_is_held():
    """The session's next statement is always on its way, so that no list of sessions finds it idle."""
    nap = wire.query("SELECT run('SELECT pg_sleep(0.02)')")
    with scenario(1, pool_mode="transaction", **ON) as (_, gate):
        gate.cluster.run(DEFINITIONS)
        for is_deferred in (True, False):
            with gate.wire(application_name="leader") as leader:
                if is_deferred:
                    defer(gate.cluster, leader)
                play(leader, "SELECT run('SELECT pg_advisory_lock(7)')")
                leader.send(*[nap] * 600)
                gate.cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
                assert_is_refused_for_lock(gate)


def test_by_default_a_switchover_waits_for_a_statement_that_gives_up_the_state():
    with scenario(1, pool_mode="transaction", **ON | {"defer_state_check": "off"}) as (_, gate):
        gate.cluster.run(DEFINITIONS)
        with gate.wire(application_name="leader") as leader:
            play(leader, "SELECT run('SELECT pg_advisory_lock(7)')")
            leader.send(wire.query("SELECT run('SELECT pg_sleep(3), pg_advisory_unlock(7)')"))
            gate.cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
            assert gate.ask("J", 1) == PCP_DONE
            assert leader.answer().error is None


def test_a_switchover_waits_for_the_result_of_a_slow_check():
    for mode in MODES:
        with scenario(1, pool_mode=mode, **ON) as (_, gate):
            gate.cluster.run(DEFINITIONS)
            primary = gate.cluster.primary
            with gate.wire(application_name="leader") as leader, primary.session() as blocker:
                defer(gate.cluster, leader)
                play(leader, "SELECT run('SELECT pg_advisory_lock(7)')")
                blocker.run("BEGIN; LOCK pg_depend")

                def release() -> None:
                    primary.wait_for_backends("application_name = 'leader' AND wait_event_type = 'Lock'")
                    blocker.run("SELECT pg_sleep(0.3); COMMIT")

                harness.run_in_parallel(lambda: assert_is_refused_for_lock(gate), release)
