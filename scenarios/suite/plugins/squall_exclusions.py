"""Notices what may keep a second client away from the keys of a call, although Redis knows nothing of it.

That is a lock elsewhere, or a random ID that only the call's own object has. Both are guesses, so the session takes
them as a reason not to judge a race, and never as a reason to pass it.
"""

from __future__ import annotations

import base64
import collections
import functools
import re
from types import CodeType, FrameType
from typing import Any

from squall_answers import describe_value
from squall_sources import Kind

LOCKING_STATEMENT = re.compile(
    r"\s*(begin\s+(exclusive|immediate)|lock\s+tables?\s"
    r"|select\s.*\b(for\s+(no\s+key\s+)?update\b|pg_(try_)?advisory_|get_lock\s*\())",
    re.IGNORECASE | re.DOTALL,
)
# The first two are those of Django and SQLAlchemy. With SQLite they send no statement that locks.
LOCKING_FUNCTIONS = {"select_for_update", "with_for_update", "flock", "lockf"}
# An ID is recognised by its beginning, since a UUID has fixed bits and dashes further on.
ID_BYTES_MIN = 6
IDS_MAX = 200


def takes_outer_lock(frame: FrameType, kind: Kind) -> bool:
    """Whether this call locks something in SQL, or a file."""
    if kind is Kind.PROJECT:
        return mentions_outer_lock(frame.f_code)
    if kind is not Kind.LIBRARY or "execute" not in frame.f_code.co_name:
        return False
    return any(map(is_locking_statement, frame.f_locals.values()))


@functools.cache
def mentions_outer_lock(code: CodeType) -> bool:
    """The arguments of a native driver cannot be traced, but the function that calls it has the statement."""
    return not LOCKING_FUNCTIONS.isdisjoint(code.co_names) or any(map(is_locking_statement, code.co_consts))


def is_locking_statement(value: Any) -> bool:
    return type(value) is str and LOCKING_STATEMENT.match(value) is not None


class DrawnIds:
    """The last random values that the project has drawn. One that a test draws stands for an ID that others know."""

    def __init__(self) -> None:
        self.texts: collections.deque[str] = collections.deque(maxlen=IDS_MAX)

    def note(self, drawn: bytes) -> None:
        if len(drawn) >= ID_BYTES_MIN:
            self.texts.append(drawn[:4].hex())
            self.texts.append(base64.urlsafe_b64encode(drawn[:ID_BYTES_MIN]).decode())

    def private_to(self, arguments: dict[str, Any], state: dict[str, str]) -> list[str]:
        """Those that a call's receiver holds, according to its `state`, and that its caller has not handed to it."""
        own = " ".join(text for place, text in state.items() if place.startswith("self."))
        held = [text for text in list(self.texts) if text in own]
        if not held:
            return []
        handed = describe_value([value for name, value in arguments.items() if name != "self"])
        return [text for text in held if text not in handed]
