"""Pgpool-II's sample failover.sh and follow_primary.sh, adapted at run time to the servers of a harness cluster.

    with harness.Cluster(2) as cluster, SampleScripts(cluster) as scripts:
        with Gate(cluster, files={"pcp.conf": pcp.CONF}, **scripts.settings()) as gate:

ssh and scp are replaced by local commands. Replication slots and application names are named after the servers, since
all have the same host. "pg_ctl start" asks the test process to start the server, so that Server.stop(), freeze() and
the cleanup of the harness continue to work.
"""

import contextlib
import os
import re
import shutil
import signal
import threading
from pathlib import Path

import harness
import pcp
from pgpool import Pgpool

SAMPLES = Path("/usr/share/doc/pgpool2/examples")
PCP_PROGRAMS = Path("/usr/sbin")
PLACEHOLDERS = "%d %h %p %D %m %H %M %P %r %R %N %S"
RECOVERY_FILE = "myrecovery.conf"  # where follow_primary.sh puts primary_conninfo


def are_installed() -> bool:
    return (SAMPLES / "failover.sh.sample").exists() and (PCP_PROGRAMS / "pcp_attach_node").exists()


def give_to_owner(path: Path) -> None:
    if os.geteuid() == 0:
        shutil.chown(path, harness.OWNER, harness.OWNER)


def _must_replace(text: str, pattern: str, replacement: str) -> str:
    text, count = re.subn(pattern, lambda _: replacement, text, flags=re.MULTILINE)
    assert count, f"the sample script does not contain {pattern!r}"
    return text


