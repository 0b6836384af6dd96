"""Runs the examples in the README and in docs/ exactly as they are printed.

`test_documentation.py` runs this module in a network and a /etc of its own, where the names and ports of the pages are
free: db1 is the primary, db2 the standby. Each block of a page is a configuration, statements, or commands, and must be
one of these; commands that cannot run here are listed in `SKIPPED_COMMANDS`.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import textwrap
from pathlib import Path

import harness
from gate import Gate
from relay import Relay
from scenario import stream_from

STANDBYS = 1
ROOT = Path(__file__).resolve().parents[2]
# These need a service manager, another machine or an hour. The packaging and quickstart tests cover our own scripts.
SKIPPED_COMMANDS = re.compile(r"(systemctl|kubectl|podman|apt|editor|cmake|cpack|packaging/build|\./quickstart)\b")
SETTING = re.compile(r"\w+ = \S")
STATEMENT = re.compile(r"(SELECT|EXPLAIN|PGPOOL|CREATE|BEGIN|--) ?")
PROGRAM_DIRECTORY = harness.make_directory()
POSTGRESQL_CONF_MARKER = "log_destination"  # a code block with this parameter is for postgresql.conf


def blocks_of(page: Path) -> list[str]:
    """Returns the indented code blocks of a Markdown page, without the indent."""
    found = re.findall(r"(?:\A|\n\n)((?: {4,}\S.*\n(?:\n(?= {4}))*)+)", page.read_text())
    return [textwrap.dedent(each).rstrip("\n") for each in found]


class AdminHost:
    """An administrator's shell in a fresh /etc/pgtorii, with the manual's minimal configuration plus `settings`."""

    def __init__(self, cluster, *settings: str):
        self.cluster = cluster
        self.home = Path("/etc/pgtorii")
        shutil.rmtree(self.home)
        self.home.mkdir()
        self.environment = {
            **os.environ, "PATH": f"{PROGRAM_DIRECTORY}:{cluster.programs}:{os.environ['PATH']}", "PGHOST": "localhost",
            "PGUSER": "postgres", "PGPORT": "9999", "PCPPASSFILE": str(self.home / ".pcppass"), "HOME": str(self.home)}
        self.write("pgpool.conf", "\n".join([minimal_config(), *settings]) + "\n")
        self.write("pool_hba.conf", "local all all trust\nhost all all all trust\n")
        self.write("pool_passwd", "")
        self.write(".pgpoolkey", "key\n")
        self.write(".pcppass", "*:*:admin:secret\n")
        self.write("pcp.conf", "admin:" + self.run("pg_md5 secret"))

    def write(self, name: str, text: str) -> None:
        (self.home / name).write_text(text)
        (self.home / name).chmod(0o600)

    def run(self, commands: str, stdin: str = "") -> str:
        """Runs shell commands, asserts success, and returns their stdout and stderr together."""
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", commands], cwd=self.home, env=self.environment,
                              input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=harness.WAIT_LIMIT)
        assert done.returncode == 0, f"{commands}\n{done.stdout}"
        return done.stdout

    def succeeds(self, command: str) -> bool:
        """Returns whether a shell command exits with status 0."""
        return self.run(f"if {command.partition('#')[0]}; then echo; echo done; fi").endswith("\ndone\n")

    @contextlib.contextmanager
    def running_proxy(self, command: str = "pgtorii -n -f pgpool.conf -F pcp.conf -a pool_hba.conf", *,
                      warns: bool = False):
        """Runs pgtorii by `command` during the block, and yields its log. A WARNING fails the test, unless `warns` is
        set."""
        log = harness.LogFile(harness.make_directory() / "log")
        process = harness.start_process(["bash", "-c", f"cd {self.home} && exec {command}"], log.path, as_owner=False,
                                        environment=self.environment)
        try:
            log.wait_for("successfully started", alive=process)
            yield log
            assert warns or "WARNING" not in log.since(), log.since()
        finally:
            for pid in harness.descendants_of(process.pid)[-1:] or [process.pid]:
                os.kill(pid, signal.SIGINT)
            harness.wait_for_end(process)

    def run_block(self, block: str, stdin: str = "") -> str:
        """Validates a code block of settings, or runs one of SQL or shell commands. Returns the output."""
        lines = [line for line in block.splitlines() if line]
        if POSTGRESQL_CONF_MARKER in block:
            known = self.cluster.primary.session().rows("SELECT name FROM pg_settings")
            assert {line.split()[0] for line in lines} <= {name for name, in known}
            return ""
        if all(SETTING.match(line) for line in lines):
            return self._check_settings(block)
        if STATEMENT.match(block):
            statements = re.split(r"^(?=LOG:|DETAIL:)", block, flags=re.MULTILINE)[0]
            (self.home / "typed.sql").write_text(statements)
            return self.run("psql -XqAt -v ON_ERROR_STOP=1 -f typed.sql")
        return self.run("\n".join(line for line in re.split(r"\n(?! )", block)
                                  if not SKIPPED_COMMANDS.match(line)), stdin)

    def _check_settings(self, block: str) -> str:
        names = set(re.findall(r"^(\w+) =", block, re.MULTILINE))
        kept = [line for line in minimal_config().splitlines() if line.split()[0] not in names]
        self.write("tried.conf", "\n".join([*kept, block]) + "\n")
        output = self.run("pgtorii --check-config -f tried.conf -a pool_hba.conf -F pcp.conf")
        assert "0 errors, 0 warnings" in output, f"{block}\n{output}"
        return output


def minimal_config() -> str:
    return next(each for each in blocks_of(ROOT / "docs/configuration.md") if each.startswith("listen_addresses"))


def prepare(cluster):
    with open("/etc/hosts", "a", encoding="ascii") as names:
        names.write("\n127.0.0.1 localhost server1 server2 server3\n127.0.0.11 db1\n127.0.0.12 db2\n")
    for number, server in enumerate(cluster.servers):
        Relay(f"127.0.0.{11 + number}", 5432, server.port).__enter__()
    Path("/etc/pgtorii").mkdir(exist_ok=True)
    shutil.copy(Gate.program, PROGRAM_DIRECTORY)
    for name in ("pg_md5", "pg_enc", "pcp_node_info", "pcp_attach_node", "pcp_detach_node", "pcp_promote_node",
                 "pcp_recovery_node", "pcp_serve_alone"):
        (PROGRAM_DIRECTORY / name).symlink_to("pgtorii")
    cluster.run("CREATE TABLE items (id int, name text); CREATE TABLE stock (item int, count int);"
                "CREATE FUNCTION price(int) RETURNS int STABLE LANGUAGE sql AS 'SELECT 1';"
                "CREATE ROLE alice LOGIN PASSWORD 'wonderland'")
    cluster.run("CREATE DATABASE shop TEMPLATE postgres")


@contextlib.contextmanager
def prepared_for_init(machine: AdminHost):
    """Prepares for `pgtorii init`, which writes rules that require passwords, and connects to the standby at the
    address that the primary sees."""
    cluster = machine.cluster
    cluster.run("ALTER ROLE postgres PASSWORD 'secret'")
    machine.environment["PGPASSWORD"] = "secret"
    del machine.environment["PGPORT"]
    standby, address = cluster.standbys[0], "192.0.2.12"
    machine.run(f"ip address replace {address} dev lo")
    cluster.primary.write_hba("host all all 127.0.0.1/32 trust", f"host replication all {address}/32 trust")
    with Relay(address, 5432, standby.port), Relay(target=cluster.primary.port, source=address) as to_primary:
        stream_from(standby, to_primary.port)
        try:
            yield
        finally:
            stream_from(standby, cluster.primary.port)
    cluster.run("DROP OWNED BY pgtorii; DROP SCHEMA pgtorii CASCADE; DROP ROLE pgtorii")


def test_readme(cluster):
    machine = AdminHost(cluster)
    _, inspect, start = blocks_of(ROOT / "README.md")
    init, run = start.splitlines()
    with prepared_for_init(machine):
        assert "0 errors, 0 warnings" in machine.run(init)
        with machine.running_proxy(run):
            output = machine.run(inspect)
            assert " db1 " in output and " standby " in output, output
            harness.wait_until(lambda: "node 1" in machine.run("psql -p 9999 -c 'EXPLAIN (ROUTE) SELECT 1'"),
                               "it is balanced")


def test_installing(cluster):
    machine = AdminHost(cluster)
    for other in ("pool_hba.conf", ".pgpoolkey"):
        (machine.home / other).unlink()
    _, configure, _, _, _ = blocks_of(ROOT / "docs/installing.md")
    # The package and systemd make the service's directories.
    machine.run("mount -t tmpfs none /var/lib && mount -t tmpfs none /run && "
                "install -d -o postgres /var/lib/pgtorii /run/pgtorii /run/postgresql")
    try:
        with prepared_for_init(machine):
            assert machine.run_block(configure).count("0 errors, 0 warnings") == 2
            with machine.running_proxy("su postgres -c 'exec pgtorii -n'"):
                assert machine.run("psql -p 9999 -Atc 'SELECT 1'") == "1\n"
    finally:
        machine.run("umount /var/lib /run")


def test_authentication(cluster):
    machine = AdminHost(cluster)
    (create, login, store, rotate, lock, terminate, function, settings, rule, by_expression,
     names) = blocks_of(ROOT / "docs/authentication.md")
    (machine.home / ".pgpoolkey").unlink()
    machine.run_block(names)
    machine.run_block(settings)
    for command in ("pgtorii passwd -m -u server_user/reporter", "pgtorii passwd --scram -m -u alice"):
        machine.run(command, "wonderland\nwonderland\n")
    assert "alice:SCRAM-SHA-256$" in (machine.home / "pool_passwd").read_text()
    cluster.run(function)
    cluster.wait_for_replay()
    machine = AdminHost(cluster, settings)
    machine.write("pool_hba.conf", f"{by_expression}\n{rule}\n")
    with machine.running_proxy("pgtorii -n -f pgpool.conf"):
        assert not machine.succeeds("PGPASSWORD=wrong psql -U alice -d postgres -c 'SELECT 1'")
        assert machine.run("PGPASSWORD=wonderland psql -U alice -d postgres -Atc 'SELECT current_user'") == "alice\n"
        cluster.run(create)
        assert "bob" in machine.run(f"PGPASSWORD=builder {login}")
        cluster.run(rotate)
        assert not machine.succeeds(f"PGPASSWORD=builder {login}")
        assert machine.succeeds(f"PGPASSWORD=rotated {login}")
        machine.run(store, "rotated\n")
        assert "bob:AES" in (machine.home / "pool_passwd").read_text()
        assert machine.succeeds(f"PGPASSWORD=rotated {login}")
        cluster.run(lock)
        harness.wait_until(lambda: not machine.succeeds(f"PGPASSWORD=rotated {login}"), "the user is locked out")
        cluster.run(terminate)


def test_pooling(cluster):
    settings, show, limits, pins, sessions, tenant, signals = blocks_of(ROOT / "docs/pooling.md")
    machine = AdminHost(cluster)
    machine.run_block(f"{settings}\n{limits}")
    with machine.running_proxy():
        machine.run("cp tried.conf pgpool.conf && pgtorii reload")
        assert "transaction" in machine.run_block("PGPOOL SHOW pool_mode;")
        assert machine.run(show).count("pool_pid") == 2
        assert "(0 rows)" in machine.run(pins)
        assert "(1 row)" in machine.run(pins.replace("-c", "-c 'CREATE TEMP TABLE pinning ()' -c"))
        listed = machine.run("psql -X", f"CREATE TEMP TABLE pinning ();\n\\! {sessions} -sSf\n")
        assert re.search(r'"pin_reason": ?"temporary', listed), listed
        assert machine.run_block(tenant) == "17\n"
        # The session terminates itself.
        own = "SELECT pg_backend_pid() AS id \\gset\n" + re.sub(r"\d+", ":id", signals)
        assert "terminating connection" in machine.run("psql -X || true", own)


def test_defined_databases(cluster):
    names, users = blocks_of(ROOT / "docs/defined-databases.md")
    machine = AdminHost(cluster)
    machine.run_block(f"{names}\n{users}")


def test_reading_your_writes(cluster):
    settings = "\n".join(blocks_of(ROOT / "docs/reading-your-writes.md"))
    machine = AdminHost(cluster, settings)
    machine.run_block(settings)
    standby = cluster.standbys[0].session()
    with machine.running_proxy(warns=True) as log:
        standby.rows("SELECT pg_wal_replay_pause()")
        try:
            machine.run("psql -c 'INSERT INTO stock VALUES (1, 5)'")
            assert machine.run_block("SELECT count FROM stock WHERE item = 1;") == "5\n"
        finally:
            standby.rows("SELECT pg_wal_replay_resume()")
        # A check of the standby may fall into the pause.
        assert not re.search("WARNING: +(?! |problem replay_paused on node 1:)", log.since()), log.since()
    cluster.wait_for_replay()


def test_query_cache(cluster):
    settings, queries, memcached = blocks_of(ROOT / "docs/query-cache.md")
    # On a busy host, the standby may need more than the default time to report its replay LSN.
    machine = AdminHost(cluster, settings, "causal_reads_timeout = 10s")
    machine.run_block(settings)
    machine.run_block(memcached)
    with machine.running_proxy():
        output = machine.run_block(queries)
        assert output.splitlines()[-1].startswith("1|"), f"the second run is not a hit: {output}"


def test_routing(cluster):
    machine = AdminHost(cluster)
    statement, *settings, effects = blocks_of(ROOT / "docs/routing.md")
    with machine.running_proxy():
        output = machine.run_block(statement)
        assert "node 1" in output and all(line in output for line in effects.splitlines()), output
    for each in settings:
        machine.run_block(f"{each}\nbackend_hostname2 = 'db3'\nbackend_port2 = 5432")


def test_operating(cluster):
    commands, show, user, requests, scrape_config, session, *_, console, pools, by_socket, muted = blocks_of(
        ROOT / "docs/operating.md")
    machine = AdminHost(cluster, "enable_pool_hba = on")
    machine.write("pcp.conf", "")
    by_socket = by_socket.replace("/tmp", "/var/run/postgresql")
    machine.run_block(console)
    machine.run_block(muted)
    machine.write("prometheus.yml", scrape_config + "\n")
    machine.run("promtool check config prometheus.yml")
    with machine.running_proxy():
        harness.wait_until(lambda: machine.succeeds("pgtorii status"), "the primary is found")
        assert "db2" in machine.run(commands) and "db2" in machine.run(show)
        machine.run(user, "secret\n")
        output = machine.run_block(session)
        assert "LOG:  DB node id: 1" in output and "DETAIL:  route: a read that may be balanced" in output, output
        for request in requests.splitlines():
            assert machine.run(f"{request} -sSf").startswith(("{", "[")), request
        machine.run("cat >> pgpool.conf && pgtorii reload", console + "\nconsole_socket_login = on\n")
        assert "cl_active" in machine.run(pools)
        assert "cl_active" in machine.run(by_socket, "SHOW POOLS;\n")


def test_load_balancers(cluster):
    """The page's HAProxy configuration is left out here, because haproxy.py runs it."""
    machine = AdminHost(cluster)
    settings, *_, restart = blocks_of(ROOT / "docs/load-balancers.md")
    machine.write("pgpool_node_id", "0\n")
    machine.run_block(settings)
    probe = "curl -sf http://localhost:9990/readyz/instance"
    with machine.running_proxy():
        harness.wait_until(lambda: machine.succeeds(probe), "the instance is ready")
        machine.run(restart.splitlines()[0])
        assert not machine.succeeds(probe)


