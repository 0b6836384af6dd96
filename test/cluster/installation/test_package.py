"""pgtorii runs outside the source tree, installed from a package into a clean root or built from a clone."""

import os
import re
import subprocess

import harness
import portability
from gate import Gate
from installation import ROOT, BareRoot, CleanRoot, assert_serves, call, make_package, settings, unpack
from run import Skip

STANDBYS = 1
COMPILES_CLONE = os.environ.get("PGTORII_INSTALL") == "1"
TEST_LIMIT = 6000 if COMPILES_CLONE else 600  # seconds; the other tests download a base system
SYSTEMD_UNIT = "/usr/lib/systemd/system/pgtorii.service"


def test_the_program_needs_only_glibc_openssl_and_pam():
    portability.require_debian_12()
    assert portability.violations(Gate.program) == []


def test_the_portability_check_finds_other_libraries_and_newer_symbols():
    program = harness.make_directory() / "program"
    call("g++", "-x", "c++", "-o", program, "-",
         input="#include <stdlib.h>\nint main() { throw arc4random(); }")
    assert {"libstdc++.so.6", "GLIBC_2.36"} <= set(portability.violations(program))


def test_all_packages_have_the_same_program_and_the_licenses():
    portability.require_debian_12()
    version = re.search(r"\(pgtorii (.*)\)", call("sh", "-c", '"$0" --version 2>&1', Gate.program))[1]
    programs = set()
    for generator in ("DEB", "RPM", "TGZ"):
        package = make_package(generator=generator)
        assert version in package.name
        prefix, = unpack(package).iterdir()
        programs.add((prefix / "bin/pgtorii").read_bytes())
        licenses = prefix / "share/doc/pgtorii/licenses"
        for name in ("boost", "fmt", "gcc-runtime", "libidn", "libpg_query", "re2", "simdjson", "spdlog"):
            text = (licenses / name).read_text()
            assert "Copyright" in text
            for cited in re.findall(r"/usr/share/(common-licenses/[\w.-]*\w)", text):
                assert (licenses / cited).stat().st_size > 1000
    assert len(programs) == 1


def test_the_program_of_the_rpm_serves_with_the_files_of_pgpool(cluster):
    portability.require_debian_12()
    root = BareRoot(make_package(generator="RPM"))
    port = harness.hold_port()
    root.write("/etc/pgpool-II/pgpool.conf", settings(cluster, port, "/tmp", "/tmp") + "enable_pool_hba = on\n")
    root.write("/etc/pgpool-II/pool_hba.conf", "host all all all trust\n")
    root.write("/etc/pgpool-II/pcp.conf", "")
    assert_serves(cluster, port, *root.start())

    # This root has no LDAP library, which must lock out only the users of that method.
    root.write("/etc/pgpool-II/pool_hba.conf",
               'host all alice all ldap ldapserver=127.0.0.1 ldapprefix="uid="\nhost all all all trust\n')
    assert "could not load the OpenLDAP client library" in root.run("pgtorii", "--check-config")
    process, log = root.start()
    harness.LogFile(log).wait_for("successfully started", alive=process)
    psql = [cluster.programs / "psql", "-XAtc", "SELECT 1"]
    address = f"host=127.0.0.1 port={port} dbname=postgres password=any"
    refused = subprocess.run([*psql, f"{address} user=alice"], capture_output=True, text=True)
    assert 'authentication failed for user "alice"' in refused.stderr
    assert call(*psql, f"{address} user=postgres") == "1\n"
    root.run("pgtorii", "-m", "fast", "stop")
    assert harness.wait_for_end(process) == 0

    for preferred in ("/etc/pgpool2", "/etc/pgtorii"):
        root.write(f"{preferred}/pgpool.conf", settings(cluster, port, "/tmp", "/tmp"))
        assert f"{preferred}/pgpool.conf" in root.run("pgtorii", "--check-config")


