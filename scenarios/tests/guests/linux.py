"""Checks from the inside that a simulated machine behaves as Linux does. Its output must be the same in each run."""

import asyncio
import ctypes
import errno
import fcntl
import multiprocessing
import os
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import uuid

LIBC = ctypes.CDLL(None, use_errno=True)
SERVER = (os.environ["REDIS_HOST"], int(os.environ["REDIS_PORT"]))


class Took:
    def __init__(self, seconds):
        self.seconds = seconds

    def __enter__(self):
        self.begun = time.monotonic()

    def __exit__(self, *error):
        took = time.monotonic() - self.begun
        assert error[0] or self.seconds <= took < self.seconds + 0.05, (took, self.seconds)


def fails_with(number, call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno == number, error
    else:
        raise AssertionError(f"no error {number}")


def pair():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        near = socket.create_connection(listener.getsockname())
        far, peer = listener.accept()
        assert peer == near.getsockname() and near.getpeername() == listener.getsockname()
        return near, far


def timeouts():
    with Took(1000):
        time.sleep(1000)
    with Took(2):
        assert not threading.Event().wait(2)
    reader, writer = os.pipe()
    with Took(3):
        assert select.select([reader], [], [], 3) == ([], [], [])
    for poller, timeout in [(select.poll(), 4000), (select.epoll(), 4)]:
        poller.register(reader, select.POLLIN)
        with Took(4):
            assert poller.poll(timeout) == []
    near, far = pair()
    near.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", 5, 0))
    with Took(5):
        fails_with(errno.EAGAIN, near.recv, 1)
    with Took(0.2):
        end = time.time() + 0.201
        while time.time() < end:
            pass


def many_threads_with_one_deadline():
    deadline = struct.pack("ll", int(time.monotonic()) + 2, 0)
    arguments = [time.CLOCK_MONOTONIC, 1, deadline, None]
    threads = [threading.Thread(target=LIBC.clock_nanosleep, args=arguments) for _ in range(300)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]


def alarm_interrupts_the_main_thread():
    class Alarm(Exception):
        pass

    def ring(*_):
        raise Alarm

    signal.signal(signal.SIGALRM, ring)
    stop = threading.Event()
    threads = [threading.Thread(target=stop.wait) for _ in range(4)]
    [thread.start() for thread in threads]
    reader, writer = os.pipe()
    for wait in [lambda: time.sleep(60), lambda: os.read(reader, 1), stop.wait, signal.pause]:
        with Took(2):
            signal.alarm(2)
            try:
                wait()
            except Alarm:
                continue
        raise AssertionError("no alarm")
    stop.set()


def timers():
    ticks = []
    signal.signal(signal.SIGALRM, lambda *_: ticks.append(1))
    signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
    with Took(1.05):
        time.sleep(1.05)
    signal.setitimer(signal.ITIMER_REAL, 0)
    assert len(ticks) == 10, ticks
    timer = LIBC.timerfd_create(time.CLOCK_MONOTONIC, 0)
    assert LIBC.timerfd_settime(timer, 0, struct.pack("llll", 1, 0, 2, 0), None) == 0
    with Took(1.99):
        assert os.read(timer, 8) == struct.pack("Q", 1)
    time.sleep(3.5)
    assert select.select([timer], [], [], 0)[0] and os.read(timer, 8) == struct.pack("Q", 3)
    os.close(timer)
    with Took(7):
        assert subprocess.run(["timeout", "7", "sleep", "100"]).returncode == 124
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    assert signal.sigtimedwait([signal.SIGUSR1], 1) is None
    threading.Timer(1, os.kill, [os.getpid(), signal.SIGUSR1]).start()
    assert signal.sigwait([signal.SIGUSR1]) == signal.SIGUSR1


def square(number):
    time.sleep(random.random())
    return number * number, os.getpid()


def children():
    assert subprocess.check_output("seq 100000 | sort -rn | head -1", shell=True) == b"100000\n"
    for how in [signal.SIGTERM, signal.SIGKILL]:
        child = subprocess.Popen(["sleep", "100"])
        time.sleep(1)
        child.send_signal(how)
        assert child.wait() == -how
    for method in ["fork", "spawn"]:
        with multiprocessing.get_context(method).Pool(2) as pool:
            print(pool.map(square, range(5)))
    code = "import os, threading, time; threading.Thread(target=os.execlp, args=['echo'] * 3).start(); time.sleep(9)"
    assert subprocess.check_output([sys.executable, "-c", code]) == b"echo\n"

    async def wait_for_child():
        return await (await asyncio.create_subprocess_exec("sleep", "3")).wait()

    with Took(3):
        assert asyncio.run(wait_for_child()) == 0


def large_transfers():
    data = random.randbytes(3 << 20)
    near, far = pair()
    sender = threading.Thread(target=lambda: print(near.sendmsg([data[:1000], data[1000:]]), near.close()))
    sender.start()
    assert far.recv(len(data), socket.MSG_WAITALL) == data and far.recv(1) == b""
    sender.join()
    assert subprocess.run(["cat"], input=data, capture_output=True).stdout == data


def socket_errors():
    late = socket.socket()
    fails_with(errno.ENOTCONN, late.recv, 1)
    fails_with(errno.ECONNREFUSED, late.connect, ("127.0.0.1", 7000))
    for _ in range(2):
        with socket.create_server(("", 7000)):
            fails_with(errno.EADDRINUSE, socket.create_server, ("", 7000))
    with socket.create_server(("", 7000)):
        late.connect(("localhost", 7000))
    near, far = pair()
    near.send(b"unread")
    time.sleep(1)
    far.close()
    fails_with(errno.ECONNRESET, near.recv, 1)
    fails_with(errno.EPIPE, near.send, b"x")
    near, far = pair()
    near.shutdown(socket.SHUT_WR)
    assert far.recv(1) == b"" and far.send(b"x") == 1 and near.recv(1) == b"x"
    for _ in range(300):
        socket.create_connection(SERVER).close()


def names():
    assert socket.gethostname() == socket.getfqdn() == "program"
    assert socket.gethostbyname("a") == "10.0.0.1"
    assert socket.getaddrinfo("a", 1, socket.AF_INET, flags=socket.AI_ADDRCONFIG)[0][4] == ("10.0.0.1", 1)
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.sendto(b"id\1\0\0\1\0\0\0\0\0\0\1a\0\0\1\0\1", ("127.0.0.1", 53))
        reply, server = udp.recvfrom(512)
        assert reply.endswith(bytes([10, 0, 0, 1])) and server == ("127.0.0.1", 53)
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{folder}/socket")
        listener.listen()
        socket.socket(socket.AF_UNIX).connect(f"{folder}/socket")


def files():
    assert not os.path.exists("written-by-a-guest")
    assert not any(os.access(path, os.W_OK) for path in ["/etc", "/proc/sys/vm/overcommit_memory"])
    with open("written-by-a-guest", "w", buffering=1) as file:
        time.sleep(5)
        file.write("line\n")
        assert abs(os.stat("written-by-a-guest").st_mtime - time.time()) < 0.01
        fcntl.flock(file, fcntl.LOCK_EX)
        threading.Timer(2, fcntl.flock, [file, fcntl.LOCK_UN]).start()
        with open("written-by-a-guest") as other, Took(1.99):
            fcntl.flock(other, fcntl.LOCK_EX)
    print(os.stat("written-by-a-guest"), os.stat("."), os.fstat(1), os.statvfs("."))
    for name in ["self/stat", "self/status", "meminfo", "stat", "uptime", "sys/kernel/random/uuid"]:
        with open(f"/proc/{name}") as file:
            print(name, hash(file.read()))


def entropy():
    with open("/dev/urandom", "rb") as file:
        print(file.read(4), os.urandom(4), uuid.uuid4(), id(object()), {"a", "b", "c"}, os.times(), time.process_time())
    assert os.cpu_count() == 1


if __name__ == "__main__":
    socket.create_connection(SERVER).sendall(b"PING\r\n")
    checks = [timeouts, alarm_interrupts_the_main_thread, timers, children, large_transfers, socket_errors]
    for check in [*checks, many_threads_with_one_deadline, names, files, entropy]:
        check()
        print(check.__name__, "ok")
