"""Tests of the GitHub Action and the GitLab template. Run them with scripts/test-pipelines."""

import json
import os
import shutil
import tempfile
import unittest
import uuid
from pathlib import Path
from typing import Any

import services
from runners import Result, parse_yaml, run_action, run_template, template_script
from services import ROOT, call

HOSTILE = """--detach $(touch injected) `touch injected` "; touch injected; ' * ##[error]x"""
MARKUP = "x\n```\n# title\r~~~\r</pre><img src=x>\n::error::forged"


def lint_workflow(text: str) -> None:
    # actionlint checks the inputs only of a local action, and finds such an action only in a repository.
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / ".git").mkdir()
        (folder / ".github/workflows").mkdir(parents=True)
        (folder / ".github/workflows/remote.yml").write_text(text)
        (folder / ".github/workflows/local.yml").write_text(text.replace("OWNER/ring@COMMIT", "./"))
        shutil.copy(ROOT / "action.yml", folder)
        call("actionlint", cwd=folder)


class Files(unittest.TestCase):
    def test_actionlint_accepts_the_examples(self) -> None:
        for name in ("github-trust.yml", "github-token.yml"):
            text = (ROOT / "cluster/ci" / name).read_text()
            lint_workflow(text)
        with self.assertRaisesRegex(AssertionError, "install-key"):
            lint_workflow(text.replace("install-key", "key"))

    def test_shellcheck_accepts_the_scripts(self) -> None:
        call("shellcheck", "scripts/install.sh", "scripts/lib/github-action", "scripts/test-pipelines")
        call("shellcheck", "--shell=sh", "-", stdin=template_script().encode())

    def test_the_guide_shows_the_examples(self) -> None:
        for name, page in (("github-trust.yml", "guides/jobs-in-ci.md"), ("gitlab-trust.yml", "reference/ci.md")):
            self.assertIn((ROOT / "cluster/ci" / name).read_text(), (ROOT / "docs" / page).read_text())


