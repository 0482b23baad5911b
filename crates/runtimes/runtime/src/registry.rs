//! Registry access for drivers that pull images: login, classification of answers, and the use of a local image after a failed
//! pull.

mod login;

use ring_types::StartFailure;

use crate::Workload;
use crate::error::{RuntimeError, RuntimeErrorKind, names_full_disk};

pub use login::{HostClient, Login, LoginSecret, PUBLIC_REGISTRY, login};

/// Error answer of a registry or of its token server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistryAnswer {
    /// The image does not exist: 404, `manifest unknown`.
    NotFound,
    /// The login has no access, or a login is required: 401, 403, `denied`.
    Denied,
    /// Connection error, timeout, 429 or a server error. A later request can succeed.
    Unavailable,
    /// Any other error. The message has the details.
    Other,
}

impl RegistryAnswer {
    /// Classifies an HTTP error status.
    pub const fn from_status(status: u16) -> Self {
        match status {
            404 => Self::NotFound,
            401 | 403 => Self::Denied,
            408 | 429 | 500.. => Self::Unavailable,
            _ => Self::Other,
        }
    }
}

/// Source of a local image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageOrigin {
    Registry,
    /// Built or loaded on the host, so no registry has a digest of it.
    Host,
    /// The engine does not store the source.
    Unknown,
}

/// Why an image could not be pulled.
#[derive(Clone, Debug)]
pub struct PullError {
    /// The error for the agent.
    pub error: RuntimeError,
    /// The registry answered and rejected the request.
    pub by_registry: bool,
}

impl PullError {
    /// Creates the error for an answer of a registry. `detail` is the message of the registry or its client.
    pub fn new(image: &str, answer: RegistryAnswer, login: Option<&Login>, detail: &str) -> Self {
        if names_full_disk(detail) {
            let error = RuntimeError::start(StartFailure::FileSystem, format!("image '{image}': {detail}"));
            return Self { error, by_registry: false };
        }
        let message = match answer {
            RegistryAnswer::Denied => format!("{}: {detail}", login_message(image, login)),
            RegistryAnswer::Unavailable => format!("image '{image}': the registry is unavailable: {detail}"),
            RegistryAnswer::NotFound | RegistryAnswer::Other => format!("image '{image}': {detail}"),
        };
        let cause = if answer == RegistryAnswer::NotFound { StartFailure::ImageNotFound } else { StartFailure::ImagePull };
        Self { error: RuntimeError::start(cause, message), by_registry: answer != RegistryAnswer::Unavailable }
    }

    /// Whether the rejection is final. This requires a login. Without one, a registry gives the same answer for a private image
    /// and for an image that was only built on this host.
    pub fn is_final(&self, logged_in: bool) -> bool {
        self.by_registry && logged_in
    }

    /// Whether the local image with this name may replace the failed pull. A pulled image may not, because it can be outdated.
    pub fn allows_local_image(&self, origin: ImageOrigin, logged_in: bool) -> bool {
        match origin {
            // The registry has the image, so the local one is not the requested one.
            _ if self.error.is_full_disk() => false,
            ImageOrigin::Registry => false,
            ImageOrigin::Host => !self.is_final(logged_in),
            ImageOrigin::Unknown => !logged_in && self.error.kind == RuntimeErrorKind::Start(StartFailure::ImageNotFound),
        }
    }

    /// The error when the host has an image with this name that may not be used.
    pub fn with_local_image_advice(self) -> RuntimeError {
        if self.error.is_full_disk() {
            return self.error;
        }
        let advice =
            "the local image may be outdated and is not used; set image_pull_policy to IfNotPresent if you want to use it";
        RuntimeError::new(self.error.kind, format!("{}; {advice}", self.error.message))
    }
}

/// The error for a missing local image with pull policy `Never`.
pub fn missing_local_image(image: &str) -> RuntimeError {
    let message = format!("image '{image}' is not on this host, and its pull policy is Never");
    RuntimeError::start(StartFailure::ImageNotFound, message)
}

