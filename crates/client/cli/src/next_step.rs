//! The next step after each error, as the hint below its message.

use std::io;

use ring_api::client::{ClientError, TlsFailure};
use ring_api::errors::ErrorCode;
use ring_api::problem::Problem;
use ring_config::SecretKeyError;

use crate::env::env_var;
use crate::error::{CliError, Exit};
use crate::platform::Platform;

/// An error as the user sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ErrorReport {
    pub(crate) message: String,
    pub(crate) details: Vec<String>,
    pub(crate) hint: Option<String>,
    pub(crate) exit: Exit,
}

impl CliError {
    pub(crate) fn report(&self) -> ErrorReport {
        ErrorReport { message: self.to_string(), details: self.details(), hint: self.next_step(), exit: self.exit() }
    }

    /// The next step. `None` if the message already names it.
    pub(crate) fn next_step(&self) -> Option<String> {
        let step = match self {
            Self::Api(error) => return Some(api_step(error)),
            Self::NotFound { kind, .. } => return list_command(kind).map(|list| format!("list all {kind}s with: ring {list}")),
            Self::Failed { hint, .. } | Self::WaitFailed { hint, .. } => return hint.clone(),
            Self::PartialFailure { failures, .. } => return failures.iter().find_map(Self::next_step),
            Self::Syntax { file, .. } | Self::Invalid { file, .. } => return Some(manifest_step(file)),
            Self::Read { source, .. } => return Some(read_step(source).to_owned()),
            Self::SecretKey(error) => return Some(secret_key_step(error).to_owned()),
            Self::NoHome(variable) => return Some(format!("for example: export {variable}=/etc/ring")),
            Self::Ambiguous { .. } => "write the complete name, or a longer part of the id",
            Self::Write { .. } => "check the path, its permissions and the free space",
            Self::Config { .. } => "correct the file, then run the command again",
            Self::Exists(_) => "overwrite it with --force, which loses its content, such as contexts",
            Self::Host(_) => "the address comes from --host, RING_HOST or the context; show the contexts with: ring context",
            Self::PinnedPlainHttp { .. } => "start the address with https://",
            Self::NotLoggedIn(_) => "log in with: ring login, or set RING_TOKEN",
            Self::TimedOut(_) => "the operation continues; show its progress with: ring status, or ring nodes",
            Self::Interrupted => "show the progress with: ring ps, ring nodes or ring status",
            Self::ChecksFailed(_) => "follow the steps above, then run: ring doctor",
            Self::ClientOnly(_) => {
                Platform::CURRENT.without_node("use a build with the feature 'node', which is enabled by default")
            }
            Self::Input(..) => "check that the input is open and readable, or use a file",
            Self::Output(_) => "check the free space at the target of the output",
            Self::Format(..) => "select another format with -o",
            Self::Runtime(_) => "check the limits of this user with: ulimit -a",
            // These messages say which arguments to use.
            Self::Usage(_) | Self::OutputClosed => return None,
        };
        Some(step.to_owned())
    }
}

/// The command that lists the objects of this kind.
fn list_command(kind: &str) -> Option<String> {
    let command = match kind {
        "deployment" => "deployment list",
        "node" => "node list",
        "control node" => "cluster members",
        "context" => "context configs",
        "release" => "release list",
        "schedule" => "schedule list",
        "namespace" => "namespace list",
        "user" => "user list",
        "token" => "token list",
        "join token" => "cluster token list",
        "trust rule" => "trust list",
        "webhook" => "webhook list",
        _ => return ring_api::resource::NOUNS.contains(&kind).then(|| format!("{} list", kind.replace(' ', "-"))),
    };
    Some(command.to_owned())
}

fn manifest_step(file: &str) -> String {
    // Only a plain path can be a part of a command.
    let is_path = std::path::Path::new(file).exists() && !file.contains(char::is_whitespace);
    let file = if is_path { file } else { "FILE" };
    format!("correct the manifest, then check it with: ring apply --dry-run --offline {file}")
}

