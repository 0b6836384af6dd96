"""Open sessions are rebalanced when the standbys, the weights or the load change, and their reads stay monotonic."""

import contextlib
import time

import harness
import wire
from gate import Gate
from relay import Relay
from test_atomicity import meanwhile
from test_causal import paused

STANDBYS = 2
READ = "SELECT current_setting('port'), n FROM clock"
TICK = "UPDATE clock SET n = n + 1"


def prepare(cluster):
    cluster.run("""CREATE TABLE clock AS SELECT 0 AS n; CREATE ROLE sharer LOGIN SUPERUSER;
        CREATE FUNCTION nap() RETURNS text STABLE LANGUAGE sql AS
            $$ SELECT pg_sleep(3600)::text $$""")


class Readers(contextlib.ExitStack):
    """Sessions in both pool modes and protocols, none of which may see the counter in table `clock` decrease."""

    def __init__(self, cluster, count, **settings):
        super().__init__()
        self.ports = [str(server.port) for server in cluster.servers]
        self.gate = self.enter_context(
            Gate(cluster, num_init_children=30, user_pool_mode_list="sharer:transaction", **settings))
        self.clients = [self.enter_context(self.gate.wire(user=("postgres", "sharer")[i % 2],
                                                          application_name="reader"))
                        for i in range(count)]
        self.seen = [0] * count

    def read(self, i: int) -> int:
        """Reads in session `i`, and returns the ID of the node that has answered."""
        client = self.clients[i]
        if i % 3 == 0:
            _, answer, _ = (client.query(sql) for sql in ("BEGIN", READ, "COMMIT"))
        else:
            answer = client.ask((wire.query if i % 3 == 1 else wire.ask)(READ))
        port, value = answer.rows[0]
        assert int(value) >= self.seen[i]
        self.seen[i] = int(value)
        return self.ports.index(port)

    def nodes(self) -> list[int]:
        return [self.read(i) for i in range(len(self.clients))]

    def wait_for(self, nodes) -> None:
        """Reads continuously until the sessions are on these nodes."""
        until = time.monotonic() + harness.WAIT_LIMIT
        while (found := self.nodes()) != nodes:
            assert time.monotonic() < until, (found, nodes)


def test_standbys_get_their_own_sessions_back(cluster):
    with Readers(cluster, 24) as readers:
        before = readers.nodes()
        assert set(before) == {1, 2}
        for node, remaining in ((1, 2), (2, 0)):
            cluster.servers[node].stop()
            readers.gate.wait_for_status(node, "down")
            assert set(readers.nodes()) == {remaining}
        for standby in cluster.standbys:
            standby.start()
        readers.wait_for(before)


def test_sessions_follow_a_reload_and_release_their_connections(cluster):
    old, new = cluster.standbys
    absent = {f"backend_{name}2": None for name in ("hostname", "port", "weight", "application_name")}
    with Readers(cluster, 6, **absent) as readers:
        assert readers.nodes() == [1] * 6
        readers.gate.reload(backend_hostname2=new.address, backend_port2=new.port, backend_weight2=1, backend_weight1=0)
        readers.wait_for([2] * 6)
        harness.wait_until(lambda: old.count_backends("application_name = 'reader' AND usename = 'postgres'") == 0,
                           "the connections to the former standby are closed")
        readers.gate.reload(user_redirect_preference_list="sharer:1,postgres:primary")
        readers.wait_for([0, 1] * 3)


def test_sessions_stay_until_the_new_standby_has_what_they_have_read(cluster):
    with Readers(cluster, 6, user_redirect_preference_list="sharer:1,postgres:primary") as readers:
        with paused(cluster.standbys[1]):
            cluster.primary.run(TICK)
            harness.wait_until(lambda: readers.nodes() and len(set(readers.seen)) == 1, "all have seen the write")
            readers.gate.reload(user_redirect_preference_list=None, backend_weight1=0)
            until = time.monotonic() + 4  # pgtorii moves sessions to another server within three seconds
            while time.monotonic() < until:
                assert readers.nodes() == [0, 1] * 3
        readers.wait_for([2] * 6)


