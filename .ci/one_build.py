#!/usr/bin/env python3
"""Checks that the project has one development build, and that a commit of the docs recompiles nothing.

Cargo chooses the features of each library from the packages and targets that a command selects. A command that selects
differently, with `-p` for example, compiles the whole engine once more. This script finds every `cargo build`,
`cargo run` and `cargo test` in the repository's text, asks cargo for its plan, and fails if the plan has a library that
`cargo test` does not build. Asking compiles nothing.
"""

import functools
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
COMMAND = re.compile(r"\bcargo (build|run|test)\b([^`\"'#|;&)<\n]*)")
# A command with one of these asks for another build on purpose, or builds another checkout.
OTHER_BUILD = re.compile(r"--release|--profile|--target-dir|--no-default-features")
# Only these options decide what cargo compiles. Each takes a value.
SELECTING_OPTIONS = {"-p", "--package", "--bin", "--test", "--example", "--features", "--manifest-path"}
SELECTING_FLAGS = {"--workspace", "--lib", "--bins", "--tests", "--all-targets", "--all-features"}
# A variable or an assignment of these would give the commands of a script another profile.
PROFILE_VARIABLE = re.compile(r"CARGO_INCREMENTAL|CARGO_PROFILE_DEV|CARGO_PROFILE_TEST|RUSTFLAGS")
SCRIPTS_OF_THE_ONE_BUILD = [
    "run",
    "quick",
    "weekly",
    "occasional",
    "lint",
    "steps",
    "install",
    "../tests/instructions.py",
]


@dataclass(frozen=True)
class Library:
    """One compilation of a library. Cargo shares it between two commands if all of this is equal."""

    name: str
    package: str
    mode: str
    features: tuple[str, ...]
    profile: str
    # A digest of the same for all that it depends on.
    dependencies: int


def output_of(*command: str, folder: Path = ROOT, variables: dict[str, str] | None = None) -> str:
    result = subprocess.run(command, cwd=folder, env=os.environ | (variables or {}), capture_output=True, text=True)
    if result.returncode != 0:
        sys.exit(f"failed: {shlex.join(command)}\n{result.stderr}")
    return result.stdout


def planned_libraries(arguments: tuple[str, ...]) -> set[Library]:
    # The plan is an unstable output of cargo. The variable unlocks it on a stable toolchain.
    options = ["--locked", "-Z", "unstable-options", "--unit-graph"]
    plan = output_of("cargo", *arguments, *options, variables={"RUSTC_BOOTSTRAP": "1"})
    units = json.loads(plan)["units"]

    @functools.cache
    def describe(index: int) -> Library:
        unit = units[index]
        # The profile `test` inherits everything from `dev`, and only its name differs.
        profile = {setting: value for setting, value in unit["profile"].items() if setting != "name"}
        dependencies = frozenset(describe(dependency["index"]) for dependency in unit["dependencies"])
        return Library(
            name=unit["target"]["name"],
            package=unit["pkg_id"],
            mode=unit["mode"],
            features=tuple(unit["features"]),
            profile=json.dumps(profile, sort_keys=True),
            dependencies=hash(dependencies),
        )

    used = {dependency["index"] for unit in units for dependency in unit["dependencies"]}
    return {describe(index) for index in used}


def selection(subcommand: str, rest: str) -> tuple[str, ...]:
    """The arguments of a command that decide what it compiles."""
    selected = ["test" if subcommand == "test" else "build"]
    words = iter(rest.split())
    for word in words:
        if word == "--":
            break
        if word in SELECTING_OPTIONS:
            selected += [word, next(words, "").rstrip(".,")]
        elif word in SELECTING_FLAGS or word.partition("=")[0] in SELECTING_OPTIONS:
            selected.append(word)
    return tuple(selected)


def documented_commands() -> dict[tuple[str, ...], str]:
    """Each distinct selection, with the first place that has it."""
    places: dict[tuple[str, ...], str] = {}
    # Two scripts have only patterns of such commands.
    files = [":!.ci/docs.py", ":!.ci/one_build.py"]
    found = output_of("git", "grep", "--line-number", "-I", "-E", "cargo (build|run|test)", "--", *files)
    for line in found.splitlines():
        path, number, text = line.split(":", 2)
        for command in COMMAND.finditer(text):
            if not OTHER_BUILD.search(command[2]):
                places.setdefault(selection(command[1], command[2]), f"{path}:{number}")
    return places


