"""Roles and their defaults change under open sessions."""

import contextlib
import itertools
import time
from concurrent.futures import ThreadPoolExecutor

import harness
import wire
from gate import Gate

MODES = ("session", "transaction")
ON_PRIMARY = "/*NO LOAD BALANCE*/ "
STATE_QUERY = ("SELECT concat_ws(' | ', current_user, current_setting('search_path'),"
               " current_setting('app.tenant', true),"
               " current_setting('statement_timeout'), current_setting('work_mem'), current_setting('TimeZone'))")
USER_NUMBERS = itertools.count()


def make_cluster() -> harness.Cluster:
    return harness.Cluster(1)


def prepare(cluster):
    cluster.run("CREATE DATABASE other")
    cluster.run("CREATE ROLE owners; CREATE SCHEMA one; CREATE SCHEMA two; GRANT USAGE ON SCHEMA one, two TO PUBLIC;"
                "CREATE TABLE one.t AS SELECT 'one' AS v; CREATE TABLE two.t AS SELECT 'two' AS v;"
                "CREATE TABLE one.o (); CREATE TABLE two.o ();"
                "CREATE TABLE one.days AS SELECT timestamptz '2020-01-01 12:00+00' AS ts;"
                "GRANT ALL ON ALL TABLES IN SCHEMA one, two TO PUBLIC;"
                "CREATE FUNCTION public.secret() RETURNS text SECURITY DEFINER LANGUAGE plpgsql AS"
                " $$ BEGIN EXECUTE 'SELECT ' || 1; RETURN current_setting('app.tenant', true); END $$")


def proxy_per_pool_mode(cluster, **settings):
    """Returns pgtorii in each pool mode, with reads on the standby."""
    settings = {"catalog_check_interval": 3600000, "worker_threads": 2, **settings}
    return [Gate(cluster, pool_mode=mode, **settings) for mode in MODES]


def new_user(cluster, *defaults: str) -> str:
    user = f"u{next(USER_NUMBERS)}"
    cluster.run(f"CREATE ROLE {user} LOGIN IN ROLE owners;" + "".join(f"ALTER ROLE {user} SET {d};" for d in defaults))
    return user


def run_as_new_client(gate: Gate, sql: str, **startup) -> None:
    with gate.wire(**startup) as client:
        assert not client.query(sql).error


def session_states(client, sql: str = STATE_QUERY) -> set[str]:
    """Returns the distinct results of `sql` as a load-balanced read and on the primary."""
    return {client.query(where + sql).one for where in ("", ON_PRIMARY)}


def login_states(gate: Gate, user: str, sql: str = STATE_QUERY) -> set[str]:
    """Logs in through pgtorii, and returns the distinct results of `sql` when load-balanced and on the primary."""
    with gate.wire(user=user) as client:
        return session_states(client, sql)


def direct_state(cluster, user: str) -> set[str]:
    """Returns the role and settings that a direct login at the primary gets."""
    with cluster.primary.session(user=user) as direct:
        return {direct.one(STATE_QUERY)}


def end_connections(cluster, user: str) -> None:
    sql = f"SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename = '{user}'"
    harness.wait_until(lambda: not sum(server.one(sql) for server in cluster.servers), "the connections have ended")


@contextlib.contextmanager
def paused_replay(cluster):
    cluster.standbys[0].run("SELECT pg_wal_replay_pause()")
    try:
        yield
    finally:
        cluster.standbys[0].run("SELECT pg_wal_replay_resume()")


