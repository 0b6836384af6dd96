"""Transactions that choose their tenant by set_config() are pooled, and their reads can be balanced."""

import harness
import stage as stages
import wire
from gate import Gate
from stage import (CACHED_TRANSACTIONS, DIRECT, NO_CATALOG_CHECKS, ON_PRIMARY, SESSIONS, TENANTS, TRANSACTIONS,
                   UNCACHED, Stage, ask, expect, play, run)

STANDBYS = 1
prepare = stages.prepare

ORDERS = """
CREATE TABLE orders AS SELECT n::text AS tenant FROM generate_series(0, 99) n;
ALTER TABLE orders ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON orders USING (tenant = current_setting('app.uid', true));
"""
SMALL_POOL = {"pool_mode": "transaction", "num_init_children": 2, "query_wait_timeout": 10}
SET_CONFIG = "SELECT set_config($1, $2, $3)"
READ_UID = "SELECT coalesce(current_setting('app.uid', true), 'null')"
PORT = "current_setting('port')"


def reads_on_standby(stage: Stage, client: wire.Wire) -> bool:
    return ask(client, f"SELECT {PORT}").one == str(stage.cluster.standbys[0].port)


def pins_report(client: wire.Wire) -> str:
    """Returns SHOW POOL_PINS as one text, which is empty if no session is pinned to its server connection."""
    return " ".join(" ".join(row) for row in client.query("SHOW POOL_PINS").rows)


def test_tenants_share_connections_and_read_from_the_standby(cluster):
    def run_case(stage: Stage, set_tenant) -> None:
        stage.define(ORDERS)
        clients = [stage.client(user="member") for _ in range(12)]
        processes = set()
        for number in range(60):
            client = clients[number % len(clients)]
            run(client, "BEGIN", *set_tenant(str(number)))
            rows = ask(client, f"SELECT tenant, current_user, {PORT} FROM orders").rows
            assert rows == [(str(number), "seller", str(cluster.standbys[0].port))]
            [(tenant, process)] = ask(client, ON_PRIMARY + "SELECT tenant, pg_backend_pid() FROM orders").rows
            assert tenant == str(number)
            processes.add(process)
            run(client, "COMMIT")
            assert ask(client, "SELECT tenant FROM orders").rows == []
        assert len(processes) <= 3, "the pool, and one for the catalog"
        assert not pins_report(clients[0])

    role = "SET LOCAL ROLE seller"
    play(cluster, run_case, {"small pool": SMALL_POOL | NO_CATALOG_CHECKS}, {
        "all bound": (lambda uid: [role, (SET_CONFIG, "app.uid", uid, "t")],),
        "a constant name": (lambda uid: [role, ("SELECT set_config('app.uid', $1, $2)", uid, "true")],),
        "true in quotes": (lambda uid: [role, f"SELECT set_config('app.uid', '{uid}', 'true')"],),
        "with the role": (lambda uid: [("select set_config($1, $2, true), set_config($3, $4, true)",
                                        "role", "seller", "app.uid", uid)],),
    }, load_balance_after_set_config="on")


def test_a_lagging_standby_loses_no_update_after_a_setting():
    settings = ("SELECT set_config('app.uid', '7', true)", (SET_CONFIG, "app.uid", "7", "t"), "SET LOCAL ROLE postgres",
                "SET LOCAL search_path = public", "SET LOCAL app.uid = 7", "SET LOCAL work_mem = '5MB'")
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE TABLE t AS SELECT 0 AS v")
        cluster.standbys[0].pause_replay()
        for options in ({}, {"pool_mode": "transaction"}, {"causal_reads": "session", "causal_reads_timeout": 0}):
            with Gate(cluster, **options) as gate, gate.wire() as client:
                run(client, "UPDATE t SET v = 1")
                for updates, setting in enumerate(settings * 2, 1):
                    if updates > len(settings):  # second round: make pgtorii expect a read-only transaction
                        run(client, *("BEGIN", "SELECT v FROM t", "COMMIT") * 8)
                    run(client, "BEGIN", setting)
                    expect(client, "SELECT v FROM t", str(updates), f"after {setting} with {options}")
                    run(client, f"UPDATE t SET v = {updates + 1}", "COMMIT")
                assert not pins_report(client)


def test_the_reads_after_a_setting_see_the_writes_of_other_sessions():
    setting = "SELECT set_config('app.uid', '7', true)"
    read = "SELECT v FROM t"
    pipeline = b"".join(wire.parse(sql) + wire.bind() + wire.execute() for sql in ("BEGIN", setting, read)) + wire.SYNC
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE TABLE t AS SELECT 0 AS v")
        cluster.standbys[0].pause_replay()
        with Gate(cluster, causal_reads="session", causal_reads_timeout=0) as gate, gate.wire() as writer:
            run(writer, "UPDATE t SET v = 1")
            for *before, last in (("BEGIN", setting, read), ("BEGIN", "SET LOCAL app.uid = 7", read), (pipeline,)):
                with gate.wire() as client:
                    expect(client, read, "0")
                    run(client, *before)
                    assert ask(client, last).rows[-1] == ("1",), before
            gate.stop()
            gate.start()
            with gate.wire() as client:
                expect(client, read, "0")
                run(client, "BEGIN", setting)
                expect(client, read, "1")


