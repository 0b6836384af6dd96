"""pgtorii check: whether each standby is ready for promotion, and the time that it takes to detect a failure."""

import contextlib
import re

import harness
from scenario import scenario, wait_for_sender
from test_check_failover import temporary_setting
from test_doctor import Doctor

STANDBYS = 2
REPLICATION_HBA = "host replication repl 127.0.0.1/32 scram-sha-256"
CLIENT_HBA = "host all app,monitor 127.0.0.1/32 trust"


def write_passwords(cluster, *passwords: str) -> None:
    """Writes a password file with one password for each server. An empty password omits the line."""
    path = cluster.directory / "pgpass"
    path.write_text("".join(f"127.0.0.1:{server.port}:replication:repl:{password}\n"
                            for server, password in zip(cluster.servers, passwords, strict=True) if password))


def prepare(cluster):
    cluster.run("SET password_encryption = 'scram-sha-256'; CREATE ROLE repl LOGIN REPLICATION PASSWORD 'right';"
                "CREATE ROLE app LOGIN; CREATE ROLE monitor LOGIN IN ROLE pg_monitor")
    harness.call("install", "-m", "600", "/dev/null", cluster.directory / "pgpass", log=cluster.primary.log.path)
    write_passwords(cluster, "right", "right", "right")
    for server in cluster.servers:
        server.write_hba(REPLICATION_HBA, CLIENT_HBA)
    for server in cluster.standbys:
        server.set("primary_conninfo", f"host=127.0.0.1 port={cluster.primary.port} user=repl sslpassword=hidden"
                                       f" passfile={cluster.directory}/pgpass application_name={server.name}")
    query = "SELECT count(*) FROM pg_stat_replication WHERE usename = 'repl' AND state = 'streaming'"
    harness.wait_until(lambda: cluster.primary.one(query) == 2, "both standbys stream as repl")


def check_candidates(cluster, **settings) -> tuple[list[str], str]:
    """Runs `pgtorii check`. Returns its ratings of nodes 1 and 2 (such as "ready"), and its errors and warnings."""
    doctor = Doctor(*cluster.servers, **{"auto_promote": "on", **settings})
    verdicts = [each.split("): ", 1)[1] for each in doctor.verdicts if each.startswith("failover to")]
    return verdicts, "\n".join(each for each in doctor.lines if ": notice: " not in each)


@contextlib.contextmanager
def temporary_hba(server: harness.Server, *lines: str):
    server.write_hba(*lines)
    try:
        yield
    finally:
        server.write_hba(REPLICATION_HBA, CLIENT_HBA)


def test_a_healthy_cluster_is_ready_and_stays_unchanged(cluster):
    def server_states() -> list:
        return [((each.directory / "postgresql.auto.conf").read_text(), sorted(each.directory.iterdir()),
                 each.one("SELECT (pg_conf_load_time(), pg_is_in_recovery(), count(*)) FROM pg_replication_slots"),
                 each.log.since().count("hidden")) for each in cluster.servers]
    before = server_states()
    assert check_candidates(cluster, passwords="app:any\n") == (["ready", "ready"], "")
    assert server_states() == before


def test_check_reports_servers_that_could_not_stream_from_a_candidate(cluster):
    def expect_node_1_at_risk(cause: str) -> None:
        verdicts, findings = check_candidates(cluster)
        assert verdicts == ["at risk: node 0 cannot become its standby; node 2 will not follow", "ready"], verdicts
        assert re.findall(rf"(?m)^node (\d).*failover to node 1.*{cause}", findings) == ["0", "2"], findings
    with temporary_hba(cluster.servers[1], CLIENT_HBA):
        expect_node_1_at_risk('pg_hba.conf of node 1 allows no replication connection of user "repl"')
    try:
        write_passwords(cluster, "right", "", "right")
        expect_node_1_at_risk(f'no password for user "repl" at 127.0.0.1:{cluster.servers[1].port}.*password file')
        write_passwords(cluster, "right", "wrong", "right")
        expect_node_1_at_risk("its password .* is wrong")
    finally:
        write_passwords(cluster, "right", "right", "right")


def test_check_reports_logins_that_only_a_candidate_rejects(cluster):
    with temporary_hba(cluster.servers[2], REPLICATION_HBA):
        verdicts, findings = check_candidates(cluster, passwords="app:any\n")
        assert verdicts == ["ready", 'at risk: clients cannot log in as "app"'] and "no pg_hba.conf entry" in findings
        assert check_candidates(cluster)[0][1].startswith("no problem found; not verified: client logins")
        verdicts, _ = check_candidates(cluster, auth_user="monitor", auth_query="SELECT $1, NULL")
        assert verdicts[1].startswith('at risk: user "monitor" cannot log in there'), verdicts
        assert check_candidates(cluster, sr_check_user="monitor")[0] == [
            "will fail: sr_check_user is not a superuser", "will fail: sr_check_user cannot connect to it"]


def test_verdicts_reflect_scripts_priorities_and_other_findings(cluster):
    verdicts, _ = check_candidates(cluster, auto_promote="off", failover_command="/bin/true",
                                   backend_failover_priority2=0)
    assert verdicts[0].startswith("no problem found; not verified: failover_command, replication from it"), verdicts
    assert verdicts[1] == "not a candidate: its priority is 0"
    with temporary_setting(cluster.servers[1:2], "synchronous_standby_names", "absent"):
        verdicts, findings = check_candidates(cluster)
        assert verdicts[0].startswith("at risk: see above for node 1") and verdicts[1] == "ready", verdicts
        assert "commits will wait" in findings


def test_check_reports_unsuitable_settings_of_a_candidate():
    with harness.Cluster(1) as cluster:
        primary, standby = cluster.servers
        primary.run("SELECT pg_create_physical_replication_slot('one')")
        for change in ("max_connections = 120", "max_replication_slots = 0", "primary_slot_name = one",
                       "default_transaction_read_only = on"):
            standby.run(f"ALTER SYSTEM SET {change}")
        standby.stop()
        standby.start()
        wait_for_sender(standby, primary.port)
        verdicts, findings = check_candidates(cluster)
        assert verdicts == [
            "at risk: writes will fail; node 0 cannot become its standby; it will lack replication slots"], verdicts
        assert "max_connections = 100 is lower than 120 on node 1" in findings


def test_check_and_the_failover_history_report_the_detection_time():
    limits = {"health_check_period": 1, "health_check_timeout": 2, "connect_timeout": 1000}
    with scenario(1, **limits) as (servers, gate):
        verdicts = Doctor(*servers, **limits).verdicts
        gate.write()
        servers[0].freeze()
        try:
            event = gate.until(lambda: next((each for each in gate.events() if each["outcome"] == "done"), None),
                               "the failover has ended")
        finally:
            servers[0].thaw()
        first = event["steps"][0]
        assert first["name"] == "detecting" and first["seconds"] >= limits["health_check_timeout"], event
        gate.restart()
        gate.until_primary(1)
        with gate.session() as session:
            duration, phases = session.rows("SHOW POOL_FAILOVERS")[0][5:7]
        assert phases.startswith(f"detecting {round(first['seconds'] * 1000)} ms, "), phases
        assert int(duration) == sum(int(each) for each in re.findall(r"\d+", phases))
        assert verdicts == ["failure detection: at most 2 s for a lost host, and 3 s for a hung server"]
