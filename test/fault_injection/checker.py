"""Decides whether the recorded history of a fault injection run is correct. There is no I/O here.

Each acknowledged write returns the whole table. A loss can therefore be attributed to one change of the primary: the
one between the last snapshot that has the row and the first that lacks it.
"""

import itertools
import math
import re
from collections import Counter
from collections.abc import Iterator

from .history import (ASYNCHRONOUS_LOSS, MARKER, NO_LOSS, ROLLED_BACK, SYNCHRONOUS_LOSS, UNPROVEN, Finding, History,
                      Report, Row, SingleFailure, Snapshot)

# A change of the primary is logged before it takes effect. That log message covers writes sent up to this many seconds
# later, but none sent after the new primary has acknowledged a write.
REPORT_LEAD = 2
LOG_PRECISION = 0.001


def check(history: History) -> list[Finding]:
    """Returns the first violation of each kind, in order of time."""
    checker = _Checker(history)
    found = sorted((*history.incidents, *checker.lost_writes(), *checker.unreported_changes(), *checker.reports(),
                    *checker.lost_direct_writes(), *checker.single_failures(), *checker.unexpected_rows(),
                    *checker.diverged_reads()), key=lambda each: each.time)
    counts = Counter(each.kind for each in found)
    first = [next(each for each in found if each.kind == kind) for kind in counts]
    return [each._replace(text=f"{each.text} (and {counts[each.kind] - 1} more)") if counts[each.kind] > 1 else each
            for each in first]


def excuse_for(failure: SingleFailure) -> str:
    """Returns the reason why writes need not resume, or an empty string if they must."""
    if failure.synchronous_mode != "off":
        return "synchronous_mode is strict" if failure.synchronous_mode == "strict" and failure.lacks_standbys else ""
    if not failure.of_primary:
        return "the user's synchronous_standby_names requires this standby" if failure.lacks_standbys else ""
    warning = re.search(r"no standby will be promoted automatically|commits will wait", failure.warnings)
    return f"pgtorii check warned that {warning[0]}" if warning else ""


