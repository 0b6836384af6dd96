"""What drivers do beyond the usual exchange, beside a direct connection: large function calls, broken messages, units
without an end, statements named by code. Each in session and in transaction pooling."""

import os
import struct
import time
from pathlib import Path

import psycopg2

import wire
from gate import Gate
from wire import FLUSH, SYNC, bind, close_statement, describe_statement, execute, message, parse

STANDBYS = 1
SHARING = {"pool_mode": "transaction", "num_init_children": 2, "max_pool": 1}
PREPARED = "SELECT name FROM pg_prepared_statements ORDER BY prepare_time"


def prepare(cluster):
    cluster.primary.run(
        "CREATE TABLE place (id serial PRIMARY KEY, name text); INSERT INTO place (name) VALUES ('here');"
        "CREATE FUNCTION by_name(name text) RETURNS text VOLATILE LANGUAGE plpgsql AS $$ "
        "DECLARE found text; BEGIN EXECUTE 'EXECUTE ' || name INTO found; RETURN found; END $$")
    cluster.wait_for_replay()


def in_both_modes(cluster, check):
    for mode in ({}, SHARING):
        with Gate(cluster, **mode) as gate:
            check(gate)


def direct(cluster) -> wire.Wire:
    return wire.Wire(cluster.primary.port).log_in(user="postgres", database="postgres")


def read_by_all(gate, *others: wire.Wire) -> None:
    """Other sessions use the links, so that none is as its last user left it."""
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
    in_both_modes(cluster, check)


def test_large_objects_leave_the_link(cluster):
    """What their functions open ends with its transaction."""
    with Gate(cluster, **{**SHARING, "num_init_children": 1}) as gate, gate.session() as other:
        connection = psycopg2.connect(**gate.parameters())
        large = connection.lobject(0, "wb")
        large.write(b"x")
        connection.commit()
        assert other.one("SELECT 1") == 1
        large.unlink()
        connection.close()


def test_a_long_function_call_that_fails(cluster):
    def check(gate):
        with gate.wire() as client, direct(cluster) as beside:
            call = wire.function_call(999_999_999, "x" * 200_000)
            assert client.ask(call).error == beside.ask(call).error
            assert client.query("SELECT 1").one == "1"
            # Behind an error of its unit it is skipped.
            assert client.ask(parse("SELEC") + call + SYNC).kinds == "EZ"
            assert client.query("SELECT 1").one == "1"
    in_both_modes(cluster, check)


def test_broken_messages_are_refused_in_the_words_of_the_server(cluster):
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
        for what, bad in broken.items():
            with gate.wire() as client, direct(cluster) as beside:
                for each in (client, beside):
                    assert each.ask(named + SYNC).kinds == "1Z"
                    each.send(bad + SYNC)
                told, wanted = client.answer(), beside.answer()
                assert told.kinds == wanted.kinds == "EZ", what
                assert {k: told.error[k] for k in "SCMR"} == {k: wanted.error[k] for k in "SCMR"}, what
                assert wanted.error["C"] == "08P01", what
                assert client.ask(one_value + execute() + SYNC).rows == [("here",)], what
    in_both_modes(cluster, check)


def test_a_client_that_pauses_in_a_long_row_gets_its_rest(cluster):
    """The server keeps the end of the row until it is asked for replies."""
    rows = "SELECT repeat('x', 21000) FROM place, generate_series(1, 3)"

    def check(gate):
        with gate.wire() as client:
            client.send(parse(rows) + bind() + execute())
            assert client.read().kind == "1"
            time.sleep(1)
            answer = client.ask(parse("SELECT 2") + bind() + execute() + SYNC)
            assert [len(each) for each, in answer.rows] == [21000] * 3 + [1]
    in_both_modes(cluster, check)


def test_an_error_comes_before_the_end_of_its_unit(cluster):
    """A client that waits for it sends nothing more before."""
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
    in_both_modes(cluster, check)


def test_drivers_know_a_changed_result_by_its_error(cluster):
    """pgjdbc, asyncpg, postgres.js and Rails prepare again by themselves when they see this routine."""
    def check(gate):
        with gate.wire() as client, gate.wire() as other, direct(cluster) as beside:
            beside.query("CREATE TABLE growing (a int)")
            both = (client, beside)
            for each in both:
                assert each.ask(parse("SELECT * FROM growing", "all") + describe_statement("all") + SYNC).error is None
            read_by_all(gate, other)
            beside.query("ALTER TABLE growing ADD b int")
            cluster.wait_for_replay()
            told, wanted = (each.ask(bind(statement="all") + execute() + SYNC).error for each in both)
            assert {k: told[k] for k in "SCMFR"} == {k: wanted[k] for k in "SCMFR"}
            assert wanted["R"] == "RevalidateCachedQuery"
            for each in both:
                assert each.ask(close_statement("all") + parse("SELECT * FROM growing", "all") + bind(statement="all") +
                                execute() + SYNC).error is None
            beside.query("DROP TABLE growing")
    in_both_modes(cluster, check)


