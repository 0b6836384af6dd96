"""The query cache returns the same rows as the servers do, and sends them fewer queries."""

import contextlib
import os
import random
import re
import threading
import time
import urllib.request

import harness
import replies
import wire
from gate import Gate
from test_causal import paused
from test_console import CONSOLE_SETTINGS, Console
from wire import SYNC, bind, close_statement, describe_portal, describe_statement, execute, parse, query

STANDBYS = 1
RANDOM_SCRIPT_COUNT = int(os.environ.get("PGTORII_SCRIPTS", 20))
TEST_LIMIT = 180 + 2 * RANDOM_SCRIPT_COUNT  # seconds
FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
CACHE_SETTINGS = {"memory_cache_enabled": "on", "causal_reads": "global", "rest_open_metrics": "on"}

SCHEMA = """
CREATE TABLE item (id int PRIMARY KEY, name text, qty int);
CREATE TABLE part (id int PRIMARY KEY, item int REFERENCES item ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TABLE boss (id int PRIMARY KEY);
CREATE TABLE worker (boss int REFERENCES boss ON DELETE CASCADE);
CREATE TABLE seen (n int);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN INSERT INTO seen VALUES (NEW.qty); RETURN NEW; END';
CREATE TRIGGER note AFTER UPDATE ON item FOR EACH ROW EXECUTE FUNCTION note();
CREATE TABLE watched (qty int);
CREATE TRIGGER note AFTER UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION note();
CREATE TABLE parted (id int, note text) PARTITION BY RANGE (id);
CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (0) TO (100);
CREATE TABLE parted_high PARTITION OF parted FOR VALUES FROM (100) TO (200);
CREATE TABLE parent (id int);
CREATE TABLE child () INHERITS (parent);
CREATE VIEW item_view AS SELECT id, qty FROM item;
CREATE MATERIALIZED VIEW item_sum AS SELECT sum(qty) AS n FROM item;
CREATE FUNCTION touch(int) RETURNS int LANGUAGE sql VOLATILE AS
    'UPDATE item SET qty = qty + 1 WHERE id = $1 RETURNING qty';
CREATE PROCEDURE bump() LANGUAGE sql AS 'UPDATE item SET qty = qty + 10';
CREATE TABLE secret (owner text, word text);
ALTER TABLE secret ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON secret USING (owner = current_user);
CREATE UNLOGGED TABLE cart (id int);
CREATE TABLE moments (at timestamptz, day date, raw bytea, part float8);
CREATE TABLE gone (id int);
CREATE SCHEMA shop;
CREATE TABLE shop.item (id int, name text, qty int);
GRANT USAGE ON SCHEMA shop TO PUBLIC;
GRANT ALL ON ALL TABLES IN SCHEMA public, shop TO PUBLIC;
INSERT INTO item SELECT g, 'item ' || g, g FROM generate_series(1, 5) g;
INSERT INTO part SELECT g, g FROM generate_series(1, 5) g;
INSERT INTO boss SELECT generate_series(1, 5);
INSERT INTO worker SELECT id FROM boss;
INSERT INTO watched VALUES (1);
INSERT INTO parted VALUES (1, 'low'), (101, 'high');
INSERT INTO parent VALUES (1);
INSERT INTO child VALUES (2);
INSERT INTO secret VALUES ('ann', 'blue'), ('bob', 'red');
INSERT INTO cart VALUES (1);
INSERT INTO moments VALUES ('2026-07-01 12:00+00', '2026-07-01', 'x', 0.1);
INSERT INTO shop.item VALUES (1, 'of the shop', 5);
INSERT INTO gone VALUES (1);
"""


def prepare(cluster):
    cluster.primary.run("CREATE ROLE ann LOGIN; CREATE ROLE bob LOGIN")
    for database in ("direct", "through", "own", "written", "shared"):
        cluster.primary.run(f"CREATE DATABASE {database}")
        cluster.primary.run(f"ALTER DATABASE {database} SET lock_timeout TO '30ms'")
        cluster.primary.run(SCHEMA, dbname=database)
    cluster.wait_for_replay()


def total_hits(gate: Gate) -> int:
    with gate.session() as session:
        return int(session.rows("SHOW POOL_CACHE")[0][0])


def misses_by_reason(gate: Gate) -> dict[str, int]:
    """Returns the number of cache misses for each reason."""
    with urllib.request.urlopen(f"http://127.0.0.1:{gate.rest_port}/metrics", timeout=10) as page:
        found = re.findall(r'^pgtorii_cache_misses_total{reason="(\w+)"} ([1-9]\d*)$', page.read().decode(),
                           re.MULTILINE)
    return {reason: int(count) for reason, count in found}


def count_hits(gate: Gate, work) -> int:
    """Returns the number of cache hits while `work` runs."""
    before = total_hits(gate)
    work()
    return total_hits(gate) - before


def connect_client(gate: Gate, **startup) -> wire.Wire:
    return gate.wire(**{"database": "own", **startup})


def warm_cache(client: wire.Wire, sql: str, gate: Gate | None = None) -> wire.Answer:
    """Repeats `sql` until its result is cached, which may have to wait for a catalog lookup or the standby. For
    memcached, pass `gate`: only its hit counter shows that a result is stored there."""
    def is_cached():
        if gate:
            return count_hits(gate, lambda: client.query(sql)) == 1
        client.query(sql)
        return "Cache: its result is in the cache" in [row[0] for row in client.query(f"EXPLAIN (ROUTE) {sql}").rows]

    harness.wait_until(is_cached, f"{sql} is cached")
    return client.query(sql)


