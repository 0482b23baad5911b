//! The hosts of a cluster, and the connections to them.

use std::collections::BTreeMap;

use ring_api::client::{Client, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::model::{ClusterStatus, Member, MemberRole, Node, NodeProblem};
use ring_types::NodeStatus;

use super::facts::Facts;
use super::records::Records;
use super::remote::{Host, Run, UNCHANGED, all_or_none};
use crate::error::CliError;
use crate::suggest::closest_name;

/// The roles of one host. It has at least one.
#[derive(Clone, Debug)]
pub(super) struct Roles {
    pub(super) name: String,
    pub(super) node: Option<Node>,
    pub(super) member: Option<Member>,
}

impl Roles {
    /// A replaced host keeps the id of its node, and a drill has the ids of the real cluster. So the host of a ready node must also
    /// run ring, in the same generation.
    fn belong_to(&self, facts: &Facts, status: &ClusterStatus) -> bool {
        let Some(identity) = facts.identity.as_ref().filter(|own| own.cluster == status.id) else { return false };
        let generation = if status.generation.is_empty() { "1" } else { &status.generation };
        let is_present =
            |node: &Node| node.status != NodeStatus::Ready || (facts.runs_ring() && facts.generation() == generation);
        self.member.as_ref().map(|known| known.id) == identity.member.as_ref().map(|own| own.id)
            && self.node.as_ref().is_none_or(|node| identity.node == Some(node.id) && is_present(node))
            && !facts.was_rejected()
    }

    /// A control node counts without its agent, because the quorum needs only the former.
    pub(super) fn is_down(&self) -> bool {
        match (&self.member, &self.node) {
            (Some(member), _) => member.reachable == Some(false),
            (None, node) => node.as_ref().is_some_and(|node| node.status != NodeStatus::Ready),
        }
    }

    pub(super) const fn kind(&self) -> &'static str {
        if self.member.is_some() { "control node" } else { "agent" }
    }
}

pub(super) struct Fleet {
    pub(super) status: ClusterStatus,
    /// In the order of restarts: followers, the leader, agents. So the cluster needs only one election.
    pub(super) all: Vec<Roles>,
    /// The names of the connected nodes with another data format.
    paused: Vec<String>,
}

impl Fleet {
    pub(super) async fn read(client: &Client) -> Result<Self, ClientError> {
        let (status, members, nodes) = tokio::try_join!(client.cluster(), client.members(), client.nodes_with_details())?;
        let mut members: BTreeMap<_, _> = members.into_iter().map(|one| (one.name.clone(), one)).collect();
        let (mut all, mut paused) = (Vec::new(), Vec::new());
        for details in nodes {
            let has_other_format = details.problems.iter().any(|problem| problem.kind == NodeProblem::OTHER_FORMAT);
            if has_other_format && details.node.status == NodeStatus::Ready {
                paused.push(details.node.name.clone());
            }
            let member = members.remove(details.control_node.as_ref().unwrap_or(&details.node.name));
            all.push(Roles { name: details.node.name.clone(), node: Some(details.node), member });
        }
        all.extend(members.into_iter().map(|(name, member)| Roles { name, node: None, member: Some(member) }));
        all.sort_by_key(|one| (one.member.as_ref().map_or(2, |member| u8::from(member.leader)), one.name.clone()));
        Ok(Self { status, all, paused })
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.all.iter().filter_map(|one| one.member.as_ref())
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.all.iter().filter_map(|one| one.node.as_ref())
    }

    pub(super) fn of(&self, facts: &Facts) -> Option<&Roles> {
        self.all.iter().find(|one| one.belong_to(facts, &self.status))
    }

    /// Fails unless the destination leads to the host with these roles. An address can belong to another machine by now.
    pub(super) fn check_identity(&self, host: &Host, roles: &Roles) -> Result<(), CliError> {
        let name = &roles.name;
        let problem = match &host.facts.identity {
            Some(_) if roles.belong_to(&host.facts, &self.status) => return Ok(()),
            Some(own) if own.cluster != self.status.id => format!("this is '{}' of another cluster, not '{name}'", own.name),
            Some(own) if own.name != *name => format!("this is '{}', not '{name}'", own.name),
            Some(_) => format!("another host runs as '{name}' in the cluster, or the service there has just stopped"),
            None => format!("{} has no identity, so this is not '{name}'", host.facts.data_dir),
        };
        Err(host.error(problem, format!("wait a minute, or name the destination of {name} with: ring host add USER@ADDRESS")))
    }

    /// Finds a host by its name or its remembered destination.
    pub(super) fn find(&self, records: &Records, wanted: &str) -> Result<&Roles, CliError> {
        let destinations = records.load()?.destinations;
        let by_destination = || {
            self.all.iter().find(|one| {
                destinations.get(&one.name).is_some_and(|known| known == wanted || known.ends_with(&format!("@{wanted}")))
            })
        };
        self.all.iter().find(|one| one.name == wanted).or_else(by_destination).ok_or_else(|| CliError::NotFound {
            kind: "node",
            wanted: wanted.to_owned(),
            near: closest_name(wanted.rsplit('@').next().unwrap_or(wanted), self.all.iter().map(|one| &one.name)),
        })
    }

