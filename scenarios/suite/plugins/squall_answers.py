"""Describes what an operation has told its caller: its result, and the state of the objects that the caller holds.

The descriptions of two runs are compared, to see whether the caller can tell that a fault has happened. Nothing here
runs the project's code, such as a `__repr__` or a property, which might send commands.
"""

from __future__ import annotations

import collections
import enum
import types
from typing import Any

from squall_imports import CLIENTS

TEXT_CHARACTERS_MAX = 4000
ELEMENTS_MAX = 100
# A result may lead to the whole heap, so only this many of its objects are described.
OBJECTS_MAX = 400
RESULT_DEPTH = 4
STATE_DEPTH = 3
# The objects of these modules describe themselves without any code of the project.
PLAIN_MODULES = {"decimal", "datetime", "uuid", "fractions"}
# The objects of these change with each request or lost connection, and tell a caller nothing.
MACHINERY = {*CLIENTS, "fakeredis", "logging", "socket", "ssl", "threading", "_thread", "asyncio", "unittest", "random"}
SIGNAL_MODULES = {"threading", "queue", "_queue", "asyncio", "_asyncio"}
SIGNAL_METHODS = ("is_set", "qsize", "done")
NO_DATA = (type, types.ModuleType, types.FunctionType, types.MethodType)
SEQUENCES = (list, tuple, collections.deque)
# A redirect and a cookie are how a web application reports an error on the next page.
HEADERS = ("Location", "Set-Cookie")


def describe_result(result: Any) -> tuple[str | None, bool]:
    """The text of a result, and whether it hides its content. An error or a status from 500 on has no text."""
    try:
        status = getattr(result, "status_code", None) if "Response" in type(result).__name__ else None
        if not isinstance(status, int):
            text = Describer().text(result, RESULT_DEPTH)
            return text[:TEXT_CHARACTERS_MAX], text.startswith("<")
        parts = [str(status), *headers_of(result), body_of(result).strip()]
        return (None if status >= 500 else " ".join(parts)[:TEXT_CHARACTERS_MAX].strip()), False
    except Exception:
        # Another thread may be changing it. As an opaque result, it leads to no verdict that would depend on it.
        return f"<{type(result).__name__}>", True


def describe_state(arguments: dict[str, Any]) -> dict[str, str]:
    """The attributes of the receiver and of the other arguments, and the content of those that are containers."""
    state = {}
    for name, value in arguments.items():
        # A callback such as `errors.append` runs no Python code. It shows only in its object.
        if isinstance(value, (types.BuiltinMethodType, types.MethodType)):
            value = value.__self__
        if isinstance(value, (list, dict, set, collections.deque)):
            parts = {name: value}
        else:
            parts = {f"{name}.{attribute}": part for attribute, part in (attributes_of(value) or {}).items()}
        state.update({place: describe_value(part) for place, part in list(parts.items())[:ELEMENTS_MAX]})
    return state


def describe_value(value: Any) -> str:
    try:
        return Describer().text(value, STATE_DEPTH)[:TEXT_CHARACTERS_MAX]
    except RuntimeError:
        return "<changing>"


class Describer:
    def __init__(self) -> None:
        self.objects_left = OBJECTS_MAX

    def text(self, value: Any, depth: int) -> str:
        kind = type(value)
        if value is None or issubclass(kind, enum.Enum):
            return str(getattr(value, "name", None))
        if kind in (bool, int, float, str, bytes) or kind.__module__ in PLAIN_MODULES:
            return repr(value)
        self.objects_left -= 1
        if depth == 0 or self.objects_left < 0:
            return f"<{kind.__name__}>"
        if issubclass(kind, dict):
            pairs = list(dict.items(value))[:ELEMENTS_MAX]
            return "{" + ", ".join(sorted(f"{self.text(k, 1)}: {self.text(v, depth - 1)}" for k, v in pairs)) + "}"
        for container in (*SEQUENCES, set, frozenset):
            if issubclass(kind, container):
                texts = [self.text(item, depth - 1) for item in list(container.__iter__(value))[:ELEMENTS_MAX]]
                return "[" + ", ".join(texts if container in SEQUENCES else sorted(texts)) + "]"
        if issubclass(kind, BaseException):
            return kind.__name__ + self.text(value.args, depth)
        attributes = attributes_of(value)
        return f"<{kind.__name__}>" if attributes is None else kind.__name__ + self.text(attributes, depth)


def attributes_of(value: Any) -> dict[str, Any] | None:
    """None for an object that has no readable data of its own."""
    kind = type(value)
    # An event, a future or a queue of the standard library is a usual way to hand over an error.
    if str(kind.__module__).partition(".")[0] in SIGNAL_MODULES:
        signals = {name: str(getattr(value, name)()) for name in SIGNAL_METHODS if hasattr(kind, name)}
        if signals:
            return signals
    if issubclass(kind, NO_DATA) or str(kind.__module__).partition(".")[0] in MACHINERY:
        return None
    attributes = None
    for base in kind.__mro__:
        for name, member in vars(base).items():
            is_slot = type(member) is types.MemberDescriptorType and "__slots__" in vars(base)
            if is_slot or (name == "__dict__" and type(member) is types.GetSetDescriptorType):
                try:
                    content = member.__get__(value)
                except AttributeError:
                    # The slot is empty.
                    continue
                attributes = {**(attributes or {}), **({name: content} if is_slot else content)}
    return attributes


def headers_of(response: Any) -> list[str]:
    headers = getattr(response, "headers", {})
    texts = []
    for name in HEADERS:
        values = headers.getlist(name) if hasattr(headers, "getlist") else [headers.get(name)]
        texts += [f"{name}: {value}" for value in values if value]
    # Django keeps cookies apart until it sends the response.
    if type(response).__module__.startswith("django"):
        texts += [f"Set-Cookie: {name}={cookie.value}" for name, cookie in sorted(response.cookies.items())]
    return texts


def body_of(response: Any) -> str:
    """Reading a response that is streamed would run the application, and take the body from the test."""
    if type(response).__module__.startswith("httpx"):
        body = vars(response).get("_content")
    elif hasattr(response, "get_data"):
        body = response.get_data() if response.content_length is not None else b""
    else:
        body = getattr(response, "content", None) or getattr(response, "body", b"")
    return body[:TEXT_CHARACTERS_MAX].decode(errors="replace") if isinstance(body, bytes) else ""
