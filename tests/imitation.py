#!/usr/bin/env python3
"""Plays the catalogue with `compatible` and on the real server, and compares failovers, syncs and lost writes.

Both run in the simulator, but their timing differs, and so a single seed may end differently by chance. A measure
agrees if the ranges of its values meet within a few seeds. One that does not agree fails the check, unless each
imitating run names a difference that lists this measure.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

CATALOGUE = Path(__file__).resolve().parent.parent / "scenarios" / "files"
SERVERS = {"redis": "redis-server-8.10", "valkey": "valkey-server"}
MEASURES = ["promotions", "full-resyncs", "partial-resyncs", "lost-writes"]
SEEDS_MAX = 3
# The number of lost writes follows from the time of a failover, which is drawn.
LOSS_TOLERANCE = 0.25
LOSS_SLACK = 10
# The exit status of `squall` for a scenario that it refuses.
INVALID = 2

Report = dict[str, Any]


class NotCompared(Exception):
    """The first argument is the reason."""


def play(options: argparse.Namespace, arguments: list[str], seed: int) -> Report:
    command = [options.squall, "run", *arguments, "--seed", str(seed), "--json", "--no-replay-check"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdout=pipe, stderr=pipe, text=True, start_new_session=True) as process:
        try:
            output, errors = process.communicate(timeout=options.timeout)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            raise NotCompared("timed out") from None
    if process.returncode == INVALID:
        raise NotCompared("needs what only Squall or a simulated disk has")
    if not output:
        sys.exit(f"{' '.join(command)} has no result:\n{errors}")
    report: Report = json.loads(output)
    return report


def play_real(options: argparse.Namespace, name: str, seed: int) -> Report:
    kept = options.keep / f"{options.compatible}-{name}-{seed}.json" if options.keep else None
    if kept and kept.exists():
        earlier: Report = json.loads(kept.read_text())
        return earlier
    report = play(options, [name, "--server", SERVERS[options.compatible]], seed)
    if kept:
        kept.write_text(json.dumps(report))
    return report


def values(reports: list[Report], measure: str) -> list[int | None]:
    return [report["measures"][measure] for report in reports]


def agrees(measure: str, imitated: list[Report], real: list[Report]) -> bool:
    """A run whose nodes do not recover has no number of lost writes, and agrees only with another such run."""
    sides = [values(imitated, measure), values(real, measure)]
    if all(None in side for side in sides):
        return True
    ours, theirs = ([value for value in side if value is not None] for side in sides)
    if not ours or not theirs:
        return False
    gap = max(min(ours), min(theirs)) - min(max(ours), max(theirs))
    return gap <= (LOSS_SLACK + LOSS_TOLERANCE * max(theirs) if measure == "lost-writes" else 0)


def explanations(measure: str, imitated: list[Report]) -> set[str]:
    """The differences that every run names, and that may change this measure."""
    named = [{it["name"] for it in report["differences"] if measure in it["measures"]} for report in imitated]
    return set.intersection(*named)


def compare(options: argparse.Namespace, name: str, folder: Path) -> tuple[str, str]:
    """Returns the outcome and its details."""
    text = (CATALOGUE / f"{name}.toml").read_text()
    if "cpu_speed" in text or "change_cost" in text:
        raise NotCompared("needs CPU time, which real servers do not take")
    if 'fault = "disk"' in text:
        raise NotCompared("has faults of disks, under which the imitation behaves as Squall does")
    file = folder / f"{name}.toml"
    file.write_text(f'compatible = "{options.compatible}"\n{text}')
    real = [play_real(options, name, 1)]
    imitated = [play(options, [str(file)], 1)]
    while True:
        differing = [measure for measure in MEASURES if not agrees(measure, imitated, real)]
        unnamed = [measure for measure in differing if not explanations(measure, imitated)]
        if not unnamed or len(real) == SEEDS_MAX:
            break
        # The imitation is far cheaper, so it gets all its seeds first.
        if len(imitated) < SEEDS_MAX:
            imitated.append(play(options, [str(file)], len(imitated) + 1))
        else:
            real.append(play_real(options, name, len(real) + 1))
    details = [
        f"{measure} {values(imitated, measure)}, real {values(real, measure)}"
        + "".join(f" ({kind})" for kind in sorted(explanations(measure, imitated)))
        for measure in differing
    ]
    outcome = "UNNAMED DIFFERENCE" if unnamed else "named difference" if differing else "agrees"
    return outcome, "; ".join(details)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the program")
    parser.add_argument("names", nargs="*", help="scenarios of the catalogue; default: all")
    parser.add_argument("--compatible", choices=SERVERS, default="redis", help="the imitation to check")
    parser.add_argument("--timeout", type=float, default=300, help="seconds after which a run is given up")
    parser.add_argument("--keep", type=Path, help="a folder for the real server's results, which later calls reuse")
    options = parser.parse_intermixed_args()
    if options.keep:
        options.keep.mkdir(parents=True, exist_ok=True)
    outcomes: Counter[str] = Counter()
    with tempfile.TemporaryDirectory() as folder:
        for name in options.names or sorted(file.stem for file in CATALOGUE.glob("*.toml")):
            try:
                outcome, details = compare(options, name, Path(folder))
            except NotCompared as reason:
                outcome, details = f"not compared, {reason}", ""
            outcomes[outcome] += 1
            print(f"{name}: {outcome}{details and ': '}{details}", flush=True)
    for outcome, count in outcomes.most_common():
        print(f"{count:4} {outcome}")
    # A missing server makes every scenario invalid, which must not pass.
    has_compared = outcomes["agrees"] + outcomes["named difference"] > 0
    return int(outcomes["UNNAMED DIFFERENCE"] > 0 or not has_compared)


if __name__ == "__main__":
    sys.exit(main())
