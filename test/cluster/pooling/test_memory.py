"""What clients make pgtorii keep has a total."""

import contextlib
import os
import select
import socket
import threading

import harness
import wire
from gate import Gate
from test_pipelines import send_cancel
from wire import SYNC, parse, query

STANDBYS = 0
MB = 1024 * 1024
CLIENT_COUNT = int(os.environ.get("PGTORII_CLIENTS", "60"))
LONG_INSERT = "INSERT INTO t VALUES " + ",".join([f"(length('{'x' * 3500}'))"] * 1000)
SMALL_POOL = {"pool_mode": "transaction", "num_init_children": 2, "max_pool": 2, "worker_threads": 2}


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int); CREATE ROLE other LOGIN; ALTER ROLE postgres SET log_statement = none")


class CappedGate(Gate):
    """Has 512 MB for its data, as in a container."""

    def launcher(self) -> list:
        return super().launcher() if self.sanitizer else ["prlimit", f"--data={512 * MB}", self.program]


@contextlib.contextmanager
def full_pool(gate: Gate):
    with gate.wire() as first, gate.wire() as second:
        for each in (first, second):
            each.query("BEGIN; TABLE t LIMIT 0")
        yield first, second


class Senders(contextlib.ExitStack):
    """Clients that each send the same request, without waiting for pgtorii to read it."""

    def __init__(self, gate: Gate, count: int, request: bytes):
        super().__init__()
        self.clients = [self.enter_context(gate.wire()) for _ in range(count)]
        for each in self.clients:
            each.socket.settimeout(600)
            each.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 * 1024)
            threading.Thread(target=self._send, args=(each, request), daemon=True).start()

    @staticmethod
    def _send(client: wire.Wire, request: bytes) -> None:
        with contextlib.suppress(OSError):  # the test may end before pgtorii has read it
            client.send(request)


def test_waiting_clients_with_long_statements_are_served_within_the_memory(cluster):
    settings = {"request_memory_max": "48MB"} if CLIENT_COUNT < 200 else {}
    for form in (query, wire.ask):
        cluster.run("TRUNCATE t")
        with CappedGate(cluster, **SMALL_POOL | settings, query_wait_timeout=0) as gate, full_pool(gate) as holders:
            before = gate.rss()
            with Senders(gate, CLIENT_COUNT, form(LONG_INSERT)) as senders:
                for each in senders.clients:
                    assert each.read().fields()["M"] == "waiting for a server connection"
                assert gate.one("SELECT 1", user="other") == 1
                assert holders[0].query(LONG_INSERT).tags == ["INSERT 0 1000"]  # it is read at once
                for each in holders:
                    each.query("ROLLBACK")
                assert [each.answer().tags for each in senders.clients] == [["INSERT 0 1000"]] * CLIENT_COUNT
                growth = gate.rss(peak=True) - before
            print(f"{CLIENT_COUNT} clients: pgtorii has grown by {growth // MB} MB")
            assert gate.sanitizer or growth < (100 if settings else 400) * MB
        assert cluster.primary.one("SELECT count(*) FROM t") == 1000 * CLIENT_COUNT


def test_waiting_clients_leave_their_extended_requests_in_the_sockets(cluster):
    """What they had buffered would count against the clients that get a connection, and stall those."""
    count = 200
    pipeline = b"".join(parse(f"SELECT '{'x' * 1000}'") for _ in range(200)) + SYNC
    for request in (wire.ask(LONG_INSERT), pipeline):
        with Gate(cluster, **SMALL_POOL, request_memory_max=1, measures_heap=True) as gate, full_pool(gate):
            before = gate.heap()
            with Senders(gate, count, request) as senders:
                for each in senders.clients:
                    assert each.read().fields()["M"] == "waiting for a server connection"
                assert before is None or (gate.heap() - before) / count < 48 * 1024


def test_an_unread_statement_is_refused_like_any_other(cluster):
    cluster.run("TRUNCATE t")
    with Gate(cluster, **SMALL_POOL, request_memory_max=1, query_wait_timeout=1) as gate, full_pool(gate) as holders:
        for form, start, status in ((query, "", "I"), (wire.ask, "", "I"), (query, "BEGIN; ", "E")):
            with Senders(gate, 3, form(start + LONG_INSERT)) as senders:
                for each in senders.clients:
                    answer = each.answer()
                    assert (answer.error["S"], answer.error["C"], answer.status) == ("ERROR", "53300", status)
        gate.reload(query_wait_timeout=0)
        with Senders(gate, 1, query(LONG_INSERT)) as senders:
            client = senders.clients[0]
            assert client.read().fields()["M"] == "waiting for a server connection"
            send_cancel(gate.port, client)
            assert client.answer().error["C"] == "57014"
            holders[0].query("ROLLBACK")
            assert client.query("SELECT count(*) FROM t").one == "0"


def test_a_client_that_stops_sending_holds_up_no_other(cluster):
    with Gate(cluster, **SMALL_POOL, request_memory_max="1MB") as gate, gate.wire() as stalled, gate.wire() as client:
        request = query(LONG_INSERT)
        stalled.send(request[:-1])
        assert client.ask(request).tags == ["INSERT 0 1000"]
        assert stalled.ask(request[-1:]).tags == ["INSERT 0 1000"]


def test_prepared_statement_memory_max_counts_the_real_bytes(cluster):
    limit = 16 * MB
    with Gate(cluster, prepared_statement_memory_max=limit, fact_cache_size="64kB", measures_heap=True) as gate, \
            gate.wire() as client, gate.wire() as modest:
        modest.ask(parse("SELECT 1", "kept"), SYNC)
        before = peak = gate.heap()
        for number in range(20_000):
            sql = f"SELECT t{number}.i, lower(u.i::text) FROM t t{number} JOIN t u USING (i) WHERE t{number}.i = $1"
            answer = client.ask(parse(sql, f"s{number}"), SYNC)
            if answer.error or not answer.kinds.endswith("Z") or select.select([client.socket], [], [], 0)[0]:
                break
            if number % 100 == 0 and before is not None:
                peak = gate.heap()
        error = answer.error or client.answer().error
        assert error["C"] == "53200" and "prepared_statement_memory_max" in error["D"]
        print(f"{number} statements")
        assert before is None or 0.7 * limit < peak - before < 1.2 * limit, peak - before
        harness.wait_until(lambda: not modest.ask(parse("SELECT 2"), SYNC).error, "other clients go on")
