"""The PCP server: sockets, authentication, commands, and misbehaving clients."""

import contextlib
import errno
import socket
import stat

import harness
import wire
from gate import Gate
from pcp import CONF, PASSWORD, USER, Pcp, digest, packet, packet_of

STANDBYS = 1
FILES = {"pcp.conf": CONF}
CLIENTS_MAX = 50


def admin_client(gate: Gate) -> Pcp:
    return Pcp(gate.pcp_port).log_in()


def error_reply(message: str, detail: str | None = None, severity: str = "ERROR") -> tuple[str, list[str]]:
    return "E", ["S" + severity, "CXX000", "M" + message, *(["D" + detail] if detail else []), ""]


def fatal_reply(message: str, detail: str) -> tuple[str, list[str]]:
    return error_reply(message, detail, "FATAL")


def assert_serves(gate: Gate) -> None:
    """Checks that both SQL and PCP still work."""
    assert gate.one("SELECT 1") == 1
    with admin_client(gate) as client:
        assert client.ask("L") == ("l", ["CommandComplete", "2"])


def test_pcp_listens_on_all_configured_sockets_and_removes_them_at_exit(cluster):
    directories = [harness.make_directory() for _ in range(2)]
    port = harness.hold_port()
    with Gate(cluster, files=FILES, pcp_port=port, pcp_listen_addresses="localhost",
              pcp_socket_dir=",".join(map(str, directories))) as gate:
        paths = [each / f".s.PGSQL.{port}" for each in directories]
        for path in paths:
            assert stat.S_IMODE(path.stat().st_mode) == 0o777
        families = {each[0]: each[4][0] for each in socket.getaddrinfo("localhost", port)}
        for client in (*map(Pcp, paths), *(Pcp(port, host) for host in families.values())):
            with client:
                assert client.log_in().ask("L") == ("l", ["CommandComplete", "2"])
        gate.stop()
        assert not any(path.exists() for path in paths)


def test_a_port_that_is_taken_is_a_warning(cluster):
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with Gate(cluster, files=FILES, pcp_port=port, pcp_listen_addresses="127.0.0.1") as gate:
            gate.log.wait_for('WARNING:  PCP: could not bind IPv4 address "127.0.0.1"')
            assert gate.one("SELECT 1") == 1
            with Pcp(gate.directory / f".s.PGSQL.{port}") as client:
                client.log_in()


def test_only_users_in_pcp_conf_can_log_in(cluster):
    with Gate(cluster, files=FILES) as gate:
        wrong = "username and/or password does not match"
        for user, password in ((USER, "other"), ("nobody", PASSWORD), (USER, ""), ("", "")):
            with Pcp(gate.pcp_port) as client:
                assert client.prove(user, password) == fatal_reply(f'authentication failed for user "{user}"', wrong)
                assert client.read() == ("", [])
        with Pcp(gate.pcp_port) as client:
            assert client.ask("L") == fatal_reply("authentication failed for new PCP connection",
                                                  "connection not authorized")
            assert client.read() == ("", [])
        # Changes to the file apply without a reload.
        gate.write_files({"pcp.conf": f"{USER}:{digest('new')}\nann:{digest('a')}\nann:{digest('b')}\n"})
        with Pcp(gate.pcp_port) as client:
            assert client.prove(USER, PASSWORD)[0] == "E"
        for user, password in ((USER, "new"), ("ann", "a"), ("ann", "b")):
            with Pcp(gate.pcp_port) as client:
                client.log_in(user, password)
        conf = gate.directory / "pcp.conf"
        conf.unlink()
        with Pcp(gate.pcp_port) as client:
            assert client.prove(USER, "new") == fatal_reply(
                "failed to authenticate PCP user", f"could not open {conf}. reason: No such file or directory")


def test_proc_info_shows_the_running_statement(cluster):
    """The format is that of Pgpool-II's pcp_proc_info."""
    with Gate(cluster, files=FILES, num_init_children=2, max_pool=1) as gate, gate.wire() as busy, \
            admin_client(gate) as client:
        busy.send(wire.query("SELECT pg_sleep(600) FROM pg_class"))

        def rows_with_statement() -> list[list[str]]:
            letter, (tag, count) = client.ask("P", str(busy.pid))
            assert (letter, tag) == ("p", "ArraySize")
            rows = [client.read()[1][1:] for _ in range(int(count))]
            assert client.read() == ("p", ["CommandComplete"])
            return [row for row in rows if row[20]]
        (row,) = harness.wait_until(rows_with_statement, "the statement runs")
        assert row[0] == str(busy.pid) and row[5:7] == ["postgres", "postgres"]
        assert row[15:17] == ["1", "Execute command"]
        assert row[18:] == ["127.0.0.1", str(busy.socket.getsockname()[1]), "SELECT pg_sleep(600) FROM pg_class"]
        assert client.ask("N") == ("n", ["CommandComplete", "1", str(busy.pid)])
        assert client.ask("P", "1") == error_reply("informing process info failed", "invalid process ID : 1")


