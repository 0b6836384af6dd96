"""A clone of the last commit in a clean Debian 13: ./quickstart, and the tests with its libraries."""

import functools
import os
import signal

import harness
from installation import CleanRoot, call, clone

TEST_LIMIT = 5400
# Written with the prefix, because release.py finds the modules that a test uses by their full names.
MAIN_MODULES = [each.removeprefix("test_") for each in (
    "test_routing", "test_protocol", "test_settings", "test_cancel", "test_failover", "test_promotion", "test_causal",
    "test_foreign_rows", "test_auth_matrix", "test_watchdog_members")]


@functools.cache
def debian_13() -> CleanRoot:
    root = CleanRoot("trixie")
    clone(root.path / "src")
    root.install_toolchain()
    (root.path / "ccache").mkdir()
    root.ccache = call("ccache", "--get-config", "cache_dir").strip()
    return root


def test_quickstart_serves_psql():
    root = debian_13()
    port, *servers = (str(harness.hold_port()) for _ in range(4))
    log = harness.LogFile(harness.make_directory() / "log")
    command = root.command("env", f"GATE_PORT={port}", f"SERVER_PORTS={' '.join(servers)}", "/src/quickstart")
    process = harness.start_process(command, log.path, as_owner=False)
    harness.wait_until(lambda: "Ctrl-C stops" in log.since() or process.poll() is not None, "it serves", TEST_LIMIT)
    assert process.poll() is None, log.since()

    def psql(sql: str) -> str:
        return root.run("psql", "-h", "localhost", "-p", port, "-U", "postgres", "-XAtc", sql).strip()

    assert psql("SHOW server_version").startswith("17.")
    assert psql("CREATE TABLE t AS SELECT 1") == "SELECT 1"
    harness.wait_until(lambda: psql("SELECT inet_server_port()") in servers[1:], "a standby gets a read")
    process.send_signal(signal.SIGTERM)
    assert harness.wait_for_end(process) == 128 + signal.SIGTERM


def test_the_unit_tests_and_the_main_cluster_tests_pass():
    output = debian_13().run("bash", "-ec", f"""
        cd /src
        source test/packages.sh
        install_packages build demo unit test full
        cmake --preset release
        cmake --build --preset release -j {os.cpu_count()}
        ctest --test-dir build/release --output-on-failure -j {os.cpu_count()} \
            -R '_unit_|_cluster_({"|".join(MAIN_MODULES)})$'
    """)
    assert output.count(" Passed ") == 7 + len(MAIN_MODULES), output[-5000:]
