"""An echo server on the machine `echo`, and a client that prints what becomes of one datagram a second."""

import socket
import time

udp = socket.socket(type=socket.SOCK_DGRAM)
if socket.gethostname() == "echo":
    udp.bind(("", 7))
    while True:
        udp.sendto(*udp.recvfrom(99))
udp.connect(("echo", 7))
udp.settimeout(0.4)
time.sleep(1)
begun = time.monotonic()
udp.send(b"begin")
udp.recv(99)
for second in range(7):
    time.sleep(begun + second + 0.5 - time.monotonic())
    udp.send(b"%d" % second)
    try:
        print(udp.recv(99).decode())
    except OSError as error:
        print(type(error).__name__)
