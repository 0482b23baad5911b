"""Runs scripts/figures on a copy of the real pages, with shell scripts in place of the builds and the benchmarks."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

import chart
from pages import BLOCK, CHART, PAGE, README

ROOT = Path(__file__).resolve().parents[3]
PROGRAMS = {
    "bin/cargo": r"""
        [ "$8" = -- ] || { echo '| other |'; exit; }
        echo "$9" >>calls
        case "$9" in
            "$FAIL") echo '| partial |'; exit 1 ;;
            "$KILL") kill -9 $PPID; exit ;;
            "$SKIP") echo "SKIPPED: $9: needs root" >&2; exit ;;
            batch) echo 'comparison: many | peer | 0.2000' ;;
        esac
        printf '| %s |\n| - |\n\ncomparison: a < b | peer | 0.5000\nheadline: About %s.\n' "$9" "$9"
    """,
    "scripts/release": """
        [ "$1" != --setup ] || exit 0
        echo release >>calls
        mkdir -p "$4/ring-1/bin" "$CARGO_TARGET_DIR"
        [ "$FAIL" != release ] || exit 1
        cd "$4" && touch ring-1/bin/ring ring_1.deb ring-client-1.tar.gz ring-1-image-amd64.tar
        tar -czf ring-1.tar.gz ring-1
    """,
    "bin/git": 'if [ "$1" = diff ]; then [ -z "$EDITED" ]; else echo 0123456789; fi',
    "bin/sync": "",
    "scripts/test-dashboard": "echo 'test-dashboard: error: install Node.js' >&2; exit 77",
    "scripts/lib/install-docker": 'echo "$PWD/current"',
    "scripts/lib/install-etcd": 'echo "$PWD/current"',
    "scripts/lib/install-restic": 'echo "$PWD/current"',
    "current/dockerd": "echo version 2.0",
    "current/etcd": "echo version 2.0",
} | {
    f"bin/{name}": "echo version 1.0"
    for names in ("rustc dockerd iperf3 wireguard-go nginx haproxy caddy", "restic rsync docker-registry chromium sshd")
    for name in names.split()
}


class Figures(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        shutil.copytree(ROOT / "scripts/lib/figures", self.root / "scripts/lib/figures")
        (self.root / PAGE).parent.mkdir(parents=True)
        for file in (PAGE, README, Path("scripts/figures")):
            shutil.copy(ROOT / file, self.root / file)
        for name, script in PROGRAMS.items():
            path = self.root / name
            path.parent.mkdir(exist_ok=True)
            path.write_text(f"#!/bin/sh\n{script}\n")
            path.chmod(0o755)

    def read(self, path: Path | str) -> str:
        return (self.root / path).read_text("utf-8")

    def call(self, status: int, command: str = "scripts/figures", **variables: str) -> str:
        (self.root / "calls").write_text("")
        variables["PATH"] = f"{self.root}/bin:{os.environ['PATH']}"
        done = subprocess.run(command.split(), cwd=self.root, env=variables, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def test_later_runs_complete_the_pages(self) -> None:
        before = self.read(PAGE)
        self.call(-9, KILL="fleet")
        self.assertEqual(self.read(PAGE), before)
        self.assertIn("the page lacks jobs", self.call(1, FAIL="jobs", SKIP="network"))
        self.assertEqual(self.read("calls").split()[0], "fleet")
        for reason in ("the benchmark failed", "network: needs root", "install Node.js"):
            self.assertIn(f"**Not measured:** {reason}.", self.read(PAGE))
        self.assertNotIn("| partial |", self.read(PAGE))

        self.call(0)
        self.assertEqual(self.read("calls").split(), ["jobs", "network"])
        self.assertEqual(BLOCK.sub("", self.read(PAGE)), BLOCK.sub("", before))
        for part in ("| jobs |\n| - |\n\nCommand: `scripts/figures jobs", "(dockerd 1.0)", "(dockerd 2.0)", "| elapsed time |"):
            self.assertIn(part, self.read(PAGE))
        for part in ("- About jobs.", "0.5 times as fast as peer (etcd 2.0)", "containers 0.2 to 0.5 times"):
            self.assertIn(part, self.read(README))
        self.assertIn("a < b", ElementTree.fromstring(self.read(CHART)).itertext())

    def test_misleading_results_do_not_reach_the_pages(self) -> None:
        self.call(1, FAIL="release")
        self.call(0)
        self.assertIn("the build was interrupted", self.read(PAGE))
        self.assertIn("the sources have changed", self.call(1, EDITED="yes"))
        self.assertIn("unset RING_BIN", self.call(1, RING_BIN="other"))
        result = Path("target/figures/jobs.txt")
        for file, old, new, error in [
            *((result, f"{key}: ", f"{key}: other", f"has the {key} 'other") for key in ("commit", "program", "hardware")),
            (result, "0.5000", "NaN", "no positive ratio"),
            (PAGE, "<!-- end -->", "", "exactly one block"),
            (PAGE, "figures: jobs", "figures: unknown", "has no result"),
        ]:
            original = self.read(file)
            (self.root / file).write_text(original.replace(old, new, 1), "utf-8")
            before = self.read(PAGE)
            self.assertIn(error, self.call(1, "python3 scripts/lib/figures/pages.py target/figures"))
            self.assertEqual(self.read(PAGE), before)
            (self.root / file).write_text(original, "utf-8")
        (self.root / "target/figures/ring").write_text("other")
        self.assertIn("the program or the machine has changed", self.call(1))

    def test_a_loss_is_as_long_as_the_same_win(self) -> None:
        for ratio in (1.1, 2, 100):
            self.assertEqual(chart.position(ratio) - chart.CENTRE_X, chart.CENTRE_X - chart.position(1 / ratio))


if __name__ == "__main__":
    unittest.main()
