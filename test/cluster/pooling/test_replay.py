"""What it costs to share connections among sessions with different settings and sequence values."""

import json
import random
import struct
import time

import harness
import stage as stages
import wire
from server_cost import Meter
from stage import ON_PRIMARY, UNCACHED, Stage, ask, expect, outcome, play, run

STANDBYS = 1
prepare = stages.prepare

ONE_CONNECTION = {"pool_mode": "transaction", "num_init_children": 1, "worker_threads": 1} | stages.NO_CATALOG_CHECKS
PRIMARY_ONLY = {"load_balance_mode": "off"}
COMMON_SETS = ("SET client_min_messages = warning", "SET standard_conforming_strings = on",
               "SET intervalstyle = iso_8601",
               "SET timezone = 'UTC'", "SET statement_timeout = '1h'")
NEXTVAL = "SELECT nextval('s')"


def test_only_the_settings_that_differ_are_replayed(cluster):
    def run_case(stage: Stage, round_trips: int) -> None:
        meter = Meter(stage)
        clients = {name: stage.client() for name in "ab"}
        for name, client in clients.items():
            run(client, f"SET search_path = {name}", *(f"{each} /* {name} */" for each in COMMON_SETS))
        cost = meter.steady_cost(lambda: [meter.run(each, "SELECT 1") for each in clients.values()], times=1)
        assert cost.statements == ["SET search_path = a", "SET search_path = b"], cost
        assert cost.round_trips == round_trips, cost

    play(cluster, run_case, {"primary": ONE_CONNECTION | PRIMARY_ONLY}, {"replay and read": (4,)})
    play(cluster, run_case, {"standby": ONE_CONNECTION}, {"nothing on the primary": (0,)})


def test_any_replay_takes_one_round_trip(cluster):
    with Stage(cluster, ONE_CONNECTION | PRIMARY_ONLY) as stage:
        meter = Meter(stage)
        clients = [stage.client(application_name=name) for name in "ab"]
        run(clients[0], *COMMON_SETS, "SET NAMES 'LATIN1'", "SET track_counts = off", "SET ROLE seller")
        cost = meter.steady_cost(lambda: [meter.run(each, "SELECT 1") for each in clients], times=1)
        assert cost.round_trips == 4, cost


def test_random_settings_stay_with_their_sessions(cluster):
    values = {"role": ("seller", "postgres"), "track_counts": ("on", "off"), "app.uid": ("1", "2"),
              "work_mem": ("1MB", "2MB"), "sort_mem": ("3MB",), "search_path": ("a", "b"), "DateStyle": ("SQL", "DMY"),
              "client_encoding": ("LATIN1",), "default_transaction_deferrable": ("off",), "application_name": ("a",)}
    changes = [*(f"SET {name} = '{value}'" for name in values for value in values[name]),
               *(f"RESET {name}" for name in values), "RESET ALL", "DISCARD ALL",
               "SET SESSION CHARACTERISTICS AS TRANSACTION DEFERRABLE"]
    read = "SELECT " + ", ".join(f"current_setting('{name}')" for name in values)
    rng = random.Random(1)
    with Stage(cluster, ONE_CONNECTION) as stage:
        pairs = [(stage.client(), stage.direct()) for _ in range(3)]
        steps = [(pair, "SET app.uid = 0") for pair in pairs] + [
            (rng.choice(pairs), rng.choice((read, ON_PRIMARY + read, rng.choice(changes))))
            for _ in range(900)]
        for (client, direct), sql in steps:
            expect(client, sql, outcome(direct, sql))


def test_a_value_is_replayed_in_its_encoding(cluster):
    with Stage(cluster, ONE_CONNECTION) as stage:
        clients = {"2": stage.client(), "1": stage.client()}
        for client, encoding in zip(clients.values(), ("LATIN1", "UTF8")):
            run(client, f"SET NAMES '{encoding}'", "SET app.uid = 'é'")
        for length, client in [*clients.items()] * 2:
            expect(client, "SELECT length(current_setting('app.uid'))", length)


