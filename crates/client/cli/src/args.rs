//! The tree of commands.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::commands::{
    apply, backup, certificate, cluster, completions, context, convert, dashboard, delete, deployment, dev, diff, doctor, events,
    host, image, ingress, init, login, namespace, network, node, release, resource, route, run, schedule, schema, silence,
    snapshot, status, token, top, trust, user, webhook,
};
use crate::env::env_var;
use crate::format::ListArgs;
use crate::globals::Globals;
use crate::node::{AgentCommand, NodeCommand, ServerCommand};
use crate::output::stdout_info;
use crate::{help, losses, namespace_option};

/// Run containers, processes and micro-VMs on one or more hosts
#[derive(Debug, Parser)]
#[command(name = "ring", version, disable_help_subcommand = true, propagate_version = false)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) globals: Globals,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Width of help texts if the width of the terminal is unknown, for example in a pipe.
const HELP_WIDTH: usize = 80;

/// The complete tree of commands and options.
pub(crate) fn command() -> clap::Command {
    help::with_examples(losses::show_option(namespace_option::add_to(Cli::command())))
}

/// Parses a command line. Its first word is the program name.
pub(crate) fn parse(line: &[OsString]) -> Result<Cli, clap::Error> {
    let width = stdout_info().width.or_else(|| env_var("COLUMNS")?.parse().ok());
    let width = width.unwrap_or(HELP_WIDTH);
    let mut tree = command().term_width(width);
    let for_help = help::as_option(&tree, line);
    let line = for_help.as_deref().unwrap_or(line);
    let moved = namespace_option::move_to_command(&tree, line);
    let line = moved.as_deref().unwrap_or(line);
    let matches = tree.try_get_matches_from_mut(line).or_else(|error| match error.kind() {
        // Rendering the groups would delay each command, so only a request for help pays for it.
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            help::with_groups(command(), width).try_get_matches_from(line)
        }
        _ => Err(error),
    })?;
    namespace_option::reject_unused(&matches)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut tree))
}

/// All top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Apply manifests or a Compose project: create and update their objects
    Apply(apply::ApplyArgs),
    /// Show what manifests or a Compose project would change
    Diff(diff::DiffArgs),
    /// Delete the objects of manifests or of a Compose project; their data stays
    Delete(delete::DeleteArgs),
    /// List running deployments with their instances
    Ps(deployment::ps::Ps),
    /// Print or search the output of deployments from all their nodes
    Logs(deployment::logs::Logs),
    /// Run a command in a running instance, and return its exit code
    Exec(deployment::exec::Exec),
    /// Forward local TCP ports to a deployment, such as a private database
    PortForward(deployment::port_forward::PortForward),
    /// Run a program as a job, print its output, and return its exit code
    Run(run::Run),
    /// Stop workers or cancel jobs, and keep their data and output
    Stop(deployment::stop::Stop),
    /// Start stopped workers, or slots that wait for their data
    Start(deployment::start::Start),
    /// Stop and delete deployments
    Rm(deployment::delete::Delete),
    /// Change the number of instances of workers
    Scale(deployment::scale::Scale),
    /// Show the problems of the cluster, or the status of a deployment
    Status(status::StatusArgs),
    /// Show what has happened to workloads and nodes, and who changed them
    Events(events::EventsArgs),
    /// Show CPU, memory, requests and errors, now or in the last week
    Top(top::TopArgs),
    /// Hold back the alerts of a deployment or a node for a time
    Silence(silence::SilenceArgs),
    /// List nodes
    Nodes(ListArgs),
    /// Open the dashboard in a browser, through a local proxy
    Dashboard(dashboard::DashboardArgs),
    /// Create a configuration file and a secret key, and check this host
    Init(init::InitArgs),
    /// Check this host: runtimes, keys, ports, clock, disk and tunnels
    Doctor(doctor::DoctorArgs),
    /// Run a node in the background for development, and select its context
    Dev(dev::DevArgs),
    /// Run a control node on this host
    #[command(subcommand)]
    Server(ServerCommand),
    /// Run the agent on this host
    #[command(subcommand)]
    Agent(AgentCommand),
    /// Create, join and manage a cluster
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Set up, upgrade, reboot and remove servers over SSH
    #[command(subcommand)]
    Host(host::HostCommand),
    /// Manage nodes, the hosts that run instances
    #[command(subcommand)]
    Node(node::NodeCommandArgs),
    /// Manage the cluster network, which connects instances across nodes
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Manage the ingress nodes, which publish workers over HTTPS and TCP
    #[command(subcommand)]
    Ingress(ingress::IngressCommand),
    /// Show the host names and ports that lead to workers
    #[command(subcommand)]
    Route(route::RouteCommand),
    /// Show and renew the HTTPS certificates of routes
    #[command(subcommand)]
    Certificate(certificate::CertificateCommand),
    /// Log in and store the token
    Login(login::LoginArgs),
    /// Log out and delete the stored token
    Logout(login::LogoutArgs),
    /// List contexts and select the current one
    Context(context::ContextArgs),
    /// Manage deployments: list, inspect, stop, start, restart, logs, exec, events, wait
    #[command(subcommand)]
    Deployment(deployment::DeploymentCommand),
    /// Manage releases: list, inspect, diff, rollback, promote, abort
    #[command(subcommand)]
    Release(release::ReleaseCommand),
    /// Manage scheduled jobs: list, runs, run, suspend, resume
    #[command(subcommand)]
    Schedule(schedule::ScheduleCommand),
    #[command(flatten)]
    Resource(resource::ResourceGroup),
    /// Store images in the cluster, without a registry
    #[command(subcommand)]
    Image(image::ImageCommand),
    /// Back up volumes and the cluster to buckets or folders
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Manage namespaces
    #[command(subcommand)]
    Namespace(namespace::NamespaceCommand),
    /// Manage users
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage API tokens
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Let pipelines and people log in without stored secrets
    #[command(subcommand)]
    Trust(trust::TrustCommand),
    /// Manage webhooks, which send alerts to chats and events to programs
    #[command(subcommand)]
    Webhook(webhook::WebhookCommand),
    /// Convert a Compose file to a manifest
    Convert(convert::ConvertArgs),
    /// Print the JSON schema of manifests
    Schema(schema::SchemaArgs),
    /// Print a completion script for a shell
    Completions(completions::CompletionsArgs),
}

