"""The random scripts of test_tenants through two builds: PGTORII_REFERENCE, and the one under test."""

import contextlib
import os
import re
import socket
import struct
from collections.abc import Callable, Iterator
from pathlib import Path

import harness
import test_tenants as tenants
import wire
from framings import Framing
from gate import Gate
from relay import Relay
from tenant_applications import script_of
from tenant_events import GATE_SETTINGS
from tenant_framings import in_framing
from tenant_play import Outcome, Player
from tenant_scripts import Step
from test_tenants import CONFIGURATIONS, Configuration, ProxyUnderTest, cluster_with, major_version_of, seeds

STANDBYS = 0
TEST_LIMIT = 3 * tenants.TEST_LIMIT
REFERENCE = os.environ.get("PGTORII_REFERENCE")
TRIES = 4  # which connection a client gets depends on timing
FIRST_USER_OID = 16384
prepare = tenants.prepare


def without_ids(message: wire.Message) -> tuple[str, object]:
    """Each run creates its objects again, and has other processes."""
    def oid(value: int) -> int:
        return min(value, FIRST_USER_OID)

    if message.kind == "T":
        columns = re.findall(rb"(?s)([^\0]*)\0(.{18})", message.body[2:])
        return "T", [(name, oid(table), number, oid(type_oid), *rest) for name, data in columns
                     for table, number, type_oid, *rest in [struct.unpack("!IhIhih", data)]]
    if message.kind == "t":
        return "t", [oid(each) for each, in struct.iter_unpack("!I", message.body[2:])]
    if message.kind in "EN":
        return message.kind, re.sub(rb"\d{5,}(?<!C\d{5})|(?<=pg_temp_)\d+", b"N", message.body)
    return message.kind, message.body[4:] if message.kind == "A" else message.body


def is_timed(message: wire.Message) -> bool:
    """The notice of a long wait for a connection depends on the load of the machine."""
    return message.kind == "N" and message.fields()["C"] == "53300"


class RecordingPlayer(Player):
    """Keeps the messages of each step of its last script."""

    def play(self, script: list[Step], amendments) -> Iterator[Outcome]:
        self.transcript = []
        with contextlib.closing(super().play(script, amendments)) as outcomes:
            for outcome in outcomes:
                self.transcript.append({client: [without_ids(each) for each in answer.messages if not is_timed(each)]
                                        for client, answer in outcome.answers.items()})
                yield outcome


class CountingRelay(Relay):
    """Counts the Query and Sync messages of the scripts' user, each of which the server answers by itself."""

    def __init__(self, target: int):
        super().__init__(target=target)
        self.count = 0
        self._ended = set()

    def _forward(self, one: socket.socket, other: socket.socket, observer: Callable[[bytes], None] | None) -> None:
        """Closes the sockets of a finished connection, or a long run would exceed the descriptors of select()."""
        super()._forward(one, other, observer)
        self._ended.add(one)
        if other in self._ended:
            one.close()
            other.close()

    def make_observer(self) -> Callable[[bytes], None]:
        unread = bytearray()
        is_counted = None

        def observe(data: bytes) -> None:
            nonlocal is_counted
            unread.extend(data)
            while len(unread) >= 5:
                start = 0 if is_counted is None else 1  # the startup message has no type
                end = start + int.from_bytes(unread[start:start + 4], "big")
                if len(unread) < end:
                    return
                if is_counted is None:
                    is_counted = b"user\0app\0" in unread[:end]
                elif is_counted and unread[0] in b"QS":
                    self.count += 1
                del unread[:end]
        return observe


class Build:
    """One program in one configuration, with a relay before each server."""

    def __init__(self, program: Path, servers: harness.Cluster, configuration: Configuration, oracle: Player,
                 stack: contextlib.ExitStack):
        self._relays = [stack.enter_context(CountingRelay(target=each.port)) for each in servers.servers]
        ports = {f"backend_port{node}": each.port for node, each in enumerate(self._relays)}
        gate_type = type("BuildGate", (Gate,), {"program": program})
        gate = stack.enter_context(gate_type(servers, weights=(0, 1) if servers.standbys else (1,), **GATE_SETTINGS,
                                             **configuration.settings(), **ports))
        self._proxy = stack.enter_context(contextlib.closing(
            ProxyUnderTest(gate, configuration, oracle, RecordingPlayer)))

    def request_count(self) -> int:
        return sum(each.count for each in self._relays)

    def transcript_of(self, script: list[Step]) -> list:
        player = self._proxy.player  # a wrong answer replaces it
        self._proxy.try_script(script)
        return player.transcript


def find_difference(script: list[Step], reference: Build, tested: Build) -> str:
    """Returns an empty string if the builds agree in any of their runs."""
    wanted, got = [], []
    for _ in range(TRIES):
        wanted.append(reference.transcript_of(script))
        got.append(tested.transcript_of(script))
        if any(each in wanted for each in got):
            return ""
    for step, left, right in zip(script, wanted[-1], got[-1], strict=False):
        if left != right:
            return f"{step.client}: {step.shown}\n  wanted: {str(left)[:1000]}\n  got:    {str(right)[:1000]}"
    return f"{len(got[-1])} steps instead of {len(wanted[-1])}"


def test_two_builds_give_the_same_bytes_for_as_many_requests(cluster):
    if not REFERENCE:
        raise harness.NotApplicable("PGTORII_REFERENCE names no other build")
    differences, counts = [], [0, 0]
    with contextlib.ExitStack() as shared:
        oracle = shared.enter_context(contextlib.closing(Player(cluster.primary.port, reuses_connections=True)))
        clusters: dict[str, harness.Cluster] = {}
        for configuration in dict.fromkeys(CONFIGURATIONS[seed % len(CONFIGURATIONS)] for seed in seeds()):
            if configuration.standby not in clusters:
                clusters[configuration.standby] = shared.enter_context(cluster_with(configuration.standby))
            servers = clusters[configuration.standby]
            for standby in servers.standbys:
                standby.set("recovery_min_apply_delay", str(configuration.replay_delay))
            with contextlib.ExitStack() as stack:
                builds = [Build(each, servers, configuration, oracle, stack)
                          for each in (Path(REFERENCE), Gate.program)]
                for seed in seeds():
                    if CONFIGURATIONS[seed % len(CONFIGURATIONS)] != configuration:
                        continue
                    script = script_of(seed, major_version_of(cluster), bool(servers.standbys), configuration.events)
                    differences += [f"seed {seed}, {framing}: {found}" for framing in Framing
                                    if (found := find_difference(in_framing(script, framing, seed), *builds))]
                counts = [count + each.request_count() for count, each in zip(counts, builds, strict=True)]
    print(f"requests to the servers: {counts[1]}, and {counts[0]} from the reference")
    assert not differences, "\n".join([f"{len(differences)} runs differ:", *differences[:5]])
    assert 0 < counts[1] <= counts[0] * 1.02
