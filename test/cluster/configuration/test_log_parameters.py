"""What each logging parameter writes to the log and sends to the client. The texts must match Pgpool-II's."""

import json
import re
import socket

import harness
import wire
from gate import Gate
from pgpool import Pgpool
from run import Skip

STANDBYS = 1
POOL_MODES = ("session", "transaction")
ROW_BYTES = 16 << 20  # more than all buffers between a server and a slow client can hold


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int); INSERT INTO t VALUES (1)")


def app_log_entries(log: str) -> list[str]:
    """Returns the severity and text of each log entry of the client "app", with its DETAIL on the same line."""
    found = []
    for line in log.splitlines():
        match = re.match(r"[-\d]+ [:.\d]+: app pid \d+: (\w+):  (.*)", line)
        if match and match[1] == "DETAIL" and found:
            found[-1] += f" | {match[2]}"
        elif match:
            found.append(f"{match[1]}: {match[2]}")
    return found


def entries_logged_by(proxy, act, count: int = 1) -> list[str]:
    """Runs `act`, waits until it has caused `count` log entries, and returns them."""
    mark = proxy.log.mark()
    act()
    return harness.wait_until(lambda: (found := app_log_entries(proxy.log.since(mark)))[count - 1:] and found,
                              "it is logged")


def port_of(client: wire.Wire) -> int:
    return client.socket.getsockname()[1]


def connect_as_app(proxy) -> wire.Wire:
    return proxy.wire(application_name="app")


def notices(answer: wire.Answer) -> list[str]:
    return [f"{each['S']}: {each['M']}" for each in answer.notices]


def copy_three_rows(client: wire.Wire, end: bytes) -> None:
    client.send(wire.query("COPY t FROM STDIN"))
    assert client.answer(until="G").kinds.endswith("G")
    client.ask(*(wire.message(b"d", b"%d\n" % i) for i in range(3)), end)


def send_all_kinds(client: wire.Wire) -> None:
    """Sends requests of all kinds, and waits for the reply to each."""
    for sql in ("select 1", "SHOW POOL_VERSION", "PGPOOL SHOW port", "selec 1", "", "PREPARE x AS SELECT 1",
                "EXECUTE x", "DEALLOCATE x", "BEGIN", "SELECT 1/0", "ROLLBACK"):
        client.query(sql)
    client.ask(wire.parse("SELECT 42", "s"), wire.bind(statement="s", portal="p"), wire.describe_statement("s"),
               wire.describe_portal("p"), wire.execute("p"), wire.SYNC)
    client.ask(wire.close_portal("p"), wire.close_statement("s"), wire.SYNC)
    client.ask(wire.parse("SELECT 43"), wire.FLUSH, wire.bind(), wire.execute(), wire.SYNC)
    client.ask(wire.parse("INSERT INTO t VALUES (2)"), wire.bind(), wire.execute(), wire.parse("SELECT 44"),
               wire.bind(), wire.execute(), wire.SYNC)
    client.ask(wire.SYNC)
    copy_three_rows(client, wire.COPY_DONE)
    copy_three_rows(client, wire.message(b"f", b"enough\0"))


def test_the_log_matches_that_of_pgpool(cluster):
    """Compares log_client_messages and log_statement. Errors from servers are ignored: only Pgpool-II logs them."""
    if not Pgpool.program():
        raise Skip("the package pgpool2 is not installed")
    logs = []
    gates = (lambda mode=mode, **extra: Gate(cluster, pool_mode=mode, **extra) for mode in POOL_MODES)
    for make in (lambda **extra: Pgpool(cluster, **extra), *gates):
        with make(log_client_messages="on", log_statement="on") as proxy, proxy.wire(application_name="app") as client:
            mark = proxy.log.mark()
            send_all_kinds(client)
            client.close()
            proxy.log.wait_for("Terminate message from frontend.", mark)
            log = [re.sub(r"\(\d+\)$", "(port)", each) for each in app_log_entries(proxy.log.since(mark))
                   if "rror" not in each]
        # Pgpool-II logs an extended-protocol statement between its messages, and pgtorii logs it after them.
        logs.append([[each for each in log if ("from frontend" in each) == is_message] for is_message in (True, False)])
    assert len(logs[0][0]) > 35 and len(logs[0][1]) > 15, logs[0]
    for found in logs[1:]:
        assert found == logs[0]


