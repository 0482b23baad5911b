//! Next steps for fields of other programs: the single-host program kemeter/ring 0.13, Compose, Nomad and Kubernetes.

use crate::manifest::syntax::{Entry, Node, Value};

/// The replacement of an unknown field, if there is one. `section` is the title of its map.
pub(crate) fn next_step(section: &str, entry: &Entry) -> Option<String> {
    let next = match (section, entry.key.as_str()) {
        ("Manifest", "volumes") => "a mount creates its volume: remove the field, and write backup in the mount for backups",
        ("Deployment", "backup" | "backups") => "write backup in the mount of the volume, below volumes",
        ("Deployment", "volumeClaimTemplates") => "write per_replica: true in the mount of the volume",
        ("Deployment", "secrets") => return Some(secrets(&entry.value)),
        ("Deployment", "cron" | "crons" | "periodic") => "write schedule: \"30 2 * * *\" in a deployment with kind: job",
        ("Deployment", "timezone" | "timeZone") => "write timezone in schedule, or set TZ in environment",
        ("Deployment" | "Schedule", "concurrencyPolicy" | "prohibit_overlap") => "write overlap in schedule",
        ("Deployment" | "Schedule", "startingDeadlineSeconds") => "write catch_up in schedule, with a duration such as 1h",
        ("Schedule", "suspend" | "suspended" | "enabled") => "remove the field, and run ring schedule suspend NAME",
        ("Deployment", "ingress" | "domain" | "domains") => "write routes: [{host: shop.example.com, port: 8080}]",
        ("Route", "allowlist" | "whitelist" | "ip_allow_list" | "deny") => "list the permitted networks in allow",
        ("Route", "auth" | "password" | "users") => "write basic_auth: SECRET, with lines USER:PASSWORD in the secret",
        ("Route", "gzip" | "compression") => "write compress: true",
        ("Route", "headers") => "write response_headers; the ingress cannot change the headers of requests",
        ("Route", "hosts" | "domain" | "domains") => "write one route for each name, with the field host",
        ("GPU request", "device_ids" | "capabilities" | "options") => "ring selects the GPUs: write only count",
        ("Restart", "stable_after") => "ring resets the count of restarts after max_backoff: remove the field",
        ("Restart", "base") => "write backoff, with a duration such as 10s",
        ("Restart", "cap") => "write max_backoff, with a duration such as 5m",
        ("Restart", "max_attempts" | "on_exhaustion") => "write max for a limit, or no field for no limit",
        ("Restart", "backoff_limit") => "write retries in a deployment with kind: job",
        ("Mount", "reload_signal") => {
            "ring sends no signal: remove the field, and write on_change: rollout to restart the instances"
        }
        ("Image and user", "stop_timeout") => "write stop_grace in the deployment, with a duration such as 30s",
        ("Image and user", "restart_interval") => "remove the field, and run ring deployment restart NAME at the intended times",
        _ => return None,
    };
    Some(next.to_owned())
}

/// Names the variables of a map, or the secrets of a list, in their new place.
fn secrets(value: &Node) -> String {
    let name = match &value.value {
        Value::Map(entries) => entries.first().map(|entry| entry.key.clone()),
        Value::List(items) => items.first().and_then(|item| match &item.value {
            Value::Text(text) => Some(text.clone()),
            Value::Map(entries) => entries.first().map(|entry| entry.key.clone()),
            _ => None,
        }),
        _ => None,
    };
    // Error messages stay short.
    let name = name.filter(|name| name.len() <= 60).unwrap_or_else(|| "NAME".to_owned());
    let variable = name.to_uppercase().replace(['-', '.'], "_");
    let secret = name.to_lowercase().replace('_', "-");
    format!("write environment: {{{variable}: {{secretRef: {secret}}}}}, and create the secret with ring secret create {secret}")
}
