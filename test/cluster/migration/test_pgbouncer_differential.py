"""A pgbouncer.ini means the same to pgtorii as to PgBouncer, whether pgtorii runs from it or from its import.

Each random file gets the same load through all three. Every statement must reach the same server, database and role,
and as many must run at once. The files point at a primary, its two standbys, of which one has stopped replaying, and
a separate cluster. PGTORII_SEED is the first seed, PGTORII_SCRIPTS the number of files, and PGTORII_PGBOUNCER the
PgBouncer to compare with. A seed's file also depends on PgBouncer's version.
"""

import contextlib
import functools
import itertools
import os
import re
import shutil
import subprocess
import threading
import time
from collections import defaultdict
from pathlib import Path

import harness
import wire
from gate import Gate
from pgbouncer_files import CLIENT_ROLES, DATABASES, FORCED_ROLES, Client, RandomFile, Target
from relay import Relay

FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
FILE_COUNT = int(os.environ.get("PGTORII_SCRIPTS", 4))
TEST_LIMIT = 180 + 20 * FILE_COUNT
SETTLED_CHECKS = 5  # how often a count must be seen unchanged
ORIGIN = "inet_server_port(), current_database(), current_user"


@functools.cache
def pgbouncer() -> tuple[str, tuple[int, int]]:
    """Returns the program and its version."""
    program = os.environ.get("PGTORII_PGBOUNCER") or shutil.which("pgbouncer") or shutil.which("/usr/sbin/pgbouncer")
    if not program:
        raise harness.Skip("PgBouncer is not installed")
    printed = subprocess.run([program, "--version"], check=True, capture_output=True, text=True).stdout
    major, minor = re.search(r"PgBouncer (\d+)\.(\d+)", printed).groups()
    return program, (int(major), int(minor))


def prepare(cluster):
    for role in (*CLIENT_ROLES, *FORCED_ROLES):
        cluster.primary.run(f"CREATE ROLE {role} LOGIN")
    for database in DATABASES:
        cluster.primary.run(f"CREATE DATABASE {database}")
        cluster.primary.run("CREATE TABLE marks (mark text); GRANT ALL ON marks TO public", dbname=database)
    cluster.wait_for_replay()


class Balancer(Relay):
    """Sends each new connection to the next server, like HAProxy."""

    def __init__(self, servers: list[harness.Server]):
        super().__init__()
        self._ports = itertools.cycle([each.port for each in servers])

    target = property(lambda self: next(self._ports), lambda self, _: None)


@contextlib.contextmanager
def targets_of(cluster, other: harness.Server, seed: int):
    """The hosts of a list have one port, so they are relays on different loopback addresses. Every fourth file has only
    the usual layout with HAProxy: the primary, and one address for the standbys."""
    def direct(server: harness.Server, is_writable: bool) -> Target:
        return Target(f"host=127.0.0.1 port={server.port}", (server.port,), is_writable)

    def host_list(servers: list[harness.Server]) -> Target:
        port, hosts = harness.hold_port(), ("127.0.0.2", "127.0.0.3")
        for host, server in zip(hosts, servers, strict=True):
            stack.enter_context(Relay(host, port, server.port))
        return Target(f"host={','.join(hosts)} port={port}", tuple(each.port for each in servers))

    with contextlib.ExitStack() as stack:
        balancer = stack.enter_context(Balancer(cluster.standbys))
        primary = direct(cluster.primary, is_writable=True)
        balanced = Target(f"host=127.0.0.1 port={balancer.port}", tuple(each.port for each in cluster.standbys))
        if seed % 4 == 1:
            yield [primary, balanced] * 2
        else:
            yield [*[primary] * 3, direct(other, is_writable=True), direct(cluster.standbys[0], is_writable=False),
                   host_list(cluster.standbys), host_list([other, cluster.primary]), balanced]


