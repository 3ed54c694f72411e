"""Each function loses an update, in a way that depends on another part of the plugin."""

from __future__ import annotations

import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any


def add(db: Any, notify: Callable[[int], object]) -> None:
    total = int(db.get("plain") or 0) + 1
    db.set("plain", total)
    notify(total)


def add_after_thread(db: Any) -> None:
    found = []
    reader = threading.Thread(target=lambda: found.append(db.get("thread")))
    reader.start()
    reader.join()
    db.set("thread", int(found[0] or 0) + 1)


def add_after_pool(db: Any) -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        found = pool.submit(lambda: db.get("pool")).result()
    db.set("pool", int(found or 0) + 1)


async def add_in_coroutine(db: Any) -> None:
    found = await db.get("coroutine")
    await db.set("coroutine", int(found or 0) + 1)


@contextlib.contextmanager
def add_around(db: Any) -> Iterator[None]:
    found = db.get("context")
    yield
    db.set("context", int(found or 0) + 1)


def add_in_fake(db: Any) -> None:
    found = db.get("fake")
    db.set("fake", int(found or 0) + 1)


async def add_in_async_fake(db: Any) -> None:
    found = await db.get("async-fake")
    await db.set("async-fake", int(found or 0) + 1)


def open_shop(db: Any) -> None:
    db.set("open", 1)
