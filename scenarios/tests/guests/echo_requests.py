"""A web server that prints each request as JSON. It counts them in Redis, unless STATUS names another than 200."""

import json
import os
import socket

status = os.environ.get("STATUS", "200")
redis = socket.create_connection((os.environ["REDIS_HOST"], 6379))
listener = socket.create_server(("", 8000))
while True:
    with listener.accept()[0] as connection, connection.makefile("rb") as request:
        line = request.readline().decode().rsplit(" ", 1)[0]
        headers = {}
        while header := request.readline().decode().strip():
            name, _, value = header.partition(": ")
            headers[name.lower()] = value
        body = request.read(int(headers.get("content-length", 0))).decode()
        print(json.dumps({"line": line, "body": body, **headers}))
        if status == "200":
            redis.sendall(b"INCR requests\r\n")
        cookie = "Set-Cookie: session=fresh; Path=/\r\n" if line == "POST /login" else ""
        connection.sendall(f"HTTP/1.1 {status} Status\r\n{cookie}Content-Length: 0\r\n\r\n".encode())
