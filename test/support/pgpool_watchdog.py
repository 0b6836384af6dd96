"""Three nodes of Debian's Pgpool-II with its own watchdog, for comparisons with three pgtorii nodes."""

import contextlib
import signal
from pathlib import Path

import harness
import pgpool
from hosts import HostedProxy
from test_watchdog_hosts import ADDRESS, HostedTrio


class PgpoolOnHost(HostedProxy):
    """Pgpool-II in place of pgtorii, with the same pgpool.conf: it ignores unknown parameters. start() does not wait
    for its startup, which takes 12 s."""

    program = Path(pgpool.Pgpool.program() or "pgpool")

    def _defaults(self, weights: tuple) -> dict:
        """Adds parameters under their names in Debian's version 4.3."""
        return {**super()._defaults(weights), "socket_dir": self.directory, "wd_ipc_socket_dir": self.directory,
                "logdir": self.directory, "delegate_IP": ADDRESS}

    def start(self, *, waits: bool | None = None) -> None:
        with self.entered():
            self.process = harness.start_process([self.program, "-n", "-D", "-f", self.conf, *self.arguments],
                                                 self.output, as_owner=False)


class PgpoolTrio(HostedTrio):
    def address_settings(self, number: int) -> dict:
        return {**super().address_settings(number), f"heartbeat_hostname{number}": self.hosts[number].address,
                f"heartbeat_port{number}": 9694}

    def make_proxy(self, number: int, cluster: harness.Cluster, **settings) -> HostedProxy:
        return PgpoolOnHost(self.hosts[number], cluster, **settings)

    def __exit__(self, *_):
        """Shuts the nodes down cleanly, so that they free their shared memory."""
        running = self.alive()
        for gate in running:
            harness.signal_each([gate.process.pid], signal.SIGINT)
        for gate in running:
            with contextlib.suppress(AssertionError):  # wait_for_end() has killed the process
                harness.wait_for_end(gate.process, 30)

    def wait_for_leader(self, among: list | None = None) -> HostedProxy:
        """Waits until the life check runs on all nodes, and returns the node with the virtual IP."""
        for gate in among or self.alive():
            gate.log.wait_for("watchdog: lifecheck started", alive=gate.process)
        return harness.wait_until(lambda: next((gate for gate in self.gates if gate.host.has(ADDRESS)), None),
                                  "a host has the address")
