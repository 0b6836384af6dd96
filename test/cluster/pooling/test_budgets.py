"""Each server has its own budget of connections and its own queue, and a reload changes their sizes."""

import contextlib
import select
import signal

import harness
import wire
from gate import NEVER, Gate
from test_pipelines import send_cancel
from web import ACCESS, Web

SMALL_POOL = {"pool_mode": "transaction", "num_init_children": 2, "max_pool": 1, "worker_threads": 2,
              "read_only_function_list": "held", **ACCESS}
READ = "SELECT held()"
WRITE = "INSERT INTO note VALUES (1)"


def prepare(cluster):
    cluster.run("""CREATE TABLE note (n int); CREATE ROLE a LOGIN SUPERUSER; CREATE ROLE b LOGIN SUPERUSER;
        CREATE FUNCTION held() RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN
            WHILE pg_read_file('stalled', 0, 1, true) IS NOT NULL LOOP PERFORM pg_sleep(0.05); END LOOP;
            RETURN inet_server_port();
        END $$""")


@contextlib.contextmanager
def reads_blocked_on(server):
    """Makes READ block on this server until the context exits."""
    flag_file = server.directory / "stalled"
    flag_file.write_text("yes")
    try:
        yield
    finally:
        flag_file.unlink()


def stalled_count(server) -> int:
    return server.count_backends("wait_event = 'PgSleep'")


def is_answered(client) -> bool:
    return bool(select.select([client.socket], [], [], 0)[0])


def two_blocked_readers(gate, server, begin: str = "") -> list[wire.Wire]:
    """Returns two clients whose reads wait on a stalled server."""
    stuck = []
    for _ in range(100):
        client = gate.wire()
        if begin:
            client.query(begin)
        client.send(wire.query(READ))
        harness.wait_until(lambda it=client: is_answered(it) or stalled_count(server) > len(stuck), "the read runs")
        if is_answered(client):
            client.close()
        else:
            stuck.append(client)
        if len(stuck) == 2:
            return stuck
    raise AssertionError(gate.session().rows(f"EXPLAIN (ROUTE) {READ}"))


def waiting_count(gate) -> int:
    return sum(each["waiting_clients"] for each in Web(gate).get("/api/pools").json["pools"])


def queued_client(gate, sql: str, **startup) -> wire.Wire:
    """Returns a new client whose `sql` waits for a pool slot."""
    before = waiting_count(gate)
    client = gate.wire(**startup).send(wire.query(sql))
    harness.wait_until(lambda: waiting_count(gate) > before, "the client waits")
    return client


def open_writer(gate, **startup) -> wire.Wire:
    """Returns a new client in a transaction that has written, and so holds a connection to the primary."""
    client = gate.wire(**startup)
    assert client.query(f"BEGIN; {WRITE}").status == "T"
    return client


def test_a_write_does_not_wait_for_a_stalled_standby(cluster):
    slow = cluster.standbys[0]
    with Gate(cluster, weights=(0, 1, 0), **SMALL_POOL) as gate, gate.wire() as writer:
        with reads_blocked_on(slow):
            readers = [*two_blocked_readers(gate, slow), queued_client(gate, READ)]
            assert writer.query(WRITE).tags == ["INSERT 0 1"]
            # A transaction holds a pool slot of the primary, so it reads there instead of queuing for the standby.
            writer.query("BEGIN")
            assert writer.query(READ).one == str(cluster.primary.port)
        assert [each.answer().one for each in readers] == [str(slow.port)] * 3
        assert writer.query(READ).one == str(cluster.primary.port)


def test_transactions_on_a_stalled_standby_leave_slots_for_writes(cluster):
    slow, healthy = cluster.standbys
    for weights, other, rule in (((0, 1, 1), healthy, {"statement_level_load_balance": "on"}),
                                 ((1, 1, 0), cluster.primary, {"causal_reads": "global"}),
                                 ((0, 1, 0), cluster.primary, {"node_connection_limit_list": "1:2"})):
        with Gate(cluster, weights=weights, **SMALL_POOL | rule | {"num_init_children": 4}) as gate:
            with reads_blocked_on(slow):
                stuck = two_blocked_readers(gate, slow, "BEGIN READ ONLY")
                for _ in range(30):
                    with gate.wire() as client:
                        client.query("BEGIN READ ONLY")
                        assert [client.query(READ).one for _ in range(2)] == [str(other.port)] * 2
                        client.query("COMMIT")
                open_writer(gate).close()
            assert [each.answer().one for each in stuck] == [str(slow.port)] * 2


def test_reads_overflow_to_another_standby(cluster):
    slow, healthy = cluster.standbys
    for limits in ({"num_init_children": 8, "node_connection_limit_list": "1:2"}, {}):
        with Gate(cluster, statement_level_load_balance="on", **SMALL_POOL | limits) as gate:
            with reads_blocked_on(slow):
                stuck = two_blocked_readers(gate, slow)
                clients = [gate.wire() for _ in range(4)]
                for each in clients * 10:
                    assert each.query(READ).one == str(healthy.port)
            assert all(each.answer().one for each in stuck)


