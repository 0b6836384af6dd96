"""pg_cancel_backend() and pg_terminate_backend() act on the session whose process ID they are given."""

import struct

import harness
import wire
from gate import Gate

LONG_READ = "SELECT count(*) FROM many a, many b, many c, many d"
LONG_WRITE = "INSERT INTO t SELECT 2 FROM pg_sleep(600)"
SERVER_PID = "SELECT pg_backend_pid() FROM t FOR KEY SHARE"


def prepare(cluster):
    cluster.run("""
        CREATE TABLE t (i int); INSERT INTO t VALUES (0);
        CREATE TABLE many AS SELECT generate_series(1, 2000);
        GRANT ALL ON t, many TO PUBLIC;
        CREATE ROLE ann LOGIN; CREATE ROLE "o'bob" LOGIN; CREATE ROLE heir LOGIN IN ROLE ann;
        CREATE ROLE member LOGIN NOINHERIT IN ROLE ann; CREATE ROLE signaler LOGIN IN ROLE pg_signal_backend""")


def proxy_per_pool_mode(cluster, **settings):
    for mode in ("session", "transaction"):
        with Gate(cluster, weights=(0, 1, 0), pool_mode=mode, worker_threads=2, **settings) as gate:
            yield gate


def count_running(server, sql):
    return server.count_backends(f"state = 'active' AND query = $q${sql}$q$")


def start_statement(cluster, client, sql):
    server = cluster.servers[1] if sql == LONG_READ else cluster.primary
    client.send(wire.query(sql))
    harness.wait_until(lambda: count_running(server, sql), f"{sql} runs")
    return server


def rows_or_code(answer):
    return answer.error["C"] if answer.error else answer.rows


def assert_terminated(client):
    error = client.answer("E").error
    assert (error["S"], error["C"]) == ("FATAL", "57P01"), error
    assert client.is_closed()


def cancel_forms(pid):
    """Returns ways to call pg_cancel_backend(pid), as lists of messages. After a Flush, wait for the replies."""
    call, text = "SELECT pg_cancel_backend($1)", str(pid)
    run = [wire.describe_portal(), wire.execute(), wire.SYNC]
    return [[wire.query(sql)] for sql in (
        f"SELECT pg_cancel_backend({pid});",
        f"/* é */ select PG_CATALOG.pg_cancel_backend(('{pid}'::int4))",
        f"SELECT * FROM pg_cancel_backend(CAST({pid} AS integer))",
        f"SELECT pg_cancel_backend({pid}) FROM t",
        f"BEGIN; SELECT pg_cancel_backend({pid}); COMMIT",
        f"EXECUTE by_sql({pid})",
    )] + [
        [wire.parse(f"{call};"), wire.bind(text), *run],
        [wire.parse(f"SELECT pg_cancel_backend({pid})"), wire.bind(), *run],
        [wire.parse(call, types=(23,)), wire.bind(struct.pack("!i", pid)), *run],
        [wire.bind(text, statement="named"), *run],
        [wire.bind(text, statement="named", portal="p"), wire.describe_portal("p"), wire.execute("p", 1), wire.SYNC],
        [wire.parse(call), wire.describe_statement(), wire.FLUSH, wire.bind(text), *run],
        [wire.parse("BEGIN"), wire.bind(), wire.execute(), wire.parse(call), wire.bind(text), *run[:2],
         wire.parse("COMMIT"), wire.bind(), wire.execute(), wire.SYNC],
        [wire.parse("DELETE FROM t WHERE false"), wire.bind(), wire.execute(),
         wire.query(f"SELECT pg_cancel_backend({pid})")],
    ]


