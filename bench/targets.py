"""What is measured: a row for each program in front of the servers, and how it is configured.

The secure targets have TLS and SCRAM towards clients and servers, like an installation from `pgtorii init`. The plain
ones log errors only, trust loopback but for one user, and have no TLS towards the servers.
"""

import functools
import http.client
import re
import shutil
import signal
import subprocess
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import bulk_client
import harness
import servers


@dataclass(frozen=True)
class Size:
    """What a proxy is set up for."""

    clients: int
    links: int  # the most connections to each server


@dataclass(frozen=True)
class Site:
    """Where one proxy stands: directory, port, the servers behind it."""

    directory: Path
    port: int
    server_ports: list[int]
    size: Size
    program: Path | None  # pgtorii's
    pgbouncer: Path
    cluster: harness.Cluster
    rest_port: int  # pgtorii's


PGBOUNCER = Path(shutil.which("pgbouncer", path="/usr/sbin:/usr/bin") or "pgbouncer")
PARSED_METRIC = "pgtorii_parsed_statements_total"
REFERENCE = "pgbouncer"
TRANSACTION_REFERENCE = "pgbouncer-transaction"
SECURE_REFERENCE = "pgbouncer-secure"
SECURE_TRANSACTION_REFERENCE = "pgbouncer-secure-transaction"
REFERENCES = (REFERENCE, TRANSACTION_REFERENCE, SECURE_REFERENCE, SECURE_TRANSACTION_REFERENCE)


@dataclass(frozen=True)
class Kind:
    """A row of the tables."""

    key: str
    title: str
    command: Callable[[Site], list[str]] | None  # None: no proxy at all
    reference: str = REFERENCE  # the row that its ratios are to
    stop_signal: int = signal.SIGINT
    is_one_thread: bool = False  # its instructions are counted
    is_process_per_client: bool = False
    shares_links: bool = False  # a transaction holds a server connection, and no session does
    skips: tuple[str, ...] = ()  # workloads that it can't run, as prefixes of their keys
    only: tuple[str, ...] = ()  # empty: all others

    @property
    def is_secure(self) -> bool:
        """Whether it needs secure servers, and clients with TLS and a password."""
        return self.reference in (SECURE_REFERENCE, SECURE_TRANSACTION_REFERENCE)

    @property
    def standbys(self) -> int:
        """How many standbys it needs."""
        if self.is_secure:
            return 2
        return int(self.key.startswith(("pgpool", "pgtorii")) and "one-server" not in self.key)


@functools.cache
def pgbouncer_version(program: Path) -> str:
    """For example "1.24.1"."""
    said = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    found = re.match(r"PgBouncer (\d+(\.\d+)+)", said)
    if not found:
        raise RuntimeError(f"{program} is not PgBouncer")
    return found[1]


def pools_prepared_statements(pgbouncer: Path) -> bool:
    """Whether this PgBouncer supports prepared statements in transaction pooling."""
    return [int(part) for part in pgbouncer_version(pgbouncer).split(".")] >= [1, 21]


def _hba_file(site: Site) -> Path:
    path = site.directory / "hba.conf"
    path.write_text(f"host all {servers.SCRAM_USER} 127.0.0.1/32 scram-sha-256\n"
                    "host all all 127.0.0.1/32 trust\n")
    return path


def _pgbouncer(site: Site, pool_mode: str, is_secure: bool = False) -> list[str]:
    (site.directory / "users.txt").write_text(
        f'"postgres" ""\n"{servers.COLD_USER}" ""\n"{servers.SCRAM_USER}" "{servers.scram_verifier()}"\n')
    config = site.directory / "pgbouncer.ini"
    config.write_text(f"""\
[databases]
* = host=127.0.0.1 port={site.server_ports[0]}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {site.port}
unix_socket_dir =
auth_type = hba
auth_hba_file = {_hba_file(site)}
auth_file = {site.directory}/users.txt
logfile = {site.directory}/pgbouncer.log
pidfile = {site.directory}/pgbouncer.pid
log_connections = 0
log_disconnections = 0
pool_mode = {pool_mode}
max_client_conn = {site.size.clients + 100}
default_pool_size = {site.size.links}
so_reuseport = 0
ignore_startup_parameters = extra_float_digits
{"max_prepared_statements = 200" if pools_prepared_statements(site.pgbouncer) else ""}
server_tls_sslmode = {"require" if is_secure else "disable"}
client_tls_sslmode = {"require" if is_secure else "allow"}
client_tls_cert_file = {servers.certificate().certificate}
client_tls_key_file = {servers.certificate().key}
""")
    return [str(site.pgbouncer), "-q", str(config)]


