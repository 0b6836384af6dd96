"""Compares the load that pgtorii and PgBouncer put on a server with many tables: CPU time and round trips."""

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field

import accounting
import harness
import report
import round_trips
import schema_workloads
import servers
import targets
from main import RUN_ERRORS, raise_file_limit, say
from program_options import parse_with_programs
from schema_workloads import LARGE, SMALL, WORKLOADS, Run, Workload

WARM_UP_SECONDS = 1
COLUMN_TITLES = ["workload", "server CPU", "rate", "round trips", "proxy CPU", "server µs/tx", "round trips/tx",
                 "added round trips", "added ms", "RSS MB"]


@dataclass
class MeasuredProxy:
    """A proxy with a server of its own, and its figures in one workload. The lists have a value for each round."""

    kind: targets.Kind
    cluster: harness.Cluster
    transactions: list[float] = field(default_factory=list)
    seconds: list[float] = field(default_factory=list)
    server_cpu: list[float] = field(default_factory=list)
    proxy_cpu: list[float] = field(default_factory=list)
    round_trips: float = 0  # per transaction
    resident_bytes: int = 0

    def mean(self, values: list[float]) -> float:
        """Returns the mean per transaction over all rounds. A mean of ratios would understate bursts of work."""
        return sum(values) / sum(self.transactions)


@contextmanager
def warm_proxy(side: MeasuredProxy, workload: Workload, options: argparse.Namespace,
               server_port: int) -> Iterator[tuple[int, Run]]:
    """Starts a proxy and warms it up. Yields its process ID and its client."""
    proxy = targets.Proxy(side.kind, side.cluster, targets.Size(options.scale.databases, workload.links),
                          options.program, pgbouncer=options.pgbouncer, server_ports=[server_port])
    try:
        assert proxy.pid
        with workload.client(proxy.port, options.scale, targets.pools_prepared_statements(options.pgbouncer)) as run:
            run(WARM_UP_SECONDS)
            yield proxy.pid, run
    finally:
        proxy.stop()


def time_rounds(sides: list[MeasuredProxy], workload: Workload, options: argparse.Namespace) -> None:
    """The CPU clocks cover whole rounds, and so include what a proxy does in the background during the other's run."""
    def usage() -> list[accounting.Usage]:
        return [accounting.Usage.of(pid, servers.pids(side.cluster)) for side, pid, _ in running]

    with ExitStack() as stack:
        running = [(side, *stack.enter_context(warm_proxy(side, workload, options, side.cluster.primary.port)))
                   for side in sides]
        before = usage()
        for number in range(options.rounds):
            for side, pid, run in running if number % 2 else running[::-1]:
                transactions, seconds = run(options.seconds)
                side.transactions.append(transactions)
                side.seconds.append(seconds)
                side.resident_bytes = accounting.peak_resident_bytes(pid)
            after = usage()
            for side, earlier, later in zip(sides, before, after):
                side.server_cpu.append((later - earlier).server_cpu_seconds)
                side.proxy_cpu.append((later - earlier).cpu_seconds)
            before = after


def count_round_trips(side: MeasuredProxy, workload: Workload, options: argparse.Namespace) -> float:
    """Returns the round trips per transaction, from a separate run: the counting relay would distort timings."""
    with (closing(round_trips.Counter(side.cluster.primary.port)) as counter,
          warm_proxy(side, workload, options, counter.port) as (_, run)):
        before = counter.count
        transactions, _seconds = run(options.seconds)
        return (counter.count - before) / transactions


def result_cells(theirs: MeasuredProxy, ours: MeasuredProxy, clients: int) -> list[str]:
    """Formats the measurements in the order of COLUMN_TITLES. `theirs` is PgBouncer, and `ours` pgtorii."""
    def ratio(one: MeasuredProxy, other: MeasuredProxy, name: str) -> str:
        values, reference = getattr(one, name), getattr(other, name)
        rounds = [a / m / (b / n) for a, m, b, n in zip(values, one.transactions, reference, other.transactions)]
        return f"{one.mean(values) / other.mean(reference):.2f} [{min(rounds):.2f}–{max(rounds):.2f}]"

    return [ratio(ours, theirs, "server_cpu"),
            ratio(theirs, ours, "seconds"),
            f"{ours.round_trips / theirs.round_trips:.2f}",
            f"{ours.mean(ours.proxy_cpu) / theirs.mean(theirs.proxy_cpu):.2f}",
            " / ".join(f"{side.mean(side.server_cpu) * 1e6:,.0f}" for side in (ours, theirs)),
            " / ".join(f"{side.round_trips:.2f}" for side in (ours, theirs)),
            f"{ours.round_trips - theirs.round_trips:+.2f}",
            f"{(ours.mean(ours.seconds) - theirs.mean(theirs.seconds)) * clients * 1e3:+.2f}",
            " / ".join(f"{side.resident_bytes / 1e6:.0f}" for side in (ours, theirs))]