def test_client_min_messages_filters_the_notices_of_a_session(cluster):
    for mode in POOL_MODES:
        with Gate(cluster, pool_mode=mode, log_statement="on") as gate, connect_as_app(gate) as client, \
                connect_as_app(gate) as other:
            assert notices(client.query("SELECT 1")) == []
            client.query("PGPOOL SET client_min_messages TO log")
            assert notices(client.query("SELECT 1")) == ["LOG: statement: SELECT 1"]
            assert notices(client.query("SELEC 1")) == [
                "LOG: statement: SELEC 1",
                f'LOG: Unable to parse the query: "SELEC 1" from client 127.0.0.1({port_of(client)})']
            assert notices(client.ask(wire.ask("SELECT 2"))) == ["LOG: statement: SELECT 2"]
            assert notices(client.query("SHOW POOL_VERSION")) == ["LOG: statement: SHOW POOL_VERSION"]
            assert notices(other.query("SELECT 1")) == []
            client.query("PGPOOL SET client_min_messages TO notice")
            client.query("PGPOOL SET notice_per_node_statement TO on")
            assert notices(client.query("SELECT 3")) == ["NOTICE: DB node id: 1 statement: SELECT 3"]
            client.query("PGPOOL SET client_min_messages TO warning")
            answer = client.query("SELECT 4")
            assert answer.one == "4" and notices(answer) == []
            client.query("PGPOOL SET client_min_messages TO panic")
            assert client.query("SELECT 1/0").error["C"] == "22012"
            assert client.query("PGPOOL SHOW nosuch").error["C"] == "42704"
        with Gate(cluster, pool_mode=mode, log_statement="on", client_min_messages="debug1") as gate:
            with connect_as_app(gate) as client:
                assert "N" not in client.welcome.kinds
                assert "LOG: statement: SELECT 1" in notices(client.query("SELECT 1"))


def test_a_notice_waits_for_the_end_of_a_row(cluster):
    """The notice for the next statement arises while a long row is only partly sent."""
    for mode in POOL_MODES:
        with Gate(cluster, pool_mode=mode, notice_per_node_statement="on", log_per_node_statement="on") as gate, \
                connect_as_app(gate) as client:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
            client.query("BEGIN; UPDATE t SET i = i")
            client.send(wire.parse(f"SELECT repeat('x', {ROW_BYTES})"), wire.bind(), wire.execute(), wire.FLUSH)
            harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'ClientWrite'"),
                               "the row is on its way")
            client.send(wire.parse("SELECT 5"), wire.bind(), wire.execute(), wire.SYNC)
            gate.log.wait_for("statement: Execute: SELECT 5$")
            answer = client.answer()
            assert [len(row[0]) for row in answer.rows] == [ROW_BYTES, 1]
            assert "NOTICE: DB node id: 0 statement: Execute: SELECT 5" in notices(answer)


def test_log_min_messages_can_be_set_for_one_session(cluster):
    for mode in POOL_MODES:
        with Gate(cluster, pool_mode=mode, log_statement="on", notice_per_node_statement="on") as gate:
            with connect_as_app(gate) as client, connect_as_app(gate) as other:
                client.query("PGPOOL SET log_min_messages TO fatal")
                client.query("SELECT 'unseen'")
                client.query("PGPOOL SET log_min_messages TO notice")
                client.query("SELECT 'seen'")
                other.query("SELECT 'of the other'")
                client.query("PGPOOL RESET log_min_messages")
                client.query("SELECT 'last'")
            log = app_log_entries(gate.log.since())
            assert "unseen" not in str(log)
            assert [each for each in log if "SELECT" in each] == [
                "LOG: statement: SELECT 'seen'", "NOTICE: DB node id: 1 statement: SELECT 'seen'",
                "LOG: statement: SELECT 'of the other'", "LOG: statement: SELECT 'last'"]


def test_log_error_verbosity_can_be_set_for_one_session(cluster):
    for mode in POOL_MODES:
        with Gate(cluster, pool_mode=mode, log_client_messages="on") as gate, connect_as_app(gate) as client, \
                connect_as_app(gate) as other:
            def logged_lines(sender, sql):
                mark = gate.log.mark()
                sender.query(sql)
                return re.findall(r": (\w+):  (.*)", gate.log.since(mark))
            message, detail = ("LOG", "Query message from frontend."), ("DETAIL", 'query: "SELECT 1"')
            client.query("PGPOOL SET log_error_verbosity TO terse")
            assert logged_lines(client, "SELECT 1") == [message]
            assert logged_lines(other, "SELECT 1") == [message, detail]
            client.query("PGPOOL SET log_error_verbosity TO verbose")
            *first, (word, location) = logged_lines(client, "SELECT 1")
            assert first == [message, detail] and word == "LOCATION"
            assert re.fullmatch(r"log_message, client_log\.cpp:\d+", location), location
            client.query("PGPOOL RESET log_error_verbosity")
            assert logged_lines(client, "SELECT 1") == [message, detail]


def test_the_json_log_has_one_object_per_line(cluster):
    """The session_id of an entry is the process ID that the client has received."""
    sql = "SELECT '\"\\ \t\n\u00e4'"
    with Gate(cluster, log_format="json", log_connections="on", log_statement="on", log_disconnections="on") as gate:
        client = connect_as_app(gate)
        client.query(sql)
        port = port_of(client)
        client.close()
        gate.log.wait_for("frontend disconnection")
        all_entries = [json.loads(line) for line in gate.log.since().splitlines()]
        of_session = [each for each in all_entries if each.get("session_id") == str(client.pid)]
        assert [each["message"].split(":")[0] for each in of_session] == [
            "new connection received", "statement", "frontend disconnection"], all_entries
        assert of_session[1]["message"] == f"statement: {sql}"
        for each in of_session:
            assert each["user"] == each["dbname"] == "postgres" and each["application_name"] == "app"
            assert (each["remote_host"], each["remote_port"]) == ("127.0.0.1", port)
            assert each["pid"] == gate.process.pid and each["error_severity"] == "LOG"
        gate.reload(log_format="text", log_line_prefix="<%c %r> ")
        with connect_as_app(gate) as other:
            gate.log.wait_for(rf"^<{other.pid} 127\.0\.0\.1\({port_of(other)}\)> LOG:  new connection received$")


