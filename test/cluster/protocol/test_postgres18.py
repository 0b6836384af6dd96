"""Servers and clients of PostgreSQL 18: protocol 3.2, and logins."""

import json
import subprocess

import auth_roles
import harness
import postgres_versions
from auth_roles import PLAIN_FRONTS, all_cases, check, settings
from auth_rules import Case
from gate import Gate

# What libpq 18 does as it is told: connects, and says what it is connected to.
CLIENT = """
import json, sys, threading, time, psycopg2
connection = psycopg2.connect(**json.loads(sys.argv[1]))
connection.autocommit = True
cursor = connection.cursor()
cursor.execute("SELECT current_user, current_setting('server_version_num')::int / 10000")
told = list(cursor.fetchone())
def cancel_until_it_runs():
    while "cancelled" not in told:
        connection.cancel()
        time.sleep(0.1)
threading.Thread(target=cancel_until_it_runs).start()
try:
    cursor.execute("SELECT pg_sleep(600)")
except psycopg2.errors.QueryCanceled:
    told.append("cancelled")
print(json.dumps([psycopg2.extensions.libpq_version() // 10000, connection.info.protocol_version, *told]))
"""


def run_client(gate, **parameters) -> list:
    done = subprocess.run(["/usr/bin/python3", "-c", CLIENT, json.dumps(gate.parameters(**parameters))], text=True,
                          capture_output=True, check=False, timeout=harness.WAIT_LIMIT,
                          env=postgres_versions.libpq_environment(18))
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_logins_and_cancels():
    with postgres_versions.cluster(18, 1) as cluster:
        auth_roles.prepare(cluster, all_cases(["off", *PLAIN_FRONTS]))
        with Gate(cluster, files=auth_roles.files(cluster), **auth_roles.hba_settings(cluster)) as gate:
            check(gate, all_cases(PLAIN_FRONTS))
        with Gate(cluster, **settings(cluster)) as gate:
            check(gate, all_cases(["off"]))
            role = Case("off", "scram-sha-256", "none").role
            for version in ("3.0", "3.2"):
                told = run_client(gate, user=role, password="right", sslmode="disable", min_protocol_version=version,
                                  max_protocol_version=version)
                assert told == [18, 3, role, 18, "cancelled"], told


def test_reads_in_words_of_later_versions_are_balanced():
    """The parser that judges texts is of version 15."""
    with postgres_versions.cluster(18, 1) as cluster, Gate(cluster) as gate, \
            gate.wire() as client:
        for sql in ("SELECT * FROM (SELECT inet_server_port())", "SELECT inet_server_port() + 0 * 1_000 + 0 * 0xFF"):
            assert client.query(sql).one == str(cluster.standbys[0].port), sql
