"""With load_balance_driver_transactions, a read's route does not depend on how the driver packs and times messages."""

import contextlib
import itertools
import signal
import time

import harness
import wire
from gate import NEVER, Gate
from relay import Relay
from test_causal import paused
from test_pipelines import MODES
from wire import FLUSH, SYNC, bind, describe_portal, execute, parse

STANDBYS = 1
READ = "SELECT current_setting('port'), count(*) FROM t"
SETTINGS = {"load_balance_driver_transactions": "on", "causal_reads": "global"}


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int); CREATE TABLE counter AS SELECT 0 AS n; CREATE SEQUENCE ids")


def messages(sql: str) -> list[bytes]:
    return [parse(sql), bind(), describe_portal(), execute()]


def batch(*statements: str) -> bytes:
    """Returns the statements before one Sync, as pgjdbc sends BEGIN and the first query."""
    return b"".join(b"".join(messages(each)) for each in statements) + SYNC


def ports(answer: wire.Answer) -> list[int]:
    assert answer.error is None, answer.error
    return [int(row[0]) for row in answer.rows]


@contextlib.contextmanager
def client_of(cluster, **settings):
    """Yields a client whose reads go to the standby."""
    with Gate(cluster, **SETTINGS | settings) as gate, gate.wire() as client:
        harness.wait_until(lambda: ports(client.query(READ)) == [cluster.standbys[0].port], "the standby is current")
        yield client


def test_reads_that_come_in_one_batch_with_begin_are_balanced(cluster):
    standby = cluster.standbys[0].port
    for mode, defers in itertools.product(MODES, ("on", "off")):
        with client_of(cluster, pool_mode=mode, defer_begin=defers) as client:
            for begin in ("BEGIN", "BEGIN READ ONLY", "START TRANSACTION ISOLATION LEVEL READ COMMITTED"):
                assert ports(client.ask(batch(begin, READ))) == [standby]
                assert ports(client.ask(batch(READ))) == [standby]
                assert ports(client.ask(batch(READ, READ, "COMMIT"))) == [standby, standby]
                assert ports(client.ask(batch(begin, READ, "ROLLBACK"))) == [standby]
                assert ports(client.ask(*messages(begin), FLUSH, batch(READ, "COMMIT"))) == [standby]


class Recorder(Relay):
    """Keeps what a server receives, in the pieces in which it arrives."""

    def __init__(self, target: int):
        super().__init__(target=target)
        self.pieces: list[bytes] = []

    def make_observer(self):
        return self.pieces.append


def test_begin_reaches_a_standby_together_with_the_first_read(cluster):
    read, fails = "SELECT count(*) FROM counter", "SELECT 1 / n FROM counter"
    in_transaction = f"SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND query = '{read}'"
    for mode, is_batch in itertools.product(MODES, (True, False)):
        with Recorder(cluster.standbys[0].port) as standby, \
                client_of(cluster, pool_mode=mode, backend_port1=standby.port,
                          limits={"deferred_begin": NEVER, "deferred_read": NEVER}) as client:
            def begin(sql):
                if is_batch:
                    return client.ask(batch("BEGIN READ ONLY", sql))
                client.query("BEGIN READ ONLY")
                return client.query(sql)

            for number in range(8):
                if number == 2:
                    standby.pieces.clear()
                assert begin(read).one == "1"
                assert int(cluster.standbys[0].one(in_transaction)) == 1
                assert client.query("COMMIT").tags == ["COMMIT"]
                assert begin(fails).error["C"] == "22012"
                assert client.query(read).error["C"] == "25P02"
                assert client.query("COMMIT").tags == ["ROLLBACK"]
            begins = [piece for piece in standby.pieces if b"BEGIN READ ONLY" in piece]
            assert len(begins) == 12
            assert all(b"FROM counter" in piece for piece in begins), begins


class Saboteur(Relay):
    """Drops the connection at the next BEGIN, or changes that command into `replacement`."""

    is_armed = False
    replacement = b""

    def altered(self, data: bytes) -> bytes:
        if not self.is_armed or b"BEGIN READ ONLY" not in data:
            return data
        self.is_armed = False
        if not self.replacement:
            raise ConnectionResetError
        return data.replace(b"BEGIN READ ONLY", self.replacement)


