"""The portable packages on other systems, and over earlier releases."""

import contextlib
import functools
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import harness
import portability
import psycopg2
from auth_roles import Directory
from gate import Gate
from installation import ROOT, BareRoot, CleanRoot, assert_serves, call, make_package, settings

STANDBYS = 1
TEST_LIMIT = 3600
RELEASE_COMMITS = {"0.1.0": "6add227", "0.2.0": "fe0e61f"}
CONF = "/etc/pgtorii/pgpool.conf"


def prepare(cluster):
    cluster.run("CREATE ROLE alice LOGIN; CREATE ROLE bob LOGIN")
    cluster.ldap = Directory(["alice"])


@functools.cache
def package(generator: str) -> Path:
    portability.require_debian_12()
    return make_package(generator=generator)


def build_release(release: str) -> Path:
    """Builds an earlier release. Returns the build directory, which is kept for later runs."""
    portability.require_debian_12()
    commit = RELEASE_COMMITS[release]
    source = ROOT / "build" / commit
    if not source.exists():
        archive = subprocess.run(["git", "-C", ROOT, "archive", f"--prefix={commit}/", commit],
                                 capture_output=True)
        if archive.returncode != 0:
            raise harness.Skip(f"this checkout lacks commit {commit}")
        subprocess.run(["tar", "-xC", source.parent], input=archive.stdout, check=True)
    call("cmake", "--preset", "debug", "-DPGTORII_TESTS=OFF", "-DCMAKE_UNITY_BUILD=ON", "-DCMAKE_CXX_FLAGS_DEBUG=-O0",
         cwd=source)
    call("cmake", "--build", source / "build/debug", "-j", os.cpu_count())
    return source / "build/debug"


@contextlib.contextmanager
def running_proxy(root):
    process, log = root.start()
    harness.LogFile(log).wait_for("successfully started", alive=process)
    yield
    process.send_signal(signal.SIGINT)
    assert harness.wait_for_end(process) == 0


def connect(port: int, user: str = "postgres", **more) -> harness.Session:
    return harness.Session(host="127.0.0.1", port=port, user=user, dbname="postgres", **more)


def check_the_deb(cluster, suite: str) -> None:
    """Installs the package in a clean Debian release, and checks routing and logins by TLS, LDAP and PAM."""
    deb, root, port = package("DEB"), CleanRoot(suite), harness.hold_port()
    root.install(deb)
    conf = settings(cluster, port, "/tmp", "/var/lib/pgtorii")
    root.write(CONF, conf)
    assert_serves(cluster, port, *root.start())

    root.run("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048", "-subj", "/CN=localhost",
             "-keyout", "/tmp/key", "-out", "/tmp/certificate", user="postgres")
    root.write(CONF, conf + "enable_pool_hba = on\nssl = on\nssl_key = '/tmp/key'\nssl_cert = '/tmp/certificate'\n")
    root.write("/etc/pgtorii/pool_hba.conf",
               f"hostssl all alice all ldap {cluster.ldap.options}\nhostssl all bob all pam pamservice=test\n")
    root.write("/etc/pam.d/test",
               "auth required pam_exec.so expose_authtok /bin/grep -qzx right\naccount required pam_permit.so\n")
    with running_proxy(root):
        for user in ("alice", "bob"):
            with connect(port, user, password="right", sslmode="require") as session:
                assert session.one("SELECT current_user") == user
            try:
                connect(port, user, password="wrong", sslmode="require")
                raise AssertionError("a wrong password was accepted")
            except psycopg2.OperationalError as failure:
                assert "authentication failed" in str(failure)


def test_the_deb_on_debian_12(cluster):
    check_the_deb(cluster, "bookworm")


def test_the_deb_on_debian_13(cluster):
    check_the_deb(cluster, "trixie")


