//! `ring host`: installs, upgrades, reboots and removes hosts over SSH. See docs/design/agents.md#changing-hosts.

mod add;
mod downtime;
mod facts;
mod fleet;
mod health;
mod plan;
mod program;
mod reboot;
mod records;
mod release;
mod remote;
mod remove;
mod ssh;
mod upgrade;

use clap::Subcommand;

use crate::context::Context;
use crate::error::CliError;
use crate::host_checks::HostChecks;
use crate::node::HostInstall;
use crate::output::Reply;

/// `ring host`
#[derive(Debug, Subcommand)]
pub(crate) enum HostCommand {
    /// Install ring on servers, and create a cluster or join the current one
    ///
    /// The command checks all hosts and shows a plan before it changes one. After an interruption, the same command continues.
    Add(Box<add::Add>),
    /// Install another release on one host after the other; instances keep running
    Upgrade(upgrade::Upgrade),
    /// Reboot one host after the other; workers without data move to other nodes first
    Reboot(reboot::Reboot),
    /// Move the volumes and workers off a host, take it out of the cluster, and stop its service
    Remove(remove::Remove),
    /// Install this program on this host, and return when its service runs; for cloud-init and Ansible
    ///
    /// Without a subcommand, it installs the program and the systemd units, and restarts the service of a host that belongs to a
    /// cluster. If that start fails, the previous files return. A repetition changes nothing.
    Install(Box<HostInstall>),
}

/// `drivers` exist only in a program that can run a node.
pub(crate) async fn run(context: &Context, drivers: Option<&dyn HostChecks>, command: HostCommand) -> Result<Reply, CliError> {
    ssh::raise_file_limit();
    match command {
        HostCommand::Add(args) => Box::pin(add::run(context, &args, drivers.is_some())).await,
        HostCommand::Upgrade(args) => Box::pin(upgrade::run(context, &args, drivers.is_some())).await,
        HostCommand::Reboot(args) => Box::pin(reboot::run(context, &args)).await,
        HostCommand::Remove(args) => Box::pin(remove::run(context, &args)).await,
        HostCommand::Install(_) => Err(CliError::ClientOnly("ring host install")),
    }
}
