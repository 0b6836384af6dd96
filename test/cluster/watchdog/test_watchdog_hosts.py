"""Three watchdog nodes on separate hosts, with a virtual IP: how a failure appears to clients and to the network.

In each test, clients write continuously through the virtual IP, and its holder is polled twenty times a second.
"""

import contextlib
import os
import signal
import subprocess
import time

import harness
from breakages import status
from gate import Gate
from hosts import NETWORK, HostedCluster, HostedProxy, Lan
from test_causal import paused
from test_watchdog import NODE_COUNT, Trio
from witnesses import SCHEMA, AddressWatch, Writers

ADDRESS = f"{NETWORK}.100"
PORT = 9999
DEADTIME = 3  # seconds: wd_heartbeat_deadtime
OUTAGE_MAX = 3 * DEADTIME  # the longest outage that docs/watchdog.md promises
STALL_SECONDS = int(os.environ.get("PGTORII_STOP", "10"))  # seconds for which a leader is stalled


class HostedTrio(Trio):
    """Three watchdog nodes on separate hosts, with the same pgpool.conf."""

    def __init__(self, lan: Lan, cluster: harness.Cluster, **settings):
        self.hosts = [lan[f"gate{number}"] for number in range(NODE_COUNT)]
        defaults = {"wd_heartbeat_deadtime": DEADTIME, "port": PORT, "delegate_ip": ADDRESS}
        super().__init__(cluster, **{**defaults, **settings})

    def address_settings(self, number: int) -> dict:
        return {f"hostname{number}": self.hosts[number].address, f"wd_port{number}": 9000, f"pgpool_port{number}": PORT}

    def make_proxy(self, number: int, cluster: harness.Cluster, **settings) -> Gate:
        return HostedProxy(self.hosts[number], cluster, **settings)


def make_cluster(synchronous_standbys: str = "ANY 1 (*)") -> HostedCluster:
    """Returns three servers on a network that also has hosts for three watchdog nodes and the clients."""
    lan = Lan("gate0", "gate1", "gate2", "server0", "server1", "server2", "client")
    return HostedCluster(lan, ["server0", "server1", "server2"], synchronous_standby_names=synchronous_standbys)


def prepare(cluster: HostedCluster) -> None:
    cluster.run(SCHEMA)


class WatchdogUnderLoad:
    """Runs the watchdog and the writers during a `with` block.

    On exit, it checks that no acknowledged write is missing, and that two hosts never held the virtual IP at once.
    """

    def __init__(self, cluster: HostedCluster, trio_type: type[HostedTrio] = HostedTrio, **settings):
        self.cluster = cluster
        self.lan = cluster.lan
        self._trio_type = trio_type
        self._settings = settings
        self._resources = contextlib.ExitStack()

    def __enter__(self):
        with contextlib.ExitStack() as resources:
            resources.callback(self.lan.heal)
            self.trio = resources.enter_context(self._trio_type(self.lan, self.cluster, **self._settings))
            self.watch = resources.enter_context(AddressWatch(self.lan.switch, "lan", ADDRESS))
            self.leader = self.trio.wait_for_leader()
            self.writers = resources.enter_context(Writers(self.lan["client"], ADDRESS, PORT))
            self.writers.wait_for_writes()
            self._resources = resources.pop_all()
        return self

    def __exit__(self, failure, *rest):
        try:
            if failure is None:
                self._check_invariants()
        except BaseException as found:
            self._resources.__exit__(type(found), found, found.__traceback__)
            raise
        self._resources.__exit__(failure, *rest)

    def _check_invariants(self) -> None:
        self.writers.stop()
        shared = self.watch.shared
        assert not shared, f"two hosts had the address {len(shared)} times: {shared[:3]}"
        primaries = [server for server in self.cluster.servers if server.process.poll() is None
                     and not server.one("SELECT pg_is_in_recovery()")]
        assert len(primaries) == 1, primaries
        assert not self.writers.lost(primaries[0])

    @contextlib.contextmanager
    def fault(self, pause_max: float = OUTAGE_MAX):
        """Surrounds a fault. Afterwards, checks that clients write again and waited less than `pause_max` seconds."""
        begun = time.monotonic()
        yield
        self.writers.wait_for_writes()
        pause = self.writers.longest_pause(begun)
        print(f"clients have waited {pause:.1f} s")
        assert pause < pause_max, self.writers.errors

    def assert_held_by(self, leader: HostedProxy) -> None:
        assert [gate for gate in self.trio.gates if gate.host.has(ADDRESS)] == [leader]


