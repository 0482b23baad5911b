"""Keeps rows in two volumes, and logs the rows with which it starts. The argument is the folder of the test."""

import os
import socket
import sys
from pathlib import Path

folder = Path(sys.argv[1])


def rows(volume: str) -> str:
    file = folder / volume / "rows"
    return file.read_text() if file.exists() else ""


with (folder / "starts").open("a") as starts:
    starts.write(rows("db") + "\n")
(folder / "socket").unlink(missing_ok=True)
server = socket.socket(socket.AF_UNIX)
server.bind(str(folder / "socket"))
server.listen()
while True:
    with server.accept()[0] as client:
        request = client.recv(100).decode()
        if request == "crash":
            os._exit(1)
        for volume in ["db", "cache"] if request.startswith("+") else []:
            with (folder / volume / "rows").open("a") as file:
                file.write(("c" if volume == "cache" else "") + request[1:] + " ")
        client.sendall(f"{rows('db')}|{rows('cache')}".encode())
