#!/usr/bin/env python3
"""Celery and BullMQ behind one address, while a cluster of groups grows, loses a node and shrinks.

Usage: resize.py SQUALL-SERVER     (BullMQ has to be on NODE_PATH)

Fails unless every job that was accepted has run.
"""

import asyncio
import contextlib
import itertools
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
STEP_SECONDS_MAX = 300
# The slots of the whole databases of Celery and BullMQ.
QUEUE_SLOTS = (9842, 5649)


def free_port() -> int:
    """A port whose two neighbours, the bus port and the proxy port, are free too."""
    while True:
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            port = 20000 + int.from_bytes(os.urandom(2)) % 3000 * 3
            for offset in range(3):
                stack.enter_context(socket.create_server(("127.0.0.1", port + offset)))
            return port


def ask(port: int, *words: str) -> str:
    return subprocess.run(["redis-cli", "-p", str(port), *words], capture_output=True, text=True).stdout


def wait_until(what: str, is_true: Callable[[], bool]) -> None:
    began = time.monotonic()
    while not is_true():
        if time.monotonic() - began > STEP_SECONDS_MAX:
            sys.exit(f"not in time: {what}")
        time.sleep(0.5)
    print(f"{what}, after {time.monotonic() - began:.0f} s", flush=True)


class Cluster:
    def __init__(self, server: str, folder: Path) -> None:
        self.server, self.folder = server, folder
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.seeds = [free_port() for _ in range(3)]

    def start(self, port: int) -> None:
        (self.folder / str(port)).mkdir()
        options = (
            f"--bind 127.0.0.1 --port {port} --cluster-port {port + 1} --proxy-port {port + 2} --dir {port} "
            "--logfile log --cluster-enabled yes --cluster-expect 9 "
            "--cluster-whole-databases 1 2 --cluster-node-timeout 3000 --group-timeout 1500 --cluster-replace-after 5s"
        )
        seeds = [f"127.0.0.1:{seed}" for seed in self.seeds]
        self.nodes[port] = subprocess.Popen([self.server, *options.split(), "--cluster-seeds", *seeds], cwd=self.folder)

    def stop(self, port: int, kill: bool = False) -> None:
        process = self.nodes.pop(port)
        process.kill() if kill else process.terminate()
        process.wait()

    def await_plan(self, shards: int) -> None:
        plan = f"settled: {shards} shards on {len(self.nodes)} nodes"
        wait_until(plan, lambda: plan in ask(next(iter(self.nodes)), "cluster", "plan"))

    def shard_of(self, slot: int) -> list[int]:
        """The ports of the nodes that have a slot, the primary first."""
        lines = [line.split() for line in ask(next(iter(self.nodes)), "cluster", "nodes").splitlines()]

        def has_slot(line: list[str]) -> bool:
            ranges = [[int(end) for end in text.split("-")] for text in line[8:] if not text.startswith("[")]
            return any(ends[0] <= slot <= ends[-1] for ends in ranges)

        primary = next(line for line in lines if has_slot(line))
        shard = [primary, *(line for line in lines if line[3] == primary[0])]
        return [int(line[1].split("@")[0].split(":")[1]) for line in shard]


def balance(port: int, cluster: Cluster) -> None:
    """A load balancer: each connection goes to the proxy port of the next node."""
    turns = itertools.count()

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                writer.write(data)
                await writer.drain()
        writer.close()

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nodes = list(cluster.nodes)
        try:
            node = await asyncio.open_connection("127.0.0.1", nodes[next(turns) % len(nodes)] + 2)
        except OSError:
            return writer.close()
        await asyncio.gather(pump(reader, node[1]), pump(node[0], writer))

    async def serve() -> None:
        await (await asyncio.start_server(accept, "127.0.0.1", port)).serve_forever()

    asyncio.run(serve())


def resize(cluster: Cluster) -> None:
    for _ in range(6):
        cluster.start(free_port())
    cluster.await_plan(5)
    cluster.stop(cluster.shard_of(QUEUE_SLOTS[0])[0], kill=True)
    cluster.await_plan(4)
    # The shards of the queues go first, so that their databases have to move.
    leaving = [port for slot in QUEUE_SLOTS for port in cluster.shard_of(slot)] + list(cluster.nodes)[::-1]
    for port in list(dict.fromkeys(leaving))[: len(cluster.nodes) - 9]:
        ask(port, "cluster", "drain")
        wait_until(f"node {port} is drained", lambda: "drained" in ask(port, "cluster", "plan"))  # noqa: B023
        cluster.stop(port)
    cluster.await_plan(3)


def jobs(folder: Path, name: str) -> set[str]:
    return set((folder / name).read_text().split()) if (folder / name).exists() else set()


def main(server: str, folder: Path) -> None:
    cluster, port, programs = Cluster(server, folder), free_port(), []
    environment = {**os.environ, "PORT": str(port), "PYTHONPATH": str(HERE), "PYTHONDONTWRITEBYTECODE": "1"}
    try:
        for node in [*cluster.seeds, *(free_port() for _ in range(6))]:
            cluster.start(node)
        cluster.await_plan(3)
        threading.Thread(target=balance, args=(port, cluster), daemon=True).start()
        commands = [
            [sys.executable, f"{HERE}/celery_jobs.py"],
            ["node", f"{HERE}/bullmq_jobs.js", "produce"],
            [sys.executable, "-m", "celery", "-q", "-A", "celery_jobs", "worker", "--pool", "solo", "-l", "error"],
            ["node", f"{HERE}/bullmq_jobs.js", "work"],
        ]
        programs = [subprocess.Popen(command, cwd=folder, env=environment) for command in commands]
        wait_until("jobs run", lambda: bool(jobs(folder, "celery.done") and jobs(folder, "bullmq.done")))
        resize(cluster)
        if any(program.poll() is not None for program in programs):
            sys.exit("a producer or a worker has ended")
        for producer in programs[:2]:
            producer.kill()
            producer.wait()
        for queue in ("celery", "bullmq"):
            accepted = jobs(folder, f"{queue}.accepted")
            what = f"{queue} has run all its {len(accepted)} jobs"
            wait_until(what, lambda: accepted <= jobs(folder, f"{queue}.done"))  # noqa: B023
    finally:
        for process in [*programs, *cluster.nodes.values()]:
            process.kill()
            process.wait()


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as scratch:
        main(str(Path(sys.argv[1]).resolve()), Path(scratch))
