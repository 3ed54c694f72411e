#!/usr/bin/env python3
"""Plays six public bugs of client libraries. Each must show on its faulty version, and not on the fixed one."""

import argparse
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent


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


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=list(BUGS), help=f"some of {', '.join(BUGS)}; default: all")
    parser.add_argument("--squall", default="squall", help="the binary")
    parser.add_argument("--seeds", default="1..3")
    parser.add_argument("--packages", type=Path, default=HERE / "../../target/tmp/bugs", help="where to install them")
    options = parser.parse_args()
    squall = shutil.which(options.squall) or parser.error(f"{options.squall} is not found; name it with --squall")
    wrong = 0
    for name in options.bugs:
        bug = BUGS.get(name) or parser.error(f"there is no bug called {name}")
        for version in (bug.faulty, bug.fixed):
            variables = os.environ | install(options.packages.resolve() / version, [version, *bug.beside])
            command = [os.path.abspath(squall), "run", f"{name}.toml", "--seeds", options.seeds, "--json"]
            played = subprocess.run(command, cwd=HERE / "libraries", env=variables, capture_output=True, text=True)
            runs = [json.loads(line) for line in played.stdout.splitlines()] or sys.exit(played.stderr)
            failed = [run for run in runs if not run["passed"]]
            is_found = any(run["measures"]["silent-consumers"] and run["replayed"]["same"] for run in failed)
            is_right = is_found if version == bug.faulty else not failed
            wrong += not is_right
            example = f"; seed {failed[0]['seed']}: {failed[0]['failures'][0]}" if failed else ""
            print(f"{'ok' if is_right else 'WRONG':5} {name}, {version}: {len(failed)} of {len(runs)} fail{example}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
