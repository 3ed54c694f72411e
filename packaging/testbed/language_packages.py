#!/usr/bin/env python3
"""Packs `squall` and `squall-server` as a wheel for pip and as packages for npm.

No package has an installation script. The wheel's commands are the programs themselves. For npm, each platform has a
package with the programs, and one further package has the commands: npm 9 and 10 remove the commands of an optional
package that they skip, even if another package has commands of the same names.
"""

import argparse
import base64
import gzip
import hashlib
import io
import json
import re
import stat
import tarfile
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NAME = "squall-testbed"
SUMMARY = "Finds races, doubled writes and missing TTLs in code that uses Redis, with the tests that you have"
PROGRAMS = ["squall", "squall-server"]
OWN_LICENCES = [ROOT / "LICENSE-MIT", ROOT / "LICENSE-APACHE"]
DESCRIPTION = """\
# Squall's testbed

`squall test` runs your tests again with a crash, a lost reply or a second client at each line that talks to Redis, and
then checks the data. It needs no running Redis.

    squall test -- pytest
    npx squall test -- vitest run

The tests run in a simulator, which needs Linux on x86-64, ptrace and user namespaces. Elsewhere, give `--mode direct`:
your tests then run many times with real files, SQL and network.

`squall --help` lists the other commands. The package also has `squall-server`, a Redis-compatible server.
"""


@dataclass(frozen=True)
class Platform:
    """The names by which pip and npm know a platform. Both refuse a package that is made for another."""

    wheel_tags: list[str]
    npm_os: str
    npm_cpu: str


def linux(architecture: str, npm_cpu: str) -> Platform:
    # A static program runs with either C library. Before version 20.3, pip knows only the name `manylinux2014`.
    systems = ["manylinux2014", "manylinux_2_17", "musllinux_1_1"]
    return Platform([f"{system}_{architecture}" for system in systems], "linux", npm_cpu)


PLATFORMS = {
    "x86_64-linux": linux("x86_64", "x64"),
    "aarch64-linux": linux("aarch64", "arm64"),
    "aarch64-macos": Platform(["macosx_11_0_arm64"], "darwin", "arm64"),
}


@dataclass(frozen=True)
class Member:
    """A file in an archive. It has no date and no owner, so that equal programs give equal packages."""

    path: str
    content: bytes
    mode: int = 0o644


@dataclass(frozen=True)
class Contents:
    """What all packages are made from."""

    platform: Platform
    programs: Path
    licences: list[Path]

    def programs_in(self, folder: str) -> list[Member]:
        return [Member(f"{folder}/{name}", (self.programs / name).read_bytes(), 0o755) for name in PROGRAMS]

    def wheel_tags(self, programs: list[Member]) -> list[str]:
        """The platform's tags. If the programs link glibc, pip has to refuse a system with an older one or musl."""
        minors = [int(minor) for it in programs for minor in re.findall(rb"\0GLIBC_2\.(\d+)(?=\0)", it.content)]
        if not minors:
            return self.platform.wheel_tags
        return [tag.replace("2_17", f"2_{max(minors)}") for tag in self.platform.wheel_tags if "2_17" in tag]

    def licences_in(self, folder: str) -> list[Member]:
        return [Member(f"{folder}/{licence.name}", licence.read_bytes()) for licence in self.licences]


def workspace_setting(key: str) -> str:
    manifest = (ROOT / "Cargo.toml").read_text(encoding="utf-8")
    setting = re.search(rf'^{key} = "(.*)"$', manifest, re.MULTILINE)
    if setting is None:
        raise SystemExit(f"Cargo.toml has no {key}")
    return setting[1]


def text_member(path: str, lines: list[str]) -> Member:
    return Member(path, "".join(f"{line}\n" for line in lines).encode())


def record_line(member: Member) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(member.content).digest()).rstrip(b"=").decode()
    return f"{member.path},sha256={digest},{len(member.content)}"


def python_version(version: str) -> str:
    """Spells a version as pip needs it: `0.5.0-rc.1` is `0.5.0rc1`."""
    release, _, preview = version.partition("-")
    if not preview:
        return release
    markers = {"alpha": "a", "beta": "b", "rc": "rc", "dev": ".dev"}
    match = re.fullmatch(r"([a-z]+)\.?(\d*)", preview)
    if match is None or match[1] not in markers:
        raise SystemExit(f"pip has no name for the version {version}: a preview must be alpha, beta, rc or dev")
    return f"{release}{markers[match[1]]}{match[2] or 0}"


