//! Credentials of image registries, from manifests and from pull secrets.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_proto::agent::v1::RegistryLogin;
use ring_state::{Deployment, HistoryKey, RegistryPassword, State};
use ring_types::{DeploymentId, Name, Specification};
use serde_json::Value;

use crate::pki::{SealError, SecretKey};
use crate::{keyring, secrets};

/// The default registry of images, and the other names that Docker uses for it.
const DEFAULT_REGISTRY: &str = "docker.io";
const DEFAULT_REGISTRY_ALIASES: [&str; 3] = ["index.docker.io", "registry-1.docker.io", "registry.hub.docker.com"];

/// The encryption context of a password. It has no deployment id, because new versions and the runs of a schedule
/// copy the password.
fn context(namespace: &Name, name: &Name) -> String {
    format!("ring/registry/{namespace}/{name}")
}

/// Encrypts the password in a manifest for its deployment.
pub fn seal(key: &SecretKey, state: &State, spec: &Specification, password: &str) -> Result<RegistryPassword, SealError> {
    let (namespace, name) = (&spec.namespace, &spec.name);
    let (sealed_with, sealed) = keyring::seal(key, state, &context(namespace, name), password.as_bytes())?;
    let parts: [&[u8]; 4] =
        [b"ring/registry-digest", namespace.as_str().as_bytes(), name.as_str().as_bytes(), password.as_bytes()];
    Ok(RegistryPassword { sealed, key: sealed_with, digest: key.derive(&parts) })
}

/// Encrypts the password of `source` for a job with another name.
pub fn copy(
    key: &SecretKey,
    state: &State,
    source: &Deployment,
    job: &Specification,
) -> Result<Option<RegistryPassword>, SealError> {
    let Some(stored) = &source.registry_password else { return Ok(None) };
    let clear = keyring::open(key, state, stored.key, &context(&source.spec.namespace, source.manifest_name()), &stored.sealed)?;
    seal(key, state, job, str::from_utf8(&clear).map_err(|_| SealError::Open)?).map(Some)
}

/// Returns a password, encrypted with the current data key.
pub(crate) fn rekey(key: &SecretKey, state: &State, id: DeploymentId, digest: &[u8; 32]) -> Result<Vec<u8>, SealError> {
    let deployment = state.deployment(id).ok_or(SealError::Open)?;
    let stored = state.registry_password(id, digest, state.current_key_id()).ok_or(SealError::Open)?;
    reseal(key, state, &context(&deployment.spec.namespace, deployment.manifest_name()), stored)
}

/// Like [`rekey`], for the password that a release keeps for its rollback.
pub(crate) fn rekey_of_release(
    key: &SecretKey,
    state: &State,
    release: &HistoryKey,
    member: &Name,
) -> Result<Vec<u8>, SealError> {
    let stored = state.release_password(release, member).ok_or(SealError::Open)?;
    reseal(key, state, &context(&release.namespace, member), stored)
}

fn reseal(key: &SecretKey, state: &State, context: &str, stored: &RegistryPassword) -> Result<Vec<u8>, SealError> {
    let clear = keyring::open(key, state, stored.key, context, &stored.sealed)?;
    Ok(keyring::seal(key, state, context, &clear)?.1)
}

/// Returns the registry credentials of a deployment. None means that the deployment has none, and the node uses its own.
///
/// # Errors
/// The field with a missing or unreadable value, and the next step.
pub fn login(key: &SecretKey, state: &State, deployment: &Deployment) -> Result<Option<RegistryLogin>, String> {
    let config = &deployment.spec.config;
    if let Some(username) = &config.username {
        let password = manifest_password(key, state, deployment)?;
        let server = config.server.clone().unwrap_or_default();
        return Ok(Some(RegistryLogin { server, username: username.clone(), password }));
    }
    let Some(name) = &config.image_pull_secret else { return Ok(None) };
    secret_login(key, state, deployment, name).map(Some)
}

fn manifest_password(key: &SecretKey, state: &State, deployment: &Deployment) -> Result<String, String> {
    let (namespace, name) = (&deployment.spec.namespace, deployment.manifest_name());
    let fault = |reason: &str| format!("config.password of deployment '{namespace}/{name}' {reason}: apply its manifest again");
    let stored = deployment.registry_password.as_ref().ok_or_else(|| fault("is not stored"))?;
    let clear =
        keyring::open(key, state, stored.key, &context(namespace, name), &stored.sealed).map_err(|_| fault("is unreadable"))?;
    String::from_utf8(clear.to_vec()).map_err(|_| fault("is not text"))
}

