"""Counts pgtorii's user-space instructions with valgrind."""

import re
import subprocess
from pathlib import Path

import harness
import targets
import workloads

# Reads go to a standby. With one server, periodic catalog work makes the instruction counts vary by several percent.
READS_ON_STANDBY_CONF = "backend_weight0 = 0\n"
TRANSACTIONS_PER_RUN = (8000, 16000)  # of all clients; the first ones cause catalog lookups


def stripped(program: Path) -> Path:
    """Returns a copy without debug information, because valgrind cannot read DWARF 5."""
    copy = harness.make_directory() / "pgtorii"
    subprocess.run(["strip", "--strip-debug", "-o", copy, program], check=True)
    copy.chmod(0o755)
    return copy


def instructions(cluster: harness.Cluster, program: Path, workload: workloads.Pgbench, mode: str, more: str) -> float:
    """Returns the instructions per transaction, from two runs of different length. `more` is added to pgpool.conf."""
    kind = targets.Kind("pgtorii", "pgtorii",
                        lambda site: targets._pgtorii(site, 1, mode, READS_ON_STANDBY_CONF + more))
    totals = []
    for count in TRANSACTIONS_PER_RUN:
        out = harness.make_directory() / "callgrind"
        wrapper = ["valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={out}"]
        proxy = targets.Proxy(kind, cluster, workload.size, program, wrapper)
        try:
            workload.run_fixed(proxy.port, workloads.SCRIPTS, count // workload.clients)
        finally:
            proxy.stop()
        totals.append(int(re.findall(r"^totals: (\d+)", out.read_text(errors="replace"), re.MULTILINE)[0]))
    return (totals[1] - totals[0]) / (TRANSACTIONS_PER_RUN[1] - TRANSACTIONS_PER_RUN[0])
