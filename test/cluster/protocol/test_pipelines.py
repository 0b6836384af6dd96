"""Requests that a client sends without waiting for ReadyForQuery."""

import contextlib
import random
import signal
import socket
import threading

import harness
import wire
from gate import Gate
from relay import CHUNK, Relay
from web import ACCESS, Web
from wire import SYNC, ask, bind, describe_portal, execute, parse, query

STANDBYS = 1
COUNT_MARKER = "/* counted */"
MODES = ("session", "transaction")
ONE_SERVER = {f"backend_{each}1": None for each in ("hostname", "port", "weight", "application_name")}
# Settings that `pgtorii init` writes into a new configuration.
INIT_CONF = {"causal_reads": "global", "load_balance_read_write_transactions": "off", "backend_pid_source": "session",
             "causal_reads_by_table": "on"}
COUNT_ITEMS = "SELECT count(*) FROM items"


def prepare(cluster):
    cluster.run("""
        CREATE TABLE items (n int, id serial);
        CREATE TABLE fixed AS SELECT 1 AS n;
        CREATE TABLE blocker AS SELECT 1 AS n;
        CREATE TABLE keys (k int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, v int);
        CREATE FUNCTION add_item(t text) RETURNS void LANGUAGE sql AS 'INSERT INTO items VALUES (length(t))';
        CREATE FUNCTION key_count(i int) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM keys WHERE k > i';
        CREATE UNLOGGED TABLE unlogged AS SELECT 1 AS n""")


class HoldingRelay(Relay):
    """Can hold back the replies on connections that carry COUNT_MARKER, and counts the markers sent meanwhile."""

    def __init__(self, server):
        super().__init__(target=server.port)
        self._open = threading.Event()
        self._open.set()
        self._sent: dict[socket.socket, bytes] = {}

    def count(self) -> int:
        return sum(each.count(COUNT_MARKER.encode()) for each in list(self._sent.values()))

    def wait_for(self, count: int) -> None:
        harness.wait_until(lambda: self.count() >= count, f"{count} requests are sent before any reply", 10)

    @contextlib.contextmanager
    def holding(self):
        self._sent = {}
        self._open.clear()
        try:
            yield
        finally:
            self._open.set()

    def drop_held_connections(self) -> None:
        """Closes the connections whose replies are held, which are then lost."""
        for near, sent in list(self._sent.items()):
            if COUNT_MARKER.encode() in sent:
                near.shutdown(socket.SHUT_RDWR)

    def _forward(self, one, other, _observer) -> None:
        with contextlib.suppress(OSError):
            while data := one.recv(CHUNK):
                if one.getsockname()[1] == self.port:
                    if not self._open.is_set():
                        self._sent[one] = self._sent.get(one, b"") + data
                elif COUNT_MARKER.encode() in self._sent.get(other, b""):
                    self._open.wait()
                other.sendall(data)
        with contextlib.suppress(OSError):
            other.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def with_relay(cluster, node: int = 0, **settings):
    """Yields a HoldingRelay in front of server `node`, a pgtorii that connects through it, and a client."""
    cluster.run("DELETE FROM items")
    settings = {"weights": (1 - node, node), "worker_threads": 1, **settings}
    with (HoldingRelay(cluster.servers[node]) as relay,
          Gate(cluster, **{f"backend_port{node}": relay.port}, **settings) as gate,
          gate.wire() as client):
        yield relay, gate, client


def marked_queries(*texts: str) -> list[bytes]:
    """Returns a Query message for each text, with the comment that HoldingRelay counts."""
    return [query(f"{each} {COUNT_MARKER}") for each in texts]


def insert(n: int) -> str:
    return f"INSERT INTO items VALUES ({n})"


def warm_up(cluster, client, requests: list[bytes]) -> None:
    """Runs the requests one by one, so that their tables are looked up and their statements prepared."""
    for each in requests * 2:
        client.ask(each)
    client.query("ROLLBACK")
    cluster.run("DELETE FROM items")


