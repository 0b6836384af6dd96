"""The exact messages that a client receives when the primary fails, and switchovers that lose no write."""

import contextlib
import functools
import itertools
import signal
import threading
import time

import harness
import pcp
from gate import Gate
from test_promotion import FAST_FAILOVER, promote
from wire import FLUSH, SYNC, bind, close_statement, describe_statement, execute, function_call, parse, query

SCHEMA = "CREATE TABLE t (i int); CREATE TABLE g AS SELECT i FROM generate_series(1, 3000) i"
UNCOMMITTED_WRITE = ("BEGIN", "INSERT INTO t VALUES (0)")
SMALL_POOL = {"files": {"pcp.conf": pcp.CONF}, "pool_mode": "transaction", "num_init_children": 2, "max_pool": 1}
COMMITTING_PROCEDURE = ("CREATE PROCEDURE p(int) LANGUAGE plpgsql AS "
                        "'BEGIN INSERT INTO t VALUES ($1); COMMIT; PERFORM pg_sleep(0.3); END'")


def parse_bind_execute(sql: str) -> bytes:
    return parse(sql) + bind() + execute()


@contextlib.contextmanager
def cluster_and_proxy(schema: str = "", **settings):
    with harness.Cluster(1) as cluster:
        cluster.run(f"{SCHEMA};{schema}")
        with Gate(cluster, **{**FAST_FAILOVER, **settings}) as gate:
            yield cluster, gate


def connect_and_run(gate: Gate, *before):
    client = gate.wire()
    for each in before:
        client.ask(each if isinstance(each, bytes) else query(each))
    return client


def fail_primary(cluster: harness.Cluster, gate: Gate, how: signal.Signals = signal.SIGKILL) -> None:
    cluster.primary.stop(how)
    gate.log.wait_for("set new primary node: 1", alive=gate.process)


@contextlib.contextmanager
def client_after_failover(*before, **settings):
    """Yields a client that ran these statements and was idle when the primary failed."""
    with cluster_and_proxy(**settings) as (cluster, gate):
        client = connect_and_run(gate, *before)
        fail_primary(cluster, gate)
        yield client


def stored_values(server: harness.Server) -> list[int]:
    with server.session() as client:
        return sorted(i for i, in client.rows("SELECT i FROM t"))


def reply_summary(answer) -> tuple:
    return answer.kinds, (answer.error or {}).get("C"), answer.tags, answer.status


def test_a_read_is_retried_if_its_first_rows_arrive_with_the_shutdown():
    for node in (0, 1):
        with cluster_and_proxy(weights=(1 - node, node)) as (cluster, gate):
            stopped, other = cluster.servers[node], cluster.servers[1 - node]
            slow = f"i = 2 AND current_setting('port') = '{stopped.port}'"
            sql = (f"SELECT i, current_setting('port') FROM g WHERE i <= 2 AND CASE WHEN {slow} "
                   "THEN (SELECT count(*) FROM g a, g b, g c) > 0 ELSE true END")
            clients = [connect_and_run(gate, "SET jit = off").send(each)
                       for each in (query(sql), parse_bind_execute(sql) + SYNC)]
            stopped.wait_for_backends("state = 'active' AND query LIKE 'SELECT i,%' "
                                      "AND query_start < clock_timestamp() - '0.3 s'::interval", 2)
            stopped.stop()
            for client in clients:
                answer = client.answer()
                assert not answer.error, (node, answer.error)
                assert [list(row) for row in answer.rows] == [["1", str(other.port)], ["2", str(other.port)]]


def test_a_session_survives_a_shutdown_that_probes_are_slow_to_see():
    with cluster_and_proxy(health_check_timeout=20, connect_timeout=20_000) as (cluster, gate):
        busy, idle = connect_and_run(gate, *UNCOMMITTED_WRITE), connect_and_run(gate, *UNCOMMITTED_WRITE)
        busy.send(query("INSERT INTO t SELECT 1 FROM pg_sleep(60)"))
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        pids = cluster.primary.one("SELECT array_agg(pid) FROM pg_stat_activity WHERE query LIKE 'INSERT%'")
        postmaster = cluster.primary.process
        postmaster.send_signal(signal.SIGSTOP)
        postmaster.send_signal(signal.SIGINT)
        harness.signal_each(pids, signal.SIGTERM)
        time.sleep(1)
        postmaster.send_signal(signal.SIGCONT)
        assert reply_summary(busy.answer()) == ("EZ", "40001", [], "E")
        assert reply_summary(idle.query("SELECT 1")) == ("EZ", "40001", [], "E")


