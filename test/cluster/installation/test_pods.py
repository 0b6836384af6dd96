"""The image serves with the files that the chart renders. It needs root and PGTORII_IMAGE=1."""

import contextlib
import copy
import re
import signal
import ssl

import psycopg2

import chart
import harness
import image
import wire
from certificates import Authority
from hosts import NETWORK, Host, HostedCluster, Lan
from patroni import PatroniCluster
from pods import ClusterDns, Pod
from relay import Relay

TEST_LIMIT = 900
ADDRESS_QUERY = "SELECT host(inet_server_addr())"
ROLES_AND_TABLE_SQL = """CREATE ROLE app LOGIN PASSWORD 'app-secret'; CREATE ROLE ann LOGIN PASSWORD 'ann-secret';
           CREATE ROLE pgtorii LOGIN PASSWORD 'pgtorii-secret' IN ROLE pg_monitor;
           CREATE TABLE t (i int); GRANT ALL ON t TO PUBLIC"""
MONITOR_SECRET = {"username": "pgtorii", "password": "pgtorii-secret"}
UNVERIFIED_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
UNVERIFIED_TLS.check_hostname, UNVERIFIED_TLS.verify_mode = False, ssl.CERT_NONE


def server_tls(authority: Authority, *names: str) -> dict[str, str]:
    issued = authority.issue(names[0], *(f"DNS:{name}" for name in names))
    return {"ssl": "on", "ssl_cert_file": str(issued.certificate), "ssl_key_file": str(issued.key)}


def tls_secret(authority: Authority) -> dict[str, str]:
    issued = authority.issue("pgtorii", "DNS:pgtorii")
    return {"tls.crt": issued.certificate.read_text(), "tls.key": issued.key.read_text()}


class CloudNativePg(HostedCluster):
    """Three servers, with the names, certificates and Secrets that the operator gives the cluster pg."""

    def __init__(self):
        image.unpacked()
        authority = Authority()
        super().__init__(Lan("pg1", "pg2", "pg3", "one", "two", "dns"), ["pg1", "pg2", "pg3"],
                         **server_tls(authority, "pg-rw", "pg-ro", "pg-r"))
        self.run(ROLES_AND_TABLE_SQL)
        for server in self.servers:
            server.write_hba("hostssl all all all scram-sha-256", f"host replication postgres {NETWORK}.0/24 trust")
        self.secrets = {"pg-app": {"username": "app", "password": "app-secret"}, "pg-pgtorii": dict(MONITOR_SECRET),
                        "pg-ca": {"ca.crt": authority.root.read_text(), "ca.key": "must not be mounted"}}
        self.dns = ClusterDns(self.lan["dns"])
        self.dns.publish("pg-rw", self.primary.address)
        self.dns.publish("pg-ro", self.standbys[0].address)
        self.dns.publish("pgtorii-servers", self.primary.address, self.standbys[0].address)
        self.dns.publish("pgtorii-peers", self.lan["one"].address)

    def make_server(self, name: str):
        server = super().make_server(name)
        server.port = 5432
        server.cluster = copy.copy(self)
        server.cluster.directory = harness.make_directory()  # Unix sockets with one port would collide
        return server

    def close(self) -> None:
        self.dns.close()
        super().close()

    def pod(self, objects: dict, host: str = "one") -> Pod:
        return Pod(self.lan[host], self.dns, objects, self.secrets)


def login_error(pod: Pod, user: str, **changes) -> str:
    try:
        pod.session(user, **changes).close()
    except psycopg2.OperationalError as error:
        return str(error)
    return ""


def wait_for_reads(session: harness.Session, server: harness.Server) -> None:
    harness.wait_until(lambda: session.one(ADDRESS_QUERY) == server.address, f"{server.name} serves the reads")


