"""Replication through the gate: pg_basebackup, pg_receivewal and subscriptions can't tell it from the primary."""

import os
import signal
import subprocess

import harness
import wire
from gate import Gate

STANDBYS = 1
HBA = """
host replication streamer 127.0.0.1/32 scram-sha-256
host all postgres 127.0.0.1/32 trust
host replication postgres 127.0.0.1/32 trust
host publisher streamer 127.0.0.1/32 scram-sha-256
"""


def prepare(cluster):
    cluster.primary.stop()
    with (cluster.primary.directory / "postgresql.auto.conf").open("a") as file:
        file.write("wal_level = 'logical'\n")
    cluster.primary.start()
    cluster.primary.run("CREATE DATABASE publisher")
    cluster.run("CREATE ROLE streamer LOGIN REPLICATION PASSWORD 'right'")
    for server in cluster.servers:
        server.write_hba("host replication,publisher streamer 127.0.0.1/32 scram-sha-256")


def start(cluster, program: str, gate, *arguments) -> subprocess.Popen:
    return subprocess.Popen([cluster.programs / program, "-h", "127.0.0.1", "-p", str(gate.port), "-U", "streamer",
                             *arguments],
                            env={**os.environ, "PGPASSWORD": "right"}, stderr=subprocess.PIPE, text=True)


def finish(process: subprocess.Popen) -> None:
    _, told = process.communicate(timeout=harness.WAIT_LIMIT)
    assert process.returncode == 0, told


def gates(cluster):
    """The servers ask through us; we ask by pool_hba.conf; the secret is in a file."""
    yield Gate(cluster)
    yield Gate(cluster, files={"pool_hba.conf": HBA, "pool_passwd": "streamer:right\n"}, enable_pool_hba="on")
    yield Gate(cluster, pool_mode="transaction", files={"pool_passwd": "streamer:right\n"})


def test_a_base_backup_is_one(cluster):
    for number, each in enumerate(gates(cluster)):
        with each as gate:
            copy = gate.directory / f"copy{number}"
            finish(start(cluster, "pg_basebackup", gate, "-D", copy, "-X", "stream", "-c", "fast"))
            subprocess.run([cluster.programs / "pg_verifybackup", copy], check=True, capture_output=True)


def test_wal_is_received_while_it_is_written(cluster):
    for each in gates(cluster):
        with each as gate:
            there = gate.directory / "wal"
            there.mkdir()
            receiver = start(cluster, "pg_receivewal", gate, "-D", there, "--no-loop")
            harness.wait_until(lambda d=there: any(d.iterdir()), "it has begun")
            cluster.primary.run("CREATE TABLE IF NOT EXISTS noise (t text);"
                                " INSERT INTO noise SELECT repeat('x', 900) FROM"
                                " generate_series(1, 20000); SELECT pg_switch_wal()")
            harness.wait_until(lambda d=there: any(not name.suffix for name in d.iterdir()), "a whole segment is there")
            receiver.send_signal(signal.SIGINT)
            finish(receiver)


def test_a_subscription_follows(cluster):
    with Gate(cluster, files={"pool_passwd": "streamer:right\n"}) as gate, harness.Cluster(0) as other:
        with cluster.primary.session(dbname="publisher") as own:
            own.run("CREATE TABLE followed (i int PRIMARY KEY)")
            own.run("GRANT SELECT ON followed TO streamer")
            own.run("INSERT INTO followed SELECT generate_series(1, 1000)")
            own.run("CREATE PUBLICATION ours FOR TABLE followed")
        other.primary.run("CREATE TABLE followed (i int PRIMARY KEY)")
        other.primary.run(f"CREATE SUBSCRIPTION theirs CONNECTION 'host=127.0.0.1 port={gate.port} user=streamer"
                          " password=right dbname=publisher' PUBLICATION ours")
        count = "SELECT count(*) FROM followed"
        harness.wait_until(lambda: other.primary.one(count) == 1000, "the first copy is there")
        cluster.primary.run("INSERT INTO followed SELECT generate_series(1001, 1100)", dbname="publisher")
        harness.wait_until(lambda: other.primary.one(count) == 1100, "changes follow")
        other.primary.run("DROP SUBSCRIPTION theirs")


def test_who_may_replicate_is_said_by_pool_hba(cluster):
    files = {"pool_hba.conf": "host all all 127.0.0.1/32 trust\n"}
    with Gate(cluster, files=files, enable_pool_hba="on") as gate, wire.Wire(gate.port) as client:
        answer = client.send(wire.start_up(user="postgres", replication="true")).answer()
        assert answer.error["C"] == "28000" and "replication connection" in answer.error["M"], answer.error


def test_a_replication_client_waits_for_a_full_pool(cluster):
    with Gate(cluster, num_init_children=1, max_pool=1) as gate, wire.Wire(gate.port) as second:
        with gate.wire(replication="database"):
            second.send(wire.start_up(user="postgres", database="postgres", replication="database"))
            gate.log.wait_for("connection pool is full", alive=gate.process)
        assert not second.answer().error and second.query("IDENTIFY_SYSTEM").rows


def test_a_replication_connection_is_never_shared(cluster):
    with Gate(cluster) as gate:
        for _ in range(2):
            with wire.Wire(gate.port).log_in(user="postgres", database="postgres", replication="database") as client:
                assert len(client.query("IDENTIFY_SYSTEM").rows) == 1
                assert client.query("SELECT 1").one == "1"
            harness.wait_until(lambda: cluster.primary.count_backends(
                "backend_type = 'walsender' AND application_name <> 'standby1'") == 0, "it has ended with its client")