def test_a_session_survives_a_shutdown_while_health_checks_are_retried():
    with cluster_and_proxy(backend_flag0="DISALLOW_TO_FAILOVER", health_check_max_retries=100) as (cluster, gate):
        client = connect_and_run(gate, *UNCOMMITTED_WRITE).send(query("INSERT INTO t SELECT 1 FROM pg_sleep(60)"))
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        gate.process.send_signal(signal.SIGSTOP)  # so that no probe sees the server shutting down
        cluster.primary.stop()
        gate.process.send_signal(signal.SIGCONT)
        assert reply_summary(client.answer()) == ("EZ", "40001", [], "E")


def test_a_switchover_warns_if_the_old_primary_cannot_reload_its_configuration():
    with cluster_and_proxy(**SMALL_POOL) as (cluster, gate):
        with (cluster.primary.directory / "postgresql.conf").open("a") as file:
            file.write("\nwork_mme = 1\n")
        promote(gate, 1)
        gate.log.wait_for("set new primary node: 1")
        assert "could not make node 0 read-only" in gate.log.since()


def test_a_switchover_loses_no_write_that_waited_for_a_pool_slot():
    for _ in range(2):
        with cluster_and_proxy(**SMALL_POOL) as (cluster, gate):
            stop, numbers, confirmed = threading.Event(), itertools.count(1), []

            def read(client, stop=stop):
                while not stop.is_set():
                    client.query("SELECT count(*) FROM g a, g b WHERE a.i <= 1500 AND b.i <= 1500")

            def write(client, stop=stop, numbers=numbers, confirmed=confirmed):
                while not stop.is_set():
                    number = next(numbers)
                    if client.query(f"INSERT INTO t VALUES ({number})").error is None:
                        confirmed.append(number)

            def switch_over(stop=stop, confirmed=confirmed, gate=gate):
                try:
                    harness.wait_until(lambda: len(confirmed) >= 18, "the writers have started")
                    assert promote(gate, 1)[0] == "d"
                    before = len(confirmed)
                    harness.wait_until(lambda: len(confirmed) >= before + 12, "the writers continue")
                finally:
                    stop.set()

            clients = [functools.partial(each, gate.wire()) for each in [read] * 6 + [write] * 6]
            harness.run_in_parallel(switch_over, *clients)
            gone = set(confirmed) - set(stored_values(cluster.servers[1]))
            assert confirmed and not gone, f"confirmed, and gone: {sorted(gone)}"


def test_a_switchover_runs_nothing_twice():
    with cluster_and_proxy(COMMITTING_PROCEDURE, fence_command="sleep 2", **SMALL_POOL) as (cluster, gate):
        readers = [connect_and_run(gate, "SELECT 1 FROM g LIMIT 1") for _ in range(2)]
        writers = [connect_and_run(gate) for _ in range(16)]
        for each in readers:
            each.send(query("SELECT count(*) FROM g a, g b, (VALUES (1), (2), (3)) c"))
            harness.wait_until_read(each.socket)
        for number, each in enumerate(writers):
            each.send(query(f"CALL p({number})"))
            harness.wait_until_read(each.socket)
        assert promote(gate, 1)[0] == "d"
        assert [each.answer().error for each in writers] == [None] * 16
        assert stored_values(cluster.servers[1]) == list(range(16))


def test_a_transaction_that_begins_with_its_first_statement_is_lost_as_a_whole():
    with cluster_and_proxy() as (cluster, gate):
        client = connect_and_run(gate, "DELETE FROM t")
        client.send(parse_bind_execute("BEGIN") + parse_bind_execute("INSERT INTO t VALUES (1)")
                    + parse_bind_execute("SELECT pg_sleep(30)") + SYNC,
                    parse_bind_execute("INSERT INTO t VALUES (2)") + SYNC, parse_bind_execute("ROLLBACK") + SYNC)
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        fail_primary(cluster, gate, signal.SIGINT)
        answers = [client.answer() for _ in range(3)]
        assert [(answer.error or {}).get("C") for answer in answers] == ["40001", "25P02", None]
        assert [answer.status for answer in answers] == ["E", "E", "I"]
        assert stored_values(cluster.servers[1]) == []


def test_a_lost_transaction_accepts_close_followed_by_query_as_pgjdbc_sends_them():
    with client_after_failover("BEGIN", parse("SELECT 1", "s") + SYNC) as client:
        assert reply_summary(client.ask(close_statement("s"), query("ROLLBACK"))) == ("3CZ", None, ["ROLLBACK"], "I")
    with client_after_failover(*UNCOMMITTED_WRITE, parse("SELECT 1", "s") + SYNC) as client:
        assert client.ask(close_statement("s"), query("COMMIT")).error["C"] == "40001"