def test_files_under_etc_suit_the_user_of_the_service(cluster):
    portability.require_debian_12()
    root = BareRoot(make_package())

    def check_command_output(user: str = "postgres") -> str:
        return subprocess.run(root.command("pgtorii", "check", user=user), stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True).stdout

    directory = root.path / "etc/pgpool-II"
    conf = settings(cluster, harness.hold_port(), "/tmp", "/missing")
    root.write("/etc/pgpool-II/pgpool.conf", conf + "ssl = on\nssl_key = 'key'\nssl_cert = 'certificate'\n")
    call("sh", "-ec", "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=localhost -keyout key -out certificate;"
         "chown 0:26 key; chmod 640 key; chown 26:26 pgpool.conf", cwd=directory)
    (root.path / "usr/bin/pg_md5").symlink_to("pgtorii")
    root.run("pg_md5", "-m", "-u", "alice", "secret")
    assert call("stat", "--format=%u %a", directory / "pool_passwd") == "26 600\n"
    assert "Set work_dir = '/var/lib/pgtorii'" in check_command_output()
    assert "group or world access" not in check_command_output("root")

    root.write("/etc/pgpool-II/pgpool.conf", conf + "pid_file_name = 'pid'\n")
    os.chown(directory, 26, 26)
    assert "service cannot write" not in check_command_output()
    (root.path / "run/systemd/system").mkdir(parents=True)
    assert "service cannot write /etc/pgpool-II/pid for pid_file_name" in check_command_output()

    root.write("/etc/pgpool-II/pgpool.conf", conf + "failover_command = '/script'\n")
    root.write("/script", "exit 0\n")
    (root.path / "script").chmod(0o711)
    assert "/script is not readable by user postgres" in check_command_output()
    (root.path / "script").chmod(0o755)
    assert "/script" not in check_command_output()

    root.write("/etc/pgtorii/pgpool.conf", conf)
    root.write("/users", "alice:secret\n")
    passwd = ["pgtorii", "passwd", "-m", "-i", "/users"]
    root.run(*passwd)
    for name in ("pool_passwd", "pool_key"):
        assert call("stat", "--format=%u:%g %a", root.path / "etc/pgtorii" / name) == "0:26 640\n"
    (root.path / "etc/pgtorii/pool_key").unlink()
    refused = subprocess.run(root.command(*passwd), capture_output=True, text=True)
    assert refused.returncode != 0 and "the key of the existing passwords" in refused.stderr

    (root.path / "etc/pgtorii").chmod(0o700)
    assert '"/etc/pgtorii/pgpool.conf": Permission denied' in check_command_output()


def test_a_later_commit_has_a_later_version():
    """The later commit has an earlier local time. A shallow clone and an archive must get the same version."""
    origin = harness.make_directory() / "origin"
    (origin / "packaging").mkdir(parents=True)
    for name in (".gitattributes", "packaging/version.cmake"):
        (origin / name).write_text((ROOT / name).read_text())
    if "$Format" not in (origin / "packaging/version.cmake").read_text():
        raise Skip("this is an archive, with a fixed version")
    (origin / "CMakeLists.txt").write_text("cmake_minimum_required(VERSION 4.4)\n"
                                           "project(p VERSION 0.2.0 LANGUAGES CXX)\ninclude(packaging/version.cmake)\n")

    def commit(date: str) -> None:
        call("git", "-C", origin, "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-qm", "test",
             "--allow-empty", "--no-gpg-sign", env={**os.environ, "GIT_COMMITTER_DATE": date})

    def built_version(source) -> str:
        if not (source / "build").exists():
            call("cmake", "-G", "Ninja", "-S", source, "-B", source / "build")
        call("cmake", "--build", source / "build")
        return (source / "build/version.cpp").read_text().split('"')[1]

    call("sh", "-c", "git init -q && git add .", cwd=origin)
    commit("2027-01-31T21:00:00+09:00")
    first = built_version(origin)
    assert re.fullmatch(r"0\.2\.0\+20270131120000\.g[0-9a-f]{7}", first)
    commit("2027-01-31T04:00:01-08:00")
    second = built_version(origin)
    call("dpkg", "--compare-versions", "0.1.0", "lt", first)
    call("dpkg", "--compare-versions", first, "lt", second)
    call("sh", "-c", "git clone -q --depth=1 file://$PWD shallow && git archive --prefix=archive/ HEAD | tar -xm",
         cwd=origin)
    assert built_version(origin / "shallow") == built_version(origin / "archive") == second


