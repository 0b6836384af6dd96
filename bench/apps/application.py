"""What the benchmark needs of an application: to install it, to start it, and to act as its users."""

import http.client
import http.cookiejar
import json
import socket
import subprocess
import urllib.error
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

import harness

ROLE = "application"  # owns the database, and is no superuser
PASSWORD = "bench-application"  # of this role, and of the applications' administrators
READERS = 4
REQUEST_SECONDS_MAX = 60
INSTALL_SECONDS_MAX = 1800


class RequestFailed(Exception):
    """A user has got an error, or no answer."""


class Browser:
    """An HTTP client of one user, with cookies."""

    def __init__(self, port: int):
        self.headers: dict[str, str] = {}
        self._address = f"http://127.0.0.1:{port}"
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                                   urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()))

    def text(self, path: str, body: bytes | None = None, method: str | None = None) -> str:
        """Returns the body of the response, or raises RequestFailed."""
        request = urllib.request.Request(self._address + path, body, self.headers, method=method)
        try:
            with self._opener.open(request, timeout=REQUEST_SECONDS_MAX) as response:
                return str(response.read().decode())
        except urllib.error.HTTPError as error:
            raise RequestFailed(f"{path}: HTTP {error.code}: {error.read()[:500].decode(errors='replace')}") from None
        except (OSError, http.client.HTTPException) as error:
            raise RequestFailed(f"{path}: {error}") from None

    def json(self, path: str, body: object = None, method: str | None = None) -> Any:
        """Sends and receives JSON."""
        self.headers["Content-Type"] = "application/json"
        return json.loads(self.text(path, None if body is None else json.dumps(body).encode(), method) or "null")


class User(ABC):
    """One user of a running application. The constructor logs in, and all methods may raise RequestFailed."""

    @abstractmethod
    def read(self, step: int, random: Random) -> None:
        """Makes one request that only reads. `step` selects the kinds of request in turn."""

    @abstractmethod
    def write(self, item: int, text: str) -> None:
        """Stores `text` in one of the application's items."""

    @abstractmethod
    def read_back(self, item: int) -> str:
        """Returns a response that contains the text of the item."""


class Application(ABC):
    """An application. `home` is a directory of its own that outlasts the run."""

    key: str
    title: str
    items: int  # pages, products or the like, numbered from 1
    reads = 200  # in a measurement; cheap requests need more, or one periodic query of the proxy would weigh much
    migrated_tables: dict[str, str]  # tables that most requests use, each with its primary key
    settings: tuple[str, ...] = ()  # lines that it needs besides the files of `pgtorii init`

    def __init__(self, cache: Path):
        self.home = cache / f"{self.key}-{self.version()}"

    @abstractmethod
    def version(self) -> str:
        """The version that is measured."""

    def install_program(self) -> None:
        """Puts into `home` what Debian's packages lack. It is called in every run."""

    @abstractmethod
    def install_database(self, database_port: int) -> None:
        """Creates the tables and their contents in the empty database."""

    @abstractmethod
    def command(self, database_port: int, web_port: int, scratch: Path) -> tuple[list[str], dict[str, str]]:
        """Writes its configuration into `scratch`, and returns the command and environment of its web server."""

    @abstractmethod
    def user(self, web_port: int, number: int) -> User:
        """Logs in one of the users. Number 0 is the writer, and the readers follow."""

    @contextmanager
    def serving(self, database_port: int) -> Iterator[int]:
        """Runs the application, and yields its port."""
        def is_listening() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", web_port)) == 0

        web_port, scratch = harness.hold_port(), harness.make_directory()
        command, environment = self.command(database_port, web_port, scratch)
        log = harness.LogFile(scratch / "log")
        process = harness.start_process(command, log.path, as_owner=True,
                                        environment={"HOME": str(scratch), **environment})
        try:
            harness.wait_until(is_listening, f"{self.title} listens", seconds=180, alive=process)
            yield web_port
        except (AssertionError, RequestFailed) as error:
            raise RuntimeError(f"{self.title}: {error}\n{log.since()[-2000:]}") from None
        finally:
            harness.kill_tree(process)


def debian_version(package: str) -> str:
    """The upstream version of an installed package."""
    return subprocess.check_output(["dpkg-query", "-W", "-f=${source:Upstream-Version}", package], text=True)


def run_installer(command: Sequence[object], environment: dict[str, str] | None = None, as_owner: bool = True) -> None:
    """Runs a step of an installation, and raises RuntimeError with its output if it fails."""
    log = harness.LogFile(harness.make_directory() / "log")
    process = harness.start_process(list(command), log.path, as_owner=as_owner, environment=environment)
    if harness.wait_for_end(process, INSTALL_SECONDS_MAX):
        raise RuntimeError(f"{' '.join(map(str, command[:3]))} failed:\n{log.since()[-2000:]}")


def prose(random: Random, words: int) -> str:
    """Filler text from a small vocabulary, so that searches find something."""
    return " ".join(random.choices(WORDS, k=words))


WORDS = ("amber basalt cedar delta ember fjord granite harbor island juniper kelp lagoon meadow nickel orchard pebble "
         "quartz river summit timber upland valley willow yarrow zinc").split()
