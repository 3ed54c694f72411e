"""A Celery application. As a script it queues a task every two seconds."""

import os
import time

from celery import Celery  # type: ignore[import-untyped]

app = Celery("mail", broker=os.environ["REDIS_URL"])


def greet() -> None:
    pass


welcome = app.task(name="welcome")(greet)

if __name__ == "__main__":
    while True:
        try:
            welcome.delay()
        except Exception as error:
            print("error:", error)
        time.sleep(2)
