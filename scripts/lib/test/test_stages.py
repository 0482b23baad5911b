"""Tests the verdict of scripts/test and .ci/run, with a cargo that reports the results that each test chooses."""

import json
import os
import re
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
                echo "$*"
                echo >>ran
                [ "$FIRST" != crash ] || exit 101
                mkdir -p target/nextest/default
                printf '<testcase name="%s" classname="ring-tests::tests" time="1">\n%s\n</testcase>\n' "$NAME" "$FIRST" \
                    >target/nextest/default/junit.xml ;;
        esac
    """,
    "bin/rustc": 'echo "rustc ${RUST:-1.100.0}"',
    "scripts/previous": "echo 'no such commit'; exit 77",
    "scripts/lib/install-docker": "exit 77",
    # Each side of a named pipe waits for the other one.
    "scripts/test-dashboard": '[ -n "$1" ] || timeout 90 cat meeting',
    "scripts/api-fuzz": """[ -n "$1" ] || { timeout 90 sh -c 'echo met >meeting'; echo fuzzed; exit "$FUZZ"; }""",
    **dict.fromkeys(["bin/cargo-nextest", "bin/cargo-deny", "bin/clippy-driver", "bin/python3"], ""),
    **dict.fromkeys(["scripts/setup", "scripts/lib/check-python", "scripts/lib/install-server", "scripts/lib/install-postgres"], ""),
}
FAILURE = "<failure/>\n<system-err>thread 'a' panicked at a.rs:1:\nno reply\n</system-err>"
SKIP = "<system-err>SKIPPED: no root</system-err>"
AREAS = {"hosts", "runtimes", "faults", "guides", "compose", "databases", "ingress", "network", "volumes", "images", "servers"}


class Stages(unittest.TestCase):
    def run_script(self, code: int, *arguments: str, **variables: str) -> str:
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SCRIPTS, root / "scripts")
        (root / "bin").mkdir()
        os.mkfifo(root / "meeting")
        (root / "scripts/lib/test/small-lab.txt").write_text(variables.get("SMALL_LAB", ""))
        (root / "Cargo.toml").write_text('rust-version = "1.100"\n')
        for name, script in PROGRAMS.items():
            (root / name).write_text(f"#!/bin/sh\n{script}\n")
            (root / name).chmod(0o755)
        environment = {"PATH": f"{root}/bin:{os.environ['PATH']}", "HOME": str(root), "TMPDIR": str(root), "NAME": "a", **variables}
        done = subprocess.run([root / "scripts/test", *arguments], env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_the_summary_names_the_stages_that_were_not_selected(self) -> None:
        output = self.run_script(0)
        self.assertIn("not selected: scripts/test lab ", output)
        self.assertNotIn("not selected: scripts/test default", output)
        self.assertIn("unknown stage or option 'labs'", self.run_script(2, "labs"))

    def test_a_skip_is_no_pass(self) -> None:
        passed = int(self.run_script(0).splitlines()[-1].split()[0])
        self.assertEqual(self.run_script(0, FIRST=SKIP).splitlines()[-1], f"{passed - 1} passed, 0 failed, 1 skipped")

    def test_the_summary_has_the_minutes_of_each_stage(self) -> None:
        self.assertRegex(self.run_script(0, "default", "lab"), r"min  preparation\n.* min  build\n.* min  default\n.* min  lab\ntook ")

    def test_a_missing_requirement_of_a_step_fails_only_on_request(self) -> None:
        findings = {"LINT": "a.rs:1:1: warning: new", "RUST": "1.101.0"}
        self.assertIn("skipped: lints: Rust 1.101.0", self.run_script(0, **findings))
        self.assertIn("failed: lints: Rust 1.101.0", self.run_script(1, RING_REQUIRE_LAB="1", **findings))

    def test_a_stage_that_cannot_start_fails_the_run(self) -> None:
        output = self.run_script(1, "default", "upgrades")
        self.assertIn("skipped: previous release: no such commit", output)
        self.assertIn("failed: the stage upgrades did not run", output)
        self.assertNotIn("the stage default did not run", output)

    def test_a_stage_that_skips_all_its_tests_fails_the_run(self) -> None:
        self.assertIn("failed: the stage kvm did not run", self.run_script(1, "kvm", FIRST=SKIP))

    def test_the_small_lab_runs_its_list(self) -> None:
        output = self.run_script(0, "small-lab", NAME="e2e::exec::a", SMALL_LAB="# Comment\n\nhosts  tests  e2e::exec::\n")
        self.assertIn("& (none() | binary(=tests) & test(/^e2e::exec::/))\n", output)

    def test_a_line_of_the_small_lab_without_a_test_fails(self) -> None:
        lines = "hosts tests e2e::exec::\nhosts tests e2e::renamed::\nnetwork devices\n"
        output = self.run_script(1, "small-lab", NAME="e2e::exec::a", SMALL_LAB=lines)
        self.assertIn("failed: small-lab.txt: no test matches 'hosts tests e2e::renamed::'", output)
        self.assertIn("no test matches 'network devices '", output)
        self.assertIn(" 2 failed", output.splitlines()[-1])

    def test_the_whole_lab_replaces_the_small_one(self) -> None:
        self.assertNotIn("small-lab", self.run_script(0, "small-lab", "lab"))

    def test_the_required_rust_fails_on_lints(self) -> None:
        self.assertIn("failed: lints", self.run_script(1, LINT="a.rs:1:1: warning: new"))

    def test_a_lab_test_is_flaky_only_if_it_passes_alone(self) -> None:
        self.assertRegex(self.run_script(0, "lab", NAME="e2e::exec::a", FIRST=FAILURE), "flaky: .*e2e::exec::a: .*no reply")
        for second in (FAILURE, SKIP, "crash"):
            self.assertNotIn("flaky", self.run_script(1, "lab", NAME="e2e::exec::a", FIRST=FAILURE, SECOND=second))

    def test_faults_and_checks_of_data_never_run_again(self) -> None:
        for name in ("faults::fault_runner::a", "e2e::volumes::moves::a", "e2e::databases::a", "random_histories", "cluster::a"):
            self.assertNotIn("once more", self.run_script(1, "lab", NAME=name, FIRST=FAILURE))

    def test_partners_run_together_and_both_results_count(self) -> None:
        output = self.run_script(0, "dashboard", "rest-fuzz", FUZZ="0")
        self.assertRegex(output, r"met\n== dashboard: passed.*\n== fuzzed REST API\nfuzzed\n")
        self.assertEqual(output.count("== fuzzed REST API\n"), 1)
        self.assertIn(" min  rest-fuzz\n", output)
        self.assertIn("failed: fuzzed REST API", self.run_script(1, "dashboard", "rest-fuzz", FUZZ="1"))

    def test_an_error_of_nextest_fails(self) -> None:
        self.assertIn("nextest (exit code 101)", self.run_script(1, FIRST="crash"))


class ContinuousIntegration(unittest.TestCase):
    def run_script(self, elapsed_minutes: int = 0, failing: str = "none") -> subprocess.CompletedProcess[str]:
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SCRIPTS.parent / ".ci", root / ".ci")
        (root / "scripts/lib").mkdir(parents=True)
        for name, script in {"test": f'echo "ran $*"; [ "${{1:-default}}" != {failing} ]', "lib/dependency-cache": ""}.items():
            (root / "scripts" / name).write_text(f"#!/bin/sh\n{script}\n")
            (root / "scripts" / name).chmod(0o755)
        # bash continues to count from the inherited value.
        environment = {"PATH": os.environ["PATH"], "SECONDS": str(elapsed_minutes * 60)}
        return subprocess.run([root / ".ci/run"], env=environment, capture_output=True, text=True, check=False)

    def test_a_slow_machine_runs_the_same_stages(self) -> None:
        for minutes in (0, 200):
            done = self.run_script(minutes)
            self.assertEqual((done.returncode, done.stdout), (0, "ran \nran small-lab dashboard rest-fuzz dependencies\n"))

    def test_a_failed_stage_fails_the_run(self) -> None:
        for stage in ("default", "small-lab"):
            self.assertEqual(self.run_script(failing=stage).returncode, 1)

    def test_the_workflow_has_a_job_for_each_stage(self) -> None:
        stages = ["default", *self.run_script().stdout.splitlines()[-1].split()[1:]]
        workflow = (SCRIPTS.parent / ".github/workflows/ci.yml").read_text()
        jobs = re.findall(r"""\|\| '(\[.*\])'""", workflow)
        self.assertEqual(" ".join(json.loads(jobs[0])).split(), stages)

    def test_the_small_lab_has_each_area(self) -> None:
        lines = (SCRIPTS / "lib/test/small-lab.txt").read_text().splitlines()
        areas = {line.split()[0] for line in lines if line and not line.startswith("#")}
        self.assertEqual(areas, AREAS)


if __name__ == "__main__":
    unittest.main()
