"""What pgtorii reports about the standbys' share of the load, and that its remedies work."""

import contextlib
import dataclasses
import json
import re
from collections.abc import Callable

import harness
from gate import Gate
from test_causal import paused
from test_commands import command_json, command_output
from web import ACCESS, Web
from wire import SYNC, bind, execute, parse

STANDBYS = 2
READ = "SELECT i FROM items"
# Takes much longer than the other statements of a test.
SLOW_READ = "SELECT count(*) FROM items, generate_series(1, 300000)"


def prepare(cluster):
    cluster.run("CREATE TABLE items AS SELECT 1 AS i; CREATE TABLE other (i int);"
                "CREATE UNLOGGED TABLE scratch (i int); CREATE UNLOGGED TABLE staging (i int);"
                "CREATE FUNCTION price() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';"
                "CREATE FUNCTION tax() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN 1; END'")


def balancing(gate: Gate) -> dict:
    return command_json(gate, "status", code=None)["load_balancing"]


def rounded(report: dict) -> dict:
    """`status` parses the numbers and prints them again, which can change their last bit."""
    return json.loads(json.dumps(report), parse_float=lambda text: f"{float(text):.6g}")


def reasons(gate: Gate) -> list[str]:
    return [each["reason"] for each in balancing(gate)["primary_reads"]]


def send(gate: Gate, *requests: str | bytes) -> None:
    """Sends queries or extended-protocol requests in a new session."""
    with gate.wire() as client:
        for each in requests:
            answer = client.query(each) if isinstance(each, str) else client.ask(each)
            assert answer.error is None, answer


def batch(*statements: str) -> bytes:
    return b"".join(parse(each) + bind() + execute() for each in statements) + SYNC


def test_status_rest_and_metrics_show_the_share_and_the_three_largest_reasons(cluster):
    with Gate(cluster, **ACCESS) as gate:
        assert "No statements yet." in command_output(gate, "status", code=None)
        send(gate, SLOW_READ, f"/* app */ {SLOW_READ}", "SELECT * FROM scratch", "SELECT price()",
             "SELECT count(*) FROM pg_class")
        shown = Web(gate).get("/api/overview").json["load_balancing"]
        assert rounded(shown) == rounded(balancing(gate))
        reads = shown["primary_reads"]
        assert {each["reason"] for each in reads} == {"text_rule", "unlogged_table", "writing_function",
                                                      "system_catalog"}
        assert reads == sorted(reads, key=lambda each: -each["seconds"])
        assert shown["standby_share"] > 0
        assert abs(shown["standby_share"] + sum(each["share"] for each in reads) - 1) < 1e-6

        text = command_output(gate, "status")
        assert f"Standbys: {100 * shown['standby_share']:.1f}% of" in text and text.endswith("No problems.\n"), text
        assert re.findall(r"\((\w+)\)\n +HINT:  (.*)", text) == [(each["reason"], each["remedy"]) for each in reads[:3]]

        def metric(name: str) -> float:
            return float(re.search(rf"^pgtorii_{re.escape(name)} (.*)", Web(gate).get("/metrics").text, re.M)[1])
        on_standbys = metric('statement_seconds_total{role="standby"}')
        assert abs(metric("standby_time_ratio") - shown["standby_share"]) < 1e-4
        assert abs(on_standbys + metric('statement_seconds_total{role="primary"}') - shown["server_seconds"]) < 1e-4
        assert metric('primary_read_seconds_total{reason="text_rule"}') > 0
        assert Web(gate).post("/api/queries/reset").status == 200
        assert balancing(gate)["standby_share"] is None
        assert metric('statement_seconds_total{role="standby"}') == on_standbys, "a counter never decreases"


def test_writes_settings_and_transaction_commands_are_no_reads(cluster):
    with Gate(cluster) as gate:
        for _ in range(2):  # the second time, the timer takes its shortcut
            send(gate, "SET work_mem = '5MB'", "BEGIN", "INSERT INTO other VALUES (1)", "SELECT txid_current()",
                 "SELECT * FROM items FOR UPDATE", "COMMIT", "BEGIN; DELETE FROM other; COMMIT",
                 batch("BEGIN", "INSERT INTO other VALUES (1)"), "ROLLBACK")
        assert (balancing(gate)["standby_share"], reasons(gate)) == (0, [])


def test_reads_count_in_every_form(cluster):
    with Gate(cluster, weights=(1, 0, 0)) as gate:
        for requests in ([READ], [READ], [batch(READ)], [batch(READ)], [f"COPY ({READ}) TO STDOUT"],
                         ["PREPARE one AS SELECT * FROM items", "EXECUTE one"]):
            gate.reload()
            send(gate, *requests)
            assert reasons(gate) == ["read_balanced"], requests
        assert "the session's load balance node is the primary" in command_output(gate, "status")


