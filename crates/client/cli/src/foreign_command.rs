//! The right command for a misspelt one, or for one of Docker, kubectl or Nomad.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::error::CliError;
use crate::globals::command_index;

/// Commands of other tools, and the command of ring for the same purpose. Capital letters stand for arguments.
const COMMANDS: &[(&str, &str)] = &[
    ("alloc exec", "exec NAME COMMAND"),
    ("alloc logs", "logs NAME"),
    ("alloc restart", "deployment restart NAME"),
    ("alloc status", "status NAME"),
    ("alloc stop", "deployment restart NAME"),
    ("allocs", "ps"),
    ("attach", "logs -f NAME"),
    ("cluster-info", "status"),
    ("compose down", "delete FILE"),
    ("compose exec", "exec NAME COMMAND"),
    ("compose logs", "logs NAME"),
    ("compose ls", "ps"),
    ("compose ps", "ps"),
    ("compose restart", "deployment restart NAME"),
    ("compose start", "start NAME"),
    ("compose stop", "stop NAME"),
    ("compose up", "apply FILE"),
    ("config current-context", "context"),
    ("config get-contexts", "context"),
    ("config use-context", "context use NAME"),
    ("container exec", "exec NAME COMMAND"),
    ("container inspect", "deployment inspect NAME"),
    ("container logs", "logs NAME"),
    ("container ls", "ps"),
    ("container rm", "rm NAME"),
    ("container run", "run IMAGE COMMAND"),
    ("container start", "start NAME"),
    ("container stop", "stop NAME"),
    ("cordon", "node cordon NODE"),
    ("create", "apply FILE"),
    ("create namespace", "namespace create NAME"),
    ("create ns", "namespace create NAME"),
    ("create secret", "secret create NAME"),
    ("create secret generic", "secret create NAME"),
    ("deploy", "apply FILE"),
    ("down", "delete FILE"),
    ("drain", "node drain NODE"),
    ("images", "image list"),
    ("info", "status"),
    ("ingress list", "ingress status"),
    ("ingress ls", "ingress status"),
    ("inspect", "deployment inspect NAME"),
    ("job inspect", "deployment inspect NAME"),
    ("job plan", "diff FILE"),
    ("job restart", "deployment restart NAME"),
    ("job revert", "deployment rollback NAME"),
    ("job run", "apply FILE"),
    ("job scale", "scale NAME=REPLICAS"),
    ("job status", "ps"),
    ("job start", "start NAME"),
    ("job stop", "stop NAME"),
    ("job validate", "apply --dry-run --offline FILE"),
    ("kill", "stop NAME"),
    ("list", "ps"),
    ("ls", "ps"),
    ("network connect", "network enable NAMESPACE"),
    ("network create", "namespace create NAME"),
    ("network inspect", "network status"),
    ("network list", "network status"),
    ("network ls", "network status"),
    ("network rm", "network disable NAMESPACE"),
    ("node eligibility", "node cordon NODE"),
    ("node status", "nodes"),
    ("operator raft", "cluster members"),
    ("operator snapshot", "cluster snapshot save FILE"),
    ("plan", "diff FILE"),
    ("promote", "release promote NAME"),
    ("replace", "apply --force FILE"),
    ("rerun", "deployment rerun NAME"),
    ("push", "image push IMAGE"),
    ("restart", "deployment restart NAME"),
    ("rollout history", "deployment events NAME"),
    ("rollout restart", "deployment restart NAME"),
    ("rollout status", "deployment wait NAME"),
    ("rollout undo", "deployment rollback NAME"),
    ("server members", "cluster members"),
    ("service logs", "logs NAME"),
    ("service ls", "ps"),
    ("service ps", "ps"),
    ("service rm", "rm NAME"),
    ("service scale", "scale NAME=REPLICAS"),
    ("service update", "apply FILE"),
    ("stack deploy", "apply FILE"),
    ("stack ls", "ps"),
    ("stack ps", "ps"),
    ("stack rm", "delete FILE"),
    ("stats", "deployment metrics NAME"),
    ("swarm init", "cluster init --advertise IP"),
    ("swarm join", "cluster join ADDRESS"),
    ("system info", "status"),
    ("system prune", "namespace prune NAMESPACE"),
    ("uncordon", "node uncordon NODE"),
    ("up", "apply FILE"),
    ("validate", "apply --dry-run --offline FILE"),
    ("var put", "secret create NAME"),
    ("version", "--version"),
    ("volume rm", "volume delete NAME"),
    ("wait", "deployment wait NAME"),
];