def test_each_form_cancels_a_read_on_a_standby(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire(user="ann") as target, gate.wire(user="ann") as caller:
            caller.ask(wire.parse("SELECT pg_cancel_backend($1)", "named"), wire.SYNC)
            caller.query("PREPARE by_sql(int) AS SELECT pg_cancel_backend($1)")
            for form in cancel_forms(target.pid):
                start_statement(cluster, target, LONG_READ)
                first = form.index(wire.FLUSH) + 1 if wire.FLUSH in form else 0
                if first:
                    caller.send(*form[:first]).answer("T")
                answer = caller.ask(*form[first:])
                assert (rows_or_code(answer), answer.notices) == ([("t",)], []), (form, answer)
                assert any(each.body[2:].startswith(b"pg_cancel_backend\0") for each in answer.messages), form
                assert rows_or_code(target.answer()) == "57014", form
            for value, result in (("1", "f"), (None, None)):
                assert caller.ask(wire.bind(value, statement="named"), wire.execute(), wire.SYNC).rows == [(result,)]


def test_a_canceled_write_does_not_commit(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire() as target, gate.wire() as holder:
            holder.query("BEGIN; SELECT FROM t FOR UPDATE")
            start_statement(cluster, target, "UPDATE t SET i = 1")
            holder.send(wire.ask("SELECT pg_cancel_backend($1);", str(target.pid)), wire.query("COMMIT"))
            assert (holder.answer().one, holder.answer().tags) == ("t", ["COMMIT"])
            assert rows_or_code(target.answer()) == "57014"
            assert holder.query("SELECT i FROM t FOR UPDATE").one == "0"


def test_the_result_of_pg_backend_pid_names_the_session(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire() as target, gate.wire() as caller:
            for client in (caller, target):
                client.ask(wire.parse("SELECT pg_backend_pid() AS pid", "own"), wire.SYNC)
                pid = client.ask(wire.bind(statement="own"), wire.execute(), wire.SYNC).one
                assert client.query("SELECT pg_backend_pid()").one == pid
            for sql in (LONG_READ, LONG_WRITE):
                start_statement(cluster, target, sql)
                assert caller.query(f"SELECT pg_cancel_backend({pid})").one == "t"
                assert rows_or_code(target.answer()) == "57014"
            assert caller.query(f"SELECT pg_terminate_backend({pid})").one == "t"
            assert_terminated(target)


def test_backend_pid_source_chooses_the_session_id_or_the_server_pid(cluster):
    for mode, source, is_session_id in (("session", "auto", False), ("session", "session", True),
                                        ("transaction", "auto", True), ("transaction", "server", False)):
        with Gate(cluster, pool_mode=mode, backend_pid_source=source) as gate, gate.wire() as client:
            assert (client.query("SELECT pg_backend_pid()").one == str(client.pid)) == is_session_id
            assert client.query("SELECT count(*) > 0 FROM pg_locks WHERE pid = pg_backend_pid()").one == "t"


def test_a_terminated_session_ends_in_any_state(cluster):
    stubborn = "DO 'BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN PERFORM pg_sleep(600); END'"
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire() as caller:
            for sql in (LONG_READ, LONG_WRITE, stubborn):
                with gate.wire() as target:
                    server = start_statement(cluster, target, sql)
                    assert caller.ask(wire.ask("SELECT pg_terminate_backend($1)", str(target.pid))).one == "t"
                    assert_terminated(target)
                    harness.wait_until(lambda server=server, sql=sql: not count_running(server, sql),
                                       "the statement ends")
            assert caller.query(f"SELECT pg_terminate_backend({target.pid})").one == "f"
            with gate.wire() as target:
                target.query("BEGIN")
                target.send(wire.query("COPY t FROM STDIN"), wire.message(b"d", b"3\n")).answer("G")
                assert caller.ask(wire.ask("SELECT pg_terminate_backend($1)", str(target.pid))).one == "t"
                assert_terminated(target)

            lock = "BEGIN; SELECT FROM t FOR UPDATE"
            cases = [("", "({})"), ("BEGIN", "({})"), ("", "(pid) FROM pg_stat_activity WHERE pid = {}"),
                     (lock, "(a.pid) FROM pg_stat_activity a WHERE a.pid = {} AND state <> 'active'"),
                     (lock, "({}); UPDATE t SET i = 0")]
            if int(caller.query("SHOW server_version_num").one) >= 140000:
                cases.append((lock, "({}, 60000)"))
            for before, call in cases:
                with gate.wire() as target:
                    if before:
                        target.query(before)
                    assert rows_or_code(
                        caller.query("SELECT pg_terminate_backend" + call.format(target.pid))) == [("t",)]
                    assert_terminated(target)
            assert caller.query("SELECT i FROM t FOR UPDATE NOWAIT").one == "0"


def test_a_session_signals_itself(cluster):
    for gate in proxy_per_pool_mode(cluster):
        for argument in ("{}", "pg_backend_pid()"):
            with gate.wire() as client:
                pid = argument.format(client.pid)
                assert rows_or_code(client.query(f"SELECT pg_cancel_backend({pid}), pg_sleep(20)")) == "57014"
                assert_terminated(client.send(wire.query(f"SELECT pg_terminate_backend({pid})")))


def test_a_connection_that_another_session_now_uses_is_not_signaled(cluster):
    with Gate(cluster, weights=(1, 0, 0), pool_mode="transaction", num_init_children=2, worker_threads=1) as gate, \
            gate.wire() as target, gate.wire() as other, gate.wire() as caller:
        caller.query("BEGIN; SELECT FROM t FOR NO KEY UPDATE")
        pid, process = target.query("SELECT pg_backend_pid()").one, target.query(SERVER_PID).one
        start_statement(cluster, other, "UPDATE t SET i = 0 RETURNING pg_backend_pid()")
        assert caller.query(f"SELECT pg_cancel_backend({pid})").one == "t"
        target.send(wire.query("SELECT 1"))
        harness.wait_until(lambda: any(pid in row and "Idle" not in row
                                       for row in caller.query("SHOW POOL_PROCESSES").rows), "it waits for the pool")
        assert caller.query(f"SELECT pg_cancel_backend({pid})").one == "t"
        assert rows_or_code(target.answer()) == "57014"
        assert caller.query(f"SELECT pg_terminate_backend({pid})").one == "t"
        assert_terminated(target)
        caller.query("COMMIT")
        assert other.answer().one == process


def test_the_privileges_are_those_of_a_direct_connection(cluster):
    def cancel_results(port):
        found = []
        users = ("ann", "o'bob", "heir", "member", "signaler", "postgres")
        targets = [wire.Wire(port).log_in(user=each, database="postgres") for each in ("ann", "o'bob", "postgres")]
        targets[2].query("SET ROLE ann")
        for user, role in [(each, "NONE") for each in users] + [("member", "ann"), ("postgres", "ann")]:
            with wire.Wire(port).log_in(user=user, database="postgres") as caller:
                caller.query(f"SET ROLE {role}")
                for each in targets:
                    found.append(rows_or_code(caller.query(f"SELECT pg_cancel_backend({each.pid})")))
                    found.append(rows_or_code(caller.ask(wire.ask("SELECT pg_cancel_backend($1)", str(each.pid)))))
        for each in targets:
            each.close()
        return found

    expected = cancel_results(cluster.primary.port)
    assert "42501" in expected
    assert [("t",)] in expected
    for gate in proxy_per_pool_mode(cluster):
        assert cancel_results(gate.port) == expected


def test_a_call_that_fails_or_is_not_evaluated_has_no_effect(cluster):
    with Gate(cluster) as gate, gate.wire(user="ann") as target, gate.wire() as caller:
        call = f"SELECT pg_terminate_backend({target.pid})"
        for sql, expected in (
            (f"{call} WHERE false", []),
            (f"{call} WHERE false UNION SELECT false", [("f",)]),
            (f"SELECT 1 / 0; {call}", "22012"),
            (f"SET ROLE member; {call}; SELECT 1", "42501"),
            (f"REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC; SET ROLE ann; {call}", "42501"),
        ):
            assert rows_or_code(caller.query(sql)) == expected, sql
            assert not caller.query("SET work_mem = '5MB'; SELECT 1; SELECT 2").error
        assert not caller.ask(wire.parse(call), wire.bind(), wire.SYNC).error
        caller.query("BEGIN; SET LOCAL ROLE member")
        answer = caller.ask(wire.ask(call))
        assert (rows_or_code(answer), answer.status) == ("42501", "E")
        assert rows_or_code(caller.ask(wire.ask(call))) == rows_or_code(caller.query(call)) == "25P02"
        assert target.query("SELECT 1").one == "1"


def test_a_call_that_an_encoding_hides_from_the_server_has_no_effect(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire() as target, gate.wire(user="ann", client_encoding="EUC_JP") as caller:
            # The two dollar-quote tags differ in EUC_JP but are equal in UTF-8, so the call is commented out.
            for start in (b"$\xa2\xe2$x$\xad\xf0$ -- $\xa2\xe2$,",
                          b"$\xa2\xe2$x$\xad\xf0$; SELECT 1 -- $\xa2\xe2$; SELECT"):
                sql = b"SELECT %b pg_terminate_backend(%d)\0" % (start, target.pid)
                assert not caller.ask(b"Q" + struct.pack("!i", len(sql) + 4) + sql).error
                assert target.query("SELECT 1").rows == [("1",)], start


def test_a_client_of_a_server_user_has_that_role(cluster):
    with Gate(cluster, database_alias_list="shop:postgres", server_user_list="shop:ann",
              files={"pool_passwd": "member:TEXTm\nann:TEXTa\n"}) as gate, wire.Wire(gate.port) as target, \
            gate.wire() as caller:
        assert not target.prove("m", user="member", database="shop").error
        call = f"SELECT pg_terminate_backend({target.query('SELECT pg_backend_pid()').one})"
        assert rows_or_code(caller.query(f"SET ROLE member; {call}")) == "42501"
        assert rows_or_code(caller.query(f"SET ROLE ann; {call}")) == [("t",)]
        assert_terminated(target)


def test_system_views_find_the_process_of_a_session(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire() as holder, gate.wire() as waiter, gate.wire() as caller:
            process = holder.query(f"BEGIN; {SERVER_PID}").one
            found = caller.ask(wire.ask("SELECT pid FROM pg_stat_activity WHERE pid = $1", str(holder.pid)))
            assert found.one == process
            assert holder.query(f"SELECT DISTINCT pid FROM pg_locks l WHERE l.pid IN (1, {holder.pid})").one == process
            assert holder.query(f"SELECT min(pid) FROM pg_locks WHERE pid = ANY(ARRAY[{holder.pid}])").one == process
            start_statement(cluster, waiter, "DELETE FROM t")
            blocks = f"SELECT {holder.pid} = ANY (pg_blocking_pids({waiter.pid}))"
            harness.wait_until(lambda caller=caller, blocks=blocks: caller.query(blocks).one == "t", "it is blocked")
            assert caller.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'active' AND "
                                f"query LIKE '%DELETE FROM t%' AND pid <> {caller.pid}").one == "t"
            assert_terminated(waiter)


def test_pg_cancel_backend_bypasses_a_full_pool(cluster):
    for gate in proxy_per_pool_mode(cluster, num_init_children=1):
        with gate.wire() as target, gate.wire() as caller:
            for request in 2 * [wire.query(f"SELECT pg_cancel_backend({target.pid})"),
                                wire.ask("SELECT pg_cancel_backend($1);", str(target.pid))]:
                start_statement(cluster, target, LONG_WRITE)
                assert caller.ask(request).one == "t"
                assert rows_or_code(target.answer()) == "57014"
            target.close()
            assert caller.query("SELECT count(*) FROM t WHERE i = 2").one == "0"


def test_a_session_that_reads_on_a_standby_is_not_idle(cluster):
    for gate in proxy_per_pool_mode(cluster):
        with gate.wire() as target, gate.wire() as caller:
            target.query(SERVER_PID)
            start_statement(cluster, target, LONG_READ)
            rows = f"FROM pg_stat_activity WHERE pid = {target.pid}"
            assert rows_or_code(caller.query(f"SELECT pg_terminate_backend(pid) {rows} AND state = 'idle'")) == []
            assert caller.query(f"SELECT pg_cancel_backend(pid) {rows}").one == "t"
            assert rows_or_code(target.answer()) == "57014"


def test_a_users_own_column_is_not_rewritten(cluster):
    cluster.run("CREATE TABLE lease (pid int)")
    for gate in proxy_per_pool_mode(cluster, backend_pid_source="session"):
        with gate.wire() as client:
            client.query("BEGIN; TRUNCATE lease")
            pid = client.query("SELECT pg_backend_pid()").one
            client.query(f"INSERT INTO lease VALUES ({pid})")
            for rest in ("lease l LEFT JOIN pg_stat_activity a USING (pid) WHERE l.pid = {}",
                         "lease LEFT JOIN pg_stat_activity USING (pid) WHERE pid IN ({})",
                         "lease WHERE {} = pid AND EXISTS (TABLE pg_locks)",
                         "lease l, pg_stat_activity a WHERE l.pid = {0} AND a.pid = {0}",
                         "pg_stat_activity WHERE pid = {0} AND EXISTS (SELECT FROM lease WHERE pid = {0})"):
                assert client.query("SELECT count(*) FROM " + rest.format(pid)).one == "1", rest
                assert client.ask(wire.ask("SELECT count(*) FROM " + rest.format("$1"), pid)).one == "1", rest
