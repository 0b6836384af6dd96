"""What pgtorii's internal queries cost the servers: statements, round trips, connections and catalog rows."""

import re
import time
import urllib.request

import harness
import stage as stages
import wire
from server_cost import LOOKUP_ROUND_TRIPS, Meter
from stage import (CACHED, COUNTER_TABLE, NO_CATALOG_CHECKS, ON_PRIMARY, READ, SESSIONS, TRANSACTIONS, UNCACHED, Stage,
                   expect, outcome, play, run)

STANDBYS = 1
prepare = stages.prepare

WRITE = "UPDATE t SET v = v + 1"
OTHER_RELATIONS = "CREATE TABLE staging (v int); CREATE MATERIALIZED VIEW summary AS SELECT count(*) FROM staging;"
DYNAMIC_FUNCTION = "CREATE FUNCTION dynamic(s text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE s; END';"
DYNAMIC_CALL = f"SELECT dynamic('{WRITE}')"
TEMPORARY = ("CREATE TEMP TABLE staged (v int) ON COMMIT DROP", "INSERT INTO staged VALUES (1), (2)")
JOIN = "SELECT count(*) FROM staged JOIN t USING (v)"

# Statements that change no permanent definition, each with its SQLSTATE ("" for success).
NO_DDL = {
    "a typo": ("SELCT 1", "42601"),
    "a typo in Parse": (("SELCT 1",), "42601"),
    "TRUNCATE": ("TRUNCATE staging", ""),
    "REFRESH": ("REFRESH MATERIALIZED VIEW summary", ""),
    "a dropped temporary table": ("BEGIN; CREATE TEMP TABLE scratch (v int); DROP TABLE scratch; COMMIT", ""),
}
DDL = {
    "a new table": ("CREATE TABLE unrelated ()", ""),
    "a table that exists": ("CREATE TABLE IF NOT EXISTS staging (v int)", ""),
    "a partitioned table": ("CREATE TABLE parted (v int) PARTITION BY LIST (v); DROP TABLE parted", ""),
}


def audit_trigger(clauses: str = "SECURITY DEFINER SET search_path = public") -> str:
    return f"""CREATE TABLE audit (name text, at timestamptz, who text, v int);
        CREATE FUNCTION log_row() RETURNS trigger LANGUAGE plpgsql {clauses} AS
            'BEGIN INSERT INTO audit VALUES (TG_TABLE_NAME, now(), session_user, NEW.v); RETURN NEW; END';
        CREATE TRIGGER log_row AFTER UPDATE ON t FOR EACH ROW EXECUTE FUNCTION log_row();"""


def make_tables(stage: Stage, count: int, schema: str = "public") -> list[str]:
    """Creates `count` tables, and returns a SELECT for each."""
    stage.define(f"CREATE SCHEMA IF NOT EXISTS {schema};"
                 + "".join(f"CREATE TABLE {schema}.k{n} (v int);" for n in range(count)))
    return [f"SELECT v FROM k{n}" for n in range(count)]


def warm_client(stage: Stage, **startup) -> wire.Wire:
    """A client whose pool has a connection to each server."""
    client = stage.client(**startup)
    run(client, "SELECT 1", ON_PRIMARY + "SELECT 1")
    return client


def metric_by_purpose(stage: Stage, name: str) -> dict[str, float]:
    with urllib.request.urlopen(f"http://127.0.0.1:{stage.gate.rest_port}/metrics") as answer:
        found = re.findall(rf'^{name}{{purpose="(\w+)"}} (\S+)$', answer.read().decode(), re.MULTILINE)
    return {purpose: float(value) for purpose, value in found}


# The steady state ----------------------------------------------------------------------------------------------------

def check_no_overhead(stage: Stage, definitions: str, *requests: str | tuple) -> None:
    stage.define(COUNTER_TABLE + definitions)
    meter = Meter(stage)
    clients = [stage.client(user="app") for _ in range(2)]
    cost = meter.steady_cost(lambda: [meter.run(client, *requests, READ) for client in clients])
    assert not cost.statements and not cost.connections, cost


