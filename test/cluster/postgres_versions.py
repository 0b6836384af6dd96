"""The oldest and the newest PostgreSQL that are served, which Debian 12 does not have: server programs and libpq from
conda-forge, by micromamba."""

import fcntl
import shutil
import subprocess
from pathlib import Path

import harness
from run import Skip

VERSIONS = {13: "13.23", 18: "18.4"}
FETCH_LIMIT = 300  # seconds, for 100 MB


def home(major: int) -> Path:
    """Where `bin` and `lib` are. Fetched once for a build; skips the test where that can't be done."""
    kept = (harness.template_home or harness.make_directory()) / f"postgres-{VERSIONS[major]}"
    kept.mkdir(exist_ok=True)
    with (kept / "lock").open("w") as lock:  # others may fetch it at the same time
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (kept / "is_complete").exists():
            fetch(major, kept / "programs")
            (kept / "is_complete").touch()
    return kept / "programs"


def fetch(major: int, to: Path) -> None:
    if not shutil.which("micromamba"):
        raise Skip(f"PostgreSQL {major} comes by micromamba, which is not installed")
    shutil.rmtree(to, ignore_errors=True)
    try:
        done = subprocess.run(["micromamba", "create", "--yes", "--quiet", "--no-rc", "--override-channels",
                               "--channel", "conda-forge", "--root-prefix", to.with_name("packages"), "--prefix", to,
                               f"postgresql={VERSIONS[major]}"],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                              timeout=FETCH_LIMIT)
    except subprocess.TimeoutExpired:
        raise Skip("conda-forge does not answer") from None
    if done.returncode:
        print(done.stdout[-1000:], done.stderr[-2000:])
        raise Skip(f"micromamba could not fetch PostgreSQL {major}")


def cluster(major: int, standbys: int) -> harness.Cluster:
    return harness.Cluster(standbys, programs=home(major) / "bin")


def libpq_environment(major: int) -> dict[str, str]:
    """With it, a program of psycopg2's or psql use the libpq of that version."""
    return {"LD_LIBRARY_PATH": str(home(major) / "lib")}
