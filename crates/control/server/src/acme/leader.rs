//! The loop of the leader: it watches the state, and starts and cancels attempts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ring_ca::pki::SecretKey;
use ring_state::State;
use ring_store::{Changes, Store};
use ring_types::ingress::DnsZone;
use ring_types::{Name, Span, Timestamp};
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};
use tokio::time::sleep;

use crate::acme::attempt::{Attempt, create_account, row_of};
use crate::acme::name_check::ingress_addresses;
use crate::acme::schedule::{self, Candidate, Outcome, Pace, Plan, Step};
use crate::acme::service::Service;

const RESTART_DELAY: Duration = Duration::from_secs(1);
/// Longest wait for a planned step. The clock of the host can jump.
const MAX_WAIT: Span = Span::seconds(60);

/// Orders, renews and deletes certificates while `store` leads. Dropping the future stops all attempts.
pub(crate) async fn run(store: Store, secret: SecretKey) {
    let mut leadership = store.leadership();
    loop {
        let Ok(term) = leadership.wait_for(|now| now.is_me).await.map(|now| now.term) else { return };
        // A panic must not stop the control node, so the loop has its own task.
        let mut task = JoinSet::new();
        task.spawn(Leader::new(store.clone(), secret.clone()).run());
        let term_end = async { leadership.wait_for(|now| !now.is_me || now.term != term).await.is_ok() };
        let ended = tokio::select! {
            _ = term_end => None,
            ended = task.join_next() => ended,
        };
        match ended {
            None => {}
            Some(Ok(())) => return,
            Some(Err(error)) => {
                tracing::error!(%error, "the ACME client failed; restarting");
                sleep(RESTART_DELAY).await;
            }
        }
    }
}

/// A running attempt. Dropping this value cancels it.
struct Running {
    task: AbortHandle,
    failing: bool,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Host {
    plan: Plan,
    pace: Pace,
    running: Option<Running>,
}

struct Leader {
    store: Store,
    service: Arc<Service>,
    ingress: Vec<String>,
    zones: Vec<DnsZone>,
    hosts: BTreeMap<String, Host>,
    tasks: JoinSet<Outcome>,
    /// The local state contains all entries of earlier leaders.
    caught_up: bool,
}

impl Leader {
    fn new(store: Store, secret: SecretKey) -> Self {
        let service = Arc::new(Service::new(store.local_state().ingress_settings(), secret, None));
        Self {
            store,
            service,
            ingress: Vec::new(),
            zones: Vec::new(),
            hosts: BTreeMap::new(),
            tasks: JoinSet::new(),
            caught_up: false,
        }
    }

    async fn run(mut self) {
        let mut changes = self.store.watch().changes;
        loop {
            let (state, now) = (self.store.local_state(), self.store.now());
            self.plan(&state, now);
            if self.prepare(&state).await {
                continue;
            }
            self.start_attempts(&state, now);
            let wait = self.next_time(now).map(|time| time.since(now).min(MAX_WAIT).duration());
            tokio::select! {
                open = wait_changed(&mut changes, state) => if !open { return; },
                Some(ended) = self.tasks.join_next_with_id() => self.finish(ended),
                () = sleep(wait.unwrap_or_default()), if wait.is_some() => {}
            }
        }
    }

    /// Runs one step that must precede all attempts. Returns false if there is none.
    async fn prepare(&mut self, state: &State) -> bool {
        let succeeded = if !self.caught_up && !self.hosts.is_empty() {
            // With an outdated state, a new leader would order a certificate that its predecessor has already stored.
            self.caught_up = self.store.read().await.is_ok();
            self.caught_up
        } else if state.acme_account().is_none() && self.hosts.values().any(|host| host.plan.step != Step::Delete) {
            let created = create_account(&self.store, &self.service).await;
            created.inspect_err(|error| tracing::warn!(%error, "could not store the ACME account key; retrying")).is_ok()
        } else {
            return false;
        };
        if !succeeded {
            sleep(RESTART_DELAY).await;
        }
        true
    }

