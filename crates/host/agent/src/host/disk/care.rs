//! The task that measures and cleans the disks.

use std::sync::Arc;

use crate::context::Context;
use crate::instance::instances::Instances;

/// Measures the disks and cleans them up. Never returns.
pub(crate) async fn run(context: Arc<Context>, instances: Arc<Instances>) -> String {
    tokio::select! {
        why = context.disks.measure_periodically() => why,
        why = context.disks.clean_periodically(|| instances.assigned_images()) => why,
    }
}
