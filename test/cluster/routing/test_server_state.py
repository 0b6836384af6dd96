"""Reads whose results differ on a standby (recovery status, sequences, statistics), and cursors used by name."""

import psycopg2

import wire
from gate import Gate
from wire import SYNC, bind, execute, parse

PORT_QUERY = "SELECT inet_server_port()"


def standby_setting(cluster) -> str:
    """A setting that is on only on standbys. in_hot_standby came with PostgreSQL 14."""
    return "in_hot_standby" if cluster.major >= 14 else "transaction_read_only"


def prepare(cluster):
    in_recovery = "SELECT pg_is_in_recovery()"
    body = f"BEGIN ATOMIC {in_recovery}; END" if cluster.major >= 14 else f"AS '{in_recovery}'"
    naming = "c := 'c';" if cluster.major >= 16 else ""  # before 16, a bound cursor had the name of its variable
    cluster.run(f"""
        CREATE TABLE t (i int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 9);
        CREATE TABLE written (i int); CREATE TABLE other (i int);
        CREATE SEQUENCE s; CREATE VIEW number_view AS SELECT last_value FROM s;
        CREATE FUNCTION last_number() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT last_value FROM s';
        CREATE VIEW activity AS SELECT pid, query FROM pg_stat_activity;
        CREATE VIEW role_view AS SELECT setting FROM pg_settings WHERE name = '{standby_setting(cluster)}';
        CREATE FUNCTION is_primary() RETURNS boolean STABLE LANGUAGE sql AS 'SELECT NOT pg_is_in_recovery()';
        CREATE FUNCTION is_standby() RETURNS boolean STABLE LANGUAGE sql {body};
        CREATE VIEW is_standby_view AS SELECT is_standby();
        CREATE FUNCTION opens() RETURNS refcursor STABLE LANGUAGE plpgsql AS
            $$ DECLARE c refcursor := 'c'; BEGIN OPEN c FOR SELECT i FROM t ORDER BY i; RETURN c; END $$;
        CREATE FUNCTION opens_as(c refcursor) RETURNS void STABLE LANGUAGE plpgsql AS
            $$ BEGIN OPEN c FOR SELECT i FROM t ORDER BY i; END $$;
        CREATE FUNCTION opens_two() RETURNS SETOF refcursor STABLE LANGUAGE plpgsql AS
            $$ DECLARE c refcursor := 'c'; d refcursor := 'd';
            BEGIN OPEN c FOR SELECT i FROM t ORDER BY i; RETURN NEXT c; OPEN d FOR SELECT 1; RETURN NEXT d; END $$;
        CREATE FUNCTION opens_quietly() RETURNS int STABLE LANGUAGE plpgsql AS
            $$ DECLARE c CURSOR FOR SELECT i FROM t ORDER BY i; BEGIN {naming} OPEN c; RETURN 1; END $$;
        CREATE FUNCTION only_says() RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN RETURN 'open c;'; END $$;
        CREATE FUNCTION f_writes() RETURNS void LANGUAGE sql AS 'INSERT INTO written VALUES (1)';
        CREATE FUNCTION f_unknown() RETURNS void LANGUAGE sql AS 'INSERT INTO other VALUES (1)'""")
    cluster.wait_for_replay()


def client_per_pool_mode(cluster, **settings):
    """Yields a client in each pool mode, whose reads go to a standby."""
    for mode in ("session", "transaction"):
        with Gate(cluster, pool_mode=mode, **settings) as gate, gate.wire() as client:
            assert client.query(PORT_QUERY).one != str(cluster.primary.port)
            yield client


