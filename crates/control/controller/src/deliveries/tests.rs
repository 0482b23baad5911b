//! Tests of deliveries on a cluster in memory, with simulated receivers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ring_state::{Bootstrap, Command, HookCommand, NewWebhook, Reply, State};
use ring_types::{ClusterId, EventFilter, KeyId, MemberId, Name, Span, UserId, WebhookId};
use tokio::sync::watch;
use uuid::Uuid;

use super::{Deliverer, Deliveries, DeliveryAttempt, DeliveryError, DeliveryOptions};
use crate::ControllerOptions;
use crate::leader_announcement::LeaderAnnouncer;
use crate::supervise::run_while_leader;
use crate::tests::fake::{FakeCluster, worker};

/// The behaviour of a simulated receiver.
#[derive(Clone, Copy)]
enum Behaviour {
    Accepts,
    Fails,
    /// The receiver never answers.
    Hangs,
    /// The receiver fails this number of times, then accepts.
    Recovers(usize),
    /// The receiver asks for a pause of this length, this number of times.
    AsksForPause(Span, usize),
    Panics,
}

/// Simulated receivers, and all attempts in their order.
#[derive(Clone)]
struct Receivers {
    behaviours: Arc<Mutex<BTreeMap<WebhookId, Behaviour>>>,
    attempts: watch::Sender<Vec<(WebhookId, u64, u32)>>,
}

impl Receivers {
    fn new(manners: &[(u128, Behaviour)]) -> Self {
        let manners = manners.iter().map(|(n, manner)| (id(*n), *manner)).collect();
        Self { behaviours: Arc::new(Mutex::new(manners)), attempts: watch::Sender::default() }
    }

    fn set_behaviour(&self, n: u128, manner: Behaviour) {
        ring_support::lock(&self.behaviours).insert(id(n), manner);
    }

    fn received(&self, n: u128) -> Vec<u64> {
        self.attempts.borrow().iter().filter(|(webhook, ..)| *webhook == id(n)).map(|(_, number, _)| *number).collect()
    }

    async fn wait_received(&self, n: u128, count: usize) {
        let mut seen = self.attempts.subscribe();
        let enough = seen.wait_for(|seen| seen.iter().filter(|(webhook, ..)| *webhook == id(n)).count() >= count);
        let reached = tokio::time::timeout(Duration::from_secs(20), enough).await.is_ok_and(|seen| seen.is_ok());
        assert!(reached, "webhook {n} received only {:?}", self.received(n));
    }
}

#[async_trait]
impl Deliverer for Receivers {
    async fn deliver(&self, attempt: DeliveryAttempt) -> Result<(), DeliveryError> {
        let key = attempt.webhook.id;
        let tries = self.attempts.borrow().iter().filter(|(webhook, ..)| *webhook == key).count();
        self.attempts.send_modify(|seen| seen.push((key, attempt.delivery.number, attempt.delivery.attempts)));
        let manner = ring_support::lock(&self.behaviours).get(&key).copied();
        match manner.unwrap_or(Behaviour::Accepts) {
            Behaviour::Accepts => Ok(()),
            Behaviour::Hangs => std::future::pending().await,
            Behaviour::Recovers(after) if tries >= after => Ok(()),
            Behaviour::Panics if tries == 0 => panic!("simulated panic"),
            Behaviour::Panics => Ok(()),
            Behaviour::AsksForPause(after, times) if tries < times => {
                Err(DeliveryError { reason: "answered 429".to_owned(), retry_after: Some(after), is_final: false })
            }
            Behaviour::AsksForPause(..) => Ok(()),
            Behaviour::Fails | Behaviour::Recovers(_) => Err("answered 500".to_owned().into()),
        }
    }
}

fn id(n: u128) -> WebhookId {
    WebhookId(Uuid::from_u128(n))
}

