"""The Debian package in a clean Debian, and an installation from a clone: both serve outside of the checkout."""

import os
import re
import signal
import subprocess
from pathlib import Path

import harness
import psycopg2
from gate import Gate
from run import Skip

STANDBYS = 1
TEST_LIMIT = 600  # it downloads a system, and compiles
ROOT = Path(__file__).resolve().parents[2]
UNIT = "/usr/lib/systemd/system/pgtorii.service"


def call(*command, **options) -> str:
    """What a program writes. Fails with all of it when the program does."""
    done = subprocess.run([str(part) for part in command], capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def make_package(version: str) -> Path:
    build = Gate.program.parent
    if not (build / "CPackConfig.cmake").exists():
        raise Skip("the program does not stand in its build tree")
    made = harness.make_directory()
    call("cpack", "--config", build / "CPackConfig.cmake", "-B", made, "-D", f"CPACK_PACKAGE_VERSION={version}")
    return next(made.glob("pgtorii_*.deb"))


class CleanRoot:
    """A Debian with nothing but apt, from the mirrors of this machine."""

    def __init__(self):
        if os.geteuid() != 0:
            raise Skip("only root can enter another root")
        self.path = harness.make_directory() / "root"
        options = harness.make_directory() / "apt.conf"
        options.write_text("".join(f"{line}\n" for line in call("apt-config", "dump").splitlines()
                                   if line.startswith("Acquire::") and line.count('"') == 2))
        sources = [path for path in (Path("/etc/apt/sources.list"), Path("/etc/apt/sources.list.d/debian.sources"))
                   if path.exists()]
        call("mmdebstrap", "--variant=apt", f"--aptopt={options}", "bookworm", self.path, *sources)
        self.run("apt-get", "update", "-q")

    def run(self, *command, user: str = "root") -> str:
        return call("chroot", f"--userspec={user}:{user}", self.path, *command,
                    env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive", "HOME": "/"})

    def install(self, package: Path) -> None:
        copy = self.path / "tmp" / package.name
        copy.write_bytes(package.read_bytes())
        self.run("apt-get", "install", "-qy", "--no-install-recommends", f"/tmp/{package.name}")

    def has(self, name: str) -> bool:
        return os.path.lexists(self.path / name.lstrip("/"))


def settings(cluster, port: int, run: str, state: str) -> str:
    """What an administrator would write, and what keeps it apart from its neighbours on this machine."""
    nodes = "".join(f"backend_hostname{node} = '127.0.0.1'\nbackend_port{node} = {server.port}\n"
                    f"backend_weight{node} = {node}\n" for node, server in enumerate(cluster.servers))
    return (f"port = {port}\nunix_socket_directories = '{run}'\npcp_socket_dir = '{run}'\n"
            f"pcp_port = {harness.hold_port()}\nrest_port = {harness.hold_port()}\nwork_dir = '{state}'\n"
            f"pid_file_name = '{run}/pgtorii.pid'\nsr_check_user = 'postgres'\nnum_init_children = 20\n{nodes}")


def serves(cluster, port: int, process: subprocess.Popen, log: Path) -> None:
    """The main job: a write at the primary, a read at the standby. Then it ends as its unit ends it."""
    def ask(sql: str) -> str:
        with psycopg2.connect(host="127.0.0.1", port=port, user="postgres", dbname="postgres") as session:
            session.autocommit = True
            cursor = session.cursor()
            cursor.execute(sql)
            return str(cursor.fetchone()[0])

    harness.LogFile(log).wait_for("successfully started", alive=process)
    harness.wait_until(lambda: ask("SELECT inet_server_port()") == str(cluster.standbys[0].port), "reads are balanced")
    assert ask("WITH made AS (SELECT txid_current()) SELECT inet_server_port() FROM made") == str(cluster.primary.port)
    process.send_signal(signal.SIGINT)
    assert harness.wait_for_end(process) == 0
    assert "WARNING" not in log.read_text()


def test_the_package_serves_in_a_clean_root(cluster):
    package = make_package("0.1.0")
    root = CleanRoot()
    root.install(package)
    unit = (root.path / UNIT.lstrip("/")).read_text()
    command = re.search(r"^ExecStart=(.*)$", unit, re.MULTILINE)[1].split()
    user = re.search(r"^User=(.*)$", unit, re.MULTILINE)[1]
    for directory in re.findall(r"^RuntimeDirectory=(.*)$", unit, re.MULTILINE):  # systemd makes it
        root.run("install", "-d", "-o", user, "-g", user, f"/run/{directory}")

    conf = root.path / "etc/pgtorii/pgpool.conf"
    port = harness.hold_port()
    conf.write_text(settings(cluster, port, "/run/pgtorii", "/var/lib/pgtorii"))
    assert "0 errors, 0 warnings" in root.run("pgtorii", "check", user=user)
    log = harness.make_directory() / "log"
    serves(cluster, port, harness.start_process(["chroot", f"--userspec={user}:{user}", root.path, *command], log,
                                                as_owner=False), log)
    root.run("pcp_node_count", "--version")

    root.run("apt-get", "install", "-qy", "--no-install-recommends", "systemd")
    root.run("systemd-analyze", "verify", UNIT, UNIT.replace(".service", ".socket"))

    # An upgrade keeps what was written; so does a removal, until a purge.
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
    if os.environ.get("PGTORII_INSTALL") != "1":
        raise Skip("PGTORII_INSTALL=1 compiles and installs a clone")
    if not (ROOT / ".git").exists():
        raise Skip("this is no clone itself")
    clone, prefix = harness.make_directory() / "clone", harness.make_directory()
    call("git", "-c", "safe.directory=*", "clone", "-q", f"file://{ROOT}", clone)
    # Quick to compile: the way matters here, not the speed of what comes out.
    call("cmake", "-S", clone, "--preset", "debug", "-DPGTORII_TESTS=OFF", "-DCMAKE_UNITY_BUILD=ON",
         "-DCMAKE_CXX_FLAGS_DEBUG=-O0", cwd=clone)
    call("cmake", "--build", clone / "build/debug", "-j", os.cpu_count())
    call("cmake", "--install", clone / "build/debug", "--prefix", prefix)
    call("rm", "-rf", clone)
    port, directory = harness.hold_port(), harness.make_directory()
    (directory / "pgpool.conf").write_text(settings(cluster, port, str(directory), str(directory)))
    log = directory / "log"
    serves(cluster, port, harness.start_process([prefix / "bin/pgtorii", "-n", "-f", directory / "pgpool.conf"], log,
                                                as_owner=True), log)
