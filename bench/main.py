"""Compares proxies by short paired runs in random order, and reports ratios with 95 % intervals."""

import argparse
import functools
import os
import random
import re
import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass, replace
from pathlib import Path

import accounting
import bulk_client
import harness
import report
import server_counts
import servers
import targets
import workloads
from replay import Replay
from runs import Bout, Sample

ROOT = Path(__file__).resolve().parent.parent
FILES_MAX = 20_000  # 10,000 idle clients are as many descriptors here and in a proxy
SCALE_MAX = 20  # each database needs a server connection
BEGIN = time.monotonic()
RUN_ERRORS = (RuntimeError, OSError, bulk_client.ServerError, subprocess.TimeoutExpired)


@dataclass
class Plan:
    """What the command line asks for."""

    is_quick: bool
    rounds: int
    kinds: list[targets.Kind]
    work: list[workloads.Workload]
    idle: list[workloads.Idle]
    program: Path | None
    pgbouncer: Path
    with_calls: bool
    with_instructions: bool

    def part(self, is_secure: bool) -> "Plan":
        """Returns the plan for the secure targets or for the plain ones, which need different servers and clients."""
        kinds = [kind for kind in self.kinds if kind.is_secure == is_secure]
        if not is_secure:
            return replace(self, kinds=kinds)
        return replace(self, kinds=kinds, work=[replace(row, by_tls=True, by_scram=True) for row in self.work],
                       idle=[replace(row, by_tls=True, by_scram=True) for row in self.idle])

    def can_run(self, kind: targets.Kind, workload: workloads.Row) -> bool:
        """Whether this target knows what the workload needs."""
        if kind.key.startswith("pgbouncer") and kind.shares_links and (
                workload.keeps_settings or workload.prepares and not targets.pools_prepared_statements(self.pgbouncer)):
            return False
        return (not workload.key.startswith(kind.skips)
                and (not kind.only or workload.key in kind.only)
                and (kind.shares_links or not workload.needs_sharing))


def say(text: str) -> None:
    """A line about progress; the table alone goes to standard output."""
    print(f"bench: {time.monotonic() - BEGIN:3.0f} s  {text}", file=sys.stderr, flush=True)


def _has_no_backends(server: harness.Server) -> bool:
    return server.count_backends() == 0


