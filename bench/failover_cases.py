"""The failures of bench/failover. None is repaired while it is measured."""

import contextlib
import os
import signal
from collections.abc import Callable
from dataclasses import dataclass

import harness
from failover_servers import Cluster, Layout
from failover_targets import Running

SLOW_LINK_KILOBYTES = 200  # per second
BULK_MEGABYTES = 12


@dataclass
class Faults:
    """Injects failures into the running servers, or into the network between them and the proxy."""

    cluster: Cluster
    target: Running
    cleanup: contextlib.ExitStack  # is closed after the measurement

    def switch_over(self) -> None:
        self.target.switch_over()

    def kill_primary(self) -> None:
        self.cluster.nodes[0].kill()

    def kill_standby(self) -> None:
        self.cluster.nodes[1].kill()

    def lose_primary(self) -> None:
        self._lose_host(0)

    def lose_standby(self) -> None:
        self._lose_host(1)

    def cut_proxy_from_primary(self) -> None:
        self.cleanup.enter_context(self.cluster.links.cut(self.cluster.proxy, self.cluster.nodes[0].party))

    def stop_postmaster(self) -> None:
        os.kill(self.cluster.nodes[0].postmaster(), signal.SIGSTOP)

    def fail_data_disk(self) -> None:
        self.cluster.fail_data_disk()

    def block_replay(self) -> None:
        self.cleanup.enter_context(self.cluster.nodes[2].session()).run("BEGIN; TABLE report")
        self.cluster.primary.run("TRUNCATE report")

    def begin_bulk_load(self) -> None:
        cluster = self.cluster
        self.cleanup.enter_context(cluster.links.slowed(SLOW_LINK_KILOBYTES, *(each.party for each in cluster.nodes)))
        self.cleanup.enter_context(cluster.primary.session()).run(
            f"BEGIN; INSERT INTO bulk SELECT repeat('x', 1000) FROM generate_series(1, {BULK_MEGABYTES * 1000})")

    def start_receivewal(self) -> None:
        cluster = self.cluster
        process = harness.start_process(
            [cluster.programs / "pg_receivewal", "-D", harness.make_directory(in_memory=True), "--no-loop",
             "-h", "127.0.0.1", "-p", cluster.primary.port, "-U", "postgres"],
            cluster.directory / "pg_receivewal.log", as_owner=True)
        harness.wait_until(lambda: cluster.primary.one("SELECT count(*) = 3 FROM pg_stat_replication"),
                           "pg_receivewal is connected", alive=process)

    def _lose_host(self, node: int) -> None:
        lost = self.cluster.nodes[node].party
        others = [each for each in self.cluster.parties if each is not lost]
        self.cleanup.enter_context(self.cluster.links.cut(lost, *others))


@dataclass(frozen=True)
class Case:
    """One row of the report: a failure, and the cluster in which it happens."""

    title: str
    fail: Callable[[Faults], None]
    layout: Layout = Layout()
    prepare: Callable[[Faults], None] | None = None  # Called early enough for health checks to see its effect.
    is_silent: bool = False  # The failure closes no connection, so a proxy may notice it only by a timeout.
    has_direct_writer: bool = False


_TWO_SERVERS = Layout(standbys=1, synchronous_standby_names="*")
CASES = {
    "switchover": Case("switchover", Faults.switch_over),
    "asynchronous": Case("primary killed, asynchronous", Faults.kill_primary, Layout(synchronous_standby_names="")),
    "killed": Case("primary killed", Faults.kill_primary),
    "host": Case("primary's host lost", Faults.lose_primary, is_silent=True),
    "cut": Case("proxy cut from the primary", Faults.cut_proxy_from_primary, is_silent=True, has_direct_writer=True),
    "sigstop": Case("postmaster stopped", Faults.stop_postmaster, is_silent=True, has_direct_writer=True),
    "disk": Case("data disk dead", Faults.fail_data_disk, Layout(has_data_disk=True), is_silent=True),
    "two-standby": Case("two servers, standby's host lost", Faults.lose_standby, _TWO_SERVERS, is_silent=True),
    "two-primary": Case("two servers, primary's host lost", Faults.lose_primary, _TWO_SERVERS, is_silent=True),
    "report": Case("primary killed, a query blocks replay", Faults.kill_primary, prepare=Faults.block_replay),
    "cascade": Case("middle of a cascade killed", Faults.kill_standby,
                    Layout(synchronous_standby_names="*", cascade=True)),
    "bulk": Case("primary killed during a bulk load", Faults.kill_primary, prepare=Faults.begin_bulk_load),
    "receivewal": Case("primary killed, pg_receivewal connected", Faults.kill_primary,
                       Layout(synchronous_standby_names="*"), Faults.start_receivewal),
    "retired": Case("primary killed, a retired standby listed", Faults.kill_primary,
                    Layout(synchronous_standby_names="ANY 1 (primary, standby1, standby2, retired)")),
}
