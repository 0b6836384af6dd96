"""When, how often and with which arguments scripts run: Pgpool-II and pgtorii get the same events."""

import re

import harness
import pcp
import sample_scripts
from pgpool import Pgpool
from run import Skip
from scenario import PCP_DONE, PROMOTE_COMMAND, AdminGate, is_standby, prepared, scenario, wait_for_sender

TEST_LIMIT = 240  # seconds
PLACEHOLDERS = '%d %h %p "%D" %m %H %r "%R" %M %P %N %S'


class ScriptedProxy:
    """pgtorii or Pgpool-II, with its own cluster and a log of its script calls."""

    def __init__(self, cluster: harness.Cluster):
        self.servers = cluster.servers
        self.pcp_port = harness.hold_port()
        self.log = harness.LogFile(cluster.directory / "calls")
        self.proxy = None

    def settings(self, promotes: str) -> dict:
        values = {f"{name}_command": f'echo $(printf "[%%s]" {name} {PLACEHOLDERS}) >> {self.log.path}'
                  for name in ("failover", "failback", "follow_primary")}
        values["failover_command"] += "; " + promotes.replace("'", '"')
        for node, server in enumerate(self.servers):
            values |= {f"backend_data_directory{node}": f"/data {node}", f"backend_flag{node}": "ALLOW_TO_FAILOVER",
                       f"backend_application_name{node}": server.name}
        return {**values, "pcp_port": self.pcp_port, "files": {"pcp.conf": pcp.CONF}, "health_check_period": 1,
                "health_check_user": "postgres", "sr_check_period": 1, "search_primary_node_timeout": 2}

    def calls(self) -> list[str]:
        text = self.log.since()
        for server in self.servers:
            text = text.replace(str(server.port), server.name)
        return text.splitlines()

    def wait_for_calls(self, count: int) -> None:
        harness.wait_until(lambda: len(self.calls()) >= count, f"scripts have run {count} times")

    def ask(self, letter: str, *texts: str) -> None:
        """Sends a PCP command until it succeeds, because Pgpool-II restarts its PCP process after each failover."""
        def is_done():
            try:
                with pcp.Pcp(self.pcp_port) as administrator:
                    return administrator.log_in().ask(letter, *texts)[1][:1] == ["CommandComplete"]
            except (OSError, AssertionError):
                return False
        harness.wait_until(is_done, f"the command {letter} has succeeded")


class PgpoolWithoutLoginWait(Pgpool):
    def _accepts(self) -> bool:
        return "successfully started" in self.log.since()


def compare_script_calls(events, promotes: str = PROMOTE_COMMAND, **settings) -> None:
    if not Pgpool.program():
        raise Skip("Debian's pgpool2 is not installed; .packages names it")
    with prepared(harness.Cluster(2)) as one, prepared(harness.Cluster(2)) as other:
        ours, theirs = ScriptedProxy(one), ScriptedProxy(other)
        with AdminGate(one, auto_promote="off", waits=False, **{**ours.settings(promotes), **settings}) as ours.proxy, \
                PgpoolWithoutLoginWait(other, **{**theirs.settings(promotes), **settings}) as theirs.proxy:
            ours.proxy.until_primary(0)
            try:
                harness.run_in_parallel(lambda: events(ours), lambda: events(theirs))
                for server in one.servers:  # gives an unexpected extra call time to happen
                    if server.process.poll() is None:
                        ours.proxy.until_probed(server, 2)
            finally:
                print("pgtorii:", *ours.calls(), "Pgpool-II:", *theirs.calls(), sep="\n")
            expected = ours.calls()
            if Pgpool.version() >= (4, 6):  # it always passes 0 for %M to failover_command and failback_command
                expected = [re.sub(r"^(\[fail.*)\[\d+\]((\[[^]]*\]){3})$", r"\1[0]\2", each) for each in expected]
            assert expected == theirs.calls()


