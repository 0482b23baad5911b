//! `ring config`: configs and their contents.

use clap::Subcommand;
use ring_api::model::Config;

use super::namespaced::List;
use super::resource::{Delete, Inspect, Managed, list};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Cell, ObjectView, Reply, Row};

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// List configs
    #[command(visible_alias = "ls")]
    List(List),
    /// Show a config and its contents
    #[group(skip)]
    Inspect {
        #[command(flatten)]
        config: Inspect<Config>,
        /// Show the private contents too; needs the scope configs:write
        #[arg(long)]
        reveal: bool,
    },
    /// Delete a config
    Delete(Delete<Config>),
}

impl Managed for Config {
    type Command = ConfigCommand;

    const ABOUT: &'static str = "Manage configs";

    async fn run(context: &Context, command: ConfigCommand) -> Result<Reply, CliError> {
        let client = context.client()?;
        match command {
            ConfigCommand::List(args) => list::<Self>(&client, args).await,
            ConfigCommand::Inspect { config, reveal: false } => config.run(&client).await,
            ConfigCommand::Inspect { config, reveal: true } => {
                let revealed = client.reveal_config(config.find(&client).await?.id).await?;
                Ok(Reply::view(ObjectView(revealed), config.output.format))
            }
            ConfigCommand::Delete(args) => args.run(&client).await,
        }
    }
}

impl Row for Config {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Id", false), ("Created", false), ("Updated", false), ("Namespace", false), ("Name", false), ("Keys", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            Cell::time(self.created_at),
            Cell::time(self.updated_at),
            self.namespace.as_str().into(),
            self.name.as_str().into(),
            Cell::keep_start(self.data.keys().chain(self.binary.keys()).cloned().collect::<Vec<_>>().join(",")),
        ]
    }
}
