"""Follows the programs that a Python process starts: they get the plugins, are vetted, and end with their run."""

from __future__ import annotations

import contextlib
import os
import posix
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping
from typing import Any

from squall_settings import FOLDER, SETTINGS

# The processes of the current run that may lead a process group. The keeper reads it too.
GROUPS = os.path.join(FOLDER, "groups")
SERVER = re.compile(r"\b(redis|valkey)-server\b")
SHELL = "/bin/sh"
# In a folder that does not exist, the vetted program fails by itself.
IN_FOLDER = 'cd "$0" 2> /dev/null || exit 0; exec "$@"'
# The position of `env` among the arguments of Popen that follow the command.
ENVIRONMENT_POSITION = 9
# It has the attribute `runs_own_script` while a thread runs a script of the plugins, which must not be vetted.
THREAD = threading.local()
RealPopen = subprocess.Popen


class Children:
    is_in_run = False
    # The servers of Redis that this process has started. They get no commands, so nobody waits for their work.
    servers: list[subprocess.Popen[Any]] = []
    has_others = False
    started_on_import: list[subprocess.Popen[Any]] = []


def decoded(environment: Mapping[Any, Any] | None) -> dict[str, str]:
    given = os.environ if environment is None else environment
    return {os.fsdecode(name): os.fsdecode(value) for name, value in given.items()}


def with_plugins(environment: Mapping[Any, Any] | None) -> dict[str, str]:
    """Puts back the variables that a wrapper such as tox has dropped."""
    result = {"PATH": os.defpath, **decoded(environment)}
    for name, separator, value in SETTINGS["variables"]:
        own = result.setdefault(name, value)
        if separator and own.split(separator)[0] != value and (name == "PYTHONPATH" or value not in own):
            result[name] = value + separator + own if own else value
    return result


def run_script(name: str, words: list[Any], folder: Any, environment: dict[str, str]) -> int | None:
    """Returns the status of a script of the plugins. A program that ignores SIGCHLD gets none."""
    command = [SHELL, "-c", IN_FOLDER, os.path.abspath(folder or "."), SHELL, os.path.join(FOLDER, name), *words]
    THREAD.runs_own_script = True
    try:
        # gevent disables the real Popen and patches the module `os`, but leaves `posix` alone.
        return posix.waitpid(posix.posix_spawn(SHELL, command, environment), 0)[1]
    except ChildProcessError:
        return None
    finally:
        del THREAD.runs_own_script


def vet(words: list[Any], folder: Any, environment: Mapping[Any, Any] | None) -> None:
    given = decoded(environment)
    # Only Popen has had its variables put back. For the script, any others look like an assignment before the program.
    lost = [f"{name}=" for name in ("PYTHONPATH", "NODE_OPTIONS") if FOLDER not in given.get(name, "")]
    status = run_script("vet.sh", [SETTINGS["vetted_ports"], *lost, *words], folder, given)
    is_refused = os.path.exists(os.path.join(FOLDER, "refusal")) if status is None else status != 0
    if is_refused:
        raise PermissionError(f"squall test cannot keep {words} away from the real Redis")


def audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "subprocess.Popen":
        program, words, folder, environment = arguments
    elif event in ("os.exec", "os.posix_spawn"):
        program, words, environment = arguments
        folder = None
    elif event == "os.system":
        program, words, folder, environment = SHELL, [SHELL, "-c", arguments[0]], None, None
    else:
        # multiprocessing starts its interpreters without any of these events.
        is_spawning = event == "import" and arguments[0].startswith("multiprocessing.popen_")
        Children.has_others |= is_spawning or event == "os.fork" and Children.is_in_run
        return
    if hasattr(THREAD, "runs_own_script"):
        return
    Children.has_others |= Children.is_in_run and not SERVER.search(str(words))
    # A port that was free at the start may be taken by now. That is no danger if the test has started a server itself.
    if SETTINGS["occupied_port"] or not Children.servers:
        vet([program, *words[1:]], folder, environment)


def note_process(process: int) -> None:
    if Children.is_in_run:
        file = os.open(GROUPS, os.O_WRONLY | os.O_APPEND)
        os.write(file, b"%d\n" % process)
        os.close(file)


def begin_run() -> None:
    Children.is_in_run = True
    Children.has_others |= any(process.returncode is None for process in Children.started_on_import)
    note_process(os.getpid())
    os.setpgid(0, 0)


def fork_for_plugin() -> int:
    """The test waits for no work of such a fork, so its sleeps can still be skipped."""
    has_others = Children.has_others
    process = posix.fork()
    Children.has_others = has_others
    return process


def end_run(child: int) -> None:
    """Called in the runner, with the process that it has forked for the run."""
    os.kill(child, signal.SIGKILL)
    with open(GROUPS, "r+") as file:
        for leader in file:
            # Most lead no group. On macOS, a group of zombies refuses signals.
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(int(leader), signal.SIGKILL)
        file.truncate(0)


def stop_own_server(address: str) -> None:
    """Stands for SHUTDOWN, which is not sent: a real server may have had that port before the test's own."""
    named = [server for server in Children.servers if address in str(server.args)]
    for server in named or Children.servers:
        server.terminate()


def with_plain_title(command: Any, folder: Any) -> Any:
    """Does for a server that is named by its path what `shim.sh` does for one on PATH: a daemon keeps its variables."""
    if not isinstance(command, (list, tuple)) or len(command) < 2:
        return command
    words = [os.fsdecode(word) for word in command]
    if not SERVER.fullmatch(os.path.basename(words[0])):
        return command
    may_be_daemon = run_script("is_daemon.sh", words[1:], folder, decoded(None)) in (0, None)
    return [*words, "--set-proc-title", "no"] if may_be_daemon else command


def install() -> None:
    original: Any = RealPopen.__init__

    def start(process: Any, args: Any, *arguments: Any, **options: Any) -> None:
        if len(arguments) <= ENVIRONMENT_POSITION:
            options["env"] = with_plugins(options.get("env"))
        original(process, with_plain_title(args, options.get("cwd")), *arguments, **options)
        note_process(process.pid)
        if SERVER.search(str(args)):
            Children.servers.append(process)
        elif not Children.is_in_run:
            running = [other for other in Children.started_on_import if other.returncode is None]
            Children.started_on_import = [*running, process]

    RealPopen.__init__ = start  # type: ignore[method-assign, assignment]
    os.register_at_fork(after_in_child=lambda: note_process(os.getpid()))
    sys.addaudithook(audit)