def commands_with_another_build() -> Iterator[str]:
    built = planned_libraries(("test",))
    features_built = {(library.package, library.features) for library in built}
    commands = documented_commands()
    print(f"`cargo test` builds {len(built)} libraries and programs; comparing {len(commands)} commands with it")
    for arguments, place in commands.items():
        again = planned_libraries(arguments) - built
        if not again:
            continue
        # The others are compiled again only because they depend on these.
        causes = [library for library in again if (library.package, library.features) not in features_built]
        named = sorted(f"{library.name} [{', '.join(library.features)}]" for library in causes or again)
        yield (
            f"{place}: `cargo {' '.join(arguments)}` compiles {len(again)} libraries again, beginning with "
            f"{'; '.join(named[:5])}. Select with --test or --bin instead of -p, or see bench/Cargo.toml"
        )


def build_scripts_that_clippy_repeats() -> Iterator[str]:
    """Clippy only checks libraries, but it needs their build scripts, and those compile the C libraries."""
    built = planned_libraries(("test",))
    packages = {library.package for library in built}
    for library in planned_libraries(("check", "--workspace", "--all-targets")) - built:
        if library.mode == "run-custom-build" and library.package in packages:
            yield f"clippy runs the build script of {library.package} again: another member turns on a feature"


def scripts_with_another_profile() -> Iterator[str]:
    for script in SCRIPTS_OF_THE_ONE_BUILD:
        if variable := PROFILE_VARIABLE.search((ROOT / ".ci" / script).read_text(encoding="utf-8")):
            yield f".ci/{script}: {variable[0]} would give it a build of its own"


def needless_or_missing_recompilations() -> Iterator[str]:
    """Tries commits in a copy of the repository. It builds only the small crate that knows the commit."""
    with tempfile.TemporaryDirectory() as name:
        copy = Path(name)
        author = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]

        def commit() -> str:
            output_of("git", "add", "--all", folder=copy)
            output_of("git", *author, "commit", "--quiet", "--no-verify", "--message=Test", folder=copy)
            return output_of("git", "rev-parse", "HEAD", folder=copy)[:8]

        def edit(path: str) -> None:
            with (copy / path).open("a", encoding="utf-8") as file:
                file.write("\n")

        def build(profile: str) -> tuple[bool, str | None]:
            """Whether anything was compiled, and the commit that the programs would print."""
            options = [
                f"--profile={profile}",
                "--package=squall-version",
                "--message-format=json",
                "--target-dir=target",
            ]
            messages = [json.loads(line) for line in output_of("cargo", "build", *options, folder=copy).splitlines()]
            has_compiled = any(message.get("fresh") is False for message in messages)
            variables = dict(pair for message in messages for pair in message.get("env", []))
            return has_compiled, variables.get("SQUALL_COMMIT")

        subprocess.run(
            f"git ls-files -z | tar --null --files-from=- --ignore-failed-read -c | tar -x -C {shlex.quote(name)}",
            shell=True,
            cwd=ROOT,
            check=True,
        )
        output_of("git", "init", "--quiet", folder=copy)
        first = commit()
        build("dev")
        if build("release") != (True, first):
            yield "a release build does not name its commit"

        edit("README.md")
        commit()
        if build("release") != (False, first):
            yield "a commit of the docs recompiles the release build"

        edit("engine/node/src/lib.rs")
        build("release")
        with_the_edit = commit()
        if build("release") != (True, with_the_edit):
            yield "a release build does not name the commit that has its sources"
        if build("dev") != (False, None):
            yield "a commit recompiles the development build"


def main() -> None:
    os.environ.pop("SQUALL_COMMIT", None)
    faults = [
        *commands_with_another_build(),
        *build_scripts_that_clippy_repeats(),
        *scripts_with_another_profile(),
        *needless_or_missing_recompilations(),
    ]
    if faults:
        sys.exit("\n".join(faults))
    print("all share one build, and only a commit of the sources recompiles what prints it")


if __name__ == "__main__":
    main()
