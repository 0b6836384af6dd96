"""A watchdog of three pgtorii nodes in front of one cluster. Each has its own directory and pgpool_node_id."""

import contextlib
import json
import re
import signal
import subprocess
import time

import psycopg2

import harness
import pcp
from gate import Gate
from relay import Relay
from run import Skip
from test_pcp_programs import DEBIAN_BIN, Target, check_same, run_pcp
from test_promotion import FAST_FAILOVER
from web import Web

STANDBYS = 1
DEADTIME = 2  # seconds: wd_heartbeat_deadtime
NODE_COUNT = 3


class Trio:
    """Three watchdog nodes. Keyword settings apply to all of them, and `own` has the settings of each node."""

    def __init__(self, cluster: harness.Cluster, *, own: tuple[dict, ...] = ({},) * NODE_COUNT, **settings):
        self.settings = {**FAST_FAILOVER, "use_watchdog": "on", "wd_heartbeat_deadtime": DEADTIME,
                         "wd_authkey": "secret",
                         "health_check_period": 1, **settings}
        for number in range(NODE_COUNT):
            self.settings |= self.address_settings(number)
        self.gates: list[Gate] = []
        for number in range(NODE_COUNT):
            files = {"pgpool_node_id": f"{number}\n", "pcp.conf": pcp.CONF}
            self.gates.append(self.make_proxy(number, cluster, waits=False, files=files,
                                              **{**self.settings, **own[number]}))

    def address_settings(self, number: int) -> dict:
        """Returns the settings with the address and ports of this node."""
        return {f"hostname{number}": "127.0.0.1", f"wd_port{number}": harness.hold_port(),
                f"pgpool_port{number}": 9999 - number}

    def make_proxy(self, number: int, cluster: harness.Cluster, **settings) -> Gate:
        return Gate(cluster, **settings)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        for gate in self.gates:
            if failure is not None:
                gate.print_log()
            if failure is not None or gate.process.poll() is not None:
                harness.kill_tree(gate.process)
        for gate in self.alive():
            gate.stop()

    def alive(self) -> list[Gate]:
        return [gate for gate in self.gates if gate.process.poll() is None]

    def wait_for_leader(self, among: list[Gate] | None = None) -> Gate:
        """Waits until the nodes in `among` (by default all running ones) agree on one of them as leader. Returns it."""
        members = among or self.alive()

        def common_leader():
            states = {gate: watchdog_states(gate) for gate in members}
            leaders = {tuple(node for node, state in each.items() if state == "LEADER") for each in states.values()}
            if len(leaders) != 1 or len(found := leaders.pop()) != 1 or self.gates[found[0]] not in members:
                return None
            leader = self.gates[found[0]]
            others = [each[self.gates.index(gate)] for gate, each in states.items() if gate is not leader]
            return leader if all(state == "STANDBY" for state in others) else None
        return harness.wait_until(common_leader, "all nodes follow one leader")

    def others(self, *excluded: Gate) -> list[Gate]:
        """Returns the running nodes, except for those given."""
        return [gate for gate in self.alive() if gate not in excluded]


def watchdog_info(gate: Gate, node: int = -1) -> dict:
    """Returns the data that pcp_watchdog_info receives."""
    with gate.entered(), pcp.Pcp(gate.pcp_port) as admin:
        letter, texts = admin.log_in().ask("W", str(node))
    assert letter == "w" and texts[0] == "CommandComplete", texts
    return json.loads(texts[1])


def watchdog_states(gate: Gate) -> dict[int, str]:
    """Returns the states of all watchdog nodes, as this node sees them."""
    return {node["ID"]: node["StateName"] for node in watchdog_info(gate)["WatchdogNodes"]}


def watchdog_rows(gate: Gate) -> list[tuple]:
    """Returns the rows of SHOW POOL_WATCHDOG."""
    with gate.session() as conn:
        return conn.rows("SHOW POOL_WATCHDOG")


