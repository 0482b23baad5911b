//! `ring run`: runs a program as a job, with its output and its exit code.

mod attached;

use std::collections::BTreeMap;
use std::path::Path;

use clap::Args;
use ring_api::client::{ApplyOptions, Client};
use ring_api::query::DeploymentQuery;
use ring_types::{Name, RuntimeKind};
use serde_json::{Value, json};

use super::apply::load;
use super::apply::prepare::{self, Builds};
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Reply, print_warning};

/// `ring run`
#[derive(Debug, Args)]
pub(crate) struct Run {
    /// Name of the job [default: the name of the image, with a random end]
    #[arg(long)]
    name: Option<Name>,
    /// Namespace of the job; it is created if it does not exist [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<Name>,
    /// Environment variable; without a value, it gets the value of this environment; can be repeated
    #[arg(short, long = "env", value_name = "KEY[=VALUE]", value_parser = parse_variable)]
    environment: Vec<(String, String)>,
    /// Program that replaces the entrypoint and the command of the image; '' stands for none
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    /// Working directory of the program
    #[arg(short, long, value_name = "DIRECTORY")]
    workdir: Option<String>,
    /// Mount of a volume, of an absolute path of the node, or with :ro of a relative path of this machine; can be repeated
    #[arg(short, long = "volume", value_name = "SOURCE:DESTINATION[:ro]", value_parser = parse_mount)]
    volumes: Vec<Value>,
    /// Delete the job and its stored output when it has ended
    #[arg(long, conflicts_with = "detach")]
    rm: bool,
    /// Runtime: docker, podman, cloud-hypervisor or process
    #[arg(long, default_value_t)]
    runtime: RuntimeKind,
    /// Print the name of the job, and do not wait for its end
    #[arg(short, long)]
    detach: bool,
    /// Image; with --runtime process, the program
    image: String,
    /// Program and arguments, also after -- [default: the command of the image]
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) fn parse_variable(text: &str) -> Result<(String, String), String> {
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

/// The manifest with the long forms of its mounts, after their upload.
async fn request(client: &Client, args: &Run, namespace: &Name, name: &str) -> Result<Value, CliError> {
    let written = manifest(args, namespace, name);
    if args.volumes.is_empty() {
        return Ok(written);
    }
    let mut loaded = load::from_options(&written, namespace).map_err(|error| {
        let error = load::in_file("the options of the job", error);
        CliError::Failed { message: error.to_string(), details: error.details(), hint: Some("see: ring run --help".to_owned()) }
    })?;
    prepare::for_apply(client, &mut loaded, &ApplyOptions::default(), Builds::Run).await?;
    Ok(loaded.json)
}

pub(crate) async fn run(context: &Context, args: Run) -> Result<Reply, CliError> {
    check_image(&args)?;
    let client = context.client()?;
    let name = args.name.as_ref().map_or_else(|| default_name(&args.image), ToString::to_string);
    let namespace = context.namespace(args.namespace.as_ref());
    let full_name = format!("{namespace}/{name}");
    check_unused(&client, &namespace, &name).await?;
    let reply = client.apply(&request(&client, &args, &namespace, &name).await?, false).await?;
    reply.deployments.iter().flat_map(|applied| &applied.warnings).for_each(|warning| print_warning(warning));
    let Some(applied) = reply.deployments.first() else {
        return Err(CliError::Usage(
            "the control node has not created the job: update it to the release of this client".to_owned(),
        ));
    };
    if args.detach {
        return Ok(Reply::line(full_name.clone()).note(format!("show its output with: ring logs -f {full_name}")));
    }
    attached::run(&client, &(applied.id, full_name), args.runtime, args.rm).await
}

/// A manifest is not an image. Other tools have a command `run` for both.
fn check_image(args: &Run) -> Result<(), CliError> {
    let path = Path::new(&args.image);
    let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    if args.runtime == RuntimeKind::Process || !matches!(extension, "yaml" | "yml" | "json" | "hcl" | "nomad") {
        return Ok(());
    }
    let hint = format!("apply a manifest with: ring apply {}", args.image);
    Err(CliError::Failed { message: format!("'{}' is a file, not an image", args.image), details: Vec::new(), hint: Some(hint) })
}

/// A new job must not replace an existing deployment.
async fn check_unused(client: &Client, namespace: &Name, name: &str) -> Result<(), CliError> {
    let query = DeploymentQuery { namespaces: vec![namespace.to_string()], name: Some(name.to_owned()), ..Default::default() };
    if client.deployments(&query).await?.is_empty() {
        return Ok(());
    }
    Err(CliError::Failed {
        message: format!("deployment '{namespace}/{name}' exists already"),
        details: Vec::new(),
        hint: Some(format!("select another --name, or delete it with: ring rm {namespace}/{name}")),
    })
}

/// The name of the program or image without its directory, tag and digest, with a random end.
fn default_name(image: &str) -> String {
    const MAX_LENGTH: usize = 40;
    let last = image.rsplit('/').next().unwrap_or(image);
    let base = last.split([':', '@']).next().unwrap_or(last);
    let allowed = base.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    let base: String = allowed.skip_while(|c| !c.is_ascii_alphanumeric()).take(MAX_LENGTH).collect();
    let base = if base.is_empty() { "job" } else { &base };
    format!("{base}-{:06x}", rand::random::<u32>() & 0x00ff_ffff)
}

fn manifest(args: &Run, namespace: &Name, name: &str) -> Value {
    let environment: BTreeMap<_, _> = args.environment.iter().cloned().collect();
    let mut job = json!({
        "name": name, "namespace": namespace, "kind": "job", "runtime": args.runtime.as_str(), "environment": environment,
    });
    let mut command = args.command.clone();
    if args.runtime == RuntimeKind::Process {
        command.insert(0, args.image.clone());
    } else {
        job["image"] = args.image.as_str().into();
    }
    if !command.is_empty() {
        job["command"] = command.into();
    }
    if let Some(program) = &args.entrypoint {
        job["entrypoint"] = if program.is_empty() { json!([]) } else { json!([program]) };
    }
    if let Some(directory) = &args.workdir {
        job["working_dir"] = directory.as_str().into();
    }
    if !args.volumes.is_empty() {
        job["volumes"] = args.volumes.clone().into();
    }
    json!({ "deployments": { name: job } })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use ring_api::manifest::ParsedManifest;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        run: Run,
    }

    fn spec(line: &[&str]) -> ring_types::Specification {
        let run = Line::try_parse_from([&["run"][..], line].concat()).unwrap().run;
        let namespace = run.namespace.clone().unwrap_or_else(|| Name::new("default").unwrap());
        let manifest = ParsedManifest::from_json(manifest(&run, &namespace, "a").to_string().as_bytes()).unwrap();
        manifest.deployments[0].spec.clone()
    }

    #[test]
    fn words_after_the_image_belong_to_the_command() {
        let shell = spec(&["-e", "A=b=c", "alpine:3", "sh", "-c", "echo $A --rm", "--", "-e"]);
        assert_eq!((shell.image.as_str(), shell.namespace.as_str()), ("alpine:3", "default"));
        assert_eq!(shell.command, ["sh", "-c", "echo $A --rm", "--", "-e"]);
        assert_eq!(shell.environment["A"], ring_types::EnvValue::Plain("b=c".into()));
        assert_eq!(spec(&["alpine", "--", "ls", "-l"]).command, ["ls", "-l"]);
        let process = spec(&["--runtime", "process", "-n", "ci", "make", "-j", "2"]);
        assert_eq!((process.image.as_str(), process.namespace.as_str()), ("", "ci"));
        assert_eq!(process.command, ["make", "-j", "2"]);
    }

    #[test]
    fn a_name_comes_from_the_image() {
        for (image, base) in [("registry:5000/team/app:1.2@sha256:ab", "app-"), ("/usr/bin/make", "make-"), ("_:x", "job-")] {
            let name = default_name(image);
            assert!(name.starts_with(base) && Name::new(&name).is_ok(), "{name}");
        }
        assert!(parse_variable("=x").is_err() && parse_variable("RING_NO_SUCH_VARIABLE").is_err());
    }
}