def outcomes(client, count: int) -> list[str]:
    """Reads `count` answers, and returns the SQLSTATE (or "ok") and the transaction status of each."""
    answers = [client.answer() for _ in range(count)]
    return [f"{each.error['C'] if each.error else 'ok'} {each.status}" for each in answers]


def request_forms(client, *texts: str) -> list[list[bytes]]:
    """Returns the statements, each with one text parameter, as the three kinds of requests that drivers send."""
    for each in texts:
        assert not client.ask(parse(each, each), SYNC).error
    return [[bind(COUNT_MARKER, statement=each) + execute() + SYNC for each in texts],
            [ask(each, COUNT_MARKER) for each in texts],
            [query(each.replace("$1", f"'{COUNT_MARKER}'")) for each in texts]]


def assert_one_round_trip(relay, client, requests: list[bytes]) -> None:
    with relay.holding():
        client.send(requests[0])
        relay.wait_for(1)
        client.send(*requests[1:])
        relay.wait_for(len(requests))
    assert all(each.startswith("ok") for each in outcomes(client, len(requests)))


READS = ("SELECT n, $1::text FROM fixed", "SELECT count(*) FROM items WHERE $1 <> ''")
WRITES = ("INSERT INTO items VALUES (length($1))", "UPDATE items SET n = 1 WHERE $1 = ''")


def test_reads_and_writes_take_one_round_trip(cluster):
    for mode in MODES:
        for settings in (ONE_SERVER, {}, INIT_CONF, {"memory_cache_enabled": "on"}):
            with with_relay(cluster, pool_mode=mode, **settings) as (relay, _, client):
                for requests in request_forms(client, *WRITES, *READS):
                    warm_up(cluster, client, requests)
                    assert_one_round_trip(relay, client, requests * 100)  # more than one input buffer
                    blocks = [*marked_queries("BEGIN"), *requests, *marked_queries("COMMIT")] * 10
                    with relay.holding():
                        client.send(*blocks)
                        relay.wait_for(len(blocks))
                    assert outcomes(client, len(blocks)) == (["ok T"] * 5 + ["ok I"]) * 10
                    assert client.query(COUNT_ITEMS).one == "110"


def test_calls_with_known_effects_take_one_round_trip(cluster):
    with with_relay(cluster, pool_mode="transaction") as (relay, _, client):
        for requests in request_forms(client, "SELECT add_item($1)", "SELECT key_count(length($1))"):
            warm_up(cluster, client, requests)
            assert_one_round_trip(relay, client, requests * 10)
            assert client.query(COUNT_ITEMS).one == "10"


def test_reads_on_a_standby_take_one_round_trip(cluster):
    for mode in MODES:
        for settings in ({}, INIT_CONF):
            with with_relay(cluster, 1, pool_mode=mode, **settings) as (relay, _, client):
                for requests in request_forms(client, *READS):
                    warm_up(cluster, client, requests)
                    assert_one_round_trip(relay, client, requests * 50)
                    client.query("BEGIN READ ONLY")
                    assert_one_round_trip(relay, client, requests * 50)
                    assert client.query("COMMIT").status == "I"


def test_reads_see_pipelined_writes(cluster):
    with with_relay(cluster, weights=(0, 1), causal_reads="global") as (relay, gate, client):
        requests = marked_queries("UPDATE fixed SET n = 1", insert(1), COUNT_ITEMS)
        warm_up(cluster, client, requests)
        cluster.standbys[0].pause_replay()
        try:
            assert_one_round_trip(relay, client, requests)
            assert gate.one(COUNT_ITEMS) == 1
        finally:
            cluster.standbys[0].run("SELECT pg_wal_replay_resume()")