def test_status_says_that_nothing_is_measured_without_query_statistics(cluster):
    with Gate(cluster, query_stats_size=0, **ACCESS) as gate:
        send(gate, SLOW_READ)
        assert "not measured, because query_stats_size is 0" in command_output(gate, "status")
        assert "pgtorii_standby_time_ratio" not in Web(gate).get("/metrics").text


@dataclasses.dataclass
class Case:
    """Requests whose read stays on the primary for `reason`, and how an administrator follows the remedy."""

    reason: str
    requests: list[str | bytes]
    settings: dict = dataclasses.field(default_factory=dict)
    new_settings: dict = dataclasses.field(default_factory=dict)  # each is named by the remedy
    new_requests: list[str | bytes] | None = None
    ddl: str = ""
    around: Callable[[Gate], contextlib.AbstractContextManager] = contextlib.nullcontext
    restarts: bool = False
    first_reason: str = ""  # of an earlier read, to which the remedy refers


def in_transaction(*requests: str, begin: str = "BEGIN") -> list[str | bytes]:
    return [begin, *requests, "COMMIT"]


@contextlib.contextmanager
def detached(gate: Gate):
    for node in "12":
        command_output(gate, "detach", node)
    yield
    for node in "12":
        command_output(gate, "attach", node)


@contextlib.contextmanager
def lagging(gate: Gate):
    with paused(*gate.cluster.standbys):
        gate.cluster.primary.run(WRITE)
        harness.wait_until(lambda: all(each["replication_delay"] != "0" for each in gate.nodes()[1:]), "both lag")
        yield


@contextlib.contextmanager
def after_a_refusal(gate: Gate):
    with gate.wire() as client:
        client.query(SNAPSHOT)
        client.query(READ)
        assert client.query("SELECT pg_advisory_xact_lock(1)").error["C"] == "40001"
    yield


WRITE = "INSERT INTO other VALUES (1)"
SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"
CAUSAL = {"causal_reads": "global"}
DRIVER = {"load_balance_driver_transactions": "on", **CAUSAL}
REPEATABLE = {"load_balance_repeatable_read": "on", **CAUSAL}
CASES = [
    Case("read_balanced", [READ], {"backend_weight0": 1, "backend_weight1": 0, "backend_weight2": 0},
         {"backend_weight1": 1, "backend_weight2": 1, "user_redirect_preference_list": ".*:standby"}),
    Case("text_rule", [f"/* app */ {READ}"], {}, {"allow_sql_comments": "on"}),
    Case("multi_statement", [f"{READ}; {READ}"], new_requests=[READ, READ]),
    Case("writing_function", ["SELECT price()"], ddl="ALTER FUNCTION price STABLE"),
    Case("query_pattern", [READ], {"primary_routing_query_pattern_list": ".*items.*"},
         {"primary_routing_query_pattern_list": ""}),
    Case("function_list", ["SELECT tax()"], {"read_only_function_list": "abs"}, {"read_only_function_list": "abs,tax"}),
    Case("transaction_written", in_transaction(WRITE, READ), new_requests=in_transaction(READ, WRITE)),
    Case("session_written", [WRITE, READ], {"disable_load_balance_on_write": "always"},
         {"disable_load_balance_on_write": "transaction", **CAUSAL}),
    Case("transaction_isolation", in_transaction(READ, begin="BEGIN ISOLATION LEVEL SERIALIZABLE"),
         new_requests=in_transaction(READ, begin="BEGIN ISOLATION LEVEL READ COMMITTED")),
    Case("session_pinned", ["CREATE TEMP TABLE own ()", READ],
         new_requests=["CREATE TEMP TABLE own ()", "DISCARD ALL", READ]),
    Case("unlogged_table", ["SELECT * FROM scratch"], ddl="ALTER TABLE scratch SET LOGGED"),
    Case("transaction_setting", in_transaction("SET LOCAL work_mem = '5MB'", READ), {},
         {"load_balance_after_set_config": "on", **CAUSAL}),
    Case("transaction_may_write", in_transaction(READ), {"load_balance_read_write_transactions": "off"},
         {"load_balance_read_write_transactions": "on", **CAUSAL}),
    Case("transaction_time", in_transaction("SELECT now() FROM items"),
         new_requests=in_transaction("SELECT statement_timestamp() FROM items")),
    Case("transaction_ddl", in_transaction("CREATE TABLE new ()", READ),
         new_requests=[*in_transaction("CREATE TABLE IF NOT EXISTS new ()"), READ]),
    Case("transaction_not_shared", in_transaction("SET TRANSACTION DEFERRABLE", READ),
         {"disable_load_balance_on_write": "off"}, new_requests=in_transaction(READ, begin="BEGIN DEFERRABLE")),
    Case("transaction_batched", [batch("BEGIN", READ), batch(READ), batch("COMMIT")], {}, DRIVER),
    Case("transaction_savepoint", in_transaction("SAVEPOINT a", READ), {}, DRIVER),
    Case("transaction_setting", in_transaction("SET work_mem = '5MB'", READ, begin="BEGIN READ ONLY"), {}, DRIVER),
    Case("repeatable_read_only", in_transaction(READ, READ, begin=SNAPSHOT), {}, REPEATABLE),
    Case("snapshot_on_primary", in_transaction("TABLE staging", READ, begin=SNAPSHOT), REPEATABLE,
         ddl="ALTER TABLE staging SET LOGGED", first_reason="unlogged_table"),
    Case("remembered_transaction", in_transaction(READ, begin=SNAPSHOT), REPEATABLE, around=after_a_refusal,
         restarts=True),
    Case("load_balance_off", [READ], {"load_balance_mode": "off"}, {"load_balance_mode": "on"}, restarts=True),
    Case("no_standby", [READ], around=detached),
    Case("replication_delay", [READ], {"delay_threshold": 1}, around=lagging),
    Case("unparsed", [f"{READ} WHERE i NOT IN (0{', 0' * 500})"], {"analyze_bytes_max": 1024},
         {"analyze_bytes_max": 4096}),
    Case("catalog_unknown", [READ], {"catalog_wait_timeout": 0}, {"catalog_wait_timeout": "10s"}, restarts=True),
    Case("table_written", in_transaction(WRITE, "SELECT * FROM other"),
         {"disable_load_balance_on_write": "dml_adaptive"}, new_requests=in_transaction("SELECT * FROM other", WRITE)),
    Case("not_replayed", [WRITE, READ], {"backend_weight0": 1e-9, **CAUSAL}, {"causal_reads_by_table": "on"},
         around=lambda gate: paused(*gate.cluster.standbys)),
]


