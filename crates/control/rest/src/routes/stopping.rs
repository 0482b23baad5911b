//! The reply to a deletion that has to wait for deployments that are already deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_api::errors::ErrorCode;
use ring_state::Deployment;

use crate::error::{ApiError, Result};

/// Fails if one of the `users` of the object is deleted and still stopping. The state machine would also reject the request, but
/// it recommends to delete the deployment again, or to use force.
pub(super) fn reject_while_stopping<'a>(object: &str, users: impl Iterator<Item = &'a Arc<Deployment>>) -> Result<()> {
    let names = users.filter(|user| user.deleting).map(|user| user.spec.name.as_str()).collect();
    let Some(reason) = describe(&names) else { return Ok(()) };
    let error = ApiError::new(ErrorCode::ObjectConflict, format!("{object} was not deleted, because {reason}"));
    Err(error.hint("try again when the instances have ended; show them with: ring deployment list --status deleted"))
}

fn describe(names: &BTreeSet<&str>) -> Option<String> {
    let first = names.first()?;
    Some(match names.len() - 1 {
        0 => format!("the deleted deployment '{first}' is still stopping"),
        more => format!("the deleted deployments '{first}' and {more} more are still stopping"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_names_one_deployment_and_counts_the_others() {
        assert_eq!(describe(&BTreeSet::new()), None);
        assert_eq!(describe(&["db"].into()).unwrap(), "the deleted deployment 'db' is still stopping");
        assert_eq!(describe(&["web", "db", "job"].into()).unwrap(), "the deleted deployments 'db' and 2 more are still stopping");
    }
}
