//! `ring host reboot`: reboots one host after the other. Each node drains itself during its shutdown, so no cordon can remain.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use clap::{ArgGroup, Args};
use ring_api::client::Client;
use ring_config::PLANNED_REBOOT_FILE;
use ring_types::{DataFormat, Kind, Span, SubjectKind, counted};
use tokio::time::{Instant, sleep};

use super::downtime::{Interrupted, Reason, interrupted, nodes_with_primaries, running_jobs};
use super::facts::{Facts, Flag};
use super::fleet::{Connected, Fleet, Roles};
use super::health::{Baseline, deployments, ready_counts, sound_fleet};
use super::plan::{Plan, PlanArgs};
use super::records::Records;
use super::remote::{Host, Run, UNCHANGED, all_or_none, for_each};
use super::ssh::{Access, Ssh, SshArgs};
use crate::commands::drain_volumes::move_all;
use crate::commands::poll::poll;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Reply, print_note, printable};
use crate::time::{format_duration, now};

/// Marks the hosts that `--all` has not reached. The boot deletes it.
const PENDING_FILE: &str = "/run/ring-reboot-pending";
/// Has the error of `systemctl reboot`.
const REFUSAL_FILE: &str = "/run/ring-reboot-refusal";
/// systemd ends a whole shutdown after 30 minutes.
const LONGEST_MOVE: Span = Span::seconds(20 * 60);
const WATCH_PAUSE: Duration = Duration::from_secs(1);
/// By then, systemd has refused the reboot or begun it.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// `ufw limit ssh` rejects an address from its sixth connection in 30 seconds, and counts the rejected ones too.
const CONNECTION_PAUSE: Duration = Duration::from_secs(8);

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("selection").required(true).args(["hosts", "all"]))]
#[expect(clippy::struct_excessive_bools, reason = "flags of the command line")]
pub(crate) struct Reboot {
    /// Names of nodes or control nodes
    #[arg(value_name = "NAME", add = names(NamesOf::Nodes))]
    hosts: Vec<String>,
    /// All hosts; within a day, a repetition continues with those that an interrupted run has not reached
    #[arg(long)]
    all: bool,
    /// Only hosts that need a reboot, such as for a new kernel
    #[arg(long)]
    if_required: bool,
    /// Also interrupt workers that cannot move, such as databases, and the quorum of two control nodes
    #[arg(long)]
    allow_downtime: bool,
    /// First move the named volumes of each host to another node, which stops their workers only for the last changes
    #[arg(long)]
    move_volumes: bool,
    /// Do not wait for the end of running jobs; they fail if they outlast --timeout
    #[arg(long)]
    interrupt_jobs: bool,
    /// Time for each wait: for jobs, for workers that move, for the boot, and until the host works again
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    timeout: Span,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    ssh: SshArgs,
}

pub(super) async fn run(context: &Context, args: &Reboot) -> Result<Reply, CliError> {
    let (client, records) = (context.client()?, Records::of(context, &context.target()?.context));
    let (run, fleet) = (Run::new(Access::new(&args.ssh)?, "reboot"), sound_fleet(&client).await?);
    fleet.check_formats()?;
    let (mut selected, primaries) = (fleet.select(&records, &args.hosts)?, nodes_with_primaries(&client).await?);
    selected.sort_by_key(|roles| roles.node.as_ref().is_some_and(|node| primaries.contains(&node.id)));
    let mut connected = fleet.open(&run, &records, &selected).await?;
    let mut plan = Plan::default();
    let continues = args.all && connected.0.values().any(|host| host.facts.has(Flag::RebootPending));
    let due = make_plan(&mut plan, (&client, &fleet, &connected), (&selected, continues), args).await?;
    let steps = async {
        // The alerts of an interrupted run are news by now.
        let checked = check_skipped(&client, &selected, (&due, continues), args).await;
        end_silences(&client, &records).await?;
        checked?;
        for roles in due.iter().filter(|_| args.all) {
            connected.get(roles)?.ssh.run("cannot prepare the reboot", &format!("touch {PENDING_FILE}")).await?;
        }
        let mut warnings = Vec::new();
        for roles in &due {
            warnings.extend(
                Step { client: &client, run: &run, records: &records, args, roles }.reboot(&fleet, &mut connected).await?,
            );
        }
        let reply = Reply::line(format!("{} rebooted", counted(due.len(), "host"))).warn(warnings);
        let has_moved = !due.is_empty() && fleet.nodes().count() > 1;
        Ok(if has_moved {
            reply.note("workers that have moved stay on their new nodes; to spread them: ring node rebalance")
        } else {
            reply
        })
    };
    Box::pin(plan.run(&args.plan, steps)).await
}

