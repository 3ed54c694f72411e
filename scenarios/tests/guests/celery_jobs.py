"""A Celery application. Run as a script, it sends a job each second and expects the last one to be done."""

import os
import socket
import time

import redis
from celery import Celery

URL = os.environ["REDIS_URL"]
KEEPALIVE = {socket.TCP_KEEPIDLE: 2, socket.TCP_KEEPINTVL: 1, socket.TCP_KEEPCNT: 2}
app = Celery("celery_jobs", broker=URL)
app.conf.broker_transport_options = {"socket_timeout": 3, "socket_connect_timeout": 1}
if os.environ.get("KEEPALIVE") == "yes":
    app.conf.broker_transport_options |= {"socket_keepalive": True, "socket_keepalive_options": KEEPALIVE}


@app.task(name="note")
def note(number):
    redis.Redis.from_url(URL, socket_timeout=1).sadd("done", number)


if __name__ == "__main__":
    for number in range(40):
        try:
            note.delay(number)
        except Exception as error:
            print(number, type(error).__name__)
        time.sleep(1)
    assert redis.Redis.from_url(URL).sismember("done", number), "the worker has stopped working"
