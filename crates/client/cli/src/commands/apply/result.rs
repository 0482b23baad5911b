//! The result of `ring apply` for programs.

use ring_api::model::{Applied, AppliedRelease, ApplyReply, Deployment, Outdated, Release};
use ring_types::{Consequence, ReleaseStatus};
use serde::Serialize;

use crate::commands::wait::WaitEnd;
use crate::error::CliError;
use crate::format::Format;
use crate::output::{Cell, ListView, ObjectView, Page, Row, print_data, print_note, print_page};

/// Returns whether the command prints only its result to standard output.
pub(super) const fn has_result(format: Option<Format>) -> bool {
    matches!(format, Some(Format::Json | Format::Yaml | Format::Name))
}

/// Prints a line about one deployment.
pub(super) type PrintLine = fn(&str) -> Result<(), CliError>;

/// Selects the stream for such lines. Only one document may be on standard output.
pub(super) fn line_printer(format: Option<Format>) -> PrintLine {
    let print_to_stderr = |line: &str| {
        print_note(line);
        Ok(())
    };
    if has_result(format) { print_to_stderr } else { print_data }
}

/// The reply of the control node, and the deployments at the end of the wait.
#[derive(Serialize)]
struct ApplyResult<'a> {
    deployments: Vec<AppliedDeployment<'a>>,
    outdated: &'a [Outdated],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    consequences: &'a [Consequence],
    revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<ReleaseResult<'a>>,
}

#[derive(Serialize)]
struct ReleaseResult<'a> {
    #[serde(flatten)]
    applied: &'a AppliedRelease,
    /// The last known status. `None` without `--wait`.
    status: Option<ReleaseStatus>,
    message: Option<&'a str>,
    /// The last known state of the automatic rollback.
    rollback: Option<&'a Release>,
}

#[derive(Serialize)]
struct AppliedDeployment<'a> {
    #[serde(flatten)]
    applied: &'a Applied,
    /// The last known state. `None` with `--detach`, or if the deployment was deleted.
    deployment: Option<&'a Deployment>,
}

impl Row for AppliedDeployment<'_> {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Namespace", false), ("Name", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![self.applied.namespace.as_str().into(), self.applied.name.as_str().into()]
    }
}

/// Prints the result in a format for programs. People have already seen it.
pub(super) fn print_result(format: Option<Format>, reply: &ApplyReply, end: &WaitEnd) -> Result<(), CliError> {
    let Some(format) = format.filter(|format| has_result(Some(*format))) else { return Ok(()) };
    let ended = &end.deployments;
    // A job that runs again has a new id.
    let state = |applied: &Applied| ended.iter().find(|one| one.namespace == applied.namespace && one.name == applied.name);
    let deployments: Vec<_> =
        reply.deployments.iter().map(|applied| AppliedDeployment { applied, deployment: state(applied) }).collect();
    let page = if format == Format::Name {
        Page::of_view(&ListView(deployments), format)?
    } else {
        let (status, message) = end.release.as_ref().map(|release| (release.status, release.message.as_str())).unzip();
        let with_end = |applied| ReleaseResult { applied, status, message, rollback: end.rollback.as_ref() };
        let release = reply.release.as_ref().map(with_end);
        let result = ApplyResult {
            deployments,
            outdated: &reply.outdated,
            consequences: &reply.consequences,
            revision: reply.revision,
            release,
        };
        Page::of_view(&ObjectView(result), format)?
    };
    print_page(&page)
}

pub(super) fn full_name(applied: &Applied) -> String {
    format!("{}/{}", applied.namespace, applied.name)
}
