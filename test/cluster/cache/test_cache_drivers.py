"""The query cache with the messages that drivers send, and how few results a statement invalidates."""

import wire
from gate import Gate
from test_cache import BINARY_BIND, count_hits, total_hits, memcached, misses_by_reason
from test_causal import paused
from wire import FLUSH, SYNC, bind, close_portal, describe_portal, describe_statement, execute, parse, query

STANDBYS = 1
# The interval and the timeout are long, so that no test depends on how soon a server answers.
CACHE_SETTINGS = {"memory_cache_enabled": "on", "rest_open_metrics": "on", "catalog_check_interval": "60s",
                  "causal_reads_timeout": "10s"}
TRANSACTION_POOLING = {**CACHE_SETTINGS, "pool_mode": "transaction", "num_init_children": 8, "causal_reads": "global"}
PRIMARY_ONLY = {**CACHE_SETTINGS, "weights": (1, 0)}

SCHEMA = """
CREATE EXTENSION "uuid-ossp";
CREATE TABLE item (id int, name text);
INSERT INTO item VALUES (1, 'one'), (2, 'two'), (3, 'unknown');
CREATE TABLE counter AS SELECT 0 AS n;
CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS 'UPDATE public.counter SET n = n + 1 RETURNING n';
CREATE FUNCTION "Bump"() RETURNS int LANGUAGE sql AS 'SELECT bump()';
CREATE FUNCTION not_immutable(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
    'BEGIN PERFORM public.bump(); RETURN $1; END';
CREATE TABLE indexed AS SELECT 1 AS id;
CREATE INDEX ON indexed (not_immutable(id));
CREATE TABLE author (id serial PRIMARY KEY, name text);
CREATE TABLE book (id int PRIMARY KEY REFERENCES author ON DELETE CASCADE);
CREATE TABLE page (id int REFERENCES book ON DELETE CASCADE);
INSERT INTO author (name) SELECT 'a' FROM generate_series(1, 20);
INSERT INTO book SELECT id FROM author;
INSERT INTO page TABLE book;
CREATE TABLE country (id serial PRIMARY KEY, name text UNIQUE);
CREATE TABLE city (id int REFERENCES country ON UPDATE CASCADE);
INSERT INTO country VALUES (1000, 'a');
INSERT INTO city VALUES (1000);
CREATE TABLE token (id uuid DEFAULT uuid_generate_v4());
CREATE TABLE counted_token (id uuid DEFAULT uuid_generate_v4(), n int DEFAULT bump());
CREATE TABLE stamped ("updatedAt" timestamptz);
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new."updatedAt" = now(); RETURN new; END';
CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE TABLE numbered ("rowNumber" int);
CREATE FUNCTION number() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new."rowNumber" = public."Bump"(); RETURN new; END';
CREATE TRIGGER number BEFORE INSERT ON numbered FOR EACH ROW EXECUTE FUNCTION number();
CREATE ROLE readers;
CREATE ROLE ann LOGIN;
CREATE ROLE repeating LOGIN SUPERUSER;
ALTER ROLE repeating SET default_transaction_isolation = 'repeatable read';
GRANT SELECT ON item TO readers;
"""
OTHER_SCHEMA = """
CREATE TABLE plain ();
CREATE TABLE revoking ();
CREATE FUNCTION revoking() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN REVOKE readers FROM ann; RETURN NULL; END';
CREATE TRIGGER revoking AFTER TRUNCATE ON revoking EXECUTE FUNCTION revoking();
"""
READ_ITEMS = "SELECT id, name FROM item ORDER BY id"
SOME_ITEMS = "SELECT id, name FROM item WHERE id < $1 ORDER BY id"
READ_COUNTER = "SELECT n FROM counter"
EXECUTE_SYNC = execute() + SYNC


def prepare(cluster):
    cluster.primary.run("CREATE DATABASE other")
    cluster.primary.run(SCHEMA)
    cluster.primary.run(OTHER_SCHEMA, dbname="other")
    cluster.wait_for_replay()


def connect_to_primary(cluster) -> wire.Wire:
    return wire.Wire(cluster.primary.port).log_in(user="postgres", database="postgres")


def describe_then_bind(sql: str, *values: str) -> list[bytes]:
    """postgres.js waits for the parameter types of an unnamed statement before it sends the values."""
    return [parse(sql) + describe_statement() + FLUSH, bind(*values) + EXECUTE_SYNC]


def send_steps(client: wire.Wire, steps: list[bytes]) -> list[wire.Message]:
    answers = [client.send(step).answer("TnE" if step.endswith(FLUSH) else "Z") for step in steps]
    return [each for answer in answers for each in answer.messages]