def problem_codes(pod: Pod) -> set[str]:
    """Returns the codes in the metric pgtorii_problem, for which the alert rules fire."""
    status, metrics = pod.get("/metrics", "http")
    assert status == 200
    return set(re.findall(r'^pgtorii_problem\{.*?code="(\w+)"', metrics, re.MULTILINE))


def check_admin_commands(pod: Pod, warnings: int = 0) -> None:
    code, output = pod.execute("pgtorii", "check")
    assert code == 0 and f"0 errors, {warnings} warning" in output, output
    code, output = pod.execute("pgtorii", "status")
    assert "primary" in output and "standby" in output and (warnings or code == 0), output
    mark = pod.log.mark()
    code, output = pod.execute("pgtorii", "reload")
    assert code == 0, output
    pod.log.wait_for("reload", mark)


def test_the_defaults_serve_with_the_secrets_of_the_operator():
    with CloudNativePg() as cluster, cluster.pod(chart.render({})) as pod:
        standby = cluster.standbys[0]
        for user in ("app", "ann"):
            with pod.session(user) as client:
                wait_for_reads(client, standby)
            assert "pool_hba.conf" in login_error(pod, user, sslmode="disable")
            assert "password" in login_error(pod, user, password="wrong")
        assert not login_error(pod, "app", channel_binding="require")
        assert pod.execute("ls", "/etc/pgtorii-secrets/server-ca") == (0, "ca.crt\n")
        assert "Read-only file system" in pod.execute("touch", "/tmp/file")[1]
        check_admin_commands(pod, warnings=1)
        harness.wait_until(lambda: problem_codes(pod) == {"missing_privilege"}, "only pg_monitor is missing")

        with pod.session("app") as client:
            standby.pause_replay()
            cluster.primary.run("INSERT INTO t VALUES (1)")
            assert client.one("SELECT count(*) FROM t") == 1
            cluster.primary.run("SELECT pg_logical_emit_message(true, 'test', repeat('x', 17000000))")
            harness.wait_until(lambda: "replication_lag" in problem_codes(pod), "the lag limit applies")
            standby.run("SELECT pg_wal_replay_resume()")
            wait_for_reads(client, standby)


def test_a_session_outlives_a_replaced_standby_and_a_failover():
    objects = chart.render({"auth": {"checkSecret": "pg-pgtorii"}})
    with CloudNativePg() as cluster, cluster.pod(objects) as pod, pod.session("app") as client:
        first, second, third = cluster.servers
        wait_for_reads(client, second)
        check_admin_commands(pod)
        second.stop()
        cluster.dns.publish("pgtorii-servers", first.address, third.address)
        wait_for_reads(client, third)
        harness.wait_until(
            lambda: not problem_codes(pod) and not re.search(r"pgtorii_server_up\S* 0", pod.get("/metrics", "http")[1]),
            "the removed standby raises no alert")

        first.stop(signal.SIGQUIT)
        harness.wait_until(lambda: pod.get("/readyz", "http")[0] == 503, "the primary is seen as down")
        assert pod.passes("readinessProbe") and pod.passes("livenessProbe")
        third.promote()
        cluster.dns.publish("pg-rw", third.address)
        assert client.one("INSERT INTO t VALUES (1) RETURNING host(inet_server_addr())") == third.address
        first.rejoin(third)
        wait_for_reads(client, first)
        harness.wait_until(lambda: not problem_codes(pod), "no problem remains")


def test_the_connections_of_four_pods_fit_a_default_server():
    with CloudNativePg() as cluster, cluster.pod(chart.render({})) as pod, contextlib.ExitStack() as stack:
        client = stack.enter_context(pod.session("app"))
        wait_for_reads(client, cluster.standbys[0])
        client.run("LISTEN news")
        for _ in range(int(client.one("PGPOOL SHOW num_init_children")) * int(client.one("PGPOOL SHOW max_pool"))):
            stack.enter_context(pod.session("app")).run("BEGIN; INSERT INTO t VALUES (1)")
        count = cluster.primary.count_backends()
        print(f"{count} connections of one pod")
        assert 4 * count <= 97


