"""What a client is told when the primary is lost under it, message for message; and that a switchover loses nothing."""

import contextlib
import functools
import itertools
import signal
import threading

import harness
import pcp
from gate import Gate
from test_promotion import FAST, promote
from wire import FLUSH, SYNC, bind, close_statement, describe_statement, execute, function_call, parse, query

SCHEMA = "CREATE TABLE t (i int); CREATE TABLE g AS SELECT i FROM generate_series(1, 3000) i"
WRITTEN = ("BEGIN", "INSERT INTO t VALUES (0)")
CROWDED = {"files": {"pcp.conf": pcp.CONF}, "pool_mode": "transaction", "num_init_children": 2, "max_pool": 1}
COMMITS_IN_THE_MIDDLE = ("CREATE PROCEDURE p(int) LANGUAGE plpgsql AS "
                         "'BEGIN INSERT INTO t VALUES ($1); COMMIT; PERFORM pg_sleep(0.3); END'")


def run(sql: str) -> bytes:
    return parse(sql) + bind() + execute()


@contextlib.contextmanager
def servers(schema: str = "", **settings):
    with harness.Cluster(1) as cluster:
        cluster.run(f"{SCHEMA};{schema}")
        with Gate(cluster, **{**FAST, **settings}) as gate:
            yield cluster, gate


def client(gate: Gate, *before):
    own = gate.wire()
    for each in before:
        own.ask(each if isinstance(each, bytes) else query(each))
    return own


def lose(cluster: harness.Cluster, gate: Gate, how: signal.Signals = signal.SIGKILL) -> None:
    cluster.primary.stop(how)
    gate.log.wait_for("set new primary node: 1", alive=gate.process)


@contextlib.contextmanager
def lost(*before, **settings):
    """A client whose primary has died while it was idle behind these statements."""
    with servers(**settings) as (cluster, gate):
        own = client(gate, *before)
        lose(cluster, gate)
        yield own


def rows(server: harness.Server) -> list[int]:
    with server.session() as own:
        return sorted(i for i, in own.rows("SELECT i FROM t"))


def told(answer) -> tuple:
    return answer.kinds, (answer.error or {}).get("C"), answer.tags, answer.status


def test_a_switchover_loses_no_write_that_waited_for_its_turn():
    for _ in range(2):
        with servers(**CROWDED) as (cluster, gate):
            over, numbers, confirmed = threading.Event(), itertools.count(1), []

            def read(own, over=over):
                while not over.is_set():
                    own.query("SELECT count(*) FROM g a, g b WHERE a.i <= 1500 AND b.i <= 1500")

            def write(own, over=over, numbers=numbers, confirmed=confirmed):
                while not over.is_set():
                    number = next(numbers)
                    if own.query(f"INSERT INTO t VALUES ({number})").error is None:
                        confirmed.append(number)

            def switch(over=over, confirmed=confirmed, gate=gate):
                try:
                    harness.wait_until(lambda: len(confirmed) >= 18, "the writers are at work")
                    assert promote(gate, 1)[0] == "d"
                    before = len(confirmed)
                    harness.wait_until(lambda: len(confirmed) >= before + 12, "the writers go on")
                finally:
                    over.set()

            clients = [functools.partial(each, gate.wire()) for each in [read] * 6 + [write] * 6]
            harness.run_in_parallel(switch, *clients)
            gone = set(confirmed) - set(rows(cluster.servers[1]))
            assert confirmed and not gone, f"confirmed, and gone: {sorted(gone)}"


def test_a_switchover_runs_nothing_twice():
    with servers(COMMITS_IN_THE_MIDDLE, fence_command="sleep 2", **CROWDED) as (cluster, gate):
        readers = [client(gate, "SELECT 1 FROM g LIMIT 1") for _ in range(2)]
        writers = [client(gate) for _ in range(16)]
        for each in readers:
            each.send(query("SELECT count(*) FROM g a, g b, (VALUES (1), (2), (3)) c"))
            harness.wait_until_read(each.socket)
        for number, each in enumerate(writers):
            each.send(query(f"CALL p({number})"))
            harness.wait_until_read(each.socket)
        assert promote(gate, 1)[0] == "d"
        assert [each.answer().error for each in writers] == [None] * 16
        assert rows(cluster.servers[1]) == list(range(16))


