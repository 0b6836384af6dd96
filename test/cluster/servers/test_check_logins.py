"""The periodic checks share the login of the health check, and still notice what only a login shows."""

import contextlib
import re
from pathlib import Path

import harness
import web
from gate import Gate
from relay import Relay
from scenario import AdminGate
from test_first_day import UnprivilegedUser
from test_first_day import prepare as prepare_for_init
from test_init_balancing import run_init
from test_problems import current_problems, temporary_change
from web import Web

STANDBYS = 0
PROBE = "SELECT pg_catalog.pg_is_in_recovery()"
TWO_USERS = {"sr_check_user": "chief", "sr_check_password": "secret", "health_check_user": "doctor"}
ONE_USER = {f"{check}_{name}": value for check in ("sr_check", "health_check")
            for name, value in (("user", "chief"), ("password", "secret"))}
HBA = "host all chief 127.0.0.1/32 scram-sha-256", "host all doctor 127.0.0.1/32 trust"


def prepare(cluster):
    cluster.run("CREATE ROLE chief LOGIN SUPERUSER PASSWORD 'secret'; CREATE ROLE doctor LOGIN;"
                "CREATE TABLE secrets (name text, secret text)")
    cluster.primary.write_hba(*HBA)
    log_connections(cluster.primary)


def log_connections(server: harness.Server) -> None:
    server.run("ALTER SYSTEM SET log_connections = on")  # only new sessions see it
    server.run("SELECT pg_reload_conf()")
    harness.wait_until(lambda: server.one("SHOW log_connections") == "on", "connections are logged")


def count_logins(server: harness.Server, mark: int, user: str = r"\w+") -> int:
    line = rf"connection authorized: user={user} (?!.*application_name=harness)"
    return len(re.findall(line, server.log.since(mark)))


def count_probes(server: harness.Server, mark: int) -> int:
    return server.statements(mark).count(PROBE)


def until_probed_without_login(server: harness.Server, user: str) -> None:
    def has_saved_login() -> bool:
        mark = server.log.mark()
        harness.wait_until(lambda: count_probes(server, mark) >= 2, "two probes have run")
        return count_logins(server, mark, user) == 0

    harness.wait_until(has_saved_login, "the replication check uses its connection again")


def until_probed_in_one_backend(server: harness.Server) -> int:
    """Waits until three probes in a row have run in the same backend, and returns its process ID."""
    mark = server.log.mark()

    def backend() -> int | None:
        pids = re.findall(rf"^(\d+)\|.* statement: {re.escape(PROBE)}$", server.log.since(mark), re.MULTILINE)[-3:]
        return int(pids[0]) if len(pids) == 3 and len(set(pids)) == 1 else None

    return harness.wait_until(backend, "the replication check keeps its backend")


def check_idle_site(options: str, *periodic_queries: str) -> None:
    with harness.Cluster(2) as cluster:
        prepare_for_init(cluster)
        (cluster.installed / "pcp_health_check_stats").symlink_to("pgtorii")
        for server in cluster.servers:
            log_connections(server)
        user = UnprivilegedUser(cluster)
        run_init(user, options)
        pcp_port = re.search(r"pcp_port = (\d+)", (user.home / "pgpool.conf").read_text())[1]

        def count_checks(node: int) -> int:
            report = user.run(f"pcp_health_check_stats -h localhost -p {pcp_port} -U admin -w -v -n {node}",
                              PCPPASSFILE=str(user.home / "pcppass"))
            return int(re.search(r"Total Count\s*: (\d+)", report)[1])

        def measure() -> tuple[list[int], list[int], list[int]]:
            before = [count_checks(node) for node in range(3)]
            marks = [server.log.mark() for server in cluster.servers]
            harness.wait_until(lambda: count_logins(cluster.primary, marks[0], "pgtorii") >= 14, "checks have run")
            logins = [count_logins(server, mark) for server, mark in zip(cluster.servers, marks, strict=True)]
            return marks, logins, [count_checks(node) - before[node] for node in range(3)]

        with user.running_proxy() as log:
            # At first, settings are read and changed, and copies of slots are advanced.
            for _ in range(4):
                marks, logins, checks = measure()
                # One login may belong to a check that is still running, and one to a busy machine.
                if is_quiet := all(made <= due + 2 for made, due in zip(logins, checks, strict=True)):
                    break
            assert is_quiet, (logins, checks)
            assert count_probes(cluster.standbys[0], marks[1]) >= checks[1] // 2 - 2
            until_probed_in_one_backend(cluster.standbys[0])
            for query in periodic_queries:
                assert cluster.primary.statements(marks[0], query), query
            assert "WARNING:  problem" not in log.since()


def test_an_idle_site_logs_in_once_for_each_health_check():
    check_idle_site("", "secret_of")


def test_an_idle_site_with_a_role_for_failover_does_so_too():
    check_idle_site("--synchronous", "secret_of", "pg_file_settings WHERE error", "max_replication_slots")