def test_a_failed_transaction_is_answered_as_by_the_server():
    with client_after_failover(*UNCOMMITTED_WRITE) as client:
        assert client.query("SELECT 1").error["C"] == "40001"
        got = client.ask(parse("ROLLBACK") + describe_statement() + FLUSH, bind() + execute() + SYNC)
        assert reply_summary(got) == ("1tn2CZ", None, ["ROLLBACK"], "I")
    with client_after_failover(*UNCOMMITTED_WRITE) as client:
        assert client.query("ROLLBACK AND CHAIN").status == "T"
    with client_after_failover(*UNCOMMITTED_WRITE) as client:
        client.query("SELECT 1")
        assert reply_summary(client.query("ROLLBACK; SELECT 1")) == ("CTDCZ", None, ["ROLLBACK", "SELECT 1"], "I")
    with client_after_failover(*UNCOMMITTED_WRITE) as client:
        client.ask(parse("SELECT 1") + function_call(1396, "-5") + SYNC)
        assert client.query("ROLLBACK").tags == ["ROLLBACK"], "one ReadyForQuery too many"


def test_a_prepared_statement_can_be_closed_in_a_lost_transaction():
    with client_after_failover("BEGIN", parse("SELECT 1", "s") + SYNC) as client:
        client.query("SELECT 1")
        assert client.ask(close_statement("s") + SYNC).kinds == "3Z"
        client.query("ROLLBACK")
        assert client.ask(parse("SELECT 42", "s") + SYNC).error is None


def test_a_transaction_that_failed_before_the_failover_stays_aborted():
    with client_after_failover("BEGIN", "SELECT 1/0") as client:
        assert client.ask(SYNC).status == "E"
        assert reply_summary(client.query("COMMIT")) == ("CZ", None, ["ROLLBACK"], "I")


def test_savepoints_are_lost_with_their_server():
    for fault in ((), ("SELECT 1/0",)):
        with client_after_failover(*UNCOMMITTED_WRITE, "SAVEPOINT a", *fault) as client:
            for _ in range(2):
                assert reply_summary(client.query("ROLLBACK TO a")) == ("EZ", "40001", [], "E")
            assert reply_summary(client.query("ROLLBACK AND CHAIN")) == ("CZ", None, ["ROLLBACK"], "T")
            assert client.query("ROLLBACK TO a").error["C"] == "3B001", "the new transaction has lost nothing"


def check_commit_in_doubt(*before, request: bytes) -> None:
    """The primary has committed and the standby has the WAL: only the answer is missing."""
    with cluster_and_proxy() as (cluster, gate):
        cluster.primary.set("synchronous_commit", "local")
        cluster.primary.set("synchronous_standby_names", "standby1")
        client = connect_and_run(gate, "SET synchronous_commit = remote_apply", *before)
        cluster.wait_for_replay()
        cluster.standbys[0].pause_replay()
        client.send(request)
        cluster.primary.wait_for_backends("wait_event = 'SyncRep'")
        received = f"SELECT pg_last_wal_receive_lsn() >= '{cluster.primary.one('SELECT pg_current_wal_flush_lsn()')}'"
        harness.wait_until(lambda: cluster.standbys[0].one(received), "the standby has the commit")
        fail_primary(cluster, gate)
        error = client.answer().error
        assert stored_values(cluster.servers[1]) != [] and error["C"] == "08007", error


def test_a_possible_commit_is_never_reported_as_rolled_back():
    check_commit_in_doubt(*UNCOMMITTED_WRITE, request=query("ROLLBACK; INSERT INTO t VALUES (1)"))
    check_commit_in_doubt(*UNCOMMITTED_WRITE,
                          request=query("INSERT INTO t VALUES (1); COMMIT; /*" + "x" * 70000 + "*/"))
    check_commit_in_doubt("CREATE TEMP TABLE x (i int)", *UNCOMMITTED_WRITE, request=query("COMMIT"))


def test_an_error_on_a_standby_aborts_the_transaction_while_the_primary_is_down():
    with cluster_and_proxy() as (cluster, gate):
        client = connect_and_run(gate, "SELECT count(*) FROM g", "BEGIN", "SELECT count(*) FROM g")
        failing = "SELECT 1 / (count(*) - {}) FROM g a, g b WHERE a.i = 1"
        client.query(failing.format(0))
        with harness.stalled(cluster.standbys[0].one("SELECT pid FROM pg_stat_activity WHERE query ~ '^SELECT 1 /'")):
            harness.wait_until_read(client.send(query(failing.format(3000))).socket)
            cluster.primary.stop(signal.SIGKILL)
        answer = client.answer()
        assert answer.kinds.endswith("EZ") and answer.status == "E", answer


def test_a_write_with_a_long_parameter_waits_for_the_primary():
    with cluster_and_proxy(auto_promote="off", failover_hold_timeout=1) as (cluster, gate):
        client = connect_and_run(gate, parse("INSERT INTO t VALUES (length($1))", "long") + SYNC)
        cluster.primary.stop(signal.SIGKILL)
        assert client.query("INSERT INTO t VALUES (1)").error["C"] in ("57P03", "08007")
        assert client.ask(bind("x" * 1_000_000, statement="long"), execute(), SYNC).error["C"] == "57P03"


