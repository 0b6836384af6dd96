"""The workers share one thread until it is busy, and their sessions do not notice a change of thread."""

import contextlib
import re
import threading
from pathlib import Path

import harness
import wire
from gate import Gate

STANDBYS = 0


def prepare(cluster):
    cluster.primary.set("log_statement", "none")


def threads_with_clients(gate: Gate) -> int:
    """Counts the epoll sets that watch a client's socket. Each thread has one."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    clients = {int(row[9]) for row in rows if row[1].endswith(f":{gate.port:04X}") and row[3] == "01"}
    count = 0
    for each in Path(f"/proc/{gate.process.pid}/fdinfo").iterdir():
        with contextlib.suppress(FileNotFoundError):
            watched = {int(inode, 16) for inode in re.findall(r"(?m)^tfd:.* ino:(\w+)", each.read_text())}
            count += bool(watched & clients)
    return count


def flood(client: wire.Wire, is_over: threading.Event) -> None:
    """Sends requests that cost pgtorii more than the client, and no server anything."""
    request, count = wire.query("PGPOOL SHOW port"), 1000
    answer = client.ask(request)
    assert not answer.error
    replies = count * b"".join(wire.message(each.kind.encode(), each.body) for each in answer.messages)
    while not is_over.is_set():
        assert client.send(count * request).read_bytes(len(replies)) == replies


def test_clients_that_connect_while_idle_spread_under_load_and_gather_afterward(cluster):
    with Gate(cluster, weights=(1,), worker_threads=2, placement="by_load") as gate, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(gate.wire()) for _ in range(4)]

        def have_gathered() -> bool:
            assert [each.query("SELECT 1").one for each in clients] == ["1"] * len(clients)
            return threads_with_clients(gate) == 1

        harness.wait_until(have_gathered, "one thread serves all clients")
        is_over = threading.Event()

        def watch() -> None:
            try:
                harness.wait_until(lambda: threads_with_clients(gate) == 2, "two threads serve the clients")
            finally:
                is_over.set()

        harness.run_in_parallel(watch, *(lambda client=each: flood(client, is_over) for each in clients))
        harness.wait_until(have_gathered, "one thread serves all clients again")


def test_sessions_keep_their_state_and_rows_while_workers_change_threads(cluster):
    def work(gate: Gate, number: int) -> None:
        with gate.wire() as client:
            client.query(f"SET work_mem = '{100 + number}kB'")
            client.ask(wire.parse("SELECT $1 || current_setting('work_mem')", "own"), wire.message(b"S"))
            for turn in range(40):
                client.query("BEGIN")
                answer = client.ask(wire.bind(f"{turn} ", statement="own"), wire.execute(), wire.message(b"S"))
                assert answer.one == f"{turn} {100 + number}kB"
                assert client.query("COMMIT").tags == ["COMMIT"]
            # This fills the sockets in both directions.
            text = str(number) * 6_000_000
            assert client.ask(wire.ask("SELECT $1::text", text)).one == text

    for mode in ("session", "transaction"):
        with Gate(cluster, weights=(1,), pool_mode=mode, num_init_children=3, max_pool=1, worker_threads=3,
                  placement="restless") as gate:
            harness.run_in_parallel(*(lambda number=each: work(gate, number) for each in range(6)))
