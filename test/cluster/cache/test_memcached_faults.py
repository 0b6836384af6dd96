"""Several pgtorii with one memcached, when it drops their connections or is not there, and when one of them dies."""

import signal
import socket
import time

import harness
import stage as stages
from stage import CACHED, CACHED_SESSIONS, COUNTER, READ, Memcached, Stage, expect, play, reads, run
from test_doctor import Doctor

STANDBYS = 1
prepare = stages.prepare

UPDATE = "UPDATE t SET v = v + 1"


def idle_kicks(memcached: Memcached) -> int:
    """How many idle connections it has closed."""
    with socket.create_connection(("127.0.0.1", memcached.port), timeout=harness.WAIT_LIMIT) as asker:
        asker.sendall(b"stats\r\nquit\r\n")
        with asker.makefile() as lines:
            return next(int(line.split()[2]) for line in lines if line.startswith("STAT idle_kicks "))


def test_the_first_write_after_a_restart_of_memcached_is_heard(cluster):
    def story(stage: Stage, *writing):
        stage.define(COUNTER)
        memcached = stage.enter_context(Memcached())
        quiet = stage.share_results(memcached)
        reader, writer = stage.client(), stage.client(quiet)
        run(writer, UPDATE, UPDATE)
        stage.caches(reader, READ)
        memcached.stop()
        memcached.start()
        stage.caches(reader, READ)
        run(writer, *writing)
        expect(reader, READ, "4")

    play(cluster, story, CACHED, variants={"a statement": (UPDATE,), "a transaction": ("BEGIN", (UPDATE,), "COMMIT")})


def test_the_first_write_after_an_idle_timeout_is_heard(cluster):
    def story(stage: Stage):
        stage.define(COUNTER)
        memcached = stage.enter_context(Memcached("-o", "idle_timeout=1"))
        quiet = stage.share_results(memcached)
        reader, writer = stage.client(), stage.client(quiet)
        run(writer, UPDATE, UPDATE)
        enough = time.monotonic() + 4  # a pgtorii that keeps its connection busy is never thrown out

        def is_thrown_out() -> bool:
            run(reader, READ)
            return idle_kicks(memcached) > 0 or time.monotonic() > enough

        harness.wait_until(is_thrown_out, "memcached has closed a connection")
        stage.caches(reader, READ)
        run(writer, UPDATE)
        expect(reader, READ, "4")

    play(cluster, story, CACHED_SESSIONS)


def test_the_writes_of_a_killed_pgtorii_end_and_those_of_a_living_one_do_not(cluster):
    def story(stage: Stage):
        slow = "SELECT v FROM slow"
        stage.define(COUNTER + "CREATE TABLE slow AS SELECT 1 AS v")
        living = stage.share_results(stage.enter_context(Memcached()))
        killed = stage.start_gate()
        reader, patient, lost = stage.client(), stage.client(living), stage.client(killed)
        for _ in range(3):  # until it is known which tables they write
            run(patient, "UPDATE slow SET v = v")
            run(lost, "UPDATE t SET v = v")
            stages.wait_for_catalog(patient)
            stages.wait_for_catalog(lost)
        stage.caches(reader, READ)
        run(patient, "BEGIN", "UPDATE slow SET v = 2")
        run(lost, "BEGIN", UPDATE)
        killed.stop(signal.SIGKILL, code=-signal.SIGKILL)
        harness.wait_until(lambda: stage.is_hit(reader, READ), "there are hits again", seconds=3 * stages.SOON)
        reads(reader, READ, "1")
        reads(reader, slow, "1")
        run(patient, "COMMIT")
        expect(reader, slow, "2", "after a long transaction")
        stages.follow_writes(stage, reader, patient, READ, [UPDATE])

    play(cluster, story, CACHED_SESSIONS)


def test_the_log_tells_of_a_memcached_that_is_absent_at_the_start(cluster):
    memcached = Memcached()

    def story(stage: Stage):
        stage.define(COUNTER)
        gate = stage.gate
        harness.wait_until(lambda: "could not connect to memcached" in gate.log.since(), "the log tells",
                           seconds=stages.SOON)
        client = stage.client()
        reads(client, READ, "1")
        with memcached:
            stage.caches(client, READ)

    play(cluster, story, CACHED_SESSIONS, **memcached.settings)


def test_check_warns_of_an_absent_memcached(cluster):
    memcached = Memcached()

    def findings() -> list[str]:
        doctor = Doctor(*cluster.servers, memory_cache_enabled="on", **memcached.settings)
        assert ": 0 errors," in doctor.summary, doctor.lines
        return [line for line in doctor.lines if "memcached" in line]

    absent = findings()
    with memcached:
        assert len(absent) > len(findings()), absent
