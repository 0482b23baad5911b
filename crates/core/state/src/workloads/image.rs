//! Images that the control nodes store, and the objects that use them. The blobs are files outside the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::image::{Blob, ImageContents, StoredRef, oci_platform};
use ring_types::{InstanceId, Name, NodeId, Revision, Specification, Timestamp};

use crate::{Deployment, State};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ImageKey {
    pub namespace: Name,
    pub name: String,
    pub digest: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredImage {
    pub namespace: Name,
    pub name: String,
    /// The oldest first. Only one image of a name has a tag.
    pub tags: Vec<String>,
    /// Such as `linux/amd64`. It is empty for an upload.
    pub platform: String,
    pub contents: ImageContents,
    pub pushed_at: Timestamp,
    /// Index of the log entry of the last push.
    pub pushed: Revision,
}

impl StoredImage {
    pub fn key(&self) -> ImageKey {
        ImageKey { namespace: self.namespace.clone(), name: self.name.clone(), digest: self.contents.digest.clone() }
    }

    pub fn blobs(&self) -> impl Iterator<Item = &Blob> {
        self.contents.blobs()
    }

    /// `node` is the platform that an agent reports.
    pub fn runs_on(&self, node: &str) -> bool {
        self.platform.is_empty() || oci_platform(&self.platform) == oci_platform(node)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImageCommand {
    /// Also creates the namespace, and deletes its old unused images.
    Push(Box<PushImage>),
    /// `image` is `NAME:TAG`, `NAME@DIGEST`, or `NAME` for all its images. The name of an unused copy deletes it.
    Delete { namespace: Name, image: String },
    /// Adds the artifacts of an attempt, whose blobs are on a quorum.
    StoreArtifacts { instance: InstanceId, contents: ImageContents },
}

/// An image whose blobs are on a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushImage {
    pub namespace: Name,
    pub name: String,
    pub tag: Option<String>,
    pub platform: String,
    pub contents: ImageContents,
}

/// The objects that need one image.
#[derive(Clone, Debug, Default)]
pub struct ImageUse {
    /// Such as `deployment web`. Refusals store these texts.
    pub users: BTreeSet<String>,
    /// The tags that a restart or a new run would resolve.
    pub(crate) tags: BTreeSet<String>,
}

impl State {
    /// All images by namespace, name and digest.
    pub fn images(&self) -> impl Iterator<Item = &Arc<StoredImage>> {
        self.images.values()
    }

    pub fn images_in<'a>(&'a self, namespace: &Name) -> impl Iterator<Item = &'a Arc<StoredImage>> + use<'a> {
        self.images_from(namespace.clone(), "")
    }

    pub fn images_named<'a>(&'a self, namespace: &Name, name: &str) -> impl Iterator<Item = &'a Arc<StoredImage>> + use<'a> {
        let name = name.to_owned();
        self.images_from(namespace.clone(), &name).take_while(move |image| image.name == name)
    }

    pub(crate) fn images_from<'a>(&'a self, namespace: Name, name: &str) -> impl Iterator<Item = &'a Arc<StoredImage>> + use<'a> {
        let first = ImageKey { namespace: namespace.clone(), name: name.to_owned(), digest: String::new() };
        self.images.range(first..).map(|(_, image)| image).take_while(move |image| image.namespace == namespace)
    }

    pub fn resolve_image(&self, namespace: &Name, reference: &StoredRef) -> Option<&Arc<StoredImage>> {
        self.images_named(namespace, &reference.name).find(|image| match &reference.digest {
            Some(digest) => image.contents.digest == *digest,
            None => image.tags.iter().any(|tag| tag == reference.tag_or_default()),
        })
    }

    /// Resolves the text `ring.internal/...`.
    pub fn stored_image(&self, namespace: &Name, image: &str) -> Option<&Arc<StoredImage>> {
        self.resolve_image(namespace, &StoredRef::parse(image)?)
    }

    /// The image that the instances run, also after its tag has moved.
    pub fn image_of(&self, deployment: &Deployment) -> Option<&Arc<StoredImage>> {
        self.pinned_image(&deployment.spec, deployment.image_digest.as_ref())
    }

    fn pinned_image(&self, spec: &Specification, digest: Option<&String>) -> Option<&Arc<StoredImage>> {
        let reference = spec.stored_image()?;
        self.resolve_image(&spec.namespace, &StoredRef { digest: reference.digest.or_else(|| digest.cloned()), ..reference })
    }

    /// The stored image and the uploads of a deployment, by their text in its specification. None stands for an unknown one.
    pub fn needed_images<'a>(
        &'a self,
        deployment: &'a Deployment,
    ) -> impl Iterator<Item = (&'a str, Option<&'a Arc<StoredImage>>)> {
        let spec = &deployment.spec;
        let own = spec.stored_image().map(|_| (spec.image.as_str(), self.image_of(deployment)));
        let uploads = spec.volumes.iter().filter_map(|mount| mount.upload.as_ref());
        own.into_iter().chain(uploads.map(|upload| (upload.image.as_str(), self.stored_image(&spec.namespace, &upload.image))))
    }

    /// Whether a deployment is going to get instances, after its dependencies or during its update.
    pub fn expects_instances(&self, deployment: &Deployment) -> bool {
        let waits = !deployment.released && !deployment.spec.depends_on.is_empty() && !deployment.spec.is_template();
        let has_ended = deployment.deleting || deployment.stopped || deployment.has_failed_rollout() || self.is_final(deployment);
        (waits || deployment.is_rolling_out()) && !has_ended
    }

    /// Whether the blob belongs to an assignment of the node, to a deployment whose volume moves there, or to one whose next
    /// instance the node could get.
    pub fn node_needs_blob(&self, node: NodeId, namespace: &Name, digest: &str) -> bool {
        let moves = self.transfers().filter(|one| one.node == node && one.ended_at.is_none() && one.source().is_some());
        let arriving = moves.flat_map(|transfer| self.transfer_users(transfer)).map(|user| user.deployment.id);
        let deployments = self.instances_on(node).map(|instance| instance.deployment).chain(arriving);
        let deployments = deployments.filter_map(|id| self.deployment(id)).filter(|one| one.spec.namespace == *namespace);
        let suits =
            |one: &&Arc<Deployment>| self.expects_instances(one) && self.node(node).is_some_and(|node| node.matches(&one.spec));
        let deployments = deployments.chain(self.deployments_in(namespace).filter(suits));
        let mut images = deployments.flat_map(|one| {
            let artifacts = self.artifact_sources(one).flat_map(|source| self.all_artifacts_of(source));
            let artifacts = self.kept_inputs(one).map(|(_, image)| image).chain(artifacts);
            self.needed_images(one).filter_map(|(_, image)| image).chain(self.image_copy(one)).chain(artifacts)
        });
        images.any(|image| image.blobs().any(|blob| blob.digest == digest))
    }

    /// The images that deployments, runs, previous versions and stored releases need.
    pub fn used_images(&self, namespace: &Name) -> BTreeMap<ImageKey, ImageUse> {
        let mut used = BTreeMap::<ImageKey, ImageUse>::new();
        let mut add = |kind: &str, name: &Name, spec: &Specification, digest: Option<&String>| {
            let tag = |one: &StoredRef| one.digest.is_none().then(|| one.tag_or_default().to_owned());
            let named = spec.stored_images().filter_map(|one| Some((self.resolve_image(namespace, &one)?, tag(&one))));
            for (image, tag) in named.chain(self.pinned_image(spec, digest).map(|image| (image, None))) {
                let entry = used.entry(image.key()).or_default();
                entry.users.insert(format!("{kind} {name}"));
                entry.tags.extend(tag);
            }
        };
        for deployment in self.deployments_in(namespace) {
            let name = deployment.manifest_name();
            add("deployment", name, &deployment.spec, deployment.image_digest.as_ref());
            if let Some(previous) = &deployment.previous {
                add("previous version of", name, &previous.spec, previous.image_digest.as_ref());
            }
        }
        for release in self.releases_in(namespace) {
            for member in &release.members {
                add("release", &release.name, &member.spec, member.image_digest.as_ref());
            }
        }
        used
    }
}
