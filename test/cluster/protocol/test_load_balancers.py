"""Behind a load balancer, pgtorii sees the addresses of its clients, and reports its own readiness."""

import ipaddress
import re
import signal
import socket
import ssl
import struct
import time

import haproxy
import harness
import pcp
import wire
from certificates import Authority
from gate import Gate
from web import Web

STANDBYS = 0
STARTUP = wire.start_up(user="postgres", database="postgres")
SHOW_NAME = "SHOW application_name"
V2_SIGNATURE = b"\r\n\r\n\0\r\nQUIT\n"
LOCAL_HEADERS = (b"PROXY UNKNOWN\r\n", V2_SIGNATURE + b"\x20\0\0\0")


def v1_header(host: str) -> bytes:
    """Returns a PROXY protocol header in the text format, for a client at `host`."""
    return f"PROXY TCP{ipaddress.ip_address(host).version} {host} {host} 4711 5432\r\n".encode()


def v2_header(host: str, tlvs: bytes = b"") -> bytes:
    """Returns a PROXY protocol header in the binary format, for a client at `host`."""
    body = 2 * ipaddress.ip_address(host).packed + struct.pack("!HH", 4711, 5432) + tlvs
    return V2_SIGNATURE + struct.pack("!BBH", 0x21, 0x21 if ":" in host else 0x11, len(body)) + body


def settings_trusting(*networks: str) -> dict:
    rules = "local all all trust\n" + "".join(f"host all all {each} trust\n" for each in networks)
    return {"enable_pool_hba": "on", "application_name_add_host": "on",
            "files": {"pool_hba.conf": rules, "pcp.conf": pcp.CONF}}


def make_tls() -> tuple[dict, ssl.SSLContext]:
    """Returns pgtorii's settings and a client's context."""
    authority = Authority()
    issued = authority.issue("localhost", "DNS:localhost")
    context = ssl.create_default_context(cafile=authority.root)
    context.set_alpn_protocols(["postgresql"])
    return {"ssl": "on", "ssl_cert": issued.certificate, "ssl_key": issued.key}, context


def result_counts(gate: Gate, metric: str) -> dict[str, int]:
    """Returns the nonzero values of pgtorii_METRIC_total by their `result` label."""
    found = re.findall(rf'pgtorii_{metric}_total{{result="(\w+)"}} ([1-9]\d*)', Web(gate, None).get("/metrics").text)
    return {name: int(count) for name, count in found}


def cancel_by_libpq(cluster, session: harness.Session) -> None:
    def cancel():
        cluster.primary.wait_for_backends("wait_event = 'PgSleep'")
        session.connection.cancel()
    harness.run_in_parallel(lambda: session.fails("57014", "SELECT pg_sleep(20)"), cancel)


def test_haproxy_passes_on_addresses_and_cancel_requests(cluster):
    ports = [harness.hold_port() for _ in range(2)]
    settings = {**settings_trusting("127.0.0.1/32"), **make_tls()[0], "proxy_protocol_networks": "127.0.0.0/8",
                "peer_hosts": ", ".join(f"127.0.0.1:{each}" for each in ports)}
    for version in (1, 2):
        with Gate(cluster, port=ports[0], **settings) as first, Gate(cluster, port=ports[1], **settings) as second, \
                haproxy.HAProxy([first, second], version) as balancer:
            with balancer.session(sslmode="require") as session:
                assert session.one(SHOW_NAME).startswith("test - 127.0.0.1:")
                for _ in range(4):  # HAProxy's leastconn sends the cancel request to the other pgtorii
                    cancel_by_libpq(cluster, session)
            assert any("forwarded" in result_counts(each, "cancel_requests") for each in (first, second))
            with socket.create_connection(("127.0.0.1", balancer.port), harness.WAIT_LIMIT, ("127.0.0.9", 0)) as other:
                other.sendall(STARTUP)
                assert b'entry for host "127.0.0.9"' in other.recv(1000)
            assert not re.search("PROXY|cancel key|startup packet", first.log.since() + second.log.since())


