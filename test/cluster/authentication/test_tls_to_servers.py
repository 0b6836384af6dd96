"""TLS with servers: links, look-ups, health checks and cancel requests are encrypted,
and servers must be who they say."""

import contextlib
import io
import socket
import threading

import harness
import wire
from certificates import Authority
from gate import Gate

STANDBYS = 1
PORT = "SELECT inet_server_port()"  # a read: the standby's, if there is one


def prepare(cluster):
    cluster.authority = Authority()
    cluster.good = cluster.authority.issue("db.example", "DNS:localhost", "IP:127.0.0.1")
    cluster.run("CREATE ROLE checker LOGIN; GRANT pg_monitor TO checker; CREATE ROLE alice LOGIN;"
                " CREATE TABLE t (i int, v text)")
    for server in cluster.servers:
        server.set("ssl_ca_file", str(cluster.authority.root))
        show(server, cluster.good)
        server.write_hba("hostssl all alice 127.0.0.1/32 cert", "hostssl all all 127.0.0.1/32 trust")


def show(server, certificate) -> None:
    """From now on the server shows this certificate."""
    server.set("ssl_cert_file", str(certificate.certificate))
    server.set("ssl_key_file", str(certificate.key))
    server.set("ssl", "on")


def tls_gate(cluster, **settings) -> Gate:
    """Its checks and sessions come as users whom the servers let in by TLS only."""
    return Gate(cluster, **{"backend_ssl_mode": "verify-full", "backend_ssl_ca_cert": cluster.authority.root,
                            "sr_check_user": "checker", "health_check_user": "checker", **settings})


def plain_connections(cluster) -> int:
    return sum(server.one("SELECT count(*) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE NOT ssl AND"
                          " backend_type = 'client backend' AND application_name <> 'harness'")
               for server in cluster.servers)


class Tap:
    """Stands between the gate and a server, as somebody on the network may: sees all bytes, and can add some."""

    def __init__(self, server: harness.Server, *, behind_answer: bytes = b"", answer: bytes = b""):
        self.port = harness.hold_port()
        self.heard: list[bytearray] = []  # of each connection what the gate has said
        self._target = ("127.0.0.1", server.port)
        self._behind_answer = behind_answer
        self._answer = answer
        self._listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket):
        heard = bytearray()
        self.heard.append(heard)
        with contextlib.suppress(OSError), client, socket.create_connection(self._target) as server:
            request = client.recv(8, socket.MSG_WAITALL)
            heard += request
            server.sendall(request)
            answer = server.recv(1)
            client.sendall((self._answer or answer) + self._behind_answer)
            back = threading.Thread(target=self._copy, args=(server, client, bytearray()), daemon=True)
            back.start()
            self._copy(client, server, heard)
            back.join()

    @staticmethod
    def _copy(origin: socket.socket, target: socket.socket, heard: bytearray):
        with contextlib.suppress(OSError):
            while received := origin.recv(1 << 16):
                heard += received
                target.sendall(received)
        for each in (origin, target):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def plain(self) -> list[bytes]:
        """What it could read of the gate's, SSLRequests aside."""
        return [bytes(each) for each in self.heard if each[8:9] not in (b"", b"\x16")
                or each[:8] not in (b"", wire.SSL_REQUEST)]


def test_all_connections_are_encrypted(cluster):
    for mode, pool_mode in (("verify-full", "session"), ("require", "transaction")):
        with tls_gate(cluster, backend_ssl_mode=mode, pool_mode=pool_mode, causal_reads="session",
                      worker_threads=2) as gate:
            sessions = [gate.session() for _ in range(8)]
            for number, own in enumerate(sessions * 3):
                own.run(f"INSERT INTO t VALUES ({number}, 'x')")
                assert own.one(f"SELECT count(*) FROM t WHERE i = {number}") >= 1
            assert plain_connections(cluster) == 0
            for own in sessions:
                own.close()
            with gate.session() as own:  # on links that others have left
                assert len(own.one("SELECT repeat('x', 20000000)")) == 20_000_000
                lines = "".join(f"{i}\t{'y' * (i % 2000)}\n" for i in range(10_000))
                with own.connection.cursor() as cursor:
                    cursor.copy_expert("COPY t FROM STDIN", io.StringIO(lines))
                own.run("TRUNCATE t")
            assert plain_connections(cluster) == 0


def test_with_ssl_on_both_sides_are_encrypted(cluster):
    with tls_gate(cluster, ssl="on", ssl_cert=cluster.good.certificate, ssl_key=cluster.good.key, backend_ssl_mode=None,
                  backend_ssl_ca_cert=None) as gate:
        with gate.session(sslmode="require") as own:
            assert own.one("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()") is True
            assert len(own.one("SELECT repeat('x', 20000000)")) == 20_000_000
        assert plain_connections(cluster) == 0