def cache_status(client: wire.Wire, sql: str) -> str:
    """Returns the "Cache:" line of EXPLAIN (ROUTE), once the catalog lookup for `sql` has finished."""
    found = []

    def is_lookup_finished():
        client.query(sql)
        found[:] = [row[0] for row in client.query(f"EXPLAIN (ROUTE) {sql}").rows if row[0].startswith("Cache: ")]
        return "have not been looked up in the catalog" not in found[0]

    harness.wait_until(is_lookup_finished, f"it is known whether {sql} can be cached")
    return found[0].removeprefix("Cache: ")


@contextlib.contextmanager
def memcached(size: int = 64):
    """Starts a memcached of `size` megabytes. Yields pgtorii's settings for it, and its process."""
    port, directory = harness.hold_port(), harness.make_directory()
    process = harness.start_process(["memcached", "-l", "127.0.0.1", "-p", str(port), "-m", str(size), "-U", "0"],
                                    directory / "memcached.log", as_owner=True)
    try:
        yield {"memqcache_method": "memcached", "memqcache_memcached_host": "127.0.0.1",
               "memqcache_memcached_port": port, "memqcache_memcached_authkey": "shared"}, process
    finally:
        harness.kill_tree(process)


# Invalidation --------------------------------------------------------------------------------------------------------

READ_ITEMS = "SELECT id, name, qty FROM item ORDER BY id"
READS_AND_INVALIDATING_WRITES = [
    (READ_ITEMS, "UPDATE item SET qty = qty + 1 WHERE id = 1"),
    (READ_ITEMS, "BEGIN; UPDATE item SET qty = qty + 1 WHERE id = 1; COMMIT"),
    (READ_ITEMS, "SELECT 1; UPDATE item SET qty = qty + 1 WHERE id = 2; SELECT 2"),
    (READ_ITEMS, "WITH w AS (UPDATE item SET qty = 9 WHERE id = 2 RETURNING id) SELECT * FROM w"),
    (READ_ITEMS, "SELECT touch(1)"),
    (READ_ITEMS, "CALL bump()"),
    (READ_ITEMS, "DO $$ BEGIN UPDATE item SET qty = qty + 3; END $$"),
    (READ_ITEMS, "PREPARE w AS UPDATE item SET qty = qty + 4; EXECUTE w; DEALLOCATE w"),
    (READ_ITEMS, "EXPLAIN ANALYZE UPDATE item SET qty = qty + 5"),
    (READ_ITEMS, "MERGE INTO item USING (SELECT 1 AS n) s ON id = n WHEN MATCHED THEN UPDATE SET qty = 77"),
    ("SELECT id, qty FROM item_view ORDER BY id", "UPDATE item SET qty = qty + 1 WHERE id = 1"),
    ("SELECT count(*) FROM seen", "UPDATE watched SET qty = qty + 1"),
    ("SELECT count(*) FROM part", "DELETE FROM item WHERE id = 5"),
    ("SELECT boss FROM worker", "DELETE FROM boss WHERE id = (SELECT min(id) FROM boss)"),
    ("SELECT item FROM part ORDER BY 1", "UPDATE item SET id = 50 WHERE id = 4"),
    ("SELECT id, note FROM parted ORDER BY id", "UPDATE parted_low SET note = 'new'"),
    ("SELECT note FROM parted_high", "UPDATE parted SET note = 'newer'"),
    ("SELECT id FROM parent ORDER BY id", "UPDATE child SET id = 22"),
    ("SELECT id FROM child", "UPDATE parent SET id = id + 100"),
    ("SELECT n FROM item_sum", "UPDATE item SET qty = qty + 1; REFRESH MATERIALIZED VIEW item_sum"),
    ("SELECT * FROM item ORDER BY id", "ALTER TABLE item ADD COLUMN more int DEFAULT 3"),
    ("SELECT * FROM gone", "ALTER TABLE gone RENAME TO left_behind; CREATE TABLE gone (id text)"),
    ("SELECT * FROM gone", "DROP TABLE gone"),
    ("SELECT count(*) FROM part", "TRUNCATE item CASCADE"),
]


def check_write(gate: Gate, cluster, reader: wire.Wire, writer: wire.Wire, read: str, write: str) -> bool:
    """Checks that `read` returns the primary's rows after `write`. Returns whether its result has changed."""
    before = warm_cache(reader, read)
    assert count_hits(gate, lambda: reader.query(read)) == 1, read
    # Each statement is sent separately. CALL and DO blocks are not split.
    for part in write.split("; ") if "CALL" not in write and "$$" not in write else [write]:
        writer.query(part)
    after = reader.query(read)
    with cluster.primary.session(dbname="written") as direct:
        if after.error:
            direct.fails(after.error["C"], read)
            return True
        wanted = [tuple(None if each is None else str(each) for each in row) for row in direct.rows(read)]
    assert after.rows == wanted, (read, write, after.rows, wanted)
    return after.rows != before.rows


