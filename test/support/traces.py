"""Traces: the messages of an application's sessions as text, with the route that each statement must take.

Each line has a route, the number of a session, the name of a message, and its fields as Python literals:

    standby 2 Query 'SELECT 1'

The route of a Query or Execute is `primary`, `standby`, or `-` if any will do. Lines that begin with # are comments.
"""

import ast
import struct
from dataclasses import dataclass
from typing import Any

import wire

ANY_ROUTE = "-"
NAMES = {b"\0": "Startup", b"Q": "Query", b"P": "Parse", b"B": "Bind", b"D": "Describe", b"E": "Execute", b"C": "Close",
         b"S": "Sync", b"X": "Terminate"}


@dataclass
class Message:
    """The fields are those of the protocol, in its order. A Bind has bytes for its binary parameters."""

    session: int
    name: str
    fields: tuple[Any, ...]
    route: str = ANY_ROUTE

    def __str__(self) -> str:
        return f"{self.route:7} {self.session} {self.name} {', '.join(map(repr, self.fields))}".rstrip()

    @property
    def ends_request(self) -> bool:
        return self.name in ("Startup", "Query", "Sync", "Terminate")

    def encode(self) -> bytes:
        """For all messages but Startup."""
        match self.name, self.fields:
            case "Query", (text,):
                return wire.query(text)
            case "Parse", (name, text, types):
                return wire.parse(text, name, tuple(types))
            case "Bind", (portal, statement, values, formats):
                body = wire.bind(*values, statement=statement, portal=portal)[5:-2]
                return wire.message(b"B", body + struct.pack(f"!{len(formats) + 1}H", len(formats), *formats))
            case "Describe" | "Close", (kind, name):
                return wire.message(self.name[0].encode(), kind.encode() + wire.cstr(name))
            case "Execute", (portal, rows):
                return wire.execute(portal, rows)
        return {"Sync": wire.SYNC, "Terminate": wire.TERMINATE}[self.name]


class _Reader:
    def __init__(self, body: bytes):
        self.rest = body

    def take(self, count: int) -> bytes:
        taken, self.rest = self.rest[:count], self.rest[count:]
        return taken

    def string(self) -> str:
        return self.take(self.rest.index(0) + 1)[:-1].decode()

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big", signed=True)

    def numbers(self, size: int) -> list[int]:
        return [self.number(size) for _ in range(self.number(2))]

    def parameters(self) -> list[str | bytes | None]:
        formats = self.numbers(2) or [0]
        values = [None if (length := self.number(4)) < 0 else self.take(length) for _ in range(self.number(2))]
        return [value if value is None or formats[at % len(formats)] else value.decode()
                for at, value in enumerate(values)]


def decode(session: int, kind: bytes, body: bytes) -> Message:
    """The kind of a startup message is a zero byte. Its user and database are left out."""
    read = _Reader(body)
    fields: tuple[Any, ...] = ()
    match NAMES[kind]:
        case "Startup":
            strings = body[4:-2].decode().split("\0")
            fields = ({name: value for name, value in zip(strings[::2], strings[1::2])
                       if name not in ("user", "database")},)
        case "Query":
            fields = (read.string(),)
        case "Parse":
            fields = (read.string(), read.string(), read.numbers(4))
        case "Bind":
            fields = (read.string(), read.string(), read.parameters(), read.numbers(2))
        case "Describe" | "Close":
            fields = (read.take(1).decode(), read.string())
        case "Execute":
            fields = (read.string(), read.number(4))
    return Message(session, NAMES[kind], fields)


def parse(text: str) -> list[Message]:
    """Returns the messages of a trace file."""
    rows = [line.split(maxsplit=3) for line in text.split("\n") if line and not line.startswith("#")]
    return [Message(int(session), name, ast.literal_eval(f"({fields[0]},)") if fields else (), route)
            for route, session, name, *fields in rows]


class Statements:
    """Follows the prepared statements and portals of all sessions."""

    def __init__(self) -> None:
        self._prepared: dict[tuple[int, str], str] = {}
        self._portals: dict[tuple[int, str], str] = {}

    def executed_by(self, message: Message) -> str | None:
        """Must get all messages in order. Returns the text that a Query or Execute runs."""
        session, fields = message.session, message.fields
        if message.name == "Parse":
            self._prepared[session, fields[0]] = fields[1]
        elif message.name == "Bind":
            self._portals[session, fields[0]] = self._prepared[session, fields[1]]
        elif message.name == "Execute":
            return self._portals[session, fields[0]]
        return fields[0] if message.name == "Query" else None