def test_managed_servers(cluster):
    endpoint, patroni, discovery, *_ = blocks_of(ROOT / "docs/managed-servers.md")
    machine = AdminHost(cluster)
    for settings in (endpoint, patroni, f"{endpoint}\n{discovery}"):
        machine.run_block(settings)
    common = re.sub(r"(?m)^backend_\w+\d = .*", "", minimal_config())
    settings = f"{common}\n{endpoint}\n{discovery}\n"
    machine.write("pgpool.conf", settings.replace("db-rw", "db1").replace("db-pods", "db2"))
    _, _, explain = blocks_of(ROOT / "docs/troubleshooting.md")
    with machine.running_proxy():
        harness.wait_until(lambda: "node 1" in machine.run_block(explain), "the discovered standby gets reads")


def test_performance(cluster):
    machine = AdminHost(cluster)
    show, setting, logged, full, requests = blocks_of(ROOT / "docs/performance.md")
    machine.run_block(setting)
    assert "connection pool is full" in full
    with machine.running_proxy():
        machine.run("psql -c 'SELECT name FROM items WHERE id = 7'")
        assert "SELECT name FROM items WHERE id = $1" in machine.run(show)
        output = machine.run_block("PGPOOL SET log_min_duration_statement TO 0;\n"
                                   "PGPOOL SET client_min_messages TO log;\nSELECT count(*) FROM items;")
        assert re.sub(r"[\d.]+", "", logged) in re.sub(r"[\d.]+|psql:typed.sql:", "", output), output
        listing, _, terminate = requests.splitlines()
        assert '"sessions"' in machine.run(f"{listing} -sSf")
        assert "session 81290441 does not exist" in machine.run(f"{terminate} -sS")