def test_a_setting_that_an_encoding_hides_reaches_no_other_session(cluster):
    with Stage(cluster, ONE_CONNECTION | PRIMARY_ONLY | {"num_init_children": 2}) as stage:
        client, other = (stage.client(client_encoding="EUC_JP") for _ in range(2))
        read = "SELECT current_setting('work_mem')"
        for each in (client, other, client):
            expect(each, read, "4MB")
        # The two dollar-quote tags differ in EUC_JP but are equal in UTF-8, so the server runs the set_config().
        sql = b"SELECT $\xa2\xe2$x$\xad\xf0$, set_config('work_mem', '7MB', false) -- $\xa2\xe2$\0"
        assert not client.ask(b"Q" + struct.pack("!i", len(sql) + 4) + sql).error
        expect(other, read, "4MB")
        expect(client, read, "7MB")


def test_no_statement_runs_after_a_failed_replay(cluster):
    with Stage(cluster, ONE_CONNECTION) as stage:
        stage.define("CREATE TABLE t (v int); CREATE ROLE passing")
        client, other = stage.client(), stage.client()
        run(client, "SET work_mem = '7MB'", "SET ROLE passing", *COMMON_SETS)
        run(other, "INSERT INTO t VALUES (1)")
        stage.define("DROP ROLE passing")
        for request in ("INSERT INTO t VALUES (2)", ("INSERT INTO t VALUES (3)",)):
            expect(client, request, "22023")
        expect(other, "SELECT v, current_setting('work_mem') FROM t", "1,4MB")
        run(client, "RESET ROLE")
        expect(client, "SHOW work_mem", "7MB")


def test_set_is_parsed_as_the_server_parses_it(cluster):
    def run_case(stage: Stage) -> None:
        client = stage.client()
        for value in ("'ISO, DMY' /*region='us-east-1'*/", r"E'\x44MY'", "'D'\n'MY'", "$us$DMY$us$"):
            run(client, "RESET DateStyle", f"SET DateStyle = {value}")
            expect(client, "SELECT '03/04/2026'::date, current_setting('port')",
                   f"2026-04-03,{cluster.standbys[0].port}")
        for value in ("'a;' -- x", "$x$a;$x$ /* x */;", '"a;" /* FROM CURRENT */', r"E'a\x3b'/**/"):
            run(client, f"/* x */ SET app.uid = {value}")
            expect(client, "SELECT current_setting('app.uid')", "a;")
        run(client, "BEGIN", "SET LOCAL work_mem = '7MB'", "SET work_mem FROM CURRENT /* x */", "COMMIT")
        expect(client, "SELECT current_setting('work_mem')", "7MB")

    play(cluster, run_case, UNCACHED)


def computed_settings(name: str, value: str) -> list[stages.Request]:
    """Returns requests that each set app.NAME for the current transaction."""
    pairs = json.dumps({name: value})
    array = struct.pack("!6i", 1, 0, 25, 1, 1, len(name)) + name.encode()
    call = "SELECT set_config('app.' || k, v, true) FROM "
    return [("SELECT set_config($1, lower($2), true)", f"app.{name}", value),
            (f"SELECT set_config('app.{name}', (SELECT prefix || $1 FROM prefixes), true)", value),
            f"SELECT set_config('app.{name}', prefixed('{value}'), true)",
            ("SELECT set_config(concat('app.', $1::text), $2, $3)", name, value, "t"),
            ("select set_config(el->>0, el->>1, true) from json_array_elements($1::json) el",
             json.dumps([["role", "seller"], [f"app.{name}", value]])),
            f"SELECT set_config(format('app.%s', key), value, true) FROM json_each_text('{pairs}')",
            (call + "jsonb_each_text($1) AS claims (k, v)", b"\1" + pairs.encode()),
            (call + "json_to_recordset($1) AS (k text, v text)", json.dumps([{"k": name, "v": value}])),
            (call + "unnest($1::text[], $2::text[]) s (k, v)", f'{{"{name}"}}', f"{{{value}}}"),
            (call + "unnest(ARRAY[$2], $1::text[]) s (v, k)", array, value),
            (call + "(VALUES ($1, $2)) s (k, v)", name, value)]


