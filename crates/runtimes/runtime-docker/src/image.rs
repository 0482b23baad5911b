//! Provides the image of an instance on the host: finds a local image or pulls one.

mod answer;
mod archive;
mod inspect;
mod load;
mod pull;
mod reference;
mod store;

use std::sync::Arc;
use std::time::Duration;

use bollard::models::ImageInspect;
use ring_runtime::registry::{self, ImageOrigin, Login};
use ring_runtime::{Prepared, RuntimeError, RuntimeErrorKind, is_only_stored};
use ring_types::{PullPolicy, StartFailure};

use crate::client::{Client, status};
use crate::config::Engine;
use crate::pulls::Pulls;
pub(crate) use inspect::settings;
pub(crate) use load::load;
use pull::fetch;
pub(crate) use reference::registry_of;
use reference::{is_digest, short_name, split};

/// Timeout for the first answer of a registry when a local image can be used instead.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the first answer of a registry without a usable local image.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_mins(1);

/// The image that a deployment needs.
pub(crate) struct ImageRequest {
    /// Reference by digest if the deployment has one, otherwise by tag.
    pub(crate) image: String,
    /// Reference as in the specification.
    pub(crate) original_name: String,
    pub(crate) policy: PullPolicy,
    pub(crate) login: Option<Login>,
    /// No other image may replace the digest of the deployment.
    pub(crate) is_exact: bool,
}

impl ImageRequest {
    /// Whether a registry is contacted, which can take long. `local` is the local image.
    pub(crate) fn needs_pull(&self, local: Option<&LocalImage>) -> bool {
        match self.policy {
            PullPolicy::Always => local.is_none() || !self.is_by_digest(),
            PullPolicy::IfNotPresent => local.is_none(),
            PullPolicy::Never => false,
        }
    }

    fn is_by_digest(&self) -> bool {
        is_digest(split(&self.image).1)
    }
}

/// An image on the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalImage {
    /// Digest in the registry. The id of the engine when no registry has the image.
    digest: Option<String>,
    origin: ImageOrigin,
    /// The engine finds the image by its name and digest.
    has_name: bool,
    /// Id in the engine.
    id: Option<String>,
}

impl LocalImage {
    /// The reference for creating a container. `named` is the name in the specification. Engines show the tag to users but select
    /// the image by the digest.
    pub(crate) fn reference(&self, named: &str) -> String {
        let (name, _) = named.split_once('@').unwrap_or((named, ""));
        let digest = self.digest.as_ref().filter(|_| self.has_name);
        digest.map_or_else(|| named.to_owned(), |digest| format!("{name}@{digest}"))
    }

    /// The id of an image without a registry. Only the id selects it exactly, because a build can move its tag at any time.
    pub(crate) fn host_id(&self) -> Option<String> {
        self.id.clone().filter(|_| !self.has_name)
    }

    /// The result of the preparation.
    pub(crate) fn prepared(&self) -> Prepared {
        Prepared { image_digest: self.digest.clone(), from_registry: self.origin == ImageOrigin::Registry }
    }
}

/// The images of an engine.
#[derive(Clone, Copy)]
pub(crate) struct Images<'a> {
    pub(crate) client: &'a Arc<Client>,
    pub(crate) pulls: &'a Pulls,
    pub(crate) engine: Engine,
}

