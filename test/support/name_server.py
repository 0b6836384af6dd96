"""Debian's dnsmasq as the only name server, in network and mount namespaces of the test's own. Needs root."""

import contextlib
import signal
import socket
from collections.abc import Iterator

import harness
from hosts import Host
from mounts import mounted


class NameServer:
    """Answers for the domain "test". The name "empty.test" exists, but has no address."""

    def __init__(self):
        self.directory = harness.make_directory()
        self.log = harness.LogFile(self.directory / "dnsmasq.log")
        self._hosts = self.directory / "hosts"
        self._hosts.touch()
        self.process = harness.start_process(
            ["/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--log-queries",
             "--listen-address=127.0.0.1", "--bind-interfaces", "--local=/test/", "--txt-record=empty.test,none",
             f"--addn-hosts={self._hosts}"], self.log.path, as_owner=False)
        self.log.wait_for("read .*hosts", alive=self.process)

    def publish(self, name: str, *addresses: str) -> None:
        """Replaces all address records, and returns when they are served."""
        def resolved_addresses() -> set[str]:
            try:
                return {each[4][0] for each in socket.getaddrinfo(name, None)}
            except socket.gaierror:
                return set()

        self._hosts.write_text("".join(f"{each} {name}\n" for each in addresses))
        self.process.send_signal(signal.SIGHUP)
        harness.wait_until(lambda: resolved_addresses() == set(addresses), f"{name} has its addresses",
                           alive=self.process)

    def wait_for_queries(self, name: str, count: int) -> None:
        mark = self.log.mark()
        harness.wait_until(lambda: self.log.since(mark).count(f"query[A] {name} ") >= count, f"{name} is asked for")


@contextlib.contextmanager
def name_server() -> Iterator[NameServer]:
    """Inside the block, this thread and the programs that it starts use the new name server."""
    with contextlib.closing(Host()) as host, host.entered():
        names = NameServer()
        resolver = names.directory / "resolv.conf"
        resolver.write_text("nameserver 127.0.0.1\nsearch test\noptions timeout:1 attempts:1\n")
        try:
            with mounted("/etc/resolv.conf", "--bind", resolver):
                yield names
        finally:
            harness.kill_tree(names.process)
