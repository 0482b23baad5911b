//! Rejects stored images and uploads that the namespace does not have.

use ring_api::manifest::Manifest;
use ring_state::State;
use ring_types::image::StoredRef;
use ring_types::{Rule, Violation};

use crate::error::{ApiError, Result};

/// Checks the references that `must_exist` selects.
pub(super) fn check(manifest: &Manifest, state: &State, must_exist: impl Fn(&StoredRef) -> bool) -> Result<()> {
    let mut violations = Vec::new();
    for entry in &manifest.deployments {
        let (label, namespace) = (&entry.label, &entry.spec.namespace);
        let is_unknown = |reference: &StoredRef| must_exist(reference) && state.resolve_image(namespace, reference).is_none();
        if let Some(image) = entry.spec.stored_image().filter(is_unknown) {
            let push = format!("ring image push {}:{} -n {namespace}", image.name, image.tag_or_default());
            let message = format!("namespace '{namespace}' has no image {image}; run `{push}`, or see `ring image list`");
            violations.push(Violation::new(format!("deployments.{label}.image"), "deployment.image", Rule::Unknown, message));
        }
        for (i, mount) in entry.spec.volumes.iter().enumerate() {
            if let Some(image) = mount.upload.as_ref().and_then(|upload| StoredRef::parse(&upload.image)).filter(is_unknown) {
                let message =
                    format!("namespace '{namespace}' has no upload {image}; write `upload: PATH`, and run `ring apply`");
                let path = format!("deployments.{label}.volumes[{i}].upload.image");
                violations.push(Violation::new(path, "deployment.volumes.upload.image", Rule::Unknown, message));
            }
        }
    }
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}

pub(super) fn are_used(manifest: &Manifest) -> bool {
    manifest.deployments.iter().any(|entry| entry.spec.stored_images().next().is_some())
}
