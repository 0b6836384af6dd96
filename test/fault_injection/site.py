"""Three hosts that each run a server and a watchdog node, with a second network for the clients."""

import contextlib
import ctypes
import json
import signal
import subprocess

import breakages
import harness
from certificates import Authority
from hosts import HostedCluster, Lan
from test_tls_to_servers import show
from test_watchdog_hosts import PORT, HostedTrio
from test_watchdog_members import fill_disk
from witnesses import SCHEMA, Writers

from .site_schedule import HOSTS, PRIMARY, Faults, Schedule

NAMES = [f"gate{host}" for host in HOSTS]
ADDRESS = "10.8.0.100"
_CLONE_NEWNS = 0x20000


def _mount(*arguments) -> None:
    subprocess.run(["mount", *arguments], check=True)


class Site:
    """It gives this process a mount namespace of its own, so create it before any thread."""

    def __init__(self, schedule: Schedule, resources: contextlib.ExitStack):
        if ctypes.CDLL(None).unshare(_CLONE_NEWNS) != 0:
            raise harness.Skip("no mount namespaces here")
        _mount("--make-rprivate", "/")
        self._lan = Lan(*NAMES, "client")
        self._connect_clients()
        self._hosts_file = harness.make_directory() / "hosts"
        self._set_names(resolve=True)
        _mount("--bind", self._hosts_file, "/etc/hosts")
        self._disks = [harness.make_directory() for _ in HOSTS]
        for each in self._disks:
            _mount("-t", "tmpfs", "-o", "size=64k,mode=777", "none", each)
            resources.callback(subprocess.run, ["umount", "--lazy", each], check=False)
        self.cluster = resources.enter_context(HostedCluster(self._lan, NAMES, wal_sender_timeout="10s",
                                                             wal_receiver_timeout="10s"))
        self.cluster.run(SCHEMA)
        authority = Authority()
        names = [f"DNS:{each}" for each in NAMES]
        self._certificates = {has_expired: authority.issue("db", *names, file=f"db{has_expired}", expired=has_expired)
                              for has_expired in (False, True)}
        for each in self.cluster.servers:
            show(each, self._certificates[False])
        self._faults = Faults()
        self.trio = HostedTrio(
            self._lan, self.cluster, delegate_ip=ADDRESS, if_up_cmd="/sbin/ip addr add $_IP_$/24 dev eth1",
            if_down_cmd="/sbin/ip addr del $_IP_$/24 dev eth1",
            backend_ssl_mode="verify-full", backend_ssl_ca_cert=authority.root, sr_check_period=1, worker_threads=2,
            synchronous_mode=schedule.synchronous_mode, failover_hold_timeout=4, health_check_max_retries=1,
            own=tuple({"work_dir": self._disks[host], "wd_priority": 1 + (host == schedule.first_leader)}
                      for host in HOSTS),
            **{f"backend_hostname{host}": NAMES[host] for host in HOSTS})

    def start_writers(self) -> Writers:
        return Writers(self._lan["client"], ADDRESS, PORT, count=1)

    def set_faults(self, faults: Faults) -> None:
        """Causes these faults, and repairs all others."""
        self._lan.heal()
        for one, other in faults.cuts:
            self._lan.cut(self._lan[NAMES[one]], self._lan[NAMES[other]])
        self._set_names(resolve=not faults.without_names)
        for host in HOSTS:
            self._lan.switch.ip("link", "set", f"{NAMES[host]}-public",
                                "down" if host in faults.without_carrier else "up")
            if host in faults.full_disks:
                fill_disk(self._disks[host])
            else:
                (self._disks[host] / "ballast").unlink(missing_ok=True)
        for host in faults.unverified ^ self._faults.unverified:
            show(self.cluster.servers[host], self._certificates[host in faults.unverified])
        self._faults = faults

    def fail_primary(self, how: str) -> None:
        host, server = self._lan[NAMES[PRIMARY]], self.cluster.servers[PRIMARY]
        if how == "expired certificate":
            show(server, self._certificates[True])
        if how in ("power loss", "isolation"):
            self._lan.cut(host, *(self._lan[each] for each in NAMES if each != host.name))
        if how == "power loss":
            self._lan.switch.ip("link", "set", f"{host.name}-public", "down")
            harness.kill_tree(self.trio.gates[PRIMARY].process)
        if how in ("power loss", "crash"):
            server.stop(signal.SIGKILL)

    def problems(self) -> list[str]:
        """Returns the codes that `pgtorii status` shows on any host."""
        shown = [breakages.status(each, "--json").stdout for each in self.trio.gates]
        return sorted({each["code"] for text in shown
                       for each in (json.loads(text)["problems"] if text else [{"code": "no answer"}])})

    def is_set_up(self) -> bool:
        """Whether both standbys have been recorded as synchronous. Before that, `strict` has no list to keep."""
        line = """synchronous_standby_names of node 0 is 'ANY 1 ("standby1", "standby2")'"""
        return any(line in each.output.read_text() for each in self.trio.gates)

    def promoted_servers(self) -> list[harness.Server]:
        return [each for each in self.cluster.standbys if not each.one("SELECT pg_is_in_recovery()")]

    def _connect_clients(self) -> None:
        commands = ["link add public up type bridge"]
        for name, host in self._lan.hosts.items():
            commands += [f"link add {name}-public type veth peer name eth1 netns {host.path}",
                         f"link set {name}-public master public up"]
        self._lan.switch.ip_batch(commands)
        for host in self._lan.hosts.values():
            host.ip("link", "set", "eth1", "up")
        self._lan["client"].ip("address", "add", "10.8.0.9/24", "dev", "eth1")

    def _set_names(self, resolve: bool) -> None:
        self._hosts_file.write_text("127.0.0.1 localhost\n"
                                    + "".join(f"{self._lan[each].address} {each}\n" for each in NAMES if resolve))
