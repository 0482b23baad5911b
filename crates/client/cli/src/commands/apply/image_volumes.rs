//! Warns about the volumes that images declare. The cluster knows them only after the first start.

use ring_api::client::Client;
use ring_api::model::{ApplyOutcome, ApplyReply, Deployment, WarningKind};
use ring_types::{Kind, RuntimeKind};

use super::loaded::{FullName, LoadedManifest};
use crate::output::print_warning;

/// Plans the manifest again, and prints the warnings about anonymous volumes that the reply could not have. A failed request is
/// ignored, because the manifest is applied.
pub(super) async fn warn(client: &Client, loaded: &LoadedManifest, reply: &ApplyReply, started: &[Deployment]) {
    let keeps =
        |one: &Deployment| loaded.specs().any(|spec| spec.keep_anonymous && FullName::of(spec).is(&one.namespace, &one.name));
    let has_image =
        |one: &&Deployment| !keeps(one) && one.kind == Kind::Worker && one.runtime != RuntimeKind::Process && one.replicas > 0;
    let is_new = |id| {
        let mut all = reply.deployments.iter().filter(|applied| applied.id == id && applied.outcome != ApplyOutcome::Unchanged);
        all.find(|applied| !applied.warnings.iter().any(|warning| warning.kind == WarningKind::AnonymousVolume))
    };
    let labels: Vec<_> =
        started.iter().filter(has_image).filter_map(|one| is_new(one.id)).map(|applied| &applied.label).collect();
    if labels.is_empty() {
        return;
    }
    let Ok(plan) = client.plan_in_order(&loaded.manifest.to_json(), &loaded.queue_order(), false).await else { return };
    for planned in plan.deployments.iter().filter(|planned| labels.contains(&&planned.label)) {
        for warning in planned.warnings.iter().filter(|warning| warning.kind == WarningKind::AnonymousVolume) {
            print_warning(&format!("{}: {warning}", planned.label));
        }
    }
}
