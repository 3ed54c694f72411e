"""Sends commands at fixed times, whatever the replies are, so that the truth about its traffic is known.

The variable STEPS has steps such as `500 a GET k`, separated by `;`: milliseconds, a node, and a command.
`close` and `shutdown` do that to the socket. After `fragile`, the first failure ends all steps, but not the process.
`500+100*3` repeats a step, and `#` is then its number. `a:7000` names a port. A `~` stands for a space within a word.
"""

import os
import socket
import time

connections: dict[str, socket.socket] = {}


def is_open(connection: socket.socket) -> bool:
    try:
        while connection.recv(65536, socket.MSG_DONTWAIT):
            pass
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def send(node: str, words: list[str]) -> None:
    if node in connections and (not is_open(connections[node]) or words == ["close"]):
        connections.pop(node).close()
    if words == ["shutdown"]:
        connections[node].shutdown(socket.SHUT_WR)
    if words in (["close"], ["shutdown"]):
        return
    if node not in connections:
        host, _, port = node.partition(":")
        connections[node] = socket.socket()
        connections[node].connect((host.encode(), int(port or 6379)))
    connections[node].sendall((f"*{len(words)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in words)).encode())


steps = []
for step in os.environ["STEPS"].split(";"):
    when, node, *words = step.split()
    first, interval, count = [*map(int, when.replace("*", "+").split("+")), 0, 1][:3]
    for n in range(count):
        steps.append((first + n * interval, node, [w.replace("#", str(n)).replace("~", " ") for w in words]))

send(os.environ["REDIS_HOST"], ["PING"])
begin = time.monotonic()
is_fragile = False
for at, node, words in sorted(steps, key=lambda step: step[0]):
    if words == ["fragile"]:
        is_fragile = True
        continue
    time.sleep(max(0, begin + at / 1000 - time.monotonic()))
    try:
        send(node, words)
    except OSError as error:
        print("error:", error)
        if is_fragile:
            time.sleep(10**6)
time.sleep(1.5)