def with_each_link(first: wire.Wire, second: wire.Wire):
    """One after the other of two links is free for others, while a transaction has the other one."""
    first.query("BEGIN")
    second.query("BEGIN")
    first.query("COMMIT")
    yield
    first.query("BEGIN")
    second.query("COMMIT")
    yield
    first.query("COMMIT")


def test_a_changed_result_is_no_matter_of_who_prepares_after_it(cluster):
    """What another session has left on a link is older than the table."""
    ways = (bind(statement="all") + execute(), bind(statement="all") + wire.describe_portal() + execute(),
            describe_statement("all") + bind(statement="all") + execute())
    prepared = parse("SELECT * FROM growing", "all") + describe_statement("all") + SYNC
    for way in ways:
        with Gate(cluster, **SHARING, worker_threads=1, weights=(1, 0)) as gate, direct(cluster) as beside:
            beside.query("CREATE TABLE growing (a int)")
            with gate.wire() as older, gate.wire() as client, gate.wire() as first, gate.wire() as second:
                assert older.ask(prepared).error is None
                for _ in with_each_link(first, second):
                    assert older.ask(way + SYNC).error is None
                beside.query("ALTER TABLE growing ADD b int; INSERT INTO growing VALUES (1, 2)")
                assert client.ask(prepared).error is None
                for _ in with_each_link(first, second):
                    assert client.ask(way + SYNC).rows == [("1", "2")]
            beside.query("DROP TABLE growing")


def test_an_error_of_a_statement_that_is_prepared_again_has_all_its_fields(cluster):
    with Gate(cluster, **SHARING) as gate, gate.wire() as client, gate.wire() as other, direct(cluster) as beside:
        beside.query("CREATE TABLE fading (a int)")
        for each in (client, beside):
            assert each.ask(parse("SELECT a FROM fading", "all") + describe_statement("all") + SYNC).error is None
        read_by_all(gate, other)
        beside.query("DROP TABLE fading")
        cluster.wait_for_replay()
        told, wanted = (each.ask(bind(statement="all") + execute() + SYNC).error for each in (client, beside))
        assert {k: told[k] for k in "SCMPFR"} == {k: wanted[k] for k in "SCMPFR"}


def test_code_finds_what_prepare_has_made(cluster):
    """EXECUTE in the text that a function runs: its name stands nowhere in what the client sends."""
    calls = ("SELECT by_name('q1')", "SELECT by_name('q1') FROM place",
             "DO $$ DECLARE a text; BEGIN EXECUTE 'EXECUTE q1' INTO a; IF a <> 'mine' THEN RAISE 'it is %', a; END IF;"
             " END $$")

    def check(gate):
        with gate.wire() as client, gate.wire() as other:
            other.query("PREPARE q1 AS SELECT 'another session''s'")
            assert client.query("PREPARE q1 AS SELECT 'mine'").error is None
            for call in calls:
                read_by_all(gate, other)
                assert other.query("EXECUTE q1").one == "another session's"
                assert client.query(call).error is None, call
                read_by_all(gate, other)
                assert other.query("EXECUTE q1").one == "another session's"
                assert client.ask(wire.ask(call)).error is None, call
            for call in calls[:2]:
                assert client.query(call).rows == client.ask(wire.ask(call)).rows == [("mine",)]
            # A session without one finds none, whoever had the link before.
            with gate.wire() as third:
                for call in calls:
                    assert third.query(call).error["C"] == "26000", call
                    assert third.ask(wire.ask(call)).error["C"] == "26000", call
    in_both_modes(cluster, check)


def test_deallocate_all_needs_no_statement(cluster):
    """Nor the unnamed one, which may not be possible any more."""
    def check(gate):
        with gate.wire() as client, gate.wire() as other:
            client.query("CREATE TABLE fading (a int)")
            assert client.ask(parse("SELECT a FROM fading") + SYNC).error is None
            other.query("DROP TABLE fading")
            read_by_all(gate, other)
            assert client.ask(parse("DEALLOCATE ALL", "s") + bind(statement="s") + execute() + SYNC).kinds == "12CZ"
    in_both_modes(cluster, check)


def test_a_portal_of_a_standby_outlives_a_savepoint(cluster):
    """pgjdbc: a fetch size, and autosave=always."""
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
    in_both_modes(cluster, check)


