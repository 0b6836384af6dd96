"""Runs `pgtorii rejoin` for a server of a test."""

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import harness
import pcp
from gate import SANITIZER_OPTIONS, SANITIZER_REPORT, Gate


class Outcome(NamedTuple):
    status: int
    text: str

    @property
    def actions(self) -> list[str]:
        return re.findall(r"^Action: (\w+)", self.text, re.MULTILINE)


def write_private(path: Path, text: str, mode: int = 0o600) -> Path:
    """Writes a file that belongs to the owner of the servers."""
    path.write_text(text)
    path.chmod(mode)
    if os.geteuid() == 0:
        shutil.chown(path, harness.OWNER, harness.OWNER)
    return path


def arguments(directory: Path, gates: list[Gate]) -> list[str]:
    return ["-D", str(directory), "-h", ",".join(f"127.0.0.1:{each.pcp_port}" for each in gates), "-U", pcp.USER,
            "-d", "user=postgres"]


def environment(server: harness.Server) -> dict[str, str]:
    passwords = write_private(server.cluster.directory / f"{server.name}.pcppass", f"*:*:{pcp.USER}:{pcp.PASSWORD}\n")
    # LeakSanitizer needs ptrace, which a process can't use after it has given up root.
    return {**os.environ, **SANITIZER_OPTIONS, "LSAN_OPTIONS": "detect_leaks=0", "PCPPASSFILE": str(passwords)}


def run(command: list, variables: dict[str, str]) -> Outcome:
    # Linux may divide CPU time by session, and each server process has its own. Without a new session, the command
    # would starve.
    done = subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=2 * harness.WAIT_LIMIT, check=False,
                          start_new_session=True)
    assert not SANITIZER_REPORT.search(done.stdout), done.stdout
    return Outcome(done.returncode, done.stdout)


def rejoin(server: harness.Server, gates: list[Gate], *options, launcher: tuple = (), **variables) -> Outcome:
    return run([*launcher, Gate.program, "rejoin", *arguments(server.directory, gates), *options],
               environment(server) | variables)