def test_what_rejects_the_user_of_the_replication_check_is_noticed_at_the_next_check(cluster):
    server, problem = cluster.primary, ("sr_check_login_failed", 0)

    def expect_problem(words: str) -> None:
        mark = server.log.mark()
        found = harness.wait_until(lambda: current_problems(rest).get(problem), "the login is reported")
        assert words in found["detail"] and count_probes(server, mark) <= 3, found

    with Gate(cluster, **web.ACCESS, **TWO_USERS) as gate:
        rest = Web(gate)
        for do, undo, words in (("PASSWORD 'other'", "PASSWORD 'secret'", "password authentication failed"),
                                ("NOLOGIN", "LOGIN", "not permitted to log in")):
            until_probed_without_login(server, "chief")
            with temporary_change(cluster, f"ALTER ROLE chief {do}", f"ALTER ROLE chief {undo}"):
                expect_problem(words)
        until_probed_without_login(server, "chief")
        server.write_hba("host all chief 127.0.0.1/32 reject", *HBA)
        try:
            expect_problem("pg_hba.conf")
        finally:
            server.write_hba(*HBA)
        until_probed_without_login(server, "chief")
        gate.reload(sr_check_password="wrong")
        expect_problem("password authentication failed")
        assert "is down" not in gate.log.since()


def test_the_replication_check_keeps_its_backend_only_while_a_login_gives_the_same_session(cluster):
    server = cluster.primary
    with Gate(cluster, **web.ACCESS, **ONE_USER) as gate:
        rest = Web(gate)
        for do, undo, code in (
                ("ROLE chief PASSWORD 'other'", "ROLE chief PASSWORD 'secret'", "sr_check_login_failed"),
                ("ROLE chief SET default_transaction_read_only = on", "ROLE chief RESET ALL", "primary_read_only")):
            until_probed_in_one_backend(server)
            with temporary_change(cluster, f"ALTER {do}", f"ALTER {undo}"):
                mark = server.log.mark()
                harness.wait_until(lambda code=code: (code, 0) in current_problems(rest), f"{code} is reported")
                assert count_probes(server, mark) <= 3
        for change in ("ALTER ROLE chief SET synchronous_commit = local", "ALTER ROLE chief RESET ALL",
                       "SELECT pg_reload_conf()"):
            pid = until_probed_in_one_backend(server)
            server.run(change)
            mark = server.log.mark()
            harness.wait_until(lambda pid=pid: not server.count_backends(f"pid = {pid}"), "the backend is replaced")
            assert count_probes(server, mark) <= 3, change


def test_a_user_who_cannot_see_its_password_logs_in_for_each_replication_check(cluster):
    with AdminGate(cluster, auto_promote=None, sr_check_user="doctor") as gate:
        mark = cluster.primary.log.mark()
        gate.until_probed(cluster.primary, 4)
        assert count_logins(cluster.primary, mark, "doctor") >= 3
        assert "permission denied" not in cluster.primary.log.since(mark)


def test_the_replication_check_follows_its_address_to_another_server():
    """The old server keeps running, and so does the connection to it."""
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        old, new = cluster.servers
        new.write_hba(*HBA)
        port = harness.hold_port()
        unlisted = {f"backend_{name}1": None for name in ("hostname", "port", "weight", "application_name")}
        for users in ({}, TWO_USERS):
            with Relay("127.0.0.1", port, old.port) as relay, \
                    Gate(cluster, weights=(1, 0), waits=False, backend_port0=port, **unlisted, **users):
                until_probed_without_login(old, "chief")
                relay.target = new.port
                marks = old.log.mark(), new.log.mark()
                harness.wait_until(lambda marks=marks: count_probes(new, marks[1]), "the new server is probed")
                assert count_probes(old, marks[0]) <= 3


def stalled_when_idle(pid: int) -> contextlib.ExitStack:
    """A backend that is stopped within a statement can hold a lock that every login needs."""
    def stall() -> contextlib.ExitStack | None:
        with contextlib.ExitStack() as stack:
            stack.enter_context(harness.stalled(pid))
            harness.wait_until(lambda: harness.state_of(pid) == "T", "the backend has stopped")
            title = Path(f"/proc/{pid}/cmdline").read_text().rstrip("\0 ")
            return stack.pop_all() if title.endswith(" idle") else None

    return harness.wait_until(stall, "the backend is stopped between statements")


def test_a_hung_connection_of_the_replication_check_is_replaced_without_a_failure(cluster):
    server = cluster.primary
    for users in (TWO_USERS, ONE_USER):
        with AdminGate(cluster, auto_promote=None, **users) as gate:
            with stalled_when_idle(until_probed_in_one_backend(server)):
                gate.until_probed(server)
            assert not re.search("is down|failed|could not", gate.log.since()), gate.log.since()


def test_auth_query_neither_holds_up_the_checks_nor_changes_their_session(cluster):
    query = "SELECT * FROM secrets WHERE name = $1 UNION ALL SELECT set_config('role', 'doctor', false), NULL"
    server = cluster.primary
    with AdminGate(cluster, auto_promote=None, auth_query=query) as gate, server.session() as locker:
        mark = server.log.mark()
        harness.wait_until(lambda: len(server.statements(mark, "FROM secrets")) >= 4, "auth_query is tested")
        assert not current_problems(Web(gate)), "doctor lacks pg_monitor"
        locker.run("BEGIN; LOCK secrets")
        server.wait_for_backends("wait_event_type = 'Lock'")
        gate.until_probed(server)
        assert "is down" not in gate.log.since()
