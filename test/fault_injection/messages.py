"""Parses pgtorii's log: reports of a new primary, and the commands in hints."""

import re
from dataclasses import dataclass
from datetime import datetime, timezone

from .history import ASYNCHRONOUS_LOSS, NO_LOSS, SYNCHRONOUS_LOSS, UNPROVEN, Report

PREFIX = "%m "
_LINE = re.compile(r"^(\d{4}-\d\d-\d\d [\d:.]+) (?:UTC )?([A-Z]+\d?): +(.*)", re.MULTILINE)
_COMMAND = re.compile(r"pcp_(promote|attach|detach)_node -n (\d+)|(pg_ctl promote) on node (\d+)")


@dataclass
class Message:
    time: float
    level: str
    text: str
    detail: str = ""
    hint: str = ""


def parse(log: str) -> list[Message]:
    messages: list[Message] = []
    for stamp, level, text in _LINE.findall(log):
        if level in ("DETAIL", "HINT") and messages:
            setattr(messages[-1], level.lower(), text)
        else:
            time = datetime.fromisoformat(stamp).replace(tzinfo=timezone.utc).timestamp()
            messages.append(Message(time, level, text))
    return messages


def reports_in(messages: list[Message]) -> list[Report]:
    """Returns the logged changes of the primary."""
    reports = []
    for message in messages:
        if change := re.search(r"node (\d+) replaces node (\d+) as the primary", message.text):
            size = re.search(r"(\d+) bytes of WAL are known to be lost\.", message.detail)
            claims = (NO_LOSS, SYNCHRONOUS_LOSS, ASYNCHRONOUS_LOSS, UNPROVEN) if size else (NO_LOSS,)
            claim = next((each for each in claims if each in message.detail), "")
            reports.append(Report(message.time, int(change[1]), int(change[2]), claim, int(size[1]) if size else 0))
    return reports


def command_in(hint: str) -> tuple[str, int | None] | None:
    """Returns the name and node of the first command in a hint. Hints of earlier releases name no node."""
    if found := _COMMAND.search(hint):
        return found[1] or found[3], int(found[2] or found[4])
    return ("promote", None) if hint.startswith("pcp_promote_node promotes") else None
