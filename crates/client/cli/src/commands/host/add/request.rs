//! The arguments of `ring host add`, and the hosts that they name.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use ipnet::IpNet;
use ring_api::client::Client;
use ring_types::network::AddressPlan;
use ring_types::{Name, Span};

use super::super::plan::PlanArgs;
use super::super::program::SourceArgs;
use super::super::records::Records;
use super::super::remote::{Host, Job};
use super::super::ssh::{SshArgs, parse_destination};
use crate::backup_location::LocationArgs;
use crate::context::Context;
use crate::error::CliError;
use crate::node::JoinAs;
use crate::value_parsers::key_value;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").args(["path", "endpoint"]).requires("restore"))]
#[command(group = ArgGroup::new("bucket_options").multiple(true).requires("endpoint")
    .args(["bucket", "prefix", "region", "ca_file", "virtual_hosts", "credentials_file"]))]
pub(crate) struct Add {
    /// SSH destinations: [USER@]HOST[:PORT], or names from the configuration of ssh; other users than root need sudo
    #[arg(required = true, value_name = "DESTINATION", value_parser = parse_destination)]
    pub(super) destinations: Vec<String>,
    /// Create a cluster, and log in with a context of this name; the first three hosts become control nodes, or one of fewer
    #[arg(long, value_name = "CONTEXT", value_parser = parse_name)]
    pub(super) new: Option<Name>,
    /// As --new, but from the newest snapshot in a bucket or folder; each host takes the place of a lost one
    #[arg(long, value_name = "CONTEXT", value_parser = parse_name, conflicts_with = "new", requires = "source")]
    pub(super) restore: Option<Name>,
    /// Role of the hosts in the current cluster [default: agent; control if --replace names a present control node]
    #[arg(long, value_enum, conflicts_with_all = ["new", "restore"])]
    pub(super) role: Option<JoinAs>,
    /// Give the hosts the ingress role, so that they serve the routes
    #[arg(long)]
    pub(super) ingress: bool,
    /// Label of the nodes; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = key_value)]
    pub(super) labels: Vec<(String, String)>,
    /// Name of a single host in the cluster [default: its host name]
    #[arg(long, value_parser = parse_name, conflicts_with = "restore")]
    pub(super) name: Option<Name>,
    /// Let a single host continue as this stopped or removed node, with its name, labels, data and instances
    #[arg(long, value_name = "NODE", conflicts_with_all = ["new", "restore", "name"], value_parser = NonEmptyStringValueParser::new())]
    pub(super) replace: Option<String>,
    /// Network in which the hosts reach new control nodes [default: an address that all hosts reach, private if possible]
    #[arg(long, value_name = "CIDR")]
    pub(super) subnet: Option<IpNet>,
    /// Private IPv4 network for the addresses of instances [default: 10.56.0.0/13, unless the first node uses it]
    #[arg(long, value_name = "CIDR", requires = "new")]
    pub(super) network_range: Option<AddressPlan>,
    /// Install Docker and nftables with apt where they are missing
    #[arg(long)]
    pub(super) install_docker: bool,
    #[command(flatten)]
    pub(super) program: SourceArgs,
    /// Time for each host to become ready
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    pub(super) timeout: Span,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
    #[command(flatten)]
    pub(super) ssh: SshArgs,
    #[command(flatten, next_help_heading = "Options of --restore")]
    pub(super) location: LocationArgs,
    /// Id of a snapshot, or a unique prefix of the id [default: the newest snapshot]
    #[arg(long, value_name = "ID", requires = "restore")]
    pub(super) backup: Option<String>,
    /// File with the secret key of the lost cluster [default: the copy that --new has stored for this context]
    #[arg(long, value_name = "FILE", requires = "restore")]
    pub(super) secret_key_file: Option<PathBuf>,
    /// Keep the passwords, tokens, trust rules and hosts of the snapshot; use it only if you have revoked or removed none since
    #[arg(long, requires = "restore")]
    pub(super) keep_access: bool,
}

fn parse_name(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| error.to_string())
}

impl Add {
    /// The context of a cluster that this command creates.
    pub(super) fn own_context(&self) -> Option<&Name> {
        self.new.as_ref().or(self.restore.as_ref())
    }

    /// The options before the subcommand of `ring host install`.
    pub(super) fn job(&self, new: &Newcomer<'_>, subcommand: &str) -> Job {
        let mut job = Job::default();
        if self.install_docker {
            job.word("--install-docker");
        }
        if let Some(name) = new.api_name.as_ref().filter(|_| new.address.is_some()) {
            job.option("api-name", name);
        }
        job.word(subcommand);
        if let Some(address) = new.address {
            job.option("advertise", address);
        }
        if let Some(name) = &self.name {
            job.option("name", name);
        }
        for (key, value) in &self.labels {
            job.option("label", format_args!("{key}={value}"));
        }
        job
    }
}

/// A host without a place in the cluster.
pub(super) struct Newcomer<'a> {
    pub(super) host: &'a Host,
    pub(super) is_control: bool,
    /// Only a control node has one.
    pub(super) address: Option<IpAddr>,
    /// The name or address at which this machine knows the host.
    pub(super) api_name: Option<String>,
}

/// Everything that the steps need.
pub(super) struct Setup<'a> {
    pub(super) args: &'a Add,
    pub(super) context: Context,
    pub(super) records: Records,
    pub(super) hosts: &'a [Host],
}

impl Setup<'_> {
    /// Reads the configuration again, because the first login changes it.
    pub(super) fn client(&self) -> Result<Client, CliError> {
        Context::load(self.context.globals.clone())?.client()
    }
}
