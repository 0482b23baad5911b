//! `ring certificate`: the certificates of routes.

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::Certificate;

use super::namespaced::List;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::Reply;
use crate::time::format_time;

/// `ring certificate`
#[derive(Debug, Subcommand)]
pub(crate) enum CertificateCommand {
    /// List certificates with their names, expiry, last error and next step
    #[command(visible_alias = "ls")]
    List(List),
    /// Order a certificate now, for example after a correction of its DNS record
    ///
    /// ring renews certificates and repeats failed orders automatically. ACME services limit the number of orders for a name.
    Renew(Renew),
}

#[derive(Debug, Args)]
pub(crate) struct Renew {
    /// Host of a route, such as shop.example.com
    #[arg(add = names(NamesOf::AcmeCertificates))]
    host: String,
}

pub(crate) async fn run(client: Client, command: CertificateCommand) -> Result<Reply, CliError> {
    match command {
        CertificateCommand::List(args) => {
            args.show_with_notes(&client, async |namespace| client.certificates(namespace).await, notes).await
        }
        CertificateCommand::Renew(Renew { host }) => {
            client.renew_certificate(&host).await?;
            Ok(Reply::line(format!("certificate {host} requested")).note("for the result: ring certificate list"))
        }
    }
}

/// Errors and next steps follow the table, because a column would truncate them.
fn notes(certificates: &[Certificate]) -> Vec<String> {
    if certificates.is_empty() {
        return vec!["no certificates; each host with an HTTPS route gets one: see ring route list".to_owned()];
    }
    let mut lines = Vec::new();
    for one in certificates.iter().filter(|one| one.error.is_some() || one.next_step.is_some()) {
        let expiry = one.not_after.map_or_default(|end| format!(", expiry {}", format_time(end)));
        lines.extend([String::new(), format!("{} ({}{expiry})", one.host, one.status)]);
        lines.extend(one.error.iter().map(|error| format!("  last error: {error}")));
        lines.extend(one.next_step.iter().map(|step| format!("  next step: {step}")));
        // A shell would expand the star of a wildcard.
        let host = if one.host.starts_with('*') { format!("'{}'", one.host) } else { one.host.clone() };
        lines.extend(
            one.retry_at.map(|at| format!("  next attempt: {}, or now with: ring certificate renew {host}", format_time(at))),
        );
    }
    lines
}
