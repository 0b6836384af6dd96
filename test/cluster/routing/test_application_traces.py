"""With the routing that `pgtorii init` configures, the reads of real applications run on the standbys.

The files in traces/ are written by `bench/applications --record`, and support/traces.py describes their format.
"""

import functools
import itertools
import re
import subprocess
from collections import Counter
from pathlib import Path

import harness
import server_log
import traces
from gate import NEVER, Gate
from stage import NO_CATALOG_CHECKS

TRACES = Path(__file__).parent / "traces"
ROLE = "application"
# Gate has its own addresses, files, logins and checks.
NOT_ROUTING = re.compile(r"listen_addresses|\w*port\d*|\w*_dir(ectories)?|pid_file_name|ssl\w*|enable_pool_hba|auth_\w+"
                         r"|(sr|health)_check_\w+|connect_timeout")
NO_RACE = {"causal_reads_timeout": "60s"}  # a read that follows a write does not depend on the speed of replay
PLAYS = 5  # a server is drawn for each session


def prepare(cluster):
    cluster.primary.run(f"CREATE ROLE {ROLE} LOGIN")
    for schema in TRACES.glob("*.sql"):
        cluster.primary.run(f"CREATE DATABASE {schema.stem} OWNER {ROLE}")
        cluster.primary.run(schema.read_text(), user=ROLE, dbname=schema.stem)
    cluster.wait_for_replay()


@functools.cache
def settings_of_init(cluster) -> dict[str, str]:
    directory = harness.make_directory()
    subprocess.run([Gate.program, "init", "--apply", "-D", directory,
                    f"host=127.0.0.1 port={cluster.primary.port} user=postgres dbname=postgres"],
                   check=True, capture_output=True)
    cluster.wait_for_replay()
    lines = re.findall(r"^(\w+) = (?:'(.*?)'|(\S+))", (directory / "pgpool.conf").read_text(), re.MULTILINE)
    return {name: quoted or bare for name, quoted, bare in lines if not NOT_ROUTING.fullmatch(name)}


def play(gate: Gate, application: str) -> list[str]:
    """Sends each request in one piece, and asserts that none fails. Returns the statements that took another route."""
    servers, statements = gate.cluster.servers, traces.Statements()
    clients, request, expected, misrouted = {}, b"", Counter(), []
    for message in traces.parse((TRACES / f"{application}.trace").read_text()):
        if message.name == "Startup":
            clients[message.session] = gate.wire(user=ROLE, database=application, **message.fields[0])
            continue
        if message.name == "Terminate":
            clients.pop(message.session).close()
            continue
        request += message.encode()
        if (text := statements.executed_by(message)) is not None and message.route != traces.ANY_ROUTE:
            expected[message.route, text.strip()] += 1
        if not message.ends_request:
            continue
        marks = [server.log.mark() for server in servers]
        answer = clients[message.session].ask(request)
        assert not answer.error, (message, answer.error)
        ran = Counter(("primary" if server is servers[0] else "standby", entry.text.strip())
                      for server, mark in zip(servers, marks) for entry in server_log.entries(server.log.since(mark)))
        misrouted += [f"session {message.session}, not only on a {route}: {text[:200]}" for route, text in expected
                      if ran[route, text] != expected[route, text]
                      or ran["standby" if route == "primary" else "primary", text]]
        request, expected = b"", Counter()
    for client in clients.values():
        client.close()
    return misrouted


def check(cluster, application: str, **settings) -> None:
    for pool_mode in ("session", "transaction"):
        with Gate(cluster, **settings_of_init(cluster) | NO_RACE | settings | {"pool_mode": pool_mode}) as gate:
            for _ in range(PLAYS):
                misrouted = play(gate, application)
                assert not misrouted, "\n".join([f"{application}, {pool_mode} pooling:", *misrouted])


def test_mediawiki_reads_on_standbys_in_plain_transactions(cluster):
    check(cluster, "mediawiki")


def primary_statements(gate: Gate, sessions: list[list[str]]) -> list[str]:
    """Lets MediaWiki's sessions take turns, each one statement behind the last. Returns all that the primary runs."""
    log = gate.cluster.primary.log
    gate.barrier()
    mark = log.mark()
    clients = [gate.wire(user=ROLE, database="mediawiki") for _ in sessions]
    for turn in itertools.zip_longest(*([None] * delay + texts for delay, texts in enumerate(sessions))):
        for client, text in zip(clients, turn):
            assert text is None or not client.query(text).error, text
    for client in clients:
        client.close()
    gate.barrier()
    return [each.text for each in server_log.entries(log.since(mark)) if each.database == "mediawiki"]


def mediawiki_sessions() -> list[list[str]]:
    messages = traces.parse((TRACES / "mediawiki.trace").read_text())
    return [[each.fields[0] for each in group if each.name == "Query"]
            for _, group in itertools.groupby(messages, lambda each: each.session)]


def counting_gate(cluster, **settings) -> Gate:
    """No statement on the primary depends on a timer."""
    return Gate(cluster, limits={"deferred_begin": NEVER, "deferred_read": NEVER},
                **settings_of_init(cluster) | NO_RACE | NO_CATALOG_CHECKS | settings)


def test_mediawiki_costs_the_primary_little(cluster):
    sessions = mediawiki_sessions()
    page_views = 3 * sessions[:1]  # the other sessions also write
    for pool_mode in ("session", "transaction"):
        with counting_gate(cluster, pool_mode=pool_mode) as gate:
            primary_statements(gate, sessions)  # fills the catalog cache
            ran = primary_statements(gate, page_views)
            assert 0 < len(ran) <= sum(map(len, page_views)) / 2, (pool_mode, ran)
            ran = primary_statements(gate, sessions)
            assert len(ran) <= sum(map(len, sessions)), (pool_mode, ran)


def test_sessions_that_read_on_the_primary_cost_it_no_more_than_they_send(cluster):
    sessions = 2 * mediawiki_sessions()
    with counting_gate(cluster, pool_mode="transaction", user_redirect_preference_list="",
                       backend_weight0=1_000_000) as gate:
        primary_statements(gate, sessions)
        ran = primary_statements(gate, sessions)
        assert any("WikiPage::pageData" in each for each in ran) and len(ran) <= sum(map(len, sessions)), ran


def test_tryton_reads_on_standbys_at_repeatable_read(cluster):
    check(cluster, "tryton", load_balance_repeatable_read="on")


def test_directus_reads_on_standbys_in_every_session(cluster):
    check(cluster, "directus")


def test_spring_reads_on_standbys_although_begin_has_no_sync(cluster):
    check(cluster, "spring")
