//! Tests that the text of users and programs controls neither a terminal nor the runner of a pipeline.

use std::fs;

use ring_testkit::Cluster;
use ring_testkit::work::{Runtime, job, manifest, worker};
use serde_json::json;

const HOSTILE: &str = "a\u{1b}[2Jb\n::error::c";

#[test]
fn no_view_passes_an_escape_or_a_command() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let cli = cluster.cli().clone().in_dir(dir.path());
    let mut web = worker("web", Runtime::Process, "sleep 1000");
    (web["labels"], web["environment"]) = (json!({ "owner": HOSTILE }), json!({ "GREETING": HOSTILE }));
    let failing = job("task", Runtime::Process, r"printf '\033[2J\n::error::c\n'; exit 1");
    fs::write(dir.path().join("m.json"), manifest([web, failing]).to_string()).unwrap();

    let views =
        ["ps -a", "status test/web", "status test/task", "deployment inspect test/web", "deployment inspect test/task", "events"];
    let formats = views.into_iter().flat_map(|view| ["table", "wide", "json"].map(|format| format!("{view} -o {format}")));
    let mut spelled_out = 0;
    for line in ["diff m.json", "apply m.json --wait"].map(str::to_owned).into_iter().chain(formats) {
        let outcome = cli.line(&line).unwrap();
        let text = outcome.stdout + &outcome.stderr;
        assert!(!text.contains(|one: char| one.is_control() && one != '\n'), "{line}: {text:?}");
        assert!(!text.lines().any(|one| one.trim_start().starts_with("::")), "{line}: {text}");
        spelled_out += usize::from(text.contains(r"\u001b[2J"));
    }
    assert!(spelled_out >= 5, "only {spelled_out} views show the text");
    assert!(cli.line("logs test/task").unwrap().ok().unwrap().contains("\u{1b}[2J"));
}

#[test]
fn no_option_reads_an_endless_file() {
    let cluster = Cluster::loopback(1, 0).unwrap();
    for line in [
        "secret create big --value-file",
        "webhook create --url-file",
        "backup target create far --endpoint https://s3.test --bucket b --credentials-file",
        "user change-password --current-password-file",
        "ps --config",
    ] {
        let outcome = cluster.cli().line(&format!("{line} /dev/zero")).unwrap();
        assert!(outcome.code == Some(1) && outcome.stderr.contains("bytes, which is the limit"), "{line}: {outcome:?}");
    }
}