fn read_step(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "check the path",
        io::ErrorKind::PermissionDenied => "check the permissions of the file",
        io::ErrorKind::IsADirectory => "name a file in this directory",
        io::ErrorKind::FileTooLarge => "check that the path names the right file",
        _ => "check that the file is readable",
    }
}

fn secret_key_step(error: &SecretKeyError) -> &'static str {
    match error {
        SecretKeyError::Malformed(_) => "restore the key from your copy: without it, the secrets of the cluster cannot be read",
        SecretKeyError::File { source, .. } if source.kind() == io::ErrorKind::AlreadyExists => {
            "another command has just created a key; run this command again to use it"
        }
        SecretKeyError::File { .. } => "check the permissions of the file and its directory",
        SecretKeyError::Random(_) => "wait until the system has started completely, then try again",
    }
}

fn api_step(error: &ClientError) -> String {
    let step = match error {
        // `ring login` does not help: the variable has priority over the stored login.
        ClientError::Problem(problem) if problem.is(ErrorCode::Unauthenticated) && env_var("RING_TOKEN").is_some() => {
            "replace the token in RING_TOKEN, or unset the variable to use the token of `ring login`"
        }
        ClientError::Problem(problem) if problem.is(ErrorCode::Unauthenticated) && env_var("RING_TRUST").is_some() => {
            "this command ends with its token; check its effects, and give the trust rule a longer --ttl"
        }
        ClientError::Problem(problem) => return problem_step(problem),
        ClientError::Unreachable(failures) if matches!(&failures[..], [only] if only.host.contains("127.0.0.1:")) => {
            Platform::CURRENT.without_node("start a local node with `ring dev` or `ring server start`, or set RING_HOST to your control nodes, comma separated")
        }
        ClientError::Unreachable(_) => {
            "check that a control node runs there, or set RING_HOST to other control nodes, comma separated"
        }
        ClientError::Tls { host, failure } => return tls_step(host, failure),
        ClientError::Broken { .. } => {
            "ring stops the command when its connection is lost; check its effects before you run it again"
        }
        ClientError::Unexpected { .. } => "check that the address and the port belong to a control node: ring context",
        ClientError::Setup(_) => "check RING_TOKEN, or log in again with: ring login",
    };
    step.to_owned()
}

/// The next step of the server, else the documented one for the error code.
fn problem_step(problem: &Problem) -> String {
    if let Some(hint) = &problem.hint {
        return hint.clone();
    }
    let code = ErrorCode::named(&problem.code).unwrap_or(match problem.status {
        401 => ErrorCode::Unauthenticated,
        403 => ErrorCode::Forbidden,
        404 => ErrorCode::ObjectNotFound,
        409 => ErrorCode::ObjectState,
        422 => ErrorCode::RequestInvalid,
        429 => ErrorCode::RequestTooMany,
        502..=504 => ErrorCode::NoLeader,
        _ => ErrorCode::ServerInternal,
    });
    match code {
        ErrorCode::Unauthenticated => "log in with: ring login, or set RING_TOKEN".to_owned(),
        ErrorCode::NoQuorum => "start the missing control nodes; `ring status` names them".to_owned(),
        ErrorCode::RequestInvalid => "correct these fields, then run the command again".to_owned(),
        ErrorCode::ObjectConflict | ErrorCode::ObjectForbidden => {
            "change the object that the message names, then run the command again".to_owned()
        }
        // A node gives its reason only as text.
        ErrorCode::ExecRefused => {
            "at a limit, wait until another command or connection ends; otherwise remove the cause in the message".to_owned()
        }
        // The documented steps name a header, which users of the command line do not see.
        ErrorCode::RequestTooMany => "wait as the message says, or run fewer commands at the same time".to_owned(),
        ErrorCode::ServerBusy => {
            "try again later; if it lasts, close unused connections, check the disks of the control nodes, or change [server.limits]"
                .to_owned()
        }
        ErrorCode::MemberInvalid => "check the control nodes with: ring status".to_owned(),
        ErrorCode::OutcomeUnknown | ErrorCode::RequestTimeout => {
            "check the result with: ring ps -a, or for data: ring volume transfers; then run the command again if necessary"
                .to_owned()
        }
        // The values of a query come from the options of the user.
        ErrorCode::RequestQuery => "correct the option that the message names, then run the command again".to_owned(),
        ErrorCode::RequestBody
        | ErrorCode::RequestPath
        | ErrorCode::RouteClosed
        | ErrorCode::RouteNotFound => "use the release of ring that the control nodes have: ring --version".to_owned(),
        code => match list_command(&code.subject()).filter(|_| code.as_str().ends_with(".not_found")) {
            Some(list) => format!("list all {}s with: ring {list}", code.subject()),
            None => plain_sentence(code.next_step()),
        },
    }
}

