"""The oldest and the newest PostgreSQL that are served, which Debian 12 does not have: server programs and libpq from
conda-forge, by micromamba.

    python3 test/support/postgres_versions.py 13 build/release

fetches one of them, and makes build/release/postgres-13/bin for PGTORII_POSTGRES_BIN. It fails if that can't be done.
"""

import argparse
import sys
from pathlib import Path

import conda_forge
import harness
from harness import Skip

VERSIONS = {13: "13.23", 18: "18.4"}


def home(major: int) -> Path:
    """Where `bin` and `lib` are. Fetched once for a build; skips the test where that can't be done."""
    return conda_forge.install(f"postgres-{VERSIONS[major]}", f"postgresql={VERSIONS[major]}")


def cluster(major: int, standbys: int) -> harness.Cluster:
    return harness.Cluster(standbys, programs=home(major) / "bin")


def libpq_environment(major: int) -> dict[str, str]:
    """With it, a program of psycopg2's or psql use the libpq of that version."""
    return {"LD_LIBRARY_PATH": str(home(major) / "lib")}


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("major", type=int, choices=VERSIONS)
    options.add_argument("build", type=Path, help="the build tree in which it is kept")
    chosen = options.parse_args()
    harness.template_home = chosen.build.resolve(strict=True)
    try:
        found = home(chosen.major)
    except Skip as reason:
        sys.exit(str(reason))
    link = harness.template_home / f"postgres-{chosen.major}"
    link.unlink(missing_ok=True)
    link.symlink_to(found)


if __name__ == "__main__":
    main()