def test_three_nodes_elect_one_leader_and_all_interfaces_show_it(cluster):
    with Trio(cluster) as trio:
        leader = trio.wait_for_leader()
        number = trio.gates.index(leader)
        for own_id, gate in enumerate(trio.gates):
            shown = watchdog_info(gate)
            assert (shown["QuorumStatus"], shown["NodesRequireForQuorum"]) == (1, 2), shown
            assert shown["LeaderNodeName"].startswith(f"127.0.0.1:{9999 - number} Linux "), shown
            assert [node["ID"] for node in shown["WatchdogNodes"]] == [own_id,
                                                                       *(n for n in range(NODE_COUNT) if n != own_id)]
            assert [node["ID"] for node in watchdog_info(gate, number)["WatchdogNodes"]] == [number]

            rows = watchdog_rows(gate)
            assert [row[5] for row in rows if row[0] == str(number)] == ["LEADER"], rows
            assert (int(rows[0][7]) > 0) == (gate is leader), rows

            web = Web(gate)
            status = web.get("/api/watchdog").json
            assert status["leader"] == number and status["why_no_leader"] is None, status
            assert (status["lease_left_seconds"] is not None) == (gate is leader), status
            metrics = web.get("/metrics").text
            assert f"\npgtorii_watchdog_leader {int(gate is leader)}\n" in metrics
            assert metrics.count("pgtorii_watchdog_member_up{") == NODE_COUNT
            assert "\npgtorii_watchdog_quorum 1\n" in metrics
        assert "I am the cluster leader node. Starting escalation process" in leader.log.since()
        for gate in trio.others(leader):
            assert "successfully joined the watchdog cluster as standby node" in gate.log.since()


def test_debians_pcp_watchdog_info_prints_the_same_as_ours(cluster):
    if not (DEBIAN_BIN / "pcp_watchdog_info").exists():
        raise Skip("Debian's pcp_watchdog_info is not installed; .packages names it")
    with Trio(cluster) as trio:
        leader = trio.wait_for_leader()
        target = Target(leader.pcp_port, leader.port, leader.directory)
        for words in ("", "-v", "-n 1", "-n 7"):
            check_same(target, "pcp_watchdog_info", words)
        assert "Quorum state             : QUORUM EXIST" in run_pcp(DEBIAN_BIN, target, "pcp_watchdog_info", "-v").out


def test_a_killed_leader_is_replaced_only_with_a_quorum(cluster):
    with Trio(cluster) as trio:
        first = trio.wait_for_leader()
        harness.kill_tree(first.process)
        second = trio.wait_for_leader()
        harness.kill_tree(second.process)
        (last,) = trio.alive()
        harness.wait_until(lambda: "LEADER" not in watchdog_states(last).values(), "there is no leader")
        harness.wait_until(lambda: watchdog_info(last)["QuorumStatus"] == -1, "the last node has lost the quorum")
        reason = Web(last).get("/api/watchdog").json["why_no_leader"]
        assert reason.startswith("a quorum needs 2 of 3 watchdog nodes, but only this one is alive; 127.0.0.1:"), reason
        assert "\npgtorii_watchdog_quorum 0\n" in Web(last).get("/metrics").text
        # The first node restarts with its state file.
        first.start(waits=False)
        trio.wait_for_leader()


def test_a_stalled_leader_is_replaced(cluster):
    with Trio(cluster) as trio:
        first = trio.wait_for_leader()
        with harness.stalled(first.process.pid):
            second = trio.wait_for_leader(trio.others(first))
            assert second is not first
        assert trio.wait_for_leader() is second


def test_a_leader_that_is_stopped_hands_over(cluster):
    with Trio(cluster) as trio:
        first = trio.wait_for_leader()
        first.stop()
        trio.wait_for_leader()
        for gate in trio.alive():
            assert re.search(r'remote node "127.0.0.1:\d+ Linux .*" is shutting down', gate.log.since())
            assert not any("is lost" in line for line in gate.log.since().splitlines()), "no node is logged as lost"


def test_a_wrong_node_id_stops_the_start(cluster):
    settings = {"use_watchdog": "on", "hostname0": "127.0.0.1", "wd_port0": harness.hold_port(), "pgpool_port0": 9999}
    with Gate(cluster, waits=False, files={"pgpool_node_id": "0"}, **settings) as gate:
        gate.stop()
        for text, reason in (("1", "contains node ID 1, but wd_port1 is not set"), ("x", "does not contain a number"),
                             ("", "is missing or empty")):
            (gate.directory / "pgpool_node_id").write_text(text)
            ended = subprocess.run([gate.program, "-n", "-f", gate.conf], capture_output=True, text=True,
                                   timeout=harness.WAIT_LIMIT)
            assert ended.returncode == 3 and reason in ended.stderr, ended


# Servers -------------------------------------------------------------------------------------------------------------

