"""What 0.2.0 did, and its tests did not hold. Each configuration names only parameters of 0.2.0."""

import contextlib
import subprocess
import time

import harness
import wire
from gate import Gate
from scenario import AdminGate, prepared

PORT = "current_setting('port')::int"
UNPROVOKED_SECONDS = 4  # for what pgtorii might do in the background, at its periods of one second


def prepare(cluster):
    cluster.run("CREATE ROLE app LOGIN")


def make_database(cluster, name: str, sql: str = "") -> dict:
    """Creates a database with the table t, and returns the login of an ordinary user."""
    cluster.run(f"CREATE DATABASE {name}")
    cluster.primary.run(f"CREATE TABLE t (i int); GRANT ALL ON t TO PUBLIC; {sql}", dbname=name)
    cluster.wait_for_replay()
    return {"database": name, "user": "app"}


def run(client: wire.Wire, sql: str) -> wire.Answer:
    """Fails with the error that the client gets. psycopg2 would not show a FATAL."""
    answer = client.query(sql)
    assert not answer.error, f"{sql}: {answer.error['S']} {answer.error['C']} {answer.error['M']}"
    assert answer.kinds.endswith("Z"), f"{sql}: the connection was closed"
    return answer


def write_after_a_new_default(cluster, database: str, default: str, mode: str) -> int:
    """Six open sessions write at once after a new default and a new login. Returns the number of rows."""
    login = make_database(cluster, database)
    with Gate(cluster, pool_mode=mode) as gate, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire(**login)) for _ in range(6)]
        for client in clients:
            run(client, "SELECT count(*) FROM t")
        cluster.run(f"ALTER DATABASE {database} SET {default}")
        run(stack.enter_context(gate.wire(**login)), "SELECT count(*) FROM t")
        for sql in ("BEGIN", "INSERT INTO t VALUES (1)", "COMMIT"):
            for client in clients:
                run(client, sql)
    return cluster.primary.one("SELECT count(*) FROM t", dbname=database)


def test_u3_a_new_custom_default_ends_no_session_in_transaction_pooling(cluster):
    assert write_after_a_new_default(cluster, "flag_shared", "app.flag = 'on'", "transaction") == 6


def test_u3_a_new_custom_default_ends_no_session_in_session_pooling(cluster):
    assert write_after_a_new_default(cluster, "flag_own", "app.flag = 'on'", "session") == 6


def test_u3_a_new_default_of_an_extension_ends_no_session(cluster):
    assert write_after_a_new_default(cluster, "trigrams", "pg_trgm.similarity_threshold = 0.5", "transaction") == 6


def commit_after(cluster, login: dict, lockout: str) -> str:
    with Gate(cluster) as gate, gate.wire(**login) as client:
        run(client, "BEGIN")
        run(client, "INSERT INTO t VALUES (1)")
        cluster.run(lockout)
        time.sleep(UNPROVOKED_SECONDS)
        return run(client, "COMMIT").tags[0]


def test_u4_a_transaction_commits_after_nologin(cluster):
    login = make_database(cluster, "rotated", "CREATE ROLE leaving LOGIN") | {"user": "leaving"}
    assert commit_after(cluster, login, "ALTER ROLE leaving NOLOGIN") == "COMMIT"


def test_u4_a_transaction_commits_after_revoke_connect(cluster):
    login = make_database(cluster, "closed")
    assert commit_after(cluster, login, "REVOKE CONNECT ON DATABASE closed FROM PUBLIC") == "COMMIT"


def test_u5_the_database_of_the_checks_can_be_copied(cluster):
    make_database(cluster, "shop")
    with Gate(cluster, sr_check_database="shop") as gate, gate.session(user="app") as client:
        client.one("SELECT 1")
        time.sleep(UNPROVOKED_SECONDS)
        with gate.session() as administrator:
            assert administrator.run("CREATE DATABASE copy TEMPLATE shop") == "CREATE DATABASE"


def test_u6_a_transaction_has_one_process_id(cluster):
    make_database(cluster, "audited", """CREATE TABLE ctx (pid int, who text); GRANT ALL ON ctx TO app;
        CREATE FUNCTION who() RETURNS text LANGUAGE sql AS 'SELECT who FROM ctx WHERE pid = pg_backend_pid()'""")
    with Gate(cluster, pool_mode="transaction") as gate, gate.session(dbname="audited", user="app") as session:
        session.run("BEGIN")
        session.run("LOCK TABLE t")
        pid = session.one("SELECT pg_backend_pid()")
        session.run(f"INSERT INTO ctx VALUES ({pid}, 'alice')")
        activity = f"SELECT count(*) FROM pg_stat_activity WHERE pid = ANY('{{{pid}}}')"
        assert session.one("SELECT who()") == "alice", "a function has another process ID"
        assert session.one(activity) == 1, "pg_stat_activity lacks the process ID"
        assert cluster.primary.one(f"SELECT pg_cancel_backend({pid})"), "the server does not know the process ID"


