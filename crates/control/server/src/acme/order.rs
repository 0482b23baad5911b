//! Creates an order, and takes an order from any status to its certificate.

use std::time::Duration;

use instant_acme::{
    Account, AuthorizationHandle, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Error, Identifier,
    NewOrder, Order, OrderStatus,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use ring_types::{Backoff, Span};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tokio::time::Instant;

use crate::acme::failure::{Failure, Kind, RENEW};
use crate::acme::transport::last_retry_after;

const POLLS: Backoff = Backoff::millis(250, 5_000);
/// An attempt sleeps at most until this time after its first poll. It stores a later time from `Retry-After`, and ends.
const POLL_TIME: Duration = Duration::from_secs(30);
/// The longest `Retry-After` of a poll. After a longer one, the order would be too old to continue.
const MAX_POLL_DELAY: Span = Span::seconds(12 * 3600);

/// The id of the first certificate of a chain, for renewal information.
pub(crate) fn certificate_id(chain: &str) -> Option<CertificateIdentifier<'static>> {
    let first = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    CertificateIdentifier::try_from(&first).ok()
}

/// Creates an order. `replaces` is the chain of the previous certificate from the same service.
pub(crate) async fn create(account: &Account, host: &str, replaces: Option<&str>) -> Result<Order, Failure> {
    let names = [Identifier::Dns(host.to_owned())];
    if let Some(id) = replaces.and_then(certificate_id) {
        match account.new_order(&NewOrder::new(&names).replaces(id)).await {
            Ok(order) => return Ok(order),
            Err(Error::Other(error)) if error.downcast_ref::<Failure>().is_some_and(|failure| failure.kind != Kind::Rejected) => {
                return Err(Error::Other(error).into());
            }
            // The service has no renewal information, or another order has replaced the certificate.
            Err(error) => tracing::debug!(host, %error, "ordering without `replaces`"),
        }
    }
    Ok(account.new_order(&NewOrder::new(&names)).await?)
}

/// The TXT value that the order needs. None if the service has already validated the host, or has started to.
pub(crate) async fn dns_value(order: &mut Order) -> Result<Option<String>, Failure> {
    let mut authorizations = order.authorizations();
    // An order has one host, so it has one authorization.
    let Some(mut authorization) = authorizations.next().await.transpose()?.filter(needs_challenge) else { return Ok(None) };
    let challenge = authorization.challenge(ChallengeType::Dns01).ok_or_else(|| missing_challenge(&ChallengeType::Dns01))?;
    Ok(Some(challenge.key_authorization().dns_value()))
}

fn needs_challenge(authorization: &AuthorizationHandle<'_>) -> bool {
    let is_untouched = authorization.challenges.iter().all(|challenge| challenge.status == ChallengeStatus::Pending);
    authorization.status == AuthorizationStatus::Pending && is_untouched
}

fn missing_challenge(kind: &ChallengeType) -> Failure {
    let name = if *kind == ChallengeType::Dns01 { "DNS-01" } else { "HTTP-01" };
    let next_step = "set `certificate` in the route, or run `ring ingress configure --acme-directory URL`";
    Failure::new(Kind::Rejected, format!("the ACME service offers no {name} challenge"), next_step)
}

/// Returns the chain for the private key `key`. The caller limits the time.
pub(crate) async fn complete(order: &mut Order, kind: ChallengeType, host: &str, key: &str) -> Result<String, Failure> {
    let deadline = Instant::now() + POLL_TIME;
    if order.state().status == OrderStatus::Pending {
        start_validation(order, kind).await?;
        wait_while(order, OrderStatus::Pending, deadline).await?;
    }
    if order.state().status == OrderStatus::Ready {
        let request = signing_request(host, key).map_err(Failure::internal)?;
        order.finalize_csr(&request).await?;
    }
    wait_while(order, OrderStatus::Processing, deadline).await?;
    if order.state().status == OrderStatus::Invalid {
        return Err(invalid_reason(order).await);
    }
    order.certificate().await?.ok_or_else(|| Failure::unusable_service("the order has no certificate"))
}

async fn wait_while(order: &mut Order, status: OrderStatus, deadline: Instant) -> Result<(), Failure> {
    let mut polls = POLLS;
    while order.state().status == status {
        let requested = last_retry_after().unwrap_or(Span::ZERO).min(MAX_POLL_DELAY);
        if requested > Span::ZERO && Instant::now() + requested.duration() > deadline {
            let message = format!("the ACME service is still processing the order, and requests a pause of {requested}");
            return Err(Failure::new(
                Kind::RateLimited(requested),
                message,
                "wait: the leader continues the order after the pause",
            ));
        }
        tokio::time::sleep(polls.next_delay().max(requested.duration())).await;
        order.refresh().await?;
    }
    Ok(())
}

async fn start_validation(order: &mut Order, kind: ChallengeType) -> Result<(), Failure> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if needs_challenge(&authorization) {
            authorization.challenge(kind.clone()).ok_or_else(|| missing_challenge(&kind))?.set_ready().await?;
        }
    }
    Ok(())
}

fn signing_request(host: &str, key: &str) -> Result<Vec<u8>, rcgen::Error> {
    let mut params = CertificateParams::new(vec![host.to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    Ok(params.serialize_request(&KeyPair::from_pem(key)?)?.der().to_vec())
}

/// The error of a challenge is more exact than that of its order.
async fn invalid_reason(order: &mut Order) -> Failure {
    let mut problem = order.state().error.clone();
    let mut authorizations = order.authorizations();
    while let Some(Ok(authorization)) = authorizations.next().await {
        problem = authorization.challenges.iter().find_map(|challenge| challenge.error.clone()).or(problem);
    }
    match problem {
        Some(problem) => Failure::of_problem(Kind::Rejected, &problem),
        None => Failure::new(Kind::Rejected, "the order is invalid or has expired", RENEW),
    }
}