def test_each_session_has_the_defaults_of_its_login(cluster):
    changes = ("ALTER ROLE {} SET search_path = two, \"a b\\c\"",
               "ALTER ROLE {} SET app.tenant = 'é b'",
               "ALTER ROLE {} IN DATABASE postgres SET app.tenant = 'c'",
               "DO $$ BEGIN EXECUTE format('ALTER ROLE %I SET statement_timeout = 70000', '{}'); END $$",
               "ALTER DATABASE postgres SET TimeZone = 'Asia/Tokyo'",
               "BEGIN; ALTER ROLE ALL SET work_mem = '7MB'; ALTER ROLE {} SET log_statement = ddl; COMMIT",
               "ALTER ROLE {} SET role = owners",
               "ALTER ROLE {} RESET ALL; ALTER ROLE ALL RESET work_mem; ALTER DATABASE postgres RESET TimeZone")
    for gate in proxy_per_pool_mode(cluster):
        user = new_user(cluster, "search_path = one", "app.tenant = 'a'")
        with gate, contextlib.ExitStack() as stack:
            waiting = []
            for change in changes:
                expected = direct_state(cluster, user)
                assert login_states(gate, user) == login_states(gate, user) == expected, change
                waiting.append((stack.enter_context(gate.wire(user=user)), expected))
                run_as_new_client(gate, change.format(user), database="other")
            cluster.run(f"ALTER ROLE {user} SET role = owners; ALTER ROLE {user} SET work_mem = '9MB';"
                        f"ALTER ROLE {user} SET TimeZone = 'Asia/Dubai'")
            end_connections(cluster, user)
            for client, expected in waiting:
                for sql in ("SELECT 1", "SET search_path = x; RESET ALL; RESET ROLE", "DISCARD ALL"):
                    assert not client.query(sql).error
                    assert session_states(client) == expected, sql


def test_alter_role_in_a_do_block_is_noticed_without_catalog_lookups(cluster):
    user = new_user(cluster)
    with Gate(cluster, load_balance_mode="off") as gate, gate.wire(user=user):
        run_as_new_client(gate, f"DO $$ BEGIN EXECUTE format('ALTER ROLE %I SET work_mem = 999', '{user}'); END $$")
        assert login_states(gate, user) == direct_state(cluster, user)


def test_a_lagging_standby_serves_with_the_new_defaults(cluster):
    for gate in proxy_per_pool_mode(cluster):
        user = new_user(cluster, "search_path = one", "app.tenant = 'a'")
        with gate, paused_replay(cluster):
            assert login_states(gate, user, "SELECT v FROM t") == {"one"}
            run_as_new_client(gate, f"ALTER ROLE {user} SET search_path = two")
            assert login_states(gate, user, "SELECT v FROM t") == {"two"}
            assert len(login_states(gate, user, "SELECT current_setting('port')")) == 2
            run_as_new_client(gate, f"ALTER ROLE {user} RESET app.tenant")  # lagging standby: cannot unset it
            assert login_states(gate, user) == direct_state(cluster, user)


def test_direct_changes_reach_new_sessions(cluster):
    for gate in proxy_per_pool_mode(cluster, catalog_check_interval=100):
        user = new_user(cluster, "app.tenant = 'a'")
        with gate, gate.wire(user=user) as old:
            before = session_states(old)
            login_states(gate, user)
            cluster.run(f"ALTER ROLE {user} SET app.tenant = 'b'")
            harness.wait_until(lambda gate=gate, user=user, before=before: login_states(gate, user) != before,
                               "a change")
            for _ in range(4):
                assert login_states(gate, user) == direct_state(cluster, user)
                assert session_states(old) == before


def test_a_default_that_cannot_be_restored_takes_its_new_value(cluster):
    """The other defaults stay, and so does the session's application_name."""
    long_value = "x" * 10_000
    cases = ((None, "app.tenant = 'a'", "a"), (None, "hnsw.ef_search = 100", "100"),
             (None, "pg_trgm.similarity_threshold = 0.5", "0.5"), (None, "lo_compat_privileges = on", "on"),
             ("max_stack_depth = '1MB'", "max_stack_depth = '500kB'", "500kB"),
             (f"app.long = '{long_value}'", "app.long = 'short'", "short"))
    for gate in proxy_per_pool_mode(cluster):
        with gate:
            for before, after, value in cases:
                user = new_user(cluster, "search_path = one", *filter(None, [before]))
                with gate.wire(user=user) as old, gate.wire(user=user) as other:
                    assert old.query("SET application_name = renamed").tags == ["SET"]
                    cluster.run(f"ALTER ROLE {user} SET {after}; ALTER ROLE {user} SET search_path = two")
                    end_connections(cluster, user)
                    sql = f"SELECT v || ' ' || current_setting('{after.split()[0]}') FROM t"
                    for client in (old, other):
                        assert client.query(ON_PRIMARY + sql).one == f"one {value}", after
                        assert client.query("DISCARD PLANS").tags and session_states(client, sql) == {f"one {value}"}
                    assert old.query("SHOW application_name").one == "renamed"