impl Images<'_> {
    /// Provides the image according to the pull policy. `local` is the local image, as returned by [`Self::local_image`].
    ///
    /// An image with a digest is pulled only when the host does not have it. After a failed pull, a local image replaces it only
    /// when it was built or loaded on this host: see [`PullError::allows_local_image`].
    pub(crate) async fn ensure(self, request: ImageRequest, local: Option<LocalImage>) -> Result<LocalImage, RuntimeError> {
        let by_digest = request.is_by_digest();
        let local = match local {
            Some(exact) if by_digest => return Ok(exact),
            None if request.is_exact => self.find_by_id(split(&request.image).1).await?,
            None if request.original_name != request.image => self.find_built(&request.original_name).await?,
            local => local,
        };
        match (request.policy, local) {
            // A stored version can name the id of an image that was built on this host.
            (_, Some(local)) if local.digest.as_deref() == Some(split(&request.image).1) => Ok(local),
            (PullPolicy::IfNotPresent, Some(local)) if !by_digest => Ok(local),
            (PullPolicy::Never, Some(local)) => Ok(local),
            (PullPolicy::Never, None) => Err(registry::missing_local_image(&request.image)),
            (PullPolicy::IfNotPresent | PullPolicy::Always, local) => self.pull(request, local).await,
        }
    }

    /// The id comes from the report of an agent and not from a user, so it may also select a stored image.
    async fn find_by_id(self, id: &str) -> Result<Option<LocalImage>, RuntimeError> {
        let found = self.inspect(id).await?;
        Ok(found.map(|found| LocalImage {
            digest: Some(id.to_owned()),
            origin: ImageOrigin::Host,
            has_name: false,
            id: found.id,
        }))
    }

    /// The local image with this name, if it was built on this host. A pulled image has another digest than the required one.
    async fn find_built(self, named: &str) -> Result<Option<LocalImage>, RuntimeError> {
        Ok(self.local_image(named).await?.filter(|local| local.origin == ImageOrigin::Host))
    }

    async fn pull(self, request: ImageRequest, local: Option<LocalImage>) -> Result<LocalImage, RuntimeError> {
        let (image, logged_in, by_digest) = (request.image.clone(), request.login.is_some(), request.is_by_digest());
        let replaceable = local.as_ref().is_some_and(|local| local.origin == ImageOrigin::Host);
        let timeout = if replaceable { FALLBACK_TIMEOUT } else { FIRST_ANSWER_TIMEOUT };
        let refused = match fetch(self.client, self.pulls, request, timeout).await {
            Ok(digest) => return self.after_pull(&image, digest).await,
            Err(refused) => refused,
        };
        match local {
            // The engine itself is unavailable.
            _ if refused.error.kind == RuntimeErrorKind::Unavailable => Err(refused.error),
            // A registry may still have the digest, so the instance waits for it.
            Some(local) if refused.allows_local_image(local.origin, logged_in) && (refused.by_registry || !by_digest) => {
                tracing::warn!(image, error = %refused.error, "cannot pull the image, using the one built on this host");
                Ok(local)
            }
            Some(_) => Err(refused.with_local_image_advice()),
            None => Err(refused.error),
        }
    }

    /// The image after a pull. `digest` is the digest of the tag, if the engine reported it.
    async fn after_pull(self, image: &str, digest: Option<String>) -> Result<LocalImage, RuntimeError> {
        let not_found = || {
            let message = format!("image '{image}' was removed from this host after the pull");
            RuntimeError::start(StartFailure::ImagePull, message)
        };
        let found = self.local_image(image).await?.ok_or_else(not_found)?;
        if found.origin == ImageOrigin::Host {
            return Ok(found);
        }
        Ok(LocalImage { digest: digest.or(found.digest), origin: ImageOrigin::Registry, has_name: true, id: found.id })
    }

    /// The local image with this name. None when the host has none, or only as a stored image.
    pub(crate) async fn local_image(self, image: &str) -> Result<Option<LocalImage>, RuntimeError> {
        let is_public = |found: &ImageInspect| !is_only_stored(found.repo_tags.iter().chain(&found.repo_digests).flatten());
        Ok(self.inspect(image).await?.filter(is_public).map(|found| parse_image(self.engine, image, found)))
    }

    async fn inspect(self, image: &str) -> Result<Option<ImageInspect>, RuntimeError> {
        let client = self.client;
        match inspect::inspect(client, image).await? {
            Ok(found) => Ok(Some(found)),
            Err(error) if status(&error) == Some(404) => Ok(None),
            // The reference is invalid, so no registry can have the image.
            Err(error) if status(&error) == Some(400) => {
                Err(client.error(RuntimeErrorKind::Start(StartFailure::ImageNotFound), &format!("image '{image}'"), &error))
            }
            Err(error) => Err(client.error(RuntimeErrorKind::Other, &format!("cannot inspect image '{image}'"), &error)),
        }
    }
}

