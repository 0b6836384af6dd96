"""The faults. Each method causes one, waits for its duration, and ends it; it raises Failed if it does not apply."""

import contextlib
import signal
import time

from .administrator import Administrator
from .availability import AvailabilityCheck
from .clients import Clients
from .cluster import LOCAL_COMMIT, WAL_LIMIT_MEGABYTES, Cluster, Server, wait_for
from .connection import Failed
from .observer import PrimaryWatch, write_marker
from .proxies import Proxies
from .schedule import Event


class Events:
    def __init__(self, cluster: Cluster, proxies: Proxies, observer: PrimaryWatch, administrator: Administrator,
                 clients: Clients, availability: AvailabilityCheck):
        self._availability = availability
        self._clients = clients
        self._cluster = cluster
        self._proxies = proxies
        self._observer = observer
        self._administrator = administrator

    def idle(self, event: Event, _) -> None:
        """Pauses the clients, so that neither their errors nor their WAL help pgtorii to detect a failure."""
        self._clients.idle_until = time.monotonic() + event.seconds
        time.sleep(event.seconds)

    def batch(self, event: Event, _) -> None:
        """Runs one long statement that keeps writing WAL."""
        self._clients.run_batch(event.seconds)

    def _keep_fault(self, event: Event) -> None:
        """Waits for the event's duration. If it is the only failure, also waits for writes to resume."""
        time.sleep(event.seconds)
        if event.is_single:
            self._availability.wait_for_recovery()

    # Network links ---------------------------------------------------------------------------------------------------

    def cut_from_proxy(self, event: Event, server: Server) -> None:
        self._cut_network(event, server, [each.gate for each in self._proxies.select(event.option or "all")])

    def cut_from_upstream(self, event: Event, server: Server) -> None:
        self._cut_network(event, server, [self._upstream_of(server)])

    def cut_from_standby(self, event: Event, server: Server) -> None:
        """Cuts a network link that may be needed only after a failover. The option chooses the other standby."""
        others = [each for each in self._cluster.servers if each not in (server, self._observer.primary)]
        if not others:
            raise Failed("there is no other standby")
        self._cut_network(event, server, [others[0 if event.option == "first" else -1]])

    def isolate(self, event: Event, server: Server) -> None:
        self._cut_network(event, server, [*(each.gate for each in self._proxies),
                                          *(each for each in self._cluster.servers if each is not server)])

    def _cut_network(self, event: Event, server: Server, others: list) -> None:
        if not self._cluster.links:
            raise Failed("cutting a link requires root")
        with self._cluster.links.cut(server.party, *(each.party for each in others)):
            self._build_up_lag(event)

    # Servers ---------------------------------------------------------------------------------------------------------

    def kill(self, event: Event, server: Server) -> None:
        server.kill()
        self._keep_fault(event)
        if event.option != "stays down":
            server.boot()

    def destroy(self, _: Event, server: Server) -> None:
        server.is_destroyed = True
        server.kill()

    def freeze(self, event: Event, server: Server) -> None:
        server.freeze()
        self._keep_fault(event)
        server.thaw()

    def freeze_postmaster(self, event: Event, server: Server) -> None:
        """Sessions and replication continue, but new connections get no answer."""
        server.freeze_postmaster()
        self._keep_fault(event)
        server.thaw()

    def restart(self, event: Event, server: Server) -> None:
        self._shut_down(server)
        self._keep_fault(event)
        server.boot()

    def slow_shutdown(self, event: Event, server: Server) -> None:
        """Prolongs a shutdown: a smart one by an open session, a fast one by stalling the checkpointer."""
        is_smart = event.option == "smart"
        with server.connect() if is_smart else self._stalled_process(server, "backend_type = 'checkpointer'"):
            server.process.send_signal(signal.SIGTERM if is_smart else signal.SIGINT)
            time.sleep(event.seconds)
        self._shut_down(server)
        server.boot()

    def fill(self, event: Event, server: Server) -> None:
        """Takes all free connection slots, including those reserved for superusers."""
        deadline = time.monotonic() + event.seconds
        with contextlib.ExitStack() as connections:
            while time.monotonic() < deadline:
                try:
                    connections.enter_context(server.connect())
                except Failed:
                    time.sleep(0.2)

    @staticmethod
    def _shut_down(server: Server) -> None:
        process = server.process
        process.send_signal(signal.SIGINT)
        if not wait_for(lambda: process.poll() is not None, 3):
            server.kill()

    @staticmethod
    @contextlib.contextmanager
    def _stalled_process(server: Server, condition: str):
        pid = server.value(f"SELECT pid FROM pg_stat_activity WHERE {condition}")
        if pid is None:
            raise Failed(f"found no process with {condition}")
        server.signal_child(int(pid), signal.SIGSTOP)
        try:
            yield
        finally:
            server.signal_child(int(pid), signal.SIGCONT)

    # Replication -----------------------------------------------------------------------------------------------------

    def stall_sender(self, event: Event, server: Server) -> None:
        """Stops the standby's WAL sender: the standby remains connected, but receives nothing."""
        with self._stalled_process(self._upstream_of(server), f"application_name = '{server.name}'"):
            self._build_up_lag(event)

    def disconnect(self, event: Event, server: Server) -> None:
        upstream = self._upstream_of(server)
        server.follow(None)
        self._build_up_lag(event)
        if server.is_disconnected:
            with contextlib.suppress(Failed):
                server.follow(upstream)

    def block_replay(self, event: Event, server: Server) -> None:
        if event.option == "pause":
            server.query("SELECT pg_wal_replay_pause()")
            time.sleep(event.seconds)
            wait_for(lambda: not (server.is_running and server.is_standby)
                     or server.value("SELECT pg_wal_replay_resume()") is not None, 20)
            return
        self._upstream_of(server)
        with server.replay_blocked(self._observer.primary):
            time.sleep(event.seconds)

    def break_archive(self, event: Event, server: Server) -> None:
        """Makes archiving fail, so that segments from before the last checkpoint stay unarchived."""
        with self._cluster.archive.broken():
            server.switch_wal(3)
            server.query("CHECKPOINT")
            time.sleep(event.seconds)

    def recycle_wal(self, _: Event, server: Server) -> None:
        """Exceeds max_slot_wal_keep_size, which invalidates every slot that does not advance."""
        server.switch_wal(WAL_LIMIT_MEGABYTES + 3)
        for each in (server, *(other for other in self._cluster.servers if other is not server)):
            with contextlib.suppress(Failed):
                lost = each.query("CHECKPOINT", "SELECT 1 FROM pg_replication_slots WHERE wal_status = 'lost'")
                self._administrator.counts["invalid slots"] += len(lost)
            time.sleep(0.3)  # A standby needs the checkpoint record for its restartpoint.

    def _build_up_lag(self, event: Event) -> None:
        if event.option == "2 MB":
            with contextlib.suppress(Failed):
                self._observer.primary.query(LOCAL_COMMIT,
                                             "SELECT pg_logical_emit_message(true, '', repeat('x', 2 << 20))")
        self._keep_fault(event)

    @staticmethod
    def _upstream_of(server: Server) -> Server:
        if upstream := server.upstream():
            return upstream
        raise Failed("the server does not stream")

    # Commands --------------------------------------------------------------------------------------------------------

    def promote(self, _: Event, server: Server) -> None:
        """Promotes a standby without involving pgtorii."""
        if error := self._administrator.promote(server):
            raise Failed(error)
        if not self._proxies.running() and not self._cluster.layout.cascade:
            with contextlib.suppress(Failed):
                write_marker(server)

    def switchover(self, event: Event, server: Server) -> None:
        """Makes the server the primary. If pgtorii is refusing a failover, the same command overrides that refusal."""
        if server not in self._cluster.backends:
            raise Failed("the server is not a backend")
        if self._cluster.layout.promotion != "by hand":
            self._administrator.command("promote", server, switchover=True)
        elif not self._administrator.promote(server) and not self._administrator.command("promote", server):
            self._administrator.repoint_standbys(server)
        time.sleep(event.seconds)

    def detach(self, event: Event, server: Server) -> None:
        self._administrator.command("detach", server)
        time.sleep(event.seconds)
        self.attach(event, server)

    def attach(self, _: Event, server: Server) -> None:
        self._administrator.command("attach", server)

    def pause_failover(self, event: Event, _) -> None:
        self._administrator.pause_failover(True)
        time.sleep(event.seconds)
        self._administrator.pause_failover(False)

    def repair(self, *_) -> None:
        if self._proxies.primary() is None:
            self._administrator.start_everything()
            wait_for(lambda: self._proxies.primary() is not None, 3)
        self._administrator.repair()

    # pgtorii ---------------------------------------------------------------------------------------------------------

    def kill_proxy(self, event: Event, _) -> None:
        self._restart_proxies(event, signal.SIGKILL)

    def stop_proxy(self, event: Event, _) -> None:
        self._restart_proxies(event, signal.SIGINT)

    def empty_work_dir(self, event: Event, _) -> None:
        """Restarts pgtorii without its state files, if the servers themselves show which one is the primary. No other
        fault overlaps this one."""
        if not self._administrator.wait_for_writes(2) or not self._primary_is_evident():
            raise Failed("the primary could not be identified without the record")
        chosen = self._proxies.select(event.target)
        for proxy in chosen:
            proxy.stop(signal.SIGKILL)
        for proxy in chosen:
            proxy.empty_work_dir()
        if len(chosen) == len(self._proxies):
            self._cluster.history.records_erased.append(time.time())
        for proxy in chosen:
            proxy.start()
        self._administrator.wait_for_writes(20)
        time.sleep(1)

    def _primary_is_evident(self) -> bool:
        primary = self._observer.primary
        others = [each for each in self._cluster.backends if each.is_running and each is not primary]
        standbys = [each for each in others if each.is_standby]
        has_second_primary = len(standbys) < len(others)
        return (self._proxies.primary() == primary.node and self._administrator.scripts_are_idle()
                and all(each.upstream() in (primary, *standbys) for each in standbys)
                and (not has_second_primary or bool(standbys) and self._cluster.layout.monitor != "unprivileged"))

    def _restart_proxies(self, event: Event, how: signal.Signals) -> None:
        chosen = self._proxies.select(event.target)
        for proxy in chosen:
            proxy.stop(how)
        self._keep_fault(event)
        for proxy in chosen:
            proxy.start(event.option)
