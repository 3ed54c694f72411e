"""A stand-in for the scheduler, the kubelet and the DNS of the control plane that `packaging/chart-tests/run` starts.

It runs each pod's one container as a process with its own network, process ids, root folder and user. It fills the
volumes, runs the readiness probe and the `preStop` hook, restarts the container, and reports the pod's status. It
ignores resources, liveness probes, affinities and network policies.
"""

import contextlib
import http.client
import itertools
import json
import os
import re
import signal
import ssl
import subprocess
import threading
import time
from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path
from typing import Any

API_HOST = "10.244.0.1"
API_PORT = 6443
MACHINES = 9
ZONES = 3
# These follow packaging/Containerfile.
PROGRAM = "/usr/local/bin/squall-server"
ENTRY_POINT = [PROGRAM, "--container"]
IMAGE_USER = 999
RESTART_DELAY_S = 3


class NotFound(Exception):
    """The API server has no such object."""


class Api:
    """A client of the API server, with all rights."""

    def __init__(self, work: Path) -> None:
        self.tls = ssl.create_default_context(cafile=work / "ca.crt")
        self.token = (work / "token").read_text().strip()

    @contextlib.contextmanager
    def request(self, method: str, path: str, body: object = None) -> Iterator[http.client.HTTPResponse]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        with contextlib.closing(http.client.HTTPSConnection(API_HOST, API_PORT, context=self.tls)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            if response.status == 404:
                raise NotFound(path)
            assert response.status < 300, f"{method} {path}: {response.read().decode()}"
            yield response

    def call(self, method: str, path: str, body: object = None) -> Any:
        with self.request(method, path, body) as response:
            return json.load(response)

    def watch(self, path: str) -> Iterator[tuple[str, Any]]:
        """Yields each change of the objects at this path, with its kind."""
        with self.request("GET", f"{path}?watch=true&resourceVersion=0&timeoutSeconds=86400") as response:
            for line in response:
                event = json.loads(line)
                assert event["type"] != "ERROR", event
                yield event["type"], event["object"]
        raise ConnectionError(f"the watch of {path} has ended")


def run(*words: object) -> None:
    subprocess.run([str(word) for word in words], check=True)


def write_file(path: Path, text: str, mode: int = 0o644, group: int = 0) -> None:
    """Replaces the file in one step."""
    temporary = path.with_name(f".{path.name}.{threading.get_ident()}")
    temporary.write_text(text)
    temporary.chmod(mode)
    os.chown(temporary, 0, group)
    temporary.replace(path)


def make_image(root: Path, server: str) -> None:
    """The server, and setpriv to start it as the pod's user, with their libraries."""
    for source, target in ((server, PROGRAM), ("/usr/bin/setpriv", "/usr/bin/setpriv")):
        libraries = re.findall(r"/\S+", subprocess.check_output(["ldd", source], text=True))
        run("install", "-D", source, f"{root}{target}")
        run("cp", "--dereference", "--parents", f"--target-directory={root}", *libraries)
    (root / "proc").mkdir()
    (root / "etc").mkdir()
    write_file(root / "etc/host.conf", "multi on\n")
    write_file(root / "etc/nsswitch.conf", "hosts: files\n")


class Pod:
    def __init__(self, kubelet: "Kubelet", manifest: Any, number: int) -> None:
        self.kubelet = kubelet
        self.api = kubelet.api
        self.manifest = manifest
        self.name: str = manifest["metadata"]["name"]
        self.namespace: str = manifest["metadata"]["namespace"]
        self.uid: str = manifest["metadata"]["uid"]
        self.spec = manifest["spec"]
        self.container = self.spec["containers"][0]
        self.group: int = self.spec["securityContext"].get("fsGroup", 0)
        # As in Kubernetes, a pod that replaces another has a new address.
        self.ip = f"10.244.{1 + number // 250}.{1 + number % 250}"
        self.network = f"pod{number}"
        self.root = kubelet.work / self.network
        self.log_path = kubelet.work / f"{self.namespace}.{self.name}.{number}.log"
        self.mounts: list[Path] = []
        self.process: subprocess.Popen[bytes] | None = None
        self.is_deleted = threading.Event()
        # A test clears it to keep a container down.
        self.may_restart = threading.Event()
        self.may_restart.set()
        self.is_ready = False
        self.starts = 0
        self.hook_status: int | None = None
        self.exit_status: int | None = None

    def path_of(self, kind: str, name: str) -> str:
        return f"/api/v1/namespaces/{self.namespace}/{kind}/{name}"

    def live(self) -> None:
        path = self.path_of("pods", self.name)
        ordinal = int(self.manifest["metadata"]["labels"].get("apps.kubernetes.io/pod-index", 0))
        binding = {"metadata": {"name": self.name}, "target": {"kind": "Node", "name": f"machine-{ordinal}"}}
        self.api.call("POST", f"{path}/binding", binding)
        self.manifest = self.api.call("GET", path)
        self.make_sandbox()
        self.run_until_deleted()
        self.stop()
        for mount in self.mounts:
            run("umount", "--lazy", mount)
        run("ip", "link", "delete", self.network)
        run("ip", "netns", "delete", self.network)
        with contextlib.suppress(NotFound):
            self.api.call("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def make_sandbox(self) -> None:
        run("cp", "--archive", "--link", self.kubelet.image, self.root)
        run("ip", "netns", "add", self.network)
        run(
            "ip",
            "link",
            "add",
            self.network,
            "up",
            "master",
            "pods",
            "type",
            "veth",
            "peer",
            "eth0",
            "netns",
            self.network,
        )
        for command in (f"address add {self.ip}/16 dev eth0", "link set eth0 up", "link set lo up"):
            run("ip", "-netns", self.network, *command.split())
        self.kubelet.write_hosts([self])

    def field(self, path: str) -> str:
        fields = {
            "metadata.name": self.name,
            "metadata.namespace": self.namespace,
            "spec.nodeName": self.manifest["spec"]["nodeName"],
            "status.podIP": self.ip,
        }
        for kind in ("labels", "annotations"):
            for name, value in self.manifest["metadata"].get(kind, {}).items():
                fields[f"metadata.{kind}['{name}']"] = value
        return str(fields[path])

    def files_of(self, source: Any) -> dict[str, str]:
        """The files of a volume, or of one source of a projected volume."""
        if "projected" in source:
            parts = [self.files_of(part) for part in source["projected"]["sources"]]
            return {name: text for part in parts for name, text in part.items()}
        if "downwardAPI" in source:
            return {item["path"]: self.field(item["fieldRef"]["fieldPath"]) for item in source["downwardAPI"]["items"]}
        if "secret" in source:
            secret = self.api.call("GET", self.path_of("secrets", source["secret"]["secretName"]))
            return {name: b64decode(text).decode() for name, text in secret["data"].items()}
        if "configMap" in source:
            files = self.api.call("GET", self.path_of("configmaps", source["configMap"]["name"]))["data"]
            items = source["configMap"].get("items") or [{"key": name, "path": name} for name in files]
            return {item["path"]: files[item["key"]] for item in items}
        bound_to = {"apiVersion": "v1", "kind": "Pod", "name": self.name, "uid": self.uid}
        account = self.path_of("serviceaccounts", self.spec["serviceAccountName"])
        answer = self.api.call("POST", f"{account}/token", {"spec": {"boundObjectRef": bound_to}})
        return {source["serviceAccountToken"]["path"]: answer["status"]["token"]}

    def fill_volumes(self) -> None:
        """Also brings the files of a running pod up to date, which the kubelet does about once a minute."""
        volumes = {volume["name"]: volume for volume in self.spec["volumes"]}
        for mount in self.container["volumeMounts"]:
            volume = volumes[mount["name"]]
            folder = self.root / mount["mountPath"].lstrip("/")
            folder.mkdir(parents=True, exist_ok=True)
            if "emptyDir" in volume:
                folder.chmod(0o777)
            elif "persistentVolumeClaim" in volume:
                self.mount_claim(volume["persistentVolumeClaim"]["claimName"], folder)
            else:
                mode = volume.get("secret", {}).get("defaultMode", 0o644)
                for name, text in self.files_of(volume).items():
                    write_file(folder / name, text, mode, self.group)

    def mount_claim(self, name: str, folder: Path) -> None:
        if folder in self.mounts:
            return
        claim = self.api.call("GET", self.path_of("persistentvolumeclaims", name))
        disk = self.kubelet.work / f"{self.namespace}.{name}.{claim['metadata']['uid']}"
        disk.mkdir(exist_ok=True)
        # A new file system belongs to root. Only `fsGroup` lets the pod's user write to it.
        run("chgrp", "--recursive", self.group, disk)
        run("chmod", "--recursive", "g+rwX", disk)
        run("mount", "--bind", disk, folder)
        self.mounts.append(folder)

    def environment(self) -> dict[str, str]:
        variables = {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "SQUALL_CONTAINER": "1",
            "KUBERNETES_SERVICE_HOST": API_HOST,
            "KUBERNETES_SERVICE_PORT": str(API_PORT),
        }
        for variable in self.container.get("env", []):
            if "value" in variable:
                variables[variable["name"]] = variable["value"]
            else:
                variables[variable["name"]] = self.field(variable["valueFrom"]["fieldRef"]["fieldPath"])
        return variables

    def as_user(self, command: list[str]) -> list[str]:
        user = self.spec["securityContext"].get("runAsUser", IMAGE_USER)
        return ["setpriv", f"--reuid={user}", f"--regid={IMAGE_USER + 1}", f"--groups={self.group}", *command]

    def start(self) -> None:
        variables = self.environment()
        arguments = [re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], word) for word in self.container["args"]]
        network = ["nsenter", f"--net=/run/netns/{self.network}"]
        container = ["unshare", "--pid", "--fork", "--mount-proc", f"--root={self.root}", "--wd=/data"]
        command = [*network, *container, *self.as_user(ENTRY_POINT + arguments)]
        with self.log_path.open("a") as log:
            self.process = subprocess.Popen(command, env=variables, stdout=log, stderr=log, start_new_session=True)
        self.starts += 1

    def pid(self) -> int | None:
        """The container's process 1, while it runs the server."""
        if self.process is None:
            return None
        try:
            pid = int(Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text())
            return pid if Path(f"/proc/{pid}/comm").read_text() == "squall-server\n" else None
        except (OSError, ValueError):
            return None

    def execute(self, command: list[str]) -> int:
        """Returns the command's exit status, and adds its output to the pod's log."""
        pid = self.pid()
        if pid is None:
            return 1
        enter = ["nsenter", f"--target={pid}", "--net", "--pid", "--mount", "--root", "--wd"]
        with self.log_path.open("a") as log:
            words = enter + self.as_user(command)
            ended = subprocess.run(words, env=self.environment(), stdout=log, stderr=log, start_new_session=True)
        return ended.returncode

    def passes(self, probe: str) -> bool:
        return self.execute(self.container[probe]["exec"]["command"]) == 0

    def send(self, number: signal.Signals) -> None:
        pid = self.pid()
        if pid is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def log(self) -> str:
        return self.log_path.read_text() if self.log_path.exists() else ""

    def report(self, phase: str, is_ready: bool) -> None:
        self.is_ready = is_ready
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
        status = {"phase": phase, "podIP": self.ip, "podIPs": [{"ip": self.ip}], "conditions": [condition]}
        with contextlib.suppress(NotFound):
            self.api.call("PATCH", self.path_of("pods", self.name) + "/status", {"status": status})

    def run_until_deleted(self) -> None:
        while not self.is_deleted.is_set():
            try:
                self.fill_volumes()
            except NotFound:
                self.is_deleted.wait(1)
                continue
            self.start()
            self.report("Running", is_ready=False)
            self.probe_while_running()
            if self.is_deleted.is_set():
                return
            if self.spec["restartPolicy"] == "Never":
                self.report("Succeeded" if self.exit_status == 0 else "Failed", is_ready=False)
                self.is_deleted.wait()
            else:
                self.report("Running", is_ready=False)
                self.is_deleted.wait(RESTART_DELAY_S)
                self.may_restart.wait()

    def probe_while_running(self) -> None:
        assert self.process is not None
        probe = self.container.get("readinessProbe")
        failures = 0
        next_probe = 0.0
        while not self.is_deleted.wait(0.2):
            self.exit_status = self.process.poll()
            if self.exit_status is not None:
                return
            if probe is None or time.monotonic() < next_probe:
                continue
            failures = 0 if self.passes("readinessProbe") else failures + 1
            if failures == 0 and not self.is_ready:
                self.report("Running", is_ready=True)
            if failures == probe["failureThreshold"] and self.is_ready:
                self.report("Running", is_ready=False)
            next_probe = time.monotonic() + (probe["periodSeconds"] if self.is_ready else 1)

    def stop(self) -> None:
        """No grace period applies here, so that a pod which hangs fails its test."""
        if self.process is None or self.process.poll() is not None:
            return
        if "lifecycle" in self.container:
            self.hook_status = self.execute(self.container["lifecycle"]["preStop"]["exec"]["command"])
        # Process 1 ignores the signal until it has installed a handler.
        while self.process.poll() is None:
            self.send(signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(30)
        self.exit_status = self.process.returncode


class Kubelet:
    def __init__(self, work: Path, server: str) -> None:
        self.work = work
        self.api = Api(work)
        self.image = work / "image"
        # Each pod that there has ever been.
        self.history: list[Pod] = []
        self.pods: dict[str, Pod] = {}
        self.endpoint_slices: dict[str, Any] = {}
        self.hosts_lock = threading.Lock()
        make_image(self.image, server)
        for number in range(MACHINES):
            labels = {"topology.kubernetes.io/zone": f"zone-{number % ZONES}"}
            self.api.call("POST", "/api/v1/nodes", {"metadata": {"name": f"machine-{number}", "labels": labels}})
        threading.Thread(target=self.follow_pods, daemon=True).start()
        threading.Thread(target=self.follow_endpoints, daemon=True).start()

    def follow_pods(self) -> None:
        numbers = itertools.count()
        for change, manifest in self.api.watch("/api/v1/pods"):
            uid = manifest["metadata"]["uid"]
            if change == "ADDED":
                pod = Pod(self, manifest, next(numbers))
                self.history.append(pod)
                self.pods[uid] = pod
                threading.Thread(target=pod.live, daemon=True).start()
            elif change == "DELETED":
                self.pods.pop(uid).is_deleted.set()
            elif "deletionTimestamp" in manifest["metadata"]:
                self.pods[uid].is_deleted.set()

    def follow_endpoints(self) -> None:
        for change, endpoint_slice in self.api.watch("/apis/discovery.k8s.io/v1/endpointslices"):
            uid = endpoint_slice["metadata"]["uid"]
            if change == "DELETED":
                del self.endpoint_slices[uid]
            else:
                self.endpoint_slices[uid] = endpoint_slice
            self.write_hosts(self.pods_in(endpoint_slice["metadata"]["namespace"]))

    def pods_in(self, namespace: str) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if pod.namespace == namespace]

    def ready_endpoints(self, namespace: str) -> Iterator[tuple[str, Any, Any]]:
        """The name of a Service, one of its endpoints, and its ports."""
        for endpoint_slice in list(self.endpoint_slices.values()):
            metadata = endpoint_slice["metadata"]
            for endpoint in endpoint_slice["endpoints"] or []:
                if metadata["namespace"] == namespace and endpoint["conditions"]["ready"]:
                    yield metadata["labels"]["kubernetes.io/service-name"], endpoint, endpoint_slice["ports"]

    def write_hosts(self, pods: list[Pod]) -> None:
        """Gives the pods the names of the Services in their namespace, as if all were headless."""
        with self.hosts_lock:
            for pod in pods:
                lines = []
                for service, endpoint, _ in self.ready_endpoints(pod.namespace):
                    address = endpoint["addresses"][0]
                    lines.append(f"{address} {service}.{pod.namespace}.svc\n")
                    if "hostname" in endpoint:
                        lines.append(f"{address} {endpoint['hostname']}.{service}.{pod.namespace}.svc\n")
                # A pod without a sandbox gets the file when that is made.
                with contextlib.suppress(FileNotFoundError):
                    write_file(pod.root / "etc/hosts", "".join(lines))
