"""What the README and the pages of docs/ print, played as it stands there.

`test_documentation.py` runs this module in a network and a /etc of its own, where the names and ports of the pages are
free: db1 is the primary, db2 the standby. Each block of a page is a configuration, statements, or commands, and must be
one of these; what needs another machine is named in `ELSEWHERE`.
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
# Commands for a service manager, another machine, or an hour; the tests of packaging and quickstart have those of ours.
ELSEWHERE = re.compile(r"(systemctl|kubectl|podman|apt|editor|cmake|cpack|packaging/build|\./quickstart)\b")
SETTING = re.compile(r"\w+ = \S")
STATEMENT = re.compile(r"(SELECT|EXPLAIN|PGPOOL|CREATE|BEGIN|--) ?")
INSTALLED = harness.make_directory()
SERVER_FILE = "log_destination"  # a block with it is for postgresql.conf


def blocks_of(page: Path) -> list[str]:
    """The indented blocks that stand between blank lines, without the indent."""
    found = re.findall(r"(?:\A|\n\n)((?: {4,}\S.*\n(?:\n(?= {4}))*)+)", page.read_text())
    return [textwrap.dedent(each).rstrip("\n") for each in found]


class Machine:
    """A directory in which an administrator works, and what he has there with the smallest configuration."""

    def __init__(self, cluster, *settings: str):
        self.cluster = cluster
        self.home = Path("/etc/pgtorii")
        shutil.rmtree(self.home)
        self.home.mkdir()
        self.environment = {
            **os.environ, "PATH": f"{INSTALLED}:{cluster.programs}:{os.environ['PATH']}", "PGHOST": "localhost",
            "PGUSER": "postgres", "PGPORT": "9999", "PCPPASSFILE": str(self.home / ".pcppass"), "HOME": str(self.home)}
        self.write("pgpool.conf", "\n".join([smallest_settings(), *settings]) + "\n")
        self.write("pool_hba.conf", "local all all trust\nhost all all all trust\n")
        self.write("pool_passwd", "")
        self.write(".pgpoolkey", "key\n")
        self.write(".pcppass", "*:*:admin:secret\n")
        self.write("pcp.conf", "admin:" + self.run("pg_md5 secret"))

    def write(self, name: str, text: str) -> None:
        (self.home / name).write_text(text)
        (self.home / name).chmod(0o600)

    def run(self, commands: str, words: str = "") -> str:
        """What commands print, both streams together. `words`: what is typed."""
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", commands], cwd=self.home, env=self.environment,
                              input=words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=harness.WAIT_LIMIT)
        assert done.returncode == 0, f"{commands}\n{done.stdout}"
        return done.stdout

    def does(self, command: str) -> bool:
        """Whether it succeeds."""
        return self.run(f"if {command.partition('#')[0]}; then echo; echo done; fi").endswith("\ndone\n")

    @contextlib.contextmanager
    def served(self, command: str = "pgtorii -n -f pgpool.conf -F pcp.conf -a pool_hba.conf", *, warns: bool = False):
        """pgtorii runs, by a command of the page."""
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

    def play(self, block: str, words: str = "") -> str:
        """Runs a block as what it is. The answer of commands and statements."""
        lines = [line for line in block.splitlines() if line]
        if SERVER_FILE in block:
            known = self.cluster.primary.session().rows("SELECT name FROM pg_settings")
            assert {line.split()[0] for line in lines} <= {name for name, in known}
            return ""
        if all(SETTING.match(line) for line in lines):
            return self._check_settings(block)
        if STATEMENT.match(block):
            statements = re.split(r"^(?=LOG:|DETAIL:)", block, flags=re.MULTILINE)[0]
            (self.home / "typed.sql").write_text(statements)
            return self.run("psql -XqAt -v ON_ERROR_STOP=1 -f typed.sql")
        return self.run("\n".join(line for line in re.split(r"\n(?! )", block) if not ELSEWHERE.match(line)), words)

    def _check_settings(self, block: str) -> str:
        names = set(re.findall(r"^(\w+) =", block, re.MULTILINE))
        kept = [line for line in smallest_settings().splitlines() if line.split()[0] not in names]
        self.write("tried.conf", "\n".join([*kept, block]) + "\n")
        told = self.run("pgtorii --check-config -f tried.conf -a pool_hba.conf -F pcp.conf")
        assert "0 errors, 0 warnings" in told, f"{block}\n{told}"
        return told


def smallest_settings() -> str:
    return next(each for each in blocks_of(ROOT / "docs/configuration.md") if each.startswith("listen_addresses"))


def prepare(cluster):
    with open("/etc/hosts", "a", encoding="ascii") as names:
        names.write("\n127.0.0.1 localhost server1 server2 server3\n127.0.0.11 db1\n127.0.0.12 db2\n")
    for number, server in enumerate(cluster.servers):
        Relay(f"127.0.0.{11 + number}", 5432, server.port).__enter__()
    Path("/etc/pgtorii").mkdir(exist_ok=True)
    shutil.copy(Gate.program, INSTALLED)
    for name in ("pg_md5", "pg_enc", "pcp_node_info", "pcp_attach_node", "pcp_detach_node", "pcp_promote_node",
                 "pcp_recovery_node", "pcp_serve_alone"):
        (INSTALLED / name).symlink_to("pgtorii")
    cluster.run("CREATE TABLE items (id int, name text); CREATE TABLE stock (item int, count int);"
                "CREATE FUNCTION price(int) RETURNS int STABLE LANGUAGE sql AS 'SELECT 1';"
                "CREATE ROLE alice LOGIN PASSWORD 'wonderland'")
    cluster.run("CREATE DATABASE shop TEMPLATE postgres")


@contextlib.contextmanager
def initialized(machine: Machine):
    """For `pgtorii init`: its rules ask for passwords, and it tries the standby's address as the primary sees it."""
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
    machine = Machine(cluster)
    _, look, start = blocks_of(ROOT / "README.md")
    init, run = start.splitlines()
    with initialized(machine):
        assert "0 errors, 0 warnings" in machine.run(init)
        with machine.served(run):
            told = machine.run(look)
            assert " db1 " in told and " standby " in told, told
            harness.wait_until(lambda: "node 1" in machine.run("psql -p 9999 -c 'EXPLAIN (ROUTE) SELECT 1'"),
                               "it is balanced")


