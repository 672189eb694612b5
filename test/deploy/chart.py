"""The Helm chart on a real API server, under a client of the writer's Service.  See test/run/check-chart."""

import base64
import json
import shutil
import time
import urllib.request

from pod_runner import ControlPlane, PodRunner
from podman_lab import IMAGE, WORK, Network, Writer, check, query, run, wait_until

NAMESPACE = "shop"
PATH = f"/api/v1/namespaces/{NAMESPACE}"

# The image has no account with this uid.
values = {"image": IMAGE, "runAsUser": 1000650000, "fsGroup": 1000660000,
          "settings": {"shared_buffers": "32MB"},
          "initScripts": {"10-table.sql": "CREATE TABLE written (n int PRIMARY KEY)"}}


def helm(*command):
    (WORK / "values.json").write_text(json.dumps(values))
    return run("helm", *command, "deploy/chart", f"--namespace={NAMESPACE}", f"--values={WORK}/values.json")


def secret(name):
    return {key: base64.b64decode(value).decode()
            for key, value in api.call(f"{PATH}/secrets/{name}")["data"].items()}


def is_rolled_out():
    state = api.call(f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/db")
    status, replicas = state["status"], state["spec"]["replicas"]
    return (status.get("observedGeneration") == state["metadata"]["generation"]
            and status.get("updatedReplicas") == status["availableReplicas"] == replicas
            and len(runner.endpoints.get("db-readers", [])) == replicas
            and all(pod.is_ready for pod in runner.pods.values()))


def settle(when):
    wait_until(f"the pods {when}", is_rolled_out, seconds=600)
    writer.check(when, runner.endpoints["db-readers"])


def writing_pod():
    wait_until("one endpoint of the writer", lambda: len(runner.endpoints.get("db-writer", [])) == 1)
    return next(pod for pod in runner.pods.values() if [pod.address] == runner.endpoints["db-writer"])


def evict(name):
    return api.status_of(f"{PATH}/pods/{name}/eviction",
                         {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})


network = Network()
api = ControlPlane()
api.call("/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": {
    "pod-security.kubernetes.io/enforce": "restricted"}}})
wait_until("the controllers", lambda: api.status_of(f"{PATH}/configmaps/kube-root-ca.crt") == 200)

# ---- the manifests ----

helm("lint", "--strict")
for options in ([], ["--set=tls.enabled=false,metrics.enabled=false,existingSecret=own,topologyKey=",
                     "--set=runAsUser=null,fsGroup=null,storage.className=fast,replicas=5"]):
    run("kubectl", "apply", f"--namespace={NAMESPACE}", "--dry-run=server", "--validate=strict", "--filename=-",
        stdin=helm("template", *options, "db"))
    print(f"ok - the API server accepts the manifests with {options or 'the defaults'}")

# ---- installation ----

runner = PodRunner(api, network, NAMESPACE)
helm("install", "db")
secrets = secret("db"), secret("db-tls")
login = {"dbname": "app", "user": "postgres", "password": secrets[0]["postgres-password"], "sslmode": "require"}
writer = Writer(login, lambda: runner.endpoints.get("db-writer"))
settle("after the installation under the restricted policy")
pod = writing_pod()
check("the links verify certificates", query(login, pod.address, "SELECT count(*) FROM quorum.nodes"
                                             " WHERE is_voter AND conninfo LIKE '%verify-full%'"), [3])
(WORK / "ca.crt").write_text(secrets[1]["ca.crt"])
check("a client can verify the name of the Service", query(
    {**login, "hostaddr": pod.address, "sslmode": "verify-full", "sslrootcert": WORK / "ca.crt"},
    f"db-writer.{NAMESPACE}", "SELECT quorum.is_writer()"), [True])
with urllib.request.urlopen(f"http://{pod.address}:9187/metrics") as response:
    metrics = response.read().decode().splitlines()
check("the exporter has the cluster's metrics", [
    line.split()[-1] for line in metrics
    if line.startswith(("pg_quorum_status_is_leader", "pg_exporter_last_scrape_error"))], ["0", "1"])
check("the token is good for the chart's pods alone", [
    api.status_of(f"{PATH}/{path}", token=pod.token) for path in ("pods/db-0", "pods/other", "pods", "secrets/db")],
    [200, 403, 403, 403])
check("the server has no token",
      pod.containers["postgres"].execute("ls", "/var/run/secrets/kubernetes.io").returncode, 2)

# ---- a rolling update ----

runner.fewest_ready = 3
values["settings"]["work_mem"] = "7MB"
helm("upgrade", "db")
settle("after a rolling update")
check("each node has the new setting", [query(login, address, "SHOW work_mem")
                                        for address in runner.endpoints["db-readers"]], [["7MB"]] * 3)
check("two pods were ready all the time", runner.fewest_ready, 2)
check("the secrets have stayed", (secret("db"), secret("db-tls")) == secrets)

# ---- the writer's machine dies ----

old = writing_pod()
old.cut_off()
began = time.monotonic()
wait_until("the Service to follow", lambda: (addresses := runner.endpoints.get("db-writer"))
           and old.address not in addresses, pause=0.05)
seconds = time.monotonic() - began
check(f"the writer's Service has followed the failover within 5 s, after {seconds:.1f}", seconds < 5)
check("to the new writer", query(login, writing_pod().address, "SELECT quorum.is_writer()"), [True])
api.call(f"{PATH}/pods/{old.name}", method="DELETE")
wait_until("its successor", lambda: runner.pods[old.name] is not old)
settle("after the failover")

# ---- the first pod is evicted, and loses its volume ----

old = runner.pods["db-0"]
old.cut_off()
old.containers.pop("postgres").kill()
shutil.rmtree(WORK / "volumes" / "data-db-0")
wait_until("the eviction", lambda: evict("db-0") == 200)
check("the budget refuses a second eviction", evict("db-1"), 429)
wait_until("its successor", lambda: runner.pods["db-0"] is not old)
settle("after the loss of the first volume")

# ---- a fourth node ----

values["replicas"] = 4
helm("upgrade", "db")
settle("after adding a node")
check("four voters", query(login, writing_pod().address, "SELECT count(*) FROM quorum.nodes WHERE is_voter"), [4])
