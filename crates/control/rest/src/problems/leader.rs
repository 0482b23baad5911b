//! The loops of the leader that measure symptoms and store the transitions of problems.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_planner::problems::{RouteWatch, Tracker, ranked};
use ring_state::{Command, ProblemCommand, State, Symptom};
use ring_support::lock;
use ring_types::ingress::ClusterTraffic;
use ring_types::{ProblemKind, ProblemSource, RequestId, Span, Timestamp};
use ring_webhooks::HttpDeliverer;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep};

use super::{history, measure};
use crate::App;

/// A loop pauses for at least this multiple of its work, so that a large cluster keeps its processors for other work.
const PAUSE_FACTOR: u32 = 20;
const CHANGES_PER_ENTRY: usize = 200;
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The last symptoms of each measured source. A failed measurement keeps them, so it resolves nothing.
#[derive(Clone, Default)]
struct Measured(Arc<Mutex<BTreeMap<ProblemSource, Vec<Symptom>>>>);

impl Measured {
    fn set(&self, source: ProblemSource, symptoms: Option<Vec<Symptom>>) {
        lock(&self.0).extend(symptoms.map(|symptoms| (source, symptoms)));
    }
}

/// Acts while this control node leads. Returns when the store has stopped.
pub async fn watch_problems(app: App) {
    let mut leadership = app.store.leadership();
    while let Ok(term) = leadership.wait_for(|now| now.is_me).await.map(|now| now.term) {
        let measured = Measured::default();
        for symptom in super::stored(&app.store.local_state()) {
            lock(&measured.0).entry(symptom.kind.source()).or_default().push(symptom.clone());
        }
        // A panic must not stop the control node, so each loop has its own task. Dropping the set ends them.
        let mut tasks = JoinSet::new();
        tasks.spawn(track(app.clone(), measured.clone()));
        tasks.spawn(survey(app.clone(), measured.clone()));
        tasks.spawn(watch_loads(app.clone(), measured.clone()));
        tasks.spawn(send_heartbeats(app.clone(), measured));
        let term_end = async { leadership.wait_for(|now| !now.is_me || now.term != term).await.is_ok() };
        tokio::select! {
            _ = term_end => {}
            _ = tasks.join_next() => sleep(RESTART_DELAY).await,
        }
    }
}

async fn survey(app: App, measured: Measured) {
    loop {
        sleep(app.alerts.seconds(10).duration()).await;
        measured.set(ProblemSource::Survey, measure::survey(&app, &app.store.local_state()).await);
    }
}

async fn watch_loads(app: App, measured: Measured) {
    let mut loads = measure::Loads::resume(&app.store.local_state());
    loop {
        sleep(app.alerts.minutes(1).duration()).await;
        measured.set(ProblemSource::Load, Some(loads.measure(&app, &app.store.local_state()).await));
    }
}

async fn send_heartbeats(app: App, measured: Measured) {
    let mut deliverer = None;
    loop {
        let next = Instant::now() + app.alerts.minutes(1).duration();
        // The client loads the certificate authorities of the host, which a cluster without webhooks does not need.
        let symptoms = if app.store.local_state().webhooks().next().is_some() {
            let deliverer = deliverer.get_or_insert_with(|| HttpDeliverer::new(app.secret.clone(), app.webhooks.clone()));
            measure::send_heartbeats(&app, deliverer).await
        } else {
            Some(Vec::new())
        };
        measured.set(ProblemSource::Heartbeat, symptoms);
        tokio::time::sleep_until(next).await;
    }
}

async fn track(app: App, measured: Measured) {
    let elected = app.store.now();
    let mut memory = (Tracker::new(app.alerts, elected), RouteWatch::resume(&app.store.local_state(), elected));
    let mut pause = Duration::ZERO;
    loop {
        sleep(pause.max(app.alerts.seconds(2).duration())).await;
        let traffic = app.heartbeats.cluster_traffic().await.ok();
        let mut control_nodes = measure::control_nodes(&app, &app.store.local_state()).await;
        control_nodes.extend(history::differences(&app.store, &app.store.local_state()));
        measured.set(ProblemSource::Raft, Some(control_nodes));
        let (state, now, started) = (app.store.local_state(), app.store.now(), Instant::now());
        let (own, measured) = (app.clone(), measured.clone());
        let decide = move || {
            let symptoms = observe(&own, &state, now, (&mut memory.1, traffic), &measured);
            (memory.0.changes(&state, symptoms, now), memory)
        };
        let Ok((changes, kept)) = spawn_blocking(decide).await else { return };
        (memory, pause) = (kept, started.elapsed() * PAUSE_FACTOR);
        for changes in changes.chunks(CHANGES_PER_ENTRY) {
            let command = Command::Problems(ProblemCommand::Change { changes: changes.to_vec() });
            if let Err(error) = app.store.propose(RequestId::NONE, command).await {
                tracing::debug!(%error, "could not store the changes of problems; the next round repeats them");
                break;
            }
        }
    }
}

fn observe(
    app: &App,
    state: &State,
    now: Timestamp,
    routes: (&mut RouteWatch, Option<ClusterTraffic>),
    measured: &Measured,
) -> Vec<Symptom> {
    let mut symptoms = super::of_state(state, now, app.alerts);
    let down: Vec<_> = symptoms.iter().filter(|one| one.kind == ProblemKind::WorkerDown).map(|one| &one.subject).collect();
    // A new leader has no counts before the first report.
    let traffic = routes.1.filter(|traffic| traffic.span > Span::ZERO || traffic.silent.is_empty());
    measured.set(ProblemSource::Traffic, traffic.map(|traffic| routes.0.observe(state, &traffic, &down, now, app.alerts)));
    symptoms.extend(lock(&measured.0).values().flatten().cloned());
    ranked(symptoms)
}
