"""Statements longer than analyze_bytes_max and large batches pin nothing, count as no DDL, and take bounded memory."""

import harness
import stage as stages
import wire
from gate import Gate, is_pinned
from server_cost import Meter
from stage import (CACHED, CACHED_TRANSACTIONS, COUNTER_TABLE, NO_CATALOG_CHECKS, ON_PRIMARY, READ, TRANSACTIONS,
                   UNCACHED, expect, play, run)

STANDBYS = 1
prepare = stages.prepare

LONG, LONGER, STREAMED = 70_000, 1_000_000, 6_000_000  # statement sizes in bytes; the last is forwarded in pieces
TABLES = COUNTER_TABLE + "CREATE TABLE notes (v text);"


def long_insert(size: int) -> str:
    return f"INSERT INTO notes VALUES ('{'x' * size}')"


def long_select(size: int, column: str = "v") -> str:
    return f"SELECT {column} FROM t WHERE v IN (1{',1000000' * (size // 8)})"


def test_a_long_statement_pins_nothing(cluster):
    def run_case(stage, request):
        stage.define(TABLES)
        client, other = stage.client(), stage.client()
        run(client, request)
        assert not is_pinned(client, other, ON_PRIMARY + "SELECT pg_backend_pid() + 0"), \
            other.query("SHOW POOL_PINS").rows
        expect(other, "SHOW POOL_PINS", "")
        expect(other, "SELECT count(*) FROM notes", "1")

    play(cluster, run_case, TRANSACTIONS, {
        "Parse of 70 kB": (wire.ask(long_insert(LONG)),),
        "Parse of 1 MB": (wire.ask(long_insert(LONGER)),),
        "a transaction of 70 kB": (f"BEGIN; {long_insert(LONG)}; COMMIT",),
        "a transaction of 1 MB": (f"BEGIN; {long_insert(LONGER)}; COMMIT",),
        "a transaction of 6 MB": (f"BEGIN; {long_insert(STREAMED)}; COMMIT",),
        "a Query of 6 MB": (long_insert(STREAMED),),
    }, worker_threads=1, **NO_CATALOG_CHECKS)


def test_a_long_prepared_statement_follows_its_client_to_another_connection(cluster):
    def run_case(stage, size):
        stage.define(TABLES)
        client, other = stage.client(), stage.client()
        execution = wire.bind(statement="long") + wire.execute() + wire.SYNC
        run(client, wire.parse(long_insert(size), "long") + execution)
        assert not is_pinned(client, other, ON_PRIMARY + "SELECT pg_backend_pid() + 0"), \
            other.query("SHOW POOL_PINS").rows
        run(other, "BEGIN", "UPDATE t SET v = 2")
        run(client, execution)
        expect(client, "SELECT length(v) FROM notes", f"{size},{size}")

    play(cluster, run_case, TRANSACTIONS, {"70 kB": (LONG,), "1 MB": (LONGER,)}, worker_threads=1, **NO_CATALOG_CHECKS)


def test_a_long_statement_goes_to_the_primary_and_adds_no_statement(cluster):
    def run_case(stage, request):
        stage.define(TABLES)
        meter = Meter(stage)
        client, reader = stage.client(), stage.client()
        cost = meter.steady_cost(lambda: (meter.run(client, request, READ), meter.run(reader, READ)), times=2)
        assert not cost.statements and not cost.connections, cost
        expect(client, long_select(LONG, "inet_server_port()"), str(cluster.primary.port))
        expect(client, long_select(0, "inet_server_port()"), str(cluster.standbys[0].port))

    play(cluster, run_case, UNCACHED, {"a SELECT of 70 kB": (long_select(LONG),)}, variants={
        "an INSERT of 70 kB": (long_insert(LONG),),
        "an INSERT of 1 MB": (long_insert(LONGER),),
        "Parse of 1 MB": ((long_insert(LONGER),),),
        "Parse of 70 kB": ((long_select(LONG),),)})