def test_cache_is_not_stale_while_a_committed_write_is_queued(cluster):
    with with_relay(cluster, memory_cache_enabled="on") as (relay, gate, client), gate.wire() as other:
        for before, texts in (((), [insert(1)]), (("BEGIN", insert(1)), ["COMMIT"])):
            requests = marked_queries("UPDATE fixed SET n = 1", *texts)
            warm_up(cluster, client, requests)
            client.query("DELETE FROM items")
            for each in before:
                client.query(each)
            assert [other.query(COUNT_ITEMS).one for _ in range(3)] == ["0"] * 3
            with relay.holding():
                client.send(*requests)
                harness.wait_until(lambda: cluster.primary.one(COUNT_ITEMS) == 1, "the write is committed", 10)
                assert other.query(COUNT_ITEMS).one == "1"
            outcomes(client, 2)
            assert other.query(COUNT_ITEMS).one == "1"


def test_each_request_of_a_lost_connection_gets_its_outcome(cluster):
    cases = [  # statements with their outcomes, and the rows committed
        ([(COUNT_ITEMS, "08006 I"), (insert(1), "08007 I"), (COUNT_ITEMS, "08006 I"), (insert(2), "08007 I"),
          (COUNT_ITEMS, "ok I")], 2),
        ([("BEGIN", "08007 E"), (insert(1), "08007 E"), ("COMMIT", "08007 I"), (COUNT_ITEMS, "ok I")], 1),
        ([(insert(1), "08007 I"), ("BEGIN", "40001 E"), (insert(2), "40001 E"), (COUNT_ITEMS, "25P02 E"),
          ("ROLLBACK", "ok I")], 1),
    ]
    for mode in MODES:
        for case, rows in cases:
            with with_relay(cluster, pool_mode=mode) as (relay, _, client):
                requests = marked_queries(*(text for text, _ in case))
                warm_up(cluster, client, requests)
                with relay.holding():
                    client.send(*requests)
                    relay.wait_for(len(requests))
                    harness.wait_until(lambda rows=rows: cluster.primary.one(COUNT_ITEMS) == rows, "the writes commit")
                    relay.drop_held_connections()
                found = outcomes(client, len(case))
                assert found == [outcome for _, outcome in case], found
                assert client.query(COUNT_ITEMS).one == str(rows)


def test_reads_after_one_that_the_standby_refuses_are_answered_in_order(cluster):
    texts = [f"SELECT n + {i} FROM {'unlogged' if i == 3 else 'fixed'}" for i in range(8)]
    settings = {"check_unlogged_table": "off", "repair_memory_size": 0}
    for mode in MODES:
        with with_relay(cluster, 1, pool_mode=mode, **settings) as (relay, _, client):
            for start in ("SELECT 1", "BEGIN"):
                warm_up(cluster, client, marked_queries(*texts))
                client.query(start)
                with relay.holding():
                    client.send(*marked_queries(*texts))
                    relay.wait_for(len(texts))
                assert [client.answer().one for _ in texts] == [str(i + 1) for i in range(8)]


@contextlib.contextmanager
def blocked_pipeline(cluster, relay, client, requests: list[bytes]):
    """Sends the requests, one of which waits for a row lock until the block ends."""
    warm_up(cluster, client, requests)
    with cluster.primary.session() as holder:
        holder.run("BEGIN; UPDATE blocker SET n = 1")
        with relay.holding():
            client.send(*requests)
            relay.wait_for(len(requests))
        cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
        yield


BLOCKED_WRITE = "UPDATE blocker SET n = 1"


def test_writes_that_were_sent_finish_after_a_disconnect(cluster):
    with with_relay(cluster, pool_mode="transaction", num_init_children=1) as (relay, gate, client):
        with blocked_pipeline(cluster, relay, client,
                              marked_queries(BLOCKED_WRITE, insert(1), insert(2), "BEGIN", insert(3), COUNT_ITEMS)):
            client.send(wire.TERMINATE).close()
        assert gate.one(COUNT_ITEMS) == 2


def blocked_pid(cluster) -> int:
    return harness.wait_until(lambda: cluster.primary.one("SELECT max(pid) FROM pg_locks WHERE NOT granted"),
                              "a request waits for the lock")


def wait_for_exit(cluster, pid: int) -> None:
    harness.wait_until(lambda: not cluster.primary.count_backends(f"pid = {pid}"), "the server process exits")


