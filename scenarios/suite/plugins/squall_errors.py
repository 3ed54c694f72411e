"""Keeps the errors of the plugin away from the user's code.

The plugin runs within the user's calls. An error of its own would fail a correct test there, or be swallowed and change
the path that is recorded. So it is caught and reported to the session, which then does not judge the run.
"""

from __future__ import annotations

import functools
import os

# Importing this would slow down the start of each Python process.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


class Errors:
    """The first error of this process. One from the loading of the tests concerns all runs, which are forks."""

    def __init__(self) -> None:
        self.first: str | None = None
        self.listener: Callable[[str], None] | None = None

    def note(self, error: Exception) -> None:
        if self.first is not None:
            return
        place = ""
        entry = error.__traceback__
        while entry is not None:
            folder, file = os.path.split(entry.tb_frame.f_code.co_filename)
            if folder == os.path.dirname(__file__):
                place = f" at {file}:{entry.tb_lineno}"
            entry = entry.tb_next
        self.first = f"{type(error).__name__}: {error}{place}"
        self.report()

    def report(self) -> None:
        if self.first is not None and self.listener is not None:
            self.listener(self.first)


ERRORS = Errors()


def contained(function: Callable[..., Any]) -> Callable[..., Any]:
    """Makes a function return None in place of raising an error. It must not be one that calls the user's code."""

    @functools.wraps(function)
    def call(*arguments: Any) -> Any:
        try:
            return function(*arguments)
        except Exception as error:
            ERRORS.note(error)
            return None

    return call
