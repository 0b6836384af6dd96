"""What follows a request that is refused, or canceled while it waits in pgtorii, never runs as if it had succeeded."""

import contextlib
import itertools
import select
import signal

import harness
import wire
from gate import Gate
from test_causal import paused
from test_pipelines import MODES, send_cancel
from wire import SYNC, bind, execute, parse, query

STANDBYS = 1


def prepare(cluster):
    cluster.run("CREATE TABLE kept (n int); CREATE TABLE other (n int)")


def parse_bind_execute(sql: str) -> bytes:
    return parse(sql) + bind() + execute()


def answer_after_cancel(gate, client) -> wire.Answer:
    """Repeats the cancel request, because one that overtakes the statement has no effect."""
    def is_answered() -> bool:
        send_cancel(gate.port, client)
        return bool(select.select([client.socket], [], [], 1)[0])

    harness.wait_until(is_answered, "the statement is canceled")
    return client.answer()


def cancel_until_answered(gate, client) -> None:
    answer = answer_after_cancel(gate, client)
    assert (answer.error["C"], answer.status) == ("57014", "E")


def assert_aborted(cluster, client) -> None:
    assert client.query("SELECT 1").error["C"] == "25P02"
    assert client.query("COMMIT").tags == ["ROLLBACK"]
    assert cluster.primary.one("SELECT count(*) FROM kept") == 0


def test_a_cancel_during_a_catalog_lookup_aborts_the_transaction(cluster):
    """The last `unsynced` statements before the canceled one belong to the same request."""
    earlier = ("BEGIN", "INSERT INTO kept VALUES (1)")
    for form, unsynced in ((query, 0), (wire.ask, 0), (wire.ask, 1), (wire.ask, 2)):
        with (Gate(cluster, pool_mode="transaction", catalog_wait_timeout="60s") as gate, gate.wire() as client,
              cluster.primary.session() as holder):
            for each in earlier[:2 - unsynced]:
                client.query(each)
            for each in earlier[2 - unsynced:]:
                client.send(parse_bind_execute(each), wire.FLUSH).answer(until="C")
            holder.run("BEGIN; LOCK pg_policy, other")
            client.send(form("INSERT INTO other VALUES (2)"))
            cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
            cancel_until_answered(gate, client)
            holder.run("ROLLBACK")
            assert_aborted(cluster, client)


def test_a_cancel_during_a_wait_for_replay_aborts_the_transaction(cluster):
    """Covers a delayed BEGIN (defer_begin, from the fourth transaction on), and a second read before one Sync."""
    for mode in MODES:
        settings = {"causal_reads": "session", "causal_reads_by_table": "on", "causal_reads_timeout": "60s"}
        with Gate(cluster, weights=(0, 1), pool_mode=mode, **settings) as gate, gate.wire() as client:
            for each in ("INSERT INTO other VALUES (1)", "TABLE kept", "TABLE other"):
                client.query(each)
            with paused(cluster.standbys[0]):
                client.query("INSERT INTO other VALUES (1)")
                for _, first in itertools.product(range(3), (None, "TABLE kept")):
                    client.query("BEGIN")
                    if first:
                        client.send(parse_bind_execute(first), wire.FLUSH).answer(until="C")
                    client.send(parse_bind_execute("TABLE other"), SYNC)
                    cancel_until_answered(gate, client)
                    assert_aborted(cluster, client)


@contextlib.contextmanager
def full_pool(cluster, **settings):
    """Yields the gate, a client, and the client that holds the only connection."""
    with (Gate(cluster, weights=(1, 0), pool_mode="transaction", num_init_children=1, max_pool=1,
               **{"query_wait_timeout": 1, **settings}) as gate, gate.wire() as client, gate.wire() as holder):
        holder.query("BEGIN; TABLE other")
        yield gate, client, holder


def test_a_refused_begin_begins_a_failed_transaction(cluster):
    for form in (query, wire.ask):
        with full_pool(cluster) as (_, client, holder):
            answer = client.ask(form("BEGIN"))
            assert (answer.tags, answer.status) == (["BEGIN"], "T")
            holder.query("COMMIT")
            for sqlstate in ("53300", "25P02"):
                answer = client.ask(form("INSERT INTO kept VALUES (1)"))
                assert (answer.error["C"], answer.status) == (sqlstate, "E")
            answer = client.ask(form("ROLLBACK"))
            assert (answer.kinds[-2:], answer.notices, answer.status) == ("CZ", [], "I")
            assert client.query("SELECT count(*) FROM kept").one == "0"


def test_the_end_of_a_refused_transaction_needs_no_connection(cluster):
    with full_pool(cluster, query_wait_timeout=100) as (gate, client, _):
        for form, (end, sqlstate) in itertools.product((query, wire.ask), (("ROLLBACK", None), ("COMMIT", "57014"))):
            client.send(form("BEGIN"))
            assert answer_after_cancel(gate, client).status == "T"
            answer = client.ask(form(end))
            assert (answer.error and answer.error["C"], answer.status) == (sqlstate, "I")


def test_a_commit_in_parts_ends_a_refused_transaction(cluster):
    with full_pool(cluster, query_wait_timeout=100) as (gate, client, holder):
        client.send(query("BEGIN"))
        answer_after_cancel(gate, client)
        holder.query("COMMIT")
        client.send(parse("COMMIT"), wire.FLUSH).answer(until="1")
        answer = client.ask(bind(), execute(), SYNC)
        assert (answer.error["C"], answer.status) == ("57014", "I")


