"""Unusual driver behavior, compared with a direct connection in session and transaction pooling: large function calls,
malformed messages, requests without a Sync, and prepared statements that functions execute."""

import os
import struct
import time
from pathlib import Path

import psycopg2

import wire
from gate import Gate
from wire import FLUSH, SYNC, bind, close_statement, describe_statement, execute, message, parse

STANDBYS = 1
SMALL_POOL = {"pool_mode": "transaction", "num_init_children": 2, "max_pool": 1}
LIST_PREPARED = "SELECT name FROM pg_prepared_statements ORDER BY prepare_time"


def prepare(cluster):
    cluster.primary.run(
        "CREATE TABLE place (id serial PRIMARY KEY, name text); INSERT INTO place (name) VALUES ('here');"
        "CREATE FUNCTION by_name(name text) RETURNS text VOLATILE LANGUAGE plpgsql AS $$ "
        "DECLARE found text; BEGIN EXECUTE 'EXECUTE ' || name INTO found; RETURN found; END $$")
    cluster.wait_for_replay()


def in_both_pool_modes(cluster, check):
    for mode in ({}, SMALL_POOL):
        with Gate(cluster, **mode) as gate:
            check(gate)


def direct_client(cluster) -> wire.Wire:
    return wire.Wire(cluster.primary.port).log_in(user="postgres", database="postgres")


def use_connections(gate, *others: wire.Wire) -> None:
    """Makes other sessions use the server connections, so that none is in the state that its last user left."""
    for each in others:
        assert each.query("SELECT count(*) FROM place").one == "1"
        assert each.query("SELECT name FROM place FOR UPDATE").one == "here"


def test_a_large_object_is_written_in_one_call(cluster):
    def check(gate):
        connection = psycopg2.connect(**gate.parameters())
        for size in (70_000, 300_000, 3_000_000):
            large = connection.lobject(0, "wb")
            assert large.write(b"x" * size) == size
            assert large.seek(0) == 0 and large.read() == b"x" * size
            large.unlink()
            connection.commit()
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        connection.close()
    in_both_pool_modes(cluster, check)


def test_large_objects_do_not_pin_the_session(cluster):
    """Large object descriptors are closed at the end of their transaction."""
    with Gate(cluster, **{**SMALL_POOL, "num_init_children": 1}) as gate, gate.session() as other:
        connection = psycopg2.connect(**gate.parameters())
        large = connection.lobject(0, "wb")
        large.write(b"x")
        connection.commit()
        assert other.one("SELECT 1") == 1
        large.unlink()
        connection.close()


def test_a_long_function_call_fails_as_on_a_direct_connection(cluster):
    def check(gate):
        with gate.wire() as client, direct_client(cluster) as server:
            call = wire.function_call(999_999_999, "x" * 200_000)
            assert client.ask(call).error == server.ask(call).error
            assert client.query("SELECT 1").one == "1"
            # The call is skipped after an error in the same request.
            assert client.ask(parse("SELEC") + call + SYNC).kinds == "EZ"
            assert client.query("SELECT 1").one == "1"
    in_both_pool_modes(cluster, check)


def test_malformed_messages_get_the_error_of_the_server(cluster):
    named = parse("SELECT name FROM place WHERE id = $1", "one")
    one_value = bind("1", statement="one")
    broken = {
        "too few values": bind(statement="one"),
        "too many values": bind("1", "2", statement="one"),
        "a value that is cut off": one_value[:1] + struct.pack("!I", len(one_value) - 4 - 1) + one_value[5:-4],
        "bytes behind the end": message(b"B", one_value[5:] + b"more"),
        "no end of a name": message(b"B", b"portal"),
        "Close of an unknown kind": message(b"C", b"x" + wire.cstr("one")),
        "Describe of an unknown kind": message(b"D", b"x" + wire.cstr("one")),
        "Execute without a number": message(b"E", wire.cstr("")),
        "Parse without types": message(b"P", wire.cstr("two") + wire.cstr("SELECT 1")),
    }

    def check(gate):
        for case, bad in broken.items():
            with gate.wire() as client, direct_client(cluster) as server:
                for each in (client, server):
                    assert each.ask(named + SYNC).kinds == "1Z"
                    each.send(bad + SYNC)
                got, wanted = client.answer(), server.answer()
                assert got.kinds == wanted.kinds == "EZ", case
                assert {k: got.error[k] for k in "SCMR"} == {k: wanted.error[k] for k in "SCMR"}, case
                assert wanted.error["C"] == "08P01", case
                assert client.ask(one_value + execute() + SYNC).rows == [("here",)], case
    in_both_pool_modes(cluster, check)


