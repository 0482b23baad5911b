//! Sends due events to webhooks and commits the results.
//!
//! Pending deliveries are part of the state. A new leader continues them and repeats those that were in progress. Each webhook
//! has at most one attempt at a time, in the order of the due times. A slow receiver therefore delays no other webhook.
//! Results are committed in batches.

mod backoff;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ring_state::{Command, Delivery, DeliveryResult, HookCommand, State, Webhook, limits};
use ring_store::{Committed, ProposeError, Update};
use ring_types::{ClusterId, Revision, Span, Timestamp, WebhookFormat, WebhookId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::ControllerOptions;
use crate::cluster::{Cluster, UpdateStream};
use crate::supervise::Controller;

pub use backoff::DeliveryOptions;

/// Highest number of results that are not committed yet. At this limit no new attempt starts.
const MAX_UNCOMMITTED: usize = 2 * limits::RESULTS_PER_ENTRY;

/// Longest time between two checks for due deliveries.
const MAX_WAIT: Duration = Duration::from_mins(1);

/// Longest time for which a failure of a chat holds back a new alert.
const MAX_CHAT_PAUSE: Span = Span::seconds(60);

/// One attempt to deliver an event to a webhook.
#[derive(Clone, Debug)]
pub struct DeliveryAttempt {
    /// The cluster in which the event happened.
    pub cluster: ClusterId,
    /// The receiver.
    pub webhook: Arc<Webhook>,
    /// The event with its delivery state.
    pub delivery: Arc<Delivery>,
    /// The later pending deliveries of a chat, oldest first. One message carries all, so that none can overtake another.
    pub merged: Vec<Arc<Delivery>>,
    /// The state that contains the webhook and the delivery. Its data keys open the webhook's secret.
    pub state: State,
}

/// Sends deliveries to receivers.
#[async_trait]
pub trait Deliverer: Send + Sync + 'static {
    /// Sends one delivery. The implementation sets its own timeout.
    ///
    /// # Errors
    /// [`DeliveryError`] when the receiver did not accept the delivery.
    async fn deliver(&self, attempt: DeliveryAttempt) -> Result<(), DeliveryError>;
}

/// The reason why a receiver did not accept a delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryError {
    /// A short reason. It is stored and shown to users, so it must not contain secrets.
    pub reason: String,
    /// The time for which the receiver asked to get no requests.
    pub retry_after: Option<Span>,
    /// The receiver no longer exists, so another attempt is useless.
    pub is_final: bool,
}

impl From<String> for DeliveryError {
    fn from(reason: String) -> Self {
        Self { reason, retry_after: None, is_final: false }
    }
}

type DeliveryKey = (WebhookId, u64);

#[derive(Clone)]
pub(crate) struct Deliveries {
    deliverer: Arc<dyn Deliverer>,
    options: ControllerOptions,
}

