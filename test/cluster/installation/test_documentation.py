"""The examples in the README and docs/ work as printed. printed_pages.py runs them."""

import os
import subprocess
import sys
from pathlib import Path

import harness
import printed_pages
from gate import Gate
from run import Skip

HERE = Path(__file__).parent
TEST_LIMIT = 600
# These pages have no code blocks, or another test runs them.
PAGES_NOT_RUN_HERE = {"architecture.md", "containers.md", "differences.md", "load-balancers.md", "kubernetes.md",
                      "parameters.md", "testing.md", "three-hosts.md", "troubleshooting.md", "upgrading.md"}
NAMESPACE_SETUP_SCRIPT = """set -e
mount -t tmpfs none "$1"
mkdir "$1"/new "$1"/work "$1"/run
mount -t overlay overlay -o lowerdir=/etc,upperdir="$1"/new,workdir="$1"/work /etc
chmod 777 "$1"/run
mkdir -p /run/postgresql /var/log/postgresql
mount --bind "$1"/run /var/log/postgresql
ip link set lo up
mount --bind "$1"/run /run/postgresql
shift
exec "$@"
"""


def run_in_namespaces(*command) -> subprocess.CompletedProcess:
    """Runs a command with a network and a /etc of its own."""
    return subprocess.run(["unshare", "--mount", "--net", "bash", "-c", NAMESPACE_SETUP_SCRIPT, "-",
                           harness.make_directory(), *command],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=TEST_LIMIT)


def test_the_documented_commands_work():
    if os.geteuid() != 0:
        raise Skip("only root can have a network and a /etc of its own")
    probe = run_in_namespaces("true")
    if probe.returncode != 0:
        raise Skip(f"this machine allows no network and /etc of its own: {probe.stdout.strip()}")
    done = run_in_namespaces(sys.executable, "-B", HERE.parent / "run.py", "--program", Gate.program, "printed_pages")
    print(done.stdout)
    assert done.returncode == 0


def test_every_page_is_tested_or_exempt():
    code = Path(printed_pages.__file__).read_text()
    for page in sorted((HERE.parents[2] / "docs").glob("*.md")):
        assert page.name in PAGES_NOT_RUN_HERE or page.name in code, f"{page.name} is played by no test"
