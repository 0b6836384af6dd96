"""Random scripts in which an administrator changes roles, defaults, passwords and column types under open sessions.

A script stays valid if any of its steps are removed: change_play.py keeps track of passwords and parameter types.
"""

import random
from dataclasses import dataclass

SUFFIX = "_#"  # replaced in each run, so that no pool of an earlier script is used
USERS = (f"ann{SUFFIX}", f"bob{SUFFIX}")
CLIENTS = {"A": USERS[0], "B": USERS[0], "C": USERS[0], "D": USERS[1]}
DATABASE = "shop"
FIRST_PASSWORD = "first"
TABLES = ("public.items", "other.items")
TYPES = ("int2", "int4", "int4", "int8", "float4", "float4", "float8", "text")

SCHEMA = """
    CREATE ROLE staff; CREATE ROLE auditors; CREATE FOREIGN DATA WRAPPER unused;
    CREATE SCHEMA other; GRANT USAGE ON SCHEMA other TO PUBLIC;
    CREATE TABLE salaries AS SELECT 100 AS amount; GRANT SELECT ON salaries TO auditors;
    CREATE TABLE notes AS SELECT unnest('{a,b,c}'::text[]) AS tenant, timestamptz '2020-01-02 23:30+00' AS written;
    GRANT SELECT ON notes TO PUBLIC; ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON notes USING (tenant = current_setting('app.tenant', true));
    CREATE POLICY shared ON notes TO staff USING (tenant = 'c');
""" + "".join(f"""
    CREATE TABLE {table} (v int, place text DEFAULT '{table}', is_new bool DEFAULT true);
    INSERT INTO {table} (v, is_new) VALUES (1, false), (2, false); GRANT ALL ON {table} TO PUBLIC;
""" for table in TABLES)
# The lock waits for a pending commit of a terminated session. DO hides the row count, which may differ.
RESTORE_ROWS = "".join(f"DO $$BEGIN LOCK {table} IN SHARE MODE; DELETE FROM {table} WHERE is_new; END$$;"
                       for table in TABLES)

SETTINGS = {
    "app.tenant": ("a", "b", "c"),
    "search_path": ("other, public", "public"),
    "TimeZone": ("'Asia/Tokyo'", "'America/Lima'"),
    "DateStyle": ("German", "SQL, DMY"),
    "statement_timeout": ("'10min'", "'20min'"),
    "default_transaction_read_only": ("on", "off"),
    "default_transaction_isolation": ("'repeatable read'", "'read committed'"),
}
ALL_SETTINGS = ", ".join(f"current_setting('{name}', true)" for name in SETTINGS)
QUERIES = (
    "SELECT tenant, written FROM notes ORDER BY 1",
    "SELECT place, v::text FROM items ORDER BY 1, 2",
    "SELECT amount FROM salaries",
    "SELECT current_user, session_user",
    f"SELECT {ALL_SETTINGS}",
    f"INSERT INTO items VALUES ('3') RETURNING place, current_user, (SELECT count(*) FROM notes), {ALL_SETTINGS}",
)
READ_ALTERED_COLUMN = "SELECT v FROM items WHERE v <= $1 ORDER BY 1"
STATEMENTS = (
    "INSERT INTO items VALUES ($1)",
    "INSERT INTO items VALUES ($1) RETURNING place, v::text",
    "SELECT min(place), count(*) FROM items WHERE v = $1",
    READ_ALTERED_COLUMN,
    "SELECT DISTINCT tenant, written FROM notes, items WHERE v >= $1 ORDER BY 1",
)


@dataclass(frozen=True)
class Step:
    transaction = 0  # for tenant_play.shrink(): no step depends on another


@dataclass(frozen=True)
class Login(Step):
    """Ends the client's session, if it has one. Any other step of a client without a session logs in first."""
    client: str
    options: str = ""
    uses_old_password: bool = False


@dataclass(frozen=True)
class Query(Step):
    client: str
    sql: str
    is_extended: bool = False


@dataclass(frozen=True)
class Execute(Step):
    """Prepares the statement at its first use in a session, as a driver's statement cache does."""
    client: str
    sql: str
    preparation: str  # "Describe", "Parse" or "PREPARE"
    value: int
    is_binary: bool


@dataclass(frozen=True)
class Change(Step):
    sql: str
    may_end: tuple[str, ...] = ()  # the users whose open sessions may get a FATAL afterwards
    password: str | None = None  # the new password of the users in may_end
    may_revoke_role: bool = False  # a session that has run SET ROLE may get errors until RESET ROLE
    # The users who get a default for app.tenant. A session that logged in without one may get a FATAL, because a new
    # server connection cannot make a custom setting undefined.
    defines_tenant_of: tuple[str, ...] = ()
    # If false, open transactions commit first: the change would wait for their locks, or reach them unpredictably.
    allows_transactions: bool = False
    bypasses_pgtorii: bool = False


