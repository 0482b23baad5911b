//! Pulls images through the engine.

use std::sync::Arc;
use std::time::Duration;

use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::query_parameters::CreateImageOptions;
use futures::StreamExt;
use ring_runtime::RuntimeErrorKind;
use ring_runtime::registry::{Login, LoginSecret, PullError, RegistryAnswer};
use ring_types::PullPolicy;
use tokio::time::{Instant, timeout};

use super::ImageRequest;
use super::answer::answer;
use super::reference::split;
use crate::client::{Client, error_message};
use crate::pulls::{Meter, PullSlot, Pulls};

/// A pull without progress for this time fails.
const PROGRESS_TIMEOUT: Duration = Duration::from_mins(5);

/// A pull without progress for this time releases its slot to another pull.
const SLOT_TIMEOUT: Duration = Duration::from_secs(3);

/// Interval of pings to the engine while a pull makes no progress.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// Prefix of the tag's digest in the progress messages.
const DIGEST: &str = "Digest: ";

/// Pulls an image. Returns the digest of its tag, if the engine reports it.
pub(super) async fn fetch(
    client: &Arc<Client>,
    pulls: &Pulls,
    request: ImageRequest,
    timeout: Duration,
) -> Result<Option<String>, PullError> {
    // Requests with different credentials do not share a pull, because the registry has to check each of them.
    let key = format!("{} {:?} {}", request.image, credentials(request.login.as_ref()), timeout.as_secs());
    let (client, all) = (Arc::clone(client), pulls.clone());
    let resolves_tag = request.policy == PullPolicy::Always && !request.is_by_digest();
    let begin = move |slot| async move { pull(&client, &request, timeout, (slot, &all.meter(&request.image))).await };
    if resolves_tag { pulls.join_fresh(key, begin).await } else { pulls.join(key, begin).await }
}

/// `time_limit` is the timeout for the first message of the registry. Later, the pull continues as long as it makes progress.
async fn pull(
    client: &Client,
    request: &ImageRequest,
    time_limit: Duration,
    (mut slot, meter): (PullSlot, &Meter),
) -> Result<Option<String>, PullError> {
    let unreached = |error| PullError { error, by_registry: false };
    let (name, tag) = split(&request.image);
    let options =
        CreateImageOptions { from_image: Some(name.to_owned()), tag: Some(tag.to_owned()), ..CreateImageOptions::default() };
    let docker = client.docker().await.map_err(unreached)?;
    let mut progress = docker.create_image(Some(options), None, credentials(request.login.as_ref())).boxed();
    let (mut time_limit, mut last, mut digest) = (time_limit, Instant::now(), None);
    loop {
        let poll_interval = if slot.is_held() { SLOT_TIMEOUT } else { PING_INTERVAL };
        match timeout(poll_interval.min(time_limit), progress.next()).await {
            // Another pull can use the slot.
            Err(_) if slot.is_held() && last.elapsed() < time_limit => slot.release(),
            Ok(Some(Ok(pull_event))) => {
                let detail = pull_event.progress_detail.as_ref();
                let counts = detail.and_then(|one| Some((one.current?.try_into().ok()?, one.total?.try_into().ok()?)));
                meter.record(
                    pull_event.id.as_deref().unwrap_or_default(),
                    pull_event.status.as_deref().unwrap_or_default(),
                    counts,
                );
                digest = pull_event.status.and_then(|status| status.strip_prefix(DIGEST).map(str::to_owned)).or(digest);
                (time_limit, last) = (PROGRESS_TIMEOUT, Instant::now());
            }
            Ok(Some(Err(error))) if digest.is_some() && is_incomplete_end(&error) => return Ok(digest),
            Ok(Some(Err(error))) => return Err(refused(client, request, &error)),
            Ok(None) => return Ok(digest),
            Err(_) if last.elapsed() >= time_limit => {
                let message = format!("no answer for {} seconds", time_limit.as_secs());
                return Err(PullError::new(&request.image, RegistryAnswer::Unavailable, request.login.as_ref(), &message));
            }
            // Checks whether the registry is slow or the engine hangs.
            Err(_) => {
                let alive = client.request(|docker| async move { docker.ping().await }).await.map_err(unreached)?;
                alive.map_err(|error| unreached(client.unavailable(&error)))?;
            }
        }
    }
}

