"""A long statement does not keep its worker thread from serving other clients."""

import re
import shutil

import harness
import wire
from gate import Gate

STANDBYS = 0


def prepare(cluster):
    cluster.primary.set("log_statement", "none")
    cluster.run("CREATE TABLE t (s text)")


def insert_with_rows(row_count: int) -> str:
    return "INSERT INTO t VALUES " + ",".join(f"('{number:0195}')" for number in range(row_count))


def test_a_streamed_statement_is_read_in_bounded_rounds(cluster):
    if not shutil.which("strace"):
        raise harness.Skip("strace is not installed")
    with Gate(cluster, weights=(1,), worker_threads=1) as gate, gate.wire() as client:
        log = harness.LogFile(gate.directory / "strace.log")
        tracer = harness.start_process(["strace", "-ff", "-s0", "-e", "trace=/epoll_p?wait,recvfrom", "-o",
                                        gate.directory / "calls", "-p", gate.process.pid], log.path, as_owner=False)
        if log.wait_for("attached|not permitted")[0] != "attached":
            raise harness.Skip("ptrace is not permitted")
        sql = insert_with_rows(50_000)
        for request in (wire.query(sql), wire.ask(sql), wire.ask("SELECT length($1)", sql)):
            assert not client.ask(request).error
        tracer.terminate()
        harness.wait_for_end(tracer)
        rounds = [sum(map(int, re.findall(r"(?m)^recvfrom.* = (\d+)$", calls)))
                  for thread in gate.directory.glob("calls.*") for calls in thread.read_text().split("epoll_")]
        assert sum(rounds) > 3 * len(sql)
        assert max(rounds) < 1_000_000, max(rounds)


def test_statements_that_side_threads_analyze_keep_their_own_effects(cluster):
    sql = insert_with_rows(5000)
    with Gate(cluster, weights=(1,), worker_threads=1, pool_mode="transaction", num_init_children=1) as gate, \
            gate.wire() as first, gate.wire() as second:
        with gate.wire() as leaving:
            leaving.send(wire.query(sql))
        clients = {"5MB": first, "6MB": second}
        for value, client in clients.items():
            client.send(wire.query(f"SET work_mem = '{value}'; {sql}"))
        for value, client in clients.items():
            assert client.answer().tags == ["SET", "INSERT 0 5000"]
            assert client.ask(wire.ask(sql)).tags == ["INSERT 0 5000"]
            assert client.query("SHOW work_mem").one == value
