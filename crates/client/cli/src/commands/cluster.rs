//! `ring cluster`: the cluster and its control nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{ClusterStatus, CreateJoinToken, JoinRole, Member, MemberRole, NodeDetails, NodeProblem, OpenProblem};
use ring_types::{DataFormat, MemberId, Span};
use serde::Serialize;

use super::audit::AuditArgs;
use super::authority::{self, CaCommand};
use super::backup::backup_problems;
use super::image::missing_lines;
use super::node_info::problem_lines;
use super::snapshot::{self, SnapshotCommand};
use super::watch::show_list;
use crate::context::{Context, single_attempt};
use crate::error::CliError;
use crate::format::{Format, ListArgs, OutputArgs};
use crate::node::{ClusterInit, ClusterJoin, ClusterRecover, JoinAs};
use crate::output::{ListView, ObjectView, Reply, TerminalInfo, View};
use crate::resolve::resolve;
use crate::rows::problem_list;
use crate::time::{format_time, parse_duration};

/// Timeout for the nodes and backups in the status.
const PROBLEMS_TIMEOUT: Duration = Duration::from_secs(5);

/// `ring cluster`
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Create a cluster on this host and start its first control node
    Init(ClusterInit),
    /// Join a cluster and start this host as a node or control node
    Join(ClusterJoin),
    /// Manage join tokens, which admit hosts to the cluster
    #[command(subcommand)]
    Token(TokenCommand),
    /// Show cluster health: leader, quorum and replication lag
    Status(OutputArgs),
    /// List control nodes
    Members(ListArgs),
    /// Make a control node a voter
    Promote(MemberArg),
    /// Remove a control node from the cluster
    Remove(MemberArg),
    /// Remove the control node that handles this request from the cluster
    Leave,
    /// Show the audit log of the cluster and of all namespaces
    Audit(AuditArgs),
    /// Transfer the leadership to another control node
    TransferLeader(Transfer),
    /// Save, check and restore snapshots of the cluster state
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Recover from permanent quorum loss, or continue from an old copy of the data
    ///
    /// If `ring status` reports an old copy, run this on any control node while it runs. The other control nodes stay.
    ///
    /// After a quorum loss, stop this control node first. The command shows what will be lost, and asks for confirmation. The cluster then gets a new
    /// generation, with this host as its only control node. It rejects the other control nodes, which have to join
    /// again. Use the surviving control node with the newest log entry, which `--dry-run` shows.
    Recover(ClusterRecover),
    /// Manage the certificate authority, which signs the certificates of all hosts
    #[command(subcommand)]
    Ca(CaCommand),
}

/// `ring cluster token`
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a join token; it is shown once, and alone on standard output
    Create(Create),
    /// List join tokens, without their secrets
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Revoke a join token
    Revoke(Revoke),
}

#[derive(Debug, Args)]
pub(crate) struct MemberArg {
    /// Name or id of the control node
    member: String,
}