def test_log_rotation_opens_a_new_file(cluster):
    with Gate(cluster, files=FILES) as gate, admin_client(gate) as client:
        assert client.send(packet_of("V", b"l")).read() == error_reply(
            "process log rotation request failed", "logging_collector is disabled")
    directory = harness.make_directory()
    log = directory / "pgtorii.log"
    with Gate(cluster, files=FILES, logging_collector="on", log_directory=directory, log_filename=log.name,
              log_statement="on") as gate, admin_client(gate) as client:
        for number in range(2):
            gate.one(f"SELECT {number}")
            assert f"statement: SELECT {number}" in log.read_text()
            log.rename(directory / f"old{number}")
            assert client.send(packet_of("V", b"l")).read() == ("v", ["CommandComplete"])
            assert log.exists()


def test_reload_and_stop(cluster):
    for mode in "sfi":
        with Gate(cluster, files=FILES) as gate, admin_client(gate) as client:
            gate.write_conf(client_idle_limit=77)
            assert client.send(packet_of("Z", b"l")).read() == ("z", ["CommandComplete"])
            assert gate.one("PGPOOL SHOW client_idle_limit") == "77s"
            bad = client.send(packet_of("T", b"q")).read()
            assert bad == error_reply("PCP: error while processing shutdown request", 'invalid shutdown mode "q"')
            idle = gate.wire()
            assert client.send(packet_of("T", mode.encode())).read() == ("t", ["CommandComplete"])
            if mode == "s":
                # A smart shutdown waits for clients. The administrator can still request a fast one.
                gate.log.wait_for("asks to stop")
                assert idle.query("SELECT 1").one == "1"
                assert client.send(packet_of("T", b"f")).read() == ("t", ["CommandComplete"])
            assert harness.wait_for_end(gate.process) == 0


PCP_DONE = ["CommandComplete"]
PORT_QUERY = "SELECT inet_server_port()"


def test_a_server_is_detached_and_attached(cluster):
    primary, standby = (str(each.port) for each in cluster.servers)
    with Gate(cluster, files=FILES) as gate, admin_client(gate) as pcp, gate.wire() as client:
        assert client.query(PORT_QUERY).one == standby
        assert pcp.ask("D", "1") == ("d", PCP_DONE)
        assert client.query(PORT_QUERY).one == primary
        assert pcp.ask("I", "1")[1] == ["ArraySize", "1"] and pcp.read()[1][3] == "3" and pcp.read()[1] == PCP_DONE
        assert pcp.ask("C", "1") == ("c", PCP_DONE)
        harness.wait_until(lambda: gate.one(PORT_QUERY) == int(standby), "the standby gets reads again")
        for letter in "CDd":
            assert pcp.ask(letter, "2")[0] == "E"
        assert pcp.ask("H", "1")[1][:5] == ["CommandComplete", "1", "127.0.0.1", standby, "up"]


def test_a_graceful_detach_interrupts_no_transaction(cluster):
    primary, standby = (str(each.port) for each in cluster.servers)
    with Gate(cluster, files=FILES, recovery_timeout=2) as gate, admin_client(gate) as pcp, \
            gate.wire() as busy, gate.wire() as idle:
        assert idle.query(PORT_QUERY).one == busy.query(PORT_QUERY).one == standby
        busy.query("BEGIN")
        assert busy.query(PORT_QUERY).one == standby
        assert pcp.ask("d", "1") == error_reply("node 1 was not detached",
                                                "Sessions still have connections to it after recovery_timeout.")
        harness.wait_until(lambda: gate.one(PORT_QUERY) == int(standby), "the standby still gets reads")
        pcp.send(packet("d", "1"))
        harness.wait_until(lambda: idle.query(PORT_QUERY).one == primary, "the idle session leaves the standby")
        assert busy.query(PORT_QUERY).one == standby
        busy.query("COMMIT")
        assert pcp.read() == ("d", PCP_DONE)
        assert busy.query(PORT_QUERY).one == primary
        pcp.ask("C", "1")


