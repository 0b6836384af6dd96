"""TLS with clients: what an encrypted connection can do, and who is refused."""

import io
import re
import shutil
import ssl
import subprocess

import harness
import psycopg2
import wire
from certificates import Authority
from gate import Gate

STANDBYS = 1
POSTGRESQL = ["postgresql"]


def prepare(cluster):
    cluster.authority = Authority()
    cluster.certificate = cluster.authority.issue("localhost", "DNS:localhost", "IP:127.0.0.1")
    cluster.run("CREATE TABLE t (i int, v text)")


def tls_gate(cluster, **settings) -> Gate:
    own = {"ssl": "on", "ssl_cert": cluster.certificate.certificate, "ssl_key": cluster.certificate.key,
           "backend_ssl_mode": "disable"}
    return Gate(cluster, **{**own, **settings})


def context(cluster, protocols: list = (), certificate=None) -> ssl.SSLContext:
    made = ssl.create_default_context(cafile=cluster.authority.root)
    if protocols:
        made.set_alpn_protocols(protocols)
    if certificate:
        made.load_cert_chain(certificate.certificate, certificate.key)
    return made


def is_refused(gate, reason: str, encrypt) -> None:
    """Asserts that the gate ends the connection, in the handshake or right after it, and says why in its log."""
    mark = gate.log.mark()
    with wire.Wire(gate.port) as client:
        try:
            encrypt(client)
            client.send(wire.start_up(user="postgres", database="postgres"))
            assert client.read_to_end() == b""
        except (ssl.SSLError, ConnectionError):
            pass
    gate.log.wait_for(reason, mark, alive=gate.process)


def test_a_full_house_is_told_of_in_words_that_a_client_can_read(cluster):
    with tls_gate(cluster, max_client_connections=1) as gate, gate.session(sslmode="require"):
        try:
            gate.session(sslmode="require")
        except psycopg2.OperationalError as failure:
            assert "sorry, too many clients already" in str(failure)
        else:
            raise AssertionError("there was room for two")


def test_a_client_verifies_us_in_full(cluster):
    with tls_gate(cluster) as gate:
        with gate.session(sslmode="verify-full", sslrootcert=cluster.authority.root) as own:
            assert own.connection.info.ssl_attribute("protocol") == "TLSv1.3"
            assert own.one("SELECT 1") == 1
        with gate.session(host="localhost", sslmode="verify-full", sslrootcert=cluster.authority.root) as own:
            assert own.one("SELECT 1") == 1
        with gate.session(sslmode="disable") as own:
            assert own.one("SELECT 1") == 1


def test_big_results_and_copies_go_through(cluster):
    with tls_gate(cluster, weights=(1, 0)) as gate, gate.session(sslmode="require") as own:
        assert len(own.one("SELECT repeat('x', 50000000)")) == 50_000_000
        lines = "".join(f"{i}\t{'y' * (i % 3000)}\n" for i in range(20_000))
        with own.connection.cursor() as cursor:
            cursor.copy_expert("COPY t FROM STDIN", io.StringIO(lines))
            out = io.StringIO()
            cursor.copy_expert("COPY (SELECT * FROM t ORDER BY i) TO STDOUT", out)
        assert out.getvalue() == lines
        assert own.one("SELECT count(*) FROM t") == 20_000
        own.run("TRUNCATE t")


def test_pipelines_are_answered_while_they_are_sent(cluster):
    with tls_gate(cluster) as gate, wire.Wire(gate.port) as client:
        client.encrypt(context(cluster)).log_in(user="postgres", database="postgres")
        count = 20_000
        client.exchange(b"".join(wire.ask("SELECT $1::text", str(i)) for i in range(count)))
        for i in range(count):
            assert client.answer().one == str(i)
        assert client.query("SELECT 'in step'").one == "in step"


