"""causal_reads = cluster: a read sees every earlier commit, including those that bypass this instance."""

import contextlib
import itertools
import signal
import subprocess

import harness
import wire
from gate import Gate
from name_server import name_server
from relay import Relay
from scenario import PORT_QUERY, AdminGate, prepared
from stage import Memcached
from test_atomicity import meanwhile
from test_causal import READS, is_seen, marks_of, paused, resume, served
from test_discovery import BY_DNS, DNS_NAME, PODS, DiscoveryProxy, pod_relays
from wire import FLUSH, SYNC, bind, describe_statement, execute, parse, query

STANDBYS = 2
TEST_LIMIT = 60
# With this timeout, a read that waits for a standby in vain hangs its test instead of falling back to the primary.
LONG_WAIT = {"causal_reads": "cluster", "causal_reads_timeout": "3600s"}
LSN_SAMPLE_SQL = "pg_current_wal_insert_lsn() l"
_numbers = itertools.count(1)


def prepare(cluster):
    cluster.run("CREATE TABLE seen (n int PRIMARY KEY); CREATE UNLOGGED TABLE fleeting (n int)")


def insert(writer) -> int:
    """Inserts a new unique number into the table `seen`, and returns it."""
    number = next(_numbers)
    writer.run(f"INSERT INTO seen VALUES ({number})")
    return number


def port_that_shows(reader: harness.Session, number: int) -> int:
    return reader.one(f"{PORT_QUERY} FROM seen WHERE n = {number}")


def ports_of(servers) -> set[int]:
    return {each.port for each in servers}


@contextlib.contextmanager
def temporary_setting(servers, name: str, value: str, original: str):
    for each in servers:
        each.set(name, value)
    try:
        yield
    finally:
        for each in servers:
            each.set(name, original)


# Reads that begin before the commit. Each calls `commit`, and returns "1" if it then sees the row.

def later_in_a_transaction(client, commit):
    client.query("BEGIN READ ONLY")
    client.query(is_seen(0))
    found = client.query(is_seen(commit())).one
    client.query("COMMIT")
    return found


def after_a_deferred_begin(client, commit):
    client.query("BEGIN")
    client.query("SET LOCAL app.tenant = 1")
    found = client.query(is_seen(commit())).one
    client.query("COMMIT")
    return found


def by_a_prepared_statement(client, commit):
    client.ask(parse("SELECT count(*) FROM seen WHERE n = $1", "p"), bind("0", statement="p"), execute(), SYNC)
    return client.ask(bind(str(commit()), statement="p"), execute(), SYNC).one


def read_by_sql_execute(client, commit):
    client.query("PREPARE q (int) AS SELECT count(*) FROM seen WHERE n = $1")
    client.query("EXECUTE q (0)")
    return client.query(f"EXECUTE q ({commit()})").one


def later_before_one_sync(client, commit):
    client.send(parse("SELECT count(*) FROM seen WHERE n = $1"), bind("0"), execute(), FLUSH).answer(until="C")
    return client.ask(bind(str(commit())), execute(), SYNC).one


def read_after_describe(client, commit):
    client.send(parse("SELECT count(*) FROM seen WHERE n = $1"), describe_statement(), FLUSH).answer(until="T")
    return client.ask(bind(str(commit())), execute(), SYNC).one


def by_describing_a_new_table(client, commit):
    name = f"new_{next(_numbers)}"
    commit(f"CREATE TABLE {name} ()")
    commit(f"ALTER TABLE seen ADD {name} int")
    described = client.ask(parse("SELECT * FROM seen"), describe_statement(), SYNC).messages[2].body
    return str(int(name.encode() in described and client.ask(parse(f"TABLE {name}"), SYNC).error is None))


READ_FORMS = {each.__name__: lambda client, commit, read=each: read(client, commit()) for each in READS} | {
    each.__name__: each for each in (later_in_a_transaction, after_a_deferred_begin, by_a_prepared_statement,
                                     read_by_sql_execute, later_before_one_sync, read_after_describe,
                                     by_describing_a_new_table)}


def stale_forms(cluster, gate: Gate, writer: harness.Session) -> set[str]:
    """Returns the names of the read forms that miss a commit which the standbys have not replayed."""
    def commit(sql: str = ""):
        stack.enter_context(paused(*cluster.standbys))
        return writer.run(sql) if sql else insert(writer)

    stale = set()
    for name, form in READ_FORMS.items():
        with gate.wire() as client, contextlib.ExitStack() as stack:
            insert(cluster)
            harness.wait_until(lambda c=client: int(c.query(PORT_QUERY).one) != cluster.primary.port,
                               "a standby serves")
            if form(client, commit) != "1":
                stale.add(name)
    return stale


