"""Passwords change and users are locked out while they have sessions."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import harness
import wire
from gate import Gate

STANDBYS = 1
PORT_QUERY = "SELECT inet_server_port()"
WRITE = "INSERT INTO t VALUES (1)"
AUTH_QUERY = ("SELECT rolname, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END"
              " FROM pg_authid WHERE rolname = $1 AND rolcanlogin")
IN_PG_SLEEP = "wait_event = 'PgSleep'"
IS_ROLE_CHECK_BACKEND = "application_name = 'pgtorii role check'"


def prepare(cluster):
    cluster.primary.run("CREATE DATABASE private")
    cluster.run("CREATE TABLE t (i int); GRANT ALL ON t TO PUBLIC; REVOKE CONNECT ON DATABASE private FROM PUBLIC")
    cluster.primary.run("ALTER SYSTEM SET log_connections = on")
    for server in cluster.servers:
        server.write_hba("host all postgres 127.0.0.1/32 trust", "host all all 127.0.0.1/32 scram-sha-256")


def create_roles(cluster, *roles: str) -> None:
    cluster.run("".join(f"CREATE ROLE {role} LOGIN PASSWORD 'one';" for role in roles))


@contextlib.contextmanager
def proxy_and_connector(cluster, passwords: str = "", **settings):
    """Yields pgtorii and a function that opens a session."""
    hba = "host all postgres all trust\nhost all /^typed all password\nhost all all all scram-sha-256\n"
    defaults = {"enable_pool_hba": "on", "auth_delay": 0, "auth_cache_expire": 3600, "pool_mode": "transaction"}
    with Gate(cluster, files={"pool_hba.conf": hba, "pool_passwd": passwords}, **defaults | settings) as gate, \
            contextlib.ExitStack() as clients:
        def connect(user: str, password: str = "one", database: str = "postgres") -> wire.Wire:
            client = clients.enter_context(wire.Wire(gate.port))
            answer = client.prove(password, user=user, database=database)
            assert not answer.error, answer.error
            return client
        yield gate, connect


def login_sqlstate(gate, user: str, password: str, database: str = "postgres") -> str | None:
    with wire.Wire(gate.port) as client:
        error = client.prove(password, user=user, database=database).error
    return error and error["C"]


def close_backends(cluster, user: str) -> None:
    for server in cluster.servers:
        server.terminate(f"SELECT pid FROM pg_stat_activity WHERE usename = '{user}'")


def assert_reads_and_writes(client: wire.Wire) -> None:
    for sql in (PORT_QUERY, WRITE):
        answer = client.query(sql)
        assert answer.tags and not answer.error, answer.error


def assert_session_ends(client: wire.Wire, sqlstate: str) -> None:
    error = client.answer().error
    assert (error["S"], error["C"]) == ("FATAL", sqlstate), error
    assert client.is_closed()


def wait_for_role_checks(cluster, count: int) -> None:
    mark = cluster.primary.log.mark()
    harness.wait_until(lambda: len(cluster.primary.statements(mark, "r.rolcanlogin")) >= count, "roles are checked")


@contextlib.contextmanager
def paused_replay(standby):
    standby.pause_replay()
    try:
        yield
    finally:
        standby.run("SELECT pg_wal_replay_resume()")


def test_sessions_follow_pool_passwd_in_either_order(cluster):
    for mode in ("transaction", "session"):
        user = f"web_{mode}"
        create_roles(cluster, user)
        entries = f"guest:TEXTone\n{user}:TEXT{{0}}\nserver_user/{user}:TEXT{{0}}\n"
        with proxy_and_connector(cluster, entries.format("one"), pool_mode=mode, database_alias_list="shop:postgres",
                                 server_user_list=f"shop:{user}") as (gate, connect):
            clients = [connect(user), connect("guest", database="shop")]
            with paused_replay(cluster.standbys[0]):
                cluster.primary.run(f"ALTER ROLE {user} PASSWORD 'two'")
                gate.write_files({"pool_passwd": entries.format("two")})
                gate.reload()
                close_backends(cluster, user)
                clients.append(connect(user, "two"))
                assert login_sqlstate(gate, user, "one") == "28P01"
                for client in clients:
                    assert_reads_and_writes(client)
                    assert int(client.query(PORT_QUERY).one) == cluster.standbys[0].port
            gate.write_files({"pool_passwd": entries.format("three")})
            gate.reload()
            for on_server in ("two", "three"):
                cluster.run(f"ALTER ROLE {user} PASSWORD '{on_server}'")
                close_backends(cluster, user)
                clients.append(connect(user, "three"))
                assert login_sqlstate(gate, user, "two") == "28P01"
                for client in clients:
                    assert_reads_and_writes(client)


def test_an_old_password_cannot_log_in_through_the_new_entry(cluster):
    """Once the pool_passwd entry is removed, the servers verify the client's clear-text password."""
    create_roles(cluster, "typed_old")
    with proxy_and_connector(cluster, "typed_old:TEXTone\n") as (gate, connect):
        client = connect("typed_old")
        cluster.run("ALTER ROLE typed_old PASSWORD 'two'")
        for entry in ("typed_old:TEXTtwo\n", "other:TEXTone\n"):
            gate.write_files({"pool_passwd": entry})
            gate.reload()
            close_backends(cluster, "typed_old")
            assert_reads_and_writes(client)
            assert login_sqlstate(gate, "typed_old", "one") == "28P01"