def test_a_read_goes_to_the_primary_if_its_begin_fails_on_the_standby(cluster):
    read = "SELECT inet_server_port() FROM counter"
    for mode, replacement in itertools.product(MODES, (b"", b"SELECT 10 / 0.0")):
        with Saboteur(target=cluster.standbys[0].port) as standby, \
                client_of(cluster, pool_mode=mode, backend_port1=standby.port) as client:
            for _ in range(2):
                assert ports(client.ask(batch("BEGIN READ ONLY", read, "COMMIT"))) == [cluster.standbys[0].port]
            standby.is_armed, standby.replacement = True, replacement
            assert ports(client.ask(batch("BEGIN READ ONLY", read))) == [cluster.primary.port]
            assert client.query("SHOW transaction_read_only").one == "on"
            assert client.query("COMMIT").tags == ["COMMIT"]


class SlowTerminator(Relay):
    """Follows the next reply to ROLLBACK with 57P01, but closes the connection only at the next BEGIN."""

    is_armed = False
    has_terminated = False

    def altered(self, data: bytes) -> bytes:
        if self.is_armed and b"ROLLBACK\0Z" in data:
            self.is_armed, self.has_terminated = False, True
            return data + wire.message(b"E", b"SFATAL\0VFATAL\0C57P01\0Mterminating connection\0\0")
        if self.has_terminated and b"BEGIN READ ONLY" in data:
            self.has_terminated = False
            raise ConnectionResetError
        return data


def test_a_standby_connection_that_was_terminated_between_transactions_fails_no_read(cluster):
    transaction = batch("BEGIN READ ONLY", "SELECT n FROM counter", "COMMIT")
    with SlowTerminator(target=cluster.standbys[0].port) as standby, \
            client_of(cluster, backend_port1=standby.port) as client:
        client.ask(transaction)
        standby.is_armed = True
        client.ask(transaction)
        harness.wait_until(lambda: not standby.is_armed, "the standby has rolled back")
        for _ in range(2):
            assert client.ask(transaction).error is None


def test_a_batch_stays_on_the_primary_by_default(cluster):
    with client_of(cluster, load_balance_driver_transactions=None) as client:
        assert ports(client.ask(batch("BEGIN READ ONLY", READ))) == [cluster.primary.port]
        assert "BEGIN was sent in one batch" in client.query(f"EXPLAIN (ROUTE) {READ}").rows[0][0]


def test_a_split_batch_gets_the_replies_of_a_direct_connection(cluster):
    count, fails = "SELECT count(*) FROM t", "SELECT 1 / count(*) FROM t"
    script = [batch("BEGIN", fails, "INSERT INTO t VALUES (1)", "COMMIT"), batch(count), batch("ROLLBACK"),
              batch("BEGIN READ ONLY", "SET LOCAL work_mem = 'none'", count, "COMMIT"), batch("COMMIT"),
              batch("BEGIN READ ONLY", "SAVEPOINT a", fails), batch("ROLLBACK TO a", count), batch("RELEASE b", count),
              batch("ROLLBACK"), parse("BEGIN") + bind("extra") + execute() + batch(count),
              batch("BEGIN", count, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), batch("ROLLBACK"),
              batch("BEGIN", count, "INSERT INTO t VALUES (1)", count, "ROLLBACK", count)]

    def replies(client: wire.Wire) -> list:
        answers = [client.ask(each) for each in script]
        return [(each.kinds, each.rows, each.tags, each.error and each.error["C"], each.status) for each in answers]

    with wire.Wire(cluster.primary.port) as direct:
        wanted = replies(direct.log_in(user="postgres"))
    for mode in MODES:
        with client_of(cluster, pool_mode=mode) as client:
            assert replies(client) == wanted


def test_a_late_sync_does_not_change_the_route(cluster):
    limits = {"late_sync": 60_000}
    with client_of(cluster, load_balance_read_write_transactions="off", limits=limits) as client:
        for statements in (["SELECT current_setting('port'), now() FROM counter"], ["BEGIN READ ONLY", READ, "COMMIT"]):
            parts = [part for each in statements for part in messages(each)]
            for gap in range(1, len(parts) + 1):
                client.send(*parts[:gap])
                time.sleep(0.03)
                assert ports(client.ask(*parts[gap:], SYNC)) == [cluster.standbys[0].port], (statements, gap)


def test_a_client_that_awaits_an_error_without_a_sync_gets_it(cluster):
    with client_of(cluster, limits={"late_sync": 10}) as client:
        assert client.send(parse("TABLE missing")).answer(until="E").error["C"] == "42P01"


