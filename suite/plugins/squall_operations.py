"""Finds the operations of a Python test, and tells the proxy of `squall test` where each request comes from.

An operation is an outermost call from a test into the project's code, or one request of a web framework's test client.
This module runs in the user's interpreter, so it needs nothing but the standard library of Python 3.8.
"""

from __future__ import annotations

import concurrent.futures
import contextvars
import dataclasses
import dis
import enum
import functools
import importlib
import inspect
import json
import os
import socket
import sys
import sysconfig
from collections import Counter
from collections.abc import Callable, Iterator
from types import CodeType, FrameType
from typing import Any

RESULT_CHARACTERS_MAX = 4000
# The packages of the client libraries, and their names.
CLIENTS = {"redis": "redis-py", "valkey": "valkey-py"}
TEST_FOLDERS = {"test", "tests", "testing", "__tests__"}
TEST_FILES = {"conftest.py", "tests.py", "test.py"}
PACKAGE_FOLDERS = {"site-packages", "dist-packages"}
# unittest calls these within the phase that pytest takes for the test itself.
FIXTURE_METHODS = {"_callSetUp", "_callTearDown", "doCleanups", "asyncSetUp", "asyncTearDown", "_pre_setup"}
# The function of each test client through which all its requests pass.
TEST_CLIENTS = {
    "django/test/client.py": "request",
    "werkzeug/test.py": "open",
    "flask/testing.py": "open",
    # The test clients of FastAPI and Starlette are built on these.
    "httpx/_client.py": "send",
    "httpx2/_client.py": "send",
}
GENERATORS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class Kind(enum.Enum):
    PROJECT = enum.auto()
    TEST_CLIENT = enum.auto()
    OTHER = enum.auto()


class Sources:
    """Tells the project's code from tests and libraries."""

    def __init__(self, own_folders: list[str], test_files: set[str]) -> None:
        self.root = os.getcwd()
        self.own_folders = tuple(os.path.join(os.path.realpath(folder), "") for folder in own_folders)
        self.test_files = {os.path.realpath(path) for path in test_files}
        libraries = (sysconfig.get_path("stdlib"), os.path.dirname(__file__))
        self.library_folders = tuple(os.path.join(os.path.realpath(folder), "") for folder in libraries)
        self.files: dict[str, tuple[bool, str | None]] = {}

    def kind_of(self, code: CodeType) -> Kind:
        name = code.co_filename
        if name not in self.files:
            entries = (function for path, function in TEST_CLIENTS.items() if name.endswith(path))
            self.files[name] = (self.is_project(name), next(entries, None))
        is_project, client_entry = self.files[name]
        if is_project:
            return Kind.PROJECT
        return Kind.TEST_CLIENT if code.co_name == client_entry else Kind.OTHER

    def is_project(self, name: str) -> bool:
        if not name.endswith(".py"):
            return False
        path = os.path.normpath(os.path.join(self.root, name))
        *folders, file = os.path.relpath(path, self.root).split(os.sep)
        if file in TEST_FILES or file.startswith("test_") or file.endswith("_test.py") or path in self.test_files:
            return False
        if not TEST_FOLDERS.isdisjoint(folders):
            return False
        if os.path.join(path, "").startswith(self.own_folders):
            return True
        return PACKAGE_FOLDERS.isdisjoint(path.split(os.sep)) and not path.startswith(self.library_folders)

    @functools.lru_cache(maxsize=None)  # noqa: B019, UP033 (there is one instance, and Python 3.8 has no `cache`)
    def describe(self, code: CodeType) -> tuple[str, str]:
        """The function and the file. A lambda or a comprehension counts as the function that contains it."""
        scopes = getattr(code, "co_qualname", code.co_name).split(".<locals>.")
        named = [scope for scope in scopes if "<" not in scope] or scopes
        return ".".join(named), os.path.relpath(os.path.join(self.root, code.co_filename), self.root)


@dataclasses.dataclass
class Operation:
    id: str
    frame: FrameType | None
    is_web_request: bool
    has_sent: bool = False
    # The instruction at which its frame last saw an exception.
    raised_at: int = -1
    # The last call of the client library, and all that it has sent, which includes the greetings after a reconnect.
    library_call: FrameType | None = None
    sent_by_call: set[bytes] = dataclasses.field(default_factory=set)

    @property
    def is_open(self) -> bool:
        return self.frame is not None


# Tasks inherit it, so a task that outlives its operation is known as background work.
CURRENT: contextvars.ContextVar[Operation | None] = contextvars.ContextVar("squall_operation", default=None)


