//! Errors of all commands, and their messages, details and exit codes. `next_step` adds the hints.

use std::io;
use std::path::PathBuf;

use ring_api::client::{ClientError, HostError};
use ring_api::manifest::ManifestError;
use ring_config::ConfigError;
use ring_types::{Violation, without_error_number};

/// The reason why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The API rejected the request or could not be reached.
    #[error(transparent)]
    Api(#[from] ClientError),
    /// No object has this name or id.
    #[error("{kind} '{wanted}' not found{}", did_you_mean(.near.as_deref()))]
    NotFound {
        /// Kind of the object, such as deployment or node.
        kind: &'static str,
        /// The requested name or id.
        wanted: String,
        /// The closest existing name.
        near: Option<String>,
    },
    /// Several objects match.
    #[error("'{wanted}' matches {} {kind}s", .matches.len())]
    Ambiguous {
        /// Kind of the object, such as deployment or node.
        kind: &'static str,
        /// The requested name or id.
        wanted: String,
        /// The matching objects.
        matches: Vec<String>,
    },
    /// The manifest cannot be parsed.
    #[error("{file}: {message}")]
    Syntax {
        /// Name of the manifest file.
        file: String,
        /// The problem and its position.
        message: String,
    },
    /// The manifest violates rules.
    #[error("{file}: {}", count_violations(.violations))]
    Invalid {
        /// Name of the manifest file.
        file: String,
        violations: Vec<Violation>,
    },
    /// A file cannot be read.
    #[error("cannot read {}: {}", .path.display(), io_message(.source))]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file cannot be written.
    #[error("cannot write {}: {}", .path.display(), io_message(.source))]
    Write {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A configuration, password or credentials file has invalid content.
    #[error("{}: {message}", .path.display())]
    Config {
        /// Path of the file.
        path: PathBuf,
        /// The problem.
        message: String,
    },
    /// The file exists, and the command does not overwrite it.
    #[error("{} already exists", .0.display())]
    Exists(PathBuf),
    /// The secret key cannot be read or created.
    #[error(transparent)]
    SecretKey(#[from] ring_config::SecretKeyError),
    /// Neither the variable nor `HOME` is set, so the directory is unknown.
    #[error("cannot find a directory for the files of ring: set HOME or {0}")]
    NoHome(&'static str),
    /// The list of control nodes is invalid.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A certificate authority is pinned, but the address of a control node is plain HTTP.
    #[error("{pinned} cannot be used with the plain HTTP address {host}")]
    PinnedPlainHttp {
        /// Address of the control node.
        host: String,
        /// The setting that pins the authority.
        pinned: &'static str,
    },
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
    /// No token is available.
    #[error("not logged in at {0}")]
    NotLoggedIn(String),
    /// The requested operation failed.
    #[error("{message}")]
    Failed {
        /// The object and the problem.
        message: String,
        /// Further lines, such as the last log lines.
        details: Vec<String>,
        /// The next step.
        hint: Option<String>,
    },
    /// Some deployments did not reach the expected status.
    #[error("{message}")]
    WaitFailed {
        /// The number and names of these deployments.
        message: String,
        /// The reason for each of them.
        details: Vec<String>,
        /// The next step.
        hint: Option<String>,
        /// Exit code of the worst result.
        exit: Exit,
    },
    /// `--timeout` expired.
    #[error("{0}")]
    TimedOut(String),
    /// The user pressed Ctrl-C.
    #[error("stopped waiting; the operation continues")]
    Interrupted,
    /// `ring doctor` found problems.
    #[error("{0} of the host checks failed")]
    ChecksFailed(usize),
    /// Some of several operations failed.
    #[error("{} of {total} failed", .failures.len())]
    PartialFailure {
        /// Number of operations.
        total: usize,
        failures: Vec<CliError>,
    },
    /// This build contains only the client.
    #[error("this build of ring contains only the client and cannot run '{0}'")]
    ClientOnly(&'static str),
    /// Reading from the terminal or standard input failed.
    #[error("cannot read from {}: {}", .0, io_message(.1))]
    Input(&'static str, io::Error),
    /// The reader of standard output has closed it.
    #[error("standard output is closed")]
    OutputClosed,
    /// Standard output cannot be written.
    #[error("cannot write the output: {}", io_message(.0))]
    Output(io::Error),
    /// An object cannot be written in the requested format.
    #[error("cannot format the output as {0}: {1}")]
    Format(&'static str, String),
    /// The async runtime or a signal handler cannot be started.
    #[error("cannot start: {}", io_message(.0))]
    Runtime(io::Error),
}

impl From<ConfigError> for CliError {
    fn from(error: ConfigError) -> Self {
        match error {
            ConfigError::Read { path, source } => Self::Read { path, source },
            ConfigError::Invalid { path, message } => Self::Config { path, message },
            ConfigError::NoHome(variable) => Self::NoHome(variable),
        }
    }
}

/// The error text without the error number of the operating system.
pub(crate) fn io_message(error: &io::Error) -> String {
    without_error_number(&error.to_string()).to_owned()
}

/// The end of a message about an unknown name, with a suggestion.
pub(crate) fn did_you_mean(near: Option<&str>) -> String {
    near.map_or_default(|near| format!("; did you mean '{near}'?"))
}

/// The number of violations. A violation without a path says that further ones are not listed.
fn count_violations(violations: &[Violation]) -> String {
    let listed = violations.iter().filter(|violation| !violation.property_path.is_empty()).count();
    match listed {
        listed if listed < violations.len() && listed > 0 => format!("more than {listed} errors"),
        _ if violations.len() == 1 => "1 error".to_owned(),
        _ => format!("{} errors", violations.len()),
    }
}

macro_rules! exits {
    ($($exit:ident = $code:literal: $meaning:literal;)+) => {
        /// The exit codes. They are a stable interface.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Exit {
            $(#[doc = $meaning] $exit = $code,)+
        }

        impl Exit {
            /// All exit codes, in ascending order.
            pub const ALL: &[Self] = &[$(Self::$exit),+];

            /// The cases in which a command returns this code.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$exit => $meaning),+ }
            }
        }
    };
}

exits! {
    Ok = 0: "success";
    General = 1: "other errors, such as an invalid command line or manifest; with `--wait`, a failed deployment that ring does not retry, or a failed, aborted or superseded release; with `ring diff --exit-code`, there are changes";
    Denied = 2: "not logged in, or permission denied";
    Unreachable = 3: "no control node is reachable, or the cluster has no quorum";
    NotFound = 4: "the object does not exist";
    Conflict = 5: "conflict: the object exists, is in use or has changed";
    Removed = 6: "the cluster has removed this control node or agent; its systemd unit does not restart it";
    AwaitsPromotion = 7: "with `--wait`: only a canary without `duration` remains, and it waits for `promote`";
    TimedOut = 124: "`--timeout` expired, or there was no progress for 10 minutes; the operation continues";
    Interrupted = 130: "interrupted with Ctrl-C; the operation continues";
}

impl CliError {
    pub(crate) fn failed(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Failed { message: message.into(), details: Vec::new(), hint: Some(hint.into()) }
    }

    pub(crate) fn in_file(file: &str, error: ManifestError) -> Self {
        match error {
            ManifestError::Syntax { message } => Self::Syntax { file: file.to_owned(), message },
            // The message names the next step.
            ManifestError::Foreign { message } => {
                Self::Failed { message: format!("{file}: {message}"), details: Vec::new(), hint: None }
            }
            ManifestError::Invalid(violations) => Self::Invalid { file: file.to_owned(), violations },
        }
    }

    /// The end of a wait, for an operation with next steps of its own.
    pub(crate) fn wait_ended(exit: Exit, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::WaitFailed { message: message.into(), details: Vec::new(), hint: Some(hint.into()), exit }
    }

    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::Api(error) => api_exit(error),
            Self::NotFound { .. } => Exit::NotFound,
            Self::NotLoggedIn(_) => Exit::Denied,
            Self::Exists(_) => Exit::Conflict,
            Self::TimedOut(_) => Exit::TimedOut,
            Self::WaitFailed { exit, .. } => *exit,
            Self::Interrupted => Exit::Interrupted,
            Self::OutputClosed => Exit::Ok,
            Self::PartialFailure { failures, .. } => failures.first().map_or(Exit::General, Self::exit),
            _ => Exit::General,
        }
    }

    pub(crate) fn details(&self) -> Vec<String> {
        match self {
            Self::Invalid { violations, .. } => violations.iter().map(format_violation).collect(),
            Self::Api(ClientError::Problem(problem)) => {
                let losses = problem.consequences.iter().map(ToString::to_string);
                problem.violations.iter().map(format_violation).chain(losses).collect()
            }
            Self::Ambiguous { matches, .. } => matches.clone(),
            Self::Failed { details, .. } | Self::WaitFailed { details, .. } => details.clone(),
            Self::PartialFailure { failures, .. } => failures.iter().flat_map(Self::with_losses).collect(),
            _ => Vec::new(),
        }
    }

    /// The message, and below it the losses, because the message of that refusal names no object.
    fn with_losses(&self) -> Vec<String> {
        let losses = if let Self::Api(ClientError::Problem(problem)) = self { &problem.consequences[..] } else { &[] };
        [self.to_string()].into_iter().chain(losses.iter().map(|loss| format!("  {loss}"))).collect()
    }
}

fn format_violation(violation: &Violation) -> String {
    if violation.property_path.is_empty() {
        return violation.message.clone();
    }
    format!("{}: {}", violation.property_path, violation.message)
}

fn api_exit(error: &ClientError) -> Exit {
    match (error, error.status()) {
        (ClientError::Unreachable(_) | ClientError::Tls { .. } | ClientError::Broken { .. }, _) | (_, Some(502..=504)) => {
            Exit::Unreachable
        }
        (_, Some(401 | 403)) => Exit::Denied,
        (_, Some(404)) => Exit::NotFound,
        (_, Some(409)) => Exit::Conflict,
        _ => Exit::General,
    }
}

#[cfg(test)]
mod tests {
    use ring_api::client::Failure;
    use ring_api::errors::ErrorCode;
    use ring_api::problem::Problem;

    use super::*;
    use crate::next_step::ErrorReport;

    fn report_of(problem: Problem) -> ErrorReport {
        CliError::from(ClientError::Problem(Box::new(problem))).report()
    }

    #[test]
    fn a_quorum_error_lists_missing_members() {
        let missing = vec!["control-2".to_owned(), "control-3".to_owned()];
        let shown = report_of(Problem::new(ErrorCode::NoQuorum, "there is no quorum").with_missing(missing));
        assert_eq!(shown.message, "there is no quorum: not reachable: control-2, control-3");
        assert_eq!(shown.exit, Exit::Unreachable);
        assert!(shown.hint.is_some());
    }

    #[test]
    fn the_servers_hint_is_shown() {
        let shown = report_of(Problem::new(ErrorCode::ObjectConflict, "taken").with_hint("choose another"));
        assert_eq!((shown.hint.as_deref(), shown.exit), (Some("choose another"), Exit::Conflict));
    }

    #[test]
    fn unreachable_names_every_host_and_why() {
        let failure = |host: &str| Failure { host: host.into(), reason: "Connection refused".into() };
        let shown = CliError::from(ClientError::Unreachable(vec![failure("a"), failure("b")])).report();
        assert_eq!(shown.message, "cannot reach the API at a (Connection refused), b (Connection refused)");
    }

    #[test]
    fn a_partial_failure_has_the_code_of_its_first_error() {
        let gone = || CliError::NotFound { kind: "deployment", wanted: "x".into(), near: None };
        let shown = CliError::PartialFailure { total: 3, failures: vec![gone(), gone()] }.report();
        assert_eq!((shown.exit, shown.message.as_str(), shown.details.len()), (Exit::NotFound, "2 of 3 failed", 2));
    }
}