def test_nothing_runs_behind_the_commit_of_a_refused_transaction(cluster):
    """The Parse makes pgtorii open a failed transaction on the server, before the client has learned of the loss."""
    insert = "INSERT INTO kept VALUES (1)"
    commit = bind() + execute()
    for end, until, rest, status in ((wire.FLUSH, "1", commit + wire.FLUSH + wire.ask(insert), "I"),
                                     (SYNC, "Z", commit + wire.ask(insert), "I"),
                                     (SYNC, "Z", query(f"COMMIT; {insert}"), "E")):
        with full_pool(cluster, query_wait_timeout=100) as (gate, client, holder):
            client.send(query("BEGIN"))
            answer_after_cancel(gate, client)
            holder.query("COMMIT")
            client.send(parse("COMMIT"), end).answer(until=until)
            answer = client.ask(rest)
            assert (answer.kinds[-2:], answer.error["C"], answer.status) == ("EZ", "57014", status)
            client.query("ROLLBACK")
            assert client.query("SELECT count(*) FROM kept").one == "0"


def test_a_refused_batch_that_begins_a_transaction_leaves_it_failed(cluster):
    insert = "INSERT INTO kept VALUES (1)"
    batches = (query(f"BEGIN; {insert}"), parse_bind_execute("BEGIN") + wire.ask(insert),
               parse_bind_execute("SET work_mem = 9000") + wire.ask("BEGIN"))
    with full_pool(cluster, query_wait_timeout=100) as (gate, client, holder):
        for batch in batches:
            client.send(batch)
            answer = answer_after_cancel(gate, client)
            assert (answer.error["C"], answer.status) == ("57014", "E")
            holder.query("COMMIT")
            assert_aborted(cluster, client)
            holder.query("BEGIN; TABLE other")


def test_a_refused_read_or_write_gets_an_error(cluster):
    with full_pool(cluster, query_wait_timeout=100) as (gate, client, holder):
        for request in (query("TABLE kept"), wire.ask("DELETE FROM kept"), parse("TABLE kept") + SYNC,
                        query("BEGIN; SET LOCAL work_mem = 9000; DELETE FROM kept; COMMIT"),
                        query(f"INSERT INTO kept SELECT length('{'x' * 300_000}')")):
            client.send(request)
            answer = answer_after_cancel(gate, client)
            assert (answer.error["S"], answer.error["C"], answer.status) == ("ERROR", "57014", "I")
        holder.query("COMMIT")
        assert client.query("SELECT count(*) FROM kept").one == "0"


def test_any_other_refused_request_ends_the_session(cluster):
    requests = (query("SET search_path = b"), wire.ask("SET ROLE postgres"), parse("SET search_path = b") + SYNC,
                query("SELECT set_config('app.tenant', 'b', false)"), query("CREATE TABLE more (n int)"),
                query("PREPARE s AS DELETE FROM kept"), query(f"BEGIN; SELECT '{'x' * 5_000_000}'"))
    with full_pool(cluster) as (gate, _, _), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire()) for _ in requests]
        for client, request in zip(clients, requests):
            with contextlib.suppress(ConnectionError):  # the long one is not read to its end
                client.send(request)
        for client in clients:
            error = client.answer(until="E").error
            assert (error["S"], error["C"]) == ("FATAL", "53300")


def test_a_refused_query_behind_close_is_answered(cluster):
    """pgjdbc sends no Sync between them, and waits for the Query's ReadyForQuery."""
    for is_split in ("off", "on"):
        with full_pool(cluster, load_balance_driver_transactions=is_split) as (_, client, _):
            client.send(wire.close_portal("p"), query("DELETE FROM kept"))
            error = client.answer(until="E").error
            assert error["C"] == "53300"
            assert client.is_closed() if error["S"] == "FATAL" else client.answer().status == "I"


def test_a_query_behind_close_is_answered_in_a_refused_transaction(cluster):
    with full_pool(cluster) as (_, client, holder):
        client.query("BEGIN")
        for sqlstate in ("53300", "25P02"):
            answer = client.ask(wire.close_portal("p"), query("INSERT INTO kept VALUES (1)"))
            assert (answer.kinds, answer.error["C"], answer.status) == ("3EZ", sqlstate, "E")
        holder.query("COMMIT")
        assert_aborted(cluster, client)


def test_a_rollback_behind_close_needs_no_connection(cluster):
    """pgjdbc closes its unused statements and portals in front of any request."""
    for form, is_split in itertools.product((query, wire.ask), ("off", "on")):
        with full_pool(cluster, load_balance_driver_transactions=is_split) as (_, client, holder):
            holder.query("COMMIT")
            client.ask(parse("SELECT 1", "s"), SYNC)
            holder.query("BEGIN; TABLE other")
            assert client.ask(parse_bind_execute("BEGIN"), wire.ask("DELETE FROM kept")).status == "E"
            answer = client.ask(wire.close_statement("s"), wire.close_portal("p"), form("ROLLBACK"))
            assert (answer.kinds[:2], answer.error, answer.tags, answer.status) == ("33", None, ["ROLLBACK"], "I")
            holder.query("COMMIT")
            assert client.ask(bind(statement="s"), execute(), SYNC).error["C"] == "26000"


def test_a_refused_bind_of_begin_ends_the_session(cluster):
    with full_pool(cluster, query_wait_timeout=100) as (gate, client, holder):
        holder.query("COMMIT")
        client.ask(parse("BEGIN", "begin"), SYNC)
        holder.query("BEGIN; TABLE other")
        client.send(bind(statement="begin"), wire.FLUSH)
        assert answer_after_cancel(gate, client).error["S"] == "FATAL"


def test_a_session_ends_if_its_setting_is_lost_with_the_primary():
    with harness.Cluster(0) as cluster, Gate(cluster, weights=(1,)) as gate, gate.wire() as client:
        client.send(query("SET search_path = b; SELECT pg_sleep(100)"))
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        cluster.primary.stop(signal.SIGKILL)
        assert client.answer().error["S"] == "FATAL"
