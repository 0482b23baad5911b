//! Tests which subscribers each change wakes.

use futures::FutureExt;
use ring_state::RowKey;
use ring_types::{InstanceState, MemberId};
use uuid::Uuid;

use super::*;
use crate::fixtures::{DEPLOYMENT, NODE, cluster, instance, name, report};

fn dispatch(notifier: &ChangeNotifier, before: &State, after: &State, keys: impl IntoIterator<Item = RowKey>) {
    let change = Change { revision: after.revision(), keys: keys.into_iter().collect(), state: after.clone() };
    notifier.notify_change(before, &change);
}

/// Returns the pending changes of a subscriber.
fn pending_changes(subscription: &mut Subscription) -> Vec<RowKey> {
    match subscription.next().now_or_never() {
        Some(Some(ChangeSet::Rows(rows))) => rows.into_iter().collect(),
        Some(other) => panic!("unexpected {other:?}"),
        None => Vec::new(),
    }
}

#[test]
fn a_change_wakes_only_its_subscribers() {
    let (dispatcher, before) = (ChangeNotifier::default(), cluster());
    let mut node = dispatcher.subscribe([Topic::Cluster, Topic::Node(NODE)]);
    let mut other_node = dispatcher.subscribe([Topic::Cluster, Topic::Node(NodeId(Uuid::from_u128(99)))]);
    let mut deployment = dispatcher.subscribe([Topic::Deployment(DEPLOYMENT)]);
    let mut second = dispatcher.subscribe([Topic::Instance(instance(1))]);
    let mut after = before.clone();
    let keys = report(&mut after, 0, InstanceState::Running, None);
    dispatch(&dispatcher, &before, &after, keys);
    assert_eq!(pending_changes(&mut node), [RowKey::Instance(instance(0))]);
    assert_eq!(pending_changes(&mut deployment), [RowKey::Deployment(DEPLOYMENT)]);
    assert!(pending_changes(&mut other_node).is_empty() && pending_changes(&mut second).is_empty());
    dispatch(&dispatcher, &before, &after, [RowKey::Member(MemberId(1))]);
    assert_eq!(
        (pending_changes(&mut node), pending_changes(&mut other_node)),
        (vec![RowKey::Member(MemberId(1))], vec![RowKey::Member(MemberId(1))])
    );
    assert!(pending_changes(&mut node).is_empty(), "each change is reported once");
}

#[test]
fn a_node_is_notified_of_deleted_instances_and_resolved_images() {
    let (dispatcher, before) = (ChangeNotifier::default(), cluster());
    let mut node = dispatcher.subscribe([Topic::Node(NODE)]);
    dispatch(&dispatcher, &before, &State::default(), [RowKey::Instance(instance(1))]);
    assert_eq!(pending_changes(&mut node), [RowKey::Instance(instance(1))]);
    let mut after = before.clone();
    report(&mut after, 0, InstanceState::Preparing, Some("sha256:a"));
    dispatch(&dispatcher, &before, &after, [RowKey::Deployment(DEPLOYMENT)]);
    assert_eq!(pending_changes(&mut node), [RowKey::Deployment(DEPLOYMENT)]);
    // Other changes of a deployment do not concern its nodes.
    dispatch(&dispatcher, &after, &after, [RowKey::Deployment(DEPLOYMENT)]);
    assert!(pending_changes(&mut node).is_empty());
}

#[test]
fn a_new_deployment_is_found_by_its_name() {
    let (dispatcher, after) = (ChangeNotifier::default(), cluster());
    let mut same = dispatcher.subscribe([Topic::Name(name("ns"), name("w"))]);
    let mut other = dispatcher.subscribe([Topic::Name(name("ns"), name("x"))]);
    dispatch(&dispatcher, &State::default(), &after, [RowKey::Deployment(DEPLOYMENT)]);
    dispatch(&dispatcher, &after, &after, [RowKey::Deployment(DEPLOYMENT)]);
    assert_eq!(pending_changes(&mut same), [RowKey::Deployment(DEPLOYMENT)]);
    assert!(pending_changes(&mut other).is_empty());
}

#[test]
fn list_subscribers_are_notified_of_all_their_deployments() {
    let (dispatcher, state) = (ChangeNotifier::default(), cluster());
    let all = dispatcher.subscribe([Topic::AllDeployments]);
    let namespace = dispatcher.subscribe([Topic::Namespace(name("ns"))]);
    let mut other = dispatcher.subscribe([Topic::Namespace(name("other"))]);
    dispatch(&dispatcher, &state, &State::default(), [RowKey::Instance(instance(0)), RowKey::Deployment(DEPLOYMENT)]);
    for mut follower in [all, namespace] {
        assert_eq!(pending_changes(&mut follower), [RowKey::Deployment(DEPLOYMENT)]);
    }
    assert!(pending_changes(&mut other).is_empty());
    drop(other);
    assert_eq!(lock(&dispatcher.inner).lists, 0);
}

#[tokio::test]
async fn a_subscriber_is_woken_and_is_forgotten_when_it_is_dropped() {
    let (dispatcher, state) = (ChangeNotifier::default(), cluster());
    let mut subscription = dispatcher.subscribe([Topic::Node(NODE)]);
    let waiting = tokio::spawn(async move {
        let change_set = subscription.next().await;
        (subscription, change_set)
    });
    tokio::task::yield_now().await;
    dispatch(&dispatcher, &state, &state, [RowKey::Node(NODE)]);
    let (subscription, change_set) = waiting.await.unwrap();
    assert_eq!(change_set, Some(ChangeSet::Rows([RowKey::Node(NODE)].into())));
    drop(subscription);
    assert!(lock(&dispatcher.inner).subscribers.is_empty());
}

#[test]
fn all_subscribers_are_notified_of_missed_changes_and_shutdown() {
    let dispatcher = ChangeNotifier::default();
    let mut subscription = dispatcher.subscribe([Topic::Node(NODE)]);
    dispatcher.notify_all(|pending| pending.all = true);
    assert_eq!(subscription.next().now_or_never(), Some(Some(ChangeSet::All)));
    lock(&dispatcher.inner).has_ended = true;
    dispatcher.notify_all(|pending| pending.has_ended = true);
    assert_eq!(subscription.next().now_or_never(), Some(None));
    assert_eq!(dispatcher.subscribe([Topic::Cluster]).next().now_or_never(), Some(None));
}
