"""A cancel request finds its session at another instance."""

import contextlib
import select
import signal
import socket
import struct
import subprocess

import harness
import pcp
import wire
from certificates import Authority
from gate import NEVER, Gate
from mounts import mounted
from test_load_balancers import STARTUP, make_tls, result_counts, v1_header
from test_watchdog import NODE_COUNT, Trio
from web import Web

STANDBYS = 1
NO_TIMEOUT = {"limits": {"peer_cancel": NEVER}}
USER = {"user": "postgres", "database": "postgres"}
UNKNOWN_CANCEL = wire.cancel_request(5_000_001, b"junk")


def prepare(cluster):
    cluster.run("CREATE TABLE t (i int)")


@contextlib.contextmanager
def two_peers(cluster, *more_peers: int, **settings):
    """Yields two pgtorii instances that list each other in peer_hosts."""
    ports = [harness.hold_port() for _ in range(2)]
    settings = {**NO_TIMEOUT, "peer_hosts": ", ".join(f"127.0.0.1:{each}" for each in (*more_peers, *ports)),
                **settings}
    with Gate(cluster, port=ports[0], **settings) as owner, Gate(cluster, port=ports[1], **settings) as other:
        yield owner, other


@contextlib.contextmanager
def blocked_insert(cluster, client: wire.Wire, is_canceled: bool = True):
    """The client's INSERT waits for a lock during the block."""
    with cluster.primary.session() as holder:
        holder.run("BEGIN; LOCK t IN SHARE MODE")
        client.send(wire.query("INSERT INTO t SELECT 1 FROM pg_sleep(0.2)"))
        cluster.primary.wait_for_backends("wait_event_type = 'Lock'")
        yield
        if not is_canceled:
            holder.run("COMMIT")
        answer = client.answer()
        assert answer.error["C"] == "57014" if is_canceled else answer.tags == ["INSERT 0 1"]


def cancel_request_for(client: wire.Wire) -> bytes:
    return wire.cancel_request(client.pid, client.secret)


def cancel(cluster, client: wire.Wire, through: wire.Wire) -> None:
    """Checks that a cancel request sent on the connection `through` cancels a statement of `client`."""
    with blocked_insert(cluster, client), through:
        assert through.send(cancel_request_for(client)).read_to_end() == b""


def test_only_the_right_key_cancels_at_a_full_instance(cluster):
    tls, context = make_tls()
    with two_peers(cluster, **tls, max_client_connections=2) as (owner, other):
        clients = [owner.wire(), owner.wire(version=wire.PROTOCOL_3_0 + 2)]
        assert [len(each.secret) for each in clients] == [4, 32]
        assert wire.Wire(owner.port).ask(STARTUP).error["C"] == "53300"
        for client in clients:
            cancel(cluster, client, wire.Wire(other.port))
            cancel(cluster, client, wire.Wire(other.port).encrypt(context))
        with blocked_insert(cluster, client):
            wire.Wire(other.port).send(cancel_request_for(client)).abort()
        assert "invalid cancel key" not in other.log.since()
        with blocked_insert(cluster, client, is_canceled=False), other.wire() as neighbor:
            for secret in (neighbor.secret, client.secret[:4], client.secret + bytes(224)):
                assert wire.Wire(other.port).send(wire.cancel_request(client.pid, secret)).read_to_end() == b""
        harness.wait_until(lambda: other.log.since().count("invalid cancel key") == 3, "each miss is logged")
        assert "invalid cancel key" not in owner.log.since()
        assert result_counts(other, "cancel_requests") == {"forwarded": 5, "unknown": 3}
        assert result_counts(owner, "cancel_requests") == {}

        owner.stop()
        owner.write_conf(ssl="off")
        owner.start()
        client = owner.wire()
        with blocked_insert(cluster, client, is_canceled=False):
            wire.Wire(other.port).encrypt(context).send(cancel_request_for(client)).read_to_end()
        other.log.wait_for(f"could not forward cancel request\n.*port={owner.port}: .*(SSL|TLS)")


