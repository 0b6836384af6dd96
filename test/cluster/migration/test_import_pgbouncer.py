"""`pgtorii import-pgbouncer`: a PgBouncer that works is replaced, for the same users with the same passwords."""

import contextlib
import os
import subprocess
from pathlib import Path

import psycopg2

import harness
from gate import Gate
from run import Skip

STANDBYS = 1
PASSWORDS = {"alice": "it's \"hers\"", "bob": "b:o\\b"}
DEBIAN_PGBOUNCER_INI = Path("/etc/pgbouncer/pgbouncer.ini")


def prepare(cluster):
    """Creates users that need a password on the servers, and a database for them."""
    for user, password in PASSWORDS.items():
        quoted = password.replace("'", "''")
        cluster.primary.run(f"CREATE ROLE {user} LOGIN PASSWORD '{quoted}'")
    cluster.primary.run("CREATE DATABASE shop OWNER alice")
    cluster.wait_for_replay()
    for server in cluster.servers:
        hba = server.directory / "pg_hba.conf"
        hba.write_text("host all alice,bob 127.0.0.1/32 scram-sha-256\n" + hba.read_text())
        server.run("SELECT pg_reload_conf()")


def run_import(*arguments) -> subprocess.CompletedProcess:
    return subprocess.run([str(Gate.program), "import-pgbouncer", *(str(each) for each in arguments)],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=harness.WAIT_LIMIT)


def userlist(cluster) -> str:
    """Returns a userlist.txt with alice's SCRAM verifier and bob's clear-text password."""
    verifier = cluster.primary.one("SELECT rolpassword FROM pg_authid WHERE rolname = 'alice'")
    return f'"alice" "{verifier}"\n"bob" "{PASSWORDS["bob"]}"\n'


def session(port: int, user: str, **changes) -> harness.Session:
    parameters = {"host": "127.0.0.1", "port": port, "user": user, "password": PASSWORDS[user], "dbname": "shop"}
    return harness.Session(**{**parameters, **changes})


@contextlib.contextmanager
def proxy_from_ini(cluster, ini: Path, log_name: str = "gate.log", expected: str = ""):
    """Starts pgtorii with an imported pgbouncer.ini on another port, like the trial in docs/migration.md. `expected` is
    a part of the diagnostic that the import must print."""
    with Gate(cluster) as gate:
        gate.stop()
        done = run_import("-a", gate.directory / "pool_hba.conf", "-p", gate.directory / "pool_passwd", ini)
        assert done.returncode == 0 and expected in done.stderr and bool(expected) == bool(done.stderr), done.stderr
        (gate.directory / "imported.conf").write_text(done.stdout)
        gate.conf.write_text(f"pid_file_name = 'pgtorii.pid'\nwork_dir = '{gate.directory}'\n"
                             f"include 'imported.conf'\nport = {gate.port}\npcp_port = {gate.pcp_port}\n"
                             f"rest_port = {gate.rest_port}\n")
        checked = subprocess.run([Gate.program, "check", "-f", gate.conf, *gate.arguments], capture_output=True,
                                 text=True, timeout=harness.WAIT_LIMIT)
        assert checked.returncode == 0, checked.stdout
        gate.report = checked.stdout
        if log_name != "gate.log":
            gate.log = harness.LogFile(ini.parent / log_name)
        mark = gate.log.mark()
        gate.start(waits=False)
        yield gate
        assert "WARNING" not in gate.log.since(mark) and "ERROR" not in gate.log.since(mark), gate.log.since(mark)


def assert_serves_all_users(cluster, gate) -> None:
    for user, password in PASSWORDS.items():
        with session(gate.port, user) as client:
            assert client.one("SELECT current_user") == user
            assert client.run("CREATE TEMP TABLE x (i int)") == "CREATE TABLE"
        result = subprocess.run([cluster.programs / "psql", "-XAtc", "SELECT current_database()",
                                 f"host=127.0.0.1 port={gate.port} user={user} dbname=shop"], capture_output=True,
                                text=True, timeout=harness.WAIT_LIMIT, env={"PGPASSWORD": password})
        assert result.stdout == "shop\n", result


