//! Ends the probes of Docker's own health checks at their timeout.
//!
//! After a timeout, Docker 20.10 lets a probe run. Later versions kill only its shell, and the children of the shell stay. So
//! Docker gets a longer timeout, and the driver ends the probe first. The event of each probe contains its script, and the script
//! contains the real timeout.

use std::collections::HashMap;
use std::sync::Arc;

use bollard::models::EventMessage;
use ring_runtime::now;
use ring_types::{Span, Timestamp};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::containers::Containers;
use crate::exec::{Purpose, end};

/// A timer for each running probe, by the id of its command.
#[derive(Default)]
pub(crate) struct ProbeTimeouts {
    timers: HashMap<String, AbortHandle>,
}

impl ProbeTimeouts {
    /// Starts or cancels a timer if the event belongs to a probe.
    pub(crate) fn observe(&mut self, containers: &Arc<Containers>, event: &EventMessage) {
        let attributes = event.actor.as_ref().and_then(|actor| actor.attributes.as_ref());
        let (Some(exec), Some(action)) = (attributes.and_then(|all| all.get("execID")), event.action.as_deref()) else { return };
        if action == "exec_die" {
            self.timers.remove(exec).inspect(AbortHandle::abort);
            return;
        }
        let timeout = action.strip_prefix("exec_start: ").and_then(super::timeout_of_script);
        let Some(timeout) = timeout.filter(|_| containers.is_local()) else { return };
        // A new stream repeats the events of the last seconds.
        let age = event.time_nano.map_or(Span::ZERO, |nanos| now().since(Timestamp(nanos / 1_000_000)));
        let (containers, id) = (Arc::clone(containers), exec.clone());
        let timer = tokio::spawn(async move {
            sleep(timeout.duration().saturating_sub(age.duration())).await;
            // The exit of the shell cancels the timer, but other processes of the probe may be left.
            tokio::spawn(async move { end(&containers, &id, Purpose::Probe).await });
        });
        self.timers.retain(|_, timer| !timer.is_finished());
        self.timers.insert(exec.clone(), timer.abort_handle());
    }
}