fn parse_image(engine: Engine, image: &str, found: ImageInspect) -> LocalImage {
    let (name, tag) = split(image);
    let digests = found.repo_digests.unwrap_or_default();
    // An image can belong to several repositories. Only the requested repository has it under this name.
    let own = digests.iter().filter_map(|digest| digest.split_once('@')).filter(|(of, _)| short_name(of) == short_name(name));
    // A repository can have several digests for the image. All are correct, and the requested one is preferred.
    let digest = own.map(|(_, digest)| digest).max_by_key(|digest| *digest == tag);
    let Some(digest) = digest.filter(|_| registry_of(image) != "localhost") else {
        return LocalImage { digest: found.id.clone(), origin: ImageOrigin::Host, has_name: false, id: found.id };
    };
    let identity = found.identity.unwrap_or_default();
    let origin = if identity.pull.is_some_and(|pulled| !pulled.is_empty()) {
        ImageOrigin::Registry
    } else if identity.build.is_some_and(|built| !built.is_empty()) {
        ImageOrigin::Host
    } else if engine == Engine::Podman || found.id.as_deref() == Some(digest) {
        // Podman and the image store of containerd give every image a digest. containerd also uses it as the id.
        ImageOrigin::Unknown
    } else {
        ImageOrigin::Registry
    };
    LocalImage {
        digest: Some(digest.to_owned()),
        origin,
        has_name: origin == ImageOrigin::Registry || is_digest(tag),
        id: found.id,
    }
}

#[cfg(test)]
mod tests {
    use bollard::models::{BuildIdentity, Identity, PullIdentity};

    use super::*;

    const DIGEST: &str = "sha256:aa";

    fn found(id: &str, digests: &[&str]) -> ImageInspect {
        let repo_digests = Some(digests.iter().map(ToString::to_string).collect());
        ImageInspect { id: Some(id.to_owned()), repo_digests, ..ImageInspect::default() }
    }

    fn seen(image: &str, found: ImageInspect) -> (String, Option<String>, ImageOrigin) {
        let here = parse_image(Engine::Docker, image, found);
        (here.reference(image), here.digest, here.origin)
    }

    #[test]
    fn only_the_digest_of_the_requested_repository_is_shared() {
        let local = |image: &str| (image.to_owned(), Some("sha256:id".to_owned()), ImageOrigin::Host);
        assert_eq!(seen("app:1", found("sha256:id", &[])), local("app:1"));
        assert_eq!(seen("app:1", found("sha256:id", &["r:5000/app@sha256:aa"])), local("app:1"));
        assert_eq!(seen("app:1", found("sha256:id", &["localhost/app@sha256:aa"])), local("app:1"));
        assert_eq!(seen("localhost/app:1", found("sha256:id", &["localhost/app@sha256:aa"])), local("localhost/app:1"));
        let fetched = |reference: &str, digest: &str| (reference.to_owned(), Some(digest.to_owned()), ImageOrigin::Registry);
        assert_eq!(seen("app:1", found("sha256:id", &["docker.io/library/app@sha256:aa"])), fetched("app:1@sha256:aa", DIGEST));
        let both = ["r:5000/app@sha256:aa", "r:5000/app@sha256:bb"];
        assert_eq!(seen("r:5000/app@sha256:aa", found("sha256:id", &both)), fetched("r:5000/app@sha256:aa", DIGEST));
    }

    #[test]
    fn image_origin_is_detected_when_every_image_has_a_digest() {
        let identified = |identity| ImageInspect { identity, ..found(DIGEST, &["app@sha256:aa"]) };
        assert_eq!(seen("app:1", identified(None)).2, ImageOrigin::Unknown);
        let pulled = Identity { pull: Some(vec![PullIdentity::default()]), ..Identity::default() };
        assert_eq!(seen("app:1", identified(Some(pulled))).2, ImageOrigin::Registry);
        let built = Identity { build: Some(vec![BuildIdentity::default()]), ..Identity::default() };
        assert_eq!(seen("app:1", identified(Some(built))).2, ImageOrigin::Host);
        assert_eq!(parse_image(Engine::Podman, "app:1", found("sha256:id", &["app@sha256:aa"])).origin, ImageOrigin::Unknown);
    }
}
