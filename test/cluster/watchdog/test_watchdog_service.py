"""The watchdog with the privileges that packaging/pgtorii.service gives it, and with fewer."""

import re
import shutil
import subprocess
import time
from pathlib import Path

import harness
from gate import Gate
from hosts import HostedCluster, HostedProxy, Lan
from test_watchdog import watchdog_rows, writes
from test_watchdog_hosts import ADDRESS, PORT, HostedTrio

UNIT_FILE = Path(__file__).resolve().parents[3] / "packaging/pgtorii.service"
PACKAGED_UNIT = dict(re.findall(r"^(\w+)=(.*)$", UNIT_FILE.read_text().split("[Service]")[1], re.MULTILINE))
# Most restrictions of systemd.exec(5) imply NoNewPrivileges, so the test assumes that any unlisted directive does.
UNRESTRICTING_DIRECTIVES = {"Type", "User", "ExecStart", "ExecReload", "KillSignal", "TimeoutStopSec", "Restart",
                            "WantedBy",
                            "LimitNOFILE", "RuntimeDirectory", "StateDirectory", "LogsDirectory", "AmbientCapabilities",
                            "ProtectSystem", "ProtectControlGroups", "PrivateTmp", "KillMode"}
HARDENED_UNIT = {**PACKAGED_UNIT, "NoNewPrivileges": "yes"}
UNPRIVILEGED_UNIT = {**HARDENED_UNIT, "AmbientCapabilities": ""}
IP_COMMANDS = {"if_up_cmd": "ip addr add $_IP_$/24 dev eth0 label eth0:0",
               "if_down_cmd": "ip addr del $_IP_$/24 dev eth0"}


def as_service(unit: dict) -> list[str]:
    """The start of a command line that runs a program as systemd would."""
    names = unit.get("AmbientCapabilities", "").lower().split()
    capabilities = ",".join(["-all", *(name.replace("cap_", "+") for name in names)])
    return ["setpriv", f"--reuid={unit['User']}", f"--regid={unit['User']}", "--init-groups", "--pdeathsig=keep",
            f"--inh-caps={capabilities}", f"--ambient-caps={capabilities}",
            *(["--no-new-privs"] if set(unit) - UNRESTRICTING_DIRECTIVES else [])]


class ServiceProxy(HostedProxy):
    """A pgtorii with the user and privileges of `unit`, which holds the [Service] directives of a systemd unit."""

    def __init__(self, *arguments, unit: dict = PACKAGED_UNIT, **settings):
        self.unit = unit
        super().__init__(*arguments, **settings)

    def launcher(self) -> list:
        copy = self.directory / "pgtorii"  # the build tree may be unreadable for the service's user
        if not copy.exists():
            shutil.copy(self.program, copy)
        for path in self.directory.iterdir():
            shutil.chown(path, self.unit["User"])
        return [*as_service(self.unit), copy]

    def check(self) -> str:
        """Returns the output of `pgtorii check`, run as root if the service is up, else with its privileges."""
        program = [self.program] if self.process.poll() is None else self.launcher()
        with self.entered():
            return subprocess.run([*program, "check", "-f", self.conf, *self.arguments], capture_output=True,
                                  text=True, timeout=harness.WAIT_LIMIT).stdout


class ServiceWatchdog(HostedTrio):
    def make_proxy(self, number: int, cluster: harness.Cluster, **settings) -> Gate:
        return ServiceProxy(self.hosts[number], cluster, **settings)


def single_node_watchdog(cluster: HostedCluster, **settings) -> ServiceProxy:
    """A watchdog of one node, which leads at once."""
    host = cluster.lan["gate0"]
    return ServiceProxy(host, cluster, waits=False, files={"pgpool_node_id": "0"}, use_watchdog="on",
                        wd_authkey="secret", hostname0=host.address, wd_port0=9000, pgpool_port0=PORT, port=PORT,
                        **{"delegate_ip": ADDRESS, **settings})


def make_cluster() -> HostedCluster:
    return HostedCluster(Lan("gate0", "gate1", "gate2", "server0", "client"), ["server0"])


def prepare(cluster: HostedCluster) -> None:
    cluster.run("CREATE TABLE t (i int)")


