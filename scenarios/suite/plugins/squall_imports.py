"""Patches modules right after the user's code has imported them.

Importing a client library earlier could load another copy than the project would, or come before its monkey patches.
The plugins run in the user's interpreter, so they need nothing but the standard library of Python 3.11.
"""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys
from types import ModuleType

from squall_errors import contained

# Importing these would slow down the start of each Python process.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from importlib.machinery import ModuleSpec

# The packages of the client libraries, and their names.
CLIENTS = {"redis": "redis-py", "valkey": "valkey-py", "aioredis": "aioredis"}
# A runner empties the variable when it takes the session, so it is read before that.
SETTINGS_TEXT = os.environ.get("SQUALL_PLUGIN", "")


class Watcher:
    """A finder of modules that lets the other finders do the work, and calls back when a module has run."""

    def __init__(self) -> None:
        self.callbacks: dict[str, Callable[[ModuleType], None]] = {}
        self.is_searching = False

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name not in self.callbacks or self.is_searching:
            return None
        self.is_searching = True
        try:
            spec = importlib.util.find_spec(name)
        finally:
            self.is_searching = False
        if spec is None or spec.loader is None:
            return spec
        run_module = spec.loader.exec_module

        def run_and_call_back(module: ModuleType) -> None:
            run_module(module)
            # One loader may serve many modules, as that of a zip file does.
            if module.__name__ == name:
                self.callbacks[name](module)

        spec.loader.exec_module = run_and_call_back  # type: ignore[method-assign]
        return spec


WATCHER = Watcher()


def after_import(name: str, callback: Callable[[ModuleType], None]) -> None:
    """Only the first callback for a module counts."""
    if name in WATCHER.callbacks:
        return
    WATCHER.callbacks[name] = contained(callback)
    if WATCHER not in sys.meta_path:
        sys.meta_path.insert(0, WATCHER)
    if name in sys.modules:
        WATCHER.callbacks[name](sys.modules[name])


def watch_clients() -> None:
    def patch(module: ModuleType) -> None:
        importlib.import_module("squall_clients").patch_connections(module)

    def override_fakes(_: ModuleType) -> None:
        importlib.import_module("squall_fakes").override_fakes()

    for package in CLIENTS:
        after_import(f"{package}.connection", patch)
        after_import(f"{package}.asyncio.connection", patch)
    after_import("fakeredis", override_fakes)
