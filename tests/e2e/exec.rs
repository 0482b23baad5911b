//! Tests `ring deployment exec` in containers of other hosts: with a terminal, with much input, and with disconnected hosts.

use std::fs::File;
use std::process::Command;

use ring_testkit::lab::Lab;
use ring_testkit::terminal::Terminal;
use ring_testkit::work::{IN_TIME, Runtime, on, worker};
use ring_testkit::{Cluster, RingCli, wait};

use crate::e2e::lab_cluster::{self, container};

fn exec_command(cli: &RingCli, name: &str, options: &[&str], command: &[&str]) -> Command {
    let deployment = format!("test/{name}");
    cli.command(["deployment", "exec", &deployment].iter().chain(options).chain(&["--"]).chain(command))
}

/// Starts a container on each of two hosts.
fn start(name: &str) -> Option<(Lab, Cluster, [String; 2])> {
    let (lab, cluster) = lab_cluster::with_docker(name)?;
    let ids = ["a1", "a2"].map(|host| {
        let one = on(worker(&format!("w-{host}"), Runtime::Docker, "trap 'exit 0' TERM; while :; do sleep 1; done"), host);
        cluster.apply_one(one).unwrap()
    });
    for id in &ids {
        cluster.wait_status(id, "running").unwrap();
    }
    Some((lab, cluster, ids))
}

/// Returns the command lines of all processes in a container.
fn process_list(lab: &Lab, host: &str, id: &str) -> String {
    lab.docker(host).ok(["top", &container(lab, host, id), "-eo", "pid,args"]).unwrap()
}

#[test]
fn commands_run_in_containers_of_other_hosts() {
    let Some((lab, cluster, ids)) = start("exec") else { return };
    a_shell_in_a_container_of_another_host_is_used_from_a_terminal(&lab, &cluster, &ids);
    // This step ends with a disconnected host.
    container_exec_handles_large_output_exit_codes_and_termination(&lab, &cluster, &ids);
}

fn a_shell_in_a_container_of_another_host_is_used_from_a_terminal(lab: &Lab, cluster: &Cluster, ids: &[String; 2]) {
    for control in 0..3 {
        for (host, id) in ["a1", "a2"].iter().zip(ids) {
            let shell = exec_command(&cluster.cli_to(control), &format!("w-{host}"), &["-it"], &["sh"]);
            let mut terminal = Terminal::spawn(&shell, (33, 111)).unwrap();
            let before = terminal.modes().unwrap();
            let name = container(lab, host, id)[..12].to_owned();
            terminal.type_in("echo in-$(hostname)-$TERM\n").unwrap();
            terminal.wait_output(&format!("in-{name}-xterm"), IN_TIME).unwrap();
            for (rows, columns) in [(33, 111), (44, 122)] {
                terminal.resize(rows, columns).unwrap();
                wait::until(IN_TIME, "the new terminal size", || {
                    terminal.type_in("stty size\n").unwrap();
                    terminal.output().contains(&format!("{rows} {columns}"))
                })
                .unwrap();
            }
            terminal.type_in("sh -c 'echo asleep-$((40 + 2)); exec sleep 1000'\n").unwrap();
            terminal.wait_output("asleep-42", IN_TIME).unwrap();
            terminal.type_in("\x03").unwrap();
            terminal.type_in("\nexit 7\n").unwrap();
            assert_eq!(terminal.wait_exit(IN_TIME).unwrap().code(), Some(7), "{}", terminal.output());
            assert_eq!(terminal.modes().unwrap().local_modes, before.local_modes, "the terminal must get its old mode back");
        }
    }
}

fn container_exec_handles_large_output_exit_codes_and_termination(lab: &Lab, cluster: &Cluster, ids: &[String; 2]) {
    let dir = lab.dir().join("exec");
    std::fs::create_dir_all(&dir).unwrap();
    let lines: String = (1..=600_000).map(|n: u32| n.to_string() + "\n").collect();
    let (given, returned) = (dir.join("given"), dir.join("returned"));
    std::fs::write(&given, &lines).unwrap();
    for control in 0..3 {
        let cli = cluster.cli_to(control);
        let mut echo = exec_command(&cli, "w-a1", &["-i"], &["sh", "-c", "cat; exit 5"]);
        echo.stdin(File::open(&given).unwrap()).stdout(File::create(&returned).unwrap());
        assert_eq!(echo.status().unwrap().code(), Some(5), "c{control}");
        assert!(std::fs::read_to_string(&returned).unwrap() == lines, "the input was not returned completely through c{control}");
        let code = |script: &str| cli.run(["deployment", "exec", "test/w-a1", "--", "sh", "-c", script]).unwrap().code;
        assert_eq!((code("exit 0"), code("exit 3"), code("kill -KILL $$")), (Some(0), Some(3), Some(137)));
    }
    let log = dir.join("client");
    let args = ["deployment", "exec", "test/w-a2", "--", "sh", "-c", "trap '' HUP TERM; echo up; sleep 4321; sleep 4322"];
    let client = cluster.cli().spawn("ring", &log, args).unwrap();
    client.wait_log("up", IN_TIME).unwrap();
    assert!(process_list(lab, "a2", &ids[1]).contains("sleep 4321"));
    client.kill9().unwrap();
    wait::until(IN_TIME, "the end of the command", || !process_list(lab, "a2", &ids[1]).contains("sleep 432")).unwrap();
    // If the host is disconnected, the client must get an error instead of waiting.
    let client =
        cluster.cli().spawn("ring", &log, ["deployment", "exec", "test/w-a2", "--", "sh", "-c", "echo up; sleep 4323"]).unwrap();
    client.wait_log("up", IN_TIME).unwrap();
    lab.isolate("a2").unwrap();
    let code = client.wait_exit(IN_TIME).unwrap().code();
    assert!(code == Some(3) && client.log().unwrap().contains("error: "), "{code:?}: {}", client.log().unwrap());
    wait::until(IN_TIME, "the end of the command", || !process_list(lab, "a2", &ids[1]).contains("sleep 4323")).unwrap();
    lab.heal().unwrap();
}
