"""Watchdog nodes that are incompatible or ineligible to lead: the others continue, and the log gives the reason."""

import contextlib
import datetime
import re
import signal
import subprocess
import sys
from pathlib import Path

import harness
import pcp
from certificates import Authority
from breakages import without_problems
from gate import Gate
from relay import Relay
from run import Skip
from test_watchdog import NODE_COUNT, Trio, watchdog_info, watchdog_states
from web import Web

STANDBYS = 1
HOSTS = tuple(f"127.0.0.{number + 1}" for number in range(NODE_COUNT))
FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


def prepare(cluster):
    cluster.authority = Authority()
    cluster.other_ca = Authority("Another Root")


def by_tls(certificate, authority) -> dict:
    """Returns the settings for TLS between watchdog nodes."""
    return {"wd_ssl": "on", "ssl_cert": certificate.certificate, "ssl_key": certificate.key,
            "ssl_ca_cert": authority.root}


def restart_with(gate: Gate, **settings) -> int:
    """Restarts the node with other settings. Returns the log position at the restart."""
    gate.stop()
    gate.write_conf(**settings)
    mark = gate.log.mark()
    gate.start(waits=False)
    return mark


def assert_logged_once(gate: Gate, cause: str, mark: int) -> None:
    gate.log.wait_for(re.escape(cause), mark, alive=gate.process)
    assert without_problems(gate.log.since(mark)).count(cause) == 1, "one line is enough"


def test_watchdog_nodes_verify_each_others_certificates(cluster):
    authority, other_ca = cluster.authority, cluster.other_ca
    valid_certs = [authority.issue(f"member{number}", f"IP:{host}") for number, host in enumerate(HOSTS)]
    hosts = {f"hostname{number}": host for number, host in enumerate(HOSTS)}
    own = tuple({**hosts, **by_tls(each, authority)} for each in valid_certs)
    with Trio(cluster, wd_authkey=None, own=own) as trio:
        trio.wait_for_leader()
        *others, misfit = trio.gates
        assert not any("wd_authkey is empty" in gate.log.since() for gate in trio.gates)
        not_trusted = "remote node rejected the certificate of this node: "
        for settings, cause, misfit_cause in (
                (by_tls(other_ca.issue("odd", f"IP:{HOSTS[2]}"), authority),
                 "could not verify certificate of the remote node: unable to get local issuer certificate",
                 not_trusted),
                (by_tls(authority.issue("late", f"IP:{HOSTS[2]}", expired=True), authority),
                 "could not verify certificate of the remote node: certificate has expired", not_trusted),
                (by_tls(valid_certs[0], authority),
                 f'certificate of the remote node does not match host name "{HOSTS[2]}"',
                 "remote node reports that this node's certificate does not match its host name"),
                ({"wd_ssl": "off", "wd_authkey": "secret"}, "wd_ssl differs: remote node has off, this node has on",
                 "wd_ssl differs: remote node has on, this node has off"),
                ({"wd_ssl": "on", "wd_authkey": "secret", **by_tls(valid_certs[2], authority)},
                 "wd_authkey does not match", "wd_authkey does not match")):
            marks = [gate.log.mark() for gate in others]
            mark = restart_with(misfit, **settings)
            for gate, since in zip(others, marks, strict=True):
                assert_logged_once(gate, cause, since)
                assert re.search(rf"watchdog node 2.*{re.escape(cause)}", gate.log.since(since)), "it is named"
            for number in (0, 1):
                misfit.log.wait_for(rf"watchdog node {number}.*{re.escape(misfit_cause)}", mark, alive=misfit.process)
            trio.wait_for_leader(others)
            assert "LEADER" not in watchdog_states(misfit).values()
        restart_with(misfit, wd_authkey=None)
        trio.wait_for_leader()


def test_the_remaining_node_leads_after_most_nodes_are_removed(cluster):
    with Trio(cluster) as trio:
        trio.wait_for_leader()
        survivor, *left = trio.gates
        for gate in left:
            gate.stop()
        mark = restart_with(survivor, **{name: None for number in (1, 2) for name in trio.address_settings(number)})
        survivor.log.wait_for("delete their pgtorii_ha", mark, alive=survivor.process)
        survivor.stop()
        (survivor.directory / "pgtorii_ha").unlink()
        survivor.start(waits=False)
        assert trio.wait_for_leader() is survivor


