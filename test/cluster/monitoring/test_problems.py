"""The list of current problems: a fault appears with its cause and remedy, and disappears when it is repaired."""

import contextlib
import json

import psycopg2

import breakages
import certificates
import harness
import pcp
import web
from breakages import check_report
from gate import Gate
from test_promotion import FAST_FAILOVER
from test_watchdog import Trio
from web import Web

STANDBYS = 1
MONITOR_ROLE = {"auth_query": "SELECT * FROM secret_of($1)", "auth_delay": 0,
                **{f"{use}_{part}": value for use in ("sr_check", "health_check", "auth")
                   for part, value in (("user", "pgtorii"), ("password", "own"))}}
LOGIN_PROBLEMS = {(f"{use}_login_failed", node) for use in ("sr_check", "health_check") for node in (0, 1)} | {
    ("auth_user_login_failed", 0)}


def prepare(cluster):
    cluster.run("""
        CREATE ROLE pgtorii LOGIN PASSWORD 'own' IN ROLE pg_monitor;
        CREATE ROLE repl LOGIN REPLICATION PASSWORD 'stream';
        CREATE ROLE app LOGIN PASSWORD 'app';
        CREATE FUNCTION secret_of(wanted text, OUT name text, OUT secret text) LANGUAGE sql SECURITY DEFINER
            AS 'SELECT rolname, rolpassword FROM pg_authid WHERE rolname = wanted'""")
    for server in cluster.servers:
        server.write_hba("host all pgtorii,app 127.0.0.1/32 scram-sha-256",
                         "host replication repl 127.0.0.1/32 scram-sha-256")
    restart_streaming(cluster, cluster.standbys[0], "user=repl password=stream application_name=standby1")


def restart_streaming(cluster, standby: harness.Server, options: str = "user=postgres") -> None:
    old = standby.one("SELECT coalesce(max(pid), 0) FROM pg_stat_wal_receiver")
    standby.set("primary_conninfo", f"host=127.0.0.1 port={cluster.primary.port} {options}")
    streams = f"SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming' AND pid <> {old}"
    harness.wait_until(lambda: standby.one(streams), "the standby streams again")


def current_problems(rest: Web) -> dict[tuple, dict]:
    return {(each["code"], each["node"]): each for each in rest.get("/api/problems").json["problems"]}


def wait_for_problems(rest: Web, *wanted: tuple) -> dict[tuple, dict]:
    """Waits until /api/problems lists exactly these (problem code, node ID) pairs."""
    seen = [{}]

    def matches() -> bool:
        seen[0] = current_problems(rest)
        return set(seen[0]) == set(wanted)
    try:
        harness.wait_until(matches, f"the problems are {wanted}")
    except AssertionError as failure:
        raise AssertionError(f"{failure}, but {seen[0]}") from None
    assert all(each["detail"] and each["hint"] for each in seen[0].values()), seen
    return seen[0]


@contextlib.contextmanager
def temporary_change(cluster, do: str, undo: str):
    cluster.run(do)
    try:
        yield
    finally:
        cluster.run(undo)


def proxy_with_scram(cluster, passwords: str = "") -> Gate:
    files = {"pcp.conf": pcp.CONF, "pool_hba.conf": "host all all all scram-sha-256\n", "pool_passwd": passwords}
    return Gate(cluster, files=files, enable_pool_hba="on", **MONITOR_ROLE)


def can_log_in(gate: Gate) -> bool:
    try:
        return gate.one("SELECT true", user="app", password="app")
    except psycopg2.OperationalError:
        return False


def test_each_breakage_is_on_the_page_in_status_and_in_an_alert(cluster):
    primary, standby = cluster.servers
    from test_status_page import browser, log_in  # needs Selenium, unlike the modules that import this one

    with Trio(cluster, auto_promote="off", **MONITOR_ROLE) as trio, browser() as page:
        gate = trio.wait_for_leader()
        rest = Web(gate)
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        wait_for_problems(rest)
        for breakage in (breakages.rejected_auth_user(primary), breakages.rejected_standby(primary, standby),
                         breakages.lost_watchdog_node(trio.others(gate)[0]), breakages.inactive_slot(primary)):
            with breakage as (code, node):
                harness.wait_until(lambda: code in breakages.codes_on_page(page), f"the page shows {code}")
                problem = current_problems(rest)[code, node]
                shown = breakages.status(gate).stdout
                assert problem["message"] in shown and problem["hint"] in shown, shown
                breakages.assert_alert(rest.get("/metrics").text, code)
                assert rest.get("/api/overview").json["degraded"]
                # `pgtorii check` tries identical credentials only once, as sr_check_user.
                report = check_report(gate)
                assert problem["hint"].replace("auth_password", "sr_check_password") in report, report
            wait_for_problems(rest)
            harness.wait_until(lambda: not breakages.codes_on_page(page), "the page shows no problem")
            assert json.loads(breakages.status(gate, "--json").stdout)["problems"] == []
            breakages.assert_alert(rest.get("/metrics").text, None)
            assert not rest.get("/api/overview").json["degraded"]
        for other in trio.others(gate):
            harness.kill_tree(other.process)
        wait_for_problems(rest, ("watchdog_node_lost", None), ("no_quorum", None), ("no_primary", None))


