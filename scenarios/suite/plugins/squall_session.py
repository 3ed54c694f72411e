"""Serves the orders of `squall test` for any test runner in Python. `src/session/plugins.rs` describes the messages.

Starting a runner takes ten times as long as a fork, so each run is a fork of the process that has collected the tests.
"""

from __future__ import annotations

import _socket
import contextlib
import dataclasses
import gc
import json
import os
import random
import signal
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from typing import Any, NoReturn

from squall_clients import DIRECT, SETTINGS, close_connections
from squall_entropy import ENTROPY, real_seed, system_urandom
from squall_errors import ERRORS
from squall_fakes import LOADING, Routes
from squall_operations import TRACKER
from squall_repetitions import Repetitions
from squall_sources import Sources

VERSION_MIN = (3, 11)
LINGER_POLL_SECONDS = 0.1
TRACEBACK_LINES_MAX = 20
# Compiling so many modules takes seconds.
UNCOMPILED_MODULES_NOTED = 300
# Tests may replace this to travel in time.
real_sleep = time.sleep


@dataclasses.dataclass
class Test:
    id: str
    file: str
    # The runner's own object for it.
    item: Any


class Control:
    """The connection of one process to the session. Its threads take turns."""

    def __init__(self, port: int | None = None) -> None:
        # Without `create_connection`, a plugin that forbids the network to tests finds nothing to forbid.
        # The tests may have replaced the class of the module `socket` by a stub.
        self.socket = _socket.socket()
        self.socket.settimeout(None)
        self.socket.connect((SETTINGS["host"], port or SETTINGS["port"]))
        self.answers = os.fdopen(self.socket.fileno(), "rb", closefd=False)
        self.lock = threading.RLock()
        self.process = os.getpid()

    def ask(self, event: str, **details: Any) -> dict[str, Any]:
        # JSON could carry a lone surrogate, but no UTF-8 can.
        message = json.dumps({"event": event, **details}, ensure_ascii=False).encode(errors="replace")
        with self.lock:
            self.socket.sendall(message + b"\n")
            answer: dict[str, Any] = json.loads(self.answers.readline())
        return answer


class Run:
    """One run of one test."""

    def __init__(self, order: dict[str, Any], test_files: set[str]) -> None:
        self.control = Control()
        self.order = order
        self.outcome = "passed"
        self.message = ""
        self.has_fixed_seed = False
        self.repetitions = Repetitions(order["keeps"], Control)
        Routes.redirects = order["redirects"]
        LOADING.is_over = True
        TRACKER.target = order["target"]
        TRACKER.loops = set(order["loops"])
        TRACKER.report = self.report
        TRACKER.keep = self.repetitions.keep
        ENTROPY.listener = TRACKER.note_draw
        TRACKER.begin_run(Sources(SETTINGS["sources"], test_files, lambda text: self.report("problem", message=text)))

    def perform(self, run_tests: Callable[[], None]) -> None:
        process = os.getpid()
        if DIRECT:
            DIRECT.begin_run(Control)
        else:
            ENTROPY.install()
        os.write(2, f"{self.order['heading']}\n".encode())
        self.report("start")
        ERRORS.listener = lambda message: self.report("plugin-error", message=message)
        if not Routes.redirects:
            LOADING.give_back()
        self.renew_entropy("test")
        random.seed = self.seed
        try:
            run_tests()
        except BaseException as error:
            self.conclude("failed", with_traceback(repr(error), traceback.format_exc()))
        # A fork that the test has made may return to here as well.
        if os.getpid() != process:
            return
        if DIRECT and self.outcome == "failed" and not Routes.redirects and DIRECT.needs_simulator():
            self.outcome = "needs-simulator"
        # The error may be from before the run, or too close to the limit of recursion to be reported at once.
        ERRORS.report()
        if self.outcome == "failed":
            flush_output()
        unjudged = [
            {"file": file, "line": line, "reason": reason, "commands": commands}
            for (file, line, reason), commands in TRACKER.unseen.items()
        ]
        self.report(
            "done", outcome=self.outcome, message=self.message, redirected=Routes.has_redirected, unjudged=unjudged
        )

    def conclude(self, outcome: str, message: str) -> None:
        """The first failure counts."""
        if self.outcome != "failed":
            self.outcome = outcome
            self.message = message

    def report(self, event: str, **details: Any) -> None:
        if self.control.process != os.getpid():
            # This is a fork that the test has made. On its parent's connection, the two would get each other's answers.
            self.control = Control()
            self.control.ask("join")
        self.control.ask(event, **details)
        if event == "begin":
            self.renew_entropy("target")

    def renew_entropy(self, phase: str) -> None:
        """The simulator has changed the system's entropy by now. A test that has chosen a seed keeps it."""
        name = f"{phase} {self.order['take']}" if DIRECT else system_urandom(32).hex()
        ENTROPY.reseed(name, keeps_random=self.has_fixed_seed)

    def seed(self, a: Any = None, version: int = 2) -> None:
        self.has_fixed_seed = a is not None
        real_seed(ENTROPY.draw(32) if a is None else a, version)

    @contextlib.contextmanager
    def body(self) -> Iterator[None]:
        """Encloses the test's own function, without its fixtures."""
        process = os.getpid()
        self.report("body", running=True)
        TRACKER.start()
        try:
            yield
        finally:
            if TRACKER.repetition is not None:
                # The end of the repeated call has gone unseen, as when the project has a tracer of its own.
                os._exit(1)
            while self.order["lingers"] and self.control.ask("linger")["wait"]:
                real_sleep(LINGER_POLL_SECONDS)
            TRACKER.stop()
            # A fork that the test has made may return to here as well.
            if os.getpid() == process:
                self.repetitions.pause(self.control.ask)
            self.report("body", running=False)

    def enclose_test_method(self, case: Any) -> bool:
        """Makes the test method of a case of unittest the body. Returns False if the case runs it in its own way."""
        call_test_method = getattr(case, "_callTestMethod", None)
        if call_test_method is None or not type(case).run.__module__.startswith("unittest."):
            return False

        def call_as_body(method: Any) -> None:
            with self.body():
                call_test_method(method)

        case._callTestMethod = call_as_body
        return True


