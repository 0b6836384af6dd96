"""Random scripts of several tenants: each answer through pgtorii is that of a direct connection.

PGTORII_SEED is the first seed, PGTORII_SCRIPTS the number of scripts. A seed also chooses the configuration; with the
server's version it makes the script. The test ends after PGTORII_FAILURES failing scripts, each of which is shortened
and printed. tenant_scripts.py and tenant_applications.py generate the scripts, and each is played in all framings of
framings.py. tenant_deviations.py has the exceptions.
"""

import collections
import contextlib
import itertools
import os
from dataclasses import dataclass

import harness
import tenant_schema
from framings import Framing
from gate import Gate
from tenant_applications import script_of
from tenant_deviations import Deviations
from tenant_events import GATE_SETTINGS, Events
from tenant_framings import in_framing
from tenant_play import Difference, Player, compare, shrink
from tenant_roads import WRITE_FUNCTION_LIST
from tenant_scripts import CLIENTS, Event, Step

STANDBYS = 0  # the module's cluster gives the expected answers: no pgtorii uses it
SCRIPT_COUNT = int(os.environ.get("PGTORII_SCRIPTS", 56))
FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
FAILURES_MAX = int(os.environ.get("PGTORII_FAILURES", 1))
TRIES = 5  # to make a script fail again: which connection a client gets depends on timing
TEST_LIMIT = 180 + len(Framing) * SCRIPT_COUNT + 120 * FAILURES_MAX  # seconds
POOL_MODES = ("session", "transaction")
DRIVER_TRANSACTIONS = "load_balance_driver_transactions"
REPEATABLE_READ = "load_balance_repeatable_read"
BOTH = (DRIVER_TRANSACTIONS, REPEATABLE_READ)


@dataclass(frozen=True)
class Configuration:
    standby: str  # "none", or the mechanism that prevents stale reads on the standby
    pool_mode: str
    has_cache: bool
    has_function_list: bool
    turned_on: tuple[str, ...] = ()  # parameters that balance more transactions
    replay_delay: int = 0  # milliseconds

    @property
    def events(self) -> frozenset[Event]:
        """In session pooling, a full pool delays logins and not requests. Without causal reads, a commit of DDL would
        wait for the standby."""
        return frozenset([Event.TERMINATION, *[Event.FULL_POOL] * (self.pool_mode == "transaction"),
                          *[Event.EARLY_DDL] * (DRIVER_TRANSACTIONS in self.turned_on
                                                and self.standby == "causal_reads")])

    def deviations(self) -> Deviations:
        return Deviations(balances_driver_transactions=DRIVER_TRANSACTIONS in self.turned_on,
                          balances_repeatable_read=REPEATABLE_READ in self.turned_on,
                          analyzes_code=self.standby != "none" or self.pool_mode != "session" or self.has_cache)

    def settings(self) -> dict:
        # Every client may be pinned, and the pool has no spare connection.
        return {"pool_mode": self.pool_mode, "num_init_children": len(CLIENTS), "max_pool": 4,
                "query_wait_timeout": 20, "memory_cache_enabled": "on" if self.has_cache else "off",
                **({"write_function_list": WRITE_FUNCTION_LIST, "load_balance_after_set_config": "on"}
                   if self.has_function_list else {}),
                **({"causal_reads": "global", "causal_reads_poll": 1, "causal_reads_by_table": "on"}
                   if self.standby == "causal_reads" else {}),
                **dict.fromkeys(self.turned_on, "on")}

    def __str__(self):
        return (f"standby: {self.standby}, {self.replay_delay} ms behind; "
                + ", ".join(f"{name} = {value}" for name, value in self.settings().items()))


# Seeds rotate through this list. More can go wrong with the cache, so its configurations are listed twice.
CONFIGURATIONS = [Configuration(*each) for each in itertools.product(
    ("none", "remote_apply", "causal_reads"), POOL_MODES, (False, True, True), (False, True))]
CONFIGURATIONS += [Configuration("causal_reads", pool_mode, has_cache, lists, turned_on, 10 * (has_cache == lists))
                   for turned_on, pool_mode, has_cache, lists in itertools.product(
                       ((DRIVER_TRANSACTIONS,), BOTH), POOL_MODES, (False, True), (False, True))]
CONFIGURATIONS += [Configuration(standby, pool_mode, False, False, (parameter,)) for pool_mode in POOL_MODES
                   for standby, parameter in (("remote_apply", DRIVER_TRANSACTIONS), ("causal_reads", REPEATABLE_READ))]


def set_up_servers(cluster: harness.Cluster, lock_timeout: str) -> None:
    tenant_schema.install(cluster)
    for server in cluster.servers:
        server.set("log_statement", "none")
        server.set("log_min_messages", "fatal")
        server.set("lock_timeout", lock_timeout)


def prepare(cluster):
    set_up_servers(cluster, "20ms")