def test_statements_up_to_a_large_analyze_bytes_max_are_analyzed(cluster):
    def run_case(stage):
        stage.define(TABLES)
        client = stage.client()
        # With causal reads, a pgtorii that has just started uses the primary until it finds the standby current.
        harness.wait_until(lambda: stages.outcome(client, "SELECT inet_server_port()") == str(cluster.standbys[0].port),
                           "the standby serves reads")
        expect(client, long_select(LONGER, "inet_server_port()"), str(cluster.standbys[0].port))
        run(client, long_insert(0))
        stage.warm_up(client, READ)
        run(client, long_insert(LONGER), "INSERT INTO notes VALUES ('x')" + ",('xxxxx')" * (LONGER // 10))
        assert stage.is_hit(client, READ), "the cached result has ended"

    play(cluster, run_case, CACHED, analyze_bytes_max="16MB", **NO_CATALOG_CHECKS)


def test_a_streamed_statement_repeats_no_lookup(cluster):
    if cluster.major < 15:
        raise harness.NotApplicable("the statistics collector reports counters late")

    def run_case(stage):
        stage.define(TABLES)
        meter = Meter(stage)
        client, reader = stage.client(), stage.client(user="app")
        meter.run(reader, READ)
        meter.run(client, long_insert(STREAMED), "SELECT 1")
        with meter.counting() as cost:
            meter.run(reader, READ)
        assert not cost.statements, cost

    play(cluster, run_case, UNCACHED)


def test_cached_results_survive_long_statements(cluster):
    def run_case(stage, database, request):
        stage.define(TABLES)
        run(stage.direct(database="other"), stages.DROP_ALL + TABLES)
        reader, client = stage.client(), stage.client(database=database)
        run(client, long_select(0), long_insert(0))
        stages.wait_for_catalog(client)
        stage.warm_up(reader, READ)
        run(client, request)
        assert stage.is_hit(reader, READ), "the cached result has ended"

    play(cluster, run_case, CACHED, variants={
        "a SELECT of 70 kB": ("postgres", long_select(LONG)),
        "Parse of 70 kB": ("postgres", (long_select(LONG),)),
        "a SELECT of 1 MB": ("postgres", long_select(LONGER)),
        "an INSERT into another table": ("postgres", long_insert(LONG)),
        "a parameter of 6 MB": ("postgres", ("INSERT INTO notes VALUES ($1)", "x" * STREAMED)),
        "a SELECT in another database": ("other", long_select(LONG)),
        "an INSERT of 6 MB in another database": ("other", long_insert(STREAMED)),
    }, **NO_CATALOG_CHECKS)


def test_effects_at_the_end_of_a_long_statement_are_noticed(cluster):
    for size in (LONG, STREAMED):
        start = f"SELECT '{'x' * size}' IS NULL"
        play(cluster, stages.write_is_seen, CACHED_TRANSACTIONS,
             {f"a write after {size} bytes": ("", f"{start}; UPDATE t SET v = v + 1")}, **NO_CATALOG_CHECKS)
        play(cluster, stages.tenants_are_isolated, CACHED_TRANSACTIONS,
             {f"a setting after {size} bytes": ("", f"{start}, set_config('search_path', 'TENANT', false)")},
             **NO_CATALOG_CHECKS)


def test_distinct_batches_take_bounded_memory(cluster):
    def run_case(stage, statements, messages):
        def send_batches(numbers):
            for number in numbers:
                run(client, f"INSERT INTO t AS t{number} VALUES ({number});" * statements)

        stage.define(COUNTER_TABLE)
        client = stage.client()
        send_batches(range(50))
        before = stage.gate.rss()
        send_batches(range(50, messages))
        growth = stage.gate.rss() - before
        assert growth < 6 << 20, f"memory has grown by {growth >> 20} MB"

    if Gate.sanitizer:
        raise harness.NotApplicable("a sanitizer keeps freed memory")
    play(cluster, run_case, TRANSACTIONS, {"100 statements": (100, 400), "1,000 statements": (1000, 100)},
         fact_cache_size="1MB", worker_threads=1, **NO_CATALOG_CHECKS)