def test_a_reload_that_ends_the_balancing_after_a_setting_applies_to_open_transactions(cluster):
    for name, value in (("causal_reads", "session"), ("load_balance_after_set_config", "on")):
        with Gate(cluster, **{name: value}) as gate, gate.wire() as first, gate.wire() as second:
            run(first, "BEGIN", (SET_CONFIG, "app.uid", "7", "t"))
            run(second, "BEGIN", "SET LOCAL app.uid = 7")
            gate.reload(**{name: "off"})
            for client in (first, second):
                expect(client, f"SELECT {PORT}", str(cluster.primary.port))
                run(client, "COMMIT", "BEGIN")
                expect(client, f"SELECT {PORT}", str(cluster.standbys[0].port))


def test_causal_reads_balance_the_reads_after_a_setting(cluster):
    with Gate(cluster, causal_reads="session", causal_reads_timeout="60s") as gate, gate.wire() as client:
        run(client, "BEGIN", (SET_CONFIG, "app.uid", "7", "t"), "SET LOCAL ROLE seller")
        expect(client, f"SELECT {PORT}", str(cluster.standbys[0].port))


def test_short_sessions_with_the_same_names_reuse_connections(cluster):
    with Stage(cluster, {"num_init_children": 1} | NO_CATALOG_CHECKS) as stage:
        processes = set()
        for uid in range(10):
            with stage.client() as client:
                run(client, "BEGIN", ("SELECT set_config('app.uid', $1, true)", str(uid)))
                processes.add(ask(client, ON_PRIMARY + "SELECT pg_backend_pid() + 0").one)
                run(client, "COMMIT")
        assert len(processes) <= 2, "the pool, and one for the catalog"


def test_a_setting_follows_its_session_and_no_other(cluster):
    def run_case(stage: Stage, value: str, *requests) -> None:
        client, other = stage.client(), stage.client()
        run(client, *requests)
        for prefix in ("", ON_PRIMARY):
            assert ask(other, prefix + READ_UID).one == "null"
            assert ask(client, prefix + READ_UID).one == value

    awkward = "{\"a\": \"it's \\\" é\"}"
    first = wire.parse(SET_CONFIG) + wire.bind("app.uid", "1", "f", portal="p")
    play(cluster, run_case, DIRECT | SESSIONS | CACHED_TRANSACTIONS, {
        "quotes": (awkward, (SET_CONFIG, "App.UID", awkward, "off")),
        "NULL resets": ("", "SET app.uid = 1", (SET_CONFIG, "app.uid", None, None)),
        "a row limit": ("1", first + wire.execute("p", 1) + wire.SYNC),
        "constants with a row limit": ("1", wire.parse("SELECT set_config('app.uid', '1', false)") + wire.bind()
                                       + wire.execute("", 1) + wire.SYNC),
        "no Execute": ("null", first + wire.SYNC),
        "a portal that has run": ("2", "BEGIN", first + wire.execute("p") + wire.SYNC, "SET app.uid = 2",
                                  wire.execute("p") + wire.SYNC, "COMMIT"),
        "two portals": ("1", first + wire.bind("app.uid", "2", "f") + wire.execute() + wire.execute("p") + wire.SYNC),
        "FETCH": ("1", "BEGIN", first + wire.SYNC, "FETCH p", "COMMIT"),
        "EXECUTE": ("1", "PREPARE s AS SELECT set_config('app.uid', '1', false)", "EXECUTE s"),
    })


def test_a_replayed_search_path_keeps_its_spelling(cluster):
    def run_case(stage: Stage) -> None:
        stage.define(TENANTS)
        client = stage.client()
        for path, schema in (("s1,s2", "s1"), ('"s2",  S1', "s2")):
            run(client, "BEGIN", (SET_CONFIG, "search_path", path, "t"))
            assert ask(client, f"SELECT v, current_setting('search_path'), {PORT} FROM t").rows == [
                (schema, path, str(cluster.standbys[0].port))]
            run(client, "COMMIT")
            expect(client, "SELECT v FROM t", "public")

    play(cluster, run_case, UNCACHED, load_balance_after_set_config="on")


def test_a_local_setting_that_cannot_be_replayed_pins_only_its_transaction(cluster):
    def run_case(stage: Stage, request: tuple, value: str) -> None:
        client = stage.client()
        run(client, "BEGIN", request)
        assert ask(client, READ_UID).one == value
        run(client, "COMMIT")
        harness.wait_until(lambda: reads_on_standby(stage, client) and not pins_report(client), "reads are balanced")

    play(cluster, run_case, UNCACHED, {
        "computed": (("SELECT set_config('app.uid', upper($1), $2)", "a", "t"), "A"),
        "long": ((SET_CONFIG, "app.uid", "x" * 9000, "t"), "x" * 9000),
    })