def primary_checks(setting: str) -> dict[str, str]:
    """Returns the queries by which clients recognize a primary, each with a primary's answer."""
    return {
        # The first five are sent by pgjdbc, pgx, libpq before PostgreSQL 14, and Npgsql.
        "show transaction_read_only": "off", "SHOW transaction_read_only": "off",
        "SELECT pg_catalog.pg_is_in_recovery()": "f", "select pg_is_in_recovery()": "f",
        "SHOW default_transaction_read_only": "off",
        f"SHOW {setting}": "off", f'SHOW "{setting.title()}"': "off",
        f"SELECT current_setting('{setting}')": "off",
        "SELECT pg_catalog.current_setting('transaction_read_only', true)": "off",
        f"SELECT current_setting('{setting[:3]}' || '{setting[3:]}')": "off",
        f"SELECT setting FROM pg_settings WHERE name = '{setting}'": "off",
        f"SELECT setting FROM pg_show_all_settings() WHERE name = '{setting}'": "off",
    }


def test_clients_that_look_for_the_primary_find_it(cluster):
    setting = standby_setting(cluster)
    for client in client_per_pool_mode(cluster):
        for sql, wanted in primary_checks(setting).items():
            assert client.query(sql).one == wanted, sql
            assert client.ask(wire.ask(sql)).one == wanted, sql
        assert dict(row[:2] for row in client.query("SHOW ALL").rows)[setting] == "off"
        assert client.ask(parse("SELECT current_setting($1)"), bind(setting), execute(), SYNC).one == "off"
        # Npgsql sends both queries before one Sync.
        answer = client.ask(parse("select pg_is_in_recovery()"), bind(), execute(),
                            parse("SHOW default_transaction_read_only"), bind(), execute(), SYNC)
        assert [row[0] for row in answer.rows] == ["f", "off"]
        # The reads after these queries still go to the standby.
        client.query("BEGIN")
        assert client.query("SHOW transaction_read_only").one == "off"
        assert client.query(f"SELECT current_setting('{setting}')").one == "off"
        assert client.query(PORT_QUERY).one != str(cluster.primary.port)
        client.query("COMMIT")
        client.query("BEGIN READ ONLY")
        assert client.query("SHOW transaction_read_only").one == "on"
        client.query("COMMIT")


def test_libpq_finds_a_primary(cluster):
    with Gate(cluster) as gate:
        for attributes in ("read-write", "primary"):
            for _ in range(5):
                psycopg2.connect(host="127.0.0.1", port=gate.port, user="postgres", dbname="postgres",
                                 target_session_attrs=attributes).close()


def test_function_lists_do_not_hide_the_primary(cluster):
    for client in client_per_pool_mode(cluster, write_function_list="f_writes"):
        assert client.query("SELECT pg_is_in_recovery()").one == "f"


def test_a_sequence_is_read_on_the_primary(cluster):
    for client in client_per_pool_mode(cluster):
        client.query("SELECT setval('s', 1, false)")
        client.query("SELECT nextval('s')")
        assert client.query("SELECT nextval('s')").one == "2"
        cluster.wait_for_replay()
        for sql in ("SELECT last_value FROM s", "TABLE public.s", "SELECT * FROM number_view",
                    "SELECT last_value FROM pg_sequences WHERE sequencename = 's'",
                    "SELECT pg_sequence_last_value('s')", "COPY (SELECT last_value FROM s) TO STDOUT"):
            answer = client.query(sql)
            found = answer.rows[0][0] if answer.rows else answer.messages[1].text().strip()
            assert found == "2", (sql, found)
        assert client.ask(wire.ask("SELECT last_value FROM s")).one == "2"
        client.query("PREPARE p AS SELECT last_value FROM s")
        assert client.query("EXECUTE p").one == "2"


def test_a_sequence_is_read_on_the_primary_although_table_checks_are_off(cluster):
    checks = {"check_temp_table": "none", "check_unlogged_table": "off", "write_function_list": "f_writes"}
    for client in client_per_pool_mode(cluster, **checks):
        client.query("SELECT setval('s', 1, false)")
        client.query("SELECT nextval('s')")
        client.query("SELECT nextval('s')")
        cluster.wait_for_replay()
        for sql in ("SELECT last_value FROM s", "TABLE s", "SELECT * FROM number_view"):
            assert client.query(sql).rows[0][0] == "2", sql
        client.query("SELECT nextval('s')")
        assert client.ask(wire.ask("SELECT last_value FROM s")).one == "3"


