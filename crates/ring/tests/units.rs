//! Tests of the systemd units of ring.

/// Without `OOMPolicy=continue`, systemd stops the whole unit when the kernel kills one instance. All other instances would stop
/// too.
#[test]
fn a_workload_without_memory_does_not_stop_the_node() {
    let units = [
        include_str!("../../../cluster/systemd/ring-server.service"),
        include_str!("../../../cluster/systemd/ring-agent.service"),
    ];
    for unit in units {
        let service = unit.split("[Service]").nth(1).unwrap().split("[Install]").next().unwrap();
        for line in ["OOMPolicy=continue", "KillMode=process"] {
            assert!(service.lines().any(|found| found == line), "{line}: {unit}");
        }
    }
}
