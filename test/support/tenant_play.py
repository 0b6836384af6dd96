"""Runs the scripts of tenant_scripts.py against a port, compares the results, and shrinks a failing script."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import wire
from application_forms import READ_CLAIMS, round_trip
from tenant_roads import Definition
from tenant_schema import RESTORE_CATALOG, RESTORE_ROWS
from tenant_scripts import ADMINISTRATOR, LOGINS, PAUSE, Purpose, Step, definitions_of

LOCK_NOT_AVAILABLE = "ERROR 55P03"
SCRIPTS_PER_VACUUM = 200


@dataclass(frozen=True)
class Outcome:
    """The compared parts of a response, in order: rows, command tags, SQLSTATE and the transaction status."""
    parts: tuple
    error_text: str  # printed, but not compared

    @staticmethod
    def of(answer: wire.Answer) -> "Outcome":
        parts, error_text = [], ""
        for each in answer.messages:
            if each.kind == "D":
                parts.append(each.values())
            elif each.kind in "CZ":
                parts.append(each.text())
            elif each.kind == "E":
                parts.append(f"ERROR {each.fields()['C']}")
                error_text = each.fields()["M"]
        return Outcome(tuple(parts), error_text)

    def __str__(self):
        return ", ".join(map(str, self.parts)) + (f" ({self.error_text})" if self.error_text else "")


class Player:
    """Runs scripts one after another against a server or a pgtorii.

    The database is restored by DDL through the same port, so that pgtorii invalidates its query and catalog caches.
    With `reuses_connections`, a new client gets an old connection after DISCARD ALL, which is faster.
    """

    def __init__(self, port: int, *, reuses_connections: bool = False, pause: Callable[[], None] = lambda: None):
        self._port = port
        self._reuses_connections = reuses_connections
        self._pause = pause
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
        return self._idle.pop(client, None) or wire.Wire(self._port).log_in(**LOGINS[client])

    def _disconnect(self, client: str, connection: wire.Wire, takes_locks: bool) -> None:
        """Releases advisory locks first, because a disconnect releases them at an unknown later time."""
        if self._reuses_connections or takes_locks:
            connection.query("ROLLBACK")
            connection.query("DISCARD ALL" if self._reuses_connections else "SELECT pg_advisory_unlock_all()")
        if self._reuses_connections:
            self._idle[client] = connection
        else:
            connection.close()

    def play(self, script: list[Step]) -> Iterator[Outcome]:
        """Yields the outcome of each step. A caller that stops early must close the iterator."""
        definitions = definitions_of(script)
        self._set_up(definitions, any(step.purpose is Purpose.DDL for step in script))
        takes_locks = any("advisory" in text for text in (*(step.shown for step in script),
                                                          *(each.create for each in definitions)))
        reads_unset_names = any(READ_CLAIMS.encode() in step.request for step in script)
        connections: dict[str, wire.Wire] = {}
        try:
            for step in script:
                if step.request:
                    if step.client not in connections:
                        connections[step.client] = self._connect(step.client, reads_unset_names)
                    yield Outcome.of(round_trip(connections[step.client], step.request))
                    continue
                if step is PAUSE:
                    self._pause()
                elif step.client in connections:
                    self._disconnect(step.client, connections.pop(step.client), takes_locks)
                yield Outcome((), "")
        finally:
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


def compare(script: list[Step], oracle: Player, tested: Player) -> Difference | None:
    """Returns the first difference from `oracle`, the direct connection. The script is cut before a step that hits
    lock_timeout there, because a read from the cache or on a standby would not wait for the lock."""
    wanted = []
    with contextlib.closing(oracle.play(script)) as outcomes:
        for outcome in outcomes:
            if LOCK_NOT_AVAILABLE in outcome.parts:
                break
            wanted.append(outcome)
    with contextlib.closing(tested.play(script)) as outcomes:
        for count, (expected, got) in enumerate(zip(wanted, outcomes, strict=False), 1):
            if got.parts != expected.parts:
                return Difference(script[:count], wanted[:count], got)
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
