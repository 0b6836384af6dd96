"""Real PostgreSQL servers for tests: a primary and its standbys, which a test starts, stops, freezes and promotes.

Everything stands in one temporary directory, on loopback ports and Unix sockets of its own, and is gone when the test
program ends, in whatever way that happens.
"""

import atexit
import concurrent.futures
import contextlib
import ctypes
import fcntl
import functools
import os
import pwd
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import zlib
from pathlib import Path

import psycopg2
import psycopg2.extensions

OWNER = "postgres"  # runs the servers when the tests run as root: PostgreSQL refuses to
WAIT_LIMIT = 60  # seconds until something that must happen counts as not happening

SERVER_SETTINGS = {
    "listen_addresses": "127.0.0.1",
    "max_connections": 100,
    "shared_buffers": "32MB",
    "wal_level": "replica",
    "max_wal_senders": 10,
    "max_wal_size": "1GB",
    "wal_keep_size": "256MB",
    "hot_standby": "on",
    "hot_standby_feedback": "on",
    "wal_receiver_status_interval": "1s",
    "wal_retrieve_retry_interval": "100ms",
    "fsync": "off",
    "autovacuum": "off",
    "jit": "off",
    "log_statement": "all",
    "log_line_prefix": "%p|%a|%d| ",
    "log_lock_waits": "off",
    "max_prepared_transactions": 10,
    "password_encryption": "scram-sha-256",  # the default since PostgreSQL 14
}


class Skip(Exception):
    """A test raises it, with the reason, when it can't tell anything here."""


class NotApplicable(Skip):
    """The test is meant for another PostgreSQL version or build, and another part of test/run runs it there."""


left_out: list[str] = []  # by the test that is running


def leave_out(reason: str) -> None:
    """A test goes on without one of its pieces. It counts as skipped, unless the rest of it fails."""
    if reason not in left_out:
        left_out.append(reason)


# What is running, so that nothing stays behind -----------------------------------------------------------------------

_processes: list[subprocess.Popen] = []
_directories: list[Path] = []
_held_ports: list[socket.socket] = []
_libc = ctypes.CDLL(None, use_errno=True)
_PR_SET_PDEATHSIG = 1
_LISTS_CHILDREN = Path("/proc/thread-self/children").exists()  # CONFIG_PROC_CHILDREN


def descendants_of(pid: int) -> list[int]:
    """The process ids below `pid`. PostgreSQL's children lead groups of their own, so groups don't find them."""
    found, ahead = [], [pid]
    while ahead:
        below = _children_of(ahead.pop())
        found += below
        ahead += below
    return found


def _children_of(pid: int) -> list[int]:
    if not _LISTS_CHILDREN:
        return [int(each) for each in os.listdir("/proc")
                if each.isdecimal() and _stat_of(int(each))[1:2] == [str(pid)]]
    try:
        threads = os.listdir(f"/proc/{pid}/task")
    except (FileNotFoundError, ProcessLookupError):
        return []
    return [int(child) for thread in threads for child in _about(pid, f"task/{thread}/children").split()]


def _about(pid: int, file: str) -> str:
    """What /proc says of a process; nothing of one that has ended, which any may do while it is looked at."""
    try:
        return Path(f"/proc/{pid}/{file}").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def _stat_of(pid: int) -> list[str]:
    return _about(pid, "stat").rpartition(")")[2].split()


def state_of(pid: int) -> str:
    """A process's state as /proc shows it: "T" is stopped, "Z" or "" has ended."""
    return next(iter(_stat_of(pid)), "")


def program_of(pid: int) -> str:
    """The name of the program that a process runs; "" if it has ended."""
    return _about(pid, "comm").rstrip("\n")


def signal_each(pids: list[int], which: signal.Signals) -> None:
    for each in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(each, which)


