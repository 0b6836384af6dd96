"""What a pool learns from a new connection to PostgreSQL 18: login event triggers, and changed defaults."""

import contextlib

import harness
import postgres_versions
from gate import Gate
from test_doctor import Doctor

MODES = ("session", "transaction")
ON_PRIMARY = "/*NO LOAD BALANCE*/ "
TRIGGER_MESSAGE = "has a login event trigger"


def make_cluster() -> harness.Cluster:
    return postgres_versions.cluster(18, 1)


def prepare(cluster):
    cluster.run("CREATE ROLE app LOGIN; CREATE TABLE t AS SELECT 1 AS v; GRANT SELECT ON t TO app;"
                "CREATE FUNCTION welcome() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN"
                " PERFORM set_config('app.name', current_setting('application_name'), false); END $$")


@contextlib.contextmanager
def temporary_change(cluster, change: str, undo: str):
    cluster.run(change)
    try:
        yield
    finally:
        cluster.run(undo)


@contextlib.contextmanager
def login_trigger(cluster, run=None):
    with cluster.primary.session() as primary, cluster.standbys[0].session() as standby:
        (run or cluster.run)("CREATE EVENT TRIGGER welcome ON login EXECUTE FUNCTION welcome()")
        try:
            yield
        finally:
            # The standby refuses logins from the DROP until a login at the primary has cleared dathasloginevt.
            primary.run("DROP EVENT TRIGGER welcome")
            cluster.primary.session().close()
            primary.run("SELECT pg_switch_wal()")
            harness.wait_until(lambda: not standby.one("SELECT bool_or(dathasloginevt) FROM pg_database"),
                               "the standby has replayed that")


def backend_pid_of_login(gate: Gate, **startup) -> str:
    """The server process of a client that leaves at once."""
    with gate.wire(user="app", **startup) as client:
        return client.query(ON_PRIMARY + "SELECT pg_backend_pid() + 0").one


def reuses_connections(gate: Gate, **startup) -> bool:
    return len({backend_pid_of_login(gate, **startup) for _ in range(6)}) < 6


def test_a_pool_notices_when_a_login_trigger_is_created_and_dropped(cluster):
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, memory_cache_enabled="on", min_pool_size=1, auth_cache_expire=1) as gate:
            backend_pid_of_login(gate, application_name="early")
            with login_trigger(cluster):
                harness.wait_until(lambda: backend_pid_of_login(gate, application_name="early")
                                   and TRIGGER_MESSAGE in gate.log.since(),
                                   "the pool knows the trigger")
                for name in ("one", "two", "three"):
                    with gate.wire(user="app", application_name=name) as client:
                        for where in ("", ON_PRIMARY) * 3:
                            assert client.query(where + "SELECT current_setting('app.name', true)").one == name, mode
                        assert {client.query("SELECT v FROM t").one for _ in range(10)} == {"1"}
                        assert client.query("SHOW POOL_CACHE").rows[0][0] == "0"
                assert not reuses_connections(gate, application_name="early")
                assert gate.log.since().count(TRIGGER_MESSAGE) == 1
            harness.wait_until(lambda: reuses_connections(gate, application_name="early"),
                               "connections are pooled again")


def test_a_trigger_created_through_pgtorii_fires_for_the_next_login(cluster):
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, worker_threads=1) as gate, gate.wire() as admin:
            gate.wire(user="app", application_name="early").close()
            with login_trigger(cluster, admin.query), gate.wire(user="app", application_name="late") as client:
                assert client.query(ON_PRIMARY + "SELECT current_setting('app.name', true)").one == "late", mode


def test_a_login_trigger_is_noticed_for_a_user_that_cannot_read_pg_database(cluster):
    with temporary_change(cluster, "REVOKE SELECT ON pg_database FROM PUBLIC", "GRANT SELECT ON pg_database TO PUBLIC"):
        with Gate(cluster) as gate:
            assert reuses_connections(gate)
        with login_trigger(cluster), Gate(cluster) as gate:
            assert not reuses_connections(gate)


def test_check_names_the_databases_with_a_trigger(cluster):
    with login_trigger(cluster):
        Doctor(*cluster.servers).has_one("warning", "login event trigger: postgres")


def test_a_client_that_needs_a_new_connection_receives_its_parameters(cluster):
    for mode in MODES:
        with Gate(cluster, pool_mode=mode, load_balance_mode="off") as gate, gate.wire(user="app") as old:
            old.query("BEGIN; SELECT 1")
            with temporary_change(cluster, "ALTER ROLE app SET TimeZone = 'Asia/Tokyo'",
                                  "ALTER ROLE app RESET TimeZone"):
                for _ in range(3):
                    with gate.wire(user="app") as client:
                        assert client.parameters["TimeZone"] == client.query("SHOW TimeZone").one == "Asia/Tokyo"
                    old.query("COMMIT")  # frees a connection with the old TimeZone, which no new client may get