def test_writes_invalidate_dependent_results(cluster):
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate, database="written") as reader, \
            connect_client(gate, database="written") as writer:
        for read, write in READS_AND_INVALIDATING_WRITES:
            if write.startswith("MERGE") and cluster.major < 15:
                continue
            assert check_write(gate, cluster, reader, writer, read, write), (read, write)
            # Repeat the check, now that pgtorii has looked up which tables the statement writes.
            if not reader.query(read).error:
                check_write(gate, cluster, reader, writer, read, write)


def test_writes_invalidate_results_for_all_instances_that_share_memcached(cluster):
    with memcached() as (shared, _), Gate(cluster, **CACHE_SETTINGS, **shared, weights=(1, 0)) as one, \
            Gate(cluster, **CACHE_SETTINGS, **shared) as two, \
            connect_client(one, database="shared") as reader, connect_client(two, database="shared") as writer:
        for read, write in READS_AND_INVALIDATING_WRITES:
            for _ in range(2):
                warm_cache(reader, read, one)
                writer.query(read)
                for part in write.split("; ") if "CALL" not in write and "$$" not in write else [write]:
                    writer.query(part)
                after = reader.query(read)
                wanted = query_primary(cluster, "shared", read)
                assert (after.rows, bool(after.error)) == (wanted.rows, bool(wanted.error)), (read, write)
                if after.error:
                    break


def test_instances_keep_sharing_results_after_ddl(cluster):
    with memcached() as (shared, _), Gate(cluster, **CACHE_SETTINGS, **shared) as one, \
            Gate(cluster, **CACHE_SETTINGS, **shared) as two, \
            connect_client(one) as first, connect_client(two) as second:
        assert not first.query("CREATE TABLE IF NOT EXISTS news (n int)").error
        cluster.wait_for_replay()
        warm_cache(second, "SELECT count(*) FROM item", two)  # makes the second instance look up the table
        warm_cache(first, READ_ITEMS, one)
        assert count_hits(two, lambda: second.query(READ_ITEMS)) == 1


def test_a_lagging_standby_puts_no_stale_rows_into_memcached(cluster):
    read = "SELECT note FROM parted_low"
    with memcached() as (shared, _), Gate(cluster, **CACHE_SETTINGS, **shared) as one, \
            Gate(cluster, **CACHE_SETTINGS, **shared) as two, \
            connect_client(one, database="shared") as reader, connect_client(two, database="shared") as writer:
        warm_cache(reader, read, one)
        with paused(*cluster.standbys):
            writer.query("UPDATE parted_low SET note = 'by the other one'")
            for _ in range(5):
                reader.query(read)  # may run on the standby
        cluster.wait_for_replay()
        for client in (reader, writer):
            assert {client.query(read).one for _ in range(10)} == {"by the other one"}


def query_primary(cluster, database: str, sql: str) -> wire.Answer:
    with wire.Wire(cluster.primary.port).log_in(user="postgres", database=database) as direct:
        return direct.query(sql)


def test_a_slow_or_stopped_memcached_blocks_no_client(cluster):
    with memcached() as (shared, process), \
            Gate(cluster, **CACHE_SETTINGS, **shared, limits={"memcached": None}) as gate, \
            connect_client(gate) as client:
        warm_cache(client, READ_ITEMS, gate)
        wanted = client.query(READ_ITEMS).rows
        with harness.stalled(process.pid):
            assert client.query(READ_ITEMS).rows == wanted
            assert client.query("UPDATE parent SET id = id").error is None
            assert gate.log.wait_for("memcached is not responding")
            assert client.query(READ_ITEMS).rows == wanted
        warm_cache(client, READ_ITEMS, gate)
        harness.kill_tree(process)
        for _ in range(3):
            assert client.query(READ_ITEMS).rows == wanted
            assert client.query("UPDATE parent SET id = id").error is None


def test_an_uncommitted_write_invalidates_nothing(cluster):
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as reader, connect_client(gate) as writer:
        read = "SELECT id FROM parent ORDER BY id"
        warm_cache(reader, read)
        writer.query("BEGIN")
        writer.query("UPDATE parent SET id = 7")
        assert count_hits(gate, lambda: reader.query(read)) == 1, "nothing is committed yet"
        assert writer.query(read).rows != reader.query(read).rows, "the writer sees its own write"
        writer.query("ROLLBACK")
        assert writer.query(read).rows == reader.query(read).rows


def test_a_table_is_not_cached_while_a_write_to_it_runs(cluster):
    """The server may commit the write at any moment before the client receives the reply."""
    read = "SELECT note FROM parted_high"
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as reader, connect_client(gate) as writer:
        writer.query("SET lock_timeout = 0")
        warm_cache(reader, read)
        with cluster.primary.session(dbname="own") as holder:
            holder.run("BEGIN; LOCK parted_high IN SHARE MODE")
            writer.send(query("UPDATE parted_high SET note = 'slow'"))
            cluster.primary.wait_for_backends("wait_event = 'relation'")
            assert count_hits(gate, lambda: [reader.query(read) for _ in range(3)]) == 0
            harness.wait_until(lambda: reader.query(read) and "being_written" in misses_by_reason(gate),
                               "the reason is counted")
        assert writer.answer().tags == ["UPDATE 1"]
        assert reader.query(read).one == "slow"