# Clients that behave badly -------------------------------------------------------------------------------------------

def test_an_invalid_packet_ends_the_connection(cluster):
    with Gate(cluster, files=FILES) as gate:
        for bytes_ in (b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", b"M\0\0\0\0",
                       b"M\xff\xff\xff\xff", b"R\x7f\xff\xff\xff" + b"x" * 10000, wire.start_up(user="x")):
            with Pcp(gate.pcp_port) as client, contextlib.suppress(ConnectionResetError):
                letter, texts = client.send(bytes_).read()
                assert (letter, texts[2]) == ("E", "Minvalid PCP packet"), (bytes_, letter, texts)
                assert client.read() == ("", [])
        with admin_client(gate) as client:
            assert client.ask("Q", "SELECT 1") == fatal_reply("PCP processing request", 'unknown PCP packet type "Q"')
        assert_serves(gate)


def test_an_incomplete_request_blocks_no_other_client(cluster):
    with Gate(cluster, files=FILES, authentication_timeout=2) as gate:
        incomplete = [Pcp(gate.pcp_port).send(part) for part in (b"", b"M", b"M\0\0\0", packet("R", USER)[:-2])]
        waiting = admin_client(gate).send(packet("I", "1")[:-1])
        assert_serves(gate)
        for client in incomplete:
            assert client.read() == ("", []), "a client that does not log in in time is disconnected"
        # The timeout does not apply to an authenticated client.
        assert waiting.send(b"\0").read() == ("i", ["ArraySize", "1"])


def test_a_flood_leaves_room_for_the_administrator(cluster):
    with Gate(cluster, files=FILES) as gate, admin_client(gate) as early:
        assert_serves(gate)
        before = gate.fds()
        flood = []
        for _ in range(20 * CLIENTS_MAX):
            with contextlib.suppress(OSError):
                flood.append(Pcp(gate.pcp_port))
        assert_serves(gate)
        harness.wait_until(lambda: gate.fds() <= before + CLIENTS_MAX, "the excess connections are closed")
        assert early.ask("L") == ("l", ["CommandComplete", "2"])
        for client in flood:
            client.close()
        harness.wait_until(lambda: gate.fds() <= before, "all their sockets are closed")


def test_idle_admin_clients_are_evicted_for_new_ones(cluster):
    with Gate(cluster, files=FILES) as gate:
        idle = [admin_client(gate) for _ in range(CLIENTS_MAX)]
        idle[0].ask("L")
        with admin_client(gate):
            assert idle[1].read() == ("", []), "the client that was idle longest is disconnected"
            assert idle[0].ask("L")[0] == idle[-1].ask("L")[0] == "l"


def test_a_client_that_never_reads_blocks_no_other_and_uses_bounded_memory(cluster):
    with Gate(cluster, files=FILES, num_init_children=200, max_pool=4) as gate:
        busy = [admin_client(gate) for _ in range(5)]
        for client in busy:
            client.socket.setblocking(False)
            requests = packet("P", "0") * 1000
            with contextlib.suppress(BlockingIOError):
                while True:
                    requests = requests[client.socket.send(requests):] or packet("P", "0") * 1000
        assert_serves(gate)
        memory = gate.rss()
        harness.wait_until(lambda: gate.one("SELECT 1") == 1, "others are served")
        assert gate.sanitizer or gate.rss() < memory + 2 ** 24  # a sanitizer keeps memory for itself
        for client in busy:
            client.close()
        assert_serves(gate)


def test_unauthenticated_clients_cannot_starve_others(cluster):
    """Requests for a salt need no login, so a flood of them must not block other clients."""
    with Gate(cluster, files=FILES) as gate:
        flooders = [Pcp(gate.pcp_port) for _ in range(3)]

        def request_salts(client: Pcp) -> None:
            for _ in range(300):
                client.send(packet("M") * 100)
                client.socket.recv(10000)

        def check_service() -> None:
            for _ in range(20):
                assert_serves(gate)
        harness.run_in_parallel(check_service, *(lambda client=client: request_salts(client) for client in flooders))


def test_pgtorii_stops_while_pcp_clients_are_connected(cluster):
    with Gate(cluster, files=FILES) as gate:
        clients = [admin_client(gate).send(packet("P", "0"), packet("I", "-1")[:3]) for _ in range(10)]
        clients += [Pcp(gate.pcp_port) for _ in range(10)]
        gate.stop()
        for client in clients:
            try:
                while client.read()[0]:
                    pass
            except OSError as broken:
                assert broken.errno == errno.ECONNRESET
