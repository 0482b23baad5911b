//! The identity of a blob.

use std::collections::BTreeSet;

use ring_proto::cluster::v1 as wire;
use ring_state::{State, StoredImage};
use ring_types::Name;

use crate::error::{Error, Result};

pub(crate) const ALGORITHM: &str = "sha256:";

/// Namespaces share no blobs, because a known digest would otherwise give access to a foreign layer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobKey {
    pub(crate) namespace: Name,
    digest: String,
}

impl BlobKey {
    /// Checks the digest, because it becomes a file name.
    pub fn new(namespace: &Name, digest: &str) -> Result<Self> {
        if !ring_types::image::is_digest(digest) {
            return Err(Error::Invalid(format!("'{digest:.80}' is not a digest: write sha256: and 64 lower-case hex digits")));
        }
        Ok(Self { namespace: namespace.clone(), digest: digest.to_owned() })
    }

    pub(crate) fn parse(namespace: &str, digest: &str) -> Result<Self> {
        Self::new(&Name::new(namespace).map_err(|error| Error::Invalid(format!("namespace {error}")))?, digest)
    }

    pub fn digest(&self) -> &str {
        &self.digest
    }

    pub(crate) fn hex(&self) -> &str {
        &self.digest[ALGORITHM.len()..]
    }

    pub(crate) fn missing(&self) -> Error {
        Error::Missing(self.digest.clone())
    }

    pub(crate) fn to_wire(&self) -> wire::BlobKey {
        wire::BlobKey { namespace: self.namespace.to_string(), digest: self.digest.clone() }
    }

    pub(crate) fn of_image(image: &StoredImage) -> impl Iterator<Item = Self> {
        image.blobs().filter_map(|blob| Self::new(&image.namespace, &blob.digest).ok())
    }

    pub(crate) fn referenced(state: &State) -> BTreeSet<Self> {
        state.images().flat_map(|image| Self::of_image(image)).collect()
    }
}
