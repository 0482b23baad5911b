//! The upgrade from the package of the previous release.

use ring_testkit::lab::ServerKind;
use ring_testkit::work::{self, Runtime};
use ring_testkit::{eventually, releases};
use serde_json::json;

use super::{
    SOON, Servers, apply, deploy_shop, found, install, join_arguments, polite_job, result, ring, set_up, under_requests,
    wait_ready, wait_shop, wait_status,
};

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
