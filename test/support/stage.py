"""Runs short multi-client scenarios directly on a server, and through pgtorii in several configurations ("modes").

A scenario is a function that takes a `Stage` and the values of a case. Each run has an empty database and its own
pgtorii. Standbys replay a transaction before its commit is acknowledged, so a stale row can only come from the cache.
Minor cases ("variants") run in only one mode each, or in all with PGTORII_ALL_MODES=1.
"""

import contextlib
import itertools
import os
import time
import traceback
from collections.abc import Callable

import harness
import wire
from gate import Gate

DIRECT = {"direct": None}  # verifies a test's expectations against PostgreSQL itself
SESSIONS = {"session pooling": {}}
TRANSACTIONS = {"transaction pooling": {"pool_mode": "transaction", "num_init_children": 8}}
CACHED_SESSIONS = {"session pooling with cache": {"memory_cache_enabled": "on"}}
CACHED_TRANSACTIONS = {"transaction pooling with cache": {"pool_mode": "transaction", "num_init_children": 8,
                                                          "causal_reads": "global", "memory_cache_enabled": "on"}}
PINNING = {"transaction pooling with pins": {"pool_mode": "transaction", "pin_unknown_functions": "pin"}}
CACHED = CACHED_SESSIONS | CACHED_TRANSACTIONS
UNCACHED = SESSIONS | TRANSACTIONS
# For tests that count connections or cache hits: a periodic catalog check may open a connection of its own, and a
# statement that overlaps one may invalidate results.
NO_CATALOG_CHECKS = {"catalog_check_interval": "1h"}

RUNS_ALL_MODES = bool(os.environ.get("PGTORII_ALL_MODES"))
ON_PRIMARY = "/*NO LOAD BALANCE*/ "
TOO_DEEP = "+".join(["1"] * 600)  # PostgreSQL accepts this expression, but pgtorii does not parse it
READ_COUNT = 5  # enough repetitions to cache a cacheable result
DETECTION_LIMIT = 10  # seconds to wait for the periodic catalog check, which normally needs less than one second

DROP_ALL = """
DO $$ DECLARE name text; BEGIN
    FOR name IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema)' LOOP
        EXECUTE format('DROP SCHEMA %I CASCADE', name);
    END LOOP;
END $$;
CREATE SCHEMA public;
"""

# A str uses the simple protocol, and a tuple of SQL and parameters the extended protocol. Bytes are sent unchanged.
Request = str | tuple | bytes

_name_suffixes = itertools.count()


def prepare(cluster: harness.Cluster) -> None:
    """Makes the standbys synchronous. Creates the database "other" and the roles, which may use all new tables."""
    primary = cluster.primary
    primary.run("CREATE DATABASE other")
    primary.run("CREATE ROLE app LOGIN; CREATE ROLE readers; CREATE ROLE seller; CREATE ROLE visitor;"
                "CREATE ROLE member LOGIN NOINHERIT IN ROLE seller, visitor;"
                "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC;"
                "ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO PUBLIC")
    primary.set("synchronous_commit", "remote_apply")
    primary.set("synchronous_standby_names", f"{len(cluster.standbys)} (*)")
    harness.wait_until(lambda: primary.one("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'")
                       == len(cluster.standbys), "the standbys are synchronous")
    cluster.wait_for_replay()


def shown(request: Request) -> str:
    return repr(request).replace(TOO_DEEP, "1+1+...")[:200]


def ask(client: wire.Wire, request: Request) -> wire.Answer:
    if isinstance(request, str):
        return client.query(request)
    return client.ask(request if isinstance(request, bytes) else wire.ask(*request))


def outcome(client: wire.Wire, request: Request) -> str:
    """Runs a request. Returns the values of all rows with commas between them, or the SQLSTATE of its error."""
    answer = ask(client, request)
    if answer.error:
        return answer.error["C"]
    assert answer.kinds.endswith("Z"), f"{shown(request)}: the connection has ended"
    return ",".join(str(value) for row in answer.rows for value in row)


def run(client: wire.Wire, *requests: Request) -> None:
    """Runs the requests, and asserts that each succeeds."""
    for request in requests:
        answer = ask(client, request)
        assert not answer.error, f"{shown(request)}: {answer.error['C']} {answer.error['M']}"
        assert answer.kinds.endswith("Z"), f"{shown(request)}: the connection has ended"


def expect(client: wire.Wire, request: Request, wanted: str, who: str = "a client") -> None:
    got = outcome(client, request)
    assert got == wanted, f"{who}: {shown(request)}: wanted {wanted!r}, got {got!r}"


def reads(client: wire.Wire, request: Request, wanted: str, who: str = "a client") -> None:
    """Repeats a read often enough to cache it. The pauses let pgtorii see that the standby has caught up."""
    for _ in range(READ_COUNT):
        expect(client, request, wanted, who)
        time.sleep(0.004)


def wait_for_catalog(client: wire.Wire) -> None:
    """Waits for pending catalog lookups: the lookup of a new name queues behind them."""
    expect(client, f"SELECT FROM missing_{next(_name_suffixes)}", "42P01")