def test_a_transaction_that_begins_with_its_first_statement_is_lost_as_a_whole():
    with servers() as (cluster, gate):
        own = client(gate, "DELETE FROM t")
        own.send(run("BEGIN") + run("INSERT INTO t VALUES (1)") + run("SELECT pg_sleep(30)") + SYNC,
                 run("INSERT INTO t VALUES (2)") + SYNC, run("ROLLBACK") + SYNC)
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        lose(cluster, gate, signal.SIGINT)
        answers = [own.answer() for _ in range(3)]
        assert [(answer.error or {}).get("C") for answer in answers] == ["40001", "25P02", None]
        assert [answer.status for answer in answers] == ["E", "E", "I"]
        assert rows(cluster.servers[1]) == []


def test_pgjdbc_closes_a_statement_and_sends_a_query_behind_it():
    with lost("BEGIN", parse("SELECT 1", "s") + SYNC) as own:
        assert told(own.ask(close_statement("s"), query("ROLLBACK"))) == ("3CZ", None, ["ROLLBACK"], "I")
    with lost(*WRITTEN, parse("SELECT 1", "s") + SYNC) as own:
        assert own.ask(close_statement("s"), query("COMMIT")).error["C"] == "40001"


def test_a_failed_transaction_is_answered_as_by_the_server():
    with lost(*WRITTEN) as own:
        assert own.query("SELECT 1").error["C"] == "40001"
        got = own.ask(parse("ROLLBACK") + describe_statement() + FLUSH, bind() + execute() + SYNC)
        assert told(got) == ("1tn2CZ", None, ["ROLLBACK"], "I")
    with lost(*WRITTEN) as own:
        assert own.query("ROLLBACK AND CHAIN").status == "T"
    with lost(*WRITTEN) as own:
        own.query("SELECT 1")
        assert told(own.query("ROLLBACK; SELECT 1")) == ("CTDCZ", None, ["ROLLBACK", "SELECT 1"], "I")
    with lost(*WRITTEN) as own:
        own.ask(parse("SELECT 1") + function_call(1396, "-5") + SYNC)
        assert own.query("ROLLBACK").tags == ["ROLLBACK"], "one ReadyForQuery too many"


def test_a_statement_that_was_closed_in_it_is_closed():
    with lost("BEGIN", parse("SELECT 1", "s") + SYNC) as own:
        own.query("SELECT 1")
        assert own.ask(close_statement("s") + SYNC).kinds == "3Z"
        own.query("ROLLBACK")
        assert own.ask(parse("SELECT 42", "s") + SYNC).error is None


def test_a_transaction_that_had_failed_before():
    with lost("BEGIN", "SELECT 1/0") as own:
        assert own.ask(SYNC).status == "E"
        assert told(own.query("COMMIT")) == ("CZ", None, ["ROLLBACK"], "I")


def test_a_savepoint_went_with_its_server():
    for fault in ((), ("SELECT 1/0",)):
        with lost(*WRITTEN, "SAVEPOINT a", *fault) as own:
            for _ in range(2):
                assert told(own.query("ROLLBACK TO a")) == ("EZ", "40001", [], "E")
            assert told(own.query("ROLLBACK AND CHAIN")) == ("CZ", None, ["ROLLBACK"], "T")
            assert own.query("ROLLBACK TO a").error["C"] == "3B001", "another transaction, and nothing was lost in it"


