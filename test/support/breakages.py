"""Faults that leave every server running, and the places where pgtorii must report them.

Each breakage is a context manager: it breaks something, yields the code and the node of the expected problem, and
repairs it at the end.
"""

import contextlib
import json
import re
import subprocess
from pathlib import Path

import harness
from gate import Gate

ALERTS = Path(__file__).resolve().parents[2] / "packaging" / "prometheus-alerts.yml"


@contextlib.contextmanager
def changed_password(server: harness.Server, role: str):
    secret = server.one(f"SELECT rolpassword FROM pg_authid WHERE rolname = '{role}'")
    server.run(f"ALTER ROLE {role} PASSWORD 'changed'")
    try:
        yield
    finally:
        server.run(f"ALTER ROLE {role} PASSWORD '{secret}'")


@contextlib.contextmanager
def rejected_auth_user(primary: harness.Server, role: str = "pgtorii"):
    with changed_password(primary, role):
        yield "auth_user_login_failed", primary.cluster.servers.index(primary)


@contextlib.contextmanager
def rejected_standby(primary: harness.Server, standby: harness.Server):
    """Makes the primary reject a standby, which must stream with a password. Other standbys stay connected."""
    sender = f"FROM pg_stat_replication WHERE application_name = '{standby.name}'"
    with changed_password(primary, primary.one(f"SELECT usename {sender}")):
        primary.terminate(f"SELECT pid {sender}")
        yield "standby_not_streaming", standby.cluster.servers.index(standby)


@contextlib.contextmanager
def lost_watchdog_node(gate: Gate):
    gate.stop()
    yield "watchdog_node_lost", None
    gate.start(waits=False)


@contextlib.contextmanager
def inactive_slot(server: harness.Server, name: str = "forgotten"):
    server.run(f"SELECT pg_create_physical_replication_slot('{name}', true)")
    try:
        yield "inactive_slot", server.cluster.servers.index(server)
    finally:
        server.run(f"SELECT pg_drop_replication_slot('{name}')")


def without_problems(log: str) -> str:
    """Removes the "problem" warnings from a log. They repeat the causes in other log entries."""
    return re.sub(r"WARNING:  problem .*\n.*DETAIL:  .*\n.*HINT:  .*", "", log)


def codes_on_page(page) -> set[str]:
    """Returns the problem codes that the status page shows in a browser."""
    return set(page.execute_script(
        "return [...document.querySelectorAll('#problems li[data-code]')].map((each) => each.dataset.code)"))


def status(gate: Gate, *options: str) -> subprocess.CompletedProcess:
    with gate.entered():
        return subprocess.run([Gate.program, "status", "-f", gate.conf, *options], capture_output=True, text=True,
                              timeout=harness.WAIT_LIMIT, check=False)


def check_report(gate: Gate) -> str:
    """Returns the output of `pgtorii check`."""
    return subprocess.run([Gate.program, "check", "-f", gate.conf, *gate.arguments], capture_output=True, text=True,
                          timeout=harness.WAIT_LIMIT, check=False).stdout


def assert_alert(metrics: str, code: str | None) -> None:
    """Asserts that the packaged Prometheus rules fire for the problem `code`, or that none fires if it is None."""
    samples = re.findall(r"^(pgtorii_.*) (\S+)$", metrics, re.MULTILINE)
    selector = f', code="{code}"' if code else ""
    case = {"input_series": [{"series": name, "values": value} for name, value in samples], "interval": "1s",
            "promql_expr_test": [{"expr": f'max(ALERTS{{alertstate="firing"{selector}}})', "eval_time": "0s",
                                  "exp_samples": [{"labels": "{}", "value": 1}] if code else []}]}
    path = harness.make_directory() / "alerts-test.yml"
    path.write_text(json.dumps({"rule_files": [str(ALERTS)], "tests": [case]}))
    done = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
