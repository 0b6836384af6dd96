"""`status` tells whether a failover would work, and what a promotion would expose. Each remedy is followed."""

import json
import re
import signal
import subprocess

import breakages
import harness
import pcp
from breakages import check_report
from gate import Gate
from test_promotion import FAST_FAILOVER, primary_node_id
from test_watchdog import Trio
from web import Web

CHECKS = {**FAST_FAILOVER, "health_check_period": 1, "sr_check_period": 1}


def status(gate: Gate) -> dict:
    return json.loads(breakages.status(gate, "--json").stdout)


def wait_for(gate: Gate, key: str, code: str, containing: str = "") -> dict:
    def find() -> dict | None:
        return next((each for each in status(gate)[key] if each["code"] == code and containing in each["detail"]), None)
    return harness.wait_until(find, f"{code} is among the {key}")


def wait_until_gone(gate: Gate, key: str, code: str) -> None:
    harness.wait_until(lambda: code not in [each["code"] for each in status(gate)[key]], f"{code} is gone")


def restart(server: harness.Server) -> None:
    server.stop()
    server.start()


def list_synchronous(cluster: harness.Cluster, setting: str) -> None:
    for server in cluster.servers:
        server.set("synchronous_standby_names", setting)


def test_a_primary_without_a_name_is_reported_until_it_gets_one():
    with harness.Cluster(2) as cluster:
        list_synchronous(cluster, "ANY 1 (former, standby1, standby2)")
        with Gate(cluster, **CHECKS, **{f"backend_application_name{node}": None for node in range(3)}) as gate:
            hint = wait_for(gate, "problems", "no_failover_candidate", '"former"')["hint"]
            assert breakages.status(gate).returncode == 1
            assert len(re.findall(r"failover to node .*: will fail: ", check_report(gate))) == 2
            name, value = re.search(r"(backend_application_name\d) = '(\w+)'", hint).groups()
            gate.reload(**{name: value})
            harness.wait_until(lambda: breakages.status(gate).returncode == 0, "there is no problem")
            assert "will fail" not in check_report(gate)
            cluster.primary.stop(signal.SIGKILL)
            harness.wait_until(lambda: primary_node_id(gate) > 0, "a standby is promoted")


def test_a_stopped_synchronous_standby_is_reported_to_block_the_failover():
    with harness.Cluster(2) as cluster:
        list_synchronous(cluster, "ANY 1 (standby1, standby2)")
        with Gate(cluster, **CHECKS) as gate:
            cluster.servers[2].stop()
            wait_for(gate, "problems", "no_failover_candidate", "cannot be checked: node 2")
            cluster.primary.set("synchronous_standby_names", "standby1")
            wait_until_gone(gate, "problems", "no_failover_candidate")
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for("primary node is 1", alive=gate.process)


def test_a_standby_that_receives_too_slowly_is_no_candidate():
    with harness.Cluster(1) as cluster, Gate(cluster, **CHECKS) as gate:
        with harness.stalled(cluster.primary.one("SELECT pid FROM pg_stat_replication")):
            cluster.primary.run("CREATE TABLE t AS SELECT generate_series(1, 100000)")
            wait_for(gate, "problems", "no_failover_candidate", "failover_max_lag")
        wait_until_gone(gate, "problems", "no_failover_candidate")


def test_defaults_of_a_role_are_no_difference_between_servers():
    with harness.Cluster(1) as cluster:
        cluster.primary.set("random_page_cost", "1.5")
        with Gate(cluster, **CHECKS) as gate:
            wait_for(gate, "notices", "parameters_differ", "random_page_cost")
            cluster.run("ALTER ROLE ALL SET work_mem = '77MB'")
            cluster.primary.set("random_page_cost", "2.5")
            assert "work_mem" not in wait_for(gate, "notices", "parameters_differ", "2.5")["detail"]


