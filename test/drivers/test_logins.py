"""Drivers that prove who they are to us and to the servers behind us."""

import subprocess

from logins import check, prepare  # noqa: F401  the runner calls prepare
from play import PROGRAMS, compile_java, must_have, works

STANDBYS = 0


def test_libpq(cluster):
    check(cluster, "/usr/bin/python3", PROGRAMS / "login_libpq.py", binds=True)


def test_asyncpg(cluster):
    must_have(works("/usr/bin/python3", "-c", "import asyncpg"), "python3-asyncpg")
    check(cluster, "/usr/bin/python3", PROGRAMS / "login_asyncpg.py")


def test_jdbc(cluster):
    key = cluster.client_certificate.key
    subprocess.run(["openssl", "pkcs8", "-topk8", "-nocrypt", "-in", key, "-outform", "DER", "-out", f"{key}.pk8"],
                   check=True)
    version = subprocess.check_output(["dpkg-query", "-Wf", "${Version}", "libpostgresql-jdbc-java"], text=True)
    check(cluster, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", compile_java("Login.java"), "Login",
          binds=not version.startswith("42.5."))  # Debian 13's 42.7.7 supports channel binding
