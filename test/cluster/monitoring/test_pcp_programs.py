"""Each program of PCP beside Debian's, asking the same of the same server; pg_md5 and pg_enc besides.

Debian's programs are 4.3.5 or 4.6.1. What may differ is in docs/differences.md, and shown here.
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
DEBIANS = Path("/usr/sbin")


# Servers -------------------------------------------------------------------------------------------------------------

@dataclass(frozen=True)
class Place:
    """Where a server listens for PCP and for clients, and its process."""
    port: int
    client_port: int
    directory: Path
    closed: int = 0  # a port where nobody listens
    process: subprocess.Popen | None = None
    log: harness.LogFile | None = None  # if it replaces its PCP process after each change of a node

    def settle(self, mark: int) -> None:
        """Returns when a change since `mark` is over: a command that comes too early may lose its connection."""
        if self.log:
            self.log.wait_for("fork a new PCP child", mark, alive=self.process)


@contextlib.contextmanager
def debians_pgpool(cluster, **settings):
    if Pgpool.program() is None:
        raise Skip("Pgpool-II is not installed; .packages names it")
    port = harness.hold_port()
    flags = {f"backend_flag{node}": "ALLOW_TO_FAILOVER" for node in range(len(cluster.servers))}
    with Pgpool(cluster, files={"pcp.conf": PCP_CONF}, pcp_port=port, **flags, **settings) as pgpool:
        place = Place(port, pgpool.port, pgpool.directory, harness.hold_port(), pgpool.process, pgpool.log)
        harness.wait_until(lambda: told(DEBIANS, place, "pcp_node_count").code == 0, "it listens for PCP")
        yield place


@contextlib.contextmanager
def our_gate(cluster, **settings):
    """It speaks to programs of Debian's version."""
    version = "{}.{}".format(*Pgpool.version())
    with Gate(cluster, files={"pcp.conf": PCP_CONF}, pcp_client_version=version, num_init_children=4, max_pool=1,
              **settings) as gate:
        yield Place(gate.pcp_port, gate.port, gate.directory, harness.hold_port(), gate.process)


# Each is asked everything below by both sets of programs.
SERVERS = (debians_pgpool, our_gate)


# Programs ------------------------------------------------------------------------------------------------------------

@dataclass(frozen=True)
class Told:
    """What a program has said."""
    out: str
    err: str
    code: int


def call(command: list, typed: str = "", **environment) -> Told:
    done = subprocess.run([str(word) for word in command], input=typed, capture_output=True, text=True,
                          env={**os.environ, **environment}, timeout=harness.WAIT_LIMIT)
    out = re.sub(r"\(\d+:\d\d before ", "(0:00 before ", done.stdout)  # the time until a process ends goes on
    err = re.sub(" +\n", "\n", done.stderr.replace(f"{command[0]}:", f"{command[0].name}:"))  # getopt's name for it
    return Told(out, err, done.returncode)


def told(programs: Path, place: Place, name: str, words: str = "") -> Told:
    """`words` may begin with `only`: then the program is not told where the server is."""
    passwords = place.directory / "pcppass"
    if not passwords.exists():
        passwords.touch(mode=0o600)
        passwords.write_text(f"*:*:{USER}:{PASSWORD}\n")
    given = shlex.split(words.format(port=place.port, directory=place.directory, closed=place.closed))
    if given[:1] == ["only"]:
        given.pop(0)
    else:
        given[:0] = ["-h", "127.0.0.1", "-p", place.port, "-U", USER, "-w"]
    return call([programs / name, *given], PCPPASSFILE=str(passwords))


def ours() -> Path:
    return Gate.program.parent


def as_documented(theirs: Told) -> Told:
    """PROG-EXIT: what has failed ends with 1."""
    has_failed = re.search(r"^(ERROR|FATAL|pcp_\w+: Invalid)", theirs.err, re.MULTILINE)
    return replace(theirs, code=1 if has_failed else theirs.code)


