"""Counts the work that pgtorii adds for the servers, without knowing the text of its queries."""

import contextlib
import re
import time
from collections.abc import Callable
from dataclasses import dataclass, field

import harness
import server_log
import stage as stages
import wire
from relay import Relay

CHECK_DATABASE = "template1"  # health and replication checks use this database, and are not counted
LOOKUP_ROUND_TRIPS = 6  # the most round trips of one catalog lookup
QUIET_SECONDS = 0.05  # seconds without a request, after which background work counts as finished

_CANCEL_CODE = wire.cancel_request(0, b"")[4:8]
_UNCOUNTED_SQL = {"", "BEGIN", "COMMIT", "ROLLBACK", "DISCARD SEQUENCES"}
_REST_OF_NAME = re.compile(r"^[\w /:]*: ")  # left by server_log if a prepared statement's name has a colon


@dataclass
class Cost:
    """`statements` has pgtorii's internal statements on all servers. The counts cover all traffic to the primary."""
    round_trips: int = 0
    connections: int = 0
    cancels: int = 0
    statements: list[str] = field(default_factory=list)

    def __repr__(self):
        samples = list(dict.fromkeys(" ".join(each.split())[:40] for each in self.statements))[:3]
        return (f"{self.round_trips} round trips, {self.connections} connections, {self.cancels} cancels, "
                f"{len(self.statements)} internal statements {samples}")


class Meter(Relay):
    """A relay that counts the traffic from a Stage's pgtorii to the primary. Create it before the first client."""

    def __init__(self, stage: stages.Stage):
        super().__init__(target=stage.cluster.primary.port)
        self._logs = [server.log for server in stage.cluster.servers]
        self._client_sql = set(_UNCOUNTED_SQL)
        self._cost = Cost()
        self._last_request = 0.0
        stage.enter_context(self)
        stage.settings = stages.NO_CATALOG_CHECKS | {
            "worker_threads": 1, "backend_port0": self.port, "health_check_database": CHECK_DATABASE,
            "sr_check_database": CHECK_DATABASE, "limits": {"slow_commit": 60_000}} | stage.settings

    def run(self, client: wire.Wire, *requests: str | tuple) -> None:
        """Runs statements, which do not count as internal."""
        self._client_sql.update(each if isinstance(each, str) else each[0] for each in requests)
        stages.run(client, *requests)

    @contextlib.contextmanager
    def counting(self):
        """Yields a Cost. Its counters grow during the block, and its statements are filled in at the end."""
        self.wait_for_quiet()
        marks = [log.mark() for log in self._logs]
        cost = self._cost = Cost()
        yield cost
        self.wait_for_quiet()
        self._cost = Cost()
        cost.statements = [
            each.text for log, mark in zip(self._logs, marks) for each in server_log.entries(log.since(mark))
            if each.database not in (CHECK_DATABASE, "") and self._is_internal(each.text)]

    def steady_cost(self, work: Callable[[], object], times: int = 3) -> Cost:
        """Returns the cost of repeating `work` after a warm-up. Takes the lower of two measurements, because a
        background catalog lookup can be late."""
        for _ in range(2):
            work()
            self.wait_for_quiet()
        costs = []
        for _ in range(2):
            with self.counting() as cost:
                for _ in range(times):
                    work()
            if not cost.statements:
                return cost
            costs.append(cost)
        return min(costs, key=lambda each: (each.round_trips, each.connections))

    def _is_internal(self, text: str) -> bool:
        """Whether pgtorii generated this text. It may also join several of the client's statements for a standby."""
        parts = {part.strip() for part in _REST_OF_NAME.sub("", text).split(";")}
        return text not in self._client_sql and not parts <= self._client_sql

    def wait_for_quiet(self) -> None:
        harness.wait_until(lambda: time.monotonic() - self._last_request > QUIET_SECONDS,
                           "pgtorii sends no more requests")

    def make_observer(self) -> Callable[[bytes], None]:
        unread = bytearray()
        is_counted = None

        def pop_message(length_at: int) -> bytes:
            end = length_at + int.from_bytes(unread[length_at:length_at + 4], "big")
            if len(unread) < max(end, length_at + 4):
                return b""
            message = bytes(unread[:end])
            del unread[:end]
            return message

        def observe(data: bytes) -> None:
            nonlocal is_counted
            unread.extend(data)
            while is_counted is None and (packet := pop_message(0)):
                if packet[4:8] == _CANCEL_CODE:
                    self._cost.cancels += 1
                elif packet != wire.SSL_REQUEST:
                    is_counted = wire.cstr(CHECK_DATABASE) not in packet
                    self._cost.connections += is_counted
            if is_counted:
                self._last_request = time.monotonic()
                kinds = {message[:1] for message in iter(lambda: pop_message(1), b"")}
                self._cost.round_trips += bool(kinds & {b"Q", b"S", b"H"})  # one for requests that arrive together

        return observe
