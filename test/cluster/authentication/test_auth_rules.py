"""Are the rules those of Pgpool-II? Whom it lets in, with the same pool_hba.conf and pool_passwd,
has to get in here."""

import itertools

import auth_roles
from auth_roles import PLAIN_FRONTS, knock
from auth_rules import Case, refusals
from pgpool import Pgpool

STANDBYS = 0
# With method password and nobody to check it, Pgpool-II takes any password.
OPEN_DOOR = Case("password", "trust", "none")


def prepare(cluster):
    entries = ("none", "text", "aes", "md5")  # it refuses verifiers, and has no auth_query
    auth_roles.prepare(cluster, [Case(*each) for each in itertools.product(("off", *PLAIN_FRONTS), PLAIN_FRONTS,
                                                                           entries)])


def compare(cluster, has_hba: bool) -> None:
    files = auth_roles.files(cluster)
    cases = [case for case in cluster.cases if (case.front != "off") == has_hba]
    with Pgpool(cluster, files, enable_pool_hba="on" if has_hba else "off", connection_cache="on") as pool:
        for case, password in itertools.product(cases, ("wrong", "empty", "right")):
            answer = knock(pool, case, password)
            gets_in = bool(answer.messages) and answer.messages[-1].kind == "Z"
            if case == OPEN_DOOR:
                assert gets_in and refusals(case, password), case
            else:
                assert not (gets_in and refusals(case, password)), (case, password)
                # Where it is the other way round, a server's question goes through us to the client,
                # or a hash is enough.
    print(f"{len(cases)} combinations")


def test_pool_hba(cluster):
    compare(cluster, True)


def test_without_pool_hba(cluster):
    compare(cluster, False)
