"""One pgtorii or a watchdog of three: starting and stopping them, and reading what they show."""

import contextlib
import functools
import http.client
import json
import re
import shutil
import signal
import subprocess
import threading
import time
from types import SimpleNamespace

import harness
import pcp
import web
from gate import SANITIZER_REPORT, Gate
from links import Links
from test_watchdog import Trio

from . import messages
from .cluster import Cluster
from .history import Finding, History

STARTUP_GRACE = 5
SETTINGS = {
    "health_check_timeout": 2, "connect_timeout": 1000, "failover_hold_timeout": 4, "auto_failback_interval": 1,
    "statement_level_load_balance": "on", "worker_threads": 2, "log_line_prefix": messages.PREFIX,
    "environment": {"TZ": "UTC"}}


@functools.cache
def has_parameter(name: str) -> bool:
    sample = subprocess.check_output([Gate.program, "--print-sample-config"], text=True, timeout=harness.WAIT_LIMIT)
    return bool(re.search(rf"\b{name} *=", sample))


class PartitionableProxy(Gate):
    """A pgtorii whose network connections to the servers can be cut."""

    def __init__(self, cluster, links: Links | None, **settings):
        self.party = links and links.party()
        super().__init__(cluster, **settings)

    def launcher(self) -> list:
        return [*(self.party.launcher(as_owner=False) if self.party else ()), self.program]


class _PartitionableWatchdog(Trio):
    def make_proxy(self, number: int, cluster, **settings) -> Gate:
        return PartitionableProxy(cluster, **settings)


class Proxy:
    def __init__(self, number: int, gate: Gate, work_dir, history: History):
        self.number = number
        self.gate = gate
        self.is_running = True
        self.log_mark = 0  # where the log of the current process begins
        self._work_dir = work_dir
        self._history = history
        self._arguments = gate.arguments
        self._lock = threading.RLock()

    def start(self, option: str = "") -> None:
        with self._lock:
            self.detect_crash()
            if self.is_running:
                return
            self.gate.arguments = [*self._arguments, *option.split()]
            self.log_mark = self.gate.log.mark()
            self.is_running = True
            try:
                self.gate.start(waits=False)
            except AssertionError as error:
                self._record_incident("does not start", str(error))

    def stop(self, how: signal.Signals) -> None:
        """Signals only pgtorii itself; its scripts continue."""
        with self._lock:
            self.detect_crash()
            if not self.is_running:
                return
            self.is_running = False
            self.gate.process.send_signal(how)
            try:
                code = harness.wait_for_end(self.gate.process)
            except AssertionError as error:
                self._record_incident("does not stop", str(error))
                return
            if code not in (0, -signal.SIGKILL) or SANITIZER_REPORT.search(self.gate.log.since(self.log_mark)):
                self._record_crash()

    def detect_crash(self) -> None:
        with self._lock:
            if self.is_running and self.gate.process.poll() is not None:
                self.is_running = False
                self._record_crash()

    def empty_work_dir(self) -> None:
        shutil.rmtree(self._work_dir)
        self._work_dir.mkdir()

    def check(self) -> str:
        """Returns the output of `pgtorii check`. It runs in a new process session for its own share of the CPU, because
        connect_timeout is short."""
        return subprocess.run([Gate.program, "check", "-f", self.gate.conf, *self._arguments], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=harness.WAIT_LIMIT, check=False,
                              start_new_session=True).stdout

    def get(self, path: str) -> dict:
        """The answer of the REST API; empty if there is none."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.gate.rest_port, timeout=3)) as connection:
            try:
                connection.request("GET", path, headers={"Authorization": web.USER})
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else {}
            except (OSError, http.client.HTTPException):
                return {}

    def _record_crash(self) -> None:
        lines = self.gate.log.since(self.log_mark).splitlines()
        cause = next((line for line in lines if "assertion" in line or SANITIZER_REPORT.search(line)), "")
        self._record_incident("crash", f"exit status {self.gate.process.returncode} {cause}")

    def _record_incident(self, kind: str, text: str) -> None:
        self._history.incidents.append(Finding(kind, time.time(), f"pgtorii {self.number}: {text}"))


class Proxies(list[Proxy]):
    def start(self, cluster: Cluster, history: History) -> None:
        layout = cluster.layout
        backends = SimpleNamespace(servers=cluster.backends, standbys=cluster.backends[1:])
        settings = {**SETTINGS, **layout.settings, "weights": (1,) * layout.backends, "links": cluster.links,
                    "auto_promote": "on" if layout.promotion == "auto_promote" else "off",
                    "sr_check_user": layout.monitor, "health_check_user": layout.monitor}
        if has_parameter("failover_startup_grace"):
            settings["failover_startup_grace"] = STARTUP_GRACE
        if has_parameter("failover_synchronous_guard"):
            settings["failover_synchronous_guard"] = layout.guard
        if cluster.proxy_manages_sync:
            settings |= {"synchronous_mode": layout.synchronous_mode, "synchronous_node_count": layout.confirmations}
        if not layout.names_primary:
            settings["backend_application_name0"] = None
        if layout.heals:
            settings.setdefault("restart_command", cluster.restart_command)
        own = tuple({"work_dir": harness.make_directory(in_memory=True)} for _ in range(layout.proxies))
        for each in own if cluster.scripts else ():
            each |= cluster.scripts.settings() | {f"backend_data_directory{layout.backends}": None}
            if layout.promotion == "failover script":
                del each["follow_primary_command"]
        if layout.proxies == 1:
            gates = [PartitionableProxy(backends, waits=False, files={"pcp.conf": pcp.CONF}, **settings, **own[0])]
        else:
            gates = _PartitionableWatchdog(backends, own=own, **settings).gates
        self.extend(Proxy(number, gate, own[number]["work_dir"], history) for number, gate in enumerate(gates))

    def running(self) -> list[Proxy]:
        return [each for each in self if each.is_running]

    def select(self, target: str) -> list[Proxy]:
        """Returns the watchdog nodes that `target` names: "all", "leader" or "follower"."""
        if target == "all" or len(self) == 1:
            return list(self)
        leaders = (each.get("/api/watchdog").get("leader") for each in self.running())
        leader = next((each for each in leaders if each is not None), 0)
        return [self[(leader + (target == "follower")) % len(self)]]

    def server_views(self) -> list[dict]:
        """Returns the server list that each running pgtorii shows."""
        return [each.get("/api/servers") for each in self.running()]

    def primary(self) -> int | None:
        return agreed_primary(self.server_views())

    def open_events(self) -> list[dict]:
        return [event for proxy in self.running() for event in proxy.get("/api/events").get("events", ())
                if event["outcome"] in ("blocked", "in progress")]

    def log(self, current_processes: bool = False) -> list[messages.Message]:
        logs = (each.gate.log.since(each.log_mark if current_processes else 0) for each in self)
        return sorted((message for log in logs for message in messages.parse(log)), key=lambda each: each.time)


def is_in_use(view: dict, node: int) -> bool:
    return any(each["id"] == node and each["status"] in ("up", "waiting") for each in view.get("servers", ()))


def agreed_primary(views: list[dict]) -> int | None:
    """Returns the node that all views show as the primary and as up, or None."""
    nodes = {view.get("primary") for view in views}
    node = nodes.pop() if len(nodes) == 1 else None
    return node if all(is_in_use(view, node) for view in views) else None
