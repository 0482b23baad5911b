//! Certificates in the form of the API, with their status and next step.

use ring_api::model::{Certificate, CertificateStatus};
use ring_ca::certificates::{CertificateInfo, describe, served_pem};
use ring_ca::pki::SecretKey;
use ring_state::{State, TlsHost};
use ring_support::threads::compute;
use ring_types::{Name, Span, Timestamp};

use super::dns_zone::with_zone;
use crate::clock;
use crate::error::ApiError;

/// ring does not renew a certificate in a secret. It asks for a replacement this long before the expiry, or in the
/// last third of a shorter lifetime.
const REPLACE_BEFORE: Span = Span::seconds(14 * 86_400);

const ENABLE_INGRESS: &str = "give a node the ingress role: ring ingress enable NODE";

/// The certificates of the visible namespaces. Many secrets take long to decrypt, so the work must not block an async thread.
pub(crate) async fn certificates(
    key: SecretKey,
    state: State,
    is_visible: impl Fn(&Name) -> bool + Send + 'static,
) -> Result<Vec<Certificate>, ApiError> {
    let task = compute(move || {
        let (now, has_ingress) = (clock::now(), state.ingress_nodes().next().is_some());
        let convert = |host: TlsHost| {
            if let Some(secret) = &host.secret {
                let info = served_pem(&key, &state, &host).and_then(|pem| describe(&pem.unwrap_or_default()));
                return from_secret(&host, secret, info, now);
            }
            let stored = state.certificate(&host.host).filter(|row| row.serves(&host.namespace)).map(|row| &**row);
            let shown = from_acme(&host, stored, has_ingress, now);
            if has_ingress { with_zone(shown, &state, &host, stored) } else { shown }
        };
        state.tls_hosts().into_iter().filter(|host| is_visible(&host.namespace)).map(convert).collect::<Vec<_>>()
    });
    task.await.map_err(ApiError::internal)
}

/// The next step for a certificate in a secret.
pub(crate) fn replace_certificate_step(namespace: &Name, secret: &str) -> String {
    format!("store a valid chain with its key: ring secret create {secret} -n {namespace} --value-file FILE")
}

fn from_secret(host: &TlsHost, secret: &str, info: Result<CertificateInfo, String>, now: Timestamp) -> Certificate {
    let (status, error) = match &info {
        Err(error) => (CertificateStatus::Failed, Some(error.clone())),
        Ok(info) if info.not_after <= now => {
            (CertificateStatus::Expired, Some(format!("the certificate in secret '{secret}' has expired")))
        }
        Ok(info) if now < info.not_before => (
            CertificateStatus::Failed,
            Some(format!("the certificate in secret '{secret}' is not valid before {}", info.not_before)),
        ),
        Ok(_) => (CertificateStatus::Valid, None),
    };
    let info = info.ok();
    let not_after = info.as_ref().map(|info| info.not_after);
    let margin = |info: &CertificateInfo| REPLACE_BEFORE.min(Span(info.not_after.since(info.not_before).0 / 3));
    let needs_replacement = error.is_some() || info.as_ref().is_some_and(|info| info.not_after <= now + margin(info));
    Certificate {
        host: host.host.clone(),
        namespace: host.namespace.to_string(),
        source: "secret".to_owned(),
        secret: Some(secret.to_owned()),
        status,
        issuer: info.as_ref().map(|info| info.issuer.clone()),
        not_before: info.as_ref().map(|info| info.not_before),
        not_after,
        names: info.map_or_default(|info| info.names),
        error,
        next_step: needs_replacement.then(|| replace_certificate_step(&host.namespace, secret)),
        ..Certificate::default()
    }
}

fn from_acme(host: &TlsHost, stored: Option<&ring_state::Certificate>, has_ingress: bool, now: Timestamp) -> Certificate {
    let issued = stored.and_then(|stored| stored.issued.as_ref());
    let failure = stored.and_then(|stored| stored.failure.as_ref());
    // Without an ingress node, the leader makes no attempt.
    let due = stored.map(|stored| stored.due).filter(|_| has_ingress);
    let status = match (issued, failure) {
        (Some(issued), _) if issued.not_after <= now => CertificateStatus::Expired,
        (Some(_), _) => CertificateStatus::Valid,
        (None, Some(_)) => CertificateStatus::Failed,
        (None, None) => CertificateStatus::Pending,
    };
    let next_step = match failure {
        _ if !has_ingress => Some(ENABLE_INGRESS.to_owned()),
        Some(failure) => Some(failure.next_step.clone()),
        None => (status == CertificateStatus::Expired).then(|| format!("run: ring certificate renew {}", host.host)),
    };
    Certificate {
        host: host.host.clone(),
        namespace: host.namespace.to_string(),
        source: "acme".to_owned(),
        secret: None,
        status,
        names: issued.iter().map(|_| host.host.clone()).collect(),
        issuer: issued.map(|issued| issued.issuer.clone()),
        not_before: issued.map(|issued| issued.not_before),
        not_after: issued.map(|issued| issued.not_after),
        renew_at: due.filter(|_| issued.is_some() && failure.is_none()),
        error: failure.map(|failure| failure.message.clone()),
        next_step,
        // The leader does not store its short delays, so a past time says nothing about the next attempt.
        retry_at: due.filter(|due| failure.is_some() && *due > now),
    }
}

#[cfg(test)]
mod tests {
    use ring_state::{CertificateFailure, IssuedCertificate};
    use ring_types::Revision;

    use super::*;

    #[test]
    fn a_certificate_stays_valid_after_a_failed_renewal() {
        let host = TlsHost { host: "shop.test".into(), namespace: Name::new("shop").unwrap(), secret: None };
        let (chain, issuer, directory) = Default::default();
        let mut stored = ring_state::Certificate {
            host: host.host.clone(),
            issued: Some(IssuedCertificate { chain, issuer, directory, not_before: Timestamp(0), not_after: Timestamp(90) }),
            order: None,
            failure: Some(CertificateFailure {
                message: "why".into(),
                next_step: "how".into(),
                at: Timestamp(60),
                failed_orders: 1,
            }),
            due: Timestamp(70),
            key: State::default().current_key_id(),
            sealed: Vec::new(),
            challenge: None,
            owner: None,
            version: Revision(1),
        };
        let shown = from_acme(&host, Some(&stored), true, Timestamp(65));
        assert_eq!((shown.status, shown.renew_at, shown.retry_at), (CertificateStatus::Valid, None, Some(Timestamp(70))));
        assert_eq!((shown.error.as_deref(), shown.next_step.as_deref()), (Some("why"), Some("how")));
        assert_eq!(from_acme(&host, Some(&stored), true, Timestamp(90)).status, CertificateStatus::Expired);
        assert_eq!(from_acme(&host, Some(&stored), true, Timestamp(71)).retry_at, None);
        stored.issued = None;
        assert_eq!(from_acme(&host, Some(&stored), true, Timestamp(65)).status, CertificateStatus::Failed);
    }
}
