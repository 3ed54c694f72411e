#!/usr/bin/env python3
"""Checks the links of all Markdown pages, and runs the commands that the pages show.

The blocks of a page run in order, in a temporary folder with a copy of `examples`. A `cd` lasts.
A block's language says how:

  sh        runs in bash, and must succeed
  console   each line behind "$ " runs in bash, and must print the lines below it
  redis     each line behind "> " goes to a server of the page's own, which must reply with the lines below it
  conf      must pass `squall-server --check`

In shown output, "..." stands for any text, and on a line of its own for any lines. Other languages are not run.
Comments of the form `<!-- test: INSTRUCTION -->` on the lines before a block change this:

  skip REASON       the block cannot run here; it is listed with the reason
  file NAME         the block is written to that file
  exit STATUS       its commands may end with this status, too
  replace OLD NEW   runs with NEW in place of OLD, for example to shorten a hunt
  eventually        each command is repeated until it passes: for what happens asynchronously
  output            the block shows what the block before it has printed

The ports in a page are replaced by free ones, and servers listen on 127.0.0.1 only.
"""

import argparse
import contextlib
import os
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# Only the links of these pages are checked.
NOT_RUN = {
    "CONTRIBUTING.md": "its commands build and release the project",
    "docs/architecture.md": "it shows no commands",
    "docs/commands.md": "it is generated",
    "docs/testing/catalogue.md": "it is generated",
    "docs/testing/format.md": "it is generated",
}
RUN_LANGUAGES = {"sh", "console", "redis", "conf"}
INSTRUCTIONS = {"skip", "file", "exit", "replace", "eventually", "output"}
COMMAND_SECONDS_MAX = 60
EVENTUALLY_SECONDS_MAX = 30
POLL_SECONDS = 0.05

