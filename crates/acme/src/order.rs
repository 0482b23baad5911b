//! Creates an order, and takes an order from any status to its certificate.

use std::time::Duration;

use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Error, Identifier, NewOrder, Order,
    OrderStatus,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::failure::{Failure, Kind, RENEW};

const FIRST_POLL: Duration = Duration::from_millis(250);
const MAX_POLL: Duration = Duration::from_secs(5);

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

/// Returns the chain for the private key `key`. The caller limits the time.
pub(crate) async fn complete(order: &mut Order, host: &str, key: &str) -> Result<String, Failure> {
    if order.state().status == OrderStatus::Pending {
        start_validation(order).await?;
        wait_while(order, OrderStatus::Pending).await?;
    }
    if order.state().status == OrderStatus::Ready {
        let request = signing_request(host, key).map_err(Failure::internal)?;
        order.finalize_csr(&request).await?;
    }
    wait_while(order, OrderStatus::Processing).await?;
    if order.state().status == OrderStatus::Invalid {
        return Err(invalid_reason(order).await);
    }
    order.certificate().await?.ok_or_else(|| Failure::unusable_service("the order has no certificate"))
}

async fn wait_while(order: &mut Order, status: OrderStatus) -> Result<(), Failure> {
    let mut delay = FIRST_POLL;
    while order.state().status == status {
        tokio::time::sleep(delay).await;
        delay = MAX_POLL.min(delay * 2);
        order.refresh().await?;
    }
    Ok(())
}

async fn start_validation(order: &mut Order) -> Result<(), Failure> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let Some(mut challenge) = authorization.challenge(ChallengeType::Http01) else {
            let next_step = "set `certificate` in the route, or run `ring ingress configure --acme-directory URL`";
            return Err(Failure::new(Kind::Rejected, "the ACME service offers no HTTP-01 challenge", next_step));
        };
        if challenge.status == ChallengeStatus::Pending {
            challenge.set_ready().await?;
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
