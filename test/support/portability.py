"""What the portable program may need from the system."""

import platform
import re
import subprocess
from pathlib import Path

from harness import Skip

LIBRARIES = {"libc.so.6", "libm.so.6", "ld-linux-x86-64.so.2", "ld-linux-aarch64.so.1",
             "libssl.so.3", "libcrypto.so.3", "libpam.so.0"}
NEWEST_VERSIONS = {"GLIBC": (2, 34), "OPENSSL": (3, 0, 0), "LIBPAM": (1, 4)}


def require_debian_12() -> None:
    if platform.freedesktop_os_release().get("VERSION_CODENAME") != "bookworm":
        raise Skip("the portable program is built on Debian 12")


def is_allowed(version: str) -> bool:
    match = re.fullmatch(r"(\w+)_([\d.]+)", version)
    return bool(match) and tuple(map(int, match[2].split("."))) <= NEWEST_VERSIONS.get(match[1], ())


def violations(program: Path) -> list[str]:
    """Returns the program's search paths, and the libraries and symbol versions that it needs but may not use."""
    text = subprocess.run(["env", "LC_ALL=C", "readelf", "--wide", "--dynamic", "--version-info", program],
                          check=True, capture_output=True, text=True).stdout
    libraries = re.findall(r"\((?:NEEDED|RPATH|RUNPATH)\).*\[(.*)\]", text)
    versions = re.findall(r"Name: (\S+)", text)
    assert libraries and versions, text
    return [each for each in libraries if each not in LIBRARIES] + [each for each in versions if not is_allowed(each)]