def test_the_address_watch_detects_two_holders_of_the_virtual_ip():
    with Lan("one", "other") as lan:
        lan["one"].ip("address", "add", ADDRESS, "dev", "eth0")
        with AddressWatch(lan.switch, "lan", ADDRESS) as watch:
            harness.wait_until(lambda: watch.holders == {lan["one"].mac()}, "one host has it")
            lan.cut(lan["one"], lan["other"])
            lan["other"].ip("address", "add", ADDRESS, "dev", "eth0")
            harness.wait_until(lambda: watch.shared, "both answer")


def test_writes_resume_after_the_leader_and_then_all_nodes_are_killed(cluster):
    with WatchdogUnderLoad(cluster) as world:
        with world.fault():
            harness.kill_tree(world.leader.process)
            world.assert_held_by(world.trio.wait_for_leader())
        for gate in world.trio.alive():
            harness.kill_tree(gate.process)
        with world.fault():
            for gate in world.trio.gates:
                gate.start(waits=False)
            world.assert_held_by(world.trio.wait_for_leader())


def test_only_a_long_stall_replaces_the_leader(cluster):
    with WatchdogUnderLoad(cluster) as world:
        with world.fault(), harness.stalled(world.leader.process.pid):
            time.sleep(1)
        assert world.trio.wait_for_leader() is world.leader, "a stall of one second must cause no election"
        with world.fault(), harness.stalled(world.leader.process.pid):
            time.sleep(STALL_SECONDS)
        leader = world.trio.wait_for_leader()
        assert leader is not world.leader
        world.assert_held_by(leader)


def test_a_partitioned_leader_is_replaced_and_refuses_writes(cluster):
    with WatchdogUnderLoad(cluster, failover_hold_timeout=1) as world:
        lost = world.leader
        # Clients and servers can still reach the old leader.
        with world.fault():
            world.lan.cut(lost.host, *(gate.host for gate in world.trio.others(lost)))
            leader = world.trio.wait_for_leader(world.trio.others(lost))
        with lost.session() as conn:
            conn.fails("57P03", "INSERT INTO written VALUES (-1)")
        world.lan.heal()
        assert world.trio.wait_for_leader() is leader
        with world.fault():
            world.lan.cut(leader.host, *(host for host in world.lan.hosts.values() if host is not leader.host))
            last = world.trio.wait_for_leader(world.trio.others(leader))
        world.lan.heal()
        assert world.trio.wait_for_leader() is last
        world.assert_held_by(last)


def test_one_host_that_cannot_reach_the_primary_causes_no_failover(cluster):
    with WatchdogUnderLoad(cluster) as world:
        other = world.trio.others(world.leader)[0]
        primary = world.lan["server0"]
        with world.fault():
            world.lan.cut(other.host, primary)
            other.wait_for_status(0, "down")
        assert world.trio.wait_for_leader() is world.leader
        world.lan.heal()
        other.wait_for_status(0, "up")
        with world.fault(2 * OUTAGE_MAX):  # the leader first waits for other nodes to report the primary down
            world.lan.cut(world.leader.host, primary)
            leader = world.trio.wait_for_leader(world.trio.others(world.leader))
        world.assert_held_by(leader)
        assert not world.cluster.primary.one("SELECT pg_is_in_recovery()"), "the other nodes could reach the primary"


