"""Defaults and passwords change at random under pgbench, and no session ends."""

import os
import random
import subprocess

import harness
from gate import Gate

STANDBYS = 1
CHANGE_COUNT = 100
AUTH_QUERY = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1"
HBA = "host all postgres all trust\nhost all all all scram-sha-256\n"
SCRIPT = """\\set id random(1, 100)
SELECT n FROM counter WHERE id = :id;
BEGIN;
UPDATE counter SET n = n + 1 WHERE id = :id;
COMMIT;
\\sleep 20 ms
"""
PARAMETERS = {"app.flag": ("on", "off"), "hnsw.ef_search": (40, 100), "work_mem": (5000, 6000),
              "lo_compat_privileges": ("on", "off"), "pg_trgm.similarity_threshold": (0.2, 0.5),
              "search_path": ("public", "public, other"), "statement_timeout": (3600000, 7200000)}


def prepare(cluster):
    cluster.run("CREATE TABLE counter AS SELECT id, 0 AS n FROM generate_series(1, 100) AS id;"
                "GRANT ALL ON counter TO PUBLIC")
    for server in cluster.servers:
        server.write_hba("host all postgres 127.0.0.1/32 trust", "host all all 127.0.0.1/32 scram-sha-256")


def change_a_default(choices: random.Random, user: str) -> str:
    name = choices.choice(list(PARAMETERS))
    owner = choices.choice((f"ROLE {user}", "DATABASE postgres", f"ROLE {user} IN DATABASE postgres"))
    if choices.random() < 0.3:
        return f"ALTER {owner} RESET {name}"
    return f"ALTER {owner} SET {name} = {choices.choice(PARAMETERS[name])}"


def test_no_session_ends(cluster):
    seed = int(os.environ.get("PGTORII_SEED", "1"))
    for mode in ("session", "transaction"):
        choices, user, password = random.Random(seed), f"app_{mode}", "first"
        cluster.run(f"CREATE ROLE {user} LOGIN PASSWORD '{password}'; ALTER DATABASE postgres RESET ALL")
        # With a short server_lifetime, sessions that share connections keep needing new ones.
        with Gate(cluster, pool_mode=mode, files={"pool_hba.conf": HBA, "script": SCRIPT}, enable_pool_hba="on",
                  auth_query=AUTH_QUERY, server_lifetime=1, max_pool=4) as gate:
            command = ["pgbench", "-n", "-c", "8", "-T", "600", "-f", gate.directory / "script", "-h", "127.0.0.1",
                       "-p", str(gate.port), "-U", user, "postgres"]
            output = gate.directory / "pgbench.log"
            with output.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file,
                                                            env=os.environ | {"PGPASSWORD": password}) as load:
                try:
                    make_changes(cluster, gate, choices, user)
                    assert load.poll() is None and "abort" not in output.read_text(), output.read_text()
                finally:
                    load.kill()


def make_changes(cluster, gate: Gate, choices: random.Random, user: str) -> None:
    def wait_for_commits() -> None:
        before = cluster.primary.one("SELECT sum(n) FROM counter")
        harness.wait_until(lambda: cluster.primary.one("SELECT sum(n) FROM counter") >= before + 16, "pgbench goes on")

    password = "first"
    wait_for_commits()
    for number in range(CHANGE_COUNT):
        if choices.random() < 0.3:
            password = f"password{number}"
            cluster.primary.run(f"ALTER ROLE {user} PASSWORD '{password}'")
        else:
            cluster.primary.run(change_a_default(choices, user))
        with gate.session(user=user, password=password):  # from now on, pgtorii has the credential
            wait_for_commits()
