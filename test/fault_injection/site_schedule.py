"""Draws faults for three hosts that each run a server and a watchdog node, and judges them without I/O."""

import itertools
import random
from dataclasses import dataclass

HOSTS = range(3)
PRIMARY = 0  # until the last round
FAILURES = ("crash", "crash", "power loss", "isolation", "expired certificate")


@dataclass(frozen=True)
class Faults:
    """What is wrong at the same time, outside PostgreSQL. The members are sets of hosts."""
    cuts: frozenset[frozenset[int]] = frozenset()  # pairs that cannot talk
    full_disks: frozenset[int] = frozenset()
    without_carrier: frozenset[int] = frozenset()  # on the interface to the clients
    unverified: frozenset[int] = frozenset()  # The server's certificate has expired.
    without_names: bool = False

    def __str__(self):
        parts = [f"cut {min(each)}-{max(each)}" for each in self.cuts]
        parts += [f"{name} on {sorted(hosts)}" for name, hosts in (
            ("full disk", self.full_disks), ("no carrier", self.without_carrier),
            ("expired certificate", self.unverified)) if hosts]
        return ", ".join(sorted(parts) + ["no name service"] * self.without_names) or "no fault"

    def can_talk(self, one: int, other: int) -> bool:
        return frozenset((one, other)) not in self.cuts

    def must_serve(self) -> bool:
        """Whether writes must succeed while the primary is healthy: a node that the clients reach talks to a majority
        and to the primary, whose certificate is good."""
        return PRIMARY not in self.unverified and any(
            host not in self.without_carrier and self.can_talk(host, PRIMARY)
            and any(self.can_talk(host, other) for other in HOSTS if other != host) for host in HOSTS)

    def may_fail_over(self) -> bool:
        """Whether these faults are a reason to replace the primary."""
        is_isolated = not any(self.can_talk(PRIMARY, other) for other in HOSTS if other != PRIMARY)
        return is_isolated or PRIMARY in self.unverified and len(self.unverified) < len(HOSTS)


@dataclass(frozen=True)
class Schedule:
    first_leader: int
    synchronous_mode: str
    rounds: tuple[Faults, ...]  # Each is repaired before the next. The last one stays while the primary fails.
    failure: str


def draw(seed: int) -> Schedule:
    rng = random.Random(seed)
    rounds = (_draw_faults(rng, rng.choice((1, 1, 2, 3))), _draw_faults(rng, rng.choice((0, 1, 1, 2))))
    return Schedule(rng.choice(HOSTS), rng.choice(("on", "on", "strict")), rounds, rng.choice(FAILURES))


def _draw_faults(rng: random.Random, count: int) -> Faults:
    pairs = [frozenset(each) for each in itertools.combinations(HOSTS, 2)]
    while True:
        choices = {"cuts": frozenset(rng.sample(pairs, rng.choice((1, 1, 2)))),
                   "full_disks": frozenset(rng.sample(HOSTS, rng.choice((1, 2, 3)))),
                   "without_carrier": frozenset(rng.sample(HOSTS, rng.choice((1, 2)))),
                   "unverified": frozenset(rng.choice(({1}, {2}, {1, 2}, HOSTS))), "without_names": True}
        faults = Faults(**dict(rng.sample(sorted(choices.items()), count)))
        if not faults.may_fail_over():
            return faults
