"""What test/cluster/authentication/test_auth_matrix.py asks byte by byte, asked by drivers."""

import os
import subprocess
from dataclasses import replace

import auth_roles
from auth_roles import Directory, PamService, all_cases, settings
from auth_rules import FRONTS, PASSWORDS, WRONG, Case, refusals
from gate import Gate

PROGRAM_LIMIT = 700  # seconds


def prepare(cluster):
    auth_roles.prepare(cluster)


def check(cluster, *command, binds: bool = False) -> None:
    """Every way in, each with the right password and a wrong one, at first and again."""
    with Gate(cluster, **settings(cluster)) as gate:
        log_in(gate, command, binds, [case for case in all_cases(["off"]) if case.entry == "none"])
    directory = Directory([case.role for case in cluster.cases if case.front == "ldap"])
    files = auth_roles.files(cluster, *auth_roles.more_hba(directory))
    with PamService(), Gate(cluster, files=files, **auth_roles.hba_settings(cluster)) as gate:
        log_in(gate, command, binds, all_cases([front for front in FRONTS if front != "off"]))


def log_in(gate, command: tuple, binds: bool, cases: list[Case]) -> None:
    """All of them by one run of the program, without TLS and with it."""
    logins = [(replace(case, encrypted=encrypted, binds=binds), password) for encrypted in (False, True)
              for case in cases
              for password in ("wrong", "right", "wrong", "right")]
    asked = "".join(f"{case.role} {PASSWORDS[password]} {'require' if case.encrypted else 'disable'}\n"
                    for case, password in logins)
    own = gate.cluster.client_certificate
    done = subprocess.run([str(part) for part in command], input=asked, capture_output=True, text=True, check=False,
                          timeout=PROGRAM_LIMIT, env={
                              **os.environ, "PGHOST": "127.0.0.1", "PGPORT": str(gate.port), "PGDATABASE": "postgres",
                              "PGSSLCERT": str(own.certificate), "PGSSLKEY": str(own.key)})
    told = done.stdout.splitlines()
    assert done.returncode == 0 and len(told) == len(logins), done
    faults = []
    for (case, password), line in zip(logins, told, strict=True):
        wanted = refusals(case, password)
        is_right = ("password authentication failed" in line
                    if wanted == WRONG else line.startswith("out")) if wanted else (
            line == f"in {case.role}")
        if not is_right:
            faults.append(f"{case} {password}: {line}")
    print(f"{len(logins)} logins")
    assert not faults, "\n".join(faults)
