"""Failovers and switchovers in a row under load. Only `pgtorii rejoin` and restart_command repair the cluster."""

import contextlib
import random
import signal
import threading
import time
import traceback
from collections import Counter
from pathlib import Path

import harness
import pcp
import rejoining

from . import writers
from .cluster import Cluster, Server, wait_for
from .history import Finding, History
from .proxies import Proxies, is_in_use
from .schedule import Layout
from .trial import TEST_ERROR, save_logs

STOP_SIGNALS = {"kill -9": signal.SIGKILL, "immediate shutdown": signal.SIGQUIT, "fast shutdown": signal.SIGINT}
SERVER_SETTINGS = {"max_connections": 140, "wal_keep_size": "16MB"}
# A busy machine must cause neither a failover nor a timeout.
PROXY_SETTINGS = {"resolve_commits": "on", "num_init_children": 40, "max_pool": 1, "health_check_timeout": 20,
                  "connect_timeout": 20000, "failover_hold_timeout": harness.WAIT_LIMIT}
SHOWN_FINDINGS = 40


def draw_rounds(seed: int, count: int, settings: dict) -> tuple[Layout, list[str]]:
    """Returns a random cluster layout and the fault of each round. Every four rounds contain each kind once."""
    rng = random.Random(seed)
    pick = rng.choice
    layout = Layout(servers=3, backends=3, replication=pick(("*", "FIRST 1", "ANY 1")), cascade=False,
                    slots=pick((False, True)), promotion="auto_promote", monitor="postgres", proxies=pick((1, 1, 1, 3)),
                    settings={**PROXY_SETTINGS, "pool_mode": ("session", "transaction")[seed % 2], **settings},
                    heals=True)
    kinds = [*STOP_SIGNALS, "switchover"]
    return layout, [kind for _ in range(0, count, len(kinds)) for kind in rng.sample(kinds, len(kinds))][:count]