def test_a_forwarded_request_acts_once_and_goes_no_further(cluster):
    with two_peers(cluster) as (owner, other), owner.wire() as client:
        packet = struct.pack("!IHHII", 20, 1234, 7000, 1, client.pid) + client.secret
        with blocked_insert(cluster, client):
            assert wire.Wire(other.port).send(packet).read_to_end() == b"N"
            assert wire.Wire(owner.port).send(packet).read_to_end() == b"Y"
        with blocked_insert(cluster, client, is_canceled=False):
            assert wire.Wire(owner.port).send(packet).read_to_end() == b"Y"
            for size in (8, 12, 19):
                assert wire.Wire(owner.port).send(struct.pack("!I", size), packet[4:size]).read_to_end() == b""


def test_the_connection_closes_when_the_owner_has_the_request(cluster):
    with two_peers(cluster) as (owner, other), owner.wire() as client:
        with blocked_insert(cluster, client):
            with harness.stalled(owner.process.pid):
                harness.wait_until(lambda: harness.state_of(owner.process.pid) == "T", "the owner is stopped")
                request = wire.Wire(other.port).send(cancel_request_for(client))
                assert not select.select([request.socket], [], [], 0.3)[0]
            assert request.read_to_end() == b""
        for _ in range(50):
            wire.Wire(other.port).send(cancel_request_for(client)).read_to_end()
            assert client.query("SELECT 1 FROM pg_sleep(0.002)").one == "1"


def test_a_request_that_has_timed_out_cancels_nothing_later(cluster):
    with two_peers(cluster, limits={"peer_cancel": 200}) as (owner, other), owner.wire() as client, \
            blocked_insert(cluster, client, is_canceled=False), harness.stalled(owner.process.pid):
        harness.wait_until(lambda: harness.state_of(owner.process.pid) == "T", "the owner is stopped")
        assert wire.Wire(other.port).send(cancel_request_for(client)).read_to_end() == b""
        other.log.wait_for("could not forward cancel request\n.*timed out")
        assert result_counts(other, "cancel_requests") == {"failed": 1}


def test_neither_hung_peers_nor_another_clients_invalid_keys_delay_a_request(cluster):
    with socket.create_server(("127.0.0.1", 0)) as hung, \
            two_peers(cluster, hung.getsockname()[1], harness.hold_port(),
                      proxy_protocol_networks="127.0.0.1") as (owner, other):
        client = wire.Wire(owner.port).send(v1_header("192.0.2.1")).log_in(**USER)
        junk = []
        while "throttled" not in result_counts(other, "cancel_requests"):
            assert len(junk) < 800
            junk += [wire.Wire(other.port).send(v1_header("192.0.2.66"), UNKNOWN_CANCEL) for _ in range(100)]
        for _ in range(6):
            cancel(cluster, client, wire.Wire(other.port).send(v1_header("192.0.2.1")))
        connections = []
        while select.select([hung], [], [], 0)[0]:
            connections.append(hung.accept())
        assert len(connections) == 4


def test_many_requests_at_once_all_arrive(cluster):
    tls, context = make_tls()
    with two_peers(cluster, **tls) as (owner, other), owner.wire() as client:
        for _ in range(3):  # 300 requests would be throttled if their keys were invalid
            requests = [wire.Wire(other.port) for _ in range(100)]
            for each in requests[::10]:
                each.encrypt(context)
            for each in requests:
                each.send(cancel_request_for(client))
            other.reload()
            assert not any(each.read_to_end() for each in requests)
        assert result_counts(other, "cancel_requests") == {"forwarded": 300}


