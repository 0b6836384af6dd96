"""Installs packages from the registry that npm is configured to use."""

import shutil
import subprocess
from pathlib import Path

import harness


def install(packages: tuple[str, ...], seconds: int = 60) -> Path:
    """Returns a new directory in which a node program finds the packages. Raises Skip if they are not available."""
    if not shutil.which("node") or not shutil.which("npm"):
        raise harness.Skip("there is no node or no npm")
    directory = harness.make_directory()
    try:
        fetched = subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--no-save", "--ignore-scripts",
                                  *packages],
                                 cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                                 timeout=seconds)
    except subprocess.TimeoutExpired:
        raise harness.Skip("npm's registry does not answer") from None
    if fetched.returncode:
        print(fetched.stderr[-2000:])
        raise harness.Skip("npm could not fetch the packages")
    return directory
