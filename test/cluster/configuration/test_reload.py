"""A reload applies all files or none, and every caller gets its result."""

import subprocess

import harness
import ledger
import pcp
import web
import wire
from certificates import Authority
from gate import Gate
from scenario import PCP_DONE, PORT_QUERY, AdminGate, prepared
from test_console import CONSOLE_SETTINGS, Console
from test_demotion import slot_names
from test_switchover import stream_through_slot
from test_synchronous_mode import wait_for_sync_standbys
from test_watchdog_members import by_tls
from test_witness import WitnessTrio, ask
from web import Web

STANDBYS = 2
HBA_RULES = "host template1 all all reject\nhost pgbouncer all all md5\nhost all all all trust\n"
HBA_SETTINGS = {**CONSOLE_SETTINGS, "files": {**CONSOLE_SETTINGS["files"], "pool_hba.conf": HBA_RULES},
                "enable_pool_hba": "on"}
BACKEND_PARAMETERS = ("backend_hostname", "backend_port", "backend_weight", "backend_application_name")


def prepare(cluster):
    cluster.run(ledger.SCHEMA)


def backend(node: int, server: harness.Server | None) -> dict:
    """The settings that make `server` this node, or that remove the node."""
    values = (server.address, server.port, 1, server.name) if server else (None,) * len(BACKEND_PARAMETERS)
    return {f"{name}{node}": value for name, value in zip(BACKEND_PARAMETERS, values, strict=True)}


def reload(gate: Gate, code: int = 0, **changes) -> str:
    """Runs pgtorii reload, checks its exit code, and returns what it has printed."""
    if changes:
        gate.write_conf(**changes)
    done = subprocess.run([Gate.program, "reload", "-f", gate.conf], capture_output=True, text=True)
    assert done.returncode == code, done
    return done.stderr


def accepts_login(gate: Gate, database: str) -> bool:
    with wire.Wire(gate.port) as client:
        return client.prove("", user="postgres", database=database).kinds.endswith("Z")


def node_ids(gate: Gate) -> list[int]:
    return [int(each["node_id"]) for each in gate.nodes()]


def test_an_error_in_any_file_changes_nothing_and_reaches_every_caller(cluster):
    certificate = Authority().issue("localhost")
    with Gate(cluster, **HBA_SETTINGS, ssl="on", ssl_cert=certificate.certificate, ssl_key=certificate.key) as gate:
        console = Console(gate)
        gate.write_conf(client_idle_limit=777)
        good = {"pgpool.conf": gate.conf.read_text(), "pool_hba.conf": "host all all all trust\n",
                "pool_ident.conf": "", certificate.key: certificate.key.read_text()}
        for file, text, cause in (("pgpool.conf", good["pgpool.conf"] + "pool_mode = transation\n", "transation"),
                                  ("pool_hba.conf", "host all all all trusty\n", "trusty"),
                                  ("pool_ident.conf", "lonely\n", "pool_ident.conf:1"),
                                  (certificate.key, "no key", certificate.key.name)):
            gate.write_files({**good, file: text})
            mark = gate.log.mark()
            letter, texts = ask(gate, "Z", "l")
            assert letter == "E" and cause in " ".join(texts), texts
            assert cause in reload(gate, 3) and cause in console.refusal("RELOAD")
            answer = Web(gate).post("/api/reload")
            assert (answer.status, answer.json["status"]) == (409, "rejected") and cause in answer.json["reasons"][0]
            gate.log.wait_for("reload result: rejected", mark)
            assert gate.one("PGPOOL SHOW client_idle_limit") != "777s" and not accepts_login(gate, "template1")
        gate.write_files(good)
        assert Web(gate).post("/api/reload").json["status"] == "applied"
        assert gate.one("PGPOOL SHOW client_idle_limit") == "777s" and accepts_login(gate, "template1")

        pending = 'parameter "worker_threads" cannot be changed without restarting the server'
        assert pending in reload(gate, worker_threads=13, client_idle_limit=778)
        assert gate.one("PGPOOL SHOW client_idle_limit") == "778s"
        assert ask(gate, "Z", "l") == ("z", ["CommandComplete", pending])
        assert Web(gate).post("/api/reload").json["status"] == "restart_required"
        assert console.ask("RELOAD") and pending in console.connection.notices[-1]


