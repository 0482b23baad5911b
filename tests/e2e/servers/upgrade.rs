//! The upgrade from the previous release, by hand and with `ring host upgrade`.

mod by_hand;
mod writes;

use ring_testkit::lab::{Server, ServerKind};
use ring_testkit::operator::Operator;
use ring_testkit::work::{self, Runtime};
use ring_testkit::{cli, eventually, releases};
use ring_types::DataFormat;
use serde_json::json;

use self::writes::under_writes;
use super::{
    PASSWORD, SOON, Servers, apply, ask, database, database_client, deploy_shop, fails, found, install, join_arguments, on_each,
    polite_job, result, ring, service_pids, set_up, sign_release, succeeds, under_requests, wait_ready, wait_shop, wait_status,
};

/// Stands for a defect that shows only in the service.
const BROKEN_PROGRAMS_FAIL: &str = "[Service]\nExecStartPre=/bin/sh -c '! tail -c 6 `command -v ring` | grep -q broken'";
const CONTROL: (&str, &str) = ("control", "ring-server");
const MAIN_PID: &str = "systemctl show --value -p MainPID ring-server";
const RUNNING_PROGRAM: &str = "cksum </proc/$(systemctl show --value -p MainPID ring-server)/exe";

#[test]
fn the_package_of_the_previous_release_is_upgraded_under_requests() {
    let Some(earlier) = releases::previous() else { return };
    let Some(Servers { all, .. }) = &Servers::start("package-upgrade", ServerKind::Container, 2, Some(&earlier)) else { return };
    let (control, agent) = (&all[0], &all[1]);
    for server in all {
        server.ok("dpkg -i previous.deb").unwrap();
    }
    found(control);
    let join = format!("ring cluster join {}", join_arguments(control, "agent"));
    set_up(agent, &join, "test -s /var/lib/ring/identity/host.json", "ring-agent");
    wait_ready(control, agent);
    deploy_shop(all);
    apply(control, [work::on(polite_job("migrate", Runtime::Docker), agent.name())]);
    wait_status(control, "migrate", "running");
    let containers = || all.iter().map(|server| server.ok("docker ps -q").unwrap()).collect::<Vec<_>>();
    let before = containers();

    under_requests(control, || {
        for (server, unit) in [(control, "ring-server"), (agent, "ring-agent")] {
            install(server);
            server.ok("grep -q /var/lib/ring /etc/ring/nodes/*").unwrap();
            server.ok(&format!("systemctl restart {unit}")).unwrap();
            wait_ready(control, server);
        }
        assert_eq!(ring(control, "cluster status").unwrap()["level"], DataFormat::CURRENT.0);
        assert_eq!(containers(), before);
        agent.reboot().unwrap();
        wait_ready(control, agent);
        wait_shop(control);
    });
    assert_eq!(result(control, "migrate"), json!(["failed", "host_shutdown", 0]));
}

/// Follows the manual of the previous release: s1 and s2 have a copy of the program and the units, and the others its
/// package. s4 is an agent.
fn set_up_by_hand(operator: &Operator, all: &[Server]) {
    let copy = "dpkg-deb -x previous.deb old && install old/usr/bin/ring /usr/local/bin/ && \
                install -m 644 old/usr/lib/systemd/system/ring-[as][ge]*.service /etc/systemd/system/ && systemctl daemon-reload";
    on_each(&all[..2], copy);
    on_each(&all[2..], "dpkg -i previous.deb");
    found(&all[0]);
    for (server, (role, unit)) in all[1..].iter().zip([CONTROL, CONTROL, ("agent", "ring-agent")]) {
        let join = format!("ring cluster join {}", join_arguments(&all[0], role));
        set_up(server, &join, "test -s /var/lib/ring/identity/host.json", unit);
        wait_ready(&all[0], server);
    }
    let login = all[0].ok("sed -n 's/^To log in: ring //p' setup.log").unwrap();
    succeeds(operator, &format!("{login} -p {PASSWORD}"));
}

fn refusals_restart_nothing(operator: &Operator, all: &[Server]) {
    let pids = service_pids(all);
    fails(operator, "host upgrade s1 --yes", "a new format needs all hosts");
    fails(operator, "host reboot --all --allow-downtime --yes", "ring host upgrade");
    succeeds(operator, "host add s1 s2 s3 s4 --yes");
    fails(operator, "namespace create too-early", "ring host upgrade");
    assert_eq!(service_pids(all), pids);
}

