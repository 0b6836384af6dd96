"""Startup parameters of defined names: which apply, and how clients with different ones share connections."""

import contextlib
import re

import harness
import wire
from gate import Gate

STANDBYS = 0
HBA = "host all ann all scram-sha-256\nhost all all all trust\n"
STATE = ("SELECT current_setting('search_path'), current_setting('TimeZone'), current_setting('DateStyle'),"
         " current_setting('work_mem'), current_user, '2020-02-01 12:00+00'::timestamptz, owner FROM t")
OWN = {"TimeZone": "asia/tokyo", "DateStyle": "German", "options": r'-c search_path="A",\ b --work-mem=5MB'}


def prepare(cluster):
    cluster.run("""
        CREATE ROLE ann LOGIN PASSWORD 'first'; CREATE ROLE bob LOGIN; CREATE ROLE cy LOGIN; CREATE ROLE dan LOGIN;
        GRANT cy TO bob; ALTER ROLE cy SET DateStyle = 'SQL, YMD';
        CREATE SCHEMA "A"; CREATE SCHEMA b; CREATE SCHEMA c;
        CREATE TABLE public.t AS SELECT 'public' AS owner; CREATE TABLE "A".t AS SELECT 'A' AS owner;
        CREATE TABLE b.t AS SELECT 'b' AS owner; CREATE TABLE b.numbered (i serial); CREATE TABLE b.plain (i int);
        CREATE FUNCTION b.resets() RETURNS text LANGUAGE plpgsql
            AS 'BEGIN SET LOCAL TimeZone TO DEFAULT; RETURN current_setting(''TimeZone''); END';
        CREATE FUNCTION b.resets_quietly() RETURNS text STABLE LANGUAGE sql
            AS 'SELECT set_config(''TimeZone'', NULL, true)';
        CREATE VIEW c.t AS SELECT b.resets() AS owner;
        GRANT USAGE ON SCHEMA "A", b, c TO PUBLIC; GRANT ALL ON ALL TABLES IN SCHEMA public, "A", b, c TO PUBLIC;
        GRANT ALL ON ALL SEQUENCES IN SCHEMA b TO PUBLIC""")
    cluster.primary.write_hba("host all ann 127.0.0.1/32 scram-sha-256", "host all all 127.0.0.1/32 trust")
    cluster.primary.run("ALTER SYSTEM SET log_connections = on")
    cluster.primary.run("SELECT pg_reload_conf()")
    harness.wait_until(lambda: cluster.primary.one("SHOW log_connections") == "on", "logins are logged")


def definition(cluster, options: str = "") -> str:
    database = cluster.primary.parameters()["dbname"]
    return f"name=shop host=127.0.0.1 port={cluster.primary.port} dbname={database} pool_size=2 {options}"


def start(cluster, options: str = "", passwords: str = "", **settings) -> Gate:
    backends = {f"backend_{name}0": None for name in ("hostname", "port", "weight", "application_name")}
    defaults = {"pool_mode": "transaction", "database_definition0": definition(cluster, options), "worker_threads": 2}
    return Gate(cluster, waits=False, files={"pool_hba.conf": HBA, "pool_passwd": passwords},
                **defaults | backends | settings)


def client(gate: Gate, user: str = "bob", **startup) -> wire.Wire:
    return wire.Wire(gate.port).log_in(user=user, database="shop", **startup)


def direct(cluster, user: str = "bob", **startup) -> wire.Wire:
    return wire.Wire(cluster.primary.port).log_in(user=user, database=cluster.primary.parameters()["dbname"], **startup)


def ask(connection: wire.Wire, sql: str) -> wire.Answer:
    return connection.send(wire.query(sql)).answer()


def transcript(connection: wire.Wire, *requests: bytes | tuple) -> list:
    """Returns what the client learns. The requests of a tuple are sent at once."""
    found = [dict(connection.parameters)]
    for request in requests:
        parts = request if isinstance(request, tuple) else (request,)
        connection.send(*parts)
        for _ in parts:
            answer = connection.answer()
            reports = sorted(each.body for each in answer.messages if each.kind == "S")
            found.append((answer.rows, answer.tags, reports, (answer.error or {}).get("C"), answer.status))
    return found


def logins_since(cluster, mark: int, user: str = "bob") -> int:
    return len(re.findall(f"connection authorized: user={user} ", cluster.primary.log.since(mark)))


