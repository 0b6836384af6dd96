"""pgtorii set-parameter on servers without a supervisor. test_site_maintenance.py has the restarts."""

import json

import harness
import rejoining
from gate import Gate
from test_rejoin import Cluster

LIMIT = "max_locks_per_transaction"


def prepared() -> Cluster:
    cluster = Cluster(standbys=2)
    cluster.gate.reload(synchronize_parameters="on")
    return cluster


def set_parameter(cluster: Cluster, *words: str, status: int = 0) -> str:
    outcome = rejoining.run([Gate.program, "set-parameter", "-f", cluster.gate.conf, *words], {})
    assert outcome.status == status, outcome.text
    return outcome.text


def stored(server, name: str) -> str | None:
    return server.one(f"SELECT max(setting) FROM pg_file_settings WHERE name = '{name}' AND sourcefile ~ 'auto.conf$'")


def test_every_server_gets_a_value_and_keeps_it():
    with prepared() as cluster:
        primary, absent, other = cluster.servers
        absent.stop()
        harness.wait_until(lambda: not cluster.up_and_primary(absent)[0], "the standby is down")
        shown = set_parameter(cluster, "work_mem=9MB", 'search_path="$user", Mine, "A, b"', "TimeZone=Asia/Tokyo",
                              "archive_command=test 'it''s' != \\ %p")
        assert "will be checked at the return of" in shown and "restart" not in shown, shown
        absent.start()
        for each in cluster.servers:
            harness.wait_until(lambda s=each: s.one("SHOW work_mem") == "9MB", f"{each.name} has the value")
            assert each.one("SHOW search_path") == '"$user", mine, "A, b"'
            assert each.one("SHOW TimeZone") == "Asia/Tokyo"
            assert stored(each, "archive_command") == "test 'it''s' != \\ %p"
        other.set("work_mem", "1MB")
        harness.wait_until(lambda: other.one("SHOW work_mem") == "9MB", "a change by hand is undone")
        set_parameter(cluster, "--forget", "work_mem")
        listed = json.loads(set_parameter(cluster, "--json"))["parameters"]
        assert [each["name"] for each in listed] == ["archive_command", "search_path", "timezone"]
        assert not any(each["not_set"] for each in listed)
        assert primary.one("SHOW work_mem") == "9MB"
        before = [(each.directory / "postgresql.auto.conf").read_text() for each in cluster.servers]
        most = int(primary.one("SHOW max_connections")) - 1
        for words, status, cause in (
                (["port=1"], 1, "belongs to one server"), (["synchronous_standby_names=*"], 1, "set by pgtorii"),
                (["no_such=1"], 1, "unrecognized"), (["work_mem"], 2, "PARAMETER=VALUE"), (["a;b=1"], 2, "expected"),
                (["enable_sort=off", "work_mem=much"], 1, "invalid value"), (["wal_segment_size=1"], 1, "cannot be"),
                (["session_preload_libraries=absent"], 1, "no session can start"),
                (["max_connections=0100"], 1, "decimal"), (["max_connections=0"], 1, "valid range"),
                (["max_connections=8"], 1, "may need"), (["--no-restart", "wal_level=Minimal"], 1, "replication"),
                ([f"superuser_reserved_connections={most}"], 1, "may need"),
                (["full_page_writes=off"], 1, "pg_rewind"),
                (["max_wal_senders=2"], 1, "at least 4"), (["shared_buffers=20MB"], 1, "--no-restart")):
            assert cause in set_parameter(cluster, *words, status=status), words
        assert [(each.directory / "postgresql.auto.conf").read_text() for each in cluster.servers] == before
        cluster.gate.reload(synchronize_parameters="off")
        assert "synchronize_parameters is off" in set_parameter(cluster, "work_mem=1MB", status=1)


def test_no_standby_gets_a_lower_limit_than_its_wal_needs():
    with prepared() as cluster:
        primary, absent, late = cluster.servers
        first = int(primary.one(f"SHOW {LIMIT}"))
        absent.stop()
        harness.wait_until(lambda: not cluster.up_and_primary(absent)[0], "the standby is down")
        assert "needs a restart of" in set_parameter(cluster, "--no-restart", f"{LIMIT}={first + 5}")
        assert [stored(each, LIMIT) for each in (primary, late)] == [str(first), str(first + 5)]
        assert f"{LIMIT} = '{first + 5}'" in cluster.rejoin(absent).text
        cluster.start_standby(absent, primary)
        assert absent.one(f"SHOW {LIMIT}") == str(first + 5)
        set_parameter(cluster, f"{LIMIT}={first - 5}")
        assert all(int(stored(each, LIMIT)) >= first for each in cluster.servers)
        late.run("SELECT pg_wal_replay_pause()")
        cluster.gate.stop()
        primary.stop()
        primary.configure(**{LIMIT: first - 5})
        primary.start()
        cluster.gate.start()
        harness.wait_until(lambda: stored(absent, LIMIT) == str(first - 5), "the limit is lowered")
        assert stored(late, LIMIT) == str(first)
        late.run("SELECT pg_wal_replay_resume()")
        harness.wait_until(lambda: stored(late, LIMIT) == str(first - 5), "it is lowered after the replay")