#[derive(Debug, Args)]
pub(crate) struct Transfer {
    /// Name or id of the new leader [default: the control node with the newest log entries]
    #[arg(long)]
    to: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Role of the hosts that the token admits
    #[arg(long, value_enum, default_value_t)]
    role: JoinAs,
    /// Token lifetime
    #[arg(short, long, value_name = "DURATION", default_value = "1d", value_parser = parse_duration)]
    expires: Span,
    /// Number of hosts that the token admits [default: unlimited]
    #[arg(long)]
    uses: Option<u32>,
    /// Admit one host as this existing or removed node, with its name, data, instances and their secrets
    #[arg(long, value_name = "NODE", conflicts_with = "uses")]
    replace: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Revoke {
    /// Id of the token, or a unique prefix of the id
    id: String,
}

pub(crate) async fn run(context: &Context, command: ClusterCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        ClusterCommand::Snapshot(SnapshotCommand::Save(args)) => snapshot::save(&client.any_format(), &args).await,
        ClusterCommand::Init(_) | ClusterCommand::Join(_) | ClusterCommand::Recover(_) | ClusterCommand::Snapshot(_) => {
            Err(CliError::Usage("this command needs a build of ring with the feature 'node'".to_owned()))
        }
        ClusterCommand::Ca(command) => authority::run(&client, command).await,
        ClusterCommand::Token(command) => token(&client, command).await,
        ClusterCommand::Status(output) => status(&client, output.format, None, false).await,
        ClusterCommand::Members(args) => show_list(args, async || client.members().await).await,
        ClusterCommand::Promote(args) => {
            let member = find(&client, &args.member).await?;
            client.promote(member.id).await?;
            let reply = Reply::line(format!("control node {} ({}) promoted", member.id, member.name));
            Ok(reply.warn(voter_warning_after_change(&client).await))
        }
        ClusterCommand::Remove(args) => {
            let member = find(&client, &args.member).await?;
            remove(&client, member.id, &member.name).await
        }
        ClusterCommand::Leave => {
            let status = client.cluster().await?;
            let name = status.members.iter().find(|m| m.id == status.member).map_or_default(|m| m.name.clone());
            remove(&client, status.member, &name).await
        }
        ClusterCommand::Audit(audit_args) => {
            Ok(Reply::view(ListView(client.cluster_audit(&audit_args.query()).await?), audit_args.output.format))
        }
        ClusterCommand::TransferLeader(args) => {
            let to = match args.to {
                Some(reference) => Some(find(&client, &reference).await?.id),
                None => None,
            };
            client.transfer_leader(to).await?;
            Ok(Reply::default().note("the leadership transfer has started; show the leader with: ring cluster status"))
        }
    }
}

/// `check` turns a critical problem into exit code 1.
pub(crate) async fn status(client: &Client, format: Format, namespace: Option<&str>, check: bool) -> Result<Reply, CliError> {
    // The status shows the way out of different formats.
    let client = &client.any_format();
    let status = match client.cluster().await {
        // A token for one namespace cannot read the cluster, but its own problems.
        Err(error) if error.status() == Some(403) && !format.is_for_programs() => {
            let problems = client.problems(namespace).await.map_err(|own| if namespace.is_some() { own } else { error })?;
            let reply = Reply::line(problem_list(&problems)).exit(u8::from(check && problems.iter().any(|one| one.critical)));
            return Ok(reply.note("these are only the problems that this token may read; the rest needs the scope cluster:read"));
        }
        status => status?,
    };
    let client = client.clone().with_patience(single_attempt(PROBLEMS_TIMEOUT));
    // The status also has to appear without a quorum, and for users who may not read problems.
    let (problems, unread_problems) = match if status.quorum { Some(client.problems(namespace).await) } else { None } {
        Some(Err(error)) if check => return Err(error.into()),
        Some(Err(error)) => (None, error.retryable().then(|| format!("cannot read the problems: {error}"))),
        Some(Ok(problems)) => (Some(problems), None),
        None => (None, None),
    };
    let is_critical = problems.as_ref().is_none_or(|all| all.iter().any(|one| one.critical));
    // The JSON has the separate lists too.
    let (nodes, (backup_problems, unread_backups), images) = if status.quorum && (problems.is_none() || format.is_for_programs())
    {
        tokio::join!(client.nodes_with_details(), backup_problems(&client), client.images(None))
    } else {
        (Ok(Vec::new()), (Vec::new(), None), Ok(Vec::new()))
    };
    let unread = nodes
        .as_ref()
        .err()
        .filter(|error| error.retryable())
        .map(|error| format!("cannot read the problems of the nodes: {error}"));
    let unread_images =
        images.as_ref().err().filter(|error| error.retryable()).map(|error| format!("cannot read the stored images: {error}"));
    let image_problems = missing_lines(&images.unwrap_or_default());
    let other_format = format_warning(&status);
    Ok(Reply::view(StatusView { status, problems, nodes: nodes.unwrap_or_default(), backup_problems, image_problems }, format)
        .exit(u8::from(check && is_critical))
        .warn(other_format)
        .warn(unread_problems)
        .warn(unread)
        .warn(unread_backups)
        .warn(unread_images))
}

