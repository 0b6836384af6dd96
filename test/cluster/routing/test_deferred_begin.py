"""A transaction whose BEGIN has not reached the primary behaves like any other."""

import functools
import random
import signal
import threading
import time

import harness
import stage as stages
import wire
from application_forms import round_trip
from gate import NEVER, Gate
from relay import Relay
from scenario import PCP_DONE, scenario
from stage import CACHED, CACHED_TRANSACTIONS, ON_PRIMARY, TRANSACTIONS, UNCACHED, Stage, ask, expect, run

STANDBYS = 1
prepare = stages.prepare
BALANCED = {"load_balance_after_set_config": "on"}
NO_TIMEOUTS = {"limits": {"deferred_begin": NEVER, "deferred_read": NEVER}}
play = functools.partial(stages.play, **BALANCED)

TABLE = "CREATE TABLE t (v text);"
SET_TENANT = "SELECT set_config('role', $1, true), set_config('app.uid', $2, true)"
READ = "SELECT count(*), max(v), current_user, current_setting('app.uid', true) FROM t"
WARM_UP = ("BEGIN", "INSERT INTO t SELECT WHERE false", "COMMIT") * 3
WRITE = "INSERT INTO t VALUES (current_user || current_setting('app.uid')) RETURNING v"


def run_read_transactions(client: wire.Wire, count: int = 4, role: str = "seller") -> None:
    for _ in range(count):
        run(client, "BEGIN", (SET_TENANT, role, "1"), READ, "COMMIT")


def send_with_begin(client: wire.Wire, request: bytes) -> wire.Wire:
    """Sends BEGIN and `request` together, so that no pause starts the transaction. Waits for the reply to BEGIN."""
    assert client.ask(wire.query("BEGIN") + request).status == "T"
    return client


def begin_deferred(client: wire.Wire, role: str = "seller") -> None:
    """Opens a transaction whose BEGIN is not sent to the primary, because the earlier ones have only read."""
    run_read_transactions(client, role=role)
    run(client, "BEGIN", (SET_TENANT, role, "7"), READ)


def require_unreported_role(cluster: harness.Cluster) -> None:
    if cluster.major < 14:
        raise harness.NotApplicable("PostgreSQL 13 reports is_superuser at each role change, which needs the primary")


def test_reading_transactions_skip_the_primary_unless_defer_begin_is_off(cluster):
    require_unreported_role(cluster)

    def run_case(stage: Stage, count: int) -> None:
        stage.define(TABLE)
        client = stage.client(user="member")
        run_read_transactions(client, 10)
        mark = cluster.primary.log.mark()
        run_read_transactions(client, 5)
        log = cluster.primary.log.since(mark)
        assert [log.count(each) for each in ("BEGIN", "app.uid", "COMMIT")] == [count] * 3

    play(cluster, run_case, UNCACHED, {"on": (0,)}, **NO_TIMEOUTS)
    play(cluster, run_case, UNCACHED, {"off": (5,)}, defer_begin="off")


