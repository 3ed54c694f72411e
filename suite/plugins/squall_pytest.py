"""The plugin of `squall test` for pytest. In place of pytest's own loop, it runs single tests on order.

Starting pytest takes ten times as long as a fork, so each run is a fork of the process that has collected the tests.
`src/session/plugins.rs` describes the messages.
"""

from __future__ import annotations

import contextlib
import gc
import json
import os
import random
import signal
import socket
import sys
import threading
import time
from collections.abc import Generator
from typing import Any

import pytest
from squall_operations import CLIENTS, Sources, Tracker

# A pytest that a test starts is no part of the session.
SETTINGS: dict[str, Any] = json.loads(os.environ.pop("SQUALL_PLUGIN", "null")) or {}
LINGER_POLL_SECONDS = 0.1
# Tests may replace these to travel in time.
real_sleep = time.sleep
real_seed = random.seed


class Control:
    """The connection to the session."""

    def __init__(self) -> None:
        # Without `create_connection`, a plugin that forbids the network to tests finds nothing to forbid.
        self.socket = socket.socket()
        self.socket.settimeout(None)
        self.socket.connect((SETTINGS["host"], SETTINGS["port"]))
        self.answers = self.socket.makefile("rb")

    def ask(self, event: str, **details: Any) -> dict[str, Any]:
        self.socket.sendall(json.dumps({"event": event, **details}).encode() + b"\n")
        answer: dict[str, Any] = json.loads(self.answers.readline())
        return answer


class Run:
    """One run of one test. While it lasts, it is a plugin of pytest."""

    def __init__(self, control: Control, tracker: Tracker, order: dict[str, Any]) -> None:
        self.control = control
        self.tracker = tracker
        self.order = order
        self.outcome = "passed"
        self.message = ""
        self.has_fixed_seed = False
        tracker.target = order["target"]
        tracker.on_target = self.begin_target
        tracker.on_end = self.end_operation

    def perform(self, items: list[pytest.Item]) -> None:
        self.control.ask("start")
        real_seed()
        random.seed = self.seed
        items[0].config.pluginmanager.register(self)
        try:
            for item, following in zip(items, [*items[1:], None]):  # noqa: B905 (Python 3.8 has no `strict`)
                item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
        except BaseException as error:
            self.outcome = "failed"
            self.message = repr(error)
        self.control.ask("done", outcome=self.outcome, message=self.message)

    def seed(self, a: Any = None, version: int = 2) -> None:
        self.has_fixed_seed = a is not None
        real_seed(a, version)

    def begin_target(self) -> None:
        self.control.ask("begin")
        # The session has changed the entropy. A test that has chosen its random numbers keeps them.
        if not self.has_fixed_seed:
            real_seed()

    def end_operation(self, operation: str, result: str | None) -> None:
        self.control.ask("end", operation=operation, result=result and printable(result))

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, Any, None]:
        if item.nodeid != self.order["test"]:
            yield
            return
        self.tracker.start()
        yield
        self.tracker.stop()
        while self.order["lingers"] and self.control.ask("linger")["wait"]:
            real_sleep(LINGER_POLL_SECONDS)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.nodeid == self.order["test"] and not report.passed and self.outcome != "failed":
            self.outcome = "failed" if report.failed else "skipped"
            self.message = last_words(report)


class Session:
    """Serves the orders of `squall test`. It is a plugin of pytest."""

    def __init__(self) -> None:
        self.errors: list[tuple[str, str]] = []

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.errors.append((printable(report.nodeid), last_words(report)))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> None:
        prepare(session.config)
        items = list(session.items)
        tracker = Tracker(Sources(SETTINGS["sources"], {path_of(item) for item in items}), SETTINGS["redis_ports"])
        tracker.install()
        # A fork would lose the threads that the project has started while it was imported.
        forks = threading.active_count() == 1
        if forks:
            close_connections()
            # The collector would touch all objects, and so each fork would copy all memory.
            gc.freeze()
        control = Control()
        order = control.ask("hello", name="pytest", isolation="fork" if forks else "restart")
        while True:
            if order["order"] == "quit":
                os._exit(0)
            if order["order"] == "list":
                tests = [{"id": item.nodeid, "file": path_of(item)} for item in items]
                order = control.ask("tests", tests=tests, errors=self.errors)
                continue
            child = os.fork() if forks else 0
            if child == 0:
                try:
                    Run(Control(), tracker, order).perform(chosen(items, order))
                finally:
                    os._exit(0)
            control.ask("forked")
            kill_descendants(child)
            order = control.ask("ready")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, Any, None]:
    if SETTINGS:
        config.pluginmanager.register(Session())
        # pytest-xdist would collect and run the tests in other processes.
        if hasattr(config.option, "numprocesses"):
            config.option.numprocesses = 0
            config.option.dist = "no"
    yield


def prepare(config: pytest.Config) -> None:
    """Turns off what only costs time, or would take a hang for a failed test."""
    config.option.tbstyle = "native"
    for name in ("timeout", "rerunfailures", "_cov", "terminalreporter"):
        plugin = config.pluginmanager.get_plugin(name)
        if name == "terminalreporter" and plugin is not None:
            config.option.verbose = -1
        elif plugin is not None:
            config.pluginmanager.unregister(plugin)
    sys.settrace(None)
    # Otherwise each fork imports this again for its first connection.
    "localhost".encode("idna")


def close_connections() -> None:
    """All forks would share the sockets that the project has opened on import. redis-py opens them again."""
    for package in CLIENTS:
        classes = vars(sys.modules.get(f"{package}.connection", sys))
        connection_class = classes.get("AbstractConnection") or classes.get("Connection")
        for candidate in gc.get_objects() if connection_class else []:
            if connection_class in type(candidate).__mro__:
                candidate.disconnect()


def chosen(items: list[pytest.Item], order: dict[str, Any]) -> list[pytest.Item]:
    position = [item.nodeid for item in items].index(order["test"])
    if order["with_predecessors"]:
        return [item for item in items[: position + 1] if path_of(item) == order["file"]]
    return [items[position]]


def kill_descendants(child: int) -> None:
    """The simulated machine has its own process IDs, so all from the child's on belong to this run."""
    for name in os.listdir("/proc"):
        if name.isdigit() and int(name) >= child:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(name), signal.SIGKILL)
    with contextlib.suppress(ChildProcessError):
        os.waitpid(child, 0)


def path_of(item: pytest.Item) -> str:
    return str(getattr(item, "path", None) or item.fspath)


def last_words(report: pytest.TestReport | pytest.CollectReport) -> str:
    crash = getattr(report.longrepr, "reprcrash", None)
    lines = str(crash.message).splitlines()[:1] if crash else str(report.longrepr).strip().splitlines()[-1:]
    return printable("".join(lines))


def printable(text: str) -> str:
    """JSON could carry a lone surrogate, but no UTF-8 can."""
    return text.encode(errors="replace").decode()
