//! Tests of processes in the cluster network.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use crate::common::{id, launch, open, printed, shell};
use ring_guard::Need;
use ring_runtime::conformance::exec::run;
use ring_runtime::{ClusterAttachment, Runtime};
use ring_types::Span;

#[tokio::test]
async fn a_process_and_its_commands_use_the_group_and_the_resolver_of_the_address() {
    if !ring_guard::has(&[Need::Mounts, Need::Cgroups]) {
        return;
    }
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    let tops = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].map(Path::new);
    let Some(top) = tops.iter().find(|top| runtime.supports_cluster_network() && top.join("cgroup.controllers").exists()) else {
        ring_guard::skip("cgroup v2 is not mounted");
        return;
    };
    let group = top.join(format!("ring/net-{}/10.160.0.34", id()));
    let host_settings = fs::read("/etc/resolv.conf").unwrap();
    let mut job = shell("cat /etc/resolv.conf; exec sleep 60");
    job.network = Some(ClusterAttachment {
        address: Ipv4Addr::new(10, 160, 0, 34),
        range: "10.160.0.0/12".parse().unwrap(),
        dns: Ipv4Addr::new(10, 160, 0, 1),
        host_search: Vec::new(),
        mtu: 1380,
        cgroup: Some(group.clone()),
    });
    runtime.prepare(&job).await.unwrap();
    let refused = runtime.start(job.instance).await.unwrap_err();
    assert!(refused.message.contains("cannot use control group"), "{refused}");

    fs::create_dir_all(&group).unwrap();
    launch(&runtime, &job).await;
    printed(&runtime, job.instance, "search ns.ring.internal").await;
    assert_ne!(fs::read_to_string(group.join(format!("{}/cgroup.procs", job.instance))).unwrap(), "");
    let seen = run(&runtime, job.instance, &["cat", "/etc/resolv.conf", "/proc/self/cgroup"]).await.0;
    assert!(seen.starts_with("nameserver 10.160.0.1\n") && seen.contains(&format!("/10.160.0.34/{}", job.instance)), "{seen}");
    assert_eq!(fs::read("/etc/resolv.conf").unwrap(), host_settings);

    let is_frozen = || fs::read_to_string(group.join(format!("{}/cgroup.events", job.instance))).unwrap().contains("frozen 1");
    runtime.freeze(job.instance).await.unwrap();
    assert!(is_frozen());
    runtime.thaw(job.instance).await.unwrap();
    run(&runtime, job.instance, &["true"]).await;
    assert!(!is_frozen());

    runtime.stop(job.instance, Span::seconds(10)).await.unwrap();
    fs::remove_dir(&group).expect("no leaf may remain");
    fs::remove_dir(group.parent().unwrap()).unwrap();
    runtime.remove(job.instance).await.unwrap();
}
