"""Causal reads depend on the writes to their own tables, and on no others."""

import itertools
import random

import harness
import wire
from gate import Gate
from stage import NO_CATALOG_CHECKS
from test_causal import LONG, paused
from wire import FLUSH, SYNC, bind, execute, parse, query

STANDBYS = 2
_numbers = itertools.count(10)

SCHEMA = """
CREATE TABLE quiet AS SELECT 1 AS n;
CREATE TABLE plain (n int); CREATE VIEW plain_view AS TABLE plain; CREATE MATERIALIZED VIEW summary AS TABLE plain;
CREATE TABLE parted (n int) PARTITION BY HASH (n);
CREATE TABLE part0 PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE TABLE parent (n int); CREATE TABLE child () INHERITS (parent); INSERT INTO child VALUES (0);
CREATE TABLE audit (n int); CREATE TABLE audited (n int); CREATE TABLE deferring (n int); CREATE TABLE ruled (n int);
CREATE FUNCTION log_it() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN INSERT INTO public.audit VALUES (NEW.n); RETURN NEW; END';
CREATE TRIGGER t AFTER INSERT ON audited FOR EACH ROW EXECUTE FUNCTION log_it();
CREATE CONSTRAINT TRIGGER t AFTER INSERT ON deferring INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION log_it();
CREATE RULE r AS ON INSERT TO ruled DO ALSO INSERT INTO audit VALUES (NEW.n);
CREATE TABLE keys (n int PRIMARY KEY); CREATE TABLE refs (n int REFERENCES keys ON UPDATE CASCADE);
INSERT INTO keys VALUES (0); INSERT INTO refs VALUES (0);
CREATE TABLE guarded AS SELECT generate_series(1, 1000) AS n; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
CREATE POLICY p ON guarded USING (n IN (TABLE plain));
CREATE ROLE viewer; GRANT SELECT ON guarded, plain TO viewer;
CREATE VIEW guarded_view AS TABLE guarded; ALTER VIEW guarded_view OWNER TO viewer;
CREATE VIEW role_limit AS SELECT rolconnlimit AS n FROM pg_roles WHERE rolname = 'viewer';
CREATE VIEW constant AS SELECT 0 AS n;
CREATE SEQUENCE counter;
SELECT lo_from_bytea(4242, '0000');
CREATE FUNCTION blob() RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN RETURN lo_get(4242); END $$;
CREATE VIEW blob_pages AS SELECT data::text AS n FROM pg_largeobject;
CREATE FUNCTION put(int) RETURNS void LANGUAGE sql AS 'INSERT INTO plain VALUES ($1)';
CREATE FUNCTION top() RETURNS int STABLE LANGUAGE sql AS 'SELECT max(n) FROM plain';
CREATE FUNCTION top_of(t text) RETURNS int STABLE LANGUAGE plpgsql AS
    $$ DECLARE r int; BEGIN EXECUTE 'SELECT max(n) FROM ' || t INTO r; RETURN r; END $$;
CREATE PROCEDURE put_and_commit(n int) LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (n); COMMIT; END';
"""

# "#" stands for a new number. pgtorii knows which tables each of these writes changes.
KNOWN_WRITES = [[f"INSERT INTO {table} VALUES (#)"]
                for table in ("plain", "plain_view", "parted", "part0", "child", "audited", "deferring", "ruled")] + [
          ["UPDATE parent SET n = #"], ["UPDATE keys SET n = #"], ["SELECT put(#)"], ["SELECT setval('counter', #)"],
          ["WITH w AS (INSERT INTO audited VALUES (#)) INSERT INTO parted VALUES (#)"],
          ["EXPLAIN ANALYZE INSERT INTO plain VALUES (#)"],
          ["PREPARE w# AS INSERT INTO audited VALUES (#)", "EXECUTE w#"], ["DO 'BEGIN UPDATE keys SET n = #; END'"],
          ["BEGIN", "INSERT INTO plain VALUES (#)", "UPDATE keys SET n = #", "COMMIT"],
          ["BEGIN", "INSERT INTO child VALUES (#)", "COMMIT AND CHAIN", "ROLLBACK"],
          ["BEGIN", "SET LOCAL synchronous_commit = off", "INSERT INTO plain VALUES (#)", "COMMIT"]]