class HealingTrial:
    """One run of `test/faults --heal`: repeated changes of the primary. It has the same methods as trial.Trial."""

    def __init__(self, seed: int, rounds: int, settings: dict):
        self.seed = seed
        self._layout, self._rounds = draw_rounds(seed, rounds, settings)
        self._random = random.Random(seed)
        self._history = History(is_synchronous=True)
        self.findings = self._history.incidents
        self._cluster = Cluster(self._layout, self._history, SERVER_SETTINGS)
        self._proxies = Proxies()
        self._writers = [writers.Writer(each) for each in range(writers.COUNT)]
        self._no_pause, self._stopping = threading.Event(), threading.Event()
        self._notes: list[tuple[float, str]] = []
        self._counts: Counter = Counter()

    def run(self) -> None:
        try:
            with self._cluster.restarting(self._restart):
                self._run()
        except AssertionError as error:
            self.findings.append(Finding("does not heal", time.time(), str(error)))
        except Exception:
            self.findings.append(Finding(TEST_ERROR, time.time(), traceback.format_exc()))
        finally:
            self._stopping.set()
            self.findings += sorted((error for each in self._writers for error in each.errors), key=lambda e: e.time)
            for proxy in self._proxies:
                proxy.stop(signal.SIGINT)
            self._cluster.close()

    def counts(self) -> Counter:
        return self._counts + Counter({"acknowledged writes": sum(len(each.acknowledged) for each in self._writers),
                                       "rolled back writes": sum(each.retries for each in self._writers),
                                       "unknown writes": sum(len(each.unknown) for each in self._writers)})

    def describe(self) -> str:
        failures = [(each.time, f"FAILURE, {each.kind}: {each.text}") for each in self.findings[:SHOWN_FINDINGS]]
        return "\n".join([f"seed {self.seed}: {self._layout}",
                          *(f"  {time.strftime('%H:%M:%S', time.gmtime(at))}.{int(at % 1 * 1000):03}  {text}"
                            for at, text in sorted(self._notes + failures))])

    def keep_logs(self, directory: Path) -> None:
        save_logs(directory, self.describe(), self._cluster, self._proxies)

    def _run(self) -> None:
        self._cluster.start()
        self._cluster.primary.query(writers.SCHEMA, timeout=harness.WAIT_LIMIT)
        self._proxies.start(self._cluster, self._history)
        self._wait_until_healthy()
        ports = [each.gate.port for each in self._proxies]
        threads = [threading.Thread(target=each.run, args=(self._random.choice(ports), self._no_pause, self._stopping),
                                    daemon=True) for each in self._writers]
        for thread in threads:
            thread.start()
        for number, kind in enumerate(self._rounds, start=1):
            self._run_round(number, kind, self._wait_until_healthy())
        self._wait_for_writers()
        self._stopping.set()
        harness.wait_until(lambda: not any(each.is_alive() for each in threads), "the writers have finished")
        self._wait_until_healthy()
        for server in self._cluster.servers:
            self._check_rows(server)

    def _run_round(self, number: int, kind: str, primary: Server) -> None:
        self._no_pause.set()
        self._wait_for_writers()
        time.sleep(self._random.uniform(0, 0.3))
        self._note(f"round {number}: {kind} of node {primary.node}")
        if kind == "switchover":
            node = self._random.choice([each.node for each in self._cluster.servers if each is not primary])
            with pcp.Pcp(self._random.choice(self._proxies).gate.pcp_port) as connection:
                answer = connection.log_in().ask("J", f"{node} ", "s")[1]
            assert answer[:1] == ["CommandComplete"], f"the switchover to node {node} has failed: {answer}"
            self._counts["switchovers"] += 1
        else:
            self._stop_primary(primary, STOP_SIGNALS[kind])
        self._no_pause.clear()
        self._wait(lambda: self._proxies.primary() not in (None, primary.node), "another node is the primary")
        self._counts["changes of primary"] += 1
        if kind != "switchover":
            outcome = self._rejoin(primary)
            assert outcome.status == 0, f"pgtorii rejoin has exited with {outcome.status}: {outcome.text}"
            primary.launch()

    def _stop_primary(self, primary: Server, how: signal.Signals) -> None:
        """Stops the primary. Before a crash, may stall WAL senders, so that some commits reach one standby or none."""
        count = 0 if how == signal.SIGINT else self._random.choice((0, 1, 2, 2))
        senders = [int(pid) for pid, in primary.query(f"SELECT pid FROM pg_stat_replication LIMIT {count}",
                                                      timeout=harness.WAIT_LIMIT)]
        harness.signal_each(senders, signal.SIGSTOP)
        time.sleep(self._random.uniform(0.01, 0.05))
        if how == signal.SIGKILL:
            primary.kill()
            return
        primary.process.send_signal(how)
        harness.signal_each(senders, signal.SIGKILL)
        harness.wait_for_end(primary.process)

    def _restart(self, server: Server) -> None:
        """Restarts the server as `systemctl restart` does with the rejoin drop-in."""
        with contextlib.suppress(AssertionError):  # stop() kills a server that does not exit in time.
            server.stop()
        outcome = self._rejoin(server)
        if outcome.status not in (0, 2) or set(outcome.actions) - {"nothing"}:
            self.findings.append(Finding("rejoin disturbs a switchover", time.time(), outcome.text))
        server.launch()

    def _rejoin(self, server: Server) -> rejoining.Outcome:
        outcome = server.run_rejoin([each.gate for each in self._proxies])
        self._note(f"pgtorii rejoin on node {server.node}: status {outcome.status} {' '.join(outcome.actions)}")
        self._counts.update(f"rejoins by {each}" for each in outcome.actions)
        return outcome

    def _wait_for_writers(self) -> None:
        before = [len(each.acknowledged) for each in self._writers]
        self._wait(lambda: all(len(each.acknowledged) > before[each.id] for each in self._writers),
                   "every writer has committed")

    def _wait_until_healthy(self) -> Server:
        """Returns the primary when all nodes are attached, and both standbys have replayed its WAL."""
        servers = self._cluster.servers
        self._wait(lambda: self._proxies.primary() is not None
                   and all(is_in_use(view, each.node) for view in self._proxies.server_views() for each in servers),
                   "every pgtorii uses all three servers")
        primary = servers[self._proxies.primary()]
        (lsn,), = primary.query("SELECT pg_current_wal_flush_lsn()", timeout=harness.WAIT_LIMIT)
        names = " ".join(each.name for each in servers if each is not primary)
        self._wait(lambda: names == primary.value(
            "SELECT string_agg(application_name, ' ' ORDER BY application_name) FROM pg_stat_replication"
            f" WHERE state = 'streaming' AND sync_state <> 'async' AND replay_lsn >= '{lsn}'"),
            f"{names} stream from node {primary.node}")
        return primary

    def _check_rows(self, server: Server) -> None:
        rows = server.query("SELECT n, array_to_string(ARRAY(SELECT number FROM entries e WHERE e.writer = c.writer),"
                            " ' ') FROM counters c ORDER BY writer", timeout=harness.WAIT_LIMIT)
        for writer, (counter, numbers) in zip(self._writers, rows, strict=True):
            self.findings += [Finding(kind, time.time(), f"node {server.node}, {writer}: {text}")
                              for kind, text in writer.check([int(each) for each in numbers.split()], int(counter))]

    @staticmethod
    def _wait(condition, what: str) -> None:
        assert wait_for(condition, harness.WAIT_LIMIT), f"waited in vain until {what}"

    def _note(self, text: str) -> None:
        self._notes.append((time.time(), text))
