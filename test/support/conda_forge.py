"""Programs that Debian 12 lacks, from conda-forge by micromamba."""

import fcntl
import shutil
import subprocess
from pathlib import Path

import harness
from harness import Skip

FETCH_TIMEOUT = 300  # seconds, for 150 MB


def install(name: str, *packages: str) -> Path:
    """Returns the packages' installation prefix. Fetches them once per build, and skips the test if that fails."""
    directory = (harness.template_home or harness.make_directory()) / name
    directory.mkdir(exist_ok=True)
    with (directory / "lock").open("w") as lock:  # other tests may fetch the same packages concurrently
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "is_complete").exists():
            _fetch(packages, directory / "programs")
            (directory / "is_complete").touch()
    return directory / "programs"


def _fetch(packages: tuple[str, ...], to: Path) -> None:
    if not shutil.which("micromamba"):
        raise Skip(f"{packages[0]} is fetched by micromamba, which is not installed")
    shutil.rmtree(to, ignore_errors=True)
    try:
        done = subprocess.run(["micromamba", "create", "--yes", "--quiet", "--no-rc", "--override-channels",
                               "--channel", "conda-forge", "--root-prefix", to.with_name("packages"), "--prefix", to,
                               *packages],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                              timeout=FETCH_TIMEOUT)
    except subprocess.TimeoutExpired:
        raise Skip("conda-forge does not answer") from None
    if done.returncode:
        print(done.stdout[-1000:], done.stderr[-2000:])
        raise Skip(f"micromamba could not fetch {packages[0]}")
