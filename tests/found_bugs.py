#!/usr/bin/env python3
"""Checks the tables of docs/testing/found-bugs.md: each hunt has to find its bug within three minutes of CPU time.

The hunt knows nothing of the bug, and is stopped when it reports the signature. The scenario of that seed is then
played on the release with the fix, where it must not have this signature. The releases come from conda-forge.
"""

import argparse
import json
import re
import shlex
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

PAGE = Path(__file__).resolve().parent.parent / "docs" / "testing" / "found-bugs.md"
LIMIT = "3m"


@dataclass
class Bug:
    report: str
    swarm: str
    # Each is a package with its version, such as `redis 7.2.1`. Several take turns in one set-up.
    releases: list[str]
    # Empty if no release on conda-forge has the fix.
    fixed_releases: list[str]
    signature: str


@dataclass
class Found:
    seed: str
    cpu_seconds: str


def read_bugs() -> list[Bug]:
    def releases(cell: str) -> list[str]:
        return re.findall(r"(?:redis|valkey) \d+\.\d+\.\d+", cell.lower())

    bugs = []
    for line in PAGE.read_text().splitlines():
        cells = [cell.strip() for cell in line.strip("|").split(" | ")]
        if len(cells) == 6 and releases(cells[1]):
            report, broken, fixed, swarm, signature, _ = cells
            # A signature with backticks stands between double ones.
            signature = re.sub(r"^(`+) ?(.*?) ?\1$", r"\2", signature)
            name = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", report)
            bugs.append(Bug(name, swarm.strip("`"), releases(broken), releases(fixed), signature))
    return bugs


def server_options(releases: list[str], folder: Path) -> list[str]:
    """Installs the releases that the folder lacks."""
    options = []
    for release in releases:
        make, version = release.split()
        prefix = folder / f"{make}-{version}"
        server = prefix / "bin" / f"{make}-server"
        if not server.exists():
            create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
            subprocess.run([*create, "--prefix", str(prefix), f"{make}-server={version}"], check=True)
        options += ["--server", str(server)]
    return options


def hunt(squall: str, bug: Bug, servers: list[str]) -> Found | None:
    command = [squall, "hunt", bug.swarm, *servers, "--for", LIMIT, "--cpu"]
    seed = None
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout is not None
        for line in process.stdout:
            # A hunt prints the command that shrinks each new finding.
            words = shlex.split(line) if line.startswith("  shrink ") else []
            if seed is None and words[-2:] == ["--signature", bug.signature]:
                seed = words[words.index("--seed") + 1]
                process.send_signal(signal.SIGINT)
            if seed is not None and (time := re.search(r"(\d+) s of CPU", line)):
                process.stdout.read()
                return Found(seed, time[1])
    return None


def signatures_on(squall: str, bug: Bug, servers: list[str], seed: str, others: list[str]) -> list[str]:
    """Plays what the seed has drawn for `servers` on `others`, for which it would draw something else."""
    show = [squall, "show", bug.swarm, *servers, "--seed", seed]
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        subprocess.run(show, stdout=file, check=True)
        run = [squall, "run", file.name, *others, "--seed", seed, "--json", "--no-replay-check"]
        report = json.loads(subprocess.run(run, stdout=subprocess.PIPE).stdout)
    if "inconclusive" in report:
        sys.exit(f"{bug.report}: seed {seed} is inconclusive on the fixed release: {report['failures']}")
    return [str(signature) for signature in report["signatures"]]


def check(squall: str, bug: Bug, folder: Path) -> bool:
    servers = server_options(bug.releases, folder)
    found = hunt(squall, bug, servers)
    if found is None:
        print(f"{bug.report}: NOT FOUND within {LIMIT}", flush=True)
        return False
    fixed = server_options(bug.fixed_releases, folder)
    persists = bool(fixed) and bug.signature in signatures_on(squall, bug, servers, found.seed, fixed)
    remark = ", BUT THE FIXED RELEASE HAS IT TOO" if persists else ""
    print(f"{bug.report}: seed {found.seed}, after {found.cpu_seconds} s of CPU time{remark}", flush=True)
    return not persists


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the program")
    parser.add_argument("folder", type=Path, help="where the releases are installed")
    parser.add_argument("words", nargs="*", help="only the rows whose first cell has one of these; default: all")
    options = parser.parse_args()
    bugs = [bug for bug in read_bugs() if not options.words or any(word in bug.report for word in options.words)]
    results = [check(options.squall, bug, options.folder.resolve()) for bug in bugs]
    print(f"{sum(results)} of {len(bugs)} bugs were found")
    return int(not bugs or not all(results))


if __name__ == "__main__":
    sys.exit(main())
