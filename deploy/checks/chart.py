"""Renders the Helm chart, and checks it against Kubernetes' schemas and against placement."""

import json
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import yaml

DEPLOY = Path(__file__).resolve().parent.parent
KUBERNETES_VERSIONS = ("1.25", "1.37")
TWO_REGIONS = {
    "regions": [
        {"name": "eu-west", "nodes": 2, "routers": 1, "location": "EU-DE"},
        {
            "name": "eu-north",
            "nodes": 1,
            "routers": 0,
            "location": "NO",
            "nodeSelector": {"a": "b"},
        },
    ],
    "identity": {"storageClass": "encrypted"},
    "node": {
        "filesSecret": "vault",
        "shareMachines": True,
        "backup": {"place": "s3://a/b", "credentialsSecret": "bucket"},
    },
    "router": {"filesSecret": "console", "service": {"type": "LoadBalancer"}},
    "networkPolicy": {"monitoring": [], "operators": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]},
    "monitoring": {"serviceMonitor": True, "rules": (DEPLOY / "monitoring/alerts.yml").read_text()},
}
BAD_VALUES: list[dict[str, Any]] = [
    {"domain": "EU"},
    {"node": {"backup": {"place": "/a/folder"}}},
    {"regions": []},
    {"regions": [{"name": "eu-west", "nodes": 0, "routers": 1, "location": "EU-DE"}]},
    {"replicas": 3},
]
Resource = dict[str, Any]


def run_helm(values: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    command = ["helm", "template", "test", str(DEPLOY / "helm"), "--values", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)


def render(values: dict[str, Any]) -> list[Resource]:
    result = run_helm(values)
    assert result.returncode == 0, result.stderr
    return [resource for resource in yaml.safe_load_all(result.stdout) if resource]


def check_schemas(resources: list[Resource]) -> None:
    # The Prometheus Operator's kinds are not among Kubernetes' schemas.
    built_in = [each for each in resources if "coreos" not in each["apiVersion"]]
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        yaml.safe_dump_all(built_in, file)
        file.flush()
        for version in KUBERNETES_VERSIONS:
            command = ["kubernetes-validate", "--strict", "-k", version, file.name]
            report = subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout
            # The exit status is 0 for a kind without a schema, too.
            assert report.count(" passed for ") == len(built_in), report


def find_reachable_ports(
    resources: list[Resource], direction: str, role: str, domain: str
) -> set[int]:
    """Returns the ports on which the policy of the nodes admits pods of a role and a domain."""
    policy = next(
        each["spec"]
        for each in resources
        if each["kind"] == "NetworkPolicy" and each["metadata"]["name"] == "bailiwick-eu-node"
    )
    labels = {
        "app.kubernetes.io/name": "bailiwick",
        "app.kubernetes.io/component": role,
        "bailiwick/domain": domain,
    }
    ports = set()
    for rule in policy[direction]:
        peers = rule.get("from") or rule.get("to")
        selectors = [each["podSelector"] for each in peers or [] if "podSelector" in each]
        if not peers or any(each["matchLabels"].items() <= labels.items() for each in selectors):
            ports |= {port["port"] for port in rule["ports"]}
    return ports


def check_placement(resources: list[Resource]) -> None:
    for direction, role, domain, expected in (
        ("ingress", "node", "eu", {7000, 7100}),
        ("ingress", "node", "us", {7000}),
        ("ingress", "router", "us", {7100}),
        ("ingress", "shop", "eu", set()),
        ("egress", "node", "eu", {53, 443, 7000, 7100}),
        ("egress", "node", "us", {53, 443, 7000}),
    ):
        ports = find_reachable_ports(resources, direction, role, domain)
        assert ports == expected, f"{direction} of a {role} of {domain}: {ports}, not {expected}"


def render_pod(values: dict[str, Any], name: str) -> Resource:
    sets = {
        each["metadata"]["name"]: each for each in render(values) if "apps/" in each["apiVersion"]
    }
    pod: Resource = sets[name]["spec"]["template"]["spec"]
    return pod


def check_pods() -> None:
    delay = {"name": "BAILIWICK_ROUTER_LIMITS__STOP_DELAY_MS", "value": "5000"}
    for tag, knows_delay in (("", True), ("0.1.0", False)):
        values = {"image": {"tag": tag}, "router": {"env": {"RUST_LOG": "info"}}}
        [router] = render_pod(values, "eu-west-router")["containers"]
        assert (delay in router["env"]) == knows_delay, f"the tag {tag!r} gets {router['env']}"
        admin = {"name": "BAILIWICK_ROUTER_ADMIN_LISTEN", "value": "0.0.0.0:9080"}
        assert admin in router["env"], "probes don't reach the loopback address"
    for name, secret in (("eu-west", "vault"), ("eu-west-router", "console")):
        pod = render_pod(TWO_REGIONS, name)
        volume = {"name": "files", "secret": {"secretName": secret, "defaultMode": 0o440}}
        assert volume in pod["volumes"], f"{name} lacks {volume}"
        assert "files" in [mount["name"] for mount in pod["containers"][0]["volumeMounts"]]
        assert "affinity" not in pod, f"the pods of {name} must be able to share machines"


def main() -> None:
    check_pods()
    for values in ({}, TWO_REGIONS):
        resources = render(values)
        check_schemas(resources)
        check_placement(resources)
    for values in BAD_VALUES:
        assert "schema" in run_helm(values).stderr, f"values.schema.json must refuse {values}"
    print(f"the chart fits placement and Kubernetes {' and '.join(KUBERNETES_VERSIONS)}")


if __name__ == "__main__":
    main()
