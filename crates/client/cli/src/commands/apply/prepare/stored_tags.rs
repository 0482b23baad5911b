//! Adds the current digest to the tags of stored images, so that an apply after a push is an update.

use std::collections::BTreeMap;

use ring_api::client::Client;
use ring_types::image::StoredRef;

use super::deployed::if_permitted;
use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::error::CliError;

/// An unknown tag stays as it is, because the server rejects it with the next step.
pub(super) async fn resolve(client: &Client, loaded: &mut LoadedManifest) -> Result<(), CliError> {
    let mut by_namespace: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for spec in loaded.specs() {
        if let Some(image) = spec.stored_image().filter(|image| image.digest.is_none()) {
            by_namespace.entry(spec.namespace.clone()).or_default().push((FullName::of(spec), image));
        }
    }
    for (namespace, users) in by_namespace {
        let stored = if_permitted(client.images(Some(namespace.as_str())).await)?.unwrap_or_default();
        for (deployment, image) in users {
            let found =
                stored.iter().find(|one| one.name == image.name && one.tags.iter().any(|tag| tag == image.tag_or_default()));
            loaded.set_image(&deployment, &StoredRef { digest: found.map(|one| one.digest.clone()), ..image }.to_string());
        }
    }
    Ok(())
}