def with_traceback(message: str, traceback_text: str) -> str:
    """The text of a failure as the session takes it: its message, and then the end of the traceback."""
    lines = [line for line in traceback_text.splitlines() if line.strip(" ^~")]
    return "\n".join([message, *lines[-TRACEBACK_LINES_MAX:]])


def flush_output() -> None:
    """A run ends without Python's own clean-up, which would do this."""
    for stream in (sys.__stdout__, sys.__stderr__):
        if stream is not None and not stream.closed:
            stream.flush()


def claim_session() -> bool:
    """Returns whether this runner is the one to serve the session. A runner that a test starts is no part of it."""
    is_free = bool(os.environ.get("SQUALL_PLUGIN"))
    if is_free:
        os.environ["SQUALL_PLUGIN"] = ""
    return is_free


def serve(
    runner: str,
    tests: list[Test],
    errors: list[tuple[str, str]],
    run_tests: Callable[[Run, Test, list[Test]], None],
) -> NoReturn:
    """`errors` are the files that could not be loaded. `run_tests` gets the test to judge, and all that run with it."""
    sys.settrace(None)
    TRACKER.install()
    # Otherwise each fork imports this again for its first connection.
    "localhost".encode("idna")
    # The system's library mixes the process ID into `uuid1`, so two runs of one test would get different IDs.
    vars(uuid)["_generate_time_safe"] = None
    # A fork would lose the threads that the project has started while it was imported.
    forks = threading.active_count() == 1
    if forks:
        close_connections()
        # The collector would touch all objects, and so each fork would copy all memory.
        gc.freeze()
    test_files = {test.file for test in tests}
    control = Control()
    if sys.version_info < VERSION_MIN:
        control.ask("problem", message=f"this is Python {sys.version.split()[0]}, but the plugin needs 3.11 or later")
        os._exit(1)
    order = control.ask("hello", name=runner, isolation="fork" if forks else "restart")
    while order["order"] != "quit":
        if order["order"] == "list":
            listed = [{"id": test.id, "file": test.file} for test in tests]
            order = control.ask("tests", tests=listed, errors=errors, notes=notes(forks), repeats_only_races=True)
            continue
        child = os.fork() if forks else 0
        if child == 0:
            try:
                perform(order, tests, test_files, run_tests)
            finally:
                os._exit(0)
        control.ask("forked")
        kill_descendants(child)
        order = control.ask("ready")
    os._exit(0)


def perform(
    order: dict[str, Any], tests: list[Test], test_files: set[str], run_tests: Callable[[Run, Test, list[Test]], None]
) -> None:
    run = Run(order, test_files)
    position = next((number for number, test in enumerate(tests) if test.id == order["test"]), None)
    if position is None:
        run.perform(lambda: run.conclude("failed", "its name changes from one start of the runner to the next"))
        return
    test = tests[position]
    candidates = {"none": [test], "earlier": tests[: position + 1], "file": tests}[order["companions"]]
    run.perform(lambda: run_tests(run, test, [other for other in candidates if other.file == test.file]))


def notes(forks: bool) -> list[str]:
    """Says where the time goes, if much of it goes into starting the runner."""
    texts = []
    if not forks:
        names = ", ".join(thread.name for thread in threading.enumerate() if thread is not threading.main_thread())
        texts.append(
            f"threads start while the tests are loaded ({names}), so each run starts Python again, which is slow."
        )
    uncompiled = sum(lacks_bytecode(module) for module in list(sys.modules.values()))
    if uncompiled >= UNCOMPILED_MODULES_NOTED and (not DIRECT or sys.dont_write_bytecode):
        texts.append(
            f"{uncompiled} modules have no bytecode, and are compiled at each start of the runner. To save that time, "
            "run the tests once without squall, and without PYTHONDONTWRITEBYTECODE."
        )
    return texts


def lacks_bytecode(module: Any) -> bool:
    if type(module) is not type(sys):
        return False
    cached = str(vars(module).get("__cached__") or "")
    # What this start has written is newer than the plugins, and is thrown away.
    return bool(cached) and (not os.path.exists(cached) or os.path.getmtime(cached) >= os.path.getmtime(__file__))


def kill_descendants(child: int) -> None:
    if DIRECT:
        DIRECT.end_run(child)
    elif SETTINGS["is_simulated"]:
        # The simulated machine has its own process IDs, so all from the child's on belong to this run.
        for name in os.listdir("/proc"):
            if name.isdigit() and int(name) >= child:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(name), signal.SIGKILL)
    with contextlib.suppress(ChildProcessError):
        os.waitpid(child, 0)
