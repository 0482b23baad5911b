//! Arguments of the node commands. The program `ring` executes them, because they need the server or the agent.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use ring_config::{ConfigFile, Paths};
use ring_types::Timestamp;
use ring_types::network::AddressPlan;
use serde::Serialize;

use crate::amounts::format_bytes;
use crate::backup_location::LocationArgs;
use crate::error::CliError;
use crate::format::{Format, ListFormatArgs, OutputArgs};
use crate::globals::Globals;
use crate::output::{Cell, ListView, ObjectView, Page, Row, print_data, print_page};
use crate::value_parsers::key_value;

/// A command that needs the server or the agent.
#[derive(Clone, Debug)]
pub enum NodeCommand {
    /// `ring server start`
    ServerStart(ServerStart),
    /// `ring agent start`
    AgentStart(AgentStart),
    /// `ring cluster init`
    ClusterInit(ClusterInit),
    /// `ring cluster join`
    ClusterJoin(ClusterJoin),
    /// `ring cluster recover`
    ClusterRecover(ClusterRecover),
    /// `ring cluster snapshot inspect`
    SnapshotInspect(SnapshotInspect),
    /// `ring cluster snapshot list`
    SnapshotList(SnapshotList),
    /// `ring cluster snapshot restore`
    SnapshotRestore(SnapshotRestore),
    /// `ring user reset-password`
    ResetPassword(ResetPassword),
    /// `ring host install`
    HostInstall(Box<HostInstall>),
}

impl NodeCommand {
    /// The command as a user types it.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::ServerStart(_) => "ring server start",
            Self::AgentStart(_) => "ring agent start",
            Self::ClusterInit(_) => "ring cluster init",
            Self::ClusterJoin(_) => "ring cluster join",
            Self::ClusterRecover(_) => "ring cluster recover",
            Self::SnapshotInspect(_) => "ring cluster snapshot inspect",
            Self::SnapshotList(_) => "ring cluster snapshot list",
            Self::SnapshotRestore(_) => "ring cluster snapshot restore",
            Self::ResetPassword(_) => "ring user reset-password",
            Self::HostInstall(_) => "ring host install",
        }
    }
}

/// Paths and configuration for a node command.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// Configuration and data directories.
    pub paths: Paths,
    /// The configuration file. It is empty if the file does not exist.
    pub config: ConfigFile,
}

impl NodeSettings {
    pub(crate) fn load(globals: &Globals, data_dir: Option<PathBuf>) -> Result<Self, CliError> {
        let paths = Paths::resolve_node(globals.config.clone(), data_dir)?;
        let config = ConfigFile::load(&paths.config_file)?;
        Ok(Self { paths, config })
    }

    /// Describes settings for the node in root's own file, if the service does not read that file.
    pub fn ignored_by_service() -> Option<String> {
        let (own, service) =
            (Paths::resolve(None, None).ok()?.config_file, std::path::Path::new(ring_config::SERVICE_CONFIG_FILE));
        let settings = |path| ConfigFile::load(path).ok().map(|file| file.server);
        let has_settings =
            settings(&own).is_some_and(|own| own != ring_config::ServerSection::default() && Some(own) != settings(service));
        (ring_config::has_service() && has_settings).then(|| {
            format!("the service does not read the section [server] in {}: move it to {}", own.display(), service.display())
        })
    }
}

/// `ring server`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ServerCommand {
    /// Start the control node; on a new host, create a one-node cluster first
    Start(ServerStart),
}

/// `ring agent`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum AgentCommand {
    /// Start the agent of a host that has joined a cluster
    Start(AgentStart),
}

/// `ring server start`
#[derive(Clone, Debug, Default, Args)]
pub struct ServerStart {
    /// Data directory [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Listen address of the REST API [default: the previous address, else port 3030]
    #[arg(long, value_name = "IP:PORT")]
    pub api_listen: Option<SocketAddr>,
    /// Address at which other hosts reach this host [default: the previous address, else 127.0.0.1:3031]
    #[arg(long, value_name = "IP[:PORT]", value_parser = cluster_address)]
    pub advertise: Option<SocketAddr>,
    /// Current addresses of the control nodes, if most of them have changed (default port: 3031) [default: the stored addresses]
    #[arg(long, value_name = "IP[:PORT]", value_delimiter = ',', value_parser = cluster_address)]
    pub control_nodes: Vec<SocketAddr>,
    /// Serve the REST API over plain HTTP on all addresses, for this run only. Permanent setting: mode = "plain" in [server.tls]
    #[arg(long)]
    pub plain_http: bool,
    /// Do not run an agent on this host
    #[arg(long)]
    pub no_agent: bool,
    /// Confirm that the data directory comes from another host, which will never start again
    #[arg(long)]
    pub moved: bool,
    /// File with the password of the user 'admin', for the first start [env: RING_ADMIN_PASSWORD_FILE]
    #[arg(long, value_name = "FILE")]
    pub admin_password_file: Option<PathBuf>,
}

