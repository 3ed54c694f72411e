"""Keeps a Python process away from every real Redis, whatever client it uses.

A connection to one of the ports of Redis is led to the tester. Any other may not begin with a command of Redis.
"""

from __future__ import annotations

import errno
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


def lead_connections(name: str) -> None:
    original = getattr(socket.socket, name)

    def connect(connection: socket.socket, address: Any) -> Any:
        if port_of(address) in SETTINGS["redis_ports"] or address == PROXY:
            TO_PROXY.add(connection)
            address = (f"::ffff:{LOCALHOST}", PROXY[1]) if connection.family == socket.AF_INET6 else PROXY
        else:
            UNUSED.add(connection)
        return original(connection, address)

    setattr(socket.socket, name, connect)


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


def guard_uvloop(uvloop: ModuleType) -> None:
    """It opens its connections without the module `socket`."""
    original = uvloop.Loop.create_connection

    async def create_connection(
        loop: Any, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any
    ) -> Any:
        address = PROXY if str(port) in map(str, SETTINGS["redis_ports"]) else (host, port)
        return await original(loop, protocol_factory, *address, **options)

    uvloop.Loop.create_connection = create_connection


def audit(event: str, arguments: tuple[Any, ...]) -> None:
    """Python reports each connection here, also one of a library with its own class of sockets, such as gevent."""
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
    lead_connections("connect")
    lead_connections("connect_ex")
    for name in ("send", "sendall", "sendmsg"):
        check_first_bytes(socket.socket, name)
    after_import("ssl", guard_tls)
