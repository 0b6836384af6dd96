"""Compares each PCP program with Debian's on the same requests and server. Also compares pg_md5 and pg_enc.

Debian's programs are 4.3.5 or 4.6.1. docs/differences.md lists the permitted differences, which are tested here.
"""

import contextlib
import difflib
import os
import re
import shlex
import socket
import subprocess
import threading
from dataclasses import dataclass, replace
from pathlib import Path

import differences
import harness
import wire
from gate import Gate
from pgpool import Pgpool
from run import Skip

STANDBYS = 1
USER, PASSWORD = "postgres", "secret"
PCP_CONF = f"{USER}:5ebe2294ecd0e0f08eab7690d2a6ee69\n"
DEBIAN_BIN = Path("/usr/sbin")


# Servers -------------------------------------------------------------------------------------------------------------

@dataclass(frozen=True)
class Target:
    """A running pooler: its PCP port, its client port and its process."""
    port: int
    client_port: int
    directory: Path
    closed: int = 0  # a port without a listener
    process: subprocess.Popen | None = None
    log: harness.LogFile | None = None  # set if the pooler replaces its PCP process after each change of a node

    def wait_for_node_change(self, mark: int) -> None:
        """Waits for a new PCP process after log position `mark`. A command sent sooner could lose its connection."""
        if self.log:
            self.log.wait_for("fork a new PCP child", mark, alive=self.process)


@contextlib.contextmanager
def debians_pgpool(cluster, **settings):
    if Pgpool.program() is None:
        raise Skip("Pgpool-II is not installed; .packages names it")
    port = harness.hold_port()
    flags = {f"backend_flag{node}": "ALLOW_TO_FAILOVER" for node in range(len(cluster.servers))}
    with Pgpool(cluster, files={"pcp.conf": PCP_CONF}, pcp_port=port, **flags, **settings) as pgpool:
        target = Target(port, pgpool.port, pgpool.directory, harness.hold_port(), pgpool.process, pgpool.log)
        harness.wait_until(lambda: run_pcp(DEBIAN_BIN, target, "pcp_node_count").code == 0, "PCP responds")
        yield target


@contextlib.contextmanager
def our_pgtorii(cluster, **settings):
    """Starts a pgtorii that uses the PCP version of Debian's programs."""
    version = "{}.{}".format(*Pgpool.version())
    with Gate(cluster, files={"pcp.conf": PCP_CONF}, pcp_client_version=version, num_init_children=4, max_pool=1,
              **settings) as gate:
        yield Target(gate.pcp_port, gate.port, gate.directory, harness.hold_port(), gate.process)


# Debian's PCP programs and pgtorii's send all requests below to each of these servers.
POOLER_STARTERS = (debians_pgpool, our_pgtorii)


# Programs ------------------------------------------------------------------------------------------------------------

@dataclass(frozen=True)
class Output:
    """The output and exit status of a program."""
    out: str
    err: str
    code: int


def run_program(command: list, typed: str = "", **environment) -> Output:
    done = subprocess.run([str(word) for word in command], input=typed, capture_output=True, text=True,
                          env={**os.environ, **environment}, timeout=harness.WAIT_LIMIT)
    out = re.sub(r"\(\d+:\d\d before ", "(0:00 before ", done.stdout)  # masks the countdown to a process's exit
    # getopt's messages begin with the program's path, which differs between the two builds.
    err = re.sub(" +\n", "\n", done.stderr.replace(f"{command[0]}:", f"{command[0].name}:"))
    return Output(out, err, done.returncode)


def run_pcp(programs: Path, target: Target, name: str, args: str = "") -> Output:
    """Runs a PCP program. If `args` begins with `only`, no connection options are added."""
    passwords = target.directory / "pcppass"
    if not passwords.exists():
        passwords.touch(mode=0o600)
        passwords.write_text(f"*:*:{USER}:{PASSWORD}\n")
    given = shlex.split(args.format(port=target.port, directory=target.directory, closed=target.closed))
    if given[:1] == ["only"]:
        given.pop(0)
    else:
        given[:0] = ["-h", "127.0.0.1", "-p", target.port, "-U", USER, "-w"]
    return run_program([programs / name, *given], PCPPASSFILE=str(passwords))


def our_bin() -> Path:
    """Returns the directory of pgtorii's builds of the PCP programs."""
    return Gate.program.parent


def fix_exit_code(theirs: Output) -> Output:
    """Sets the exit status of a failed program to 1, as pgtorii's programs do (PROG-EXIT in differences.py)."""
    has_failed = re.search(r"^(ERROR|FATAL|pcp_\w+: Invalid)", theirs.err, re.MULTILINE)
    return replace(theirs, code=1 if has_failed else theirs.code)