/// `ring agent start`
#[derive(Clone, Debug, Default, Args)]
pub struct AgentStart {
    /// Data directory [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Current addresses of the control nodes, if all of them have changed (default port: 3031) [default: the stored addresses]
    #[arg(long, value_name = "IP[:PORT]", value_delimiter = ',', value_parser = cluster_address)]
    pub control_nodes: Vec<SocketAddr>,
}

/// `ring cluster init`
#[derive(Clone, Debug, Args)]
pub struct ClusterInit {
    /// Address at which other hosts reach this host (default port: 3031)
    #[arg(long, value_name = "IP[:PORT]", value_parser = cluster_address)]
    pub advertise: SocketAddr,
    /// Listen address of the REST API [default: port 3030]
    #[arg(long, value_name = "IP:PORT")]
    pub api_listen: Option<SocketAddr>,
    /// Serve the REST API over plain HTTP on all addresses, for this run only. Permanent setting: mode = "plain" in [server.tls]
    #[arg(long)]
    pub plain_http: bool,
    /// Name of this host in the cluster [default: the host name]
    #[arg(long)]
    pub name: Option<String>,
    /// Label of this node; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = key_value)]
    pub labels: Vec<(String, String)>,
    /// Do not run an agent on this host
    #[arg(long)]
    pub no_agent: bool,
    /// Private IPv4 network for the addresses of instances, from /8 to /18 [default: 10.56.0.0/13, unless the first node uses it]
    #[arg(long, value_name = "CIDR")]
    pub network_range: Option<AddressPlan>,
    /// File with the password of the user 'admin' [env: RING_ADMIN_PASSWORD_FILE]
    #[arg(long, value_name = "FILE")]
    pub admin_password_file: Option<PathBuf>,
    /// Data directory [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// The role of a joining host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum JoinAs {
    /// Node that runs instances
    #[default]
    Agent,
    /// Control node
    Control,
}

/// `ring cluster join`
#[derive(Clone, Debug, Args)]
pub struct ClusterJoin {
    /// Addresses of control nodes of the cluster, comma separated (default port: 3031)
    #[arg(value_name = "ADDR", value_delimiter = ',', required = true)]
    pub addresses: Vec<String>,
    /// Join token from `ring cluster token create`. Other users of this host can see it briefly: prefer --token-file
    #[arg(
        long,
        env = "RING_JOIN_TOKEN",
        hide_env_values = true,
        value_parser = trim_value,
        required_unless_present = "token_file",
        default_value = "",
        hide_default_value = true
    )]
    pub token: String,
    /// File with the join token; '-' reads it from standard input
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Role of this host
    #[arg(long, value_enum, default_value_t)]
    pub role: JoinAs,
    /// Address at which other hosts reach this host (default port: 3031) [default: the address that the cluster sees]
    #[arg(long, value_name = "IP[:PORT]", value_parser = cluster_address)]
    pub advertise: Option<SocketAddr>,
    /// Control nodes only: listen address of the REST API [default: port 3030]
    #[arg(long, value_name = "IP:PORT")]
    pub api_listen: Option<SocketAddr>,
    /// Control nodes only: serve the REST API over plain HTTP on all addresses, for this run only. Permanent setting: mode =
    /// "plain" in [server.tls]
    #[arg(long)]
    pub plain_http: bool,
    /// Name of this host in the cluster [default: the host name]
    #[arg(long)]
    pub name: Option<String>,
    /// Label of this node; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = key_value)]
    pub labels: Vec<(String, String)>,
    /// Continue as this existing or removed node, with its name, data and instances. Needs a token from `ring cluster token
    /// create --replace NODE`
    #[arg(long, value_name = "NODE", conflicts_with = "no_agent", value_parser = NonEmptyStringValueParser::new())]
    pub replace: Option<String>,
    /// Control nodes only: do not run an agent on this host
    #[arg(long)]
    pub no_agent: bool,
    /// Data directory [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// `ring host install`
