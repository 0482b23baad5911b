//! `ring host remove`: empties a host, takes it out of the cluster, and stops its service.

use std::time::Duration;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{Deployment, DrainRequest, MemberRole, Node, NodeData, NodePatch};
use ring_types::{ClusterId, Kind, NodeStatus, REPLACED_VOLUME_MARK, Span, shell_quote};
use tokio::time::{Instant, sleep};

use super::downtime::{Reason, fits, interrupted, running_jobs};
use super::facts::{Facts, Identity};
use super::fleet::{Fleet, Roles};
use super::health::{Baseline, deployments};
use super::plan::{Plan, PlanArgs};
use super::records::Records;
use super::remote::{Host, Run};
use super::ssh::{Access, SshArgs};
use crate::commands::drain::empty_start_commands;
use crate::commands::drain_volumes::move_all;
use crate::commands::login::change_hosts;
use crate::commands::poll::poll;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Reply, print_note};
use crate::resolve::Named;
use crate::time::format_duration;

/// The longest drain. The command decides when instances stop, and no deadline does so after its end.
const NO_DEADLINE: Span = Span::seconds(30 * 24 * 3600);

const SHARED_FILE_SYSTEMS: [&str; 7] = ["nfs", "cifs", "smb", "fuse.", "ceph", "9p", "virtiofs"];
const EXIT_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// Name of the node or control node; USER@ADDRESS cleans a host that has already left the cluster
    #[arg(value_name = "NAME", add = names(NamesOf::Nodes))]
    host: String,
    /// Continue although data cannot move, such as host folders or all data of a dead host; it stays on the host
    #[arg(long)]
    abandon_data: bool,
    /// Continue although no other node can run a worker, or this is the last ingress node
    #[arg(long)]
    allow_downtime: bool,
    /// Give up the move of a volume that stops its instances for longer [default: 2m]
    #[arg(long, value_name = "DURATION")]
    max_downtime: Option<Span>,
    /// Time for workers to move and jobs to end; after it, the command fails and the drain continues
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    timeout: Span,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    ssh: SshArgs,
}

pub(super) async fn run(context: &Context, args: &Remove) -> Result<Reply, CliError> {
    let (client, records) = (context.client()?, Records::of(context, &context.target()?.context));
    let (run, fleet) = (Run::new(Access::new(&args.ssh)?, "remove"), Fleet::read(&client).await?);
    let roles = match fleet.find(&records, &args.host) {
        Ok(roles) => roles,
        // The name of another host is no helpful suggestion here.
        Err(CliError::NotFound { kind, wanted, .. }) => {
            return finish_earlier_run((&run, &fleet, &records), args).await?.ok_or(CliError::NotFound {
                kind,
                wanted,
                near: None,
            });
        }
        Err(error) => return Err(error),
    };
    let mut plan = Plan::default();
    check_quorum(&mut plan, &fleet, roles)?;
    let stopped =
        if let Some(node) = &roles.node { check_node(&mut plan, (&client, &fleet), node, args).await? } else { Vec::new() };
    let connected = fleet.open(&run, &records, &Vec::from_iter(Some(roles).filter(|one| !one.is_down()))).await?;
    let host = connected.0.get(&roles.name);
    plan.change(&roles.name, format!("take the {} out of the cluster", roles.kind()));
    if let Some(host) = host {
        plan.warnings.extend(local_backups(&client, host).await?);
        plan.change(&roles.name, "stop the service, and delete its identity; other files stay, also old copies of moved volumes");
    } else {
        let key = if roles.member.is_some() { ", the store and the secret key" } else { "" };
        let name = &roles.name;
        plan.warnings.push(format!(
            "{name} is down, so it keeps its service, its identity{key}; later, run: ring host remove USER@ADDRESS"
        ));
    }
    let steps = async {
        if let Some(host) = host {
            records.change(|all| drop(all.destinations.insert(roles.name.clone(), host.destination().to_owned())))?;
        }
        let mut warnings = Vec::new();
        if let Some(node) = &roles.node {
            warnings = remove_node(&client, node, &stopped, args).await?;
        }
        if let Some(member) = &roles.member {
            connected.check_locks()?;
            print_note(&format!("{}: leaving the control nodes", roles.name));
            client.remove_member(member.id).await?;
            let own = [
                member.api_address.parse().ok().map(|address: std::net::SocketAddr| address.ip().to_string()),
                name_for_ssh(host).await,
            ];
            change_hosts(context, |urls| {
                urls.retain(|url| {
                    !own.iter().flatten().any(|name| url.host_str().is_some_and(|host| host.trim_matches(['[', ']']) == name))
                });
            })?;
        }
        if let Some(host) = host {
            forget(host, fleet.status.id).await?;
        }
        if roles.node.as_ref().is_some_and(|node| node.status != NodeStatus::Ready) {
            warnings.push(format!(
                "ring could not stop the instances on {}; if the host runs or returns, stop them there",
                roles.name
            ));
        }
        records.change(|all| drop(all.destinations.remove(&roles.name)))?;
        Ok(Reply::line(format!("host {} removed", roles.name)).warn(warnings))
    };
    plan.run(&args.plan, steps).await
}

