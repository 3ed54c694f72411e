#!/usr/bin/env python3
"""Tests the plugins of `squall test` on other versions of Python and Node.js than this computer's.

Each test runner gets the project in the folder `python` or `node`. `squall test` has to find its races, also behind
fakes, to show the output of a test that fails, and to name a test in which the plugin itself has failed. The files
named `verdicts` need all rules, and show what the plugin tells them about fixtures, forks, generators and logs. Those
named `billing` show that a fake retries as the real client does.

It installs the interpreters with micromamba, and the packages with pip and npm. No check depends on real time.
"""

import argparse
import dataclasses
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from installations import FIXED, NEWEST_PYTHON, NODE, OLDEST_PYTHON, UNPINNED, Installation, install

PROJECTS = Path(__file__).resolve().parent
PYTHON_RACES = "add add_after_thread add_after_pool add_in_coroutine add_around add_in_fake add_in_async_fake"
NODE_RACES = "addWithIoredis addWithNodeRedis addWithIoredisMock"
OBSTACLES = ("they go to a fake", "plugin has failed")
UNSENT = "never reach the server"
GAPS = ("only fixtures call", "a generator yields")


@dataclasses.dataclass(frozen=True)
class Check:
    command: str
    findings: frozenset[str]
    options: str = "--only race"
    # Parts of the reasons for which something is not judged. Each has to name exactly one place.
    not_judged: tuple[str, ...] = ()
    # The functions in which the retries of a client library write twice, if they are checked.
    affected: frozenset[str] = frozenset()
    # Parts of the notes.
    notes: tuple[str, ...] = ()
    # The file of a test that is meant to fail.
    failing_file: str = ""


def found(rule: str, functions: str) -> frozenset[str]:
    return frozenset(f"{rule}:{function}" for function in functions.split())


def of_runner(command: str, races: str, failing_file: str) -> Check:
    return Check(command, found("race", races), not_judged=OBSTACLES, failing_file=failing_file)


PYTHON_CHECKS = [
    of_runner("python -m pytest test_shop.py", PYTHON_RACES, "test_shop.py"),
    of_runner("python -m unittest", PYTHON_RACES, "test_shop.py"),
    Check(
        "python -m pytest verdicts_test.py",
        found("silent-failure", "lose_in_pool lose_in_task count_in_silence log_in")
        | {"race:Handler.do_POST", "partial-operation:send_mails", "doubled-write:redis-py"},
        options="",
        not_judged=GAPS,
        notes=("count_request logs an error", "a crash in publish leaves a key"),
    ),
    Check(
        "python -m pytest billing_test.py",
        found("doubled-write", "redis-py"),
        options="--only doubled-write",
        not_judged=("they go to a fake", UNSENT),
        affected=frozenset({"charge", "charge_later"}),
    ),
]
NODE_CHECKS = [
    of_runner("node_modules/.bin/jest --transform {} tests/jest-", NODE_RACES, "real.cjs"),
    of_runner("node_modules/.bin/mocha tests/mocha.test.cjs", NODE_RACES, "real.cjs"),
    of_runner("node_modules/.bin/vitest run tests/vitest", f"{NODE_RACES} addPoints", "real.cjs"),
    of_runner("node --test tests/node.test.mjs", NODE_RACES, "real.cjs"),
    Check("node_modules/.bin/mocha --import=tsx modules/mocha.test.ts", found("race", "addPoints")),
    Check("node --import tsx --test modules/node.test.ts", found("race", "addPoints")),
    Check("node_modules/.bin/mocha modules/required.test.cjs", found("race", "addPoints")),
    Check(
        "node_modules/.bin/mocha tests/verdicts.test.cjs",
        found("silent-failure", "countInSilence"),
        options="",
        not_judged=GAPS,
        notes=("countRequest logs an error",),
    ),
]
# What `--brief` runs on each runtime, by parts of the commands. Other tests have all runners on one Node.js.
BRIEF = {
    OLDEST_PYTHON: ["pytest test_shop"],
    NEWEST_PYTHON: ["pytest"],
    NODE: ["vitest", "tsx --test", "required"],
}


