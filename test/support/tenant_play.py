"""Runs the scripts of tenant_scripts.py against a port, compares the results, and shrinks a failing script."""

import collections
import contextlib
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

import wire
from application_forms import READ_CLAIMS, round_trip
from tenant_deviations import LOCK_NOT_AVAILABLE, Amendment, Deviations
from tenant_events import Events
from tenant_roads import Definition
from tenant_schema import RESTORE_CATALOG, RESTORE_ROWS
from tenant_scripts import ADMINISTRATOR, CLIENTS, LOGINS, Event, Purpose, Step, definitions_of

SCRIPTS_PER_VACUUM = 200
READ_ON_PRIMARY = wire.query("SELECT FROM pg_catalog.pg_database LIMIT 0")


@dataclass(frozen=True)
class Outcome:
    """The compared parts of a response, in order: rows, command tags, SQLSTATE and the transaction status."""
    parts: tuple
    error_text: str  # printed, but not compared
    answers: dict[str, wire.Answer] = field(default_factory=dict, repr=False)  # by client

    @staticmethod
    def of(answer: wire.Answer, client: str = "") -> "Outcome":
        parts, error_text = [], ""
        for each in answer.messages:
            if each.kind == "D":
                parts.append(each.values())
            elif each.kind in "CZ":
                parts.append(each.text())
            elif each.kind == "E":
                parts.append("{S} {C}".format(**each.fields()))
                error_text = ": ".join(each.fields()[letter] for letter in "MD" if letter in each.fields())
        return Outcome(tuple(parts), error_text, {client: answer})

    @staticmethod
    def of_all(answers: dict[str, wire.Answer]) -> "Outcome":
        return Outcome(tuple(f"{client}: {Outcome.of(answer)}" for client, answer in answers.items()), "", answers)

    def __str__(self):
        return ", ".join(map(str, self.parts)) + (f" ({self.error_text})" if self.error_text else "")


class Player:
    """Runs scripts one after another against a server or a pgtorii.

    The database is restored by DDL through the same port, so that pgtorii invalidates its query and catalog caches.
    With `reuses_connections`, a new client gets an old connection after DISCARD ALL, which is faster.
    """

    def __init__(self, port: int, *, reuses_connections: bool = False, events: Events | None = None):
        self._port = port
        self._reuses_connections = reuses_connections
        self._events = events
        self._idle: dict[str, wire.Wire] = {}
        self._admin = wire.Wire(port).log_in(**LOGINS[ADMINISTRATOR])
        self._scripts_run = 0

    def close(self) -> None:
        for connection in (self._admin, *self._idle.values()):
            connection.abort()

    def _run_as_admin(self, sql: str) -> None:
        error = self._admin.query(sql).error
        assert error is None, f"{error} in {sql}"

    def _set_up(self, definitions: list[Definition], restores_catalog: bool) -> None:
        """Resets the database in one transaction. The comment on the table `one` holds the last script's cleanup."""
        self._scripts_run += 1
        if self._scripts_run % SCRIPTS_PER_VACUUM == 0:
            self._run_as_admin("VACUUM")
        drops = "".join(f"{each.drop};" for each in reversed(definitions))
        self._run_as_admin(f"""
            SET LOCAL lock_timeout = 0; SET LOCAL synchronous_commit = remote_apply;
            SET LOCAL check_function_bodies = off;
            DO $$BEGIN EXECUTE coalesce(obj_description('one'::regclass, 'pg_class'), ''); END$$;
            COMMENT ON TABLE one IS '{drops}{RESTORE_CATALOG.replace("'", "''") * restores_catalog}';
            ALTER TABLE one OWNER TO app;  -- DDL, also for a script without objects
            {RESTORE_ROWS}
            SET LOCAL ROLE app;
            {"".join(f"{each.create};" for each in definitions)}""")

    def _connect(self, client: str, reads_unset_names: bool) -> wire.Wire:
        if reads_unset_names and client in self._idle:  # DISCARD ALL leaves the names of custom settings defined
            self._idle.pop(client).close()
        if client in self._idle:
            return self._idle.pop(client)
        return (self._events.connect() if self._events else wire.Wire(self._port)).log_in(**LOGINS[client])

    def _disconnect(self, client: str, connection: wire.Wire, takes_locks: bool) -> None:
        """Releases advisory locks first, because a disconnect releases them at an unknown later time."""
        if self._reuses_connections or takes_locks:
            connection.query("ROLLBACK")
            connection.query("DISCARD ALL" if self._reuses_connections else "SELECT pg_advisory_unlock_all()")
        if self._reuses_connections:
            self._idle[client] = connection
        else:
            connection.close()

    def play(self, script: list[Step], amendments: Mapping[int, Amendment]) -> Iterator[Outcome]:
        """Yields the outcome of each step. A caller that stops early must close the iterator."""
        definitions = definitions_of(script)
        self._set_up(definitions, any(step.purpose is Purpose.DDL for step in script))
        takes_locks = any("advisory" in text for text in (*(step.shown for step in script),
                                                          *(each.create for each in definitions)))
        reads_unset_names = any(READ_CLAIMS.encode() in step.request for step in script)
        connections: dict[str, wire.Wire] = {}
        in_transaction: dict[str, bool] = {}

        def ask(client: str, request: bytes) -> wire.Answer:
            if client not in connections:
                connections[client] = self._connect(client, reads_unset_names)
            answer = round_trip(connections[client], request)
            if answer.kinds.endswith("Z"):
                in_transaction[client] = answer.status != "I"
            elif self._events:
                connections.pop(client).abort()
            return answer

        def disconnect(client: str) -> None:
            if client in connections:
                self._disconnect(client, connections.pop(client), takes_locks)

        try:
            for at, step in enumerate(script):
                if at in amendments:
                    step = amendments[at].step
                    for client in amendments[at].ended:
                        disconnect(client)
                if step.request:
                    yield Outcome.of(ask(step.client, step.request), step.client)
                    continue
                # A batch may have skipped a COMMIT. The scripts are not about interrupted transactions.
                is_skipped = step.event is Event.TERMINATION and any(in_transaction.get(each) for each in connections)
                if not step.event:
                    disconnect(step.client)
                elif self._events and not is_skipped:
                    self._events.cause(step.event)
                probed = [each for each in CLIENTS if each in connections
                          and step.event is Event.TERMINATION and not is_skipped]
                yield Outcome.of_all({client: ask(client, READ_ON_PRIMARY) for client in probed})
        finally:
            if self._events:
                self._events.cause(Event.FREE_POOL)
            for client, connection in connections.items():
                with contextlib.suppress(ConnectionError):
                    self._disconnect(client, connection, takes_locks)


