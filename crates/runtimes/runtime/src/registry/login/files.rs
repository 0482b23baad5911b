//! Finds logins in the configuration files of Docker and Podman.
//!
//! Podman reads several files. It searches for the repository, then for each parent namespace, and then for the registry.

use std::path::{Path, PathBuf};
use std::{env, io};

use docker_credential::{CredentialRetrievalError, DockerCredential, get_credential_from_reader};
use serde_json::{Map, Value, json};
use tokio::process::Command;

use super::{HostClient, PUBLIC_REGISTRY, helper};

/// Key of the public registry in Docker's configuration.
const PUBLIC_LOGIN: &str = "https://index.docker.io/v1/";

/// A configuration file with logins. It may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AuthFile {
    path: PathBuf,
    /// The file has its entries at the top level instead of under `auths`.
    legacy: bool,
}

/// Environment of the agent's user that determines the location of the files.
#[derive(Clone, Debug, Default)]
pub(super) struct ConfigPaths {
    home: Option<PathBuf>,
    docker_config: Option<PathBuf>,
    registry_auth_file: Option<PathBuf>,
    runtime_dir: Option<PathBuf>,
    config_home: Option<PathBuf>,
    user: u32,
}

impl AuthFile {
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), legacy: false }
    }

    /// Reads the file. None when it does not exist.
    async fn read(&self) -> Result<Option<Value>, String> {
        let name = self.path.display();
        let text = match tokio::fs::read(&self.path).await {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => return Ok(None),
            other => other.map_err(|error| format!("cannot read {name}: {error}"))?,
        };
        let config: Value = serde_json::from_slice(&text).map_err(|error| format!("{name} is not JSON: {error}"))?;
        Ok(Some(if self.legacy { json!({ "auths": config }) } else { config }))
    }
}

impl ConfigPaths {
    pub(super) fn from_environment() -> Self {
        let path = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let user = rustix::process::geteuid();
        Self {
            home: path("HOME").or_else(|| user.is_root().then(|| "/root".into())),
            docker_config: path("DOCKER_CONFIG"),
            registry_auth_file: path("REGISTRY_AUTH_FILE"),
            runtime_dir: path("XDG_RUNTIME_DIR"),
            config_home: path("XDG_CONFIG_HOME"),
            user: user.as_raw(),
        }
    }

    fn in_home(&self, path: &str) -> Option<PathBuf> {
        self.home.as_ref().map(|home| home.join(path))
    }
}

impl HostClient {
    /// The files that this client reads, in its order.
    pub(super) fn files(self, places: &ConfigPaths) -> Vec<AuthFile> {
        let docker = places.docker_config.clone().or_else(|| places.in_home(".docker")).map(|dir| dir.join("config.json"));
        if self == Self::Docker {
            return docker.iter().map(|path| AuthFile::new(path)).collect();
        }
        let runtime = places.runtime_dir.clone().map(|dir| dir.join("containers/auth.json"));
        let runtime = runtime.unwrap_or_else(|| format!("/run/containers/{}/auth.json", places.user).into());
        let config = places.config_home.clone().or_else(|| places.in_home(".config")).map(|dir| dir.join("containers/auth.json"));
        let first = places.registry_auth_file.clone().unwrap_or(runtime);
        let files = [Some(first), config, docker].into_iter().flatten().map(|path| AuthFile { path, legacy: false });
        files.chain(places.in_home(".dockercfg").map(|path| AuthFile { path, legacy: true })).collect()
    }

    /// The login for an image, from the first file that has one.
    pub(super) async fn find(self, image: &str, registry: &str, files: &[AuthFile]) -> Result<DockerCredential, String> {
        let mut exists = false;
        for file in files {
            let Some(config) = file.read().await? else { continue };
            exists = true;
            let keys = if self == Self::Podman { lookup_keys(image, registry) } else { Vec::new() };
            match find_in_file(&config, registry, &keys).await {
                Ok(login) => return Ok(login),
                Err(CredentialRetrievalError::NoCredentialConfigured) => {}
                // The standard output of a helper may contain the secret, so it is not part of the message.
                Err(CredentialRetrievalError::HelperFailure { helper, stderr, .. }) => {
                    return Err(format!("{helper} failed: {}", stderr.trim()));
                }
                Err(error) => return Err(format!("{}, login for '{registry}': {error}", file.path.display())),
            }
        }
        let names: Vec<_> = files.iter().map(|file| file.path.display().to_string()).collect();
        let (client, names) = (if self == Self::Podman { "podman" } else { "docker" }, names.join(", "));
        let missing = if exists {
            format!("no login for '{registry}' in {names}")
        } else {
            format!("none of these files was found: {names}")
        };
        Err(format!("{missing}; run '{client} login {registry}' on the host as the agent's user"))
    }
}

/// A login from one file. The order is: the registry's helper, the entries for `keys`, and the entry for the registry.
async fn find_in_file(config: &Value, registry: &str, keys: &[String]) -> Result<DockerCredential, CredentialRetrievalError> {
    let entries = keys.iter().filter(|_| helper_of(config, registry).is_none()).filter_map(|key| config["auths"].get(key));
    for entry in entries.filter(|entry| entry.as_object().is_some_and(|entry| !entry.is_empty())) {
        match read_entry(&Value::Object(Map::from_iter([(registry.to_owned(), entry.clone())])), registry) {
            Err(CredentialRetrievalError::NoCredentialConfigured) => {}
            found => return found,
        }
    }
    if registry == PUBLIC_REGISTRY
        && let Ok(found) = read(config, PUBLIC_LOGIN).await
    {
        return Ok(found);
    }
    read(config, registry).await
}

