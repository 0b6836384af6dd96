"""A READ COMMITTED transaction that has only read continues on another server. Any other gets 40001."""

import contextlib
import itertools
import signal

import harness
from restarts import Restarts
from scenario import PORT_QUERY, AdminGate, kill, prepared, scenario, stop_streaming
from wire import SYNC, Wire, ask, bind, describe_statement, execute, parse, query

READ = "SELECT count(*) FROM t"
# A transaction cannot move to another server if the catalog lookup for one of its reads has timed out.
WAIT_FOR_CATALOG = {"weights": (1, 0), "catalog_wait_timeout": "60s"}


def client_after(gate: AdminGate, *requests: str | bytes, **start_up) -> Wire:
    """Returns a new client that has run these requests without an error."""
    client = gate.wire(**start_up)
    for request in requests:
        answer = client.ask(query(request) if isinstance(request, str) else request)
        assert not answer.error, answer
    return client


@contextlib.contextmanager
def lossless_cluster(**settings):
    """Yields two servers and pgtorii. A failover loses no commit, and the new primary needs no standby to commit."""
    with prepared(harness.Cluster(1)) as cluster:
        cluster.primary.set("synchronous_standby_names", "standby1")
        with AdminGate(cluster, **settings) as gate:
            gate.until_probed(cluster.primary, 2)
            yield cluster.servers, gate


def test_a_transaction_that_may_have_read_a_lost_commit_fails():
    for settings in ({}, {"pool_mode": "transaction"}, {"backend_clustering_mode": "raw", "waits": False}):
        with scenario(1, **WAIT_FOR_CATALOG, **settings) as (servers, gate):
            stop_streaming(servers[1])
            gate.write()
            readers = [client_after(gate, *["BEGIN", "COMMIT"] * earlier, "BEGIN", form(READ))
                       for earlier in (0, 3) for form in (query, ask)]
            begun = client_after(gate, READ, "BEGIN", "SET LOCAL work_mem = '7MB'")
            kill(servers[0])
            gate.until_primary(1)
            for client in readers:
                answer = client.query(READ)
                assert answer.error and answer.error["C"] == "40001" and answer.status == "E", (settings, answer)
                assert client.query("ROLLBACK").status == "I" and client.query(READ).one == "0"
            assert begun.query(READ).one == "0"


def test_an_idle_transaction_moves_with_its_settings_and_savepoints():
    for how, settings in ((signal.SIGQUIT, {"load_balance_mode": "off"}),
                          (signal.SIGINT, {"pool_mode": "transaction"})):
        with lossless_cluster(**settings) as (servers, gate):
            servers[0].cluster.run("""INSERT INTO t VALUES (1), (2); GRANT ALL ON t TO plain;
                ALTER TABLE t ENABLE ROW LEVEL SECURITY;
                CREATE POLICY own ON t USING (i = current_setting('app.i')::int)""")
            tenant = client_after(gate, "BEGIN", "SET LOCAL ROLE plain",
                                  ask("SELECT set_config('app.i', $1, true)", "2"),
                                  parse("SELECT i FROM t", "own") + SYNC, READ)
            writer = client_after(gate, *["BEGIN", "COMMIT"] * 3, "BEGIN", READ)
            nested = client_after(gate, "BEGIN READ ONLY", "SAVEPOINT a", READ, 'SAVEPOINT "B"',
                                  "SAVEPOINT c", "RELEASE c")
            ends = {end: client_after(gate, "BEGIN", "SET work_mem = '7MB'", READ) for end in ("COMMIT", "ROLLBACK")}
            servers[0].stop(how)

            assert tenant.ask(bind(statement="own") + execute() + SYNC).rows == [("2",)]
            assert tenant.query("COMMIT").tags == ["COMMIT"] and tenant.query(READ).one == "2"
            assert writer.query("INSERT INTO t VALUES (3)").status == "T" and servers[1].one(READ) == 2
            assert writer.query("COMMIT").tags == ["COMMIT"] and servers[1].one(READ) == 3
            assert nested.query("DELETE FROM t").error["C"] == "25006"
            assert nested.query("ROLLBACK TO c").error["C"] == "3B001"
            assert nested.query('ROLLBACK TO "B"').status == "T"
            for end, client in ends.items():
                assert client.ask(ask(end)).tags == [end]
                assert (client.query("SHOW work_mem").one == "7MB") == (end == "COMMIT")


