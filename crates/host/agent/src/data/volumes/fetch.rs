//! Prepares the destination of a move, so that the service neither waits for its image nor fails there.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ring_proto::Wire as _;
use ring_proto::agent::v1::volume_stream::Fetch;
use ring_runtime::{ExistingData, Workload};
use ring_types::image::COPY_KEY;
use ring_types::{DeploymentId, Generation, InstanceId, Specification, VolumeKind, without_error_number};
use uuid::Uuid;

use super::{INCOMPLETE, Result, folder};
use crate::context::Context;
use crate::session::wire;

pub(super) async fn run(context: &Context, request: Fetch) -> Result<()> {
    let mut spec = Specification::from_wire(request.spec.ok_or(INCOMPLETE)?)?;
    // The start creates these folders.
    spec.volumes.retain(|mount| !mount.create);
    let runtime = folder::usable_runtime(context, spec.runtime)?;
    let images = wire::images(request.images)?;
    let workload = Workload {
        instance: InstanceId(Uuid::nil()),
        deployment: DeploymentId(Uuid::nil()),
        generation: Generation::default(),
        stored_image: context.blobs.image(&spec.namespace, &spec.image, &images),
        image_copy: context.blobs.image(&spec.namespace, COPY_KEY, &images),
        exact_image: false,
        spec: Arc::new(spec),
        environment: BTreeMap::new(),
        files: Vec::new(),
        registry: request.registry.map(wire::login),
        image_digest: request.image_digest,
        volume_ids: BTreeMap::new(),
        data: ExistingData::default(),
        gpus: Vec::new(),
        network: None,
        hostname: None,
    };
    let workload = context.rules.check_workload(workload, &context.path_resolver).await?;
    for mount in workload.spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Bind) {
        if let Err(error) = context.path_resolver.resolve(Path::new(&mount.source)).await {
            let cause = without_error_number(&error.to_string()).to_lowercase();
            return Err(format!("bind mount of '{}': {cause}: create the path, or choose another node", mount.source).into());
        }
    }
    context.disks.fetch_image(&*runtime, &workload).await?;
    Ok(())
}
