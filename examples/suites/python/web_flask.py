"""A poll on Flask."""

from flask import Flask
from settings import FIXED, db

app = Flask(__name__)

VOTE = "return redis.call('SADD', KEYS[1], ARGV[1]) == 1 and redis.call('HINCRBY', KEYS[2], ARGV[2], 1)"


@app.post("/votes/<voter>/<choice>")
def vote(voter: str, choice: str) -> tuple[str, int]:
    """Partial operation: after a crash, the voter has voted but is not counted."""
    if FIXED:
        return ("counted", 201) if db.eval(VOTE, 2, "voters", "tally", voter, choice) else ("already voted", 409)
    if not db.sadd("voters", voter):
        return "already voted", 409
    db.hincrby("tally", choice)
    return "counted", 201
