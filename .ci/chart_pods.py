#!/usr/bin/env python3
"""chart_pods.py SERVER: runs the pods that `helm template` renders as processes, and shrinks and grows their cluster.

This program does the work of Kubernetes: volumes, names, probes, hooks, and the one request that pods send to the API
server. It runs in namespaces of its own, with a private loopback interface, /etc and /run.
"""

import functools
import http.server
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped, unused-ignore]

CHART = Path(__file__).resolve().parent.parent / "packaging/helm"
SERVER = os.path.abspath(sys.argv[1])
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TOKEN = "token-of-the-pods"
PASSWORD, NODE_PASSWORD = "open 'sesame' now", 'for the "nodes" only'
TIMEOUT_S = 240
KEYS = 2000


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timeout: {what}"
        time.sleep(0.5)


def write_files(folder: Path, files: dict[str, str]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / f".{name}").write_text(text)
        (folder / f".{name}").replace(folder / name)


def make_certificate(folder: Path) -> dict[str, str]:
    """An authority, and a certificate for the API server, the pods and their clients."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    for options in (
        "-subj /CN=authority -keyout ca.key -out ca.crt",
        "-subj /CN=squall -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key"
        " -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1",
    ):
        subprocess.run(f"{new} {options}".split(), cwd=folder, check=True, capture_output=True)
    return {name: (folder / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")}


class Api(http.server.ThreadingHTTPServer):
    """Tells the size of the StatefulSet, as far as the rendered Role allows."""

    def __init__(self, certificates: Path) -> None:
        super().__init__(("127.0.0.1", 0), ApiRequest)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificates / "tls.crt", certificates / "tls.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.objects: dict[tuple[str, str], Any] = {}
        self.is_down = False
        self.failed_requests = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def answer(self, path: str, authorization: str) -> tuple[int, object]:
        if self.is_down:
            self.failed_requests += 1
            return 503, {}
        rules = self.objects.get(("Role", "squall"), {}).get("rules", [])
        allowed = [
            f"/apis/{rule['apiGroups'][0]}/v1/namespaces/default/"
            + rule["resources"][0].replace("/", f"/{rule['resourceNames'][0]}/")
            for rule in rules
            if "get" in rule["verbs"]
        ]
        if authorization != f"Bearer {TOKEN}" or path not in allowed:
            return 403, {}
        return 200, {"kind": "Scale", "spec": {"replicas": self.objects["StatefulSet", "squall"]["spec"]["replicas"]}}


class ApiRequest(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        assert isinstance(self.server, Api)
        status, body = self.server.answer(self.path, self.headers["Authorization"])
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


class Pod:
    """A container with process ids of its own, so that its probes find the server as process 1."""

    def __init__(self, ordinal: int, container: Any, volume: Path, api: Api) -> None:
        self.name, self.ip, self.container, self.volume = f"squall-{ordinal}", address_of(ordinal), container, volume
        fields = {"metadata.name": self.name, "status.podIP": self.ip}
        self.environment = {
            "PATH": os.environ["PATH"],
            "SQUALL_CONTAINER": "1",
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(api.server_port),
        }
        for variable in container["env"]:
            if "value" in variable:
                self.environment[variable["name"]] = variable["value"]
                continue
            field = variable["valueFrom"]["fieldRef"]["fieldPath"]
            self.environment[variable["name"]] = fields.get(field, f"machine-{ordinal}")
        arguments = [re.sub(r"\$\((\w+)\)", lambda name: self.environment[name[1]], word) for word in container["args"]]
        own_address = ["--bind", self.ip, "--bind-source-addr", self.ip, "--metrics-bind", self.ip]
        volume.mkdir(exist_ok=True)
        with open(volume / "log", "a") as log:
            self.process = subprocess.Popen(
                ["unshare", "--pid", "--kill-child", "--mount-proc", SERVER, "--container", *arguments, *own_address],
                cwd=volume,
                env=self.environment,
                stdout=log,
                stderr=log,
            )

    def server_pid(self) -> int:
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        until(f"{self.name} starts", lambda: children.read_text() or self.process.poll() is not None)
        return int(children.read_text())

    def execute(self, command: list[str]) -> subprocess.CompletedProcess[str]:
        enter = ["nsenter", "--target", str(self.server_pid()), "--mount", "--pid", "--preserve-credentials"]
        return subprocess.run([*enter, SERVER, *command[1:]], env=self.environment, capture_output=True, text=True)

    def passes(self, probe: str) -> bool:
        assert self.process.poll() is None, f"{self.name} has ended: {self.log()}"
        return self.execute(self.container[probe]["exec"]["command"]).returncode == 0

    def end(self) -> None:
        hook = self.execute(self.container["lifecycle"]["preStop"]["exec"]["command"] + ["--bind", self.ip])
        assert hook.returncode == 0, hook.stderr
        os.kill(self.server_pid(), signal.SIGTERM)
        assert self.process.wait(TIMEOUT_S) == 0, self.log()

    def log(self) -> str:
        return (self.volume / "log").read_text()


def address_of(ordinal: int) -> str:
    return f"127.0.0.{10 + ordinal}"


class Release:
    def __init__(self, api: Api, folder: Path, secrets: dict[str, dict[str, str]], values: str, settings: str) -> None:
        self.api, self.folder, self.secrets, self.values, self.settings = api, folder, secrets, values, settings
        self.pods: dict[int, Pod] = {}
        self.endings = ThreadPoolExecutor(16)
        folder.mkdir()

    def apply(self, nodes: int) -> None:
        """Renders the chart, and starts the pods that are missing."""
        settings = f"{self.settings},nodes={nodes},stopPauseSeconds=1,maxmemoryMi=64"
        command = ["helm", "template", "squall", str(CHART), "-f", f"{CHART}/ci/{self.values}", "--set", settings]
        rendered = yaml.safe_load_all(subprocess.check_output(command))
        self.api.objects = objects = {(each["kind"], each["metadata"]["name"]): each for each in rendered}
        spec = objects["StatefulSet", "squall"]["spec"]["template"]["spec"]
        assert spec["serviceAccountName"] == objects["RoleBinding", "squall"]["subjects"][0]["name"]
        assert not objects["Service", "squall-client"]["spec"].get("publishNotReadyAddresses")
        assert {"port": 16379} not in objects["NetworkPolicy", "squall"]["spec"]["ingress"][1]["ports"]
        container = spec["containers"][0]
        paths = {mount["name"]: Path(mount["mountPath"]) for mount in container["volumeMounts"]}
        for volume in spec["volumes"]:
            if "secret" in volume:
                write_files(paths[volume["name"]], self.secrets[volume["secret"]["secretName"]])
            else:
                write_files(paths[volume["name"]], objects["ConfigMap", volume["configMap"]["name"]]["data"])
        self.publish_names(set(self.pods) | set(range(nodes)))
        for ordinal in sorted(set(range(nodes)) - set(self.pods)):
            self.pods[ordinal] = Pod(ordinal, container, self.folder / str(ordinal), self.api)

    def publish_names(self, ordinals: set[int]) -> None:
        names = ("squall.default.svc", "squall-{}.squall.default.svc")
        lines = (f"{address_of(ordinal)} {name.format(ordinal)}\n" for ordinal in sorted(ordinals) for name in names)
        write_files(Path("/etc"), {"hosts": "".join(lines)})

    def end(self, ordinals: range, meanwhile: Callable[[], None] = lambda: None) -> None:
        """Ends these pods at the same time, as Kubernetes does."""
        endings = [self.endings.submit(self.pods[ordinal].end) for ordinal in ordinals]
        meanwhile()
        for ordinal, ending in zip(ordinals, endings, strict=True):
            ending.result(TIMEOUT_S)
            del self.pods[ordinal]
        self.publish_names(set(self.pods))

    def settle(self) -> None:
        for pod in self.pods.values():
            until(f"{pod.name} is ready", functools.partial(pod.passes, "readinessProbe"))
            assert pod.passes("livenessProbe")
        first = self.connect(0, 6379)
        until("the plan", lambda: re.match(f"settled: .* on {len(self.pods)} node", first.call("CLUSTER", "PLAN")[0]))
        until("status", lambda: self.pods[0].execute(["squall-server", "status"]).returncode == 0)

    def connect(self, ordinal: int, port: int = 6380) -> "Client":
        client = Client(address_of(ordinal), port, "tls" in self.values)
        if "options" not in self.values:
            client.call("AUTH", PASSWORD)
        return client

    def kill(self) -> None:
        for pod in self.pods.values():
            pod.process.kill()
            pod.process.wait()


class Refused(Exception):
    """An error reply."""


class Client:
    def __init__(self, host: str, port: int, uses_tls: bool) -> None:
        connection = socket.create_connection((host, port), TIMEOUT_S)
        if uses_tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations("/etc/squall-tls/ca.crt")
            context.load_cert_chain("/etc/squall-tls/tls.crt", "/etc/squall-tls/tls.key")
            connection = context.wrap_socket(connection, server_hostname="127.0.0.1")
        self.connection, self.replies = connection, connection.makefile("rb")

    def call(self, *words: str) -> Any:
        request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        self.connection.sendall(request.encode())
        return self.read()

    def read(self) -> Any:
        line = self.replies.readline().decode()
        if not line:
            raise ConnectionError("closed")
        kind, rest = line[0], line[1:-2]
        if kind == "-":
            raise Refused(rest)
        if kind == "$":
            return None if rest == "-1" else self.replies.read(int(rest) + 2)[:-2].decode()
        return [self.read() for _ in range(int(rest))] if kind == "*" else rest


def write_until(stop: threading.Event, release: Release, client: Client) -> tuple[int, int]:
    """Writes one new key after the other. Returns how many, and how often it had to reconnect. No error is allowed."""
    written = reconnects = 0
    while not stop.wait(0.01):
        try:
            client.call("SET", f"during:{written}", "1")
            written += 1
        except (ConnectionError, ssl.SSLError):
            client, reconnects = release.connect(0), reconnects + 1
    return written, reconnects


def assert_keys(release: Release, prefix: str, count: int) -> None:
    client = release.connect(max(release.pods))
    missing = [number for number in range(count) if client.call("GET", f"{prefix}:{number}") != "1"]
    assert not missing, f"{len(missing)} of {count} keys are lost"


def shrink_and_grow(release: Release, nodes: int, fewer: int) -> None:
    release.apply(nodes)
    release.settle()
    client = release.connect(nodes - 1)
    for number in range(KEYS):
        client.call("SET", f"before:{number}", "1")
    for pod in release.pods.values():
        shown = Path(f"/proc/{pod.server_pid()}/cmdline").read_text() + str(pod.environment) + pod.log()
        assert "sesame" not in shown and "for the" not in shown, f"{pod.name} shows a password"
        assert "Preview: the Helm chart. " in pod.log(), f"{pod.name} does not name the preview"

    def wait_for_the_api() -> None:
        until("the hooks ask again", lambda: release.api.failed_requests >= 3 * (nodes - fewer))
        assert all(pod.passes("readinessProbe") for pod in release.pods.values())
        release.api.is_down = False

    stop = threading.Event()
    writing = release.endings.submit(write_until, stop, release, client)
    try:
        release.api.is_down, release.api.failed_requests = True, 0
        release.apply(fewer)
        release.end(range(fewer, nodes), meanwhile=wait_for_the_api)
        release.settle()
    finally:
        stop.set()
    written, reconnects = writing.result(TIMEOUT_S)
    assert written > 0 and reconnects == 1, f"{written} writes, {reconnects} reconnects"
    assert_keys(release, "before", KEYS)
    assert_keys(release, "during", written)

    release.apply(nodes)
    release.settle()
    assert_keys(release, "before", KEYS)

    node_id = release.connect(nodes - 1, 6379).call("CLUSTER", "MYID")
    release.end(range(nodes - 1, nodes))
    release.apply(nodes)
    release.settle()
    assert release.connect(nodes - 1, 6379).call("CLUSTER", "MYID") == node_id, "a restart is no drain"

    # Uninstalling takes the Role and the names away before the pods have ended.
    release.api.objects = {}
    release.publish_names(set())
    release.end(range(nodes))
    print(
        f"{release.values}, {release.settings}: {nodes} pods, {fewer}, {nodes}; {written} writes meanwhile", flush=True
    )


def refuse_empty_password(release: Release) -> None:
    release.apply(1)
    pod = release.pods[0]
    assert pod.process.wait(TIMEOUT_S) != 0 and "is empty" in pod.log(), pod.log()


def main() -> None:
    if os.getpid() != 1:
        namespaces = ["--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])
    work = Path(tempfile.mkdtemp())
    certificate = make_certificate(work)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for folder in ("/run", "/etc"):
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", folder], check=True)
    write_files(Path("/etc"), {"host.conf": "multi on\n", "nsswitch.conf": "hosts: files\n"})
    write_files(ACCOUNT, {"token": TOKEN, "namespace": "default", "ca.crt": certificate["ca.crt"]})
    api = Api(work)
    passwords = {"password": PASSWORD + "\n", "node-password": NODE_PASSWORD + "\r\n"}
    secrets = {"squall": passwords, "squall-tls": certificate, "empty": passwords | {"password": "\n"}}
    runs: list[tuple[str, str, Callable[[Release], None]]] = [
        ("plain-values.yaml", "replicas=0,auth.secret=empty", refuse_empty_password),
        # Each pod that leaves has the only copy of its keys.
        ("plain-values.yaml", "replicas=0", lambda release: shrink_and_grow(release, 4, 2)),
        ("tls-values.yaml", "replicas=1", lambda release: shrink_and_grow(release, 8, 6)),
        ("options-values.yaml", "groups=true", lambda release: shrink_and_grow(release, 6, 3)),
    ]
    for number, (values, settings, run) in enumerate(runs):
        release = Release(api, work / str(number), secrets, values, settings)
        try:
            run(release)
        except BaseException:
            print(f"The volumes and logs are in {release.folder}", file=sys.stderr)
            raise
        finally:
            release.kill()
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
