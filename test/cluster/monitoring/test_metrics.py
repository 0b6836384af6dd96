"""Debian's Prometheus scrapes pgtorii, and every query of the dashboard finds data there."""

import contextlib
import json
import re
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

import harness
import web
from gate import Gate
from web import READER, Web

DASHBOARD = Path(__file__).resolve().parents[3] / "packaging" / "grafana-dashboard.json"
ALERTS = DASHBOARD.with_name("prometheus-alerts.yml")


@contextlib.contextmanager
def prometheus_scraping(gate: Gate):
    """Starts a Prometheus that scrapes pgtorii every second, and yields a function that queries it."""
    directory, port = harness.make_directory(), harness.hold_port()
    (directory / "prometheus.yml").write_text(
        "global: {scrape_interval: 1s}\n"
        f"scrape_configs: [{{job_name: pgtorii, static_configs: [{{targets: ['127.0.0.1:{gate.rest_port}']}}]}}]\n")
    (directory / "prometheus.yml").chmod(0o644)
    process = harness.start_process(
        ["prometheus", f"--config.file={directory}/prometheus.yml", f"--storage.tsdb.path={directory}/data",
         f"--web.listen-address=127.0.0.1:{port}"], directory / "prometheus.log", as_owner=False)

    def run_query(query: str) -> list:
        text = urllib.parse.urlencode({"query": query})
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?{text}", timeout=10) as answer:
            return json.load(answer)["data"]["result"]

    try:
        yield run_query
    finally:
        harness.kill_tree(process)


def test_each_query_of_the_dashboard_gets_data():
    panels = json.loads(DASHBOARD.read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    assert len(queries) > 15
    with harness.Cluster(1) as cluster, Gate(cluster, pool_mode="transaction") as gate, gate.session() as conn:
        with prometheus_scraping(gate) as run_query:
            def has_data(query: str) -> bool:
                conn.one("SELECT 1")
                for name, value in (("$instance", ".*"), ("$__rate_interval", "10s")):
                    query = query.replace(name, value)
                try:
                    return bool(run_query(query))
                except OSError:
                    return False  # Prometheus is still starting
            for query in queries:
                harness.wait_until(lambda query=query: has_data(query), f"data for {query}")


def test_prometheus_finds_nothing_wrong_with_the_names():
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS) as gate, gate.session() as conn:
        conn.one("SELECT 1")
        text = Web(gate).get("/metrics").text
        result = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True)
        assert result.returncode == 0 and not result.stdout + result.stderr, result.stdout + result.stderr


def test_the_pgpool2_format_has_the_metric_names_of_pgpool2_exporter():
    wanted = {"pgpool2_up", "pgpool2_pool_nodes_status", "pgpool2_pool_nodes_replication_delay",
              "pgpool2_pool_backend_stats_select_cnt", "pgpool2_pool_health_check_stats_average_duration",
              "pgpool2_frontend_total", "pgpool2_frontend_used", "pgpool2_frontend_used_ratio", "pgpool2_backend_total",
              "pgpool2_backend_by_process_used", "pgpool2_pool_cache_cache_hit_ratio"}
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS) as gate, gate.session() as conn:
        conn.one("SELECT 1")
        text = Web(gate, READER).get("/metrics?format=pgpool2").text
        assert wanted <= set(re.findall(r"^(\w+)", text, re.MULTILINE))
        assert 'pgpool2_frontend_used{username="postgres",database="postgres"} 1\n' in text
        assert re.search(r'pool_nodes_status\{hostname="127.0.0.1",port="\d+",role="primary"\} 1\n', text)


def test_metrics_count_queries_transactions_and_clients():
    def metric_value(text: str, name: str) -> float:
        return float(re.search(rf"^{re.escape(name)} (\S+)$", text, re.MULTILINE)[1])

    with harness.Cluster(1) as cluster, Gate(cluster) as gate, gate.session() as conn, gate.session() as other:
        rest = Web(gate)
        before = rest.get("/metrics").text
        for _ in range(5):
            conn.one("SELECT 1")
        conn.run("BEGIN")
        conn.run("CREATE TABLE t (i int)")
        # A client receives its result shortly before the query is counted.
        queries = 'pgtorii_queries_total{database="postgres"}'
        harness.wait_until(lambda: metric_value(rest.get("/metrics").text, queries)
                           - metric_value(before, queries) >= 7, "all queries are counted")
        after = rest.get("/metrics").text
        for name, increase in ((queries, 7),
                               ('pgtorii_transactions_total{database="postgres"}', 5),
                               ('pgtorii_server_statements_total{server="0",kind="ddl"}', 1)):
            assert metric_value(after, name) - metric_value(before, name) == increase, name
        assert metric_value(after, 'pgtorii_clients{state="idle_in_transaction"}') == 1
        assert metric_value(after, 'pgtorii_clients{state="idle"}') == 1
        assert metric_value(after, 'pgtorii_server_query_seconds_count{server="0",route="primary"}') >= 2
        conn.run("ROLLBACK")
        other.run("SELECT 1")


def test_series_exist_before_their_first_event():
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS, delay_threshold_by_time=1000) as gate:
        rest = Web(gate, READER)
        assert 'pgtorii_failovers_total{kind="failover",result="done"} 0\n' in rest.get("/metrics").text
        cluster.standbys[0].pause_replay()

        def replication_delay() -> float:
            cluster.primary.run("CREATE TABLE IF NOT EXISTS lagged (); INSERT INTO lagged DEFAULT VALUES")
            found = re.search(r'^pgpool2_pool_nodes_replication_delay{.*role="standby"} (.*)$',
                              rest.get("/metrics?format=pgpool2").text, re.MULTILINE)
            assert found, "a standby that is behind has no delay"
            return float(found[1])
        harness.wait_until(replication_delay, "the standby is behind")
        text = rest.get("/metrics?format=pgpool2").text
        assert int(re.search(r"^pgpool2_scrapes_total (.*)$", text, re.MULTILINE)[1]) > 1
        assert "\npgpool2_last_scrape_error 0\n" in text and "\npgpool2_last_scrape_duration_seconds " in text


def test_the_alert_rules_fire_when_they_should():
    cases = Path(harness.__file__).with_name("prometheus-alerts-test.yml")
    done = subprocess.run(["promtool", "test", "rules", cases], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    rules = ALERTS.read_text()
    assert set(re.findall(r"alert: (\w+)", rules)) == set(re.findall(r"alertname: (\w+)", cases.read_text()))


def test_the_alert_rules_use_metrics_that_exist():
    # The quorum metric needs a watchdog, so test_watchdog.py checks it.
    wanted = set(re.findall(r"\bpgtorii_\w+", ALERTS.read_text())) - {"pgtorii_watchdog_quorum"}
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS) as gate, gate.session():
        text = Web(gate).get("/metrics").text
        gate.reload(delay_threshold_by_time="1s")
        Web(gate).post("/api/failover/pause")  # pgtorii_problem exists only while there is a problem
        text += Web(gate).get("/metrics").text
    assert wanted <= set(re.findall(r"^pgtorii_\w+", text, re.MULTILINE))
