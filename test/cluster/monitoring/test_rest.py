"""The REST API: responses, authorization, and invalid requests."""

import contextlib
import email.utils
import http.client
import socket
import ssl
import time

import certificates
import harness
import web
from gate import Gate
from test_promotion import FAST_FAILOVER
from web import READER, USER, Web


@contextlib.contextmanager
def cluster_and_proxy(standbys: int = 1, **settings):
    with harness.Cluster(standbys) as cluster, Gate(cluster, **{**web.ACCESS, **settings}) as gate:
        yield cluster, gate


def test_all_get_responses_match_the_openapi_document():
    with cluster_and_proxy(pool_mode="transaction") as (_, gate), gate.session() as conn:
        conn.run("CREATE TEMP TABLE t (i int)")
        conn.one("SELECT 1")
        rest = Web(gate)
        paths = [path for path, methods in rest.document["paths"].items() if "get" in methods]
        answers = {path: rest.get(path) for path in paths}
        assert {answer.status for answer in answers.values()} == {200}, answers
        servers = answers["/api/servers"].json
        assert servers["primary"] == 0
        assert [each["role"] for each in servers["servers"]] == ["primary", "standby"]
        assert answers["/api/pins"].json["pins"][0]["reason"].startswith("temporary")
        assert answers["/api/pools"].json["pools"][0]["idle_clients"] == 1
        assert answers["/api/sessions"].json["total"] == 1
        assert answers["/api/overview"].json["clients"]["idle"] == 1
        assert "pgtorii_server_up" in answers["/metrics"].text


def test_a_parameter_shows_its_source_line_and_its_value_after_a_reload():
    with cluster_and_proxy(client_idle_limit=77, listen_backlog_multiplier=20) as (_, gate):
        gate.write_conf(client_idle_limit=78, listen_backlog_multiplier=21)
        by_name = {each["name"]: each for each in Web(gate).get("/api/parameters").json["parameters"]}
        idle, backlog = by_name["client_idle_limit"], by_name["listen_backlog_multiplier"]
        assert (idle["value"], idle["after_reload"], idle["needs_restart"]) == ("77s", "78s", False)
        assert (backlog["value"], backlog["after_reload"], backlog["needs_restart"]) == ("20", "20", True)
        lines = gate.conf.read_text().splitlines()
        assert lines[idle["line"] - 1].startswith("client_idle_limit") and idle["file"] == str(gate.conf)
        assert by_name["rest_act_token"]["value"] == "*****"


def test_a_reload_that_would_be_refused_announces_no_change():
    with cluster_and_proxy(client_idle_limit=77) as (_, gate):
        for damage in (gate.conf.unlink, gate.conf.touch):
            damage()
            answer = Web(gate).get("/api/parameters").json
            assert [each["name"] for each in answer["parameters"] if each["changes_at_reload"]] == []
            assert [each["name"] for each in answer["parameters"] if each["needs_restart"]] == []
            assert "configures no backend" in answer["remarks"][-1]


def pending_changes(gate: Gate) -> list[str]:
    parameters = Web(gate).get("/api/parameters").json["parameters"]
    return [each["name"] for each in parameters if each["changes_at_reload"] or each["needs_restart"]]


def test_pending_changes_include_the_passwords_of_pool_passwd():
    files = {**web.ACCESS["files"], "pool_passwd": "postgres:TEXTold\n"}
    with cluster_and_proxy(0, sr_check_user="postgres", files=files) as (_, gate):
        assert pending_changes(gate) == []
        for entries in ("postgres:TEXTnew\n", "other:TEXTnew\n"):
            gate.write_files({"pool_passwd": entries})
            assert "sr_check_password" in pending_changes(gate)
            gate.reload()
            assert pending_changes(gate) == []


def test_pending_changes_include_a_password_removed_from_pgpool_conf():
    with cluster_and_proxy(0, sr_check_password="TEXTold") as (_, gate):
        gate.write_conf(sr_check_password=None)
        assert pending_changes(gate) == ["sr_check_password"]


def test_pending_changes_exclude_access_rules_with_an_error():
    with cluster_and_proxy(0, files={**web.ACCESS["files"], "pool_hba.conf": "nonsense\n"}) as (_, gate):
        gate.write_conf(enable_pool_hba="on")
        assert pending_changes(gate) == []
        assert "authentication file has an error" in Web(gate).get("/api/parameters").json["remarks"][-1]
        gate.write_files({"pool_hba.conf": "host all all all trust\n"})
        assert pending_changes(gate) == ["enable_pool_hba"]


