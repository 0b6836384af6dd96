"""Compares pgtorii with PgBouncer in causal reads, pipelines, bursts of logins, long queues and lock counts."""

import argparse
import os
import subprocess
import sys

import psycopg2

import harness
import report
import servers
import targets
from load_scenarios import SCENARIOS, Setup
from main import RUN_ERRORS, raise_file_limit, say
from program_options import parse_with_programs

SCHEMA = f"""
CREATE ROLE {servers.COLD_USER} LOGIN;
CREATE FUNCTION bench_slow_on(port int) RETURNS int STABLE LANGUAGE sql
    AS 'SELECT inet_server_port() FROM pg_sleep(CASE WHEN inet_server_port() = port THEN 1 ELSE 0.002 END)'
"""


def parse_options() -> argparse.Namespace:
    """Parses and validates the command line."""
    parser = argparse.ArgumentParser(prog="bench/run --under-load", description=__doc__, allow_abbrev=False)
    parser.add_argument("--under-load", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--only", metavar="NAME,...", default=",".join(SCENARIOS), help="some of %(default)s")
    parser.add_argument("--rounds", type=int, metavar="N", default=16, help="timed rounds (%(default)s)")
    options = parse_with_programs(parser)
    for name in options.only.split(","):
        if name not in SCENARIOS:
            parser.error(f"unknown name {name!r}; known are {', '.join(SCENARIOS)}")
    if options.rounds < 2:
        parser.error("--rounds must be 2 or more")
    return options


def main() -> int:
    """Exit status: 0 when all targets ran every scenario, otherwise 1."""
    options = parse_options()
    program, status = options.program, 0
    raise_file_limit()
    harness.install_clean_up()
    try:
        say("starting PostgreSQL")
        with servers.make_cluster(scale=1, standbys=2) as cluster:
            cluster.primary.run(SCHEMA, dbname=servers.DATABASE)
            init_files = targets.run_init(program, cluster, harness.hold_port())
            setup = Setup(cluster, init_files, program, options.pgbouncer, options.rounds)
            for name in options.only.split(","):
                say(name)
                try:
                    table = report.markdown(list(SCENARIOS[name](setup)))
                    print(f"{name}: {SCENARIOS[name].__doc__}", "", *table, "", sep="\n", flush=True)
                except RUN_ERRORS + (psycopg2.Error,) as error:
                    say(f"{name} failed: {error}")
                    status = 1
    except KeyboardInterrupt:
        return 130
    except (RuntimeError, AssertionError, subprocess.SubprocessError) as error:
        say(str(error))
        return 1
    print(f"PgBouncer {targets.pgbouncer_version(setup.pgbouncer)}, {os.cpu_count()} cores, {options.rounds} rounds. "
          "95 % confidence intervals are in parentheses.")
    return status


if __name__ == "__main__":
    sys.exit(main())
