"""A server that is promoted by mistake, returns or is reinitialized does not become the primary by itself."""

import signal

import harness
from scenario import PROMOTE_COMMAND, is_standby, row_count, scenario, stop_streaming, stream_from

MANY_RETRIES = {"health_check_max_retries": 20, "failover_on_backend_error": "off"}


def make_false_primary(servers, gate) -> None:
    """Promotes node 2 behind pgtorii's back, and then writes to the real primary."""
    servers[2].promote()
    gate.until_down(2)
    gate.write(20)


def reinitialize(server: harness.Server) -> None:
    """Restarts the server with a newly initialized data directory."""
    settings = (server.directory / "postgresql.conf").read_text()
    server.stop()
    harness.shutil.rmtree(server.directory)
    harness.call(server.cluster.programs / "initdb", "-D", server.directory, "-U", "postgres", "--no-sync",
                 log=server.log.path)
    (server.directory / "postgresql.conf").write_text(settings)
    server.start()


def test_a_false_primary_does_not_win_while_the_primary_is_full():
    with scenario(auto_promote="off", sr_check_user="monitor", health_check_user="monitor") as (servers, gate):
        make_false_primary(servers, gate)
        servers[0].run("ALTER ROLE monitor CONNECTION LIMIT 0")
        gate.log.wait_for("53300", alive=gate.process)
        gate.until_probed(servers[2])
        assert gate.write() == servers[0].port


def test_a_false_primary_does_not_win_at_any_restart():
    for settings in ({}, {**MANY_RETRIES, "detach_false_primary": "on"}, {"cluster_manager": "none"}):
        with scenario(auto_promote="off", **settings) as (servers, gate):
            make_false_primary(servers, gate)
            servers[0].stop()
            gate.until_probed(servers[2])
            assert gate.primary() != 2
            servers[0].start()
            gate.ask("D", 2)
            for how in ("", "-D", "empty"):
                gate.restart(how)
                assert gate.write() == servers[0].port
                assert servers[2].port not in gate.read_ports()


def test_a_standby_replaces_the_primary_and_not_the_false_primary():
    for settings in ({}, {"auto_promote": "off", "failover_command": PROMOTE_COMMAND}):
        with scenario(**settings) as (servers, gate):
            make_false_primary(servers, gate)
            servers[0].stop()
            assert gate.until(gate.primary, "there is a new primary") == 1
            assert row_count(servers[1]) == 20


def test_a_promotion_that_no_probe_has_seen_is_not_adopted():
    with scenario(sr_check_period=100) as (servers, gate):
        servers[2].promote()
        gate.write(20)
        servers[0].stop()
        assert gate.until(gate.primary, "there is a new primary") == 1


def test_a_false_primary_is_noticed_without_the_replication_check():
    with scenario(auto_promote="off", sr_check_period=0) as (servers, gate):
        servers[2].promote()
        gate.until_down(2)
        assert gate.read_ports() == {servers[1].port}


def test_a_promotion_before_the_stop_is_adopted_if_nothing_was_written():
    with scenario(auto_promote="off") as (servers, gate):
        servers[1].promote()
        gate.until_down(1)
        servers[0].stop()
        gate.until_primary(1)


def test_an_administrator_names_a_server_that_is_promoted_already():
    for settings in ({}, {"failover_command": PROMOTE_COMMAND}):
        with scenario(auto_promote="off", **settings) as (servers, gate):
            servers[1].promote()
            assert gate.ask("J", 1)[0] == "d"
            assert gate.write() == servers[1].port
            assert gate.is_down(0) and "execute command" not in gate.log.since()


def test_a_former_primary_that_is_up_first_gets_no_write():
    with scenario() as (servers, gate):
        servers[0].stop()
        gate.log.wait_for("node 2 follows node 1", alive=gate.process)
        gate.write(20)
        gate.crash()
        servers[1].stop()
        servers[2].stop()
        servers[0].start()
        for how in ("-D", "empty"):
            if how == "empty":
                servers[2].start()
            gate.restart(how)
            gate.until_probed(servers[0])
            assert gate.primary() is None
        servers[1].start()
        assert gate.write() == servers[1].port and servers[0].port not in gate.read_ports()


def test_a_failover_while_pgtorii_was_down_is_adopted_when_the_old_primary_stops():
    with scenario(auto_promote="off") as (servers, gate):
        gate.stop()
        servers[0].stop()
        servers[1].promote()
        stream_from(servers[2], servers[1].port)
        servers[0].start()
        gate.restart()
        assert "pcp_promote_node -n 1" in gate.until_blocked("both are writable")["hint"]
        servers[0].stop()
        gate.until_primary(1)


def test_a_primary_that_comes_back_empty_is_replaced():
    with scenario(**MANY_RETRIES) as (servers, gate):
        reinitialize(servers[0])
        gate.until_primary(1)
        gate.restart("empty")
        assert gate.write() == servers[1].port


def test_a_reinitialized_cluster_needs_the_option_d_while_a_server_is_down():
    with scenario() as (servers, gate):
        gate.stop()
        servers[2].stop()
        reinitialize(servers[0])
        servers[1].rejoin(servers[0])
        gate.restart()
        gate.until_blocked("another cluster")
        gate.restart("-D")
        gate.until_primary(0)
        gate.until(lambda: gate.read_ports() == {servers[1].port}, "the standby gets reads")


def test_no_failover_starts_during_health_check_retries():
    """Time is measured in probes of the standby, which run once a second."""
    for on_error in ("off", "on"):
        with scenario(1, health_check_max_retries=10, health_check_retry_delay=5,
                      failover_on_backend_error=on_error) as (servers, gate):
            servers[0].stop(signal.SIGKILL)
            mark = servers[1].log.mark()
            while len(servers[1].statements(mark, "pg_control_system")) < 5:
                if on_error == "off":
                    gate.nodes()
                assert is_standby(servers[1])
            servers[0].start()
            assert gate.write() == servers[0].port


def test_a_primary_that_is_slow_to_shut_down_is_replaced():
    for on_shutdown in ("on", "off"):
        with scenario(1, failover_on_backend_shutdown=on_shutdown) as (servers, gate), servers[0].session():
            servers[0].process.send_signal(signal.SIGTERM)
            gate.until_primary(1)
            assert ("node 0 (127.0.0.1:%d) is down" % servers[0].port in gate.log.since()) == (on_shutdown == "on")


def test_a_shutdown_error_in_a_session_starts_the_failover():
    settings = {**MANY_RETRIES, "health_check_max_retries": 1000, "failover_on_backend_shutdown": "on"}
    with scenario(1, **settings) as (servers, gate), gate.session() as conn:
        pid = conn.one("INSERT INTO t VALUES (1) RETURNING pg_backend_pid()")
        servers[0].run(f"SELECT pg_terminate_backend({pid})")
        gate.until_probed(servers[0])
        with gate.session() as other:
            assert other.one("INSERT INTO t VALUES (1) RETURNING inet_server_port()") == servers[0].port
            servers[0].stop()
            gate.until_primary(1)


def test_a_standby_returns_when_it_streams():
    with scenario() as (servers, gate):
        stop_streaming(servers[2])
        servers[2].stop()
        gate.until_down(2)
        servers[2].start()
        gate.until_probed(servers[2])
        assert gate.is_down(2)
        stream_from(servers[2], servers[0].port)
        gate.until_down(2, False)
