"""A Celery task that notes its number. Run as a program, this file submits ten a second."""

import contextlib
import itertools
import os
import time

from celery import Celery  # type: ignore[import-untyped]
from celery.exceptions import OperationalError  # type: ignore[import-untyped]

app = Celery("celery_jobs", broker=f"redis://127.0.0.1:{os.environ['PORT']}/1")
app.conf.update(task_acks_late=True, broker_transport_options={"visibility_timeout": 10})


def note(file: str, number: int) -> None:
    with open(file, "a") as numbers:
        print(number, file=numbers)


job = app.task(note, name="note")

if __name__ == "__main__":
    for number in itertools.count():
        with contextlib.suppress(OperationalError):
            job.delay("celery.done", number)
            note("celery.accepted", number)
        time.sleep(0.1)