def answer_or_cancel(gate, client: wire.Wire, sql: str) -> wire.Answer:
    client.send(wire.query(sql))
    if not select.select([client.socket], [], [], 1)[0]:
        send_cancel(gate.port, client)
    return client.answer()


def test_a_session_overflows_only_to_a_standby_that_has_replayed_as_much(cluster):
    own, other = cluster.standbys
    read = "SELECT current_setting('port'), count(*) FROM note WHERE n = 7"

    def client_of_own() -> wire.Wire:
        return next(each for each in (gate.wire() for _ in range(100)) if each.query(read).rows[0][0] == str(own.port))

    settings = SMALL_POOL | {"read_only_function_list": "held,count,current_setting", "causal_reads": "global"}
    with Gate(cluster, **settings) as gate:
        client, stuck = client_of_own(), [client_of_own(), client_of_own()]

        def fill_own() -> None:
            for each in stuck:
                each.send(wire.query(READ))
            harness.wait_until(lambda: stalled_count(own) == 2, "the reads run")

        other.pause_replay()
        try:
            cluster.primary.run("INSERT INTO note VALUES (7)")
            harness.wait_until(lambda: client.query(read).rows == [(str(own.port), "1")], "the row is replayed")
            with reads_blocked_on(own):
                fill_own()
                client.send(wire.query(read))
                assert client.read().fields()["M"] == "waiting for a server connection"
            assert client.answer().rows == [(str(own.port), "1")]
            assert all(each.answer().one for each in stuck)
        finally:
            other.run("SELECT pg_wal_replay_resume()")
        with reads_blocked_on(own):
            fill_own()
            # If the proof takes too long, the read waits for its own standby.
            harness.wait_until(lambda: answer_or_cancel(gate, client, read).rows == [(str(other.port), "1")],
                               "the read overflows")


def test_transactions_find_the_standby_slot_that_is_idle_on_another_worker(cluster):
    with Gate(cluster, weights=(0, 1, 0), limits={"standby_slot": 1}, **SMALL_POOL | {"num_init_children": 1}) as gate:
        for each in [gate.wire() for _ in range(4)] * 10:
            each.query("BEGIN")
            assert each.query(READ).one == str(cluster.standbys[0].port)
            each.query("COMMIT")


def test_a_standbys_queue_is_served_elsewhere_when_it_stops():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        standby = cluster.standbys[0]
        with Gate(cluster, **SMALL_POOL) as gate, reads_blocked_on(standby):
            stuck, waiting = two_blocked_readers(gate, standby), [queued_client(gate, READ) for _ in range(3)]
            standby.stop(signal.SIGQUIT)
            assert [each.answer().one for each in waiting] == [str(cluster.primary.port)] * 3
            for each in stuck:
                each.close()


def test_both_queues_outlast_a_failover():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        old, new = cluster.servers
        with Gate(cluster, **SMALL_POOL) as gate, gate.session() as session:
            with reads_blocked_on(new):
                holders = [open_writer(gate), open_writer(gate)]
                readers = [*two_blocked_readers(gate, new), queued_client(gate, READ)]
                writers = [queued_client(gate, WRITE) for _ in range(5)]
                old.stop(signal.SIGQUIT)
                new.promote()
                gate.wait_for_primary(1, session)
                for each in holders:
                    each.close()
                assert [each.answer().tags for each in writers] == [["INSERT 0 1"]] * 5
            assert [each.answer().one for each in readers] == [str(new.port)] * 3
            holders = [open_writer(gate), open_writer(gate), queued_client(gate, WRITE)]


def test_a_reload_changes_the_pool_size(cluster):
    for mode in ("transaction", "session"):
        def connection_count(name=mode) -> int:
            return cluster.primary.count_backends(f"application_name = '{name}'")

        with Gate(cluster, **SMALL_POOL | {"pool_mode": mode}) as gate:
            clients = [open_writer(gate, application_name=mode) for _ in range(2)]
            waiting = [queued_client(gate, f"BEGIN; {WRITE}", application_name=mode) for _ in range(4)]
            gate.reload(num_init_children=6)
            assert waiting_count(gate) == 0
            assert [each.answer().status for each in waiting] == ["T"] * 4
            gate.reload(num_init_children=1)
            for each in clients + waiting:
                assert each.query("COMMIT").tags == ["COMMIT"]
                each.close()
            harness.wait_until(lambda: connection_count() == 1, "the surplus connections are closed")
            with open_writer(gate, user="a"), queued_client(gate, WRITE, user="b") as other:
                gate.reload(max_pool=2)
                assert other.answer().tags == ["INSERT 0 1"]


