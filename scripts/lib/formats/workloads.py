"""Applies the manifests of a fixture, with each kind of workload that its format has."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from nodes import Cluster, RecordError, wait_until

# The first format with schedules.
SCHEDULES = 4
# The first format with releases, backups, Compose projects and secrets in manifests.
RELEASES = 5
VOLUME_CONTENT = "kept in the volume"
UNDELIVERED_CODE = 7
SLEEP = "exec sleep 100000"

Json = dict[str, Any]


def process(name: str, kind: str, script: str, namespace: str = "test", **fields: Any) -> Json:
    # A manifest replaces variables, and has `$$` for a dollar sign.
    command = ["sh", "-c", script.replace("$", "$$")]
    return {"name": name, "namespace": namespace, "kind": kind, "runtime": "process", "command": command, **fields}


def reader(name: str, kind: str, secret: str, namespace: str = "test", **fields: Any) -> Json:
    """Returns a workload that fails unless the secret has a value of the fixtures."""
    script = 'case $VALUE in hush-*) ;; *) exit 9 ;; esac' + (f"; {SLEEP}" if kind == "worker" else "")
    return process(name, kind, script, namespace, environment={"VALUE": {"secretRef": secret}}, **fields)


def manifest(*deployments: Json, **sections: Any) -> Json:
    return {**sections, "deployments": {one["name"]: one for one in deployments}}


@dataclass
class Workloads:
    cluster: Cluster
    format: int
    # The files in the folder `manifests`, in the order of their first apply.
    manifests: list[str] = field(default_factory=list)
    # The values of the secrets, by `NAMESPACE/NAME`.
    secrets: dict[str, str] = field(default_factory=dict)

    def create_all(self) -> None:
        self.create_secret("password", "hush-replaced")
        self.create_secret("password", "hush-password")
        self.apply_basics()
        if self.format >= SCHEDULES:
            self.apply("schedule.json", manifest(process("leap-day", "job", "true", schedule="0 0 29 2 *")))
        if self.format >= RELEASES:
            self.change_secret_of_manifest("plain")
            self.change_secret_of_manifest("shop", release="shop")
            self.repeat_compose_job()
            self.back_up_volume()

    def create_secret(self, name: str, value: str) -> None:
        self.cluster.ring("secret", "create", name, "-n", "test", "-v", value)
        self.secrets[f"test/{name}"] = value

    def apply(self, file: str, content: Json) -> None:
        self.write(file, json.dumps(content, indent=2))
        self.cluster.ring("apply", "-f", file, "--detach")
        if file not in self.manifests:
            self.manifests.append(file)

    def write(self, file: str, text: str) -> None:
        (self.cluster.root / "manifests" / file).write_text(text)

    def wait_status(self, namespace: str, **statuses: str) -> None:
        """Waits until each name has only one version, with this status."""

        def is_reached() -> bool:
            found = self.cluster.show("deployment", "list", "-n", namespace)
            present = sorted((one["name"], one["status"]) for one in found if one["name"] in statuses)
            if present != sorted(statuses.items()):
                raise RecordError(f"the statuses are {present}")
            return True

        wait_until(f"{statuses} in {namespace}", is_reached)

    def gate(self) -> Path:
        """The job `undelivered` ends when this file exists."""
        return self.cluster.root / "gate"

    def apply_basics(self) -> None:
        mounts = self.cluster.root / "mounts"
        volumes = [
            {"type": "volume", "source": "notes", "destination": f"{mounts}/notes"},
            {"type": "config", "source": "settings", "key": "text", "destination": f"{mounts}/text"},
        ]
        content = manifest(
            process("writes", "job", f"cat {mounts}/text >{mounts}/notes/file", volumes=volumes, timeout="10m"),
            process("fails", "job", "exit 3", retries=1, labels={"team": "red"}),
            reader("reads", "job", "password", depends_on=[{"deployment": "writes", "condition": "completed"}]),
            reader("serves", "worker", "password", replicas=2, stop_grace="2s", labels={"team": "blue"}),
            process("undelivered", "job", f"until test -e {self.gate()}; do sleep 0.1; done; exit {UNDELIVERED_CODE}"),
            configs={"settings": {"namespace": "test", "name": "settings", "data": {"text": VOLUME_CONTENT}}},
        )
        self.apply("basics.json", content)
        self.wait_status("test", writes="completed", fails="failed", reads="completed", serves="running", undelivered="running")

    def change_secret_of_manifest(self, namespace: str, **sections: Any) -> None:
        """Applies a job and a worker with two values of their secret. Format 5 marks them with the label `ring.secrets-changed`."""
        content = manifest(
            reader("migrate", "job", "key", namespace),
            reader("web", "worker", "key", namespace, stop_grace="2s"),
            secrets={"key": {"namespace": namespace, "file": f"{namespace}.key"}},
            **sections,
        )
        for value in ("hush-first", f"hush-{namespace}"):
            self.write(f"{namespace}.key", value)
            self.apply(f"{namespace}.json", content)
            self.cluster.ring("apply", "-f", f"{namespace}.json", "--wait")
            self.wait_status(namespace, migrate="completed", web="running")
            self.secrets[f"{namespace}/key"] = value

    def repeat_compose_job(self) -> None:
        """Applies a project again after its job has failed. Format 5 marks the job with the label `ring.repeats`."""
        repaired = self.cluster.root / "repaired"
        service = {"image": "unused", "command": ["test", "-e", str(repaired)], "x-ring": {"runtime": "process", "kind": "job"}}
        project = {"name": "project", "services": {"seed": service}}
        self.apply("compose.yaml", project)
        self.wait_status("project", seed="failed")
        repaired.touch()
        self.apply("compose.yaml", project)
        self.wait_status("project", seed="completed")

    def back_up_volume(self) -> None:
        folder = self.cluster.root / "backups"
        folder.mkdir()
        self.cluster.ring("backup", "target", "create", "disk", "--path", str(folder))
        self.cluster.ring("backup", "create", "test/notes", "--target", "disk", "--mode", "live")
