"""Who may log in, as pool_hba.conf, pool_passwd and the servers say it; and that nobody gets another one's link."""

import contextlib
import itertools
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
import wire
from certificates import Authority
from gate import Gate

STANDBYS = 1
PORT = "SELECT inet_server_port()"
ROLES = {"hashed": "md5", "salted": "scram-sha-256"}  # and how servers ask them
HBA = """
host all hashed 127.0.0.1/32 md5
host all salted 127.0.0.1/32 scram-sha-256
host all typed 127.0.0.1/32 password
host postgres +staff 127.0.0.1/32 scram-sha-256
host all refused 127.0.0.1/32 reject
host all postgres 127.0.0.1/32 trust
"""


def prepare(cluster):
    cluster.primary.run("SET password_encryption = 'md5'; CREATE ROLE hashed LOGIN PASSWORD 'right'")
    cluster.run("CREATE ROLE salted LOGIN PASSWORD 'right'; CREATE ROLE typed LOGIN PASSWORD 'right';"
                "CREATE ROLE staff; CREATE ROLE team IN ROLE staff;"
                " CREATE ROLE member LOGIN PASSWORD 'right' IN ROLE team;"
                "CREATE ROLE refused LOGIN; CREATE TABLE t (i int); GRANT SELECT ON t TO PUBLIC")
    for server in cluster.servers:
        server.write_hba(*(f"host all {role} 127.0.0.1/32 {method}" for role, method in ROLES.items()),
                         "host all typed,member,changing,renewed 127.0.0.1/32 scram-sha-256",
                         "host all refused,leaving 127.0.0.1/32 trust")


def stored(cluster, role: str) -> str:
    return cluster.primary.one(f"SELECT rolpassword FROM pg_authid WHERE rolname = '{role}'")


def is_closed(connection: socket.socket) -> bool:
    connection.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        return connection.recv(1) == b""
    return False


def outcome(gate, role: str, password: str) -> str:
    """The SQLSTATE of a refusal, or nothing."""
    with wire.Wire(gate.port) as client:
        answer = client.prove(password, user=role, database="postgres")
        return answer.error["C"] if answer.error else ""


def check_passwords(gate, *roles: str) -> None:
    """At first use and later, also while a session of the role has its links."""
    for role in roles:
        with gate.session(user=role, password="right") as own:
            for password in ("wrong", "", "right", "right ", "Right"):
                assert outcome(gate, role, password) == ("" if password == "right" else "28P01"), (role, password)
            assert own.one("SELECT current_user") == role
        assert outcome(gate, role, "wrong") == "28P01", role
        assert outcome(gate, role, "right") == "", role


def check_balanced(gate, cluster, *roles: str) -> None:
    for role in roles:
        with gate.session(user=role, password="right") as own:
            assert own.one(PORT) == cluster.standbys[0].port, role
            own.run("CREATE TEMP TABLE mine (i int)")


def test_pool_passwd_in_all_forms(cluster):
    """With a secret of the user at hand he is asked by us, and served by all servers."""
    forms = {"TEXT": ("TEXTright", "TEXTright"), "bare": ("right", "right"),
             "stored": (stored(cluster, "hashed"), stored(cluster, "salted"))}
    for uses_hba, (form, (hashed, salted)) in itertools.product((False, True), forms.items()):
        files = {"pool_passwd": f"hashed:{hashed}\nsalted:{salted}\n", "pool_hba.conf": HBA}
        with Gate(cluster, files=files, enable_pool_hba="on" if uses_hba else "off", auth_delay=0) as gate:
            print(uses_hba, form)
            check_passwords(gate, *ROLES)
            check_balanced(gate, cluster, *ROLES)


def test_what_pg_enc_has_written(cluster):
    with Gate(cluster, auth_delay=0) as gate:
        gate.write_files({"key": "a key of many words\n", "pool_passwd": ""})
        for role in ROLES:
            subprocess.run(["pg_enc", "-m", "-f", gate.conf, "-k", gate.directory / "key", "-u", role, "right"],
                           check=True, capture_output=True)
        gate.stop()
        gate.arguments += ["-k", gate.directory / "key"]
        gate.start()
        check_passwords(gate, *ROLES)
        check_balanced(gate, cluster, *ROLES)


def test_auth_query_needs_no_file(cluster):
    query = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolcanlogin"
    for uses_hba in ("off", "on"):
        with Gate(cluster, files={"pool_hba.conf": HBA}, enable_pool_hba=uses_hba, auth_query=query,
                  auth_delay=0) as gate:
            check_passwords(gate, *ROLES)
            check_balanced(gate, cluster, *ROLES)
            if uses_hba == "on":
                check_passwords(gate, "member")  # by a role that he is in through another one


