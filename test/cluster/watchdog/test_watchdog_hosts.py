"""Three pgtorii on hosts of their own, with a virtual IP address: what clients and neighbours see of a loss.

In each test clients write through the address without pause, and a neighbour asks twenty times a second who has it.
"""

import contextlib
import os
import signal
import time

import harness
from gate import Gate
from hosts import NETWORK, HostedCluster, HostedGate, Lan
from test_watchdog import COUNT, Trio
from witnesses import SCHEMA, AddressWatch, Writers

ADDRESS = f"{NETWORK}.100"
PORT = 9999
ELECTION = 3  # seconds: wd_heartbeat_deadtime
PAUSE_MAX = 3 * ELECTION  # what docs/watchdog.md promises to clients
STOP = int(os.environ.get("PGTORII_STOP", "10"))  # seconds for which a leader stands still


class HostedTrio(Trio):
    """Three of them, with one pgpool.conf."""

    def __init__(self, lan: Lan, cluster: harness.Cluster, **settings):
        self.hosts = [lan[f"gate{number}"] for number in range(COUNT)]
        own = {"wd_heartbeat_deadtime": ELECTION, "port": PORT, "delegate_ip": ADDRESS}
        super().__init__(cluster, **{**own, **settings})

    def place_of(self, number: int) -> dict:
        return {f"hostname{number}": self.hosts[number].address, f"wd_port{number}": 9000, f"pgpool_port{number}": PORT}

    def make_gate(self, number: int, cluster: harness.Cluster, **settings) -> Gate:
        return HostedGate(self.hosts[number], cluster, **settings)


def make_cluster(synchronous_standbys: str = "ANY 1 (*)") -> HostedCluster:
    """Three servers, and hosts for three gates and the clients."""
    lan = Lan("gate0", "gate1", "gate2", "server0", "server1", "server2", "client")
    return HostedCluster(lan, ["server0", "server1", "server2"], synchronous_standby_names=synchronous_standbys)


def prepare(cluster: HostedCluster) -> None:
    cluster.run(SCHEMA)


class World:
    """Everything at work, from `with` to `with`. At its end no write that was confirmed may be missing, and two hosts
    may never have had the address at once."""

    def __init__(self, cluster: HostedCluster, trio_type: type[HostedTrio] = HostedTrio, **settings):
        self.cluster = cluster
        self.lan = cluster.lan
        self._trio_type = trio_type
        self._settings = settings
        self._parts = contextlib.ExitStack()

    def __enter__(self):
        with contextlib.ExitStack() as parts:
            parts.callback(self.lan.heal)
            self.trio = parts.enter_context(self._trio_type(self.lan, self.cluster, **self._settings))
            self.watch = parts.enter_context(AddressWatch(self.lan.switch, "lan", ADDRESS))
            self.leader = self.trio.wait_for_leader()
            self.writers = parts.enter_context(Writers(self.lan["client"], ADDRESS, PORT))
            self.writers.wait_for_writes()
            self._parts = parts.pop_all()
        return self

    def __exit__(self, failure, *rest):
        try:
            if failure is None:
                self._judge()
        except BaseException as found:
            self._parts.__exit__(type(found), found, found.__traceback__)
            raise
        self._parts.__exit__(failure, *rest)

    def _judge(self) -> None:
        self.writers.stop()
        shared = self.watch.shared
        assert not shared, f"two hosts had the address {len(shared)} times: {shared[:3]}"
        primaries = [server for server in self.cluster.servers if server.process.poll() is None
                     and not server.one("SELECT pg_is_in_recovery()")]
        assert len(primaries) == 1, primaries
        assert not self.writers.lost(primaries[0])

    @contextlib.contextmanager
    def fault(self, pause_max: float = PAUSE_MAX):
        """Something is lost inside. At its end clients write again, and have not waited for too long."""
        begun = time.monotonic()
        yield
        self.writers.wait_for_writes()
        pause = self.writers.longest_pause(begun)
        print(f"clients have waited {pause:.1f} s")
        assert pause < pause_max, self.writers.errors

    def assert_held_by(self, leader: HostedGate) -> None:
        assert [gate for gate in self.trio.gates if gate.host.has(ADDRESS)] == [leader]