def test_a_pgbouncer_that_works_is_replaced(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "userlist.txt").write_text(userlist(cluster))
    ini = directory / "pgbouncer.ini"
    ini.write_text(f"""\
[databases]
shop = host=127.0.0.1 port={cluster.primary.port}
[users]
bob = pool_mode=session
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir = {directory}
auth_type = scram-sha-256
auth_file = {directory}/userlist.txt
pool_mode = transaction
default_pool_size = 10
stats_users = bob
ignore_startup_parameters = extra_float_digits
""")
    bouncer = harness.start_process(["pgbouncer", ini], directory / "log", as_owner=True)
    try:
        harness.wait_for_port(port)
        with session(port, "alice") as before, proxy_from_ini(cluster, ini) as gate:
            assert before.one("SELECT 1") == 1  # PgBouncer and pgtorii run side by side
            assert_serves_all_users(cluster, gate)
            with session(gate.port, "bob", dbname="pgbouncer") as console:
                assert console.rows("SHOW POOLS")
            try:
                session(gate.port, "alice", password="wrong")
            except psycopg2.OperationalError as error:
                assert "password authentication failed" in str(error)
            else:
                raise AssertionError("a wrong password was taken")
    finally:
        harness.kill_tree(bouncer)


def test_debians_default_file_is_imported(cluster):
    """The test only adds a database and moves the paths to a private directory."""
    if DEBIAN_PGBOUNCER_INI.exists() and not os.access(DEBIAN_PGBOUNCER_INI, os.R_OK):
        raise Skip(f"only root and postgres can read {DEBIAN_PGBOUNCER_INI}")
    directory = harness.make_directory()
    text = DEBIAN_PGBOUNCER_INI.read_text().replace("[databases]\n",
                                                    f"[databases]\nshop = host=127.0.0.1 port={cluster.primary.port}\n",
                                                    1)
    for path in ("/var/log/postgresql", "/var/run/postgresql", "/etc/pgbouncer"):
        text = text.replace(path, str(directory))
    (directory / "pgbouncer.ini").write_text(text)
    (directory / "userlist.txt").write_text(userlist(cluster))
    with proxy_from_ini(cluster, directory / "pgbouncer.ini", "pgtorii.log") as gate:
        assert_serves_all_users(cluster, gate)
        assert session(gate.port, "alice", host=str(directory)).one("SELECT 1") == 1


def test_a_primary_and_its_standby_become_one_cluster(cluster):
    directory = harness.make_directory()
    (directory / "userlist.txt").write_text(userlist(cluster))
    ini = directory / "pgbouncer.ini"
    ports = [server.port for server in cluster.servers]
    ini.write_text(f"[databases]\nshop = host=127.0.0.1 port={ports[0]}\nshop_ro = host=127.0.0.1 port={ports[1]} "
                   f"dbname=shop\n[pgbouncer]\nlisten_addr = 127.0.0.1\nunix_socket_dir = {directory}\n"
                   f"auth_file = userlist.txt\n")
    result = run_import(ini)
    assert result.returncode == 0 and 'writes to "shop_ro" go to the primary' in result.stderr, result
    assert f"pgtorii import-pgbouncer -a pool_hba.conf -p pool_passwd {ini} > pgpool.conf" in result.stderr, result
    cluster.run("GRANT pg_monitor TO bob")  # with a standby, pgtorii warns if this role is missing
    with proxy_from_ini(cluster, ini, expected="the same cluster") as gate:
        gate.log.wait_for("standby node is 1")
        assert_serves_all_users(cluster, gate)
        assert session(gate.port, "alice", dbname="shop_ro").one("SELECT current_database()") == "shop"
    cluster.run("REVOKE pg_monitor FROM bob")


def server_identity(port: int, user: str, password: str, database: str) -> str | None:
    """Returns the client's user@database on the server, or None if the login is rejected."""
    try:
        with harness.Session(host="127.0.0.1", port=port, user=user, password=password, dbname=database) as client:
            return client.one("SELECT current_user || '@' || current_database()")
    except psycopg2.OperationalError:
        return None


