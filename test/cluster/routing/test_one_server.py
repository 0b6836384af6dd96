"""A client whose reads go to a standby gets the results and the errors of a single server."""

import contextlib
import itertools
import subprocess

import harness
import stage
import wire
from gate import NEVER, Gate
from wire import FLUSH, SYNC, bind, close_portal, describe_statement, execute, parse

STANDBYS = 1
MODES = ("session", "transaction")
SERVER_QUERY = "SELECT current_setting('test.server')"
# A standby rejects each of these at a different place in PostgreSQL's source.
REJECTED_ON_STANDBY = ("SELECT nextval(''s'')", "TABLE u", "SELECT pg_current_wal_lsn()", "SELECT txid_current()",
                       "SELECT lo_create(0)", "LOCK t IN SHARE MODE", "SELECT pg_walfile_name(''1/1'')")
_numbers = itertools.count(1)


def prepare(cluster):
    cluster.run("""
        CREATE TABLE t AS SELECT i FROM generate_series(1, 100) i;
        CREATE TABLE jobs (i int);
        CREATE UNLOGGED TABLE u AS SELECT 7 AS i;
        CREATE SEQUENCE s;
        CREATE FUNCTION unlogged() RETURNS int STABLE LANGUAGE sql AS 'TABLE u';
        CREATE FUNCTION guarded() RETURNS int STABLE LANGUAGE plpgsql AS
          'BEGIN RETURN (TABLE u); EXCEPTION WHEN OTHERS THEN RETURN 0; END';
        CREATE FUNCTION run(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 7; END';
        CREATE FUNCTION add_job(int) RETURNS int LANGUAGE sql AS 'INSERT INTO jobs VALUES ($1) RETURNING i';
        CREATE FUNCTION hidden_job(int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN add_job($1); END';
        CREATE FUNCTION nap() RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN
          IF current_setting('test.server') = 'standby' THEN PERFORM pg_sleep(600); END IF;
          RETURN current_setting('test.server'); EXCEPTION WHEN division_by_zero THEN RETURN ''; END $$;
        CREATE PROCEDURE feed(n int) LANGUAGE plpgsql AS
          'BEGIN INSERT INTO jobs VALUES (n); NOTIFY jobs; COMMIT; PERFORM pg_advisory_xact_lock(1); END';
        CREATE VIEW by_call AS SELECT now();
        CREATE VIEW by_keyword AS SELECT CURRENT_TIMESTAMP;
        CREATE VIEW by_literal AS SELECT 'now'::text::timestamptz;
        CREATE VIEW who AS SELECT CURRENT_USER;
        CREATE FUNCTION keyword() RETURNS timestamptz STABLE LANGUAGE plpgsql AS 'BEGIN RETURN LOCALTIMESTAMP; END';
        CREATE FUNCTION literal() RETURNS timestamptz STABLE LANGUAGE sql AS $$ SELECT 'now'::text::timestamptz $$;
        CREATE TABLE secured AS SELECT now() AS at;
        ALTER TABLE secured ENABLE ROW LEVEL SECURITY;
        CREATE POLICY past ON secured USING (at <= now())""")
    for server, name in zip(cluster.servers, ("primary", "standby"), strict=True):
        with (server.directory / "postgresql.auto.conf").open("a") as file:
            file.write(f"test.server = '{name}'\n")
        server.set("max_standby_streaming_delay", "0")


def client_per_pool_mode(cluster, **settings):
    """Yields a client in each pool mode. Uses one worker thread, as each remembers what standbys have refused."""
    for mode in MODES:
        cluster.wait_for_replay()
        with Gate(cluster, pool_mode=mode, worker_threads=1, limits={"deferred_read": NEVER}, **settings) as gate, \
                gate.wire() as client:
            yield client


def explain_route(client, sql: str) -> str:
    return client.query(f"EXPLAIN (ROUTE) {sql}").rows[0][0]


def cause_recovery_conflict(cluster) -> None:
    """Causes a recovery conflict for every session on the standby that holds a lock on t."""
    cluster.run("LOCK t; COMMENT ON TABLE t IS 'flushes the WAL'")


@contextlib.contextmanager
def paused_replay(cluster):
    cluster.standbys[0].pause_replay()
    try:
        yield
    finally:
        cluster.standbys[0].run("SELECT pg_wal_replay_resume()")
        cluster.wait_for_replay()


def test_a_read_that_needs_a_primary_runs_there(cluster):
    for client in client_per_pool_mode(cluster, read_only_function_list="run,unlogged,guarded,current_schema"):
        for call in ("unlogged()", "guarded()", *(f"run('{each}')" for each in REJECTED_ON_STANDBY)):
            for request in (wire.query, wire.ask):
                assert client.ask(request(f"SELECT {call} AS n{next(_numbers)}")).rows == [("7",)], call


