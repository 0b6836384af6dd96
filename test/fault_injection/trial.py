"""Runs the schedule of one seed, and describes its failure."""

import contextlib
import itertools
import math
import shutil
import signal
import threading
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
from links import Links

from . import checker, messages, schedule
from .administrator import Administrator
from .availability import AvailabilityCheck
from .clients import Clients
from .cluster import Cluster, Server, wait_for
from .connection import ALL_ROWS, Failed, parse_rows
from .events import Events
from .history import Finding, History, Snapshot
from .observer import PrimaryWatch
from .proxies import Proxies, has_parameter

POLL_INTERVAL = 0.3
DEFAULT_MAX_LAG = 1 << 20
SERVER_SETTINGS = {"wal_sender_timeout": "10s", "wal_receiver_timeout": "10s"}
LOG_MESSAGES = 25  # how many of pgtorii's log messages are printed for a failure
TEST_ERROR = "error in the test"


def save_logs(directory: Path, description: str, cluster: Cluster, proxies: Proxies) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "schedule.txt").write_text(description + "\n")
    for proxy in proxies:
        shutil.copy(proxy.gate.output, directory / f"pgtorii{proxy.number}.log")
        shutil.copy(proxy.gate.conf, directory / f"pgpool{proxy.number}.conf")
    for owner in filter(None, (*cluster.servers, cluster.scripts)):
        (directory / owner.log.path.name).write_text(owner.log.since())


def _make_links() -> Links | None:
    try:
        return Links()
    except harness.Skip as reason:
        print(f"No link is cut: {reason}")
        return None