def test_a_write_invalidates_results_after_its_client_has_disconnected(cluster):
    """pgtorii or the client closes the connection during the write, and the server still commits it."""
    read = "SELECT note FROM parted_low"

    def start_slow_write(client: wire.Wire, note: str) -> None:
        client.send(query(f"UPDATE parted_low SET note = '{note}' WHERE pg_sleep(1) IS NOT NULL"))
        harness.wait_until(lambda: cluster.primary.one("SELECT count(*) FROM pg_stat_activity WHERE query LIKE "
                                                       "'UPDATE parted_low%' AND state = 'active'"), "the write runs")

    with Gate(cluster, **CACHE_SETTINGS, **CONSOLE_SETTINGS) as gate, connect_client(gate) as writer:
        console = Console(gate)
        start_slow_write(writer, "after KILL")
        console.ask("KILL own")
        console.ask("RESUME own")
        with connect_client(gate) as reader:
            harness.wait_until(lambda: reader.query(read).one == "after KILL", "the write is committed")
            assert warm_cache(reader, read).one == "after KILL"
            with paused(*cluster.standbys):
                with connect_client(gate) as writer:
                    start_slow_write(writer, "after its client")
                harness.wait_until(lambda: query_primary(cluster, "own", read).one == "after its client", "it's done")
                for _ in range(5):
                    reader.query(read)
            cluster.wait_for_replay()
            assert {reader.query(read).one for _ in range(5)} == {"after its client"}


def test_a_transaction_keeps_its_snapshot(cluster):
    read = "SELECT note FROM parted_low"
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as old, connect_client(gate) as other:
        before = warm_cache(other, read).one
        for sql in ("BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT count(*) FROM gone"):
            old.query(sql)
        other.query("UPDATE parted_low SET note = 'after the snapshot'")
        assert warm_cache(other, read).one == "after the snapshot"
        assert old.query(read).one == before
        old.query("COMMIT")
        assert old.query(read).one == "after the snapshot"


def test_a_lagging_standby_puts_no_stale_rows_into_the_cache(cluster):
    with Gate(cluster, memory_cache_enabled="on") as gate, connect_client(gate) as reader, \
            connect_client(gate) as writer:
        read = "SELECT note FROM parted_low"
        warm_cache(reader, read)
        with paused(*cluster.standbys):
            writer.query("UPDATE parted_low SET note = 'not replayed'")
            old = [reader.query(read).one for _ in range(5)]
            assert "not replayed" not in old, "reads go to the standby, which lacks the write"
        cluster.wait_for_replay()
        for _ in range(20):
            assert reader.query(read).one == "not replayed"
        assert warm_cache(reader, read).one == "not replayed"


# Which results are cached, and which sessions share them -------------------------------------------------------------

def test_explain_route_reports_why_a_read_is_not_cached(cluster):
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as client:
        client.query("CREATE TEMP TABLE own (id int)")
        rows = [("SELECT * FROM cart", "unlogged"), ("SELECT word FROM secret", "row security"),
                ("SELECT now()", "depends on the time"), ("SELECT current_user", "depends on the time"),
                ("SELECT 'today'::date", "depends on the time"),
                ("SELECT txid_current_if_assigned()", "read-only SELECT"),
                ("SELECT count(*) FROM pg_class", "system catalog"), ("SELECT id FROM item FOR SHARE", "locks rows"),
                ("/*NO QUERY CACHE*/ SELECT id FROM item", "comment"), ("SELECT touch(1)", "read-only SELECT")]
        for sql, reason in rows:
            text = cache_status(client, sql)
            assert reason in text or "session has state" in text, (sql, text)
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as client:
        for sql, reason in rows[:-1]:
            text = cache_status(client, sql)
            assert reason in text, (sql, text)
        assert cache_status(client, "SELECT * FROM item") in ("its result may be cached", "its result is in the cache")


def test_a_relative_time_is_not_cached_however_it_is_spelled(cluster):
    hidden = [r"E'\x6eow'", r"E'\156ow'", r"E'\556ow'", r"e'n\u006fw'", r"E'no\U00000077'", r"E'\u0020n\ow'",
              r"U&'\006eow'", r"u&'n\+00006fw'", "U&'!006eow' UESCAPE '!'", "'n'\n'ow'", "'no' -- '\n'w'",
              "E'n'\n'\\x6fw'", "U&'\\00'\n'6eow'"]
    times = [f"{each}::timestamptz" for each in hidden] + [
        r"'{n\ow}'::timestamptz[]", """'[n"o"w,)'::tstzrange""", "timestamptz'n'\n'ow'"]
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as client:
        warm_cache(client, "SELECT E'\\x32020-01-01'::timestamptz, 'no'\n'where' FROM item LIMIT 1")
        for each in times:
            sql = f"SELECT {each} FROM item LIMIT 1"
            assert len({client.query(sql).one for _ in range(10)}) == 10, sql
            assert "depends on the time" in cache_status(client, sql), sql


def test_results_are_not_shared_across_roles_or_search_paths(cluster):
    """Each session sends a statement whose result another session has put into the cache."""
    read = "SELECT name, qty FROM item ORDER BY id"
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as first:
        warm_cache(first, read)
        wanted = first.query(read).rows
        for setting in ("SET search_path = shop", "SET ROLE ann", "SET SESSION AUTHORIZATION bob"):
            with connect_client(gate) as other:
                other.query(setting)
                got = other.query(read).rows
                assert (got != wanted) == ("search_path" in setting), setting
        first.query("REVOKE ALL ON item FROM PUBLIC")
        with connect_client(gate, user="ann") as ann:
            assert ann.query(read).error["C"] == "42501"
        with connect_client(gate) as other:
            other.query("SET ROLE ann")
            assert other.query(read).error["C"] == "42501"
        first.query("GRANT ALL ON item TO PUBLIC")


