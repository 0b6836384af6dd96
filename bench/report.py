"""Medians and ratios of what was measured, as a table, as JSON and as a picture."""

import json
import math
import os
import statistics
from collections.abc import Mapping
from dataclasses import dataclass
from html import escape
from typing import Any

from light_loads import NoClients
from targets import KINDS, REFERENCE, REFERENCES, SECURE_REFERENCE, Kind
from workloads import Idle, Row, Workload

KINDS_BY_KEY = {kind.key: kind for kind in KINDS}


def _student_t(degrees: int) -> float:
    """The 97.5 % quantile of Student's t distribution, to within 0.01."""
    if degrees <= 4:
        return (12.706, 4.303, 3.182, 2.776)[degrees - 1]
    return 1.96 + 2.372 / degrees + 2.823 / degrees**2 + 2.556 / degrees**3


def paired_ratio(values: list[float], references: list[float]) -> str:
    """The geometric mean of at least two rounds' ratios, with its 95 % confidence interval."""
    logs = [math.log(value / reference) for value, reference in zip(values, references)]
    return "{:.2f} ({:.2f}–{:.2f})".format(math.exp(statistics.fmean(logs)), *_interval_of(logs))


def _interval_of(logs: list[float]) -> tuple[float, float]:
    error = _student_t(len(logs) - 1) * statistics.stdev(logs) / math.sqrt(len(logs))
    return math.exp(statistics.fmean(logs) - error), math.exp(statistics.fmean(logs) + error)


class Results:
    """Samples by workload and target; a value of one round is compared with the same round's."""

    def __init__(self) -> None:
        self.samples: dict[tuple[str, str], dict[str, dict[int, float]]] = {}
        self.calls: dict[tuple[str, str], dict[str, float]] = {}
        self.failures: dict[tuple[str, str], str] = {}

    def add(self, workload: str, target: str, number: int,
            measures: Mapping[str, float | None]) -> None:
        """What round `number` gave."""
        known = self.samples.setdefault((workload, target), {})
        for name, value in measures.items():
            if value is not None:
                known.setdefault(name, {})[number] = value

    def median(self, workload: str, target: str, measure: str) -> float | None:
        """The median over the rounds."""
        values = self.samples.get((workload, target), {}).get(measure)
        return statistics.median(values.values()) if values else None

    def reference(self, workload: str, target: str) -> str:
        """The row that a target's ratios are to: where its own can't run the workload, PgBouncer's
        in session mode."""
        kind = KINDS_BY_KEY[target]
        if (workload, kind.reference) in self.samples:
            return kind.reference
        return SECURE_REFERENCE if kind.is_secure else REFERENCE

    def _log_ratios(self, workload: str, target: str, measure: str) -> list[float]:
        """Pairs each run with the reference's run of the same round, so that drift cancels."""
        own = self.samples.get((workload, target), {}).get(measure, {})
        at = (workload, self.reference(workload, target))
        reference = self.samples.get(at, {}).get(measure, {})
        return [math.log(value / reference[number]) for number, value in own.items()
                if value > 0 and reference.get(number, 0) > 0]

    def ratio(self, workload: str, target: str, measure: str) -> float | None:
        """The geometric mean of the rounds' ratios to the reference."""
        logs = self._log_ratios(workload, target, measure)
        return math.exp(statistics.fmean(logs)) if logs else None

    def interval(self, workload: str, target: str, measure: str) -> tuple[float, float] | None:
        """The 95 % confidence interval of ratio(); None with fewer than two rounds."""
        logs = self._log_ratios(workload, target, measure)
        return _interval_of(logs) if len(logs) >= 2 else None

    def set_calls(self, workload: str, target: str, calls: dict[str, float]) -> None:
        """System calls of a transaction by name; they count as one round."""
        self.calls[workload, target] = {
            name: count for name, count in calls.items() if count > 0.005}
        self.add(workload, target, 0, {"calls": sum(calls.values())})


def _amount(value: float | None) -> str:
    """About three digits, which is more than the machine's noise deserves."""
    if value is None:
        return ""
    if abs(value) >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if abs(value) >= 10 else f"{value:.2f}"


def markdown(rows: list[list[str]]) -> list[str]:
    """Aligned columns, text to the left in the first two and the last; empty ones are left out."""
    kept = [index for index in range(len(rows[0])) if any(row[index] for row in rows[1:])]
    rows = [[row[index] for index in kept] for row in rows]
    widths = [max(len(row[index]) for row in rows) for index in range(len(kept))]
    texts = {0, 1, len(kept) - 1 if rows[0][-1] == CALLS_TITLE else 0}

    def line(row: list[str]) -> str:
        cells = [cell.ljust(width) if index in texts else cell.rjust(width)
                 for index, (cell, width) in enumerate(zip(row, widths))]
        return "| " + " | ".join(cells) + " |"

    rule = ["-" * (width + 1) + ("-" if index in texts else ":")
            for index, width in enumerate(widths)]
    return [line(rows[0]), "|" + "|".join(rule) + "|", *(line(row) for row in rows[1:])]


