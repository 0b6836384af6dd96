"""pgtorii check and init: what one failure would do to the cluster, and what the stored state forbids."""

import contextlib
import copy
import re
import shutil
import subprocess

import harness
from certificates import Authority
from gate import Gate
from hosts import HostedCluster, Lan
from mounts import mounted
from scenario import kill, scenario, stop_streaming, stream_from, wait_for_sender
from test_doctor import Doctor

STANDBYS = 2
TEST_LIMIT = 180  # seconds
SYNC_ANY = "ANY 1 (primary, standby1, standby2)"


def prepare(cluster):
    cluster.run("CREATE ROLE monitor LOGIN IN ROLE pg_monitor")


def expect_findings(servers: list, *patterns: str, **settings) -> None:
    """Runs `pgtorii check`. Each pattern must match one error or warning, and there must be no other."""
    lines = [each for each in Doctor(*servers, **{"auto_promote": "on", **settings}).lines if ": notice: " not in each]
    assert len(lines) == len(patterns), lines
    for pattern in patterns:
        assert any(re.search(pattern, each) for each in lines), (pattern, lines)


@contextlib.contextmanager
def temporary_setting(servers: list, name: str, value: str):
    before = [each.one(f"SHOW {name}") for each in servers]
    for server in servers:
        server.set(name, value)
    try:
        yield
    finally:
        for server, old in zip(servers, before, strict=True):
            server.set(name, old)


def wait_for_receivers(server: harness.Server, names: str, condition: str = "sync_state <> 'async'") -> None:
    query = ("SELECT string_agg(application_name, ' ' ORDER BY application_name) FROM pg_stat_replication"
             f" WHERE {condition}")
    harness.wait_until(lambda: server.one(query) == names, f"{names} stream from {server.name}")


def test_check_warns_if_one_failure_would_block_commits(cluster):
    primary, first, second = servers = cluster.servers
    with temporary_setting(servers, "synchronous_standby_names", "standby1"):
        wait_for_receivers(primary, "standby1")
        expect_findings(servers, '^node 0 .*commits will wait if standby "standby1" fails.*synchronous_mode',
                        "^node 1 .*after a failover to this node, commits will wait.*synchronous_mode")
        expect_findings(servers, synchronous_mode="on")
    with temporary_setting(servers, "synchronous_standby_names", SYNC_ANY):
        wait_for_receivers(primary, "standby1 standby2")
        expect_findings(servers)
        for name, value in (("max_standby_streaming_delay", "-1"), ("recovery_min_apply_delay", "1h")):
            with temporary_setting([second], name, value):
                expect_findings(servers, f"^node 1 .*commits will wait while {name}.* node 2.*synchronous_mode")
        stream_from(second, first.port)
        wait_for_receivers(primary, "standby1")
        expect_findings(servers, '^node 0 .*commits will wait if standby "standby1" fails')
        stream_from(second, primary.port)


def test_check_warns_if_only_the_primary_has_synchronous_standby_names(cluster):
    with temporary_setting([cluster.primary], "synchronous_standby_names", SYNC_ANY):
        wait_for_receivers(cluster.primary, "standby1 standby2")
        expect_findings(cluster.servers, *(f"^node {node} .*will be asynchronous.*synchronous_mode" for node in (1, 2)))


def test_check_warns_of_synchronous_standbys_that_are_not_backends(cluster):
    servers = cluster.servers
    with temporary_setting(servers, "synchronous_standby_names", SYNC_ANY):
        wait_for_receivers(cluster.primary, "standby1 standby2")
        for name in ("other", ""):
            expect_findings(servers,
                            'no standby will be promoted.*"primary" is not a backend.*failover_synchronous_guard = off',
                            backend_application_name0=name)
        expect_findings(servers, "can lose synchronous commits.*failover_synchronous_guard = on",
                        backend_application_name0="other", auto_promote="off", failover_command="/bin/true")
        expect_findings(servers, "no standby will be promoted automatically.*cannot be sealed", sr_check_user="monitor",
                        auto_promote="off", failover_command="/bin/true", failover_synchronous_guard="on")
    directory = harness.make_directory()
    with temporary_setting(servers, "synchronous_standby_names", "*"):
        archiver = harness.start_process(
            [cluster.programs / "pg_receivewal", "--synchronous", "-D", directory, "-d",
             f"host=127.0.0.1 port={cluster.primary.port} user=postgres"], directory / "log", as_owner=True)
        wait_for_receivers(cluster.primary, "pg_receivewal standby1 standby2")
        expect_findings(servers, '"pg_receivewal" is not a backend.*synchronous_mode')
        harness.kill_tree(archiver)


