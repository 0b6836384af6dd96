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
SJIS = "SET NAMES 'SJIS'"
ANALYZED = {"analyze_nonstandard_texts": "on"}
AS_BY_INIT = {"load_balance_driver_transactions": "on", "causal_reads": "global", "defer_state_check": "on",
              "user_redirect_preference_list": ".*:standby"} | ANALYZED
ALL_MODES = MODES | {f"{name} as by init": mode | AS_BY_INIT for name, mode in stages.UNCACHED.items()}


def prepare(cluster):
    stages.prepare(cluster)
    # The second name is how LATIN1 reads the bytes of the first.
    cluster.primary.run('CREATE ROLE "é" SUPERUSER; CREATE ROLE "Ã©" SUPERUSER; CREATE ROLE "表" SUPERUSER')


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


def in_sjis(sql: str) -> bytes:
    return wire.query(sql.encode("sjis"))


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
    "a letter under nonstandard strings": [NONSTANDARD, "SET search_path = 'é', public"],
    "an escape under nonstandard strings": [NONSTANDARD, r"SET app.v = 'a\\b\101'", "SET app.w = 'é'"],
    "a change that a request undoes": [pipeline(NONSTANDARD, "RESET ALL"), r"SET search_path = 'a\'"],
    "a backslash as second byte": [SJIS, in_sjis("SET app.v = '表'; SET search_path = '表' /* 表 */"), UTF8],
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
    play(cluster, lambda stage: check_each(stage, SETTINGS, READ_SETTINGS), MODES | SET_UP_ON_STANDBY, **ANALYZED)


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


def check_scripts(cluster, scripts: dict[str, list]) -> None:
    """Compares the answer to each request with that of a direct connection."""
    def answer_to(client: wire.Wire, request: stages.Request) -> tuple:
        answer = ask(client, request)
        return ([each.body for each in answer.messages if each.kind == "D"], (answer.error or {}).get("C"),
                [each["C"] for each in answer.notices])

    def run_case(stage: Stage) -> None:
        stage.define("CREATE TABLE t AS SELECT 1 AS v; CREATE FUNCTION change(name text, value text) RETURNS void"
                     " LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SET ' || name || ' = ' || value; END$$")
        failures = []
        for name, requests in scripts.items():
            with stage.client() as client, stage.direct() as direct:
                for each in requests:
                    got, wanted = answer_to(client, each), answer_to(direct, each)
                    if got != wanted:
                        failures.append(f"{name}: {stages.shown(each)}: wanted {wanted}, got {got}")
                        break
        assert not failures, "\n    ".join(failures)

    play(cluster, run_case, ALL_MODES)


HIDDEN_NONSTANDARD = "SELECT change('standard_conforming_strings', 'off')"
# In transaction pooling, this closes the statements that sessions share.
LIST_STATEMENTS = "SELECT FROM pg_prepared_statements WHERE false"


def test_prepared_statements_keep_their_text_after_unknown_code(cluster):
    backslash, letter = named(r"SELECT 'a\b'"), named("SELECT 'é'")
    check_scripts(cluster, {
        "an escape under SJIS": [backslash, SJIS, rf"{NONSTANDARD}; SELECT 'x\101'", RUN_NAMED],
        "a comment": [letter, NONSTANDARD, "SET client_encoding = LATIN1 /* é */", RUN_NAMED],
        "an unreadable text": [letter, NONSTANDARD, rf"{LATIN1}; SELECT 'it\'s'", LIST_STATEMENTS, RUN_NAMED],
        "a function": [backslash, HIDDEN_NONSTANDARD, LIST_STATEMENTS, RUN_NAMED, r"SELECT 'a\b'"],
        "a function in a transaction": [letter, "BEGIN", "SELECT change('client_encoding', 'LATIN1')",
                                        LIST_STATEMENTS, RUN_NAMED, "COMMIT", "SELECT 'é'"],
        "a function in the same request": [backslash, LIST_STATEMENTS,
                                           parse(HIDDEN_NONSTANDARD) + bind() + execute() + RUN_NAMED],
        "a Parse in the function's request": [parse(HIDDEN_NONSTANDARD) + bind() + execute() + backslash,
                                              LIST_STATEMENTS, RUN_NAMED],
        "a computed set_config()": [backslash, "SELECT set_config('standard_conforming_strings', (v = 0)::text, false)"
                                    " FROM t", LIST_STATEMENTS, RUN_NAMED],
        "a Parse after the function": [HIDDEN_NONSTANDARD, backslash, LIST_STATEMENTS, RUN_NAMED,
                                       "SELECT change('standard_conforming_strings', 'on')", LIST_STATEMENTS,
                                       RUN_NAMED],
        "a PREPARE after the function": [HIDDEN_NONSTANDARD, r"PREPARE p AS SELECT 'a\b'", "RESET ALL", "SELECT 1",
                                         "EXECUTE p", "EXECUTE p"],
    })