/// Warns about each target whose folder on this host has backups, and is no mount of a file server.
async fn local_backups(client: &Client, host: &Host) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    for target in client.backup_targets().await.unwrap_or_default() {
        let Some(path) = Some(&target.location).filter(|text| text.starts_with('/')) else { continue };
        let script = format!("cd {} 2>/dev/null || exit 0; [ -z \"$(ls)\" ] || findmnt -n -o FSTYPE -T .", shell_quote(path));
        let found = host.ssh.run("cannot look for backups", &script).await?;
        if !found.is_empty() && !SHARED_FILE_SYSTEMS.iter().any(|kind| found.contains(kind)) {
            let (name, destination) = (&target.name, host.destination());
            warnings.push(format!(
                "{path} on {destination} has backups of the target '{name}', which the cluster loses; copy them first"
            ));
        }
    }
    Ok(warnings)
}

async fn name_for_ssh(host: Option<&Host>) -> Option<String> {
    host?.ssh.host_name().await
}

/// Stops the service of a host that the cluster no longer has.
async fn finish_earlier_run((run, fleet, records): (&Run, &Fleet, &Records), args: &Remove) -> Result<Option<Reply>, CliError> {
    let known = records.load()?.destinations;
    let remembered = known.iter().find(|(name, destination)| [*name, *destination].contains(&&args.host)).map(|(_, one)| one);
    let Some(destination) = remembered.or(Some(&args.host).filter(|text| text.contains('@'))) else { return Ok(None) };
    let Some(mut host) = run.open_all(std::slice::from_ref(destination)).await.pop().transpose()? else { return Ok(None) };
    // A removed host needs a moment to notice that.
    let deadline = Instant::now() + EXIT_TIME;
    while remembered.is_some() && host.facts.runs_ring() && fleet.of(&host.facts).is_none() && Instant::now() < deadline {
        sleep(Duration::from_millis(250)).await;
        host.facts = Facts::read(&host.ssh).await?;
    }
    let is_node = |identity: &Identity| fleet.nodes().any(|node| identity.node == Some(node.id));
    let mut plan = Plan::default();
    match &host.facts.identity {
        Some(identity) if identity.cluster != fleet.status.id => {
            return Err(host.error("it belongs to another cluster", "select its context with `ring -c NAME`"));
        }
        Some(identity) if fleet.of(&host.facts).is_some() => {
            return Err(host.error(format!("this is '{}'", identity.name), format!("run: ring host remove {}", identity.name)));
        }
        // It can be a member that only restarts, or a host of the real cluster while the context is a drill.
        Some(identity) if host.facts.runs_ring() || (is_node(identity) && !host.facts.was_rejected()) => {
            let hint = format!(
                "check the context; then run `systemctl restart {}` there, so that the cluster decides, and repeat this command",
                identity.unit()
            );
            return Err(host.error(format!("the cluster has not rejected it, so it may still be '{}'", identity.name), hint));
        }
        Some(_) => plan.change(destination, "has left the cluster: stop the service, and delete its identity"),
        None if remembered.is_some() => plan.keep(destination, "has left the cluster"),
        None => return Ok(None),
    }
    let steps = async {
        if host.facts.identity.is_some() {
            forget(&host, fleet.status.id).await?;
        }
        records.change(|all| all.destinations.retain(|_, one| one != destination))?;
        Ok(Reply::line(format!("host {} removed", args.host)))
    };
    plan.run(&args.plan, steps).await.map(Some)
}

fn check_quorum(plan: &mut Plan, fleet: &Fleet, roles: &Roles) -> Result<(), CliError> {
    let Some(member) = &roles.member else { return Ok(()) };
    let others: Vec<_> = fleet.members().filter(|one| one.id != member.id && one.role == MemberRole::Voter).collect();
    let answering = others.iter().filter(|one| one.reachable != Some(false)).count();
    if others.is_empty() {
        return Err(CliError::failed(
            format!("{} is the only control node", roles.name),
            "add another one first: ring host add HOST --role control",
        ));
    }
    if answering * 2 <= others.len() || !fleet.status.quorum {
        let message = format!("without {}, {answering} of {} control nodes answer, which is no quorum", roles.name, others.len());
        return Err(CliError::failed(message, "start or remove those that are down first; see: ring status"));
    }
    plan.warnings.extend((others.len() == 2).then(|| {
        "two control nodes remain, which tolerate no failure; add a third: ring host add HOST --role control".to_owned()
    }));
    Ok(())
}

