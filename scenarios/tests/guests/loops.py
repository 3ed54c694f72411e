"""A service with one thread for each argument. A thread repeats its command, and reconnects after each failure.

An argument such as `2 a SET k v` has a timeout in seconds or `never`, a host, and the command. The host `endpoint` is
the one that the simulator provides. After SUBSCRIBE, the thread reads messages.
"""

import contextlib
import os
import socket
import sys
import threading
import time


def repeat(timeout: str, host: str, *words: str) -> None:
    address = (os.environ["REDIS_HOST"] if host == "endpoint" else host, 6379)
    while True:
        with contextlib.suppress(OSError), socket.create_connection(address, 2) as connection:
            connection.settimeout(None if timeout == "never" else float(timeout))
            request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
            connection.sendall(request.encode())
            while connection.recv(4096)[:1] not in (b"", b"-"):
                if words[0] != "SUBSCRIBE":
                    time.sleep(0.5)
                    connection.sendall(request.encode())
        time.sleep(0.5)


for argument in sys.argv[1:]:
    threading.Thread(target=repeat, args=argument.split()).start()