def test_only_an_explicit_setting_loosens_access(cluster):
    for name, value, default in (("enable_pool_hba", "on", "off"), ("allowed_database_list", "postgres", "''")):
        with Gate(cluster, files=HBA_SETTINGS["files"], old_typo=1, **{name: value}) as gate:
            assert "old_typo" in reload(gate)
            assert f'unknown parameter "x{name}"' in reload(gate, 3, **{name: None, f"x{name}": value})
            assert f"write {name} = {default}." in reload(gate, 3, **{f"x{name}": None})
            assert not accepts_login(gate, "template1")
            reload(gate, **{name: default.strip("'")})
            assert accepts_login(gate, "template1")
            reload(gate, **{name: None})


def test_a_reload_accepts_the_backup_of_the_file(cluster):
    logging = "".join(f"{name} = on\n" for name in ("log_statement", "log_connections", "log_disconnections",
                                                    "log_hostname", "log_client_messages"))
    with Gate(cluster) as gate:
        backup = gate.conf.read_text()
        for addition in ("auto_promote = on\n", logging, "ssl_ciphers = 'HIGH'\n", "wd_authkey = 'a'\nmax_pool = 3\n",
                         "backend_ssl_mode = disable\nbackend_ssl_ca_cert = 'system'\n"):
            before = gate.one(show := f"PGPOOL SHOW {addition.splitlines()[-1].split()[0]}")
            gate.conf.write_text(backup + addition)
            reload(gate)
            assert gate.one(show) != before
            gate.conf.write_text(backup)
            reload(gate)
            assert gate.one(show) == before


def test_a_cluster_wide_reload_names_the_node(cluster):
    with WitnessTrio(cluster) as duo:
        duo.wait_for_leader()
        names = [f"127.0.0.1:{duo.settings[f'wd_port{number}']}" for number in range(3)]
        for gate, name in zip(duo.gates, names, strict=True):
            for change, wanted in (({"pool_mode": "transation"}, "E"), ({"worker_threads": 13}, "z")):
                gate.write_conf(**change)
                letter, texts = ask(duo.gates[0], "Z", "c")
                message = " ".join(texts)
                assert letter == wanted and [each for each in names if each in message] == [name], message
                assert next(iter(change)) in message
                gate.write_conf(**dict.fromkeys(change))
        assert "new_typo" in reload(duo.witness, 3, new_typo=1)


def test_a_witness_reloads_its_certificate(cluster):
    authority = Authority()
    old, new = (authority.issue("127.0.0.1", "IP:127.0.0.1", file=name) for name in ("old", "new"))
    with WitnessTrio(cluster, **by_tls(old, authority)) as duo:
        duo.wait_for_leader()
        assert "SSL configuration" in reload(duo.witness, 3, ssl_cert=new.certificate)
        reload(duo.witness, ssl_key=new.key)


def test_standbys_are_removed_and_added_under_load(cluster):
    _, first, second = cluster.servers
    for mode in ("session", "transaction"):
        with AdminGate(cluster, pool_mode=mode, causal_reads="session") as gate, ledger.Load(gate.port, 3) as load:
            for node, server, left in ((1, None, [0, 2]), (2, None, [0]), (1, second, [0, 1]), (2, first, [0, 1, 2])):
                reload(gate, **backend(node, server))
                assert node_ids(gate) == left
                assert Web(gate).get("/metrics").text.count("\npgtorii_server_up{") == len(left)
                if server:
                    gate.until(lambda s=server: gate.one(PORT_QUERY) == s.port, "the new node serves reads")
                else:
                    harness.wait_until(lambda n=node: not cluster.servers[n].count_backends(),
                                       "the connections to the removed node are closed")
                load.wait_for_writes()
            assert "it is the primary" in reload(gate, 3, **backend(0, None))
            assert load.errors == {} and node_ids(gate) == [0, 1, 2]


