#!/usr/bin/python3
"""Runs every part of test/run, and ends with a table.

A second call continues with the tests that have not ended, and those whose source has changed. It does not otherwise
repeat a failed test. The exit status is 0 if all tests have passed, and 77 if some were skipped and none has failed.
"""

import argparse
import collections
import hashlib
import json
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path

import checks

PARTS = ("checks", "unit", "cluster", "drivers", "asan", "tsan", "versions", "fuzz", "long")
DIRECTORY = checks.ROOT / "build/release-results"
CTEST_RESULT = re.compile(r" *\d+/\d+ Test +#\d+: (\w+) \.*(?:\*\*\*| +)(\w+)")
MODULE_REFERENCE = re.compile(r'\b(?:(?:import |from |import_module\(")(\w+)|(\w+)\.py\b|(?<!def )(test_\w+))')
OUTCOMES = {"Passed": "passed", "Skipped": "skipped"}


def hash_files(names: Iterable[str], prefix: str = "") -> str:
    digest = hashlib.sha256(prefix.encode())
    for name in sorted(names):
        digest.update(name.encode() + hashlib.sha256((checks.ROOT / name).read_bytes()).digest())
    return digest.hexdigest()[:12]


class Source:
    """The files that results depend on. Test modules, those of test/support and READMEs affect only their users."""

    def __init__(self):
        files = set(checks.files("*"))
        modules = {name for name in files if Path(name).match("test_*.py")}
        support = {name for name in files if Path(name).match("test/support/*.py")}
        self._readmes = {name for name in files if Path(name).name == "README.md"}
        self._readme_readers = {name for name in modules | support if 'README.md"' in (checks.ROOT / name).read_text()}
        stems = {name: Path(name).stem for name in modules | support}
        self._references = {}
        for name in files:
            text = (checks.ROOT / name).read_text(errors="replace")
            if name.endswith(".py") or text.startswith("#!"):
                words = {"".join(groups) for groups in MODULE_REFERENCE.findall(text)}
                self._references[name] = {module for module, stem in stems.items() if stem in words}
            elif name.endswith("CMakeLists.txt"):
                self._references[name] = {module for module in support if module in text}
        self._checks_hash = hash_files(files)
        # Hash the module names too: otherwise a part of test/run that has passed would never run a new module.
        self.shared_hash = hash_files(self._with_dependencies(files - modules - support - self._readmes),
                                      prefix=" ".join(sorted(modules)))
        self._module_hashes = [(stems[name].removeprefix("test"), self._hash_module(name)) for name in sorted(modules)]

    def _hash_module(self, name: str) -> str:
        used = self._with_dependencies({name})
        return hash_files(used | self._readmes if used & self._readme_readers else used)

    def _with_dependencies(self, names: set[str]) -> set[str]:
        more = names.union(*(self._references.get(each, ()) for each in names))
        return names if more == names else self._with_dependencies(more)

    def hash_of(self, part: str, test: str) -> str:
        """Identifies the modules of a test. Its name ends with that of its module; the checks read all files."""
        if part == "checks":
            return self._checks_hash
        return "".join(digest for suffix, digest in self._module_hashes if f"_{test}".endswith(suffix))


class Part:
    """One part of test/run with its results, which are saved after each test."""

    def __init__(self, directory: Path, name: str, source: Source):
        self.name = name
        self._source = source
        self._file = directory / f"{name}.json"
        # status: the exit status of test/run, or None if it has not ended.
        self._saved = {"tests": {}, "hashes": {}, "seconds": 0, "status": None}
        if self._file.exists():
            self._saved = json.loads(self._file.read_text())
        for test in list(self.tests):
            if self._saved["hashes"][test] != source.hash_of(name, test):
                del self.tests[test]
                self._saved["status"] = None

    @property
    def tests(self) -> dict[str, str]:
        return self._saved["tests"]

    @property
    def result(self) -> str:
        if self._saved["status"] is None:
            return "unfinished" if self._file.exists() else "not run"
        if self._saved["status"] or not self.tests or "failed" in self.tests.values():
            return "FAILED"
        return "incomplete" if "skipped" in self.tests.values() else "passed"

    def run(self, pattern: str | None) -> None:
        """Runs the tests that have no result. With a pattern, the part stays unfinished."""
        if self._saved["status"] == 0:
            return
        command = [checks.ROOT / "test/run", self.name]
        if self.tests:
            command += ["-E", f"^({'|'.join(self.tests)})$", "--no-tests=ignore"]
        if pattern:
            command += ["-R", pattern]
        origin = time.monotonic() - self._saved["seconds"]
        self._save(status=None)
        with self._file.with_suffix(".log").open("a", buffering=1) as log, \
                subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                 errors="replace") as process:
            for line in process.stdout:
                log.write(line)
                if ended := CTEST_RESULT.match(line):
                    self.tests[ended[1]] = OUTCOMES.get(ended[2], "failed")
                    self._saved["hashes"][ended[1]] = self._source.hash_of(self.name, ended[1])
                    self._save(seconds=time.monotonic() - origin)
                print(line, end="", flush=True)
        self._save(seconds=time.monotonic() - origin, status=None if pattern else process.returncode)

    def row(self) -> str:
        counts = collections.Counter(self.tests.values())
        return (f"| {self.name:8} | {self.result:10} | {counts['passed']:6} | {counts['failed']:6} "
                f"| {counts['skipped']:7} | {self._saved['seconds'] / 60:7.0f} |")

    def _save(self, **changes) -> None:
        self._saved |= changes
        new = self._file.with_suffix(".new")
        new.write_text(json.dumps(self._saved))
        new.replace(self._file)


def report(parts: list[Part], directory: Path) -> None:
    print(f"\nThe output of each part is in {directory}.")
    for part in parts:
        for name, outcome in sorted(part.tests.items()):
            if outcome != "passed":
                print(f"  {outcome}: {name}")
    print("\n| Part     | Result     | Passed | Failed | Skipped | Minutes |",
          "|----------|------------|-------:|-------:|--------:|--------:|", *(part.row() for part in parts), sep="\n")


def main() -> int:
    parser = argparse.ArgumentParser(prog="test/run release", description=__doc__)
    parser.add_argument("--restart", action="store_true", help="discard the earlier results")
    parser.add_argument("-R", dest="pattern", help="run only the tests whose names match; a later call runs the rest")
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"run only these of {', '.join(PARTS)}")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part {min(unknown)}; the parts are {', '.join(PARTS)}")
    source = Source()
    directory = DIRECTORY / source.shared_hash
    if options.restart:
        shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True, exist_ok=True)
    parts = {name: Part(directory, name, source) for name in PARTS}
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for name in options.parts or PARTS:
            print(f"== test/run {name}", flush=True)
            parts[name].run(options.pattern)
    except KeyboardInterrupt:
        print("\nInterrupted. Run test/run release again to continue.")
    report(list(parts.values()), directory)
    results = {part.result for part in parts.values()} - {"passed"}
    return 0 if not results else 77 if results == {"incomplete"} else 1


if __name__ == "__main__":
    sys.exit(main())
