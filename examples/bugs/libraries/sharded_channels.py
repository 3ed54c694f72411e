"""Listens with redis-py to four sharded channels. A cluster of three shards has two of them on one node."""

import os
import time
from typing import Any

import redis

cluster: Any = redis.RedisCluster.from_url(os.environ["REDIS_URL"])
subscriber = cluster.pubsub()
for channel in ["north", "east", "south", "west"]:
    subscriber.ssubscribe(channel)
while True:
    try:
        if message := subscriber.get_sharded_message():
            print(message)
            # The server ends a subscription when the channel's slot moves to another shard.
            if message["type"] == "sunsubscribe":
                cluster.nodes_manager.initialize()
                subscriber.ssubscribe(message["channel"])
    except redis.RedisError as error:
        print("error:", error)
    time.sleep(0.2)