async fn find(client: &Client, reference: &str) -> Result<Member, CliError> {
    let members = client.members().await?;
    resolve(&members, reference).cloned()
}

async fn remove(client: &Client, id: MemberId, name: &str) -> Result<Reply, CliError> {
    client.remove_member(id).await?;
    Ok(Reply::line(format!("control node {id} ({name}) removed")).warn(voter_warning_after_change(client).await))
}

/// A warning about the number of voters after a change. `None` if the members cannot be read.
async fn voter_warning_after_change(client: &Client) -> Option<String> {
    client.members().await.ok().and_then(|members| voter_warning(&members))
}

/// An even number of voters tolerates no more failures than one voter less.
pub(super) fn voter_warning(members: &[Member]) -> Option<String> {
    match members.iter().filter(|member| member.role == MemberRole::Voter).count() {
        2 => Some("the cluster has 2 voters: if one fails, it rejects all writes; add a third control node".to_owned()),
        votes if votes > 0 && votes % 2 == 0 => {
            Some(format!("the cluster has {votes} voters, which tolerate no more failures than {}; add or remove one", votes - 1))
        }
        _ => None,
    }
}

async fn token(client: &Client, command: TokenCommand) -> Result<Reply, CliError> {
    match command {
        TokenCommand::Create(args) => {
            let role = match args.role {
                JoinAs::Agent => JoinRole::Agent,
                JoinAs::Control => JoinRole::Control,
            };
            let request = CreateJoinToken { role, expires_in: Some(args.expires), uses: args.uses };
            let created = match &args.replace {
                Some(node) => replacement_token(client, node, &request).await?,
                None => client.create_join_token(&request).await?.object,
            };
            let until = created.expires_at.map_or_default(|time| format!(", valid until {}", format_time(time)));
            let reply = Reply::line(created.token.unwrap_or_default())
                .note(format!("join token created (id {}, role {}{until}); it is not shown again", created.id, created.role));
            let Some(command) = created.join_command else { return Ok(reply) };
            let reply = reply.note(format!("run on the new host: {command}"));
            let reply = reply.note("for a service, write `ring host install join` in place of `ring cluster join`");
            Ok(match install_command(&command) {
                Some(command) => reply.note(format!("or install ring there and join with one command: {command}")),
                None => reply,
            })
        }
        TokenCommand::List(args) => show_list(args, async || client.join_tokens().await).await,
        TokenCommand::Revoke(args) => {
            let tokens = client.join_tokens().await?;
            let token = resolve(&tokens, &args.id)?;
            client.revoke_join_token(token.id).await?;
            Ok(Reply::line(format!("join token {} revoked", token.id)))
        }
    }
}

/// Creates a token for the replacement of a node.
pub(super) async fn replacement_token(
    client: &Client,
    node: &str,
    request: &CreateJoinToken,
) -> Result<ring_api::model::JoinToken, CliError> {
    Ok(client.create_replacement_token(node, request).await?.object)
}

/// The command that installs this release on a new host and joins the cluster. Only programs of a release know its address.
fn install_command(join_command: &str) -> Option<String> {
    let (url, arguments) = (option_env!("RING_INSTALL_URL")?, join_command.strip_prefix("ring cluster ")?);
    Some(format!("curl -fsSL {url}/install.sh | sudo sh -s -- {arguments}"))
}

/// The remedy if this program has another data format than the control node that answers.
fn format_warning(status: &ClusterStatus) -> Option<String> {
    let format = DataFormat::of(status.level_of_release);
    if format == DataFormat::CURRENT {
        return None;
    }
    let problem = ring_api::format::mismatch(Some(DataFormat::CURRENT), Some(format));
    Some(format!("{}, so other commands fail\nhint: {}", problem.detail, problem.hint.unwrap_or_default()))
}

