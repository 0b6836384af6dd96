"""What auth_rules speaks of, made real: roles on servers that ask in five ways,
and the files that pgtorii reads of them."""

import itertools
import os
import socket
import ssl
import subprocess
from pathlib import Path

import harness
import wire
from auth_rules import BACKS, ENTRIES, FRONTS, PASSWORDS, Case, refusals
from certificates import Authority

PLAIN_FRONTS = ("trust", "password", "md5", "scram-sha-256")  # that need nothing but pool_passwd
POOL_KEY = "a key for tests"
PARTS = 4  # of the cases, that log in at the same time
PAM_SERVICE = f"pgtorii-test-{os.getpid()}"


def all_cases(fronts=FRONTS, encrypted: bool = False) -> list[Case]:
    return [Case(*each, encrypted) for each in itertools.product(fronts, BACKS, ENTRIES)]


def back_group(back: str) -> str:
    return f"asked_{back.replace('-', '')}"


def prepare(cluster, cases: list[Case] | None = None) -> None:
    """A role with the password "right" for each case, the servers' pg_hba.conf for them, and TLS."""
    cluster.authority = Authority()
    cluster.certificate = cluster.authority.issue("localhost", "DNS:localhost", "IP:127.0.0.1")
    cluster.own_certificate = cluster.authority.issue("pgtorii")
    server_certificate = cluster.authority.issue("server", "IP:127.0.0.1")
    client = cluster.client_certificate = cluster.authority.issue("client")
    cluster.client_tls = ssl.create_default_context(cafile=cluster.authority.root)
    cluster.client_tls.load_cert_chain(client.certificate, client.key)
    cluster.cases = cases or all_cases()
    statements = [f"CREATE ROLE {back_group(back)}" for back in BACKS]
    for case in cluster.cases:
        kind = "md5" if case.back == "md5" else "scram-sha-256"
        statements += [f"SET password_encryption = '{kind}'",
                       f"CREATE ROLE {case.role} LOGIN PASSWORD 'right' IN ROLE {back_group(case.back)}"]
    cluster.run(";".join(statements))
    for server in cluster.servers:
        server.set("ssl_cert_file", server_certificate.certificate)
        server.set("ssl_key_file", server_certificate.key)
        server.set("ssl_ca_file", cluster.authority.root)
        server.set("ssl", "on")
        # The certificate that we show is ours, not the user's.
        (server.directory / "pg_ident.conf").write_text(
            "".join(f"ours pgtorii {case.role}\n" for case in cluster.cases if case.back == "cert"))
        server.write_hba(f"hostssl all +{back_group('cert')} 127.0.0.1/32 cert map=ours",
                         *(f"host all +{back_group(back)} 127.0.0.1/32 {back}" for back in BACKS if back != "cert"))


def settings(cluster, **changes) -> dict:
    """TLS with clients who want it, and with servers."""
    return {"ssl": "on", "ssl_cert": cluster.certificate.certificate, "ssl_key": cluster.certificate.key,
            "ssl_ca_cert": cluster.authority.root, "backend_ssl_mode": "require",
            "backend_ssl_cert": cluster.own_certificate.certificate, "backend_ssl_key": cluster.own_certificate.key,
            "auth_delay": 0, **changes}


def hba_settings(cluster) -> dict:
    """The same with pool_hba.conf, and with auth_query for those roles that rely on it."""
    return settings(cluster, enable_pool_hba="on", pool_passwd="pool_passwd", auth_user="postgres",
                    auth_query="SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolname LIKE"
                               " '%\\_query'")


def files(cluster, *more: str) -> dict[str, str]:
    """What stands beside pgpool.conf: with `more` lines in pool_hba.conf, or as Pgpool-II can read it."""
    lists = {front: "".join(f"{case.role}\n" for case in cluster.cases if case.front == front)
             for front in PLAIN_FRONTS}
    hba = [*more, "host all postgres all trust", *(f"host all @{front} all {front}" for front in lists)]
    return {**lists, "pool_hba.conf": "".join(f"{line}\n" for line in hba), "pool_passwd": pool_passwd(cluster),
            "pool_ident.conf": "somebody client /^cert_\n", "key": f"{POOL_KEY}\n"}


def more_hba(directory: "Directory") -> list[str]:
    """What Pgpool-II can't read, or needs somebody else for."""
    return ["hostssl all /^cert_ all cert map=somebody", f"host all /^pam_ all pam pamservice={PAM_SERVICE}",
            f"host all /^ldap_ all ldap {directory.options} backend_use_passwd=1"]


