"""The WAL archive that the servers of a cluster share."""

import contextlib
import re
from pathlib import Path

import harness

SEGMENT_MEGABYTES = 1  # Small, because each timeline begins a new segment, and pg_rewind copies them all.


def pending_segments(data_directory: Path) -> list[str]:
    return sorted(each.stem for each in data_directory.glob("pg_wal/archive_status/*.ready") if len(each.stem) == 24)


def needed_segments(segments: list[str], timeline_history: str) -> list[str]:
    """Returns the segments of earlier timelines that a recovery along this history file reads."""
    def end_of(segment: str) -> int:
        return (int(segment[8:16], 16) << 32) + (int(segment[16:], 16) + 1) * (SEGMENT_MEGABYTES << 20)
    forks = {int(timeline): int(high, 16) << 32 | int(low, 16)
             for timeline, high, low in re.findall(r"^(\d+)\t(\w+)/(\w+)", timeline_history, re.MULTILINE)}
    return [each for each in segments if end_of(each) <= forks.get(int(each[:8], 16), 0)]


class Archive:
    def __init__(self):
        self._directory = harness.make_directory(in_memory=True)

    def settings(self, restores: bool) -> dict:
        path = self._directory
        return {"archive_mode": "on", "restore_command": f"test -e {path}/%f && cp {path}/%f %p" if restores else "",
                "archive_command": f"test ! -e {path}/broken && cp %p {path}/new.$$ && mv {path}/new.$$ {path}/%f"}

    @contextlib.contextmanager
    def broken(self):
        """Makes archive_command fail during the block."""
        (self._directory / "broken").touch()
        try:
            yield
        finally:
            (self._directory / "broken").unlink(missing_ok=True)

    def gaps(self, pending: list[str], rejoined: Path, primary: Path) -> list[str]:
        """The segments that were pending before a rejoin, are needed for a restore, and will never be archived."""
        history = max(primary.glob("pg_wal/*.history"), default=None)
        remaining = pending_segments(rejoined) + pending_segments(primary)
        return [each for each in needed_segments(pending, history.read_text() if history else "")
                if each not in remaining and not (self._directory / each).exists()]
