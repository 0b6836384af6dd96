"""The command line: checks, samples, start and stop, what is in the way of a start."""

import subprocess
from pathlib import Path

import harness
from gate import Gate

STANDBYS = 1
DEBIAN_FILE = Path("/usr/share/pgpool2/pgpool.conf")  # not every user can read its copy in /etc


def call(*arguments, **options) -> subprocess.CompletedProcess:
    """Runs the program to its end."""
    return subprocess.run([str(Gate.program), *(str(each) for each in arguments)], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=harness.WAIT_LIMIT, **options)


def file_with(text: str) -> Path:
    path = harness.make_directory() / "pgpool.conf"
    path.write_text(text)
    return path


def test_version_and_help():
    for option in ("--version", "-v"):
        told = call(option)
        assert told.returncode == 0 and "pgpool-II version 4." in told.stderr, told
    for option in ("--help", "-h"):
        told = call(option)
        assert told.returncode == 0 and "--config-file" in told.stderr, told
    for wrong in (["--nothing"], ["start"], ["stop", "reload"], ["-m", "x", "stop"]):
        assert call(*wrong).returncode == 1, wrong


def test_a_check_tells_all_that_is_wrong():
    good = call("--check-config", "-f", file_with("port = 9999\nbackend_hostname0 = '127.0.0.1'\n"))
    assert good.returncode == 0, good
    bad = call("--check-config", "-f", file_with("port = abc\nload_balance_mode = perhaps\nmax_pool = 4x\n"))
    assert bad.returncode == 1, bad
    for line, name in ((1, "port"), (2, "load_balance_mode"), (3, "max_pool")):
        assert f"pgpool.conf:{line}:" in bad.stdout and name in bad.stdout, bad.stdout
    near = call("--check-config", "-f", file_with("load_balance_mod = on\n"))
    assert near.returncode == 0 and "load_balance_mode" in near.stdout, near


def test_the_sample_is_a_configuration():
    sample = call("--print-sample-config")
    assert sample.returncode == 0 and len(sample.stdout.splitlines()) > 500
    checked = call("--check-config", "-f", file_with(sample.stdout))
    assert checked.returncode == 0, checked.stdout


def test_a_bad_file_does_not_start():
    told = call("-n", "-f", file_with("port = abc\n"))
    assert told.returncode == 3 and "port" in told.stdout + told.stderr, told


def test_debians_own_files_load_and_start(cluster):
    """Debian's file, with nothing added but what keeps it in a corner of its own."""
    assert DEBIAN_FILE.exists(), "the package pgpool2 is not installed"
    text = DEBIAN_FILE.read_text()
    assert call("--check-config", "-f", file_with(text)).returncode == 0
    with Gate(cluster) as gate:
        own = gate.conf.read_text()
        gate.stop()
        gate.conf.write_text(f"{text}\n{own}")
        gate.start()
        with gate.session() as session:
            assert session.one("SELECT inet_server_port()") == cluster.standbys[0].port
            session.run("CREATE TEMP TABLE x (i int)")


def test_a_start_where_nothing_can_be_listened_on(cluster):
    with Gate(cluster) as gate:
        text, other = gate.conf.read_text(), harness.make_directory()

        def refused(**changes) -> str:
            lines = text.replace(str(gate.directory), str(other))
            lines += "".join(f"{name} = '{value}'\n" for name, value in changes.items())
            told = call("-n", "-f", file_with(lines))
            assert told.returncode == 3, told
            return told.stdout + told.stderr
        for said in (refused(unix_socket_directories=""), refused(),
                     refused(auth_user="postgres", causal_reads="global")):
            assert 'FATAL:  could not bind IPv4 address "127.0.0.1": Address already in use' in said, said
            assert f"Is another postmaster already running on port {gate.port}?" in said, said
        assert ".s.PGSQL" in refused(unix_socket_directories=gate.directory)
        assert "FATAL:  no socket created for listening" in refused(unix_socket_directories="", listen_addresses="")
        for host in ("127.0.0.1", str(gate.directory)):
            assert gate.one("SELECT 1", host=host) == 1