class Memcached:
    """A memcached on a port that stays the same when it is started again."""

    def __init__(self, *options: str):
        self.port = harness.hold_port()
        self.settings = {"memqcache_method": "memcached", "memqcache_memcached_host": "127.0.0.1",
                         "memqcache_memcached_port": self.port, "memqcache_memcached_authkey": "shared"}
        self._command = ["memcached", "-l", "127.0.0.1", "-p", self.port, "-U", "0", "-t", "1", *options]
        self._log = harness.make_directory() / "memcached.log"
        self._process = None

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self) -> None:
        self._process = harness.start_process(self._command, self._log, as_owner=True)
        harness.wait_for_port(self.port)

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()


class Stage(contextlib.ExitStack):
    """The fixture of one run. `settings` configures its pgtorii; with None, clients connect to the primary."""

    def __init__(self, cluster: harness.Cluster, settings: dict | None):
        super().__init__()
        self.cluster = cluster
        self.settings = settings
        self._gate = None
        self._stats_clients: dict[Gate, wire.Wire] = {}
        self._direct_client = self.direct()
        self.define(DROP_ALL)

    def define(self, sql: str) -> None:
        """Runs SQL on a direct connection."""
        run(self._direct_client, sql)

    def oracle(self, request: Request) -> str:
        """Returns the rows or the SQLSTATE that a direct connection to the primary gets."""
        return outcome(self._direct_client, request)

    def direct(self, **start_up) -> wire.Wire:
        client = self.enter_context(wire.Wire(self.cluster.primary.port))
        return client.log_in(**{"user": "postgres", "database": "postgres", **start_up})

    def start_proxy(self, **more) -> Gate:
        defaults = {"catalog_check_interval": "500ms", "causal_reads_poll": 1, "causal_reads_by_table": "on"}
        gate = Gate(self.cluster, **defaults | self.settings | more)
        self.callback(lambda: gate.process.returncode is not None or gate.stop())
        return gate

    @property
    def gate(self) -> Gate:
        """The pgtorii of this run, which starts at first use."""
        self._gate = self._gate or self.start_proxy()
        return self._gate

    def share_results(self, memcached: Memcached) -> Gate:
        """Configures the stage's pgtorii for this memcached, and returns a second pgtorii that shares it."""
        self.settings = self.settings | memcached.settings
        return self.gate and self.start_proxy()

    def client(self, gate: Gate | None = None, **start_up) -> wire.Wire:
        if self.settings is None:
            return self.direct(**start_up)
        return self.enter_context((gate or self.gate).wire(**start_up))

    def hits(self) -> int:
        if self.gate not in self._stats_clients:
            self._stats_clients[self.gate] = self.client()
        return int(self._stats_clients[self.gate].query("SHOW POOL_CACHE").rows[0][0])

    def is_hit(self, client: wire.Wire, request: Request) -> bool:
        before = self.hits()
        run(client, request)
        return self.hits() > before

    def warm_up(self, client: wire.Wire, request: Request) -> None:
        """Repeats a read until it is a cache hit. Does nothing if the cache is off."""
        if self.settings and "memory_cache_enabled" in self.settings:
            harness.wait_until(lambda: any(self.is_hit(client, request) for _ in range(READ_COUNT)),
                               f"{shown(request)} is cached", seconds=2 * DETECTION_LIMIT)


def play(cluster: harness.Cluster, scenario: Callable, modes: dict, cases: dict[str, tuple] | None = None, *,
         variants: dict[str, tuple] | None = None, **settings) -> None:
    """Calls `scenario` with the arguments of each case in every mode (pgtorii configuration), and with those of each
    variant in one mode, round-robin. Reports all failed runs together at the end."""
    cases = cases or ({} if variants else {scenario.__name__: ()})
    runs = [(name, values, mode) for name, values in cases.items() for mode in modes]
    next_modes = itertools.cycle(mode for mode in modes if mode not in DIRECT)
    for name, values in (variants or {}).items():
        runs += [(name, values, mode) for mode in (modes if RUNS_ALL_MODES else [next(next_modes)])]
    failures = []
    for name, values, mode in runs:
        try:
            with Stage(cluster, None if mode in DIRECT else modes[mode] | settings) as stage:
                scenario(stage, *values)
        except AssertionError as failure:
            failures.append(f"{name}; {mode}: {str(failure) or traceback.format_exc(-1)}")
    assert not failures, f"{len(failures)} of {len(runs)} plays failed:\n  " + "\n  ".join(failures)


# Scenarios shared by several modules ---------------------------------------------------------------------------------

TENANTS = """
CREATE TABLE t AS SELECT text 'public' AS v;
CREATE SCHEMA s1; CREATE TABLE s1.t AS SELECT text 's1' AS v;
CREATE SCHEMA s2; CREATE TABLE s2.t AS SELECT text 's2' AS v;
"""
COUNTER_TABLE = "CREATE TABLE t AS SELECT 1 AS v;"
READ = "SELECT v FROM t"


def tenant_function(volatility: str, is_local: bool = False) -> str:
    return (f"CREATE FUNCTION tenant(s text) RETURNS text LANGUAGE plpgsql {volatility} AS "
            f"$$ BEGIN RETURN set_config('search_path', s, {is_local}); END $$;")