def test_idle_connections_count_against_the_limits_of_users_and_databases(cluster):
    for limit in ({"user_connection_limit_list": "a:2"}, {"database_connection_limit_list": "postgres:2"}):
        with Gate(cluster, **limit) as gate:
            for size in range(1, 9):
                open_writer(gate, user="a", options=f"-c work_mem={size}MB").close()
            harness.wait_until(lambda: cluster.primary.count_backends("usename = 'a'") <= 2, "two are left")


def test_the_lookups_of_a_full_pool_share_one_extra_connection(cluster):
    cluster.run(";".join(f"CREATE TABLE new{number} (n int)" for number in range(12)))
    pids = "SELECT array_agg(pid) FROM pg_stat_activity WHERE application_name = 'full'"
    with Gate(cluster, **SMALL_POOL | {"num_init_children": 1, "max_pool": 4}) as gate, \
            open_writer(gate, application_name="full") as client, cluster.primary.session() as observer:
        seen = []
        for number in range(12):
            assert not client.query(f"INSERT INTO new{number} VALUES (1)").error
            seen.append(sorted(observer.one(pids)))
        assert len(seen[0]) == 2 and seen == [seen[0]] * 12, seen
        harness.wait_until(lambda: len(observer.one(pids)) == 1, "the extra connection is closed")


def test_a_full_queue_does_not_lock_another_user_out(cluster):
    with Gate(cluster, **SMALL_POOL, user_connection_limit_list="a:1,b:1", query_wait_queue_max=3) as gate, \
            open_writer(gate, user="a"), open_writer(gate, user="b") as holder, gate.wire(user="b") as other:
        leaked = [queued_client(gate, WRITE, user="a") for _ in range(3)]
        other.send(wire.query(WRITE))
        assert "query_wait_queue_max" in leaked[-1].answer().error["D"]
        holder.query("COMMIT")
        assert other.answer().tags == ["INSERT 0 1"]


def test_a_small_pool_keeps_its_connection_beside_a_saturated_pool(cluster):
    begin = f"BEGIN; {WRITE}"
    with Gate(cluster, limits={"slot_linger": NEVER}, **SMALL_POOL | {"worker_threads": 1}) as gate:
        small, holder = open_writer(gate, user="b"), open_writer(gate, user="a")
        for waiting in [queued_client(gate, begin, user="a") for _ in range(3)]:
            assert small.query("COMMIT").status == "I"
            assert small.query(begin).status == "T"
            holder.query("COMMIT")
            assert waiting.answer().status == "T"
            holder = waiting


def test_an_idle_pool_gives_its_connection_up(cluster):
    with Gate(cluster, **SMALL_POOL) as gate, open_writer(gate, user="a"), open_writer(gate, user="b") as small, \
            queued_client(gate, WRITE, user="a") as waiting:
        small.query("COMMIT")
        assert waiting.answer().tags == ["INSERT 0 1"]


def test_writes_after_a_begin_or_set_that_gets_no_connection_do_not_commit(cluster):
    named = wire.bind(statement="begin") + wire.execute() + wire.SYNC
    with Gate(cluster, **SMALL_POOL | {"num_init_children": 1}) as gate:
        for first, outcome in ((wire.query("BEGIN"), "fails"), (wire.ask("START TRANSACTION"), "fails"),
                               (named, "fails"), (wire.query("SET search_path = other"), "ends"),
                               (wire.ask("SELECT set_config('role', $1, false)", "a"), "ends"),
                               (wire.query(f"BEGIN; {WRITE} RETURNING WITH (OLD AS o) o.n"), "ends"),
                               (wire.query(f"BEGIN; {WRITE}" + ", (1)" * 60_000), "fails"),
                               (wire.query(f"BEGIN; {WRITE}; COMMIT"), "goes on"), (wire.query(WRITE), "goes on")):
            with gate.wire() as client:
                assert not client.ask(wire.parse("BEGIN", "begin"), wire.parse("COMMIT"), wire.SYNC).error
                with open_writer(gate), wire.Wire(gate.port) as canceler:
                    client.send(first, wire.query("INSERT INTO note VALUES (-1)"), wire.query("ROLLBACK"),
                                wire.query("SELECT 'last'"))
                    harness.wait_until(lambda: waiting_count(gate) == 1, "the client waits")
                    canceler.send(wire.cancel_request(client.pid, client.secret)).read_to_end()
                    error = client.answer(until="E").error
                    assert (error["C"], error["S"]) == ("57014", "FATAL" if outcome == "ends" else "ERROR")
                if outcome == "ends":
                    assert client.is_closed()
                else:
                    harness.wait_until(lambda: client.answer().rows == [("last",)], "the last query is answered")
            assert cluster.primary.run("DELETE FROM note WHERE n = -1") == f"DELETE {int(outcome == 'goes on')}"
