"""The certificates of running servers stop passing verification."""

import datetime
import json
import shutil

import breakages
import harness
from certificates import Authority, Certificate
from gate import Gate
from test_promotion import FAST_FAILOVER, primary_node_id
from test_tls_to_servers import show

OWN_HOST = ("db", "IP:127.0.0.1")


def ending_in(seconds: float) -> datetime.datetime:
    return datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)


def start_proxy(cluster: harness.Cluster, root, certificates: list[Certificate], **settings) -> Gate:
    cluster.run("CREATE TABLE t (i int)")
    for server, certificate in zip(cluster.servers, certificates, strict=True):
        show(server, certificate)
    return Gate(cluster, **FAST_FAILOVER, backend_ssl_mode="verify-full", backend_ssl_ca_cert=root,
                health_check_period=1, sr_check_period=1, **settings)


def listed(gate: Gate, key: str) -> set[tuple]:
    return {(each["code"], each["node"]) for each in json.loads(breakages.status(gate, "--json").stdout)[key]}


def assert_roles_and_sessions_stay(cluster: harness.Cluster, gate: Gate, session: harness.Session) -> None:
    wanted = {(f"{check}_login_failed", node) for check in ("sr_check", "health_check") for node in range(3)}

    def are_all_reported() -> bool:
        session.run("INSERT INTO t VALUES (1)")
        return wanted <= listed(gate, "problems")
    harness.wait_until(are_all_reported, "all servers are reported")
    assert "backend_ssl_ca_cert" in breakages.status(gate).stdout
    assert [each.one("SELECT pg_is_in_recovery()") for each in cluster.servers] == [False, True, True]
    assert "down" not in [node["status"] for node in gate.nodes(session)]
    session.run("INSERT INTO t VALUES (1)")


def assert_recovers(gate: Gate) -> None:
    harness.wait_until(lambda: not listed(gate, "problems"), "no problem is left")
    assert gate.one("INSERT INTO t VALUES (2) RETURNING i") == 2 and primary_node_id(gate) == 0


def test_certificates_that_expire_together_change_no_role():
    authority = Authority()
    with harness.Cluster(2) as cluster:
        ending = [authority.issue(*OWN_HOST, file=f"db{node}", ends=ending_in(20 + 3 * node)) for node in range(3)]
        with start_proxy(cluster, authority.root, ending) as gate, gate.session() as session:
            session.run("INSERT INTO t VALUES (1)")
            assert {("server_certificate_expiring", node) for node in range(3)} <= listed(gate, "notices")
            assert_roles_and_sessions_stay(cluster, gate, session)
            renewed = authority.issue(*OWN_HOST)
            for server in cluster.servers:
                show(server, renewed)
            assert_recovers(gate)
            assert "server_certificate_expiring" not in dict(listed(gate, "notices"))


def test_a_wrong_ca_changes_no_role():
    authority = Authority()
    root = shutil.copy(authority.root, harness.make_directory())
    with (harness.Cluster(2) as cluster, start_proxy(cluster, root, [authority.issue(*OWN_HOST)] * 3) as gate,
          gate.session() as session):
        session.run("INSERT INTO t VALUES (1)")
        gate.reload(backend_ssl_ca_cert=Authority("Other").root)
        assert_roles_and_sessions_stay(cluster, gate, session)
        gate.reload(backend_ssl_ca_cert=root)
        assert_recovers(gate)


def test_an_expired_primary_is_replaced_by_a_standby_with_a_lasting_certificate():
    authority = Authority()
    good, ending = authority.issue(*OWN_HOST), authority.issue(*OWN_HOST, file="ending", ends=ending_in(3600))
    with harness.Cluster(2) as cluster, start_proxy(cluster, authority.root, [good, ending, good]) as gate:
        show(cluster.primary, authority.issue(*OWN_HOST, file="expired", expired=True))
        harness.wait_until(lambda: not cluster.servers[2].one("SELECT pg_is_in_recovery()"), "node 2 is promoted")
        assert gate.one("INSERT INTO t VALUES (2) RETURNING i") == 2
        assert cluster.servers[1].one("SELECT pg_is_in_recovery()")
