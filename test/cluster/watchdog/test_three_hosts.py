"""docs/three-hosts.md on machines with systemd: init, copy, start, and then failures and maintenance under load.

The time limits are promises of the manual, so ctest runs nothing beside this module.
"""

import contextlib
import re
import time

import psycopg2

import harness
from three_hosts import TLS, Site, manual_block

TEST_LIMIT = 300
OUTAGE_MAX = 10  # seconds without a write when a host is lost
REFUSAL_MAX = 1  # seconds without a new connection in a rolling restart
make_cluster = Site


def prepare(site: Site) -> None:
    site.init_output = site.follow_the_manual()


def edit_and_reload_all(site: Site, edit: str) -> None:
    for each in site.nodes:
        each.run(f"cd /etc/pgtorii; {edit}; pgtorii reload")


def test_the_site_passes_its_check_and_serves_most_connections_of_the_servers(cluster):
    assert "0 errors" in cluster.init_output and "password=streams" not in cluster.init_output
    for each in cluster.nodes:
        assert "0 errors" in each.run(manual_block("pgtorii status"))
        each.run("! grep -rqw boss /etc/pgtorii")
        each.run("test /etc/pgtorii/servers-ca.crt -ef /etc/ssl/db-ca.crt")  # so that it follows a change of CA
    for _ in range(2):  # the second time, the previous leader must have closed its connections
        with contextlib.ExitStack() as sessions:
            for _ in range(60):
                sessions.enter_context(cluster.session()).run("BEGIN; DELETE FROM written WHERE false")
        cluster.leader.run("pgtorii handover")
        cluster.wait_until_healthy()


def test_the_credentials_of_rejoin_can_do_nothing_else(cluster):
    machine = cluster.nodes[1]
    pcp = "PCPPASSFILE=/etc/pgtorii/rejoin.pcppass {} -h db1 -U rejoin -w"
    for command in ("pcp_detach_node -n 1", "pcp_promote_node -n 1", "pcp_stop_pgpool", "pcp_reload_config",
                    "pcp_proc_info", "pcp_pause_failover", "pcp_serve_alone"):
        assert "permission denied" in machine.call(pcp.format(command)).stdout, command
    shown = machine.run(pcp.format("pcp_pool_status"))
    assert "backend_hostname0" in shown and "sr_check_user" not in shown
    rest = "curl -so /dev/null -w '%{{http_code}}' -u $(cut -d: -f3- /etc/pgtorii/{}) localhost:9990/api/servers"
    assert [machine.run(rest.format(each)) for each in ("pcppass", "rejoin.pcppass")] == ["200", "401"]
    psql = f"psql 'host=db1 dbname=postgres user=pgtorii_rejoin passfile=/etc/pgtorii/rejoin.pgpass {TLS}'"
    for sql in ("DELETE FROM written", "SELECT pg_promote()", "CREATE ROLE other"):
        assert "permission denied" in machine.call(psql, sql).stdout, sql
    try:
        cluster.session(user="pgtorii_failover").close()
    except psycopg2.OperationalError as error:
        assert "pool_hba.conf" in str(error), error
    else:
        raise AssertionError("the superuser was admitted")


def test_a_lost_host_is_replaced_and_comes_back_as_a_standby(cluster):
    for is_leader in (False, True):
        cluster.move_leader(to_primary=is_leader)
        lost = cluster.primary
        with cluster.under_load() as writers:
            began = time.monotonic()
            cluster.cut_off(lost)
            if not is_leader:  # also reboot the host, while the leader still remembers its previous run
                lost.power_off()
            writers.wait_for_writes()
            assert writers.longest_pause(began) < OUTAGE_MAX, writers.longest_pause(began)
            cluster.lan.heal()
            if not is_leader:
                lost.boot()
            harness.wait_until(lambda at=lost: "online,recovery" in at.run("pg_lsclusters"), "it is a standby")
            cluster.wait_until_healthy()
            with cluster.session(host=lost.name, hostaddr=lost.host.address) as conn:
                conn.run("DELETE FROM written WHERE false")


