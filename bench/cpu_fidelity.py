#!/usr/bin/env python3
"""Compares simulated CPU time with a real server, and prints the table of docs/testing/cpu-time.md.

The real figures are CPU time of the server, so other load on the machine changes them little. One measured figure
enters the simulated ones: the machine's speed, which is the median ratio over the heavy requests. It needs Linux,
redis-benchmark, and a release build of the server.
"""

import argparse
import contextlib
import json
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

ELEMENTS = 100_000
KEYS = 300_000
# At this speed every slice of work is long enough for a line in the trace. Results are scaled back to 1.0.
SLOW = 0.01
# The simulated seconds from one request to the next.
WINDOW_S = 100
TIMEOUT_S = 120
CLIENTS = 50

Request = list[str]


def script(source: str) -> Request:
    return ["EVAL", source, "0"]


def repeated(arguments: str, times: int = ELEMENTS) -> Request:
    """A script that calls one command for each `i`. `r` is a number in no particular order."""
    return script(f"for i = 1, {times} do local r = i * 7919 % 1000003 redis.call({arguments}) end")


POPULATE = ["DEBUG", "POPULATE", str(KEYS)]
FILL_SET = repeated("'SADD', 'set', 'member:' .. i")
DOCUMENT = "'[' .. string.rep('{\"id\":12345,\"name\":\"text\"},', 50000) .. '0]'"
# They run in this order. A request without a name only prepares data.
REQUESTS: list[tuple[str, Request]] = [
    ("DEBUG POPULATE", POPULATE),
    ("KEYS", ["KEYS", "*"]),
    ("SCAN", ["SCAN", "0", "COUNT", str(KEYS)]),
    ("script of SADDs", FILL_SET),
    ("", repeated("'SADD', 'other', 'member:' .. 2 * i")),
    ("script of HSETs", repeated("'HSET', 'hash', 'field:' .. i, 'value:' .. r")),
    ("script of ZADDs", repeated("'ZADD', 'ranks', r, 'member:' .. i")),
    ("", repeated("'RPUSH', 'list', r")),
    ("script of XADDs", repeated("'XADD', 'stream', i .. '-0', 'field', r")),
    ("", repeated("'TS.ADD', 'series', i, r")),
    ("", repeated("'GEOADD', 'places', r / 1e6, i / 1e5, i", 50_000)),
    ("", repeated("'PFADD', 'visitors', i", 10_000)),
    ("", script("redis.call('SET', 'bits', string.rep('abcdefgh', 2000000))")),
    ("", script("redis.call('SET', 'text', string.rep('0123456789', 300))")),
    ("Lua arithmetic", script("local sum = 0 for i = 1, 3000000 do sum = sum + i % 7 end")),
    ("SMEMBERS", ["SMEMBERS", "set"]),
    ("SUNIONSTORE", ["SUNIONSTORE", "union", "set", "other"]),
    ("SINTERCARD", ["SINTERCARD", "2", "set", "other"]),
    ("SDIFF", ["SDIFF", "set", "other"]),
    ("HGETALL", ["HGETALL", "hash"]),
    ("ZRANGE", ["ZRANGE", "ranks", "0", "-1", "WITHSCORES"]),
    ("ZUNIONSTORE", ["ZUNIONSTORE", "sums", "2", "ranks", "other"]),
    ("ZREMRANGEBYRANK", ["ZREMRANGEBYRANK", "sums", "1", "-2"]),
    ("GEOSEARCH", ["GEOSEARCH", "places", "FROMLONLAT", "0.5", "0.25", "BYRADIUS", "50", "km", "ASC"]),
    ("LRANGE", ["LRANGE", "list", "0", "-1"]),
    ("LPOS", ["LPOS", "list", "absent"]),
    ("SORT", ["SORT", "list"]),
    ("XRANGE", ["XRANGE", "stream", "-", "+"]),
    ("TS.RANGE", ["TS.RANGE", "series", "-", "+", "AGGREGATION", "avg", "100"]),
    ("JSON.SET", script(f"redis.call('JSON.SET', 'document', '$', {DOCUMENT})")),
    ("JSON.GET", ["JSON.GET", "document"]),
    ("BITCOUNT", ["BITCOUNT", "bits"]),
    ("BITOP", ["BITOP", "XOR", "mixed", "bits", "bits"]),
    ("LCS", ["LCS", "text", "text", "LEN"]),
    ("script of PFCOUNTs", repeated("'PFCOUNT', 'visitors', 'visitors'", 300)),
    ("DUMP", ["DUMP", "hash"]),
    ("script of GETs", repeated(f"'GET', 'key:' .. r % {KEYS}")),
    ("FLUSHALL, with its freeing", ["FLUSHALL"]),
]
BURST = repeated("'SUNIONSTORE', 'copy', 'set', 'set'", 5)