class Turnstile:
    """An advisory lock in each database of each server, at which the clients' statements wait."""

    def __init__(self, servers: list[harness.Server], stack: contextlib.ExitStack):
        self._sessions = [stack.enter_context(server.session(dbname=database))
                          for server in servers for database in DATABASES]

    @staticmethod
    def statement(client: Client) -> str:
        return f"SELECT {ORIGIN}, pg_advisory_xact_lock_shared(1) AS client_{client.number}"

    def close(self) -> None:
        for each in self._sessions:
            each.run("SELECT pg_advisory_lock(1)")

    def open(self) -> None:
        for each in self._sessions:
            each.run("SELECT pg_advisory_unlock_all()")

    def blocked_numbers(self) -> set[int]:
        return {number for each in self._sessions[::len(DATABASES)] for (number,) in each.rows(
            r"SELECT substring(query, 'client_(\d+)')::int FROM pg_stat_activity WHERE wait_event = 'advisory'")}


class Load:
    """The clients of a file, each in a thread. They idle before their last statement, which shows the pool mode."""

    def __init__(self, file: RandomFile, port: int, turnstile: Turnstile):
        self._file, self._port, self._turnstile = file, port, turnstile
        self._origins: list[tuple[Client, tuple]] = []
        self._served: list[Client] = []
        self._failures: list[str] = []
        self._wrong_counts: list[str] = []
        self._may_go_on = threading.Event()
        self._threads = [threading.Thread(target=self._run_client, args=(each,), daemon=True) for each in file.clients]

    def run(self) -> dict[Client, set[tuple]]:
        """Checks the counts, and returns the server, database and role of each client's statements."""
        everybody = set(self._file.clients)

        def while_blocked() -> tuple[set, set]:
            numbers = self._turnstile.blocked_numbers()
            blocked = {each for each in everybody if each.number in numbers}
            return blocked, everybody - blocked

        def while_idle() -> tuple[set, set]:
            served = set(self._served)
            return set(filter(self._file.keeps_connection, served)), everybody - served

        with wire.Wire(self._port).log_in(user="postgres", database="pgbouncer") as console:
            self._turnstile.close()
            try:
                for thread in self._threads:
                    thread.start()
                self._settle(while_blocked, console, "the statements wait for the lock")
                self._turnstile.open()
                self._settle(while_idle, console, "the clients that were served are idle")
            finally:
                self._turnstile.open()
                self._may_go_on.set()
        for thread in self._threads:
            thread.join()
        assert not (found := self._wrong_counts + self._failures[:1]), "\n".join(found)
        origins = defaultdict(set)
        for client, origin in self._origins:
            origins[client].add(origin)
        return origins

    def _run_client(self, client: Client) -> None:
        def ask(sql: str) -> str:
            answer = own.query(sql)
            assert len(answer.rows) == 1 and not answer.error, f"{sql}: {answer.error}"
            port, database, role, value = answer.rows[0]
            self._origins.append((client, (int(port), database, role)))
            return value

        mark = f"'{self._port} {client.number}'"  # each pooler has another port
        read = f"SELECT {ORIGIN}, count(*) FROM marks WHERE mark = {mark}"
        writes = self._file.target_of(client.name).is_writable
        try:
            with wire.Wire(self._port) as own:
                own.log_in(user=client.user, database=client.name)
                ask(read)
                ask(self._turnstile.statement(client))
                if writes:
                    ask(f"INSERT INTO marks VALUES ({mark}) RETURNING {ORIGIN}, mark")
                self._served.append(client)
                self._may_go_on.wait()
                assert ask(read) == str(int(writes)), "a read has missed the client's own row"
                own.close()
        except (AssertionError, OSError) as failure:
            self._failures.append(f"{client}: {failure}")

    def _settle(self, observe, console: wire.Wire, when: str) -> None:
        """Waits until the connections in use are as many as the limits allow and the console shows all other clients
        as waiting, then checks that this lasts. `observe` returns the clients with a connection, and those waiting.
        The load goes on after a wrong count, which would otherwise hide a wrong row."""
        give_up = time.monotonic() + harness.WAIT_LIMIT * 0.75  # before a waiting client's socket times out
        count = 0
        while count < SETTLED_CHECKS and not self._failures:
            holders, waiters = observe()
            excesses = self._file.excesses(holders)  # final, since no holder gives its connection up here
            found = excesses + self._file.needless_waits(holders, waiters)
            shown = sum(int(row[3]) for row in console.query("SHOW POOLS").rows)
            if shown != len(waiters):
                found.append(f"{len(waiters)} clients wait, but cl_waiting adds up to {shown}")
            if excesses or (found and time.monotonic() >= give_up):
                self._wrong_counts.append(f"while {when}: {'; '.join(found)}")
                return
            count = 0 if found else count + 1
            time.sleep(0.05)


