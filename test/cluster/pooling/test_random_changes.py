"""Random changes of roles, defaults, passwords and column types: each answer is that of a direct connection.

PGTORII_SEED is the first seed, PGTORII_SCRIPTS the number of scripts. A seed also chooses the configuration. The test
ends after PGTORII_FAILURES failing scripts, each of which is shortened and printed.
"""

import collections
import contextlib
import functools
import itertools
import os

import harness
from change_play import Difference, Player
from change_scripts import CLIENTS, DATABASE, SCHEMA, script_of
from gate import Gate
from tenant_play import shrink

SCRIPT_COUNT = int(os.environ.get("PGTORII_SCRIPTS", 32))
FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
FAILURES_MAX = int(os.environ.get("PGTORII_FAILURES", 1))
TEST_LIMIT = 180 + SCRIPT_COUNT + 120 * FAILURES_MAX  # seconds

SETTINGS = {"num_init_children": len(CLIENTS), "max_pool": 4, "query_wait_timeout": 20, "causal_reads": "global",
            "causal_reads_by_table": "on",
            "auth_delay": 0, "auth_query": "SELECT rolname, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword "
                                           "END FROM pg_authid WHERE rolname = $1 AND rolcanlogin"}
METHODS = ("trust", "scram-sha-256")  # they run at the same time, each with its own servers
CONFIGURATIONS = list(itertools.product(METHODS, ("session", "transaction"), ("off", "on")))


def rules_of(method: str) -> tuple[str, ...]:
    return "host all postgres 127.0.0.1/32 trust", f"host all all 127.0.0.1/32 {method}"


@contextlib.contextmanager
def cluster_with(standbys: int, method: str):
    with harness.Cluster(standbys) as cluster:
        for server in cluster.servers:
            server.write_hba(*rules_of(method))
            server.set("log_statement", "none")
        cluster.primary.set("wal_writer_delay", "5ms")  # a ROLLBACK releases locks on the standby, too
        cluster.primary.run(f"CREATE DATABASE {DATABASE}")
        cluster.primary.run(SCHEMA, dbname=DATABASE)
        yield cluster


def report(found: Difference, player: Player) -> str:
    if again := player.play(found.script) or player.play(found.script):
        return str(shrink(again, player.play))
    return f"{found}\n  It did not fail again: it depends on timing, or on scripts before it."


def play_scripts(method: str, failed: list[int], counts: collections.Counter) -> None:
    with cluster_with(0, method) as oracle, cluster_with(1, method) as cluster:
        for number, (its_method, pool_mode, cache) in enumerate(CONFIGURATIONS):
            seeds = [seed for seed in range(FIRST_SEED, FIRST_SEED + SCRIPT_COUNT)
                     if seed % len(CONFIGURATIONS) == number]
            if its_method != method or not seeds:
                continue
            with (Gate(cluster, pool_mode=pool_mode, memory_cache_enabled=cache, enable_pool_hba="on",
                       files={"pool_hba.conf": "\n".join(rules_of(method)) + "\n"}, **SETTINGS) as gate,
                  contextlib.closing(Player(oracle, cluster, gate.port, counts)) as player):
                for seed in seeds:
                    if len(failed) >= FAILURES_MAX:
                        return
                    if found := player.play(script_of(seed)):
                        failed.append(seed)
                        print(f"PGTORII_SEED={seed} PGTORII_SCRIPTS=1: {method}, {pool_mode} pooling, "
                              f"query cache {cache}\n{report(found, player)}", flush=True)
                counts["reads on the standby"] += int(gate.nodes()[1]["select_cnt"])


def test_scripts_through_pgtorii_match_a_direct_connection():
    failed, counts = [], {method: collections.Counter() for method in METHODS}
    harness.run_in_parallel(*(functools.partial(play_scripts, method, failed, counts[method]) for method in METHODS))
    total = sum(counts.values(), collections.Counter())
    print(", ".join(f"{count} {name}" for name, count in sorted(total.items())))
    assert not failed, f"{len(failed)} scripts were answered wrongly, as printed above: seeds {failed}"
    assert SCRIPT_COUNT < len(CONFIGURATIONS) or (total["reads on the standby"] and total["results"] > total["errors"])
