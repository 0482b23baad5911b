//! The clean-up of images on this host.

use ring_types::Span;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

use crate::key::key;
use crate::section::section;
use crate::values::span;

section! {
    /// `[server.images]`
    #[derive(Copy)]
    #[serde(deny_unknown_fields)]
    pub struct ImagesSection {
        clean_up: Option<bool> =>
            key("[delete unused images](nodes.md#disk-space) that ring has pulled with Docker or Podman", "false")
                .default("true");
        #[serde(deserialize_with = "span")]
        keep_unused: Option<Span> => key("time after its last use at which an image is deleted", r#""2d""#).default("7d");
        #[serde(deserialize_with = "percentage")]
        clean_above: Option<u8> =>
            key("used share of the disk above which the least recently used images are deleted earlier", r#""70%""#)
                .kind("percentage like `70%`")
                .default("85%, if less than 15Gi are free");
    }
}

fn percentage<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u8>, D::Error> {
    let expected = "write a percentage from 1% to 99% in quotes, such as \"85%\"";
    let text = String::deserialize(deserializer).map_err(|_| Error::custom(expected))?;
    let value = text.strip_suffix('%').and_then(|number| number.trim().parse().ok()).filter(|value| (1..100).contains(value));
    value.map(Some).ok_or_else(|| Error::custom(format!("'{text}' is invalid: {expected}")))
}

#[cfg(test)]
mod tests {
    use crate::ConfigFile;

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