/// The second control node in the order of restarts would complete the majority.
fn a_broken_program_leaves_the_cluster_as_it_was(operator: &Operator, controls: &[Server]) {
    let members = ring(&controls[0], "cluster members").unwrap();
    let followers: Vec<_> = members.as_array().unwrap().iter().filter(|one| one["leader"] != true).collect();
    let second = followers.iter().filter_map(|one| one["name"].as_str()).max().unwrap();
    let server = controls.iter().find(|server| server.name() == second).unwrap();
    server.write("/etc/systemd/system/ring-server.service.d/defect.conf", BROKEN_PROGRAMS_FAIL).unwrap();
    let programs = on_each(controls, RUNNING_PROGRAM);
    fails(operator, "host upgrade --from broken --yes", "the cluster keeps its data format");
    assert_eq!(on_each(controls, RUNNING_PROGRAM), programs);
    for server in controls {
        wait_ready(&controls[0], server);
    }
    assert_ne!(ask(operator, "cluster status")["level"], DataFormat::CURRENT.0);

    // A control node that is down is tried first, so the others keep their quorum.
    server.ok("systemctl stop ring-server").unwrap();
    let is_down = |node: serde_json::Value| (node["status"] != "ready").then_some(());
    let witness = controls.iter().find(|other| other.name() != second).unwrap();
    eventually(SOON, "a silent node", || ring(witness, &format!("node inspect {second}")).map(is_down)).unwrap();
    let others = || controls.iter().filter(|other| other.name() != second).map(|other| other.ok(MAIN_PID).unwrap());
    let pids: Vec<_> = others().collect();
    fails(operator, "host upgrade --from broken --yes", "the service is stopped as before");
    assert_eq!(others().collect::<Vec<_>>(), pids);
    server.ok("systemctl start ring-server").unwrap();
    assert_eq!(on_each(controls, RUNNING_PROGRAM), programs);
    wait_ready(&controls[0], server);
}

#[test]
fn one_command_upgrades_a_cluster_of_the_previous_release_under_requests_and_writes() {
    let Some(earlier) = releases::previous() else { return };
    let Some(Servers { all, lab }) = &Servers::start("host-upgrade", ServerKind::Container, 4, Some(&earlier)) else { return };
    let (controls, agent) = (&all[..3], &all[3]);
    let operator = Operator::new(lab, "operator", all).unwrap();
    set_up_by_hand(&operator, all);
    refusals_restart_nothing(&operator, all);
    agent.ok("systemctl stop ring-agent").unwrap();
    let is_down = |node: serde_json::Value| (node["status"] != "ready").then_some(());
    eventually(SOON, "a silent agent", || ring(&all[0], "node inspect s4").map(is_down)).unwrap();
    deploy_shop(controls);
    apply(&all[0], [database(&all[1]), work::on(polite_job("migrate", Runtime::Docker), all[2].name())]);
    wait_status(&all[0], "migrate", "running");
    let rows = database_client(&all[1]);
    sign_release(&operator, "broken", &cli::binary().unwrap());
    let (containers, programs) = (on_each(controls, "docker ps -q"), on_each(controls, RUNNING_PROGRAM));

    under_requests(&all[0], || {
        a_broken_program_leaves_the_cluster_as_it_was(&operator, controls);
        under_writes(&operator.ring.clone().binary(&earlier), &operator.ring, || {
            let first = operator.start_until("host upgrade --yes", "restarting the control node").unwrap();
            fails(&operator, "host upgrade --yes", "is changing this host");
            first.kill9().unwrap();
            let resumed = eventually(SOON, "the end of the lock", || {
                let outcome = operator.run("host upgrade --yes")?;
                Ok((!outcome.stderr.contains("is changing this host")).then_some(outcome))
            });
            let resumed = resumed.unwrap();
            assert!(!resumed.success() && resumed.stderr.contains("s4 is down and was not upgraded"), "{resumed:?}");
        });
    });

    assert_eq!(ask(&operator, "cluster status")["level"], DataFormat::CURRENT.0);
    assert_eq!(on_each(controls, "docker ps -q"), containers);
    assert!(on_each(controls, RUNNING_PROGRAM).iter().all(|program| !programs.contains(program)));
    assert_eq!(on_each(controls, "ls /usr/bin/ring /usr/local/bin/ring 2>/dev/null | wc -l"), ["1"; 3]);
    rows.check().unwrap();

    agent.ok("systemctl start ring-agent").unwrap();
    let status = || operator.run("status").map(|outcome| outcome.stdout + &outcome.stderr);
    eventually(SOON, "the problem of s4", || Ok(status()?.contains("ring host upgrade").then_some(()))).unwrap();
    // The problem also exists while the node is down, and only a connected one prevents a reboot.
    eventually(SOON, "the return of s4", || Ok((ask(&operator, "node inspect s4")["status"] == "ready").then_some(()))).unwrap();
    fails(&operator, "host reboot s1 --yes", "ring host upgrade s4");
    fails(&operator, "host remove s1 --yes", "ring host upgrade s4");
    succeeds(&operator, "host upgrade s4 --yes");
    wait_ready(&all[0], agent);
    all[2].ok("docker kill --signal USR1 $(docker ps --no-trunc | grep ': migrate' | cut -c 1-12)").unwrap();
    assert_eq!(result(&all[0], "migrate")[2], 0);
}
