"""Syntax that PostgreSQL 13 accepts, but that a newer parser rejects or reads differently. Runs on version 13."""

import harness
import postgres_versions
import stage as stages
from stage import (CACHED, COUNTER_TABLE, DIRECT, READ_COUNT, TRANSACTIONS, UNCACHED, Stage, expect, play,
                   read_is_fresh, reads, run, state_is_private, write_is_seen)

prepare = stages.prepare


def make_cluster() -> harness.Cluster:
    return postgres_versions.cluster(13, 1)


# Older grammar -------------------------------------------------------------------------------------------------------

def test_a_keyword_may_follow_a_number_in_a_read(cluster):
    play(cluster, read_is_fresh, CACHED, {
        "FROM": ("", "SELECT v*100from t"),
    }, variants={
        "by the extended protocol": ("", ("SELECT v*100from t",)),
        "in a subquery": ("", "SELECT (SELECT v*100from t)"),
    })


def test_a_keyword_may_follow_a_number_in_other_statements(cluster):
    play(cluster, write_is_seen, CACHED, {"UPDATE": ("", "UPDATE t SET v = v + 1where true")})
    play(cluster, state_is_private, DIRECT | TRANSACTIONS, {
        "INTO": ("", "SELECT 4into TEMP tt", "SELECT * FROM tt", "4", "42P01"),
    })


def test_postfix_operators_cause_no_stale_rows_or_leaked_state(cluster):
    play(cluster, read_is_fresh, CACHED, {"a read": ("", "SELECT (v + 1) ! FROM t")})
    play(cluster, state_is_private, DIRECT | TRANSACTIONS, {
        "a role": ("", "SELECT set_config('role', 'seller', false), 3 !", "SELECT current_user", "seller", "member"),
    })


# Names that have become keywords -------------------------------------------------------------------------------------

# For each function name: its parameter types, and the arguments of a call.
KEYWORD_FUNCTIONS = {
    "json_value": ("text, text", "'a', 'b'"),
    "json_query": ("text, text", "'a', 'b'"),
    "json_exists": ("text, text", "'a', 'b'"),
    "json_array": ("int", "1"),
    "json_object": ("int", "1"),
    "json_arrayagg": ("int", "1"),
    "json_scalar": ("int", "1"),
    "json_serialize": ("int", "1"),
    "merge_action": ("", ""),
}


def test_reading_functions_named_like_new_keywords_return_no_stale_rows(cluster):
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE + "".join(f"CREATE FUNCTION {name}({types}) RETURNS int LANGUAGE sql STABLE AS "
                                             "'SELECT v FROM t';" for name, (types, _) in KEYWORD_FUNCTIONS.items()))
        reader, writer = stage.client(), stage.client()
        for name, (_, values) in KEYWORD_FUNCTIONS.items():
            sql = f"SELECT {name}({values})"
            reads(reader, sql, stage.oracle(sql))
            run(writer, "UPDATE t SET v = v + 1")
            expect(reader, sql, stage.oracle(sql))

    play(cluster, run_case, CACHED)


def test_writing_functions_named_like_new_keywords_invalidate_results(cluster):
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE + "".join(f"CREATE FUNCTION {name}({types}) RETURNS int LANGUAGE sql AS "
                                             "'UPDATE t SET v = v + 1 RETURNING v';"
                                             for name, (types, _) in KEYWORD_FUNCTIONS.items()))
        reader, writer = stage.client(), stage.client()
        for name, (_, values) in KEYWORD_FUNCTIONS.items():
            stages.check_freshness(stage, reader, writer, stages.READ, [f"SELECT {name}({values})"])

    play(cluster, run_case, CACHED)


def test_a_table_or_a_column_may_be_named_system_user(cluster):
    play(cluster, read_is_fresh, CACHED, variants={
        "a view": ("CREATE VIEW system_user AS SELECT v FROM t", "SELECT * FROM system_user"),
        "a column": ("CREATE VIEW w AS SELECT v AS system_user FROM t", "SELECT system_user FROM w"),
    })

    def run_table_case(stage: Stage, kind: str):
        stage.define(f"{COUNTER_TABLE} CREATE {kind} system_user AS SELECT 1 AS v")
        stages.check_freshness(stage, stage.client(), stage.client(), "SELECT * FROM system_user",
                               ["UPDATE system_user SET v = v + 1"], is_cached=False)

    play(cluster, run_table_case, stages.SESSIONS | CACHED,
         {"a table": ("TABLE",), "an unlogged table": ("UNLOGGED TABLE",)})


def test_an_unlogged_table_named_system_user_is_not_cached(cluster):
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE + "CREATE UNLOGGED TABLE system_user AS SELECT 1 AS v")
        client = stage.client()
        stage.warm_up(client, stages.READ)
        assert not any(stage.is_hit(client, "SELECT * FROM system_user") for _ in range(2 * READ_COUNT))

    play(cluster, run_case, CACHED)


# ParameterStatus, which version 13 sends before CommandComplete ------------------------------------------------------

def test_a_reset_reports_the_clients_own_application_name(cluster):
    def run_case(stage: Stage):
        opener = stage.client(application_name="opener")
        run(opener, "SELECT 1", stages.ON_PRIMARY + "SELECT 1")
        opener.close()
        client = stage.client(application_name="own")
        wrong = []
        for request in ("RESET ALL", "RESET application_name", "DISCARD ALL", "SET application_name TO DEFAULT",
                        ("RESET ALL",), "SELECT 1; RESET ALL"):
            for before in ("SELECT 1", "SET application_name = 'changed'"):
                run(client, before, request)
                if client.parameters["application_name"] != "own":
                    wrong.append(f"{before}, {request}: {client.parameters['application_name']}")
                expect(client, "SHOW application_name", "own")
        assert not wrong, wrong

    play(cluster, run_case, DIRECT | UNCACHED, num_init_children=1, max_pool=1)
