//! Names for the images that ring creates.

use sha2::{Digest, Sha256};

/// Leaves room for a prefix such as `upload/`.
const MAX_LENGTH: usize = 100;

/// Converts a text to one part of an image name that engines and the cluster accept.
pub(super) fn name_part(text: &str) -> String {
    let mut name = String::new();
    for c in text.chars() {
        if c.is_ascii_alphanumeric() {
            name.push(c.to_ascii_lowercase());
        } else if name.ends_with(|last: char| last.is_ascii_alphanumeric()) {
            name.push(if matches!(c, '_' | '.') { c } else { '-' });
        }
    }
    if name.len() > MAX_LENGTH {
        name.replace_range(MAX_LENGTH - 8.., &hex::encode(&Sha256::digest(text)[..4]));
    }
    name.trim_end_matches(['-', '_', '.']).to_owned()
}

/// A reference without its tag and digest.
pub(super) fn repository(image: &str) -> &str {
    ring_types::image::without_tag(image.split('@').next().unwrap_or(image))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_gives_a_valid_name() {
        for (text, name) in
            [("Shop-my_app", "shop-my_app"), ("web-/etc/.conf/", "web-etc-conf"), ("host:5000/a:1", "host-5000-a-1")]
        {
            assert_eq!(name_part(text), name);
        }
        let long = ["a", "b"].map(|end| name_part(&("x".repeat(200) + end)));
        assert!(long[0] != long[1] && ring_types::image::is_name(&format!("upload/{}", long[0])));
        assert_eq!(["host:5000/a", "host:5000/a:1@sha256:0"].map(repository), ["host:5000/a"; 2]);
    }
}
