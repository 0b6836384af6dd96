"""Servers that run but reject connections, because they are starting, recovering, shutting down or full.

Such an error describes the state of the server, and is not the client's fault.
"""

import contextlib
import functools
import os
import shutil
import signal
import time

import harness
import wire
from gate import Gate

PORT_QUERY = "SELECT inet_server_port()"
MODES = ("session", "transaction")


@contextlib.contextmanager
def held_in_shutdown(server: harness.Server):
    """Keeps the server in a smart shutdown during the `with` block, and lets it stop afterwards."""
    with server.session() as last:
        server.process.send_signal(signal.SIGTERM)
        harness.wait_until(lambda: login_sqlstate(server) == "57P03", f"{server.name} rejects connections")
        yield
        assert last.one("SELECT 1") == 1
    server.stop()


@contextlib.contextmanager
def held_in_recovery(server: harness.Server):
    """Crashes the server. Its recovery waits for an archived file until the `with` block ends."""
    (server.directory / "held").touch()
    (server.directory / "recovery.signal").touch()
    with (server.directory / "postgresql.auto.conf").open("a") as file:
        file.write("restore_command = 'while [ -e held ]; do sleep 0.1; done; false'\n")
    if os.geteuid() == 0:
        shutil.chown(server.directory / "recovery.signal", harness.OWNER, harness.OWNER)
    server.stop(signal.SIGQUIT)
    server.launch()
    harness.wait_until(lambda: login_sqlstate(server) == "57P03", f"{server.name} recovers")
    yield
    (server.directory / "held").unlink()
    server.wait_until_accepting()


def login_sqlstate(server: harness.Server, **parameters) -> str:
    """Returns the SQLSTATE of a refused login, or "" if the server accepts the login or is not running."""
    with contextlib.suppress(ConnectionRefusedError), wire.Wire(server.port) as client:
        answer = client.send(wire.start_up(**{"user": "postgres", "database": "postgres", **parameters})).answer()
        return answer.error["C"] if answer.error else ""
    return ""


def new_cluster() -> harness.Cluster:
    cluster = harness.Cluster(2)
    cluster.run("CREATE TABLE t (i int); CREATE ROLE reader LOGIN; CREATE ROLE writer LOGIN; GRANT ALL ON t TO PUBLIC;"
                "CREATE ROLE salted LOGIN PASSWORD 'right'")
    return cluster


def check_reader(gate: Gate, **parameters) -> None:
    """Checks that a new client can log in, sees the parameters of a writable server, and can read."""
    with gate.wire(user="reader", **parameters) as client:
        expected = "off" if gate.cluster.major >= 14 else None  # earlier servers report neither
        assert client.parameters.get("in_hot_standby") == expected
        assert client.parameters.get("default_transaction_read_only") == expected
        for _ in range(3):
            assert client.query(PORT_QUERY).one in [str(server.port) for server in gate.cluster.standbys]
            assert client.query("SELECT count(*) FROM t").rows


def test_readers_log_in_while_the_primary_shuts_down_and_writers_wait_for_its_return():
    for mode in MODES:
        with new_cluster() as cluster, \
                Gate(cluster, weights=(1, 1, 1), pool_mode=mode) as gate, gate.wire() as connected:
            assert connected.query("SELECT 1").one == "1"
            with held_in_shutdown(cluster.primary):
                check_reader(gate)
                check_reader(gate, application_name="another")
                check_reader(gate, work_mem="5MB")
                writer = gate.wire(user="writer")
                writer.send(wire.query("INSERT INTO t VALUES (1)"))
                check_reader(gate, work_mem="6MB")
            check_reader(gate, work_mem="7MB")
            cluster.primary.start()
            assert writer.answer().tags == ["INSERT 0 1"]
            assert connected.query("SELECT count(*) FROM t").rows


def test_a_recovery_of_the_primary_stops_only_writers():
    for mode in MODES:
        with new_cluster() as cluster, \
                Gate(cluster, weights=(1, 1, 1), pool_mode=mode, pin_unknown_functions="trust") as gate, \
                gate.wire() as connected:
            assert connected.query("INSERT INTO t VALUES (1)").tags == ["INSERT 0 1"]
            with held_in_recovery(cluster.primary):
                check_reader(gate)
                assert connected.query("SELECT count(*) FROM t").rows
                connected.send(wire.query("INSERT INTO t VALUES (2)"))
                check_reader(gate, work_mem="5MB")
            assert connected.answer().tags == ["INSERT 0 1"]
            assert cluster.primary.one("SELECT count(*) FROM t") == 2


