"""Finding the sessions that hold a full pool: the REST session list, cancel and terminate, the log and the metrics."""

import re

import harness
import web
import wire
from gate import Gate
from web import READER, Web

POOL_OF_ONE = {"pool_mode": "transaction", "num_init_children": 1, **web.ACCESS}


def sessions_by_name(rest: Web) -> dict[str, dict]:
    return {each["application_name"]: each for each in rest.get("/api/sessions?order=pool").json["sessions"]}


def metric_value(text: str, name: str) -> float:
    return float(re.search(rf"^{re.escape(name)} (\S+)$", text, re.MULTILINE)[1])


def test_the_holder_is_found_logged_and_terminated():
    with harness.Cluster(0) as cluster, Gate(cluster, **POOL_OF_ONE) as gate, gate.wire(application_name="idler"), \
            gate.wire(application_name="waiter") as waiter, gate.wire(application_name="holder") as holder:
        cluster.run("CREATE TABLE note (n int)")
        rest = Web(gate)
        holder.query("BEGIN")
        holder.query("INSERT INTO note VALUES (1)")
        waiter.send(wire.ask("SELECT count(*) FROM note"))
        found = gate.log.wait_for(r"WARNING:  connection pool is full: 1 client waiting .*\n.*DETAIL:  (.*)")
        listed = sessions_by_name(rest)
        assert list(listed) == ["holder", "waiter", "idler"]
        held, waiting, idle = listed.values()
        assert f"session {held['pid']} (user=postgres database=postgres application_name=holder" in found[1]
        assert "num_init_children" in found[1] and "1 idle in transaction" in found[1]
        assert (held["state"], held["waiting_for"], held["last_statement"]) == \
            ("idle in transaction", None, "INSERT INTO note VALUES (1)")
        assert min(held["holding_seconds"], held["transaction_seconds"]) >= held["state_seconds"] >= 1
        assert (waiting["state"], waiting["waiting_for"], waiting["holding_seconds"], waiting["statement"]) == \
            ("active", "pool", None, "SELECT count(*) FROM note")
        assert (idle["waiting_for"], idle["holding_seconds"], idle["transaction_seconds"]) == (None, None, None)
        assert [each["waiting_clients"] for each in rest.get("/api/pools").json["pools"]] == [1]

        pool = 'database="postgres",user="postgres"'
        text = Web(gate, READER).get("/metrics").text
        assert metric_value(text, f"pgtorii_pool_waiting_clients{{{pool}}}") == 1
        assert metric_value(text, f"pgtorii_pool_server_connections{{{pool}}}") >= 1
        assert metric_value(text, f'pgtorii_pool_clients{{{pool},state="idle_in_transaction"}}') == 1
        assert metric_value(text, f"pgtorii_pool_max_wait_seconds{{{pool}}}") == \
            metric_value(text, "pgtorii_max_wait_seconds") >= 1
        for login in (None, "Bearer guessed"):
            answer = Web(gate, login).get("/metrics")
            assert answer.status == 200 and "user=" not in answer.text and "pgtorii_max_wait_seconds" in answer.text
        gate.log.wait_for("REST: authentication failed")

        harness.wait_until(lambda: sessions_by_name(rest)["waiter"]["state_seconds"] > 4,
                           "the client has waited for 4 s")
        assert gate.log.since().count("connection pool is full") == 1
        path = f"/api/sessions/{held['pid']}/terminate"
        assert Web(gate, READER).post(path).status == 403 and Web(gate, None).post(path).status == 401
        assert rest.post("/api/sessions/0/terminate").status == 404
        assert rest.post(path).status == 200
        assert holder.answer().error["C"] == "57P01" and holder.is_closed()
        assert waiter.answer().one == "0"
        gate.log.wait_for(f"asks to terminate session {held['pid']}")
        harness.wait_until(lambda: rest.post(path).status == 404, "the session is gone")
        (counted,) = [each for each in rest.get("/api/queries").json["queries"] if "count" in each["query"]]
        assert counted["wait_seconds"] >= 4
        assert metric_value(rest.get("/metrics").text, f"pgtorii_pool_wait_seconds_total{{{pool}}}") >= 1


def test_running_and_waiting_statements_are_canceled():
    with harness.Cluster(0) as cluster, Gate(cluster, **POOL_OF_ONE) as gate, \
            gate.wire(application_name="waiter") as waiter, gate.wire(application_name="sleeper") as sleeper:
        rest = Web(gate)
        sleeper.query("CREATE TEMP TABLE scratch (n int)")
        sleeper.send(wire.query("SELECT pg_sleep(60)"))
        harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'PgSleep'"), "the statement runs")
        waiter.send(wire.query("SELECT 1 + 1"))
        harness.wait_until(lambda: sessions_by_name(rest)["waiter"]["waiting_for"] == "pool", "the other one waits")
        listed = sessions_by_name(rest)
        assert listed["sleeper"]["pin_reason"] == rest.get("/api/pins").json["pins"][0]["reason"]
        for name, client in (("waiter", waiter), ("sleeper", sleeper)):
            assert rest.post(f"/api/sessions/{listed[name]['pid']}/cancel").status == 200
            assert client.answer().error["C"] == "57014"
        assert sleeper.query("SELECT count(*) FROM scratch").one == "0"
        failed = {each["query"] for each in rest.get("/api/queries").json["queries"] if each["errors"] == 1}
        assert failed == {"SELECT pg_sleep($1)", "SELECT $1 + $2"}


