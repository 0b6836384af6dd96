"""Patroni promotes a standby: pgtorii detects the new primary, and sessions continue."""

import shutil
import subprocess

import harness
from certificates import Authority
from gate import Gate
from ledger import SCHEMA, Load
from patroni import PatroniCluster
from scenario import PCP_DONE, AdminGate

TEST_LIMIT = 180  # seconds


def test_sessions_follow_patroni():
    with PatroniCluster() as team, Gate(team, cluster_manager="patroni", auto_promote="on",
                                        health_check_timeout=2) as gate:
        old = team.leader()
        with gate.session() as conn:
            conn.run("CREATE TABLE t (i int)")
            conn.run("SET work_mem = '5MB'")
            with team.session(1 - old) as replica:  # replication is asynchronous
                harness.wait_until(lambda: replica.one("SELECT to_regclass('t')"), "the replica has the table")
            team.servers[old].kill_server()
            gate.log.wait_for("is no longer the primary", alive=gate.process)
            conn.run("INSERT INTO t VALUES (1)")
            assert conn.one("SHOW work_mem") == "5MB"
        assert team.leader() == 1 - old
        assert "degeneration" not in gate.log.since() and "promoting" not in gate.log.since()


def test_the_rest_api_names_the_leader_and_takes_a_switchover():
    """The test uses TLS, a password, a CA file that changes, and one address at which nothing listens."""
    authority = Authority()
    trusted = shutil.copy(authority.root, harness.make_directory())
    with PatroniCluster(authority) as team:
        old = team.leader()
        new = 1 - old
        urls = ",".join(f"https://127.0.0.1:{port}"
                        for port in (harness.hold_port(), *(each.api_port for each in team.servers)))
        with AdminGate(team, weights=(1, 1), cluster_manager="patroni", patroni_urls=urls, patroni_user="admin",
                       patroni_password="wrong", patroni_ssl_ca_cert=trusted, secret_check_period=1) as gate:
            with gate.session() as conn:
                conn.run(SCHEMA)
            ports = [each.port for each in team.servers]
            gate.until(lambda: gate.read_ports() == set(ports), "both servers get reads")
            mark = gate.log.mark()
            shutil.copy(Authority("Another Root").root, trusted)
            gate.log.wait_for("(?s)reloaded changed files.*WARNING.*Patroni", mark)
            team.servers[new].set_tags(noloadbalance=True)
            shutil.copy(authority.root, trusted)
            gate.until(lambda: gate.read_ports() == {ports[old]}, "the replica gets none")
            with Load(gate.port, 4) as load:
                assert "401" in gate.refusal("J", new)
                gate.reload(patroni_password="secret")
                assert gate.ask("J", new) == PCP_DONE
                assert gate.primary() == new
                load.wait_for_writes()
            assert load.errors == {}
            load.verify(team.servers[new])
            gate.until_down(old, False)

            # A server that is promoted behind Patroni's back becomes the primary only with the leader lock.
            team.pause()
            team.servers[new].kill_server()
            gate.until_blocked("Patroni")
            with team.session(old) as replica:
                assert replica.one("SELECT pg_promote()")
            gate.until_primary(old)
            assert team.servers[old].ask("/cluster")["members"][old]["role"] == "leader"


def test_a_former_primary_gets_the_leader_lock_back():
    """The former primary is accepted if an administrator names it, or if the recorded primary becomes its standby."""
    for is_named in (True, False):
        with PatroniCluster() as team:
            old = team.leader()
            new = 1 - old
            urls = ",".join(f"http://127.0.0.1:{each.api_port}" for each in team.servers)
            with AdminGate(team, cluster_manager="patroni", patroni_urls=urls) as gate:
                team.pause()
                team.servers[old].kill_server()
                with team.session(new) as replica:
                    assert replica.one("SELECT pg_promote()")
                gate.until_primary(new)
                team.servers[new].kill_server()
                team.servers[old].start_server()
                assert f"pcp_promote_node -n {old}" in gate.until_blocked("is on timeline 1")["hint"]
                if is_named:
                    assert gate.ask("J", old)[0] == "d"
                else:
                    team.servers[new].start_server(team.servers[old])
                gate.until_primary(old)


def test_patroni_is_stopped_while_its_servers_run():
    with PatroniCluster() as team:
        old = team.leader()
        leader, replica = team.servers[old], team.servers[1 - old]
        replica.set_tags(noloadbalance=True)
        with AdminGate(team, weights=(1, 1), cluster_manager="patroni", patroni_user="admin", patroni_password="secret",
                       patroni_urls=f"http://127.0.0.1:{replica.api_port}") as gate:
            team.pause()
            leader.process.terminate()
            gate.until(lambda: all(each["role"] != "leader" for each in replica.ask("/cluster")["members"]),
                       "the leader lock has expired")
            gate.until(lambda: "Patroni has no leader" in gate.refusal("J", 1 - old), "the switchover is refused")
            assert replica.role() == "replica"
            mark = gate.log.mark()
            replica.process.terminate()
            gate.log.wait_for("Patroni does not respond", mark, alive=gate.process)
            assert gate.read_ports() == {leader.port}


def test_a_reload_rejects_an_invalid_url_only_if_it_is_new():
    url = f"http://127.0.0.1:{harness.hold_port()}"
    with harness.Cluster(0) as cluster, Gate(cluster, cluster_manager="patroni", patroni_urls=f"{url}/old") as gate:
        gate.reload(patroni_urls=f"{url}/old, {url}")
        gate.write_conf(patroni_urls=f"{url}/cluster")
        done = subprocess.run([gate.program, "reload", "-f", gate.conf], text=True, capture_output=True,
                              timeout=harness.WAIT_LIMIT)
        assert done.returncode == 3 and "patroni_urls is not of the form" in done.stdout + done.stderr, done