class Generator:
    """Generates a script. It uses only a few kinds of changes, settings and statements, so that they interact often."""

    def __init__(self, seed: int):
        self._random = random.Random(seed)
        self._pick = self._random.choice
        self._changes = self._random.sample(
            (self._default, self._default, self._column_type, self._column_type, self._membership, self._attribute,
             self._password, self._lockout, self._identity), self._pick((1, 2, 3)))
        self._settings = self._random.sample([*SETTINGS, "app.tenant", "search_path"], 2)
        self._statements = self._random.sample(STATEMENTS, 2)
        self._clients = self._random.sample(list(CLIENTS), self._pick((2, 2, 3)))

    def script(self) -> list[Step]:
        steps = self._default() if self._chance(0.5) else []
        for _ in range(self._random.randint(2, 3)):
            steps += self._traffic() + self._pick(self._changes)()
            if self._chance(0.3):
                steps.append(self._login(self._pick(self._clients)))
        return steps + self._traffic()

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _user(self) -> str:
        return CLIENTS[self._pick(self._clients)]

    def _traffic(self) -> list[Step]:
        kinds = self._random.choices((self._query, self._execute, self._session_command, self._login), (8, 8, 3, 1),
                                     k=self._random.randint(4, 12))
        steps = [kind(self._pick(self._clients)) for kind in kinds]
        if self._chance(0.3):  # these reads run on the primary
            client = self._pick(self._clients)
            steps += [Query(client, "BEGIN"), Query(client, "DELETE FROM items WHERE false"), self._execute(client),
                      self._query(client), Query(client, "COMMIT")]
        return steps

    def _login(self, client: str) -> Step:
        options = self._pick(("-c app.tenant=b", "-c search_path=public", "-c TimeZone=UTC"))
        return Login(client, options if self._chance(0.15) else "", self._chance(0.15))

    def _query(self, client: str) -> Step:
        return Query(client, self._pick(QUERIES), self._chance(0.4))

    def _execute(self, client: str) -> Step:
        sql = self._pick(self._statements)
        # pgtorii reports a changed result type only to a client that has received the old description.
        preparation = "Describe" if sql == READ_ALTERED_COLUMN else self._pick(("Describe", "Describe", "Parse",
                                                                                "PREPARE"))
        return Execute(client, sql, preparation, self._pick((1, 2, 1999)), self._chance(0.8))

    def _session_command(self, client: str) -> Step:
        name = self._pick(self._settings)
        value = self._pick(SETTINGS[name])
        return Query(client, self._pick((
            "BEGIN ISOLATION LEVEL READ COMMITTED", "BEGIN", "COMMIT", "COMMIT", "ROLLBACK", f"SET {name} = {value}",
            f"SET LOCAL {name} = {value}", f"RESET {name}", f"SET {name} TO DEFAULT", "RESET ALL", "DISCARD ALL",
            "DEALLOCATE ALL", "SET ROLE staff", "RESET ROLE")), self._chance(0.3))

    def _wrapped(self, sql: str) -> str:
        return self._pick((sql, sql, sql, f"BEGIN; {sql}; COMMIT", f"DO $$BEGIN {sql}; END$$",
                           f"BEGIN; {sql}; ROLLBACK"))

    def _default(self) -> list[Step]:
        user, name = self._user(), self._pick(self._settings)
        target = self._pick((f"ROLE {user}", f"USER {user}", f"ROLE {user} IN DATABASE {DATABASE}",
                             f"DATABASE {DATABASE}"))
        action = f"SET {name} = {self._pick(SETTINGS[name])}" if self._chance(0.8) else self._pick(
            (f"RESET {name}", "RESET ALL"))
        sql = self._wrapped(f"ALTER {target} {action}")
        users = (user,) if user in target else USERS
        defines_tenant = action.startswith("SET app.tenant") and not sql.endswith("ROLLBACK")
        return [Change(sql, defines_tenant_of=users if defines_tenant else (), allows_transactions=True)]

    def _column_type(self) -> list[Step]:
        table, name = self._pick((TABLES[0], *TABLES)), self._pick(TYPES)
        return [Change(self._wrapped(f"ALTER TABLE {table} ALTER v TYPE {name} USING v::{name}"))]

    def _membership(self) -> list[Step]:
        user = self._user()
        group, member = self._pick((("staff", user), ("auditors", user), ("auditors", "staff")))
        grant = Change(self._wrapped(f"GRANT {group} TO {member}"))
        revoke = Change(self._wrapped(f"REVOKE {group} FROM {member}"), may_revoke_role=group == "staff")
        first, second = (revoke, grant) if group == "staff" else (grant, revoke)
        return [first, *self._traffic(), second] if self._chance(0.5) else [first]

    def _attribute(self) -> list[Step]:
        user = self._user()
        names = self._pick((("SUPERUSER", "NOSUPERUSER"), ("BYPASSRLS", "NOBYPASSRLS"), ("NOINHERIT", "INHERIT")))
        first, second = (Change(self._wrapped(f"ALTER ROLE {user} {name}"), may_revoke_role=name == "NOSUPERUSER")
                         for name in names)
        return [first, *self._traffic(), second] if self._chance(0.5) else [first]

    def _password(self) -> list[Step]:
        user, password = self._user(), self._pick((FIRST_PASSWORD, "second", "third"))
        return [Change(f"ALTER ROLE {user} PASSWORD '{password}'", (user,), password, allows_transactions=True,
                       bypasses_pgtorii=self._chance(0.2))]

    def _lockout(self) -> list[Step]:
        user = self._user()
        lock, unlock = self._pick((("NOLOGIN", "LOGIN"), ("VALID UNTIL '2001-01-01'", "VALID UNTIL 'infinity'")))
        return [Change(f"ALTER ROLE {user} {lock}", (user,), allows_transactions=True), *self._traffic(),
                Change(f"ALTER ROLE {user} {unlock}", allows_transactions=True)]

    def _identity(self) -> list[Step]:
        user, spare = self._user(), f"old{self._random.randrange(10 ** 6)}{SUFFIX}"
        rename, create = f"ALTER ROLE {user} RENAME TO {spare}", f"CREATE ROLE {user} LOGIN PASSWORD '{FIRST_PASSWORD}'"
        if self._chance(0.25):
            return [Change(rename, (user,)), *self._traffic(), Change(f"ALTER ROLE {spare} RENAME TO {user}")]
        return [Change(f"{self._pick((rename, f'DROP ROLE {user}'))}; {create}", (user,), FIRST_PASSWORD)]


def script_of(seed: int) -> list[Step]:
    return Generator(seed).script()