def writes(gate: Gate, value: int) -> None:
    """Waits until a client has written a row through this node."""
    def has_written():
        try:
            gate.one(f"INSERT INTO t VALUES ({value}) RETURNING 1")
        except psycopg2.Error:
            return False
        return True
    harness.wait_until(has_written, "a write succeeds", alive=gate.process)


def test_a_rolling_restart_costs_clients_of_the_other_nodes_nothing(cluster):
    cluster.run("CREATE TABLE rolling (i int)")
    cluster.run("CREATE TABLE IF NOT EXISTS t (i int)")
    with Trio(cluster, wd_heartbeat_deadtime=4) as trio:
        for restarts_others in (False, True):
            leader = trio.wait_for_leader()
            others = trio.others(leader)
            for gate in others:
                if restarts_others:
                    gate.stop()
                    gate.start(waits=False)
                writes(gate, 1)
            with contextlib.ExitStack() as sessions:
                busy = [sessions.enter_context(gate.session()) for gate in others]
                listening = [sessions.enter_context(gate.session()) for gate in others]
                for writer, listener in zip(busy, listening, strict=True):
                    listener.run("LISTEN news")
                    writer.run("BEGIN")
                    writer.run("INSERT INTO rolling VALUES (1)")
                leader.stop()
                trio.wait_for_leader()
                for writer, listener in zip(busy, listening, strict=True):
                    assert writer.run("COMMIT") == "COMMIT"
                    listener.run("NOTIFY news")
                    assert listener.connection.notifies
            leader.start(waits=False)
        assert cluster.primary.one("SELECT count(*) FROM rolling") == 4


def test_a_node_with_an_empty_work_dir_is_reported_and_the_hint_works(cluster):
    cluster.run("CREATE TABLE IF NOT EXISTS t (i int)")
    with Trio(cluster) as trio:
        trio.wait_for_leader()
        gone, emptied, intact = trio.gates
        gone.stop()
        emptied.stop()
        (emptied.directory / "pgtorii_ha").unlink()
        emptied.start(waits=False)
        for gate, cause in ((intact, "node 1: it has no pgtorii_ha"), (emptied, "it has no state file")):
            gate.log.wait_for("the watchdog cannot elect a leader")
            reason = Web(gate).get("/api/watchdog").json["why_no_leader"]
            assert cause in reason and "Start watchdog node 0" in reason and "remove its hostnameN" in reason, reason
        for gate in (emptied, intact):
            gate.stop()
            gate.write_conf(hostname0=None, wd_port0=None, pgpool_port0=None)
            gate.start(waits=False)
        writes(trio.wait_for_leader(), 1)


def test_the_log_says_why_a_dead_primary_is_not_replaced():
    with harness.Cluster(0) as cluster, Trio(cluster) as trio:
        cluster.run("CREATE TABLE t (i int)")
        writes(trio.wait_for_leader(), 1)
        cluster.primary.stop(signal.SIGKILL)
        for gate in trio.gates:
            gate.log.wait_for("building consensus for request")
        marks = [gate.log.mark() for gate in trio.gates]
        time.sleep(DEADTIME)  # twice as long as a node waits for the others to report the same failure
        for gate, mark in zip(trio.gates, marks, strict=True):
            assert "quarantine node request" not in gate.log.since(mark), "no node reaches it"
        for gate in trio.gates[1:]:
            gate.stop()
        trio.gates[0].log.wait_for("failover requires the quorum to hold", marks[0])


def test_a_lost_primary_is_replaced_once_and_all_members_follow():
    with harness.Cluster(2) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        with Trio(cluster) as trio:
            trio.wait_for_leader()
            for gate in trio.gates:
                writes(gate, 1)
            cluster.primary.stop(signal.SIGKILL)
            for gate in trio.gates:
                writes(gate, 2)
            promoted = [server for server in cluster.standbys if not server.one("SELECT pg_is_in_recovery()")]
            assert len(promoted) == 1
            assert promoted[0].one("SELECT count(*) FROM t WHERE i = 2") == NODE_COUNT
            logs = [gate.log.since() for gate in trio.gates]
            assert sorted(log.count("promoting node") for log in logs) == [0, 0, 1]


def test_leader_and_primary_lost_at_once_end_in_one_promotion():
    with harness.Cluster(2) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        with Trio(cluster) as trio:
            leader = trio.wait_for_leader()
            writes(leader, 1)
            harness.kill_tree(leader.process)
            cluster.primary.stop(signal.SIGKILL)
            for gate in trio.alive():
                writes(gate, 2)
            assert [server.one("SELECT pg_is_in_recovery()") for server in cluster.standbys].count(False) == 1


