"""Health checks: their users, the detection of a failed server, and the node status across a restart."""

import itertools
import re
import signal
import struct

import harness
import pcp
from breakages import without_problems
from breakages import status
from gate import Gate
from scenario import AdminGate

PORT_QUERY = "SELECT inet_server_port()"
STANDBYS = 1


def health_check_stats(gate: Gate, client: harness.Session | None = None) -> list[dict]:
    """Returns the rows of SHOW POOL_HEALTH_CHECK_STATS as dictionaries."""
    with client.connection.cursor() if client else gate.session().connection.cursor() as cursor:
        cursor.execute("SHOW POOL_HEALTH_CHECK_STATS")
        names = [column.name for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]


def check_counter(gate: Gate, node: int, item: str, client: harness.Session) -> int:
    """Returns the column `item` of a node's row in SHOW POOL_HEALTH_CHECK_STATS."""
    return int(health_check_stats(gate, client)[node][item])


def logins_since(server: harness.Server, mark: int) -> set[tuple[str, str]]:
    """Returns the users and databases of the connections logged after `mark`."""
    return set(re.findall(r"connection authorized: user=(\w+) database=(\w+)", server.log.since(mark)))


def test_each_check_logs_in_as_its_own_user(cluster):
    for item in ("ROLE doctor LOGIN", "ROLE special LOGIN", "DATABASE clinic"):
        cluster.run(f"CREATE {item}")
    cluster.wait_for_replay()
    marks = [server.log.mark() for server in cluster.servers]
    for server in cluster.servers:
        server.run("ALTER SYSTEM SET log_connections = on")
        server.run("SELECT pg_reload_conf()")
        harness.wait_until(lambda server=server: server.one("SHOW log_connections") == "on", "connections are logged")
    with Gate(cluster, health_check_user="doctor", health_check_database="clinic", health_check_user1="special",
              sr_check_user="postgres") as gate, gate.session() as conn:
        harness.wait_until(lambda: min(check_counter(gate, node, "success_count", conn) for node in (0, 1)) > 1,
                           "both servers are checked")
        assert {row["fail_count"] for row in health_check_stats(gate, conn)} == {"0"}
    seen = [logins_since(server, mark) for server, mark in zip(cluster.servers, marks, strict=True)]
    assert {("doctor", "clinic"), ("postgres", "postgres")} <= seen[0], seen
    assert {("special", "clinic"), ("postgres", "postgres")} <= seen[1], seen
    assert not any(user == "special" for user, _ in seen[0]), seen


def test_a_server_without_health_check_has_empty_statistics(cluster):
    with Gate(cluster, health_check_period=0, health_check_period1=1) as gate, gate.session() as conn:
        harness.wait_until(lambda: check_counter(gate, 1, "total_count", conn) > 1, "node 1 is checked")
        off, on = health_check_stats(gate, conn)
        assert (off["total_count"], off["average_duration"], off["last_health_check"]) == ("0", "0.000000", "")
        assert re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d", on["last_successful_health_check"])
        assert on["last_failed_health_check"] == ""
        assert [row["pg_status"] for row in gate.nodes(conn)] == ["unknown", "up"]


def test_a_frozen_server_delays_no_other_check():
    with harness.Cluster(2) as cluster, Gate(cluster, health_check_timeout=3, connect_timeout=3000) as gate, \
            gate.session() as conn:
        harness.wait_until(lambda: check_counter(gate, 2, "total_count", conn) > 0, "all are checked")
        frozen, other = cluster.standbys
        frozen.freeze()
        try:
            gate.log.wait_for("down", gate.log.mark(), alive=gate.process)
            before = check_counter(gate, 2, "success_count", conn)
            harness.wait_until(lambda: check_counter(gate, 2, "success_count", conn) > before + 1,
                               "the other one is checked")
            shown = health_check_stats(gate, conn)[1]
            assert int(shown["fail_count"]) == 1 and int(shown["max_duration"]) >= 3000, shown
            assert conn.one(PORT_QUERY) == other.port
        finally:
            frozen.thaw()
        gate.wait_for_status(1, "up", conn)


def test_a_dead_server_is_noticed_whatever_the_periods():
    """pgtorii must notice the failure even if no session uses the server, and the checks are rare or off."""
    with harness.Cluster(1) as cluster:
        for health, role in itertools.product((0, 3600), repeat=2):
            with Gate(cluster, weights=(1, 0), health_check_period=health, sr_check_period=role) as gate, \
                    gate.session() as conn:
                assert conn.one(PORT_QUERY) == cluster.primary.port
                for how in (signal.SIGQUIT, signal.SIGINT):
                    cluster.standbys[0].stop(how)
                    gate.wait_for_status(1, "down", conn)
                    cluster.standbys[0].start()
                    gate.wait_for_status(1, "up", conn)


