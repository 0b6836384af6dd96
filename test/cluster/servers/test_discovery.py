"""backend_discovery with dnsmasq, with a simulation of Aurora, and with Patroni."""

import contextlib
import http.server
import json
import re
import subprocess
import threading
from pathlib import Path

import psycopg2

import harness
from certificates import Authority
from name_server import name_server
from patroni import PatroniCluster
from relay import Relay
from scenario import PCP_DONE, PORT_QUERY, AdminGate, kill, prepared, stream_from
from web import Web
from wire import SYNC, bind, execute, parse

TEST_LIMIT = 180  # seconds
AURORA_CONF = Path(__file__).resolve().parents[3] / "packaging/aurora/pgpool.conf"
DNS_NAME = "pods.test"
PODS = [f"127.0.1.{number}" for number in range(1, 5)]
FIXED_PRIMARY = {"cluster_manager": "none", "backend_hostname0": "127.0.0.1", "backend_weight0": 0,
                 "backend_flag0": "ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER", "sr_check_user": "monitor"}
BY_DNS = {**FIXED_PRIMARY, "backend_discovery": "dns", "backend_discovery_hostname": DNS_NAME}
READ = "SELECT count(*), inet_server_port() FROM t"


class DiscoveryProxy(AdminGate):
    """A pgtorii that has only the backends which the test names."""

    def __init__(self, cluster, **settings):
        unset = {f"backend_{name}{node}": None for name in ("hostname", "port", "weight", "application_name")
                 for node in range(len(cluster.servers))}
        super().__init__(cluster, **{**unset, "waits": False, "auto_promote": None,
                                     "backend_discovery_period": "200ms", **settings})

    def servers(self) -> dict[str, dict]:
        return {each["name"]: each for each in Web(self).get("/api/servers").json["servers"]}

    def until_serving(self, *names: str) -> None:
        """Waits until pgtorii has exactly these nodes, and none of them is down."""
        self.until(lambda: {name: each["reason"] for name, each in self.servers().items()} == dict.fromkeys(names),
                   f"the nodes are {names}")

    def until_reason(self, host: str, reason: str | None) -> None:
        """Waits until /api/servers gives `reason` for the node at `host` being down."""
        self.until(lambda: [each["reason"] for each in self.servers().values() if each["host"] == host] == [reason],
                   f"{host} is {reason}")

    def until_problem(self, code: str, words: str) -> None:
        self.until(lambda: any(each["code"] == code and words in each["detail"]
                               for each in Web(self).get("/api/problems").json["problems"]), f"{code}: {words}")

    def until_reads(self, *servers) -> None:
        """Waits until reads go to exactly these servers."""
        self.until(lambda: self.read_ports() == {each.port for each in servers}, "the reads go to these servers")

    def command(self, name: str) -> subprocess.CompletedProcess:
        files = [] if name == "status" else self.arguments
        return subprocess.run([self.program, name, "-f", self.conf, *files], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)


@contextlib.contextmanager
def pod_relays(cluster: harness.Cluster, port: int = 5432):
    """Gives each server an address of PODS, and yields the relays."""
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Relay(address, port, server.port))
               for address, server in zip(PODS, cluster.servers, strict=False)]


@contextlib.contextmanager
def causal_load(gate: DiscoveryProxy):
    """Open sessions write rows and read them. Yields the ports that have served the reads."""
    ports, stop = set(), threading.Event()

    def work():
        with contextlib.ExitStack() as stack:
            sessions = [stack.enter_context(gate.session()) for _ in range(20)]
            written = 0
            while not stop.wait(0.02):
                own = sessions[written % len(sessions)]
                own.run("INSERT INTO t VALUES (1)")
                written += 1
                ((count, port),) = own.rows(READ)
                assert count == written
                ports.add(port)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield ports
    finally:
        stop.set()
        thread.join()


def foreign_standby(cluster: harness.Cluster, sql: str = "") -> harness.Server:
    """Starts a standby of another cluster, in which `sql` has run."""
    foreign = cluster.make_server("foreign")
    cluster.servers.append(foreign)
    harness.call(cluster.programs / "initdb", "-D", foreign.directory, "-U", "postgres", "--no-sync",
                 log=foreign.log.path)
    foreign.start()
    foreign.run(f"CREATE ROLE monitor LOGIN; {sql}")
    foreign.run("ALTER SYSTEM SET log_connections = on")
    foreign.stop()
    (foreign.directory / "standby.signal").touch()
    foreign.start()
    return foreign


