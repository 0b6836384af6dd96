"""Histories with planted faults, each beside a correct one that differs as little as possible."""

import unittest

from . import archive, checker, messages, schedule, site_schedule
from .events import Events
from .history import (ACKNOWLEDGED, ASYNCHRONOUS_LOSS, MARKER, NO_LOSS, ROLLED_BACK, SYNCHRONOUS_LOSS, UNKNOWN,
                      UNPROVEN, Command, DirectWrite, History, Report, Row, SingleFailure, Snapshot, Write)
from .writers import Writer


class Story:
    """Builds a history, one step every 0.1 s. At first, node 0 has acknowledged a write that only node 1 received."""

    def __init__(self, synchronous: bool = False, **rules):
        self.history = History(synchronous, max_lag=1000, **rules)
        self.tables = {node: frozenset() for node in range(3)}
        self._step = 0
        self.write(0, 1)

    def now(self) -> float:
        self._step += 1
        return self._step / 10

    def write(self, node: int, *standbys: int, outcome: str = ACKNOWLEDGED, number: int = 0):
        now = self.now()
        row = Row(number or self._step, node, now)
        for each in (node, *standbys):
            self.tables[each] |= {row}
        result = (row, Snapshot(now, now, 0, node, self.tables[node])) if outcome == ACKNOWLEDGED else ()
        self.history.writes.append(Write(row.id, outcome, *result))
        return self

    def write_directly(self, node: int, *standbys: int):
        self.write(node, *standbys).history.direct_writes.append(DirectWrite(self.history.writes.pop().row, self.now()))
        return self

    def mark(self, node: int):
        return self.write(node, outcome=UNKNOWN, number=MARKER)

    def read(self, node: int):
        self.history.reads.append(Snapshot(self.now(), self.now(), 0, node, self.tables[node]))
        return self

    def report(self, old: int, new: int, claim: str = ASYNCHRONOUS_LOSS, size: int = 0):
        self.history.reports.append(Report(self.now(), new, old, claim, size))
        return self

    def command(self, name: str, node: int, is_refused: bool = False):
        self.history.commands.append(Command(self.now(), name, node))
        if is_refused:
            self.history.commands[-1].refused = self.now()
        return self

    def stray(self, node: int):
        self.command("pg_ctl promote", node).history.second_primaries.append((self.now(), node))
        return self

    def rebuild(self, node: int, source: int):
        self.tables[node] = self.tables[source]
        self.history.standby_starts.append((self.now(), node))
        return self