def test_reads_of_a_client_that_is_gone_leave_no_server_process_behind(cluster):
    for first in ([], [insert(1)]):
        requests = marked_queries(*first, *["TABLE blocker"] * 4)
        with (Gate(cluster, pool_mode="transaction", **ONE_SERVER) as gate, gate.wire() as client,
              cluster.primary.session() as holder):
            warm_up(cluster, client, requests)
            holder.run("BEGIN; LOCK blocker")
            client.send(*requests)
            pid = blocked_pid(cluster)
            client.close()
            wait_for_exit(cluster, pid)
            assert cluster.primary.one(COUNT_ITEMS) == len(first)


def test_queued_writes_of_a_terminated_session_do_not_start(cluster):
    requests = marked_queries(BLOCKED_WRITE, insert(1), insert(2))
    for by_shutdown in (False, True):
        with (Gate(cluster, **ONE_SERVER, **ACCESS) as gate, gate.wire() as client,
              cluster.primary.session() as holder):
            warm_up(cluster, client, requests)
            holder.run(f"BEGIN; {BLOCKED_WRITE}")
            client.send(*requests)
            pid = blocked_pid(cluster)
            if by_shutdown:
                gate.stop(signal.SIGINT)
            else:
                Web(gate).post(f"/api/sessions/{client.pid}/terminate")
            assert client.answer().error["C"] == "08007"
            wait_for_exit(cluster, pid)
            assert cluster.primary.one(COUNT_ITEMS) == 0


@contextlib.contextmanager
def crashed_during(cluster, relay, client, requests: list[bytes], sent_count: int):
    """The primary crashes before the client has any answer, and starts when the block ends."""
    warm_up(cluster, client, requests)
    with relay.holding():
        client.send(*requests)
        relay.wait_for(sent_count)
        cluster.primary.stop(signal.SIGQUIT)
        relay.drop_held_connections()
    try:
        yield
    finally:
        cluster.primary.start()


def test_a_block_of_reads_outlasts_a_restart(cluster):
    with with_relay(cluster, pool_mode="transaction", **ONE_SERVER) as (relay, gate, client):
        with crashed_during(cluster, relay, client, marked_queries("BEGIN", COUNT_ITEMS, "COMMIT"), 3):
            gate.log.wait_for("node 0 .* is down")
        assert outcomes(client, 3) == ["ok T", "ok T", "ok I"]


def test_writes_after_a_begin_that_cannot_be_repeated_do_not_commit(cluster):
    with (with_relay(cluster, pool_mode="transaction", failover_hold_timeout=1, **ONE_SERVER) as (relay, _, client),
          crashed_during(cluster, relay, client,
                         marked_queries("BEGIN", COUNT_ITEMS, "SAVEPOINT s", insert(1), "ROLLBACK"), 2)):
        assert outcomes(client, 5) == ["ok T", "57P03 E", "25P02 E", "25P02 E", "ok I"]


def test_an_invalid_length_after_a_begin_ends_only_its_session(cluster):
    with Gate(cluster, pool_mode="transaction", **ONE_SERVER) as gate:
        for length in (0, 3, 2 ** 31, 2 ** 32 - 1):
            with gate.wire() as client:
                for each in ("BEGIN", "COMMIT") * 3:  # after three, pgtorii may delay sending BEGIN (defer_begin)
                    client.query(each)
                assert client.ask(query("BEGIN"), b"Q" + length.to_bytes(4, "big")).status == "T"
                assert client.answer().error["S"] == "FATAL"
        assert gate.one("SELECT 1") == 1


def test_shutdown_reports_queued_writes_as_unknown(cluster):
    with (with_relay(cluster) as (relay, gate, client),
          blocked_pipeline(cluster, relay, client, marked_queries("BEGIN", BLOCKED_WRITE, "COMMIT"))):
        assert client.answer().status == "T"
        gate.stop(signal.SIGINT)
        assert client.answer().error["C"] == "08007"


