"""Drives real applications through pgtorii and Pgpool-II, and reports the standbys' share of the servers' time."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

import psycopg2

import harness
import report
from apps import databases, measure, proxies, recording, tables
from apps.application import Application
from apps.directus import Directus
from apps.load import READS_PER_WRITE
from apps.mediawiki import MediaWiki
from apps.proxies import TARGETS
from apps.spring import Spring
from apps.tryton import Tryton
from main import ROOT, RUN_ERRORS, say

APPLICATIONS: dict[str, type[Application]] = {"mediawiki": MediaWiki, "tryton": Tryton, "directus": Directus,
                                              "spring": Spring}
FAILURES = (*RUN_ERRORS, AssertionError, subprocess.SubprocessError, psycopg2.Error, harness.Skip)


def parse_options() -> argparse.Namespace:
    """Parses and validates the command line."""
    parser = argparse.ArgumentParser(prog="bench/applications", description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("--only", metavar="NAME,...", default=",".join(APPLICATIONS), help="some of %(default)s")
    add("--targets", metavar="NAME,...", default=",".join(TARGETS), help="some of %(default)s")
    add("--rounds", type=int, metavar="N", default=1, help="rounds, each with new sessions (%(default)s)")
    add("--reads", type=int, metavar="N", help="reading requests in a measurement (200 to 2000, by application)")
    add("--lag", type=int, metavar="MS", nargs="?", const=200, default=0,
        help="delay the standbys' replay (by %(const)s ms), and run a migration and a counter beside the load")
    add("--statements", type=int, metavar="N", nargs="?", const=10, default=0,
        help="print the statements (%(const)s) that have kept most read-only time on the primary")
    add("--set", metavar="'NAME = VALUE'", action="append", default=[], help="add a line to pgtorii's pgpool.conf")
    add("--record", type=Path, metavar="DIRECTORY", help="measure nothing, and write a trace of each application")
    add("--program", type=Path, metavar="PATH", default=ROOT / "build/release/pgtorii",
        help="pgtorii's program, instead of building build/release/pgtorii")
    add("--cache", type=Path, metavar="DIRECTORY", default=ROOT / "build/applications",
        help="where installations are kept, instead of build/applications")
    options = parser.parse_args()
    for option, known in (("only", list(APPLICATIONS)), ("targets", list(TARGETS))):
        names = list(dict.fromkeys(getattr(options, option).split(",")))
        setattr(options, option, names)
        if unknown := [name for name in names if name not in known]:
            parser.error(f"unknown name {unknown[0]!r}; known are {', '.join(known)}")
    has_few_reads = options.reads is not None and options.reads < READS_PER_WRITE
    if options.rounds < 1 or has_few_reads or min(options.lag, options.statements) < 0:
        parser.error(f"--rounds must be 1 or more, --reads {READS_PER_WRITE} or more, and no number negative")
    options.program, options.cache = options.program.resolve(), options.cache.resolve()
    if not options.program.is_file():
        parser.error(f"{options.program} does not exist")
    return options


def measure_all(setup: measure.Setup, application: Application, options: argparse.Namespace) -> list[measure.Result]:
    """Returns the results of the targets that have completed all rounds."""
    results = [measure.Result(application, TARGETS[key], options.reads or application.reads) for key in options.targets]
    for number in range(options.rounds):
        for result in list(results):
            say(f"{application.title}; {result.target.title}; round {number + 1}")
            try:
                (measure.measure_with_lag if options.lag else measure.measure_shares)(setup, result)
            except FAILURES as error:
                say(f"failed: {error}")
                results.remove(result)
    return results


def print_results(results: list[measure.Result], options: argparse.Namespace) -> bool:
    """Returns whether pgtorii has met all goals."""
    for result in results if options.statements else ():
        print(*tables.statements(result, options.statements), "", sep="\n")
    print(*report.markdown(list(tables.summary(results, bool(options.lag)))), "", sep="\n")
    versions = dict.fromkeys(f"{each.application.title} {each.application.version()} ({each.reads} reads)"
                             for each in results)
    print(f"{', '.join(versions)}; {os.cpu_count()} cores; rounds: {options.rounds}.")
    for line in sorted({line for each in results for line in proxies.settings_of(each.target, each.application)}):
        if not proxies.has_parameter(options.program, line):
            print(f"This pgtorii lacks a parameter, and was measured without the line {line}.")
    missed = list(tables.missed_goals(results, bool(options.lag)))
    for line in (*tables.errors(results), *missed):
        print(line)
    return not missed


def main() -> int:
    """Exit status: 0 if every measurement has run and pgtorii has met its goals, otherwise 1."""
    options = parse_options()
    harness.install_clean_up()
    results: list[measure.Result] = []
    has_failed = False
    try:
        with databases.make_cluster() as cluster:
            setup = measure.Setup(cluster, options.program, options.lag, options.set)
            for key in options.only:
                try:
                    application = APPLICATIONS[key](options.cache)
                    say(f"{'restoring' if databases.is_installed(application) else 'installing'} {application.title}")
                    databases.make_template(cluster, application)
                    if options.record:
                        recording.record(cluster, application, options.record)
                    else:
                        results += measure_all(setup, application, options)
                except FAILURES as error:
                    say(f"{key} failed: {error}")
                    has_failed = True
    except KeyboardInterrupt:
        return 130
    if options.record:
        return int(has_failed)
    is_complete = len(results) == len(options.only) * len(options.targets)
    return 0 if results and print_results(results, options) and is_complete else 1


if __name__ == "__main__":
    sys.exit(main())
