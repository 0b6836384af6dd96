"""Pool modes in which sessions share links: each client sees what it would see on a connection of its own."""

import itertools
import os
import random
import re
import select
import threading
from collections.abc import Iterator

import harness
import replies
import wire
from application_forms import round_trip, shown
from framings import Framing, framed
from gate import NEVER, Gate, is_pinned
from relay import Relay
from sharing_requests import Requests
from wire import FLUSH, SYNC, bind, close_statement, execute, parse, query

STANDBYS = 1
COUNT = int(os.environ.get("PGTORII_SCRIPTS", 16))  # each is played in all framings
TEST_LIMIT = 180 + len(Framing) * COUNT  # seconds
FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
ONE_LINK = {"pool_mode": "transaction", "num_init_children": 1, "max_pool": 1}
PRIMARY_PID = "SELECT pg_backend_pid() FROM place FOR UPDATE"
HIDDEN_LASTVAL = "DO $$BEGIN EXECUTE reverse(')(lavtsal TCELES'); END$$"
Case = tuple[int, Framing]  # a seed, and the framing of its script

SETTINGS = ("work_mem", "DateStyle", "search_path", "extra_float_digits", "own.setting")
PLAIN = [
    *(f"SHOW {name}" for name in ("work_mem", "DateStyle", "search_path", "extra_float_digits")),
    "SELECT current_setting('own.setting', true) FROM place", "SELECT current_user, session_user",
    "SELECT name FROM place",
    "SELECT '02/03/2020'::date", "SELECT 1 / 0", "SELEC", "SELECT 1; SELECT 2", "SELECT name FROM place FOR UPDATE",
    "SELECT count(*) FROM nowhere", "SHOW transaction_isolation", "EXECUTE p", "EXECUTE q", "VALUES (1), (2)",
]
CHANGES = [
    "SET work_mem = '7MB'", "SET work_mem = '9MB'", "RESET work_mem", "SET DateStyle = 'German'",
    "SET DateStyle = 'SQL, DMY'",
    "RESET DateStyle", "SET search_path = two", "SET search_path = one, two", "RESET search_path",
    "SET own.setting = 'it''s'",
    "RESET own.setting", "SET ROLE weak", "RESET ROLE", "SET ROLE NONE", "SET SESSION AUTHORIZATION weak",
    "RESET SESSION AUTHORIZATION", "RESET ALL", "DISCARD ALL", "SET LOCAL work_mem = '3MB'",
    "SET LOCAL search_path = two",
    "SET work_mem = 'nonsense'", "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
    "SET default_transaction_read_only = off",
    "SELECT 'x'; SET extra_float_digits = 0", "SET extra_float_digits = 2; SELEC", "SET work_mem = '5MB'; SELECT 1/0",
    "PREPARE p AS SELECT name, '02/03/2020'::date FROM place", "PREPARE q AS SELECT 2", "DEALLOCATE p",
    "DEALLOCATE ALL",
]
FRAMES = ["BEGIN", "BEGIN", "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT a", "ROLLBACK TO a", "RELEASE a",
          "COMMIT AND CHAIN"]
NAMED = ["SELECT name FROM place", "SELECT '02/03/2020'::date, current_user", "SELECT $1::int + 1", "SELECT 1 / 0"]


def prepare(cluster):
    cluster.primary.run("CREATE SCHEMA one; CREATE SCHEMA two")
    cluster.primary.run("ALTER DATABASE postgres SET search_path TO one")
    cluster.primary.run("CREATE TABLE one.place (name text); INSERT INTO one.place VALUES ('one');"
                        "CREATE TABLE two.place (name text); INSERT INTO two.place VALUES ('two');"
                        "CREATE ROLE weak; GRANT USAGE ON SCHEMA one, two TO weak; GRANT SELECT ON one.place TO weak;"
                        "GRANT SELECT, UPDATE ON two.place TO weak; CREATE SEQUENCE one.s;"
                        "CREATE FUNCTION one.unknown() RETURNS int VOLATILE LANGUAGE sql AS 'SELECT 1';"
                        "CREATE FUNCTION one.counting() RETURNS bigint VOLATILE LANGUAGE sql AS $$ SELECT"
                        " nextval('one.s') $$")
    cluster.primary.run("CREATE DATABASE elsewhere")
    cluster.wait_for_replay()


def groups(seed: int, is_application: bool) -> list[bytes]:
    """A script: each part ends with a message that is answered by ReadyForQuery."""
    chance = random.Random(seed)
    made = []
    length = chance.randint(10, 40)
    requests = Requests(chance) if is_application else None
    while len(made) < length:
        kind = chance.random()
        if requests and chance.random() < 0.35:
            made += requests.next()
        elif kind < 0.35:
            made.append(query(chance.choice(PLAIN)))
        elif kind < 0.6:
            made.append(query(chance.choice(CHANGES)))
        elif kind < 0.75:
            made.append(query(chance.choice(FRAMES)))
        else:
            part = b""
            for _ in range(chance.randint(1, 3)):
                name = chance.choice(("", "s", "t"))
                what = chance.random()
                if what < 0.4:
                    part += (close_statement(name) if chance.random() < 0.7 else b"") + parse(chance.choice(NAMED),
                                                                                              name)
                elif what < 0.8:
                    part += bind(*chance.choice(((), ("4",))), statement=name) + execute()
                elif what < 0.9:
                    part += parse(chance.choice((*PLAIN[:8], *CHANGES, *FRAMES))) + bind() + execute()
                else:
                    part += close_statement(name)
            made.append(part + SYNC)
    return made


def answer_to(client: wire.Wire, part: bytes) -> list[wire.Message]:
    messages = round_trip(client, part).messages
    return replies.without_repeated_reports([replies.comparable(each) for each in messages],
                                            vars(client).setdefault("reported", {}))


def play(port: int, script: list[bytes]) -> list[list[wire.Message]]:
    """The answers to each part, without the notice of a long wait for a connection that another session has pinned."""
    with wire.Wire(port).log_in(user="postgres", database="postgres", application_name="sharing") as client:
        return [[each for each in answer_to(client, part) if each.kind != "N" or each.fields()["C"] != "53300"]
                for part in script]


def is_as_wanted(wanted: list[wire.Message], got: list[wire.Message], in_failed: bool) -> bool:
    """What a link does not have can't be brought into a failed transaction: it refuses all the same."""
    def without_refusals(messages: list[wire.Message]) -> Iterator[wire.Message]:
        is_failed = in_failed
        for each in messages:
            if each.kind == "Z":
                is_failed = each.body == b"E"
            if each.kind != "E" or not is_failed:
                yield each

    return list(without_refusals(wanted)) == list(without_refusals(got))


def difference(case: Case, script: list[bytes], at: int, wanted: list[wire.Message], got: list[wire.Message]) -> str:
    texts = "\n  ".join(shown(part) for part in script[:at + 1])
    return f"seed {case[0]}, {case[1]}, part {at}\n  {texts}\n  wanted {wanted}\n  got    {got}"


def check(gate: Gate, cluster, first: int, clients: int, count: int):
    wrong = []

    def one(number: int):
        start = first + number * 100_000
        for seed, framing in itertools.product(range(start, start + count), Framing):
            script = framed(groups(seed, is_application=seed % 3 == 0), framing, seed)
            wanted, got = play(cluster.primary.port, script), play(gate.port, script)
            is_failed = False
            for at, (left, right) in enumerate(zip(wanted, got, strict=True)):
                if not is_as_wanted(left, right, is_failed):
                    wrong.append(difference((seed, framing), script, at, left, right))
                    return
                is_failed = left[-1].body == b"E"

    harness.run_in_parallel(*(lambda number=number: one(number) for number in range(clients)))
    assert not wrong, "\n" + "\n".join(wrong[:3])


def links(cluster, server) -> int:
    return server.one("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'sharing'")


def test_random_sessions_over_one_link(cluster):
    """A client in a transaction has the link; the others wait for it."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        check(gate, cluster, FIRST_SEED, clients=3, count=COUNT // (4 if Gate.sanitizer else 1))
        assert links(cluster, cluster.primary) <= 3  # two of them look-ups'


def test_a_name_that_the_server_has_never_heard(cluster):
    """A unit that fails before it gets to a SET: the link's next session may have that setting."""
    setting = "SELECT current_setting('own.setting', true)"
    with (Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate,
          wire.Wire(gate.port).log_in(user="postgres", database="postgres") as own,
          wire.Wire(gate.port).log_in(user="postgres", database="postgres") as other):
        own.query("RESET own.setting")
        assert own.query(setting).one == ""
        cluster.primary.terminate("SELECT pid FROM pg_stat_activity"
                                  " WHERE backend_type = 'client backend' AND pid != pg_backend_pid()")
        assert other.ask(parse("SELECT 1 / 0") + bind() + execute() + parse("SET own.setting = 'x'") + bind() +
                         execute() + SYNC).kinds.endswith("EZ")
        assert own.query(setting).one == ""


def test_a_transaction_that_begins_with_more_than_its_begin(cluster):
    """Its link can't be exchanged any more, and nor may it know a setting that another session has told."""
    setting = "SELECT current_setting('own.setting', true)"
    pid = "SELECT pg_backend_pid() + 0"
    begin, ask = (parse(sql) + bind() + execute() for sql in ("BEGIN", pid))
    again = close_statement("s") + parse(pid, "s")
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as teller:
        for first in (query(f"BEGIN; {pid}"), query(f"{pid}; BEGIN"), begin + ask + SYNC, ask + begin + SYNC):
            teller.query("SET own.setting = 'told'")
            with gate.wire() as own:
                at = own.ask(first).one
                assert own.query(f"{setting}, pg_backend_pid() FROM place").rows == [(None, at)], first
        teller.query("SET own.setting = 'told'")
        with gate.wire() as own:  # nor may it hear of others' for having told one
            own.query("BEGIN")
            own.query("SELECT set_config('own.other', '1', true)")
            assert own.query(f"{setting} FROM place").rows == [(None,)]
        show = parse("SHOW work_mem") + bind()
        for first, then in ((begin + parse(pid, "s"), again), (begin, parse(pid)),
                            (begin + show + execute(), parse(pid)), (begin + show, execute())):
            teller.query("SET own.setting = 'told'")
            with gate.wire() as own:
                own.ask(first + SYNC)
                assert own.ask(then + SYNC).error is None
                assert own.query("COMMIT").tags == ["COMMIT"] and own.query(f"{setting} FROM place").rows == [(None,)]


