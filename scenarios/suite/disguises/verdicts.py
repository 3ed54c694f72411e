"""Runs `squall test` on the projects of a plan, and says what it has made of each bug and each twin."""

import dataclasses
import enum
import json
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from baseline import check_own_tests
from catalogue import Family
from pairs import Language, Pair
from plans import Case, Plan
from projects import write_project

# The output of `squall test --json`, or a part of it.
Json = dict[str, Any]


class Outcome(enum.Enum):
    FOUND = "bugs found"
    BUG_INCONCLUSIVE = "bugs inconclusive"
    MISSED = "bugs that passed"
    MISPLACED = "bugs with only another rule or function"
    CLEARED = "twins that passed"
    TWIN_INCONCLUSIVE = "twins inconclusive"
    ACCUSED = "twins accused"


OF_BUGS = (Outcome.FOUND, Outcome.BUG_INCONCLUSIVE, Outcome.MISSED, Outcome.MISPLACED)
VIOLATIONS = (Outcome.MISSED, Outcome.MISPLACED, Outcome.ACCUSED)


class NoReport(Exception):
    """`squall test` has ended without a report."""


@dataclass(frozen=True)
class Verdict:
    case: Case
    outcome: Outcome
    detail: str = ""


def names_bug(finding: Json, pair: Pair) -> bool:
    """A nested function counts as the pair's function. A client's own retry lists the functions that it affects."""
    names = [finding["function"], *finding["affects"]]
    return finding["rule"] == pair.rule and any(f".{pair.function}." in f".{name}." for name in names)


def is_from_test_of(finding: Json, pair: Pair) -> bool:
    return re.search(rf"\b{pair.test}\b", finding["test"] or "") is not None


def summary(findings: list[Json]) -> str:
    return "; ".join(f"{finding['id']} ({finding['title']})" for finding in findings)


def essence(report: Json) -> set[str]:
    """What has to be the same in the simulator and in the direct mode."""
    findings = {f"{it['id']} ({it['title']}) {' '.join(it['affects'])}".strip() for it in report["findings"]}
    coverage = report["coverage"]
    return {*findings, report["status"], f"{coverage['lines_judged']} of {coverage['lines']} lines judged"}


def batches(plan: Plan) -> list[Plan]:
    """A Python process with a thread cannot be forked, so one case with a worker would slow the runs of all others."""

    def has_thread(case: Case) -> bool:
        return plan.language is Language.PYTHON and case.worn.get(Family.HANDOVER) == "worker"

    groups: list[tuple[Case, ...]] = [tuple(case for case in plan.cases if not has_thread(case))]
    groups += [(case,) for case in plan.cases if has_thread(case)]
    return [dataclasses.replace(plan, cases=cases) for cases in groups if cases]


@dataclass(frozen=True)
class Judge:
    """Many cases share a run, since starting a runner is costly. A case that this leaves in doubt runs alone."""

    squall: Path
    folder: Path
    # The first mode gives the verdicts, and a second one has to agree with it.
    modes: tuple[str, ...]
    disagreements: list[str] = dataclasses.field(default_factory=list)
    seconds: dict[str, float] = dataclasses.field(default_factory=lambda: defaultdict(float))

    def verdicts(self, plan: Plan) -> Iterator[Verdict]:
        for batch in batches(plan):
            yield from self.bugs(batch)
            yield from self.twins(batch)

    def bugs(self, plan: Plan) -> Iterator[Verdict]:
        report = self.report(plan, is_twin=False)
        for case in plan.cases:
            if any(names_bug(finding, case.pair) for finding in report["findings"]):
                yield Verdict(case, Outcome.FOUND)
            elif len(plan.cases) > 1:
                yield from self.bugs(dataclasses.replace(plan, cases=(case,)))
            elif report["inconclusive"]:
                yield Verdict(case, Outcome.BUG_INCONCLUSIVE, report["inconclusive"])
            elif report["findings"]:
                yield Verdict(case, Outcome.MISPLACED, summary(report["findings"]))
            else:
                yield Verdict(case, Outcome.MISSED)

    def twins(self, plan: Plan) -> Iterator[Verdict]:
        report = self.report(plan, is_twin=True)
        findings = report["findings"]
        is_alone = len(plan.cases) == 1
        has_stray_finding = not all(any(is_from_test_of(it, case.pair) for case in plan.cases) for it in findings)
        for case in plan.cases:
            own = [it for it in findings if is_alone or has_stray_finding or is_from_test_of(it, case.pair)]
            if own:
                yield Verdict(case, Outcome.ACCUSED, summary(own))
            elif not report["inconclusive"]:
                yield Verdict(case, Outcome.CLEARED)
            elif is_alone:
                yield Verdict(case, Outcome.TWIN_INCONCLUSIVE, report["inconclusive"])
            else:
                yield from self.twins(dataclasses.replace(plan, cases=(case,)))

    def project_folder(self, plan: Plan, is_twin: bool) -> Path:
        part = plan.cases[0].pair.name if len(plan.cases) == 1 else "all"
        return self.folder / f"{plan.seed}-{part}-{'twin' if is_twin else 'bug'}"

    def report(self, plan: Plan, is_twin: bool) -> Json:
        first, *others = (self.report_in(mode, plan, is_twin) for mode in self.modes)
        for other in others:
            for fact in sorted(essence(first) ^ essence(other)):
                mode = (first if fact in essence(first) else other)["mode"]
                self.disagreements.append(f"{self.project_folder(plan, is_twin).name}: only with --mode {mode}: {fact}")
        return first

    def report_in(self, mode: str, plan: Plan, is_twin: bool) -> Json:
        folder = self.project_folder(plan, is_twin) / mode
        command = write_project(plan, is_twin, folder, is_direct=mode == "direct")
        arguments = [str(self.squall), "test", "--mode", mode, "--json", "--jobs", "1", "--", command]
        run = subprocess.run(arguments, cwd=folder, capture_output=True, text=True)
        try:
            report: Json = json.loads(run.stdout)
        except ValueError:
            raise NoReport(f"`squall test` has exited with {run.returncode} in {folder}:\n{run.stderr}") from None
        (folder / "report.json").write_text(run.stdout)
        self.seconds[mode] += report["seconds"]
        # If Squall has recorded every test, they have all passed, and need not run again.
        if report["failed_tests"] or report["coverage"]["tests_recorded"] != len(plan.cases):
            check_own_tests(plan, is_twin, self.folder / "baseline")
        return report
