"""Packs the requests of a random session into other messages, as other drivers would send the same statements.

A framing can change what the statements do, since an error skips the rest of its request. The expected answers are
therefore those of a direct connection in the same framing.
"""

import enum
import random
import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass

import replies
import wire
from application_forms import DELAY, literal

# A string constant, a comment, a parameter or a semicolon. Comments are nested one level deep at most.
TOKEN = re.compile(r"'[^']*'|(\$[a-z]*\$).*?\1|--[^\n]*|/\*(?:/\*.*?\*/|.)*?\*/|\$\d+|;", re.DOTALL)
BEGINS = re.compile(r"BEGIN|START TRANSACTION")
ENDS = re.compile(r"(COMMIT|ROLLBACK)$")
CONTROLS_TRANSACTION = re.compile(r"BEGIN|START|COMMIT|ROLLBACK|SAVEPOINT|RELEASE|SET TRANSACTION")
AUTOSAVE = "SAVEPOINT PGJDBC_AUTOSAVE"


class Framing(enum.Enum):
    MIXED = enum.auto()      # as the script was generated
    QUERY = enum.auto()      # Query messages, with constants for parameters
    ONE_SYNC = enum.auto()   # several statements before one Sync, as pgjdbc sends BEGIN and SAVEPOINT
    SYNC_EACH = enum.auto()  # a Sync after each statement
    LATE_SYNC = enum.auto()  # either of the last two, with a delay or a Flush somewhere before the Sync


def split_statements(text: str) -> list[str]:
    ends = [each.start() for each in TOKEN.finditer(text) if each[0] == ";"] if ";" in text else []
    return [text[start + 1:end].strip() for start, end in zip([-1, *ends], [*ends, len(text)], strict=True)]


def strings_of(message: bytes) -> list[str]:
    """The first two strings of a Parse, Bind or Query message."""
    return [each.decode() for each in message[5:].split(b"\0", 2)[:2]]


def _with_constants(text: str, bind: bytes) -> str:
    rest = bind[5:].split(b"\0", 2)[2]
    format_count, = struct.unpack_from("!H", rest)
    values = [{"\0": "false", "\1": "true"}.get(each, each)  # text is the only other type that is sent as binary
              for each in wire.Message("D", rest[2 + 2 * format_count:]).values()]
    constants = {f"${number}": literal(value) for number, value in enumerate(values, 1)}
    return TOKEN.sub(lambda found: constants.get(found[0], found[0]), text) if values else text


@dataclass(frozen=True)
class Command:
    """A statement in both protocols. `text` is empty for what a Query cannot express, such as a named statement."""
    messages: bytes  # without a Sync
    text: str = ""

    @staticmethod
    def of(text: str, describe: bytes = b"") -> "Command":
        return Command(wire.parse(text) + wire.bind() + describe + wire.execute(), text)


def commands_of(request: bytes) -> list[Command]:
    commands, group = [], []
    for message in replies.cut(request):
        if message[:1] in b"PBDEC":
            group.append(message)
        if group and message[:1] in b"ESQ":
            core = [each for each in group if each[:1] != b"D"]
            is_unnamed = ([each[:1] for each in core] == [b"P", b"B", b"E"] and not strings_of(core[0])[0]
                          and strings_of(core[1]) == ["", ""])
            text = _with_constants(strings_of(core[0])[1], core[1]) if is_unnamed else ""
            commands.append(Command(b"".join(group), text))
            group = []
        if message[:1] == b"Q":
            commands += [Command.of(text, b"" if CONTROLS_TRANSACTION.match(text) else wire.describe_portal())
                         for text in split_statements(strings_of(message)[0])]
    return commands


