"""Disguises a pair of the JavaScript examples, by changing the text of its module and its test.

The examples are formatted regularly, so a block ends at the first brace with the indentation of its first line. A
pattern that no longer matches is an error. A case becomes a folder with its own settings, layers and test.
"""

import re
import textwrap
from collections.abc import Callable
from pathlib import Path

from catalogue import Family
from plans import Case

LAYERS = Path(__file__).parent / "layers" / "node"
# The layers are there twice: in the folder of each case, and under this name among the installed packages.
INSTALLED = "toolbox"

# For each way to hand work over: what the module needs, and the function that runs the work.
HANDOVERS = {
    "task": ("const { inTimer } = require('./scheduling.cjs');", "inTimer"),
    "worker": ("const { Worker } = require('./scheduling.cjs');\nconst worker = new Worker();", "worker.run"),
}
# For each way to report an error: what becomes of a value, what becomes of an error, and how the test gets the value.
REPORTS = {
    "result-object": ("new Outcome(true, result)", "new Outcome(false)", "outcome.value"),
    "error-code": ("[0, result]", "[5]", "outcome[1]"),
}
RUNNER_IMPORTS = {
    "jest": "",
    "mocha": "const assert = require('assert');\n",
    "vitest": "const { afterAll, afterEach, beforeEach, describe, expect, test } = require('vitest');\n",
    "node:test": "const assert = require('assert');\n"
    "const { after, afterEach, beforeEach, describe, it } = require('node:test');\n",
}


def replace(pattern: str, replacement: str | Callable[[re.Match[str]], str], text: str) -> str:
    changed, count = re.subn(pattern, replacement, text, flags=re.MULTILINE)
    if count == 0:
        raise ValueError(f"the example has changed, and no longer matches {pattern}")
    return changed


def function_pattern(name: str) -> str:
    head = rf"^(?P<indent> *)(?P<keywords>(?:async )?(?:function )?){name}\((?P<parameters>.*)\) \{{\n"
    return head + r"(?P<body>(?:.*\n)*?)(?P=indent)\}"


def block(body: str) -> str:
    return "{\n" + textwrap.indent(body, "  ") + "\n}"


def as_es_module(source: str) -> str:
    source = re.sub(r"const (\{.*\}|\w+) = require\(('.*')\);", r"import \1 from \2;", source)
    return re.sub(r"module\.exports = (\{.*\});", r"export \1;", source)


