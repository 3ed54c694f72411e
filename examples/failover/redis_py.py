"""A program that must survive a failover, with redis-py:

    squall real examples/failover/failover.toml --exec 'python3 examples/failover/redis_py.py'
"""
import os
import sys
import time

import redis
from redis.sentinel import Sentinel

host, port = os.environ["REDIS_SENTINELS"].split(":")
sentinel = Sentinel([(host, int(port))], socket_timeout=0.5)
primary = sentinel.master_for(os.environ["REDIS_SENTINEL_MASTER"], socket_timeout=0.5)

end = time.monotonic() + int(os.environ["SQUALL_FAULTS_SECONDS"])
served, failed, last = 0, 0, 0.0
while time.monotonic() < end:
    try:
        # The library repeats a command whose reply was lost. That does no harm to a SET, but would double an INCR.
        primary.set("visits", served + 1)
        served, last = served + 1, time.monotonic()
    except redis.RedisError:
        failed += 1
    time.sleep(0.02)

print(f"{served} requests served, {failed} failed")
sys.exit(0 if end - last < 1 else "the client was not served again")
