//! Classifies the answer of a registry by the error message of the engine.

use bollard::errors::Error;
use ring_runtime::registry::{PUBLIC_REGISTRY, RegistryAnswer};

use super::reference::registry_of;
use crate::client::{error_message, status};

/// Messages about a registry that is unavailable or limits requests.
const UNAVAILABLE: [&str; 15] = [
    "no such host",
    "connection refused",
    "connection reset",
    "no route to host",
    "network is unreachable",
    "server misbehaving",
    "temporary failure",
    " timeout",
    "client.timeout",
    "deadline exceeded",
    "unexpected eof",
    "toomanyrequests",
    "too many requests",
    "rate limit",
    "service unavailable",
];

/// Messages about a missing image.
const NOT_FOUND: [&str; 3] = ["manifest unknown", "name unknown", "invalid reference format"];

/// Messages about a rejected login.
const DENIED: [&str; 5] = ["denied", "unauthorized", "no basic auth credentials", "authentication required", "forbidden"];

/// Docker adds these words to the rejection of any registry.
const REFUSED_BY_DOCKER: &str = "pull access denied";

/// Classifies an error of the engine for `image`.
pub(super) fn answer(image: &str, logged_in: bool, error: &Error) -> RegistryAnswer {
    let message = error_message(error).to_ascii_lowercase();
    let contains_any = |words: &[&str]| words.iter().any(|word| message.contains(word));
    if contains_any(&NOT_FOUND) {
        RegistryAnswer::NotFound
    } else if contains_any(&UNAVAILABLE) {
        RegistryAnswer::Unavailable
    } else if let Some(status) = http_status(&message) {
        RegistryAnswer::from_status(status)
    } else if contains_any(&[REFUSED_BY_DOCKER]) {
        // The public registry returns the same message for a missing repository.
        let is_public = registry_of(image) == PUBLIC_REGISTRY;
        if is_public && !logged_in { RegistryAnswer::NotFound } else { RegistryAnswer::Denied }
    } else if contains_any(&DENIED) {
        RegistryAnswer::Denied
    } else if status(error) == Some(404) || contains_any(&["not found"]) {
        RegistryAnswer::NotFound
    } else {
        RegistryAnswer::Other
    }
}

/// The HTTP status in a message: a number after a word such as `status`, or before the name of the status.
fn http_status(message: &str) -> Option<u16> {
    let words: Vec<&str> =
        message.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let status = |word: &str| word.parse::<u16>().ok().filter(|code| word.len() == 3 && (400..600).contains(code));
    words.windows(2).find_map(|pair| match (status(pair[0]), status(pair[1])) {
        (_, Some(code)) if matches!(pair[0], "http" | "status" | "code" | "statuscode") => Some(code),
        (Some(code), _)
            if matches!(pair[1], "bad" | "forbidden" | "gateway" | "internal" | "not" | "service" | "unauthorized") =>
        {
            Some(code)
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const IMAGE: &str = "registry:5000/team/app:1";

    fn docker(status_code: u16, message: &str) -> Error {
        Error::DockerResponseServerError { status_code, message: message.to_owned() }
    }

    #[test]
    fn answers_of_registries_through_docker() {
        let cases = [
            (404, "manifest for app:9 not found: manifest unknown: manifest unknown", RegistryAnswer::NotFound),
            (404, "manifest for app:500 not found: manifest unknown: manifest unknown", RegistryAnswer::NotFound),
            (
                500,
                "error parsing HTTP 404 response body: invalid character 'o' looking for beginning of value",
                RegistryAnswer::NotFound,
            ),
            (500, "Get \"http://registry:5000/v2/app/manifests/1\": no basic auth credentials", RegistryAnswer::Denied),
            (500, "Get \"https://registry/v2/\": unauthorized: authentication required", RegistryAnswer::Denied),
            (500, "Head \"https://ghcr.io/v2/me/app/manifests/1\": denied", RegistryAnswer::Denied),
            (500, "Head \"https://ghcr.io/v2/me/app/manifests/1\": denied: denied", RegistryAnswer::Denied),
            (500, "unauthorized", RegistryAnswer::Denied),
            (
                500,
                "failed to authorize: unexpected status from GET request to https://r/token: 403 Forbidden",
                RegistryAnswer::Denied,
            ),
            (500, "Get \"https://registry/v2/\": dial tcp: lookup registry: no such host", RegistryAnswer::Unavailable),
            (500, "Get \"http://localhost:1/v2/\": connection refused", RegistryAnswer::Unavailable),
            (500, "Get \"https://registry/v2/\": net/http: TLS handshake timeout", RegistryAnswer::Unavailable),
            (500, "toomanyrequests: You have reached your pull rate limit", RegistryAnswer::Unavailable),
            (500, "received unexpected HTTP status: 503 Service Unavailable", RegistryAnswer::Unavailable),
            (500, "received unexpected HTTP status: 500 Internal Server Error", RegistryAnswer::Unavailable),
            (500, "failed to fetch anonymous token: unexpected status: 502 Bad Gateway", RegistryAnswer::Unavailable),
            (500, "no matching manifest for linux/arm64 in the manifest list entries", RegistryAnswer::Other),
        ];
        for (status, message, expected) in cases {
            assert_eq!(answer(IMAGE, false, &docker(status, message)), expected, "{message}");
        }
    }

    #[test]
    fn answers_of_registries_through_podman() {
        let cases = [
            ("reading manifest 9 in registry:5000/app: manifest unknown: manifest unknown", RegistryAnswer::NotFound),
            ("reading manifest 1 in registry:5000/app: StatusCode: 404, oops", RegistryAnswer::NotFound),
            ("reading manifest 1 in registry:5000/app: denied: denied", RegistryAnswer::Denied),
            ("unable to retrieve auth token: invalid username/password: unauthorized: no", RegistryAnswer::Denied),
            ("Requesting bearer token: invalid status code from registry 403 (Forbidden)", RegistryAnswer::Denied),
            ("Requesting bearer token: invalid status code from registry 503 (Service Unavailable)", RegistryAnswer::Unavailable),
            ("initializing source docker://registry:5000/app:1: too many requests to registry", RegistryAnswer::Unavailable),
            (
                "pinging container registry registry:5000: Get \"http://registry:5000/v2/\": connection refused",
                RegistryAnswer::Unavailable,
            ),
        ];
        for (message, expected) in cases {
            let error = Error::DockerStreamError { error: message.to_owned() };
            assert_eq!(answer(IMAGE, false, &error), expected, "{message}");
        }
    }

    #[test]
    fn the_public_registry_denies_access_to_missing_images() {
        let refused = docker(404, "pull access denied for app, repository does not exist or may require 'docker login': denied");
        assert_eq!(answer("app:1", false, &refused), RegistryAnswer::NotFound);
        assert_eq!(answer("app:1", true, &refused), RegistryAnswer::Denied);
        assert_eq!(answer(IMAGE, false, &refused), RegistryAnswer::Denied);
    }
}
