"""pgtorii analyzes the source of functions, to avoid a session state check after calls that leave no state."""

import harness
from gate import Gate, is_pinned

STANDBYS = 1
STATE_CHECK = "'temporary tables' WHERE"  # part of the query by which pgtorii looks for leftover session state
PRIMARY_PID = "SELECT pg_backend_pid() FROM flag FOR UPDATE"
SET_MEM = "PERFORM set_config('work_mem', '7MB', false)"


def function(name: str, body: str, head: str = "a int") -> str:
    """Returns CREATE FUNCTION for a PL/pgSQL function that runs `body`. `head` is its parameter list."""
    return f"CREATE FUNCTION {name}({head}) RETURNS int LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN 1; END $$"


def trigger_function(name: str, body: str) -> str:
    return f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN NEW; END $$"


def after_flag(statement: str) -> str:
    """Returns a body that stores its argument in the table `flag`, where implicitly called functions read it."""
    return f"UPDATE flag SET n = a; {statement}"


# Each of these functions leaves session state only when it is called with 1.
STATEFUL = {
    "setting": [function("setting", f"IF a = 1 THEN {SET_MEM}; END IF")],
    "by_set": [function("by_set", "IF a = 1 THEN SET work_mem = '7MB'; END IF")],
    "by_text": [function("by_text", "IF a = 1 THEN EXECUTE 'SET work_mem = ''7MB'''; END IF")],
    "in_case": [function("in_case", "CASE a WHEN 1 THEN LISTEN news; ELSE NULL; END CASE")],
    "temporary": [function("temporary", "IF a = 1 THEN CREATE TEMP TABLE own (i int); END IF")],
    "locking": ["CREATE FUNCTION locking(a int) RETURNS int LANGUAGE sql AS 'SELECT CASE WHEN $1 = 1 THEN"
                " pg_try_advisory_lock(5)::int ELSE 1 END; SELECT 1'"],
    "nested": [function("nested", "PERFORM middle(a)"), function("middle", "UPDATE item SET n = inner_one(a)"),
               function("inner_one", f"IF a = 1 THEN {SET_MEM}; END IF")],
    "by_procedure": [function("by_procedure", "CALL inner_procedure(a)"),
                     "CREATE PROCEDURE inner_procedure(a int) LANGUAGE plpgsql AS"
                     f" $$ BEGIN IF a = 1 THEN {SET_MEM}; END IF; END $$"],
    "by_trigger": ["CREATE TABLE watched (n int)",
                   trigger_function("on_change", f"IF NEW.n = 1 THEN {SET_MEM}; END IF"),
                   "CREATE TRIGGER t BEFORE INSERT ON watched FOR EACH ROW EXECUTE FUNCTION on_change()",
                   function("by_trigger", "INSERT INTO watched VALUES (a)")],
    "by_default": [function("leave_by_flag", f"IF (SELECT n FROM flag) = 1 THEN {SET_MEM}; END IF", ""),
                   "CREATE TABLE filled (i int, n int DEFAULT leave_by_flag())",
                   function("by_default", after_flag("INSERT INTO filled VALUES (1)"))],
    "by_view": ["CREATE VIEW leaving AS SELECT leave_by_flag() AS n",
                function("by_view", after_flag("PERFORM n FROM leaving"))],
    "by_domain": ["CREATE DOMAIN checked AS int CHECK (leave_by_flag() = value)",
                  function("by_domain", after_flag("PERFORM 1::checked"))],
    "by_operator": [function("leave_for", f"IF b = 1 THEN {SET_MEM}; END IF", "a int, b int"),
                    "CREATE OPERATOR @@@@ (FUNCTION = leave_for, LEFTARG = int, RIGHTARG = int)",
                    function("by_operator", "PERFORM 5 @@@@ a")],
    "by_list": [function("by_list", "IF a = 1 THEN UPDATE pg_settings SET setting = '7MB' WHERE name = 'work_mem';"
                                    " END IF")],
    # An apostrophe in a comment begins no string.
    "by_comment": ["CREATE TABLE noted (n int)",
                   trigger_function("on_note", f"-- don't spill\nIF NEW.n = 1 THEN {SET_MEM}; END IF"),
                   "CREATE TRIGGER t BEFORE INSERT ON noted FOR EACH ROW EXECUTE FUNCTION on_note()",
                   function("by_comment", "INSERT INTO noted VALUES (a)")],
    "by_condition": ["CREATE TABLE conditional (n int)", trigger_function("nothing", "NEW.n := NEW.n"),
                     "CREATE TRIGGER t BEFORE INSERT ON conditional FOR EACH ROW WHEN (leave_by_flag() = 1)"
                     " EXECUTE FUNCTION nothing()",
                     function("by_condition", after_flag("INSERT INTO conditional VALUES (a)"))],
    "by_domain_default": ["CREATE DOMAIN filling AS int DEFAULT leave_by_flag()",
                          "CREATE TABLE of_domain (i int, n filling)",
                          function("by_domain_default", after_flag("INSERT INTO of_domain VALUES (a)"))],
    "by_aggregate": [function("add_up", f"IF b = 1 THEN {SET_MEM}; END IF", "a int, b int"),
                     "CREATE AGGREGATE total(int) (SFUNC = add_up, STYPE = int)",
                     function("by_aggregate", "PERFORM total(a) FROM flag")],
    "by_argument": ["CREATE FUNCTION asking(a int DEFAULT leave_by_flag()) RETURNS int IMMUTABLE LANGUAGE sql"
                    " AS 'SELECT a'",
                    function("by_argument", after_flag("PERFORM asking()"))],
    "by_other_path": ["CREATE SCHEMA two", function("same", "NULL"),
                      function("two.same", f"IF a = 1 THEN {SET_MEM}; END IF"),
                      function("by_other_path", "PERFORM same(a)") + " SET search_path = two, public"],
}
# These functions need no state check, not even those that advance a sequence.
STATELESS = {
    "reading": [function("reading", "PERFORM n FROM item")],
    "writing": [function("writing", "UPDATE item SET n = n + a; INSERT INTO numbered (n) VALUES (a)")],
    "calling": [function("calling", "PERFORM writing(a), pg_notify('a', 'SET x'), clock_timestamp()")],
    "in_sql": ["CREATE FUNCTION in_sql(a int) RETURNS int LANGUAGE sql AS 'UPDATE item SET n = 2; SELECT 1'"],
}