def test_nodes_with_different_settings_are_refused_or_logged(cluster):
    with Trio(cluster) as trio:
        trio.wait_for_leader()
        *others, misfit = trio.gates
        for settings, cause in (({"wd_authkey": "other"}, "wd_authkey does not match"),
                                ({"wd_authkey": "secret", "wd_heartbeat_deadtime": 7},
                                 "the time of wd_heartbeat_deadtime differs: remote node has 7000 ms, "
                                 "this node has 2000 ms")):
            marks = [gate.log.mark() for gate in others]
            restart_with(misfit, **settings)
            for gate, mark in zip(others, marks, strict=True):
                assert_logged_once(gate, cause, mark)
            trio.wait_for_leader(others)
            assert "LEADER" not in watchdog_states(misfit).values()
        marks = [gate.log.mark() for gate in others]
        restart_with(misfit, wd_heartbeat_deadtime=2, failover_require_consensus="off")
        for gate, mark in zip(others, marks, strict=True):
            assert_logged_once(gate, "watchdog node 2 has different settings, and the leader's apply: "
                                     "failover_require_consensus differs: remote node has off, this node has on", mark)
        trio.wait_for_leader()
        marks = [gate.log.mark() for gate in others]
        restart_with(misfit, failover_require_consensus="on", hostname0="localhost")
        for gate, mark in zip(others, marks, strict=True):
            assert_logged_once(gate, "has a different list of watchdog nodes", mark)
        trio.wait_for_leader(others)


def crc32c(text: str) -> int:
    """Returns the checksum that the state file pgtorii_ha would have for this text."""
    value = 0xFFFFFFFF
    for byte in text.encode():
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value ^ 0xFFFFFFFF


def test_a_node_of_another_cluster_is_logged_and_joins(cluster):
    with Trio(cluster) as trio:
        trio.wait_for_leader()
        *others, misfit = trio.gates
        misfit.stop()
        path = misfit.directory / "pgtorii_ha"
        content = re.sub(r"(?m)^cluster \d+$", "cluster 4711", path.read_text().rpartition("checksum")[0])
        path.write_text(f"{content}checksum {crc32c(content):08x}\n")
        marks = [gate.log.mark() for gate in others]
        mark = misfit.log.mark()
        misfit.start(waits=False)
        misfit.log.wait_for(r"watchdog node \d belongs to another cluster", mark, alive=misfit.process)
        trio.wait_for_leader()
        for gate, since in zip(others, marks, strict=True):
            assert gate.log.since(since).count("watchdog node 2 belongs to another cluster") <= 1
        harness.wait_until(lambda: "cluster 4711" not in path.read_text(), "the node has adopted the common state")


@contextlib.contextmanager
def small_disk():
    disk = harness.make_directory()
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k,mode=777", "none", disk], capture_output=True,
                             text=True)
    if mounted.returncode:
        raise Skip(f"no file system can be mounted here: {mounted.stderr.strip()}")
    try:
        yield disk
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


