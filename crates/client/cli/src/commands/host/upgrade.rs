//! `ring host upgrade`: installs another program on one host after the other.

mod new_format;

use std::time::Duration;

use clap::Args;
use ring_api::client::Client;
use ring_types::{DataFormat, Span, counted};

use super::facts::{Facts, Flag};
use super::fleet::{Connected, Fleet, Roles, has_current_format};
use super::health::{Baseline, sound_fleet};
use super::plan::{Plan, PlanArgs};
use super::program::{Programs, SourceArgs, Staged};
use super::records::Records;
use super::remote::{Host, Job, Run, UNCHANGED, all_or_none, for_each};
use super::ssh::{Access, SshArgs};
use crate::commands::snapshot;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Reply, print_note};

/// A program that crashes soon after its start must not reach a second control node.
const OBSERVATION: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// Names of nodes or control nodes; a new data format needs all [default: all]
    #[arg(value_name = "NAME", add = names(NamesOf::Nodes))]
    hosts: Vec<String>,
    #[command(flatten)]
    source: SourceArgs,
    /// Continue although a cluster with two control nodes loses its quorum during their restarts
    #[arg(long)]
    allow_downtime: bool,
    /// Time for each host to work again; after it, the host returns to its previous program
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    timeout: Span,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    ssh: SshArgs,
}

pub(super) async fn run(context: &Context, args: &Upgrade, runs_nodes: bool) -> Result<Reply, CliError> {
    let (client, records) = (context.client()?, Records::of(context, &context.target()?.context));
    let run = Run::new(Access::new(&args.ssh)?, "upgrade");
    let changes_format = !has_current_format(&client).await?;
    let reader = if changes_format { client.any_format() } else { client.clone() };
    // A control node that waits for the new format does not answer, so only SSH shows its state.
    let fleet = if changes_format { Fleet::read(&reader).await? } else { sound_fleet(&client).await? };
    let selected = fleet.select(&records, &args.hosts)?;
    if changes_format && selected.len() < fleet.all.len() {
        let problem = format!("the cluster has data format {}, and this program has {}", fleet.status.level, DataFormat::CURRENT);
        return Err(CliError::failed(problem, "a new format needs all hosts, so run `ring host upgrade` without names"));
    }
    let is_skipped = |one: &&Roles| one.is_down() && one.member.is_none() && args.hosts.is_empty();
    let (down, mut selected): (Vec<_>, Vec<_>) = selected.into_iter().partition(is_skipped);
    let connected = fleet.open(&run, &records, &selected).await?;
    selected.sort_by_key(|roles| !comes_first(roles, &connected));
    let programs = Programs::load(&args.source, runs_nodes, connected.0.values()).await?;
    let staged = for_each(&selected, async |roles| stage(&fleet, &programs, roles, connected.get(roles)?).await).await;
    let staged = all_or_none(staged, UNCHANGED)?;
    let (due, current): (Vec<_>, Vec<_>) = selected.iter().copied().zip(&staged).partition(|(_, staged)| staged.is_some());
    let restarted: Vec<_> = due.iter().map(|(roles, _)| *roles).collect();

    let mut plan = Plan::default();
    plan.warnings.extend(fleet.check_quorum(&restarted, args.allow_downtime)?);
    if !due.is_empty() {
        plan.change("cluster", "save a snapshot on this machine");
    }
    for (roles, staged) in due.iter().filter_map(|(roles, staged)| Some((roles, staged.as_ref()?))) {
        let place = if connected.get(roles)?.facts.has(Flag::Package) { " over the files of the package" } else { "" };
        plan.change(&roles.name, format!("install {staged}{place}, and restart the {}", roles.kind()));
    }
    for (roles, _) in &current {
        plan.keep(&roles.name, "already runs this program");
    }
    for roles in &down {
        plan.keep(&roles.name, "is skipped, because it is down");
    }
    if changes_format {
        plan.change("cluster", migration_line(&fleet));
    }
    let steps = async {
        if !restarted.is_empty() {
            let file = records.new_snapshot_file()?;
            snapshot::to_file(&reader, &file).await?;
            print_note(&format!("snapshot saved to {}", file.display()));
        }
        let step = Step { client: &client, programs: &programs, connected: &connected, limit: args.timeout };
        if changes_format {
            step.change_format(&fleet, &restarted).await?;
        }
        // An interrupted run has not seen the result of its last host.
        for (roles, _) in &current {
            Baseline::default().wait(&client, roles, args.timeout).await?;
        }
        if !changes_format {
            for (index, roles) in restarted.iter().enumerate() {
                step.upgrade(roles, index == 0).await?;
            }
        }
        let reply = Reply::line(format!("{} upgraded, {} already current", counted(restarted.len(), "host"), current.len()));
        let skipped = down
            .iter()
            .map(|one| format!("{0} is down and was not upgraded; when it is back, run: ring host upgrade {0}", one.name));
        Ok(reply.warn(skipped).exit(u8::from(!down.is_empty())))
    };
    Box::pin(plan.run(&args.plan, steps)).await
}