def test_check_reports_unmet_requirements_of_synchronous_mode(cluster):
    servers = cluster.servers
    mode = {"synchronous_mode": "on"}
    expect_findings(servers, "error: .*cluster_manager = builtin", cluster_manager="none", auto_promote="off", **mode)
    expect_findings(servers, "error: .*requires automatic failover", auto_promote="off", **mode)
    expect_findings(servers, "error: .*requires a name for node 0", backend_application_name0="", **mode)
    expect_findings(servers, "error: .*nodes 0 and 1 are both named", "^node 0 .*error: .*another WAL receiver",
                    backend_application_name0="Standby1", **mode)
    expect_findings(servers, '^node 2 .*error: .*streams as "standby2"', backend_application_name2="other", **mode)
    expect_findings(servers, "is not a superuser", *(f"^node {node} .*error: .*ALTER SYSTEM" for node in range(3)),
                    sr_check_user="monitor", **mode)
    with temporary_setting(servers[1:2], "synchronous_commit", "remote_write"):
        expect_findings(servers, "^node 1 .*warning: .*synchronous_commit = remote_write", **mode)
    expect_findings(servers[:2], "warning: .*strict, commits will wait", synchronous_mode="strict")


def test_check_reports_a_standby_whose_replication_a_failover_has_disabled(cluster):
    standby = cluster.servers[2]
    with temporary_setting([standby], "primary_conninfo", "pgtorii_sealed=1 " + standby.one("SHOW primary_conninfo")):
        expect_findings(cluster.servers, "^node 2 .*standby is sealed")
    wait_for_sender(standby, cluster.primary.port)


def test_check_reports_inactive_invalid_and_stalling_slots():
    with harness.Cluster(1) as cluster:
        primary, standby = servers = cluster.servers
        for server in servers:
            server.run("SELECT pg_create_physical_replication_slot('old', true)")
        expect_findings(servers, *(f'^node {node} .*inactive replication slot "old" retains WAL' for node in (0, 1)))
        for server in servers:
            server.run("SELECT pg_drop_replication_slot('old')")
        if cluster.major >= 17:
            primary.run("SELECT pg_create_physical_replication_slot('idle')")
            with temporary_setting(servers, "synchronized_standby_slots", "idle"):
                expect_findings(servers, '^node 0 .*slots stall.*"idle"', '^node 1 .*slots will stall.*"idle"')
            with temporary_setting([standby], "synchronized_standby_slots", "own"):
                primary.run("SELECT pg_create_physical_replication_slot('own')")
                with temporary_setting([standby], "primary_slot_name", "own"):
                    wait_for_receivers(primary, "standby1", "pid IN (SELECT active_pid FROM pg_replication_slots)"
                                                            " AND flush_lsn IS NOT NULL")
                    expect_findings(servers)
                    expect_findings(servers, '^node 1 .*slots will stall.*"own"', follow_primary_command="/bin/true")
            drop = "SELECT count(pg_drop_replication_slot(slot_name)) FROM pg_replication_slots WHERE NOT active"
            harness.wait_until(lambda: primary.one(f"{drop} AND slot_name = 'own'"), "the slot is dropped")
        primary.run("SELECT pg_create_physical_replication_slot('old', true)")
        primary.set("wal_keep_size", "0")
        primary.set("max_slot_wal_keep_size", "0")

        def is_slot_lost() -> bool:
            primary.run("SELECT pg_logical_emit_message(true, 'test', ''), pg_switch_wal()")
            cluster.run("SELECT pg_logical_emit_message(true, 'test', '')")
            primary.run("CHECKPOINT")
            return primary.one("SELECT wal_status = 'lost' FROM pg_replication_slots WHERE slot_name = 'old'")
        harness.wait_until(is_slot_lost, "the slot is invalid")
        expect_findings(servers, '^node 0 .*slot "old" is invalid.*pg_drop_replication_slot')


def test_check_reports_a_standby_that_is_down_in_pgpool_status(cluster):
    directory = harness.make_directory()
    (directory / "pgpool_status").write_text("up\ndown\nup\n")
    expect_findings(cluster.servers, "^node 1 .*marked down in pgpool_status.*pcp_attach_node 1", work_dir=directory)
    expect_findings(cluster.servers, work_dir=directory, auto_failback="on")