def test_views_and_functions_that_read_server_state_run_on_the_primary(cluster):
    for client in client_per_pool_mode(cluster):
        for sql, wanted in (("SELECT is_primary()", "t"), ("SELECT is_standby()", "f"),
                            ("SELECT * FROM is_standby_view", "f"), ("SELECT setting FROM role_view", "off")):
            assert client.query(sql).one == wanted, sql
        assert "/* mark */" in "".join(row[0] for row in client.query("SELECT query FROM activity /* mark */").rows)
        with cluster.primary.session(application_name="seen") as seen:
            pid = seen.one("SELECT pg_backend_pid()")
            assert client.query(f"SELECT count(*) FROM activity WHERE pid = {pid}").one == "1"
        client.query("SELECT setval('s', 1, false)")
        client.query("SELECT nextval('s')")
        cluster.wait_for_replay()
        assert client.query("SELECT last_number()").one == "1"


def test_statistics_functions_run_on_the_primary(cluster):
    """The pg_stat_get_*() functions must agree with the statistics views, which are read on the primary."""
    with Gate(cluster) as gate, gate.wire() as client:
        for sql in ("SELECT pg_stat_get_db_numbackends(1) /* mark */",
                    "SELECT * FROM pg_stat_get_activity(1) /* mark */",
                    "SELECT pg_catalog.pg_stat_get_tuples_inserted('t'::regclass) /* mark */"):
            mark = cluster.primary.log.mark()
            assert client.query(sql).error is None
            assert "/* mark */" in cluster.primary.log.since(mark), sql


# Cursors -------------------------------------------------------------------------------------------------------------

ALL_ROWS = [(str(i),) for i in range(1, 10)]


def test_a_cursor_of_a_function_is_found(cluster):
    for client in client_per_pool_mode(cluster):
        for call in ("SELECT opens()", "SELECT opens_as('c')", "SELECT * FROM opens_two()", "SELECT opens_quietly()"):
            client.query("BEGIN")
            assert client.query(call).error is None, call
            assert client.query("FETCH ALL FROM c").rows == ALL_ROWS, call
            client.query("COMMIT")
            client.ask(wire.ask("BEGIN"))
            client.ask(wire.ask(call))
            assert client.ask(wire.ask("FETCH ALL FROM c")).rows == ALL_ROWS, call
            client.ask(wire.ask("COMMIT"))
        mark = cluster.primary.log.mark()
        assert client.query("SELECT only_says() /* mark */").one == "open c;"
        assert "/* mark */" not in cluster.primary.log.since(mark)


def test_function_lists_do_not_hide_a_cursor(cluster):
    for lists in ({"write_function_list": "f_writes"}, {"read_only_function_list": "opens,inet_server_port"}):
        for client in client_per_pool_mode(cluster, **lists):
            for run in (client.query, lambda sql, session=client: session.ask(wire.ask(sql))):
                run("BEGIN")
                assert run("SELECT opens()").one == "c"
                assert run("FETCH ALL FROM c").rows == ALL_ROWS
                run("COMMIT")


def test_where_current_of_a_standby_portal_succeeds_on_retry(cluster):
    """The first attempt fails with SQLSTATE 40001, which frameworks retry."""
    for client in client_per_pool_mode(cluster):
        for wanted in ("40001", ""):
            client.query("BEGIN")
            answer = client.ask(parse("SELECT i FROM t /* updated */"), bind(portal="p"), execute("p", 3), SYNC)
            third = answer.rows[2]
            answer = client.query("UPDATE t SET i = i WHERE CURRENT OF p RETURNING i")
            assert (answer.error["C"] if answer.error else "") == wanted, answer.error
            assert answer.rows == ([] if wanted else [third])
            client.query("ROLLBACK")
        client.query("BEGIN")
        assert client.query("FETCH 1 FROM nowhere").error["C"] == "34000"
        client.query("ROLLBACK")