FENCE = re.compile(
    r"^(?P<comments>(?:<!-- test: [^\n]* -->\n)*)```(?P<language>\w*)(?:,\w+)*\n(?P<text>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)
UNUSED_PORT = 6378
# The ports that pages may use. Neighbours stay neighbours, for `{7000..7005}`.
PORTS = [UNUSED_PORT, 6379, 6380, 9121, 11211, *range(7000, 7010), *range(7100, 7110), *range(26379, 26382)]
BUS_PORT_OFFSET = 10000
OTHER_MACHINE = re.compile(r"\b(?!127\.)\d+\.\d+\.\d+\.\d+\b|\b(?:s3|gs|az)://")

SERVER_WRAPPER = """
case " $* " in
    " status ") exec "$server" status "127.0.0.1:$port" ;;
    " status "* | *" --ready-check "* | *" --backup "* | *"-backups "* | *" --restore "*) exec "$server" "$@" ;;
    *" --sentinel "*) ;;
    *" --port "*) port=$(echo " $* " | sed 's/.* --port \\([0-9]*\\).*/\\1/') ;;
    *) set -- "$@" --port "$port" ;;
esac
"$server" "$@" --bind 127.0.0.1 --pidfile "$pids/$$" || exit
# A daemon listens before it has loaded its data, and this script types faster than a reader.
while redis-cli -p "$port" info persistence 2>&1 | grep -q '^loading:1'; do :; done
"""


class Failure(Exception):
    """A page shows something that does not happen."""


@dataclass
class Block:
    line: int
    language: str
    text: str
    instructions: list[tuple[str, str]]

    def arguments(self, instruction: str) -> list[str]:
        return [argument for name, argument in self.instructions if name == instruction]


def blocks(page: str) -> Iterator[Block]:
    for fence in FENCE.finditer(page):
        line = page.count("\n", 0, fence.start("language")) + 1
        yield Block(line, fence["language"], fence["text"], re.findall(r"test: (\S+) ?(.*) -->", fence["comments"]))


def anchors(page: Path) -> set[str]:
    """The anchors that GitHub gives to the headings of a page."""
    found: set[str] = set()
    for heading in re.findall(r"^#+ (.*)", FENCE.sub("", page.read_text(encoding="utf-8")), re.MULTILINE):
        words = re.sub(r"\]\([^)]*\)", "", heading).lower()
        first = anchor = re.sub(r"[^\w -]", "", words).replace(" ", "-")
        repeats = 0
        while anchor in found:
            repeats += 1
            anchor = f"{first}-{repeats}"
        found.add(anchor)
    return found


def broken_links(page: Path) -> Iterator[str]:
    prose = re.sub(r"`[^`\n]*`", "", FENCE.sub("", page.read_text(encoding="utf-8")))
    for link in re.findall(r"\]\((?!\w+:)([^)\s]+)\)", prose):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists():
            yield f"{link}: no such file"
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield f"{link}: no such heading"


def free_ports() -> dict[str, str]:
    """A free port for each of PORTS. With their bus ports, they lie below those that the kernel hands out."""
    for _ in range(100):
        first = random.randrange(10000, 20000)
        ports = range(first, first + len(PORTS))
        with contextlib.suppress(OSError):
            for port in ports:
                for offset in (0, BUS_PORT_OFFSET):
                    socket.create_server(("127.0.0.1", port + offset)).close()
            return {str(shown): str(used) for shown, used in zip(PORTS, ports, strict=True)}
    sys.exit("found no free ports")


def matches(shown: str, printed: str) -> bool:
    pattern = "".join(
        r"(?:.*\n)*" if line.strip() == "..." else ".*".join(map(re.escape, line.rstrip().split("..."))) + r"\n"
        for line in shown.rstrip().splitlines()
    )
    return re.fullmatch(pattern, "".join(f"{line.rstrip()}\n" for line in printed.rstrip().splitlines())) is not None


class Terminal:
    """The folder, ports and servers of one page. The programs on its PATH are wrappers that keep to them."""

    def __init__(self, folder: Path, squall: Path, server: Path) -> None:
        self.ports = free_ports()
        self.work, self.programs, self.pids = folder / "work", folder / "bin", folder / "pids"
        self.has_own_server = False
        for path in (self.work, self.programs, self.pids):
            path.mkdir()
        left_by_runs = shutil.ignore_patterns("findings", "node_modules", "target")
        shutil.copytree(ROOT / "examples", self.work / "examples", ignore=left_by_runs)
        # A link to the folder in which the last script has ended.
        self.current = folder / "current"
        self.current.symlink_to(self.work)
        self.printed = ""
        port = self.ports["6379"]
        self.wrap("squall", f'exec {shlex.quote(str(squall))} "$@"')
        self.wrap("redis-cli", f'PATH=${{PATH#*:}} exec redis-cli -e --no-raw -p {port} "$@"')
        # `redis-server` itself has to stay the real program, which `squall` also runs in the simulator.
        for name, program in (("squall-server", str(server)), ("wrapped-redis-server", "redis-server")):
            settings = f"server={shlex.quote(program)} pids={shlex.quote(str(self.pids))} port={port}"
            self.wrap(name, settings + SERVER_WRAPPER)

    def wrap(self, name: str, script: str) -> None:
        (self.programs / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (self.programs / name).chmod(0o755)

    def close(self) -> None:
        for file in self.pids.iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                os.kill(int(file.read_text(encoding="utf-8")), signal.SIGKILL)

    def bash(self, script: str, stdin: str = "") -> tuple[int, str]:
        """The exit status and the output. That goes to a file, because a daemon could hold a pipe open."""
        environment = os.environ | {"PATH": f"{self.programs}:{os.environ['PATH']}", "TMPDIR": str(self.work)}
        keep_folder = shlex.quote(f'ln -sfn "$PWD" {shlex.quote(str(self.current))}')
        with tempfile.TemporaryFile("w+", encoding="utf-8") as output:
            process = subprocess.Popen(
                ["bash", "-e", "-o", "pipefail", "-c", f"trap {keep_folder} EXIT; {script}"],
                cwd=self.current.resolve(),
                env=environment,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
            try:
                process.communicate(stdin.encode(), timeout=COMMAND_SECONDS_MAX)
            except subprocess.TimeoutExpired:
                raise Failure(f"{script}\ndid not end within {COMMAND_SECONDS_MAX} s") from None
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
                    process.wait()
            output.seek(0)
            return process.returncode, output.read()

    def expect(self, block: Block, script: str, shown: str = "...", stdin: str = "") -> None:
        statuses = {0, *map(int, block.arguments("exit"))}
        deadline = time.monotonic() + (EVENTUALLY_SECONDS_MAX if block.arguments("eventually") else 0)
        while True:
            status, printed = self.bash(script, stdin)
            if status in statuses and matches(shown, printed):
                self.printed = printed
                return
            if time.monotonic() >= deadline:
                command = (stdin or script).strip()
                raise Failure(f"{command}\nended with status {status}, and printed:\n{printed}\nThe page has:\n{shown}")
            time.sleep(POLL_SECONDS)

    def run(self, block: Block) -> None:
        text = re.sub(r"cargo run --bin (\S+) --", r"\1", block.text)
        for replacement in block.arguments("replace"):
            old, new = shlex.split(replacement)
            if old not in text:
                raise Failure(f"the block has no '{old}' to replace")
            text = text.replace(old, new)
        text = re.sub(r"\b\d{4,5}\b", lambda number: self.ports.get(number[0], number[0]), text)
        names = block.arguments("file")
        if OTHER_MACHINE.search(text):
            raise Failure("the block names another machine: use 127.0.0.1, or skip it")
        if names:
            (self.current / names[0]).write_text(text, encoding="utf-8")
        elif block.arguments("output"):
            if not matches(text, self.printed):
                raise Failure(f"the block before has printed:\n{self.printed}\nThe page has:\n{text}")
        elif block.language == "conf":
            (self.current / "checked.conf").write_text(text, encoding="utf-8")
            self.expect(block, f"squall-server --check checked.conf --port {self.ports[str(UNUSED_PORT)]}")
        elif block.language == "sh":
            self.expect(block, text)
        elif block.language == "console":
            for command, shown in exchanges(text, "$"):
                self.expect(block, command, shown)
        else:
            if not self.has_own_server:
                self.expect(block, "squall-server --save '' --daemonize yes")
                self.has_own_server = True
            for command, shown in exchanges(text, ">"):
                self.expect(block, "redis-cli", shown, stdin=f"{command}\n")


def exchanges(text: str, prompt: str) -> list[tuple[str, str]]:
    """The commands of a transcript, each with its output."""
    before, *parts = re.split(rf"^{re.escape(prompt)} (.*)\n", text, flags=re.MULTILINE)
    if before:
        raise Failure(f"the block does not begin with '{prompt} '")
    return list(zip(parts[::2], parts[1::2], strict=True))


def run_page(name: str, squall: Path, server: Path) -> int:
    """Runs the blocks of a page up to the first failure, and returns how many ran."""
    page = (ROOT / name).read_text(encoding="utf-8")
    found = list(blocks(page))
    if page.count("```") != 2 * len(found) or page.count("<!-- test:") != sum(len(b.instructions) for b in found):
        raise Failure(f"{name}: a block is indented or not closed, or an instruction is not right before a block")
    ran = 0
    with (
        tempfile.TemporaryDirectory() as folder,
        contextlib.closing(Terminal(Path(folder), squall, server)) as terminal,
    ):
        for block in found:
            try:
                if not block.language:
                    raise Failure("the block names no language")
                if unknown := {instruction for instruction, _ in block.instructions} - INSTRUCTIONS:
                    raise Failure(f"unknown instruction: {', '.join(unknown)}")
                if reasons := block.arguments("skip"):
                    print(f"not run: {name}:{block.line}: {reasons[0]}")
                elif block.language in RUN_LANGUAGES or block.arguments("file") or block.arguments("output"):
                    terminal.run(block)
                    ran += 1
                elif block.language != "mermaid":
                    print(f"not run: {name}:{block.line}: {block.language}")
            except Failure as failure:
                raise Failure(f"{name}:{block.line}: {failure}") from None
    return ran


def all_pages() -> Iterator[str]:
    for folder, folders, files in os.walk(ROOT):
        folders[:] = [name for name in folders if name not in ("target", "node_modules") and not name.startswith(".")]
        yield from (str(Path(folder, name).relative_to(ROOT)) for name in files if name.endswith(".md"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("squall", type=Path, help="the testbed's binary")
    parser.add_argument("server", type=Path, help="the server's binary")
    parser.add_argument("pages", nargs="*", help="paths from the repository's root; by default all pages")
    options = parser.parse_args()
    # As an exception, SIGTERM ends the servers too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    pages = options.pages or sorted(all_pages())
    failures = [f"{name}: {link}" for name in pages for link in broken_links(ROOT / name)]
    ran = 0
    for name in pages:
        if name in NOT_RUN:
            print(f"not run: {name}: {NOT_RUN[name]}")
            continue
        try:
            ran += run_page(name, options.squall.resolve(), options.server.resolve())
        except Failure as failure:
            failures.append(str(failure))
    for text in failures:
        print(f"\nFAILED {text}")
    print(f"\n{len(pages)} pages, {ran} blocks run, {len(failures)} failures")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
