"""The PostgreSQL servers of bench/failover. They are the same for every proxy that is compared."""

import ctypes
import fcntl
import importlib
import os
import shutil
import signal
import struct
import subprocess
from dataclasses import dataclass
from typing import Any

import harness

links: Any = importlib.import_module("links")

DETECTION = 20  # seconds until a silent server counts as failed; the lowest ttl that Patroni documents
POSTGRESQL_SETTINGS = {"log_statement": "none", "log_line_prefix": "%m %p ", "wal_log_hints": "on",
                       "wal_init_zero": "off", "dynamic_shared_memory_type": "sysv", "max_standby_streaming_delay": -1,
                       "wal_retrieve_retry_interval": "500ms", "wal_sender_timeout": f"{DETECTION}s",
                       "wal_receiver_timeout": f"{DETECTION}s"}
_CLONE_NEWNS, _CLONE_NEWIPC = 0x20000, 0x8000000
_PR_SET_CHILD_SUBREAPER = 36
_EXT4_IOC_SHUTDOWN, _EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2


@dataclass(frozen=True)
class Layout:
    """The replication topology and storage of a cluster."""

    standbys: int = 2
    synchronous_standby_names: str = "ANY 1 (primary, standby1, standby2)"  # unless the proxy or Patroni sets it
    cascade: bool = False  # standby2 streams from standby1
    has_data_disk: bool = False  # The primary's data directory, without pg_wal, is on a file system of its own.


def isolate_process() -> None:
    """Mounts and shared memory end with this process, and daemons remain its descendants."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(_CLONE_NEWNS | _CLONE_NEWIPC) or libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "could not create namespaces")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


class Server(harness.Server):
    def __init__(self, cluster: "Cluster", name: str):
        super().__init__(cluster, name)
        self.party = cluster.links.party(self.port)
        self.killed_marker = cluster.directory / f"{name}.killed"

    def launch(self) -> None:
        self.process = harness.start_process(
            [*self.party.launcher(as_owner=True), self.cluster.programs / "postgres", "-D", self.directory,
             "-p", self.port, "-k", self.cluster.directory], self.log.path, as_owner=False)

    def postmaster(self) -> int:
        assert self.process and self.process.poll() is None, f"{self.name} has stopped before the failure"
        return self.process.pid

    def kill(self) -> None:
        """Kills the server permanently: even Patroni cannot restart it."""
        self.postmaster()
        self.killed_marker.touch()
        self.stop(signal.SIGKILL)


class Cluster(harness.Cluster):
    """Servers whose network connections can be cut. Call start() once, and close() even if that fails."""

    def __init__(self, layout: Layout):
        self.layout = layout
        self.links = links.Links()
        self.proxy = self.links.party()
        self.parties = [self.proxy]
        self.nodes: list[Server] = []
        self._disk = harness.make_directory(in_memory=True)

    def start(self) -> None:
        super().__init__(self.layout.standbys)
        self.run("CREATE TABLE writes (id int); CREATE TABLE report (); CREATE TABLE bulk (filler text)")

    def close(self) -> None:
        """Kills the servers, the proxy and everything else that this process has started."""
        def kill_descendants() -> bool:
            pids = [each for each in harness.descendants_of(os.getpid()) if harness.state_of(each) not in ("Z", "")]
            harness.signal_each(pids, signal.SIGKILL)
            return not pids
        harness.wait_until(kill_descendants, "all programs have ended")
        if self.layout.has_data_disk:
            subprocess.run(["umount", "--lazy", self._disk], check=False)

    def make_server(self, name: str) -> Server:
        server = Server(self, name)
        self.nodes.append(server)
        self.parties.append(server.party)
        return server

    def set_synchronous_standby_names(self) -> None:
        for server in self.nodes:
            with (server.directory / "postgresql.conf").open("a") as file:
                file.write(f"synchronous_standby_names = '{self.layout.synchronous_standby_names}'\n")
            server.run("SELECT pg_reload_conf()")

    def fail_data_disk(self) -> None:
        """Shuts down the primary's file system, so that every later access fails with EIO."""
        assert self._disk.is_mount()
        descriptor = os.open(self._disk, os.O_RDONLY)
        fcntl.ioctl(descriptor, _EXT4_IOC_SHUTDOWN, struct.pack("I", _EXT4_GOING_FLAGS_NOLOGFLUSH))
        os.close(descriptor)

    def _make(self, server: harness.Server) -> None:
        is_on_disk = self.layout.has_data_disk and server is self.primary
        if is_on_disk:
            image = self.directory / "disk"
            subprocess.run(["mkfs.ext4", "-q", image, "200M"], check=True, capture_output=True)
            subprocess.run(["mount", "-o", "loop", image, self._disk], check=True)
            server.directory = self._disk / "data"
        super()._make(server)
        if is_on_disk:
            harness.copy_tree(server.directory / "pg_wal", self.directory / "wal")
            shutil.rmtree(server.directory / "pg_wal")
            (server.directory / "pg_wal").symlink_to(self.directory / "wal")
        with (server.directory / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in POSTGRESQL_SETTINGS.items())
        if self.layout.cascade and server is self.nodes[2]:
            path = server.directory / "postgresql.auto.conf"
            path.write_text(path.read_text().replace(f"port={self.primary.port}", f"port={self.nodes[1].port}"))
