"""Replays the messages that `bench/applications --record` has recorded from real applications."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import bulk_client
import harness
import servers
import traces
import wire
from runs import SECONDS_PER_RUN, Base, Bout, Sample
from targets import Size

TRACES = Path(__file__).resolve().parent.parent / "test/cluster/routing/traces"


@dataclass(frozen=True)
class Request:
    """The messages up to a Query or Sync."""

    data: bytes
    statements: int


@dataclass(frozen=True)
class Session:
    """A recorded session."""

    parameters: dict[str, str]
    set_up: list[Request]  # up to the last Parse of a named statement, which cannot be repeated
    requests: list[Request]
    is_short: bool  # it ended during the recording


def _session_of(messages: list[traces.Message]) -> Session:
    requests: list[Request] = []
    data, statements, set_up_count = b"", 0, 0
    for message in messages[1:]:
        if message.name == "Terminate":
            break
        data += message.encode()
        statements += message.name in ("Query", "Execute")
        if message.name == "Parse" and message.fields[0]:
            set_up_count = len(requests) + 1
        if message.ends_request:
            requests.append(Request(data, statements))
            data, statements = b"", 0
    return Session(messages[0].fields[0], requests[:set_up_count], requests[set_up_count:],
                   messages[-1].name == "Terminate")


def read_sessions(application: str) -> list[Session]:
    """Returns the sessions of a trace, in the order of their logins."""
    by_number: dict[int, list[traces.Message]] = {}
    for message in traces.parse((TRACES / f"{application}.trace").read_text()):
        by_number.setdefault(message.session, []).append(message)
    return [_session_of(messages) for messages in by_number.values()]


def _send(client: wire.Wire, requests: list[Request]) -> int:
    """Returns the number of statements."""
    for request in requests:
        bulk_client.require_success(client.ask(request.data))
    return sum(request.statements for request in requests)


@dataclass(frozen=True)
class Replay(Base):
    """Each client repeats the trace `key` without pauses. Short sessions log in each time, and the others once."""

    key: str
    title: str
    clients: int = 4
    size: Size = Size(clients=200, links=20)
    needs_sharing: bool = False
    unit: str = "statement"

    @contextmanager
    def surroundings(self, cluster: harness.Cluster) -> Iterator[None]:
        """Creates the application's tables, without rows."""
        servers.load(cluster, TRACES / f"{self.key}.sql")
        yield

    def run(self, bout: Bout) -> Sample:
        """Runs for a time; opening the sessions is part of what the proxy has used."""
        sessions = read_sessions(self.key)
        before, begin = bout.usage(), time.monotonic()
        with ThreadPoolExecutor(self.clients) as threads:
            statements = sum(threads.map(lambda _: self._repeat(bout.port, sessions, begin + SECONDS_PER_RUN),
                                         range(self.clients)))
        elapsed = time.monotonic() - begin
        return Sample(statements, statements / elapsed, bout.usage() - before)

    def _repeat(self, port: int, sessions: list[Session], end: float) -> int:
        """Plays the whole trace at least once, and returns the number of statements."""
        statements = 0
        clients: dict[int, wire.Wire] = {}
        try:
            while not statements or time.monotonic() < end:
                for number, session in enumerate(sessions):
                    if number not in clients:
                        clients[number] = bulk_client.log_in(port, servers.DATABASE, self.by_tls, self.by_scram,
                                                             session.parameters)
                        statements += _send(clients[number], session.set_up)
                    statements += _send(clients[number], session.requests)
                    if session.is_short:
                        clients.pop(number).close()
        finally:
            for client in clients.values():
                client.close()
        return statements
