"""Subscriptions with failover slots outlast changes of the primary (PostgreSQL 17 and later)."""

import contextlib
import subprocess

import harness
from breakages import check_report
from scenario import AdminGate, kill, prepared, row_count, stream_from
from test_demotion import slot_names, wait_for_topology
from test_forecasts import status
from test_slots import SLOT_NAMES, slot_value, switch_over, cluster_with_slots


@contextlib.contextmanager
def logical_subscriber(servers: list[harness.Server]):
    """Yields a server that subscribes to the table t of whichever server is the primary."""
    servers[0].run("CREATE PUBLICATION p FOR TABLE t")
    ports = ",".join(str(each.port) for each in servers)
    with prepared(harness.Cluster(0)) as other:
        other.primary.run(f"CREATE SUBSCRIPTION cdc CONNECTION 'host=127.0.0.1,127.0.0.1,127.0.0.1 port={ports} "
                          "user=postgres target_session_attrs=primary' PUBLICATION p "
                          "WITH (failover, copy_data = false)")
        yield other.primary


def write_and_wait_for_subscriber(gate: AdminGate, subscriber: harness.Server) -> None:
    gate.write()
    count = row_count(gate.cluster.servers[gate.primary()])
    gate.until(lambda: row_count(subscriber) == count, "the subscriber has every row")


def synchronize_failover_slot(gate: AdminGate, standby: harness.Server) -> None:
    primary = gate.cluster.servers[gate.primary()]
    standby.set("sync_replication_slots", "on")

    def is_synchronized():
        primary.run("SELECT txid_current(), pg_log_standby_snapshot()")
        standby.run("SELECT pg_reload_conf()")  # ends the slot sync worker's pause of up to 30 s
        return slot_value(standby, "cdc", "synced AND NOT temporary")
    gate.until(is_synchronized, "the slot is synchronized")


def wait_for_standby_slots_setting(gate: AdminGate, node: int, names: str) -> None:
    gate.until(lambda: gate.cluster.servers[node].one("SHOW synchronized_standby_slots") == names,
               f"synchronized_standby_slots is {names} on node {node}")


def test_a_subscription_outlasts_switchovers_there_and_back():
    with cluster_with_slots(is_logical=True) as (servers, gate, _), logical_subscriber(servers) as subscriber:
        servers[0].run("SELECT pg_create_logical_replication_slot('only_here', 'pgoutput')")
        for server in servers:
            server.set("synchronized_standby_slots", "standby1,standby2")
        assert "would lose the logical failover slots cdc" in gate.refusal("J", 1)
        for node, names in ((1, "standby2,pgtorii_node0"), (0, "standby1,standby2")):
            synchronize_failover_slot(gate, servers[node])
            switch_over(gate, node)
            wait_for_standby_slots_setting(gate, node, names)
            write_and_wait_for_subscriber(gate, subscriber)
        wait_for_standby_slots_setting(gate, 1, "standby1,standby2")
        assert "only_here" in slot_names(servers[0])


def test_the_remedy_for_an_unsynchronized_failover_slot_names_what_is_missing():
    with cluster_with_slots(is_logical=True) as (servers, gate, _), logical_subscriber(servers):
        standby = servers[1]
        standby.set("sync_replication_slots", "on")
        standby.set("primary_slot_name", "")

        def hint() -> str:
            return next((each["hint"] for each in status(gate)["notices"]
                         if (each["code"], each["node"]) == ("failover_slots_at_risk", 1)), "")
        gate.until(lambda: "primary_slot_name" in hint() and "sync_replication_slots" not in hint(), "status warns")
        assert hint() in check_report(gate)
        rehearsed = subprocess.run([gate.program, "switchover", "--dry-run", "-f", gate.conf, "1"], text=True,
                                   capture_output=True, check=False)
        assert rehearsed.returncode != 0 and "logical failover slots" in rehearsed.stdout + rehearsed.stderr, rehearsed
        standby.set("primary_slot_name", SLOT_NAMES[1])
        synchronize_failover_slot(gate, standby)
        gate.until(lambda: not hint(), "the notice is gone")


def test_a_switchover_that_is_canceled_after_the_demotion_keeps_the_failover_slot():
    with cluster_with_slots(is_logical=True) as (servers, gate, restarts), logical_subscriber(servers) as subscriber:
        servers[0].set("synchronized_standby_slots", "standby1")
        synchronize_failover_slot(gate, servers[1])
        servers[0].set("synchronized_standby_slots", "standby2")
        restarts.while_stopped = lambda: kill(servers[1])
        assert "node 1 is no longer available" in gate.refusal("J", 1)
        wait_for_topology(gate, 0, 2)
        write_and_wait_for_subscriber(gate, subscriber)


def test_subscribers_do_not_wait_for_the_slot_of_the_new_primary_or_of_the_failed_one():
    with cluster_with_slots(is_logical=True) as (servers, gate, _), logical_subscriber(servers) as subscriber:
        servers[0].set("synchronized_standby_slots", "standby1,standby2")
        with (servers[1].directory / "postgresql.conf").open("a") as file:
            file.write(f"synchronized_standby_slots = '{', '.join(SLOT_NAMES)}'\n")
        servers[1].run("SELECT pg_reload_conf()")
        synchronize_failover_slot(gate, servers[1])
        servers[0].stop()
        wait_for_topology(gate, 1, 2)
        write_and_wait_for_subscriber(gate, subscriber)
        gate.until(lambda: any(each["kind"] == "slot" for each in gate.events()), "the change is reported")
        (servers[0].directory / "standby.signal").touch()
        servers[0].start()
        servers[0].set("primary_slot_name", SLOT_NAMES[0])
        stream_from(servers[0], servers[1].port)
        wait_for_standby_slots_setting(gate, 1, "pgtorii_node0,standby2")
        synchronize_failover_slot(gate, servers[2])
        switch_over(gate, 2)
        gate.until(lambda: "standby_slots" not in (servers[1].directory / "postgresql.auto.conf").read_text(),
                   "postgresql.conf applies again")