def test_computed_local_settings_cost_no_connection(cluster):
    def run_case(stage: Stage) -> None:
        def run_transaction(setting: stages.Request, wanted: str) -> str:
            with stage.client() as client:
                run(client, "BEGIN", setting)
                expect(client, read, wanted)
                process = ask(client, "SELECT pg_backend_pid() + 0").one
                run(client, "COMMIT")
                harness.wait_until(lambda: outcome(client, "SELECT current_setting('port')")
                                   == str(cluster.standbys[0].port), "the session is not pinned")
                expect(client, ON_PRIMARY + read, ",None" if wanted.endswith("None") else "None,")
                return process

        stage.define("CREATE TABLE prefixes AS SELECT '' AS prefix; CREATE FUNCTION prefixed(text) RETURNS text"
                     " STABLE LANGUAGE sql AS 'SELECT prefix || $1 FROM prefixes';"
                     "CREATE VIEW earlier AS SELECT coalesce(current_setting('app.uid', true), 'none');"
                     "CREATE FUNCTION earlier() RETURNS text STABLE LANGUAGE plpgsql AS"
                     " $$ BEGIN RETURN coalesce(current_setting('app.uid', true), 'none'); END $$")
        read = "SELECT current_setting('app.uid', true), current_setting('app.other', true)"
        for value in ("(TABLE earlier)", "earlier()") * 3:
            run_transaction(f"SELECT set_config('app.uid', {value}, true)", "none,None")
        for form, other in enumerate(computed_settings("other", "x")):
            processes = [run_transaction(computed_settings("uid", uid)[form], f"{uid},None") for uid in "1234"]
            assert len(set(processes)) <= 2, f"{other}: {processes}"  # one more for a catalog lookup
            run_transaction(other, "None,x")
        expect(stage.client(), ON_PRIMARY + read, "None,None")

    play(cluster, run_case, {mode: ONE_CONNECTION | {"pool_mode": mode} for mode in ("session", "transaction")})


def test_names_that_only_a_server_can_compute_cost_no_connection(cluster):
    with Stage(cluster, ONE_CONNECTION) as stage:
        stage.define("CREATE TABLE claims AS SELECT 'uid' AS k")
        read = ON_PRIMARY + "SELECT current_setting('app.uid', true)"
        processes = []
        for uid, client in enumerate([stage.client(), stage.client()] * 5):
            run(client, "BEGIN")
            assert outcome(client, read) in ("", "None")
            run(client, ("SELECT set_config('app.' || k, $1, true) FROM claims", str(uid)))
            expect(client, read, str(uid))
            processes.append(ask(client, "SELECT pg_backend_pid() + 0").one)
            run(client, "COMMIT")
        assert len(set(processes[2:])) <= 2, "the pool, and one for the catalog"
        expect(stage.client(), read, "None")


def test_the_type_lookup_of_asyncpg_does_not_pin(cluster):
    def run_case(stage: Stage) -> None:
        client, other = stage.client(options="-c jit=on"), stage.client(options="-c jit=on")
        read = "SELECT current_setting('jit'), current_setting('port')"
        expect(client, ("SELECT current_setting('jit') AS cur, set_config('jit', 'off', false) AS new",), "on,off")
        expect(client, read, f"off,{cluster.standbys[0].port}")
        expect(other, ON_PRIMARY + read, f"on,{cluster.primary.port}")
        run(client, ("SELECT set_config('jit', $1, false)", "on"))
        expect(client, read, f"on,{cluster.standbys[0].port}")
        assert not client.query("SHOW POOL_PINS").rows

    play(cluster, run_case, UNCACHED)


def test_currval_works_in_a_pool_with_free_slots(cluster):
    with Stage(cluster, ONE_CONNECTION | {"num_init_children": 4}) as stage:
        stage.define("CREATE TABLE t (id serial)")
        client, other = stage.client(), stage.client()
        insert = "INSERT INTO t DEFAULT VALUES RETURNING id"
        for between in (lambda: None, lambda: run(other, "SHOW POOL_POOLS"), lambda: run(client, *["SELECT 1"] * 9),
                        lambda: time.sleep(2.2)):  # idle connections pass to the shared pool
            own = ask(client, insert).one
            between()
            others = ask(other, insert).one
            expect(client, "SELECT currval('t_id_seq')", own)
            expect(other, "SELECT lastval()", others)
        expect(stage.client(), "SELECT lastval()", "55000")