def test_a_problem_is_listed_after_one_check_and_logged_once(cluster):
    standby = cluster.standbys[0]

    def wait_for_a_whole_check():
        mark = standby.log.mark()
        harness.wait_until(lambda: len(standby.statements(mark, "pg_get_replication_slots")) >= 2, "two checks begin")

    with Gate(cluster, **web.ACCESS) as gate:
        rest = Web(gate)
        with breakages.inactive_slot(standby, "one") as key, breakages.inactive_slot(standby, "two"):
            wait_for_a_whole_check()
            assert set(current_problems(rest)) == {key}
            assert rest.get("/metrics").text.count("\npgtorii_problem{") == 1
        gate.log.wait_for(r"LOG:  problem inactive_slot on node 1 \(one\) is resolved")
        wait_for_problems(rest)
        log = gate.log.since()
        assert log.count("WARNING:  problem") == log.count("is resolved") == 2, log


def test_readyz_fails_only_while_no_client_can_log_in(cluster):
    with proxy_with_scram(cluster) as gate, proxy_with_scram(cluster, "app:TEXTapp\n") as stored, \
            proxy_with_scram(cluster) as busy:
        rest = Web(gate)
        assert can_log_in(busy)  # opens the connection for auth_query, which outlives the password change
        with breakages.rejected_auth_user(cluster.primary):
            harness.wait_until(lambda: rest.get("/readyz").text == "clients cannot log in\n", "/readyz fails")
            for each, is_ready in ((busy, True), (stored, True), (gate, False)):
                problem = wait_for_problems(Web(each), *LOGIN_PROBLEMS)["auth_user_login_failed", 0]
                assert "password authentication failed" in problem["detail"] and "auth_password" in problem["hint"]
                assert (Web(each).get("/readyz").status == 200) == can_log_in(each) == is_ready
            assert rest.get("/api/servers").json["servers"][1]["delay_bytes"] is None
            gate.reload(sr_check_password="changed", health_check_password="changed", auth_password="changed")
            wait_for_problems(rest)
            assert rest.get("/readyz").status == 200 and can_log_in(gate)
    cluster.wait_for_replay()


def test_faults_of_the_pgtorii_role_are_listed(cluster):
    query = {("auth_query_failed", 0)}
    with proxy_with_scram(cluster) as gate:
        rest = Web(gate)
        for do, undo, wanted, words, status in (
                ("ALTER ROLE pgtorii NOLOGIN", "ALTER ROLE pgtorii LOGIN", LOGIN_PROBLEMS, "not permitted to log in",
                 503),
                ("REVOKE ALL ON FUNCTION secret_of FROM PUBLIC", "GRANT ALL ON FUNCTION secret_of TO PUBLIC", query,
                 "permission denied", 503),
                ("ALTER ROLE pgtorii VALID UNTIL '2001-01-01'", "ALTER ROLE pgtorii VALID UNTIL 'infinity'",
                 LOGIN_PROBLEMS,
                 "VALID UNTIL", 503),
                ("ALTER FUNCTION secret_of RENAME TO gone", "ALTER FUNCTION gone RENAME TO secret_of", query,
                 "does not exist", 503),
                ("REVOKE pg_monitor FROM pgtorii", "GRANT pg_monitor TO pgtorii", {("missing_privilege", 0)},
                 "GRANT pg_monitor", 200)):
            with temporary_change(cluster, do, undo):
                assert all(words in each["detail"] + each["hint"] for each in wait_for_problems(rest, *wanted).values())
                harness.wait_until(lambda: rest.get("/readyz").status == status, f"/readyz returns {status}")
        wait_for_problems(rest)


def test_faults_of_replication_and_failover_are_listed():
    with harness.Cluster(1) as cluster, \
            Gate(cluster, **web.ACCESS, **FAST_FAILOVER, delay_threshold=100_000, fence_command="false") as gate:
        primary, standby = cluster.servers
        rest = Web(gate)
        standby.pause_replay()
        primary.run("CREATE TABLE filler AS SELECT generate_series(1, 10000)")
        primary.set("synchronous_standby_names", "absent")
        rest.post("/api/failover/pause")
        wait_for_problems(rest, ("replay_paused", 1), ("replication_lag", 1), ("failover_paused", None),
                          ("synchronous_standby_missing", None))
        standby.run("SELECT pg_wal_replay_resume()")
        primary.set("synchronous_standby_names", "")
        rest.post("/api/failover/resume")
        rest.post("/api/servers/1/detach")
        wait_for_problems(rest, ("node_detached", 1), ("no_failover_candidate", None))
        rest.post("/api/servers/1/attach")
        wait_for_problems(rest)
        primary.stop()
        wait_for_problems(rest, ("node_down", 0), ("no_primary", None), ("failover_blocked", None))


