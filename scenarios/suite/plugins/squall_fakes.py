"""Makes the connections of fakeredis behave as the real ones from which they inherit, so that they get faults.

A fake connection overrides the methods that would use a socket. Here each override gives way to the real method,
unless the run leaves connections alone. That happens after a test has failed, perhaps because it looks into its fake.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Iterator
from typing import Any

from squall_errors import contained
from squall_imports import CLIENTS

# A server has this many unless it is configured otherwise.
DATABASES = range(16)
# These only describe the connection, and the real ones would look for attributes that a fake lacks.
KEPT_METHODS = {"__init__", "__repr__", "__str__", "repr_pieces"}
# The arguments of a client that decide what follows a broken connection. fakeredis does not pass them on.
RETRY_SETTINGS = ("retry", "retry_on_error")
# The numbers of the server's databases that stand for one of a fake.
TAKEN_DATABASES: set[int] = set()


class Routes:
    """How the connections of the current run are led."""

    redirects = True
    has_redirected = False


class Loading:
    """What the fakes have missed while the tests were loaded. A run that leaves them alone has to make up for it."""

    def __init__(self) -> None:
        self.is_over = False
        # The requests that the server has got in place of a fake, each with its connection.
        self.requests: list[tuple[Any, bytes]] = []
        # The settings of each pool that has got a real client's, and what they were before.
        self.settings: list[tuple[dict[str, Any], dict[str, Any]]] = []

    @contained
    def give_back(self) -> None:
        """Gives the fakes the data and the settings that they would have without Squall."""
        for settings, original in self.settings:
            settings.clear()
            settings.update(original)
        # The connection itself may belong to an event loop that has ended.
        stand_ins: dict[int, Any] = {}
        for connection, payload in self.requests:
            if id(connection) not in stand_ins:
                client = sys.modules["fakeredis"].FakeRedis(
                    server=connection._server, db=connection._squall_own_database
                )
                stand_ins[id(connection)] = client.connection_pool.make_connection()
            stand_ins[id(connection)].send_packed_command([payload])
        for stand_in in stand_ins.values():
            stand_in.disconnect()


LOADING = Loading()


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
    for package in (f"{package}{part}" for package in CLIENTS for part in ("", ".asyncio")):
        for fake_class, real_class in fakes_of(f"{package}.connection", "Connection"):
            override_class(fake_class, real_class)
        for fake_class, real_class in fakes_of(f"{package}.client", "Valkey" if "valkey" in package else "Redis"):
            keep_retry_settings(fake_class, real_class)


def fakes_of(module: str, name: str) -> list[tuple[Any, Any]]:
    """Each class of fakeredis that inherits from this class of a client, and the latter."""
    real_class = getattr(sys.modules.get(module), name, None)
    subclasses = set(subclasses_of(real_class)) if isinstance(real_class, type) else set()
    return [(fake_class, real_class) for fake_class in subclasses if is_of_fakeredis(fake_class)]


def keep_retry_settings(fake_class: Any, real_class: Any) -> None:
    """Makes a fake client retry as the real one would with the same arguments."""
    original = fake_class.__init__
    if hasattr(original, "_squall_keeps_settings"):
        return
    parameters = inspect.signature(real_class.__init__).parameters
    defaults = {name: parameters[name].default for name in RETRY_SETTINGS if name in parameters}

    @functools.wraps(original)
    def initialize(client: Any, *arguments: Any, **options: Any) -> None:
        original(client, *arguments, **options)
        given = {**dict(zip(list(parameters)[1:], arguments, strict=False)), **options}
        # A real client takes the settings of a pool that it is given.
        if Routes.redirects and not given.get("connection_pool"):
            configure(client.connection_pool, {name: given.get(name, default) for name, default in defaults.items()})

    vars(initialize)["_squall_keeps_settings"] = True
    fake_class.__init__ = initialize


@contained
def configure(pool: Any, settings: dict[str, Any]) -> None:
    if not LOADING.is_over:
        LOADING.settings.append((pool.connection_kwargs, dict(pool.connection_kwargs)))
    pool.connection_kwargs.update({name: value for name, value in settings.items() if value})
    # A client with a single connection has made that already.
    if settings.get("retry") and hasattr(pool, "set_retry"):
        pool.set_retry(settings["retry"])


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