def test_a_with_clause_advances_a_sequence_only_by_a_default(cluster):
    with Stage(cluster, ONE_CONNECTION | {"pin_sequence_numbers": "on"}) as stage:
        stage.define("CREATE TABLE t (id serial, v int)")
        for change, advances in (("UPDATE t SET v = 1", False), ("DELETE FROM t", False),
                                 ("UPDATE t SET id = DEFAULT", True), ("INSERT INTO t (v) VALUES (1)", True)):
            with stage.client() as client:
                run(client, f"WITH c AS ({change}) UPDATE t SET v = 2")
                assert ("sequences" in str(client.query("SHOW POOL_PINS").rows)) == advances, change
                run(client, "DISCARD ALL")


def test_currval_does_not_starve_a_waiting_client(cluster):
    with Stage(cluster, ONE_CONNECTION | {"limits": {"currval_reservation": 3_600_000}}) as stage:
        stage.define("CREATE SEQUENCE s")
        read = ON_PRIMARY + "SELECT last_value FROM s"
        for calls in (1, 2, 0):
            with stage.client() as client, stage.client() as waiter:
                run(waiter, read)
                run(client, NEXTVAL, "SELECT lastval()", "BEGIN")
                waiter.send(wire.query(read))
                run(client, "COMMIT")
                for _ in range(40):
                    own = ask(client, NEXTVAL).one
                    for _ in range(calls):
                        expect(client, "SELECT currval('s')", own)
                client.close()
                assert int(waiter.answer().one) < int(own)


def test_dynamic_sql_can_deallocate_and_replace_a_statement(cluster):
    def run_case(stage: Stage, request: str, wanted: str) -> None:
        stage.define("CREATE FUNCTION dynamic(sql text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; END'")
        client = stage.client()
        run(client, "PREPARE p AS SELECT 1", "SELECT 1; PREPARE q AS SELECT 2 /* x */ ; SELECT 3", "EXECUTE p", request)
        for prefix in ("", ON_PRIMARY, ""):
            expect(client, prefix + "EXECUTE p", wanted)
            expect(client, prefix + "EXECUTE q", "2")

    play(cluster, run_case, UNCACHED, {
        "deallocated": ("DO $$ BEGIN EXECUTE 'DEALLOCATE p'; END $$", "26000"),
        "replaced": ("SELECT dynamic('DEALLOCATE p; PREPARE p AS SELECT 12')", "12"),
    })


def test_a_local_name_that_a_function_computes_is_undefined_for_other_sessions(cluster):
    with Stage(cluster, ONE_CONNECTION | PRIMARY_ONLY) as stage:
        stage.define("CREATE FUNCTION assign(k text) RETURNS text LANGUAGE sql"
                     " AS $$SELECT set_config('app.' || k, 'v', true)$$")
        processes = []
        for _ in range(4):
            client = stage.client()
            run(client, "BEGIN", "SELECT assign('k')")
            processes.append(client.query("SELECT pg_backend_pid() + 0").one)
            run(client, "COMMIT")
        assert len(set(processes[1:])) == 1, processes
        expect(stage.client(), "SELECT current_setting('app.k', true) IS NULL", "t")


def test_a_local_setting_of_a_do_block_ends_with_its_transaction(cluster):
    def run_case(stage: Stage, statement: str) -> None:
        client = stage.client()
        read = "SELECT current_setting('app.block', true)"
        for _ in range(5):  # from the fourth transaction on, pgtorii delays sending BEGIN (defer_begin)
            run(client, "BEGIN", f"DO $$ BEGIN {statement}; END $$")
            expect(client, read, "v")
            expect(client, read, "v")
            run(client, "COMMIT")
        harness.wait_until(lambda: outcome(client, "SELECT current_setting('port')") == str(cluster.standbys[0].port),
                           "the session is not pinned")
        client.close()
        expect(stage.client(), ON_PRIMARY + read, "None")

    balanced = ONE_CONNECTION | {"disable_load_balance_on_write": "off"}
    play(cluster, run_case, {mode: balanced | {"pool_mode": mode} for mode in ("session", "transaction")}, {
        "constant": ("PERFORM set_config('app.block', 'v', true)",),
        "computed": ("PERFORM set_config('app.' || 'block', 'v', true)",),
        "SET LOCAL": ("SET LOCAL app.block = v",),
    })


