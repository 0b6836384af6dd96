"""Notifications to a service manager, and the listening sockets that it holds while pgtorii restarts."""

import os
import socket
import threading

import harness
from gate import Gate


def test_the_service_manager_is_notified_of_readiness_and_shutdown():
    with harness.Cluster(0) as cluster, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.settimeout(harness.WAIT_LIMIT)
        path = harness.make_directory() / "notify"
        manager.bind(str(path))
        path.chmod(0o777)
        with Gate(cluster, environment={"NOTIFY_SOCKET": str(path)}) as gate:
            assert manager.recv(100) == b"READY=1"
            assert gate.one("SELECT 1") == 1
        assert manager.recv(100) == b"STOPPING=1"


def test_a_service_manager_with_a_watchdog_gets_keep_alive_messages():
    with harness.Cluster(0) as cluster, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.settimeout(harness.WAIT_LIMIT)
        path = harness.make_directory() / "notify"
        manager.bind(str(path))
        path.chmod(0o777)
        with Gate(cluster, environment={"NOTIFY_SOCKET": str(path), "WATCHDOG_USEC": "1000000"}):
            assert [manager.recv(100) for _ in range(4)].count(b"WATCHDOG=1") >= 3


def test_a_restart_refuses_no_client():
    with harness.Cluster(0) as cluster, socket.create_server(("127.0.0.1", harness.hold_port())) as listener:
        port = listener.getsockname()[1]
        with Gate(cluster, port=port, listen_addresses="nowhere.invalid", given=listener) as gate:
            assert gate.one("SELECT 1", port=port) == 1
            gate.stop()
            results = []
            early = threading.Thread(target=lambda: results.append(gate.one("SELECT 2", port=port)))
            early.start()
            harness.wait_until(lambda: _has_client(port), "a client waits")
            gate.start()
            early.join()
            assert results == [2]


def _has_client(port: int) -> bool:
    """Returns whether a connection to this port is established, even if it has not been accepted yet."""
    with open("/proc/net/tcp", encoding="ascii") as table:
        rows = [line.split() for line in table][1:]
    return any(row[1].endswith(f":{port:04X}") and row[3] == "01" for row in rows)


def test_sockets_for_another_process_are_left_alone():
    with harness.Cluster(0) as cluster:
        with Gate(cluster, environment={"LISTEN_PID": str(os.getpid()), "LISTEN_FDS": "1"}) as gate:
            assert gate.one("SELECT 1") == 1