def test_a_client_that_pauses_in_a_long_row_gets_its_rest(cluster):
    """The server buffers the end of the row until it receives Flush or Sync."""
    rows = "SELECT repeat('x', 21000) FROM place, generate_series(1, 3)"

    def check(gate):
        with gate.wire() as client:
            client.send(parse(rows) + bind() + execute())
            assert client.read().kind == "1"
            time.sleep(1)
            answer = client.ask(parse("SELECT 2") + bind() + execute() + SYNC)
            assert [len(each) for each, in answer.rows] == [21000] * 3 + [1]
    in_both_pool_modes(cluster, check)


def test_an_error_is_delivered_before_the_client_sends_sync(cluster):
    """A client may wait for the error before it sends anything else."""
    def check(gate):
        with gate.wire() as client:
            for start in ("SELECT name FROM place", "INSERT INTO place (name) VALUES ('new')"):
                client.send(parse(start) + bind() + execute())
                client.send(parse("SELECT 1/0") + bind() + execute())
                assert client.answer(until="E").error["C"] == "22012"
                assert client.ask(parse("SELECT 1") + SYNC).kinds == "Z"
                assert client.query("SELECT count(*) FROM place").one == "1"
            client.send(parse("SELECT name FROM place") + bind() + execute() + FLUSH)
            assert client.answer(until="C").rows == [("here",)]
            client.send(parse("SELEC"))
            assert client.answer(until="E").error["C"] == "42601"
            assert client.ask(SYNC).kinds == "Z"
    in_both_pool_modes(cluster, check)


def test_a_changed_result_type_gives_the_error_that_drivers_recognize(cluster):
    """pgjdbc, asyncpg, postgres.js and Rails prepare again when the error's routine is RevalidateCachedQuery."""
    def check(gate):
        with gate.wire() as client, gate.wire() as other, direct_client(cluster) as server:
            server.query("CREATE TABLE growing (a int)")
            both = (client, server)
            for each in both:
                assert each.ask(parse("SELECT * FROM growing", "all") + describe_statement("all") + SYNC).error is None
            use_connections(gate, other)
            server.query("ALTER TABLE growing ADD b int")
            cluster.wait_for_replay()
            got, wanted = (each.ask(bind(statement="all") + execute() + SYNC).error for each in both)
            assert {k: got[k] for k in "SCMFR"} == {k: wanted[k] for k in "SCMFR"}
            assert wanted["R"] == "RevalidateCachedQuery"
            for each in both:
                assert each.ask(close_statement("all") + parse("SELECT * FROM growing", "all") + bind(statement="all") +
                                execute() + SYNC).error is None
            server.query("DROP TABLE growing")
    in_both_pool_modes(cluster, check)


def with_each_connection(first: wire.Wire, second: wire.Wire):
    """Yields twice. Each time, a transaction holds one of the two server connections and the other is free."""
    first.query("BEGIN")
    second.query("BEGIN")
    first.query("COMMIT")
    yield
    first.query("BEGIN")
    second.query("COMMIT")
    yield
    first.query("COMMIT")


def test_a_changed_result_type_does_not_affect_a_session_that_prepares_later(cluster):
    """Another session has prepared the same statement on each server connection before the ALTER TABLE."""
    requests = (bind(statement="all") + execute(), bind(statement="all") + wire.describe_portal() + execute(),
                describe_statement("all") + bind(statement="all") + execute())
    prepared = parse("SELECT * FROM growing", "all") + describe_statement("all") + SYNC
    for request in requests:
        with Gate(cluster, **SMALL_POOL, worker_threads=1, weights=(1, 0)) as gate, direct_client(cluster) as server:
            server.query("CREATE TABLE growing (a int)")
            with gate.wire() as older, gate.wire() as client, gate.wire() as first, gate.wire() as second:
                assert older.ask(prepared).error is None
                for _ in with_each_connection(first, second):
                    assert older.ask(request + SYNC).error is None
                server.query("ALTER TABLE growing ADD b int; INSERT INTO growing VALUES (1, 2)")
                assert client.ask(prepared).error is None
                for _ in with_each_connection(first, second):
                    assert client.ask(request + SYNC).rows == [("1", "2")]
            server.query("DROP TABLE growing")


