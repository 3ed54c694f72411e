"""Finds the operations of a Python test, and says where each request comes from.

An operation is an outermost call into the project's code while the body of a test runs, in any thread or task. One
request of a web framework's test client is an operation too, and so is a library's wrapper around a function of the
project.
"""

from __future__ import annotations

import concurrent.futures
import contextvars
import dataclasses
import dis
import functools
import inspect
import mmap
import os
import sys
import threading
import time
import types
from collections import Counter
from collections.abc import Callable, Iterator
from types import CodeType, FrameType
from typing import Any

from squall_answers import describe_result, describe_state, describe_value
from squall_errors import contained
from squall_exclusions import DrawnIds, takes_outer_lock
from squall_imports import CLIENTS
from squall_sources import Kind, Sources

# A test case with a `run` of its own calls these within what has to be taken for the body of its test.
FIXTURE_METHODS = {"setUp", "tearDown", "doCleanups", "asyncSetUp", "asyncTearDown", "_pre_setup", "_post_teardown"}
# These take a function and catch its error, but for the test and not for the project.
TEST_LIBRARIES = ("_pytest", "pytest", "mock", "hypothesis")
# An error that is only logged has not reached the caller.
LOGGER_METHODS = {"debug", "info", "warn", "warning", "error", "exception", "critical", "log"}
# A logger of any package reports trouble through one of these.
WARNING_METHODS = {"warn", "warning", "error", "exception", "critical"}
WRAPPERS_MAX = 10
CALLBACK_ARGUMENTS_MAX = 20
GENERATORS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR

# A function, its file, and a line.
Position = tuple[str, str, int]


@dataclasses.dataclass
class Operation:
    id: str
    # None once it has ended.
    frame: FrameType | None
    # Its function, file and first line, if that function is the project's.
    root: Position | None
    # The project has begun it by itself, and no caller waits for its result.
    is_background: bool
    is_web_request: bool
    process: int
    # The receiver and the other arguments, and their state at its first request.
    arguments: dict[str, Any]
    state: dict[str, str] | None = None
    # The functions of the test that it has called since then, each with the arguments of those calls.
    callbacks: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    # The warnings that it has logged since then.
    logs: int = 0
    # If it is a step of a generator: the ID of the first step.
    generator: str | None = None
    # What may keep a second client away from its keys.
    has_outer_lock: bool = False
    private_ids: list[str] = dataclasses.field(default_factory=list)
    # A fork at its beginning could make the same call.
    is_repeatable: bool = False
    # In a process that only repeats it, this ends the process.
    after_end: Callable[[], None] = lambda: None
    # The instruction at which its frame last saw an exception.
    raised_at: int = -1
    # The last call of the client library, and all that it has sent, which includes the greetings after a reconnect.
    library_call: FrameType | None = None
    sent_by_call: set[bytes] = dataclasses.field(default_factory=set)

    @property
    def is_open(self) -> bool:
        return self.frame is not None

    @property
    def has_sent(self) -> bool:
        return self.state is not None

    def effects(self) -> dict[str, str]:
        """The ways other than its result in which it may have told its caller something."""
        earlier = self.state or {}
        effects = {name: text for name, text in describe_state(self.arguments).items() if earlier.get(name) != text}
        effects.update({f"{name}()": f"({' '.join(sorted(calls))})" for name, calls in self.callbacks.items()})
        return effects


# Tasks and threads inherit it. What they do after the operation has ended is background work.
CURRENT: contextvars.ContextVar[Operation | None] = contextvars.ContextVar("squall_operation", default=None)
# While the project calls a library within a web request: its lines that have led to that call. A task or a thread
# that the library starts inherits them, and has no other line of the project to show for its commands.
HANDOVER: contextvars.ContextVar[tuple[Position, ...]] = contextvars.ContextVar("squall_handover", default=())
# In a process that a fixture has forked: the calls that were under way then.
FRAMES_BEFORE_FORK: set[FrameType] = set()


