"""pgtorii under a service manager: the systemd unit, the package's scripts and the readiness probe for Kubernetes."""

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import harness
import pcp
from gate import Gate
from hosts import Lan
from machines import Machine
from mounts import mounted
from web import Web

STANDBYS = 1
PACKAGING = Path(__file__).resolve().parents[3] / "packaging"


def write_script(path: Path, text: str) -> Path:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


def test_pgtorii_does_not_start_without_a_configuration_file():
    missing = harness.make_directory() / "pgpool.conf"
    for options in (["-n"], ["-n", "--witness"], []):
        done = subprocess.run([Gate.program, *options, "-f", missing], capture_output=True, text=True,
                              timeout=harness.WAIT_LIMIT)
        assert done.returncode == 3 and f'FATAL:  could not open configuration file "{missing}"' in done.stderr


def test_a_stop_waits_for_a_failover_command_unless_it_is_fast(cluster):
    for is_fast in (False, True):
        directory = harness.make_directory()
        command = f"cd {directory}; touch begun; until [ -e go ]; do sleep 0.05; done; touch done"
        with Gate(cluster, failover_command=command, shutdown_timeout=1, files={"pcp.conf": pcp.CONF}) as gate:
            api = Web(gate)
            api.connection.request("POST", "/api/servers/1/detach", headers={"Authorization": api.login})
            harness.wait_until((directory / "begun").exists, "the command runs")
            gate.process.send_signal(signal.SIGINT)
            gate.log.wait_for("for the failover and its commands to finish", alive=gate.process)
            assert gate.one("SELECT 1") == 1
            assert Web(gate).get("/readyz/instance").text == Web(gate).get("/readyz").text == "stopping\n"
            if is_fast:
                gate.process.send_signal(signal.SIGINT)
            else:
                (directory / "go").touch()
            assert harness.wait_for_end(gate.process) == 0
            assert (directory / "done").exists() != is_fast


def test_commands_do_not_inherit_the_variables_of_systemd(cluster):
    directory = harness.make_directory()
    given = {"NOTIFY_SOCKET": f"{directory}/notify", "WATCHDOG_USEC": "1", "LISTEN_FDNAMES": "a", "LISTEN_ADDRESS": "b"}
    with Gate(cluster, failover_command=f"cd {directory}; env >new; mv new seen", environment=given,
              files={"pcp.conf": pcp.CONF}) as gate:
        Web(gate).post("/api/servers/1/detach")
        harness.wait_until((directory / "seen").exists, "the command has run")
        assert [name for name in given if f"{name}=" in (directory / "seen").read_text()] == ["LISTEN_ADDRESS"]


def test_check_warns_of_a_server_that_a_command_starts(cluster):
    with Gate(cluster) as gate:
        gate.write_conf(restart_command=f"{cluster.programs}/pg_ctl restart -D %D",
                        failover_command=write_script(gate.directory / "failover", 'pg_ctl -D "$1" start'),
                        failback_command="ssh %h pg_ctl start")
        report = subprocess.run([Gate.program, "check", "-f", gate.conf, *gate.arguments], capture_output=True,
                                text=True).stdout
        assert re.findall(r"(\w+) starts PostgreSQL", report) == ["failover_command", "restart_command"], report


def test_a_pod_stays_ready_without_a_primary():
    manifest = (PACKAGING / "kubernetes/pgtorii.yaml").read_text()
    path = re.search(r"readinessProbe:.*?path: ([^,]+)", manifest, re.DOTALL)[1]
    with harness.Cluster(0) as cluster, Gate(cluster, files={"pcp.conf": pcp.CONF}) as gate:
        probe = Web(gate, login=None)
        cluster.primary.stop()
        harness.wait_until(lambda: probe.get("/readyz").status == 503, "the primary is seen as down")
        assert probe.get(path).status == 200
        assert Web(gate).post("/api/watchdog/handover").status == 409
        Web(gate).post("/api/drain")
        assert probe.get(path).status == 503


def test_the_debian_scripts_obey_policy_rc_d():
    if not shutil.which("deb-systemd-invoke"):
        raise harness.Skip("no deb-systemd-invoke here")
    root = harness.make_directory()
    for name in ("usr/sbin", "share/pgtorii", "run/systemd/system", "etc"):
        (root / name).mkdir(parents=True)
    (root / "share/pgtorii/programs").touch()
    write_script(root / "systemctl", f'echo "$@" >>{root}/calls')
    environment = {"PATH": f"{root}:{os.environ['PATH']}", "DPKG_ROOT": root}
    setups = {"postinst": "", "prerm": (PACKAGING / "setup").read_text()}
    with (mounted("/run", "--bind", root / "run"), mounted("/etc", "--bind", root / "etc"),
          mounted("/usr/share", "--bind", root / "share")):
        for policy in (0, 101):
            write_script(root / "usr/sbin/policy-rc.d", f"exit {policy}")
            for script, *arguments in (("postinst", "configure", "0.2.0"), ("prerm", "remove")):
                write_script(root / "share/pgtorii/setup", setups[script])
                (root / "calls").write_text("")
                subprocess.run(["sh", PACKAGING / "debian" / script, *arguments], env=environment, check=True)
                calls = (root / "calls").read_text()
                assert bool(re.search("restart|stop|--now", calls)) == (policy == 0), calls


def test_the_service_needs_its_configuration_and_does_not_kill_a_server_started_by_a_command():
    programs, data = harness.find_server_programs(), "/var/lib/postgresql/data"
    if not programs.is_relative_to("/usr"):  # the simulated machine may not see programs elsewhere
        programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    settings = ("backend_hostname0 = '127.0.0.1'\nbackend_port0 = 5432\nwork_dir = '/var/lib/pgtorii'\n"
                "pid_file_name = '/run/pgtorii/pid'\nuse_watchdog = on\nwd_authkey = 'secret'\n"
                "hostname0 = '127.0.0.1'\nwd_port0 = 9000\npgpool_port0 = 9999\n"
                f"wd_escalation_command = '{programs}/pg_ctl start -D {data} -l {data}/log'\n")
    with Lan("db") as lan:
        machine = Machine(lan, lan["db"])
        try:
            machine.boot()
            machine.run("for each in pgtorii pgpool2 pgpool-II; do mount --mkdir -t tmpfs none /etc/$each; done;"
                        "install -d -o postgres /run/pgpool")
            assert machine.call("systemctl start pgtorii").returncode != 0
            machine.log.wait_for("FATAL:  could not open configuration file")
            machine.run("systemctl stop pgtorii; systemctl reset-failed; cd /etc/pgtorii;"
                        f'echo 0 >pgpool_node_id; echo "{settings}" >pgpool.conf;'
                        f"runuser -u postgres -- {programs}/initdb -N {data}; systemctl start pgtorii")
            machine.log.wait_for("watchdog escalation successful")
            machine.run(f"systemctl stop pgtorii; {programs}/pg_isready -h 127.0.0.1")
        finally:
            machine.power_off()