/// Adds the next step to the error for an image that may exist only on another host.
pub fn explain_missing_image(workload: &Workload, error: RuntimeError) -> RuntimeError {
    let (image, config) = (&workload.spec.image, &workload.spec.config);
    let is_missing = matches!(error.kind, RuntimeErrorKind::Start(StartFailure::ImageNotFound | StartFailure::ImagePull));
    // The address of a registry, a login or a digest shows that the user expects the image in a registry.
    let names_registry = image.split_once('/').is_some_and(|(first, _)| first.contains(['.', ':']));
    let expects_registry = names_registry || workload.registry.is_some() || config.use_host_auth || image.contains('@');
    let has_failed_login = workload.registry.is_some() && error.kind == RuntimeErrorKind::Start(StartFailure::ImagePull);
    if !is_missing || has_failed_login || (expects_registry && workload.pinned_id().is_none()) {
        return error;
    }
    let build = if workload.pinned_id().is_some() { " in the build that this version uses" } else { "" };
    let verb = if workload.spec.kind == ring_types::Kind::Job { "rerun" } else { "restart" };
    let resolve =
        format!("`ring deployment {verb} {}/{}` takes the current build; ", workload.spec.namespace, workload.spec.name);
    let resolve = if expects_registry { resolve.as_str() } else { "" };
    let message = format!(
        "node '{}' does not have image '{image}'{build}; {resolve}if you have built it, use `build`, or \
         `ring image push {image} -n {}` and the name that it prints; {}",
        workload.data.node, workload.spec.namespace, error.message
    );
    RuntimeError::new(error.kind, message)
}

/// The message for a rejected or missing login.
pub fn login_message(image: &str, login: Option<&Login>) -> String {
    match login {
        Some(login) => format!(
            "image '{image}': registry '{}' rejected the login of {}; check config.username, config.password or the secret",
            login.server,
            login.account()
        ),
        None => format!(
            "image '{image}': the registry requires a login or does not have the image; set config.username and password, \
             image_pull_secret or use_host_auth"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_of_an_authenticated_request_is_final() {
        let refused = |by_registry| PullError { error: missing_local_image("a"), by_registry };
        assert!(refused(true).is_final(true));
        for (by_registry, logged_in) in [(true, false), (false, true), (false, false)] {
            assert!(!refused(by_registry).is_final(logged_in));
        }
    }

    #[test]
    fn a_status_is_a_refusal_or_a_reason_to_try_again() {
        for (status, answer) in [
            (404, RegistryAnswer::NotFound),
            (401, RegistryAnswer::Denied),
            (403, RegistryAnswer::Denied),
            (429, RegistryAnswer::Unavailable),
            (500, RegistryAnswer::Unavailable),
            (503, RegistryAnswer::Unavailable),
            (400, RegistryAnswer::Other),
        ] {
            assert_eq!(RegistryAnswer::from_status(status), answer, "{status}");
        }
    }

    #[test]
    fn an_old_registry_image_is_never_a_fallback() {
        for answer in [RegistryAnswer::NotFound, RegistryAnswer::Denied, RegistryAnswer::Unavailable, RegistryAnswer::Other] {
            let refused = PullError::new("app:1", answer, None, "no");
            assert!(!refused.allows_local_image(ImageOrigin::Registry, false), "{answer:?}");
            assert!(refused.allows_local_image(ImageOrigin::Host, false), "{answer:?}");
            assert_eq!(refused.allows_local_image(ImageOrigin::Host, true), answer == RegistryAnswer::Unavailable, "{answer:?}");
            assert_eq!(refused.allows_local_image(ImageOrigin::Unknown, false), answer == RegistryAnswer::NotFound, "{answer:?}");
        }
    }

    #[test]
    fn an_error_has_its_cause_and_the_registry_message() {
        let of = |answer| PullError::new("r:1/a", answer, None, "status 503").error;
        let unavailable = of(RegistryAnswer::Unavailable);
        assert_eq!(unavailable.kind, RuntimeErrorKind::Start(StartFailure::ImagePull));
        assert_eq!(unavailable.message, "image 'r:1/a': the registry is unavailable: status 503");
        assert_eq!(of(RegistryAnswer::NotFound).kind, RuntimeErrorKind::Start(StartFailure::ImageNotFound));
        assert!(of(RegistryAnswer::Denied).message.contains("requires a login"));
    }

    #[test]
    fn a_full_disk_is_no_error_of_the_registry() {
        let refused = PullError::new("r:1/a", RegistryAnswer::Denied, None, "write /var/tmp/denied: no space left on device");
        assert_eq!(refused.error.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
        assert!(!refused.allows_local_image(ImageOrigin::Host, false));
        assert_eq!(refused.with_local_image_advice().message, "image 'r:1/a': write /var/tmp/denied: no space left on device");
    }

    #[test]
    fn a_denied_login_is_reported_without_its_secret() {
        let of = |secret| login_message("r:1/a", Some(&Login { server: "r:1".to_owned(), secret }));
        let account = of(LoginSecret::Password { username: "ann".to_owned(), password: "s3cret".to_owned() });
        assert!(account.contains("registry 'r:1'") && account.contains("'ann'") && !account.contains("s3cret"), "{account}");
        let token = of(LoginSecret::Token("t0k".to_owned()));
        assert!(token.contains("its token") && !token.contains("t0k"), "{token}");
        assert!(login_message("r:1/a", None).contains("requires a login"));
    }
}
