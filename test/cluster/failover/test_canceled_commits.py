"""A commit whose wait for a synchronous standby was canceled succeeds only if a barrier confirms it.

A barrier is a later commit by pgtorii itself: once a standby has acknowledged that, it has the client's commit too.
"""

import contextlib
import time

import harness
from relay import Relay
from scenario import AdminGate, prepared, row_count, stop_streaming, stream_from
from test_moved_transactions import client_after
from test_resolve_commits import parse_bind_execute
from wire import FLUSH, SYNC, Wire, ask, cancel_request, message, query

INSERT = "INSERT INTO t VALUES (1)"
HIDE_WARNINGS = "SET client_min_messages = error"
IN_SYNC_REP_WAIT = "wait_event = 'SyncRep'"
# The ways to commit one row. Each is a list of requests, of which the last commits.
COMMIT_FORMS = [
    [query(INSERT)],
    [ask(INSERT + " RETURNING i")],
    [query(f"SELECT 1; {INSERT}")],
    [query(f"BEGIN; {INSERT}; COMMIT")],
    [query(f"DO $$BEGIN {INSERT}; COMMIT; END$$")],
    [query("COPY t FROM STDIN") + message(b"d", b"1\n") + message(b"c")],
    [parse_bind_execute("BEGIN", INSERT, "COMMIT") + SYNC],
    ["BEGIN", INSERT, query("COMMIT")],
    ["BEGIN", "SET LOCAL client_min_messages = error", INSERT, ask("COMMIT")],
    ["BEGIN", INSERT, query("COMMIT AND CHAIN")],
]


def make_cluster() -> harness.Cluster:
    return prepared(harness.Cluster(1), "standby1")


class WarningScrambler(Relay):
    """Makes PostgreSQL's warning about a canceled wait unrecognizable, as another lc_messages would."""

    def altered(self, data: bytes) -> bytes:
        english = b"canceling wait for synchronous replication"
        return data.replace(english, english[::-1])


@contextlib.contextmanager
def proxy_without_standby(cluster: harness.Cluster, **settings):
    with AdminGate(cluster, weights=(1, 0), num_init_children=40, **settings) as gate:
        stop_streaming(cluster.servers[1])
        try:
            yield gate
        finally:
            stream_from(cluster.servers[1], cluster.primary.port)
            harness.wait_until(lambda: not cluster.primary.count_backends(IN_SYNC_REP_WAIT), "no commit is waiting")


def start_waiting_commits(cluster: harness.Cluster, gate: AdminGate, forms: list[list]) -> list[Wire]:
    clients = [client_after(gate, *form[:-1]).send(form[-1]) for form in forms]
    cluster.primary.wait_for_backends(IN_SYNC_REP_WAIT, len(forms))
    return clients


def send_cancel_requests(gate: AdminGate, clients: list[Wire]) -> None:
    for client in clients:
        Wire(gate.port).send(cancel_request(client.pid, client.secret))


def signal_waiting_backends(cluster: harness.Cluster, function: str = "pg_cancel_backend") -> None:
    cluster.primary.run(f"SELECT {function}(pid) FROM pg_stat_activity WHERE {IN_SYNC_REP_WAIT}")


def expect_unknown_outcome(client: Wire, severity: str = "ERROR") -> None:
    answer = client.answer("Z" if severity == "ERROR" else "E")
    assert answer.error and (answer.error["C"], answer.error["S"]) == ("08007", severity), answer
    assert not any(tag.startswith("COMMIT") for tag in answer.tags), answer
    if severity == "ERROR":
        assert client.query("SELECT 7").one == "7"
    else:
        assert client.is_closed()
    client.close()


def test_a_cancel_request_gives_08007(cluster):
    for settings in ({}, {"pool_mode": "transaction"}, {"resolve_commits": "on"}):
        with proxy_without_standby(cluster, **settings) as gate:
            before = row_count(cluster.primary)
            clients = start_waiting_commits(cluster, gate,
                                            COMMIT_FORMS + [[HIDE_WARNINGS, *form] for form in COMMIT_FORMS])
            send_cancel_requests(gate, clients)
            for client in clients:
                expect_unknown_outcome(client)
            assert row_count(cluster.primary) == before + len(clients)
            assert cluster.primary.count_backends(IN_SYNC_REP_WAIT) == 0