/// The component that executes a command.
pub(crate) enum CommandKind {
    /// This crate.
    Client(Command),
    /// The program `ring`, with the data directory if the command line names one.
    Node(Option<PathBuf>, NodeCommand),
}

impl Command {
    /// Separates the node commands from the client commands.
    pub(crate) fn into_kind(self) -> CommandKind {
        match self {
            Self::Server(ServerCommand::Start(args)) => CommandKind::Node(args.data_dir.clone(), NodeCommand::ServerStart(args)),
            Self::Agent(AgentCommand::Start(args)) => CommandKind::Node(args.data_dir.clone(), NodeCommand::AgentStart(args)),
            Self::Cluster(cluster::ClusterCommand::Init(args)) => {
                CommandKind::Node(args.data_dir.clone(), NodeCommand::ClusterInit(args))
            }
            Self::Cluster(cluster::ClusterCommand::Join(args)) => {
                CommandKind::Node(args.data_dir.clone(), NodeCommand::ClusterJoin(args))
            }
            Self::Cluster(cluster::ClusterCommand::Recover(args)) => {
                CommandKind::Node(args.data_dir.clone(), NodeCommand::ClusterRecover(args))
            }
            Self::Cluster(cluster::ClusterCommand::Snapshot(snapshot::SnapshotCommand::Inspect(args))) => {
                CommandKind::Node(None, NodeCommand::SnapshotInspect(args))
            }
            Self::Cluster(cluster::ClusterCommand::Snapshot(snapshot::SnapshotCommand::List(args))) => {
                CommandKind::Node(args.data_dir.clone(), NodeCommand::SnapshotList(args))
            }
            Self::Cluster(cluster::ClusterCommand::Snapshot(snapshot::SnapshotCommand::Restore(args))) => {
                CommandKind::Node(args.data_dir.clone(), NodeCommand::SnapshotRestore(args))
            }
            Self::User(user::UserCommand::ResetPassword(args)) => {
                CommandKind::Node(args.data_dir.clone(), NodeCommand::ResetPassword(args))
            }
            Self::Host(host::HostCommand::Install(args)) => CommandKind::Node(None, NodeCommand::HostInstall(args)),
            other => CommandKind::Client(other),
        }
    }
}