def test_an_import_accepts_exactly_the_logins_that_pgbouncer_accepts(cluster):
    for name in ("hr", "shop_v2"):
        cluster.primary.run(f"CREATE DATABASE {name}")
    cluster.primary.run('CREATE ROLE "/b" LOGIN')  # as a regular expression of pool_hba.conf, it would match bob
    address = f"host=127.0.0.1 port={cluster.primary.port}"
    as_bob = f"user=bob password='{PASSWORDS['bob']}'"
    lines = (f"shop = {address} dbname=shop_v2\nforced = {address} dbname=shop {as_bob}\n",
             f"shop = {address}\nhr = host=127.0.0.1 port={harness.hold_port()}\n* = {address} {as_bob}\n")
    logins = [(user, password, database) for database in ("shop", "shop_v2", "hr", "forced", "postgres")
              for user, password in (("postgres", "listed"), ("postgres", "wrong"), ("alice", PASSWORDS["alice"]),
                                     ("bob", PASSWORDS["bob"]), ("/b", "listed"))]
    for databases, auth_type in (*((lines[0], each) for each in ("trust", "md5", "plain", "any", "hba")),
                                 (lines[1], "trust")):
        directory, port = harness.make_directory(), harness.hold_port()
        (directory / "users").write_text('"postgres" "listed"\n"/b" "listed"\n')
        (directory / "hba").write_text("host shop all 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 password\n")
        ini = directory / "pgbouncer.ini"
        ini.write_text(f"[databases]\n{databases}[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n"
                       f"unix_socket_dir = {directory}\nauth_type = {auth_type}\nauth_file = {directory}/users\n"
                       f"auth_hba_file = {directory}/hba\nclient_login_timeout = 0.5\n")
        bouncer = harness.start_process(["pgbouncer", ini], directory / "log", as_owner=True)
        harness.wait_for_port(port)
        theirs = {each: server_identity(port, *each) for each in logins}
        harness.kill_tree(bouncer)
        with proxy_from_ini(cluster, ini,
                            expected="is not imported" * (auth_type == "any" or "*" in databases)) as gate:
            assert {each: server_identity(gate.port, *each) for each in logins} == theirs, \
                (databases, auth_type, theirs)
        assert any(theirs.values()) and not all(theirs.values()), theirs


def test_import_errors_are_reported():
    directory = harness.make_directory()
    ini = directory / "pgbouncer.ini"
    for text, words in (("", "defines no databases"), ("[databases]\na = host\n", "pgbouncer.ini:2: error: "),
                        ("[databases]\na = password='secret\n", "pgbouncer.ini:2: error: ")):
        ini.write_text(text)
        result = run_import("-p", directory / "pool_passwd", ini)
        assert result.returncode == 1 and result.stdout == "" and words in result.stderr, result
        assert "secret" not in result.stderr and not (directory / "pool_passwd").exists()
    for wrong in ([], ["a", "b"], ["--nothing", ini], [directory / "none"], ["-d"]):
        result = run_import(*wrong)
        assert result.returncode == 1 and result.stdout == "" and result.stderr, result
    assert "import-pgbouncer [OPTION]... FILE" in run_import("--help").stdout


def ini_with_bob(cluster, databases: tuple, settings: str) -> Path:
    """Writes a pgbouncer.ini whose auth_file has only the user bob, and returns its path."""
    directory = harness.make_directory()
    (directory / "userlist.txt").write_text(f'"bob" "{PASSWORDS["bob"]}"\n')
    (directory / "hba").write_text("host all all 127.0.0.1/32 scram-sha-256\n")
    lines = "".join(f"{name} = host=127.0.0.1 port={cluster.primary.port}\n" for name in databases)
    ini = directory / "pgbouncer.ini"
    ini.write_text(f"[databases]\n{lines}[pgbouncer]\nlisten_addr = 127.0.0.1\nunix_socket_dir = {directory}\n"
                   f"auth_file = userlist.txt\ndefault_pool_size = 5\n{settings}")
    return ini


def test_a_function_for_auth_query_serves_all_databases(cluster):
    databases = ("shop", "postgres")
    for name in databases:
        cluster.primary.run("CREATE FUNCTION lookup(INOUT u text, OUT p text) LANGUAGE sql SECURITY DEFINER"
                            " AS 'SELECT $1, rolpassword FROM pg_authid WHERE rolname = $1'", dbname=name)
    ini = ini_with_bob(cluster, databases, "auth_type = hba\nauth_hba_file = hba\nauth_user = bob\n"
                                           "auth_query = SELECT u, p FROM public.lookup($1)\n")
    with proxy_from_ini(cluster, ini, expected='in database "shop" only') as gate:
        for name in databases:
            with session(gate.port, "alice", dbname=name) as client:
                assert client.one("SELECT current_database()") == name


def test_the_only_user_in_auth_file_can_log_in_as_a_client(cluster):
    with proxy_from_ini(cluster, ini_with_bob(cluster, ("shop",), "auth_type = scram-sha-256\n")) as gate:
        assert "0 errors, 0 warnings" in gate.report, gate.report
        session(gate.port, "bob").close()
