"""A shutdown reports the true outcome of each transaction, and a restart refuses no connection."""

import itertools
import signal
import socket
import subprocess
import threading
import time

import psycopg2

import harness
import wire
from gate import Gate
from scenario import AdminGate
from test_console import CONSOLE_SETTINGS, Console

STANDBYS = 0
LONG_TIMEOUT = 600  # a shutdown_timeout, in seconds, that no test reaches
MODES = ("session", "transaction")
unique_numbers = itertools.count(1)


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int); CREATE TABLE written (writer int, i int)")


def count_rows_with(cluster, number: int) -> int:
    return cluster.primary.one(f"SELECT count(*) FROM t WHERE i = {number}")


def send_blocked(cluster, client: wire.Wire, holder: harness.Session, request: bytes) -> None:
    """Sends a request that waits for the table until `holder` ends its transaction."""
    holder.run("BEGIN; LOCK t")
    client.send(request)
    harness.wait_until(lambda: cluster.primary.count_backends("wait_event_type = 'Lock'"), "the request is blocked")


def wait_until_nothing_runs(cluster) -> None:
    harness.wait_until(lambda: cluster.primary.count_backends("state = 'active'") == 0, "the statement has ended")


def test_open_transactions_finish_and_idle_clients_are_closed(cluster):
    for mode in MODES:
        with Gate(cluster, shutdown_timeout=LONG_TIMEOUT, pool_mode=mode) as gate, cluster.primary.session() as holder:
            idle, open_, running = gate.wire(), gate.wire(), gate.wire()
            first, second, third, pipelined = itertools.islice(unique_numbers, 4)
            open_.query("BEGIN")
            send_blocked(cluster, running, holder, wire.query(f"INSERT INTO t VALUES ({first})") +
                         wire.query(f"INSERT INTO t VALUES ({pipelined})") +
                         wire.query(f"INSERT INTO t VALUES ({third}); SET work_mem = '8MB'"))  # waits in pgtorii
            gate.process.send_signal(signal.SIGINT)
            assert idle.answer().error["C"] == "57P01"
            holder.run("COMMIT")
            assert running.answer().tags == running.answer().tags == ["INSERT 0 1"]
            assert running.answer().error["C"] == "57P01"
            assert open_.query(f"INSERT INTO t VALUES ({second})").tags == ["INSERT 0 1"]
            assert open_.query("COMMIT").tags == ["COMMIT"]
            assert open_.answer().error["C"] == "57P01"
            assert harness.wait_for_end(gate.process) == 0
        assert [count_rows_with(cluster, each) for each in (first, second, third, pipelined)] == [1, 1, 0, 1]


def test_an_interrupted_write_is_cancelled_and_never_gets_57p01(cluster):
    def stop_by_timeout(gate):
        gate.process.send_signal(signal.SIGINT)

    def stop_by_second_signal(gate):
        gate.process.send_signal(signal.SIGINT)
        gate.log.wait_for("shutting down by signal 2")
        gate.process.send_signal(signal.SIGINT)

    def stop_by_command(gate):
        subprocess.run([gate.program, "-f", gate.conf, "-m", "fast", "stop"], check=True, capture_output=True,
                       timeout=harness.WAIT_LIMIT)

    for end, limit in ((stop_by_timeout, 1), (stop_by_second_signal, LONG_TIMEOUT), (stop_by_command, LONG_TIMEOUT)):
        for form in (wire.query, wire.ask):
            number = next(unique_numbers)
            with Gate(cluster, **CONSOLE_SETTINGS, shutdown_timeout=limit) as gate, cluster.primary.session() as holder:
                client = gate.wire()
                send_blocked(cluster, client, holder, form(f"INSERT INTO t VALUES ({number})"))
                end(gate)
                assert client.answer().error["C"] == "08007", end.__name__
                wait_until_nothing_runs(cluster)
                holder.run("COMMIT")
                assert harness.wait_for_end(gate.process) == 0
            assert count_rows_with(cluster, number) == 0


