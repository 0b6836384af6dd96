"""Instances share a memcached that closes their connections or is down, or one of the instances is killed."""

import signal
import socket
import time

import harness
import stage as stages
from stage import CACHED, CACHED_SESSIONS, COUNTER_TABLE, READ, Memcached, Stage, expect, play, reads, run
from test_doctor import Doctor

STANDBYS = 1
prepare = stages.prepare

UPDATE = "UPDATE t SET v = v + 1"


def idle_kicks(memcached: Memcached) -> int:
    """Returns the number of idle connections that memcached has closed."""
    with socket.create_connection(("127.0.0.1", memcached.port), timeout=harness.WAIT_LIMIT) as connection:
        connection.sendall(b"stats\r\nquit\r\n")
        with connection.makefile() as lines:
            return next(int(line.split()[2]) for line in lines if line.startswith("STAT idle_kicks "))


def test_the_first_write_after_a_restart_of_memcached_invalidates_results(cluster):
    def run_case(stage: Stage, *writing):
        stage.define(COUNTER_TABLE)
        memcached = stage.enter_context(Memcached())
        idle_gate = stage.share_results(memcached)
        reader, writer = stage.client(), stage.client(idle_gate)
        run(writer, UPDATE, UPDATE)
        stage.warm_up(reader, READ)
        memcached.stop()
        memcached.start()
        stage.warm_up(reader, READ)
        run(writer, *writing)
        expect(reader, READ, "4")

    play(cluster, run_case, CACHED,
         variants={"a statement": (UPDATE,), "a transaction": ("BEGIN", (UPDATE,), "COMMIT")})


def test_the_first_write_after_an_idle_timeout_invalidates_results(cluster):
    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE)
        memcached = stage.enter_context(Memcached("-o", "idle_timeout=1"))
        idle_gate = stage.share_results(memcached)
        reader, writer = stage.client(), stage.client(idle_gate)
        run(writer, UPDATE, UPDATE)
        deadline = time.monotonic() + 4  # memcached never closes a connection that pgtorii keeps busy

        def is_disconnected() -> bool:
            run(reader, READ)
            return idle_kicks(memcached) > 0 or time.monotonic() > deadline

        harness.wait_until(is_disconnected, "memcached has closed a connection")
        stage.warm_up(reader, READ)
        run(writer, UPDATE)
        expect(reader, READ, "4")

    play(cluster, run_case, CACHED_SESSIONS)


def test_open_writes_expire_for_a_killed_instance_but_not_for_a_running_one(cluster):
    def run_case(stage: Stage):
        slow = "SELECT v FROM slow"
        stage.define(COUNTER_TABLE + "CREATE TABLE slow AS SELECT 1 AS v")
        living = stage.share_results(stage.enter_context(Memcached()))
        killed = stage.start_proxy()
        reader, survivor, victim = stage.client(), stage.client(living), stage.client(killed)
        for _ in range(3):  # until pgtorii has looked up the tables that the statements write
            run(survivor, "UPDATE slow SET v = v")
            run(victim, "UPDATE t SET v = v")
            stages.wait_for_catalog(survivor)
            stages.wait_for_catalog(victim)
        stage.warm_up(reader, READ)
        run(survivor, "BEGIN", "UPDATE slow SET v = 2")
        run(victim, "BEGIN", UPDATE)
        killed.stop(signal.SIGKILL, code=-signal.SIGKILL)
        harness.wait_until(lambda: stage.is_hit(reader, READ), "there are hits again",
                           seconds=3 * stages.DETECTION_LIMIT)
        reads(reader, READ, "1")
        reads(reader, slow, "1")
        run(survivor, "COMMIT")
        expect(reader, slow, "2", "after a long transaction")
        stages.check_freshness(stage, reader, survivor, READ, [UPDATE])

    play(cluster, run_case, CACHED_SESSIONS)


def test_a_memcached_that_is_down_at_startup_is_logged(cluster):
    memcached = Memcached()

    def run_case(stage: Stage):
        stage.define(COUNTER_TABLE)
        gate = stage.gate
        harness.wait_until(lambda: "could not connect to memcached" in gate.log.since(), "the failure is logged",
                           seconds=stages.DETECTION_LIMIT)
        client = stage.client()
        reads(client, READ, "1")
        with memcached:
            stage.warm_up(client, READ)

    play(cluster, run_case, CACHED_SESSIONS, **memcached.settings)


def test_check_warns_of_an_absent_memcached(cluster):
    memcached = Memcached()

    def memcached_findings() -> list[str]:
        doctor = Doctor(*cluster.servers, memory_cache_enabled="on", **memcached.settings)
        assert ": 0 errors," in doctor.summary, doctor.lines
        return [line for line in doctor.lines if "memcached" in line]

    absent = memcached_findings()
    with memcached:
        assert len(absent) > len(memcached_findings()), absent
