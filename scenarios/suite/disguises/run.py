#!/usr/bin/env python3
"""Tests the verdict of `squall test` with disguised bugs and disguised correct programs.

Each bug of examples/suites has a correct twin. A seed draws a project of such pairs, its test runner, a wrapper around
the test command, and for each pair several transformations that keep its behaviour. The run fails unless

  - every bug is found, with its rule and at its function, or its run is inconclusive,
  - no twin has a finding,
  - at least nine of ten bugs are found, and
  - with `--mode both`, the simulator and the direct mode give the same findings and judge as many lines.

It needs redis-server, and the Python packages of the examples. NODE_PATH has to lead to ioredis, redis, jest, mocha,
vitest and typescript. The exit status is 1 if the verdicts are wrong, and 2 if they could not be tested.

examples:
  scenarios/suite/disguises/run.py target/debug/squall --seeds 1..6
  scenarios/suite/disguises/run.py target/debug/squall --seeds 6..6 --pair lend --keep out/disguises
  scenarios/suite/disguises/run.py --list
"""

import argparse
import dataclasses
import shlex
import sys
import tempfile
from collections import Counter
from pathlib import Path

import catalogue
from baseline import check_own_tests
from pairs import PAIRS
from plans import Plan, all_names, draw_plan
from projects import BrokenProject
from verdicts import OF_BUGS, VIOLATIONS, Judge, NoReport, Outcome, Verdict

FOUND_PERCENT_MIN = 90
MODES = {"simulator": ("simulator",), "direct": ("direct",), "both": ("simulator", "direct")}


def seed_range(text: str) -> range:
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("squall", nargs="?", type=Path, help="the binary to test")
    parser.add_argument(
        "--seeds", type=seed_range, default="1..6", metavar="FIRST..LAST", help="one project for each (default: 1..6)"
    )
    parser.add_argument(
        "--pair",
        choices=[pair.name for pair in PAIRS],
        metavar="FUNCTION",
        help="only this pair, in the same disguises as with the others",
    )
    parser.add_argument("--mode", choices=MODES, default="simulator", help="how the tests run (default: simulator)")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the projects there, each with its report")
    parser.add_argument("--complete", action="store_true", help="fail unless the seeds use every pair and disguise")
    parser.add_argument(
        "--own-tests", action="store_true", help="only check that the projects pass their own tests, without Squall"
    )
    parser.add_argument("--list", action="store_true", help="list the disguises, and the pairs to which they apply")
    options = parser.parse_args()
    if not (options.squall or options.list or options.own_tests):
        parser.error("name the binary to test")
    return options


def chosen_plans(options: argparse.Namespace) -> list[Plan]:
    plans = []
    for plan in map(draw_plan, options.seeds):
        cases = tuple(case for case in plan.cases if options.pair in (None, case.pair.name))
        if cases:
            plans.append(dataclasses.replace(plan, cases=cases))
    if not plans:
        raise BrokenProject("these seeds have no such project")
    unused = all_names().difference(*(plan.names() for plan in plans))
    if options.complete and unused:
        raise BrokenProject(f"these seeds do not use {', '.join(sorted(unused))}")
    return plans


def show(verdict: Verdict, plan: Plan, squall: Path, mode: str) -> None:
    name = verdict.case.pair.name
    is_violation = verdict.outcome in VIOLATIONS
    disguises = ", ".join(verdict.case.worn.values())
    print(f"  {'VIOLATION, ' if is_violation else ''}{verdict.outcome.value}: {name} with {disguises}")
    if verdict.detail:
        print(f"    {verdict.detail}")
    command = [sys.argv[0], str(squall), "--seeds", str(plan.seed), "--pair", name, "--keep", "out/disguises"]
    print(f"    reproduce: {shlex.join(command)} --mode {mode}", flush=True)


def judge_all(plans: list[Plan], squall: Path, mode: str, folder: Path) -> bool:
    """Returns whether the verdicts are as they have to be."""
    judge = Judge(squall.resolve(), folder, MODES[mode])
    counts: Counter[Outcome] = Counter()
    for plan in plans:
        print(f"seed {plan.seed}: {plan.runner}, {plan.wrapper}, pairs: {len(plan.cases)}", flush=True)
        for verdict in judge.verdicts(plan):
            counts[verdict.outcome] += 1
            if verdict.outcome not in (Outcome.FOUND, Outcome.CLEARED):
                show(verdict, plan, squall, mode)
    print()
    for outcome in Outcome:
        print(f"{counts[outcome]:5}  {outcome.value}")
    bugs = sum(counts[outcome] for outcome in OF_BUGS)
    finds_enough = 100 * counts[Outcome.FOUND] >= FOUND_PERCENT_MIN * bugs
    if not finds_enough:
        print(f"VIOLATION: {counts[Outcome.FOUND]} of {bugs} bugs were found, less than {FOUND_PERCENT_MIN}%")
    for name, seconds in judge.seconds.items():
        print(f"{seconds:5.0f}  seconds with --mode {name}")
    for disagreement in judge.disagreements:
        print(f"VIOLATION: {disagreement}")
    return finds_enough and not judge.disagreements and not any(counts[outcome] for outcome in VIOLATIONS)


def check_all_own_tests(plans: list[Plan], folder: Path) -> None:
    for plan in plans:
        check_own_tests(plan, False, folder / f"{plan.seed}-own-tests-bug")
        check_own_tests(plan, True, folder / f"{plan.seed}-own-tests-twin")
        print(f"seed {plan.seed}: the bugs and the twins pass their tests with {plan.runner}", flush=True)


def main() -> int:
    options = parse_options()
    if options.list:
        print(catalogue.describe())
        return 0
    with tempfile.TemporaryDirectory(prefix="disguises-") as temporary:
        folder = (options.keep or Path(temporary)).resolve()
        try:
            plans = chosen_plans(options)
            if options.own_tests:
                check_all_own_tests(plans, folder)
                return 0
            return 0 if judge_all(plans, options.squall, options.mode, folder) else 1
        except (BrokenProject, NoReport, FileNotFoundError) as error:
            print(f"error: {error}", file=sys.stderr)
            return 2


if __name__ == "__main__":
    sys.exit(main())
