"""Disguises a pair of the Python examples, by changing the syntax trees of its module and its test.

A case becomes a package with its own settings and layers, and a test file beside it.
"""

import ast
import re
import textwrap
from collections.abc import Callable
from pathlib import Path

from catalogue import Family, is_async
from plans import Case

Function = ast.FunctionDef | ast.AsyncFunctionDef

LAYERS = Path(__file__).parent / "layers" / "python"
SITE_PACKAGES = "venv/site-packages"
# The layers are there twice: in the package of each case, and under this name among the installed packages.
INSTALLED = "toolbox"

PACKAGE_HEADER = f"""\
import os
import site

site.addsitedir(os.path.join(os.path.dirname(os.path.dirname(__file__)), "{SITE_PACKAGES}"))
"""
OWN_SERVER = """\
with socket.create_server(("127.0.0.1", 0)) as probe:
    settings.PORT = probe.getsockname()[1]
options = ["--bind", "127.0.0.1", "--port", str(settings.PORT), "--save", ""]
server = cleanup.enter_context(subprocess.Popen(["redis-server", *options], stdout=subprocess.PIPE))
cleanup.callback(server.kill)
next(line for line in server.stdout if b"Ready to accept" in line)
"""
SETTINGS = """\
{header}

PORT = {case.port}
DATABASE = {case.database}

def url():
    return f"redis://127.0.0.1:{{PORT}}/{{DATABASE}}"

def connect():
    return {client}

db = connect()
"""
PYTEST_FIXTURE = """\
import pytest

@pytest.fixture(autouse=True)
def database():
    with contextlib.ExitStack() as cleanup:
        prepare(cleanup)
        yield
"""
UNITTEST_FIXTURE = """\
def setUp(self):
    cleanup = contextlib.ExitStack()
    self.addCleanup(cleanup.close)
    prepare(cleanup)
"""
# For each way to hand work over: what the module needs, and the statement that runs `work`.
HANDOVERS = {
    "pool": (
        "from concurrent.futures import ThreadPoolExecutor\npool = ThreadPoolExecutor(2)",
        "return pool.submit(work).result()",
    ),
    "thread": ("from .threads import in_thread", "return in_thread(work)"),
    "worker": ("from .threads import Worker\nworker = Worker()", "return worker.run(work)"),
    "task": ("import asyncio", "return await asyncio.create_task(work())"),
}
# For each way to report an error: what a `return` gives, what an error leads to, and how the test gets the value.
REPORTS = {
    "result-object": ("Outcome(True, {})", "return Outcome(False, None)", "({}).value"),
    "error-code": ("(0, {})", "return (5, None)", "({})[1]"),
    "error-callback": ("{}", "on_error(error)", "{}"),
}


def statements(code: str) -> list[ast.stmt]:
    return ast.parse(code).body


def expression(code: str) -> ast.expr:
    return ast.parse(code, mode="eval").body


def indented(body: list[ast.stmt]) -> str:
    return textwrap.indent("\n".join(map(ast.unparse, body)), "    ")