def test_replay_that_pauses_for_a_lower_setting_is_not_to_be_resumed():
    with harness.Cluster(1) as cluster:
        if cluster.major < 14:
            raise harness.NotApplicable("such a standby shuts down before PostgreSQL 14")
        cluster.primary.run("ALTER SYSTEM SET max_connections = 777")
        restart(cluster.primary)
        with Gate(cluster, **CHECKS) as gate:
            assert "pg_wal_replay_resume" not in wait_for(gate, "problems", "replay_paused", "lower than 777")["hint"]
            cluster.standbys[0].run("ALTER SYSTEM SET max_connections = 777")
            restart(cluster.standbys[0])
            harness.wait_until(lambda: breakages.status(gate).returncode == 0, "there is no problem")


def test_differences_between_servers_are_notices():
    with harness.Cluster(1) as cluster:
        primary, standby = cluster.servers

        def archive(server: harness.Server) -> None:
            for setting in ("archive_mode = on", "archive_command = 'true secret'"):
                server.run(f"ALTER SYSTEM SET {setting}")
            restart(server)

        archive(primary)
        primary.write_hba("host all app 127.0.0.1/32 scram-sha-256")
        for name, value in (("work_mem", "77MB"), ("random_page_cost", "1.5"), ("ssl_passphrase_command", "secret")):
            primary.set(name, value)
        with Gate(cluster, files={"pcp.conf": pcp.CONF}, **CHECKS) as gate:
            for code in ("archiving_differs", "hba_differs"):
                assert wait_for(gate, "notices", code)["node"] == 1
            wait_for(gate, "notices", "parameters_differ", "work_mem is the default, but 77MB on the primary")
            harness.wait_until(lambda: breakages.status(gate).returncode == 0, "there is no problem")
            shown = breakages.status(gate).stdout
            assert "[archiving_differs]" in shown and "secret" not in shown
            assert "notice: after a promotion of this node, no WAL will be archived" in check_report(gate)
            rest = Web(gate)
            assert not rest.get("/api/overview").json["degraded"]
            metrics = rest.get("/metrics").text
            assert 'pgtorii_notice{code="hba_differs"' in metrics and "pgtorii_problem{" not in metrics

            standby.set("work_mem", "77MB")
            gate.reload(muted_notices="parameters_differ:random_page_cost, parameters_differ:ssl_passphrase_command")
            wait_until_gone(gate, "notices", "parameters_differ")
            standby.write_hba("host all app 127.0.0.1/32 scram-sha-256")
            wait_until_gone(gate, "notices", "hba_differs")
            archive(standby)
            gate.reload(muted_notices="parameters_differ, rewind_impossible")
            standby.set("wal_log_hints", "off")
            harness.wait_until(lambda: breakages.status(gate).returncode == 0 and not status(gate)["notices"],
                               "no notice is left")


def test_settings_that_hinder_a_standby_are_reported():
    with harness.Cluster(1) as cluster:
        standby = cluster.standbys[0]
        standby.set("default_transaction_read_only", "on")
        standby.run("ALTER SYSTEM SET recovery_target_timeline = 'current'")
        option = "--primary_conninfo=" + standby.one("SHOW primary_conninfo")
        standby.stop()
        standby.process = harness.start_process([cluster.programs / "postgres", "-D", standby.directory, "-p",
                                                 standby.port, "-k", cluster.directory, option], standby.log.path,
                                                as_owner=True)
        standby.wait_until_accepting()
        with Gate(cluster, **CHECKS) as gate:
            wait_for(gate, "problems", "standby_cannot_be_sealed")
            wait_for(gate, "notices", "standby_cannot_follow")
            wait_for(gate, "notices", "parameters_differ", "default_transaction_read_only is on")
            assert "at risk: it cannot be sealed" in check_report(gate)
            gate.reload(muted_notices="Parameters_Differ:DEFAULT_transaction_read_only")
            wait_until_gone(gate, "notices", "parameters_differ")
            standby.run("ALTER SYSTEM SET recovery_target_timeline = 'latest'")
            restart(standby)
            wait_until_gone(gate, "notices", "standby_cannot_follow")
            harness.wait_until(lambda: breakages.status(gate).returncode == 0, "there is no problem")