def diff(theirs: Output, own: Output) -> str:
    """Returns the lines that differ: "-" marks those of Pgpool-II, and "+" those of pgtorii."""
    texts = [f"{each.out}\n--\n{each.err}\n-- {each.code}".splitlines() for each in (theirs, own)]
    return "\n".join(difflib.unified_diff(*texts, lineterm="", n=1))


def check_same(target: Target, name: str, args: str) -> None:
    """Compares Debian's build of a program with ours. Some output has elapsed seconds, so a mismatch is retried."""
    for _ in range(3):
        theirs, own = fix_exit_code(run_pcp(DEBIAN_BIN, target, name, args)), run_pcp(our_bin(), target, name, args)
        if theirs == own:
            return
    raise AssertionError(f"{name} {args}:\n{diff(theirs, own)}")


# Valid and invalid requests. None of them changes the server.
REQUESTS = {
    "pcp_node_count": ("", "-v", "--verb", "-d", "extra", "-n 1", "-m s", "--bogus", "--ver", "-p 80", "-p 70000",
                       "-p x", "-U nobody", "-h {directory}", "-h {directory} -d", "-h {directory}/none", "-p {closed}",
                       "only -h 127.0.0.1 -p {port} -w -U " + USER + " --password=x"),
    "pcp_node_info": ("", "-v", "0", "1 -v", "-n 1", "--node-id=1", "-a", "--all 1", "7", "-d 7", "1 0 2", "-n 1 0",
                      "-n", "-n -3", "-1", "-n 0 -n 1"),
    "pcp_health_check_stats": ("", "0", "1 -v", "2", "3", "--node-id=0"),
    "pcp_pool_status": ("", "-v", "extra"),
    "pcp_proc_count": ("", "-v"),
    "pcp_proc_info": ("", "-v", "-a", "--all --verbose", "1", "-P 1", "--process-id=1 7", "-P 0"),
    "pcp_watchdog_info": ("", "0", "-n 1 -v", "-n -3"),
    "pcp_attach_node": ("", "128", "-n 129", "-n"),
    "pcp_detach_node": ("", "128", "-g"),
    "pcp_promote_node": ("", "0", "7", "-s 0", "--switchover --gracefully 7"),
    "pcp_recovery_node": ("", "0", "1", "9"),
    "pcp_reload_config": ("-s x", "--scope=x", "-s"),
    "pcp_stop_pgpool": ("-m x", "-m", "-s x", "--mode="),
}


def test_both_sets_of_programs_print_the_same_for_read_only_requests(cluster):
    for start in POOLER_STARTERS:
        with start(cluster) as target, wire.Wire(target.client_port) as client:
            client.log_in(user="postgres", database="postgres").query("SELECT 1")  # a row for pcp_proc_info
            for name, cases in REQUESTS.items():
                for args in cases:
                    check_same(target, name, args)


def mask_values(text: str) -> str:
    """Masks the ports, process IDs, timestamps and weights, which differ between servers."""
    text = re.sub(r"\d+-\d+-\d+ \d+:\d+:\d+", "(moment)", text)
    return re.sub(r"(/[\w.-]+)+/pgtorii-\w+", "(directory)",
                  re.sub(r"(?<![\d.])\d+\.\d+(?![\d.])|\d{4,}", "(figure)", text))


# pgtorii lists sessions where Pgpool-II lists processes, and has its own descriptions of parameters.
SERVER_SPECIFIC = ("pcp_proc_count", "pcp_proc_info", "pcp_pool_status")


def test_pgtorii_and_pgpool_return_the_same_responses(cluster):
    checks = {"sr_check_period": 1, "health_check_period": 1, "health_check_user": "postgres",
              **{f"backend_application_name{number}": each.name for number, each in enumerate(cluster.servers)}}
    with debians_pgpool(cluster, **checks) as theirs, our_pgtorii(cluster, **checks) as own, \
            wire.Wire(theirs.client_port) as one, wire.Wire(own.client_port) as other:
        for client in (one, other):  # a query changes the node status from "waiting" to "up"
            client.log_in(user="postgres", database="postgres")
            client.query("SELECT 1")

        def output_of(target: Target, name: str, args: str) -> Output:
            output = run_pcp(DEBIAN_BIN, target, name, args)
            if name == "pcp_health_check_stats":
                return replace(output, out=re.sub(r"\d+", "(figure)", output.out))
            # pgtorii reports the highest existing node ID, and Pgpool-II the highest possible one. Error packets
            # differ in length, because those of Pgpool-II name a source file.
            output = replace(output, err=re.sub(r"\[0 and \d+\]", "[0 and (figure)]", output.err))
            return replace(output, out=re.sub(r'(tos="E", len=)\d+', r"\1", mask_values(output.out)))

        def is_same(name: str, args: str) -> bool:
            return output_of(theirs, name, args) == output_of(own, name, args)
        for name, cases in REQUESTS.items():
            for args in cases:
                if name not in SERVER_SPECIFIC and "{directory}" not in args:
                    harness.wait_until(lambda request=(name, args): is_same(*request), f"{name} {args}: "
                                       f"{output_of(theirs, name, args)} is {output_of(own, name, args)}", 10)


