"""Runs a program of redis-py in disguise: `python3 disguise.py PROGRAM ARGUMENTS`.

The variable DISGUISES names transformations, separated by commas. None of them adds or removes a bug. Most wrap each
command of the program. Those of values apply where a program builds its values with `encode`.
"""

import asyncio
import contextlib
import functools
import json
import os
import pickle
import runpy
import sys
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import redis
import redis.asyncio
import redis.asyncio.retry
from redis.backoff import NoBackoff
from redis.retry import Retry

Send = Callable[..., Any]

CHOSEN = os.environ.get("DISGUISES", "").split(",")
PLAIN_WRITES = {"SET", "INCRBY", "RPUSH", "LPUSH", "XADD"}
SCRIPT_PROLOGUES = {
    "timestamp": "redis.call('SET', 'last-script', table.concat(redis.call('TIME'), '.')) ",
    "counter": "redis.call('HINCRBY', 'statistics', 'scripts', 1) ",
}
send_plainly: Send = redis.Redis.execute_command


def encode(number: int) -> bytes:
    """Returns a value that carries the number. Two calls may return different bytes."""
    record: dict[str, object] = {"number": number}
    if "random-part" in CHOSEN:
        record = {"id": uuid.uuid4().hex, **record, "at": time.time()}
    if "long-value" in CHOSEN:
        record = {"padding": "lorem ipsum " * 30, **record}
    if "pickle" in CHOSEN:
        return pickle.dumps(record)
    if "json" in CHOSEN:
        return json.dumps(record).encode()
    return "|".join(f"{name}={value}" for name, value in record.items()).encode()


def decode(value: bytes) -> int:
    if "pickle" in CHOSEN:
        return int(pickle.loads(value)["number"])
    if "json" in CHOSEN:
        return int(json.loads(value)["number"])
    return int(dict(part.split("=") for part in value.decode().split("|"))["number"])


def with_asyncio() -> Send:
    """Sends each command with the asynchronous client, which gets the settings of the program's own."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    clients: dict[int, Any] = {}

    def send(client: Any, *words: Any, **options: Any) -> Any:
        if id(client) not in clients:
            own = client.connection_pool.connection_kwargs
            names = ["socket_timeout", "socket_connect_timeout", "socket_keepalive", "socket_keepalive_options"]
            settings = {name: own[name] for name in [*names, "retry_on_error"] if name in own}
            if retry := own.get("retry"):
                settings["retry"] = redis.asyncio.retry.Retry(retry._backoff, retry._retries)
            clients[id(client)] = redis.asyncio.Redis.from_url(os.environ["REDIS_URL"], **settings)
        return asyncio.run_coroutine_threadsafe(clients[id(client)].execute_command(*words, **options), loop).result()

    return send


def in_transaction(inner: Send) -> Send:
    def send(client: Any, *words: Any, **options: Any) -> Any:
        if words[0] not in PLAIN_WRITES:
            return inner(client, *words, **options)
        transaction = client.pipeline()
        transaction.execute_command(*words, **options)
        return transaction.execute()[0]

    return send


def in_script(inner: Send) -> Send:
    def send(client: Any, *words: Any, **options: Any) -> Any:
        if words[0] not in PLAIN_WRITES:
            return inner(client, *words, **options)
        return inner(
            client, "EVAL", "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", 1, words[1], words[0], *words[2:]
        )

    return send


def with_connection_per_call(inner: Send) -> Send:
    def send(client: Any, *words: Any, **options: Any) -> Any:
        try:
            return inner(client, *words, **options)
        finally:
            client.connection_pool.disconnect(inuse_connections=False)

    return send


@functools.cache
def side_client() -> Any:
    return redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=0.2, retry=Retry(NoBackoff(), 0))


def send_once(*words: Any) -> None:
    """Sends a command beside the real work. A retry could double it, so a failure is ignored."""
    with contextlib.suppress(redis.RedisError):
        send_plainly(side_client(), *words)


def with_bookkeeping(inner: Send, kind: str) -> Send:
    """Notes the time of each command, or counts it. A script of the program does that itself."""

    def send(client: Any, *words: Any, **options: Any) -> Any:
        if words[0] == "EVAL":
            return inner(client, "EVAL", SCRIPT_PROLOGUES[kind] + words[1], *words[2:], **options)
        reply = inner(client, *words, **options)
        if kind == "timestamp":
            send_once("SET", "last-command", time.time())
        else:
            send_once("HINCRBY", "statistics", words[0], 1)
        return reply

    return send


def with_error_log(inner: Send) -> Send:
    """Prints each error, raises another one in its place, and logs it in Redis when that answers again."""
    unreported: list[str] = []

    def send(client: Any, *words: Any, **options: Any) -> Any:
        try:
            reply = inner(client, *words, **options)
        except redis.RedisError as error:
            print("storage failed:", error, file=sys.stderr)
            unreported.append(f"{time.time()} {error}")
            raise redis.RedisError("the storage is not available") from error
        while unreported:
            send_once("LPUSH", "errors", unreported.pop())
        return reply

    return send


def with_health_check(inner: Send) -> Send:
    """A decorator that pings the server after each command."""

    @functools.wraps(inner)
    def send(client: Any, *words: Any, **options: Any) -> Any:
        reply = inner(client, *words, **options)
        send_once("PING")
        return reply

    return send


def in_thread_pool(inner: Send) -> Send:
    pool = ThreadPoolExecutor(4)
    return lambda *arguments, **options: pool.submit(inner, *arguments, **options).result()


LAYERS: dict[str, Callable[[Send], Send]] = {
    "transaction": in_transaction,
    "script": in_script,
    "connection-per-call": with_connection_per_call,
    "timestamp": lambda inner: with_bookkeeping(inner, "timestamp"),
    "counter": lambda inner: with_bookkeeping(inner, "counter"),
    "error-log": with_error_log,
    "decorator": with_health_check,
    "thread-pool": in_thread_pool,
}


def main() -> None:
    if "database" in CHOSEN:
        os.environ["REDIS_URL"] += "/3"
    send = with_asyncio() if "async" in CHOSEN else send_plainly
    for name, layer in LAYERS.items():
        if name in CHOSEN:
            send = layer(send)
    redis.Redis.execute_command = send  # type: ignore[method-assign]
    sys.argv = sys.argv[1:]
    status = 0
    try:
        runpy.run_path(sys.argv[0], run_name="__main__")
    except SystemExit as end:
        print(end.code or "done", file=sys.stderr)
        status = 1 if end.code else 0
    # An orderly exit would wait for a thread of the pool that blocks for a job.
    os._exit(status)


if __name__ == "__main__":
    main()
