"""The record of one run: the only input of the checker. Times are seconds since the epoch."""

import math
from dataclasses import dataclass, field
from typing import NamedTuple

ACKNOWLEDGED, ROLLED_BACK, UNKNOWN = "acknowledged", "rolled back", "unknown"
MARKER = -1  # the ID of rows that are written directly to a server that is not the primary

NO_LOSS = "commit is lost."  # after "No acknowledged" or "No synchronous"
ASYNCHRONOUS_LOSS = "Replication was asynchronous: later commits may be lost, too."
SYNCHRONOUS_LOSS = "Synchronous commits may be lost."
UNPROVEN = "It is unproven that the new primary has all synchronous commits."


class Row(NamedTuple):
    """The server that inserts a row fills in `node` and `time`."""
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
    """An acknowledged write has its row, and a snapshot that includes this row."""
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
    claim: str  # one of the four sentences above, or empty if the DETAIL is incomplete
    lost_bytes: int = 0


@dataclass
class Command:
    """An administrator's command: "promote", "attach" or "detach" by PCP, or "pg_ctl promote"."""
    time: float
    name: str
    node: int
    is_hinted: bool = False
    refused: float = math.inf


@dataclass
class SingleFailure:
    """One failure of a healthy cluster, during which the administrator did nothing."""
    event: str
    of_primary: bool
    synchronous_mode: str
    lacks_standbys: bool = False  # Too few remain to confirm a commit.
    warnings: str = ""  # the output of `pgtorii check` before the failure
    has_resumed: bool = False
    time: float = 0
    shown: str = ""  # pgtorii's open events during an outage
    left_behind: list[int] = field(default_factory=list)  # standbys that never got a commit of the new primary
    is_unconfirmed: bool = False  # That commit was synchronous, and no standby got it.


class Finding(NamedTuple):
    kind: str
    time: float
    text: str


@dataclass
class History:
    is_synchronous: bool
    expects_reports: bool = True  # false for a release that does not log changes of the primary
    max_lag: float = math.inf
    is_guarded: bool = True  # false if the user lets a failover proceed without the proof
    is_provable: bool = True  # false with synchronous_standby_names = '*'
    may_turn_asynchronous: bool = False  # with synchronous_mode = on
    covers_direct_writes: bool = True  # false if pgtorii may not run ALTER SYSTEM
    direct_writes: list[DirectWrite] = field(default_factory=list)
    single_failures: list[SingleFailure] = field(default_factory=list)
    repointings: list[tuple[float, int]] = field(default_factory=list)  # the test pointed a standby at this node
    writes: list[Write] = field(default_factory=list)
    reads: list[Snapshot] = field(default_factory=list)
    reports: list[Report] = field(default_factory=list)
    commands: list[Command] = field(default_factory=list)
    second_primaries: list[tuple[float, int]] = field(default_factory=list)  # pgtorii showed this node as one
    standby_starts: list[tuple[float, int]] = field(default_factory=list)  # this node started as a standby
    records_erased: list[float] = field(default_factory=list)  # every work_dir was emptied
    final_rows: dict[int, frozenset[Row]] = field(default_factory=dict)  # by node
    final_primary: Snapshot | None = None  # read directly, if writes have resumed
    incidents: list[Finding] = field(default_factory=list)  # observed directly, such as a crash

    def acknowledged(self) -> list[Write]:
        """Returns the acknowledged writes in the order of execution."""
        return sorted((each for each in self.writes if each.outcome == ACKNOWLEDGED), key=lambda each: each.row.time)
