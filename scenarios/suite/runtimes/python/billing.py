"""Each function would write twice if its client sent the request again."""

from __future__ import annotations

import contextlib
from typing import Any


def charge(db: Any) -> None:
    db.incrby("bill", 5)


async def charge_later(db: Any) -> None:
    await db.incrby("bill", 5)


def charge_once(db: Any) -> None:
    db.incrby("bill", 5)


def charge_in_fake(db: Any) -> None:
    db.incrby("bill", 5)


def charge_if_possible(db: Any) -> None:
    with contextlib.suppress(Exception):
        db.incrby("bill", 5)
