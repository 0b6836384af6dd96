"""A failed COPY FROM STDIN leaves nothing on its server connection for the next client.

A COPY can fail while more of the client's messages are on their way, and the server then reads them as new requests.
PGTORII_SCRIPTS is the number of random scripts, and PGTORII_SEED the first seed.
"""

import contextlib
import os
import random
import socket
import time

import harness
import wire
from gate import Gate
from wire import COPY_DONE, FLUSH, SYNC, ask, bind, execute, message, parse, query

STANDBYS = 0
SCRIPTS = int(os.environ.get("PGTORII_SCRIPTS", 1000))
SEED = int(os.environ.get("PGTORII_SEED", 1))
ONE_CONNECTION = {"pool_mode": "transaction", "num_init_children": 1, "max_pool": 1}

COPY = "COPY copied FROM STDIN"
COPY_TO_VIEW = "COPY constant FROM STDIN"  # fails after CopyInResponse, before the server reads any message
BLOCKED_COPY = "COPY blocked FROM STDIN"  # waits for advisory lock 1 at that point
BLOCKED_FAILING_COPY = "COPY blocked_failing FROM STDIN"  # does the same, and then fails
SET = "SET work_mem = '77MB'"
GOOD_ROW = message(b"d", b"1234567\n")
BAD_ROW = message(b"d", b"not a number\n")
UNSYNCED_READ = parse("SELECT 'private'") + bind() + execute()
FUNCTION_CALL = message(b"F", (2026).to_bytes(4, "big") + bytes(6))  # pg_backend_pid()


def prepare(cluster):
    cluster.run("CREATE TABLE copied (i int); CREATE VIEW constant AS SELECT 1 AS i")
    for table, action in (("blocked", "RETURN NULL"), ("blocked_failing", "RAISE 'refused'")):
        cluster.run(f"""
            CREATE TABLE {table} (i int);
            CREATE FUNCTION {table}() RETURNS trigger LANGUAGE plpgsql
                AS $$ BEGIN PERFORM pg_advisory_xact_lock(1); {action}; END $$;
            CREATE TRIGGER wait BEFORE INSERT ON {table} EXECUTE FUNCTION {table}()""")


def start_copy(gate: Gate, request: bytes) -> wire.Wire:
    client = gate.wire()
    assert client.send(request).answer(until="G").kinds.endswith("G")
    return client


def assert_unaffected(neighbor: wire.Wire) -> None:
    answer = neighbor.ask(ask("SELECT 'own ' || current_setting('work_mem')"))
    assert (answer.kinds, answer.rows) == ("12TDCZ", [("own 4MB",)]), answer


