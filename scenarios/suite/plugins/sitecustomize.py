"""The entry point of `squall test` in Python. PYTHONPATH leads each interpreter to this module when it starts.

It only waits for imports, so a process that uses neither a Redis client nor unittest runs as it would without it.
pytest loads its own plugin, through PYTEST_PLUGINS. In the direct mode, each process also gets `squall_direct`.
"""

from __future__ import annotations

import importlib.machinery
import importlib.util
import os
import sys
from types import ModuleType
from typing import Any


def take_over_unittest(unittest: ModuleType) -> None:
    """Each runner that builds on unittest, such as Django's, ends up in one of these two methods with all its tests."""
    run_suite = unittest.TestSuite.run
    run_with_text = unittest.TextTestRunner.run

    def serve(suite: Any) -> None:
        if os.environ.get("SQUALL_PLUGIN"):
            importlib.import_module("squall_unittest").serve_suite(suite)

    def run_own_suite(suite: Any, *arguments: Any, **options: Any) -> Any:
        serve(suite)
        return run_suite(suite, *arguments, **options)

    def run_given_suite(runner: Any, test: Any) -> Any:
        serve(test)
        return run_with_text(runner, test)

    unittest.TestSuite.run = run_own_suite
    unittest.TextTestRunner.run = run_given_suite


def enter_direct_mode() -> None:
    """Python would only print an error of this module and go on, and its clients could then reach a real Redis."""
    try:
        importlib.import_module("squall_direct")
    except Exception as error:
        try:
            with open(os.path.join(os.path.dirname(__file__), "refusal"), "w") as file:
                file.write(f"the direct mode needs CPython 3.11 or later, and fails in {sys.executable}: {error!r}")
        finally:
            os._exit(1)


def run_hidden_module() -> None:
    """This module hides any other of its name, such as the one that a Linux distribution installs."""
    own_folder = os.path.dirname(__file__)
    spec = importlib.machinery.PathFinder.find_spec(__name__, [path for path in sys.path if path != own_folder])
    if spec is not None and spec.loader is not None:
        spec.loader.exec_module(importlib.util.module_from_spec(spec))


if os.path.exists(os.path.join(os.path.dirname(__file__), "direct.json")):
    enter_direct_mode()
if os.environ.get("SQUALL_PLUGIN"):
    import squall_imports

    squall_imports.watch_clients()
    squall_imports.after_import("unittest", take_over_unittest)
run_hidden_module()