def freeze_tree(pid: int) -> list[int]:
    """Stops a process that we started and all below it, and gives them. Who is listed while it runs may fork unseen."""
    found: list[int] = []
    new = [pid]
    # Parents first: one that is in vfork() cannot stop while its child is stopped.
    while new:
        signal_each(new, signal.SIGSTOP)
        wait_until(lambda seen=new: all(state_of(each) in ("T", "t", "Z", "X", "") for each in seen),
                   f"what runs below {pid} stands still")
        found += new
        new = [child for each in new for child in _children_of(each)]
    return found


@contextlib.contextmanager
def stalled(pid: int):
    """This process alone stands still, not those below it."""
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def _spawn_in_lasting_thread(spawn) -> subprocess.Popen:
    """The parent-death signal follows the spawning thread. A new thread also inherits the network namespace."""
    started = concurrent.futures.Future()

    def outlast_process():
        try:
            started.set_result(spawn())
        except (OSError, subprocess.SubprocessError) as error:
            started.set_exception(error)
            return
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, started.result().pid, os.WEXITED | os.WNOWAIT)

    threading.Thread(target=outlast_process, daemon=True).start()
    return started.result(WAIT_LIMIT)


def start_process(command: list, log: Path, *, as_owner: bool, environment: dict | None = None,
                  descriptors: tuple = ()) -> subprocess.Popen:
    """Starts a program with its output in `log`. It dies with us, even when we are killed."""
    identity = {}
    if as_owner and os.geteuid() == 0:
        entry = pwd.getpwnam(OWNER)
        identity = {"user": entry.pw_uid, "group": entry.pw_gid, "extra_groups": []}

    def die_with_parent():  # after the change of identity, which would undo it
        _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)

    def spawn() -> subprocess.Popen:
        with log.open("ab") as output:
            return subprocess.Popen([str(part) for part in command], cwd="/", stdin=subprocess.DEVNULL, stdout=output,
                                    stderr=subprocess.STDOUT, start_new_session=True, preexec_fn=die_with_parent,
                                    pass_fds=descriptors,
                                    env={**os.environ, "LC_ALL": "C.UTF-8", **(environment or {})}, **identity)

    process = spawn() if threading.current_thread() is threading.main_thread() else _spawn_in_lasting_thread(spawn)
    _processes.append(process)
    return process


def wait_for_end(process: subprocess.Popen, seconds: float = WAIT_LIMIT) -> int:
    """The exit code of a process that is expected to end; it is killed if it does not."""
    try:
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        kill_tree(process)
        raise AssertionError(f"{process.args[0]} did not end within {seconds} s") from None


def kill_tree(process: subprocess.Popen) -> None:
    """Ends a process and all below it, by force. All of them have ended: a server's children hold its shared memory."""
    if process.poll() is None:
        pids = freeze_tree(process.pid)
        signal_each(pids, signal.SIGKILL)
        process.wait()
        wait_until(lambda: all(state_of(each) in ("Z", "X", "") for each in pids),
                   f"all below {process.pid} have ended")


def kill_programs(program: Path) -> None:
    """Ends all processes of one program that we have started: whoever waits for them waits no longer."""
    for process in _processes:
        if process.args[0] == str(program):
            kill_tree(process)


def clean_up() -> None:
    """Kills what was started and removes what was made. Safe to call at any time, and twice."""
    while _processes:
        kill_tree(_processes.pop())
    if _directories:
        subprocess.run(["rm", "-rf", *_directories], check=False)  # Python takes five times as long
    _directories.clear()


def install_clean_up() -> None:
    """To be called once by a test program."""
    atexit.register(clean_up)
    for which in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(which, lambda number, _: sys.exit(128 + number))


def _memory_directory() -> str | None:
    """/dev/shm, if it can hold the servers of all modules that run at once and their scripts."""
    try:
        shared = os.statvfs("/dev/shm")
    except OSError:
        return None
    return "/dev/shm" if shared.f_bavail * shared.f_frsize > 4 << 30 and not shared.f_flag & os.ST_NOEXEC else None


