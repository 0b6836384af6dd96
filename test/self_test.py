#!/usr/bin/python3
"""Tests of checks.py and cluster/run.py: neither reports success for what it has not looked at."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
FAULTY = "int* nothing()\n{\n    return 0;\n}\n"  # clang-tidy wants nullptr


def python(*arguments, **environment) -> subprocess.CompletedProcess:
    return subprocess.run([sys.executable, "-B", *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, env={**os.environ, **environment})


def git(directory: Path, *arguments) -> None:
    clean = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    subprocess.run(["git", "-C", directory, "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments],
                   check=True, capture_output=True, env={**clean, "GIT_CONFIG_GLOBAL": os.devnull})


class InDirectory(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()


class Checks(InDirectory):
    def setUp(self):
        super().setUp()
        self.tree = self.directory / "tree"
        (self.tree / "test").mkdir(parents=True)
        (self.tree / "core").mkdir()
        shutil.copy(HERE / "checks.py", self.tree / "test")
        (self.tree / ".clang-tidy").write_text("Checks: '-*,modernize-use-nullptr'\n")

    def commit(self, name: str, *texts: str) -> None:
        """One commit for each text."""
        git(self.tree, "init")
        for text in texts:
            (self.tree / name).write_text(text)
            git(self.tree, "add", "--all")
            git(self.tree, "commit", "--message", name)

    def commit_many(self, name: str) -> None:
        self.commit(name, *(f"// {number}\n" for number in range(21)))

    def check(self, name: str, code: int, words: str) -> None:
        command = {"file": str(self.tree / "core/a.cpp"), "command": "clang++ -std=c++20"}
        (self.directory / "compile_commands.json").write_text(json.dumps([command]))
        done = python(self.tree / "test/checks.py", "--build", self.directory, name)
        self.assertIn(words, done.stdout)
        self.assertEqual(done.returncode, code, done.stdout)

    def test_a_check_without_files_fails(self):
        for name in ("format", "shell", "types", "tidy"):
            self.check(name, 1, "found no file")

    def test_an_archive_is_checked_as_a_whole(self):
        (self.tree / "core/a.cpp").write_text(FAULTY)
        self.check("tidy", 1, "1 files, 1 findings")
        git(self.directory, "init")
        (self.directory / ".gitignore").write_text("tree\n")
        self.check("tidy", 1, "1 files, 1 findings")

    def test_a_short_history_is_checked_as_a_whole(self):
        self.commit("core/a.cpp", FAULTY)
        self.check("tidy", 1, "1 files, 1 findings")

    def test_old_files_are_left_alone_but_not_in_a_shallow_clone(self):
        self.commit("core/a.cpp", FAULTY)
        self.commit_many("core/b.cpp")
        self.commit_many("README.md")
        self.check("tidy", 0, "1 files, 0 findings")
        git(self.directory, "clone", "--depth=1", self.tree.as_uri(), "shallow")
        self.tree = self.directory / "shallow"
        self.check("tidy", 1, "2 files, 1 findings")

    def test_commits_of_documentation_hide_no_code(self):
        self.commit_many("core/b.cpp")
        self.commit("core/a.cpp", FAULTY)
        self.commit_many("README.md")
        self.check("tidy", 1, "2 files, 1 findings")


class Runner(InDirectory):
    def play(self, *bodies: str) -> tuple[int, list[str]]:
        """The exit code and the list of skipped tests, for a module of these tests."""
        tests = "".join(f"def test_{number}():\n    {body}\n" for number, body in enumerate(bodies))
        (self.directory / "test_some.py").write_text(
            f"import threading; from harness import Skip, leave_out\n{tests}")
        listed = self.directory / "skipped"
        listed.write_text("")
        done = python(HERE / "cluster/run.py", "--program", sys.executable, "test_some", PGTORII_POSTGRES_BIN="",
                      PYTHONPATH=str(self.directory), PGTORII_SKIPPED=str(listed),
                      PGTORII_FAILED=str(self.directory / "failed"))
        self.assertRegex(done.stdout, r"\d+ passed, \d+ failed, \d+ skipped")
        return done.returncode, listed.read_text().splitlines()

    def test_a_skip_is_no_success(self):
        self.assertEqual(self.play("pass"), (0, []))
        self.assertEqual(self.play("pass", "raise Skip('why')"), (77, ["test_some.test_1: why"]))
        self.assertEqual(self.play("leave_out('why')", "pass"), (77, ["test_some.test_0 in part: why"]))

    def test_a_skip_hides_no_failure(self):
        self.assertEqual(self.play("assert False", "raise Skip('why')"), (1, ["test_some.test_1: why"]))
        self.assertEqual(self.play("leave_out('why'); assert False"), (1, []))

    def test_an_exception_in_a_thread_fails_its_test_and_no_other(self):
        start = "thread = threading.Timer(0.1, lambda: 1 / 0); thread.start()"
        self.assertEqual(self.play(f"{start}; thread.join()", start, "pass", f"{start}; raise Skip('why')"), (1, []))
        failed = (self.directory / "failed").read_text().splitlines()
        self.assertEqual([line.partition(":")[0] for line in failed if "ZeroDivisionError" in line],
                         [f"test_some.test_{number}" for number in (0, 1, 3)])

    def test_a_failure_is_listed_with_its_place(self):
        self.play("pass", "assert False, 'two\\nlines'")
        self.assertEqual((self.directory / "failed").read_text(),
                         "test_some.test_1: test_some.py:5: AssertionError: two lines\n")


if __name__ == "__main__":
    unittest.main()
