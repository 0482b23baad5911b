//! Pulls images from registries.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt;
use oci_client::client::{ClientConfig, ClientProtocol, SizedStream};
use oci_client::errors::{OciDistributionError, OciErrorCode};
use oci_client::manifest::OciDescriptor;
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, RegistryOperation};
use ring_runtime::RuntimeError;
use ring_runtime::registry::{Login, LoginSecret, PullError, login_message};
use ring_types::{StartFailure, with_causes};
use tokio::fs::File;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::layer::Layer;
use super::token;

/// Limit for a connection to a registry.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time without progress of a download.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum size of an image configuration in bytes.
const MAX_CONFIG: i64 = 8 << 20;

/// Maximum number of concurrent layer downloads.
const CONCURRENT_LAYERS: usize = 3;

/// An image in a registry, and the login for it.
pub(crate) struct RemoteImage {
    image: String,
    client: Client,
    reference: Reference,
    login: Option<Login>,
    auth: RegistryAuth,
    /// `http` or `https`.
    scheme: &'static str,
}

/// Manifest and configuration of an image.
pub(crate) struct RemoteManifest {
    /// Digest to which the image name refers.
    pub(super) digest: String,
    pub(crate) config: Vec<u8>,
    pub(super) layers: Vec<OciDescriptor>,
}

impl RemoteImage {
    /// Creates a client. `plain` lists registries without TLS, as `host:port`. Registries on loopback need no entry.
    ///
    /// Returns [`StartFailure::ImagePull`] for an unsupported login, and if the host has no certificate authorities. The client
    /// always needs them.
    pub(crate) fn new(image: &str, reference: Reference, login: Option<Login>, plain: &[String]) -> Result<Self, RuntimeError> {
        let auth = match &login {
            None => RegistryAuth::Anonymous,
            Some(Login { secret: LoginSecret::Password { username, password }, .. }) => {
                RegistryAuth::Basic(username.clone(), password.clone())
            }
            Some(Login { secret: LoginSecret::Token(_), server }) => {
                let alternative = "which micro-VMs do not support; log in with a user name and a password";
                let message =
                    format!("image '{image}': use_host_auth: the login for '{server}' is an identity token, {alternative}");
                return Err(RuntimeError::start(StartFailure::ImagePull, message));
            }
        };
        let mut plain = plain.to_vec();
        if is_loopback(reference.registry()) {
            plain.push(reference.registry().to_owned());
        }
        let scheme = if plain.iter().any(|one| one == reference.resolve_registry()) { "http" } else { "https" };
        let config = ClientConfig {
            protocol: ClientProtocol::HttpsExcept(plain),
            connect_timeout: Some(CONNECT_TIMEOUT),
            read_timeout: Some(STALL_TIMEOUT),
            user_agent: concat!("ring/", env!("CARGO_PKG_VERSION")),
            ..ClientConfig::default()
        };
        let client = Client::try_from(config).map_err(|error| {
            let text = with_causes(&error);
            let message = format!(
                "image '{image}': cannot connect to registries: {text}; install the public certificate authorities \
                 (Debian package ca-certificates)"
            );
            RuntimeError::start(StartFailure::ImagePull, message)
        })?;
        Ok(Self { image: image.to_owned(), client, reference, login, auth, scheme })
    }

    /// Fetches the manifest and the configuration for this platform. `limit` applies to the whole request.
    pub(crate) async fn fetch_manifest(&self, limit: Duration) -> Result<RemoteManifest, PullError> {
        let request_future = async {
            self.authorize().await?;
            let response = self.client.pull_image_manifest_and_list_digest(&self.reference, &self.auth).await;
            let (manifest, own, list) = response.map_err(|error| self.registry_error(&error))?;
            if manifest.config.size > MAX_CONFIG {
                return Err(self.invalid_image("the image configuration is too large"));
            }
            let config = self.fetch_config(&manifest.config).await?;
            Ok(RemoteManifest { digest: list.unwrap_or(own), config, layers: manifest.layers })
        };
        timeout(limit, request_future).await.unwrap_or_else(|_| {
            let message = format!("image '{}': no reply from its registry for {} seconds", self.image, limit.as_secs());
            Err(PullError { error: RuntimeError::start(StartFailure::ImagePull, message), by_registry: false })
        })
    }