def tell_name(teller: wire.Wire) -> None:
    """The only link to the primary knows the name own.setting."""
    teller.query("SET own.setting = 'told'")
    teller.query(PRIMARY_PID)


def test_a_failed_transaction_shows_no_names_of_others(cluster):
    """BEGIN may take any link. A request that ends the failure and goes on, or that pins, needs another one."""
    read = "SELECT current_setting('own.setting', true) FROM place FOR SHARE"
    rollback, prepared_read = parse("ROLLBACK") + bind() + execute(), bind(statement="read") + execute()
    for weights, failing in (((1, 0), "SET work_mem = 'nonsense'"), ((0, 1), "SELECT 1 / 0")):
        with Gate(cluster, **ONE_LINK, weights=weights) as gate, gate.wire() as teller:
            for then in ([query(f"ROLLBACK; {read}")],
                         [rollback + prepared_read + SYNC],
                         [query("SELEC"), query("ROLLBACK AND CHAIN"), query(read)],
                         [query("SELECT pg_advisory_lock(1)"), query("COMMIT AND CHAIN"), query(read)],
                         [prepared_read + SYNC, query(f"ROLLBACK; {read}")]):
                with gate.wire() as own, wire.Wire(cluster.primary.port).log_in(user="postgres") as direct:
                    for client in (own, direct):
                        client.ask(parse(read, "read") + SYNC)
                    tell_name(teller)
                    for request in (query("BEGIN"), query(failing), *then, query("ROLLBACK")):
                        got, wanted = answer_to(own, request), answer_to(direct, request)
                        assert got == wanted, (weights, request, then)


def test_a_query_after_a_rollback_without_sync_executes_the_sessions_own_statement(cluster):
    rollback = parse("ROLLBACK") + bind() + execute()
    for own_statement in ("PREPARE p AS SELECT 'own'", "SELECT 1"):
        with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own, gate.wire() as other, \
                wire.Wire(cluster.primary.port).log_in(user="postgres") as direct:
            for client in (own, direct):
                client.query(own_statement)
            other.query("PREPARE p AS SELECT 'other'")
            assert other.query("EXECUTE p").one == "other"
            for request in (query("BEGIN"), query("SET work_mem = 'nonsense'"), rollback + query("EXECUTE p")):
                assert answer_to(own, request) == answer_to(direct, request), (own_statement, request)


def test_a_query_after_messages_without_sync_ends_a_failed_transaction_as_on_the_server(cluster):
    starts = (parse("ROLLBACK"), close_statement("x") + FLUSH, parse("SELECT 1"))
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own, gate.wire() as other, \
            wire.Wire(cluster.primary.port).log_in(user="postgres") as direct:
        for client, text in ((own, "own"), (direct, "own"), (other, "other")):
            client.query(f"PREPARE p AS SELECT '{text}'")
        for start, end in itertools.product(starts, ("ROLLBACK", "COMMIT", "ROLLBACK TO a")):
            assert other.query("EXECUTE p").one == "other"
            # After the failed Parse, the server skips the Query up to a Sync.
            ending = start + query(f"{end}; EXECUTE p") + (SYNC if start == starts[-1] else b"")
            for request in (query("BEGIN; SAVEPOINT a"), query("SET work_mem = 'nonsense'")):
                assert answer_to(own, request) == answer_to(direct, request)
            assert [replies.comparable(each) for each in own.ask(ending).messages] == \
                [replies.comparable(each) for each in direct.ask(ending).messages], ending
            assert answer_to(own, query("ROLLBACK")) == answer_to(direct, query("ROLLBACK"))


def test_a_request_that_ends_a_failed_transaction_reads_no_sequence_values_of_others(cluster):
    rollback, read = parse("ROLLBACK") + bind() + execute(), "SELECT lastval()"
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        for request in (query(f"ROLLBACK; {read}"), rollback + query(read),
                        rollback + parse(read) + bind() + execute() + SYNC,
                        rollback + FLUSH + parse(read) + bind() + execute() + SYNC,
                        parse("ROLLBACK") + query(f"ROLLBACK; {read}"),
                        close_statement("x") + FLUSH + query(f"COMMIT; {read}")):
            with gate.wire() as own, gate.wire() as other:
                assert not other.query("SELECT nextval('s')").error
                own.query("BEGIN")
                own.query("SET work_mem = 'nonsense'")
                assert own.ask(request).error["C"] == "55000", request


def test_no_indirect_call_reads_the_sequence_values_of_others(cluster):
    cluster.run("CREATE VIEW one.last AS SELECT lastval(); CREATE TABLE one.cur (i bigint DEFAULT currval('one.s'));"
                "CREATE FUNCTION one.last_number() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN lastval(); END'")
    rollback = parse("ROLLBACK") + bind() + execute()
    flushed = parse("SET work_mem = '5MB'") + bind() + execute() + FLUSH
    failure = (query("BEGIN"), query("SET work_mem = 'nonsense'"))
    cases = [(wire.function_call(2559),)]  # lastval()
    for sql in ("SELECT * FROM last", "INSERT INTO cur DEFAULT VALUES", "SELECT last_number()"):
        run = parse(sql) + bind() + execute() + SYNC
        cases += [(*failure, query(f"ROLLBACK; {sql}")), (*failure, rollback + run),
                  (*failure, rollback + query(sql)), (flushed + run,)]
    level = "SET TRANSACTION ISOLATION LEVEL"
    for start in (f"{level} SERIALIZABLE, READ WRITE", f"{level} REPEATABLE READ; {level} REPEATABLE READ",
                  f"SET LOCAL work_mem = '5MB'; {level} SERIALIZABLE", f"{level} READ UNCOMMITTED",
                  "SET transaction_isolation = 'read uncommitted'"):
        for sql in ("SELECT lastval()", HIDDEN_LASTVAL):
            cases.append((query("BEGIN READ WRITE"), query(f"{start}; {sql}")))
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        for requests in cases * 2:  # the second time, the catalog has been read
            with gate.wire() as own, gate.wire() as other:
                assert not other.query("SELECT nextval('s')").error
                answers = [own.ask(each) for each in requests]
                assert (answers[-1].error or {}).get("C") == "55000", requests


SNAPSHOT_FREE_STARTS = (
    "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE, DEFERRABLE", "SET transaction_deferrable = off",
    "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SHOW work_mem; SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
    "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; LOCK place", "SAVEPOINT a;; LOCK /* ; */ place -- ;\n",
    f"SET LOCAL search_path = one, \"{'é' * 30};\"; BEGIN NOT DEFERRABLE")


def test_a_query_that_begins_without_a_snapshot_is_answered_as_if_no_other_had_used_a_sequence(cluster):
    """That includes the command tags, and the positions of errors."""
    begin = parse("BEGIN READ WRITE") + bind() + execute()
    ends = (HIDDEN_LASTVAL, "SELECT lastval()", "SELECT nextval('s') > 0; SELECT lastval() > 0, nowhere",
            "SELECT nextval('s') > 0; SELECT pg_cancel_backend(1); SHOW transaction_deferrable")
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as other:
        for start, end, is_embedded in itertools.product(SNAPSHOT_FREE_STARTS, ends, (False, True)):
            text = query(f"{start}; {end}")
            requests = [begin + text] if is_embedded else [begin + SYNC, text]
            requests += [query("SELECT lastval() > 0"), query("ROLLBACK")]
            assert not other.query("SELECT nextval('s')").error
            with gate.wire() as own, wire.Wire(cluster.primary.port).log_in(user="postgres") as direct:
                got, wanted = ([answer_to(client, each) for each in requests] for client in (own, direct))
                assert got == wanted, (start, end, is_embedded)


