"""The program under test in front of a cluster."""

import contextlib
import os
import re
import signal
import socket
from pathlib import Path

import psycopg2

import harness
import wire

SANITIZER_OPTIONS = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1",
}
NEVER = 600_000  # milliseconds: longer than any test
LIMITS = {"memcached": 5000}
SANITIZER_REPORT = re.compile(r"(ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|SUMMARY: \w+Sanitizer|runtime error:)")


class Gate:
    """Writes a pgpool.conf, starts the program with it, and sees to it that it ends well.

    Settings given by name go into the file; a value of None leaves the program's default. Weights are the primary's
    and the standbys': by default every read that may go to a standby does. `files`: others beside it, by their names.
    `preloads`: a library, or several in the format of LD_PRELOAD. `given`: a listening socket, which it gets as
    from systemd. `environment`: variables besides ours. `limits`: values for core/base/time_limits.hpp in
    milliseconds, or None for the program's own. `placement`: a rule of core/runtime/loop/worker_pool.hpp. By default
    the workers run in parallel if the test names their number, and under the thread sanitizer.
    """

    program: Path  # set by the runner
    sanitizer = ""  # "asan", "tsan" or nothing; set by the runner
    heap_meter: Path | None = None  # a library that tells how much heap is in use; set by the runner

    def __init__(self, cluster: harness.Cluster, *, weights: tuple = (), waits: bool = True,
                 measures_heap: bool = False, files: dict[str, str] | None = None,
                 preloads: Path | str | None = None, environment: dict | None = None,
                 given: socket.socket | None = None, limits: dict[str, int | None] | None = None,
                 placement: str = "", **settings):
        self.cluster = cluster
        self.directory = harness.make_directory()
        self.port = settings.get("port") or harness.hold_port()
        self.conf = self.directory / "pgpool.conf"
        self.output = self.directory / "gate.log"
        self.log = harness.LogFile(self.output)
        if settings.get("logging_collector") == "on":
            self.log = harness.LogFile(Path(settings["log_directory"]) / settings["log_filename"])
        self.process = None
        # Of its command line, besides. A file that a test does not write must not be taken from /etc.
        self.arguments = ["-a", self.directory / "pool_hba.conf", "-F", self.directory / "pcp.conf"]
        self._settings = {**self._defaults(weights), **settings}
        self._waits = waits
        self._measures_heap = measures_heap and self.heap_meter is not None
        self._preloads = preloads
        self._environment = {f"PGTORII_TEST_{name.upper()}_MS": str(value)
                             for name, value in (LIMITS | (limits or {})).items() if value} | (environment or {})
        is_parallel = settings.get("worker_threads") or self.sanitizer == "tsan"
        self._environment["PGTORII_TEST_PLACEMENT"] = placement or os.environ.get(
            "PGTORII_TEST_PLACEMENT", "apart" if is_parallel else "by_load")
        self._given = given
        self.write_conf()
        self.write_files(files or {})
        try:
            self.start()
        except BaseException:
            harness.kill_tree(self.process)
            self.print_log()
            raise

    def __enter__(self):
        return self

    def entered(self) -> contextlib.AbstractContextManager:
        """This thread is where the program runs: on this host."""
        return contextlib.nullcontext()

    def launcher(self) -> list:
        """The command line up to the program's arguments."""
        return [self.program]

    @property
    def pcp_port(self) -> int:
        return self._settings["pcp_port"]

    @property
    def rest_port(self) -> int:
        return self._settings["rest_port"]

    def __exit__(self, failure, *_):
        if failure in (None, harness.Skip, harness.NotApplicable):
            self.stop()
            return
        self.print_log()
        harness.kill_tree(self.process)

    def _defaults(self, weights: tuple) -> dict:
        values = {
            "listen_addresses": "127.0.0.1,::1" if harness.HAS_IPV6 else "127.0.0.1",
            "port": self.port,
            "unix_socket_directories": self.directory,
            "pcp_socket_dir": self.directory,
            "pcp_port": harness.hold_port(),
            "rest_port": harness.hold_port(),
            "pid_file_name": self.directory / "pgpool.pid",
            "work_dir": self.directory,
            "sr_check_user": "postgres",
            "sr_check_period": 1,
            "health_check_user": "postgres",
            "health_check_period": 1,
            "num_init_children": 16,
            "max_pool": 2,
            "catalog_wait_timeout": "60s",  # after it, a read rightly goes to the primary
            "shutdown_timeout": 0,  # many tests end with an open transaction
        }
        weights = weights or (0, *(1 for _ in self.cluster.standbys))
        for number, (server, weight) in enumerate(zip(self.cluster.servers, weights, strict=True)):
            values |= {f"backend_hostname{number}": server.address, f"backend_port{number}": server.port,
                       f"backend_weight{number}": weight, f"backend_application_name{number}": server.name}
        return values

    def write_conf(self, **changes) -> None:
        """Writes the file again, with some settings changed."""
        self._settings |= changes
        values = {name: str(value).replace("'", "''") for name, value in self._settings.items() if value is not None}
        self.conf.write_text("".join(f"{name} = '{value}'\n" for name, value in values.items()))

    def write_files(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            path = self.directory / name
            path.touch(mode=0o600)
            path.write_text(text)

    def start(self, *, waits: bool | None = None) -> None:
        """Starts the program; returns when it knows all its servers, unless it is not to wait for that."""
        mark = self.log.mark()
        environment = {**SANITIZER_OPTIONS, **os.environ, "PGPOOLKEYFILE": str(self.directory / "key"),
                       **self._environment}
        if self._measures_heap:
            (self.directory / "heap").unlink(missing_ok=True)
            environment |= {"LD_PRELOAD": str(self.heap_meter), "PGTORII_HEAP_METER": str(self.directory / "heap")}
            # The meter would count the free blocks in the threads' caches as used.
            environment["GLIBC_TUNABLES"] = "glibc.malloc.tcache_count=0"
        if self._preloads:
            environment["LD_PRELOAD"] = str(self._preloads)
            # To give memory back, a sanitizer's malloc reads the clock, and a preloaded clock calls malloc.
            for name in ("ASAN_OPTIONS", "TSAN_OPTIONS"):
                environment[name] += ":allocator_release_to_os_interval_ms=-1"
        command = [*self.launcher(), "-n", "-f", self.conf, *self.arguments]
        descriptors = ()
        if self._given:
            descriptors = (self._given.fileno(),)
            script = f'export LISTEN_PID=$$ LISTEN_FDS=1; exec "$@" 3<&{self._given.fileno()}'
            command = ["bash", "-c", script, "-", *command]
        with self.entered():
            self.process = harness.start_process(command, self.output, as_owner=False, environment=environment,
                                                 descriptors=descriptors)
        self.log.wait_for("successfully started", mark, alive=self.process)
        if self._waits if waits is None else waits:
            self.log.wait_for(r"primary node is \d", mark, alive=self.process)
            harness.wait_until(lambda: self._knows_all_nodes(mark), "all nodes are known", alive=self.process)
            self._post("/api/barrier")  # a former release, which some tests start, has none

    def barrier(self) -> None:
        """Returns when all workers know what the servers do now, and no reset or catalog lookup is running."""
        answer = self._post("/api/barrier")
        assert " 200 " in answer.partition("\n")[0], answer

    def _post(self, path: str) -> str:
        """Returns the HTTP response from the control socket, or an empty string if the socket is elsewhere."""
        with socket.socket(socket.AF_UNIX) as control, contextlib.suppress(OSError):
            control.settimeout(harness.WAIT_LIMIT)
            control.connect(f"{self._settings['pid_file_name']}.sock")
            control.sendall(f"POST {path} HTTP/1.0\r\n\r\n".encode())
            return control.makefile().read()
        return ""

    def _knows_all_nodes(self, mark: int) -> bool:
        known = re.findall(r"(?:primary|standby) node is (\d+)", self.log.since(mark))
        return all(str(node) in known for node, server in enumerate(self.cluster.servers)
                   if self._settings.get(f"backend_hostname{node}") is not None and server.process.poll() is None)

    def stop(self, how: signal.Signals = signal.SIGINT, code: int = 0) -> None:
        """Stops it, and asserts that it ended by itself, as it should, and clean."""
        if self.process.poll() is None:
            self.process.send_signal(how)
        ended = harness.wait_for_end(self.process)
        log = self.log.since()
        if ended != code or SANITIZER_REPORT.search(log):
            self.print_log()
            raise AssertionError(f"the gate ended with {ended} after {how.name}, or a sanitizer has reported")

    def print_log(self) -> None:
        lines = self.log.since().splitlines()
        report = next((at for at, line in enumerate(lines) if SANITIZER_REPORT.search(line)), None)
        shown = lines[-40:] if report is None else lines[max(0, report - 5):report + 80]
        print(f"---- the gate's log ({len(lines)} lines) ----", *shown, "----", sep="\n")

    # Clients ---------------------------------------------------------------------------------------------------------

    def parameters(self, **changes) -> dict:
        return {"host": "127.0.0.1", "port": self.port, "user": "postgres", "dbname": "postgres",
                "application_name": "test", **changes}

    def session(self, **changes) -> harness.Session:
        with self.entered():
            return harness.Session(**self.parameters(**changes))

    def wire(self, **start_up) -> "wire.Wire":
        """A client of bytes, logged in."""
        return wire.Wire(self.port).log_in(**{"user": "postgres", "database": "postgres", **start_up})

    def socket(self) -> socket.socket:
        """A connection that has said nothing yet."""
        return socket.create_connection(("127.0.0.1", self.port), timeout=harness.WAIT_LIMIT)

    def one(self, sql: str, **changes):
        """The answer to one statement in a session of its own."""
        with self.session(**changes) as own:
            return own.one(sql)

    # What it shows ---------------------------------------------------------------------------------------------------

    def nodes(self, asker: harness.Session | None = None) -> list[dict]:
        """SHOW POOL_NODES as dictionaries."""
        with contextlib.nullcontext(asker) if asker else self.session() as own, own.connection.cursor() as cursor:
            cursor.execute("SHOW POOL_NODES")
            names = [column.name for column in cursor.description]
            return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]

    # `asker`: a session that is there already. A login waits for seconds while there is no primary.

    def wait_for_primary(self, node: int, asker: harness.Session | None = None) -> None:
        """Returns when this node is the primary that it uses."""
        self._wait_for_node(node, f"node {node} is the primary", asker, role="primary")
        self._post("/api/barrier")

    def wait_for_status(self, node: int, status: str, asker: harness.Session | None = None) -> None:
        self._wait_for_node(node, f"node {node} is {status}", asker, status=status)
        if status in ("up", "waiting"):
            self._post("/api/barrier")

    def _wait_for_node(self, node: int, what: str, asker: harness.Session | None, **wanted) -> None:
        def is_so():
            try:
                shown = self.nodes(asker)[node]
            except psycopg2.OperationalError:
                return False  # the session itself may need the server that has just gone
            return all(shown[name] == value for name, value in wanted.items())
        harness.wait_until(is_so, what, alive=self.process)

    def reload(self, **changes) -> None:
        """Changes the file and sends SIGHUP; returns when the log says that all workers have it."""
        mark = self.log.mark()
        self.write_conf(**changes)
        self.process.send_signal(signal.SIGHUP)
        self.log.wait_for("reload is complete", mark, alive=self.process)

    def rss(self, peak: bool = False) -> int:
        """Resident memory in bytes, now or at its highest."""
        field = "VmHWM" if peak else "VmRSS"
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(rf"{field}:\s+(\d+) kB", status)[1]) * 1024

    def heap(self) -> int | None:
        """Bytes of its heap that are in use, if it was started with `measures_heap` and there is a heap meter."""
        if not self._measures_heap:
            return None
        with socket.socket(socket.AF_UNIX) as asker:
            asker.connect(str(self.directory / "heap"))
            return int(asker.recv(100))

    def fds(self) -> int:
        """Open descriptors."""
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))


def is_pinned(first: wire.Wire, second: wire.Wire, asks_pid: str) -> bool:
    """Whether one client of a shared pool is pinned to its server connection. `asks_pid` selects the backend PID."""
    # A session state check may hold the connection briefly, so repeat: a pinned session keeps it each time.
    for _ in range(5):
        pid = first.query(asks_pid).one
        if pid == second.query(asks_pid).one or first.query(asks_pid).one != pid:
            return False
    return True
