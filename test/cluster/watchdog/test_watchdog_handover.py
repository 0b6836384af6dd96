"""A shutdown or a drain first moves the virtual IP to another node, and leaves no client hanging."""

import contextlib
import itertools
import os
import select
import signal
import socket
import threading
import time

import psycopg2

import harness
import wire
from hosts import HostedCluster, HostedProxy, Lan
from test_watchdog_hosts import ADDRESS, PORT, HostedTrio
from test_witness import ask
from web import Web
from witnesses import AddressWatch

LONG_TIMEOUT = 600  # a shutdown_timeout, in seconds, that no test reaches
RESTART_ROUNDS = int(os.environ.get("PGTORII_RESTARTS", "1"))
PRIORITIES = tuple({"wd_priority": each} for each in (3, 2, 1))
HANDOVER_PATH = "/api/watchdog/handover"


def make_cluster() -> HostedCluster:
    return HostedCluster(Lan("gate0", "gate1", "gate2", "server", "client"), ["server"])


def prepare(cluster) -> None:
    cluster.run("CREATE TABLE t (i int); CREATE TABLE written (i int)")


def connect(cluster, address: str = ADDRESS) -> harness.Session:
    with cluster.lan["client"].entered():
        return harness.Session(host=address, port=PORT, user="postgres", dbname="postgres")


def connect_by_wire(cluster) -> wire.Wire:
    """For assert_terminated(): libpq turns a FATAL that arrives together with a reply into a notice."""
    with cluster.lan["client"].entered():
        return wire.Wire(PORT, ADDRESS).log_in(user="postgres", database="postgres")


def post(gate: HostedProxy, path: str, body: dict | None = None):
    with gate.entered():
        return Web(gate).post(path, body)


def wait_for_holder(trio: HostedTrio, excluding: HostedProxy | None = None, address: str = ADDRESS) -> HostedProxy:
    """Waits until a node other than `excluding` has the virtual IP, and returns it."""
    return harness.wait_until(lambda: next((gate for gate in trio.others(excluding) if gate.host.has(address)), None),
                              "a node has taken the virtual IP")


def assert_terminated(client: wire.Wire) -> None:
    """Checks that the client receives 57P01 without sending anything, and closes it."""
    with client:
        error = client.answer("E").error
        assert error and (error["S"], error["C"]) == ("FATAL", "57P01"), client


def restart_after_exit(trio: HostedTrio, gate: HostedProxy) -> None:
    assert harness.wait_for_end(gate.process) == 0
    gate.start(waits=False)
    trio.wait_for_leader()


def test_every_stop_hands_over_first(cluster):
    with HostedTrio(cluster.lan, cluster, shutdown_timeout=LONG_TIMEOUT) as trio:
        for how in (signal.SIGTERM, signal.SIGINT):
            leader = wait_for_holder(trio)
            idle, working = connect_by_wire(cluster), connect_by_wire(cluster)
            direct = connect(cluster, leader.host.address)
            assert working.query(f"BEGIN; INSERT INTO t VALUES ({how.value})").status == "T"
            direct.run(f"BEGIN; INSERT INTO t VALUES ({how.value})")
            mark = leader.log.mark()
            leader.process.send_signal(how)
            leader.log.wait_for("shutting down by signal", mark)
            time.sleep(0.5)  # longer than the 0.3 s that a handover grants to the last short transactions
            assert connect(cluster).one("SELECT 1") == int(idle.query("SELECT 1").one) == 1
            assert working.query("COMMIT").kinds == "CZ"
            wait_for_holder(trio, excluding=leader)
            assert_terminated(idle)
            assert_terminated(working)
            direct.run("COMMIT")
            direct.close()
            assert connect(cluster).one(f"SELECT count(*) FROM t WHERE i = {how.value}") == 2
            restart_after_exit(trio, leader)

        # A transaction that does not end holds up neither the stop nor other clients.
        for mode, timeout in (("s", 1), ("f", LONG_TIMEOUT)):
            leader = wait_for_holder(trio)
            leader.reload(shutdown_timeout=timeout)
            stuck = connect_by_wire(cluster)
            assert stuck.query("BEGIN; LOCK t").status == "T"
            with leader.entered():
                ask(leader, "T", mode)
            assert_terminated(stuck)
            wait_for_holder(trio, excluding=leader)
            connect(cluster).run("TRUNCATE t")
            restart_after_exit(trio, leader)

        # If all nodes stop, the leader keeps the virtual IP for its remaining clients.
        leader = wait_for_holder(trio)
        with connect(cluster) as last, leader.entered():
            ask(leader, "t", "s")
            time.sleep(0.5)
            last.run("INSERT INTO t VALUES (0)")
        assert [harness.wait_for_end(gate.process) for gate in trio.gates] == [0, 0, 0]