def test_random_transactions_get_the_replies_of_a_direct_connection(cluster):
    def unsynced(sql: str) -> bytes:
        """Returns Parse, Bind and Execute for `sql`, without a Sync."""
        return wire.parse(sql) + wire.bind() + wire.execute()

    starts = ["BEGIN", ("BEGIN",), "start transaction", ("START TRANSACTION READ ONLY",), ("BEGIN", "extra"),
              "BEGIN ISOLATION LEVEL READ COMMITTED", "BEGIN ISOLATION LEVEL REPEATABLE READ"]
    steps = [READ, (READ,), READ, ON_PRIMARY + READ, WRITE, (WRITE,), (SET_TENANT, "seller", "2"),
             (SET_TENANT, "visitor", "3"), (SET_TENANT, "nobody", "4"), "SET LOCAL app.uid = 5 -- five",
             "SET app.uid = 6", "SET LOCAL work_mem = 'much'", "SET LOCAL TimeZone = 'Asia/Tokyo'", "SELECT 1 / 0",
             "SAVEPOINT s", "ROLLBACK TO s", "BEGIN", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
             "COMMIT AND CHAIN", "VACUUM t", "SHOW transaction_read_only",
             unsynced(READ) + unsynced(WRITE) + wire.SYNC, unsynced("SELECT 1 / 0") + unsynced(WRITE) + wire.SYNC]
    ends = ["COMMIT", ("COMMIT",), "END", "ROLLBACK", ("abort",), "COMMIT; SELECT 1"]

    def replies(stage: Stage, client: wire.Wire) -> list:
        stage.define("DELETE FROM t")
        choices = random.Random(32)
        seen = []
        for _ in range(150):
            run_read_transactions(client, 2)
            for request in [choices.choice(starts), *choices.choices(steps, k=choices.randrange(5)),
                            choices.choice(ends), READ]:
                answer = ask(client, request)
                seen.append((request, answer.kinds, answer.rows, answer.tags, answer.status,
                             answer.error and answer.error["C"]))
        return seen

    def run_case(stage: Stage, user: str) -> None:
        stage.define(TABLE)
        wanted, found = replies(stage, stage.direct(user=user)), replies(stage, stage.client(user=user))
        for i, each in enumerate(found):
            assert each == wanted[i], f"{each}, not {wanted[i]}, after {[step[0] for step in found[i - 6:i]]}"

    play(cluster, run_case, UNCACHED, {"a user": ("member",), "a superuser, whose role is reported": ("postgres",)})
    play(cluster, run_case, TRANSACTIONS, {"no balancing": ("member",)}, load_balance_mode="off")


def test_a_deferred_transaction_sees_no_custom_setting_of_another_session(cluster):
    read = "SELECT current_setting('app.other', true), count(*) FROM t"

    def run_case(stage: Stage, request: bytes) -> None:
        stage.define(TABLE)
        client, other = stage.client(user="member"), stage.client(user="member")
        for _ in range(3):
            run_read_transactions(client)
            run(other, "BEGIN", "SET LOCAL app.other = 1", READ, "COMMIT")
            run(client, "BEGIN", (SET_TENANT, "seller", "1"))
            assert round_trip(client, request).rows == [(None, "0")]
            run(client, "COMMIT")

    described = wire.parse(read) + wire.describe_statement() + wire.FLUSH + wire.bind() + wire.execute() + wire.SYNC
    play(cluster, run_case, TRANSACTIONS,
         {"simple": (wire.query(read),), "extended": (wire.ask(read),), "described": (described,)},
         num_init_children=1, max_pool=1, worker_threads=1)


def test_no_write_runs_without_its_role(cluster):
    require_unreported_role(cluster)
    with Stage(cluster, BALANCED | NO_TIMEOUTS) as stage:
        stage.define(TABLE + "CREATE ROLE former ROLE member")
        client = stage.client(user="member")
        run_read_transactions(client, role="former")
        begin_deferred(client, "former")
        stage.define("REVOKE former FROM member")
        answer = ask(client, WRITE)
        assert (answer.error["C"], answer.status) == ("40001", "E")
        run(client, "ROLLBACK")
        expect(client, "SELECT count(*) FROM t", "0")


def test_a_deferred_transaction_survives_lag_and_lost_connections_until_it_writes():
    with harness.Cluster(standbys=1) as cluster:
        cluster.run(TABLE + "GRANT ALL ON t TO PUBLIC; CREATE ROLE seller; CREATE ROLE member LOGIN IN ROLE seller")
        primary, standby = cluster.servers
        with Gate(cluster, **BALANCED) as gate, gate.wire(user="member") as client:
            begin_deferred(client)
            standby.terminate("SELECT pid FROM pg_stat_activity WHERE usename = 'member'")
            expect(client, WRITE, "seller7")
            run(client, "ROLLBACK")
            assert primary.one("SELECT count(*) FROM t") == 0

            run_read_transactions(client)
            standby.pause_replay()
            primary.run("CREATE ROLE recent ROLE member")
            run(client, "BEGIN", (SET_TENANT, "recent", "8"))
            expect(client, WRITE, "recent8")
            run(client, "COMMIT")

            begin_deferred(client)
            primary.terminate("SELECT pid FROM pg_stat_activity WHERE usename = 'member'")
            expect(client, WRITE, "seller7")  # the transaction had only read so far
            primary.terminate("SELECT pid FROM pg_stat_activity WHERE usename = 'member'")
            refused = ask(client, WRITE)
            assert (refused.error["C"], refused.status) == ("40001", "E")