def test_a_leader_that_is_cut_off_from_the_host_of_the_primary_hands_over():
    lan = Lan("gate0", "gate1", "gate2", "client")
    with HostedCluster(lan, ["gate0", "gate1", "gate2"], synchronous_standby_names="ANY 1 (*)") as cluster:
        prepare(cluster)
        with WatchdogUnderLoad(cluster) as world:
            beside_primary = world.trio.gates[0]
            if world.leader is beside_primary:
                subprocess.run([Gate.program, "handover", "-f", beside_primary.conf], check=True)
            first = world.trio.wait_for_leader()
            third, = world.trio.others(beside_primary, first)
            lan.cut(first.host, beside_primary.host)
            assert world.trio.wait_for_leader([third]) is third
            world.writers.wait_for_writes()
            world.assert_held_by(third)
            assert world.trio.wait_for_leader([beside_primary, third]) is third
            assert not cluster.primary.one("SELECT pg_is_in_recovery()")


def test_causal_reads_see_the_writes_through_the_previous_holder_of_the_virtual_ip():
    with make_cluster("") as cluster, HostedTrio(cluster.lan, cluster, causal_reads="global",
                                                 causal_reads_by_table="on") as trio:
        first = trio.wait_for_leader()
        first.one("CREATE TABLE counter AS SELECT 1 AS n; SELECT 1")
        cluster.wait_for_replay()
        for gate in trio.gates:
            harness.wait_until(
                lambda each=gate: each.one("SELECT inet_server_addr() FROM counter") != cluster.primary.address,
                "a standby serves the reads")
        with paused(*cluster.standbys):
            first.one("UPDATE counter SET n = 2 RETURNING n")
            subprocess.run([Gate.program, "handover", "-f", first.conf], check=True)
            leader = trio.wait_for_leader()
            harness.wait_until(lambda: leader.host.has(ADDRESS), "the new leader has the virtual IP")
            assert leader is not first and leader.one("SELECT n FROM counter") == 2


def test_writes_resume_after_leader_and_primary_fail_at_once():
    with make_cluster() as cluster:
        prepare(cluster)
        with WatchdogUnderLoad(cluster) as world, world.fault():
            harness.kill_tree(world.leader.process)
            cluster.primary.stop(signal.SIGKILL)
            world.trio.wait_for_leader()


def test_a_leader_is_elected_over_a_slow_network(cluster):
    with WatchdogUnderLoad(cluster) as world:
        for gate in world.trio.gates:
            world.lan.slow(gate.host, 50, 50)
        with world.fault():
            harness.kill_tree(world.leader.process)
            leader = world.trio.wait_for_leader()
        world.assert_held_by(leader)


def test_the_virtual_ip_leaves_an_interface_without_a_carrier():
    """The nodes talk on eth0, and the clients' network is on eth1."""
    address = "10.8.0.100"

    def set_cable(gate: HostedProxy, state: str) -> None:
        lan.switch.ip("link", "set", f"{gate.host.name}-public", state)

    def holder() -> HostedProxy | None:
        return next((each for each in trio.gates if address in each.host.run("ip", "address", "show", "eth1")), None)

    lan = Lan("gate0", "gate1", "gate2", "server0")
    with HostedCluster(lan, ["server0"]) as cluster:
        for name in ("gate0", "gate1", "gate2"):
            lan.switch.ip_batch([f"link add {name}-public type veth peer name eth1 netns {lan[name].path}",
                                 f"link set {name}-public up"])
            lan[name].ip("link", "set", "eth1", "up")
        with HostedTrio(lan, cluster, delegate_ip=address, if_up_cmd="/sbin/ip addr add $_IP_$/24 dev eth1",
                        if_down_cmd="/sbin/ip addr del $_IP_$/24 dev eth1") as trio:
            first = harness.wait_until(holder, "a node has the address")
            follower = next(each for each in trio.gates if each is not first)
            set_cable(follower, "down")
            harness.wait_until(lambda: "could not serve the virtual IP" in status(follower).stdout, "a follower warns")
            for each in trio.gates:
                set_cable(each, "down")
            harness.wait_until(lambda: all("interface eth1 has no carrier" in each.log.since() or each is holder()
                                           for each in trio.gates), "each node has tried")
            last = trio.wait_for_leader()
            harness.wait_until(lambda: "interface eth1 has no carrier" in status(last).stdout,
                               "status names the cause")
            with last.session() as conn:
                conn.run("CREATE TABLE written_at_own_address (i int)")
            set_cable(first, "up")
            harness.wait_until(lambda: holder() is first, "the repaired node takes the address")