def test_the_log_lists_why_auth_query_may_return_no_password(cluster):
    cluster.run("CREATE ROLE locked_out NOLOGIN PASSWORD 'right'")
    query = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolcanlogin"
    files = {"pool_hba.conf": "host all all 127.0.0.1/32 scram-sha-256\n"}
    with Gate(cluster, files=files, enable_pool_hba="on", auth_query=query, waits=False, auth_delay=0) as gate:
        harness.wait_until(lambda: outcome(gate, "locked_out", "right") == "28P01", "the login is refused")
        gate.log.wait_for("the role may not exist, have NOLOGIN")


def test_auth_query_by_the_function_of_the_manual(cluster):
    """Its user has no rights but that one."""
    page = (Path(__file__).parents[3] / "docs" / "authentication.md").read_text()
    text = page[page.index("    CREATE SCHEMA pgtorii;"):]
    cluster.primary.run("CREATE ROLE pgtorii LOGIN")
    cluster.run(text[:text.index("\n\n")])
    for server in cluster.servers:
        with (server.directory / "pg_hba.conf").open("a") as file:
            file.write("host all pgtorii 127.0.0.1/32 trust\n")
        server.run("SELECT pg_reload_conf()")
    with Gate(cluster, auth_query="SELECT * FROM pgtorii.secret_of($1)", auth_user="pgtorii", auth_delay=0) as gate:
        check_passwords(gate, *ROLES)
        check_balanced(gate, cluster, *ROLES)
        cluster.run("ALTER ROLE salted VALID UNTIL '2001-01-01'")
        gate.reload()
        harness.wait_until(lambda: outcome(gate, "salted", "right") == "28P01", "an expired password is refused")
        cluster.run("ALTER ROLE salted VALID UNTIL 'infinity'")


def test_the_password_of_one_role_opens_no_other(cluster):
    cluster.run("""CREATE ROLE ann LOGIN PASSWORD 'right'; CREATE ROLE "Ann" LOGIN SUPERUSER PASSWORD 'other'""")
    for server in cluster.servers:
        with (server.directory / "pg_hba.conf").open("a") as file:
            file.write('host all ann,"Ann" 127.0.0.1/32 trust\n')
        server.run("SELECT pg_reload_conf()")
    with Gate(cluster, files={"pool_hba.conf": "host all postgres all trust\nhost all all all scram-sha-256\n"},
              enable_pool_hba="on", auth_delay=0,
              auth_query="SELECT rolname, rolpassword FROM pg_authid WHERE rolname = lower($1)") as gate:
        assert outcome(gate, "Ann", "right") == "", "an unchanged configuration refuses nothing"
        gate.log.wait_for("auth_query_exact_user = on")
        gate.reload(auth_query_exact_user="on")
        assert [outcome(gate, user, "right") for user in ("Ann", "ann")] == ["28P01", ""]


def test_a_typed_password_is_judged_by_a_server(cluster):
    with Gate(cluster, files={"pool_hba.conf": HBA}, enable_pool_hba="on", auth_delay=0) as gate:
        check_passwords(gate, "typed")
        check_balanced(gate, cluster, "typed")
    with Gate(cluster, allow_clear_text_frontend_auth="on", auth_delay=0) as gate:
        check_passwords(gate, *ROLES, "typed")
        check_balanced(gate, cluster, *ROLES, "typed")


def test_clear_text_can_be_restricted_to_tls(cluster):
    issued = Authority().issue("localhost")
    with Gate(cluster, allow_clear_text_frontend_auth="on", clear_text_requires_ssl="on", auth_delay=0, ssl="on",
              ssl_cert=issued.certificate, ssl_key=issued.key) as gate:
        for _ in range(2):
            with wire.Wire(gate.port) as plain:
                request = plain.send(wire.start_up(user="salted", database="postgres")).read()
                assert b"SCRAM-SHA-256" in request.body
            assert gate.one(PORT, user="salted", password="right", sslmode="disable") == cluster.primary.port
            assert gate.one(PORT, user="salted", password="right", sslmode="require") == cluster.standbys[0].port
            check_passwords(gate, "salted")


def test_a_password_that_no_server_asks_for_opens_nothing(cluster):
    """The record says password, the server trusts us: nobody could tell whether it is right."""
    files = {"pool_hba.conf": "host all refused 127.0.0.1/32 password\nhost all postgres 127.0.0.1/32 trust\n"}
    with Gate(cluster, files=files, enable_pool_hba="on", auth_delay=0) as gate:
        for _ in range(2):
            assert outcome(gate, "refused", "anything") == "28P01"