def test_a_default_that_was_taken_over_does_not_outlive_its_removal_for_new_sessions(cluster):
    for gate in proxy_per_pool_mode(cluster):
        user = new_user(cluster)
        with gate, gate.wire(user=user) as old:
            run_as_new_client(gate, f"ALTER ROLE {user} SET app.tenant = 'a'")
            end_connections(cluster, user)
            assert old.query(ON_PRIMARY + "SHOW app.tenant").one == "a"
            run_as_new_client(gate, f"ALTER ROLE {user} RESET app.tenant")
            for _ in range(3):
                assert login_states(gate, user) == direct_state(cluster, user)


def test_a_lockout_reaches_a_session_that_has_taken_a_new_default(cluster):
    user = new_user(cluster, "search_path = one")
    with Gate(cluster, pool_mode="transaction") as gate, gate.wire(user=user) as old:
        cluster.run(f"ALTER ROLE {user} SET app.tenant = 'a'; ALTER ROLE {user} SET search_path = two")
        end_connections(cluster, user)
        assert old.query(ON_PRIMARY + "SHOW app.tenant").one == "a"
        cluster.run(f"ALTER ROLE {user} NOLOGIN")
        assert old.answer().error["C"] == "57P01"


def test_a_session_ends_if_a_new_connection_would_have_another_role(cluster):
    changes = ("ALTER ROLE {0} SET session_replication_role = replica",
               "ALTER ROLE {0} RENAME TO {0}_old; CREATE ROLE {0} LOGIN")
    for gate in proxy_per_pool_mode(cluster):
        with gate:
            for change in changes:
                user = new_user(cluster)
                with gate.wire(user=user) as old:
                    end_connections(cluster, user)
                    cluster.run(change.format(user))
                    error = old.query(STATE_QUERY).error
                    assert error and (error["S"], error["C"]) == ("FATAL", "57P01"), change


def test_sessions_keep_or_take_a_default_that_cannot_be_restored(cluster):
    user = new_user(cluster)
    with Gate(cluster, pool_mode="transaction", worker_threads=2) as gate, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire(user=user)) for _ in range(4)]
        before = session_states(clients[0])
        run_as_new_client(gate, f"ALTER ROLE {user} SET app.tenant = 'a'")
        for client in clients * 2:
            assert login_states(gate, user) == direct_state(cluster, user)
            assert session_states(client) <= before | direct_state(cluster, user)


