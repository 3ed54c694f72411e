#!/usr/bin/env python3
"""Runs Sentinel clients against a real group of three in which a member fails, and prints the outages as Markdown.

The programs in the folder `sentinel` write, read at replicas and subscribe. Each does so once for every order of the
members' addresses, because it matters whether a client asks the failed member first. A figure is the longest time for
which one of these clients had no success, which includes its pause of 0.1 s between requests.
"""

import argparse
import contextlib
import itertools
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO, NamedTuple, TypeVar

from scorecard import HERE, LIBRARIES, prepare

PROGRAMS = {"redis-py": "with_redis_py.py", "ioredis": "with_ioredis.js", "node-redis": "with_node_redis.js"}
ACTIVITIES = ("write", "read", "message")
PASSWORD = "secret"
PAUSE_SECONDS = 0.1
START_SECONDS = 60
WATCH_SECONDS = 15
# A client that has had no success for this long at the end has not recovered.
STUCK_SECONDS = 3

Reply = str | list["Reply"]
T = TypeVar("T")


class Failure(NamedTuple):
    name: str
    hits_primary: bool
    signal: signal.Signals


FAILURES = [
    Failure("killed primary", True, signal.SIGKILL),
    Failure("frozen primary", True, signal.SIGSTOP),
    Failure("frozen replica", False, signal.SIGSTOP),
]


def read_reply(stream: BinaryIO) -> Reply:
    line = stream.readline().decode().rstrip()
    match line[:1], line[1:]:
        case "*", count:
            return [read_reply(stream) for _ in range(int(count))]
        case "$", size:
            return stream.read(int(size) + 2)[:-2].decode()
        case "+" | ":", text:
            return text
    raise ConnectionError(line or "the server has closed the connection")


def ask(port: int, request: str) -> Reply:
    with socket.create_connection(("127.0.0.1", port), timeout=5) as connection, connection.makefile("rb") as stream:
        connection.sendall(f"AUTH {PASSWORD}\r\n{request}\r\n".encode())
        read_reply(stream)
        return read_reply(stream)


def primary_among(ports: list[int]) -> int | None:
    for port in ports:
        with contextlib.suppress(OSError):
            if ask(port, "ROLE")[0] == "master":
                return port
    return None


