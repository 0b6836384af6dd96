"""pgtorii rejoin --supervise on the three-host site: after faults, the servers come back without a person.

PGTORII_SEED and PGTORII_FAULTS choose the random faults.
"""

import os
import random
import time

import harness
from machines import Machine
from three_hosts import Site

SEED = int(os.environ.get("PGTORII_SEED", 1))
FAULT_COUNT = int(os.environ.get("PGTORII_FAULTS", 3))
TEST_LIMIT = 300 + 120 * FAULT_COUNT
THREE_ROUNDS = 7  # seconds in which the supervisor looks at least three times
make_cluster = Site


def prepare(site: Site) -> None:
    site.follow_the_manual()


def data_of(site: Site) -> str:
    return f"/var/lib/postgresql/{site.major}/main"


def a_standby(site: Site) -> Machine:
    return next(each for each in site.nodes if each not in (site.primary, site.leader))


def kill_server(site: Site, machine: Machine) -> None:
    machine.run(f"systemctl kill --signal=KILL {site.unit}")
    harness.wait_until(lambda: machine.call(f"systemctl is-active {site.unit}").returncode != 0, "the unit has failed")


def runs(machine: Machine) -> bool:
    return "online" in machine.run("pg_lsclusters")


def wait_for_streaming(site: Site, machine: Machine, mark: int) -> None:
    with site.logs_on_failure():
        harness.wait_until(lambda: "starting the server as a standby" in machine.log.since(mark),
                           "the supervisor starts the server", 2 * harness.WAIT_LIMIT)
    site.wait_until_healthy()


def wait_for_activity(site: Site, observer: Machine, words: str) -> None:
    with site.logs_on_failure():
        harness.wait_until(lambda: any(each["code"].startswith("repair_") and words in each["detail"]
                                       for each in site.status(observer)["problems"]), f"status shows {words}")


def test_a_kill_on_each_host_leaves_three_servers(cluster):
    with cluster.under_load():
        for each in reversed(cluster.nodes):
            mark = each.log.mark()
            kill_server(cluster, each)
            wait_for_streaming(cluster, each, mark)


def test_a_crashed_primary_that_no_standby_can_replace_is_restarted(cluster):
    primary, absent = cluster.primary, a_standby(cluster)
    with cluster.under_load():
        mark = primary.log.mark()
        # The absent standby may be the only one that has confirmed the last commit.
        absent.run(f"systemctl stop pgtorii-rejoin; systemctl kill --signal=STOP {cluster.unit}")
        kill_server(cluster, primary)
        kill_server(cluster, absent)
        harness.wait_until(lambda: "starting the server as the primary" in primary.log.since(mark) and runs(primary),
                           "the supervisor starts the primary")
        absent.run("systemctl start pgtorii-rejoin")
    cluster.wait_until_healthy()
    assert cluster.primary is primary


def empty_data_directory(site: Site, machine: Machine) -> None:
    machine.run(f"systemctl kill --signal=STOP {site.unit}; find {data_of(site)} -mindepth 1 -delete")
    kill_server(site, machine)


def test_an_emptied_data_directory_is_filled_again(cluster):
    machine = a_standby(cluster)
    mark = machine.log.mark()
    empty_data_directory(cluster, machine)
    wait_for_streaming(cluster, machine, mark)
    assert cluster.sql(machine, "SHOW wal_log_hints") == "on"


def test_a_rejoin_that_fails_at_boot_is_tried_again(cluster):
    former = cluster.primary
    observer = next(each for each in cluster.nodes if each is not former)
    former.run("cd /etc/pgtorii; cp -p rejoin.pgpass /root; sed -i 's/[^:]*$/wrong/' rejoin.pgpass")
    with cluster.under_load() as writers:
        former.power_off()
        writers.wait_for_writes()
        former.boot()
        mark = former.log.mark()
        wait_for_activity(cluster, observer, "password authentication failed")
        assert not runs(former)
        former.run("cp -p rejoin.pgpass /etc/pgtorii")
        wait_for_streaming(cluster, former, mark)


def test_a_standby_that_lacks_wal_is_copied(cluster):
    primary, absent = cluster.primary, a_standby(cluster)
    mark = absent.log.mark()
    cluster.sql(primary, "ALTER SYSTEM SET wal_keep_size = 0;\nALTER SYSTEM SET max_slot_wal_keep_size = '32MB';\n"
                         "SELECT pg_reload_conf()")
    cluster.cut_off(absent)
    cluster.sql(primary, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication"
                         f" WHERE client_addr = '{absent.host.address}';\nSET synchronous_commit = local;\n"
                + "SELECT txid_current(), pg_switch_wal();\nSELECT pg_sleep(0.3);\nCHECKPOINT;\n" * 6)
    cluster.sql(primary, "ALTER SYSTEM SET wal_keep_size = '1GB';\nALTER SYSTEM SET max_slot_wal_keep_size = '8GB';\n"
                         "SELECT pg_reload_conf()")
    cluster.lan.heal()
    wait_for_streaming(cluster, absent, mark)
    assert "Action: pg_basebackup" in absent.log.since(mark)


