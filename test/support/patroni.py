"""Servers that Debian's Patroni manages, with Debian's etcd."""

import contextlib
import json
import os
import signal
import ssl
import urllib.request

import harness
from certificates import Authority
from web import basic

BIN = "/usr/bin"


class Member:
    """A Patroni and its PostgreSQL."""
    address = "127.0.0.1"

    def __init__(self, cluster: "PatroniCluster", name: str):
        self.name = name
        self.port, self.api_port = harness.hold_port(), harness.hold_port()
        self.directory = cluster.directory / name
        self.file = self.directory / "patroni.yml"
        self.log = harness.LogFile(cluster.directory / f"{name}.log")
        self.process = None
        self._tls = cluster.authority and ssl.create_default_context(cafile=cluster.authority.root)

    def ask(self, path: str, changes: dict | None = None) -> dict:
        request = urllib.request.Request(f"{'https' if self._tls else 'http'}://127.0.0.1:{self.api_port}{path}",
                                         changes and json.dumps(changes).encode(),
                                         {"Authorization": basic("admin", "secret")}, method=changes and "PATCH")
        with urllib.request.urlopen(request, timeout=5, context=self._tls) as answer:
            return json.load(answer)

    def session(self) -> harness.Session:
        return harness.Session(host="127.0.0.1", port=self.port, user="postgres", dbname="postgres")

    def set_tags(self, **tags) -> None:
        self.file.write_text(json.dumps({**json.loads(self.file.read_text()), "tags": tags}))
        self.process.send_signal(signal.SIGHUP)

    def role(self) -> str:
        try:
            status = self.ask("/patroni")
        except OSError:
            return ""
        return status["role"] if status["state"] == "running" else ""

    def start_server(self, primary: "Member | None" = None) -> None:
        """Starts PostgreSQL while Patroni is paused; with `primary`, as a new standby of that one."""
        programs, data, log = harness.find_server_programs(), self.directory / "data", self.directory / "manual.log"
        if primary:
            harness.shutil.rmtree(data)
            harness.call(programs / "pg_basebackup", "-D", data, "-c", "fast", "-R", "-d",
                         f"host=127.0.0.1 port={primary.port} user=postgres application_name={self.name}", log=log)
        (data / "postmaster.pid").unlink(missing_ok=True)
        harness.start_process([programs / "postgres", "-D", data, "-p", self.port, "-k", self.directory], log,
                              as_owner=True)

    def kill_server(self) -> None:
        """Kills PostgreSQL, but leaves Patroni running."""
        pid = int((self.directory / "data/postmaster.pid").read_text().split()[0])
        if harness.program_of(pid) == "postgres":
            harness.signal_each([pid, *harness.descendants_of(pid)], signal.SIGKILL)


class PatroniCluster:
    """A Patroni leader and a replica, usable in place of a harness.Cluster. With `authority`, the REST API uses TLS.
    `dynamic` is added to Patroni's dynamic configuration."""

    def __init__(self, authority: Authority | None = None, **dynamic):
        self._dynamic = dynamic
        self.authority = authority
        self.directory = harness.make_directory()
        self.servers = [Member(self, "one"), Member(self, "two")]
        self._etcd_port = harness.hold_port()
        self._etcd = None

    @property
    def standbys(self) -> list[Member]:
        return self.servers[1:]

    def __enter__(self):
        clients, peers = f"http://127.0.0.1:{self._etcd_port}", f"http://127.0.0.1:{harness.hold_port()}"
        self._etcd = harness.start_process(
            [f"{BIN}/etcd", "--data-dir", self.directory / "etcd", "--listen-client-urls", clients,
             "--advertise-client-urls", clients, "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
             "--initial-cluster", f"default={peers}"], self.directory / "etcd.log", as_owner=True)
        harness.wait_for_port(self._etcd_port)
        for member in self.servers:
            self._start(member)
        pairs = {"master", "replica"}, {"primary", "replica"}
        harness.wait_until(lambda: {member.role() for member in self.servers} in pairs,
                           "a leader and a replica run", alive=self.servers[0].process)
        return self

    def __exit__(self, *_):
        for member in self.servers:
            if member.process:
                harness.kill_tree(member.process)
            with contextlib.suppress(FileNotFoundError):  # Patroni detaches PostgreSQL from itself
                member.kill_server()
        harness.kill_tree(self._etcd)

    def _start(self, member: Member) -> None:
        member.directory.mkdir()
        member.file.write_text(json.dumps(self._configuration_of(member)))
        if os.geteuid() == 0:
            harness.shutil.chown(member.directory, harness.OWNER, harness.OWNER)
        member.process = harness.start_process([f"{BIN}/patroni", member.file], member.log.path, as_owner=True)

    def add(self, name: str) -> Member:
        """Starts a new replica, and waits until it runs."""
        member = Member(self, name)
        self.servers.append(member)
        self._start(member)
        harness.wait_until(lambda: member.role() == "replica", f"{name} is a replica", alive=member.process)
        return member

    def remove(self, member: Member) -> None:
        """Stops the member's Patroni, which stops PostgreSQL. The member stays listed until its etcd lease ends."""
        member.process.terminate()
        harness.wait_for_end(member.process)
        self.servers.remove(member)

    def pause(self) -> None:
        self.servers[0].ask("/config", {"pause": True})
        harness.wait_until(lambda: all(each.ask("/patroni").get("pause") for each in self.servers), "Patroni pauses")

    def leader(self) -> int:
        return next((number for number, each in enumerate(self.servers) if each.role() in ("master", "primary")), -1)

    def session(self, number: int) -> harness.Session:
        """Opens a direct connection to a server."""
        return self.servers[number].session()

    def _configuration_of(self, member: Member) -> dict:
        """Returns the content of patroni.yml. It is written as JSON, which is valid YAML."""
        api = {"listen": f"127.0.0.1:{member.api_port}", "connect_address": f"127.0.0.1:{member.api_port}",
               "authentication": {"username": "admin", "password": "secret"}}
        if self.authority:
            issued = self.authority.issue(member.name, "IP:127.0.0.1")
            api |= {"certfile": str(issued.certificate), "keyfile": str(issued.key),
                    "cafile": str(self.authority.root)}
        user = {"username": "postgres", "password": "none"}
        return {
            "scope": "team", "name": member.name, "etcd3": {"host": f"127.0.0.1:{self._etcd_port}"}, "restapi": api,
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 3, "primary_start_timeout": 0,
                        "master_start_timeout": 0, "postgresql": {"parameters": {"max_connections": 50}},
                        **self._dynamic},
                "initdb": [{"auth": "trust"}, {"encoding": "UTF8"}, {"locale": "C"}],
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust",
                           "host replication all 127.0.0.1/32 trust"]},
            "postgresql": {
                "listen": f"127.0.0.1:{member.port}", "connect_address": f"127.0.0.1:{member.port}",
                "data_dir": str(member.directory / "data"), "bin_dir": str(harness.find_server_programs()),
                "pgpass": str(member.directory / "pgpass"),
                "authentication": {"superuser": user, "replication": user},
                "parameters": {"unix_socket_directories": str(member.directory), "fsync": "off"}}}
