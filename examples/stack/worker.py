"""Ships the queued orders. Any error ends it, and its supervisor starts it again."""

import os

import psycopg
import redis

queue = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=3, decode_responses=True)
db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, connect_timeout=2, tcp_user_timeout=3000)
while True:
    # An order stays in `shipping` until the database has it, so a crash loses none.
    if order := queue.lindex("shipping", 0) or queue.blmove("orders", "shipping", 1):
        db.execute("INSERT INTO shipments VALUES (%s) ON CONFLICT DO NOTHING", [order])
        queue.lrem("shipping", 1, str(order))