def test_the_service_sets_and_announces_the_virtual_ip_and_can_ping(cluster):
    client = cluster.lan["client"]
    for unit, commands in ((PACKAGED_UNIT, IP_COMMANDS), (PACKAGED_UNIT, {}), (HARDENED_UNIT, {})):
        client.ip("neighbour", "replace", ADDRESS, "lladdr", "02:00:00:00:00:01", "dev", "eth0", "nud", "stale")
        with single_node_watchdog(cluster, unit=unit, trusted_servers="127.0.0.1",
                                  wd_escalation_command="ping -q -c1 127.0.0.1", **commands) as gate:
            gate.log.wait_for("successfully acquired the delegate IP")
            assert "watchdog escalation successful" in gate.log.since()
            harness.wait_until(lambda: client.cached_mac(ADDRESS) == gate.host.mac(), "the client has the MAC")
            assert ": 0 errors" in gate.check(), gate.check()


def test_the_service_leaves_sudo_and_tmp_usable(cluster):
    status = cluster.lan["gate0"].run(*as_service(PACKAGED_UNIT), "cat", "/proc/self/status")
    assert "NoNewPrivs:\t0" in status
    assert "PrivateTmp" not in PACKAGED_UNIT and PACKAGED_UNIT.get("ProtectSystem") != "strict"


def test_check_reports_what_cannot_work(cluster):
    sudo = harness.make_directory() / "sudo"
    sudo.touch(mode=0o755)
    with single_node_watchdog(cluster, unit=UNPRIVILEGED_UNIT, trusted_servers="127.0.0.1",
                              failback_command=f"{sudo} true", **IP_COMMANDS) as gate:
        running = gate.check()
        gate.stop()
        for report in (running, gate.check()):
            for words in ("lacks CAP_NET_ADMIN", "lacks CAP_NET_RAW", "trusted_server_command cannot be run: ping",
                          "failback_command cannot be run: sudo"):
                assert words in report, report
        gate.unit = PACKAGED_UNIT
        assert ": 0 errors" in gate.check(), gate.check()
        gate.write_conf(work_dir="/tmp", wd_escalation_command="/no/such/script",
                        **{name: text.replace("eth0", "eth7") for name, text in IP_COMMANDS.items()})
        report = gate.check()
        for words in ("interface eth7", "work_dir is /tmp", "wd_escalation_command cannot be run"):
            assert words in report, report


def test_an_ipv6_virtual_ip_is_not_the_source_of_outgoing_connections(cluster):
    with single_node_watchdog(cluster, delegate_ip="fd07::100", if_up_cmd="ip -6 addr add $_IP_$/64 dev eth0",
                              if_down_cmd="ip -6 addr del $_IP_$/64 dev eth0") as gate:
        gate.log.wait_for("successfully acquired the delegate IP")
        assert gate.host.ip("-6", "route", "get", "fd07::4")[0]["prefsrc"] == "fd07::1"
        with cluster.lan["client"].entered(), harness.Session(**gate.parameters(host="fd07::100")) as own:
            assert own.one("SELECT 1") == 1
        with harness.stalled(gate.process.pid):
            harness.wait_until(lambda: not gate.host.has("fd07::100"), "it still expires with the lease", 6)


def test_leaders_that_cannot_set_the_virtual_ip_step_down_except_the_last(cluster):
    with ServiceWatchdog(cluster.lan, cluster, unit=UNPRIVILEGED_UNIT, wd_heartbeat_deadtime=4, **IP_COMMANDS) as trio:
        def times_elected() -> list[int]:
            return [gate.log.since().count("Starting escalation process") for gate in trio.gates]
        first = trio.wait_for_leader()
        writes(first, 1)
        with first.session() as busy:
            busy.run("BEGIN")
            busy.run("INSERT INTO t VALUES (2)")
            harness.wait_until(lambda: all(times_elected()), "each node has tried")
            last = trio.wait_for_leader()
            time.sleep(5)  # longer than a leader tries to set the virtual IP before it steps down
            assert times_elected() == [1, 1, 1] and "de-escalation started" not in last.log.since()
            assert busy.run("COMMIT") == "COMMIT"
        assert "it could not set the virtual IP" in first.log.since()
        for gate in trio.gates:
            harness.wait_until(lambda: gate.log.since().count("problem virtual_ip_missing") % 2,
                               "the problem has appeared, and is not resolved")
        assert "exit code" in str(watchdog_rows(last)[0])
        first.stop()
        first.unit = PACKAGED_UNIT
        first.start(waits=False)
        harness.wait_until(lambda: first.host.has(ADDRESS), "the repaired node takes over")
