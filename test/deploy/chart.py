"""The Helm chart on a real API server, under a client of the writer's Service.  See test/run/check-chart."""

import json
import time

import psycopg2

from chart_lab import (CHART, NAMESPACE, PATH, Release, api, application_with, create_namespace, helm, metrics,
                       refusal_of_helm, run_stages, secret)
from podman_lab import WORK, check, query, run, wait_until

OWN_SECRETS = {"image": "x", "existingSecret": "own", "tls": {"existingSecret": "own-tls"}}
BACKUP = {"enabled": True, "existingSecret": "s3", "s3": {"bucket": "b", "endpoint": "s3.example", "region": "r"}}


def objects(values, chart=CHART, release="db"):
    """Of "helm template", as the API server would store them."""
    text = run("kubectl", "create", f"--namespace={NAMESPACE}", "--dry-run=server", "--validate=strict",
               "--filename=-", "--output=jsonpath={@}{'\\n'}", stdin=helm("template", release, chart, values=values))
    found = [json.loads(line) for line in text.splitlines()]
    by_name = {(each["kind"], each["metadata"]["name"]): each for each in found}
    assert len(by_name) == len(found), f"an object exists twice: {list(by_name)}"
    return by_name


def rendering():
    helm("lint", "--strict", CHART, values={"image": "x"})
    objects({**OWN_SECRETS, "tls": {"enabled": False}, "metrics": {"enabled": False}, "topologyKey": "",
             "runAsUser": None, "fsGroup": "26", "storage": {"className": "fast"}, "replicas": "5", "database": 2024,
             "settings": {"work_mem": 4096, "jit": False}, "global": {"any": "thing"}, "enabled": True})
    check("the API server accepts the manifests with the other values of release 1.3", True)
    own = "existingSecret=a,tls.existingSecret=b"
    for values, reason in (("existingSecret=a", "each rendering would have new secrets"),
                           ("tls.enabled=false", "each rendering would have new secrets"),
                           (f"{own},replica=5", "replica"),
                           (f"{own},restore.target=2026-12-24 10:00", "target"),
                           (f"{own},backup.enabled=true", "set backup.s3.bucket"),
                           (f"{own},settings.unix_socket_directories=/tmp", "must contain /var/run/postgresql")):
        check(f"helm template refuses {values}",
              reason in refusal_of_helm("template", "db", CHART, f"--set=image=x,{values}"))
    for schedule, reason in (("60 1 * * 0", "invalid minute"), ("0 1,24 * * 0", "invalid hour"),
                             ("0 1 0 * *", "invalid day"), ("0 1 * */0 *", "invalid month"),
                             ("0 1 * * 6-1", "invalid weekday"), ("0 1 * * 1,", "invalid weekday"),
                             ("0 1 30 2 *", "matches no date"), ("0 1 31 4-6/2 *", "matches no date"),
                             ("0 1 29 2 *", ""), ("0 1 30 2 1", ""), ("*/20 08,09 31 2/3 *", "")):
        (WORK / "schedule.json").write_text(json.dumps(
            {**OWN_SECRETS, "backup": {**BACKUP, "schedule": {"differential": schedule}}}))
        refusal = refusal_of_helm("template", "db", CHART, f"--values={WORK}/schedule.json")
        check(f"the schedule {schedule}: {reason or 'valid'}", reason in refusal if reason else not refusal)
    check("with access to the API, a new namespace is no obstacle", refusal_of_helm(
        "install", "db", CHART, "--set=image=x", "--namespace=new", "--create-namespace", "--dry-run=server"), "")

    # The pod of the application's own test breaks the restricted policy.
    application = application_with(CHART, "shop")
    run("rm", "-r", application / "templates" / "tests")
    found = objects({"pg-quorum": OWN_SECRETS}, application, "shop")
    check("as a dependency, the pods have an account of their own",
          [found["StatefulSet", "shop"]["spec"]["template"]["spec"]["serviceAccountName"],
           found["RoleBinding", "shop"]["subjects"][0]["name"]], ["shop-pg-quorum"] * 2)


