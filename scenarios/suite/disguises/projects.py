"""Writes the project of a plan into a folder, with the command that runs its tests."""

import dataclasses
import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from javascript_cases import JavaScriptCase
from pairs import Language
from plans import Case, Plan
from python_cases import PythonCase

PYTHON = shlex.quote(sys.executable)
COMMANDS = {
    "pytest": f"{PYTHON} -m pytest",
    "unittest": f"{PYTHON} -m unittest",
    "jest": "node_modules/.bin/jest",
    "mocha": "node_modules/.bin/mocha '*/*.test.js'",
    "vitest": "node_modules/.bin/vitest run",
    "node:test": "node --test",
}
REPLACED_VARIABLES = {
    Language.PYTHON: "PYTHONPATH=. PYTEST_PLUGINS=",
    Language.JAVASCRIPT: "NODE_OPTIONS=--no-deprecation",
}
# Whatever plugins are installed would only cost time.
PYTEST_SETTINGS = "[pytest]\naddopts = --disable-plugin-autoload\n"


class BrokenProject(Exception):
    """The fault lies with the disguises or with this computer, and says nothing about `squall test`."""


def write_project(plan: Plan, is_twin: bool, folder: Path, is_direct: bool = False) -> str:
    """Returns the test command, for a shell."""
    files: dict[str, str] = {}
    for case in plan.cases:
        files |= checked_files(plan, case, is_twin)
    command = COMMANDS[plan.runner]
    if is_direct and plan.wrapper != "no-wrapper":
        # The direct mode can put back what a shell script has dropped only if the script finds Python through PATH.
        command = command.replace(PYTHON, "python3")
    replacing = f"{REPLACED_VARIABLES[plan.language]} {command}"
    if plan.language is Language.JAVASCRIPT:
        kind = "module" if plan.runner == "vitest" else "commonjs"
        files["package.json"] = json.dumps({"private": True, "type": kind, "scripts": {"test": replacing}})
    if plan.runner == "pytest":
        files["pytest.ini"] = PYTEST_SETTINGS
    if plan.wrapper == "npm-script":
        command = "npm test --no-update-notifier"
    elif plan.wrapper != "no-wrapper":
        dropping = f'env -i PATH="$PATH" HOME="$HOME" {command}'
        files["check.sh"] = f"{dropping if plan.wrapper == 'dropped-variables' else replacing}\n"
        command = "sh check.sh"

    shutil.rmtree(folder, ignore_errors=True)
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    if plan.language is Language.JAVASCRIPT:
        for package in ["ioredis", "redis", *([] if plan.runner == "node:test" else [plan.runner])]:
            link_package(package, folder)
        compile_typescript(plan, folder)
    return command


def checked_files(plan: Plan, case: Case, is_twin: bool) -> dict[str, str]:
    """A disguise that changes nothing would be counted as tested, so each has to make a difference."""
    builder = PythonCase if plan.language is Language.PYTHON else JavaScriptCase
    files = builder(case, plan.runner, is_twin).files()
    for family, name in case.worn.items():
        without = dataclasses.replace(case, worn={key: it for key, it in case.worn.items() if key is not family})
        # These two are in the case's address.
        is_address = name in ("other-port", "other-database")
        if not is_address and builder(without, plan.runner, is_twin).files() == files:
            raise BrokenProject(f"the disguise {name} does not change {case.pair.name}")
    return files


def installed_package(name: str) -> Path:
    for folder in filter(None, os.environ.get("NODE_PATH", "").split(os.pathsep)):
        if (Path(folder) / name).is_dir():
            return (Path(folder) / name).resolve()
    raise BrokenProject(f"no folder of NODE_PATH has the package {name}")


def link_package(name: str, folder: Path) -> None:
    """NODE_PATH would not do: ES modules ignore it, and a wrapper may drop it."""
    package = installed_package(name)
    (folder / "node_modules" / name).symlink_to(package)
    program = package.parent / ".bin" / name
    if program.exists():
        (folder / "node_modules" / ".bin").mkdir(exist_ok=True)
        (folder / "node_modules" / ".bin" / name).symlink_to(program.resolve())


def compile_typescript(plan: Plan, folder: Path) -> None:
    """ES2016 has no `async`, so the output has generators. The sources go, or a runner might prefer them."""
    sources = [path.relative_to(folder) for path in folder.glob("*/*.ts")]
    if not sources:
        return
    module = "es2022" if plan.runner == "vitest" else "commonjs"
    options = ["--noCheck", "--noResolve", "--target", "es2016", "--module", module, "--esModuleInterop"]
    compiler = installed_package("typescript") / "bin" / "tsc"
    run = subprocess.run(["node", compiler, *options, *sources], cwd=folder, capture_output=True, text=True)
    if run.returncode != 0:
        raise BrokenProject(f"TypeScript has failed:\n{run.stdout}{run.stderr}")
    for source in sources:
        (folder / source).unlink()