def test_a_function_that_would_catch_the_refusal_runs_on_the_primary(cluster):
    for name, call in (("inserts", "add_job(7)"), ("counts", "nextval('s')"), ("executes", "run('TRUNCATE jobs')"),
                       ("reads", "random()")):
        cluster.run(f"CREATE FUNCTION {name}() RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM {call};"
                    f" RETURN ({SERVER_QUERY}); EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END $$")
    for client in client_per_pool_mode(cluster):
        servers = [client.query(f"SELECT {name}()").one for name in ("reads", "inserts", "counts", "executes")]
        assert servers == ["standby", "primary", "primary", "primary"]


def test_current_schema_may_create_the_temporary_schema(cluster):
    for client in client_per_pool_mode(cluster):
        stage.run(client, "SET search_path TO 'pg_temp'", "BEGIN")
        assert client.query("SELECT current_schema()").one.startswith("pg_temp")


def test_a_refused_read_is_retried_on_the_primary_inside_a_transaction(cluster):
    for client in client_per_pool_mode(cluster):
        # From the fourth transaction on, pgtorii delays sending BEGIN to the primary (defer_begin).
        for request in (wire.query, wire.ask) * 3:
            name = f"n{next(_numbers)}"
            for _ in ("refused", "remembered"):
                job = next(_numbers)
                stage.run(client, "BEGIN")
                assert client.query(SERVER_QUERY).one == "standby"
                answer = client.ask(request(f"SELECT hidden_job({job}) AS {name}"))
                assert (answer.rows, answer.status) == ([(str(job),)], "T"), answer.error
                assert client.query(f"SELECT count(*) FROM jobs WHERE i = {job}").one == "1"
                assert client.query("COMMIT").tags == ["COMMIT"]
        stage.run(client, "BEGIN")
        assert client.ask(parse("SELECT hidden_job(-i) FROM t", "s"), bind(statement="s", portal="p"),
                          execute("p", 1), SYNC).kinds == "12DsZ"
        assert len(client.ask(execute("p"), SYNC).rows) == 99


def test_a_refusal_after_the_first_row_asks_for_a_retry_that_succeeds(cluster):
    late = "SELECT CASE WHEN i = 50 THEN hidden_job(0) END AS {} FROM t"
    pipeline = parse("SELECT 1") + bind() + execute() + wire.ask("SELECT hidden_job(0)")
    too_long = wire.query(f"SELECT hidden_job(0) AS long /* {'x' * 3000} */")
    for client in client_per_pool_mode(cluster, repair_bytes_max="2kB"):
        for request in (wire.query(late.format("a")), wire.ask(late.format("b")), pipeline, too_long):
            error = client.ask(request).error
            assert error["C"] == "40001" and "25006" in error["D"], error
            assert client.ask(request).error is None


def test_a_read_survives_a_conflict_that_ends_its_connection(cluster):
    """In a subtransaction, PostgreSQL can resolve a conflict only by a FATAL error."""
    for client in client_per_pool_mode(cluster):
        for status in "IT":
            client.send(wire.query("SELECT nap() FROM t LIMIT 1"))
            cluster.standbys[0].wait_for_backends("wait_event = 'PgSleep'")
            cause_recovery_conflict(cluster)
            answer = client.answer()
            assert (answer.rows, answer.status) == ([("primary",)], status), answer.error
            client.query("BEGIN")
        client.query("ROLLBACK")


def test_a_read_survives_the_replay_that_ends_the_sessions_of_its_database(cluster):
    cluster.run("CREATE DATABASE renewed")
    with Gate(cluster, read_only_function_list="pg_sleep,current_setting") as gate, contextlib.ExitStack() as stack:
        with paused_replay(cluster):
            cluster.primary.run("DROP DATABASE renewed")
            cluster.primary.run("CREATE DATABASE renewed")
            client = stack.enter_context(gate.wire(database="renewed"))
            client.send(wire.query(
                f"{SERVER_QUERY} FROM pg_sleep(CASE ({SERVER_QUERY}) WHEN 'standby' THEN 600 ELSE 0 END)"))
            cluster.standbys[0].wait_for_backends("wait_event = 'PgSleep'")
        assert client.answer().rows == [("primary",)]


def test_a_conflict_after_the_first_row_gives_its_reason(cluster):
    for client in client_per_pool_mode(cluster):
        client.send(wire.query("SELECT CASE WHEN i = 50 THEN nap() END FROM t"))
        cluster.standbys[0].wait_for_backends("wait_event = 'PgSleep'")
        cause_recovery_conflict(cluster)
        error = client.answer().error
        assert error["C"] == "40001" and "conflict with recovery" in error["D"], error
        assert client.query(SERVER_QUERY).one == "standby"


