"""The plugin of `squall test` for unittest, and for runners that build on it, such as Django's.

The runner finds the tests and prepares its databases as usual. When it is about to run them, this takes over.
"""

from __future__ import annotations

import os
import sys
import unittest
from collections import Counter
from collections.abc import Iterator
from typing import Any

from squall_session import Run, Test, claim_session, serve, with_traceback


def serve_suite(suite: Any) -> None:
    """Returns only if another runner serves the session."""
    if not claim_session():
        return
    tests = []
    errors = []
    occurrences: Counter[str] = Counter()
    for case in cases_of(suite):
        # The loader makes such a case of each module that it cannot import.
        if type(case).__name__ == "_FailedTest":
            errors.append((case._testMethodName, describe_failure(str(case._exception))))
            continue
        name = case.id()
        occurrences[name] += 1
        file = getattr(sys.modules.get(type(case).__module__), "__file__", None) or type(case).__module__
        tests.append(
            Test(name if occurrences[name] == 1 else f"{name} ({occurrences[name]})", os.path.abspath(file), case)
        )
    is_django = "django.test.runner" in sys.modules
    if is_django:
        # All forks would share the socket to the SQL server. A database in memory stays open.
        sys.modules["django.db"].connections.close_all()
    serve("Django" if is_django else "unittest", tests, errors, run_tests)


def cases_of(suite: Any) -> Iterator[Any]:
    if not isinstance(suite, unittest.BaseTestSuite):
        yield suite
        return
    # Django's suite for `--parallel` keeps its tests under another name.
    for part in getattr(suite, "subsuites", suite):
        yield from cases_of(part)


def run_tests(run: Run, test: Test, tests: list[Test]) -> None:
    case = test.item
    if not run.enclose_test_method(case):
        run_case = case.run

        def run_as_body(*arguments: Any) -> Any:
            with run.body():
                return run_case(*arguments)

        case.run = run_as_body
    result = unittest.TestResult()
    unittest.TestSuite(each.item for each in tests).run(result)

    def is_about_test(subject: Any) -> bool:
        # A subtest knows its case. The fixture of a class or a module is no case, and concerns all its tests.
        return getattr(subject, "test_case", subject) is case or not isinstance(subject, unittest.TestCase)

    for subject, reason in result.skipped:
        if subject is case or not isinstance(subject, unittest.TestCase):
            run.conclude("skipped", reason)
    for subject, _ in result.expectedFailures:
        if subject is case:
            run.conclude("skipped", "it is expected to fail")
    for subject, traceback in result.failures + result.errors:
        if is_about_test(subject):
            run.conclude("failed", describe_failure(traceback))


def describe_failure(traceback: str) -> str:
    return with_traceback("".join(traceback.strip().splitlines()[-1:]), traceback)
