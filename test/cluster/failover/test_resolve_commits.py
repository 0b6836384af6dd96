"""With resolve_commits, a client whose commit was interrupted receives its true outcome."""

import contextlib
import re
import signal
import threading

import harness
from gate import Gate
from relay import Relay
from scenario import AdminGate, kill, prepared, stop_streaming
from web import Web
from wire import FLUSH, SYNC, Answer, Wire, ask, bind, cancel_request, describe_statement, execute, parse, query

INSERT = "INSERT INTO t VALUES (1) RETURNING i"
MARKER_CALL = "pg_logical_emit_message(true"
# The replies to a COMMIT or a Sync.
COMMIT_REPLY = re.compile(rb"\A([123n]\0\0\0\x04|t\0\0\0\x06\0\0|C\0\0\0\x0bCOMMIT\0|S\0\0\0.TimeZone\0UTC.1\0)*"
                          rb"Z\0\0\0\x05I\Z")
CATALOG_LOOKUP_START = b"C\0\0\0\x0aBEGIN\0C\0\0\0\x08SET\0"
# The transaction ID and the LSN that pgtorii queries before a commit.
MARKER_ROW = re.compile(rb"D.{4}\0\x02.{4}\d+.{4}[0-9A-F]+/[0-9A-F]+C", re.DOTALL)


def parse_bind_execute(*statements: str) -> bytes:
    return b"".join(parse(each) + bind() + execute() for each in statements)


# Each list of requests inserts one row. pgtorii queries MARKER_ROW only with the last request, which commits.
LATE_MARKER_FORMS = [
    [query(INSERT)],
    [ask(INSERT)],
    [parse(INSERT, "named") + SYNC, bind(statement="named") + execute() + FLUSH + SYNC],
    [query(f"PREPARE p AS {INSERT}"), query("EXECUTE p")],
    [query(f"WITH made AS ({INSERT}) SELECT repeat('x', 100000) FROM made")],
    [ask("SELECT hides_write()")],
    [parse_bind_execute("BEGIN", INSERT, "COMMIT") + SYNC],
    [query(f"BEGIN; {INSERT}"), query("COMMIT")],
    [query("BEGIN"), query("DELETE FROM t WHERE false"), query(f"SELECT 1; {INSERT}"), ask("END")],
]
COMMIT_FORMS = [
    *LATE_MARKER_FORMS,
    [query("BEGIN"), query(INSERT), query("COMMIT")],
    [ask("BEGIN"), ask(INSERT),
     parse("COMMIT", "c") + describe_statement("c") + bind(statement="c") + execute() + SYNC],
    [query("BEGIN"), query("SAVEPOINT s"), query(INSERT), query("ROLLBACK TO s"), query(INSERT), ask("COMMIT")],
]


class LossyRelay(Relay):
    """Drops the data that matches `pattern`, except in the transaction of a catalog lookup."""

    pattern = None

    def __init__(self, target: int):
        super().__init__(target=target)
        self.lost = threading.Semaphore(0)
        self.connection = threading.local()

    def altered(self, data: bytes) -> bytes:
        if CATALOG_LOOKUP_START in data or getattr(self.connection, "is_in_lookup", False):
            self.connection.is_in_lookup = not data.endswith(b"Z\0\0\0\x05I")
            return data
        found = self.pattern and self.pattern.search(data)
        if not found:
            return data
        self.pattern = None
        self.lost.release()
        return data[:found.start()]

    def send_and_drop_reply(self, client: Wire, form: list[bytes], pattern: re.Pattern = COMMIT_REPLY) -> Wire:
        for request in form[:-1]:
            assert not client.ask(request).error
        self.pattern = pattern
        client.send(form[-1])
        assert self.lost.acquire(timeout=harness.WAIT_LIMIT), form
        return client


@contextlib.contextmanager
def cluster_with_lossy_relay(standbys: int = 1, synchronous: str = "", **settings):
    """Yields the cluster, pgtorii, and the relay between pgtorii and the primary."""
    settings = {"resolve_commits": "on", "num_init_children": 30, **settings}
    with (prepared(harness.Cluster(standbys), synchronous) as cluster, LossyRelay(cluster.primary.port) as relay,
          AdminGate(cluster, backend_port0=relay.port, weights=(1, *[0] * standbys), **settings) as gate):
        cluster.run(f"CREATE FUNCTION writes() RETURNS int LANGUAGE sql AS '{INSERT}';"
                    "CREATE FUNCTION hides_write() RETURNS int STABLE LANGUAGE sql AS 'SELECT writes()'")
        yield cluster, gate, relay