def test_a_lost_portal_asks_for_a_retry_on_the_primary(cluster):
    uses = (("p", execute("p", 1) + SYNC), ("", execute("", 1) + SYNC), ("p", wire.query("FETCH p")),
            ("p", execute("p") + close_portal("p") + SYNC))
    for client in client_per_pool_mode(cluster):
        for name, use in uses:
            opening = parse(f"{SERVER_QUERY} AS n{next(_numbers)} FROM t") + bind(portal=name) + execute(name, 1) + SYNC
            stage.run(client, "BEGIN")
            assert client.ask(opening).one == "standby"
            cause_recovery_conflict(cluster)
            harness.wait_until(lambda: not cluster.standbys[0].count_backends("state = 'idle in transaction'"),
                               "the conflict has ended the standby's transaction")
            answer = client.ask(use)
            assert (answer.error["C"], answer.status) == ("40001", "E"), answer.error
            assert "conflict with recovery" in answer.error["D"]
            stage.run(client, "ROLLBACK", "BEGIN")
            assert client.ask(opening).one == "primary"
            stage.run(client, "ROLLBACK")
        assert client.query("FETCH p").error["C"] == "34000"


def test_now_is_the_same_throughout_a_transaction(cluster):
    reads = [parse(sql) + bind() + execute() for sql in (
        "SELECT now()", "SELECT pg_catalog.transaction_timestamp()", "SELECT CURRENT_TIMESTAMP(6)",
        "SELECT timestamptz 'NOW'", "SELECT $$now$$::timestamptz", "TABLE by_call", "TABLE by_keyword",
        "TABLE by_literal", "SELECT keyword()", "SELECT literal()", "EXECUTE prepared")]
    reads.append(parse("SELECT $1::timestamptz") + bind("now") + execute())
    reads.append(parse("SELECT $1::timestamptz") + bind("now") + execute(rows=2))
    on_primary = wire.ask("SELECT now() FROM pg_class LIMIT 1")
    for client in client_per_pool_mode(cluster, statement_level_load_balance="on"):
        stage.run(client, "PREPARE prepared AS SELECT now()")
        for read in reads:
            for begin in ("BEGIN", "BEGIN READ ONLY"):
                stage.run(client, begin)
                times = {client.ask(each).one for each in (read + SYNC, wire.query("SELECT now()"), on_primary)}
                assert len(times) == 1, (begin, read)
                stage.run(client, "COMMIT")
            assert client.send(read, FLUSH).answer(until="C").one == client.ask(on_primary).one, read

        assert client.query(f"{SERVER_QUERY} FROM by_call").one == "standby"
        client.send(parse(f"{SERVER_QUERY} FROM by_call"), describe_statement(), FLUSH).answer(until="T")
        assert client.ask(bind(), execute(), SYNC).one == "standby"
        stage.run(client, "BEGIN")
        assert client.query(f"{SERVER_QUERY} FROM secured").one == "primary"
        assert "start time of its transaction" in explain_route(client, "SELECT CURRENT_DATE")
        assert client.query(f"{SERVER_QUERY} FROM who WHERE statement_timestamp()::text <> 'unknown'").one == "standby"


def test_a_transaction_that_may_write_can_hold_its_locks_on_the_primary(cluster):
    for client in client_per_pool_mode(cluster, load_balance_read_write_transactions="off", memory_cache_enabled="on"):
        for _ in range(5):
            stage.run(client, "TABLE t", "BEGIN", "TABLE t")
            with cluster.primary.session() as migration:
                migration.fails("55P03", "LOCK t NOWAIT; SELECT")
            assert "not READ ONLY" in explain_route(client, "TABLE t")
            stage.run(client, "COMMIT")
        for start in ((), ("BEGIN READ ONLY",), ("BEGIN", "SET TRANSACTION READ ONLY")):
            stage.run(client, *start)
            assert client.query(SERVER_QUERY).one == "standby", start
            stage.run(client, "COMMIT")
        assert client.send(parse(SERVER_QUERY), bind(), execute(), FLUSH).answer(until="C").one == "primary"
        client.ask(SYNC)


def test_reads_after_a_local_setting_are_balanced_on_request(cluster):
    settings = {"SET LOCAL statement_timeout = '9min'": ("statement_timeout", "9min"),
                "SET LOCAL work_mem = '7MB'": ("work_mem", "7MB"),
                "SET TRANSACTION ISOLATION LEVEL READ COMMITTED": ("work_mem", "4MB")}
    for choice, server in ((None, "primary"), ("on", "standby")):
        for client in client_per_pool_mode(cluster, load_balance_after_set_config=choice):
            for sql, (name, value) in [*settings.items()] * 2:
                stage.run(client, "BEGIN", sql)
                assert client.query(f"{SERVER_QUERY}, current_setting('{name}')").rows == [(server, value)], sql
                assert choice or "has changed a setting" in explain_route(client, "TABLE t")
                stage.run(client, "DELETE FROM t WHERE false", "SET LOCAL work_mem = '8MB'")
                assert "has written" in explain_route(client, "TABLE t")
                stage.run(client, "COMMIT")