/// Returns the hosts that need their reboot.
async fn make_plan<'a>(
    plan: &mut Plan,
    (client, fleet, connected): (&Client, &Fleet, &Connected),
    (selected, continues): (&[&'a Roles], bool),
    args: &Reboot,
) -> Result<Vec<&'a Roles>, CliError> {
    let (mut due, mut checks) = (Vec::new(), Vec::new());
    for roles in selected {
        let host = connected.get(roles)?;
        if continues && !host.facts.has(Flag::RebootPending) {
            plan.keep(&roles.name, "is skipped, because this continues an interrupted run");
        } else if args.if_required && !host.facts.has(Flag::RebootRequired) {
            plan.keep(&roles.name, "needs no reboot");
        } else {
            checks.push(check_program(roles, host));
            due.push(*roles);
        }
    }
    for (roles, stopped) in due.iter().zip(for_each(&due, async |roles| check_downtime(client, roles, args).await).await) {
        let names: Vec<_> = stopped.iter().flatten().map(|(name, reason)| format!("{name} ({reason})")).collect();
        let stops = if names.is_empty() { String::new() } else { format!("; this interrupts {}", names.join(", ")) };
        let moves = match roles.node {
            Some(_) if args.move_volumes => "move its volumes and workers, and ",
            Some(_) => "move its workers, and ",
            None => "",
        };
        plan.change(&roles.name, format!("{moves}reboot{stops}"));
        checks.push(stopped.map(drop));
    }
    all_or_none(checks, UNCHANGED)?;
    plan.warnings.extend(fleet.check_quorum(&due, args.allow_downtime)?);
    let ingress: Vec<_> =
        due.iter().filter(|one| one.node.as_ref().is_some_and(|node| node.ingress)).map(|one| one.name.as_str()).collect();
    let rest = if fleet.nodes().filter(|node| node.ingress).count() > 1 {
        "clients need the address of another one"
    } else {
        "no route answers"
    };
    plan.warnings.extend(
        (!ingress.is_empty()).then(|| {
            format!("DNS still leads to an ingress node while it reboots ({}), so {rest} meanwhile", ingress.join(", "))
        }),
    );
    Ok(due)
}

/// A host that needs no reboot can be one that an earlier run has broken.
async fn check_skipped(
    client: &Client,
    selected: &[&Roles],
    (due, continues): (&[&Roles], bool),
    args: &Reboot,
) -> Result<(), CliError> {
    for roles in selected.iter().filter(|one| due.iter().all(|other| other.name != one.name)) {
        let baseline =
            if continues { Baseline::of_recent_starts(client, roles, args.timeout).await? } else { Baseline::default() };
        let hint = "no further host was rebooted; to continue without this one, name the others";
        baseline.after_reboot().wait(client, roles, args.timeout).await.inspect_err(|_| print_note(hint))?;
    }
    Ok(())
}

/// A silence also expires by itself, so a failed request is no error.
async fn end_silences(client: &Client, records: &Records) -> Result<(), CliError> {
    let targets = records.load()?.silences;
    for target in &targets {
        let _ = client.put_silence(target, Span::ZERO).await;
    }
    if targets.is_empty() { Ok(()) } else { records.change(|all| all.silences.clear()) }
}

