"""A lending library on redis-py. Each function has one bug."""

import contextlib
import secrets
import threading
import time
import uuid

import redis
from settings import FIXED, db

RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end"
FINE_ONCE = "if redis.call('SET', KEYS[2], 1, 'NX', 'EX', 3600) then redis.call('INCRBY', KEYS[1], ARGV[1]) end"


def add_fine(reader: str, cents: int) -> None:
    """Doubled write: the retry does not know whether the first attempt has arrived."""
    attempt_id = uuid.uuid4()
    for attempts_left in (2, 1, 0):
        try:
            if FIXED:
                db.eval(FINE_ONCE, 2, f"fines:{reader}", f"fine:{attempt_id}", cents)
            else:
                db.incrby(f"fines:{reader}", cents)
            return
        except redis.ConnectionError:
            if attempts_left == 0:
                raise


def reserve(book: str, reader: str) -> str:
    """Silent failure: the reader is told of a reservation that was never stored."""
    with contextlib.nullcontext() if FIXED else contextlib.suppress(redis.RedisError):
        db.sadd(f"reservations:{book}", reader)
    return "reserved"


def lend(book: str, reader: str) -> bool:
    """Partial operation: after a crash, the book is neither on the shelf nor lent."""
    if FIXED:
        return bool(db.smove("shelf", f"lent:{reader}", book))
    if not db.srem("shelf", book):
        return False
    db.sadd(f"lent:{reader}", book)
    return True


def start_password_reset(reader: str) -> str:
    """Missing TTL: after a crash, the link stays valid for ever."""
    token = secrets.token_urlsafe(8)
    if FIXED:
        db.set(f"reset:{token}", reader, ex=900)
    else:
        db.set(f"reset:{token}", reader)
        db.expire(f"reset:{token}", 900)
    return token


def book_seat() -> bool:
    """Race: two readers get the last seat. With more seats left, the same code does no harm."""
    if FIXED:
        return bool(
            db.eval("return redis.call('GET', KEYS[1]) + 0 > 0 and redis.call('DECR', KEYS[1]) + 1", 1, "seats")
        )
    if int(db.get("seats")) <= 0:
        return False
    db.decr("seats")
    return True


def lock_catalogue() -> str | None:
    token = uuid.uuid4().hex
    return token if db.set("lock:catalogue", token, nx=True, ex=20) else None


def unlock_catalogue(token: str) -> None:
    """Foreign unlock: the lock can change hands between the check and the deletion."""
    if FIXED:
        db.eval(RELEASE, 1, "lock:catalogue", token)
    elif db.get("lock:catalogue") == token:
        db.delete("lock:catalogue")


def announce_return(book: str) -> None:
    db.publish("returns", book)


def watch_returns(returned: list[str]) -> None:
    """Stall: redis-py subscribes again by itself, but its error ends the thread that reads."""
    subscription = db.pubsub(ignore_subscribe_messages=True)
    subscription.subscribe("returns")

    def read() -> None:
        while True:
            try:
                for message in subscription.listen():
                    returned.append(message["data"])
            except redis.ConnectionError:
                if not FIXED:
                    raise
                time.sleep(0.5)

    threading.Thread(target=read, daemon=True).start()