OTHER_WRITES = [
    ["CALL put_and_commit(#)"], ["DO $$BEGIN EXECUTE 'UPDATE keys SET n = ' || #; END$$"], ["TRUNCATE parted"],
    ["INSERT INTO plain VALUES (#)", "REFRESH MATERIALIZED VIEW summary"], ["SELECT lo_put(4242, 0, '#')"],
    ["BEGIN", "INSERT INTO audited VALUES (#)", "PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"],
    ["CREATE OR REPLACE VIEW constant AS SELECT # AS n"], ["ALTER ROLE viewer CONNECTION LIMIT #"],
    ["COMMENT ON TABLE quiet IS '#'"]]
READS = [f"SELECT max(n) FROM {table}"
         for table in ("plain", "plain_view", "summary", "parted", "part0", "parent", "child", "audit", "refs",
                       "guarded_view", "role_limit", "constant", "blob_pages")] + [
    "SELECT top()", "SELECT blob()", "SELECT last_value FROM counter",
    "SELECT obj_description('quiet'::regclass, 'pg_class')"]
READ_UNWRITTEN = "SELECT current_setting('port') FROM quiet"


def by_table_proxy(cluster, **settings) -> Gate:
    """Returns a pgtorii with causal_reads_by_table on."""
    # A periodic catalog check that finds a changed pg_class row, as after TRUNCATE or REFRESH, makes all earlier writes
    # count for all tables. A read of an unwritten table would then go to the primary.
    return Gate(cluster, causal_reads_by_table="on", **NO_CATALOG_CHECKS, **settings)


def prepare(cluster):
    cluster.run(SCHEMA)


def run(client, *statements):
    """Returns the rows of all statements."""
    answers = [client.query(each) for each in statements]
    assert all(each.error is None for each in answers), answers
    return [row for each in answers for row in each.rows]


def unsynced(sql):
    """Returns Parse, Bind and Execute for `sql`, without a Sync."""
    return parse(sql) + bind() + execute()


def read_prepared(client, sql):
    return run(client, f"PREPARE r AS {sql}", "EXECUTE r", "DEALLOCATE r")[-1]


def read_after_flush(client, sql):
    client.send(unsynced(READ_UNWRITTEN), FLUSH).answer(until="C")
    return client.ask(unsynced(sql), SYNC).rows[0]


# Ways to send a read and get its row. Most begin with a read that any standby may serve.
READ_FORMS = (lambda client, sql: run(client, sql)[0],
              lambda client, sql: client.ask(wire.ask(sql)).rows[0],
              lambda client, sql: client.ask(unsynced(READ_UNWRITTEN), unsynced(sql), unsynced(READ_UNWRITTEN),
                                             SYNC).rows[1],
              lambda client, sql: run(client, f"{READ_UNWRITTEN}; {sql}")[-1],
              lambda client, sql: run(client, "BEGIN READ ONLY", READ_UNWRITTEN, sql, "COMMIT")[-1],
              lambda client, sql: run(client, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
                                      READ_UNWRITTEN, sql, "COMMIT")[-1],
              lambda client, sql: run(client, "BEGIN", READ_UNWRITTEN, f"DECLARE c CURSOR FOR {sql}",
                                      "FETCH c", "COMMIT")[-1],
              read_prepared, read_after_flush)


def is_on_standby(cluster, client, sql=READ_UNWRITTEN) -> bool:
    return client.query(sql).one != str(cluster.primary.port)


def catch_up(cluster, client) -> None:
    """Returns when pgtorii knows of a standby that has all writes so far."""
    run(client, "UPDATE quiet SET n = 1")
    cluster.wait_for_replay()
    harness.wait_until(lambda: is_on_standby(cluster, client), "a standby serves the read")


