//! `[server.images]`: the clean-up of images.

use ring_types::Span;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::reference::{Key, key};
use super::values::span;

/// `[server.images]`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ImagesSection {
    /// Whether the agent deletes unused images without a request. The default is true.
    pub clean_up: Option<bool>,
    /// Time after its last use at which an image is deleted.
    #[serde(deserialize_with = "span")]
    pub keep_unused: Option<Span>,
    /// Used percentage of the disk above which images are deleted earlier.
    #[serde(deserialize_with = "percentage")]
    pub clean_above: Option<u8>,
}

pub(super) const KEYS: &[Key] = &[
    key(
        "server.agent.min_free_disk",
        "size like `20Gi`",
        "5% of the disk, at most 5Gi",
        "free space below which the node reports [disk pressure](../how-to/disk-space.md#disk-pressure); `\"0\"`: never",
        "\"20Gi\"",
    ),
    key(
        "server.images.clean_up",
        "boolean",
        "true",
        "[delete unused images](../how-to/disk-space.md) that ring has pulled with Docker or Podman",
        "false",
    ),
    key(
        "server.images.keep_unused",
        "duration, or seconds",
        "7d",
        "time after its last use at which an image is deleted",
        "\"2d\"",
    ),
    key(
        "server.images.clean_above",
        "percentage like `70%`",
        "85%, if less than 15Gi are free",
        "used share of the disk above which the least recently used images are deleted earlier",
        "\"70%\"",
    ),
];

fn percentage<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u8>, D::Error> {
    let expected = "write a percentage from 1% to 99% in quotes, such as \"85%\"";
    let text = String::deserialize(deserializer).map_err(|_| Error::custom(expected))?;
    let value = text.strip_suffix('%').and_then(|number| number.trim().parse().ok()).filter(|value| (1..100).contains(value));
    value.map(Some).ok_or_else(|| Error::custom(format!("'{text}' is invalid: {expected}")))
}

#[cfg(test)]
mod tests {
    use crate::config::ConfigFile;

    #[test]
    fn a_mistake_is_no_silent_default() {
        let images = |line: &str| ConfigFile::parse(&format!("[server.images]\n{line}\n")).map(|file| file.server.images);
        assert_eq!(images("clean_above = '70%'").unwrap().clean_above, Some(70));
        for value in ["85", "0.85", "'85'", "'0%'", "'100%'", "'-1%'"] {
            let error = images(&format!("clean_above = {value}")).unwrap_err();
            assert!(error.contains("from 1% to 99%"), "{error}");
        }
        assert!(images("cleanup = false").unwrap_err().contains("cleanup"));
    }
}
