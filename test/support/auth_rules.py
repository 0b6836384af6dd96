"""Who gets in, by which proof: the rules of docs/authentication.md as a function, to hold the program against.

Nothing here was learned from the program. A case is what pool_hba.conf asks of the user (`front`), what the servers'
pg_hba.conf asks of him (`back`), what pool_passwd has or auth_query tells of him (`entry`),
and whether the client has TLS.
"""

from dataclasses import dataclass

FRONTS = ("off", "trust", "password", "md5", "scram-sha-256", "cert", "pam", "ldap")  # "off": enable_pool_hba = off
BACKS = ("trust", "password", "md5", "scram-sha-256", "cert")
ENTRIES = ("none", "text", "aes", "md5", "scram", "query")
PASSWORDS = {"right": "right", "wrong": "wrong", "empty": ""}

# Forms of a secret: the password itself, PostgreSQL's MD5 hash of it, the SCRAM-SHA-256 verifier that the servers keep,
# and the key that a client reveals by proving himself with that very verifier.
PASSWORD, HASH, VERIFIER, KEY = "password", "hash", "verifier", "key"

# What a server's method can be satisfied with; nothing: it does not ask (or only for our certificate).
SATISFIES = {"trust": None, "cert": None, "password": {PASSWORD}, "md5": {PASSWORD, HASH},
             "scram-sha-256": {PASSWORD, KEY}}
# What a client can be checked by. As at PostgreSQL, md5 becomes SCRAM where there is a verifier.
CHECKS = {"password": {PASSWORD, HASH, VERIFIER}, "md5": {PASSWORD, HASH, VERIFIER},
          "scram-sha-256": {PASSWORD, VERIFIER}}

IN: frozenset[str] = frozenset()
WRONG = frozenset({"28P01"})          # what PostgreSQL says of a password, whether the user exists or not
REFUSED = frozenset({"28000"})        # of everything else
BARRED = WRONG | REFUSED              # the client is who he says, and no server can be made to believe it


@dataclass(frozen=True)
class Case:
    front: str
    back: str
    entry: str
    encrypted: bool = False
    binds: bool = False  # the client would bind the channel if it could, as libpq does

    @property
    def role(self) -> str:
        return "_".join((self.front, self.back, self.entry)).replace("-", "")

    def known(self) -> set[str]:
        """What we have of the user before he says anything."""
        queried = HASH if self.back == "md5" else VERIFIER
        return {"none": set(), "text": {PASSWORD}, "aes": {PASSWORD}, "md5": {HASH}, "scram": {VERIFIER},
                "query": {queried}}[self.entry]


def refusals(case: Case, password: str) -> frozenset[str]:
    """The SQLSTATEs one of which a client with this password gets (a name of PASSWORDS), or IN."""
    needed, known = SATISFIES[case.back], case.known()
    is_right = password == "right"
    by_server = IN if not needed or is_right else WRONG  # the server's question goes to the client
    if case.back == "scram-sha-256" and case.encrypted and case.binds:
        # It sees TLS without channel binding, the server a client that could have bound,
        # and each takes it for an attack.
        by_server = REFUSED

    if case.front == "off":
        return by_server
    if case.front == "cert" and not case.encrypted:
        return REFUSED
    if case.front in ("trust", "cert"):  # who has a secret here needs none of his own
        return IN if not needed or needed & known else by_server
    if case.front in ("pam", "ldap"):
        if not is_right:
            return WRONG if password == "empty" else REFUSED
        # What was typed need not be the password of the servers: an entry counts more, if it is one to log in with. Our
        # records for ldap say backend_use_passwd=1: it is.
        if case.front == "ldap" or not known & {PASSWORD, HASH}:
            known = {PASSWORD}
        learned = set()
    elif known & CHECKS[case.front]:
        if not is_right:
            return WRONG
        learned = {PASSWORD} if case.front == "password" else {KEY} if VERIFIER in known else set()
    else:
        # A typed password can be tried at the server, if it asks. What nobody can check lets nobody in.
        return IN if case.front == "password" and needed and is_right else WRONG
    return IN if not needed or needed & (known | learned) else BARRED