def _pgpool_conf(site: Site) -> str:
    text = f"""\
backend_clustering_mode = 'streaming_replication'
listen_addresses = '127.0.0.1'
port = {site.port}
socket_dir = '{site.directory}'
pcp_listen_addresses = '127.0.0.1'
pcp_port = {harness.hold_port()}
pcp_socket_dir = '{site.directory}'
wd_ipc_socket_dir = '{site.directory}'
pid_file_name = '{site.directory}/pgpool.pid'
logdir = '{site.directory}'
log_min_messages = error
num_init_children = {site.size.links}
max_pool = 1
load_balance_mode = on
enable_pool_hba = on
pool_passwd = '{site.directory}/pool_passwd'
sr_check_user = 'postgres'
ssl = on
ssl_cert = '{servers.certificate().certificate}'
ssl_key = '{servers.certificate().key}'
"""
    for number, port in enumerate(site.server_ports):
        text += f"""\
backend_hostname{number} = '127.0.0.1'
backend_port{number} = {port}
backend_weight{number} = 1
backend_flag{number} = 'DISALLOW_TO_FAILOVER'
"""
    return text


def _cache_conf(site: Site) -> str:
    return f"memory_cache_enabled = on\nmemqcache_oiddir = '{site.directory}'\n"


def _options(site: Site, known_secret: str) -> list[str]:
    """Those that Pgpool-II and pgtorii have in common."""
    (site.directory / "pool_passwd").write_text(f"{servers.SCRAM_USER}:{known_secret}\n")
    return ["-n", "-f", str(site.directory / "pgpool.conf"), "-a", str(_hba_file(site))]


def _pgpool(site: Site, more: str = "") -> list[str]:
    (site.directory / "pgpool.conf").write_text(_pgpool_conf(site) + more)
    program = shutil.which("pgpool", path="/usr/sbin:/usr/bin") or "pgpool"
    return [program, *_options(site, f"TEXT{servers.SCRAM_PASSWORD}")]


def _pgtorii(site: Site, workers: int, pool_mode: str = "session", more: str = "") -> list[str]:
    (site.directory / "pgpool.conf").write_text(
        _pgpool_conf(site) + f"rest_port = {site.rest_port}\n" + more + f"pool_mode = {pool_mode}\n" +
        (f"worker_threads = {workers}\n" if workers else ""))
    return [str(site.program), *_options(site, servers.scram_verifier())]


def _pgtorii_alone(site: Site, pool_mode: str = "session", more: str = "") -> list[str]:
    """In front of one server, as PgBouncer stands."""
    return _pgtorii(replace(site, server_ports=site.server_ports[:1]), 1, pool_mode, more)


def run_init(program: Path, cluster: harness.Cluster, port: int) -> Path:
    """Runs `pgtorii init`, and returns the directory of the configuration that it has written."""
    files, log = harness.make_directory(), harness.make_directory() / "log"
    command = [program, "init", "--apply", "-D", files, "-p", str(port),
               f"host=127.0.0.1 port={cluster.primary.port} user=postgres dbname=postgres"]
    if harness.wait_for_end(harness.start_process(command, log, as_owner=True)):
        raise RuntimeError(f"pgtorii init failed:\n{log.read_text()}")
    cluster.wait_for_replay()
    return files


@functools.cache
def _init_files(program: Path, cluster: harness.Cluster) -> Path:
    """Runs `pgtorii init` once for a cluster: a second run would not know the password of its role."""
    return run_init(program, cluster, harness.hold_port())


def _with_files(site: Site, files: Path, more: str) -> list[str]:
    """pgtorii with a copy of the files of `pgtorii init`, and with its own ports and paths."""
    subprocess.run(["cp", "-a", f"{files}/.", site.directory], check=True)
    conf = site.directory / "pgpool.conf"
    conf.write_text(conf.read_text() + f"""\
port = {site.port}
pcp_port = {harness.hold_port()}
rest_port = {site.rest_port}
work_dir = '{site.directory}'
pid_file_name = '{site.directory}/pid'
unix_socket_directories = '{site.directory}'
pcp_socket_dir = '{site.directory}'
{more}""")
    return [str(site.program), "-n", "-f", str(conf)]


def _pgtorii_init(site: Site, more: str = "") -> list[str]:
    """The pool has the size of PgBouncer's."""
    assert site.program
    return _with_files(site, _init_files(site.program, site.cluster), f"num_init_children = {site.size.links}\n{more}")


NO_TLS = ("return",)  # their clients have neither TLS nor SCRAM
CACHED = ("new-texts", "one-text", "many-texts")

