"""The harness can crash a process at any moment."""

import sys

import harness

# The search of a long PATH keeps the parent in vfork() for most of its time.
SPAWN_SCRIPT = """
import os
os.environ["PATH"] = "/missing:" * 10000 + "/bin"
for _ in range(1000):
    os.waitpid(os.posix_spawnp("true", ["true"], {}), 0)
"""


def test_a_process_is_killed_while_it_starts_another():
    log = harness.make_directory() / "log"
    for _ in range(10):
        process = harness.start_process([sys.executable, "-c", SPAWN_SCRIPT], log, as_owner=False)
        harness.wait_until(lambda pid=process.pid: harness.descendants_of(pid), "the process has a child")
        harness.kill_tree(process)
        assert process.returncode == -9
