"""Tryton's server with the module for parties, used through JSON-RPC as by its clients."""

import base64
from pathlib import Path
from random import Random
from typing import Any

import harness
from apps.application import (PASSWORD, READERS, ROLE, WORDS, Application, Browser, RequestFailed, User,
                              debian_version, prose, run_installer)
from servers import DATABASE

PARTIES = 300
LOGIN_PASSWORD = "bench-0123"  # Tryton refuses one with many repeated characters
LIST_FIELDS = ["code", "name", "lang.rec_name", "rec_name", "_timestamp"]
FORM_FIELDS = [*LIST_FIELDS, "active", "addresses", "categories", "contact_mechanisms", "identifiers", "email", "phone"]


class TrytonUser(User):
    """A session, with which each request is authorized."""

    def __init__(self, port: int, login: str):
        self._browser = Browser(port)
        user, session = self._send("common.db.login", [login, {"password": LOGIN_PASSWORD}])
        self._browser.headers["Authorization"] = "Session " + base64.b64encode(
            f"{login}:{user}:{session}".encode()).decode()

    def _send(self, method: str, parameters: list[object]) -> Any:
        answer = self._browser.json(f"/{DATABASE}/", {"id": 1, "method": method, "params": parameters})
        if "error" in answer:
            raise RequestFailed(f"{method}: {str(answer['error'])[:500]}")
        return answer["result"]

    def call(self, method: str, *parameters: object) -> Any:
        """Calls a method of a model, with an empty context."""
        return self._send(f"model.{method}", [*parameters, {}])

    def read(self, step: int, random: Random) -> None:
        party, search = random.randint(1, PARTIES - 20), [["rec_name", "ilike", f"%{random.choice(WORDS)}%"]]
        calls: list[tuple[Any, ...]] = [
            ("party.party.search", search, 0, 20, None),
            ("party.party.search_count", search),
            ("party.party.read", list(range(party, party + 20)), LIST_FIELDS),
            ("party.party.read", [party], FORM_FIELDS),
            ("party.address.search_read", [["party", "=", party]], 0, None, None, ["street", "city", "full_address"])]
        self.call(*calls[step % len(calls)])

    def write(self, item: int, text: str) -> None:
        self.call("party.party.write", [item], {"name": text})

    def read_back(self, item: int) -> str:
        return str(self.call("party.party.read", [item], FORM_FIELDS))


class Tryton(Application):
    key = "tryton"
    title = "Tryton"
    items = PARTIES
    migrated_tables = {"party_party": "id", "party_address": "id"}
    settings = ("load_balance_repeatable_read = on",)

    def version(self) -> str:
        return debian_version("tryton-server")

    @staticmethod
    def _configure(database_port: int, web_port: int, scratch: Path) -> str:
        path = scratch / "trytond.conf"
        path.write_text(f"[database]\nuri = postgresql://{ROLE}:{PASSWORD}@127.0.0.1:{database_port}/\n"
                        f"path = {scratch}\n[web]\nlisten = 127.0.0.1:{web_port}\n")
        return str(path)

    def install_database(self, database_port: int) -> None:
        scratch, random = harness.make_directory(), Random(0)
        (scratch / "password").write_text(LOGIN_PASSWORD)
        run_installer(["/usr/bin/trytond-admin", "-c", self._configure(database_port, 0, scratch), "-d", DATABASE,
                       "--email=", "--update=party", "--activate-dependencies"],
                      {"TRYTONPASSFILE": str(scratch / "password")})
        parties = [{"name": prose(random, 3),
                    "addresses": [["create", [{"street": prose(random, 2), "city": prose(random, 1)}]]],
                    "contact_mechanisms": [["create", [{"type": "email", "value": f"party{number}@example.com"}]]]}
                   for number in range(PARTIES)]
        with self.serving(database_port) as port:
            admin = TrytonUser(port, "admin")
            admin.call("party.party.create", parties)
            groups = admin.call("res.group.search", [["name", "=", "Party Administration"]], 0, None, None)
            admin.call("res.user.create", [{"name": f"Clerk {number}", "login": f"clerk{number}",
                                            "password": LOGIN_PASSWORD, "groups": [["add", groups]]}
                                           for number in range(READERS + 1)])

    def command(self, database_port: int, web_port: int, scratch: Path) -> tuple[list[str], dict[str, str]]:
        return ["/usr/bin/trytond", "-c", self._configure(database_port, web_port, scratch), "-d", DATABASE], {}

    def user(self, web_port: int, number: int) -> User:
        return TrytonUser(web_port, f"clerk{number}")
