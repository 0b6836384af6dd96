#!/usr/bin/python3
"""Runs the cluster tests: functions test_* of the modules test_*.py in the folders beside this file.

    test/cluster/run.py --program build/debug/pgtorii [module [part of a test's name]]

A test gets what its parameters name: `cluster`, which the tests of a module share (its docstring says what is in it).
A test that leaves servers changed makes a Cluster of its own.

Exit code 0: all passed; 77: none failed, but some were skipped, wholly or in part. The lines about those are also
appended to the file that PGTORII_SKIPPED names, and a line for each failure to that of PGTORII_FAILED.
"""

import argparse
import faulthandler
import importlib
import inspect
import os
import resource
import sys
import threading
import time
import traceback
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[1:1] = map(str, [HERE.parent / "support", *HERE.glob("*/")])

import gate  # noqa: E402
import harness  # noqa: E402
from harness import Skip  # noqa: E402

TEST_LIMIT = 180  # seconds; a test that takes longer on an idle host hangs. A module may have its own
SLOWDOWN = 4  # of that limit: several modules share each core
LAST_GRACE = 20   # seconds for a test to notice that its gate was killed
LINE_LENGTH_MAX = 2000  # of what is shown of a failure
SKIPPED = 77  # the exit code; SKIP_RETURN_CODE in CMakeLists.txt


class Watchdog:
    """Ends a test that hangs: shows where it stands, kills what it waits for, and at last the whole program."""

    def __init__(self, name: str, limit: int):
        self.has_bitten = False
        self._name = name
        self._limit = limit
        self._timer = threading.Timer(limit, self._bite)
        self._timer.daemon = True

    def __enter__(self):
        self._timer.start()
        return self

    def __exit__(self, *_):
        self._timer.cancel()

    def _bite(self):
        self.has_bitten = True
        print(f"{self._name} has not ended within {self._limit} s; it stands here:", flush=True)
        faulthandler.dump_traceback(sys.stdout)
        sys.stdout.flush()
        harness.kill_programs(gate.Gate.program)
        self._timer = threading.Timer(LAST_GRACE, self._give_up)
        self._timer.daemon = True
        self._timer.start()

    def _give_up(self):
        print("and it still has not; giving up", flush=True)
        harness.clean_up()
        os._exit(1)


def show_failure(failure: Exception) -> None:
    """The variables of the test at the place where it failed, and where that is:
    last, as long logs lose their middle."""
    for frame, _ in traceback.walk_tb(failure.__traceback__):
        if Path(frame.f_code.co_filename).name.startswith("test_"):
            for name, value in frame.f_locals.items():
                print(f"  {name} = {repr(value)[:300]}")
    for line in "".join(traceback.format_exception(failure)).splitlines():
        print(line[:LINE_LENGTH_MAX])


def summary_of(failure: Exception) -> str:
    """The lines of the tests that led to it, and the start of its text."""
    places = [f"{Path(frame.filename).name}:{frame.lineno}" for frame in traceback.extract_tb(failure.__traceback__)
              if Path(frame.filename).name.startswith("test_")]
    return f"{', '.join(places)}: {type(failure).__name__}: {str(failure)[:300]}"


def append_to_list(variable: str, name: str, remark: str) -> None:
    if listed := os.environ.get(variable):
        server = f" on PostgreSQL {harness.major_of(harness.find_server_programs())}" \
            if os.environ.get("PGTORII_POSTGRES_BIN") else ""
        with open(listed, "a") as file:
            file.write(" ".join(f"{name}{server}{remark}".split()) + "\n")


class ThreadFailures:
    """Collects the exceptions that end threads. Python only prints them."""

    def __init__(self):
        self._failures = []
        threading.excepthook = self._add

    def _add(self, ended) -> None:
        threading.__excepthook__(ended)
        self._failures.append(ended.exc_value)

    def __enter__(self):
        self._earlier_threads = set(threading.enumerate())

    def __exit__(self, kind, *_):
        """Waits for the test's threads, and fails it with their first exception unless it has failed already."""
        has_failed = kind not in (None, Skip, harness.NotApplicable)
        threads = [each for each in threading.enumerate() if not each.daemon and each not in self._earlier_threads]
        give_up = time.monotonic() + (1 if has_failed else harness.WAIT_LIMIT)
        for thread in threads:
            thread.join(max(0, give_up - time.monotonic()))
        failures, self._failures = self._failures, []
        if has_failed:
            return
        if failures:
            raise AssertionError(f"a thread has failed: {summary_of(failures[0])}") from failures[0]
        assert not any(thread.is_alive() for thread in threads), f"the test has left a thread running: {threads}"