def test_resolve_commits_holds_back_a_pipelined_commit(cluster):
    with with_relay(cluster, resolve_commits="on") as (relay, _, client):
        requests = marked_queries("BEGIN", insert(1), insert(2), "COMMIT", insert(3))
        warm_up(cluster, client, requests)
        with relay.holding():
            client.send(*requests)
            relay.wait_for(3)
            relay.drop_held_connections()
        assert outcomes(client, 5) == ["40001 E"] * 3 + ["ok I"] * 2
        assert client.query("SELECT n FROM items").one == "3"


def test_each_commit_with_a_canceled_wait_is_reported(cluster):
    cluster.run("DELETE FROM items")
    requests = marked_queries("BEGIN", insert(1), "COMMIT", insert(2), COUNT_ITEMS)
    cluster.primary.set("synchronous_standby_names", "absent")
    try:
        with Gate(cluster, weights=(1, 0)) as gate, gate.wire() as client:
            for each in ("BEGIN", insert(0), COUNT_ITEMS, "ROLLBACK"):
                client.query(each)
            client.send(*requests)
            assert outcomes(client, 2) == ["ok T"] * 2
            for _ in range(2):
                cluster.primary.wait_for_backends("wait_event = 'SyncRep'")
                send_cancel(gate.port, client)
                assert outcomes(client, 1) == ["08007 I"]
            assert client.answer().one == "2"
    finally:
        cluster.primary.set("synchronous_standby_names", "")


@contextlib.contextmanager
def flooding(client, request: bytes, reads: bool):
    """Sends `request` endlessly during the block. If `reads` is set, the replies are read and discarded."""
    def repeat(action):
        with contextlib.suppress(OSError):
            while action() != b"":
                pass

    actions = [lambda: client.socket.sendall(request * 500), *([lambda: client.socket.recv(CHUNK)] if reads else [])]
    threads = [threading.Thread(target=repeat, args=(each,)) for each in actions]
    for each in threads:
        each.start()
    try:
        yield
    finally:
        with contextlib.suppress(OSError):
            client.socket.shutdown(socket.SHUT_RDWR)
        for each in threads:
            each.join()


def test_endless_pipeline_yields_to_waiters_and_to_shutdown(cluster):
    cluster.run("DELETE FROM items")
    with (Gate(cluster, pool_mode="transaction", num_init_children=1, shutdown_timeout=600, **ONE_SERVER) as gate,
          gate.wire() as client, gate.wire() as other, flooding(client, query(insert(1)), reads=True)):
        harness.wait_until(lambda: int(other.query(COUNT_ITEMS).one) > 3000, "both clients are served")
        gate.stop(signal.SIGINT)


def test_memory_is_bounded_if_the_client_does_not_read(cluster):
    environment = {"ASAN_OPTIONS": "quarantine_size_mb=1"}  # ASan would retain 256 MB of freed memory
    with Gate(cluster, environment=environment, **ONE_SERVER) as gate, gate.wire() as client:
        request = query("SELECT repeat('x', 100000)")
        client.ask(request)
        before = gate.rss()
        with flooding(client, request, reads=False):
            cluster.primary.wait_for_backends("wait_event = 'ClientWrite'")
            assert all(len(client.answer().one) == 100000 for _ in range(1100))
            assert gate.rss() - before < 60e6


def send_cancel(port: int, client) -> None:
    with wire.Wire(port) as canceler:
        canceler.send(wire.cancel_request(client.pid, client.secret)).read_to_end()


NAMED_STATEMENTS = {"put": "INSERT INTO keys VALUES ($1, 0)", "add": "UPDATE keys SET v = v + 1 WHERE k <= $1",
                    "get": "SELECT k, v FROM keys WHERE k >= $1 ORDER BY 1, 2", "drop": "DELETE FROM keys WHERE k = $1",
                    "divide": "SELECT 12 / ($1 * n) FROM fixed",
                    "time": "SELECT '2020-01-01 0:0+0'::timestamptz, $1 + 0",
                    "call": "SELECT key_count($1)", "wide": "SELECT repeat('x', $1 * 9000)"}
