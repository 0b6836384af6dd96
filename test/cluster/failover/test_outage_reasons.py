"""Clients and the log learn why there is no primary, and clients do not wait for an administrator."""

import harness
from scenario import AdminGate, kill, prepared, scenario, stop_streaming
from test_false_primaries import reinitialize
from wire import Wire, start_up

INSERT = "INSERT INTO t VALUES (1)"
LONG_TIMEOUT = 3600


def test_the_error_names_disallow_to_failover_when_the_primary_is_stopped():
    with scenario(1, backend_flag0="DISALLOW_TO_FAILOVER", failover_hold_timeout=1) as (servers, gate):
        servers[0].stop()
        gate.log.wait_for("writes cannot be served")
        error = gate.wire().query(INSERT).error
        assert error["C"] == "57P03" and "refused" in error["D"] and "DISALLOW_TO_FAILOVER" in error["H"], error
        servers[0].start()
        gate.log.wait_for("writes are served again")
        gate.write()


def test_the_error_explains_a_blocked_failover():
    with scenario(1, failover_hold_timeout=LONG_TIMEOUT) as (servers, gate):
        stop_streaming(servers[1])
        servers[0].run("INSERT INTO t SELECT generate_series(1, 100000)")
        gate.until_probed(servers[0])
        kill(servers[0])
        gate.until_blocked("failover_max_lag")
        error = gate.wire().query(INSERT).error
        assert error["C"] == "57P03" and "failover_max_lag" in error["D"], error
        assert "pcp_promote_node -n 1" in error["H"], error


def test_the_login_error_names_a_server_of_another_cluster():
    with prepared(harness.Cluster(1)) as cluster, AdminGate(cluster, failover_hold_timeout=LONG_TIMEOUT) as gate:
        kill(cluster.servers[1])
        reinitialize(cluster.primary)
        gate.until_blocked("another cluster")
        error = Wire(gate.port).send(start_up(user="plain", database="postgres")).answer("E").error
        assert error["M"] == "pgpool is not accepting any new connections", error
        assert "Server 0 belongs to another cluster" in error["D"] and "pcp_promote_node" in error["H"], error
