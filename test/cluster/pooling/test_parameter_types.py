"""A prepared statement keeps the parameter types of its Parse, on every connection and after any ALTER TABLE."""

import struct

import stage as stages
import wire
from stage import CACHED_TRANSACTIONS, DIRECT, ON_PRIMARY, SESSIONS, TRANSACTIONS, Stage, ask, expect, play, reads, run

STANDBYS = 1
prepare = stages.prepare

INSERT = "INSERT INTO p VALUES ($1)"
BINARY_VALUES = {"int": struct.pack("!i", 1999), "real": struct.pack("!f", 1999), "bigint": struct.pack("!q", 1999)}
ONE_CONNECTION = {"one connection": {"pool_mode": "transaction", "num_init_children": 1, "worker_threads": 1}}


def parse_describe(sql: str, name: str) -> bytes:
    return wire.parse(sql, name) + wire.describe_statement(name) + wire.SYNC


def bind_execute(name: str, *values: bytes | str) -> bytes:
    return wire.bind(*values, statement=name) + wire.execute() + wire.SYNC


def test_preparing_again_keeps_the_parameter_types(cluster):
    def run_case(stage: Stage, name: str, preparation: bytes, old: str = "int", new: str = "real") -> None:
        stage.define(f"CREATE TABLE p (v {old})")
        client, other = stage.client(), stage.client()
        run(client, preparation)
        run(other, f"ALTER TABLE p ALTER v TYPE {new}", "TRUNCATE p", "DEALLOCATE ALL")
        run(client, bind_execute(name, BINARY_VALUES[old]))
        assert stage.oracle("TABLE p") == "1999"

    play(cluster, run_case, DIRECT | ONE_CONNECTION, {
        "described": ("s", parse_describe(INSERT, "s")),
        "a wider type": ("s", parse_describe(INSERT, "s"), "int", "bigint"),
        "eight bytes": ("s", parse_describe(INSERT, "s"), "bigint", "float8"),
        "not described": ("s", wire.parse(INSERT, "s") + wire.SYNC),
        "declared as unspecified": ("s", wire.parse(INSERT, "s", (0,)) + wire.SYNC),
        "declared as unknown": ("s", wire.parse(INSERT, "s", (705,)) + wire.SYNC),
        "executed at once": ("s", wire.parse(INSERT, "s") + bind_execute("s", "1")),
        "with a result": ("s", parse_describe(INSERT + " RETURNING 1", "s")),
        "after a Flush": ("s", wire.parse("DELETE FROM p") + wire.FLUSH + wire.parse(INSERT, "s") + wire.SYNC),
        "unnamed": ("", parse_describe(INSERT, "")),
        "unnamed and not described": ("", wire.parse(INSERT) + wire.SYNC),
        "unnamed and executed at once": ("", wire.parse(INSERT) + bind_execute("", BINARY_VALUES["int"])),
        "PREPARE": ("s", f"PREPARE s AS {INSERT}"),
        "PREPARE with a result": ("s", f"PREPARE s AS {INSERT} RETURNING 1"),
        "PREPARE with the type": ("s", f"PREPARE s (int) AS {INSERT}"),
        "PREPARE with the type unknown": ("s", f"PREPARE s (unknown) AS {INSERT}"),
        "PREPARE by the extended protocol": ("s", (f"PREPARE s AS {INSERT}",)),
        "PREPARE among other statements": ("as", f'BEGIN; PREPARE t AS {INSERT}; PREPARE "as" AS {INSERT}; ROLLBACK'),
    })


def test_a_client_does_not_notice_how_the_types_of_prepare_are_learned(cluster):
    def run_case(stage: Stage) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v; CREATE TABLE dropped (v int)")
        client, other = stage.client(), stage.client()
        run(client, "BEGIN", "PREPARE s AS SELECT count(*) FROM p WHERE v = $1", "TRUNCATE dropped",
            "PREPARE gone AS SELECT v FROM dropped WHERE v = $1", "DROP TABLE dropped",
            "PREPARE t AS SELECT $1::int", "DEALLOCATE t", "COMMIT")
        assert ask(client, "SELECT 1").kinds == "TDCZ"
        run(other, "ALTER TABLE p ALTER v TYPE real", "DEALLOCATE ALL")
        expect(client, "EXECUTE s (1999)", "1")
        expect(client, bind_execute("s", BINARY_VALUES["int"]), "1")
        run(other, "DEALLOCATE ALL")
        expect(client, "EXECUTE s (1999)", "1")
        expect(client, "EXECUTE gone (1)", "42P01")

    play(cluster, run_case, DIRECT | SESSIONS | TRANSACTIONS | ONE_CONNECTION)


