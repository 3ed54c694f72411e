"""Programs that each have one bug, and lose it with `--fixed`: `python3 disguise.py pairs.py NAME [--fixed]`.

They assert nothing, so only the checkers can find the bugs. The functions whose names begin with `feed` give work to
the others.
"""

import contextlib
import itertools
import os
import random
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import redis
from disguise import decode, encode
from redis.backoff import NoBackoff
from redis.retry import Retry

FIXED = "--fixed" in sys.argv
PUSH_ONCE = "if redis.call('SADD', KEYS[1], ARGV[1]) == 1 then redis.call('RPUSH', KEYS[2], ARGV[2]) end"
PAY_ONCE = "if redis.call('SET', KEYS[1], ARGV[1], 'NX') then return redis.call('INCRBY', KEYS[2], 5) end return 0"
DEPOSIT = "redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 5)"
DEPOSIT_ONCE = f"if redis.call('SADD', KEYS[2], ARGV[1]) == 1 then {DEPOSIT} end"

client: Any = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=1, retry=Retry(NoBackoff(), 0))


def numbers() -> Iterator[int]:
    """Counts at an uneven pace, so that the time of a write does not give a retry away."""
    for number in range(1, 26):
        yield number
        time.sleep(random.uniform(0.15, 0.35))


def retry(attempt: Callable[..., Any], *arguments: Any) -> Any:
    while True:
        try:
            return attempt(*arguments)
        except redis.RedisError:
            time.sleep(0.4)


def for_ever(step: Callable[[], None], on_error: Callable[[], None] = lambda: None) -> None:
    while True:
        try:
            step()
        except redis.RedisError:
            time.sleep(0.4)
            retry(on_error)


def doubled_push() -> None:
    def push(number: int) -> None:
        if FIXED:
            client.eval(PUSH_ONCE, 2, "known", "orders", number, encode(number))
        else:
            client.rpush("orders", encode(number))

    for number in numbers():
        retry(push, number)


def doubled_payment() -> None:
    """The bug draws the ID that the script checks anew for each attempt."""

    def pay(number: int) -> None:
        client.eval(PAY_ONCE, 2, f"paid:{number if FIXED else uuid.uuid4()}", "balance", encode(number))

    for number in numbers():
        retry(pay, number)


def doubled_record() -> None:
    def store(number: int) -> None:
        client.set(f"order:{number if FIXED else uuid.uuid4()}", encode(number))

    for number in numbers():
        retry(store, number)


def doubled_deposit() -> None:
    """The script increments with GET and SET."""
    for number in numbers():
        retry(client.eval, DEPOSIT_ONCE if FIXED else DEPOSIT, 2, "balance", "known", number)


def abandoned_push() -> None:
    """The fix gives a write up after an error, and goes on to the next one."""
    for number in numbers():
        if FIXED:
            with contextlib.suppress(redis.RedisError):
                client.rpush("events", encode(number))
        else:
            retry(lambda number: client.rpush("events", encode(number)), number)


def short_lease() -> None:
    for number in itertools.islice(numbers(), 8):
        if client.set("report", encode(number), nx=True, px=60_000 if FIXED else 300):
            time.sleep(0.8)
            client.delete("report")


def lost_update() -> None:
    """The fix lets only one copy at a time read and write."""
    for _ in numbers():
        if FIXED and not client.set("stock-lock", 1, nx=True, px=60_000):
            continue
        stored = client.get("stock")
        time.sleep(0.08)
        client.set("stock", encode((decode(stored) if stored else 0) + 1))
        if FIXED:
            client.delete("stock-lock")


def feed_list() -> None:
    for number in numbers():
        client.rpush("jobs", encode(number))


def lost_job() -> None:
    def take() -> None:
        if not FIXED:
            client.blpop(["jobs"], 0.5)
        elif job := client.blmove("jobs", "at-work", 0.5):
            client.lrem("at-work", 1, job)

    def queue_again() -> None:
        while FIXED and client.lmove("at-work", "jobs"):
            pass

    for_ever(take, queue_again)


def feed_stream() -> None:
    for number in numbers():
        client.xadd("jobs", {"job": encode(number)})


def entry_ids(reply: Any) -> list[bytes]:
    return [entry_id for _, entries in reply or [] for entry_id, _ in entries]


def stranded_job() -> None:
    def take(start: str = ">") -> None:
        for entry_id in entry_ids(client.xreadgroup("workers", "one", {"jobs": start}, block=800)):
            client.xack("jobs", "workers", entry_id)

    client.xgroup_create("jobs", "workers", "0", mkstream=True)
    for_ever(take, lambda: take("0") if FIXED else None)


def skipped_entry() -> None:
    last = [b"0"]

    def read() -> None:
        last.extend(entry_ids(client.xread({"jobs": last[-1]}, block=800)))

    for_ever(read, lambda: None if FIXED else last.append(b"$"))


def feed_channel() -> None:
    for number in numbers():
        client.publish("news", encode(number))


def in_thread(step: Callable[[], None]) -> None:
    """Repeats the step beside an idle main thread. Without the fix, the first error ends the thread."""

    def repeat() -> None:
        while True:
            step()

    threading.Thread(target=(lambda: for_ever(step)) if FIXED else repeat).start()
    threading.Event().wait()


def dead_subscriber() -> None:
    def listen() -> None:
        with client.pubsub() as subscription:
            subscription.subscribe("news")
            while True:
                subscription.get_message(timeout=5)

    in_thread(listen)


def dead_heartbeat() -> None:
    beats = itertools.count()

    def beat() -> None:
        client.set("alive", encode(next(beats)), ex=10)
        time.sleep(0.5)

    in_thread(beat)


globals()[sys.argv[1]]()