def test_a_new_role_does_not_get_the_connections_of_a_former_role_with_its_name(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate:
            for change in ("ALTER ROLE {0} RENAME TO {0}_old", "DROP ROLE {0}"):
                user = new_user(cluster)
                login_states(gate, user)
                with paused_replay(cluster):
                    run_as_new_client(gate, f"{change.format(user)}; CREATE ROLE {user} LOGIN")
                    sql = "SELECT pg_has_role('owners', 'member') || current_user::text"
                    for _ in range(3):
                        assert login_states(gate, user, sql) == {"false" + user}


def test_a_session_keeps_its_role_when_names_are_swapped(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate:
            for command in ("SET ROLE {}", "SET SESSION AUTHORIZATION {}", "SELECT set_config('role', '{}', false)"):
                user, first, second = (new_user(cluster) for _ in range(3))
                cluster.run(f"ALTER ROLE {user} SUPERUSER")
                with gate.wire(user=user) as old, gate.wire(user=user) as new:
                    old.query(command.format(first))
                    old.query("SET app.tenant = 'a'")
                    cluster.run(f"ALTER ROLE {first} RENAME TO x; ALTER ROLE {second} RENAME TO {first};"
                                f"ALTER ROLE x RENAME TO {second}")
                    new.query(command.format(first))
                    for _ in range(2):
                        assert session_states(old, "SELECT current_user") == {second}, command
                        assert session_states(new, "SELECT current_user") == {first}, command


def test_defaults_pin_no_session(cluster):
    with Gate(cluster, pool_mode="transaction") as gate:
        for default in ("app.tenant = 'a'", "role = owners"):
            with gate.wire(user=new_user(cluster, default)) as client:
                client.query("SELECT secret()")
                assert not client.query("SHOW POOL_PINS").rows, default
                client.query("DO $$ BEGIN EXECUTE 'SET ROLE ' || 'NONE; SET app.tenant = '''''; END $$")
                assert session_states(client,
                                      "SELECT current_setting('role') || current_setting('app.tenant')") == {"none"}


def test_writes_of_an_old_session_invalidate_its_own_tables(cluster):
    for gate in proxy_per_pool_mode(cluster, memory_cache_enabled="on", load_balance_mode="off"):
        user = new_user(cluster, "search_path = one")
        with gate, gate.wire(user=user) as old, gate.wire() as reader:
            assert old.query("SELECT v FROM t").one == "one"
            run_as_new_client(gate, f"ALTER ROLE {user} SET search_path = two")
            for _ in range(3):
                assert login_states(gate, user, "SELECT v FROM t") == {"two"}
                assert old.query("SELECT v FROM t").one == "one"
                old.query("INSERT INTO o DEFAULT VALUES")
                count = str(cluster.primary.one("SELECT count(*) FROM one.o"))
                assert {reader.query("SELECT count(*) FROM one.o").one for _ in range(3)} == {count}


def cache_result(client, sql: str, value: str) -> None:
    hits = client.query("SHOW POOL_CACHE").rows[0][0]
    harness.wait_until(lambda: client.query(sql).one == value and client.query("SHOW POOL_CACHE").rows[0][0] != hits,
                       "the result is cached")


def assert_cache_follows(client, sql: str, before: str, change, after: str) -> None:
    """Caches the result `before`, calls `change`, and waits until the result is `after`."""
    cache_result(client, sql, before)
    change()
    harness.wait_until(lambda: client.query(sql).one == after, "the result is new")


def test_cached_results_follow_a_reload(cluster):
    def set_zone(zone: str) -> None:
        for server in reversed(cluster.servers):
            server.run(f"ALTER SYSTEM SET TimeZone = '{zone}'")
            server.run("SELECT pg_reload_conf()")
            harness.wait_until(lambda server=server: server.one("SHOW TimeZone") == zone, "the server has reloaded")

    sql = "SELECT ts::date FROM one.days"
    for gate in proxy_per_pool_mode(cluster, memory_cache_enabled="on", catalog_check_interval=200):
        set_zone("UTC")
        with gate, gate.wire() as old:
            assert_cache_follows(old, sql, "2020-01-01", lambda: set_zone("Pacific/Auckland"), "2020-01-02")
            with gate.wire() as new:
                assert (new.parameters["TimeZone"], new.query(sql).one) == ("Pacific/Auckland", "2020-01-02")


def test_cached_results_follow_the_owner_and_text_search(cluster):
    user = new_user(cluster)
    cluster.run("CREATE TEXT SEARCH CONFIGURATION words (COPY = english);"
                "CREATE TABLE owned AS SELECT 'cats' AS v; GRANT SELECT ON owned TO PUBLIC")
    with Gate(cluster, memory_cache_enabled="on", catalog_check_interval=200) as gate, gate.wire(user=user) as client:
        alter = "ALTER TEXT SEARCH CONFIGURATION words ALTER MAPPING FOR asciiword WITH simple"
        assert_cache_follows(client, "SELECT to_tsvector('words', v) FROM owned", "'cat':1",
                             lambda: cluster.run(alter), "'cats':1")
        if cluster.major < 14:
            return
        run_as_new_client(gate, f"CREATE TABLE kept AS SELECT 1 AS v; GRANT SELECT ON kept TO pg_database_owner;"
                                f"ALTER DATABASE postgres OWNER TO {user}")
        cluster.run("SELECT 1")  # waits for the standby
        cache_result(client, "SELECT v FROM kept", "1")
        cluster.run("ALTER DATABASE postgres OWNER TO postgres")
        harness.wait_until(lambda: client.query("SELECT v FROM kept").error, "the privilege is gone")


def test_logins_that_race_with_changes_get_one_set_of_defaults(cluster):
    def log_in(gate: Gate, user: str) -> None:
        for _ in range(8):
            with gate.wire(user=user) as client:
                assert len(session_states(client) | session_states(client)) == 1

    for gate in proxy_per_pool_mode(cluster):
        user = new_user(cluster, "app.tenant = 0")
        with gate, gate.wire() as admin, ThreadPoolExecutor() as threads:
            logins = [threads.submit(log_in, gate, user) for _ in range(3)]
            for tenant in "121321":
                admin.query(f"ALTER ROLE {user} SET app.tenant = {tenant}")
                assert login_states(gate, user, "SELECT current_setting('app.tenant')") == {tenant}
            for each in logins:
                each.result()


def test_revoked_catalogs_prevent_no_login(cluster):
    user = new_user(cluster)
    with Gate(cluster) as gate:
        for catalog, is_tracked in (("pg_database", True), ("pg_db_role_setting", False)):
            cluster.run(f"REVOKE SELECT ON {catalog} FROM PUBLIC")
            try:
                end_connections(cluster, user)
                assert login_states(gate, user) == direct_state(cluster, user)
                if is_tracked:
                    run_as_new_client(gate, f"ALTER ROLE {user} SET work_mem = 999")
                assert login_states(gate, user) == direct_state(cluster, user)
            finally:
                cluster.run(f"GRANT SELECT ON {catalog} TO PUBLIC")


def test_outdated_connections_are_evicted_at_the_connection_limit(cluster):
    def work_mem_of_two_clients(gate, user):
        with gate.wire(user=user) as one, gate.wire(user=user) as other:
            values = [each.query("BEGIN; SELECT current_setting('work_mem')").one for each in (one, other)]
            for each in (one, other):
                each.query("COMMIT")
        return values

    for gate in proxy_per_pool_mode(cluster, load_balance_mode="off"):
        user = new_user(cluster)
        cluster.run(f"ALTER ROLE {user} CONNECTION LIMIT 2")
        with gate:
            work_mem_of_two_clients(gate, user)
            run_as_new_client(gate, f"ALTER ROLE {user} SET work_mem = '6MB'")
            cluster.wait_for_replay()
            assert work_mem_of_two_clients(gate, user) == ["6MB", "6MB"]
            run_as_new_client(gate, "SELECT txid_current()", user=user, options="-c geqo=off")


def test_new_sessions_get_a_default_role_only_while_they_may_set_it(cluster):
    for gate in proxy_per_pool_mode(cluster):
        user = new_user(cluster)
        group = f"{user}_group"
        cluster.run(f"CREATE ROLE {group} ROLE {user}; ALTER ROLE {user} SET role = {group}")
        with gate:
            for change, wanted in (("SELECT", group), (f"REVOKE {group} FROM {user}", user),
                                   (f"GRANT {group} TO {user}", group),
                                   (f"ALTER ROLE {group} RENAME TO old_{group};CREATE ROLE {group} ROLE {user}", group),
                                   (f"DROP ROLE {group}", user)):
                run_as_new_client(gate, change)
                cluster.wait_for_replay()
                assert login_states(gate, user, "SELECT current_user") == {wanted}, change


def test_a_login_without_the_primary_gets_the_newest_known_defaults(cluster):
    for mode in MODES:
        gate = Gate(cluster, pool_mode=mode, auth_cache_expire=0, failover_on_backend_error="off",
                    failover_hold_timeout=3)
        lagging, ahead = (new_user(cluster, "search_path = one") for _ in range(2))
        custom = new_user(cluster, "app.tenant = a")
        with gate, contextlib.ExitStack() as stack:
            assert login_states(gate, ahead, "TABLE t") == {"one"}
            cluster.run(f"ALTER ROLE {ahead} SET search_path = two")
            stack.enter_context(paused_replay(cluster))
            run_as_new_client(gate, f"ALTER ROLE {lagging} SET search_path = two; ALTER ROLE {custom} RESET ALL")
            for user in (lagging, custom):
                run_as_new_client(gate, "SELECT", user=user)
            cluster.primary.stop()
            try:
                time.sleep(2.2)  # pools without connections are removed once a second
                clients = [stack.enter_context(gate.wire(user=user)) for user in (lagging, ahead)]
                with wire.Wire(gate.port) as refused:
                    assert refused.prove("", user=custom, database="postgres").error["C"] == "57P03"
            finally:
                cluster.primary.start()
            harness.wait_until(lambda client=clients[0]: not client.query("SELECT txid_current()").error,
                               "pgtorii has found the primary again")
            assert [session_states(each, "TABLE t") for each in clients] == [{"two"}] * 2