def test_an_error_of_a_statement_that_is_prepared_again_has_all_its_fields(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, gate.wire() as client, gate.wire() as other, \
            direct_client(cluster) as server:
        server.query("CREATE TABLE fading (a int)")
        for each in (client, server):
            assert each.ask(parse("SELECT a FROM fading", "all") + describe_statement("all") + SYNC).error is None
        use_connections(gate, other)
        server.query("DROP TABLE fading")
        cluster.wait_for_replay()
        got, wanted = (each.ask(bind(statement="all") + execute() + SYNC).error for each in (client, server))
        assert {k: got[k] for k in "SCMPFR"} == {k: wanted[k] for k in "SCMPFR"}


def test_dynamic_sql_finds_the_sessions_prepared_statement(cluster):
    """A function runs the EXECUTE, so the client's own statement does not refer to the prepared statement."""
    calls = ("SELECT by_name('q1')", "SELECT by_name('q1') FROM place",
             "DO $$ DECLARE a text; BEGIN EXECUTE 'EXECUTE q1' INTO a; IF a <> 'mine' THEN RAISE 'it is %', a; END IF;"
             " END $$")

    def check(gate):
        with gate.wire() as client, gate.wire() as other:
            other.query("PREPARE q1 AS SELECT 'another session''s'")
            assert client.query("PREPARE q1 AS SELECT 'mine'").error is None
            for call in calls:
                use_connections(gate, other)
                assert other.query("EXECUTE q1").one == "another session's"
                assert client.query(call).error is None, call
                use_connections(gate, other)
                assert other.query("EXECUTE q1").one == "another session's"
                assert client.ask(wire.ask(call)).error is None, call
            for call in calls[:2]:
                assert client.query(call).rows == client.ask(wire.ask(call)).rows == [("mine",)]
            # A session that has not prepared q1 does not find that of the connection's previous user.
            with gate.wire() as third:
                for call in calls:
                    assert third.query(call).error["C"] == "26000", call
                    assert third.ask(wire.ask(call)).error["C"] == "26000", call
    in_both_pool_modes(cluster, check)


def test_deallocate_all_prepares_no_statement_again(cluster):
    """Not even the unnamed statement is prepared again: that would fail here, because its table is gone."""
    def check(gate):
        with gate.wire() as client, gate.wire() as other:
            client.query("CREATE TABLE fading (a int)")
            assert client.ask(parse("SELECT a FROM fading") + SYNC).error is None
            other.query("DROP TABLE fading")
            use_connections(gate, other)
            assert client.ask(parse("DEALLOCATE ALL", "s") + bind(statement="s") + execute() + SYNC).kinds == "12CZ"
    in_both_pool_modes(cluster, check)


def test_a_portal_of_a_standby_outlives_a_savepoint(cluster):
    """pgjdbc sets savepoints between fetches from a portal, with a fetch size and autosave=always."""
    rows = parse("SELECT number FROM generate_series(1, 5) number, place", "s") + bind(statement="s", portal="p")

    def check(gate):
        with gate.wire() as client:
            client.query("BEGIN")
            assert client.ask(rows + execute("p", 2) + SYNC).rows == [("1",), ("2",)]
            client.query("SAVEPOINT a")
            assert client.ask(execute("p", 1) + SYNC).rows == [("3",)]
            assert client.query("SELECT 1/0").status == "E"
            assert client.query("ROLLBACK TO a").status == "T"
            assert client.ask(execute("p", 1) + SYNC).rows == [("4",)]
            client.query("COMMIT")
    in_both_pool_modes(cluster, check)


def cpu_time(gate) -> float:
    fields = Path(f"/proc/{gate.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def test_the_cpu_time_of_a_pipeline_grows_linearly(cluster):
    kinds = {
        "named statements": lambda i: parse("SELECT 1", f"s{i}") + FLUSH,
        "named portals": lambda i: bind(statement="s", portal=f"p{i}") + execute(f"p{i}") + FLUSH,
        "units with portals left open": lambda i: bind(statement="s", portal=f"p{i}") + execute(f"p{i}") + SYNC,
        "settings": lambda i: parse(f"SET LOCAL shop.tenant = '{i}'") + bind() + execute(),
        "savepoints": lambda _: parse("SAVEPOINT a") + bind() + execute(),
    }

    def pipeline_cpu_time(gate, make, count: int) -> float:
        with gate.wire() as client:
            assert client.ask(parse("SELECT 1", "s") + SYNC).error is None
            client.query("BEGIN")
            before = cpu_time(gate)
            client.exchange(b"".join(make(i) for i in range(count)) + SYNC + wire.query("SELECT 'the end'"))
            while client.answer().rows[-1:] != [("the end",)]:
                pass
            return cpu_time(gate) - before

    with Gate(cluster, **SMALL_POOL) as gate:
        for case, make in kinds.items():
            short, long = (pipeline_cpu_time(gate, make, count) for count in (1500, 6000))
            assert long < 8 * short + 0.3, f"{case}: {short} s, {long} s"


def test_prepared_statements_are_listed_in_their_order(cluster):
    names = [f"statement {number}" for number in (3, 1, 4, 5, 9, 2, 6)]

    def check(gate):
        with gate.wire() as client, gate.wire() as other:
            # The list includes the statements that the same request has prepared.
            request = b"".join(parse(f"SELECT {number}", name) for number, name in enumerate(names))
            listed = client.ask(request + parse(LIST_PREPARED) + bind() + execute() + SYNC)
            assert [name for name, in listed.rows] == names
            use_connections(gate, other)
            assert [name for name, in client.query(LIST_PREPARED).rows] == names
            use_connections(gate, other)
            client.query("PREPARE last AS SELECT 1")
            use_connections(gate, other)
            assert [name for name, in client.ask(wire.ask(LIST_PREPARED)).rows] == [*names, "last"]
            assert [name for name, in client.ask(close_statement(names[2]) + wire.ask(LIST_PREPARED)).rows] == [
                *names[:2], *names[3:], "last"]
            assert other.query(LIST_PREPARED).rows == []
            # Each statement of a request sees those that were prepared before it.
            count = "SELECT count(*) FROM pg_prepared_statements WHERE name IN ('sixth', 'last')"
            unnamed = parse(count) + bind() + execute()
            sixth = parse(count, "sixth") + bind(statement="sixth") + execute()
            request = 5 * unnamed + sixth + 4 * unnamed
            assert [each for each, in client.ask(request + SYNC).rows] == ["1"] * 5 + ["2"] * 5
    in_both_pool_modes(cluster, check)


def test_a_close_that_was_skipped_leaves_the_statement(cluster):
    """The server skips the Close after the failed Bind, although pgtorii's own query before them succeeds."""
    listing = parse("SELECT count(*) FROM pg_prepared_statements WHERE name = 's'", "s")
    with Gate(cluster, **{**SMALL_POOL, "num_init_children": 1}) as gate:
        with gate.wire(application_name="one") as client, gate.wire(application_name="another") as other:
            assert client.ask(listing + SYNC).kinds == "1Z"
            use_connections(gate, other)
            assert client.ask(bind(statement="none") + close_statement("s") + SYNC).error["C"] == "26000"
            assert client.ask(bind(statement="s") + execute() + SYNC).rows == [("1",)]


NON_TRANSACTIONAL = [
    "VACUUM place", "CREATE DATABASE made", "ALTER DATABASE made CONNECTION LIMIT 5", "DROP DATABASE made",
    "CREATE INDEX CONCURRENTLY place_name ON place (name)", "REINDEX INDEX CONCURRENTLY place_name",
    "REINDEX DATABASE postgres",
    "DROP INDEX CONCURRENTLY place_name", "ALTER SYSTEM RESET work_mem", "CLUSTER",
]


def test_statements_that_cannot_run_in_a_transaction_block_succeed(cluster):
    """The replay of session state must not be sent in the same request as these statements."""
    with Gate(cluster, pool_mode="transaction", num_init_children=1, max_pool=2) as gate:
        with gate.wire() as client, gate.wire() as other:
            assert client.query("PREPARE q1 AS SELECT 1").error is None
            for name in ("", "named"):
                for sql in NON_TRANSACTIONAL:
                    # The other session leaves a sequence value, a setting and a prepared statement behind.
                    assert other.ask(wire.ask("INSERT INTO place (name) VALUES ('x') RETURNING id")).error is None
                    assert other.query("DELETE FROM place WHERE name = 'x'").error is None
                    assert other.query("PREPARE q1 AS SELECT 2").error is None
                    assert other.query("SET DateStyle = 'German'").error is None
                    request = parse(sql, name) + bind(statement=name) + execute()
                    request += close_statement(name) if name else b""
                    assert client.ask(request + SYNC).error is None, sql
                    assert other.query("DEALLOCATE q1").error is None


def test_a_prepared_transaction_can_be_committed_or_rolled_back(cluster):
    with Gate(cluster, pool_mode="transaction", num_init_children=1, max_pool=2) as gate:
        with gate.wire() as client, gate.wire() as other:
            for end in ("COMMIT PREPARED 'a'", "ROLLBACK PREPARED 'a'"):
                assert not client.query("BEGIN; INSERT INTO place (name) VALUES ('x'); PREPARE TRANSACTION 'a'").error
                assert other.ask(wire.ask("INSERT INTO place (name) VALUES ('x') RETURNING id")).error is None
                assert client.ask(wire.ask(end)).error is None
            assert client.query("SELECT count(*) FROM pg_prepared_xacts").one == "0"
            client.query("DELETE FROM place WHERE name = 'x'")
