"""Gives Python the date of the tester's server, and adds the time that was skipped to its monotonic clocks."""

from __future__ import annotations

import _thread
import datetime
import gc
import mmap
import os
import sys
import time
from collections.abc import Callable
from types import MethodType, ModuleType
from typing import Any

from squall_imports import after_import
from squall_settings import FOLDER

# While the monotonic clock is read all the time, a longer gap between two readings counts only as this much.
GAP_NANOS_MAX = 3_000_000
REAL: dict[str, Any] = dict(vars(time))
# The attributes of a built-in class cannot be assigned. A subclass in its place would break `type(x) is datetime`.
DATETIME_ATTRIBUTES: dict[str, Any] = gc.get_referents(vars(datetime.datetime))[0]
REAL_OF_DATETIME = {name: DATETIME_ATTRIBUTES[name] for name in ("now", "utcnow")}


class Clock:
    """The replacements are bound methods. Like the originals, they get no `self` if a class keeps them."""

    def __init__(self) -> None:
        with open(os.path.join(FOLDER, "clock"), "rb") as file:
            self.offset = mmap.mmap(file.fileno(), 8, access=mmap.ACCESS_READ)
        self.skipped_nanos = 0
        self.lost_nanos = 0
        self.last_reading: int = REAL["monotonic_ns"]()
        self.is_read_all_the_time: Callable[[], bool] = bool
        self.renew_lock()
        os.register_at_fork(after_in_child=self.renew_lock)
        self.replacements: dict[str, Callable[..., Any]] = {
            "time": self.time,
            "time_ns": self.time_ns,
            "monotonic": self.monotonic,
            "monotonic_ns": self.monotonic_ns,
            "perf_counter": self.monotonic,
            "perf_counter_ns": self.monotonic_ns,
            "strftime": self.strftime,
            **{name: MethodType(self.convert, name) for name in ("gmtime", "localtime", "ctime")},
        }

    def __reduce__(self) -> str:
        """A job for a queue or a pool may be `time.time` itself, which is then pickled."""
        return "CLOCK"

    def renew_lock(self) -> None:
        self.lock = _thread.RLock()

    def time_ns(self) -> int:
        # The tester may be in the middle of writing it.
        while (offset := self.offset[:]) != self.offset[:]:
            pass
        return int(REAL["time_ns"]()) + 1000 * int.from_bytes(offset, "little", signed=True)

    def time(self) -> float:
        return self.time_ns() / 1e9

    def monotonic_ns(self) -> int:
        """On a busy computer, a test's short sleep must not end before its consumer has had the processor."""
        with self.lock:
            previous = self.last_reading
            self.last_reading = int(REAL["monotonic_ns"]())
            excess = self.last_reading - previous - GAP_NANOS_MAX
            if excess > 0 and self.is_read_all_the_time():
                self.lost_nanos += excess
            return self.last_reading + self.skipped_nanos - self.lost_nanos

    def monotonic(self) -> float:
        return self.monotonic_ns() / 1e9

    def convert(self, name: str, seconds: float | None = None) -> Any:
        return REAL[name](self.time() if seconds is None else seconds)

    def strftime(self, pattern: str, moment: Any = None) -> Any:
        return REAL["strftime"](pattern, moment or self.convert("localtime"))

    def install(self) -> None:
        def now(kind: Any, /, tz: Any = None) -> Any:
            return kind.fromtimestamp(self.time(), tz)

        def utcnow(kind: Any, /) -> Any:
            return now(kind, datetime.UTC).replace(tzinfo=None)

        # The interpreter's caches hold no references of their own, so these have to stay alive.
        self.of_datetime: dict[str, Any] = {"now": classmethod(now), "utcnow": classmethod(utcnow)}
        self.replace_originals()
        # These modules have taken the function before it was replaced.
        for module, name in (("threading", "_time"), ("queue", "time"), ("subprocess", "_time")):
            if module in sys.modules:
                setattr(sys.modules[module], name, self.monotonic)
        sys.addaudithook(self.audit)
        after_import("_time_machine", self.give_way_to)

    def replace_originals(self) -> None:
        vars(time).update(self.replacements)
        set_datetime_attributes(self.of_datetime)

    def restore_originals(self) -> None:
        vars(time).update({name: REAL[name] for name in self.replacements})
        set_datetime_attributes(REAL_OF_DATETIME)

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        # time-machine looks the functions up while it is loaded. The event for that has the path of its file.
        if event == "import" and arguments[0] == "_time_machine" and arguments[1]:
            self.restore_originals()

    def give_way_to(self, time_machine: ModuleType) -> None:
        """time-machine writes into the memory of the built-in functions, and would crash on any others."""
        patch = time_machine.patch

        def restore_and_patch() -> None:
            self.restore_originals()
            patch()

        vars(time_machine).update(patch=restore_and_patch)
        self.replace_originals()


def set_datetime_attributes(attributes: dict[str, Any]) -> None:
    DATETIME_ATTRIBUTES.update(attributes)
    (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()


CLOCK = Clock()
