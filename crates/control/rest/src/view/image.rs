//! The reply for a stored image.

use std::collections::BTreeMap;

use ring_api::model::Image;
use ring_state::{ImageKey, ImageUse, StoredImage};

/// `copies` is None if a blob is missing.
pub(crate) fn image(stored: &StoredImage, used: &BTreeMap<ImageKey, ImageUse>, copies: Option<usize>) -> Image {
    let mut view = Image::default();
    (view.namespace, view.name, view.tags) = (stored.namespace.to_string(), stored.name.clone(), stored.tags.clone());
    (view.digest, view.platform, view.pushed_at) = (stored.contents.digest.clone(), stored.platform.clone(), stored.pushed_at);
    view.size_bytes = stored.blobs().map(|blob| blob.size).sum();
    view.used_by = used.get(&stored.key()).into_iter().flat_map(|usage| usage.users.iter().cloned()).collect();
    (view.copies, view.missing) = (copies.unwrap_or(0) as u32, copies.is_none());
    view
}