def test_haproxy_removes_a_draining_instance_but_not_one_without_a_primary():
    with harness.Cluster(0) as cluster, \
            Gate(cluster, proxy_protocol_networks=haproxy.SOURCE, files={"pcp.conf": pcp.CONF}) as gate, \
            haproxy.HAProxy([gate]) as balancer:
        web = Web(gate)
        web.post("/api/drain")
        cluster.primary.stop()
        balancer.wait_for(0, "DOWN")
        web.post("/api/drain", {"drain": False})
        harness.wait_until(lambda: web.get("/readyz").status == 503, "the primary is seen as down")
        balancer.wait_for(0, "UP")


def test_the_address_applies_however_the_header_arrives(cluster):
    tls, context = make_tls()
    endpoint = b"\x03\0\4abcd" + b"\xea\0\x09\x01vpce-123"  # the type-length-value fields that AWS appends
    with Gate(cluster, **settings_trusting("192.0.2.0/24", "2001:db8::/32"), **tls, log_connections="on",
              proxy_protocol_networks="::1, ::ffff:127.0.0.0/104") as gate:
        for header, host in ((v1_header("192.0.2.1"), "192.0.2.1"), (v1_header("2001:DB8::1"), "2001:db8::1"),
                             (v2_header("2001:db8::2", endpoint), "2001:db8::2"),
                             (v2_header("::ffff:192.0.2.2"), "192.0.2.2"),
                             (v2_header("192.0.2.3", b"\4\xff\xf0" + bytes(0xfff0)), "192.0.2.3")):
            plain = wire.Wire(gate.port, "::1" if harness.HAS_IPV6 else "127.0.0.1").send(header, STARTUP)
            split = wire.Wire(gate.port)
            for byte in header[:70]:
                split.send(bytes([byte]))
                plain.query("")  # a round trip, so that pgtorii reads each byte separately
            split.send(header[70:], STARTUP)
            clients = [plain, split]
            for direct in (False, True):
                client = wire.Wire(gate.port)
                client.socket.sendall(header, socket.MSG_MORE)  # in one segment with what follows
                clients.append(client.encrypt(context, direct=direct).send(STARTUP))
            for client in clients:
                assert client.answer().kinds.endswith("Z")
                assert re.fullmatch(rf"app - \[?{host}\]?:4711", client.query(SHOW_NAME).one)
            assert Web(gate).get("/api/sessions").text.count(f'"{host}"') == len(clients)
            gate.log.wait_for(f"connecting host={host} port=4711")
            for client in clients:
                client.close()
        assert result_counts(gate, "proxy_headers") == {"proxied": 20}
        gate.reload(log_hostname="on")
        wire.Wire(gate.port).ask(v1_header("127.0.0.1"), STARTUP)
        gate.log.wait_for(r"connecting host=localhost\S* port=4711")


def test_the_proxy_header_is_required_from_listed_networks_and_rejected_from_others(cluster):
    tls, context = make_tls()
    header = v1_header("192.0.2.1")
    with Gate(cluster, **tls, proxy_protocol_networks="127.0.0.100") as gate, gate.wire() as early:
        assert wire.Wire(gate.port).send(header, STARTUP).read_to_end() == b""
        gate.log.wait_for("(?s)not expected from this host.*proxy_protocol_networks")
        gate.reload(proxy_protocol_networks="0.0.0.0/0")
        assert early.query("SELECT 1").one == "1" and gate.one("SELECT 1", host=str(gate.directory)) == 1
        for packet in (STARTUP, wire.cancel_request(early.pid, early.secret)):
            for client in (wire.Wire(gate.port), wire.Wire(gate.port).encrypt(context)):
                assert client.ask(packet).error["M"] == "PROXY protocol header is required"
        # A client cannot add a header of its own.
        assert wire.Wire(gate.port).send(header, header, STARTUP).read_to_end() == b""
        assert wire.Wire(gate.port).encrypt(context).send(header, STARTUP).read_to_end() == b""
        assert wire.Wire(gate.port).send(b"PROXY TCP4 [local] 192.0.2.1 1 2\r\n", STARTUP).read_to_end() == b""
        gate.log.wait_for("invalid PROXY protocol header: malformed address")
        assert result_counts(gate, "proxy_headers") == {"proxied": 1, "missing": 4, "invalid": 1, "unexpected": 3}
        gate.write_conf(proxy_protocol_networks="10.0.0.0/33", peer_hosts="a:b")
        gate.process.send_signal(signal.SIGHUP)
        gate.log.wait_for('invalid network "10.0.0.0/33" in proxy_protocol_networks')
        gate.log.wait_for('invalid host "a:b" in peer_hosts')