def test_sessions_leave_a_standby_for_one_that_lags_less(cluster):
    with Readers(cluster, 2, weights=(0, 1, 0)) as readers, paused(cluster.standbys[0]):
        assert readers.nodes() == [1, 1]
        cluster.primary.run(TICK)
        harness.wait_until(lambda: cluster.standbys[1].one("TABLE clock") > readers.seen[0], "the write is replayed")
        with paused(cluster.standbys[1]):
            cluster.primary.run(TICK)
            readers.gate.reload(backend_weight1=0, backend_weight2=1)
            readers.wait_for([2, 2])


def test_a_move_covers_what_the_primary_has_served_for_a_lagging_standby(cluster):
    old, new = cluster.standbys
    with Readers(cluster, 2, weights=(0, 1, 0), delay_threshold=500_000) as readers, paused(old):
        assert readers.nodes() == [1, 1]
        cluster.primary.run("CREATE TABLE filler AS SELECT generate_series(1, 30000)")
        readers.wait_for([0, 0])
        harness.wait_until(lambda: new.one("SELECT to_regclass('filler')"), "the other standby is current")
        with paused(new):
            cluster.primary.run(TICK)
            assert readers.nodes() == [0, 0]
            readers.gate.reload(backend_weight1=0, backend_weight2=1)
            until = time.monotonic() + 5  # pgtorii moves sessions to another server within three seconds
            while time.monotonic() < until:
                assert readers.nodes() == [0, 0]
        readers.wait_for([2, 2])


def test_a_move_does_not_rely_on_the_position_of_another_server_behind_the_same_address(cluster):
    """The session reaches the current standby through node 1, where the checks then find the late one."""
    current, late = cluster.standbys
    with Relay(target=current.port) as balancer, \
            Readers(cluster, 1, weights=(0, 1, 0), backend_port1=balancer.port) as readers:
        assert readers.nodes() == [1]
        balancer.target = late.port
        current.terminate("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'"
                          " AND application_name <> 'reader' AND pid <> pg_backend_pid()")
        with paused(late):
            before = cluster.primary.one("TABLE clock")
            cluster.primary.run(TICK)
            harness.wait_until(lambda: readers.nodes() and readers.seen[0] > before, "the session has seen the write")
            readers.gate.reload(backend_weight1=0, backend_weight2=1)
            until = time.monotonic() + 5  # pgtorii moves sessions to another server within three seconds
            while time.monotonic() < until:
                assert readers.nodes() == [1]
        readers.wait_for([2])


def test_a_session_that_never_pauses_moves_under_constant_writes(cluster):
    cluster.standbys[0].set("recovery_min_apply_delay", "150ms")
    try:
        with Readers(cluster, 2, weights=(1, 0, 0)) as readers, cluster.primary.session() as writer, \
                meanwhile(lambda: writer.run(f"{TICK}; SELECT pg_sleep(0.002)")):
            assert readers.nodes() == [0, 0]
            readers.gate.reload(backend_weight0=0, backend_weight1=1)
            readers.wait_for([1, 1])
    finally:
        cluster.standbys[0].set("recovery_min_apply_delay", "0")


def test_least_busy_avoids_a_busy_standby_but_does_not_favor_a_failing_one(cluster):
    busy, other = cluster.standbys
    with Gate(cluster, load_balance_policy="least_busy", app_name_redirect_preference_list="sleeper:1") as gate, \
            gate.wire() as client, gate.wire(application_name="sleeper") as sleeper:
        def count_on_busy(sql):
            return sum(row[0] == str(busy.port) for _ in range(200) for row in client.query(sql).rows)

        sleeper.query("BEGIN")
        assert sleeper.query(READ).rows[0][0] == str(busy.port)
        assert 60 < count_on_busy(READ) < 140, "an idle connection is no load"
        sleeper.send(wire.query("SELECT nap()"))
        busy.wait_for_backends("wait_event = 'PgSleep'")
        assert count_on_busy(READ) == 0
        failing = f"SELECT current_setting('port'), 1 / (current_setting('port')::int - {other.port})"
        harness.wait_until(lambda: count_on_busy(failing) > 70, "the failing standby gets only its share")