def write_wheel(contents: Contents, folder: Path, compression_level: int) -> None:
    version = python_version(workspace_setting("version"))
    stem = f"{NAME.replace('-', '_')}-{version}"
    info = f"{stem}.dist-info"
    metadata = [
        "Metadata-Version: 2.4",
        f"Name: {NAME}",
        f"Version: {version}",
        f"Summary: {SUMMARY}",
        f"License-Expression: {workspace_setting('license')}",
        *(f"License-File: {licence.name}" for licence in contents.licences),
        "Description-Content-Type: text/markdown",
        "",
        DESCRIPTION,
    ]
    # Installers copy this folder into the environment's `bin`.
    programs = contents.programs_in(f"{stem}.data/scripts")
    tags = contents.wheel_tags(programs)
    wheel = [
        "Wheel-Version: 1.0",
        "Generator: squall",
        "Root-Is-Purelib: false",
        *(f"Tag: py3-none-{tag}" for tag in tags),
    ]
    members = [
        *programs,
        *contents.licences_in(f"{info}/licenses"),
        text_member(f"{info}/METADATA", metadata),
        text_member(f"{info}/WHEEL", wheel),
    ]
    members.append(text_member(f"{info}/RECORD", [*map(record_line, members), f"{info}/RECORD,,"]))

    path = folder / f"{stem}-py3-none-{'.'.join(tags)}.whl"
    with zipfile.ZipFile(path, "w") as archive:
        for member in members:
            entry = zipfile.ZipInfo(member.path)
            # pip keeps a file executable only if its mode also says that it is a regular file.
            entry.external_attr = (stat.S_IFREG | member.mode) << 16
            archive.writestr(entry, member.content, zipfile.ZIP_DEFLATED, compression_level)


def write_npm_packages(contents: Contents, folder: Path, compression_level: int) -> None:
    # Each platform has its own name, so that a project can list them all as optional dependencies.
    name = f"{NAME}-{contents.platform.npm_os}-{contents.platform.npm_cpu}"
    limits = {"os": [contents.platform.npm_os], "cpu": [contents.platform.npm_cpu]}
    programs = [*contents.licences_in("package"), *contents.programs_in("package/bin")]
    write_npm_package(name, limits, programs, folder, compression_level)

    # Yarn takes a command for JavaScript unless it is a binary or has this suffix.
    commands = {program: f"bin/{program}.bin" for program in PROGRAMS}
    script = (Path(__file__).parent / "npm-command.sh").read_bytes()
    members = [Member(f"package/{licence.name}", licence.read_bytes()) for licence in OWN_LICENCES]
    for program, path in commands.items():
        members.append(Member(f"package/{path}", script.replace(b"@PROGRAM@", program.encode()), 0o755))
    write_npm_package(NAME, {"bin": commands}, members, folder, compression_level)


def write_npm_package(
    name: str, fields: Mapping[str, object], files: list[Member], folder: Path, compression_level: int
) -> None:
    version = workspace_setting("version")
    manifest = {
        "name": name,
        "version": version,
        "description": SUMMARY,
        "license": workspace_setting("license"),
        "engines": {"node": ">=26"},
        **fields,
        # Yarn would keep the package in a zip file, from which no program can be started.
        "preferUnplugged": True,
    }
    members = [
        text_member("package/package.json", [json.dumps(manifest, indent=2)]),
        Member("package/README.md", DESCRIPTION.encode()),
        *files,
    ]

    compressed = gzip.GzipFile(folder / f"{name}-{version}.tgz", "wb", compression_level, mtime=0)
    with compressed, tarfile.open(fileobj=compressed, mode="w") as archive:
        for member in members:
            entry = tarfile.TarInfo(member.path)
            entry.size = len(member.content)
            entry.mode = member.mode
            archive.addfile(entry, io.BytesIO(member.content))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with both programs")
    parser.add_argument("platform", choices=PLATFORMS, help="what they are built for")
    parser.add_argument("folder", type=Path, help="where to write the packages")
    parser.add_argument("--licences", type=Path, help="the output of licences.sh, which a distributed package needs")
    parser.add_argument("--uncompressed", action="store_true", help="save time, for packages that are only tested")
    arguments = parser.parse_args()

    licences = list(OWN_LICENCES)
    if arguments.licences:
        licences.append(arguments.licences)
    contents = Contents(PLATFORMS[arguments.platform], arguments.programs, licences)
    compression_level = 0 if arguments.uncompressed else 6
    try:
        arguments.folder.mkdir(parents=True, exist_ok=True)
        write_wheel(contents, arguments.folder, compression_level)
        write_npm_packages(contents, arguments.folder, compression_level)
    except OSError as error:
        raise SystemExit(f"cannot make the packages: {error}") from error


if __name__ == "__main__":
    main()
