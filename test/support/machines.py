"""Hosts of a Lan that boot systemd, with Debian's units for PostgreSQL and the packaged unit of pgtorii.

A machine has its own processes, /etc, /run, /root and data directories, and sees the rest of this system read-only.
"""

import contextlib
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import harness
from gate import Gate
from harness import Skip
from hosts import Host, Lan

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
SYSTEMD_UNITS = Path("/lib/systemd/system")
PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
BOOT_SCRIPT = f"""set -e
cd "$1"
hostname "$2"
mount -t overlay overlay -o lowerdir=/etc,upperdir=etc,workdir=work /etc
for each in root var/lib var/log usr/local/bin etc/postgresql etc/systemd lib/systemd/system; do
    mkdir -p "disk/$each" "/$each"
    mount --bind "disk/$each" "/$each"
done
mount -t tmpfs -o mode=755 none dev
for each in null zero urandom; do
    touch "dev/$each"
    mount --bind "/dev/$each" "dev/$each"
done
mount --no-canonicalize --rbind dev /dev
cd /
mount -t sysfs -o ro none /sys
mount -t cgroup2 none /sys/fs/cgroup
mount --bind -o ro /proc/sys /proc/sys
mount -t tmpfs none /tmp
mount -t tmpfs -o mode=755 none /run
mount -o remount,bind,ro /
install -d -o postgres -g postgres /run/postgresql /var/lib/postgresql /var/log/postgresql
exec setpriv --bounding-set=-sys_module,-sys_time,-sys_boot env -i {PATH} container=test \\
    SYSTEMD_GENERATOR_PATH=/nonexistent /lib/systemd/systemd --unit=multi-user.target --log-target=null
"""
LOGGING_DROP_IN = "[Service]\nStandardOutput=append:/var/log/services\nStandardError=inherit\n"


def _own_control_group() -> Path:
    mounts = [each.split() for each in Path("/proc/mounts").read_text().splitlines()]
    root = next((each[1] for each in mounts if each[2] == "cgroup2"), None)
    if not root or not os.access(root, os.W_OK) or not Path("/lib/systemd/systemd").exists():
        raise Skip("booting a machine needs systemd and writable control groups")
    return Path(root + Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip())


class Machine:
    def __init__(self, lan: Lan, host: Host):
        if not (SYSTEMD_UNITS / "postgresql@.service").exists():
            raise Skip("Debian's postgresql-common is not installed")
        self.host = host
        self.name = host.name
        self.directory = harness.make_directory(in_memory=True)
        self.disk = self.directory / "disk"
        self.log = harness.LogFile(self.disk / "var/log/services")
        self._cgroup = _own_control_group() / self.directory.name
        self._process: subprocess.Popen | None = None
        units, programs = self.disk / "lib/systemd/system", self.disk / "usr/local/bin"
        for each in (units / "service.d", programs, *(self.directory / name for name in ("etc", "work", "dev"))):
            each.mkdir(parents=True)
        for each in (SYSTEMD_UNITS / "postgresql@.service", SYSTEMD_UNITS / "postgresql.service",
                     PACKAGING / "pgtorii.service"):
            shutil.copy(each, units)
        (units / "pgtorii.service.d").mkdir()
        shutil.copy(PACKAGING / "pgtorii-local.conf", units / "pgtorii.service.d/host.conf")
        for each in ("sysinit", "basic", "multi-user", "network-online"):
            (units / f"{each}.target").write_text("[Unit]\nAllowIsolate=yes\n")
        (units / "service.d/output.conf").write_text(LOGGING_DROP_IN)
        shutil.copy(Gate.program, programs / "pgtorii")
        for each in Gate.program.parent.glob("p*_*"):
            if each.is_symlink():
                (programs / each.name).symlink_to("pgtorii")
        # Debian's installer maps a host's own name to a loopback address.
        (self.directory / "etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(
            f"{'127.0.1.1' if each is host else each.address} {each.name}\n" for each in lan.hosts.values()))

    def __repr__(self):
        return f"<{self.name}>"

    def boot(self) -> None:
        self._cgroup.mkdir()
        log = self.directory / "boot.log"
        # On a reboot, use a time namespace to reset the uptime.
        uptime = int(time.clock_gettime(time.CLOCK_BOOTTIME))
        clock = ["--time", f"--boottime={20 - uptime}"] if self._process and Path("/proc/self/ns/time").exists() else []
        with self.host.entered():
            self._process = harness.start_process(
                ["sh", "-ec", 'echo 0 >"$0/cgroup.procs"; exec "$@"', self._cgroup, "unshare", "--cgroup", "--pid",
                 "--uts", "--ipc", "--mount-proc", "--kill-child", *clock, "sh", "-c", BOOT_SCRIPT, "sh",
                 self.directory,
                 self.name], log, as_owner=False)

        def has_booted() -> bool:
            if self._process.poll() is not None:
                raise Skip(f"a machine cannot boot here: {log.read_text()}")
            first = harness.descendants_of(self._process.pid)[:1]
            return (bool(first) and harness.program_of(first[0]) == "systemd"
                    and self.call("systemctl is-active basic.target multi-user.target").returncode == 0)
        harness.wait_until(has_booted, f"{self.name} has booted")

    def power_off(self) -> None:
        if self._process:
            harness.kill_tree(self._process)
        if self._cgroup.exists():
            harness.wait_until(lambda: "populated 0" in (self._cgroup / "cgroup.events").read_text(), "all have ended")
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            os.rmdir(directory)

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        (self._cgroup / "cgroup.freeze").write_text("1")
        try:
            yield
        finally:
            (self._cgroup / "cgroup.freeze").write_text("0")

    @property
    def shell(self) -> list[str]:
        """A command line that runs its next argument as root on the machine."""
        return ["nsenter", "--all", f"--target={harness.descendants_of(self._process.pid)[0]}", "env", "-i",
                "--chdir=/root", PATH, "HOME=/root", "LANG=C.UTF-8", "bash", "-ec"]

    def call(self, script: str, stdin: str = "",
             seconds: float = 2 * harness.WAIT_LIMIT) -> subprocess.CompletedProcess:
        """Runs a shell script on the machine. The result's stdout includes standard error."""
        return subprocess.run([*self.shell, script], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=seconds, start_new_session=True, check=False)

    def run(self, script: str, stdin: str = "", seconds: float = 2 * harness.WAIT_LIMIT) -> str:
        done = self.call(script, stdin, seconds)
        assert done.returncode == 0, f"{self.name}: {script}: {done.stdout}"
        return done.stdout