def test_kill_does_not_claim_that_a_write_has_failed(cluster):
    number = next(unique_numbers)
    with Gate(cluster, **CONSOLE_SETTINGS) as gate, cluster.primary.session() as holder:
        client = gate.wire()
        send_blocked(cluster, client, holder, wire.query(f"INSERT INTO t VALUES ({number})"))
        Console(gate).ask("KILL postgres")
        assert client.answer().error["C"] == "08007"
        holder.run("COMMIT")
        harness.wait_until(lambda: count_rows_with(cluster, number) == 1, "the write is committed")


def test_reads_and_open_transactions_are_cancelled_with_57p01(cluster):
    number = next(unique_numbers)
    for before, statement in (("SELECT 1", "SELECT count(*) FROM t"), ("BEGIN", f"INSERT INTO t VALUES ({number})")):
        with Gate(cluster, shutdown_timeout=0) as gate, cluster.primary.session() as holder:
            client = gate.wire()
            client.query(before)
            send_blocked(cluster, client, holder, wire.query(statement))
            gate.stop()
            assert client.answer().error["C"] == "57P01"
            wait_until_nothing_runs(cluster)
    assert count_rows_with(cluster, number) == 0


def test_ten_restarts_refuse_no_connection_and_write_no_row_twice(cluster):
    """Each writer repeats a row after any error but 08007, as applications do."""
    stop, failures, counts = threading.Event(), [], [0] * 32

    def write(gate, writer: int) -> None:
        insert = f"INSERT INTO written SELECT {writer}, {{}} FROM pg_sleep(0.05)"
        while not stop.is_set():
            try:
                conn = gate.session()
            except psycopg2.Error as error:
                failures.append(error)
                return
            try:
                while not stop.is_set():
                    statements = [insert.format(counts[writer])]
                    for each in statements if writer % 2 else ["BEGIN", *statements, "COMMIT"]:
                        conn.run(each)
                    counts[writer] += 1
            except psycopg2.Error as error:
                if error.pgcode not in (None, "57P01"):
                    failures.append(error)
            conn.close()

    with socket.create_server(("127.0.0.1", harness.hold_port()), backlog=128) as kept, \
            Gate(cluster, port=kept.getsockname()[1], given=kept, shutdown_timeout=LONG_TIMEOUT,
                 pool_mode="transaction", num_init_children=20) as gate:
        writers = [threading.Thread(target=write, args=(gate, each), daemon=True) for each in range(len(counts))]
        for each in writers:
            each.start()

        def wait_for_progress() -> None:
            before = list(counts)
            harness.wait_until(lambda: failures or all(now > then for now, then in zip(counts, before, strict=True)),
                               "each writer has written")
        try:
            for _ in range(10):
                wait_for_progress()
                gate.stop()
                gate.start()
            wait_for_progress()
        finally:
            stop.set()
        for each in writers:
            each.join(harness.WAIT_LIMIT)
    assert not failures, failures
    with cluster.primary.session() as conn:
        assert conn.rows("SELECT writer, i FROM written ORDER BY 1, 2") == [
            (writer, i) for writer, count in enumerate(counts) for i in range(count)]


def test_a_stop_ends_although_signals_keep_coming(cluster):
    for _ in range(20):
        with Gate(cluster) as gate:
            limit = time.monotonic() + harness.WAIT_LIMIT
            while "system is shutdown" not in gate.log.since():
                assert time.monotonic() < limit, "pgtorii has not shut down"
                for number in (signal.SIGINT, signal.SIGSTOP, signal.SIGTERM, signal.SIGQUIT, signal.SIGCONT):
                    gate.process.send_signal(number)
            # A signal that comes after the shutdown may end the process.
            assert harness.wait_for_end(gate.process) <= 0
            gate.start()


def test_a_stop_ends_after_a_command_could_not_be_started():
    too_long_for_execve = "true " + "x" * 200_000
    with harness.Cluster(1) as cluster, AdminGate(cluster, failover_command=too_long_for_execve) as gate:
        gate.ask("D", 1)
        gate.log.wait_for("script failed")