def test_the_calls_before_a_failed_set_config_define_their_names(cluster):
    with Stage(cluster, ONE_CONNECTION) as stage:
        for client in (stage.direct(), stage.client()):
            expect(client, "SELECT set_config('role', 'seller', true), set_config('app.before', 'v', true),"
                           " set_config('role', 'missing', true), set_config('app.after', 'v', true)", "22023")
            expect(client, "SELECT current_setting('app.before', true), current_setting('app.after', true)", ",None")


def test_a_query_commits_after_internal_executes(cluster):
    """PostgreSQL 18 does not commit a Query that follows an Execute without a Sync."""
    insert = wire.query("INSERT INTO kept DEFAULT VALUES")

    def executed(*statements: str) -> bytes:
        return b"".join(wire.parse(each) + wire.bind() + wire.execute() for each in statements)

    def run_case(stage: Stage, before: bytes) -> None:
        stage.define("CREATE TABLE kept (i serial); CREATE FUNCTION same(i int) RETURNS int IMMUTABLE"
                     " LANGUAGE sql AS 'SELECT i'")
        first, second = stage.client(), stage.client()
        for count in (2, 4, 6):
            run(first, "INSERT INTO kept SELECT nextval('kept_i_seq') + same(0)")
            answer = second.ask(before + insert)
            assert (answer.error, answer.status) == (None, "I"), answer
            assert stage.oracle("SELECT count(*) FROM kept") == str(count)

    play(cluster, run_case, {"one connection": ONE_CONNECTION},
         {"alone": (b"",), "after a Parse": (wire.parse("SELECT 1"),),
          "after a Flush": (wire.parse("SELECT 1") + wire.FLUSH,),
          "after a named Bind": (wire.parse("SELECT 1") + wire.bind(portal="p"),),
          "after COMMIT and a Bind": (executed("BEGIN", "COMMIT") + wire.parse("SELECT 1") + wire.bind(),)})

    def compare(stage: Stage, request: bytes, more: bytes = b"") -> None:
        """The other client removes the statement, whose replay needs an Execute of SET TimeZone."""
        stage.define("CREATE TABLE kept (i serial, k int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                     "CREATE FUNCTION put() RETURNS int LANGUAGE sql AS 'INSERT INTO kept DEFAULT VALUES RETURNING 1'")
        call = wire.function_call(int(stage.oracle("SELECT 'put'::regproc::oid")))
        other, seen = stage.client(), []
        for client in (stage.direct(), stage.client()):
            run(client, wire.parse("SELECT timestamptz '2020-01-01', put()", "dated") + wire.SYNC,
                "SET TimeZone = 'Asia/Tokyo'")
            run(other, "DISCARD ALL", "INSERT INTO kept SELECT nextval('kept_i_seq')")
            stage.define("DELETE FROM kept")
            answer = client.ask(request.replace(b"CALL", call), more)
            seen.append((answer.error and answer.error["C"], answer.status, answer.kinds.count("D"),
                         stage.oracle("SELECT count(*) FROM kept")))
            run(client, "ROLLBACK")
            expect(client, "SELECT 1", "1")
        assert seen[0] == seen[1], seen

    dated = wire.bind(statement="dated", portal="p")
    ended = executed("BEGIN", "COMMIT")
    fetch = wire.query("FETCH ALL FROM p")
    play(cluster, compare, {"one connection": ONE_CONNECTION}, {
        "FETCH": (dated + fetch,),
        "FETCH after a Flush": (dated + wire.FLUSH + fetch,),
        "FETCH after COMMIT": (ended + dated + fetch,),
        "FETCH and a write": (dated + wire.query("FETCH ALL FROM p; INSERT INTO kept DEFAULT VALUES"),),
        "a write that reads the portal": (
            dated + wire.query("INSERT INTO kept SELECT 1 FROM pg_cursors WHERE name = 'p'"),),
        "FunctionCall": (dated + b"CALL",),
        "FunctionCall after COMMIT": (ended + dated + b"CALL",),
        "COPY": (dated + wire.query("COPY kept (k) FROM STDIN"), wire.message(b"d", b"1\n") + wire.COPY_DONE),
        "a commit that fails": (dated + wire.query("INSERT INTO kept (k) VALUES (1), (1)"),),
        "BEGIN": (dated + wire.query("BEGIN; FETCH ALL FROM p"),),
        "a block that commits": (dated + wire.query("DO $$BEGIN PERFORM put(); COMMIT; END$$"),),
        "after VACUUM": (executed("VACUUM kept") + wire.query("EXECUTE dated"),),
        "after ALTER SYSTEM": (executed("ALTER SYSTEM RESET geqo") + wire.query("EXECUTE dated"),),
        "after DDL": (executed("COMMENT ON TABLE kept IS ''") + wire.query("EXECUTE dated"),),
        "after a write": (executed("INSERT INTO kept DEFAULT VALUES") + wire.query("EXECUTE dated"),)})


def test_a_sync_commits_a_pipeline_that_a_query_has_left_open(cluster):
    """PostgreSQL 18 itself answers that Sync with the status I, but loses the write."""
    def run_case(stage: Stage, last: bytes, end: bytes) -> None:
        stage.define("CREATE TABLE kept (i int)")
        client = stage.client()
        run(client, wire.parse("INSERT INTO kept VALUES (1)") + wire.bind() + wire.execute() + last)
        answer = client.ask(end)
        assert (answer.error, answer.status) == (None, "I"), answer
        assert stage.oracle("SELECT count(*) FROM kept") == "1"
        expect(client, ON_PRIMARY + "SELECT 1", "1")

    show = wire.query("SHOW port")
    play(cluster, run_case, UNCACHED,
         {"Query": (show, wire.SYNC), "command": (wire.query("SHOW POOL_VERSION"), wire.SYNC),
          "FunctionCall": (wire.function_call(3062, "text"), wire.SYNC),
          "Close": (show, wire.close_statement("none") + wire.SYNC)})


def test_an_internal_sync_loses_no_write_of_a_pipeline_that_a_query_has_left_open(cluster):
    """The other client leaves statements that pgtorii must replace or hide, for which it sends a Sync."""
    def run_case(stage: Stage, request: bytes) -> None:
        stage.define("CREATE TABLE kept (i serial); CREATE TABLE fresh (i int)")
        other, client = stage.client(), stage.client()
        run(client, wire.parse("SELECT i FROM kept", "known") + wire.SYNC, "PREPARE own AS SELECT 1")
        run(other, "DISCARD ALL", "SELECT nextval('kept_i_seq')", "PREPARE alien AS SELECT 1")
        run(client, wire.parse("INSERT INTO kept VALUES (1)") + wire.bind() + wire.execute() + wire.query("SHOW port"))
        answer = client.ask(request)
        assert not answer.error, answer
        assert stage.oracle("SELECT count(*) FROM kept") == ("1" if answer.status == "I" else "0"), answer
        answer = client.ask(wire.SYNC)
        assert (answer.error, answer.status) == (None, "I"), answer
        assert stage.oracle("SELECT count(*) FROM kept") == "1"
        expect(other, ON_PRIMARY + "SELECT count(*) FROM kept", "1")

    play(cluster, run_case, {"one connection": ONE_CONNECTION}, {
        "a new table": (wire.query("SELECT * FROM fresh"),),
        "EXECUTE": (wire.query("EXECUTE own"),),
        "PREPARE": (wire.query("PREPARE alien AS SELECT 2"),),
        "nextval": (wire.query("SELECT nextval('kept_i_seq')"),),
        "dynamic SQL": (wire.query("DO $$BEGIN EXECUTE 'SELECT ' || 1; END$$"),),
        "DDL": (wire.query("COMMENT ON TABLE kept IS ''"),),
        "SET": (wire.query("SET work_mem = '5MB'"),),
        "pg_prepared_statements": (wire.query("SELECT * FROM pg_prepared_statements"),),
        "Bind": (wire.bind(statement="known") + wire.execute() + wire.SYNC,)})