def query_discovery(primary: harness.Server, port: int) -> dict:
    """Returns settings whose discovery query lists one server, at `port`."""
    return {**FIXED_PRIMARY, "backend_port0": primary.port, "backend_discovery": "query",
            "backend_discovery_query": f"SELECT '127.0.0.1' AS host, {port} AS port"}


@contextlib.contextmanager
def mock_patroni_api(leader: harness.Server, timeline: int, *replicas: harness.Server):
    """Yields the URL of a REST API whose answer never changes, like that of an isolated member."""
    body = json.dumps({
        "database_system_identifier": leader.one("SELECT system_identifier::text FROM pg_control_system()"),
        "members": [{"name": each.name, "host": "127.0.0.1", "port": each.port, "timeline": timeline,
                     "role": "leader" if each is leader else "replica"} for each in (leader, *replicas)]})

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{body}".encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_standbys_come_and_go_under_load():
    with name_server() as names, prepared(harness.Cluster(2)) as cluster, pod_relays(cluster):
        primary, first, second = cluster.servers
        authority = Authority()
        issued = authority.issue("pods", f"DNS:{DNS_NAME}", "DNS:rw.test", "IP:127.0.0.1")
        for server in cluster.servers:
            for name, value in (("ssl_cert_file", issued.certificate), ("ssl_key_file", issued.key), ("ssl", "on")):
                server.set(name, value)
        names.publish(DNS_NAME, *PODS[:2])
        with DiscoveryProxy(cluster, **BY_DNS, backend_port0=primary.port, causal_reads="session", num_init_children=30,
                            backend_ssl_mode="verify-full", backend_ssl_ca_cert=authority.root) as gate:
            gate.until_serving("127.0.0.1", "standby1")
            with causal_load(gate) as ports, gate.session() as conn:
                conn.run("PGPOOL SET log_statement = on")
                gate.until(lambda: first.port in ports, "the first standby serves")
                conn.run("BEGIN")
                assert conn.one(PORT_QUERY) == first.port
                names.publish(DNS_NAME, *PODS[:3])
                gate.until(lambda: second.port in ports, "open sessions read from the new standby")
                assert [(each["hostname"], each["pg_status"]) for each in gate.nodes()] == [
                    (host, "up") for host in ("127.0.0.1", *PODS[1:3])]
                assert 'name="standby2"' in Web(gate).get("/metrics").text
                assert "standby2" in gate.command("status").stdout
                checked = gate.command("check")
                assert checked.returncode == 0 and "lists 3 servers" in checked.stdout, checked

                names.publish(DNS_NAME, PODS[0], PODS[2])
                gate.log.wait_for("is being drained", alive=gate.process)
                names.wait_for_queries(DNS_NAME, 4)
                assert conn.one(PORT_QUERY) == first.port
                conn.run("COMMIT")
                gate.until_serving("127.0.0.1", "standby2")
                gate.until(lambda: first.count_backends() == 0, "the removed standby has no connections")
                assert conn.one("PGPOOL SHOW log_statement") == "on"
            assert "reload" not in gate.log.since()

            gate.reload(backend_discovery_ssl_name="other.test")
            gate.until_reads(primary)
            gate.reload(backend_discovery_ssl_name="rw.test")
            gate.until_reads(second)
            gate.reload(delay_threshold=1)
            second.pause_replay()
            gate.write()
            gate.until_reads(primary)


