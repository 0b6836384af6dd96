"""Runs the pytest suites of Python drivers, first on a direct connection and then through pgtorii."""

import functools
import re
import shutil

import harness
import known
import sources
from gate import Gate

_OUTCOME = re.compile(r"^(tests/\S.*?) (PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS)\b", re.MULTILINE)
_REASON = re.compile(r"^(?:FAILED|ERROR) (tests/.*?) - (.*)", re.MULTILINE)


class DriverRun:
    """The results of one run: the names of passed and failed tests, and the reason for each failure."""

    def __init__(self, output: str):
        found = _OUTCOME.findall(output)
        self.failed = {name for name, outcome in found if outcome in ("FAILED", "ERROR")}
        self.passed = {name for name, outcome in found if outcome == "PASSED"} - self.failed
        self.reasons = dict(_REASON.findall(output))
        assert self.passed, f"no test passed: {output[-2000:]}"


def run(source: str, port: int, *options: str) -> DriverRun:
    """Runs the driver's tests with the installed driver; its sources themselves are not used."""
    tests = sources.tree_of(source) / "tests"
    target = harness.make_directory()
    shutil.copytree(tests, target / "tests")
    log = target / "log"
    environment = {"PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": "postgres", "PGDATABASE": "postgres",
                   "COLUMNS": "1000", "PYTHONDONTWRITEBYTECODE": "1", "HOME": str(target)}
    process = harness.start_process(
        ["/usr/bin/env", "-C", target, "/usr/bin/python3", "-m", "pytest", "-v", "-rfE", "--tb=no", "--timeout=60",
         "-c", "/dev/null", "--rootdir", target, *options, "tests"], log, as_owner=True, environment=environment)
    process.wait()
    return DriverRun(log.read_text(errors="replace"))


@functools.cache
def run_directly(source: str, *options: str) -> DriverRun:
    with harness.Cluster(0) as cluster:
        return run(source, cluster.primary.port, *options)


def check(source: str, *options: str, **settings) -> None:
    """Fails if a test passes directly but not through pgtorii, unless known.py lists it."""
    direct = run_directly(source, *options)
    with harness.Cluster(0) as cluster, Gate(cluster, num_init_children=40, max_pool=2, **settings) as gate:
        proxied = run(source, gate.port, *options)
    print(f"{len(direct.passed)} tests passed directly, {len(proxied.passed)} through pgtorii")
    lost = sorted(direct.passed - proxied.passed)
    unknown = [name for name in lost if re.sub(r"\[.*", "", name.rpartition("::")[2]) not in known.DRIVERS[source]]
    for name in unknown:
        print(f"{name}: {proxied.reasons.get(name, 'it did not run')[:500]}")
    assert not unknown, f"{len(unknown)} tests fail through pgtorii alone, and are not known for it"