def check_only_resets(stage: Stage, definitions: str, *requests: str | tuple) -> None:
    """A shared connection is reset between the clients, in the round trip of a request."""
    stage.define(COUNTER_TABLE + definitions)
    meter = Meter(stage)
    clients = [stage.client(user="app") for _ in range(2)]
    cost = meter.steady_cost(lambda: [meter.run(client, *requests, READ) for client in clients], times=3)
    resets = {"RESET SESSION AUTHORIZATION", "RESET ROLE", "RESET ALL"}
    assert set(cost.statements) <= (resets if stage.settings.get("pool_mode") == "transaction" else set()), cost
    assert cost.round_trips <= 3 * len(clients) * len(requests) and not cost.connections, cost


def test_audit_triggers_add_no_round_trip(cluster):
    play(cluster, check_only_resets, UNCACHED, {"SECURITY DEFINER with a path": (audit_trigger(), WRITE)}, variants={
        "a path": (audit_trigger("SET search_path = public"), WRITE),
        "SECURITY DEFINER": (audit_trigger("SECURITY DEFINER"), (WRITE,)),
        "in a transaction": (audit_trigger(), "BEGIN", WRITE, "COMMIT"),
        "without clauses": (audit_trigger(""), WRITE)})


def test_password_hashing_adds_no_statement(cluster):
    play(cluster, check_no_overhead, UNCACHED, {"pgcrypto": (
        "CREATE EXTENSION pgcrypto; CREATE TABLE logins (hash text)",
        "INSERT INTO logins VALUES (crypt('x', gen_salt('md5')))")}, causal_reads="global")


def test_truncate_and_refresh_add_no_statement(cluster):
    play(cluster, check_no_overhead, UNCACHED, {
        "TRUNCATE": (OTHER_RELATIONS, "TRUNCATE staging"),
        "REFRESH": (OTHER_RELATIONS + "ALTER MATERIALIZED VIEW summary OWNER TO app",
                    "REFRESH MATERIALIZED VIEW summary")})


def test_tables_dropped_on_commit_add_no_statement(cluster):
    play(cluster, check_no_overhead, UNCACHED, {
        "in a transaction": ("", "BEGIN", *TEMPORARY, JOIN, "COMMIT"),
        "in a function": ("CREATE FUNCTION report() RETURNS bigint LANGUAGE plpgsql AS "
                          f"'BEGIN {'; '.join(TEMPORARY)}; RETURN ({JOIN}); END'", "SELECT report()")})


def test_a_new_role_needs_no_lookup(cluster):
    def run_case(stage, *requests):
        stage.define(COUNTER_TABLE)
        meter = Meter(stage)
        client = stage.client(user="member")
        costs = []
        for role in ("seller", "seller", "visitor"):
            with meter.counting() as cost:
                meter.run(client, *(each.format(role) for each in requests))
            costs.append(cost)
        assert not any("current_schemas" in each for each in costs[2].statements), costs
        assert costs[2].round_trips <= costs[1].round_trips, costs
    play(cluster, run_case, UNCACHED, {
        "SET": ("SET ROLE {}", READ),
        "SET LOCAL": ("BEGIN", "SET LOCAL ROLE {}", READ, "COMMIT"),
        "set_config": ("BEGIN", "SELECT set_config('search_path', 'public', true), set_config('role', '{}', true)",
                       READ, WRITE, "COMMIT")}, causal_reads="global")