def pool_passwd(cluster) -> str:
    """Written by Pgpool-II's own tools, as far as they can."""
    directory = harness.make_directory()
    (directory / "pgpool.conf").write_text("pool_passwd = 'pool_passwd'\n")
    by_entry = {entry: [case.role for case in cluster.cases if case.entry == entry] for entry in ENTRIES}
    for program, entry in ((["pg_enc", "-K", POOL_KEY], "aes"), (["pg_md5"], "md5")):
        (directory / entry).write_text("".join(f"{role}:right\n" for role in by_entry[entry]))
        subprocess.run([Path("/usr/sbin") / program[0], *program[1:], "-m", "-f", directory / "pgpool.conf", "-i",
                        directory / entry], stdin=subprocess.DEVNULL, capture_output=True, check=True)
    made = (directory / "pool_passwd").read_text()
    made += "".join(f"{role}:TEXTright\n" for role in by_entry["text"])
    with cluster.primary.session() as own:
        kept = dict(own.rows("SELECT rolname, rolpassword FROM pg_authid WHERE rolname LIKE '%\\_scram'"))
        # Who has an MD5 hash on the servers has a verifier here that the servers don't know.
        other = next((each for each in kept.values() if each.startswith("SCRAM")), "")
    return made + "".join(f"{role}:{kept[role] if kept[role].startswith('SCRAM') else other}\n"
                          for role in by_entry["scram"])


class PamService:
    """A service of PAM that knows one password, in /etc/pam.d for as long as a `with` lasts."""

    path = Path("/etc/pam.d") / PAM_SERVICE

    def __enter__(self):
        script = harness.make_directory() / "judge"
        script.write_text("#!/bin/sh\n[ \"$(tr -d '\\0')\" = right ]\n")
        script.chmod(0o755)
        self.path.write_text(f"auth required pam_exec.so quiet expose_authtok {script}\naccount required"
                             f" pam_permit.so\n")
        return self

    def __exit__(self, *_):
        self.path.unlink()


class Directory:
    """slapd with an entry for each role, on a loopback port. It ends with the test program."""

    def __init__(self, roles: list[str]):
        directory = harness.make_directory()
        (directory / "data").mkdir()
        port = harness.hold_port()
        self.options = f'ldapserver=127.0.0.1 ldapport={port} ldapprefix="uid=" ldapsuffix=",dc=example"'
        conf = directory / "slapd.conf"
        conf.write_text("include /etc/ldap/schema/core.schema\ninclude /etc/ldap/schema/cosine.schema\n"
                        "include /etc/ldap/schema/inetorgperson.schema\nmodulepath /usr/lib/ldap\nmoduleload back_mdb\n"
                        f"database mdb\nsuffix dc=example\ndirectory {directory}/data\n")
        entries = ["dn: dc=example\nobjectClass: domain\ndc: example\n"]
        entries += [f"dn: uid={role},dc=example\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nuserPassword: right\n"
                    for role in roles]
        (directory / "entries").write_text("\n".join(entries))
        subprocess.run(["/usr/sbin/slapadd", "-f", conf, "-l", directory / "entries"], check=True, capture_output=True)
        # With a log level, even none, it stays in the foreground.
        log = harness.LogFile(directory / "log")
        process = harness.start_process(["/usr/sbin/slapd", "-d", "0", "-f", conf, "-h", f"ldap://127.0.0.1:{port}"],
                                        log.path,
                                        as_owner=False)
        harness.wait_until(lambda: accepts(port), "the directory accepts connections", alive=process)


def accepts(port: int) -> bool:
    with socket.socket() as tried:
        return tried.connect_ex(("127.0.0.1", port)) == 0


def knock(gate, case: Case, password: str) -> wire.Answer:
    """Logs in; who gets in is who he says, and leaves a link behind."""
    with wire.Wire(gate.port) as client:
        if case.encrypted:
            assert client.send(wire.SSL_REQUEST).read_bytes(1) == b"S"
            client.socket = gate.cluster.client_tls.wrap_socket(client.socket, server_hostname="localhost")
        answer = client.prove(PASSWORDS[password], user=case.role, database="postgres")
        if answer.kinds.endswith("Z"):
            assert client.query("SELECT current_user").one == case.role
            client.close()
        return answer


def complaint(gate, case: Case, password: str) -> str:
    """What is wrong with the answer to this password; empty: nothing."""
    wanted = refusals(case, password)
    answer = knock(gate, case, password)
    last = answer.messages[-1] if answer.messages else None
    if last is None:
        return "no answer"
    if last.kind == "Z":
        return f"got in, not {'/'.join(wanted)}" if wanted else ""
    told = last.fields()
    if not wanted:
        return f"refused with {told['C']} {told['M']}"
    if told["C"] not in wanted or told["S"] != "FATAL":
        return f"{told['C']} {told['M']}, not {'/'.join(wanted)}"
    wrong = (f'password authentication failed for user "{case.role}"', "empty password returned by client")
    return "" if told["C"] != "28P01" or told["M"] in wrong else f"other words than PostgreSQL's: {told['M']}"


def check(gate, cases: list[Case]) -> None:
    faults = []

    def play(part: list[Case]) -> None:
        for case in part:
            for use, password in itertools.product(("first", "again"), ("wrong", "empty", "right")):
                if fault := complaint(gate, case, password):
                    faults.append(f"{case} {use} {password}: {fault}")

    harness.run_in_parallel(*(lambda part=cases[at::PARTS]: play(part) for at in range(PARTS)))
    print(f"{len(cases)} combinations, {6 * len(cases)} logins")
    assert not faults, f"{len(faults)} of them: " + "\n".join(faults[:60])