def test_revoking_a_role_invalidates_results_in_all_databases(cluster):
    cluster.primary.run("CREATE ROLE readers; GRANT readers TO bob")
    read = "SELECT id FROM kept"
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as owner, \
            connect_client(gate, user="bob") as bob, \
            connect_client(gate, database="postgres") as elsewhere:
        for sql in ("CREATE TABLE kept (id int)", "GRANT SELECT ON kept TO readers"):
            owner.query(sql)
        cluster.wait_for_replay()
        assert not warm_cache(bob, read).error
        assert not elsewhere.query("REVOKE readers FROM bob").error
        assert bob.query(read).error["C"] == "42501"


def test_a_writing_function_in_read_only_function_list_invalidates_results(cluster):
    with Gate(cluster, **CACHE_SETTINGS, read_only_function_list="touch", weights=(1, 0)) as gate, \
            connect_client(gate) as reader, connect_client(gate) as writer:
        before = warm_cache(reader, READ_ITEMS).rows
        assert not writer.query("SELECT touch(1)").error
        assert reader.query(READ_ITEMS).rows != before


def test_cached_results_depend_on_output_settings(cluster):
    read = "SELECT at, day, raw, part FROM moments"
    settings = ["SET TimeZone = 'Asia/Tokyo'", "SET DateStyle = 'German'", "SET bytea_output = 'escape'",
                "SET extra_float_digits = 0", "SET client_encoding = 'LATIN1'"]
    with Gate(cluster, **CACHE_SETTINGS) as gate:
        with connect_client(gate) as first:
            warm_cache(first, read)
        for setting in settings:
            with connect_client(gate) as through, \
                    wire.Wire(cluster.primary.port).log_in(user="postgres", database="own") as direct:
                for _ in range(2):
                    for client in (through, direct):
                        client.query(setting)
                    assert through.query(read).rows == direct.query(read).rows, setting
                    for client in (through, direct):
                        client.query("BEGIN")
                        client.query("SET LOCAL TimeZone = 'America/New_York'")
                    assert through.query(read).rows == direct.query(read).rows, setting
                    for client in (through, direct):
                        client.query("ROLLBACK")


def run_interleaved(ports: list[int], steps: list[tuple[int, bytes]]) -> list:
    """Runs the (client index, request) steps with two sessions on each port. Returns the replies for each port."""
    found = []
    for port in ports:
        clients = [wire.Wire(port).log_in(user="postgres", database="own") for _ in range(2)]
        found.append([clients[i].send(request).answer().messages for i, request in steps])
        for client in clients:
            client.close()
    return found


@contextlib.contextmanager
def other_search_path(cluster):
    """Changes bob's default search_path, which applies only to new server connections."""
    alter = "ALTER ROLE bob IN DATABASE own"
    with cluster.primary.session(dbname="own") as direct:
        direct.run(f"{alter} SET search_path TO shop")
        cluster.wait_for_replay()
        try:
            yield
        finally:
            direct.run(f"{alter} RESET search_path")
            cluster.wait_for_replay()


def test_cached_results_follow_the_defaults_of_the_server_connection(cluster):
    """A connection keeps the ALTER ROLE and ALTER DATABASE defaults that were in effect at its login."""
    read = "SELECT name FROM item WHERE id = 1"
    for mode in ("session", "transaction"):
        with Gate(cluster, **CACHE_SETTINGS, pool_mode=mode, connection_cache="off") as gate, \
                connect_client(gate, user="bob") as old:
            wanted = warm_cache(old, read).one
            with other_search_path(cluster), connect_client(gate, user="bob") as new:
                old.query("BEGIN")  # keeps the new client from getting this server connection
                for _ in range(4):
                    assert new.query(read).one == "of the shop", mode
                    assert old.query(read).one == wanted, mode


def test_cached_results_follow_new_defaults_after_reconnect(cluster):
    read = "SELECT name FROM item WHERE id = 1"
    for mode in ("session", "transaction"):
        # In a larger pool, a client might get a new connection while another worker thread keeps the old one idle.
        with Gate(cluster, **CACHE_SETTINGS, **CONSOLE_SETTINGS | {"pool_mode": mode}, num_init_children=1) as gate:
            with connect_client(gate, user="bob") as client:
                before = warm_cache(client, read).one
            with other_search_path(cluster):
                with connect_client(gate, user="bob") as client:
                    assert client.query(read).one == before, "its connection is an old one"
                Console(gate).ask("RECONNECT")
                with connect_client(gate, user="bob") as client:
                    assert {client.query(read).one for _ in range(4)} == {"of the shop"}, mode


