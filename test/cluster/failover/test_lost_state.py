"""A session outlives its connection to the primary only if that connection is proven to have no state of its own."""

import harness
from gate import Gate
from scenario import PCP_DONE, scenario
from test_pipelines import MODES

STANDBYS = 1

FUNCTIONS = """
    CREATE SCHEMA a; CREATE ROLE tenant; CREATE TABLE entry (i int);
    CREATE FUNCTION enter(t text) RETURNS void LANGUAGE plpgsql
        AS $$BEGIN PERFORM set_config('search_path', t, false); END$$;
    CREATE FUNCTION become() RETURNS void LANGUAGE plpgsql AS $$BEGIN SET ROLE tenant; END$$;
    CREATE FUNCTION lead(n int) RETURNS bool LANGUAGE sql AS 'SELECT pg_try_advisory_lock(n)';
    CREATE FUNCTION run(t text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE t; END$$;
    CREATE FUNCTION note() RETURNS void LANGUAGE sql AS 'INSERT INTO entry VALUES (1)'"""

LEAVE_STATE = (
    ["SELECT enter('a')"],
    ["SELECT become()"],
    ["SELECT lead(7)"],
    ["SELECT lead(7)", "SELECT count(*) FROM entry"],  # after a state check
    ["BEGIN", "SELECT lead(7)"],  # the lock would survive a rollback
    ["SELECT run('SET work_mem = 9000')"],
    ["SELECT run('LISTEN news'), run('CREATE TEMP TABLE own (i int)')"],
    ["SELECT setseed(0.5)"],
    ["BEGIN", "SET LOCAL work_mem = '9MB'", "SET work_mem FROM CURRENT", "COMMIT"],
)
LEAVE_NOTHING = (["SELECT note()"], ["SELECT run('SELECT 1')"], ["SELECT enter('a')", "DISCARD ALL"])
UNANALYZED = {"pool_mode": "session", "load_balance_mode": "off"}
CONFIGURATIONS = [UNANALYZED, *({"pool_mode": mode} for mode in MODES)]
CLIENTS = "SELECT pid FROM pg_stat_activity WHERE application_name = 'stateful'"


def prepare(cluster):
    cluster.run(FUNCTIONS)


def play(client, statements: list[str]) -> None:
    for each in statements:
        assert client.query(each).error is None, each


def test_a_session_with_state_from_a_function_ends_with_its_connection(cluster):
    for settings in CONFIGURATIONS:
        with Gate(cluster, **settings) as gate:
            for statements in LEAVE_STATE:
                with gate.wire(application_name="stateful") as client:
                    play(client, statements)
                    cluster.primary.terminate(CLIENTS)
                    error = client.query("INSERT INTO public.entry VALUES (1)").error
                    assert error and error["S"] == "FATAL", (settings, statements)
                    assert client.is_closed()


def test_state_that_no_statement_names_is_not_lost_unnoticed(cluster):
    """Each case defines something whose code runs in the query."""
    def trigger(body: str) -> str:
        return (f"CREATE FUNCTION own.act() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body}; RETURN NEW; END$$;"
                "CREATE TRIGGER act BEFORE INSERT ON own.t FOR EACH ROW EXECUTE FUNCTION own.act()")

    insert = "INSERT INTO own.t DEFAULT VALUES"
    leaving = [(trigger(each), insert) for each in (
        "SET search_path = a", "PERFORM enter('a')", "PERFORM pg_advisory_lock(7)", "EXECUTE 'SET ROLE tenant'",
        "-- a remark\nLISTEN news", "CREATE TEMP TABLE kept ()")]
    leaving += [("CREATE VIEW own.v AS SELECT set_config('search_path', 'a', false)", "TABLE own.v"),
                ("ALTER TABLE own.t ALTER i SET DEFAULT lead(7)::int", insert),
                ("CREATE FUNCTION held(own.t) RETURNS bool LANGUAGE sql AS 'SELECT lead(7)';" + insert,
                 "SELECT t.held FROM own.t")]
    clean = [(trigger(each), insert) for each in (
        "UPDATE entry\n  SET i = 1", "SET LOCAL work_mem = '9MB'", "PERFORM set_config('a.b', 'c', true)",
        "PERFORM pg_advisory_xact_lock(7)", "EXECUTE 'UPDATE ' || 'entry' || ' SET i = 1'")]
    with Gate(cluster, **UNANALYZED) as gate:
        for case in leaving + clean:
            definition, query = case
            cluster.run(f"CREATE SCHEMA own; CREATE TABLE own.t (i int); {definition}")
            with gate.wire(application_name="stateful") as client:
                play(client, [query])
                cluster.primary.terminate(CLIENTS)
                error = client.query("INSERT INTO public.entry VALUES (1)").error
                assert (error and (error["S"], error["C"])) == (("FATAL", "57P01") if case in leaving else None), case
            cluster.run("DROP SCHEMA own CASCADE")