def test_drain_and_handover_with_commands_for_the_address(cluster):
    commands = {"if_up_cmd": "/usr/bin/env ip addr add $_IP_$/24 dev eth0",
                "if_down_cmd": "/usr/bin/env ip addr del $_IP_$/24 dev eth0",
                "arping_cmd": f"/usr/bin/nsenter --net={cluster.lan['client'].path} ip neighbour flush dev eth0"}
    with contextlib.ExitStack() as cleanup, HostedTrio(cluster.lan, cluster, own=PRIORITIES, **commands) as trio:
        # This if_up_cmd gives the address no lifetime, so a failure here would leave it to the later tests.
        for host in trio.hosts:
            cleanup.callback(host.run, "ip", "address", "flush", "dev", "eth0", "to", f"{ADDRESS}/32")
        first = trio.wait_for_leader()
        second, third = trio.others(wait_for_holder(trio))
        idle = connect_by_wire(cluster)
        post(second, "/api/drain")
        post(first, "/api/drain")
        assert wait_for_holder(trio, excluding=first) is third
        assert_terminated(idle)
        trio.wait_for_leader()
        # The old leader may still be forwarding connection attempts. A request joins that handover and ends with it.
        post(first, HANDOVER_PATH)
        for gate, why in ((first, third.host.address), (third, "No other watchdog node")):
            refused = post(gate, HANDOVER_PATH)
            assert refused.status == 409 and why in refused.json["detail"], refused

        # If all nodes drain, the last one keeps serving until another can take the virtual IP.
        post(third, "/api/drain")
        connect(cluster).run("INSERT INTO t VALUES (0)")
        post(first, "/api/drain", {"drain": False})
        assert wait_for_holder(trio, excluding=third) is first
        post(second, "/api/drain", {"drain": False})
        connect(cluster).run("INSERT INTO t VALUES (0)")
        assert post(first, HANDOVER_PATH).status == 200
        assert not first.host.has(ADDRESS) and wait_for_holder(trio) is second

        # Without a successor, a smart stop keeps the address for its clients.
        with connect_by_wire(cluster) as last, first.session():
            first.process.send_signal(signal.SIGTERM)
            third.stop()
            second.process.send_signal(signal.SIGTERM)
            second.log.wait_for("shutting down without a handover")
            assert last.query("INSERT INTO t VALUES (0)").kinds == "CZ"
            third.start(waits=False)
            assert wait_for_holder(trio, excluding=second) is third
            assert_terminated(last)
        assert harness.wait_for_end(first.process) == harness.wait_for_end(second.process) == 0


def test_a_starting_node_does_not_take_the_address(cluster):
    host = cluster.lan["gate0"]
    with contextlib.ExitStack() as primary_stall:
        primary_stall.enter_context(harness.stalled(cluster.primary.process.pid))
        with HostedProxy(host, cluster, waits=False, files={"pgpool_node_id": "0"}, use_watchdog="on", port=PORT,
                         wd_authkey="secret", hostname0=host.address, wd_port0=9000, pgpool_port0=PORT,
                         delegate_ip=ADDRESS) as gate, host.entered():
            gate.log.wait_for(r"to \[LEADER\]")
            seen = host.has(ADDRESS), Web(gate, login=None).get("/readyz/instance").text
            if seen[1] == "ok\n":
                harness.leave_out("pgtorii had stopped waiting for the server")
            else:
                assert seen == (False, "starting\n")
            primary_stall.close()
            harness.wait_until(lambda: host.has(ADDRESS), "the node takes the virtual IP")