def test_a_pause_starts_the_transaction_and_its_timeout(cluster):
    def is_open_on_primary() -> bool:
        return cluster.primary.count_backends("state = 'idle in transaction' AND usename = 'member'") > 0

    with Stage(cluster, BALANCED) as stage:
        stage.define(TABLE)
        writer, reader = stage.client(), stage.client(user="member")
        run(writer, *WARM_UP, "SET idle_in_transaction_session_timeout = 100", "BEGIN")
        assert writer.answer(until="E").error["C"] == "25P03"
        begin_deferred(reader)
        harness.wait_until(is_open_on_primary, "the primary shows the transaction")
        expect(reader, WRITE, "seller7")
        run(reader, "ROLLBACK")
        begin_deferred(reader)
        harness.wait_until(lambda: ask(reader, READ) and is_open_on_primary(), "the primary shows a busy transaction")


def test_a_long_read_starts_the_transaction_on_the_primary(cluster):
    """idle_session_timeout would otherwise close the primary's connection."""
    def open_transactions() -> set[tuple]:
        with cluster.primary.session() as primary:
            return set(primary.rows("SELECT pid, xact_start FROM pg_stat_activity"
                                    " WHERE state = 'idle in transaction' AND usename = 'member'"))

    def run_case(stage: Stage, rest: tuple[str, ...], written: str) -> None:
        stage.define(TABLE)
        client = stage.client(user="member")
        begin_deferred(client)
        cluster.servers[1].freeze()
        try:
            client.send(*map(wire.query, (READ, *rest)))
            started = harness.wait_until(open_transactions, "the primary shows the transaction", seconds=20)
        finally:
            cluster.servers[1].thaw()
        for request in (READ, *rest):
            assert bool(client.answer().error) == ("/ 0" in request), request
        assert not started & open_transactions()
        assert stage.oracle("SELECT concat(max(v)) FROM t") == written
        # A catalog lookup may begin at any time, in a short transaction of the same user.
        harness.wait_until(lambda: not open_transactions(), "no transaction is left open")

    play(cluster, run_case, UNCACHED, {"commit": (("COMMIT",), ""), "write": ((WRITE, "COMMIT"), "seller7"),
                                       "rollback": ((WRITE, "ROLLBACK"), ""),
                                       "error": (("SELECT 1 / 0", "COMMIT"), "")})


def test_only_a_pause_counts_towards_the_idle_timeout_of_the_servers(cluster):
    def run_case(stage: Stage, warm_up: tuple, requests: list) -> None:
        stage.define(TABLE + "CREATE FUNCTION nap(float) RETURNS void STABLE LANGUAGE sql AS 'SELECT pg_sleep($1)'")
        client = stage.client(user="member")
        run(client, *warm_up, "SET idle_in_transaction_session_timeout = 1500", "BEGIN")
        for request in (*requests, READ):
            run(client, request)
            time.sleep(0.02)
        assert client.answer(until="E").error["C"] == "25P03"

    play(cluster, run_case, CACHED_TRANSACTIONS, {
        "a long read": ((), ["SELECT nap(1.7)"]),
        "deferred": (WARM_UP, [("SELECT nap(2)",)]),
        "short reads and hits": ((), [READ] * 85 + ["SELECT v FROM t"] * 85),
        "the standby waits": ((), [READ, ON_PRIMARY + "SELECT nap(1.7)"])})


def test_a_busy_client_outlasts_idle_session_timeout(cluster):
    def run_case(stage: Stage, start: tuple[str, ...], repeated: tuple[str, ...]) -> None:
        stage.define(TABLE)
        client = stage.client(user="member", options="-c idle_session_timeout=2000")
        run(client, *start)
        pid = ask(client, ON_PRIMARY + "SELECT pid FROM pg_stat_activity WHERE query LIKE '%this one%'").one
        until = time.monotonic() + 3
        while time.monotonic() < until:
            for request in repeated:
                time.sleep(0 if request == "BEGIN" else 0.02)
                run(client, request)
        harness.wait_until(lambda: not cluster.primary.count_backends(f"pid = {pid}"), "the timeout applies")

    if cluster.major < 14:
        raise harness.NotApplicable("idle_session_timeout needs PostgreSQL 14")
    play(cluster, run_case, CACHED, variants={
        "deferred transactions": ((), ("BEGIN", READ, "COMMIT")),
        "cache hits with a lock": (("SELECT pg_advisory_lock(1)",), ("SELECT v FROM t",))})