#[derive(Clone, Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags of the command line")]
pub struct HostInstall {
    /// Install Docker and nftables with apt if they are missing
    #[arg(long)]
    pub install_docker: bool,
    /// Further name or address at which clients reach the REST API of this control node, such as a public address behind NAT; can
    /// be repeated
    #[arg(long = "api-name", value_name = "NAME")]
    pub api_names: Vec<String>,
    /// Return to the program and the units from before the last installation
    #[arg(long, conflicts_with_all = ["install_docker", "api_names"])]
    pub undo: bool,
    /// Omit the messages about successful steps
    #[arg(long)]
    pub quiet: bool,
    // The install script also supports such hosts.
    #[arg(long, hide = true)]
    pub without_systemd: bool,
    #[command(subcommand)]
    pub enrolment: Option<InstallAs>,
}

/// The way in which a host gets its identity.
#[derive(Clone, Debug, Subcommand)]
pub enum InstallAs {
    /// Also create a cluster, unless this host is its control node already
    Init(ClusterInit),
    /// Also join a cluster, unless this host belongs to it already
    Join(ClusterJoin),
    /// Also create a cluster from a snapshot
    Restore(Box<SnapshotRestore>),
}

impl InstallAs {
    /// The value of `--data-dir`.
    pub fn data_dir(&self) -> Option<&Path> {
        match self {
            Self::Init(args) => args.data_dir.as_deref(),
            Self::Join(args) => args.data_dir.as_deref(),
            Self::Restore(args) => args.data_dir.as_deref(),
        }
    }
}