def test_clients_with_different_parameters_share_connections(cluster):
    startups = [{"TimeZone": f"Etc/GMT+{i}", "DateStyle": "ISO", "options": f"-c search_path={('b', 'public')[i % 2]}"}
                for i in range(1, 7)] + [{}, OWN]
    wanted = []
    for startup in startups:
        with direct(cluster, **startup) as oracle:
            wanted.append(transcript(oracle, wire.query(STATE), wire.ask(STATE)))
    with start(cluster, worker_threads=1) as gate, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client(gate, **startup)) for startup in startups]
        for round_number in range(6):
            if round_number == 1:
                mark = cluster.primary.log.mark()
            for startup, lasting, expected in zip(startups, clients, wanted, strict=True):
                assert transcript(lasting, wire.query(STATE), wire.ask(STATE)) == expected
                with client(gate, **startup) as brief:
                    assert transcript(brief, wire.query(STATE), wire.ask(STATE)) == expected
        assert logins_since(cluster, mark) < len(startups)


def test_every_reset_returns_to_the_startup_value(cluster):
    q = wire.query
    change = q("SET TimeZone = 'Asia/Seoul'; SET search_path = b")

    def pipeline(*statements: str) -> bytes:
        return b"".join(wire.parse(sql) + wire.bind() + wire.execute() for sql in statements) + wire.SYNC

    resets = ["RESET TimeZone", "RESET search_path", "SET search_path TO DEFAULT", "SET TIME ZONE LOCAL", "RESET ALL",
              "SET DateStyle = 'ISO, DEFAULT'", "SELECT set_config('TimeZone', NULL, false)",
              "SELECT set_config('TimeZone', NULL, true), current_setting('TimeZone')",
              "SELECT set_config(lower('TimeZone'), NULL, false)", "DO 'BEGIN RESET ALL; END'", "SELECT resets()",
              "SELECT resets_quietly()", "TABLE c.t", "SELECT reset_val FROM pg_settings WHERE name = 'TimeZone'"]
    scripts = [[q(sql)] for sql in [*resets, "DISCARD ALL"]]
    for sql in ("RESET search_path", "RESET ALL"):
        scripts += [[q("BEGIN"), q("INSERT INTO plain VALUES (1)"), q(sql), q(STATE), q("ROLLBACK")],
                    [q(f"{STATE}; {sql}; {STATE}")], [pipeline(STATE, sql, STATE)],
                    [(q(STATE), q(STATE), q("BEGIN"), q(sql), q(STATE), q("COMMIT"))]]
    scripts += [[wire.ask("SELECT set_config($1, $2, false)", "TimeZone", None)],
                [q("BEGIN"), q("SET LOCAL TimeZone TO DEFAULT"), q(STATE), q("COMMIT")],
                [q(STATE), (q(STATE), q("TABLE c.t"))],
                [q("INSERT INTO numbered DEFAULT VALUES"), q("BEGIN"), q("SELECT lastval() > 0"), q("COMMIT")]]
    prepare_it = wire.parse("SELECT '2020-02-01 12:00'::timestamptz, owner FROM t", "s") + wire.SYNC
    run_it = wire.bind(statement="s") + wire.execute() + wire.SYNC
    with start(cluster) as gate, client(gate) as plain:
        plain_state = ask(plain, STATE).rows
        for number, script in enumerate(scripts):
            # After one session's reset, the next ones with the same parameters would not share.
            startup = OWN | {"lock_timeout": str(60000 + number)}
            requests = [prepare_it, run_it, change, run_it, *script, q(STATE), q("RESET ALL"), q(STATE)]
            with direct(cluster, **startup) as oracle:
                wanted = transcript(oracle, *requests)
            # The first logs in at its own pool, and the second at the common one.
            with client(gate, **startup) as first, client(gate, **startup) as second:
                assert transcript((first, second)[number % 2], *requests) == wanted, script
            assert ask(plain, STATE).rows == plain_state


def test_a_login_gets_the_servers_answer(cluster):
    with start(cluster) as gate:
        for startup in ({"DateStyle": "ISO"}, {"datestyle": "dmy", "TIMEZONE": "+3"}, {"search_path": ""},
                        {"options": "-cDateStyle=SQL", "DateStyle": "DMY"}, {"options": "-e -c DateStyle=SQL"},
                        {"options": "-c role=cy -c search_path=b"}, {"options": "  -c  TimeZone=UTC  "}):
            for user in ("cy", "cy", "bob", "bob"):
                with direct(cluster, user, **startup) as oracle, client(gate, user, **startup) as through:
                    assert transcript(through, wire.query(STATE)) == transcript(oracle, wire.query(STATE)), startup
        database = cluster.primary.parameters()["dbname"]
        for startup in ({"TimeZone": "nowhere"}, {"options": "-c work_mem=1"}, {"options": "-c search_path"},
                        {"options": "-c TimeZone=nowhere", "TimeZone": "UTC"}) * 2:
            with wire.Wire(cluster.primary.port) as oracle, wire.Wire(gate.port) as through:
                wanted = oracle.send(wire.start_up(user="bob", database=database, **startup)).answer().error
                found = through.send(wire.start_up(user="bob", database="shop", **startup)).answer().error
                assert (found["C"], found["M"]) == (wanted["C"], wanted["M"])


