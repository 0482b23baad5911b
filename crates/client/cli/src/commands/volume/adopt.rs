//! `ring volume adopt`: gives volumes the copies that they had after the snapshot of a restored cluster.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use ring_api::client::Client;
use ring_api::model::{AdoptCopy, Volume};
use ring_types::Name;

use crate::commands::namespaced::{NamespaceArg, collect_failures};
use crate::commands::resource::Purpose;
use crate::commands::transfer_wait::{WaitArgs, interruptible};
use crate::commands::volume_name::{VolumeArg, parse_names};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::Reply;

#[derive(Debug, Args)]
pub(crate) struct Adopt {
    /// Name of the volume, or NAMESPACE/NAME; the volume need not exist [default: all outdated volumes]
    #[arg(add = names(NamesOf::resource::<Volume>()))]
    volume: Option<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Id of a copy, also of a replaced one, or a unique prefix of the id [default: the current copy]
    #[arg(long, value_name = "ID", requires = "volume", value_parser = NonEmptyStringValueParser::new())]
    copy: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn run(client: &Client, Adopt { volume, scope, copy, wait }: Adopt) -> Result<Reply, CliError> {
    let mut request = AdoptCopy::default();
    request.copy = copy;
    if let Some(volume) = volume {
        let names = VolumeArg { volume, scope }.names(client, Purpose::Delete).await?;
        return adopt(client, &names, &request, wait).await;
    }
    let mut outdated = client.volume_statuses(scope.as_deref()).await?;
    outdated.retain(|status| status.outdated);
    if outdated.is_empty() {
        return Ok(Reply::line("no volume is outdated"));
    }
    let each = async {
        let mut failures = Vec::new();
        for status in &outdated {
            failures.extend(adopt(client, &parse_names(&status.namespace, &status.name)?, &request, wait).await.err());
        }
        collect_failures(outdated.len(), failures)
    };
    interruptible(each).await
}

pub(super) async fn adopt(client: &Client, names: &(Name, Name), request: &AdoptCopy, wait: WaitArgs) -> Result<Reply, CliError> {
    let (namespace, name) = names;
    match client.adopt_copy(namespace, name, request).await? {
        Some(transfer) => wait.follow(client, transfer).await,
        None => Ok(Reply::line(format!("volume {namespace}/{name} continues with its outdated copy, without the later changes"))),
    }
}