def in_doubt(*before, flight: bytes) -> None:
    """The primary has committed and the standby has the WAL: only the answer is missing."""
    with servers() as (cluster, gate):
        cluster.primary.set("synchronous_commit", "local")
        cluster.primary.set("synchronous_standby_names", "standby1")
        own = client(gate, "SET synchronous_commit = remote_apply", *before)
        cluster.wait_for_replay()
        cluster.standbys[0].pause_replay()
        own.send(flight)
        cluster.primary.wait_for_backends("wait_event = 'SyncRep'")
        received = f"SELECT pg_last_wal_receive_lsn() >= '{cluster.primary.one('SELECT pg_current_wal_flush_lsn()')}'"
        harness.wait_until(lambda: cluster.standbys[0].one(received), "the standby has the commit")
        lose(cluster, gate)
        error = own.answer().error
        assert rows(cluster.servers[1]) != [] and error["C"] == "08007", error


def test_what_may_have_been_committed_is_never_called_rolled_back():
    in_doubt(*WRITTEN, flight=query("ROLLBACK; INSERT INTO t VALUES (1)"))
    in_doubt(*WRITTEN, flight=query("INSERT INTO t VALUES (1); COMMIT; /*" + "x" * 70000 + "*/"))
    in_doubt("CREATE TEMP TABLE x (i int)", *WRITTEN, flight=query("COMMIT"))


def test_a_reader_fails_when_the_primary_is_gone():
    with servers() as (cluster, gate):
        own = client(gate, "SELECT count(*) FROM g", "BEGIN", "SELECT count(*) FROM g")
        failing = "SELECT 1 / (count(*) - {}) FROM g a, g b WHERE a.i = 1"
        own.query(failing.format(0))
        with harness.stalled(cluster.standbys[0].one("SELECT pid FROM pg_stat_activity WHERE query ~ '^SELECT 1 /'")):
            harness.wait_until_read(own.send(query(failing.format(3000))).socket)
            cluster.primary.stop(signal.SIGKILL)
        answer = own.answer()
        assert answer.kinds.endswith("EZ") and answer.status == "E", answer


def test_a_result_ends_with_an_error_between_two_rows():
    with servers(weights=(1, 0)) as (cluster, gate):
        own = client(gate)
        own.send(query("SELECT a.i, repeat('x', 300) FROM g a, g b"))
        own.answer(until="D")
        cluster.primary.wait_for_backends("wait_event = 'ClientWrite'")
        lose(cluster, gate)
        assert own.answer().error["C"] == "08006"
        assert own.query("SELECT count(*) FROM g").rows == [("3000",)]


def test_a_read_is_run_again():
    with servers(weights=(1, 0)) as (cluster, gate):
        own = client(gate, "SELECT count(*) FROM g a, g b WHERE a.i < 0")
        # It takes hours on the first primary.
        factor = f"CASE current_setting('port') WHEN '{cluster.primary.port}' THEN 100000 ELSE 1 END"
        read = f"SELECT count(*) FROM g a, g b, generate_series(1, {factor}) WHERE a.i + b.i > 0"
        own.query(f"{read} LIMIT 0")
        own.send(query(read))
        cluster.primary.wait_for_backends("state = 'active' AND query LIKE '%b.i > 0'")
        lose(cluster, gate, signal.SIGINT)
        assert own.answer().rows == [("9000000",)]


def test_what_code_behind_a_table_may_have_left_ends_no_session():
    with lost(*WRITTEN, pool_mode="transaction") as own:
        assert own.query("SELECT 1").error["C"] == "40001"


def test_a_rollback_under_way_is_one():
    with servers() as (cluster, gate):
        own = client(gate, *WRITTEN)
        cluster.primary.freeze()
        own.send(query("ROLLBACK"))
        harness.wait_until_read(own.socket)
        lose(cluster, gate)
        assert told(own.answer()) == ("CZ", None, ["ROLLBACK"], "I")


def test_nobody_hears_an_error_that_he_has_not_asked_for():
    with servers() as (cluster, gate):
        own = client(gate, "BEGIN")
        own.send(run("INSERT INTO t VALUES (1)") + FLUSH).answer(until="C")
        lose(cluster, gate)
        own.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            raise AssertionError(f"told without having asked: {own.read()}")
        own.socket.settimeout(harness.WAIT_LIMIT)
        assert own.ask(run("INSERT INTO t VALUES (2)") + SYNC).error["C"] == "40001"