def prepare(cluster):
    cluster.primary.run("CREATE TABLE item (n int); INSERT INTO item VALUES (1); CREATE TABLE flag (n int);"
                        "INSERT INTO flag VALUES (0); CREATE TABLE numbered (id serial, n int)")
    with cluster.primary.session() as db:
        for texts in (*STATEFUL.values(), *STATELESS.values()):
            for text in texts:
                db.run(text)
        # Foreign keys pass the change on, in the end to a table with a trigger.
        db.run("CREATE TABLE parent (n int PRIMARY KEY); INSERT INTO parent VALUES (0);"
               "CREATE TABLE child (n int REFERENCES parent ON UPDATE CASCADE); INSERT INTO child VALUES (0);"
               "CREATE TABLE first (n int PRIMARY KEY); INSERT INTO first VALUES (0);"
               "CREATE TABLE second (n int PRIMARY KEY REFERENCES first ON UPDATE CASCADE);"
               "CREATE TABLE third (n int REFERENCES second ON UPDATE CASCADE);"
               "INSERT INTO second VALUES (0); INSERT INTO third VALUES (0);"
               "CREATE TRIGGER t BEFORE UPDATE ON third FOR EACH ROW EXECUTE FUNCTION on_change();"
               "CREATE TRIGGER t BEFORE UPDATE ON child FOR EACH ROW EXECUTE FUNCTION on_change()")
        db.run(trigger_function("log_change", "INSERT INTO item VALUES (NEW.n)"))
        db.run("CREATE TABLE logged (n int);"
               "CREATE TRIGGER t BEFORE INSERT ON logged FOR EACH ROW EXECUTE FUNCTION log_change();"
               "CREATE VIEW counted AS SELECT writing(1) AS n")
        db.run("CREATE PROCEDURE plain(a int) LANGUAGE plpgsql AS 'BEGIN UPDATE item SET n = a; END'")
        db.run(f"CREATE PROCEDURE leaving(a int) LANGUAGE plpgsql AS $$ BEGIN IF a = 1 THEN {SET_MEM}; END IF; END $$")


def small_pool_proxy(cluster, **settings) -> Gate:
    return Gate(cluster, pool_mode="transaction", num_init_children=2, max_pool=1, worker_threads=1, **settings)


def causes_state_check(cluster, client, call: str) -> bool:
    """Returns whether a session state check follows any of five calls."""
    mark = cluster.primary.log.mark()
    for _ in range(5):
        client.query(call)
    client.query(PRIMARY_PID)
    return bool(cluster.primary.statements(mark, STATE_CHECK))


def state_checks_continue(cluster, client, call: str) -> bool:
    """Returns whether the state checks continue after pgtorii has had time to analyze the function."""
    return all(causes_state_check(cluster, client, call) for _ in range(20))


def wait_until_checks_stop(cluster, client, call: str) -> None:
    harness.wait_until(lambda: not causes_state_check(cluster, client, call), f"no state check follows {call}")