/// An agent with another data format cannot drain its node.
fn check_program(roles: &Roles, host: &Host) -> Result<(), CliError> {
    let is_current = host.facts.format() == Some(DataFormat::CURRENT);
    let problem = "its service cannot move workers before a reboot";
    (is_current || roles.is_down()).then_some(()).ok_or_else(|| host.error(problem, "run first: ring host upgrade"))
}

async fn check_downtime(client: &Client, roles: &Roles, args: &Reboot) -> Result<Interrupted, CliError> {
    let Some(node) = &roles.node else { return Ok(Interrupted::new()) };
    let mut stopped = interrupted(client, node).await?;
    stopped.retain(|_, reason| !(args.move_volumes && *reason == Reason::Volumes));
    if stopped.is_empty() || args.allow_downtime {
        return Ok(stopped);
    }
    let hint = if stopped.values().any(|reason| *reason == Reason::Volumes) {
        "take named volumes to another node first with --move-volumes, or accept this with --allow-downtime"
    } else {
        "accept this with --allow-downtime"
    };
    Err(CliError::Failed {
        message: format!("{}: the reboot would interrupt {}", roles.name, counted(stopped.len(), "worker")),
        details: stopped.iter().map(|(name, reason)| format!("{name}: {reason}")).collect(),
        hint: Some(hint.to_owned()),
    })
}

struct Step<'a> {
    client: &'a Client,
    run: &'a Run,
    records: &'a Records,
    args: &'a Reboot,
    roles: &'a Roles,
}

