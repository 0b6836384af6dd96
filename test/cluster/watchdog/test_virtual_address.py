"""The virtual IP is held only during the leader's lease. The hosts are network namespaces that the test creates."""

import signal

import harness
from gate import Gate
from hosts import Host, Lan

VIRTUAL_IP = "10.7.0.100"
LEASE_SECONDS = 3  # how long a leader's lease lasts in the test program address_holder
EXPIRY_TOLERANCE = 0.3
OLD_MAC = "02:00:00:00:00:01"  # the MAC address of the previous holder


class AddressHolder:
    """Runs the test program address_holder, which holds the virtual IP as a watchdog leader does."""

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
    for address, settings in ((VIRTUAL_IP, {}),  # the default if_up_cmd and if_down_cmd
                              ("fd07::100", {"if_up_cmd": "ip -6 addr add $_IP_$/64 dev eth0",
                                             "if_down_cmd": "ip -6 addr del $_IP_$/64 dev eth0"})):
        host, peer = two_hosts()
        peer.ip("neighbour", "replace", address, "lladdr", OLD_MAC, "dev", "eth0", "nud", "stale")
        assert peer.cached_mac(address) == OLD_MAC
        leader = AddressHolder(host, delegate_ip=address, **settings)
        harness.wait_until(lambda: peer.cached_mac(address) == host.mac(), "the peer has the new MAC address",
                           alive=leader.process)
        leader.log.wait_for(f'successfully acquired the delegate IP:"{address}"')
        assert host.has(address)
        leader.stop()
        assert not host.has(address)
        leader.log.wait_for(f'successfully released the delegate IP:"{address}"')


def test_the_virtual_ip_expires_with_the_lease():
    host, _ = two_hosts()
    leader = AddressHolder(host, delegate_ip=VIRTUAL_IP)
    harness.wait_until(lambda: host.has(VIRTUAL_IP), "the address is there", alive=leader.process)
    with harness.stalled(leader.process.pid):
        harness.wait_until(lambda: not host.has(VIRTUAL_IP), "the virtual IP of a stalled process expires",
                           LEASE_SECONDS + EXPIRY_TOLERANCE)
    harness.wait_until(lambda: host.has(VIRTUAL_IP), "a new lease brings it back", alive=leader.process)
    leader.process.kill()
    harness.wait_until(lambda: not host.has(VIRTUAL_IP), "the virtual IP of a killed process expires",
                       LEASE_SECONDS + EXPIRY_TOLERANCE)


def test_commands_set_the_virtual_ip_if_pgtorii_lacks_the_capability():
    host, _ = two_hosts()
    directory = harness.make_directory()
    sudo = directory / "sudo"
    calls = harness.LogFile(directory / "told")
    calls.path.touch()
    calls.path.chmod(0o666)
    sudo.write_text(f'#!/bin/sh\necho "$*" >> {calls.path}\n')
    sudo.chmod(0o755)
    as_nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=-all")
    leader = AddressHolder(host, *as_nobody, delegate_ip=VIRTUAL_IP, if_up_cmd=f"{sudo} ip addr add $_IP_$/24 dev eth0",
                           if_down_cmd=f"{sudo} ip addr del $_IP_$/24 dev eth0",
                           arping_cmd=f"{sudo} arping -U $_IP_$ -I eth0")
    calls.wait_for("arping -U 10.7.0.100 -I eth0\n", alive=leader.process)
    leader.log.wait_for("using if_up_cmd to add the virtual IP, because pgtorii lacks the capability")
    leader.stop()
    lines = calls.since().splitlines()
    assert lines[0] == "ip addr add 10.7.0.100/24 dev eth0"
    assert lines[-1] == "ip addr del 10.7.0.100/24 dev eth0"


def test_a_deleted_interface_does_not_block_the_shutdown():
    host, _ = two_hosts()
    leader = AddressHolder(host, delegate_ip=VIRTUAL_IP)
    leader.log.wait_for("successfully acquired the delegate IP")
    host.ip("link", "delete", "eth0")
    leader.log.wait_for("watchdog escalation failed to acquire delegate IP")
    leader.stop()
    leader.log.wait_for("successfully released the delegate IP")


def test_a_signal_stops_the_leader_while_the_escalation_command_hangs():
    host, _ = two_hosts()
    leader = AddressHolder(host, delegate_ip=VIRTUAL_IP, wd_escalation_command="sleep 100")
    leader.log.wait_for("watchdog: escalation started")
    assert not host.has(VIRTUAL_IP)
    harness.wait_until(lambda: host.has(VIRTUAL_IP), "the escalation goes on", alive=leader.process)
    leader.process.send_signal(signal.SIGTERM)
    harness.wait_until(lambda: not host.has(VIRTUAL_IP), "the address is given up", 1)
    assert harness.wait_for_end(leader.process) == 0