def test_both_sets_of_programs_print_the_same_for_commands(cluster):
    """Debian's PCP programs and pgtorii's run the same commands, each against a newly started pooler."""
    def run_commands(programs: Path, target: Target) -> list[tuple]:
        output = []

        def run_and_record(name: str, args: str = "", changes_node: bool = False) -> None:
            mark = target.log.mark() if target.log else 0
            output.append((name, args, run_pcp(programs, target, name, args)))
            if changes_node:
                target.wait_for_node_change(mark)
        # The graceful detach comes first: later, Pgpool-II 4.3.5 may wait for clients that have disconnected.
        run_and_record("pcp_detach_node", "--gracefully --node-id=1", changes_node=True)
        run_and_record("pcp_detach_node", "1")
        run_and_record("pcp_attach_node", "-n 1 -v", changes_node=True)
        run_and_record("pcp_detach_node", "1", changes_node=True)
        run_and_record("pcp_attach_node", "1 -d", changes_node=True)
        run_and_record("pcp_reload_config")
        run_and_record("pcp_reload_config", "-s cluster -v")
        run_and_record("pcp_reload_config", "--scope=local -d")
        run_and_record("pcp_promote_node", "1", changes_node=True)
        run_and_record("pcp_stop_pgpool", "-m fast -s l")
        harness.wait_for_end(target.process)
        return output

    for start in POOLER_STARTERS:
        with start(cluster) as target:
            theirs = [(*request, fix_exit_code(answer)) for *request, answer in run_commands(DEBIAN_BIN, target)]
        with start(cluster) as target:
            own = [tuple(each) for each in run_commands(our_bin(), target)]
        for expected, output in zip(theirs, own, strict=True):
            assert tuple(expected) == output, f"{expected[:2]}:\n{diff(expected[-1], output[-1])}"


def test_programs_prompt_for_a_password_that_is_in_no_file(cluster):
    with debians_pgpool(cluster) as target:
        count = [our_bin() / "pcp_node_count", "-h", "127.0.0.1", "-p", target.port, "-U", USER]
        assert run_program(count, typed=f"{PASSWORD}\n", PCPPASSFILE="/nonexistent").out == "2\n"
        assert "authentication failed" in run_program([*count, "-w"], typed=f"{PASSWORD}\n",
                                                      PCPPASSFILE="/nonexistent").err
        known = str(target.directory / "pcppass")
        assert run_program(count, typed="wrong\n", PCPPASSFILE=known).out == "2\n"
        assert "authentication failed" in run_program([*count, "-W"], typed="wrong\n", PCPPASSFILE=known).err


# Differences ---------------------------------------------------------------------------------------------------------

# The ID in differences.py, the program, its arguments, and the text that only our program prints.
DIFFERENCES = (
    ("PROG-NUMBER", "pcp_node_info", "x", 'Invalid node-id "x"'),
    ("PROG-NUMBER", "pcp_node_info", "1x", 'Invalid node-id "1x"'),
    ("PROG-NUMBER", "pcp_node_info", "200", 'Invalid node-id "200"'),
    ("PROG-OPTION", "pcp_node_count", "--all", "unrecognized option '--all'"),
    ("PROG-OPTION", "pcp_node_count", "-V", "pcp_node_count (pgpool-II) 4.7"),
    ("PROG-OPTION", "pcp_node_count", "--help", "show the packets"),
    ("PROG-SOCKET", "pcp_node_count", "only -w -p {closed}", "/var/run/postgresql/.s.PGSQL."),
)


def test_programs_differ_where_the_page_says_so(cluster):
    with debians_pgpool(cluster) as target:
        for name, program, args, wanted in DIFFERENCES:
            theirs, own = run_pcp(DEBIAN_BIN, target, program, args), run_pcp(our_bin(), target, program, args)
            assert wanted in own.err and wanted not in theirs.err, (name, program, args, theirs, own)
        # PROG-EXIT in differences.py: after an error, Debian's program exits with 0, and ours with 1.
        assert [run_pcp(each, target, "pcp_node_info", "7").code for each in (DEBIAN_BIN, our_bin())] == [0, 1]
    shown = {"PROG-EXIT", "PROG-MD5", *(each[0] for each in DIFFERENCES)}
    assert shown == differences.program_rows(), shown ^ differences.program_rows()


# pg_md5 and pg_enc ---------------------------------------------------------------------------------------------------

PASSWORD_LINES = "alice:secret\n\nno pair\nbob:pass:word\n"