def test_pcp(cluster):
    machine = AdminHost(cluster, "health_check_period = 1", f"backend_application_name1 = '{cluster.standbys[0].name}'")
    *_, inspect, form, passwords, _, _, _, _ = blocks_of(ROOT / "docs/operating.md")
    assert form == "host:port:user:password"
    for command in passwords.splitlines():
        machine.run(command, "wonderland\nwonderland\n")
    command, printed = inspect.removeprefix("$ ").split("\n")
    with machine.running_proxy():
        machine.run(command.removesuffix(" 1"))
        machine.run("psql -c 'SELECT 1'")
        wanted = printed.split()[:-2]  # without the timestamp
        harness.wait_until(lambda: machine.run(command).split()[:-2] == wanted, "the node is described so")


def test_configuration(cluster):
    machine = AdminHost(cluster)
    init, _, reload, check, errors, ask, report, secrets = blocks_of(ROOT / "docs/configuration.md")
    assert "CREATE ROLE" in machine.run(f"PGPORT=5432 {init}")
    machine.run(check)
    assert report.splitlines()[-1] in machine.run(ask)
    machine.run_block(secrets)
    with machine.running_proxy():
        machine.write("pgpool.conf", minimal_config().replace("children = 20", "children = 17") + "\n")
        assert " 17\n" in machine.run(reload)
    bad = "\n" * 11 + "port = 9999;\n" + "\n" * 17 + "enable_pool_hba = on\nwhite_function_list = ''\n"
    machine.write("pgpool.conf", bad)
    output = machine.run(f"{check} || true").replace(f"{machine.home}/", "")
    assert [line for line in output.splitlines() if line.startswith("pgpool.conf")] == errors.splitlines(), output