def test_a_read_with_a_late_sync_is_retried():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        with Gate(cluster, weights=(1, 0), limits={"late_sync": 60_000}, **SETTINGS) as gate, gate.wire() as client:
            client.query(READ)
            cluster.primary.freeze()
            client.send(*messages(READ))
            time.sleep(0.03)
            client.send(SYNC)
            harness.wait_until_read(client.socket)
            cluster.primary.stop(signal.SIGKILL)
            gate.log.wait_for("node 0 .* is down")
            cluster.primary.start()
            assert len(ports(client.answer())) == 1


def test_a_standby_follows_the_settings_and_savepoints_of_a_read_only_transaction(cluster):
    shows = "SELECT current_setting('port'), current_setting('work_mem') FROM counter"
    script = [("SET LOCAL work_mem = '1MB'", "1MB"), ("SAVEPOINT a", "1MB"), ("SET work_mem = '2MB'", "2MB"),
              ("SAVEPOINT b", "2MB"), ("SET LOCAL work_mem = '3MB'", "3MB"), ("RELEASE b", "3MB"),
              ("ROLLBACK TO a", "1MB"), ("SELECT 1 / count(*) FROM t", None), ("ROLLBACK TO a", "1MB"),
              ("SET LOCAL no_such = 1", None), ("ROLLBACK TO a", "1MB"), ("RELEASE a", "1MB")]
    standby = str(cluster.standbys[0].port)
    for mode, begins, reads_from in itertools.product(
            MODES, (["BEGIN READ ONLY"], ["BEGIN", "SET TRANSACTION READ ONLY"]), (0, 5)):
        with client_of(cluster, pool_mode=mode) as client:
            for each in begins:
                client.query(each)
            for number, (sql, work_mem) in enumerate(script):
                assert (client.query(sql).error is None) == (work_mem is not None), sql
                if work_mem and number >= reads_from:
                    assert client.query(shows).rows == [(standby, work_mem)], sql
            assert client.query("COMMIT").tags == ["COMMIT"]
            assert client.query(shows).rows == [(standby, "4MB")]


def test_a_rollback_to_a_savepoint_closes_only_the_later_portals(cluster):
    rows = "SELECT current_setting('port') FROM counter, generate_series(1, 9)"
    with client_of(cluster) as client:
        for portal, before in (("early", "BEGIN READ ONLY"), ("late", "SAVEPOINT a")):
            client.query(before)
            answer = client.ask(parse(rows), bind(portal=portal), execute(portal, 1), SYNC)
            assert ports(answer) == [cluster.standbys[0].port]
        client.query("ROLLBACK TO a")
        assert len(ports(client.ask(execute("early", 1), SYNC))) == 1
        assert client.ask(execute("late", 1), SYNC).error["C"] == "34000"


def test_a_custom_setting_stays_defined_after_a_rollback_to_a_savepoint(cluster):
    for mode, begin in itertools.product(MODES, ("BEGIN", "BEGIN READ ONLY")):
        with client_of(cluster, pool_mode=mode) as client:
            for each in (begin, READ, "SAVEPOINT a", "SELECT set_config('app.rolled', '1', true)", "ROLLBACK TO a"):
                client.query(each)
            assert client.query("SELECT current_setting('app.rolled', true) FROM counter").one == ""


def test_a_portal_that_is_bound_behind_a_rollback_to_a_savepoint_stays(cluster):
    with client_of(cluster) as client:
        client.query("BEGIN; SAVEPOINT a; SELECT 1 / 0")
        client.send(*messages("ROLLBACK TO a"), parse(READ), bind(), FLUSH)
        for kind in "2C2":
            client.answer(until=kind)
        assert len(ports(client.ask(execute(), SYNC))) == 1


def test_a_portal_on_a_standby_ends_with_its_transaction_in_the_same_batch(cluster):
    rows, update = "SELECT current_setting('port') FROM counter, generate_series(1, 9)", "UPDATE t SET i = 1"
    ends = (["COMMIT"], ["ROLLBACK"], ["COMMIT", update], ["COMMIT AND CHAIN"], ["ROLLBACK", "BEGIN"], ["CLOSE ALL"])
    uses = (execute("p", 1), describe_portal("p"), b"".join(messages("FETCH p")))
    for mode, is_split in itertools.product(MODES, ("on", "off")):
        with client_of(cluster, pool_mode=mode, load_balance_driver_transactions=is_split) as client:
            for end, use in itertools.product(ends, uses):
                harness.wait_until(lambda: ports(client.query(READ)) == [cluster.standbys[0].port], "it is current")
                client.query("BEGIN")
                answer = client.ask(parse(rows), bind(portal="p"), execute("p", 1), SYNC)
                assert ports(answer) == [cluster.standbys[0].port]
                answer = client.ask(*(b"".join(messages(each)) for each in end), use, SYNC)
                assert (answer.error and answer.error["C"], answer.rows) == ("34000", []), (end, use)
                client.query("ROLLBACK")


