"""Servers that change while pgtorii can't see them: they are renumbered, restored, promoted or reconfigured."""

import itertools
import re

import harness
from scenario import PCP_DONE, is_standby, kill, prepared, row_count, scenario, stop_streaming, wait_for_sender
from test_names import hanging_names
from test_watchdog_record import AdminTrio

LSN_QUERY = "SELECT (pg_current_wal_lsn() - '0/0')::bigint"


def configure_backends(gate, *servers: harness.Server, hostname: str = "127.0.0.1") -> None:
    """Writes these servers to pgpool.conf as the backends, in this order."""
    for node, (_, server) in enumerate(itertools.zip_longest(gate.cluster.servers, servers)):
        values = (hostname, server.port, server.name, 1) if server else (None,) * 4
        names = (f"backend_{name}{node}" for name in ("hostname", "port", "application_name", "weight"))
        gate.write_conf(**dict(zip(names, values, strict=True)))


def wait_for_recorded_lsn(gate, position: int) -> None:
    """Waits until the state file pgtorii_ha records that a standby has replayed up to this LSN."""
    def recorded_lsn() -> int:
        return int([0, *re.findall(r'"replicated":(\d+)', (gate.directory / "pgtorii_ha").read_text())][-1])
    gate.until(lambda: recorded_lsn() >= position, "the position is recorded")


def back_up(server: harness.Server) -> None:
    server.stop()
    harness.copy_tree(server.directory, server.directory.with_suffix(".backup"))
    server.start()


def restore(server: harness.Server) -> None:
    harness.copy_tree(server.directory.with_suffix(".backup"), server.directory)
    server.start()


def test_the_synchronous_standby_is_known_after_the_backends_are_reordered():
    with scenario(synchronous="standby1", failover_startup_grace=0) as (servers, gate):
        servers[2].stop()
        gate.write(10)
        gate.crash()
        kill(*servers)
        servers[2].start()
        configure_backends(gate, servers[0], servers[2], servers[1])
        gate.restart()
        gate.until_blocked("synchronous standbys")
        assert is_standby(servers[2])
        servers[1].start()
        gate.until_primary(2)
        assert row_count(servers[1]) == 10


def test_the_former_primary_does_not_take_over_after_a_backend_is_removed():
    """One case removes a standby, so that the primary gets another ID. The other removes the primary itself."""
    for kept, reason in (((0, 2), "former primary"), ((0, 1), "may have been replaced")):
        with scenario(failover_startup_grace=0) as (servers, gate):
            servers[1].stop()
            kill(servers[0])
            gate.until_primary(2)
            gate.write(10)
            gate.crash()
            kill(servers[2])
            configure_backends(gate, *(servers[node] for node in kept))
            servers[0].start()
            gate.restart("-D")
            gate.until_blocked(reason)
            assert gate.primary() is None
            if 2 in kept:
                servers[2].start()
                assert gate.write() == servers[2].port


def test_a_watchdog_detaches_no_other_server_in_place_of_one_that_is_removed():
    """The backends get a host name, since a watchdog knows loopback addresses by their node id only."""
    with prepared(harness.Cluster(2)) as cluster:
        primary, removed, other = cluster.servers
        (cluster.directory / "db.moves").write_text("127.0.0.1")
        with AdminTrio(cluster, cluster_manager="none", preloads=hanging_names(),
                       environment={"PGTORII_NAMES": str(cluster.directory)}) as trio:
            for servers in ((removed, primary, other), (primary, other)):
                for gate in trio.gates:
                    gate.crash()
                    configure_backends(gate, *servers, hostname="db.moves")
                for gate in trio.gates:
                    gate.restart("empty" if removed in servers else "")
                leader = trio.wait_for_leader()
                assert leader.write() == primary.port
                if removed in servers:
                    assert leader.ask("D", 0) == PCP_DONE
            assert {gate.write() for gate in trio.gates} == {primary.port}


def test_a_standby_that_was_promoted_for_a_drill_is_no_candidate():
    """The standby's timeline has the same number as that of the next primary."""
    with scenario(3, synchronous="ANY 1 (*)", failover_synchronous_guard="off") as (servers, gate):
        drilled = servers[3]
        drilled.stop()
        gate.until_down(3)
        port, drilled.port = drilled.port, harness.hold_port()
        drilled.start()
        drilled.promote()
        drilled.run("SET synchronous_commit = local; INSERT INTO t SELECT generate_series(1, 5000)")
        drilled.stop()
        drilled.port = port
        (drilled.directory / "standby.signal").touch()
        gate.write()
        wait_for_recorded_lsn(gate, servers[0].one(LSN_QUERY))
        kill(servers[0])
        gate.write(9)
        gate.reload(failover_synchronous_guard="auto")
        second, third = (servers[1], servers[2]) if gate.primary() == 1 else (servers[2], servers[1])
        drilled.start()
        gate.until_probed(drilled, 12)
        assert gate.is_down(3)
        kill(second)
        # The drilled standby matches ANY 1 (*) and may have confirmed commits, so an administrator must decide.
        assert f"pcp_promote_node -n {servers.index(third)}" in gate.until_blocked("synchronous standbys")["hint"]
        assert is_standby(drilled)
        drilled.stop()
        assert gate.ask("J", servers.index(third))[0] == "d" and row_count(third) == 10