def test_pg_md5_and_pg_enc_print_and_write_alike():
    directory = harness.make_directory()
    for name, text in {"pairs": PASSWORD_LINES, "key": "a key\nmore\n", "empty": ""}.items():
        (directory / name).touch(mode=0o600)
        (directory / name).write_text(text)
    calls = {
        "pg_md5": ("secret", "-u alice secret", "-i pairs", "-m -u alice secret", "--md5auth --username=x y",
                   "-m -i pairs", "-m -u alice other", "-m -- -secret"),
        "pg_enc": ("-K key secret", "-k key secret", "--key-file=key --input-file=pairs", "-k key -m -u alice secret",
                   "-k key --update-pass -i pairs", "-K other -m -u x secret"),
    }
    for name, cases in calls.items():
        for args in cases:
            output = []
            for programs in (DEBIAN_BIN, our_bin()):
                conf = directory / programs.name / "pgpool.conf"
                conf.parent.mkdir(exist_ok=True)
                conf.write_text("pool_passwd = 'pool_passwd'\n")  # pg_enc knows no other name
                given = [directory / word if word in ("pairs", "key") and "-K" not in args else word
                         for word in re.split(r"[ =]", args)]
                output.append((run_program([programs / name, "-f", conf, *given]),
                               (conf.parent / "pool_passwd").read_text() if "-m" in args else ""))
            assert output[0] == output[1], f"{name} {args}\nPgpool-II: {output[0]}\npgtorii:   {output[1]}"
    # PROG-MD5 in differences.py: for invalid arguments, Debian's pg_md5 exits with 0, and ours with 1.
    for name, args, code in (("pg_md5", "--bogus", 0), ("pg_md5", "my secret", 0), ("pg_md5", "''", 0)):
        assert [run_program([each / name, *shlex.split(args)]).code for each in (DEBIAN_BIN, our_bin())] == [code, 1], \
            args


# Replies of a mock PCP server ----------------------------------------------------------------------------------------

def packet(letter: str, *texts: str) -> bytes:
    body = b"".join(text.encode() + b"\0" for text in texts)
    return letter.encode() + (len(body) + 4).to_bytes(4, "big") + body


LOGIN_REPLIES = (b"m\0\0\0\x08salt", packet("r", "AuthenticationOK"))

# Recorded from Debian's Pgpool-II with a watchdog, which cannot run on loopback alone.
WATCHDOG_JSON = ('{"RemoteNodeCount":1,"MemberRemoteNodeCount":1,"NodesRequireForQuorum":2,"QuorumStatus":-1,'
                 '"AliveNodeCount":0,"Escalated":0,'
                 '"LeaderNodeName":"127.0.0.1:9999 Linux db1","LeaderHostName":"127.0.0.1","NodeCount":2,'
                 '"WatchdogNodes": [{"ID":0,"State":4,"NodeName":"127.0.0.1:9999 Linux db1","HostName":"127.0.0.1",'
                 '"StateName":"LEADER","Membership":0,"MembershipString":"MEMBER","DelegateIP":"Not_Set","WdPort":9000,'
                 '"PgpoolPort":9999,"Priority":1},{"ID":1,"State":0,"NodeName":"Not_Set","HostName":"127.0.0.1",'
                 '"StateName":"DEAD","Membership":0,"MembershipString":"MEMBER","DelegateIP":"Not_Set","WdPort":9002,'
                 '"PgpoolPort":9998,"Priority":0}]}')


@contextlib.contextmanager
def mock_pcp_server(*answers: bytes):
    """Yields a mock server that replies to each packet with the next of `answers`, and then disconnects."""
    def serve(listener: socket.socket) -> None:
        with contextlib.suppress(OSError):  # raised when the listener is shut down
            while True:
                client, _ = listener.accept()
                with client, contextlib.suppress(ConnectionError):
                    for answer in answers:
                        if client.recv(4096):
                            client.sendall(answer)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        yield Target(listener.getsockname()[1], 0, harness.make_directory())
        listener.shutdown(socket.SHUT_RDWR)


def test_a_watchdog_is_shown_alike():
    with mock_pcp_server(*LOGIN_REPLIES, packet("w", "CommandComplete", WATCHDOG_JSON)) as target:
        for args in ("", "-v", "0 --verbose"):
            check_same(target, "pcp_watchdog_info", args)


def test_a_server_that_hangs_up_is_an_error():
    answers = (*LOGIN_REPLIES, packet("l", "CommandComplete", "2"))
    for count in range(len(answers)):
        for rest in (b"", answers[count][:3], answers[count][:-1]):
            with mock_pcp_server(*answers[:count], rest) as target:
                output = run_pcp(our_bin(), target, "pcp_node_count")
                assert output == Output("", "ERROR: unable to read data from socket.\n", 1), (count, rest, output)
