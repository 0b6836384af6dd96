"""The only ways in which pgtorii may answer a script of tenant_scripts.py otherwise than a direct connection.

An accepted error is not merely passed over. The step is amended, so that the direct connection fails or ends at the
same statement, and the rest of the script is compared with that. What pgtorii reports as failed must therefore have no
effect, and a session that goes on must have all its state.
"""

import collections
import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

import replies
import wire
from application_forms import DELAY
from framings import BEGINS, ENDS, Command, split_statements, strings_of
from tenant_scripts import DESTRUCTIVE_DDL, Event, Step

REFUSALS = ("53300", "57014")
SERIALIZATION_FAILURE = "40001"
LOCK_NOT_AVAILABLE = "55P03"
SESSION_ENDED = "FATAL 57P01"
MISSING = "SELECT <a prepared statement that does not exist>"  # it has no effect, but pgtorii cannot analyze it

LEADING_COMMENT = re.compile(r"^(/\*.*\*/|--[^\n]*)\s*")
READ_OR_DML = re.compile(r"SELECT|INSERT|UPDATE|DELETE")
CHANGES_SESSION = re.compile(r"pg_try_advisory_lock|set_config", re.IGNORECASE)
ENDS_WITH_BLOCK = re.compile(r"BEGIN|START|COMMIT|ROLLBACK|SAVEPOINT|SET LOCAL|SET TRANSACTION")
UNPARSED = re.compile(r"\+1\+1\+|\.{100}|OLD AS")
# Code whose effects pgtorii may not know: the objects of tenant_roads.py, a statement that it cannot parse, and
# set_config() unless its arguments are plain constants.
OPAQUE = re.compile(rf"(function|column|procedure|view|table)_\d|\blog\(|^DO |{UNPARSED.pattern}|"
                    r"(?i:set_config)(?!\('[\w.]+', '[^']*', (true|false)\)$)")
CANNOT_BE_REPLAYED = re.compile(r"advisory_lock|CREATE TEMP")
NEEDS_PRIMARY = re.compile(r"advisory|FOR SHARE|^(INSERT|UPDATE|DELETE|CREATE|DROP|ALTER|TRUNCATE|GRANT|REVOKE|"
                           r"DISCARD|/\*|--)")
MAY_BE_TEMPORARY = re.compile(r"FROM (scratch|price)")
IS_SNAPSHOT_READER = ("current_setting('transaction_isolation') = 'repeatable read' "
                      "AND current_setting('transaction_read_only') = 'on'")


@dataclass(frozen=True)
class Amendment:
    """What a direct connection does in place of a step."""
    step: Step
    is_compared: bool = True
    ended: tuple[str, ...] = ()  # clients that disconnect


@dataclass
class Unit:
    """The messages up to a Sync or a Query, and their replies."""
    messages: list[bytes] = field(default_factory=list)
    texts: list[list[str]] = field(default_factory=list)  # for each message, the statements that it concerns
    replies: list[list[wire.Message]] = field(default_factory=list)

    @property
    def executed(self) -> list[str]:
        return [LEADING_COMMENT.sub("", text) for message, texts in zip(self.messages, self.texts, strict=True)
                if message[:1] in b"EQ" for text in texts]

    @property
    def is_lone_begin(self) -> bool:
        return len(self.executed) == 1 and all(BEGINS.match(text) for texts in self.texts for text in texts)

    @property
    def leaves_block_open(self) -> bool:
        commands = [each for each in self.executed if BEGINS.match(each) or ENDS.match(each)]
        return bool(commands and BEGINS.match(commands[-1]))

    @property
    def is_interrupted(self) -> bool:
        return wire.FLUSH in self.messages or DELAY in self.messages

    def outside_blocks(self, texts: list[str]) -> list[str]:
        """Leaves out what has no effect after the transaction blocks of this unit."""
        has_block = any(BEGINS.match(each) for each in self.executed)
        return [each for each in texts if not (has_block and ENDS_WITH_BLOCK.match(each))]

    def failure(self) -> tuple[int, int, dict[str, str]] | None:
        """The message that has failed, how many of its statements were completed, and the fields of the error."""
        for at, reply in enumerate(self.replies):
            if error := next((each for each in reply if each.kind == "E"), None):
                return at, sum(each.kind == "C" for each in reply), error.fields()
        return None


