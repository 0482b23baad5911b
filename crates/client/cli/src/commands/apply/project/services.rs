//! Tells projects apart by their services.

use crate::commands::apply::loaded::ComposeProject;
use crate::commands::image_names::repository;

/// A project that only gains or only loses services is the same one, and so is one that keeps most of them. `deployed` has
/// names with their images.
pub(super) fn is_other_project<'a>(project: &ComposeProject, deployed: impl Iterator<Item = (&'a String, &'a String)>) -> bool {
    let (loaded, manifest) = (&project.loaded, project.loaded.manifest.to_json());
    let is_same = |(name, old): &(&String, &String)| {
        let image = manifest["deployments"][name]["image"].as_str().filter(|_| !old.starts_with(ring_types::image::PREFIX));
        loaded.services.contains(*name) && image.is_none_or(|image| repository(image) == repository(old))
    };
    let active: Vec<_> = deployed.filter(|(name, _)| !loaded.inactive.contains(*name)).collect();
    let fewest = active.len().min(loaded.services.len());
    fewest > 0 && active.into_iter().filter(is_same).count() * 2 <= fewest
}
