"""Changes files and loses power, again and again. Prints each state that it has found of each case, as JSON."""

import ctypes
import itertools
import json
import mmap
import os
import shutil
import sqlite3
import sys
import time
from collections.abc import Callable
from pathlib import Path

LIBC = ctypes.CDLL(None)
OLD, NEW = b"o" * 4096, b"n" * 4096
SEMAPHORE_KEY = 7


def mapped(file: int) -> mmap.mmap:
    pages = mmap.mmap(file, 0)
    pages[:] = NEW * 2
    return pages


def reopened(file: int, flags: int) -> int:
    return os.open(os.readlink(f"/proc/self/fd/{file}"), os.O_WRONLY | flags)


# Each gets a durable file of two old pages. A sync commits the journal, so those without one come last.
CASES: dict[str, Callable[[int], object]] = {
    "sync": lambda file: (os.write(file, NEW * 3), LIBC.sync()),
    "syncfs": lambda file: (os.write(file, NEW * 3), LIBC.syncfs(file)),
    "writeback": lambda file: (os.write(file, NEW * 3), LIBC.sleep(31)),
    "fsync": lambda file: (os.write(file, NEW * 3), LIBC.fsync(reopened(file, 0))),
    "fdatasync": lambda file: (os.write(file, NEW * 3), LIBC.fdatasync(file)),
    "O_SYNC": lambda file: os.write(reopened(file, os.O_SYNC), NEW * 3),
    "O_DSYNC of one page": lambda file: (os.write(file, NEW * 2), os.write(reopened(file, os.O_DSYNC), NEW)),
    "msync of one page": lambda file: mapped(file).flush(4096, 4096),
    "fsync of a mapping": lambda file: (mapped(file), LIBC.fsync(file)),
    "mapping": mapped,
    "pwrite": lambda file: os.pwrite(file, NEW, 4096),
    "writev": lambda file: os.writev(file, [NEW, NEW]),
    "append": lambda file: os.write(reopened(file, os.O_APPEND), NEW * 2),
    "ftruncate": lambda file: os.ftruncate(file, 4096),
    "O_TRUNC": lambda file: os.write(reopened(file, os.O_TRUNC), NEW),
}
# The journal mode of SQLite, and its `synchronous`.
DATABASES = ["wal full", "delete extra", "wal off"]


def pages(path: Path) -> str:
    data = path.read_bytes()
    return "".join({OLD: "o", NEW: "n"}.get(data[at : at + 4096], "?") for at in range(0, len(data), 4096))


def tree(folder: str) -> str:
    paths = sorted(Path(folder).rglob("*"))
    return " ".join(f"{path.relative_to(folder)}{'=' + pages(path) if path.is_file() else ''}" for path in paths)


def change() -> list[sqlite3.Connection]:
    for folder in ["names", "synced names"]:
        os.makedirs(f"{folder}/d")
        Path(folder, "a").write_bytes(OLD)
        Path(folder, "d/b").write_bytes(NEW)
    databases = [sqlite3.connect(name, isolation_level=None) for name in DATABASES]
    for name, database in zip(DATABASES, databases, strict=True):
        database.executescript("pragma journal_mode={}; pragma synchronous={}; create table t(a)".format(*name.split()))
    for name in CASES:
        Path(name).write_bytes(OLD * 2)
    Path("/dev/shm/left").touch()
    LIBC.semget(SEMAPHORE_KEY, 1, 0o1600)
    for name, case in CASES.items():
        if name == "mapping":
            for database, _ in itertools.product(databases, range(3)):
                database.execute("insert into t values (1)")
            change_names("synced names")
            os.fsync(os.open("synced names", os.O_RDONLY))
        case(os.open(name, os.O_RDWR))
    change_names("names")
    return databases


def change_names(folder: str) -> None:
    os.rename(f"{folder}/d/b", f"{folder}/a")
    os.rmdir(f"{folder}/d")
    os.unlink(f"{folder}/a")
    Path(folder, "c").touch()


def look() -> dict[str, str]:
    found = {name: pages(Path(name)) for name in CASES} | {name: tree(name) for name in ["names", "synced names"]}
    for name in DATABASES:
        found[name] = "all" if len(sqlite3.connect(name).execute("select * from t").fetchall()) == 3 else "fewer"
    found["memory"] = f"{os.path.exists('/dev/shm/left')} {LIBC.semget(SEMAPHORE_KEY, 1, 0) >= 0}"
    return found


def main() -> None:
    log = Path("log").absolute()
    rounds = json.loads(log.read_text()) if log.exists() else []
    os.makedirs("cases", exist_ok=True)
    os.chdir("cases")
    rounds += [look()] if log.exists() else []
    if len(rounds) == int(sys.argv[1]):
        print(json.dumps({name: sorted({found[name] for found in rounds}) for name in rounds[0]}))
        return
    log.write_text(json.dumps(rounds))
    shutil.rmtree(".", ignore_errors=True)
    _still_open = change()
    time.sleep(60)


main()