class Tracker:
    """Follows the calls of one test. It does nothing until a run has given it `sources`."""

    def __init__(self) -> None:
        self.sources: Sources | None = None
        self.is_installed = False
        # Its one byte says whether the body of the test is running. A server that a fixture has forked shares it.
        self.phase: bytearray | mmap.mmap = bytearray(1)
        self.loops: set[str] = set()
        self.target: str | None = None
        self.report: Callable[..., Any] = lambda event, **details: None
        self.keep: Callable[[Operation], None] = lambda operation: None
        # In a process that repeats a call: the number of that repetition.
        self.repetition: int | None = None
        self.calls: Counter[str] = Counter()
        self.drawn_ids = DrawnIds()
        # The context managers that have been entered, by the identity of their object or generator. Each has its
        # operation, which goes on when it is left, and the description of the value that it has given.
        self.entered: dict[int, tuple[Operation, tuple[str | None, bool]]] = {}
        # The ID of each generator's first step, by the identity of its frame.
        self.first_steps: dict[int, str] = {}
        # Tells the operations of a process that the test has forked from those of its parent.
        self.process_suffix = ""
        self.forks = 0
        # By file, line and reason: the commands of the project that have not passed the proxy.
        self.unseen: Counter[tuple[str, int, str]] = Counter()

    @property
    def is_in_body(self) -> bool:
        return self.phase[0] == 1

    def begin_run(self, sources: Sources) -> None:
        self.sources = sources
        self.phase = mmap.mmap(-1, 1)

    def install(self) -> None:
        """Follows the threads that start from now on. A worker's thread is often older than the test."""
        if not self.is_installed:
            self.is_installed = True
            threading.settrace(self.on_call)
            pass_operation_to_threads()
            if sys.version_info[:2] == (3, 11):
                yield_after_signals()
            os.register_at_fork(before=self.count_fork, after_in_child=self.enter_fork)

    def count_fork(self) -> None:
        # The runner's own forks come before it has `sources`, and their number differs from run to run.
        self.forks += self.sources is not None

    def enter_fork(self) -> None:
        if self.sources is None:
            return
        self.process_suffix += f".{self.forks}"
        if not self.is_in_body:
            # The fixture stays on the stack of this process, but what it does later is caused by the test.
            FRAMES_BEFORE_FORK.update(stack_of(self.sources, sys._getframe(1)))
            sys.settrace(self.on_call)

    def enter_repetition(self, number: int, target: str | None) -> None:
        self.repetition = number
        self.target = target
        # The test's own body has ended by now.
        self.phase = bytearray([1])

    def start(self) -> None:
        self.phase[0] = 1
        sys.settrace(self.on_call)

    def stop(self) -> None:
        sys.settrace(None)
        self.phase[0] = 0

    @contained
    def on_call(self, frame: FrameType, event: str, argument: Any) -> Any:
        if not self.is_in_body or self.sources is None:
            return None
        current = CURRENT.get()
        if current is not None and current.is_open:
            self.note_inner_call(self.sources, current, frame)
            return follow_handover(self.sources, frame) if current.is_web_request else None
        name = self.operation_name(self.sources, frame)
        if name is None or name in self.loops:
            return None
        callers = list(stack_of(self.sources, frame.f_back))
        if any(caller.f_code.co_name in FIXTURE_METHODS for caller in callers):
            return None
        is_below_project = any(self.sources.kind_of(caller.f_code) is Kind.PROJECT for caller in callers)
        if context_manager_of(frame, "exit") in self.entered:
            operation, _ = self.entered[context_manager_of(frame, "exit")]
            operation.frame = frame
            CURRENT.set(operation)
        else:
            operation = self.begin(self.sources, name, frame, is_background=current is not None or is_below_project)
        frame.f_trace_lines = False
        return functools.partial(self.on_event, operation, current)

    def operation_name(self, sources: Sources, frame: FrameType) -> str | None:
        """The name of the operation that this call begins, if it begins one."""
        code = frame.f_code
        kind = sources.kind_of(code)
        if kind is Kind.PYTHON or kind is Kind.TEST or code.co_name == "<module>":
            return None
        # A coroutine that was started earlier is only being resumed.
        if code.co_flags & inspect.CO_COROUTINE and not is_at_start(frame):
            return None
        if kind is Kind.PROJECT:
            return sources.describe(code, code.co_filename)[0]
        if sources.is_web_request(code):
            return "web request"
        wrapped = wrapped_function(sources, frame)
        return None if wrapped is None else sources.describe(wrapped, wrapped.co_filename)[0]

    def begin(self, sources: Sources, name: str, frame: FrameType, is_background: bool) -> Operation:
        self.calls[name] += 1
        is_web_request = sources.is_web_request(frame.f_code)
        is_project = sources.kind_of(frame.f_code) is Kind.PROJECT
        operation = Operation(
            id=f"{name}#{self.calls[name]}{self.process_suffix}",
            frame=frame,
            root=position_of(sources, frame) if is_project else None,
            is_background=is_background,
            is_web_request=is_web_request,
            process=os.getpid(),
            arguments=arguments_of(frame) if is_project and not is_background else {},
            has_outer_lock=takes_outer_lock(frame, sources.kind_of(frame.f_code)),
            is_repeatable=not is_background and not self.process_suffix and can_go_on_in_fork(frame),
        )
        if frame.f_code.co_flags & (inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR):
            # A new frame may have the identity of one that is gone.
            if is_at_start(frame):
                self.first_steps.pop(id(frame), None)
            operation.generator = self.first_steps.setdefault(id(frame), operation.id)
        CURRENT.set(operation)
        self.keep(operation)
        if operation.id == self.target:
            self.report("begin")
        return operation

    def note_inner_call(self, sources: Sources, operation: Operation, frame: FrameType) -> None:
        code = frame.f_code
        kind = sources.kind_of(code)
        operation.has_outer_lock = operation.has_outer_lock or takes_outer_lock(frame, kind)
        if operation.has_sent and code.co_name in WARNING_METHODS:
            operation.logs += 1
        if kind is Kind.TEST and is_test_function(sources, code) and is_at_start(frame) and not operation.has_sent:
            # It was a decorator or a base class of the test, which the project provides.
            operation.frame = None
            CURRENT.set(None)
        elif operation.is_background:
            return
        elif not operation.has_sent:
            # Below a library's wrapper, the receiver and the arguments are those of the project's function.
            if kind is Kind.PROJECT and not operation.arguments and not operation.is_web_request:
                operation.arguments = arguments_of(frame)
        elif (kind is Kind.TEST and is_at_start(frame)) or code.co_name == "_increment_mock_call":
            arguments = arguments_of(frame)
            name = code.co_name
            if kind is not Kind.TEST:
                # The package `mock` does not call its receiver `self`.
                mock = arguments.pop(code.co_varnames[0])
                name = str(vars(mock).get("_mock_name") or "mock")
            calls = operation.callbacks.setdefault(name, set()) if name not in LOGGER_METHODS else set()
            if len(calls) < CALLBACK_ARGUMENTS_MAX:
                calls.add(describe_value([value for name, value in arguments.items() if name != "self"]))

    @contained
    def on_event(self, operation: Operation, outer: Operation | None, frame: FrameType, event: str, value: Any) -> Any:
        if event == "exception":
            operation.raised_at = frame.f_lasti
        elif event == "return" and operation.is_open:
            instruction = dis.opname[frame.f_code.co_code[frame.f_lasti]]
            has_yielded = is_at_yield(frame) and (value is not None or operation.raised_at != frame.f_lasti)
            if not (has_yielded and is_awaiting(frame, value)):
                if CURRENT.get() is operation:
                    CURRENT.set(outer)
                self.end(operation, frame, value, has_raised=not has_yielded and not instruction.startswith("RETURN_"))
        # The frame keeps this function if None is returned.
        return None

    def end(self, operation: Operation, frame: FrameType, result: Any, has_raised: bool) -> None:
        operation.frame = None
        operation.library_call = None
        # A fork has a copy of the operation in which it was made, but only its parent ends that.
        if operation.has_sent and os.getpid() == operation.process:
            text, is_opaque = (None, False) if has_raised else describe_result(result)
            _, given = self.entered.pop(context_manager_of(frame, "exit"), (None, None))
            if given is not None and not has_raised:
                text, is_opaque = given
            # What a context manager reads on entry and writes on exit is one cycle, into which another client can get.
            elif not has_raised and context_manager_of(frame, "enter"):
                self.entered[context_manager_of(frame, "enter")] = (operation, (text, is_opaque))
                return
            answer = {"result": text, "is_opaque": is_opaque, "effects": operation.effects(), "logs": operation.logs}
            self.report("end", operation=operation.id, is_repeatable=operation.is_repeatable, **answer)
        operation.arguments = {}
        operation.after_end()

    def origin(self, client: str, sender: FrameType, payload: bytes) -> dict[str, Any]:
        """What the marker before a request says. `sender` is the frame that is about to send it."""
        sources = self.sources
        if sources is None:
            return {"client": client, "sender": "fixture"}
        stack = list(stack_of(sources, sender))
        own = [frame for frame in stack if sources.kind_of(frame.f_code) is Kind.PROJECT]
        frames = [position_of(sources, frame) for frame in reversed(own)]
        # The stack of a task or a thread has none of the view's frames, or only those above its event loop.
        if HANDOVER.get()[: len(frames)] == tuple(frames):
            frames = list(HANDOVER.get())
        origin: dict[str, Any] = {"client": client, "frames": frames, "repetition": self.repetition}
        operation = CURRENT.get()
        # A task or a thread has a stack of its own, which begins below the operation.
        if operation is not None and operation.root is not None:
            if operation.frame is not None and operation.frame not in own:
                frames.insert(0, position_of(sources, operation.frame))
            elif not frames:
                frames.append(operation.root)
        if operation is not None and operation.is_open and (frames or operation.is_web_request):
            origin.update(self.note_request(operation, stack, payload))
            return origin
        entry = library_entry(stack)
        tests = [frame for frame in stack if sources.kind_of(frame.f_code) is Kind.TEST]
        caller = tests[0] if tests else entry.f_back or entry
        if not frames:
            origin["caller"] = position_of(sources, caller)
        if not self.is_in_body or any(frame.f_code.co_name in FIXTURE_METHODS for frame in stack):
            origin["sender"] = "fixture"
        elif not frames and sources.kind_of(caller.f_code) is not Kind.LIBRARY:
            # Without a frame of the test, it has handed a method of the client to a task or a thread.
            origin["sender"] = "test"
        elif own and own[0].f_code.co_name == "<module>":
            origin["doubt"] = "a module sends them while it is imported"
        elif frames and not own:
            origin["doubt"] = "they outlast the call that has led to them"
        return origin

    def note_request(self, operation: Operation, stack: list[FrameType], payload: bytes) -> dict[str, Any]:
        if operation.state is None:
            operation.state = describe_state(operation.arguments)
            operation.private_ids = self.drawn_ids.private_to(operation.arguments, operation.state)
        library_call = library_entry(stack)
        if library_call is not operation.library_call:
            operation.library_call = library_call
            operation.sent_by_call.clear()
        is_resent = payload in operation.sent_by_call
        operation.sent_by_call.add(payload)
        return {
            "operation": operation.id,
            "generator": operation.generator,
            "background": operation.is_background,
            "resent": is_resent,
            "has_outer_lock": operation.has_outer_lock,
            "private_ids": operation.private_ids,
        }

    @contained
    def note_draw(self, drawn: bytes) -> None:
        if self.sources is None:
            return
        kinds = (self.sources.kind_of(frame.f_code) for frame in stack_of(self.sources, sys._getframe()))
        if next((kind for kind in kinds if kind in (Kind.PROJECT, Kind.TEST)), None) is Kind.PROJECT:
            self.drawn_ids.note(drawn)

    def note_unseen(self, sender: FrameType, reason: str, commands: int) -> None:
        if self.sources is None or not self.is_in_body or commands == 0:
            return
        for frame in stack_of(self.sources, sender):
            if self.sources.kind_of(frame.f_code) is Kind.PROJECT:
                _, file, line = position_of(self.sources, frame)
                self.unseen[file, line, reason] += commands
                return