/// Creates a cluster with these webhooks. They receive events of the type `deployment.scaled`.
fn cluster(webhooks: &[u128]) -> FakeCluster {
    let fake = FakeCluster::with_nodes(0);
    fake.apply(Command::Bootstrap(Bootstrap {
        cluster: ClusterId(Uuid::from_u128(9)),
        ca_certificate: String::new(),
        ca_key_sealed: Vec::new(),
        data_key_sealed: Vec::new(),
        member_name: Name::new("c1").unwrap(),
        address: String::new(),
        api_address: String::new(),
        admin: UserId(Uuid::from_u128(1)),
        admin_password_hash: String::new(),
    }));
    for n in webhooks {
        let events: Vec<EventFilter> = vec!["deployment.scaled".parse().unwrap()];
        let webhook = NewWebhook {
            id: id(*n),
            url: String::new(),
            events,
            sealed: Vec::new(),
            key: KeyId(0),
            created_by: String::new(),
            channel: ring_state::Channel::default(),
        };
        assert_eq!(fake.apply(Command::Hook(HookCommand::Create(webhook))), Reply::Done);
    }
    fake.create(worker("web", 1));
    fake
}

/// Creates `count` events.
fn create_events(fake: &FakeCluster, count: u32) {
    for _ in 0..count {
        let replicas = fake.state().deployments().next().unwrap().spec.replicas;
        fake.create(worker("web", replicas % 7 + 1));
    }
}

fn options() -> ControllerOptions {
    let deliveries =
        DeliveryOptions { max_attempts: 3, min_backoff: Span(20), max_backoff: Span(40), batch_delay: Duration::from_millis(5) };
    ControllerOptions { deliveries, retry_delay: Duration::from_millis(5), ..ControllerOptions::default() }
}

fn start(fake: &FakeCluster, receivers: &Receivers) -> tokio_util::sync::DropGuard {
    start_with(fake, receivers, options())
}

fn start_with(fake: &FakeCluster, receivers: &Receivers, options: ControllerOptions) -> tokio_util::sync::DropGuard {
    let stop = tokio_util::sync::CancellationToken::new();
    let deliveries = Deliveries::new(Arc::new(receivers.clone()), options);
    tokio::spawn(run_while_leader("deliveries", fake.clone(), stop.clone(), deliveries));
    stop.drop_guard()
}

fn settled(state: &State, n: u128, delivered: u64) -> bool {
    state.backlog(id(n)).pending == 0 && state.webhook(id(n)).is_some_and(|webhook| webhook.delivered == delivered)
}

