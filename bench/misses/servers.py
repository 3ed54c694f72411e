"""Caches under test: a server on a port of its own, and a connection to it."""

import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack

MEGABYTES = 16


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


class Server:
    """A server that speaks RESP. It ends with `stack`."""

    def __init__(self, program: str, policy: str, stack: ExitStack) -> None:
        port = free_port()
        options = self.options(port, policy, stack.enter_context(tempfile.TemporaryDirectory()))
        process = subprocess.Popen([program, *options], stdout=subprocess.DEVNULL)
        stack.callback(process.wait)
        stack.callback(process.kill)
        while process.poll() is None:
            try:
                self.socket = stack.enter_context(socket.create_connection(("127.0.0.1", port), 30))
            except OSError:
                time.sleep(0.02)
                continue
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.replies = self.socket.makefile("rb", 1 << 17)
            return
        sys.exit(f"{program} does not start with {policy}")

    def options(self, port: int, policy: str, folder: str) -> list[str]:
        limit = ["--maxmemory", f"{MEGABYTES}mb", "--maxmemory-policy", policy]
        return ["--bind", "127.0.0.1", "--port", str(port), "--dir", folder, "--save", "", *limit]

    def missing(self, keys: list[int]) -> list[int]:
        self.socket.sendall(
            b"*%d\r\n$4\r\nMGET\r\n" % (len(keys) + 1) + b"".join(b"$10\r\nk%09d\r\n" % key for key in keys)
        )
        while (line := self.replies.readline()) == b"+OK\r\n":
            pass
        assert line.startswith(b"*"), line
        missed = []
        for key in keys:
            length = int(self.replies.readline()[1:])
            if length < 0:
                missed.append(key)
            else:
                self.replies.read(length + 2)
        return missed

    def set_request(self, key: int, size: int, ttl: int) -> bytes:
        expiry = b"$2\r\nEX\r\n$%d\r\n%d\r\n" % (len(str(ttl)), ttl) if ttl else b""
        return b"*%d\r\n$3\r\nSET\r\n$10\r\nk%09d\r\n$%d\r\n%s\r\n%s" % (
            5 if ttl else 3,
            key,
            size,
            b"v" * size,
            expiry,
        )

    def items(self) -> int:
        self.socket.sendall(b"DBSIZE\r\n")
        while (line := self.replies.readline()) == b"+OK\r\n":
            pass
        return int(line[1:])


class Memcached(Server):
    def options(self, port: int, policy: str, folder: str) -> list[str]:
        return ["-l", "127.0.0.1", "-p", str(port), "-m", str(MEGABYTES), "-t", "1", "-u", "nobody"]

    def missing(self, keys: list[int]) -> list[int]:
        self.socket.sendall(b"get %s\r\n" % b" ".join(b"k%09d" % key for key in keys))
        found = set()
        while (line := self.replies.readline()) != b"END\r\n":
            _, name, _, length = line.split()
            found.add(int(name[1:]))
            self.replies.read(int(length) + 2)
        return [key for key in keys if key not in found]

    def set_request(self, key: int, size: int, ttl: int) -> bytes:
        return b"set k%09d 0 %d %d noreply\r\n%s\r\n" % (key, ttl, size, b"v" * size)

    def items(self) -> int:
        self.socket.sendall(b"stats\r\n")
        stats = dict(line.split()[1:3] for line in iter(self.replies.readline, b"END\r\n"))
        return int(stats[b"curr_items"])
