"""The entry point of the direct mode in Python. Importing it does from within what the simulator does from outside."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import squall_children
import squall_network
import squall_waits
from squall_clock import CLOCK
from squall_entropy import ENTROPY
from squall_imports import SETTINGS_TEXT
from squall_settings import SETTINGS


def begin_run(connect: Callable[[int], Any]) -> None:
    """`connect` opens a connection for messages to a port of the tester."""
    squall_children.begin_run()
    squall_waits.WAITS.begin_run(connect(SETTINGS["clock_port"]))


def needs_simulator() -> bool:
    """Whether a client was kept away from a server, and the test has started one itself."""
    return squall_network.Network.has_refused and bool(squall_children.Children.servers)


OWN_PORTS = squall_network.OWN_PORTS
refuse_connection = squall_network.refuse
stop_own_server = squall_children.stop_own_server
end_run = squall_children.end_run
fork_for_plugin = squall_children.fork_for_plugin

squall_network.install()
squall_children.install()
CLOCK.install()
ENTROPY.seed = SETTINGS["seed"]
# The programs that a test starts keep the system's entropy. With one seed, they would all draw the same tokens.
if SETTINGS_TEXT and not os.path.getsize(squall_children.GROUPS):
    ENTROPY.install()
    ENTROPY.reseed("loading")
    squall_waits.install()
