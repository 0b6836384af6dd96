"""The test harness's cluster, set up for measuring."""

import base64
import functools
import hashlib
import hmac
import signal
import subprocess
from collections.abc import Mapping
from pathlib import Path

import certificates
import harness

DATABASE = "bench"  # not postgres: Pgpool-II never keeps a connection to that one for reuse
SERVER_CONNECTIONS = 900
COLD_USER = "bench_cold"  # has no pool when a proxy has started
SCRAM_USER = "bench_scram"  # needs its password at the proxies, and at secure servers
SCRAM_PASSWORD = "bench"  # noqa: S105: of this user alone
SCHEMAS = Path(__file__).resolve().parent / "schemas"

SETTINGS = {
    "max_connections": SERVER_CONNECTIONS,
    "shared_buffers": "256MB",
    "max_wal_size": "4GB",
    "checkpoint_timeout": "1h",
    "log_statement": "none",
    "log_min_messages": "fatal",
    "shared_preload_libraries": "pg_stat_statements",  # server_counts.py enables it
    "pg_stat_statements.track": "none",
    "compute_query_id": "on",  # a statement that was prepared without an ID is never counted
}


@functools.cache
def certificate() -> certificates.Certificate:
    """What secure servers and the proxies show to clients that ask for TLS."""
    return certificates.Authority().issue("localhost")


@functools.cache
def scram_verifier() -> str:
    """What servers and proxies keep of SCRAM_PASSWORD (RFC 5802)."""
    salt = b"sixteen bytes :)"
    salted = hashlib.pbkdf2_hmac("sha256", SCRAM_PASSWORD.encode(), salt, 4096)

    def key(name: bytes) -> bytes:
        return hmac.digest(salted, name, "sha256")

    stored = hashlib.sha256(key(b"Client Key")).digest()
    texts = [base64.b64encode(part).decode() for part in (salt, stored, key(b"Server Key"))]
    return "SCRAM-SHA-256$4096:{}${}:{}".format(*texts)


def make_cluster(scale: int, standbys: int = 1, is_secure: bool = False) -> harness.Cluster:
    """Starts the servers and fills pgbench's tables: 100,000 accounts times `scale`.

    Secure servers require TLS and SCRAM of all users but postgres. The others trust all users, and have no TLS.
    """
    harness.SERVER_SETTINGS |= SETTINGS | {"ssl": "on" if is_secure else "off"}
    if is_secure:
        harness.SERVER_SETTINGS |= {"ssl_cert_file": certificate().certificate, "ssl_key_file": certificate().key}
    cluster = harness.Cluster(standbys)
    if is_secure:
        for server in cluster.servers:
            server.write_hba("host all postgres 127.0.0.1/32 trust", "hostssl all all 127.0.0.1/32 scram-sha-256")
    cluster.primary.run(f"CREATE DATABASE {DATABASE}")
    cluster.primary.run("CREATE EXTENSION pg_stat_statements")
    subprocess.run(["pgbench", "-i", "-q", "-s", str(scale), "-h", "127.0.0.1",
                    "-p", str(cluster.primary.port), "-U", "postgres", DATABASE],
                   check=True, capture_output=True)
    cluster.primary.run(f"CREATE ROLE {SCRAM_USER} LOGIN PASSWORD '{scram_verifier()}'")
    cluster.primary.run(f"GRANT pg_read_all_data, pg_write_all_data TO {SCRAM_USER}")
    cluster.primary.run("CREATE UNLOGGED TABLE bench_copy (id int, filler text)", dbname=DATABASE)
    cluster.primary.run("CREATE FUNCTION bench_add(which int) RETURNS int LANGUAGE plpgsql AS"
                        " 'BEGIN UPDATE pgbench_accounts SET abalance = abalance + 1"
                        " WHERE aid = which; RETURN 1; END'", dbname=DATABASE)
    cluster.wait_for_replay()
    return cluster


def load(cluster: harness.Cluster, script: Path, variables: Mapping[str, int] | None = None,
         database: str = DATABASE) -> None:
    """Runs a psql script on the primary, and waits until the standbys have replayed it."""
    done = subprocess.run(["psql", "-Xq", "-h", "127.0.0.1", "-p", str(cluster.primary.port), "-U", "postgres",
                           "-vON_ERROR_STOP=1", *(f"-v{name}={value}" for name, value in (variables or {}).items()),
                           "-f", str(script), database], capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(done.stderr)
    cluster.wait_for_replay()


def pids(cluster: harness.Cluster) -> list[int]:
    """The postmasters."""
    return [server.process.pid for server in cluster.servers if server.process]


def stop_cluster(cluster: harness.Cluster) -> None:
    """Ends the servers at once, but by their own hand: a killed one leaves shared memory behind."""
    for server in reversed(cluster.servers):
        server.stop(signal.SIGQUIT)
