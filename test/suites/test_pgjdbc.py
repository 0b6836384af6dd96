"""The tests of pgjdbc that need a server, through pgtorii, compared with a direct connection."""

import re
import subprocess
import zlib
from pathlib import Path

import harness
import sources
from compared_suite import RUNNERS, Suite

TEST_LIMIT = 900
JARS = Path("/usr/share/java")
LIBRARIES = """apiguardian-api hamcrest junit4 junit-jupiter-api junit-jupiter-engine junit-jupiter-params opentest4j
    junit-platform-commons junit-platform-engine junit-platform-launcher junit-vintage-engine univocity-parsers"""
PACKAGES = """core jdbc test/core test/extensions test/jdbc2 test/jdbc2/optional test/jdbc3 test/jdbc4 test/jdbc4/jdbc41
    test/jdbc42 test/plugin test/util test/xa"""
USES_SERVER = re.compile(r"openDB|openPrivilegedDB|extends \w*Base\w*Test|extends CursorFetchTest")
NEEDS_OTHER_LIBRARIES = re.compile(r"import (uk\.org|se\.jiderhamn)|StubEnvironment")  # which Debian does not have
EXCLUDED_CLASSES = {
    # They connect to other addresses or ports, or load other files.
    "ConnectTimeoutTest", "LoginTimeoutTest", "ConnectionValidTest", "ObjectFactoryTest", "PgSQLXMLTest",
    "ChannelBindingRequiredTest",  # needs TLS
    "CopyLargeFileTest", "TypeCacheDLLStressTest", "RefCursorFetchTest",  # too slow
    "QuotationTest", "SetObject310Test",  # thousands of cases for the driver's own parser and time zones
}


def java_files() -> dict[Path, str]:
    texts = {path: path.read_text() for path in sorted(sources.tree_of("libpgjava").glob("src/test/java/**/*.java"))}
    return {path: text for path, text in texts.items() if not NEEDS_OTHER_LIBRARIES.search(text)}


def selected_test_classes() -> list[str]:
    root = sources.tree_of("libpgjava") / "src/test/java/org/postgresql"
    paths = [path.relative_to(root) for path, text in java_files().items() if USES_SERVER.search(text)]
    return [".".join(path.with_suffix("").parts) for path in paths
            if str(path.parent) in PACKAGES.split() and path.stem not in EXCLUDED_CLASSES]


def class_path() -> str:
    """Returns the Java class path. Compiles the tests first, unless an earlier run has."""
    tree = sources.tree_of("libpgjava")
    jars = [sources.tree_of("libpostgresql-jdbc-java") / "usr/share/java/postgresql.jar",
            *(JARS / f"{name}.jar" for name in LIBRARIES.split())]
    if missing := [jar.name for jar in jars if not jar.exists()]:
        raise harness.Skip(f"{missing[0]} is not installed")
    libraries = ":".join(map(str, jars))
    runner = RUNNERS / "RunTests.java"
    compiled = tree.with_name(f"classes-{zlib.crc32(runner.read_bytes()):08x}")
    if not compiled.exists():
        with sources.atomic_directory(compiled) as unfinished:
            subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-cp",
                            f"{JARS}/eclipse-jdt-core.jar:{JARS}/eclipse-jdt-core-compiler-batch.jar",
                            "org.eclipse.jdt.internal.compiler.batch.Main", "-17", "-nowarn", "-proc:none", "-encoding",
                            "UTF-8", "-cp", libraries, "-d", unfinished, runner, *java_files()], check=True)
    return f"{compiled}:{tree}/src/test/resources:{libraries}"


def command(_work_dir: Path, port: int) -> list:
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1536m", "-cp", class_path(),
            f"-Dbuild.properties.relative.path={sources.tree_of('libpgjava')}", "-Dtest.url.PGHOST=127.0.0.1",
            f"-Dtest.url.PGPORT={port}", "RunTests"]


def prepare(cluster: harness.Cluster) -> None:
    cluster.primary.run("CREATE ROLE test LOGIN PASSWORD 'test'")
    cluster.primary.run("CREATE DATABASE test OWNER test")
    cluster.primary.run("CREATE EXTENSION hstore; CREATE EXTENSION lo", dbname="test")
    for server in cluster.servers:  # passwords for the users that tests create
        server.write_hba("host all postgres,test 127.0.0.1/32 trust", "host all all 127.0.0.1/32 md5")
    cluster.wait_for_replay()


def test_session_pooling():
    Suite("libpgjava", selected_test_classes(), command, prepare).check("session")


def test_transaction_pooling():
    Suite("libpgjava", selected_test_classes(), command, prepare).check("transaction")