def test_secrets_are_rotated_under_any_user_id():
    old, new = Authority(), Authority()
    objects = chart.render({"tls": {"existingSecret": "tls"}, "auth": {"checkSecret": "pg-pgtorii"},
                            "podSecurityContext": {"runAsUser": 41001, "runAsGroup": 41002, "fsGroup": 41003}})
    with CloudNativePg() as cluster:
        cluster.secrets["tls"] = tls_secret(old)
        with cluster.pod(objects) as pod, pod.session("app", sslmode="verify-full", sslrootcert=old.root) as client:
            cluster.run("ALTER ROLE pgtorii PASSWORD 'it''s:new'")
            cluster.secrets["pg-pgtorii"]["password"] = "it's:new"
            cluster.secrets["tls"] = tls_secret(new)
            pod.update_volumes()
            harness.wait_until(lambda: not login_error(pod, "pgtorii", password="it's:new", sslmode="verify-full",
                                                       sslrootcert=new.root), "both Secrets are in use")
            assert "password" in login_error(pod, "pgtorii")
            cluster.dns.publish("pgtorii-servers", cluster.standbys[1].address)  # its check needs the new password
            wait_for_reads(client, cluster.standbys[1])
            harness.wait_until(lambda: not problem_codes(pod), "no problem remains")
            check_admin_commands(pod)
            assert "s:new" not in pod.log.since()


def test_servers_of_another_authority_are_refused():
    with CloudNativePg() as cluster:
        cluster.secrets["pg-ca"]["ca.crt"] = Authority().root.read_text()
        with cluster.pod(chart.render({})) as pod:
            code, output = pod.execute("pgtorii", "check")
            assert code == 1 and "certificate" in output, output
            assert [server.count_backends() for server in cluster.servers] == [0, 0, 0]


def test_a_terminating_pod_gets_cancel_requests_and_finishes_transactions():
    objects = chart.render({"termination": {"drainSeconds": 0}})
    with CloudNativePg() as cluster:
        cluster.dns.publish("pgtorii-peers", cluster.lan["one"].address, cluster.lan["two"].address)
        with cluster.pod(objects) as one, cluster.pod(objects, "two") as two, one.host.entered(), \
                wire.Wire(9999).encrypt(UNVERIFIED_TLS) as client:
            login = client.prove("app-secret", user="app", database="postgres")
            (key,) = [each.body for each in login.messages if each.kind == "K"]
            assert not client.query("BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s").error
            client.send(wire.query("INSERT INTO t SELECT 2 FROM pg_sleep(100)"))
            cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
            one.run_pre_stop()
            assert not one.passes("readinessProbe") and one.passes("livenessProbe")
            with wire.Wire(9999, two.host.address).encrypt(UNVERIFIED_TLS) as other:
                other.send(wire.cancel_request(int.from_bytes(key[:4], "big"), key[4:]))
                assert client.answer().error["C"] == "57014"
            one.stop()
            one.log.wait_for("shutdown request|shutting down")
            assert not client.query("ROLLBACK TO s; COMMIT").error
        assert cluster.primary.one("SELECT sum(i) FROM t") == 1