def options():
    api.call("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": "podmonitors.monitoring.coreos.com"},
        "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
                 "names": {"kind": "PodMonitor", "plural": "podmonitors"},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
                     "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}})
    wait_until("the new kind", lambda: "podmonitors" in run("kubectl", "api-resources"))
    note, variable = {"note": "a: 'b' {{ c }}\n"}, {"name": "TZ", "value": "UTC"}
    mount = {"name": "extra", "mountPath": "/extra"}
    found = objects({
        **OWN_SECRETS, "fullnameOverride": "other", "annotations": note, "podAnnotations": note,
        "podLabels": {"team": "shop"}, "serviceAccount": {"annotations": note},
        "service": {"type": "LoadBalancer", "annotations": note}, "readerService": {"type": "NodePort"},
        "extraEnv": [variable], "extraVolumeMounts": [mount], "extraVolumes": [{"name": "extra", "emptyDir": {}}],
        "metrics": {"podMonitor": {"enabled": True, "labels": {"release": "prometheus"}}},
        "backup": {**BACKUP, "options": {"archive-async": True, "buffer-size": 1048576}},
        "restore": {"enabled": True, "target": "latest"}})
    pod, monitor = found["StatefulSet", "other"]["spec"]["template"], found["PodMonitor", "other"]
    annotated = [pod, found["StatefulSet", "other"], found["Service", "other-writer"], found["ServiceAccount", "other"]]
    check("annotations stay text", [each["metadata"]["annotations"]["note"] for each in annotated], [note["note"]] * 4)
    check("the Services have their types",
          [found["Service", f"other-{name}"]["spec"]["type"] for name in ("writer", "readers", "nodes")],
          ["LoadBalancer", "NodePort", "ClusterIP"])
    containers = {each["name"]: each for each in pod["spec"]["initContainers"] + pod["spec"]["containers"]}
    check("the containers with the data have the extra variables and volumes",
          [name for name, each in containers.items() if variable in each["env"] and mount in each["volumeMounts"]],
          ["restore", "postgres", "backup"])
    variables = {each["name"]: each.get("value") for each in containers["postgres"]["env"]}
    check("the options of pgBackRest are in its own notation",
          [variables[f"PGBACKREST_{name}"] for name in ("ARCHIVE_ASYNC", "BUFFER_SIZE", "REPO1_PATH")],
          ["y", "1048576", "/shop/other"])
    check("the PodMonitor selects the pods and the exporter's port",
          [monitor["spec"]["selector"]["matchLabels"].items() < pod["metadata"]["labels"].items(),
           monitor["spec"]["podMetricsEndpoints"], monitor["metadata"]["labels"]["release"]],
          [True, [{"port": containers["metrics"]["ports"][0]["name"]}], "prometheus"])
    check("the restricted policy admits a pod with all containers", api.status_of(
        f"{PATH}/pods?dryRun=All",
        {"metadata": {"name": "all"}, "spec": {**pod["spec"], "serviceAccountName": "default", "volumes": [
            *pod["spec"]["volumes"], {"name": "data", "emptyDir": {}}]}}), 200)


def upgrades():
    """No container runs in this namespace, so the test reports the pods' readiness."""
    def refusal(ready, *options):
        for number in range(3):
            condition = {"type": "Ready", "status": str(number in ready)}
            api.call(f"{path}/db-{number}/status", {"status": {"conditions": [condition]}}, "PATCH")
        return refusal_of_helm("upgrade", "db", CHART, "--namespace=idle", "--reuse-values", *options)

    path = "/api/v1/namespaces/idle/pods"
    create_namespace("idle")
    helm("install", "db", CHART, values={"image": "x"}, namespace="idle")
    wait_until("the pods", lambda: len(api.call(path)["items"]) == 3)
    check("an upgrade is refused while the first pod is down", "not ready: db-0." in refusal({1, 2}))
    check("the refusal names the override", "--set forceRevision=2" in refusal({0, 2}))
    check("which works", refusal({0, 2}, "--set=forceRevision=2"), "")
    check("but only once", "--set forceRevision=3" in refusal({0, 2}))
    check("an upgrade that begins with the pods that are down is accepted",
          [refusal(ready) for ready in ({0, 1, 2}, {0, 1}, set())], [""] * 3)


def evict(name):
    return api.status_of(f"{PATH}/pods/{name}/eviction",
                         {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})


def refusal_of_login(login, address):
    try:
        query(login, address, "SELECT 1")
        return ""
    except psycopg2.OperationalError as error:
        return str(error)


