//! Converts the event stream of the engine to hints.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bollard::models::EventMessage;
use bollard::query_parameters::EventsOptions;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_runtime::{Hint, now};
use ring_types::{Backoff, Timestamp};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::client::Client;
use crate::config::Engine;
use crate::containers::Containers;
use crate::health::ProbeTimeouts;
use crate::{labels, network};

/// The event request reaches back by this time, so that no event is lost between the last inspection and the new stream.
const OVERLAP: Duration = Duration::from_secs(5);

/// Interval of pings while the event stream is open.
const PING: Duration = Duration::from_secs(15);

const RETRY: Backoff = Backoff::millis(200, 2_000);

/// Number of hints that can wait for the receiver. The event reader then waits.
const HINT_QUEUE: usize = 256;

/// Returns an endless stream of hints. Dropping the receiver stops the event reader.
pub(crate) fn hints(containers: Arc<Containers>) -> BoxStream<'static, Hint> {
    let (sender, receiver) = mpsc::channel(HINT_QUEUE);
    tokio::spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            () = read(&containers, &sender) => {}
        }
    });
    stream::unfold(receiver, |mut receiver| async move { receiver.recv().await.map(|hint| (hint, receiver)) }).boxed()
}

async fn read(containers: &Arc<Containers>, sender: &mpsc::Sender<Hint>) {
    // Sent immediately, even without an engine, so that the agent inspects it and detects that it is unavailable.
    if sender.send(Hint::Everything).await.is_err() {
        return;
    }
    let mut reported = true;
    loop {
        reported &= wait_available(&containers.client).await;
        containers.outages.engine_recovered(now());
        if containers.config.engine == Engine::Docker {
            containers.probe_cache.forget();
        }
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(OVERLAP);
        network::remove_leftovers(containers).await;
        if !reported && sender.send(Hint::Everything).await.is_err() {
            return;
        }
        reported = false;
        let Some(last_event_at) = forward_events(containers, since, sender).await else { return };
        containers.outages.engine_failed(last_event_at);
    }
}

/// Waits until the engine answers. Returns true when the first request succeeded.
async fn wait_available(client: &Client) -> bool {
    let mut retry = RETRY;
    let mut at_once = true;
    while !matches!(client.request(|docker| async move { docker.ping().await }).await, Ok(Ok(_))) {
        at_once = false;
        sleep(retry.next_delay()).await;
    }
    at_once
}

/// Forwards events until the stream breaks or the engine hangs. Returns the last time at which the engine was available, or None
/// when the receiver is gone.
async fn forward_events(containers: &Arc<Containers>, since: Duration, sender: &mpsc::Sender<Hint>) -> Option<Timestamp> {
    let (client, config) = (&containers.client, &containers.config);
    // Podman events have no labels, so a label filter finds nothing. The container id identifies the instance instead.
    let labelled = config.engine == Engine::Docker;
    let mut filters = if labelled { labels::node_filter(config.node) } else { HashMap::new() };
    filters.insert("type".to_owned(), vec!["container".to_owned()]);
    let options = EventsOptions { since: Some(since.as_secs().to_string()), until: None, filters: Some(filters) };
    let mut last_event_at = now();
    let Ok(docker) = client.docker().await else { return Some(last_event_at) };
    let mut events = docker.events(Some(options)).boxed();
    let mut probes = ProbeTimeouts::default();
    let mut ping = interval(PING);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            event = events.next() => {
                let Some(Ok(mut event)) = event else { return Some(now()) };
                if labelled {
                    probes.observe(containers, &event);
                } else {
                    add_label(&mut event, containers);
                }
                if let Some(hint) = hint(event) {
                    sender.send(hint).await.ok()?;
                }
            },
            _ = ping.tick() => {
                let checked_at = now();
                if !matches!(client.request(|docker| async move { docker.ping().await }).await, Ok(Ok(_))) {
                    return Some(last_event_at);
                }
                last_event_at = checked_at;
            }
        }
    }
}

/// Adds the instance label to an event, by its container id.
fn add_label(event: &mut EventMessage, containers: &Containers) {
    if let Some(actor) = &mut event.actor
        && let Some(instance) = actor.id.as_ref().and_then(|id| containers.instance_of(id))
    {
        let attributes = actor.attributes.get_or_insert_default();
        attributes.insert(labels::INSTANCE.to_owned(), instance.to_string());
    }
}

/// Ignores commands inside a container, because they do not change the instance. Changes of a health check create a hint.
fn hint(event: EventMessage) -> Option<Hint> {
    let action = event.action.unwrap_or_default();
    if action.starts_with("exec_") || action == "top" {
        return None;
    }
    let labels = event.actor?.attributes?;
    labels::instance(&labels).map(Hint::Instance)
}

#[cfg(test)]
mod tests {
    use bollard::models::EventActor;

    use super::*;

    #[test]
    fn events_of_our_containers_are_hints() {
        let id = "01890000-0000-7000-8000-0000deadbeef";
        let event = |action: &str, label: &str| EventMessage {
            action: Some(action.to_owned()),
            actor: Some(EventActor { id: None, attributes: Some(HashMap::from([(label.to_owned(), id.to_owned())])) }),
            ..EventMessage::default()
        };
        assert_eq!(hint(event("die", "ring_instance")), Some(Hint::Instance(id.parse().unwrap())));
        assert_eq!(hint(event("health_status: unhealthy", "ring_instance")), Some(Hint::Instance(id.parse().unwrap())));
        assert_eq!(hint(event("exec_start: sh", "ring_instance")), None);
        assert_eq!(hint(event("die", "other")), None);
    }
}
