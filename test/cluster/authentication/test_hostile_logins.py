"""Clients that try to get in by damaged messages and by noise, and strangers who want to learn who exists."""

import contextlib
import os
import random
import socket
import statistics
import struct
import time

import harness
import wire
from gate import Gate

STANDBYS = 0
SEED = int(os.environ.get("PGTORII_SEED", 1))
ROUNDS = 300


def prepare(cluster):
    cluster.run("CREATE ROLE salted LOGIN PASSWORD 'right'")
    cluster.primary.write_hba("host all salted 127.0.0.1/32 scram-sha-256")


def damaged(dice: random.Random, text: bytes) -> bytes:
    """Never the same. The end stays: the last digit of a proof in base64 has bits that don't count."""
    made = bytearray(text)
    while made == text:
        at = dice.randrange(len(made) - 2)
        match dice.randrange(4):
            case 0:
                made[at:at + 1] = bytes([dice.randrange(256)])
            case 1:
                del made[at:at + dice.randrange(1, 9)]
            case 2:
                made[at:at] = dice.randbytes(dice.randrange(1, 9))
            case 3:
                made[at:] = b""
    return bytes(made)


def prove_badly(client: wire.Wire, dice: random.Random) -> wire.Answer:
    """A login with the right password, of which one message arrives damaged, within its frame or with it."""
    client.send(wire.start_up(user="salted", database="postgres"))
    assert client.answer(until="RE").kinds == "R"
    scram = wire.Scram("right")
    first = scram.first().encode()
    first = wire.cstr("SCRAM-SHA-256") + struct.pack("!I", len(first)) + first
    damages_first = dice.random() < 0.5
    is_framed = dice.random() < 0.9

    def damage(body: bytes) -> bytes:
        return wire.message(b"p", damaged(dice, body)) if is_framed else damaged(dice, wire.message(b"p", body))

    client.send(damage(first) if damages_first else wire.message(b"p", first))
    if damages_first and not is_framed:
        client.socket.shutdown(socket.SHUT_WR)  # it may wait for more
    answer = client.answer(until="RZE")
    if answer.kinds != "R":
        return answer
    last = scram.last(answer.messages[0].body[4:].decode()).encode()
    client.send(wire.message(b"p", last) if damages_first else damage(last))
    if not is_framed:
        client.socket.shutdown(socket.SHUT_WR)
    return client.answer()


def test_a_damaged_proof_is_none(cluster):
    dice = random.Random(SEED)
    print(f"PGTORII_SEED={SEED}")
    with Gate(cluster) as gate:
        for number in range(ROUNDS):
            answer = wire.Answer()
            with wire.Wire(gate.port) as client, contextlib.suppress(OSError):  # it may close at once
                answer = prove_badly(client, dice)
            assert "Z" not in answer.kinds, (number, answer.kinds)
            if answer.error:
                assert answer.error["C"] in ("28P01", "28000", "08P01", "0A000"), (number, answer.error)
        assert gate.one("SELECT current_user", user="salted", password="right") == "salted"
        harness.wait_until(lambda: cluster.primary.count_backends("usename = 'salted'") == 0, "no link is left behind")


def shout(gate, noise: bytes) -> None:
    """Sends it all, as far as the other side wants it, and waits until that has closed."""
    with gate.socket() as client, contextlib.suppress(OSError):
        client.sendall(noise)
        client.shutdown(socket.SHUT_WR)
        while client.recv(1 << 16):
            pass


def test_noise(cluster):
    dice = random.Random(SEED)
    print(f"PGTORII_SEED={SEED}")
    # Some looks like a start-up packet, some like a client at the challenge, some like TLS.
    heads = (b"", b"\0\0\0\x50\0\3\0\0", wire.start_up(user="salted", database="postgres"), b"\x16\3\1")
    with Gate(cluster) as gate:
        for _ in range(ROUNDS):
            shout(gate, dice.choice(heads) + dice.randbytes(dice.choice((10, 1000, 10000))))
        shout(gate, dice.randbytes(1_000_000))
        assert gate.one("SELECT 1") == 1


def challenge(gate, role: str) -> dict[str, str]:
    """What the server's first message of SCRAM says."""
    with wire.Wire(gate.port) as client:
        client.send(wire.start_up(user=role, database="postgres"))
        assert client.answer(until="RE").kinds == "R"
        first = wire.Scram("x").first().encode()
        client.send(wire.message(b"p", wire.cstr("SCRAM-SHA-256") + struct.pack("!I", len(first)) + first))
        return dict(part.split("=", 1) for part in client.answer(until="RE").messages[0].body[4:].decode().split(","))


def work_of_refusal(gate, role: str) -> int:
    """The processor time that a wrong password costs pgtorii, in nanoseconds."""
    clock = ~gate.process.pid << 3 | 2  # that of the whole process; source: clock_getcpuclockid(3)
    begin = time.clock_gettime_ns(clock)
    with wire.Wire(gate.port) as client:
        assert client.prove("wrong", user=role, database="postgres").error["C"] == "28P01"
    return time.clock_gettime_ns(clock) - begin


def test_a_stranger_can_not_be_told_from_a_user(cluster):
    roles = ("salted", "stranger")
    files = {"pool_hba.conf": "host all postgres all trust\nhost all all all scram-sha-256\n",
             "pool_passwd": "salted:TEXTright\n"}
    with Gate(cluster, files=files, enable_pool_hba="on", auth_delay=0) as gate:
        for role in roles:
            asked = [challenge(gate, role) for _ in range(3)]
            assert len({(each["s"], each["i"])
                        for each in asked}) == 1, "who has no verifier has another salt each time"
            assert (asked[0]["i"], len(asked[0]["s"])) == ("4096", 24)
        # Nor by the work behind the answers. In turn, and by the median: what else this machine does is the same for
        # both. A key derived for one of them alone would cost more than all the rest.
        rounds = [[work_of_refusal(gate, role) for role in roles] for _ in range(100)]
        user, stranger = (statistics.median(each) for each in zip(*rounds, strict=True))
        print(f"a user {user / 1000:.0f} us, a stranger {stranger / 1000:.0f} us")
        assert 2 / 3 < user / stranger < 3 / 2


def test_a_guess_tells_nothing_of_users_and_databases(cluster):
    """Nobody can judge the password: the server asks these users for none."""
    with Gate(cluster, enable_pool_hba="on", files={"pool_hba.conf": "host all all 127.0.0.1/32 password\n"}) as gate:
        for user, database in (("postgres", "postgres"), ("nobody", "postgres"), ("postgres", "nowhere")):
            with wire.Wire(gate.port) as client:
                told = client.prove("a guess", user=user, database=database).messages[-1].fields()
            assert (told["C"], told["M"]) == ("28P01", f'password authentication failed for user "{user}"'), told
