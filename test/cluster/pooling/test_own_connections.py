"""pgtorii's own connections leave a database that a command needs for itself."""

import itertools

import harness
from gate import Gate

STANDBYS = 1
AUTH_QUERY = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1"
OWN = {"sr_check_database": "checks", "health_check_database": "checks", "sr_check_period": 60,
       "health_check_period": 0, "causal_reads": "global"}


def prepare(cluster):
    for database in ("checks", "users"):
        cluster.run(f"CREATE DATABASE {database}")
    cluster.run("CREATE TABLE t (i int); CREATE ROLE app LOGIN PASSWORD 'one'; GRANT ALL ON t TO app")


def wait_for_connections(cluster, database: str, count: int) -> None:
    cluster.primary.wait_for_backends(f"datname = '{database}'", count)


def test_the_database_of_the_checks_can_be_copied(cluster):
    for is_direct, has_client in itertools.product((False, True), repeat=2):
        with Gate(cluster, **OWN) as gate, cluster.primary.session() as direct:
            if has_client:
                with gate.wire() as client:
                    for sql in ("INSERT INTO t VALUES (1)", "TABLE t"):
                        client.query(sql)
                wait_for_connections(cluster, "checks", 3)  # for health, lockouts and causal reads
            with cluster.primary.session() if is_direct else gate.session() as admin:
                admin.run("CREATE DATABASE copy TEMPLATE checks")
            direct.run("DROP DATABASE copy")
            gate.wait_for_status(0, "up")  # it is "waiting" until the first login has been noticed
            assert "is down" not in gate.log.since()


def test_the_database_of_the_checks_can_be_dropped_soon_after_it_was_missing(cluster):
    """Until the next probe, only the connection for causal reads is there."""
    cluster.run("CREATE DATABASE brief")
    with Gate(cluster, **OWN | {"sr_check_database": "brief"}) as gate, gate.wire() as client, \
            cluster.primary.session() as direct:
        direct.run("ALTER DATABASE brief RENAME TO away")
        cluster.primary.log.wait_for('database "brief" does not exist')
        direct.run("ALTER DATABASE away RENAME TO brief")

        def has_connected() -> bool:
            client.query("INSERT INTO t VALUES (1)")
            client.query("TABLE t")
            return direct.one("SELECT count(*) FROM pg_stat_activity WHERE datname = 'brief'") > 0

        harness.wait_until(has_connected, "the WAL position is read")
        direct.run("DROP DATABASE brief")


def test_a_frequent_check_does_not_hide_the_command(cluster):
    """Its login waits for the lock. If it has just begun, the command fails, so a second attempt is allowed."""
    def copies() -> bool:
        client.query("INSERT INTO t VALUES (1)")
        client.query("TABLE t")
        return client.query("CREATE DATABASE copy TEMPLATE checks").error is None

    with Gate(cluster, **OWN | {"sr_check_period": 1}) as gate, gate.wire() as client:
        for _ in range(6):
            assert copies() or copies()
            client.query("DROP DATABASE copy")


def test_the_database_of_auth_query_can_be_renamed_and_dropped(cluster):
    files = {"pool_hba.conf": "host all postgres all trust\nhost all all all scram-sha-256\n"}
    with Gate(cluster, **OWN, files=files, enable_pool_hba="on", auth_query=AUTH_QUERY, auth_user="postgres",
              auth_dbname="users") as gate, cluster.primary.session() as direct:
        for sql in ("ALTER DATABASE users RENAME TO renamed", "DROP DATABASE users"):
            with gate.session(user="app", password="one"):
                wait_for_connections(cluster, "users", 2)
                direct.run(sql)
            if "RENAME" in sql:
                direct.run("ALTER DATABASE renamed RENAME TO users")