@dataclass
class Server:
    pid: int
    port: int

    def cpu_s(self) -> float:
        # The id of another process's CPU clock, as clock_getcpuclockid(3) returns it on Linux.
        return time.clock_gettime(~self.pid << 3 | 2)

    def ask(self, request: Request) -> bytes:
        """Returns the beginning of the reply. The simulated operator does not read a long one either."""
        with socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as connection:
            words = "".join(f"${len(word)}\r\n{word}\r\n" for word in request)
            connection.sendall(f"*{len(request)}\r\n{words}".encode())
            return connection.recv(4096)

    def cost_s(self, request: Request) -> float:
        before = self.cpu_s()
        if (reply := self.ask(request)).startswith(b"-"):
            sys.exit(f"{request} was answered with {reply!r}")
        if request == ["FLUSHALL"]:
            self.wait_for(["INFO", "memory"], b"lazyfree_pending_objects:0")
        return self.cpu_s() - before

    def wait_for(self, request: Request, part: bytes) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            with contextlib.suppress(ConnectionError):
                if part in self.ask(request):
                    return
            time.sleep(0.05)
        sys.exit(f"{request} was never answered with {part!r}")


@contextlib.contextmanager
def started(program: Path, snapshot: bytes = b"") -> Iterator[tuple[Server, Path]]:
    """A server that has loaded `snapshot`, and the path of its own snapshots."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    options = ["--bind", "127.0.0.1", "--port", str(port), "--save", "", "--enable-debug-command", "yes"]
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "dump.rdb")
        if snapshot:
            file.write_bytes(snapshot)
        with subprocess.Popen([program.resolve(), *options], cwd=folder, stdout=subprocess.DEVNULL) as process:
            try:
                server = Server(process.pid, port)
                server.wait_for(["PING"], b"PONG")
                yield server, file
            finally:
                process.kill()


def real_stalls(program: Path) -> dict[str, float]:
    with started(program) as (server, _):
        return {name: server.cost_s(request) for name, request in REQUESTS}


def real_saturation(program: Path) -> dict[str, float]:
    figures = {}
    with started(program) as (server, _):
        for depth, requests in [(1, 30_000), (16, 200_000)]:
            before = server.cpu_s()
            options = f"-h 127.0.0.1 -p {server.port} -t set -r 1000 -c {CLIENTS} -P {depth} -n {requests}"
            subprocess.run(["redis-benchmark", *options.split()], check=True, capture_output=True, timeout=TIMEOUT_S)
            figures[saturation_name(depth)] = (server.cpu_s() - before) / requests * 1000
    return figures


def saturation_name(depth: int) -> str:
    return f"1,000 SETs at saturation, {depth} at a time"


def real_replication(program: Path) -> dict[str, float]:
    figures = {}
    with started(program) as (primary, file), started(program) as (replica, _):
        start_s = replica.cpu_s()
        primary.cost_s(POPULATE)
        primary.cost_s(["SAVE"])
        with started(program, file.read_bytes()) as (restarted, _):
            figures["loading a snapshot"] = restarted.cpu_s() - start_s
        primary_before = primary.cpu_s()
        replica_before = replica.cpu_s()
        replica.ask(["REPLICAOF", "127.0.0.1", str(primary.port)])
        replica.wait_for(["INFO", "replication"], b"master_link_status:up")
        # The two work at the same time, so the slower one decides.
        figures["full sync"] = max(primary.cpu_s() - primary_before, replica.cpu_s() - replica_before)
        primary.cost_s(FILL_SET)
        replica.wait_for(["EXISTS", "set"], b":1")
        replica_before = replica.cpu_s()
        primary.cost_s(BURST)
        replica.wait_for(["EXISTS", "copy"], b":1")
        # The burst leaves the primary in one piece, so the lag is the time in which the replica applies it.
        figures["peak lag after a burst"] = replica.cpu_s() - replica_before
    return figures


@dataclass
class Run:
    measures: dict[str, float]
    # Each line of the trace, with its simulated second.
    events: list[tuple[float, str]]

    def time_of(self, part: str) -> float:
        """When the last event with this text happened, at speed 1.0."""
        return max(at for at, event in self.events if part in event) * SLOW


def simulate(squall: Path, requests: list[Request], more: str = "") -> Run:
    """Plays a scenario in which the node `a` gets one request in each window."""
    text = f"""title = "fidelity"
        cpu_speed = {SLOW}
        server = {{ save = "", enable-debug-command = "yes", busy-reply-threshold = 1000000 }}
        observe = {{ every = "10s", digest_every = "10000s" }}
        faults = {{ duration = "{len(requests) * WINDOW_S + 3}s" }}
        [[node]]
        name = "a"
    """
    for number, request in enumerate(requests):
        text += order(number, request)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "run.toml").write_text(text + more)
        command = [str(squall.resolve()), "run", "run.toml", "--json", "--trace", "trace"]
        result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            sys.exit(f"the simulation has failed: {result.stderr}{result.stdout[:1000]}")
        lines = [line.split(" ", 1) for line in Path(folder, "trace").read_text().splitlines()]
    return Run(json.loads(result.stdout)["measures"], [(int(at) / 1e6, event) for at, event in lines])


def order(window: int, request: Request) -> str:
    words = json.dumps(request)
    return f'[[operator]]\nat = "{window * WINDOW_S}s"\ndo = "send-once"\nnode = "a"\nwords = {words}\n'


def simulated_stalls(squall: Path, shows_work: bool) -> dict[str, float]:
    run = simulate(squall, [request for _, request in REQUESTS])
    turns = [(at, event) for at, event in run.events if event.startswith("a busy ")]
    figures = {}
    for number, (name, _) in enumerate(REQUESTS):
        text = " ".join(event for at, event in turns if at // WINDOW_S == number)
        figures[name] = sum(map(int, re.findall(r"busy (\d+)us", text))) / 1e6 * SLOW
        if shows_work:
            work: Counter[str] = Counter()
            for kind, units in re.findall(r"(\w+)=(\d+)", text):
                work[kind] += int(units)
            print(name, dict(work), file=sys.stderr)
    del figures[""]
    return figures


def simulated_saturation(squall: Path) -> dict[str, float]:
    figures = {}
    for depth in [1, 16]:
        work = f'kind = "registers", keys = 1000, rate = 1000, timeout = "10s", in_flight = {depth}, batch = {depth}'
        run = simulate(squall, [], f"[[clients]]\ncount = {CLIENTS}\nwork = {{ {work} }}\n")
        answered = sum(1 for at, event in run.events if 1 <= at < 3 and re.search(r" op \d+ ok", event))
        figures[saturation_name(depth)] = 2 * SLOW / answered * 1000
    return figures


def simulated_replication(squall: Path) -> dict[str, float]:
    replica = '[[node]]\nname = "b"\nreplica_of = "a"\n'
    start = simulate(squall, [], f"keys = {KEYS}\n{replica}")
    # Many small scripts fill the set, so that this causes less lag than the burst.
    tenth = ELEMENTS // 10
    fills = [repeated(f"'SADD', 'set', 'member:' .. i + {part * tenth}", tenth) for part in range(10)]
    burst = simulate(squall, [*fills, BURST], replica)
    return {
        "peak lag after a burst": burst.measures["peak-lag"] * SLOW,
        "full sync": start.time_of("dataset is in place") - start.time_of("needs the dataset"),
        "loading a snapshot": start.time_of("a log M Notice Ready") - start.time_of("a start 1"),
    }


def medians(measure: Callable[[], dict[str, float]], runs: int) -> dict[str, float]:
    results = [measure() for _ in range(runs)]
    return {name: statistics.median(result[name] for result in results) for name in results[0]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", type=Path, help="the testbed, in any profile")
    parser.add_argument("server", type=Path, help="a release build of squall-server")
    parser.add_argument("--runs", type=int, default=5, help="how often the real server is measured")
    parser.add_argument("--work", action="store_true", help="also print the counted work of each request")
    arguments = parser.parse_args()
    server = arguments.server
    real = medians(lambda: real_stalls(server) | real_saturation(server) | real_replication(server), arguments.runs)
    stalls = simulated_stalls(arguments.squall, arguments.work)
    speed = statistics.median(seconds / real[name] for name, seconds in stalls.items())
    simulated = stalls | simulated_saturation(arguments.squall) | simulated_replication(arguments.squall)
    print(f"This machine has cpu_speed = {speed:.2f}.\n")
    print("| work | real, ms | simulated, ms | simulated to real |\n| --- | --- | --- | --- |")
    for name, seconds in simulated.items():
        scaled = seconds / speed
        print(f"| {name} | {real[name] * 1000:.1f} | {scaled * 1000:.1f} | {scaled / real[name]:.2f} |")


if __name__ == "__main__":
    main()
