"""Names and addresses that lead to changing servers, with the shipped files for Aurora and Kubernetes."""

import contextlib
import itertools
import re
import subprocess
from pathlib import Path

import harness
import wire
from relay import Relay
from scenario import PORT_QUERY, AdminGate, kill, prepared, row_count
from test_names import hanging_names
from web import Web

PACKAGING = Path(__file__).resolve().parents[3] / "packaging"
AURORA, KUBERNETES = "aurora/reader-endpoint.conf", "kubernetes/pgtorii.yaml"
WRITE = "INSERT INTO t VALUES (1) RETURNING inet_server_port()"


def settings_from(file: str) -> dict:
    """Returns the failover settings of an example file in packaging/. The health check runs every second."""
    names = r"cluster_manager|sr_check_period|backend_(?:flag|weight)\d|failover\w+"
    found = dict(re.findall(rf"^\s*({names}) = '?([\w|]+)", (PACKAGING / file).read_text(), re.MULTILINE))
    assert "ALWAYS_PRIMARY" in found["backend_flag0"]
    return {**found, "auto_promote": None, "waits": False, "health_check_timeout": 2,
            **{f"backend_{name}2": None for name in ("hostname", "port", "weight", "application_name")}}


@contextlib.contextmanager
def proxy_with_movable_hostnames(cluster: harness.Cluster, **settings):
    """Yields pgtorii, whose backends are the names rw and ro, and a function that points those at two servers."""
    def move(*nodes: int) -> None:
        for name, node in zip(("rw", "ro"), nodes, strict=True):
            (cluster.directory / "new").write_text(f"127.0.0.1{node}")
            (cluster.directory / "new").rename(cluster.directory / f"{name}.moves")

    port = harness.hold_port()
    move(0, 1)
    with contextlib.ExitStack() as stack:
        for node, server in enumerate(cluster.servers):
            stack.enter_context(Relay(f"127.0.0.1{node}", port, server.port))
        yield stack.enter_context(AdminGate(
            cluster, preloads=hanging_names(), environment={"PGTORII_NAMES": str(cluster.directory)},
            backend_hostname0="rw.moves", backend_port0=port, backend_hostname1="ro.moves", backend_port1=port,
            **settings)), move


class RoundRobinRelay(Relay):
    """One address that distributes its connections over several ports, round-robin."""

    @property
    def target(self) -> int:
        return next(self._targets)

    @target.setter
    def target(self, ports) -> None:
        self._targets = itertools.cycle(ports)


def test_the_old_writer_comes_back_as_a_reader_before_the_name_moves():
    for mode in ("session", "transaction"):
        with prepared(harness.Cluster(1)) as cluster, \
                proxy_with_movable_hostnames(cluster, pool_mode=mode, **settings_from(AURORA)) as (gate, move):
            old, new = cluster.servers
            client = gate.wire()
            assert client.query(WRITE).one == str(old.port)
            old.stop()
            new.promote()
            old.rejoin(new)
            client.send(wire.query(WRITE))
            gate.until_probed(old, 2)
            assert Web(gate).get("/readyz").status == 503
            move(1, 0)
            assert client.answer().one == str(new.port)
            assert {gate.write() for _ in range(10)} == {new.port}
            gate.until(lambda: gate.read_ports() == {old.port}, "reads follow their name")


def test_writes_follow_a_name_while_the_old_primary_runs_on():
    for settings in ({"cluster_manager": "none"}, settings_from(AURORA)):
        with prepared(harness.Cluster(1)) as cluster, \
                proxy_with_movable_hostnames(cluster, **settings) as (gate, move), \
                gate.session() as idle, gate.session() as inside:
            old, new = cluster.servers
            assert idle.one(WRITE) == gate.write() == old.port
            inside.run("BEGIN")
            inside.run("INSERT INTO t VALUES (2)")
            new.promote()
            move(1, 1)
            gate.log.wait_for("addresses of .* have changed", alive=gate.process)
            gate.until_probed(new, 2)
            assert idle.one(WRITE) == gate.write() == new.port
            inside.fails("40001", "COMMIT")
            assert row_count(old) == 2


def test_nothing_commits_at_the_old_address_if_a_probe_cannot_tell_the_servers_apart():
    for unknown in (0, 1):
        with prepared(harness.Cluster(1)) as cluster:
            old, new = cluster.servers
            cluster.servers[unknown].write_hba("host all monitor 127.0.0.0/8 reject")
            with proxy_with_movable_hostnames(cluster, sr_check_user="monitor",
                                              **settings_from(AURORA)) as (gate, move), gate.session() as inside:
                inside.run("BEGIN")
                inside.run("INSERT INTO t VALUES (2)")
                new.promote()
                move(1, 1)
                gate.log.wait_for("addresses of .* have changed", alive=gate.process)
                gate.primary()  # a round trip, after which the worker threads know the new addresses
                assert gate.one(WRITE) == new.port
                inside.fails("40001", "COMMIT")
                assert old.one("SELECT count(*) FROM t WHERE i = 2") == 0


def test_a_session_that_is_busy_when_the_name_of_its_standby_moves_follows_afterwards():
    port = "SELECT current_setting('port')::int"
    with prepared(harness.Cluster(2)) as cluster, \
            proxy_with_movable_hostnames(cluster, **settings_from(AURORA)) as (gate, move):
        with gate.session() as conn:
            gate.until(lambda: conn.one(port) == cluster.servers[1].port, "the standby serves")
            conn.run("BEGIN")
            assert conn.one(port) == cluster.servers[1].port
            move(0, 2)
            gate.log.wait_for("addresses of .* have changed", alive=gate.process)
            gate.until_probed(cluster.servers[2], 2)
            conn.run("COMMIT")
            gate.until(lambda: conn.one(port) == cluster.servers[2].port, "the session follows the name")


