"""bench/run works. Its times are not checked."""

import importlib
import json
import os
import subprocess
import sys
from pathlib import Path

import harness
from gate import Gate

ROOT = Path(__file__).resolve().parents[3]


def test_the_files_of_init_are_compared_with_pgbouncer():
    output = harness.make_directory() / "results.json"
    done = subprocess.run(["/usr/bin/python3", "-B", ROOT / "bench/main.py", "--program", Gate.program, "--rounds", "1",
                           "--targets", "session", "--only", "directus", "--json", output],
                          env=os.environ | {"PYTHONPATH": str(ROOT / "test/support")}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    results = json.loads(output.read_text())["workloads"]["directus"]["targets"]
    assert results["pgtorii-init"]["reference"] == "pgbouncer-secure"
    ours, theirs = (results[key]["measures"] for key in ("pgtorii-init", "pgbouncer-secure"))
    assert ours["cpu_us"]["ratio"] and ours["server_cpu_us"]["ratio"]
    assert theirs["primary_statements"]["median"] == theirs["statements"]["median"] >= 1
    assert ours["primary_statements"]["median"] < ours["statements"]["median"]


def test_the_scripts_run_and_their_statements_are_distinct():
    sys.path.append(str(ROOT / "bench"))
    runs, servers, workloads = map(importlib.import_module, ("runs", "servers", "workloads"))
    rows = {row.key: row for row in workloads.WORKLOADS}
    with servers.make_cluster(scale=1, standbys=0) as cluster:
        for file in ("application.sql", "statements.sql"):
            servers.load(cluster, servers.SCHEMAS / file, {"tenants": 0})
        for key in (*workloads.GROUPS["texts"], *workloads.GROUPS["code"]):
            rows[key].run_fixed(cluster.primary.port, workloads.SCRIPTS, 2)
        assert cluster.primary.one("SELECT count(DISTINCT (rank IS NULL, is_public)) FROM notes WHERE body IS NULL",
                                   dbname=servers.DATABASE) == 4
        cluster.primary.set("pg_stat_statements.track", "top")
        distinct = workloads.Distinct("", "", (), statements=200, scale=10)
        distinct.warm_up(runs.Bout(cluster, cluster.primary.port, workloads.SCRIPTS, False, None))
        assert cluster.primary.one("SELECT count(*) FROM pg_stat_statements WHERE calls = 2"
                                   """ AND query LIKE 'SELECT "wide%'""") == 2000
