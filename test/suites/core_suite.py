"""PostgreSQL's own regression tests, of the version that is installed, run against any port."""

import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import harness
import sources

_OUTCOME = re.compile(r"^(?:test |\s{5})(\S+)\s+\.\.\. (ok|FAILED)", re.MULTILINE)


@dataclass(frozen=True)
class Outcome:
    """The results of one run. `differences` has a unified diff for each failed test."""
    passed: list[str]
    differences: dict[str, list[str]]


class CoreSuite:
    def __init__(self):
        self._tests = sources.tree_of(sources.SERVER) / "src/test/regress"
        self._installed = harness.find_server_programs().parent
        self._libraries = sources.tree_of(sources.SERVER) / "libraries"
        if not self._libraries.exists():
            self._build_libraries()

    def _build_libraries(self) -> None:
        """Fills the directory of the shared libraries that tests load; only regress.so isn't in a package."""
        (headers,) = sources.tree_of(sources.HEADERS).glob("usr/include/postgresql/*/server")
        with sources.atomic_directory(self._libraries) as unfinished:
            for name in ("refint.so", "autoinc.so"):
                shutil.copy(self._installed / "lib" / name, unfinished)
            subprocess.run(["gcc", "-std=gnu17", "-w", "-O1", "-fPIC", "-shared", "-fwrapv", "-I", headers,
                            "-o", unfinished / "regress.so", self._tests / "regress.c"], check=True)

    def run(self, port: int) -> Outcome:
        """Runs all tests. The tests of a group, at most 20, run in parallel."""
        target = harness.make_directory()
        log = target / "log"
        process = harness.start_process(
            [self._installed / "lib/pgxs/src/test/regress/pg_regress", f"--bindir={self._installed / 'bin'}",
             f"--dlpath={self._libraries}", f"--inputdir={self._tests}", f"--outputdir={target}",
             f"--schedule={self._tests / 'parallel_schedule'}", "--host=127.0.0.1",
             f"--port={port}", "--user=postgres"], log, as_owner=True)
        process.wait()
        outcomes = _OUTCOME.findall(log.read_text())
        assert outcomes, f"no test was run: {log.read_text()[-2000:]}"
        return Outcome([name for name, outcome in outcomes if outcome == "ok"],
                       {name: self._difference(target, name) for name, outcome in outcomes if outcome != "ok"})

    def _difference(self, target: Path, test: str) -> list[str]:
        """Returns the shortest diff between a test's result and any of its expected files."""
        result = target / "results" / f"{test}.out"
        found = [subprocess.run(["diff", "-U4", expected, result], capture_output=True, text=True, check=False,
                                errors="replace").stdout.splitlines()[2:]
                 for expected in (self._tests / "expected").glob(f"{test}*.out")
                 if re.fullmatch(rf"{re.escape(test)}(_\d)?", expected.stem)]
        return min(found, key=len)
