"""A release of the Helm chart in a namespace of its own, and its clients, for the tests of chart_tests.py."""

import contextlib
import itertools
import random
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from kubelet import API_HOST, PROGRAM, Kubelet, Pod

REPOSITORY = Path(__file__).resolve().parents[2]
CHART = REPOSITORY / "packaging/helm"
# Its name differs from the chart's, as that of most releases does.
RELEASE = "cache"
PASSWORD = "open 'sesame' now"
NODE_PASSWORD = 'for the "nodes" only'
TIMEOUT_S = 300
KEYS = 1000


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timeout: {what}"
        time.sleep(0.5)


class Refused(Exception):
    """An error reply."""


class Client:
    def __init__(self, host: str, port: int, tls: ssl.SSLContext | None) -> None:
        self.host = host
        self.connection = socket.create_connection((host, port), 60)
        if tls is not None:
            self.connection = tls.wrap_socket(self.connection, server_hostname=API_HOST)
        self.replies = self.connection.makefile("rb")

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


class Release:
    def __init__(self, kubelet: Kubelet, namespace: str) -> None:
        self.kubelet = kubelet
        self.namespace = namespace
        self.chart = CHART
        # The name of the StatefulSet.
        self.name = RELEASE
        self.values_file = ""
        # The pods of all tests share a few cores, so a group must not take a slow member for dead.
        self.settings: dict[str, object] = {"stopPauseSeconds": 2, "maxmemoryMi": 64, "config.group-timeout": 3000}
        # The keys whose writes were acknowledged.
        self.keys: list[str] = []
        labels = {f"pod-security.kubernetes.io/{action}": "restricted" for action in ("enforce", "warn")}
        kubelet.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        self.write_secret("squall", {"password": PASSWORD + "\n", "node-password": NODE_PASSWORD + "\r\n"})
        self.write_secret("squall-tls", self.certificate())

    def certificate(self) -> dict[str, str]:
        return {name: (self.kubelet.work / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")}

    def write_secret(self, name: str, files: dict[str, str]) -> None:
        literals = [f"--from-literal={key}={text}" for key, text in files.items()]
        self.kubectl("delete", "secret", name, "--ignore-not-found")
        self.kubectl("create", "secret", "generic", name, *literals)

    def attempt(self, program: str, *words: str) -> subprocess.CompletedProcess[str]:
        command = [program, "--namespace", self.namespace, *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=2 * TIMEOUT_S)

    def kubectl(self, *words: str) -> None:
        ended = self.attempt("kubectl", "--warnings-as-errors", *words)
        assert ended.returncode == 0, ended.stderr

    def attempt_helm(self, changes: dict[str, object], *options: str) -> subprocess.CompletedProcess[str]:
        if "--reuse-values" not in options:
            changes = self.settings | changes
            options += (f"--values={CHART}/ci/{self.values_file}",)
        settings = [f"--set={name}={value}" for name, value in changes.items()]
        return self.attempt("helm", "upgrade", "--install", RELEASE, str(self.chart), *settings, *options)

    def apply(self, changes: dict[str, object], *options: str) -> None:
        """Installs or upgrades the release. The changes stay for later calls."""
        ended = self.attempt_helm(changes, *options)
        assert ended.returncode == 0, ended.stderr
        assert "PodSecurity" not in ended.stderr, ended.stderr
        self.settings |= changes

    def refuses(self, changes: dict[str, object], advice: str) -> None:
        ended = self.attempt_helm(changes)
        assert ended.returncode != 0 and advice in ended.stderr, f"{changes}: {ended.stderr}"

    def install(self, values_file: str, changes: dict[str, object]) -> None:
        """Installs the release, and writes keys."""
        self.values_file = values_file
        self.apply(changes)
        self.settle()
        client = self.connect()
        for number in range(KEYS):
            client.call("SET", f"first:{number}", "1")
            self.keys.append(f"first:{number}")

    def uninstall(self) -> None:
        ended = self.attempt("helm", "uninstall", RELEASE)
        assert ended.returncode == 0, ended.stderr

    def pods(self) -> list[Pod]:
        """The servers, also those that are ending."""
        pods = self.kubelet.pods_in(self.namespace)
        return sorted((pod for pod in pods if pod.container["name"] == "squall"), key=lambda pod: pod.name)

    def stateful_set(self) -> Any:
        return self.kubelet.api.call("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")

    def is_rolled_out(self) -> bool:
        stateful_set = self.stateful_set()
        status = stateful_set["status"]
        if status.get("observedGeneration") != stateful_set["metadata"]["generation"]:
            return False
        size = stateful_set["spec"]["replicas"]
        pods = self.pods()
        counts = [len(pods), status.get("updatedReplicas", 0), status.get("readyReplicas", 0), len(self.endpoints())]
        return counts == [size] * 4 and all(pod.is_ready and not pod.is_deleted.is_set() for pod in pods)

    def settle(self) -> None:
        """Waits until all pods are up to date and well, and checks that no key is lost."""
        until("the rollout", self.is_rolled_out)
        pods = self.pods()
        assert all(pod.passes("livenessProbe") for pod in pods)
        if "cluster-enabled yes" in self.configuration_of(pods[0]):
            first = self.connect_to(pods[0].ip, 6379)
            until("the plan", lambda: f" on {len(pods)} node" in self.settled_plan(first))
        until("status", lambda: pods[0].execute([PROGRAM, "status"]) == 0)
        self.check_keys()

    @staticmethod
    def settled_plan(client: Client) -> str:
        line = str(client.call("CLUSTER", "PLAN")[0])
        return line if line.startswith("settled") else ""

    @staticmethod
    def configuration_of(pod: Pod) -> str:
        return (pod.root / "etc/squall/squall.conf").read_text()

    def check_keys(self) -> None:
        keys = list(self.keys)
        if keys:
            lost = self.connect().call("MGET", *keys).count(None)
            assert lost == 0, f"{lost} of {len(keys)} keys are lost"

    def endpoints(self) -> list[tuple[str, int]]:
        """Where the clients' Service leads."""
        endpoints = self.kubelet.ready_endpoints(self.namespace)
        wanted = f"{self.name}-client"
        return [(each["addresses"][0], ports[0]["port"]) for service, each, ports in endpoints if service == wanted]

    def connect(self) -> Client:
        """Connects to any endpoint of the clients' Service, as kube-proxy does."""
        endpoints = self.endpoints()
        if not endpoints:
            raise ConnectionError("the Service has no endpoint")
        return self.connect_to(*random.choice(endpoints))

    def connect_to(self, host: str, port: int) -> Client:
        pod = next(pod for pod in self.kubelet.history if pod.ip == host)
        volumes = [volume["name"] for volume in pod.spec["volumes"]]
        tls = None
        if "tls" in volumes:
            tls = ssl.create_default_context(cafile=self.kubelet.work / "ca.crt")
            tls.load_cert_chain(self.kubelet.work / "tls.crt", self.kubelet.work / "tls.key")
        client = Client(host, port, tls)
        if "auth" in volumes:
            client.call("AUTH", PASSWORD)
        return client

    @contextlib.contextmanager
    def writing(self, first: Client | None = None) -> Iterator[list[Client]]:
        """A plain client writes new keys meanwhile. It may have to reconnect, but gets no other error than that of a
        stopping server, and always finds a ready pod. Yields the list of its connections."""
        stop = threading.Event()
        clients = [first or self.connect()]

        def write() -> None:
            for attempt in itertools.count():
                if stop.wait(0.05):
                    return
                key = f"later:{len(self.keys)}:{attempt}"
                try:
                    clients[-1].call("SET", key, "1")
                    self.keys.append(key)
                except (ConnectionError, ssl.SSLError, Refused) as error:
                    if isinstance(error, Refused) and "This server is stopping" not in str(error):
                        raise
                    assert self.endpoints(), "no pod is ready"
                    # A pod that has crashed stays in the Service for a moment.
                    with contextlib.suppress(ConnectionError, ssl.SSLError):
                        clients.append(self.connect())

        with ThreadPoolExecutor(1) as executor:
            writer = executor.submit(write)
            try:
                yield clients
                count = len(self.keys)
                until("a further write", lambda: len(self.keys) > count or writer.done())
            finally:
                stop.set()
            writer.result()
        self.check_keys()
