"""Hosts on a private network that run real PostgreSQL servers and pgtorii. Network links can be cut or delayed.

A host is a network namespace. It exists only while this process has it open or another process runs in it, so nothing
is left behind, however the tests end.
"""

import contextlib
import ctypes
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import harness
from gate import Gate
from harness import Skip

NETWORK = "10.7.0"
_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _call_libc(function, *arguments: int) -> None:
    if function(*arguments) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))


def _open_current_namespace() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


class Host:
    """A network namespace. It has only a loopback interface until a Lan connects it."""

    def __init__(self, name: str = "host"):
        self.name = name
        self.address = ""  # the IPv4 address, once a Lan has connected the host
        original = _open_current_namespace()
        try:
            _call_libc(_libc.unshare, _CLONE_NEWNET)
            self._namespace = _open_current_namespace()
            _call_libc(_libc.setns, original, _CLONE_NEWNET)
        except OSError as failure:
            raise Skip(f"no network namespaces here: {failure.strerror}") from failure
        finally:
            os.close(original)
        self.ip("link", "set", "lo", "up")

    def __repr__(self):
        return f"<{self.name} {self.address}>"

    def close(self) -> None:
        os.close(self._namespace)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Moves this thread to the host for the block. Sockets and processes that it creates stay on the host."""
        original = _open_current_namespace()
        _call_libc(_libc.setns, self._namespace, _CLONE_NEWNET)
        try:
            yield
        finally:
            _call_libc(_libc.setns, original, _CLONE_NEWNET)
            os.close(original)

    def enter(self) -> None:
        """Moves this thread to the host permanently."""
        _call_libc(_libc.setns, self._namespace, _CLONE_NEWNET)

    @property
    def path(self) -> str:
        """The path of the network namespace, as an argument for `ip`."""
        return f"/proc/{os.getpid()}/fd/{self._namespace}"

    def run(self, *command: str | Path, text: str | None = None) -> str:
        """Runs a program on the host with `text` as its input, asserts success, and returns the output."""
        with self.entered():
            done = subprocess.run(command, capture_output=True, text=True, input=text)
        assert done.returncode == 0, f"{' '.join(map(str, command))}: {done.stderr}"
        return done.stdout

    def ip(self, *arguments: str) -> list:
        """Runs `ip`, and returns its parsed JSON output."""
        return json.loads(self.run("ip", "-json", *arguments) or "[]")

    def ip_batch(self, commands: list[str]) -> None:
        """Runs `ip` once, for many commands."""
        self.run("ip", "-batch", "-", text="\n".join(commands))

    def has(self, address: str) -> bool:
        return any(each.get("local") == address for device in self.ip("address", "show", "dev", "eth0")
                   for each in device["addr_info"])

    def mac(self) -> str:
        return self.ip("link", "show", "dev", "eth0")[0]["address"]

    def cached_mac(self, address: str) -> str:
        """Returns the MAC address that this host's neighbor cache has for an IP address."""
        return next(each.get("lladdr") for each in self.ip("neighbour", "show", "dev", "eth0")
                    if each["dst"] == address)