def with_pgbouncer(ini: Path) -> subprocess.Popen:
    return harness.start_process([pgbouncer()[0], ini], ini.parent / "log", as_owner=True)


def with_pgtorii(file: Path, *arguments) -> subprocess.Popen:
    return harness.start_process([Gate.program, "-n", "-f", file, *arguments], file.parent / "log", as_owner=False,
                                 environment={"PGTORII_TEST_PLACEMENT": "apart"})


def with_import(ini: Path) -> subprocess.Popen:
    directory = ini.parent
    hba, conf = directory / "pool_hba.conf", directory / "pgpool.conf"
    done = subprocess.run([Gate.program, "import-pgbouncer", "-a", hba, "-p", directory / "pool_passwd", ini],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=harness.WAIT_LIMIT)
    assert done.returncode == 0, done.stderr
    conf.write_text(f"{done.stdout}\nwork_dir = '{directory}'\npcp_socket_dir = '{directory}'\n"
                    f"pcp_port = {harness.hold_port()}\nrest_port = {harness.hold_port()}\nworker_threads = 3\n")
    return with_pgtorii(conf, "-a", hba, "-F", directory / "pcp.conf")


def routes_through(start, file: RandomFile, turnstile: Turnstile) -> dict:
    """Runs the load through a new pooler. Returns what must be equal for all poolers."""
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "userlist.txt").write_text(
        "".join(f'"{role}" "secret"\n' for role in ("postgres", *CLIENT_ROLES, *FORCED_ROLES)))
    ini = directory / "pgbouncer.ini"
    ini.write_text(file.text(listen_addr="127.0.0.1", listen_port=port, unix_socket_dir=directory,
                             pidfile=directory / "pid", auth_type="trust", auth_file=directory / "userlist.txt",
                             stats_users="postgres"))
    process = None
    try:
        process = start(ini)
        harness.LogFile(directory / "log").wait_for("process up|successfully started", alive=process)
        origins = Load(file, port, turnstile).run()
    except AssertionError:
        print(f"---- {start.__name__} ----", *harness.LogFile(directory / "log").since().splitlines()[-20:], sep="\n")
        raise
    finally:
        if process:
            harness.kill_tree(process)
    routes = defaultdict(set)
    for client, seen in origins.items():
        behind = file.target_of(client.name).servers
        for server, database, role in seen:
            routes[f"the database and role of {client.user} at {client.name}"].add((database, role))
            is_exact = file.has_determined_servers(client.name) or server not in behind
            routes[f"the servers of {client.name}"].add(server if is_exact else behind)
    return routes


def test_random_files_mean_the_same_as_to_pgbouncer(cluster):
    _, version = pgbouncer()
    with contextlib.ExitStack() as stack:
        other = stack.enter_context(harness.Cluster(0))
        prepare(other)
        cluster.standbys[1].pause_replay()
        turnstile = Turnstile([*cluster.servers, other.primary], stack)
        for seed in range(FIRST_SEED, FIRST_SEED + FILE_COUNT):
            with targets_of(cluster, other.primary, seed) as targets:
                file = RandomFile(seed, version, targets)
                try:
                    theirs = routes_through(with_pgbouncer, file, turnstile)
                    for start in (with_pgtorii, with_import):
                        ours = routes_through(start, file, turnstile)
                        assert ours == theirs, f"{start.__name__}: " + "; ".join(
                            f"{what}: {ours[what]} instead of {each}" for what, each in theirs.items()
                            if ours[what] != each)
                except AssertionError:
                    print(f"PGTORII_SEED={seed} PGTORII_SCRIPTS=1 with PgBouncer {version}:", file.text(),
                          f"The ports of the cluster: {[each.port for each in cluster.servers]}", sep="\n")
                    raise
