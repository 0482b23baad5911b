//! `ring ingress configure`: the ingress settings of the cluster.

use std::path::Path;

use clap::{Args, ValueHint};
use ring_api::client::Client;
use ring_api::model::{ConfigureIngress, IngressSettings};
use ring_types::ingress::{DEFAULT_ACME_DIRECTORY, PortSet};

use crate::commands::secret::read_file;
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::Reply;

#[derive(Debug, Args)]
pub(crate) struct Configure {
    /// Directory of the ACME service that issues certificates; initially Let's Encrypt
    #[arg(long, value_name = "URL")]
    acme_directory: Option<String>,
    /// Contact address of the ACME account
    #[arg(long, value_name = "ADDRESS")]
    acme_email: Option<String>,
    /// PEM file with the root certificates of a private ACME service
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    acme_ca: Option<String>,
    /// Key id for external account binding, if the ACME service requires it
    #[arg(long, value_name = "ID")]
    acme_eab_key_id: Option<String>,
    /// Secret with the base64url key for external account binding
    #[arg(long, value_name = "NAMESPACE/NAME")]
    acme_eab_secret: Option<String>,
    /// Before an order, test that the name leads to an ingress node; initially true
    #[arg(long, value_name = "BOOL")]
    dns_check: Option<bool>,
    /// Load balancers that may name the address of a client, separated by commas; replaces the list
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    trusted_proxies: Option<Vec<String>>,
    /// Expect the PROXY protocol from the trusted proxies; initially false
    #[arg(long, value_name = "BOOL")]
    proxy_protocol: Option<bool>,
    /// Headers that the trusted proxies set besides X-Forwarded-For, -Proto and -Port, separated by commas; replaces the list
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    trusted_headers: Option<Vec<String>>,
    /// Ports that new TCP routes may use, such as 25,5000-5999 or none; initially 1024-65535
    #[arg(long, value_name = "PORTS")]
    tcp_ports: Option<String>,
    /// Ports that TCP routes may take over after another program has used them; initially none
    #[arg(long, value_name = "PORTS")]
    takeover_ports: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(client: &Client, args: Configure) -> Result<Reply, CliError> {
    let without_empty = |list: Vec<String>| list.iter().map(|one| one.trim().to_owned()).filter(|one| !one.is_empty()).collect();
    let body = ConfigureIngress {
        acme_directory: args.acme_directory,
        acme_email: args.acme_email,
        acme_ca: args.acme_ca.map(|path| if path.is_empty() { Ok(path) } else { read_file(Path::new(&path)) }).transpose()?,
        acme_eab_key_id: args.acme_eab_key_id,
        acme_eab_secret: args.acme_eab_secret,
        dns_check: args.dns_check,
        trusted_proxies: args.trusted_proxies.map(without_empty),
        proxy_protocol: args.proxy_protocol,
        trusted_headers: args.trusted_headers.map(without_empty),
        tcp_ports: args.tcp_ports,
        takeover_ports: args.takeover_ports,
    };
    if body == ConfigureIngress::default() {
        return Err(CliError::Usage(
            "name a setting, such as --acme-email; for the current values: ring ingress status".to_owned(),
        ));
    }
    let settings = client.configure_ingress(&body).await?.object;
    let notice = body.acme_directory.is_some().then(|| acme_notice(&settings));
    let kept = if body.tcp_ports.is_some() { kept_routes(client, &settings).await } else { Vec::new() };
    Ok(notice.into_iter().fold(Reply::view(settings, args.output.format).warn(kept), Reply::note))
}

/// Names the routes that keep a port outside the setting. Not every token can list routes: then there is none.
pub(super) async fn kept_routes(client: &Client, settings: &IngressSettings) -> Vec<String> {
    let Some(allowed) = settings.tcp_ports.as_ref().and_then(|text| text.parse::<PortSet>().ok()) else { return Vec::new() };
    let routes = client.routes(None).await.unwrap_or_default();
    let kept = routes.iter().filter_map(|route| {
        let (port, namespace, name) =
            (route.listen.filter(|port| !allowed.contains(*port))?, &route.namespace, &route.deployment);
        Some(format!("deployment {namespace}/{name} keeps its route on port {port}, which new routes may not use"))
    });
    kept.collect()
}

/// Names the ACME service, because ring accepts its terms for the user.
pub(super) fn acme_notice(settings: &IngressSettings) -> String {
    let service =
        if settings.acme_directory == DEFAULT_ACME_DIRECTORY { "Let's Encrypt" } else { settings.acme_directory.as_str() };
    format!("ring orders certificates from {service}; an order accepts its terms of service")
}