def test_cached_results_respect_hidden_session_state(cluster):
    """Covers settings that code changes, constants parsed under earlier settings, and statements whose Parse was
    answered from the cache."""
    dated = parse("SELECT '02/03/2020'::date - day FROM moments", "s")
    run = bind(statement="s") + execute() + SYNC
    european = query("SET DateStyle = 'ISO, DMY'")
    typed = [parse("SELECT $1 FROM item", types=(kind,)) + BINARY_BIND + execute() + SYNC for kind in (23, 25)]
    scripts = [
        [(0, query(READ_ITEMS)), (1, query("SELECT set_config('search_path', 'sh' || 'op', false)")),
         (1, query(READ_ITEMS))],
        [(0, query(READ_ITEMS)), (1, query("DO $$ BEGIN SET search_path = shop; END $$")), (1, query(READ_ITEMS))],
        [(0, dated + SYNC), (0, european), (1, european), (1, dated + run), (1, run), (0, run), (0, run)],
        [(0, typed[0]), (0, typed[0]), (1, typed[1]), (1, typed[0])],
        [(0, parse(READ_ITEMS) + SYNC), (0, query(READ_ITEMS)), (0, bind() + execute() + SYNC)],
        [(0, query("SELECT now() IS NULL")), (0, query("BEGIN")), (0, query(READ_ITEMS)),
         (0, query("BEGIN ISOLATION LEVEL REPEATABLE READ")), (0, query("ROLLBACK"))],
        [(0, parse(READ_ITEMS, "s") + run), (1, parse(READ_ITEMS, "s") + run), (1, query("UPDATE item SET qty = qty")),
         (1, run)],
    ]
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as client:
        for script in scripts:
            warm_cache(client, READ_ITEMS)
            for _ in range(3):
                wanted, got = run_interleaved([cluster.primary.port, gate.port], script)
                assert got == wanted, (script, got, wanted)


# The protocol --------------------------------------------------------------------------------------------------------

BINARY_BIND = wire.message(b"B", b"\0\0" + b"\0\0" + b"\0\1\0\0\0\x014" + b"\0\1\0\1")  # '4', answered in binary


ITEMS_BELOW = "SELECT id, qty FROM item WHERE id < $1 ORDER BY id"


def similar_requests() -> list[bytes]:
    """Returns different requests for the same read, and similar requests that must not get its cached result."""
    return [query(READ_ITEMS), parse(ITEMS_BELOW) + bind("4") + describe_portal() + execute() + SYNC,
            parse(ITEMS_BELOW) + bind("4") + execute() + SYNC,
            parse(ITEMS_BELOW, types=(20,)) + bind("4") + describe_portal() + execute() + SYNC,
            parse(ITEMS_BELOW) + BINARY_BIND + describe_portal() + execute() + SYNC,
            parse(ITEMS_BELOW, types=(23,)) + BINARY_BIND + execute() + SYNC,
            parse(ITEMS_BELOW) + describe_statement() + SYNC,
            bind("3") + describe_portal() + execute() + SYNC,
            parse(ITEMS_BELOW) + bind("4") + execute(rows=2) + SYNC,
            parse(ITEMS_BELOW) + bind("4") + execute(rows=2) + execute() + SYNC,
            parse(ITEMS_BELOW) + bind("4") + execute() + execute() + SYNC,
            parse(ITEMS_BELOW) + bind("4") + execute() + bind("3") + execute() + SYNC,
            parse(ITEMS_BELOW) + bind("3") + bind("4", portal="q") + execute() + SYNC,
            parse("SELECT nothing FROM item", "t") + parse(ITEMS_BELOW) + bind("4") + execute() + SYNC,
            parse(ITEMS_BELOW) + bind("x") + execute() + SYNC,
            close_statement("s") + parse(ITEMS_BELOW, "s") + SYNC, bind("4", statement="s") + execute() + SYNC,
            bind("4", statement="s") + describe_portal() + execute() + SYNC,
            bind("4", statement="s", portal="p") + execute("p") + SYNC, execute("p") + SYNC,
            bind("4", statement="s", portal="p") + execute("q") + SYNC,
            parse("SELECT nothing FROM item", "t") + bind("4", statement="s") + execute() + SYNC,
            query("BEGIN"), query(READ_ITEMS), bind("4", statement="s") + execute() + SYNC,
            bind("4", statement="s", portal="p") + execute("p") + SYNC, execute("p") + SYNC, query("COMMIT"),
            query("SELECT 1 / 0 FROM item"), query("SELECT 1 / 0 FROM item"), query(READ_ITEMS)]


def test_cached_replies_are_identical_to_those_of_a_server(cluster):
    """Before each request outside a transaction, a read that it could be mistaken for is put into the cache."""
    known = parse(ITEMS_BELOW) + bind("4") + describe_portal() + execute() + SYNC
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as through, \
            wire.Wire(cluster.primary.port).log_in(user="postgres", database="own") as direct:
        warm_cache(through, READ_ITEMS)
        before = total_hits(gate)
        in_transaction = False
        for iteration in range(4):
            for request in similar_requests():
                for each in [request] if in_transaction else [known, known, request]:
                    wanted, got = direct.send(each).answer(), through.send(each).answer()
                    assert got.messages == wanted.messages, (iteration, each, got.messages, wanted.messages)
                in_transaction = got.messages[-1].body != b"I"
        assert total_hits(gate) - before > 100


def test_a_pipeline_gets_its_answers_in_order(cluster):
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as client:
        warm_cache(client, READ_ITEMS)
        client.query("CREATE TABLE IF NOT EXISTS filled (n int)")
        cluster.wait_for_replay()
        client.query("SELECT count(*) FROM filled")
        for number in range(1, 50):
            client.send(query(READ_ITEMS), query(f"INSERT INTO filled VALUES ({number})"),
                        query("SELECT count(*) FROM filled"), query(READ_ITEMS))
            answers = [client.answer() for _ in range(4)]
            assert answers[2].one == str(number)
            assert answers[0].rows == answers[3].rows


