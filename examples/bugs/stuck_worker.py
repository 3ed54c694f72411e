"""A worker waits for jobs with BRPOP, while a producer adds one each second.

The bug: a server that loses power closes no connection, so the worker waits there for good.
The fix (--fixed): TCP keepalive notices the dead peer, and the worker connects again.
"""

import contextlib
import os
import socket
import sys
import threading
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

FIXED = "--fixed" in sys.argv
URL = os.environ["REDIS_URL"]
KEEPALIVE = {socket.TCP_KEEPIDLE: 2, socket.TCP_KEEPINTVL: 1, socket.TCP_KEEPCNT: 2}
if FIXED:
    # Keepalive sends no probes while data is unacknowledged. This timeout covers that case.
    KEEPALIVE[socket.TCP_USER_TIMEOUT] = 4000


def work() -> None:
    worker = redis.Redis.from_url(
        URL, socket_timeout=None, socket_connect_timeout=1, socket_keepalive=FIXED, socket_keepalive_options=KEEPALIVE
    )
    while True:
        try:
            worker.brpop(["jobs"])
        except redis.RedisError as error:
            print("worker:", error)
            worker.connection_pool.disconnect()
            time.sleep(0.5)


threading.Thread(target=work, daemon=True).start()
# A retry could queue a job twice. So the producer gives a job up after an error, and connects again.
producer = redis.Redis.from_url(URL, socket_timeout=1, retry=Retry(NoBackoff(), 0))
for job in range(20):
    try:
        producer.lpush("jobs", job)
    except redis.RedisError:
        producer.connection_pool.disconnect()
    time.sleep(1)

# The worker may still be connecting after a late fault.
waiting = None
for _ in range(20):
    with contextlib.suppress(redis.RedisError):
        waiting = producer.llen("jobs")
    if waiting == 0:
        sys.exit()
    time.sleep(1)
sys.exit(f"{waiting} jobs wait, and the worker takes none")
