"""Physical replication slots follow the primary through failovers and switchovers."""

import contextlib

import harness
from restarts import Restarts
from scenario import PCP_DONE, AdminGate, prepared, stream_from
from test_demotion import slot_names, wait_for_topology
from test_forecasts import wait_for, wait_until_gone
from test_switchover import stream_through_slot
from test_watchdog import Trio

SYNC_ANY = "ANY 1 (primary, standby1, standby2)"
SLOT_NAMES = ("pgtorii_node0", "standby1", "standby2")


@contextlib.contextmanager
def cluster_with_slots(synchronous: str = "", is_logical: bool = False, **settings):
    """Yields three servers that retain WAL only through slots, pgtorii, and the provider of restart_command."""
    with prepared(harness.Cluster(2), synchronous) as cluster, Restarts(cluster) as restarts:
        if is_logical and cluster.major < 17:
            raise harness.NotApplicable("failover slots require PostgreSQL 17")
        for server in cluster.servers:
            server.set("wal_keep_size", "0")
            if is_logical:
                server.run("ALTER SYSTEM SET wal_level = logical")
                server.stop()
                server.start()
        for standby in cluster.standbys:
            standby.set("primary_conninfo", standby.one("SHOW primary_conninfo") + " dbname=postgres")
            stream_through_slot(standby, cluster.primary)
        with AdminGate(cluster, restart_command=restarts.command, **settings) as gate:
            yield cluster.servers, gate, restarts


def slot_value(server: harness.Server, name: str, expression: str):
    return server.one(f"SELECT (SELECT {expression} FROM pg_replication_slots WHERE slot_name = '{name}')")


def wait_for_slot_copies(gate: AdminGate, *nodes: int) -> None:
    gate.until(lambda: all(slot_names(gate.cluster.servers[n]) >= set(SLOT_NAMES) - {SLOT_NAMES[n]} for n in nodes),
               "each server has the slots of the others")


def recycle_wal(primary: harness.Server, *standbys: harness.Server) -> None:
    """Advances the WAL by three segments, with checkpoints and restartpoints."""
    for _ in range(3):
        for sql in ("INSERT INTO t VALUES (0)", "SELECT pg_switch_wal()", "CHECKPOINT"):
            primary.run(sql)
        end = primary.one("SELECT pg_current_wal_flush_lsn()")
        for standby in standbys:
            harness.wait_until(lambda s=standby, e=end: s.one(f"SELECT pg_last_wal_replay_lsn() >= '{e}'"), "replay")
            standby.run("CHECKPOINT")


def switch_over(gate: AdminGate, node: int) -> None:
    assert gate.ask("J", node) == PCP_DONE
    wait_for_topology(gate, node, *({0, 1, 2} - {node}))


def test_servers_that_were_down_find_their_wal_on_the_new_primary():
    with cluster_with_slots() as (servers, gate, _):
        wait_for_slot_copies(gate, 1)
        servers[2].stop()
        recycle_wal(servers[0], servers[1])
        servers[0].stop()
        gate.until_primary(1)
        servers[1].run("CHECKPOINT")
        servers[2].start()
        wait_for_topology(gate, 1, 2)
        recycle_wal(servers[1])
        (servers[0].directory / "standby.signal").touch()
        servers[0].start()
        servers[0].set("primary_slot_name", SLOT_NAMES[0])
        stream_from(servers[0], servers[1].port)
        wait_for_topology(gate, 1, 0, 2)


def test_a_standby_that_is_down_outlasts_switchovers_there_and_back():
    with cluster_with_slots() as (servers, gate, _):
        wait_for_slot_copies(gate, 1)
        servers[2].stop()
        for node in (1, 0):
            assert gate.ask("J", node) == PCP_DONE
            wait_for_topology(gate, node, 1 - node)
            recycle_wal(servers[node], servers[1 - node])
        servers[2].start()
        wait_for_topology(gate, 0, 1, 2)


def test_a_demoted_primary_holds_back_neither_wal_nor_xmin():
    with cluster_with_slots() as (servers, gate, _):
        servers[0].run("SELECT pg_create_physical_replication_slot('backup', true)")
        backup = slot_value(servers[0], "backup", "restart_lsn")
        gate.until(lambda: all(slot_value(servers[0], name, "xmin") for name in SLOT_NAMES[1:]),
                   "the standbys send feedback")
        switch_over(gate, 1)
        start = servers[1].one("SELECT pg_current_wal_lsn()")
        recycle_wal(servers[1], servers[0], servers[2])
        gate.until(lambda: all(slot_value(servers[node], name, f"xmin IS NULL AND restart_lsn > '{start}'")
                               for node in (0, 2) for name in set(SLOT_NAMES) - {SLOT_NAMES[node]}),
                   "the copies advance")
        assert slot_value(servers[0], "backup", "restart_lsn") == backup
        gate.reload(synchronize_slots="off")
        gate.until(lambda: slot_names(servers[0]) == {"backup"} and not slot_names(servers[2]),
                   "the copies are dropped")