def measure(workload: Workload, clusters: list[harness.Cluster], options: argparse.Namespace) -> list[str]:
    """A row of the table. pgtorii warms up last, so that it gains no time for work in the background."""
    theirs = MeasuredProxy(next(kind for kind in targets.KINDS if kind.key == targets.TRANSACTION_REFERENCE),
                           clusters[0])
    ours = MeasuredProxy(targets.with_many_pools(options.workers), clusters[1])
    for cluster in clusters:
        for file in filter(None, (workload.schema, "vacuum.sql")):
            schema_workloads.load(cluster, file, options.scale)
    time_rounds([theirs, ours], workload, options)
    for side in (theirs, ours):
        side.round_trips = count_round_trips(side, workload, options)
    return [workload.key, *result_cells(theirs, ours, workload.clients)]


def parse_options() -> argparse.Namespace:
    """Parses and validates the command line."""
    keys = [workload.key for workload in WORKLOADS]
    parser = argparse.ArgumentParser(prog="bench/run --server-load", description=__doc__, allow_abbrev=False)
    parser.add_argument("--server-load", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--large", dest="scale", action="store_const", const=LARGE, default=SMALL,
                        help="10,000 tables, 10,000 partitions, 200 databases and 8 workers")
    parser.add_argument("--only", metavar="NAME,...",
                        help=f"some of {', '.join(keys)} (default: all, but databases only with --large)")
    parser.add_argument("--workers", type=int, metavar="N", help="worker threads (2; with --large 8)")
    parser.add_argument("--rounds", type=int, metavar="N", help="timed rounds (4; with --large 8)")
    parser.add_argument("--seconds", type=int, metavar="N", default=1, help="length of a run (%(default)s)")
    options = parse_with_programs(parser)
    options.workers = options.workers or options.scale.workers
    is_large = options.scale == LARGE
    names = options.only.split(",") if options.only else [key for key in keys if is_large or key != "databases"]
    for name in names:
        if name not in keys:
            parser.error(f"unknown name {name!r}; known are {', '.join(keys)}")
    options.work = [workload for workload in WORKLOADS if workload.key in names]
    if options.rounds is None:
        options.rounds = 8 if is_large else 4
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds must be 1 or more")
    return options


def main() -> int:
    """Exit status: 0 when both proxies ran every workload, 1 when one failed."""
    options = parse_options()
    raise_file_limit()
    harness.install_clean_up()
    rows, status = [COLUMN_TITLES], 0
    try:
        with ExitStack() as stack:
            say("starting PostgreSQL")
            clusters = [stack.enter_context(servers.make_cluster(scale=5, standbys=0)) for _ in range(2)]
            for cluster in clusters:
                schema_workloads.load(cluster, "application.sql", options.scale)
            for workload in options.work:
                say(workload.key)
                try:
                    rows.append(measure(workload, clusters, options))
                except RUN_ERRORS as error:
                    say(f"{workload.key} failed: {error}")
                    rows.append([workload.key, "failed", *[""] * (len(COLUMN_TITLES) - 2)])
                    status = 1
    except KeyboardInterrupt:
        return 130
    except (RuntimeError, AssertionError, subprocess.SubprocessError) as error:
        say(str(error))
        return 1
    print("\n".join(report.markdown(rows)))
    print(f"\nRatios to PgBouncer {targets.pgbouncer_version(options.pgbouncer)}, with the range of the rounds in "
          f"brackets; pairs are pgtorii / PgBouncer.\n{options.scale.tenants * 10:,} tables, {options.workers} "
          f"workers, {os.cpu_count()} cores, {options.rounds} rounds of {options.seconds} s.")
    say("done")
    return status


if __name__ == "__main__":
    sys.exit(main())