def test_a_server_that_can_not_prove_itself_is_left(cluster):
    authority = cluster.authority
    revoked = authority.issue("gone", "IP:127.0.0.1")
    authority.revoke(revoked)
    server = cluster.standbys[0]
    cases = (
        (authority.issue("old", "IP:127.0.0.1", expired=True), "certificate has expired", {}),
        (authority.issue("elsewhere", "DNS:elsewhere.example", "IP:127.0.0.2"), "IP address mismatch", {}),
        (Authority("Another Root").issue("db.example", "IP:127.0.0.1"), "unable to get local issuer certificate", {}),
        (revoked, "certificate revoked", {"backend_ssl_crl_file": authority.revocations}),
    )
    try:
        for certificate, reason, settings in cases:
            show(server, certificate)
            with tls_gate(cluster, waits=False, **settings) as gate:
                gate.log.wait_for(f"certificate verify failed: {reason}", alive=gate.process)
                gate.wait_for_primary(0)
                assert gate.one(PORT) == cluster.primary.port
            with tls_gate(cluster, backend_ssl_mode="require",
                          backend_ssl_ca_cert=None) as gate:  # nothing to verify it by
                assert gate.one(PORT) == server.port
    finally:
        show(server, cluster.good)


def test_a_name_is_verified_and_told(cluster):
    named = cluster.authority.issue("db.example", "DNS:localhost", file="named")
    try:
        show(cluster.primary, named)
        with tls_gate(cluster, backend_hostname0="localhost") as gate:
            assert gate.one("SELECT txid_current() > 0") is True
        with tls_gate(cluster, backend_ssl_mode="verify-ca") as gate:  # the address is not in it
            assert gate.one("SELECT txid_current() > 0") is True
    finally:
        show(cluster.primary, cluster.good)


def test_whoever_listens_gets_nothing_to_read(cluster):
    with Tap(cluster.primary) as tap:
        with tls_gate(cluster, backend_port0=tap.port, ssl="off") as gate, gate.wire() as client:
            client.send(wire.query("SELECT pg_sleep(600)"))
            harness.wait_until(lambda: cluster.primary.count_backends("state = 'active' AND query LIKE 'SELECT"
                                                                      " pg_sleep%'"),
                               "it runs")
            with wire.Wire(gate.port) as canceller:
                canceller.send(wire.cancel_request(client.pid, client.secret))
                assert canceller.read_to_end() == b""
            assert client.answer().error["C"] == "57014"
        assert len(tap.heard) >= 3 and tap.plain() == []  # a look, a link, a cancel request


def test_whoever_answers_for_the_server_is_not_believed(cluster):
    lie = wire.message(b"E", b"SFATAL\0C28P01\0Mplease send your password to mallory\0\0")
    for settings, reason in (({"behind_answer": lie}, "received unencrypted data after SSL response"),
                             ({"answer": b"N"}, "server does not support SSL, but SSL was required"),
                             ({"answer": lie[:1], "behind_answer": lie[1:]},
                              "received invalid response to SSL negotiation"),
                             ({"answer": b"?"}, "received invalid response to SSL negotiation")):
        with Tap(cluster.standbys[0], **settings) as tap:
            with tls_gate(cluster, waits=False, backend_ssl_mode="require", backend_port1=tap.port) as gate:
                gate.log.wait_for(reason, alive=gate.process)
                gate.wait_for_primary(0)
                assert gate.one(PORT) == cluster.primary.port
                assert "mallory" not in gate.log.since()
            assert tap.plain() == []


def test_what_prefer_takes(cluster):
    cluster.primary.write_hba("host all all 127.0.0.1/32 trust")
    cluster.primary.set("ssl", "off")
    try:
        with tls_gate(cluster, backend_ssl_mode="prefer") as gate:
            assert gate.one("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND txid_current() > 0") is False
    finally:
        cluster.primary.set("ssl", "on")
        cluster.primary.write_hba("hostssl all alice 127.0.0.1/32 cert", "hostssl all all 127.0.0.1/32 trust")


def test_a_certificate_of_ours_lets_its_user_in(cluster):
    alice = cluster.authority.issue("alice")
    with tls_gate(cluster, backend_ssl_cert=alice.certificate, backend_ssl_key=alice.key) as gate:
        for _ in range(3):
            assert gate.one("SELECT current_user::text", user="alice") == "alice"
    with tls_gate(cluster) as gate, wire.Wire(gate.port) as client:
        client.send(wire.start_up(user="alice", database="postgres"))
        assert client.answer().error["C"] == "28000"


def test_a_reload_turns_tls_on_and_off(cluster):
    cluster.primary.write_hba("host all all 127.0.0.1/32 trust")
    asked = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND txid_current() > 0"
    try:
        with tls_gate(cluster, connection_cache="off") as gate:
            with gate.session() as early:
                assert early.one(asked) is True
                gate.reload(backend_ssl_mode="disable")
                harness.wait_until(lambda: gate.one(asked) is False, "new connections are plain")
                assert early.one(asked) is True
                gate.reload(backend_ssl_mode="require")
                harness.wait_until(lambda: gate.one(asked) is True, "new connections are encrypted")
    finally:
        cluster.primary.write_hba("hostssl all alice 127.0.0.1/32 cert", "hostssl all all 127.0.0.1/32 trust")


def test_links_in_the_clear_go_when_a_reload_wants_tls(cluster):
    encrypted = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
    with tls_gate(cluster, backend_ssl_mode="disable", sr_check_user="postgres", health_check_user="postgres") as gate:
        assert gate.one(encrypted) is False
        gate.reload(backend_ssl_mode="verify-full")
        harness.wait_until(lambda: gate.one(encrypted), "the old link is used no more")
