"""A service that keeps writing over one connection, and opens another after an error or a timeout."""

import os
import socket
import time

TIMEOUT = 30
ADDRESS = (os.environ["REDIS_HOST"], int(os.environ["REDIS_PORT"]))

while True:
    try:
        with socket.create_connection(ADDRESS, TIMEOUT) as connection:
            while True:
                connection.sendall(b"*3\r\n$3\r\nSET\r\n$5\r\nstate\r\n$2\r\nup\r\n")
                if connection.recv(1000) != b"+OK\r\n":
                    raise ConnectionError
                time.sleep(0.5)
    except OSError:
        time.sleep(0.3)
