"""pgtorii status, switchover and the other clients of the control socket."""

import contextlib
import json
import os
import pwd
import re
import socket
import stat
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import harness
import pcp
from gate import Gate
from restarts import Restarts
from run import Skip
from scenario import PCP_DONE, AdminGate, is_standby, prepared, row_count, scenario
from test_witness import WitnessTrio
from web import Web

STANDBYS = 1


def run_program(*words, code: int | None = 0, **options) -> str:
    done = subprocess.run([str(each) for each in words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=harness.WAIT_LIMIT, **options)
    assert code in (None, done.returncode), done
    return done.stdout + done.stderr


def command_output(gate: Gate, *words: str, code: int | None = 0) -> str:
    return run_program(gate.program, *words, "-f", gate.conf, code=code)


def command_json(gate: Gate, *words: str, code: int | None = 0) -> dict:
    return json.loads(command_output(gate, *words, "--json", code=code))


def wait_for_problems(gate: Gate, wanted: bool) -> None:
    harness.wait_until(lambda: bool(command_json(gate, "status", code=None)["problems"]) == wanted,
                       f"problems: {wanted}")


def test_commands_need_neither_a_port_nor_a_password(cluster):
    standby = cluster.standbys[0]
    with Gate(cluster, rest_port=0) as gate:
        wait_for_problems(gate, False)
        shown = run_program(gate.program, "-f", "pgpool.conf", "status", cwd=gate.directory)
        assert re.search(r"ID +Name +Address +Role +Status", shown) and shown.endswith("No problems.\n"), shown
        assert re.search(rf"1 +standby1 +127.0.0.1:{standby.port} +standby +up +primary +streaming", shown), shown

        assert command_output(gate, "detach", "standby1") == "Detached node 1 (standby1).\n"
        wait_for_problems(gate, True)
        shown = command_output(gate, "status", code=1)
        assert "down (detached)" in shown and "HINT:" in shown, shown
        assert command_json(gate, "attach", f"127.0.0.1:{standby.port}") == {"done": True}
        assert gate.nodes()[1]["status"] != "down"
        assert "--force" in command_output(gate, "detach", "0", code=1)
        assert "is ambiguous" in command_output(gate, "detach", "127.0.0.1", code=2)
        assert "does not exist" in command_json(gate, "switchover", "", code=2)["error"]
        assert "auto_promote" in command_output(gate, "switchover", "--dry-run", code=1)
        assert "watchdog" in command_output(gate, "handover", code=1)

        for word in ("pause", "resume"):
            command_output(gate, word)
            assert command_json(gate, "status", code=None)["failover_paused"] == (word == "pause")
        assert re.search(r"Started +Event +Server.*\n.*standby detached +standby1", command_output(gate, "history"))

        script = ('source <("$0" --print-manual completion.bash); COMP_WORDS=("$0" "$@"); COMP_CWORD=$#; _pgtorii; '
                  'echo "${COMPREPLY[@]}"')
        for typed, completed in (("st", "standby1\n"), ("--t", "--terminate\n")):
            assert run_program("bash", "-c", script, gate.program, "switchover", "-f", gate.conf, typed) == completed
    assert "is not running" in command_output(gate, "status", code=3)
    assert not (gate.directory / "pgpool.pid.sock").exists()


def test_a_switchover_just_after_startup_waits_for_the_first_probes(cluster):
    with Gate(cluster, auto_promote="on", synchronize_slots="off") as gate, cluster.standbys[0].session() as standby:
        standby.run("ALTER SYSTEM SET pre_auth_delay = 1")
        try:
            standby.run("SELECT pg_reload_conf()")
            gate.stop()
            gate.start(waits=False)
            assert "standby1" in command_output(gate, "switchover", "--dry-run")
        finally:
            standby.run("ALTER SYSTEM RESET pre_auth_delay")
            standby.run("SELECT pg_reload_conf()")


def test_a_switchover_is_not_refused_because_of_an_outdated_probe(cluster):
    standby = cluster.standbys[0]
    standby.run("SELECT pg_wal_replay_pause()")
    try:
        cluster.primary.run("CREATE TABLE replayed ()")  # PostgreSQL 13 pauses at the next record
        harness.wait_until(lambda: standby.one("SELECT bool_or(wait_event = 'RecoveryPause') FROM pg_stat_activity"),
                           "replay is paused")
        with Gate(cluster, auto_promote="on", synchronize_slots="off", sr_check_period=3600) as gate:
            assert "replaying" in command_output(gate, "switchover", "--dry-run", code=1)
            standby.run("SELECT pg_wal_replay_resume()")
            cluster.run("DROP TABLE replayed")
            assert "standby1" in command_output(gate, "switchover", "--dry-run")
    finally:
        standby.run("SELECT pg_wal_replay_resume()")


def test_the_process_is_found_whatever_its_files_contain(cluster):
    deep = harness.make_directory() / ("d" * 120)
    deep.mkdir()
    (deep / "other.sock").write_text("not a socket")
    with Gate(cluster, pid_file_name=deep / "pid") as gate, \
            Gate(cluster, pid_file_name=deep / "other", backend_application_name0="other") as other:
        assert "could not bind Unix address" in other.log.since()
        assert command_json(other, "status", code=None)["servers"][0]["name"] == "other"
        assert (deep / "other.sock").read_text() == "not a socket"

        harness.kill_tree(gate.process)
        command_output(gate, "status", code=3)
        gate.start()
        whole = gate.conf.read_text()
        (deep / "copy.conf").write_text(whole)
        run_program(gate.program, "history", "-f", deep / "copy.conf")
        for text in (whole + "port = '", whole.partition("pid_file_name")[0], whole.partition("ddd")[0], ""):
            gate.conf.write_text(text)
            assert command_json(gate, "status", code=None)["servers"][0]["name"] == "primary"
        gate.conf.unlink()
        command_output(gate, "history")
        assert "could not open configuration file" in run_program(gate.program, "status", "-f", deep / "typo.conf",
                                                                  code=3)
        gate.conf.write_text(whole + "port = '")
        command_output(gate, "stop")
        assert harness.wait_for_end(gate.process) == 0


def test_the_barrier_waits_for_new_probes_and_for_resets():
    with harness.Cluster(1) as cluster, Gate(cluster, weights=(1, 0), sr_check_period=3600, health_check_period=3600,
                                             reset_query_list="SELECT pg_sleep(0.5); DISCARD ALL") as gate:
        with gate.session() as conn:
            cluster.standbys[0].pause_replay()
            conn.run("CREATE TABLE t AS SELECT generate_series(1, 10000)")
            pid = conn.one("SELECT pid FROM pg_stat_activity WHERE query LIKE '%itself%' AND state = 'active'")
            for _ in cluster.servers:  # a delay compares the LSNs of two probes
                gate.barrier()
            assert gate.nodes(conn)[1]["replication_delay"] != "0"
        gate.barrier()
        assert cluster.primary.count_backends(f"pid = {pid} AND state = 'idle' AND query = 'DISCARD ALL'") == 1


def test_the_control_socket_admits_no_other_user(cluster):
    if os.geteuid() != 0:
        raise Skip("changing the user requires root")
    ask = ("import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); print('connected'); "
           "s.sendall(b'GET /api/servers HTTP/1.0\\r\\n\\r\\n'); print(s.recv(100))")
    nobody = pwd.getpwnam("nobody").pw_uid
    with Gate(cluster) as gate, open(gate.program, "rb") as program:
        path = gate.directory / "pgpool.pid.sock"
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        gate.directory.chmod(0o755)
        path.chmod(0o777)
        assert "200 OK" in run_program(sys.executable, "-c", ask, path)
        shown = run_program(sys.executable, "-c", ask, path, code=None, user=nobody)
        assert shown.startswith("connected") and "200 OK" not in shown, shown
        assert "as the user that runs" in run_program("pgtorii", "status", "-f", gate.conf, code=4, user=nobody,
                                                      executable=f"/proc/self/fd/{program.fileno()}",
                                                      pass_fds=[program.fileno()])
    with socket.socket(socket.AF_UNIX) as impostor:
        impostor.bind(str(path))
        run_program(sys.executable, "-c", f"import socket; socket.socket(fileno={impostor.fileno()}).listen()",
                    user=nobody, group=pwd.getpwnam("nobody").pw_gid, pass_fds=[impostor.fileno()])
        assert "belongs to another user" in command_output(gate, "status", code=4)


def test_pcp_programs_find_the_password_beside_the_configuration(cluster):
    with Gate(cluster, files={"pcp.conf": pcp.CONF, "pcppass": f"*:*:{pcp.USER}:{pcp.PASSWORD}\n"}) as gate:
        count = [gate.program.with_name("pcp_node_count"), "-w", "-p", gate.pcp_port, "-U", pcp.USER, "-h"]
        unset = {**os.environ, "PCPPASSFILE": ""}
        assert run_program(*count, gate.directory, env=unset) == "2\n"
        assert run_program(*count, "127.0.0.1", env=unset, cwd=gate.directory) == "2\n"
        shown = run_program(*count, "127.0.0.1", code=1,
                            env={**os.environ, "PCPPASSFILE": str(gate.directory / "none")})
        assert "no password supplied" in shown and 'none" does not exist' in shown, shown


def test_a_switchover_lists_its_blockers_before_it_holds_clients():
    states = ("LISTEN jobs", "CREATE TEMP TABLE own ()", "SELECT pg_advisory_lock(1)",
              "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "LISTEN jobs; BEGIN; INSERT INTO t VALUES (1)")
    with scenario(backend_failover_priority1=0) as (servers, gate), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire(application_name=f"app{at}")) for at in range(len(states) + 2)]
        for client, sql in zip(clients, (*states, "BEGIN; INSERT INTO t VALUES (1)", "SET work_mem = 999")):
            assert not client.query(sql).error
        refusal = gate.refusal("J", 1)
        assert not gate.events(), "no switchover has begun, so no client was held"
        assert all(f'application "app{at}"' in refusal for at in range(len(states))), refusal
        assert 'user "postgres" from 127.0.0.1 is still using node 0: LISTEN (database "postgres"' in refusal

        web = Web(gate)
        assert "app0" in web.post("/api/servers/1/promote").json["detail"]
        assert web.post("/api/switchover", {"dry_run": True, "terminate": True}).json["candidate"] == 2
        for body in ({"dryrun": True}, {"dry_run": "yes"}, {"node": "1"}):
            assert web.post("/api/switchover", body).status == 400
        assert web.post("/api/servers/1/promote", {"dry_run": True}).status == 400
        assert web.post("/api/switchover", {"node": -1}).status == 409
        shown = command_output(gate, "switchover", "--dry-run", code=1)
        assert re.search(r"postgres +postgres +127.0.0.1 +app0 +LISTEN", shown) and "--terminate" in shown, shown

        servers[1].set("synchronous_standby_names", "absent")
        assert "could not commit" in command_output(gate, "switchover", "standby1", "--terminate", code=1)
        assert all(client.query("SELECT 1").one == "1" for client in clients), "a refusal terminates no session"

        shown = command_output(gate, "switchover", "--terminate")
        assert sorted(re.findall(r"app\d", shown)) == [f"app{at}" for at in range(len(states) + 1)], shown
        assert "The primary is now node 2 (standby2)" in shown and "pgtorii rejoin" in shown, shown
        assert not clients.pop().query("INSERT INTO t VALUES (1)").error and row_count(servers[2]) == 1
        assert {client.answer().error["C"] for client in clients} == {"57P01"}

        command_output(gate, "pause")
        servers[2].stop()
        gate.until_down(2)
        assert "requires a running primary" in command_output(gate, "switchover", "standby1", code=1)
        assert is_standby(servers[1])