class Bench:
    """One run on one cluster."""

    def __init__(self, plan: Plan, cluster: harness.Cluster, results: report.Results):
        self.plan = plan
        self.cluster = cluster
        self.results = results

    def run(self) -> None:
        """All measurements. Who can't start ends the run; who fails in a workload is reported."""
        for file in ("application.sql", "statements.sql"):
            servers.load(self.cluster, servers.SCHEMAS / file, {"tenants": 0})
        server_counts.verify(self.cluster)
        for workload in self.plan.work:
            say(workload.key)
            kinds = [kind for kind in self.plan.kinds if self.plan.can_run(kind, workload)]
            with workload.surroundings(self.cluster):
                (self.measure_alone if workload.rounds_alone else self.measure)(workload, kinds)
        self.measure_idle()
        if self.plan.with_instructions:
            self.count_instructions()

    def start(self, kind: targets.Kind, size: targets.Size) -> targets.Proxy:
        """A new proxy of `kind`."""
        return targets.Proxy(kind, self.cluster, size, self.plan.program, pgbouncer=self.plan.pgbouncer)

    def warm_up(self, proxy: targets.Proxy) -> None:
        """Lets a proxy open all its server connections: to open one takes a server milliseconds."""
        clients: list[bulk_client.Client] = []
        try:
            for _ in range(proxy.size.links):
                clients.append(proxy.connect())
                clients[-1].query("SELECT count(*) FROM pgbench_branches")  # may open one to a standby
                clients[-1].query("BEGIN")  # who shares links holds one in a transaction only
                clients[-1].query("SELECT 1")
            for client in clients:
                client.query("COMMIT")
        except (OSError, bulk_client.ServerError) as error:
            say(f"{proxy.kind.key} failed to warm up after {len(clients)} clients: {error}")
        finally:
            for client in clients:
                client.close()

    def failed(self, workload_key: str, kind: targets.Kind, error: Exception) -> None:
        """Notes that a target could not run a workload."""
        text = str(error).strip() or type(error).__name__
        say(f"{kind.key} failed in {workload_key}: {text}")
        self.results.failures[workload_key, kind.key] = text

    def measure(self, workload: workloads.Workload, kinds: list[targets.Kind]) -> None:
        """Runs a workload through new proxies, so that no earlier workload affects their pools."""
        with ExitStack() as running:
            proxies = []
            for kind in kinds:
                proxy = self.start(kind, workload.size)
                running.callback(proxy.stop)
                proxies.append(proxy)
                self.warm_up(proxy)
                try:
                    workload.warm_up(self.bout(proxy))
                except RUN_ERRORS as error:
                    self.failed(workload.key, kind, error)
            for number in range(self.plan.rounds + 1):
                for proxy in random.sample(proxies, len(proxies)):
                    sample = self.run_once(workload, proxy)
                    if sample and number:  # round 0 fills the caches
                        self.record(workload, proxy, number, sample)
            # The sample of a Queue is only a part of its run.
            if isinstance(workload, workloads.Pgbench | Replay) and not isinstance(workload, workloads.Queue):
                self.count_statements(workload, proxies)
            if isinstance(workload, workloads.Pgbench) and self.plan.with_calls and workload.counted:
                self.count_calls(workload, proxies)

    def measure_alone(self, workload: workloads.Workload, kinds: list[targets.Kind]) -> None:
        """Starts a proxy for each run, so that no other proxy's checks count as the servers' work."""
        for number in range(1, min(workload.rounds_alone, self.plan.rounds) + 1):
            for kind in random.sample(kinds, len(kinds)):
                proxy = self.start(kind, workload.size)
                try:
                    if sample := self.run_once(workload, proxy):
                        self.record(workload, proxy, number, sample)
                finally:
                    proxy.stop()
                for server in self.cluster.servers:
                    harness.wait_until(functools.partial(_has_no_backends, server), "the proxy's sessions have ended")

    def bout(self, proxy: targets.Proxy) -> Bout:
        """Returns the circumstances of a run through `proxy`."""
        return Bout(self.cluster, proxy.port, workloads.SCRIPTS, self.plan.is_quick,
                    lambda: accounting.Usage.of(proxy.pid, servers.pids(self.cluster)))

    def run_once(self, workload: workloads.Workload, proxy: targets.Proxy) -> Sample | None:
        """Returns None if the target fails in this workload, now or earlier."""
        if (workload.key, proxy.kind.key) in self.results.failures:
            return None
        if isinstance(workload, workloads.Return):
            proxy.stop()
            proxy.start()
        try:
            return workload.run(self.bout(proxy))
        except RUN_ERRORS as error:
            self.failed(workload.key, proxy.kind, error)
            return None

    def record(self, workload: workloads.Workload, proxy: targets.Proxy, number: int, sample: Sample) -> None:
        """Adds a timed run to the results."""
        measures = {"rate": sample.rate, "server_cpu_us": sample.used.server_cpu_seconds * 1e6 / sample.work,
                    "primary_cpu_us": sample.used.primary_cpu_seconds * 1e6 / sample.work}
        measures |= {f"{name}_ms": value for name, value in sample.milliseconds.items()}
        measures |= {name: count / sample.work for name, count in sample.counts.items()}
        if proxy.pid:
            measures["cpu_us"] = sample.used.cpu_seconds * 1e6 / sample.work
            measures["wake_ups"] = sample.used.wake_ups / sample.work
        self.results.add(workload.key, proxy.kind.key, number, measures)

    def count_statements(self, workload: workloads.Workload, proxies: list[targets.Proxy]) -> None:
        """Counts parsed statements, and the servers' statements and new connections, in one more run."""
        with server_counts.enabled(self.cluster):
            for proxy in proxies:
                if (workload.key, proxy.kind.key) in self.results.failures:
                    continue
                before, parsed_before = server_counts.Counts.of(self.cluster), proxy.parsed_statements()
                if sample := self.run_once(workload, proxy):
                    counts = asdict(server_counts.Counts.of(self.cluster) - before)
                    if parsed_before is not None and (parsed := proxy.parsed_statements()) is not None:
                        counts["parsed"] = parsed - parsed_before
                    work = sample.work + sample.unmeasured_work
                    self.results.add(workload.key, proxy.kind.key, 0,
                                     {name: count / work for name, count in counts.items()})

    def count_calls(self, workload: workloads.Pgbench, proxies: list[targets.Proxy]) -> None:
        """System calls of a transaction, under strace."""
        for proxy in proxies:
            if not proxy.pid:
                continue
            counting = functools.partial(accounting.counted_system_calls, proxy.pid,
                                         scratch=self.cluster.directory)
            try:
                calls = workload.count_calls(proxy.port, workloads.SCRIPTS, counting)
                self.results.set_calls(workload.key, proxy.kind.key, calls)
            except accounting.TraceRefused as reason:
                say(f"no system calls are counted: {reason}")
                return
            except RUN_ERRORS as error:
                self.failed(workload.key, proxy.kind, error)

    def measure_idle(self) -> None:
        """A proxy with one client and with many, each time a new one set up for that many."""
        for idle in self.plan.idle:
            say(f"{idle.key}: memory and wake-ups")
            for kind in self.plan.kinds:
                if kind.command is None or not self.plan.can_run(kind, idle):
                    continue
                many = idle.size(self.plan.is_quick, kind.is_process_per_client)
                try:
                    alone = self.idle_with(kind, idle, targets.Size(1, 1))
                    crowd = self.idle_with(kind, idle, many)
                except (RuntimeError, OSError, bulk_client.ServerError) as error:
                    self.failed(idle.key, kind, error)
                    continue
                grown = crowd.pop("memory") - alone.pop("memory")
                alone = {f"{name}_alone": value for name, value in alone.items()}
                self.results.add(idle.key, kind.key, 0,
                                 {"bytes": grown / (many.clients - 1), **crowd, **alone})

    def idle_with(self, kind: targets.Kind, idle: workloads.Idle,
                  size: targets.Size) -> dict[str, float]:
        """Memory of a new proxy while all its clients are connected, and what it uses a second
        (not with --quick)."""
        proxy = self.start(kind, size)
        assert proxy.pid  # a direct connection has no memory of its own
        connected: list[bulk_client.Client] = []
        try:
            for _ in range(size.clients):
                connected.append(bulk_client.Client(proxy.port, servers.DATABASE, idle.by_tls, idle.by_scram))
                if idle.sql:
                    connected[-1].query(idle.sql)
            if self.plan.is_quick:
                return {"memory": accounting.memory_bytes(proxy.pid)}
            time.sleep(1)  # what the last ones left to do is over
            before = accounting.Usage.of(proxy.pid)
            time.sleep(workloads.QUIET_SECONDS)
            used = accounting.Usage.of(proxy.pid) - before
            return {"memory": accounting.memory_bytes(proxy.pid),
                    "quiet_cpu_us": used.cpu_seconds * 1e6 / workloads.QUIET_SECONDS,
                    "quiet_wake_ups": used.wake_ups / workloads.QUIET_SECONDS}
        finally:
            for client in connected:
                client.close()
            proxy.stop()

    def count_instructions(self) -> None:
        """User-space instructions of a transaction, by valgrind: PgBouncer's and ours."""
        for workload in self.plan.work:
            if not isinstance(workload, workloads.Pgbench) or not workload.counted:
                continue
            for kind in self.plan.kinds:
                if not (kind.is_one_thread and self.plan.can_run(kind, workload)):
                    continue
                say(f"valgrind: {workload.key}, {kind.key}")
                try:
                    few, many = (self.instructions_of(kind, workload, n) for n in workload.counted)
                except (RuntimeError, OSError, subprocess.SubprocessError) as error:
                    self.failed(f"valgrind: {workload.key}", kind, error)  # its row stays
                    continue
                transactions = workload.clients * (workload.counted[1] - workload.counted[0])
                self.results.add(workload.key, kind.key, 0,
                                 {"instructions": (many - few) / transactions})

    def without_debug_info(self) -> Path | None:
        """A copy of pgtorii that valgrind can load: it gives up at DWARF 5, which compilers write."""
        if not self.plan.program:
            return None
        copy = self.cluster.directory / "pgtorii"
        if not copy.exists():
            subprocess.run(["strip", "--strip-debug", "-o", copy, self.plan.program], check=True)
            copy.chmod(0o755)
        return copy

    def instructions_of(self, kind: targets.Kind, workload: workloads.Pgbench,
                        per_client: int) -> int:
        """Instructions of a whole life of the program: start, the transactions, end."""
        out = self.cluster.directory / "callgrind"
        shutil.rmtree(out, ignore_errors=True)
        out.mkdir()
        out.chmod(0o777)
        wrapper = ["valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={out}/out.%p"]
        proxy = targets.Proxy(kind, self.cluster, workload.size, self.without_debug_info(),
                              wrapper, self.plan.pgbouncer)
        try:
            workload.run_fixed(proxy.port, workloads.SCRIPTS, per_client)
        finally:
            proxy.stop()
        texts = [path.read_text(errors="replace") for path in out.iterdir()]
        found = [int(number) for text in texts
                 for number in re.findall(r"^totals: (\d+)", text, re.MULTILINE)]
        if not found:
            raise RuntimeError("valgrind wrote no totals")
        return sum(found)