def test_passwords_and_session_pooling(cluster):
    requests = [wire.query(STATE), wire.query("RESET ALL"), wire.query(STATE)]
    database = cluster.primary.parameters()["dbname"]
    with wire.Wire(cluster.primary.port) as oracle:
        oracle.prove("first", user="ann", database=database, **OWN)
        wanted = transcript(oracle, *requests)

    def check(gate: Gate, count: int = len(requests)) -> None:
        with wire.Wire(gate.port) as through:
            assert not through.prove("first", user="ann", database="shop", **OWN).error
            assert transcript(through, *requests[:count]) == wanted[:count + 1]

    for change in ({"pool_mode": "session"}, {"files": {"pool_passwd": ""}}, {}):
        with start(cluster, passwords="ann:TEXTfirst\n") as gate:
            check(gate, 1)
            check(gate, 1)
            with wire.Wire(gate.port) as stranger:
                assert stranger.prove("wrong", user="ann", database="shop", **OWN).error["C"] == "28P01"
            gate.write_files(change.pop("files", {}))
            gate.reload(**change)
            check(gate)


def test_new_defaults_of_a_role_show_no_clients_value(cluster):
    with (start(cluster) as gate, client(gate, "dan", **OWN) as own, client(gate, "dan", TimeZone="UTC") as other,
          direct(cluster, "dan", TimeZone="UTC") as oracle):
        # The common pool's first connection must now be given the defaults of before.
        cluster.run("ALTER ROLE dan SET search_path = b")
        assert ask(other, STATE).rows == ask(oracle, STATE).rows
        assert ask(own, STATE).rows[0][-1] == "A"


def test_a_login_trigger_sees_the_clients_parameters(cluster):
    if cluster.major < 17:
        raise harness.NotApplicable("login event triggers need PostgreSQL 17")

    def has_fired() -> bool:
        with client(gate, **OWN) as through:
            zone = ask(through, "SELECT current_setting('app.zone', true)").one
        assert zone in (None, "Asia/Tokyo")
        return zone is not None

    with start(cluster, catalog_check_interval=100) as gate:
        client(gate, **OWN).abort()
        cluster.run("""CREATE FUNCTION public.greet() RETURNS event_trigger LANGUAGE plpgsql
                           AS 'BEGIN PERFORM set_config(''app.zone'', current_setting(''TimeZone''), false); END';
                       CREATE EVENT TRIGGER greet ON login EXECUTE FUNCTION public.greet()""")
        try:
            harness.wait_until(has_fired, "a login has fired the trigger")
            assert has_fired()
        finally:
            cluster.run("DROP FUNCTION public.greet CASCADE")


def test_a_session_keeps_its_values_when_its_name_moves(cluster):
    requests = [wire.query(STATE), wire.query("RESET ALL"), wire.query(STATE)]
    with start(cluster) as gate, client(gate, **OWN) as moved, direct(cluster, **OWN) as oracle:
        assert transcript(moved, requests[0]) == transcript(oracle, requests[0])
        gate.reload(database_definition0=definition(cluster).replace("127.0.0.1", "127.0.0.1,127.0.0.1"))
        assert transcript(moved, *requests) == transcript(oracle, *requests)


def test_ignored_parameters_and_those_of_the_definition(cluster):
    def settings(gate: Gate, **startup) -> tuple:
        sql = "SELECT current_setting('search_path'), current_setting('work_mem'), current_setting('TimeZone')"
        with client(gate, **startup) as through:
            found = ask(through, sql).rows
            assert ask(through, f"RESET ALL; {sql}").rows == found
            return found[0]

    with start(cluster, "set.search_path=b set.work_mem=7MB set.TimeZone=UTC",
               ignore_startup_parameters="work_mem,timezone,unknown") as gate:
        assert settings(gate) == ("b", "7MB", "UTC")
        assert settings(gate, search_path="c", work_mem="5MB", unknown="1") == ("c", "7MB", "UTC")
        options = r"-c unknown=1 --work-mem=5MB -c search_path=c,\ b -cTimeZone=Asia/Tokyo"
        assert settings(gate, options=options) == ("c, b", "7MB", "Asia/Tokyo")
        assert settings(gate, options=f"-e {options}") == ("c, b", "7MB", "Asia/Tokyo")
        gate.reload(ignore_startup_parameters="options")
        assert settings(gate, options=f"{options} nonsense") == ("b", "7MB", "Asia/Tokyo")