class Framer:
    """Frames the requests of one session, in their order."""

    def __init__(self, framing: Framing, rng: random.Random):
        self._rng = rng
        self._is_late = framing is Framing.LATE_SYNC
        self._framing = rng.choice((Framing.ONE_SYNC, Framing.SYNC_EACH)) if self._is_late else framing
        is_batched = self._framing is Framing.ONE_SYNC
        self._join_shares = (1, rng.choice((0, 0.2, 0.4))) if is_batched else rng.choice([(0, 0), (0, 0), (0.5, 0.15)])
        # pgjdbc sends its own commands in the same request. Its versions and modes differ in the messages.
        self._has_autosave = is_batched and rng.random() < 0.35
        self._sent_as_query = rng.choice([(), (), (AUTOSAVE,), (AUTOSAVE, "BEGIN", "BEGIN READ ONLY")])
        self._names_commands = is_batched and rng.random() < 0.4
        self._named: set[str] = set()
        self._is_in_transaction = False

    def frame(self, requests: list[bytes]) -> Iterator[tuple[slice, bytes]]:
        """Yields each new request, with the range of `requests` that it replaces."""
        if self._framing is Framing.MIXED:
            yield from ((slice(at, at + 1), request) for at, request in enumerate(requests))
            return
        parts, start, batch = [commands_of(each) for each in requests], 0, []
        for end, commands in enumerate(parts, 1):
            batch += commands
            if end == len(parts) or not self._joins(commands[-1], parts[end][0]):
                request = self._as_queries(batch) if self._framing is Framing.QUERY else self._as_extended(batch)
                yield slice(start, end), self._interrupted(request) if self._is_late else request
                start, batch = end, []

    def _joins(self, last: Command, following: Command) -> bool:
        after_begin, otherwise = self._join_shares
        if BEGINS.match(last.text) or last.text.startswith("SAVEPOINT"):
            return self._rng.random() < after_begin
        # These are often skipped or refused in a batch, which leaves little of the script.
        is_fragile = CONTROLS_TRANSACTION.match(following.text) or "DISCARD ALL" in (last.text, following.text)
        return self._rng.random() < otherwise * (0.3 if is_fragile else 1)

    @staticmethod
    def _as_queries(batch: list[Command]) -> bytes:
        if all(each.text for each in batch):
            return wire.query("\n; ".join(each.text for each in batch))  # a text may end with a comment
        return b"".join(wire.query(each.text) if each.text else each.messages + wire.SYNC for each in batch)

    def _as_extended(self, batch: list[Command]) -> bytes:
        if self._framing is Framing.SYNC_EACH:
            return b"".join(each.messages + wire.SYNC for each in batch)
        sent = []
        for command in batch:
            if self._has_autosave and self._is_in_transaction and not CONTROLS_TRANSACTION.match(command.text):
                sent.append(Command.of(AUTOSAVE))
            sent.append(command if sent else self._as_named(command))  # a later Parse might be skipped
            if command.text in ("DISCARD ALL", "DEALLOCATE ALL"):
                self._named.clear()
            if BEGINS.match(command.text) or ENDS.match(command.text):
                self._is_in_transaction = not ENDS.match(command.text)
        return b"".join(wire.query(each.text) if each.text in self._sent_as_query else each.messages
                        for each in sent[:-1]) + sent[-1].messages + wire.SYNC

    def _as_named(self, command: Command) -> Command:
        """pgjdbc prepares its transaction commands once."""
        name = command.text
        if not self._names_commands or name not in ("BEGIN", "BEGIN READ ONLY", "COMMIT", "ROLLBACK"):
            return command
        parse = wire.parse(name, name) * (name not in self._named)
        self._named.add(name)
        return Command(parse + wire.bind(statement=name) + wire.execute())

    def _interrupted(self, request: bytes) -> bytes:
        messages = replies.cut(request)
        places = [at + 1 for at, each in enumerate(messages) if each[:1] in b"PBDE"]
        gaps = self._rng.choice([()] * 3 + [(DELAY,), (DELAY,), (wire.FLUSH,), (wire.FLUSH,), (wire.FLUSH,) * 2])
        for at, gap in zip(sorted(self._rng.sample(places, min(len(gaps), len(places))), reverse=True), gaps):
            messages.insert(at, gap)
        return b"".join(messages)


def framed(requests: list[bytes], framing: Framing, seed: int) -> list[bytes]:
    """The script of a single session in a framing."""
    return [request for _, request in Framer(framing, random.Random(f"{framing} {seed}")).frame(requests)]
