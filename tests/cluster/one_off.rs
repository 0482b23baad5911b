//! Tests `ring run --from` with processes. The lab repeats the steps with input and terminals in containers.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use ring_testkit::command::{command, run};
use ring_testkit::terminal::Terminal;
use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Outcome, Process, RingCli, RingNode, wait};
use serde_json::json;

fn from_web(cli: &RingCli, options: &[&str], script: &str) -> Command {
    cli.command(["run", "--from", "test/web"].iter().chain(options).chain(&["--", "sh", "-c", script]))
}

pub(crate) fn run_from(cli: &RingCli, options: &[&str], script: &str) -> Outcome {
    run(from_web(cli, options, script)).unwrap()
}

/// The processes of all hosts and containers are visible here.
fn is_running(line: &str) -> bool {
    run(command("pgrep", ["-fx", line])).unwrap().success()
}

/// `mark` is a number that no other test uses as the argument of `sleep`.
pub(crate) fn check_attached_jobs(cli: &RingCli, dir: &Path, mark: u32) {
    input_passes_unchanged(cli, dir);
    a_terminal_gets_sizes_and_keys(cli);
    let mut waiting = from_web(cli, &["-i", "--name", "orphan"], &format!("echo up; sleep {mark}"));
    let mut client = waiting.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    wait::until(IN_TIME, "the program", || is_running(&format!("sleep {mark}"))).unwrap();
    client.kill().and_then(|()| client.wait()).unwrap();
    wait::until(IN_TIME, "the end of the program", || !is_running(&format!("sleep {mark}"))).unwrap();
    assert!(!cli.line("deployment wait test/orphan").unwrap().success(), "a job without its client has completed");
}

/// The program writes to `proof` if it reads an end of its input. It ignores the stop signal, so it has the time for that.
pub(crate) fn a_dead_agent_ends_no_input(cli: &RingCli, agent: &RingNode, proof: &Path, options: &[&str]) {
    let script = format!("trap '' TERM; read row; echo read >{0}; cat; echo committed >{0}", proof.display());
    let mut import = from_web(cli, &[options, &["-i"]].concat(), &script);
    let mut client = import.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = client.stdin.take().unwrap();
    writeln!(input, "first").unwrap();
    let written = || std::fs::read_to_string(proof).unwrap_or_default();
    wait::until(IN_TIME, "the first row", || written() == "read\n").unwrap();
    agent.kill9().unwrap();
    agent.start().unwrap();
    let end = client.wait_with_output().unwrap();
    assert!(!end.status.success() && !String::from_utf8_lossy(&end.stderr).contains("ring logs"), "{end:?}");
    assert_eq!(written(), "read\n", "the program has taken a part of its input for the whole");
    wait::until(IN_TIME, "the end of the program", || !is_running(&format!(".*{}.*", proof.display()))).unwrap();
}

/// `RING_INPUT_MB` replaces the 5 MB.
fn input_passes_unchanged(cli: &RingCli, dir: &Path) {
    let size = std::env::var("RING_INPUT_MB").map_or(5, |size| size.parse::<u64>().unwrap()) * 1_000_000;
    let (given, returned) = (dir.join("given"), dir.join("returned"));
    let mut noise = std::io::Read::take(File::open("/dev/urandom").unwrap(), size);
    std::io::copy(&mut noise, &mut File::create(&given).unwrap()).unwrap();
    let mut echo = from_web(cli, &["-i"], "cat; exit 5");
    assert_eq!(
        echo.stdin(File::open(&given).unwrap()).stdout(File::create(&returned).unwrap()).status().unwrap().code(),
        Some(5)
    );
    run(command("cmp", [&given, &returned])).unwrap().ok().unwrap();
    let quick = run_from(cli, &["-i"], "echo out; echo err >&2");
    assert!(quick.success() && quick.stdout == "out\n" && quick.stderr.ends_with("\nerr\n"), "{quick:?}");
}

fn a_terminal_gets_sizes_and_keys(cli: &RingCli) {
    let mut terminal = Terminal::spawn(&from_web(cli, &["-it"], "stty size; exec sh -i"), (33, 111)).unwrap();
    let before = terminal.modes().unwrap();
    terminal.wait_output("from test/web", IN_TIME).unwrap();
    for (rows, columns) in [(33, 111), (44, 122)] {
        terminal.resize(rows, columns).unwrap();
        let has_size = || terminal.type_in("stty size\n").is_ok() && terminal.output().contains(&format!("{rows} {columns}"));
        wait::until(IN_TIME, "the size of the terminal", has_size).unwrap();
    }
    terminal.type_in("sh -c 'echo asleep-$((40 + 2)); exec sleep 1000'\n").unwrap();
    terminal.wait_output("asleep-42", IN_TIME).unwrap();
    terminal.type_in("\x03").unwrap();
    terminal.type_in("\nexit 7\n").unwrap();
    assert_eq!(terminal.wait_exit(IN_TIME).unwrap().code(), Some(7), "{}", terminal.output());
    assert_eq!(terminal.modes().unwrap().local_modes, before.local_modes);
}