def parse(arguments: list[str]) -> argparse.Namespace:
    """The command line."""
    every = [row.key for row in (*workloads.WORKLOADS, *workloads.IDLE)]
    parser = argparse.ArgumentParser(prog="bench/run", description=__doc__,
                                     epilog="For the servers' load on large schemas: bench/run --server-load --help. "
                                            "For queues, pipelines and locks: bench/run --under-load --help")
    parser.add_argument("--quick", action="store_true",
                        help="fewer workloads and rounds, less bulk data and fewer idle clients")
    parser.add_argument("--only", metavar="NAME,...",
                        help=f"workloads (default: {workloads.DEFAULT}; with --quick {workloads.QUICK_DEFAULT}): "
                             f"all, or some of these groups and of {', '.join(every)}")
    parser.add_argument("--targets", metavar="NAME,...", default=targets.DEFAULT,
                        help="targets (default: %(default)s): all, or some of these groups, plain, and "
                             + ", ".join(kind.key for kind in targets.KINDS))
    parser.add_argument("--scale", type=int, metavar="N", default=1,
                        help="N times the distinct statements and the databases")
    parser.add_argument("--rounds", type=int, metavar="N", help="timed rounds (16; with --quick 4)")
    parser.add_argument("--pgbouncer", type=Path, metavar="PATH", default=targets.PGBOUNCER,
                        help="PgBouncer's program, instead of %(default)s")
    parser.add_argument("--strace", action="store_true", help="also count system calls: takes longer")
    parser.add_argument("--json", type=Path, metavar="FILE",
                        help="write all samples and medians to FILE")
    parser.add_argument("--svg", type=Path, metavar="FILE",
                        help="draw CPU time as ratio to PgBouncer into FILE")
    parser.add_argument("--callgrind", action="store_true",
                        help="also count user-space instructions of the plain targets, with valgrind: takes longer")
    parser.add_argument("--program", type=Path, metavar="PATH",
                        default=ROOT / "build/release/pgtorii",
                        help="pgtorii's program, instead of build/release/pgtorii")
    parser.add_argument("--without-pgtorii", action="store_true", help="leave pgtorii out")
    options = parser.parse_args(arguments)

    def chosen(text: str, known: list[str], groups: Mapping[str, Sequence[str]]) -> list[str]:
        groups = {"all": known, **groups}
        names = [name for word in text.split(",") for name in groups.get(word, [word])]
        for name in names:
            if name not in known:
                parser.error(f"unknown name {name!r}; known are {', '.join([*groups, *known])}")
        return names

    options.only_names = chosen(options.only or (workloads.QUICK_DEFAULT if options.quick else workloads.DEFAULT),
                                every, workloads.GROUPS)
    options.target_names = chosen(options.targets, [kind.key for kind in targets.KINDS], targets.GROUPS)
    if not 1 <= options.scale <= SCALE_MAX:
        parser.error(f"--scale must be between 1 and {SCALE_MAX}")
    if options.rounds is not None and options.rounds < 1:
        parser.error("--rounds must be 1 or more")
    if not options.without_pgtorii and not options.program.exists():
        parser.error(f"{options.program} does not exist; --without-pgtorii measures the others")
    options.pgbouncer = options.pgbouncer.resolve()
    try:
        targets.pgbouncer_version(options.pgbouncer)
    except (OSError, RuntimeError) as error:
        parser.error(f"--pgbouncer: {error}")
    return options