@contextlib.contextmanager
def listener_and_clients(cluster, **settings):
    """Yields a listener, a reader, and two writers, of which the second bypasses pgtorii."""
    with Gate(cluster, causal_reads_timeout=10, **settings) as gate, gate.wire() as listener, gate.wire() as reader, \
            gate.wire() as writer, wire.Wire(cluster.primary.port) as direct:
        stage.run(listener, "LISTEN jobs")
        yield listener, reader, (writer, direct.log_in(user="postgres", database="postgres"))


def is_cache_hit(client, sql: str) -> bool:
    before = client.query("SHOW POOL_CACHE").rows[0][0]
    stage.run(client, sql)
    return client.query("SHOW POOL_CACHE").rows[0][0] != before


def cache_result(client, sql: str) -> None:
    harness.wait_until(lambda: is_cache_hit(client, sql), "the result is cached")


def wait_for_standby(client) -> None:
    harness.wait_until(lambda: client.query(SERVER_QUERY).one == "standby", "the standby serves reads")


def test_a_notified_row_is_readable(cluster):
    for mode, level, cache in itertools.product(MODES, ("session", "global"), ("off", "on")):
        with listener_and_clients(cluster, pool_mode=mode, causal_reads=level, memory_cache_enabled=cache) as sessions:
            listener, reader, writers = sessions
            for writer in writers:
                job = next(_numbers)
                read = f"SELECT count(*) FROM jobs WHERE i = {job}"
                wait_for_standby(listener)
                wait_for_standby(reader)
                if cache == "on":
                    cache_result(reader, read)
                with paused_replay(cluster), cluster.primary.session() as holder:
                    holder.run("SELECT pg_advisory_lock(1)")  # blocks feed() after its COMMIT
                    writer.send(wire.query(f"CALL feed({job})"))
                    listener.answer(until="A")
                    assert (reader.query(read).one, listener.query(read).one) == ("1", "1"), (mode, level, cache)
                assert writer.answer().error is None


def test_only_a_notification_from_elsewhere_invalidates_other_results(cluster):
    with stage.Memcached() as memcached:
        for store in ({}, memcached.settings):
            with listener_and_clients(cluster,
                                      **{"causal_reads": "global", "memory_cache_enabled": "on", **store}) as sessions:
                listener, reader, writers = sessions
                for writer, stays in zip(writers, (True, False), strict=True):
                    cache_result(reader, "TABLE t")
                    stage.run(writer, "NOTIFY jobs")
                    listener.answer(until="A")
                    assert is_cache_hit(reader, "TABLE t") == stays


def test_init_and_check_warn_without_hot_standby_feedback(cluster):
    def pgtorii_output(*arguments) -> str:
        done = subprocess.run([Gate.program, *arguments], capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    standby = cluster.standbys[0]
    with Gate(cluster) as gate:
        for value in ("off", "on"):
            standby.set("hot_standby_feedback", value)
            directory = harness.make_directory() / "new"
            for report in (pgtorii_output("check", "-f", gate.conf, *gate.arguments),
                           pgtorii_output("init", "--directory", directory, "--standby", f"127.0.0.1:{standby.port}",
                                          f"host=127.0.0.1 port={cluster.primary.port} user=postgres")):
                assert report.count("hot_standby_feedback is off") == (value == "off"), report
            assert "\nload_balance_driver_transactions = on" in (directory / "pgpool.conf").read_text()


def test_a_state_check_that_fails_the_transaction_reports_its_error(cluster):
    cluster.run("CREATE ROLE leaving LOGIN")
    cluster.wait_for_replay()
    with (Gate(cluster, role_check_period=0, disable_load_balance_on_write="off") as gate,
          gate.wire(user="leaving") as client):
        assert client.query("BEGIN").status == "T"
        assert client.query("SELECT run('SELECT 1')").one == "7"
        cluster.run("DROP ROLE leaving")
        answer = client.query("SELECT current_user")
        assert (answer.error["C"], answer.status) == ("42704", "E")
        assert client.query("COMMIT").tags == ["ROLLBACK"]


def test_a_state_check_that_finds_the_role_dropped_ends_the_session(cluster):
    cluster.run("CREATE ROLE dropped LOGIN")
    with (Gate(cluster, role_check_period=3600, disable_load_balance_on_write="off") as gate,
          gate.wire(user="dropped") as client):
        stage.run(client, "BEGIN", "SELECT run('SELECT 1')")
        cluster.run("DROP ROLE dropped")
        error = client.query("SELECT 1").error
        assert (error["S"], error["C"]) == ("FATAL", "57P01") and client.is_closed()
