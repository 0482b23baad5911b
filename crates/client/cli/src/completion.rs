//! Completion of commands, options and object names for shells.
//!
//! The scripts of `ring completions` run `ring` with [`VARIABLE`] for each request of the user. Names come from the cluster. If it
//! does not answer quickly, the shell gets none.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::sync::OnceLock;
use std::time::Duration;

use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};
use clap_complete::env::{CompleteEnv, EnvCompleter};
use futures::future::LocalBoxFuture;
use ring_api::client::Client;
use ring_api::query::DeploymentQuery;
use ring_api::resource::Resource;

use crate::context::{Context, single_attempt};
use crate::error::CliError;
use crate::globals::{Globals, command_index};
use crate::resolve::Named;

/// The environment variable with the name of the shell.
const VARIABLE: &str = "RING_COMPLETE";

/// Maximum time for the names. A user notices longer delays.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The words of the command line that a shell completes. They are global, because clap gives a completer only the current word.
static WORDS: OnceLock<Vec<OsString>> = OnceLock::new();

/// Prints the candidates for a shell. Returns false if this process has to run a normal command.
/// The caller passes the tree of commands, because the commands in it use this module.
pub(crate) fn answer(line: &[OsString], command: fn() -> clap::Command) -> bool {
    if std::env::var_os(VARIABLE).is_none() {
        return false;
    }
    let words = line.iter().skip_while(|word| *word != "--").skip(1).cloned().collect();
    // This function runs once.
    let _ = WORDS.set(words);
    let request = CompleteEnv::with_factory(command).var(VARIABLE);
    // A message would destroy the command line of the user.
    request.try_complete(line.to_vec(), std::env::current_dir().ok().as_deref()).unwrap_or(true)
}

/// The script that connects a shell with [`answer`].
pub(crate) fn script(shell: &dyn EnvCompleter) -> Result<String, CliError> {
    let mut script = Vec::new();
    shell.write_registration(VARIABLE, "ring", "ring", "ring", &mut script).map_err(CliError::Output)?;
    Ok(String::from_utf8_lossy(&script).trim().to_owned())
}

/// The objects whose names can be completed.
#[derive(Clone, Copy)]
pub(crate) enum NamesOf {
    AcmeCertificates,
    Deployments,
    Namespaces,
    Nodes,
    Releases,
    Resource(ListNames),
    Schedules,
}

/// Requests the full names of one kind of resource, in one or all namespaces.
type ListNames = for<'a> fn(&'a Client, Option<&'a str>) -> LocalBoxFuture<'a, Result<Vec<String>, CliError>>;

impl NamesOf {
    pub(crate) fn resource<T: Resource + Named>() -> Self {
        Self::Resource(|client, namespace| Box::pin(async move { Ok(full_names(&client.list::<T>(namespace).await?)) }))
    }
}

/// Completes the value of an argument with the names of objects.
pub(crate) fn names(of: NamesOf) -> ArgValueCompleter {
    ArgValueCompleter::new(move |current: &OsStr| {
        let request = Request::parse(WORDS.get().map_or_default(Vec::as_slice));
        let names = request.run(of).unwrap_or_default();
        matching_names(&names, &current.to_string_lossy()).into_iter().map(CompletionCandidate::new).collect::<Vec<_>>()
    })
}

/// The options of the command line that select the cluster and the namespace.
struct Request {
    globals: Globals,
    namespace: Option<String>,
}

impl Request {
    fn parse(words: &[OsString]) -> Self {
        let words: Vec<_> = words.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        // After the command, `-c` can be the option of an instance.
        let before = &words[..command_index(&words)];
        let config = value_of(&words, "--config", "--config").map(Into::into);
        Self {
            globals: Globals { context: value_of(before, "-c", "--context"), config, accept: Vec::new() },
            namespace: value_of(&words, "-n", "--namespace"),
        }
    }

