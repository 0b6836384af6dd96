"""The pause of automatic failover, and the priorities of candidates."""

import harness
from scenario import PCP_DONE, is_standby, kill, prepared, row_count, scenario, sender_port, wait_for_sender
from test_lost_writes import run_program
from test_switchover import check_command_output
from test_watchdog import writes
from test_watchdog_record import AdminTrio
from web import Web


def is_failover_paused(gate) -> bool:
    return Web(gate).get("/api/servers").json["failover_paused"]


def test_a_pause_is_shown_survives_restarts_and_leaves_promotion_to_the_administrator():
    with scenario() as (servers, gate):
        assert "paused" not in check_command_output(gate)
        run_program(gate, "pcp_pause_failover")
        gate.restart("-D")
        gate.until_primary(0)
        metrics = Web(gate).get("/metrics").text
        assert "\npgtorii_failover_paused 1\n" in metrics and "\npgtorii_failover_in_progress 0\n" in metrics
        assert is_failover_paused(gate) and "automatic failover is paused" in check_command_output(gate)
        with gate.session() as conn:
            assert "pcp_resume_failover" in str(conn.rows("SHOW POOL_FAILOVERS"))
            servers[0].stop()
            gate.until_blocked("paused")
            servers[0].start()
            assert conn.one("INSERT INTO t VALUES (1) RETURNING inet_server_port()") == servers[0].port
        servers[0].stop()
        gate.until_blocked("paused")
        assert gate.ask("J", 2)[0] == PCP_DONE[0]
        assert gate.write() == servers[2].port and is_failover_paused(gate)
        run_program(gate, "pcp_resume_failover")
        assert not is_failover_paused(gate)


def test_a_pause_holds_for_the_next_watchdog_leader():
    with prepared(harness.Cluster(1)) as cluster, AdminTrio(cluster) as trio:
        leader = trio.wait_for_leader()
        writes(leader, 1)
        others = trio.others(leader)
        assert Web(others[0]).post("/api/failover/pause").status == 200
        leader.crash()
        cluster.primary.stop()
        for gate in others:
            gate.until_blocked("paused")
            assert is_failover_paused(gate)
        assert is_standby(cluster.servers[1])
        assert Web(others[1]).post("/api/failover/resume").status == 200
        others[0].until_primary(1)


def test_a_pause_is_refused_under_another_manager():
    with scenario(0, cluster_manager="none") as (_, gate):
        assert Web(gate).post("/api/failover/pause").status == 409


def test_a_standby_with_priority_0_passes_its_commits_to_the_candidate():
    with scenario(synchronous="ANY 1 (*)", backend_failover_priority1=0) as (servers, gate):
        servers[2].set("primary_conninfo",
                       f"host=127.0.0.1 port={harness.hold_port()} user=postgres application_name=standby2")
        gate.until(lambda: sender_port(servers[2]) is None, "node 2 receives nothing")
        gate.write(3)
        kill(servers[0])
        gate.until_primary(2)
        wait_for_sender(servers[1], servers[2].port)
        assert gate.write() == servers[2].port and row_count(servers[2]) == 4
        assert "all have priority 0" in check_command_output(gate)
