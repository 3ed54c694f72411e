"""The versions of Python and Node.js on which the plugins are tested, and their installation with their packages."""

import dataclasses
import hashlib
import os
import shutil
import subprocess
from pathlib import Path

PYTHON_PACKAGES = "pytest redis fakeredis httpx mock"
# vitest leaves vite to the project.
NODE_PACKAGES = "jest mocha vitest vite tsx ioredis ioredis-mock redis"


@dataclasses.dataclass(frozen=True)
class Runtime:
    # A package of conda-forge, such as `nodejs=26`, and those of pip or npm.
    interpreter: str
    packages: str

    @property
    def is_python(self) -> bool:
        return self.interpreter.startswith("python")


@dataclasses.dataclass(frozen=True)
class Installation:
    runtime: Runtime
    folder: Path

    def environment(self) -> dict[str, str]:
        """Leads to this interpreter, and to no packages but its own."""
        environment = {name: text for name, text in os.environ.items() if name not in ("NODE_PATH", "PYTHONPATH")}
        return environment | {"PATH": f"{self.folder}/bin:{os.environ['PATH']}"}

    def run(self, *words: str | Path) -> str:
        return subprocess.run(words, env=self.environment(), check=True, stdout=subprocess.PIPE, text=True).stdout

    def describe(self) -> str:
        """The versions that were chosen, which a failure of the weekly run needs."""
        if self.runtime.is_python:
            return " ".join((self.run("python", "--version") + self.run("python", "-m", "pip", "freeze")).split())
        listing = self.run("npm", "list", "--legacy-peer-deps", "--parseable", "--long", "--prefix", self.packages())
        packages = [line.split(":")[1] for line in listing.splitlines()[1:]]
        return " ".join(["Node.js", self.run("node", "--version").strip(), *packages])

    def packages(self) -> Path:
        return self.folder / "project"


# The oldest and the newest that are supported. All versions are fixed, so that the verdict depends only on the change.
OLDEST_PYTHON = Runtime("python=3.11.17", "pytest==9.2.0 redis==8.2.1 fakeredis==2.42.1 httpx==0.28.1 mock==5.2.0")
NEWEST_PYTHON = Runtime("python=3.15.1", "pytest==9.2.0 redis==8.2.1 fakeredis==2.42.1 httpx==0.28.1 mock==5.2.0")
NODE = Runtime(
    "nodejs=26.10.0",
    "jest@30.5.2 mocha@12.0.3 vitest@5.1.2 vite@8.4.6 tsx@4.23.18 ioredis@6.2.0 ioredis-mock@9.0.0 redis@6.4.0",
)
FIXED = [OLDEST_PYTHON, NEWEST_PYTHON, NODE]
# Each supported series, and whatever is the newest. pip and npm choose the newest packages that support it.
UNPINNED = [
    *(Runtime(f"python=3.{minor}", PYTHON_PACKAGES) for minor in range(11, 16)),
    Runtime("python", PYTHON_PACKAGES),
    Runtime("nodejs=26", NODE_PACKAGES),
    Runtime("nodejs", NODE_PACKAGES),
]


def install(runtime: Runtime, parent: Path) -> Installation:
    """Does nothing if `parent` has a complete installation of this runtime."""
    digest = hashlib.sha256(runtime.packages.encode()).hexdigest()[:8]
    installation = Installation(runtime, parent / f"{runtime.interpreter.replace('=', '-')}-{digest}")
    complete = installation.folder / "complete"
    if complete.exists():
        return installation
    shutil.rmtree(installation.folder, ignore_errors=True)
    create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge", "--prefix"]
    packages = runtime.packages.split()
    if runtime.is_python:
        installation.run(*create, installation.folder, runtime.interpreter, "pip")
        installation.run("python", "-m", "pip", "install", "--quiet", "--root-user-action", "ignore", *packages)
    else:
        installation.run(*create, installation.folder, runtime.interpreter)
        options = ["--loglevel", "error", "--no-fund", "--no-audit", "--legacy-peer-deps"]
        installation.run("npm", "install", *options, "--prefix", installation.packages(), *packages)
    complete.touch()
    return installation
