"""Runs Patroni with two changes for which it has no setting."""

import os
import sys
from pathlib import Path

import patroni.__main__  # type: ignore[import-not-found]
from patroni.dcs.etcd import DnsCachingResolver  # type: ignore[import-not-found]
from patroni.ha import Ha  # type: ignore[import-not-found]

DATA = Path(os.environ["PGDATA"], "PG_VERSION")
MAY_START_FIRST = Path(os.environ["MAY_START_FIRST"])
load_cluster = Ha.load_cluster_from_dcs


def load_known_cluster(member: Ha) -> None:
    """Ends a standby whose etcd has lost its data. It would elect itself, even with old rows. Its next start waits in `await-election`."""
    # Both can change with the next line.
    has_newest_rows = member.is_leader() or MAY_START_FIRST.exists()
    load_cluster(member)
    if member.cluster.initialize is None and DATA.exists() and not has_newest_rows:
        sys.exit("postgres: error: db-etcd has lost its data")


Ha.load_cluster_from_dcs = load_known_cluster
# Patroni keeps each address for ten minutes. A restarted member has a new one, so each request of an election would wait for its timeout.
DnsCachingResolver.__init__.__defaults__ = (0, 0)

# Patroni starts PostgreSQL from a process that imports this file again.
if __name__ == "__main__":
    patroni.__main__.main()