CALLS_TITLE = "which calls"


def _frequent_calls(calls: dict[str, float]) -> str:
    """The five most frequent system calls of a transaction."""
    top = sorted(calls.items(), key=lambda item: -item[1])[:5]
    return ", ".join(f"{name} {count:.2f}" for name, count in top)


@dataclass(frozen=True)
class Column:
    """A measure's medians, or its ratios to the reference."""

    title: str  # {unit} is filled in
    measure: str
    is_ratio: bool = False
    divisor: int = 1
    decimals: int | None = None  # None: about three digits

    def cell(self, results: Results, at: tuple[str, str]) -> str:
        """Empty for what was not measured."""
        if self.is_ratio:
            ratio, interval = results.ratio(*at, self.measure), results.interval(*at, self.measure)
            if ratio is None or results.reference(*at) == at[1]:
                return ""
            return f"{ratio:.2f}" + (f" ({interval[0]:.2f}–{interval[1]:.2f})" if interval else "")
        median = results.median(*at, self.measure)
        if median is not None and self.decimals:
            return f"{median:.{self.decimals}f}"
        return _amount(None if median is None else median / self.divisor)


COUNT_COLUMNS = (Column("parsed/{unit}", "parsed", decimals=3),
                 Column("server statements/{unit}", "statements", decimals=2),
                 Column("on the primary", "primary_statements", decimals=2),
                 Column("new connections/{unit}", "connections", decimals=4))
WORK_COLUMNS = (
    Column("{unit}/s", "rate"), Column("rate", "rate", True),
    Column("latency ms", "latency_ms"),
    Column("p50 ms", "p50_ms"), Column("p99 ms", "p99_ms"), Column("p99", "p99_ms", True),
    Column("max ms", "max_ms"), Column("worst client ms", "worst_client_ms"),
    Column("CPU µs/{unit}", "cpu_us"), Column("CPU", "cpu_us", True),
    Column("server µs/{unit}", "server_cpu_us"), Column("server CPU", "server_cpu_us", True),
    Column("primary CPU", "primary_cpu_us", True),
    *COUNT_COLUMNS,
    Column("instructions/{unit}", "instructions"), Column("instr.", "instructions", True),
    Column("wake-ups/{unit}", "wake_ups"),
    Column("calls/{unit}", "calls"), Column("calls", "calls", True),
)
IDLE_COLUMNS = (
    Column("KiB a client", "bytes", divisor=1024), Column("memory", "bytes", True),
    Column("CPU µs/s", "quiet_cpu_us"), Column("with one client", "quiet_cpu_us_alone"),
    Column("wake-ups/s", "quiet_wake_ups"), Column("with one client", "quiet_wake_ups_alone"),
)
NO_CLIENTS_COLUMNS = (
    Column("primary logins/s", "primary_logins"), Column("standby logins/s", "standby_logins"),
    Column("CPU µs/s", "cpu_us"), Column("server µs/s", "server_cpu_us"), Column("wake-ups/s", "wake_ups"),
)
SUMMARY_COLUMNS = (*(column for column in WORK_COLUMNS if column.is_ratio),
                   *(column for column in IDLE_COLUMNS if column.is_ratio), *COUNT_COLUMNS)


def _row(results: Results, columns: tuple[Column, ...], workload: Row, kind: Kind) -> list[str]:
    at = (workload.key, kind.key)
    if at in results.failures:
        reason = results.failures[at].splitlines()[0][:60]
        return [kind.title, "", "failed", *[""] * (len(columns) - 1), reason]
    return [kind.title, results.reference(*at),
            *(column.cell(results, at) for column in columns),
            _frequent_calls(results.calls.get(at, {}))]


def summary(results: Results, workloads: list[Row], kinds: list[Kind]) -> str:
    """A Markdown table of ratios and counts, for the secure targets and those with one thread."""
    rows = [["target", "workload", *(column.title.format(unit="tx") for column in SUMMARY_COLUMNS)]]
    workloads = [workload for workload in workloads if not isinstance(workload, NoClients)]
    for kind in kinds:
        if (kind.is_secure or kind.is_one_thread) and kind.reference != kind.key:
            rows += [[kind.title, workload.key,
                      *(column.cell(results, (workload.key, kind.key))
                        for column in SUMMARY_COLUMNS)]
                     for workload in workloads if (workload.key, kind.key) in results.samples
                     and (workload.key, kind.key) not in results.failures]
    title = "### summary: the tables above name the baseline of each ratio"
    return "\n".join([title, "", *markdown(rows)]) if len(rows) > 1 else ""