def test_a_write_after_a_read_of_a_new_table_waits_for_the_primary():
    with cluster_and_proxy(auto_promote="off", failover_hold_timeout=1, catalog_wait_timeout=0) as (cluster, gate):
        client = connect_and_run(gate)
        cluster.primary.stop(signal.SIGKILL)
        batch = parse_bind_execute("SELECT count(*) FROM g") + parse_bind_execute("INSERT INTO t VALUES (1)")
        assert client.ask(batch, SYNC).error["C"] == "57P03"


def reported_parameters(*answers) -> dict[str, str]:
    return dict(each.body.decode().split("\0")[:2]
                for answer in answers for each in answer.messages if each.kind == "S")


def test_the_parameters_that_a_lost_transaction_had_set_are_reported_as_restored():
    with client_after_failover("SET TimeZone = 'Asia/Tokyo'", *UNCOMMITTED_WRITE, "SET TimeZone = 'Europe/Rome'",
                               "SET LOCAL standard_conforming_strings = off") as client:
        assert reported_parameters(client.query("SELECT 1"), client.query("ROLLBACK")) == {
            "TimeZone": "Asia/Tokyo", "standard_conforming_strings": "on"}
        assert client.query("SHOW TimeZone").one == "Asia/Tokyo"


def test_a_parameter_that_was_committed_in_the_request_that_began_the_lost_transaction_stays():
    committed = ("BEGIN", "SET TimeZone = 'Asia/Tokyo'", "SET DateStyle = 'German'",
                 "SET LOCAL IntervalStyle = iso_8601")
    with client_after_failover(*committed, "COMMIT; BEGIN; SET DateStyle = 'SQL'", *UNCOMMITTED_WRITE[1:]) as client:
        assert reported_parameters(client.query("SELECT 1"), client.query("ROLLBACK")) == {"DateStyle": "German, DMY"}
        assert client.query("SHOW TimeZone").one == "Asia/Tokyo"


def test_a_result_ends_with_an_error_between_two_rows():
    with cluster_and_proxy(weights=(1, 0)) as (cluster, gate):
        client = connect_and_run(gate)
        client.send(query("SELECT a.i, repeat('x', 300) FROM g a, g b"))
        client.answer(until="D")
        cluster.primary.wait_for_backends("wait_event = 'ClientWrite'")
        fail_primary(cluster, gate)
        assert client.answer().error["C"] == "08006"
        assert client.query("SELECT count(*) FROM g").rows == [("3000",)]


def test_a_read_is_run_again():
    with cluster_and_proxy(weights=(1, 0)) as (cluster, gate):
        client = connect_and_run(gate, "SELECT count(*) FROM g a, g b WHERE a.i < 0")
        # The query takes hours on the first primary.
        factor = f"CASE current_setting('port') WHEN '{cluster.primary.port}' THEN 100000 ELSE 1 END"
        read = f"SELECT count(*) FROM g a, g b, generate_series(1, {factor}) WHERE a.i + b.i > 0"
        client.query(f"{read} LIMIT 0")
        client.send(query(read))
        cluster.primary.wait_for_backends("state = 'active' AND query LIKE '%b.i > 0'")
        fail_primary(cluster, gate, signal.SIGINT)
        assert client.answer().rows == [("9000000",)]


def test_possible_session_state_from_a_write_does_not_end_the_session_at_a_failover():
    with client_after_failover(*UNCOMMITTED_WRITE, pool_mode="transaction") as client:
        assert client.query("SELECT 1").error["C"] == "40001"


def test_a_rollback_that_a_failover_interrupts_succeeds():
    with cluster_and_proxy() as (cluster, gate):
        client = connect_and_run(gate, *UNCOMMITTED_WRITE)
        cluster.primary.freeze()
        client.send(query("ROLLBACK"))
        harness.wait_until_read(client.socket)
        fail_primary(cluster, gate)
        assert reply_summary(client.answer()) == ("CZ", None, ["ROLLBACK"], "I")


def test_an_idle_client_gets_the_error_only_with_its_next_request():
    with cluster_and_proxy() as (cluster, gate):
        client = connect_and_run(gate, "BEGIN")
        client.send(parse_bind_execute("INSERT INTO t VALUES (1)") + FLUSH).answer(until="C")
        fail_primary(cluster, gate)
        client.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            raise AssertionError(f"told without having asked: {client.read()}")
        client.socket.settimeout(harness.WAIT_LIMIT)
        assert client.ask(parse_bind_execute("INSERT INTO t VALUES (2)") + SYNC).error["C"] == "40001"
