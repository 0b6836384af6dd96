"""In transaction and statement pooling, listeners share one server connection and see what a direct one would."""

import contextlib
import os
import random
import resource
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import harness
import wire
from gate import Gate
from scenario import PCP_DONE, scenario
from wire import FLUSH, SYNC, bind, execute, parse, query

STANDBYS = 1
SMALL_POOL = {"pool_mode": "transaction", "num_init_children": 2, "max_pool": 1, "worker_threads": 3}
IS_LISTENER = "application_name = 'pgtorii listener'"
LISTENER_PID = f"SELECT pid FROM pg_stat_activity WHERE {IS_LISTENER}"
CHANNELS = "SELECT pg_listening_channels()"


def prepare(cluster):
    cluster.primary.run("CREATE DATABASE twin")
    for database in ("postgres", "twin"):
        cluster.primary.run("""
            CREATE TABLE jobs (i int UNIQUE DEFERRABLE INITIALLY DEFERRED);
            CREATE FUNCTION run(sql text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; RETURN 1; END';
            CREATE VIEW notifying AS SELECT run('NOTIFY a, ''view''')""", dbname=database)
    cluster.wait_for_replay()


def payloads(messages) -> list[str]:
    return [each.body[4:].split(b"\0")[1].decode() for each in messages if each.kind == "A"]


def receive_until(client: wire.Wire, last: str) -> list[wire.Message]:
    """The notifications before the one with this payload."""
    found = []
    while True:
        message = client.read()
        assert message and message.kind == "A", message
        if payloads([message]) == [last]:
            return found
        found.append(message)


def pin_reasons(gate) -> list[str]:
    """Returns the reasons why sessions are pinned to their server connections."""
    with gate.wire() as client:
        return [row[4] for row in client.query("SHOW POOL_PINS").rows]


def wait_until_unpinned(gate) -> None:
    harness.wait_until(lambda: not pin_reasons(gate), "no session is pinned")


def listen(gate, client: wire.Wire, sql: str = "LISTEN a") -> None:
    """Runs LISTEN, and waits until the shared listening connection has taken over the channel."""
    assert not client.query(sql).error
    wait_until_unpinned(gate)


@contextlib.contextmanager
def numbered_notifications(sender: harness.Session, pause: float):
    """Sends 0, 1, 2, ... and finally "end" on channel a. Yields the growing list of committed numbers."""
    sent, stop = [], threading.Event()

    def send():
        while not stop.wait(pause):
            sender.run(f"NOTIFY a, '{len(sent)}'")
            sent.append(str(len(sent)))
        sender.run("NOTIFY a, 'end'")

    with sender, ThreadPoolExecutor(1) as threads:
        sending = threads.submit(send)
        try:
            yield sent
        finally:
            stop.set()
            sending.result()


# Comparison with a direct connection ---------------------------------------------------------------------------------

CHANNEL_NAMES = ("a", "b", "Odd \"name\"; ü", "x" * 63)
SCRIPTS = (
    ['LISTEN "a"; LISTEN "b";', CHANNELS, "unlisten A", CHANNELS, "LISTEN b", "LISTEN a", CHANNELS],
    ['LISTEN "Odd ""name""; ü"', "LISTEN " + "X" * 70, CHANNELS, "UNLISTEN " + "x" * 64],
    ["LISTEN a", "SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;", CHANNELS],
    ["LISTEN a; NOTIFY a, 'at once'", "NOTIFY a, 'own'", "SELECT pg_notify('a', 'call')", "TABLE notifying"],
    ["LISTEN a", "BEGIN", CHANNELS, "LISTEN b", "UNLISTEN a", CHANNELS, "NOTIFY b, 'own'", "COMMIT", CHANNELS],
    ["LISTEN a", "BEGIN", "SAVEPOINT s", "UNLISTEN *", "ROLLBACK TO s", "LISTEN b", "COMMIT AND CHAIN", "ROLLBACK"],
    ["LISTEN a", "UNLISTEN a; LISTEN b; SELECT 1 / 0", "UNLISTEN a; INSERT INTO jobs VALUES (1), (1)"],
    ["LISTEN a", "DO 'BEGIN LISTEN b; END'", "SELECT run('UNLISTEN a')", "SELECT run('LISTEN a')", CHANNELS],
    ["LISTEN a", "SELECT 1", "", "TABLE jobs", "SELECT * FROM pg_catalog.pg_listening_channels()", "DISCARD ALL"],
    [parse("LISTEN a", "on") + parse("UNLISTEN a", "off") + SYNC,
     *[bind(statement=name) + execute() + SYNC for name in ("on", "off", "on")]],
    ["LISTEN a", parse(CHANNELS) + SYNC, bind() + execute() + SYNC],
    ["LISTEN a", parse("SELECT 1") + bind() + execute() + FLUSH + wire.ask("NOTIFY a, 'late'"),
     parse("TABLE jobs") + bind() + execute() + wire.ask("UNLISTEN a")],
)


