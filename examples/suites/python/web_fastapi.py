"""A newsletter on FastAPI."""

import redis
from fastapi import FastAPI
from settings import FIXED, db

app = FastAPI()


@app.delete("/subscribers/{address}")
def unsubscribe(address: str) -> dict[str, bool]:
    """Silent failure: the reader is told that the mails will stop."""
    try:
        db.srem("subscribers", address)
    except redis.RedisError:
        if FIXED:
            return {"unsubscribed": False}
    return {"unsubscribed": True}