def test_who_is_refused_is_told_no_more_than_he_knows(cluster):
    with Gate(cluster, files={"pool_hba.conf": HBA, "pool_passwd": "salted:right\n"}, enable_pool_hba="on") as gate:
        for role, database in (("refused", "postgres"), ("nobody", "postgres"), ("member", "template1")):
            with wire.Wire(gate.port) as client:
                answer = client.prove("right", user=role, database=database)
            assert answer.kinds == "E" and answer.error["C"] == "28000", answer.kinds
            assert answer.error["M"] == (f'no pool_hba.conf entry for host "127.0.0.1", user "{role}", '
                                         f'database "{database}", SSL off')


def test_the_log_tells_why_a_scram_login_failed(cluster):
    files = {"pool_hba.conf": "host all all 127.0.0.1/32 scram-sha-256\n",
             "pool_passwd": f"salted:right\nhashed:{stored(cluster, 'hashed')}\n"}
    with Gate(cluster, files=files, enable_pool_hba="on", waits=False, auth_delay=0) as gate:
        for role, cause in (("salted", "password does not match"), ("nobody", "there is no password for this user"),
                            ("hashed", "the stored password cannot be used for SCRAM")):
            mark = gate.log.mark()
            assert outcome(gate, role, "wrong") == "28P01"
            gate.log.wait_for(cause, mark)


def test_the_log_tells_why_a_user_lookup_failed(cluster):
    with Gate(cluster, auth_query="SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1", auth_user="typed",
              auth_password="wrong", auth_delay=0) as gate:
        outcome(gate, "salted", "right")
        gate.log.wait_for('password authentication failed for user "typed"')


def test_an_unknown_user_is_asked_like_a_known_one(cluster):
    files = {"pool_hba.conf": "host all all 127.0.0.1/32 scram-sha-256\n", "pool_passwd": "salted:right\n"}
    with Gate(cluster, files=files, enable_pool_hba="on", waits=False, auth_delay=0) as gate:
        for _ in range(2):
            told = []
            for role in ("salted", "nobody", "hashed"):
                with wire.Wire(gate.port) as client:
                    answer = client.prove("wrong", user=role, database="postgres")
                    told.append((answer.kinds, answer.error["C"], answer.error["M"].replace(role, "?")))
            assert len(set(told)) == 1, told
        gate.stop()
        gate.start()


def test_a_changed_password_is_noticed(cluster):
    cluster.run("CREATE ROLE changing LOGIN PASSWORD 'first'")
    with Gate(cluster, files={"pool_passwd": "changing:first\n"}, auth_delay=0, auth_cache_expire=1) as gate:
        assert outcome(gate, "changing", "first") == ""
        cluster.primary.run("ALTER ROLE changing PASSWORD 'second'")
        harness.wait_until(lambda: outcome(gate, "changing", "first") == "28P01", "the old password is refused")
        gate.write_files({"pool_passwd": "changing:second\n"})
        gate.reload()
        harness.wait_until(lambda: outcome(gate, "changing", "second") == "", "the new one is taken")
        assert outcome(gate, "changing", "first") == "28P01"


def test_a_bad_pool_hba_stops_the_start_and_not_the_running(cluster):
    with Gate(cluster, files={"pool_hba.conf": HBA}, enable_pool_hba="on", auth_delay=0) as gate:
        assert outcome(gate, "typed", "right") == ""
        gate.write_files({"pool_hba.conf": "host all all nonsense\n"})
        gate.reload()
        gate.log.wait_for("the old rules stay in effect")
        assert outcome(gate, "typed", "right") == ""
        gate.write_files({"pool_hba.conf": "host all typed 127.0.0.1/32 reject\nhost all all all trust\n"})
        gate.reload()
        harness.wait_until(lambda: outcome(gate, "typed", "right") == "28000", "the new rules are read")


def test_stalled_logins_beyond_the_limit_are_closed(cluster):
    with Gate(cluster, login_count_max=4, worker_threads=1) as gate:
        silent = [gate.socket() for _ in range(12)]
        assert gate.one("SELECT 1") == 1
        harness.wait_until(lambda: sum(is_closed(each) for each in silent) >= 8, "the surplus is closed")
        assert gate.one("SELECT 1") == 1
        assert sum(is_closed(each) for each in silent) == 8
        for each in silent:
            each.close()