def test_global_misses_foreign_commits_and_cluster_does_not(cluster):
    with Gate(cluster, causal_reads="global", causal_reads_by_table="on", causal_reads_timeout=20) as gate, \
            Gate(cluster) as other, other.session() as writer:
        on_primary = {"read_in_a_snapshot", "read_through_a_cursor", "read_by_several_statements"}
        assert stale_forms(cluster, gate, writer) >= set(READ_FORMS) - on_primary
        gate.reload(causal_reads="cluster")
        assert not stale_forms(cluster, gate, writer)


def test_asynchronous_commits_are_visible_with_a_redirect_and_the_cache(cluster):
    with Gate(cluster, causal_reads="cluster", causal_reads_timeout=20, pool_mode="transaction",
              memory_cache_enabled="on", database_redirect_preference_list="postgres:2") as gate, \
            cluster.primary.session() as writer:
        writer.run("SET synchronous_commit = off")
        assert not stale_forms(cluster, gate, writer)


def test_a_pipeline_shares_an_lsn_sample_but_not_with_later_requests(cluster):
    standby = cluster.servers[1]
    with Gate(cluster, weights=(0, 1, 0), **LONG_WAIT) as gate, gate.wire() as client:
        client.query(is_seen(0))
        mark = cluster.primary.log.mark()
        client.send(wire.ask(is_seen(0)) * 50)
        assert {client.answer().one for _ in range(50)} == {"0"}
        assert len(cluster.primary.statements(mark, LSN_SAMPLE_SQL)) < 25

        pid = standby.one("SELECT pid FROM pg_stat_activity WHERE query LIKE 'SELECT count%'"
                          " ORDER BY query_start DESC LIMIT 1")
        with paused(standby):
            with harness.stalled(pid), gate.session() as other:
                harness.wait_until_read(client.send(query(is_seen(0)) * 2).socket)
                other.one(PORT_QUERY)  # fetches the primary's LSN, which also serves the two reads above
                harness.wait_until_read(client.send(query(is_seen(insert(cluster.primary)))).socket)
            assert [client.answer().one for _ in range(2)] == ["0", "0"]
        assert client.answer().one == "1"


def test_standbys_serve_two_instances_under_steady_writes(cluster):
    def check_reads_on_standbys(writing: Gate, reading: Gate):
        with writing.session() as writer, reading.session() as reader:
            assert {port_that_shows(reader, insert(writer)) for _ in range(60)} <= ports_of(cluster.standbys)

    with Gate(cluster, **LONG_WAIT) as one, Gate(cluster, pool_mode="transaction", **LONG_WAIT) as other, \
            temporary_setting(cluster.standbys, "recovery_min_apply_delay", "5ms", "0"), \
            cluster.primary.session() as direct, meanwhile(lambda: insert(direct)):
        harness.run_in_parallel(*[lambda: check_reads_on_standbys(one, other),
                                  lambda: check_reads_on_standbys(other, one)] * 2)


def test_a_read_waits_by_default_and_keeps_to_its_redirect(cluster):
    with Gate(cluster, weights=(1, 1, 1), causal_reads="cluster",
              database_redirect_preference_list="postgres:2") as gate, \
            gate.session() as reader, cluster.primary.session() as writer:
        harness.wait_until(lambda: {port_that_shows(reader, insert(writer)) for _ in range(20)}
                           == {cluster.servers[2].port}, "the standby serves twenty reads in a row")
        gate.reload(**LONG_WAIT)
        lines = [line for (line,) in reader.rows(f"EXPLAIN (ROUTE) {is_seen(0)}")]
        assert "(node 2)" in lines[0] and any("causal_reads = cluster" in each for each in lines)


def test_wal_without_commits_holds_no_read_back(cluster):
    """Replay is paused, so the standbys cannot reach the primary's LSN even if its WAL is flushed."""
    with Gate(cluster, **LONG_WAIT) as gate, gate.session() as reader, cluster.primary.session() as unfinished:
        number = insert(cluster)
        unfinished.run("BEGIN")
        with paused(*cluster.standbys):
            insert(unfinished)
            assert port_that_shows(reader, number) != cluster.primary.port
        number = insert(cluster)
        cluster.primary.run("SELECT pg_switch_wal()")
        for standby in cluster.standbys:
            gate.reload(database_redirect_preference_list=f"postgres:{cluster.servers.index(standby)}")
            assert gate.one(PORT_QUERY) == standby.port
        with paused(*cluster.standbys):
            insert(unfinished)
            assert port_that_shows(reader, number) != cluster.primary.port
        unfinished.run("COMMIT")


