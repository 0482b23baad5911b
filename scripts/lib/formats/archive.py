"""Packs the files of a recording."""

import tarfile
from pathlib import Path

PARTS = ("fixture.json", "snapshot", "manifests", "backups", "nodes")


def without_host(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Removes the owner, special files, and the log of RocksDB, which describes the machine."""
    if Path(entry.name).name.startswith("LOG") or not (entry.isfile() or entry.isdir() or entry.issym()):
        return None
    return entry.replace(uid=0, gid=0, uname="", gname="", mtime=int(entry.mtime), deep=False)


def pack(root: Path, target: Path) -> None:
    with tarfile.open(target, "w:gz") as archive:
        for part in PARTS:
            if (root / part).exists():
                archive.add(root / part, part, filter=without_host)
