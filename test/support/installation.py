"""Packages of the program under test, and root directories to install them in."""

import os
import platform
import re
import shutil
import signal
import subprocess
from pathlib import Path

import harness
import portability
import psycopg2
from gate import Gate
from harness import Skip

ROOT = Path(__file__).resolve().parents[2]
MOUNT_AND_ENTER = """set -e
mount --bind "$1" "$1"
mount --rbind /dev "$1/dev"
mount -t proc proc "$1/proc"
[ -z "$2" ] || mount --bind "$2" "$1/ccache"
shift 2
exec chroot "$@"
"""


def call(*command, **options) -> str:
    """Returns a program's output. If the program fails, the assertion shows the output."""
    done = subprocess.run([str(part) for part in command], capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def make_package(version: str = "", generator: str = "DEB", build: Path | None = None) -> Path:
    build = build or Gate.program.parent
    if not (build / "CPackConfig.cmake").exists():
        raise Skip("the program does not stand in its build tree")
    output = harness.make_directory()
    call("cpack", "--config", build / "CPackConfig.cmake", "-B", output, "-G", generator,
         *(["-D", f"CPACK_PACKAGE_VERSION={version}"] if version else []))
    return next(output.glob("pgtorii*"))


def unpack(package: Path) -> Path:
    directory = harness.make_directory()
    if package.suffix == ".deb":
        call("dpkg-deb", "--extract", package, directory)
    else:
        call("bsdtar", "-xf", package, "-C", directory)
    return directory


def clone(target: Path) -> None:
    if not (ROOT / ".git").exists():
        raise Skip("this is not a clone")
    call("git", "-c", "safe.directory=*", "clone", "-q", f"file://{ROOT}", target)


def micromamba_files() -> dict[str, str]:
    """Returns the files of this machine that another root needs to run micromamba, by their paths there."""
    program = shutil.which("micromamba")
    if not program:
        raise Skip("GCC is fetched by micromamba, which is not installed")
    return {"usr/local/bin/micromamba": program,
            "etc/ssl/certs/ca-certificates.crt": "/etc/ssl/certs/ca-certificates.crt"}


class Root:
    """A root directory. Its mounts are private to each command, so the directory can be removed at any time."""

    def __init__(self, path: Path):
        if os.geteuid() != 0:
            raise Skip("only root can enter another root")
        self.path = path
        self.ccache = ""  # the directory to mount at /ccache

    def command(self, *command, user: str = "root") -> list:
        return ["env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive",
                "HOME=/", "LANG=C.UTF-8", "CCACHE_DIR=/ccache", "unshare", "--mount", "sh", "-c", MOUNT_AND_ENTER, "sh",
                self.path, self.ccache, f"--userspec={user}:{user}", self.path, *command]

    def run(self, *command, user: str = "root") -> str:
        return call(*self.command(*command, user=user))

    def start(self) -> tuple[subprocess.Popen, Path]:
        """Starts pgtorii as its service does. Returns the process and its log."""
        log = harness.make_directory() / "log"
        return harness.start_process(self.command("pgtorii", "-n", user="postgres"), log, as_owner=False), log

    def write(self, name: str, text: str) -> None:
        path = self.path / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def has(self, name: str) -> bool:
        return os.path.lexists(self.path / name.lstrip("/"))


class BareRoot(Root):
    """An unpacked package with only glibc, OpenSSL and PAM. Libraries in `preferred` replace the host's."""

    def __init__(self, package: Path, preferred: Path | None = None):
        super().__init__(unpack(package))
        for name in ("dev", "proc", "tmp", "lib64"):
            (self.path / name).mkdir()
        (self.path / "lib").symlink_to("lib64")
        (self.path / "tmp").chmod(0o1777)
        self.write("/etc/hosts", "127.0.0.1 localhost\n")
        self.write("/etc/passwd", "root:x:0:0::/:\npostgres:x:26:26::/:\n")
        self.write("/etc/group", "root:x:0:\npostgres:x:26:\n")
        host = Path(f"/lib/{platform.machine()}-linux-gnu")
        libraries = [host / name for name in portability.LIBRARIES if (host / name).exists()]
        for library in libraries + [Path(each) for each in re.findall(r"=> (/\S+)", call("ldd", *libraries))]:
            is_replaced = preferred and (preferred / library.name).exists()
            shutil.copy(preferred / library.name if is_replaced else library, self.path / "lib64")


class CleanRoot(Root):
    """A Debian with nothing but apt, from the mirror of this machine. By default, it has this machine's release."""

    def __init__(self, suite: str = ""):
        super().__init__(harness.make_directory() / "root")
        system = platform.freedesktop_os_release()
        if system["ID"] != "debian":
            raise Skip("this is not Debian")
        options = harness.make_directory() / "apt.conf"
        options.write_text("".join(f"{line}\n" for line in call("apt-config", "dump").splitlines()
                                   if line.startswith("Acquire::") and line.count('"') == 2))
        mirror = call("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[:1]
        call("mmdebstrap", "--variant=apt", f"--aptopt={options}", "--dpkgopt=force-unsafe-io",
             suite or system["VERSION_CODENAME"], self.path, *mirror)
        self.write("/etc/hosts", "127.0.0.1 localhost\n")
        self.write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n")  # packages must not start their services
        (self.path / "usr/sbin/policy-rc.d").chmod(0o755)
        self.run("apt-get", "update", "-q")

    def install_toolchain(self) -> None:
        """Installs GCC and CMake as the manual describes, and puts them in PATH."""
        for target, source in micromamba_files().items():
            (self.path / target).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, self.path / target)
        shutil.copy(ROOT / "packaging/install_toolchain", self.path / "tmp")
        self.run("sh", "-c", "/tmp/install_toolchain /opt/toolchain && ln -s /opt/toolchain/bin/* /usr/local/bin")

    def install(self, package: Path) -> None:
        copy = self.path / "tmp" / package.name
        copy.write_bytes(package.read_bytes())
        self.run("apt-get", "install", "-qy", "--no-install-recommends", f"/tmp/{package.name}")


def settings(cluster, port: int, run: str, state: str) -> str:
    """Returns a typical pgpool.conf, with ports and directories that do not collide with other tests."""
    nodes = "".join(f"backend_hostname{node} = '127.0.0.1'\nbackend_port{node} = {server.port}\n"
                    f"backend_weight{node} = {node}\n" for node, server in enumerate(cluster.servers))
    return (f"port = {port}\nunix_socket_directories = '{run}'\npcp_socket_dir = '{run}'\n"
            f"pcp_port = {harness.hold_port()}\nrest_port = {harness.hold_port()}\nwork_dir = '{state}'\n"
            f"pid_file_name = '{run}/pgtorii.pid'\nsr_check_user = 'postgres'\nnum_init_children = 20\n{nodes}")


def assert_serves(cluster, port: int, process: subprocess.Popen, log: Path) -> None:
    """Checks that a write goes to the primary and a read to the standby, then stops pgtorii as systemd would."""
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
    assert "WARNING" not in log.read_text(), log.read_text()
