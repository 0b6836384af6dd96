"""The clients of bench/failover, and what they see of one failure."""

import contextlib
import itertools
import threading
import time
from collections import Counter
from dataclasses import dataclass

import harness
import wire
from failover_cases import Case, Faults
from failover_servers import DETECTION

WRITE_INTERVAL = 0.04  # seconds between the writes of a client
SETTLING_SECONDS = 3  # seconds before the failure, and after the recovery
OUTAGE_LIMIT = 3 * DETECTION
REPLY_TIMEOUT = 5  # seconds that a new or an idle client waits for a reply
_WRITE_AND_READ = "INSERT INTO writes VALUES (0) RETURNING (SELECT string_agg(id::text, ' ') FROM writes)"
_row_ids = itertools.count(1)


@dataclass
class Outcome:
    gap: float  # the longest time in which no client of the proxy could write
    lost_commits: int | None  # None if new clients never could write again
    old_sessions_write: bool
    errors: Counter[str]
    lost_connections: int
    lost_idle: int


def _connect(port: int, timeout: float) -> wire.Wire:
    client = wire.Wire(port)
    client.socket.settimeout(timeout)
    return client.log_in(user="postgres", database="postgres", application_name="bench")


class Writer(threading.Thread):
    """A client that writes until it is told to stop, and connects again when it has to."""

    def __init__(self, port: int, stopping: threading.Event):
        super().__init__(daemon=True)
        self.acknowledged: list[tuple[float, int]] = []  # the time and row ID of each acknowledged INSERT
        self.errors: Counter[str] = Counter()
        self.lost_connections = 0
        self._port, self._stopping = port, stopping
        self.start()

    def run(self) -> None:
        while not self._stopping.wait(WRITE_INTERVAL):
            with contextlib.suppress(OSError, AssertionError), _connect(self._port, 2 * OUTAGE_LIMIT) as client:
                with contextlib.suppress(OSError, AssertionError):
                    while self._write(client):
                        if self._stopping.wait(WRITE_INTERVAL):
                            return
                self.lost_connections += 1

    def _write(self, client: wire.Wire) -> bool:
        """Returns whether the connection is still open."""
        number = next(_row_ids)
        answer = client.query(f"INSERT INTO writes VALUES ({number})")
        if not answer.kinds.endswith("Z"):
            return False
        if answer.error:
            self.errors[answer.error["C"]] += 1
        else:
            self.acknowledged.append((time.monotonic(), number))
        return True


def _write_and_read(client: wire.Wire) -> set[int] | None:
    """The rows of the primary, or None if the client cannot write."""
    with contextlib.suppress(OSError, AssertionError):
        answer = client.query(_WRITE_AND_READ)
        if answer.kinds.endswith("Z") and not answer.error:
            return set(map(int, (answer.one or "").split()))
    return None


def _wait_for_recovery(port: int, deadline: float) -> set[int] | None:
    """Returns the rows of the primary as soon as a new client can write."""
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, AssertionError), _connect(port, REPLY_TIMEOUT) as client:
            if (rows := _write_and_read(client)) is not None:
                return rows
        time.sleep(0.5)
    return None


def measure(case: Case, faults: Faults, count: int) -> Outcome:
    """Injects the failure while `count` clients write and as many are idle. Returns what they have seen."""
    port, stopping = faults.target.port, threading.Event()
    idle = [_connect(port, REPLY_TIMEOUT) for _ in range(count)]
    for client in idle:
        client.query("SET work_mem = '5MB'")
    writers = [Writer(port, stopping) for _ in range(count)]
    everyone = writers + ([Writer(faults.cluster.primary.port, stopping)] if case.has_direct_writer else [])
    harness.wait_until(lambda: all(each.acknowledged for each in everyone), "every client has written")
    time.sleep(SETTLING_SECONDS)
    if case.prepare:
        case.prepare(faults)
        time.sleep(SETTLING_SECONDS)

    failed_at = time.monotonic()
    case.fail(faults)
    time.sleep(SETTLING_SECONDS + DETECTION * case.is_silent)
    has_recovered = _wait_for_recovery(port, failed_at + OUTAGE_LIMIT) is not None
    time.sleep(SETTLING_SECONDS * has_recovered)
    acknowledged = {number for each in everyone for _, number in each.acknowledged}
    rows = _wait_for_recovery(port, failed_at + OUTAGE_LIMIT + 2 * REPLY_TIMEOUT) if has_recovered else None
    stopping.set()

    times = [failed_at, *sorted(at for each in writers for at, _ in each.acknowledged if at > failed_at),
             time.monotonic()]
    return Outcome(gap=max(later - at for at, later in itertools.pairwise(times)),
                   lost_commits=None if rows is None else len(acknowledged - rows),
                   old_sessions_write=times[-1] - times[-2] < SETTLING_SECONDS,
                   errors=sum((each.errors for each in writers), Counter()),
                   lost_connections=sum(each.lost_connections for each in writers),
                   lost_idle=0 if rows is None else sum(_write_and_read(client) is None for client in idle))