def test_a_flood_of_refused_logins_is_counted(cluster):
    refused = 'password authentication failed for user "joe"'
    with Gate(cluster, enable_pool_hba="on", auth_delay=0, log_connections="on",
              files={"pool_hba.conf": "host all all all password\n", "pool_passwd": "joe:right\n"}) as gate:
        def logged_failure_count() -> int:
            log = gate.log.since()
            suppressed = re.findall(rf"LOG:  message repeated (\d+) times: \[{refused}\]$", log, re.MULTILINE)
            return log.count(f"LOG:  {refused}\n") + sum(map(int, suppressed))
        for _ in range(60):
            with wire.Wire(gate.port) as client:
                client.prove("wrong", user="joe", database="postgres")
        harness.wait_until(lambda: logged_failure_count() == 60, "all failures are logged or counted")
        assert gate.log.since().count("new connection received") >= 60


def test_log_hostname_applies_to_the_log_and_to_show(cluster):
    """Requires a name for 127.0.0.1 in /etc/hosts."""
    name = socket.getnameinfo(("127.0.0.1", 0), 0)[0]
    if name == "127.0.0.1":
        raise Skip("127.0.0.1 has no name here")
    with Gate(cluster, log_hostname="on", log_connections="on", log_disconnections="on") as gate:
        client = connect_as_app(gate)
        client.query("SELEC 1")
        assert name in str(client.query("SHOW POOL_POOLS").rows)
        port = port_of(client)
        client.close()
        gate.log.wait_for(rf"frontend disconnection: .* host={re.escape(name)} port={port}$")
        log = app_log_entries(gate.log.since())
        assert f"LOG: new connection received | connecting host={name} port={port}" in log
        assert f'LOG: Unable to parse the query: "SELEC 1" from client {name}({port})' in log
        gate.reload(log_hostname="off")

        def shows_address() -> bool:
            connect_as_app(gate).close()
            return "connecting host=127.0.0.1 port=" in gate.log.since()
        harness.wait_until(shows_address, "new clients are known by their addresses again")


def test_log_backend_messages_is_verbose_terse_or_off(cluster):
    rows = "SELECT generate_series(1, 1000)"
    for mode in POOL_MODES:
        with Gate(cluster, pool_mode=mode) as gate, connect_as_app(gate) as client:
            client.query(rows)
            client.query("PGPOOL SET log_backend_messages TO verbose")
            assert entries_logged_by(gate, lambda: client.query(rows), 1003) == [
                f"LOG: {name} message from backend 1"
                for name in ("RowDescription", *["DataRow"] * 1000, "CommandComplete", "ReadyForQuery")]
            client.query("PGPOOL SET log_backend_messages TO terse")
            assert entries_logged_by(gate, lambda: client.query(rows), 5) == [
                "LOG: RowDescription message from backend 1", "LOG: DataRow message from backend 1",
                "LOG: last DataRow message from backend 1 repeated 999 times",
                "LOG: CommandComplete message from backend 1", "LOG: ReadyForQuery message from backend 1"]
            assert entries_logged_by(gate, lambda: client.ask(wire.ask("UPDATE t SET i = i")), 5) == [
                f"LOG: {name} message from backend 0" for name in ("ParseComplete", "BindComplete", "NoData",
                                                                   "CommandComplete", "ReadyForQuery")]
            client.query("PGPOOL SET log_backend_messages TO none")
            mark = gate.log.mark()
            client.query(rows)
            assert "message from backend" not in gate.log.since(mark)


def test_a_client_gets_the_log_of_replies_with_their_request(cluster):
    with Gate(cluster, log_backend_messages="verbose", client_min_messages="log") as gate, \
            connect_as_app(gate) as client:
        for request, first in ((wire.query("SELECT 1"), "RowDescription"), (wire.ask("SELECT 1"), "ParseComplete")):
            names = [each["M"].split()[0] for each in client.ask(request).notices if "from backend" in each["M"]]
            assert names[:1] == [first] and names[-1] == "ReadyForQuery", names


def test_long_statements_are_truncated_in_the_log(cluster):
    sql = f"SELECT length('{'x' * 200_000}')"
    for mode in POOL_MODES:
        with Gate(cluster, pool_mode=mode, log_statement="on", log_client_messages="on",
                  analyze_bytes_max="64kB") as gate, connect_as_app(gate) as client:
            short = f"{sql[:1000]}..."
            assert client.query(sql).one == "200000"
            assert client.ask(wire.ask(sql)).one == "200000"
            log = app_log_entries(gate.log.since())
            assert log.count(f"LOG: statement: {short}") == 2
            assert f'LOG: Query message from frontend. | query: "{short}"' in log
            assert f'LOG: Parse message from frontend. | statement: "", query: "{short}"' in log
