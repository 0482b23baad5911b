//! The files of a predecessor. The fake runtime cannot copy them, so these tests cover a failed copy and a missing source.

use ring_runtime::Observed;
use ring_types::{ExitOutcome, Goal, InstanceId, InstanceState};

use crate::host::Host;

/// Returns an ended instance that the cluster has given up, but whose container it still needs.
async fn host_with_source() -> (Host, InstanceId) {
    let mut host = Host::new().await;
    host.start();
    let source = host.plane.assign(1);
    host.plane.reaches(source, InstanceState::Running).await;
    host.plane.state().instances.get_mut(&source).unwrap().holds_files = true;
    host.runtime.finish(source, ExitOutcome::Code(1));
    host.plane.reaches(source, InstanceState::Exited).await;
    host.plane.set_goal(source, Goal::Remove);
    (host, source)
}

#[tokio::test]
async fn a_failed_copy_prevents_the_start_and_keeps_the_source() {
    let (host, source) = host_with_source().await;
    let next = host.plane.assign(2);
    host.plane.reaches(next, InstanceState::Exited).await;
    let outcome = host.plane.state().reports.iter().rfind(|report| report.instance == next).unwrap().outcome().cloned();
    assert!(matches!(&outcome, Some(ExitOutcome::NotStarted { message, .. }) if message.contains("--force")), "{outcome:?}");
    assert_eq!(host.runtime.starts(next), 0);

    assert_ne!(host.runtime.observed(source), Observed::Absent);
    host.plane.state().instances.get_mut(&source).unwrap().holds_files = false;
    host.plane.tell(source);
    host.plane.reaches(source, InstanceState::Removed).await;
}

#[tokio::test]
async fn a_pruned_source_is_reported() {
    let (host, source) = host_with_source().await;
    host.runtime.vanish(source);
    host.plane.reaches(host.plane.assign(2), InstanceState::Running).await;
    assert!(host.plane.state().reports.iter().find_map(|report| report.lost_files.clone()).unwrap().contains("prune"));
}