def test_faults_of_the_configuration_are_listed(cluster):
    authority = certificates.Authority()
    old, new = authority.issue("old", expired=True), authority.issue("new")
    with Gate(cluster, **web.ACCESS, ssl="on", ssl_cert=old.certificate, ssl_key=old.key) as gate:
        rest = Web(gate)
        assert wait_for_problems(
            rest, ("certificate_expired", None))["certificate_expired", None]["detail"] in check_report(gate)
        gate.reload(ssl_cert=new.certificate, ssl_key=new.key)
        wait_for_problems(rest)
        for name, value, code in (("pool_mode", "transation", "reload_rejected"),
                                  ("worker_threads", 7, "restart_required")):
            gate.write_conf(**{name: value})
            rest.post("/api/reload")
            assert name in wait_for_problems(rest, (code, None))[code, None]["detail"]
            gate.reload(**{name: None})
            wait_for_problems(rest)


def test_replication_state_is_shown_for_standbys_with_default_names():
    unnamed = {f"backend_application_name{node}": None for node in range(3)}
    with harness.Cluster(2) as cluster:
        for standby in cluster.standbys:
            restart_streaming(cluster, standby)
        with Gate(cluster, **web.ACCESS, **unnamed) as gate:
            cluster.standbys[1].set("primary_conninfo", "")
            harness.wait_until(lambda: [each["replication_state"] for each in gate.nodes()] == ["", "streaming", ""],
                               "one standby streams")
            rest = Web(gate)
            servers = rest.get("/api/servers").json["servers"]
            assert [(each["upstream"], each["streaming"], each["synchronous"]) for each in servers] == [
                (None, None, False), (0, True, False), (None, False, False)]
            assert [each["name"] for each in servers] == [f"127.0.0.1:{each.port}" for each in cluster.servers]
            cluster.primary.set("synchronous_standby_names", "*")
            harness.wait_until(lambda: [each["synchronous"] for each in rest.get("/api/servers").json["servers"]]
                               == [False, True, False], "node 1 is synchronous")


def test_the_former_primary_is_listed_as_a_problem_until_it_rejoins():
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS, **FAST_FAILOVER) as gate:
        old, new = cluster.servers
        rest = Web(gate)
        with breakages.inactive_slot(old) as slot:
            assert rest.post("/api/servers/1/promote").status == 200
            report = check_report(gate)
            assert "Stop PostgreSQL on node 0, and run pgtorii rejoin" in report and "split brain" not in report, report
            assert 'slot "forgotten" retains WAL' in report, report
            wait_for_problems(rest, slot, ("former_primary", 0), ("no_failover_candidate", None))
        old.stop()
        found = wait_for_problems(rest, ("node_down", 0), ("no_failover_candidate", None))
        assert "pgtorii rejoin" in found["node_down", 0]["hint"]

        def first_node_state() -> list:
            return [rest.get("/api/servers").json["servers"][0][key] for key in ("reason", "role", "delay_bytes")]
        harness.wait_until(lambda: first_node_state() == ["unreachable", "unknown", None],
                           "node 0 is shown as unreachable")
        old.rejoin(new)
        wait_for_problems(rest)


def test_a_read_only_primary_and_rules_that_reject_all_clients_are_listed(cluster):
    with proxy_with_scram(cluster) as gate:
        rest = Web(gate)
        cluster.primary.set("default_transaction_read_only", "on")
        try:
            wait_for_problems(rest, ("primary_read_only", 0))
        finally:
            cluster.primary.set("default_transaction_read_only", "off")
        gate.write_files({"pool_hba.conf": "host all app all reject\n"})
        gate.reload()
        wait_for_problems(rest, ("all_clients_rejected", None))
        assert rest.get("/readyz").status == 503


def test_a_typo_in_the_configuration_of_a_standby_is_listed(cluster):
    file = cluster.standbys[0].directory / "postgresql.conf"
    text = file.read_text()
    with Gate(cluster, files={"pcp.conf": pcp.CONF}, auto_promote="on") as gate:
        file.write_text(text + "work_mme = 1\n")
        try:
            (problem,) = wait_for_problems(Web(gate), ("server_configuration_invalid", 1)).values()
            assert "postgresql.conf" in problem["detail"], problem
        finally:
            file.write_text(text)
        wait_for_problems(Web(gate))
