//! The input of a driver, and the states that it reports.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use ring_types::image::{by_digest, without_tag};
use ring_types::{DeploymentId, ExitOutcome, Generation, InstanceId, RuntimeKind, Specification, Timestamp, VolumeId};

use crate::stored::{ImageSource, is_stored, local_tag};

/// Every user can read a config or secret, because an instance can run as any user.
pub const DEFAULT_FILE_MODE: u32 = 0o444;

/// An instance to create. Its environment contains secrets and must not reach a disk or a log.
#[derive(Clone)]
pub struct Workload {
    pub instance: InstanceId,
    pub deployment: DeploymentId,
    /// Generation of the assignment, for the label.
    pub generation: Generation,
    /// Specification of the deployment.
    pub spec: Arc<Specification>,
    /// Complete environment, including the values of secrets.
    pub environment: BTreeMap<String, String>,
    /// Contents of configs and secrets, one for each such mount in the specification.
    pub files: Vec<MountedFile>,
    /// Login for the image's registry. None: anonymous, or the login of the host's client if the specification allows it.
    pub registry: Option<RegistryLogin>,
    /// Digest of the image's tag in this deployment. None until a host has resolved the tag.
    pub image_digest: Option<String>,
    /// `image_digest` can be the id of an image that no registry has, and no other image may replace it.
    pub exact_image: bool,
    /// None unless the cluster stores the image.
    pub stored_image: Option<ImageSource>,
    /// The cluster's copy of a private image. After a failed pull, the agent makes it the `stored_image`.
    pub image_copy: Option<ImageSource>,
    /// Ids of the mounted local volumes by name, if their data is stored by id: see [`crate::StoredVolume`].
    pub volume_ids: BTreeMap<String, VolumeId>,
    /// The data that earlier instances left on this host.
    pub data: crate::ExistingData,
    /// Ids of the GPUs of the instance: see [`crate::GpuKind`].
    pub gpus: Vec<String>,
    /// None if the instance is not in the cluster network.
    pub network: Option<crate::ClusterAttachment>,
    /// None: the runtime chooses the name. An instance in the network of the host keeps the name of the host.
    pub hostname: Option<String>,
}

impl Workload {
    /// The image to run: see [`local_reference`].
    pub fn image(&self) -> Cow<'_, str> {
        let stored = self.stored_image.as_ref().map(|source| &source.contents.digest);
        if let Some(copy) = stored.filter(|_| !is_stored(&self.spec.image)) {
            return Cow::Owned(local_tag("copy", copy, &self.spec.namespace));
        }
        local_reference(&self.spec, stored.or(self.image_digest.as_ref()).map(String::as_str))
    }

    /// The digest of the deployment, if it can be the id of an image that was built on a host.
    pub fn pinned_id(&self) -> Option<&str> {
        self.image_digest.as_deref().filter(|_| self.exact_image && !self.spec.image.contains('@'))
    }
}

/// The permission bits of the config or secret at `destination`.
pub fn file_mode(spec: &Specification, destination: &str) -> u32 {
    let mount = spec.volumes.iter().find(|mount| mount.destination == destination);
    mount.and_then(|mount| mount.mode).unwrap_or(DEFAULT_FILE_MODE)
}

/// The name of an image in an engine: the local tag of a stored image, or by digest if the deployment has one, or as in the
/// specification.
pub fn local_reference<'a>(spec: &'a Specification, digest: Option<&str>) -> Cow<'a, str> {
    let image = spec.image.as_str();
    let (name, own_digest) = image.split_once('@').map_or((image, None), |(name, digest)| (name, Some(digest)));
    match own_digest.or(digest) {
        Some(digest) if is_stored(image) => Cow::Owned(local_tag(without_tag(name), digest, &spec.namespace)),
        Some(digest) if own_digest.is_none() => Cow::Owned(by_digest(image, digest)),
        _ => Cow::Borrowed(image),
    }
}