RARE_STATEMENTS = ["SET TimeZone = 'Asia/Tokyo'", "SET LOCAL TimeZone = 'America/Lima'", "RESET TimeZone",
                   "SAVEPOINT s",
                   "ROLLBACK TO s", "SELECT missing FROM fixed", "SELEC", "SELECT 1; SELECT 2", "BEGIN READ ONLY", ""]


def random_request(rng: random.Random, names: list[str]) -> bytes:
    name, value, draw = rng.choice(names), rng.randrange(9), rng.random()
    if draw < 0.22:
        return rng.choice((query, ask))(rng.choice(RARE_STATEMENTS if draw < 0.07 else ["BEGIN", "COMMIT", "ROLLBACK"]))
    if draw < 0.28:
        return bind(str(value)) + execute() + SYNC
    return rng.choice([bind(str(value), statement=name) + rng.choice((b"", describe_portal())) + execute() + SYNC,
                       ask(NAMED_STATEMENTS[name], rng.choice((str(value), value.to_bytes(4, "big")))),
                       query(NAMED_STATEMENTS[name].replace("$1", str(value)))])


def run_random_pipelines(cluster, port: int, seed: int) -> list:
    """Returns the answers to random pipelines and the final rows. One statement is canceled, and one terminated."""
    rng = random.Random(seed)
    found = []

    def read_answers(count: int) -> None:
        for _ in range(count):
            found.append([(each.kind, each.fields()["C"] if each.kind in "EN" else (len(each.body), each.body[:80]))
                          for each in client.answer().messages if each.kind != "S"])

    with wire.Wire(port).log_in(user="postgres", database="postgres") as client, cluster.primary.session() as holder:
        client.query("DELETE FROM keys")
        client.query(BLOCKED_WRITE)
        client.ask(*(parse(text, name) for name, text in NAMED_STATEMENTS.items()), SYNC)
        holder.run(f"BEGIN; {BLOCKED_WRITE}")
        for event in (None, "cancel", None, None, "terminate"):
            names = rng.choice((list(NAMED_STATEMENTS), list(NAMED_STATEMENTS), ["get", "divide", "time"]))
            requests = [random_request(rng, names) for _ in range(60)]
            if event:
                requests[28:31] = query("COMMIT"), query(rng.choice(("BEGIN", "SELECT 1"))), query(BLOCKED_WRITE)
            data = b"".join(requests)
            cuts = sorted(rng.sample(range(len(data)), 3))
            for start, end in zip([0, *cuts], [*cuts, None], strict=True):
                client.send(data[start:end])
            read_answers(30)
            if event:
                cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
            if event == "cancel":
                send_cancel(port, client)
            elif event:
                cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'")
            read_answers(30)
        return [*found, holder.rows("SELECT * FROM keys ORDER BY 1, 2")]


def answers_for_seed(cluster, port: int, seed: int) -> list:
    """Repeats a run in which one cancel request hit two statements: PostgreSQL signals the process and its group."""
    runs = (run_random_pipelines(cluster, port, seed) for _ in range(8))
    return next(run for run in runs if sum(("E", "57014") in answer for answer in run) <= 1)


def test_random_pipelines_match_a_direct_connection(cluster):
    causal = {"weights": (0, 1), "causal_reads": "global"}
    seeds = iter(range(1000))
    for mode in MODES:
        for settings in (ONE_SERVER, causal, causal | INIT_CONF, causal | {"memory_cache_enabled": "on"}):
            with Gate(cluster, pool_mode=mode, **settings) as gate:
                for _, seed in zip(range(2), seeds, strict=False):
                    pairs = zip(answers_for_seed(cluster, cluster.primary.port, seed),
                                answers_for_seed(cluster, gate.port, seed), strict=True)
                    for i, (direct, proxied) in enumerate(pairs):
                        assert direct == proxied, f"{mode} {settings}, seed {seed}, request {i}:\n{direct}\n{proxied}"
