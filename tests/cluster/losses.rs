//! Tests the losses that the state alone cannot show: values of secrets, unset variables, and the answers of hosts.

use std::fs;

use ring_testkit::work::{Runtime, job, manifest, worker};
use ring_testkit::{Cluster, RingCli};
use serde_json::json;

/// Returns the error of a command that must be refused for this loss.
#[track_caller]
fn refused(cli: &RingCli, line: &str, loss: &str) -> String {
    let outcome = cli.line(line).unwrap();
    assert!(outcome.code == Some(5) && outcome.stderr.contains(&format!("--accept {loss}")), "{line}: {outcome:?}");
    outcome.stderr
}

#[test]
fn no_script_loses_a_password_or_the_runs_of_a_schedule() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let cli = cluster.cli().clone().in_dir(dir.path());
    let write = |file: &str, text: &str| fs::write(dir.path().join(file), text).unwrap();
    let ok = |line: &str| cli.line(line).unwrap().ok().unwrap();

    let mut reader = job("reader", Runtime::Process, "test $$PASSWORD = production");
    reader["environment"] = json!({ "PASSWORD": { "secretRef": "db" } });
    write("reader.json", &manifest([reader.clone()]).to_string());
    let mut with_secret = manifest([reader]);
    with_secret["secrets"] = json!({ "db": { "file": "./password" } });
    write("secret.json", &with_secret.to_string());
    ok("secret create db -n test -v production");
    write("password", "\n");
    refused(&cli, "secret create db -n test --value-file password", "value-emptied:test/db");
    refused(&cli, "apply secret.json -n test", "value-emptied:test/db");
    write("password", "development");
    refused(&cli, "apply secret.json -n test", "data-deleted:test/db");
    ok("delete secret.json -n test");
    ok("apply reader.json --wait");

    let service = |fields: &str| format!("services: {{kv: {{image: redis, {fields}}}}}");
    for fields in ["command: [redis-server, --requirepass, '${PW}']", "environment: {REDIS_PASSWORD: '${PW}'}"] {
        write("compose.yaml", &service(fields));
        refused(&cli, "apply -n shop --detach", "value-emptied:shop/kv");
    }
    write("compose.yaml", &service("environment: {THEME: '${THEME}', SMTP_PASSWORD: '${SMTP:-}'}"));
    ok("apply -n shop --detach");

    let optional = json!([{ "path": "optional.env", "required": false }]);
    let mut app = worker("app", Runtime::Process, "sleep 1000");
    app["env_file"] = optional.clone();
    write("app.json", &manifest([app]).to_string());
    write("compose.yaml", &service(&format!("env_file: {optional}")));
    for (line, object) in [("apply app.json --detach", "test/app"), ("apply -n store --detach", "store/kv")] {
        ok(line);
        write("optional.env", "DATABASE_URL=postgres://db");
        ok(line);
        fs::remove_file(dir.path().join("optional.env")).unwrap();
        assert!(refused(&cli, line, &format!("value-emptied:{object}")).contains("DATABASE_URL"));
    }

    let mut nightly = job("nightly", Runtime::Process, "true");
    write("once.json", &manifest([nightly.clone()]).to_string());
    nightly["schedule"] = "0 3 1 1 *".into();
    write("nightly.json", &manifest([nightly]).to_string());
    ok("apply nightly.json");
    ok("schedule run test/nightly --wait");
    refused(&cli, "apply once.json", "data-deleted:test/nightly");
}

#[test]
fn a_worker_does_not_start_empty_while_a_silent_node_can_have_its_folder() {
    let (cluster, dir) = (Cluster::loopback(1, 2).unwrap(), tempfile::tempdir().unwrap());
    let cli = cluster.cli().clone().in_dir(dir.path());
    let mut database = worker("db", Runtime::Process, "sleep 1000");
    database["volumes"] = json!([{ "type": "bind", "source": dir.path().join("data"), "destination": "/data" }]);
    fs::write(dir.path().join("db.json"), manifest([database]).to_string()).unwrap();
    assert!(!cli.line("apply db.json --dry-run").unwrap().ok().unwrap().contains("starts-empty"));
    cluster.agent(1).kill9().unwrap();
    let error = refused(&cli, "apply db.json", "starts-empty:test/db");
    assert!(error.contains("node 'a2' does not say whether it has the data"), "{error}");
}