# Bounds --------------------------------------------------------------------------------------------------------------

def test_the_size_and_age_of_results_are_limited(cluster):
    with Gate(cluster, **CACHE_SETTINGS, memqcache_maxcache=2000, memqcache_cache_block_size=10_000,
              memqcache_total_size=100_000, memqcache_expire=1) as gate, connect_client(gate) as client:
        warm_cache(client, READ_ITEMS)
        assert "larger" not in cache_status(client, READ_ITEMS)
        long = "SELECT repeat('x', 3000) FROM item"
        for _ in range(5):
            client.query(long)
        assert count_hits(gate, lambda: client.query(long)) == 0
        for number in range(300):
            for _ in range(2):
                client.query(f"SELECT {number}, repeat('y', 100) FROM item")
        columns = dict(zip(("hits", "selects", "ratio", "hash", "used", "entries", "size", "free", "fragments"),
                           gate.session().rows("SHOW POOL_CACHE")[0], strict=True))
        assert int(columns["size"]) <= 100_000 and int(columns["entries"]) > 10
        warm_cache(client, READ_ITEMS)
        with cluster.primary.session(dbname="own") as direct:
            direct.run("UPDATE item SET name = 'written round pgtorii' WHERE id = 1")
        harness.wait_until(lambda: client.query(READ_ITEMS).rows[0][1] == "written round pgtorii",
                           "the old result expires")


def test_set_cache_delete_removes_a_result(cluster):
    with Gate(cluster, **CACHE_SETTINGS) as gate, connect_client(gate) as client:
        warm_cache(client, READ_ITEMS)
        answer = client.query(f"PGPOOL SET CACHE DELETE '{READ_ITEMS}'")
        assert answer.tags == ["SET"] and answer.notices[0]["M"] == f'query cache deleted. query: "{READ_ITEMS}"'
        answer = client.query(f"PGPOOL SET CACHE DELETE '{READ_ITEMS}'")
        assert answer.notices[0]["M"] == f'query cache does not exist for query: "{READ_ITEMS}"'
        assert count_hits(gate, lambda: client.query(READ_ITEMS)) == 0
        assert count_hits(gate, lambda: client.query(READ_ITEMS)) == 1


# Random sessions -----------------------------------------------------------------------------------------------------

READS = [READ_ITEMS, READ_ITEMS, "SELECT sum(qty) FROM item", "SELECT id, item FROM part ORDER BY id",
         "SELECT count(*) FROM seen", "SELECT id, note FROM parted ORDER BY id", "SELECT id, note FROM parted_low",
         "SELECT id FROM parent ORDER BY id", "SELECT id FROM child ORDER BY id", "SELECT id, qty FROM item_view",
         "SELECT n FROM item_sum", "SELECT owner, word FROM secret ORDER BY 1",
         "SELECT at, day, raw, part FROM moments",
         "SELECT name FROM item i JOIN part p ON p.item = i.id ORDER BY 1", "SELECT * FROM extra ORDER BY 1",
         "SELECT current_user, count(*) FROM item", "SELECT '02/03/2020'::date, count(*) FROM item", "SELECT 1",
         "SELECT count(*) FROM item WHERE name = current_setting('own.word', true)", "SELECT qty / (qty - 3) FROM item"]
WRITE_TEMPLATES = ["UPDATE item SET qty = qty + 1 WHERE id = {}", "UPDATE item SET name = 'word' WHERE id = {}",
                   "DELETE FROM item WHERE id = {}", "INSERT INTO item VALUES ({}, 'new', 3)",
                   "INSERT INTO part VALUES ({0}, {0})", "UPDATE parted SET note = note || 'x'",
                   "UPDATE parted_low SET note = 'plain'", "UPDATE child SET id = id + {}",
                   "UPDATE parent SET id = id - {}",
                   "SELECT touch({})", "CALL bump()", "DO $$ BEGIN UPDATE item SET qty = {}; END $$",
                   "INSERT INTO secret VALUES (current_user, 'word {}')",
                   "UPDATE item SET qty = 1 / (qty - {})", "SELECT 1; UPDATE item SET qty = {}; SELECT 1 / 0"]
DDL = ["REFRESH MATERIALIZED VIEW item_sum", "CREATE TABLE extra (n int)", "DROP TABLE extra",
       "ALTER TABLE extra ADD COLUMN m int", "CREATE VIEW extra AS SELECT id FROM item", "DROP VIEW extra",
       "TRUNCATE seen", "TRUNCATE item CASCADE",
       "ALTER TABLE secret DISABLE ROW LEVEL SECURITY", "ALTER TABLE secret ENABLE ROW LEVEL SECURITY",
       "REVOKE SELECT ON item FROM PUBLIC", "GRANT SELECT ON item TO PUBLIC", "INSERT INTO extra VALUES (4)",
       "CREATE TABLE shop.extra (n text)", "DROP TABLE shop.extra",
       "CREATE OR REPLACE VIEW item_view AS SELECT id, qty + 1 AS qty FROM item",
       "CREATE OR REPLACE VIEW item_view AS SELECT id, qty FROM item"]
