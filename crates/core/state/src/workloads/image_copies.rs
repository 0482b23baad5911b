//! The copies of private images. The password of a registry can expire hours after a deploy, and a replacement on another node
//! still needs the image.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{Kind, Name, PullPolicy, RuntimeKind, Specification};

use crate::{Deployment, State, StoredImage};

impl StoredImage {
    /// A copy has the name `REPOSITORY@DIGEST`, which no user can push.
    pub fn is_copy(&self) -> bool {
        self.name.contains('@')
    }
}

impl Deployment {
    /// None until a node has resolved the tag.
    pub fn image_copy_name(&self) -> Option<String> {
        copy_name(&self.spec, self.image_digest.as_ref())
    }
}

fn copy_name(spec: &Specification, digest: Option<&String>) -> Option<String> {
    let has_login = spec.config.username.is_some() || spec.config.image_pull_secret.is_some();
    let is_pulled = spec.stored_image().is_none() && spec.config.image_pull_policy != PullPolicy::Never;
    let name = spec.image.split('@').next()?;
    digest.filter(|_| has_login && is_pulled).map(|digest| ring_types::image::by_digest(name, digest))
}

impl State {
    pub fn image_copy<'a>(&'a self, deployment: &Deployment) -> Option<&'a Arc<StoredImage>> {
        self.images_named(&deployment.spec.namespace, &deployment.image_copy_name()?).next()
    }

    /// Whether a deployment should have a copy, and has none. Only an engine can export an image.
    pub fn lacks_image_copy(&self, deployment: &Deployment) -> bool {
        let spec = &deployment.spec;
        let has_engine = matches!(spec.runtime, RuntimeKind::Docker | RuntimeKind::Podman);
        let can_move = spec.kind == Kind::Worker && !deployment.deleting && self.nodes().nth(1).is_some();
        has_engine && can_move && deployment.image_copy_name().is_some() && self.image_copy(deployment).is_none()
    }

    /// The copies that neither a deployment nor its previous version has. Older releases keep none, because of the quota.
    pub fn unused_image_copies(&self, namespace: &Name) -> impl Iterator<Item = &Arc<StoredImage>> {
        let names = |one: &Arc<Deployment>| {
            [one.image_copy_name(), one.previous.as_ref().and_then(|old| copy_name(&old.spec, old.image_digest.as_ref()))]
        };
        let used: BTreeSet<_> = self.deployments_in(namespace).flat_map(names).flatten().collect();
        self.images_in(namespace).filter(move |image| image.is_copy() && !used.contains(&image.name))
    }
}