@contextlib.contextmanager
def cluster_with(standby: str):
    with harness.Cluster(0 if standby == "none" else 1) as cluster:
        set_up_servers(cluster, "20s")
        if cluster.standbys:
            cluster.primary.set("wal_writer_delay", "5ms")  # a ROLLBACK releases locks on the standby, too
            cluster.primary.set("synchronous_commit", "remote_apply" if standby == "remote_apply" else "local")
            cluster.primary.set("synchronous_standby_names", cluster.standbys[0].name)
            harness.wait_until(lambda: cluster.primary.one("SELECT max(sync_state) FROM pg_stat_replication") == "sync",
                               "the standby is synchronous")
        yield cluster


def major_version_of(cluster: harness.Cluster) -> int:
    return int(cluster.primary.one("SHOW server_version_num")) // 10000


def seeds(share: int = 1) -> range:
    return range(FIRST_SEED, FIRST_SEED + max(SCRIPT_COUNT // share, 1))


class ProxyUnderTest:
    """The pgtorii under test. It is restarted after a difference, which may have left state on its connections."""

    def __init__(self, gate: Gate, configuration: Configuration, oracle: Player, player_type: type[Player] = Player):
        self._gate = gate
        self._player_type = player_type
        self._configuration = configuration
        self._oracle = oracle
        self._connect()

    def _connect(self) -> None:
        self._events = Events(self._gate)
        self.player = self._player_type(self._gate.port, events=self._events)

    def close(self) -> None:
        self.player.close()
        self._events.close()

    def try_script(self, script: list[Step], counts: collections.Counter | None = None) -> Difference | None:
        found = compare(script, self._oracle, self.player, self._configuration.deviations(), counts)
        if found:
            self.close()
            self._gate.stop()
            self._gate.start()
            self._connect()
        return found

    def try_alone(self, script: list[Step]) -> Difference | None:
        """Returns a difference only if it recurs after a restart, because an earlier script may have passed and still
        left state behind."""
        return self.try_script(script) and self.try_script(script)

    def report(self, seed: int, found: Difference) -> str:
        again = next(filter(None, (self.try_script(found.script) for _ in range(TRIES))), None)
        first = seed if again else FIRST_SEED
        note = "" if again else "  It did not fail again by itself: it depends on timing, or on scripts before it.\n"
        return (f"{shrink(again, self.try_alone) if again else found}\n{note}"
                f"  replay: PGTORII_SEED={first} PGTORII_SCRIPTS={seed - first + 1} "
                f"test/cluster/run.py --program {Gate.program} test_tenants through_pgtorii")


def test_scripts_have_the_same_results_on_two_servers(cluster):
    """The scripts have one right answer, whether connections are new or were used before."""
    version = major_version_of(cluster)
    with (cluster_with("none") as twin, contextlib.closing(Player(twin.primary.port)) as tested,
          contextlib.closing(Player(cluster.primary.port, reuses_connections=True)) as oracle):
        for seed in seeds(share=10):
            script = script_of(seed, version, has_standbys=seed % 2 == 0, events=frozenset(Event))
            for framing in Framing:
                found = compare(in_framing(script, framing, seed), oracle, tested)
                assert not found, f"seed {seed}, {framing}:\n{found}"


def test_scripts_through_pgtorii_match_a_direct_connection(cluster):
    version = major_version_of(cluster)
    failed, hits, deviations = [], 0, collections.Counter()
    with contextlib.ExitStack() as stack:
        oracle = stack.enter_context(contextlib.closing(Player(cluster.primary.port, reuses_connections=True)))
        clusters: dict[str, harness.Cluster] = {}
        for configuration in dict.fromkeys(CONFIGURATIONS):
            own_seeds = [seed for seed in seeds(share=4 if Gate.sanitizer else 1)
                         if CONFIGURATIONS[seed % len(CONFIGURATIONS)] == configuration]
            if not own_seeds:
                continue
            if configuration.standby not in clusters:
                clusters[configuration.standby] = stack.enter_context(cluster_with(configuration.standby))
            servers = clusters[configuration.standby]
            for standby in servers.standbys:
                standby.set("recovery_min_apply_delay", str(configuration.replay_delay))
            with (Gate(servers, weights=(0, 1) if servers.standbys else (1,), **GATE_SETTINGS,
                       **configuration.settings()) as gate,
                  contextlib.closing(ProxyUnderTest(gate, configuration, oracle)) as trial):
                for seed in own_seeds:
                    script = script_of(seed, version, bool(servers.standbys), configuration.events)
                    for framing in Framing:
                        if found := trial.try_script(in_framing(script, framing, seed), deviations):
                            failed.append(seed)
                            print(f"seed {seed}, {framing}, PostgreSQL {version}, {configuration}", flush=True)
                            print(trial.report(seed, found), flush=True)
                            break
                    if len(failed) >= FAILURES_MAX:
                        break
                if configuration.has_cache:
                    with gate.session() as session:
                        hits += int(session.rows("SHOW POOL_CACHE")[0][0])
            if len(failed) >= FAILURES_MAX:
                break
    print(f"accepted deviations: {dict(deviations)}")
    assert not failed, f"{len(failed)} scripts were answered wrongly, as printed above: seeds {failed}"
    print(f"{hits} reads were answered from the cache")
    if SCRIPT_COUNT >= len(CONFIGURATIONS) and not Gate.sanitizer:
        assert hits > 0
        assert {"FATAL 57P01", "ERROR 53300", "ERROR 57014"} <= set(deviations), "an event has had no effect"
