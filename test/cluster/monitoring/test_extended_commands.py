"""SHOW POOL_*, PGPOOL commands and EXPLAIN (ROUTE) by the extended protocol.

The reference for the protocol is PostgreSQL's own SHOW, and for the rows the same command as a simple query.
"""

import contextlib
import os
import random
import re
import signal
import struct

import harness
import wire
from gate import Gate
from wire import FLUSH, SYNC, bind, close_portal, close_statement, describe_portal, describe_statement, execute, parse

STANDBYS = 1
SHOW_POOL_SUFFIXES = ("status", "pools", "processes", "nodes", "version", "cache", "health_check_stats",
                      "backend_stats", "pins", "recovery", "failovers", "watchdog", "queries")
PROXY_CONFIGURATIONS = ({"weights": (1, 0)}, {"pool_mode": "transaction"},
                        {"pool_mode": "transaction", "resolve_commits": "on", "memory_cache_enabled": "on"})


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int); CREATE TABLE empty (i int)")
    cluster.wait_for_replay()


def request_without_sync(sql: str) -> bytes:
    return parse(sql) + bind() + describe_portal() + execute()


def bind_formats(*formats: int) -> bytes:
    return wire.message(b"B", bytes(6) + struct.pack(f"!{len(formats) + 1}H", len(formats), *formats))


def columns(answer: wire.Answer) -> list[tuple[bytes, int, int]]:
    """Returns the name, type and format of each column."""
    rest, found = next(each.body[2:] for each in answer.messages if each.kind == "T"), []
    while rest:
        name, rest = rest.split(b"\0", 1)
        found.append((name, *struct.unpack_from("!6xI6xH", rest)))
        rest = rest[18:]
    return found


def reply_summary(answer: wire.Answer) -> tuple:
    return answer.kinds, answer.error and answer.error["C"], answer.status


@contextlib.contextmanager
def client_with_stable_status(cluster, **settings):
    """SHOW POOL_STATUS includes each node's lag, and its status, which changes shortly after the first connection."""
    with Gate(cluster, sr_check_period=0, **settings) as gate, gate.wire() as client:
        client.query("SELECT 1")
        harness.wait_until(lambda: all(row[3] == "up" for row in client.query("SHOW POOL_NODES").rows), "all are up")
        yield client


def test_every_command_returns_what_a_simple_query_returns(cluster):
    with client_with_stable_status(cluster) as client:
        for sql in (*(f"SHOW pool_{each}" for each in SHOW_POOL_SUFFIXES), "PGPOOL SHOW ALL", "pgpool show port;",
                    "EXPLAIN (ROUTE) SELECT * FROM t"):
            described = client.ask(parse(sql, sql), describe_statement(sql), SYNC)
            assert described.kinds == "1tTZ", sql
            extended = client.ask(bind(statement=sql), describe_portal(), execute(), SYNC)
            simple = client.query(sql)
            assert (extended.kinds, extended.tags) == ("2" + simple.kinds, simple.tags), sql
            assert columns(described) == columns(extended) == columns(simple), sql
            assert [row[:3] for row in extended.rows] == [row[:3] for row in simple.rows], sql
        assert client.ask(wire.ask("EXPLAIN (ROUTE) DELETE FROM t WHERE i = $1", "1")).tags == ["EXPLAIN"]
        assert not client.ask(wire.ask("SELECT * FROM pg_prepared_statements")).error


def test_a_prepared_command_runs_at_each_execute_and_only_then(cluster):
    with Gate(cluster) as gate, gate.wire() as client:
        client.ask(parse("PGPOOL SHOW client_idle_limit", "show"), SYNC)
        show = bind(statement="show") + execute() + SYNC
        assert client.ask(parse("PGPOOL SET client_idle_limit = 77", "set"), describe_statement("set"),
                          bind(statement="set"), describe_portal(), SYNC).kinds == "1tn2nZ"
        assert client.ask(show).one == "0"
        assert client.ask(bind(statement="set"), execute(), show).one == "77s"
        assert client.ask(request_without_sync("PGPOOL RESET ALL"), show).one == "0"


def test_rows_are_fetched_in_parts(cluster):
    with client_with_stable_status(cluster, pool_mode="transaction") as client:
        wanted = client.query("SHOW POOL_STATUS").rows
        first = client.ask(request_without_sync("BEGIN"), parse("SHOW POOL_STATUS"), bind(portal="p"), execute("p", 2),
                           SYNC)
        assert reply_summary(first) == ("12nC12DDsZ", None, "T")
        client.query("SELECT 1")
        second = client.send(execute("p", 3), FLUSH).answer(until="sE")
        rest = client.ask(execute("p"), execute("p"), SYNC)
        assert first.rows + second.rows + rest.rows == wanted
        assert rest.tags == [f"SELECT {len(wanted) - 5}", "SELECT 0"]
        client.query("COMMIT")
        assert client.ask(execute("p"), SYNC).error["C"] == "34000"