TRACKER = Tracker()


def follow_handover(sources: Sources, frame: FrameType) -> Callable[..., None] | None:
    """If the project makes this call, sets `HANDOVER`, and returns a trace function that restores it afterwards."""
    is_called_by_project = frame.f_back is not None and sources.kind_of(frame.f_back.f_code) is Kind.PROJECT
    if not is_called_by_project or sources.kind_of(frame.f_code) is Kind.PROJECT:
        return None
    callers = [caller for caller in stack_of(sources, frame) if sources.kind_of(caller.f_code) is Kind.PROJECT]
    outer = HANDOVER.get()
    HANDOVER.set(tuple(position_of(sources, caller) for caller in reversed(callers)))

    def restore(_frame: FrameType, event: str, _value: Any) -> None:
        if event == "return":
            HANDOVER.set(outer)

    frame.f_trace_lines = False
    return restore


def pass_operation_to_threads() -> None:
    """Work that an operation hands to a thread or to a pool belongs to it, for as long as the operation lasts."""
    submit = concurrent.futures.ThreadPoolExecutor.submit
    start = threading.Thread.start
    bootstrap = threading.Thread._bootstrap_inner  # type: ignore[attr-defined]

    def enter(operation: Operation | None, handover: tuple[Position, ...]) -> None:
        CURRENT.set(operation)
        HANDOVER.set(handover)

    def submit_within_operation(pool: Any, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
        operation = CURRENT.get()
        handover = HANDOVER.get()

        def within_operation() -> Any:
            earlier = (CURRENT.get(), HANDOVER.get())
            enter(operation, handover)
            try:
                return function(*arguments, **options)
            finally:
                enter(*earlier)

        return submit(pool, within_operation)

    def start_within_operation(thread: Any) -> None:
        thread._squall_inherited = (CURRENT.get(), HANDOVER.get())
        start(thread)

    def bootstrap_within_operation(thread: Any) -> None:
        inherited = vars(thread).pop("_squall_inherited", (None, ()))
        # Since Python 3.14, a thread does its work in a context that it has got at its start.
        context = vars(thread).get("_context")
        if isinstance(context, contextvars.Context):
            context.run(enter, *inherited)
        enter(*inherited)
        bootstrap(thread)

    concurrent.futures.ThreadPoolExecutor.submit = submit_within_operation  # type: ignore[method-assign]
    threading.Thread.start = start_within_operation  # type: ignore[method-assign, assignment]
    threading.Thread._bootstrap_inner = bootstrap_within_operation  # type: ignore[attr-defined]


def yield_after_signals() -> None:
    """In Python 3.11, a traced thread spins at its next call until the main thread has handled a pending signal.

    The simulator switches threads only at system calls, so a thread that signals its own process has to make one.
    """
    kill = os.kill
    sleep = time.sleep

    def kill_and_yield(process: int, number: int, /) -> None:
        kill(process, number)
        if process == os.getpid():
            sleep(1e-6)

    os.kill = kill_and_yield


def stack_of(sources: Sources, frame: FrameType | None) -> Iterator[FrameType]:
    """The frames up to the test or the runner. The project's script that has started the runner is left out."""
    while frame is not None and frame.f_globals.get("__name__") != "squall_session":
        yield frame
        if is_test_function(sources, frame.f_code) or frame.f_back in FRAMES_BEFORE_FORK:
            return
        frame = frame.f_back


def context_manager_of(frame: FrameType, step: str) -> int:
    """The identity of the context manager that this call enters or exits, according to `step`. Otherwise zero."""
    names = (f"__{step}__", f"__a{step}__")
    if frame.f_code.co_name in names:
        return id(next(iter(arguments_of(frame).values()), frame))
    caller = frame.f_back
    is_generator = frame.f_code.co_flags & (inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR)
    is_of_contextlib = caller is not None and caller.f_globals.get("__name__") == "contextlib"
    return id(frame) if is_generator and is_of_contextlib and caller and caller.f_code.co_name in names else 0


def can_go_on_in_fork(frame: FrameType) -> bool:
    """A fork has no other thread and no event loop. A generator or a context manager needs the test to resume it."""
    has_loop = getattr(sys.modules.get("asyncio"), "_get_running_loop", bool)()
    is_resumed = frame.f_code.co_flags & GENERATORS or context_manager_of(frame, "enter")
    return threading.active_count() == 1 and not has_loop and not is_resumed


def is_test_function(sources: Sources, code: CodeType) -> bool:
    return code.co_name.startswith("test") and sources.kind_of(code) is Kind.TEST


def position_of(sources: Sources, frame: FrameType) -> Position:
    return (*sources.describe(frame.f_code, frame.f_code.co_filename), frame.f_lineno or 0)


def arguments_of(frame: FrameType) -> dict[str, Any]:
    code = frame.f_code
    stars = bool(code.co_flags & inspect.CO_VARARGS) + bool(code.co_flags & inspect.CO_VARKEYWORDS)
    names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount + stars]
    values = frame.f_locals
    arguments = {name: values[name] for name in names if name in values}
    # A decorator has the receiver and the callbacks in its `*args` and `**kwargs`.
    for name in names[len(names) - stars :]:
        packed = arguments.pop(name, ())
        if isinstance(packed, (dict, tuple)):
            pairs = packed.items() if isinstance(packed, dict) else enumerate(packed)
            arguments.update({f"{name}[{key}]": value for key, value in pairs})
    return arguments


