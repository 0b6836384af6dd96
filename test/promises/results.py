"""Runs modules, and keeps their logs and results in a directory."""

import json
import os
import subprocess
import sys
import threading
from pathlib import Path

from releases import HERE, Module

WHOLE_MODULE = "test_module"  # stands for the tests of a module that could not be imported


def read_record(text: str, wanted: list[str]) -> dict[str, dict]:
    """The results in what play.py has written. A test that has none has failed."""
    names, *ended = [json.loads(line) for line in text.splitlines()] or [[]]
    results = {name: {"is_skipped": False, "failures": [{"line": 0, "text": "the test has no result; see the log"}]}
               for name in wanted or names or [WHOLE_MODULE]}
    return results | {each.pop("test"): each for each in ended}


class Results:
    def __init__(self, directory: Path, options: list):
        """`options`: for test/cluster/run.py."""
        self._directory = directory
        self._options = options
        self._lock = threading.Lock()
        self._processes: list[subprocess.Popen] = []
        self._is_stopped = False

    def file_of(self, module: Module, suffix: str) -> Path:
        return self._directory / module.release / f"{module.name}{suffix}"

    def of(self, module: Module) -> dict[str, dict]:
        """The latest result of each test; nothing if the module has not run."""
        file = self.file_of(module, ".json")
        return json.loads(file.read_text()) if file.exists() else {}

    def discard(self, module: Module) -> None:
        for suffix in (".json", ".log"):
            self.file_of(module, suffix).unlink(missing_ok=True)

    def run(self, module: Module, tests: list[str], is_retry: bool = False) -> None:
        """Runs these tests of a module, or all if none is named. A retry remembers the failures before it."""
        earlier = self.of(module)
        if WHOLE_MODULE in tests:
            earlier, tests, is_retry = {}, [], False
        record = self.file_of(module, ".record")
        record.parent.mkdir(parents=True, exist_ok=True)
        record.write_text("")
        # test/run would list the allowed differences as failures.
        environment = {name: value for name, value in os.environ.items() if name != "PGTORII_FAILED"}
        with self._lock, self.file_of(module, ".log").open("a") as log:
            if self._is_stopped:
                return
            process = subprocess.Popen([sys.executable, "-B", HERE / "play.py", module.tree, module.file, record,
                                        ",".join(tests), *self._options], env=environment, stdin=subprocess.DEVNULL,
                                       stdout=log, stderr=subprocess.STDOUT, start_new_session=True)
            self._processes.append(process)
        process.wait()
        if self._is_stopped:
            return
        results = read_record(record.read_text(), tests)
        record.unlink()
        if is_retry:
            for test, result in results.items():
                result["first_failures"] = earlier[test]["failures"]
        self.file_of(module, ".json").write_text(json.dumps(earlier | results, indent=1))

    def stop(self) -> None:
        """Ends the modules that are running, which then stop their servers. They get no result."""
        with self._lock:
            self._is_stopped = True
        for process in self._processes:
            process.terminate()
        for process in self._processes:
            process.wait()
