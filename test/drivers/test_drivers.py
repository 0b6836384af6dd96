"""Drivers that Debian has, and test/run installs."""

import subprocess
from pathlib import Path

from gate import Gate
from play import PROGRAMS, check, compile_java, must_have, prepare, works  # noqa: F401  the runner calls prepare

STANDBYS = 1


def check_python(cluster, program: str, module: str, *packages: str) -> None:
    must_have(works("/usr/bin/python3", "-c", f"import {module}"), *packages)
    check(cluster, program, ["/usr/bin/python3", PROGRAMS / f"{program}.py"])


def test_psycopg(cluster):
    check_python(cluster, "python_psycopg", "psycopg", "python3-psycopg")


def test_asyncpg(cluster):
    check_python(cluster, "python_asyncpg", "asyncpg", "python3-asyncpg")


def test_odbc(cluster):
    must_have(bool(list(Path("/usr/lib").glob("*/odbc/psqlodbcw.so"))), "odbc-postgresql")
    check_python(cluster, "odbc_pyodbc", "pyodbc", "python3-pyodbc", "unixodbc")


def test_perl(cluster):
    must_have(works("/usr/bin/perl", "-MDBD::Pg", "-e", "1"), "libdbd-pg-perl")
    check(cluster, "perl_dbd", ["/usr/bin/perl", PROGRAMS / "perl_dbd.pl"])


def test_ruby(cluster):
    must_have(works("/usr/bin/ruby", "-rpg", "-e", "0"), "ruby", "ruby-pg")
    check(cluster, "ruby_pg", ["/usr/bin/ruby", PROGRAMS / "ruby_pg.rb"])


def test_jdbc(cluster):
    check(cluster, "Jdbc",
          ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", compile_java("Jdbc.java"), "Jdbc"])


def test_jdbc_runs_the_commands_of_pgtorii(cluster):
    with Gate(cluster, pool_mode="transaction") as gate:
        subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", compile_java("JdbcCommands.java"),
                        "JdbcCommands", str(gate.port)], check=True, timeout=120)
