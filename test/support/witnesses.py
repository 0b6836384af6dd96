"""Observers of a virtual IP: ARP probes find the hosts that hold it, and clients write through it continuously."""

import itertools
import socket
import struct
import threading
import time
from collections import Counter
from dataclasses import dataclass, field

import psycopg2

import harness
from hosts import Host

ARP = 0x0806
ARP_REQUEST, ARP_REPLY = 1, 2
PROBE_INTERVAL = 0.05  # seconds between two ARP probes
# libpq parameters with which a client detects a dead connection within seconds.
TCP_TIMEOUTS = {"connect_timeout": 3, "tcp_user_timeout": 2000, "keepalives_idle": 1, "keepalives_interval": 1,
                "keepalives_count": 2}
_writer_ids = itertools.count(1)  # gives each writer its own range of row numbers
SCHEMA = "CREATE TABLE written (number bigint PRIMARY KEY)"


@dataclass
class Probe:
    """One ARP request. `holders` has the MAC addresses of the hosts that replied."""
    at: float
    holders: set[str] = field(default_factory=set)


class AddressWatch:
    """A context manager that keeps probing by ARP which hosts hold an address.

    Each probe has its own source MAC address, so a late reply is not mistaken for the reply to a later probe. The
    sender's IP address is 0.0.0.0 (RFC 5227), which no host caches.
    """

    def __init__(self, host: Host, device: str, address: str):
        self.probes: list[Probe] = []
        self._target = socket.inet_aton(address)
        host.ip("link", "set", device, "promisc", "on")
        with host.entered():
            self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ARP))
        self._socket.bind((device, ARP))
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._probe_until_stopped, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        self._thread.join()
        self._socket.close()

    def _probe_until_stopped(self) -> None:
        while not self._stopping.is_set():
            next_at = time.monotonic() + PROBE_INTERVAL
            self._send_probe()
            while (left := next_at - time.monotonic()) > 0:
                self._socket.settimeout(left)
                try:
                    self._on_frame(self._socket.recv(100))
                except TimeoutError:
                    break

    def _send_probe(self) -> None:
        source_mac = b"\x02\x50" + struct.pack("!I", len(self.probes))
        self.probes.append(Probe(time.monotonic()))
        self._socket.send(b"\xff" * 6 + source_mac + struct.pack("!HHHBBH", ARP, 1, 0x0800, 6, 4, ARP_REQUEST)
                          + source_mac + bytes(4) + bytes(6) + self._target)

    def _on_frame(self, frame: bytes) -> None:
        opcode, holder, address, requester = struct.unpack_from("!H6s4s6s", frame, 20)
        if opcode == ARP_REPLY and address == self._target and requester[:2] == b"\x02\x50":
            self.probes[struct.unpack("!I", requester[2:])[0]].holders.add(holder.hex(":"))

    @property
    def holders(self) -> set[str]:
        """The MAC addresses of all hosts that have held the address."""
        return set().union(*(each.holders for each in self.probes))

    @property
    def shared(self) -> list[Probe]:
        """The probes to which more than one host replied."""
        return [each for each in self.probes if len(each.holders) > 1]

    def seconds_shared(self) -> float:
        """How long more than one host held the address."""
        return sum(later.at - each.at for each, later in itertools.pairwise(self.probes) if len(each.holders) > 1)


class Writer:
    """A client that writes a row, then the next one, and connects again when it has to."""

    def __init__(self, parameters: dict):
        self.written: dict[int, float] = {}  # the time of each acknowledged write, by row number
        self.errors: Counter[str] = Counter()
        self._row_numbers = itertools.count(next(_writer_ids) * 1_000_000_000)
        self._parameters = parameters

    def work(self, stopping: threading.Event) -> None:
        session = None
        while not stopping.wait(0.02):  # leaves CPU time for the servers
            number = next(self._row_numbers)
            try:
                session = session or harness.Session(**self._parameters)
                session.run(f"INSERT INTO written VALUES ({number})")
                self.written[number] = time.monotonic()
            except psycopg2.Error as failure:
                self.errors[failure.pgcode or str(failure).splitlines()[0]] += 1
                if session and session.connection.closed:
                    session = None
        if session:
            session.close()

    def longest_pause(self, since: float, until: float) -> float:
        """The longest time between two acknowledged writes."""
        times = [since, *(at for at in self.written.values() if since < at < until), until]
        return max(later - at for at, later in itertools.pairwise(times))


class Writers:
    """A context manager that runs writing clients on a host."""

    def __init__(self, host: Host, address: str, port: int, count: int = 4, **login: str):
        parameters = {"host": address, "port": port, "user": "postgres", "dbname": "postgres", **TCP_TIMEOUTS, **login}
        self.clients = [Writer(parameters) for _ in range(count)]
        self._host = host
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=(each,), daemon=True) for each in self.clients]

    def _run(self, client: Writer) -> None:
        self._host.enter()
        client.work(self._stopping)

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join(harness.WAIT_LIMIT)

    def wait_for_writes(self, seconds: float = harness.WAIT_LIMIT) -> None:
        """Waits until each client has completed a write that began after this call."""
        before = [len(client.written) for client in self.clients]
        harness.wait_until(lambda: all(len(client.written) > count + 1 for client, count
                                       in zip(self.clients, before, strict=True)), "all clients write", seconds)

    def longest_pause(self, since: float) -> float:
        """The longest time so far in which any one client could not write."""
        until = time.monotonic()
        return max(client.longest_pause(since, until) for client in self.clients)

    @property
    def errors(self) -> Counter[str]:
        return sum((client.errors for client in self.clients), Counter())

    def lost(self, primary: harness.Server) -> set[int]:
        """The acknowledged rows that are missing on the primary."""
        with primary.session() as session:
            rows = {number for (number,) in session.rows("SELECT number FROM written")}
        return {number for client in self.clients for number in client.written} - rows
