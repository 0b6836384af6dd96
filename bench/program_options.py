"""The options that select the two programs of a comparison."""

import argparse
from pathlib import Path

import targets
from main import ROOT


def parse_with_programs(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds --program and --pgbouncer, parses the command line, and checks both programs."""
    parser.add_argument("--program", type=Path, metavar="PATH", default=ROOT / "build/release/pgtorii",
                        help="pgtorii's program, instead of building build/release/pgtorii")
    parser.add_argument("--pgbouncer", type=Path, metavar="PATH", default=targets.PGBOUNCER,
                        help="PgBouncer's program, instead of %(default)s")
    options = parser.parse_args()
    options.program, options.pgbouncer = options.program.resolve(), options.pgbouncer.resolve()
    if not options.program.is_file():
        parser.error(f"{options.program} does not exist")
    try:
        targets.pgbouncer_version(options.pgbouncer)
    except (OSError, RuntimeError) as error:
        parser.error(f"--pgbouncer: {error}")
    return options