class _Checker:
    def __init__(self, history: History):
        self._history = history
        self._reports = sorted(history.reports)
        self._writes = history.acknowledged()
        self._snapshots = [each.snapshot for each in self._writes]
        self._primary_changes = [(old, new) for old, new in itertools.pairwise(self._snapshots) if old.node != new.node]
        if history.final_primary:
            self._snapshots.append(history.final_primary)

    def lost_writes(self) -> Iterator[Finding]:
        for index, write in enumerate(self._writes):
            holder = write.snapshot
            for later in self._snapshots[index + 1:]:
                if write.row in later.rows:
                    holder = later
                elif later.sent > write.snapshot.answered or later.node != holder.node:
                    yield from self._loss_findings("canceled write" if write.was_canceled else "write",
                                                   write.row, holder, later)
                    break

    def lost_direct_writes(self) -> Iterator[Finding]:
        """Finds lost commits of the client that bypasses pgtorii, which a replaced primary may still have answered."""
        history = self._history
        for row, answered in history.direct_writes if history.is_synchronous and history.covers_direct_writes else ():
            holder = None
            for later in self._snapshots:
                if row in later.rows or later.node == row.node and later.sent <= answered:
                    holder = later
                elif later.sent > answered:
                    if holder and not any(node == row.node and holder.sent < at < answered
                                          for at, node in history.repointings):
                        yield from self._loss_findings("direct write", row, holder, later)
                    break

    def single_failures(self) -> Iterator[Finding]:
        for each in self._history.single_failures:
            if not each.has_resumed and not excuse_for(each):
                yield Finding("outage after a single failure", each.time,
                              f"{each.event}; pgtorii shows {each.shown or 'no event'}")
            if each.left_behind:
                yield Finding("synchronous commit on no standby" if each.is_unconfirmed else "standby left behind",
                              each.time, f"{each.event}: commits of the new primary do not reach {each.left_behind}")

    def unreported_changes(self) -> Iterator[Finding]:
        for old, new in self._primary_changes:
            if self._history.expects_reports and not self._report_chains(old, new):
                yield Finding("unreported change of primary", new.answered,
                              f"writes moved from node {old.node} to node {new.node}")

    def reports(self) -> Iterator[Finding]:
        """Finds logged changes of the primary that omit the data loss, or admit one that is not permitted."""
        for report in self._reports:
            change = f"node {report.new} replaces node {report.old}"
            if not report.claim:
                yield Finding("incomplete report", report.time, f"{change}: the DETAIL does not state the loss")
            if self._admin_chose(report.new, report.time):
                continue
            if report.claim == SYNCHRONOUS_LOSS and self._history.is_guarded:
                yield Finding("override without an administrator", report.time, f"{change}: {report.claim}")
            if report.lost_bytes > self._history.max_lag and report.claim not in (NO_LOSS, UNPROVEN):
                yield Finding("failover_max_lag exceeded", report.time, f"{change}: {report.lost_bytes} bytes are lost")

    def unexpected_rows(self) -> Iterator[Finding]:
        tables = [each.rows for each in (*self._snapshots, *self._history.reads)]
        tables += self._history.final_rows.values()
        rolled_back = {each.id: each for each in self._history.writes if each.outcome == ROLLED_BACK}
        rows = frozenset().union(*tables)
        counts = Counter(row.id for row in rows if row.id != MARKER)
        for row in rows:
            if row.id in rolled_back:
                yield Finding("rolled-back write is present", row.time,
                              f"node {row.node} committed write {row.id}: {rolled_back[row.id].error}")
            if counts[row.id] > 1:
                yield Finding("write executed twice", row.time, f"write {row.id} on node {row.node}")

    def diverged_reads(self) -> Iterator[Finding]:
        """Finds reads that returned rows from a server that has diverged from the primary."""
        on_a_primary = frozenset().union(*(each.rows for each in self._snapshots))
        for read in self._history.reads:
            foreign = self._abandoned_rows(read) + [row for row in read.rows - on_a_primary
                                                    if row.id == MARKER and not self._was_adopted(row, read.answered)]
            if foreign:
                row = min(foreign)
                what = "a row written directly" if row.id == MARKER else f"write {row.id}, committed"
                yield Finding("read from another history", read.answered,
                              f"pgtorii {read.proxy} read from node {read.node} {what} on node {row.node}")

    def _abandoned_rows(self, read: Snapshot) -> list[Row]:
        """Returns the rows of this read that a failover had lost, as an earlier write through the same pgtorii
        shows."""
        before = next((each for each in reversed(self._writes)
                       if each.snapshot.proxy == read.proxy and each.snapshot.answered < read.sent), None)
        if before is None or any(before.snapshot.sent <= each.time <= read.answered and each.new != before.row.node
                                 for each in self._reports):
            return []  # A further change of the primary can bring such rows back.
        after = next((each.rows for each in self._snapshots if each.sent > read.answered), frozenset())
        return [row for row in read.rows - before.snapshot.rows - after
                if row.node != before.row.node and row.time < before.row.time]

    def _was_adopted(self, marker: Row, until: float) -> bool:
        """Whether a row written directly to a server may be on the primary: that server is it, or the primary has
        changed."""
        current = [each.new for each in self._reports if each.time < marker.time][-1:]
        return marker.node in current or any(marker.time <= each.time <= until for each in self._reports)

    def _loss_findings(self, what: str, row: Row, holder: Snapshot, later: Snapshot) -> Iterator[Finding]:
        if kind := self._classify_loss(holder, later):
            yield Finding(kind, later.answered, f"{what} {row.id}, acknowledged by node {row.node}, "
                                                f"is missing on the primary, node {later.node}")

    def _classify_loss(self, holder: Snapshot, later: Snapshot) -> str | None:
        """Names the violation if a row of the snapshot `holder` is missing from `later`. None if the loss is
        permitted."""
        if kind := self._forbidden_takeover(later):
            return kind
        chains = self._report_chains(holder, later)
        reports = [report for chain in chains for report in chain]
        if any(self._permits_loss(each) for each in reports):
            return None
        if {each.claim for each in reports} == {NO_LOSS}:
            return "loss reported as none"
        if self._history.is_synchronous and not self._admin_chose(later.node, later.answered):
            return "lost synchronous commit"
        return "unreported loss"

    def _permits_loss(self, report: Report) -> bool:
        history = self._history
        is_accepted = not history.is_guarded or self._admin_chose(report.new, report.time)
        if report.claim == ASYNCHRONOUS_LOSS:
            return not history.is_synchronous or history.may_turn_asynchronous and is_accepted
        if report.claim == UNPROVEN:
            return is_accepted or not history.is_provable
        return report.claim == SYNCHRONOUS_LOSS and is_accepted

    def _report_chains(self, old: Snapshot, new: Snapshot) -> list[list[Report]]:
        """Returns the sequences of logged primary changes that lead from the node of `old` to that of `new`. The
        primaries in between acknowledged no write."""
        chains: dict[tuple, list[Report]] = {(old.node, False): []}
        for report in self._reports:
            if report.time <= new.answered and old.sent <= self._effective_at(report):
                for (node, permits_loss), chain in list(chains.items()):
                    if node == report.old:
                        chains[report.new, permits_loss or self._permits_loss(report)] = [*chain, report]
        return [chain for (node, _), chain in chains.items() if node == new.node and chain]

    def _effective_at(self, report: Report) -> float:
        return min([report.time + REPORT_LEAD, *(each.answered for each in self._snapshots
                                                 if each.node == report.new and each.answered >= report.time)])

    def _forbidden_takeover(self, snapshot: Snapshot) -> str | None:
        """Returns the kind of fault if pgtorii knew that this node had diverged, and used it without a request."""
        node, time = snapshot.node, snapshot.answered
        if self._admin_chose(node, time, by_request=True):
            return None
        since = max([self._last_standby_start(node, time), *(at for at in self._history.records_erased if at < time)])
        last_elsewhere = max((each.sent for each in self._snapshots if each.node != node and each.answered < time),
                             default=-math.inf)
        if any(each.node == node and since < each.sent and each.answered < last_elsewhere for each in self._snapshots):
            return "former primary took over"
        if any(shown == node and since < at < last_elsewhere for at, shown in self._history.second_primaries):
            return "second primary took over"
        return None

    def _last_standby_start(self, node: int, before: float) -> float:
        return max((at for at, each in self._history.standby_starts if each == node and at < before), default=-math.inf)

    def _admin_chose(self, node: int, time: float, by_request: bool = False) -> bool:
        """Whether an administrator chose this node. With `by_request`, promoting the server directly is not enough."""
        for command in self._history.commands:
            if not command.time - LOG_PRECISION <= time <= command.refused:
                continue
            if any(command.time < old.sent and old.node == node and new.answered < time
                   for old, new in self._primary_changes):
                continue  # The node has been the primary since, and was replaced.
            if command.is_hinted and (command.node == node or command.name in ("attach", "detach")):
                return True
            if command.node == node and (command.name == "promote" or command.name == "pg_ctl promote"
                                         and not by_request and command.time > self._last_standby_start(node, time)):
                return True
        return False