def test_a_transaction_that_may_write_reads_on_a_standby_after_a_savepoint(cluster):
    """Django's nested atomic() sends a savepoint, and Sequelize and TypeORM set the level after BEGIN."""
    standby, primary = cluster.standbys[0].port, cluster.primary.port
    for mode, form in itertools.product(MODES, (wire.query, batch)):
        with client_of(cluster, pool_mode=mode) as client:
            for each in ("BEGIN", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "SET CONSTRAINTS ALL DEFERRED",
                         "SAVEPOINT a"):
                client.ask(form(each))
            assert ports(client.ask(form(READ))) == ports(client.ask(batch("SAVEPOINT b", READ))) == [standby]
            assert client.ask(form("SELECT 1 / 0")).status == "E"
            client.ask(form("ROLLBACK TO a"))
            assert ports(client.ask(form(READ))) == [standby]
            for each in ("UPDATE counter SET n = -1", "RELEASE a"):
                client.ask(form(each))
            assert client.ask(form("SELECT current_setting('port'), n FROM counter")).rows == [(str(primary), "-1")]
            client.query("ROLLBACK")


def test_the_modes_of_a_transaction_cannot_change_after_a_read_on_a_standby(cluster):
    """Otherwise the transaction could commit as SERIALIZABLE, and yet lose an update."""
    write = "UPDATE counter SET n = -1"
    for mode, is_split in itertools.product(MODES, ("on", "off")):
        with client_of(cluster, pool_mode=mode, load_balance_driver_transactions=is_split,
                       causal_reads_timeout="60s") as client:
            for change in ("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "BEGIN ISOLATION LEVEL REPEATABLE READ",
                           "SET transaction_isolation = serializable", "SET TRANSACTION READ WRITE"):
                show = b"".join(messages("SET LOCAL work_mem = '5MB'"))
                for request in (batch(change, write), show + batch(change, write), show + FLUSH + batch(change, write),
                                wire.query(f"SHOW port; {change}; {write}"), show + wire.query(change)):
                    client.query("BEGIN READ ONLY")
                    assert ports(client.query(READ)) == [cluster.standbys[0].port]
                    answer = client.ask(request)
                    assert (answer.error and answer.error["C"], answer.status) == ("25001", "E"), request
                    client.query("ROLLBACK")


def test_discarding_sequence_values_takes_no_snapshot_before_the_first_query(cluster):
    statements = ("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "INSERT INTO t SELECT nextval('ids') WHERE false")
    with (Gate(cluster, pool_mode="transaction", num_init_children=1, max_pool=1, **SETTINGS) as gate,
          gate.wire() as other):
        for request in (batch(*statements), wire.query("; ".join(statements))):
            with gate.wire() as client:
                other.query("SELECT nextval('ids')")
                client.query("BEGIN READ WRITE")
                assert client.ask(request).error is None, request
                client.query("COMMIT")


def test_settings_and_savepoints_need_causal_reads_and_the_parameter_and_settings_read_only(cluster):
    commands = [("SET LOCAL statement_timeout = 5000", "changed a setting"), ("SAVEPOINT a", "has a savepoint")]
    for begin, settings in (("BEGIN", {}), ("BEGIN READ ONLY", {"causal_reads": "off"}),
                            ("BEGIN READ ONLY", {"load_balance_driver_transactions": "off"})):
        with client_of(cluster, **settings) as client:
            for sql, words in commands if settings else commands[:1]:
                client.query(begin)
                client.query(sql)
                assert ports(client.query(READ)) == [cluster.primary.port]
                assert words in client.query(f"EXPLAIN (ROUTE) {READ}").rows[0][0]
                client.query("ROLLBACK")


def test_a_counter_loses_no_update_on_a_lagging_standby(cluster):
    with client_of(cluster) as client, paused(cluster.standbys[0]):
        first = int(client.query("TABLE counter").one)
        for _ in range(5):
            value = int(client.ask(batch("BEGIN", "TABLE counter")).one)
            client.ask(batch(f"UPDATE counter SET n = {value + 1}", "COMMIT"))
        assert cluster.primary.one("TABLE counter") == first + 5
