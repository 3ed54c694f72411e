"""Counts for a minute through the sentinels, with threads or asyncio. The output shows the order in which they ran."""

import asyncio
import os
import random
import sys
import threading
import time

import redis
import redis.asyncio

SENTINELS = [(host, int(port)) for host, port in (one.split(":") for one in os.environ["REDIS_SENTINELS"].split(","))]
END = time.time() + 60
order = []


def in_threads():
    primary = redis.Sentinel(SENTINELS, socket_timeout=1).master_for("mymaster")

    def count(number):
        while time.time() < END:
            try:
                order.append((number, primary.incr("count"), id(object())))
            except redis.RedisError as error:
                order.append((number, type(error).__name__))
            time.sleep(random.uniform(0, 0.8))

    threads = [threading.Thread(target=count, args=[number]) for number in range(8)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]


async def in_tasks():
    primary = redis.asyncio.Sentinel(SENTINELS, socket_timeout=1).master_for("mymaster")

    async def count(number):
        while time.time() < END:
            try:
                order.append((number, await primary.incr("count")))
            except redis.RedisError as error:
                order.append((number, type(error).__name__))
            await asyncio.sleep(random.uniform(0, 0.8))

    await asyncio.gather(*map(count, range(8)))


in_threads() if sys.argv[1] == "threads" else asyncio.run(in_tasks())
print(len(order), hash(repr(order)))
assert all(isinstance(step[1], int) for step in order[-8:]), "the failover is over, and writes still fail"