def wrapped_function(sources: Sources, frame: FrameType) -> CodeType | None:
    """The project's function that this call of a library has been given, or that it decorates.

    A decorator may call it several times, as one for retries does. As operations of their own, all attempts would look
    right, although together they have written twice.
    """
    is_called_directly = frame.f_back is None or sources.kind_of(frame.f_back.f_code) is not Kind.LIBRARY
    module = str(frame.f_globals.get("__name__"))
    if not is_called_directly or module.startswith(TEST_LIBRARIES) or module.partition(".")[0] in CLIENTS:
        return None
    candidates = list(frame.f_locals.values())
    if frame.f_code.co_name == "__call__":
        candidates += own_attributes(frame.f_locals.get("self")).values()
    for candidate in candidates:
        for _ in range(WRAPPERS_MAX):
            if type(candidate) is types.FunctionType and sources.kind_of(candidate.__code__) is Kind.PROJECT:
                return candidate.__code__
            if type(candidate) is types.MethodType:
                candidate = candidate.__func__
            elif type(candidate) is functools.partial:
                candidate = candidate.func
            elif callable(candidate):
                candidate = own_attributes(candidate).get("__wrapped__")
    return None


def own_attributes(value: Any) -> dict[str, Any]:
    """Unlike `getattr`, this runs no `__getattr__`, which a lazy object would take as its first use."""
    try:
        return dict(object.__getattribute__(value, "__dict__"))
    except (AttributeError, TypeError):
        return {}