def make_directory(in_memory: bool = False) -> Path:
    """A new directory that belongs to OWNER. Its path is short: a socket's path has at most 107 bytes."""
    parent = os.environ.get("TMPDIR") or (in_memory and _memory_directory()) or "/tmp"
    directory = Path(tempfile.mkdtemp(prefix="pgtorii-", dir=parent))
    _directories.append(directory)
    directory.chmod(0o755)
    if os.geteuid() == 0:
        shutil.chown(directory, OWNER, OWNER)
    return directory


def need_open_files(count: int) -> None:
    """Raises the limit on open files, or skips the test."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < count:
        raise Skip(f"the limit on open files is below {count}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, count), hard))


def has_ipv6() -> bool:
    try:
        with socket.create_server(("::1", 0), family=socket.AF_INET6):
            return True
    except OSError:
        return False


HAS_IPV6 = has_ipv6()


def _hold(port: int) -> bool:
    holder = socket.socket(socket.AF_UNIX)
    try:
        holder.bind(f"\0pgtorii-test-port-{port}")
        with socket.create_server(("127.0.0.1", port)):
            pass
        if HAS_IPV6:
            with socket.create_server(("::1", port), family=socket.AF_INET6):
                pass
    except OSError:
        holder.close()
        return False
    _held_ports.append(holder)
    return True


def hold_port(companion: int = 0) -> int:
    """A loopback port that is free, and that no other test program will take while this one lives.

    It lies below the range from which outgoing connections take theirs. An abstract socket of that number holds it.
    `companion`: the distance to a second port that is held with it.
    """
    for _ in range(1000):
        port = random.randrange(20000, 32000)
        if all(_hold(each) for each in {port, port + companion}):
            return port
    raise RuntimeError("no free loopback port between 20000 and 32000")


def wait_until(is_true, what: str, seconds: float = WAIT_LIMIT, alive: subprocess.Popen | None = None):
    """Asks until the answer is true, and gives that answer. `alive`: a process without which it can't come true."""
    give_up = time.monotonic() + seconds
    while True:
        answer = is_true()
        if answer:
            return answer
        if alive is not None and alive.poll() is not None:
            raise AssertionError(f"{alive.args[0]} ended with {alive.returncode} while waiting until {what}")
        if time.monotonic() > give_up:
            raise AssertionError(f"waited {seconds} s in vain until {what}")
        time.sleep(0.02)


def wait_for_port(port: int) -> None:
    """Returns when somebody listens there."""
    def is_open() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0
    wait_until(is_open, f"port {port} is open")


def wait_until_read(client: socket.socket) -> None:
    """Returns when the other end of a TCP connection over IPv4 loopback has read all that was sent to it."""
    ours, theirs = (f"[0-9A-F]+:{port:04X}" for _, port in (client.getsockname(), client.getpeername()))
    for empty_queue in (f"{ours} {theirs} 01 0+:", f"{theirs} {ours} 01 [0-9A-F]+:0+ "):
        wait_until(lambda row=empty_queue: re.search(row, Path("/proc/net/tcp").read_text()), "the request is read")


def run_in_parallel(*tasks) -> None:
    """Runs functions in threads of their own; raises the first failure of any when all have ended."""
    failures = []

    def guarded(task):
        try:
            task()
        except Exception as failure:
            failures.append(failure)

    threads = [threading.Thread(target=guarded, args=(task,), daemon=True) for task in tasks]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


class LogFile:
    """A log that grows. A mark is a place in it."""

    def __init__(self, path: Path):
        self.path = path

    def mark(self) -> int:
        return self.path.stat().st_size if self.path.exists() else 0

    def since(self, mark: int = 0) -> str:
        if not self.path.exists():
            return ""
        with self.path.open("rb") as file:
            file.seek(mark)
            return file.read().decode("utf-8", "replace")

    def wait_for(self, pattern: str, mark: int = 0, alive: subprocess.Popen | None = None) -> re.Match:
        """The first match of a regular expression after `mark`."""
        return wait_until(lambda: re.search(pattern, self.since(mark), re.MULTILINE),
                          f"{pattern!r} is in {self.path.name}", alive=alive)


