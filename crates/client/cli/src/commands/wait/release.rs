//! The release of a wait. Its members give the progress, but only the status that the leader has stored is a success.

use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, Release};
use ring_api::query::DeploymentQuery;
use ring_types::{Backoff, DeploymentStatus, Kind, OnReleaseFailure, ReleaseStatus};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::request::{ReleaseId, WaitTarget};
use crate::commands::poll::{MAX_PAUSE, PAUSE};
use crate::resolve::Named;

type Answer = Result<Vec<Release>, ClientError>;

/// Reads the history of a release name.
pub(crate) struct ReleaseWatcher {
    pub(crate) id: ReleaseId,
    /// None before the first answer.
    pub(crate) history: Option<Vec<Release>>,
    /// The history was requested after the last call of [`Self::refresh`].
    pub(crate) is_fresh: bool,
    answers: mpsc::Receiver<Answer>,
    /// The reader stops when this set is dropped.
    _reader: JoinSet<()>,
}

impl ReleaseWatcher {
    pub(crate) fn start(client: &Client, id: ReleaseId) -> Self {
        let ((to, answers), mut reader) = (mpsc::channel(1), JoinSet::new());
        let (client, ReleaseId { namespace, name, .. }, mut pause) = (client.clone(), id.clone(), Backoff::new(PAUSE, MAX_PAUSE));
        reader.spawn(async move {
            while to.send(client.releases(Some(&namespace), Some(&name)).await).await.is_ok() {
                sleep(pause.next_delay()).await;
            }
        });
        Self { id, history: None, is_fresh: false, answers, _reader: reader }
    }

    /// Drops the requests that are in progress, and begins again with short pauses.
    pub(crate) fn refresh(&mut self, client: &Client) {
        *self = Self { history: self.history.take(), ..Self::start(client, self.id.clone()) };
    }

    /// Waits for the next answer. A cancelled call loses none.
    pub(crate) async fn next(&mut self) -> Option<Result<(), ClientError>> {
        Some(self.answers.recv().await?.map(|history| (self.history, self.is_fresh) = (Some(history), true)))
    }

    pub(crate) fn release(&self) -> Option<&Release> {
        self.history.iter().flatten().find(|one| one.number == self.id.number)
    }

    pub(crate) fn is_progressing(&self) -> bool {
        self.history.is_none() || self.release().is_some_and(|one| one.status == ReleaseStatus::Progressing)
    }

    /// This includes a release that the history no longer has.
    pub(crate) fn has_ended_badly(&self) -> bool {
        !self.is_progressing() && self.release().is_none_or(|one| one.status != ReleaseStatus::Succeeded)
    }

    /// The versions for which the release waits. A restart gives a member a new id.
    pub(crate) fn members(&self) -> Vec<WaitTarget> {
        let members = self.release().filter(|_| !self.has_ended_badly()).into_iter().flat_map(|release| &release.members);
        members.filter_map(|member| Some((member.id?, format!("{}/{}", self.id.namespace, member.name)))).collect()
    }
}

pub(crate) async fn deployments(client: &Client, release: &Release) -> Result<Vec<Deployment>, ClientError> {
    client.deployments(&DeploymentQuery { namespaces: vec![release.namespace.clone()], ..DeploymentQuery::default() }).await
}

/// Omits stopped workers and finished jobs. The status of the release tells whether they are a failure.
pub(crate) async fn open_members(client: &Client, release: &Release) -> Result<Vec<WaitTarget>, ClientError> {
    let is_open = |one: &&Deployment| {
        let has_finished = one.kind == Kind::Job && matches!(one.status, DeploymentStatus::Completed | DeploymentStatus::Failed);
        // The replacement of a member after the success is no failure of this release.
        let is_replaced = release.status == ReleaseStatus::Succeeded && !one.stands();
        release.members.iter().any(|member| member.id == Some(one.id)) && !has_finished && !is_replaced && !one.is_stopped()
    };
    Ok(deployments(client, release).await?.iter().filter(is_open).map(|one| (one.id, one.full_name())).collect())
}

/// A failed rollback starts no other one.
pub(crate) fn expects_rollback(release: &Release) -> bool {
    release.status == ReleaseStatus::Failed && release.on_failure == OnReleaseFailure::Rollback && release.rollback_to.is_none()
}

/// Whether the leader has created this release because of the failed one.
pub(crate) fn is_automatic_rollback(release: &Release, failed: &Release) -> bool {
    release.number == failed.number + 1 && release.rollback_to.is_some() && release.author.is_empty()
}
