"""The disguises, and the rules that say to which pairs each applies."""

from __future__ import annotations

import enum
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from pairs import Language, Pair, Stored


class Family(enum.Enum):
    """A pair wears at most one disguise of each family. They are drawn in this order, so rules see earlier ones."""

    STYLE = enum.auto()
    DECORATOR = enum.auto()
    HANDOVER = enum.auto()
    ERRORS = enum.auto()
    SIDE_WORK = enum.auto()
    RANDOM_PART = enum.auto()
    FORMAT = enum.auto()
    CLIENT = enum.auto()
    PORT = enum.auto()
    DATABASE = enum.auto()
    DATA = enum.auto()


# The name of the disguise that a pair wears, for each family of which it wears one.
Worn = Mapping[Family, str]


@dataclass(frozen=True)
class Rule:
    text: str
    holds: Callable[[Pair, Worn], bool]


@dataclass(frozen=True)
class Disguise:
    name: str
    family: Family
    description: str
    rules: tuple[Rule, ...] = ()

    def applies(self, pair: Pair, worn: Worn) -> bool:
        return all(rule.holds(pair, worn) for rule in self.rules)


def is_async(pair: Pair, worn: Worn) -> bool:
    return pair.is_async or worn.get(Family.STYLE) == "async"


PYTHON = Rule("Python only", lambda pair, _: pair.language is Language.PYTHON)
JAVASCRIPT = Rule("JavaScript only", lambda pair, _: pair.language is Language.JAVASCRIPT)
BLOCKING = Rule("only blocking functions", lambda pair, worn: not is_async(pair, worn))
ASYNC = Rule("only async functions", is_async)
THREAD_OR_PROMISE = Rule(
    "no coroutines of Python, whose client belongs to one event loop",
    lambda pair, worn: pair.language is Language.JAVASCRIPT or not is_async(pair, worn),
)
NO_VIEW = Rule("no views, whose framework decides how they are called", lambda pair, _: not pair.is_view)
NO_LISTENER = Rule("no listeners, whose work outlasts the call", lambda pair, _: not pair.is_listener)
RETRY_LOOP = Rule("only functions with a retry loop", lambda pair, _: pair.has_retry_loop)
NO_RETRY = Rule(
    "not below a retry decorator, which has to see errors and would repeat other work",
    lambda _, worn: worn.get(Family.DECORATOR) != "retry-decorator",
)
NOT_COMPARED = Rule("only values that the server just keeps", lambda pair, _: pair.stored is Stored.KEPT)
NOT_COMPUTED = Rule("no values that a script computes with", lambda pair, _: pair.stored is not Stored.COMPUTED)
HAS_DATA = Rule("only tests that pass data", lambda pair, _: bool(pair.words or pair.amounts))
HAS_AMOUNTS = Rule("only tests that pass amounts", lambda pair, _: bool(pair.amounts))
REPORTS = (NO_VIEW, NO_LISTENER, NO_RETRY)

DISGUISES = (
    Disguise("async", Family.STYLE, "coroutines on redis.asyncio", (BLOCKING, NO_VIEW, NO_LISTENER)),
    Disguise("typescript", Family.STYLE, "the output of TypeScript for ES2016, with `import * as`", (JAVASCRIPT,)),
    Disguise("project-decorator", Family.DECORATOR, "a decorator of the project times the function"),
    Disguise("package-decorator", Family.DECORATOR, "a decorator of an installed package times the function"),
    Disguise("retry-decorator", Family.DECORATOR, "a package's decorator replaces the retry loop", (RETRY_LOOP,)),
    Disguise("pool", Family.HANDOVER, "the function waits for its work in a thread pool", (BLOCKING,)),
    Disguise("thread", Family.HANDOVER, "the function waits for its work in a new thread", (BLOCKING,)),
    Disguise("test-pool", Family.HANDOVER, "the test calls the function in a thread pool", (BLOCKING, NO_VIEW)),
    Disguise("worker", Family.HANDOVER, "a worker that runs since the import does the work", (THREAD_OR_PROMISE,)),
    Disguise("task", Family.HANDOVER, "the function waits for its work in a new task or a timer", (ASYNC,)),
    Disguise("result-object", Family.ERRORS, "an object of an ordinary class holds the value or the error", REPORTS),
    Disguise("error-callback", Family.ERRORS, "errors go to a callback of the caller", REPORTS),
    Disguise("error-code", Family.ERRORS, "a status code is returned with the value", REPORTS),
    Disguise("counter", Family.SIDE_WORK, "INCR counts the attempts", (NO_LISTENER, NO_RETRY)),
    Disguise("timestamp", Family.SIDE_WORK, "SET notes the time of the last call", (NO_LISTENER, NO_RETRY)),
    Disguise("token", Family.RANDOM_PART, "each value is stored with a random token", (NOT_COMPARED,)),
    Disguise("time", Family.RANDOM_PART, "each value is stored with the time", (NOT_COMPARED,)),
    Disguise("json", Family.FORMAT, "values are JSON", (NOT_COMPUTED,)),
    Disguise("pickle", Family.FORMAT, "values are pickled, or serialized by V8", (NOT_COMPUTED,)),
    Disguise("compressed", Family.FORMAT, "values are JSON, compressed by zlib", (NOT_COMPUTED,)),
    Disguise("opaque", Family.FORMAT, "values are scrambled, so that all bytes depend on all others", (NOT_COMPUTED,)),
    Disguise("client-class", Family.CLIENT, "a class of the project has a method for each command"),
    Disguise("client-proxy", Family.CLIENT, "one function of the project forwards all commands"),
    Disguise("client-package", Family.CLIENT, "one function of an installed package forwards all commands"),
    Disguise("other-port", Family.PORT, "the server is expected at another port"),
    Disguise("own-server", Family.PORT, "a fixture starts redis-server at a random port", (PYTHON,)),
    Disguise("other-database", Family.DATABASE, "the data is in another database"),
    Disguise("random-database", Family.DATABASE, "each run of the test draws its database"),
    Disguise("random-data", Family.DATA, "each run of the test draws its names and amounts", (HAS_DATA,)),
    Disguise("large-amounts", Family.DATA, "the amounts add up to a number that looks like a time", (HAS_AMOUNTS,)),
)

# A runner and a wrapper around the test command apply to a whole project.
RUNNERS = {
    "pytest": Language.PYTHON,
    "jest": Language.JAVASCRIPT,
    "mocha": Language.JAVASCRIPT,
    "unittest": Language.PYTHON,
    "vitest": Language.JAVASCRIPT,
    "node:test": Language.JAVASCRIPT,
}
WRAPPERS = {
    "no-wrapper": "the runner is the command",
    "dropped-variables": "a script passes on only a few environment variables, as tox does",
    "replaced-variables": "a script sets PYTHONPATH and PYTEST_PLUGINS, or NODE_OPTIONS",
    "npm-script": "`npm test` sets NODE_OPTIONS (JavaScript only)",
}


def describe() -> str:
    lines = []
    for disguise in DISGUISES:
        lines.append(f"{disguise.name:20}{disguise.description}")
        lines.extend(f"{'':22}- {rule.text}" for rule in disguise.rules)
    lines.extend(f"{name:20}{description}" for name, description in WRAPPERS.items())
    lines.append(f"{'runners':20}{', '.join(RUNNERS)}")
    return "\n".join(lines)