def test_failures_of_the_name_server_and_reloads_remove_nothing():
    with name_server() as names, prepared(harness.Cluster(2)) as cluster, pod_relays(cluster), \
            DiscoveryProxy(cluster, **BY_DNS, backend_port0=cluster.primary.port) as gate:
        primary, first, second = cluster.servers
        names.publish(DNS_NAME, PODS[1])
        gate.until_reads(first)
        for name, addresses, words in ((DNS_NAME, (), "not known"), ("empty.test", (), "No address"),
                                       (DNS_NAME, [f"127.0.2.{n}" for n in range(1, 200)], "more than 128")):
            names.publish(DNS_NAME, *addresses)
            gate.reload(backend_discovery_hostname=name)
            gate.until_problem("discovery_failed", words)
            names.wait_for_queries(name, 5)
            assert gate.read_ports() == {first.port} and words in gate.command("check").stdout
        # Empty the long DNS answer before stalling the server: it comes by TCP, where the resolver has no timeout.
        names.publish(DNS_NAME)
        gate.until_problem("discovery_failed", "not known")
        with harness.stalled(names.process.pid):
            gate.until_problem("discovery_failed", "Temporary failure")
            assert gate.read_ports() == {first.port}
        assert "was removed" not in gate.log.since()

        # A configured backend takes over the discovered node's ID, but not its statistics or its detached state.
        names.publish(DNS_NAME, PODS[1])
        assert gate.ask("D", 1) == PCP_DONE
        gate.reload(backend_hostname1="127.0.0.1", backend_port1=second.port, backend_weight1=1,
                    backend_application_name1="fixed")
        gate.until(lambda: gate.servers().get("standby1", {}).get("id") == 2, "the standby has another ID")
        assert gate.servers()["fixed"]["statements"]["select"] == 0
        gate.until_reads(first, second)

        assert gate.ask("D", 2) == PCP_DONE
        gate.restart()
        gate.until_reads(first, second)
        gate.reload(backend_discovery="off")
        assert gate.read_ports() == {second.port}


def test_another_cluster_at_a_reused_address_gets_no_client():
    with name_server() as names, prepared(harness.Cluster(1)) as cluster, pod_relays(cluster) as relays, \
            DiscoveryProxy(cluster, **BY_DNS, backend_port0=cluster.primary.port, health_check_max_retries=100,
                           failover_on_backend_error="off") as gate:
        primary, standby = cluster.servers
        foreign = foreign_standby(cluster)
        names.publish(DNS_NAME, PODS[1])
        gate.until_reads(standby)
        kill(standby)
        gate.log.wait_for("health check failed on node 1", alive=gate.process)
        relays[1].target = foreign.port
        assert gate.read_ports() == {primary.port}
        gate.until_problem("node_unverified", "another cluster")
        assert gate.read_ports() == {primary.port} and "another cluster" in gate.command("check").stdout
        assert "user=monitor" in foreign.log.since() and "application_name=test" not in foreign.log.since()
        standby.start()
        relays[1].target = standby.port
        gate.until_reads(standby)


def test_new_connections_to_a_silently_replaced_server_are_not_used():
    """The connection of the last probe stays open, and no other probe is due."""
    roles = """CREATE ROLE limited LOGIN; CREATE ROLE denied LOGIN;
               ALTER ROLE limited SET default_transaction_isolation = serializable;
               REVOKE EXECUTE ON FUNCTION pg_postmaster_start_time, pg_control_system FROM PUBLIC;
               GRANT EXECUTE ON FUNCTION pg_postmaster_start_time TO monitor;
               GRANT EXECUTE ON FUNCTION pg_control_system TO monitor, limited"""
    with prepared(harness.Cluster(1)) as cluster, Relay() as address:
        primary, standby = cluster.servers
        cluster.run(roles)
        foreign = foreign_standby(cluster, roles)
        settings = {**query_discovery(primary, address.port), "backend_discovery_period": "1h", "sr_check_period": 0,
                    "health_check_period": 0}
        for user, target, serving in (("monitor", foreign, primary), ("limited", foreign, primary),
                                      ("limited", standby, standby), ("denied", standby, primary)):
            address.target = standby.port
            with DiscoveryProxy(cluster, **settings) as gate:
                gate.until_reads(standby)
                address.target = target.port
                with gate.session(user=user) as conn:
                    conn.run("SET default_transaction_isolation = 'read committed'")
                    assert conn.one(PORT_QUERY) == serving.port, user
                if target is foreign:
                    gate.until_down(1)


def test_users_are_not_looked_up_on_a_silently_replaced_server():
    with prepared(harness.Cluster(2)) as cluster, Relay(target=cluster.servers[1].port) as address:
        primary, standby, other = cluster.servers
        primary.write_hba("host all finder 127.0.0.0/8 reject", "host all all 127.0.0.0/8 trust")
        cluster.run("CREATE ROLE finder LOGIN SUPERUSER")
        with DiscoveryProxy(cluster, **query_discovery(primary, address.port), backend_discovery_period="1h",
                            sr_check_period=0, health_check_period=0, auth_delay=0) as gate:
            gate.until_reads(standby)
            gate.reload(auth_user="finder", auth_query="SELECT usename, passwd FROM pg_shadow WHERE usename = $1")
            address.target = other.port
            with contextlib.suppress(psycopg2.OperationalError), gate.session(user="monitor"):
                pass
            assert not other.statements(0, "pg_shadow")
            gate.log.wait_for("replaced since it was verified", alive=gate.process)


