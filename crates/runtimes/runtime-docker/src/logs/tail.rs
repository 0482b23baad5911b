//! Finds the last lines of a log. An engine may count parts of a long line as lines, so the driver requests more and drops the
//! rest.

use std::sync::Arc;

use bollard::models::ContainerInspectResponse;
use futures::TryStreamExt;
use futures::future::ready;
use ring_runtime::{LineCounter, LogRequest, RuntimeError};
use ring_types::InstanceId;

use super::{existing_lines, json_files};
use crate::config::Engine;
use crate::containers::{Containers, has_terminal};

/// Above this number, the driver counts the lines itself, because Podman reserves memory for the requested number.
pub(super) const MAX_LINES: u64 = 1_000_000;
/// Factor for the next request when the engine returned too few lines.
const GROWTH: u64 = 8;

/// Returns the request that includes all needed lines completely, and the number of surplus lines before them.
pub(super) async fn tail_request(
    containers: &Arc<Containers>,
    instance: InstanceId,
    container: &ContainerInspectResponse,
    request: LogRequest,
) -> Result<(LogRequest, u64), RuntimeError> {
    let Some(requested) = request.tail.filter(|requested| *requested > 0) else { return Ok((request, 0)) };
    // Podman joins the parts of a line to the line before when it counts, and a terminal often splits lines.
    let needs_all = containers.config.engine == Engine::Podman && has_terminal(container);
    let mut fetch_count = if needs_all { u64::MAX } else { requested.saturating_add(1) };
    let mut is_damaged = false;
    loop {
        let request = LogRequest { tail: (!is_damaged).then_some(fetch_count), ..request };
        let output = existing_lines(Arc::clone(containers), instance, LogRequest { follow: false, ..request }).await?;
        let (mut count, mut parts) = (LineCounter::default(), 0);
        let read = output.try_for_each(|line| {
            count.add(line.source, line.partial);
            parts += 1;
            ready(Ok(()))
        });
        let read = read.await;
        // The engine stops at a damaged entry, not always with an error. Only a request without a tail reads the files.
        if !is_damaged && (read.is_err() || parts < fetch_count) && json_files::is_damaged(containers, instance).await {
            (is_damaged, fetch_count) = (true, u64::MAX);
            continue;
        }
        read?;
        // The engine returned fewer parts than requested, so this is the complete log.
        if count.lines() > requested || parts < fetch_count || fetch_count > MAX_LINES {
            return Ok((request, count.lines().saturating_sub(requested)));
        }
        fetch_count = fetch_count.saturating_mul(GROWTH);
    }
}