KINDS = (
    Kind(SECURE_REFERENCE, "PgBouncer, secure, session", lambda site: _pgbouncer(site, "session", True),
         SECURE_REFERENCE, stop_signal=signal.SIGTERM, skips=NO_TLS),
    Kind("pgtorii-init", "pgtorii, init", _pgtorii_init, SECURE_REFERENCE, skips=NO_TLS),
    Kind("pgtorii-init-8", "pgtorii, init, 8 workers", lambda site: _pgtorii_init(site, "worker_threads = 8\n"),
         SECURE_REFERENCE, only=("simple-1", "simple", "simple-64")),
    Kind("pgtorii-init-primary", "pgtorii, init, primary only",
         lambda site: _pgtorii_init(site, "load_balance_mode = off\ncausal_reads = off\n"), SECURE_REFERENCE,
         only=("read-write", "tryton", "directus", "spring")),
    Kind(SECURE_TRANSACTION_REFERENCE, "PgBouncer, secure, transaction",
         lambda site: _pgbouncer(site, "transaction", True), SECURE_TRANSACTION_REFERENCE,
         stop_signal=signal.SIGTERM, shares_links=True, skips=NO_TLS),
    Kind("pgbouncer-secure-control", "PgBouncer, secure, against itself",
         lambda site: _pgbouncer(site, "transaction", True), SECURE_TRANSACTION_REFERENCE,
         stop_signal=signal.SIGTERM, shares_links=True, only=("simple",)),
    Kind("pgtorii-init-transaction", "pgtorii, init, transaction",
         lambda site: _pgtorii_init(site, "pool_mode = transaction\n"), SECURE_TRANSACTION_REFERENCE,
         shares_links=True, skips=NO_TLS),
    Kind("direct", "direct", None, skips=("tls",)),
    Kind("pgbouncer", "PgBouncer, session", lambda site: _pgbouncer(site, "session"),
         stop_signal=signal.SIGTERM, is_one_thread=True),
    Kind("pgbouncer-transaction", "PgBouncer, transaction",
         lambda site: _pgbouncer(site, "transaction"), TRANSACTION_REFERENCE,
         stop_signal=signal.SIGTERM, is_one_thread=True, shares_links=True),
    Kind("pgbouncer-control", "PgBouncer against itself",
         lambda site: _pgbouncer(site, "transaction"), TRANSACTION_REFERENCE,
         stop_signal=signal.SIGTERM, is_one_thread=True, shares_links=True, only=("simple",)),
    Kind("pgpool", "Pgpool-II", _pgpool, is_process_per_client=True),
    Kind("pgtorii", "pgtorii, 1 worker", lambda site: _pgtorii(site, 1), is_one_thread=True),
    Kind("pgtorii-transaction", "pgtorii, 1 worker, transaction",
         lambda site: _pgtorii(site, 1, "transaction"), TRANSACTION_REFERENCE,
         is_one_thread=True, shares_links=True),
    Kind("pgtorii-one-server", "pgtorii, 1 worker, one server", _pgtorii_alone,
         is_one_thread=True),
    Kind("pgtorii-one-server-transaction", "pgtorii, 1 worker, one server, transaction",
         lambda site: _pgtorii_alone(site, "transaction"), TRANSACTION_REFERENCE, is_one_thread=True,
         shares_links=True),
    Kind("pgtorii-one-server-resolve", "pgtorii, the same with resolve_commits",
         lambda site: _pgtorii_alone(site, "transaction", "resolve_commits = on\n"),
         "pgtorii-one-server-transaction", is_one_thread=True, shares_links=True,
         only=("simple", "orm-read", "update", "update-simple", "update-prepared", "insert")),
    Kind("pgtorii-transaction-2", "pgtorii, 2 workers, transaction",
         lambda site: _pgtorii(site, 2, "transaction"), "pgtorii-transaction",
         shares_links=True,
         skips=("one-text", "many-texts", "new-texts", "reconnect", "result", "copy", "idle")),
    Kind("pgpool-cache", "Pgpool-II with its query cache",
         lambda site: _pgpool(site, _cache_conf(site)),
         is_process_per_client=True, only=CACHED),
    Kind("pgtorii-cache", "pgtorii, 1 worker, with its query cache",
         lambda site: _pgtorii(site, 1, more=_cache_conf(site)),
         is_one_thread=True, only=CACHED),
    Kind("pgtorii-default", "pgtorii", lambda site: _pgtorii(site, 0)),
)
GROUPS = {
    "session": (SECURE_REFERENCE, "pgtorii-init", "pgtorii-init-8", "pgtorii-init-primary"),
    "transaction": (SECURE_TRANSACTION_REFERENCE, "pgbouncer-secure-control", "pgtorii-init-transaction"),
    "plain": (TRANSACTION_REFERENCE, "pgbouncer-control", "pgtorii-one-server-transaction",
              "pgtorii-one-server-resolve"),
}
DEFAULT = "session,transaction"