fn migration_line(fleet: &Fleet) -> String {
    let (from, to) = (fleet.status.level, DataFormat::CURRENT);
    format!("migrate the data from format {from} to {to}, with a pause of a few seconds; only the snapshot leads back")
}

/// True for a control node that is down. Otherwise, the restart of another one would end the quorum before a new format has one.
fn comes_first(roles: &Roles, connected: &Connected) -> bool {
    let is_stopped = connected.get(roles).is_ok_and(|host| host.facts.pid.is_none());
    roles.member.is_some() && (roles.is_down() || is_stopped)
}

/// None if the host already runs the program.
async fn stage(fleet: &Fleet, programs: &Programs, roles: &Roles, host: &Host) -> Result<Option<Staged>, CliError> {
    if host.facts.pid.is_none() && host.facts.runs_ring() {
        let hint = "stop that process, and run there: ring host install";
        return Err(host.error("ring runs there, but not as the service ring-server or ring-agent", hint));
    }
    if programs.is_running(host, host.facts.pid).await? {
        return Ok(None);
    }
    let staged = programs.stage(host).await?;
    let running = roles.node.as_ref().map_or(&fleet.status.server_version, |node| &node.agent_version);
    staged.check_not_older(host, running).map(|()| Some(staged))
}

struct Step<'a> {
    client: &'a Client,
    programs: &'a Programs,
    connected: &'a Connected,
    limit: Span,
}

impl Step<'_> {
    async fn upgrade(&self, roles: &Roles, is_first: bool) -> Result<(), CliError> {
        let host = self.connected.get(roles)?;
        sound_fleet(self.client).await?;
        let baseline = Baseline::take(self.client, roles).await?;
        self.restart(roles).await?;
        let failure = match self.prove(roles, &baseline, is_first || roles.member.is_some()).await {
            Err(failure) if !matches!(failure, CliError::Interrupted) => failure.report(),
            result => return result.inspect(|()| host.say("upgraded")),
        };
        host.say(&format!("{}; returning to the previous program", failure.message));
        host.install("cannot return to the previous program", Job::default().word("--undo")).await?;
        let state =
            if baseline.wait(self.client, roles, self.limit).await.is_ok() { "works again" } else { "does not work either" };
        let message = format!("the upgrade has stopped at {}, which {state} with its previous program", roles.name);
        Err(CliError::Failed { message, details: [vec![failure.message], failure.details].concat(), hint: failure.hint })
    }

    async fn restart(&self, roles: &Roles) -> Result<(), CliError> {
        let host = self.connected.get(roles)?;
        self.connected.check_locks()?;
        host.say(&format!("restarting the {} with the new program", roles.kind()));
        // The installation itself returns to the previous files if the service does not start.
        host.install("the upgrade has failed, and stops at this host", &Job::default()).await
    }

    async fn prove(&self, roles: &Roles, baseline: &Baseline, observes: bool) -> Result<(), CliError> {
        self.observe(roles, baseline.wait(self.client, roles, self.limit), observes).await
    }

    /// Fails unless the host keeps running the new program until `wait` ends. `observes` extends that to [`OBSERVATION`].
    async fn observe(
        &self,
        roles: &Roles,
        wait: impl Future<Output = Result<(), CliError>>,
        observes: bool,
    ) -> Result<(), CliError> {
        let host = self.connected.get(roles)?;
        let (first, observed) = (Facts::read(&host.ssh).await?.pid, tokio::time::Instant::now() + OBSERVATION);
        wait.await?;
        if observes {
            tokio::time::sleep_until(observed).await;
        }
        let pid = Facts::read(&host.ssh).await?.pid;
        let hint = "see on the host: journalctl -u ring-server -u ring-agent";
        if pid != first || pid.is_none() {
            return Err(host.error("the new program has ended soon after its start", hint));
        }
        self.programs
            .is_running(host, pid)
            .await?
            .then_some(())
            .ok_or_else(|| host.error("the service runs another program", hint))
    }
}