class JavaScriptCase:
    """The files of one case, either with its bug or with its twin."""

    def __init__(self, case: Case, runner: str, is_twin: bool) -> None:
        self.case = case
        self.pair = case.pair
        self.worn = case.worn
        self.runner = runner
        self.is_twin = is_twin
        self.module = case.pair.source()
        self.tests = case.pair.test_source()
        self.is_ioredis = "ioredis" in self.module

    def files(self) -> dict[str, str]:
        self.isolate()
        self.vary_data()
        # The order goes from the inside of the function to its outside.
        self.add_side_work()
        self.hand_over()
        self.report_errors()
        self.decorate()
        self.adapt_to_runner()
        folder = self.pair.name
        stem = self.pair.module.removesuffix(".js")
        files = {f"{folder}/settings.cjs": self.settings()}
        # Projects that use vitest consist of ES modules.
        is_es_module = self.runner == "vitest"
        files[f"{folder}/{folder}.test.js"] = as_es_module(self.tests) if is_es_module else self.tests
        if self.worn.get(Family.STYLE) == "typescript":
            typescript = as_es_module(self.module)
            namespace = r"import * as settings from \2;\nconst \1 = settings;"
            files[f"{folder}/{stem}.ts"] = replace(r"import (.*) from ('\./settings\.cjs');", namespace, typescript)
        else:
            files[f"{folder}/{stem}.js"] = as_es_module(self.module) if is_es_module else self.module
        for layer in LAYERS.glob("*.cjs"):
            files[f"{folder}/{layer.name}"] = layer.read_text()
            files[f"node_modules/{INSTALLED}/{layer.name}"] = layer.read_text()
        return files

    def isolate(self) -> None:
        """Leaves only the pair's test and its bug, so that no other pair can decide the verdict."""
        test = r"^( *)test\('(.*)', async.*\n(?:.*\n)*?\1\}\);\n"
        self.tests = replace(test, lambda match: match[0] if match[2] == self.pair.test else "", self.tests)
        self.tests = re.sub(r"describe\(.*\n\}\);\n", "", self.tests).rstrip() + "\n"
        switch = function_pattern(self.pair.switch or self.pair.name)
        self.module = replace(switch, lambda match: replace(r"\bFIXED\b", "IS_TWIN", match[0]), self.module)
        constants = f"const FIXED = true;\nconst IS_TWIN = {str(self.is_twin).lower()};"
        self.module = replace(r"^const FIXED = .*", constants, self.module)
        self.module = replace(r"process\.env\.REDIS_URL", "url", self.module)
        if self.is_ioredis:
            self.module = replace(r"this\.redis = (.*);", r"this.redis = wrap(\1);", self.module)
        else:
            self.module = replace(r"\.connect\(\);", ".connect().then(wrap);", self.module)
        self.require("const { url, wrap } = require('./settings.cjs');")

    def require(self, code: str) -> None:
        self.module = replace(r"^const FIXED", f"{code}\nconst FIXED", self.module)

    def rewrite_body(self, change: Callable[[str], str], added_parameter: str | None = None) -> None:
        def rewritten(match: re.Match[str]) -> str:
            body = change(textwrap.dedent(match["body"]).rstrip())
            parameters = ", ".join(filter(None, [match["parameters"], added_parameter]))
            # A function that takes a callback returns no promise.
            keywords = match["keywords"].replace("async ", "") if added_parameter else match["keywords"]
            return textwrap.indent(f"{keywords}{self.pair.name}({parameters}) {block(body)}", match["indent"])

        self.module = replace(function_pattern(self.pair.name), rewritten, self.module)

    def rewrite_calls(self, replacement: str) -> None:
        """Changes the calls of the function in the test. Group 1 is the callee, and group 2 has the arguments."""
        self.tests = replace(rf"(\w+\.{self.pair.name})\(([^()]*)\)", replacement, self.tests)

    def vary_data(self) -> None:
        disguise = self.worn.get(Family.DATA)
        if disguise is None:
            return
        words = self.pair.words if disguise == "random-data" else ()
        amounts = list(map(str, self.pair.amounts))

        def vary(literal: re.Match[str]) -> str:
            text = literal[0].strip("'")
            if text in amounts:
                return f"{text} * factor" if text == literal[0] else f"String({text} * factor)"
            template = re.sub(r"\w+", lambda word: f"${{{word[0]}}}" if word[0] in words else word[0], text)
            return f"`{template}`" if template != text else literal[0]

        draws = [f"  const {word} = Math.random().toString(36).slice(2, 9);\n" for word in words]
        if amounts:
            factor = "2 + Math.floor(Math.random() * 1000)" if disguise == "random-data" else self.case.large_factor
            draws.append(f"  const factor = {factor};\n")
        head, opening, body = self.tests.partition(f"'{self.pair.test}', async () => {{\n")
        self.tests = head + opening + "".join(draws) + replace(r"'[^']*'|\b\d+\b", vary, body)

    def add_side_work(self) -> None:
        disguise = self.worn.get(Family.SIDE_WORK)
        client = "this.redis" if self.is_ioredis else "client"
        if disguise == "counter":
            self.rewrite_body(lambda body: f"await {client}.incr('attempts:{self.pair.name}');\n{body}")
        elif disguise == "timestamp":
            self.rewrite_body(lambda body: f"await {client}.set('last-call:{self.pair.name}', Date.now());\n{body}")

    def hand_over(self) -> None:
        if Family.HANDOVER in self.worn:
            requirement, run = HANDOVERS[self.worn[Family.HANDOVER]]
            self.require(requirement)
            self.rewrite_body(lambda body: f"return {run}(async () => {block(body)});")

    def report_errors(self) -> None:
        disguise = self.worn.get(Family.ERRORS)
        if disguise == "error-callback":
            settle = ".then((value) => done(null, value), done);"
            self.rewrite_body(lambda body: f"(async () => {block(body)})(){settle}", added_parameter="done")
            callback = "(error, value) => (error ? reject(error) : resolve(value))"
            self.rewrite_calls(rf"new Promise((resolve, reject) => \1(\2, {callback}))")
        elif disguise:
            success, failure, unwrapped = REPORTS[disguise]
            if disguise == "result-object":
                self.require("const { Outcome } = require('./outcomes.cjs');")

            def reporting(body: str) -> str:
                attempt = block(f"const result = await (async () => {block(body)})();\nreturn {success};")
                return f"try {attempt} catch {block(f'return {failure};')}"

            self.rewrite_body(reporting)
            self.rewrite_calls(rf"\1(\2).then((outcome) => {unwrapped})")

    def decorate(self) -> None:
        disguise = self.worn.get(Family.DECORATOR)
        if disguise is None:
            return
        name = self.pair.name
        self.require(
            f"const {{ timed }} = require('{INSTALLED if disguise == 'package-decorator' else '.'}/decorators.cjs');"
        )
        if name != self.pair.function:
            method = self.pair.function.replace(".", ".prototype.")
            self.module = replace(r"^module\.exports", f"{method} = timed({method});\n\nmodule.exports", self.module)
            return

        def decorated(match: re.Match[str]) -> str:
            keywords = match["keywords"].replace("function ", "")
            call = f"timed({keywords}function {name}({match['parameters']}) {{\n{match['body']}{match['indent']}}})"
            return f"const {name} = {call};" if "function" in match["keywords"] else f"{match['indent']}{name}: {call}"

        self.module = replace(function_pattern(name), decorated, self.module)

    def adapt_to_runner(self) -> None:
        if self.runner in ("mocha", "node:test"):
            self.tests = replace(
                r"expect\((.*)\)\.to(?:Be|Equal)\((.*)\);", r"assert.deepStrictEqual(\1, \2);", self.tests
            )
            self.tests = replace(r"\btest\(", "it(", self.tests).replace("afterAll(", "after(")
        if self.runner == "mocha":
            # Mocha would run a hook outside of any `describe` for the tests of all files.
            self.tests = f"describe('{self.pair.name}', () => {block(self.tests.rstrip())});\n"
        self.tests = RUNNER_IMPORTS[self.runner] + self.tests

    def settings(self) -> str:
        lines = []
        client = "client"
        if Family.FORMAT in self.worn or Family.RANDOM_PART in self.worn:
            lines.append(f"const {{ serializing }} = require('{INSTALLED}/serializers.cjs');")
            encoding = (self.worn.get(Family.FORMAT, "text"), self.worn.get(Family.RANDOM_PART, ""))
            client = f"serializing({client}, {encoding[0]!r}, {encoding[1]!r})"
        wrapper = self.worn.get(Family.CLIENT)
        if wrapper == "client-class":
            lines.append(self.client_class())
            client = f"new Store({client})"
        elif wrapper:
            lines.append(
                f"const {{ proxy }} = require('{INSTALLED if wrapper == 'client-package' else '.'}/proxies.cjs');"
            )
            client = f"proxy({client})"
        is_random = self.worn.get(Family.DATABASE) == "random-database"
        lines.append(f"const database = {'Math.floor(Math.random() * 16)' if is_random else self.case.database};")
        lines.append(f"const url = `redis://127.0.0.1:{self.case.port}/${{database}}`;")
        lines.append(f"const wrap = (client) => {client};")
        lines.append("module.exports = { url, wrap };\n")
        return "\n".join(lines)

    def client_class(self) -> str:
        commands = set(re.findall(r"\b(?:redis|client|subscriber)\.(\w+)\(", self.module + self.tests))
        methods = [f"constructor(client) {block('this.client = client;')}"]
        for command in sorted(commands):
            methods.append(f"{command}(...parameters) {block(f'return this.client.{command}(...parameters);')}")
        return "class Store " + block("\n".join(methods))