def test_the_cache_discards_the_replay_position_when_a_node_id_is_reused():
    """A transaction that holds its locks does not notice a REVOKE, so its results must not be cached."""
    read = parse("SELECT count(*) FROM t"), bind(), execute(), SYNC
    with prepared(harness.Cluster(2)) as cluster:
        primary, first, second = cluster.servers
        cluster.run("CREATE ROLE readers; CREATE ROLE ann LOGIN IN ROLE readers; GRANT SELECT ON t TO readers")
        second.pause_replay()
        with DiscoveryProxy(cluster, **query_discovery(primary, first.port), memory_cache_enabled="on",
                            worker_threads=1, catalog_check_interval="60s", causal_reads_timeout="500ms") as gate:
            gate.until_reads(first)
            with gate.session() as owner:
                owner.run("REVOKE readers FROM ann")
            with gate.wire(user="ann") as ann:
                for sql in ("SELECT now() FROM t", "BEGIN", PORT_QUERY, "COMMIT") * 2:
                    ann.query(sql)
            gate.reload(backend_discovery="off")
            gate.reload(**query_discovery(primary, second.port))
            gate.until_reads(second)
            with gate.wire(user="ann") as ann:
                ann.query("SELECT now() FROM t")
                ann.query("BEGIN")
                assert ann.ask(*read).one == "0"
                second.run("SELECT pg_wal_replay_resume()")
                cluster.wait_for_replay()
                for _ in range(3):
                    ann.ask(*read[1:])
                ann.query("ROLLBACK")
                assert ann.ask(*read).error["C"] == "42501"


def test_the_query_needs_no_system_identifier():
    with prepared(harness.Cluster(1)) as cluster:
        primary, standby = cluster.servers
        cluster.run("REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC")
        with DiscoveryProxy(cluster, **query_discovery(primary, standby.port)) as gate:
            gate.until_reads(standby)
            assert "gets no sessions" not in gate.command("check").stdout
            standby.promote()
            gate.until_reads(primary)


def test_an_outdated_report_of_patroni_does_not_choose_the_first_primary():
    with prepared(harness.Cluster(1)) as cluster:
        old, new = cluster.servers
        new.promote()
        settings = {"cluster_manager": "patroni", "backend_discovery": "patroni"}
        with mock_patroni_api(old, 1) as outdated, mock_patroni_api(new, 2) as current:
            for urls in (f"{outdated},{outdated},{current}", f"{current},{outdated},{outdated}"):
                with DiscoveryProxy(cluster, **settings, patroni_urls=urls) as gate:
                    assert gate.write() == new.port
        with mock_patroni_api(old, 1, new) as outdated, \
                DiscoveryProxy(cluster, **settings, patroni_urls=outdated) as gate:
            gate.log.wait_for("is a primary on a newer timeline", alive=gate.process)
            assert gate.primary() is None


def test_discovery_follows_a_failover_behind_the_service_of_the_primary():
    with name_server() as names, prepared(harness.Cluster(2)) as cluster, pod_relays(cluster), \
            Relay(target=cluster.primary.port) as service, \
            DiscoveryProxy(cluster, **BY_DNS, backend_port0=service.port, causal_reads="session",
                           memory_cache_enabled="on", causal_reads_timeout="10s") as gate, gate.session() as conn:
        old, new, other = cluster.servers
        names.publish(DNS_NAME, *PODS[:3])
        gate.until_serving("127.0.0.1", "standby1", "standby2")
        gate.until_reads(new, other)
        new.promote()
        service.target = new.port
        gate.until_reason(PODS[0], "stale timeline")
        assert gate.write() == new.port and gate.read_ports() == {new.port}
        gate.until_problem("node_unverified", "timeline 1")
        stream_from(other, new.port)
        old.rejoin(new)
        gate.until_serving("127.0.0.1", "primary", "standby2")
        gate.until_reads(old, other)
        gate.until(lambda: conn.one(PORT_QUERY) != new.port, "the open session returns to a standby")
        for count in range(2, 5):
            conn.run("INSERT INTO t VALUES (1)")
            assert conn.rows(READ)[0] in ((count, old.port), (count, other.port))
            assert {conn.one("SELECT sum(i) FROM t") for _ in range(20)} == {count}
        assert not new.statements(0, "sum(i)")
        assert len(old.statements(0, "sum(i)") + other.statements(0, "sum(i)")) < 30, "the cache serves"


