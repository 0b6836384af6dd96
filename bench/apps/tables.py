"""Turns results into tables, and compares them with the goals."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from apps.measure import Result
from apps.server_time import Work

SHARE_GOAL = 0.9  # of the read-only share
TEXT_WIDTH = 150


def _share(work: Sequence[Work], counts: Callable[[Work], bool], is_elapsed: bool = False) -> float:
    seconds = [each.elapsed_seconds if is_elapsed else each.cpu_seconds for each in work]
    return sum(own for own, each in zip(seconds, work) if counts(each)) / sum(seconds)


def standby_share(work: Sequence[Work], is_elapsed: bool = False) -> float:
    """The part of the servers' time that the standbys have spent."""
    return _share(work, lambda each: each.is_on_standby, is_elapsed)


def read_only_share(work: Sequence[Work], is_elapsed: bool = False) -> float:
    """The part of the servers' time that they have spent outside transactions that write."""
    return _share(work, lambda each: each.is_read_only, is_elapsed)


def _ratio(work: Sequence[Work], is_elapsed: bool = False) -> float:
    return standby_share(work, is_elapsed) / read_only_share(work, is_elapsed)


def summary(results: Sequence[Result], has_lag: bool) -> Iterator[list[str]]:
    """Yields the titles, and a row for each result."""
    yield ["application", "target", "errors", "stale reads", "lost updates", "read-only %", "standbys %", "ratio",
           "by elapsed time", "statements ms", "primary CPU ms"]
    for result in results:
        outcome, work, all_reads = result.outcome, result.work, result.reads * len(result.rounds)
        shares = [100 * standby_share(each) for each in result.rounds]
        spread = f" [{min(shares):.0f}–{max(shares):.0f}]" if len(shares) > 1 and any(shares) else ""
        row = [result.application.title, result.target.title, str(len(outcome.errors)),
               f"{outcome.stale_reads} of {outcome.read_backs}",
               f"{outcome.lost_updates} of {outcome.increments}" if outcome.increments else "",
               f"{100 * read_only_share(work):.0f}", f"{100 * standby_share(work):.0f}{spread}"]
        yield row + ([""] * 4 if has_lag else [
            f"{_ratio(work):.2f}", f"{_ratio(work, is_elapsed=True):.2f}",
            f"{1000 * sum(each.cpu_seconds for each in work) / all_reads:.2f}",
            f"{1000 * result.primary_cpu_seconds / all_reads:.2f}"])


def _shortened(text: str) -> str:
    return text if len(text) <= TEXT_WIDTH else f"{text[:TEXT_WIDTH // 3]} ... {text[-TEXT_WIDTH * 2 // 3:]}"


def statements(result: Result, count: int) -> Iterator[str]:
    """Yields the lines that tell which statements have kept most read-only time on the primary."""
    seconds: dict[tuple[str, str], float] = {}
    calls: Counter[tuple[str, bool]] = Counter()
    for work in result.work:
        calls[work.text, work.is_on_standby] += work.is_execution and work.is_read_only
        if work.is_read_only and not work.is_on_standby:
            seconds[work.text, work.begin] = seconds.get((work.text, work.begin), 0) + work.cpu_seconds
    total = sum(work.cpu_seconds for work in result.work)
    yield f"{result.application.title}; {result.target.title}: read-only time on the primary"
    yield "  % of all time, calls on the primary and on standbys, [start of the transaction] statement"
    for (text, begin), own in sorted(seconds.items(), key=lambda item: -item[1])[:count]:
        yield (f"  {100 * own / total:5.1f} {calls[text, False]:5} {calls[text, True]:5}  "
               f"{f'[{begin[:60]}] ' if begin else ''}{_shortened(text)}")
    if result.pool_queries:
        yield "  SHOW POOL_QUERIES, including writes and the warm-up: calls, % on the primary, reason, statement"
    rows = sorted(result.pool_queries, key=lambda row: -float(row["total_ms"]) * float(row["primary_pct"]))
    for row in rows[:count]:
        yield (f"  {row['calls']:>5} {float(row['primary_pct']):5.0f}  {row['primary_reason']}  "
               f"{_shortened(' '.join(row['query'].split()))}")


def errors(results: Sequence[Result]) -> Iterator[str]:
    """Yields the first errors of each result."""
    for result in results:
        for error in list(dict.fromkeys(result.outcome.errors))[:3]:
            yield f"Error: {result.application.title}; {result.target.title}: {error}"


def missed_goals(results: Sequence[Result], has_lag: bool) -> Iterator[str]:
    """Yields a line for each goal that pgtorii has missed."""
    by_keys = {(result.application.key, result.target.key): result for result in results}
    for result in results:
        name, outcome = f"Missed: {result.application.title}; {result.target.title}", result.outcome
        if result.target.is_from_init:
            if outcome.errors or outcome.stale_reads or outcome.lost_updates:
                yield f"{name}: there were errors, stale reads or lost updates"
            if not has_lag and _ratio(result.work) < SHARE_GOAL:
                yield f"{name}: the standbys have less than {SHARE_GOAL} of the read-only share"
    # With equal weights, the shares depend on the servers that the few sessions have drawn.
    plain, pgpool = by_keys.get(("spring", "plain-0")), by_keys.get(("spring", "pgpool-0"))
    if plain and pgpool and not has_lag and round(_ratio(plain.work), 2) < round(_ratio(pgpool.work), 2):
        yield f"Missed: Spring; {plain.target.title}: the standbys have less than behind Pgpool-II"
