"""The time that each server has spent on each statement, from the log that log_statement_stats writes."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import harness
from servers import DATABASE

LOG_SETTINGS = {"log_line_prefix": "%c|%d|%x| "}  # session, database, transaction ID
_USAGE = re.compile(
    r"^(?P<session>[\w.]+)\|(?P<database>.*)\|(?P<xid>\d+)\| LOG:  (?P<message>\w+)(?: MESSAGE)? STATISTICS\n"
    r".*\n\t!\t(?P<user>[\d.]+) s user, (?P<system>[\d.]+) s system, (?P<elapsed>[\d.]+) s elapsed\n(?:\t.*\n)*"
    r".*?\| STATEMENT:  (?P<text>.*\n(?:\t.*\n)*)", re.MULTILINE)
_LITERAL_OR_COMMENT = re.compile(r"'(?:[^']|'')*'|/\*.*?\*/|(?<![\w$])\d+(?:\.\d+)?", re.DOTALL)
_BEGIN = re.compile(r"(BEGIN|START TRANSACTION)\b", re.IGNORECASE)
_END = re.compile(r"(^|; ?)(COMMIT|END|ROLLBACK|ABORT)\b(?! TO)[^;]*;?$", re.IGNORECASE)
_STRICT_LEVEL = re.compile(r"^(BEGIN|START|SET TRANSACTION)\b.*(REPEATABLE READ|SERIALIZABLE)", re.IGNORECASE)
_WRITE = re.compile(r"(^|[;()] ?)(INSERT|UPDATE|DELETE|MERGE|CREATE|ALTER|DROP|TRUNCATE|LOCK|NOTIFY)\b"
                    r"|\bFOR (NO KEY |KEY )?(UPDATE|SHARE)\b|\b(nextval|setval|pg_notify)\(", re.IGNORECASE)


@dataclass
class Work:
    """What a server has done for one Query, Parse, Bind or Execute message."""

    text: str  # without literals and comments
    is_execution: bool  # Query or Execute
    has_transaction_id: bool
    cpu_seconds: float
    elapsed_seconds: float
    is_on_standby: bool
    is_read_only: bool = True  # its transaction neither writes, nor is a read-write one above READ COMMITTED
    begin: str = ""  # the statement that began its transaction block


def normalized(text: str) -> str:
    """Returns a statement without its comments, with ? for each literal, and with one for a list of them."""
    text = _LITERAL_OR_COMMENT.sub(lambda found: " " if found[0].startswith("/*") else "?", text)
    return re.sub(r"(\?|\$\d+)(, ?(\?|\$\d+))+", "?", " ".join(text.split()))


def is_begin(text: str) -> bool:
    """Whether a normalized statement begins a transaction block."""
    return bool(_BEGIN.match(text))


def is_end(text: str) -> bool:
    """Whether a normalized statement ends a transaction block."""
    return bool(_END.search(text))


def is_write(text: str) -> bool:
    """Whether a normalized statement writes or locks rows, even if it finds none."""
    return bool(_WRITE.search(text))


def is_strict_read_write(text: str) -> bool:
    """Whether a normalized statement makes its transaction a read-write one above READ COMMITTED."""
    return bool(_STRICT_LEVEL.match(text)) and "READ ONLY" not in text.upper()


def _transactions(session: list[Work]) -> Iterator[list[Work]]:
    """Splits the work of one session. Outside transaction blocks, each statement is a transaction."""
    current: list[Work] = []
    begin = ""
    for work in session:
        current.append(work)
        if not work.is_execution:
            continue
        begin = begin or (work.text if is_begin(work.text) else "")
        if not begin or is_end(work.text):
            for each in current:
                each.begin = begin
            yield current
            current, begin = [], ""
    yield current


def parse_log(log: str, is_standby: bool) -> list[Work]:
    """Returns all work in the application's database, including that of the proxy's own statements."""
    sessions: dict[str, list[Work]] = {}
    for entry in _USAGE.finditer(log):
        if entry["database"] == DATABASE:
            sessions.setdefault(entry["session"], []).append(Work(
                normalized(entry["text"]), entry["message"] in ("QUERY", "EXECUTE"), entry["xid"] != "0",
                float(entry["user"]) + float(entry["system"]), float(entry["elapsed"]), is_standby))
    for session in sessions.values():
        for transaction in _transactions(session):
            if not is_standby and any(work.has_transaction_id or is_write(work.text) or is_strict_read_write(work.text)
                                      for work in transaction):
                for work in transaction:
                    work.is_read_only = False
    return [work for session in sessions.values() for work in session]


@contextmanager
def logged(cluster: harness.Cluster) -> Iterator[list[Work]]:
    """Yields a list that has the work of all servers during the block, once that has ended."""
    found: list[Work] = []
    marks = [server.log.mark() for server in cluster.servers]
    try:
        for server in cluster.servers:
            server.set("log_statement_stats", "on")
        yield found
    finally:
        for server in cluster.servers:
            server.set("log_statement_stats", "off")
    for server, mark in zip(cluster.servers, marks):
        found += parse_log(server.log.since(mark), server is not cluster.primary)
    if not found:
        raise RuntimeError("the servers have logged no statement; their lc_messages must be English")