def library_entry(stack: list[FrameType]) -> FrameType:
    """The call by which the client library was entered. If it sends the same bytes twice, the library has retried."""
    entry = stack[0]
    for frame in stack:
        # A health check passes through the plugin twice.
        if str(frame.f_globals.get("__name__")).partition(".")[0] not in (*CLIENTS, "squall_clients"):
            break
        entry = frame
    return entry


def is_at_start(frame: FrameType) -> bool:
    """Python reports the resumption of a coroutine as a call, too."""
    instruction, argument = frame.f_code.co_code[frame.f_lasti : frame.f_lasti + 2]
    return dis.opname[instruction] == "RESUME" and argument & 3 == 0


def is_at_yield(frame: FrameType) -> bool:
    """Python reports a suspension as a return. The instruction at which the frame stands differs between versions."""
    if not frame.f_code.co_flags & GENERATORS:
        return False
    return dis.opname[frame.f_code.co_code[frame.f_lasti]] in ("YIELD_VALUE", "RESUME")


def is_awaiting(frame: FrameType, yielded: Any) -> bool:
    """A generator's `yield` gives control back to the test, and so ends an operation. An `await` does not."""
    if frame.f_code.co_flags & inspect.CO_ASYNC_GENERATOR:
        return yielded is None or hasattr(yielded, "_asyncio_future_blocking")
    return bool(frame.f_code.co_flags & inspect.CO_COROUTINE)