def test_an_address_that_cannot_be_had_is_left_out(cluster):
    """Another program has 127.0.0.1, 192.0.2.1 is on no machine, and the third has no address."""
    with Gate(cluster) as first:
        nameless = f"{'x' * 64}.invalid"  # too long a label: no resolver is asked
        addresses = f"127.0.0.1, 192.0.2.1, {nameless}, 127.0.0.2, 127.0.0.2"
        with Gate(cluster, port=first.port, listen_addresses=addresses) as second:
            log = second.log.since()
            for words in ('could not bind IPv4 address "127.0.0.1": Address already in use',
                          'could not bind IPv4 address "192.0.2.1": Cannot assign requested address',
                          'could not translate host name "xxx'):
                assert log.count(f"WARNING:  {words}") == 1, log
            assert log.count("WARNING:  could not") == 3 and log.count("listening on 127.0.0.2:") == 1, log
            for host in ("127.0.0.2", str(second.directory)):
                shown = second.one("PGPOOL SHOW pid_file_name", host=host, port=first.port)
                assert shown.startswith(str(second.directory))
            assert first.one("PGPOOL SHOW pid_file_name").startswith(str(first.directory))


def test_a_second_start_with_the_same_pid_file(cluster):
    with Gate(cluster) as gate:
        told = call("-n", "-f", gate.conf)
        assert told.returncode == 1 and "another pgpool" in told.stdout + told.stderr, told
        assert gate.one("SELECT 1") == 1


def test_what_a_crash_left_is_no_obstacle(cluster):
    with Gate(cluster) as gate:
        harness.kill_tree(gate.process)
        assert (gate.directory / "pgpool.pid").exists() and (gate.directory / f".s.PGSQL.{gate.port}").exists()
        gate.start()
        assert gate.one("SELECT 1", host=str(gate.directory)) == 1


def test_reload_and_stop_by_the_command_line(cluster):
    for mode in ("smart", "fast", "immediate"):
        with Gate(cluster) as gate:
            mark = gate.log.mark()
            gate.write_conf(log_statement="on")
            assert call("-f", gate.conf, "reload").returncode == 0
            gate.log.wait_for("reload", mark, alive=gate.process)
            harness.wait_until(lambda g=gate: g.one("PGPOOL SHOW log_statement") == "on", "it is in effect")
            assert call("-f", gate.conf, "-m", mode, "stop").returncode == 0
            assert harness.wait_for_end(gate.process) == 0
            assert not (gate.directory / "pgpool.pid").exists()
            assert call("-f", gate.conf, "stop").returncode == 3
            assert call("-f", gate.conf, "reload").returncode == 1


def test_a_detached_start(cluster):
    """It returns when it serves; what is wrong is told by the exit code."""
    with Gate(cluster) as gate:
        gate.stop()
        told = call("-f", gate.conf)
        assert told.returncode == 0, told
        try:
            assert gate.one("SELECT 1") == 1
            assert call("-f", gate.conf).returncode == 1
        finally:
            assert call("-f", gate.conf, "-m", "fast", "stop").returncode == 0
        assert not (gate.directory / "pgpool.pid").exists()


def test_a_stop_does_not_repeat_the_warnings_of_the_file(cluster):
    with Gate(cluster, no_such_parameter=1) as gate:
        assert "no_such_parameter" in gate.log.since()
        told = call("-f", gate.conf, "stop")
        assert told.returncode == 0 and "no_such_parameter" not in told.stdout + told.stderr, told
        harness.wait_for_end(gate.process)


def test_a_reload_says_which_parameters_of_the_watchdog_need_a_restart(cluster):
    with Gate(cluster, hostname0="a", wd_port0=9000, pgpool_port0=9999) as gate:
        gate.reload(hostname0="b", wd_port0=9001, pgpool_port0=9998, wd_port1=9000)
        for name in ("hostname0", "wd_port0", "pgpool_port0", "wd_port1"):
            assert f'parameter "{name}" cannot be changed without restarting' in gate.log.since(), name
        assert gate.one("PGPOOL SHOW hostname0") == "a"