# Sessions ------------------------------------------------------------------------------------------------------------

class Session:
    """A psycopg2 connection in autocommit mode, with few and short words. Closes at the end of a `with`."""

    def __init__(self, **parameters) -> None:
        self.connection = psycopg2.connect(**parameters)
        self.connection.autocommit = True

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self) -> None:
        self.connection.close()

    def rows(self, sql: str) -> list[tuple]:
        """All rows of a statement; none for one that returns no rows."""
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall() if cursor.description else []

    def one(self, sql: str):
        """The only column of the only row."""
        (row,) = self.rows(sql)
        (value,) = row
        return value

    def run(self, sql: str) -> str:
        """The command tag."""
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.statusmessage

    def fails(self, sqlstate: str, sql: str) -> psycopg2.Error:
        """Asserts that the statement fails with this SQLSTATE."""
        try:
            self.rows(sql)
        except psycopg2.Error as error:
            assert error.pgcode == sqlstate, f"{sql}: wanted SQLSTATE {sqlstate}, got {error.pgcode}: {error}"
            return error
        raise AssertionError(f"{sql}: wanted SQLSTATE {sqlstate}, but it worked")

    @property
    def notices(self) -> list[str]:
        return self.connection.notices


# Servers -------------------------------------------------------------------------------------------------------------

