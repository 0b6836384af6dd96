"""One run of `test/faults --site`: faults around a healthy primary, and then its failure."""

import contextlib
import shutil
import time
import traceback
from collections import Counter
from pathlib import Path

import harness
from witnesses import Writers

from . import site_schedule
from .availability import OUTAGE_LIMIT
from .cluster import wait_for
from .history import Finding
from .site import Site
from .site_schedule import Faults
from .trial import TEST_ERROR

# Seconds until a fault has had its effect: the lease ends, the checks fail, and `status` reports it.
SETTLING_TIME = 12


class Violation(Exception):
    """Its arguments are the kind of the finding and its text."""


class SiteTrial:
    """It has the same methods as trial.Trial."""

    def __init__(self, seed: int):
        self.seed = seed
        self.findings: list[Finding] = []
        self._schedule = site_schedule.draw(seed)
        self._notes: list[str] = []
        self._counts: Counter = Counter()
        self._site: Site | None = None
        self._writers: Writers | None = None

    def run(self) -> None:
        with contextlib.ExitStack() as resources:
            try:
                self._site = Site(self._schedule, resources)
                resources.callback(lambda: [harness.kill_tree(each.process) for each in self._site.trio.gates])
                self._writers = resources.enter_context(self._site.start_writers())
                self._run_rounds()
            except Violation as violation:
                self.findings.append(Finding(violation.args[0], time.time(), violation.args[1]))
            except Exception:
                self.findings.append(Finding(TEST_ERROR, time.time(), traceback.format_exc()))

    def counts(self) -> Counter:
        written = len(self._writers.clients[0].written) if self._writers else 0
        return self._counts + Counter({"acknowledged writes": written})

    def describe(self) -> str:
        return "\n".join([f"seed {self.seed}: first leader {self._schedule.first_leader}, synchronous_mode = "
                          f"{self._schedule.synchronous_mode}", *self._notes,
                          *(f"FAILURE, {each.kind}: {each.text}" for each in self.findings)])

    def keep_logs(self, directory: Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "schedule.txt").write_text(self.describe() + "\n")
        for number, gate in enumerate(self._site.trio.gates if self._site else ()):
            shutil.copy(gate.output, directory / f"pgtorii{number}.log")
            shutil.copy(self._site.cluster.servers[number].log.path, directory / f"server{number}.log")

    def _run_rounds(self) -> None:
        if not wait_for(self._site.is_set_up, harness.WAIT_LIMIT):
            raise Violation("does not heal", "the standbys do not become synchronous")
        for faults in self._schedule.rounds:
            self._site.set_faults(Faults())
            self._note("no fault")
            if not wait_for(lambda: not self._site.problems(), harness.WAIT_LIMIT) or not self._has_written():
                raise Violation("does not heal", f"status shows {self._site.problems()}")
            self._judge_faults(faults)
        if problems := self._site.problems():
            self._note(f"the failover is not judged, because status shows {problems}")
        else:
            self._judge_failover()

    def _judge_faults(self, faults: Faults) -> None:
        self._site.set_faults(faults)
        self._note(str(faults))
        time.sleep(SETTLING_TIME)
        self._counts["events"] += 1
        if faults.must_serve() and not self._has_written():
            raise Violation("a healthy primary is not served", f"{faults}; status shows {self._site.problems()}")
        if self._site.promoted_servers():
            raise Violation("a healthy primary is replaced", str(faults))
        if len(self._site.trio.alive()) < len(self._site.trio.gates):
            raise Violation("crash", str(faults))

    def _judge_failover(self) -> None:
        failure = f"{self._schedule.failure} of the primary, with {self._schedule.rounds[-1]}"
        self._site.fail_primary(self._schedule.failure)
        self._note(failure)
        self._counts["single failures"] += 1
        # Without a name service, the other standby cannot follow.
        awaits_standby = self._schedule.synchronous_mode == "strict" and self._schedule.rounds[-1].without_names
        if not wait_for(self._site.promoted_servers, OUTAGE_LIMIT) or not (awaits_standby or self._has_written()):
            raise Violation("no failover although status showed no problem", failure)
        self._writers.stop()
        (primary,) = self._site.promoted_servers()
        if lost := self._writers.lost(primary):
            raise Violation("lost write", f"{len(lost)} after the {failure}")
        self._counts["single failures survived"] += 1

    def _has_written(self) -> bool:
        written = self._writers.clients[0].written
        before = len(written)
        return wait_for(lambda: len(written) > before + 1, OUTAGE_LIMIT)

    def _note(self, text: str) -> None:
        self._notes.append(f"  {time.strftime('%H:%M:%S')}  {text}")
