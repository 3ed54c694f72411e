"""A result object. It is no dataclass and has no `repr`, so only its attributes tell success from failure."""

from typing import Any


class Outcome:
    def __init__(self, succeeded: bool, value: Any) -> None:
        self.succeeded = succeeded
        self.value = value
