"""While Patroni's store is down, pgtorii leaves the threads of its REST API free.

The members are scripted, because the Patroni of Debian 12 has no limit on its threads.
"""

import contextlib
import http.server
import json
import threading
import time

import harness
from gate import Gate


class Member(http.server.ThreadingHTTPServer):
    def __init__(self, team: "Team", role: str):
        super().__init__(("127.0.0.1", 0), Handler)
        self.team, self.role = team, role
        self.answered = self.stalled = self.polled = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        member, team = self.server, self.server.team
        if self.path == "/patroni":
            member.polled += 1
            if team.has_store.is_set():
                team.store_time = int(time.time())
            body = {"role": member.role, "dcs_last_seen": team.store_time}
        elif team.has_store.is_set():
            member.answered += 1
            body = {"members": [{"name": "one", "role": "leader", "host": "127.0.0.1", "port": team.port}]}
        else:
            member.stalled += 1
            team.has_store.wait()
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


class Team:
    def __init__(self, port: int):
        self.port, self.store_time = port, 0
        self.has_store = threading.Event()
        self.has_store.set()
        self.members = [Member(self, role) for role in ("replica", "primary")]

    def close(self) -> None:
        self.has_store.set()
        for each in self.members:
            each.shutdown()
            each.server_close()


def test_an_outage_of_the_store_costs_one_request_at_the_leader():
    with harness.Cluster(0) as cluster, contextlib.closing(Team(cluster.primary.port)) as team:
        replica, leader = team.members
        urls = ",".join(f"http://127.0.0.1:{each.server_port}" for each in team.members)
        with Gate(cluster, cluster_manager="patroni", patroni_urls=urls) as gate:
            for outage in (1, 2):
                enough = leader.answered + 2
                harness.wait_until(lambda n=enough: leader.answered >= n, "the leader is asked")
                team.has_store.clear()
                enough = replica.polled + 5
                harness.wait_until(lambda n=enough: replica.polled >= n, "the members are polled without the store")
                assert (replica.stalled, leader.stalled) == (0, outage)
                assert gate.one("SELECT pg_is_in_recovery()") is False
                team.has_store.set()