def test_a_session_whose_functions_have_left_nothing_goes_on(cluster):
    for settings in CONFIGURATIONS:
        with Gate(cluster, limits={"state_check": 1}, **settings) as gate:
            for statements in LEAVE_NOTHING:
                with gate.wire(application_name="stateful") as client:
                    play(client, statements)
                    if statements == ["SELECT run('SELECT 1')"] or settings == UNANALYZED and len(statements) == 1:
                        cluster.primary.wait_for_backends("application_name = 'stateful' AND state = 'idle' AND "
                                                          "query NOT IN ('SELECT note()', $$SELECT run('SELECT 1')$$)")
                    client.query("SHOW POOL_VERSION")  # waits for the rest of the check
                    cluster.primary.terminate(CLIENTS)
                    assert client.query("INSERT INTO entry VALUES (1)").tags == ["INSERT 0 1"], (settings, statements)


def test_the_same_holds_with_one_server():
    with (harness.Cluster(0) as cluster, Gate(cluster, weights=(1,), limits={"state_check": 1}) as gate,
          gate.wire(application_name="stateful") as client):
        cluster.run(FUNCTIONS)
        play(client, ["SELECT note()"])
        cluster.primary.wait_for_backends("application_name = 'stateful' AND state = 'idle' AND "
                                          "query <> 'SELECT note()'")
        client.query("SHOW POOL_VERSION")
        cluster.primary.terminate(CLIENTS)
        assert client.query("INSERT INTO entry VALUES (1)").tags == ["INSERT 0 1"]


def test_a_switchover_lists_the_sessions_with_state_from_a_function():
    for mode in MODES:
        with scenario(1, pool_mode=mode) as (_, gate):
            gate.cluster.run(FUNCTIONS)
            with (gate.wire(application_name="tenant") as tenant, gate.wire(application_name="leader") as leader,
                  gate.wire(application_name="clean") as clean):
                play(tenant, ["SELECT enter('a')"])
                play(leader, ["SELECT lead(7)"])
                play(clean, ["SELECT note()", "SELECT run('SELECT 1')"])
                refusal = gate.refusal("J", 1)
                assert '"tenant"' in refusal and '"leader"' in refusal and '"clean"' not in refusal
                play(tenant, ["DISCARD ALL"])
                play(leader, ["DISCARD ALL"])
                assert gate.ask("J", 1) == PCP_DONE
                for each in (tenant, leader, clean):
                    play(each, ["INSERT INTO entry VALUES (1)"])


def test_no_standby_answers_a_session_whose_state_delays_a_switchover():
    for mode in MODES:
        with (scenario(1, pool_mode=mode, failover_hold_timeout=1) as (_, gate), gate.wire() as client,
              gate.wire() as other):
            gate.cluster.run(FUNCTIONS)

            def read_during_switchover(inside, outside) -> None:
                # The transactions overlap, so one is open when the switchover begins to hold new ones.
                while not outside.query("BEGIN; DELETE FROM entry WHERE false").error:
                    play(inside, ["COMMIT"])
                    inside, outside = outside, inside
                play(inside, ["SELECT run('SET ROLE tenant')", "COMMIT"])
                answer = inside.query("SELECT current_user")
                inside.close()
                outside.abort()
                assert answer.error and answer.error["C"] == "57P03", (mode, answer.rows)

            play(client, ["BEGIN", "DELETE FROM entry"])
            harness.run_in_parallel(lambda: gate.ask("J", 1), lambda: read_during_switchover(client, other))


def test_a_switchover_checks_the_sessions_that_may_have_state():
    """Without load balancing, session pooling analyzes no function."""
    with scenario(1, load_balance_mode="off", limits={"state_check": 600_000}) as (_, gate):
        gate.cluster.run(FUNCTIONS)
        with gate.wire() as client:
            play(client, ["SELECT note()"])
            assert gate.ask("J", 1) == PCP_DONE
            play(client, ["INSERT INTO entry VALUES (1)"])