def check_the_upgrade_from(release: str) -> None:
    """The saved state must survive the upgrade: node 1 has replaced node 0, which runs again, and node 2 is
    detached."""
    previous, root, port = make_package(build=build_release(release)), CleanRoot("bookworm"), harness.hold_port()
    root.install(previous)

    def write() -> int | None:
        with contextlib.suppress(psycopg2.Error), connect(port) as session:
            return session.one("INSERT INTO t DEFAULT VALUES RETURNING inet_server_port()")

    def config_and_state_files() -> dict:
        return {path: (path.read_bytes(), path.stat().st_mode, path.stat().st_uid)
                for directory in ("etc/pgtorii", "var/lib/pgtorii") for path in (root.path / directory).iterdir()}

    with harness.Cluster(2) as cluster:
        old, new, _ = cluster.servers
        cluster.run("CREATE TABLE t ()")
        conf = settings(cluster, port, "/tmp", "/var/lib/pgtorii")
        root.write(CONF, conf + "auto_promote = on\nhealth_check_period = 1\nhealth_check_user = 'postgres'\n")
        root.write("/etc/pgtorii/pcp.conf", "admin:" + root.run("pg_md5", "secret"))
        root.write("/.pcppass", "*:*:admin:secret\n")
        (root.path / ".pcppass").chmod(0o600)
        pcp = ["-h", "127.0.0.1", "-p", conf.partition("pcp_port = ")[2].split()[0], "-U", "admin", "-w"]
        with running_proxy(root):
            harness.wait_until(lambda: write() == old.port, "node 0 is the primary")
            root.run("env", "PCPPASSFILE=/.pcppass", "pcp_detach_node", *pcp, 2)
            old.stop()
            harness.wait_until(lambda: write() == new.port, "node 1 is the primary")
        old.start()

        before = config_and_state_files()
        assert root.path / "var/lib/pgtorii/pgtorii_ha" in before
        root.install(package("DEB"))  # apt would refuse a downgrade
        root.run("apt-get", "autoremove", "-qy")
        assert config_and_state_files() == before
        version = call("dpkg-deb", "--field", package("DEB"), "Version").strip()
        with running_proxy(root), connect(port) as session:
            assert version in session.one("SHOW POOL_VERSION")
            assert write() == new.port
            assert [row[3] for row in session.rows("SHOW POOL_NODES")] == ["down", "up", "down"]
            assert root.run("env", "PCPPASSFILE=/.pcppass", "pcp_node_count", *pcp) == "3\n"


def test_the_deb_upgrades_0_1_0():
    check_the_upgrade_from("0.1.0")


def test_the_deb_upgrades_0_2_0():
    check_the_upgrade_from("0.2.0")


def test_watchdogs_of_earlier_releases_are_upgraded():
    for release in RELEASE_COMMITS:
        output = call(sys.executable, "-B", ROOT / "test/cluster/run.py", "--program", Gate.program,
                      "test_watchdog_record", "is_upgraded",
                      env={**os.environ, "PGTORII_PREVIOUS": str(build_release(release) / "pgtorii")})
        assert "2 passed" in output, output


def test_the_rpm_and_the_tarball_prepare_a_host_without_postgresql(cluster):
    """The test runs in Debian, where rpm runs the package's scripts, but cannot check its dependencies."""
    rpm, root, port = package("RPM"), CleanRoot("trixie"), harness.hold_port()
    root.run("apt-get", "install", "-qy", "--no-install-recommends", "rpm", "passwd")
    conf = "".join(f"{line}\n" for line in settings(cluster, port, "DEFAULT", "DEFAULT").splitlines()
                   if "DEFAULT" not in line)
    root.write("/etc/pgpool-II/pgpool.conf", conf)
    root.write("/etc/pgpool-II/pcp.conf", "")
    for each in (make_package("0.1.9", "RPM"), rpm):
        shutil.copy(each, root.path / "tmp")
        root.run("rpm", "--upgrade", "--nodeps", f"/tmp/{each.name}")
        assert root.has("/usr/bin/pcp_node_count") and not root.has("/etc/pgtorii")
        assert_serves(cluster, port, *root.start())
    root.run("rpm", "--erase", "pgtorii")
    assert not root.has("/usr/bin/pcp_node_count") and not root.has("/usr/share/pgtorii")

    shutil.rmtree(root.path / "etc/pgpool-II")
    root.write("/etc/pgtorii/pool_passwd", "alice:TEXTright\n")
    call("tar", "-xf", package("TGZ"), "-C", root.path / "usr/local", "--strip-components=1", "--no-same-owner")
    root.run("/usr/local/share/pgtorii/setup")
    assert root.has("/usr/local/bin/pcp_node_count") and root.has(CONF) and root.has("/run/pgtorii")
    assert root.run("cat", "/etc/pgtorii/pool_passwd") == "alice:TEXTright\n"
    root.run("sh", "-c", "chown postgres /etc/pgtorii/pool_passwd && chmod 600 /etc/pgtorii/pool_passwd")
    root.write(CONF, conf)
    assert_serves(cluster, port, *root.start())


def test_the_rpm_with_glibc_2_34(cluster):
    if not shutil.which("micromamba") or os.uname().machine != "x86_64":
        raise harness.Skip("glibc 2.34 for x86-64 comes from conda-forge, by micromamba")
    prefix = harness.make_directory() / "glibc"
    call("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "--no-deps", "sysroot_linux-64=2.34")
    root, port = BareRoot(package("RPM"), next(prefix.glob("*/sysroot/lib64"))), harness.hold_port()
    assert "version 2.34" in root.run("/lib64/libc.so.6")
    root.write("/etc/pgpool-II/pgpool.conf", settings(cluster, port, "/tmp", "/tmp"))
    root.write("/etc/pgpool-II/pcp.conf", "")
    assert_serves(cluster, port, *root.start())
    # An invalid option is reported through an exception, which needs the unwinder.
    invalid = subprocess.run(root.command("pgtorii", "--invalid"), capture_output=True, text=True)
    assert invalid.returncode == 1 and "--invalid" in invalid.stderr