def test_reading_and_acting_are_different_rights():
    with cluster_and_proxy() as (_, gate):
        anonymous, reader, user = Web(gate, None), Web(gate, READER), Web(gate, USER)
        assert anonymous.get("/metrics").status == 200
        assert anonymous.get("/api/servers").status == 401
        assert reader.get("/api/servers").status == 200
        assert reader.post("/api/servers/1/detach").status == 403
        assert Web(gate, web.basic("postgres", "guessed")).post("/api/servers/1/detach").status == 401
        assert gate.nodes()[1]["status"] != "down"
        assert user.post("/api/servers/1/detach").status == 200
        assert gate.nodes()[1]["status"] == "down"
        assert Web(gate, "Bearer may-act").post("/api/servers/1/attach").status == 200
        gate.log.wait_for('REST user "postgres" asks to detach node 1', alive=gate.process)


def test_cross_site_requests_are_refused():
    with cluster_and_proxy() as (_, gate):
        user = Web(gate)
        for fields in ({"Origin": "http://evil.example"}, {"Origin": "null"}, {"Sec_Fetch_Site": "cross-site"},
                       {"Sec_Fetch_Site": "same-site"}):
            assert user.post("/api/servers/1/detach", **fields).status == 403
        assert user.post("/api/servers/1/detach", Origin=f"http://127.0.0.1:{user.port}").status == 200


def test_links_load_balancers_and_proxies_are_served():
    with cluster_and_proxy(0) as (_, gate):
        def http_request(method: str, target: str, **fields: str) -> web.Answer:
            conn = http.client.HTTPConnection("127.0.0.1", gate.rest_port, timeout=harness.WAIT_LIMIT)
            conn.request(method, target, headers={name.replace("_", "-"): value for name, value in fields.items()})
            return web.Answer(conn.getresponse())
        link = {"Sec_Fetch_Site": "same-site", "Sec_Fetch_Mode": "navigate", "Authorization": USER}
        assert http_request("GET", "/", **link).status == 200
        assert http_request("POST", "/api/reload", **link).status == \
            http_request("GET", "/api/sessions", **link).status == 403
        assert http_request("OPTIONS", "/readyz").status == 200
        assert http_request("GET", f"http://127.0.0.1:{gate.rest_port}/livez").text == "ok\n"
        assert email.utils.parsedate_to_datetime(http_request("GET", "/nothing").fields["Date"]).tzname() == "UTC"


def test_impossible_requests_get_an_error_status():
    with cluster_and_proxy() as (_, gate):
        user = Web(gate)
        refused = user.post("/api/servers/0/promote")
        assert refused.status == 409 and "already primary" in refused.text
        assert user.post("/api/servers/77/attach").status == 409
        assert user.post("/api/route", {"sql": 1}).status == 400
        assert user.get("/api/sessions?limit=many").status == 400


def test_a_switchover_is_recorded_as_an_event():
    with cluster_and_proxy(2, **FAST_FAILOVER) as (_, gate), gate.session() as conn:
        user = Web(gate)
        assert user.post("/api/servers/2/promote").status == 200
        assert user.get("/api/servers").json["primary"] == 2
        assert conn.one("SELECT pg_is_in_recovery()") is False
        event = user.get("/api/events").json["events"][-1]
        assert (event["kind"], event["server"], event["new_primary"], event["outcome"]) == ("switchover", 0, 2, "done")


def test_the_route_endpoint_explains_a_statement():
    with cluster_and_proxy() as (_, gate):
        user = Web(gate, READER)
        assert user.post("/api/route", {"sql": "SELECT 1"}).json["target"] == "balanced"
        assert user.post("/api/route", {"sql": "DELETE FROM t"}).json["target"] == "primary"
        assert user.post("/api/route", {"sql": "("}).json["reason"] == "unparsed"


def test_readyz_fails_while_draining_or_without_a_server():
    with cluster_and_proxy(0) as (cluster, gate):
        user = Web(gate)
        assert user.get("/readyz").status == 200
        assert user.post("/api/drain", {}).status == 200
        assert user.get("/readyz").text == "draining\n"
        assert user.post("/api/drain", {"drain": False}).status == 200
        cluster.primary.stop()
        harness.wait_until(lambda: user.get("/readyz").status == 503, "pgtorii notices that no server is up")
        assert user.get("/livez").status == 200
        cluster.primary.start()


def send_raw(gate: Gate, request: bytes) -> bytes:
    """Sends the bytes, and returns everything received until the server closes the connection."""
    with socket.create_connection(("127.0.0.1", gate.rest_port), timeout=harness.WAIT_LIMIT) as conn:
        with contextlib.suppress(ConnectionError):
            conn.sendall(request)
        received = b""
        with contextlib.suppress(ConnectionError):
            while part := conn.recv(65536):
                received += part
        return received


