"""so_reuseport: instances that listen on one port, and are restarted one at a time."""

import contextlib
import re
import signal
import subprocess
from pathlib import Path

import harness
import wire
from gate import Gate

STANDBYS = 0


def instance(cluster, port: int, **settings) -> Gate:
    no_backend = {f"backend_{name}0": None for name in ("hostname", "port", "weight", "application_name")}
    return Gate(cluster, waits=False, port=port, listen_addresses="127.0.0.1", num_init_children=100, **no_backend,
                database_definition0=f"name=postgres host=127.0.0.1 port={cluster.primary.port} pool_size=5",
                pool_mode="transaction", **{"so_reuseport": "on", **settings})


def test_a_rolling_restart_fails_no_transaction(cluster):
    cluster.run("CREATE TABLE done (i int)")
    script = harness.make_directory() / "script"
    script.write_text("INSERT INTO done VALUES (1)")
    port = harness.hold_port()

    def wait_for_work(load: subprocess.Popen) -> None:
        wanted = cluster.primary.one("SELECT count(*) FROM done") + 50
        harness.wait_until(lambda: cluster.primary.one("SELECT count(*) FROM done") >= wanted, "work", alive=load)

    # With peer_hosts, a stopping instance would otherwise keep listening, and refuse logins.
    with instance(cluster, port) as first, instance(cluster, port, peer_hosts=f"127.0.0.1:{port}") as second:
        load = subprocess.Popen(["pgbench", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", "-n", "-C", "-c", "4",
                                 "-j", "4", "-T", "600", "-f", script, "postgres"], stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True)
        try:
            for gate in (first, second, first, second):
                wait_for_work(load)
                gate.stop(signal.SIGTERM)
                wait_for_work(load)
                gate.start()
            wait_for_work(load)
            assert load.poll() is None
        finally:
            load.kill()
            output = load.communicate()[0]
            print(output)
        assert not re.search("error|abort", output)


def test_a_stopping_instance_serves_the_clients_in_its_backlog(cluster):
    def is_stopped(gate: Gate) -> bool:
        return all("State:\tT" in each.read_text() for each in Path(f"/proc/{gate.process.pid}/task").glob("*/status"))

    with instance(cluster, harness.hold_port()) as gate, contextlib.ExitStack() as stack:
        gate.one("SELECT 1")
        gate.process.send_signal(signal.SIGSTOP)
        harness.wait_until(lambda: is_stopped(gate), "it is stopped")
        clients = [stack.enter_context(wire.Wire(gate.port)) for _ in range(90)]
        gate.process.send_signal(signal.SIGTERM)
        gate.process.send_signal(signal.SIGCONT)
        gate.log.wait_for("shutting down by signal")
        for client in clients:
            assert client.log_in(user="postgres", database="postgres").query("SELECT 1").one == "1"


def test_the_port_is_shared_only_on_request(cluster):
    with instance(cluster, harness.hold_port()) as gate:
        other = harness.make_directory() / "pgpool.conf"
        for value, is_refused in (("on", False), ("off", True)):
            other.write_text(gate.conf.read_text().replace(str(gate.directory), str(other.parent))
                             + f"so_reuseport = {value}\n")
            told = subprocess.run([gate.program, "check", "-f", other], capture_output=True, text=True)
            assert (f"uses port {gate.port}," in told.stdout + told.stderr) == is_refused, told
