#!/usr/bin/env python3
"""Plays six public bugs of client libraries. Each must show on its faulty version, and not on the fixed one."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

HERE = Path(__file__).resolve().parent
HUNTED_SEEDS = 50
# The faults of a scenario: one list, or tables at the end of the file.
PLACED_FAULTS = re.compile(r"^fault = \[$.*?^\]$|^\[\[fault\]\].*", re.MULTILINE | re.DOTALL)


class Bug(NamedTuple):
    faulty: str
    fixed: str
    beside: tuple[str, ...] = ()


BUGS = {
    "bullmq-4585": Bug("bullmq@6.1.2", "bullmq@6.9.0", ("ioredis@5.10.1",)),
    "bullmq-4378": Bug("bullmq@5.81.2", "bullmq@5.81.3"),
    "node-redis-2902": Bug("redis@5.8.2", "redis@5.9.0"),
    "redis-py-4038": Bug("redis==7.4.0", "redis==8.0.0"),
    "rq-1836": Bug("rq==1.16.2", "rq==2.0.0", ("redis==5.0.8", "click==8.1.7")),
    "kombu-2007": Bug("kombu==5.3.7", "kombu==5.4.0", ("celery==5.3.6", "redis==5.0.8")),
}


def install(folder: Path, packages: list[str]) -> dict[str, str]:
    """Returns the variable by which programs find the packages."""
    if "@" in packages[0]:
        command = ["npm", "install", "--silent", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix"]
        variable = {"NODE_PATH": str(folder / "node_modules")}
    else:
        command = ["python3", "-m", "pip", "install", "-qq", "--no-warn-conflicts", "--target"]
        variable = {"PYTHONPATH": str(folder)}
    if not (folder / "installed").exists():
        subprocess.run([*command, str(folder), *packages], check=True)
        (folder / "installed").touch()
    return variable


class Version(NamedTuple):
    """One version of a library, installed and ready to be played."""

    name: str
    squall: str
    variables: dict[str, str]

    def output_of(self, *arguments: str) -> str:
        command = [self.squall, *arguments, "--json"]
        played = subprocess.run(command, cwd=HERE / "libraries", env=self.variables, capture_output=True, text=True)
        return played.stdout or sys.exit(played.stderr)

    def runs(self, *arguments: str) -> list[Any]:
        return [json.loads(line) for line in self.output_of("run", *arguments).splitlines()]


def report(is_right: bool, text: str) -> bool:
    print(f"{'ok' if is_right else 'WRONG':5} {text}", flush=True)
    return is_right


def play_placed_faults(name: str, version: Version, is_faulty: bool, seeds: str) -> bool:
    runs = version.runs(f"{name}.toml", "--seeds", seeds)
    failed = [run for run in runs if not run["passed"]]
    is_found = any(run["measures"]["silent-consumers"] and run["replayed"]["same"] for run in failed)
    example = f"; seed {failed[0]['seed']}: {failed[0]['failures'][0]}" if failed else ""
    is_right = is_found if is_faulty else not failed
    return report(is_right, f"{name}, {version.name}: {len(failed)} of {len(runs)} fail{example}")


def hunt(name: str, faulty: Version, fixed: Version) -> bool:
    """Hunts without the placed faults, until a seed silences the faulty version and not the fixed one."""
    with tempfile.TemporaryDirectory() as folder:
        setup = Path(folder) / f"{name}.toml"
        setup.write_text(PLACED_FAULTS.sub("", (HERE / "libraries" / setup.name).read_text()))
        seed = 0
        while seed < HUNTED_SEEDS:
            seeds = f"{seed + 1}..{HUNTED_SEEDS}"
            summary = json.loads(faulty.output_of("hunt", str(setup), "--seeds", seeds, "--until-found"))
            seed += summary["seeds"]
            if not summary["findings"]:
                continue
            replay = [str(setup), "--random-faults", "--seeds", str(seed), "--no-replay-check"]
            if faulty.runs(*replay)[0]["measures"]["silent-consumers"] and fixed.runs(*replay)[0]["passed"]:
                return report(True, f"{name}: found with seed {seed}: {summary['findings'][0]['failures'][0]}")
    return report(False, f"{name}: not found in {HUNTED_SEEDS} seeds")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=list(BUGS), help=f"some of {', '.join(BUGS)}; default: all")
    parser.add_argument("--squall", default="squall", help="the binary")
    parser.add_argument("--seeds", default="1..3", help="the seeds with which the placed faults are played")
    parser.add_argument("--hunt", action="store_true", help="remove the placed faults, and let a hunt find each bug")
    parser.add_argument("--packages", type=Path, default=HERE / "../../target/tmp/bugs", help="where to install them")
    options = parser.parse_args()
    squall = shutil.which(options.squall) or parser.error(f"{options.squall} is not found; name it with --squall")

    def prepare(version: str, bug: Bug) -> Version:
        variables = os.environ | install(options.packages.resolve() / version, [version, *bug.beside])
        return Version(version, os.path.abspath(squall), variables)

    results = []
    for name in options.bugs:
        bug = BUGS.get(name) or parser.error(f"there is no bug called {name}")
        faulty = prepare(bug.faulty, bug)
        fixed = prepare(bug.fixed, bug)
        if options.hunt:
            results.append(hunt(name, faulty, fixed))
        else:
            results.append(play_placed_faults(name, faulty, True, options.seeds))
            results.append(play_placed_faults(name, fixed, False, options.seeds))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
