"""The simulated administrator: PCP commands, promotion by hand, rebuilding standbys, and following hints."""

import contextlib
import itertools
import time
from collections import Counter

import harness
import pcp

from . import messages
from .archive import pending_segments
from .cluster import Cluster, Server, wait_for
from .connection import Failed
from .history import Command, Finding, History
from .observer import PrimaryWatch
from .proxies import STARTUP_GRACE, Proxies, is_in_use

WRITE_TIMEOUT = STARTUP_GRACE + 1  # seconds without a write before the administrator looks for a hint
WAITS_MAX = 7  # this many timeouts without any hint count as an outage
ACTIONS_MAX = 8  # repairs and hints to try before giving up
PCP_LETTERS = {"promote": "J", "attach": "C", "detach": "D"}


class Administrator:
    def __init__(self, cluster: Cluster, proxies: Proxies, observer: PrimaryWatch, history: History, note):
        self.counts: Counter = Counter()
        self._cluster = cluster
        self._proxies = proxies
        self._observer = observer
        self._history = history
        self._note = note
        self._round_robin = itertools.count()
        self._may_be_paused = False

    def command(self, name: str, server: Server, *, switchover: bool = False, is_hinted: bool = False) -> str:
        """Sends a PCP command to the next pgtorii, round-robin. Returns the error, or an empty string."""
        running = self._proxies.running()
        if not running or server not in self._cluster.backends:
            return "not sent"
        proxy = running[next(self._round_robin) % len(running)]
        was_blocked = name == "promote" and self._blocked_hint() is not None
        # Attaching a server that is not in recovery also asks pgtorii to use it as the primary.
        names_primary = name == "attach" and not server.is_standby and server is not self._observer.primary
        command = Command(time.time(), "promote" if names_primary else name, server.node, is_hinted)
        self._history.commands.append(command)
        arguments = (f"{server.node} ", "s" if switchover else "n") if name == "promote" else (str(server.node),)
        try:
            with pcp.Pcp(proxy.gate.pcp_port) as connection:
                letter, texts = connection.log_in().ask(PCP_LETTERS[name], *arguments)
        except (OSError, AssertionError) as failure:
            letter, texts = "", [str(failure)]
        error = "" if texts[:1] == ["CommandComplete"] else " ".join(texts).strip() or "no answer"
        if letter == "E":
            command.refused = time.time()
        if name == "promote":
            self.counts["refused promotion requests" if error else "overrides" if was_blocked else "switchovers"] += 1
        self._note(f"pcp_{name}_node -n {server.node} at pgtorii {proxy.number}: {error or ' '.join(texts)}")
        return error

    def pause_failover(self, pauses: bool) -> None:
        self._may_be_paused |= pauses
        for proxy in self._proxies.running() if self._may_be_paused else ():
            with contextlib.suppress(OSError, AssertionError), pcp.Pcp(proxy.gate.pcp_port) as connection:
                if connection.log_in().ask("U" if pauses else "u")[1][:1] == ["CommandComplete"]:
                    self.counts["pauses"] += pauses
                    self._may_be_paused = pauses
                    return

    def promote(self, server: Server, is_hinted: bool = False) -> str:
        """Runs pg_ctl promote. Returns the error, or an empty string."""
        if not server.is_running or not server.is_standby or self._cluster.has_script_for(server):
            return "the server is not running as a standby"
        self._history.commands.append(Command(time.time(), "pg_ctl promote", server.node, is_hinted))
        self._note(f"pg_ctl promote on node {server.node}")
        process = harness.start_process([self._cluster.programs / "pg_ctl", "promote", "-W", "-D", server.directory],
                                        server.log.path, as_owner=True)
        if harness.wait_for_end(process) != 0:
            return "pg_ctl failed"
        self.counts["promotions by hand"] += 1
        wait_for(lambda: not server.is_standby, 3)
        return ""

    def fail_over_by_hand(self) -> None:
        """Promotes the best standby if pgtorii has no primary because it is down or detached."""
        def is_needed() -> bool:
            old, views = self._observer.primary, self._proxies.server_views()
            return (bool(views) and all(view and not is_in_use(view, view["primary"]) for view in views)
                    and (old.value("SELECT 1") is None or views[0]["servers"][old.node]["reason"] == "detached"))
        if not wait_for(lambda: not is_needed(), 0.7) and (best := self._best_standby()) and not self.promote(best):
            self.repoint_standbys(best)

    def repoint_standbys(self, primary: Server) -> None:
        if wait_for(lambda: self._proxies.primary() == primary.node, 5):
            for server in self._cluster.servers:
                with contextlib.suppress(Failed):
                    server.follow(primary)

    def start_everything(self) -> None:
        for server in self._cluster.servers:
            server.boot()
        for proxy in self._proxies:
            proxy.start()

    def repair(self, keeps_cascade: bool = True) -> None:
        """Rebuilds the servers that do not stream from the primary, and attaches those that are down."""
        wait_for(self.scripts_are_idle, 10)
        node = self._proxies.primary()
        if node is None:
            return
        primary = self._cluster.servers[node]

        def is_stable() -> bool:
            return (self.scripts_are_idle() and self._proxies.primary() == node
                    and primary.value("SELECT pg_is_in_recovery()") == "f")
        others = [each for each in self._cluster.servers if each is not primary]
        for server in others:
            if not server.replicates(primary, keeps_cascade) and is_stable():
                if self._cluster.layout.heals and not server.is_destroyed and self._rejoin(server, primary, is_stable):
                    continue
                self._note(f"rebuilding node {server.node} from node {node}")
                self.counts["rebuilt standbys"] += 1
                with contextlib.suppress(Failed):
                    server.rebuild(primary, is_stable)
                    wait_for(self.scripts_are_idle, 5)  # failover.sh drops the slot of a standby that was stopped.
                    primary.create_slot_for(server)
                    wait_for(server.upstream, 5)
        for server in others:
            if server.upstream() and not all(is_in_use(view, server.node) for view in self._proxies.server_views()):
                self.command("attach", server)

    def scripts_are_idle(self) -> bool:
        return not (self._cluster.scripts and self._cluster.scripts.running())

    def wait_for_writes(self, seconds: float, proxies: int = 0) -> bool:
        """Returns whether every pgtorii, or `proxies` of them, acknowledge a new write within `seconds`."""
        since, count = time.time(), proxies or len(self._proxies)
        return wait_for(lambda: count <= len({each.snapshot.proxy for each in self._history.writes
                                              if each.row and each.row.time > since and not each.was_canceled}),
                        seconds)

    def restore_service(self) -> bool:
        """Starts everything, waits, and then does only what pgtorii asks for. Returns whether writes have resumed."""
        attempts: Counter = Counter()
        waits = 0
        while waits < WAITS_MAX and attempts.total() < ACTIONS_MAX:
            self.start_everything()
            self.pause_failover(False)
            if self.wait_for_writes(WRITE_TIMEOUT):
                return True
            if not any(each.value("SELECT 1") for each in self._cluster.backends):
                waits += 1
                for server in self._cluster.servers:  # Nothing can be expected of pgtorii without any server.
                    server.is_destroyed = False
            elif not self.scripts_are_idle() and wait_for(self.scripts_are_idle, 20):
                waits += 1
            elif self._asks_for_standbys() and attempts["repair"] < 3:
                attempts["repair"] += 1
                self.counts["hints followed"] += 1
                self.repair(keeps_cascade=False)
            elif hint := self._blocked_hint() or self._logged_hint():
                attempts[hint] += 1
                error = self._follow_hint(hint)
                # A single refusal proves nothing: the state may have changed since the hint was read.
                if attempts[hint] >= (2 if error else 3) and not self.wait_for_writes(WRITE_TIMEOUT):
                    return self._give_up("hint does not work", f'"{hint}": {error or "accepted without effect"}')
            else:
                waits += 1
        if self._has_waiting_commits() and not attempts:
            return self._give_up("commits wait without a warning", "the primary lacks synchronous standbys")
        errors = [each.error for each in self._history.writes if each.error]
        return self._give_up("writes do not resume", f"last error: {errors[-1] if errors else 'none'}")

    def _rejoin(self, server: Server, primary: Server, is_stable) -> bool:
        """Runs `pgtorii rejoin` on the server. Returns whether it streams from the primary afterwards."""
        server.kill()
        archive, pending = self._cluster.archive, pending_segments(server.directory)
        outcome = server.run_rejoin([each.gate for each in self._proxies], "--allow-basebackup", "--discard-newer",
                                    f"--application-name={server.name}")
        self._note(f"pgtorii rejoin on node {server.node}: status {outcome.status} {' '.join(outcome.actions)}")
        self.counts.update(f"rejoins by {each}" for each in outcome.actions)
        if outcome.status == 0:
            self.counts["segments pending at a rejoin"] += len(pending)
            if archive and (gaps := archive.gaps(pending, server.directory, primary.directory)):
                self._history.incidents.append(Finding("gap in the archive", time.time(),
                                                       f"the rejoin of node {server.node} dropped {' '.join(gaps)}"))
            server.boot()
            if outcome.actions == ["nothing"]:  # The server may be a cascading standby.
                return wait_for(lambda: server.replicates(primary, False), 2)
            if wait_for(lambda: server.replicates(primary, False), 30):
                return True
        if outcome.status != 2 and is_stable():
            self._history.incidents.append(Finding("rejoin fails", time.time(), f"node {server.node}: {outcome.text}"))
        return False

    def _give_up(self, kind: str, text: str) -> bool:
        shown = [[each["reason"] or each["role"] for each in view.get("servers", ())]
                 for view in self._proxies.server_views()]
        self._history.incidents.append(Finding(kind, time.time(), f"{text}; pgtorii shows {shown}"))
        return False

    def _follow_hint(self, hint: str) -> str:
        self._note(f"following the hint: {hint}")
        self.counts["hints followed"] += 1
        name, node = messages.command_in(hint)
        server = self._best_standby() if node is None else self._cluster.servers[node]
        if server is None:
            return "there is no standby"
        if name == "pg_ctl promote":
            error = self.promote(server, is_hinted=True)
        else:
            error = self.command(name, server, is_hinted=True)
        if not error and name.endswith("promote") and self._cluster.layout.promotion == "by hand":
            self.repoint_standbys(server)
        return error

    def _blocked_hint(self) -> str | None:
        """Returns the hint of the latest blocked failover that names a command, or None."""
        return next((each["hint"] for each in reversed(self._proxies.open_events())
                     if each["outcome"] == "blocked" and messages.command_in(each.get("hint") or "")), None)

    def _logged_hint(self) -> str | None:
        """Returns the latest warning's hint that names a command, unless a write or a new primary has made it
        obsolete."""
        log = self._proxies.log(current_processes=True)
        progress = [*(each.row for each in self._history.acknowledged()), *messages.reports_in(log)]
        since = max((each.time for each in progress), default=0)
        return next((each.hint for each in reversed(log)
                     if each.level == "WARNING" and each.time >= since and messages.command_in(each.hint)), None)

    def _has_waiting_commits(self) -> bool:
        return bool(self._observer.primary.value("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))

    def _asks_for_standbys(self) -> bool:
        """Whether pgtorii has warned that commits wait for synchronous standbys."""
        if not self._history.expects_reports:  # A release that logs no change of the primary lacks the warning below.
            return self._has_waiting_commits()
        text = f"commits on node {self._proxies.primary()} wait for synchronous standbys"
        return any(each.level == "WARNING" and text in each.text for each in self._proxies.log(current_processes=True))

    def _best_standby(self) -> Server | None:
        sql = ("SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0' "
               "WHERE pg_is_in_recovery()")
        positions = {each: int(lsn) for each in self._cluster.backends if (lsn := each.value(sql))}
        return max(positions, key=positions.get, default=None)
