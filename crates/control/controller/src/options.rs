//! Settings of the controllers.

use std::time::Duration;

use ring_planner::problems::Pace;
use ring_planner::{AutoscaleOptions, LeaseOptions, Waits};
use ring_types::Span;

use crate::DeliveryOptions;

/// Settings of the controllers.
#[derive(Clone, Debug)]
pub struct ControllerOptions {
    /// Timeouts for nodes without heartbeats.
    pub leases: LeaseOptions,
    /// Conditions and delays of autoscaling.
    pub autoscale: AutoscaleOptions,
    pub waits: Waits,
    /// The unit of the delays of alerts.
    pub alerts: Pace,
    /// Retries of deliveries to webhooks.
    pub deliveries: DeliveryOptions,
    /// Longest time between two ready instances when a worker restarts for a changed config.
    pub rollout_deadline: Span,
    /// Interval between two checks of all deployments. They find changes that no notification reported.
    pub sweep_interval: Duration,
    /// The leader removes a voter that has not answered for this time. None disables the removal.
    pub remove_dead_after: Option<Duration>,
    /// Delay before a failed proposal is repeated.
    pub retry_delay: Duration,
}

impl Default for ControllerOptions {
    fn default() -> Self {
        Self {
            leases: LeaseOptions::default(),
            autoscale: AutoscaleOptions::default(),
            waits: Waits::default(),
            alerts: Pace::default(),
            deliveries: DeliveryOptions::default(),
            rollout_deadline: ring_state::limits::ROLLOUT_DEADLINE,
            sweep_interval: Duration::from_secs(30),
            remove_dead_after: None,
            retry_delay: Duration::from_millis(200),
        }
    }
}