def test_an_unset_name_is_null_unless_an_empty_string_is_allowed(cluster):
    for allowed, value in (("off", "null"), ("on", "")):
        one_connection = SMALL_POOL | {"num_init_children": 1, "worker_threads": 1}
        with Stage(cluster, one_connection | {"allow_empty_custom_settings": allowed}) as stage:
            client, other = stage.client(), stage.client()
            run(other, ON_PRIMARY + READ_UID)
            for _ in range(3):
                run(client, (SET_CONFIG, "app.uid", "1", "t"))
                assert ask(other, ON_PRIMARY + READ_UID).one == value
            ask(other, "no statement")  # its log entry follows those of the statements above
            stage.gate.log.wait_for("Unable to parse the query")
            assert stage.gate.log.since().count("enable allow_empty_custom_settings") == (allowed == "off")


def test_reads_return_to_the_standby_when_the_session_is_unpinned(cluster):
    def run_case(stage: Stage, pinning: str, reason: str, unpinning: str) -> None:
        client = stage.client()
        run(client, pinning)
        assert not any(reads_on_standby(stage, client) for _ in range(3))
        assert reason in pins_report(stage.client())
        run(client, unpinning)
        harness.wait_until(lambda: reads_on_standby(stage, client) and not pins_report(client), "reads are balanced")

    table = "CREATE TEMP TABLE x ()"
    play(cluster, run_case, UNCACHED, {
        "a function": ("CREATE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1'", "temporary",
                       "DROP FUNCTION pg_temp.f()"),
        "DROP": (table, "temporary tables", "DROP TABLE x"),
        "DISCARD": (table, "temporary tables", "DISCARD TEMP"),
        "ROLLBACK": ("BEGIN;" + table, "temporary tables", "ROLLBACK"),
        "RESET": ("SELECT set_config('work_mem', 9 || 'MB', false)", "set_config()", "RESET work_mem"),
    })


def test_only_statements_that_can_leave_state_cause_internal_queries(cluster):
    with Stage(cluster, TRANSACTIONS["transaction pooling"] | {"num_init_children": 1}) as stage:
        stage.define("CREATE TABLE jobs (id serial, n int); SELECT pg_advisory_lock(1)")
        client, other = stage.client(), stage.client()
        run(client, "INSERT INTO jobs DEFAULT VALUES")
        assert reads_on_standby(stage, client)
        marks = [server.log.mark() for server in cluster.servers]
        for each in (other, client, other):
            run(each, "UPDATE jobs SET n = 1", "DELETE FROM jobs WHERE n = 2", "SELECT pg_try_advisory_lock(1)")
        assert "DISCARD SEQUENCES" not in cluster.primary.log.since(marks[0])
        assert "pg_locks" in cluster.primary.log.since(marks[0])
        assert "pg_locks" not in cluster.standbys[0].log.since(marks[1])
        run(client, "BEGIN", "UPDATE jobs SET id = DEFAULT")
        expect(client, "SELECT lastval()", "2")
        run(client, "COMMIT")
        assert ask(other, "SELECT lastval()").error["C"] == "55000"


def test_sequence_values_of_functions_are_discarded_only_before_lastval(cluster):
    with Stage(cluster, SMALL_POOL | {"num_init_children": 1, "worker_threads": 1}) as stage:
        stage.define("CREATE TABLE jobs (id serial); CREATE FUNCTION add_jobs(n int) RETURNS int LANGUAGE sql AS "
                     "'INSERT INTO jobs SELECT FROM generate_series(1, n) RETURNING id'")
        client, other = stage.client(), stage.client()

        def causes_no_discard() -> bool:
            mark = cluster.primary.log.mark()
            for each in (other, client) * 10:
                run(each, f"SELECT add_jobs({int(each is client)})")
            return "DISCARD SEQUENCES" not in cluster.primary.log.since(mark)

        harness.wait_until(causes_no_discard, "calls cost no statement", seconds=20)
        run(other, "SELECT add_jobs(0)")
        assert ask(other, "SELECT lastval()").error["C"] == "55000"
        own = ask(client, "SELECT add_jobs(1)").one
        expect(client, "SELECT lastval()", own)


def test_a_value_too_long_to_replay_keeps_its_connection(cluster):
    with Stage(cluster, SMALL_POOL | {"num_init_children": 1, "worker_threads": 1}) as stage:
        client, other = stage.client(), stage.client()
        run(other, READ_UID, (SET_CONFIG, "app.other", "1", "t"))
        run(client, "BEGIN", (SET_CONFIG, "app.uid", "x" * 9000, "t"))
        assert ask(client, READ_UID).one == "x" * 9000
