"""With load_balance_repeatable_read, a REPEATABLE READ READ ONLY transaction runs on one standby."""

import contextlib
import itertools
import subprocess

import harness
import wire
from gate import Gate
from test_causal import paused
from test_driver_transactions import batch, messages, ports
from test_pipelines import MODES

STANDBYS = 2
BEGIN = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"
SETTINGS = {"load_balance_repeatable_read": "on", "causal_reads": "global", "causal_reads_by_table": "on"}
_aliases = itertools.count()


def prepare(cluster):
    cluster.run("""
        CREATE TABLE t (i int); CREATE TABLE other (i int); CREATE UNLOGGED TABLE u (i int); CREATE SEQUENCE s;
        CREATE FUNCTION position_now() RETURNS pg_lsn STABLE LANGUAGE internal AS 'pg_current_wal_lsn'""")


def read(table: str = "t", alias: str = "a") -> str:
    return f"SELECT current_setting('port'), count(*) FROM {table} AS {alias}"


def new_read() -> str:
    """Returns a query with which no transaction has begun yet."""
    return read(alias=f"a{next(_aliases)}")


@contextlib.contextmanager
def gate_of(cluster, **settings):
    with Gate(cluster, **{**SETTINGS, "causal_reads_timeout": "60s", **settings}) as gate:
        with gate.wire() as client:
            harness.wait_until(lambda: ports(client.query(read())) != [cluster.primary.port], "a standby is current")
        yield gate


