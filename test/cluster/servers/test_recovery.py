"""Online recovery: a standby that is down is rebuilt from the primary while clients keep working."""

import os
import re
import shutil
import signal
import subprocess
import threading
from pathlib import Path

import harness
import pcp
from gate import Gate
from pgpool import Pgpool
from run import Skip

SAMPLE_DIRECTORY = Path("/usr/share/doc/pgpool2/examples")
CLIENT_COUNT = 32
DOWN_NODE = 1  # the node that is down, and comes back
SUCCESS_OUTPUT = "pcp_recovery_node -- Command Successful\n"

# Debian's sample scripts reach other hosts through ssh. This replacement runs the command locally.
LOCAL_SSH = 'ssh() { while [[ "$1" != *@* ]]; do shift; done; shift; bash -c "$*"; }'

WAITING_SCRIPT = 'while [ -d "$1" ] && ! [ -e "$1/go" ]; do sleep 0.1; done'


class RecoverySite:
    """pgtorii and a cluster with the recovery extension and scripts. The first standby is down."""

    def __init__(self, cluster: harness.Cluster, **settings):
        self.cluster = cluster
        self.primary = cluster.primary
        self.down_standby = cluster.servers[DOWN_NODE]
        cluster.run("CREATE EXTENSION IF NOT EXISTS pgpool_recovery; DROP ROLE IF EXISTS boss;"
                    "CREATE ROLE boss LOGIN SUPERUSER PASSWORD 'secret'")
        self.primary.write_hba("host all boss 127.0.0.1/32 scram-sha-256", "host all all 127.0.0.1/32 trust")
        self.down_standby.stop()
        directories = {f"backend_data_directory{node}": server.directory for node, server in enumerate(cluster.servers)}
        self.gate = Gate(cluster, waits=False, recovery_user="boss", recovery_1st_stage_command="copy.sh",
                         files={"pcp.conf": pcp.CONF, "pcppass": f"*:*:{pcp.USER}:{pcp.PASSWORD}\n",
                                "pool_passwd": "boss:TEXTsecret\n"},
                         **{**directories, **settings})

    def __enter__(self):
        self.gate.__enter__()
        self.gate.wait_for_status(DOWN_NODE, "down")
        return self

    def __exit__(self, *failure):
        try:
            self.gate.__exit__(*failure)
        finally:
            self.stop_recovered()

    def stop_recovered(self) -> None:
        """Stops the recovered standby with pg_ctl. A script started it, so it is not a child of the test."""
        if (self.down_standby.directory / "postmaster.pid").exists():
            harness.call(self.cluster.programs / "pg_ctl", "-D", self.down_standby.directory, "-m", "immediate", "stop",
                         log=self.cluster.directory / "pg_ctl.log")

    def write_script(self, name: str, text: str) -> None:
        """Writes a script to the primary's data directory, where the extension looks for it."""
        script = self.primary.directory / name
        script.write_text(text if text.startswith("#!") else f"#!/bin/bash\n{text}\n")
        shutil.chown(script, script.parent.owner(), script.parent.group())
        script.chmod(0o755)

    def install_samples(self) -> None:
        """Installs Debian's sample scripts, with adapted paths and without ssh."""
        if not SAMPLE_DIRECTORY.exists():
            raise Skip(f"no {SAMPLE_DIRECTORY}: Debian's package pgpool2 is installed without its documentation")
        archive = harness.make_directory()
        changes = [(r"^PGHOME=.*$", f"PGHOME={self.cluster.programs.parent}\nexport PGUSER=postgres"),
                   (r"^SSH_KEY_FILE=.*$", LOCAL_SSH),
                   (r"^REPLUSER=.*$", "REPLUSER=postgres")]
        if Pgpool.version() < (4, 6):  # later samples use no WAL archive
            changes += [(r"^ARCHIVEDIR=.*$", f"ARCHIVEDIR={archive}"),
                        (r"scp \$\{SSH_OPTIONS\} \$\{PRIMARY_NODE_HOST\}:", "cp ")]
        for sample, name, change_count in (("recovery_1st_stage", "copy.sh", len(changes)),
                                           ("pgpool_remote_start", "pgpool_remote_start", 2)):
            text = (SAMPLE_DIRECTORY / f"{sample}.sample").read_text()
            for pattern, replacement in changes[:change_count]:
                text, count = re.subn(pattern, lambda _, words=replacement: words, text, flags=re.MULTILINE)
                assert count == 1, f"{sample} has not one line like {pattern}"
            self.write_script(name, text)
        # The harness passes this setting on the command line, but the script's pg_ctl does not.
        with (self.primary.directory / "postgresql.conf").open("a") as file:
            file.write(f"unix_socket_directories = '{self.cluster.directory}'\n")

    def start_pcp(self, node: int = DOWN_NODE, program: str = "pcp_recovery_node") -> subprocess.Popen:
        """Starts Debian's PCP program, which runs until the request is complete."""
        return subprocess.Popen([program, "-h", "127.0.0.1", "-p", str(self.gate.pcp_port), "-U", pcp.USER,
                                 "-w", "-n", str(node)], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                env={**os.environ, "PCPPASSFILE": str(self.gate.directory / "pcppass")})

    def recovery_progress(self) -> list[tuple]:
        with self.gate.session() as conn:
            return conn.rows("SHOW POOL_RECOVERY")

    def call(self, program: str, node: int = DOWN_NODE) -> str:
        """Runs a PCP program and returns its output."""
        return self.start_pcp(node, program).communicate(timeout=harness.WAIT_LIMIT)[0]

    def recover(self, node: int = DOWN_NODE) -> str:
        return self.call("pcp_recovery_node", node)


