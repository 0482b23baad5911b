//! The URLs of applied routes, and hints about their requirements.

use ring_api::client::Client;
use ring_api::manifest::Manifest;
use ring_types::ingress::{RouteDefinition, RouteTls};

use super::result::PrintLine;
use crate::commands::ingress::missing_role;
use crate::error::CliError;
use crate::output::print_note;

/// Prints the routes of the field `routes`. Routes from labels can lose a conflict, so only `ring route list` shows them.
pub(super) async fn print_routes(client: &Client, manifest: &Manifest, print_line: PrintLine) -> Result<(), CliError> {
    let published: Vec<_> = manifest.deployments.iter().map(|entry| &entry.spec).filter(|spec| !spec.routes.is_empty()).collect();
    for spec in &published {
        let name = format!("{}/{}", spec.namespace, spec.name);
        for route in &spec.routes {
            let target = route.redirect.clone().unwrap_or_else(|| format!("{name}:{}", route.port));
            let rules = route.rules.names().collect::<Vec<_>>().join(", ");
            let rules = if rules.is_empty() { rules } else { format!(" ({rules})") };
            print_line(&format!("route {} -> {target}{rules}", url(route)))?;
        }
        if !spec.waits_for_checks() && spec.routes.iter().any(|route| route.redirect.is_none()) {
            print_note(&format!("hint: {name} can get requests before it is ready; add a health check"));
        }
    }
    if !published.is_empty()
        && let Some(step) = missing_role(client).await
    {
        print_note(&format!("hint: {step}"));
    }
    Ok(())
}

fn url(route: &RouteDefinition) -> String {
    let scheme = match route.tls {
        _ if route.listen.is_some() => "",
        RouteTls::Off => "http://",
        RouteTls::Auto | RouteTls::Secret(_) => "https://",
    };
    format!("{scheme}{}", route.key())
}
