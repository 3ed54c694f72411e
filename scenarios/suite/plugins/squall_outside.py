"""Keeps a fork that repeats a call from reaching anything but Redis: other servers, files and processes.

The fork gives up all that it has inherited, and ends just before it would reach the outside anew. Nothing is repeated
in a process that has a way out which cannot be watched.
"""

from __future__ import annotations

import fcntl
import importlib.machinery
import os
import socket
import stat
import sys
import threading
from collections.abc import Collection
from typing import Any, NoReturn

# Python reports these to an audit hook before it acts.
CONTACTS = {
    *("os.chflags", "os.chmod", "os.chown", "os.link", "os.mkdir", "os.remove", "os.removexattr", "os.rename"),
    *("os.rmdir", "os.setxattr", "os.symlink", "os.truncate", "os.utime", "fcntl.flock", "fcntl.lockf"),
    *("os.exec", "os.fork", "os.forkpty", "os.kill", "os.killpg", "os.posix_spawn", "os.system", "subprocess.Popen"),
    *("socket.bind", "socket.sendmsg", "socket.sendto", "sqlite3.connect", "syslog.syslog"),
}
WRITING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
# The native modules of these packages only compute. Any other may be the driver of a database.
HARMLESS_PACKAGES = {
    *("hiredis", "libvalkey", "msgpack", "msgspec", "orjson", "simplejson", "ujson", "yaml", "pydantic_core", "rpds"),
    *("bcrypt", "charset_normalizer", "coverage", "greenlet", "markupsafe", "regex", "sqlalchemy", "tomli", "wrapt"),
}
# These belong to the standard library, but open their files without an event.
UNWATCHED_MODULES = {"_dbm", "_gdbm", "_posixshmem"}
NATIVE_SUFFIXES = tuple(importlib.machinery.EXTENSION_SUFFIXES)


def cut_off(own_ports: Collection[int], kept: Collection[int]) -> bool:
    """Points all descriptors but the `kept` ones at nothing. Returns whether a call can be repeated after that.

    `own_ports` are those of the session. A call that lacked any other connection, or a file that it writes, would fail,
    and that would pass for its way of reporting a conflict.
    """
    can_repeat = threading.active_count() == 1 and not has_native_way()
    nothing = os.open(os.devnull, os.O_RDWR)
    for descriptor in map(int, os.listdir("/proc/self/fd" if sys.platform == "linux" else "/dev/fd")):
        if descriptor in kept or descriptor == nothing:
            continue
        try:
            mode = os.fstat(descriptor)
        except OSError:
            # The listing has had this descriptor itself.
            continue
        can_repeat = can_repeat and not leads_outside(descriptor, mode, own_ports)
        os.dup2(nothing, descriptor)
    os.close(nothing)
    return can_repeat


def leads_outside(descriptor: int, status: os.stat_result, own_ports: Collection[int]) -> bool:
    if stat.S_ISSOCK(status.st_mode):
        with socket.socket(fileno=os.dup(descriptor)) as connection:
            try:
                return port_of(connection.getpeername()) not in own_ports
            except OSError:
                return True
    # A runner captures output in files without a name, and a log is only appended to. Neither is read by the call.
    is_named_file = stat.S_ISREG(status.st_mode) and status.st_nlink > 0
    return is_named_file and bool(fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_RDWR)


def port_of(address: Any) -> Any:
    return address[1] if isinstance(address, tuple) and len(address) > 1 else None


def has_native_way() -> bool:
    """Whether the process has loaded native code that could open a connection or a file unseen."""
    library_class = getattr(sys.modules.get("ctypes"), "CDLL", None)
    for name, module in list(sys.modules.items()):
        # Asking a lazy module for an attribute would load it.
        members = object.__getattribute__(module, "__dict__") if issubclass(type(module), type(sys)) else {}
        if is_unknown_extension(name, str(members.get("__file__"))):
            return True
        if library_class and name != "ctypes" and any(issubclass(type(it), library_class) for it in members.values()):
            return True
    return False


def is_unknown_extension(name: str, file: str) -> bool:
    is_of_package = file.endswith(NATIVE_SUFFIXES) and os.path.basename(os.path.dirname(file)) != "lib-dynload"
    return name in UNWATCHED_MODULES or (is_of_package and name.partition(".")[0] not in HARMLESS_PACKAGES)


def end_at_first_contact(own_ports: Collection[int]) -> None:
    """An error in its place could be caught, and the call would then go on along a path that it never takes."""

    def is_contact(event: str, arguments: tuple[Any, ...]) -> bool:
        if event == "open":
            return not isinstance(arguments[0], int) and bool(arguments[2] & WRITING)
        if event == "socket.connect":
            return port_of(arguments[1]) not in own_ports
        if event == "import":
            return is_unknown_extension(arguments[0], str(arguments[1]))
        # Importing ctypes opens the interpreter itself, which has no name.
        return event in CONTACTS or (event == "ctypes.dlopen" and arguments[0] is not None)

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if is_contact(event, arguments):
            end()

    def end(*_arguments: Any) -> NoReturn:
        os._exit(1)

    sys.dont_write_bytecode = True
    # These raise no event. multiprocessing starts its interpreters with the first.
    vars(importlib.import_module("_posixsubprocess"))["fork_exec"] = end
    vars(os).update(mkfifo=end, mknod=end)
    sys.addaudithook(audit)
