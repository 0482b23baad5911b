//! Parses image references.

use ring_runtime::registry::PUBLIC_REGISTRY;

/// The registry of an image.
pub(crate) fn registry_of(image: &str) -> &str {
    ring_types::image::split_registry(image).map_or(PUBLIC_REGISTRY, |(registry, _)| registry)
}

/// Splits a reference into the name and the tag or digest. The default tag prevents the engine from pulling all tags.
pub(super) fn split(image: &str) -> (&str, &str) {
    if let Some((name, digest)) = image.split_once('@') {
        let untagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(untagged, _)| untagged);
        return (untagged, digest);
    }
    match image.rsplit_once(':') {
        // A colon before a slash separates the port of a registry.
        Some((name, tag)) if !tag.contains('/') => (name, tag),
        _ => (image, "latest"),
    }
}

/// Whether the second result of [`split`] is a digest.
pub(super) fn is_digest(tag: &str) -> bool {
    tag.contains(':')
}

/// The shortest name of a repository: `docker.io/library/app` becomes `app`.
pub(super) fn short_name(name: &str) -> &str {
    let name = name.strip_prefix("index.").unwrap_or(name);
    name.strip_prefix("docker.io/").map_or(name, |name| name.strip_prefix("library/").unwrap_or(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_has_a_name_and_a_tag_or_digest() {
        let cases = [
            ("busybox", ("busybox", "latest")),
            ("busybox:1.36", ("busybox", "1.36")),
            ("registry:5000/team/app", ("registry:5000/team/app", "latest")),
            ("registry:5000/team/app:v1", ("registry:5000/team/app", "v1")),
            ("app@sha256:abcd", ("app", "sha256:abcd")),
            ("app:1@sha256:abcd", ("app", "sha256:abcd")),
            ("registry:5000/app@sha256:abcd", ("registry:5000/app", "sha256:abcd")),
        ];
        for (image, expected) in cases {
            assert_eq!(split(image), expected);
            assert_eq!(is_digest(expected.1), image.contains('@'));
        }
    }

    #[test]
    fn the_registry_is_the_first_part_of_a_name_that_looks_like_a_host() {
        let cases = [
            ("busybox", "docker.io"),
            ("team/app:1", "docker.io"),
            ("registry.lan/app", "registry.lan"),
            ("localhost/app", "localhost"),
            ("registry:5000/team/app:1", "registry:5000"),
        ];
        for (image, expected) in cases {
            assert_eq!(registry_of(image), expected, "{image}");
        }
    }

    #[test]
    fn a_repository_of_the_public_registry_has_a_short_name() {
        for (name, expected) in [
            ("docker.io/library/app", "app"),
            ("index.docker.io/library/app", "app"),
            ("docker.io/team/app", "team/app"),
            ("localhost/app", "localhost/app"),
            ("registry:5000/library/app", "registry:5000/library/app"),
        ] {
            assert_eq!(short_name(name), expected);
        }
    }
}
