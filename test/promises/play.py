"""Runs one module with the harness of a source tree, and writes a line of JSON about each test.

    play.py TREE MODULE_FILE RECORD_FILE TEST,... OPTION...

No tests means all. The options are those of the tree's test/cluster/run.py. The record's first line names the tests.
A test goes on after a failed `assert` of its own, so that an outdated assertion does not hide the later ones.
"""

import ast
import importlib
import importlib.util
import json
import sys
import traceback
from pathlib import Path

HANDLER = "try: pass\nexcept AssertionError as _failure: _note_failure(_failure)"


class ContinuingAssertions(ast.NodeTransformer):
    """Passes the failures of a function's assertions to _note_failure()."""

    def visit_Assert(self, node: ast.Assert) -> ast.stmt:
        (guarded,) = ast.parse(HANDLER).body
        for each in ast.walk(guarded):
            ast.copy_location(each, node)
        guarded.body = [node]
        return guarded

    def keep(self, node: ast.AST) -> ast.AST:
        """Here an assertion may end a loop, or be caught."""
        return node

    visit_While = visit_Try = visit_FunctionDef = visit_ClassDef = keep


def load(file: Path, note_failure):
    """Imports a module whose tests go on after their assertions."""
    tree = ast.parse(file.read_text())
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_"):
            ContinuingAssertions().generic_visit(node)
    module = importlib.util.module_from_spec(importlib.util.spec_from_file_location(file.stem, file))
    module._note_failure = note_failure
    sys.modules[file.stem] = module
    exec(compile(tree, file, "exec"), vars(module))
    return module


def describe(failure: Exception, file: Path) -> dict:
    """The outermost line of the module that led to a failure, or 0, and the start of its text."""
    lines = [frame.lineno for frame in traceback.extract_tb(failure.__traceback__) if frame.filename == str(file)]
    text = " ".join(f"{type(failure).__name__}: {failure}".split())
    return {"line": lines[0] if lines else 0, "text": text[:300]}


def main() -> int:
    tree, file, record, chosen, *options = sys.argv[1:]
    file = Path(file)
    sys.path[0] = f"{tree}/test/cluster"
    run = importlib.import_module("run")
    show_failure = run.show_failure
    failures = []

    def note_failure(failure: Exception) -> None:
        show_failure(failure)
        failures.append(describe(failure, file))

    def write(entry) -> None:
        with open(record, "a") as output:
            print(json.dumps(entry), file=output)

    class RecordedModule(run.Module):
        def __init__(self, name: str):
            load(file, note_failure)
            super().__init__(name)

        def tests(self, part: str) -> list:
            tests = [each for each in super().tests(part) if not chosen or each.__name__ in chosen.split(",")]
            write([each.__name__ for each in tests])
            return tests

        def run(self, test) -> str:
            failures.clear()
            outcome = super().run(test)
            if failures and outcome != "FAILED":
                print(f"FAILED  {self.name}.{test.__name__}, at the assertions above", flush=True)
            elif outcome == "FAILED" and not failures:
                failures.append({"line": 0, "text": "the test did not end in time"})
            write({"test": test.__name__, "is_skipped": outcome == "skipped", "failures": failures})
            return "FAILED" if failures else outcome

    run.show_failure, run.Module = note_failure, RecordedModule
    sys.argv[1:] = [*options, file.stem]
    return run.main()


if __name__ == "__main__":
    sys.exit(main())
