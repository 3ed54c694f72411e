#!/usr/bin/env python3
"""Builds the README and all pages that it leads to into a searchable website, in target/website/html.

The pages are written for GitHub, so MkDocs gets adapted copies. The first run installs the tools with pip and npm.
"""

import argparse
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
ROOT = FOLDER.parent.parent
OUT = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "website"
TOOLS, PAGES, HTML = OUT / "tools", OUT / "pages", OUT / "html"
# Without a copy of its own, the theme would load Mermaid from another server.
MERMAID = "@mermaid-js/tiny@11.17.2"
PICTURES = {".svg", ".png"}
CODE_OR_LINK = re.compile(r"^```.*?^```$|`[^`\n]*`|\]\((?!\w+:)(?P<path>[^)#\s]+)", re.MULTILINE | re.DOTALL)


def run(*command: str | Path) -> None:
    if not shutil.which(command[0]):
        sys.exit(f"{command[0]} is not installed")
    if subprocess.run(command).returncode:
        sys.exit(f"failed: {' '.join(map(str, command))}")


def install_tools() -> None:
    requirements, installed = FOLDER / "requirements.txt", TOOLS / "installed.txt"
    wanted = f"{requirements.read_text(encoding='utf-8')}{MERMAID}\n{sys.version}\n"
    if installed.exists() and installed.read_text(encoding="utf-8") == wanted:
        return
    run(sys.executable, "-m", "venv", "--clear", TOOLS)
    run(TOOLS / "bin/python", "-m", "pip", "install", "--quiet", "--no-compile", "--requirement", requirements)
    run("npm", "install", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix", TOOLS, MERMAID)
    installed.write_text(wanted, encoding="utf-8")


def source_page(path: Path) -> str:
    """A page for a linked source file or folder, which GitHub would show by itself."""
    if path.is_dir():
        files = sorted(file.name for file in path.iterdir() if file.is_file() and not file.name.startswith("."))
        body = "\n".join(f"- [`{name}`]({path.name}/{name})" for name in files)
    else:
        body = f"```{path.suffix[1:] or 'text'}\n{path.read_text(encoding='utf-8').rstrip()}\n```"
    return f"---\nsearch: {{ exclude: true }}\n---\n# {path.relative_to(ROOT)}\n\n{body}\n"


def unescape_pipes(row: re.Match[str]) -> str:
    """GitHub needs a backslash before a pipe in a table's code, where MkDocs would show it."""
    return re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), row[0])


def stage(path: Path) -> Path:
    """Copies a file and all that it links to, and returns its copy."""
    # MkDocs leaves out hidden folders, such as .ci.
    copy = PAGES / str(path.relative_to(ROOT)).removeprefix(".")
    if path.suffix not in {".md", *PICTURES}:
        copy = copy.with_name(f"{copy.name}.source.md")
    if copy.exists():
        return copy
    copy.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix in PICTURES:
        return shutil.copyfile(path, copy)
    # Pages link to each other in cycles.
    copy.touch()

    def follow(link: re.Match[str]) -> str:
        if not link["path"]:
            return link[0]
        target = (path.parent / link["path"]).resolve()
        if not target.exists() or not target.is_relative_to(ROOT):
            sys.exit(f"{path.relative_to(ROOT)}: {link['path']}: no such file in the repository")
        return f"]({os.path.relpath(stage(target), copy.parent)}"

    text = path.read_text(encoding="utf-8") if path.suffix == ".md" else source_page(path)
    text = re.sub(r"^\|.*", unescape_pipes, CODE_OR_LINK.sub(follow, text), flags=re.MULTILINE)
    if "```mermaid" in text:
        text += f'\n<script src="{os.path.relpath(PAGES / "mermaid.js", copy.parent)}"></script>\n'
    copy.write_text(text, encoding="utf-8")
    return copy


def navigation() -> list[object]:
    """The sections and pages of the index, docs/README.md."""
    index = (ROOT / "docs/README.md").read_text(encoding="utf-8")
    sections: list[object] = [{"Overview": "README.md"}, {"All pages": "docs/README.md"}]
    for section in index.split("\n## ")[1:]:
        links = re.findall(r"\[(.*?)\]\((.*?)\)", section)
        pages = [{title: os.path.normpath(f"docs/{page}")} for title, page in links]
        sections.append({section.splitlines()[0]: pages})
    return sections


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--serve", nargs="?", const="8000", metavar="PORT", help="then serve it on 127.0.0.1")
    options = parser.parse_args()
    install_tools()
    shutil.rmtree(PAGES, ignore_errors=True)
    stage(ROOT / "README.md")
    shutil.copy(FOLDER / "style.css", PAGES)
    shutil.copy(TOOLS / "node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js", PAGES / "mermaid.js")
    config = {"INHERIT": FOLDER / "mkdocs.yml", "docs_dir": PAGES, "site_dir": HTML, "nav": navigation()}
    (OUT / "mkdocs.yml").write_text(json.dumps(config, default=str), encoding="utf-8")
    run(TOOLS / "bin/python", "-m", "mkdocs", "build", "--config-file", OUT / "mkdocs.yml")
    if options.serve:
        with contextlib.suppress(KeyboardInterrupt):
            run(sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "--directory", HTML, options.serve)


if __name__ == "__main__":
    main()
