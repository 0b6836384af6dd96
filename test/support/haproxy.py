"""Debian's HAProxy in front of several pgtorii, with the configuration that docs/load-balancers.md prints."""

import csv
import re
import shutil
import socket
import textwrap
from pathlib import Path

import harness
from gate import Gate

MANUAL_PAGE = Path(__file__).resolve().parents[2] / "docs/load-balancers.md"
SOURCE = "127.0.0.100"  # HAProxy connects from here: the value for proxy_protocol_networks


class HAProxy:
    """Listens on `port` of 127.0.0.1, and balances over the pgtorii instances `gates`, which are numbered from 0. An
    instance that replaces one must keep its client and REST ports."""

    def __init__(self, gates: list[Gate], version: int = 2):
        program = shutil.which("haproxy") or shutil.which("/usr/sbin/haproxy")
        if not program:
            raise harness.Skip("HAProxy is not installed")
        self.port = harness.hold_port()
        self.directory = harness.make_directory()
        manual_config = textwrap.dedent(re.search(r"^    listen .*\n(?: {8}.*\n)+", MANUAL_PAGE.read_text(),
                                                  re.MULTILINE)[0])
        text = re.sub(r"(?m)^ +server .*\n", "", manual_config).replace("bind :5432", f"bind 127.0.0.1:{self.port}")
        if version == 1:
            text = text.replace("send-proxy-v2", "send-proxy")
        for number, gate in enumerate(gates):
            text += f"    server {number} 127.0.0.1:{gate.port} port {gate.rest_port} source {SOURCE}\n"
        conf = self.directory / "haproxy.cfg"
        conf.write_text(f"global\n    nbthread 1\n    maxconn 400\n    stats socket {self.directory}/stats\n{text}")
        self.process = harness.start_process([program, "-db", "-f", conf], self.directory / "log", as_owner=False)
        for number in range(len(gates)):
            self.wait_for(number, "UP")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        harness.kill_tree(self.process)

    def parameters(self, **changes) -> dict:
        return {"host": "127.0.0.1", "port": self.port, "user": "postgres", "dbname": "postgres",
                "application_name": "test", **changes}

    def session(self, **changes) -> harness.Session:
        return harness.Session(**self.parameters(**changes))

    def statistics(self, number: int) -> dict:
        """The instance's row of "show stat"; empty while HAProxy starts."""
        with socket.socket(socket.AF_UNIX) as stats_socket:
            if stats_socket.connect_ex(str(self.directory / "stats")):
                return {}
            stats_socket.sendall(b"show stat\n")
            with stats_socket.makefile() as lines:
                return next(row for row in csv.DictReader(lines) if row["svname"] == str(number))

    def wait_for(self, number: int, status: str) -> None:
        """Returns when a health check has found the instance "UP" or "DOWN"."""
        def has_status() -> bool:
            row = self.statistics(number)
            return row.get("status") == status and "INI" not in row["check_status"]
        harness.wait_until(has_status, f"instance {number} is {status}", alive=self.process)
