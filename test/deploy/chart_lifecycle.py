"""The years of one release of the Helm chart, under a writing client.  See test/run/check-chart-lifecycle.

Each stage goes on with the release that the earlier ones have left, or installs one.
"""

import json
import math
import runpy
import socket
import subprocess
import sys
import time
from datetime import datetime

from chart_lab import (CHART, NAMESPACE, PATH, Release, api, application_with, create_namespace, helm, metrics,
                       run_stages, secret)
from podman_lab import GATEWAY, IMAGE, LOGS, WORK, check, query, run, wait_until

OLD_CHART = f"{run('test/run/released-build', '1.5')}/{CHART}"
BUCKET = WORK / "s3" / "backups"
S3_PORT = 9000
CREDENTIALS = {"access-key-id": "test", "secret-access-key": "it's a $ecret"}
BACKUP = {"enabled": True, "existingSecret": "s3", "retentionDays": 14, "schedule": {"full": "0 0 29 2 *"},
          "s3": {"bucket": BUCKET.name, "endpoint": f"{GATEWAY}:{S3_PORT}", "region": "here", "uriStyle": "path"}}


def start_s3():
    """On the bridge, which only this test's network namespace has."""
    def listens():
        with socket.socket() as client:
            return client.connect_ex((GATEWAY, S3_PORT)) == 0

    BUCKET.mkdir(parents=True)
    key, certificate = WORK / "s3.key", WORK / "s3.crt"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={GATEWAY}",
        "-addext", f"subjectAltName=IP:{GATEWAY},DNS:{GATEWAY}", "-keyout", key, "-out", certificate)
    with open(LOGS / "s3.log", "w") as log:
        subprocess.Popen(["rclone", "serve", "s3", BUCKET.parent, f"--addr={GATEWAY}:{S3_PORT}", f"--key={key}",
                          f"--cert={certificate}", f"--auth-key={','.join(CREDENTIALS.values())}"],
                         stdout=log, stderr=log)
    wait_until("the S3 server", listens)
    api.call(f"{PATH}/secrets", {"metadata": {"name": "s3"}, "stringData": {
        **CREDENTIALS, "ca.crt": certificate.read_text(), "cipher-pass": "phrase"}})


def in_backup_container(pod, *command):
    result = pod.containers["backup"].execute(*command)
    assert result.returncode == 0, result
    return result.stdout


def repository():
    """The backups of each stanza."""
    info = in_backup_container(release.writing_pod(), "pg-quorum-pgbackrest", "info", "--output=json")
    return {stanza["name"]: stanza["backup"] for stanza in json.loads(info)}


def stanza_of(pod):
    return f"{pod.name}-{query(release.login, pod.address, 'SELECT system_identifier FROM pg_control_system()')[0]}"


def on_all_nodes(statement):
    return [query(release.login, pod.address, statement)[0] for pod in runner.pods.values()]


def archive_all():
    """Waits until each node has archived what it has applied."""
    for pod in runner.pods.values():
        segment, = query(release.login, pod.address, "SELECT pg_walfile_name(pg_switch_wal())")
        wait_until(f"{pod.name} to archive {segment}", lambda: query(
            release.login, pod.address, f"SELECT last_archived_wal >= '{segment}' FROM pg_stat_archiver")[0])


def wait_for_backups(when):
    def first_backups():
        found = repository()
        return all(map(found.get, stanzas)) and [found[stanza][0]["type"] for stanza in stanzas]

    stanzas = list(map(stanza_of, runner.pods.values()))
    for pod in runner.pods.values():
        pod.containers["backup"].wait_for_output("the next backup")
    archive_all()
    check(f"{when}: each node archives, and has a full backup", wait_until("the backups", first_backups), ["full"] * 3)


def need_release_with_backups():
    if "backup" not in values:
        values["backup"] = BACKUP
        values["settings"].update({"quorum.resync_by_clone": "on", "quorum.log_retention_size": "32MB",
                                   "quorum.log_keep_size": "16MB"})
        (release.upgrade if release.writer else release.install)("with backups")
        wait_for_backups("with backups")


