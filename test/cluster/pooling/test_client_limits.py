"""Limits on the clients of a user, of a database and of the process."""

import contextlib

import harness
import web
import wire
from gate import Gate

STANDBYS = 0


def prepare(cluster):
    for user in ("ann", "bob", "passed"):
        cluster.run(f"CREATE ROLE {user} LOGIN PASSWORD 'right'")
    cluster.primary.write_hba("host all ann,bob,passed all scram-sha-256")


class ProxyWithFewFiles(Gate):
    def launcher(self) -> list:
        return ["prlimit", "--nofile=2000", self.program]


@contextlib.contextmanager
def running_proxy(cluster, kind=Gate, **settings):
    """Yields the proxy, and a function that returns a client and the error of its login."""
    with kind(cluster, weights=(1,), files={"pool_passwd": "ann:TEXTright\nbob:TEXTright\n"}, worker_threads=2,
              pool_mode="transaction", **settings) as gate, contextlib.ExitStack() as clients:
        def connect(user: str, database: str = "postgres", password: str = "right"):
            client = clients.enter_context(wire.Wire(gate.port))
            return client, client.prove(password, user=user, database=database).error
        yield gate, connect


def test_one_user_does_not_lock_the_others_out(cluster):
    with running_proxy(cluster, max_client_connections=10, user_client_limit_list="ann:3, *:1") as (gate, connect):
        for user, limit in (("ann", 3), ("bob", 1), ("passed", 1)):
            clients, errors = zip(*(connect(user) for _ in range(limit + 10)), strict=True)
            assert not any(errors[:limit])
            assert {each and (each["S"], each["C"], each["M"]) for each in errors[limit:]} == {
                ("FATAL", "53300", f'too many connections for role "{user}"')}
            assert connect(user, password="wrong")[1]["C"] == "28P01"
            clients[0].send(wire.message(b"X")).read_to_end()
            assert connect(user)[0].query("SELECT current_user").one == user
        metrics = web.Web(gate, None).get("/metrics").text
        assert 'pgtorii_rejected_clients_total{limit="user_client_limit_list"} 30\n' in metrics
        harness.wait_until(lambda: cluster.primary.count_backends("usename = 'passed'") == 1, "the others are closed")


def test_unauthenticated_clients_and_the_console_do_not_count(cluster):
    with running_proxy(cluster, user_client_limit_list="*:1", admin_users="ann",
                       console_database="pgbouncer") as (gate, connect):
        assert not connect("ann", "pgbouncer")[1]
        for user in ("ann", "passed"):
            with wire.Wire(gate.port) as silent:
                assert silent.send(wire.start_up(user=user, database="postgres")).read().kind == "R"
                assert not connect(user)[1]
        assert not connect("ann", "pgbouncer")[1]
        assert connect("ann")[1]["C"] == "53300"


def test_limits_apply_to_the_user_and_database_that_the_client_requests(cluster):
    with running_proxy(cluster, database_alias_list="shop:postgres", server_user_list="shop:postgres",
                       user_client_limit_list="postgres:1, ann:1", database_client_limit_list="shop:2") as (_, connect):
        assert not connect("ann", "shop")[1]
        assert connect("ann", "shop")[1]["D"] == "user_client_limit_list allows 1 client."
        assert not connect("bob", "shop")[1]
        assert connect("bob", "shop")[1]["M"] == 'too many connections for database "shop"'
        assert not connect("postgres")[1]


def test_a_reload_counts_connected_clients_and_closes_none(cluster):
    with running_proxy(cluster) as (gate, connect), gate.wire() as first, gate.wire() as second:
        gate.reload(database_client_limit_list="*:1")
        assert connect("bob")[1]["C"] == "53300"
        first.send(wire.query("SELECT pg_sleep(600)"))
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        with wire.Wire(gate.port) as canceler:
            canceler.send(wire.cancel_request(first.pid, first.secret)).read_to_end()
        assert first.answer().error["C"] == "57014"
        assert second.query("SELECT 1").one == "1"
        gate.reload(database_client_limit_list="*:3")
        assert not connect("bob")[1]


def test_clients_get_the_open_files_that_servers_do_not_need(cluster):
    harness.need_open_files(3000)
    with running_proxy(cluster, ProxyWithFewFiles, num_init_children=100, max_pool=1,
                       node_connection_limit_list="0:10") as (gate, connect):
        def connect_until_refused() -> int:
            return next(count for count in range(2000) if connect("postgres")[1])
        gate.reload(node_connection_limit_list="")
        count = connect_until_refused()
        gate.reload(node_connection_limit_list="0:10")
        assert count < 1400 < 1550 < count + connect_until_refused()


def test_stalled_logins_are_evicted_when_no_connection_can_be_accepted(cluster):
    harness.need_open_files(3000)
    with running_proxy(cluster, ProxyWithFewFiles, authentication_timeout=600) as (gate, connect), \
            contextlib.ExitStack() as stack:
        stalled = stack.enter_context(wire.Wire(gate.port))
        assert stalled.send(wire.start_up(user="ann", database="postgres")).read().kind == "R"
        for _ in range(2100):
            stack.enter_context(gate.socket()).sendall(b"\0")
        assert connect("bob")[0].query("SELECT 1").one == "1"
        assert stalled.answer().error["C"] == "53300"
        assert "could not accept" not in gate.log.since()
