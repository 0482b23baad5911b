//! Tests of defaults, local files and hints that new users meet first.

use crate::support::{Answer, Home, Ran, Stub};
use serde_json::{Value, json};

/// Runs a command against a control node without objects. Also returns the body of the first request that has one.
fn run(home: &Home, line: &str) -> (Ran, Value) {
    let stub = Stub::start(|request| {
        let body = if request.method == "GET" { json!([]) } else { json!({ "deployments": [], "revision": 1 }) };
        Answer::Json(200, body.to_string())
    });
    let ran = home.run(&stub.address, &line.split(' ').collect::<Vec<_>>());
    let sent = stub.seen().iter().find_map(|request| serde_json::from_str::<Value>(&request.body).ok());
    (ran, sent.unwrap_or_default())
}

#[test]
fn new_objects_get_the_namespace_of_the_context() {
    let home = Home::new();
    home.file("web.yaml", "deployments: {web: {image: x}}");
    let namespace = |line: &str| run(&home, line).1["deployments"]["web"]["namespace"].clone();
    assert_eq!(namespace("apply --detach web.yaml"), "default");
    assert_eq!(run(&home, "volume create data").1["namespace"], "default");
    assert_eq!(run(&home, "secret create key -v x").1["namespace"], "default");
    assert_eq!(run(&home, "context set-namespace shop").0.code, 0);
    assert!(run(&home, "context").0.out.contains("shop"));
    assert_eq!(namespace("apply --detach web.yaml"), "shop");
    assert_eq!(namespace("run -d --name web x"), "shop");
    assert_eq!(namespace("apply --detach -n other web.yaml"), "other");
    assert_eq!(run(&home, "volume create data").1["namespace"], "shop");
    assert_eq!(run(&home, "secret create key -v x").1["namespace"], "shop");
}

#[test]
fn a_namespace_works_at_each_place_or_is_an_error() {
    for (line, code) in [("-n shop ps", 0), ("nodes -n shop", 1), ("user ls -n shop", 1), ("-n shop context", 1)] {
        let (ran, _) = run(&Home::new(), line);
        assert_eq!((ran.code, ran.err.contains("has no option -n")), (code, code == 1), "{line}: {}", ran.err);
    }
    assert_eq!(run(&Home::new(), "-n shop volume create data").1["namespace"], "shop");
}

#[test]
fn help_in_a_pipe_has_80_columns() {
    let help = run(&Home::new(), "--help").0.out;
    assert!(help.contains("--namespace") && help.lines().all(|line| line.chars().count() <= 80), "{help}");
}

#[test]
fn relative_read_only_paths_become_a_config() {
    let home = Home::new();
    std::fs::create_dir_all(home.0.path().join("conf/sub")).unwrap();
    home.file("conf/a", "$ONE");
    home.file("conf/sub/b", "two");
    let web = "{name: web, image: x, volumes: ['./conf:/etc/app:ro', './conf/a:/a:ro']}";
    home.file("web.yaml", &format!("deployments: {{web: {web}}}"));
    std::fs::create_dir(home.0.path().join("deploy")).unwrap();
    home.file("deploy/single.yaml", &web.replace("./", "../"));
    for file in ["web.yaml", "deploy/single.yaml"] {
        let (ran, sent) = run(&home, &format!("apply --detach -n shop {file}"));
        assert_eq!(ran.code, 0, "{}", ran.err);
        let data = json!({ "/etc/app/a": "$ONE", "/etc/app/sub/b": "two", "/a": "$ONE" });
        assert_eq!(sent["configs"]["web-local-files"], json!({ "name": "web-local-files", "namespace": "shop", "data": data }));
        let mounts = ["/etc/app/a", "/a", "/etc/app/sub/b"].map(|path| {
            json!({ "type": "config", "source": "web-local-files", "key": path, "destination": path, "permission": "ro",
                    "driver": "local" })
        });
        assert_eq!(sent["deployments"]["web"]["volumes"], json!(mounts));
    }
}

#[test]
fn other_relative_paths_are_rejected() {
    let home = Home::new();
    for folder in ["empty", "linked"] {
        std::fs::create_dir(home.0.path().join(folder)).unwrap();
    }
    let outside = home.file("outside", "x");
    std::os::unix::fs::symlink(outside, home.0.path().join("linked/a")).unwrap();
    for (mount, reason) in [
        ("./empty:/a", "add :ro"),
        ("./empty:/a:ro", "no files"),
        ("./missing:/a:ro", "relative to the manifest"),
        ("./linked:/a:ro", "not a regular file"),
    ] {
        home.file("web.yaml", &format!("name: web\nimage: x\nvolumes: ['{mount}']"));
        let (ran, sent) = run(&home, "apply web.yaml");
        assert!(sent.is_null() && ran.err.contains("1 error") && ran.err.contains(reason), "{mount}: {}", ran.err);
    }
}

#[test]
fn habits_from_other_tools_get_the_next_step() {
    let home = Home::new();
    home.file("job.hcl", "job \"web\" {\n}\n");
    for (line, step) in [
        ("delete pod web", "ring rm web"),
        ("delete secret/key", "ring secret delete key"),
        ("-n shop ps --filter status=running", "ring deployment list"),
        ("logs -p web", "--all"),
        ("exec -u root web sh", "config.user"),
        ("run -v ./out:/out alpine", "PATH:DESTINATION:ro"),
        ("apply --dry-run=client web.yaml", "--dry-run --offline"),
        ("agent -dev", "ring dev"),
        ("system prune", "ring namespace prune"),
        ("apply", "neither a Compose file nor ring.yaml"),
        ("push app", "ring image push"),
        ("apply job.hcl", "coming-from.md"),
        ("convert job.hcl", "needs a Compose file"),
    ] {
        let (ran, _) = run(&home, line);
        assert!(ran.code == 1 && ran.err.contains(step) && !ran.err.contains("correct the manifest"), "{line}: {}", ran.err);
    }
    assert_eq!(run(&home, "ps -A").0.code, 0);
}

#[test]
fn a_hint_repeats_the_selected_context() {
    let home = Home::new();
    assert_eq!(run(&home, "context set-namespace shop").0.code, 0);
    let hint = run(&home, "-c default deployment inspect web").0.err;
    assert!(hint.contains("with: ring -c default deployment list"), "{hint}");
    let unknown = run(&home, "-c other ps").0.err;
    assert!(unknown.contains("not found") && !unknown.contains("ring -c other context"), "{unknown}");
}

#[test]
fn init_writes_no_invalid_port_and_replaces_a_broken_file_on_request() {
    let home = Home::new();
    home.file("broken.toml", "x[");
    assert!(run(&home, "--config broken.toml init --force --port 0").0.err.contains("--port"));
    assert_eq!(run(&home, "--config broken.toml init").0.code, 1);
    let replaced = run(&home, "--config broken.toml init --force").0;
    assert!(replaced.code == 0 && replaced.err.contains("next: ring --config broken.toml server start"), "{}", replaced.err);
    assert_eq!(run(&home, "--config broken.toml context").0.code, 0);
}