class WriteLoad:
    """Four writing clients without timeouts: two keep their connections, and two connect for each transaction."""

    def __init__(self, cluster, address: str):
        self.cluster, self.address = cluster, address
        self.row_numbers = itertools.count()
        self.committed_rows: list[int] = []
        self.errors: list[str] = []
        self.commit_times: list[list[float]] = [[] for _ in range(4)]
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=(each,), daemon=True) for each in range(4)]
        for thread in self.threads:
            thread.start()

    def write(self, client: int) -> None:
        while not self.stopping.wait(0.02):
            try:
                with connect(self.cluster, self.address) as session:
                    while True:
                        number = next(self.row_numbers)
                        session.run(f"BEGIN; INSERT INTO written VALUES ({number})")
                        session.run("COMMIT")
                        self.committed_rows.append(number)
                        self.commit_times[client].append(time.monotonic())
                        if client % 2 or self.stopping.wait(0.01):
                            break
            except psycopg2.Error as error:
                self.errors.append(str(error))

    def wait_for_writes(self) -> None:
        now = time.monotonic()
        harness.wait_until(lambda: all(each and each[-1] > now for each in self.commit_times), "every client writes")

    def longest_pause(self, since: float) -> float:
        return max(end - begin for each in self.commit_times for begin, end in itertools.pairwise(each) if end > since)

    def close(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join(harness.WAIT_LIMIT)


def restart_leaders_under_load(cluster, trio: HostedTrio, address: str) -> None:
    cluster.run("TRUNCATE written")
    wait_for_holder(trio, address=address)
    pauses = []
    with contextlib.closing(WriteLoad(cluster, address)) as load:
        load.wait_for_writes()
        for how in (signal.SIGINT, signal.SIGTERM, signal.SIGINT) * RESTART_ROUNDS:
            begun = time.monotonic()
            leader = wait_for_holder(trio, address=address)
            leader.stop(how)
            load.wait_for_writes()
            leader.start(waits=False)
            pauses.append(round(load.longest_pause(begun), 2))
    print(f"longest pause of a client at each restart: {sorted(pauses)} s; {len(load.errors)} errors")
    assert not [each for each in load.errors if "refused" in each]
    assert set(load.committed_rows) <= set(cluster.primary.one("SELECT array_agg(i) FROM written"))


def check_that_a_request_is_forwarded(cluster, trio: HostedTrio, address: str) -> None:
    """A connection attempt made while no host has the virtual IP must succeed, even if retransmitted SYNs are
    dropped."""
    leader, switch = trio.wait_for_leader(), cluster.lan.switch
    leader.reload(wd_de_escalation_command=f"until [ -e {leader.directory}/go ]; do sleep 0.02; done")
    connect(cluster, address).close()
    post(leader, "/api/drain")
    harness.wait_until(lambda: not leader.host.has(address), "the address is released")
    with cluster.lan["client"].entered(), socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as early:
        early.setblocking(False)
        early.connect_ex((address, PORT))
        switch.run("nft", "add rule bridge cuts forward iifname client tcp flags syn drop")
        (leader.directory / "go").touch()
        select.select([], [early], [], harness.WAIT_LIMIT)
        cluster.lan.heal()
        assert early.getpeername()[0] == address
    post(leader, "/api/drain", {"drain": False})


def test_a_rolling_restart_refuses_no_client(cluster):
    with HostedTrio(cluster.lan, cluster, shutdown_timeout=None, rest_listen_addresses="*") as trio:
        with AddressWatch(cluster.lan.switch, "lan", ADDRESS) as watch:
            restart_leaders_under_load(cluster, trio, ADDRESS)
        assert not watch.shared
        check_that_a_request_is_forwarded(cluster, trio, ADDRESS)

        # A handover request sent to the virtual IP itself is answered, although it moves that address.
        leader = trio.wait_for_leader()
        with leader.entered():
            web = Web(leader)
        web.connection.close()
        web.connection.host = ADDRESS
        with cluster.lan["client"].entered():
            assert web.post(HANDOVER_PATH).status == 200

        # A node that loses the address without a handover ends the sessions that it can no longer reach.
        leader = wait_for_holder(trio, excluding=leader)
        stranded = connect(cluster)
        cluster.lan.cut(leader.host, *(gate.host for gate in trio.others(leader)))
        wait_for_holder(trio, excluding=leader)
        cluster.lan.heal()
        leader.stop(signal.SIGTERM)
        stranded.close()


def test_a_rolling_restart_with_a_witness_and_ipv6(cluster):
    address = "fd07::100"
    with HostedTrio(cluster.lan, cluster, shutdown_timeout=None, delegate_ip=address,
                    if_up_cmd="ip addr add $_IP_$/64 dev eth0", if_down_cmd="ip addr del $_IP_$/64 dev eth0") as trio:
        witness = trio.gates[-1]
        witness.stop()
        witness.arguments.append("--witness")
        witness.start(waits=False)
        restart_leaders_under_load(cluster, trio, address)
        check_that_a_request_is_forwarded(cluster, trio, address)