def test_sql_finds_prepared_statements_under_any_lexical_settings(cluster):
    prepare_p = "PREPARE p(text) AS SELECT $1"
    check_scripts(cluster, {
        sql: [change, prepare_p, in_sjis(sql) if change == SJIS else sql, "EXECUTE p('a')"]
        for change, sql in ((NONSTANDARD, "EXECUTE p('é')"), (NONSTANDARD, r"EXECUTE p('a\\b')"),
                            (NONSTANDARD, r"EXECUTE p('it\'s')"), (NONSTANDARD, "DEALLOCATE p /* é */"),
                            (NONSTANDARD, r"PREPARE p AS SELECT 'a\\b'"), (NONSTANDARD, r"PREPARE p AS SELECT 'it\'s'"),
                            (NONSTANDARD, r"DEALLOCATE p; PREPARE p(text) AS SELECT 'it\'s'"),
                            (SJIS, "EXECUTE p('表')"), (SJIS, "EXECUTE p(E'表')"))})


def test_nonstandard_texts_are_balanced_only_on_request(cluster):
    for settings, server in (({}, cluster.primary), (ANALYZED, cluster.standbys[0])):
        with Stage(cluster, settings) as stage:
            client = stage.client()
            run(client, NONSTANDARD)
            expect(client, "SELECT inet_server_port()", str(cluster.standbys[0].port))
            expect(client, "SELECT inet_server_port() WHERE 'é' <> ''", str(server.port))


def test_explain_route_under_nonstandard_strings(cluster):
    with Stage(cluster, ANALYZED) as stage:
        client = stage.client()
        run(client, NONSTANDARD, "EXPLAIN (ROUTE) SELECT 'é'", r"EXPLAIN (ROUTE) SELECT 'a\\b'")


def test_names_that_the_encoding_cannot_represent(cluster):
    rest = ["SET NAMES 'WIN1251'", "SELECT * FROM t", "BEGIN", named("SELECT 1"), RUN_NAMED, "SELECT * FROM t",
            "COMMIT", "SELECT * FROM t", ON_PRIMARY + "SELECT * FROM t",
            "BEGIN", "SELECT change('work_mem', 'DEFAULT')", "SELECT * FROM t", "COMMIT", "SELECT * FROM t"]
    check_scripts(cluster, {each: [each, *rest] for each in (
        "SET search_path = '表', public", 'SET ROLE "表"', 'SET SESSION AUTHORIZATION "表"', "SET app.v = '表'",
        "SELECT set_config('search_path', '表, public', false)")})


def test_the_cache_follows_standard_conforming_strings(cluster):
    with Stage(cluster, stages.CACHED_SESSIONS["session pooling with cache"] | ANALYZED) as stage:
        read = r"SELECT 'a\\b'"
        standard, other = stage.client(), stage.client()
        run(other, NONSTANDARD, "SET escape_string_warning = off")  # a result with a warning is not cached
        stage.warm_up(standard, read)
        stage.warm_up(other, read)
        expect(standard, read, r"a\\b")
        expect(other, read, r"a\b")
        for _ in range(stages.READ_COUNT):
            assert not stage.is_hit(other, r"SELECT timestamptz 'n\157w'")


def test_no_statement_hides_in_a_string(cluster):
    """If a server runs the SET of a generated text, pgtorii must have seen it, or have pinned the session."""
    pieces = [b"'", b"'", b"\\", b"\\'", b"\x95", b"\x95\x5c", b"\xb1", b"\x81\x5f", b"\xa5\x5c",
              b"\x81\x30\x81\x30", b"a"]
    rng = random.Random(1)
    with Stage(cluster, ONE_CONNECTION | ANALYZED) as stage:
        set_count = 0
        for encoding in ("UTF8", "SJIS", "SHIFT_JIS_2004", "BIG5", "GBK", "GB18030"):
            for strings in ("off",) if encoding == "UTF8" else ("on", "off"):
                start_up = {"client_encoding": encoding, "options": f"-c standard_conforming_strings={strings}"}
                with stage.client(**start_up) as client, stage.direct(**start_up) as direct:
                    for _ in range(150):
                        text = (b"SELECT " + rng.choice((b"'", b"E'")) + b"".join(rng.choices(pieces, k=2))
                                + rng.choice((b"'; SET work_mem = 77; --'", b"' --'; SET work_mem = 77")))
                        if ask(direct, wire.query(text)).error or outcome(direct, "SHOW work_mem") != "77kB":
                            continue
                        set_count += 1
                        run(direct, "RESET work_mem")
                        run(client, wire.query(text))
                        for read in ("SHOW work_mem", ON_PRIMARY + "SHOW work_mem"):
                            expect(client, read, "77kB", repr(text))
                        run(client, "DISCARD ALL")
        assert set_count > 100


