"""A Kubernetes control plane, and a stand-in for the scheduler and the kubelets.

A real kubelet changes kernel settings of the whole machine.  The stand-in runs each pod's containers
with podman as the pod's specification says, runs their probes, and reports the pod's status.
"""

import base64
import json
import os
import re
import secrets
import shutil
import ssl
import subprocess
import threading
import time
import traceback
import urllib.error
import urllib.request

from podman_lab import GATEWAY, LOGS, WORK, Container, run, wait_until

PORT = 6443
CONTROLLERS = "statefulset,endpointslice,serviceaccount,garbagecollector,disruption,root-ca-cert-publisher"


class ControlPlane:
    def __init__(self):
        self._token = secrets.token_hex()
        key, authority = WORK / "accounts.key", WORK / "certificates" / "apiserver.crt"
        run("openssl", "genrsa", "-out", key, "2048")
        (WORK / "tokens").write_text(f"{self._token},admin,admin,system:masters\n")
        self._start("etcd", f"--data-dir={WORK}/etcd", "--unsafe-no-fsync")
        self._start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={authority.parent}",
                    f"--bind-address={GATEWAY}", f"--advertise-address={GATEWAY}", f"--secure-port={PORT}",
                    f"--token-auth-file={WORK}/tokens", "--authorization-mode=RBAC",
                    f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
                    "--service-account-issuer=https://test", "--service-cluster-ip-range=10.96.0.0/24")
        wait_until("the API server's certificate", authority.exists)
        os.environ["KUBECONFIG"] = str(WORK / "kubeconfig")
        run("kubectl", "config", "set-cluster", "test", f"--server=https://{GATEWAY}:{PORT}",
            f"--certificate-authority={authority}")
        run("kubectl", "config", "set-credentials", "admin", f"--token={self._token}")
        run("kubectl", "config", "set-context", "test", "--cluster=test", "--user=admin")
        run("kubectl", "config", "use-context", "test")
        wait_until("the API server", lambda: subprocess.run(
            ["kubectl", "get", "--raw=/readyz"], capture_output=True).returncode == 0, pause=1)
        self._tls = ssl.create_default_context(cafile=authority)
        self._start("kube-controller-manager", f"--kubeconfig={WORK}/kubeconfig", "--leader-elect=false",
                    "--secure-port=0", f"--root-ca-file={authority}", f"--controllers={CONTROLLERS}")

    @staticmethod
    def _start(*command):
        with open(LOGS / f"{command[0]}.log", "w") as log:
            subprocess.Popen(command, stdout=log, stderr=log)

    def call(self, path, body=None, method=None, token=None):
        kind = "merge-patch+json" if method == "PATCH" else "json"
        request = urllib.request.Request(
            f"https://{GATEWAY}:{PORT}{path}", body and json.dumps(body).encode(), method=method,
            headers={"Authorization": f"Bearer {token or self._token}", "Content-Type": f"application/{kind}"})
        with urllib.request.urlopen(request, context=self._tls) as response:
            return json.load(response)

    def status_of(self, *arguments, **options):
        try:
            self.call(*arguments, **options)
            return 200
        except urllib.error.HTTPError as error:
            return error.code