class Tracker:
    """Follows the calls of one test."""

    def __init__(self, sources: Sources, redis_ports: list[int]) -> None:
        self.sources = sources
        self.redis_ports = redis_ports
        self.calls: Counter[str] = Counter()
        self.target: str | None = None
        self.on_target: Callable[[], None] = lambda: None
        self.on_end: Callable[[str, str | None], None] = lambda operation, result: None
        self.process = os.getpid()

    def start(self) -> None:
        self.process = os.getpid()
        sys.settrace(self.on_call)

    def stop(self) -> None:
        sys.settrace(None)

    def on_call(self, frame: FrameType, event: str, argument: Any) -> Any:
        if CURRENT.get() is not None:
            return None
        kind = self.sources.kind_of(frame.f_code)
        if kind is Kind.OTHER or not self.begins_operation(frame):
            return None
        name = "web request" if kind is Kind.TEST_CLIENT else self.sources.describe(frame.f_code)[0]
        self.calls[name] += 1
        operation = Operation(f"{name}#{self.calls[name]}", frame, is_web_request=kind is Kind.TEST_CLIENT)
        CURRENT.set(operation)
        if operation.id == self.target and os.getpid() == self.process:
            self.on_target()
        frame.f_trace_lines = False
        return functools.partial(self.on_event, operation)

    def begins_operation(self, frame: FrameType) -> bool:
        code = frame.f_code
        # A coroutine that was started before the test is only being resumed.
        if code.co_name == "<module>" or code.co_flags & inspect.CO_COROUTINE and not is_at_start(frame):
            return False
        for caller in stack_of(frame.f_back):
            if caller.f_code.co_name in FIXTURE_METHODS or self.sources.kind_of(caller.f_code) is Kind.PROJECT:
                return False
        return True

    def on_event(self, operation: Operation, frame: FrameType, event: str, argument: Any) -> Any:
        if event == "exception":
            operation.raised_at = frame.f_lasti
        elif event == "return" and operation.is_open:
            instruction = dis.opname[frame.f_code.co_code[frame.f_lasti]]
            has_yielded = is_at_yield(frame) and (argument is not None or operation.raised_at != frame.f_lasti)
            if not (has_yielded and is_awaiting(frame, argument)):
                self.end(operation, argument, has_raised=not has_yielded and not instruction.startswith("RETURN_"))
        # The frame keeps this function if None is returned.
        return None

    def end(self, operation: Operation, result: Any, has_raised: bool) -> None:
        operation.frame = None
        operation.library_call = None
        if CURRENT.get() is operation:
            CURRENT.set(None)
        # A process that the test has forked shares the connection to the session, and must not use it.
        if operation.has_sent and os.getpid() == self.process:
            self.on_end(operation.id, None if has_raised else result_text(result))

    def marker(self, client: str, sender: FrameType, payload: bytes) -> bytes:
        """The pseudo-command that precedes a request. `sender` is the frame that is about to send it."""
        operation = CURRENT.get()
        stack = list(stack_of(sender))
        frames = [frame for frame in stack if self.sources.kind_of(frame.f_code) is Kind.PROJECT]
        origin: dict[str, Any] = {"client": client}
        if operation is not None and operation.frame is not None:
            operation.has_sent = True
            # A task or a pool's thread has a stack of its own, which begins below the operation.
            if not operation.is_web_request and operation.frame not in frames:
                frames.append(operation.frame)
            library_call = library_entry(stack)
            if library_call is not operation.library_call:
                operation.library_call = library_call
                operation.sent_by_call.clear()
            origin.update(operation=operation.id, resent=payload in operation.sent_by_call)
            operation.sent_by_call.add(payload)
        origin["frames"] = [(*self.sources.describe(frame.f_code), frame.f_lineno or 0) for frame in reversed(frames)]
        text = json.dumps(origin).encode()
        return b"*2\r\n$6\r\nSQUALL\r\n$%d\r\n%b\r\n" % (len(text), text)

    def leads_to_proxy(self, connection: Any, sock: Any) -> bool:
        """A fake, a Unix socket, or a server that the tests have started must not get markers."""
        is_tcp = getattr(sock, "family", None) == socket.AF_INET
        return is_tcp and int(getattr(connection, "port", 0)) in self.redis_ports

    def install(self) -> None:
        """Patches the client libraries that are installed."""
        for package, client in CLIENTS.items():
            for module, patch in (("connection", self.patch), ("asyncio.connection", self.patch_asyncio)):
                try:
                    classes = vars(importlib.import_module(f"{package}.{module}"))
                except ImportError:
                    continue
                patch(classes.get("AbstractConnection") or classes["Connection"], client)
        inherit_operation_in_pools()

    def patch(self, connection_class: Any, client: str) -> None:
        original = connection_class.send_packed_command

        def send_packed_command(connection: Any, command: Any, *arguments: Any, **options: Any) -> Any:
            if not connection._sock:
                connection.connect()
            if self.leads_to_proxy(connection, connection._sock):
                payload = joined(command)
                command = [self.marker(client, sys._getframe(1), payload) + payload]
            return original(connection, command, *arguments, **options)

        connection_class.send_packed_command = send_packed_command

    def patch_asyncio(self, connection_class: Any, client: str) -> None:
        original = connection_class.send_packed_command

        async def send_packed_command(connection: Any, command: Any, *arguments: Any, **options: Any) -> Any:
            if not connection.is_connected:
                await connection.connect()
            transport_info = getattr(connection._writer, "get_extra_info", lambda name: None)
            if self.leads_to_proxy(connection, transport_info("socket")):
                payload = joined(command)
                command = [self.marker(client, sys._getframe(1), payload) + payload]
            return await original(connection, command, *arguments, **options)

        connection_class.send_packed_command = send_packed_command


