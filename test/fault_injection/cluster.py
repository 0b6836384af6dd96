"""The PostgreSQL servers of a fault run. Their methods may be called concurrently, and in any state of the server."""

import contextlib
import ctypes
import functools
import shutil
import signal
import threading
import time
from types import SimpleNamespace

import harness
import rejoining
from links import Links
from restarts import Restarts
from sample_scripts import RECOVERY_FILE, SampleScripts, give_to_owner

from .archive import SEGMENT_MEGABYTES, Archive
from .connection import NODE, Connection, Failed
from .history import History
from .schedule import Layout

SETTINGS = harness.SERVER_SETTINGS | {
    "log_statement": "none", "log_line_prefix": "%m %p ", "log_timezone": "UTC", "max_connections": 40,
    "shared_buffers": "4MB", "dynamic_shared_memory_type": "mmap", "wal_log_hints": "on", "wal_init_zero": "off",
    "wal_retrieve_retry_interval": "500ms", "max_standby_streaming_delay": -1, "include_if_exists": RECOVERY_FILE,
    "min_wal_size": "4MB"}
WAL_LIMIT_MEGABYTES = 8
SCHEMA = f"""
    CREATE TABLE writes (id int, node int DEFAULT {NODE}, time numeric DEFAULT extract(epoch FROM clock_timestamp()));
    CREATE TABLE report (); CREATE TABLE batch (filler text);
    CREATE USER application; GRANT ALL ON writes, batch TO application;
    CREATE USER monitor IN ROLE pg_monitor; CREATE USER unprivileged"""
LOCAL_COMMIT = "SET synchronous_commit = local"
_IPC_RMID = 0


