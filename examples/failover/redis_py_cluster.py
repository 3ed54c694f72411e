"""A program that must survive the loss of a cluster's primary, with redis-py:

    squall real examples/failover/cluster.toml --exec 'python3 examples/failover/redis_py_cluster.py'
"""
import os
import sys
import time

import redis
from redis.cluster import ClusterNode, RedisCluster

nodes = [address.rsplit(":", 1) for address in os.environ["REDIS_CLUSTER_NODES"].split(",")]
cluster = RedisCluster(startup_nodes=[ClusterNode(host, int(port)) for host, port in nodes], socket_timeout=0.5)

end = time.monotonic() + int(os.environ["SQUALL_FAULTS_SECONDS"])
served, failed, last = 0, 0, {}
is_last_pass = False
while not is_last_pass:
    # One pass begins after the end. The one before may have waited for seconds at one key, without asking for the others.
    is_last_pass = time.monotonic() >= end
    for visitor in ["a", "b", "c", "d", "e", "f"]:
        try:
            # The library repeats a command whose reply was lost. That does no harm to a SET, but would double an INCR.
            cluster.set("last-visit:" + visitor, served + 1)
            served, last[visitor] = served + 1, time.monotonic()
        except (redis.RedisError, redis.exceptions.RedisClusterException):
            # The second is no RedisError. The library raises it when it reaches no node at all.
            failed += 1
    time.sleep(0.02)

print(f"{served} requests served, {failed} failed")
sys.exit(0 if len(last) == 6 and end - min(last.values()) < 1 else "a key was not served again")