def test_a_restored_primary_that_boots_first_is_noticed():
    with scenario(1, health_check_max_retries=100, failover_on_backend_error="off") as (servers, gate):
        back_up(servers[0])
        wait_for_sender(servers[1], servers[0].port)
        gate.write(100)
        wait_for_recorded_lsn(gate, servers[0].one(LSN_QUERY))
        gate.crash()
        kill(*servers)
        restore(servers[0])
        gate.restart()
        gate.until_blocked("less WAL")
        servers[1].start()
        gate.until_primary(1)
        assert row_count(servers[1]) == 100


def test_a_standby_that_returns_ahead_of_the_primary_gets_no_reads():
    """The primary is restored from a backup. pgtorii has never seen a later LSN, so it accepts that primary."""
    with scenario(1) as (servers, gate):
        gate.crash()
        back_up(servers[0])
        gate.cluster.run("INSERT INTO t SELECT generate_series(1, 1000)")
        kill(*servers)
        restore(servers[0])
        gate.restart()
        gate.until_primary(0)
        servers[1].start()
        gate.log.wait_for("node 1 has WAL that the primary lacks", alive=gate.process)
        gate.until_probed(servers[1], 4)
        assert gate.read_ports() == {servers[0].port}
        assert [each["kind"] for each in gate.events()].count("standby diverged") == 1


def test_a_restored_synchronous_standby_is_not_promoted():
    with scenario(1, synchronous="standby1") as (servers, gate):
        back_up(servers[1])
        gate.write(100)
        wait_for_recorded_lsn(gate, servers[0].one(LSN_QUERY))
        kill(servers[1], servers[0])
        restore(servers[1])
        gate.until_blocked("lacks WAL that synchronous standbys have confirmed")
        assert is_standby(servers[1])


def test_a_standby_that_refuses_the_probe_gets_no_reads():
    with scenario(1, sr_check_user="monitor") as (servers, gate):
        gate.until(lambda: gate.read_ports() == {servers[1].port}, "the standby gets reads")
        servers[1].write_hba("host all monitor 127.0.0.1/32 reject")
        gate.log.wait_for("replication check failed", alive=gate.process)
        gate.until(lambda: gate.read_ports() == {servers[0].port}, "the primary gets the reads")
        gate.restart()
        gate.until_primary(0)
        assert gate.read_ports() == {servers[0].port}
        servers[1].write_hba("host all monitor 127.0.0.1/32 trust")
        gate.until(lambda: gate.read_ports() == {servers[1].port}, "the standby gets reads again")


def test_any_standby_may_be_synchronous_while_the_primary_refuses_the_probe():
    with scenario(synchronous="standby2", sr_check_user="monitor") as (servers, gate):
        servers[0].write_hba("host all monitor 127.0.0.1/32 reject")
        gate.log.wait_for("replication check failed", alive=gate.process)
        servers[0].set("synchronous_standby_names", "standby1")
        stop_streaming(servers[2])
        gate.write(10)
        kill(servers[1], servers[0])
        gate.until_blocked("cannot be checked: node 1")
        assert is_standby(servers[2])


def test_a_standby_that_a_promotion_would_shut_down_is_not_promoted():
    if harness.major_of(harness.find_server_programs()) < 14:
        raise harness.NotApplicable("before PostgreSQL 14 a standby with too low settings shuts down at once")
    with scenario(1, health_check_max_retries=100, failover_on_backend_error="off") as (servers, gate):
        for server in servers:
            server.run("ALTER SYSTEM SET max_locks_per_transaction = 200")
        servers[0].stop()
        servers[0].start()
        harness.wait_until(lambda: servers[1].one("SELECT pg_is_wal_replay_paused()"), "its replay pauses")
        gate.until_probed(servers[0])
        gate.reload(health_check_max_retries=0)
        kill(servers[0])
        assert "pcp_promote_node" not in gate.until_blocked("would shut down")["hint"]
        servers[1].stop()
        servers[1].start()
        assert gate.write() == servers[1].port
