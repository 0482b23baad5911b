"""Records the fixtures of one format. scripts/record-format runs it, and tests/formats/README.md describes the result."""

import contextlib
import json
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.request
from dataclasses import dataclass
from pathlib import Path

import archive
from accounts import Accounts
from nodes import Cluster, Node, RecordError, wait_until
from workloads import (
    RELEASES,
    UNDELIVERED_CODE,
    VOLUME_CONTENT,
    Json,
    Workloads,
    manifest,
    reader,
)

# The data contains the addresses of its control nodes, so each fixture has its own ten ports. Other tests begin at 21000.
FIRST_PORT = 19_000
LISTS = ["namespace", "node", "deployment", "secret", "config", "volume", "user", "token"]
LISTS_WITH_RELEASES = ["release", "backup target"]


@dataclass(frozen=True)
class Case:
    name: str
    control_nodes: int
    end: signal.Signals


CASES = [
    Case("one-stopped", 1, signal.SIGTERM),
    Case("one-killed", 1, signal.SIGKILL),
    Case("three-stopped", 3, signal.SIGTERM),
    Case("three-killed", 3, signal.SIGKILL),
]


def fill(cluster: Cluster, workloads: Workloads, accounts: Accounts) -> Json:
    """Creates the objects, and returns what the program shows of them. The snapshot has the same state."""
    wait_until(f"format {workloads.format}", lambda: cluster.show("cluster", "status")["level"] == workloads.format)
    cluster.ring("namespace", "create", "test")
    accounts.create_token("admin", "-s", "admin")
    accounts.create_user("ann")
    workloads.create_all()
    kinds = LISTS + (LISTS_WITH_RELEASES if workloads.format >= RELEASES else [])
    lists = {kind: cluster.show(*kind.split(), "list") for kind in kinds}
    waits = {}
    for job in lists["deployment"]:
        if job["status"] in ("completed", "failed"):
            waits[job["id"]] = cluster.try_ring("deployment", "wait", job["id"]).returncode
    cluster.ring("cluster", "snapshot", "save", str(cluster.root / "snapshot"))
    return {"lists": lists, "exit_codes_of_wait": waits, "secrets_in_snapshot": dict(workloads.secrets)}


def propose_without_quorum(cluster: Cluster, leader: Node) -> None:
    """Gives the leader a log entry that no other node has."""
    headers = {"Authorization": f"Bearer {cluster.token}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{leader.url()}/namespaces", b'{"name": "unacknowledged"}', headers)
    with contextlib.suppress(OSError):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=0.5)
        raise RecordError("the leader has acknowledged a write without a quorum")


def write_and_end(case: Case, cluster: Cluster, workloads: Workloads, accounts: Accounts) -> Json:
    """Ends the control nodes directly after further writes. After a kill, their logs have different lengths."""
    controls = cluster.leader_last()
    has_stragglers = case.control_nodes > 1 and case.end == signal.SIGKILL
    if has_stragglers:
        controls[0].end(case.end)
    accounts.create_user("bob")
    credentials = {"tokens": accounts.try_tokens(), "passwords": accounts.try_passwords()}
    workloads.create_secret("late", "hush-late")
    # No node has this label, so the job cannot start before the test adds it.
    workloads.apply("late.json", manifest(reader("late", "job", "late", placement={"constraints": ["stage==late"]})))
    workloads.create_secret("last", "hush-last")
    for node in controls:
        if has_stragglers and node is controls[-1]:
            propose_without_quorum(cluster, node)
        node.end(case.end)
    return {**credentials, "control_nodes": [{"name": node.name, "port": node.port} for node in controls]}


def end_job_without_control_nodes(case: Case, cluster: Cluster, workloads: Workloads) -> None:
    """Leaves an exit status in the files of the runtime. A separate agent still runs, and also writes it to its ledger."""
    folder = cluster.data_dir(cluster.agent)
    ledger = folder / "agent/ledger"
    ledger_before = ledger.read_bytes()
    exits_before = set(folder.rglob("exit"))
    workloads.gate().touch()
    wait_until("the end of the job", lambda: set(folder.rglob("exit")) - exits_before)
    if cluster.agent.process is not None:
        wait_until("the exit status in the ledger", lambda: ledger.read_bytes() != ledger_before)
        cluster.agent.end(case.end)


def record(case: Case, cluster: Cluster, format: int) -> Json:
    workloads = Workloads(cluster, format)
    accounts = Accounts(cluster)
    cluster.form()
    shown = fill(cluster, workloads, accounts)
    ending = write_and_end(case, cluster, workloads, accounts)
    end_job_without_control_nodes(case, cluster, workloads)
    return {
        "format": format,
        "agent": cluster.agent.name,
        "admin_token": accounts.tokens["admin"],
        "manifests": workloads.manifests,
        "secrets": workloads.secrets,
        "volume_content": VOLUME_CONTENT,
        "undelivered_code": UNDELIVERED_CODE,
        **ending,
        **shown,
    }


def main(format: int, commit: str, program: Path, target: Path) -> None:
    for number, case in enumerate(CASES):
        root = Path(tempfile.mkdtemp(prefix="ring-format-"))
        first_port = FIRST_PORT + 40 * format + 10 * number
        file = target / f"{format}-{case.name}.tar.gz"
        cluster = Cluster(program, root, case.control_nodes, first_port)
        try:
            fixture = {"commit": commit, "lock_port": first_port + 9, **record(case, cluster, format)}
            (root / "fixture.json").write_text(json.dumps(fixture, indent=2))
            archive.pack(root, file)
        except (RecordError, subprocess.TimeoutExpired) as error:
            sys.exit(f"record-format: error: {error}\nthe logs are in {root / 'logs'}")
        finally:
            cluster.close()
        # The shims still write the exit status of their killed instances.
        shutil.rmtree(root, ignore_errors=True)
        print(f"record-format: wrote {file} with {file.stat().st_size // 1024} KiB")


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2], Path(sys.argv[3]), Path(sys.argv[4]))
