//! Selects one image of an archive.

use super::catalog::Image;
use crate::push::error::{Error, Result};

/// Each field counts only if the archive offers a choice.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// A name with an optional tag, or a digest.
    pub image: Option<String>,
    /// For example `linux/amd64`.
    pub platform: Option<String>,
}

impl Selection {
    pub(super) fn choose(&self, images: &[Image], origin: &str) -> Result<Image> {
        let fail = |problem: String| {
            let contents = images.iter().map(describe).collect::<Vec<_>>().join(", ");
            Error::Selection { origin: origin.to_owned(), problem, contents }
        };
        let mut left: Vec<&Image> = images.iter().collect();
        if let Some(name) = &self.image {
            if images.iter().any(|image| has_name(image, name)) {
                left.retain(|image| has_name(image, name));
            } else if images.iter().any(|image| first_name(image) != first_name(&images[0])) {
                return Err(fail(format!("has no image '{name}'")));
            }
        }
        if let Some(platform) = self.platform.as_ref().filter(|_| left.len() > 1) {
            left.retain(|image| image.config.has_platform(platform));
            if left.is_empty() {
                return Err(fail(format!("has no image for {platform}")));
            }
        }
        match left[..] {
            [image] => Ok(image.clone()),
            _ => Err(fail("has several images".to_owned())),
        }
    }
}

fn has_name(image: &Image, wanted: &str) -> bool {
    image.config.digest == wanted || image.names.iter().any(|name| short_name(name) == short_name(wanted))
}

fn first_name(image: &Image) -> Option<&str> {
    image.names.first().map(|name| short_name(name))
}

/// Removes the parts that engines add to a name.
fn short_name(name: &str) -> &str {
    let name =
        ["docker.io/library/", "docker.io/", "localhost/"].iter().find_map(|start| name.strip_prefix(start)).unwrap_or(name);
    name.strip_suffix(":latest").unwrap_or(name)
}

fn describe(image: &Image) -> String {
    let name = first_name(image).map_or_else(|| image.config.digest.clone(), str::to_owned);
    format!("{name} ({})", image.config.platform)
}
