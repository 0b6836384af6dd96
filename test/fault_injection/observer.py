"""Polls what pgtorii shows, and writes marker rows to the servers that it must not read from."""

import contextlib
import time

from .cluster import LOCAL_COMMIT, Cluster, Server
from .connection import Failed
from .history import MARKER, History
from .proxies import Proxies, agreed_primary, is_in_use

SECOND_PRIMARY_REASONS = ("second primary", "false primary")
FOLLOWER_GRACE = 6  # seconds for pgtorii to notice that a standby streams from a second primary


def write_marker(server: Server) -> None:
    """Inserts a row directly. If a client later reads it, pgtorii has used a server that has diverged."""
    server.query(LOCAL_COMMIT, "SET default_transaction_read_only = off", f"INSERT INTO writes VALUES ({MARKER})")


class PrimaryWatch:
    def __init__(self, cluster: Cluster, proxies: Proxies, history: History, note):
        self.primary = cluster.primary  # the last primary that pgtorii showed
        self.markers = 0
        self._cluster = cluster
        self._proxies = proxies
        self._history = history
        self._note = note
        self._excluded_since: dict[int, float] = {}
        self._marked: set[int] = set()  # the postmaster PIDs of the servers that have a marker row

    def poll(self) -> None:
        for proxy in self._proxies:
            proxy.detect_crash()
        writable = [each for each in self._cluster.backends if each.is_running and not each.is_standby]
        views = self._proxies.server_views()
        now, primary = time.time(), agreed_primary(views)
        if primary not in (None, self.primary.node):
            self.primary = self._cluster.servers[primary]
            self._note(f"pgtorii shows node {primary} as the primary")
        for server in writable:
            if not server.is_standby and any(view and view["servers"][server.node]["reason"] in SECOND_PRIMARY_REASONS
                                             for view in views):
                self._history.second_primaries.append((now, server.node))
        self._excluded_since = {each.node: self._excluded_since.get(each.node, now) for each in writable
                                if primary is not None and not any(is_in_use(view, each.node) for view in views)}
        for node, since in self._excluded_since.items():
            if since < now:  # A read that was routed before the first poll has had time to finish.
                self._write_marker_once(self._cluster.servers[node], views, now - since)

    def _write_marker_once(self, server: Server, views: list[dict], excluded_for: float) -> None:
        if server.process.pid in self._marked:
            return
        if excluded_for < FOLLOWER_GRACE or self._cluster.layout.monitor == "unprivileged":
            for other in self._cluster.backends:
                if other.is_standby and any(is_in_use(view, other.node) for view in views):
                    conninfo = other.value("SHOW primary_conninfo")
                    if conninfo is None or str(server.port) in conninfo:
                        return
        with contextlib.suppress(Failed):
            write_marker(server)
            self._marked.add(server.process.pid)
            self.markers += 1
            self._note(f"marker row written directly to node {server.node}")
