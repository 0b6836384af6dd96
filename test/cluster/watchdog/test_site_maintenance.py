"""The maintenance sections of docs/three-hosts.md, under load: parameters, restarts and a new host."""

import json

from three_hosts import Site, manual_block

TEST_LIMIT = 600
make_cluster = Site


def prepare(site: Site) -> None:
    site.follow_the_manual()


def values_of(site: Site, expression: str) -> list[str]:
    return [site.sql(each, f"SELECT {expression}") for each in site.nodes]


def test_max_connections_is_raised_and_lowered(cluster):
    admin, first = cluster.nodes[2], cluster.primary
    admin.run("pgtorii set-parameter --no-restart shared_buffers=48MB")
    with cluster.measuring_connect_gaps() as gaps, cluster.under_load():
        shown = admin.run(manual_block("pgtorii set-parameter max_connections"), seconds=TEST_LIMIT)
        assert "needs a restart of" in shown, shown
    print(f"longest wait for a write while raising: {max(gaps):.1f} s")
    assert values_of(cluster, "current_setting('max_connections')") == ["200"] * 3
    assert values_of(cluster, "current_setting('shared_buffers')") == ["48MB"] * 3
    second = cluster.primary
    assert second is not first
    cluster.wait_until_healthy()
    with cluster.measuring_connect_gaps() as gaps, cluster.under_load():
        admin.run("pgtorii set-parameter max_connections=120 && pgtorii restart-servers", seconds=TEST_LIMIT)
    print(f"longest wait for a write while lowering: {max(gaps):.1f} s")
    assert values_of(cluster, "current_setting('max_connections')") == ["120"] * 3
    assert cluster.primary is second
    cluster.wait_until_healthy()
    assert "restart" not in admin.run("pgtorii set-parameter")


def test_a_value_with_which_no_server_starts_is_undone(cluster):
    admin, primary = cluster.nodes[0], cluster.primary
    running = values_of(cluster, "current_setting('max_connections')")
    with cluster.under_load():
        failed = admin.call("pgtorii set-parameter shared_preload_libraries=absent")
        assert failed.returncode == 1 and "did not start with the new value" in failed.stdout, failed
        assert values_of(cluster, "count(*) FROM pg_file_settings WHERE setting = 'absent'") == ["0"] * 3
        assert "absent" not in admin.run("pgtorii set-parameter")
        cluster.wait_until_healthy()
        assert "synchronous_mode requires" in admin.call("pgtorii set-parameter synchronous_commit=local").stdout
        admin.run(f"pgtorii set-parameter --no-restart max_connections={int(running[0]) - 5}"
                  " shared_preload_libraries=absent")
        failed = admin.call("pgtorii restart-servers")
        assert failed.returncode == 1 and "did not start with the new value" in failed.stdout, failed
        assert cluster.primary is primary
        crashed = next(each for each in cluster.nodes if each is not primary)
        mark = crashed.log.mark()
        crashed.run(f"systemctl kill --signal=KILL {cluster.unit}")
        crashed.log.wait_for("with its previous parameters", mark)
        cluster.wait_until_healthy()
    assert values_of(cluster, "current_setting('max_connections')") == running
    admin.run(f"pgtorii set-parameter --no-restart max_connections={running[0]} shared_preload_libraries=")


def test_a_lost_host_is_replaced(cluster):
    admin, lost = cluster.nodes[0], cluster.nodes[2]
    admin.run("pgtorii set-parameter work_mem=9MB")
    with cluster.under_load() as writers:
        lost.power_off()
        writers.wait_for_writes()
        refused = admin.call("pgtorii restart-servers --json")
        assert refused.returncode == 1 and "error" in json.loads(refused.stdout), refused
        unknown = admin.call("pgtorii init -D site --add-host db4")
        assert unknown.returncode == 1 and "backend_hostname3 = 'db4'" in unknown.stdout, unknown
        new = cluster.nodes[2] = cluster.add_host(lost.name)
        new.run(f"systemctl start {cluster.unit}")
        write, install = manual_block("pgtorii init -D").split("\n", 1)
        admin.run(write)
        cluster.run_with_ssh(admin, install)
        cluster.wait_until_healthy()
    assert cluster.sql(new, "SHOW work_mem;\nSHOW wal_log_hints").split() == ["9MB", "on"]
    new.run("pgtorii check")
    assert new.call("db3/install").returncode != 0, "a second installation does not stop the server"
    cluster.wait_until_healthy()