def test_a_minority_refuses_writes_and_still_serves_reads(cluster):
    cluster.run("CREATE TABLE IF NOT EXISTS t (i int)")
    with Trio(cluster, failover_hold_timeout=1) as trio:
        leader = trio.wait_for_leader()
        (last, other) = trio.others(leader)
        writes(last, 1)
        for gate in (leader, other):
            harness.kill_tree(gate.process)
        harness.wait_until(lambda: last.nodes()[0]["status"] == "quarantine", "the last node has no primary")
        with last.session() as conn:
            conn.fails("57P03", "INSERT INTO t VALUES (2)")
            assert conn.one("SELECT count(*) FROM t WHERE i = 2") == 0
        # Without a quorum the graceful detach is refused, so the standby keeps serving this node.
        with pcp.Pcp(last.pcp_port) as administrator:
            assert administrator.log_in().ask("d", "1")[0] == "E"
        assert last.one("SELECT count(*) FROM t WHERE i = 2") == 0
        leader.start(waits=False)
        writes(last, 3)


def test_detach_and_attach_on_one_watchdog_node_apply_to_all(cluster):
    with Trio(cluster) as trio:
        leader = trio.wait_for_leader()
        (follower, other) = trio.others(leader)
        for receiver in (follower, leader):
            with pcp.Pcp(receiver.pcp_port) as administrator:
                administrator.log_in()
                assert administrator.ask("D", "1") == ("d", ["CommandComplete"])
                for gate in trio.gates:
                    gate.wait_for_status(1, "down")
                assert administrator.ask("C", "1") == ("c", ["CommandComplete"])
                for gate in trio.gates:
                    harness.wait_until(lambda g=gate: g.nodes()[1]["status"] in ("up", "waiting"), "node 1 is up")
        assert not other.log.since().count("promoting node")


def test_any_watchdog_node_accepts_a_switchover_request():
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        with Trio(cluster) as trio:
            leader = trio.wait_for_leader()
            follower = trio.others(leader)[0]
            for gate in trio.gates:
                writes(gate, 1)
            with pcp.Pcp(follower.pcp_port) as administrator:
                assert administrator.log_in().ask("J", "1") == ("d", ["CommandComplete"])
            for gate in trio.gates:
                writes(gate, 2)
            assert cluster.servers[1].one("SELECT count(*) FROM t WHERE i = 2") == NODE_COUNT


def test_a_switchover_that_fails_lets_all_write_again():
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        with Trio(cluster) as trio:
            leader = trio.wait_for_leader()
            writes(leader, 1)
            with leader.session() as busy, pcp.Pcp(trio.others(leader)[0].pcp_port) as administrator:
                busy.run("CREATE TEMPORARY TABLE own ()")
                letter, texts = administrator.log_in().ask("J", "1")
                assert letter == "E" and "is still using node 0" in " ".join(texts), texts
                for gate in trio.gates:
                    writes(gate, 2)
                busy.run("DROP TABLE own")


def test_a_leader_that_alone_cannot_reach_the_primary_steps_down():
    with contextlib.ExitStack() as stack, harness.Cluster(1) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        relays = [stack.enter_context(Relay()) for _ in range(NODE_COUNT)]
        for relay in relays:
            relay.target = cluster.primary.port
        with Trio(cluster, own=tuple({"backend_port0": relay.port} for relay in relays)) as trio:
            first = trio.wait_for_leader()
            writes(first, 1)
            relays[trio.gates.index(first)].cut()
            trio.wait_for_leader(trio.others(first))
            for gate in trio.others(first):
                writes(gate, 2)
            assert cluster.servers[1].one("SELECT pg_is_in_recovery()"), "the other nodes could reach the primary"


def test_a_new_leader_completes_the_failover_that_the_previous_one_began():
    with harness.Cluster(2) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        command = f"sleep 2; {cluster.programs}/psql -h %H -p %r -U postgres -d postgres -c 'SELECT pg_promote()'"
        with Trio(cluster, failover_command=command) as trio:
            leader = trio.wait_for_leader()
            writes(leader, 1)
            cluster.primary.stop(signal.SIGKILL)
            leader.log.wait_for("execute command: sleep 2", alive=leader.process)
            harness.kill_tree(leader.process)
            for gate in trio.alive():
                writes(gate, 2)
            assert [server.one("SELECT pg_is_in_recovery()") for server in cluster.standbys].count(False) == 1
