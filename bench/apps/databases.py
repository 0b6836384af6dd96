"""The cluster, and the applications' databases in it."""

import subprocess

import harness
from apps.application import PASSWORD, ROLE, Application
from apps.server_time import LOG_SETTINGS
from servers import DATABASE

SETTINGS = {"max_connections": 200, "shared_buffers": "128MB", "log_statement": "none", **LOG_SETTINGS}


def make_cluster() -> harness.Cluster:
    """Starts a primary and two standbys."""
    harness.SERVER_SETTINGS |= SETTINGS
    cluster = harness.Cluster(standbys=2)
    cluster.run(f"CREATE ROLE {ROLE} LOGIN PASSWORD '{PASSWORD}'")
    return cluster


def _create(cluster: harness.Cluster, template: str) -> None:
    cluster.primary.run(f"DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)")
    cluster.run(f"CREATE DATABASE {DATABASE} OWNER {ROLE} TEMPLATE {template}")


def run_client(cluster: harness.Cluster, program: str, *arguments: str) -> None:
    """Runs psql or pg_dump on the application's database."""
    subprocess.run([cluster.programs / program, "-h", "127.0.0.1", "-p", str(cluster.primary.port), "-U", "postgres",
                    "-d", DATABASE, *arguments], check=True, stdout=subprocess.DEVNULL)


def is_installed(application: Application) -> bool:
    """Whether an earlier run has left a dump of its database."""
    return (application.home / "dump.sql").exists()


def make_template(cluster: harness.Cluster, application: Application) -> None:
    """Makes the database that reset() copies. The first run installs the application, and keeps a dump."""
    dump = application.home / "dump.sql"
    application.home.mkdir(parents=True, exist_ok=True)
    application.install_program()
    if not is_installed(application):
        _create(cluster, "template0")
        application.install_database(cluster.primary.port)
        run_client(cluster, "pg_dump", "-f", f"{dump}.new")
        dump.with_suffix(".sql.new").rename(dump)
    _create(cluster, "template0")
    run_client(cluster, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", str(dump), "-c", "VACUUM ANALYZE")
    cluster.run(f"CREATE DATABASE {application.key} TEMPLATE {DATABASE}")


def reset(cluster: harness.Cluster, application: Application) -> None:
    """Gives the application a newly installed database."""
    _create(cluster, application.key)


def set_replay_delay(cluster: harness.Cluster, milliseconds: int) -> None:
    """The standbys replay each commit so much later."""
    for standby in cluster.standbys:
        standby.set("recovery_min_apply_delay", str(milliseconds))
