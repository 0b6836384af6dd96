"""The tables and the conclusion of bench/failover."""

import statistics
from collections import Counter
from collections.abc import Callable

from failover_cases import CASES
from failover_clients import OUTAGE_LIMIT, Outcome
from failover_targets import TARGETS

Results = dict[str, dict[str, list[Outcome]]]  # by case and target


def recovery(outcomes: list[Outcome]) -> str:
    """Returns a table cell: the median seconds without a write, and the number of lost commits."""
    if outages := [each for each in outcomes if each.lost_commits is None]:
        text = "old sessions only" if all(each.old_sessions_write for each in outages) else "outage"
        return text if len(outages) == len(outcomes) else f"{text} in {len(outages)} of {len(outcomes)}"
    gaps = [each.gap for each in outcomes]
    spread = f" ({min(gaps):.1f} to {max(gaps):.1f})" if len(gaps) > 1 else ""
    return f"{statistics.median(gaps):.1f}{spread} / {sum(each.lost_commits or 0 for each in outcomes)}"


def _client_errors_cell(outcomes: list[Outcome]) -> str:
    if any(each.lost_commits is None for each in outcomes):
        return ""
    errors: Counter[str] = sum((each.errors for each in outcomes), Counter())
    kinds = ", ".join(f"{number} ({code})" for code, number in sorted(errors.items())) or "0"
    return f"{sum(each.lost_connections for each in outcomes)} / {sum(each.lost_idle for each in outcomes)} / {kinds}"


def _print_table(results: Results, caption: str, cell: Callable[[list[Outcome]], str]) -> None:
    titles = [TARGETS[name].title for name in next(iter(results.values()))]
    print(f"{caption}\n\n| | {' | '.join(titles)} |\n|---|{'--:|' * len(titles)}")
    for case, row in results.items():
        cells = (cell(each) if each else "not measured" for each in row.values())
        print(f"| {CASES[case].title} | {' | '.join(cells)} |")
    print()


def report(results: Results) -> bool:
    """Returns whether pgtorii recovered without loss wherever Patroni or Pgpool-II did."""
    def is_lossless(outcomes: list[Outcome]) -> bool:
        return all(each.lost_commits == 0 for each in outcomes)
    _print_table(results, f"Seconds without a write / acknowledged commits lost. An outage exceeds {OUTAGE_LIMIT} s.",
                 recovery)
    _print_table(results, "Lost connections / lost idle sessions / failed statements (SQLSTATE).", _client_errors_cell)
    pairs = [(case, own, peer) for case, row in results.items() for own in row for peer in TARGETS[own].peers
             if row[own] and row.get(peer)]
    worse = [(case, own, peer) for case, own, peer in pairs
             if is_lossless(results[case][peer]) and not is_lossless(results[case][own])]
    for case, own, peer in worse:
        print(f"{TARGETS[peer].title} recovers without loss, and {TARGETS[own].title} does not: {CASES[case].title}.")
    if pairs and not worse:
        print(f"Wherever a peer recovers without loss, pgtorii does ({len(pairs)} comparisons).")
    return not worse