def rewrite(tree: ast.AST, change: Callable[[ast.AST], ast.AST | None]) -> None:
    """Replaces each node for which `change` gives another, from the leaves up."""

    class Rewriter(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> ast.AST:
            self.generic_visit(node)
            return change(node) or node

    Rewriter().generic_visit(tree)


def find_function(tree: ast.AST, name: str) -> Function:
    (function,) = (node for node in ast.walk(tree) if isinstance(node, Function) and node.name == name)
    return function


def keep_functions(scope: ast.Module | ast.ClassDef, is_kept: Callable[[str], bool]) -> None:
    scope.body = [node for node in scope.body if not isinstance(node, Function) or is_kept(node.name)]
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            keep_functions(node, is_kept)


def is_method_call(node: ast.AST, *receivers: str) -> bool:
    if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
        return False
    return ast.unparse(node.func.value) in receivers


class PythonCase:
    """The files of one case, either with its bug or with its twin."""

    def __init__(self, case: Case, runner: str, is_twin: bool) -> None:
        self.case = case
        self.pair = case.pair
        self.worn = case.worn
        self.runner = runner
        self.is_twin = is_twin
        self.is_async = is_async(case.pair, case.worn)
        self.module_name = case.pair.module.removesuffix(".py")
        self.module = ast.parse(case.pair.source())
        self.tests = ast.parse(case.pair.test_source())

    @property
    def function(self) -> Function:
        return find_function(self.module, self.pair.name)

    @property
    def test(self) -> Function:
        return find_function(self.tests, self.pair.test)

    def files(self) -> dict[str, str]:
        self.isolate()
        self.vary_data()
        # The order goes from the inside of the function to its outside.
        self.decorate()
        self.add_side_work()
        if self.worn.get(Family.STYLE) == "async":
            self.make_async()
        self.hand_over()
        self.report_errors()
        if self.worn.get(Family.HANDOVER) == "test-pool":
            self.call_in_pool()
        self.add_fixture()
        package = self.pair.name
        files = {
            f"{package}/__init__.py": PACKAGE_HEADER,
            f"{package}/settings.py": self.settings(),
            f"{package}/{self.pair.module}": ast.unparse(self.module) + "\n",
            f"test_{package}.py": ast.unparse(self.tests) + "\n",
        }
        for layer in LAYERS.glob("*.py"):
            files[f"{package}/{layer.name}"] = layer.read_text()
            files[f"{SITE_PACKAGES}/{INSTALLED}/{layer.name}"] = layer.read_text()
        return files

    def isolate(self) -> None:
        """Leaves only the pair's test and what it calls, so that no other pair can decide the verdict."""
        keep_functions(self.tests, lambda name: name == self.pair.test or not name.startswith("test_"))
        used = set(re.findall(r"\w+", ast.unparse(self.test))) | {self.pair.name, "__init__"}
        keep_functions(self.module, used.__contains__)

        def is_needed(node: ast.stmt) -> bool:
            if not isinstance(node, ast.Import):
                return True
            name = node.names[0].name.partition(".")[0]
            return name != self.module_name and name in used | {"unittest"}

        def relocate(node: ast.AST) -> ast.AST | None:
            if isinstance(node, ast.ImportFrom) and node.module == "settings":
                return statements(f"from {self.pair.name}.settings import db")[0]
            if isinstance(node, ast.ImportFrom) and node.module == self.module_name:
                node.module = f"{self.pair.name}.{self.module_name}"
            if is_method_call(node, "redis.asyncio.Redis"):
                return expression("connect()")
            return None

        self.tests.body = list(filter(is_needed, self.tests.body))
        rewrite(self.tests, relocate)
        rewrite(self.module, relocate)
        self.tests.body[:0] = statements(f"from {self.pair.name} import settings, {self.module_name}")
        self.require(f"import redis\nfrom .settings import connect\nFIXED = {self.is_twin}")

    def require(self, code: str) -> None:
        """Adds statements to the module, below its docstring."""
        self.module.body[1:1] = statements(code)

    def rewrite_calls(self, change: Callable[[ast.Call], ast.expr]) -> None:
        """Changes the calls of the function in the test."""

        def change_call(node: ast.AST) -> ast.AST | None:
            return change(node) if isinstance(node, ast.Call) and self.is_call(node) else None

        rewrite(self.test, change_call)

    def is_call(self, node: ast.AST) -> bool:
        called = ast.unparse(node.func) if isinstance(node, ast.Call) else ""
        return called.endswith(f".{self.pair.name}")

    def vary_data(self) -> None:
        disguise = self.worn.get(Family.DATA)
        if disguise is None:
            return
        words = self.pair.words if disguise == "random-data" else ()

        def vary(node: ast.AST) -> ast.AST | None:
            if not isinstance(node, ast.Constant):
                return None
            if node.value in self.pair.amounts:
                return expression(f"{node.value!r} * factor")
            if not isinstance(node.value, str):
                return None
            if node.value in map(str, self.pair.amounts):
                return expression(f"str({node.value} * factor)")
            template = re.sub(r"\w+", lambda word: f"{{{word[0]}}}" if word[0] in words else word[0], node.value)
            return expression(f"f{template!r}") if template != node.value else None

        rewrite(self.test, vary)
        draws = [f"{word} = ''.join(random.choices(string.ascii_lowercase, k=7))" for word in words]
        if self.pair.amounts:
            draws.append(
                f"factor = {'random.randrange(2, 1000)' if disguise == 'random-data' else self.case.large_factor}"
            )
        self.test.body[:0] = statements("\n".join(draws))
        self.tests.body[:0] = statements("import random, string")

    def decorate(self) -> None:
        disguise = self.worn.get(Family.DECORATOR)
        if disguise == "retry-decorator":
            self.replace_retry_loop()
        elif disguise:
            self.require(f"from {INSTALLED if disguise == 'package-decorator' else ''}.decorators import timed")
            self.function.decorator_list.append(expression("timed"))

    def replace_retry_loop(self) -> None:
        """What the function has computed before its loop must be equal in all attempts, so the caller passes it."""
        function = self.function
        docstring, *assignments, loop = function.body
        assert isinstance(loop, ast.For) and isinstance(loop.iter, ast.Tuple)
        (attempt,) = loop.body
        assert isinstance(attempt, ast.Try) and attempt.handlers[0].type
        keywords = []
        for assignment in assignments:
            assert isinstance(assignment, ast.Assign)
            name = ast.unparse(assignment.targets[0])
            function.args.args.append(ast.arg(name))
            keywords.append(ast.keyword(name, assignment.value))
        function.body = [docstring, *attempt.body]
        error = ast.unparse(attempt.handlers[0].type)
        function.decorator_list.append(expression(f"retrying({error}, attempts={len(loop.iter.elts)})"))
        self.require(f"from {INSTALLED}.decorators import retrying")
        self.tests.body[:0] = [node for node in self.module.body if isinstance(node, ast.Import)]
        self.rewrite_calls(lambda call: ast.Call(call.func, call.args, call.keywords + keywords))

    def add_side_work(self) -> None:
        disguise = self.worn.get(Family.SIDE_WORK)
        client = "await self.db" if self.pair.is_async else "db"
        if disguise == "counter":
            self.function.body[1:1] = statements(f"{client}.incr('attempts:{self.pair.name}')")
        elif disguise == "timestamp":
            self.require("import time")
            note = f"{client}.set('last-call:{self.pair.name}', time.time())"
            self.function.body[1:1] = statements(note)

    def make_async(self) -> None:
        def change(node: ast.AST) -> ast.AST | None:
            if isinstance(node, ast.Call) and is_method_call(node, "db", self.module_name):
                return ast.Await(node)
            if isinstance(node, ast.FunctionDef):
                return ast.AsyncFunctionDef(**vars(node))
            return None

        rewrite(self.module, change)
        rewrite(self.test, change)
        body = indented(self.test.body + statements("await db.aclose()"))
        self.test.body = statements(f"async def scenario():\n{body}\nasyncio.run(scenario())")
        self.tests.body[:0] = statements("import asyncio")

    def hand_over(self) -> None:
        disguise = self.worn.get(Family.HANDOVER)
        if disguise in HANDOVERS:
            requirement, run = HANDOVERS[disguise]
            self.require(requirement)
            keyword = "async def" if self.is_async else "def"
            self.function.body[1:] = statements(f"{keyword} work():\n{indented(self.function.body[1:])}\n{run}")

    def report_errors(self) -> None:
        disguise = self.worn.get(Family.ERRORS)
        if disguise is None:
            return
        success, failure, unwrapped = REPORTS[disguise]
        function = self.function
        if not isinstance(function.body[-1], ast.Return):
            function.body += statements("return")
        inner = {id(node) for it in function.body if isinstance(it, Function) for node in ast.walk(it)}
        for node in ast.walk(function):
            if isinstance(node, ast.Return) and id(node) not in inner:
                value = ast.unparse(node.value) if node.value else "None"
                node.value = expression(success.format(value))
        handler = f"except redis.RedisError as error:\n    {failure}"
        function.body[1:] = statements(f"try:\n{indented(function.body[1:])}\n{handler}")
        if disguise == "result-object":
            self.require("from .outcomes import Outcome")
        if disguise == "error-callback":
            function.args.args.append(ast.arg("on_error"))
            keyword = ast.keyword("on_error", expression("lambda error: errors.append(error)"))
            self.rewrite_calls(lambda call: ast.Call(call.func, call.args, [*call.keywords, keyword]))
            self.test.body = [*statements("errors = []"), *self.test.body, *statements("assert not errors")]

        def unwrap(node: ast.AST) -> ast.AST | None:
            is_awaited = isinstance(node, ast.Await) and self.is_call(node.value)
            has_value = is_awaited if self.is_async else self.is_call(node)
            return expression(unwrapped.format(ast.unparse(node))) if has_value else None

        rewrite(self.test, unwrap)

    def call_in_pool(self) -> None:
        def submit(call: ast.Call) -> ast.expr:
            submission = ast.Call(expression("pool.submit"), [call.func, *call.args], call.keywords)
            return expression(f"{ast.unparse(submission)}.result()")

        self.rewrite_calls(submit)
        self.test.body = statements(f"with ThreadPoolExecutor(2) as pool:\n{indented(self.test.body)}")
        self.tests.body[:0] = statements("from concurrent.futures import ThreadPoolExecutor")

    def add_fixture(self) -> None:
        """Gives the test an empty database, in the way of its runner."""
        steps = []
        if self.worn.get(Family.PORT) == "own-server":
            steps.append(OWN_SERVER)
        if self.worn.get(Family.DATABASE) == "random-database":
            steps.append("settings.DATABASE = random.randrange(16)")
        if steps:
            steps.append(f"global db\ndb = settings.connect()\n{self.module_name}.db = db")
        steps.append("redis.Redis.from_url(settings.url()).flushdb()")
        self.tests.body[:0] = statements("import contextlib, random, socket, subprocess, redis")
        self.tests.body += statements("def prepare(cleanup):\n" + textwrap.indent("\n".join(steps), "    "))
        if self.runner == "pytest":
            self.tests.body += statements(PYTEST_FIXTURE)
            return
        if self.test in self.tests.body:
            test = self.test
            test.args.args.append(ast.arg("self"))
            self.tests.body.remove(test)
            self.tests.body += statements(f"import unittest\nclass Test(unittest.TestCase):\n{indented([test])}")
        (test_class,) = (node for node in self.tests.body if isinstance(node, ast.ClassDef))
        test_class.body[:0] = statements(UNITTEST_FIXTURE)

    def settings(self) -> str:
        prefix = "Async" if self.is_async else ""
        library = "redis.asyncio" if self.is_async else "redis"
        is_encoded = Family.FORMAT in self.worn or Family.RANDOM_PART in self.worn
        header = [f"import {library}"]
        client = f"{library}.Redis.from_url(url(), decode_responses={not is_encoded})"
        if is_encoded:
            header.append(f"from {INSTALLED}.serializers import {prefix}SerializingClient")
            encoding = (self.worn.get(Family.FORMAT, "text"), self.worn.get(Family.RANDOM_PART))
            client = f"{prefix}SerializingClient({client}, {encoding[0]!r}, {encoding[1]!r})"
        wrapper = self.worn.get(Family.CLIENT)
        if wrapper == "client-class":
            header.append(self.client_class())
            client = f"Store({client})"
        elif wrapper:
            header.append(f"from {INSTALLED if wrapper == 'client-package' else ''}.proxies import {prefix}Proxy")
            client = f"{prefix}Proxy({client})"
        return SETTINGS.format(header="\n".join(header), case=self.case, client=client)

    def client_class(self) -> str:
        commands = set(re.findall(r"\bdb\.(\w+)", ast.unparse(self.module) + ast.unparse(self.tests)))
        keyword = "async def" if self.is_async else "def"
        client = "await self.client" if self.is_async else "self.client"
        lines = ["class Store:", "    def __init__(self, client):", "        self.client = client"]
        for command in sorted(commands):
            lines.append(f"    {keyword} {command}(self, *arguments, **options):")
            lines.append(f"        return {client}.{command}(*arguments, **options)")
        return "\n".join(lines)
