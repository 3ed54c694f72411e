"""redis-py's Sentinel client at a group, for `group_failures.py`. Each argument lists the ports for one client."""

import contextlib
import itertools
import os
import sys
import threading
import time
from typing import Any

import redis
from redis.sentinel import Sentinel

TIMEOUT_SECONDS = 2
# Without a timeout, the client would wait for a frozen member. The look-ups need these options too.
OPTIONS: dict[str, Any] = {"password": "secret", "socket_timeout": TIMEOUT_SECONDS}


def report(line: str) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def write(members: Sentinel, client: int) -> None:
    primary = members.master_for("mymaster")
    for number in itertools.count():
        with contextlib.suppress(redis.RedisError):
            primary.sadd("written", value := f"redis-py:{client}:{number}")
            report(f"write {client} {value}")
        time.sleep(0.1)


def read(members: Sentinel, client: int) -> None:
    replica = members.slave_for("mymaster")
    while True:
        with contextlib.suppress(redis.RedisError):
            replica.scard("written")
            report(f"read {client}")
        time.sleep(0.1)


def subscribe(members: Sentinel, client: int) -> None:
    primary = members.master_for("mymaster")
    while True:
        with contextlib.suppress(redis.RedisError), primary.pubsub() as subscriber:
            subscriber.subscribe("news")
            # No option makes a subscriber notice a frozen server, so this one starts again if a PING gets no answer.
            while message := subscriber.get_message(timeout=1) or ping(subscriber):
                if message["type"] == "message":
                    report(f"message {client}")
        time.sleep(0.1)


def ping(subscriber: Any) -> Any:
    subscriber.ping()
    return subscriber.get_message(timeout=TIMEOUT_SECONDS)


for client, ports in enumerate(sys.argv[1:]):
    addresses = [("127.0.0.1", int(port)) for port in ports.split(",")]
    for activity in (write, read, subscribe):
        members = Sentinel(addresses, sentinel_kwargs=OPTIONS, **OPTIONS)
        threading.Thread(target=activity, args=(members, client)).start()
