#!/usr/bin/env python3
"""Plays client libraries with their defaults through three failovers, and prints the scorecard as Markdown."""

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

HERE = Path(__file__).resolve().parent
SCENARIOS = {"crash": "crash", "partition": "silent partition", "failover": "planned failover"}
POM = """<project><modelVersion>4.0.0</modelVersion>
<groupId>example</groupId><artifactId>scorecard</artifactId><version>1</version><dependencies><dependency>
<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency></dependencies></project>"""


class Library(NamedTuple):
    package: str
    version: str
    program: str


LIBRARIES = {
    "redis-py": Library("redis", "8.2.1", "redis_py.py"),
    "ioredis": Library("ioredis", "6.2.0", "ioredis.js"),
    "node-redis": Library("redis", "6.4.0", "node_redis.js"),
    "go-redis": Library("github.com/redis/go-redis/v9", "9.17.2", "go_redis.go"),
    "Jedis": Library("redis.clients:jedis", "7.5.3", "WithJedis.java"),
    "Lettuce": Library("io.lettuce:lettuce-core", "7.7.0.RELEASE", "WithLettuce.java"),
}


def prepare(library: Library, folder: Path) -> str:
    """Installs the library unless the folder has it, builds the program, and returns its command."""

    def run(*command: str, unless: str = "") -> None:
        if not (unless and (folder / unless).exists()):
            subprocess.run(command, cwd=folder, check=True, stdout=sys.stderr)

    folder.mkdir(parents=True, exist_ok=True)
    (package, version, program), place = library, shlex.quote(str(folder))
    if program.endswith(".py"):
        run("python3", "-m", "pip", "install", "-qq", "--target", ".", f"{package}=={version}", unless=package)
        return f"PYTHONPATH={place} python3 {program}"
    if program.endswith(".js"):
        run("npm", "install", "--silent", "--no-audit", "--prefix", ".", f"{package}@{version}", unless="node_modules")
        return f"NODE_PATH={place}/node_modules node {program}"
    shutil.copy(HERE / program, folder)
    if program.endswith(".go"):
        run("go", "mod", "init", "scorecard", unless="go.mod")
        run("go", "get", f"{package}@v{version}", unless="go.sum")
        run("go", "build", "-o", "program", program)
        return f"{place}/program"
    (folder / "pom.xml").write_text(POM.format(*package.split(":"), version))
    run("mvn", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=lib", unless="lib")
    run("javac", "-cp", "lib/*", program)
    return f"java -XX:TieredStopAtLevel=1 -cp {place}:{place}/lib/'*' {Path(program).stem}"


def recovery(runs: list[Any]) -> str:
    worst = max(runs, key=lambda run: run["measures"]["longest-write-outage"])
    seconds = worst["measures"]["longest-write-outage"]
    stuck = sum(run["measures"]["unended-outages"] for run in runs)
    time = f"**over {seconds:.0f} s** in {stuck} of {len(runs)}" if stuck else f"{seconds:.1f} s"
    return f"{time} (seed {worst['seed']})"


def harm(runs: list[Any], measure: str) -> str:
    hit = [run for run in runs if run["measures"][measure]]
    total = sum(run["measures"][measure] for run in hit)
    return f"**{total}** (seed {hit[0]['seed']})" if hit else "0"


def play(squall: str, scenario: str, program: str, seeds: str) -> list[Any]:
    command = [squall, "run", f"{scenario}.toml", "--exec", program, "--seeds", seeds, "--json"]
    print(shlex.join(command), file=sys.stderr)
    played = subprocess.run(command, cwd=HERE, capture_output=True, text=True)
    runs = [json.loads(line) for line in played.stdout.splitlines()]
    for run in runs:
        doubts = run["failures"] or run["programs"][0]["not_judged"]
        if doubts or not run.get("replayed", {"same": True})["same"]:
            raise RuntimeError(f"seed {run['seed']}: {doubts or run['replayed']}")
    if played.returncode:
        raise RuntimeError(played.stderr)
    return runs


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("libraries", nargs="*", default=list(LIBRARIES), help=f"some of {', '.join(LIBRARIES)}")
    parser.add_argument("--squall", default="squall", help="the binary")
    parser.add_argument("--seeds", default="1..5")
    parser.add_argument("--packages", type=Path, default=HERE / "../../target/tmp/clients", help="where to install")
    options = parser.parse_args()
    squall = shutil.which(options.squall) or parser.error(f"{options.squall} is not found; name it with --squall")
    print("| library | fault | time to recover | doubled writes | lost writes |\n| --- | --- | --- | --- | --- |")
    status = 0
    for name in options.libraries:
        library = LIBRARIES.get(name) or parser.error(f"there is no library called {name}")
        try:
            program = prepare(library, options.packages.resolve() / f"{name}-{library.version}")
            for row, (scenario, fault) in enumerate(SCENARIOS.items()):
                runs = play(os.path.abspath(squall), scenario, program, options.seeds)
                cells = [fault, recovery(runs), harm(runs, "doubled-writes"), harm(runs, "lost-writes")]
                print(f"| {'' if row else f'{name} {library.version}'} | {' | '.join(cells)} |", flush=True)
        except (OSError, RuntimeError, subprocess.CalledProcessError) as error:
            print(f"{name} was not scored: {error}", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
