"""Tells the project's code from tests and libraries, and names its functions."""

from __future__ import annotations

import enum
import functools
import os
import sysconfig
from collections.abc import Callable
from types import CodeType

TEST_FOLDERS = {"test", "tests", "testing", "__tests__"}
TEST_FILES = {"conftest.py", "tests.py", "test.py"}
PACKAGE_FOLDERS = {"site-packages", "dist-packages"}
# Where a checkout keeps the packages that it installs.
SOURCE_FOLDERS = ("", "src", "lib")
# The function of each test client through which all its requests pass.
TEST_CLIENTS = {
    "django/test/client.py": "request",
    "werkzeug/test.py": "open",
    "flask/testing.py": "open",
    # The test clients of FastAPI and Starlette are built on these.
    "httpx/_client.py": "send",
    "httpx2/_client.py": "send",
}


class Kind(enum.Enum):
    PROJECT = enum.auto()
    TEST = enum.auto()
    # An installed package.
    LIBRARY = enum.auto()
    # The standard library, the plugins, and code without a file.
    PYTHON = enum.auto()


class Sources:
    def __init__(self, own_folders: list[str], test_files: set[str], on_problem: Callable[[str], None]) -> None:
        self.root = os.getcwd()
        self.own_folders = tuple(os.path.join(os.path.realpath(folder), "") for folder in own_folders)
        self.test_files = {os.path.realpath(path) for path in test_files}
        self.on_problem = on_problem
        folders = (sysconfig.get_path("stdlib"), os.path.dirname(os.__file__), os.path.dirname(__file__))
        self.python_folders = tuple(os.path.join(folder, "") for folder in folders)
        # By the name that code objects have for a file: its kind, its path in reports, and its entry for test clients.
        self.files: dict[str, tuple[Kind, str, str | None]] = {}

    def kind_of(self, code: CodeType) -> Kind:
        return self.file_of(code)[0]

    def is_web_request(self, code: CodeType) -> bool:
        return code.co_name == self.file_of(code)[2]

    def file_of(self, code: CodeType) -> tuple[Kind, str, str | None]:
        name = code.co_filename
        if name not in self.files:
            entries = (function for path, function in TEST_CLIENTS.items() if name.endswith(path))
            self.files[name] = (*self.classify(name), next(entries, None))
        return self.files[name]

    def classify(self, name: str) -> tuple[Kind, str]:
        if name.startswith("<"):
            return Kind.PYTHON, name
        path = os.path.normpath(os.path.join(self.root, name))
        parts = path.split(os.sep)
        installed_at = max((number for number, part in enumerate(parts) if part in PACKAGE_FOLDERS), default=None)
        is_own = os.path.join(path, "").startswith(self.own_folders) or path in self.test_files
        if installed_at is not None and not is_own:
            in_package = os.path.join(*parts[installed_at + 1 :])
            original = self.original_of(path, in_package)
            if original is None:
                return Kind.LIBRARY, in_package
            path = original
        elif path.startswith(self.python_folders) and not is_own:
            return Kind.PYTHON, parts[-1]
        relative = os.path.relpath(path, self.root)
        *folders, file = relative.split(os.sep)
        # A name such as `ab_test.py` may well be the project's, so it counts only if the runner has found tests there.
        has_test_name = file in TEST_FILES or file.startswith("test_") or not TEST_FOLDERS.isdisjoint(folders)
        if has_test_name or path in self.test_files:
            return Kind.TEST, relative
        # A launcher such as `bin/pytest` has no suffix.
        return (Kind.PROJECT if file.endswith(".py") else Kind.PYTHON), relative

    def original_of(self, installed: str, in_package: str) -> str | None:
        """The file of the checkout of which an installed file is a copy. tox and `pip install .` make such copies."""
        for folder in SOURCE_FOLDERS:
            original = os.path.join(self.root, folder, in_package)
            if not os.path.isfile(original) or not os.path.isfile(installed):
                continue
            if content_of(original) == content_of(installed):
                return os.path.normpath(original)
            if "TOX_ENV_NAME" in os.environ:
                self.on_problem(f"tox has an old copy of {in_package}. Install the project again with `tox --notest`")
        return None

    @functools.cache  # noqa: B019 (there is one instance)
    def describe(self, code: CodeType, file: str) -> tuple[str, str]:
        """The function and the file. A lambda or a comprehension counts as the function that contains it.

        `file` is that of the code. Two code objects with the same content are equal, even if their files differ.
        """
        scopes = code.co_qualname.split(".<locals>.")
        named = [scope for scope in scopes if "<" not in scope] or scopes
        return ".".join(named), self.file_of(code)[1]


def content_of(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()