    /// Requests a token if the registry needs one. The client library also does this, but ignores errors and continues without a
    /// token. This would look like a wrong login.
    async fn authorize(&self) -> Result<(), PullError> {
        let answer = match self.client.auth(&self.reference, &self.auth, RegistryOperation::Pull).await {
            Ok(_) => return Ok(()),
            Err(OciDistributionError::AuthenticationFailure(_)) => {
                token::token_status(self.scheme, &self.reference, &self.auth).await.map_err(|error| with_causes(&error))
            }
            Err(error) => Err(with_causes(&error)),
        };
        Err(match answer {
            Ok(Some(status)) if matches!(status.as_u16(), 401 | 403) => self.rejection(ReplyKind::Denied, ""),
            Ok(Some(status)) => self.rejection(ReplyKind::Unavailable, &format!("the token server replied with status {status}")),
            Ok(None) => self.rejection(ReplyKind::Unavailable, "the token server did not issue a token"),
            Err(error) => self.rejection(ReplyKind::Unavailable, &error),
        })
    }

    /// Opens a blob. If a registry rejects it after it sent the manifest, a new token is needed.
    async fn open_blob(&self, descriptor: &OciDescriptor) -> Result<SizedStream, PullError> {
        let opened = self.client.pull_blob_stream(&self.reference, descriptor).await;
        if opened.as_ref().is_err_and(|error| classify(error) == ReplyKind::Denied) {
            self.authorize().await?;
        }
        opened.map_err(|error| self.registry_error(&error))
    }

    async fn fetch_config(&self, descriptor: &OciDescriptor) -> Result<Vec<u8>, PullError> {
        let mut stream = self.open_blob(descriptor).await?;
        let mut bytes = Vec::new();
        while let Some(piece) = stream.next().await {
            bytes.extend_from_slice(&piece.map_err(|error| self.io_error(&error))?);
            if bytes.len() as u64 > descriptor.size.unsigned_abs() {
                return Err(self.invalid_image("the image configuration is larger than its manifest states"));
            }
        }
        Ok(bytes)
    }

    /// Downloads all layers to files in a directory.
    pub(super) async fn fetch_layers(&self, layers: &[OciDescriptor], dir: &Path) -> Result<Vec<Layer>, PullError> {
        let mut fetching = Vec::new();
        for (number, layer) in layers.iter().enumerate() {
            let path = dir.join(format!("layer-{number}"));
            fetching.push(self.fetch_layer(layer, path));
        }
        let fetched: Vec<_> = futures::stream::iter(fetching).buffered(CONCURRENT_LAYERS).collect().await;
        fetched.into_iter().collect()
    }

    async fn fetch_layer(&self, descriptor: &OciDescriptor, path: PathBuf) -> Result<Layer, PullError> {
        let mut stream = self.open_blob(descriptor).await?;
        let mut file = File::create_new(&path).await.map_err(|error| self.io_error(&error))?;
        let mut left = descriptor.size.unsigned_abs();
        while let Some(piece) = stream.next().await {
            let piece = piece.map_err(|error| self.io_error(&error))?;
            left = left
                .checked_sub(piece.len() as u64)
                .ok_or_else(|| self.invalid_image("a layer is larger than its manifest states"))?;
            file.write_all(&piece).await.map_err(|error| self.io_error(&error))?;
        }
        file.flush().await.map_err(|error| self.io_error(&error))?;
        Layer::from_file(&path).map_err(|error| self.io_error(&error))
    }

    fn io_error(&self, error: &std::io::Error) -> PullError {
        let message = format!("image '{}': {error}", self.image);
        PullError { error: RuntimeError::start(StartFailure::ImagePull, message), by_registry: false }
    }

    fn invalid_image(&self, reason: &str) -> PullError {
        let message = format!("image '{}': {reason}", self.image);
        PullError { error: RuntimeError::start(StartFailure::ImagePull, message), by_registry: true }
    }

    fn registry_error(&self, error: &OciDistributionError) -> PullError {
        self.rejection(classify(error), &with_causes(error))
    }