def is_hit(gate: Gate, client: wire.Wire, steps: list[bytes]) -> bool:
    return count_hits(gate, lambda: send_steps(client, steps)) == 1


def warm_cache(gate: Gate, client: wire.Wire, steps: list[bytes]) -> None:
    assert any(is_hit(gate, client, steps) for _ in range(50)), (steps, misses_by_reason(gate))


DRIVER_READS = [
    describe_then_bind(SOME_ITEMS, "3"),
    describe_then_bind(SOME_ITEMS, "2"),
    [parse(SOME_ITEMS) + describe_statement() + bind("3") + EXECUTE_SYNC],  # postgres.js, if it knows the types
    [parse(SOME_ITEMS) + bind("3") + describe_portal() + EXECUTE_SYNC],  # as libpq sends it
    [parse(SOME_ITEMS) + describe_statement() + BINARY_BIND + EXECUTE_SYNC],
    [parse(SOME_ITEMS) + BINARY_BIND + describe_portal() + EXECUTE_SYNC],
    [query(READ_ITEMS)],
]


def check_reads_are_hits(cluster, reads: list, before: list[bytes], after: list[bytes]) -> None:
    with memcached() as (shared, _), connect_to_primary(cluster) as server:
        for settings in (TRANSACTION_POOLING, PRIMARY_ONLY, {**TRANSACTION_POOLING, **shared}):
            with Gate(cluster, **settings) as gate, gate.wire() as client:
                for read in reads:
                    steps = before + read + after
                    warm_cache(gate, client, steps)
                    assert send_steps(client, steps) == send_steps(server, steps), steps


def test_the_reads_of_drivers_are_hits(cluster):
    check_reads_are_hits(cluster, DRIVER_READS, [], [])


def test_the_reads_of_drivers_are_hits_in_a_transaction(cluster):
    check_reads_are_hits(cluster, DRIVER_READS[::-1], [query("BEGIN")], [query("COMMIT")])