/// The control nodes with another data format.
fn describe_lagging(status: &ClusterStatus) -> Option<String> {
    let names = status.lagging.join(", ");
    (!names.is_empty()).then(|| format!("{}, but not on {names}; run: ring host upgrade", status.level))
}

/// The view of `ring cluster status`, for tests.
#[cfg(test)]
pub(crate) fn status_view(status: ClusterStatus) -> impl View {
    StatusView { status, problems: None, nodes: Vec::new(), backup_problems: Vec::new(), image_problems: Vec::new() }
}

/// The cluster status: problems, properties, and a table of the control nodes.
struct StatusView {
    status: ClusterStatus,
    /// None if the control node has not sent the list.
    problems: Option<Vec<OpenProblem>>,
    nodes: Vec<NodeDetails>,
    backup_problems: Vec<String>,
    image_problems: Vec<String>,
}

/// The status in JSON and YAML.
#[derive(Serialize)]
struct StatusObject<'a> {
    #[serde(flatten)]
    status: &'a ClusterStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<&'a [OpenProblem]>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    node_problems: BTreeMap<&'a str, &'a [NodeProblem]>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    backup_problems: &'a [String],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    image_problems: &'a [String],
}

impl View for StatusView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        let status = &self.status;
        if matches!(format, Format::Json | Format::Yaml) {
            let affected = self.nodes.iter().filter(|details| !details.problems.is_empty());
            let node_problems = affected.map(|details| (details.node.name.as_str(), details.problems.as_slice())).collect();
            let Self { backup_problems, image_problems, .. } = self;
            return ObjectView(StatusObject {
                status,
                problems: self.problems.as_deref(),
                node_problems,
                backup_problems,
                image_problems,
            })
            .render(format, terminal);
        }
        let name = |id: MemberId| status.members.iter().find(|m| m.id == id).map_or("?", |m| m.name.as_str());
        let leader = status.leader.map_or_else(|| "none".to_owned(), |id| format!("{} ({id})", name(id)));
        let facts = [
            ("cluster", status.id.to_string()),
            ("generation", if status.generation.is_empty() { "1".to_owned() } else { status.generation.clone() }),
            ("quorum", if status.quorum { "yes".to_owned() } else { "NO: the cluster rejects writes".to_owned() }),
            ("leader", leader),
            ("answered by", format!("{} ({})", name(status.member), status.member)),
            ("nodes", format!("{} of {} ready", status.nodes.ready, status.nodes.total)),
            ("revision", status.revision.to_string()),
            ("state digest", status.state_digest.clone()),
        ];
        let authority = (!status.authority.is_empty()).then(|| ("authority", status.authority.clone()));
        let mut lines: Vec<_> = self.problems.iter().map(|all| problem_list(all) + "\n").collect();
        lines.extend(facts.iter().chain(&authority).map(|(what, value)| format!("{what:<12}  {value}")));
        let rotation = status
            .authority_rotation
            .iter()
            .map(|rotation| format!("{:<12}  {}", "rotation", authority::describe_rotation(rotation)));
        lines.extend(rotation);
        if !status.privileged_namespaces.is_empty() {
            let names = status.privileged_namespaces.join(", ");
            lines.push(format!("{:<12}  {names}: deploying there gives root access to hosts", "privileged"));
        }
        lines.extend(describe_lagging(status).map(|text| format!("{:<12}  {text}", "data format")));
        lines.extend(voter_warning(&status.members).map(|advice| format!("{:<12}  {advice}", "votes")));
        lines.extend(self.nodes.iter().flat_map(problem_lines).map(|line| format!("{:<12}  {line}", "problem")));
        lines.extend(self.backup_problems.iter().chain(&self.image_problems).map(|line| format!("{:<12}  {line}", "problem")));
        lines.push(String::new());
        lines.push(ListView(status.members.clone()).render(format, terminal)?);
        Ok(lines.join("\n"))
    }
}