def run_script(client: wire.Wire, sender: harness.Session, requests: list[bytes], settle) -> tuple[list, list]:
    """Notifies all channels after each request. Returns the replies with the client's own notifications in their
    places, and all notifications in their order."""
    replies, notifications = [], []
    for step, request in enumerate([*requests, query("ROLLBACK"), query(CHANNELS)]):
        answer = client.ask(request)
        was_open = replies and replies[-1] != ("Z", b"I")
        for each in answer.messages:
            if each.kind != "A":
                body = each.fields()["C"] if each.kind in "EN" else b"" if each.kind == "T" else each.body
                replies.append((each.kind, body))
                continue
            is_own = int.from_bytes(each.body[:4], "big") == client.pid
            notifications.append((is_own, each.body[4:]))
            assert not was_open or answer.status == "I", "a notification inside a transaction"
            if is_own:
                replies.append(("A", each.body[4:]))
        if answer.status == "I":
            settle()
        if step < len(requests):
            sender.run(";".join(f"SELECT pg_notify('{name}', '{step}')" for name in CHANNEL_NAMES))
    return replies, notifications


def compare_with_direct(cluster, gate, requests: list[bytes], settle) -> None:
    with wire.Wire(cluster.primary.port).log_in(user="postgres", database="twin") as direct, \
            cluster.primary.session(dbname="twin") as sender:
        expected = run_script(direct, sender, requests, lambda: None)
    with gate.wire() as client, cluster.primary.session() as sender:
        found = run_script(client, sender, requests, settle)
    assert found == expected, (requests, found, expected)


def as_request(step: str | bytes, is_extended: bool) -> bytes:
    if isinstance(step, bytes):
        return step
    return wire.ask(step) if is_extended and ";" not in step else query(step)


def test_scripts_match_a_direct_connection(cluster):
    with Gate(cluster, **SMALL_POOL) as gate:
        for script in SCRIPTS:
            for is_extended in (False, True):
                compare_with_direct(cluster, gate, [as_request(each, is_extended) for each in script],
                                    lambda: wait_until_unpinned(gate))


def test_random_sessions_match_a_direct_connection(cluster):
    texts = [each for script in SCRIPTS for each in script if isinstance(each, str)]
    first = int(os.environ.get("PGTORII_SEED", "0"))
    with Gate(cluster, **SMALL_POOL, memory_cache_enabled="on") as gate:
        for seed in range(first, first + int(os.environ.get("PGTORII_SCRIPTS", "6"))):
            rng = random.Random(seed)
            requests = [as_request(rng.choice(texts), rng.random() < 0.5) for _ in range(25)]
            compare_with_direct(cluster, gate, requests,
                                lambda rng=rng: rng.random() < 0.5 and wait_until_unpinned(gate))


def test_busy_listeners_get_each_notification_once(cluster):
    """There are more clients than connections, so the channels move between connections at almost every request."""
    work = (["BEGIN", "DELETE FROM jobs", "COMMIT"], ["TABLE jobs"], ["LISTEN b"], ["UNLISTEN b"], ["SELECT run('')"],
            ["SELECT pg_advisory_lock_shared(1)", "SELECT 1", "SELECT pg_advisory_unlock_all()"])
    with Gate(cluster, **SMALL_POOL) as gate, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire()) for _ in range(6)]
        for client in clients:
            listen(gate, client)

        def run_client(number: int) -> list[str]:
            rng = random.Random(number)
            answers = [clients[number].ask(as_request(sql, number % 2 == 0))
                       for _ in range(40) for sql in rng.choice(work)]
            assert not [each.error for each in answers if each.error]
            return payloads(message for each in answers for message in each.messages)

        with numbered_notifications(cluster.primary.session(), 0) as sent, ThreadPoolExecutor(6) as threads:
            received = list(threads.map(run_client, range(6)))
        for client, early in zip(clients, received, strict=True):
            assert early and early + payloads(receive_until(client, "end")) == sent


# The listening connection --------------------------------------------------------------------------------------------