def test_equal_texts_with_different_types_stay_apart(cluster):
    def run_case(stage: Stage, name: str) -> None:
        stage.define("CREATE TABLE p (v int)")
        old, new = stage.client(), stage.client()
        for client in (old, new):
            run(client, parse_describe(INSERT, name), bind_execute(name, BINARY_VALUES["int"]))
        stage.define("ALTER TABLE p ALTER v TYPE real")  # on a direct connection, unnoticed by pgtorii
        run(new, wire.close_statement(name) + parse_describe(INSERT, name))
        for _ in range(2):
            run(old, bind_execute(name, BINARY_VALUES["int"]))
            run(new, bind_execute(name, BINARY_VALUES["real"]))
        assert stage.oracle("SELECT v, count(*) FROM p GROUP BY v") == "1999,6"

    play(cluster, run_case, DIRECT | ONE_CONNECTION, {"named": ("s",), "unnamed": ("",)}, catalog_check_interval="1h")


def test_the_types_follow_a_statement_to_another_server(cluster):
    def run_case(stage: Stage) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        client = stage.client()
        run(client, parse_describe("SELECT count(*) FROM p WHERE v = $1", "s"), "BEGIN",
            "ALTER TABLE p ALTER v TYPE real")
        expect(client, bind_execute("s", BINARY_VALUES["int"]), "1")
        run(client, "COMMIT")
        expect(client, bind_execute("s", BINARY_VALUES["int"]), "1")

    play(cluster, run_case, DIRECT | SESSIONS | TRANSACTIONS)


def test_a_binary_value_after_a_replay_for_text_has_the_original_type(cluster):
    insert = "INSERT INTO p VALUES ($1, $2)"

    def run_case(stage: Stage, padding: str, preparation: bytes | str = wire.parse(insert, "s") + wire.SYNC) -> None:
        stage.define("CREATE TABLE p (v int, t text)")
        client, other = stage.client(), stage.client()
        run(client, preparation)
        run(other, "ALTER TABLE p ALTER v TYPE real", "DEALLOCATE ALL")
        run(client, bind_execute("s", "1999", ""), bind_execute("s", BINARY_VALUES["int"], padding))
        assert stage.oracle("SELECT v, count(*) FROM p GROUP BY v") == "1999,2"

    play(cluster, run_case, DIRECT | ONE_CONNECTION,
         {"buffered": ("",), "streamed": ("x" * 2_000_000,), "PREPARE": ("", f"PREPARE s AS {insert}")})


def test_text_values_do_not_keep_the_types_of_a_lagging_standby(cluster):
    def run_case(stage: Stage) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        client, standby = stage.client(), cluster.standbys[0]
        standby.pause_replay()
        try:
            run(stage.client(), "SET synchronous_commit = local", "ALTER TABLE p ALTER v TYPE text")
            read = bind_execute("s", "1999")
            expect(client, wire.parse("SELECT inet_server_port() FROM p WHERE v = $1", "s") + read, str(standby.port))
            run(client, "BEGIN", "INSERT INTO p VALUES ('x')")
            expect(client, read, str(cluster.primary.port))
        finally:
            standby.run("SELECT pg_wal_replay_resume()")

    play(cluster, run_case, SESSIONS | TRANSACTIONS, causal_reads="off")


def test_the_cache_distinguishes_equal_bytes_of_different_types(cluster):
    def run_case(stage: Stage, describing: bytes) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        old, new = stage.client(), stage.client()
        read = bind_execute("s", BINARY_VALUES["int"])
        first = wire.parse("SELECT count(*) FROM p WHERE v = $1", "s") + describing + read
        for _ in range(stages.READ_COUNT):
            run(stage.client(), first)
        expect(old, first, "1")
        run(new, "ALTER TABLE p ALTER v TYPE real")
        expect(new, first, "0")
        stage.warm_up(new, read)
        reads(old, read, "1")
        reads(new, read, "0")

    play(cluster, run_case, DIRECT | CACHED_TRANSACTIONS,
         {"described": (wire.describe_statement("s"),), "not described": (b"",)})


def test_a_parse_that_the_cache_has_answered_keeps_the_types(cluster):
    def run_case(stage: Stage, describing: bytes, replies: str) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        client, other = stage.client(), stage.client()
        read = wire.bind(BINARY_VALUES["int"]) + describing + wire.execute() + wire.SYNC
        first = wire.parse("SELECT count(*) FROM p WHERE v = $1") + read
        stage.warm_up(client, first)
        assert ask(client, first).kinds == replies
        run(other, "ALTER TABLE p ALTER v TYPE real")
        expect(client, read, "1")

    play(cluster, run_case, DIRECT | CACHED_TRANSACTIONS,
         {"portal described": (wire.describe_portal(), "12TDCZ"), "not described": (b"", "12DCZ")})


def test_thousands_of_parameters_keep_their_types(cluster):
    def run_case(stage: Stage, count: int) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        client, other = stage.client(), stage.client()
        parameters = ",".join(f"${number}" for number in range(1, count + 1))
        preparation = wire.parse(f"{ON_PRIMARY}SELECT count(*) FROM p WHERE v IN ({parameters})", "s")
        assert ask(client, preparation + wire.SYNC).kinds == "1Z"
        run(other, "ALTER TABLE p ALTER v TYPE real", "DEALLOCATE ALL")
        expect(client, bind_execute("s", *[BINARY_VALUES["int"]] * count), "1")

    play(cluster, run_case, DIRECT | TRANSACTIONS, {"buffered": (3000,), "streamed": (9000,)}, worker_threads=1)