/// The backoff in this test is 20 to 40 ms. A pause of more than a second is therefore the one that the receiver asked for.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_after_pauses_the_whole_webhook_up_to_the_maximum_backoff() {
    let (fake, receivers) =
        (cluster(&[1, 2]), Receivers::new(&[(1, Behaviour::AsksForPause(Span(1200), 1)), (2, Behaviour::Accepts)]));
    let deliveries = DeliveryOptions { max_backoff: Span(60_000), ..options().deliveries };
    let _guard = start_with(&fake, &receivers, ControllerOptions { deliveries, ..options() });
    fake.set_leader(true);
    let begun = std::time::Instant::now();
    create_events(&fake, 5);
    fake.wait_until(|state| settled(state, 2, 5)).await;
    receivers.wait_received(1, 1).await;
    fake.wait_until(|state| settled(state, 1, 5)).await;
    assert!(begun.elapsed() >= Duration::from_millis(1200), "{:?}", begun.elapsed());
    let attempts: Vec<_> = receivers.attempts.borrow().iter().filter(|(hook, ..)| *hook == id(1)).map(|one| one.2).collect();
    assert_eq!(attempts.len(), 6, "one attempt fails, and no other starts during the pause: {attempts:?}");

    // This receiver asks for a day, but the longest backoff limits the pause.
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[(1, Behaviour::AsksForPause(Span::seconds(86_400), 1))]));
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    create_events(&fake, 2);
    fake.wait_until(|state| settled(state, 1, 2)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_arrive_in_order_and_only_while_leading() {
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[]));
    let _guard = start(&fake, &receivers);
    create_events(&fake, 5);
    fake.wait_idle().await;
    assert_eq!(receivers.received(1), Vec::<u64>::new());
    fake.set_leader(true);
    fake.wait_until(|state| settled(state, 1, 5)).await;
    create_events(&fake, 50);
    fake.wait_until(|state| settled(state, 1, 55)).await;
    let seen = receivers.received(1);
    assert!(seen.len() == 55 && seen.is_sorted(), "{seen:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn results_are_committed_together() {
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[]));
    create_events(&fake, 500);
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    fake.wait_until(|state| settled(state, 1, 500)).await;
    let proposals = fake.proposals();
    assert!(proposals < 100, "{proposals} proposals for 500 deliveries");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_receiver_delays_no_other() {
    let (fake, receivers) = (cluster(&[1, 2]), Receivers::new(&[(1, Behaviour::Hangs)]));
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    create_events(&fake, 20);
    fake.wait_until(|state| settled(state, 2, 20)).await;
    assert_eq!(receivers.received(1).len(), 1);
    assert_eq!(fake.state().backlog(id(1)).pending, 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_delivery_is_retried_then_dead_and_can_be_redelivered() {
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[(1, Behaviour::Fails)]));
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    create_events(&fake, 2);
    fake.wait_until(|state| state.backlog(id(1)).dead == 2).await;
    assert_eq!(receivers.received(1).len(), 6, "each event has three attempts");
    assert!(fake.state().deliveries_of(id(1)).all(|d| d.attempts == 3 && d.error == "answered 500" && d.due.is_none()));
    receivers.set_behaviour(1, Behaviour::Accepts);
    fake.apply(Command::Hook(HookCommand::Redeliver { webhook: id(1), number: None }));
    fake.wait_until(|state| settled(state, 1, 2)).await;
    assert_eq!(fake.state().backlog(id(1)).dead, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_that_recovers_gets_everything() {
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[(1, Behaviour::Recovers(4))]));
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    create_events(&fake, 10);
    fake.wait_until(|state| settled(state, 1, 10)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_term_continues_and_nothing_is_lost_without_a_quorum() {
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[(1, Behaviour::Hangs)]));
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    create_events(&fake, 3);
    receivers.wait_received(1, 1).await;
    fake.set_leader(false);
    receivers.set_behaviour(1, Behaviour::Accepts);
    fake.fail_next(3);
    fake.set_leader(true);
    fake.wait_until(|state| settled(state, 1, 3)).await;
    let seen = receivers.received(1);
    // The old term can continue for a moment. Deliveries without a committed result are repeated.
    let again = seen.iter().filter(|number| **number == seen[0]).count();
    assert!(seen.len() >= 4 && again >= 2 && seen.last() > seen.first(), "the delivery in progress is repeated: {seen:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fault_in_an_attempt_loses_no_event() {
    let (fake, receivers) = (cluster(&[1]), Receivers::new(&[(1, Behaviour::Panics)]));
    let _guard = start(&fake, &receivers);
    fake.set_leader(true);
    create_events(&fake, 3);
    fake.wait_until(|state| settled(state, 1, 3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_is_announced_once() {
    let fake = cluster(&[]);
    let stop = tokio_util::sync::CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    tokio::spawn(run_while_leader("leader-announcement", fake.clone(), stop, LeaderAnnouncer(options())));
    fake.fail_next(2);
    fake.set_leader(true);
    fake.wait_until(|state| state.leader().is_some_and(|leader| leader.member == MemberId(1))).await;
    fake.wait_idle().await;
    let proposals = fake.proposals();
    fake.set_leader(false);
    fake.set_leader(true);
    fake.wait_idle().await;
    assert_eq!(fake.proposals(), proposals, "a re-election of the same leader is not recorded");
}
