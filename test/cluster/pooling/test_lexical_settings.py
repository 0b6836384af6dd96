"""Settings and prepared statements keep their meaning on another connection, although client_encoding,
standard_conforming_strings or backslash_quote has changed since the server first read them."""

import random

import stage as stages
import wire
from stage import ON_PRIMARY, Stage, ask, expect, outcome, play, run
from wire import SYNC, bind, execute, parse

STANDBYS = 1

ONE_CONNECTION = {"pool_mode": "transaction", "num_init_children": 1, "worker_threads": 1, "query_wait_timeout": 10}
MODES = stages.SESSIONS | {"transaction pooling": ONE_CONNECTION}
SET_UP_ON_STANDBY = {"set-up on a standby": {"load_balance_driver_transactions": "on", "causal_reads": "global"}}
LATIN1, UTF8 = "SET NAMES 'LATIN1'", "SET NAMES 'UTF8'"
NONSTANDARD = "SET standard_conforming_strings = off"


def prepare(cluster):
    stages.prepare(cluster)
    # The second name is how LATIN1 reads the bytes of the first.
    cluster.primary.run('CREATE ROLE "é" SUPERUSER; CREATE ROLE "Ã©" SUPERUSER')


def in_hex(expression: str) -> str:
    """Returns SQL whose result does not depend on the client's encoding."""
    return f"encode(convert_to({expression}, 'UTF8'), 'hex')"


READ_SETTINGS = "SELECT " + ", ".join(in_hex(f"coalesce(current_setting('{name}', true), '')") for name in (
    "search_path", "role", "app.v", "app.w", "client_encoding", "standard_conforming_strings", "backslash_quote"))
RUN_NAMED = bind(statement="s") + execute() + SYNC


def named(sql: str) -> bytes:
    return parse(sql, "s") + SYNC


def in_latin1(sql: str) -> bytes:
    return wire.message(b"Q", wire.cstr(sql.encode("latin1")))


def pipeline(*statements: str) -> bytes:
    return b"".join(parse(each) + bind() + execute() for each in statements) + SYNC


SETTINGS = {
    "a later encoding": [LATIN1, in_latin1("SET search_path = 'é'"), UTF8],
    "a later RESET": [LATIN1, in_latin1("SET app.v = 'é'"), "RESET client_encoding"],
    "the same Query": [f"{LATIN1}; SET search_path = 'é'"],
    "the same Query with a comment": ["SET /* é */ NAMES 'LATIN1'; SET app.v = 'é'", UTF8],
    "a role": [LATIN1, 'SET ROLE "é"', "SET track_counts = off", "RESET ALL"],
    "a role in the same Query": [f'{LATIN1}; SET ROLE "é"'],
    "one set_config() query": ["SELECT set_config('client_encoding', 'LATIN1', false),"
                               " set_config('app.v', 'Ã©', false)"],
    "a parameter": [named("SELECT set_config('app.v', $1, false)"), LATIN1,
                    bind("é", statement="s") + execute() + SYNC, UTF8],
    "a prepared SET": [named("SET app.v = 'é'"), LATIN1, RUN_NAMED],
    "a pipeline": [pipeline(LATIN1, "SET app.v = 'é'", UTF8)],
    "a local encoding": ["BEGIN", "SET LOCAL NAMES 'LATIN1'", "SET app.v = 'é'", "COMMIT"],
    "a failed transaction": ["BEGIN", LATIN1, "SELECT 1/0", "ROLLBACK; SET app.v = 'é'"],
    "a savepoint": ["BEGIN", LATIN1, "SAVEPOINT p", UTF8, "SELECT 1/0", "ROLLBACK TO p; SET app.v = 'é'", "COMMIT"],
    "a backslash": [rf"{NONSTANDARD}; SET search_path = 'a\\b'"],
    "a Unicode escape": [rf"{NONSTANDARD}; SET app.v = U&'\00e9'"],
    "an escaped quote": [r"SET backslash_quote = off; SET app.v = E'\''"],
}


def compare(stage: Stage, requests: list, read: stages.Request, **start_up) -> None:
    """Runs the requests, and then the read on connections that another session has used meanwhile."""
    with stage.client(**start_up) as client, stage.client(**start_up) as other, stage.direct(**start_up) as direct:
        for each in requests:
            assert (ask(client, each).error or {}).get("C") == (ask(direct, each).error or {}).get("C"), each
        for _ in range(2):
            run(other, "DEALLOCATE ALL", "SET app.v = other", "SELECT 1", ON_PRIMARY + "SELECT 1")
            for request in (read, ON_PRIMARY + read) if isinstance(read, str) else (read,):
                expect(client, request, outcome(direct, request))
        assert other.query("SHOW POOL_PINS").rows == []


def check_each(stage: Stage, cases: dict[str, list], read: stages.Request, **start_up) -> None:
    failures = []
    for name, requests in cases.items():
        try:
            compare(stage, requests, read, **start_up)
        except AssertionError as failure:
            failures.append(f"{name}: {failure}")
    assert not failures, "\n    ".join(failures)