def test_no_call_hides_behind_a_change_in_the_same_request(cluster):
    def without_sync(*statements: str) -> bytes:
        return b"".join(parse(each) + bind() + execute() for each in statements)

    call = ", set_config('work_mem', '77', false)"
    check_scripts(cluster, {name: [request, "SHOW work_mem", ON_PRIMARY + "SHOW work_mem", "SHOW work_mem"]
                            for name, request in {
        "a Parse": without_sync(NONSTANDARD, r"SELECT 'a\' --'" + call) + SYNC,
        "a Query": without_sync(NONSTANDARD) + wire.query(r"SELECT 'a\' --'; SET work_mem = 77"),
        "set_config()": without_sync("SELECT set_config('standard_conforming_strings', 'no', true)",
                                     r"SELECT 'a\' --'" + call) + SYNC,
        "an encoding": without_sync(SJIS) + in_sjis("SELECT E'表'; SET work_mem = 77 --'"),
    }.items()})


def unsynced(*statements: str) -> bytes:
    return b"".join(parse(each) + bind() + execute() for each in statements)


HIDDEN_STANDARD = "SELECT change('standard_conforming_strings', 'on')"
HIDDEN_LATIN1, HIDDEN_UTF8 = (f"SELECT change('client_encoding', '{each}')" for each in ("LATIN1", "UTF8"))
# It changes nothing, but that is not known before the session state check.
UNKNOWN_CODE = "SELECT change('work_mem', 'DEFAULT')"
# If one statement has a shared name, a list prepares all again, to keep their order.
RUN_AGAIN = [parse("SELECT 1", "shared") + SYNC, LIST_STATEMENTS, RUN_NAMED, "SELECT 1", RUN_NAMED]


def test_a_parse_after_an_execute_keeps_its_text(cluster):
    scripts = {}
    for text, there, back in ((r"SELECT 'a\b'", HIDDEN_NONSTANDARD, HIDDEN_STANDARD),
                              ("SELECT " + in_hex("'é'"), HIDDEN_LATIN1, HIDDEN_UTF8)):
        statement = parse(text, "s")
        scripts |= {f"{name}, {text}": requests + RUN_AGAIN for name, requests in {
            "an earlier request": [there, unsynced("BEGIN") + statement + SYNC, "COMMIT", back],
            "the same request": [unsynced(there) + statement + SYNC, back],
            "after a Flush": [unsynced(there) + wire.FLUSH + statement + SYNC, back],
            "a change that is never reported": [unsynced(there) + statement + unsynced(back) + SYNC],
            "a later change": [unsynced("SELECT 1") + statement + SYNC, there],
            "a later change in the request": [unsynced(UNKNOWN_CODE) + statement + unsynced(there) + SYNC],
            "a change back in the request": [there, unsynced(back) + statement + SYNC, there],
            "a rollback": ["BEGIN", there, unsynced("ROLLBACK") + statement + SYNC, there],
            "after DDL": [unsynced("BEGIN", there, "COMMIT", "DROP TABLE IF EXISTS u") + statement + SYNC, back],
            "a list in the request": [parse("SELECT 1", "o") + SYNC, unsynced(there) + statement
                                      + unsynced(back, LIST_STATEMENTS) + RUN_NAMED],
        }.items()}
    check_scripts(cluster, scripts)


def test_unknown_code_overrides_a_set_for_a_prepared_statement(cluster):
    overridden = ["BEGIN", NONSTANDARD, HIDDEN_STANDARD]
    check_scripts(cluster, {
        "a Parse": [*overridden, named(r"SELECT 'a\b'"), "COMMIT", HIDDEN_NONSTANDARD, *RUN_AGAIN],
        "a PREPARE": [*overridden, r"PREPARE s AS SELECT 'a\b'", "ROLLBACK", "SELECT 1", *RUN_AGAIN],
        "no report": [pipeline(NONSTANDARD, HIDDEN_STANDARD), named(r"SELECT 'a\b'"), *RUN_AGAIN],
    })