def test_a_name_that_depends_on_the_role_is_resolved_for_it(cluster):
    """For the visitor, the name means a view that takes a lock, which a standby would grant too."""
    def run_case(stage, schemas: tuple[str, str], path: str, sql: str):
        harmless, locking = schemas
        stage.define(f"""CREATE SCHEMA IF NOT EXISTS {harmless}; CREATE SCHEMA IF NOT EXISTS {locking};
            CREATE VIEW {harmless}.v AS SELECT current_setting('port') AS port;
            CREATE VIEW {locking}.v AS SELECT current_setting('port') AS port FROM pg_advisory_xact_lock(1);
            CREATE FUNCTION public.f() RETURNS text STABLE LANGUAGE plpgsql SET search_path = "$user", public
                AS 'BEGIN RETURN (SELECT port FROM v); END';
            CREATE SCHEMA IF NOT EXISTS closed; REVOKE ALL ON SCHEMA closed FROM PUBLIC;
            GRANT USAGE ON SCHEMA closed TO seller, member""")
        client = stage.client(user="member")
        run(client, f"SET search_path = {path}")
        for role, server in (("NONE", cluster.standbys[0]), ("seller", cluster.standbys[0]),
                             ("visitor", cluster.primary)):
            run(client, f"SET ROLE {role}")
            expect(client, sql, str(server.port), role)
    play(cluster, run_case, UNCACHED, {
        "$user": (("public", "visitor"), "DEFAULT", "SELECT port FROM v"),
        "$user in a function": (("public", "visitor"), "public", "SELECT f()"),
        "USAGE": (("closed", "public"), "closed, public", "SELECT port FROM v")})


def test_one_server_with_session_pooling_gets_no_catalog_query(cluster):
    def run_case(stage):
        stage.define(COUNTER_TABLE + OTHER_RELATIONS + DYNAMIC_FUNCTION + audit_trigger())
        meter = Meter(stage)
        client = warm_client(stage)
        with meter.counting() as cost:
            meter.run(client, READ, WRITE, ("TABLE summary",), DYNAMIC_CALL, "BEGIN", *TEMPORARY, JOIN, "COMMIT",
                      "CREATE TABLE unrelated ()", "TABLE unrelated")
            time.sleep(0.3)  # longer than catalog_check_interval
            meter.run(client, READ)
        assert not cost.statements and not cost.connections, cost

    no_standby = {f"backend_{name}1": None for name in ("hostname", "port", "weight", "application_name")}
    play(cluster, run_case, SESSIONS, backend_weight0=1, catalog_check_interval="100ms", **no_standby)


def test_dynamic_sql_adds_one_round_trip(cluster):
    def run_case(stage):
        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION)
        meter = Meter(stage)
        client = stage.client(user="app")
        cost = meter.steady_cost(lambda: meter.run(client, DYNAMIC_CALL, READ), times=5)
        assert cost.round_trips <= 2 * 5 and not cost.connections, cost

    play(cluster, run_case, UNCACHED)


def test_a_statistics_report_that_is_due_neither_hides_ddl_nor_counts_as_ddl(cluster):
    def run_case(stage):
        def run_after_a_pause(*requests):
            time.sleep(1.1)  # longer than a backend's interval of statistics reports in every version
            meter.run(client, *requests)

        stage.define(COUNTER_TABLE + OTHER_RELATIONS + DYNAMIC_FUNCTION + "CREATE VIEW shown AS SELECT v FROM t")
        meter = Meter(stage)
        client = stage.client()
        cost = meter.steady_cost(lambda: run_after_a_pause(DYNAMIC_CALL, "TABLE shown"), times=1)
        assert cost.round_trips <= 2, cost
        run_after_a_pause("SELECT dynamic('CREATE OR REPLACE VIEW shown AS TABLE staging')")
        assert "public.staging" in outcome(client, "EXPLAIN (ROUTE) TABLE shown")

    play(cluster, run_case, TRANSACTIONS, catalog_wait_timeout="10s")


def test_repeated_dynamic_sql_does_not_read_pg_settings_but_finds_changed_settings(cluster):
    def run_case(stage, settings, change, name, wanted):
        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION + "CREATE EXTENSION pg_trgm")
        meter = Meter(stage)
        client, other = stage.client(user="app"), stage.client(user="app")
        show = ON_PRIMARY + f"SELECT current_setting('{name}', true) IS NOT DISTINCT FROM '{wanted}'"
        meter.run(client, *settings)
        cost = meter.steady_cost(lambda: meter.run(client, DYNAMIC_CALL))
        assert cost.statements and not any("pg_show_all_settings" in each for each in cost.statements), cost
        assert not client.query("SHOW POOL_PINS").rows
        run(client, f"SELECT dynamic($${change}$$)")
        expect(other, show, "f")
        expect(client, show, "t")
        expect(client, show.removeprefix(ON_PRIMARY), "t")

    play(cluster, run_case, TRANSACTIONS, {
        "a new setting": ((), "SET work_mem = 777", "work_mem", "777kB"),
        "a recorded setting": (("SET work_mem = 666", "SET app.n = 1"), "SET work_mem = 777", "work_mem", "777kB"),
        "a library that it loads": ((), "SELECT set_limit(0.75)", "pg_trgm.similarity_threshold", "0.75")})


