"""Ways to have another thread do some work, and to wait for its value or its error."""

import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

Work = Callable[[], Any]


def settle(future: Future[Any], work: Work) -> None:
    try:
        future.set_result(work())
    except Exception as error:
        future.set_exception(error)


def in_thread(work: Work) -> Any:
    future: Future[Any] = Future()
    thread = threading.Thread(target=settle, args=(future, work))
    thread.start()
    thread.join()
    return future.result()


class Worker:
    """One thread that takes its work from a queue."""

    def __init__(self) -> None:
        self.jobs: queue.Queue[tuple[Future[Any], Work]] = queue.Queue()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            settle(*self.jobs.get())

    def run(self, work: Work) -> Any:
        future: Future[Any] = Future()
        self.jobs.put((future, work))
        return future.result()
