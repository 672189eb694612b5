"""What the tests of the Helm chart share: a release on the API server, and the choice of stages."""

import base64
import json
import os
import shutil
import subprocess
import time
import urllib.request

from pod_runner import ControlPlane, PodRunner
from podman_lab import IMAGE, WORK, Network, Writer, run, wait_until

CHART = "deploy/chart"
NAMESPACE = "shop"
PATH = f"/api/v1/namespaces/{NAMESPACE}"

network = Network()
api = ControlPlane()


def run_stages(*stages):
    """All of them, or those that the variable STAGES names."""
    names = [stage.__name__ for stage in stages]
    wanted = os.environ.get("STAGES", "").split() or names
    assert set(wanted) <= set(names), f"the stages are {names}"
    began = time.monotonic()
    for stage in stages:
        if stage.__name__ in wanted:
            print(f"# {stage.__name__}, after {time.monotonic() - began:.0f} s")
            stage()


def create_namespace(name):
    api.call("/api/v1/namespaces", {"metadata": {"name": name, "labels": {
        "pod-security.kubernetes.io/enforce": "restricted"}}})
    wait_until("the controllers",
               lambda: api.status_of(f"/api/v1/namespaces/{name}/configmaps/kube-root-ca.crt") == 200)


def helm(*command, values, namespace=NAMESPACE):
    (WORK / "values.json").write_text(json.dumps(values))
    return run("helm", *command, f"--namespace={namespace}", f"--values={WORK}/values.json")


def refusal_of_helm(*command):
    result = subprocess.run(["helm", *command], capture_output=True, text=True)
    return result.stderr if result.returncode else ""


def application_with(chart, name):
    """A chart as "helm create" makes it, with ours as its dependency."""
    directory = WORK / name
    shutil.rmtree(directory, ignore_errors=True)
    run("helm", "create", directory)
    shutil.copytree(chart, directory / "charts" / "pg-quorum")
    return directory


def secret(name):
    return {key: base64.b64decode(value).decode()
            for key, value in api.call(f"{PATH}/secrets/{name}")["data"].items()}


def metrics(pod):
    """By name, without the labels."""
    with urllib.request.urlopen(f"http://{pod.address}:9187/metrics") as response:
        lines = response.read().decode().splitlines()
    return {line.split()[0].partition("{")[0]: line.split()[-1] for line in lines if not line.startswith("#")}


class Release:
    """The release "db", under a client of the writer's Service."""

    def __init__(self):
        # The image has no account with this uid.
        self.values = {"image": IMAGE, "runAsUser": 1000650000, "fsGroup": 1000660000,
                       "settings": {"shared_buffers": "32MB"},
                       "initScripts": {"10-table.sql": "CREATE TABLE written (n int PRIMARY KEY)"}}
        self.runner = PodRunner(api, network, NAMESPACE)
        self.login = self.writer = None

    def install(self, when, chart=CHART):
        helm("install", "db", chart, values=self.values)
        if not self.writer:
            self.login = {"dbname": "app", "user": "postgres", "password": secret("db")["postgres-password"],
                          "sslmode": "require"}
            self.writer = Writer(self.login, lambda: self.runner.endpoints.get("db-writer"))
        self.settle(when)

    def upgrade(self, when, *options):
        self.runner.fewest_ready = len(self.runner.pods)
        helm("upgrade", "db", CHART, *options, values=self.values)
        self.settle(when)

    def _is_rolled_out(self):
        state = api.call(f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/db")
        status, replicas = state["status"], state["spec"]["replicas"]
        return (status.get("observedGeneration") == state["metadata"]["generation"]
                and status.get("updatedReplicas") == status["availableReplicas"] == replicas
                and len(self.runner.endpoints.get("db-readers", [])) == replicas
                and all(pod.is_ready for pod in self.runner.pods.values()))

    def settle(self, when):
        wait_until(f"the pods {when}", self._is_rolled_out, seconds=600)
        self.writer.check(when, self.runner.endpoints["db-readers"])

    def writing_pod(self):
        def find():
            addresses = self.runner.endpoints.get("db-writer")
            return next((pod for pod in self.runner.pods.values() if [pod.address] == addresses), None)

        return wait_until("one endpoint of the writer", find)

    def wait_for_successor(self, pod):
        wait_until(f"the successor of {pod.name}", lambda: self.runner.pods[pod.name] is not pod)

    def replace(self, pod):
        api.call(f"{PATH}/pods/{pod.name}", method="DELETE")
        self.wait_for_successor(pod)