def test_the_package_serves_in_a_clean_root(cluster):
    package = make_package("0.1.0")
    root = CleanRoot()
    root.install(package)
    unit = (root.path / SYSTEMD_UNIT.lstrip("/")).read_text()
    command = re.search(r"^ExecStart=(.*)$", unit, re.MULTILINE)[1].split()
    user = re.search(r"^User=(.*)$", unit, re.MULTILINE)[1]
    for directory in re.findall(r"^RuntimeDirectory=(.*)$", unit, re.MULTILINE):  # as systemd would
        root.run("install", "-d", "-o", user, "-g", user, f"/run/{directory}")

    conf = root.path / "etc/pgtorii/pgpool.conf"
    port = harness.hold_port()
    conf.write_text(settings(cluster, port, "/run/pgtorii", "/var/lib/pgtorii"))
    assert "0 errors, 0 warnings" in root.run("pgtorii", "check", user=user)
    log = harness.make_directory() / "log"
    assert_serves(cluster, port,
                  harness.start_process(["chroot", f"--userspec={user}:{user}", root.path, *command], log,
                                        as_owner=False), log)
    root.run("pcp_node_count", "--version")

    root.run("apt-get", "install", "-qy", "--no-install-recommends", "systemd")
    root.run("systemd-analyze", "verify", SYSTEMD_UNIT, SYSTEMD_UNIT.replace(".service", ".socket"))

    # An upgrade and a removal keep the configuration and the state. A purge deletes them.
    edited, remembered = conf.read_text(), (root.path / "var/lib/pgtorii/pgpool_status").read_text()
    root.install(make_package("0.1.1"))
    assert "0.1.1" in root.run("dpkg-query", "-W", "pgtorii")
    root.run("apt-get", "remove", "-qy", "pgtorii")
    assert not root.has("/usr/bin/pgtorii") and not root.has("/usr/bin/pcp_node_count")
    assert conf.read_text() == edited
    assert (root.path / "var/lib/pgtorii/pgpool_status").read_text() == remembered
    root.run("apt-get", "purge", "-qy", "pgtorii")
    assert not root.has("/etc/pgtorii") and not root.has("/var/lib/pgtorii")


def test_a_clone_installs_elsewhere(cluster):
    if not COMPILES_CLONE:
        raise harness.NotApplicable("PGTORII_INSTALL=1 compiles and installs a clone")
    if not (ROOT / ".git").exists():
        raise Skip("this is no clone itself")
    clone, prefix = harness.make_directory() / "clone", harness.make_directory()
    call("git", "-c", "safe.directory=*", "clone", "-q", f"file://{ROOT}", clone)
    # An unoptimized build compiles faster, and only the installation is tested here.
    call("cmake", "-S", clone, "--preset", "debug", "-DPGTORII_TESTS=OFF",
         "-DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON", "-DCMAKE_CXX_FLAGS_DEBUG=-O0", cwd=clone)
    call("cmake", "--build", clone / "build/debug", "-j", os.cpu_count())
    call("cmake", "--install", clone / "build/debug", "--prefix", prefix)
    call("rm", "-rf", clone)
    port, directory = harness.hold_port(), harness.make_directory()
    (directory / "pgpool.conf").write_text(settings(cluster, port, str(directory), str(directory)))
    log = directory / "log"
    assert_serves(cluster, port,
                  harness.start_process([prefix / "bin/pgtorii", "-n", "-f", directory / "pgpool.conf"], log,
                                        as_owner=True), log)