def test_retries_bridge_a_short_outage():
    with harness.Cluster(1) as cluster, \
            Gate(cluster, health_check_max_retries=1000, failover_on_backend_error="off") as gate, \
            gate.session() as conn:
        cluster.standbys[0].stop()
        harness.wait_until(lambda: check_counter(gate, 1, "retry_count", conn) > 1, "the check is retried")
        assert gate.nodes(conn)[1]["status"] != "down"
        cluster.standbys[0].start()
        harness.wait_until(lambda: check_counter(gate, 1, "max_retry_count", conn) > 1, "the check has succeeded")
        assert health_check_stats(gate, conn)[1]["fail_count"] == "0"


def test_backend_down_request_marks_a_server_down(cluster):
    """Pgpool-II's own tests use health_check_test to simulate failed servers."""
    with Gate(cluster, health_check_test="on") as gate, gate.session() as conn:
        request = gate.directory / "backend_down_request"
        request.write_text("0\tdownhill\n1\tdown\n")
        gate.wait_for_status(1, "down", conn)
        assert gate.nodes(conn)[0]["status"] != "down"
        request.unlink()
        gate.wait_for_status(1, "up", conn)


# The status file ------------------------------------------------------------------------------------------------------

def restart(gate: Gate, status: str | bytes | None = None, *arguments: str) -> None:
    """Restarts pgtorii with another status file and additional arguments."""
    gate.stop()
    if status is not None:
        (gate.directory / "pgpool_status").write_bytes(status if isinstance(status, bytes) else status.encode())
    usual_arguments = gate.arguments
    gate.arguments = [*usual_arguments, *arguments]
    gate.start()
    gate.arguments = usual_arguments


def test_the_status_file_records_which_nodes_are_down():
    with harness.Cluster(1) as cluster, Gate(cluster) as gate, gate.session() as conn:
        file = gate.directory / "pgpool_status"
        harness.wait_until(lambda: file.exists() and file.read_text() == "up\nup\n", "the file is written")
        cluster.standbys[0].stop()
        harness.wait_until(lambda: file.read_text() == "up\ndown u\n", "the file shows the standby as down")
        cluster.primary.stop()
        gate.wait_for_status(0, "down", conn)
        assert file.read_text() == "up\ndown u\n", "with all nodes down, the file shows which had the newest data"
        assert not list(gate.directory.glob("pgpool_status.*")), "no temporary file is left"


def test_the_reason_in_the_status_file_decides_whether_a_node_stays_down(cluster):
    """The letter after "down" is the reason: s is a rejoining standby, u unreachable, a detached by an
    administrator."""
    with Gate(cluster) as gate:
        restart(gate, "up\ndown s\n")
        gate.wait_for_status(1, "waiting")  # reattached, because it streams from the primary
        restart(gate, "up\ndown u\n")
        gate.wait_for_status(1, "up")
        restart(gate, "up\ndown a\n")
        mark = gate.log.mark()
        with gate.session() as conn:
            harness.wait_until(lambda: check_counter(gate, 1, "skip_count", conn) > 1,
                               "the checks of node 1 are skipped")
            shown = gate.nodes(conn)[1]
            assert (shown["status"], shown["pg_status"], shown["pg_role"]) == ("down", "up", "standby"), shown
            assert conn.one(PORT_QUERY) == cluster.primary.port
        gate.log.wait_for("problem node_detached on node 1")
        assert "node 1" not in without_problems(gate.log.since(mark))
        assert (gate.directory / "pgpool_status").read_text() == "up\ndown a\n"
        restart(gate, None)
        gate.wait_for_status(1, "down")
        restart(gate, None, "-D")
        gate.wait_for_status(1, "waiting")
        binary_status = struct.pack("=128i", 2, 3, *[0] * 126)
        restart(gate, binary_status)
        harness.wait_until(lambda: (gate.directory / "pgpool_status").read_text() == "up\ndown\n", "the file is text")
        gate.wait_for_status(1, "down")


