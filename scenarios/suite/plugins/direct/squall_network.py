"""Keeps a Python process away from every real Redis, whatever client it uses.

A connection to one of the ports of Redis is led to the tester. Any other may not begin with a command of Redis.
"""

from __future__ import annotations

import errno
import importlib
import os
import re
import socket
import sys
import weakref
from types import ModuleType
from typing import Any, NoReturn

from squall_imports import after_import
from squall_settings import FOLDER, LOCALHOST, SETTINGS

PROXY = (LOCALHOST, SETTINGS["redis_port"])
OWN_PORTS = {SETTINGS["redis_port"], SETTINGS["control_port"], SETTINGS["clock_port"]}
COMMAND = re.compile(rb"\*\d+\r\n(\$|$)")
TO_PROXY: weakref.WeakSet[Any] = weakref.WeakSet()
# The connections to other servers that have not sent anything yet.
UNUSED: weakref.WeakSet[Any] = weakref.WeakSet()


class Network:
    has_other_peers = False
    has_refused = False


def refuse() -> NoReturn:
    Network.has_refused = True
    raise ConnectionRefusedError(errno.ECONNREFUSED, "the direct mode of squall test lets no client reach a real Redis")


def port_of(address: Any) -> Any:
    return address[1] if isinstance(address, tuple) and len(address) > 1 else None


def lead_connections(kind: Any, name: str) -> None:
    original = getattr(kind, name)

    def connect(connection: socket.socket, address: Any) -> Any:
        if port_of(address) in SETTINGS["redis_ports"] or address == PROXY:
            TO_PROXY.add(connection)
            address = (f"::ffff:{LOCALHOST}", PROXY[1]) if connection.family == socket.AF_INET6 else PROXY
        else:
            UNUSED.add(connection)
        return original(connection, address)

    setattr(kind, name, connect)


def check_first_bytes(kind: Any, name: str) -> None:
    original = getattr(kind, name)

    def send(connection: Any, data: Any, *arguments: Any, **options: Any) -> Any:
        if connection in UNUSED:
            data = list(data) if name == "sendmsg" else data
            if COMMAND.match(b"".join(data) if name == "sendmsg" else data):
                refuse()
            UNUSED.discard(connection)
        return original(connection, data, *arguments, **options)

    setattr(kind, name, send)


def guard_tls(ssl: ModuleType) -> None:
    def guard(kind: Any, sender: str) -> None:
        original = kind.do_handshake

        def do_handshake(connection: Any, *arguments: Any, **options: Any) -> Any:
            if not connection.server_side:
                UNUSED.add(connection)
            return original(connection, *arguments, **options)

        kind.do_handshake = do_handshake
        check_first_bytes(kind, sender)

    guard(ssl.SSLSocket, "send")
    guard(ssl.SSLObject, "write")


def replace_uvloop(uvloop: ModuleType) -> None:
    """Its loop opens connections and starts programs in C, where no guard sees them. So asyncio's takes its place."""
    standard_loop = importlib.import_module("asyncio").SelectorEventLoop
    vars(uvloop)["Loop"] = type("Loop", (standard_loop,), {"__module__": "uvloop"})


def guard_sockets(kind: Any) -> None:
    lead_connections(kind, "connect")
    lead_connections(kind, "connect_ex")
    for name in ("send", "sendall", "sendmsg"):
        if hasattr(kind, name):
            check_first_bytes(kind, name)


def audit(event: str, arguments: tuple[Any, ...]) -> None:
    """Python reports each connection here, also one of a library with an unknown class of sockets."""
    if event == "socket.connect":
        port = port_of(arguments[1])
        if port in SETTINGS["redis_ports"]:
            refuse()
        Network.has_other_peers |= port not in OWN_PORTS
    elif event == "import" and arguments[0] in ("glide", "glide_sync"):
        reason = "the direct mode cannot keep GLIDE away from real servers. Leave out the tests that load it"
        with open(os.path.join(FOLDER, "refusal"), "w") as file:
            file.write(reason)
        raise ImportError(reason)


def install() -> None:
    sys.addaudithook(audit)
    guard_sockets(socket.socket)
    after_import("gevent.socket", lambda module: guard_sockets(module.socket))
    after_import("eventlet.greenio.base", lambda module: guard_sockets(module.GreenSocket))
    after_import("uvloop", replace_uvloop)
    after_import("ssl", guard_tls)