def test_calls_match_when_standbys_and_then_the_primary_go_down():
    def cause_events(run: ScriptedProxy):
        run.ask("D", "1")
        run.wait_for_calls(1)
        run.ask("C", "1")
        run.wait_for_calls(2)
        run.servers[2].stop()
        run.wait_for_calls(3)
        run.servers[0].stop()
        run.wait_for_calls(6)
        run.servers[0].rejoin(run.servers[1])
        run.ask("C", "0")
        run.wait_for_calls(7)
    compare_script_calls(cause_events)


def test_calls_match_when_the_primary_is_detached():
    def cause_events(run: ScriptedProxy):
        run.ask("D", "0")
        run.wait_for_calls(3)
    compare_script_calls(cause_events)


def test_calls_match_in_a_switchover():
    def cause_events(run: ScriptedProxy):
        run.ask("J", "2 ", "s")
        run.wait_for_calls(3)
    compare_script_calls(cause_events)


def test_calls_match_when_a_promoted_server_is_declared_primary():
    def cause_events(run: ScriptedProxy):
        run.servers[1].promote()
        run.ask("J", "1 ", "n")
        run.wait_for_calls(2)
    compare_script_calls(cause_events)


def test_calls_match_when_all_servers_go_down():
    def cause_events(run: ScriptedProxy):
        for count, server in enumerate(reversed(run.servers), start=1):
            server.stop()
            run.wait_for_calls(count)
    compare_script_calls(cause_events)


def test_calls_match_when_a_false_primary_is_detached_and_reattached():
    def cause_events(run: ScriptedProxy):
        run.servers[2].promote()
        run.wait_for_calls(1)
        run.servers[2].rejoin(run.servers[0])
        run.wait_for_calls(2)
    compare_script_calls(cause_events, detach_false_primary="on", auto_failback="on")


def test_calls_match_in_raw_mode_and_with_always_primary():
    def cause_events(run: ScriptedProxy):
        run.servers[0].stop()
        run.wait_for_calls(1)
        if isinstance(run.proxy, AdminGate):
            assert run.proxy.write() == run.servers[1].port
    for settings in ({"backend_clustering_mode": "raw"}, {"backend_flag0": "ALWAYS_PRIMARY"}):
        compare_script_calls(cause_events, PROMOTE_COMMAND.partition("|| ")[2], follow_primary_command="", **settings)


def test_a_script_that_fails_runs_once_and_shows_in_the_history():
    with scenario(auto_promote="off", failover_command="exit 7") as (servers, gate):
        servers[2].stop()
        gate.until(lambda: any("exit code 7" in each["outcome"] for each in gate.events()), "the failure shows")
        servers[0].stop()
        event = gate.until_blocked("exit code 7")
        assert event["cause"] and "pg_ctl promote on node 1" in event["hint"]
        gate.restart()
        gate.until_probed(servers[1])
        assert gate.log.since().count("execute command") == 2 and is_standby(servers[1])
        servers[1].promote()
        gate.until_primary(1)


def test_a_detach_does_not_wait_for_the_next_check():
    with scenario(auto_promote="off", failover_command=PROMOTE_COMMAND, sr_check_period=1000,
                  health_check_period=1000) as (servers, gate):
        gate.write()
        gate.cluster.wait_for_replay()
        assert gate.ask("D", 0) == PCP_DONE
        assert gate.write() != servers[0].port


def test_the_sample_scripts_reattach_every_server():
    """The follow script stops each standby for a while, which must not trigger failover_command."""
    if not sample_scripts.are_installed():
        raise Skip("Pgpool-II's sample scripts are not installed")
    with prepared(harness.Cluster(2)) as cluster, \
            sample_scripts.SampleScripts(cluster, slots=True, rewind_delay=2) as scripts, \
            AdminGate(cluster, auto_promote="off", **scripts.settings()) as gate:
        assert gate.ask("D", 0) == PCP_DONE
        gate.until_primary(1)
        gate.until(lambda: len(scripts.calls()) >= 3 and not scripts.running(), "the scripts have ended")
        for node in (0, 2):
            gate.until_down(node, False)
            wait_for_sender(cluster.servers[node], cluster.servers[1].port)
        assert [values["d"] for name, values in scripts.calls() if name == "failover"] == ["0"]
        gate.until(lambda: cluster.primary.one("SHOW default_transaction_read_only") == "off", "node 0 is not fenced")