def test_a_client_leaves_inside_a_message(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        for length in range(1, len(GOOD_ROW)):
            client = start_copy(gate, query(COPY))
            assert client.ask(BAD_ROW, GOOD_ROW[:length]).error["C"] == "22P02"
            client.abort()
            assert_unaffected(neighbor)


def test_a_client_completes_its_message_after_the_error(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        for request, sync in ((query(COPY), b""), (ask(COPY), SYNC)):
            with start_copy(gate, request) as client:
                assert client.ask(BAD_ROW, sync, GOOD_ROW[:7]).error["C"] == "22P02"
                assert client.ask(GOOD_ROW[7:], query(SET)).tags == ["SET"]
                assert_unaffected(neighbor)
                assert client.query("SHOW work_mem").one == "77MB"


def test_a_statement_during_a_copy_ends_the_session(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        for request in (query(COPY), ask(COPY)):
            for row in (GOOD_ROW, BAD_ROW):
                for intruder in (UNSYNCED_READ, ask("SELECT 'private'"), query(SET), FUNCTION_CALL):
                    client = start_copy(gate, request)
                    error = client.ask(row, intruder).error
                    assert (error["S"], error["C"]) == ("FATAL", "08P01")
                    assert error["M"] == f"unexpected message type 0x{intruder[0]:02X} during COPY from stdin"
                    assert client.is_closed()
                    client.abort()
                    assert_unaffected(neighbor)
    assert cluster.primary.one("SELECT count(*) FROM copied") == 0


def test_ready_for_query_ends_the_request(cluster):
    """The server answers a Sync that it would have ignored during the COPY."""
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        for sql, rest in ((COPY, BAD_ROW + SYNC), (COPY_TO_VIEW, b"")):
            for protocol in (query, ask):
                with start_copy(gate, ask(sql)) as client:
                    assert client.ask(rest).kinds == "EZ"
                    assert client.ask(protocol(SET)).tags == ["SET"]
                    assert_unaffected(neighbor)
                    assert client.query("SHOW work_mem").one == "77MB"


def test_a_statement_before_the_sync_of_a_failed_copy_ends_the_session(cluster):
    """The server skips it or runs it, depending on whether it had read the earlier Sync before the error."""
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        with start_copy(gate, ask(COPY)) as client:
            assert client.send(BAD_ROW).answer(until="E").error["C"] == "22P02"
            error = client.ask(COPY_DONE, ask(SET)).error
            assert error and (error["S"], error["C"]) == ("FATAL", "08P01")
        assert_unaffected(neighbor)
        with start_copy(gate, ask(COPY)) as client:  # the statement is sent before the error arrives
            error = client.ask(BAD_ROW, COPY_DONE, ask(SET)).error
            assert error and (error["S"], error["C"]) == ("FATAL", "22P02")
        assert_unaffected(neighbor)


def test_a_sync_after_another_statement_ends_the_request(cluster):
    """The next request can arrive between the COPY's error and ReadyForQuery, so this is repeated."""
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        for _ in range(100):
            with gate.wire() as client:
                client.send(parse(COPY_TO_VIEW), bind(), execute(), ask("SELECT 1"), COPY_DONE, ask(SET))
                assert client.answer().kinds == "12GEZ"
                assert client.answer().tags == ["SET"]
                assert_unaffected(neighbor)


def test_the_connection_is_released_after_a_copy_with_two_syncs(cluster):
    """This is how libpq and rust-postgres run a COPY in the extended protocol."""
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor, start_copy(gate, ask(COPY)) as client:
        assert client.ask(BAD_ROW, COPY_DONE, SYNC).kinds == "EZ"
        assert_unaffected(neighbor)
        assert client.query("SELECT 1").kinds == "TDCZ"


def test_a_second_ready_for_query_does_not_end_the_next_request(cluster):
    """The second one can arrive after the next request has been sent, so this is repeated."""
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as client:
        for number in range(300):
            client.send(ask(COPY_TO_VIEW), COPY_DONE, SYNC, parse(f"SELECT {number}", f"s{number}"), SYNC)
            assert [client.answer().kinds for _ in range(3)] == ["12nGEZ", "Z", "1Z"]
            assert client.ask(bind(statement=f"s{number}"), execute(), SYNC).rows == [(str(number),)]


def test_a_copy_follows_a_set_in_a_request_that_has_used_a_standby():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        with Gate(cluster, pool_mode="transaction", weights=(0, 1)) as gate, gate.wire() as client:
            client.send(parse("SELECT inet_server_port()"), bind(portal="p"), execute("p", 1), FLUSH)
            assert client.answer(until="sC").one == str(cluster.standbys[0].port)
            client.send(*(parse(sql) + bind() + execute() for sql in (SET, COPY)), FLUSH)
            assert client.answer(until="G").kinds == "12C12G"
            assert client.ask(GOOD_ROW, COPY_DONE, SYNC).tags == ["COPY 1"]


def test_a_client_leaves_before_the_final_sync(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        start_copy(gate, ask(COPY)).send(GOOD_ROW, COPY_DONE).abort()
        assert_unaffected(neighbor)
        client = start_copy(gate, ask(COPY))
        client.send(BAD_ROW).answer(until="E")
        client.abort()
        assert_unaffected(neighbor)
    assert cluster.primary.one("SELECT count(*) FROM copied") == 0


@contextlib.contextmanager
def abandoned_copy(gate: Gate, direct: harness.Session, request: bytes):
    """Yields a client. The server reads its messages after it has left, and pgtorii receives all replies at once."""
    direct.run("SELECT pg_advisory_lock(1)")
    client = start_copy(gate, request)
    yield client
    with contextlib.suppress(OSError):  # pgtorii may have ended the session
        client.socket.shutdown(socket.SHUT_WR)
    client.read_to_end()
    client.abort()
    with harness.stalled(gate.process.pid):
        direct.run("SELECT pg_advisory_unlock(1)")
        harness.wait_until(lambda: direct.one("""
            SELECT count(*) = 0 FROM pg_stat_activity WHERE backend_type = 'client backend'
                AND pid <> pg_backend_pid() AND wait_event IS DISTINCT FROM 'ClientRead'"""), "the server has replied")


def test_a_copy_fails_after_its_client_has_sent_a_statement_and_left(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor, cluster.primary.session() as direct:
        with abandoned_copy(gate, direct, ask(BLOCKED_COPY)) as client:
            harness.wait_until_read(client.send(BAD_ROW, COPY_DONE, ask("SELECT 'private'")).socket)
        assert_unaffected(neighbor)


def test_a_write_after_a_failed_copy_invalidates_the_cache(cluster):
    """The server runs the write, and commits it after pgtorii has ended the session."""
    cluster.run("CREATE TABLE counter AS SELECT 0 AS n")
    with (Gate(cluster, pool_mode="transaction", memory_cache_enabled="on", worker_threads=1) as gate,
          gate.session() as reader, cluster.primary.session() as direct):
        def is_cached() -> bool:
            mark = cluster.primary.log.mark()
            reader.one("SELECT n FROM counter")
            return not cluster.primary.statements(mark, "SELECT n FROM counter")

        for count, protocol in enumerate((ask, query)):
            harness.wait_until(is_cached, "the result is cached")
            direct.run("BEGIN; SELECT pg_advisory_lock(1); SELECT FROM counter FOR UPDATE")
            client = start_copy(gate, ask(BLOCKED_FAILING_COPY))
            harness.wait_until_read(client.send(COPY_DONE, protocol("UPDATE counter SET n = n + 1")).socket)
            gate.nodes(reader)  # the only worker has forwarded the write by the time that it answers
            with harness.stalled(gate.process.pid):
                direct.run("SELECT pg_advisory_unlock(1)")
                cluster.primary.wait_for_backends("wait_event = 'transactionid'")
            assert b"FATAL" in client.read_to_end()
            client.abort()
            assert [reader.one("SELECT n FROM counter") for _ in range(10)] == [count] * 10
            direct.run("COMMIT")
            harness.wait_until(lambda: direct.one("SELECT n FROM counter") > count, "the write is committed")
            assert reader.one("SELECT n FROM counter") == count + 1


def random_script(generator: random.Random, copies: tuple[str, ...]) -> list[bytes]:
    sql = generator.choice(copies)
    start = generator.choice((query(sql), ask(sql), parse(sql) + bind() + execute() + FLUSH))
    messages = (GOOD_ROW, BAD_ROW, BAD_ROW, COPY_DONE, message(b"f", b"canceled\0"), SYNC, SYNC, FLUSH, query(SET),
                ask(SET), UNSYNCED_READ, ask("SELECT 'private'"), query("SELECT 'private'"), FUNCTION_CALL)
    script = [start, *generator.choices(messages, k=generator.randint(1, 5))]
    if generator.random() < 0.4:
        script[-1] = script[-1][:generator.randrange(1, len(script[-1]))]
    return script


def test_random_messages_around_a_copy(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor:
        for seed in range(SEED, SEED + SCRIPTS):
            generator = random.Random(seed)
            client = gate.wire()
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                for part in random_script(generator, (COPY, COPY, COPY_TO_VIEW, f"{COPY}; {COPY}")):
                    client.send(part)
                    if generator.random() < 0.5:
                        time.sleep(generator.choice((0.0001, 0.003)))  # varies how far the server has come
            time.sleep(0.003)
            client.abort()
            assert_unaffected(neighbor)
    cluster.run("TRUNCATE copied")


def test_random_messages_that_the_server_reads_after_their_client_has_left(cluster):
    with Gate(cluster, **ONE_CONNECTION) as gate, gate.wire() as neighbor, cluster.primary.session() as direct:
        for seed in range(SEED, SEED + SCRIPTS // 4):
            request, *messages = random_script(random.Random(seed), (BLOCKED_COPY, BLOCKED_FAILING_COPY))
            with abandoned_copy(gate, direct, request) as client:
                client.send(*messages)
                time.sleep(0.003)  # pgtorii discards messages that arrive together with the disconnect
            assert_unaffected(neighbor)