/// `ring cluster recover`
#[derive(Clone, Debug, Args)]
pub struct ClusterRecover {
    /// Show what would be lost, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Confirm with the id of the cluster instead of a prompt
    #[arg(long, value_name = "CLUSTER-ID", conflicts_with = "dry_run")]
    pub yes_i_know: Option<String>,
    /// Keep all passwords, tokens, trust rules and hosts; use it only if no lost change has revoked or removed one
    #[arg(long)]
    pub keep_access: bool,
    /// Data directory of this control node [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// `ring cluster snapshot inspect`
#[derive(Clone, Debug, Args)]
pub struct SnapshotInspect {
    /// Snapshot file
    pub file: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// `ring cluster snapshot restore`
#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("source").required(true).args(["file", "path", "endpoint"]))]
pub struct SnapshotRestore {
    /// Snapshot file
    #[arg(conflicts_with_all = ["bucket", "prefix", "region", "credentials_file", "ca_file", "virtual_hosts", "backup"])]
    pub file: Option<PathBuf>,
    #[command(flatten)]
    pub location: LocationArgs,
    /// Id of a snapshot in the folder or bucket, or a unique prefix of the id [default: the newest snapshot]
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub backup: Option<String>,
    /// Address at which other hosts reach this host (default port: 3031)
    #[arg(long, value_name = "IP[:PORT]", value_parser = cluster_address)]
    pub advertise: SocketAddr,
    /// Listen address of the REST API [default: port 3030]
    #[arg(long, value_name = "IP:PORT")]
    pub api_listen: Option<SocketAddr>,
    /// Name of this host in the cluster [default: the host name]
    #[arg(long)]
    pub name: Option<String>,
    /// Label of this node; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = key_value)]
    pub labels: Vec<(String, String)>,
    /// Continue as this node of the snapshot, with its name, data and instances [default: the former control node with the name
    /// of this host, or the only host of the snapshot]
    #[arg(long, value_name = "NODE", conflicts_with = "no_agent")]
    pub replace: Option<String>,
    /// Do not run an agent on this host
    #[arg(long)]
    pub no_agent: bool,
    /// No host of the original cluster runs: print a join command that gives each new host the place of a former one, and continue
    /// the backups
    #[arg(long)]
    pub hosts_lost: bool,
    /// Practise beside the original cluster: as --hosts-lost, but workloads, schedules, webhooks, certificate orders and backups are on hold
    #[arg(long, conflicts_with = "hosts_lost")]
    pub drill: bool,
    /// Keep the passwords, tokens, trust rules and hosts of the snapshot; use it only if you have revoked or removed none since
    #[arg(long)]
    pub keep_access: bool,
    /// File with the secret key of the original cluster [default: RING_SECRET_KEY, or the file secret-key in the data directory]
    #[arg(long, value_name = "FILE")]
    pub secret_key_file: Option<PathBuf>,
    /// Data directory [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// `ring cluster snapshot list`
#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("source").required(true).args(["path", "endpoint"]))]
pub struct SnapshotList {
    #[command(flatten)]
    pub location: LocationArgs,
    /// File with the secret key of the cluster [default: RING_SECRET_KEY, or the file secret-key in the data directory]
    #[arg(long, value_name = "FILE")]
    pub secret_key_file: Option<PathBuf>,
    /// Data directory [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    #[command(flatten)]
    output: ListFormatArgs,
}

/// A snapshot in a folder or bucket.
#[derive(Clone, Debug, Serialize)]
pub struct StoredSnapshot {
    pub id: String,
    pub created_at: Timestamp,
    /// Includes the stored images.
    pub size_bytes: u64,
}

impl SnapshotList {
    /// # Errors
    /// [`CliError`] if the output cannot be written.
    pub fn show(&self, snapshots: Vec<StoredSnapshot>) -> Result<(), CliError> {
        print_page(&Page::of_view(&ListView(snapshots), self.output.format())?)
    }
}

impl Row for StoredSnapshot {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Id", false), ("Created", false), ("Size", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![format!("{:.8}", self.id).into(), Cell::time(self.created_at), format_bytes(self.size_bytes).into()]
    }
}

/// `ring user reset-password`
#[derive(Clone, Debug, Args)]
pub struct ResetPassword {
    /// Name of the user
    #[arg(value_name = "NAME")]
    pub username: String,
    /// File with the new password; '-' prompts on a terminal, or reads standard input [default: a random password, printed once]
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Data directory of the control node on this host; read access is sufficient [env: RING_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// Removes the white space that files and pipes add to a value.
#[expect(clippy::unnecessary_wraps, reason = "the signature that clap requires")]
fn trim_value(text: &str) -> Result<String, std::convert::Infallible> {
    Ok(text.trim().to_owned())
}

/// Parses an IP address. Without a port, it gets the cluster port.
fn cluster_address(text: &str) -> Result<SocketAddr, String> {
    let with_port = text.parse().or_else(|_| text.parse().map(|ip| SocketAddr::new(ip, ring_api::CLUSTER_PORT)));
    with_port.map_err(|_| "expected an IP address with an optional port".to_owned())
}

/// A description of a snapshot.
#[derive(Clone, Debug, Serialize)]
pub struct SnapshotReport {
    /// Version of the file format.
    pub format: u32,
    /// Id of the cluster.
    pub cluster: String,
    /// Generation of the cluster.
    pub generation: String,
    /// Time of the snapshot, RFC 3339.
    pub created_at: String,
    /// Release that saved the snapshot.
    pub release: String,
    /// Index of the last log entry in the snapshot.
    pub log_index: u64,
    /// Term of that log entry.
    pub log_term: u64,
    /// Revision of the state.
    pub revision: u64,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// SHA-256 of the file without its last 32 bytes, which contain this value.
    pub sha256: String,
    /// Number of objects of each kind.
    pub counts: BTreeMap<String, u64>,
}

impl SnapshotInspect {
    /// Prints the report in the requested format.
    pub fn show(&self, report: &SnapshotReport) -> Result<(), CliError> {
        let format = self.output.format;
        if matches!(format, Format::Json | Format::Yaml) {
            return print_page(&Page::of_view(&ObjectView(report), format)?);
        }
        let facts = [
            ("cluster", report.cluster.clone()),
            ("generation", report.generation.clone()),
            ("saved", format!("{} by release {}", report.created_at, report.release)),
            ("log", format!("index {}, term {}", report.log_index, report.log_term)),
            ("revision", report.revision.to_string()),
            ("file", format!("format {}, {} bytes", report.format, report.bytes)),
            ("sha256", report.sha256.clone()),
        ];
        let facts = facts.iter().map(|(what, value)| format!("{what:<10}  {value}"));
        let counts = report.counts.iter().map(|(kind, count)| format!("  {kind:<14}  {count}"));
        let lines: Vec<_> = facts.chain(["objects".to_owned()]).chain(counts).collect();
        print_data(&lines.join("\n"))
    }
}
