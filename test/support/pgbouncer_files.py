"""Random pgbouncer.ini files, a load for each, and the limits that the file puts on that load."""

import dataclasses
import random
from collections import defaultdict

DATABASES = ("shop", "hr")
CLIENT_ROLES = ("alice", "bob", "carol")
FORCED_ROLES = ("app0", "app1", "app2", "app3")
POOL_MODES = ("session", "transaction", "transaction", "statement")
RESERVE_SOON = 0.05  # seconds
RESERVE_NEVER = 3600
POOL_COUNT_MAX = 7
CLIENTS_PER_POOL_MAX = 6  # all clients together stay below a server's max_connections


@dataclasses.dataclass(frozen=True)
class Target:
    """What a line of [databases] can point at."""

    address: str  # "host=... port=..."
    servers: tuple[int, ...]  # the port of each server behind it
    is_writable: bool = False

    @property
    def is_host_list(self) -> bool:
        return "," in self.address


@dataclasses.dataclass(frozen=True)
class Client:
    number: int
    name: str
    user: str


@dataclasses.dataclass
class Limit:
    """At most `size` of these clients have a server connection at once."""

    setting: str
    owner: str
    size: int
    clients: set[Client] = dataclasses.field(default_factory=set)


class RandomFile:
    """`version` is PgBouncer's. Before 1.24 it has fewer settings, and it counts the connections of a forced user for
    each name separately and ignores [users] for it, so such a user then serves only one name."""

    def __init__(self, seed: int, version: tuple[int, int], targets: list[Target]):
        self._dice = random.Random(seed)
        self._is_recent = version >= (1, 24)
        # Each file does without some kinds of settings and servers, so that one limit does not always hide another.
        self._uses = defaultdict(lambda: self._dice.random() < 0.65)
        targets = self._dice.sample(targets, self._dice.randint(1, 4))
        self.settings = self._random_settings()
        self.targets: dict[str, Target] = {}
        self.databases: dict[str, dict] = {}
        names = self._dice.sample(("shop", "web", "jobs", "reports"), self._dice.randint(2, 4))
        if self._dice.random() < 0.4:
            names[-1] = "*"
        for name, role in zip(names, FORCED_ROLES):
            self.targets[name] = self._dice.choice(targets)
            self.databases[name] = self._random_database(name, role)
        self.users = {role: options for role in CLIENT_ROLES if (options := self._random_user())}
        if any(each.get("user") in CLIENT_ROLES for each in self.databases.values()):
            # For max_user_connections, PgBouncer does not evict the idle connections of another name's forced user.
            self.settings["server_idle_timeout"] = 1
        self.clients = self._random_clients()

    def _some(self, **choices: tuple) -> dict:
        """Each argument is a probability and the values to choose from."""
        return {key: self._dice.choice(values) for key, (share, values) in choices.items()
                if share == 1 or (self._uses[key] and self._dice.random() < share)}

    def _random_settings(self) -> dict:
        return self._some(default_pool_size=(1, (1, 2, 2, 3, 20)), pool_mode=(0.9, POOL_MODES),
                          reserve_pool_size=(0.5, (1, 2)), reserve_pool_timeout=(1, (RESERVE_SOON, RESERVE_NEVER)),
                          max_db_connections=(0.25, (3, 5)), max_user_connections=(0.25, (3, 5)))

    def _random_database(self, name: str, own_role: str) -> dict:
        options = self._some(pool_size=(0.6, (1, 2, 4)), reserve_pool=(0.4, (0, 1, 2)), pool_mode=(0.4, POOL_MODES),
                             max_db_connections=(0.4, (2, 3, 4)))
        if name != "*" and (name not in DATABASES or self._dice.random() < 0.3):
            options["dbname"] = self._dice.choice(DATABASES)
        if self._is_recent:
            options |= self._some(user=(0.4, (own_role, *CLIENT_ROLES)), pool_size=(0.05, (0,)))
            if self.targets[name].is_host_list:
                options |= self._some(load_balance_hosts=(0.5, ("disable", "round-robin")))
        elif name != "*":
            options |= self._some(user=(0.4, (own_role,)))
        return options

    def _random_user(self) -> dict:
        options = self._some(pool_mode=(0.3, POOL_MODES), max_user_connections=(0.5, (2, 3, 4)))
        if self._is_recent:
            options |= self._some(pool_size=(0.3, (1, 2, 4)), reserve_pool_size=(0.3, (0, 1)))
        return options

    def _random_clients(self) -> list[Client]:
        """Most pools get more clients than they can serve at once."""
        names = [name for name in self.databases if name != "*"]
        if "*" in self.databases:
            names += [name for name in DATABASES if name not in names]
        logins = [(name, user) for name in names for user in CLIENT_ROLES]
        clients = []
        for name, user in self._dice.sample(logins, min(len(logins), POOL_COUNT_MAX)):
            size = self._pool_size(Client(0, name, user)) or CLIENTS_PER_POOL_MAX
            clients += [(name, user)] * min(size + self._dice.choice((0, 1, 1, 2)), CLIENTS_PER_POOL_MAX)
        self._dice.shuffle(clients)
        return [Client(number, *login) for number, login in enumerate(clients)]

    def text(self, **more_settings) -> str:
        def pairs(options: dict) -> str:
            return " ".join(f"{key}={value}" for key, value in options.items())

        lines = ["[databases]",
                 *(f"{name} = {self.targets[name].address} {pairs(each)}" for name, each in self.databases.items()),
                 "[users]", *(f"{name} = {pairs(each)}" for name, each in self.users.items()),
                 "[pgbouncer]", *(f"{key} = {value}" for key, value in (self.settings | more_settings).items())]
        return "".join(f"{line.rstrip()}\n" for line in lines)

    # What the file means ---------------------------------------------------------------------------------------------

    def target_of(self, name: str) -> Target:
        return self.targets.get(name) or self.targets["*"]

    def _database(self, name: str) -> dict:
        return self.databases[name if name in self.databases else "*"]

    def _role(self, client: Client) -> str:
        return self._database(client.name).get("user", client.user)

    def _setting(self, client: Client, key: str, in_databases: str = "", in_pgbouncer: str = "", default=0):
        """[users] overrides [databases], which overrides [pgbouncer]. These two may have another word for `key`."""
        general = self.settings.get(in_pgbouncer or key, default)
        of_database = self._database(client.name).get(in_databases or key, general)
        return self.users.get(self._role(client), {}).get(key, of_database)

    def _pool_size(self, client: Client) -> int:
        """With the reserve, if a client can wait long enough for it. 0 means no limit."""
        size = self._setting(client, "pool_size", in_pgbouncer="default_pool_size")
        if size and self.settings["reserve_pool_timeout"] == RESERVE_SOON:
            size += self._setting(client, "reserve_pool_size", in_databases="reserve_pool")
        return size

    def keeps_connection(self, client: Client) -> bool:
        return self._setting(client, "pool_mode", default="session") == "session"

    def limits(self) -> list[Limit]:
        """All limits on the load."""
        found = {}
        for client in self.clients:
            role = self._role(client)
            for setting, owner, size in (
                    ("pool_size", f"{role} at {client.name}", self._pool_size(client)),
                    ("max_db_connections", client.name, self._setting(client, "max_db_connections")),
                    ("max_user_connections", role, self._setting(client, "max_user_connections"))):
                if size:
                    found.setdefault((setting, owner), Limit(setting, owner, size)).clients.add(client)
        return list(found.values())

    def excesses(self, holders: set[Client]) -> list[str]:
        """The limits that are exceeded if `holders` have a server connection."""
        return [f"{count} connections are in use, but {limit.setting} of {limit.owner} allows {limit.size}"
                for limit in self.limits() if (count := len(limit.clients & holders)) > limit.size]

    def needless_waits(self, holders: set[Client], waiters: set[Client]) -> list[str]:
        """The waiters for which no limit is reached.

        With excesses(), this determines the count of each pool unless pools share a limit; the order of arrival then
        decides which of them gets a connection.
        """
        unexplained = set(waiters)
        for limit in self.limits():
            if len(limit.clients & holders) >= limit.size:
                unexplained -= limit.clients
        return sorted({f"{each.user} waits for {each.name}, but no limit is reached" for each in unexplained})

    def has_determined_servers(self, name: str) -> bool:
        """False if it depends on timing which of its servers a name uses, as a pool may open only one connection."""
        target = self.target_of(name)
        if len(target.servers) == 1 or self._database(name).get("load_balance_hosts") == "disable":
            return True
        if not target.is_host_list:
            return False
        pools = defaultdict(set)
        for client in self.clients:
            if client.name == name:
                pools[self._role(client)].add(client)
        return any(len(pool) > 1 and all(limit.size > 1 and limit.clients == pool for limit in self.limits()
                                         if limit.clients & pool) for pool in pools.values())