def test_state_that_a_function_leaves_only_on_a_later_call_is_found(cluster):
    """The first calls leave no state. If pgtorii therefore trusted the function, the state would leak."""
    calls = [f"SELECT {name}({{}})" for name in STATEFUL]
    calls += ["CALL leaving({})", "INSERT INTO watched VALUES ({})", "UPDATE parent SET n = {}",
              "UPDATE first SET n = {}"]
    for call in calls:
        # in_case() runs LISTEN. A LATIN1 client cannot use the shared listening connection, so it keeps its own.
        start = {"client_encoding": "LATIN1"} if "in_case" in call else {}
        with small_pool_proxy(cluster) as gate, gate.wire(**start) as first, gate.wire(**start) as second:
            assert state_checks_continue(cluster, first, call.format(0)), call
            assert not is_pinned(first, second, PRIMARY_PID), call
            assert not first.query(call.format(1)).error, call
            assert is_pinned(first, second, PRIMARY_PID), call


def test_a_function_that_leaves_no_state_needs_no_state_check(cluster):
    with small_pool_proxy(cluster) as gate, gate.wire() as client:
        for call in (*(f"SELECT {name}(1)" for name in STATELESS), "CALL plain(1)", "INSERT INTO logged VALUES (1)",
                     "SELECT n FROM counted"):
            wait_until_checks_stop(cluster, client, call)
        # A statement that also calls a stateful function is still checked.
        assert state_checks_continue(cluster, client, "SELECT setting(0), writing(1)")
        changed = STATELESS["reading"][0].replace("CREATE", "CREATE OR REPLACE").replace(
            "PERFORM", f"{SET_MEM}; PERFORM")
        client.query(changed)
        assert state_checks_continue(cluster, client, "SELECT reading(1)")
    with small_pool_proxy(cluster, pin_unknown_functions="pin") as gate, gate.wire() as first, gate.wire() as second:
        first.query("SELECT writing(1)")
        assert is_pinned(first, second, PRIMARY_PID)


def test_reads_after_a_function_have_its_settings_and_need_no_check_if_it_is_stateless(cluster):
    """In session pooling, the state check runs when the next read goes to another server."""
    read = "SELECT current_setting('work_mem') FROM flag"
    with Gate(cluster, weights=(0, 1), worker_threads=1, disable_load_balance_on_write="off") as gate:
        for name in set(STATEFUL) - {"in_case", "temporary", "locking"}:
            with gate.wire() as client:
                for _ in range(20):
                    assert not client.query(f"SELECT {name}(0)").error
                    assert client.query(read).one == "4MB", name
                client.query(f"SELECT {name}(1)")
                assert client.query(read).one == "7MB", name
        with gate.wire() as client:
            def has_state_check() -> bool:
                marks = [server.log.mark() for server in (cluster.primary, *cluster.standbys)]
                for _ in range(5):
                    assert not client.query("SELECT writing(1)").error
                    client.query(read)
                assert cluster.standbys[0].statements(marks[1], read)
                return bool(cluster.primary.statements(marks[0], STATE_CHECK))
            harness.wait_until(lambda: not has_state_check(), "the function has been analyzed")


def test_a_function_replaced_in_the_transaction_is_no_longer_trusted(cluster):
    """The analysis is of the old source, and other connections cannot read the uncommitted new source."""
    read = "SELECT current_setting('work_mem') FROM flag"
    with Gate(cluster, weights=(0, 1), worker_threads=1, disable_load_balance_on_write="off") as gate, \
            gate.wire() as client:
        cluster.primary.run(function("changing", "UPDATE item SET n = a"))
        for _ in range(20):
            assert not client.query("SELECT changing(0)").error
            assert client.query(read).one == "4MB"
        client.query("BEGIN")
        client.query(function("changing", SET_MEM).replace("CREATE", "CREATE OR REPLACE"))
        assert not client.query("SELECT changing(0)").error
        client.query("COMMIT")
        assert client.query(read).one == "7MB"


def test_lastval_works_although_no_earlier_session_has_called_it(cluster):
    with small_pool_proxy(cluster) as gate, gate.wire() as first, gate.wire() as second, gate.wire() as third:
        wait_until_checks_stop(cluster, first, "SELECT writing(1)")
        for client in (first, second) * 50 + (third,):
            assert not client.query("SELECT writing(1)").error
        assert not third.query("SELECT lastval()").error


def test_sequence_values_of_analyzed_functions_stay_with_their_session(cluster):
    with small_pool_proxy(cluster) as gate, gate.wire() as first, gate.wire() as second:
        wait_until_checks_stop(cluster, first, "SELECT writing(1)")
        harness.wait_until(lambda: not is_pinned(first, second, PRIMARY_PID), "the connection is shared")
        first.query("SELECT writing(1)")
        assert second.query("SELECT lastval()").error["C"] == "55000"
