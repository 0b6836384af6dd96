"""Dumps, restores and migrations need few state checks and catalog lookups, and skipping the others is safe."""

import re

import stage as stages
import wire
from gate import NEVER
from stage import (CACHED, CACHED_TRANSACTIONS, COUNTER_TABLE, DIRECT, READ, TRANSACTIONS, Stage, expect, play, run,
                   state_is_private, tenants_are_isolated, write_is_seen)

STANDBYS = 1
prepare = stages.prepare

TABLES = [f"CREATE TABLE IF NOT EXISTS public.d{number}(v int)" for number in range(40)]
COPIES = [f"COPY public.d{number} TO STDOUT" for number in range(len(TABLES))]
BEGIN_SNAPSHOT = ("BEGIN", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")


def ddl_trigger(action: str) -> str:
    """Returns an event trigger that runs `action` when a table for_NAME is created, with NAME in `tenant`."""
    return f"""CREATE FUNCTION acts() RETURNS event_trigger LANGUAGE plpgsql AS $$
        DECLARE tenant text := substring(current_query() FROM 'for_(\\w+)');
        BEGIN IF tenant IS NOT NULL THEN PERFORM {action}; END IF; END $$;
        CREATE EVENT TRIGGER acts ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION acts();"""


def count_server_statements(stage: Stage, requests: list[str]) -> int:
    """Sends the requests without a pause, and counts what the primary logs for their user."""
    stage.define("ALTER ROLE member SET log_statement = 'all'")
    stage.callback(stage.define, "ALTER ROLE member RESET log_statement")
    client = stage.client(user="member")
    log = stage.cluster.primary.log
    mark = log.mark()
    client.send(*map(wire.query, requests))
    assert not any(client.answer().error for _ in requests)
    return len(re.findall("LOG:  (statement|execute)", log.since(mark)))


def test_a_dump_or_restore_causes_few_internal_queries(cluster):
    def run_case(stage: Stage, requests: list[str]) -> None:
        stage.define(";".join(TABLES))
        count = count_server_statements(stage, requests)
        assert len(requests) <= count < 2 * len(requests), count

    play(cluster, run_case, CACHED_TRANSACTIONS,
         {"restore": (TABLES * 2,), "dump": ([*BEGIN_SNAPSHOT, *COPIES, "COMMIT"],)},
         limits={"ddl_pause": NEVER})


def test_a_search_path_that_ddl_has_set_stays_with_its_session(cluster):
    trigger, entering = ddl_trigger("set_config('search_path', tenant, false)"), "CREATE TABLE public.for_TENANT()"
    play(cluster, tenants_are_isolated, DIRECT | TRANSACTIONS | CACHED_TRANSACTIONS, {
        "alone": (trigger, entering),
        "in a series": (trigger, *TABLES[:20], entering, TABLES[0], "SET work_mem = '5MB'")})


def test_a_role_that_ddl_has_set_stays_with_its_session(cluster):
    play(cluster, state_is_private, DIRECT | CACHED_TRANSACTIONS, {"role": (
        ddl_trigger("set_config('role', tenant, false)"), "CREATE TABLE for_seller()", "SELECT current_user", "seller",
        "member")})


def test_other_sessions_see_each_step_of_a_migration_and_get_its_connection(cluster):
    def run_case(stage: Stage) -> None:
        writer, reader = stage.client(), stage.client()
        run(writer, *TABLES[:20])
        for step in range(3):
            run(writer, f"CREATE OR REPLACE VIEW t AS SELECT {step} AS v")
            expect(reader, READ, str(step))
            stage.warm_up(reader, READ)

    play(cluster, run_case, CACHED_TRANSACTIONS, num_init_children=1)


def test_a_function_that_ends_read_only_invalidates_results(cluster):
    """A function leaves read-only mode by RESET transaction_read_only, which PostgreSQL 16 and later refuse."""
    def run_case(stage: Stage, *writing: str) -> None:
        stage.define(COUNTER_TABLE + """CREATE FUNCTION adds() RETURNS void LANGUAGE plpgsql AS
            $$ BEGIN RESET transaction_read_only; UPDATE t SET v = v + 1; END $$""")
        reader, writer = stage.client(), stage.client()
        for _ in range(3):
            stage.warm_up(reader, READ)
            for request in (*writing, "COMMIT"):
                writer.query(request)
            expect(reader, READ, stage.oracle(READ))

    play(cluster, run_case, CACHED, variants={
        "BEGIN": ("BEGIN READ ONLY", "SELECT adds()"), "SET": (*BEGIN_SNAPSHOT, "SELECT adds()"),
        "COPY": (*BEGIN_SNAPSHOT, "COPY (SELECT adds()) TO STDOUT"),
        "set_config": (*BEGIN_SNAPSHOT, "SELECT set_config('transaction_read_only', NULL, true)",
                       "WITH u AS (UPDATE t SET v = v + 1) SELECT")})


def test_unknown_code_in_read_only_keeps_results_from_postgresql_16(cluster):
    def run_case(stage: Stage) -> None:
        stage.define(COUNTER_TABLE + """CREATE FUNCTION executes(text) RETURNS void LANGUAGE plpgsql AS
            $$ BEGIN EXECUTE $1; END $$""")
        reader, caller = stage.client(), stage.client()
        for _ in range(3):  # the first read on a new server connection is a miss
            stage.warm_up(reader, READ)
            for request in ("BEGIN READ ONLY", "SELECT executes('SELECT')", "COMMIT"):
                run(caller, request)
        assert stage.is_hit(reader, READ) == (cluster.major >= 16)

    play(cluster, run_case, CACHED, **stages.NO_CATALOG_CHECKS)


def test_a_write_invalidates_results_when_read_only_has_ended(cluster):
    function = "CREATE FUNCTION adds() RETURNS void LANGUAGE sql AS 'UPDATE t SET v = v + 1';"
    read_only = "SET TRANSACTION READ ONLY"
    starts = {"released": ("BEGIN", "SAVEPOINT s", read_only, "RELEASE s"),
              "rolled back": ("BEGIN", "SAVEPOINT s", read_only, "ROLLBACK TO s"),
              "changed": ("BEGIN", read_only, "SET TRANSACTION READ WRITE"),
              "set": ("BEGIN", read_only, "SET transaction_read_only = off"),
              "begun again": ("BEGIN", read_only, "BEGIN READ WRITE"),
              "outside a transaction": (read_only, "BEGIN")}
    play(cluster, write_is_seen, CACHED,
         variants={name: (function, *start, "SELECT adds()", "COMMIT") for name, start in starts.items()})
