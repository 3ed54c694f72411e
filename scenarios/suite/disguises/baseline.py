"""Runs the tests of a disguised project without Squall, to tell a broken disguise from a fault of `squall test`."""

import contextlib
import dataclasses
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from plans import Plan
from projects import BrokenProject, write_project

SECONDS_MAX = 600


@contextlib.contextmanager
def redis_server() -> Iterator[int]:
    """Gives the port of a new server."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            if not any("Ready to accept" in line for line in server.stdout or ()):
                raise BrokenProject("redis-server has not started")
            yield port
        finally:
            server.kill()


def check_own_tests(plan: Plan, is_twin: bool, folder: Path) -> None:
    """The tests erase their database, so each case is written anew with the port of a server that is only its own."""
    with contextlib.ExitStack() as servers:
        cases = tuple(dataclasses.replace(case, port=servers.enter_context(redis_server())) for case in plan.cases)
        command = write_project(dataclasses.replace(plan, cases=cases), is_twin, folder)
        limited = ["timeout", str(SECONDS_MAX), "sh", "-c", command]
        run = subprocess.run(limited, cwd=folder, capture_output=True, text=True)
    if run.returncode != 0:
        raise BrokenProject(f"the project of seed {plan.seed} fails its own tests:\n{run.stdout}{run.stderr}")
