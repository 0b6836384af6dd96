#!/usr/bin/python3
"""Tests that checks.py, release.py and cluster/run.py never report success for something they have not checked."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import conditional_awaits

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

    def record_base(self) -> None:
        git(self.tree, "log", "-1", "--format=%H", f"--output={self.tree}/test/tidy_base")

    def check(self, name: str, code: int, words: str) -> None:
        command = {"file": str(self.tree / "core/a.cpp"), "command": "g++ -std=c++23"}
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
        self.record_base()
        self.commit_many("core/b.cpp")
        self.commit_many("README.md")
        self.check("tidy", 0, "1 files, 0 findings")
        git(self.directory, "clone", "--depth=1", self.tree.as_uri(), "shallow")
        self.tree = self.directory / "shallow"
        self.check("tidy", 1, "2 files, 1 findings")

    def test_new_rules_apply_to_all_files(self):
        self.commit("core/a.cpp", FAULTY)
        self.record_base()
        self.check("tidy", 0, "0 files, 0 findings")
        self.commit(".clang-tidy", "Checks: '-*,modernize-use-nullptr,modernize-use-auto'\n")
        self.check("tidy", 1, "1 files, 1 findings")

    def test_tidy_checks_all_changes_since_the_base(self):
        self.commit("README.md", "")
        self.record_base()
        self.commit("core/a.cpp", FAULTY)
        self.commit_many("core/b.cpp")
        self.commit_many("README.md")
        self.check("tidy", 1, "2 files, 1 findings")


class Runner(InDirectory):
    def play(self, *bodies: str) -> tuple[int, list[str]]:
        """The exit code and the list of skipped tests, for a module of these tests."""
        tests = "".join(f"def test_{number}():\n    {body}\n" for number, body in enumerate(bodies))
        (self.directory / "test_some.py").write_text(
            f"import threading; from harness import NotApplicable, Skip, leave_out\n{tests}")
        listed = self.directory / "skipped"
        listed.write_text("")
        done = python(HERE / "cluster/run.py", "--program", sys.executable, "test_some", PGTORII_POSTGRES_BIN="",
                      PYTHONPATH=str(self.directory), PGTORII_SKIPPED=str(listed),
                      PGTORII_FAILED=str(self.directory / "failed"))
        self.assertRegex(done.stdout, r"\d+ passed, \d+ failed, \d+ skipped")
        return done.returncode, listed.read_text().splitlines()

    def test_a_skip_exits_with_77(self):
        self.assertEqual(self.play("pass"), (0, []))
        self.assertEqual(self.play("pass", "raise Skip('why')"), (77, ["test_some.test_1: why"]))
        self.assertEqual(self.play("leave_out('why')", "pass"), (77, ["test_some.test_0 in part: why"]))

    def test_a_test_for_another_version_is_no_skip(self):
        self.assertEqual(self.play("pass", "raise NotApplicable('why')"), (0, []))
        self.assertEqual(self.play("assert False", "raise NotApplicable('why')"), (1, []))

    def test_a_skip_hides_no_failure(self):
        self.assertEqual(self.play("assert False", "raise Skip('why')"), (1, ["test_some.test_1: why"]))
        self.assertEqual(self.play("leave_out('why'); assert False"), (1, []))

    def test_an_exception_in_a_thread_fails_its_test_and_no_other(self):
        start = "thread = threading.Timer(0.1, lambda: 1 / 0); thread.start()"
        self.assertEqual(self.play(f"{start}; thread.join()", start, "pass", f"{start}; raise Skip('why')"), (1, []))
        failed = (self.directory / "failed").read_text().splitlines()
        self.assertEqual([line.partition(":")[0] for line in failed if "ZeroDivisionError" in line],
                         [f"test_some.test_{number}" for number in (0, 1, 3)])

    def test_a_failure_is_listed_with_its_file_and_line(self):
        self.play("pass", "assert False, 'two\\nlines'")
        self.assertEqual((self.directory / "failed").read_text(),
                         "test_some.test_1: test_some.py:5: AssertionError: two lines\n")


class ConditionalAwaits(unittest.TestCase):
    def test_only_the_forms_that_gcc_miscompiles_are_reported(self):
        unsafe = ("while (f() && @) {}", "do { f(); } while (a || !@);", "if (a) b = b && @;", "co_return a && @;",
                  "auto x = max(a, b ? @ : 0);", "if (a && @ && b) f();", "if (f(a && @)) f();", "for (; a && @;) {}")
        safe = ("if (a && !f(@)) co_return a || b;", "const bool x = (a || b) && @;", "while (@) {}",
                "if (a && b) x = @;", 'f("?", @);')
        for statement in unsafe + safe:
            source = "task<> f()\n{\n" + statement.replace("@", "co_await g({1})") + "\n}"
            self.assertEqual(list(conditional_awaits.unsafe_lines(source)), [3] * (statement in unsafe), statement)


class Release(InDirectory):
    """In place of test/run, a script runs three tests with ctest. Files in build/ decide their outcomes."""

    def setUp(self):
        super().setUp()
        self.build, self.scripts = self.directory / "build", self.directory / "test"
        self.build.mkdir()
        self.scripts.mkdir()
        for name in ("checks.py", "release.py"):
            shutil.copy(HERE / name, self.scripts)
        (self.scripts / "run").write_text(f'#!/bin/bash\ncd {self.build} && [ ! -e "$1.broken" ] &&\n'
                                          'PART=$1 RUNNER=$PPID exec ctest --no-tests=error "${@:2}"\n')
        (self.scripts / "run").chmod(0o755)
        (self.build / "one").write_text("echo $PART.$1 >>ran; [ ! -e $PART.$1 ] || . ./$PART.$1")
        (self.build / "CTestTestfile.cmake").write_text("".join(
            f"add_test({name} sh one {name})\nset_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77)\n"
            for name in "abc"))

    def release(self, code: int, *rows: str) -> list[str]:
        """Returns the tests that have run."""
        (self.build / "ran").write_text("")
        done = python(self.scripts / "release.py")
        self.assertEqual(done.returncode, code, done.stdout)
        for row in rows:
            self.assertIn(row, " ".join(done.stdout.replace("|", " ").split()))
        return (self.build / "ran").read_text().split()

    def test_an_interrupted_run_resumes(self):
        (self.build / "fuzz.b").write_text(  # as Ctrl-C does
            "rm fuzz.b; until grep -q passed release-results/*/fuzz.json; do sleep 0.1; done; kill $RUNNER $PPID")
        self.release(1, "tsan passed 3 0 0", "fuzz unfinished 1 0 0", "long not run")
        self.assertEqual(self.release(0, "fuzz passed 3 0 0"), ["fuzz.b", "fuzz.c", "long.a", "long.b", "long.c"])

    def test_selected_tests_count_but_do_not_finish_their_part(self):
        done = python(self.scripts / "release.py", "long", "-R", "b")
        self.assertRegex(done.stdout, r"long +\| unfinished \| +1 ")
        self.assertEqual(self.release(0, "long passed 3 0 0")[-3:], ["fuzz.c", "long.a", "long.c"])

    def test_a_failure_stays_until_the_source_changes(self):
        (self.build / "asan.b").write_text("rm asan.b; exit 1")
        self.release(1, "failed: b", "asan FAILED 2 1 0", "long passed 3 0 0")
        self.assertEqual(self.release(1, "asan FAILED 2 1 0"), [])
        (self.directory / "fix").touch()
        self.assertEqual(len(self.release(0)), 27)

    def test_a_changed_module_repeats_only_the_tests_that_use_it(self):
        (self.scripts / "test_a.py").write_text("import test_b")
        (self.scripts / "test_b.py").touch()
        (self.scripts / "test_c.py").touch()
        (self.scripts / "support.py").write_text("import test_c")
        self.release(0)
        for module, repeated in (("b", "ab"), ("a", "a"), ("c", "abc")):
            (self.scripts / f"test_{module}.py").write_text("changed")
            ran = self.release(0, "long passed 3 0 0")
            self.assertEqual([each for each in ran if each.startswith("long")], [f"long.{each}" for each in repeated])
            self.assertIn("checks.c", ran)

    def test_a_changed_support_module_repeats_only_the_tests_that_use_it(self):
        (self.scripts / "support").mkdir()
        for name, text in {"test_a.py": "from outer import x", "script": "#!/usr/bin/python3\nimport common",
                           "support/outer.py": "import inner", "support/inner.py": "", "support/common.py": "",
                           "support/unused.py": ""}.items():
            (self.scripts / name).write_text(text)
        self.release(0)
        for module, repeated in (("inner", "a"), ("unused", ""), ("common", "abc")):
            (self.scripts / f"support/{module}.py").write_text("changed")
            ran = self.release(0, "long passed 3 0 0")
            self.assertEqual([each for each in ran if each.startswith("long")], [f"long.{each}" for each in repeated])
            self.assertIn("checks.c", ran)

    def test_a_changed_readme_repeats_only_the_tests_that_read_one(self):
        (self.scripts / "support").mkdir()
        for name, text in {"test_a.py": "import pages", "test_b.py": "", "support/pages.py": 'open("README.md")',
                           "README.md": ""}.items():
            (self.scripts / name).write_text(text)
        self.release(0)
        (self.scripts / "README.md").write_text("new figures")
        ran = self.release(0, "long passed 3 0 0")
        self.assertEqual([each for each in ran if each.startswith("long")], ["long.a"])
        self.assertIn("checks.c", ran)

    def test_a_new_module_runs_in_parts_that_have_passed(self):
        self.release(0)
        (self.scripts / "test_d.py").touch()
        with (self.build / "CTestTestfile.cmake").open("a") as tests:
            tests.write("add_test(d sh one d)\n")
        self.assertIn("cluster.d", self.release(0))

    def test_neither_a_failed_build_nor_a_skip_is_a_success(self):
        (self.build / "tsan.broken").touch()
        (self.build / "long.a").write_text("exit 77")
        self.release(1, "tsan FAILED 0 0 0")
        (self.build / "tsan.broken").unlink()
        self.release(77, "tsan passed 3 0 0", "long incomplete 2 0 1")


if __name__ == "__main__":
    unittest.main()