def test_a_setting_that_code_gives_the_value_of_the_primary_applies_to_later_reads(cluster):
    def run_case(stage, change):
        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION + "CREATE FUNCTION prepare() RETURNS void LANGUAGE plpgsql AS"
                     " $$BEGIN SET work_mem = '4MB'; END$$")
        client = stage.client()
        run(client, *[DYNAMIC_CALL] * 3, change)
        expect(client, "SELECT current_setting('work_mem')", "4MB")

    cluster.standbys[0].set("work_mem", "5MB")
    try:
        play(cluster, run_case, TRANSACTIONS, {
            "DO": ("DO $$BEGIN SET work_mem = '4MB'; END$$",),
            "a function": ("SELECT prepare(), dynamic('SELECT 1')",)}, worker_threads=1)
    finally:
        cluster.standbys[0].set("work_mem", "4MB")


def test_clients_that_disconnect_at_once_cost_no_connections(cluster):
    def run_case(stage, definitions, request):
        def run_client():
            client = stage.client(user="app")
            meter.run(client, request)
            client.close()

        stage.define(COUNTER_TABLE + definitions)
        meter = Meter(stage)
        cost = meter.steady_cost(run_client, times=12)
        assert not cost.connections and not cost.cancels, cost

    play(cluster, run_case, TRANSACTIONS,
         {"an audit trigger": (audit_trigger(), WRITE), "dynamic SQL": (DYNAMIC_FUNCTION, DYNAMIC_CALL)},
         num_init_children=1)


# Lookups. The standby serves the reads, so all round trips to the primary are internal queries ------------------------

def test_workers_and_users_share_lookups(cluster):
    def run_case(stage, users, lookups):
        reads = make_tables(stage, 10)
        meter = Meter(stage)
        first, *others = (warm_client(stage, user=user) for user in users)
        meter.run(first, *reads)
        with meter.counting() as cost:
            for client in others:
                meter.run(client, *reads)
        assert cost.round_trips <= lookups * LOOKUP_ROUND_TRIPS, cost

    play(cluster, run_case, SESSIONS, {"workers": (["app"] * 8, 0), "users": (["postgres", "app", "member"], 2)},
         worker_threads=4)


def test_a_new_tenant_costs_one_lookup_and_then_nothing(cluster):
    def run_case(stage):
        def run_client(tenants):
            for tenant in tenants:
                meter.run(client, "BEGIN", f"SET LOCAL search_path = {tenant}", *reads, "COMMIT")

        first, *others = (f"s{n}" for n in range(4))
        for schema in (first, *others):
            reads = make_tables(stage, 15, schema)
        meter = Meter(stage)
        client = stage.client(user="app")
        meter.steady_cost(lambda: run_client([first]))
        with meter.counting() as cold:
            run_client(others * 2)
        warm = meter.steady_cost(lambda: run_client(others), times=2)
        assert cold.round_trips <= warm.round_trips + len(others) * LOOKUP_ROUND_TRIPS, (cold, warm)
        assert not warm.statements, warm

    play(cluster, run_case, TRANSACTIONS, load_balance_after_set_config="on", defer_begin="off")


def test_the_tables_of_a_schema_are_read_ahead_only_on_request(cluster):
    def run_case(stage, least, most):
        reads = make_tables(stage, 40)
        meter = Meter(stage)
        client = warm_client(stage)
        with meter.counting() as cost:
            meter.run(client, *reads, *(f"UPDATE k{n} SET v = 1" for n in range(40)))
        assert least <= sum("pgtorii: relations" in each for each in cost.statements) <= most, cost
        assert "public.k39" in outcome(client, "EXPLAIN (ROUTE) TABLE k39")

    play(cluster, run_case, UNCACHED, {"on": (1, 6)}, catalog_wait_timeout="10s", catalog_read_ahead="on")
    play(cluster, run_case, TRANSACTIONS, {"by default": (40, 80)}, catalog_wait_timeout="10s")