def test_pages_of_settings(cluster):
    machine = AdminHost(cluster)
    machine.run("openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=db1 2>&1 "
                "&& cp server.crt clients.crt && chmod 600 server.key && touch index && "
                "openssl ca -gencrl -keyfile server.key -cert server.crt -out clients.crl -crldays 2 -config <("
                "printf '[ca]\\ndefault_ca=a\\n[a]\\ndatabase=index\\ndefault_md=sha256\\n') 2>&1")
    server_tls, clients, servers = blocks_of(ROOT / "docs/tls.md")
    machine.run_block(server_tls)
    machine.run_block(f"{server_tls}\n{clients}")
    machine.run("cp server.crt root.crt")
    machine.run_block(servers)


def test_watchdog(cluster):
    machine = AdminHost(cluster)
    settings, witness, certificates, serve_alone = blocks_of(ROOT / "docs/watchdog.md")
    with machine.running_proxy():
        assert "watchdog" in machine.run(f"({serve_alone}\n) 2>&1 || true")
    others = "".join(f"\nhostname{n} = 'server{n + 1}'\nwd_port{n} = 9000\npgpool_port{n} = 9999" for n in (1, 2))
    machine.write("pgpool_node_id", "0\n")
    machine.run_block(settings + others)
    machine.run("openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=server1 2>&1 "
                "&& cp server.crt root.crt && chmod 600 server.key")
    machine.run_block(f"{settings}{others}\n{certificates}")
    machine.write("pgpool_node_id", "2\n")
    machine.write("pgpool.conf", f"{minimal_config()}\n{settings}{others}\nwork_dir = '{machine.home}'\n")
    with machine.running_proxy(witness, warns=True):
        pass


