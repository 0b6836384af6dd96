"""Health checks: who is asked, by whom, and what notices a dead server. What is kept of it over a restart."""

import itertools
import re
import signal
import struct

import harness
import pcp
from breakages import without_problems
from gate import Gate
from scenario import Operated

PORT = "SELECT inet_server_port()"
STANDBYS = 1


def checks(gate: Gate, asker: harness.Session | None = None) -> list[dict]:
    """SHOW POOL_HEALTH_CHECK_STATS: numbers as numbers, times as texts."""
    with asker.connection.cursor() if asker else gate.session().connection.cursor() as cursor:
        cursor.execute("SHOW POOL_HEALTH_CHECK_STATS")
        names = [column.name for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]


def count(gate: Gate, node: int, what: str, asker: harness.Session) -> int:
    return int(checks(gate, asker)[node][what])


def logins(server: harness.Server, mark: int) -> set[tuple[str, str]]:
    """Users and databases of the connections since then."""
    return set(re.findall(r"connection authorized: user=(\w+) database=(\w+)", server.log.since(mark)))


def test_each_check_logs_in_as_its_own_user(cluster):
    for what in ("ROLE doctor LOGIN", "ROLE special LOGIN", "DATABASE clinic"):
        cluster.run(f"CREATE {what}")
    cluster.wait_for_replay()
    marks = [server.log.mark() for server in cluster.servers]
    for server in cluster.servers:
        server.run("ALTER SYSTEM SET log_connections = on")
        server.run("SELECT pg_reload_conf()")
        harness.wait_until(lambda server=server: server.one("SHOW log_connections") == "on", "connections are logged")
    with Gate(cluster, health_check_user="doctor", health_check_database="clinic", health_check_user1="special",
              sr_check_user="postgres") as gate, gate.session() as own:
        harness.wait_until(lambda: min(count(gate, node, "success_count", own) for node in (0, 1)) > 1,
                           "both servers are checked")
        assert {row["fail_count"] for row in checks(gate, own)} == {"0"}
    asked = [logins(server, mark) for server, mark in zip(cluster.servers, marks, strict=True)]
    assert {("doctor", "clinic"), ("postgres", "postgres")} <= asked[0], asked
    assert {("special", "clinic"), ("postgres", "postgres")} <= asked[1], asked
    assert not any(user == "special" for user, _ in asked[0]), asked


def test_the_figures_of_a_server_without_health_check(cluster):
    with Gate(cluster, health_check_period=0, health_check_period1=1) as gate, gate.session() as own:
        harness.wait_until(lambda: count(gate, 1, "total_count", own) > 1, "node 1 is checked")
        off, on = checks(gate, own)
        assert (off["total_count"], off["average_duration"], off["last_health_check"]) == ("0", "0.000000", "")
        assert re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d", on["last_successful_health_check"])
        assert on["last_failed_health_check"] == ""
        assert [row["pg_status"] for row in gate.nodes(own)] == ["unknown", "up"]


def test_a_frozen_server_delays_no_other_check():
    with harness.Cluster(2) as cluster, Gate(cluster, health_check_timeout=3, connect_timeout=3000) as gate, \
            gate.session() as own:
        harness.wait_until(lambda: count(gate, 2, "total_count", own) > 0, "all are checked")
        frozen, other = cluster.standbys
        frozen.freeze()
        try:
            gate.log.wait_for("down", gate.log.mark(), alive=gate.process)
            before = count(gate, 2, "success_count", own)
            harness.wait_until(lambda: count(gate, 2, "success_count", own) > before + 1, "the other one is checked")
            shown = checks(gate, own)[1]
            assert int(shown["fail_count"]) == 1 and int(shown["max_duration"]) >= 3000, shown
            assert own.one(PORT) == other.port
        finally:
            frozen.thaw()
        gate.wait_for_status(1, "up", own)


def test_a_dead_server_is_noticed_whatever_the_periods():
    """health_check_period is 0 by default, and no session uses the server."""
    with harness.Cluster(1) as cluster:
        for health, role in itertools.product((0, 3600), repeat=2):
            with Gate(cluster, weights=(1, 0), health_check_period=health, sr_check_period=role) as gate, \
                    gate.session() as own:
                assert own.one(PORT) == cluster.primary.port
                for how in (signal.SIGQUIT, signal.SIGINT):
                    cluster.standbys[0].stop(how)
                    gate.wait_for_status(1, "down", own)
                    cluster.standbys[0].start()
                    gate.wait_for_status(1, "up", own)


def test_retries_bridge_a_short_absence():
    with harness.Cluster(1) as cluster, \
            Gate(cluster, health_check_max_retries=1000, failover_on_backend_error="off") as gate, \
            gate.session() as own:
        cluster.standbys[0].stop()
        harness.wait_until(lambda: count(gate, 1, "retry_count", own) > 1, "the check is retried")
        assert gate.nodes(own)[1]["status"] != "down"
        cluster.standbys[0].start()
        harness.wait_until(lambda: count(gate, 1, "max_retry_count", own) > 1, "the check has succeeded")
        assert checks(gate, own)[1]["fail_count"] == "0"


