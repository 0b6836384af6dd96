"""Kubernetes' API server and controllers from conda-forge, with Debian's etcd, on the loopback interface of a network
namespace. There are no nodes, so pods stay pending."""

import contextlib
import json
import secrets

import chart
import conda_forge
import harness
from certificates import Authority
from hosts import Host

VERSION = "1.34.3"


class ControlPlane:
    def __init__(self):
        self._programs = conda_forge.install(f"kubernetes-{VERSION}", f"kubernetes-server={VERSION}",
                                             f"kubernetes-client={VERSION}") / "bin"
        chart.environment()  # fetches Helm while the network is reachable
        self._host = Host()
        self._processes = []
        self._namespace = "default"
        home = harness.make_directory(in_memory=True)
        self._log = harness.LogFile(home / "log")
        self._kubeconfig_option = f"--kubeconfig={home}/kubeconfig"
        authority, token = Authority(), secrets.token_hex()
        issued = authority.issue("kubernetes", "IP:127.0.0.1")
        (home / "tokens").write_text(f"{token},admin,1,system:masters\n")
        (home / "kubeconfig").write_text(json.dumps({
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443",
                                                      "certificate-authority": str(authority.root)}}],
            "users": [{"name": "admin", "user": {"token": token}}], "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))
        self._start("etcd", f"--data-dir={home}/etcd")
        self._start(self._programs / "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379",
                    "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                    f"--tls-cert-file={issued.certificate}", f"--tls-private-key-file={issued.key}",
                    f"--service-account-key-file={issued.certificate}", "--service-account-issuer=https://127.0.0.1",
                    f"--service-account-signing-key-file={issued.key}", f"--token-auth-file={home}/tokens",
                    "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged")
        try:
            self._log.wait_for("Serving securely", alive=self._processes[-1])
            self._wait_for("--raw=/readyz")
        except AssertionError:
            print(self._log.since())
            raise
        self._start(self._programs / "kube-controller-manager", self._kubeconfig_option, "--leader-elect=false",
                    "--secure-port=0", "--controllers=deployment,replicaset,serviceaccount,endpointslice,disruption")

    def close(self) -> None:
        for process in reversed(self._processes):
            harness.kill_tree(process)
        self._host.close()

    def use_new_namespace(self, name: str) -> None:
        """Creates and selects a Kubernetes namespace that enforces the Pod Security level `restricted`."""
        self._namespace = name
        self.kubectl("create", "namespace", name)
        self.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
        self._wait_for("serviceaccount/default")

    def helm(self, *arguments, given: dict | None = None) -> str:
        return self._call("helm", *arguments, given=given)

    def kubectl(self, *arguments, given: dict | None = None) -> str:
        return self._call(self._programs / "kubectl", *arguments, "--warnings-as-errors", given=given)

    def get(self, *what: str) -> dict:
        return json.loads(self.kubectl("get", *what, "--output=json"))

    def _call(self, *command, given: dict | None) -> str:
        with self._host.entered():
            return chart.call(*command, self._kubeconfig_option, f"--namespace={self._namespace}", given=given)

    def _start(self, *command) -> None:
        with self._host.entered():
            self._processes.append(harness.start_process(list(command), self._log.path, as_owner=False))

    def _wait_for(self, what: str) -> None:
        def exists():
            with contextlib.suppress(chart.CommandFailed):
                return self.kubectl("get", what)
        harness.wait_until(exists, f"the API server has {what}", alive=self._processes[-1])