def rules():
    """Those that would need days, or luck, with real nodes."""
    def moment(text):
        return datetime.fromisoformat(f"{text}+00:00").timestamp()

    sys.path.insert(0, ".")
    program = runpy.run_path("deploy/image/pg-quorum-backup")
    friday = moment("2027-01-01 01:00")
    for text, expected in (("0 1 * * 0", "2027-01-03 01:00"), ("0 1 * * 7", "2027-01-03 01:00"),
                           ("0 1 * * 1-6", "2027-01-02 01:00"), ("*/20 0,1 * * *", "2027-01-01 01:20"),
                           ("0 0 15 * 1", "2027-01-04 00:00"), ("0 0 29 2 *", "2028-02-29 00:00")):
        check(f"the schedule {text}", program["Schedule"](text).after(friday), moment(expected))

    def stanza(name, version, stops, writer_times, end):
        backups = [program["Backup"](f"{name}{stop}", "full", stop - 5, stop) for stop in stops]
        return program["Stanza"](name, version, backups, writer_times, end)

    def choice(target, version="15"):
        try:
            return program["choose"](stanzas, target, version)[1].label
        except program["Failure"] as failure:
            return str(failure)

    # a writes until it is lost at 2050 with its last WAL, and b after that.  c is upgraded to d.
    stanzas = [stanza("a", "15", [100, 1000], [90], 2000), stanza("b", "15", [100], [2051], 5000),
               stanza("c", "15", [100], [], 1800), stanza("d", "17", [1900], [], 5030)]
    check("a restore takes the writer's last backup before the target, if its archive reaches that far",
          [choice(target) for target in (1000.5, 1500, 2020, 3000, math.inf)], ["a100", "a1000", *["b100"] * 3])
    check("and refuses a target outside the archives of its major version",
          [choice(50), choice(5010), choice(1500, "17")],
          [f"no backup of PostgreSQL {version} reaches the target" for version in (15, 15, 17)])


def dependency():
    """No pod runs in this namespace."""
    def state():
        found = json.loads(run("kubectl", "get", "--namespace=parent", "--output=json",
                               "--selector=app.kubernetes.io/name=pg-quorum",
                               "statefulsets,services,secrets,configmaps,serviceaccounts,roles,rolebindings,pdb"))
        return {each["metadata"]["uid"]: [each["kind"], each["metadata"]["name"], each.get("spec", {}).get("selector"),
                                          each.get("type") and each["data"]] for each in found["items"]}

    create_namespace("parent")
    given = {"pg-quorum": {"image": "x"}, "serviceAccount": {"create": False}, "replicaCount": 0}
    helm("install", "shop", application_with(OLD_CHART, "shop"), values=given, namespace="parent")
    before = state()
    helm("upgrade", "shop", application_with(CHART, "shop"), values=given, namespace="parent")
    check("a dependency of release 1.5 keeps its objects, selectors and secrets", (len(before), state()), (11, before))


def upgrade():
    values["image"] = f"{IMAGE}:1.5"
    release.install("with the chart and the image of release 1.5", OLD_CHART)
    secrets, stanzas = (secret("db"), secret("db-tls")), list(map(stanza_of, runner.pods.values()))
    release.upgrade("with this chart, the old values and the old image", "--reuse-values")
    values["image"] = IMAGE
    need_release_with_backups()
    check("two pods were ready all the time", runner.fewest_ready, 2)
    check("the secrets and the data directories have stayed",
          ((secret("db"), secret("db-tls")), list(map(stanza_of, runner.pods.values()))), (secrets, stanzas))
    wait_until("the update of the extension", lambda: on_all_nodes(
        "SELECT installed_version = default_version FROM pg_available_extensions WHERE name = 'pg_quorum'"
    ) == [True] * 3)
    print("ok - the extension has been updated")


def outage():
    need_release_with_backups()
    pod = runner.pods["db-0"]
    backups = pod.containers["backup"]
    check("the metrics report working backups", metrics(pod)["pg_quorum_backup_failing"], "0")

    # The kubelet would bring a changed Secret into this file.  Another schedule stands in for the next night.
    key = pod.volumes["backup"] / "secret-access-key"
    key.write_text("wrong")
    runner.may_end = {"backup"}
    backups.stop()
    wait_until("the metrics to report the lost container", lambda: metrics(pod)["pg_quorum_backup_failing"] == "1")
    backups = pod.restart("backup", "--differential=* * * * *")
    backups.wait_for_output("403")
    wait_until("the report of the failure", lambda: query(
        release.login, pod.address,
        "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_quorum backup: failing'") == [1])
    check("the metrics report failing backups", metrics(pod)["pg_quorum_backup_failing"], "1")
    query(release.login, pod.address, "SELECT pg_switch_wal()")
    wait_until("the archiver to fail", lambda: query(
        release.login, pod.address, "SELECT last_failed_time > last_archived_time FROM pg_stat_archiver")[0])
    release.settle("while one node cannot archive")
    key.write_text(CREDENTIALS["secret-access-key"])
    wait_until("a scheduled backup", lambda: "diff" in [each["type"] for each in repository()[stanza_of(pod)]], pause=3)
    wait_until("the metrics to report working backups", lambda: metrics(pod)["pg_quorum_backup_failing"] == "0")
    backups.stop()
    pod.restart("backup")
    runner.may_end = set()
    wait_for_backups("with the right key again")


