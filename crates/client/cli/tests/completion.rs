//! Tests of the completion scripts and of the candidates for shells.

use std::process::Command;

use crate::support::{Answer, Home, Ran, Stub, finish};

const ID: &str = "1a2b0000-0000-7000-8000-000000000001";

/// A control node with two deployments and a node.
fn control_node() -> Stub {
    let deployment = |namespace: &str, name: &str| {
        format!(
            r#"{{"id":"{ID}","created_at":"2026-04-12T13:20:00Z","updated_at":"2026-04-12T13:21:00Z","status":"running",
            "namespace":"{namespace}","name":"{name}","kind":"worker","runtime":"docker","image":"i","replicas":1,"desired_replicas":1}}"#
        )
    };
    let all = format!("[{},{}]", deployment("shop", "web"), deployment("shop", "worker"));
    Stub::start(move |request| match request.path.as_str() {
        path if path.starts_with("/deployments") => Answer::Json(200, all.clone()),
        "/namespaces" => Answer::Json(200, r#"[{"name":"shop","created_at":"2026-04-12T13:20:00Z"}]"#.to_owned()),
        _ => Answer::Lost,
    })
}

/// Asks for the candidates of the last word, as the script for fish does.
fn complete(home: &Home, hosts: &str, line: &[&str]) -> Ran {
    let mut command: Command = home.command(hosts, &[&["--"][..], line].concat());
    command.env("RING_TOKEN", "secret-token").env("RING_COMPLETE", "fish");
    finish(command)
}

#[test]
fn names_of_objects_and_commands_are_completed() {
    let (home, stub) = (Home::new(), control_node());
    for (line, candidates) in [
        (&["ring", "logs", "w"][..], "web\nworker\n"),
        (&["ring", "exec", "we"], "web\n"),
        (&["ring", "deployment", "inspect", "shop/we"], "shop/web\n"),
        (&["ring", "rm", "web", "wo"], "worker\n"),
        (&["ring", "scale", "-n", "shop", "wo"], "worker\n"),
        (&["ring", "ps", "-n", "s"], "shop\n"),
    ] {
        let ran = complete(&home, &stub.address, line);
        assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (0, candidates, ""), "{line:?}");
    }
    let ran = complete(&home, &stub.address, &["ring", "cluster", "trans"]);
    assert!(ran.out.starts_with("transfer-leader\t"), "{}", ran.out);
}

#[test]
fn without_a_control_node_there_are_no_names_and_no_messages() {
    let home = Home::new();
    let nobody = format!("127.0.0.1:{}", ring_testkit::ports::free_one().expect("a port"));
    let ran = complete(&home, &nobody, &["ring", "logs", "w"]);
    assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (0, "", ""));
    home.file("config.toml", "not = [valid");
    let ran = complete(&home, &nobody, &["ring", "logs", "w"]);
    assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (0, "", ""), "a broken configuration file");
}

#[test]
fn each_shell_has_a_script() {
    let home = Home::new();
    for (shell, registration) in [("bash", "complete "), ("zsh", "compdef "), ("fish", "complete ")] {
        let ran = finish(home.command("", &["completions", shell]));
        assert!(ran.code == 0 && ran.out.contains(registration) && ran.out.contains("RING_COMPLETE"), "{shell}: {}", ran.out);
    }
}

#[test]
fn bash_completes_a_name_with_the_script() {
    let (home, stub) = (Home::new(), control_node());
    let script = home.file("ring.bash", &finish(home.command("", &["completions", "bash"])).out);
    let program = home.command("", &[]).get_program().to_owned();
    let bin = home.0.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    std::os::unix::fs::symlink(program, bin.join("ring")).unwrap();
    let test = format!(
        "source {script}; COMP_WORDS=(ring logs we); COMP_CWORD=2; COMP_TYPE=9; _clap_complete_ring ring we logs; echo \"${{COMPREPLY[*]}}\""
    );
    let mut command = Command::new("bash");
    command.args(["--norc", "-c", &test]).env("PATH", format!("{}:/usr/bin:/bin", bin.display()));
    command.env("RING_CONFIG_DIR", home.0.path()).env("RING_HOST", &stub.address).env("RING_TOKEN", "x");
    let ran = finish(command);
    assert_eq!(ran.out, "web\n", "{}", ran.err);
}