@dataclass
class Session:
    """What the answers so far tell about a client's session."""
    status: str = "I"
    prepared: dict[str, str] = field(default_factory=dict)  # the texts of statements, by name
    may_have_state: bool = False  # that cannot be replayed on another connection
    may_have_temporary_tables: bool = False
    # Of the present transaction:
    may_be_refused: bool = False  # its BEGIN was acknowledged while the pool was full, and nothing has run since
    has_lost_table: bool = False
    was_sent_to_primary: bool = False


def _texts_of(message: bytes, prepared: dict[str, str]) -> list[str]:
    """The statements of a Parse, Bind or Query message. Those that it prepares are added to `prepared`."""
    first, second = strings_of(message)
    if message[:1] == b"P":
        prepared[first] = second
    texts = {b"P": [second], b"B": [prepared.get(second, MISSING)]}.get(message[:1]) or split_statements(first)
    for at, text in enumerate(texts):
        if found := re.match(r"PREPARE (\w+).*? AS (.*)", text, re.DOTALL):
            prepared[found[1]] = found[2]
        elif found := re.match(r"EXECUTE (\w+)", text):
            texts[at] = prepared.get(found[1], MISSING)
    return texts


def _units(request: bytes, answer: wire.Answer, prepared: dict[str, str]) -> Iterator[Unit]:
    messages = replies.cut(request)
    counts = replies.answered(messages, answer.messages)
    unit, texts, intended = Unit(), [], dict(prepared)
    for message, start, end in zip(messages, [0, *counts], counts):
        reply = answer.messages[start:end]
        if message[:1] in b"PBQ":
            texts = _texts_of(message, intended)
            if any(each.kind in "1C" for each in reply):
                _texts_of(message, prepared)
        unit.messages.append(message)
        unit.texts.append(texts)
        unit.replies.append(reply)
        if message[:1] == b"S" or (message[:1] == b"Q" and reply):  # a Query is skipped after an error
            yield unit
            unit, intended = Unit(), dict(prepared)


def _concerns_only_rows(text: str) -> bool:
    return bool(READ_OR_DML.match(text)) and not CHANGES_SESSION.search(text)


def _raise(code: str, condition: str = "true") -> str:
    return f"DO $$BEGIN IF {condition} THEN RAISE SQLSTATE '{code}'; END IF; END$$"


def _failing_at(unit: Unit, at: int, completed: int, statements: list[str]) -> bytes:
    """The unit, with `statements` inserted before the statement that has failed."""
    messages = list(unit.messages)
    if messages[at][:1] == b"Q":
        before = split_statements(strings_of(messages[at])[0])[:completed]
        messages[at] = wire.query("\n; ".join(before + statements))
    else:
        messages.insert(at, b"".join(Command.of(each).messages for each in statements))
    return b"".join(messages)


