//! `list`, `inspect` and `delete` for each resource, with the completion of names.

use std::marker::PhantomData;

use clap::Args;
use ring_api::client::Client;
use ring_api::resource::Resource;

use super::lookup::{Purpose, resolve_name};
use super::managed::Managed;
use crate::commands::namespaced::{List, NamespaceArg, for_each_id};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{ObjectView, Reply, Row};

pub(crate) async fn list<T: Managed + Row>(client: &Client, args: List) -> Result<Reply, CliError> {
    args.show(client, async |namespace| client.list::<T>(namespace).await).await
}

#[derive(Debug, Args)]
pub(crate) struct Inspect<T: Managed> {
    #[arg(value_name = "NAME", add = names(NamesOf::resource::<T>()))]
    #[arg(help = format!("Name of the {}, NAMESPACE/NAME, its id, or a unique prefix of the id", T::NOUN))]
    id: String,
    #[command(flatten)]
    scope: NamespaceArg,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[arg(skip)]
    kind: PhantomData<T>,
}

impl<T: Managed> Inspect<T> {
    pub(crate) async fn run(self, client: &Client) -> Result<Reply, CliError> {
        Ok(Reply::view(ObjectView(self.find(client).await?), self.output.format))
    }

    pub(crate) async fn find(&self, client: &Client) -> Result<T, CliError> {
        let namespace = self.scope.as_deref();
        let all = client.list::<T>(namespace).await?;
        let id = Resource::id(resolve_name(client, &all, namespace, &self.id, Purpose::Use)?);
        Ok(client.get::<T>(id).await?)
    }
}

#[derive(Debug, Args)]
pub(crate) struct Delete<T: Managed> {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::resource::<T>()))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    #[arg(short, long, help = format!("Delete the {} even if a deployment {} it", T::NOUN, T::USES))]
    pub(crate) force: bool,
    #[arg(skip)]
    kind: PhantomData<T>,
}

impl<T: Managed> Delete<T> {
    pub(crate) async fn run(self, client: &Client) -> Result<Reply, CliError> {
        self.run_with(client, async |object| {
            client.delete::<T>(Resource::id(object), self.force).await?;
            Ok(String::new())
        })
        .await
    }

    /// Deletes each named object with `delete`, which returns the text after "KIND NAME deleted".
    pub(crate) async fn run_with(
        &self,
        client: &Client,
        delete: impl AsyncFn(&T) -> Result<String, CliError>,
    ) -> Result<Reply, CliError> {
        let namespace = self.scope.as_deref();
        let all = client.list::<T>(namespace).await?;
        for_each_id(&self.ids, async |reference| {
            let object = resolve_name(client, &all, namespace, reference, Purpose::Delete)?;
            let details = delete(object).await?;
            Ok(format!("{} {} deleted{details}", T::NOUN, object.full_name()))
        })
        .await
    }
}
