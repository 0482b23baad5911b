//! Checks all hosts before the first change, and writes the plan.

use std::collections::BTreeSet;

use ring_api::model::Node;
use ring_types::Name;

use super::super::facts::Identity;
use super::super::fleet::{Fleet, Roles};
use super::super::plan::Plan;
use super::super::program::{Programs, Staged};
use super::super::remote::{Host, UNCHANGED, all_or_none, for_each};
use super::addresses;
use super::request::{Add, Newcomer, Setup};
use crate::error::CliError;
use crate::node::JoinAs;

/// In seconds. A new certificate would not be valid yet on a host that is far behind.
const MAX_CLOCK_ERROR: u64 = 120;
const CONTROL_NODES: usize = 3;
const INGRESS_PORTS: [u16; 2] = [80, 443];

/// `fleet` is None if the first host creates the cluster.
pub(super) async fn make_plan<'a>(
    setup: &Setup<'a>,
    fleet: Option<&Fleet>,
    runs_nodes: bool,
) -> Result<(Plan, Vec<Newcomer<'a>>), CliError> {
    let args = setup.args;
    if let Some(fleet) = fleet.filter(|fleet| !fleet.status.quorum) {
        let message = format!("cluster {} has no quorum, so no host can join", fleet.status.id);
        return Err(CliError::failed(message, "start its control nodes, or see docs/reference/recovery.md#loss-of-the-quorum"));
    }
    let roles = all_or_none(setup.hosts.iter().map(|host| check_host(args, fleet, host)), UNCHANGED)?;
    let (members, new): (Vec<_>, Vec<_>) = setup.hosts.iter().zip(roles).partition(|(_, roles)| roles.is_some());
    let replaced = fleet.zip(args.replace.as_ref()).and_then(|(fleet, name)| fleet.all.iter().find(|one| one.name == *name));
    let controls = match (args.own_context(), args.role) {
        (Some(_), _) => (if setup.hosts.len() < CONTROL_NODES { 1 } else { CONTROL_NODES })
            .saturating_sub(fleet.map_or(0, |one| one.members().count())),
        (None, Some(JoinAs::Control)) => new.len(),
        (None, Some(JoinAs::Agent)) => 0,
        (None, None) => usize::from(replaced.is_some_and(|one| one.member.is_some())),
    };
    let mut newcomers = Vec::new();
    for (index, (host, _)) in new.into_iter().enumerate() {
        newcomers.push(Newcomer { host, is_control: index < controls, address: None, api_name: host.ssh.host_name().await });
    }
    let programs = Programs::load(&args.program, runs_nodes, newcomers.iter().map(|new| new.host)).await?;
    let stage = async |new: &Newcomer<'_>| programs.stage(new.host).await;
    let staged = all_or_none(for_each(&newcomers, stage).await, UNCHANGED)?;
    addresses::choose(&mut newcomers, fleet, args.subnet).await?;

    let mut plan = Plan::default();
    for (host, roles) in members.iter().filter_map(|(host, roles)| Some((host, (*roles)?))) {
        describe_member(&mut plan, args, host, roles);
    }
    if let Some(member) = replaced.and_then(|one| one.member.as_ref()).filter(|_| !newcomers.is_empty()) {
        plan.change(&member.name, "take the former host out of the control nodes");
    }
    for (index, (new, staged)) in newcomers.iter().zip(&staged).enumerate() {
        describe_newcomer(&mut plan, args, new, staged, index == 0 && fleet.is_none());
    }
    let taken = fleet.iter().flat_map(|fleet| &fleet.all).map(|one| &one.name);
    let mut names: BTreeSet<_> = taken.collect();
    for new in newcomers.iter().filter(|_| args.name.is_none() && args.replace.is_none() && args.restore.is_none()) {
        if !names.insert(&new.host.facts.hostname) {
            plan.warnings.push(format!("{}: another host has its name, so ring adds a number", new.host.destination()));
        }
    }
    if let Some(name) = args.own_context() {
        plan.keep("this machine", format!("select the context '{name}', and keep the secret key and the password of admin"));
    }
    if args.restore.is_some() && fleet.is_none() {
        plan.warnings
            .push("no host of the lost cluster may still run, because the restored one takes over its backups".to_owned());
    }
    if args.replace.is_some() && !newcomers.is_empty() {
        plan.warnings
            .push("a worker whose data is not on the new host waits for it; no other host may run as this node again".to_owned());
    }
    Ok((plan, newcomers))
}

/// Returns the place of a host that already belongs to the cluster.
fn check_host<'a>(args: &Add, fleet: Option<&'a Fleet>, host: &Host) -> Result<Option<&'a Roles>, CliError> {
    if args.install_docker && !missing_programs(host).is_empty() && !host.facts.has_program("apt-get") {
        return Err(host.error("--install-docker needs apt", "install Docker and nftables yourself, and omit the option"));
    }
    if let Some(identity) = &host.facts.identity {
        let roles = fleet.and_then(|fleet| fleet.of(&host.facts));
        let continues_itself = args.replace.as_ref() == Some(&identity.name) && !host.facts.runs_ring();
        if !(continues_itself && fleet.is_some_and(|fleet| fleet.status.id == identity.cluster)) {
            return check_member(args, host, identity, fleet, roles);
        }
    }
    if host.facts.clock_error > MAX_CLOCK_ERROR {
        let problem = format!("its clock differs from that of this machine by {} seconds", host.facts.clock_error);
        return Err(host.error(problem, "correct the wrong one, for example with: timedatectl set-ntp true"));
    }
    if let Some(file) = host.facts.record().filter(|_| args.replace.is_none()) {
        let hint = format!("mount its disk; if the data is lost, continue with --replace NODE, or delete {file} there");
        return Err(host.error(format!("{} had the data of a node, and lacks it now", host.facts.data_dir), hint));
    }
    fleet.map_or(Ok(()), |fleet| check_name(args, fleet, host)).map(|()| None)
}