/// A secret or a key of a config, which the instance sees as a read-only file.
#[derive(Clone)]
pub struct MountedFile {
    /// Absolute path in the instance.
    pub destination: String,
    /// Content of the file.
    pub content: Bytes,
    /// The content is secret and must stay on an in-memory file system.
    pub secret: bool,
}

impl fmt::Debug for MountedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MountedFile")
            .field("destination", &self.destination)
            .field("secret", &self.secret)
            .finish_non_exhaustive()
    }
}

#[derive(Clone)]
pub struct RegistryLogin {
    /// Address of the registry. None: the registry in the name of the image.
    pub server: Option<String>,
    /// Account name.
    pub username: String,
    pub password: String,
}

impl fmt::Debug for RegistryLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryLogin").field("server", &self.server).field("username", &self.username).finish_non_exhaustive()
    }
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workload").field("instance", &self.instance).field("deployment", &self.deployment).finish_non_exhaustive()
    }
}

/// Result of a preparation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prepared {
    /// Digest of the image, if there is one.
    pub image_digest: Option<String>,
    /// A registry has the image under this digest, so that all hosts can use it.
    pub from_registry: bool,
}

/// State of an instance in the runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observed {
    /// The runtime does not have the instance.
    Absent,
    /// The instance was created but never started.
    Created,
    /// The process is alive.
    Running {
        /// Start time.
        started_at: Timestamp,
        /// Network address, if the instance has its own.
        address: Option<String>,
    },
    /// The instance has exited.
    Exited {
        /// How it exited.
        outcome: ExitOutcome,
        /// Start time, if it was started.
        started_at: Option<Timestamp>,
        /// Exit time.
        finished_at: Timestamp,
    },
}

/// An instance that was found on the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundInstance {
    pub instance: InstanceId,
    pub deployment: DeploymentId,
    /// Runtime of the instance.
    pub runtime: RuntimeKind,
    /// Current state.
    pub observed: Observed,
}

#[cfg(test)]
mod tests {
    use ring_types::{Kind, Name};

    use super::*;

    fn image(image: &str, digest: Option<&str>) -> String {
        let name = |text| Name::new(text).unwrap();
        let spec = Specification::new(name("ns"), name("job"), Kind::Job, RuntimeKind::Docker, image);
        let workload = Workload {
            instance: "00000000-0000-0000-0000-000000000001".parse().unwrap(),
            deployment: "00000000-0000-0000-0000-000000000002".parse().unwrap(),
            generation: Generation(1),
            spec: Arc::new(spec),
            environment: BTreeMap::new(),
            files: Vec::new(),
            registry: None,
            image_digest: digest.map(str::to_owned),
            volume_ids: BTreeMap::new(),
            data: crate::ExistingData::default(),
            gpus: Vec::new(),
            network: None,
            hostname: None,
            exact_image: false,
            stored_image: None,
            image_copy: None,
        };
        workload.image().into_owned()
    }

    #[test]
    fn a_digest_replaces_the_tag() {
        assert_eq!(image("app:1", None), "app:1");
        assert_eq!(image("app:1", Some("sha256:ab")), "app@sha256:ab");
        assert_eq!(image("registry:5000/app", Some("sha256:ab")), "registry:5000/app@sha256:ab");
        assert_eq!(image("registry:5000/app:1", Some("sha256:ab")), "registry:5000/app@sha256:ab");
        assert_eq!(image("app@sha256:cd", Some("sha256:ab")), "app@sha256:cd", "a digest in the specification has priority");
    }

    #[test]
    fn the_local_tag_of_a_stored_image_has_its_digest_and_namespace() {
        assert_eq!(image("ring.internal/app:1", Some("sha256:ab")), "ring.internal/app/ab:ns");
        assert_eq!(image("ring.internal/app:1@sha256:cd", None), "ring.internal/app/cd:ns");
    }
}
