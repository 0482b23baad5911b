//! Explains the replies of control nodes that do not know releases and canaries.

use ring_api::client::ClientError;
use ring_api::errors::ErrorCode;

use crate::error::CliError;

/// Replaces the error for an unknown path or the unknown field `release`. Its exit code would mean a missing object.
pub(super) fn explain_old_server(error: ClientError) -> CliError {
    let ClientError::Problem(problem) = &error else { return error.into() };
    let lacks_field = problem.violations.iter().any(|one| one.property_path == "release" && one.code.ends_with("unknown_field"));
    if lacks_field || problem.is(ErrorCode::RouteNotFound) { unsupported("nothing was changed") } else { error.into() }
}

/// The error for such a control node, with the effect of the request.
pub(super) fn unsupported(effect: &str) -> CliError {
    CliError::Failed {
        message: format!("the control node is too old for releases and canaries, so {effect}"),
        details: Vec::new(),
        hint: Some("upgrade all control nodes to the version of this command line: ring --version".to_owned()),
    }
}