/// bollard 0.21 reports an error when the line break after the last message arrives separately. The digest proves that the pull
/// was complete.
fn is_incomplete_end(error: &Error) -> bool {
    matches!(error, Error::IOError { err } if err.to_string() == "bytes remaining on stream")
}

fn refused(client: &Client, request: &ImageRequest, error: &Error) -> PullError {
    let broken = client.error(RuntimeErrorKind::Other, &request.image, error);
    if broken.kind == RuntimeErrorKind::Unavailable {
        return PullError { error: broken, by_registry: false };
    }
    let login = request.login.as_ref();
    PullError::new(&request.image, answer(&request.image, login.is_some(), error), login, &error_message(error))
}

/// Converts a login to the format of the engine.
fn credentials(login: Option<&Login>) -> Option<DockerCredentials> {
    let login = login?;
    let serveraddress = Some(login.server.clone());
    Some(match &login.secret {
        LoginSecret::Token(token) => {
            DockerCredentials { identitytoken: Some(token.clone()), serveraddress, ..DockerCredentials::default() }
        }
        LoginSecret::Password { username, password } => DockerCredentials {
            username: Some(username.clone()),
            password: Some(password.clone()),
            serveraddress,
            ..DockerCredentials::default()
        },
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    use super::*;
    use crate::config::DockerConfig;

    #[test]
    fn a_token_login_is_sent_as_an_identity_token() {
        let of = |secret| credentials(Some(&Login { server: "r".to_owned(), secret })).expect("a login");
        let token = of(LoginSecret::Token("t".to_owned()));
        assert_eq!((token.identitytoken.as_deref(), token.username), (Some("t"), None));
        let account = of(LoginSecret::Password { username: "ann".to_owned(), password: "p".to_owned() });
        assert_eq!((account.username.as_deref(), account.serveraddress.as_deref()), (Some("ann"), Some("r")));
        assert!(credentials(None).is_none());
    }

    /// Answers all requests: first the version, then a pull whose last line break arrives separately. The digest counts the pulls.
    async fn serve(listener: UnixListener) {
        let mut pulls = 0;
        while let Ok((mut client, _)) = listener.accept().await {
            let mut request = vec![0; 4096];
            while let Ok(read @ 1..) = client.read(&mut request).await {
                if !String::from_utf8_lossy(&request[..read]).contains("/images/create") {
                    let version = r#"{"ApiVersion":"1.44"}"#;
                    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{version}", version.len());
                    client.write_all(answer.as_bytes()).await.unwrap();
                    continue;
                }
                pulls += 1;
                let message = format!(r#"{{"status":"Digest: sha256:{pulls}"}}"#);
                let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
                let answer = format!("{head}{:x}\r\n{message}\r\n2\r\n\r\n\r\n0\r\n\r\n", message.len());
                client.write_all(answer.as_bytes()).await.unwrap();
            }
        }
    }

    /// The digests that two concurrent requests for an image get.
    async fn two_digests(image: &str, policy: PullPolicy) -> [String; 2] {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("engine.sock");
        tokio::spawn(serve(UnixListener::bind(&socket).unwrap()));
        let host = Some(socket.display().to_string());
        let (client, pulls) = (Arc::new(Client::new(DockerConfig { host, ..DockerConfig::default() })), Pulls::default());
        let digest = async || {
            let wanted = ImageRequest { is_exact: false, original_name: image.into(), image: image.into(), policy, login: None };
            fetch(&client, &pulls, wanted, PROGRESS_TIMEOUT).await.map_err(|refused| refused.error).unwrap().unwrap()
        };
        futures::join!(digest(), digest()).into()
    }

    #[tokio::test]
    async fn a_completed_pull_counts_wherever_its_last_line_break_is() {
        assert_eq!(two_digests("registry.example/app:1", PullPolicy::IfNotPresent).await, ["sha256:1", "sha256:1"]);
    }

    #[tokio::test]
    async fn only_a_tag_with_the_policy_always_is_resolved_again_after_a_running_pull() {
        assert_eq!(two_digests("registry.example/app:1", PullPolicy::Always).await, ["sha256:1", "sha256:2"]);
        assert_eq!(two_digests("registry.example/app@sha256:1", PullPolicy::Always).await, ["sha256:1", "sha256:1"]);
    }
}
