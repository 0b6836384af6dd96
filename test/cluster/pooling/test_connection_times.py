"""Time limits on connections: age, idle time, TCP keepalives, and idle clients that block a PCP command."""

import re
import subprocess

import harness
import pcp
from gate import Gate
from scenario import scenario

STANDBYS = 0
PID_QUERY = "SELECT pg_backend_pid() + 0"


def wait_until_closed(cluster, pid: int) -> None:
    harness.wait_until(lambda: not cluster.primary.count_backends(f"pid = {pid}"), "the connection is closed")


def test_server_lifetime_closes_connections_between_their_uses(cluster):
    with Gate(cluster, server_lifetime=1, pool_mode="transaction", min_pool_size=1) as gate, gate.session() as client:
        client.run("SET work_mem = '7MB'; BEGIN")
        held = client.one(PID_QUERY)
        with gate.session() as busy:
            first = busy.one(PID_QUERY)
            harness.wait_until(lambda: busy.one(PID_QUERY) != first, "a busy connection is replaced")
            idle = busy.one(PID_QUERY)
        wait_until_closed(cluster, idle)
        assert client.one(PID_QUERY) == held
        client.run("COMMIT")
        assert client.one(PID_QUERY) != held and client.one("SHOW work_mem") == "7MB"


def test_child_life_time_closes_idle_connections(cluster):
    with Gate(cluster, child_life_time=1, connection_life_time=3600) as gate, gate.session() as staying:
        held = staying.one(PID_QUERY)
        wait_until_closed(cluster, gate.one(PID_QUERY))
        assert staying.one(PID_QUERY) == held
        assert "no effect" not in gate.log.since()


def test_keepalive_settings_apply_to_client_and_server_connections(cluster):
    with Gate(cluster, tcp_keepalives_idle=50, tcp_keepalives_interval=5, tcp_keepalives_count=3) as gate, \
            gate.session() as client:
        towards_server = client.one("SELECT inet_client_port()")
        for port in (gate.port, towards_server):
            def seconds_left(port=port):
                output = subprocess.run(["ss", "-tnoH", "state", "established", f"sport = :{port}"], check=True,
                                        capture_output=True, text=True).stdout
                return re.search(r"keepalive,([^,]*),", output)
            # The system's default is two hours.
            assert "min" not in harness.wait_until(seconds_left, "the keepalive timer runs")[1]


def test_client_idle_limit_in_recovery_disconnects_clients_that_block_a_command():
    for letter, node, limit in (("j", 1, -1), ("j", 1, 1), ("d", 0, -1)):
        with scenario(1, client_idle_limit_in_recovery=limit, recovery_timeout=20, pool_mode="transaction") as (
                servers, gate), gate.wire() as holding, gate.wire() as idle:
            holding.query("BEGIN")
            holding.query("INSERT INTO t VALUES (1)")
            assert idle.query("SELECT 1").one == "1"
            with pcp.Pcp(gate.pcp_port) as administrator:
                assert administrator.log_in().ask(letter, str(node))[1] == ["CommandComplete"]
            error = holding.answer().error
            assert error["C"] == "57000" and "client_idle_limit_in_recovery" in error["D"], error
            assert idle.query("SELECT 1").one == "1"
            assert servers[0].one("SELECT count(*) FROM t") == 0
