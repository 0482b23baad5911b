//! The files of a predecessor. The fake runtime cannot copy them, so these tests cover the ways in which they are lost.

use ring_runtime::{FakeCall, Observed};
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

async fn cause_of_loss(host: &Host, instance: InstanceId) -> String {
    host.plane.reaches(instance, InstanceState::Running).await;
    host.plane.state().reports.iter().find_map(|report| report.lost_files.clone()).unwrap()
}

#[tokio::test]
async fn an_instance_starts_in_a_clean_container_after_three_failed_copies() {
    let (host, source) = host_with_source().await;
    let next = host.plane.assign(2);
    assert!(cause_of_loss(&host, next).await.contains("cannot copy"));
    let count = |wanted: FakeCall| host.runtime.calls().into_iter().filter(|call| *call == wanted).count();
    assert_eq!((count(FakeCall::Remove(next)), count(FakeCall::Prepare(next)), host.runtime.starts(next)), (3, 4, 1));

    assert_ne!(host.runtime.observed(source), Observed::Absent);
    host.plane.state().instances.get_mut(&source).unwrap().holds_files = false;
    host.plane.tell(source);
    host.plane.reaches(source, InstanceState::Removed).await;
}

#[tokio::test]
async fn a_pruned_source_is_reported() {
    let (host, source) = host_with_source().await;
    host.runtime.vanish(source);
    assert!(cause_of_loss(&host, host.plane.assign(2)).await.contains("prune"));
}
