#!/usr/bin/python3
"""Tests that the test of the promises allows only what its list names. Needs no server and no program."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import allowed
import releases
from report import Report
from results import WHOLE_MODULE, Results, read_record

LIST = """# A comment.
0.2.0 test_a.test_one 12,30
cases test_b.test_two "57P01"
    wording: another
    text.

0.2.0 test_a.test_one 40
    U4: a lockout.
"""
RUNNER = """import sys
def show_failure(failure): pass
class Module:
    def __init__(self, name): self.name = name
    def tests(self, part): return [test for name, test in vars(sys.modules[self.name]).items() if "test_" in name]
    def run(self, test):
        try: test()
        except Exception as failure: return show_failure(failure) or "FAILED"
        return "passed"
def main():
    module = Module(sys.argv[-1])
    for test in module.tests(""): module.run(test)
"""


def result(*lines: int, text: str = "", **more) -> dict:
    return {"is_skipped": False, "failures": [{"line": line, "text": text} for line in lines], **more}


class List(unittest.TestCase):
    def test_entries(self):
        listed = allowed.parse(LIST)
        self.assertEqual([(each.place, each.category) for each in listed["0.2.0", "test_a", "test_one"]],
                         [(12, "wording"), (30, "wording"), (40, "U4")])
        self.assertEqual(listed["cases", "test_b", "test_two"],
                         [allowed.Difference("57P01", "wording", "another text.")])

    def test_incomplete_and_repeated_entries_are_refused(self):
        for text in ("0.2.0 test_a.test_one 1", "0.2.0 test_a.test_one 1\n  wording:", "  wording: of nothing",
                     "0.2.0 test_a.test_one 1\n  U3: no exception", "0.2.0 test_a 1\n  wording: a whole module",
                     "0.2.0 test_a.test_one\n  wording: anywhere", "0.2.0 test_a.test_one 1,1\n  wording: twice",
                     "0.2.0 test_a.test_one 1\n  wording: a\n0.2.0 test_a.test_two 1\n  wording: no empty line"):
            with self.subTest(text), self.assertRaises(ValueError):
                allowed.parse(text)

    def test_our_list_names_known_releases(self):
        listed = allowed.parse((releases.HERE / "allowed.txt").read_text())
        self.assertLessEqual({release for release, _, _ in listed}, {releases.CASES, *releases.COMMITS})


class Verdicts(unittest.TestCase):
    def check(self, results: dict, status: int, *words: str, module: tuple = ("0.2.0", "test_a")) -> None:
        report = Report(allowed.parse(LIST))
        report.add(*module, results)
        self.assertEqual(report.exit_status(), status, report.text())
        for each in words:
            self.assertIn(each, report.text())

    def test_allowed_differences_are_shown(self):
        self.check({"test_one": result(12, 30, 40), "test_new": result()}, 0, "U4: a lockout", "1 passed, 1 allowed")

    def test_a_listed_test_may_not_fail_elsewhere(self):
        self.check({"test_one": result(12, 13, text="other")}, 1, "line 13: other", "1 allowed, 0 gone", "1 broken")

    def test_an_entry_holds_for_one_release(self):
        self.check({"test_one": result(12)}, 1, "0 allowed", module=("0.3.0", "test_a"))

    def test_an_entry_may_name_a_text(self):
        self.check({"test_two": result(5, text="FATAL 57P01")}, 0, "1 allowed", module=("cases", "test_b"))
        self.check({"test_two": result(5, text="FATAL 08006")}, 1, "1 broken", module=("cases", "test_b"))

    def test_a_difference_that_is_gone_is_reported(self):
        self.check({"test_one": result(12, 30)}, 0, "40, U4", "1 gone")
        self.check({"test_other": result()}, 0, "no such test", "1 gone")

    def test_a_skipped_test_proves_nothing(self):
        self.check({"test_one": result(is_skipped=True)}, 77, "0 passed, 0 allowed, 0 gone, 1 skipped")
        elsewhere = dict.fromkeys(releases.NOT_APPLICABLE, result(is_skipped=True))
        self.check({"test_one": result(12, 30, 40), **elsewhere}, 0, "1 tests")

    def test_a_failure_that_passes_alone_is_flaky(self):
        first = result(7, text="late")["failures"]
        self.check({"test_one": result(12, 30, 40, first_failures=first)}, 0, "line 7: late", "1 flaky")
        self.check({"test_one": result(7, first_failures=first)}, 1, "0 flaky", "1 broken")

    def test_what_has_not_run_has_not_passed(self):
        self.check({}, 1, "1 missing")
        self.assertEqual(Report({}).exit_status(), 1)
        record = '["test_x", "test_y"]\n{"test": "test_x", "is_skipped": false, "failures": []}\n'
        self.check(read_record(record, []), 1, "test_a.test_y", "1 passed", "1 broken")
        self.check(read_record("", []), 1, WHOLE_MODULE)


class Trees(unittest.TestCase):
    def setUp(self):
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)

    def module(self, tree: str, text: str, helper: str = "") -> releases.Module:
        root = self.directory / tree
        for name, content in (("cluster/test_a.py", text), ("cluster/run.py", RUNNER), ("support/helper.py", helper)):
            (root / "test" / name).parent.mkdir(parents=True, exist_ok=True)
            (root / "test" / name).write_text(content)
        return releases.Module("0.2.0", root, root / "test/cluster/test_a.py")

    def test_a_module_changes_with_its_helpers(self):
        old = self.module("old", "import helper")
        self.assertFalse(releases.has_changed(old, self.module("same", "import helper").tree))
        self.assertTrue(releases.has_changed(old, self.module("edited", "import helper\npass").tree))
        self.assertTrue(releases.has_changed(old, self.module("helped", "import helper", "pass").tree))
        self.assertTrue(releases.has_changed(old, self.directory / "removed"))

    def test_a_tree_without_the_history_is_named(self):
        with self.assertRaisesRegex(releases.Unavailable, "not a git clone"):
            releases.unpack(releases.COMMITS["0.2.0"], self.directory, self.directory)
        subprocess.run(["git", "init", "-q", self.directory], check=True, env={"PATH": "/usr/bin:/usr/local/bin"})
        with self.assertRaisesRegex(releases.Unavailable, "--unshallow"):
            releases.unpack("1" * 40, self.directory, self.directory)

    def test_an_assertion_hides_no_later_one(self):
        module = self.module("old", "def test_one():\n assert 0\n assert 1\n assert 0\n while 1: assert 0\n assert 0\n"
                                    "def test_one_more():\n pass\n")
        results = Results(self.directory, [])
        results.run(module, [])
        results.run(module, ["test_one"], is_retry=True)
        found = results.of(module)
        self.assertEqual([each["line"] for each in found["test_one"]["failures"]], [2, 4, 5])
        self.assertEqual(found["test_one"]["first_failures"], found["test_one"]["failures"])
        self.assertEqual(found["test_one_more"], result())


if __name__ == "__main__":
    unittest.main()
