#!/usr/bin/env python3
"""Tests the direct mode of `squall test`, as a user without privileges for whom ptrace and namespaces are forbidden.

usage: scenarios/suite/end-to-end/direct.py SQUALL [-k PATTERN]

It needs redis-server, uvloop and the packages of examples/suites. NODE_PATH is the folder with ioredis, redis and jest.
`.ci/weekly` compares the mode with the simulator.
"""

import contextlib
import ctypes
import errno
import json
import os
import platform
import select
import shutil
import signal
import socket
import stat
import struct
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path
from typing import Any

EXAMPLES = Path(__file__).resolve().parents[3] / "examples" / "suites"
NOBODY = 65534
# This only ends a test that has failed.
SECONDS_MAX = 600
# The numbers of ptrace, unshare, setns, clone and clone3.
SYSTEM_CALLS = {"x86_64": (101, 272, 308, 56, 435), "aarch64": (117, 97, 268, 220, 435)}
NAMESPACE_FLAGS = 0x7E020000
PYTEST = "python3 -m pytest"
LOST_UPDATE = """
    import os, redis
    db = redis.Redis.from_url(os.environ.get("APP_URL") or os.environ["REDIS_URL"])
    def add(n):
        total = int(db.get("sum") or 0) + n
        db.set("sum", total)
"""


