"""Shortens a recording to a trace, and gives each statement its expected route. No message is changed."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

import traces
from apps.server_time import is_begin, is_end, is_strict_read_write, is_write, normalized

SESSIONS_MAX = 4
READS_PER_TRANSACTION_MAX = 5
_READ = re.compile(r"\(?(SELECT|WITH)\b", re.IGNORECASE)
_SETTING = re.compile(r"(SET|RESET|DISCARD)\b", re.IGNORECASE)
_NEEDS_PRIMARY = re.compile(r"\b(pg_\w*advisory\w*|currval|lastval)\(", re.IGNORECASE)
_ADVISORY_LOCK = re.compile(r"\bpg_(?:try_)?advisory_(un)?lock\(")
_MAY_NEED_PRIMARY = re.compile(r"\b(pg_\w+|information_schema|now|current_(date|time\w*))\b", re.IGNORECASE)


@dataclass
class Request:
    """The messages up to a Query or Sync."""

    position: int  # in the recording
    messages: list[traces.Message] = field(default_factory=list)
    statements: list[tuple[traces.Message, str]] = field(default_factory=list)  # each Query or Execute, with its text

    @property
    def texts(self) -> list[str]:
        """Normalized."""
        return [normalized(text) for _, text in self.statements]

    @property
    def is_setting(self) -> bool:
        """Whether it only changes settings."""
        return bool(self.statements) and all(map(_SETTING.match, self.texts))


def _sessions(recording: list[traces.Message]) -> Iterator[list[Request]]:
    statements = traces.Statements()
    sessions: dict[int, list[Request]] = {}
    for position, message in enumerate(recording):
        requests = sessions.setdefault(message.session, [])
        if not requests or requests[-1].messages[-1].ends_request:
            requests.append(Request(position))
        requests[-1].messages.append(message)
        if (text := statements.executed_by(message)) is not None:
            requests[-1].statements.append((message, text))
    yield from sessions.values()


def _transactions(requests: list[Request]) -> Iterator[list[Request]]:
    current: list[Request] = []
    for request in requests:
        current.append(request)
        if not any(map(is_begin, current[0].texts)) or any(map(is_end, request.texts)):
            yield current
            current = []


def _set_routes(transaction: list[Request], holds_lock: bool) -> None:
    """The reads of a read-only transaction belong on a standby. Before a write or under a lock, any route will do."""
    statements = [(message, normalized(text)) for request in transaction for message, text in request.statements]
    is_read_only = not holds_lock and not any(is_write(text) or _NEEDS_PRIMARY.search(text) for _, text in statements)
    is_bound = False
    for message, text in statements:
        is_bound = is_bound or is_write(text) or is_strict_read_write(text)
        if is_write(text) or _NEEDS_PRIMARY.search(text) or (is_bound and _READ.match(text)):
            message.route = "primary"
        elif is_read_only and _READ.match(text) and not _MAY_NEED_PRIMARY.search(text):
            message.route = "standby"


def _shortened(transaction: list[Request]) -> Iterator[Request]:
    """Keeps the first and the last request, some distinct ones before the first write, that write, and one read."""
    seen: list[list[str]] = []
    has_written = has_read_since = False
    for request in transaction:
        texts = request.texts
        if request is transaction[0] or request is transaction[-1]:
            yield request
        elif has_written:
            if not has_read_since and any(map(_READ.match, texts)):
                has_read_since = True
                yield request
        elif any(map(is_write, texts)):
            has_written = True
            yield request
        elif texts not in seen and len(seen) < READS_PER_TRANSACTION_MAX:
            seen.append(texts)
            yield request


def _missing_parses(session: list[Request], kept: list[Request]) -> list[traces.Message]:
    """The Parse messages of named statements that the kept requests use, but do not prepare."""
    def names(requests: list[Request], kind: str, at: int) -> dict[str, traces.Message]:
        return {each.fields[at]: each for request in requests for each in request.messages if each.name == kind}

    missing = names(kept, "Bind", 1).keys() - names(kept, "Parse", 0).keys()
    return [parse for name, parse in names(session, "Parse", 0).items() if name in missing]


def _new_in(session: list[Request], start: int, seen: list[list[list[str]]]) -> tuple[list[Request], list[Request]]:
    """Returns the session's setup, and its requests from `start` on, without the transaction blocks in `seen`."""
    setup, kept = session[:1], []
    locks = 0
    for transaction in _transactions(session[1:]):
        _set_routes(transaction, holds_lock=locks > 0)
        locks += sum(-1 if found[1] else 1 for request in transaction for text in request.texts
                     for found in _ADVISORY_LOCK.finditer(text))
        first, short = transaction[0], list(_shortened(transaction))
        shape = [request.texts for request in short]
        if first.is_setting and first is session[len(setup)]:
            setup.append(first)
        elif first.position >= start and (len(short) == 1 or shape not in seen):
            seen.append(shape)
            kept += short
    return setup, kept


def make(recording: list[traces.Message], start: int) -> tuple[list[traces.Message], list[str]]:
    """Returns the messages and the statements of the sessions that are active from `start` on, one after another."""
    chosen: list[list[Request]] = []
    seen: list[list[list[str]]] = []
    for session in _sessions(recording):
        setup, kept = _new_in(session, start, seen)
        if any(request.statements and not request.is_setting for request in kept):
            if parses := _missing_parses(session, kept):
                setup.append(Request(0, [*parses, traces.Message(0, "Sync", ())]))
            chosen.append(setup + kept)
    del chosen[SESSIONS_MAX:]
    return ([replace(message, session=number) for number, session in enumerate(chosen, 1)
             for request in session for message in request.messages],
            [text for session in chosen for request in session for _, text in request.statements])