def test_a_cancel_request_may_come_by_tls(cluster):
    with tls_gate(cluster) as gate, wire.Wire(gate.port) as client:
        client.encrypt(context(cluster)).log_in(user="postgres", database="postgres")
        client.send(wire.query("SELECT pg_sleep(600)"))
        harness.wait_until(lambda: cluster.primary.count_backends("state = 'active' AND query LIKE 'SELECT pg_sleep%'"),
                           "it runs")
        with wire.Wire(gate.port) as canceller:
            canceller.encrypt(context(cluster)).send(wire.cancel_request(client.pid, client.secret))
            assert canceller.read_to_end() == b""
        assert client.answer().error["C"] == "57014"


def test_plain_text_around_the_request_is_never_used(cluster):
    with tls_gate(cluster) as gate:
        start = wire.start_up(user="postgres", database="postgres")
        mark = gate.log.mark()
        with wire.Wire(gate.port) as client:
            client.send(wire.SSL_REQUEST + start + wire.query("CREATE TABLE injected ()"))
            assert client.read_to_end() == b""
        gate.log.wait_for("received unencrypted data after SSL request", mark)
        mark = gate.log.mark()
        with wire.Wire(gate.port) as client:
            assert client.send(wire.SSL_REQUEST).read_bytes(1) == b"S"
            client.send(start + wire.query("CREATE TABLE injected ()"))
            assert "R" not in client.read_to_end().decode("latin-1")
        gate.log.wait_for("could not accept SSL connection", mark)
        assert cluster.primary.one("SELECT count(*) FROM pg_class WHERE relname = 'injected'") == 0


def test_encryption_is_asked_for_in_its_order(cluster):
    with tls_gate(cluster) as gate:
        with wire.Wire(gate.port) as client:
            assert client.send(wire.GSSENC_REQUEST).read_bytes(1) == b"N"
            client.encrypt(context(cluster)).log_in(user="postgres", database="postgres")
            assert client.query("SELECT 1").one == "1"
        with wire.Wire(gate.port) as client:  # once is enough
            client.encrypt(context(cluster)).send(wire.SSL_REQUEST)
            assert client.read().fields()["C"] == "0A000"
        unix = f"{gate.directory}/.s.PGSQL.{gate.port}"
        with wire.Wire(gate.port, unix_path=unix) as client:  # as at PostgreSQL, there is none on Unix sockets
            assert client.send(wire.SSL_REQUEST).read_bytes(1) == b"N"
            assert client.log_in(user="postgres", database="postgres").query("SELECT 1").one == "1"


def test_tls_at_once_needs_the_protocols_name(cluster):
    with tls_gate(cluster) as gate:
        with wire.Wire(gate.port) as client:
            client.encrypt(context(cluster, POSTGRESQL), direct=True)
            assert client.socket.selected_alpn_protocol() == "postgresql"
            assert client.log_in(user="postgres", database="postgres").query("SELECT 1").one == "1"
        is_refused(gate, "without ALPN", lambda client: client.encrypt(context(cluster), direct=True))
        for direct in (True, False):
            is_refused(gate, "could not accept SSL connection: .*no application protocol",
                       lambda client, way=direct: client.encrypt(context(cluster, ["http/1.1"]), direct=way))
        with wire.Wire(gate.port) as client:
            client.encrypt(context(cluster, ["http/1.1", *POSTGRESQL]))
            assert client.socket.selected_alpn_protocol() == "postgresql"
    with Gate(cluster) as gate, wire.Wire(gate.port) as client:  # without TLS there is nothing to say to it
        try:
            client.encrypt(context(cluster, POSTGRESQL), direct=True)
            raise AssertionError("there is TLS without ssl = on")
        except (ssl.SSLError, ConnectionError):
            pass


def test_old_versions_of_tls_are_refused(cluster):
    def with_version(version):
        made = context(cluster)
        made.set_ciphers("ALL:@SECLEVEL=0")
        made.minimum_version = made.maximum_version = version
        return made

    with tls_gate(cluster) as gate:
        with wire.Wire(gate.port) as client:
            client.encrypt(with_version(ssl.TLSVersion.TLSv1_2)).log_in(user="postgres", database="postgres")
            assert client.socket.version() == "TLSv1.2"
            assert client.query("SELECT repeat('x', 100000)").one == "x" * 100_000
        is_refused(gate, "unsupported protocol", lambda client: client.encrypt(with_version(ssl.TLSVersion.TLSv1_1)))
        gate.reload(ssl_min_protocol_version="TLSv1.3")
        is_refused(gate, "unsupported protocol", lambda client: client.encrypt(with_version(ssl.TLSVersion.TLSv1_2)))