def test_the_shipped_aurora_query_discovers_readers_and_their_lag():
    shipped = dict(re.findall(r"^(backend_discovery\w*|\w*delay_\w+|sr_check_period) = '?(.*?)'?(?: +#.*)?$",
                              AURORA_CONF.read_text(), re.MULTILINE))
    query = re.sub(r"\.\w+\.[\w-]+\.rds\.amazonaws\.com", "", shipped["backend_discovery_query"]).replace("''", "'")
    port = harness.hold_port()
    shipped |= {"backend_discovery_query": query, "backend_discovery_period": "200ms", "backend_discovery_port": port}
    with prepared(harness.Cluster(2)) as cluster, pod_relays(cluster, port):
        writer, first, second = cluster.servers
        for name in ("current_wal_lsn", "current_wal_insert_lsn", "last_wal_replay_lsn", "last_wal_receive_lsn",
                     "stat_get_wal_receiver"):
            cluster.run(f"REVOKE EXECUTE ON FUNCTION pg_{name} FROM PUBLIC")
        cluster.run(f"""
            CREATE TABLE status (server_id text, session_id text, replica_lag_in_msec real,
                                 last_update_timestamp timestamptz DEFAULT 'infinity');
            INSERT INTO status VALUES ('{PODS[0]}', 'MASTER_SESSION_ID', NULL, NULL);
            CREATE FUNCTION aurora_replica_status() RETURNS SETOF status SECURITY DEFINER LANGUAGE sql
                AS 'TABLE status'""")
        with DiscoveryProxy(cluster, **FIXED_PRIMARY, **shipped, backend_port0=writer.port,
                            causal_reads="session") as gate, \
                gate.session() as conn:
            assert conn.one(PORT_QUERY) == writer.port
            writer.run(f"INSERT INTO status VALUES ('{PODS[1]}', 'a', 12.5), ('{PODS[2]}', 'b', 20)")
            gate.until_serving("127.0.0.1", *PODS[1:3])
            gate.until_reads(first, second)
            gate.until(lambda: gate.servers()[PODS[1]]["delay_seconds"] == 0.0125, "the lag is shown")
            gate.until(lambda: conn.one(PORT_QUERY) != writer.port, "the open session moves to a reader")
            conn.run("INSERT INTO t VALUES (1)")
            assert conn.rows(READ) == [(1, writer.port)]
            assert len(set(re.findall(r"(\d+)\|.*FROM aurora_replica_status", writer.log.since()))) == 1
            checked = gate.command("check")
            assert checked.returncode == 0 and "lists 3 servers" in checked.stdout, checked
            assert "lag is unknown" not in checked.stdout

            writer.run("UPDATE status SET replica_lag_in_msec = 60000 WHERE session_id = 'a'")
            gate.until_reads(second)
            writer.run("UPDATE status SET last_update_timestamp = now() - interval '2 min' WHERE session_id = 'b'")
            gate.until_reads(writer)
            writer.run("UPDATE status SET replica_lag_in_msec = 1, last_update_timestamp = 'infinity'")
            gate.until_reads(first, second)
            for wrong, words in (("SELECT 1 / 0", "division by zero"), ("SELECT 1 AS hots", 'column "hots"'),
                                 ("SELECT 1 AS port", 'no column "host"'), (";", "no result set"),
                                 ("SELECT 'a b' AS host", "invalid host name"),
                                 ("SELECT '' AS host, 'x' AS lag", 'invalid number "x"'),
                                 ("SELECT '' AS host WHERE false", "is empty"),
                                 ("SELECT '' AS host FROM generate_series(1, 9999)", "more than 128")):
                gate.reload(backend_discovery_query=wrong)
                gate.until_problem("discovery_failed", words)
            gate.until_reads(writer)  # the standbys' last reported lag is too old to trust
            gate.until_serving("127.0.0.1", *PODS[1:3])
            gate.reload(backend_discovery_query=query)
            gate.until_reads(first, second)
            writer.run("DELETE FROM status WHERE session_id IN ('a', 'b')")
            gate.until_serving("127.0.0.1")

            for name, wrong, right, words in (("cluster_manager", "builtin", "none", "cluster_manager = builtin"),
                                              ("use_watchdog", "on", None, "cannot be used with use_watchdog"),
                                              ("backend_discovery", "dns", "query", "requires backend_discovery_host"),
                                              ("backend_discovery", "patroni", "query", "and patroni_urls"),
                                              ("backend_flag0", None, None, "the flag ALWAYS_PRIMARY")):
                gate.write_conf(**{name: wrong})
                checked = gate.command("--check-config")
                assert checked.returncode == 1 and words in checked.stdout, checked
                gate.write_conf(**{name: right})