def test_auth_query_accepts_a_new_password_at_once(cluster):
    create_roles(cluster, "bob", "typed_bob")
    with proxy_and_connector(cluster, auth_query=AUTH_QUERY) as (gate, connect), paused_replay(cluster.standbys[0]):
        for user in ("bob", "typed_bob"):
            assert_reads_and_writes(connect(user))
            cluster.primary.run(f"ALTER ROLE {user} PASSWORD 'two'")
            assert_reads_and_writes(connect(user, "two"))
            cluster.primary.run(f"ALTER ROLE {user} PASSWORD 'three'")
            assert login_sqlstate(gate, user, "two") == "28P01"


def test_a_session_outlives_its_password_until_it_needs_a_connection(cluster):
    changes = {"changed": "PASSWORD 'two'", "expired": "VALID UNTIL '2001-01-01'"}
    create_roles(cluster, *changes)
    with proxy_and_connector(cluster, auth_query=AUTH_QUERY, weights=(1, 0), worker_threads=1, pool_mode="session",
                             user_pool_mode_list="expired:transaction") as (gate, connect):
        clients = {user: connect(user) for user in changes}
        for user, change in changes.items():
            assert_reads_and_writes(clients[user])
            cluster.run(f"ALTER ROLE {user} {change}")
            assert login_sqlstate(gate, user, "one") == "28P01"
        wait_for_role_checks(cluster, 2)
        for user, client in clients.items():
            assert_reads_and_writes(client)
            close_backends(cluster, user)
            assert_session_ends(client.send(wire.query(WRITE)), "28P01")


def test_open_sessions_use_the_newest_password_of_their_role(cluster):
    for mode in ("session", "transaction"):
        users = (f"rotated_{mode}", f"typed_rotated_{mode}")
        create_roles(cluster, *users)
        with proxy_and_connector(cluster, auth_query=AUTH_QUERY, pool_mode=mode) as (gate, connect):
            for user in users:
                clients = [connect(user), connect(user)]
                for old, new in (("one", "two"), ("two", "three")):
                    cluster.run(f"ALTER ROLE {user} PASSWORD '{new}'")
                    clients.append(connect(user, new))
                    close_backends(cluster, user)
                    for client in clients:
                        assert_reads_and_writes(client)
                    assert [login_sqlstate(gate, user, old) for _ in range(2)] == ["28P01"] * 2


def test_a_session_waits_for_the_new_password_beside_a_connection_that_it_cannot_use(cluster):
    create_roles(cluster, "picky")
    with proxy_and_connector(cluster, auth_query=AUTH_QUERY, weights=(1, 0), worker_threads=1) as (_, connect):
        client, other = connect("picky"), connect("picky")
        assert other.query(f"SET app.tenant = 'a'; {WRITE}").tags == ["SET", "INSERT 0 1"]
        cluster.run("ALTER ROLE picky PASSWORD 'two'")
        mark = cluster.primary.log.mark()
        client.send(wire.query("SELECT current_setting('app.tenant', true) IS NULL"))
        harness.wait_until(lambda: cluster.primary.log.since(mark).count("password authentication failed") >= 3,
                           "the session keeps trying")
        connect("picky", "two")
        assert client.answer().one == "t"


def test_a_session_gets_no_password_of_another_role_with_its_name(cluster):
    create_roles(cluster, "replaced")
    with proxy_and_connector(cluster, auth_query=AUTH_QUERY, role_check_period=0) as (_, connect):
        old = connect("replaced")
        close_backends(cluster, "replaced")
        cluster.run("DROP ROLE replaced; CREATE ROLE replaced LOGIN PASSWORD 'two'")
        connect("replaced", "two")
        assert_session_ends(old.send(wire.query(WRITE)), "28P01")


def test_a_lockout_gives_its_reason(cluster):
    create_roles(cluster, "told")
    with proxy_and_connector(cluster, auth_query=AUTH_QUERY) as (_, connect):
        client = connect("told")
        client.query(f"BEGIN; {WRITE}")
        cluster.run("ALTER ROLE told NOLOGIN")
        error = client.answer().error
        assert (error["C"], error["D"]) == ("57P01", 'Role "told" is not permitted to log in.')