def test_health_checks_are_not_logged_and_gain_no_access(cluster):
    with Gate(cluster, **settings_trusting("192.0.2.0/24"), proxy_protocol_networks="127.0.0.1", log_connections="on",
              log_disconnections="on", log_line_prefix="%h ") as gate:
        with_address = v2_header("192.0.2.1").replace(b"\x21", b"\x20", 1)
        for header in (*LOCAL_HEADERS, with_address, V2_SIGNATURE + b"\x21\x31\0\xd8" + bytes(0xd8)):
            assert 'entry for host "127.0.0.1"' in wire.Wire(gate.port).ask(header, STARTUP).error["M"]
        assert re.search(r"(?m)^127\.0\.0\.1 ", gate.log.since())
        gate.stop()
        gate.write_conf(authentication_timeout=1)
        gate.start()
        mark = gate.log.mark()
        stalled = [wire.Wire(gate.port).send(each) for each in (b"PROXY TCP4", V2_SIGNATURE + b"\x20\0\1\0")]
        for header in (b"", *LOCAL_HEADERS, v1_header("127.0.0.1")):
            with wire.Wire(gate.port).send(header) as check:
                check.socket.shutdown(socket.SHUT_WR)
                assert check.read_to_end() == b""
        assert [each.read_to_end() for each in stalled] == [b"", b""]
        assert not re.search(r"(?m)^127\.0\.0\.1 ", gate.log.since(mark))


def test_the_rest_port_accepts_an_optional_header_from_load_balancers(cluster):
    request = b"POST /livez HTTP/1.0\r\n\r\n", b"GET /readyz/instance HTTP/1.0\r\n\r\n"
    headers = (b"", *LOCAL_HEADERS, v1_header("192.0.2.1"), v2_header("192.0.2.1", b"\4\1\0" + bytes(256)))
    authority = Authority()
    issued = authority.issue("localhost", "DNS:localhost")
    trust = ssl.create_default_context(cafile=str(authority.root))

    def status_of(gate: Gate, source: str, parts: list[bytes], rest: bytes, uses_tls: bool = False) -> bytes:
        with socket.create_connection(("127.0.0.1", gate.rest_port), harness.WAIT_LIMIT, (source, 0)) as plain:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for each in parts:
                plain.sendall(each)
                time.sleep(0.002)  # so that the parts usually arrive separately
            with trust.wrap_socket(plain, server_hostname="localhost") if uses_tls else plain as conn:
                conn.sendall(rest)
                return conn.recv(100)[9:12]

    with Gate(cluster, proxy_protocol_networks="127.0.0.2") as gate:
        for header in headers:
            assert status_of(gate, "127.0.0.2", [], header + request[1]) == b"200"
            assert status_of(gate, "127.0.0.2", [header[:2], header[2:13], header[13:]], request[1]) == b"200"
        assert status_of(gate, "127.0.0.2", [b"P"], request[0][1:]) == b"405"
        assert status_of(gate, "127.0.0.3", [], headers[2] + request[1]) == b"400"
    with Gate(cluster, proxy_protocol_networks="127.0.0.2", ssl="on", ssl_cert=issued.certificate,
              ssl_key=issued.key, rest_ssl="on") as gate:
        for header in headers:
            assert status_of(gate, "127.0.0.2", [header], request[1], uses_tls=True) == b"200"