def test_binary_values_are_those_of_postgresql(cluster):
    with Gate(cluster) as gate, gate.wire() as client, wire.Wire(cluster.primary.port) as direct:
        direct.log_in(user="postgres")
        client.query("SELECT generate_series(1, 300), pg_sleep(0)")
        text = client.query("SHOW POOL_QUERIES")
        names = {20: "bigint", 25: "text", 1700: "numeric"}
        values = ", ".join(f"'{value}'::{names[oid]}"
                           for value, (_, oid, _) in zip(text.rows[0], columns(text), strict=True))
        for formats in ((1,), (0, 1) * 8):
            rest = bind_formats(*formats) + describe_portal() + execute() + SYNC
            found, wanted = client.ask(parse("SHOW POOL_QUERIES"), rest), direct.ask(parse(f"SELECT {values}"), rest)
            assert found.messages[3] == wanted.messages[3]
            assert [each[1:] for each in columns(found)] == [each[1:] for each in columns(wanted)]


def request_fragments(show: str, unknown: str) -> list[bytes]:
    usual = [request_without_sync(show), request_without_sync(show), request_without_sync("SELECT 1"),
             request_without_sync("DELETE FROM empty"), request_without_sync("BEGIN"), request_without_sync("COMMIT"),
             FLUSH, request_without_sync("ROLLBACK"), close_statement("s") + parse(show, "s"),
             close_statement("s") + parse("SELECT 1", "s"),
             bind(statement="s") + execute(), describe_statement("s"), request_without_sync("SET work_mem = 999"),
             close_portal("p") + parse(show) + bind(portal="p") + execute("p", 1)]
    return 3 * usual + [
        parse(show, "s"), parse("SELECT 1", "s"), close_statement("s"), bind(statement="s", portal="p"), execute("p"),
        describe_portal("p"), close_portal("p"), request_without_sync("SELECT 1 / 0"), request_without_sync(unknown),
        request_without_sync("DEALLOCATE s"),
        parse(show) + bind("1"), parse(show) + bind_formats(0, 0), request_without_sync(f"{show}; SELECT 1"),
        describe_statement()]


def test_random_requests_are_answered_as_postgresql_answers_its_own_show(cluster):
    pairs = list(zip(request_fragments("SHOW POOL_VERSION", "PGPOOL SHOW none"),
                     request_fragments("SHOW port", "SHOW none"), strict=True))
    for seed, setup in enumerate(PROXY_CONFIGURATIONS):
        rng = random.Random(seed)
        with Gate(cluster, **setup) as gate, gate.wire() as client, wire.Wire(cluster.primary.port) as direct:
            direct.log_in(user="postgres")
            for _ in range(300):
                requests = [rng.choices(pairs, k=rng.randint(1, 4)) + [(SYNC, SYNC)]
                            for _ in range(rng.randint(1, 2))]
                for side, each in enumerate((client, direct)):
                    each.send(*(pair[side] for request in requests for pair in request))
                for request in requests:
                    found, wanted = reply_summary(client.answer()), reply_summary(direct.answer())
                    assert found == wanted, (setup, [pair[0] for pair in request])
                if wanted[2] == "E" and rng.random() < 0.6:
                    assert client.query("COMMIT").tags == direct.query("COMMIT").tags


def test_a_failed_command_rolls_back_its_request(cluster):
    with Gate(cluster) as gate, gate.wire() as client:
        insert = request_without_sync("INSERT INTO t VALUES (1)")
        assert client.ask(insert, request_without_sync("PGPOOL SET port = 1"), insert, SYNC).error["C"] == "55P02"
        assert not client.ask(insert, request_without_sync("SHOW POOL_PROCESSES"), insert, SYNC).error
        assert client.query("DELETE FROM t").tags == ["DELETE 2"]


def test_a_long_pipeline_keeps_its_order(cluster):
    with Gate(cluster) as gate, gate.wire() as client:
        client.exchange(b"".join(
            request_without_sync(f"SELECT {i}{' ' * 900}") + request_without_sync("PGPOOL SHOW port")
            for i in range(300)) + SYNC)
        assert client.answer().rows == [(str(each),) for i in range(300) for each in (i, gate.port)]


def test_pipelines_of_commands_take_turns(cluster):
    for request in (wire.ask, lambda sql: wire.message(b"Q", sql.encode() + b"\0")):
        with Gate(cluster, worker_threads=1, log_statement="on") as gate, gate.wire() as one, gate.wire() as other:
            gate.process.send_signal(signal.SIGSTOP)
            try:
                os.waitpid(gate.process.pid, os.WUNTRACED)
                one.send(20 * request("SHOW POOL_VERSION"))
                other.send(20 * request("SHOW POOL_NODES"))
            finally:
                gate.process.send_signal(signal.SIGCONT)
            assert all(each.answer().rows for each in 20 * (one, other))
            one.query("SELECT 'done'")
            gate.log.wait_for("SELECT 'done'", 0)
            assert set(re.findall(r"statement: SHOW POOL_(\w+)", gate.log.since())[-40:-20]) == {"VERSION", "NODES"}