def test_lagging_standbys_do_not_delay_every_read(cluster):
    """A wait for each read would outlast the test's time limit."""
    with Gate(cluster, causal_reads="cluster", causal_reads_timeout="1s") as gate, gate.session() as reader, \
            cluster.primary.session() as writer:
        with paused(*cluster.standbys):
            assert {port_that_shows(reader, insert(writer)) for _ in range(300)} == {cluster.primary.port}
            resume(cluster.servers[2])
            harness.wait_until(lambda: port_that_shows(reader, insert(writer)) == cluster.servers[2].port,
                               "the standby that has caught up serves")


def test_a_waiting_read_can_be_canceled(cluster):
    with Gate(cluster, **LONG_WAIT) as gate, gate.session() as reader, paused(*cluster.standbys):
        number = insert(cluster.primary)
        with meanwhile(reader.connection.cancel):
            reader.fails("57014", is_seen(number))


def test_reloads_apply_to_open_sessions(cluster):
    with Gate(cluster, causal_reads_timeout=20) as gate, gate.session() as reader:
        for mode in ("session", "global", "off"):
            gate.reload(causal_reads="cluster")
            with paused(*cluster.standbys):
                assert reader.one(is_seen(insert(cluster.primary))) == 1
            gate.reload(causal_reads=mode)
            harness.wait_until(lambda: insert(cluster) and reader.one(PORT_QUERY) != cluster.primary.port,
                               "a standby serves")
            with paused(*cluster.standbys):
                assert reader.one(is_seen(insert(cluster.primary))) == 0, mode


def test_concurrent_reads_share_lsn_samples(cluster):
    """Prints how often the primary's LSN is queried for each read. causal_reads_poll is too long to contribute."""
    with AdminGate(cluster, causal_reads_poll="10s", num_init_children=34, max_pool=1, **LONG_WAIT) as gate:
        gate.write_files({"read.sql": is_seen(0)})
        gate.one(is_seen(0))
        ratios = {}
        for clients in (1, 32):
            marks = marks_of(cluster.servers)
            subprocess.run([cluster.programs / "pgbench", "-n", "-h127.0.0.1", f"-p{gate.port}", "-Upostgres",
                            f"-c{clients}", f"-t{960 // clients}", "-f", gate.directory / "read.sql", "postgres"],
                           check=True, capture_output=True)
            assert served(cluster.standbys, marks[1:], "FROM seen") == 960
            ratios[clients] = len(cluster.primary.statements(marks[0], LSN_SAMPLE_SQL)) / 960
            assert served(cluster.standbys, marks[1:], "txid_snapshot_xmin") < 10
        print(f"samples of the primary for each read, by clients: {ratios}")
        assert 1 <= ratios[1] < 1.01 and ratios[32] < 0.75
        mark = cluster.primary.log.mark()
        gate.reload(causal_reads_poll="1ms")
        gate.until_probed(cluster.primary, 2)
        assert not cluster.primary.statements(mark, LSN_SAMPLE_SQL)


# The query cache -----------------------------------------------------------------------------------------------------

def is_hit(reader: harness.Session, sql: str, expected) -> bool:
    before = reader.rows("SHOW POOL_CACHE")[0][0]
    assert reader.one(sql) == expected
    return reader.rows("SHOW POOL_CACHE")[0][0] != before


def until_cached(reader: harness.Session, sql: str, expected) -> None:
    harness.wait_until(lambda: is_hit(reader, sql, expected), f"{sql} is cached")


def test_the_cache_answers_until_anything_commits(cluster):
    with Memcached() as memcached:
        for store in ({}, {"memqcache_auto_cache_invalidation": "off"}, memcached.settings):
            with Gate(cluster, memory_cache_enabled="on", cache_safe_memqcache_table_list="fleeting",
                      causal_reads="global", **store) as gate, gate.session() as reader, \
                    cluster.primary.session() as writer:
                count = "SELECT count(*) FROM seen"
                until_cached(reader, count, writer.one(count))
                insert(cluster)
                assert reader.one(count) < writer.one(count)
                gate.reload(**LONG_WAIT)
                for table in ("fleeting", "seen"):
                    count = f"SELECT count(*) FROM {table}"
                    known = writer.one(count)
                    until_cached(reader, count, known)
                    writer.run(f"BEGIN; INSERT INTO {table} VALUES ({next(_numbers)})")
                    assert is_hit(reader, count, known)
                    writer.run("COMMIT")
                    assert not is_hit(reader, count, known + 1)