def for_tenant(request: Request, tenant: str) -> Request:
    if isinstance(request, tuple):
        return tuple(for_tenant(each, tenant) for each in request)
    return request.replace("TENANT", tenant) if isinstance(request, str) else request


def tenants_are_isolated(stage: Stage, definitions: str, *set_tenant: Request) -> None:
    """Two clients of one user run `set_tenant` with their own schema for TENANT. No other client may be affected."""
    stage.define(TENANTS + definitions)
    clients = {"s1": stage.client(user="app"), "s2": stage.client(user="app"), "public": stage.client(user="app")}
    for tenant, client in clients.items():
        if tenant != "public":
            run(client, *(for_tenant(each, tenant) for each in set_tenant))
        reads(client, READ, tenant, f"the client of {tenant}")
    for request in (READ, (READ,), f"{READ} FOR UPDATE"):
        for tenant, client in clients.items():
            expect(client, request, tenant, f"later, the client of {tenant}")
    clients["s1"].close()
    clients["s2"].close()
    newcomer = stage.client(user="app")
    for request in (READ, f"{READ} FOR UPDATE"):
        expect(newcomer, request, "public", "a newcomer")


def state_is_private(stage: Stage, definitions: str, setup: Request, probe: str, own: str, foreign: str) -> None:
    """The session state that `setup` creates must be visible in its own session, and in no other."""
    stage.define(definitions)
    client, *others = (stage.client(user="member") for _ in range(4))
    run(client, setup)
    for other in others:  # their transactions occupy all idle server connections
        run(other, "BEGIN")
        expect(other, ON_PRIMARY + probe, foreign, "a stranger")
    for other in others:
        run(other, "ROLLBACK")
    for request in (probe, ON_PRIMARY + probe):
        reads(others[0], request, foreign, "a stranger")
        reads(client, request, own, "the client itself")
    run(client, "DISCARD ALL")  # its locks would outlive its connection for a moment


def reset_applies(stage: Stage, resetting: str, definitions: str = "") -> None:
    """After the statement `resetting`, an earlier SET must have no effect on any server."""
    stage.define(TENANTS + definitions)
    client = stage.client(user="app")
    for setting, probe, wanted in (("app.u = '33'", "SHOW app.u", ""), ("search_path = s1", READ, "public")):
        run(client, f"SET {setting}", resetting)
        for where in ("", ON_PRIMARY, ""):
            expect(client, where + probe, wanted)


def check_freshness(stage: Stage, reader: wire.Wire, writer: wire.Wire, read: Request, writing: list,
                    is_cached: bool = True, before: tuple = ()) -> None:
    """After each write, the reader must get the same rows as a direct connection. `before` precedes each round."""
    for attempt in range(1, 4):  # the first execution of a write often invalidates the whole cache
        run(writer, *before)
        wait_for_catalog(writer)
        old = stage.oracle(read)
        if is_cached:
            stage.warm_up(reader, read)
        else:
            stage.warm_up(reader, f"{READ} AS probe")  # from now on the standby's rows are known to be new enough
            reads(reader, read, old, f"before write {attempt}")
        run(writer, *writing)
        new = stage.oracle(read)
        assert new != old, f"write {attempt} has not reached the table"
        expect(reader, read, new, f"after write {attempt}")


def write_is_seen(stage: Stage, definitions: str, *writing: Request) -> None:
    """Any form of write to t must invalidate its cached result."""
    stage.define(COUNTER_TABLE + definitions)
    check_freshness(stage, stage.client(), stage.client(user="app"), READ, list(writing))


def read_is_fresh(stage: Stage, definitions: str, read: Request) -> None:
    """Any form of read of t, cached or not, must see a plain UPDATE."""
    stage.define(COUNTER_TABLE + definitions)
    check_freshness(stage, stage.client(), stage.client(), read, ["UPDATE t SET v = v + 1"], is_cached=False)


def revoke_is_seen(stage: Stage, definitions: str, *revoking: Request, by: str = "the same pgtorii") -> None:
    """app reads t as a member of readers, until a session in another database revokes that privilege."""
    stage.define(COUNTER_TABLE + "REVOKE ALL ON t FROM PUBLIC; GRANT SELECT ON t TO readers;"
                 "ALTER ROLE app INHERIT; REVOKE readers FROM app; GRANT readers TO app")
    run(stage.direct(database="other"), DROP_ALL + definitions)
    gate = stage.share_results(stage.enter_context(Memcached())) if by == "another pgtorii" else None
    reader = stage.client(user="app")
    administrator = stage.direct(database="other") if by == "a server" else stage.client(gate, database="other")
    stage.warm_up(reader, READ)
    run(administrator, *revoking)
    if by == "a server":
        # Until pgtorii detects the change, a cache miss is refused, but the next read may be a hit again.
        harness.wait_until(lambda: all(outcome(reader, READ) == "42501" for _ in range(10 * READ_COUNT)),
                           "the read is refused", seconds=DETECTION_LIMIT)
    else:
        expect(reader, READ, "42501")
