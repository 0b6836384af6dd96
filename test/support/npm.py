"""Installs packages from the registry that npm is configured to use."""

import json
import shutil
import subprocess
from pathlib import Path

import harness

NODE_MAJOR_MIN = 26


def install(packages: tuple[str, ...], seconds: int = 60, overrides: dict[str, str] | None = None) -> Path:
    """Returns a new directory in which a node program finds the packages. Raises Skip if they are not available.

    `overrides` gives the versions of some of their dependencies.
    """
    if not shutil.which("node") or not shutil.which("npm"):
        raise harness.Skip("there is no node or no npm")
    version = subprocess.run(["node", "--version"], capture_output=True, text=True, check=True).stdout.strip()
    if int(version.lstrip("v").partition(".")[0]) < NODE_MAJOR_MIN:
        raise harness.Skip(f"node has version {version}, but {NODE_MAJOR_MIN} or later is required")
    directory = harness.make_directory()
    (directory / "package.json").write_text(json.dumps({"overrides": overrides or {}}))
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
