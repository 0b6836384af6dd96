"""No reset closes a dblink connection, so one that user code leaves open must not reach another client."""

import itertools

from gate import Gate

STANDBYS = 1
ONE_CONNECTION = {"num_init_children": 1, "max_pool": 1, "weights": (1, 0)}
PID = "SELECT pg_backend_pid() FROM calls FOR UPDATE"
CALLS = (
    "SELECT open_named()",
    "SELECT open_unnamed()",
    "SELECT run('SELECT remote.dblink_' || 'connect(address())')",
    "DO $$BEGIN PERFORM remote.dblink_connect('own', address()); END$$",
    "INSERT INTO connecting VALUES (1)",
    "SELECT open_and_fail()",
)


def prepare(cluster):
    cluster.run(f"""
        CREATE SCHEMA remote; CREATE EXTENSION dblink SCHEMA remote;
        CREATE TABLE calls AS SELECT 1 AS i;
        CREATE FUNCTION address() RETURNS text LANGUAGE sql
            AS $$SELECT 'host=127.0.0.1 port={cluster.primary.port} user=postgres dbname=postgres'$$;
        CREATE FUNCTION open_named() RETURNS text LANGUAGE sql AS $$SELECT remote.dblink_connect('own', address())$$;
        CREATE FUNCTION open_unnamed() RETURNS text LANGUAGE sql AS $$SELECT remote.dblink_connect(address())$$;
        CREATE FUNCTION run(text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE $1; END$$;
        CREATE FUNCTION open_and_fail() RETURNS void LANGUAGE plpgsql
            AS $$BEGIN PERFORM open_named(); RAISE 'failed'; END$$;
        CREATE FUNCTION open_and_close() RETURNS void LANGUAGE plpgsql
            AS $$BEGIN PERFORM open_named(); PERFORM remote.dblink_disconnect('own'); END$$;
        CREATE FUNCTION opening() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM open_named(); RETURN NEW; END$$;
        CREATE TABLE connecting (i int);
        CREATE TRIGGER opening BEFORE INSERT ON connecting FOR EACH ROW EXECUTE FUNCTION opening();
        CREATE ROLE outsider LOGIN; GRANT SELECT, UPDATE ON calls TO outsider""")


def has_connection(client) -> bool:
    return any(not client.query(f"SELECT remote.dblink_exec({name}'RESET ALL')").error for name in ("'own', ", ""))


def test_a_connection_that_code_leaves_open_stays_with_its_session(cluster):
    for mode in ("session", "transaction"):
        with Gate(cluster, pool_mode=mode, **ONE_CONNECTION) as gate:
            for call in CALLS:
                with gate.wire() as own:
                    own.query(call)
                    assert has_connection(own), (mode, call)
                with gate.wire() as other:
                    assert not has_connection(other), (mode, call)


def test_no_client_gets_it_while_its_session_goes_on(cluster):
    with Gate(cluster, pool_mode="transaction", **{**ONE_CONNECTION, "num_init_children": 2}) as gate:
        for call in CALLS:
            with gate.wire() as own, gate.wire() as other:
                own.query(call)
                own.query("SELECT 1")
                assert not has_connection(other), call


def test_unknown_code_that_leaves_one_open_does_not_keep_others_waiting(cluster):
    with Gate(cluster, pool_mode="transaction", **ONE_CONNECTION) as gate:
        for _ in range(2):
            with gate.wire() as own, gate.wire() as other:
                assert not own.query(CALLS[2]).error
                pid = own.query(PID).one
                assert other.query(PID).one != pid
                assert not has_connection(other)


def test_discard_all_does_not_pass_it_on(cluster):
    for policy, call in itertools.product(("audit", "pin"), CALLS[:2]):
        with Gate(cluster, pool_mode="transaction", pin_unknown_functions=policy, **ONE_CONNECTION) as gate, \
                gate.wire() as own, gate.wire() as other:
            own.query(call)
            assert not own.query("DISCARD ALL").error
            assert not has_connection(other), (policy, call)


def test_code_that_leaves_none_shares_its_server_connection(cluster):
    for user, call in (("postgres", "SELECT open_and_close()"), ("outsider", "SELECT run('SELECT 1')")):
        with Gate(cluster, pool_mode="transaction", **ONE_CONNECTION) as gate, \
                gate.wire(user=user) as first, gate.wire(user=user) as second:
            pids = set()
            for client in (first, second) * 3:
                assert not client.query(call).error
                pids.add(client.query(PID).one)
            assert len(pids) == 1, user