def test_a_neighbour_notices_two_holders():
    with Lan("one", "other") as lan:
        lan["one"].ip("address", "add", ADDRESS, "dev", "eth0")
        with AddressWatch(lan.switch, "lan", ADDRESS) as watch:
            harness.wait_until(lambda: watch.holders == {lan["one"].hardware()}, "one host has it")
            lan.cut(lan["one"], lan["other"])
            lan["other"].ip("address", "add", ADDRESS, "dev", "eth0")
            harness.wait_until(lambda: watch.shared, "both answer")


def test_the_leader_is_killed_and_then_all_are(cluster):
    with World(cluster) as world:
        with world.fault():
            harness.kill_tree(world.leader.process)
            world.assert_held_by(world.trio.wait_for_leader())
        for gate in world.trio.alive():
            harness.kill_tree(gate.process)
        with world.fault():
            for gate in world.trio.gates:
                gate.start(waits=False)
            world.assert_held_by(world.trio.wait_for_leader())


def test_the_leader_stands_still(cluster):
    with World(cluster) as world:
        with world.fault(), harness.stalled(world.leader.process.pid):
            time.sleep(1)
        assert world.trio.wait_for_leader() is world.leader, "one second is no reason to look for another one"
        with world.fault(), harness.stalled(world.leader.process.pid):
            time.sleep(STOP)
        leader = world.trio.wait_for_leader()
        assert leader is not world.leader
        world.assert_held_by(leader)


def test_the_leader_is_cut_off(cluster):
    with World(cluster, failover_hold_timeout=1) as world:
        lost = world.leader
        # Its clients and servers still reach it.
        with world.fault():
            world.lan.cut(lost.host, *(gate.host for gate in world.trio.others(lost)))
            leader = world.trio.wait_for_leader(world.trio.others(lost))
        with lost.session() as own:
            own.fails("57P03", "INSERT INTO written VALUES (-1)")
        world.lan.heal()
        assert world.trio.wait_for_leader() is leader
        with world.fault():
            world.lan.cut(leader.host, *(host for host in world.lan.hosts.values() if host is not leader.host))
            last = world.trio.wait_for_leader(world.trio.others(leader))
        world.lan.heal()
        assert world.trio.wait_for_leader() is last
        world.assert_held_by(last)


def test_a_host_loses_its_way_to_the_primary(cluster):
    with World(cluster) as world:
        other = world.trio.others(world.leader)[0]
        primary = world.lan["server0"]
        with world.fault():
            world.lan.cut(other.host, primary)
            other.wait_for_status(0, "down")
        assert world.trio.wait_for_leader() is world.leader
        world.lan.heal()
        other.wait_for_status(0, "up")
        with world.fault(2 * PAUSE_MAX):  # it first gives the others time to miss the primary, too
            world.lan.cut(world.leader.host, primary)
            leader = world.trio.wait_for_leader(world.trio.others(world.leader))
        world.assert_held_by(leader)
        assert not world.cluster.primary.one("SELECT pg_is_in_recovery()"), "it was there for the others"


def test_leader_and_primary_are_lost_at_once():
    with make_cluster() as cluster:
        prepare(cluster)
        with World(cluster) as world, world.fault():
            harness.kill_tree(world.leader.process)
            cluster.primary.stop(signal.SIGKILL)
            world.trio.wait_for_leader()


def test_another_leads_over_slow_lines(cluster):
    with World(cluster) as world:
        for gate in world.trio.gates:
            world.lan.slow(gate.host, 50, 50)
        with world.fault():
            harness.kill_tree(world.leader.process)
            leader = world.trio.wait_for_leader()
        world.assert_held_by(leader)
