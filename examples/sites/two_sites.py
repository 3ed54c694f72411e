"""Two sites on this machine, 80 ms apart, with a link that can be cut. The first argument names the server program."""

import contextlib
import queue
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import redis

ONE_WAY_SECONDS = 0.04
PATIENCE_SECONDS = 60


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        with contextlib.suppress(redis.RedisError):
            if condition():
                return
        if time.monotonic() > deadline:
            raise TimeoutError("the condition did not come true")
        time.sleep(0.02)


def show(what: str, seen: object, expected: object) -> None:
    print(f"{what}: {seen}")
    if seen != expected:
        sys.exit(f"expected {expected}")


def in_background(work: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Link:
    """A proxy that delays all data, and holds it back while `is_up` is clear."""

    def __init__(self) -> None:
        self.is_up = threading.Event()
        self.is_up.set()

    def lead_to(self, port: int) -> int:
        listener = socket.create_server(("127.0.0.1", 0))
        in_background(self.accept, listener, port)
        return int(listener.getsockname()[1])

    def accept(self, listener: socket.socket, port: int) -> None:
        while True:
            near, _ = listener.accept()
            try:
                far = socket.create_connection(("127.0.0.1", port))
            except OSError:
                near.close()
                continue
            for source, target in (near, far), (far, near):
                under_way: queue.Queue[tuple[float, bytes]] = queue.Queue()
                in_background(self.receive, source, under_way)
                in_background(self.deliver, under_way, target)

    def receive(self, source: socket.socket, under_way: queue.Queue[tuple[float, bytes]]) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                under_way.put((time.monotonic() + ONE_WAY_SECONDS, data))
        under_way.put((0, b""))

    def deliver(self, under_way: queue.Queue[tuple[float, bytes]], target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for due, data in iter(under_way.get, (0, b"")):
                time.sleep(max(0, due - time.monotonic()))
                self.is_up.wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


class Site:
    def __init__(self, name: str) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.name, self.port = name, int(free.getsockname()[1])
        self.url = f"redis://127.0.0.1:{self.port}"
        self.client = redis.Redis.from_url(self.url, decode_responses=True)

    def call(self, *words: object) -> object:
        return self.client.execute_command(*words)  # type: ignore[no-untyped-call]


@dataclass
class Sites:
    fra: Site
    nyc: Site
    link: Link

    def sync(self) -> None:
        """Waits until each site has the writes of the other."""
        for site in self.fra, self.nyc:
            if site.call("SITES", "WAIT", 1, PATIENCE_SECONDS * 1000) != 1:
                raise TimeoutError(f"the writes of {site.name} did not arrive")

    @contextlib.contextmanager
    def partition(self) -> Iterator[None]:
        self.sync()
        self.link.is_up.clear()
        yield
        self.link.is_up.set()
        self.sync()


@contextlib.contextmanager
def two_sites(*options: str) -> Iterator[Sites]:
    program = sys.argv[1] if len(sys.argv) > 1 else "squall-server"
    sites = Sites(Site("fra"), Site("nyc"), Link())
    with contextlib.ExitStack() as stack:
        for site, other in (sites.fra, sites.nyc), (sites.nyc, sites.fra):
            folder = stack.enter_context(tempfile.TemporaryDirectory())
            words = [program, "--bind", "127.0.0.1", "--port", str(site.port), "--dir", folder, "--appendonly", "yes"]
            words += [
                "--site-id",
                site.name,
                "--site-peers",
                f"{other.name}=127.0.0.1:{sites.link.lead_to(other.port)}",
            ]
            server = stack.enter_context(subprocess.Popen([*words, *options], stdout=subprocess.DEVNULL))
            stack.callback(server.kill)
        wait_until(lambda: sites.fra.call("DEL", "none") == sites.nyc.call("DEL", "none") == 0)
        yield sites
