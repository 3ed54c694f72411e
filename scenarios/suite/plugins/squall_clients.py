"""Leads the connections of redis-py and its relatives to the proxy, and puts a marker before each request.

A suite may expect Redis at any port, host or Unix socket, or may start a server of its own. All that gets faults only
if it reaches the proxy. If a test then fails, the session runs it again with its connections left alone.
"""

from __future__ import annotations

import importlib
import inspect
import json
import os
import re
import socket
import sys
import weakref
from types import FrameType, ModuleType
from typing import Any

from squall_errors import contained
from squall_fakes import LOADING, Routes, is_fake, is_led
from squall_imports import CLIENTS, SETTINGS_TEXT
from squall_operations import TRACKER

SETTINGS: dict[str, Any] = json.loads(SETTINGS_TEXT or "{}")
# What stands in for the simulator in the direct mode.
DIRECT = None if SETTINGS.get("is_simulated", True) else importlib.import_module("squall_direct")
PORTS = {SETTINGS.get("redis_port"), *SETTINGS.get("redis_ports", ())}
# The simulator leads these to the proxy by itself, at the ports that the settings name.
LOCAL_HOSTS = {"localhost", "127.0.0.1", "redis", "valkey", os.environ.get("REDIS_HOST")}
CONNECTION_CLASSES = ("Connection", "SSLConnection", "UnixDomainSocketConnection")
COMMAND_NAME = re.compile(rb"(?:^|\r\n)\*\d+\r\n\$\d+\r\n(\w+)\r\n")
GREETINGS = {b"HELLO", b"AUTH", b"CLIENT", b"SELECT", b"PING"}
# An attribute of each real connection: how its socket reaches the proxy, or else why its commands are not judged.
ROUTE = "_squall_route"
SERVED = "served"
REDIRECTED = "redirected"
FAKE = "they go to a fake, and not to a server"
NEVER_SENT = "they never reach the server, since their client is not connected"
# The synchronous connections that have been opened, by their identity.
CONNECTIONS: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


def patch_connections(module: ModuleType) -> None:
    """`module` is `redis.connection`, or one like it."""
    classes = vars(module)
    if "Connection" not in classes:
        return
    TRACKER.install()
    client = CLIENTS[module.__name__.partition(".")[0]]
    base = classes.get("AbstractConnection") or classes["Connection"]
    is_async = inspect.iscoroutinefunction(base.send_packed_command)
    (mark_async_requests if is_async else mark_requests)(base, client)
    (watch_async_connecting if is_async else watch_connecting)(base)
    for connection_class in filter(None, map(classes.get, CONNECTION_CLASSES)):
        if "_connect" in vars(connection_class):
            (lead_async_connections if is_async else lead_connections)(connection_class)


def choose_route(connection: Any) -> str:
    path = getattr(connection, "path", None)
    has_tls = any(base.__name__ == "SSLConnection" for base in type(connection).__mro__)
    is_at_port = not path and not has_tls and not is_fake(connection) and int(connection.port) in PORTS
    may_redirect = Routes.redirects and not getattr(connection, "_squall_is_direct", False)
    if is_at_port and (connection.host in LOCAL_HOSTS or not may_redirect):
        route = SERVED
    elif may_redirect:
        route = REDIRECTED
        Routes.has_redirected = True
        # A server without a password refuses `AUTH password`, but takes any password for its default user.
        # The users of a fake do not exist there.
        has_own_user = getattr(connection, "username", None) and not is_fake(connection)
        if getattr(connection, "password", None) and not has_own_user:
            connection.username = "default"
    else:
        if DIRECT:
            DIRECT.refuse_connection()
        route = "their test needs its own server at " + ("a Unix socket" if path else f"port {connection.port}")
    setattr(connection, ROUTE, route)
    return route


def lead_connections(connection_class: Any) -> None:
    original = connection_class._connect

    def _connect(connection: Any) -> Any:
        CONNECTIONS[id(connection)] = connection
        if choose_route(connection) != REDIRECTED and not DIRECT:
            return original(connection)
        own = socket.create_connection((SETTINGS["host"], SETTINGS["redis_port"]))
        if DIRECT:
            own.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        own.settimeout(connection.socket_timeout)
        return own

    connection_class._connect = _connect


def lead_async_connections(connection_class: Any) -> None:
    original = connection_class._connect

    async def _connect(connection: Any) -> None:
        if choose_route(connection) != REDIRECTED and not DIRECT:
            await original(connection)
            return
        streams = await importlib.import_module("asyncio").open_connection(SETTINGS["host"], SETTINGS["redis_port"])
        connection._reader, connection._writer = streams

    connection_class._connect = _connect


def watch_connecting(connection_class: Any) -> None:
    """Code that swallows errors passes its test although its client cannot connect, and the proxy sees nothing."""
    original = connection_class.connect

    def connect(connection: Any, *arguments: Any, **options: Any) -> Any:
        try:
            return original(connection, *arguments, **options)
        except Exception:
            note_unsent(sys._getframe(1))
            raise

    connection_class.connect = connect