class Trial:
    """One run: a cluster, pgtorii and clients under the random faults of a seed."""

    def __init__(self, seed: int):
        self.seed = seed
        self.findings: list[Finding] = []
        self._layout, self._rounds = schedule.draw(seed)
        self._started = time.time()
        self._notes: list[tuple[float, str]] = []
        self._skipped: list[schedule.Event] = []
        layout = self._layout
        manages_sync = layout.synchronous_mode != "off" and has_parameter("synchronous_mode")
        self._history = History(layout.confirmations > 0, has_parameter("failover_max_lag"),
                                DEFAULT_MAX_LAG if layout.promotion == "auto_promote" else math.inf,
                                is_guarded=layout.is_guarded or not has_parameter("failover_synchronous_guard"),
                                is_provable=layout.replication != "*",
                                may_turn_asynchronous=manages_sync and layout.synchronous_mode == "on",
                                covers_direct_writes=layout.monitor == "postgres")
        self._cluster = Cluster(layout, self._history, SERVER_SETTINGS, _make_links(), manages_sync)
        self._proxies = Proxies()
        self._observer = PrimaryWatch(self._cluster, self._proxies, self._history, self._note)
        self._administrator = Administrator(self._cluster, self._proxies, self._observer, self._history, self._note)
        self._faults_over, self._stopping = threading.Event(), threading.Event()
        self._clients = Clients(self._history, self._stopping, layout.cancels)
        self._availability = AvailabilityCheck(self._cluster, self._proxies, self._administrator, self._note)
        self._events = Events(self._cluster, self._proxies, self._observer, self._administrator, self._clients,
                              self._availability)
        # A process is killed when the thread that started it exits. The threads of a pool last until its shutdown.
        self._threads = ThreadPoolExecutor(64)

    def run(self) -> None:
        try:
            with self._cluster.restarting(lambda server: self._events.restart(schedule.Event(0, "restart"), server)):
                self._run_catching(self._run)
        finally:
            self._faults_over.set()
            self._stopping.set()
            for proxy in self._proxies:
                proxy.stop(signal.SIGKILL)
            self._cluster.close()
            self._threads.shutdown()
        self._history.reports = messages.reports_in(self._proxies.log())
        self.findings = checker.check(self._history)

    def counts(self) -> Counter:
        """Returns statistics of the run, which reveal a run that exercised too little."""
        history, writes = self._history, self._history.acknowledged()
        final = history.final_primary
        return Counter(f"{each.outcome} writes" for each in history.writes) + self._administrator.counts + Counter({
            "events": sum(map(len, self._rounds)), "events skipped": len(self._skipped),
            "changes of primary": sum(old.row.node != new.row.node for old, new in itertools.pairwise(writes)),
            "reported changes": len(history.reports), "reads": len(history.reads),
            "reads from standbys": sum(max(each.rows, key=lambda row: row.time).node != each.node
                                       for each in history.reads if each.rows),
            "lost writes": sum(each.row not in final.rows for each in writes) if final else 0,
            "direct writes": len(history.direct_writes),
            "canceled writes": sum(each.was_canceled for each in history.writes),
            "single failures": len(history.single_failures),
            "single failures survived": sum(each.has_resumed for each in history.single_failures),
            "marker rows": self._observer.markers,
            "script calls": len(self._cluster.scripts.calls()) if self._cluster.scripts else 0})

    def describe(self) -> str:
        def with_timestamp(at: float, text: str) -> str:
            return f"  {at - self._started:6.2f}  {text}"
        notes = self._notes + [(each.time, f"FAILURE, {each.kind}: {each.text}") for each in self.findings]
        for node, writes in itertools.groupby(self._history.acknowledged(), lambda each: each.row.node):
            rows = [each.row for each in writes]
            notes.append((rows[0].time, f"node {node} acknowledges {len(rows)} writes ({rows[0].id} to {rows[-1].id})"
                                        f" until {rows[-1].time - self._started:.2f}"))
        start = time.strftime("%H:%M:%S", time.gmtime(self._started)) + f"{self._started % 1:.3f}"[1:]
        lines = [f"seed {self.seed}: {self._layout}", f"schedule, in seconds after {start} UTC:",
                 *(with_timestamp(*each) for each in sorted(notes)),
                 "log before the first failure, without repetitions:"]
        until = self.findings[0].time + 0.1 if self.findings else math.inf
        log = {f"pgtorii {proxy.number}: {each.level}: {' | '.join(filter(None, (each.text, each.detail, each.hint)))}":
               each.time for proxy in self._proxies for each in messages.parse(proxy.gate.log.since())
               if each.time <= until}
        lines += [with_timestamp(log[text], text) for text in sorted(log, key=log.get)[-LOG_MESSAGES:]]
        return "\n".join(lines)

    def keep_logs(self, directory: Path) -> None:
        save_logs(directory, self.describe(), self._cluster, self._proxies)

    def _run(self) -> None:
        self._cluster.start()
        self._proxies.start(self._cluster, self._history)
        if self._cluster.proxy_manages_sync and not wait_for(self._has_turned_synchronous, harness.WAIT_LIMIT):
            self._history.incidents.append(Finding("does not start", time.time(), "no standby becomes synchronous"))
            return
        tasks = self._clients.tasks([each.gate.port for each in self._proxies])
        tasks.append((self._repeat, self._observer.poll, self._stopping))
        if self._layout.direct_client:
            tasks.append((self._clients.write_directly, lambda: self._observer.primary.port))
        if self._layout.promotion == "by hand":
            tasks.append((self._repeat, self._administrator.fail_over_by_hand, self._faults_over))
        for task in tasks:
            self._threads.submit(self._run_catching, *task)
        if not self._administrator.wait_for_writes(harness.WAIT_LIMIT):
            self._history.incidents.append(Finding("does not start", time.time(), "no write succeeds before any fault"))
            return
        for events in self._rounds:
            self._run_round(events)
        self._faults_over.set()
        self._note("the faults are over")
        has_resumed = self._administrator.restore_service()
        time.sleep(1.5)  # Clients read from the servers that have just returned.
        self._stopping.set()
        self._read_final_rows(has_resumed)
        if self._cluster.scripts:
            self._cluster.scripts.close()
        for proxy in self._proxies:
            proxy.stop(signal.SIGINT)

    def _has_turned_synchronous(self) -> bool:
        return (self._proxies.primary() is not None and "server" in self._cluster.primary.synchronous_standby_names()
                and not self._proxies.open_events())

    def _run_round(self, events: list[schedule.Event]) -> None:
        for proxy in self._proxies:
            proxy.start()
        if events[0].kind != "repair":  # Faults prove more when there are writes to lose.
            self._administrator.wait_for_writes(1 + len(self._proxies))
        primary = self._observer.primary
        others = [each for each in self._cluster.servers if each is not primary]
        roles = {"primary": primary, **{f"standby {number}": each for number, each in enumerate(others, start=1)}}
        single = next((each for each in events if each.is_single), None)
        with (self._availability.checking_round(single, roles.get(single.target), primary) if single
              else contextlib.nullcontext()):
            for future in [self._threads.submit(self._run_catching, self._run_event, each, roles) for each in events]:
                future.result()

    def _run_event(self, event: schedule.Event, roles: dict[str, Server]) -> None:
        time.sleep(event.at)
        server = self._observer.primary if event.target == "current primary" else roles.get(event.target)
        where = f"node {server.node}: " if server else ""
        self._note(f"{where}{event}")
        try:
            getattr(self._events, event.kind)(event, server)
        except Failed as reason:
            self._skipped.append(event)
            self._note(f"{where}{event.kind} is skipped: {reason}")
        else:
            if event.seconds and event.option != "stays down":
                self._note(f"{where}end of {event.kind}")

    def _read_final_rows(self, has_resumed: bool) -> None:
        primary, sent = self._history.acknowledged()[-1].row.node, time.time()
        for server in self._cluster.servers:
            with contextlib.suppress(Failed):
                rows = parse_rows(server.query(f"SELECT {ALL_ROWS}", timeout=harness.WAIT_LIMIT)[0][0])
                self._history.final_rows[server.node] = rows
                if has_resumed and server.node == primary and not server.is_standby:
                    self._history.final_primary = Snapshot(sent, time.time(), None, primary, rows)

    @staticmethod
    def _repeat(function, until: threading.Event) -> None:
        while not until.wait(POLL_INTERVAL):
            function()

    def _run_catching(self, function, *arguments) -> None:
        try:
            function(*arguments)
        except Exception:
            self._history.incidents.append(Finding(TEST_ERROR, time.time(), traceback.format_exc()))

    def _note(self, text: str) -> None:
        self._notes.append((time.time(), text))
