"""Network links between programs on the loopback interface. Each link can be cut or slowed by itself.

Unlike with `hosts`, every address remains 127.0.0.1, and the test's own connections are never affected. The programs of
a party (a simulated machine) run with their own group ID, by which nftables recognizes their connections.
"""

import contextlib
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

import harness
from hosts import Host

FIRST_GROUP = 61000
PARTIES_MAX = 16


@dataclass
class Party:
    """A simulated machine: the processes that run with one group ID."""
    group: int
    ports: list[int]  # the ports on which these processes listen

    def launcher(self, as_owner: bool) -> list[str]:
        """Returns the command prefix, to be run as root, that starts a program with this group ID."""
        return ["setpriv", *(("--reuid", harness.OWNER) if as_owner else ()), "--regid", str(self.group),
                "--clear-groups", "--pdeathsig", "keep"]


class Links:
    """Moves the calling thread, and whatever it starts later, to a new network namespace. Raises Skip without root."""

    def __init__(self) -> None:
        self._host = Host()
        self._groups = list(range(FIRST_GROUP, FIRST_GROUP + PARTIES_MAX))
        self._rules: Counter[str] = Counter()  # Cuts of the same link may overlap.
        self._lock = threading.Lock()
        # Packets are dropped on input, because the sender would notice a drop on output.
        self._nft("add table inet links", "add chain inet links input { type filter hook input priority 0; }",
                  "add chain inet links output { type filter hook output priority 0; }",
                  *(f"add rule inet links output tcp flags & (syn | ack) == syn meta skgid {each} ct mark set {each}"
                    for each in self._groups))
        self._host.enter()

    def party(self, *ports: int) -> Party:
        """Returns a new simulated machine that listens on these ports."""
        return Party(self._groups.pop(0), list(ports))

    def cut(self, one: Party, *others: Party) -> contextlib.AbstractContextManager[None]:
        """Drops all packets between one simulated machine and the others, during a `with` block."""
        return self._rule_in_effect(one, others, "drop")

    def slowed(self, kilobytes: int, one: Party, *others: Party) -> contextlib.AbstractContextManager[None]:
        """Drops the packets that exceed this rate per second."""
        return self._rule_in_effect(one, others, f"limit rate over {kilobytes} kbytes/second drop")

    @contextlib.contextmanager
    def _rule_in_effect(self, one: Party, others: tuple[Party, ...], action: str) -> Iterator[None]:
        rules = [f"meta l4proto tcp ct mark {client.group} ct original proto-dst {port} {action}"
                 for other in others for client, server in ((one, other), (other, one)) for port in server.ports]
        self._update_rules(rules, 1)
        try:
            yield
        finally:
            self._update_rules(rules, -1)

    def _update_rules(self, rules: list[str], count: int) -> None:
        with self._lock:
            self._rules.update(dict.fromkeys(rules, count))
            self._nft("flush chain inet links input", *(f"add rule inet links input {each}" for each in +self._rules))

    def _nft(self, *commands: str) -> None:
        self._host.run("nft", "-f", "-", text="\n".join((*commands, "")))
