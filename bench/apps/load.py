"""The users of an application: four read, and one writes and reads back."""

import functools
import itertools
import secrets
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from random import Random

import psycopg2

import harness
from apps.application import READERS, Application, RequestFailed, User

READS_PER_WRITE = 10
Step = Callable[[], object]


@dataclass
class Outcome:
    """What the users have noticed."""

    errors: list[str] = field(default_factory=list)
    read_backs: int = 0
    stale_reads: int = 0
    increments: int = 0
    lost_updates: int = 0


class Load:
    """Writes are paced by the number of reads, so that the mix does not depend on the speed of a target."""

    def __init__(self, application: Application, web_port: int, outcome: Outcome, seed: int):
        self._items = application.items
        self._outcome = outcome
        self._readers = [application.user(web_port, 1 + number) for number in range(READERS)]
        self._writer = application.user(web_port, 0)
        self._random = Random(seed)
        self._progress = threading.Condition()
        self._reads = 0
        self._reading = 0  # readers that have not ended
        self._is_extended = False

    def run(self, reads: int, *sequences: Sequence[Step]) -> None:
        """Makes `reads` reading requests. The writes, and the steps of each sequence, are spread evenly among them."""
        writes = [self.write] * (reads // READS_PER_WRITE)
        harness.run_in_parallel(*self._reader_tasks(reads),
                                *(functools.partial(self._spread, steps, reads) for steps in (writes, *sequences)))

    def read_during(self, task: Step) -> None:
        """Only the readers are active, until `task` has ended."""
        def run_task() -> None:
            try:
                task()
            finally:
                self._is_extended = False

        self._is_extended = True
        harness.run_in_parallel(*self._reader_tasks(0), run_task)

    def write(self) -> None:
        """Changes an item, and reads it back."""
        item, text = self._random.randint(1, self._items), f"text{secrets.token_hex(6)}"
        self._writer.write(item, text)
        self._outcome.stale_reads += text not in self._writer.read_back(item)
        self._outcome.read_backs += 1

    def attempt(self, step: Step) -> None:
        """Runs a step. If a user gets an error, that is noted."""
        try:
            step()
        except (RequestFailed, psycopg2.Error) as error:
            self._outcome.errors.append(" ".join(str(error).split()))

    def wait_for_more_reads(self, count: int) -> None:
        """Returns when the readers have made so many further requests."""
        self._wait_for_reads(self._reads + count)

    def _wait_for_reads(self, total: int) -> None:
        with self._progress:
            self._progress.wait_for(lambda: self._reads >= total or not self._reading)

    def _reader_tasks(self, reads: int) -> list[Step]:
        self._reads, self._reading = 0, READERS
        return [functools.partial(self._read, user, range(number, reads, READERS), Random(self._random.random()))
                for number, user in enumerate(self._readers)]

    def _read(self, user: User, own: range, random: Random) -> None:
        try:
            for step in itertools.takewhile(lambda step: step < len(own) or self._is_extended, itertools.count()):
                self.attempt(functools.partial(user.read, own.start + step, random))
                with self._progress:
                    self._reads += 1
                    self._progress.notify_all()
        finally:
            with self._progress:
                self._reading -= 1
                self._progress.notify_all()

    def _spread(self, steps: Sequence[Step], reads: int) -> None:
        for number, step in enumerate(steps):
            self._wait_for_reads(reads * number // len(steps))
            self.attempt(step)