def test_installing(cluster):
    machine = Machine(cluster)
    for other in ("pool_hba.conf", ".pgpoolkey"):
        (machine.home / other).unlink()
    _, configure, _, _ = blocks_of(ROOT / "docs/installing.md")
    # The package and systemd make the service's directories.
    machine.run("mount -t tmpfs none /var/lib && mount -t tmpfs none /run && "
                "install -d -o postgres /var/lib/pgtorii /run/pgtorii /run/postgresql")
    try:
        with initialized(machine):
            assert machine.play(configure).count("0 errors, 0 warnings") == 2
            with machine.served("su postgres -c 'exec pgtorii -n'"):
                assert machine.run("psql -p 9999 -Atc 'SELECT 1'") == "1\n"
    finally:
        machine.run("umount /var/lib /run")


def test_authentication(cluster):
    machine = Machine(cluster)
    (create, login, store, rotate, lock, terminate, function, settings, rule, by_expression,
     names) = blocks_of(ROOT / "docs/authentication.md")
    (machine.home / ".pgpoolkey").unlink()
    machine.play(names)
    machine.play(settings)
    for command in ("pgtorii passwd -m -u server_user/reporter", "pgtorii passwd --scram -m -u alice"):
        machine.run(command, "wonderland\nwonderland\n")
    assert "alice:SCRAM-SHA-256$" in (machine.home / "pool_passwd").read_text()
    cluster.run(function)
    cluster.wait_for_replay()
    machine = Machine(cluster, settings)
    machine.write("pool_hba.conf", f"{by_expression}\n{rule}\n")
    with machine.served("pgtorii -n -f pgpool.conf"):
        assert not machine.does("PGPASSWORD=wrong psql -U alice -d postgres -c 'SELECT 1'")
        assert machine.run("PGPASSWORD=wonderland psql -U alice -d postgres -Atc 'SELECT current_user'") == "alice\n"
        cluster.run(create)
        assert "bob" in machine.run(f"PGPASSWORD=builder {login}")
        cluster.run(rotate)
        assert not machine.does(f"PGPASSWORD=builder {login}")
        assert machine.does(f"PGPASSWORD=rotated {login}")
        machine.run(store, "rotated\n")
        assert "bob:AES" in (machine.home / "pool_passwd").read_text()
        assert machine.does(f"PGPASSWORD=rotated {login}")
        cluster.run(lock)
        harness.wait_until(lambda: not machine.does(f"PGPASSWORD=rotated {login}"), "the user is locked out")
        cluster.run(terminate)


