"""The setup of docs/three-hosts.md: Debian's PostgreSQL with SCRAM and verify-full, and the commands of that page."""

import base64
import contextlib
import functools
import hashlib
import hmac
import itertools
import json
import shlex
import subprocess
import threading
import time
from collections.abc import Iterator

import psycopg2

import harness
from certificates import Authority
from gate import SANITIZER_REPORT
from hosts import NETWORK, Lan
from machines import Machine
from printed_pages import ROOT, blocks_of
from witnesses import TCP_TIMEOUTS, SCHEMA, AddressWatch, Writers

ADDRESS = f"{NETWORK}.100"
NAMES = ("db1", "db2", "db3")
TLS = "sslmode=verify-full sslrootcert=/etc/ssl/db-ca.crt"
SETTINGS = """listen_addresses = '*'
shared_buffers = 32MB
ssl = on
ssl_cert_file = '/etc/ssl/db.pem'
ssl_key_file = '/etc/ssl/db.pem'
"""


def manual_block(beginning: str) -> str:
    """Returns the manual's code block with this beginning, adapted to the addresses of the test's network."""
    (block,) = (each for each in blocks_of(ROOT / "docs/three-hosts.md") if each.startswith(beginning))
    return block.replace("10.0.0.", f"{NETWORK}.")


def cheap_scram_secret(password: str) -> str:
    """Returns a SCRAM secret with one iteration. The clients share their processors with all three hosts, so with the
    usual 4096, libpq's key derivation would lengthen each measured outage."""
    salt = b"salt of the test"
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 1)
    parts = (salt, hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest(),
             hmac.digest(salted, b"Server Key", "sha256"))
    return "SCRAM-SHA-256$1:{}${}:{}".format(*(base64.b64encode(each).decode() for each in parts))