def test_u7_a_full_standby_causes_no_staler_read():
    with harness.Cluster(2) as cluster, contextlib.ExitStack() as stack:
        current, behind = cluster.standbys
        cluster.run("""CREATE TABLE clock AS SELECT 'old' AS age;
            CREATE FUNCTION nap() RETURNS text STABLE LANGUAGE sql AS 'SELECT pg_sleep(3)::text'""")
        gate = stack.enter_context(Gate(cluster, pool_mode="transaction", causal_reads="global", num_init_children=2))

        def session_of_current() -> harness.Session | None:
            session = gate.session()
            if session.one(f"SELECT {PORT} FROM clock") == current.port:
                return stack.enter_context(session)
            session.close()
            return None

        reader, *sleepers = [harness.wait_until(session_of_current, "a session reads on standby 1") for _ in range(3)]
        behind.pause_replay()
        cluster.primary.run("UPDATE clock SET age = 'new'")
        harness.wait_until(lambda: current.one("SELECT age FROM clock") == "new", "standby 1 has the update")
        seen = [reader.one("SELECT age FROM clock")]

        def read_while_full() -> None:
            current.wait_for_backends("wait_event = 'PgSleep'", 2)
            seen.append(reader.one("SELECT age FROM clock"))

        harness.run_in_parallel(read_while_full, *(lambda own=each: own.one("SELECT nap()") for each in sleepers))
        seen.append(reader.one("SELECT age FROM clock"))
        assert seen == ["new"] * 3, seen


def test_u8_a_local_setting_of_a_trigger_is_undefined_in_the_next_session():
    with harness.Cluster(0) as cluster:
        cluster.run("""CREATE TABLE t (i int);
            CREATE FUNCTION choose() RETURNS trigger LANGUAGE plpgsql AS
                $$ BEGIN PERFORM set_config('app.tenant', '7', true); RETURN NEW; END $$;
            CREATE TRIGGER choose BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION choose()""")
        with Gate(cluster, weights=(1,), num_init_children=1, max_pool=1) as gate:
            gate.one("INSERT INTO t VALUES (1) RETURNING i")
            assert gate.one("SELECT current_setting('app.tenant', true)::int") is None


def test_u9_no_slot_is_left_on_a_standby():
    with prepared(harness.Cluster(2)) as cluster:
        for standby in cluster.standbys:
            cluster.primary.run(f"SELECT pg_create_physical_replication_slot('{standby.name}', true)")
            standby.set("primary_slot_name", standby.name)
        harness.wait_until(lambda: cluster.primary.one("SELECT bool_and(active) FROM pg_replication_slots"),
                           "the standbys use their slots")
        with AdminGate(cluster) as gate:
            gate.write()
            time.sleep(2 * UNPROVOKED_SECONDS)
        slots = [each.one("SELECT array_agg(slot_name::text) FROM pg_replication_slots") for each in cluster.standbys]
        assert slots == [None, None], f"the standbys have slots: {slots}"


def apply(gate: Gate, text: str) -> None:
    """Replaces the configuration file, checks it, and reloads."""
    gate.conf.write_text(text)
    mark = gate.log.mark()
    for command in ("--check-config", "reload"):
        done = subprocess.run([Gate.program, command, "-f", gate.conf, *gate.arguments], capture_output=True, text=True)
        assert done.returncode == 0, f"{command} exits with {done.returncode}: {done.stderr}"
    gate.log.wait_for("reload is complete", mark, alive=gate.process)


def value_after_undoing(cluster, appended: str, name: str) -> str:
    with Gate(cluster) as gate:
        backup = gate.conf.read_text()
        apply(gate, backup + appended)
        assert gate.one(f"PGPOOL SHOW {name}") == "on"
        apply(gate, backup)
        return gate.one(f"PGPOOL SHOW {name}")


def test_u10_a_reload_takes_a_backup_without_auto_promote(cluster):
    assert value_after_undoing(cluster, "auto_promote = on\n", "auto_promote") == "off"


def test_u10_a_reload_takes_a_backup_without_five_logging_parameters(cluster):
    names = ("connections", "disconnections", "statement", "per_node_statement", "client_messages")
    assert value_after_undoing(cluster, "".join(f"log_{name} = on\n" for name in names), "log_statement") == "off"


def test_u10_a_reload_takes_a_file_without_the_ciphers_of_unused_tls(cluster):
    with Gate(cluster, ssl_ciphers="HIGH") as gate:
        gate.write_conf(ssl_ciphers=None, log_statement="on")
        apply(gate, gate.conf.read_text())
        assert gate.one("PGPOOL SHOW log_statement") == "on"