def with_many_pools(workers: int) -> Kind:
    """pgtorii with transaction pooling, and room for connections to many databases."""
    return Kind("pgtorii-many-pools", "pgtorii", lambda site: _pgtorii(site, workers, "transaction", "max_pool = 8\n"),
                TRANSACTION_REFERENCE, shares_links=True)


def with_settings(title: str, workers: int, more: str = "") -> Kind:
    """pgtorii with transaction pooling and further lines of pgpool.conf."""
    return Kind(title, title, lambda site: _pgtorii(site, workers, "transaction", more), TRANSACTION_REFERENCE,
                shares_links=True)


def like_pgpool(title: str, more: str = "") -> Kind:
    """pgtorii with the configuration of the target `pgpool`, and further lines of pgpool.conf."""
    return Kind(title, title, lambda site: _pgtorii(site, 0, more=more))


def pgpool_with(more: str) -> Kind:
    """The target `pgpool`, with further lines of pgpool.conf."""
    return Kind("pgpool", "Pgpool-II", lambda site: _pgpool(site, more), is_process_per_client=True)


def from_init(title: str, files: Path, more: str = "") -> Kind:
    """pgtorii with the files that `pgtorii init` has written, except for ports, paths and client passwords."""
    def command(site: Site) -> list[str]:
        ports = "".join(f"backend_port{number} = {port}\n" for number, port in enumerate(site.server_ports))
        return [*_with_files(site, files, ports + more), "-a", str(_hba_file(site))]

    return Kind(title, title, command)


class Proxy:
    """A running program of one kind, or the primary itself for the kind without one."""

    def __init__(self, kind: Kind, cluster: harness.Cluster, size: Size, program: Path | None,
                 wrapper: list[str] | None = None, pgbouncer: Path = PGBOUNCER,
                 server_ports: list[int] | None = None):
        """Starts it, under the command `wrapper` if one is given. `server_ports` replace the cluster's."""
        self.kind = kind
        self.size = size
        self.process: subprocess.Popen[bytes] | None = None
        self.port = cluster.primary.port
        if kind.command is None:
            return
        self.port, self._rest_port = harness.hold_port(), harness.hold_port()
        directory = harness.make_directory()
        server_ports = server_ports or [server.port for server in cluster.servers]
        site = Site(directory, self.port, server_ports, size, program, pgbouncer, cluster, self._rest_port)
        self.log = harness.LogFile(directory / "output.log")
        self._command = [*(wrapper or []), *kind.command(site)]
        self.start()

    def start(self) -> None:
        """Starts it, again after stop()."""
        self.process = harness.start_process(self._command, self.log.path, as_owner=True)
        try:
            self._wait_until_serving()
        except BaseException:  # a signal too: nobody else knows this process yet
            self.stop()
            raise

    def connect(self) -> bulk_client.Client:
        """Returns a new session, with TLS and SCRAM if this kind requires them."""
        return bulk_client.Client(self.port, servers.DATABASE, self.kind.is_secure, self.kind.is_secure)

    def parsed_statements(self) -> int | None:
        """Returns how many statements pgtorii has parsed so far, or None if the program has no such metric."""
        if not self.kind.key.startswith("pgtorii"):
            return None
        with closing(http.client.HTTPConnection("127.0.0.1", self._rest_port, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            page = connection.getresponse().read().decode()
        found = re.findall(rf"^{PARSED_METRIC}(?:\{{.*\}})? (\d+)$", page, re.MULTILINE)
        return sum(map(int, found)) if found else None

    def _wait_until_serving(self) -> None:
        """Returns once a session is let in: an open port may come before the servers are known."""
        def lets_in() -> bool:
            try:
                self.connect().close()
                return True
            except (OSError, bulk_client.ServerError):
                return False

        try:
            harness.wait_until(lets_in, "a client is let in", alive=self.process)
        except AssertionError as error:
            raise RuntimeError(f"{self.kind.key}: {error}\n{self.log.since()[-2000:]}") from None

    @property
    def pid(self) -> int | None:
        """The process whose tree is accounted; none for a direct connection."""
        return self.process.pid if self.process else None

    def stop(self) -> None:
        """Ends it, with all it started: by its own signal, or by force if that takes too long."""
        if not self.process:
            return
        if self.process.poll() is None:
            self.process.send_signal(self.kind.stop_signal)
        try:
            self.process.wait(15)
        except subprocess.TimeoutExpired:
            harness.kill_tree(self.process)
