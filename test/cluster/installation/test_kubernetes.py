"""The chart and the plain manifests on a real API server that enforces the Pod Security level `restricted`."""

import json
from pathlib import Path

import harness
from chart import CHART, OPTIONS, PACKAGING, PATRONI, error_of
from control_plane import ControlPlane

make_cluster = ControlPlane


def install_chart(cluster: ControlPlane, values: dict, *options: str, release: str = "pgtorii") -> str:
    return cluster.helm("upgrade", "--install", release, CHART, "--values=-", *options, given=values)


def wait_for_pods(cluster: ControlPlane, count: int, name: str = "pgtorii") -> list[str]:
    def pod_names_if_complete() -> list[str]:
        found = cluster.kubectl("get", "pods", f"--selector=app.kubernetes.io/name={name}", "--output=name").split()
        return found if len(found) == count else []
    return harness.wait_until(pod_names_if_complete, f"the controllers have created {count} pods")


def pod_of_template(cluster: ControlPlane, name: str, labels: dict | None = None) -> dict:
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels},
            "spec": cluster.get("deployment/pgtorii")["spec"]["template"]["spec"]}


def set_pod_status(cluster: ControlPlane, pod: str, address: str, is_ready: bool = True) -> None:
    status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}],
              "conditions": [{"type": "Ready", "status": str(is_ready)}]}
    cluster.kubectl("patch", pod, "--subresource=status", "--patch", json.dumps({"status": status}))


def wait_for_endpoints(cluster: ControlPlane, service: str, *addresses: str) -> None:
    def ready_addresses() -> set[str]:
        slices = cluster.get("endpointslices", f"--selector=kubernetes.io/service-name={service}")["items"]
        return {each["addresses"][0] for part in slices for each in part["endpoints"] or []
                if each["conditions"]["ready"]}
    harness.wait_until(lambda: ready_addresses() == set(addresses), f"{service} leads to {addresses}")


def test_the_chart_is_installed_upgraded_and_removed_for_both_cluster_types(cluster):
    for name, values in (("cloudnativepg", {}), ("patroni", PATRONI)):
        cluster.use_new_namespace(name)
        assert f"pgtorii.{name}.svc" in install_chart(cluster, values)
        wait_for_pods(cluster, 2)
        install_chart(cluster, values | {"maxLagBytes": 1})
        wait_for_pods(cluster, 3)  # a change of the ConfigMap alone starts a rolling update
        install_chart(cluster, values | OPTIONS)
        cluster.kubectl("create", "--filename=-", given=pod_of_template(cluster, "restricted"))
        pod = pod_of_template(cluster, "privileged")
        pod["spec"]["containers"][0]["securityContext"] |= {"privileged": True, "allowPrivilegeEscalation": True}
        assert 'violates PodSecurity "restricted' in error_of(cluster.kubectl, "create", "--filename=-", given=pod)
        cluster.helm("rollback", "pgtorii", "1")
        cluster.helm("uninstall", "pgtorii")


def test_the_services_and_the_budget_select_the_right_pods(cluster):
    cluster.use_new_namespace("selectors")
    cluster.kubectl("create", "--filename=-", given={"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node"}})
    install_chart(cluster, {})
    longest = "x" * 53
    install_chart(cluster, PATRONI, release=longest)
    others = {"pooler": {"cnpg.io/cluster": "pg", "cnpg.io/podRole": "pooler"},
              "other-1": {"cnpg.io/cluster": "other", "cnpg.io/podRole": "instance"},
              "spilo-pooler": {"application": "db-connection-pooler", "cluster-name": "pg"},
              "pg-1": {"cnpg.io/cluster": "pg", "cnpg.io/podRole": "instance"},
              "pg-0": {"application": "spilo", "cluster-name": "pg"}}
    for name, labels in others.items():
        cluster.kubectl("create", "--filename=-", given=pod_of_template(cluster, name, labels))
    pods = [*(f"pod/{name}" for name in others), *wait_for_pods(cluster, 2, longest), *wait_for_pods(cluster, 2)]
    for number, pod in enumerate(pods, 1):
        cluster.kubectl("create", "--filename=-", given={
            "apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod.removeprefix("pod/")},
            "target": {"name": "node"}})
        set_pod_status(cluster, pod, f"10.1.0.{number}")

    def wait_for_disruption_budget(count: int) -> None:
        harness.wait_until(lambda: cluster.get("pdb/pgtorii")["status"]["disruptionsAllowed"] == count,
                           f"{count} pods may be evicted")

    wait_for_endpoints(cluster, "pgtorii-servers", "10.1.0.4")
    wait_for_endpoints(cluster, f"{longest}-patroni", "10.1.0.5")
    wait_for_disruption_budget(1)
    set_pod_status(cluster, pods[-1], "10.1.0.9", is_ready=False)
    wait_for_disruption_budget(0)
    wait_for_endpoints(cluster, "pgtorii", "10.1.0.8")
    wait_for_endpoints(cluster, "pgtorii-peers", "10.1.0.8", "10.1.0.9")


def test_the_manifests_and_the_chart_replace_the_released_manifests(cluster):
    cluster.use_new_namespace("plain")
    cluster.kubectl("apply", "--filename", Path(__file__).parent / "earlier_files/pgtorii.yaml")
    service = cluster.get("service/pgtorii")["spec"]
    for file in ("pgtorii.yaml", "discovery/pgtorii.yaml"):
        cluster.kubectl("apply", "--filename", PACKAGING / "kubernetes" / file)
        pod = pod_of_template(cluster, "plain")
        assert "secretKeyRef" not in str(pod)
        cluster.kubectl("create", "--dry-run=server", "--filename=-", given=pod)
    install_chart(cluster, {"replicaCount": 3}, "--take-ownership", "--force-conflicts")
    assert cluster.get("service/pgtorii")["spec"] == service
    assert len(cluster.get("deployments")["items"]) == 1
