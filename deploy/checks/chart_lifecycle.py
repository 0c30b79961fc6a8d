"""Installs, upgrades and grows a Helm release on a real control plane. No kubelet runs a pod.

Takes the commit of the released chart. Needs a network namespace, since it uses the default ports.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import Any

from chart import DEPLOY, Resource
from region import Process, wait_until

WEST = {"name": "eu-west", "nodes": 3, "routers": 4, "location": "EU-DE"}
NORTH = {"name": "eu-north", "nodes": 1, "routers": 0, "location": "NO"}
# Without the user's variables, no command can find another cluster.
ENV = {"PATH": os.environ["PATH"], "KUBECONFIG": "kubeconfig"}
SETUP = """
openssl genrsa -out accounts.key 2048
echo secret,admin,admin,system:masters >tokens.csv
kubectl config set clusters.test.server https://127.0.0.1:6443
kubectl config set clusters.test.certificate-authority certificates/apiserver.crt
kubectl config set-credentials admin --token=secret
kubectl config set-context test --cluster=test --user=admin --namespace=shop
kubectl config use-context test
"""
API_SERVER = """kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates
    --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none
    --token-auth-file=tokens.csv --service-account-issuer=test
    --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
    --disable-admission-plugins=ServiceAccount,TaintNodesByCondition"""
CLIENT_OPTIONS = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
CONTROLLERS = "--controllers=statefulset,garbagecollector,persistentvolume-binder"


def run(script: str, text: str = "") -> str:
    command = ["sh", "-ec", script]
    result = subprocess.run(
        command, env=ENV, input=text, capture_output=True, text=True, timeout=60
    )
    assert result.returncode == 0, f"{script}\n{result.stderr}"
    return result.stdout


@contextmanager
def run_server(command: str) -> Iterator[Process]:
    """Runs a program of the control plane. Prints its log if it ended by itself."""
    with tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen(command.split(), env=ENV, stdout=log, stderr=log)
        try:
            yield process
        finally:
            if process.poll() is not None:
                log.seek(0)
                print(log.read()[-4000:])
            process.kill()
            process.wait()


def list_resources(kind: str) -> dict[str, Resource]:
    items = json.loads(run(f"kubectl get {kind} --output json"))["items"]
    return {item["metadata"]["name"]: item for item in items}


def write_values(regions: list[dict[str, Any]], size: str = "20Gi") -> None:
    values = {"regions": regions, "node": {"data": {"size": size}}}
    Path("eu.yaml").write_text(json.dumps(values))


def check_upgrade(regions: list[dict[str, Any]], ready: int, strategy: str, flag: str = "") -> None:
    """Upgrades while `ready` of 3 nodes are ready. No controller may run: it would count them."""
    status = json.dumps({"status": {"replicas": 3, "readyReplicas": ready}})
    run(f"kubectl patch statefulset eu-west --subresource status --patch '{status}'")
    write_values(regions)
    run(f"helm upgrade eu deploy/helm --values eu.yaml {flag}")
    found = list_resources("statefulsets")["eu-west"]["spec"]["updateStrategy"]["type"]
    assert found == strategy, f"{len(regions)} regions with {ready} ready nodes get {found}"


def check_upgrades() -> None:
    """Leaves a release with two regions."""
    # The first upgrade of the released chart also adds a region.
    run("helm install eu released --create-namespace")
    check_upgrade([WEST, NORTH], 3, "OnDelete", "--server-side=false")
    # Helm 3 applies on the client's side.
    for install in ("released --server-side=false", "released", "deploy/helm"):
        run(f"helm uninstall eu; helm install eu {install}")
        check_upgrade([WEST], 3, "RollingUpdate")
        check_upgrade([WEST, NORTH], 3, "OnDelete")
    check_upgrade([WEST], 2, "OnDelete")
    check_upgrade([WEST], 3, "RollingUpdate")
    check_upgrade([WEST, NORTH], 3, "OnDelete")


def create_hardware() -> None:
    """Creates three workers, a tainted machine, and a volume for each of the 12 claims."""

    def describe(kind: str, name: str, **fields: object) -> Resource:
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
        return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}

    room = {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": "99"}}
    items = [describe("Node", name, status=room) for name in ("a", "b", "c", "tainted")]
    disk = {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"]}
    disk |= {"storageClassName": "disk", "csi": {"driver": "disk", "volumeHandle": "disk"}}
    items += [describe("PersistentVolume", f"disk-{number}", spec=disk) for number in range(12)]
    items.append(
        describe("StorageClass", "disk", provisioner="disk", allowVolumeExpansion=True)
        | {"apiVersion": "storage.k8s.io/v1"}
    )
    run("kubectl create --filename -", "\n".join(map(json.dumps, items)))
    run("kubectl taint node tainted control-plane:NoSchedule")
    run("kubectl annotate storageclass disk storageclass.kubernetes.io/is-default-class=true")


def are_pods_placed() -> bool:
    """Returns true if three nodes have a machine each, the fourth waits, and no router does."""
    machines, waiting = [], []
    pods = list_resources("pods")
    for name, pod in pods.items():
        if "nodeName" not in pod["spec"]:
            waiting.append("anti-affinity" in json.dumps(pod["status"]))
        elif "router" not in name:
            machines.append(pod["spec"]["nodeName"])
    assert len(set(machines)) == len(machines), f"two nodes share a machine: {machines}"
    return len(pods) == 8 and len(machines) == 3 and waiting == [True]


def check_disk_growth(controllers: Process) -> None:
    def identify_owned_pods() -> set[str]:
        pods = [pod["metadata"] for pod in list_resources("pods").values()]
        return {p["uid"] for p in pods if "ownerReferences" in p and "deletionTimestamp" not in p}

    pods = identify_owned_pods()
    manual = (DEPLOY.parent / "docs/guides/deploy.md").read_text()
    [steps] = re.findall(r"### Grow a disk\n.*?```sh\n(.*?)```", manual, re.DOTALL)
    write_values([WEST, NORTH], "50Gi")
    run(steps)
    wait_until(controllers, "the same pods have owners", lambda: identify_owned_pods() == pods)
    claims = list(list_resources("pvc").values())
    for each in list_resources("statefulsets").values():
        claims += each["spec"]["volumeClaimTemplates"]
    for claim in claims:
        name, size = claim["metadata"]["name"], claim["spec"]["resources"]["requests"]["storage"]
        assert size == ("50Gi" if name.startswith("data") else "1Gi"), f"{name} asks for {size}"


def main(released: str) -> None:
    archive = ["git", "archive", "--prefix=released/", f"{released}:deploy/helm"]
    chart = subprocess.check_output(archive, cwd=DEPLOY.parent)
    with tempfile.TemporaryDirectory() as scratch, chdir(scratch):
        ENV["HOME"] = scratch
        subprocess.run(["tar", "-x"], input=chart, check=True)
        Path("deploy").symlink_to(DEPLOY)
        run(SETUP)
        with run_server("etcd"), run_server(API_SERVER) as server:
            probe = "kubectl get --raw /readyz || true"
            wait_until(server, "the API server is ready", lambda: run(probe) == "ok")
            check_upgrades()
            create_hardware()
            with (
                run_server(
                    f"kube-controller-manager {CLIENT_OPTIONS} {CONTROLLERS}"
                ) as controllers,
                run_server(f"kube-scheduler {CLIENT_OPTIONS}") as scheduler,
            ):
                wait_until(scheduler, "all pods but the fourth node are placed", are_pods_placed)
                check_disk_growth(controllers)
    print("on Kubernetes the chart upgrades, gains a region, keeps nodes apart and grows disks")


if __name__ == "__main__":
    main(sys.argv[1])