fn release(cluster: &Cluster, dir: &Path, word: &str, script: &str) -> Outcome {
    let mut web = worker("web", Runtime::Process, script);
    web["environment"] = json!({ "WORD": word, "KEY": { "secretRef": "key" } });
    web["stop_grace"] = "1s".into();
    web["update"] = json!({ "deadline": "20s" });
    let (mut all, file) = (manifest([web]), dir.join("shop.json"));
    all["release"] = "shop".into();
    std::fs::write(&file, all.to_string()).unwrap();
    cluster.cli().run(["apply", file.to_str().unwrap(), "--prune", "--wait"]).unwrap()
}

fn start(controls: usize) -> (Cluster, tempfile::TempDir) {
    let (cluster, dir) = (Cluster::loopback(controls, 1).unwrap(), tempfile::tempdir().unwrap());
    for line in ["namespace create test", "secret create key -n test -v hidden"] {
        cluster.cli().line(line).unwrap().ok().unwrap();
    }
    release(&cluster, dir.path(), "one", "exec sleep 100000").ok().unwrap();
    (cluster, dir)
}

#[test]
fn a_job_from_a_service_survives_releases_and_an_election() {
    let (cluster, dir) = start(3);
    let (leader, gate) = (cluster.leader().unwrap(), dir.path().display());
    let script =
        format!("echo started | tee -a {gate}/starts; until [ -e {gate}/open ]; do sleep 0.1; done; echo $WORD $KEY; exit 3");
    let client =
        Process::spawn("ring", from_web(&cluster.cli_to((leader + 1) % 3), &[], &script), &dir.path().join("log")).unwrap();
    client.wait_log("started", IN_TIME).unwrap();
    for word in ["two", "three"] {
        release(&cluster, dir.path(), word, "exec sleep 100000").ok().unwrap();
    }
    cluster.control(leader).kill9().unwrap();
    cluster.leader_after(leader).unwrap();
    File::create(dir.path().join("open")).unwrap();
    assert_eq!(client.wait_exit(IN_TIME).unwrap().code(), Some(3), "{}", client.tail());
    assert!(client.log().unwrap().contains("one hidden"), "{}", client.tail());
    assert_eq!(std::fs::read_to_string(dir.path().join("starts")).unwrap(), "started\n");
}

#[test]
fn a_console_opens_for_working_and_failed_versions() {
    let (cluster, dir) = start(1);
    let cli = cluster.cli();
    check_attached_jobs(cli, dir.path(), 43_101);
    a_dead_agent_ends_no_input(cli, cluster.agent(0), &dir.path().join("proof"), &[]);
    assert_eq!(run_from(cli, &["-e", "WORD=own"], "echo $WORD $KEY").ok().unwrap(), "own hidden");
    assert!(cli.line("run --from test/web").unwrap().error().unwrap().contains("needs a command"));

    let token = cli.line("token create other -s deployments:write -s deployments:read -n other").unwrap().ok().unwrap();
    let id = cluster.get_any("/deployments?name=web").unwrap()[0]["id"].as_str().unwrap().to_owned();
    for source in ["test/web", &id] {
        let foreign = cli.clone().env("RING_TOKEN", &token).line(&format!("run --name foreign --from {source} -- env")).unwrap();
        assert!(foreign.error().is_ok() && !foreign.stdout.contains("hidden"), "{foreign:?}");
    }
    assert_eq!(cluster.get_any("/deployments?name=foreign").unwrap(), json!([]));

    assert!(!release(&cluster, dir.path(), "broken", "exit 1").success());
    let versions = cluster.get_any("/deployments?name=web").unwrap();
    let failed = versions.as_array().unwrap().iter().find(|one| one["id"] != *id).unwrap()["id"].as_str().unwrap();
    assert_eq!(cli.ok(["run", "--from", failed, "-i", "--", "sh", "-c", "echo $WORD"]).unwrap(), "broken");
    assert_eq!(run_from(cli, &[], "echo $WORD").ok().unwrap(), "one");
    cluster.apply_one(worker("crashing", Runtime::Process, "exit 1")).unwrap();
    assert_eq!(cli.line("run --from test/crashing -i -- echo inside").unwrap().ok().unwrap(), "inside");
}
