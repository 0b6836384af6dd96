"""`pgtorii import-pgbouncer` and `pgtorii -f pgbouncer.ini`: a PgBouncer that works is replaced, for the same users
with the same passwords."""

import contextlib
import os
import pwd
import shutil
import signal
import subprocess
from pathlib import Path

import psycopg2

import harness
import wire
from certificates import Authority
from gate import SANITIZER_OPTIONS, Gate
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


def run_program(*arguments) -> subprocess.CompletedProcess:
    return subprocess.run([str(Gate.program), *(str(each) for each in arguments)],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=harness.WAIT_LIMIT)


def run_import(*arguments) -> subprocess.CompletedProcess:
    return run_program("import-pgbouncer", *arguments)


def userlist(cluster) -> str:
    """Returns a userlist.txt with alice's SCRAM verifier and bob's clear-text password."""
    verifier = cluster.primary.one("SELECT rolpassword FROM pg_authid WHERE rolname = 'alice'")
    return f'"alice" "{verifier}"\n"bob" "{PASSWORDS["bob"]}"\n'


def session(port: int, user: str, **changes) -> harness.Session:
    parameters = {"host": "127.0.0.1", "port": port, "user": user, "password": PASSWORDS[user], "dbname": "shop"}
    return harness.Session(**{**parameters, **changes})


@contextlib.contextmanager
def proxy_from_ini(cluster, ini: Path, log_name: str = "gate.log", expected: str = "", down: str = ""):
    """Starts pgtorii with an imported pgbouncer.ini on another port, like the trial in docs/migration.md. `expected` is
    a part of the diagnostic that the import must print, and `down` a name whose server `check` must not reach."""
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
        errors = [line for line in checked.stdout.splitlines() if ": error: " in line]
        assert checked.returncode == len(errors) == bool(down), checked.stdout
        assert all(f'of database "{down}": Connection refused' in line for line in errors), checked.stdout
        gate.report = checked.stdout
        if log_name != "gate.log":
            gate.log = harness.LogFile(ini.parent / log_name)
        mark = gate.log.mark()
        gate.start(waits=False)
        yield gate
        assert "WARNING" not in gate.log.since(mark) and "ERROR" not in gate.log.since(mark), gate.log.since(mark)


@contextlib.contextmanager
def running_from(ini: Path, log_name: str = "output"):
    """Runs pgtorii from `ini`, to which it adds the setting `user` if the test runs as root. Yields the process."""
    if os.geteuid() == 0:
        ini.write_text(f"{ini.read_text()}user = {harness.OWNER}\n")
    process = harness.start_process([Gate.program, "-n", "-f", ini], ini.parent / "output", as_owner=False,
                                    environment=SANITIZER_OPTIONS)
    process.log = harness.LogFile(ini.parent / log_name)
    try:
        process.log.wait_for("successfully started", alive=process)
        yield process
        stopped = run_program("-f", ini, "-m", "fast", "stop")
        assert stopped.returncode == 0 and harness.wait_for_end(process) == 0, stopped
    except BaseException:
        print(process.log.since())
        harness.kill_tree(process)
        raise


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


def test_the_names_of_a_primary_and_its_standby_keep_their_servers(cluster):
    directory = harness.make_directory()
    (directory / "userlist.txt").write_text(userlist(cluster))
    ini = directory / "pgbouncer.ini"
    ports = [server.port for server in cluster.servers]
    ini.write_text(f"[databases]\nshop = host=127.0.0.1 port={ports[0]}\nshop_ro = host=127.0.0.1 port={ports[1]} "
                   f"dbname=shop\n[pgbouncer]\nlisten_addr = 127.0.0.1\nunix_socket_dir = {directory}\n"
                   f"auth_file = userlist.txt\n")
    result = run_import(ini)
    assert result.returncode == 0 and "pgtorii can balance the reads" in result.stdout, result
    assert f"pgtorii import-pgbouncer -a pool_hba.conf -p pool_passwd {ini} > pgpool.conf" in result.stderr, result
    with proxy_from_ini(cluster, ini) as gate:
        assert_serves_all_users(cluster, gate)
        for name, port in zip(("shop", "shop_ro"), ports, strict=True):
            with session(gate.port, "alice", dbname=name) as client:
                assert {client.one("SELECT inet_server_port()") for _ in range(10)} == {port}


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
             f"shop = {address}\nhr = host=127.0.0.1 port={harness.hold_port()}\n* = {address} {as_bob}\n",
             f"* = {address} dbname=shop\n")
    logins = [(user, password, database) for database in ("shop", "shop_v2", "hr", "forced", "postgres", "*")
              for user, password in (("postgres", "listed"), ("postgres", "wrong"), ("alice", PASSWORDS["alice"]),
                                     ("bob", PASSWORDS["bob"]), ("/b", "listed"))]
    for databases, auth_type in (*((lines[0], each) for each in ("trust", "md5", "plain", "any", "hba")),
                                 (lines[1], "trust"), (lines[2], "trust")):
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
        with proxy_from_ini(cluster, ini, expected="is not imported" * (auth_type == "any"),
                            down="hr" * ("\nhr =" in databases)) as gate:
            assert {each: server_identity(gate.port, *each) for each in logins} == theirs, \
                (databases, auth_type, theirs)
        with running_from(ini):
            assert {each: server_identity(port, *each) for each in logins} == theirs, (databases, auth_type, theirs)
        assert any(theirs.values()) and not all(theirs.values()), theirs


