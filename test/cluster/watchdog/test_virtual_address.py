"""The virtual IP address belongs to the lease: on hosts that are network namespaces of the test's own."""

import signal

import harness
from gate import Gate
from hosts import Host, Lan

ADDRESS = "10.7.0.100"
LEASE = 3  # seconds, of address_holder
KERNEL_DELAY = 0.3
FOREIGN = "02:00:00:00:00:01"  # who had the address before


class Leader:
    """address_holder on a host, with a pgpool.conf."""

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
    """A host for the leader, and one that has known the address of another."""
    lan = Lan("here", "peer")
    return lan["here"], lan["peer"]


def test_a_peer_learns_who_has_the_address():
    for address, settings in ((ADDRESS, {}),  # the defaults of if_up_cmd and its like
                              ("fd07::100", {"if_up_cmd": "ip -6 addr add $_IP_$/64 dev eth0",
                                             "if_down_cmd": "ip -6 addr del $_IP_$/64 dev eth0"})):
        here, peer = two_hosts()
        peer.ip("neighbour", "replace", address, "lladdr", FOREIGN, "dev", "eth0", "nud", "stale")
        assert peer.believes_in(address) == FOREIGN
        leader = Leader(here, delegate_ip=address, **settings)
        harness.wait_until(lambda: peer.believes_in(address) == here.hardware(), "the peer has heard of it",
                           alive=leader.process)
        leader.log.wait_for(f'successfully acquired the delegate IP:"{address}"')
        assert here.has(address)
        leader.stop()
        assert not here.has(address)
        leader.log.wait_for(f'successfully released the delegate IP:"{address}"')


def test_the_address_outlives_no_lease():
    here, _ = two_hosts()
    leader = Leader(here, delegate_ip=ADDRESS)
    harness.wait_until(lambda: here.has(ADDRESS), "the address is there", alive=leader.process)
    with harness.stalled(leader.process.pid):
        harness.wait_until(lambda: not here.has(ADDRESS), "it goes from a process that stands still",
                           LEASE + KERNEL_DELAY)
    harness.wait_until(lambda: here.has(ADDRESS), "a new lease brings it back", alive=leader.process)
    leader.process.kill()
    harness.wait_until(lambda: not here.has(ADDRESS), "it goes from a process that was killed",
                       LEASE + KERNEL_DELAY)


def test_commands_do_it_where_pgtorii_may_not():
    here, _ = two_hosts()
    directory = harness.make_directory()
    sudo = directory / "sudo"
    told = harness.LogFile(directory / "told")
    told.path.touch()
    told.path.chmod(0o666)
    sudo.write_text(f'#!/bin/sh\necho "$*" >> {told.path}\n')
    sudo.chmod(0o755)
    nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=-all")
    leader = Leader(here, *nobody, delegate_ip=ADDRESS, if_up_cmd=f"{sudo} ip addr add $_IP_$/24 dev eth0",
                    if_down_cmd=f"{sudo} ip addr del $_IP_$/24 dev eth0", arping_cmd=f"{sudo} arping -U $_IP_$ -I eth0")
    told.wait_for("arping -U 10.7.0.100 -I eth0\n", alive=leader.process)
    leader.log.wait_for("using if_up_cmd to add the virtual IP, because pgtorii lacks the capability")
    leader.stop()
    lines = told.since().splitlines()
    assert lines[0] == "ip addr add 10.7.0.100/24 dev eth0"
    assert lines[-1] == "ip addr del 10.7.0.100/24 dev eth0"


def test_an_interface_that_is_gone_holds_nothing_up():
    here, _ = two_hosts()
    leader = Leader(here, delegate_ip=ADDRESS)
    leader.log.wait_for("successfully acquired the delegate IP")
    here.ip("link", "delete", "eth0")
    leader.log.wait_for("watchdog escalation failed to acquire delegate IP")
    leader.stop()
    leader.log.wait_for("successfully released the delegate IP")


def test_an_administrator_can_stop_it_with_a_signal_while_a_command_hangs():
    here, _ = two_hosts()
    leader = Leader(here, delegate_ip=ADDRESS, wd_escalation_command="sleep 100")
    leader.log.wait_for("watchdog: escalation started")
    assert not here.has(ADDRESS)
    harness.wait_until(lambda: here.has(ADDRESS), "the escalation goes on", alive=leader.process)
    leader.process.send_signal(signal.SIGTERM)
    harness.wait_until(lambda: not here.has(ADDRESS), "the address is given up", 1)
    assert harness.wait_for_end(leader.process) == 0