class Lan:
    """A bridge with named hosts. Each host has the interface eth0, and the host `switch` sees all traffic."""

    def __init__(self, *names: str):
        self.switch = Host("switch")
        self.hosts: dict[str, Host] = {}
        self._delay_processes: dict[str, list[subprocess.Popen]] = {}  # the processes that delay each host's packets
        self._stdin_pipe: tuple[int, ...] = ()  # both ends of the pipe that is the vde programs' standard input
        try:
            self.switch.ip("link", "add", "name", "lan", "type", "bridge")
            self.switch.run("nft", "add table bridge cuts; "
                            "add chain bridge cuts forward { type filter hook forward priority 0; }")
        except (OSError, AssertionError) as failure:
            raise Skip(f"no bridge with nftables here: {failure}") from failure
        cables = ["link set lan up"]
        for number, name in enumerate(names, 1):
            host = self.hosts[name] = Host(name)
            host.address = f"{NETWORK}.{number}"
            cables += [f"link add {name} type veth peer name eth0 netns {host.path}", f"link set {name} master lan up"]
        self.switch.ip_batch(cables)
        for number, host in enumerate(self.hosts.values(), 1):
            host.ip_batch([f"address add {host.address}/24 dev eth0", f"address add fd07::{number}/64 dev eth0 nodad",
                           "link set eth0 up"])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self) -> None:
        self.heal()
        for each in self._stdin_pipe:
            os.close(each)
        for host in (self.switch, *self.hosts.values()):
            host.close()

    def __getitem__(self, name: str) -> Host:
        return self.hosts[name]

    def cut(self, one: Host, *others: Host) -> None:
        """Silently drops all packets between one host and the others."""
        for other in others:
            for near, far in ((one, other), (other, one)):
                self.switch.run("nft", f"add rule bridge cuts forward iifname {near.name} oifname {far.name} drop")

    def slow(self, host: Host, milliseconds: int, spread: int) -> None:
        """Delays each packet of this host, by routing its link through vde's wirefilter."""
        if not shutil.which("wirefilter"):
            raise Skip("no wirefilter here; .packages names it")
        directory = harness.make_directory()
        near, far, old, cable = f"{host.name}-near", host.name, f"{host.name}-old", f"{host.name}-cable"
        self.switch.ip_batch([f"link set {host.name} down", f"link set {host.name} nomaster name {old}",
                              f"link add {cable} type bridge"])
        processes = self._delay_processes[host.name] = []
        with self.switch.entered():
            for tap in (near, far):
                processes.append(self._run_vde(directory, "vde_switch", "-s", directory / tap, "-tap", tap))
            harness.wait_until(lambda: all((directory / tap / "ctl").exists() for tap in (near, far)),
                               "both ends of the cable are there", alive=processes[-1])
            processes.append(self._run_vde(directory, "wirefilter", "-v", f"{directory / near}:{directory / far}", "-N",
                                           "-d", f"{milliseconds}+{spread}"))
        self.switch.ip_batch([f"link set {old} master {cable} up", f"link set {near} master {cable} up",
                              f"link set {far} master lan up", f"link set {cable} up"])

    def heal(self) -> None:
        """Ends all cuts and delays."""
        self.switch.run("nft", "flush chain bridge cuts forward")
        for name, processes in self._delay_processes.items():
            for process in processes:
                harness.kill_tree(process)  # this also removes its tap device
            self.switch.ip_batch([f"link delete {name}-cable", f"link set {name}-old down",
                                  f"link set {name}-old name {name} master lan up"])
        self._delay_processes.clear()

    def _run_vde(self, directory: Path, *command: str | Path) -> subprocess.Popen:
        """Starts a vde program with a pipe as standard input, because it exits at end of input."""
        if not self._stdin_pipe:
            self._stdin_pipe = os.pipe()
        script = f'exec "$@" <&{self._stdin_pipe[0]}'
        return harness.start_process(["bash", "-c", script, "-", *command], directory / "log", as_owner=False,
                                     descriptors=(self._stdin_pipe[0],))


class HostedServer(harness.Server):
    """A PostgreSQL server on a host. The harness uses its Unix socket, which partitions do not affect."""

    host: Host

    @property
    def address(self) -> str:
        return self.host.address

    def launch(self) -> None:
        with self.host.entered():
            super().launch()

    def rejoin(self, primary: harness.Server) -> None:
        with self.host.entered():
            super().rejoin(primary)

    def parameters(self, **changes) -> dict:
        return super().parameters(**{"host": str(self.cluster.directory), **changes})


class HostedCluster(harness.Cluster):
    """A primary and standbys on the named hosts. Closing the cluster also closes the network."""

    def __init__(self, lan: Lan, names: list[str], **settings: str):
        self.lan = lan
        self._names = names
        self._server_settings = {"listen_addresses": "*", **settings}
        super().__init__(len(names) - 1)

    def close(self) -> None:
        super().close()
        self.lan.close()

    def make_server(self, name: str) -> HostedServer:
        server = HostedServer(self, name)
        server.host = self.lan[self._names[0 if name == "primary" else int(name.removeprefix("standby"))]]
        return server

    def _make(self, server: harness.Server) -> None:
        super()._make(server)
        with (server.directory / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in self._server_settings.items())
        with (server.directory / "pg_hba.conf").open("a") as file:
            file.writelines(f"host {name} all {NETWORK}.0/24 trust\n" for name in ("all", "replication"))


class HostedProxy(Gate):
    """A pgtorii that runs in the network namespace of a host."""

    def __init__(self, host: Host, cluster: harness.Cluster, **settings):
        self.host = host
        super().__init__(cluster, **{"listen_addresses": "*", **settings})

    def entered(self) -> contextlib.AbstractContextManager:
        return self.host.entered()