    /// The named hosts, or all, in the order of restarts.
    pub(super) fn select(&self, records: &Records, wanted: &[String]) -> Result<Vec<&Roles>, CliError> {
        let named: Vec<_> =
            wanted.iter().map(|one| self.find(records, one).map(|found| &found.name)).collect::<Result<_, _>>()?;
        Ok(self.all.iter().filter(|one| wanted.is_empty() || named.contains(&&one.name)).collect())
    }

    /// The reason why a restart of a control node could cost the quorum for longer than that restart.
    pub(super) fn weakness(&self) -> Option<String> {
        let weak = self.members().find_map(|one| match (one.role, one.reachable) {
            (_, Some(false)) => Some(format!("control node {} does not answer", one.name)),
            (MemberRole::Learner, _) => Some(format!("control node {} has no vote yet", one.name)),
            _ => None,
        });
        weak.or_else(|| (!self.status.quorum).then(|| "the cluster has no quorum".to_owned()))
    }

    /// Fails if a node could not follow the workers that leave a host. The state refuses a drain then, but not a shutdown.
    pub(super) fn check_formats(&self) -> Result<(), CliError> {
        let Some(name) = self.paused.first() else { return Ok(()) };
        let problem =
            format!("node '{name}' has another data format, and would keep the present routes and names; no host was changed");
        Err(CliError::failed(problem, format!("run `ring host upgrade {name}`, and then the same command again")))
    }

    /// One control node needs only the confirmation of the plan, because nothing else is possible.
    pub(super) fn check_quorum(&self, restarted: &[&Roles], allows_downtime: bool) -> Result<Option<String>, CliError> {
        let effect = "the cluster accepts no changes and replaces no instances during";
        match (restarted.iter().any(|one| one.member.is_some()), self.members().count()) {
            (true, 1) => Ok(Some(format!("{effect} the restart of its only control node"))),
            (true, 2) if allows_downtime => Ok(Some(format!("{effect} the restart of each of its two control nodes"))),
            (true, 2) => Err(CliError::failed(
                "the cluster has two control nodes, so it loses its quorum when one restarts; no host was changed",
                "add a third with `ring host add HOST --role control`, or accept this with --allow-downtime",
            )),
            _ => Ok(None),
        }
    }

    /// Connects to these hosts and to all control nodes that answer. Two runs need the same control nodes, so their locks exclude each
    /// other.
    pub(super) async fn open(&self, run: &Run, records: &Records, wanted: &[&Roles]) -> Result<Connected, CliError> {
        let is_needed =
            |one: &&Roles| (one.member.is_some() && !one.is_down()) || wanted.iter().any(|other| other.name == one.name);
        let (needed, known): (Vec<_>, _) = (self.all.iter().filter(is_needed).collect(), records.load()?.destinations);
        let destinations: Vec<_> = needed.iter().map(|one| known.get(&one.name).unwrap_or(&one.name).clone()).collect();
        let opened = needed.iter().zip(run.open_all(&destinations).await).map(|(roles, host)| {
            let host =
                host.map_err(|error| if known.contains_key(&roles.name) { error } else { ask_for_destination(error, roles) })?;
            self.check_identity(&host, roles).map(|()| (roles.name.clone(), host))
        });
        Ok(Connected(all_or_none(opened, UNCHANGED)?.into_iter().collect()))
    }
}

/// False if the control nodes that answer have another data format than this program.
pub(super) async fn has_current_format(client: &Client) -> Result<bool, ClientError> {
    match client.cluster().await {
        Err(ClientError::Problem(problem)) if problem.is(ErrorCode::FormatMismatch) => Ok(false),
        result => result.map(|_| true),
    }
}

fn ask_for_destination(error: CliError, roles: &Roles) -> CliError {
    let hint =
        Some(format!("if ssh needs another user or address for {}, tell ring once: ring host add USER@ADDRESS", roles.name));
    if let CliError::Failed { message, details, .. } = error { CliError::Failed { message, details, hint } } else { error }
}

/// By the name in the cluster.
pub(super) struct Connected(pub(super) BTreeMap<String, Host>);

impl Connected {
    pub(super) fn get(&self, roles: &Roles) -> Result<&Host, CliError> {
        self.0
            .get(&roles.name)
            .ok_or_else(|| CliError::failed(format!("{}: the connection was lost", roles.name), "run the same command again"))
    }

    pub(super) fn check_locks(&self) -> Result<(), CliError> {
        self.0.values().try_for_each(Host::check_lock)
    }
}
