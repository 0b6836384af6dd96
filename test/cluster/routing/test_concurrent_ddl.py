"""A read on a standby holds no lock on the primary. With load_balance_driver_transactions, its transaction gets 40001
if it uses the table again after DDL that a single server would have delayed."""

import contextlib
import itertools

import harness
import wire
from gate import Gate
from test_driver_transactions import SETTINGS, batch, messages, ports
from test_pipelines import MODES

STANDBYS = 1
OBJECTS = """
    DROP SCHEMA IF EXISTS app, tenant CASCADE; CREATE SCHEMA app; CREATE SCHEMA tenant;
    CREATE TABLE app.parent (i int PRIMARY KEY); INSERT INTO app.parent VALUES (1);
    CREATE TABLE app.t (i int REFERENCES app.parent, j int); INSERT INTO app.t VALUES (1, 1);
    CREATE TABLE app.other (i int); CREATE TABLE tenant.t (i int, j int);
    CREATE VIEW app.v AS SELECT i FROM app.t; CREATE MATERIALIZED VIEW app.m AS SELECT 1 AS i;
    CREATE UNIQUE INDEX ON app.m (i);
    CREATE TABLE app.p (i int, j int) PARTITION BY LIST (i); CREATE TABLE app.p1 PARTITION OF app.p DEFAULT;
    CREATE TABLE app.p2 PARTITION OF app.p FOR VALUES IN (2);
    CREATE TABLE app.base (i int); CREATE TABLE app.heir () INHERITS (app.base);
    CREATE POLICY rule ON app.t USING (true);
    CREATE FUNCTION app.hidden() RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'UPDATE t SET i = ' || 1; END$$;
    CREATE FUNCTION app.wipe() RETURNS void LANGUAGE sql AS 'TRUNCATE app.t'"""


def read(table: str = "t") -> str:
    return f"SELECT current_setting('port'), count(*) FROM {table}"


@contextlib.contextmanager
def clients_of(cluster, **settings):
    """Yields a reader and an administrator."""
    defaults = {"causal_reads_timeout": "60s", "limits": {"idle_standby": 1}}
    with (Gate(cluster, **SETTINGS | defaults | settings) as gate, gate.wire() as reader, gate.wire() as admin):
        for each in (reader, admin):
            each.query("SET search_path = app")
        yield reader, admin


def read_on_standby(cluster, reader, admin, table: str = "t") -> None:
    """Creates the tables again, and begins a transaction that reads one."""
    assert admin.query(OBJECTS).error is None
    assert ports(reader.ask(batch("BEGIN", read(table)))) == [cluster.standbys[0].port]


def test_a_table_that_was_emptied_replaced_or_altered_cannot_be_used_again(cluster):
    cases = [("t", each) for each in (
        "TRUNCATE t", "TRUNCATE parent CASCADE", "SELECT wipe()", "ALTER TABLE t DROP j", "DROP TABLE t CASCADE",
        "ALTER TABLE app.t ALTER j TYPE text", "ALTER TABLE t RENAME j TO k", "DROP SCHEMA app CASCADE",
        "ALTER TABLE t RENAME TO old; CREATE TABLE t (i int, j int)", "DO 'BEGIN ALTER TABLE t DROP j; END'")]
    cases += [("v", "TRUNCATE t"), ("v", "CREATE OR REPLACE VIEW v AS SELECT 2 AS i"),
              ("m", "REFRESH MATERIALIZED VIEW m"), ("p", "TRUNCATE p1"), ("p1", "ALTER TABLE p DROP j"),
              ("p", "DROP TABLE p1"), ("p", "DROP TABLE p1, p2"), ("base", "DROP TABLE heir"),
              ("base", "ALTER TABLE heir NO INHERIT base"), ("t", "ALTER POLICY rule ON t USING (false)"),
              ("t", "DROP POLICY rule ON app.t"), ("t", "CREATE POLICY other ON t AS RESTRICTIVE USING (false)"),
              ("v", 'CREATE OR REPLACE RULE "_RETURN" AS ON SELECT TO v DO INSTEAD SELECT 2 AS i')]
    for mode in MODES:
        with clients_of(cluster, pool_mode=mode) as (reader, admin):
            for table, ddl in cases:
                read_on_standby(cluster, reader, admin, table)
                assert admin.query(ddl).error is None, ddl
                assert reader.query("SELECT 1").error is None, ddl
                answer = reader.query(read(table))
                assert (answer.error and answer.error["C"], answer.status) == ("40001", "E"), ddl
                assert reader.query("COMMIT").tags == ["ROLLBACK"]


def test_code_with_unknown_effects_counts_as_a_use_of_every_table(cluster):
    uses = ("DO 'BEGIN UPDATE t SET j = 2; END'", "SELECT hidden()", "SELECT query_to_xml('TABLE t', true, true, '')")
    with clients_of(cluster) as (reader, admin):
        for use, (table, sqlstate) in itertools.product(uses, (("t", "40001"), ("other", None))):
            read_on_standby(cluster, reader, admin)
            admin.query(f"TRUNCATE {table}")
            error = reader.query(use).error
            assert (error and error["C"]) == sqlstate, use
            reader.query("ROLLBACK")


