"""Takes the place of the system's entropy in the process of a run.

The state of the stream is then part of the process. So a fork that repeats a call draws what the call drew in its test,
and in the direct mode a run with a fault draws what its recording drew.
"""

from __future__ import annotations

import contextlib
import os
import random
from collections.abc import Callable, Iterator

# Tests may replace these, and so does `install`.
real_seed = random.seed
system_urandom = os.urandom


class Entropy:
    def __init__(self) -> None:
        self.stream = random.Random()
        # The seed of the whole campaign. In the simulator, the system's entropy depends on it already.
        self.seed = ""
        self.name_for_fork = ""
        # It is told what the user's code draws.
        self.listener: Callable[[bytes], object] = lambda drawn: None

    def install(self) -> None:
        os.urandom = self.urandom
        vars(random)["_urandom"] = self.urandom
        os.register_at_fork(before=self.prepare_fork, after_in_child=lambda: self.reseed(self.name_for_fork))

    def draw(self, size: int) -> bytes:
        return self.stream.getrandbits(8 * size).to_bytes(size, "little") if size else b""

    def urandom(self, size: int, /) -> bytes:
        drawn = self.draw(size)
        self.listener(drawn)
        return drawn

    def prepare_fork(self) -> None:
        self.name_for_fork = self.draw(16).hex()

    def reseed(self, name: str, keeps_random: bool = False) -> None:
        self.stream.seed(f"{self.seed} {name}")
        if not keeps_random:
            real_seed(self.draw(32))

    @contextlib.contextmanager
    def preserved(self) -> Iterator[None]:
        """Both sides of a fork in this block go on with the values that were next before it."""
        own_state = self.stream.getstate()
        state_of_random = random.getstate()
        try:
            yield
        finally:
            self.stream.setstate(own_state)
            random.setstate(state_of_random)


ENTROPY = Entropy()