def table(results: Results, workloads: list[Row], kinds: list[Kind]) -> str:
    """A Markdown table for each workload, and the summary."""
    lines: list[str] = []
    for workload in workloads:
        tested = [kind for kind in kinds
                  if (workload.key, kind.key) in {*results.samples, *results.failures}]
        if not tested:
            continue
        lines += ["", f"### {workload.key}: {workload.title}", ""]
        unit = getattr(workload, "unit", None)
        columns = (IDLE_COLUMNS if isinstance(workload, Idle) else
                   NO_CLIENTS_COLUMNS if isinstance(workload, NoClients) else WORK_COLUMNS)
        short = "tx" if unit == "transaction" else unit
        rows = [["target", "ratios to",
                 *(column.title.format(unit=short) for column in columns), CALLS_TITLE]]
        rows += [_row(results, columns, workload, kind) for kind in tested]
        lines += markdown(rows)
    lines += ["", summary(results, workloads, kinds)]
    return "\n".join(lines).strip()


def as_json(results: Results, workloads: list[Row], kinds: list[Kind]) -> str:
    """All samples by round, with medians and ratios."""
    document: dict[str, Any] = {"cores": os.cpu_count(), "workloads": {}}
    for workload in workloads:
        entry: dict[str, Any] = {"title": workload.title, "targets": {}}
        document["workloads"][workload.key] = entry
        for kind in kinds:
            at = (workload.key, kind.key)
            if at in results.failures:
                entry["targets"][kind.key] = {"failure": results.failures[at]}
            elif at in results.samples:
                entry["targets"][kind.key] = {
                    "reference": results.reference(*at),
                    "measures": {name: {"median": results.median(*at, name),
                                        "ratio": results.ratio(*at, name),
                                        "interval": results.interval(*at, name),
                                        "rounds": list(values.values())}
                                 for name, values in results.samples[at].items()},
                    "calls": results.calls.get(at, {})}
    return json.dumps(document, indent=1, ensure_ascii=False) + "\n"


BAR_HEIGHT = 14
LABEL_WIDTH = 170
PIXELS_PER_UNIT = 110
COLOURS = ("#9aa5b1", "#5b8def", "#8fb3f5", "#e0a458", "#2f9e6e", "#7fcfab")


def plot(results: Results, workloads: list[Workload], kinds: list[Kind]) -> str:
    """An SVG picture: CPU time of each target as a ratio to PgBouncer, a bar for each."""
    kinds = [kind for kind in kinds if kind.reference in REFERENCES]
    workloads = [workload for workload in workloads if not isinstance(workload, NoClients)]
    y = 30
    title = "CPU time of the proxy, PgBouncer in the same pool mode = 1"
    shapes = [f'<text x="10" y="18" class="title">{title}</text>']
    right: float = LABEL_WIDTH
    for workload in workloads:
        bars = [(index, kind, ratio) for index, kind in enumerate(kinds)
                if (ratio := results.ratio(workload.key, kind.key, "cpu_us")) is not None]
        if not bars:
            continue
        y += 16
        shapes.append(f'<text x="10" y="{y}" class="title">{escape(workload.title)}</text>')
        y += 6
        for index, kind, ratio in bars:
            width = ratio * PIXELS_PER_UNIT
            right = max(right, LABEL_WIDTH + width)
            shapes += [
                f'<text x="{LABEL_WIDTH - 8}" y="{y + 11}" text-anchor="end">'
                f'{escape(kind.title)}</text>',
                f'<rect x="{LABEL_WIDTH}" y="{y}" width="{width:.1f}" height="{BAR_HEIGHT - 2}" '
                f'fill="{COLOURS[index % len(COLOURS)]}"/>',
                f'<text x="{LABEL_WIDTH + width + 6:.1f}" y="{y + 11}">{ratio:.2f}</text>']
            y += BAR_HEIGHT
    line = LABEL_WIDTH + PIXELS_PER_UNIT
    shapes.append(f'<line x1="{line}" y1="28" x2="{line}" y2="{y + 4}" '
                  f'stroke="#444" stroke-dasharray="3 3"/>')
    width, height = round(max(right + 60, 480)), y + 16
    style = "text{font:11px sans-serif;fill:#222}.title{font-weight:bold}"
    return (f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
            f'viewBox="0 0 {width} {height}">\n<style>{style}</style>\n'
            f'<rect width="100%" height="100%" fill="white"/>\n' + "\n".join(shapes) + "\n</svg>\n")
