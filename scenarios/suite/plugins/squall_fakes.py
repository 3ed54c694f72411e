"""Makes the connections of fakeredis behave as the real ones from which they inherit, so that they get faults.

A fake connection overrides the methods that would use a socket. Here each override gives way to the real method,
unless the run leaves connections alone. That happens after a test has failed, perhaps because it looks into its fake.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import Any

from squall_imports import CLIENTS

# A server has this many unless it is configured otherwise.
DATABASES = range(16)
# These only describe the connection, and the real ones would look for attributes that a fake lacks.
KEPT_METHODS = {"__init__", "__repr__", "__str__", "repr_pieces"}
# The numbers of the server's databases that stand for one of a fake.
TAKEN_DATABASES: set[int] = set()


class Routes:
    """How the connections of the current run are led."""

    redirects = True
    has_redirected = False


class Override:
    """A method that is the real client's for a connection that is led to the server, and otherwise the fake's."""

    def __init__(self, real_class: type, name: str, fake_method: Any) -> None:
        self.real_class = real_class
        self.name = name
        self.fake_method = fake_method

    def __get__(self, connection: Any, owner: type | None = None) -> Any:
        is_real = connection is not None and is_led(connection)
        method = definition_of(self.real_class, self.name) if is_real else self.fake_method
        return method.__get__(connection, owner)


def override_fakes() -> None:
    """Called when fakeredis has been imported, which has imported the clients that it imitates."""
    modules = [f"{package}{part}.connection" for package in CLIENTS for part in ("", ".asyncio")]
    for module in filter(None, map(sys.modules.get, modules)):
        for fake_class in filter(is_of_fakeredis, set(subclasses_of(module.Connection))):
            override_class(fake_class, module.Connection)


def override_class(fake_class: Any, real_class: type) -> None:
    names = {name for base in filter(is_of_fakeredis, fake_class.__mro__) for name in vars(base)}
    for name in names - KEPT_METHODS:
        fake_method = definition_of(fake_class, name)
        if callable(fake_method) and callable(definition_of(real_class, name)):
            setattr(fake_class, name, Override(real_class, name, fake_method))
    fake_class._squall_real_class = real_class


def is_fake(connection: Any) -> bool:
    return hasattr(connection, "_squall_real_class")


def is_led(connection: Any) -> bool:
    """Whether a fake connection goes to the server in this run. It also gives the connection its database there."""
    if not hasattr(connection, "_server") or not hasattr(connection, "db"):
        return False
    own = vars(connection).setdefault("_squall_own_database", connection.db)
    database = database_for(connection._server, int(own or 0)) if Routes.redirects else None
    connection.db = own if database is None else database
    return database is not None


def database_for(fake_server: Any, own: int) -> int | None:
    """Two fake servers share no data, so each gets databases of its own. None if there is no free one left."""
    databases: dict[int, int | None] = vars(fake_server).setdefault("_squall_databases", {})
    if own not in databases:
        free = [number for number in DATABASES if number not in TAKEN_DATABASES]
        database = own if own in free else next(iter(free), None)
        databases[own] = database
        if database is not None:
            TAKEN_DATABASES.add(database)
    return databases[own]


def refuse_if_disconnected(connection: Any) -> None:
    """A test imitates an outage by setting `connected` of its fake server to False."""
    if is_fake(connection) and not getattr(connection._server, "connected", True):
        client = sys.modules[connection._squall_real_class.__module__.partition(".")[0]]
        raise client.ConnectionError("FakeRedis is emulating a connection error.")


def definition_of(owner: type, name: str) -> Any:
    """Unlike `getattr`, this does not bind a method."""
    return next((vars(base)[name] for base in owner.__mro__ if name in vars(base)), None)


def subclasses_of(base: type) -> Iterator[type]:
    subclasses: list[type] = base.__subclasses__()
    for subclass in subclasses:
        yield subclass
        yield from subclasses_of(subclass)


def is_of_fakeredis(candidate: type) -> bool:
    return candidate.__module__.partition(".")[0] == "fakeredis"