def test_the_optional_features_work_together():
    odd = """it's "$HOME" \\' # é\\"""
    objects = chart.render({
        "auth": {"checkSecret": "pg-pgtorii", "passwordKey": "", "filesSecret": "files",
                 "hba": {"rules": ['hostssl all "ann" 192.0.2.1/32 scram-sha-256']}},
        "serverPassword": {"command": """cat "$TOKENS"'/'"$PGTORII_SERVER_USER\""""}, "queryCache": {"enabled": True},
        "proxyProtocolNetworks": [f"{NETWORK}.0/24"], "parameters": {"syslog_ident": odd},
        "extraEnv": [{"name": "TOKENS", "value": "/tokens"}],
        "extraVolumes": [{"name": "tokens", "secret": {"secretName": "tokens"}}],
        "extraVolumeMounts": [{"name": "tokens", "mountPath": "/tokens"}]})
    with CloudNativePg() as cluster:
        cluster.secrets |= {"files": {"pool_passwd": "ann:TEXTfor-clients\n"}, "pg-pgtorii": {"username": "pgtorii"},
                            "tokens": {"ann": "ann-secret", "pgtorii": "pgtorii-secret"}}
        with cluster.pod(objects) as pod, cluster.lan["two"].entered(), wire.Wire(9999, pod.host.address) as client:
            client.send(b"PROXY TCP4 192.0.2.1 192.0.2.2 40000 5432\r\n").encrypt(UNVERIFIED_TLS)
            assert not client.prove("for-clients", user="ann", database="postgres").error
            assert client.query("PGPOOL SHOW syslog_ident").one == odd
            harness.wait_until(lambda: client.query(ADDRESS_QUERY).one == cluster.standbys[0].address,
                               "the standby serves")
            count = "SELECT count(*) FROM t"
            harness.wait_until(
                lambda: client.query(count).one == "0" and int(client.query("SHOW POOL_CACHE").rows[0][0]),
                "a result comes from the cache")
            cluster.primary.run("INSERT INTO t VALUES (1)")
            assert client.query(count).one == "1"
            check_admin_commands(pod)


def test_the_plain_manifests_accept_clients_with_and_without_tls():
    objects = chart.objects_in((chart.PACKAGING / "kubernetes/pgtorii.yaml").read_text())
    with CloudNativePg() as cluster:
        cluster.secrets = {"pg-app": cluster.secrets["pg-app"]}
        with cluster.pod(objects) as pod:
            for user in ("app", "ann"):
                for mode in ("require", "disable"):
                    with pod.session(user, sslmode=mode) as client:
                        is_passed_through = user == "ann" and mode == "disable"
                        wait_for_reads(client, cluster.primary if is_passed_through else cluster.standbys[0])
                    assert "password" in login_error(pod, user, sslmode=mode, password="wrong")
            check_admin_commands(pod, warnings=1)


def test_a_session_follows_a_failover_of_patroni():
    image.unpacked()
    objects, authority, host = chart.render(chart.PATRONI), Authority(), Host()
    host.address = "127.0.0.1"
    secrets = {"pgtorii.pg.credentials.postgresql.acid.zalan.do": MONITOR_SECRET,
               "pg-ca": {"ca.crt": authority.root.read_text()}}
    parameters = {**server_tls(authority, "pg"), "hot_standby_feedback": "on"}
    rules = ["local all all trust", "host all,replication postgres all trust", "hostssl all all all scram-sha-256"]
    with host.entered(), contextlib.closing(ClusterDns(host)) as dns, \
            PatroniCluster(postgresql={"parameters": parameters, "pg_hba": rules}) as team:
        leader, replica = team.servers[team.leader()], team.servers[1 - team.leader()]
        with leader.session() as direct:
            direct.run(ROLES_AND_TABLE_SQL)
        dns.publish("pgtorii-patroni", "127.0.0.80")
        dns.publish("pgtorii-peers", host.address)
        with Relay("127.0.0.80", 8008, replica.api_port), Pod(host, dns, objects, secrets) as pod, \
                pod.session("app") as client:
            def reads_on_replica() -> bool:
                with pod.session("app") as reader:
                    return reader.one("SELECT inet_server_port()") == replica.port

            write = "INSERT INTO t VALUES (1) RETURNING inet_server_port()"
            assert client.one(write) == leader.port
            harness.wait_until(reads_on_replica, "the replica serves reads")
            check_admin_commands(pod)
            team.remove(leader)
            assert client.one(write) == replica.port
            assert client.one("SELECT count(*) FROM t") == 2