def wait_for(condition, seconds: float) -> bool:
    """Returns whether the condition becomes true in time. Unlike harness.wait_until(), a timeout is not an error."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


class Server(harness.Server):
    def __init__(self, cluster: "Cluster", node: int):
        super().__init__(cluster, f"server{node}")
        self.node = node
        self.party = cluster.links and cluster.links.party(self.port)
        self.is_frozen = False
        self.is_destroyed = False  # A destroyed server does not start until it is rebuilt.
        self._lock = threading.RLock()

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def is_standby(self) -> bool:
        return (self.directory / "standby.signal").exists()

    def launch(self) -> None:
        """Passes per-server settings on the command line, because pg_rewind overwrites the configuration files."""
        with self._lock:
            if self.is_running or self.is_destroyed:
                return
            if self.is_standby:
                self.cluster.history.standby_starts.append((time.time(), self.node))
            self.is_frozen = False
            command = [self.cluster.programs / "postgres", "-D", self.directory, "-p", self.port,
                       "-k", self.cluster.directory, "-c", f"cluster_name={self.node}"]
            if not self.cluster.proxy_manages_sync:
                names = self.cluster.layout.synchronous_standby_names(self.node)
                command += ["-c", f"synchronous_standby_names={names}"]
            launcher = self.party.launcher(as_owner=True) if self.party else []
            self.process = harness.start_process(launcher + command, self.log.path, as_owner=not launcher)

    def boot(self) -> None:
        """Starts the server, unless a script is rewriting its data directory or has left a partial copy."""
        is_partial = (self.directory / "backup_label").exists() and not self.is_standby
        if not self.cluster.has_script_for(self) and not is_partial and (self.directory / "global/pg_control").exists():
            self.launch()

    def kill(self) -> None:
        """Kills the server, and removes its System V shared memory segment, which would otherwise be left behind."""
        with self._lock:
            if not self.is_running:
                return
            harness.kill_tree(self.process)
            with contextlib.suppress(OSError, IndexError):
                lines = (self.directory / "postmaster.pid").read_text().splitlines()
                if lines[0] == str(self.process.pid):
                    ctypes.CDLL(None).shmctl(int(lines[6].split()[1]), _IPC_RMID, None)

    def freeze(self) -> None:
        with self._lock:
            if self.is_running:
                self.is_frozen = True
                super().freeze()

    def freeze_postmaster(self) -> None:
        with self._lock:
            if self.is_running:
                self.is_frozen = True
                self.process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        with self._lock:
            self.is_frozen = False
            if self.is_running:
                super().thaw()

    def signal_child(self, pid: int, which: signal.Signals) -> None:
        with self._lock:
            if self.is_running and not self.is_frozen and pid in harness.descendants_of(self.process.pid):
                harness.signal_each([pid], which)

    def connect(self, timeout: float = 3) -> Connection:
        if self.is_frozen:
            raise Failed("the server is frozen")
        return Connection(self.port, "postgres", timeout)

    def query(self, *statements: str, timeout: float = 3) -> list[tuple]:
        """The rows of the last statement, as text."""
        with self.connect(timeout) as connection:
            return [connection.run(each) for each in statements][-1].rows

    def value(self, sql: str) -> str | None:
        """Returns the first value, or None if there is no row or the query fails."""
        try:
            return next((row[0] for row in self.query(sql)), None)
        except Failed:
            return None

    def upstream(self) -> "Server | None":
        port = self.value("SELECT sender_port FROM pg_stat_wal_receiver WHERE status = 'streaming'")
        return next((each for each in self.cluster.servers if str(each.port) == port), None)

    def replicates(self, primary: "Server", accepts_cascade: bool) -> bool:
        lsn = primary.value("SELECT pg_current_wal_flush_lsn()")

        def has_caught_up() -> bool:
            upstream = self.upstream()
            if accepts_cascade and upstream not in (None, primary):
                upstream = upstream.upstream()
            return upstream is primary and self.value(f"SELECT pg_last_wal_replay_lsn() >= '{lsn}'") == "t"
        return self.is_running and self.is_standby and wait_for(has_caught_up, 1)

    def synchronous_standby_names(self) -> str:
        return self.value("SHOW synchronous_standby_names") or ""

    @contextlib.contextmanager
    def replay_blocked(self, primary: "Server"):
        with self.connect() as report:
            report.run("BEGIN; TABLE report")
            primary.query(LOCAL_COMMIT, "TRUNCATE report")
            yield

    @contextlib.contextmanager
    def replay_delayed(self):
        self.query("ALTER SYSTEM SET recovery_min_apply_delay = '1h'", "SELECT pg_reload_conf()")
        yield
        self.query("ALTER SYSTEM RESET recovery_min_apply_delay", "SELECT pg_reload_conf()", timeout=harness.WAIT_LIMIT)

    def switch_wal(self, segments: int) -> None:
        """Switches WAL segments, slowly enough for the standbys to keep up."""
        self.query(LOCAL_COMMIT, *["SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal(), pg_sleep(0.1)"]
                   * segments)

    def configure(self, upstream: "Server | None") -> None:
        """Replaces the configuration files in a new data directory."""
        settings = self.cluster.settings
        (self.directory / "postgresql.conf").write_text("".join(f"{k} = '{v}'\n" for k, v in settings.items()))
        (self.directory / "postgresql.auto.conf").write_text("")
        if upstream:
            self._write_recovery_file(upstream)
            (self.directory / "standby.signal").touch()
            give_to_owner(self.directory / "standby.signal")

    def create_slot_for(self, standby: "Server") -> None:
        if self.cluster.layout.slots:
            self.query("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                       f"WHERE slot_name = '{standby.name}' AND wal_status = 'lost' AND NOT active",
                       f"SELECT pg_create_physical_replication_slot('{standby.name}', true) WHERE NOT EXISTS "
                       f"(SELECT FROM pg_replication_slots WHERE slot_name = '{standby.name}')", timeout=10)

    def follow(self, upstream: "Server | None") -> None:
        """Changes primary_conninfo; None makes it empty. A server that is down uses the value at its next start."""
        if self.cluster.has_script_for(self) or not self.is_standby:
            raise Failed("the server is no standby, or a script is working on it")
        self._write_recovery_file(upstream)
        if upstream:
            self.cluster.history.repointings.append((time.time(), upstream.node))
            with contextlib.suppress(Failed):
                upstream.create_slot_for(self)
        self.query("ALTER SYSTEM RESET primary_conninfo", "ALTER SYSTEM RESET primary_slot_name",
                   "SELECT pg_reload_conf()")

    @property
    def is_disconnected(self) -> bool:
        """Whether primary_conninfo is still empty, as follow(None) left it."""
        with contextlib.suppress(OSError):
            return ("primary_conninfo = ''\n" in (self.directory / RECOVERY_FILE).read_text()
                    and "primary_conninfo" not in (self.directory / "postgresql.auto.conf").read_text())
        return False

    def rebuild(self, primary: "Server", is_still_wanted) -> None:
        """Rebuilds the server as a standby from a base backup. The old data is kept until the backup is complete."""
        self.kill()
        backup = self.directory.with_suffix(".new")
        shutil.rmtree(backup, ignore_errors=True)
        process = harness.start_process(
            [self.cluster.programs / "pg_basebackup", "-D", backup, "--checkpoint=fast", "--no-sync", "--no-manifest",
             "-h", primary.address, "-p", primary.port, "-U", "postgres"], self.log.path, as_owner=True)
        if harness.wait_for_end(process) == 0 and is_still_wanted():
            with self._lock:
                self.kill()
                shutil.rmtree(self.directory, ignore_errors=True)
                backup.rename(self.directory)
                self.configure(primary)
                self.is_destroyed = False
        self.boot()

    def run_rejoin(self, gates: list, *options: str) -> rejoining.Outcome:
        with self._lock:
            slot = [f"--slot={self.name}"] if self.cluster.layout.slots else []
            outcome = rejoining.rejoin(self, gates, *slot, *options)
            with self.log.path.open("a") as log:
                log.write(outcome.text)
            return outcome

    def _write_recovery_file(self, upstream: "Server | None") -> None:
        conninfo = ""
        if upstream:
            conninfo = f"host={upstream.address} port={upstream.port} user=postgres application_name={self.name}"
        slot = self.name if self.cluster.layout.slots else ""
        (self.directory / RECOVERY_FILE).write_text(f"primary_conninfo = '{conninfo}'\nprimary_slot_name = '{slot}'\n")
        give_to_owner(self.directory / RECOVERY_FILE)


class Cluster(harness.Cluster):
    def __init__(self, layout: Layout, history: History, settings: dict, links: Links | None = None,
                 proxy_manages_sync: bool = False):
        self.settings = SETTINGS | settings
        self.archive = Archive() if layout.archive else None
        if self.archive:
            self.settings |= self.archive.settings(restores=layout.archive == "restore")
        if layout.limits_wal:
            self.settings |= dict.fromkeys(("wal_keep_size", "max_slot_wal_keep_size"), f"{WAL_LIMIT_MEGABYTES}MB")
        self.links = links
        self.proxy_manages_sync = proxy_manages_sync  # pgtorii writes synchronous_standby_names.
        self.restart_command: str | None = None
        self.layout = layout
        self.history = history
        self.scripts: SampleScripts | None = None
        self.programs = harness.find_server_programs()
        self.directory = harness.make_directory(in_memory=True)
        self.servers = [Server(self, node) for node in range(layout.servers)]
        self.backends = self.servers[:layout.backends]

    def start(self) -> None:
        harness.copy_tree(harness.data_template(self.programs), self.primary.directory)
        harness.call(self.programs / "pg_resetwal", f"--wal-segsize={SEGMENT_MEGABYTES}", self.primary.directory,
                     log=self.primary.log.path)
        self.primary.configure(None)
        self.primary.start()
        # Copying data directories is the largest cost of a run, and template0 is a third of the files.
        self.primary.query(LOCAL_COMMIT, SCHEMA, "ALTER DATABASE template0 IS_TEMPLATE false",
                           "DROP DATABASE template0", timeout=harness.WAIT_LIMIT)
        self.primary.stop()
        for server in self.standbys:
            harness.copy_tree(self.primary.directory, server.directory)
        self.primary.start()
        for server in self.standbys:
            upstream = self.servers[1 if self.layout.cascade and server is self.servers[-1] else 0]
            server.configure(upstream)
            upstream.create_slot_for(server)
            server.start()
            harness.wait_until(server.upstream, f"{server.name} streams")
        if "script" in self.layout.promotion:
            self.scripts = SampleScripts(self, slots=False)

    @contextlib.contextmanager
    def restarting(self, restart):
        """Provides a restart_command that calls restart(server)."""
        servers = [SimpleNamespace(stop=lambda: None, start=functools.partial(restart, each)) for each in self.servers]
        with Restarts(SimpleNamespace(servers=servers)) as restarts:
            self.restart_command = restarts.command
            yield

    def has_script_for(self, server: Server) -> bool:
        """Whether follow_primary.sh is running for this server."""
        return self.scripts is not None and any(name == "follow_primary" and arguments["d"] == str(server.node)
                                                for name, arguments in self.scripts.running())

    def close(self) -> None:
        if self.scripts:
            self.scripts.close()
        for server in self.servers:
            server.kill()
