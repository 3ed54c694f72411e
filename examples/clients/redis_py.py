"""Appends numbers to a list with redis-py's defaults."""

import itertools
import os
import time

import redis

client = redis.Redis(os.environ["REDIS_HOST"])
for number in itertools.count():
    try:
        client.rpush("log", number)
    except redis.RedisError as error:
        print(number, error)
    time.sleep(0.02)