def cpu_time(gate) -> float:
    fields = Path(f"/proc/{gate.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def test_the_time_of_a_pipeline_grows_with_its_length(cluster):
    kinds = {
        "named statements": lambda at: parse("SELECT 1", f"s{at}") + FLUSH,
        "named portals": lambda at: bind(statement="s", portal=f"p{at}") + execute(f"p{at}") + FLUSH,
        "units with portals left open": lambda at: bind(statement="s", portal=f"p{at}") + execute(f"p{at}") + SYNC,
        "settings": lambda at: parse(f"SET LOCAL shop.tenant = '{at}'") + bind() + execute(),
        "savepoints": lambda _: parse("SAVEPOINT a") + bind() + execute(),
    }

    def time_of(gate, make, count: int) -> float:
        with gate.wire() as client:
            assert client.ask(parse("SELECT 1", "s") + SYNC).error is None
            client.query("BEGIN")
            before = cpu_time(gate)
            client.exchange(b"".join(make(at) for at in range(count)) + SYNC + wire.query("SELECT 'the end'"))
            while client.answer().rows[-1:] != [("the end",)]:
                pass
            return cpu_time(gate) - before

    with Gate(cluster, **SHARING) as gate:
        for what, make in kinds.items():
            short, long = (time_of(gate, make, count) for count in (1500, 6000))
            assert long < 8 * short + 0.3, f"{what}: {short} s, {long} s"


def test_prepared_statements_are_listed_in_their_order(cluster):
    names = [f"statement {number}" for number in (3, 1, 4, 5, 9, 2, 6)]

    def check(gate):
        with gate.wire() as client, gate.wire() as other:
            # In one unit, and its own statements are in the list.
            unit = b"".join(parse(f"SELECT {number}", name) for number, name in enumerate(names))
            listed = client.ask(unit + parse(PREPARED) + bind() + execute() + SYNC)
            assert [name for name, in listed.rows] == names
            read_by_all(gate, other)
            assert [name for name, in client.query(PREPARED).rows] == names
            read_by_all(gate, other)
            client.query("PREPARE last AS SELECT 1")
            read_by_all(gate, other)
            assert [name for name, in client.ask(wire.ask(PREPARED)).rows] == [*names, "last"]
            assert [name for name, in client.ask(close_statement(names[2]) + wire.ask(PREPARED)).rows] == [
                *names[:2], *names[3:], "last"]
            assert other.query(PREPARED).rows == []
            # Each statement of a unit sees those that stand before it.
            count = "SELECT count(*) FROM pg_prepared_statements WHERE name IN ('sixth', 'last')"
            unnamed = parse(count) + bind() + execute()
            sixth = parse(count, "sixth") + bind(statement="sixth") + execute()
            unit = 5 * unnamed + sixth + 4 * unnamed
            assert [each for each, in client.ask(unit + SYNC).rows] == ["1"] * 5 + ["2"] * 5
    in_both_modes(cluster, check)


def test_a_close_that_was_skipped_leaves_the_statement(cluster):
    """In front of the unit stands a statement of the gate's own, which succeeds."""
    listing = parse("SELECT count(*) FROM pg_prepared_statements WHERE name = 's'", "s")
    with Gate(cluster, **{**SHARING, "num_init_children": 1}) as gate:
        with gate.wire(application_name="one") as client, gate.wire(application_name="another") as other:
            assert client.ask(listing + SYNC).kinds == "1Z"
            read_by_all(gate, other)
            assert client.ask(bind(statement="none") + close_statement("s") + SYNC).error["C"] == "26000"
            assert client.ask(bind(statement="s") + execute() + SYNC).rows == [("1",)]


ALONE = [
    "VACUUM place", "CREATE DATABASE made", "ALTER DATABASE made CONNECTION LIMIT 5", "DROP DATABASE made",
    "CREATE INDEX CONCURRENTLY place_name ON place (name)", "REINDEX INDEX CONCURRENTLY place_name",
    "REINDEX DATABASE postgres",
    "DROP INDEX CONCURRENTLY place_name", "ALTER SYSTEM RESET work_mem", "CLUSTER",
]


def test_statements_that_must_stand_alone_do(cluster):
    """Whatever has to be put right on the link before them must not stand in their unit."""
    with Gate(cluster, pool_mode="transaction", num_init_children=1, max_pool=2) as gate:
        with gate.wire() as client, gate.wire() as other:
            assert client.query("PREPARE q1 AS SELECT 1").error is None
            for name in ("", "named"):
                for sql in ALONE:
                    # It takes a number from a sequence, and leaves other settings and statements.
                    assert other.ask(wire.ask("INSERT INTO place (name) VALUES ('x') RETURNING id")).error is None
                    assert other.query("DELETE FROM place WHERE name = 'x'").error is None
                    assert other.query("PREPARE q1 AS SELECT 2").error is None
                    assert other.query("SET DateStyle = 'German'").error is None
                    unit = parse(sql, name) + bind(statement=name) + execute()
                    unit += close_statement(name) if name else b""
                    assert client.ask(unit + SYNC).error is None, sql
                    assert other.query("DEALLOCATE q1").error is None


def test_a_prepared_transaction_ends(cluster):
    with Gate(cluster, pool_mode="transaction", num_init_children=1, max_pool=2) as gate:
        with gate.wire() as client, gate.wire() as other:
            for end in ("COMMIT PREPARED 'a'", "ROLLBACK PREPARED 'a'"):
                assert not client.query("BEGIN; INSERT INTO place (name) VALUES ('x'); PREPARE TRANSACTION 'a'").error
                assert other.ask(wire.ask("INSERT INTO place (name) VALUES ('x') RETURNING id")).error is None
                assert client.ask(wire.ask(end)).error is None
            assert client.query("SELECT count(*) FROM pg_prepared_xacts").one == "0"
            client.query("DELETE FROM place WHERE name = 'x'")