SESSION_STATE_CHANGES = ["SET search_path = shop, public", "RESET search_path", "SET ROLE ann", "SET ROLE bob",
                         "RESET ROLE",
                         "SET TimeZone = 'Asia/Tokyo'", "RESET TimeZone", "SET DateStyle = 'SQL, DMY'", "RESET ALL",
                         "DISCARD ALL",
                         "SET own.word = 'word'", "SELECT set_config('own.word', 'new', false)", "SET LOCAL ROLE ann",
                         "SET bytea_output = 'escape'", "CREATE TEMP TABLE part (id int, item int)", "DISCARD TEMP",
                         "SET SESSION AUTHORIZATION bob", "RESET SESSION AUTHORIZATION", "SET row_security = off"]
TRANSACTION_CONTROL = ["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT a", "ROLLBACK TO a", "RELEASE a", "COMMIT AND CHAIN",
                       "BEGIN ISOLATION LEVEL REPEATABLE READ", "BEGIN READ ONLY"]


def random_request(rng: random.Random, reads: list[str], read_bias: float, status: str, may_lock: bool) -> bytes:
    """Returns a random request. `may_lock` allows DDL, and requires that no session is in a transaction, because a
    cached read neither takes locks nor waits for them. A higher `read_bias` makes reads more frequent."""
    kind = rng.random()
    if status != "I" and kind < 0.3 or kind < 0.04:
        return query(rng.choice(TRANSACTION_CONTROL))
    kind *= 1 - read_bias
    if kind < 0.82:
        sql = rng.choice(reads)
        if rng.random() < 0.6:
            return query(sql)
        if rng.random() < 0.5:
            return parse(sql) + bind() + rng.choice((b"", describe_portal())) + execute() + SYNC
        name = f"s{READS.index(sql)}"
        return rng.choice((close_statement(name) + parse(sql, name), b"")) + bind(statement=name) + execute() + SYNC
    if kind < 0.92:
        sql = rng.choice(WRITE_TEMPLATES).format(rng.randint(1, 6))
        return query(sql) if ";" in sql or rng.random() < 0.6 else parse(sql) + bind() + execute() + SYNC
    if kind < 0.95 and may_lock:
        frame = rng.choice(("{}", "{}", "BEGIN; {}; ROLLBACK", "BEGIN; {}; COMMIT"))
        return query(frame.format(rng.choice(DDL)))
    return query(rng.choice(SESSION_STATE_CHANGES))


def check_random_script(gate: Gate, cluster, seed: int) -> None:
    """Runs a random script of three sessions directly and through pgtorii, and compares the replies."""
    rng = random.Random(seed)
    pairs = [(wire.Wire(cluster.primary.port).log_in(database="direct", user=user),
              connect_client(gate, database="through", user=user))
             for user in ("postgres", "postgres", "ann")]
    statuses, script = ["I"] * len(pairs), []
    reads, read_bias = rng.sample(READS, rng.choice((1, 4))), rng.choice((0, 0.13))
    for _ in range(100):
        i = rng.randrange(len(pairs))
        request = random_request(rng, reads, read_bias, statuses[i], all(each == "I" for each in statuses))
        script.append((i, request))
        wanted, got = ([replies.comparable(each) for each in side.send(request).answer().messages] for side in pairs[i])
        text = "\n  ".join(map(str, script))
        assert got == wanted, f"seed {seed}\n  {text}\n  wanted {wanted}\n  got    {got}"
        statuses[i] = wanted[-1].body.decode()
    for pair in pairs:
        for client in pair:
            client.close()


def test_random_sessions_match_a_direct_connection(cluster):
    for pool_mode in ("session", "transaction", "memcached"):
        with contextlib.ExitStack() as stack:
            settings = stack.enter_context(memcached())[0] if pool_mode == "memcached" else {"pool_mode": pool_mode}
            gate = stack.enter_context(Gate(cluster, **CACHE_SETTINGS, **settings, causal_reads_poll=1))
            for seed in range(FIRST_SEED, FIRST_SEED + RANDOM_SCRIPT_COUNT // (4 if Gate.sanitizer else 1)):
                check_random_script(gate, cluster, seed)
            found = gate.session().rows("SHOW POOL_CACHE")[0]
            print(f"{pool_mode}: {found[0]} hits, other reads: {misses_by_reason(gate)}")
            assert int(found[0]) > RANDOM_SCRIPT_COUNT / 4


def test_concurrent_readers_get_no_stale_rows(cluster):
    """A read sees every write that was committed before it began."""
    with Gate(cluster, **CACHE_SETTINGS) as gate:
        with connect_client(gate) as client:
            client.query("CREATE TABLE IF NOT EXISTS ticks (n int); TRUNCATE ticks; INSERT INTO ticks VALUES (0)")
            cluster.wait_for_replay()
            warm_cache(client, "SELECT n FROM ticks")
        committed, done, wrong = [0], threading.Event(), []

        def write():
            with connect_client(gate) as writer:
                while committed[0] < 120:
                    answer = writer.query(f"UPDATE ticks SET n = {committed[0] + 1}")
                    assert not answer.error
                    committed[0] += 1
                    time.sleep(0.02)
            done.set()

        def read():
            with connect_client(gate) as reader:
                while not done.is_set():
                    least = committed[0]
                    got = int(reader.query("SELECT n FROM ticks").one)
                    if got < least:
                        wrong.append((least, got))

        harness.run_in_parallel(write, read, read, read)
        assert not wrong, wrong[:5]
        print(f"{committed[0]} writes, {total_hits(gate)} hits, other reads: {misses_by_reason(gate)}")
        assert committed[0] > 30 and total_hits(gate) > 100