def comparable_messages(answer: Answer) -> list:
    return [(each.kind, {key: each.fields().get(key) for key in "CMP"} if each.kind in "EN" else each.body)
            for each in answer.messages]


def connect_directly(server: harness.Server) -> Wire:
    return Wire(server.port).log_in(user="postgres", database="postgres")


def expect_error(client: Wire, sqlstate: str, words: str = "") -> None:
    answer = client.answer()
    assert answer.error and answer.error["C"] == sqlstate and words in answer.error["D"], answer
    assert answer.status == "I" and "COMMIT" not in answer.tags, answer


def count_rows(server: harness.Server) -> int:
    return server.one("SELECT count(*) FROM t")


def consume_transaction_ids(server: harness.Server) -> None:
    with server.session() as other:
        for _ in range(100):
            other.run("SELECT txid_current()")


def test_a_replicated_commit_gets_the_answer_that_was_lost():
    for mode in ("session", "transaction"):
        with cluster_with_lossy_relay(pool_mode=mode) as (cluster, gate, relay):
            expected = []
            for form in COMMIT_FORMS:
                with connect_directly(cluster.primary) as oracle:
                    expected.append([comparable_messages(oracle.ask(request)) for request in form][-1])
            clients = [relay.send_and_drop_reply(gate.wire(), form) for form in COMMIT_FORMS]
            assert not any(client.has_unread() for client in clients[:4])
            setter = relay.send_and_drop_reply(gate.wire(), [ask(each) for each in (
                "BEGIN", "SET work_mem = '7MB'", "SET TIME ZONE 'UTC+1'", "SET LOCAL TIME ZONE 'UTC+2'", INSERT, "END")
                      ])
            cluster.wait_for_replay()
            kill(cluster.primary)
            for client, answer in zip(clients, expected, strict=True):
                assert comparable_messages(client.answer()) == answer
                assert client.query("SELECT count(*) FROM t").one == str(2 * len(COMMIT_FORMS) + 1)
            answer = setter.answer()
            assert ("S", b"TimeZone\0UTC+1\0") in comparable_messages(answer)
            assert answer.tags == ["COMMIT"] and setter.query("SHOW work_mem").one == "7MB"
            assert f'commits_total{{outcome="committed"}} {len(COMMIT_FORMS) + 1}\n' in Web(gate).get("/metrics").text


def test_a_lost_commit_gets_40001_although_its_id_was_assigned_again():
    with cluster_with_lossy_relay() as (cluster, gate, relay):
        old, new = cluster.servers
        chained = gate.wire()
        for sql in ("BEGIN", INSERT, "COMMIT AND CHAIN"):
            chained.query(sql)
        cluster.wait_for_replay()
        stop_streaming(new)
        clients = [relay.send_and_drop_reply(gate.wire(), form) for form in COMMIT_FORMS]
        clients.append(relay.send_and_drop_reply(chained, [query(INSERT), query("COMMIT")]))
        assert count_rows(old) == len(COMMIT_FORMS) + 2
        with harness.stalled(gate.process.pid):
            kill(old)
            new.promote()
            consume_transaction_ids(new)
        gate.until_down(0)
        gate.ask("J", 1)
        for client in clients:
            expect_error(client, "40001")
            assert client.query("SELECT count(*) FROM t").one == "1"


def test_no_commit_is_sent_before_its_mark_has_arrived():
    """The mark is the transaction ID and LSN by which pgtorii can later look up the outcome of a commit."""
    with cluster_with_lossy_relay(auto_promote="off") as (cluster, gate, relay):
        clients = [relay.send_and_drop_reply(gate.wire(), form, MARKER_ROW) for form in LATE_MARKER_FORMS]
        clients.append(relay.send_and_drop_reply(gate.wire(), [query("DELETE FROM t"), query("DELETE FROM t")]))
        assert count_rows(cluster.primary) == 0
        kill(cluster.primary)
        for client in clients:
            expect_error(client, "40001")