/// A sentence of the documentation in the style of hints.
fn plain_sentence(sentence: &str) -> String {
    let text = sentence.trim_end_matches('.').replace('`', "");
    let mut characters = text.chars();
    characters.next().map_or_default(|first| first.to_lowercase().chain(characters).collect())
}

/// The next step after a failed TLS connection. The user has to compare a new fingerprint before using it.
fn tls_step(host: &str, failure: &TlsFailure) -> String {
    // `ring login` does not help: these variables have priority over what it stores.
    let variable = ["RING_CA_FINGERPRINT", "RING_CA_FILE"].into_iter().find(|name| env_var(name).is_some());
    if let (TlsFailure::Unknown(_) | TlsFailure::Other(_), Some(variable)) = (failure, variable) {
        return format!(
            "{variable} names another authority; compare the fingerprint with the one that a control node prints at its start, \
             then correct the variable, or unset it to use the authority of `ring login`"
        );
    }
    match failure {
        TlsFailure::Unknown(seen) => format!(
            "if the control node printed the same fingerprint at its start, run: ring login --host {host} --ca-fingerprint {seen}; \
             for your own authority, use --ca-file FILE"
        ),
        TlsFailure::Other(seen) => format!(
            "another cluster or an attacker has answered; if the cluster was recreated or its authority was replaced, compare the \
             fingerprint with the one that a control node prints at its start, then run: ring login --host {host} --ca-fingerprint {seen}"
        ),
        TlsFailure::Expired | TlsFailure::NotYet => "a running control node renews its certificate automatically".to_owned(),
        TlsFailure::Name(_) => {
            "use one of these names, or add the name to `names` in [server.tls] on the control node".to_owned()
        }
        TlsFailure::Plain => match host.strip_prefix("https://") {
            Some(rest) => format!("to use plain HTTP, write http://{rest}"),
            None => "check that this is the port of the REST API".to_owned(),
        },
        TlsFailure::Failed(_) => "check that this is the port of the REST API".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step_of(problem: Problem) -> String {
        CliError::from(ClientError::Problem(Box::new(problem))).next_step().unwrap()
    }

    #[test]
    fn every_error_of_the_api_has_a_next_step() {
        for code in ErrorCode::ALL {
            let step = step_of(Problem::new(*code, "x"));
            assert!(step.len() > 10 && !step.starts_with("follow the message") && !step.ends_with('.'), "{code:?}: {step}");
            assert!(!step.contains("openapi") && !step.contains("Idempotency-Key"), "{code:?}: {step}");
            assert!(!step.contains("Retry-After"), "{code:?}: {step}");
        }
        assert_eq!(step_of(Problem::new(ErrorCode::SecretNotFound, "x")), "list all secrets with: ring secret list");
        let unknown = Problem { code: "new.code".into(), ..Problem::new(ErrorCode::Forbidden, "x") };
        assert_eq!(step_of(unknown), step_of(Problem::new(ErrorCode::Forbidden, "x")), "a newer control node");
    }

    #[test]
    fn a_broken_manifest_is_checked_with_its_own_path() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("web.yaml");
        std::fs::write(&file, "").unwrap();
        assert!(manifest_step(&file.display().to_string()).ends_with("web.yaml"));
        assert!(manifest_step("standard input").ends_with("--offline FILE"));
    }
}
