"""Where reads go with the files of pgtorii init."""

import re

import harness
from gate import Gate
from hosts import NETWORK, HostedCluster, Lan
from test_causal import paused
from test_first_day import PASSWORDS, UnprivilegedUser, prepare

STANDBYS = 2
READ = "SELECT inet_server_port(), count(*) FROM t"
SESSION_COUNT = 20


def run_init(user: UnprivilegedUser, options: str = "") -> str:
    output = user.run(f"pgtorii init --apply {options} -p {user.port} '{user.conninfo}'", PGPASSWORD=PASSWORDS["boss"])
    user.use_reserved_ports(".")
    return output


def ports_of_reads(user: UnprivilegedUser, /, begin: str = "", **login) -> set[int]:
    """Returns the ports of the servers that serve the reads of several new sessions."""
    ports = set()
    for _ in range(SESSION_COUNT):
        with user.session(**login) as client:
            if begin:
                client.run(begin)
            ports.add(client.rows(READ)[0][0])
    return ports


def wait_for_reads_on(user: UnprivilegedUser, *servers: harness.Server, **options) -> None:
    harness.wait_until(lambda: ports_of_reads(user, **options) == {each.port for each in servers},
                       f"reads go to {[each.name for each in servers]}")


def test_the_standbys_serve_all_reads_while_one_is_fit(cluster):
    user = UnprivilegedUser(cluster)
    assert "--causal-reads=cluster" in run_init(user)
    first, second = cluster.standbys
    with user.running_proxy(), user.session() as writer:
        wait_for_reads_on(user, first, second)
        wait_for_reads_on(user, first, second, begin="BEGIN")
        assert writer.one("PGPOOL SHOW causal_reads_timeout") == "auto"
        assert writer.one("PGPOOL SHOW load_balance_driver_transactions") == "on"
        with paused(first):
            writer.run("INSERT INTO t VALUES (1)")
            wait_for_reads_on(user, second)
            with paused(second):
                writer.run("INSERT INTO t VALUES (1)")
                assert ports_of_reads(user) == {cluster.primary.port}
        user.run(f"pgtorii detach -f pgpool.conf 127.0.0.1:{second.port}")
        wait_for_reads_on(user, first)


def test_the_redirect_lists_remain_usable(cluster):
    user = UnprivilegedUser(cluster)
    run_init(user)
    user.run("""sed -i "s/'\\.\\*:standby'/'watcher:primary, .*:standby'/" pgpool.conf""")
    user.run("cat >> pgpool.conf", "app_name_redirect_preference_list = 'batch:primary'\n"
                                   "database_redirect_preference_list = 'other:primary'\n")
    cluster.run("GRANT SELECT ON t TO watcher")
    with user.running_proxy():
        wait_for_reads_on(user, *cluster.standbys)
        assert ports_of_reads(user, application_name="batch") == {cluster.primary.port}
        assert ports_of_reads(user, user="watcher") == {cluster.primary.port}


def test_an_option_covers_writers_that_bypass_pgtorii(cluster):
    user = UnprivilegedUser(cluster)
    assert "must be global or cluster" in user.call(f"pgtorii init --causal-reads=on '{user.conninfo}'").stdout
    assert "bypasses" not in run_init(user, "--causal-reads=cluster")
    with user.running_proxy(), user.session() as client:
        wait_for_reads_on(user, *cluster.standbys, begin="BEGIN")
        with paused(*cluster.standbys):
            cluster.primary.one("INSERT INTO t VALUES (7) RETURNING i")
            assert client.one("SELECT count(*) FROM t WHERE i = 7") == 1


def test_the_level_of_causal_reads_follows_the_number_of_active_instances():
    names = ["db1", "db2", "db3"]
    with HostedCluster(Lan(*names), names) as cluster:
        hosts = ",".join(each.address for each in cluster.servers)
        standbys = [f"--standby={each.address}:{each.port}" for each in cluster.standbys]
        for options, level in (([], "cluster"), ([f"--virtual-ip={NETWORK}.100"], "global")):
            site = harness.make_directory()
            output = cluster.lan["db1"].run(Gate.program, "init", "-D", site, "--hosts", hosts, *standbys, *options,
                                            f"host={cluster.primary.address} port={cluster.primary.port} user=postgres")
            levels = [re.search(r"^causal_reads = (\w+)", each.read_text(), re.MULTILINE)[1]
                      for each in site.glob("*/pgpool.conf")]
            assert levels == [level] * 3, output


def test_reads_stay_off_the_primary_after_a_failover():
    with harness.Cluster(2) as cluster:
        prepare(cluster)
        user = UnprivilegedUser(cluster)
        run_init(user, "--synchronous")
        with user.running_proxy():
            wait_for_reads_on(user, *cluster.standbys)
            cluster.primary.stop()

            def remaining_standby():
                standbys = [each for each in cluster.standbys if each.one("SELECT pg_is_in_recovery()")]
                return standbys if len(standbys) == 1 else None
            wait_for_reads_on(user, *harness.wait_until(remaining_standby, "a standby has been promoted"))
