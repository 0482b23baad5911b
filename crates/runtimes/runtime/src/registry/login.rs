//! Selects the login for the registry of an image: from the claim, or from the host's own client.
//!
//! The configuration of the host's client can contain `auths` (base64, plain text or identity tokens), `credHelpers` and
//! `credsStore`. The helper programs (`docker-credential-NAME`) must be in the agent's PATH.

mod files;
mod helper;

use std::fmt;
use std::path::Path;
use std::time::Duration;

use docker_credential::DockerCredential;
use ring_types::StartFailure;
use tokio::time::timeout;

use crate::error::RuntimeError;
use crate::workload::Workload;
use files::{AuthFile, ConfigPaths};

/// Timeout of a credential helper. Without an answer, it probably waits for user input.
const HELPER_TIMEOUT: Duration = Duration::from_secs(20);

/// The public registry, which applies to images without a registry in their name.
pub const PUBLIC_REGISTRY: &str = "docker.io";

/// The client whose stored logins `use_host_auth` uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostClient {
    /// Logins of Docker.
    Docker,
    /// Logins of Podman, and those of Docker as a fallback.
    Podman,
}

/// Login for a registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// Address of the registry.
    pub server: String,
    /// Credentials.
    pub secret: LoginSecret,
}

/// Credentials for a registry.
#[derive(Clone, PartialEq, Eq)]
pub enum LoginSecret {
    /// Account and password.
    Password {
        /// Account name.
        username: String,
        password: String,
    },
    /// Identity token that the registry issued instead of a password.
    Token(String),
}

impl Login {
    /// Description of the account, for users.
    pub fn account(&self) -> String {
        format!("{:?}", self.secret)
    }
}

/// Omits the secret parts.
impl fmt::Debug for LoginSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { username, .. } => write!(f, "'{username}'"),
            Self::Token(_) => f.write_str("its token"),
        }
    }
}

/// The login for `registry`, or None for anonymous access. `file` replaces the default configuration file of the host's client.
///
/// # Errors
/// [`StartFailure::ImagePull`] when the host's client is required and has no login. The message contains the next step.
pub async fn login(
    workload: &Workload,
    registry: &str,
    client: HostClient,
    file: Option<&Path>,
) -> Result<Option<Login>, RuntimeError> {
    if let Some(login) = &workload.registry {
        return Ok(Some(Login {
            server: login.server.clone().unwrap_or_else(|| registry.to_owned()),
            secret: LoginSecret::Password { username: login.username.clone(), password: login.password.clone() },
        }));
    }
    if !workload.spec.config.use_host_auth {
        return Ok(None);
    }
    let files = file.map_or_else(|| client.files(&ConfigPaths::from_environment()), |path| vec![AuthFile::new(path)]);
    host_login(client, workload.spec.image.clone(), registry.to_owned(), files).await.map(Some).map_err(|reason| {
        let message = format!("image '{}': use_host_auth: {reason}", workload.spec.image);
        RuntimeError::start(StartFailure::ImagePull, message)
    })
}

async fn host_login(client: HostClient, image: String, registry: String, files: Vec<AuthFile>) -> Result<Login, String> {
    if files.is_empty() {
        return Err("the agent has no home directory; set DOCKER_CONFIG".to_owned());
    }
    let found = timeout(HELPER_TIMEOUT, client.find(&image, &registry, &files)).await;
    Ok(match found.map_err(|_| "the credential helper does not respond".to_owned())?? {
        DockerCredential::IdentityToken(token) => Login { server: registry, secret: LoginSecret::Token(token) },
        DockerCredential::UsernamePassword(username, password) => {
            Login { server: registry, secret: LoginSecret::Password { username, password } }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn asked(registry: &str, config: &str) -> Result<LoginSecret, String> {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("config.json");
        std::fs::write(&path, config).unwrap();
        let found =
            host_login(HostClient::Docker, format!("{registry}/app:1"), registry.to_owned(), vec![AuthFile::new(&path)]).await?;
        assert_eq!(found.server, registry);
        Ok(found.secret)
    }

    #[tokio::test]
    async fn stored_host_credentials_are_read() {
        let pair = |username: &str, password: &str| {
            Ok(LoginSecret::Password { username: username.to_owned(), password: password.to_owned() })
        };
        // base64 of "ann:s:e?cret"
        let basic = r#"{"auths": {"registry:5000": {"auth": "YW5uOnM6ZT9jcmV0"}}}"#;
        assert_eq!(asked("registry:5000", basic).await, pair("ann", "s:e?cret"));
        let public = r#"{"auths": {"https://index.docker.io/v1/": {"username": "bob", "password": "pw"}}}"#;
        assert_eq!(asked("docker.io", public).await, pair("bob", "pw"));
        let token = r#"{"auths": {"registry:5000": {"identitytoken": "t0k"}}}"#;
        assert_eq!(asked("registry:5000", token).await, Ok(LoginSecret::Token("t0k".to_owned())));
    }

    #[tokio::test]
    async fn missing_credentials_are_reported() {
        let none = asked("registry:5000", r#"{"auths": {}}"#).await.unwrap_err();
        assert!(none.contains("no login for 'registry:5000'"), "{none}");
        let helper = r#"{"credHelpers": {"registry:5000": "there-is-no-such"}}"#;
        assert!(asked("registry:5000", helper).await.unwrap_err().contains("credential helper"));
        let files = vec![AuthFile::new(Path::new("/no/such/config.json"))];
        let absent = host_login(HostClient::Docker, "r:1/app".to_owned(), "r:1".to_owned(), files).await.unwrap_err();
        assert!(absent.contains("/no/such/config.json"), "{absent}");
    }

    #[test]
    fn a_login_does_not_show_its_secret() {
        let secret = LoginSecret::Password { username: "ann".to_owned(), password: "s3cret".to_owned() };
        let shown = format!("{:?}", Login { server: "r".to_owned(), secret });
        assert!(shown.contains("ann") && !shown.contains("s3cret"), "{shown}");
    }
}
