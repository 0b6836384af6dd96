"""Static libraries do not slow down the portable program. The measure is instructions, not time."""

import os

import portability
from gate import Gate
from installation import ROOT, call

TEST_LIMIT = 7200


def test_the_portable_program_is_as_fast_as_one_with_shared_libraries():
    portability.require_debian_12()
    build = ROOT / "build/shared-libraries"
    call("cmake", "--preset", "release", "-B", build, "-DPGTORII_PORTABLE=OFF", "-DPGTORII_TESTS=OFF", cwd=ROOT)
    call("cmake", "--build", build, "--target", "pgtorii", "-j", os.cpu_count())
    assert "libsimdjson" in call("ldd", build / "pgtorii") and "libsimdjson" not in call("ldd", Gate.program)
    print(call(ROOT / "bench/compare_builds", Gate.program, build / "pgtorii"))