def mistakes_in(report: dict[str, Any], check: Check) -> list[str]:
    failures = [test["message"] for test in report["failed_tests"]]
    output = "\n".join(line for test in report["failed_tests"] for line in test["output"])
    findings = {finding["id"] for finding in report["findings"]}
    conditions = {f"the findings are {sorted(check.findings)}": findings == check.findings}
    steps = [step for finding in report["findings"] if finding["rule"] == "race" for step in finding["steps"]]
    conditions["races show the lines of their commands"] = all("db." in str(step.get("code", "db.")) for step in steps)
    for words in (*OBSTACLES, *GAPS, UNSENT):
        places = [place for entry in report["not_judged"] if words in entry["reason"] for place in entry["places"]]
        expected = int(words in check.not_judged)
        conditions[f"'{words}' names {expected} of the places"] = len(places) == expected
    if check.affected:
        affected = {function for finding in report["findings"] for function in finding["affects"]}
        conditions[f"the retries affect {sorted(check.affected)}"] = affected == check.affected
    for words in check.notes:
        conditions[f"a note says '{words}'"] = any(words in note for note in report["notes"])
    if check.failing_file:
        conditions["only the test fails that is meant to"] = len(failures) == 1 and "no luck" in failures[0]
        conditions["its output and its traceback are shown"] = "a clue" in output and check.failing_file in output
    else:
        conditions["no test fails"] = not failures
    if not check.not_judged:
        conditions["the run is conclusive"] = report["inconclusive"] is None
    return [condition for condition, holds in conditions.items() if not holds]


def passes(check: Check, installation: Installation, squall: Path, mode: str) -> bool:
    with tempfile.TemporaryDirectory(prefix="runtimes-") as temporary:
        project = Path(temporary) / "project"
        shutil.copytree(PROJECTS / ("python" if installation.runtime.is_python else "node"), project)
        if not installation.runtime.is_python:
            (project / "node_modules").symlink_to(installation.packages() / "node_modules")
        words = [str(squall), "test", "--json", "--mode", mode, *check.options.split(), "--", *check.command.split()]
        run = subprocess.run(words, cwd=project, env=installation.environment(), capture_output=True, text=True)
    mistakes = mistakes_in(json.loads(run.stdout), check) if run.stdout else ["there is a report"]
    print(f"  {'FAILED' if mistakes else 'passed'} with --mode {mode}: {check.command}", flush=True)
    if mistakes:
        print(*(f"    It is not true that {mistake}." for mistake in mistakes), run.stdout, run.stderr, sep="\n")
    return not mistakes


def check_all(options: argparse.Namespace, folder: Path) -> bool:
    modes = ["simulator", "direct"] if options.mode == "both" else [options.mode]
    results = []
    for runtime in UNPINNED if options.unpinned else FIXED:
        if options.runtime not in runtime.interpreter:
            continue
        installation = install(runtime, folder)
        print(installation.describe(), flush=True)
        for check in PYTHON_CHECKS if runtime.is_python else NODE_CHECKS:
            if options.brief and not any(part in check.command for part in BRIEF[runtime]):
                print(f"  left out by --brief: {check.command}")
            elif options.command in check.command:
                results += [passes(check, installation, options.squall.resolve(), mode) for mode in modes]
    print(f"{sum(results)} of {len(results)} checks have passed")
    return bool(results) and all(results)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("squall", type=Path, help="the binary to test")
    extent = parser.add_mutually_exclusive_group()
    extent.add_argument("--brief", action="store_true", help="only the checks that depend most on the version")
    extent.add_argument("--unpinned", action="store_true", help="all supported versions, with the newest packages")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the installations there for the next run")
    parser.add_argument("--mode", choices=["simulator", "direct", "both"], default="simulator")
    parser.add_argument("--runtime", default="", metavar="TEXT", help="only those with this text, such as nodejs=26")
    parser.add_argument("--command", default="", metavar="TEXT", help="only those with this text, such as vitest")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="runtimes-") as temporary:
        return 0 if check_all(options, (options.keep or Path(temporary)).resolve()) else 1


if __name__ == "__main__":
    sys.exit(main())
