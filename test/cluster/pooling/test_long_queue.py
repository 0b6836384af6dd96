"""The cost of a waiting client does not depend on the length of the queue."""

import resource
from pathlib import Path

import harness
import wire
from gate import Gate

STANDBYS = 0
WAITER_COUNT = 14_000


def cpu_nanoseconds(gate) -> int:
    return sum(int(each.read_text().split()[0]) for each in Path(f"/proc/{gate.process.pid}/task").glob("*/schedstat"))


def cost_of_a_waiter(gate, count: int) -> float:
    """Returns pgtorii's CPU nanoseconds per client that waits for the pool. Half disconnect, and half time out."""
    clients = [gate.wire() for _ in range(count)]
    before = cpu_nanoseconds(gate)
    for each in clients:
        each.send(wire.query("SELECT 1"))
    assert all(each.read().kind == "N" for each in clients)
    for each in clients[::2]:
        each.abort()
    for each in clients[1::2]:
        assert each.answer().error["C"] == "53300"
        each.abort()
    return (cpu_nanoseconds(gate) - before) / count


def test_ten_times_the_waiters_cost_ten_times_the_cpu_time(cluster):
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if hard_limit < 20_000:
        raise harness.Skip("the limit on open files is below 20,000")
    with Gate(cluster, pool_mode="transaction", num_init_children=1, query_wait_timeout=6) as gate, \
            gate.wire() as holder:
        holder.query("BEGIN; SELECT 1")
        few, many = cost_of_a_waiter(gate, WAITER_COUNT // 10), cost_of_a_waiter(gate, WAITER_COUNT)
        print(f"CPU time for each waiter: {few / 1000:.0f} and {many / 1000:.0f} microseconds")
        assert many < 3 * few