def test_open_transactions_outlast_a_lockout_for_the_grace_period(cluster):
    create_roles(cluster, "spared")
    with proxy_and_connector(cluster, auth_query=AUTH_QUERY, lockout_grace_period="1h") as (gate, connect):
        idle, committing, lingering = (connect("spared") for _ in range(3))
        for client in (committing, lingering):
            client.query(f"BEGIN; {WRITE}")
        cluster.run("ALTER ROLE spared NOLOGIN")
        assert_session_ends(idle, "57P01")
        assert login_sqlstate(gate, "spared", "one") == "28P01"
        assert committing.query(WRITE).tags and committing.query("COMMIT").tags == ["COMMIT"]
        assert_session_ends(committing, "57P01")
        gate.reload(lockout_grace_period=1)
        assert_session_ends(lingering, "57P01")


def test_a_password_that_only_servers_verify_is_verified_once_a_second(cluster):
    create_roles(cluster, "typed")
    with proxy_and_connector(cluster) as (gate, connect), ThreadPoolExecutor(8) as threads:
        client = connect("typed")
        mark, began = cluster.primary.log.mark(), time.monotonic()
        time.sleep(1)
        assert set(threads.map(lambda _: login_sqlstate(gate, "typed", "one"), range(80))) == {None}
        logins = cluster.primary.log.since(mark).count("connection authorized: user=typed ")
        assert 1 <= logins <= time.monotonic() - began + 1
        cluster.run("ALTER ROLE typed PASSWORD 'two'")
        connect("typed", "two")
        time.sleep(1)
        assert set(threads.map(lambda _: login_sqlstate(gate, "typed", "one"), range(8))) == {"28P01"}
        close_backends(cluster, "typed")
        assert_reads_and_writes(client)


def test_logins_use_the_cache_while_auth_query_hangs_or_fails(cluster):
    create_roles(cluster, "patient")
    cluster.run("CREATE VIEW secrets AS SELECT rolname, rolpassword FROM pg_authid")
    with proxy_and_connector(cluster,
                             auth_query="SELECT s.* FROM secrets s, (SELECT count(*) FROM t) n WHERE rolname = $1") \
            as (gate, connect), cluster.primary.session() as admin:
        connect("patient")
        for sql in ("BEGIN; LOCK t", "COMMIT; DROP VIEW secrets"):
            admin.run(sql)
            connect("patient")
            assert login_sqlstate(gate, "patient", "two") == "28P01"


def test_reloads_do_not_interrupt_a_slow_auth_query(cluster):
    create_roles(cluster, "delayed")
    query = "SELECT rolname, rolpassword FROM pg_authid, (SELECT count(*) FROM t) n WHERE rolname = $1"
    with proxy_and_connector(cluster, auth_query=query) as (gate, _), ThreadPoolExecutor() as threads, \
            cluster.primary.session() as admin:
        admin.run("BEGIN; LOCK t")
        login = threads.submit(login_sqlstate, gate, "delayed", "one")
        cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
        for _ in range(10):
            gate.reload()
        assert cluster.primary.count_backends("wait_event_type = 'Lock'") == 1
        admin.run("COMMIT")
        assert login.result() is None


def lock_out_in_every_way(cluster, prefix: str, is_direct: bool, **settings) -> None:
    revoke = "REVOKE CONNECT ON DATABASE private FROM {0};"
    grant = "GRANT CONNECT ON DATABASE private TO {0};"
    lockouts = {f"{prefix}{number}": sql for number, sql in enumerate((
        revoke + "DROP ROLE {0}", "ALTER ROLE {0} NOLOGIN", revoke, "ALTER ROLE {0} RENAME TO {0}_renamed",
        revoke + "DROP ROLE {0}; CREATE ROLE {0} LOGIN PASSWORD 'two';" + grant))}
    create_roles(cluster, *lockouts)
    cluster.run("".join(grant.format(user) for user in lockouts))
    with proxy_and_connector(cluster, memory_cache_enabled="on", **settings) as (gate, connect):
        clients = []
        for user in lockouts:
            _, listener, reader = sessions = [connect(user, database="private") for _ in range(3)]
            assert listener.query("LISTEN orders").tags == ["LISTEN"]
            assert reader.query("SELECT 1").one == reader.query("SELECT 1").one == "1"
            clients += sessions
        writer = connect(f"{prefix}1").send(wire.query("INSERT INTO t SELECT 2 FROM pg_sleep(600)"))
        cluster.primary.wait_for_backends(IN_PG_SLEEP)
        elsewhere, other = connect(f"{prefix}2"), connect("postgres", database="private")
        other.query("LISTEN orders")
        with (cluster.primary if is_direct else gate).session() as admin:
            for user, sql in lockouts.items():
                admin.run(sql.format(user))
        successor = connect(f"{prefix}4", "two", "private")
        for client in clients:
            assert_session_ends(client, "57P01")
        assert_session_ends(writer, "08007")
        assert all(login_sqlstate(gate, user, "one", "private") for user in lockouts)
        gate.log.wait_for(f'Role "{prefix}1" is not permitted to log in')
        assert_reads_and_writes(elsewhere)
        assert successor.query(PORT_QUERY).rows
        # LISTEN must still work, although pgtorii may have opened its shared LISTEN connection as the dropped role.
        other.query("LISTEN more")
        harness.wait_until(lambda: not cluster.primary.count_backends(IN_PG_SLEEP), "the statement is canceled")
        cluster.primary.run("NOTIFY orders; NOTIFY more", dbname="private")
        assert other.read().kind == other.read().kind == "A"
        cluster.run(f"ALTER ROLE {prefix}1 LOGIN")
        assert_reads_and_writes(connect(f"{prefix}1"))