def test_a_read_under_way_is_run_again():
    for lost, weights in ((0, (1, 0)), (1, (0, 1))):
        with lossless_cluster(weights=weights, health_check_max_retries=2) as (servers, gate):
            requests = {query(f"{PORT_QUERY}, count(*) FROM t"): "TDCZ",
                        ask(f"{PORT_QUERY}, count(*) FROM t"): "12TDCZ"}
            if lost == 0:
                requests |= {query("COMMIT"): "CZ", ask("SET LOCAL work_mem = '7MB'"): "12nCZ",
                             parse("DELETE FROM t", "later") + SYNC: "1Z"}
            clients = [client_after(gate, "BEGIN", f"{PORT_QUERY}, count(*) FROM t") for _ in requests]
            servers[lost].freeze()
            for client, request in zip(clients, requests, strict=True):
                client.send(request)
            gate.primary()  # a round trip, during which the requests are forwarded
            servers[lost].stop(signal.SIGKILL)
            for client, kinds in zip(clients, requests.values(), strict=True):
                answer = client.answer()
                assert answer.kinds == kinds and answer.status == ("I" if kinds == "CZ" else "T"), answer
                assert answer.rows == [(str(servers[1 - lost].port), "0")] * kinds.count("D")
                assert client.query("COMMIT").tags == ["COMMIT"]


def test_role_and_settings_survive_a_loss_at_any_step():
    identity = "SELECT current_user || current_setting('app.i'), count(*) FROM t"
    steps = ["BEGIN", "SET LOCAL ROLE plain", "SELECT set_config('app.i', '7', true)", identity, identity, "COMMIT"]
    for mode, lost, weights in (("session", 0, (1, 0)), ("transaction", 0, (1, 0)), ("transaction", 0, (0, 1)),
                                ("transaction", 1, (0, 1))):
        with lossless_cluster(weights=weights, pool_mode=mode, num_init_children=30) as (servers, gate):
            servers[0].cluster.run("GRANT ALL ON t TO plain")
            # `earlier` varies, because after several transactions pgtorii defers BEGIN until the next statement.
            cases = [(client_after(gate, *map(form, steps * earlier + steps[:step])), form, steps[step:])
                     for step, form, earlier in itertools.product(range(5, -1, -1), (query, ask), (1, 5))]
            servers[lost].freeze()
            for client, form, rest in cases:
                client.send(form(rest[0]))
            gate.primary()
            servers[lost].stop(signal.SIGKILL)
            for client, form, rest in cases:
                for sql, answer in zip(rest, [client.answer(), *(client.ask(form(each)) for each in rest[1:])]):
                    assert not answer.error and (sql != identity or answer.rows == [("plain7", "0")]), (rest, answer)


def test_statements_survive_the_loss_of_the_primary_during_a_checkout():
    other = "SELECT current_setting('app.other', true)"
    with lossless_cluster(weights=(1, 0), pool_mode="transaction") as (servers, gate):
        prepared = client_after(gate, parse(READ, "s") + describe_statement("s") + SYNC, READ, other)
        looking_up = client_after(gate, "BEGIN", READ)  # its next statement waits for the catalog
        client_after(gate, "DEALLOCATE ALL", "SET app.other = 1")
        exchanging = client_after(gate, "BEGIN")  # its next statement needs a connection without app.other
        prepared.query("BEGIN")  # its connection has yet to describe the statement
        servers[0].freeze()
        looking_up.send(query("SELECT abs(1)"))
        exchanging.send(query(other))
        prepared.send(bind(statement="s") + execute() + SYNC)
        gate.primary()
        servers[0].stop(signal.SIGKILL)
        assert [each.answer().rows for each in (exchanging, prepared, looking_up)] == [[(None,)], [("0",)], [("1",)]]


def test_a_statement_that_is_being_prepared_again_survives_the_loss_of_the_primary():
    with lossless_cluster(pool_mode="transaction", **WAIT_FOR_CATALOG) as (servers, gate):
        client = client_after(gate, f"PREPARE s AS {READ}", "EXECUTE s")
        servers[0].terminate("SELECT pid FROM pg_stat_activity WHERE application_name <> 'harness'"
                             " AND backend_type = 'client backend'")
        assert client.query("BEGIN").status == "T"
        servers[0].freeze()
        client.send(query("EXECUTE s"))
        gate.primary()
        servers[0].stop(signal.SIGKILL)
        assert client.answer().rows == [("0",)]


def test_a_read_is_run_again_while_the_health_check_still_retries():
    with lossless_cluster(failover_on_backend_error="off", health_check_max_retries=100,
                          **WAIT_FOR_CATALOG) as (servers, gate):
        client = client_after(gate, "BEGIN", READ)
        servers[0].freeze()
        client.send(query(READ))
        gate.primary()
        servers[0].stop(signal.SIGKILL)
        gate.log.wait_for("health check failed on node 0", alive=gate.process)
        gate.until_probed(servers[1])
        servers[0].start()
        assert client.answer().rows == [("0",)]


def test_a_transaction_right_after_a_failover_can_move_again():
    """Without a catalog lookup, the read would be treated as a call of an unknown function."""
    with lossless_cluster(worker_threads=1, **WAIT_FOR_CATALOG) as (servers, gate):
        client, looking_up = client_after(gate, "SELECT 1"), client_after(gate, "SELECT 1")
        servers[0].freeze()
        looking_up.send(query("SELECT abs(1)"))
        gate.primary()
        servers[0].stop(signal.SIGKILL)
        looking_up.answer()
        assert client.query("BEGIN").status == client.query(READ).status == "T"
        servers[1].terminate("SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction'")
        assert client.query("SELECT 1").rows == [("1",)]