def test_a_portal_is_open_after_a_hit(cluster):
    suspended = parse(READ_ITEMS) + bind() + execute(rows=1) + SYNC
    follow_ups = [[EXECUTE_SYNC, EXECUTE_SYNC], [describe_portal() + SYNC],
                  [parse(READ_COUNTER) + describe_portal() + EXECUTE_SYNC],
                  [close_portal("") + EXECUTE_SYNC], [query("SHOW work_mem"), EXECUTE_SYNC],
                  [query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")],
                  [bind("3", portal="p") + execute("p") + SYNC, execute("p") + SYNC, bind("3", portal="p") + SYNC]]
    for settings in (TRANSACTION_POOLING, PRIMARY_ONLY):
        with Gate(cluster, **settings) as gate, gate.wire() as client, connect_to_primary(cluster) as server:
            for read in (DRIVER_READS[0], DRIVER_READS[4]):
                for follow_up in follow_ups:
                    steps = [query("BEGIN"), suspended, *read, *follow_up, query("ROLLBACK")]
                    warm_cache(gate, client, read)
                    before = total_hits(gate)
                    assert send_steps(client, steps) == send_steps(server, steps), steps
                    assert total_hits(gate) == before + 1, steps
            assert "partial" in misses_by_reason(gate)


def test_a_write_after_describe_invalidates_only_its_table(cluster):
    read = describe_then_bind(READ_COUNTER)
    write = describe_then_bind("UPDATE counter SET n = n + $1", "1")
    with memcached() as (shared, _), Gate(cluster, **PRIMARY_ONLY, **shared) as one, \
            Gate(cluster, **TRANSACTION_POOLING, **shared) as two, one.wire() as reader, two.wire() as writer, \
            connect_to_primary(cluster) as server:
        send_steps(writer, write)
        warm_cache(one, reader, read)
        warm_cache(one, reader, DRIVER_READS[0])
        send_steps(writer, write)
        assert send_steps(reader, read) == send_steps(server, read)
        assert is_hit(one, reader, DRIVER_READS[0])
        for rest in (query("UPDATE counter SET n = n + 1"), bind() + execute() + b"".join(write)):
            warm_cache(one, reader, read)
            send_steps(writer, [read[0], rest])
            assert send_steps(reader, read) == send_steps(server, read)


def test_a_transaction_sees_its_own_writes_and_its_snapshot(cluster):
    read = describe_then_bind(READ_COUNTER)
    with Gate(cluster, **PRIMARY_ONLY) as gate, gate.wire() as client, connect_to_primary(cluster) as server:
        warm_cache(gate, client, read)
        steps = [query("BEGIN"), query("UPDATE counter SET n = -1"), *read, query("ROLLBACK")]
        assert send_steps(client, steps) == send_steps(server, steps)
        for user, setup in (("repeating", ""),
                            ("postgres", "SET default_transaction_isolation = 'repeatable read'")):
            with gate.wire(user=user) as old, gate.wire(user=user) as new:
                old.query(setup)
                new.query(setup)
                for start in ([read[0]], [query("BEGIN"), *read]):
                    before = server.query(READ_COUNTER).one
                    send_steps(old, start)
                    after = client.query("UPDATE counter SET n = n + 1 RETURNING n").one
                    warm_cache(gate, new, [parse(READ_COUNTER) + read[1]])
                    assert (old.ask(read[1]).one, new.ask(read[1]).one) == (before, after)


def test_a_transaction_caches_no_result_of_a_revoked_privilege(cluster):
    with Gate(cluster, **PRIMARY_ONLY) as gate, gate.wire() as owner, gate.wire(user="ann") as ann:
        owner.query("GRANT readers TO ann")
        send_steps(ann, [query("BEGIN"), parse(READ_ITEMS) + bind() + EXECUTE_SYNC])
        owner.query("REVOKE readers FROM ann")
        send_steps(ann, [bind() + EXECUTE_SYNC] * 3 + [query("ROLLBACK")])
        assert ann.ask(parse(READ_ITEMS) + bind() + EXECUTE_SYNC).error["C"] == "42501"


def test_a_transaction_on_a_lagging_standby_caches_no_result_of_a_revoked_privilege(cluster):
    cluster.primary.run("GRANT readers TO ann")
    cluster.wait_for_replay()
    with Gate(cluster, **{**CACHE_SETTINGS, "causal_reads_timeout": "100ms"}) as gate, gate.wire() as owner, \
            gate.wire(user="ann") as ann:
        with paused(*cluster.standbys):
            owner.query("REVOKE readers FROM ann")
            send_steps(ann,
                       [query("SELECT now() FROM item"), query("BEGIN"), parse(READ_ITEMS) + bind() + EXECUTE_SYNC])
        cluster.wait_for_replay()
        send_steps(ann, [bind() + EXECUTE_SYNC] * 3 + [query("ROLLBACK")])
        assert ann.ask(parse(READ_ITEMS) + bind() + EXECUTE_SYNC).error["C"] == "42501"


def test_the_second_read_is_a_hit(cluster):
    for settings in (CACHE_SETTINGS, TRANSACTION_POOLING, PRIMARY_ONLY):
        for steps in ([query(READ_ITEMS)], [query("/*FORCE QUERY CACHE*/ SELECT now()")], DRIVER_READS[0]):
            with Gate(cluster, **settings) as gate, gate.wire() as client:
                assert count_hits(gate, lambda: send_steps(client, steps * 2)) == 1, \
                    (settings, steps, misses_by_reason(gate))


def test_the_second_read_is_a_hit_in_another_session(cluster):
    with Gate(cluster, **CACHE_SETTINGS, num_init_children=1) as gate:
        assert count_hits(gate, lambda: [gate.one(READ_COUNTER) for _ in range(2)]) == 1, misses_by_reason(gate)


def test_the_literal_now_prevents_caching_only_as_a_whole_word(cluster):
    with Gate(cluster, **PRIMARY_ONLY) as gate, gate.wire() as client:
        warm_cache(gate, client, [query("SELECT id FROM item WHERE name <> 'unknown'")])
        warm_cache(gate, client, [wire.ask("SELECT id FROM item WHERE name <> $1", "snow")])
        # "now" must be found after a byte that looks like a letter: the t of \t, or the end of a parameter's length.
        for request in (query(r"SELECT E'\tnow'::timestamp"), wire.ask("SELECT $1::timestamp", "now".ljust(ord("a")))):
            assert len({client.ask(request).one for _ in range(4)}) == 4


def test_hits_resume_after_unknown_code(cluster):
    for settings in (CACHE_SETTINGS, {**CACHE_SETTINGS, "backend_clustering_mode": "raw", "waits": False}):
        with Gate(cluster, **settings) as gate, gate.wire() as client:
            for sql in ("DO $$BEGIN EXECUTE 'SELECT ' || 1; END$$", "SELECT bump()"):
                for steps in (DRIVER_READS[-1], DRIVER_READS[3], DRIVER_READS[0],
                              [query("BEGIN"), *DRIVER_READS[3], query("COMMIT")]):
                    client.query(sql)
                    warm_cache(gate, client, steps)
            client.query("DO 'BEGIN CREATE TEMP TABLE item (id int, name text); END'")
            assert client.query(READ_ITEMS).rows == []
            assert ("Cache: the session has state that is not fully tracked",) in \
                client.query(f"EXPLAIN (ROUTE) {READ_ITEMS}").rows


NON_INVALIDATING_CASES = [
    ["CLOSE ALL"], ["NOTIFY channel"], ["SELECT pg_notify('channel', '')"],
    ["BEGIN", "DECLARE c CURSOR FOR SELECT * FROM author", "FETCH c", "MOVE c", "CLOSE c", "COMMIT"],
    ["DECLARE c CURSOR WITH HOLD FOR SELECT * FROM author", "FETCH c", "CLOSE c"],
    ["ANALYZE author"], ["VACUUM author, book"], ["CHECKPOINT"],
    ["INSERT INTO author (name) VALUES ('b')"], ["UPDATE author SET name = 'c'"],
    ["INSERT INTO author VALUES (1) ON CONFLICT (id) DO UPDATE SET name = 'd'"],
    ["INSERT INTO country (name) VALUES ('b') ON CONFLICT DO NOTHING"],
    ["INSERT INTO token DEFAULT VALUES"], ["INSERT INTO stamped DEFAULT VALUES"],
]
ASYNCPG_RESET = "SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;"


def assert_all_succeed(client: wire.Wire, requests: list[bytes]) -> None:
    for request in requests:
        assert not client.ask(request).error, request


def test_unrelated_statements_keep_results(cluster):
    cases = [[form(sql) for sql in case] for case in NON_INVALIDATING_CASES for form in (query, wire.ask)]
    with Gate(cluster, **TRANSACTION_POOLING) as gate, gate.wire() as client:
        invalidating = []
        client.query("SELECT 1 FROM item FOR SHARE")  # a first use of the primary's connection is never a hit
        for case in [*cases, [query(ASYNCPG_RESET)]]:
            warm_cache(gate, client, [query(READ_ITEMS)])
            assert_all_succeed(client, case)
            if not is_hit(gate, client, [query(READ_ITEMS)]):
                invalidating.append(case)
        assert not invalidating, "\n".join(map(str, invalidating))


DELETE_AUTHOR = "DELETE FROM author WHERE id = (SELECT min(id) FROM author)"
INVALIDATING_CASES = [
    (READ_COUNTER, ["BEGIN", "DECLARE c CURSOR FOR SELECT bump()", "FETCH c", "COMMIT"]),
    (READ_COUNTER, ["DECLARE c CURSOR WITH HOLD FOR SELECT bump()", "CLOSE ALL"]),
    (READ_COUNTER, ["BEGIN", parse("SELECT bump()") + bind(portal="p") + SYNC, "FETCH p", "COMMIT"]),
    (READ_COUNTER, ["ANALYZE indexed"]),
    (READ_COUNTER, ["INSERT INTO counted_token DEFAULT VALUES"]),
    (READ_COUNTER, ["INSERT INTO numbered DEFAULT VALUES"]),
    ("SELECT count(*) FROM page", [DELETE_AUTHOR]),
    ("SELECT count(*) FROM page", [f"WITH gone AS ({DELETE_AUTHOR}) INSERT INTO author (name) VALUES ('e')"]),
    ("TABLE city", ["UPDATE country SET id = id + 1 WHERE name = 'a'"]),
    ("TABLE city", ["INSERT INTO country (name) VALUES ('a') ON CONFLICT (name) DO UPDATE SET id = country.id + 1"]),
]


def test_similar_statements_that_write_invalidate_results(cluster):
    with Gate(cluster, **TRANSACTION_POOLING) as gate, gate.wire() as reader, gate.wire() as writer, \
            connect_to_primary(cluster) as server:
        for read, case in INVALIDATING_CASES * 2:  # the second time, the functions have been analyzed
            warm_cache(gate, reader, [query(read)])
            before = reader.query(read).rows
            assert_all_succeed(writer, [query(each) if isinstance(each, str) else each for each in case])
            assert before != reader.query(read).rows == server.query(read).rows, case


def test_truncate_in_another_database_keeps_results_unless_it_changes_roles(cluster):
    cluster.primary.run("GRANT readers TO ann")
    cluster.wait_for_replay()
    with Gate(cluster, **CACHE_SETTINGS) as gate, gate.wire(user="ann") as ann, gate.wire(database="other") as other:
        for _ in range(2):
            warm_cache(gate, ann, [query(READ_ITEMS)])
            assert_all_succeed(other, [query("TRUNCATE plain")])
            assert is_hit(gate, ann, [query(READ_ITEMS)]), misses_by_reason(gate)
        assert_all_succeed(other, [query("TRUNCATE revoking")])
        assert ann.query(READ_ITEMS).error["C"] == "42501"