def test_instances_share_results_in_memcached(cluster):
    with Memcached() as memcached:
        settings = {"memory_cache_enabled": "on", **memcached.settings, **LONG_WAIT}
        with Gate(cluster, **settings) as one, Gate(cluster, **settings) as other, \
                one.session() as first, other.session() as second:
            until_cached(second, is_seen(0), 0)
            sql = is_seen(insert(cluster))
            until_cached(first, sql, 1)
            assert is_hit(second, sql, 1)


def test_a_commit_that_becomes_visible_without_new_wal_invalidates_results(cluster):
    primary, number = cluster.primary, next(_numbers)
    no_standbys = {f"backend_{name}{node}": None for name in ("hostname", "port", "weight", "application_name")
                   for node in (1, 2)}
    with Gate(cluster, weights=(1, 0, 0), memory_cache_enabled="on", **no_standbys, **LONG_WAIT) as gate, \
            gate.session() as reader, wire.Wire(primary.port).log_in(user="postgres") as writer:
        with temporary_setting([primary], "synchronous_standby_names", "absent", ""):
            primary.run("CHECKPOINT")  # commits wait only after the checkpointer has read the setting
            writer.send(query(f"INSERT INTO seen VALUES ({number})"))
            primary.wait_for_backends("wait_event = 'SyncRep'")
            until_cached(reader, is_seen(number), 0)
        assert writer.answer().error is None
        assert reader.one(is_seen(number)) == 1


# Servers that fail ---------------------------------------------------------------------------------------------------

def test_reads_need_a_primary():
    with harness.Cluster(1) as cluster:
        prepare(cluster)
        primary, standby = cluster.servers
        cluster.run("CREATE ROLE unlisted LOGIN PASSWORD 'secret'")
        standby.write_hba("host all unlisted 127.0.0.0/8 scram-sha-256")
        standby.pause_replay()
        number = insert(primary)
        primary.stop()
        with Gate(cluster, waits=False, failover_hold_timeout=1, **LONG_WAIT) as gate:
            gate.log.wait_for("standby node is 1")
            with wire.Wire(gate.port) as pinned:  # pass-through authentication would tie it to the standby
                assert "causal_reads" in pinned.prove("secret", user="unlisted", database="postgres").error["D"]
            with gate.session() as reader:
                reader.fails("57P03", is_seen(number))
                primary.start()
                resume(standby)
                gate.wait_for_primary(0, reader)
                harness.wait_until(lambda: port_that_shows(reader, number) == standby.port, "the standby serves")
                sampler = primary.one(
                    f"SELECT pid FROM pg_stat_activity WHERE query LIKE 'SELECT p.*%{LSN_SAMPLE_SQL}%'")
                with harness.stalled(sampler):
                    assert port_that_shows(reader, insert(primary)) == primary.port
                harness.wait_until(lambda: reader.one(PORT_QUERY) == standby.port, "the standby serves again")
            with gate.wire() as client, meanwhile(lambda: client.query(PORT_QUERY)):
                primary.stop(signal.SIGTERM)  # a smart shutdown waits for the connection that polls the LSN


def test_a_read_that_falls_back_does_not_hold_up_a_smart_shutdown():
    """In session pooling, the reader would keep the idle connection. The race is short, so it is repeated."""
    with harness.Cluster(1) as cluster, Gate(cluster, failover_hold_timeout=1, **LONG_WAIT) as gate:
        primary, standby = cluster.servers
        for _ in range(6):
            with gate.session() as earlier:
                gate.wait_for_primary(0, earlier)
                earlier.run("SELECT txid_current()")
                harness.wait_until(lambda: earlier.one(PORT_QUERY) == standby.port, "the standby serves")
            with gate.wire() as client, meanwhile(lambda: client.query(PORT_QUERY)):
                primary.stop(signal.SIGTERM)
            primary.start()