def watch_async_connecting(connection_class: Any) -> None:
    original = connection_class.connect

    async def connect(connection: Any, *arguments: Any, **options: Any) -> Any:
        try:
            return await original(connection, *arguments, **options)
        except Exception:
            note_unsent(sys._getframe(1))
            raise

    connection_class.connect = connect


@contained
def note_unsent(sender: FrameType) -> None:
    TRACKER.note_unseen(sender, NEVER_SENT, 1)


def mark_requests(connection_class: Any, client: str) -> None:
    original = connection_class.send_packed_command

    def send_packed_command(connection: Any, command: Any, *arguments: Any, **options: Any) -> Any:
        payload = joined(command)
        refuse_if_disconnected(connection, payload, sys._getframe(1))
        if not connection._sock:
            connection.connect()
        if turns_to_own_server(connection, payload):
            connection.disconnect()
            connection.connect()
        request = marked(connection, client, payload, sys._getframe(1)) or payload
        return original(connection, [request], *arguments, **options)

    connection_class.send_packed_command = send_packed_command


def mark_async_requests(connection_class: Any, client: str) -> None:
    original = connection_class.send_packed_command

    async def send_packed_command(connection: Any, command: Any, *arguments: Any, **options: Any) -> Any:
        payload = joined(command)
        refuse_if_disconnected(connection, payload, sys._getframe(1))
        if not connection.is_connected:
            await connection.connect()
        if turns_to_own_server(connection, payload):
            await connection.disconnect()
            await connection.connect()
        request = marked(connection, client, payload, sys._getframe(1)) or payload
        return await original(connection, [request], *arguments, **options)

    connection_class.send_packed_command = send_packed_command


def refuse_if_disconnected(connection: Any, payload: bytes, sender: FrameType) -> None:
    """A test imitates an outage by setting `connected` of its fake server to False."""
    if is_fake(connection) and not getattr(connection._server, "connected", True):
        # A greeting is counted as the failure of `connect`.
        if count_commands(payload) > 0:
            note_unsent(sender)
        client = sys.modules[connection._squall_real_class.__module__.partition(".")[0]]
        raise client.ConnectionError("FakeRedis is emulating a connection error.")


def turns_to_own_server(connection: Any, payload: bytes) -> bool:
    """A fixture that shuts its own server down waits for that process to end. The session still needs its server."""
    name = COMMAND_NAME.match(payload)
    is_shutdown = name is not None and name[1].upper() == b"SHUTDOWN" and getattr(connection, ROUTE, None) == REDIRECTED
    if is_shutdown:
        connection._squall_is_direct = True
        if DIRECT:
            DIRECT.stop_own_server(str(getattr(connection, "path", None) or connection.port))
    return is_shutdown


@contained
def marked(connection: Any, client: str, payload: bytes, sender: FrameType) -> bytes:
    """The request as it is sent. Only the proxy understands the marker."""
    # A fake that is left alone replaces the method that would have chosen a route.
    route = FAKE if is_fake(connection) and not is_led(connection) else getattr(connection, ROUTE, FAKE)
    if route not in (SERVED, REDIRECTED):
        TRACKER.note_unseen(sender, route, count_commands(payload))
        return payload
    if not LOADING.is_over and is_fake(connection) and count_commands(payload) > 0:
        LOADING.requests.append((connection, payload))
    origin = TRACKER.origin(client, sender, payload)
    text = json.dumps({**origin, "retry_settings": retry_settings(connection)}).encode()
    return b"*2\r\n$6\r\nSQUALL\r\n$%d\r\n%b\r\n%b" % (len(text), text, payload)


def count_commands(payload: bytes) -> int:
    return sum(name.upper() not in GREETINGS for name in COMMAND_NAME.findall(payload))


def retry_settings(connection: Any) -> str:
    """A text that differs between connections that retry differently."""
    retry = getattr(connection, "retry", None)
    known: tuple[Any, str] | None = getattr(connection, "_squall_retry_settings", None)
    # `set_retry` gives an open connection another policy.
    if known is None or known[0] is not retry:
        errors = [*getattr(retry, "_supported_errors", ()), *(getattr(connection, "retry_on_error", None) or ())]
        names = sorted(getattr(error, "__name__", "") for error in errors)
        known = (retry, " ".join([str(getattr(retry, "_retries", 0)), *names]))
        connection._squall_retry_settings = known
    return known[1]


def joined(command: Any) -> bytes:
    parts = [command] if isinstance(command, (str, bytes)) else command
    return b"".join(part.encode() if isinstance(part, str) else part for part in parts)


def close_connections() -> None:
    """Forks would share the sockets that are open when they are made. The clients open them again."""
    for connection in list(CONNECTIONS.values()):
        connection.disconnect()
