"""./quickstart starts three servers and pgtorii, and stops them all when it receives a signal."""

import contextlib
import os
import platform
import shutil
import signal
import subprocess
from pathlib import Path

import harness
from gate import Gate

CHECKOUT = Path(__file__).parents[3]
INSTANT_BUILD = "exit 0"
HANGING_BUILD = '[ "$1" != --build ] || { sleep 600 & wait; }'


@contextlib.contextmanager
def running_quickstart(cmake: str):
    """Runs quickstart in a private checkout, with the program under test as its build and the shell command `cmake` in
    place of CMake. SIGINT is ignored, as in any background job of a script."""
    root = harness.make_directory()
    for name in ("quickstart", ".packages", "test/packages.sh", "test/build.sh"):
        (root / name).parent.mkdir(exist_ok=True)
        shutil.copy(CHECKOUT / name, root / name)
    (root / "build/release").mkdir(parents=True)
    shutil.copy(Gate.program, root / "build/release/pgtorii")
    (root / "bin").mkdir()
    (root / "bin/cmake").write_text(
        f'#!/bin/sh\n[ "$1" != --version ] || exec {shutil.which("cmake")} --version\n{cmake}\n')
    (root / "bin/cmake").chmod(0o755)
    ports = [harness.hold_port(companion=-9), *(harness.hold_port() for _ in range(3))]  # REST uses port - 9
    environment = {"PATH": f"{root}/bin:{os.environ['PATH']}", "GATE_PORT": str(ports[0]),
                   "SERVER_PORTS": " ".join(map(str, ports[1:]))}
    log = harness.LogFile(root / "log")
    process = harness.start_process(["bash", "-c", f"trap '' INT; exec {root}/quickstart"], log.path, as_owner=False,
                                    environment=environment)
    process.environment = environment  # for a second start
    try:
        yield process, log, root, ports
    finally:
        harness.kill_tree(process)
        subprocess.run([root / "quickstart", "clean"], check=True, capture_output=True, timeout=harness.WAIT_LIMIT)


def check_shutdown(process: subprocess.Popen, pids: list[int]) -> None:
    process.send_signal(signal.SIGTERM)
    assert harness.wait_for_end(process) == 128 + signal.SIGTERM
    harness.wait_until(lambda: all(harness.state_of(pid) in ("Z", "X", "") for pid in pids),
                       "all child processes have exited")


def test_a_signal_stops_all_processes_of_quickstart():
    with running_quickstart(INSTANT_BUILD) as (process, log, root, ports):
        log.wait_for("Ctrl-C stops everything", alive=process)
        with harness.Session(host="localhost", port=ports[0], user="postgres", dbname="postgres") as session:
            assert len(session.rows("SHOW POOL_NODES")) == 3
            servers = [int(path.read_text().split()[0]) for path in (root / ".demo").glob("*/postmaster.pid")]
            assert len(servers) == 3
            check_shutdown(process, [*servers, *harness.descendants_of(process.pid)])


def test_quickstart_survives_a_killed_primary():
    """An open session continues. The next start has all three servers again, with the newest data."""
    with running_quickstart(INSTANT_BUILD) as (process, log, root, ports):
        log.wait_for("Ctrl-C stops everything", alive=process)
        pid = int((root / ".demo/primary/postmaster.pid").read_text().split()[0])
        with harness.Session(host="localhost", port=ports[0], user="postgres", dbname="postgres") as session:
            session.run("CREATE TABLE kept (i int)")
            for port in ports[2:]:  # a commit that no standby has received would be lost with the primary
                with harness.Session(host="localhost", port=port, user="postgres", dbname="postgres") as standby:
                    harness.wait_until(lambda server=standby: server.one("SELECT to_regclass('kept') IS NOT NULL"),
                                       "the standby has the table")
            gate_log = harness.LogFile(root / ".demo/log/pgtorii.log")
            harness.signal_each([pid, *harness.descendants_of(pid)], signal.SIGKILL)
            gate_log.wait_for("is no longer the primary", alive=process)  # or the INSERT may reach a dying server
            session.run("INSERT INTO kept VALUES (1)")
            for _ in range(2):  # removes the WAL that no slot retains
                session.run("SELECT pg_switch_wal()")
                session.run("CHECKPOINT")
        process.send_signal(signal.SIGTERM)
        harness.wait_for_end(process)
        mark = log.mark()
        restarted = harness.start_process(process.args, log.path, as_owner=False, environment=process.environment)
        log.wait_for("Ctrl-C stops everything", mark, alive=restarted)
        with harness.Session(host="localhost", port=ports[0], user="postgres", dbname="postgres") as session:
            assert session.one("SELECT count(*) FROM kept") == 1
            harness.wait_until(lambda: [row[11] for row in session.rows("SHOW POOL_NODES")].count("streaming") == 2,
                               "all three serve")
            assert "Action: pg_rewind" in log.since(mark) or "Action: follow" in log.since(mark)
            pid_file = root / ".demo/primary/postmaster.pid"
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGINT)
            harness.wait_until(lambda: not pid_file.exists(), "the server has stopped")
            subprocess.run([root / "quickstart", "rejoin"], check=True, stdout=subprocess.DEVNULL,
                           timeout=harness.WAIT_LIMIT)
            assert pid_file.exists()
        restarted.send_signal(signal.SIGTERM)
        harness.wait_for_end(restarted)