def test_no_client_gets_a_statement_that_was_read_under_hidden_settings(cluster):
    def run_case(stage: Stage, sql: str, is_replayed: bool, before: list, prefix: bytes) -> None:
        stage.define("CREATE FUNCTION strings(value text) RETURNS void LANGUAGE plpgsql"
                     " AS $$BEGIN PERFORM set_config('standard_conforming_strings', value, true); END$$;"
                     " CREATE FUNCTION folded() RETURNS int IMMUTABLE LANGUAGE plpgsql"
                     " AS $$BEGIN PERFORM strings('off'); RETURN 1; END$$")
        client, other = stage.client(), stage.client()
        run(client, "SELECT strings('on')")
        run(other, named(sql))
        if is_replayed:
            run(client, named(sql), LIST_STATEMENTS)
        run(client, "BEGIN", *before, prefix + (RUN_NAMED if is_replayed else named(sql)), "ROLLBACK")
        assert (outcome(other, RUN_NAMED) or outcome(other, "SHOW app.v")) == r"a\b", "the other client has misread"

    hide = "SELECT strings('off')"
    one = ONE_CONNECTION | {"load_balance_mode": "off"}
    play(cluster, run_case, {policy: one | {"pin_unknown_functions": policy} for policy in ("audit", "trust")}, {
        f"{'a replay' if is_replayed else 'a Parse'} of {sql} {when}": (sql, is_replayed, *requests)
        for sql in (r"SELECT 'a\b'", r"SET app.v = 'a\b'")
        for is_replayed in (False, True)
        for when, requests in {"in the same request": ([], unsynced(hide)), "in the next one": ([hide], b""),
                               "after an Execute": ([hide], unsynced("SELECT 1")),
                               "after a Bind": ([], parse("SELECT folded()") + bind())}.items()})


def test_statements_do_not_notice_that_lexical_settings_are_read(cluster):
    check_scripts(cluster, {request: [HIDDEN_NONSTANDARD, pipeline(*request.split("; "))] for request in (
        "BEGIN; SET TRANSACTION ISOLATION LEVEL REPEATABLE READ /* é */; COMMIT",
        "BEGIN; COMMIT; VACUUM t /* é */", "BEGIN; COMMIT; SET LOCAL app.v = 'é'", "VACUUM t; VACUUM t /* é */",
        "BEGIN; COMMIT AND CHAIN; SELECT 'é'; SAVEPOINT p; COMMIT", "SELECT 1; VACUUM t /* é */")})


def test_a_parse_follows_the_end_of_a_local_setting(cluster):
    check_scripts(cluster, {"COMMIT": [
        "BEGIN", UNKNOWN_CODE, "SET LOCAL standard_conforming_strings = off",
        unsynced("COMMIT") + wire.FLUSH + named(r"SELECT 'a\b'"), *RUN_AGAIN]})


def test_a_replayed_set_takes_no_snapshot(cluster):
    check_scripts(cluster, {"SET LOCAL": [
        named("SET LOCAL application_name = 'José'"), "SELECT change('work_mem', '77')", LIST_STATEMENTS,
        unsynced("BEGIN") + bind(statement="s") + execute()
        + pipeline("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"), "SHOW transaction_isolation", "COMMIT"]})


def test_the_cache_follows_the_default_of_standard_conforming_strings(cluster):
    read = r"SELECT 'a\\b'"
    settings = stages.CACHED_SESSIONS["session pooling with cache"] | {"load_balance_mode": "off"}
    with Stage(cluster, settings | ANALYZED | stages.NO_CATALOG_CHECKS) as stage:
        client = stage.client()
        stage.warm_up(client, read)
        stage.callback(cluster.primary.set, "standard_conforming_strings", "on")
        cluster.primary.set("standard_conforming_strings", "off")
        expect(client, "SHOW standard_conforming_strings", "off")
        expect(client, read, r"a\b")


def test_a_lookup_restores_no_search_path_that_the_encoding_cannot_represent(cluster):
    with Stage(cluster, ONE_CONNECTION | {"load_balance_mode": "off"}) as stage:
        stage.define("CREATE TABLE one (i int); CREATE TABLE two (i int)")
        client, mark = stage.client(), cluster.primary.log.mark()
        run(client, 'SET search_path = "表", public', LATIN1, "INSERT INTO one VALUES (1)", "TABLE two")
        run(stage.client(), "INSERT INTO two VALUES (1)")
        assert "has no equivalent" not in cluster.primary.log.since(mark)
