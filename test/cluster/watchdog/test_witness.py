"""Two pgtorii nodes and a witness, and commands that apply to all watchdog nodes."""

import socket
import subprocess

import harness
import pcp
from gate import Gate
from test_pcp_programs import Target, our_bin, run_pcp
from test_watchdog import DEADTIME, Trio, watchdog_info, watchdog_states, watchdog_rows, writes
from web import Web

STANDBYS = 1
WITNESS_NODE = 2


class WitnessTrio(Trio):
    """A watchdog of three nodes. The last is a witness: it votes, but serves no clients."""

    def __init__(self, cluster: harness.Cluster, **settings):
        super().__init__(cluster, **settings)
        self.witness.stop()
        self.witness.arguments.append("--witness")
        self.witness.start(waits=False)

    @property
    def witness(self) -> Gate:
        return self.gates[WITNESS_NODE]

    def serving_nodes(self) -> list[Gate]:
        """Returns the running nodes, except for the witness."""
        return self.others(self.witness)


def ask(gate: Gate, letter: str, option: str) -> tuple[str, list[str]]:
    """Sends a PCP command whose argument is one letter, and returns the response."""
    with pcp.Pcp(gate.pcp_port) as admin:
        return admin.log_in().send(pcp.packet_of(letter, option.encode())).read()


def test_a_witness_votes_and_never_leads(cluster):
    cluster.run("CREATE TABLE IF NOT EXISTS t (i int)")
    with WitnessTrio(cluster) as watchdog:
        mark = watchdog.witness.log.mark()
        first = watchdog.wait_for_leader()
        for _ in range(2):  # kills each of the two nodes once
            harness.kill_tree(first.process)
            second = watchdog.wait_for_leader()
            assert second not in (first, watchdog.witness)
            writes(second, 1)
            first.start(waits=False)
            watchdog.wait_for_leader()
            first = second
        assert "I am the cluster leader node" not in watchdog.witness.log.since(mark)


def test_a_witness_is_shown_as_a_member_and_opens_no_port_for_clients(cluster):
    with WitnessTrio(cluster) as watchdog:
        leader = watchdog.wait_for_leader()
        rows = [row for row in watchdog_rows(leader) if row[0] == str(WITNESS_NODE)]
        assert [(row[5], row[8]) for row in rows] == [("STANDBY", "true")], rows
        members = Web(leader).get("/api/watchdog").json["members"]
        assert {each["id"]: each["is_witness"] for each in members} == {0: False, 1: False, WITNESS_NODE: True}
        assert watchdog_info(leader, WITNESS_NODE)["WatchdogNodes"][0]["StateName"] == "STANDBY"
        with socket.socket() as client:
            assert client.connect_ex(("127.0.0.1", watchdog.witness.port)) != 0


def test_a_witness_answers_administrators(cluster):
    with WitnessTrio(cluster) as watchdog:
        watchdog.wait_for_leader()
        witness = watchdog.witness
        assert ask(witness, "Z", "l") == ("z", ["CommandComplete"])
        assert "reload config files." in witness.log.since()
        assert "logging_collector is disabled" in " ".join(ask(witness, "V", "l")[1])
        with pcp.Pcp(witness.pcp_port) as admin:
            assert admin.log_in().ask("L") == ("l", ["CommandComplete", "0"])
            assert admin.ask("N") == ("n", ["CommandComplete", "0"])
            refusals = {"C": "is a witness", "D": "is a witness", "d": "is a witness", "O": "is a witness",
                        "J": "node id 0 is not valid", "H": "node ID 0 does not exist"}
            for command, reason in refusals.items():
                letter, texts = admin.ask(command, "0")
                assert letter == "E" and reason in " ".join(texts), (command, texts)
            assert "query cache is not enabled" in " ".join(admin.ask("G")[1])
        assert ask(witness, "T", "s") == ("t", ["CommandComplete"])
        assert harness.wait_for_end(witness.process) == 0
        harness.wait_until(lambda: watchdog_states(watchdog.gates[0])[WITNESS_NODE] == "SHUTDOWN",
                           "the witness is shown as shut down")