def test_each_database_has_one_connection_while_it_has_listeners(cluster):
    def wait_for_count(count: int) -> None:
        harness.wait_until(lambda: cluster.primary.count_backends(IS_LISTENER) == count, f"{count} connections")

    with Gate(cluster, **SMALL_POOL | {"pool_mode": "statement"}) as gate, gate.wire() as first, gate.wire() as second:
        with gate.wire(database="twin") as other:
            for client in (first, second, other):
                listen(gate, client)
            wait_for_count(2)
            for database in ("postgres", "twin"):
                cluster.primary.run(f"NOTIFY a, '{database}'; NOTIFY a, 'end'", dbname=database)
            assert [payloads(receive_until(each, "end")) for each in (first, second, other)] == [
                ["postgres"], ["postgres"], ["twin"]]
        wait_for_count(1)
        first.query("UNLISTEN *")
        second.query("DISCARD ALL")
        wait_for_count(0)


def test_plain_reads_do_not_move_the_channels(cluster):
    with Gate(cluster, **SMALL_POOL, weights=(1, 0)) as gate, gate.wire() as client:
        listen(gate, client)
        mark = cluster.primary.log.mark()
        for sql in ("SELECT 1", "", "SHOW work_mem"):
            assert not client.query(sql).error and not client.ask(wire.ask(sql)).error
        assert not cluster.primary.statements(mark, "LISTEN")
        client.query("DELETE FROM jobs")
        assert cluster.primary.statements(mark, "LISTEN")


def test_listeners_stay_pinned_while_the_listening_connection_cannot_log_in(cluster):
    cluster.run("CREATE ROLE known LOGIN PASSWORD 'right' CONNECTION LIMIT 1;"
                "CREATE ROLE unknown LOGIN PASSWORD 'right'")
    cluster.primary.write_hba("host all known,unknown 127.0.0.1/32 scram-sha-256")
    with Gate(cluster, **SMALL_POOL | {"max_pool": 4}, pool_passwd="pool_passwd",
              files={"pool_passwd": "known:TEXTright\n"}) as gate, \
            wire.Wire(gate.port) as known, wire.Wire(gate.port) as unknown:
        for user, client in (("known", known), ("unknown", unknown)):
            assert client.prove("right", user=user, database="postgres").status == "I"
            assert client.query("LISTEN a").tags == ["LISTEN"]
        gate.log.wait_for('listening connection to database "postgres" on server 0 failed')
        assert "LISTEN" in pin_reasons(gate)
        with numbered_notifications(cluster.primary.session(), 0.005) as sent:
            cluster.primary.run("ALTER ROLE known CONNECTION LIMIT -1")
            harness.wait_until(lambda: pin_reasons(gate) == ["pgtorii does not know the password"], "the next attempt")
        for client in (known, unknown):
            assert payloads(receive_until(client, "end")) == sent