class CounterClients:
    """Clients that read and write until they are stopped. Each increments a counter in its own row."""

    def __init__(self, gate: Gate, count: int):
        self.written = [0] * count
        self._gate = gate
        self._failures: list[Exception] = []
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=self._run_client, args=(row,), daemon=True) for row in range(count)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        for thread in self._threads:
            thread.join(harness.WAIT_LIMIT)
        assert not self._failures, self._failures

    def wait_for_writes(self) -> None:
        """Waits until each client has written again."""
        before = list(self.written)
        harness.wait_until(lambda: self._failures or all(map(int.__gt__, self.written, before)),
                           "all clients have written")

    def _run_client(self, row: int) -> None:
        try:
            with self._gate.session() as conn:
                while not self._stopping.wait(0.01):
                    conn.run(f"UPDATE work SET count = count + 1 WHERE row = {row}")
                    self.written[row] += 1
                    conn.rows("SELECT sum(count) FROM work")
        except Exception as failure:
            self._failures.append(failure)


def test_a_standby_is_rebuilt_under_load():
    """The test uses Debian's sample scripts. The standby is detached first, so only the recovery can attach it."""
    with harness.Cluster(standbys=2) as cluster:
        cluster.run(f"CREATE TABLE work AS SELECT row, 0 AS count FROM generate_series(0, {CLIENT_COUNT - 1}) row")
        with RecoverySite(cluster, num_init_children=2 * CLIENT_COUNT) as site:
            site.install_samples()
            assert site.call("pcp_detach_node") == "pcp_detach_node -- Command Successful\n"
            with CounterClients(site.gate, CLIENT_COUNT) as clients:
                clients.wait_for_writes()
                output = site.recover()
                assert output == SUCCESS_OUTPUT, output
                site.gate.wait_for_status(DOWN_NODE, "up")
                clients.wait_for_writes()
            written = sum(clients.written)
            assert written == cluster.primary.one("SELECT sum(count) FROM work")
            harness.wait_until(lambda: site.down_standby.one("SELECT sum(count) FROM work") == written,
                               "node 1 catches up")
            assert site.down_standby.one("SELECT pg_is_in_recovery()")


def test_each_recovery_failure_is_reported():
    with harness.Cluster(standbys=2) as cluster, RecoverySite(cluster, recovery_timeout=1) as site:
        def assert_recovery_fails(*words, node=DOWN_NODE):
            output = site.recover(node)
            assert output != SUCCESS_OUTPUT and all(word in output for word in words), output
            return output

        assert_recovery_fails("primary server cannot be recovered by online recovery.", node=0)
        assert_recovery_fails("node recovery failed, node id: 2 is alive", node=2)
        assert_recovery_fails("process recovery request failed", "node id 3 is not valid", node=3)
        assert_recovery_fails('execution of command failed at "1st stage"', 'command:"copy.sh"')
        site.write_script("copy.sh", "exit 0")
        assert_recovery_fails('executing remote start failed with error: "pgpool_remote_start failed"')
        site.write_script("pgpool_remote_start", "exit 0")
        output = assert_recovery_fails("recovery is checking if postmaster is started", "failed to start in 1 second")
        (row,) = site.recovery_progress()
        assert row[:2] == (str(DOWN_NODE), "failed") and row[4] in output.replace("\nDETAIL:  ", ": "), row
        site.primary.run("DROP EXTENSION pgpool_recovery")
        assert_recovery_fails("function pgpool_recovery(", "does not exist")


def test_a_server_that_runs_keeps_its_data():
    """A node can be marked down while its server runs, for example if it is detached or a former primary."""
    with harness.Cluster(standbys=1) as cluster, RecoverySite(cluster) as site:
        site.write_script("copy.sh", "touch $1/was_called")
        (site.down_standby.directory / "standby.signal").unlink()  # it starts as a second primary, without clients
        site.down_standby.start()
        output = site.recover()
        assert "node recovery failed, node id: 1 is alive" in output and "stop it first" in output, output
        assert not (site.primary.directory / "was_called").exists()


def test_only_one_recovery_runs_at_a_time_and_it_outlives_its_client():
    with harness.Cluster(standbys=1) as cluster, RecoverySite(cluster) as site:
        site.write_script("copy.sh", WAITING_SCRIPT)
        site.write_script("pgpool_remote_start", "exit 1")
        requester = site.start_pcp()
        harness.wait_until(lambda: [row[:2] for row in site.recovery_progress()] == [(str(DOWN_NODE), "1st stage")],
                           "the script is running")
        assert "pgpool-II is already processing another recovery request." in site.recover()
        requester.kill()
        requester.wait()
        (site.primary.directory / "go").touch()
        site.gate.log.wait_for("executing remote start")
        harness.wait_until(lambda: site.recovery_progress()[0][1] == "failed", "the recovery has ended")


def test_a_shutdown_or_a_failed_primary_ends_the_recovery():
    with harness.Cluster(standbys=1) as cluster:
        for end in (lambda site: site.gate.stop(), lambda site: site.primary.stop(signal.SIGKILL)):
            with RecoverySite(cluster) as site:
                site.write_script("copy.sh", WAITING_SCRIPT)
                requester = site.start_pcp()
                site.gate.log.wait_for('starting recovery command: "copy.sh"')
                end(site)
                output, _ = requester.communicate(timeout=harness.WAIT_LIMIT)
                assert output != SUCCESS_OUTPUT
                site.gate.log.wait_for(f"recovery of node {DOWN_NODE} failed")
                (site.primary.directory / "go").touch()