/// Types of objects in kubectl, with the commands that list and show them.
const KINDS: &[(&str, &str, &str)] = &[
    ("all daemonset daemonsets deploy deployment deployments ds job jobs po pod pods", "ps", "deployment inspect NAME"),
    ("replicaset replicasets rs service services statefulset statefulsets sts svc", "ps", "deployment inspect NAME"),
    ("no node nodes", "nodes", "node inspect NODE"),
    ("namespace namespaces ns", "namespace list", "namespace list"),
    ("secret secrets", "secret list", "secret list"),
    ("cm config configmap configmaps configs", "config list", "config inspect NAME"),
    ("persistentvolumeclaim persistentvolumeclaims pv pvc volume volumes", "volume list", "volume inspect NAME"),
    ("ev event events", "deployment events NAME", "deployment events NAME"),
];

/// Commands of other tools without one equivalent in ring, with the next step.
const ABSENT: &[(&str, &str)] = &[
    ("build", "write build in the manifest or the Compose file, then run: ring apply FILE"),
    ("cp", "copy a file with: ring exec NAME cat PATH > FILE"),
    ("edit", "change the manifest, then run: ring apply FILE"),
    ("patch", "change the manifest, then run: ring apply FILE"),
    ("pull", "nodes pull images when they need them; store a local one with: ring image push IMAGE"),
    ("rollback", "for a Compose project, use: ring release rollback NAME; for one worker: ring deployment rollback NAME"),
    ("set", "change the manifest, then run: ring apply FILE"),
];

/// Options of other tools, with their command of ring.
const OPTIONS: &[(&str, &str, &str)] = &[
    ("agent", "--dev", "start a node for development with: ring dev"),
    ("agent", "-d", "start a node for development with: ring dev"),
    ("exec", "--user", "the command runs as the user of the instance; set config.user in the manifest"),
    ("exec", "-e", "set variables with: ring exec NAME env KEY=VALUE COMMAND"),
    ("exec", "-u", "the command runs as the user of the instance; set config.user in the manifest"),
    ("logs", "--previous", "include the output of earlier instances with: ring logs NAME --all"),
    ("logs", "-p", "include the output of earlier instances with: ring logs NAME --all"),
    ("ps", "--filter", "filter with: ring deployment list --status STATUS -l KEY=VALUE"),
    ("ps", "--format", "select the format with -o, for example: ring ps -o json"),
    ("ps", "-f", "filter with: ring deployment list --status STATUS -l KEY=VALUE"),
    ("run", "--publish", "publish ports in a manifest, then run: ring apply FILE"),
    ("run", "-p", "publish ports in a manifest, then run: ring apply FILE"),
    ("scale", "--replicas", "write the number after the name: ring scale NAME=REPLICAS"),
    ("stop", "--time", "set the time between SIGTERM and SIGKILL with stop_grace in the manifest"),
    ("stop", "-t", "set the time between SIGTERM and SIGKILL with stop_grace in the manifest"),
];

