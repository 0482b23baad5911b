"""The workers and jobs of the model test. Each appends what it really does to the records of its project."""

import http.client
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
VERSION = int(os.environ.get("VERSION", "0"))
STARTED = time.monotonic()
CONFIG = FOLDER.parent / "config"
IDENTITY = {
    "role": ROLE,
    "process": os.urandom(6).hex(),
    "version": VERSION,
    "secret": os.environ.get("PASSWORD", ""),
    "config": CONFIG.read_text() if ROLE == "web" else "",
}


def record(event: str) -> None:
    """One write in append mode, so the lines of all processes are complete and in their real order."""
    descriptor = os.open(FOLDER / "records", os.O_WRONLY | os.O_APPEND)
    os.write(descriptor, json.dumps({**IDENTITY, "event": event}).encode() + b"\n")
    os.close(descriptor)


def end(event: str) -> NoReturn:
    record(event)
    os._exit(1 if event == "failed" else 0)


def serve(listener: socket.socket) -> None:
    body = json.dumps({**IDENTITY, "is_faulty": BEHAVIOUR == "Faulty"})
    while True:
        connection, _ = listener.accept()
        threading.Thread(target=answer, args=(connection, body), daemon=True).start()


def answer(connection: socket.socket, body: str) -> None:
    try:
        with connection, connection.makefile("rb") as reader:
            request = reader.readline()
            while reader.readline().strip():
                pass
            is_visit, is_cold = b"/visit" in request, BEHAVIOUR == "WarmsUp" and time.monotonic() < STARTED + 5
            if is_visit and is_cold:
                record("visited_early")
            status = 500 if is_cold or (is_visit and (FOLDER / "errors").exists()) else 200
            connection.sendall(f"HTTP/1.0 {status} OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    except OSError:
        pass


def web() -> None:
    broken, crash = FOLDER / f"break-{VERSION}", FOLDER / f"crash-{IDENTITY['process']}"
    if BEHAVIOUR == "CrashesEarly" or "wrong" in str(IDENTITY["secret"]) or broken.exists():
        end("failed")
    if BEHAVIOUR == "Slow":
        time.sleep(4)
    if BEHAVIOUR != "NeverListens":
        address = os.environ.get("LISTEN") or os.environ["RING_INSTANCE_ADDRESS"]
        listener = socket.create_server((address, 8081 if BEHAVIOUR == "WrongPort" else 8080))
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
    if BEHAVIOUR == "CrashesLate":
        time.sleep(4)
        end("failed")
    while not broken.exists() and not crash.exists() and not (FOLDER / "crashes").exists():
        time.sleep(0.2)
    end("failed")


def migrate() -> None:
    # A job that does not wait for the snapshot then starts before its end.
    time.sleep(1 if ROLE == "snapshot" else 0.2)
    tried = FOLDER / f"tried-{VERSION}"
    if BEHAVIOUR == "Fails" or (BEHAVIOUR == "FailsOnce" and not tried.exists()):
        tried.touch()
        end("failed")
    if BEHAVIOUR == "Long":
        time.sleep(3)
        while (FOLDER / f"hold-{VERSION}").exists():
            time.sleep(0.2)


def smoke() -> None:
    for _ in range(8):
        connection = http.client.HTTPConnection("web", 8080, timeout=20)
        try:
            connection.request("GET", "/")
            reply = json.loads(connection.getresponse().read())
        except (OSError, ValueError, http.client.HTTPException) as error:
            print(f"web does not answer: {error!r}", flush=True)
            end("failed")
        if reply["version"] != VERSION:
            record("saw_other_version")
        if reply["is_faulty"]:
            end("failed")


signal.signal(signal.SIGTERM, lambda *_: end("stopped"))
record("started")
{"web": web, "snapshot": migrate, "migrate": migrate, "smoke": smoke, "extra": signal.pause}[ROLE]()
end("succeeded")