def test_patroni_discovery_needs_no_configured_backend():
    with PatroniCluster() as team, DiscoveryProxy(
            team, cluster_manager="patroni", backend_discovery="patroni", patroni_user="admin",
            patroni_password="secret", patroni_urls=",".join(f"127.0.0.1:{each.api_port}" for each in team.servers)
    ) as gate:
        old, new = team.servers[team.leader()], team.servers[1 - team.leader()]
        gate.until_serving("one", "two")
        with gate.session() as conn:
            conn.run("CREATE TABLE t (i int)")
        gate.until_reads(new)
        checked = gate.command("check")
        assert checked.returncode == 0 and "lists 2 servers" in checked.stdout, checked
        gate.reload(backend_hostname0="127.0.0.1", backend_port0=new.port)
        assert "it is the discovered primary" in gate.log.since()
        gate.reload(backend_hostname0=None, backend_port0=None)
        assert "reload result: applied" in gate.log.since()

        assert gate.ask("J", 1) == PCP_DONE
        assert gate.write() == new.port
        gate.until_reads(old)
        assert gate.ask("D", 0) == PCP_DONE
        gate.restart()  # the leader now gets the ID of the detached node
        gate.until_serving("one", "two")
        assert gate.primary() == 0 and gate.write() == new.port
        gate.until_reads(old)

        with Relay(PODS[0], target=new.port) as moved:
            settings = json.loads(new.file.read_text())
            settings["postgresql"]["connect_address"] = f"{PODS[0]}:{moved.port}"
            new.file.write_text(json.dumps(settings))
            mark = gate.log.mark()
            new.set_tags()
            gate.until_primary(2)
            gate.until_serving("one", "two")
            assert gate.write() == new.port
            gate.until_reads(old)
            assert not re.search("to be lost|false primary|split brain|diverged", gate.log.since(mark))

            # With a backend for the standby, after a restart, only the leader is discovered.
            gate.write_conf(backend_hostname0="localhost", backend_port0=old.port, backend_weight0=1)
            gate.restart()
            gate.until_serving("localhost", new.name)
            assert gate.write() == new.port
            gate.until_reads(old)
            gate.reload(backend_hostname0=None, backend_port0=None, backend_weight0=None)
            gate.until_serving("one", "two")
            gate.until_reads(old)
            old.set_tags(noloadbalance=True)
            gate.until_reads(new)


def test_a_url_that_leads_to_the_patroni_of_another_cluster_is_reported():
    with PatroniCluster() as team, PatroniCluster() as other:
        ours, theirs = (each.servers[each.leader()] for each in (team, other))
        replica = team.servers[1 - team.leader()]
        own_url, other_url = (f"127.0.0.1:{each.api_port}" for each in (replica, theirs))
        on_primary = f"/*NO LOAD BALANCE*/ {PORT_QUERY}"
        with DiscoveryProxy(team, cluster_manager="patroni", backend_discovery="patroni",
                            patroni_urls=f"{own_url},{other_url}") as gate:
            gate.until_problem("discovery_failed", "different clusters")
            checked = gate.command("check")
            assert checked.returncode == 1 and "different clusters" in checked.stdout, checked
            gate.reload(patroni_urls=own_url)
            assert gate.one(on_primary) == ours.port

            gate.reload(patroni_urls=f"{own_url},{other_url}")
            with harness.stalled(replica.process.pid):
                gate.until_problem("discovery_failed", "another cluster")
                assert gate.one(on_primary) == ours.port
            assert f":{theirs.port})" not in gate.log.since()

            # Once the old cluster is gone, one with another system identifier is accepted, as after a major upgrade.
            gate.reload(patroni_urls=other_url)
            for each in (replica, ours):
                team.remove(each)
            assert gate.one(on_primary) == theirs.port