fn secret_login(key: &SecretKey, state: &State, deployment: &Deployment, name: &str) -> Result<RegistryLogin, String> {
    let spec = &deployment.spec;
    let field = "config.image_pull_secret";
    let clear = secrets::open_variable(key, state, deployment, name).map_err(|reason| format!("{field}: {reason}"))?;
    let registry = spec.config.server.clone().unwrap_or_else(|| registry_of(&spec.image).to_owned());
    let (username, password) = credentials(&clear, &registry, repository_of(&spec.image)).map_err(|reason| {
        format!(
            "{field}: secret '{name}' in namespace '{}' {reason}: set a new value with `ring secret create {name} -n {}`, \
             either {{\"username\": …, \"password\": …}} or a Docker config.json",
            spec.namespace, spec.namespace
        )
    })?;
    Ok(RegistryLogin { server: spec.config.server.clone().unwrap_or_default(), username, password })
}

/// Returns the registry in the name of an image.
fn registry_of(image: &str) -> &str {
    ring_types::image::split_registry(image).map_or(DEFAULT_REGISTRY, |(registry, _)| registry)
}

/// Returns the name of an image without registry, tag and digest.
fn repository_of(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    let path = name.strip_prefix(registry_of(name)).and_then(|rest| rest.strip_prefix('/')).unwrap_or(name);
    path.rsplit_once(':').map_or(path, |(path, _)| path)
}

/// Reads user and password for a registry from the value of a secret. Errors contain no part of the value.
fn credentials(value: &str, registry: &str, repository: &str) -> Result<(String, String), String> {
    let value = value.strip_prefix('\u{feff}').unwrap_or(value);
    let value: Value = serde_json::from_str(value).map_err(|_| "is not JSON".to_owned())?;
    let Some(object) = value.as_object() else { return Err("is not a JSON object".to_owned()) };
    if let Some(pair) = username_password(&value) {
        return Ok(pair);
    }
    let listed = match object.get("auths") {
        Some(auths) => auths.as_object(),
        // Old Docker configurations have the registries at the top level instead of in `auths`.
        None => Some(object).filter(|map| map.values().any(|entry| entry.get("auth").is_some())),
    };
    let Some(listed) = listed else {
        return Err("has neither username and password nor auths".to_owned());
    };
    let fitting = listed.iter().filter_map(|(key, entry)| match_length(key, registry, repository).map(|length| (length, entry)));
    let Some((_, entry)) = fitting.max_by_key(|(length, _)| *length) else {
        return Err(format!("has no entry for registry '{registry}'"));
    };
    entry_credentials(entry).map_err(|reason| format!("{reason} for registry '{registry}'"))
}

fn username_password(value: &Value) -> Option<(String, String)> {
    let text = |field: &str| value.get(field).and_then(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned);
    Some((text("username")?, text("password")?))
}

/// Returns the length of the path that a key of `auths` covers. None means that the key belongs to another registry or path.
fn match_length(key: &str, registry: &str, repository: &str) -> Option<usize> {
    let (host, path) = split(key);
    let (registry_host, _) = split(registry);
    let path = path.trim_matches('/');
    // This path is the version of the registry API and not a part of image names.
    let path = if matches!(path, "v1" | "v2") { "" } else { path };
    let covers = path.is_empty() || repository == path || repository.strip_prefix(path).is_some_and(|rest| rest.starts_with('/'));
    (host == registry_host && covers).then_some(path.len())
}

/// Splits the address of a registry into host and path, and ignores a scheme.
fn split(address: &str) -> (&str, &str) {
    let bare = address.split_once("://").map_or(address, |(_, rest)| rest);
    let (host, path) = bare.split_once('/').unwrap_or((bare, ""));
    (if DEFAULT_REGISTRY_ALIASES.contains(&host) { DEFAULT_REGISTRY } else { host }, path)
}