def pods():
    release = Release()
    runner, values = release.runner, release.values
    values["application"] = {"user": "Shop's owner"}
    values["loginRules"] = ["hostssl all postgres all scram-sha-256", "hostssl app \"Shop's owner\" all scram-sha-256"]
    release.install("after the installation under the restricted policy")
    login, secrets, pod = release.login, (secret("db"), secret("db-tls")), release.writing_pod()
    check("the links verify certificates", query(login, pod.address, "SELECT count(*) FROM quorum.nodes"
                                                 " WHERE is_voter AND conninfo LIKE '%verify-full%'"), [3])
    (WORK / "ca.crt").write_text(secrets[1]["ca.crt"])
    check("a client can verify the name of the Service", query(
        {**login, "hostaddr": pod.address, "sslmode": "verify-full", "sslrootcert": WORK / "ca.crt"},
        f"db-writer.{NAMESPACE}", "SELECT quorum.is_writer()"), [True])
    owner = {**login, "user": "Shop's owner", "password": secrets[0]["application-password"]}
    check("the application's role creates tables, and is no superuser",
          query(owner, pod.address, "CREATE TABLE own (); SHOW is_superuser"), ["off"])
    check("the login rules keep it out of other databases",
          ["no pg_hba.conf entry" in refusal_of_login({**owner, "dbname": "postgres"}, address)
           for address in runner.endpoints["db-readers"]], [True] * 3)
    check("the token is good for the chart's pods alone",
          [api.status_of(f"{PATH}/{path}", token=pod.token)
           for path in ("pods/db-0", "pods/other", "pods", "secrets/db")], [200, 403, 403, 403])
    check("the server has no token",
          pod.containers["postgres"].execute("ls", "/var/run/secrets/kubernetes.io").returncode, 2)

    # ---- a rolling update, after which the containers log in again ----

    query(login, pod.address, "ALTER ROLE quorum_monitor PASSWORD 'not that of the Secret'")
    values["settings"]["work_mem"] = "7MB"
    release.upgrade("after a changed password and a rolling update")
    check("each node has the new setting", [query(login, address, "SHOW work_mem")
                                            for address in runner.endpoints["db-readers"]], [["7MB"]] * 3)
    check("two pods were ready all the time", runner.fewest_ready, 2)
    check("the secrets have stayed", (secret("db"), secret("db-tls")) == secrets)
    pod = release.writing_pod()
    for host in ("/var/run/postgresql", "127.0.0.1"):
        check(f"the exporter cannot log in as the superuser at {host}",
              pod.containers["metrics"].execute("psql", "-wh", host, "-U", "postgres", "-c", "").returncode, 2)
    query(login, pod.address, f"ALTER ROLE quorum_monitor PASSWORD '{secret('db')['monitor-password']}'")
    check("the exporter's password goes to its own server, and to no other name or address",
          [pod.containers["metrics"].execute("psql", "-wh", host, "-U", "quorum_monitor", "-c", "").returncode
           for host in ("127.0.0.1", pod.address)], [0, 2])
    found = metrics(pod)
    check("the exporter has the cluster's metrics", [found[name] for name in (
        "pg_exporter_last_scrape_error", "pg_quorum_status_is_leader", "pg_quorum_backup_failing")], ["0", "1", "0"])

    # ---- the writer's machine dies ----

    old = release.writing_pod()
    old.cut_off()
    began = time.monotonic()
    wait_until("the Service to follow", lambda: (addresses := runner.endpoints.get("db-writer"))
               and old.address not in addresses, pause=0.05)
    seconds = time.monotonic() - began
    check(f"the writer's Service has followed the failover within 5 s, after {seconds:.1f}", seconds < 5)
    check("to the new writer", query(login, release.writing_pod().address, "SELECT quorum.is_writer()"), [True])
    release.replace(old)
    release.settle("after the failover")

    # ---- the first pod is evicted, and loses its volume ----

    old = runner.pods["db-0"]
    old.lose_volume()
    wait_until("the eviction", lambda: evict("db-0") == 200)
    check("the budget refuses a second eviction", evict("db-1"), 429)
    release.wait_for_successor(old)
    release.settle("after the loss of the first volume")

    # ---- a fourth node ----

    values["replicas"] = 4
    release.upgrade("after adding a node")
    check("four voters",
          query(login, release.writing_pod().address, "SELECT count(*) FROM quorum.nodes WHERE is_voter"), [4])


create_namespace(NAMESPACE)
run_stages(rendering, options, upgrades, pods)