fn check_member<'a>(
    args: &Add,
    host: &Host,
    identity: &Identity,
    fleet: Option<&Fleet>,
    roles: Option<&'a Roles>,
) -> Result<Option<&'a Roles>, CliError> {
    let (name, data) = (&identity.name, &host.facts.data_dir);
    let Some(roles) = roles else {
        return Err(if fleet.is_some_and(|fleet| fleet.status.id == identity.cluster) {
            let hint = format!(
                "if no other host runs as '{name}', add --replace {name}; to use it as a new node, first run: ring host remove {}",
                host.destination()
            );
            host.error(
                format!("it was '{name}', but the cluster has removed or replaced it, or its service has just stopped"),
                hint,
            )
        } else {
            let hint = format!(
                "take it out with `ring host remove` in that context; if that cluster is gone, stop ring there, and delete identity and store in {data} and /etc/ring/nodes"
            );
            host.error(format!("it is '{name}' of another cluster ({})", identity.cluster), hint)
        });
    };
    let wanted_name = args.name.as_ref().map(Name::as_str).or(args.replace.as_deref()).filter(|wanted| *wanted != roles.name);
    if wanted_name.is_some() || args.role.is_some_and(|role| (role == JoinAs::Control) != roles.member.is_some()) {
        let hint = format!("for another name or role, first run: ring host remove {}", roles.name);
        return Err(host.error(format!("it already is the {} '{}'", roles.kind(), roles.name), hint));
    }
    Ok(Some(roles))
}

/// A reinstalled host would join under another name, and the workers of its node would wait for their data for ever.
fn check_name(args: &Add, fleet: &Fleet, host: &Host) -> Result<(), CliError> {
    let name = args.replace.as_deref().or(args.name.as_ref().map(Name::as_str)).unwrap_or(&host.facts.hostname);
    let Some(known) = fleet.all.iter().find(|one| one.name == name).filter(|_| args.restore.is_none()) else { return Ok(()) };
    match (&args.replace, known.is_down()) {
        (None, true) => {
            let hint = format!("if this host takes its place, add --replace {name}; otherwise add --name OTHER");
            Err(host.error(format!("the cluster has a host '{name}' that is down"), hint))
        }
        (None, false) if args.name.is_some() => {
            Err(host.error(format!("another host has the name '{name}'"), "choose another --name"))
        }
        (Some(_), false) if known.member.is_some() && fleet.members().count() < CONTROL_NODES => Err(host.error(
            format!("'{name}' still runs, and the cluster loses its quorum without it"),
            format!(
                "do not switch it off; add this host with --role control in place of --replace, then run: ring host remove {name}"
            ),
        )),
        (Some(_), false) => Err(host.error(
            format!("'{name}' still runs"),
            format!("stop its instances with `ring node drain {name} --now`, copy its data, and switch it off"),
        )),
        _ => Ok(()),
    }
}

pub(super) fn missing_programs(host: &Host) -> Vec<&'static str> {
    let has = |name| host.facts.has_program(name);
    [(!has("docker") && !has("podman")).then_some("Docker"), (!has("nft")).then_some("nftables")].into_iter().flatten().collect()
}

pub(super) fn lacks_labels(args: &Add, node: &Node) -> bool {
    args.labels.iter().any(|(key, value)| node.labels.get(key) != Some(value))
}

fn describe_member(plan: &mut Plan, args: &Add, host: &Host, roles: &Roles) {
    let (destination, node) = (host.destination(), roles.node.as_ref());
    plan.keep(destination, format!("already is the {} '{}'", roles.kind(), roles.name));
    if !host.facts.runs_ring() {
        plan.change(destination, "start its service");
    }
    if args.install_docker && !missing_programs(host).is_empty() {
        plan.change(destination, format!("install {}", missing_programs(host).join(" and ")));
    }
    if args.ingress && node.is_some_and(|node| !node.ingress) {
        plan.change(destination, "give it the ingress role");
    }
    if node.is_some_and(|node| lacks_labels(args, node)) {
        plan.change(destination, "set its labels");
    }
}

fn describe_newcomer(plan: &mut Plan, args: &Add, new: &Newcomer<'_>, staged: &Staged, is_first: bool) {
    let (destination, missing) = (new.host.destination(), missing_programs(new.host).join(" and "));
    let engine = if args.install_docker && !missing.is_empty() { format!(", {missing}") } else { String::new() };
    plan.change(destination, format!("install {staged}{engine}"));
    let verb = match (is_first, &args.restore) {
        (true, Some(_)) => "restore the cluster",
        (true, None) => "create the cluster",
        (false, _) => "join",
    };
    let name = match (&args.replace, &args.restore) {
        (Some(former), _) => format!("in the place of '{former}'"),
        (None, Some(_)) => "in the place of a lost host".to_owned(),
        (None, None) => {
            format!("with the name '{}'", args.name.as_ref().map_or(new.host.facts.hostname.as_str(), |name| name.as_str()))
        }
    };
    let role = new.address.map_or_else(|| format!("agent, {name}"), |address| format!("control node at {address}, {name}"));
    plan.change("", format!("{verb} as {role}{}", if args.ingress { " and with the ingress role" } else { "" }));
    if !args.install_docker && !missing.is_empty() {
        plan.warnings
            .push(format!("{destination} lacks {missing}, which containers and their network need; add --install-docker"));
    }
    for port in INGRESS_PORTS.into_iter().filter(|port| args.ingress && new.host.facts.uses_port(*port)) {
        plan.warnings.push(format!("{destination}: another program uses port {port}, so the ingress cannot open it"));
    }
}
