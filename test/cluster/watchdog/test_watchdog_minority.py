"""A watchdog node without a quorum, and a leader that alone reaches the primary."""

import contextlib

import harness
from relay import Relay
from scenario import PCP_DONE, is_standby, kill, prepared
from test_lost_writes import run_program
from test_outage_reasons import INSERT, LONG_TIMEOUT
from test_watchdog import watchdog_rows, writes
from test_watchdog_record import AdminTrio
from web import Web

SERVE_ALONE = "/api/watchdog/serve-alone"


def expect_no_quorum(gate) -> None:
    gate.until(lambda: gate.primary() is None, "the node holds back writes")
    error = gate.wire().query(INSERT).error
    assert error["C"] == "57P03" and "no quorum" in error["D"] and "pcp_serve_alone" in error["H"], error


def test_a_lone_node_explains_itself_and_serves_on_request_until_there_is_a_quorum():
    with (prepared(harness.Cluster(1)) as cluster,
          AdminTrio(cluster, failover_hold_timeout=LONG_TIMEOUT, failover_when_quorum_exists="off") as trio):
        lone = trio.wait_for_leader()
        others = trio.others(lone)
        writes(lone, 1)
        assert lone.ask("D", 1) == PCP_DONE
        for gate in others:
            gate.crash()
        lone.restart()
        assert "a quorum needs 2 of 3" in str(watchdog_rows(lone))
        expect_no_quorum(lone)
        lone.log.wait_for("writes cannot be served")
        assert "failover_when_quorum_exists = off does not" in lone.log.since()

        run_program(lone, "pcp_serve_alone")
        assert lone.write() == cluster.primary.port
        assert "serves writes alone" in str(watchdog_rows(lone))
        others[0].start(waits=False)
        lone.log.wait_for("no longer serves alone")
        writes(lone, 2)
        assert Web(lone).post(SERVE_ALONE).status == 409
        others[0].crash()
        expect_no_quorum(lone)


def test_a_new_lone_node_promotes_nothing_and_stops_at_a_promotion_by_others():
    with prepared(harness.Cluster(1)) as cluster, AdminTrio(cluster) as trio:
        lone = trio.gates[0]
        for gate in trio.gates:
            gate.crash()
        lone.restart("empty")
        lone.until(lambda: Web(lone).post(SERVE_ALONE).status == 200, "it has found the primary")
        lone.write()
        kill(cluster.primary)
        lone.until_blocked("no failover")
        lone.until_probed(cluster.servers[1])
        assert is_standby(cluster.servers[1])
        cluster.primary.start()
        lone.until_primary(0)
        cluster.servers[1].promote()
        lone.log.wait_for("no longer serves alone")
        assert "later timeline" in Web(lone).post(SERVE_ALONE).text
        assert lone.primary() is None


def test_a_primary_that_only_the_leader_reaches_is_replaced_if_that_is_possible():
    with prepared(harness.Cluster(1)) as cluster, contextlib.ExitStack() as stack:
        relays = [stack.enter_context(Relay(target=cluster.primary.port)) for _ in range(3)]
        trio = stack.enter_context(AdminTrio(cluster, own=tuple({"backend_port0": each.port} for each in relays)))
        leader = trio.wait_for_leader()
        writes(leader, 1)
        assert Web(leader).post("/api/failover/pause").status == 200
        for gate in trio.others(leader):
            relays[trio.gates.index(gate)].cut()
        leader.log.wait_for("It stays the primary, because no automatic failover is possible")
        assert leader.write() == cluster.primary.port
        assert Web(leader).post("/api/failover/resume").status == 200
        for gate in trio.gates:
            gate.until_primary(1)
            assert gate.write() == cluster.servers[1].port
        assert "Most watchdog nodes cannot reach it" in str(leader.events())
