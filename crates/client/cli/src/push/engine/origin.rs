//! Decides whether the nodes can pull a local image, or need it from this host.

use std::slice::from_ref;
use std::time::Duration;

use ring_types::image::without_tag;

use super::inspect::LocalImage;
use super::program::Engine;
use crate::push::error::Error;

const REGISTRY_TIMEOUT: Duration = Duration::from_secs(20);
/// The answers of engines for a missing image. Docker Hub answers a missing repository with the last two.
const MISSING: [&str; 5] = [
    ": not found",
    "manifest unknown",
    "name unknown",
    "repository does not exist",
    "requested access to the resource is denied",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The registry in the name of the image has it.
    Registry,
    /// The engine has no digest of any registry for it.
    Host,
    /// The registry in its name lacks it.
    Unpublished,
    /// The registry has not answered, for this reason.
    Unknown(String),
}

impl Engine {
    /// Finds the origin of the image with the tag `reference`. `deployed` is a digest that the nodes have got for this tag.
    pub async fn origin(&self, reference: &str, image: &LocalImage, deployed: Option<&str>) -> Origin {
        let repository = without_tag(reference);
        let (own, others): (Vec<_>, Vec<_>) = image.digests.iter().partition(|(name, _)| is_same_repository(name, repository));
        // Podman and the containerd store give each image a digest. The latter also uses it as the id.
        let is_proof = |digest: &str| Some(digest) == deployed || (!self.is_podman() && digest != image.id);
        if own.iter().any(|(_, digest)| is_proof(digest))
            || image.pulled_from.iter().any(|name| is_same_repository(name, repository))
        {
            return Origin::Registry;
        }
        let mut origin = Origin::Host;
        for (_, digest) in if own.is_empty() { others } else { own } {
            // Unlike a request of this process, a pull uses the mirrors and logins of the engine. It moves no tag, and needs no layer.
            let exact = format!("{repository}@{digest}");
            origin = match tokio::time::timeout(REGISTRY_TIMEOUT, self.pull_for(&exact, from_ref(&image.platform))).await {
                Ok(Ok(())) => return Origin::Registry,
                Ok(Err(Error::Engine { reason, .. })) if MISSING.iter().any(|text| reason.contains(text)) => Origin::Unpublished,
                Ok(Err(Error::Engine { reason, .. })) => return Origin::Unknown(reason),
                Ok(Err(error)) => return Origin::Unknown(error.to_string()),
                Err(_) => return Origin::Unknown("no answer in time".to_owned()),
            };
        }
        origin
    }
}

fn is_same_repository(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|name| name.trim_start_matches("docker.io/").trim_start_matches("library/"));
    one == other
}
