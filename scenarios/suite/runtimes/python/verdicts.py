"""Code whose verdict depends on what the plugin says about its threads, processes, generators and logs."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import logging
import os
import uuid
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler
from typing import Any

import redis
import redis.asyncio
from redis.backoff import NoBackoff
from redis.retry import Retry

db = redis.Redis.from_url(os.environ["REDIS_URL"])


def save_in_pool() -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(db.set, "user:name", "ada").result()


def lose_in_pool() -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(db.set, "user:street", "Main Street")


async def lose_in_task() -> None:
    client = redis.asyncio.Redis.from_url(os.environ["REDIS_URL"])
    with contextlib.suppress(redis.RedisError):
        await asyncio.create_task(client.execute_command("SET", "user:town", "Paris"))  # type: ignore[no-untyped-call]


def web_wrapper(request: dict[str, str], respond: Callable[[str, list[Any]], object]) -> list[bytes]:
    """Its views send their commands from stacks without a frame of the project."""
    if request["PATH_INFO"] == "/name":
        save_in_pool()
    elif request["PATH_INFO"] == "/street":
        lose_in_pool()
    else:
        asyncio.run(lose_in_task())
    respond("200 OK", [])
    return [b"saved"]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        points: Any = db.get("points")
        db.set("points", int(points or 0) + 1)
        self.send_response(204)
        self.end_headers()


def prepare() -> None:
    db.set("prepared", 1)


def jobs() -> Iterator[object]:
    yield db.lindex("jobs", 0)
    db.lpop("jobs")


def count_request() -> None:
    try:
        db.pipeline().incr("rate").expire("rate", 60).execute()
    except redis.RedisError:
        logging.warning("the request is let through")


def count_in_silence() -> None:
    with contextlib.suppress(redis.RedisError):
        db.pipeline().incr("quota").expire("quota", 60).execute()


def log_in() -> None:
    try:
        db.set("session", "ada", ex=60)
    except redis.RedisError:
        logging.warning("the session is lost")


def publish() -> None:
    draft = f"board:{uuid.uuid4().hex}"
    db.zadd(draft, {"ada": 1})
    db.rename(draft, "board")


def send_mails() -> None:
    """Unlike the draft of `publish`, this key has the only copy of its content."""
    batch = f"mails:{uuid.uuid4().hex}"
    with contextlib.suppress(redis.ResponseError):
        db.rename("mails", batch)
        db.delete(batch)


def set_plan(plan: str, meanwhile: Callable[[], object]) -> None:
    """It is correct, although somebody else writes another key meanwhile."""
    db.hget("account", "plan")
    meanwhile()
    db.hset("account", "plan", plan)


def look_up() -> None:
    with contextlib.suppress(redis.RedisError):
        db.get("colour")


def run_script(script: str, key: str) -> None:
    redis.Redis(retry=Retry(NoBackoff(), 1)).eval(script, 1, key)


def charge() -> None:
    run_script("return redis.call('DECR', KEYS[1])", "balance")
