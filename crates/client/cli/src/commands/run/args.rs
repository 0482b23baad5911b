//! The options of `ring run`.

use clap::Args;
use ring_types::{Memory, Name, RuntimeKind, Span};
use serde_json::{Value, json};

use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::time::parse_duration;

/// `ring run`
#[derive(Debug, Args)]
pub(crate) struct Run {
    #[command(flatten)]
    pub(super) from: FromArgs,
    /// Name of the job [default: the name of the image, with a random end]
    #[arg(long)]
    pub(super) name: Option<Name>,
    /// Namespace of the job; it is created if it does not exist [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    pub(super) namespace: Option<Name>,
    /// Environment variable; without a value, it gets the value of this environment; can be repeated
    #[arg(short, long = "env", value_name = "KEY[=VALUE]", value_parser = parse_variable)]
    pub(super) environment: Vec<(String, String)>,
    /// Program that replaces the entrypoint and the command of the image; '' stands for none
    #[arg(long, value_name = "PROGRAM")]
    pub(super) entrypoint: Option<String>,
    /// Working directory of the program
    #[arg(short, long, value_name = "DIRECTORY")]
    pub(super) workdir: Option<String>,
    /// Mount of a volume, of an absolute path of the node, or with :ro of a relative path of this machine; can be repeated
    #[arg(short, long = "volume", value_name = "SOURCE:DESTINATION[:ro]", value_parser = parse_mount)]
    pub(super) volumes: Vec<Value>,
    /// Delete the job and its stored output when it has ended
    #[arg(long, conflicts_with = "detach")]
    pub(super) rm: bool,
    /// Runtime: docker, podman, cloud-hypervisor or process
    #[arg(long, default_value_t, conflicts_with = "source")]
    pub(super) runtime: RuntimeKind,
    /// Print the name of the job, and do not wait for its end
    #[arg(short, long)]
    pub(super) detach: bool,
    /// Time after which the job is stopped, such as 2h [default: none; with --from, 24h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(super) timeout: Option<Span>,
    /// Memory limit, such as 2Gi [default: none; with --from, that of the deployment]
    #[arg(long, value_name = "SIZE")]
    pub(super) memory: Option<Memory>,
    /// Image; with --from or --runtime process, the program
    #[arg(required_unless_present = "source")]
    pub(super) image: Option<String>,
    /// Program and arguments, also after -- [default: the command of the image]
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    pub(super) command: Vec<String>,
}

impl Run {
    /// The first word after the options. Only `--from` needs none.
    pub(super) fn image(&self) -> &str {
        self.image.as_deref().unwrap_or_default()
    }
}

pub(crate) fn parse_variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err("expected KEY=VALUE or KEY".to_owned()),
        Some((key, value)) => Ok((key.to_owned(), value.to_owned())),
        None => match std::env::var(text) {
            Ok(value) => Ok((text.to_owned(), value)),
            Err(_) => Err(format!("the variable is not set in this environment: write {text}=VALUE")),
        },
    }
}

/// A relative path becomes an upload, because a config would outlive the job.
fn parse_mount(text: &str) -> Result<Value, String> {
    let is_relative = |source: &str| !source.starts_with(['/', '~']) && (source.starts_with('.') || source.contains('/'));
    match text.split(':').collect::<Vec<_>>()[..] {
        [path, destination, "ro"] if is_relative(path) => {
            Ok(json!({ "type": "volume", "upload": path, "destination": destination, "permission": "ro" }))
        }
        [path, ..] if is_relative(path) => {
            Err("the job cannot write to this machine: write PATH:DESTINATION:ro, or use a named volume".to_owned())
        }
        _ => Ok(text.into()),
    }
}

#[derive(Debug, Args)]
pub(super) struct FromArgs {
    /// Use the image, environment, secrets and files of this deployment: its name, NAMESPACE/NAME, or the id of a version
    #[arg(long = "from", value_name = "NAME", add = names(NamesOf::Deployments))]
    pub(super) source: Option<String>,
    /// With --from: forward standard input. The job ends with this command, and its output is not stored
    #[arg(short = 'i', long, conflicts_with = "detach")]
    pub(super) stdin: bool,
    /// With --from: run the program on a terminal with the size of this one
    #[arg(short, long, conflicts_with = "detach")]
    pub(super) tty: bool,
    /// With --from: also mount the writable volumes and folders. Unless they are shared, the deployment must be stopped
    #[arg(long)]
    pub(super) with_data: bool,
}

impl FromArgs {
    pub(super) fn check_unused(&self) -> Result<(), CliError> {
        let given = [("-i", self.stdin), ("-t", self.tty), ("--with-data", self.with_data)];
        let Some((option, _)) = given.into_iter().find(|(_, is_given)| *is_given) else { return Ok(()) };
        Err(CliError::Usage(format!("{option} needs a deployment: write ring run --from NAMESPACE/NAME {option} -- COMMAND")))
    }
}