class SampleScripts:
    """Installs the scripts. Do so before pgtorii starts: servers are restarted to set wal_log_hints for pg_rewind.

    With `slots`, each standby gets the replication slot that the scripts expect. `rewind_delay` makes pg_rewind slower
    by that many seconds. `log` receives the output of the scripts.
    """

    def __init__(self, cluster: harness.Cluster, *, slots: bool = True, rewind_delay: float = 0):
        self.cluster = cluster
        self.directory = harness.make_directory()
        self.log = harness.LogFile(self.directory / "scripts.log")
        self._bin = self.directory / "bin"
        self._calls = harness.LogFile(self.directory / "calls")
        self._start_fifo = self.directory / "start_requests"
        self._is_closed = False
        self._make_files()
        self._make_programs(rewind_delay)
        self._make_scripts()
        for server in cluster.servers:
            self._prepare_server(server, slots)
        threading.Thread(target=self._start_servers, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def settings(self, pcp_port: int | None = None) -> dict:
        """Parameters for one pgtorii or Pgpool-II, including its pcp_port. Its pcp.conf must contain pcp.CONF."""
        pcp_port = pcp_port or harness.hold_port()
        return {"pcp_port": pcp_port,
                "failover_command": f"{self._bin}/failover {PLACEHOLDERS}",
                "follow_primary_command": f"{self._bin}/follow_primary {PLACEHOLDERS} {pcp_port}",
                **{f"backend_data_directory{node}": each.directory for node, each in enumerate(self.cluster.servers)}}

    def calls(self) -> list[tuple[str, dict[str, str]]]:
        """All calls so far, such as ("failover", {"d": "0", "m": "1", ...}); keys are the placeholders' letters."""
        return [(name, arguments) for _, name, arguments in self._read_calls()]

    def running(self) -> list[tuple[str, dict[str, str]]]:
        """The calls that have not finished."""
        return [(name, arguments) for pid, name, arguments in self._read_calls() if self._is_running(pid)]

    def close(self) -> None:
        """Kills scripts that are still running; they can outlive pgtorii."""
        self._is_closed = True
        for pid, _, _ in self._read_calls():
            if self._is_running(pid):
                harness.signal_each(harness.freeze_tree(pid), signal.SIGKILL)

    def _read_calls(self) -> list[tuple[int, str, dict[str, str]]]:
        lines = [line.split("|") for line in self._calls.since().splitlines()]
        return [(int(pid), name, dict(zip(PLACEHOLDERS[1::3], values))) for pid, name, *values in lines]

    def _is_running(self, pid: int) -> bool:
        with contextlib.suppress(OSError):  # The command line guards against a reused process ID.
            return bytes(self._bin) in Path(f"/proc/{pid}/cmdline").read_bytes()
        return False

    def _make_files(self) -> None:
        self._bin.mkdir()
        (self.directory / "archive").mkdir()
        os.mkfifo(self._start_fifo)
        self.log.path.touch()
        self._calls.path.touch()
        (self.directory / "pcppass").touch(mode=0o600)
        (self.directory / "pcppass").write_text(f"*:*:{pcp.USER}:{pcp.PASSWORD}\n")
        for path in self.directory.iterdir():
            give_to_owner(path)

    def _write_program(self, name: str, *lines: str) -> None:
        (self._bin / name).write_text("\n".join(("#!/bin/bash", *lines, "")))
        (self._bin / name).chmod(0o755)

    def _make_programs(self, rewind_delay: float) -> None:
        real, owner = self.cluster.programs, harness.OWNER
        for name in ("psql", "pg_isready", "initdb"):
            (self._bin / name).symlink_to(real / name)
        self._write_program("pg_rewind", f"sleep {rewind_delay}", f'exec {real}/pg_rewind --no-sync "$@"')
        self._write_program("pg_basebackup", f'exec {real}/pg_basebackup --no-sync --checkpoint=fast "$@"')
        self._write_program("scp", 'exec cp "${1#*:}" "$2" 2>/dev/null')
        self._write_program(
            "ssh", "shift 2  # -T user@host",
            f'[ $EUID != 0 ] || exec setpriv --reuid {owner} --regid {owner} --clear-groups bash -c "$*"',
            'exec bash -c "$*"')
        self._write_program(
            "pg_ctl", f'[ "${{@: -1}}" = start ] || exec {real}/pg_ctl "$@"',
            f"result={self.directory}/started.$$",
            f'echo "${{@: -2:1}} $result" 1<>{self._start_fifo}',
            f"while [ ! -s $result ]; do [ $SECONDS -lt {harness.WAIT_LIMIT} ] || exit 1; sleep 0.1; done",
            "read -r status <$result; rm -f $result; exit $status")

    def _make_scripts(self) -> None:
        common = {"PGHOME": self.directory, "SSH_OPTIONS": "", "REPL_SLOT_NAME": "$SERVER_NAME"}
        self._install_script("failover", self._read_sample("failover", common))
        text = self._read_sample("follow_primary", common | {
            "REPLUSER": "postgres", "PCP_USER": pcp.USER, "PGPOOL_PATH": PCP_PROGRAMS, "PCP_PORT": "${13}"})
        text = _must_replace(text, r"application_name=\S+", "application_name=$SERVER_NAME")
        text = _must_replace(text, r"/\S+/\.pgpass", f"{self.directory}/pgpass")
        if Pgpool.version() < (4, 6):  # later samples use no WAL archive
            text = _must_replace(text, r"^ARCHIVEDIR=.*", f"ARCHIVEDIR={self.directory}/archive")
            text = _must_replace(text, r"\bscp\b", f"{self._bin}/scp")
        self._install_script("follow_primary", _must_replace(text, r"\blocalhost\b", "127.0.0.1"))

    @staticmethod
    def _read_sample(name: str, variables: dict) -> str:
        text = (SAMPLES / f"{name}.sh.sample").read_text()
        for variable, value in variables.items():
            text = _must_replace(text, rf"^{variable}=.*", f"{variable}={value}")
        return text

    def _install_script(self, name: str, text: str) -> None:
        """Installs a script with a wrapper that records each call. The wrapper rejects unknown data directories, since
        the script may remove one."""
        (self._bin / f"{name}.sh").write_text(text)
        self._write_program(
            name, f"exec >>{self.log.path} 2>&1", "cd /",
            f'(IFS="|"; echo "$$|{name}|$*" >>{self._calls.path})',
            f'echo "$(date -u +%T.%3N) {name} $*"',
            'case "$4" in', *(f"{each.directory}) export SERVER_NAME={each.name};;" for each in self.cluster.servers),
            '*) echo "unknown data directory: $4"; exit 1;;', "esac",
            f"export PATH={self._bin}:$PATH HOME={self.directory} PCPPASSFILE={self.directory}/pcppass",
            f"export PGUSER=postgres PGHOST={self.cluster.directory}",
            f'exec bash {self._bin}/{name}.sh "$@"')

    def _prepare_server(self, server: harness.Server, slots: bool) -> None:
        """Moves the replication settings out of postgresql.auto.conf, which would override those of the script."""
        values = {name: server.one(f"SHOW {name}") for name in ("primary_conninfo", "primary_slot_name")}
        if slots and server is not self.cluster.primary and not values["primary_slot_name"]:
            self.cluster.primary.run(f"SELECT pg_create_physical_replication_slot('{server.name}', true)")
            values["primary_slot_name"] = server.name
        with (server.directory / RECOVERY_FILE).open("w") as file:
            for name, value in values.items():
                file.write("{} = '{}'\n".format(name, value.replace("'", "''")))
                server.run(f"ALTER SYSTEM RESET {name}")
        give_to_owner(server.directory / RECOVERY_FILE)
        with (server.directory / "postgresql.conf").open("a") as file:
            file.write(f"wal_log_hints = on\ninclude_if_exists = '{RECOVERY_FILE}'\n")
        if server.one("SHOW wal_log_hints") == "on":
            server.run("SELECT pg_reload_conf()")
        else:
            server.stop()
            server.start()

    def _start_servers(self) -> None:
        """Serves the scripts' "pg_ctl start" requests. Never returns, because a process of the harness is killed when
        the thread that started it exits."""
        servers = {str(each.directory): each for each in self.cluster.servers}
        with open(os.open(self._start_fifo, os.O_RDWR)) as requests:
            for request in requests:
                directory, result = request.split()
                status = 1
                with contextlib.suppress(AssertionError, OSError):
                    server = servers[directory]
                    harness.wait_until(lambda: server.process.poll() is not None, "the server has exited", 5)
                    if not self._is_closed:
                        server.start()
                        status = 0
                with contextlib.suppress(OSError):
                    Path(result).write_text(f"{status}\n")
