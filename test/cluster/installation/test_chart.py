"""The manifests that Helm renders from the chart. test_kubernetes and test_pods install and run them."""

import json
import re

import yaml

import harness
from chart import CHART, CUSTOM_RESOURCES, OPTIONS, PACKAGING, PATRONI, call, error_of, render
from image import BUILD_SCRIPT


def test_lint_passes():
    for values in ({}, PATRONI, OPTIONS, CUSTOM_RESOURCES):
        call("helm", "lint", "--strict", CHART, "--values=-", given=values)
        render(values)  # helm lint ignores `fail`


def test_the_chart_has_the_version_of_the_program():
    version = re.search(r"project\(pgtorii\s+VERSION ([\d.]+)", (PACKAGING.parent / "CMakeLists.txt").read_text())[1]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version


def test_the_plain_manifests_are_current():
    fresh = harness.make_directory()
    call(PACKAGING / "helm/render", fresh)
    wanted, found = ({path.relative_to(root): path.read_text() for path in root.rglob("*.yaml")}
                     for root in (fresh, PACKAGING / "kubernetes"))
    assert found == wanted, "run packaging/helm/render"


def test_the_package_has_the_alert_rules_and_the_dashboard():
    directory = harness.make_directory()
    call("helm", "package", CHART, "--destination", directory)
    objects = render(OPTIONS | CUSTOM_RESOURCES, *directory.glob("*.tgz"))
    dashboard = objects["ConfigMap/pgtorii-dashboard"]["data"]["pgtorii.json"]
    assert dashboard.strip() == (PACKAGING / "grafana-dashboard.json").read_text().strip()
    (shipped,) = yaml.safe_load((PACKAGING / "prometheus-alerts.yml").read_text())["groups"]
    rules = objects["PrometheusRule/pgtorii"]["spec"]["groups"][0]["rules"]
    for rule, origin in zip(rules, shipped["rules"], strict=True):
        assert origin.pop("expr") in rule.pop("expr") and rule == {"for": "1m", **origin}


def test_a_release_alerts_for_its_own_pods_and_for_their_absence():
    directory = harness.make_directory()
    (directory / "rules").write_text(json.dumps(render(CUSTOM_RESOURCES)["PrometheusRule/pgtorii"]["spec"]))
    cases = []
    for namespace, up, alert in (("shop", 1, "PgtoriiPaused"), ("shop", 0, "PgtoriiDown"),
                                 ("other", 1, "PgtoriiNoPods"), ("other", 0, "PgtoriiNoPods")):
        labels = f'{{namespace="{namespace}", job="pgtorii", instance="a"}}'
        cases.append({
            "interval": "1m",
            "input_series": [{"series": name + labels, "values": f"{up}+0x10"} for name in ("up", "pgtorii_paused")],
            "promql_expr_test": [{"expr": 'sum by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "9m",
                                  "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1}]}]})
    (directory / "cases").write_text(json.dumps({"rule_files": ["rules"], "tests": cases}))
    call("promtool", "test", "rules", directory / "cases")


def test_a_load_balancer_does_not_expose_the_metrics():
    for values, job in (({}, "pgtorii"), (OPTIONS, "pgtorii-peers")):
        objects = render(values | CUSTOM_RESOURCES)
        assert [name for name, each in objects.items() if each["kind"] == "Service"
                for port in each["spec"]["ports"] if port["name"] == "http"] == [f"Service/{job}"]
        assert f'job="{job}"' in str(objects["PrometheusRule/pgtorii"])


def test_parameters_override_derived_ones_and_are_quoted():
    given = {"delay_threshold": 12345678901, "backend_weight0": 0.5, "prefer_lower_delay_standby": False,
             "secret_check_period": 0, "peer_hosts": "", "syslog_ident": "it's # {{ a }}\n", "worker_threads": None}
    lines = render({"parameters": given, "causalReads": False})["ConfigMap/pgtorii"]["data"]["pgpool.conf"].splitlines()
    assert {"delay_threshold = 12345678901", "backend_weight0 = 0.5", "prefer_lower_delay_standby = off",
            "secret_check_period = 0", "peer_hosts = ''", "syslog_ident = 'it''s # {{ a }}'",
            "causal_reads = off"} <= set(lines)
    assert len({line.split()[0] for line in lines} - {"worker_threads"}) == len(lines)


def test_invalid_values_are_reported():
    for values, words in (
            ({"replicas": 3}, "replicas"),
            ({"cluster": {"type": "stolon"}}, "cloudnativepg"),
            ({"cluster": {"type": "patroni"}}, "set cluster.tls.caSecret"),
            ({"cluster": {"tls": {"mode": "require", "caSecret": "a"}}}, "requires cluster.tls.mode"),
            ({"tls": {"existingSecret": "a", **CUSTOM_RESOURCES["tls"]}}, "cannot both be set"),
            ({"auth": {"hba": {"enabled": False, "rules": ["host all all all reject"]}}}, "require auth.hba.enabled"),
            ({"prometheusRule": {"enabled": True}}, "requires serviceMonitor.enabled"),
            ({"auth": {"passwordKey": ""}}, "requires serverPassword.command"),
            ({"queryCache": {"enabled": True, "size": "2GB"}}, "(2GB) must be less than resources.limits.memory (1Gi)"),
            ({"parameters": {"memory_cache_enabled": "on", "memqcache_total_size": 2 ** 31}}, "must be less"),
            ({"parameters": {"port": 5432}}, "use service.port"),
            ({"serverPassword": {"command": "a\nb"}}, "server_password_command contains a line break")):
        assert words in error_of(render, values)
    for limits in (None, {"memory": "2.5Gi"}, {"memory": 3 * 10 ** 9}):
        render({"queryCache": {"enabled": True, "size": "2GB"}, "resources": {"limits": limits}})
    render({"auth": {"passwordKey": ""}, "serverPassword": {"command": "a"}})
    assert "causalReads and maxLagBytes have no effect" in call(
        "helm", "install", "a", CHART, "--dry-run=client", "--set=cluster.discovery=false")


def test_the_image_build_reports_invalid_arguments():
    for arguments, words in ((["--tag"], "requires a value"), (["pgtorii"], "unrecognized argument"),
                             (["--engine", "/nowhere"], "is not installed"),
                             (["--engine", "true", "--from", CHART], "neither a .deb nor a build directory")):
        assert words in error_of(call, BUILD_SCRIPT, *arguments)