def test_a_server_can_be_called_down(cluster):
    """health_check_test, with which Pgpool-II's own tests feign dead servers."""
    with Gate(cluster, health_check_test="on") as gate, gate.session() as own:
        request = gate.directory / "backend_down_request"
        request.write_text("0\tdownhill\n1\tdown\n")
        gate.wait_for_status(1, "down", own)
        assert gate.nodes(own)[0]["status"] != "down"
        request.unlink()
        gate.wait_for_status(1, "up", own)


# The status file ------------------------------------------------------------------------------------------------------

def restart(gate: Gate, status: str | bytes | None = None, *arguments: str) -> None:
    """Starts it again with another status file and more arguments."""
    gate.stop()
    if status is not None:
        (gate.directory / "pgpool_status").write_bytes(status if isinstance(status, bytes) else status.encode())
    given = gate.arguments
    gate.arguments = [*given, *arguments]
    gate.start()
    gate.arguments = given


def test_the_status_file_says_who_is_down():
    with harness.Cluster(1) as cluster, Gate(cluster) as gate, gate.session() as own:
        file = gate.directory / "pgpool_status"
        harness.wait_until(lambda: file.exists() and file.read_text() == "up\nup\n", "it is written")
        cluster.standbys[0].stop()
        harness.wait_until(lambda: file.read_text() == "up\ndown u\n", "it tells of the loss")
        cluster.primary.stop()
        gate.wait_for_status(0, "down", own)
        assert file.read_text() == "up\ndown u\n", "after the loss of all it says who had the newest data"
        assert not list(gate.directory.glob("pgpool_status.*")), "nothing is left beside it"


def test_what_the_status_file_calls_down(cluster):
    with Gate(cluster) as gate:
        restart(gate, "up\ndown s\n")
        gate.wait_for_status(1, "waiting")  # it streams from the primary
        restart(gate, "up\ndown u\n")
        gate.wait_for_status(1, "up")
        restart(gate, "up\ndown a\n")
        mark = gate.log.mark()
        with gate.session() as own:
            harness.wait_until(lambda: count(gate, 1, "skip_count", own) > 1, "it is left alone")
            shown = gate.nodes(own)[1]
            assert (shown["status"], shown["pg_status"], shown["pg_role"]) == ("down", "up", "standby"), shown
            assert own.one(PORT) == cluster.primary.port
        gate.log.wait_for("problem node_detached on node 1")
        assert "node 1" not in without_problems(gate.log.since(mark))
        assert (gate.directory / "pgpool_status").read_text() == "up\ndown a\n"
        restart(gate, None)
        gate.wait_for_status(1, "down")
        restart(gate, None, "-D")
        gate.wait_for_status(1, "waiting")
        old_form = struct.pack("=128i", 2, 3, *[0] * 126)
        restart(gate, old_form)
        harness.wait_until(lambda: (gate.directory / "pgpool_status").read_text() == "up\ndown\n", "it is text")
        gate.wait_for_status(1, "down")


def test_a_standby_that_pgpool_has_marked_down_stays_down(cluster):
    with Operated(cluster, files={"pcp.conf": pcp.CONF, "pgpool_status": "up\ndown\n"}) as gate:
        def stays_down() -> bool:
            gate.until_probed(cluster.standbys[0])
            return gate.is_down(1) and gate.one(PORT) == cluster.primary.port
        assert stays_down()
        restart(gate)
        assert stays_down()
        gate.ask("C", 1)
        gate.until_down(1, False)
        restart(gate, "up\ndown\n")  # as after a return to Pgpool-II, with the state file still there
        assert stays_down()
        gate.reload(auto_failback="on")
        gate.until_down(1, False)


def test_a_primary_of_before_is_not_written_to_while_its_successor_is_away():
    """The status file is all that tells them apart after a restart."""
    with harness.Cluster(2) as cluster, Gate(cluster) as gate, gate.session() as own:
        old, new = cluster.servers[:2]
        cluster.wait_for_replay()
        old.stop()
        gate.wait_for_status(0, "down", own)
        new.promote()
        gate.wait_for_primary(1, own)
        old.start()
        file = gate.directory / "pgpool_status"
        harness.wait_until(lambda: file.read_text() == "down\nup\nup\n", "it calls the old one down")
        gate.stop()
        new.stop()
        gate._waits = False
        gate.start()
        assert [node["status"] for node in gate.nodes()[:2]] == ["down", "down"]
        new.start()
        gate.wait_for_primary(1)
        assert gate.nodes()[0]["status"] == "down"