def test_recovery(cluster):
    machine = AdminHost(cluster)
    *_, extension, settings, recover = blocks_of(ROOT / "docs/rejoin.md")
    machine.run_block(f"{settings}\nbackend_data_directory1 = '/var/lib/postgresql/15/main'")
    machine.environment |= {"PGHOST": "db1", "PGPORT": "5432"}
    machine.run_block(extension)
    with machine.running_proxy():
        assert "node id: 1 is alive" in machine.run(f"{recover} || true")


def test_migration(cluster):
    machine = AdminHost(cluster)
    for old in ("pgpool.conf", "pool_hba.conf", "pool_passwd"):
        (machine.home / old).unlink()
    home = Path("/etc/pgbouncer")
    home.mkdir(exist_ok=True)
    (home / "userlist.txt").write_text('"alice" "wonderland"\n')
    (home / "pgbouncer.ini").write_text("[databases]\nshop = host=db1 port=5432\n[pgbouncer]\nlisten_addr = *\n"
                                        "auth_type = md5\nauth_file = /etc/pgbouncer/userlist.txt\n")
    direct, import_config, check, trial, _, _, inspect, upgrade, ask, second_trial, _, _, balance = blocks_of(
        ROOT / "docs/migration.md")
    check_ini, start_from_ini = direct.splitlines()
    machine.run(check_ini)
    with machine.running_proxy(start_from_ini):
        output = machine.run("PGPASSWORD=wonderland psql -h localhost -p 6432 -U alice shop -Atc 'SELECT current_user'")
        assert output == "alice\n"
    machine.run(import_config)
    machine.run(check)
    with machine.running_proxy(trial):
        output = machine.run("PGPASSWORD=wonderland psql -h localhost -p 7432 -U alice shop -Atc 'SELECT current_user'")
        assert output == "alice\n"

    for old in machine.home.iterdir():
        old.unlink()
    home = Path("/etc/pgpool2")
    home.mkdir(exist_ok=True)
    (home / "pgpool.conf").write_text(minimal_config() + "\n")
    (home / "pgpool.conf").chmod(0o644)
    assert "suggestion" in machine.run(inspect)
    (home / "pgpool.conf").write_text(f"{minimal_config()}\n{balance}\n")
    assert "suggestion" not in machine.run(inspect)
    machine.write("OLD", "port = 9999\nwhite_function_list = ''\n")
    machine.run(upgrade)
    assert "read_only_function_list" in (machine.home / "NEW").read_text()
    machine.run(ask)
    write, start = second_trial.rsplit("\n", 1)
    machine.run(write)
    machine.home = home
    with machine.running_proxy(start):
        assert "db2" in machine.run('psql -h localhost -p 7432 -c "SHOW POOL_NODES"')
    shutil.rmtree("/tmp/trial")