fn can_move(data: &NodeData, node: &Node) -> bool {
    let is_replaced = data.deployments.is_empty() && data.volume.as_ref().is_some_and(|name| name.contains(REPLACED_VOLUME_MARK));
    data.slot.is_none() && !is_replaced && node.status == NodeStatus::Ready
}

fn data_stays(node: &Node, data: &[&NodeData]) -> CliError {
    let name = &node.name;
    let rescue = match node.status {
        NodeStatus::Ready => "delete its deployment or volume if you no longer need it, or ",
        _ if data.iter().any(|one| one.slot.is_none()) => "restore its named volumes with `ring volume restore --lost`, or ",
        _ => "",
    };
    CliError::Failed {
        message: format!("{name} has data that cannot move, so no host was changed"),
        details: data.iter().map(|one| one.description.clone()).collect(),
        hint: Some(format!(
            "{rescue}let a host with this data continue as the node: ring host add HOST --replace {name}; --abandon-data gives it up"
        )),
    }
}

/// Returns the workers that stop without a replacement.
async fn check_node(
    plan: &mut Plan,
    (client, fleet): (&Client, &Fleet),
    node: &Node,
    args: &Remove,
) -> Result<Vec<String>, CliError> {
    if node.status == NodeStatus::Ready {
        fleet.check_formats()?;
    }
    let (name, data) = (&node.name, client.node_details(node.id).await?.data);
    let (moving, staying): (Vec<_>, Vec<_>) = data.iter().partition(|one| can_move(one, node));
    let (workers, has_place) = (deployments(client, Kind::Worker, None).await?, |worker| {
        fleet.nodes().any(|other| other.id != node.id && fits(worker, other))
    });
    let uses_volume = |worker: &&Deployment| {
        moving.iter().any(|one| one.namespace == worker.namespace && one.deployments.contains(&worker.name))
    };
    if let Some(bound) = workers.iter().filter(|one| one.stands()).filter(uses_volume).find(|one| !has_place(one)) {
        let message =
            format!("the volumes of {} cannot move, because {}; no host was changed", bound.full_name(), Reason::NoOtherNode);
        return Err(CliError::failed(message, "allow another node in its placement, add a suitable host, or free some capacity"));
    }
    if !staying.is_empty() && !args.abandon_data {
        return Err(data_stays(node, &staying));
    }
    let is_last_ingress = node.ingress && fleet.nodes().filter(|one| one.ingress).count() == 1;
    let mut losses = Vec::from_iter(
        is_last_ingress
            .then(|| "no route answers without this last ingress node; run first: ring ingress enable NODE".to_owned()),
    );
    let mut stopped: Vec<_> =
        staying.iter().flat_map(|one| one.deployments.iter().map(|user| format!("{}/{user}", one.namespace))).collect();
    let predicted = interrupted(client, node).await?;
    for worker in workers.iter().filter(|one| predicted.contains_key(&one.full_name())) {
        if !stopped.contains(&worker.full_name()) && !has_place(worker) {
            losses.push(format!("{} stops, because {}", worker.full_name(), Reason::NoOtherNode));
            stopped.push(worker.full_name());
        }
    }
    if !losses.is_empty() && !args.allow_downtime && node.status == NodeStatus::Ready {
        let (message, hint) = (
            format!("the cluster needs {name}, so no host was changed"),
            "remove the causes, or accept them with --allow-downtime",
        );
        return Err(CliError::Failed { message, details: losses, hint: Some(hint.to_owned()) });
    }
    for one in moving {
        plan.change(name, format!("move {}; its instances stop for the last part of the copy", one.description));
    }
    for one in &staying {
        plan.change(name, format!("give up {}", one.description));
    }
    plan.change(
        name,
        if node.status == NodeStatus::Ready { "move its workers, and wait for its jobs" } else { "count its instances as lost" },
    );
    plan.warnings.extend(losses);
    plan.warnings
        .extend(node.ingress.then(|| format!("{name} is an ingress node: remove its address from your DNS records first")));
    Ok(stopped)
}