class CheckerTest(unittest.TestCase):
    def finds(self, story: Story, *kinds: str):
        story.history.final_rows = story.tables
        self.assertCountEqual([each.kind for each in checker.check(story.history)], kinds)

    def test_every_change_is_reported_in_advance(self):
        self.finds(Story().report(0, 1, NO_LOSS).write(1))
        self.finds(Story().write(1).report(0, 1), "unreported change of primary")
        self.finds(Story().report(0, 1, "").write(1), "incomplete report")

    def test_asynchronous_loss(self):
        self.finds(Story().report(0, 2).write(2))
        self.finds(Story().report(0, 1).report(1, 2, NO_LOSS).write(2))
        self.finds(Story().report(0, 1).write(2), "unreported loss", "unreported change of primary")
        self.finds(Story().report(0, 2, NO_LOSS).write(2), "loss reported as none")
        self.finds(Story().report(0, 2, size=1001).write(2), "failover_max_lag exceeded")
        self.finds(Story().command("promote", 2).report(0, 2, size=1001).write(2))

    def test_a_report_covers_only_its_own_change(self):
        self.finds(Story().report(0, 1).write(1, 2).report(1, 2, NO_LOSS).write(2), "loss reported as none")
        self.finds(Story().report(0, 1, NO_LOSS).write(1, 2).report(1, 2).write(2))
        story = Story().report(0, 1)
        for _ in range(30):
            story.write(0)
        self.finds(story.write(1), "unreported loss", "unreported change of primary")

    def test_loss_after_the_last_write(self):
        story = Story(True)
        story.history.final_primary = Snapshot(9, 9, None, 0, frozenset())
        self.finds(story, "lost synchronous commit")

    def test_synchronous_loss_requires_an_override(self):
        self.finds(Story(True).report(0, 2).write(2), "lost synchronous commit")
        self.finds(Story(True).command("promote", 2).report(0, 2, SYNCHRONOUS_LOSS).write(2))
        self.finds(Story(True).command("promote", 2).report(0, 2, NO_LOSS).write(2), "loss reported as none")
        for story in (Story(True), Story(True).command("promote", 1), Story(True).command("promote", 2, True)):
            self.finds(story.report(0, 2, SYNCHRONOUS_LOSS).write(2),
                       "lost synchronous commit", "override without an administrator")

    def test_a_false_claim_is_never_permitted(self):
        for rules in ({}, {"is_guarded": False}, {"is_provable": False}, {"may_turn_asynchronous": True}):
            self.finds(Story(True, **rules).report(0, 2, NO_LOSS).write(2), "loss reported as none")

    def test_failovers_without_the_proof(self):
        self.finds(Story(True, is_guarded=False).report(0, 2, SYNCHRONOUS_LOSS).write(2))
        self.finds(Story(True, is_provable=False).report(0, 2, UNPROVEN).write(2))
        self.finds(Story(True).report(0, 1, UNPROVEN).write(1))
        self.finds(Story(True).report(0, 2, UNPROVEN).write(2), "lost synchronous commit")
        self.finds(Story(True, may_turn_asynchronous=True).report(0, 2).write(2), "lost synchronous commit")
        self.finds(Story(True, may_turn_asynchronous=True).command("promote", 2).report(0, 2).write(2))

    def test_the_proof_overrides_the_lag_limit(self):
        self.finds(Story(True).report(0, 1, NO_LOSS, size=1001).write(1))

    def test_direct_writes(self):
        self.finds(Story(True).write_directly(0, 1).report(0, 1, NO_LOSS).write(1))
        self.finds(Story(True).write_directly(0, 2).report(0, 1, NO_LOSS).write(1), "loss reported as none")
        self.finds(Story(True).report(0, 1, NO_LOSS).write(1).write_directly(0, 2).write(1), "loss reported as none")
        self.finds(Story().report(0, 1).write(1).write_directly(0).write(1))

    def test_availability(self):
        outage, warning = "outage after a single failure", "warning: no standby will be promoted automatically"
        for of_primary, mode, facts, *kinds in (
                (True, "on", {"has_resumed": True}), (False, "on", {"lacks_standbys": True}, outage),
                (True, "on", {"warnings": warning}, outage), (True, "strict", {"lacks_standbys": True}),
                (True, "strict", {}, outage), (True, "off", {"warnings": warning}),
                (True, "off", {"lacks_standbys": True}, outage), (False, "off", {"lacks_standbys": True}),
                (False, "off", {"warnings": warning}, outage),
                (True, "on", {"has_resumed": True, "left_behind": [2]}, "standby left behind")):
            self.finds(Story(True, single_failures=[SingleFailure("kill", of_primary, mode, **facts)]), *kinds)

    def test_second_primary(self):
        self.finds(Story().stray(2).write(0).report(0, 2).write(2), "second primary took over")
        self.finds(Story().stray(2).report(0, 2).write(2))
        self.finds(Story().stray(2).write(0).command("promote", 2).report(0, 2).write(2))
        self.finds(Story().stray(2).rebuild(2, 0).write(0).report(0, 2).write(2))

    def test_former_primary(self):
        self.finds(Story().report(0, 1).write(1).report(1, 0).write(0), "former primary took over")
        self.finds(Story().report(0, 1).rebuild(0, 1).write(1).report(1, 0).write(0))

    def test_failed_writes(self):
        self.finds(Story().write(0, outcome=UNKNOWN))
        self.finds(Story().write(0, outcome=ROLLED_BACK), "rolled-back write is present")
        self.finds(Story().write(0, outcome=UNKNOWN, number=7).write(0, number=7), "write executed twice")

    def test_reads_of_lost_writes(self):
        self.finds(Story().read(1).read(2).report(0, 2).write(2))
        self.finds(Story().write(0, 2, outcome=UNKNOWN).read(2).report(0, 1).write(1))
        self.finds(Story().report(0, 2).write(2).read(1), "read from another history")

    def test_reads_of_markers(self):
        self.finds(Story().mark(2).read(2), "read from another history")
        self.finds(Story().mark(2).report(0, 2).read(2))