def test_a_former_primary_is_rewound_without_a_superuser(cluster):
    cluster.nodes[0].run("pgtorii pause")
    former = cluster.primary
    former.run(f"systemctl restart {cluster.unit}")  # applies wal_log_hints, which pg_rewind needs
    harness.wait_until(lambda: all(each["status"] != "down" for each in cluster.status(cluster.leader)["servers"]),
                       "the primary is back")
    cluster.nodes[0].run("pgtorii resume")
    cluster.wait_until_healthy()
    with cluster.under_load():
        mark = former.log.mark()
        former.run("pgtorii switchover " + next(each.name for each in cluster.nodes if each is not former))
        former.log.wait_for("can now be started as a standby", mark)
        before_start = former.log.since(mark).partition("can now be started as a standby")[0]
        assert re.findall(r"^Action: (\w+)", before_start, re.MULTILINE) == ["pg_rewind"]
        cluster.wait_until_healthy()


def test_a_pause_of_two_seconds_causes_no_failover(cluster):
    before = cluster.primary, cluster.leader
    with cluster.under_load() as writers:
        for each in before:
            with each.frozen():
                time.sleep(2)
            writers.wait_for_writes()
            cluster.cut_off(each)
            time.sleep(2)
            cluster.lan.heal()
            writers.wait_for_writes()
            cluster.wait_until_healthy()
    assert (cluster.primary, cluster.leader) == before


def test_the_locks_of_a_lost_leader_are_released(cluster):
    cluster.move_leader(to_primary=False)
    with cluster.under_load() as writers, cluster.session() as holder:
        holder.run("BEGIN; LOCK written")
        cluster.cut_off(cluster.leader)
        writers.wait_for_writes()
    cluster.wait_until_healthy()


def test_the_locks_of_a_hung_leader_are_released(cluster):
    hung = cluster.leader
    with cluster.under_load() as writers, cluster.session() as holder:
        holder.run("BEGIN; LOCK written")
        hung.run("systemctl kill --signal=STOP pgtorii")
        hung.log.wait_for("successfully started", hung.log.mark())
        writers.wait_for_writes()
    cluster.wait_until_healthy()


def test_a_host_votes_while_its_server_is_being_rejoined(cluster):
    machine = next(each for each in cluster.nodes if each is not cluster.primary)
    machine.run("mv /etc/pgtorii/rejoin /etc/pgtorii/rejoin.real; install -m 755 <(cat) /etc/pgtorii/rejoin",
                '#!/bin/sh\nwhile [ ! -e /run/copied ]; do sleep 0.2; done\nexec "$0.real" "$@"\n')
    machine.run(f"systemctl stop pgtorii {cluster.unit}; systemctl start --no-block {cluster.unit} postgresql pgtorii")
    try:
        harness.wait_until(lambda: machine.call("systemctl is-active pgtorii").returncode == 0, "pgtorii runs")
        assert machine.call(f"systemctl is-active {cluster.unit}").stdout.strip() == "activating"
    finally:
        machine.run("touch /run/copied")
    cluster.wait_until_healthy()
    machine.run("mv /etc/pgtorii/rejoin.real /etc/pgtorii/rejoin")


def test_a_standby_that_was_cut_off_finds_its_wal(cluster):
    primary = cluster.primary
    absent = next(each for each in cluster.nodes if each not in (primary, cluster.leader))
    assert [cluster.sql(each, "SHOW max_slot_wal_keep_size") for each in cluster.nodes] == ["8GB"] * 3
    cluster.sql(primary, "ALTER SYSTEM SET wal_keep_size = 0;\nSELECT pg_reload_conf()")
    cluster.cut_off(absent)
    cluster.sql(primary, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication;\nSET synchronous_commit = local;\n"
                + "SELECT txid_current(), pg_switch_wal();\nCHECKPOINT;\n" * 4)
    cluster.lan.heal()
    cluster.wait_until_healthy()
    cluster.sql(primary, "ALTER SYSTEM SET wal_keep_size = '1GB';\nSELECT pg_reload_conf()")


