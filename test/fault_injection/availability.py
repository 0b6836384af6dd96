"""Checks that writes resume while a single failure of an otherwise healthy cluster lasts."""

import contextlib
import re
import time

from . import checker
from .administrator import Administrator
from .cluster import LOCAL_COMMIT, Cluster, Server, wait_for
from .connection import Failed
from .history import SingleFailure
from .proxies import Proxies, is_in_use
from .schedule import Event

OUTAGE_LIMIT = 40  # seconds, which also suffice on a busy machine
EXCUSED_LIMIT = 2  # seconds to wait if the configuration permits an outage
HEALTH_LIMIT = 8  # seconds to wait for a healthy cluster before the failure
# A standby whose WAL ends at a segment boundary, inside a record, asks the new primary for the next segment. PostgreSQL
# logs the first message until that segment exists, and then crashes with the second.
INCOMPLETE_RECORD_ERROR = re.compile(r'00000 is ahead of the WAL flush position|PANIC:  could not open file "pg_wal/')


class AvailabilityCheck:
    def __init__(self, cluster: Cluster, proxies: Proxies, administrator: Administrator, note):
        self._cluster = cluster
        self._proxies = proxies
        self._administrator = administrator
        self._note = note
        self._failure: SingleFailure | None = None
        self._survivors: list[Server] = []  # the backends that can still replay WAL
        self._log_marks: dict[int, int] = {}  # by node: the end of its log before the failure

    @contextlib.contextmanager
    def checking_round(self, event: Event, failing: Server | None, primary: Server):
        """Checks availability during the event's round, provided that the cluster is healthy beforehand."""
        with contextlib.ExitStack() as stack:
            try:
                if not wait_for(lambda: self._is_healthy(primary), HEALTH_LIMIT):
                    raise Failed("the cluster is not healthy")
                slow = [each for each in self._cluster.backends if each is not primary][-1] if event.handicap else None
                if slow:
                    stack.enter_context(slow.replay_blocked(primary) if event.handicap == "report"
                                        else slow.replay_delayed())
                    self._note(f"node {slow.node}: a {event.handicap} holds up replay")
                    time.sleep(self._cluster.layout.settings["sr_check_period"] + 2)
                self._survivors = [each for each in self._cluster.backends if each not in (failing, slow)]
                self._log_marks = {each.node: each.log.mark() for each in self._survivors}
                self._failure = self._describe(event, failing, primary, slow)
            except Failed as reason:
                self._note(f"availability is not judged: {reason}")
            yield
            self._failure = None

    def wait_for_recovery(self) -> None:
        """Waits for writes to resume while the failure lasts, and records the result."""
        failure = self._failure
        if failure is None:
            return
        self._observe(failure)
        if (not failure.has_resumed or failure.left_behind) and self._restart_standbys_with_incomplete_record():
            failure.left_behind, failure.is_unconfirmed = [], False
            self._observe(failure)
        failure.time = time.time()
        self._cluster.history.single_failures.append(failure)

    def _restart_standbys_with_incomplete_record(self) -> bool:
        """Applies the remedy of docs/failover.md for that fault of PostgreSQL. Returns whether a standby needed it."""
        affected = [each for each in self._survivors
                    if INCOMPLETE_RECORD_ERROR.search(each.log.since(self._log_marks[each.node]))]
        primary = self._proxies.primary()
        if not affected or primary is None:
            return False
        with contextlib.suppress(Failed):
            self._cluster.servers[primary].query(LOCAL_COMMIT, "SELECT pg_switch_wal()", "CHECKPOINT")
        for each in affected:
            if wait_for(lambda: not each.is_running, HEALTH_LIMIT):
                self._note(f"node {each.node}: PostgreSQL has crashed at an incomplete record, and is started again")
                each.launch()
        return True

    def _observe(self, failure: SingleFailure) -> None:
        history = self._cluster.history
        excuse = checker.excuse_for(failure)
        failure.has_resumed = self._administrator.wait_for_writes(EXCUSED_LIMIT if excuse else OUTAGE_LIMIT,
                                                                  len(self._proxies.running()))
        if not failure.has_resumed:
            failure.shown = "; ".join({f"{each['kind']}: {each['detail']}" for each in self._proxies.open_events()})
            self._note(f"writes have not resumed{excuse and f', which is permitted: {excuse}'}")
            if not excuse:
                self._note(f"before the failure, pgtorii check printed:\n{failure.warnings}")
        elif failure.of_primary and self._cluster.layout.promotion == "auto_promote" and history.is_synchronous:
            row = history.acknowledged()[-1].row
            standbys = [each for each in self._survivors if each.node != row.node]

            def nodes_without_row() -> list[int]:
                return [each.node for each in standbys if not each.value(f"SELECT 1 FROM writes WHERE id = {row.id}")]
            if not wait_for(lambda: not nodes_without_row(), OUTAGE_LIMIT / 2):
                failure.left_behind = nodes_without_row()
                failure.is_unconfirmed = (len(failure.left_behind) == len(self._cluster.servers) - 2
                                          and bool(self._cluster.servers[row.node].synchronous_standby_names()))

    def _is_healthy(self, primary: Server) -> bool:
        cluster, views = self._cluster, self._proxies.server_views()
        if (self._proxies.primary() != primary.node or not self._administrator.scripts_are_idle()
                or not all(is_in_use(view, each.node) for view in views for each in cluster.backends)
                or not all(each.replicates(primary, True) for each in cluster.servers if each is not primary)):
            return False
        if cluster.proxy_manages_sync:
            names = primary.synchronous_standby_names()
            if any(each.upstream() is primary and each.name not in names for each in cluster.backends):
                return False
        return not self._proxies.open_events() and self._administrator.wait_for_writes(2)

    def _describe(self, event: Event, failing: Server | None, primary: Server, slow: Server | None) -> SingleFailure:
        layout = self._cluster.layout
        if failing is primary:
            remaining = len(self._survivors) - 1
        else:
            names = primary.synchronous_standby_names()
            is_repointed = layout.promotion == "auto_promote"
            remaining = sum((names == "*" or each.name in names)
                            and (each.upstream() is primary or is_repointed and each in self._cluster.backends)
                            for each in self._cluster.servers if each not in (primary, failing, slow))
        return SingleFailure(str(event), failing is primary, layout.synchronous_mode,
                             lacks_standbys=remaining < layout.confirmations, warnings=self._proxies[0].check())