def test_route(cluster):
    machine = AdminHost(cluster)
    script, *calls = blocks_of(ROOT / "docs/log-analysis.md")
    settings = "\n".join(f"backend_hostname{n} = 'db{n + 1}'\nbackend_port{n} = 5432\nbackend_weight{n} = {n}"
                         for n in (0, 1))
    machine.write("pgpool.conf", settings + "\n")
    machine.write("shop.sql", script + "\n")
    machine.environment |= {"PGHOST": "db1", "PGPORT": "5432"}
    commands_run = 0
    for block in calls:
        if POSTGRESQL_CONF_MARKER in block:
            machine.run_block(block)
        elif SETTING.match(block):
            machine.write("next.conf", f"{settings}\n{block}\n")
        for command, printed in re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n?)*)", block + "\n", re.MULTILINE):
            if "/var/log" in command:
                continue
            output = machine.run(f"{command} || [ $? = 1 ]" if "--against" in command else command)
            wanted = [line for line in printed.splitlines() if line and line != "..."]
            assert [line for line in wanted if line not in output.splitlines()] == [], f"{command}\n{output}"
            commands_run += 1
    assert commands_run == 4
    assert "catalog_unknown" in machine.run("pgtorii route --config pgpool.conf shop.sql")


def test_failover_and_maintenance(cluster):
    """This test must come last, because it changes the primary."""
    (superuser, rehearse, automatic, synchronous, resolve, history, promote,
     script) = blocks_of(ROOT / "docs/failover.md")
    # test_shared_port.py runs the commands of the last block.
    switchover, restart, detach, pause, _, added, drop_slot, upgrade, _ = blocks_of(ROOT / "docs/maintenance.md")
    machine = AdminHost(cluster, automatic)
    for settings in (synchronous, resolve, script, restart, added):
        machine.run_block(settings)
    cluster.run("SELECT pg_create_physical_replication_slot('db4')")
    cluster.run(drop_slot)
    cluster.run(f"BEGIN; CREATE ROLE rehearsed; {superuser.replace('pgtorii', 'rehearsed')} ROLLBACK")
    for server in cluster.servers:  # the failover rehearsal compares their pg_hba.conf rules
        server.write_hba()
    dry_run, switch = switchover.splitlines()
    assert dry_run.replace(" --dry-run", "") == switch
    with machine.running_proxy(warns=True):  # it will warn about the old primary
        report = machine.run(rehearse)
        assert "failover to node 1 (db2:5432): ready" in report, report
        for commands in (detach, pause, upgrade):
            machine.run_block(commands)
        # The attached server has to be probed first.
        harness.wait_until(lambda: machine.succeeds(dry_run), "node 1 is a candidate")
        # test_lost_writes.py runs this command during a blocked failover.
        harness.wait_until(lambda: machine.succeeds(promote), "node 1 has taken over")
        output = machine.run("pcp_node_info -h localhost -U admin 1")
        assert " primary " in output, output
        assert "switchover" in machine.run(history)