/// Explains why clap has rejected a command line. `None` if the message of clap is sufficient.
pub(crate) fn explain(error: &clap::Error, line: &[OsString]) -> Option<CliError> {
    let text = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        // The most similar text is the last one.
        Some(ContextValue::Strings(texts)) => texts.last().cloned(),
        _ => None,
    };
    let words = command_words(line);
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let wrong = text(ContextKind::InvalidSubcommand)?;
            let end = words.iter().position(|word| *word == wrong)?;
            let hint = hint_for(&words).unwrap_or_else(|| match text(ContextKind::SuggestedSubcommand) {
                Some(right) => format!("did you mean: ring {}", [&words[..end], &[right]].concat().join(" ")),
                None => format!("list the commands with: ring {}", [&words[..end], &["--help".to_owned()]].concat().join(" ")),
            });
            let message = format!("'ring {}' is not a command", words[..=end].join(" ").escape_debug());
            Some(CliError::Failed { message, details: Vec::new(), hint: Some(hint) })
        }
        ErrorKind::UnknownArgument => {
            let (command, option) = (words.first()?, text(ContextKind::InvalidArg)?);
            let (.., hint) = OPTIONS.iter().find(|(of, known, _)| of == command && *known == option)?;
            let message = format!("'ring {command}' has no option {option}");
            Some(CliError::Failed { message, details: Vec::new(), hint: Some((*hint).to_owned()) })
        }
        ErrorKind::TooManyValues if words.first()? == "apply" && text(ContextKind::InvalidArg)? == "--dry-run" => {
            let offline = if text(ContextKind::InvalidValue)? == "client" { " --offline" } else { "" };
            let hint = Some(format!("use: ring apply --dry-run{offline} FILE"));
            Some(CliError::Failed { message: "--dry-run takes no value".to_owned(), details: Vec::new(), hint })
        }
        _ => None,
    }
}

/// The next step for `delete NAME`, `delete KIND NAME` and `delete KIND/NAME`.
pub(crate) fn delete_hint(first: &str, next: Option<&str>) -> String {
    let (kind, name) = first.split_once('/').unwrap_or((first, next.unwrap_or("NAME")));
    let list = KINDS.iter().find(|(names, ..)| names.split(' ').any(|known| known == kind)).map(|(_, list, _)| *list);
    match (list, list.and_then(|list| list.strip_suffix(" list"))) {
        (_, Some(group)) => format!("use: ring {group} delete {name}"),
        (Some("nodes"), _) => format!("use: ring node remove {name}"),
        (Some("ps"), _) => format!("delete the deployment with all its instances with: ring rm {name}"),
        _ => format!("delete a deployment by its name with: ring rm {first}"),
    }
}

/// The words after the program and the global options.
fn command_words(line: &[OsString]) -> Vec<String> {
    let mut words: Vec<_> = line.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    words.split_off(command_index(&words))
}

/// The next step for a command of another tool.
fn hint_for(words: &[String]) -> Option<String> {
    let first = words.first()?.as_str();
    if let Some((_, reason)) = ABSENT.iter().find(|(command, _)| *command == first) {
        return Some((*reason).to_owned());
    }
    if matches!(first, "get" | "describe") {
        return Some(with_argument(kubectl_command(words), words.get(2..).unwrap_or_default()));
    }
    // The longest command is the most specific one.
    let matches =
        |command: &str| command.split(' ').zip(words).filter(|(known, word)| known == word).count() == command.split(' ').count();
    let (command, right) = COMMANDS.iter().filter(|(command, _)| matches(command)).max_by_key(|(command, _)| command.len())?;
    Some(with_argument(right, &words[command.split(' ').count()..]))
}

/// The command for `get KIND [NAME]` and `describe KIND NAME`.
fn kubectl_command(words: &[String]) -> &'static str {
    let kind = words.get(1).map_or_default(|word| word.split('/').next().unwrap_or(word).to_lowercase());
    let known = KINDS.iter().find(|(names, ..)| names.split(' ').any(|name| name == kind));
    let has_name = words.get(2).is_some_and(|word| !word.starts_with('-'));
    known.map_or("ps", |(_, list, inspect)| if has_name { inspect } else { list })
}

