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

retry = Retry(ConstantBackoff(0.5), 120)
client = redis.Redis.from_url(
    os.environ["REDIS_URL"], socket_timeout=1, retry=retry, retry_on_error=[redis.ReadOnlyError]
)
for charge in range(CHARGES):
    if FIXED:
        client.eval(CHARGE_ONCE, 2, "charged", "charges", str(charge))
    else:
        client.incr("charged")
    time.sleep(0.15)

# A failover may also lose charges. No client can prevent that, and the testbed names such lost writes itself.
charged = client.get("charged")
if isinstance(charged, bytes) and int(charged) > CHARGES:
    sys.exit(f"{CHARGES} charges were made, but the account has {charged!r}")
