//! `ring run`: runs a program as a job, with its output and its exit code.

mod args;
mod attached;
mod from;
mod uploads;

use std::collections::BTreeMap;
use std::path::Path;

use ring_api::client::Client;
use ring_api::query::DeploymentQuery;
use ring_types::{Name, RuntimeKind};
use serde_json::{Value, json};

pub(crate) use self::args::{Run, parse_variable};
use self::uploads::with_uploads;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Reply, print_note, print_warning};

/// The manifest with the long forms of its mounts, after their upload.
async fn request(client: &Client, args: &Run, namespace: &Name, name: &str) -> Result<Value, CliError> {
    let written = manifest(args, namespace, name);
    if args.volumes.is_empty() { Ok(written) } else { with_uploads(client, &written, namespace).await }
}

pub(crate) async fn run(context: &Context, args: Run) -> Result<Reply, CliError> {
    if let Some(source) = &args.from.source {
        return Box::pin(from::run(&context.client()?, source, &args)).await;
    }
    args.from.check_unused()?;
    check_image(&args)?;
    let client = context.client()?;
    let name = args.name.as_ref().map_or_else(|| default_name(args.image()), ToString::to_string);
    let namespace = context.namespace(args.namespace.as_ref());
    let full_name = format!("{namespace}/{name}");
    check_unused(&client, &namespace, &name).await?;
    suggest_source(&client, &args, &namespace).await;
    let reply = client.apply(&request(&client, &args, &namespace, &name).await?, false).await?;
    reply.deployments.iter().flat_map(|applied| &applied.warnings).for_each(|warning| print_warning(warning));
    let Some(applied) = reply.deployments.first() else {
        return Err(CliError::Usage("the control node has not created the job: see its log".to_owned()));
    };
    if args.detach {
        return Ok(Reply::line(full_name.clone()).note(format!("show its output with: ring logs -f {full_name}")));
    }
    attached::run(&client, &(applied.id, full_name), args.runtime, args.rm).await
}

/// `docker compose run web` means a service. The name keeps its meaning as an image, because scripts rely on that.
async fn suggest_source(client: &Client, args: &Run, namespace: &Name) {
    let is_name = |text: &str| Name::new(text).is_ok();
    let (scope, name) = args.image().split_once('/').map_or((None, args.image()), |(scope, name)| (Some(scope), name));
    if args.runtime == RuntimeKind::Process || !is_name(name) || !scope.is_none_or(is_name) {
        return;
    }
    let namespaces = scope.into_iter().map(str::to_owned).collect();
    let query = DeploymentQuery { namespaces, name: Some(name.to_owned()), ..Default::default() };
    let found = client.deployments(&query).await.unwrap_or_default();
    let others = found.iter().filter(|one| one.image.split([':', '@']).next() != Some(args.image()));
    if let Some(one) = others.min_by_key(|one| one.namespace != namespace.as_str()) {
        let (image, namespace) = (args.image(), &one.namespace);
        print_note(&format!(
            "'{image}' is taken as an image; for the deployment, run: ring run --from {namespace}/{name} -- COMMAND"
        ));
    }
}

/// A manifest is not an image. Other tools have a command `run` for both.
fn check_image(args: &Run) -> Result<(), CliError> {
    let path = Path::new(args.image());
    let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    if args.runtime == RuntimeKind::Process || !matches!(extension, "yaml" | "yml" | "json" | "hcl" | "nomad") {
        return Ok(());
    }
    let hint = format!("apply a manifest with: ring apply {}", args.image());
    Err(CliError::Failed {
        message: format!("'{}' is a file, not an image", args.image()),
        details: Vec::new(),
        hint: Some(hint),
    })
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
    // A shell has replaced the variables of an option, so each value can come from one.
    if !environment.is_empty() {
        job["private"] = json!(["environment"]);
    }
    if !args.detach {
        job["logs"] = json!({ "live": true });
    }
    let mut command = args.command.clone();
    if args.runtime == RuntimeKind::Process {
        command.insert(0, args.image().to_owned());
    } else {
        job["image"] = args.image().into();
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
    if let Some(timeout) = args.timeout {
        job["timeout"] = json!(timeout);
    }
    if let Some(memory) = args.memory {
        job["resources"] = json!({ "limits": { "memory": memory } });
    }
    if !args.volumes.is_empty() {
        job["volumes"] = args.volumes.clone().into();
    }
    json!({ "deployments": { name: job } })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use ring_api::manifest::Manifest;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        run: Run,
    }

    fn spec(line: &[&str]) -> ring_types::Specification {
        let run = Line::try_parse_from([&["run"][..], line].concat()).unwrap().run;
        let namespace = run.namespace.clone().unwrap_or_else(|| Name::new("default").unwrap());
        let manifest = Manifest::from_json(manifest(&run, &namespace, "a").to_string().as_bytes()).unwrap();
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