class Pipelines(unittest.TestCase):
    work: Path
    node: services.Node
    issuer: services.Issuer
    key: str
    stored_token: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.work = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="ring-pipelines.")))
        cls.issuer = cls.enterClassContext(services.Issuer(cls.work / "web", cls.work / "issuer.pem"))
        cls.addClassCleanup(cls.issuer.shutdown)
        cls.key = services.create_release(cls.work / "web/release", f"{cls.issuer.url}/release", cls.work)
        cls.node = services.Node(cls.work / "node")
        cls.addClassCleanup(cls.node.ring, "dev stop")
        cls.node.ring("dev")
        cls.node.ring("namespace create shop")
        # The jobs of these tests are processes, which only an administrator may start by default.
        cls.node.ring("namespace security shop privileged")
        cls.stored_token = {
            "RING_HOST": json.loads(cls.node.ring("dev status -o json"))["api"],
            "RING_TOKEN": cls.node.ring("token create ci -s deployments:write -s secrets:write -n shop").strip(),
        }

    def setUp(self) -> None:
        self.checkout = Path(tempfile.mkdtemp(dir=self.work, prefix="checkout "))
        self.url = f"{self.issuer.url}/release"
        self.env = dict(self.stored_token)
        self.new_migration()

    def new_migration(self, script: str = "echo $((6 * 7)) rows") -> None:
        self.name = f"migrate-{uuid.uuid4().hex[:8]}"
        self.job: dict[str, Any] = {"kind": "job", "runtime": "process", "command": ["sh", "-c", script.replace("$", "$$")]}
        self.manifest: dict[str, Any] = {"release": self.name, "deployments": {self.name: self.job}}

    def action(self, inputs: dict[str, str] | None = None, cancel_at: bytes | None = None) -> Result:
        (self.checkout / "ring.yaml").write_text(json.dumps(self.manifest))
        inputs = {"install-url": self.url, "install-key": self.key, "namespace": "shop", **(inputs or {})}
        return run_action(self.checkout, self.env, inputs, cancel_at)

    def template(self, shell: str = "bash", **variables: str) -> Result:
        (self.checkout / "ring.yaml").write_text(json.dumps(self.manifest))
        env = {"RING_INSTALL_URL": self.url, "RING_INSTALL_KEY": self.key, "RING_APPLY_NAMESPACE": "shop"}
        return run_template(self.checkout, env | self.env | variables, shell)

    def expect(self, result: Result, code: int, log: str, *summary: str) -> Result:
        self.assertEqual(result.code, code, result.log)
        self.assertIn(log, result.log)
        for text in summary:
            self.assertIn(text, result.summary)
        for secret in ("ring_pat_", services.REQUEST_TOKEN, *self.issuer.issued):
            self.assertNotIn(secret, result.log + result.summary)
        self.assertEqual(list(self.work.rglob("injected")), [])
        return result

    def release(self) -> Any:
        return json.loads(self.node.ring(f"release list shop/{self.name} -o json"))[0]

    def expect_author(self, rule: str) -> None:
        self.assertEqual(self.release()["author"], f"{rule}:ann (repository=acme/shop commit={services.COMMIT} run=42)")

    def test_action_with_a_trust_rule(self) -> None:
        claims = "--claim repository_id=74 --claim ref=refs/heads/main"
        lines = self.node.ring(f"trust create hub --github {self.issuer.url} {claims} -s deployments:write -n shop")
        jobs = (ROOT / "cluster/ci/github-trust.yml").read_text().split("\njobs:")[1]
        lint_workflow(f"on: push\n{lines}\njobs:{jobs}")
        printed = parse_yaml(lines)
        self.assertEqual(printed["permissions"]["id-token"], "write")
        self.env = printed["env"]
        self.expect(self.action(), 2, "id-token", "nothing was applied")
        self.env["ACTIONS_ID_TOKEN_REQUEST_TOKEN"] = services.REQUEST_TOKEN
        self.env["ACTIONS_ID_TOKEN_REQUEST_URL"] = f"{self.issuer.url}/token?event=pull_request_target"
        self.expect(self.action(), 2, "does not accept", "nothing was applied")
        self.env["ACTIONS_ID_TOKEN_REQUEST_URL"] = f"{self.issuer.url}/token?event=push"
        self.expect(self.action(), 0, "42 rows", "succeeded")
        self.expect_author("hub")

    def test_template_with_a_trust_rule(self) -> None:
        claims = "--claim project_id=12 --claim ref_path=refs/heads/main --claim ref_protected=true"
        printed = parse_yaml(self.node.ring(f"trust create lab --gitlab {self.issuer.url} {claims} -s deployments:write -n shop"))
        self.env = printed["variables"]
        audience = printed["id_tokens"]["RING_ID_TOKEN"]["aud"]
        for source, code, log in (("merge_request_event", 2, "does not accept"), ("push", 0, "42 rows")):
            token = self.issuer.sign({**services.GITLAB_CLAIMS, "aud": audience, "pipeline_source": source})
            self.expect(self.template(RING_ID_TOKEN=token), code, log)
        self.expect_author("lab")

    def test_modes_of_the_action(self) -> None:
        installed = self.expect(self.action({"mode": "install"}), 0, "is installed")
        call(f"{installed.added_path}/ring", "--version")
        self.expect(self.action({"mode": "plan"}), 0, self.name, f"+ job shop/{self.name}")
        self.assertNotIn(self.name, self.node.ring("ps -a -n shop"))
        self.expect(self.action(), 0, "42 rows", f"+ job shop/{self.name}", f"release 1 of shop/{self.name} succeeded")

    def test_inputs_become_options(self) -> None:
        self.job["command"] = ["echo", "${FIRST}-${SECOND}"]
        (self.checkout / "env").mkdir()
        (self.checkout / "env/a").write_text("FIRST=one")
        (self.checkout / "env/b").write_text("SECOND=two")
        inputs = {"working-directory": "env", "files": "../ring.yaml", "env-files": "a\n\nb\n", "release": "renamed"}
        self.expect(self.action(inputs | {"prune": "true", "rerun": "true"}), 0, "\none-two\n", "shop/renamed succeeded")

    def test_invalid_inputs_are_named(self) -> None:
        for name, value in (("install-url", ""), ("install-key", ""), ("mode", "diff"), ("prune", "yes")):
            self.expect(self.action({name: value}), 1, f"input {name}", f"input {name}")
        self.expect(self.template(RING_INSTALL_KEY=""), 1, "RING_INSTALL_KEY is missing")

    def test_a_failed_migration_fails_the_pipeline(self) -> None:
        self.new_migration("exit 9")
        self.expect(self.action(), 1, "code 9", "code 9", "(exit code 1)", "+ job")
        self.new_migration("exit 9")
        self.expect(self.template(), 1, "code 9")

    def test_a_timeout_and_a_cancellation_keep_their_exit_codes(self) -> None:
        self.new_migration(f"echo locked; exec tail --pid={os.getpid()} -f /dev/null")
        self.addCleanup(self.node.ring, f"stop shop/{self.name}")
        self.expect(self.action(cancel_at=b"locked"), 130, "locked", "cancelled", "+ job")
        self.expect(self.action({"timeout": "1s"}), 124, "continues", "ring release wait")
        self.expect(self.template(RING_APPLY_TIMEOUT="1s"), 124, "continues")

    def test_a_tampered_release_never_runs(self) -> None:
        web = self.work / "web"
        self.url = f"{self.issuer.url}/tampered"
        services.create_release(web / "forged", self.url, self.work, "touch injected")
        for pattern, reason in (("*.tar.gz", "checksum"), ("SHA256SUMS", "signature"), ("*", "signature")):
            shutil.copytree(web / "release", web / "tampered", dirs_exist_ok=True)
            for file in (web / "forged").glob(pattern):
                shutil.copy(file, web / "tampered")
            self.assertEqual(self.expect(self.action(), 1, f"the {reason} of", f"the {reason} of").added_path, "")
            self.expect(self.template(), 1, f"the {reason} of")
        shutil.copytree(web / "release", web / "tampered", dirs_exist_ok=True)
        (web / "tampered/install.sh").write_text("touch injected")
        self.expect(self.template(), 1, "install.sh is wrong")

    def test_hostile_inputs_stay_text(self) -> None:
        (self.checkout / HOSTILE).symlink_to("ring.yaml")
        self.expect(self.action({"files": HOSTILE, "note": HOSTILE}), 0, "42 rows")
        self.assertEqual(self.release()["note"], HOSTILE)
        for shell in ("bash", "sh"):
            self.new_migration()
            self.expect(self.template(shell, RING_APPLY_FILES=HOSTILE, RING_APPLY_NOTE=HOSTILE), 0, "42 rows")
            self.assertEqual(self.release()["note"], HOSTILE)
        self.expect(self.action({"install-url": f"file://{self.work}/{MARKUP}"}), 1, "\n::error::forged", "    ```\n")

    def test_output_and_secrets_stay_out_of_the_summary(self) -> None:
        self.new_migration(r'printf "error: %s\nhint: %s\n\377\n" "$PASSWORD" "$PASSWORD" >&2; printf %s "$TEXT"; exit 1')
        self.env["PASSWORD"] = "correct-horse"
        self.manifest["secrets"] = {"password": {"environment": "PASSWORD"}}
        self.job["environment"] = {"PASSWORD": {"secretRef": "password"}, "TEXT": MARKUP}
        result = self.expect(self.action(), 1, "\n::error::forged", "error: release 1")
        self.assertIn("error: correct-horse", result.log)
        self.assertNotIn("correct-horse", result.summary)

    def test_a_long_plan_is_cut_between_lines(self) -> None:
        self.url = f"{self.issuer.url}/verbose"
        self.key = services.create_release(self.work / "web/verbose", self.url, self.work, '[ "$1" != diff ] || seq -f "größe %g;" 99999')
        self.expect(self.action(), 0, "größe 99999;", "(exit code 0)", ";\n\nThe log of the step has the remaining lines.")