def make_plan(options: argparse.Namespace) -> Plan:
    """The rows and columns that `options` ask for."""
    kinds = [kind for kind in targets.KINDS
             if kind.key in options.target_names
             and not (options.without_pgtorii and kind.key.startswith("pgtorii"))]
    if options.without_pgtorii:
        say("pgtorii is left out (--without-pgtorii)")
    if not targets.pools_prepared_statements(options.pgbouncer):
        say("this PgBouncer skips prepared statements in transaction pooling; see --pgbouncer")
    if options.callgrind and not any(kind.is_one_thread for kind in kinds):
        say("--callgrind counts only targets with one thread; see --targets plain")
    rows = {row.key: replace(row, scale=options.scale) for row in workloads.WORKLOADS}
    return Plan(is_quick=options.quick,
                rounds=options.rounds or (4 if options.quick else 16),
                kinds=kinds,
                work=[rows[key] for key in dict.fromkeys(options.only_names) if key in rows],
                idle=[row for row in workloads.IDLE if row.key in options.only_names],
                program=None if options.without_pgtorii else options.program.resolve(),
                pgbouncer=options.pgbouncer,
                with_calls=options.strace,
                with_instructions=options.callgrind)


def raise_file_limit() -> None:
    """As far as we may: beyond, the rows with many clients say that they failed."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if os.geteuid() == 0:
        hard = max(hard, FILES_MAX)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def run_plan(plan: Plan, results: report.Results) -> None:
    """Measures the secure targets on one cluster, and then the plain ones on another."""
    for row in (*plan.work, *plan.idle):
        if not any(plan.can_run(kind, row) for kind in plan.kinds):
            say(f"none of these targets can run {row.key}; see --targets")
    for is_secure in (True, False):
        part = plan.part(is_secure)
        if part.kinds:
            say("starting PostgreSQL")
            with servers.make_cluster(10, max(kind.standbys for kind in part.kinds), is_secure) as cluster:
                Bench(part, cluster, results).run()


def main() -> int:
    """Exit status: 0 when every target ran every workload, 1 when one failed."""
    options = parse(sys.argv[1:])
    plan = make_plan(options)
    raise_file_limit()
    harness.install_clean_up()
    results = report.Results()
    try:
        run_plan(plan, results)
    except KeyboardInterrupt:
        return 130
    except (RuntimeError, AssertionError, subprocess.SubprocessError) as error:
        say(str(error))
        return 1
    finally:
        harness.clean_up()
    rows = [*plan.work, *plan.idle]
    print(report.table(results, rows, plan.kinds))
    print(f"\nPgBouncer {targets.pgbouncer_version(plan.pgbouncer)}, {os.cpu_count()} cores, "
          f"{plan.rounds} rounds, scale {options.scale}. 95 % confidence intervals are in parentheses.")
    if options.json:
        options.json.write_text(report.as_json(results, rows, plan.kinds))
    if options.svg:
        options.svg.write_text(report.plot(results, plan.work, plan.kinds))
    say("done")
    return 1 if results.failures else 0


if __name__ == "__main__":
    sys.exit(main())