def test_a_view_or_parent_is_recognized_after_code_that_may_have_run_ddl(cluster):
    unknown = "DO $$BEGIN EXECUTE 'SELECT ' || 1; END$$"
    with clients_of(cluster) as (reader, admin):
        for first, ddl, again in (("v", "ALTER TABLE t DROP j", "v"), ("t", "ALTER TABLE t DROP j", "v"),
                                  ("p", "ALTER TABLE p1 RENAME TO p3", "p")):
            read_on_standby(cluster, reader, admin, first)
            assert reader.query(unknown).error is None and admin.query(ddl).error is None
            error = reader.query(read(again)).error
            assert (error and error["C"]) == "40001", (first, again)
            reader.query("ROLLBACK")


def test_a_read_whose_tables_are_not_known_counts_for_every_table(cluster):
    cluster.run("CREATE OR REPLACE FUNCTION public.counted() RETURNS TABLE (n bigint) STABLE SET search_path = app"
                " LANGUAGE plpgsql AS $$BEGIN RETURN QUERY SELECT count(*) FROM t; END$$")
    opaque = "public.counted()"
    with clients_of(cluster) as (reader, admin):
        for again, sqlstate in ((opaque, "40001"), ("t", "40001"), ("other", None)):
            read_on_standby(cluster, reader, admin, opaque)
            admin.query("TRUNCATE t")
            error = reader.query(read(again)).error
            assert (error and error["C"]) == sqlstate, again
            reader.query("ROLLBACK")


def test_every_framing_gets_the_error(cluster):
    update, insert = "UPDATE t SET j = 2", "INSERT INTO other VALUES (1)"
    framings = ([wire.query(update)], [wire.ask(update)], [batch(insert, update)], [wire.query(f"{insert}; {update}")],
                [b"".join(messages(insert)) + wire.FLUSH + wire.ask(update)], [wire.ask(insert), wire.ask(update)],
                [wire.close_portal("p") + wire.query(read())], [wire.close_statement("s") + wire.query(update)])
    with clients_of(cluster) as (reader, admin):
        for requests in framings:
            read_on_standby(cluster, reader, admin)
            admin.query("ALTER TABLE t DROP j")
            reader.send(*requests)
            answer = [reader.answer() for _ in requests][-1]
            assert (answer.error["C"], answer.status) == ("40001", "E"), requests
            reader.query("ROLLBACK")


def test_a_query_inside_an_extended_request_gets_the_error(cluster):
    with clients_of(cluster) as (reader, admin):
        read_on_standby(cluster, reader, admin)
        admin.query("TRUNCATE t")
        reader.send(*messages("INSERT INTO other VALUES (1)"), wire.query(read()))
        assert reader.answer(until="E").error["C"] == "40001"


def test_a_cached_result_counts_as_a_read_on_a_standby(cluster):
    with clients_of(cluster, memory_cache_enabled="on") as (reader, admin):
        admin.query(OBJECTS)
        for each in ("TABLE t", "TABLE t", "BEGIN", "TABLE t"):
            reader.query(each)
        for each in ("TRUNCATE t", "TABLE t"):
            admin.query(each)
        assert reader.query("TABLE t").error["C"] == "40001"


def test_other_ddl_gives_no_error(cluster):
    harmless = ("ALTER TABLE t ADD k int", "ALTER TABLE t ADD k float DEFAULT random()", "CREATE INDEX ON t (j)",
                "ALTER TABLE t ADD CHECK (j > 0), ALTER j SET NOT NULL, ALTER j SET DEFAULT 1", "VACUUM FULL t",
                "CREATE TABLE more (i int REFERENCES parent)", "DO 'BEGIN ALTER TABLE t ADD k int; END'",
                "TRUNCATE other", "DROP VIEW v", "TRUNCATE tenant.t", "REFRESH MATERIALIZED VIEW CONCURRENTLY m",
                "CREATE POLICY other ON t USING (true)",
                "BEGIN|TRUNCATE t|ROLLBACK", "SET search_path = tenant|ALTER TABLE t DROP j|SET search_path = app")
    with clients_of(cluster) as (reader, admin):
        for ddl in harmless:
            read_on_standby(cluster, reader, admin)
            reader.query("TABLE m")
            for each in ddl.split("|"):
                assert admin.query(each).error is None, each
            for each in (read(), "TABLE m", "UPDATE t SET j = 2", "COMMIT"):
                assert reader.query(each).error is None, ddl


def test_a_partition_is_not_affected_by_the_loss_of_another(cluster):
    with clients_of(cluster) as (reader, admin):
        read_on_standby(cluster, reader, admin, "p2")
        admin.query("DROP TABLE p1")
        for each in (read("p2"), read("p"), "COMMIT"):
            assert reader.query(each).error is None, each


def test_a_transaction_may_alter_what_it_has_read(cluster):
    with clients_of(cluster) as (reader, admin):
        read_on_standby(cluster, reader, admin)
        for each in ("ALTER TABLE t DROP j", "TRUNCATE t", "INSERT INTO t VALUES (1)", read(), "COMMIT"):
            assert reader.query(each).error is None, each


