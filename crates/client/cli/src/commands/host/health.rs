//! Waits until a host works in its cluster.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, Instance, Member, MemberRole, NodeDetails, NodeProblem};
use ring_api::query::DeploymentQuery;
use ring_types::{Kind, NodeStatus, RuntimeKind, Span};

use super::fleet::{Fleet, Roles};
use crate::commands::poll::poll;
use crate::context::single_attempt;
use crate::error::{CliError, Exit};
use crate::resolve::Named as _;
use crate::time::{format_duration, now};

/// The time for a control node that has just restarted.
const SETTLE_TIME: Span = Span::seconds(15);

/// Reads the fleet when all its control nodes vote. A restart could otherwise cost the quorum.
pub(super) async fn sound_fleet(client: &Client) -> Result<Fleet, CliError> {
    // Without any control node, this fails at once.
    let mut weakness = Fleet::read(client).await?.weakness();
    let sound = poll(
        Some(SETTLE_TIME),
        async || Fleet::read(client).await,
        |fleet, display| {
            weakness = fleet.weakness();
            if let Some(reason) = &weakness {
                display.add_row(reason.clone());
            }
            Ok(weakness.is_none().then_some(fleet))
        },
    );
    let hint = "start it, or take it out of the cluster with `ring host remove NAME`; see: ring status";
    sound.await?.ok_or_else(|| CliError::failed(format!("{}, so ring restarts no host", weakness.unwrap_or_default()), hint))
}

pub(super) async fn deployments(client: &Client, kind: Kind, node: Option<&str>) -> Result<Vec<Deployment>, ClientError> {
    client.deployments(&DeploymentQuery { kind: Some(kind), node: node.map(str::to_owned), ..DeploymentQuery::default() }).await
}

/// The ready and the desired number of instances of each worker. All its versions count together.
pub(super) fn ready_counts(workers: &[Deployment]) -> BTreeMap<String, (u32, u32)> {
    let mut counts = BTreeMap::<_, (u32, u32)>::new();
    for version in workers {
        let (ready, desired) = counts.entry(version.full_name()).or_default();
        *ready += version.instances.iter().filter(|one| one.ready && one.stop_cause.is_none()).count() as u32;
        *desired = (*desired).max(if version.stands() && !version.is_stopped() { version.desired_replicas } else { 0 });
    }
    counts
}

/// What worked on a host before a step, and has to work after it.
#[derive(Default)]
pub(super) struct Baseline {
    /// The ready instances, on all nodes, of each worker that runs on the host.
    pub(super) workers: BTreeMap<String, u32>,
    runtimes: Vec<RuntimeKind>,
    was_schedulable: bool,
    /// Also a runtime that was down before has to work.
    needs_all_runtimes: bool,
    /// The agent of a control node can be down or removed.
    skips_node: bool,
    /// The log index that a control node has to reach. Under writes, its lag may never be 0.
    index: Cell<Option<u64>>,
}

impl Baseline {
    pub(super) async fn take(client: &Client, roles: &Roles) -> Result<Self, ClientError> {
        let Some(id) = roles.node.as_ref().map(|node| node.id) else { return Ok(Self::default()) };
        let (node, all) = (client.node(id).await?, deployments(client, Kind::Worker, None).await?);
        let is_there = |one: &&Deployment| one.instances.iter().any(|instance| instance.ready && instance.node_id == Some(id));
        let counts = ready_counts(&all);
        let own = all.iter().filter(is_there).map(Deployment::full_name);
        Ok(Self {
            workers: own.filter_map(|name| Some((name.clone(), counts.get(&name)?.0))).collect(),
            runtimes: node.runtimes.iter().filter(|one| one.problem.is_none()).map(|one| one.kind).collect(),
            was_schedulable: node.schedulable && node.drain.is_none(),
            skips_node: roles.member.is_some() && node.status == NodeStatus::Lost,
            ..Self::default()
        })
    }

    /// A reboot that breaks one host would break the next one too, and a repetition no longer knows what worked before.
    pub(super) fn after_reboot(self) -> Self {
        Self { needs_all_runtimes: true, ..self }
    }

