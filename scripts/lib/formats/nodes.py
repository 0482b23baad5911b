"""Runs the nodes and the command line of one program on loopback."""

import contextlib
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ADMIN_PASSWORD = "password-of-the-admin"
# Seconds that one command or one wait may take.
DEADLINE = 90
# The authority is valid for 20 years. Certificates of hosts would expire after 90 days.
CERTIFICATE_LIFETIME = f"{19 * 365 * 24}h"
NODE_CONFIG = "[server.runtime.docker]\nenabled = false\n[server.runtime.podman]\nenabled = false\n"


class RecordError(Exception):
    """The program has not behaved as the recording expects."""


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Waits for a true result. A failed command counts as false."""
    end = time.monotonic() + DEADLINE
    cause = "timed out"
    while time.monotonic() < end:
        try:
            if condition():
                return
        except RecordError as error:
            cause = str(error)
        time.sleep(0.1)
    raise RecordError(f"waited {DEADLINE} seconds for {what}: {cause}")


@dataclass
class Node:
    name: str
    # The port of the API. The next one is the port for other nodes. An agent has none.
    port: int | None
    has_agent: bool
    process: subprocess.Popen[bytes] | None = None

    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def cluster_address(self) -> str:
        assert self.port is not None
        return f"127.0.0.1:{self.port + 1}"

    def flags(self) -> list[str]:
        if self.port is None:
            return []
        flags = ["--api-listen", f"127.0.0.1:{self.port}", "--advertise", self.cluster_address()]
        return flags if self.has_agent else [*flags, "--no-agent"]

    def end(self, how: signal.Signals) -> None:
        if self.process is not None:
            self.process.send_signal(how)
            self.process.wait(DEADLINE)
            self.process = None


class Cluster:
    """One host with both roles, or three control nodes and one agent. `root` has the folder `nodes` with their data directories."""

    def __init__(self, program: Path, root: Path, size: int, first_port: int) -> None:
        self.program = program
        self.root = root
        self.controls = [Node(f"c{n + 1}", first_port + 2 * n, has_agent=size == 1) for n in range(size)]
        self.agent = self.controls[0] if size == 1 else Node("a1", None, has_agent=True)
        self.nodes = self.controls if size == 1 else [*self.controls, self.agent]
        self.token = ""
        for folder in ("nodes", "logs", "config", "manifests"):
            (root / folder).mkdir()
        (root / "config/config.toml").write_text(NODE_CONFIG)

    def data_dir(self, node: Node) -> Path:
        return self.root / "nodes" / node.name

    def environment(self, **variables: str) -> dict[str, str]:
        return {"PATH": "/usr/bin:/bin", "HOME": str(self.root), "RING_CONFIG_DIR": str(self.root / "config"), **variables}

    def try_ring(self, *arguments: str, token: str | None = None) -> subprocess.CompletedProcess[str]:
        """Runs the command line in the folder of the manifests, by default as the administrator."""
        hosts = ",".join(node.url() for node in self.controls if node.process is not None)
        environment = self.environment(RING_HOST=hosts)
        token = self.token if token is None else token
        if token:
            environment["RING_TOKEN"] = token
        folder = self.root / "manifests"
        command = [str(self.program), *arguments]
        return subprocess.run(
            command, env=environment, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE, check=False
        )

    def ring(self, *arguments: str, token: str | None = None) -> str:
        done = self.try_ring(*arguments, token=token)
        if done.returncode != 0:
            raise RecordError(f"ring {' '.join(arguments)} has ended with {done.returncode}: {done.stderr}")
        return done.stdout.strip()

    def show(self, *arguments: str) -> Any:
        return json.loads(self.ring(*arguments, "-o", "json"))

    def log_in(self, user: str, password: str) -> str:
        """Returns the token of a new session."""
        self.ring("login", "-u", user, "-p", password, token="")
        return self.ring("context", "user-token", token="")

    def form(self) -> None:
        first = self.controls[0]
        self.start(first, "cluster", "init")
        wait_until("the first control node", lambda: self.log_in("admin", ADMIN_PASSWORD))
        self.token = self.log_in("admin", ADMIN_PASSWORD)
        for node in self.nodes[1:]:
            role = "agent" if node.port is None else "control"
            token = self.ring("cluster", "token", "create", "--role", role)
            self.start(node, "cluster", "join", first.cluster_address(), "--token", token, "--role", role)
        wait_until("all nodes", self.is_complete)

    def start(self, node: Node, *enrolment: str) -> None:
        """Runs a command that enrols the node, and then continues as that node."""
        environment = self.environment(
            RING_DATA_DIR=str(self.data_dir(node)),
            RING_ADMIN_PASSWORD=ADMIN_PASSWORD,
            RING_CERTIFICATE_LIFETIME=CERTIFICATE_LIFETIME,
            RING_NETWORK="false",
            RING_READY_AFTER="2s",
            # A real cluster has taken snapshots, and has deleted the start of its log.
            RING_SNAPSHOT_EVERY="40",
        )
        command = [str(self.program), *enrolment, "--name", node.name, *node.flags()]
        with (self.root / "logs" / f"{node.name}.log").open("wb") as log:
            node.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def is_complete(self) -> bool:
        voters = [member for member in self.show("cluster", "status")["members"] if member["role"] == "voter"]
        ready = [node for node in self.show("node", "list") if node["status"] == "ready"]
        return len(voters) == len(self.controls) and len(ready) == 1

    def leader_last(self) -> list[Node]:
        status = self.show("cluster", "status")
        leader = next(member["name"] for member in status["members"] if member["id"] == status["leader"])
        return sorted(self.controls, key=lambda node: node.name == leader)

    def close(self) -> None:
        """Kills the nodes, and then their instances, which outlive an agent."""
        for node in self.nodes:
            node.end(signal.SIGKILL)
        for record in self.data_dir(self.agent).rglob("started"):
            if not record.with_name("exit").exists():
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(json.loads(record.read_text())["process"]["pid"], signal.SIGKILL)