def test_an_invalid_slot_on_the_candidate_is_replaced():
    for fails in (True, False):
        with cluster_with_slots(SYNC_ANY, synchronize_slots="off") as (servers, gate, _):
            servers[1].set("max_slot_wal_keep_size", "16MB")
            for name in (SLOT_NAMES[0], SLOT_NAMES[2]):
                servers[1].run(f"SELECT pg_create_physical_replication_slot('{name}', true)")
            recycle_wal(*servers)
            assert slot_value(servers[1], SLOT_NAMES[2], "wal_status") == "lost"
            if fails:
                servers[0].stop()
                gate.until(lambda s=servers[1]: slot_value(s, SLOT_NAMES[2], "active AND wal_status <> 'lost'"),
                           "it is used")
                wait_for_topology(gate, 1, 2)
            else:
                switch_over(gate, 1)
            assert 'created replication slot "standby2" on node 1' in gate.log.since()


def test_invalid_slots_are_replaced_when_their_standby_returns():
    with cluster_with_slots() as (servers, gate, _):
        wait_for_slot_copies(gate, 1)
        for server in servers[:2]:
            server.set("max_slot_wal_keep_size", "16MB")
        gate.stop()
        # Node 2 gets all the WAL, as if from an archive, while its slot falls behind.
        servers[2].set("primary_slot_name", "")
        gate.cluster.wait_for_replay()
        harness.wait_until(lambda: not slot_value(servers[0], SLOT_NAMES[2], "active"), "the slot is unused")
        recycle_wal(*servers)
        assert [slot_value(each, SLOT_NAMES[2], "wal_status") for each in servers[:2]] == ["lost"] * 2
        servers[2].set("primary_slot_name", SLOT_NAMES[2])
        gate.restart()
        wait_for_topology(gate, 0, 1, 2)
        gate.until(lambda: all(slot_value(servers[1], name, "wal_status") == "reserved" for name in SLOT_NAMES[::2]),
                   "the copies are replaced")
        servers[2].stop()
        gate.until(lambda: not slot_value(servers[0], SLOT_NAMES[2], "active"), "the slot is unused")
        servers[0].run(f"SELECT pg_drop_replication_slot('{SLOT_NAMES[2]}')")
        gate.until(lambda: SLOT_NAMES[2] not in slot_names(servers[1]), "the copy is dropped with the primary's slot")


def test_a_canceled_switchover_leaves_only_copies_on_the_candidate():
    with cluster_with_slots(SYNC_ANY) as (servers, gate, _):
        wait_for_slot_copies(gate, 1)
        gate.reload(restart_command="exit 3")
        assert "exit code 3" in gate.refusal("J", 1)
        wait_for_topology(gate, 0, 1, 2)
        start = servers[0].one("SELECT pg_current_wal_lsn()")
        recycle_wal(*servers)
        gate.until(lambda: all(slot_value(servers[1], name, f"xmin IS NULL AND restart_lsn > '{start}'")
                               for name in SLOT_NAMES[::2]), "the copies advance")
        assert slot_names(servers[0]) == set(SLOT_NAMES[1:])


def test_a_clean_stop_drops_the_unbounded_copies_that_no_absent_standby_needs():
    with cluster_with_slots() as (servers, gate, _):
        servers[1].set("max_slot_wal_keep_size", "1GB")
        wait_for_slot_copies(gate, 1, 2)
        assert wait_for(gate, "notices", "slot_copies_unbounded")["node"] == 2
        gate.stop()
        assert [slot_names(each) for each in servers] == [{"standby1", "standby2"}, {"pgtorii_node0", "standby2"},
                                                          set()]
        gate.start()
        wait_for_slot_copies(gate, 1, 2)
        servers[1].stop()
        gate.stop()
        assert slot_names(servers[2]) == {"standby1"}
        gate.start()
        servers[2].set("max_slot_wal_keep_size", "1GB")
        wait_until_gone(gate, "notices", "slot_copies_unbounded")


def test_only_the_last_watchdog_node_drops_the_copies():
    with harness.Cluster(1) as cluster:
        stream_through_slot(cluster.standbys[0], cluster.primary)
        with Trio(cluster) as trio:
            trio.wait_for_leader()
            harness.wait_until(lambda: slot_names(cluster.standbys[0]), "the standby has a copy")
            for gate in trio.gates:
                assert slot_names(cluster.standbys[0])
                gate.stop()
            assert not slot_names(cluster.standbys[0])