def test_a_server_that_cannot_alter_its_settings_is_reported():
    with harness.Cluster(1) as cluster:
        files = [each.directory / "postgresql.auto.conf" for each in cluster.servers]
        with Gate(cluster, synchronous_mode="on", **CHECKS) as gate:
            harness.wait_until(lambda: cluster.primary.one("SHOW synchronous_standby_names"), "the standby is listed")
            for file, server in zip(files, cluster.servers, strict=True):
                file.chmod(0o400)
                server.run("SELECT pg_reload_conf()")
            assert wait_for(gate, "problems", "standby_cannot_be_sealed", "not writable")["node"] == 1
            assert "cannot replace" in wait_for(gate, "notices", "synchronous_mode_hindered")["message"]
            assert "at risk: it cannot be sealed" in check_report(gate)
            for file in files:
                file.chmod(0o600)
            wait_until_gone(gate, "notices", "synchronous_mode_hindered")
            harness.wait_until(lambda: breakages.status(gate).returncode == 0, "there is no problem")
            cluster.primary.stop(signal.SIGKILL)
            harness.wait_until(lambda: primary_node_id(gate) == 1, "the standby is promoted")


def test_the_warnings_of_check_about_a_failover_are_notices():
    with harness.Cluster(2) as cluster:
        first, second = cluster.standbys
        list_synchronous(cluster, "ANY 1 (primary, standby1, standby2)")
        first.set("synchronous_standby_names", "ANY 2 (primary, standby1, standby2)")
        second.set("synchronous_standby_names", "")
        second.set("default_transaction_read_only", "on")
        with Gate(cluster, muted_notices="commit_can_wait", **CHECKS) as gate:
            codes = {"commits_can_wait": 1, "commits_unprotected": 2, "promotion_at_risk": 2}
            notices = [wait_for(gate, "notices", code) for code in codes]
            assert [each["node"] for each in notices] == list(codes.values())
            assert breakages.status(gate).returncode == 0
            report = check_report(gate)
            for each in notices:
                assert f"warning: {each['message'].partition('): ')[2]}: {each['detail']}" in report
            assert '"commit_can_wait" in muted_notices is not the code of a notice' in report
            list_synchronous(cluster, "ANY 1 (primary, standby1, standby2)")
            second.set("default_transaction_read_only", "off")
            for code in codes:
                wait_until_gone(gate, "notices", code)


def test_a_server_that_could_not_be_rewound_is_a_notice():
    with harness.Cluster(1) as cluster, Gate(cluster, **CHECKS) as gate:
        for server in cluster.servers:
            server.set("wal_keep_size", "0")
        wait_for(gate, "notices", "rewind_impossible", "keeps no WAL")
        for server in cluster.servers:
            server.set("wal_keep_size", "1GB")
        harness.wait_until(lambda: "keeps no WAL" not in breakages.status(gate).stdout, "the notice is gone")


def test_an_unguarded_failover_command_is_a_notice():
    with harness.Cluster(1) as cluster:
        list_synchronous(cluster, "standby1")
        with Gate(cluster, failover_command="true") as gate:
            wait_for(gate, "notices", "failover_unguarded")
            assert "failover_command can lose synchronous commits" in check_report(gate)
            gate.reload(failover_synchronous_guard="on")
            wait_until_gone(gate, "notices", "failover_unguarded")


def test_little_disk_space_is_a_notice():
    directory = harness.make_directory()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=10m", "none", directory], check=False).returncode != 0:
        raise harness.Skip("a file system cannot be mounted")
    try:
        (directory / "ballast").write_bytes(bytes(9_800_000))
        with harness.Cluster(0) as cluster, Gate(cluster, work_dir=directory) as gate:
            wait_for(gate, "notices", "disk_space_low")
            (directory / "ballast").unlink()
            wait_until_gone(gate, "notices", "disk_space_low")
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


def test_a_setting_that_a_reload_changes_on_one_watchdog_node_is_a_notice():
    with harness.Cluster(1) as cluster, Trio(cluster) as trio:
        leader = trio.wait_for_leader()
        leader.reload(auto_promote="off")
        for gate in trio.gates:
            wait_for(gate, "notices", "watchdog_settings_differ", "auto_promote")
        leader.reload(auto_promote="on")
        for gate in trio.gates:
            wait_until_gone(gate, "notices", "watchdog_settings_differ")