def test_pooling(cluster):
    settings, show, limits, pins, sessions, tenant, signals = blocks_of(ROOT / "docs/pooling.md")
    machine = Machine(cluster)
    machine.play(f"{settings}\n{limits}")
    with machine.served():
        machine.run("cp tried.conf pgpool.conf && pgtorii reload")
        assert "transaction" in machine.play("PGPOOL SHOW pool_mode;")
        assert machine.run(show).count("pool_pid") == 2
        assert "(0 rows)" in machine.run(pins)
        assert "(1 row)" in machine.run(pins.replace("-c", "-c 'CREATE TEMP TABLE pinning ()' -c"))
        listed = machine.run("psql -X", f"CREATE TEMP TABLE pinning ();\n\\! {sessions} -sSf\n")
        assert re.search(r'"pin_reason": ?"temporary', listed), listed
        assert machine.play(tenant) == "17\n"
        # The session terminates itself.
        own = "SELECT pg_backend_pid() AS id \\gset\n" + re.sub(r"\d+", ":id", signals)
        assert "terminating connection" in machine.run("psql -X || true", own)


def test_reading_your_writes(cluster):
    settings = "\n".join(blocks_of(ROOT / "docs/reading-your-writes.md"))
    machine = Machine(cluster, settings)
    machine.play(settings)
    standby = cluster.standbys[0].session()
    with machine.served():
        standby.rows("SELECT pg_wal_replay_pause()")
        try:
            machine.run("psql -c 'INSERT INTO stock VALUES (1, 5)'")
            assert machine.play("SELECT count FROM stock WHERE item = 1;") == "5\n"
        finally:
            standby.rows("SELECT pg_wal_replay_resume()")
    cluster.wait_for_replay()


def test_query_cache(cluster):
    settings, queries, memcached = blocks_of(ROOT / "docs/query-cache.md")
    # On a busy host, the standby may need more than the default time to report its replay LSN.
    machine = Machine(cluster, settings, "causal_reads_timeout = 10s")
    machine.play(settings)
    machine.play(memcached)
    with machine.served():
        output = machine.play(queries)
        assert output.splitlines()[-1].startswith("1|"), f"the second run is not a hit: {output}"


def test_routing(cluster):
    machine = Machine(cluster)
    statement, *settings, verdict = blocks_of(ROOT / "docs/routing.md")
    with machine.served():
        told = machine.play(statement)
        assert "node 1" in told and all(line in told for line in verdict.splitlines()), told
    for each in settings:
        machine.play(f"{each}\nbackend_hostname2 = 'db3'\nbackend_port2 = 5432")


def test_operating(cluster):
    commands, show, user, requests, scraped, session, *_, console, pools = blocks_of(ROOT / "docs/operating.md")
    machine = Machine(cluster, "enable_pool_hba = on")
    machine.write("pcp.conf", "")
    machine.play(console)
    machine.write("prometheus.yml", scraped + "\n")
    machine.run("promtool check config prometheus.yml")
    with machine.served():
        harness.wait_until(lambda: machine.does("pgtorii status"), "the primary is found")
        assert "db2" in machine.run(commands) and "db2" in machine.run(show)
        machine.run(user, "secret\n")
        told = machine.play(session)
        assert "LOG:  DB node id: 1" in told and "DETAIL:  route: a read that may be balanced" in told, told
        for request in requests.splitlines():
            assert machine.run(f"{request} -sSf").startswith(("{", "[")), request
        machine.run("cat >> pgpool.conf && pgtorii reload", console + "\n")
        assert "cl_active" in machine.run(pools)


def test_load_balancers(cluster):
    """haproxy.py runs the configuration of HAProxy."""
    machine = Machine(cluster)
    settings, *_, restart = blocks_of(ROOT / "docs/load-balancers.md")
    machine.write("pgpool_node_id", "0\n")
    machine.play(settings)
    probe = "curl -sf http://localhost:9990/readyz/instance"
    with machine.served():
        harness.wait_until(lambda: machine.does(probe), "the instance is ready")
        machine.run(restart.splitlines()[0])
        assert not machine.does(probe)


def test_managed_servers(cluster):
    endpoint, patroni, discovery, *_ = blocks_of(ROOT / "docs/managed-servers.md")
    machine = Machine(cluster)
    for settings in (endpoint, patroni, f"{endpoint}\n{discovery}"):
        machine.play(settings)
    common = re.sub(r"(?m)^backend_\w+\d = .*", "", smallest_settings())
    settings = f"{common}\n{endpoint}\n{discovery}\n"
    machine.write("pgpool.conf", settings.replace("db-rw", "db1").replace("db-pods", "db2"))
    _, explain = blocks_of(ROOT / "docs/troubleshooting.md")
    with machine.served():
        harness.wait_until(lambda: "node 1" in machine.play(explain), "the discovered standby gets reads")