def test_removing_a_node_waits_a_limited_time_for_transactions(cluster):
    with Gate(cluster, weights=(0, 0, 1)) as gate, gate.session() as brief, gate.session() as endless:
        for session in (brief, endless):
            harness.wait_until(lambda s=session: s.one(PORT_QUERY) == cluster.servers[2].port,
                               "the standby serves reads")
            session.run("BEGIN READ ONLY")
            assert session.one(PORT_QUERY) == cluster.servers[2].port

        def commit_during_removal():
            harness.wait_until(lambda: gate.one(PORT_QUERY) == cluster.primary.port, "new sessions avoid the node")
            assert brief.one(PORT_QUERY) == cluster.servers[2].port and brief.run("COMMIT") == "COMMIT"
        harness.run_in_parallel(lambda: reload(gate, **backend(2, None)), commit_during_removal)
        assert brief.one(PORT_QUERY) == endless.one(PORT_QUERY) == cluster.primary.port


def test_a_removed_node_leaves_nothing_behind():
    with prepared(harness.Cluster(2)) as cluster:
        primary, first, second = cluster.servers
        for standby in cluster.standbys:
            stream_through_slot(standby, primary)
        with AdminGate(cluster, synchronous_mode="on") as gate:
            wait_for_sync_standbys(gate, primary, first, second)
            gate.until(lambda: second.name in slot_names(first), "the slot is copied")
            reload(gate, **backend(2, None))
            wait_for_sync_standbys(gate, primary, first)
            gate.until(lambda: second.name not in slot_names(first), "the copy is dropped")

            reload(gate, **backend(3, second))
            assert gate.ask("D", 1) == PCP_DONE
            first.stop()
            reload(gate, **backend(1, None))
            wait_for_sync_standbys(gate, primary, second)
            gate.until(lambda: (gate.directory / "pgpool_status").read_text() == "up\nunused\nunused\nup\n", "stored")
            first.start()
            reload(gate, **backend(1, first))
            wait_for_sync_standbys(gate, primary, first, second)

            reload(gate, **backend(3, None))
            wait_for_sync_standbys(gate, primary, first)
            primary.stop()
            gate.until_primary(1)
            reload(gate, **backend(0, None))
            gate.restart()
            gate.until_primary(1)
            assert gate.write() == first.port and node_ids(gate) == [1]


def test_passwords_are_rotated_under_load():
    with prepared(harness.Cluster(1)) as cluster:
        cluster.run(ledger.SCHEMA + "; CREATE ROLE keeper LOGIN SUPERUSER PASSWORD 'old';"
                    "CREATE ROLE listed LOGIN PASSWORD 'old'; CREATE ROLE queried LOGIN PASSWORD 'same'")
        for server in cluster.servers:
            server.write_hba("host all keeper,listed,queried 127.0.0.1/32 md5")

        def password_files(password: str) -> dict:
            return {"pool_passwd": f"keeper:TEXT{password}\nlisted:TEXT{password}\n",
                    "pcp.conf": f"{pcp.CONF}other:{pcp.digest(password)}\n",
                    "pool_hba.conf": "host all postgres all trust\nhost all all all md5\n"}
        with AdminGate(cluster, files=password_files("old"), enable_pool_hba="on", sr_check_user="keeper",
                       auth_user="keeper",
                       health_check_user="keeper", rest_act_token="old", rest_read_token="revoked", auth_delay=0,
                       auth_query="SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1") as gate:
            with ledger.Load(gate.port, 2) as load:
                assert gate.one("SELECT 1", user="queried", password="same") == 1
                cluster.run("ALTER ROLE keeper PASSWORD 'new'")
                gate.log.wait_for('password authentication failed for user "keeper"')
                load.wait_for_writes()
                assert gate.one("SELECT 1", user="queried", password="same") == 1
                gate.write_files(password_files("new"))
                reload(gate, rest_act_token="new", rest_read_token=None, num_init_children=8)
                cluster.run("ALTER ROLE listed PASSWORD 'new'")
                for user, password in (("queried", "same"), ("listed", "new")):
                    assert gate.one("SELECT 1", user=user, password=password) == 1
                for secret, status in (("old", 401), ("revoked", 401), ("new", 200)):
                    for login in (f"Bearer {secret}", web.basic("other", secret)):
                        assert Web(gate, login).get("/api/servers").status == status
                with pcp.Pcp(gate.pcp_port) as administrator:
                    administrator.log_in("other", "new")
                load.wait_for_writes()
                assert load.errors == {}
            for server in cluster.servers:
                gate.until_probed(server, 1)
            cluster.primary.stop()
            gate.until_primary(1)
