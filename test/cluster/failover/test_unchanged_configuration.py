"""A configuration or state file from Pgpool-II or an earlier release keeps its behavior."""

import shutil
from pathlib import Path

from scenario import PROMOTE_COMMAND, kill, scenario, wait_for_sender
from test_false_primaries import reinitialize

EARLIER_FILES = Path(__file__).parent.parent / "watchdog" / "earlier_files"


def test_the_primary_of_a_version_1_file_is_replaced():
    with scenario(failover_startup_grace=0) as (servers, gate):
        servers[0].stop()
        wait_for_sender(servers[2], servers[1].port)
        gate.stop()
        servers[1].stop()
        shutil.copy(EARLIER_FILES / "pgtorii_ha.1", gate.directory / "pgtorii_ha")
        gate.start(waits=False)
        gate.log.wait_for("set new primary node: 2")
        assert gate.write() == servers[2].port


def test_a_cluster_that_was_initialized_again_is_served():
    with scenario(1) as (servers, gate):
        gate.stop()
        reinitialize(servers[0])
        servers[1].rejoin(servers[0])
        gate.start()
        assert gate.one("SELECT inet_server_port() FROM txid_current()") == servers[0].port


def test_two_runs_of_failover_command_do_not_overlap():
    with scenario(1, auto_promote="off") as (servers, gate):
        runs, held = gate.directory / "runs", gate.directory / "held"
        gate.reload(failover_command=f"echo begin >>{runs}; while test -e {held}; do sleep 0.1; done; "
                                     f"{PROMOTE_COMMAND};"
                                     f" echo end >>{runs}")
        held.touch()
        kill(servers[1])
        gate.until(runs.exists, "the script runs for the standby")
        servers[1].start()
        wait_for_sender(servers[1], servers[0].port)
        kill(servers[0])
        gate.until_blocked("failover_command is still running")
        assert runs.read_text() == "begin\n"
        held.unlink()
        gate.until_primary(1)
