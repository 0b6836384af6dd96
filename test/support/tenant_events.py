"""Causes the events of tenant_scripts.py in a pgtorii and its servers. On a direct connection they do not happen."""

import select
import time

import harness
import wire
from gate import Gate
from tenant_scripts import CLIENTS, LOGINS, Event

QUEUE_LENGTH = 2
CONSOLE_LOGIN = {"user": "operator", "database": "console", "password": "secret"}
# The admin console tells which clients wait for a connection.
GATE_SETTINGS = {"console_database": "console", "admin_users": "operator", "pool_passwd": "pool_passwd",
                 "files": {"pool_passwd": "operator:TEXTsecret\n"}, "query_wait_queue_max": QUEUE_LENGTH}
HOLD_CONNECTION = wire.query("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM public.one")


def _has_input(client: wire.Wire, seconds: float = 0) -> bool:
    return client.has_unread() or bool(select.select([client.socket], [], [], seconds)[0])


class Events:
    def __init__(self, gate: Gate):
        self._gate = gate
        self._observer = gate.cluster.primary.session()
        self._console = wire.Wire(gate.port)
        assert self._console.prove(**CONSOLE_LOGIN).error is None
        self._spare: list[wire.Wire] = []
        self._blockers: list[wire.Wire] = []  # they hold a connection to the primary, or wait for one

    def close(self) -> None:
        self._observer.close()
        for each in (self._console, *self._spare, *self._blockers):
            each.abort()

    def connect(self) -> wire.Wire:
        return _ImpatientClient(self._gate.port, self)

    def cause(self, event: Event) -> None:
        if event is Event.PAUSE:
            self._pause()
        elif event is Event.TERMINATION:
            self._pause()  # until its state check has ended, a connection is not known to be clean
            self._gate.cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE usename = 'app'")
        elif event is Event.FREE_POOL:
            self._free_pool()
        else:  # with a client ahead of it in the queue, a request cannot get a connection that was busy only briefly
            self._fill_pool(QUEUE_LENGTH if event is Event.FULL_QUEUE else 1)

    def _pause(self) -> None:
        """Waits briefly for pgtorii's internal queries on the primary."""
        for _ in range(100):
            time.sleep(0.002)
            if not self._observer.one("SELECT count(*) FROM pg_stat_get_activity(NULL) WHERE pid <> pg_backend_pid() "
                                      "AND backend_type = 'client backend' AND coalesce(state, '') NOT LIKE 'idle%'"):
                return

    def _is_waiting(self, client: wire.Wire) -> bool:
        """Returns when the client has input, or waits for a connection."""
        own_row = ("waiting", "127.0.0.1", str(client.socket.getsockname()[1]))
        harness.wait_until(lambda: _has_input(client, 0.003) or own_row in (
            row[3:6] for row in self._console.query("SHOW CLIENTS").rows), "a request is answered or waits")
        return not _has_input(client)

    def _fill_pool(self, waiting: int) -> None:
        while len(self._spare) < len(CLIENTS) + QUEUE_LENGTH:
            self._spare.append(wire.Wire(self._gate.port).log_in(**LOGINS[CLIENTS[0]]))
        while sum(not _has_input(each) for each in self._blockers) < waiting:
            self._blockers.append(self._spare.pop().send(HOLD_CONNECTION))
            self._is_waiting(self._blockers[-1])

    def _free_pool(self) -> None:
        # If pinned clients hold all connections, no blocker gets one.
        is_held_by_clients = not any(map(_has_input, self._blockers))
        for each in self._blockers:
            if is_held_by_clients:
                self._cancel(each)
            each.send(wire.query("ROLLBACK"))
        while self._blockers:
            self._spare.append(each := self._blockers.pop(0))
            errors = [each.answer().error for _ in range(2)]
            assert all(not error or (is_held_by_clients and error["C"] == "57014") for error in errors), errors

    def cancel_if_waiting(self, client: wire.Wire) -> None:
        if self._blockers and self._is_waiting(client):
            self._cancel(client)

    def _cancel(self, client: wire.Wire) -> None:
        with wire.Wire(self._gate.port) as canceler:
            canceler.send(wire.cancel_request(client.pid, client.secret)).read_to_end()


class _ImpatientClient(wire.Wire):
    """Cancels a request that waits for a connection while the pool is full."""

    def __init__(self, port: int, events: Events):
        super().__init__(port)
        self._events = events

    def read(self) -> wire.Message | None:
        if self.pid:
            self._events.cancel_if_waiting(self)
        return super().read()
