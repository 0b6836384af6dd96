"""Many logins at once on a pool without connections."""

import contextlib
import itertools
import time

import harness
import wire
from gate import Gate
from login_burst import Burst

STANDBYS = 0
POOL_SIZE = 5
LOOKUP_CONNECTIONS = 2  # server connections that pgtorii may open for lookups, beyond POOL_SIZE
AUTH_FILES = {"pool_hba.conf": "host all postgres,trusted,limited all trust\nhost all typed all password\n"
                               "host all all all scram-sha-256\n",
              "pool_passwd": "stored:TEXTright\n"}
AUTH_QUERY = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolname = 'queried'"


def prepare(cluster):
    for user in ("trusted", "stored", "queried", "passed", "typed", "limited"):
        cluster.run(f"CREATE ROLE {user} LOGIN PASSWORD 'right'")
    cluster.primary.write_hba("host all trusted,limited all trust",
                              "host all stored,queried,passed,typed all scram-sha-256")
    cluster.primary.run("ALTER SYSTEM SET log_connections = on")  # only new sessions see it
    cluster.primary.run("SELECT pg_reload_conf()")
    harness.wait_until(lambda: cluster.primary.one("SHOW log_connections") == "on", "connections are logged")


def proxy_with_small_pool(cluster, **settings) -> Gate:
    return Gate(cluster, weights=(1,), files=AUTH_FILES,
                **{"num_init_children": POOL_SIZE, "max_pool": 4, "enable_pool_hba": "on", "worker_threads": 2,
                   "health_check_period": 0, "sr_check_period": 0, **settings})


def stalled_postmaster(cluster):
    return harness.stalled(cluster.primary.process.pid)


def begin_login(gate, user: str) -> wire.Wire:
    client = wire.Wire(gate.port).send(wire.start_up(user=user, database="postgres"))
    harness.wait_until_read(client.socket)
    return client


def count_server_logins(cluster, mark: int, user: str) -> int:
    return cluster.primary.log.since(mark).count(f"connection authorized: user={user} ")


def check_burst(cluster, gate, user: str, count: int) -> None:
    mark = cluster.primary.log.mark()
    with Burst(gate.port) as burst:
        with stalled_postmaster(cluster):
            for _ in range(count // 100):
                burst.connect(100, user)
                burst.advance(0)  # on a busy machine, the first clients would otherwise count as stalled
            burst.advance()
        assert burst.finish() == {"served": count}, burst.results
    opened = count_server_logins(cluster, mark, user)
    assert 0 < opened <= POOL_SIZE + LOOKUP_CONNECTIONS, (user, opened)


def test_a_burst_opens_no_more_connections_than_the_pool_holds(cluster):
    for (mode, hba), workers in zip(itertools.product(("session", "transaction"), ("on", "off")), (1, 2, 8, 1),
                                    strict=True):
        with proxy_with_small_pool(cluster, pool_mode=mode, enable_pool_hba=hba, worker_threads=workers,
                                   auth_query=AUTH_QUERY, node_connection_limit_list="0:20") as gate:
            for user in ("trusted", "stored", "queried"):
                check_burst(cluster, gate, user, 100)


def test_ten_thousand_logins_are_all_served(cluster):
    with proxy_with_small_pool(cluster, pool_mode="transaction", authentication_timeout=600) as gate:
        check_burst(cluster, gate, "stored", 10_000)


def test_each_pass_through_client_is_authenticated_separately(cluster):
    with proxy_with_small_pool(cluster, enable_pool_hba="off", login_count_max=10) as gate, Burst(gate.port) as burst:
        with stalled_postmaster(cluster):
            for password in 30 * ("right", "wrong"):
                burst.connect(1, "passed", password)
        assert burst.finish() == {"served": 30, "28P01": 30}, burst.results


def test_a_client_that_withholds_its_password_blocks_no_other_login(cluster):
    with proxy_with_small_pool(cluster, enable_pool_hba="off", authentication_timeout=600) as gate, \
            Burst(gate.port) as burst:
        with stalled_postmaster(cluster):
            silent = begin_login(gate, "passed")
            burst.connect(2, "passed")
        with silent:
            assert burst.finish() == {"served": 2}


def test_concurrent_clear_text_passwords_are_verified_separately(cluster):
    with proxy_with_small_pool(cluster) as gate, contextlib.ExitStack() as stack:
        with stalled_postmaster(cluster):
            clients = [(stack.enter_context(begin_login(gate, "typed")), each) for each in 5 * ("right", "wrong")]
            for client, password in clients:
                assert client.read().kind == "R"
                harness.wait_until_read(client.send(wire.message(b"p", wire.cstr(password))).socket)
        assert [(client.answer().error or {}).get("C") for client, _ in clients] == 5 * [None, "28P01"]


def test_a_rejection_is_shared_by_waiting_logins_but_not_cached(cluster):
    with proxy_with_small_pool(cluster) as gate, Burst(gate.port) as burst:
        mark = cluster.primary.log.mark()
        with stalled_postmaster(cluster):
            burst.connect(100, "trusted", database="later")
            burst.advance()
        assert burst.finish() == {"3D000": 100}
        assert count_server_logins(cluster, mark, "trusted") < 10
        cluster.run("CREATE DATABASE later")
        assert gate.one("SELECT 1", user="trusted", dbname="later") == 1


def test_another_login_takes_over_when_the_first_leaves_or_times_out(cluster):
    with proxy_with_small_pool(cluster, authentication_timeout=8) as gate, Burst(gate.port) as burst:
        mark = cluster.primary.log.mark()
        with stalled_postmaster(cluster), begin_login(gate, "trusted") as first:
            time.sleep(5)  # the others have that much longer: a reload cannot change the timeout
            with begin_login(gate, "trusted"):
                burst.connect(50, "trusted")
                assert "timeout" in first.answer().error["M"]
        assert burst.finish() == {"served": 50}
        assert count_server_logins(cluster, mark, "trusted") <= POOL_SIZE + LOOKUP_CONNECTIONS + 2


def test_a_cancel_request_bypasses_logins_that_wait_for_a_server(cluster):
    with proxy_with_small_pool(cluster, enable_pool_hba="off", login_count_max=5, num_init_children=1,
                               max_pool=1) as gate, \
            gate.wire() as holder, Burst(gate.port) as burst:
        holder.send(wire.query("SELECT pg_sleep(600)"))
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        burst.connect(30, "passed")
        with wire.Wire(gate.port) as canceler:
            canceler.send(wire.cancel_request(holder.pid, holder.secret)).read_to_end()
        assert holder.answer().error["C"] == "57014"
        holder.close()
        assert burst.finish() == {"served": 30}, burst.results


def test_a_connection_limit_of_the_server_rejects_at_once(cluster):
    cluster.run("ALTER ROLE limited CONNECTION LIMIT 0")
    cluster.run("CREATE DATABASE closed CONNECTION LIMIT 0")
    with proxy_with_small_pool(cluster, failover_hold_timeout=600, authentication_timeout=20) as gate, \
            Burst(gate.port) as burst:
        burst.connect(20, "limited")
        burst.connect(20, "trusted", database="closed")
        assert burst.finish() == {"53300": 40}, burst.results