def wait_for(what: str, attempt: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + START_SECONDS
    while not (result := attempt()):
        if time.monotonic() > deadline:
            raise RuntimeError(f"waited in vain for {what}")
        time.sleep(PAUSE_SECONDS)
    return result


class Program:
    """A running program. For each success it prints the activity and the number of the client, and what it wrote."""

    def __init__(self, command: str, orders: list[str]) -> None:
        self.successes: dict[tuple[str, int], list[float]] = defaultdict(list)
        self.acknowledged: set[str] = set()
        self.clients = range(len(orders))
        words = ["env", *shlex.split(command), *orders]
        self.process = subprocess.Popen(words, cwd=HERE / "sentinel", stdout=subprocess.PIPE, text=True)
        self.listener = threading.Thread(target=self.listen)
        self.listener.start()

    def listen(self) -> None:
        for line in self.process.stdout or ():
            activity, client, *written = line.split()
            self.successes[activity, int(client)].append(time.monotonic())
            self.acknowledged.update(written)

    def is_at_work(self) -> bool:
        if self.process.poll() is not None:
            raise RuntimeError(f"a program has ended: {self.process.args!r}")
        return len(self.successes) == len(ACTIVITIES) * len(self.clients)

    def stop(self) -> None:
        end(self.process)
        self.listener.join()

    def outage(self, activity: str, began: float, ended: float) -> str:
        times = [
            [began, *(at for at in self.successes[activity, client] if began < at < ended), ended]
            for client in self.clients
        ]
        longest = max(later - earlier for moments in times for earlier, later in itertools.pairwise(moments))
        stuck = sum(ended - moments[-2] > STUCK_SECONDS for moments in times)
        return f"**over {longest:.0f} s** for {stuck} of {len(times)}" if stuck else f"{longest:.1f} s"


def end(process: subprocess.Popen[str]) -> None:
    process.kill()
    process.wait()


def start_member(server: list[str], folder: Path, port: int, ports: list[int]) -> subprocess.Popen[str]:
    (folder / str(port)).mkdir()
    settings = f"--port {port} --bind 127.0.0.1 --requirepass {PASSWORD} --masterauth {PASSWORD}".split()
    members = ["--group-members", *(f"127.0.0.1:{port}" for port in ports)]
    command = [*server, *settings, *members]
    return subprocess.Popen(command, cwd=folder / str(port), stdout=subprocess.DEVNULL, text=True)


def is_complete(primary: int) -> bool:
    return "group_members_online:3" in ask(primary, "INFO replication")


def replica_in_use(replicas: set[int]) -> int:
    """A replica at which each library reads. They choose by chance, and an unused one would fail unnoticed."""
    for port in sorted(replicas):
        readers = "".join(line for line in str(ask(port, "CLIENT LIST")).splitlines() if "cmd=scard" in line)
        if all(f"lib-name={name}" in readers for name in PROGRAMS):
            return port
    raise RuntimeError("no replica has readers of each library; try again")


def publish(ports: list[int]) -> None:
    """Sends the subscribers a message. It does not go through a library, whose outage would hide theirs."""
    if primary := primary_among(ports):
        with contextlib.suppress(OSError):
            ask(primary, "PUBLISH news hello")


def play(server: list[str], ports: list[int], commands: dict[str, str], failure: Failure) -> dict[str, list[str]]:
    """Returns the cells of each library's row."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        members = {}
        for port in ports:
            members[port] = start_member(server, folder, port, ports)
            stack.callback(end, members[port])
        wait_for("the group", lambda: (primary := primary_among(ports)) and is_complete(primary))

        orders = [",".join(map(str, order)) for order in itertools.permutations(ports)]
        programs = {}
        for name, command in commands.items():
            programs[name] = Program(command, orders)
            stack.callback(programs[name].stop)

        def are_at_work() -> bool:
            publish(ports)
            return all(program.is_at_work() for program in programs.values())

        wait_for("the clients", are_at_work)
        primary = wait_for("a primary", lambda: primary_among(ports))
        victim = primary if failure.hits_primary else replica_in_use(set(ports) - {primary})
        survivors = [port for port in ports if port != victim]
        members[victim].send_signal(failure.signal)
        began = time.monotonic()
        while (ended := time.monotonic()) < began + WATCH_SECONDS:
            publish(survivors)
            time.sleep(PAUSE_SECONDS)

        for program in programs.values():
            program.is_at_work()
            program.stop()
        stored = set(map(str, ask(wait_for("a primary", lambda: primary_among(survivors)), "SMEMBERS written")))
        return {
            name: [
                *(program.outage(activity, began, ended) for activity in ACTIVITIES),
                str(len(program.acknowledged - stored)),
            ]
            for name, program in programs.items()
        }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", help="the program squall-server")
    parser.add_argument("--settings", default="", help="for each member, as in --settings='--group-timeout 1000'")
    parser.add_argument("--port", type=int, default=24100, help="the first of nine free ports")
    parser.add_argument("--packages", type=Path, default=HERE / "../../target/tmp/clients", help="where to install")
    options = parser.parse_args()
    program = shutil.which(options.server) or parser.error(f"{options.server} is not found")
    server = [os.path.abspath(program), *shlex.split(options.settings)]
    # The members are ended on the way out, which a frozen one would never do by itself.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    commands, played = {}, {}
    try:
        for name, file in PROGRAMS.items():
            library = LIBRARIES[name]._replace(program=file)
            folder = options.packages.resolve() / f"{name}-{library.version}"
            commands[f"{name} {library.version}"] = prepare(library, folder)
        for number, failure in enumerate(FAILURES):
            print(f"playing a {failure.name}", file=sys.stderr)
            ports = [options.port + 3 * number + member for member in range(3)]
            played[failure.name] = play(server, ports, commands, failure)
    except (OSError, RuntimeError, subprocess.CalledProcessError) as error:
        print(error, file=sys.stderr)
        return 1
    print("| library | failure | writes | reads at replicas | subscriber | acknowledged writes lost |")
    print("| --- | --- | --- | --- | --- | --- |")
    for name in commands:
        for row, (what, cells) in enumerate(played.items()):
            print(f"| {'' if row else name} | {what} | {' | '.join(cells[name])} |")
    return int(any(row[-1] != "0" for cells in played.values() for row in cells.values()))


if __name__ == "__main__":
    sys.exit(main())
