//! `ring context`: the contexts of the configuration file.

use clap::{Args, Subcommand};
use ring_config::ContextSection;
use ring_types::Name;
use serde::Serialize;

use crate::completion::{NamesOf, names};
use crate::config::edit;
use crate::context::{Context, Target};
use crate::error::CliError;
use crate::format::ListFormatArgs;
use crate::job_login::JobLogin;
use crate::output::{Cell, ListView, Reply, Row};

/// `ring context`
#[derive(Debug, Args)]
pub(crate) struct ContextArgs {
    #[command(subcommand)]
    command: Option<ContextCommand>,
}

#[derive(Debug, Subcommand)]
enum ContextCommand {
    /// List all contexts
    #[command(visible_aliases = ["list", "ls"])]
    Configs(ListFormatArgs),
    /// Print the name of the current context
    CurrentContext,
    /// Print the token that commands use
    UserToken,
    /// Select the current context
    Use {
        /// Name of the context
        name: String,
    },
    /// Set the namespace of the current context, for new objects and for names without a namespace
    SetNamespace {
        /// Name of the namespace
        #[arg(add = names(NamesOf::Namespaces))]
        namespace: Name,
    },
}

#[derive(Serialize)]
struct Entry {
    name: String,
    current: bool,
    host: String,
    scheme: String,
    port: u16,
    user: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<Name>,
}

impl Row for Entry {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Current", false),
        ("Name", false),
        ("Host", false),
        ("Scheme", false),
        ("Port", false),
        ("User", false),
        ("Namespace", false),
    ];
    const OMIT_EMPTY: &'static [&'static str] = &["Namespace"];

    fn cells(&self) -> Vec<Cell> {
        vec![
            if self.current { "*" } else { "" }.into(),
            self.name.as_str().into(),
            self.host.as_str().into(),
            self.scheme.as_str().into(),
            self.port.to_string().into(),
            self.user.as_str().into(),
            self.namespace.as_ref().map_or("", Name::as_str).into(),
        ]
    }
}

pub(crate) async fn run(context: &Context, args: ContextArgs) -> Result<Reply, CliError> {
    match args.command.unwrap_or(ContextCommand::Configs(ListFormatArgs::default())) {
        ContextCommand::Configs(output) => Ok(Reply::view(ListView(entries(context)?), output.format())),
        ContextCommand::CurrentContext => Ok(Reply::line(context.target()?.context)),
        ContextCommand::UserToken => {
            let target = context.target()?;
            if let Some(login) = JobLogin::from_env(|| target.client(None))? {
                return Ok(Reply::line(login.token().await?));
            }
            context.token(&target)?.map(Reply::line).ok_or(CliError::NotLoggedIn(target.hosts))
        }
        ContextCommand::Use { name } => switch(context, &name),
        ContextCommand::SetNamespace { namespace } => {
            let name = context.target()?.context;
            edit::set_namespace(&context.paths.config_file, &name, namespace.as_str())?;
            Ok(Reply::default().note(format!("context '{name}' now uses the namespace '{namespace}'")))
        }
    }
}

fn entries(context: &Context) -> Result<Vec<Entry>, CliError> {
    let current = context.target().map_or_default(|target| target.context);
    let entry = |(name, section): (&String, &ContextSection)| {
        Ok(Entry {
            name: name.clone(),
            current: *name == current,
            host: section.host.clone(),
            scheme: section.api.scheme.clone(),
            port: section.api.port,
            user: context.credential(&Target::stored(name, section))?.map_or_default(|stored| stored.username),
            namespace: section.namespace.clone(),
        })
    };
    context.file.contexts.iter().map(entry).collect()
}

/// Changes the current context in the file. Comments and all other content remain.
fn switch(context: &Context, name: &str) -> Result<Reply, CliError> {
    if !context.file.contexts.contains_key(name) {
        return Err(context.no_context(name));
    }
    edit::use_context(&context.paths.config_file, name)?;
    Ok(Reply::default().note(format!("context '{name}' is now the current one")))
}