def heal():
    """A node that archives is away for longer than the others keep their log."""
    def on_writer(statement):
        return query(release.login, release.writing_pod().address, statement)

    def is_compacted():
        on_writer("INSERT INTO filler SELECT repeat('x', 100000) FROM generate_series(1, 100)")
        return all(query(release.login, each.address, "SELECT first_held_index FROM quorum.stats")[0] > needed
                   for each in runner.pods.values() if each is not pod)

    need_release_with_backups()
    on_writer("CREATE TABLE filler (t text); ALTER TABLE filler ALTER t SET STORAGE external")
    pod = next(each for each in runner.pods.values() if each is not release.writing_pod())
    old_stanza = stanza_of(pod)
    runner.may_end = {"postgres"}
    pod.containers["postgres"].stop()
    needed = on_writer("SELECT chosen_index FROM quorum.status")[0] + 1
    for _ in range(4):  # beyond the log that the others also have in memory
        is_compacted()
    wait_until("the log to be compacted", is_compacted)
    on_writer("DROP TABLE filler")
    pod.restart("postgres")
    wait_until("heal to end the container", lambda: pod.has_ended("postgres"))
    pod.restart("postgres").wait_for_output("run the server")
    wait_until("the end of heal", lambda: not list(pod.volumes["data"].glob("pgdata/*heal*")))
    release.settle("after an absence beyond the log")
    runner.may_end = set()
    check("the node is a clone", stanza_of(pod) != old_stanza)
    wait_for_backups("after heal")


def major():
    need_release_with_backups()
    old_stanzas = set(repository())
    values["image"] = f"{IMAGE}:debian13"
    runner.may_end = {"postgres"}
    helm("upgrade", "db", CHART, values=values)
    for name in ("db-2", "db-1", "db-0"):
        wait_until(f"{name} to refuse its old volume", lambda: runner.pods[name].has_ended("postgres")
                   and runner.pods[name].spec["containers"][0]["image"] == values["image"], seconds=600)
        pod = runner.pods[name]
        check(f"{name} has kept its data", (pod.volumes["data"] / "pgdata" / "PG_VERSION").read_text(), "15\n")
        pod.lose_volume()
        release.replace(pod)
    release.settle("after the upgrade of PostgreSQL")
    runner.may_end = set()
    check("all nodes run PostgreSQL 17", on_all_nodes("SELECT current_setting('server_version_num')::int / 10000"),
          [17] * 3)
    wait_for_backups("after the upgrade of PostgreSQL")

    def stanzas_left_after(days):
        in_backup_container(release.writing_pod(), "python3", "-c", "import runpy; runpy.run_path("
                            f"'/usr/local/bin/pg-quorum-backup')['delete_old_stanzas']({time.time() + days * 86400})")
        return set(repository())

    new_stanzas = set(map(stanza_of, runner.pods.values()))
    check("the former nodes' backups stay for the retention", stanzas_left_after(13), old_stanzas | new_stanzas)
    check("and no longer", stanzas_left_after(15), new_stanzas)


def restore():
    need_release_with_backups()
    writer = release.writer

    # The target lies after a failover, whose old writer is gone.
    old = release.writing_pod()
    old.lose_volume()
    wait_until("the failover", lambda: release.writing_pod() is not old)
    source = release.writing_pod()
    wait_until("the note of the new writer", lambda: repository()[stanza_of(source)][-1].get("annotation"))
    release.replace(old)
    release.settle("after a failover and a rebuild")
    wait_for_backups("after a failover and a rebuild")

    before = list(writer.acknowledged)
    target, = query(release.login, source.address, "SELECT clock_timestamp()::text")
    query(release.login, source.address, "CREATE TABLE too_late ()")
    wait_until("later writes", lambda: len(writer.acknowledged) > len(before) + 40)
    archive_all()
    stanza, later = stanza_of(source), set(writer.acknowledged[-10:])

    for pod in runner.pods.values():
        pod.lose_volume()
    lost = list(runner.pods.values())
    run("helm", "uninstall", "db", f"--namespace={NAMESPACE}")
    wait_until("the end of the pods", lambda: not any(pod.is_alive() for pod in lost))
    writer.acknowledged[:] = before
    values["restore"] = {"enabled": True, "target": target}
    release.install(f"after a restore to {target}")
    check("it has used the writer's backup", stanza in runner.pods["db-0"].initializers["restore"].output())
    rows = set(query(release.login, release.writing_pod().address, "TABLE written"))
    check("what came later is gone", [on_all_nodes("SELECT to_regclass('too_late')"), rows & later],
          [[None] * 3, set()])
    wait_for_backups("after the restore")

    first = runner.pods["db-0"]
    first.lose_volume()
    release.replace(first)
    release.settle("after the first pod has lost its volume again")
    check("it has not restored again", "nothing to restore" in runner.pods["db-0"].initializers["restore"].output())


create_namespace(NAMESPACE)
start_s3()
release = Release()
runner, values = release.runner, release.values
run_stages(rules, dependency, upgrade, outage, heal, major, restore)
