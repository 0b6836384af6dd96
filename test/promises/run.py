#!/usr/bin/python3
"""Runs the cluster tests of earlier releases, and the cases of this folder, against today's program.

A failure that allowed.txt does not list is tried once more, alone. The exit status is 1 if it fails again; otherwise 77
if a test or a release was skipped, and 0 if none was.
"""

import argparse
import concurrent.futures
import os
import signal
import sys
import time
from pathlib import Path

import allowed
import releases
from releases import Module
from report import SKIPPED, Report
from results import Results

RELEASES = [releases.CASES, *releases.COMMITS]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", required=True, type=Path, help="the program under test, in its build directory")
    parser.add_argument("--heap-meter", type=Path, help="the library that tells how much heap the program uses")
    parser.add_argument("--directory", type=Path, help="for sources, logs and results (promises, beside the program)")
    parser.add_argument("-j", "--jobs", type=int, default=3 * len(os.sched_getaffinity(0)), help="modules at a time")
    parser.add_argument("--release", action="append", choices=RELEASES, help="only this one; may be repeated")
    parser.add_argument("--changed", action="store_true",
                        help="leave out the modules that today's cluster tests have unchanged, with the same helpers")
    parser.add_argument("--no-retry", action="store_true", help="do not try a failure again")
    earlier = parser.add_mutually_exclusive_group()
    earlier.add_argument("--failed", action="store_true", help="run only the tests whose last failure is not allowed")
    earlier.add_argument("--resume", action="store_true", help="run only the modules that have no result")
    earlier.add_argument("--report", action="store_true", help="run nothing, and judge the last results")
    parser.add_argument("modules", nargs="*", metavar="MODULE", help="only these, such as test_NAME")
    options = parser.parse_args()
    if not options.program.is_file():
        parser.error(f"there is no program {options.program}")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    options.directory = (options.directory or options.program.parent / "promises").resolve()
    return options


def choose_modules(options: argparse.Namespace) -> tuple[list[Module], bool]:
    """Returns the modules to judge, and whether every release was available."""
    modules, is_complete = [], True
    for release in dict.fromkeys(options.release or RELEASES):
        try:
            modules += releases.modules_of(release, options.directory / "sources")
        except releases.Unavailable as reason:
            print(f"Skipped release {release}: {reason}")
            is_complete = False
    if is_complete and (unknown := set(options.modules) - {each.name for each in modules}):
        sys.exit(f"There is no module {min(unknown)}.")
    modules = [each for each in modules if not options.modules or each.name in options.modules]
    for each in modules:
        if each.reason_to_leave_out:
            print(f"Left out {each.release} {each.name}: {each.reason_to_leave_out}")
    return [each for each in modules if not each.reason_to_leave_out
            and (not options.changed or releases.has_changed(each))], is_complete


def run_modules(modules: list[Module], results: Results, listed: dict, options: argparse.Namespace) -> None:
    def failed_tests(module: Module) -> list[str]:
        return [test for test, result in results.of(module).items()
                if allowed.judge(result, listed.get((module.release, module.name, test), [])).unlisted]

    def run(module: Module) -> str:
        started = time.monotonic()
        results.run(module, failed_tests(module))
        return f"{module.release} {module.name}: {len(failed_tests(module))} failed, {time.monotonic() - started:.0f} s"

    if options.failed:
        due = list(filter(failed_tests, modules))
    elif options.resume:
        due = [each for each in modules if not results.of(each)]
    else:
        due = modules
        for each in due:
            results.discard(each)
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        try:
            runs = [pool.submit(run, each) for each in releases.longest_first(due)]
            for number, ended in enumerate(concurrent.futures.as_completed(runs), 1):
                print(f"{number}/{len(due)} {ended.result()}", flush=True)
            for module in [] if options.no_retry else modules:
                for test in failed_tests(module):
                    print(f"Again, alone: {module.release} {module.name}.{test}", flush=True)
                    results.run(module, [test], is_retry=True)
        finally:
            results.stop()


def main() -> int:
    options = parse_options()
    try:
        listed = allowed.parse((releases.HERE / "allowed.txt").read_text())
    except ValueError as fault:
        sys.exit(f"allowed.txt: {fault}")
    modules, is_complete = choose_modules(options)
    if not modules and not is_complete:
        return SKIPPED
    heap_meter = ["--heap-meter", options.heap_meter] if options.heap_meter else []
    results = Results(options.directory, ["--program", options.program, *heap_meter])
    if not options.report:
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            run_modules(modules, results, listed, options)
        except KeyboardInterrupt:
            print("Interrupted. Continue with --resume.")
    report = Report(listed)
    for module in modules:
        report.add(module.release, module.name, results.of(module))
    print(f"\nThe log of each module is in {options.directory}.\n\n{report.text()}")
    return report.exit_status() or (0 if is_complete else SKIPPED)


if __name__ == "__main__":
    sys.exit(main())
