"""Watchdog nodes that are reloaded one after another keep their leader and the virtual IP."""

import harness
from test_reload import backend, node_ids
from test_watchdog_hosts import WatchdogUnderLoad, make_cluster, prepare  # noqa: F401


def test_backends_and_the_key_change_node_by_node(cluster):
    with WatchdogUnderLoad(cluster) as world:
        leader, trio = world.leader, world.trio
        gates = [leader, *trio.others(leader)]
        since = leader.log.mark()
        for node, server, order, ids in ((1, None, gates, [0, 2]), (1, cluster.servers[1], gates[::-1], [0, 1, 2]),
                                         (2, None, gates[::-1], [0, 1]), (2, cluster.servers[2], gates, [0, 1, 2]),
                                         (2, None, gates, [0, 1])):
            for gate in order:
                gate.reload(**backend(node, server))
                assert node_ids(gate) == ids
                world.writers.wait_for_writes()
            harness.wait_until(lambda: all(each["status"] != "down" for gate in gates for each in gate.nodes()),
                               "all nodes use all backends")

        for gate in gates:
            mark = gate.log.mark()
            gate.reload(wd_authkey="rotated")
            if gate is leader:
                gate.log.wait_for("wd_authkey does not match", mark)
            world.writers.wait_for_writes()

        # A restarted node knows only the new key and the new backends.
        gates[1].stop()
        gates[1].start(waits=False)
        assert trio.wait_for_leader() is leader
        gates[1].wait_for_primary(0)
        world.assert_held_by(leader)
        assert "state changed from [LEADER]" not in leader.log.since(since) and not world.writers.errors