def fill_disk(disk: Path) -> Path:
    ballast = disk / "ballast"
    with ballast.open("ab", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(b"x" * 4096)
    return ballast


def test_full_disks_cost_neither_the_leader_nor_a_decision(cluster):
    with contextlib.ExitStack() as resources:
        disks = [resources.enter_context(small_disk()) for _ in range(NODE_COUNT)]
        trio = resources.enter_context(Trio(cluster, own=tuple({"work_dir": each} for each in disks)))
        leader = trio.wait_for_leader()
        for letter, status in (("D", "down"), ("C", "up"), ("D", "down")):
            for each in disks:
                fill_disk(each)
            before = [(each / "pgtorii_ha").read_text() for each in disks]
            with pcp.Pcp(leader.pcp_port) as administrator:
                assert administrator.log_in().ask(letter, "1")[1] == ["CommandComplete"]
            harness.wait_until(lambda texts=before: all((disk / "pgtorii_ha").read_text() != text
                                                        for disk, text in zip(disks, texts, strict=True)),
                               f"every node has stored that node 1 is {status}")
        assert trio.wait_for_leader() is leader
        assert not any("could not write state file" in each.log.since() for each in trio.gates)
        follower = trio.others(leader)[0]
        follower.stop()
        follower.start(waits=False)
        assert trio.wait_for_leader() is leader
        assert "ignoring" not in follower.log.since()


def test_a_leader_whose_disk_is_full_steps_down_and_votes_again_later(cluster):
    with small_disk() as disk, Trio(cluster, own=({"work_dir": disk, "wd_priority": 5}, {}, {})) as trio:
        first = trio.wait_for_leader()
        assert first is trio.gates[0], "it has the highest priority"
        (disk / "pgtorii_ha.spare").unlink()  # which would take the next write
        ballast = fill_disk(disk)
        mark = first.log.mark()
        # The detach must be written to disk. This leader cannot do that, so the next one does.
        with pcp.Pcp(first.pcp_port) as administrator:
            assert administrator.log_in().ask("D", "1") == ("d", ["CommandComplete"])
        assert_logged_once(first, 'pgtorii_ha": this node does not vote', mark)
        trio.wait_for_leader(trio.others(first))
        ballast.unlink()
        first.log.wait_for("this watchdog node now votes", mark, alive=first.process)
        leader = trio.wait_for_leader()
        with pcp.Pcp(leader.pcp_port) as administrator:
            assert administrator.log_in().ask("C", "1") == ("c", ["CommandComplete"])


def clock_libraries() -> str:
    """LD_PRELOAD for a process whose wall clock can be set."""
    if not FAKETIME:
        raise Skip("libfaketime is not installed; .packages names it")
    unshifted_timers = (Gate.program.parent / "test/cluster/libunshifted_timers.so").resolve(strict=True)
    return f"{unshifted_timers}:{FAKETIME}"


def test_a_simulated_date_does_not_shift_monotonic_timers():
    """Checks the libfaketime setup of the clock jump test. The timer is armed as Asio arms one that is already due."""
    script = """if True:
        import ctypes, select, time
        libc, TFD_TIMER_ABSTIME = ctypes.CDLL(None), 1
        timer = libc.timerfd_create(time.CLOCK_MONOTONIC, 0)
        assert libc.timerfd_settime(timer, TFD_TIMER_ABSTIME, (ctypes.c_long * 4)(0, 0, 0, 1), None) == 0
        assert select.select([timer], [], [], 30)[0], "the timer did not expire"
    """
    for offset in ("-10y", "+10y"):  # more than the machine's uptime
        environment = {"LD_PRELOAD": clock_libraries(), "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        subprocess.run([sys.executable, "-c", script], env=environment, check=True)


def test_a_clock_that_jumps_by_a_day_changes_nothing(cluster):
    clocks = [harness.make_directory() / "clock" for _ in range(NODE_COUNT)]
    for clock in clocks:
        clock.write_text("+0\n")
    # Monotonic clocks are not faked, because they cannot be set on a real machine.
    own = tuple({"preloads": clock_libraries(), "log_line_prefix": "%t ",
                 "environment": {"FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1",
                                 "FAKETIME_DONT_FAKE_MONOTONIC": "1"}} for clock in clocks)
    with Trio(cluster, own=own) as trio:
        leader = trio.wait_for_leader()
        term = Web(leader).get("/api/watchdog").json["term"]
        marks = [gate.log.mark() for gate in trio.gates]
        today = datetime.datetime.now()
        for gate, clock, mark, days in zip(trio.gates, clocks, marks, (1, -1, 1), strict=True):
            clock.write_text(f"{days:+d}d\n")
            gate.process.send_signal(signal.SIGHUP)
            gate.log.wait_for(f"{today + datetime.timedelta(days):%Y-%m-%d}", mark, alive=gate.process)
        # After the jump, the leader still renews its lease, and a detach and an attach succeed.
        with pcp.Pcp(leader.pcp_port) as administrator:
            administrator.log_in()
            assert administrator.ask("D", "1") == ("d", ["CommandComplete"])
            assert administrator.ask("C", "1") == ("c", ["CommandComplete"])
        assert trio.wait_for_leader() is leader
        assert Web(leader).get("/api/watchdog").json["term"] == term
        for gate, mark in zip(trio.gates, marks, strict=True):
            assert "is lost" not in gate.log.since(mark) and "leader node" not in gate.log.since(mark)


def test_a_leader_whose_client_port_does_not_respond_steps_down(cluster):
    with contextlib.ExitStack() as stack:
        relays = [stack.enter_context(Relay()) for _ in range(NODE_COUNT)]
        ports = {f"pgpool_port{number}": relay.port for number, relay in enumerate(relays)}
        with Trio(cluster, own=(ports,) * NODE_COUNT, wd_lifecheck_method="query", wd_lifecheck_user="postgres",
                  wd_interval=1, wd_life_point=2) as trio:
            for relay, gate in zip(relays, trio.gates, strict=True):
                relay.target = gate.port
            first = trio.wait_for_leader()
            number = trio.gates.index(first)
            relays[number].cut()
            first.log.wait_for("its client port does not respond to watchdog node", alive=first.process)
            second = trio.wait_for_leader(trio.others(first))
            second.log.wait_for(f"wd_lifecheck_query failed on watchdog node {number}", alive=second.process)
            assert watchdog_info(first)["WatchdogNodes"][0]["StateName"] != "LEADER"


def test_a_member_without_its_interfaces_does_not_lead(cluster):
    with Trio(cluster, own=({"wd_priority": 5, "wd_monitoring_interfaces_list": "pgtorii-none"},
                            {"wd_monitoring_interfaces_list": "lo"}, {})) as trio:
        leader = trio.wait_for_leader(trio.gates[1:])
        assert leader is not trio.gates[0]
        trio.gates[0].log.wait_for("none of the interfaces pgtorii-none is up")
        assert watchdog_states(trio.gates[0])[0] in ("STANDBY", "IN NETWORK TROUBLE")
