"""Compares the statements that an application sent with those that the servers logged. README.md defines the counts."""

import re
from collections import Counter
from dataclasses import dataclass, field

import harness
import server_log
from tap import Tap

# The name of pgtorii's own statement and portal contains a colon, at which server_log.py takes the text to begin.
INTERNAL_NAME_END = re.compile(r"^internal statement(/pgtorii: internal statement)?: ")


def normalized_statements(text: str) -> list[str]:
    """Splits statements that pgtorii has sent in one message. Spells transaction starts BEGIN, and ends END."""
    spellings = {"begin": "BEGIN", "start transaction": "BEGIN", "commit": "END", "rollback": "END"}
    return [spellings.get(each.lower().strip(" ;"), each) for each in text.split("\n;")]


@dataclass
class Traffic:
    """Statements by their text, and new server connections."""
    sent: Counter = field(default_factory=Counter)
    on_primary: Counter = field(default_factory=Counter)
    on_standbys: Counter = field(default_factory=Counter)
    monitoring: int = 0  # statements in other databases
    connections: int = 0

    @property
    def added(self) -> Counter:
        """The statements that the servers ran although the application did not send them."""
        return self.on_primary + self.on_standbys - self.sent

    @property
    def added_ratio(self) -> float:
        return self.added.total() / self.sent.total()

    def most_added(self) -> str:
        return "\n".join(f"{count:8} {'(repeated) ' * (text in self.sent)}{' '.join(text.split())[:160]}"
                         for text, count in self.added.most_common(12))


def count_containing(statements: Counter, part: str) -> int:
    return sum(count for text, count in statements.items() if part in text)


class Meter:
    """Measures the traffic of one database, starting at its construction. The servers need log_connections = on."""

    def __init__(self, cluster: harness.Cluster, tap: Tap, database: str):
        self._primary = cluster.primary
        self._tap = tap
        self._database = database
        self._marks = {server: server.log.mark() for server in cluster.servers}
        self._first = len(tap.statements)

    def read(self) -> Traffic:
        traffic = Traffic()
        for server, mark in self._marks.items():
            log = server.log.since(mark)
            traffic.connections += len(re.findall(
                rf"connection authorized: user=\w+ database={self._database}\b(?! application_name=harness)", log))
            logged = traffic.on_primary if server is self._primary else traffic.on_standbys
            for entry in server_log.entries(log):
                if entry.database != self._database:
                    traffic.monitoring += 1
                elif entry.how != "refused":
                    logged.update(normalized_statements(INTERNAL_NAME_END.sub("", entry.text)))
        traffic.sent.update(each for text in self._tap.statements[self._first:] for each in normalized_statements(text))
        return traffic