def test_the_transaction_has_one_snapshot_on_one_standby(cluster):
    ways = ([BEGIN], ["BEGIN ISOLATION LEVEL REPEATABLE READ", "SET TRANSACTION READ ONLY"],
            ["BEGIN", "SHOW work_mem", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY"],
            ["SET default_transaction_isolation = 'repeatable read'", "BEGIN READ ONLY"])
    for mode, way in itertools.product(MODES, ways):
        with (gate_of(cluster, pool_mode=mode, statement_level_load_balance="on") as gate, gate.wire() as client,
              gate.session() as writer):
            writer.run("INSERT INTO other VALUES (1)")
            count = str(cluster.primary.one("SELECT count(*) FROM other"))
            for each in way:
                client.query(each)
            (port,) = ports(client.query(read()))
            assert port != cluster.primary.port, way
            now = client.query("SELECT now()").one
            for each in ("SET LOCAL work_mem = 9000", "SAVEPOINT a", "SELECT 1 / 0", "ROLLBACK TO a"):
                writer.run("INSERT INTO other VALUES (1)")
                cluster.wait_for_replay()
                if not client.query(each).error:
                    assert client.query(read("other")).rows == [(str(port), count)], (way, each)
            assert client.query("SELECT now()").one == now
            assert client.query("COMMIT").tags == ["COMMIT"]


def test_a_parse_on_the_primary_takes_the_snapshot(cluster):
    with gate_of(cluster, load_balance_driver_transactions="on") as gate, gate.wire() as client, gate.wire() as writer:
        count = client.query(read()).rows[0][1]
        client.query(BEGIN)
        client.ask(wire.parse("SELECT pg_catalog.set_config($1, $2, false)"), wire.bind("search_path", None), wire.SYNC)
        writer.query("INSERT INTO t VALUES (1)")
        assert client.query(read()).rows[0][1] == count


def test_a_driver_may_send_begin_with_the_first_query(cluster):
    with gate_of(cluster, load_balance_driver_transactions="on") as gate, gate.wire() as client:
        used = ports(client.ask(batch(BEGIN, read()))) + ports(client.ask(batch("SAVEPOINT a", read(), "COMMIT")))
        assert len(set(used)) == 1 and cluster.primary.port not in used


def test_the_standby_must_have_the_writes_to_all_tables(cluster):
    with gate_of(cluster, causal_reads_timeout="10ms") as gate, gate.wire() as client:
        with paused(*cluster.standbys):
            client.query("INSERT INTO other VALUES (1)")
            client.query(BEGIN)
            assert ports(client.query(read())) == [cluster.primary.port]
        cluster.wait_for_replay()
        assert [ports(client.query(read())) for _ in range(20)] == [[cluster.primary.port]] * 20


def test_other_transactions_stay_on_the_primary(cluster):
    for begin, settings in ((BEGIN, {"load_balance_repeatable_read": None}), (BEGIN, {"causal_reads": "off"}),
                            ("BEGIN ISOLATION LEVEL REPEATABLE READ", {}),
                            ("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY", {}), (f"{BEGIN}; TABLE t", {})):
        with gate_of(cluster, **settings) as gate, gate.wire() as client:
            client.query(begin)
            assert ports(client.query(read())) == [cluster.primary.port]


def after_a_flush(sql: str) -> bytes:
    return b"".join(messages("SET LOCAL work_mem = 9000")) + wire.FLUSH + wire.ask(sql)


def test_a_statement_for_the_primary_fails_once(cluster):
    needs_primary = ("SELECT pg_advisory_xact_lock(1)", "SELECT last_value FROM s", "SELECT pg_export_snapshot()",
                     "TABLE u", "DECLARE c CURSOR FOR TABLE t", "SELECT position_now()", "TABLE t; TABLE other")
    with gate_of(cluster, worker_threads=2) as gate:
        for sql, form in itertools.product(needs_primary, (wire.query, wire.ask, after_a_flush)):
            if ";" in sql and form is not wire.query:
                continue
            first = new_read()
            for attempt in range(3):
                with gate.wire() as client:
                    client.query(BEGIN)
                    assert (ports(client.query(first)) == [cluster.primary.port]) == (attempt > 0), sql
                    answer = client.ask(form(sql))
                    assert (answer.error and answer.error["C"], answer.status) == (
                        (None, "T") if attempt > 0 else ("40001", "E")), sql
        with gate.wire() as client:
            client.query(BEGIN)
            assert ports(client.query(new_read())) != [cluster.primary.port]


def test_a_lost_snapshot_is_not_replaced(cluster):
    with gate_of(cluster) as gate, gate.wire(application_name="report") as client:
        for each in (BEGIN, "SAVEPOINT a"):
            client.query(each)
        (port,) = ports(client.query(read()))
        (standby,) = (each for each in cluster.standbys if each.port == port)
        standby.terminate("SELECT pid FROM pg_stat_activity WHERE application_name = 'report'")
        for _ in range(2):
            assert client.query(read()).error["C"] == "40001"
            client.query("ROLLBACK TO a")
        client.query("ROLLBACK")
        client.query(BEGIN)
        assert ports(client.query(read())) != [cluster.primary.port]


def test_pg_dump_stays_on_the_primary(cluster):
    with gate_of(cluster, load_balance_driver_transactions="on") as gate:
        for jobs in (1, 2):
            marks = [each.log.mark() for each in cluster.standbys]
            subprocess.run([cluster.programs / "pg_dump", "-h", "127.0.0.1", "-p", str(gate.port), "-U", "postgres",
                            "-Fd", "-j", str(jobs), "-f", gate.directory / f"dump{jobs}", "postgres"], check=True)
            assert [each.statements(mark, "COPY") for each, mark in zip(cluster.standbys, marks)] == [[], []]


def test_a_query_may_follow_close_without_a_sync(cluster):
    """That is how pgjdbc's autosave goes on after a query with a fetch size."""
    with gate_of(cluster) as gate, gate.wire() as client:
        client.query(BEGIN)
        standby = ports(client.query(new_read()))
        assert standby != [cluster.primary.port]
        answer = client.ask(wire.close_portal("p"), wire.query("SAVEPOINT a"))
        assert (answer.kinds, answer.status) == ("3CZ", "T")
        assert ports(client.ask(wire.close_portal("p"), wire.query(read()))) == standby
