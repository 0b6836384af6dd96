"""Runs seeds, each in a process of its own, and prints the summary."""

import functools
import multiprocessing
import multiprocessing.connection
import signal
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import harness
from gate import Gate

from .healing import HealingTrial
from .site_trial import SiteTrial
from .trial import TEST_ERROR, Trial

TIME_LIMIT = 600  # seconds for one seed
ROUND_LIMIT = 30  # additional seconds for each round of --heal
COUNTS = ("events", "events skipped", "changes of primary", "reported changes", "promotions by hand", "switchovers",
          "overrides", "refused promotion requests", "hints followed", "script calls", "rebuilt standbys",
          "acknowledged writes", "lost writes", "rolled back writes", "unknown writes", "reads", "reads from standbys",
          "marker rows", "pauses", "rejoins by follow", "rejoins by pg_rewind", "rejoins by pg_basebackup",
          "direct writes", "canceled writes", "invalid slots", "segments pending at a rejoin", "single failures",
          "single failures survived")
SHOWN_FINDINGS = 5
START_INTERVAL = 1  # seconds between two seeds, because creating a cluster takes the most CPU time


class Result(NamedTuple):
    kinds: list[str]
    counts: Counter
    description: str
    explanation: str = ""  # a summary to print instead of the description, if that was saved to a file


def _run_seed(seed: int, program: Path, templates: Path, keep: Path | None, rounds: int, make_trial, pipe) -> None:
    harness.install_clean_up()
    signal.signal(signal.SIGALRM, _time_out)
    signal.alarm(TIME_LIMIT + rounds * ROUND_LIMIT)
    harness.template_home, Gate.program = templates, program
    try:
        trial = make_trial(seed)
        trial.run()
        explanation = ""
        if keep and trial.findings:
            trial.keep_logs(keep / str(seed))
            explanation = "".join(f"  {each.kind}: {each.text}\n" for each in trial.findings[:SHOWN_FINDINGS])
            explanation += f"  See {keep / str(seed) / 'schedule.txt'}."
        pipe.send(Result(sorted({each.kind for each in trial.findings}), trial.counts(), trial.describe(), explanation))
    finally:
        harness.clean_up()


def _time_out(*_) -> None:
    signal.signal(signal.SIGALRM, signal.SIG_DFL)  # in case the cleanup hangs, too
    signal.alarm(2 * harness.WAIT_LIMIT)
    raise RuntimeError("the schedule did not finish in time")


def run(seeds: list[int], program: Path, jobs: int, keep: Path | None, verbose: bool, rounds: int,
        settings: dict, on_site: bool = False) -> bool:
    """Returns whether all seeds pass. Each runs a random fault schedule or, with `rounds`, that many changes of the
    primary with these pgtorii `settings`, or with `on_site` the faults of three hosts."""
    make_trial = SiteTrial if on_site else Trial
    if rounds:
        make_trial = functools.partial(HealingTrial, rounds=rounds, settings=settings)
    harness.install_clean_up()
    templates = tempfile.TemporaryDirectory(prefix="pgtorii-")  # Not from the harness: a child would remove it.
    context = multiprocessing.get_context("fork")
    waiting, running, results = seeds[::-1], {}, []
    while waiting or running:
        while waiting and len(running) < jobs:
            seed, (reader, writer) = waiting.pop(), context.Pipe(duplex=False)
            process = context.Process(target=_run_seed, daemon=True,
                                      args=(seed, program, Path(templates.name), keep, rounds, make_trial, writer))
            process.start()
            writer.close()
            running[reader] = seed, process, time.monotonic()
            time.sleep(START_INTERVAL)
        for reader in multiprocessing.connection.wait(running):
            seed, process, started = running.pop(reader)
            try:
                result = reader.recv()
            except EOFError:
                result = Result([TEST_ERROR], Counter(), "The process exited without a result.")
            process.join()
            results.append((seed, result))
            print(f"{'FAILED' if result.kinds else 'passed'} seed {seed} ({time.monotonic() - started:.0f} s)",
                  "; ".join(result.kinds), flush=True)
            if result.kinds or verbose:
                print(result.description if verbose else result.explanation or result.description,
                      end="\n\n", flush=True)
    templates.cleanup()
    return _summarize(results, shows_zeros=make_trial is Trial)


def _summarize(results: list[tuple[int, Result]], shows_zeros: bool) -> bool:
    counts = sum((result.counts for _, result in results), Counter())
    print("", *(f"{counts[name]:7} {name}" for name in COUNTS if counts[name] or shows_zeros), "", sep="\n")
    for kind, count in Counter(kind for _, result in results for kind in result.kinds).most_common():
        print(f"{count:7} {kind}: --seed", *(seed for seed, result in results if kind in result.kinds))
    failed = sum(bool(result.kinds) for _, result in results)
    print(f"{len(results) - failed} passed, {failed} failed")
    return not failed