def check_all_writes(cluster, seed, **settings):
    """After each write, with replay paused, every read must give what the primary gives."""
    rng = random.Random(seed)
    with by_table_proxy(cluster, causal_reads_timeout=0, **settings) as gate, gate.wire() as reader, \
            gate.wire() as other, wire.Wire(cluster.primary.port).log_in(user="postgres") as primary:
        writer = other if settings["causal_reads"] == "global" else reader
        for write in rng.sample(KNOWN_WRITES + OTHER_WRITES, len(KNOWN_WRITES + OTHER_WRITES)):
            run(reader, *READS)
            catch_up(cluster, reader)
            with paused(*rng.sample(cluster.standbys, rng.choice((1, 2, 2)))):
                number = str(next(_numbers))
                for sql in (each.replace("#", number) for each in write):
                    assert writer.ask(rng.choice((query, wire.ask))(sql)).error is None, sql
                assert write in OTHER_WRITES or is_on_standby(cluster, reader), (seed, write)
                # top_of() comes last: its dynamic SQL has unknown effects, and so counts as a write of all tables.
                for sql in (*rng.sample(READS, len(READS)), "SELECT top_of('audit')"):
                    for form in (0, rng.randrange(len(READ_FORMS))):
                        assert READ_FORMS[form](reader, sql) == run(primary, sql)[0], (seed, write, sql, form)


def test_no_read_is_stale_in_global_mode(cluster):
    check_all_writes(cluster, 1, causal_reads="global", pool_mode="transaction")


def test_no_read_is_stale_in_session_mode(cluster):
    check_all_writes(cluster, 2, causal_reads="session", statement_level_load_balance="on")


def test_no_read_is_stale_with_the_query_cache(cluster):
    check_all_writes(cluster, 3, causal_reads="global", memory_cache_enabled="on")


def test_truncate_counts_for_a_table_whose_foreign_key_is_not_enforced(cluster):
    if cluster.major < 18:
        raise harness.NotApplicable("NOT ENFORCED requires PostgreSQL 18")
    cluster.run("CREATE TABLE facts (n int PRIMARY KEY); CREATE TABLE loose (n int REFERENCES facts NOT ENFORCED)")
    with by_table_proxy(cluster, causal_reads="global", causal_reads_timeout=0) as gate, gate.wire() as client:
        for _ in range(3):
            run(client, "INSERT INTO loose VALUES (1)", "SELECT count(*) FROM loose")
            catch_up(cluster, client)
            with paused(*cluster.standbys):
                assert run(client, "TRUNCATE facts CASCADE", "SELECT count(*) FROM loose") == [("0",)]


def test_a_snapshot_taken_by_a_read_of_an_unchanged_table_has_all_writes(cluster):
    for options in ("", r"-c default_transaction_isolation=repeatable\ read"):
        with by_table_proxy(cluster, causal_reads="global") as gate, gate.wire(options=options) as client:
            catch_up(cluster, client)
            with paused(*cluster.standbys):
                number = run(client, f"INSERT INTO plain VALUES ({next(_numbers)}) RETURNING n")[0]
                for form in READ_FORMS:
                    assert is_on_standby(cluster, client)
                    assert form(client, READS[0]) == number, (options, READ_FORMS.index(form))


def test_a_request_goes_to_the_standby_that_suits_all_its_reads(cluster):
    own, other = (str(standby.port) for standby in cluster.standbys)
    with by_table_proxy(cluster, causal_reads="global", causal_reads_timeout=LONG,
                        user_redirect_preference_list="postgres:1") as gate, gate.wire() as client:
        run(client, READS[0])
        catch_up(cluster, client)
        harness.wait_until(lambda: client.query(READ_UNWRITTEN).one == own, "its own standby is current")
        with paused(cluster.standbys[0]):
            number = client.query(f"INSERT INTO plain VALUES ({next(_numbers)}) RETURNING n").one
            rows = client.ask(unsynced(READ_UNWRITTEN), unsynced(READS[0]), unsynced(READ_UNWRITTEN), SYNC).rows
            assert rows == [(other,), (number,), (other,)]
            assert client.query(READ_UNWRITTEN).one == own