class Site:
    """Three machines with a primary and two standbys. db4 and `client` are spare hosts."""

    def __init__(self):
        self.lan = Lan(*NAMES, "db4", "client")
        self.programs = harness.find_server_programs()
        self.major = harness.major_of(self.programs)
        self.unit = f"postgresql@{self.major}-main"
        self.authority = Authority()
        self.machines: dict[str, Machine] = {}
        try:
            for name in NAMES:
                self.add_server(name, None if name == "db1" else "db1")
        except BaseException:
            self.close()
            raise
        self.nodes = list(self.machines.values())

    def close(self) -> None:
        for each in self.machines.values():
            each.power_off()
        self.lan.close()

    def add_host(self, name: str) -> Machine:
        """Boots a new machine, with a configured but unused cluster."""
        machine = self.machines[name] = Machine(self.lan, self.lan[name])
        machine.boot()
        issued = self.authority.issue(name, f"DNS:{name}")
        etc = f"/etc/postgresql/{self.major}/main"
        machine.run("cat >/etc/ssl/db-ca.crt", self.authority.root.read_text())
        machine.run("install -m 600 -o postgres <(cat) /etc/ssl/db.pem",
                    issued.certificate.read_text() + issued.key.read_text())
        machine.run(f"cd /; pg_createcluster {self.major} main; cat >{etc}/conf.d/site.conf", SETTINGS)
        machine.run(f"cat >>{etc}/pg_hba.conf", manual_block("hostssl") + "\n")
        return machine

    def add_server(self, name: str, primary: str | None, backup_options: str = "") -> Machine:
        machine, data = self.add_host(name), f"/var/lib/postgresql/{self.major}/main"
        if primary:
            machine.run(f"cd /; rm -r {data}; runuser -u postgres -- pg_basebackup -c fast -R -D {data}"
                        f" {backup_options} -d 'host={primary} user=replicator password=streams {TLS}'")
        machine.run(f"systemctl enable --now {self.unit}")
        if not primary:
            self.sql(machine, "ALTER ROLE postgres PASSWORD 'boss';"
                              f"CREATE ROLE app LOGIN PASSWORD '{cheap_scram_secret('works')}';"
                              f"CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'streams'; {SCHEMA};"
                              "GRANT ALL ON written TO app")
        return machine

    def sql(self, machine: Machine, sql: str) -> str:
        return machine.run(f"cd /; runuser -u postgres -- {self.programs}/psql -XAtq -v ON_ERROR_STOP=1", sql).strip()

    def follow_the_manual(self) -> str:
        """Installs pgtorii with the manual's commands, and returns the output of `pgtorii init`."""
        first, second = self.nodes[:2]
        harness.wait_until(lambda: self.sql(first, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")
                           == "2", "the standbys stream")
        output = second.run(manual_block("pgtorii init --apply"), "boss\n")
        self.run_with_ssh(second, manual_block("for host"))
        early = self.nodes[2].call("pgtorii status")
        assert early.returncode != 0 or "Leader: none" not in early.stdout, early
        self.wait_until_healthy()
        return output

    def run_with_ssh(self, machine: Machine, script: str) -> None:
        """Runs commands in root's directory of the machine. Shell functions replace scp and ssh."""
        remote = "".join(f'root@{each.name}() {{ {shlex.join(each.shell)} "$*"; }}\n'
                         for each in self.machines.values())
        remote += 'ssh() { "$@"; }\nscp() { tar -cC "${2%/*}" "${2##*/}" | "${3%:}" tar -x; }\n'
        done = subprocess.run(["bash", "-ec", remote + script], cwd=machine.disk / "root", text=True,
                              capture_output=True, check=False)
        assert done.returncode == 0, done

    def status(self, machine: Machine | None = None) -> dict:
        return json.loads((machine or self.nodes[0]).call("pgtorii status --json").stdout)

    @property
    def primary(self) -> Machine:
        return next(self.machines[each["name"]] for each in self.status()["servers"] if each["role"] == "primary")

    @property
    def leader(self) -> Machine:
        return harness.wait_until(lambda: next((each for each in self.nodes if each.host.has(ADDRESS)), None),
                                  "a host has the address")

    def move_leader(self, *, to_primary: bool) -> None:
        if to_primary and self.leader is not self.primary:
            self.leader.run(f"pgtorii switchover {self.leader.name}")
        elif not to_primary and self.leader is self.primary:
            self.leader.run("pgtorii handover")
        self.wait_until_healthy()

    def wait_until_healthy(self, standbys: int = 2) -> None:
        def is_healthy(machine: Machine) -> bool:
            if machine.call("sleep 0.2; pgtorii status").returncode != 0:
                return False
            status = self.status(machine)
            return not status["problems"] and sum(each["synchronous"] for each in status["servers"]) == standbys
        with self.logs_on_failure():
            for each in self.nodes:
                harness.wait_until(functools.partial(is_healthy, each), f"{each.name} reports no problem")

    def cut_off(self, machine: Machine) -> None:
        self.lan.cut(machine.host, *(each for each in self.lan.hosts.values() if each is not machine.host))

    @functools.cached_property
    def login(self) -> dict:
        return {"user": "app", "password": "works", "sslmode": "verify-full",
                "sslrootcert": str(self.nodes[1].disk / "root/site/db1/server.crt")}

    def session(self, **changes) -> harness.Session:
        with self.lan["client"].entered():
            return harness.Session(**{"host": ADDRESS, "port": 9999, "dbname": "postgres", **self.login, **changes})

    @contextlib.contextmanager
    def measuring_connect_gaps(self) -> Iterator[list[float]]:
        """Opens ten sessions a second. After the block, the list has the seconds between successful writes."""
        write_times, gaps, clients, stopping = [time.monotonic()], [], [], threading.Event()

        def connect() -> None:
            with contextlib.suppress(psycopg2.Error), self.session(**TCP_TIMEOUTS) as session:
                session.run("DELETE FROM written WHERE false")
                write_times.append(time.monotonic())

        def start_clients() -> None:
            while not stopping.wait(0.1):
                clients.append(threading.Thread(target=connect))
                clients[-1].start()

        starter = threading.Thread(target=start_clients)
        starter.start()
        try:
            yield gaps
        finally:
            write_times.append(time.monotonic())
            stopping.set()
            starter.join()
            for each in clients:
                each.join()
        gaps += [later - at for at, later in itertools.pairwise(sorted(write_times))]

    @contextlib.contextmanager
    def logs_on_failure(self) -> Iterator[None]:
        """Prints the logs after a failure."""
        try:
            yield
        except Exception:
            for each in self.machines.values():
                print(f"--- {each.name}\n{each.log.since()[-7000:]}")
            raise

    @contextlib.contextmanager
    def under_load(self) -> Iterator[Writers]:
        """Runs writing clients during the block. Then asserts that no acknowledged write is missing, and that no two
        hosts held the virtual IP at once."""
        with (self.logs_on_failure(), AddressWatch(self.lan.switch, "lan", ADDRESS) as watch,
              Writers(self.lan["client"], ADDRESS, 9999, **self.login) as writers):
            try:
                writers.wait_for_writes()
                yield writers
                writers.wait_for_writes()
            finally:
                self.lan.heal()
        assert not writers.lost(self) and not watch.shared
        assert not any(SANITIZER_REPORT.search(each.log.since()) for each in self.nodes)