def test_settings_keep_their_values(cluster):
    play(cluster, lambda stage: check_each(stage, SETTINGS, READ_SETTINGS), MODES | SET_UP_ON_STANDBY)


def test_settings_keep_their_values_under_startup_parameters(cluster):
    encoding = {"an encoding": [f"{UTF8}; SET app.v = 'é'"]}
    backslash = {"a backslash": ["SET standard_conforming_strings = on", r"SET app.v = 'a\\b'",
                                 "RESET standard_conforming_strings"]}

    def run_case(stage: Stage) -> None:
        check_each(stage, encoding, READ_SETTINGS, client_encoding="LATIN1")
        check_each(stage, backslash, READ_SETTINGS, options="-c standard_conforming_strings=off")

    play(cluster, run_case, MODES)


def test_a_standby_that_joins_a_transaction_reads_its_settings_alike(cluster):
    with Stage(cluster, SET_UP_ON_STANDBY["set-up on a standby"] | {"causal_reads_timeout": "60s"}) as stage:
        for sql, change in (("SET LOCAL app.v = 'é'", LATIN1), (r"SET LOCAL app.v = 'a\\b'", NONSTANDARD),
                            ("SET app.v = 'é'", "SET LOCAL NAMES 'LATIN1'")):
            client, direct = stage.client(), stage.direct()
            for each in (client, direct):
                run(each, named(sql), "BEGIN READ ONLY", change, RUN_NAMED)
            expect(client, READ_SETTINGS + ", current_setting('port')",
                   f"{outcome(direct, READ_SETTINGS)},{cluster.standbys[0].port}")


def test_the_catalog_is_read_with_the_search_path_that_the_server_has_read(cluster):
    with Stage(cluster, {}) as stage:
        stage.define('CREATE SCHEMA "é"; CREATE UNLOGGED TABLE "é".t AS SELECT 1 AS v;'
                     'CREATE SCHEMA "Ã©"; CREATE TABLE "Ã©".t AS SELECT 2 AS v')
        client = stage.client()
        run(client, f"{LATIN1}; SET search_path = 'é'")
        expect(client, "SELECT v FROM t", "1")


def test_prepared_statements_keep_their_text(cluster):
    letter, backslashes = "SELECT " + in_hex("'é'"), r"SELECT 'a\\b'"
    by_parse = {"an encoding": [named(letter), LATIN1, "SET search_path = a"],
                "a backslash": [named(backslashes), NONSTANDARD, "SET search_path = a"]}
    by_sql = {"the same Query": [f"{LATIN1}; PREPARE s AS {letter}"],
              "a new search_path": [f"PREPARE s AS {letter}", LATIN1, "SET search_path = a"]}

    def run_case(stage: Stage) -> None:
        check_each(stage, by_parse, RUN_NAMED)
        check_each(stage, by_sql, "EXECUTE s")

    play(cluster, run_case, MODES)


def test_prepared_ddl_keeps_its_text(cluster):
    with Stage(cluster, ONE_CONNECTION) as stage:
        client, other = stage.client(), stage.client()
        run(client, named('CREATE TABLE "é" ()'), LATIN1)
        run(other, "DEALLOCATE ALL")
        run(client, RUN_NAMED)
        assert stage.oracle('TABLE "é"') == ""


def test_a_prepared_vacuum_runs_after_a_change_of_encoding(cluster):
    with Stage(cluster, ONE_CONNECTION) as stage:
        client, other = stage.client(), stage.client()
        run(client, 'CREATE TABLE "ü" ()', named('VACUUM "ü"'), LATIN1)
        run(other, "DEALLOCATE ALL")
        run(client, RUN_NAMED)


def test_random_changes_of_lexical_settings(cluster):
    changes = [LATIN1, UTF8, "RESET client_encoding", "RESET ALL", "SET app.v = 'é'", "SET app.w = 'é'",
               "SET app.w = plain", "SET search_path = 'é'", 'SET ROLE "é"', "RESET ROLE", "RESET app.v /* é */",
               "SELECT set_config('app.w', 'ü', false)",
               "SET LOCAL NAMES 'LATIN1'", "SET LOCAL app.v = 'ö'"]
    rng = random.Random(1)

    def run_case(stage: Stage) -> None:
        pairs = [(stage.client(), stage.direct()) for _ in range(2)]
        for _ in range(150):
            client, direct = rng.choice(pairs)
            chosen = rng.sample(changes, 3)
            first, second, third = chosen
            requests = rng.choice((chosen, ["; ".join(chosen)], [pipeline(*chosen)], [],
                                   ["BEGIN", first, READ_SETTINGS, f"{second}; {third}", READ_SETTINGS,
                                    rng.choice(("COMMIT", "ROLLBACK"))]))
            for each in requests:
                if each == READ_SETTINGS:
                    expect(client, each, outcome(direct, each))
                else:
                    run(client, each)
                    run(direct, each)
            read = rng.choice(("", ON_PRIMARY)) + READ_SETTINGS
            expect(client, read, outcome(direct, read))

    play(cluster, run_case, MODES)
