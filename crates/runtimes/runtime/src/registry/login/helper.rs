//! Asks a credential helper for a login. See <https://github.com/docker/docker-credential-helpers> for the protocol.

use std::process::Stdio;

use docker_credential::{CredentialRetrievalError, DockerCredential};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

/// Maximum size of each output in bytes.
const MAX_OUTPUT: u64 = 1 << 20;

/// Helpers return this user name with an identity token.
const TOKEN_USER: &str = "<token>";

/// A running helper in its own process group. Dropping it kills the helper and its children.
struct Helper {
    process: Child,
    /// None after the exit of the helper, because another group can then get this id.
    group: Option<Pid>,
}

impl Helper {
    fn spawn(mut command: Command) -> std::io::Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let process = command.process_group(0).spawn()?;
        let group = process.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        Ok(Self { process, group })
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        if let Some(group) = self.group {
            // Fails if the helper has just exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Returns the login of a helper for `server`. Dropping the future kills the helper and its children.
pub(super) async fn ask(name: &str, mut command: Command, server: &str) -> Result<DockerCredential, CredentialRetrievalError> {
    let failed = |_| CredentialRetrievalError::HelperCommunicationError;
    command.arg("get");
    let mut helper = Helper::spawn(command).map_err(failed)?;
    if let Some(mut input) = helper.process.stdin.take() {
        // A helper that fails early does not read its input. Its output has the cause.
        let _ = input.write_all(server.as_bytes()).await;
    }
    let (stdout, stderr) = (helper.process.stdout.take(), helper.process.stderr.take());
    let (stdout, stderr) = tokio::try_join!(read(stdout), read(stderr)).map_err(failed)?;
    let status = helper.process.wait().await.map_err(failed)?;
    helper.group = None;
    if !status.success() {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (helper, stdout, stderr) = (name.to_owned(), text(&stdout), text(&stderr));
        return Err(CredentialRetrievalError::HelperFailure { helper, stdout, stderr });
    }
    parse(&stdout).ok_or(CredentialRetrievalError::MalformedHelperResponse)
}

async fn read(output: Option<impl AsyncRead + Unpin>) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(output) = output {
        output.take(MAX_OUTPUT).read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}

fn parse(answer: &[u8]) -> Option<DockerCredential> {
    let answer: Value = serde_json::from_slice(answer).ok()?;
    let text = |key: &str| answer[key].as_str().map(str::to_owned);
    let (username, secret) = (text("Username")?, text("Secret")?);
    Some(if username == TOKEN_USER {
        DockerCredential::IdentityToken(secret)
    } else {
        DockerCredential::UsernamePassword(username, secret)
    })
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Read as _;
    use std::time::Duration;

    use rustix::fs::{CWD, FileType, Mode, mknodat};
    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        command
    }

    async fn answer(script: &str) -> Result<DockerCredential, CredentialRetrievalError> {
        ask("test", shell(script), "registry:5000").await
    }

    #[tokio::test]
    async fn the_helper_gets_the_registry_and_returns_a_login() {
        let login = answer(r#"printf '{"Username": "ann", "Secret": "%s"}' "$0 $(cat)""#).await;
        assert_eq!(login, Ok(DockerCredential::UsernamePassword("ann".to_owned(), "get registry:5000".to_owned())));
        let token = answer(r#"echo '{"Username": "<token>", "Secret": "t0k"}'"#).await;
        assert_eq!(token, Ok(DockerCredential::IdentityToken("t0k".to_owned())));
        assert_eq!(answer("echo ann").await, Err(CredentialRetrievalError::MalformedHelperResponse));
        let Err(CredentialRetrievalError::HelperFailure { helper, stderr, .. }) = answer("echo locked >&2; exit 1").await else {
            panic!("the exit code was ignored")
        };
        assert_eq!((helper.as_str(), stderr.as_str()), ("test", "locked\n"));
    }

    /// The helper and its child keep a pipe open. Its end shows that both have exited.
    #[tokio::test]
    async fn a_cancelled_request_ends_the_helper_and_its_children() {
        let dir = tempfile::tempdir().unwrap();
        let pipe = dir.path().join("pipe");
        mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
        let script = format!("exec 3>'{}'; sleep 1000 & echo >&3; wait", pipe.display());
        let ((started, running), (ended, gone)) = (oneshot::channel(), oneshot::channel());
        // A thread of the async runtime would block the test if it fails.
        std::thread::spawn(move || {
            let mut pipe = File::open(pipe).unwrap();
            pipe.read_exact(&mut [0]).unwrap();
            started.send(()).unwrap();
            ended.send(pipe.read_to_end(&mut Vec::new()).unwrap()).unwrap();
        });
        tokio::select! {
            result = answer(&script) => panic!("the helper has exited: {result:?}"),
            running = timeout(Duration::from_secs(30), running) => running.expect("the helper did not start").unwrap(),
        }
        timeout(Duration::from_secs(30), gone).await.expect("the helper or its child is still running").unwrap();
    }
}