def test_certificates_of_clients_are_verified(cluster):
    authority = cluster.authority
    good = authority.issue("alice")
    expired = authority.issue("old", expired=True)
    revoked = authority.issue("bad")
    authority.revoke(revoked)
    foreign = Authority("Another Root").issue("alice")
    with tls_gate(cluster, ssl_ca_cert=authority.root, ssl_crl_file=authority.revocations) as gate:
        for certificate in (None, good):
            with wire.Wire(gate.port) as client:
                client.encrypt(context(cluster, certificate=certificate)).log_in(user="postgres", database="postgres")
                assert client.query("SELECT 1").one == "1"
        for certificate, reason in ((expired, "certificate has expired"), (revoked, "certificate revoked"),
                                    (foreign, "unable to get local issuer certificate")):
            is_refused(gate, f"certificate verify failed: {reason}",
                       lambda client, shown=certificate: client.encrypt(context(cluster, certificate=shown)))


def test_a_login_by_certificate_is_logged(cluster):
    certificate = cluster.authority.issue("postgres")
    with tls_gate(cluster, ssl_ca_cert=cluster.authority.root, enable_pool_hba="on",
                  files={"pool_hba.conf": "hostssl all all all cert\n"}) as gate, wire.Wire(gate.port) as client:
        client.encrypt(context(cluster, certificate=certificate)).log_in(user="postgres", database="postgres")
        assert 'SSL certificate authentication for user "postgres" with Pgpool-II is successful' in gate.log.since()


def serial_of(client: wire.Wire) -> str:
    return client.socket.getpeercert()["serialNumber"]


def test_a_reload_changes_the_certificate_and_drops_nobody(cluster):
    second = cluster.authority.issue("localhost", "DNS:localhost", file="second")
    with tls_gate(cluster) as gate:
        files = [gate.directory / name for name in ("server.crt", "server.key")]

        def install(certificate):
            for origin, copy in zip((certificate.certificate, certificate.key), files, strict=True):
                shutil.copy(origin, copy)

        def connect():
            return wire.Wire(gate.port).encrypt(context(cluster)).log_in(user="postgres", database="postgres")

        install(cluster.certificate)
        gate.reload(ssl_cert="server.crt", ssl_key="server.key")  # relative paths start at pgpool.conf
        with connect() as early:
            before = serial_of(early)
            install(second)
            gate.reload()

            def has_changed():
                with connect() as late:
                    return serial_of(late) != before
            harness.wait_until(has_changed, "new clients see the new certificate")
            assert early.query("SELECT 1").one == "1"
            files[0].write_text("no certificate")
            mark = gate.log.mark()
            gate.reload()
            gate.log.wait_for("SSL configuration was not reloaded: could not load certificate file", mark)
            assert has_changed()
            assert early.query("SELECT repeat('x', 100000)").one == "x" * 100_000


def test_it_does_not_start_without_a_certificate_that_works(cluster):
    other = cluster.authority.issue("localhost", file="other")
    gate = tls_gate(cluster)
    gate.stop()
    for changes, reason in (({"ssl_cert": ""}, "ssl is on, but ssl_cert and ssl_key are not both set"),
                            ({"ssl_cert": "missing.crt"},
                             "could not load certificate file .*missing.crt.*: No such file"),
                            ({"ssl_key": other.key}, "does not belong to the certificate|key values mismatch"),
                            ({"ssl_ecdh_curve": "curve"}, 'unrecognized ssl_ecdh_curve "curve"')):
        gate.write_conf(ssl_cert=cluster.certificate.certificate, ssl_key=cluster.certificate.key, ssl_ecdh_curve=None)
        gate.write_conf(**changes)
        done = subprocess.run([Gate.program, "-n", "-f", gate.conf], capture_output=True, text=True, timeout=60,
                              check=False)
        assert done.returncode == 3, done
        assert re.search(f"FATAL: .*({reason})", done.stderr), done.stderr
        checked = subprocess.run([Gate.program, "--check-config", "-f", gate.conf], capture_output=True, text=True,
                                 timeout=60, check=False)
        assert checked.returncode == 1 and re.search(f"error: .*({reason})", checked.stdout), checked


