"""The cross build for arm64, under qemu-user."""

import os
import re

import portability
from gate import Gate
from installation import ROOT, call, unpack

STANDBYS = 1
TEST_LIMIT = 5400
BUILD = ROOT / "build/arm64"


def test_the_packaged_program_serves_pgbench(cluster):
    portability.require_debian_12()
    call(ROOT / "packaging/build", "arm64")
    assert len([*BUILD.glob("pgtorii-*.aarch64.rpm"), *BUILD.glob("pgtorii-*-aarch64.tar.gz")]) == 2
    packaged = unpack(next(BUILD.glob("pgtorii_*_arm64.deb"))) / "usr/bin/pgtorii"
    assert portability.violations(packaged) == []

    class EmulatedProxy(Gate):
        def launcher(self) -> list:
            return ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", ROOT / "build/arm64-root", packaged]

    with EmulatedProxy(cluster) as gate:
        pgbench = [cluster.programs / "pgbench", "-h", "127.0.0.1", "-p", gate.port, "-U", "postgres"]
        call(*pgbench, "-i", "postgres")
        cluster.wait_for_replay()
        for mode in ("simple", "extended", "prepared"):
            for script in ("tpcb-like", "select-only"):
                output = call(*pgbench, "-n", "-M", mode, "-b", script, "-c", 8, "-t", 100, "postgres")
                assert "actually processed: 800/800" in output
    assert cluster.primary.one("SELECT count(*) FROM pgbench_history") == 3 * 800
    assert cluster.primary.one("SELECT sum(delta) = (SELECT sum(abalance) FROM pgbench_accounts) FROM pgbench_history")
    assert cluster.standbys[0].statements(containing="SELECT abalance")


def test_the_unit_tests_pass():
    portability.require_debian_12()
    call("cmake", "--preset", "arm64", cwd=ROOT)
    call("cmake", "--build", BUILD, "-j", os.cpu_count())
    output = call("ctest", "--test-dir", BUILD, "--output-on-failure", "-L", "^unit$", "-j", os.cpu_count())
    assert len(re.findall(r"_unit_\w+ \.* +Passed", output)) == 7, output