def test_an_unknown_portal_is_no_reason_to_retry(cluster):
    for client in client_per_pool_mode(cluster):
        for request in (wire.query("FETCH nowhere"), execute("nowhere") + SYNC):
            client.query("BEGIN")
            assert client.ask(parse(PORT_QUERY), bind(portal="p"), execute("p", 1),
                              SYNC).one != str(cluster.primary.port)
            assert client.ask(request).error["C"] == "34000"
            client.query("ROLLBACK")


def test_fetch_move_and_close_find_a_protocol_level_portal(cluster):
    for client in client_per_pool_mode(cluster):
        client.ask(wire.ask("BEGIN"))
        answer = client.ask(parse(f"SELECT i, ({PORT_QUERY}) FROM t ORDER BY i"), bind(portal="P 1"), execute("P 1", 2),
                            SYNC)
        assert [row[0] for row in answer.rows] == ["1", "2"]
        assert answer.rows[0][1] != str(cluster.primary.port)
        assert client.query("FETCH 2 FROM \"P 1\"").rows[-1][0] == "4"
        assert client.ask(wire.ask("FETCH NEXT FROM \"P 1\"")).rows[0][0] == "5"
        assert client.query("MOVE 1 IN \"P 1\"").tags == ["MOVE 1"]
        assert client.ask(execute("P 1", 1), SYNC).rows[0][0] == "7"
        # FETCH also works in the same request as the Bind, and beside an SQL cursor on the primary.
        answer = client.ask(parse("SELECT i FROM t ORDER BY i"), bind(portal="q"), execute("q", 1),
                            parse("FETCH 1 FROM q"), bind(), execute(), SYNC)
        assert [row[0] for row in answer.rows] == ["1", "2"], answer.error
        client.query("DECLARE c CURSOR FOR SELECT i FROM t ORDER BY i")
        assert client.query("FETCH 1 FROM c").one == "1"
        assert client.query("FETCH 1 FROM \"P 1\"").rows[0][0] == "8"
        assert client.query("CLOSE \"P 1\"").tags == ["CLOSE CURSOR"]
        assert client.ask(execute("P 1", 1), SYNC).error["C"] == "34000"
        client.query("ROLLBACK")


def test_the_name_of_a_closed_portal_can_be_reused(cluster):
    for client in client_per_pool_mode(cluster):
        for close in ("CLOSE p", "CLOSE ALL"):
            client.query("BEGIN")
            for sql in ("SELECT i FROM t ORDER BY i", "SELECT i + 100 FROM t ORDER BY i"):
                answer = client.ask(parse(sql), bind(portal="p"), execute("p", 1), SYNC)
                assert answer.error is None, (close, answer.error)
                assert client.query("FETCH 1 FROM p").one in ("2", "102")
                client.query(close)
            client.query("COMMIT")


# dml_adaptive --------------------------------------------------------------------------------------------------------

def test_dml_adaptive_uses_the_tables_listed_for_a_function(cluster):
    for lists in ({"write_function_list": "f_writes,f_unknown"}, {}):
        for client in client_per_pool_mode(cluster, disable_load_balance_on_write="dml_adaptive",
                                           dml_adaptive_object_relationship_list="f_writes():written", **lists):
            def port_serving(table: str, session=client) -> int:
                return int(session.query(f"SELECT inet_server_port(), count(*) FROM {table}").rows[0][0])

            for run in (client.query, lambda sql, session=client: session.ask(wire.ask(sql))):
                run("BEGIN")
                assert run("SELECT f_writes()").error is None
                assert port_serving("written") == cluster.primary.port
                assert port_serving("t") != cluster.primary.port
                # This function is not in dml_adaptive_object_relationship_list.
                run("SELECT f_unknown()")
                assert port_serving("t") == cluster.primary.port
                run("ROLLBACK")
