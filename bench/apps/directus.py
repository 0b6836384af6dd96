"""Directus, a content platform on Node.js, Knex and node-postgres, used through its REST API."""

import shutil
from pathlib import Path
from random import Random

import harness
import npm
from apps.application import (INSTALL_SECONDS_MAX, PASSWORD, ROLE, WORDS, Application, Browser, User, prose,
                              run_installer)
from servers import DATABASE

VERSION = "12.4.0"
OVERRIDES = {"isolated-vm": "7.0.3"}  # Directus asks for a version of this addon that Node.js 26 cannot load
TOKEN = "bench-token"  # the administrator's static token
ARTICLES, AUTHORS = 500, 20
COLLECTIONS = {"authors": {"name": "string"}, "articles": {"title": "string", "body": "text", "author": "integer"}}
READS = ("articles?limit=20&sort=-id&fields=id,title,author.name&page={page}", "articles/{article}?fields=*,author.*",
         "articles?limit=10&search={word}&meta=filter_count", "articles/{article}",
         "articles?filter[author][_eq]={page}&fields=id,title")


class DirectusUser(User):
    """A client with the administrator's token."""

    def __init__(self, port: int):
        self.browser = Browser(port)
        self.browser.headers["Authorization"] = f"Bearer {TOKEN}"

    def read(self, step: int, random: Random) -> None:
        self.browser.text("/items/" + READS[step % len(READS)].format(
            page=random.randint(1, AUTHORS), article=random.randint(1, ARTICLES), word=random.choice(WORDS)))

    def write(self, item: int, text: str) -> None:
        self.browser.json(f"/items/articles/{item}", {"title": text}, "PATCH")

    def read_back(self, item: int) -> str:
        return self.browser.text(f"/items/articles/{item}")


class Directus(Application):
    key = "directus"
    title = "Directus"
    items = ARTICLES
    reads = 600
    migrated_tables = {"articles": "id", "authors": "id"}

    def version(self) -> str:
        return VERSION

    def install_program(self) -> None:
        if (self.home / "node_modules").exists():
            return
        fetched = npm.install((f"directus@{VERSION}",), seconds=INSTALL_SECONDS_MAX, overrides=OVERRIDES)
        shutil.rmtree(self.home / "unfinished", ignore_errors=True)
        shutil.move(fetched / "node_modules", self.home / "unfinished")
        (self.home / "unfinished").rename(self.home / "node_modules")

    def _cli(self, verb: str, database_port: int, web_port: int, scratch: Path) -> tuple[list[str], dict[str, str]]:
        (scratch / "package.json").write_text("{}")
        # The program `directus` would first ask the registry for a newer version, and then run this file.
        program = self.home / "node_modules/@directus/api/dist/cli/run.js"
        return ["env", "-C", str(scratch), "node", str(program), verb], {
            "HOST": "127.0.0.1", "PORT": str(web_port), "SECRET": PASSWORD, "TELEMETRY": "false", "SERVE_APP": "false",
            "LOG_LEVEL": "warn", "PRESSURE_LIMITER_ENABLED": "false", "DB_CLIENT": "pg", "DB_HOST": "127.0.0.1",
            "DB_PORT": str(database_port), "DB_DATABASE": DATABASE, "DB_USER": ROLE, "DB_PASSWORD": PASSWORD,
            "PM2_HOME": str(scratch / "pm2"),
            "ADMIN_EMAIL": "admin@example.com", "ADMIN_PASSWORD": PASSWORD, "ADMIN_TOKEN": TOKEN}

    def install_database(self, database_port: int) -> None:
        run_installer(*self._cli("bootstrap", database_port, 0, harness.make_directory()))
        random = Random(0)
        key = {"field": "id", "type": "integer", "schema": {"is_primary_key": True, "has_auto_increment": True}}
        with self.serving(database_port) as port:
            post = DirectusUser(port).browser.json
            for collection, fields in COLLECTIONS.items():
                post("/collections", {"collection": collection, "schema": {}, "meta": {}, "fields": [
                    key, *({"field": name, "type": kind} for name, kind in fields.items())]})
            post("/relations", {"collection": "articles", "field": "author", "related_collection": "authors"})
            post("/items/authors", [{"name": prose(random, 2)} for _ in range(AUTHORS)])
            post("/items/articles", [{"title": prose(random, 4), "body": prose(random, 60),
                                      "author": random.randint(1, AUTHORS)} for _ in range(ARTICLES)])

    def command(self, database_port: int, web_port: int, scratch: Path) -> tuple[list[str], dict[str, str]]:
        return self._cli("start", database_port, web_port, scratch)

    def user(self, web_port: int, number: int) -> User:
        return DirectusUser(web_port)
