"""Every way for a client to prove himself, before every way for a server to ask, with every secret that we may have.

Each combination is a role of its own. It tries a wrong password, an empty one and the right one, and all three again
when a link to a server is there to be used again: CVE-2025-46801 was that any password would do then. What has to come
of it is said by auth_rules.
"""

import auth_roles
from auth_roles import Directory, PamService, all_cases, check, settings
from auth_rules import FRONTS
from gate import Gate

STANDBYS = 0


def prepare(cluster):
    auth_roles.prepare(cluster)


def test_the_servers_ask_through_us(cluster):
    with Gate(cluster, **settings(cluster)) as gate:
        check(gate, all_cases(["off"]))


def test_the_servers_ask_through_us_with_tls(cluster):
    with Gate(cluster, **settings(cluster)) as gate:
        check(gate, all_cases(["off"], encrypted=True))


def check_pool_hba(cluster, encrypted: bool) -> None:
    directory = Directory([case.role for case in cluster.cases if case.front == "ldap"])
    files = auth_roles.files(cluster, *auth_roles.more_hba(directory))
    fronts = [front for front in FRONTS if front != "off"]
    with PamService(), Gate(cluster, files=files, **auth_roles.hba_settings(cluster)) as gate:
        check(gate, all_cases(fronts, encrypted))


def test_pool_hba_asks(cluster):
    check_pool_hba(cluster, False)


def test_pool_hba_asks_with_tls(cluster):
    check_pool_hba(cluster, True)