    /// Computes the plans of all hosts. A host keeps its attempt and delays only with the same plan, settings and zone.
    fn plan(&mut self, state: &State, now: Timestamp) {
        let mut previous = std::mem::take(&mut self.hosts);
        let (settings, ingress) = (state.ingress_settings(), ingress_addresses(state));
        if settings != self.service.settings {
            self.service = Arc::new(Service::new(settings, self.service.secret.clone(), None));
            previous.clear();
        }
        if state.dns_zones() != self.zones {
            let old = std::mem::replace(&mut self.zones, state.dns_zones().to_vec());
            let changed: Vec<_> =
                old.iter().chain(&self.zones).filter(|zone| old.contains(zone) != self.zones.contains(zone)).collect();
            previous.retain(|name, _| !changed.iter().any(|zone| zone.contains(name)));
        }
        if ingress != self.ingress {
            self.ingress = ingress;
            // Another ingress node can repair a failed name check, so waiting orders lose their delays.
            previous.retain(|_, host| host.running.is_some() || host.plan.step != Step::Order);
        }
        if state.drill().is_some() || state.halt().is_some() || (self.ingress.is_empty() && state.certificates().next().is_none())
        {
            return;
        }
        let used: BTreeMap<String, Name> =
            state.tls_hosts().into_iter().filter(|tls| tls.secret.is_none()).map(|tls| (tls.host, tls.namespace)).collect();
        let names: BTreeSet<&String> = used.keys().chain(state.certificates().map(|row| &row.host)).collect();
        for name in names {
            let row = state.certificate(name).map(Arc::as_ref);
            let has_hook = row.and_then(|row| row.open_challenge()).is_some_and(|open| state.dns_hook(&open.hook).is_ok());
            let plan = schedule::plan(row, used.get(name), has_hook, self.service.settings.directory(), now);
            if matches!(plan.step, Step::Delete | Step::CleanUp) || !self.ingress.is_empty() {
                let kept = previous.remove(name).filter(|host| plan.continues(host.plan)).map(|host| Host { plan, ..host });
                self.hosts.insert(name.clone(), kept.unwrap_or_else(|| Host { plan, pace: Pace::default(), running: None }));
            }
        }
    }

    fn start_attempts(&mut self, state: &State, now: Timestamp) {
        let (mut candidates, mut running) = (Vec::new(), [0_usize; 2]);
        for (name, host) in &self.hosts {
            let since = host.pace.start(host.plan);
            if let Some(attempt) = &host.running {
                running[usize::from(attempt.failing)] += 1;
            } else if since <= now {
                let failing = state.certificate(name).is_some_and(|row| row.failure.is_some());
                candidates.push(Candidate { step: host.plan.step, since, host: name.clone(), failing });
            }
        }
        for candidate in schedule::select(candidates, running) {
            let Some(host) = self.hosts.get_mut(&candidate.host) else { continue };
            let row = row_of(state, &candidate.host, now);
            let attempt = Attempt { cluster: Arc::new(self.store.clone()), service: self.service.clone(), row, pace: host.pace };
            host.running = Some(Running { task: self.tasks.spawn(attempt.run(candidate.step)), failing: candidate.failing });
        }
    }

    /// The next time at which a step starts or a plan changes.
    fn next_time(&self, now: Timestamp) -> Option<Timestamp> {
        self.hosts.values().flat_map(|host| [host.pace.start(host.plan), host.plan.due]).filter(|time| *time > now).min()
    }

    fn finish(&mut self, ended: Result<(Id, Outcome), JoinError>) {
        let (id, outcome) = ended.unwrap_or_else(|error| (error.id(), Outcome::Retry));
        // A cancelled attempt has no owner, and its result must not delay the attempt that has replaced it.
        let owner = self.hosts.values_mut().find(|host| host.running.as_ref().is_some_and(|running| running.task.id() == id));
        if let Some(host) = owner {
            host.running = None;
            host.pace = host.pace.after(outcome, self.store.now());
        }
    }
}

/// Waits for a change that affects certificates. Returns false after the store was shut down.
async fn wait_changed(changes: &mut Changes, mut seen: State) -> bool {
    while let Some(update) = changes.next().await {
        let state = update.state();
        if state.revision() > seen.revision() {
            if state.certificates_changed_since(&seen) {
                return true;
            }
            // An old state keeps deleted rows in memory.
            seen.clone_from(state);
        }
    }
    false
}
