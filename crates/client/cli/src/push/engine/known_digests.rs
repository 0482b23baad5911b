//! Remembers the digest of an exported image, for engines whose image id is another value.
//!
//! An id is a hash of the image, so an entry never becomes wrong. A lost entry costs one export, so errors are ignored.

use std::fs;
use std::path::PathBuf;

use ring_types::image::is_digest;

use super::inspect::LocalImage;

/// The probable digest. If the cluster has a config with this digest, it is the right one.
pub(super) fn get(image: &LocalImage) -> String {
    let remembered = || fs::read_to_string(file(image)?).ok().filter(|text| is_digest(text));
    image.built_digest.clone().or_else(remembered).unwrap_or_else(|| image.id.clone())
}

pub(super) fn put(image: &LocalImage, digest: &str) {
    if let Some(file) = file(image).filter(|_| digest != image.id) {
        let _ = fs::create_dir_all(file.with_file_name("")).and_then(|()| fs::write(&file, digest));
    }
}

fn file(image: &LocalImage) -> Option<PathBuf> {
    let configured = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = configured.or_else(|| Some(std::env::home_dir()?.join(".cache")))?;
    Some(cache.join("ring/image-digests").join(format!("{}-{}", image.id, image.platform).replace(['/', ':'], "-")))
}
