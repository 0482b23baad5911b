"""The services of the Compose project. Each appends what it really does to the records of its project."""

import json
import os
import signal
import socket
import sys
import threading
import time
from pathlib import Path
from typing import NoReturn

ROLE, BEHAVIOUR, FOLDER = sys.argv[1], sys.argv[2], Path(sys.argv[3])
VERSION, PROCESS = int(os.environ["VERSION"]), os.urandom(6).hex()
BUILD = Path("/etc/image-tag").read_text().strip()
# Only the file of the database is in a volume.
DATA = Path("/data/rows" if ROLE == "db" else "/tmp/first-process")
# Each start of a container empties this folder.
READY = Path("/dev/shm/ready")


def record(event: str) -> None:
    """One write in append mode, so the lines of all processes are complete and in their real order."""
    line = {"role": ROLE, "event": event, "process": PROCESS, "version": VERSION, "build": BUILD, "data": DATA.read_text()}
    descriptor = os.open(FOLDER / "records", os.O_WRONLY | os.O_APPEND)
    os.write(descriptor, json.dumps(line).encode() + b"\n")
    os.close(descriptor)


def end(event: str) -> NoReturn:
    record(event)
    os._exit(1 if event == "failed" else 0)


def listen() -> socket.socket:
    listener = socket.create_server(("0.0.0.0", 8080))
    record("ready")
    READY.touch()
    return listener


def db() -> None:
    # A dependent that does not wait then starts before the database is ready.
    time.sleep(2)
    listener = listen()
    while True:
        connection, _ = listener.accept()
        with connection:
            if row := connection.recv(100).decode():
                DATA.write_text(f"{DATA.read_text()} {row}")
                record("stored")
                connection.sendall(b"ok")


def answer(connection: socket.socket) -> None:
    try:
        with connection, connection.makefile("rb") as reader:
            while reader.readline().strip():
                pass
            status = 500 if BEHAVIOUR == "AnswersErrors" else 200
            connection.sendall(f"HTTP/1.0 {status} OK\r\nContent-Length: 0\r\n\r\n".encode())
    except OSError:
        pass


def serve(listener: socket.socket) -> None:
    while True:
        threading.Thread(target=answer, args=(listener.accept()[0],), daemon=True).start()


def web() -> None:
    if BEHAVIOUR in ("Crashes", "Ends"):
        end("failed" if BEHAVIOUR == "Crashes" else "succeeded")
    threading.Thread(target=serve, args=(listen(),), daemon=True).start()
    while not (FOLDER / f"crash-{PROCESS}").exists():
        time.sleep(0.3)
    end("failed")


def task() -> None:
    while (FOLDER / f"hold-{ROLE}").exists():
        time.sleep(0.3)
    if (FOLDER / f"fail-{ROLE}").exists():
        end("failed")
    # The records judge the order, so a name that resolves late is no failure.
    for _ in range(60):
        try:
            with socket.create_connection(("db", 8080), timeout=5) as connection:
                connection.sendall(f"{ROLE}-{VERSION}".encode())
                if connection.recv(2):
                    return
        except OSError:
            pass
        time.sleep(0.5)
    end("failed")


if not DATA.exists():
    DATA.write_text(PROCESS)
signal.signal(signal.SIGTERM, lambda *_: end("stopped"))
record("started")
{"db": db, "web": web, "migrate": task, "seed": task, "tool": lambda: None}[ROLE]()
end("succeeded")
