"""Fetches third-party test suites from Debian's source packages.

They are kept between runs in a directory outside the repository, which the servers can read. If apt cannot fetch one,
PGTORII_SUITE_SOURCES may name a directory with folders named after the source packages: psycopg3, asyncpg.
"""

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import harness
from run import Skip

CACHE_DIRECTORY = Path("/var/tmp/pgtorii-suites")
SOURCE_LISTS = Path("/etc/apt/sources.list.d")

SERVER = f"postgresql-{harness.find_server_programs().parent.name}"
HEADERS = SERVER.replace("postgresql", "postgresql-server-dev")
DRIVERS = {"psycopg3": "python3-psycopg", "asyncpg": "python3-asyncpg"}  # source package: installed binary package
# Django and pgjdbc are unpacked, not installed, from a fixed Debian release, because tests are selected by name.
RELEASE = "trixie"

_trees: dict[str, Path] = {}
_errors: dict[str, str] = {}


def get_all() -> None:
    """Gets what the suites need; no other function here uses the network."""
    CACHE_DIRECTORY.mkdir(exist_ok=True)
    with (CACHE_DIRECTORY / "lock").open("w") as lock:  # suites start concurrently, and each fetches what is missing
        fcntl.flock(lock, fcntl.LOCK_EX)
        _fetch_installed_version(SERVER, SERVER, _unpack_source)
        _fetch_installed_version(HEADERS, SERVER, _unpack_package)
        for source, package in DRIVERS.items():
            _fetch_installed_version(source, package, _unpack_source)
        _fetch_from_release({"python-django": _unpack_source, "libpgjava": _unpack_source,
                             "libpostgresql-jdbc-java": _unpack_package})


def tree_of(name: str) -> Path:
    """Returns the directory of an unpacked package. Skips the test if the package could not be fetched."""
    if name not in _trees:
        raise Skip(f"no sources of {name}: {_errors[name]}")
    return _trees[name]


def _fetch_installed_version(name: str, installed: str, unpack) -> None:
    try:
        version = _call("dpkg-query", "-W", "-f", "${source:Version}", installed)
        target = CACHE_DIRECTORY / f"{name}_{version}"
        if not target.exists():
            _add_source_lists()
            with atomic_directory(target) as unfinished:
                unpack(f"{name}={version}", unfinished)
        _trees[name] = target / "tree"
    except RuntimeError as error:
        fallback = Path(os.environ.get("PGTORII_SUITE_SOURCES", "/nonexistent")) / name
        if fallback.is_dir():
            _trees[name] = fallback
        else:
            _errors[name] = str(error)


def _fetch_from_release(packages: dict) -> None:
    with tempfile.TemporaryDirectory() as lists:
        options = None
        for name, unpack in packages.items():
            target = CACHE_DIRECTORY / f"{name}_{RELEASE}"
            try:
                if not target.exists():
                    options = options or _fetch_release_lists(Path(lists))
                    with atomic_directory(target) as unfinished:
                        unpack(name, unfinished, *options)
                _trees[name] = target / "tree"
            except RuntimeError as error:
                _errors[name] = str(error)


def _fetch_release_lists(target: Path) -> list[str]:
    """Returns the options with which apt uses the lists of RELEASE, from the system's mirror, instead of its own."""
    mirrors = _call("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    if not mirrors:
        raise RuntimeError("apt has no Debian mirror")
    entry = f"[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirrors[0]} {RELEASE} main"
    (target / "sources.list").write_text(f"deb {entry}\ndeb-src {entry}\n")
    (target / "lists" / "partial").mkdir(parents=True, exist_ok=True)
    options = [f"-oDir::Etc::SourceList={target}/sources.list", "-oDir::Etc::SourceParts=-",
               f"-oDir::State::Lists={target}/lists", "-oDir::State::Status=/dev/null", f"-oDir::Cache={target}"]
    _call("apt-get", *options, "-qq", "update")
    return options


def _unpack_source(wanted: str, target: Path, *options: str) -> None:
    _call("apt-get", *options, "-qq", "source", "--download-only", wanted, where=target)
    (description,) = target.glob("*.dsc")
    _call("dpkg-source", "-x", description, target / "tree")


def _unpack_package(wanted: str, target: Path, *options: str) -> None:
    """Extracts a binary package, without installing it or its dependencies."""
    _call("apt-get", *options, "-qq", "download", wanted, where=target)
    (archive,) = target.glob("*.deb")
    _call("dpkg-deb", "-x", archive, target / "tree")


@contextlib.contextmanager
def atomic_directory(target: Path):
    """Yields a temporary directory and renames it on success, so an interrupted run leaves no partial result."""
    unfinished = target.with_name(f"{target.name}.new")
    shutil.rmtree(unfinished, ignore_errors=True)
    unfinished.mkdir()
    try:
        yield unfinished
        unfinished.rename(target)
    finally:
        shutil.rmtree(unfinished, ignore_errors=True)


def _add_source_lists() -> None:
    """Adds deb-src entries for apt's Debian mirrors, unless it has some."""
    if _call("apt-get", "indextargets", "--format", "$(URI)", "Created-By: Sources", "Origin: Debian"):
        return
    entries = _call("apt-get", "indextargets", "--format", "$(SOURCESENTRY)", "Created-By: Packages", "Origin: Debian")
    for path in {Path(entry.rpartition(":")[0]) for entry in entries.split()}:
        text = re.sub(r"^(Types:.*|deb\b)", lambda found: "deb-src" if found[1] == "deb" else "Types: deb-src",
                      path.read_text(), flags=re.MULTILINE)
        (SOURCE_LISTS / f"pgtorii-suites-{path.name}").write_text(text)
    _call("apt-get", "-qq", "update")


def _call(*command, where: Path = Path("/")) -> str:
    """Returns a program's output. On failure, raises RuntimeError with the end of its error output."""
    done = subprocess.run(command, cwd=where, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]}: {done.stderr.strip()[-300:]}")
    return done.stdout
