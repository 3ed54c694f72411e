"""Charges an account 50 times, and retries after a timeout.

The bug: a command that has timed out may have been executed. If the replica has it too, the retry charges again.
The fix (--fixed): each charge has an ID, and repeating it changes nothing.
"""

import os
import sys
import time

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

FIXED = "--fixed" in sys.argv
CHARGES = 50
CHARGE_ONCE = "if redis.call('SADD', KEYS[2], ARGV[1]) == 1 then redis.call('INCR', KEYS[1]) end"

client = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=1, retry=Retry(ConstantBackoff(0.5), 20))
for charge in range(CHARGES):
    if FIXED:
        client.eval(CHARGE_ONCE, 2, "charged", "charges", str(charge))
    else:
        client.incr("charged")
    time.sleep(0.15)

charged = client.get("charged")
if charged != str(CHARGES).encode():
    sys.exit(f"{CHARGES} charges were made, but the account has {charged!r}")