def test_performance(cluster):
    machine = Machine(cluster)
    show, setting, logged, full, requests = blocks_of(ROOT / "docs/performance.md")
    machine.play(setting)
    assert "connection pool is full" in full
    with machine.served():
        machine.run("psql -c 'SELECT name FROM items WHERE id = 7'")
        assert "SELECT name FROM items WHERE id = $1" in machine.run(show)
        told = machine.play("PGPOOL SET log_min_duration_statement TO 0;\nPGPOOL SET client_min_messages TO log;\n"
                            "SELECT count(*) FROM items;")
        assert re.sub(r"[\d.]+", "", logged) in re.sub(r"[\d.]+|psql:typed.sql:", "", told), told
        listing, _, terminate = requests.splitlines()
        assert '"sessions"' in machine.run(f"{listing} -sSf")
        assert "session 81290441 does not exist" in machine.run(f"{terminate} -sS")


def test_pcp(cluster):
    machine = Machine(cluster, "health_check_period = 1", f"backend_application_name1 = '{cluster.standbys[0].name}'")
    *_, look, form, passwords, _, _ = blocks_of(ROOT / "docs/operating.md")
    assert form == "host:port:user:password"
    for command in passwords.splitlines():
        machine.run(command, "wonderland\nwonderland\n")
    command, printed = look.removeprefix("$ ").split("\n")
    with machine.served():
        machine.run(command.removesuffix(" 1"))
        machine.run("psql -c 'SELECT 1'")
        wanted = printed.split()[:-2]  # but for the time
        harness.wait_until(lambda: machine.run(command).split()[:-2] == wanted, "the node is described so")


def test_configuration(cluster):
    machine = Machine(cluster)
    init, _, reload, check, faults, ask, verdicts, secrets = blocks_of(ROOT / "docs/configuration.md")
    assert "CREATE ROLE" in machine.run(f"PGPORT=5432 {init}")
    machine.run(check)
    assert verdicts.splitlines()[-1] in machine.run(ask)
    machine.play(secrets)
    with machine.served():
        machine.write("pgpool.conf", smallest_settings().replace("children = 20", "children = 17") + "\n")
        assert " 17\n" in machine.run(reload)
    bad = "\n" * 11 + "port = 9999;\n" + "\n" * 17 + "enable_pool_hba = on\nwhite_function_list = ''\n"
    machine.write("pgpool.conf", bad)
    told = machine.run(f"{check} || true").replace(f"{machine.home}/", "")
    assert [line for line in told.splitlines() if line.startswith("pgpool.conf")] == faults.splitlines(), told


def test_pages_of_settings(cluster):
    machine = Machine(cluster)
    machine.run("openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=db1 2>&1 "
                "&& cp server.crt clients.crt && chmod 600 server.key && touch index && "
                "openssl ca -gencrl -keyfile server.key -cert server.crt -out clients.crl -crldays 2 -config <("
                "printf '[ca]\\ndefault_ca=a\\n[a]\\ndatabase=index\\ndefault_md=sha256\\n') 2>&1")
    served, clients, servers = blocks_of(ROOT / "docs/tls.md")
    machine.play(served)
    machine.play(f"{served}\n{clients}")
    machine.run("cp server.crt root.crt")
    machine.play(servers)


def test_watchdog(cluster):
    machine = Machine(cluster)
    settings, witness, certificates, serve_alone = blocks_of(ROOT / "docs/watchdog.md")
    with machine.served():
        assert "watchdog" in machine.run(f"({serve_alone}\n) 2>&1 || true")
    others = "".join(f"\nhostname{n} = 'server{n + 1}'\nwd_port{n} = 9000\npgpool_port{n} = 9999" for n in (1, 2))
    machine.write("pgpool_node_id", "0\n")
    machine.play(settings + others)
    machine.run("openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=server1 2>&1 "
                "&& cp server.crt root.crt && chmod 600 server.key")
    machine.play(f"{settings}{others}\n{certificates}")
    machine.write("pgpool_node_id", "2\n")
    machine.write("pgpool.conf", f"{smallest_settings()}\n{settings}{others}\nwork_dir = '{machine.home}'\n")
    with machine.served(witness, warns=True):
        pass


def test_recovery(cluster):
    machine = Machine(cluster)
    *_, extension, settings, recover = blocks_of(ROOT / "docs/rejoin.md")
    machine.play(f"{settings}\nbackend_data_directory1 = '/var/lib/postgresql/15/main'")
    machine.environment |= {"PGHOST": "db1", "PGPORT": "5432"}
    machine.play(extension)
    with machine.served():
        assert "node id: 1 is alive" in machine.run(f"{recover} || true")