def unlike(theirs: Told, own: Told) -> str:
    """The lines in which they differ: "-" of Pgpool-II's, "+" of ours."""
    texts = [f"{each.out}\n--\n{each.err}\n-- {each.code}".splitlines() for each in (theirs, own)]
    return "\n".join(difflib.unified_diff(*texts, lineterm="", n=1))


def check_same(place: Place, name: str, words: str) -> None:
    """Seconds are counted in some answers, so it may take another try."""
    for _ in range(3):
        theirs, own = as_documented(told(DEBIANS, place, name, words)), told(ours(), place, name, words)
        if theirs == own:
            return
    raise AssertionError(f"{name} {words}:\n{unlike(theirs, own)}")


# Questions, right and wrong. None changes the server.
ASKED = {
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


def test_questions_are_answered_alike(cluster):
    for start in SERVERS:
        with start(cluster) as place, wire.Wire(place.client_port) as client:
            client.log_in(user="postgres", database="postgres").query("SELECT 1")  # for pcp_proc_info
            for name, all_words in ASKED.items():
                for words in all_words:
                    check_same(place, name, words)


def figures_aside(text: str) -> str:
    """Ports, process ids, moments and weights belong to a server."""
    text = re.sub(r"\d+-\d+-\d+ \d+:\d+:\d+", "(moment)", text)
    return re.sub(r"(/[\w.-]+)+/pgtorii-\w+", "(directory)",
                  re.sub(r"(?<![\d.])\d+\.\d+(?![\d.])|\d{4,}", "(figure)", text))


# Where Pgpool-II has processes, there are sessions; what is said of parameters is worded anew.
OF_SERVERS_OWN = ("pcp_proc_count", "pcp_proc_info", "pcp_pool_status")


def test_both_servers_tell_the_same(cluster):
    checks = {"sr_check_period": 1, "health_check_period": 1, "health_check_user": "postgres",
              **{f"backend_application_name{number}": each.name for number, each in enumerate(cluster.servers)}}
    with debians_pgpool(cluster, **checks) as theirs, our_gate(cluster, **checks) as own, \
            wire.Wire(theirs.client_port) as one, wire.Wire(own.client_port) as other:
        for client in (one, other):  # which makes waiting nodes those that are up
            client.log_in(user="postgres", database="postgres")
            client.query("SELECT 1")

        def heard_from(place: Place, name: str, words: str) -> Told:
            heard = told(DEBIANS, place, name, words)
            if name == "pcp_health_check_stats":
                return replace(heard, out=re.sub(r"\d+", "(figure)", heard.out))
            # The highest node there is, where Pgpool-II tells the highest there may be. The length of an error
            # packet: Pgpool-II's names a file of its source.
            heard = replace(heard, err=re.sub(r"\[0 and \d+\]", "[0 and (figure)]", heard.err))
            return replace(heard, out=re.sub(r'(tos="E", len=)\d+', r"\1", figures_aside(heard.out)))

        def is_same(name: str, words: str) -> bool:
            return heard_from(theirs, name, words) == heard_from(own, name, words)
        for name, all_words in ASKED.items():
            for words in all_words:
                if name not in OF_SERVERS_OWN and "{directory}" not in words:
                    harness.wait_until(lambda asked=(name, words): is_same(*asked), f"{name} {words}: "
                                       f"{heard_from(theirs, name, words)} is {heard_from(own, name, words)}", 10)


def test_deeds_are_told_alike(cluster):
    """Each set of programs has a server of its own, and does the same to it."""
    def story(programs: Path, place: Place) -> list[tuple]:
        heard = []

        def do(name: str, words: str = "", changes_node: bool = False) -> None:
            mark = place.log.mark() if place.log else 0
            heard.append((name, words, told(programs, place, name, words)))
            if changes_node:
                place.settle(mark)
        # First: later 4.3.5 may wait for clients that have gone.
        do("pcp_detach_node", "--gracefully --node-id=1", changes_node=True)
        do("pcp_detach_node", "1")
        do("pcp_attach_node", "-n 1 -v", changes_node=True)
        do("pcp_detach_node", "1", changes_node=True)
        do("pcp_attach_node", "1 -d", changes_node=True)
        do("pcp_reload_config")
        do("pcp_reload_config", "-s cluster -v")
        do("pcp_reload_config", "--scope=local -d")
        do("pcp_promote_node", "1", changes_node=True)
        do("pcp_stop_pgpool", "-m fast -s l")
        harness.wait_for_end(place.process)
        return heard

    for start in SERVERS:
        with start(cluster) as place:
            theirs = [(*asked, as_documented(answer)) for *asked, answer in story(DEBIANS, place)]
        with start(cluster) as place:
            own = [tuple(each) for each in story(ours(), place)]
        for expected, heard in zip(theirs, own, strict=True):
            assert tuple(expected) == heard, f"{expected[:2]}:\n{unlike(expected[-1], heard[-1])}"


def test_a_password_that_no_file_has_is_asked_for(cluster):
    with debians_pgpool(cluster) as place:
        count = [ours() / "pcp_node_count", "-h", "127.0.0.1", "-p", place.port, "-U", USER]
        assert call(count, typed=f"{PASSWORD}\n", PCPPASSFILE="/nonexistent").out == "2\n"
        assert "authentication failed" in call([*count, "-w"], typed=f"{PASSWORD}\n", PCPPASSFILE="/nonexistent").err
        known = str(place.directory / "pcppass")
        assert call(count, typed="wrong\n", PCPPASSFILE=known).out == "2\n"
        assert "authentication failed" in call([*count, "-W"], typed="wrong\n", PCPPASSFILE=known).err


# Differences ---------------------------------------------------------------------------------------------------------

# Name on the page: program, words, what ours says instead.
OTHERWISE = (
    ("PROG-NUMBER", "pcp_node_info", "x", 'Invalid node-id "x"'),
    ("PROG-NUMBER", "pcp_node_info", "1x", 'Invalid node-id "1x"'),
    ("PROG-NUMBER", "pcp_node_info", "200", 'Invalid node-id "200"'),
    ("PROG-OPTION", "pcp_node_count", "--all", "unrecognized option '--all'"),
    ("PROG-OPTION", "pcp_node_count", "-V", "pcp_node_count (pgpool-II) 4.7"),
    ("PROG-OPTION", "pcp_node_count", "--help", "show the packets"),
    ("PROG-SOCKET", "pcp_node_count", "only -w -p {closed}", "/var/run/postgresql/.s.PGSQL."),
)


def test_programs_differ_where_the_page_says_so(cluster):
    with debians_pgpool(cluster) as place:
        for name, program, words, wanted in OTHERWISE:
            theirs, own = told(DEBIANS, place, program, words), told(ours(), place, program, words)
            assert wanted in own.err and wanted not in theirs.err, (name, program, words, theirs, own)
        # PROG-EXIT
        assert [told(each, place, "pcp_node_info", "7").code for each in (DEBIANS, ours())] == [0, 1]
    shown = {"PROG-EXIT", "PROG-MD5", *(each[0] for each in OTHERWISE)}
    assert shown == differences.program_rows(), shown ^ differences.program_rows()


# pg_md5 and pg_enc ---------------------------------------------------------------------------------------------------

PAIRS = "alice:secret\n\nno pair\nbob:pass:word\n"


def test_pg_md5_and_pg_enc_print_and_write_alike():
    directory = harness.make_directory()
    for name, text in {"pairs": PAIRS, "key": "a key\nmore\n", "empty": ""}.items():
        (directory / name).touch(mode=0o600)
        (directory / name).write_text(text)
    calls = {
        "pg_md5": ("secret", "-u alice secret", "-i pairs", "-m -u alice secret", "--md5auth --username=x y",
                   "-m -i pairs", "-m -u alice other", "-m -- -secret"),
        "pg_enc": ("-K key secret", "-k key secret", "--key-file=key --input-file=pairs", "-k key -m -u alice secret",
                   "-k key --update-pass -i pairs", "-K other -m -u x secret"),
    }
    for name, all_words in calls.items():
        for words in all_words:
            heard = []
            for programs in (DEBIANS, ours()):
                conf = directory / programs.name / "pgpool.conf"
                conf.parent.mkdir(exist_ok=True)
                conf.write_text("pool_passwd = 'pool_passwd'\n")  # pg_enc knows no other name
                given = [directory / word if word in ("pairs", "key") and "-K" not in words else word
                         for word in re.split(r"[ =]", words)]
                heard.append((call([programs / name, "-f", conf, *given]),
                              (conf.parent / "pool_passwd").read_text() if "-m" in words else ""))
            assert heard[0] == heard[1], f"{name} {words}\nPgpool-II: {heard[0]}\npgtorii:   {heard[1]}"
    # PROG-MD5
    for name, words, code in (("pg_md5", "--bogus", 0), ("pg_md5", "my secret", 0), ("pg_md5", "''", 0)):
        assert [call([each / name, *shlex.split(words)]).code for each in (DEBIANS, ours())] == [code, 1], words


# Answers from a record -----------------------------------------------------------------------------------------------

def packet(letter: str, *texts: str) -> bytes:
    body = b"".join(text.encode() + b"\0" for text in texts)
    return letter.encode() + (len(body) + 4).to_bytes(4, "big") + body


LOGIN = (b"m\0\0\0\x08salt", packet("r", "AuthenticationOK"))

# Of Debian's Pgpool-II with a watchdog, which can't be had on loopback alone.
WATCHDOG = ('{"RemoteNodeCount":1,"MemberRemoteNodeCount":1,"NodesRequireForQuorum":2,"QuorumStatus":-1,'
            '"AliveNodeCount":0,"Escalated":0,'
            '"LeaderNodeName":"127.0.0.1:9999 Linux db1","LeaderHostName":"127.0.0.1","NodeCount":2,'
            '"WatchdogNodes": [{"ID":0,"State":4,"NodeName":"127.0.0.1:9999 Linux db1","HostName":"127.0.0.1",'
            '"StateName":"LEADER","Membership":0,"MembershipString":"MEMBER","DelegateIP":"Not_Set","WdPort":9000,'
            '"PgpoolPort":9999,"Priority":1},{"ID":1,"State":0,"NodeName":"Not_Set","HostName":"127.0.0.1",'
            '"StateName":"DEAD","Membership":0,"MembershipString":"MEMBER","DelegateIP":"Not_Set","WdPort":9002,'
            '"PgpoolPort":9998,"Priority":0}]}')


@contextlib.contextmanager
def recorded(*answers: bytes):
    """A server that answers each packet of each client with the next of these, and then hangs up."""
    def serve(listener: socket.socket) -> None:
        with contextlib.suppress(OSError):  # the end
            while True:
                client, _ = listener.accept()
                with client, contextlib.suppress(ConnectionError):
                    for answer in answers:
                        if client.recv(4096):
                            client.sendall(answer)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        yield Place(listener.getsockname()[1], 0, harness.make_directory())
        listener.shutdown(socket.SHUT_RDWR)


def test_a_watchdog_is_shown_alike():
    with recorded(*LOGIN, packet("w", "CommandComplete", WATCHDOG)) as place:
        for words in ("", "-v", "0 --verbose"):
            check_same(place, "pcp_watchdog_info", words)


def test_a_server_that_hangs_up_is_an_error():
    answers = (*LOGIN, packet("l", "CommandComplete", "2"))
    for count in range(len(answers)):
        for rest in (b"", answers[count][:3], answers[count][:-1]):
            with recorded(*answers[:count], rest) as place:
                heard = told(ours(), place, "pcp_node_count")
                assert heard == Told("", "ERROR: unable to read data from socket.\n", 1), (count, rest, heard)