def forbid_tracing_and_namespaces() -> None:
    """Installs a seccomp filter like that of a container, for this process and its descendants."""
    load, jump_if_equal, jump_if_any_bit, give = 0x20, 0x15, 0x45, 0x06
    fail_with, allow = 0x0005_0000, 0x7FFF_0000
    number_of_call, first_argument = 0, 16
    *forbidden, clone, clone3 = SYSTEM_CALLS[platform.machine()]
    program = [(load, 0, 0, number_of_call)]
    for call in forbidden:
        program += [(jump_if_equal, 0, 1, call), (give, 0, 0, fail_with | errno.EPERM)]
    # A filter cannot read the flags of clone3. After this error, the C library uses clone.
    program += [(jump_if_equal, 0, 1, clone3), (give, 0, 0, fail_with | errno.ENOSYS)]
    program += [(jump_if_equal, 0, 3, clone), (load, 0, 0, first_argument), (jump_if_any_bit, 0, 1, NAMESPACE_FLAGS)]
    program += [(give, 0, 0, fail_with | errno.EPERM), (give, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    description = struct.pack("HP", len(program), ctypes.addressof(code))
    set_no_new_privileges, set_seccomp, filter_mode = 38, 22, 2
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(set_no_new_privileges, 1, 0, 0, 0) or prctl(set_seccomp, filter_mode, description, 0, 0):
        raise OSError(ctypes.get_errno(), "the seccomp filter cannot be installed")


def ids(report: dict[str, Any]) -> set[str]:
    return {finding["id"] for finding in report["findings"]}


class Project(unittest.TestCase):
    """Each test has an empty project. Its home folder has copies of the program and of the examples."""

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.temporary = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {**os.environ, "TMPDIR": str(self.temporary), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(textwrap.dedent(text))

    def start(self, command: str, *options: str, is_direct: bool = True) -> subprocess.Popen[str]:
        mode = ["--mode", "direct"] if is_direct else []
        words = [str(Path.home() / "squall"), "test", *mode, *options, "--", command]
        pipe = subprocess.PIPE
        squall = subprocess.Popen(words, cwd=self.folder, env=self.environment, stdout=pipe, stderr=pipe, text=True)
        self.enterContext(squall)
        self.addCleanup(squall.kill)
        return squall

    def report(self, command: str, *options: str) -> dict[str, Any]:
        output, errors = self.start(command, "--json", *options).communicate(timeout=SECONDS_MAX)
        self.assertTrue(output, errors)
        self.assertRegex(errors, "^direct mode: your tests run many times")
        self.assertEqual(list(self.temporary.iterdir()), [])
        report: dict[str, Any] = json.loads(output)
        return report

    def assert_finds(self, expected: str, command: str, *options: str) -> None:
        report = self.report(command, *options)
        self.assertEqual((ids(report), report["inconclusive"]), (set(expected.split()), None), report)
        self.assertEqual(report["coverage"]["lines_judged"], report["coverage"]["lines"], report)


class Consent(Project):
    def test_nothing_runs_unless_the_mode_is_asked_for(self) -> None:
        squall = self.start("touch has-run", is_direct=False)
        self.assertIn("--mode direct runs your tests", squall.communicate(timeout=SECONDS_MAX)[1])
        self.assertEqual((squall.returncode, list(self.folder.iterdir())), (2, []))


class Findings(Project):
    def test_the_python_examples(self) -> None:
        self.folder = Path.home() / "examples" / "python"
        expected = """
            doubled-write:add_fine race:book_seat partial-operation:lend silent-failure:reserve stall:watch_returns
            missing-ttl:start_password_reset foreign-unlock:unlock_catalogue race:Depot.add_weight race:book_room
            stall:Depot.follow_scans silent-failure:unsubscribe partial-operation:vote"""
        self.assert_finds(expected, PYTEST)
        self.assert_finds("", f"FIXED=1 {PYTEST}")

    def test_the_bugs_of_the_jest_examples(self) -> None:
        self.folder = Path.home() / "examples" / "jest"
        jest = """node "$(node -p 'require.resolve("jest/bin/jest")')" """
        expected = """
            doubled-write:ioredis race:claimNickname missing-ttl:markOnline stall:onCall silent-failure:post
            foreign-unlock:Game.closeSeason race:Game.configure partial-operation:Game.gift"""
        self.assert_finds(expected, jest)

    def test_python_has_the_time_of_the_server_behind_a_wrapper(self) -> None:
        self.write("app.py", LOST_UPDATE)
        tests = """
            import app, datetime, pickle, time
            def test_add():
                app.add(5)
                app.db.set("brief", 1, ex=200)
                pickle.loads(pickle.dumps(time.sleep))(201)
                assert not app.db.exists("brief")
                for now in (time.time(), datetime.datetime.now().timestamp()):
                    assert abs(app.db.time()[0] - now) < 100
        """
        self.write("test_app.py", tests)
        self.assert_finds("race:add", f"PYTHONPATH=. PYTEST_PLUGINS= {PYTEST}", "--only", "race", "--for", "3m")

    def test_a_command_without_a_plugin_and_one_that_repairs(self) -> None:
        client = "import os, redis\ndb = redis.Redis.from_url(os.environ['REDIS_URL'])\n"
        self.write("app.py", f"{client}db.set('lock', 'a1', nx=True, ex=60)\ndb.incr('n')\ndb.delete('lock')\n")
        self.write("repair.py", f"{client}db.delete('session')\n")
        self.assertEqual(len(ids(self.report("python3 app.py", "--only", "foreign-unlock"))), 1)
        self.write("app.py", f"{client}def log_in():\n  db.set('session', 1)\n  db.expire('session', 1000)\n")
        self.write("test_app.py", "import app\ndef test_log_in(): app.log_in()\n")
        self.assert_finds("", PYTEST, "--only", "missing-ttl", "--repair", "python3 repair.py")

    def test_a_test_with_a_second_server_is_named_as_not_judged(self) -> None:
        self.write("app.py", LOST_UPDATE)
        tests = """
            import app, os, redis, subprocess
            def test_two_servers():
                subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", "own.sock"])
                app.add(5)
                assert not redis.Redis.from_url("unix://" + os.path.abspath("own.sock")).exists("sum")
        """
        self.write("test_app.py", tests)
        report = self.report(PYTEST)
        self.assertEqual((report["status"], report["failed_tests"]), ("inconclusive", []))
        self.assertIn("only the simulator", report["not_judged"][0]["reason"])


class RealServers(Project):
    """One decoy stands for the Redis at a port that `--port` names, as 6379 always is, and one for any other."""

    def setUp(self) -> None:
        super().setUp()
        self.decoys = [self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        usual, other = (str(decoy.getsockname()[1]) for decoy in self.decoys)
        self.environment |= {"USUAL": usual, "OTHER": other, "APP_URL": f"redis://127.0.0.1:{usual}"}
        self.options = ("--port", usual, "--only", "race")
        self.client = f"redis-cli -p {usual} ping"
        self.write("app.py", LOST_UPDATE)

    def tearDown(self) -> None:
        for decoy in self.decoys:
            while select.select([decoy], [], [], 0)[0]:
                with decoy.accept()[0] as connection, contextlib.suppress(ConnectionResetError):
                    self.assertEqual(connection.recv(100), b"")

    def test_no_client_in_python_reaches_them(self) -> None:
        tests = r"""
            import app, os, pytest, redis, socket, subprocess, sys
            def connect(name):
                return socket.create_connection(("127.0.0.1", int(os.environ[name])), timeout=60)
            def test_add():
                app.add(5)
            def test_unknown_client():
                usual = connect("USUAL")
                usual.sendall(b"PING\r\n")
                assert usual.recv(100) == b"+PONG\r\n"
                with pytest.raises(ConnectionRefusedError):
                    connect("OTHER").sendall(b"*1\r\n$4\r\nPING\r\n")
            def test_uvloop():
                import asyncio, uvloop
                async def ping():
                    reader, writer = await asyncio.open_connection("127.0.0.1", os.environ["OTHER"])
                    writer.write(b"*1\r\n$4\r\nPING\r\n")
                    await writer.drain()
                with pytest.raises(ConnectionError):
                    uvloop.run(ping())
            def test_child_without_variables():
                code = "import app; app.db.ping()"
                kept = {name: os.environ.get(name, "") for name in ("APP_URL", "LD_LIBRARY_PATH")}
                subprocess.run([sys.executable, "-c", code], env=kept, check=True)
            def test_no_server():
                with pytest.raises(redis.ConnectionError):
                    redis.Redis.from_url("redis://127.0.0.1:" + os.environ["OTHER"]).ping()
            def test_shutdown():
                redis.Redis.from_url("redis://127.0.0.1:" + os.environ["OTHER"]).shutdown()
        """
        self.write("test_app.py", tests)
        self.assert_finds("race:add", f"cd . && {PYTEST} -k 'not (slow)'", *self.options)

    def test_no_client_in_node_reaches_them(self) -> None:
        app = """
            exports.add = async function add(db, n) {
              const total = Number(await db.get('sum')) + n;
              await db.set('sum', total);
            };
        """
        tests = r"""
            const { test } = require('node:test');
            const assert = require('assert'), net = require('net'), Redis = require('ioredis');
            const { once } = require('events');
            const { USUAL, OTHER } = process.env;
            const client = (port) => new Redis(Number(port), '127.0.0.1', { retryStrategy: null }).on('error', Boolean);
            function ping(port) {
              const socket = net.connect(port, '127.0.0.1');
              socket.write('*1\r\n$4\r\nPING\r\n');
              return once(socket, 'data');
            }
            test('add', () => require('./app').add(client(USUAL), 5));
            test('unknown client', () => ping(USUAL).then(() => assert.rejects(ping(OTHER))));
            test('thread with its own variables', () => {
              const { Worker } = require('worker_threads');
              return once(new Worker('./thread.js', { env: { USUAL } }), 'exit');
            });
            test('no server', () => assert.rejects(client(OTHER).ping()));
            test('shutdown', () => assert.rejects(client(OTHER).shutdown()));
        """
        thread = r"require('net').connect(process.env.USUAL, '127.0.0.1').end('PING\r\n', () => process.exit());"
        self.write("thread.js", thread)
        self.write("app.js", app)
        self.write("app.test.js", tests)
        self.write("package.json", '{"scripts": {"test": "NODE_OPTIONS=--no-warnings node --test"}}')
        self.assert_finds("race:add", "npm test", *self.options)

    def test_a_command_that_could_reach_them_is_refused(self) -> None:
        self.write("check.sh", self.client)
        lines = [self.client, "sh check.sh", f"true; {self.client}", f"true && {self.client}", f"echo $({self.client})"]
        lines += ["env -i python3 app.py", "python3 -I app.py", f"PYTHONPATH=. {shutil.which('python3')} app.py"]
        for command, *options in [*([line] for line in lines), [PYTEST, "--repair", self.client]]:
            squall = self.start(command, *options, *self.options)
            self.assertIn("a real server listens at port", squall.communicate(timeout=SECONDS_MAX)[1], command)
            self.assertEqual(squall.returncode, 2)

    def test_a_program_that_a_test_starts_is_refused_too(self) -> None:
        self.write("test_app.py", f"import os\ndef test_flush(): os.system('{self.client}')\n")
        self.write("flush.py", f"import subprocess\nsubprocess.run({self.client.split()})\n")
        self.write("flush.js", f"try {{ require('child_process').execSync('{self.client}') }} catch {{}}")
        self.write("package.json", json.dumps({"scripts": {"test": self.client}}))
        self.write("loop.py", f"import asyncio, uvloop\nuvloop.run(asyncio.create_subprocess_shell('{self.client}'))\n")
        for command in (PYTEST, "python3 flush.py", "python3 loop.py", "node flush.js", "npm test"):
            self.assertIn("cannot keep `redis-cli` away", self.report(command, *self.options)["inconclusive"])

    def test_a_server_that_appears_during_the_run_is_protected_too(self) -> None:
        self.decoys.pop(0).close()
        port = self.environment["USUAL"]
        listen = f"import os, socket\nlate = socket.create_server(('127.0.0.1', {port}))\n"
        self.write("late.py", f"{listen}os.system('{self.client}')\n")
        start = f"() => require('child_process').execSync('{self.client}')"
        self.write("late.js", f"require('net').createServer().listen({port}, '127.0.0.1', {start})")
        for command in ("python3 late.py", "node late.js"):
            self.assertIn("cannot keep `redis-cli` away", self.report(command, *self.options)["inconclusive"])


class Processes(Project):
    def test_none_outlives_squall(self) -> None:
        """All processes share a connection to this test, which ends when the last of them does."""
        tests = """
            import os, signal, socket, subprocess
            line = socket.create_connection(("127.0.0.1", int(os.environ["WITNESS"])))
            subprocess.run("sleep 900 &", shell=True, stdout=line, start_new_session=True)
            daemon = "redis-server --port 0 --unixsocket own.sock --pidfile own.pid --daemonize yes"
            subprocess.run(daemon.split(), check=True, pass_fds=[line.fileno()])
            by_path = daemon.replace("own", "other").replace("redis-server", os.environ["SERVER"])
            subprocess.run(by_path.split(), check=True, pass_fds=[line.fileno()])
            def test_wait():
                subprocess.Popen(["env", "-i", "sleep", "900"], stdout=line, start_new_session=True)
                line.sendall(b"!")
                if os.environ["WAITS"]:
                    signal.pause()
        """
        self.write("test_app.py", tests)
        self.environment["SERVER"] = str(shutil.which("redis-server"))
        for ending in (None, signal.SIGINT, signal.SIGKILL):
            with self.subTest(ending), socket.create_server(("127.0.0.1", 0)) as witness:
                self.environment |= {"WITNESS": str(witness.getsockname()[1]), "WAITS": "1" if ending else ""}
                # After a signal, the keeper removes its folder while this test removes its own.
                self.environment["TMPDIR"] = tempfile.gettempdir()
                squall = self.start(PYTEST)
                witness.settimeout(SECONDS_MAX)
                line = self.enterContext(witness.accept()[0])
                line.settimeout(SECONDS_MAX)
                self.assertEqual(line.recv(1), b"!")
                if ending:
                    squall.send_signal(ending)
                self.assertEqual(line.recv(1), b"")
                squall.wait(SECONDS_MAX)


def is_reachable_for_others(folder: Path) -> bool:
    return all(step.stat().st_mode & stat.S_IXOTH for step in [folder, *folder.parents])


def shared(folder: Path, copy: Path) -> Path:
    """Returns the folder, or makes the copy and returns that if other users cannot reach the folder."""
    if is_reachable_for_others(folder):
        return folder
    # Hard links are quick, but work only within one file system.
    if subprocess.run(["cp", "-al", folder, copy], stderr=subprocess.DEVNULL).returncode != 0:
        shutil.rmtree(copy, ignore_errors=True)
        subprocess.run(["cp", "-a", folder, copy], check=True)
    subprocess.run(["find", copy, "-type", "d", "-exec", "chown", str(NOBODY), "{}", "+"], check=True)
    return copy


def share_python(copy: Path) -> None:
    """A Python in the home folder of root, as pyenv installs it, is out of reach for other users."""
    if shared(Path(sys.prefix), copy) != copy:
        return
    os.environ |= {"PATH": f"{copy}/bin:{os.environ['PATH']}", "LD_LIBRARY_PATH": f"{copy}/lib"}
    sys.path[:] = [folder.replace(sys.prefix, str(copy)) for folder in sys.path]


def main() -> None:
    if len(sys.argv) < 2 or "NODE_PATH" not in os.environ:
        sys.exit(__doc__)
    # The caller's own folder for temporary files may be private.
    tempfile.tempdir = "/tmp"
    with tempfile.TemporaryDirectory(prefix="direct-") as home:
        shutil.copy(sys.argv[1], Path(home) / "squall")
        shutil.copytree(EXAMPLES, Path(home) / "examples")
        modules = Path(os.environ["NODE_PATH"]).resolve()
        os.environ |= {"HOME": home, "NODE_PATH": str(modules)}
        # Without bytecode, each start of pytest would take seconds.
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
        if os.getuid() == 0:
            subprocess.run(["chown", "-R", str(NOBODY), home], check=True)
            share_python(Path(home) / "python")
            os.environ["NODE_PATH"] = str(shared(modules, Path(home) / "node_modules"))
            os.setgroups([])
            os.setgid(NOBODY)
            os.setuid(NOBODY)
        if sys.platform == "linux":
            forbid_tracing_and_namespaces()
        unittest.main(argv=[sys.argv[0], *sys.argv[2:]], verbosity=2)


if __name__ == "__main__":
    main()
