//! `ring logs --requests`: the access logs of all ingress nodes.

use ring_api::client::Client;
use ring_api::model::LoggedRequest;
use ring_api::query::HistoryQuery;
use ring_types::Name;

use crate::amounts::counted;
use crate::commands::deployment::lookup::find_in;
use crate::commands::past::{incomplete, split_names, unknown_names};
use crate::error::CliError;
use crate::output::{Reply, printable};
use crate::resolve::short_id;
use crate::rows::latency;
use crate::time::format_time;

pub(super) async fn run(
    client: &Client,
    (scope, deployments): (Option<&str>, &[String]),
    mut query: HistoryQuery,
    is_raw: bool,
) -> Result<Reply, CliError> {
    let (mut namespace, names) = split_names(scope, deployments)?;
    if let Some(first) = names.first().filter(|_| namespace.is_none()) {
        namespace = Some(find_in(client, None, first).await?.namespace);
    }
    let namespace =
        Name::new(&namespace.unwrap_or_default()).map_err(|error| CliError::Usage(format!("the namespace {error}")))?;
    query.names = names;
    let found = client.search_requests(&namespace, &query).await?;
    let mut warnings = incomplete(&found.missing);
    if found.matches == 0 {
        query.namespace = Some(namespace.to_string());
        warnings.extend(unknown_names(client, &query).await);
    }
    warnings.extend(found.kept_since.map(|time| {
        format!("requests before {} may be missing, because an access log has rotated or dropped lines", format_time(time))
    }));
    let lines = found.requests.iter().map(|one| if is_raw { serde_json::json!(one).to_string() } else { line(one) });
    let reply = Reply::lines(lines.collect()).warn(warnings).exit(u8::from(!found.missing.is_empty()));
    Ok(match found.requests.len() as u64 {
        _ if found.matches == 0 => reply.note("no matching requests"),
        shown if shown < found.matches && query.limit.is_none() => {
            reply.note(format!("these are the last {shown} of {}; see --tail and --until", counted(found.matches, "request")))
        }
        _ => reply,
    })
}

fn line(request: &LoggedRequest) -> String {
    let text = |value: &Option<String>| value.clone().unwrap_or_default();
    let status = request.status.map_or_else(|| "TCP".to_owned(), |status| status.to_string());
    let target = format!("{} {}{}", text(&request.method), text(&request.host), text(&request.path));
    let attempts = request.attempts.map_or_default(|count| format!(", {count} attempts"));
    let error = request.error.as_ref().map_or_default(|error| format!(": {}", error.trim_end()));
    let instance = request.instance.map_or_default(|id| format!("/{}", short_id(id)));
    let (client, worker) = (text(&request.client), &request.deployment);
    let path = format!("{client} -> ingress {} -> {worker}{instance}{attempts}{error}", request.node);
    printable(&format!("{}  {status}  {:>6}  {}  {path}", format_time(request.time), latency(request.duration_ms), target.trim()))
}
