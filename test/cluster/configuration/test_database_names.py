"""Between a client's startup message and the servers: allowed databases, aliases, server users, client addresses."""

import psycopg2

import harness
import wire
from gate import Gate
from test_console import Console

STANDBYS = 0
POOL_PASSWD = "ann:TEXTa\nbob:TEXTb\napp:TEXTfor clients\nserver_user/app:TEXTfor servers\nadmin:TEXTsecret\n"
WHOAMI = "SELECT current_user || '@' || current_database()"


def prepare(cluster):
    for name in ("shop", "shop_v2", "hr"):
        cluster.primary.run(f"CREATE DATABASE {name}")
    cluster.run("CREATE ROLE app LOGIN PASSWORD 'for servers'; CREATE ROLE ann LOGIN PASSWORD 'a'")
    cluster.primary.run("CREATE TABLE t (i int); INSERT INTO t VALUES (1)", dbname="shop_v2")
    cluster.primary.write_hba("host all app,ann 127.0.0.1/32 scram-sha-256")


def login_error(gate: Gate, **login) -> str:
    try:
        gate.session(**login).close()
    except psycopg2.OperationalError as error:
        return str(error)
    raise AssertionError(f"the client was let in: {login}")


def test_only_allowed_databases_are_served(cluster):
    for hba in ("off", "on"):
        with Gate(cluster, allowed_database_list="shop, hr", denied_database_list="hr", enable_pool_hba=hba,
                  files={"pool_hba.conf": "host all all all trust\nhost replication all all trust\n"}) as gate:
            assert gate.one(WHOAMI, dbname="shop") == "postgres@shop"
            for name in ("hr", "postgres", "Shop", "shop ", "*"):
                assert f"no such database: {name}" in login_error(gate, dbname=name)
            for kind in ("true", "database"):
                with wire.Wire(gate.port) as client:
                    answer = client.send(wire.start_up(user="postgres", database="hr", replication=kind)).answer()
                    assert answer.error["C"] == "3D000"
            gate.reload(allowed_database_list="", denied_database_list="shop")
            assert gate.one(WHOAMI, dbname="hr") == "postgres@hr" \
                and "no such database" in login_error(gate, dbname="shop")


def test_an_alias_has_its_own_rules_and_pool_mode(cluster):
    hba = "host shop,brief all all trust\nhost pgbouncer admin all trust\n"
    with Gate(cluster, database_alias_list="shop:shop_v2, brief:shop_v2", database_pool_mode_list="brief:statement",
              enable_pool_hba="on", console_database="pgbouncer", admin_users="admin",
              files={"pool_hba.conf": hba}) as gate, gate.session(dbname="shop") as session:
        assert session.one(WHOAMI) == "postgres@shop_v2" and session.run("BEGIN") == "BEGIN"
        assert 'database "shop_v2"' in login_error(gate, dbname="shop_v2")
        with gate.wire(database="brief") as brief:
            assert brief.query("BEGIN").status == "T" and brief.answer().error["C"] == "0A000"
        console = Console(gate)
        assert {each["name"]: each["database"] for each in console.ask("SHOW DATABASES")}["shop"] == "shop_v2"
        assert "shop" in {each["database"] for each in console.ask("SHOW CLIENTS")}
        assert console.ask("RECONNECT shop") == [{"tag": "RECONNECT"}]


def test_aliases_share_the_invalidation_of_cached_results(cluster):
    with Gate(cluster, database_alias_list="one:shop_v2, two:shop_v2", memory_cache_enabled="on") as gate:
        sessions = [gate.session(dbname=name) for name in ("one", "two", "shop_v2")]

        def cache_hits() -> int:
            return int(sessions[0].rows("SHOW POOL_CACHE")[0][0])
        for writer in sessions:
            for reader in sessions:
                before = cache_hits()
                harness.wait_until(lambda r=reader, b=before: r.one("SELECT i FROM t") and cache_hits() > b,
                                   "it is cached")
            written = writer.one("UPDATE t SET i = i + 1 RETURNING i")
            assert [each.one("SELECT i FROM t") for each in sessions] == [written] * 3


def test_clients_of_a_server_user_authenticate_as_themselves(cluster):
    for method in ("", "scram-sha-256", "md5", "password"):
        with Gate(cluster, server_user_list="shop:app", pool_mode="transaction", num_init_children=1, worker_threads=1,
                  enable_pool_hba="on" if method else "off", log_disconnections="on", auth_delay=0,
                  files={"pool_passwd": POOL_PASSWD,
                         "pool_hba.conf": f"host all all all {method or 'trust'}\n"}) as gate:
            with gate.session(dbname="shop", user="ann", password="a") as ann, \
                    gate.session(dbname="shop", user="bob", password="b") as bob:
                assert ann.one(WHOAMI) == bob.one(WHOAMI) == "app@shop"
                assert ann.one("SELECT pg_backend_pid() + 0") == bob.one("SELECT pg_backend_pid() + 0")
                ann.run("BEGIN; SELECT 'private'")
                assert "private" not in str(bob.rows("SHOW POOL_POOLS"))
                assert "private" in str(ann.rows("SHOW POOL_POOLS"))
            gate.log.wait_for("user=bob database=shop")
            assert gate.one(WHOAMI, dbname="shop", user="app", password="for clients") == "app@shop"
            assert gate.one(WHOAMI, dbname="hr", user="ann", password="a") == "ann@hr"
            # pgtorii must reject these itself: the servers trust postgres, and would accept "for servers".
            for user, password in (("ann", "b"), ("postgres", "any"), ("app", "for servers"),
                                   ("server_user/app", "for servers")):
                assert "password authentication failed" in login_error(gate, dbname="shop", user=user,
                                                                       password=password)


def test_a_client_is_not_asked_for_the_password_of_its_server_user(cluster):
    for secrets in ("ann:TEXTa\n", "ann:TEXTa\napp:TEXTwrong\n"):
        with Gate(cluster, server_user_list="*:app, hr:*", files={"pool_passwd": secrets}) as gate:
            with wire.Wire(gate.port) as client:
                assert client.prove("a", user="ann", database="shop").error["C"] == "28000"
            assert gate.one(WHOAMI, dbname="hr", user="ann", password="a") == "ann@hr"


def test_the_console_rejects_a_password_that_it_cannot_verify(cluster):
    with Gate(cluster, console_database="pgbouncer", admin_users="admin", enable_pool_hba="on",
              files={"pool_hba.conf": "host all all all password\n"}) as gate:
        assert "password authentication failed" in login_error(gate, dbname="pgbouncer", user="admin", password="any")


def test_servers_see_the_address_of_the_client(cluster):
    name = "SELECT application_name FROM pg_stat_activity WHERE pid = pg_backend_pid()"
    with Gate(cluster, application_name_add_host="on", pool_mode="transaction", num_init_children=1, max_pool=1,
              worker_threads=1) as gate:
        clients = {"web": gate.wire(application_name="web"), "app": gate.wire(),
                   "??" + "x" * 43: gate.wire(application_name="\u00e4" + "x" * 70)}
        pids = set()
        for _ in range(2):
            for given, client in clients.items():
                wanted = f"{given} - 127.0.0.1:{client.socket.getsockname()[1]}"
                assert client.query(name).one == client.parameters["application_name"] == wanted
                pids.add(client.query("SELECT pg_backend_pid() + 0").one)
        assert len(pids) == 1
        assert gate.one(name, host=str(gate.directory)) == "test - [local]"