def test_a_leader_with_a_wrong_password_hands_over_for_a_failover(cluster):
    broken, primary = cluster.leader, cluster.primary
    with cluster.under_load() as writers:
        broken.run("cp /etc/pgtorii/pool_passwd .; echo wrong | pgtorii passwd -m -u pgtorii_failover; pgtorii reload")
        primary.run(f"systemctl stop {cluster.unit}")
        writers.wait_for_writes()
        assert cluster.leader is not broken
        broken.run("cp pool_passwd /etc/pgtorii; pgtorii reload")
        primary.run(f"systemctl start {cluster.unit}")
    cluster.wait_until_healthy()


def test_a_rolling_restart_refuses_no_connection_for_more_than_a_second(cluster):
    primary = cluster.primary
    with cluster.under_load(), cluster.measuring_connect_gaps() as gaps:
        left = list(cluster.nodes)
        while left:  # leaders first, so that the virtual IP moves as often as possible
            machine = cluster.leader if cluster.leader in left else left[0]
            left.remove(machine)
            machine.run("systemctl restart pgtorii")
            cluster.wait_until_healthy()
    assert max(gaps) < REFUSAL_MAX and cluster.primary is primary, sorted(gaps)[-3:]


def test_pool_size_standbys_and_passwords_change_without_a_restart(cluster):
    def proxy_pids() -> list[str]:
        return [each.run("cat /run/pgtorii/pgtorii.pid") for each in cluster.nodes]

    before = proxy_pids(), cluster.primary, cluster.leader
    with cluster.under_load() as writers:
        edit_and_reload_all(cluster, "sed -i 's/^num_init_children.*/num_init_children = 30/' pgpool.conf")
        with cluster.session() as conn:
            assert conn.one("PGPOOL SHOW num_init_children") == "30"

        added = cluster.add_server("db4", cluster.primary.name, "-C -S db4")
        edit_and_reload_all(cluster, "printf 'backend_%s3 = %s\\n' hostname db4 port 5432 weight 1 application_name db4"
                                     " >>pgpool.conf")
        harness.wait_until(lambda: [each["code"] for each in cluster.status()["problems"]] == ["wrong_standby_name"],
                           "the default name is reported")
        cluster.sql(added, "SELECT format('ALTER SYSTEM SET primary_conninfo = %L', current_setting('primary_conninfo')"
                           " || ' application_name=db4') \\gexec\nSELECT pg_reload_conf()")
        cluster.wait_until_healthy(standbys=3)

        def reads_from_new_standby() -> bool:
            with cluster.session() as reader:
                return reader.one("SELECT inet_server_addr()") == added.host.address
        harness.wait_until(reads_from_new_standby, "the new standby gets reads")
        edit_and_reload_all(cluster, "sed -i '/^backend_[a-z_]*3 /d' pgpool.conf")
        cluster.wait_until_healthy()
        added.run(f"systemctl stop {cluster.unit}")
        added.power_off()
        cluster.sql(cluster.primary, "SELECT pg_drop_replication_slot('db4')")

        primary = cluster.primary
        for role in ("pgtorii", "pgtorii_failover"):
            cluster.sql(primary, f"ALTER ROLE {role} PASSWORD 'new-{role}'")
            edit_and_reload_all(cluster, f"echo new-{role} | pgtorii passwd -m -u {role}")
        cluster.sql(primary, "ALTER ROLE pgtorii_rejoin PASSWORD 'new'")
        edit_and_reload_all(cluster, "sed -i s/:.*/:$(pg_md5 new)/ pcp.conf")
        assert primary.call("pgtorii check").stdout.count("pgtorii rejoin cannot log in") == 4
        edit_and_reload_all(cluster, "sed -i 's/[^:]*$/new/' pcppass rejoin.*pass")
        edit_and_reload_all(cluster, "sed -i 's/^wd_authkey.*/wd_authkey = another_long_random_text/' pgpool.conf")
        cluster.wait_until_healthy()
        cluster.sql(primary, "ALTER ROLE app PASSWORD 'new'")
        cluster.login["password"] = "new"
        cluster.session().close()
    assert (proxy_pids(), cluster.primary, cluster.leader) == before and not writers.errors, writers.errors

    # Only a change of the primary uses all of the new passwords.
    primary.run("pgtorii switchover " + next(each.name for each in cluster.nodes if each is not primary))
    cluster.wait_until_healthy()