def test_short_idle_timeouts_spare_a_client_that_waits_for_a_standby(cluster):
    """Each timeout is shorter than the longest interval between keepalives, and the client never pauses."""
    standby = cluster.servers[1]

    def keeps_its_connection(stage: Stage, options: str, start: tuple[str, ...]) -> bool:
        client = stage.client(user="member", options=options)
        read = "SELECT current_setting('port')"
        expect(client, read, str(standby.port))
        mark = cluster.primary.log.mark()
        answers = [ask(client, each) for each in ("BEGIN", read, "COMMIT") * 4 + start]
        standby.freeze()
        try:
            client.send(wire.query(read))
            time.sleep(0.7)
        finally:
            standby.thaw()
        answers.append(client.answer())
        client.close()
        return (not any(each.error for each in answers) and answers[-1].one == str(standby.port)
                and "terminating connection due to idle" not in cluster.primary.log.since(mark))

    def run_case(stage: Stage, *arguments) -> None:
        # On a busy machine, the client may pause after all.
        assert any(keeps_its_connection(stage, *arguments) for _ in range(3))

    in_transaction = "idle_in_transaction_session_timeout"
    variants = {"SET LOCAL": ("", ("BEGIN READ WRITE", f"SET LOCAL {in_transaction} = '190ms'")),
                "at login": (f"-c {in_transaction}=190", ("BEGIN READ WRITE",))}
    if cluster.major >= 14:
        variants["deferred"] = ("", ("SET idle_session_timeout = 190", "BEGIN"))
    play(cluster, run_case, UNCACHED, variants)


def test_no_statement_runs_if_its_begin_fails(cluster):
    class CorruptingRelay(Relay):
        def altered(self, data: bytes) -> bytes:
            return data.replace(wire.parse("BEGIN"), wire.parse("BEGUN"))

    with CorruptingRelay(target=cluster.primary.port) as relay, \
            Stage(cluster, {"backend_port0": relay.port} | NO_TIMEOUTS) as stage:
        stage.define(TABLE)
        for encode in (wire.query, wire.ask):
            client = stage.client()
            run(client, *WARM_UP)
            refused = send_with_begin(client, encode("INSERT INTO t VALUES ('lost')")).answer()
            assert (refused.error["C"], refused.status) == ("40001", "E")
            assert ask(client, "COMMIT").tags == ["ROLLBACK"]
        assert stage.oracle("SELECT count(*) FROM t") == "0"


def test_transactions_survive_a_switchover_and_begin_on_the_next_primary_after_a_failure():
    with scenario() as (servers, gate):
        servers[0].run("DROP TABLE IF EXISTS t;" + TABLE)
        clients = [gate.wire() for _ in range(3)]
        stop, committed = threading.Event(), []

        def write(client: wire.Wire) -> None:
            while not stop.is_set():
                run(client, "BEGIN", "SELECT 1", "INSERT INTO t VALUES ('kept')", "COMMIT")
                run(client, "BEGIN", "INSERT INTO t VALUES ('undone')", "ROLLBACK")
                committed.append(client)

        def switch_over() -> None:
            try:
                harness.wait_until(lambda: len(committed) > 30, "transactions are deferred")
                assert gate.ask("J", 1) == PCP_DONE
            finally:
                stop.set()

        harness.run_in_parallel(switch_over, *(lambda client=client: write(client) for client in clients))
        assert servers[1].one("SELECT count(*) FROM t") == len(committed)
        harness.wait_until(lambda: servers[2].one("SELECT count(*) FROM t") == len(committed), "the standby follows")

        insert = "INSERT INTO t VALUES ('moved')"
        for client in clients:
            run(client, *WARM_UP)
        servers[1].freeze()
        for client, request in zip(clients, (wire.query(insert), wire.ask(insert), wire.query(insert + "; SELECT 1")),
                                   strict=True):
            send_with_begin(client, request)
        servers[1].stop(signal.SIGKILL)
        for client in clients:
            answer = client.answer()
            assert (answer.error, answer.tags[0], answer.status) == (None, "INSERT 0 1", "T")
        assert servers[2].one("SELECT count(*) FROM t WHERE v = 'moved'") == 0
        for client in clients:
            with client:
                run(client, "COMMIT")
        assert servers[2].one("SELECT count(*) FROM t WHERE v = 'moved'") == 3