def test_ddl_outdates_a_table_that_was_read_ahead(cluster):
    def run_case(stage, is_direct):
        def is_noticed() -> bool:
            return outcome(client, "SELECT inet_server_port(), count(*) FROM k9") == f"{cluster.primary.port},0"

        reads = make_tables(stage, 10)
        client = stage.client()
        mark = cluster.primary.log.mark()
        run(client, *reads[:9])
        cluster.primary.log.wait_for("pgtorii: nearby_tables", mark)
        view = "DROP TABLE k9; CREATE VIEW k9 AS SELECT FROM pg_advisory_xact_lock(1) LIMIT 0"
        run(stage.direct() if is_direct else client, view)
        cluster.wait_for_replay()
        if is_direct:
            harness.wait_until(is_noticed, "the catalog check has found the view")
        assert is_noticed()

    play(cluster, run_case, TRANSACTIONS, {"through pgtorii": (False,), "elsewhere": (True,)},
         catalog_check_interval="2s", catalog_read_ahead="on")


def test_a_small_relcache_size_does_not_repeat_lookups(cluster):
    def run_case(stage):
        reads = make_tables(stage, 20)
        meter = Meter(stage)
        client = stage.client()
        cost = meter.steady_cost(lambda: meter.run(client, *reads))
        assert not cost.statements, cost

    play(cluster, run_case, TRANSACTIONS, relcache_size=5, num_init_children=2)


def test_more_tables_than_the_cache_holds_cost_lookups_but_no_checks(cluster):
    def run_case(stage):
        for first in range(0, tables, 500):
            stage.define("".join(f"CREATE TABLE k{n} ();" for n in range(first, first + 500)))
        reads = ["SELECT inet_server_port(), count(*) FROM " + ",".join(f"k{first + n}" for n in range(5))
                 for first in range(0, tables, 5)]
        meter = Meter(stage)
        client = stage.client()
        meter.run(client, *reads)
        with meter.counting() as cost:
            for read in reads:
                expect(client, read, f"{cluster.standbys[0].port},0")
        assert 0 < sum("pgtorii: relations" in each for each in cost.statements) <= len(reads), cost
        assert not any("pgtorii: effect_check" in each for each in cost.statements), cost

    tables = 1500
    play(cluster, run_case, TRANSACTIONS, relcache_size=8, catalog_wait_timeout="10s")


def check_reader_cost(stage: Stage, changes: dict, tables: int, lookups: int) -> None:
    """Limits the round trips to the primary from before each change until all tables have been read again."""
    reads = make_tables(stage, tables)
    stage.define(OTHER_RELATIONS)
    meter = Meter(stage)
    reader, changer = warm_client(stage), warm_client(stage)
    meter.run(reader, *reads)
    too_high = {}
    for name, (request, wanted) in changes.items():
        with meter.counting() as change:
            expect(changer, request, wanted)
        with meter.counting() as cost:
            meter.run(reader, *reads)
        if (cost.round_trips > lookups * LOOKUP_ROUND_TRIPS
                or change.round_trips + cost.round_trips > (lookups + 2) * LOOKUP_ROUND_TRIPS):
            too_high[name] = (change.round_trips, cost.round_trips)
    assert not too_high, f"round trips for the change, and for the reads: {too_high}"


def test_statements_that_change_no_definition_repeat_no_lookup(cluster):
    play(cluster, check_reader_cost, UNCACHED, {"five tables": (NO_DDL, 5, 0)})


def test_tables_in_use_are_read_again_in_batches_after_ddl(cluster):
    play(cluster, check_reader_cost, TRANSACTIONS, {"fifty tables": (DDL, 50, 5)})


