"""The Helm chart, with Helm from conda-forge."""

import functools
import json
import os
import subprocess
from pathlib import Path

import yaml

import conda_forge
import harness

HELM_VERSION = "4.2.0"
PACKAGING = Path(__file__).parents[2] / "packaging"
CHART = PACKAGING / "helm/pgtorii"
PATRONI = {"cluster": {"type": "patroni", "tls": {"caSecret": "pg-ca"}}}
CUSTOM_RESOURCES = {"serviceMonitor": {"enabled": True}, "prometheusRule": {"enabled": True},
                    "tls": {"certManager": {"issuerRef": {"name": "internal"}, "dnsNames": ["*.example.com"]}}}
OPTIONS = {
    "auth": {"filesSecret": "files"}, "tls": {"existingSecret": "tls"}, "queryCache": {"enabled": True},
    "proxyProtocolNetworks": ["10.1.0.0/16"], "serverPassword": {"command": "cat /tokens/app", "users": ["app"]},
    "service": {"type": "LoadBalancer", "annotations": {"a": "1"}, "loadBalancerSourceRanges": ["10.0.0.0/8"]},
    "serviceAccount": {"create": True, "annotations": {"a": "1"}}, "dashboard": {"enabled": True},
    "podDisruptionBudget": {"maxUnavailable": "50%"}, "podLabels": {"a": "1"}, "podAnnotations": {"a": "1"},
    "nodeSelector": {"a": "1"}, "tolerations": [{"operator": "Exists"}], "imagePullSecrets": [{"name": "registry"}],
    "extraEnv": [{"name": "A", "value": "1"}], "extraVolumes": [{"name": "tokens", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "tokens", "mountPath": "/tokens"}]}


@functools.cache
def environment() -> dict[str, str]:
    """Returns an environment with Helm in PATH, and without the user's Kubernetes configuration."""
    programs = conda_forge.install(f"helm-{HELM_VERSION}", f"kubernetes-helm={HELM_VERSION}") / "bin"
    return {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(harness.make_directory())}


class CommandFailed(Exception):
    """A program has failed, with this error output."""


def call(*command, given: dict | None = None) -> str:
    done = subprocess.run(command, input=json.dumps(given or {}), env=environment(), capture_output=True, text=True)
    if done.returncode:
        raise CommandFailed(done.stdout + done.stderr)
    return done.stdout


def error_of(function, *arguments, **named) -> str:
    try:
        function(*arguments, **named)
    except CommandFailed as error:
        return str(error)
    raise AssertionError(f"accepted: {arguments} {named}")


def objects_in(text: str) -> dict[str, dict]:
    """Parses YAML manifests into a dict whose keys are KIND/NAME."""
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(text) if each}


def render(values: dict, chart: Path = CHART) -> dict[str, dict]:
    """The objects of the release pgtorii in the namespace shop."""
    return objects_in(call("helm", "template", "pgtorii", chart, "--namespace=shop", "--values=-", given=values))