def test_a_standby_that_keeps_the_sampler_awake_does_not_hide_writes_from_it(cluster):
    """The sampler polls LSNs with one task per server. A health check that changes the cluster state, or a waiting
    read, would wake all tasks, so this test has neither."""
    primary, standby, _ = cluster.servers
    cluster.run("CREATE ROLE sampler LOGIN IN ROLE pg_monitor")
    with Gate(cluster, weights=(1, 0, 0), causal_reads="global", causal_reads_poll="1ms", causal_reads_timeout="3600s",
              sr_check_user="sampler", sr_check_period=0, health_check_period=0) as gate, gate.session() as writer:
        insert(writer)
        is_sampler = "usename = 'sampler' AND query LIKE 'SELECT pg_catalog.pg_last_wal_replay_lsn%'"
        for each in cluster.standbys:
            each.wait_for_backends(f"{is_sampler} AND state_change < now() - interval '0.5 s'")
        cluster.run("ALTER ROLE sampler NOLOGIN")
        standby.terminate(f"SELECT pid FROM pg_stat_activity WHERE {is_sampler}")
        gate.log.wait_for("could not get the WAL position of node 1")
        mark = primary.log.mark()
        insert(writer)
        # Unless the write wakes it, the task that polls the primary's LSN sleeps for 30 seconds.
        harness.wait_until(lambda: primary.statements(mark, LSN_SAMPLE_SQL), "the primary is sampled", seconds=20)


def test_the_sampler_follows_the_address_of_the_primary():
    with harness.Cluster(2) as cluster, Relay(target=cluster.primary.port) as service:
        prepare(cluster)
        old, standby, new = cluster.servers
        with AdminGate(cluster, backend_port0=service.port, backend_flag0="ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER",
                       auto_promote=None, backend_hostname2=None, backend_port2=None, backend_weight2=None,
                       backend_application_name2=None, causal_reads="cluster", waits=False) as gate, \
                gate.session() as reader:
            gate.until(lambda: port_that_shows(reader, insert(cluster)) == standby.port, "the standby serves")
            new.promote()
            service.target = new.port  # the old primary keeps running, and so do its connections
            gate.until_probed(new, 2)
            assert port_that_shows(reader, insert(new)) == new.port
            standby.stop()
            standby.rejoin(new)
            gate.until(lambda: port_that_shows(reader, insert(new)) == standby.port, "it serves on the new timeline")


def test_a_discovered_standby_does_not_inherit_the_lsn_of_its_node_id():
    with name_server() as names, prepared(harness.Cluster(2)) as cluster, pod_relays(cluster):
        prepare(cluster)
        primary, first, second = cluster.servers
        second.pause_replay()
        number = insert(primary)
        names.publish(DNS_NAME, *PODS[:2])
        with DiscoveryProxy(cluster, **BY_DNS, backend_port0=primary.port, causal_reads="cluster") as gate, \
                gate.session() as reader:
            gate.until(lambda: port_that_shows(reader, number) == first.port, "the first standby serves")
            node = gate.servers()["standby1"]["id"]
            names.publish(DNS_NAME, PODS[0])
            gate.until_serving("127.0.0.1")
            names.publish(DNS_NAME, PODS[0], PODS[2])
            gate.until_serving("127.0.0.1", "standby2")
            assert gate.servers()["standby2"]["id"] == node
            assert gate.read_ports() == {primary.port}
            resume(second)
            gate.until(lambda: port_that_shows(reader, insert(primary)) == second.port, "the second standby serves")


def test_without_wal_functions_no_read_waits(cluster):
    cluster.run("CREATE ROLE monitor LOGIN IN ROLE pg_monitor")
    for name in ("pg_current_wal_insert_lsn", "pg_last_wal_replay_lsn"):
        cluster.run(f"REVOKE EXECUTE ON FUNCTION {name} FROM PUBLIC")
        with Gate(cluster, sr_check_user="monitor", memory_cache_enabled="on", **LONG_WAIT) as gate, \
                gate.session() as reader, cluster.primary.session() as writer:
            for _ in range(20):
                assert port_that_shows(reader, insert(writer)) == cluster.primary.port
                assert reader.one("SELECT count(*) FROM seen") == writer.one("SELECT count(*) FROM seen")
        cluster.run(f"GRANT EXECUTE ON FUNCTION {name} TO PUBLIC")


def test_check_warns_of_settings_that_defeat_causal_reads(cluster):
    with Gate(cluster) as gate:
        for settings, words in (({"causal_reads": "cluster", "causal_reads_timeout": 0}, "neither standbys nor"),
                                ({"causal_reads": "global", "peer_hosts": "127.0.0.1"}, "Set causal_reads to cluster")):
            gate.write_conf(**settings)
            checked = subprocess.run([gate.program, "check", "-f", gate.conf], capture_output=True, text=True)
            assert words in checked.stdout + checked.stderr
