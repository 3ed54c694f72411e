"""Repeats the calls of a test on the orders of `squall test`, while the test is paused before its clean-up.

At the beginning of a call that the session wants, the process leaves a *sleeper* behind: a fork that waits there. Each
repetition is a fork of the sleeper, which goes on with the call and ends with it. So it has all the memory and the
entropy that the call had in its test, and nothing that it does is seen by the test or by another repetition.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import select
import signal
from collections.abc import Callable
from typing import Any

from squall_clients import DIRECT, PORTS, SETTINGS, close_connections
from squall_entropy import ENTROPY
from squall_operations import TRACKER, Operation
from squall_outside import cut_off, end_at_first_contact

OWN_PORTS: set[Any] = {*PORTS, SETTINGS.get("port"), *(DIRECT.OWN_PORTS if DIRECT else ())}
# An order is shorter than this, so a pipe delivers it in one piece.
ORDER_BYTES_MAX = 4096
ENDED = b"+"
FAILED = b"-"
# The tests of a worker may replace this.
real_fork = DIRECT.fork_for_plugin if DIRECT else os.fork


@dataclasses.dataclass
class Sleeper:
    process: int
    # The test's ends of two pipes.
    orders: int
    results: int

    def repeat(self, order: dict[str, Any]) -> bool:
        """Returns whether the call has ended, and has stayed inside."""
        try:
            os.write(self.orders, json.dumps(order).encode())
        except BrokenPipeError:
            return False
        return os.read(self.results, 1) == ENDED


class Repetitions:
    def __init__(self, wanted: list[str], connect: Callable[[int], Any]) -> None:
        """`connect` opens a connection for messages to a port of the session."""
        self.wanted = set(wanted)
        self.connect = connect
        self.sleepers: dict[str, Sleeper] = {}

    def keep(self, operation: Operation) -> None:
        """Called at the beginning of an operation. It returns once in the test, and once in each repetition."""
        if operation.id not in self.wanted or not operation.is_repeatable:
            return
        orders_out, orders_in = os.pipe()
        results_out, results_in = os.pipe()
        process = fork_unnoticed()
        if process != 0:
            os.close(orders_out)
            os.close(results_in)
            self.sleepers[operation.id] = Sleeper(process, orders_in, results_out)
            return
        try:
            order, ending = sleep(orders_out, results_in)
            self.begin_repetition(operation, order, ending)
        except BaseException:
            # A fork that is not yet kept from the outside must not go on with the test.
            os._exit(1)

    def begin_repetition(self, operation: Operation, order: dict[str, Any], ending: int) -> None:
        def end() -> None:
            os.write(ending, ENDED)
            os._exit(0)

        self.wanted.clear()
        operation.process = os.getpid()
        operation.after_end = end
        TRACKER.enter_repetition(order["number"], order["target"])
        if DIRECT:
            DIRECT.begin_run(self.connect)
        end_at_first_contact(OWN_PORTS)

    def pause(self, ask: Callable[..., dict[str, Any]]) -> None:
        """Repeats calls until the session lets the test go on."""
        if not self.wanted:
            return
        order = ask("paused", is_valid=True)
        while order["order"] == "repeat":
            sleeper = self.sleepers.get(order["operation"])
            ask("start")
            order = ask("paused", is_valid=sleeper is not None and sleeper.repeat(order))
        for sleeper in self.sleepers.values():
            kill(sleeper.process)


def sleep(orders: int, results: int) -> tuple[dict[str, Any], int]:
    """Serves as the sleeper. It returns only in a repetition, with its order and the pipe for reporting its end."""
    if not cut_off(OWN_PORTS, kept=(orders, results)):
        os._exit(1)
    close_connections()
    while message := os.read(orders, ORDER_BYTES_MAX):
        order = json.loads(message)
        ending_out, ending_in = os.pipe()
        process = fork_unnoticed()
        if process == 0:
            return order, ending_in
        os.close(ending_in)
        is_over = select.select([ending_out], [], [], order["timeout_seconds"])[0]
        result = os.read(ending_out, 1) if is_over else FAILED
        os.close(ending_out)
        kill(process)
        os.write(results, result or FAILED)
    os._exit(0)


def fork_unnoticed() -> int:
    """Unlike a fork that the test makes, this changes neither the entropy nor the IDs of later operations."""
    forks = TRACKER.forks
    with ENTROPY.preserved():
        process: int = real_fork()
    TRACKER.forks = forks
    return process


def kill(process: int) -> None:
    # A test may collect all its children, or ignore their end.
    with contextlib.suppress(ProcessLookupError, ChildProcessError):
        os.kill(process, signal.SIGKILL)
        os.waitpid(process, 0)