def test_a_commit_is_resolved_after_a_restart_without_a_failover():
    with cluster_with_lossy_relay(0, auto_promote="off") as (cluster, gate, relay):
        for number, how in enumerate((signal.SIGQUIT, signal.SIGINT), 1):
            client = relay.send_and_drop_reply(gate.wire(), [query(INSERT)])
            cluster.primary.stop(how)
            gate.until_down(0)
            cluster.primary.start()
            assert client.answer().tags == ["INSERT 0 1"] and count_rows(cluster.primary) == number


def test_after_two_changes_the_outcome_is_unknown():
    for how in (signal.SIGQUIT, signal.SIGINT):
        with cluster_with_lossy_relay() as (cluster, gate, relay):
            old, new = cluster.servers
            stop_streaming(new)
            client = relay.send_and_drop_reply(gate.wire(), [query(INSERT)])
            with harness.stalled(gate.process.pid):
                kill(old)
                new.promote()
                consume_transaction_ids(new)
                new.run("CREATE TABLE more AS SELECT generate_series(1, 10000)")
                new.stop(how)
                new.start()
            gate.until_down(0)
            gate.ask("J", 1)
            expect_error(client, "08007", "more than once")


def test_success_waits_for_a_synchronous_standby():
    with cluster_with_lossy_relay(synchronous="*", failover_hold_timeout=60) as (cluster, gate, relay):
        old, new = cluster.servers
        waiting, canceled = (relay.send_and_drop_reply(gate.wire(), [query(INSERT)]) for _ in range(2))
        kill(old)
        gate.until(lambda: new.count_backends("wait_event = 'SyncRep'") == 2, "both wait for a standby")
        assert not waiting.has_unread()
        Wire(gate.port).send(cancel_request(canceled.pid, canceled.secret))
        expect_error(canceled, "08007", "no synchronous standby")
        old.rejoin(new)
        assert waiting.answer().tags == ["INSERT 0 1"]


def test_without_a_primary_the_outcome_is_unknown():
    with cluster_with_lossy_relay(auto_promote="off", failover_hold_timeout=1) as (cluster, gate, relay):
        client = relay.send_and_drop_reply(gate.wire(), [query(INSERT)])
        kill(cluster.primary)
        expect_error(client, "08007", "No primary")


def test_effects_that_the_transaction_id_does_not_prove_stay_unknown():
    with cluster_with_lossy_relay() as (cluster, gate, relay):
        cluster.run(f"""CREATE UNLOGGED TABLE u (i int); CREATE EXTENSION postgres_fdw;
            CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '{cluster.primary.port}');
            CREATE USER MAPPING FOR postgres SERVER s OPTIONS (user 'postgres');
            CREATE FOREIGN TABLE f (i int) SERVER s OPTIONS (table_name 't');
            CREATE PROCEDURE p() LANGUAGE plpgsql AS 'BEGIN INSERT INTO t VALUES (1); COMMIT; END'""")
        cases = [(relay.send_and_drop_reply(gate.wire(), form, pattern), words) for form, pattern, words in (
            ([query("INSERT INTO u VALUES (1)")], COMMIT_REPLY, "unlogged"),
            ([query("INSERT INTO f VALUES (1)")], COMMIT_REPLY, "foreign"),
            ([query("BEGIN"), query("NOTIFY c"), query("COMMIT")], COMMIT_REPLY, "notifications"),
            ([query(f"{INSERT}; {INSERT}")], re.compile(b"INSERT 0 1\0Z"), "kind of request"),
            ([query("BEGIN"), ask(INSERT), parse_bind_execute("END", INSERT) + SYNC], re.compile(b"COMMIT\0"),
             "kind of request"))]
        procedure = relay.send_and_drop_reply(gate.wire(), [ask("CALL p()")], re.compile(b"CALL\0Z"))
        plain = relay.send_and_drop_reply(gate.wire(), [query(INSERT)])
        pinned = relay.send_and_drop_reply(gate.wire(), [query("SELECT pg_advisory_lock(1)"), query(INSERT)])
        cluster.wait_for_replay()
        kill(cluster.primary)
        for client, words in cases:
            expect_error(client, "08007", words)
        error = procedure.answer().error  # it may have left session state
        assert (error["S"], error["C"]) == ("FATAL", "08007") and "kind of request" in error["D"]
        assert plain.answer().tags == pinned.answer().tags == ["INSERT 0 1"]
        assert pinned.answer().error["C"] == "57P01"