def test_a_query_that_fails_before_its_first_snapshot_leaves_no_sequence_values_of_others(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own, gate.wire() as other:
        assert not other.query("SELECT nextval('s')").error
        own.query("BEGIN READ WRITE; SAVEPOINT a")
        assert own.query("LOCK nowhere; SELECT nextval('s')").error["C"] == "42P01"
        own.query("ROLLBACK TO a")
        assert own.query("SELECT lastval()").error["C"] == "55000"


def test_a_query_that_fails_after_a_lock_keeps_its_own_sequence_values(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own, gate.wire() as other:
        assert not other.query("SELECT nextval('s')").error
        own.query("BEGIN READ WRITE; SAVEPOINT a")
        number = own.query("LOCK place; SELECT nextval('s'); SELECT 1 / 0").rows
        own.query("ROLLBACK TO a")
        assert number and own.query("SELECT lastval()").rows == number


def test_discarding_the_sequence_values_of_others_takes_no_snapshot_before_a_lock(cluster):
    cluster.run("CREATE TABLE one.queue (i int)")
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own, gate.wire() as other, \
            cluster.primary.session() as writer:
        assert not other.query("SELECT nextval('s')").error
        writer.run("BEGIN; INSERT INTO one.queue VALUES (1)")
        own.query("BEGIN ISOLATION LEVEL REPEATABLE READ")
        own.send(query("LOCK queue; SELECT count(nextval('s')) FROM queue"))
        cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
        writer.run("COMMIT")
        assert own.answer().one == "1"


def test_a_late_isolation_level_is_refused_as_usual_beside_the_sequence_values_of_others(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        for earlier in ("SELECT name FROM place FOR UPDATE", "SAVEPOINT a"):
            with gate.wire() as own, gate.wire() as other:
                assert not other.query("SELECT nextval('s')").error
                own.query("BEGIN READ WRITE")
                own.query(earlier)
                answer = own.query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT nextval('s')")
                assert answer.error["C"] == "25001", earlier


class FailingDiscard(Relay):
    """Makes DISCARD SEQUENCES fail, as a cancel request or a timeout can."""

    def altered(self, data: bytes) -> bytes:
        return data.replace(b"DISCARD SEQUENCES", b"DISCARD ---------")


def test_unknown_code_does_not_run_unless_the_sequence_values_of_others_are_discarded(cluster):
    sql = HIDDEN_LASTVAL
    with FailingDiscard(target=cluster.primary.port) as relay, \
            Gate(cluster, **ONE_LINK, weights=(1, 0), backend_port0=relay.port) as gate:
        for requests in ([wire.function_call(2559)], [query(sql)], [parse(sql) + bind() + execute() + SYNC],
                         [query("BEGIN READ WRITE"), query(f"ROLLBACK; {sql}")],
                         [query("BEGIN READ WRITE"), query(f"SET TRANSACTION DEFERRABLE; ROLLBACK; {sql}")]):
            with gate.wire() as own, gate.wire() as other:
                other.query("BEGIN; SELECT nextval('s'); COMMIT")
                assert [own.ask(each) for each in requests][-1].error, requests
            with gate.wire() as client:
                client.query("DISCARD ALL")


def test_a_chain_keeps_the_characteristics_of_a_lost_transaction(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own:
        own.query("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY; SELECT name FROM place")
        pid = cluster.primary.one("SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction'")
        cluster.primary.run(f"SELECT pg_terminate_backend({pid})")
        harness.wait_until(lambda: not cluster.primary.one(f"SELECT count(*) FROM pg_stat_activity WHERE pid = {pid}"),
                           "the process has ended")
        assert own.query("SELECT name FROM place").error["C"] == "40001"
        assert not own.query("ROLLBACK AND CHAIN").error
        assert own.query("SHOW transaction_isolation").one == "serializable"
        assert own.query("SHOW transaction_read_only").one == "on"


def test_a_chained_transaction_keeps_its_characteristics_beside_names_of_others(cluster):
    asked = "SELECT current_setting('transaction_isolation'), current_setting('own.setting', true) FROM place"
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as teller:
        for texts in (("BEGIN ISOLATION LEVEL REPEATABLE READ", "COMMIT AND CHAIN", "SELECT 1 / 0", "COMMIT AND CHAIN"),
                      ("BEGIN ISOLATION LEVEL SERIALIZABLE", "SET work_mem = 'nonsense'", "ROLLBACK AND CHAIN"),
                      ("BEGIN", "SET transaction_isolation = 'serializable'", "COMMIT AND CHAIN"),
                      ("BEGIN", "SET default_transaction_isolation = 'serializable'", "COMMIT AND CHAIN")):
            tell_name(teller)
            with gate.wire() as own, wire.Wire(cluster.primary.port).log_in(user="postgres") as direct:
                for text in (*texts, asked, "ROLLBACK"):
                    assert answer_to(own, query(text)) == answer_to(direct, query(text)), (text, texts)


def test_a_shared_statement_is_not_read_in_the_time_zone_of_another_session(cluster):
    """A server reads a literal at Parse, and again at Bind if the table's statistics have changed since."""
    cluster.primary.run("CREATE TABLE event (at timestamptz, zone text);"
                        "INSERT INTO event VALUES ('2020-01-02 00:00+00', 'UTC'), ('2020-01-02 00:00+09', 'Tokyo');"
                        "CREATE FUNCTION travel() RETURNS text STABLE LANGUAGE plpgsql AS"
                        " $$ BEGIN RETURN set_config('TimeZone', 'Asia/Tokyo', false); END $$")
    prepare = parse("SELECT zone FROM event WHERE at = '2020-01-02 00:00'", "s") + SYNC
    run = bind(statement="s") + execute() + SYNC
    local = parse("SELECT set_config('TimeZone', $1, true)") + bind("Asia/Tokyo") + execute() + SYNC
    stories = (["SELECT travel()", prepare, run, "RESET TimeZone"],
               ["DO 'BEGIN SET TIME ZONE 9; END'", prepare, "RESET TimeZone"],
               [prepare, "BEGIN", local, "ANALYZE", run, "COMMIT"],
               [prepare, "BEGIN", "SET LOCAL TIME ZONE 'Asia/Tokyo'", "ANALYZE", run, "COMMIT"],
               [prepare, "BEGIN", "SET TIME ZONE 'Asia/Tokyo'", "ANALYZE", run, "ROLLBACK"],
               [prepare, "SET TIME ZONE 'Asia/Tokyo'", "ANALYZE", run, "RESET TimeZone"])
    found = []
    for settings in (ONE_LINK, *({"pool_mode": mode, "memory_cache_enabled": "on"}
                                 for mode in ("session", "transaction"))):
        for requests in stories:
            # Only sessions of one worker share statements.
            with (Gate(cluster, **settings, weights=(1, 0), worker_threads=1) as gate,
                  gate.wire(TimeZone="UTC") as traveller, gate.wire(TimeZone="UTC") as other):
                assert other.ask(prepare).error is None
                if settings is ONE_LINK:
                    assert other.ask(run).one == "UTC"
                for each in (*requests, run, run):  # the last two would fill a cache
                    if each == "ANALYZE":
                        cluster.primary.run("INSERT INTO event DEFAULT VALUES; ANALYZE event")
                    else:
                        assert traveller.ask(query(each) if isinstance(each, str) else each).error is None
                found.append(other.ask(run).one)
    assert set(found) == {"UTC"}, found
    cluster.primary.run("DROP TABLE event; DROP FUNCTION travel")


def test_a_pin_by_a_standby_shows_no_names_of_others(cluster):
    """The primary's link has come with the standby's and has nothing of the session, so it can be exchanged."""
    cluster.primary.run("CREATE FUNCTION port() RETURNS int STABLE LANGUAGE plpgsql AS"
                        " $$ DECLARE p int; BEGIN EXECUTE lower('SELECT inet_server_port()') INTO p; RETURN p; END $$")
    cluster.wait_for_replay()
    standby = str(cluster.servers[1].port)
    read = query("SELECT current_setting('own.setting', true) FROM place FOR UPDATE")
    for between in ([], [query("BEGIN")]):
        with Gate(cluster, **ONE_LINK, weights=(0, 1)) as gate, gate.wire() as teller, gate.wire() as own:
            assert own.query("SELECT port()").one == standby
            tell_name(teller)
            own.send(b"".join([query("SELECT port()"), *between, read]))  # no pause for an audit
            first, *_, last = (own.answer() for _ in range(2 + len(between)))
            assert (first.one, last.rows) == (standby, [(None,)]), between
    cluster.primary.run("DROP FUNCTION port")


def test_an_unknown_portal_shows_no_names_of_others(cluster):
    """A pin for its Execute would last until an audit, for which a pipeline leaves no pause."""
    read = query("SELECT current_setting('own.setting', true) FROM place")
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as teller:
        for requests in ([bind(statement="none") + execute() + SYNC],
                         [query("BEGIN"), execute("none") + SYNC, query("ROLLBACK")]):
            with gate.wire() as own:
                tell_name(teller)
                own.send(b"".join([*requests, read]))
                *_, last = (own.answer() for _ in range(len(requests) + 1))
                assert last.rows == [(None,)], requests


def test_random_sessions_over_a_link_to_each_server(cluster):
    with Gate(cluster, **ONE_LINK, load_balance_after_set_config="on") as gate:
        check(gate, cluster, 1_000_000 + FIRST_SEED, clients=3, count=COUNT // (4 if Gate.sanitizer else 1))


def test_random_sessions_over_more_links_than_needed(cluster):
    with Gate(cluster, pool_mode="transaction", statement_level_load_balance="on", weights=(1, 1)) as gate:
        check(gate, cluster, 2_000_000 + FIRST_SEED, clients=4, count=COUNT // (4 if Gate.sanitizer else 1))


class Turns:
    """Sessions that play their scripts in turn: each transaction's predecessor on its link is known."""

    def __init__(self, gate: Gate, cluster, chance: random.Random):
        self._gate = gate
        self._primary = cluster.primary
        self._chance = chance
        self._last_users: dict[str, Case] = {}  # sessions, by the process id of the link's server
        self._last: Case | None = None
        self.transactions = self.from_others = 0

    def play(self, seeds: list[int], at_once: int, is_application: bool = False) -> None:
        """Each seed's script in a session of its own for each framing; a session in a transaction goes on until that
        is over. What is left of the last one, when it is alone, is not played."""
        ahead, now = [(seed, framing) for framing in Framing for seed in seeds], {}
        while ahead or len(now) > 1:
            while ahead and len(now) < at_once:
                seed, framing = ahead.pop()
                script = framed(groups(seed, is_application), framing, seed)
                client = wire.Wire(self._gate.port).log_in(user="postgres", database="postgres",
                                                           application_name="sharing")
                now[seed, framing] = (client, script, iter(enumerate(play(self._primary.port, script))))
            others = [case for case in now if case != self._last]
            self._last = self._chance.choice(others if self._chance.random() < 0.99 else list(now))
            if not self._transaction(self._last, *now[self._last]):
                now.pop(self._last)[0].close()
        for client, *_ in now.values():
            client.close()

    def _transaction(self, case: Case, client: wire.Wire, script: list[bytes], ahead) -> bool:
        """False at the end of the script."""
        status, used = b"I", []
        for at, wanted in ahead:
            mark = self._primary.log.mark()
            got = answer_to(client, script[at])
            assert is_as_wanted(wanted, got, status == b"E"), difference(case, script, at, wanted, got)
            used += re.findall(r"^(\d+)\|sharing\|.*LOG:  (?:statement|execute)", self._primary.log.since(mark),
                               re.MULTILINE)
            status = got[-1].body
            if status == b"I":
                break
        if used:
            self.transactions += 1
            self.from_others += self._last_users.get(used[0], case) != case
            self._last_users.update((pid, case) for pid in used)
        return status == b"I" and at + 1 < len(script)


def test_random_sessions_in_turn_over_one_link(cluster):
    """Nearly each transaction finds what another session has left on its link."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        turns = Turns(gate, cluster, random.Random(FIRST_SEED))
        seeds = range(3_000_000 + FIRST_SEED, 3_000_000 + FIRST_SEED + COUNT)  # fewer make the share uncertain
        turns.play(list(seeds), at_once=5)
        share = turns.from_others / turns.transactions
        print(f"{turns.transactions} transactions, {share:.1%} of them on a link that another session used just before")
        assert share >= 0.85


def test_random_sessions_of_applications_in_turn(cluster):
    """Some forms of set_config() pin, so the pool has a connection for each session."""
    with Gate(cluster, pool_mode="transaction", num_init_children=3, max_pool=1, worker_threads=1,
              load_balance_after_set_config="on") as gate:
        seeds = range(4_000_000 + FIRST_SEED, 4_000_000 + FIRST_SEED + max(COUNT // 3, 3))
        Turns(gate, cluster, random.Random(FIRST_SEED)).play(list(seeds), at_once=3, is_application=True)


def test_one_link_serves_many_sessions_in_turn(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        clients = [gate.wire() for _ in range(20)]
        pids = {client.query(PRIMARY_PID).one for _ in range(10) for client in clients}
        assert len(pids) == 1
        for client in clients:
            client.close()


def test_a_transaction_keeps_its_link(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
        first.query("BEGIN")
        pid = first.query(PRIMARY_PID).one
        second.send(query(PRIMARY_PID))
        assert first.query(PRIMARY_PID).one == pid
        first.query("SET LOCAL work_mem = '7MB'")
        assert first.query("SHOW work_mem").one == "7MB"
        first.query("COMMIT")
        answer = second.answer()
        assert answer.one == pid and second.query("SHOW work_mem").one == "4MB"


def keeps(cluster, *texts: str, **settings) -> bool:
    """Whether a session keeps its link after these: with two links, the other client's statement gets the other one."""
    # One worker: a link is back before the next statement of any client is read.
    with Gate(cluster, pool_mode="transaction", num_init_children=2, max_pool=1, weights=(1, 0), worker_threads=1,
              **settings) as gate:
        with gate.wire() as first, gate.wire() as second:
            for text in texts:
                first.query(text)
            return is_pinned(first, second, PRIMARY_PID)


def test_what_keeps_a_session_on_its_link(cluster):
    for text in ("CREATE TEMP TABLE own (i int)", "SELECT pg_advisory_lock(1)", "LOAD 'plpgsql'",
                 "DECLARE c CURSOR WITH HOLD FOR SELECT 1",
                 "SELECT set_config('work_mem', '7' || 'MB', false)",
                 "SELECT pg_advisory_lock(1), 1 / (length(name) - 3) FROM place",
                 "SELECT name AS n INTO pg_temp.copied FROM place", "SELECT setseed(0.5)", "SET seed = 0.5",
                 "UPDATE pg_settings SET setting = '7MB' WHERE name = 'work_mem'",
                 "SELECT query_to_xml('SELECT set_config(''work_mem'', ''7MB'', false)', true, true, '') IS NULL",
                 "DO $$ BEGIN PERFORM pg_advisory_lock(9); RAISE EXCEPTION 'x'; END $$"):
        assert keeps(cluster, text), text
        assert not keeps(cluster, text, "DISCARD ALL"), text


def test_numbers_from_sequences_keep_a_session_on_its_link_if_wanted(cluster):
    cluster.primary.run("CREATE TABLE one.counted (i serial)")
    for text in ("SELECT nextval('s')", "INSERT INTO counted DEFAULT VALUES", "SELECT counting()"):
        assert not keeps(cluster, text), text
        assert keeps(cluster, text, pin_sequence_numbers="on"), text
        assert not keeps(cluster, text, "DISCARD ALL", pin_sequence_numbers="on"), text
    cluster.primary.run("DROP TABLE one.counted")


def test_numbers_that_were_missed_once_are_kept(cluster):
    with Gate(cluster, pool_mode="transaction", num_init_children=3, max_pool=1, weights=(1, 0),
              worker_threads=1, limits={"currval_reservation": NEVER}) as gate, \
            gate.wire() as first, gate.wire() as second:
        for _ in range(16):  # a pool's first values are reserved anyway
            first.query("SELECT nextval('s')")
        first.query("DISCARD ALL")
        first.query("SELECT 1; SELECT nextval('s'), lastval()")  # in a transaction, its names would take a second link
        for client in (first, second):
            client.query("BEGIN")
            client.query("SELECT nextval('s')")
            assert not client.query("SELECT lastval()").error
            client.query("COMMIT")
        assert "in a later transaction" not in gate.log.since()
        assert first.query("SELECT lastval()").error["C"] == "55000", "the other session has had the link"
        assert "in a later transaction" in gate.log.since()
        for ask in (lambda client, text: client.query(text), lambda client, text: client.ask(wire.ask(text))):
            number = ask(first, "SELECT nextval('s')").one
            ask(second, "SELECT nextval('s')")
            ask(first, "DEALLOCATE ALL")
            ask(second, "SELECT nextval('s')")
            assert ask(first, "SELECT lastval()").one == number


def test_a_link_is_not_kept_long_for_its_numbers(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
        for _ in range(2):
            first.query("SELECT nextval('s')")
            first.query("SELECT lastval()")
        assert "in a later transaction" in gate.log.since()
        assert second.query("SELECT 1").one == "1", "it waits for a moment"
        first.query("SELECT nextval('s')")
        first.close()
        assert second.query("SELECT 1").one == "1"


def test_numbers_that_a_function_has_taken(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
        for ask in (lambda text: first.query(text), lambda text: first.ask(wire.ask(text))):
            second.query("SELECT nextval('s')")
            ask("BEGIN")
            number = ask("SELECT counting()").one
            assert ask("SELECT lastval()").one == number
            ask("COMMIT")


def test_lastval_is_not_an_earlier_value_from_another_connection(cluster):
    with Gate(cluster, pool_mode="transaction", num_init_children=3, weights=(1, 0), worker_threads=1) as gate, \
            gate.wire() as first, gate.wire() as second:
        for client, text in ((first, "SELECT nextval('s')"), (first, "BEGIN"), (second, "BEGIN"),
                             (first, "SELECT nextval('s')"), (first, "COMMIT"), (second, "COMMIT")):
            client.query(text)
        latest = first.query("SELECT nextval('s')").one  # on the connection that was released last
        second.query("BEGIN")
        answer = first.query("SELECT lastval()")
        assert answer.error["C"] == "55000" if answer.error else answer.one == latest


def interleaved(cluster, steps, **settings):
    """What two sessions over one link answer to these (client, text) in turn;
    the same of a server with one for each."""
    answers = []
    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1, **settings) as gate:
        for port in (cluster.primary.port, gate.port):
            clients = [wire.Wire(port).log_in(user="postgres", database="postgres") for _ in range(2)]
            found = []
            for who, text in steps:
                answer = clients[who].query(text)
                found.append((text, answer.rows, answer.error and answer.error["C"]))
            answers.append(found)
            for client in clients:
                client.query("DISCARD ALL")
                client.close()
    return answers


def test_what_interleaved_sessions_see(cluster):
    setting = "SELECT set_config('app.tenant', $1, false)"
    body = f"BEGIN ATOMIC {setting}; END" if cluster.major >= 14 else f"AS $$ {setting} $$"
    cluster.primary.run(f"""
        CREATE FUNCTION one.quietly(text) RETURNS text STABLE LANGUAGE sql AS
            $$ SELECT set_config('app.tenant', $1, false) $$;
        CREATE FUNCTION one.by_parts(text, text) RETURNS text LANGUAGE sql AS
            $$ SELECT set_config('app.' || $1, $2, false) $$;
        CREATE FUNCTION one.by_format(text, text) RETURNS void LANGUAGE plpgsql AS
            $$ BEGIN EXECUTE format('SET app.%s = %L', $1, $2); END $$;
        CREATE FUNCTION one.parsed(text) RETURNS text LANGUAGE sql {body};
        CREATE FUNCTION one.by_another(text) RETURNS text STABLE LANGUAGE sql AS
            $$ SELECT one.by_parts('tenant', $1) $$;
        CREATE VIEW one.teller AS SELECT one.by_another('first');
        CREATE DOMAIN one.told AS text CHECK (one.by_another(VALUE) IS NOT NULL);
        CREATE TABLE one.checked (name text CHECK (one.by_another(name) IS NOT NULL));
        CREATE TABLE one.of_domain (name one.told);
        """)
    tenant = "SELECT coalesce(nullif(current_setting('app.tenant', true), ''), 'nobody')"
    try:
        for sets in ("SELECT quietly('first')", "SELECT by_parts('tenant', 'first')",
                     "SELECT by_format('tenant', 'first')",
                     "SELECT parsed('first')", "SELECT set_config('app.tenant', 'first', false)",
                     "SELECT by_another('first')", "SELECT * FROM teller", "SELECT 'first'::told",
                     "INSERT INTO checked VALUES ('first')", "INSERT INTO of_domain VALUES ('first')"):
            # The second time the catalog has answered; each session has a link while the other one is kept on its own.
            for _ in range(2):
                steps = [(0, sets), (0, "SELECT 1"), (0, tenant)]
                direct, ours = interleaved(cluster, steps)
                assert direct == ours
            with Gate(cluster, pool_mode="transaction", num_init_children=2, max_pool=1, weights=(1, 0),
                      worker_threads=1) as gate, \
                    gate.wire() as first, gate.wire() as second:
                for _ in range(4):
                    first.query(sets)
                    assert second.query(tenant).one == "nobody", sets
                    assert first.query(tenant).one == "first", sets
    finally:
        cluster.primary.run("DROP TABLE one.checked, one.of_domain; DROP DOMAIN one.told; DROP VIEW one.teller;"
                            "DROP FUNCTION one.quietly, one.by_parts, one.by_format, one.parsed, one.by_another")
    for steps in (
            [(0, "SET DateStyle = 'SQL, DMY'"), (0, "SET DateStyle = 'ISO'"), (1, "SELECT 1"),
             (0, "SELECT '02/03/2020'::date")],
            [(0, "SET DateStyle = 'German'"), (0, "SET DateStyle = 'MDY'"), (1, "SELECT 1"),
             (0, "SELECT '02/03/2020'::date")],
            [(0, "SELECT set_config('TimeZone', 'Asia/Tokyo', false)"), (1, "SHOW TimeZone"), (0, "SHOW TimeZone")],
            [(0, "PREPARE p AS SELECT set_config('work_mem', '7MB', false)"), (0, "DEALLOCATE p"),
             (1, "SHOW work_mem")],
            [(0, "SELECT set_config('app.user', 'it''s', true)"), (1, "SELECT 1"),
             (0, "SELECT current_setting('app.user', true)")]):
        direct, ours = interleaved(cluster, steps)
        assert direct == ours


def test_a_setting_in_a_text_that_only_the_server_can_read(cluster):
    escaped = "SET app.tenant = 'back\\\\slash'"
    assert keeps(cluster, "SET standard_conforming_strings = off", escaped)
    assert not keeps(cluster, "SET standard_conforming_strings = off", escaped, "DISCARD ALL")


def test_what_triggers_of_truncate_leave(cluster):
    cluster.primary.run("""
        CREATE TABLE one.emptied (i int);
        CREATE FUNCTION one.lock_it() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN PERFORM pg_advisory_lock(11); RETURN NULL; END $$;
        CREATE TRIGGER locking AFTER TRUNCATE ON one.emptied FOR EACH STATEMENT EXECUTE FUNCTION one.lock_it()""")
    assert keeps(cluster, "TRUNCATE emptied")
    assert not keeps(cluster, "TRUNCATE emptied", "SELECT pg_advisory_unlock(11)")
    cluster.primary.run("DROP TABLE one.emptied; DROP FUNCTION one.lock_it")


def test_a_login_needs_no_free_link(cluster):
    """The administrator wants to see who has them all."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as client:
        cluster.primary.run("CREATE ROLE watching LOGIN")
        client.query("BEGIN")
        client.query("LISTEN news")
        with gate.wire(user="watching") as other:
            assert other.query("SHOW POOL_PINS").rows
        client.query("ROLLBACK")
        cluster.primary.run("DROP ROLE watching")


def test_a_trigger_that_only_computes_is_no_cause(cluster):
    cluster.primary.run("""
        CREATE TABLE one.dated (i int, changed timestamptz);
        CREATE FUNCTION one.date_it() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN IF TG_OP = 'UPDATE' THEN NEW.changed := now(); END IF; RETURN NEW; END $$;
        CREATE TRIGGER dating BEFORE INSERT OR UPDATE ON one.dated FOR EACH ROW EXECUTE FUNCTION one.date_it()""")
    assert not keeps(cluster, "INSERT INTO dated VALUES (1)", "INSERT INTO dated VALUES (1)",
                     "INSERT INTO dated VALUES (1)",
                     pin_unknown_functions="pin")
    cluster.primary.run("DROP TABLE one.dated; DROP FUNCTION one.date_it")


def test_an_application_name_goes_with_its_session(cluster):
    shown = ("SELECT application_name || current_setting('application_name') FROM pg_stat_activity"
             " WHERE pid = pg_backend_pid()")
    for mode in ("transaction", "session"):
        with Gate(cluster, **{**ONE_LINK, "pool_mode": mode, "num_init_children": 2 if mode == "session" else 1},
                  weights=(1, 0)) as gate, \
                gate.wire(application_name="first") as first, gate.wire(application_name="it's \\2") as second, \
                gate.wire(application_name="") as third:
            clients = {"first": first, "it's \\2": second, "": third}
            if mode == "session":
                third.close()
                del clients[""]
            for name, client in clients.items():
                assert client.parameters["application_name"] == name
            if mode == "transaction":
                assert len({client.query(PRIMARY_PID).one for client in clients.values()}) == 1
            for ask in (lambda client, text: client.query(text), lambda client, text: client.ask(wire.ask(text))):
                for name, client in clients.items():
                    def sees(wanted, client=client, ask=ask):
                        for _ in range(2):
                            assert ask(client, shown).one == 2 * wanted
                            assert client.parameters["application_name"] == wanted
                            for each in clients.values():
                                if each is not client:
                                    ask(each, "SELECT 1")
                    sees(name)
                    ask(client, "SET application_name TO 'own'")
                    sees("own")
                    for reset in ("RESET application_name", "RESET ALL", "DISCARD ALL",
                                  "SET application_name TO DEFAULT"):
                        ask(client, "SET application_name TO 'own'")
                        ask(client, reset)
                        sees(name)
                    ask(client, "BEGIN")
                    ask(client, "SET application_name TO 'own'")
                    now = "SELECT current_setting('application_name')"
                    assert ask(client, now).one == "own"
                    ask(client, "RESET application_name")
                    assert ask(client, now).one == name
                    ask(client, "SET LOCAL application_name TO 'here'")
                    assert ask(client, now).one == "here"
                    ask(client, "ROLLBACK")
                    sees(name)
                    ask(client, "SELECT set_config('application_name', 'by function', false)")
                    sees("by function")
                    ask(client, "RESET application_name")


def test_the_unnamed_statement_outlives_another_name(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, \
            gate.wire(application_name="first") as first, gate.wire(application_name="second") as second:
        first.ask(parse("SELECT current_setting('application_name')") + SYNC)
        second.query("SELECT 1")
        assert first.ask(bind() + execute() + SYNC).one == "first"


def test_a_pinned_session_ends_when_its_link_is_lost_while_it_is_made_ready(cluster):
    """On another link it would go on without its temporary table, and not know it."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as client, gate.wire() as other:
        client.query("PREPARE p AS SELECT name FROM place")
        other.query("DISCARD ALL")  # so that it has to be prepared again
        client.query("CREATE TEMP TABLE own (i int)")
        with cluster.primary.session() as holder:
            holder.run("BEGIN")
            holder.run("LOCK TABLE one.place")
            client.send(query("EXECUTE p"))
            waits = "wait_event_type = 'Lock' AND query LIKE '%SELECT name FROM place'"
            harness.wait_until(lambda: cluster.primary.count_backends(waits), "it is prepared")
            cluster.primary.one(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {waits}")
            answer = client.answer()
        assert (answer.kinds, answer.error["S"], answer.error["C"]) == ("E", "FATAL", "08006"), answer
        assert other.query("SELECT 1").one == "1"


def test_show_pool_pins(cluster):
    # An audit would find at once that nothing is left.
    with Gate(cluster, pool_mode="transaction", weights=(1, 0), pin_unknown_functions="pin") as gate, \
            gate.session() as asker, gate.wire() as client:
        client.query("PREPARE p AS SELECT 1")
        client.query("SELECT 1; EXECUTE p")
        # It is found when the client has its answer already.
        (*_, reason, _), = harness.wait_until(lambda: asker.rows("SHOW POOL_PINS"), "the pin is shown")
        assert reason == "a statement that may have any effect"
        client.query("DISCARD ALL")
        harness.wait_until(lambda: asker.rows("SHOW POOL_PINS") == [], "the end of the pin")
    with Gate(cluster, pool_mode="transaction", weights=(1, 0)) as gate, gate.session() as asker:
        assert asker.rows("SHOW POOL_PINS") == []
        with gate.session(application_name="one") as one, gate.session(application_name="two") as two:
            one.run("CREATE TEMP TABLE own (i int)")
            two.run("PREPARE p AS SELECT pg_advisory_lock(1)")
            two.run("EXECUTE p")
            found = [(name, reason) for _, _, name, _, reason, _ in asker.rows("SHOW POOL_PINS")]
            assert found == [("one", "temporary tables"), ("two", "advisory locks")]
            one.run("DISCARD ALL")
            (user, database, name, client, reason, since), = asker.rows("SHOW POOL_PINS")
            assert (user, database, name) == ("postgres", "postgres",
                                              "two") and client.startswith("127.0.0.1(") and since
        harness.wait_until(lambda: asker.rows("SHOW POOL_PINS") == [], "the end of the pinned session")


def test_what_does_not(cluster):
    for text in ("SET work_mem = '7MB'", "PREPARE p AS SELECT 1", "SELECT pg_advisory_xact_lock(1)", "SELECT 1 / 0",
                 "BEGIN; SELECT 1; COMMIT", "SET ROLE weak; RESET ROLE", "SELECT count(*) FROM place",
                 "UNLISTEN *"):
        assert not keeps(cluster, text), text


def test_what_a_function_may_have_left(cluster):
    for text in ("SELECT unknown()", "DO $$ BEGIN END $$"):
        assert not keeps(cluster, text), text
        assert keeps(cluster, text, pin_unknown_functions="pin"), text
    assert not keeps(cluster, "SELECT unknown()", pin_unknown_functions="trust")


# A body of plpgsql, and what takes back what it leaves.
LEAVING = (("PERFORM set_config('work_mem', '7MB', false)", "RESET work_mem"),
           ("CREATE TEMP TABLE own (i int)", "DROP TABLE own"),
           ("PERFORM pg_advisory_lock(5)", "SELECT pg_advisory_unlock(5)"),
           ("EXECUTE 'PREPARE hidden AS SELECT 1'", "DEALLOCATE hidden"))


def test_an_audit_finds_what_a_function_has_left(cluster):
    for body, cure in LEAVING:
        do = f"DO $$ BEGIN {body}; END $$"
        assert keeps(cluster, do), body
        assert keeps(cluster, do, "SELECT 1", "SELECT count(*) FROM place"), body
        assert not keeps(cluster, do, cure), body
        assert not keeps(cluster, do, "DISCARD ALL"), body
    with Gate(cluster, pool_mode="transaction", weights=(1, 0)) as gate, gate.wire() as client, gate.session() as asker:
        client.query("DO $$ BEGIN SET ROLE weak; END $$")
        assert client.query("SELECT current_user").one == "weak" and len(asker.rows("SHOW POOL_PINS")) == 1
        client.query("RESET ROLE")
        harness.wait_until(lambda: asker.rows("SHOW POOL_PINS") == [], "the end of the pin")
    # Among settings of the session's own, too, whose look in an audit is learned first.
    own = "SET statement_timeout = '1min'"
    assert not keeps(cluster, own, "SELECT unknown()")
    assert keeps(cluster, own, "DO $$ BEGIN SET work_mem = '7MB'; END $$")
    assert keeps(cluster, own, "DO $$ BEGIN SET statement_timeout = '2min'; END $$")


def test_a_custom_setting_that_no_list_shows(cluster):
    """Who reads rows by it must not read another one's."""
    cluster.primary.run("CREATE FUNCTION one.become(text) RETURNS text LANGUAGE sql AS"
                        " 'SELECT set_config(''app.tenant'', $1, false)'")
    look = "SELECT nullif(current_setting('app.tenant', true), '')"
    try:
        for text in ("SELECT set_config('app.tenant', 'first', false)", "SELECT become('first')",
                     "DO $$ BEGIN SET app.tenant = 'first'; END $$", "DO $$ BEGIN PERFORM one.become('first'); END $$"):
            with Gate(cluster, pool_mode="transaction", num_init_children=2, max_pool=1, weights=(1, 0)) as gate, \
                    gate.wire() as first, gate.wire() as second:
                assert not first.query(text).error
                for _ in range(5):
                    assert (second.query(look).one, first.query(look).one) == (None, "first"), text
        assert not keeps(cluster, "SELECT set_config('app.tenant', 'first', true)")
        assert not keeps(cluster, "SELECT become('first')", "SELECT become('')")
    finally:
        cluster.primary.run("DROP FUNCTION one.become")


def test_what_functions_behind_tables_leave(cluster):
    """They stand in no text: triggers, also behind a foreign key, default values, views."""
    with cluster.primary.session() as own:
        own.run("CREATE FUNCTION one.leave() RETURNS int LANGUAGE sql AS 'SELECT pg_advisory_lock(11)::text::int;"
                " SELECT 1'")
        own.run("CREATE FUNCTION one.on_change() RETURNS trigger LANGUAGE plpgsql AS"
                " 'BEGIN PERFORM pg_advisory_lock(12); RETURN NULL; END'")
        own.run("CREATE TABLE one.watched (i int); CREATE TABLE one.plain (i int PRIMARY KEY);"
                "CREATE TABLE one.child (i int REFERENCES one.plain ON DELETE CASCADE);"
                " CREATE VIEW one.leaving AS SELECT one.leave();"
                "CREATE TABLE one.filled (i int, j int DEFAULT one.leave());"
                "CREATE TRIGGER t AFTER INSERT ON one.watched EXECUTE FUNCTION one.on_change();"
                "CREATE TRIGGER t AFTER DELETE ON one.child EXECUTE FUNCTION one.on_change()")
    try:
        for text in ("INSERT INTO watched VALUES (1)", "INSERT INTO plain VALUES (1); DELETE FROM plain",
                     "INSERT INTO filled VALUES (1)", "TABLE leaving"):
            assert keeps(cluster, text), text
            assert keeps(cluster, "SELECT 1", text, "SELECT 2", text), text
            assert not keeps(cluster, text, pin_unknown_functions="trust"), text
        for text in ("INSERT INTO plain VALUES (1) ON CONFLICT DO NOTHING", "TABLE watched",
                     "UPDATE place SET name = name"):
            assert not keeps(cluster, text), text
    finally:
        cluster.primary.run("DROP TABLE one.child, one.plain, one.watched, one.filled; DROP VIEW one.leaving;"
                            "DROP FUNCTION one.leave; DROP FUNCTION one.on_change")


def test_a_pin_ends_with_its_cause(cluster):
    for texts in (("CREATE TEMP TABLE own (i int)", "DROP TABLE own"), ("LISTEN news", "UNLISTEN news"),
                  ("BEGIN; CREATE TEMP TABLE own (i int) ON COMMIT DROP; COMMIT",),
                  ("BEGIN; CREATE TEMP TABLE own (i int)", "ROLLBACK"), ("BEGIN; LISTEN news", "ROLLBACK"),
                  ("SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"),
                  ("DECLARE c CURSOR WITH HOLD FOR SELECT 1", "CLOSE c"),
                  ("SELECT set_config('work_mem', '7' || 'MB', false)", "RESET work_mem")):
        assert not keeps(cluster, *texts), texts
    for texts in (("SET client_encoding = LATIN1", "LISTEN news", "LISTEN more", "UNLISTEN news"),
                  ("CREATE TEMP TABLE own (i int)", "DROP VIEW IF EXISTS none"),
                  ("SELECT pg_advisory_lock(1)", "SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)")):
        assert keeps(cluster, *texts), texts


def test_sequence_functions_tell_nothing_of_others(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        with gate.wire() as first:
            first.query("SELECT nextval('s')")
            assert first.query("SELECT currval('s') = lastval()").one == "t"
            first.query("CREATE TABLE numbered (i serial); INSERT INTO numbered DEFAULT VALUES")
        for ask in (lambda client, text: client.query(text), lambda client, text: client.ask(wire.ask(text))):
            with gate.wire() as writer, gate.wire() as reader:
                writer.query("INSERT INTO numbered DEFAULT VALUES")
                for text in ("SELECT lastval()", "SELECT currval('s')", "SELECT currval('numbered_i_seq')"):
                    assert ask(reader, text).error["C"] == "55000", text
        cluster.primary.run("DROP TABLE one.numbered")


def test_a_name_of_two_sessions_is_two_statements(cluster):
    with Gate(cluster, **ONE_LINK) as gate, gate.wire() as first, gate.wire() as second:
        first.ask(parse("SELECT 'first'", "s") + SYNC)
        assert second.ask(bind(statement="s") + execute() + SYNC).error["C"] == "26000"
        second.ask(parse("SELECT 'second'", "s") + SYNC)
        for _ in range(3):
            assert first.ask(bind(statement="s") + execute() + SYNC).one == "first"
            assert second.ask(bind(statement="s") + execute() + SYNC).one == "second"
        assert second.query("EXECUTE s").one == "second"
        second.query("DEALLOCATE ALL")
        assert second.query("EXECUTE s").error["C"] == "26000"
        assert first.query("EXECUTE s").one == "first"
        first.query("PREPARE t AS SELECT 3")
        assert second.query("EXECUTE t").error["C"] == "26000"
        assert second.query("DEALLOCATE t").error["C"] == "26000"
        assert first.query("EXECUTE t").one == "3"


def run(sql: str) -> bytes:
    return parse(sql) + bind() + execute()


def test_no_text_shows_statements_of_others(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as owner, gate.wire() as other:
        owner.query("PREPARE p AS SELECT 'secret' AS x")
        owner.ask(parse("SELECT 'secret ' || length($1)", "s") + SYNC)

        def is_right() -> bool:
            return owner.query("EXECUTE p").one == "secret" and owner.query("EXECUTE s('1')").one == "secret 1"

        for text in ("EXECUTE p", "EXPLAIN (VERBOSE) EXECUTE p", "CREATE TABLE copied AS EXECUTE p", "DEALLOCATE p",
                     "EXECUTE s('x')"):
            for sent in (query(text), run(text) + SYNC, run("SELECT 1") + query(text)):
                assert is_right()
                other.send(sent)
                answer = other.answer()
                assert answer.error and answer.error["C"] == "26000", (text, answer)
        for text in ("SELECT name FROM pg_prepared_statements", "TABLE pg_prepared_statements"):
            assert is_right() and other.query(text).rows == []
        assert is_right() and not other.ask(run("PREPARE p AS SELECT 'other'") + SYNC).error
        assert other.query("EXECUTE p").one == "other" and is_right()
        owner.send(run("SELECT 1") + query("EXECUTE p"))
        assert owner.answer().rows == [("1",), ("secret",)]
        if cluster.major >= 18:  # where a Query with one statement leaves the transaction of the unit open
            assert owner.query("COMMIT").status == "I"
        assert other.ask(run("DEALLOCATE ALL") + SYNC).error is None and is_right()
        # Longer than what is looked at.
        long = "/*" + "x" * 70_000 + "*/"
        for sent in (query(f"EXECUTE p {long}"), bind("x" * 80_000, statement="s") + execute() + SYNC):
            with gate.wire() as third:
                third.send(sent)
                assert third.answer().error["C"] == "26000"
            assert is_right()


def test_long_statements_are_not_mistaken_for_others(cluster):
    with Gate(cluster, pool_mode="transaction", num_init_children=2, max_pool=1, weights=(1, 0)) as gate:
        for name in ("s", ""):
            with gate.wire() as owner, gate.wire() as other:
                assert not owner.ask(parse(f"SELECT 'own' /*{'x' * 80_000}*/", name) + SYNC).error
                other.ask(parse("SELECT 'other'", name) + SYNC)
                assert owner.ask(bind(statement=name) + execute() + SYNC).one == "own"


def test_what_a_server_skips_is_not_there(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        first.query("PREPARE p AS SELECT 'first'")
        second.query("PREPARE p AS SELECT 'second'")
        assert first.ask(run("SELECT 1 / 0") + run("EXECUTE p") + SYNC).error["C"] == "22012"
        assert first.query("EXECUTE p").one == "first"
        assert second.query("EXECUTE p").one == "second"
        first.query("PREPARE q AS SELECT * FROM one.place")
        second.query("PREPARE q AS SELECT 2")
        first.query("ALTER TABLE one.place RENAME TO away")
        assert first.ask(run("EXECUTE q") + SYNC).error["C"] == "42P01"
        first.query("ALTER TABLE one.away RENAME TO place")
        assert first.query("EXECUTE q").one == "one"
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as writer, gate.wire() as reader:
        writer.query("CREATE TABLE counted (i serial)")
        writer.query("INSERT INTO counted DEFAULT VALUES")
        error = reader.ask(run("SELECT 1 / 0") + run("SELECT lastval()") + run("SELECT 1") + SYNC).error
        assert error["C"] == "22012"
        assert reader.query("SELECT lastval()").error["C"] == "55000"
        reader.query("DISCARD ALL")
        writer.query("DROP TABLE counted")


def use(name: str) -> bytes:
    return bind(statement=name) + execute()


def test_two_names_of_one_content(cluster):
    """What is skipped after an error is there under no name."""
    text = "SELECT name FROM place"
    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1) as gate:
        for skipped in (use("s") + use("t"), close_statement("t") + parse(text, "t") + use("s")):
            with gate.wire() as first, gate.wire() as second, gate.wire() as third:
                for client in (first, second):
                    client.ask(parse(text, "s") + parse(text, "t") + SYNC)
                assert first.ask(use("s") + use("t") + SYNC).rows == [("one",), ("one",)]
                third.query("SELECT name FROM pg_prepared_statements")  # nothing is left on the link
                assert first.ask(run("SELECT 1 / 0") + skipped + SYNC).error["C"] == "22012"
                for client in (second, first):
                    for name in ("s", "t"):
                        assert client.ask(use(name) + SYNC).one == "one"


def test_a_query_within_a_unit_ends_the_unnamed_statement_there(cluster):
    text = "SELECT name FROM place"
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        second.ask(parse(text) + SYNC)
        first.ask(parse(text) + query("SELECT 1"))
        first.ask(SYNC)
        assert second.ask(use("") + SYNC).one == "one"


def test_a_unit_of_two_servers_keeps_no_turn(cluster):
    with Gate(cluster, **ONE_LINK, query_wait_timeout=2) as gate, gate.wire() as first, gate.wire() as second:
        first.send(parse("SELECT name FROM place", "read") + FLUSH).answer("1")
        assert not first.ask(parse("SELECT name FROM place FOR UPDATE", "write") + SYNC).error
        assert second.query("SELECT 1").one == "1"


def test_no_list_shows_statements_of_others(cluster):
    lists = ("SELECT name FROM pg_prepared_statements", "SELECT name FROM pg_prepared_statement()",
             "SELECT query_to_xml('SELECT name FROM pg_prepared_statements', true, true, '')::text")
    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1) as gate, gate.wire() as owner:
        for text in lists:
            for sent in (query(text), run(text) + SYNC, run("SELECT 1") + query(text),
                         parse(text, "s") + use("s") + SYNC,
                         query(f"PREPARE own AS {text}; EXECUTE own")):
                assert not owner.query("PREPARE secret AS SELECT 'secret'").error
                owner.ask(parse("SELECT 'hidden'", "hidden") + SYNC)
                with gate.wire() as other:
                    found = other.ask(sent)
                assert not found.error, (text, found)
                assert "secret" not in str(found.rows) and "pgtorii" not in str(found.rows), (text, found)
                assert owner.query("EXECUTE secret").one == "secret" and owner.ask(use("hidden") + SYNC).one == "hidden"
                owner.query("DEALLOCATE ALL")


def test_a_name_that_is_taken_is_refused_on_any_link(cluster):
    makers = (query("PREPARE s AS SELECT 1"), parse("SELECT 1", "s") + SYNC, parse("EXPLAIN EXECUTE s", "s") + SYNC)
    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1) as gate, gate.wire() as other:
        for made in makers:
            with gate.wire() as client:
                assert not client.ask(made).error
                other.query("DEALLOCATE ALL")  # of what others have left on the link, too
                assert client.ask(parse("SELECT 2", "s") + SYNC).error["C"] == "42P05", made
                other.query("DEALLOCATE ALL")
                assert client.query("PREPARE s AS SELECT 3").error["C"] == "42P05", made
                client.query("BEGIN")
                client.query("SELECT 1 / 0")
                assert client.ask(parse("ROLLBACK", "s") + SYNC).error["C"] == "42P05", made
                client.query("ROLLBACK")


def test_the_rest_of_a_unit_shows_no_statements_of_others(cluster):
    """On the primary what comes after a Flush is passed on message by message."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as owner, gate.wire() as other:
        owner.query("PREPARE p AS SELECT 'secret'")
        for text, wanted in (("EXECUTE p", None), ("SELECT name FROM pg_prepared_statements", []),
                             ("DEALLOCATE p", None)):
            assert owner.query("EXECUTE p").one == "secret"
            other.send(run("SELECT name FROM place FOR UPDATE") + FLUSH).answer("C")
            answer = other.ask(run(text) + SYNC)
            assert answer.rows == [] and (answer.error is None) == (wanted is not None), (text, answer)
            assert owner.query("EXECUTE p").one == "secret"


def test_a_text_is_read_anew_under_another_search_path(cluster):
    """By the settings of its first use there, whoever else has used it on the link meanwhile."""
    def dates(port: int) -> list[str]:
        with wire.Wire(port).log_in(user="postgres", database="postgres") as first, \
                wire.Wire(port).log_in(user="postgres", database="postgres") as second:
            for client in (first, second):
                client.ask(parse("SELECT '02/03/2020'::date + 0", "s") + SYNC)
                client.query("PREPARE p AS SELECT '02/03/2020'::date + 0")
                client.query("SET search_path = two")
            found = [second.ask(use("s") + SYNC).one, second.query("EXECUTE p").one]
            first.ask(use("s") + close_statement("s") + SYNC)
            found += [first.ask(use("s") + SYNC).error["C"]]
            first.ask(parse("SELECT '02/03/2020'::date + 0", "s") + SYNC)
            first.query("SET DateStyle = 'SQL, DMY'")
            for style in ("SQL, DMY", "SQL, MDY", "ISO, DMY"):
                for client in (first, second):
                    found += [client.ask(use("s") + SYNC).one, client.query("EXECUTE p").one]
                    client.query(f"SET DateStyle = '{style}'")
            return found

    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1) as gate:
        assert dates(gate.port) == dates(cluster.primary.port)


def test_a_text_keeps_its_meaning_when_plans_are_discarded(cluster):
    """Which they are behind a session with settings of its own names."""
    date = "SELECT '02/03/2020'::date"
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as own, gate.wire() as other:
        own.ask(parse(date, "s") + SYNC)
        own.query(f"PREPARE p AS {date}")
        own.query("SET DateStyle = 'German'")
        for leave in ("SET own.setting = '1'", "DISCARD PLANS", "DISCARD ALL"):
            assert own.ask(bind(statement="s") + execute() + SYNC).one == "03.02.2020"
            assert own.query("EXECUTE p").one == "03.02.2020"
            other.query(leave)
        own.query("DISCARD PLANS")
        assert own.ask(bind(statement="s") + execute() + SYNC).one == "02.03.2020", "as by PostgreSQL itself"
        assert own.query("EXECUTE p").one == "02.03.2020"


def test_names_longer_than_a_server_looks_at(cluster):
    name = "n" * 63
    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1) as gate:
        for port in (cluster.primary.port, gate.port):
            with wire.Wire(port).log_in(user="postgres", database="postgres") as first, \
                 wire.Wire(port).log_in(user="postgres", database="postgres") as second:
                first.ask(parse("SELECT 1", name + "first") + SYNC)
                second.ask(parse("SELECT 2", name + "second") + SYNC)
                assert first.ask(parse("SELECT 3", name + "third") + SYNC).error["C"] == "42P05"
                for client, wanted in ((first, "1"), (second, "2")):
                    assert client.ask(use(name + "any") + SYNC).one == wanted
                    assert client.query(f"EXECUTE {name}any").one == wanted
                    assert client.query(f"DEALLOCATE {name}").error is None
                    assert client.ask(use(name + "any") + SYNC).error["C"] == "26000"


def test_lastval_after_the_own_insert(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        first.query("CREATE TABLE counted (i serial)")
        second.query("INSERT INTO counted DEFAULT VALUES")
        for ask in (lambda text: first.query(text), lambda text: first.ask(wire.ask(text))):
            ask("BEGIN")
            ask("INSERT INTO counted DEFAULT VALUES")
            last = first.query("SELECT max(i) FROM counted").one
            assert ask("SELECT lastval()").one == last
            ask("COMMIT")
            first.query("DISCARD ALL")
        first.query("INSERT INTO counted DEFAULT VALUES")
        assert not first.query("SELECT lastval()").error, "nobody else has had the link"
        first.query("DISCARD ALL")
        second.query("INSERT INTO counted DEFAULT VALUES")
        first.query("BEGIN")
        first.query("UPDATE place SET name = name")
        assert first.query("SELECT lastval()").error["C"] == "55000", "an UPDATE has numbered nothing"
        first.query("ROLLBACK")
        first.query("DISCARD ALL")
        first.query("DROP TABLE counted")


def test_an_insert_that_numbers_nothing_tells_no_number_of_others(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        first.query("CREATE TABLE counted (i serial, j int); CREATE TABLE uncounted (i int)")
        try:
            for ask in (lambda text: first.query(text), lambda text: first.ask(wire.ask(text))):
                for text in ("INSERT INTO uncounted VALUES (1)", "INSERT INTO counted VALUES (1, 1)",
                             "INSERT INTO counted SELECT 1 WHERE false"):
                    for _ in range(2):  # the catalog has answered by the second time
                        second.query("INSERT INTO counted DEFAULT VALUES")
                        ask("BEGIN")
                        assert not ask(text).error
                        assert ask("SELECT lastval()").error["C"] == "55000", text
                        ask("ROLLBACK")
                        first.query("DISCARD ALL")
        finally:
            first.query("DISCARD ALL")
            first.query("DROP TABLE counted, uncounted")


def test_the_list_of_the_own_statements(cluster):
    text = "SELECT name FROM pg_prepared_statements ORDER BY name"
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        for client, names in ((first, ("a", "b")), (second, ("b", "c"))):
            client.query(f"PREPARE {names[0]} AS SELECT 1")
            client.ask(parse("SELECT 2", names[1]) + SYNC)
        for _ in range(2):
            for client, names in ((first, ("a", "b")), (second, ("b", "c"))):
                for found in (client.query(text), client.ask(run(text) + SYNC)):
                    assert [name for name, in found.rows] == list(names), found
                assert client.ask(use(names[1]) + SYNC).one == "2" and client.query(f"EXECUTE {names[0]}").one == "1"


def test_a_statement_that_can_not_be_prepared_again(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        first.query("CREATE TABLE passing (i int)")
        first.query("PREPARE p AS TABLE passing")
        second.query("DROP TABLE passing")
        second.query("DEALLOCATE ALL")
        for _ in range(2):
            error = first.query("EXECUTE p").error
            assert (error["C"], error["M"]) == ("42P01", 'relation "passing" does not exist')
            first.query("BEGIN")
            assert first.query("EXECUTE p").error["C"] == "42P01" and first.query("SELECT 1").error["C"] == "25P02"
            assert first.query("ROLLBACK").status == "I"
            assert first.query("PREPARE p AS SELECT 1").error["C"] == "42P05"
        assert not first.query("DEALLOCATE p").error
        assert first.query("EXECUTE p").error["C"] == "26000"


def test_a_query_that_ends_a_failed_transaction_can_execute_a_statement(cluster):
    ends = (("COMMIT", "I"), ("ROLLBACK", "I"), ("ROLLBACK AND CHAIN", "T"), ("ROLLBACK TO a", "T"))
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              worker_threads=1) as gate, gate.wire() as first, gate.wire() as second:
        first.query("PREPARE p AS SELECT current_setting('transaction_read_only')")
        for end, status in ends:
            second.query("DEALLOCATE ALL")
            assert first.query("BEGIN READ ONLY; SAVEPOINT a; SELECT 1 / 0").status == "E"
            assert first.query("ROLLBACK TO b; EXECUTE p").error["C"] == "3B001"
            answer = first.query(f"{end}; EXECUTE p")
            assert (answer.tags, answer.status) == (["ROLLBACK", "SELECT 1"], status), end
            assert answer.one == ("on" if status == "T" else "off")
            first.query("ROLLBACK")


def test_a_pin_outlives_a_discard_before_it(cluster):
    for behind in ("SELECT pg_advisory_lock(7), 1 / (length(name) - 3) FROM place", "SELECT setseed(0.5)"):
        with Gate(cluster, **ONE_LINK, weights=(1, 0), query_wait_timeout=1) as gate:
            with gate.wire() as first, gate.wire() as second:
                first.ask(run("DISCARD ALL") + run(behind) + SYNC)
                assert second.query("SELECT 1").error["C"] == "53300"


def test_a_session_that_gets_no_link_keeps_no_turn(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0), role_check_period=0) as gate, gate.wire() as other:
        cluster.primary.run("CREATE ROLE leaving LOGIN")
        with gate.wire(user="leaving") as client:
            assert client.query("SELECT 1").one == "1"
            assert other.query("SELECT 1").one == "1"
            cluster.primary.run("ALTER ROLE leaving NOLOGIN")
            cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE usename = 'leaving'")
            assert client.query("SELECT 1").error["C"] == "28000"
            assert other.query("SELECT 1").one == "1"
        cluster.primary.run("DROP ROLE leaving")


def test_a_setting_that_can_not_be_brought_is_told(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
        cluster.primary.run("CREATE ROLE gone")
        cluster.primary.run("CREATE TABLE untouched (i int)")
        first.query("SET ROLE gone")
        second.query("SELECT 1")
        cluster.primary.run("DROP ROLE gone")
        write = "INSERT INTO untouched VALUES (1)"
        for asked in (query(write), run(write) + SYNC, run(write) + run(write) + SYNC, query(f"{write}; {write}"),
                      query("VACUUM untouched")):
            told = first.ask(asked)
            assert (told.error["C"], told.status) == ("22023", "I"), (asked, told.kinds)
            assert second.query("SELECT count(*) FROM untouched").one == "0", asked
        for begin in (query("BEGIN"), query("BEGIN ISOLATION LEVEL SERIALIZABLE"), run("BEGIN") + SYNC):
            told = first.ask(begin)
            assert (told.error["C"], told.status) == ("22023", "E"), (begin, told.kinds)
            assert first.query(write).error["C"] == "25P02", begin
            assert first.query("COMMIT").tags == ["ROLLBACK"], begin
            assert second.query("SELECT count(*) FROM untouched").one == "0", begin


def test_what_runs_alone_is_brought_alone(cluster):
    """A statement is prepared anew under the settings that its text was read by, but not with others around it."""
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
        first.query("SET DateStyle = 'SQL, DMY'")
        assert not first.ask(run("DISCARD ALL") + SYNC).error
        second.ask(run("SELECT 1") + SYNC)
        assert not first.ask(bind() + execute() + SYNC).error

        first.query("SET DateStyle = 'SQL, DMY'")
        first.ask(parse("VACUUM place", "alone") + SYNC)
        first.query("SET DateStyle = 'SQL, MDY'")
        second.query("DISCARD ALL")
        assert not first.ask(bind(statement="alone") + execute() + SYNC).error


def test_replayed_transaction_commands_notice_no_internal_statement(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as other:
        def answers(port: int, sql: str, before: str) -> list:
            with wire.Wire(port).log_in(user="postgres", database="postgres") as client:
                client.query("SET DateStyle = 'SQL, DMY'")
                client.ask(parse(sql, "command") + SYNC)
                client.query("SET DateStyle = 'SQL, MDY'; SET standard_conforming_strings = on")
                other.query("DISCARD ALL")
                client.query(before)
                answer = client.ask(bind(statement="command") + execute() + SYNC)
                codes = [each.fields()["C"] for each in answer.messages if each.kind in "EN"]
                return [answer.tags, answer.status, codes]

        for sql in ("COMMIT", "ROLLBACK", "ROLLBACK TO a", "LOCK place", "SET CONSTRAINTS ALL DEFERRED",
                    "BEGIN ISOLATION LEVEL SERIALIZABLE", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"):
            for before in ("", "BEGIN", "BEGIN; SAVEPOINT a; SELECT 1 / 0"):
                assert answers(gate.port, sql, before) == answers(cluster.primary.port, sql, before), (sql, before)
        for sql in ("PREPARE TRANSACTION 'never'", "ROLLBACK TO \u00e4", "ROLLBACK /* App\\Job */"):
            before = "BEGIN; SAVEPOINT \u00e4; SELECT 1 / 0"
            assert answers(gate.port, sql, before) == answers(cluster.primary.port, sql, before), sql


def test_who_waits_too_long_is_told(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0),
              query_wait_timeout=1) as gate, gate.wire() as first, gate.wire() as second:
        first.query("BEGIN")
        first.query("SELECT 1")
        late = second.query("SELECT 2").error
        assert (late["S"], late["C"], late["M"], late["D"]) == (
            "ERROR", "53300", "sorry, too many clients already", "No server connection became free within 1 s.")
        first.query("COMMIT")
        assert second.query("SELECT 2").one == "2"


def test_who_would_wait_behind_too_many_is_told(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0), query_wait_queue_max=1) as gate:
        with gate.wire() as first, gate.wire() as second, gate.wire() as third:
            first.query("BEGIN")
            first.query("SELECT 1")
            waiting = {each.send(query("SELECT 2")).socket: each for each in (second, third)}
            refused = waiting.pop(select.select(list(waiting), [], [], harness.WAIT_LIMIT)[0][0])
            told = refused.answer().error
            assert (told["C"], told["D"]) == (
                "53300", "The queue for server connections is full with 1 client (query_wait_queue_max).")
            first.query("COMMIT")
            (patient,) = waiting.values()
            assert patient.answer().one == "2" and refused.query("SELECT 2").one == "2"


def test_a_client_that_never_pauses_gives_its_link_back(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0), worker_threads=1) as gate, gate.wire() as busy, gate.wire() as other:
        count = 5000
        mark = cluster.primary.log.mark()
        sender = threading.Thread(target=busy.send, args=[query("SELECT 1") * count])
        sender.start()
        busy.answer()
        answered = 1
        other.send(query("SELECT 2"))
        assert other.answer().one == "2"
        for _ in range(count - answered):
            assert busy.answer().one == "1"
        sender.join()
        at_server = cluster.primary.statements(mark)
        assert at_server.index("SELECT 2") < len(at_server) - 1, "it was served only when the other was done"


def test_many_named_statements(cluster):
    """More than a link keeps."""
    with Gate(cluster, **ONE_LINK) as gate, gate.wire() as first, gate.wire() as second:
        for number in range(1100):
            first.ask(parse(f"SELECT {number}", f"s{number}") + SYNC)
        for number in (0, 499, 500, 501, 1099):
            second.ask(parse("SELECT 'x'", f"s{number}") + SYNC)
            assert first.ask(bind(statement=f"s{number}") + execute() + SYNC).one == str(number)
            assert second.ask(bind(statement=f"s{number}") + execute() + SYNC).one == "x"
        assert int(cluster.primary.one("SELECT count(*) FROM pg_stat_activity WHERE application_name = ''")) < 20


def test_a_client_that_waits_for_a_link_can_cancel(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
        first.query("BEGIN")
        first.query(PRIMARY_PID)
        second.send(query("SELECT 1"))
        harness.wait_until_read(second.socket)
        with wire.Wire(gate.port) as canceller:
            canceller.send(wire.cancel_request(second.pid, second.secret)).read_to_end()
        assert second.answer().error["C"] == "57014"
        first.query("COMMIT")
        assert second.query("SELECT 2").one == "2"


def test_a_cancel_while_a_link_is_opened(cluster):
    with Gate(cluster, **ONE_LINK,
              weights=(1, 0)) as gate, gate.wire() as first, gate.wire(database="elsewhere") as second:
        second.query("SELECT 1")  # in place of the first one's link
        cluster.primary.freeze()
        try:
            first.send(query("SELECT pg_sleep(30)"))
            harness.wait_until_read(first.socket)
            with wire.Wire(gate.port) as canceller:
                canceller.send(wire.cancel_request(first.pid, first.secret)).read_to_end()
        finally:
            cluster.primary.thaw()
        assert first.answer().error["C"] == "57014"
        assert first.query("SELECT 1").one == "1"


def test_a_client_that_leaves_in_a_transaction(cluster):
    with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate:
        for _ in range(5):
            with gate.wire() as first:
                first.query("SET work_mem = '7MB'")
                first.query("BEGIN")
                first.query("CREATE TABLE one.left_over (i int)")
                first.socket.close()
            with gate.wire() as second:
                assert second.query("SHOW work_mem").one == "4MB"
                assert second.query("SELECT * FROM left_over").error["C"] == "42P01"


def test_statement_mode_refuses_transactions(cluster):
    for text in (query("BEGIN"), parse("BEGIN") + bind() + execute() + SYNC, query("SELECT 1; BEGIN")):
        with Gate(cluster, pool_mode="statement") as gate, gate.wire() as client:
            assert client.query("SELECT 1").one == "1"
            client.send(text)
            assert "transaction blocks" in client.read_to_end().decode("latin-1")


def test_modes_of_users_and_databases(cluster):
    settings = {"pool_mode": "session", "database_pool_mode_list": "elsewhere:transaction,nowhere:session",
                "user_pool_mode_list": "weak:session", "num_init_children": 2, "max_pool": 1, "worker_threads": 1}
    sql = "SELECT pg_backend_pid() FROM pg_class LIMIT 1"
    with Gate(cluster, **settings, weights=(1, 0)) as gate:
        for database, is_shared in (("elsewhere", True), ("postgres", False)):
            with gate.wire(database=database) as first, gate.wire(database=database) as second:
                same = first.query(sql).one == second.query(sql).one
                assert same == is_shared, database


def test_a_result_has_the_type_that_its_client_was_told(cluster):
    named = bind(statement="s") + execute() + SYNC
    try:
        cluster.primary.run("CREATE TABLE one.changing AS SELECT 1 AS a, 2 AS b")
        with Gate(cluster, **ONE_LINK, weights=(1, 0)) as gate, gate.wire() as first, gate.wire() as second:
            def prepare(client, text="SELECT a FROM changing"):
                client.ask(wire.close_statement("s") + parse(text, "s") + wire.describe_statement("s") + SYNC)

            prepare(first)
            assert first.ask(named).one == "1"
            # What changes nothing of its result changes nothing for it.
            second.query("ALTER TABLE changing DROP COLUMN b")
            assert first.ask(named).one == "1"
            second.query("ALTER TABLE changing ALTER a TYPE text")
            for _ in range(2):
                assert first.ask(named).error["C"] == "0A000"
            assert first.query("SELECT 1").one == "1"
            first.query("BEGIN")
            assert first.ask(named).error["C"] == "0A000" and first.query("SELECT 1").error["C"] == "25P02"
            first.query("ROLLBACK")
            # Who asks what comes gets it.
            assert first.ask(bind(statement="s") + wire.describe_portal() + execute() + SYNC).one == "1"
            prepare(first)
            assert first.ask(named).one == "1"
            # Behind our back, and another session has prepared the same since.
            cluster.primary.run("ALTER TABLE one.changing ALTER a TYPE int USING 3")
            prepare(second)
            assert second.ask(named).one == "3"
            assert first.ask(named).error["C"] == "0A000"
            prepare(first, "SELECT a FROM nowhere")
            prepare(first)
            assert first.ask(named).one == "3"
    finally:
        cluster.primary.run("DROP TABLE IF EXISTS one.changing")
