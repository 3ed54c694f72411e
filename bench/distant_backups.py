#!/usr/bin/env python3
"""Backs up JSON sessions to MinIO over a link with latency, and prints the stored bytes and the time of each program.

    bench/distant_backups.py SQUALL-SERVER [OTHER-SQUALL-SERVER ...]

The first program also is the server. Half of the sessions lie in the base of its append-only file, and half in the log.
It needs `minio` on the PATH. A relay on the loopback interface delays each direction by half of the round trip, and
limits nothing else. Backups run at the lowest priority, so the computer has to be idle.
"""

import argparse
import asyncio
import json
import os
import random
import signal
import socket
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

ROUND_TRIP_SECONDS = 0.05
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "made-up", "AWS_SECRET_ACCESS_KEY": "made-up-too", "AWS_REGION": "us-east-1"}
AGENTS = [
    "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/139.0 Safari/537.36",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 18_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile/15E148",
]


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("a server has not become ready")
        time.sleep(0.1)


def session(chance: random.Random) -> bytes:
    """The request that stores one session."""
    user = chance.randrange(1_000_000)
    cart = [{"sku": f"SKU-{chance.randrange(5_000):05}", "quantity": chance.randint(1, 3)} for _ in range(3)]
    value = {
        "user_id": user,
        "email": f"user{user}@example.com",
        "csrf_token": chance.randbytes(16).hex(),
        "created_at": 1_790_000_000 + chance.randrange(86_400),
        "user_agent": chance.choice(AGENTS),
        "locale": chance.choice(["en-US", "de-DE", "fr-FR"]),
        "roles": ["customer"],
        "cart": cart,
    }
    words = [b"SET", b"session:" + chance.randbytes(16).hex().encode(), json.dumps(value).encode()]
    return b"*3\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def redis_cli(port: int, *words: str, requests: bytes = b"") -> str:
    command = ["redis-cli", "-p", str(port), *words]
    return subprocess.run(command, input=requests, capture_output=True, check=False).stdout.decode()


def fill(port: int, sessions: int) -> None:
    chance = random.Random(1)
    wait_until(lambda: "PONG" in redis_cli(port, "ping"))
    redis_cli(port, "--pipe", requests=b"".join(session(chance) for _ in range(sessions // 2)))
    redis_cli(port, "bgrewriteaof")
    idle = {"aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"}
    wait_until(lambda: idle <= set(redis_cli(port, "info", "persistence").split()))
    redis_cli(port, "--pipe", requests=b"".join(session(chance) for _ in range(sessions // 2)))
    if int(redis_cli(port, "dbsize")) != sessions:
        raise RuntimeError("the server lacks sessions")


async def relay(port: int, store_port: int) -> None:
    loop = asyncio.get_running_loop()

    async def forward(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        while data := await source.read(1 << 20):
            loop.call_later(ROUND_TRIP_SECONDS / 2, sink.write, data)
        loop.call_later(ROUND_TRIP_SECONDS, sink.close)

    async def serve(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        from_store, to_store = await asyncio.open_connection("127.0.0.1", store_port, limit=1 << 20)
        await asyncio.gather(forward(from_client, to_store), forward(from_store, to_client), return_exceptions=True)

    await (await asyncio.start_server(serve, "127.0.0.1", port, limit=1 << 20)).serve_forever()


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def size_of(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def measure(programs: list[str], scratch: Path, relay_port: int, rounds: int) -> None:
    environment = {**CREDENTIALS, "AWS_ENDPOINT": f"http://127.0.0.1:{relay_port}", "AWS_ALLOW_HTTP": "true"}
    print(f"the server's files: {size_of(scratch / 'data') / 1e6:.1f} MB")
    seconds: list[list[float]] = [[] for _ in programs]
    for round_number in range(rounds):
        for number, program in enumerate(programs):
            command = [program, "--backup", f"s3://bucket/{number}-{round_number}", "--dir", str(scratch / "data")]
            began = time.monotonic()
            subprocess.run(command, env=environment, check=True, capture_output=True)
            seconds[number].append(time.monotonic() - began)
    for number, program in enumerate(programs):
        stored = size_of(scratch / "store" / "bucket" / f"{number}-0") / 1e6
        times = " ".join(f"{each:.2f}" for each in seconds[number])
        print(f"{program}: {stored:.1f} MB stored, {statistics.median(seconds[number]):.2f} s (of {times})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+")
    parser.add_argument("--sessions", type=int, default=400_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    # The servers are ended also if this process is.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    server_port = free_port()
    store_port = free_port()
    relay_port = free_port()
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        (scratch / "data").mkdir()
        (scratch / "store" / "bucket").mkdir(parents=True)
        server = [options.programs[0], "--bind", "127.0.0.1", "--port", str(server_port), "--dir", f"{name}/data"]
        server += ["--save", "", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"]
        store = ["minio", "server", "--quiet", "--address", f"127.0.0.1:{store_port}", f"{name}/store"]
        settings = {"PATH": os.environ["PATH"], "HOME": name, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        settings |= {"MINIO_ROOT_USER": "made-up", "MINIO_ROOT_PASSWORD": "made-up-too"}
        processes = [subprocess.Popen(words, env=settings, stdout=subprocess.DEVNULL) for words in (server, store)]
        try:
            threading.Thread(target=lambda: asyncio.run(relay(relay_port, store_port)), daemon=True).start()
            fill(server_port, options.sessions)
            wait_until(lambda: is_listening(store_port))
            measure(options.programs, scratch, relay_port, options.rounds)
        finally:
            for process in processes:
                process.kill()
                process.wait()


if __name__ == "__main__":
    main()
