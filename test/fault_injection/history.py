"""The record of one run: the only input of the checker. Times are seconds since the epoch."""

import math
from dataclasses import dataclass, field
from typing import NamedTuple

ACKNOWLEDGED, ROLLED_BACK, UNKNOWN = "acknowledged", "rolled back", "unknown"
MARKER = -1  # the ID of rows that are written directly to a server that is not the primary

# What pgtorii's log claims about data loss when the primary changes.
NO_LOSS = "commit is lost."  # after "No acknowledged" or "No synchronous"
ASYNCHRONOUS_LOSS = "Replication was asynchronous: later commits may be lost, too."
SYNCHRONOUS_LOSS = "Synchronous commits may be lost."
UNPROVEN = "It is unproven that the new primary has all synchronous commits."


class Row(NamedTuple):
    """A row of the table `writes`. The server that inserts it fills in `node` and `time`."""
    id: int
    node: int
    time: float


class Snapshot(NamedTuple):
    """The whole table, as a statement on `node` saw it."""
    sent: float
    answered: float
    proxy: int | None
    node: int
    rows: frozenset[Row]


class Write(NamedTuple):
    """A client's INSERT. If it was acknowledged, it has its row, and a snapshot of the table with that row."""
    id: int
    outcome: str
    row: Row | None = None
    snapshot: Snapshot | None = None
    error: str = ""
    was_canceled: bool = False  # The client sent a cancel request.


class DirectWrite(NamedTuple):
    """A commit that a server acknowledged to a client that bypasses pgtorii."""
    row: Row
    answered: float


class Report(NamedTuple):
    """The log message "node `new` replaces node `old` as the primary"."""
    time: float
    new: int
    old: int
    claim: str  # NO_LOSS, ASYNCHRONOUS_LOSS, SYNCHRONOUS_LOSS or UNPROVEN; empty if the DETAIL is incomplete
    lost_bytes: int = 0


@dataclass
class Command:
    """An administrator's command: "promote", "attach" or "detach" by PCP, or "pg_ctl promote"."""
    time: float
    name: str
    node: int
    is_hinted: bool = False  # A hint from pgtorii asked for the command.
    refused: float = math.inf  # when pgtorii refused the command


@dataclass
class SingleFailure:
    """One failure of a healthy cluster, during which the administrator did nothing."""
    event: str
    of_primary: bool
    synchronous_mode: str
    lacks_standbys: bool = False  # Too few standbys remain to confirm a commit.
    warnings: str = ""  # the output of `pgtorii check` before the failure
    has_resumed: bool = False
    time: float = 0
    shown: str = ""  # the blocked or unfinished events that pgtorii listed during an outage
    left_behind: list[int] = field(default_factory=list)  # standbys that never got a commit of the new primary
    is_unconfirmed: bool = False  # No standby got a synchronous commit of the new primary.


class Finding(NamedTuple):
    """A violation that fails the run."""

    kind: str
    time: float
    text: str


@dataclass
class History:
    is_synchronous: bool
    expects_reports: bool = True  # false for a release that does not log changes of the primary
    max_lag: float = math.inf
    is_guarded: bool = True  # false if the user lets a failover proceed that may lose synchronous commits
    is_provable: bool = True  # pgtorii can prove that no commit is lost: not with synchronous_standby_names = '*'
    may_turn_asynchronous: bool = False  # with synchronous_mode = on
    covers_direct_writes: bool = True  # false if pgtorii may not run ALTER SYSTEM
    direct_writes: list[DirectWrite] = field(default_factory=list)
    single_failures: list[SingleFailure] = field(default_factory=list)
    repointings: list[tuple[float, int]] = field(default_factory=list)  # time and new upstream of a standby
    writes: list[Write] = field(default_factory=list)
    reads: list[Snapshot] = field(default_factory=list)
    reports: list[Report] = field(default_factory=list)
    commands: list[Command] = field(default_factory=list)
    second_primaries: list[tuple[float, int]] = field(default_factory=list)  # time and node, as pgtorii showed
    standby_starts: list[tuple[float, int]] = field(default_factory=list)  # when which node started as a standby
    records_erased: list[float] = field(default_factory=list)  # when all pgtorii nodes lost their state files
    final_rows: dict[int, frozenset[Row]] = field(default_factory=dict)  # by node
    final_primary: Snapshot | None = None  # read directly, if writes have resumed
    incidents: list[Finding] = field(default_factory=list)  # violations seen during the run, such as a crash

    def acknowledged(self) -> list[Write]:
        """Returns the acknowledged writes in the order of execution."""
        return sorted((each for each in self.writes if each.outcome == ACKNOWLEDGED), key=lambda each: each.row.time)
