//! Requests to agents for data that only their nodes have. Any control node can send them to any node.

use std::time::Duration;

use ring_proto::Wire;
use ring_proto::agent::v1::question::{
    About, Disks, FindFolders, HealthHistory, HostHistory, Ingress, ListMarks, MarkVolume, MeasureVolumes, Metrics, PruneImages,
    Stats, Tunnels,
};
use ring_proto::agent::v1::{
    Answer, Disk, FoundRequests, HostUsage, InstanceStats, LogPage, LogSearch, LogSelection, LogsDeleted, NodeMetrics,
    ProbeResult, PruneProgress, Question, RequestSearch, UsageQuery, UsageRecord, VolumeData, VolumeSizes, answer,
};
use ring_proto::cluster::v1::AskRequest;
use ring_types::ingress::IngressStatus;
use ring_types::network::{CheckTargets, PathResult, TunnelStatus};
use ring_types::{CopyMark, InstanceId, NodeId};
use tonic::Status;

use super::session_locator::SessionLocator;
use super::{Peers, SessionRegistry};
use crate::request_error::{ANSWER_TIMEOUT, AgentRequestError, with_timeout};

/// Additional time that a control node waits for an answer through another control node.
pub(super) const FORWARD_EXTRA: Duration = Duration::from_secs(1);

impl From<&AgentRequestError> for Status {
    fn from(error: &AgentRequestError) -> Self {
        let message = error.to_string();
        match error {
            AgentRequestError::NotConnected => Self::failed_precondition(message),
            AgentRequestError::NotFound => Self::not_found(message),
            AgentRequestError::Refused(why) => Self::aborted(why.clone()),
            AgentRequestError::Interrupted(why) => Self::unavailable(why.clone()),
            AgentRequestError::TimedOut => Self::deadline_exceeded(message),
        }
    }
}

/// Sends requests to the agent of any node. Clones share their state.
#[derive(Clone)]
pub struct AgentClient {
    sessions: SessionRegistry,
    locator: SessionLocator,
}

impl AgentClient {
    /// Creates a client. It uses the local agent sessions first, then those of other control nodes.
    pub fn new(sessions: SessionRegistry, peers: Peers) -> Self {
        Self { sessions, locator: SessionLocator::new(peers) }
    }

    /// Returns the last `limit` probes of an instance, the oldest first. 0 returns all probes that the node has.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or rejects the request.
    pub async fn health_history(
        &self,
        node: NodeId,
        instance: InstanceId,
        limit: u32,
    ) -> Result<Vec<ProbeResult>, AgentRequestError> {
        match self.ask(node, instance.to_string(), About::HealthHistory(HealthHistory { limit })).await? {
            answer::About::Probes(probes) => Ok(probes.results),
            _ => Err(unexpected_answer()),
        }
    }

    /// Returns the resource usage of an instance. Without a recent measurement this takes about a second, because a rate needs
    /// two.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or rejects the request.
    pub async fn stats(&self, node: NodeId, instance: InstanceId) -> Result<InstanceStats, AgentRequestError> {
        match self.ask(node, instance.to_string(), About::Stats(Stats {})).await? {
            answer::About::Stats(stats) => Ok(stats),
            _ => Err(unexpected_answer()),
        }
    }

