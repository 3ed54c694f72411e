"""Skips the time in which all threads of a test only wait, so that a minute's hang is not waited for in real time.

Each known kind of wait is cut into short attempts. When every thread has made an attempt in vain, and nothing has
happened meanwhile, the tester moves the clocks to the next deadline. While a thread does anything else, time is real.
"""

from __future__ import annotations

import _thread
import math
import os
import select
import selectors
import socket
import sys
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import Any, TypeVar

from squall_children import Children
from squall_clock import CLOCK, REAL
from squall_network import TO_PROXY, Network

ATTEMPT_SECONDS = 0.001
# While no time can be skipped, attempts only have to notice when that changes.
LONG_ATTEMPT_SECONDS = 0.05
SKIP_SECONDS_MAX = 1
# These open connections or wait in ways that the plugin cannot see.
OPAQUE_MODULES = ("psycopg", "psycopg2", "MySQLdb", "pyodbc", "grpc", "confluent_kafka", "gevent", "eventlet")
# The functions in which a thread waits for another one: an idle thread of a pool, and `Thread.join`.
PARKING = {("concurrent.futures.thread", "_worker"), ("threading", "_wait_for_tstate_lock"), ("threading", "join")}

Result = TypeVar("Result")
allocate_lock = _thread.allocate_lock


class Waits:
    def __init__(self) -> None:
        self.tester: Any = None
        self.process = 0
        # The deadline of each thread that has waited in vain. Each event replaces the whole dictionary.
        self.idle: dict[int, float] = {}
        self.waiting: set[int] = set()
        self.skipping = allocate_lock()

    def __reduce__(self) -> str:
        """A job for a queue or a pool may be `time.sleep` itself, which is then pickled."""
        return "WAITS"

    def begin_run(self, tester: Any) -> None:
        self.tester = tester
        self.process = os.getpid()
        CLOCK.is_read_all_the_time = self.is_polling

    def is_polling(self) -> bool:
        """Whether a thread makes short attempts, or this one runs an event loop that will soon make the next."""
        running_loop = getattr(sys.modules.get("asyncio"), "_get_running_loop", bool)
        return self.may_skip() and bool(self.waiting or hasattr(running_loop(), "_selector"))

    def may_skip(self) -> bool:
        """A test may sleep to give another process or server time, and that one would not get it."""
        return (
            self.process == os.getpid()
            and not (Network.has_other_peers or Children.has_others)
            and time.monotonic == CLOCK.monotonic
            and sys.modules.keys().isdisjoint(OPAQUE_MODULES)
        )

    def wait(self, attempt: Callable[[float], Result], timeout: float | None) -> Result:
        """`attempt` waits for at most the given seconds, and returns something false if that was in vain."""
        deadline = CLOCK.monotonic() + (math.inf if timeout is None else timeout)
        self.waiting.add(_thread.get_ident())
        try:
            while True:
                idle = self.idle
                may_skip = self.may_skip()
                left = max(0, deadline - CLOCK.monotonic())
                if timeout is not None and not may_skip and self.tester is not None:
                    # The test may have frozen the clocks, so only the system can tell when the time is up.
                    return attempt(left)
                result = attempt(min(left, ATTEMPT_SECONDS if may_skip else LONG_ATTEMPT_SECONDS))
                if result or not left:
                    return result
                idle[_thread.get_ident()] = deadline
                if may_skip and self.skipping.acquire(False):
                    try:
                        self.skip_if_all_wait(idle)
                    finally:
                        self.skipping.release()
        finally:
            self.idle = {}
            # A gap during the last attempt has to be noticed while this thread still counts as waiting.
            CLOCK.monotonic()
            self.waiting.discard(_thread.get_ident())

    def skip_if_all_wait(self, idle: dict[int, float]) -> None:
        all_wait = all(thread in idle or is_parked(frame) for thread, frame in sys._current_frames().items())
        seconds = min(SKIP_SECONDS_MAX, min(idle.copy().values()) - CLOCK.monotonic())
        if all_wait and idle is self.idle and seconds > 0:
            CLOCK.skipped_nanos += 1000 * self.tester.ask("idle", micros=math.ceil(seconds * 1e6))["micros"]
            self.idle = {}

    def sleep(self, seconds: float, /) -> None:
        if seconds > 0:
            self.wait(REAL["sleep"], seconds)
        else:
            REAL["sleep"](seconds)


WAITS = Waits()


def is_parked(frame: FrameType) -> bool:
    if (frame.f_globals.get("__name__"), frame.f_code.co_name) not in PARKING:
        return False
    variables = frame.f_locals
    if "work_queue" in variables:
        return bool(variables["work_queue"].empty()) and "work_item" not in variables
    # A join that has a timeout keeps real time, and one whose thread has ended is about to return.
    return variables.get("timeout") in (None, -1) and variables["self"].ident in sys._current_frames()


class Waiter:
    """The lock on which `threading.Condition` waits. Events, queues, semaphores and futures are built on that."""

    def __init__(self) -> None:
        self.lock = allocate_lock()
        self.release = self.lock.release

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self.lock.acquire(False):
            return True
        return blocking and WAITS.wait(lambda left: self.lock.acquire(True, left), None if timeout < 0 else timeout)


def allocate_lock_or_waiter() -> Any:
    return Waiter() if sys._getframe(1).f_code.co_name == "wait" else allocate_lock()


def follow_receiving(name: str) -> None:
    original = getattr(socket.socket, name)

    def receive(connection: socket.socket, *arguments: Any, **options: Any) -> Any:
        timeout = connection.gettimeout()
        # Further arguments may be flags that forbid waiting.
        if timeout != 0 and len(arguments) == 1 and connection in TO_PROXY and connection.fileno() >= 0:
            poller = select.poll()
            poller.register(connection, select.POLLIN)
            if not WAITS.wait(lambda left: poller.poll(1000 * left) or connection.fileno() < 0, timeout):
                raise TimeoutError("timed out")
        return original(connection, *arguments, **options)

    setattr(socket.socket, name, receive)


def install() -> None:
    original = selectors.DefaultSelector.select

    def select_events(selector: Any, timeout: float | None = None) -> Any:
        return WAITS.wait(lambda left: original(selector, left), timeout)

    selectors.DefaultSelector.select = select_events  # type: ignore[method-assign, assignment]
    vars(time)["sleep"] = WAITS.sleep
    vars(threading)["_allocate_lock"] = allocate_lock_or_waiter
    follow_receiving("recv")
    follow_receiving("recv_into")
