//! Finds out whether the engine, a user or the kernel has caused the exit of a container.

use std::collections::HashMap;
use std::time::Duration;

use bollard::models::ContainerInspectResponse;
use bollard::query_parameters::EventsOptions;
use futures::TryStreamExt as _;
use hyper::Method;
use ring_runtime::now;
use ring_runtime::priority::killed_for_host;
use ring_types::Timestamp;
use tokio::time::{sleep, timeout};

use crate::client::REQUEST_TIMEOUT;
use crate::containers::Containers;
use crate::http::libpod;
use crate::state::time;

/// SIGINT, SIGQUIT and SIGTERM. Other signals often ask for a reload.
const STOP_SIGNALS: [i32; 3] = [2, 3, 15];

/// `podman stop` polls the process, and writes its event only after it has seen the exit.
const STOP_EVENT_DELAY: Duration = Duration::from_millis(500);

/// See [`ring_runtime::Runtime::has_stopped_since`].
pub(crate) async fn has_stopped_since(containers: &Containers, finished_at: Timestamp) -> bool {
    let client = &containers.client;
    // Docker accepts no new connection while it stops its containers, but it still answers on the open ones.
    if client.connect().await.is_err() {
        return true;
    }
    // Docker creates this network at each start, so its time also shows a restart that this run of the agent has not seen.
    let bridge = client.request(|docker| async move { docker.inspect_network("bridge", None).await }).await;
    let has_restarted = match bridge.ok().and_then(|found| time(found.ok()?.created.as_deref())) {
        Some(started_at) => started_at >= finished_at,
        None => containers.outages.snapshot().cover(finished_at),
    };
    has_restarted && !kept_containers(containers, finished_at).await
}

/// With `live-restore`, a stop of the engine ends no container. The option must be known from before and after the exit, because a
/// restart is also the way to change it.
async fn kept_containers(containers: &Containers, finished_at: Timestamp) -> bool {
    containers.probe_cache.live_restore_since().is_some_and(|since| since <= finished_at) && has_live_restore(containers).await
}

pub(crate) async fn has_live_restore(containers: &Containers) -> bool {
    let info = containers.client.request(|docker| async move { docker.info().await }).await;
    matches!(info, Ok(Ok(info)) if info.live_restore_enabled == Some(true))
}

/// Searches the recent events of the engine for `docker stop` and `docker kill`. The engine keeps few events, and none across a
/// restart, so its file decides when the event of the exit is gone.
pub(crate) async fn was_signalled(containers: &Containers, container: &ContainerInspectResponse) -> bool {
    let own = container.config.as_ref().and_then(|config| config.stop_signal.as_deref());
    let own = own.and_then(|name| name.parse().ok().or_else(|| Some(ring_types::signal(name)?.0)));
    let filters = HashMap::from([
        ("container".to_owned(), vec![container.id.clone().unwrap_or_default()]),
        ("event".to_owned(), vec!["kill".to_owned(), "die".to_owned()]),
    ]);
    let until = Duration::from_millis(now().0.unsigned_abs());
    let until = Some(format!("{}.{:09}", until.as_secs(), until.subsec_nanos()));
    let options = EventsOptions { since: Some("1".to_owned()), until, filters: Some(filters) };
    let events =
        containers.client.request(|docker| async move { docker.events(Some(options)).try_collect::<Vec<_>>().await }).await;
    let events: Vec<_> = events.into_iter().flatten().flatten().collect();
    if events.is_empty() {
        return was_stopped_by_hand(containers, container).await == Some(true);
    }
    let mut signals = events.into_iter().filter_map(|event| event.actor?.attributes?.get("signal")?.parse::<i32>().ok());
    signals.any(|signal| STOP_SIGNALS.contains(&signal) || Some(signal) == own)
}

/// Docker stores this flag for the policy `unless-stopped`, at each `docker stop` and `docker kill`. Its API does not show it.
async fn was_stopped_by_hand(containers: &Containers, container: &ContainerInspectResponse) -> Option<bool> {
    let info = containers.client.request(|docker| async move { docker.info().await }).await.ok()?.ok()?;
    let file = format!("{}/containers/{}/config.v2.json", info.docker_root_dir?, container.id.as_deref()?);
    serde_json::from_slice::<serde_json::Value>(&tokio::fs::read(file).await.ok()?).ok()?["HasBeenManuallyStopped"].as_bool()
}

/// Searches the events of Podman for `podman stop` and `podman kill`. They name no signal, so each one counts.
pub(crate) async fn was_stopped_in_podman(containers: &Containers, container: &ContainerInspectResponse) -> bool {
    let finished_at = container.state.as_ref().and_then(|state| time(state.finished_at.as_deref())).unwrap_or_else(now);
    sleep(STOP_EVENT_DELAY.saturating_sub(now().since(finished_at).duration())).await;
    // With `until` instead of `stream`, Podman can end the reply before the first event.
    let id = container.id.as_deref().unwrap_or_default();
    let path = format!("events?stream=false&filters=%7B%22container%22%3A%5B%22{id}%22%5D%7D");
    let Ok(Ok(events)) = timeout(REQUEST_TIMEOUT, libpod(&containers.client, Method::GET, &path, String::new())).await else {
        return false;
    };
    let events = serde_json::Deserializer::from_slice(&events).into_iter::<serde_json::Value>().map_while(Result::ok);
    let events: Vec<_> = events.collect();
    let count = |action: &str| events.iter().filter(|event| event["Action"] == action).count();
    // Podman omits `stop` if its monitor has recorded the exit first. The stop then still adds its own `cleanup` to that of the monitor.
    count("stop") + count("kill") > 0 || count("cleanup") > 1
}

/// See [`ring_runtime::Runtime::lacked_host_memory`].
pub(crate) async fn lacked_host_memory(containers: &Containers, container: ContainerInspectResponse) -> bool {
    let was_killed = container.state.and_then(|state| state.oom_killed) == Some(true);
    let has_limit = container.host_config.and_then(|host| host.memory).is_some_and(|limit| limit > 0);
    let id = container.id.filter(|_| containers.is_local());
    let logged = tokio::task::spawn_blocking(move || killed_for_host(&id?, None)).await;
    logged.ok().flatten().unwrap_or(was_killed && !has_limit)
}