def test_a_login_on_a_standby_reports_the_read_only_setting_of_the_primary():
    """Drivers use default_transaction_read_only to find a writable server."""
    with new_cluster() as cluster:
        if cluster.major < 14:
            raise harness.NotApplicable("servers report default_transaction_read_only since PostgreSQL 14")
        cluster.run("ALTER ROLE writer SET default_transaction_read_only = on")
        with Gate(cluster) as gate, held_in_shutdown(cluster.primary), gate.wire(user="writer") as client:
            assert client.parameters["default_transaction_read_only"] == "on", "a role's setting applies on any server"
        cluster.primary.start()
        for server in cluster.standbys:
            server.set("default_transaction_read_only", "on")
        with Gate(cluster) as gate, held_in_shutdown(cluster.primary):
            check_reader(gate)


def test_idle_server_connections_do_not_block_a_smart_shutdown():
    """A smart shutdown waits for all connections, so pgtorii must close the idle ones."""
    for mode in MODES:
        with new_cluster() as cluster, Gate(cluster, weights=(1, 0, 0), pool_mode=mode) as gate:
            for number in range(3):
                assert gate.one(PORT_QUERY, options=f"-c work_mem={number + 1}MB") == cluster.primary.port
            cluster.primary.process.send_signal(signal.SIGTERM)
            harness.wait_for_end(cluster.primary.process)


def test_causal_reads_do_not_block_a_smart_shutdown():
    with new_cluster() as cluster, Gate(cluster, pool_mode="transaction", causal_reads="global") as gate, \
            gate.wire() as client:
        def has_stopped(server: harness.Server, sql: str) -> bool:
            assert not client.query(sql).error
            return server.process.poll() is not None

        is_sampler = "query LIKE '%lsn%' AND state = 'idle' AND application_name = ''"
        harness.wait_until(lambda: not has_stopped(cluster.primary, "INSERT INTO t VALUES (1)")
                           and all(each.count_backends(is_sampler) for each in cluster.servers), "all are sampled")
        for server, sql in ((cluster.standbys[0], "INSERT INTO t VALUES (1)"), (cluster.primary, "SHOW POOL_VERSION")):
            server.process.send_signal(signal.SIGTERM)
            # An unused connection would be closed after half a minute in any case.
            harness.wait_until(functools.partial(has_stopped, server, sql), f"{server.name} stops", seconds=20)


def test_the_shared_listener_does_not_block_a_smart_shutdown():
    with new_cluster() as cluster, Gate(cluster, pool_mode="transaction") as gate, gate.wire() as listener:
        listener.query("LISTEN jobs")
        harness.wait_until(lambda: cluster.primary.one(
            "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgtorii listener'"), "LISTEN is shared")
        cluster.primary.process.send_signal(signal.SIGTERM)
        harness.wait_for_end(cluster.primary.process)
        assert listener.answer().error["C"] == "57P01"
        cluster.primary.start()
        with gate.wire() as again:
            again.query("LISTEN jobs")
            cluster.primary.run("NOTIFY jobs")
            assert b"jobs" in again.read().body


def test_writes_go_on_while_a_session_holds_up_a_smart_shutdown():
    for mode, holding in (("transaction", "SELECT pg_advisory_lock(1)"), ("transaction", "BEGIN READ WRITE"),
                          ("session", "LISTEN jobs")):
        with new_cluster() as cluster, Gate(cluster, pool_mode=mode, failover_hold_timeout=5) as gate:
            def write() -> None:
                with gate.wire(user="writer") as client:
                    assert client.query("INSERT INTO t VALUES (1)").tags == ["INSERT 0 1"], (mode, holding)

            with gate.wire() as holder:
                assert not holder.query(holding).error
                write()
                cluster.primary.process.send_signal(signal.SIGTERM)
                gate.log.wait_for("It gets new sessions when it accepts connections again", alive=gate.process)
                for _ in range(10):
                    write()
                    time.sleep(0.1)
                assert holder.query("SELECT 1").one == "1"
            harness.wait_for_end(cluster.primary.process)