def test_a_service_moves_while_the_old_primary_shuts_down_slowly():
    """As CloudNativePG does it: the address stays, and connections to the old pod stay open."""
    with prepared(harness.Cluster(1)) as cluster, Relay(target=cluster.primary.port) as service, \
            AdminGate(cluster, backend_port0=service.port, **settings_from(KUBERNETES)) as gate, gate.session() as conn:
        old, new = cluster.servers
        conn.run("INSERT INTO t VALUES (1)")
        old.process.terminate()
        new.promote()
        service.target = new.port
        harness.wait_for_end(old.process)
        assert conn.one(WRITE) == new.port


def test_a_transaction_that_reaches_the_new_primary_before_a_probe_goes_on():
    with prepared(harness.Cluster(1)) as cluster, Relay(target=cluster.primary.port) as service, \
            AdminGate(cluster, backend_port0=service.port, health_check_max_retries=100, health_check_retry_delay=1,
                      sr_check_user="monitor", **settings_from(KUBERNETES)) as gate, gate.session() as conn:
        old, new = cluster.servers
        new.write_hba("host all monitor 127.0.0.0/8 reject")
        kill(old)
        gate.log.wait_for("health check failed on node 0", alive=gate.process)
        new.promote()
        service.target = new.port
        conn.run("BEGIN")
        assert conn.one(WRITE) == new.port
        new.write_hba("host all monitor 127.0.0.0/8 trust")
        gate.until_probed(new)
        conn.run("COMMIT")
        assert row_count(new) == 1


def test_a_reader_endpoint_serves_neither_causal_reads_nor_the_cache():
    with prepared(harness.Cluster(2)) as cluster:
        late = cluster.servers[2]
        late.run("SELECT pg_wal_replay_pause()")
        for order in itertools.permutations(server.port for server in cluster.standbys):
            with RoundRobinRelay(target=order) as readers, \
                    AdminGate(cluster, backend_port1=readers.port, causal_reads="session", connection_cache="off",
                              memory_cache_enabled="on", **settings_from(KUBERNETES)) as gate:
                for _ in range(8):
                    with gate.session() as conn:
                        conn.run("INSERT INTO t VALUES (1)")
                        assert conn.one("SELECT count(*) FROM t") == row_count(cluster.primary)
                assert gate.read_ports() == set(order)
                gate.write()
                assert len({gate.one("SELECT count(i) > 0 FROM t") for _ in range(20)}) == 2
                assert len({gate.one("SELECT count(i) > 0 FROM t") for _ in range(20)}) == 2, "none is cached"


def test_servers_without_wal_functions_are_rarely_queried_for_an_lsn():
    with prepared(harness.Cluster(1)) as cluster:
        for name in ("current_wal_lsn", "current_wal_insert_lsn", "last_wal_replay_lsn", "last_wal_receive_lsn",
                     "stat_get_wal_receiver"):
            cluster.run(f"REVOKE EXECUTE ON FUNCTION pg_{name} FROM PUBLIC")
        with AdminGate(cluster, sr_check_user="monitor", causal_reads="session", memory_cache_enabled="on",
                       **settings_from(AURORA)) as gate, gate.session() as conn:
            while len(cluster.primary.statements(0, "pg_stat_replication")) < 5 and row_count(cluster.primary) < 3000:
                conn.run("INSERT INTO t VALUES (1)")
                assert conn.one("SELECT count(*) FROM t") == row_count(cluster.primary)
                assert all(server.log.since().count("ERROR") < 15 for server in cluster.servers)
            assert "does not report its WAL position" in gate.log.since()
            checked = subprocess.run([gate.program, "check", "-f", gate.conf], capture_output=True, text=True)
            assert checked.returncode == 0 and "reports no WAL position" in checked.stdout, checked


def test_an_endpoint_that_fails_its_checks_is_not_used():
    with prepared(harness.Cluster(1)) as cluster, Relay(target=cluster.servers[1].port) as readers, \
            AdminGate(cluster, backend_port1=readers.port, **settings_from(KUBERNETES)) as gate, gate.session() as conn:
        gate.until(lambda: conn.one(PORT_QUERY) == cluster.servers[1].port, "the reader serves")
        readers.cut()
        gate.until(lambda: 'pgtorii_server_up{server="1"} 0' in Web(gate).get("/metrics").text, "it counts as down")
        assert {conn.one(PORT_QUERY)} == gate.read_ports() == {cluster.primary.port}
        assert "failed to create a backend" not in gate.log.since()
        cluster.primary.stop()
        gate.until(lambda: Web(gate).get("/readyz").status == 503, "/readyz fails")
        cluster.primary.start()
        gate.write()


def test_reads_leave_a_server_that_the_reader_service_no_longer_leads_to():
    with prepared(harness.Cluster(2)) as cluster, Relay(target=cluster.primary.port) as writer, \
            Relay(target=cluster.servers[1].port) as reader, \
            AdminGate(cluster, backend_port0=writer.port, backend_port1=reader.port,
                      **settings_from(KUBERNETES)) as gate, \
            gate.session() as conn:
        old, new, other = cluster.servers
        gate.until(lambda: conn.one(PORT_QUERY) == new.port, "the reader serves")
        assert gate.read_ports() == {new.port}
        kill(old)
        new.promote()
        reader.target = other.port
        writer.target = new.port
        gate.until_probed(new)  # a read that is under way when its connection is closed may fail
        gate.until(lambda: {conn.one(PORT_QUERY)} == gate.read_ports() == {other.port}, "reads follow their service")
