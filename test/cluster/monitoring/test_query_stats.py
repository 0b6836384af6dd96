"""SHOW POOL_QUERIES and log_min_duration_statement, with pg_stat_statements as the oracle."""

import collections
import contextlib
import os
import random
import re
import signal

import harness
import web
import wire
from gate import Gate
from web import READER, Web

DISTINCT_COUNT = int(os.environ.get("PGTORII_STATEMENTS", "20000"))
TEST_LIMIT = max(180, DISTINCT_COUNT // 1000)  # seconds
TABLE = "CREATE TABLE item AS SELECT n AS id, 0 AS stock FROM generate_series(1, 50) n"


def query_stats(session: harness.Session) -> list[dict]:
    with session.connection.cursor() as cursor:
        cursor.execute("SHOW POOL_QUERIES")
        names = [column.name for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]


def stats_for(session: harness.Session, query: str) -> dict:
    rows = query_stats(session)
    found = [row for row in rows if row["query"] == query]
    assert len(found) == 1, (query, [row["query"] for row in rows])
    return found[0]


def unsynced(sql: str, *values: str) -> bytes:
    """Returns Parse, Bind and Execute for `sql`, without a Sync."""
    return wire.parse(sql) + wire.bind(*values) + wire.execute()


@contextlib.contextmanager
def cluster_with_extension():
    """Yields a cluster with pg_stat_statements on each server."""
    with harness.Cluster(2) as cluster:
        for server in cluster.servers:
            server.run("ALTER SYSTEM SET shared_preload_libraries = 'pg_stat_statements'")
            server.stop()
            server.start()
        cluster.run(f"CREATE EXTENSION pg_stat_statements; {TABLE}")
        yield cluster


def send_random_request(client: wire.Wire, rng: random.Random) -> None:
    """The marker k_... identifies a statement, however its text is normalized."""
    low, high = str(rng.randint(1, 5)), str(rng.randint(0, 9))
    select = "SELECT id AS k_read FROM item WHERE id BETWEEN {} AND {}"
    update = "UPDATE item k_write SET stock = k_write.stock + 1 WHERE id = {}"
    requests = [
        wire.query(select.format(low, high)),
        wire.query(f"/* trace {low} */ " + select.format(low, high)),
        wire.ask(select.format("$1", "$2"), low, high),
        wire.bind(high, statement="named") + wire.execute() + wire.SYNC,
        wire.query(f"EXECUTE by_sql({high})"),
        wire.query(f"{select.format(low, high)}; {update.format(high)}"),
        unsynced(select.format("$1", "$2"), low, high) + unsynced(update.format("$1"), high) + wire.SYNC,
        unsynced("BEGIN") + unsynced("SELECT id AS k_lock FROM item WHERE id = $1 FOR UPDATE", high)
        + unsynced("COMMIT") + wire.SYNC,
        wire.query(f"SELECT 10 / ({low} - 3) AS k_error"),
        unsynced("SELECT 10 / ($1 - 3) AS k_error", low) + unsynced(select.format("$1", "$2"), low, high) + wire.SYNC,
        wire.query(f"SELECT g AS k_constant FROM generate_series(1, {low}) g"),
    ]
    error = client.ask(rng.choice(requests)).error
    assert not error or error["C"] == "22012", error


def compare_with_pg_stat_statements(**settings) -> None:
    with cluster_with_extension() as cluster, Gate(cluster, weights=(1, 1, 1), statement_level_load_balance="on",
                                                   worker_threads=3, **web.ACCESS, **settings) as gate:
        def run_client(seed: int) -> None:
            rng = random.Random(seed)
            with gate.wire() as conn:
                named = wire.parse("SELECT stock AS k_named FROM item WHERE id < $1", "named")
                assert not conn.ask(named, wire.SYNC).error
                assert not conn.query("PREPARE by_sql(int) AS SELECT id, stock AS k_sql FROM item WHERE id <= $1").error
                for _ in range(250):
                    send_random_request(conn, rng)
        harness.run_in_parallel(*(lambda seed=seed: run_client(seed) for seed in range(4)))

        on_servers = collections.defaultdict(collections.Counter)
        for server in cluster.servers:
            with server.session() as conn:
                for query, calls, rows in conn.rows(
                        "SELECT query, calls, rows FROM pg_stat_statements WHERE calls > 0"):
                    if marker := re.search(r"\bk_\w+", query):
                        column = "primary_calls" if server is cluster.primary else "standby_calls"
                        on_servers[marker[0]].update({column: calls, "rows": rows})
        rest = Web(gate, READER)
        ours = {re.search(r"\bk_\w+", row["query"])[0]: row
                for row in rest.get("/api/queries").json["queries"] if "k_" in row["query"]}
        assert ours.keys() == on_servers.keys() and len(ours) == 7, ours.keys()
        for marker, row in ours.items():
            theirs = on_servers[marker]
            assert (row["primary_calls"], row["standby_calls"]) == (theirs["primary_calls"], theirs["standby_calls"]), \
                (row, theirs)
            assert row["calls"] == theirs["primary_calls"] + theirs["standby_calls"] + row["cache_calls"]
            assert row["rows"] >= theirs["rows"] if row["cache_calls"] else row["rows"] == theirs["rows"], (row, theirs)
            assert (row["errors"] > 0) == (marker == "k_error"), row
        hits = sum(row["cache_calls"] for row in ours.values())
        assert hits == rest.get("/api/cache").json["hits"] and (hits > 0) == ("memory_cache_enabled" in settings)
        assert ours["k_read"]["standby_calls"] > 0 and ours["k_lock"]["primary_reason"] == "row_lock"


def test_calls_and_rows_agree_with_pg_stat_statements():
    compare_with_pg_stat_statements()


def test_calls_and_rows_agree_in_transaction_pooling_with_resolve_commits():
    compare_with_pg_stat_statements(pool_mode="transaction", resolve_commits="on")


def test_calls_and_rows_agree_with_the_query_cache_enabled():
    compare_with_pg_stat_statements(pool_mode="transaction", memory_cache_enabled="on")


def test_cache_hits_count_their_rows():
    with harness.Cluster(0) as cluster, Gate(cluster, memory_cache_enabled="on") as gate, gate.session() as conn:
        cluster.run(TABLE)
        mark = cluster.primary.log.mark()
        for _ in range(20):
            assert len(conn.rows("SELECT id FROM item WHERE id <= 12")) == 12
        sent = len(cluster.primary.statements(mark, "id <= 12"))
        row = stats_for(conn, "SELECT id FROM item WHERE id <= $1")
        assert sent < 20 and (row["calls"], row["rows"], row["cache_pct"]) == (20, 240, (20 - sent) * 5), row


def test_fetches_errors_and_retries_count_once():
    with harness.Cluster(1) as cluster, Gate(cluster, read_only_function_list="bump") as gate, \
            gate.session() as admin, gate.wire() as conn:
        cluster.run(f"{TABLE}; CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS "
                    "'UPDATE item SET stock = 1 WHERE id = 1 RETURNING 1'")
        conn.query("BEGIN")
        conn.ask(wire.parse("SELECT * FROM item"), wire.bind(portal="p"), wire.execute("p", 20), wire.SYNC)
        for _ in range(2):
            assert conn.ask(wire.execute("p", 20), wire.SYNC).rows
        conn.query("COMMIT")
        row = stats_for(admin, "SELECT * FROM item")
        assert (row["calls"], row["rows"]) == (1, 50) and row["p99_ms"] == row["max_ms"] == row["total_ms"], row
        assert stats_for(admin, "BEGIN")["calls"] == stats_for(admin, "COMMIT")["calls"] == 1

        assert conn.ask(wire.parse("SELECT missing FROM item", "s"), wire.SYNC).error
        assert conn.ask(wire.ask("SELECT missing FROM item")).error
        assert conn.query("SELECT missing FROM item; DELETE FROM item").error
        row = stats_for(admin, "SELECT missing FROM item")
        assert (row["calls"], row["errors"]) == (0, 3), row
        assert not any("DELETE" in each["query"] for each in query_stats(admin))

        assert conn.query("SELECT bump()").one == "1"
        row = stats_for(admin, "SELECT bump()")
        assert (row["calls"], row["errors"], row["primary_pct"]) == (1, 0, 100), row
        assert row["primary_reason"] == "remembered_write"


def test_a_slow_statement_is_not_charged_to_the_begin_before_it():
    with harness.Cluster(0) as cluster, Gate(cluster) as gate, gate.session() as admin, gate.wire() as conn:
        conn.ask(unsynced("BEGIN"), unsynced("SELECT pg_sleep(0.2), repeat('x', 100000)"), wire.SYNC)
        first = query_stats(admin)[0]
        assert "pg_sleep" in first["query"] and first["total_ms"] >= 200 and first["p99_ms"] == first["max_ms"], first
        assert stats_for(admin, "BEGIN")["total_ms"] == 0


def test_a_parse_that_waits_for_a_lock_is_timed_and_logged():
    with harness.Cluster(0) as cluster, Gate(cluster, log_min_duration_statement=200) as gate, \
            gate.session() as admin, gate.wire() as conn, cluster.primary.session() as locker:
        cluster.run(TABLE)
        update = "UPDATE item SET stock = $1"
        for name, end, until in (("a", wire.SYNC, "Z"), ("b", wire.FLUSH, "n")):
            admin.run("PGPOOL RESET POOL_QUERIES")
            locker.run("BEGIN; LOCK item")
            conn.send(wire.parse(update, name), wire.describe_statement(name), end)
            harness.wait_until(lambda: cluster.primary.count_backends("wait_event_type = 'Lock'"), "the Parse waits")
            locker.run("SELECT pg_sleep(0.2); COMMIT")
            conn.answer(until)
            assert not conn.ask(wire.bind("1", statement=name), wire.execute(), wire.SYNC).error
            row = stats_for(admin, update)
            assert (row["calls"], row["rows"]) == (1, 50) and row["total_ms"] >= row["max_ms"] >= 200, row
            gate.log.wait_for(rf"duration: [\d.]+ ms  parse {name}: UPDATE item")


def test_each_statement_of_a_pipeline_has_its_own_reason():
    with harness.Cluster(1) as cluster, Gate(cluster) as gate, gate.session() as admin, gate.wire() as conn:
        cluster.run(TABLE)
        reasons = {"SELECT id FROM item FOR SHARE": "row_lock", "SELECT stock FROM item": "multi_statement",
                   "UPDATE item SET stock = id": "statement_kind", "SELECT count(*) FROM pg_class": "system_catalog"}
        assert not conn.ask(*(unsynced(sql) for sql in reasons), wire.SYNC).error
        assert {row["query"]: row["primary_reason"] for row in query_stats(admin)} == reasons


def test_a_statement_that_its_client_abandons_is_an_error():
    with harness.Cluster(0) as cluster, Gate(cluster) as gate, gate.session() as admin, gate.wire() as conn:
        conn.send(wire.query("SELECT pg_sleep(60)"))
        harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'PgSleep'"), "the statement runs")
        conn.abort()
        harness.wait_until(lambda: query_stats(admin), "the statement is counted")
        row = stats_for(admin, "SELECT pg_sleep($1)")
        assert (row["calls"], row["errors"]) == (0, 1) and row["total_ms"] > 0, row


def test_an_abandoned_request_charges_its_time_to_the_statements_that_can_be_slow():
    sleep = "SELECT pg_sleep(60)"
    with harness.Cluster(0) as cluster, Gate(cluster) as gate, gate.session() as admin:
        for count, request in enumerate((unsynced("BEGIN") + unsynced(sleep) + wire.SYNC,
                                         wire.query(f"BEGIN; {sleep}")), 1):
            with gate.wire(application_name=f"gone{count}") as conn:
                conn.send(request)
                sleeper = f"wait_event = 'PgSleep' AND application_name = 'gone{count}'"
                harness.wait_until(lambda where=sleeper: cluster.primary.count_backends(where), "the statement runs")
                conn.abort()
            harness.wait_until(lambda n=count: any(each["errors"] == n for each in query_stats(admin)), "it is counted")
            row = stats_for(admin, "SELECT pg_sleep($1)")
            assert (row["calls"], row["errors"]) == (0, count) and row["total_ms"] > 0, row
            assert stats_for(admin, "BEGIN")["total_ms"] == 0


def test_the_implicit_commit_counts_for_its_statement():
    insert = "INSERT INTO late VALUES ($1)"
    with harness.Cluster(0) as cluster:
        cluster.run("CREATE TABLE late (seconds float8); CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql AS "
                    "'BEGIN PERFORM pg_sleep(NEW.seconds); RETURN NULL; END'; CREATE CONSTRAINT TRIGGER nap "
                    "AFTER INSERT ON late INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nap()")
        for setting in ("off", "on"):
            with Gate(cluster, resolve_commits=setting, log_min_duration_statement=200, **web.ACCESS) as gate, \
                    gate.session() as admin, gate.wire(application_name="writer") as conn:
                assert not conn.query("INSERT INTO late VALUES (0.2)").error
                assert not conn.ask(wire.ask(insert, "0.2")).error
                assert stats_for(admin, insert)["total_ms"] >= 400
                gate.log.wait_for(r"duration: [\d.]+ ms  statement: INSERT")
                gate.log.wait_for(r"duration: [\d.]+ ms  execute <unnamed>: INSERT")

                conn.send(wire.ask(insert, "60"))
                harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'PgSleep'"), "the commit runs")
                pids = {each["application_name"]: each["pid"]
                        for each in Web(gate).get("/api/sessions").json["sessions"]}
                Web(gate).post(f"/api/sessions/{pids['writer']}/terminate")
                harness.wait_until(lambda: not cluster.primary.count_backends("wait_event = 'PgSleep'"), "it stops")
                harness.wait_until(lambda: stats_for(admin, insert)["errors"] == 1, "the INSERT counts as an error")
                assert stats_for(admin, insert)["calls"] == 2


def test_a_large_parameter_does_not_split_an_execution():
    with harness.Cluster(0) as cluster, Gate(cluster, log_min_duration_statement=200) as gate, \
            gate.session() as admin, gate.wire() as conn:
        assert not conn.ask(wire.ask("SELECT length($1), pg_sleep(0.2)", "x" * 70_000)).error
        row = stats_for(admin, "SELECT length($1), pg_sleep($2)")
        assert row["calls"] == 1 and row["p99_ms"] >= 200, row
        gate.log.wait_for(r"duration: [\d.]+ ms  execute <unnamed>: SELECT length")


def test_users_see_their_own_statements_and_no_literals():
    with harness.Cluster(0) as cluster:
        cluster.run("CREATE ROLE ann LOGIN; CREATE ROLE bob LOGIN; CREATE ROLE boss LOGIN")
        with Gate(cluster, admin_users="boss", worker_threads=1, **web.ACCESS) as gate, gate.session() as admin, \
                gate.session(user="ann") as ann, gate.session(user="bob") as bob, gate.session(user="boss") as boss:
            ann.one("SELECT 'hush' AS of_ann /* hush */")
            bob.one("SELECT 'hush' AS of_bob")
            ann.run("ALTER ROLE ann PASSWORD 'hush'")
            ann.run("DO $$ BEGIN PERFORM 'hush'; END $$")
            ann.run("SET app.token = hush")
            ann.fails("42601", "SELECT 'O'Brien hush'")
            assert [(row["username"], row["query"]) for row in query_stats(bob)] == [("bob", "SELECT $1 AS of_bob")]
            assert {row["query"] for row in query_stats(ann)} == {
                "SELECT $1 AS of_ann", "ALTER ROLE ann PASSWORD $1", "DO $1", "SET app.token = $1",
                "<unparsed statement>"}
            assert query_stats(admin) == query_stats(boss) and len(query_stats(admin)) == 6
            assert Web(gate, None).get("/api/queries").status == 401
            text = Web(gate, READER).get("/api/queries").text
            assert "of_bob" in text and "hush" not in text

            ann.fails("42501", "PGPOOL RESET POOL_QUERIES")
            ann.fails("42501", "PGPOOL SET log_min_duration_statement TO -1")
            assert Web(gate, READER).post("/api/queries/reset").status == 403
            assert len(query_stats(admin)) == 6
            assert boss.run("PGPOOL RESET POOL_QUERIES") == "RESET" and not query_stats(admin)
            ann.one("SELECT 1")
            assert Web(gate).get("/api/queries?order=p99&limit=0").json["total"] == 1
            assert Web(gate).get("/api/queries?order=name").status == 400
            assert Web(gate).post("/api/queries/reset").status == 200 and not query_stats(admin)

            gate.reload(query_stats_size=0)
            ann.one("SELECT 1")
            assert not query_stats(admin) and Web(gate).get("/api/queries").json["enabled"] is False
            gate.reload(query_stats_size="1MB")
            ann.one("SELECT 1")
            assert stats_for(admin, "SELECT $1")["calls"] == 1


def test_memory_stays_within_its_bound_and_the_slow_query_stays():
    bound = 1024 * 1024
    with harness.Cluster(0) as cluster:
        cluster.primary.set("log_statement", "none")
        with Gate(cluster, query_stats_size=bound, fact_cache_size="1MB", worker_threads=1, measures_heap=True,
                  **web.ACCESS) as gate, gate.session() as admin, gate.wire() as conn:
            conn.query("SELECT pg_sleep(0.5)")
            heaps = []
            for first in range(0, DISTINCT_COUNT, 200):
                conn.send(*(wire.query(f"SELECT c{n} FROM (SELECT 1 AS c{n}) t") for n in range(first, first + 200)))
                for _ in range(200):
                    assert not conn.answer().error
                heaps.append(gate.heap())
            report = Web(gate).get("/api/queries?limit=1").json
            assert report["total"] + report["evictions"] == DISTINCT_COUNT + 1
            assert bound / 2 < report["bytes"] <= report["bytes_max"] == bound
            assert stats_for(admin, "SELECT pg_sleep($1)")["calls"] == 1
            admin.run("PGPOOL RESET POOL_QUERIES")
            assert not query_stats(admin)
            if gate.heap() is not None:  # sanitizer builds have no heap meter
                print(f"{DISTINCT_COUNT} statements: the heap peaked {max(heaps) - gate.heap()} bytes above a reset")
                assert max(heaps) - gate.heap() <= bound


def test_slow_statements_are_logged_with_node_and_wait():
    entry = r"LOG:  duration: ([\d.]+) ms  {}\n.*DETAIL:  node: {}, waited for a connection: ([\d.]+) ms"
    with harness.Cluster(1) as cluster, Gate(cluster, log_min_duration_statement="1h", pool_mode="transaction",
                                             num_init_children=1, query_stats_size=0, **web.ACCESS) as gate, \
            gate.wire() as conn, gate.wire() as holder:
        conn.query("SELECT 'quick'")
        gate.reload(log_min_duration_statement=100)
        conn.query("SELECT 'slow', pg_sleep(0.1)")
        assert float(gate.log.wait_for(entry.format(r"statement: SELECT 'slow', pg_sleep\(0.1\)", r"\d"))[1]) >= 100
        conn.ask(unsynced("BEGIN"), wire.parse("SELECT pg_sleep($1)", "nap"), wire.bind("0.1", statement="nap"),
                 wire.execute(), wire.SYNC)
        gate.log.wait_for(entry.format(r"execute nap: SELECT pg_sleep\(\$1\)", r"\d"))
        assert conn.query("SELECT 1 / (0 * length(pg_sleep(0.1)::text)) AS failed").error
        conn.query("ROLLBACK")

        holder.query("BEGIN")
        holder.query("SELECT 1")  # takes the standby's connection
        conn.send(wire.query("SELECT 'queued'"))
        harness.wait_until(lambda: any(each["waiting_for"] == "pool" and each["state_seconds"] > 0.2
                                       for each in Web(gate).get("/api/sessions").json["sessions"]), "it has waited")
        holder.query("COMMIT")
        assert conn.answer().one == "queued"
        duration, wait = gate.log.wait_for(entry.format("statement: SELECT 'queued'", 1)).groups()
        assert float(duration) >= float(wait) >= 200
        assert "quick" not in gate.log.since() and "AS failed" not in gate.log.since()

        conn.query("PGPOOL SET log_min_duration_statement TO 0")
        conn.query("PGPOOL SET client_min_messages TO log")
        (notice,) = conn.query("SELECT 'traced'").notices
        assert re.fullmatch(r"duration: [\d.]+ ms  statement: SELECT 'traced'", notice["M"]), notice


def test_a_read_that_is_repeated_after_the_loss_of_its_standby_counts_once():
    with harness.Cluster(1) as cluster, Gate(cluster, read_only_function_list="pg_sleep,pg_is_in_recovery") as gate, \
            gate.session() as admin, gate.wire() as conn:
        cluster.run("CREATE VIEW slow_on_standby AS SELECT count(*) FROM generate_series(1, 3) "
                    "WHERE pg_sleep(CASE WHEN pg_is_in_recovery() THEN 60 ELSE 0 END) IS NOT NULL")
        conn.send(wire.query("SELECT * FROM slow_on_standby"))
        harness.wait_until(lambda: cluster.standbys[0].count_backends("wait_event = 'PgSleep'"), "the read runs")
        cluster.standbys[0].stop(signal.SIGQUIT)
        assert conn.answer().one == "3"
        row = stats_for(admin, "SELECT * FROM slow_on_standby")
        assert (row["calls"], row["errors"], row["rows"], row["primary_pct"]) == (1, 0, 1, 100), row
