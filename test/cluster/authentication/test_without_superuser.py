"""Servers that deny pg_authid, as managed services do."""

import re

import wire
from breakages import check_report
from certificates import Authority
from gate import Gate

STANDBYS = 1
MONITOR_SETTINGS = {"sr_check_user": "monitor", "sr_check_password": "watch", "health_check_user": "monitor",
                    "health_check_password": "watch", "enable_pool_hba": "on", "auth_delay": 0}
DENIED_AUTH_QUERY = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1"


def prepare(cluster):
    cluster.run("SET password_encryption = 'scram-sha-256'; CREATE ROLE app LOGIN PASSWORD 'right';"
                "CREATE ROLE monitor LOGIN PASSWORD 'watch' IN ROLE pg_monitor;"
                "CREATE FUNCTION nobody(INOUT u text, OUT p text) LANGUAGE plpgsql"
                " AS 'BEGIN SELECT 1 INTO STRICT p WHERE false; END'")
    for server in cluster.servers:
        server.write_hba("host all app,monitor 127.0.0.1/32 scram-sha-256")


def login_error(gate: Gate, password: str) -> dict | None:
    with wire.Wire(gate.port) as client:
        return client.prove(password, user="app", database="postgres").error


def test_a_failed_auth_query_is_not_reported_as_a_wrong_password(cluster):
    with Gate(cluster, files={"pool_hba.conf": "host all all all md5\n"}, auth_query=DENIED_AUTH_QUERY,
              **MONITOR_SETTINGS) as gate:
        error = login_error(gate, "right")
        assert error["C"] == "57P03" and "auth_query failed" in error["M"] and "pg_authid" not in str(error), error
        gate.log.wait_for("Server 0: permission denied for table pg_authid")
        gate.reload(auth_query="SELECT * FROM nobody($1)")
        assert login_error(gate, "right")["C"] == "28P01"
        gate.write_files({"pool_hba.conf": "host all all all password\n"})
        gate.reload(auth_query=DENIED_AUTH_QUERY)
        assert not login_error(gate, "right")
        assert login_error(gate, "wrong")["C"] == "28P01"


def test_the_hint_of_check_needs_no_superuser(cluster):
    with Gate(cluster, files={"pool_hba.conf": "host all all all md5\n"}, auth_query=DENIED_AUTH_QUERY,
              **MONITOR_SETTINGS) as gate:
        hint = re.search("permission denied for table pg_authid.*remove auth_query.*pool_hba.conf: (.*)",
                         check_report(gate))
        assert hint
    issued = Authority().issue("localhost")
    with Gate(cluster, files={"pool_hba.conf": hint[1] + "\n"}, ssl="on", ssl_cert=issued.certificate,
              ssl_key=issued.key, **MONITOR_SETTINGS) as gate:
        assert "0 errors, 0 warnings" in (report := check_report(gate)), report
        port = gate.one("SELECT inet_server_port()", user="app", password="right", sslmode="require")
        assert port == cluster.standbys[0].port


def test_check_reports_rules_that_reject_all_users_of_auth_query(cluster):
    files = {"pool_hba.conf": "host all app all md5\nhost all all all reject\n", "pool_passwd": "app:TEXTright\n"}
    with Gate(cluster, files=files, auth_query=DENIED_AUTH_QUERY, enable_pool_hba="on") as gate:
        assert "warning: no user of auth_query can log in" in check_report(gate)