def test_a_standby_that_pgpool_has_marked_down_stays_down(cluster):
    with AdminGate(cluster, files={"pcp.conf": pcp.CONF, "pgpool_status": "up\ndown\n"}) as gate:
        def stays_down() -> bool:
            gate.until_probed(cluster.standbys[0])
            return gate.is_down(1) and gate.one(PORT_QUERY) == cluster.primary.port
        assert stays_down()
        restart(gate)
        assert stays_down()
        gate.ask("C", 1)
        gate.until_down(1, False)
        restart(gate, "up\ndown\n")  # as if Pgpool-II had run meanwhile; pgtorii's own state file remains
        assert stays_down()
        gate.reload(auto_failback="on")
        gate.until_down(1, False)


def test_a_former_primary_gets_no_writes_while_its_successor_is_down():
    """After pgtorii restarts, only the status file tells it that the running primary has been replaced."""
    with harness.Cluster(2) as cluster, Gate(cluster) as gate, gate.session() as conn:
        old, new = cluster.servers[:2]
        cluster.wait_for_replay()
        old.stop()
        gate.wait_for_status(0, "down", conn)
        new.promote()
        gate.wait_for_primary(1, conn)
        old.start()
        file = gate.directory / "pgpool_status"
        harness.wait_until(lambda: file.read_text() == "down\nup\nup\n", "the file shows the old primary as down")
        gate.stop()
        new.stop()
        gate._waits = False
        gate.start()
        assert [node["status"] for node in gate.nodes()[:2]] == ["down", "down"]
        new.start()
        gate.wait_for_primary(1)
        assert gate.nodes()[0]["status"] == "down"


def test_servers_that_are_serializable_by_default_are_checked_and_fail_over():
    """A standby refuses every query at that level."""
    with harness.Cluster(2) as cluster:
        cluster.run("CREATE TABLE t (i int); CREATE ROLE strict LOGIN SUPERUSER;"
                    "ALTER ROLE postgres SET default_transaction_isolation = 'read committed'")
        for server in cluster.servers:
            server.run("ALTER SYSTEM SET default_transaction_isolation = serializable")
            server.run("SELECT pg_reload_conf()")
            with server.session(user="strict") as conn:
                harness.wait_until(lambda conn=conn: conn.one("SHOW default_transaction_isolation") == "serializable",
                                   "the default applies")
        with Gate(cluster, weights=(0, 1, 1), auto_promote="on", causal_reads="global", health_check_period=1,
                  sr_check_user="strict", health_check_user="strict") as gate:
            assert [each["pg_role"] for each in gate.nodes()] == ["primary", "standby", "standby"]
            with gate.session(user="strict") as conn:
                conn.run("INSERT INTO t VALUES (1)")
                cluster.wait_for_replay()
                assert [conn.one("SELECT count(*) FROM t") for _ in range(20)] == [1] * 20
            with gate.session() as conn:
                conn.run("INSERT INTO t VALUES (1)")
                harness.wait_until(lambda: conn.one("SELECT inet_server_port() FROM t LIMIT 1") != cluster.primary.port,
                                   "a standby serves a causal read")
            cluster.primary.stop()
            gate.log.wait_for("node [12] follows node [12]", alive=gate.process)
            with gate.session(user="strict") as conn:
                conn.run("INSERT INTO t VALUES (2)")
                assert conn.one("SHOW transaction_isolation") == "serializable"


def test_a_server_that_needs_another_wal_level_for_positions_is_not_asked_again():
    """This imitates Aurora's writer."""
    with harness.Cluster(0) as cluster:
        cluster.run("""CREATE ROLE checker LOGIN;
            ALTER FUNCTION pg_catalog.pg_current_wal_lsn RENAME TO former_wal_lsn;
            CREATE FUNCTION pg_catalog.pg_current_wal_lsn() RETURNS pg_lsn LANGUAGE plpgsql
                AS $$BEGIN RAISE 'wal_level must be set to logical' USING ERRCODE = '55000'; END$$""")
        primary, mark = cluster.primary, cluster.primary.log.mark()
        with Gate(cluster, sr_check_user="checker", health_check_user="checker", backend_flag0="ALWAYS_PRIMARY",
                  cluster_manager="none", backend_discovery="query", backend_discovery_period="200ms",
                  backend_discovery_query="SELECT text '127.0.0.9' AS host",
                  backend_discovery_port=primary.port) as gate:
            harness.wait_until(lambda: primary.log.since(mark).count("SELECT pg_catalog.pg_is_in_recovery()") >= 5,
                               "five probes have run")
            assert primary.log.since(mark).count("ERROR:  wal_level must be") == 2
            report = status(gate).stdout
            assert "127.0.0.9" in report and "pg_monitor" not in report, report