/// Returns the warnings about the data that stays.
async fn remove_node(client: &Client, node: &Node, stopped: &[String], args: &Remove) -> Result<Vec<String>, CliError> {
    if node.status == NodeStatus::Ready {
        let hint =
            format!("{0} stays in the cluster; the same command continues, and `ring node uncordon {0}` cancels it", node.name);
        empty(client, node, stopped, args).await.inspect_err(|_| print_note(&hint))?;
    }
    let data = client.node_details(node.id).await?.data;
    // The confirmation covers only the data that cannot move.
    if args.abandon_data && !data.iter().any(|one| can_move(one, node)) {
        client.remove_node_and_abandon_data(node.id).await?;
    } else {
        client.remove_node(node.id).await?;
    }
    let commands =
        empty_start_commands(&data).into_iter().map(|command| format!("to continue without this data, run: {command}"));
    Ok(data.iter().map(|one| format!("{} stays on the removed host", one.description)).chain(commands).collect())
}

async fn empty(client: &Client, node: &Node, stopped: &[String], args: &Remove) -> Result<(), CliError> {
    let drain = async |deadline| {
        client
            .patch_node(node.id, &NodePatch { drain: Some(DrainRequest { deadline: Some(deadline) }), ..NodePatch::default() })
            .await
    };
    let elsewhere = Roles { name: node.name.clone(), node: Some(node.clone()), member: None };
    let mut baseline = Baseline::take(client, &elsewhere).await?;
    print_note(&format!("{}: moving its volumes and workers", node.name));
    // A move waits for an update of its worker, and that cannot start on a node that drains.
    if !node.schedulable && client.node_details(node.id).await?.data.iter().any(|one| can_move(one, node)) {
        client.patch_node(node.id, &NodePatch { schedulable: Some(true), ..NodePatch::default() }).await?;
    }
    move_all(client, node.id, args.max_downtime, None).await?;
    drain(NO_DEADLINE).await?;
    let remaining = async || {
        let workers = deployments(client, Kind::Worker, Some(&node.name)).await?;
        let runs_there =
            workers.iter().filter(|one| one.instances.iter().any(|one| one.status.is_live() && one.node_id == Some(node.id)));
        // The leader finds no node for its replacement, so the drain would wait for ever.
        let serves_elsewhere = |name: &String| {
            workers.iter().any(|one| {
                one.full_name() == *name
                    && one.instances.iter().any(|one| one.ready && one.node_id != Some(node.id))
                    && one.placement_blocked
            })
        };
        let moving = runs_there.map(Named::full_name).filter(|name| !stopped.contains(name) && !serves_elsewhere(name));
        Ok(moving.chain(running_jobs(client, node).await?).collect::<Vec<_>>())
    };
    wait_for_none(node, args.timeout, remaining).await?;
    drain(Span::ZERO).await?;
    let left = async || {
        Ok(Vec::from_iter(
            client.node(node.id).await?.drain.filter(|one| !one.is_over()).map(|_| "instances that stop".to_owned()),
        ))
    };
    wait_for_none(node, args.timeout, left).await?;
    // A worker with fewer possible nodes can have fewer instances, but not none.
    baseline.workers.retain(|name, _| !stopped.contains(name));
    baseline.workers.values_mut().for_each(|count| *count = 1);
    baseline.wait(client, &elsewhere, args.timeout).await
}

async fn wait_for_none(
    node: &Node,
    limit: Span,
    fetch: impl AsyncFnMut() -> Result<Vec<String>, ring_api::client::ClientError>,
) -> Result<(), CliError> {
    let mut last = String::new();
    let done = poll(Some(limit), fetch, |names, display| {
        last = names.join(", ");
        display.add_row(format!("{}  still has {last}", node.name));
        Ok(names.is_empty().then_some(()))
    });
    done.await?.ok_or_else(|| CliError::TimedOut(format!("{} still has {last} after {}", node.name, format_duration(limit))))
}

/// The other control nodes have the store and the key. Without their files, the network and ingress processes end.
async fn forget(host: &Host, cluster: ClusterId) -> Result<(), CliError> {
    host.say("stopping the service");
    let files =
        ["agent/cluster-generation", "agent/network", "agent/ingress/pid", "store", "secret-key", "upgrade-hold", "api-names"]
            .map(|name| host.data_path(name));
    let script = format!(
        "for unit in ring-server ring-agent; do systemctl --quiet disable --now $unit; systemctl reset-failed $unit 2>/dev/null || true; done\n\
         rm -rf {}; grep -lsF {cluster} /etc/ring/nodes/* | xargs -r rm -f; rm -rf {}",
        files.join(" "),
        host.data_path("identity")
    );
    host.ssh.run("cannot stop the service", &script).await.map(drop)
}
