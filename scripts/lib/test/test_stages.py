"""Tests the verdict of scripts/test and .ci/run, with a cargo that reports the results that each test chooses."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2]
PROGRAMS = {
    "bin/cargo": r"""
        case "$*" in
            *'--message-format short') echo "$LINT" >&2 ;;
            nextest*)
                [ ! -e ran ] || FIRST=$SECOND
                echo >>ran
                [ "$FIRST" != crash ] || exit 101
                mkdir -p target/nextest/default
                printf '<testcase name="%s" classname="ring-tests::tests" time="1">\n%s\n</testcase>\n' "$NAME" "$FIRST" \
                    >target/nextest/default/junit.xml ;;
        esac
    """,
    "bin/rustc": 'echo "rustc ${RUST:-1.95.0}"',
    "scripts/previous": "echo 'no such commit'; exit 77",
    "scripts/lib/install-docker": "exit 77",
    # Each side of a named pipe waits for the other one.
    "scripts/test-dashboard": '[ -n "$1" ] || timeout 90 cat meeting',
    "scripts/fuzz": """[ -n "$1" ] || { timeout 90 sh -c 'echo met >meeting'; echo fuzzed; exit "$FUZZ"; }""",
    **dict.fromkeys(["bin/cargo-nextest", "bin/clippy-driver", "bin/python3"], ""),
    **dict.fromkeys(["scripts/setup", "scripts/lib/check-python", "scripts/lib/install-server", "scripts/api-fuzz"], ""),
}
FAILURE = "<failure/>\n<system-err>thread 'a' panicked at a.rs:1:\nno reply\n</system-err>"
SKIP = "<system-err>SKIPPED: no root</system-err>"


class Stages(unittest.TestCase):
    def run_script(self, code: int, *arguments: str, **variables: str) -> str:
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SCRIPTS, root / "scripts")
        (root / "bin").mkdir()
        os.mkfifo(root / "meeting")
        (root / "Cargo.toml").write_text('rust-version = "1.95"\n')
        for name, script in PROGRAMS.items():
            (root / name).write_text(f"#!/bin/sh\n{script}\n")
            (root / name).chmod(0o755)
        environment = {"PATH": f"{root}/bin:{os.environ['PATH']}", "HOME": str(root), "TMPDIR": str(root), "NAME": "a", **variables}
        done = subprocess.run([root / "scripts/test", *arguments], env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_the_summary_names_the_stages_that_did_not_run(self) -> None:
        output = self.run_script(0)
        self.assertIn("not run: scripts/test lab ", output)
        self.assertNotIn("not run: scripts/test default", output)
        self.assertIn("unknown stage or option 'labs'", self.run_script(2, "labs"))

    def test_a_skip_is_no_pass(self) -> None:
        passed = int(self.run_script(0).splitlines()[-1].split()[0])
        self.assertEqual(self.run_script(0, FIRST=SKIP).splitlines()[-1], f"{passed - 1} passed, 0 failed, 1 skipped")

    def test_a_missing_requirement_fails_only_on_request(self) -> None:
        self.assertIn("skipped: previous release: no such commit", self.run_script(0, "upgrades"))
        self.assertIn("failed: previous release: no such commit", self.run_script(1, "upgrades", RING_REQUIRE_LAB="1"))

    def test_only_the_required_rust_fails_on_lints(self) -> None:
        self.assertIn("failed: lints", self.run_script(1, LINT="a.rs:1:1: warning: new"))
        self.assertIn("skipped: lints: Rust 1.96.0", self.run_script(0, LINT="a.rs:1:1: warning: new", RUST="1.96.0"))

    def test_a_lab_test_is_flaky_only_if_it_passes_alone(self) -> None:
        self.assertRegex(self.run_script(0, "lab", NAME="e2e::exec::a", FIRST=FAILURE), "flaky: .*e2e::exec::a: .*no reply")
        for second in (FAILURE, SKIP, "crash"):
            self.assertNotIn("flaky", self.run_script(1, "lab", NAME="e2e::exec::a", FIRST=FAILURE, SECOND=second))

    def test_faults_and_checks_of_data_never_run_again(self) -> None:
        for name in ("faults::fault_runner::a", "e2e::volumes::moves::a", "e2e::databases::a", "random_histories", "cluster::a"):
            self.assertNotIn("once more", self.run_script(1, "lab", NAME=name, FIRST=FAILURE))

    def test_partners_run_together_and_both_results_count(self) -> None:
        output = self.run_script(0, "dashboard", "fuzz", FUZZ="0")
        self.assertRegex(output, r"met\n== dashboard: passed.*\n== fuzzed parsers\nfuzzed\n")
        self.assertEqual(output.count("== fuzzed parsers\n"), 1)
        self.assertNotIn("not run: scripts/test fuzz", output)
        self.assertIn("failed: fuzzed parsers", self.run_script(1, "dashboard", "fuzz", FUZZ="1"))

    def test_an_error_of_nextest_fails(self) -> None:
        self.assertIn("nextest (exit code 101)", self.run_script(1, FIRST="crash"))


class ContinuousIntegration(unittest.TestCase):
    def run_script(self, elapsed_minutes: int, failing: str = "none") -> subprocess.CompletedProcess[str]:
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SCRIPTS.parent / ".ci", root / ".ci")
        (root / "scripts/lib").mkdir(parents=True)
        for name, script in {"test": f'echo "ran $*$RING_LAB_PART"; [ "$1" != {failing} ]', "lib/dependency-cache": ""}.items():
            (root / "scripts" / name).write_text(f"#!/bin/sh\n{script}\n")
            (root / "scripts" / name).chmod(0o755)
        # bash continues to count from the inherited value.
        environment = {"PATH": os.environ["PATH"], "SECONDS": str(elapsed_minutes * 60)}
        return subprocess.run([root / ".ci/run"], env=environment, capture_output=True, text=True, check=False)

    def test_a_fast_machine_runs_each_part(self) -> None:
        parts = ["", "lab1", "upgrades", "lab3", "api", "dashboard", "fuzz dependencies", "lab2"]
        self.assertEqual(self.run_script(0).stdout.splitlines(), [f"ran {part}" for part in parts])

    def test_a_slow_machine_runs_what_fits_and_names_the_rest(self) -> None:
        done = self.run_script(70)
        self.assertEqual(done.returncode, 0)
        self.assertIn("ran upgrades", done.stdout)
        self.assertNotIn("ran lab1", done.stdout)
        self.assertRegex(done.stdout, r"skipped.*: RING_LAB_PART=1 \.ci/run lab\n")

    def test_a_failed_part_fails_the_run(self) -> None:
        self.assertEqual(self.run_script(0, failing="api").returncode, 1)


if __name__ == "__main__":
    unittest.main()