fn entry_credentials(entry: &Value) -> Result<(String, String), String> {
    if let Some(pair) = username_password(entry) {
        return Ok(pair);
    }
    if entry.get("identitytoken").and_then(Value::as_str).is_some_and(|token| !token.is_empty()) {
        return Err("has an identity token, not a username and a password,".to_owned());
    }
    let Some(auth) = entry.get("auth").and_then(Value::as_str).filter(|auth| !auth.is_empty()) else {
        return Err("has no credentials (a credential helper keeps them on the machine of `docker login`)".to_owned());
    };
    let decoded = STANDARD.decode(auth.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = decoded.as_deref().and_then(|text| text.split_once(':'));
    pair.filter(|(user, _)| !user.is_empty())
        .map(|(user, password)| (user.to_owned(), password.trim_end_matches('\0').to_owned()))
        .ok_or_else(|| "has an entry whose auth is not base64 of user:password".to_owned())
}

#[cfg(test)]
mod tests {
    use ring_types::{Kind, RuntimeKind};

    use super::*;

    fn spec() -> Specification {
        let name = |text| Name::new(text).unwrap();
        Specification::new(name("ns"), name("web"), Kind::Worker, RuntimeKind::Docker, "registry.example:5000/team/web:1")
    }

    #[test]
    fn a_password_is_sealed_for_its_deployment_and_compared_by_digest() {
        let (key, state) = (SecretKey::generate(), State::default());
        let (first, again) = (seal(&key, &state, &spec(), "hush").unwrap(), seal(&key, &state, &spec(), "hush").unwrap());
        assert_eq!(first.digest, again.digest);
        assert_ne!(first.sealed, again.sealed);
        assert_ne!(first.digest, seal(&key, &state, &spec(), "other").unwrap().digest);
        assert_ne!(first.digest, seal(&SecretKey::generate(), &state, &spec(), "hush").unwrap().digest);
        let mut other = spec();
        other.name = Name::new("api").unwrap();
        assert_ne!(first.digest, seal(&key, &state, &other, "hush").unwrap().digest);
        assert!(key.open(&context(&other.namespace, &other.name), &first.sealed).is_err());
        assert_eq!(key.open(&context(&spec().namespace, &spec().name), &first.sealed).unwrap().as_slice(), b"hush");
    }

    #[test]
    fn an_image_is_split_into_registry_and_repository() {
        for (image, registry, repository) in [
            ("busybox", DEFAULT_REGISTRY, "busybox"),
            ("library/busybox:1", DEFAULT_REGISTRY, "library/busybox"),
            ("registry.example/web:1", "registry.example", "web"),
            ("localhost/web", "localhost", "web"),
            ("127.0.0.1:5000/team/web:1.2", "127.0.0.1:5000", "team/web"),
            ("r.example/web@sha256:00", "r.example", "web"),
        ] {
            assert_eq!((registry_of(image), repository_of(image)), (registry, repository), "{image}");
        }
    }

    #[test]
    fn every_form_of_a_pull_secret_is_read() {
        let (auth, other) = (STANDARD.encode("u:p:q"), STANDARD.encode("x:y"));
        let found = |value: String| credentials(&value, "registry.example:5000", "team/web").map(|(u, p)| format!("{u} {p}"));
        for value in [
            r#"{"username": "u", "password": "p:q"}"#.to_owned(),
            "\u{feff}{\"username\": \"u\", \"password\": \"p:q\"}\r\n".to_owned(),
            format!(r#"{{"auths": {{"registry.example:5000": {{"auth": "{auth}"}}, "else.example": {{"auth": "{other}"}}}}}}"#),
            format!(r#"{{"auths": {{"https://registry.example:5000/v2/": {{"auth": "{auth}", "email": "e"}}}}}}"#),
            r#"{"auths": {"registry.example:5000": {"username": "u", "password": "p:q"}}}"#.to_owned(),
            format!(r#"{{"registry.example:5000": {{"auth": "{auth}"}}}}"#),
            format!(
                r#"{{"auths": {{"registry.example:5000": {{"auth": "{other}"}}, "registry.example:5000/team": {{"auth": "{auth}"}}}}}}"#
            ),
        ] {
            assert_eq!(found(value.clone()).as_deref(), Ok("u p:q"), "{value}");
        }
        let hub = format!(r#"{{"auths": {{"https://index.docker.io/v1/": {{"auth": "{auth}"}}}}}}"#);
        assert_eq!(credentials(&hub, DEFAULT_REGISTRY, "library/busybox"), Ok(("u".into(), "p:q".into())));
    }

    #[test]
    fn errors_state_the_reason_without_the_secret_value() {
        let auth = STANDARD.encode("hush");
        for (value, why) in [
            ("hush".to_owned(), "is not JSON"),
            (r#"["hush"]"#.to_owned(), "is not a JSON object"),
            (r#"{"user": "hush"}"#.to_owned(), "neither username and password nor auths"),
            (r#"{"auths": {"hush.example": {"auth": "x"}}}"#.to_owned(), "no entry for registry 'r.example'"),
            (r#"{"auths": {"r.example/other": {"auth": "x"}}}"#.to_owned(), "no entry for registry 'r.example'"),
            (r#"{"auths": {"r.example": {}}, "credsStore": "hush"}"#.to_owned(), "credential helper"),
            (r#"{"auths": {"r.example": {"identitytoken": "hush"}}}"#.to_owned(), "identity token"),
            (format!(r#"{{"auths": {{"r.example": {{"auth": "{auth}"}}}}}}"#), "not base64 of user:password"),
        ] {
            let said = credentials(&value, "r.example", "web").unwrap_err();
            assert!(said.contains(why) && !said.contains("hush"), "{value}: {said}");
        }
    }
}