def test_a_stopping_instance_gets_requests_until_its_last_client_leaves(cluster):
    for stop_signal in (signal.SIGINT, signal.SIGTERM):
        with two_peers(cluster, shutdown_timeout=600) as (owner, other), owner.wire() as client:
            client.query("BEGIN; SAVEPOINT s")
            owner.process.send_signal(stop_signal)
            harness.wait_until(lambda: b"C57P03" in wire.Wire(owner.port).send(STARTUP, wire.TERMINATE).read_to_end(),
                               "logins are refused")
            for gate in (other, owner):
                cancel(cluster, client, wire.Wire(gate.port))
                client.query("ROLLBACK TO s")
            client.close()
            assert harness.wait_for_end(owner.process) == 0


def test_a_new_address_is_found_and_outlasts_a_failed_lookup(cluster):
    directory, port = harness.make_directory(), harness.hold_port()
    hosts, sources = directory / "hosts", directory / "nsswitch.conf"
    known = "127.0.0.1 localhost\n127.0.0.1 pods.test\n127.0.0.3 pods.test\n"
    hosts.write_text(known)
    sources.write_text("hosts: files\n")
    with mounted("/etc/hosts", "--bind", hosts), mounted("/etc/nsswitch.conf", "--bind", sources), \
            socket.create_server(("127.0.0.3", port)) as replaced, \
            Gate(cluster, port=port, **NO_TIMEOUT, files={"pcp.conf": pcp.CONF}) as other:
        other.reload(peer_hosts="pods.test")
        with Gate(cluster, port=port, listen_addresses="127.0.0.2") as owner:
            client = wire.Wire(owner.port, "127.0.0.2").log_in(**USER)
            hosts.write_text(known + "127.0.0.2 pods.test\n")
            cancel(cluster, client, wire.Wire(port))
            replaced.close()
            hosts.write_text("127.0.0.1 localhost\n")
            wire.Wire(port).send(UNKNOWN_CANCEL).read_to_end()
            assert "peer_unresolved" in Web(other).get("/api/problems").text
            cancel(cluster, client, wire.Wire(port))
        checked = subprocess.run([other.program, "check", "-f", other.conf, *other.arguments], text=True,
                                 capture_output=True, timeout=harness.WAIT_LIMIT)
        assert 'could not resolve "pods.test" in peer_hosts' in checked.stdout + checked.stderr
        other.reload(peer_hosts="")
        assert "peer_unresolved" not in Web(other).get("/api/problems").text


def test_check_warns_of_wrong_ports_and_of_trusting_every_address(cluster):
    closed, rest = harness.hold_port(), harness.hold_port()
    with Gate(cluster, rest_port=rest, files={"pcp.conf": pcp.CONF}) as gate:
        gate.reload(peer_hosts=",".join(f"127.0.0.1:{each}" for each in (closed, rest, gate.port)),
                    proxy_protocol_networks="0.0.0.0/0")
        report = subprocess.run([gate.program, "check", "-f", gate.conf, *gate.arguments], text=True,
                                capture_output=True, timeout=harness.WAIT_LIMIT).stdout
        assert f"port {closed}: could not connect" in report and f"port {rest}: it does not respond" in report
        assert report.count("cannot be forwarded") == 2 and "any host can claim" in report


def test_sql_functions_signal_nothing_for_an_id_of_another_instance(cluster):
    with two_peers(cluster) as (owner, other), owner.wire() as client, other.wire() as caller:
        client.query("BEGIN READ ONLY")
        assert client.query("SELECT pg_backend_pid()").one == str(client.pid)
        client.query("COMMIT")
        with blocked_insert(cluster, client, is_canceled=False):
            for function in ("pg_cancel_backend", "pg_terminate_backend"):
                assert caller.query(f"SELECT {function}({client.pid})").one == "f"


def watchdog_nodes(cluster, **settings) -> Trio:
    ports = {f"pgpool_port{number}": harness.hold_port() for number in range(NODE_COUNT)}
    return Trio(cluster, own=tuple({**ports, "port": each} for each in ports.values()), **settings)