def test_unknown_code_is_not_repeated_on_the_next_primary():
    with scenario() as (servers, gate), gate.wire() as client:
        servers[0].run("DROP TABLE IF EXISTS t;" + TABLE + """CREATE OR REPLACE FUNCTION slow() RETURNS void
            LANGUAGE plpgsql AS $$ BEGIN EXECUTE concat('SELECT pg_', 'sleep(20)'); END $$""")
        run(client, *WARM_UP)
        send_with_begin(client, wire.query("SELECT slow()"))
        harness.wait_until(lambda: servers[0].count_backends("wait_event = 'PgSleep'"), "the function runs")
        servers[0].stop(signal.SIGQUIT)
        assert client.answer().error["C"] == "40001"


def test_a_bind_reports_the_loss_of_its_transaction():
    with scenario(statement_level_load_balance="on") as (servers, gate), gate.wire() as client:
        bound = wire.bind(statement="s") + wire.execute() + wire.SYNC
        run(client, wire.parse("SELECT 1", "s") + wire.SYNC, *[bound] * 40, "BEGIN")  # prepares on both standbys
        run(client, "SET CONSTRAINTS ALL DEFERRED")  # so that the transaction cannot restart on the next primary
        servers[0].stop(signal.SIGQUIT)
        harness.wait_until(lambda: gate.primary() in (1, 2), "a standby is promoted")
        assert client.ask(bound).error["C"] == "40001"


def test_a_missing_unnamed_statement_stays_missing(cluster):
    """Neither a deferred BEGIN nor the statement before a Query without a Sync takes its place."""
    run_unnamed = wire.bind() + wire.execute() + wire.SYNC
    weights = (1, *(0 for _ in cluster.standbys))
    with Gate(cluster, weights=weights, limits={"deferred_begin": 60_000}) as gate, gate.wire() as client:
        for _ in range(4):
            for each in ("BEGIN", "SELECT 1", "COMMIT"):
                client.query(each)
        client.ask(wire.parse("SELECT 1", "one"), wire.SYNC)
        client.query("BEGIN")
        assert client.ask(wire.bind(statement="one"), wire.execute(), wire.SYNC).one == "1"
        assert client.ask(run_unnamed).error["C"] == "26000"
        client.query("ROLLBACK")
        answer = client.ask(wire.parse("SELECT 1"), wire.bind(), wire.execute(), wire.query("SELECT 2"))
        assert answer.rows == [("1",), ("2",)]
        assert client.ask(run_unnamed).error["C"] == "26000"


def test_the_errors_of_a_deferred_transaction_are_those_of_a_direct_connection(cluster):
    cluster.run("CREATE TABLE counted (i int)")
    change = wire.parse("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE") + wire.bind() + wire.execute()
    writing = "WITH w AS (INSERT INTO counted VALUES (1) RETURNING i) TABLE w"
    scripts = ((wire.query("BEGIN"), wire.bind() + wire.execute() + wire.SYNC),
               (wire.query("BEGIN"), wire.query("TABLE counted"), change + wire.ask("COMMIT")),
               (wire.query("BEGIN READ ONLY"), wire.query(writing)),
               (wire.query("SET default_transaction_read_only = on"), wire.query(writing)))

    def outcomes(client: wire.Wire, script: tuple) -> list:
        for each in ("BEGIN", "TABLE counted", "COMMIT") * 4:
            client.query(each)
        return [(answer.kinds.replace("S", ""), answer.error and answer.error["C"], answer.status)
                for answer in map(client.ask, script)]

    with Gate(cluster, pool_mode="transaction", memory_cache_enabled="on", resolve_commits="on",
              causal_reads="cluster") as gate:
        for script in scripts:
            with gate.wire() as client, wire.Wire(cluster.primary.port) as direct:
                direct.log_in(user="postgres", database="postgres")
                assert outcomes(client, script) == outcomes(direct, script)