def test_a_witness_needs_a_watchdog(cluster):
    with Gate(cluster) as gate:
        gate.stop()
        ended = subprocess.run([gate.program, "-n", "--witness", "-f", gate.conf], capture_output=True, text=True,
                               timeout=harness.WAIT_LIMIT)
        assert ended.returncode == 3 and "cannot run as a witness: use_watchdog is off" in ended.stderr, ended


def test_the_last_of_two_with_the_witness_replaces_the_primary():
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE TABLE t (i int)")
        with WitnessTrio(cluster) as watchdog:
            leader = watchdog.wait_for_leader()
            writes(leader, 1)
            harness.kill_tree(leader.process)
            (last,) = watchdog.serving_nodes()
            cluster.primary.stop()
            writes(last, 2)
            assert cluster.servers[1].one("SELECT count(*) FROM t WHERE i = 2") == 1


# Cluster-wide commands ------------------------------------------------------------------------------------------------

def test_a_reload_reaches_all_members(cluster):
    with WitnessTrio(cluster) as watchdog:
        watchdog.wait_for_leader()
        marks = [gate.log.mark() for gate in watchdog.gates]
        assert ask(watchdog.gates[1], "Z", "c") == ("z", ["CommandComplete"])
        for gate, mark in zip(watchdog.gates, marks, strict=True):
            assert gate.log.since(mark).count("reload config files.") == 1
        harness.kill_tree(watchdog.gates[0].process)
        watchdog.wait_for_leader()
        assert ask(watchdog.gates[1], "Z", "c") == ("z", ["CommandComplete"]), "a dead node must not block the reload"


def test_a_node_that_refuses_a_cluster_wide_command_is_reported(cluster):
    logs = harness.make_directory()
    logs.chmod(0o777)
    with_collector = {"logging_collector": "on", "log_directory": logs, "log_filename": "one.log"}
    with Trio(cluster, own=(with_collector, {}, {})) as trio:
        trio.wait_for_leader()
        letter, texts = ask(trio.gates[0], "V", "c")
        reasons = " ".join(texts)
        assert letter == "E" and reasons.count("logging_collector is disabled") == 2, texts
        assert f"127.0.0.1:{trio.settings['wd_port1']}: " in reasons, texts


def test_a_cluster_wide_smart_stop_lets_the_last_client_finish_writing(cluster):
    cluster.run("CREATE TABLE IF NOT EXISTS t (i int)")
    with WitnessTrio(cluster) as watchdog:
        receiver = watchdog.wait_for_leader()
        writes(receiver, 1)
        with receiver.session() as last:
            last.run("BEGIN")
            target = Target(receiver.pcp_port, receiver.port, receiver.directory)
            assert "Command Successful" in run_pcp(our_bin(), target, "pcp_stop_pgpool", "-m smart -s cluster").out
            for gate in watchdog.gates:
                gate.log.wait_for("asks to stop|received cluster-wide command")
            # If the other nodes had stopped, the leader's lease would expire during this sleep.
            last.run(f"SELECT pg_sleep({2 * DEADTIME + 1}); COMMIT")
            last.run("INSERT INTO t VALUES (7)")
            assert all(gate.process.poll() is None for gate in watchdog.gates)
        for gate in watchdog.gates:
            assert harness.wait_for_end(gate.process) == 0


def test_a_cluster_wide_fast_stop_causes_no_election(cluster):
    with Trio(cluster) as trio:
        leader = trio.wait_for_leader()
        receiver = trio.others(leader)[0]
        marks = {gate: gate.log.mark() for gate in trio.gates}
        with receiver.session(), leader.session():
            assert ask(receiver, "t", "f") == ("t", ["CommandComplete"])
            for gate in trio.gates:
                assert harness.wait_for_end(gate.process) == 0
        for gate, mark in marks.items():
            assert "I am the cluster leader node" not in gate.log.since(mark)