def test_an_open_pipeline_sees_later_writes(cluster):
    with by_table_proxy(cluster, causal_reads="global") as gate, gate.wire() as reader, gate.wire() as writer:
        catch_up(cluster, reader)
        with paused(*cluster.standbys):
            reader.send(unsynced(READ_UNWRITTEN), FLUSH).answer(until="C")
            number = run(writer, f"INSERT INTO plain VALUES ({next(_numbers)}) RETURNING n")
            assert reader.ask(unsynced(READS[0]), SYNC).rows == number


def test_a_triggers_writes_are_tracked_before_its_creation_is_reported(cluster):
    cluster.run("CREATE TABLE late (n int)")
    with by_table_proxy(cluster, causal_reads="global") as gate, gate.wire() as client, gate.wire() as migration, \
            cluster.primary.session() as locker:
        run(client, "INSERT INTO late VALUES (0)", "SELECT max(n) FROM audit")
        locker.run("SELECT pg_advisory_lock(1)")
        catch_up(cluster, client)
        with paused(*cluster.standbys):
            migration.send(query("BEGIN; CREATE TRIGGER t AFTER INSERT ON late FOR EACH ROW EXECUTE FUNCTION log_it();"
                                 "COMMIT; SELECT pg_advisory_xact_lock(1)"))
            cluster.primary.wait_for_backends("wait_event = 'advisory'")
            written, read = run(client, f"INSERT INTO late VALUES ({next(_numbers)}) RETURNING n",
                                "SELECT max(n) FROM audit")
            assert read == written
        locker.run("SELECT pg_advisory_unlock(1)")
        assert migration.answer().error is None


def test_a_commit_is_tracked_although_its_connection_is_lost(cluster):
    with by_table_proxy(cluster, causal_reads="global") as gate, gate.wire() as reader, gate.wire() as writer:
        catch_up(cluster, reader)
        with paused(*cluster.standbys):
            number = next(_numbers)
            writer.send(unsynced(f"INSERT INTO plain VALUES ({number})"), unsynced("COMMIT"),
                        unsynced("SELECT pg_sleep(60)"), SYNC)
            cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
            cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
            writer.answer(until="E")
            assert reader.query(READS[0]).one == str(number)


def test_without_causal_reads_by_table_a_read_depends_on_all_writes(cluster):
    with Gate(cluster, causal_reads="global") as gate, gate.wire() as client:
        catch_up(cluster, client)
        with paused(*cluster.standbys):
            run(client, "INSERT INTO plain VALUES (0)")
            assert not is_on_standby(cluster, client)


def test_a_read_waits_only_if_the_configuration_asks_for_it(cluster):
    """The poll interval is so long that only the LSN samples of a waiting read show the standby's progress."""
    def count_on_standbys(client):
        count = 0
        for _ in range(20):
            run(client, "UPDATE quiet SET n = 1")
            cluster.wait_for_replay()
            count += is_on_standby(cluster, client)
        return count

    with by_table_proxy(cluster, weights=(1, 1, 1), causal_reads="session", causal_reads_poll="10s",
                        user_redirect_preference_list="postgres:standby") as gate, gate.wire() as client:
        assert count_on_standbys(client) <= 5
        gate.reload(backend_weight0=0)
        # After one wait of 100 ms, the standbys count as lagging until the next poll.
        harness.wait_until(lambda: count_on_standbys(client) >= 10, "reads wait for a standby")
        gate.reload(backend_weight0=1, causal_reads_timeout=LONG)
        assert count_on_standbys(client) == 20


def test_a_read_does_not_wait_for_standbys_with_a_large_lag(cluster):
    with by_table_proxy(cluster, causal_reads="session", causal_reads_poll="20ms") as gate, gate.wire() as client:
        catch_up(cluster, client)
        with paused(*cluster.standbys):
            run(client, "UPDATE quiet SET n = 1")
            mark = cluster.standbys[0].log.mark()
            assert not any(is_on_standby(cluster, client) for _ in range(200))
            # If the 200 reads had waited, each would have lasted for five polls of the standby's LSN.
            assert 0 < len(cluster.standbys[0].statements(mark, "pg_stat_get_wal_receiver")) < 500
        harness.wait_until(lambda: is_on_standby(cluster, client), "the session reads from its standby again")