/// The command with the first argument of the user in place of the first placeholder.
fn with_argument(command: &str, rest: &[String]) -> String {
    let is_plain = |word: &&String| {
        word.starts_with(|c: char| c.is_alphanumeric() || matches!(c, '.' | '/'))
            && word.chars().all(|c| c.is_alphanumeric() || matches!(c, '.' | '/' | '-' | '_'))
    };
    let is_placeholder = |word: &str| word.starts_with(|c: char| c.is_ascii_uppercase());
    let mut argument = rest.iter().find(|word| !word.starts_with('-')).filter(is_plain).map(|word| without_kind(word));
    let words = command.split(' ').map(|word| match argument.take_if(|_| is_placeholder(word)) {
        Some(argument) => word.replacen(word.split('=').next().unwrap_or(word), argument, 1),
        None => word.to_owned(),
    });
    format!("use: ring {}", words.collect::<Vec<_>>().join(" "))
}

/// `deployment/web` in kubectl is `web` in ring.
fn without_kind(word: &str) -> &str {
    let is_kind = |kind: &str| KINDS.iter().any(|(names, ..)| names.split(' ').any(|name| name == kind));
    word.split_once('/').filter(|(kind, _)| is_kind(kind)).map_or(word, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::args::Cli;

    fn report(line: &str) -> Option<(String, String)> {
        let line: Vec<_> = line.split(' ').map(OsString::from).collect();
        let report = explain(&Cli::try_parse_from(&line).unwrap_err(), &line)?.report();
        Some((report.message, report.hint.unwrap()))
    }

    #[test]
    fn commands_of_other_tools_lead_to_the_right_one() {
        for (line, command) in [
            ("up", "apply FILE"),
            ("up release.yaml", "apply release.yaml"),
            ("create -f release.yaml", "apply release.yaml"),
            ("deploy shop.yaml", "apply shop.yaml"),
            ("get pods", "ps"),
            ("network ls", "network status"),
            ("get pods -n shop", "ps"),
            ("get deployment web", "deployment inspect web"),
            ("describe node host-1", "node inspect host-1"),
            ("get secrets", "secret list"),
            ("job run release.nomad", "apply release.nomad"),
            ("job status", "ps"),
            ("node status", "nodes"),
            ("rollout restart deployment/web", "deployment restart web"),
            ("kill web", "stop web"),
            ("job stop web", "stop web"),
            ("create namespace shop", "namespace create shop"),
            ("create secret generic key", "secret create key"),
            ("volume rm data", "volume delete data"),
            ("service scale web=3", "scale NAME=REPLICAS"),
            ("-c prod drain host-1", "node drain host-1"),
        ] {
            let (_, hint) = report(&format!("ring {line}")).unwrap();
            assert_eq!(hint, format!("use: ring {command}"), "{line}");
        }
        assert!(report("ring pull").unwrap().1.contains("nodes pull images"));
        assert!(report("ring rollback").unwrap().1.contains("ring release rollback"));
    }

    #[test]
    fn a_misspelt_command_is_corrected() {
        let (message, hint) = report("ring aply x.yaml").unwrap();
        assert_eq!((message.as_str(), hint.as_str()), ("'ring aply' is not a command", "did you mean: ring apply"));
        assert_eq!(report("ring node lsit").unwrap().1, "did you mean: ring node list");
        assert_eq!(report("ring node xyz").unwrap().1, "list the commands with: ring node --help");
    }

    #[test]
    fn every_suggested_command_exists() {
        let suggested =
            COMMANDS.iter().map(|(_, right)| *right).chain(KINDS.iter().flat_map(|(_, list, inspect)| [*list, *inspect]));
        for right in suggested {
            let mut command = Cli::command();
            for word in right.split(' ').take_while(|word| word.starts_with(|c: char| c.is_ascii_lowercase())) {
                command = command.find_subcommand(word).unwrap_or_else(|| panic!("ring {right}")).clone();
            }
        }
        for (foreign, _) in COMMANDS {
            assert!(Cli::try_parse_from(["ring"].into_iter().chain(foreign.split(' '))).is_err(), "ring {foreign} exists");
        }
    }
}