def test_cached_results_survive_changes_of_other_objects(cluster):
    def run_case(stage, database):
        stage.define(COUNTER_TABLE + OTHER_RELATIONS)
        run(stage.direct(database="other"), stages.DROP_ALL + OTHER_RELATIONS)
        reader, changer = stage.client(), stage.client(database=database)
        run(changer, "TABLE staging", "TABLE summary")
        invalidated_by = []
        for name, (request, wanted) in (NO_DDL | DDL).items():
            stage.warm_up(reader, READ)
            expect(changer, request, wanted)
            run(changer, "SHOW POOL_PINS")  # waits out its session state check, which holds the only connections
            if not stage.is_hit(reader, READ):
                invalidated_by.append(name)
        assert not invalidated_by, invalidated_by

    play(cluster, run_case, CACHED, {"the same database": ("postgres",), "another one": ("other",)},
         **NO_CATALOG_CHECKS)


def test_lookups_start_no_parallel_workers(cluster):
    def run_case(stage):
        stage.define(COUNTER_TABLE + "ANALYZE")
        mark = cluster.primary.log.mark()
        run(stage.client(options="-c session_preload_libraries=auto_explain -c auto_explain.log_min_duration=0"), WRITE)
        assert "Append" in (plans := cluster.primary.log.since(mark)) and "Gather" not in plans

    play(cluster, run_case, TRANSACTIONS)


def test_a_slow_lookup_finishes_in_the_background(cluster):
    def run_case(stage):
        def wait_for_balancing(read):
            harness.wait_until(lambda: outcome(client, read) == str(cluster.standbys[0].port), f"{read} is balanced")

        stage.define(COUNTER_TABLE + "CREATE FUNCTION one() RETURNS int STABLE LANGUAGE sql AS 'SELECT 1'")
        meter = Meter(stage)
        client, locker = warm_client(stage), stage.direct(application_name="harness")
        wait_for_balancing("SELECT inet_server_port() FROM t")
        read = "SELECT inet_server_port() FROM one()"
        mark = cluster.primary.log.mark()
        with meter.counting() as cost:
            run(locker, "BEGIN", "LOCK pg_catalog.pg_aggregate")
            client.send(wire.query(read))
            cluster.primary.log.wait_for(re.escape(read), mark)
            time.sleep(1.2)  # far beyond catalog_wait_timeout
            run(locker, "ROLLBACK")
            assert client.answer().one == str(cluster.primary.port)
            wait_for_balancing(read)
        assert not cost.cancels and not cost.connections, cost
        assert "due to statement timeout" not in cluster.primary.log.since(mark)
        stage.gate.log.wait_for(r"catalog lookup on node 0 took \d+ ms")

    play(cluster, run_case, SESSIONS, catalog_wait_timeout="200ms")


def test_lookups_that_keep_failing_back_off_and_end_in_a_warning(cluster):
    def run_case(stage):
        def has_warned() -> bool:
            expect(client, read, str(cluster.primary.port))
            return bool(re.search("WARNING: +catalog lookup failed on node 0", stage.gate.log.since()))

        stage.define(COUNTER_TABLE + "REVOKE SELECT ON pg_attribute FROM PUBLIC")
        try:
            client, read = stage.client(user="app"), "SELECT inet_server_port() FROM t"
            harness.wait_until(has_warned, "the failures are logged as a warning")
            assert stage.gate.log.since().count("permission denied for table pg_attribute") <= 4
        finally:
            stage.define("GRANT SELECT ON pg_attribute TO PUBLIC")

    play(cluster, run_case, TRANSACTIONS, worker_threads=1, **NO_CATALOG_CHECKS)


# The periodic check for catalog changes (catalog_check_interval) -----------------------------------------------------

def test_the_periodic_check_does_not_read_unused_objects(cluster):
    def run_case(stage):
        def rows_read() -> int:
            return cluster.primary.one("SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_sys_tables"
                                       " WHERE relid = 'pg_proc'::regclass")

        def run_checks() -> None:
            with meter.counting() as cost:
                harness.wait_until(lambda: outcome(client, READ) and cost.round_trips >= 2 * LOOKUP_ROUND_TRIPS,
                                   "checks have run")
            # A backend reports its counters when it ends.
            cluster.primary.terminate("SELECT pid FROM pg_stat_activity"
                                      " WHERE datname = 'postgres' AND pid <> pg_backend_pid()")

        stage.define(COUNTER_TABLE + "".join(
            f"CREATE FUNCTION who{n}() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN current_user; END';"
            for n in range(functions)))
        stage.define("CREATE FUNCTION slug(s text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower(s)'")
        meter = Meter(stage)
        client = stage.client()
        run_checks()
        before = rows_read()
        run_checks()
        rows = rows_read() - before
        assert rows < functions, f"{rows} rows of pg_proc were read"

    functions = 1000
    if cluster.major < 15:
        raise harness.NotApplicable("the statistics collector reports counters late")
    play(cluster, run_case, TRANSACTIONS, catalog_check_interval="200ms")