def test_migration(cluster):
    machine = Machine(cluster)
    for old in ("pgpool.conf", "pool_hba.conf", "pool_passwd"):
        (machine.home / old).unlink()
    home = Path("/etc/pgbouncer")
    home.mkdir(exist_ok=True)
    (home / "userlist.txt").write_text('"alice" "wonderland"\n')
    (home / "pgbouncer.ini").write_text("[databases]\nshop = host=db1 port=5432\n[pgbouncer]\nlisten_addr = *\n"
                                        "auth_type = md5\nauth_file = /etc/pgbouncer/userlist.txt\n")
    bring, check, trial, _, _, look, upgrade, ask, second_trial, _, _ = blocks_of(ROOT / "docs/migration.md")
    machine.run(bring)
    machine.run(check)
    with machine.served(trial):
        told = machine.run("PGPASSWORD=wonderland psql -h localhost -p 7432 -U alice shop -Atc 'SELECT current_user'")
        assert told == "alice\n"

    for old in machine.home.iterdir():
        old.unlink()
    home = Path("/etc/pgpool2")
    home.mkdir(exist_ok=True)
    (home / "pgpool.conf").write_text(smallest_settings() + "\n")
    (home / "pgpool.conf").chmod(0o644)
    machine.run(look)
    machine.write("OLD", "port = 9999\nwhite_function_list = ''\n")
    machine.run(upgrade)
    assert "read_only_function_list" in (machine.home / "NEW").read_text()
    machine.run(ask)
    write, start = second_trial.rsplit("\n", 1)
    machine.run(write)
    machine.home = home
    with machine.served(start):
        assert "db2" in machine.run('psql -h localhost -p 7432 -c "SHOW POOL_NODES"')
    shutil.rmtree("/tmp/trial")


def test_route(cluster):
    machine = Machine(cluster)
    script, *calls = blocks_of(ROOT / "docs/log-analysis.md")
    settings = "\n".join(f"backend_hostname{n} = 'db{n + 1}'\nbackend_port{n} = 5432\nbackend_weight{n} = {n}"
                         for n in (0, 1))
    machine.write("pgpool.conf", settings + "\n")
    machine.write("shop.sql", script + "\n")
    machine.environment |= {"PGHOST": "db1", "PGPORT": "5432"}
    played = 0
    for block in calls:
        if SERVER_FILE in block:
            machine.play(block)
        elif SETTING.match(block):
            machine.write("next.conf", f"{settings}\n{block}\n")
        for command, printed in re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n?)*)", block + "\n", re.MULTILINE):
            if "/var/log" in command:
                continue
            told = machine.run(f"{command} || [ $? = 1 ]" if "--against" in command else command)
            wanted = [line for line in printed.splitlines() if line and line != "..."]
            assert [line for line in wanted if line not in told.splitlines()] == [], f"{command}\n{told}"
            played += 1
    assert played == 4
    assert "catalog_unknown" in machine.run("pgtorii route --config pgpool.conf shop.sql")


def test_failover_and_maintenance(cluster):
    """The last one: it changes the primary."""
    (superuser, rehearse, automatic, synchronous, resolve, history, promote,
     script) = blocks_of(ROOT / "docs/failover.md")
    switchover, restart, detach, pause, _, added, drop_slot, upgrade = blocks_of(ROOT / "docs/maintenance.md")
    machine = Machine(cluster, automatic)
    for settings in (synchronous, resolve, script, restart, added):
        machine.play(settings)
    cluster.run("SELECT pg_create_physical_replication_slot('db4')")
    cluster.run(drop_slot)
    cluster.run(f"BEGIN; CREATE ROLE rehearsed; {superuser.replace('pgtorii', 'rehearsed')} ROLLBACK")
    for server in cluster.servers:  # the rehearsal compares their rules
        server.write_hba()
    dry_run, switch = switchover.splitlines()
    assert dry_run.replace(" --dry-run", "") == switch
    with machine.served(warns=True):  # of the old primary
        report = machine.run(rehearse)
        assert "failover to node 1 (db2:5432): ready" in report, report
        for commands in (detach, pause, upgrade):
            machine.play(commands)
        # The attached server has to be probed first.
        harness.wait_until(lambda: machine.does(dry_run), "node 1 is a candidate")
        # test_lost_writes.py runs this command during a blocked failover.
        harness.wait_until(lambda: machine.does(promote), "node 1 has taken over")
        told = machine.run("pcp_node_info -h localhost -U admin 1")
        assert " primary " in told, told
        assert "switchover" in machine.run(history)
