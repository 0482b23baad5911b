//! Gives each resource in the list of `ring-api` its command. A kind without [`Managed`] does not compile.

use clap::Subcommand;
use ring_api::model;
use ring_api::resource::Resource;

use super::managed::Managed;
use crate::context::Context;
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;

macro_rules! groups {
    ($($kind:ident),+) => {
        #[derive(Debug, Subcommand)]
        pub(crate) enum ResourceGroup {
            $(
                #[command(subcommand, about = <model::$kind as Managed>::ABOUT)]
                $kind(<model::$kind as Managed>::Command),
            )+
        }

        impl ResourceGroup {
            pub(crate) async fn run(self, context: &Context) -> Result<Reply, CliError> {
                match self { $(Self::$kind(command) => <model::$kind as Managed>::run(context, command).await),+ }
            }
        }

        // One generic implementation would conflict with those for other types of `ring-api`, which could become resources.
        $(impl Named for model::$kind {
            const KIND: &'static str = Self::NOUN;

            fn id(&self) -> String {
                Resource::id(self).to_string()
            }

            fn full_name(&self) -> String {
                let (namespace, name) = self.names();
                format!("{namespace}/{name}")
            }

            fn short_name(&self) -> Option<&str> {
                Some(self.names().1)
            }
        })+
    };
}
ring_api::with_resources!(groups);