def test_a_procedure_that_is_canceled_after_its_canceled_commit_gives_08007(cluster):
    """One cancel request can do both, because the server process gets two signals for it."""
    block = f"DO $$BEGIN {INSERT}; COMMIT; PERFORM pg_sleep(600); END$$"
    with proxy_without_standby(cluster) as gate:
        clients = start_waiting_commits(cluster, gate, [[*before, form(block)] for form in (query, ask)
                                                        for before in ([], [HIDE_WARNINGS])])
        send_cancel_requests(gate, clients)
        harness.wait_until(lambda: not cluster.primary.count_backends(
            f"{IN_SYNC_REP_WAIT} AND query LIKE 'DO%'"), "the waits have ended")
        send_cancel_requests(gate, clients)
        for client in clients:
            expect_unknown_outcome(client)


def test_a_canceled_two_phase_commit_gives_08007(cluster):
    with proxy_without_standby(cluster) as gate:
        for form in (["BEGIN", INSERT, query("PREPARE TRANSACTION 'p'")], [ask("COMMIT PREPARED 'p'")]):
            clients = start_waiting_commits(cluster, gate, [form])
            send_cancel_requests(gate, clients)
            expect_unknown_outcome(*clients)


def test_the_session_ends_if_the_request_continued_after_the_canceled_commit(cluster):
    forms = [["BEGIN", INSERT, last] for last in (
        query("COMMIT; SELECT 1"), query("COMMIT; BEGIN"), query("COMMIT; COPY t FROM STDIN"),
        query("COMMIT; SELECT repeat('x', 3000000)"), parse_bind_execute("COMMIT", "SELECT 1") + SYNC,
        parse_bind_execute("COMMIT") + FLUSH)]
    with proxy_without_standby(cluster) as gate:
        clients = start_waiting_commits(cluster, gate, forms + [[HIDE_WARNINGS, *form] for form in forms])
        send_cancel_requests(gate, clients)
        for client in clients:
            expect_unknown_outcome(client, "FATAL")


def test_a_cancel_that_bypasses_pgtorii_is_detected_in_any_language(cluster):
    with WarningScrambler(target=cluster.primary.port) as relay, \
            proxy_without_standby(cluster, backend_port0=relay.port) as gate:
        clients = start_waiting_commits(cluster, gate,
                                        COMMIT_FORMS[:2] + [[HIDE_WARNINGS, *form] for form in COMMIT_FORMS[:2]])
        time.sleep(0.2)  # if a client hides warnings, pgtorii verifies only commits that were slow
        signal_waiting_backends(cluster)
        for client in clients:
            expect_unknown_outcome(client)


def test_a_terminated_wait_and_a_canceled_barrier_give_08007(cluster):
    for resolves in ("off", "on"):
        with proxy_without_standby(cluster, resolve_commits=resolves) as gate:
            clients = start_waiting_commits(cluster, gate, [[query(INSERT)], [HIDE_WARNINGS, ask(INSERT)]])
            signal_waiting_backends(cluster, "pg_terminate_backend")
            if resolves == "on":
                cluster.primary.wait_for_backends(f"{IN_SYNC_REP_WAIT} AND query LIKE 'BEGIN; SET LOCAL%'", 2)
                signal_waiting_backends(cluster)
            for client in clients:
                expect_unknown_outcome(client)


def test_a_confirmed_barrier_gives_success(cluster):
    with proxy_without_standby(cluster) as gate:
        plain, chained = start_waiting_commits(cluster, gate,
                                               [[HIDE_WARNINGS, *COMMIT_FORMS[0]], [HIDE_WARNINGS, *COMMIT_FORMS[-1]]])
        time.sleep(0.2)
        signal_waiting_backends(cluster)
        cluster.primary.wait_for_backends(f"{IN_SYNC_REP_WAIT} AND query LIKE '%pg_logical_emit_message%'", 2)
        assert not plain.has_unread()
        stream_from(cluster.servers[1], cluster.primary.port)
        assert plain.answer().kinds == chained.answer().kinds == "CZ"
        assert chained.query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE").status == "T"


def test_a_canceled_statement_is_still_57014(cluster):
    slow = "INSERT INTO t SELECT 1 FROM pg_sleep(600)"
    with proxy_without_standby(cluster) as gate:
        clients = [gate.wire().send(request) for request in (
            query(slow), query(f"{INSERT}; {slow}"), parse_bind_execute(INSERT, slow) + SYNC,
            query(f"BEGIN; COMMIT; BEGIN; {slow}"), query(f"DO $$BEGIN {slow}; END$$"))]
        clients.append(client_after(gate, HIDE_WARNINGS).send(query(slow)))
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'", len(clients))
        send_cancel_requests(gate, clients)
        assert [client.answer().error["C"] for client in clients] == ["57014"] * len(clients)