def test_an_encrypted_key_is_opened_by_the_passphrase_command(cluster):
    key = cluster.authority.directory / "locked.key"
    subprocess.run(["openssl", "pkey", "-aes256", "-passout", "pass:open%sesame", "-in", cluster.certificate.key,
                    "-out", key],
                   check=True, capture_output=True)
    key.chmod(0o600)
    with tls_gate(cluster, ssl_key=key, ssl_passphrase_command="echo 'open%%sesame' # %p") as gate:
        with gate.session(sslmode="require") as own:
            assert own.one("SELECT 1") == 1
        mark = gate.log.mark()
        gate.reload(ssl_passphrase_command="exit 7")
        gate.log.wait_for("SSL configuration was not reloaded: ssl_passphrase_command failed: exit code 7", mark)
        with gate.session(sslmode="require") as own:
            assert own.one("SELECT 1") == 1


def test_a_client_that_comes_back_resumes_its_session(cluster):
    def visit(gate, own, session):
        with wire.Wire(gate.port) as client:
            client.encrypt(own, session=session).log_in(user="postgres", database="postgres")
            assert client.query("SELECT 1").one == "1"
            return client.socket.session_reused, client.socket.session

    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        own = context(cluster)
        own.maximum_version = version
        with tls_gate(cluster, worker_threads=2) as gate:
            is_resumed, session = visit(gate, own, None)
            assert not is_resumed
            for _ in range(4):  # whichever worker it meets
                is_resumed, session = visit(gate, own, session)
                assert is_resumed
            # Who may have to show a certificate shows it each time.
            gate.reload(ssl_ca_cert=cluster.authority.root)
            harness.wait_until(lambda: not visit(gate, own, session)[0], "nobody resumes")
            _, later = visit(gate, own, None)
            assert not visit(gate, own, later)[0]


def test_a_handshake_that_does_not_end_is_ended(cluster):
    with tls_gate(cluster, authentication_timeout=1) as gate:
        for begin in (wire.SSL_REQUEST, b"\x16", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"):
            with wire.Wire(gate.port) as client:
                assert client.send(begin).read_to_end() in (b"", b"S")
        with gate.session(sslmode="require") as own:
            assert own.one("SELECT 1") == 1


def test_garbage_in_the_middle_of_a_session_ends_it_alone(cluster):
    with tls_gate(cluster) as gate, gate.session(sslmode="require") as other:
        with wire.Wire(gate.port) as client:
            client.encrypt(context(cluster)).log_in(user="postgres", database="postgres")
            client.query("BEGIN")
            raw = client.socket.detach()
            with wire.socket.socket(fileno=raw) as below:
                below.sendall(b"\x17\x03\x03\x00\x20" + b"x" * 32)
                below.settimeout(harness.WAIT_LIMIT)
                while below.recv(1000):
                    pass
        assert other.one("SELECT 1") == 1


def test_libpq_refuses_another_hosts_certificate(cluster):
    other = cluster.authority.issue("elsewhere", "DNS:elsewhere.example")
    with tls_gate(cluster, ssl_cert=other.certificate, ssl_key=other.key) as gate:
        try:
            gate.session(sslmode="verify-full", sslrootcert=cluster.authority.root)
            raise AssertionError("a certificate of another host was taken")
        except psycopg2.OperationalError as refusal:
            assert "elsewhere" in str(refusal)
        with gate.session(sslmode="verify-ca", sslrootcert=cluster.authority.root) as own:
            assert own.one("SELECT 1") == 1