def test_a_terminated_request_that_may_have_committed_is_not_called_retryable():
    with prepared(harness.Cluster(0)) as cluster, Gate(cluster, weights=(1,), resolve_commits="on") as gate:
        for sql, sqlstate, rows in (("INSERT INTO t SELECT 1 FROM pg_sleep(60)", "57P01", 0),
                                    (f"BEGIN; {INSERT}; COMMIT; SELECT pg_sleep(60)", "08007", 1)):
            client = gate.wire().send(query(sql))
            harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'PgSleep'"), "the request sleeps")
            cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
            assert (client.answer().error["C"], count_rows(cluster.primary)) == (sqlstate, rows)


def test_mark_queries_are_invisible_to_clients_and_not_sent_for_reads():
    """A mark query is pgtorii's query for the transaction ID and LSN before a commit."""
    requests = [form(sql) for form in (query, ask) for sql in (
        "INSERT INTO d VALUES (1), (1) RETURNING i", "INSERT INTO d VALUES (2)", "DELETE FROM d",
        "INSERT INTO t VALUES ($1)", "INSERT INTO t VALUES (1 / 0)", "INSERT INTO t VALUES (nothing)",
        f"INSERT INTO t AS {'a' * 70} VALUES (1);;", "INSERT INTO t SELECT generate_series(1, 5000) RETURNING i",
        "BEGIN", "INSERT INTO d VALUES (1), (1)", "COMMIT", "BEGIN", INSERT, "SELECT 1 / 0", INSERT, "COMMIT",
        "SELECT count(*) FROM pg_prepared_statements", "VACUUM t", INSERT, "DEALLOCATE ALL", INSERT, "SELECT drops()",
        INSERT, "PREPARE pgtorii_mark AS SELECT 7", INSERT, "EXECUTE pgtorii_mark", "DISCARD ALL", INSERT)]
    requests += [query(INSERT), bind() + execute() + SYNC,
                 query("BEGIN"), query(INSERT), execute() + SYNC, query("END")]
    with prepared(harness.Cluster(0)) as cluster, Gate(cluster, weights=(1,), resolve_commits="on") as gate:
        cluster.run("""CREATE TABLE d (i int UNIQUE INITIALLY DEFERRED);
            CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE NOTICE ''late''; RETURN NULL; END';
            CREATE FUNCTION drops() RETURNS void LANGUAGE plpgsql AS 'BEGIN DEALLOCATE ALL; END';
            CREATE CONSTRAINT TRIGGER late AFTER INSERT ON d INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tell()""")
        with connect_directly(cluster.primary) as oracle, gate.wire() as client:
            expected = [comparable_messages(oracle.ask(request)) for request in requests]
            for request, answer in zip(requests, expected, strict=True):
                assert comparable_messages(client.ask(request)) == answer, request
            for statements, marks in ((["SELECT * FROM d", "BEGIN", "SELECT * FROM d", "COMMIT"], 0),
                                      (["BEGIN", INSERT, INSERT, "COMMIT"], 1)):
                start = cluster.primary.log.mark()
                for sql in statements:
                    client.query(sql)
                assert cluster.primary.log.since(start).count(MARKER_CALL) == marks


def test_writes_go_on_without_the_privilege_for_marks():
    """pgtorii marks a transaction before its commit with pg_logical_emit_message(), whose OID is 3577."""
    with prepared(harness.Cluster(0)) as cluster, Gate(cluster, weights=(1,), resolve_commits="on") as gate:
        cluster.run("GRANT ALL ON t TO plain")
        with gate.session(user="plain") as client:
            client.run(INSERT)
            function = cluster.primary.one("SELECT 3577::regprocedure::text")
            cluster.run(f"REVOKE EXECUTE ON FUNCTION {function} FROM PUBLIC")
            client.fails("40001", INSERT)
            client.run(INSERT)
        gate.log.wait_for("cannot resolve commits in database")
        assert count_rows(cluster.primary) == 2