class Module:
    """One test module with its cluster."""

    def __init__(self, name: str):
        self.name = name
        self._code = importlib.import_module(name)
        self._cluster = None
        self._thread_failures = ThreadFailures()

    def tests(self, part: str) -> list:
        return [test for name, test in vars(self._code).items() if name.startswith("test_") and part in name]

    def cluster(self) -> harness.Cluster:
        if self._cluster is None:
            make = getattr(self._code, "make_cluster", lambda: harness.Cluster(getattr(self._code, "STANDBYS", 2)))
            self._cluster = make()
            try:
                if hasattr(self._code, "prepare"):
                    self._code.prepare(self._cluster)
            except Skip:  # the next test must not find half of it
                self.close()
                self._cluster = None
                raise
        return self._cluster

    def run(self, test) -> str:
        """"passed", "skipped", "n/a" or "FAILED"."""
        name = f"{self.name}.{test.__name__}"
        started = time.monotonic()
        outcome, remark = "passed", ""
        harness.left_out.clear()
        with Watchdog(name, SLOWDOWN * getattr(self._code, "TEST_LIMIT", TEST_LIMIT)) as watchdog:
            try:
                wanted = inspect.signature(test).parameters
                with self._thread_failures:
                    test(**({"cluster": self.cluster()} if "cluster" in wanted else {}))
                if harness.left_out:
                    outcome, remark = "skipped", f" in part: {'; '.join(harness.left_out)}"
            except harness.NotApplicable as reason:
                outcome, remark = "n/a", f": {reason}"
            except Skip as reason:
                outcome, remark = "skipped", f": {reason}"
            except Exception as failure:
                outcome = "FAILED"
                show_failure(failure)
                append_to_list("PGTORII_FAILED", name, f": {summary_of(failure)}")
        if watchdog.has_bitten:
            outcome = "FAILED"
        print(f"{outcome:7} {name} ({time.monotonic() - started:.1f} s){remark}", flush=True)
        if outcome == "skipped":
            append_to_list("PGTORII_SKIPPED", name, remark)
        return outcome

    def close(self) -> None:
        if self._cluster is not None:
            self._cluster.close()


def main() -> int:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--program", required=True, type=Path, help="the program under test")
    options.add_argument("--sanitizer", default="", help="the sanitizers it was built with, as for -fsanitize=")
    options.add_argument("--heap-meter", type=Path, help="the library that tells how much heap the program uses")
    options.add_argument("module", nargs="?", help="one module; all of them if not given")
    options.add_argument("part", nargs="?", default="", help="only tests with this in their names")
    chosen = options.parse_args()
    gate.Gate.program = chosen.program.resolve(strict=True)
    gate.Gate.sanitizer = chosen.sanitizer
    gate.Gate.heap_meter = chosen.heap_meter and chosen.heap_meter.resolve(strict=True)
    if os.access(gate.Gate.program.parent, os.W_OK):
        harness.template_home = gate.Gate.program.parent

    harness.install_clean_up()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))

    names = [chosen.module] if chosen.module else sorted(path.stem for path in HERE.rglob("test_*.py"))
    outcomes = []
    for name in names:
        module = Module(name)
        outcomes += [module.run(test) for test in module.tests(chosen.part)]
        module.close()
    print(f"CPU time, with that of the servers: {sum(os.times()[:4]):.0f} s")
    failed, skipped = outcomes.count("FAILED"), outcomes.count("skipped")
    print(f"{outcomes.count('passed')} passed, {failed} failed, {skipped} skipped, "
          f"{outcomes.count('n/a')} not applicable")
    if not outcomes:
        print("no test has such a name")
    if failed or not outcomes:
        return 1
    return SKIPPED if skipped else 0


if __name__ == "__main__":
    sys.modules["run"] = sys.modules["__main__"]  # for `from run import Skip`
    sys.exit(main())