def test_a_waiting_write_notices_that_its_server_was_restarted():
    with prepared(harness.Cluster(2)) as cluster, Restarts(cluster) as restarts, \
            AdminGate(cluster, restart_command=restarts.command) as gate:
        client = client_after(gate, "INSERT INTO t VALUES (1)")
        stop = cluster.primary.stop

        def write_and_stop(*how):
            cluster.primary.stop = stop
            client.send(query("INSERT INTO t VALUES (1)"))
            gate.primary()
            stop(*how)
            kill(cluster.servers[1])
        cluster.primary.stop = write_and_stop
        assert "no longer available" in gate.refusal("J", 1)
        assert client.answer().tags == ["INSERT 0 1"]


def test_transactions_with_writes_locks_or_snapshots_fail_with_40001():
    with lossless_cluster(weights=(1, 0), num_init_children=30) as (servers, gate):
        servers[0].cluster.run("""INSERT INTO t VALUES (1), (2); CREATE VIEW locking AS SELECT * FROM t FOR SHARE;
            CREATE FUNCTION locks() RETURNS void STABLE LANGUAGE sql AS 'SELECT pg_advisory_xact_lock(2)';
            CREATE FUNCTION writes() RETURNS void LANGUAGE sql AS 'INSERT INTO t VALUES (3)';
            CREATE FUNCTION notifies() RETURNS void STABLE LANGUAGE sql AS $$SELECT pg_notify('c', '')$$;
            CREATE VIEW notifying AS SELECT notifies()::text;
            CREATE FUNCTION calls() RETURNS void STABLE LANGUAGE sql AS 'SELECT writes()';
            CREATE FUNCTION stores() RETURNS oid STABLE LANGUAGE sql AS 'SELECT lo_create(0)';
            ALTER ROLE plain SET default_transaction_isolation = 'repeatable read'""")
        clients = {each: client_after(gate, "BEGIN", each, "SELECT 1") for each in (
            "INSERT INTO t VALUES (3)", "SELECT * FROM t FOR SHARE", "SELECT * FROM locking", "SELECT locks()",
            "SELECT notifies()", "SELECT * FROM notifying", "SELECT calls()", "SELECT stores()",
            "SELECT writes()", "LOCK t IN ACCESS SHARE MODE", "SELECT pg_advisory_xact_lock(1)", "NOTIFY c",
            "SELECT pg_notify('c', '')", "SELECT txid_current()", "SELECT pg_export_snapshot()",
            "DECLARE c CURSOR FOR SELECT 1", "SET CONSTRAINTS ALL DEFERRED", "EXPLAIN ANALYZE INSERT INTO t VALUES (3)",
            "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "SAVEPOINT s; SET LOCAL work_mem = '7MB'",
            parse("SELECT * FROM t") + bind(portal="p") + execute("p", 1) + SYNC)}
        clients["the role's level"] = client_after(gate, "BEGIN", "SELECT 1", user="plain")
        clients["a level before BEGIN"] = client_after(gate, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; BEGIN",
                                                       READ)
        suspended = client_after(gate, "BEGIN", parse("SELECT * FROM t") + bind() + execute(rows=1) + SYNC)
        kill(servers[0])
        gate.until_primary(1)
        assert suspended.ask(execute() + SYNC).error["C"] == "40001"
        for what, client in clients.items():
            answer = client.query("COMMIT")
            assert answer.error and answer.error["C"] == "40001" and answer.status == "I", (what, answer)


def test_a_write_hidden_by_an_outdated_catalog_cache_is_not_dropped():
    for is_noticed in (False, True):
        with lossless_cluster(worker_threads=1, **WAIT_FOR_CATALOG) as (servers, gate):
            servers[0].cluster.run("CREATE FUNCTION f() RETURNS int STABLE LANGUAGE sql AS 'SELECT 1'")
            backends = "SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction'"
            client = client_after(gate, "BEGIN", "SELECT f()")
            servers[0].terminate(backends)
            assert client.query("COMMIT").tags == ["COMMIT"]

            servers[0].cluster.run("CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE sql"
                                   " AS 'INSERT INTO t VALUES (1) RETURNING i'")
            client = client_after(gate, "BEGIN", "SELECT f()")
            if is_noticed:
                client_after(gate, "CREATE TABLE other ()", READ)
            servers[0].terminate(backends)
            answer = client.query("COMMIT")
            assert answer.error and answer.error["C"] == "40001", answer


def test_the_default_isolation_level_of_the_failed_server_applies():
    with lossless_cluster(weights=(1, 0)) as (servers, gate):
        servers[0].set("default_transaction_isolation", "repeatable read")
        gate.until_probed(servers[0])
        strict, explicit = (client_after(gate, "BEGIN", READ),
                            client_after(gate, "BEGIN ISOLATION LEVEL READ COMMITTED", READ))
        kill(servers[0])
        assert strict.query(READ).error["C"] == "40001"
        assert explicit.query(READ).one == "0"