def test_a_lockout_ends_sessions_in_transaction_pooling(cluster):
    lock_out_in_every_way(cluster, "shared", True, auth_query=AUTH_QUERY)


def test_a_lockout_ends_sessions_in_session_pooling(cluster):
    lock_out_in_every_way(cluster, "typed_own", False, pool_mode="session")


def test_a_lockout_ends_pass_through_sessions(cluster):
    lock_out_in_every_way(cluster, "passed", True, enable_pool_hba="off")


def test_a_lockout_reaches_clients_without_a_session_or_a_server_login(cluster):
    create_roles(cluster, "brief", "mapped", "operator", "demoted", '"odd ""\\,{é}"')
    cluster.run("ALTER ROLE demoted SUPERUSER")
    with proxy_and_connector(cluster, "brief:TEXTone\nno_role:TEXTone\n", auth_query=AUTH_QUERY, admin_users="operator",
                             database_alias_list="shop:postgres", server_user_list="shop:postgres",
                             console_database="pgbouncer") as (gate, connect):
        assert not login_sqlstate(gate, "brief", "one")
        staying = [connect("no_role", database="shop"), connect('odd "\\,{é}'), demoted := connect("demoted")]
        ending = [connect("mapped", database="shop"), connect("operator", database="pgbouncer")]
        assert_reads_and_writes(staying[0])
        assert "INSERT" in str(demoted.query("SHOW POOL_QUERIES").rows)
        wait_for_role_checks(cluster, 2)
        cluster.run("ALTER ROLE brief NOLOGIN; DROP ROLE mapped, operator; ALTER ROLE demoted NOSUPERUSER")
        for client in ending:
            assert_session_ends(client, "57P01")
        assert login_sqlstate(gate, "brief", "one") == "28000"
        assert "INSERT" not in str(demoted.query("SHOW POOL_QUERIES").rows)
        for client in staying:
            assert_reads_and_writes(client)


def test_checks_run_only_when_enabled_and_needed(cluster):
    create_roles(cluster, "typed_kept", "checker")
    with proxy_and_connector(cluster, role_check_period=0, auth_cache_expire=0, pool_mode="session",
                             auth_user="checker", auth_password="TEXTone") as (gate, connect):
        client = connect("typed_kept")
        assert_reads_and_writes(client)
        cluster.run("ALTER ROLE typed_kept NOLOGIN")
        assert not cluster.primary.count_backends(f"{IS_ROLE_CHECK_BACKEND} AND usename = 'checker'")
        gate.reload(role_check_period=1, auth_password="TEXTwrong")
        gate.log.wait_for("could not check for locked-out users")
        assert_reads_and_writes(client)
        gate.reload(auth_password="TEXTone")
        assert_session_ends(client, "57P01")
        harness.wait_until(
            lambda: not cluster.primary.count_backends(f"{IS_ROLE_CHECK_BACKEND} OR usename = 'typed_kept'"),
            "the connections are closed")


def test_a_lagging_standby_does_not_hide_that_the_primary_is_full(cluster):
    cluster.standbys[0].pause_replay()
    try:
        cluster.primary.run("CREATE ROLE limited LOGIN PASSWORD 'one' CONNECTION LIMIT 0")
        with proxy_and_connector(cluster, auth_query=AUTH_QUERY, failover_hold_timeout=5) as (gate, _):
            assert [login_sqlstate(gate, "limited", "one") for _ in range(3)] == ["53300"] * 3
    finally:
        cluster.standbys[0].run("SELECT pg_wal_replay_resume()")