impl Deliveries {
    pub(crate) fn new(deliverer: Arc<dyn Deliverer>, options: ControllerOptions) -> Self {
        Self { deliverer, options }
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for Deliveries {
    async fn run(self, cluster: C) {
        let (state, changes) = cluster.watch();
        let run = DeliveryLoop {
            controller: self,
            cluster,
            state,
            in_flight: BTreeSet::new(),
            paused_until: BTreeMap::new(),
            attempts: JoinSet::new(),
            uncommitted: BTreeMap::new(),
            proposals: JoinSet::new(),
            committed: Vec::new(),
            propose_at: None,
        };
        run.run(changes).await;
    }
}

/// A finished attempt and its result.
type FinishedAttempt = (DeliveryAttempt, Result<(), DeliveryError>);

/// The proposed results and the reply of the store.
type ProposedResults = (Vec<DeliveryKey>, Result<Committed, ProposeError>);

struct DeliveryLoop<C> {
    controller: Deliveries,
    cluster: C,
    state: State,
    /// Webhooks with an attempt in progress.
    in_flight: BTreeSet<WebhookId>,
    /// Webhooks that have a pause, with its end. A new leader starts without these pauses.
    paused_until: BTreeMap<WebhookId, Timestamp>,
    attempts: JoinSet<FinishedAttempt>,
    /// Results that are not in the local state yet. Their deliveries are not attempted again.
    uncommitted: BTreeMap<DeliveryKey, DeliveryResult>,
    proposals: JoinSet<ProposedResults>,
    /// Committed results that the local state does not contain yet, with the revisions of their log entries.
    committed: Vec<(Revision, Vec<DeliveryKey>)>,
    /// The time of the next proposal.
    propose_at: Option<Instant>,
}

impl<C: Cluster> DeliveryLoop<C> {
    async fn run(mut self, mut changes: C::Changes) {
        loop {
            let due = self.start_due();
            self.propose_results();
            let now = Instant::now();
            let wakes = [due.map(|after| now + after), self.propose_at.filter(|_| self.proposals.is_empty())];
            let wake = wakes.into_iter().flatten().min().unwrap_or(now + MAX_WAIT).min(now + MAX_WAIT);
            tokio::select! {
                update = changes.next() => match update {
                    Some(update) => self.apply_update(update),
                    None => return,
                },
                Some(ended) = self.attempts.join_next() => match ended {
                    Ok(ended) => self.record_result(ended),
                    // `run_while_leader` restarts this controller after a panic.
                    Err(error) => if let Ok(panic) = error.try_into_panic() { std::panic::resume_unwind(panic) },
                },
                Some(Ok(settled)) = self.proposals.join_next() => if !self.handle_reply(settled) { return },
                () = sleep_until(wake) => {}
            }
        }
    }

    fn apply_update(&mut self, update: Update) {
        let (state, keys) = match update {
            Update::Change(change) => (change.state, Some(change.keys)),
            Update::Lagged { state } => (state, None),
        };
        let webhooks = keys.iter().flat_map(|keys| keys.iter());
        for key in webhooks {
            if let ring_state::RowKey::Webhook(id) = key
                && let (Some(old), Some(new)) = (self.state.webhook(*id), state.webhook(*id))
                && old.dropped < new.dropped
            {
                tracing::warn!(webhook = %id, dropped = new.dropped, "too many pending deliveries; dropped the oldest");
            }
        }
        self.state = state;
        let now = self.state.revision();
        let arrived = self.committed.extract_if(.., |(revision, _)| *revision <= now).flat_map(|(_, keys)| keys);
        for key in arrived.collect::<Vec<_>>() {
            self.uncommitted.remove(&key);
        }
    }

    /// Starts all due attempts. Returns the time until the next delivery is due.
    fn start_due(&mut self) -> Option<Duration> {
        let cluster = self.state.meta().filter(|meta| meta.drill.is_none()).map(|meta| meta.cluster)?;
        let now = self.cluster.now();
        self.paused_until.retain(|_, until| *until > now);
        let mut next: Option<Timestamp> = None;
        for webhook in self.state.webhooks() {
            let is_chat = webhook.channel.format.is_some();
            let awaits_results = is_chat && self.uncommitted.range((webhook.id, 0)..=(webhook.id, u64::MAX)).next().is_some();
            if self.in_flight.contains(&webhook.id) || awaits_results || self.uncommitted.len() >= MAX_UNCOMMITTED {
                continue;
            }
            let open = |(_, number): &(Timestamp, u64)| !self.uncommitted.contains_key(&(webhook.id, *number));
            let Some((at, number)) = self.state.due_deliveries(webhook.id).find(open) else { continue };
            let at = self.paused_until.get(&webhook.id).map_or(at, |until| at.max(*until));
            if at > now {
                next = Some(next.map_or(at, |next| next.min(at)));
                continue;
            }
            let mut pending = self.state.deliveries_of(webhook.id).filter(|one| one.due.is_some()).cloned();
            let first = if is_chat { pending.next() } else { self.state.delivery(webhook.id, number).cloned() };
            let Some(delivery) = first else { continue };
            let merged = if is_chat { pending.collect() } else { Vec::new() };
            let attempt = DeliveryAttempt { cluster, webhook: webhook.clone(), delivery, merged, state: self.state.clone() };
            let deliverer = self.controller.deliverer.clone();
            self.in_flight.insert(webhook.id);
            self.attempts.spawn(async move {
                let result = deliverer.deliver(attempt.clone()).await;
                (attempt, result)
            });
        }
        next.map(|at| at.since(now).duration())
    }

    fn record_result(&mut self, (DeliveryAttempt { webhook, delivery, merged, .. }, result): FinishedAttempt) {
        self.in_flight.remove(&webhook.id);
        let (now, failed) = (self.cluster.now(), result.err());
        // Each merged delivery has its own time for the next attempt, and would repeat the whole message.
        if failed.is_some() && !merged.is_empty() {
            let pause = self.controller.options.deliveries.backoff(delivery.attempts + 1).min(MAX_CHAT_PAUSE);
            self.paused_until.insert(webhook.id, now + pause);
        }
        for one in std::iter::once(&delivery).chain(&merged) {
            // A delivery that has only joined another one does not use up its own attempts.
            if failed.is_none() || merged.is_empty() || one.due <= Some(now) {
                self.record_delivery(&webhook, one, failed.clone());
            }
        }
    }

    fn record_delivery(&mut self, webhook: &Webhook, delivery: &Delivery, failed: Option<DeliveryError>) {
        let options = &self.controller.options.deliveries;
        let attempt = delivery.attempts + 1;
        // A late heartbeat would report a cluster that may be down by then.
        let again = failed.as_ref().is_some_and(|failed| !failed.is_final)
            && attempt < options.max_attempts
            && webhook.channel.format != Some(WebhookFormat::Heartbeat);
        let now = self.cluster.now();
        let retry_after = failed.as_ref().and_then(|failed| failed.retry_after).map(|after| options.limit_pause(after));
        if let Some(retry_after) = retry_after {
            self.paused_until.insert(webhook.id, now + retry_after);
        }
        let retry_at = again.then(|| now + options.backoff(attempt).max(retry_after.unwrap_or_default()));
        let error = failed.map(|failed| failed.reason);
        if let Some(error) = &error {
            let id = delivery.id();
            if again {
                tracing::debug!(webhook = %webhook.id, delivery = %id, attempt, error, "delivery failed; retrying later");
            } else {
                tracing::warn!(webhook = %webhook.id, delivery = %id, attempt, error, "delivery failed; it is now a dead letter");
            }
        }
        let (key, webhook) = ((webhook.id, delivery.number), webhook.id);
        self.uncommitted.insert(key, DeliveryResult { webhook, number: delivery.number, attempt, error, retry_at });
        self.propose_at.get_or_insert_with(|| Instant::now() + self.controller.options.deliveries.batch_delay);
    }

    /// Proposes the collected results when they are due. Only one proposal is in progress at a time.
    fn propose_results(&mut self) {
        let time = self.propose_at.is_some_and(|at| at <= Instant::now()) || self.uncommitted.len() >= limits::RESULTS_PER_ENTRY;
        if !self.proposals.is_empty() {
            return;
        }
        let committed: BTreeSet<DeliveryKey> = self.committed.iter().flat_map(|(_, keys)| keys).copied().collect();
        let open = self.uncommitted.iter().filter(|(key, _)| !committed.contains(key)).take(limits::RESULTS_PER_ENTRY);
        let (keys, results): (Vec<DeliveryKey>, Vec<_>) = open.map(|(key, result)| (*key, result.clone())).unzip();
        if keys.is_empty() && time {
            self.propose_at = None;
        }
        let idle = keys.is_empty() && self.committed.is_empty() && self.propose_at.is_none();
        let forget = idle && !self.state.expired_dead_letters(self.cluster.now()).is_empty();
        if !(time && !keys.is_empty() || forget) {
            return;
        }
        self.propose_at = None;
        let cluster = self.cluster.clone();
        self.proposals.spawn(async move { (keys, cluster.propose(Command::Hook(HookCommand::Settle { results })).await) });
    }

    /// Handles the reply to a proposal. Returns false when the store was shut down.
    fn handle_reply(&mut self, (keys, result): ProposedResults) -> bool {
        match result {
            Ok(committed) if committed.revision <= self.state.revision() => {
                for key in keys {
                    self.uncommitted.remove(&key);
                }
            }
            Ok(committed) => self.committed.push((committed.revision, keys)),
            Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return false,
            Err(error) => {
                tracing::warn!(%error, "could not record webhook results; retrying");
                self.propose_at = Some(Instant::now() + self.controller.options.retry_delay);
                return true;
            }
        }
        let waiting = self.committed.iter().map(|(_, keys)| keys.len()).sum::<usize>() < self.uncommitted.len();
        if waiting {
            self.propose_at.get_or_insert_with(|| Instant::now() + self.controller.options.deliveries.batch_delay);
        }
        true
    }
}
