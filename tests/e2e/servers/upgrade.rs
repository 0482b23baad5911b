//! The upgrade from the previous release, by hand and with `ring host upgrade`.

use ring_testkit::lab::{Server, ServerKind};
use ring_testkit::operator::Operator;
use ring_testkit::work::{self, Runtime};
use ring_testkit::{cli, eventually, releases};
use serde_json::json;

use super::{
    PASSWORD, SOON, Servers, apply, ask, database, database_client, deploy_shop, fails, found, install, join_arguments, on_each,
    polite_job, result, ring, service_pids, set_up, sign_release, succeeds, under_requests, wait_ready, wait_shop, wait_status,
};

/// Stands for a defect that shows only in the service.
const BROKEN_PROGRAMS_FAIL: &str = "[Service]\nExecStartPre=/bin/sh -c '! tail -c 6 `command -v ring` | grep -q broken'";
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
        let is_raised = |status: serde_json::Value| (status["level"] == status["level_of_release"]).then_some(());
        eventually(SOON, "the new cluster version", || ring(control, "cluster status").map(is_raised)).unwrap();
        assert_eq!(containers(), before);
        agent.reboot().unwrap();
        wait_ready(control, agent);
        wait_shop(control);
    });
    assert_eq!(result(control, "migrate"), json!(["failed", "host_shutdown", 0]));
}

/// Follows the manual of the previous release: s3 has its package, and the others a copy of the program and the units.
fn set_up_by_hand(operator: &Operator, all: &[Server]) {
    let copy = "dpkg-deb -x previous.deb old && install old/usr/bin/ring /usr/local/bin/ && \
                install -m 644 old/usr/lib/systemd/system/ring-[as][ge]*.service /etc/systemd/system/ && systemctl daemon-reload";
    on_each(&all[..2], copy);
    all[2].ok("dpkg -i previous.deb").unwrap();
    found(&all[0]);
    for server in &all[1..] {
        let join = format!("ring cluster join {}", join_arguments(&all[0], "control"));
        set_up(server, &join, "test -s /var/lib/ring/identity/host.json", "ring-server");
        wait_ready(&all[0], server);
    }
    let login = all[0].ok("sed -n 's/^To log in: ring //p' setup.log").unwrap();
    succeeds(operator, &format!("{login} -p {PASSWORD}"));
}

fn refusals_restart_nothing(operator: &Operator, all: &[Server]) {
    all[2].ok("systemctl stop ring-server").unwrap();
    let pids = service_pids(&all[..2]);
    eventually(SOON, "a silent s3", || Ok((ask(operator, "cluster members")[2]["reachable"] == false).then_some(()))).unwrap();
    fails(operator, "host upgrade --yes", "control node s3 does not answer, so ring restarts no host");
    all[2].ok("systemctl start ring-server").unwrap();
    wait_ready(&all[0], &all[2]);
    fails(operator, "host reboot --all --allow-downtime --yes", "run first: ring host upgrade");
    assert_eq!(service_pids(&all[..2]), pids);
}

#[test]
fn one_command_upgrades_a_cluster_of_the_previous_release_under_requests_and_writes() {
    let Some(earlier) = releases::previous() else { return };
    let Some(Servers { all, lab }) = &Servers::start("host-upgrade", ServerKind::Container, 3, Some(&earlier)) else { return };
    let operator = Operator::new(lab, "operator", all).unwrap();
    set_up_by_hand(&operator, all);
    refusals_restart_nothing(&operator, all);
    deploy_shop(all);
    apply(&all[0], [database(&all[1])]);
    let rows = database_client(&all[1]);
    sign_release(&operator, "broken", &cli::binary().unwrap());
    for server in all {
        server.write("/etc/systemd/system/ring-server.service.d/defect.conf", BROKEN_PROGRAMS_FAIL).unwrap();
    }
    let level = || ask(&operator, "cluster status")["level"].clone();
    let (containers, programs, pids, old_level) =
        (on_each(all, "docker ps -q"), on_each(all, RUNNING_PROGRAM), service_pids(all), level());

    under_requests(&all[0], || {
        fails(&operator, "host upgrade --from broken --yes", "The previous program runs again");
        assert_eq!(on_each(all, RUNNING_PROGRAM), programs);
        assert_eq!(service_pids(all).iter().zip(&pids).filter(|(now, before)| now != before).count(), 1);

        let first = operator.start_until("host upgrade --yes", "restarting the control node").unwrap();
        fails(&operator, "host upgrade --yes", "is changing this host");
        first.wait_log(": upgraded", SOON).unwrap();
        first.kill9().unwrap();
        // All control nodes support the new version after this, and only the hold keeps the old one.
        let output = succeeds(&operator, "host upgrade s1 s2 --yes") + &succeeds(&operator, "host upgrade s3 --yes");
        assert!(output.contains("already runs this program"), "{output}");
        let stays = (0..3).all(|number| {
            operator.ring.line(&format!("namespace create during-{number}")).unwrap().success() && level() == old_level
        });
        assert!(stays);
        succeeds(&operator, "host upgrade --yes");
    });

    let status = ask(&operator, "cluster status");
    assert!(status["level"] == status["level_of_release"] && status["level"] != old_level, "{status}");
    assert_eq!(on_each(all, "docker ps -q"), containers);
    assert!(on_each(all, RUNNING_PROGRAM).iter().all(|program| !programs.contains(program)));
    assert_eq!(
        on_each(all, "systemctl show --value -p Type ring-server; ls /usr/bin/ring /usr/local/bin/ring 2>/dev/null | wc -l"),
        ["notify\n1"; 3]
    );
    rows.check().unwrap();
}