def test_the_state_file_is_compared_with_the_servers():
    with scenario(1) as (servers, gate):
        old, new = servers
        stored = {"work_dir": gate.directory}
        gate.write()
        expect_findings(servers, **stored)
        kill(old)
        gate.until_primary(1)
        gate.stop()
        kill(new)
        old.start()
        expect_findings(servers, "^node 1 .*could not connect",
                        "error: node 0 will not be used as the primary.*former primary.*pcp_promote_node -n 0",
                        **stored)
        kill(old)
        settings = (old.directory / "postgresql.conf").read_text()
        shutil.rmtree(old.directory)
        harness.call(old.cluster.programs / "initdb", "-D", old.directory, "-U", "postgres", "-A", "trust", "--no-sync",
                     log=old.log.path)
        (old.directory / "postgresql.conf").write_text(settings)
        old.start()
        expect_findings(servers, "^node 1 .*could not connect", "error: node 0 will not be .*system identifier.* -D",
                        **stored)
        new.rejoin(old)
        wait_for_sender(new, old.port)
        expect_findings(servers, **stored)


def test_check_reports_a_watchdog_node_without_a_quorum(cluster):
    settings = {"use_watchdog": "on", "wd_authkey": "secret", "waits": False}
    for node in range(3):
        settings |= {f"hostname{node}": "127.0.0.1", f"wd_port{node}": harness.hold_port(),
                     f"pgpool_port{node}": harness.hold_port()}
    with Gate(cluster, files={"pgpool_node_id": "0"}, **settings) as gate:
        command = [Gate.program, "check", "-f", gate.conf, *gate.arguments]
        assert "writes are held without a quorum" in subprocess.check_output(command, text=True)
        with Gate(cluster, files={"pgpool_node_id": "1"}, **settings):
            assert "writes are held" not in subprocess.check_output(command, text=True)


def test_init_writes_names_and_check_rehearses_the_failovers():
    directory, authority, names = harness.make_directory(), Authority(), ["db0", "db1", "db2"]
    lan = Lan("proxy", *names)
    (directory / "hosts").write_text(
        "127.0.0.1 localhost\n" + "".join(f"{lan[name].address} {name}.test {name}\n" for name in names))

    class ClusterOnDefaultPort(HostedCluster):
        def make_server(self, name: str):
            server = super().make_server(name)
            server.port = 5432
            server.parameters = lambda: {"host": server.address, "user": "postgres", "sslmode": "disable"}
            server.cluster = copy.copy(self)
            server.cluster.directory = harness.make_directory()  # Unix sockets with one port would collide
            return server

    with mounted("/etc/hosts", "--bind", directory / "hosts"), lan["proxy"].entered(), \
            ClusterOnDefaultPort(lan, names) as cluster:
        for name, server in zip(names, cluster.servers, strict=True):
            issued = authority.issue(name, f"DNS:{name}")
            server.set("ssl_cert_file", str(issued.certificate))
            server.set("ssl_key_file", str(issued.key))
            server.set("ssl", "on")
        conninfo = f"host=db0 user=postgres sslmode=verify-full sslrootcert={authority.root} sslcert={directory}/none"
        for server in cluster.standbys:
            stop_streaming(server)
            server.set("primary_conninfo", conninfo)
        wait_for_receivers(cluster.primary, "walreceiver walreceiver", "state = 'streaming'")
        advice = subprocess.check_output([Gate.program, "init", "--apply", "-D", directory, "host=db0 user=postgres"],
                                         stderr=subprocess.STDOUT, text=True)
        conf = directory / "pgpool.conf"
        text = conf.read_text()
        assert re.findall(r"backend_hostname\d = '?([\w.]+)", text) == names, text
        for name, host in re.findall(r"application_name=(\w+) in primary_conninfo on (\w+)", advice):
            cluster.servers[names.index(host)].set("primary_conninfo", f"{conninfo} application_name={name}")
        wait_for_receivers(cluster.primary, "server1 server2", "state = 'streaming'")
        cluster.run(re.search(r"ALTER ROLE \w+ SUPERUSER", text)[0])
        text = re.sub(r"(?m)^#(?=\w)", "", text)
        assert "\nsynchronous_mode = on" in text

        def check_conf_text(written: str) -> str:
            conf.write_text(written)
            return subprocess.check_output([Gate.program, "check", "-f", conf], text=True)
        assert "0 errors, 0 warnings" in (report := check_conf_text(text)), report
        report = check_conf_text(re.sub(r"backend_hostname1 = .*", f"backend_hostname1 = '{lan['db1'].address}'", text))
        assert re.findall(r"(?m)^node (\d).*failover to node (\d).*will not follow", report) == [("2", "1")], report
        assert report.count("the certificate of node 1 does not match host name") == 2, report
        assert re.findall(r"(?m)^failover to node (\d) \S+ (ready|at risk)", report) == [
            ("1", "at risk"), ("2", "ready")], report
