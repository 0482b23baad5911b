//! `ring silence`: holds back alerts for a time.

use clap::Args;
use ring_api::client::Client;
use ring_types::Span;

use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{ListView, Reply};
use crate::time::{format_time, parse_duration};

#[derive(Debug, Args)]
pub(crate) struct SilenceArgs {
    /// NAMESPACE/NAME of a deployment, or one such as node/h2, volume/shop/data, namespace/shop or cluster [default: list all
    /// silences]
    target: Option<String>,
    /// Length of the silence; at most 30d
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = parse_duration, requires = "target")]
    duration: Span,
    /// End the silence now
    #[arg(long, conflicts_with = "duration", requires = "target")]
    end: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: SilenceArgs) -> Result<Reply, CliError> {
    let Some(target) = args.target else {
        return Ok(Reply::view(ListView(client.silences().await?), args.output.format));
    };
    let duration = if args.end { Span::ZERO } else { args.duration };
    let silence = client.put_silence(&target, duration).await?;
    Ok(Reply::line(if duration == Span::ZERO {
        format!("{} sends alerts again, unless another silence covers it", silence.target)
    } else {
        format!("{} sends no new alerts until {}", silence.target, format_time(silence.until))
    }))
}