def inherit_operation_in_pools() -> None:
    """Work that an operation hands to a pool of threads belongs to it. A thread that it starts is background work."""
    original = concurrent.futures.ThreadPoolExecutor.submit

    def submit(pool: Any, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
        operation = CURRENT.get()

        def within_operation() -> Any:
            token = CURRENT.set(operation)
            try:
                return function(*arguments, **options)
            finally:
                CURRENT.reset(token)

        return original(pool, within_operation)

    concurrent.futures.ThreadPoolExecutor.submit = submit  # type: ignore[method-assign]


def stack_of(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def library_entry(stack: list[FrameType]) -> FrameType:
    """The call by which the client library was entered. If it sends the same bytes twice, the library has retried."""
    entry = stack[0]
    for frame in stack:
        # A health check passes through this module twice.
        if str(frame.f_globals.get("__name__")).partition(".")[0] not in (*CLIENTS, __name__):
            break
        entry = frame
    return entry


def joined(command: Any) -> bytes:
    parts = [command] if isinstance(command, (str, bytes)) else command
    return b"".join(part.encode() if isinstance(part, str) else part for part in parts)


def is_at_start(frame: FrameType) -> bool:
    """Python reports the resumption of a coroutine as a call, too."""
    if frame.f_lasti < 0:
        return True
    instruction, argument = frame.f_code.co_code[frame.f_lasti : frame.f_lasti + 2]
    return dis.opname[instruction] == "RESUME" and argument & 3 == 0


def is_at_yield(frame: FrameType) -> bool:
    """Python reports a suspension as a return. The instruction at which the frame stands differs between versions."""
    if not frame.f_code.co_flags & GENERATORS:
        return False
    names = [dis.opname[number] for number in frame.f_code.co_code[frame.f_lasti : frame.f_lasti + 4 : 2]]
    return names[0] in ("YIELD_VALUE", "YIELD_FROM", "RESUME") or names[1:] == ["YIELD_FROM"]


def is_awaiting(frame: FrameType, yielded: Any) -> bool:
    """A generator's `yield` gives control back to the test, and so ends an operation. An `await` does not."""
    if frame.f_code.co_flags & inspect.CO_ASYNC_GENERATOR:
        return yielded is None or hasattr(yielded, "_asyncio_future_blocking")
    return bool(frame.f_code.co_flags & inspect.CO_COROUTINE)


def result_text(result: Any) -> str | None:
    """What the caller has been told. None stands for an error, which includes a response with a status from 500 on."""
    try:
        status = getattr(result, "status_code", None) if "Response" in type(result).__name__ else None
        if not isinstance(status, int):
            return value_text(result, depth=4)[:RESULT_CHARACTERS_MAX]
        return None if status >= 500 else f"{status} {body_of(result).strip()}"[:RESULT_CHARACTERS_MAX].strip()
    except Exception:
        return f"<{type(result).__name__}>"


def body_of(response: Any) -> str:
    """Reading a response that is streamed would run the application, and take the body from the test."""
    if type(response).__module__.startswith("httpx"):
        body = vars(response).get("_content")
    elif hasattr(response, "get_data"):
        body = response.get_data() if response.content_length is not None else b""
    else:
        body = getattr(response, "content", None) or getattr(response, "body", b"")
    return body[:RESULT_CHARACTERS_MAX].decode(errors="replace") if isinstance(body, bytes) else ""


def value_text(value: Any, depth: int) -> str:
    """Like `repr`, but it runs none of the project's code, which might send commands."""
    if value is None or isinstance(value, enum.Enum):
        return str(getattr(value, "name", None))
    if type(value) in (bool, int, float, str, bytes) or type(value).__module__ == "decimal":
        return repr(value)
    if depth > 0 and isinstance(value, dict):
        pairs = list(dict.items(value))[:100]
        return "{" + ", ".join(sorted(f"{value_text(k, 1)}: {value_text(v, depth - 1)}" for k, v in pairs)) + "}"
    if depth > 0 and isinstance(value, (list, tuple, set, frozenset)):
        items = [value_text(item, depth - 1) for item in list(value)[:100]]
        return "[" + ", ".join(items if isinstance(value, (list, tuple)) else sorted(items)) + "]"
    is_record = dataclasses.is_dataclass(type(value)) or hasattr(type(value), "__pydantic_fields__")
    if depth > 0 and is_record:
        return type(value).__name__ + value_text(vars(value), depth - 1)
    return f"<{type(value).__name__}>"