class Deviations:
    """Follows one script. The arguments say which of the parameters that allow SQLSTATE 40001 are in effect, and
    whether pgtorii analyzes functions. If not, a call of any of them, or a trigger anywhere, may end a session with its
    connection."""

    def __init__(self, *, balances_driver_transactions: bool, balances_repeatable_read: bool, analyzes_code: bool):
        self._analyzes_code = analyzes_code
        self._balances_driver_transactions = balances_driver_transactions
        self._balances_repeatable_read = balances_repeatable_read
        self._sessions: dict[str, Session] = collections.defaultdict(Session)
        self._is_pool_full = False

    def follow(self, step: Step, answers: dict[str, wire.Answer]) -> Amendment | None:
        """Takes the answers that each client got in a step. Returns an amendment if they have an error that pgtorii
        may cause. A direct connection can have given the same error by itself."""
        if step.event is Event.TERMINATION:
            return self._follow_termination(step, answers)
        if step.event in (Event.FULL_QUEUE, Event.FULL_POOL, Event.FREE_POOL):
            self._is_pool_full = step.event is not Event.FREE_POOL
        elif step.request:
            return self._follow_request(step, answers[step.client])
        elif not step.event:
            self._sessions.pop(step.client, None)
        return None

    def _follow_termination(self, step: Step, answers: dict[str, wire.Answer]) -> Amendment | None:
        errors = {client: "{S} {C}".format(**answer.error) if answer.error else "closed"
                  for client, answer in answers.items() if answer.error or not answer.kinds.endswith("Z")}
        if errors and all(error == SESSION_ENDED
                          and (self._sessions.pop(client).may_have_state or not self._analyzes_code)
                          for client, error in errors.items()):
            return Amendment(step, is_compared=False, ended=tuple(errors))
        return None

    def _follow_request(self, step: Step, answer: wire.Answer) -> Amendment | None:
        session, request = self._sessions[step.client], b""
        for unit in _units(step.request, answer, session.prepared):
            failure = unit.failure()
            if failure and failure[2]["S"] == "FATAL":
                if failure[2]["C"] not in REFUSALS or not self._may_end(session, unit):
                    return None
                del self._sessions[step.client]
                return Amendment(Step.of(Event.PAUSE), is_compared=False, ended=(step.client,))
            statements = failure and self._cause_of(session, unit, *failure)
            request += _failing_at(unit, *failure[:2], statements) if statements else b"".join(unit.messages)
            self._note(session, unit)
        if step.event is Event.EARLY_DDL:  # a direct connection may have to wait where pgtorii does not, or the reverse
            if not answer.error:
                return Amendment(step, is_compared=False)
            if answer.error["C"] == LOCK_NOT_AVAILABLE:
                return Amendment(Step.of(Event.PAUSE), is_compared=False)
        return Amendment(replace(step, request=request)) if request != step.request else None

    def _note(self, session: Session, unit: Unit) -> None:
        received = [each for reply in unit.replies for each in reply]
        tags = [each.text() for each in received if each.kind == "C"]
        if "DISCARD ALL" in tags:
            session.prepared.clear()
            session.may_have_state = session.may_have_temporary_tables = False
        for text in {text for texts in unit.texts for text in texts}:
            session.may_have_state |= bool(OPAQUE.search(text) or CANNOT_BE_REPLAYED.search(text))
            session.may_have_temporary_tables |= "CREATE TEMP" in text or "writing_" in text
            if DESTRUCTIVE_DDL.search(text):  # even if it has failed
                for other in self._sessions.values():
                    other.has_lost_table |= other is not session and other.status != "I"
        # pgtorii may not know the effects of an EXECUTE in a Query of several statements.
        session.may_have_state |= any(message[:1] == b"Q" and b"EXECUTE " in message and len(texts) > 1
                                      for message, texts in zip(unit.messages, unit.texts, strict=True))
        # Nor does it know what a name means after that request has changed the search path.
        session.may_have_state |= bool(re.search(rb"(?s)search_path.*label\(", b"".join(unit.messages)))
        began_alone = session.status == "I" and unit.is_lone_begin
        session.may_be_refused = self._is_pool_full and (began_alone or session.may_be_refused)
        session.status = received[-1].text() if received and received[-1].kind == "Z" else "E"
        if session.status == "I" or any(re.match("COMMIT|ROLLBACK( AND|$)", each) for each in unit.executed):
            session.may_be_refused = session.has_lost_table = session.was_sent_to_primary = False

    def _cause_of(self, session: Session, unit: Unit, at: int, completed: int, error: dict) -> list[str] | None:
        """The statements that make a direct connection fail alike, if pgtorii may have caused the error."""
        failed = "".join(unit.texts[at][completed:completed + 1])
        if error["C"] in REFUSALS:
            return self._refusal(session, unit, failed, error["C"])
        if error["C"] != SERIALIZATION_FAILURE:
            return None
        if self._balances_driver_transactions and session.has_lost_table:
            return [_raise(SERIALIZATION_FAILURE)]
        needs_primary = len(unit.texts[at]) > 1 or any(  # a Query of several statements always does
            NEEDS_PRIMARY.search(each) or OPAQUE.search(each)
            or (session.may_have_temporary_tables and MAY_BE_TEMPORARY.search(each)) for each in unit.texts[at])
        # So does an unknown statement, and a read that shares the rest of an interrupted request with a command.
        needs_primary |= failed == MISSING or (unit.is_interrupted and any(map(ENDS_WITH_BLOCK.match, unit.executed)))
        # After its first 40001, every read of the transaction needs the primary.
        if self._balances_repeatable_read and session.status == "E" and session.was_sent_to_primary:
            return ["ROLLBACK", "BEGIN", _raise(SERIALIZATION_FAILURE)] if at == completed == 0 else None
        if self._balances_repeatable_read and needs_primary and not session.was_sent_to_primary:
            session.was_sent_to_primary = True
            return [_raise(SERIALIZATION_FAILURE, IS_SNAPSHOT_READER)]
        return None

    # A request that gets no connection. If it begins a transaction, that has failed; a lone BEGIN that arrives whole
    # is acknowledged, and the next statement gets the error. Reads and DML fail. Any other request ends the session,
    # and so may one that has not arrived whole, or whose code pgtorii does not know.

    def _refusal(self, session: Session, unit: Unit, failed: str, code: str) -> list[str] | None:
        if session.status != "I":
            # The block remains, and has failed, if its end arrives in parts and gets no connection. It also does if
            # other statements share the request of COMMIT, because one of them may be BEGIN.
            stays = ((self._is_pool_full and unit.is_interrupted and ENDS.match(failed))
                     or (failed == "COMMIT" and len({text for texts in unit.texts for text in texts}) > 1))
            if stays and unit.replies[-1][-1].body == b"E":
                return ["ROLLBACK", "BEGIN", _raise(code)] if session.status == "E" or session.may_be_refused else None
            # Only a server knows which error an unknown statement gets in a failed transaction.
            is_unknown = failed == MISSING or any(UNPARSED.search(text) for texts in unit.texts for text in texts)
            if is_unknown and session.status == "E" and self._is_pool_full:
                return ["ROLLBACK", "BEGIN", _raise(code)]
            ends_block = ["ROLLBACK"] * (failed == "COMMIT")
            return [*ends_block, _raise(code)] if session.may_be_refused else None
        if not self._is_pool_full:
            return None
        ends_later = unit.is_interrupted and unit.replies[-1][-1].body == b"E" and any(map(BEGINS.match, unit.executed))
        if unit.leaves_block_open or ends_later:
            return None if unit.is_lone_begin and not unit.is_interrupted else ["BEGIN", _raise(code)]
        return [_raise(code)] if all(map(_concerns_only_rows, unit.outside_blocks(unit.executed))) else None

    def _may_end(self, session: Session, unit: Unit) -> bool:
        if not self._is_pool_full or session.status != "I":
            return False
        if unit.is_interrupted or any(UNPARSED.search(text) for texts in unit.texts for text in texts):
            return True
        texts = unit.outside_blocks([LEADING_COMMENT.sub("", text) for texts in unit.texts for text in texts])
        return not unit.leaves_block_open and any(
            not _concerns_only_rows(each) or OPAQUE.search(each) or "advisory" in each or each == MISSING
            for each in texts)
