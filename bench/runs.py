"""What all workloads have in common: the circumstances of a run, and its result."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import harness
from accounting import Usage

SECONDS_PER_RUN = 1


@dataclass(frozen=True)
class Bout:
    """Where one run takes place."""

    cluster: harness.Cluster
    port: int
    scripts: Path
    is_quick: bool
    usage: Callable[[], Usage]  # of the proxy, up to now


@dataclass(frozen=True)
class Sample:
    """One run: how much work was done (transactions or MB), at which rate, what the proxy used for
    it, and how long a transaction takes."""

    work: float
    rate: float
    used: Usage
    milliseconds: dict[str, float] = field(default_factory=dict)
    counts: dict[str, float] = field(default_factory=dict)  # of the whole run, by the name of the measure
    unmeasured_work: float = 0  # done in addition to `work`, and not part of `used`


@dataclass(frozen=True, kw_only=True)
class Base:
    """The properties of every row of the report."""

    by_tls: bool = False
    by_scram: bool = False
    scale: int = 1  # multiplies the distinct statements or the databases
    prepares: bool = False  # uses named prepared statements
    keeps_settings: bool = False  # depends on SET, which PgBouncer loses in transaction pooling
    rounds_alone: int = 0  # if not 0: so many rounds, and each run has a new proxy with no other beside it

    @contextmanager
    def surroundings(self, cluster: harness.Cluster) -> Iterator[None]:
        """Prepares the servers. The proxies start and stop inside the block."""
        yield

    def warm_up(self, bout: Bout) -> None:
        """Fills those caches of a new proxy that one run would not fill."""