/// Reads the login for a server. The order is: its helper, its entry, and the helper for all servers.
async fn read(config: &Value, server: &str) -> Result<DockerCredential, CredentialRetrievalError> {
    let helper = match helper_of(config, server) {
        Some(helper) => helper,
        None => match (read_entry(&config["auths"], server), name(&config["credsStore"])) {
            (Err(CredentialRetrievalError::NoCredentialConfigured), Some(store)) => store,
            (found, _) => return found,
        },
    };
    let program = format!("docker-credential-{helper}");
    helper::ask(&program, Command::new(&program), server).await
}

fn helper_of<'a>(config: &'a Value, server: &str) -> Option<&'a str> {
    name(&config["credHelpers"][server])
}

fn name(value: &Value) -> Option<&str> {
    value.as_str().filter(|name| !name.is_empty())
}

/// Decodes the entry of a server. The library gets no helpers, because it cannot end them.
fn read_entry(entries: &Value, server: &str) -> Result<DockerCredential, CredentialRetrievalError> {
    get_credential_from_reader(json!({ "auths": entries }).to_string().as_bytes(), server)
}

/// Podman's search keys for a login: the repository, each parent namespace, and the registry.
fn lookup_keys(image: &str, registry: &str) -> Vec<String> {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    let name = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name);
    let path = name.strip_prefix(registry).and_then(|path| path.strip_prefix('/')).unwrap_or(name);
    let official = registry == PUBLIC_REGISTRY && !path.contains('/');
    let mut key = format!("{registry}/{}{path}", if official { "library/" } else { "" });
    let mut keys = vec![key.clone()];
    while let Some(slash) = key.rfind('/') {
        key.truncate(slash);
        keys.push(key.clone());
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(files: &[AuthFile]) -> Vec<String> {
        files.iter().map(|file| file.path.display().to_string()).collect()
    }

    #[test]
    fn podman_looks_from_the_repository_up_to_the_registry() {
        assert_eq!(
            lookup_keys("r:5000/team/sub/app:1", "r:5000"),
            ["r:5000/team/sub/app", "r:5000/team/sub", "r:5000/team", "r:5000"]
        );
        assert_eq!(lookup_keys("app:1", "docker.io"), ["docker.io/library/app", "docker.io/library", "docker.io"]);
        assert_eq!(
            lookup_keys("docker.io/team/app@sha256:ab", "docker.io"),
            ["docker.io/team/app", "docker.io/team", "docker.io"]
        );
    }

    #[test]
    fn each_client_has_its_files_in_its_order() {
        let places = ConfigPaths { home: Some("/home/ann".into()), user: 1000, ..ConfigPaths::default() };
        assert_eq!(names(&HostClient::Docker.files(&places)), ["/home/ann/.docker/config.json"]);
        let usual = [
            "/run/containers/1000/auth.json",
            "/home/ann/.config/containers/auth.json",
            "/home/ann/.docker/config.json",
            "/home/ann/.dockercfg",
        ];
        assert_eq!(names(&HostClient::Podman.files(&places)), usual);
        let places = ConfigPaths {
            docker_config: Some("/d".into()),
            registry_auth_file: Some("/a.json".into()),
            runtime_dir: Some("/run/user/1000".into()),
            config_home: Some("/c".into()),
            ..places
        };
        let set = ["/a.json", "/c/containers/auth.json", "/d/config.json", "/home/ann/.dockercfg"];
        assert_eq!(names(&HostClient::Podman.files(&places)), set);
        let places = ConfigPaths { registry_auth_file: None, ..places };
        assert_eq!(names(&HostClient::Podman.files(&places))[0], "/run/user/1000/containers/auth.json");
    }

    #[tokio::test]
    async fn the_first_file_with_a_login_and_its_closest_entry_count() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, content: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, content).unwrap();
            AuthFile { path, legacy: name == ".dockercfg" }
        };
        let absent = AuthFile::new(&dir.path().join("absent.json"));
        // base64 of "team:t", "all:a" and "old:o".
        let first =
            file("auth.json", r#"{"auths": {"r:5000/team": {"auth": "dGVhbTp0"}, "other.example": {"auth": "YWxsOmE="}}}"#);
        let second = file("config.json", r#"{"auths": {"r:5000": {"auth": "YWxsOmE="}, "empty.example": {}}}"#);
        let legacy = file(".dockercfg", r#"{"old.example": {"auth": "b2xkOm8="}}"#);
        let files = [absent, first, second, legacy];
        let of = async |client: HostClient, image: &str, registry: &str| match client.find(image, registry, &files).await {
            Ok(DockerCredential::UsernamePassword(user, _)) => user,
            other => format!("{other:?}"),
        };
        assert_eq!(of(HostClient::Podman, "r:5000/team/app:1", "r:5000").await, "team");
        assert_eq!(of(HostClient::Podman, "r:5000/else/app:1", "r:5000").await, "all");
        assert_eq!(of(HostClient::Podman, "old.example/app", "old.example").await, "old");
        assert_eq!(of(HostClient::Docker, "r:5000/team/app:1", "r:5000").await, "all", "Docker has logins only for registries");
        let missing = of(HostClient::Podman, "empty.example/app", "empty.example").await;
        assert!(missing.contains("no login for 'empty.example'") && missing.contains("podman login empty.example"), "{missing}");
    }

    #[tokio::test]
    async fn a_helper_of_the_registry_comes_before_entries() {
        let config = json!({ "credHelpers": { "r:1": "there-is-no-such" }, "auths": { "r:1/team": { "auth": "dGVhbTp0" } } });
        let found = find_in_file(&config, "r:1", &lookup_keys("r:1/team/app", "r:1")).await;
        assert!(!matches!(found, Ok(_) | Err(CredentialRetrievalError::NoCredentialConfigured)), "{found:?}");
    }
}