def follow_remedy(cluster: harness.Cluster, case: Case) -> None:
    with Gate(cluster, **case.settings) as gate:
        with case.around(gate):
            send(gate, *case.requests)
        remedies = {each["reason"]: each["remedy"] for each in balancing(gate)["primary_reads"]}
        assert set(remedies) == {case.reason, case.first_reason or case.reason}, remedies
        for name in case.new_settings:
            assert re.sub(r"\d$", "N", name) in remedies[case.reason], remedies
        if case.ddl:
            send(gate, case.ddl)
        gate.write_conf(**case.new_settings)
        if case.restarts:
            gate.stop()
            gate.start()

        def is_balanced() -> bool:
            gate.reload()
            send(gate, *(case.new_requests or case.requests))
            return not reasons(gate) and balancing(gate)["standby_share"] > 0
        harness.wait_until(is_balanced, f"the remedy for {case.reason} has moved the read")


def test_following_a_remedy_moves_the_read_to_a_standby():
    with harness.Cluster(2) as cluster:
        prepare(cluster)
        for case in CASES:
            follow_remedy(cluster, case)


def test_status_and_check_config_suggest_the_parameter_for_drivers_where_it_helps(cluster):
    def suggestions(*command: str) -> list[str]:
        return re.findall(r"(?i)suggestion:.*?hint: +Set (\w+) = on.*causal_reads", command_output(gate, *command)
                          .replace("\n  HINT", " HINT"))
    driver, read_write = "load_balance_driver_transactions", "load_balance_read_write_transactions"
    with Gate(cluster) as gate:
        assert suggestions("status") == suggestions("--check-config") == [driver]
        assert command_output(gate, "status").endswith("No problems.\n")
        send(gate, READ)
        assert suggestions("status") == []
        send(gate, batch("BEGIN", READ), "COMMIT")
        assert suggestions("status") == [driver]
        gate.reload(**{driver: "on"})
        assert suggestions("status") == suggestions("--check-config") == []
        gate.reload(**{read_write: "off"})
        assert suggestions("status") == suggestions("--check-config") == suggestions("check") == [read_write]
        gate.write_conf(**{driver: "off", "load_balance_mode": "off"})
        assert suggestions("--check-config") == []