class Pod(threading.Thread):
    """Lives until the pod has been deleted."""

    def __init__(self, runner, description):
        super().__init__(daemon=True)
        self._runner, self._api = runner, runner.api
        self.metadata, self.spec = description["metadata"], description["spec"]
        self.name = self.metadata["name"]
        self._path = f"{runner.path}/pods/{self.name}"
        self._space, self.address = runner.network.plug()
        self.volumes, self.initializers, self.containers, self.token = {}, {}, {}, None
        self.is_ready = self.is_cut_off = False
        self.deleted = threading.Event()
        self.start()

    def _data(self, kind, name):
        data = self._api.call(f"{self._runner.path}/{kind}/{name}")["data"]
        return {key: base64.b64decode(value).decode() if kind == "secrets" else value
                for key, value in data.items()}

    def _field(self, source):
        return self.metadata[source["fieldRef"]["fieldPath"].removeprefix("metadata.")]

    def _files(self, source):
        if "secret" in source:
            return self._data("secrets", source["secret"]["secretName"])
        if "configMap" in source:
            return self._data("configmaps", source["configMap"]["name"])
        if "downwardAPI" in source:
            return {item["path"]: self._field(item) for item in source["downwardAPI"]["items"]}
        if "serviceAccountToken" in source:
            self.token = self._api.call(
                f"{self._runner.path}/serviceaccounts/{self.spec['serviceAccountName']}/token",
                {"spec": {}})["status"]["token"]
            return {source["serviceAccountToken"]["path"]: self.token}
        if "projected" in source:
            return {name: text for each in source["projected"]["sources"]
                    for name, text in self._files(each).items()}
        assert source.keys() & {"emptyDir", "persistentVolumeClaim"}, source
        return {}

    def _make_volume(self, volume):
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        directory = WORK / "volumes" / (claim or f"{self.metadata['uid']}.{volume['name']}")
        directory.mkdir(parents=True, exist_ok=True)
        for name, text in self._files(volume).items():
            (directory / name).write_text(text)
            (directory / name).chmod(volume.get("secret", {}).get("defaultMode", 0o644))

        # What fsGroup does to a volume whose root does not match, here at every start.
        run("chgrp", "-R", self.spec["securityContext"]["fsGroup"], directory)
        if claim or "emptyDir" in volume:
            run("chmod", "-R", "g+rwX", directory)
            run("find", directory, "-type", "d", "-exec", "chmod", "g+s", "{}", "+")
        return directory

    def _start_container(self, container, *more_arguments):
        environment = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": PORT}

        def expand(text):
            return re.sub(r"\$\$|\$\((\w+)\)", lambda match: environment[match[1]] if match[1] else "$", text)

        for variable in container["env"]:
            source = variable.get("valueFrom", {})
            key = source.get("secretKeyRef")
            environment[variable["name"]] = (self._data("secrets", key["name"])[key["key"]] if key else
                                             self._field(source) if source else expand(variable["value"]))
        pod, own = self.spec["securityContext"], container["securityContext"]
        options = [*self._runner.network.options(self._space), f"--hostname={self.name}", "--passwd=false",
                   f"--user={pod['runAsUser']}:{pod['runAsGroup']}", f"--group-add={pod['fsGroup']}",
                   f"--read-only={own['readOnlyRootFilesystem']}", "--read-only-tmpfs=false",
                   *(f"--cap-drop={name}" for name in own["capabilities"]["drop"]),
                   *([] if own["allowPrivilegeEscalation"] else ["--security-opt=no-new-privileges"]),
                   *(f"--volume={self.volumes[mount['name']]}:{mount['mountPath']}:"
                     f"{'ro' if mount.get('readOnly') else 'rw'}" for mount in container.get("volumeMounts", []))]
        if "command" in container:
            options.append(f"--entrypoint={json.dumps([expand(word) for word in container['command']])}")
        return Container(f"{self.name}.{container['name']}", options, environment,
                         [*map(expand, container.get("args", [])), *more_arguments], container["image"])

    def restart(self, name, *more_arguments):
        """For a container that has been stopped."""
        container = next(each for each in self.spec["containers"] if each["name"] == name)
        self.containers[name] = self._start_container(container, *more_arguments)
        return self.containers[name]

    def has_ended(self, name):
        return name in self.containers and self.containers[name].process.poll() is not None

    def _report(self):
        self._api.call(f"{self._path}/status", {"status": {
            "phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(self.is_ready),
                            "lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}]}}, "PATCH")

    def _probe_until_deleted(self):
        server = self.spec["containers"][0]
        failures = {"readinessProbe": 0, "livenessProbe": 0}
        due = {kind: time.monotonic() + server[kind]["periodSeconds"] for kind in failures}
        while not self.deleted.wait(0.2):
            for kind in failures:
                probe = server[kind]
                if self.is_cut_off or time.monotonic() < due[kind]:
                    continue
                if ended := [name for name in self.containers if self.has_ended(name)]:
                    assert self.is_cut_off or set(ended) <= self._runner.may_end, self.containers[ended[0]].output()
                result = self.containers[server["name"]].execute(*probe["exec"]["command"])
                due[kind] = time.monotonic() + probe["periodSeconds"]
                failures[kind] = failures[kind] + 1 if result.returncode else 0
                has_failed = failures[kind] >= probe["failureThreshold"]
                if kind == "livenessProbe":
                    is_excused = self.is_cut_off or server["name"] in self._runner.may_end
                    assert not failures[kind] or is_excused, f"{self.name}: {result}"
                elif has_failed if self.is_ready else not failures[kind]:
                    self.is_ready = not self.is_ready
                    self._report()

    def cut_off(self):
        """Its machine dies: nothing reports that, and the pod keeps its labels and its status."""
        self.is_cut_off = True
        run("ip", "link", "set", "dev", self._space, "down")

    def lose_volume(self):
        self.cut_off()
        self._kill()
        shutil.rmtree(self.volumes["data"])

    def _kill(self):
        for name, container in self.containers.items():
            if not self.has_ended(name):
                container.kill()

    def run(self):
        node = f"machine-{self.name.rpartition('-')[2]}"
        self._api.status_of("/api/v1/nodes", {"metadata": {"name": node}})  # it may exist
        self._api.call(f"{self._path}/binding", {"metadata": {"name": self.name}, "target": {"name": node}})
        self.volumes = {volume["name"]: self._make_volume(volume) for volume in self.spec["volumes"]}
        self._report()
        for each in self.spec.get("initContainers", []):
            container = self.initializers[each["name"]] = self._start_container(each)
            assert container.process.wait() == 0, container.output()
        self.containers = {each["name"]: self._start_container(each) for each in self.spec["containers"]}
        self._probe_until_deleted()
        self.is_ready = False
        if self.is_cut_off:
            self._kill()
        for container in self.containers.values():
            container.stop()
        self._runner.network.unplug(self._space)
        self._api.call(f"{self._path}?gracePeriodSeconds=0", method="DELETE")


class PodRunner(threading.Thread):
    """Also publishes the names of the headless Services, and notes the endpoints of all."""

    def __init__(self, api, network, namespace):
        super().__init__(daemon=True)
        self.api, self.network, self.namespace = api, network, namespace
        self.path = f"/api/v1/namespaces/{namespace}"
        self.pods, self.endpoints = {}, {}
        self.fewest_ready = 0
        self.may_end = set()  # the names of containers; the end of any other fails the test
        self.start()

    def _follow_pods(self):
        for description in self.api.call(f"{self.path}/pods")["items"]:
            metadata = description["metadata"]
            pod = self.pods.get(metadata["name"])
            if pod is None or pod.metadata["uid"] != metadata["uid"]:
                self.pods = {**self.pods, metadata["name"]: Pod(self, description)}
            elif "deletionTimestamp" in metadata:
                pod.deleted.set()
        self.fewest_ready = min(self.fewest_ready, sum(pod.is_ready for pod in self.pods.values()))

    def _follow_endpoints(self):
        endpoints, names = {}, {}
        for part in self.api.call(f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices")["items"]:
            service = part["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in part["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    endpoints.setdefault(service, []).append(endpoint["addresses"][0])
                    if "hostname" in endpoint:
                        name = f"{endpoint['hostname']}.{service}.{self.namespace}.svc.cluster.local"
                        names[name] = endpoint["addresses"][0]
        self.endpoints = endpoints
        return names

    def run(self):
        names = {}
        while True:
            self._follow_pods()
            names = {**dict.fromkeys(names), **self._follow_endpoints()}
            self.network.publish(**names)
            time.sleep(0.2)


def _end_test(failure):
    traceback.print_exception(failure.exc_type, failure.exc_value, failure.exc_traceback)
    os._exit(1)


threading.excepthook = _end_test
