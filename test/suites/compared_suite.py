"""Runs a suite on a direct connection and through pgtorii with a standby and causal reads, and compares the results.

The suite's program gets SUITE_PORT and SUITE_RESULTS in its environment. For each test that it does not skip, it writes
a line into that file: "passed" or "failed", the name, the seconds and the reason, separated by tabs.
"""

import hashlib
import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import harness
import known
import sources
from gate import Gate

RUNNERS = Path(__file__).parent / "runners"
SELECTED_TESTS = os.environ.get("PGTORII_SUITE_TESTS", "").split()
LOG_DIRECTORY = os.environ.get("PGTORII_SUITE_LOGS")
DIRECT_FAILURES_MAX = 0.02  # the share that may fail without pgtorii; with more, the suite is not set up correctly
# A test may write until it gets the error that it expects, and the servers' files are in memory.
DATA_MEGABYTES_MAX = 1000
SECONDS_MAX = 300  # without a new test result, after which the suite counts as hanging


class Results:
    def __init__(self, text: str):
        lines = [line.split("\t", 3) for line in text.split("\n") if line]
        self.failed = {name: reason for outcome, name, _, reason in lines if outcome == "failed"}
        self.passed = {name for _, name, _, _ in lines} - self.failed.keys()


def supervise(process: subprocess.Popen, primary: harness.Server, results: harness.LogFile) -> str:
    """Waits for the suite, and ends it if a test exceeds the limits. Returns what went wrong, if anything."""
    mark, deadline = None, 0.0
    try:
        while process.poll() is None:
            if mark != results.mark():
                mark, deadline = results.mark(), time.monotonic() + SECONDS_MAX
            if time.monotonic() > deadline:
                return "a test hangs"
            usage = subprocess.run(["du", "-sm", primary.directory / "base"], capture_output=True, check=False)
            if int(usage.stdout.split()[0]) > DATA_MEGABYTES_MAX:
                return f"the databases have grown beyond {DATA_MEGABYTES_MAX} MB"
            time.sleep(2)
    finally:
        harness.kill_tree(process)
    return f"the suite ended with {process.returncode}" if process.returncode else ""


@dataclass(frozen=True)
class Suite:
    source: str
    tests: list[str]
    command: Callable[[Path, int], list]  # builds the command from a work directory and a port; tests are appended
    prepare: Callable[[harness.Cluster], None] = lambda cluster: None

    def check(self, pool_mode: str) -> None:
        direct = self._direct_results()
        with self._cluster(1) as cluster, Gate(
                cluster, num_init_children=40, max_pool=2, pool_mode=pool_mode, causal_reads="global",
                causal_reads_by_table="on",
                auth_query="SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1") as gate:
            proxied = Results(self._run(pool_mode, cluster, gate))
            reads = int(gate.nodes()[1]["select_cnt"])
        print(f"directly, {len(direct.passed)} tests passed and {len(direct.failed)} failed; through pgtorii, "
              f"{len(proxied.passed)} and {len(proxied.failed)}, with {reads} reads on the standby")
        different = (direct.passed - proxied.passed) | (proxied.failed.keys() - direct.failed.keys())
        unknown = [name for name in sorted(different)
                   if re.split(r"[.#]", name.partition("[")[0])[-1] not in known.DRIVERS[self.source]]
        for name in unknown:
            print(f"{name}: {proxied.failed.get(name, 'it did not run')[:500]}")
        assert not unknown, f"{len(unknown)} tests fail only through pgtorii"
        assert reads or SELECTED_TESTS, "the standby was not used"

    def _direct_results(self) -> Results:
        """Returns the results without pgtorii. They are cached until the tests, runners or server change."""
        files = [*sorted(RUNNERS.glob("*.*")), Path(self.command.__code__.co_filename),
                 harness.find_server_programs() / "postgres"]
        key = hashlib.sha256(b"".join(map(Path.read_bytes, files)) + repr(SELECTED_TESTS).encode()).hexdigest()[:16]
        saved = sources.tree_of(self.source).with_name(f"direct-{key}")
        if saved.exists():
            return Results(saved.read_text())
        with self._cluster(0) as cluster:
            text = self._run("direct", cluster)
        results = Results(text)
        assert len(results.failed) < DIRECT_FAILURES_MAX * len(results.passed), f"directly: {results.failed}"
        saved.write_text(text)
        return results

    def _cluster(self, standbys: int) -> harness.Cluster:
        cluster = harness.Cluster(standbys)
        for server in cluster.servers:
            server.set("log_statement", "all" if LOG_DIRECTORY else "none")
        self.prepare(cluster)
        return cluster

    def _run(self, title: str, cluster: harness.Cluster, gate: Gate | None = None) -> str:
        port = (gate or cluster.primary).port
        work_dir = harness.make_directory()
        shutil.copytree(RUNNERS, work_dir, dirs_exist_ok=True)
        output, results = work_dir / "output", work_dir / "results"
        process = harness.start_process(
            ["/usr/bin/env", "-C", work_dir, *self.command(work_dir, port), *(SELECTED_TESTS or self.tests)],
            output, as_owner=True,
            environment={"SUITE_PORT": str(port), "SUITE_RESULTS": str(results), "HOME": str(work_dir)})
        failure = supervise(process, cluster.primary, harness.LogFile(results))
        if LOG_DIRECTORY:
            kept = Path(LOG_DIRECTORY) / f"{self.source}-{title}"
            kept.mkdir(parents=True, exist_ok=True)
            logs = [each.log.path for each in (gate, *cluster.servers) if each]
            for path in filter(Path.exists, (output, results, *logs)):
                shutil.copy(path, kept)
        assert not failure, (f"{failure}\n{output.read_text(errors='replace')[-3000:]}\n"
                             f"the last results:\n{harness.LogFile(results).since()[-300:]}")
        return results.read_text(errors="replace")