def test_malformed_requests_are_refused_without_affecting_sessions():
    with cluster_and_proxy() as (_, gate), gate.session() as conn:
        head = b"POST /api/reload HTTP/1.1\r\nHost: x\r\n"
        for request, status in (
                (b"\x16\x03\x01\x02\x00\x01\x00\r\n\r\n", b"400"),
                (b"GET nowhere HTTP/1.1\r\n\r\n", b"400"),
                (b"GET /%zz HTTP/1.1\r\n\r\n", b"400"),
                (b"GET / HTTP/1.1\r\nA: " + b"x" * 20_000 + b"\r\n\r\n", b"431"),
                (head + b"Content-Length: 9000000000\r\n\r\n", b"413"),
                (head + b"Transfer-Encoding: chunked\r\n\r\nnone\r\n", b"400"),
                (head + b"Connection: close\r\nContent-Length: 2\r\n\r\n{}", b"401"),
                (b"GET /nothing HTTP/1.0\r\n\r\n", b"404"),
                (b"DELETE /api/servers HTTP/1.0\r\n\r\n", b"405")):
            assert send_raw(gate, request).startswith(b"HTTP/1.1 " + status), \
                (request[:60], send_raw(gate, request)[:200])
        assert send_raw(gate, b"HEAD /livez HTTP/1.0\r\n\r\n").endswith(b"\r\n\r\n")
        assert conn.one("SELECT 1") == 1


def test_many_idle_connections_do_not_lock_out_an_administrator():
    with cluster_and_proxy() as (_, gate), contextlib.ExitStack() as stack:
        for number in range(150):
            conn = stack.enter_context(socket.create_connection(("127.0.0.1", gate.rest_port)))
            if number % 2:
                conn.sendall(b"GET /metrics HTTP/1.1\r\n")
            if number % 25 == 0:
                time.sleep(0.05)
        harness.wait_until(lambda: _is_served(gate), "an administrator is served")


def _is_served(gate: Gate) -> bool:
    try:
        return Web(gate).get("/api/servers").status == 200
    except (ConnectionError, OSError):
        return False


def test_a_taken_port_is_a_warning():
    with harness.Cluster(0) as cluster, socket.create_server(("127.0.0.1", 0)) as taken:
        with Gate(cluster, rest_port=taken.getsockname()[1]) as gate, gate.session() as conn:
            assert conn.one("SELECT 1") == 1
            gate.log.wait_for("WARNING:  REST: could not bind", alive=gate.process)


def test_https_uses_the_certificate_in_ssl_cert():
    authority = certificates.Authority()
    issued = authority.issue("localhost", "DNS:localhost")
    with cluster_and_proxy(ssl="on", ssl_cert=issued.certificate, ssl_key=issued.key, rest_ssl="on") as (_, gate):
        trust = ssl.create_default_context(cafile=str(authority.root))
        trust.set_alpn_protocols(["http/1.1"])
        conn = http.client.HTTPSConnection("localhost", gate.rest_port, timeout=harness.WAIT_LIMIT, context=trust)
        for _ in range(2):
            conn.request("GET", "/api/sessions", headers={"Authorization": USER})
            assert conn.getresponse().read().startswith(b'{"total"')
        assert send_raw(gate, b"GET / HTTP/1.0\r\n\r\n") == b"", "plain text is no TLS"


def test_rest_ssl_without_a_certificate_does_not_fall_back_to_http():
    with harness.Cluster(0) as cluster, Gate(cluster, rest_ssl="on") as gate:
        gate.log.wait_for("WARNING:  REST: not listening: rest_ssl is on, but no certificate", alive=gate.process)
        with socket.socket() as conn:
            assert conn.connect_ex(("127.0.0.1", gate.rest_port)) != 0


def test_an_incomplete_request_times_out_and_blocks_no_other():
    with cluster_and_proxy() as (_, gate), socket.create_connection(("127.0.0.1", gate.rest_port)) as slow:
        slow.settimeout(30)  # an idle connection may stay for longer
        slow.sendall(b"POST /api/reload HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{")
        assert Web(gate).get("/api/servers").status == 200
        assert slow.recv(100) == b""
        assert Web(gate).get("/api/servers").status == 200


def test_neither_of_two_primaries_is_shown_as_a_standby():
    with harness.Cluster(1) as cluster:
        cluster.standbys[0].promote()
        cluster.primary.run("CREATE TABLE diverged ()")
        with Gate(cluster, waits=False, **web.ACCESS) as gate:
            def roles() -> list[str]:
                return [each["role"] for each in Web(gate).get("/api/servers").json["servers"]]

            harness.wait_until(lambda: "standby" not in roles(), "both servers are probed")
            assert "unknown" in roles()