    /// Deletes the data that `node` stores for a local volume. The request also succeeds without data.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or could not delete all data. The request can be repeated.
    pub async fn delete_volume(&self, node: NodeId, volume: VolumeData) -> Result<(), AgentRequestError> {
        match self.ask(node, String::new(), About::DeleteVolume(volume)).await {
            Ok(answer::About::VolumeDeleted(_)) => Ok(()),
            // An agent that does not know this request looks for an instance instead.
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Writes the mark beside the data of a volume. Returns the stored one, or None if the node has no such data.
    pub async fn mark_volume(
        &self,
        node: NodeId,
        volume: VolumeData,
        mark: &CopyMark,
    ) -> Result<Option<CopyMark>, AgentRequestError> {
        let mark = serde_json::to_string(mark).map_err(|_| unexpected_answer())?;
        Ok(self.ask_marks(node, About::MarkVolume(MarkVolume { volume: Some(volume), mark })).await?.pop())
    }

    /// Returns the marks of all volumes on the host of a node, also those of other clusters.
    pub async fn volume_marks(&self, node: NodeId) -> Result<Vec<CopyMark>, AgentRequestError> {
        self.ask_marks(node, About::ListMarks(ListMarks {})).await
    }

    /// Returns the paths that have contents on the host of a node.
    pub async fn find_folders(&self, node: NodeId, paths: Vec<String>) -> Result<Vec<String>, AgentRequestError> {
        match self.ask(node, String::new(), About::FindFolders(FindFolders { paths })).await? {
            answer::About::Folders(found) => Ok(found.paths),
            _ => Err(unexpected_answer()),
        }
    }

    async fn ask_marks(&self, node: NodeId, about: About) -> Result<Vec<CopyMark>, AgentRequestError> {
        match self.ask(node, String::new(), about).await? {
            answer::About::VolumeMarks(found) => {
                Ok(found.marks.iter().filter_map(|json| serde_json::from_str(json).ok()).collect())
            }
            _ => Err(unexpected_answer()),
        }
    }

    /// Returns the sizes that a node knows, by the position of their volumes in the request.
    pub async fn volume_sizes(&self, node: NodeId, volumes: Vec<VolumeData>) -> Result<VolumeSizes, AgentRequestError> {
        match self.ask(node, String::new(), About::MeasureVolumes(MeasureVolumes { volumes })).await? {
            answer::About::VolumeSizes(sizes) => Ok(sizes),
            _ => Err(unexpected_answer()),
        }
    }

    /// Returns the tunnels of a node. With `test`, the node first probes all its peers.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or has no network process.
    pub async fn tunnels(&self, node: NodeId, test: bool) -> Result<TunnelStatus, AgentRequestError> {
        match self.ask(node, String::new(), About::Tunnels(Tunnels { test })).await {
            Ok(answer::About::Tunnels(status)) => TunnelStatus::from_wire(status).map_err(|_| unexpected_answer()),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Tests the paths of the traffic of instances on a node.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or has no network process.
    pub async fn check_paths(&self, node: NodeId, targets: &CheckTargets) -> Result<Vec<PathResult>, AgentRequestError> {
        match self.ask(node, String::new(), About::CheckPaths(targets.to_wire())).await {
            Ok(answer::About::Paths(paths)) => {
                paths.results.into_iter().map(|result| PathResult::from_wire(result).map_err(|_| unexpected_answer())).collect()
            }
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Returns the status of the ingress process of a node.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or has no ingress process.
    pub async fn ingress(&self, node: NodeId) -> Result<IngressStatus, AgentRequestError> {
        match self.ask(node, String::new(), About::Ingress(Ingress {})).await {
            Ok(answer::About::Ingress(status)) => IngressStatus::from_wire(status).map_err(|_| unexpected_answer()),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Returns all values of a node for one scrape.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached.
    pub async fn metrics(&self, node: NodeId, request: Metrics) -> Result<NodeMetrics, AgentRequestError> {
        match self.ask(node, String::new(), About::Metrics(request)).await {
            Ok(answer::About::Metrics(values)) => Ok(values),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Returns the usage of a host in the last hour.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached.
    pub async fn host_history(&self, node: NodeId) -> Result<HostUsage, AgentRequestError> {
        match self.ask(node, String::new(), About::HostHistory(HostHistory {})).await {
            Ok(answer::About::HostHistory(values)) => Ok(values),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Returns the size and free space of the disks of a host.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached.
    pub async fn disks(&self, node: NodeId) -> Result<Vec<Disk>, AgentRequestError> {
        match self.ask(node, String::new(), About::Disks(Disks {})).await {
            Ok(answer::About::Disks(list)) => Ok(list.disks),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Starts or follows a clean-up of unused images, and returns its result so far.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached.
    pub async fn prune_images(&self, node: NodeId, request: PruneImages) -> Result<PruneProgress, AgentRequestError> {
        match self.ask(node, String::new(), About::PruneImages(request)).await {
            Ok(answer::About::PruneImages(progress)) => Ok(progress),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Starts a search in the output of a node, and returns its first page.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or runs too many searches.
    pub async fn search_logs(&self, node: NodeId, search: LogSearch) -> Result<LogPage, AgentRequestError> {
        self.log_page(node, About::SearchLogs(search)).await
    }

    /// Returns the next page of a search.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or has ended the search. The page may be lost, so the search must
    /// not continue.
    pub async fn next_log_page(&self, node: NodeId, search: u64) -> Result<LogPage, AgentRequestError> {
        self.log_page(node, About::NextLogPage(search)).await
    }

    /// Ends a search before its last page. Errors do not matter, because the agent also ends idle searches.
    pub async fn end_log_search(&self, node: NodeId, search: u64) {
        let _ = self.log_page(node, About::EndLogSearch(search)).await;
    }

    async fn log_page(&self, node: NodeId, about: About) -> Result<LogPage, AgentRequestError> {
        match self.ask(node, String::new(), about).await {
            Ok(answer::About::LogPage(page)) => Ok(page),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Deletes archived output on a node.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or could not delete all files.
    pub async fn delete_logs(&self, node: NodeId, selection: LogSelection) -> Result<LogsDeleted, AgentRequestError> {
        match self.ask(node, String::new(), About::DeleteLogs(selection)).await {
            Ok(answer::About::LogsDeleted(deleted)) => Ok(deleted),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Returns the past usage of a host or of its instances.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached.
    pub async fn usage(&self, node: NodeId, query: UsageQuery) -> Result<UsageRecord, AgentRequestError> {
        match self.ask(node, String::new(), About::Usage(query)).await {
            Ok(answer::About::Usage(record)) => Ok(record),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    /// Searches the access log of an ingress node.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or has no access log.
    pub async fn requests(&self, node: NodeId, search: RequestSearch) -> Result<FoundRequests, AgentRequestError> {
        match self.ask(node, String::new(), About::Requests(search)).await {
            Ok(answer::About::Requests(found)) => Ok(found),
            Ok(_) | Err(AgentRequestError::NotFound) => Err(unexpected_answer()),
            Err(error) => Err(error),
        }
    }

    async fn ask(&self, node: NodeId, instance_id: String, about: About) -> Result<answer::About, AgentRequestError> {
        let question = Question { stream: 0, instance_id, about: Some(about) };
        let answer = if self.sessions.has_session(node) {
            self.sessions.request(node, question).await?
        } else {
            with_timeout(ANSWER_TIMEOUT + FORWARD_EXTRA, self.forward(node, question)).await?
        };
        match answer.about {
            _ if answer.not_found => Err(AgentRequestError::NotFound),
            _ if !answer.error.is_empty() => Err(AgentRequestError::Refused(answer.error)),
            Some(about) => Ok(about),
            None => Err(unexpected_answer()),
        }
    }

    async fn forward(&self, node: NodeId, question: Question) -> Result<Answer, AgentRequestError> {
        let member = self.locator.find(node).await.ok_or(AgentRequestError::NotConnected)?;
        let mut client = self.locator.client(member).await.map_err(|error| AgentRequestError::Interrupted(error.to_string()))?;
        let request = AskRequest { node_id: node.to_string(), question: Some(question) };
        Ok(client.ask(request).await?.into_inner())
    }
}

fn unexpected_answer() -> AgentRequestError {
    AgentRequestError::Refused("the answer does not match the request".to_owned())
}