def test_who_lost_the_right_to_log_in_stays_out(cluster):
    """Though nobody asks him for a password, and his links are there."""
    cluster.run("CREATE ROLE leaving LOGIN")
    with Gate(cluster, auth_cache_expire=1) as gate:
        assert outcome(gate, "leaving", "") == ""
        cluster.primary.run("ALTER ROLE leaving NOLOGIN")
        harness.wait_until(lambda: outcome(gate, "leaving", "") == "28000", "the server is asked again")


def test_a_new_password_ends_the_wait_for_it(cluster):
    """What auth_query has told is kept for long, but not against somebody who knows better."""
    cluster.run("CREATE ROLE renewed LOGIN PASSWORD 'first'")
    query = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1"
    with Gate(cluster, files={"pool_hba.conf": "host all postgres all trust\nhost all all all scram-sha-256\n"},
              enable_pool_hba="on", auth_query=query, auth_delay=0, auth_cache_expire=3600) as gate:
        assert outcome(gate, "renewed", "first") == ""
        cluster.primary.run("ALTER ROLE renewed PASSWORD 'second'")
        harness.wait_until(lambda: outcome(gate, "renewed", "second") == "", "the new password is taken")
        assert outcome(gate, "renewed", "first") == "28P01"


def test_silent_clients_keep_nobody_out(cluster):
    """Each holds a server connection that waits for his password."""
    with Gate(cluster, num_init_children=2, max_pool=1,
              authentication_timeout=3600) as gate, contextlib.ExitStack() as silent:
        for _ in range(2):
            client = silent.enter_context(wire.Wire(gate.port))
            assert client.send(wire.start_up(user="salted", database="postgres")).answer(until="RE").kinds == "R"
        assert outcome(gate, "salted", "right") == ""


def test_busy_clients_keep_no_pass_through_login_out(cluster):
    """With more clients than pool slots the queue is never empty; with as many, a slot is idle for microseconds."""
    def work(client: wire.Wire, answers: list, stop: threading.Event) -> None:
        while not stop.is_set():
            answers.append(client.query("SELECT pg_sleep(0.1)").tags)

    for count in (6, 2):
        with Gate(cluster, num_init_children=2, max_pool=1, pool_mode="transaction", worker_threads=1,
                  authentication_timeout=10) as gate, contextlib.ExitStack() as clients:
            answers, stop = [], threading.Event()
            busy = [clients.enter_context(gate.wire()) for _ in range(count)]
            threads = clients.enter_context(ThreadPoolExecutor(count))
            workers = [threads.submit(work, client, answers, stop) for client in busy]
            clients.callback(stop.set)
            harness.wait_until(lambda done=answers: len(done) > 12, "the clients are busy")
            for _ in range(3):
                assert outcome(gate, "salted", "right") == "", count
        for worker in workers:
            worker.result()  # a client that has failed would have made room
        assert all(tags == ["SELECT 1"] for tags in answers)


def test_what_a_server_remarks_at_a_login_comes_behind_it(cluster):
    """libpq takes a notice before AuthenticationOk for the end of the world."""
    cluster.primary.run("CREATE DATABASE moved")
    if cluster.major >= 15:
        cause, remark = "UPDATE pg_database SET datcollversion = '0' WHERE datname = 'moved'", "collation version"
    else:
        cause, remark = "ALTER DATABASE moved SET default_text_search_config = 'gone'", "default_text_search_config"
    cluster.primary.run(cause)
    cluster.wait_for_replay()
    with Gate(cluster) as gate, wire.Wire(gate.port) as client:
        answer = client.send(wire.start_up(user="postgres", database="moved")).answer()
        assert answer.kinds.startswith("RNS"), answer.kinds
        assert remark in answer.messages[1].fields()["M"]


def test_rules_that_can_not_be_read_are_not_turned_on(cluster):
    with Gate(cluster, files={"pool_hba.conf": "host all all nonsense\n"}) as gate:
        gate.write_conf(enable_pool_hba="on")
        gate.reload()
        gate.log.wait_for("the old rules stay in effect")
        assert gate.one("SELECT 1") == 1
        assert '"enable_pool_hba" was not applied: it stays off' in gate.log.since()


def test_it_ends_while_keys_are_derived(cluster):
    """A thread that is still at work must not find its library taken down."""
    secrets = "".join(f"user{number}:TEXTsecret{number}\n" for number in range(300))
    for _ in range(5):
        with Gate(cluster, files={"pool_passwd": secrets}, pool_passwd="pool_passwd", waits=False):
            pass