    /// The names of all objects. `None` if the cluster does not answer in time.
    fn run(&self, of: NamesOf) -> Option<Vec<String>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let names = runtime.block_on(async { tokio::time::timeout(TIMEOUT, self.names(of)).await });
        // The runtime must not wait for a name server.
        runtime.shutdown_background();
        let mut names = names.ok()?.ok()?;
        if let Some(namespace) = &self.namespace {
            // With `-n`, a name needs no prefix.
            let start = format!("{namespace}/");
            for name in &mut names {
                *name = name.strip_prefix(&start).unwrap_or(name).to_owned();
            }
        }
        Some(names)
    }

    async fn names(&self, of: NamesOf) -> Result<Vec<String>, CliError> {
        let client = Context::load(self.globals.clone())?.client()?.with_patience(single_attempt(TIMEOUT));
        let namespace = self.namespace.as_deref();
        Ok(match of {
            NamesOf::AcmeCertificates => {
                client.certificates(namespace).await?.into_iter().filter(|one| one.secret.is_none()).map(|one| one.host).collect()
            }
            NamesOf::Deployments => deployments(&client, namespace).await?,
            NamesOf::Namespaces => client.namespaces().await?.into_iter().map(|namespace| namespace.name).collect(),
            NamesOf::Nodes => full_names(&client.nodes().await?),
            NamesOf::Releases => {
                full_names(&client.releases(namespace, None).await?).into_iter().collect::<BTreeSet<_>>().into_iter().collect()
            }
            NamesOf::Resource(list) => list(&client, namespace).await?,
            NamesOf::Schedules => full_names(&client.schedules(namespace).await?),
        })
    }
}

async fn deployments(client: &Client, namespace: Option<&str>) -> Result<Vec<String>, CliError> {
    let namespaces = namespace.map(str::to_owned).into_iter().collect();
    let mut names = full_names(&client.deployments(&DeploymentQuery { namespaces, ..Default::default() }).await?);
    // An update has two versions with the same name.
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

fn full_names<T: Named>(objects: &[T]) -> Vec<String> {
    objects.iter().map(Named::full_name).collect()
}

/// The last value of an option, in all its forms.
fn value_of(words: &[String], short: &str, long: &str) -> Option<String> {
    let attached = |word: &String| {
        let of_long = word.strip_prefix(long).and_then(|rest| rest.strip_prefix('='));
        let of_short = word.strip_prefix(short).filter(|rest| !short.starts_with("--") && !rest.is_empty());
        of_long.or(of_short).map(str::to_owned)
    };
    let separate = words.windows(2).rev().find(|pair| pair[0] == short || pair[0] == long).map(|pair| pair[1].clone());
    separate.or_else(|| words.iter().rev().find_map(attached))
}

/// The names that start with `current`. A name without its namespace is sufficient if it is unique.
fn matching_names(names: &[String], current: &str) -> Vec<String> {
    fn short(name: &str) -> &str {
        name.rsplit('/').next().unwrap_or(name)
    }
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for name in names {
        *counts.entry(short(name)).or_default() += 1;
    }
    let form = |name: &String| {
        let unique = Some(short(name)).filter(|short| counts.get(short) == Some(&1));
        unique.into_iter().chain([name.as_str()]).find(|form| form.starts_with(current)).map(str::to_owned)
    };
    names.iter().filter_map(form).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_as_short_as_possible() {
        let names = ["production/web", "staging/web", "staging/api"].map(str::to_owned);
        assert_eq!(matching_names(&names, ""), ["production/web", "staging/web", "api"]);
        assert_eq!(matching_names(&names, "a"), ["api"]);
        assert_eq!(matching_names(&names, "stag"), ["staging/web", "staging/api"]);
        assert!(matching_names(&names, "x").is_empty());
    }

    #[test]
    fn the_cluster_and_the_namespace_come_from_the_line() {
        let request = |line: &str| {
            let Request { globals, namespace } = Request::parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
            (globals.context, namespace, globals.config.map(|path| path.display().to_string()))
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(request("ring -c prod logs -n shop w"), (text("prod"), text("shop"), None));
        assert_eq!(request("ring --context=prod logs --namespace=shop -c 1a2b w"), (text("prod"), text("shop"), None));
        assert_eq!(request("ring logs -nshop -c 1a2b w"), (None, text("shop"), None));
        assert_eq!(request("ring --config a.toml -cprod ps"), (text("prod"), None, text("a.toml")));
        assert_eq!(request("ring"), (None, None, None));
    }
}
