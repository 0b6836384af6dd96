"""A statement that is canceled while it waits in pgtorii aborts its transaction, as it would on a server."""

import itertools
import select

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


def cancel_until_answered(gate, client) -> None:
    """Repeats the cancel request, because one that overtakes the statement has no effect."""
    def is_answered() -> bool:
        send_cancel(gate.port, client)
        return bool(select.select([client.socket], [], [], 1)[0])

    harness.wait_until(is_answered, "the statement is canceled")
    answer = client.answer()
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