def find_server_programs() -> Path:
    """The directory that PGTORII_POSTGRES_BIN names, or that of the newest PostgreSQL, as Debian lays them out."""
    if named := os.environ.get("PGTORII_POSTGRES_BIN"):
        if not (Path(named) / "initdb").is_file():
            raise RuntimeError(f"PGTORII_POSTGRES_BIN is {named}, but there is no initdb")
        return Path(named).resolve()
    found = list(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not found:
        raise RuntimeError("no PostgreSQL server in /usr/lib/postgresql; .packages names it")
    return max(found, key=lambda path: int(path.parts[-3])).parent


@functools.cache
def major_of(programs: Path) -> int:
    """The major version of the server in that directory."""
    told = subprocess.run([programs / "postgres", "--version"], check=True, capture_output=True, text=True).stdout
    return int(re.search(r"\(PostgreSQL\) (\d+)", told)[1])


template_home: Path | None = None  # where data directories to copy are kept; set by the runner


def data_template(programs: Path) -> Path:
    """A data directory as initdb makes it, to be copied: initdb takes longer than all else that a cluster needs."""
    global template_home
    options = ["-U", "postgres", "-A", "trust", "--no-sync", "-E", "UTF8", "--locale=C.UTF-8"]
    if template_home is None:
        template_home = make_directory()
    path = template_home / f"postgres-{programs.parent.name}-{zlib.crc32(repr((programs, options)).encode()):08x}"
    with (template_home / "postgres.lock").open("w") as lock:  # others may make it at the same time
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            made = make_directory()
            call(programs / "initdb", "-D", made / "data", *options, log=made / "log")
            unfinished = path.with_suffix(".new")
            copy_tree(made / "data", unfinished)
            unfinished.rename(path)
    return path


def copy_tree(origin: Path, copy: Path) -> None:
    shutil.rmtree(copy, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", origin, copy], check=True)


def call(*command, log: Path) -> None:
    """Runs a program of PostgreSQL's as OWNER; it must succeed."""
    process = start_process(list(command), log, as_owner=True)
    assert wait_for_end(process, 120) == 0, f"{command[0]} failed: {log.read_text()[-2000:]}"


class Server:
    """One PostgreSQL server."""

    address = "127.0.0.1"  # where others reach it

    def __init__(self, cluster: "Cluster", name: str):
        self.cluster = cluster
        self.name = name
        self.directory = cluster.directory / name
        self.port = hold_port()
        self.log = LogFile(cluster.directory / f"{name}.log")
        self.process: subprocess.Popen | None = None

    def start(self) -> None:
        self.launch()
        self.wait_until_accepting()

    def launch(self) -> None:
        self.process = start_process([self.cluster.programs / "postgres", "-D", self.directory, "-p", self.port,
                                      "-k", self.cluster.directory], self.log.path, as_owner=True)

    def wait_until_accepting(self) -> None:
        wait_until(self._accepts, f"{self.name} accepts connections", alive=self.process)

    def stop(self, how: signal.Signals = signal.SIGINT) -> None:
        """SIGINT is PostgreSQL's fast shutdown, SIGQUIT the immediate one; SIGKILL is a crash."""
        if self.process is None or self.process.poll() is not None:
            return
        if how == signal.SIGKILL:
            kill_tree(self.process)
        else:
            self.process.send_signal(how)
            wait_for_end(self.process)

    def freeze(self) -> None:
        """Stops it like a machine that hangs: connections stay, and nothing is ever answered."""
        freeze_tree(self.process.pid)

    def thaw(self) -> None:
        signal_each([self.process.pid, *descendants_of(self.process.pid)], signal.SIGCONT)

    def promote(self) -> None:
        with self.session() as own:
            assert own.one("SELECT pg_promote(true, 60)")

    def pause_replay(self) -> None:
        """Returns when this standby replays nothing more."""
        # PostgreSQL 13 tells only that a pause was asked for. It pauses before the next record, so it is enough that
        # the startup process waits for one.
        is_paused = "SELECT pg_get_wal_replay_pause_state() = 'paused'" if self.cluster.major >= 14 else (
            "SELECT wait_event IN ('RecoveryPause', 'RecoveryWalStream', 'RecoveryRetrieveRetryInterval')"
            " FROM pg_stat_activity WHERE backend_type = 'startup'")
        with self.session() as own:
            own.run("SELECT pg_wal_replay_pause()")
            wait_until(lambda: own.one(is_paused), f"replay is paused on {self.name}")

    def terminate(self, select_pids: str) -> None:
        """Ends the backends that a query names, and returns when they are gone."""
        with self.session() as own:
            ended = own.rows(f"SELECT pid, pg_terminate_backend(pid) FROM ({select_pids}) AS chosen")
        wait_until(lambda: not any(state_of(pid) for pid, _ in ended), "the backends have ended")

    def rejoin(self, primary: "Server") -> None:
        """Starts it anew, as a standby of that one."""
        self.stop(signal.SIGKILL)
        shutil.rmtree(self.directory)
        call(self.cluster.programs / "pg_basebackup", "-D", self.directory, "-c", "fast", "-R", "-d",
             f"host={primary.address} port={primary.port} user=postgres application_name={self.name}",
             log=self.cluster.directory / "pg_basebackup.log")
        self.start()

    def parameters(self, **changes) -> dict:
        return {"host": "127.0.0.1", "port": self.port, "user": "postgres", "dbname": "postgres",
                "application_name": "harness", **changes}

    def session(self, **changes) -> Session:
        """A session with this server itself."""
        return Session(**self.parameters(**changes))

    def one(self, sql: str, **changes):
        with self.session(**changes) as own:
            return own.one(sql)

    def run(self, sql: str, **changes) -> str:
        with self.session(**changes) as own:
            return own.run(sql)

    def write_hba(self, *lines: str) -> None:
        """Replaces pg_hba.conf. The harness itself (user postgres) keeps its access."""
        text = "".join(f"{line}\n" for line in lines)
        (self.directory / "pg_hba.conf").write_text(
            f"local all all trust\n{text}host all postgres 127.0.0.1/32 trust\n"
            "host replication postgres 127.0.0.1/32 trust\n")
        with self.session() as own:
            own.run("SELECT pg_reload_conf()")

    def set(self, name: str, value: str) -> None:
        """Changes a setting of this server alone; returns when it holds for new statements."""
        with (self.directory / "postgresql.auto.conf").open("a") as file:
            file.write(f"{name} = '{value}'\n")
        with self.session() as own:
            own.run("SELECT pg_reload_conf()")
            wait_until(lambda: own.one(f"SELECT setting = '{value}' OR current_setting('{name}') = '{value}' "
                                       f"FROM pg_settings WHERE name = '{name}'"), f"{name} is {value} on {self.name}")

    def statements(self, mark: int = 0, containing: str = "") -> list[str]:
        """The statements that clients other than the harness sent after `mark`, as the server logged them."""
        found = []
        for line in self.log.since(mark).splitlines():
            match = re.match(r"\d+\|(.*?)\|.*?\| LOG:  (?:statement|execute [^:]*|fastpath function call): ?(.*)", line)
            if match and match[1] != "harness" and containing in match[2]:
                found.append(match[2])
        return found

    def count_backends(self, condition: str = "true") -> int:
        """Client connections other than the harness's that fulfil a condition on pg_stat_activity."""
        return self.one("SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'"
                        f" AND application_name <> 'harness' AND ({condition})")

    def wait_for_backends(self, condition: str, count: int = 1) -> None:
        """Waits until at least `count` connections fulfil the condition."""
        assert count > 0, "a wait for at least 0 backends would return at once"
        wait_until(lambda: self.count_backends(condition) >= count, f"{self.name} has {count} with {condition}")

    def _accepts(self) -> bool:
        try:
            with self.session():
                return True
        except psycopg2.OperationalError:
            return False


class Cluster:
    """A primary and standbys that follow it by streaming replication, with trust for everybody."""

    def __init__(self, standbys: int = 2, programs: Path | None = None):
        self.programs = programs or find_server_programs()
        self.directory = make_directory(in_memory=True)
        self.servers = [self.make_server(name)
                        for name in ("primary", *(f"standby{n}" for n in range(1, standbys + 1)))]
        for server in self.servers:
            self._make(server)
        for server in self.servers:
            server.launch()
        for server in self.servers:
            server.wait_until_accepting()
        self.wait_for_replay()

    def make_server(self, name: str) -> Server:
        return Server(self, name)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self) -> None:
        """Ends the servers at once, but by their own hand: a killed one leaves its shared memory to the machine."""
        running = [server.process for server in reversed(self.servers) if server.process
                   and server.process.poll() is None]
        for process in running:
            process.send_signal(signal.SIGQUIT)
            signal_each([process.pid, *descendants_of(process.pid)], signal.SIGCONT)  # one may have been frozen
        for process in running:
            wait_for_end(process)
        subprocess.run(["rm", "-rf", *(server.directory for server in self.servers)], check=False)

    @property
    def major(self) -> int:
        return major_of(self.programs)

    @property
    def primary(self) -> Server:
        """The first server. After a promotion a test knows better."""
        return self.servers[0]

    @property
    def standbys(self) -> list[Server]:
        return self.servers[1:]

    def wait_for_replay(self) -> None:
        """Returns when all standbys that run have replayed what was committed on the primary."""
        end = self.primary.one("SELECT pg_current_wal_flush_lsn()")
        for standby in self.standbys:
            if standby.process.poll() is not None:
                continue
            with standby.session() as own:
                wait_until(lambda s=own: s.one(f"SELECT pg_last_wal_replay_lsn() >= '{end}'"),
                           f"{standby.name} has replayed {end}")

    def run(self, sql: str) -> None:
        """Runs statements on the primary and waits until the standbys have them."""
        self.primary.run(sql)
        self.wait_for_replay()

    def _make(self, server: Server) -> None:
        """Fills its data directory. A copy of a primary that has never run is a base backup of it."""
        copy_tree(data_template(self.programs), server.directory)
        with (server.directory / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in SERVER_SETTINGS.items())
        if server is not self.primary:
            with (server.directory / "postgresql.auto.conf").open("a") as file:
                file.write(f"primary_conninfo = 'host={self.primary.address} port={self.primary.port} user=postgres "
                           f"application_name={server.name}'\n")
            signal_file = server.directory / "standby.signal"
            signal_file.touch()
            if os.geteuid() == 0:
                shutil.chown(signal_file, OWNER, OWNER)
