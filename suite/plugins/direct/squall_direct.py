"""The entry point of the direct mode in Python. Importing it does from within what the simulator does from outside."""

from __future__ import annotations

import os
import random
from collections.abc import Callable
from typing import Any

import squall_children
import squall_network
import squall_waits
from squall_clock import CLOCK
from squall_imports import SETTINGS_TEXT
from squall_settings import SETTINGS

real_seed = random.seed


class Entropy:
    """Takes the place of the system's entropy, so that a run with a fault draws the same values as its recording."""

    def __init__(self) -> None:
        self.stream = random.Random()
        self.name_for_fork = ""

    def install(self) -> None:
        os.urandom = self.urandom
        vars(random)["_urandom"] = self.urandom
        os.register_at_fork(before=self.prepare_fork, after_in_child=lambda: self.reseed(self.name_for_fork))
        self.reseed("loading")

    def urandom(self, size: int, /) -> bytes:
        return self.stream.getrandbits(8 * size).to_bytes(size, "little") if size else b""

    def prepare_fork(self) -> None:
        self.name_for_fork = self.urandom(16).hex()

    def reseed(self, name: str, keeps_random: bool = False) -> None:
        self.stream.seed(f"{SETTINGS['seed']} {name}")
        if not keeps_random:
            real_seed(self.urandom(32))


ENTROPY = Entropy()


def begin_run(connect: Callable[[int], Any]) -> None:
    """`connect` opens a connection for messages to a port of the tester."""
    squall_children.begin_run()
    squall_waits.WAITS.begin_run(connect(SETTINGS["clock_port"]))


def needs_simulator() -> bool:
    """Whether a client was kept away from a server, and the test has started one itself."""
    return squall_network.Network.has_refused and bool(squall_children.Children.servers)


refuse_connection = squall_network.refuse
stop_own_server = squall_children.stop_own_server
end_run = squall_children.end_run

squall_network.install()
squall_children.install()
CLOCK.install()
# The programs that a test starts keep the system's entropy. With one seed, they would all draw the same tokens.
if SETTINGS_TEXT and not os.path.getsize(squall_children.GROUPS):
    ENTROPY.install()
    squall_waits.install()