@dataclass(frozen=True)
class Difference:
    """A script whose last step was answered wrongly."""
    script: list[Step]
    wanted: list[Outcome]
    got: Outcome

    def __str__(self):
        lines = [f"    {each.create};" for each in definitions_of(self.script)]
        lines += [f"    {step.client}: {step.shown}" + f"    -- {outcome}" * bool(outcome.parts)
                  for step, outcome in zip(self.script, self.wanted, strict=True)]
        return "\n".join([*lines, f"  wanted: {self.wanted[-1]}", f"  got:    {self.got}"])


def _expected(script: list[Step], amendments: dict[int, Amendment], oracle: Player) -> list[Outcome]:
    """Ends before a step that hits lock_timeout, because a read from the cache or on a standby would not wait."""
    wanted = []
    with contextlib.closing(oracle.play(script, amendments)) as outcomes:
        for step, outcome in zip(script, outcomes, strict=True):
            if f"ERROR {LOCK_NOT_AVAILABLE}" in outcome.parts and step.event is not Event.EARLY_DDL:
                break
            wanted.append(outcome)
    return wanted


def _is_alike(wanted: Outcome, got: Outcome, amendment: Amendment | None) -> bool:
    if not amendment:
        return wanted.parts == got.parts
    # An amendment may add these commands.
    left, right = ([each for each in side.parts if each not in ("BEGIN", "START TRANSACTION", "ROLLBACK")]
                   for side in (wanted, got))
    return left == right or not amendment.is_compared


def compare(script: list[Step], oracle: Player, tested: Player,
            deviations: Deviations | None = None, counts: collections.Counter | None = None) -> Difference | None:
    """Returns the first difference from `oracle`, the direct connection, that is not among the `deviations`."""
    amendments: dict[int, Amendment] = {}
    wanted = _expected(script, amendments, oracle)
    with contextlib.closing(tested.play(script, {})) as outcomes:
        for at, step in enumerate(script):
            if at >= len(wanted):
                break
            got = next(outcomes)
            amendment = deviations and deviations.follow(step, got.answers)
            if amendment and got.parts != wanted[at].parts:
                amendments[at] = amendment
                if counts is not None:
                    counts.update(re.findall(r"(?:ERROR|FATAL) \w+", str(got.parts))[:1] or ["DDL that did not wait"])
                wanted = _expected(script, amendments, oracle)
            if at < len(wanted) and not _is_alike(wanted[at], got, amendments.get(at)):
                return Difference(script[:at + 1], wanted[:at + 1], got)
    return None


def without_steps(script: list[Step], start: int, count: int) -> list[Step]:
    """Removes a range of steps. A transaction's first and last steps are always removed together."""
    removed = {step.transaction for step in script[start:start + count]} - {0}
    return [step for step in script[:start] + script[start + count:] if step.transaction not in removed]


def shrink(found: Difference, try_script: Callable[[list[Step]], Difference | None]) -> Difference:
    """Removes ever shorter ranges of steps, until every remaining step is needed for the failure."""
    count = max(len(found.script) // 3, 1)
    while True:
        before = len(found.script)
        end = before - 1
        while end > 0:
            start = max(end - count, 0)
            found = try_script(without_steps(found.script, start, end - start)) or found
            end = min(start, len(found.script) - 1)
        if count == 1 and len(found.script) == before:
            return found
        count = max(count // 2, 1)