    /// For a host that an interrupted run has rebooted: each worker that has started there within this time has to be ready.
    pub(super) async fn of_recent_starts(client: &Client, roles: &Roles, time: Span) -> Result<Self, ClientError> {
        let id = roles.node.as_ref().map(|node| node.id);
        let is_recent = |one: &Instance| id.is_some() && one.node_id == id && one.created_at.is_some_and(|at| now() < at + time);
        let all = deployments(client, Kind::Worker, None).await?;
        let workers = all.iter().filter(|one| one.instances.iter().any(is_recent)).map(|one| (one.full_name(), u32::MAX));
        Ok(Self { workers: workers.collect(), ..Self::default() })
    }

    /// Waits until the host is a voter with the whole log, its agent answers, and its workers are ready.
    pub(super) async fn wait(&self, client: &Client, roles: &Roles, limit: Span) -> Result<(), CliError> {
        let (name, mut last) = (&roles.name, "the cluster does not answer".to_owned());
        let reached = poll(
            Some(limit),
            async || self.obstacle(client, roles).await,
            |obstacle, display| {
                let Some(obstacle) = obstacle else { return Ok(Some(())) };
                display.add_row(format!("{name}  {obstacle}"));
                last = obstacle;
                Ok(None)
            },
        );
        let unit = if roles.member.is_some() { "ring-server" } else { "ring-agent" };
        reached.await?.ok_or_else(|| {
            let message = format!("{name} does not work after {}: {last}", format_duration(limit));
            CliError::wait_ended(
                Exit::General,
                message,
                format!("see `ring status`, and on the host `ring doctor` and `journalctl -u {unit}`"),
            )
        })
    }

    async fn obstacle(&self, client: &Client, roles: &Roles) -> Result<Option<String>, ClientError> {
        if let Some(member) = &roles.member
            && let Some(obstacle) = self.of_member(client, member).await?
        {
            return Ok(Some(obstacle.to_owned()));
        }
        let Some(node) = roles.node.as_ref().filter(|_| !self.skips_node) else { return Ok(None) };
        if let Some(obstacle) = self.of_node(client, &client.node_details(node.id).await?).await? {
            return Ok(Some(obstacle));
        }
        if self.workers.is_empty() {
            return Ok(None);
        }
        let counts = ready_counts(&deployments(client, Kind::Worker, None).await?);
        Ok(self.workers.iter().find_map(|(name, before)| {
            let (ready, desired) = counts.get(name)?;
            (ready < before.min(desired)).then(|| format!("{name} has {ready} of {} ready instances", before.min(desired)))
        }))
    }

    async fn of_member(&self, client: &Client, member: &Member) -> Result<Option<&'static str>, ClientError> {
        let members = client.members().await?;
        let Some(now) = members.iter().find(|one| one.id == member.id && one.reachable == Some(true)) else {
            return Ok(Some("its control node does not answer"));
        };
        if now.role != MemberRole::Voter || !members.iter().any(|one| one.leader) {
            return Ok(Some("its control node has no vote yet"));
        }
        // Only the leader and the control node itself know its log. Behind a load balancer, both may be out of reach.
        let clients = client.clone().with_patience(single_attempt(Duration::from_secs(2))).for_each_host();
        let views: Vec<_> = join_all(clients.iter().map(Client::cluster)).await.into_iter().flatten().collect();
        let index = self.index.get().or_else(|| views.iter().map(|view| view.revision).max());
        self.index.set(index);
        let logs = views.iter().flat_map(|view| &view.members).filter(|one| one.id == member.id).filter_map(|one| one.last_log);
        Ok(logs.max().is_some_and(|last| Some(last) < index).then_some("its control node still receives the log"))
    }

    async fn of_node(
        &self,
        client: &Client,
        NodeDetails { node, problems, .. }: &NodeDetails,
    ) -> Result<Option<String>, ClientError> {
        // A node stays `ready` during a short restart, so only an answer through its session proves that the agent is back.
        if node.status != NodeStatus::Ready || client.node_disks(Some(node.id)).await?.is_empty() {
            return Ok(Some("its agent has not connected".to_owned()));
        }
        if self.was_schedulable && node.drain.is_some_and(|drain| drain.until_return) {
            return Ok(Some("its drain has not ended".to_owned()));
        }
        if let Some(outage) = problems.iter().find(|one| self.needs_all_runtimes && one.kind == NodeProblem::RUNTIME_DOWN) {
            return Ok(Some(format!("it {}", outage.summary)));
        }
        let works = |kind: &RuntimeKind| node.runtimes.iter().any(|one| one.kind == *kind && one.problem.is_none());
        Ok(self.runtimes.iter().find(|kind| !works(kind)).map(|kind| format!("its runtime {kind} does not work")))
    }
}
