"""Queues orders in Redis, and lists from PostgreSQL those that have been shipped."""

import os

import flask
import psycopg
import redis

app = flask.Flask(__name__)
queue = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=2)


@app.post("/orders/<int:order>")
def accept(order: int) -> list[int]:
    queue.rpush("orders", order)
    return [order]


@app.get("/shipments")
def shipments() -> list[int]:
    with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=2) as db:
        return [order for (order,) in db.execute("SELECT order_id FROM shipments")]