def test_terminating_stops_a_write_on_the_server_even_if_its_client_is_gone():
    with harness.Cluster(0) as cluster, Gate(cluster, **POOL_OF_ONE) as gate:
        cluster.run("CREATE TABLE note (n int)")
        rest = Web(gate)
        for state in ("active", "leaving"):
            with gate.wire(application_name=state) as writer:
                writer.send(wire.query("INSERT INTO note SELECT 1 FROM pg_sleep(60)"))
                harness.wait_until(lambda: cluster.primary.count_backends("wait_event = 'PgSleep'"), "the INSERT runs")
                if state == "leaving":
                    writer.abort()
                harness.wait_until(lambda s=state: sessions_by_name(rest)[s]["state"] == s, f"it is {state}")
                listed = sessions_by_name(rest)[state]
                assert "INSERT" in listed["statement" if state == "active" else "last_statement"]
                assert rest.post(f"/api/sessions/{listed['pid']}/terminate").status == 200
                if state == "active":
                    assert writer.answer().error["C"] == "08007"
                harness.wait_until(lambda: not cluster.primary.count_backends("wait_event = 'PgSleep'"), "it stops")
        with gate.session() as conn:
            assert conn.one("SELECT count(*) FROM note") == 0


def test_logins_that_wait_are_counted_and_add_no_labels():
    with harness.Cluster(0) as cluster:
        cluster.run("CREATE ROLE ann LOGIN PASSWORD 'secret'")
        cluster.primary.write_hba("host all ann,made_up 127.0.0.1/32 scram-sha-256")
        with Gate(cluster, num_init_children=1, max_pool=1, **web.ACCESS) as gate, \
                gate.session(user="ann", password="secret"), wire.Wire(gate.port) as late:
            late.send(wire.start_up(user="made_up", database="postgres"))
            found = gate.log.wait_for(r"connection pool is full: 1 client waiting .*\n.*DETAIL:  (.*)")
            assert "user=ann" in found[1] and "pinned: pgtorii does not know the password" in found[1]
            text = Web(gate).get("/metrics").text
            assert metric_value(text, "pgtorii_waiting_clients") == 1 and "made_up" not in text
            assert metric_value(text, 'pgtorii_pool_waiting_clients{database="",user=""}') == 1


def test_a_pipeline_shows_its_unanswered_statements_and_its_open_transaction():
    statements = ["BEGIN", "UPDATE note SET n = 2", "INSERT INTO note VALUES (3)"]
    begin, update, insert = (wire.parse(sql) + wire.bind() + wire.execute() for sql in statements)
    with harness.Cluster(0) as cluster, Gate(cluster, **web.ACCESS) as gate, \
            gate.wire(application_name="holder") as holder, gate.wire(application_name="blocked") as blocked:
        cluster.run("CREATE TABLE note AS SELECT 1 AS n")
        rest = Web(gate)
        holder.send(update, wire.FLUSH)
        holder.answer("C")
        blocked.send(begin, update, insert, wire.SYNC)
        harness.wait_until(lambda: cluster.primary.count_backends("wait_event_type = 'Lock'"), "the UPDATE waits")
        listed = [(name, each["state"], each["statement"], each["last_statement"])
                  for name, each in sessions_by_name(rest).items()]
        assert listed == [("holder", "idle in transaction", "", statements[1]),
                          ("blocked", "active", "; ".join(statements[1:]), "")], listed
        assert not holder.ask(wire.SYNC).error and not blocked.answer().error


def test_a_full_pool_is_reported_although_no_client_waits_for_long():
    with harness.Cluster(0) as cluster, Gate(cluster, query_wait_queue_max=1, **POOL_OF_ONE) as gate, \
            gate.wire(application_name="waiter") as waiter, gate.wire(application_name="refused") as refused, \
            gate.wire(application_name="holder") as holder:
        rest = Web(gate)
        holder.query("BEGIN; SELECT 1")
        waiter.send(wire.query("SELECT 1"))
        harness.wait_until(lambda: sessions_by_name(rest)["waiter"]["waiting_for"] == "pool", "the queue is full")
        assert refused.query("SELECT 1").error["C"] == "53300"
        holder.query("SELECT pg_sleep(0.15)")
        rest.post(f"/api/sessions/{sessions_by_name(rest)['waiter']['pid']}/cancel")
        assert waiter.answer().error["C"] == "57014"
        assert "application_name=holder" in gate.log.wait_for(r"connection pool is full: .*\n.*DETAIL:  (.*)")[1]
        gate.reload(query_wait_timeout=1)
        assert waiter.query("SELECT 1").error["C"] == "53300"
        assert metric_value(Web(gate, None).get("/metrics").text, "pgtorii_failed_checkouts_total") == 3
