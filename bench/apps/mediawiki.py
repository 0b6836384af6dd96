"""MediaWiki on PHP's built-in web server, with the LocalSettings.php that its installer writes."""

import json
import shutil
from pathlib import Path
from random import Random
from typing import Any
from urllib.parse import urlencode

import harness
from apps.application import (PASSWORD, ROLE, WORDS, Application, Browser, RequestFailed, User, debian_version, prose,
                              run_installer)
from servers import DATABASE

PROGRAM = Path("/usr/share/mediawiki")
PAGES = 60
READS = ("title=Page_{page}", "title=Page_{page}&action=history", "title=Page_{page}", "title=Special:RecentChanges",
         "title=Page_{page}", "title=Special:Search&fulltext=1&limit=5&search={word}", "title=Page_{page}",
         "title=Special:WhatLinksHere/Page_{page}", "title=Page_{page}", "title=Category:{word}")


def page_text(page: int) -> str:
    """Text with links and a category."""
    random = Random(page)
    links = " ".join(f"[[Page {random.randint(1, PAGES)}]]" for _ in range(5))
    return f"{prose(random, 80)}\n\n== See also ==\n{links}\n[[Category:{WORDS[page % len(WORDS)]}]]\n"


class WikiUser(User):
    """Readers are anonymous. The writer is the administrator, and edits through the API."""

    def __init__(self, port: int, is_writer: bool):
        self._browser = Browser(port)
        if is_writer:
            token = self._api(action="query", meta="tokens", type="login")["query"]["tokens"]["logintoken"]
            answer = self._api(action="login", lgname="Admin", lgpassword=PASSWORD, lgtoken=token)
            if answer["login"]["result"] != "Success":
                raise RequestFailed(f"login: {answer}")
            self._token = self._api(action="query", meta="tokens")["query"]["tokens"]["csrftoken"]

    def _api(self, **fields: str) -> Any:
        answer = json.loads(self._browser.text("/api.php", urlencode({"format": "json", **fields}).encode()))
        if "error" in answer:
            raise RequestFailed(f"{fields['action']}: {answer['error']}")
        return answer

    def read(self, step: int, random: Random) -> None:
        query = READS[step % len(READS)].format(page=random.randint(1, PAGES), word=random.choice(WORDS).title())
        self._browser.text(f"/index.php?{query}")

    def write(self, item: int, text: str) -> None:
        self._api(action="edit", title=f"Page {item}", text=f"{text}\n\n{page_text(item)}", token=self._token)

    def read_back(self, item: int) -> str:
        return self._browser.text(f"/index.php?title=Page_{item}")


class MediaWiki(Application):
    key = "mediawiki"
    title = "MediaWiki"
    items = PAGES
    migrated_tables = {"mediawiki.page": "page_id", "mediawiki.revision": "rev_id"}

    def version(self) -> str:
        return debian_version("mediawiki")

    def install_program(self) -> None:
        self._file_cache = harness.make_directory()  # Debian's belongs to www-data

    def install_database(self, database_port: int) -> None:
        scratch = harness.make_directory()
        environment = {"MW_CONFIG_FILE": str(scratch / "LocalSettings.php")}

        def maintain(script: str, *arguments: object) -> None:
            run_installer(["php", PROGRAM / "maintenance" / script, *arguments], environment)

        maintain("install.php", "--dbtype=postgres", "--dbserver=127.0.0.1", f"--dbport={database_port}",
                 f"--dbname={DATABASE}", f"--dbuser={ROLE}", f"--dbpass={PASSWORD}", f"--pass={PASSWORD}",
                 "--server=http://127.0.0.1", "--scriptpath=", f"--confpath={scratch}", "Benchmark", "Admin")
        shutil.copyfile(scratch / "LocalSettings.php", self.home / "LocalSettings.php")
        self._configure(database_port, 80, scratch)
        texts = {f"Page {page}": page_text(page) for page in range(1, PAGES + 1)}
        texts |= {f"Category:{word}": f"Pages about {word}." for word in WORDS}
        for title, text in texts.items():
            (scratch / f"{title}.txt").write_text(text)
        maintain("importTextFiles.php", "--rc", "--user=Admin", *sorted(scratch.glob("*.txt")))
        maintain("runJobs.php")
        with self.serving(database_port) as port:  # fills the parser cache, as on a wiki that is in use
            for title in texts:
                Browser(port).text(f"/index.php?{urlencode({'title': title.replace(' ', '_')})}")

    def _configure(self, database_port: int, web_port: int, scratch: Path) -> Path:
        settings = scratch / "LocalSettings.php"
        settings.write_text((self.home / "LocalSettings.php").read_text() +
                            f"$wgDBport = '{database_port}';\n$wgServer = 'http://127.0.0.1:{web_port}';\n"
                            f"$wgCacheDirectory = '{self._file_cache}';\n"
                            "$wgInvalidateCacheOnLocalSettingsChange = false;\n$wgShowExceptionDetails = true;\n")
        return settings

    def command(self, database_port: int, web_port: int, scratch: Path) -> tuple[list[str], dict[str, str]]:
        settings = self._configure(database_port, web_port, scratch)
        return (["php", "-S", f"127.0.0.1:{web_port}", "-t", str(PROGRAM)],
                {"MW_CONFIG_FILE": str(settings), "PHP_CLI_SERVER_WORKERS": "5"})

    def user(self, web_port: int, number: int) -> User:
        return WikiUser(web_port, is_writer=number == 0)
