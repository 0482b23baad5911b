//! DNS zones in the form of the API, and their part in the status of a certificate.

use ring_api::model::{self, CertificateStatus};
use ring_state::{Certificate, DnsChallenge, State, TlsHost};
use ring_types::ingress::DnsZone;
use ring_types::{DeploymentStatus, Name};

/// A zone with only the visible namespaces and their hosts.
pub(crate) fn dns_zone(state: &State, zone: &DnsZone, is_visible: impl Fn(&Name) -> bool) -> model::DnsZone {
    let is_user = |tls: &TlsHost| {
        zone.contains(&tls.host) && tls.secret.is_none() && state.allowed_zone(&tls.host, &tls.namespace) == Ok(zone)
    };
    let mut view = model::DnsZone::default();
    view.name.clone_from(&zone.name);
    view.hook = zone.hook.to_string();
    view.namespaces = zone.namespaces.iter().filter(|name| is_visible(name)).map(Name::to_string).collect();
    view.resolver = zone.resolver.map(|address| address.to_string());
    view.hosts =
        state.tls_hosts().into_iter().filter(|tls| is_visible(&tls.namespace) && is_user(tls)).map(|tls| tls.host).collect();
    view.problem = state.dns_hook(&zone.hook).err().map(|problem| problem.to_string());
    view
}

/// Adds the problems of the zone. They appear at once, although the leader meets them only at the next renewal.
pub(super) fn with_zone(
    mut shown: model::Certificate,
    state: &State,
    tls: &TlsHost,
    stored: Option<&Certificate>,
) -> model::Certificate {
    let mut steps: Vec<String> = shown.next_step.take().into_iter().collect();
    if let Err(problem) = state.certificate_zone(&tls.host, &tls.namespace) {
        if shown.status == CertificateStatus::Pending {
            shown.status = CertificateStatus::Failed;
        }
        (shown.error, steps, shown.renew_at, shown.retry_at) = (Some(problem.message), vec![problem.next_step], None, None);
    } else if let Err(problem) = state.allowed_zone(&tls.host, &tls.namespace) {
        let has_lost_zone = stored.is_some_and(|row| row.owner.is_some());
        if has_lost_zone || (shown.error.is_some() && state.dns_zone_of(&tls.host).is_some()) {
            steps.push(format!("orders use port 80, because {}; for a private host, {}", problem.message, problem.next_step));
        }
    }
    steps.extend(stored.and_then(|row| record_step(state, row, row.challenge.as_ref()?)));
    model::Certificate { next_step: (!steps.is_empty()).then(|| steps.join("; ")), ..shown }
}

/// The progress of the TXT record during an order, or the step for a record that may have stayed.
fn record_step(state: &State, row: &Certificate, challenge: &DnsChallenge) -> Option<String> {
    let DnsChallenge { name, value, hook, .. } = challenge;
    let run = state.deployment(challenge.cleanup.unwrap_or(challenge.present)).filter(|run| !run.deleting);
    let run = run.map(|run| (format!("{}/{}", hook.namespace, run.spec.name), run.status, run.is_finished_job()));
    match (challenge.cleanup, run) {
        (None, _) if state.dns_hook(hook).is_err() => Some(format!("delete the value {value} of the TXT record {name}")),
        (None, _) if row.order.is_none() => None,
        (None, Some((_, DeploymentStatus::Completed, _))) => {
            Some(format!("wait: the name servers and the ACME service need the TXT record {name}"))
        }
        (None, Some((run, _, false))) => Some(format!("wait: a run creates the TXT record {name}; see `ring status {run}`")),
        (Some(_), Some((run, status, true))) if status != DeploymentStatus::Completed => Some(format!(
            "the cleanup has failed: read `ring logs {run}`, delete the value {value} of the TXT record {name}, then delete this run"
        )),
        _ => None,
    }
}