def test_watchdog_nodes_forward_cancel_requests_without_peer_hosts(cluster):
    tls, context = make_tls()
    with watchdog_nodes(cluster, **tls, **NO_TIMEOUT) as trio:
        leader = trio.wait_for_leader()
        owner, other = trio.others(leader)
        with owner.wire(version=wire.PROTOCOL_3_0 + 2) as client:
            for gate in (leader, other):
                cancel(cluster, client, wire.Wire(gate.port))
                cancel(cluster, client, wire.Wire(gate.port).encrypt(context))
            wire.Wire(other.port).send(UNKNOWN_CANCEL).read_to_end()
            assert result_counts(other, "cancel_requests") == {"forwarded": 2, "unknown": 1}
            owner.process.send_signal(signal.SIGTERM)
            harness.wait_until(lambda: not (owner.directory / f".s.PGSQL.{owner.port}").exists(), "it does not listen")
            cancel(cluster, client, wire.Wire(other.port))
        assert harness.wait_for_end(owner.process) == 0


def test_encrypted_requests_use_the_watchdog_with_wd_ssl(cluster):
    """The nodes do not know each other's client ports."""
    authority, (_, context) = Authority(), make_tls()
    own = authority.issue("localhost", "IP:127.0.0.1", "DNS:localhost")
    context.load_verify_locations(authority.root)
    closed = {f"pgpool_port{number}": harness.hold_port() for number in range(NODE_COUNT)}
    with Trio(cluster, own=(closed,) * NODE_COUNT, ssl="on", wd_ssl="on", ssl_cert=own.certificate, ssl_key=own.key,
              ssl_ca_cert=authority.root, **NO_TIMEOUT) as trio:
        other = trio.wait_for_leader()
        with trio.others(other)[0].wire() as client:
            cancel(cluster, client, wire.Wire(other.port).encrypt(context))
        assert result_counts(other, "cancel_requests") == {"forwarded": 1}


def test_a_late_request_through_the_watchdog_cancels_nothing(cluster):
    with watchdog_nodes(cluster, limits={"peer_cancel": 100}) as trio:
        other = trio.wait_for_leader()
        owner = trio.others(other)[0]
        with owner.wire() as client, blocked_insert(cluster, client, is_canceled=False), \
                harness.stalled(owner.process.pid):
            harness.wait_until(lambda: harness.state_of(owner.process.pid) == "T", "the owner is stopped")
            assert wire.Wire(other.port).send(cancel_request_for(client)).read_to_end() == b""


def test_the_life_check_sends_a_proxy_header_where_one_is_required(cluster):
    with watchdog_nodes(cluster, wd_lifecheck_method="query", wd_lifecheck_user="postgres", wd_interval=1,
                        wd_lifecheck_query="SELECT 4711", log_statement="on") as trio:
        gate = trio.wait_for_leader()
        for networks in ("127.0.0.0/8", ""):
            gate.reload(proxy_protocol_networks=networks)
            mark = gate.log.mark()
            harness.wait_until(lambda: gate.log.since(mark).count("SELECT 4711") >= 5, "the checks succeed")
        counted = result_counts(gate, "proxy_headers")
        assert counted["missing"] < counted["local"] and counted["unexpected"] <= NODE_COUNT


def test_peers_that_fail_over_independently_cause_a_warning(cluster):
    with Gate(cluster) as gate:
        def warns(**settings) -> bool:
            gate.write_conf(**{"peer_hosts": "127.0.0.1", "auto_promote": "off", "failover_command": "",
                               "synchronous_mode": "off", "cluster_manager": "builtin", **settings})
            checked = subprocess.run([gate.program, "--check-config", "-f", gate.conf], capture_output=True, text=True)
            return "do not coordinate failovers" in checked.stdout + checked.stderr
        assert warns(auto_promote="on") and warns(failover_command="true") and warns(synchronous_mode="on")
        assert not warns()
        assert not warns(auto_promote="on", peer_hosts="")
        assert not warns(failover_command="true", cluster_manager="none")