def test_an_ipv4_mapped_address_admits_no_ipv4_client(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "userlist.txt").write_text('"postgres" "listed"\n')
    (directory / "hba").write_text("host shop all ::ffff:127.0.0.1/128 trust\nhost postgres all 127.0.0.1/32 trust\n")
    ini = write_ini(directory, port, f"* = host=127.0.0.1 port={cluster.primary.port}",
                    "auth_type = hba\nauth_hba_file = hba\n")
    with running_from(ini):
        assert server_identity(port, "postgres", "", "postgres") == "postgres@postgres"
        assert server_identity(port, "postgres", "", "shop") is None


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
    with proxy_from_ini(cluster, ini) as gate:
        for name in databases:
            with session(gate.port, "alice", dbname=name) as client:
                assert client.one("SELECT current_database()") == name


def test_the_only_user_in_auth_file_can_log_in_as_a_client(cluster):
    with proxy_from_ini(cluster, ini_with_bob(cluster, ("shop",), "auth_type = scram-sha-256\n")) as gate:
        assert "0 errors, 0 warnings" in gate.report, gate.report
        session(gate.port, "bob").close()


def write_ini(directory: Path, port: int, databases: str, settings: str = "") -> Path:
    ini = directory / "pgbouncer.ini"
    ini.write_text(f"[databases]\n{databases}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n"
                   f"unix_socket_dir = {directory}\nauth_file = userlist.txt\n{settings}")
    return ini


def test_uncommon_logins_survive_the_import(cluster):
    """auth_dbname names an entry, an entry has a SCRAM verifier, and a client streams WAL."""
    directory, address = harness.make_directory(), f"host=127.0.0.1 port={cluster.primary.port}"
    verifier = cluster.primary.one("SELECT rolpassword FROM pg_authid WHERE rolname = 'alice'")
    (directory / "userlist.txt").write_text(f'"alice" "{verifier}"\n"postgres" "listed"\n')
    ini = write_ini(directory, 6432, f"shop = {address} connect_query='SET work_mem = 5120'\n"
                                     f"authdb = {address} dbname=postgres\n"
                                     f"forced = {address} dbname=shop user=alice password={verifier}",
                    "auth_type = scram-sha-256\nauth_user = postgres\nauth_dbname = authdb\n")
    with proxy_from_ini(cluster, ini) as gate:
        with session(gate.port, "bob") as client:
            assert client.one("SHOW work_mem") == "5MB"
        assert server_identity(gate.port, "alice", PASSWORDS["alice"], "forced") == "alice@shop"
        streamed = subprocess.run([cluster.programs / "psql", "-XAtc", "IDENTIFY_SYSTEM",
                                   f"host=127.0.0.1 port={gate.port} user=postgres password=listed dbname=shop "
                                   "replication=true"], capture_output=True, text=True, timeout=harness.WAIT_LIMIT)
        assert streamed.returncode == 0, streamed
        status = run_program("status", "-f", gate.conf)
        assert status.returncode == 0, status


