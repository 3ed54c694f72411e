#!/usr/bin/env python3
"""Counts the instructions of lone requests with Valgrind, and fails if one takes a tenth more than is recorded.

The count covers the task of the connection: reading, the turn, and writing. It leaves out the event loop and the
timers, whose share depends on the speed of the machine. Counts are recorded for each profile: `.ci/run` checks
`dev`, and `.ci/weekly` checks `release`, which users get. They change with the compiler, too.
"""

import argparse
import contextlib
import hashlib
import json
import os
import platform
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
RECORDED = ROOT / "tests/instructions.json"
GROWTH_MAX = 0.1
REPETITIONS = 500
TIMEOUT_S = 120
COUNTED_FUNCTION = "<squall_driver::connection::Connection<*> as core::future::future::Future>::poll"

SCRIPT = "return redis.call('GET', KEYS[1])"
DIGEST = hashlib.sha1(SCRIPT.encode()).hexdigest()
# In the order in which they run, each with its reply.
REQUESTS = [
    (["SET", "key", "value"], "+OK\r\n"),
    (["GET", "key"], "$5\r\nvalue\r\n"),
    (["EVALSHA", DIGEST, "1", "key"], "$5\r\nvalue\r\n"),
]


def build(profile: str) -> Path:
    subprocess.run(["cargo", "build", f"--profile={profile}", "--bin", "squall-server"], cwd=ROOT, check=True)
    folder = "debug" if profile == "dev" else profile
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / folder / "squall-server"


@contextlib.contextmanager
def profiled(server: Path, folder: Path) -> Iterator[tuple[int, socket.socket]]:
    """The process id of a server under callgrind, and a connection to it."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    valgrind = ["valgrind", "--quiet", "--tool=callgrind", "--callgrind-out-file=profile"]
    # A command under Valgrind may be slow enough for the slow log.
    options = ["--bind", "127.0.0.1", "--port", str(port), "--save", "", "--slowlog-log-slower-than", "1000000000"]
    command = [*valgrind, f"--toggle-collect={COUNTED_FUNCTION}", str(server.resolve()), *options]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
        try:
            with connect(port, process) as connection:
                yield process.pid, connection
        finally:
            process.kill()


def connect(port: int, process: subprocess.Popen[bytes]) -> socket.socket:
    """Waits until the server has loaded its dataset."""
    deadline = time.monotonic() + TIMEOUT_S
    while process.poll() is None and time.monotonic() < deadline:
        time.sleep(0.1)
        with contextlib.suppress(ConnectionRefusedError):
            connection = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
            connection.sendall(b"DBSIZE\r\n")
            if connection.recv(1024) == b":0\r\n":
                return connection
            connection.close()
    sys.exit("the server has not started")


def repeat(connection: socket.socket, words: list[str], expected: str, times: int) -> None:
    request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    for _ in range(times):
        connection.sendall(request.encode())
        if (reply := connection.recv(1024).decode()) != expected:
            sys.exit(f"{words[0]} was answered with {reply!r}")


def tell_callgrind(pid: int, order: str) -> None:
    # The server's timers wake it for the order, so vgdb needs no right to trace.
    command = ["vgdb", "--max-invoke-ms=0", f"--pid={pid}", order]
    subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S)


def count(server: Path) -> dict[str, int]:
    counts = {}
    with tempfile.TemporaryDirectory() as folder, profiled(server, Path(folder)) as (pid, connection):
        repeat(connection, ["SCRIPT", "LOAD", SCRIPT], f"${len(DIGEST)}\r\n{DIGEST}\r\n", 1)
        for number, (words, reply) in enumerate(REQUESTS, 1):
            # The first requests allocate what later ones use again.
            repeat(connection, words, reply, 20)
            tell_callgrind(pid, "zero")
            repeat(connection, words, reply, REPETITIONS)
            tell_callgrind(pid, "dump")
            total = re.search(r"^totals: ([1-9]\d*)", Path(folder, f"profile.{number}").read_text(), re.MULTILINE)
            if total is None:
                sys.exit(f"nothing was counted: does the server still have `{COUNTED_FUNCTION}`?")
            counts[words[0]] = int(total[1]) // REPETITIONS
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", nargs="?", type=Path, help="squall-server; by default it is built")
    parser.add_argument("--profile", choices=["dev", "release"], default="dev", help="the profile of the server")
    parser.add_argument("--record", action="store_true", help=f"write the counts to {RECORDED.name}")
    arguments = parser.parse_args()
    counts = count(arguments.server or build(arguments.profile))
    key = platform.machine() if arguments.profile == "dev" else f"{platform.machine()} {arguments.profile}"
    recorded: dict[str, dict[str, int]] = json.loads(RECORDED.read_text())
    if arguments.record:
        recorded[key] = counts
        RECORDED.write_text(json.dumps(recorded, indent=2) + "\n")
    if (before := recorded.get(key)) is None:
        print(f"{counts}: no counts are recorded for {key}")
        return
    for name, now in counts.items():
        change = f"{now / before[name] - 1:+.1%} from {before[name]}" if name in before else "and none are recorded"
        print(f"{name:8} {now:7} instructions, {change}")
    if grown := [name for name, then in before.items() if counts[name] > then * (1 + GROWTH_MAX)]:
        remedy = f"tests/instructions.py --profile {arguments.profile} --record"
        sys.exit(f"grown by over {GROWTH_MAX:.0%}: {', '.join(grown)}. If that is meant: {remedy}")


if __name__ == "__main__":
    main()