impl Step<'_> {
    /// Returns a warning for each worker that was down although the plan did not say so.
    async fn reboot(&self, fleet: &Fleet, connected: &mut Connected) -> Result<Vec<String>, CliError> {
        let Self { client, roles, args, .. } = *self;
        self.wait_for_jobs().await?;
        sound_fleet(client).await?;
        if let Some(node) = roles.node.as_ref().filter(|_| args.move_volumes && !roles.is_down()) {
            let before = Baseline::take(client, roles).await?;
            move_all(client, node.id, None, None).await?;
            before.wait(client, roles, args.timeout).await?;
        }
        let (stopped, baseline) =
            (check_downtime(client, roles, args).await?, Baseline::take(client, roles).await?.after_reboot());
        connected.check_locks()?;
        self.silence(&stopped).await?;
        let (start, down) = (Instant::now(), RefCell::new(BTreeSet::new()));
        let steps = async {
            let mut host = self.restart(connected).await?;
            baseline.wait(client, roles, args.timeout).await?;
            host.facts = Facts::read(&host.ssh).await?;
            fleet.check_identity(&host, roles)?;
            host.say(&format!("works again after {}", format_duration(Span(start.elapsed().as_millis() as u64))));
            connected.0.insert(roles.name.clone(), host);
            Ok(())
        };
        let result: Result<(), CliError> = tokio::select! {
            result = steps => result,
            () = self.watch(&baseline, &down) => Ok(()),
        };
        // After a failure, the alerts are news.
        end_silences(client, self.records).await?;
        result?;
        let unplanned = down.into_inner().into_iter().filter(|name| !stopped.contains_key(name));
        Ok(unplanned
            .map(|name| format!("{name} had no ready instance during the reboot of {}; see: ring events {name}", roles.name))
            .collect())
    }

    async fn wait_for_jobs(&self) -> Result<(), CliError> {
        let Some(node) = self.roles.node.as_ref().filter(|_| !self.args.interrupt_jobs && !self.roles.is_down()) else {
            return Ok(());
        };
        let mut left = running_jobs(self.client, node).await?.join(", ");
        if !left.is_empty() {
            print_note(&format!("{}: waiting for the end of {left}", node.name));
        }
        let ended = poll(
            Some(self.args.timeout),
            async || running_jobs(self.client, node).await,
            |jobs, display| {
                left = jobs.join(", ");
                display.add_row(format!("{}  {left}", node.name));
                Ok(jobs.is_empty().then_some(()))
            },
        );
        let hint = "run the same command again later, or with a longer --timeout, or with --interrupt-jobs";
        ended
            .await?
            .ok_or_else(|| CliError::failed(format!("{} was not rebooted, because it still runs {left}", node.name), hint))
    }

    /// Records each silence before it exists, so that the run after an interruption can end it. Those of the user stay, and a token
    /// without the scope only gets the alerts.
    async fn silence(&self, stopped: &Interrupted) -> Result<(), CliError> {
        let own = [
            self.roles.node.as_ref().map(|node| format!("{}/{}", SubjectKind::Node, node.name)),
            self.roles.member.as_ref().map(|member| format!("{}/{}", SubjectKind::ControlNode, member.name)),
        ];
        let workers = stopped.keys().map(|name| format!("{}/{name}", SubjectKind::Deployment));
        let existing = self.client.silences().await.unwrap_or_default();
        for target in own.into_iter().flatten().chain(workers) {
            if !existing.iter().any(|one| one.target == target && one.until > now()) {
                self.records.change(|all| all.silences.push(target.clone()))?;
                let _ = self.client.put_silence(&target, self.args.timeout).await;
            }
        }
        Ok(())
    }

    /// Returns the host in its next boot.
    async fn restart(&self, connected: &mut Connected) -> Result<Host, CliError> {
        let (host, moves) = (connected.get(self.roles)?, self.args.timeout.min(LONGEST_MOVE));
        let (destination, boot) = (host.destination().to_owned(), host.facts.boot.clone());
        host.say("rebooting");
        // The shutdown can end the connection before the answer, so a unit requests it.
        let request = format!("sleep 1; systemctl reboot 2>{REFUSAL_FILE} || rm {PLANNED_REBOOT_FILE}");
        let script = format!("echo {moves} >{PLANNED_REBOOT_FILE}; systemd-run --quiet --collect sh -c '{request}'");
        host.ssh.run("cannot start the reboot", &script).await?;
        connected.0.remove(&self.roles.name);
        let (deadline, mut details) = (Instant::now() + moves.duration() + self.args.timeout.duration(), Vec::new());
        let mut pause = FIRST_PAUSE;
        while Instant::now() < deadline {
            sleep(std::mem::replace(&mut pause, CONNECTION_PAUSE)).await;
            let attempt = async {
                let ssh = Ssh::connect(&self.run.access, &destination).await?;
                let facts = Facts::read(&ssh).await?;
                if facts.boot == boot { Ok(Err(facts.reboot_refusal())) } else { self.run.lock(ssh).await.map(Ok) }
            };
            let result: Result<_, CliError> = attempt.await;
            match result {
                Ok(Ok(host)) => return Ok(host),
                Ok(Err(Some(refusal))) => {
                    let hint = "see there what blocks it: systemd-inhibit --list";
                    return Err(CliError::failed(format!("{destination} has refused the reboot: {}", printable(&refusal)), hint));
                }
                Ok(Err(None)) => details = vec!["it still runs its previous boot".to_owned()],
                Err(error) => details = error.details(),
            }
        }
        let hint = Some("look at its console; when it is back, the same command continues".to_owned());
        Err(CliError::Failed {
            message: format!("{destination} has not returned, so no further host was rebooted"),
            details,
            hint,
        })
    }

    /// Collects the workers without a ready instance. Never returns.
    async fn watch(&self, baseline: &Baseline, down: &RefCell<BTreeSet<String>>) {
        loop {
            sleep(WATCH_PAUSE).await;
            let counts = ready_counts(&deployments(self.client, Kind::Worker, None).await.unwrap_or_default());
            let is_down = |name: &&String| counts.get(*name).is_some_and(|(ready, desired)| *ready == 0 && *desired > 0);
            down.borrow_mut().extend(baseline.workers.keys().filter(is_down).cloned());
        }
    }
}