def test_idle_clients_do_not_block_the_smart_shutdown_of_a_standby():
    with new_cluster() as cluster, Gate(cluster, weights=(0, 1, 0)) as gate, gate.wire() as client, \
            gate.wire() as busy:
        standby = cluster.standbys[0]
        assert client.query(PORT_QUERY).one == busy.query(PORT_QUERY).one == str(standby.port)
        busy.query("BEGIN")
        assert busy.query(PORT_QUERY).one == str(standby.port)
        standby.process.send_signal(signal.SIGTERM)
        harness.wait_until(lambda: client.query(PORT_QUERY).one == str(cluster.primary.port),
                           "the idle client has moved")
        assert busy.query(PORT_QUERY).one == str(standby.port)
        busy.query("COMMIT")
        harness.wait_for_end(standby.process)
        assert client.query(PORT_QUERY).one == busy.query(PORT_QUERY).one == str(cluster.primary.port)


def test_a_starting_standby_disturbs_no_client():
    """With hot_standby = off, the standby returns 57P03 for as long as it runs."""
    for mode in MODES:
        with new_cluster() as cluster:
            closed, other = cluster.standbys
            closed.stop()
            with (closed.directory / "postgresql.auto.conf").open("a") as file:
                file.write("hot_standby = off\n")
            closed.launch()
            harness.wait_until(lambda: login_sqlstate(closed) == "57P03", "the standby is starting")
            with Gate(cluster, waits=False, weights=(0, 1, 1), pool_mode=mode) as gate:
                gate.wait_for_primary(0)
                for number in range(10):
                    assert gate.one(PORT_QUERY, user="reader", application_name=f"{number}") == other.port
                assert gate.log.since().count("failed to create a backend 1 connection") <= 1


def test_a_primary_that_is_full_keeps_no_reader_out():
    """Each server applies the connection limit of a role to its own connections only."""
    for mode in MODES:
        with new_cluster() as cluster, Gate(cluster, weights=(1, 1, 1), pool_mode=mode) as gate:
            limit = 8
            cluster.run(f"ALTER ROLE reader CONNECTION LIMIT {limit}; ALTER ROLE writer CONNECTION LIMIT {limit}")
            with contextlib.ExitStack() as held:
                for role in limit * ("reader", "writer"):
                    held.enter_context(cluster.primary.session(user=role))
                assert login_sqlstate(cluster.primary, user="reader") == "53300"
                for number in range(5):
                    with gate.wire(user="reader", application_name=f"{number}") as client:
                        assert client.query(PORT_QUERY).one in [str(server.port) for server in cluster.standbys]
                writer = gate.wire(user="writer")
                writer.send(wire.query("INSERT INTO t VALUES (1)"))
                check_reader(gate)
            assert writer.answer().tags == ["INSERT 0 1"], "there is room again"


def test_pass_through_authentication_uses_the_primary():
    """The client gets no other server connection, so on a standby it could never write."""
    for mode in MODES:
        with new_cluster() as cluster:
            for server in cluster.servers:
                server.write_hba("host all salted 127.0.0.1/32 scram-sha-256", "host all reader 127.0.0.1/32 trust")
            with Gate(cluster, pool_mode=mode) as gate:
                with held_in_shutdown(cluster.primary):
                    check_reader(gate)
                    client = wire.Wire(gate.port)
                    client.send(wire.start_up(user="salted", database="postgres"))
                    check_reader(gate, work_mem="5MB")
                cluster.primary.start()
                client.abort()
                with gate.session(user="salted", password="right") as conn:
                    assert conn.run("INSERT INTO t VALUES (1)") == "INSERT 0 1"


def test_auth_query_runs_on_a_standby_while_the_primary_rejects_connections():
    query = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1"
    hba = "host all postgres all trust\nhost all all all scram-sha-256\n"
    for mode in MODES:
        with new_cluster() as cluster:
            for server in cluster.servers:
                server.write_hba("host all salted 127.0.0.1/32 scram-sha-256")
            with Gate(cluster, files={"pool_hba.conf": hba}, enable_pool_hba="on", auth_query=query, auth_delay=0,
                      pool_mode=mode) as gate, held_in_shutdown(cluster.primary):
                with gate.session(user="salted", password="right") as conn:
                    assert conn.one(PORT_QUERY) != cluster.primary.port
                with wire.Wire(gate.port) as client:
                    assert client.prove("wrong", user="salted", database="postgres").error["C"] == "28P01"