def test_ddl_that_waits_for_the_transaction_gives_it_no_error(cluster):
    with clients_of(cluster) as (reader, admin):
        read_on_standby(cluster, reader, admin)
        reader.query("UPDATE t SET j = 2")
        admin.send(wire.query("TRUNCATE t"))
        cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
        assert reader.query("SELECT j FROM t").one == "2"
        reader.query("COMMIT")
        assert admin.answer().error is None


def test_a_lock_that_a_rollback_to_a_savepoint_has_released_protects_nothing(cluster):
    with clients_of(cluster) as (reader, admin):
        read_on_standby(cluster, reader, admin)
        for each in ("SAVEPOINT a", "INSERT INTO t VALUES (0)", "ROLLBACK TO a"):
            reader.query(each)
        assert admin.query("TRUNCATE t").error is None
        assert reader.query(read()).error["C"] == "40001"


def test_a_first_read_waits_for_ddl_on_the_primary(cluster):
    with clients_of(cluster) as (reader, admin):
        for each in (OBJECTS, read(), "BEGIN", "TRUNCATE t"):
            admin.query(each)
        reader.send(batch("BEGIN", read()))
        cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
        admin.query("COMMIT")
        assert [each.rows[0][1] for each in (reader.answer(), reader.query(read()))] == ["0", "0"]


def test_without_the_parameter_there_is_no_error(cluster):
    with clients_of(cluster, load_balance_driver_transactions=None, causal_reads_timeout="10ms") as (reader, admin):
        admin.query(OBJECTS)
        harness.wait_until(lambda: ports(reader.query(read())) == [cluster.standbys[0].port], "the standby is current")
        for client, sql in ((reader, "BEGIN"), (reader, read()), (admin, "TRUNCATE t"), (reader, "UPDATE t SET j = 2")):
            assert client.query(sql).error is None


def test_a_transaction_that_does_not_use_its_standby_lets_it_replay():
    with harness.Cluster(1) as cluster:
        standby = cluster.standbys[0]
        standby.set("max_standby_streaming_delay", "-1")
        for mode, waits_on_primary in itertools.product(MODES, (False, True)):
            with (clients_of(cluster, pool_mode=mode, limits={"idle_standby": 300}) as (reader, admin),
                  cluster.primary.session() as holder):
                read_on_standby(cluster, reader, admin)
                holder.run("SELECT pg_advisory_lock(1)")
                if waits_on_primary:
                    reader.send(wire.query("SELECT pg_advisory_xact_lock(1)"))
                admin.query("ALTER TABLE t ADD k int")
                cluster.wait_for_replay()
                holder.run("SELECT pg_advisory_unlock(1)")
                if waits_on_primary:
                    assert reader.answer().error is None
                else:
                    assert ports(reader.query(read())) == [standby.port]
                assert reader.query("COMMIT").tags == ["COMMIT"]


def test_a_read_does_not_wait_for_replay_that_its_own_transaction_holds_up():
    with harness.Cluster(1) as cluster:
        standby = cluster.standbys[0]
        standby.set("max_standby_streaming_delay", "-1")
        for mode in MODES:
            with clients_of(cluster, pool_mode=mode, limits={"idle_standby": 1000}) as (reader, admin):
                read_on_standby(cluster, reader, admin)
                admin.query("ALTER TABLE t ADD k int")
                assert ports(reader.query(read())) == [standby.port]
                assert reader.query("COMMIT").tags == ["COMMIT"]


def test_a_portal_that_has_returned_all_rows_lets_the_standby_replay():
    """With a fetch size, pgjdbc closes its portal only before the next statement."""
    with harness.Cluster(1) as cluster:
        standby = cluster.standbys[0]
        standby.set("max_standby_streaming_delay", "-1")
        for mode in MODES:
            with clients_of(cluster, pool_mode=mode, limits={"idle_standby": 300}) as (reader, admin):
                read_on_standby(cluster, reader, admin)
                answer = reader.ask(wire.parse(read()), wire.bind(portal="p"), wire.execute("p", 100), wire.SYNC)
                assert ports(answer) == [standby.port]
                admin.query("ALTER TABLE t ADD k int")
                cluster.wait_for_replay()
                answer = reader.ask(wire.close_portal("p"), wire.ask(read()))
                assert (answer.error, answer.kinds[0], len(ports(answer))) == (None, "3", 1)
                assert reader.query("COMMIT").tags == ["COMMIT"]


def test_an_open_portal_keeps_its_standby(cluster):
    rows = "SELECT current_setting('port') FROM t, generate_series(1, 9)"
    with clients_of(cluster) as (reader, admin):
        for portal in ("", "named"):
            read_on_standby(cluster, reader, admin)
            reader.ask(wire.parse(rows), wire.bind(portal=portal), wire.execute(portal, 1), wire.SYNC)
            admin.query("SELECT pg_sleep(0.05)")
            assert len(ports(reader.ask(wire.execute(portal), wire.SYNC))) == 8
            reader.query("COMMIT")
