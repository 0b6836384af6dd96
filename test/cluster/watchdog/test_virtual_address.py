"""The virtual IP is held only during the leader's lease. The hosts are network namespaces that the test creates."""

import signal

import harness
from gate import Gate
from hosts import Host, Lan

ADDRESS = "10.7.0.100"
LEASE = 3  # seconds; the lease duration in address_holder
EXPIRY_TOLERANCE = 0.3
OLD_MAC = "02:00:00:00:00:01"  # the MAC address of the previous holder


class Leader:
    """Runs the test program address_holder on a host, with a pgpool.conf."""

    def __init__(self, host: Host, *options: str, **settings: str):
        directory = harness.make_directory()
        conf = directory / "pgpool.conf"
        conf.write_text("".join(f"{name} = '{value}'\n" for name, value in settings.items()))
        self.log = harness.LogFile(directory / "holder.log")
        command = [*options, Gate.program.with_name("address_holder"), conf]
        with host.entered():
            self.process = harness.start_process(command, self.log.path, as_owner=False)

    def stop(self) -> None:
        self.process.terminate()
        assert harness.wait_for_end(self.process) == 0


def two_hosts() -> tuple[Host, Host]:
    """Returns a host for the leader, and a peer on the same network."""
    lan = Lan("here", "peer")
    return lan["here"], lan["peer"]


def test_a_peer_learns_the_new_holder_of_the_virtual_ip():
    for address, settings in ((ADDRESS, {}),  # the default if_up_cmd and if_down_cmd
                              ("fd07::100", {"if_up_cmd": "ip -6 addr add $_IP_$/64 dev eth0",
                                             "if_down_cmd": "ip -6 addr del $_IP_$/64 dev eth0"})):
        here, peer = two_hosts()
        peer.ip("neighbour", "replace", address, "lladdr", OLD_MAC, "dev", "eth0", "nud", "stale")
        assert peer.cached_mac(address) == OLD_MAC
        leader = Leader(here, delegate_ip=address, **settings)
        harness.wait_until(lambda: peer.cached_mac(address) == here.mac(), "the peer has the new MAC address",
                           alive=leader.process)
        leader.log.wait_for(f'successfully acquired the delegate IP:"{address}"')
        assert here.has(address)
        leader.stop()
        assert not here.has(address)
        leader.log.wait_for(f'successfully released the delegate IP:"{address}"')


def test_the_virtual_ip_expires_with_the_lease():
    here, _ = two_hosts()
    leader = Leader(here, delegate_ip=ADDRESS)
    harness.wait_until(lambda: here.has(ADDRESS), "the address is there", alive=leader.process)
    with harness.stalled(leader.process.pid):
        harness.wait_until(lambda: not here.has(ADDRESS), "the virtual IP of a stalled process expires",
                           LEASE + EXPIRY_TOLERANCE)
    harness.wait_until(lambda: here.has(ADDRESS), "a new lease brings it back", alive=leader.process)
    leader.process.kill()
    harness.wait_until(lambda: not here.has(ADDRESS), "the virtual IP of a killed process expires",
                       LEASE + EXPIRY_TOLERANCE)


def test_commands_set_the_virtual_ip_if_pgtorii_lacks_the_capability():
    here, _ = two_hosts()
    directory = harness.make_directory()
    sudo = directory / "sudo"
    calls = harness.LogFile(directory / "told")
    calls.path.touch()
    calls.path.chmod(0o666)
    sudo.write_text(f'#!/bin/sh\necho "$*" >> {calls.path}\n')
    sudo.chmod(0o755)
    nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=-all")
    leader = Leader(here, *nobody, delegate_ip=ADDRESS, if_up_cmd=f"{sudo} ip addr add $_IP_$/24 dev eth0",
                    if_down_cmd=f"{sudo} ip addr del $_IP_$/24 dev eth0", arping_cmd=f"{sudo} arping -U $_IP_$ -I eth0")
    calls.wait_for("arping -U 10.7.0.100 -I eth0\n", alive=leader.process)
    leader.log.wait_for("using if_up_cmd to add the virtual IP, because pgtorii lacks the capability")
    leader.stop()
    lines = calls.since().splitlines()
    assert lines[0] == "ip addr add 10.7.0.100/24 dev eth0"
    assert lines[-1] == "ip addr del 10.7.0.100/24 dev eth0"


def test_a_deleted_interface_does_not_block_the_shutdown():
    here, _ = two_hosts()
    leader = Leader(here, delegate_ip=ADDRESS)
    leader.log.wait_for("successfully acquired the delegate IP")
    here.ip("link", "delete", "eth0")
    leader.log.wait_for("watchdog escalation failed to acquire delegate IP")
    leader.stop()
    leader.log.wait_for("successfully released the delegate IP")


def test_a_signal_stops_the_leader_while_the_escalation_command_hangs():
    here, _ = two_hosts()
    leader = Leader(here, delegate_ip=ADDRESS, wd_escalation_command="sleep 100")
    leader.log.wait_for("watchdog: escalation started")
    assert not here.has(ADDRESS)
    harness.wait_until(lambda: here.has(ADDRESS), "the escalation goes on", alive=leader.process)
    leader.process.send_signal(signal.SIGTERM)
    harness.wait_until(lambda: not here.has(ADDRESS), "the address is given up", 1)
    assert harness.wait_for_end(leader.process) == 0
