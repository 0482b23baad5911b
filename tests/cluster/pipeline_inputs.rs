//! Tests what a pipeline reports about its files, tasks, jobs and secrets.

use std::fs;
use std::path::Path;

use ring_testkit::cluster::Options;
use ring_testkit::terminal::Terminal;
use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest, worker};
use ring_testkit::{Cluster, RingCli, wait};
use serde_json::{Value, json};

fn start() -> (Cluster, tempfile::TempDir, RingCli) {
    let cluster = Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let cli = cluster.cli().clone().in_dir(dir.path());
    (cluster, dir, cli)
}

fn sleeper(name: &str, script: &str) -> Value {
    worker(name, Runtime::Process, &format!("{script}; exec sleep 1000"))
}

fn write_release(dir: &Path, file: &str, mut manifest: Value) {
    manifest["release"] = "shop".into();
    fs::write(dir.join(file), manifest.to_string()).unwrap();
}

#[test]
fn a_missing_file_is_a_question_on_a_terminal_and_needs_a_flag_in_a_script() {
    let (cluster, dir, cli) = start();
    write_release(dir.path(), "web.json", manifest([sleeper("web", "true")]));
    write_release(dir.path(), "api.json", manifest([sleeper("api", "true")]));
    cli.line("apply -f web.json --wait").unwrap().ok().unwrap();
    write_release(dir.path(), "web.json", manifest([sleeper("web", "echo new")]));
    cli.line("apply -f web.json -f api.json --wait").unwrap().ok().unwrap();
    for line in ["apply -f web.json --prune", "release rollback test/shop"] {
        let mut terminal = Terminal::spawn(&cli.command(line.split(' ')), (40, 200)).unwrap();
        terminal.wait_output("accept this loss?", IN_TIME).unwrap();
        terminal.type_in("n\n").unwrap();
        assert_eq!(terminal.wait_exit(IN_TIME).unwrap().code(), Some(5));
        assert!(terminal.output().contains("what api.json of release 2"), "{}", terminal.output());
    }
    assert_eq!(cluster.get_any("/releases?namespace=test&name=shop").unwrap()[0]["number"], 2);
    let script = cli.line("apply -f web.json --wait").unwrap();
    assert!(script.code == Some(5) && script.stderr.contains("--accept file-omitted:test/shop"), "{script:?}");
    let mut terminal = Terminal::spawn(&cli.command(["apply", "-f", "web.json", "--wait"]), (40, 200)).unwrap();
    terminal.wait_output("accept this loss?", IN_TIME).unwrap();
    terminal.type_in("y\n").unwrap();
    assert_eq!(terminal.wait_exit(IN_TIME).unwrap().code(), Some(0), "{}", terminal.output());
}

#[test]
fn a_wait_names_a_task_whose_result_it_lacks() {
    let (_cluster, dir, cli) = start();
    let mut task = sleeper("migrate", "true");
    task["restart"] = json!({ "on": "never" });
    write_release(dir.path(), "shop.json", manifest([task, sleeper("web", "true")]));
    let outcome = cli.line("apply shop.json --wait").unwrap();
    assert!(outcome.success() && outcome.stderr.contains("lacks the result of: migrate\n"), "{outcome:?}");
}

#[test]
fn a_rollback_restores_a_secret_value_after_a_rotation_of_the_data_key() {
    let (_cluster, dir, cli) = start();
    let seen = dir.path().join("seen");
    let mut web = sleeper("web", &format!("echo $$PASSWORD >> {}", seen.display()));
    web["environment"] = json!({ "PASSWORD": { "secretRef": "db" } });
    let mut all = manifest([web]);
    all["secrets"] = json!({ "db": { "environment": "VALUE" } });
    write_release(dir.path(), "shop.json", all);
    for value in ["old", "new"] {
        cli.clone().env("VALUE", value).line("apply shop.json -n test --wait").unwrap().ok().unwrap();
    }
    cli.ok(["secret", "rotate-key"]).unwrap();
    cli.line("release rollback test/shop --wait").unwrap().ok().unwrap();
    wait::until(IN_TIME, "the old value", || fs::read_to_string(&seen).unwrap() == "old\nnew\nold\n").unwrap();
}

#[test]
fn a_rollback_names_the_secret_that_the_failed_release_has_created() {
    let (_cluster, dir, cli) = start();
    let apply = |mut all: Value| {
        all["release"] = json!({ "name": "shop", "on_failure": "rollback" });
        fs::write(dir.path().join("shop.json"), all.to_string()).unwrap();
        cli.clone().env("VALUE", "new").line("apply shop.json -n test --wait").unwrap()
    };
    apply(manifest([sleeper("web", "true")])).ok().unwrap();
    let mut all = manifest([sleeper("web", "echo new"), job("migrate", Runtime::Process, "false")]);
    all["secrets"] = json!({ "db": { "environment": "VALUE" } });
    let error = apply(all).error().unwrap();
    assert!(error.contains("remove with: ring secret delete test/db"), "{error}");
}

#[test]
fn a_wait_ends_when_its_migration_is_deleted() {
    let (cluster, dir, cli) = start();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let mut web = sleeper("web", "true");
    web["depends_on"] = json!([{ "deployment": "migrate" }]);
    fs::write(dir.path().join("app.json"), manifest([gate.job("migrate", Runtime::Process, 0), web]).to_string()).unwrap();
    let pipeline = cli.spawn("pipeline", &dir.path().join("log"), ["apply", "app.json", "--wait"]).unwrap();
    gate.wait_started("migrate").unwrap();
    let id = cluster.get_any("/deployments?name=migrate").unwrap()[0]["id"].as_str().unwrap().to_owned();
    cli.ok(["deployment", "delete", &id]).unwrap();
    assert_eq!(pipeline.wait_exit(IN_TIME).unwrap().code(), Some(1), "{}", pipeline.tail());
}

#[test]
fn an_apply_returns_if_its_job_fits_on_no_node() {
    let (_cluster, dir, cli) = start();
    let mut large = job("large", Runtime::Process, "true");
    large["resources"] = json!({ "requests": { "memory": "1000Gi" } });
    fs::write(dir.path().join("job.json"), manifest([large]).to_string()).unwrap();
    let outcome = cli.deadline(IN_TIME).line("apply job.json").unwrap();
    assert!(outcome.success() && outcome.stderr.contains("memory"), "{outcome:?}");
}

#[test]
fn a_job_that_fails_again_after_a_rerun_is_not_described_as_unchanged() {
    let (_cluster, dir, cli) = start();
    write_release(dir.path(), "shop.json", manifest([job("migrate", Runtime::Process, "false")]));
    cli.line("apply shop.json --wait").unwrap().error().unwrap();
    let error = cli.line("apply shop.json --wait --rerun").unwrap().error().unwrap();
    assert!(error.contains("'migrate' failed") && !error.contains("keeps its result"), "{error}");
}
