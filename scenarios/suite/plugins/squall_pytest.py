"""The plugin of `squall test` for pytest. In place of pytest's own loop, it runs single tests on order."""

from __future__ import annotations

import contextlib
from collections.abc import Generator
from typing import Any

import pytest
from squall_imports import watch_clients
from squall_session import Run, Test, claim_session, serve, with_traceback

CAPTURED_LINES_MAX = 15
SERVES_SESSION = claim_session()
if SERVES_SESSION:
    # A `sitecustomize` of the user's may have hidden ours.
    watch_clients()


class Observer:
    """Follows the test of one run. While that lasts, it is a plugin of pytest."""

    def __init__(self, run: Run, test: Test) -> None:
        self.run = run
        self.test = test

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, Any, None]:
        # For a case of unittest, this phase includes `setUp` and `tearDown`.
        is_body = item is self.test.item and not self.run.enclose_test_method(getattr(item, "instance", None))
        with self.run.body() if is_body else contextlib.nullcontext():
            yield

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.nodeid == self.test.item.nodeid and not report.passed:
            self.run.conclude("failed" if report.failed else "skipped", describe_failure(report))


class Collector:
    """Lets pytest collect the tests, and then takes over. It is a plugin of pytest."""

    def __init__(self) -> None:
        self.errors: list[tuple[str, str]] = []

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.errors.append((report.nodeid, describe_failure(report)))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> None:
        prepare(session.config)
        tests = [Test(item.nodeid, str(item.path), item) for item in session.items]
        serve("pytest", tests, self.errors, run_tests)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, Any, None]:
    global SERVES_SESSION
    if SERVES_SESSION:
        # A test may call `pytest.main` in the same process.
        SERVES_SESSION = False
        config.pluginmanager.register(Collector())
        # pytest-xdist would collect and run the tests in other processes.
        if hasattr(config.option, "numprocesses"):
            config.option.numprocesses = 0
            config.option.dist = "no"
    yield


def run_tests(run: Run, test: Test, tests: list[Test]) -> None:
    items = [each.item for each in tests]
    config = test.item.config
    config.pluginmanager.register(Observer(run, test))
    for item, following in zip(items, [*items[1:], None], strict=True):
        config.hook.pytest_runtest_protocol(item=item, nextitem=following)


def prepare(config: pytest.Config) -> None:
    """Turns off what only costs time, or would take a hang for a failed test."""
    config.option.tbstyle = "native"
    for name in ("timeout", "rerunfailures", "_cov", "terminalreporter"):
        plugin = config.pluginmanager.get_plugin(name)
        if name == "terminalreporter" and plugin is not None:
            config.option.verbose = -1
        elif plugin is not None:
            config.pluginmanager.unregister(plugin)


def describe_failure(report: pytest.TestReport | pytest.CollectReport) -> str:
    crash = getattr(report.longrepr, "reprcrash", None)
    lines = str(crash.message).splitlines()[:1] if crash else str(report.longrepr).strip().splitlines()[-1:]
    # pytest has captured the test's output, so the session has not seen it.
    captured = [line for _, text in report.sections for line in text.splitlines()][-CAPTURED_LINES_MAX:]
    return with_traceback("\n".join(["".join(lines), *captured]), str(report.longrepr))
