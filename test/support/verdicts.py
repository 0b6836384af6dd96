"""The effects that EXPLAIN (ROUTE) shows for a statement, and whether they cover the observed ones."""

import re
from dataclasses import dataclass

import harness
from gate import Gate
from verdict_observer import Observation

LABELS = ("Writes", "Session state", "Catalog")


def proxy_with_effect_analysis(cluster: harness.Cluster) -> Gate:
    """Starts a pgtorii whose configuration needs all effects of a statement: writes, session state and DDL."""
    return Gate(cluster, weights=(1,), pool_mode="transaction", memory_cache_enabled="on", worker_threads=2)


@dataclass
class PredictedEffects:
    """The effects that pgtorii predicts for a statement: the lines of EXPLAIN (ROUTE), by label."""
    lines: dict[str, str]

    def __str__(self):
        return "; ".join(f"{name}: {self.lines[name]}" for name in LABELS)

    def is_unknown(self, line: str) -> bool:
        return self.lines[line].startswith("unknown")

    def misses(self, seen: Observation) -> list[str]:
        """Returns the observed effects that were not predicted."""
        missed = [f"write to {table}" for table in self._missed_tables(seen)]
        missed += [part for part in seen.state if not self._covers("Session state", part)]
        if seen.changes_catalog and self.lines["Catalog"] == "unchanged":
            missed.append("catalog change")
        return missed

    def _covers(self, line: str, item: str) -> bool:
        listed = re.search(rf"(^|, ){re.escape(item)}($|, | and \d+ more$)", self.lines[line])
        return bool(listed) or self.is_unknown(line)

    def _missed_tables(self, seen: Observation) -> list[str]:
        missed = [write.table for write in seen.writes
                  if not any(self._covers("Writes", table) for table in write.family)
                  and not (write.is_altered and self.lines["Catalog"] == "changed")]
        more = re.search(r" and (\d+) more$", self.lines["Writes"])
        return [] if more and len(missed) <= int(more[1]) else missed


def verdict_of(client: harness.Session, statement: str) -> PredictedEffects:
    """Returns the effects that EXPLAIN (ROUTE) predicts for the statement."""
    rows = client.rows(f"EXPLAIN (ROUTE) {statement}")
    lines = dict(line.strip().split(": ", 1) for line, in rows if ": " in line)
    assert all(name in lines for name in LABELS), f"{statement}: no verdict in {rows}"
    return PredictedEffects(lines)


def unknown_shares(verdicts: list[PredictedEffects]) -> str:
    """Formats the percentage of statements whose effects pgtorii could not determine."""
    def share(*lines: str) -> str:
        return f"{sum(any(map(each.is_unknown, lines)) for each in verdicts) / max(len(verdicts), 1):.1%}"
    return f"{share(*LABELS)} of {len(verdicts)} unknown ({', '.join(f'{line} {share(line)}' for line in LABELS)})"