def test_listeners_that_cannot_share_a_connection_stay_pinned_and_are_logged(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, gate.wire() as latin, gate.wire() as many, gate.wire() as first, \
            gate.wire() as second:
        listen(gate, latin)
        latin.query("SET client_encoding = LATIN1")
        many.query("LISTEN a;" + "".join(f"LISTEN c{number};" for number in range(1000)))
        for waiter in (first, second):
            waiter.send(query("DELETE FROM jobs"))
        for waiter in (first, second):
            assert waiter.read().fields()["M"] == "waiting for a server connection"
        assert gate.log.since().count("held by pinned sessions") == 1 and "LISTEN (2)" in gate.log.since()
        cluster.primary.run("NOTIFY a, 'ü'")
        assert latin.read().body[4:] == b"a\0\xfc\0" and payloads([many.read()]) == ["ü"]


def test_a_lost_pooled_connection_costs_no_notification(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, gate.wire(application_name="mine") as client:
        listen(gate, client)
        cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE application_name = 'mine'")
        cluster.primary.run("NOTIFY a, '1'")
        assert payloads(client.query("NOTIFY a, '2'").messages) == ["1", "2"]


def test_a_failed_marker_notification_fails_the_request(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, gate.wire(options="-c lock_timeout=50") as client, \
            wire.Wire(cluster.primary.port).log_in(user="postgres", database="postgres") as blocker:
        listen(gate, client)
        # A commit that waits for a standby holds the lock of the notification queue.
        cluster.primary.set("synchronous_standby_names", "absent")
        try:
            blocker.query("CHECKPOINT")  # commits wait only after the checkpointer has read the setting
            blocker.query("SET synchronous_commit = on")
            blocker.send(query("SELECT pg_logical_emit_message(true, '', ''); NOTIFY a, '1'"))
            harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'SyncRep'"), "the commit waits")
            answer = client.query("UNLISTEN a")
            assert (answer.error["C"], answer.status) == ("55P03", "I")
        finally:
            cluster.primary.set("synchronous_standby_names", "")
        blocker.answer()
        assert payloads(client.query("NOTIFY a, '2'").messages) == ["1", "2"]


def test_a_lost_listening_connection_ends_its_listeners(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, gate.wire() as idle, gate.wire() as busy:
        for client in (idle, busy):
            listen(gate, client)
        busy.query("BEGIN")
        cluster.primary.terminate(LISTENER_PID)
        assert idle.answer().error["C"] == "57P01" and idle.is_closed()
        cluster.primary.run("NOTIFY a, '1'")
        assert payloads(busy.query("COMMIT").messages) == ["1"]
        wait_until_unpinned(gate)
        cluster.primary.run("NOTIFY a, '2'")
        assert payloads([busy.read()]) == ["2"]


def test_a_client_that_does_not_read_is_disconnected(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, gate.wire() as stalled, gate.wire() as reader:
        for client in (stalled, reader):
            listen(gate, client)
        for megabytes in range(7, 100, 7):
            cluster.primary.run("SELECT count(pg_notify('a', rpad(i::text, 7000))) FROM generate_series(1, 1000) i;"
                                "NOTIFY a, 'end'")
            assert [int(each) for each in payloads(receive_until(reader, "end"))] == list(range(1, 1001))
            if "too many notifications are unread" in gate.log.since():
                assert megabytes > 32 and stalled.read_to_end()
                return
        raise AssertionError("the client is still connected")


# Changes of the primary ----------------------------------------------------------------------------------------------

def test_a_thousand_listeners_on_five_connections_survive_switchovers():
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with scenario(**SMALL_POOL | {"num_init_children": 5}) as (servers, gate), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire()) for _ in range(1000)]
        for number, client in enumerate(clients):
            assert client.ask(as_request("LISTEN a", number % 2 == 0)).tags == ["LISTEN"]
        worker, early, stop = clients.pop(), [], threading.Event()

        def run_transactions():
            while not stop.wait(0.002):
                for sql in ("BEGIN", "NOTIFY b", "COMMIT", "SELECT 1"):
                    answer = worker.query(sql)
                    assert not answer.error, answer.error
                    early.extend(payloads(answer.messages))

        def switch_over_twice():
            try:
                for node in (1, 2):
                    assert gate.ask("J", node) == PCP_DONE
                    count = len(sent) + 10
                    harness.wait_until(lambda count=count: len(sent) >= count, "more notifications")
                    assert servers[node].count_backends(IS_LISTENER) == 1
            finally:
                stop.set()

        with numbered_notifications(gate.session(), 0.02) as sent:
            harness.wait_until(lambda: len(sent) >= 10, "the first notifications")
            harness.run_in_parallel(run_transactions, switch_over_twice)
        assert early + payloads(receive_until(worker, "end")) == sent
        for client in clients:
            assert payloads(receive_until(client, "end")) == sent


def test_a_listener_survives_canceled_and_completed_switchovers_but_not_a_failover():
    """The listening connection lags when each switchover begins, and a writer waits for the switchover to end."""
    with scenario(**SMALL_POOL) as (servers, gate), gate.wire() as client, gate.wire() as sender:
        listen(gate, client)
        for candidate, is_canceled in ((2, True), (1, False)):
            with ThreadPoolExecutor(1) as threads, harness.stalled(servers[0].one(LISTENER_PID)):
                assert not sender.query("NOTIFY a, 'old'").error
                count = len(gate.events())
                switchover = threads.submit(gate.ask, "J", candidate)
                gate.until(lambda count=count: any(each["steps"] for each in gate.events()[count:]), "clients wait")
                sender.query("SELECT 1")  # a connection to a standby gives the writer a head start
                sender.send(query("NOTIFY a, 'new'; NOTIFY a, 'end'"))
                if is_canceled:
                    servers[candidate].stop()
                gate.until_probed(servers[1], 1)
            assert (switchover.result() != PCP_DONE) == is_canceled and not sender.answer().error
            assert payloads(receive_until(client, "end")) == ["old", "new"]
        servers[1].stop(signal.SIGQUIT)
        assert client.answer().error["C"] == "57P01" and client.is_closed()