    /// Creates the error for users. `detail` is the text of the registry or the client library.
    fn rejection(&self, answer: ReplyKind, detail: &str) -> PullError {
        let (image, registry) = (&self.image, self.reference.registry());
        let message = match answer {
            ReplyKind::NotFound => format!("image '{image}': not found in registry '{registry}'"),
            ReplyKind::Denied => login_message(image, self.login.as_ref()),
            ReplyKind::Unavailable => format!("image '{image}': registry '{registry}' is unavailable: {detail}"),
            ReplyKind::Other => format!("image '{image}': {detail}"),
        };
        let cause = if answer == ReplyKind::NotFound { StartFailure::ImageNotFound } else { StartFailure::ImagePull };
        let by_registry = answer != ReplyKind::Unavailable;
        PullError { error: RuntimeError::start(cause, message), by_registry }
    }
}

/// Returns whether the registry is on this host. Such a connection cannot be intercepted.
fn is_loopback(registry: &str) -> bool {
    let host = registry.rsplit_once(':').map_or(registry, |(host, _)| host);
    host == "localhost" || host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Result of a request to a registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplyKind {
    /// The image does not exist.
    NotFound,
    /// The login has no access, or a login is missing.
    Denied,
    /// The registry returned another error.
    Other,
    /// The registry did not reply.
    Unavailable,
}

fn classify(error: &OciDistributionError) -> ReplyKind {
    match error {
        OciDistributionError::ImageManifestNotFoundError(_) => ReplyKind::NotFound,
        OciDistributionError::UnauthorizedError { .. } | OciDistributionError::AuthenticationFailure(_) => ReplyKind::Denied,
        OciDistributionError::ServerError { code: 404, .. } => ReplyKind::NotFound,
        OciDistributionError::ServerError { code: 401 | 403, .. } => ReplyKind::Denied,
        OciDistributionError::RequestError(_) | OciDistributionError::IoError(_) | OciDistributionError::ServerError { .. } => {
            ReplyKind::Unavailable
        }
        OciDistributionError::RegistryError { envelope, .. } => {
            let codes: Vec<&OciErrorCode> = envelope.errors.iter().map(|error| &error.code).collect();
            let has = |expected: &[OciErrorCode]| codes.iter().any(|code| expected.contains(code));
            if has(&[OciErrorCode::ManifestUnknown, OciErrorCode::NameUnknown, OciErrorCode::NameInvalid, OciErrorCode::NotFound])
            {
                ReplyKind::NotFound
            } else if has(&[OciErrorCode::Unauthorized, OciErrorCode::Denied]) {
                ReplyKind::Denied
            } else if has(&[OciErrorCode::Toomanyrequests]) {
                ReplyKind::Unavailable
            } else {
                ReplyKind::Other
            }
        }
        _ => ReplyKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use oci_client::errors::OciEnvelope;

    use super::*;

    #[test]
    fn answers_of_registries_are_distinguished() {
        let said = |code: &str| OciDistributionError::RegistryError {
            envelope: serde_json::from_str::<OciEnvelope>(&format!(r#"{{"errors": [{{"code": "{code}", "message": ""}}]}}"#))
                .unwrap(),
            url: String::new(),
        };
        let status = |code| OciDistributionError::ServerError { code, url: String::new(), message: String::new() };
        let cases = [
            (said("MANIFEST_UNKNOWN"), ReplyKind::NotFound),
            (said("NAME_UNKNOWN"), ReplyKind::NotFound),
            (said("UNAUTHORIZED"), ReplyKind::Denied),
            (said("DENIED"), ReplyKind::Denied),
            (said("TOOMANYREQUESTS"), ReplyKind::Unavailable),
            (said("UNSUPPORTED"), ReplyKind::Other),
            (status(404), ReplyKind::NotFound),
            (status(403), ReplyKind::Denied),
            (status(503), ReplyKind::Unavailable),
        ];
        for (error, expected) in cases {
            assert_eq!(classify(&error), expected, "{error}");
        }
    }

    #[test]
    fn only_loopback_is_trusted_without_tls() {
        for (registry, expected) in [
            ("localhost:5000", true),
            ("127.0.0.1:5000", true),
            ("[::1]:5000", true),
            ("registry.lan:5000", false),
            ("localhost.evil.example", false),
        ] {
            assert_eq!(is_loopback(registry), expected, "{registry}");
        }
    }
}
