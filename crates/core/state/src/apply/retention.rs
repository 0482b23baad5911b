//! Sets the retention of a namespace, and deletes the jobs that exceed it.

use std::sync::Arc;

use ring_types::{DeploymentId, Name, Span};

use super::{CommandResult, Tx};
use crate::{Namespace, RefusalReason, Reply, Row, Table};

impl Tx<'_> {
    pub(super) fn set_job_retention(&mut self, name: &Name, job_retention: Option<Span>) -> CommandResult {
        let current = self.state.namespace(name).ok_or_else(|| RefusalReason::not_found(Table::Namespace, name))?;
        let changed = Namespace { job_retention, version: self.revision, ..Namespace::clone(current) };
        self.put(Row::Namespace(Arc::new(changed)));
        Ok(Reply::Done)
    }

    /// Checks all rules again, because the plan can be older than a longer retention or a new dependent.
    pub(super) fn expire_job(&mut self, id: DeploymentId) -> bool {
        let Some(job) = self.state.deployment(id).cloned() else { return false };
        let expires = self.state.retention_end(&job).is_some_and(|end| end <= self.at) && self.state.kept_for(&job).is_none();
        if expires {
            self.mark_deleting(&job, "the retention of its namespace has ended");
        }
        expires
    }
}