def test_the_periodic_check_opens_no_second_connection_for_one_slow_client(cluster):
    """The catalog expires two intervals after a check, and a lookup then needs its own connection. So each pause counts
    from the last check, and the interval exceeds the time for which a check waits for a login."""
    def run_case(stage, read):
        def check_count() -> float:
            return metric_by_purpose(stage, "pgtorii_internal_queries_total")["catalog_check"]

        def read_after_interval(checked_at: float) -> float:
            """Returns the time at which the read's check has ended. None is due if the previous one began late."""
            time.sleep(max(0.0, checked_at + 1.01 - time.monotonic()))
            before = check_count()
            meter.run(client, ON_PRIMARY + read)
            give_up = time.monotonic() + 3
            harness.wait_until(lambda: check_count() > before or time.monotonic() > give_up, "the check has ended")
            return time.monotonic()

        stage.define(COUNTER_TABLE)
        meter = Meter(stage)
        client = stage.client(user="app")
        meter.run(client, READ, ON_PRIMARY + read)
        last_check = read_after_interval(time.monotonic())
        meter.wait_for_quiet()
        cluster.primary.terminate("SELECT pid FROM pg_stat_activity WHERE usename = 'app'")
        with meter.counting() as cost:
            for _ in range(6):
                last_check = read_after_interval(last_check)
        assert cost.statements and cost.connections <= 1, cost

    play(cluster, run_case, TRANSACTIONS, {"a quick read": (READ,), "a slow read": (READ + ", pg_sleep(0.1)",)},
         catalog_check_interval="1s", rest_open_metrics="on")


def test_periodic_checks_of_many_databases_displace_no_connection(cluster):
    def run_case(stage):
        def read_all():
            stage.define(WRITE)  # without a commit, the periodic catalog check reads no object
            time.sleep(0.25)
            for client in clients:
                meter.run(client, ON_PRIMARY + READ)

        stage.define(COUNTER_TABLE)
        for name in databases:
            stage.define(f"CREATE DATABASE {name} TEMPLATE template0")
            run(stage.direct(database=name), COUNTER_TABLE)
        meter = Meter(stage)
        clients = [stage.client(database=name) for name in databases]
        cost = meter.steady_cost(read_all)
        assert cost.round_trips > 3 * len(clients) and not cost.connections, cost

    databases = [f"tenant{n}" for n in range(10)]
    play(cluster, run_case, TRANSACTIONS, num_init_children=4, max_pool=3, catalog_check_interval="200ms")


def test_metrics_count_internal_queries_by_purpose(cluster):
    def run_case(stage):
        def counts_every_purpose(name: str) -> bool:
            for client in clients:
                run(client, READ, DYNAMIC_CALL)
            return purposes <= {purpose for purpose, value in metric_by_purpose(stage, name).items() if value > 0}

        stage.define(COUNTER_TABLE + DYNAMIC_FUNCTION)
        clients = [stage.client(), stage.client()]
        run(clients[0], "SET work_mem = '5MB'")
        for name in ("pgtorii_internal_queries_total", "pgtorii_internal_query_seconds_total"):
            assert purposes <= set(metric_by_purpose(stage, name)), f"{name}: {metric_by_purpose(stage, name)}"
            harness.wait_until(lambda metric=name: counts_every_purpose(metric), f"{name} has grown for each purpose")

    purposes = {"catalog_lookup", "catalog_check", "state_check", "session_setup"}
    play(cluster, run_case, TRANSACTIONS, rest_open_metrics="on", catalog_check_interval="100ms")
