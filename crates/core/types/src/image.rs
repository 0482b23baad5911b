//! Images that the control nodes store.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{RuntimeKind, Specification};

/// The start of each reference to a stored image.
pub const PREFIX: &str = "ring.internal/";
/// Among the images of a claim, the key of the copy of a private image.
pub const COPY_KEY: &str = "the copy of the private image";
pub const DEFAULT_TAG: &str = "latest";
/// The longest name, and the longest tag.
pub const MAX_NAME: usize = 128;

/// `ring.internal/NAME[:TAG][@DIGEST]`: an image of the namespace that uses the reference.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredRef {
    pub name: String,
    pub tag: Option<String>,
    /// The digest of the config of the image. It has priority over the tag.
    pub digest: Option<String>,
}

impl StoredRef {
    /// `None` for the image of a registry, and for an invalid reference.
    pub fn parse(image: &str) -> Option<Self> {
        image.starts_with(PREFIX).then(|| image.parse().ok()).flatten()
    }

    pub fn tag_or_default(&self) -> &str {
        self.tag.as_deref().unwrap_or(DEFAULT_TAG)
    }
}

/// The prefix is optional here, for the arguments of commands.
impl FromStr for StoredRef {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        fn split(text: &str, separator: char) -> (&str, Option<&str>) {
            text.split_once(separator).map_or((text, None), |(before, after)| (before, Some(after)))
        }
        let (rest, digest) = split(text.strip_prefix(PREFIX).unwrap_or(text), '@');
        let (name, tag) = split(rest, ':');
        if !is_name(name) {
            return Err(format!(
                "the name of the image is invalid: write at most {MAX_NAME} lower-case letters and digits, with '-', '_', '.' or '/' \
                 between them"
            ));
        }
        if !tag.is_none_or(is_tag) {
            return Err(format!("the tag of the image is invalid: write at most {MAX_NAME} letters, digits, '-', '_' and '.'"));
        }
        if !digest.is_none_or(is_digest) {
            return Err("the digest of the image is invalid: write sha256: and 64 hexadecimal digits in lower case".to_owned());
        }
        Ok(Self { name: name.to_owned(), tag: tag.map(str::to_owned), digest: digest.map(str::to_owned) })
    }
}

impl fmt::Display for StoredRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.name)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

/// Replaces the tag of an image with a digest.
pub fn by_digest(image: &str, digest: &str) -> String {
    format!("{}@{digest}", without_tag(image))
}

pub fn is_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_part = |part: &str| {
        part.starts_with(is_plain) && part.ends_with(is_plain) && part.chars().all(|c| is_plain(c) || "-_.".contains(c))
    };
    name.len() <= MAX_NAME && name.split('/').all(is_part)
}

pub fn is_tag(tag: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
    tag.len() <= MAX_NAME && tag.starts_with(is_plain) && tag.chars().all(|c| is_plain(c) || "-.".contains(c))
}

/// Whether the text is `sha256:` with 64 digits, which also makes it safe as a file name.
pub fn is_digest(text: &str) -> bool {
    text.strip_prefix("sha256:").is_some_and(|hex| hex.len() == 64 && hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')))
}

/// Converts the platform of a node, such as `linux/x86_64`, to the words of an image config.
pub fn oci_platform(node: &str) -> String {
    match node.split_once('/') {
        Some((os, "x86_64")) => format!("{os}/amd64"),
        Some((os, "aarch64")) => format!("{os}/arm64"),
        _ => node.to_owned(),
    }
}

/// The config or a layer of an image. Digest and size are those of the uncompressed bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Blob {
    pub digest: String,
    pub size: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageContents {
    /// Equals the digest of `config`.
    pub digest: String,
    pub config: Blob,
    /// The lowest layer comes first.
    pub layers: Vec<Blob>,
}

impl ImageContents {
    pub fn blobs(&self) -> impl Iterator<Item = &Blob> {
        std::iter::once(&self.config).chain(&self.layers)
    }
}

impl Specification {
    /// The image of the instances, if the cluster stores it.
    pub fn stored_image(&self) -> Option<StoredRef> {
        StoredRef::parse(&self.image).filter(|_| self.runtime != RuntimeKind::Process)
    }

    /// [`Self::stored_image`] and the images of all uploads.
    pub fn stored_images(&self) -> impl Iterator<Item = StoredRef> {
        let uploads = self.volumes.iter().filter_map(|mount| StoredRef::parse(&mount.upload.as_ref()?.image));
        self.stored_image().into_iter().chain(uploads)
    }
}

/// The name of an image without its tag. A colon before a slash separates the port of a registry.
pub fn without_tag(image: &str) -> &str {
    image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(name, _)| name)
}

/// The registry of an image and the rest of its name. A registry contains a dot or a colon, or is `localhost`.
pub fn split_registry(image: &str) -> Option<(&str, &str)> {
    image.split_once('/').filter(|(first, _)| first.contains(['.', ':']) || *first == "localhost")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_keeps_its_text() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for text in ["web".to_owned(), "team/web:1.4".to_owned(), format!("web@{digest}"), format!("web:V1@{digest}")] {
            let full = format!("{PREFIX}{text}");
            assert_eq!(StoredRef::parse(&full).unwrap().to_string(), full);
            assert_eq!(StoredRef::parse(&text), None);
        }
        for text in ["", "Web", "a//b", "../a", "web:", "web:-1", "web@sha256:abc"] {
            assert!(text.parse::<StoredRef>().is_err(), "{text}");
        }
    }
}