def test_a_signal_stops_the_build_of_quickstart():
    with running_quickstart(HANGING_BUILD) as (process, log, _, _):
        log.wait_for("Building pgtorii", alive=process)
        harness.wait_until(lambda: any(harness.program_of(pid) == "sleep"
                                       for pid in harness.descendants_of(process.pid)), "the build runs", alive=process)
        check_shutdown(process, harness.descendants_of(process.pid))


def test_missing_programs_are_reported_on_another_distribution():
    if os.geteuid() != 0:
        raise harness.Skip("only root can mount over /etc/os-release")
    release = harness.make_directory() / "os-release"
    release.write_text('ID="rocky"\nVERSION_ID="9.4"\n')
    tools = harness.make_directory()
    for name in ("bash", "dirname", "id", "awk", "sed", "sort", "tail", "grep", "paste", "fold", "setpriv", "cmake",
                 "nproc"):
        (tools / name).symlink_to(shutil.which(name))
    for script in ("quickstart", "test/run"):
        done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/os-release && PATH=$1 "$2"',
                               release, tools, CHECKOUT / script], capture_output=True, text=True)
        missing = done.stderr.partition("These programs are missing:")[2].partition("\n")[0].split()
        assert done.returncode == 1 and "ninja" in missing and "cmake" not in missing, done.stderr
        ubuntu, _, fedora = done.stderr.partition("Ubuntu:")[2].partition("Fedora:")
        assert "libre2-dev" in ubuntu.split() and "re2-devel" in fedora.split(), done.stderr


def test_an_old_cmake_is_reported_before_anything_is_installed():
    if platform.freedesktop_os_release()["ID"] != "debian":
        raise harness.NotApplicable("on other systems, CMake reports that itself")
    tools = harness.make_directory()
    (tools / "cmake").write_text("#!/bin/sh\necho cmake version 3.25.1\n")
    (tools / "cmake").chmod(0o755)
    done = subprocess.run([CHECKOUT / "test/run", "checks"], capture_output=True, text=True,
                          env={**os.environ, "PATH": f"{tools}:{os.environ['PATH']}"})
    assert done.returncode == 1 and "needs GCC 16 and CMake 4.4" in done.stderr and not done.stdout, done


def test_cmake_names_all_missing_libraries():
    done = subprocess.run(["cmake", "-G", "Ninja", "-S", CHECKOUT, "-B", harness.make_directory(),
                           "-DPGTORII_FETCH_PG_QUERY=OFF",
                           "-DCMAKE_DISABLE_FIND_PACKAGE_Boost=ON", "-DCMAKE_DISABLE_FIND_PACKAGE_simdjson=ON"],
                          capture_output=True, text=True)
    missing = done.stderr.partition("libraries are missing:")[2]
    assert done.returncode == 1, done.stderr
    assert "Boost 1.81 or later" in missing and "simdjson" in missing and "OpenSSL" not in missing, done.stderr
    assert "Ubuntu: libsimdjson-dev; Fedora: simdjson-devel" in missing, done.stderr


def test_cmake_refuses_another_archive_of_libpg_query():
    build = harness.make_directory()
    done = subprocess.run(["cmake", "-S", CHECKOUT, "--preset", "release", "-B", build,
                           f"-DPGTORII_PG_QUERY_ARCHIVE={CHECKOUT}/LICENSE"], capture_output=True, text=True)
    assert done.returncode == 1 and "wrong SHA-256 checksum" in done.stderr, done.stderr
    assert not (build / "fetched").exists(), "nothing is downloaded or unpacked"