def test_pgtorii_runs_and_reloads_from_a_pgbouncer_ini(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    primary, standby = (f"shop = host=127.0.0.1 port={server.port}" for server in cluster.servers)
    users = directory / "userlist.txt"
    users.write_text(f'"bob" "{PASSWORDS["bob"]}"\n')
    settings = "auth_type = plain\npool_mode = transaction\nadmin_users = bob\n"
    ini = write_ini(directory, port, primary, settings)
    assert "0 errors, 0 warnings" in run_program("--check-config", "-f", ini).stdout
    with running_from(ini) as process, session(port, "bob") as client:
        if os.geteuid() == 0:
            assert f"Uid:\t{pwd.getpwnam(harness.OWNER).pw_uid}\t" in Path(f"/proc/{process.pid}/status").read_text()
        for command in ("status", "check"):
            result = run_program(command, "-f", ini)
            assert result.returncode == 0, result
        assert not client.one("SELECT pg_is_in_recovery()")

        assert server_identity(port, "alice", PASSWORDS["alice"], "shop") is None
        write_ini(directory, port, standby, settings)
        users.write_text(userlist(cluster))
        process.log.wait_for("reloaded changed files")
        with session(port, "alice") as added:
            assert not added.one("SELECT pg_is_in_recovery()")  # only auth_file has been read

        with session(port, "bob", dbname="pgbouncer") as console:
            console.run("RELOAD")
        assert client.one("SELECT pg_is_in_recovery()")
        assert "WARNING" not in process.log.since(), process.log.since()

        write_ini(directory, port, f"{primary} pool_mode=transaction.", settings)
        for command in (["reload"], ["--check-config"]):
            result = run_program("-f", ini, *command)
            assert result.returncode != 0 and "pgbouncer.ini:2: error: " in result.stdout + result.stderr, result
        assert client.one("SELECT pg_is_in_recovery()")

        write_ini(directory, port, primary, settings)
        mark = process.log.mark()
        process.send_signal(signal.SIGHUP)
        process.log.wait_for("reload result: applied", mark)
        assert not client.one("SELECT pg_is_in_recovery()")
    assert {each.name for each in directory.iterdir()} == {"pgbouncer.ini", "userlist.txt", "output"}


def test_a_pgbouncer_ini_has_its_pid_file_log_and_certificate_logins(cluster):
    directory, port, authority = harness.make_directory(), harness.hold_port(), Authority()
    own, shown = authority.issue("localhost", "IP:127.0.0.1"), authority.issue("robert")
    for name, path in (("crt", own.certificate), ("key", own.key), ("ca", authority.root)):
        shutil.copy(path, directory / name)
        os.chown(directory / name, directory.stat().st_uid, directory.stat().st_gid)
    (directory / "userlist.txt").write_text(userlist(cluster))
    (directory / "hba").write_text("hostssl shop all all cert map=people\n")
    (directory / "ident").write_text("people robert bob\n")
    shop, files = f"shop = host=127.0.0.1 port={cluster.primary.port}", "pidfile = b.pid\nlogfile = b%.log\n"
    tls = ("client_tls_sslmode = verify-full\nclient_tls_cert_file = crt\nclient_tls_key_file = key\n"
           "client_tls_ca_file = ca\n")

    def is_accepted(user: str) -> bool:
        try:
            session(port, user, password="", sslmode="require", sslcert=shown.certificate, sslkey=shown.key).close()
        except psycopg2.OperationalError:
            return False
        return True

    ini = write_ini(directory, port, shop, files)
    with running_from(ini, "b%.log") as process:
        assert int((directory / "b.pid").read_text()) == process.pid
        for rules, accepted in (("cert", []), ("hba\nauth_hba_file = hba\nauth_ident_file = ident", ["bob"])):
            write_ini(directory, port, shop, f"{files}{tls}auth_type = {rules}\n")
            result = run_program("reload", "-f", ini)
            assert result.returncode == 0 and not result.stderr, result
            assert [each for each in PASSWORDS if is_accepted(each)] == accepted
    assert not (directory / "b.pid").exists()


def test_a_reload_reopens_the_log_and_may_remove_the_last_name(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "userlist.txt").write_text(userlist(cluster))
    shop = f"shop = host=127.0.0.1 port={cluster.primary.port}"
    ini = write_ini(directory, port, shop, "logfile = log\n")
    with running_from(ini, "log"):
        text = ini.read_text()
        (directory / "log").rename(directory / "log.1")
        ini.write_text(text.replace(shop, ""))
        assert run_program("reload", "-f", ini).returncode == 0
        assert "reload is complete" in (directory / "log").read_text()
        assert "no such database: shop" in login_error(port, "alice", "shop")
        ini.write_text(text)
        assert run_program("reload", "-f", ini).returncode == 0
        assert not login_error(port, "alice", "shop")


def test_peer_authentication_admits_the_users_that_the_map_names(cluster):
    directory, port, account = harness.make_directory(), harness.hold_port(), pwd.getpwuid(os.geteuid()).pw_name
    (directory / "userlist.txt").write_text("".join(f'"{each}" "x"\n' for each in ("mapped", "other", "pattern")))
    (directory / "hba").write_text("local shop all peer map=people\nlocal all all peer\nhost all all all peer\n")
    (directory / "ident").write_text(f'people "{account}" mapped\npeople "{account}" unlisted\n'
                                     "people someone other\npeople /. pattern\n")
    address = f"host=127.0.0.1 port={cluster.primary.port} dbname=postgres user=postgres"
    ini = write_ini(directory, port, f"shop = {address}\nplain = {address}",
                    "auth_type = hba\nauth_hba_file = hba\nauth_ident_file = ident\n")

    def accepted(database: str, host: str = str(directory)) -> list[str]:
        found = []
        for user in ("mapped", "other", "pattern", "unlisted", account):
            with contextlib.suppress(psycopg2.OperationalError):
                harness.Session(host=host, port=port, user=user, dbname=database).close()
                found.append(user)
        return found

    with running_from(ini):
        assert (accepted("shop"), accepted("plain")) == (["mapped"], [])
        (directory / "userlist.txt").write_text(f'"mapped" "x"\n"{account}" "x"\n')
        assert run_program("reload", "-f", ini).returncode == 0
        assert (accepted("shop"), accepted("plain")) == (["mapped"], [account])
        assert accepted("plain", "127.0.0.1") == []


def login_error(port: int, user: str, database: str) -> str:
    try:
        session(port, user, dbname=database).close()
    except psycopg2.OperationalError as error:
        return str(error)
    return ""


def test_a_disabled_auth_dbname_refuses_the_users_that_it_would_look_up(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    address = f"host=127.0.0.1 port={cluster.primary.port}"
    (directory / "userlist.txt").write_text(f'"postgres" "listed"\n"bob" "{PASSWORDS["bob"]}"\n')
    ini = write_ini(directory, port, f"shop = {address}\nauthdb = {address} dbname=postgres",
                    "auth_user = postgres\nauth_dbname = authdb\nadmin_users = bob\n")
    with running_from(ini), session(port, "bob", dbname="pgbouncer") as console:
        assert not login_error(port, "alice", "shop")
        console.run("DISABLE authdb")
        assert 'authentication database "authdb" is disabled' in login_error(port, "alice", "shop")
        assert not login_error(port, "bob", "shop")
        console.run("ENABLE authdb")
        assert not login_error(port, "alice", "shop")


def test_the_client_limits_of_a_pgbouncer_ini_cover_stats_users(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "userlist.txt").write_text(userlist(cluster))
    ini = write_ini(directory, port, f"* = host=127.0.0.1 port={cluster.primary.port} max_db_client_connections=1\n"
                                     "[users]\nunseen = max_user_client_connections=7",
                    "admin_users = bob\nstats_users = alice\nmax_user_client_connections = 2\n")
    with running_from(ini), contextlib.ExitStack() as stack:
        consoles = [stack.enter_context(session(port, user, dbname="pgbouncer")) for user in ("alice", "bob") * 2]
        assert "too many connections" in login_error(port, "alice", "pgbouncer")
        assert not login_error(port, "bob", "pgbouncer")
        assert "unseen" in [row[0] for row in consoles[0].rows("SHOW USERS")]


def test_server_fast_close_ends_sessions_after_their_transaction(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "userlist.txt").write_text(userlist(cluster))
    primary, standby = (f"shop = host=127.0.0.1 port={server.port}" for server in cluster.servers)
    settings = "admin_users = bob\nserver_fast_close = 1\n"
    ini = write_ini(directory, port, primary, settings)

    def client() -> wire.Wire:
        made = wire.Wire(port)
        assert not made.prove(PASSWORDS["bob"], user="bob", database="shop").error
        assert made.query("SELECT 1").one == "1"
        return made

    with running_from(ini), session(port, "bob", dbname="pgbouncer") as console:
        for command in ("RECONNECT shop", "RELOAD"):
            with client() as idle, client() as busy:
                busy.query("BEGIN; SELECT 1")
                console.run("RELOAD")  # an unchanged file replaces nothing
                assert idle.query("SELECT 1").one == "1"
                if command == "RELOAD":
                    ini.write_text(ini.read_text().replace(primary, standby))
                console.run(command)
                assert idle.answer(until="E").error["C"] == "57P01"
                assert busy.query("SELECT 1").one == "1"
                assert busy.query("COMMIT").tags == ["COMMIT"]
                assert busy.answer(until="E").error["C"] == "57P01"
        with client() as moved:
            assert moved.query("SELECT pg_is_in_recovery()").one == "t"