def test_the_supervisor_rests_after_a_clean_stop_a_detach_and_a_pause(cluster):
    machine = a_standby(cluster)
    stop_directly = f"cd /; runuser -u postgres -- {cluster.programs}/pg_ctl stop -D {data_of(cluster)}"
    for stop in (f"systemctl stop {cluster.unit}", stop_directly):
        machine.run(f"{stop}; systemctl restart pgtorii-rejoin")
        time.sleep(THREE_ROUNDS)
        assert not runs(machine), stop
        machine.run(f"systemctl start {cluster.unit}")
    for begin, end in ((f"detach {machine.name}", f"attach {machine.name} || true"), ("pause", "resume")):
        cluster.wait_until_healthy()
        cluster.leader.run(f"pgtorii {begin}")
        mark = machine.log.mark()
        kill_server(cluster, machine)
        time.sleep(THREE_ROUNDS)
        assert not runs(machine), begin
        cluster.leader.run(f"pgtorii {end}")
        wait_for_streaming(cluster, machine, mark)


def test_the_supervisor_rests_after_a_start_that_was_stopped(cluster):
    machine = a_standby(cluster)
    machine.run("mv /etc/pgtorii/rejoin /root; install -m 755 <(cat) /etc/pgtorii/rejoin",
                "#!/bin/sh\ntouch /run/guarding; sleep 600\n")
    machine.run(f"systemctl restart --no-block {cluster.unit}; until [ -e /run/guarding ]; do sleep 0.1; done")
    machine.run(f"mv /root/rejoin /etc/pgtorii; systemctl stop {cluster.unit}")
    time.sleep(THREE_ROUNDS)
    assert not runs(machine)
    machine.run(f"systemctl start {cluster.unit}")
    cluster.wait_until_healthy()


def test_a_standby_that_would_promote_itself_is_not_started(cluster):
    machine = a_standby(cluster)
    mark, file = machine.log.mark(), f"/etc/postgresql/{cluster.major}/main/conf.d/target.conf"
    machine.run(f"cat >{file}", "recovery_target = immediate\nrecovery_target_action = promote\n")
    kill_server(cluster, machine)
    wait_for_activity(cluster, cluster.primary, "recovery_target directs the recovery")
    assert not runs(machine)
    machine.run(f"rm {file}")
    wait_for_streaming(cluster, machine, mark)


def test_nothing_is_copied_onto_a_missing_mount(cluster):
    machine = a_standby(cluster)
    for path in (data_of(cluster), f"{data_of(cluster)}/pg_wal"):
        mark = machine.log.mark()
        machine.run(f"mount -t tmpfs -o uid=$(id -u postgres),mode=700 none {path}")
        kill_server(cluster, machine)
        wait_for_activity(cluster, cluster.primary, "missing or empty" if path.endswith("wal") else "is now on")
        assert machine.call("/etc/pgtorii/rejoin --rebuild --discard-data").returncode == 3
        assert machine.run(f"ls -A {path}; umount {path}") == ""
        wait_for_streaming(cluster, machine, mark)


def test_random_faults_need_no_person(cluster):
    dice = random.Random(SEED)

    def flap(machine: Machine) -> None:
        for _ in range(dice.randint(1, 3)):
            cluster.cut_off(machine)
            time.sleep(dice.uniform(6, 14))
            cluster.lan.heal()
            time.sleep(dice.uniform(1, 5))

    def reboot(machine: Machine) -> None:
        machine.power_off()
        time.sleep(dice.uniform(0, 10))
        machine.boot()

    def kill(machine: Machine) -> None:
        kill_server(cluster, machine)
        time.sleep(2)

    def erase(machine: Machine) -> None:
        if machine is not cluster.primary:
            empty_data_directory(cluster, machine)
        time.sleep(2)

    with cluster.under_load() as writers:
        for number in range(FAULT_COUNT):
            fault = dice.choice((flap, reboot, kill, erase)) if number else flap
            machine = dice.choice((cluster.primary, *cluster.nodes)) if number else cluster.primary
            print(f"PGTORII_SEED={SEED}, fault {number}: {fault.__name__} of {machine.name}")
            fault(machine)
            writers.wait_for_writes()
            cluster.wait_until_healthy()