def test_unread_descriptions_do_not_pile_up(cluster):
    environment = {"ASAN_OPTIONS": "quarantine_size_mb=1"}  # ASan would retain 256 MB of freed memory
    with Gate(cluster, environment=environment, worker_threads=1) as gate, gate.wire() as client, gate.wire() as other:
        types = struct.pack("!H", 30000) + 30000 * struct.pack("!I", 25)
        assert not client.ask(wire.message(b"P", b"\0SHOW POOL_VERSION\0" + types), SYNC).error
        before = gate.rss(peak=True)
        client.send(1000 * describe_statement(), SYNC).answer(until="T")  # the replies have 120 MB
        for _ in range(1000):
            other.query("SHOW POOL_VERSION")
        assert gate.rss(peak=True) - before < 60_000_000


def test_bad_requests_get_an_error(cluster):
    with Gate(cluster, prepared_statement_size_max="1MB") as gate, gate.wire() as client, gate.wire() as copying:
        show = parse("SHOW POOL_NODES")
        for request, code in ((show + bind_formats(2), "22023"), (show + wire.message(b"B", bytes(3)), "08P01"),
                              (request_without_sync("PGPOOL RESET ALL") + execute(), "55000"),
                              (show + b"".join(bind(portal=f"p{i}") for i in range(17)), "54000")):
            assert reply_summary(client.ask(request, SYNC))[1:] == (code, "I")
        copying.send(request_without_sync("COPY t FROM STDIN"), request_without_sync("SHOW POOL_NODES"), SYNC)
        assert copying.answer(until="E").error["C"] == "08P01"
        errors = (client.ask(parse("SHOW POOL_NODES" + " " * 9000, f"s{i}"), SYNC).error for i in range(200))
        assert next(filter(None, errors))["C"] == "53200"


def test_commands_need_no_server():
    with harness.Cluster(0) as cluster, Gate(cluster, pool_mode="transaction") as gate, gate.wire() as client:
        client.ask(parse("SELECT 1", "old"), SYNC)
        cluster.primary.stop()
        assert client.ask(close_statement("old"), close_portal("old"), request_without_sync("SHOW POOL_NODES"),
                          request_without_sync("SHOW POOL_VERSION"),
                          SYNC).kinds == "3312TDC12TDCZ"
        assert client.send(parse("SHOW POOL_NODES", "s"), describe_statement("s"), FLUSH).answer("TE").kinds == "1tT"
        assert client.ask(bind(statement="s"), execute(), SYNC).kinds == "2DCZ"


def test_a_command_as_a_query_before_the_sync_ends_the_request_as_show_does(cluster):
    cluster.run("CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    insert = request_without_sync("INSERT INTO late VALUES (1)")

    def outcome(client, before: bytes, command: str) -> tuple:
        answer = client.ask(before, wire.query(command))
        client.query("COMMIT")
        count = client.query("DELETE FROM late").tags
        return re.sub("TD*C?", "", answer.kinds), answer.error is None, answer.status, count

    for settings in PROXY_CONFIGURATIONS:
        with Gate(cluster, **settings) as gate, gate.wire() as client:
            for before in (insert, insert + FLUSH, insert + insert, request_without_sync("BEGIN") + insert,
                           request_without_sync("SELECT 1") + FLUSH, parse("SELECT 1"), close_statement("none")):
                for ours, theirs in (("SHOW POOL_VERSION", "SHOW port"), ("PGPOOL SHOW nonsense", "SHOW nonsense")):
                    assert outcome(client, before, ours) == outcome(client, before, theirs), (before, ours)
            skipped = client.ask(request_without_sync("SELECT 1 / 0"), wire.query("SHOW POOL_VERSION"), SYNC)
            assert reply_summary(skipped) == ("1EZ", "22012", "I")


def test_a_query_before_the_sync_is_counted_and_logged(cluster):
    with Gate(cluster, weights=(1, 0), log_per_node_statement="on") as gate, gate.wire() as client:
        mark = gate.log.mark()
        assert client.ask(request_without_sync("SELECT 1"), wire.query("DELETE FROM empty")).error is None
        gate.log.wait_for("DB node id: 0 .* statement: DELETE FROM empty", mark)
        statistics = client.query("SHOW POOL_BACKEND_STATS")
        assert statistics.rows[0][[name for name, *_ in columns(statistics)].index(b"delete_cnt")] == "1"