def test_a_statement_whose_table_is_gone_fails_at_its_place_in_a_batch(cluster):
    def run_case(stage: Stage, earlier: str, tags: list[str], sqlstate: str) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v; CREATE TABLE q (v int)")
        client, other = stage.client(), stage.client()
        run(client, parse_describe("SELECT v FROM p", "s"), bind_execute("s"))
        run(other, "DROP TABLE p", "DEALLOCATE ALL")
        batch = b"".join(wire.parse(each) + wire.bind() + wire.execute() for each in earlier.split("; "))
        answer = client.ask(batch + bind_execute("s"))
        assert (answer.tags, answer.error["C"]) == (tags, sqlstate), (answer.tags, answer.error)
        assert stage.oracle("SELECT count(*) FROM q") == str(tags.count("COMMIT"))

    play(cluster, run_case, DIRECT | ONE_CONNECTION | SESSIONS, {
        "after a read": ("TABLE q", ["SELECT 0"], "42P01"),
        "after a commit": ("BEGIN; INSERT INTO q VALUES (1); COMMIT", ["BEGIN", "INSERT 0 1", "COMMIT"], "42P01"),
        "with a new result type": ("CREATE TABLE p AS SELECT real '1' AS v", ["SELECT 1"], "0A000")})


def test_verifying_a_result_type_takes_no_early_snapshot(cluster):
    def prepared_elsewhere(stage: Stage) -> tuple[wire.Wire, wire.Wire]:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        client, other = stage.client(), stage.client()
        run(client, parse_describe("SELECT v FROM p", "s"))
        run(other, "DEALLOCATE ALL")
        return client, other

    def before_statement(sql: str) -> bytes:
        return wire.parse(sql) + wire.bind() + wire.execute() + bind_execute("s")

    def run_case(stage: Stage, sql: str) -> None:
        client, _ = prepared_elsewhere(stage)
        run(client, "BEGIN")
        answer = client.ask(before_statement(sql))
        assert (answer.error, answer.rows, answer.kinds.count("Z")) == (None, [("1999",)], 1), answer.error
        expect(client, "SHOW transaction_isolation", "serializable")

    def run_lock(stage: Stage) -> None:
        client, _ = prepared_elsewhere(stage)
        stage.define("CREATE TABLE guard ()")
        run(client, "BEGIN ISOLATION LEVEL REPEATABLE READ")
        with stage.direct() as writer:
            run(writer, "BEGIN", "LOCK guard", "UPDATE p SET v = 2000")
            client.send(before_statement("LOCK guard"))
            cluster.primary.wait_for_backends("wait_event_type = 'Lock'", 1)
            run(writer, "COMMIT")
        assert client.answer().rows == [("2000",)]

    modes = DIRECT | ONE_CONNECTION | SESSIONS
    play(cluster, run_case, modes, {"command": ("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",),
                                    "parameter": ("SET transaction_isolation = serializable",)})
    play(cluster, run_lock, modes)


def test_execute_among_other_statements_fails_with_the_error_of_its_statement(cluster):
    def run_case(stage: Stage, before: str, tags: list[str]) -> None:
        stage.define("""CREATE TABLE "p'$$" AS SELECT 1999 AS v; CREATE TABLE q (v int)""")
        client, other = stage.client(), stage.client()
        run(client, """PREPARE s(int) AS SELECT v + $1 FROM "p'$$" """)
        run(other, """ALTER TABLE "p'$$" RENAME TO r""", "DEALLOCATE ALL", "PREPARE s AS SELECT 1", "EXECUTE s")
        answer = client.query(f"{before} EXECUTE s(1); SELECT 1")
        assert (answer.tags, answer.error["C"]) == (tags, "42P01"), (answer.tags, answer.error)
        assert answer.error["M"] == """relation "p'$$" does not exist"""
        run(client, "ROLLBACK")
        run(other, """ALTER TABLE r RENAME TO "p'$$" """)
        expect(client, "EXECUTE s(1)", "2000")

    play(cluster, run_case, DIRECT | ONE_CONNECTION, {
        "first": ("", []), "after a write": ("BEGIN; DELETE FROM q;", ["BEGIN", "DELETE 0"])})


def test_a_changed_result_type_is_reported_on_the_second_server(cluster):
    def run_case(stage: Stage, *describing: bytes) -> None:
        stage.define("CREATE TABLE p AS SELECT 1999 AS v")
        client = stage.client()
        run(client, *describing, bind_execute("s"), "ALTER TABLE p ALTER v TYPE real")
        run(client, "BEGIN", "DELETE FROM p WHERE false")
        expect(client, bind_execute("s"), "0A000")

    portal = wire.bind(statement="s") + wire.describe_portal() + wire.execute() + wire.SYNC
    for describing in ([parse_describe("SELECT v FROM p", "s")],
                       [wire.parse("SELECT v FROM p", "s") + wire.SYNC, portal]):
        play(cluster, lambda stage, requests=describing: run_case(stage, *requests), DIRECT | SESSIONS | TRANSACTIONS)