class ArchiveTest(unittest.TestCase):
    def test_only_segments_before_the_fork_are_needed(self):
        names = [f"{timeline:08X}{number:016X}" for timeline, number in ((1, 0x20), (1, 0x21), (2, 0x20))]
        self.assertEqual(archive.needed_segments(names, "1\t0/21000A0\tno recovery target specified\n"), names[:1])


class WritersTest(unittest.TestCase):
    def test_each_write_counts_exactly_once(self):
        inserts, updates, both = (Writer(each, acknowledged=[0, 1], unknown=[2]) for each in range(3))
        for writer, numbers, counter, *expected in (
                (inserts, [0, 1], 0), (inserts, [0, 1, 2], 0), (inserts, [0, 2], 0, "lost write"),
                (inserts, [0, 1, 1], 0, "repeated write"), (updates, [], 2), (updates, [], 3),
                (updates, [], 1, "lost write"), (updates, [], 4, "repeated write"), (both, [0, 1], 2),
                (both, [0, 1, 2], 2, "lost write"), (both, [0, 1], 3, "repeated write")):
            self.assertEqual([kind for kind, _ in writer.check(numbers, counter)], expected)


class MessagesTest(unittest.TestCase):
    def test_reports(self):
        size = "At least 12 bytes of WAL are known to be lost."
        for detail, *expected in ((f"{size} {SYNCHRONOUS_LOSS}", SYNCHRONOUS_LOSS, 12), (NO_LOSS, NO_LOSS, 0),
                                  (ASYNCHRONOUS_LOSS, "", 0)):
            log = ("1970-01-01 00:00:01.500 LOG:  node 2 replaces node 0 as the primary\n"
                   f"1970-01-01 00:00:01.500 DETAIL:  {detail}\n")
            self.assertEqual(messages.reports_in(messages.parse(log)), [Report(1.5, 2, 0, *expected)])

    def test_the_first_command_is_preferred(self):
        self.assertEqual(messages.command_in("Run pg_ctl promote on node 2 or pcp_attach_node -n 0."),
                         ("pg_ctl promote", 2))
        self.assertEqual(messages.command_in('Run "pcp_detach_node -n 0".'), ("detach", 0))


class ScheduleTest(unittest.TestCase):
    def test_a_seed_determines_the_schedule(self):
        self.assertEqual(schedule.draw(1), schedule.draw(1))

    def test_every_kind_of_event_occurs(self):
        kinds = {event.kind for seed in range(100) for events in schedule.draw(seed)[1] for event in events}
        self.assertEqual(kinds, {name for name in vars(Events) if not name.startswith("_")})


class SiteScheduleTest(unittest.TestCase):
    def test_writes_are_excused_only_if_no_node_can_serve(self):
        def faults(*cuts: tuple[int, int], **hosts: set[int]) -> site_schedule.Faults:
            return site_schedule.Faults(frozenset(map(frozenset, cuts)),
                                        **{name: frozenset(each) for name, each in hosts.items()})
        for case, must_serve in ((faults((0, 1), (1, 2), full_disks={0, 1, 2}), True),
                                 (faults((0, 1), without_carrier={0, 1}), True),
                                 (faults((0, 1), without_carrier={0, 2}), False),
                                 (faults(unverified={1, 2}), True), (faults(unverified={0, 1, 2}), False)):
            self.assertEqual(case.must_serve(), must_serve, case)

    def test_every_kind_of_fault_occurs(self):
        rounds = [each for seed in range(100) for each in site_schedule.draw(seed).rounds]
        for name in vars(site_schedule.Faults()):
            self.assertTrue(any(getattr(each, name) for each in rounds), name)
