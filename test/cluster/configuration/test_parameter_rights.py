"""Who may see a parameter, and who may set it in a session."""

import harness
import pcp
import web
import wire
from gate import Gate
from test_cache import count_hits
from test_console import CONSOLE_SETTINGS, Console
from web import READER, Web

STANDBYS = 0
SECRET = "s3cret"
COMMANDS = dict.fromkeys(
    ("failover_command", "failback_command", "follow_primary_command", "fence_command", "restart_command",
     "recovery_1st_stage_command", "recovery_2nd_stage_command", "replication_delay_source_cmd", "if_up_cmd",
     "if_down_cmd", "arping_cmd", "trusted_server_command", "wd_escalation_command", "wd_de_escalation_command",
     "secret_refresh_command"), f"true -P {SECRET}")
# Each parameter with a value that logs much, and one that logs little.
LOGGING = {"log_statement": ("on", "off"), "log_per_node_statement": ("on", "off"),
           "log_client_messages": ("on", "off"), "log_backend_messages": ("verbose", "terse"),
           "log_error_verbosity": ("default", "terse"), "log_min_messages": ("warning", "panic"),
           "log_min_duration_statement": ("0", "-1")}


def prepare(cluster):
    cluster.run("CREATE ROLE ann LOGIN; CREATE ROLE boss LOGIN")


def test_only_an_administrator_can_leave_the_log(cluster):
    with Gate(cluster, admin_users="boss", **{name: much for name, (much, _) in LOGGING.items()}) as gate, \
            gate.session(user="ann") as ann, gate.session(user="boss") as boss, gate.session() as superuser:
        for name, (_, little) in LOGGING.items():
            ann.fails("42501", f"PGPOOL SET {name} TO '{little}'")
            ann.run(f"PGPOOL RESET {name}")
            for administrator in (boss, superuser):
                administrator.run(f"PGPOOL SET {name} TO '{little}'")
        boss.run("SELECT 'of boss'")
        ann.run("SELECT 'of ann'")
        gate.log.wait_for("duration: .*SELECT 'of ann'")
        assert "of boss" not in gate.log.since()


def test_a_user_can_trace_a_session_but_cannot_opt_out_in_advance(cluster):
    with Gate(cluster) as gate, gate.session(user="ann") as ann:
        ann.run("PGPOOL SET log_statement TO on")
        ann.run("SELECT 'traced'")
        gate.log.wait_for("statement: SELECT 'traced'")
        ann.run("PGPOOL SET log_statement TO off")
        gate.reload(log_statement="on")
        ann.run("SELECT 'audited'")
        gate.log.wait_for("statement: SELECT 'audited'")


def test_a_read_from_the_cache_is_logged(cluster):
    cluster.run("CREATE TABLE t AS SELECT 1 AS v")
    with Gate(cluster, log_statement="on", memory_cache_enabled="on") as gate, gate.wire() as client:
        for request in (wire.query("SELECT v FROM t"), wire.ask("SELECT v FROM t")):
            harness.wait_until(lambda r=request: count_hits(gate, lambda: client.ask(r)) == 1, "the result is cached")
            mark = gate.log.mark()
            client.ask(request)
            assert gate.log.since(mark).count("statement: SELECT v FROM t") == 1


def test_only_an_administrator_sees_the_commands(cluster):
    settings = {**web.ACCESS, **CONSOLE_SETTINGS, "admin_users": "admin,boss"}
    with Gate(cluster, **settings, **COMMANDS, backend_data_directory0="/data") as gate:
        for user, sees in (("ann", False), ("boss", True), ("postgres", True)):
            with gate.session(user=user) as session:
                for sql in ("PGPOOL SHOW ALL", "SHOW POOL_STATUS", *(f"PGPOOL SHOW {name}" for name in COMMANDS)):
                    assert (SECRET in str(session.rows(sql))) == sees, (user, sql)
        for user, sees in (("watcher", False), ("admin", True)):
            assert (SECRET in str(Console(gate, user).ask("SHOW CONFIG"))) == sees, user
        for login, sees in ((READER, False), ("Bearer may-act", True), (web.USER, True)):
            assert (SECRET in Web(gate, login).get("/api/parameters").text) == sees, login
        with pcp.Pcp(gate.pcp_port) as administrator:
            packets = [administrator.log_in().ask("B")]
            while packets[-1] != ("b", ["CommandComplete"]):
                packets.append(administrator.read())
            assert SECRET in str(packets)


def test_a_reader_sees_no_command_in_the_errors_of_the_file(cluster):
    with Gate(cluster, **web.ACCESS) as gate:
        whole = gate.conf.read_text()
        for line in (f"fence_command = true -P {SECRET}", f"fence_command = 'true -P {SECRET}",
                     f'fence_command = "true -P {SECRET}"', f"fence_comand = true -P {SECRET}",
                     f"fence_comand = 'true -P {SECRET}'", f"FENCE_COMMAND = true -P {SECRET}",
                     f"fence_command: true -P {SECRET}", f"fence_command = 'true\n  -P {SECRET}'",
                     f"fence_command = true\n  -P {SECRET}"):
            gate.conf.write_text(f"{whole}{line}\n")
            assert Web(gate).post("/api/reload").status == 409, line
            for path in ("/api/parameters", "/api/problems", "/api/overview", "/api/events"):
                assert SECRET not in Web(gate, READER).get(path).text, (line, path)
