#!/usr/bin/env python3
"""Replays seeded traces at Squall, Redis and Memcached, and prints their miss ratios beside those of known policies.

A client reads each key, and sets it on a miss, unless the trace says otherwise. Each trace gets servers of its own.
"""

import argparse
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from policies import Lru, S3Fifo, WTinyLfu, simulate
from servers import MEGABYTES, Memcached, Server
from traces import BATCH, REQUESTS, WARM_UP, Action, Trace, make_traces

# The LRU clock of Redis counts seconds: at full speed, LRU would look like random eviction.
SECONDS = 90


class Run:
    """One trace at one server."""

    def __init__(self, trace: Trace, server: Server) -> None:
        self.trace, self.server = trace, server
        self.misses = 0
        self.item_counts: list[int] = []

    def step(self, start: int) -> None:
        trace, server = self.trace, self.server
        batch = trace.batch(start)
        # A key that a batch names twice is fetched once.
        reads = [key for key, action in batch if action is not Action.WRITE]
        missed = set(server.missing(reads)) if reads else set()
        stored = dict.fromkeys(
            key for key, action in batch if action is Action.WRITE or action is Action.FETCH and key in missed
        )
        sets = (server.set_request(key, trace.size(key), trace.ttl(key)) for key in stored)
        server.socket.sendall(b"".join(sets))
        if start >= WARM_UP:
            self.misses += len(missed)
            if start % (100 * BATCH) == 0:
                self.item_counts.append(server.items())

    @property
    def miss_ratio(self) -> float:
        return self.misses / self.trace.counted_reads

    @property
    def items(self) -> int:
        return sum(self.item_counts) // len(self.item_counts)


def replay(runs: list[Run]) -> list[float]:
    """Plays all runs side by side. Returns when each batch was sent."""
    times: list[float] = []
    began = time.monotonic()
    for start in range(0, REQUESTS, BATCH):
        if start % (REQUESTS // 10) == 0:
            print(f"{100 * start // REQUESTS} %", file=sys.stderr)
        time.sleep(max(0.0, began + SECONDS * start / REQUESTS - time.monotonic()))
        times.append(time.monotonic() - began)
        for run in runs:
            run.step(start)
    return times


def table(title: str, columns: list[str], rows: dict[str, list[str]]) -> str:
    cells = [["trace", *columns], ["---"] + ["---:"] * len(columns), *([name, *row] for name, row in rows.items())]
    return f"\n**{title}**\n\n" + "".join(f"| {' | '.join(row)} |\n" for row in cells)


def beside_references(run: Run, times: list[float]) -> list[str]:
    """The models hold as many items as the server did, so this compares policies and not overheads."""
    models = [simulate(policy(run.items), run.trace, times) for policy in (Lru, S3Fifo, WTinyLfu)]
    best = min(models)
    # A ratio to hardly any misses says nothing.
    ratio = f"{run.miss_ratio / best:.2f}" if best >= 0.01 else "-"
    return [f"{100 * model:.1f}" for model in models] + [ratio, f"{100 * (run.miss_ratio - best):+.1f}"]


def measure(squall: str, redis: str, memcached: str) -> str:
    caches = {
        "squall adaptive": (Server, squall, "allkeys-adaptive"),
        "redis lru": (Server, redis, "allkeys-lru"),
        "redis lfu": (Server, redis, "allkeys-lfu"),
        "memcached": (Memcached, memcached, "its own policy"),
    }
    versions = [subprocess.check_output([program, "--version"], text=True) for program in (squall, redis, memcached)]
    with ExitStack() as stack:
        runs = {
            trace.name: [Run(trace, kind(program, policy, stack)) for kind, program, policy in caches.values()]
            for trace in make_traces()
        }
        times = replay([run for row in runs.values() for run in row])
    misses = {name: [f"{100 * run.miss_ratio:.1f}" for run in row] for name, row in runs.items()}
    items = {name: [str(run.items) for run in row] for name, row in runs.items()}
    references = {name: beside_references(row[0], times) for name, row in runs.items()}
    models = ["LRU", "S3-FIFO", "W-TinyLFU", "ratio to the best", "points above the best"]
    return (
        "".join(f"- {version}" for version in versions)
        + table(f"Misses in {MEGABYTES} MB, %, with {REQUESTS} requests in {times[-1]:.0f} s", list(caches), misses)
        + table("Items held", list(caches), items)
        + table("Misses of models that hold as many items as Squall, %, and Squall beside them", models, references)
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the squall-server program")
    parser.add_argument("--redis", default="redis-server-8.10", help="default: %(default)s")
    parser.add_argument("--memcached", default="memcached", help="default: %(default)s")
    parser.add_argument("--into", type=Path, metavar="FILE", help="also replace the part `misses` of these results")
    options = parser.parse_args()
    for program in options.squall, options.redis, options.memcached:
        if not shutil.which(program):
            sys.exit(f"{program}: no such program")
    # Leaves through the stack that ends the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
    text = measure(options.squall, options.redis, options.memcached)
    print(text)
    if options.into:
        before, begin, rest = options.into.read_text(encoding="utf-8").partition("<!-- misses -->\n")
        _, end, after = rest.partition("<!-- /misses -->")
        if not end:
            sys.exit(f"{options.into} has no part `misses`")
        options.into.write_text(before + begin + text + end + after, encoding="utf-8")


if __name__ == "__main__":
    main()
