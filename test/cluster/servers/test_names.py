"""Name resolution that hangs, simulated by the preloaded library hanging_names."""

import signal
import socket

import harness
import wire
from gate import Gate
from run import Skip
from test_promotion import FAST_FAILOVER

PORT_QUERY = "SELECT inet_server_port()"


def hanging_names():
    """Returns the path of the library that makes name lookups hang, for LD_PRELOAD."""
    library = Gate.program.parent / "test/cluster/libhanging_names.so"
    if Gate.sanitizer:
        raise harness.NotApplicable("the library is not built with sanitizers")
    if not library.exists():
        raise Skip("there is no library that hangs")
    return library


def test_a_server_whose_name_hangs_holds_up_no_other(cluster):
    """The lookup must not block the shutdown of pgtorii either."""
    for mode in ("session", "transaction"):
        with Gate(cluster, waits=False, preloads=hanging_names(), weights=(0, 1, 1), pool_mode=mode,
                  backend_hostname0="localhost", backend_hostname1="standby.hangs",
                  backend_hostname2="localhost") as gate:
            gate.wait_for_primary(0)
            harness.wait_until(lambda: gate.one(PORT_QUERY) == cluster.standbys[1].port, "the other standby serves")
            with gate.session() as conn:
                conn.run("CREATE TEMP TABLE mine (i int)")


def test_a_failed_resolver_takes_no_server_down(cluster):
    """The addresses are cached, and name resolution does not count towards the timeout of a check."""
    with Gate(cluster, preloads=hanging_names(), weights=(0, 1, 0), backend_hostname1="standby.fades",
              health_check_timeout=1, health_check_max_retries=0) as gate:
        mark, standby = cluster.standbys[0].log.mark(), cluster.standbys[0]
        harness.wait_until(lambda: "is down" in gate.log.since() or
                           standby.log.since(mark).count("pg_is_in_recovery") > 2, "node 1 is checked three times")
        assert gate.nodes()[1]["status"] in ("up", "waiting")
        assert gate.one(PORT_QUERY) == standby.port


def test_a_client_whose_name_hangs_holds_up_no_other(cluster):
    hba = "host all all db.example trust\nhost all all 127.0.0.1/32 trust\n"
    with Gate(cluster, preloads=hanging_names(), enable_pool_hba="on", files={"pool_hba.conf": hba}) as gate:
        with socket.create_connection(("127.0.0.1", gate.port), source_address=("127.0.0.2", 0)) as client:
            client.sendall(wire.start_up(user="postgres", database="postgres"))
            assert gate.one("SELECT 1") == 1
            gate.stop()


def test_a_hanging_lookup_for_log_hostname_blocks_no_login(cluster):
    with Gate(cluster, preloads=hanging_names(), log_hostname="on", log_connections="on", worker_threads=1) as gate:
        with socket.create_connection(("127.0.0.1", gate.port), source_address=("127.0.0.2", 0)) as client:
            client.sendall(wire.start_up(user="postgres", database="postgres"))
            assert gate.one("SELECT 1") == 1
            gate.log.wait_for(r"connecting host=127\.0\.0\.2 port=\d+$")
            assert client.recv(1) == b"R"
            gate.stop()


def test_a_failover_needs_no_name_service():
    """After the start, the name of the standby fails to resolve, or its lookup hangs."""
    for name in ("standby.moves", "standby.fades"):
        names = harness.make_directory()
        (names / name).write_text("127.0.0.1")
        with harness.Cluster(1) as cluster, \
                Gate(cluster, preloads=hanging_names(), environment={"PGTORII_NAMES": str(names)},
                     backend_hostname1=name, **FAST_FAILOVER, health_check_period=1) as gate:
            (names / name).unlink()
            cluster.primary.stop(signal.SIGKILL)
            gate.wait_for_primary(1)
            with gate.session() as conn:
                conn.run("CREATE TABLE written (i int)")