def test_only_a_transaction_that_begins_during_a_switchover_holds_clients():
    with scenario(1, recovery_timeout=1) as (servers, gate), gate.session() as slow, ThreadPoolExecutor(1) as threads:
        slow.run("BEGIN; INSERT INTO t VALUES (1)")
        assert "a transaction that began" in gate.refusal("j", 1) and not gate.events()
        servers[1].run("SELECT pg_wal_replay_pause()")
        slow.run("COMMIT")
        gate.write()
        refusal = threads.submit(gate.refusal, "j", 1)
        gate.until(gate.events, "the switchover waits for the candidate")
        slow.run("BEGIN; INSERT INTO t VALUES (1)")
        servers[1].run("SELECT pg_wal_replay_resume()")
        assert "is still using node 0: a transaction" in refusal.result()
        slow.run("COMMIT")
        assert gate.write() == servers[0].port and row_count(servers[0]) == 4


def test_a_switchover_sees_the_sessions_of_other_watchdog_nodes():
    with prepared(harness.Cluster(1)) as cluster, Restarts(cluster) as restarts, \
            WitnessTrio(cluster, num_init_children=40, restart_command=restarts.command) as duo, \
            contextlib.ExitStack() as stack:
        leader = duo.wait_for_leader()
        follower, = duo.others(leader, duo.witness)
        number = duo.gates.index(follower)
        listeners = [stack.enter_context(follower.wire()) for _ in range(30)]  # too many for one watchdog message
        for client in listeners:
            assert not client.query("LISTEN jobs").error
        assert AdminGate.ask(leader, "J", 1) != PCP_DONE
        refused = command_json(leader, "switchover", code=1)
        assert [each["watchdog_node"] for each in refused["sessions"]] == [number] * 30, refused
        assert refused["error"] == "could not process promote request" and not refused["silent_watchdog_nodes"]

        listeners.append(stack.enter_context(leader.wire()))
        assert not listeners[-1].query("LISTEN jobs").error
        shown = command_output(follower, "switchover", "standby1", "--terminate")
        assert shown.count("LISTEN") == 31 and "The old primary, node 0 (primary), is" in shown, shown
        assert {client.answer().error["C"] for client in listeners} == {"57P01"} and is_standby(cluster.servers[0])

        assert command_json(leader, "handover")["leader"] == number and duo.wait_for_leader() is follower
        shown = command_output(duo.witness, "status", code=None)
        assert f"Leader: node {number}" in shown and "this node, witness" in shown, shown
        assert "is a witness" in command_output(duo.witness, "pause", code=1)


def test_a_graceful_switchover_waits_longer_than_ten_seconds():
    with scenario(1) as (_, gate), gate.session() as slow, ThreadPoolExecutor(1) as threads:
        slow.run("BEGIN; INSERT INTO t VALUES (1)")
        switchover = threads.submit(subprocess.run, [gate.program, "switchover", "--gracefully", "-f", gate.conf],
                                    capture_output=True, timeout=120)
        slow.run("SELECT pg_sleep(14); COMMIT")
        assert switchover.result().returncode == 0, switchover.result()
        gate.until_primary(1)
