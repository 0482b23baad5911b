//! A certificate of the cluster for the REST API. The control node signs it and renews it with the host certificate.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use ring_ca::pki::{CertificateIssuer, HostKey, Identity, IssueError, certificate_from_pem, host_name};
use ring_ca::tls::HostTls;
use ring_store::Store;
use ring_types::Backoff;
use sysinfo::Networks;
use tokio_util::sync::CancellationToken;

use super::ApiTls;
use crate::clock;

/// Delay after the first failure. It doubles up to the longest delay.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);
const RETRY: Backoff = Backoff::millis(200, 60_000);
/// Longest sleep, so that a change of the clock is noticed.
const MAX_SLEEP: Duration = Duration::from_hours(1);
/// Highest number of addresses in a certificate.
const MAX_ADDRESSES: usize = 64;

/// Signs certificates for the REST API of this control node.
pub(crate) struct ApiCertificateSigner {
    pub(crate) store: Store,
    pub(crate) certificate_issuer: CertificateIssuer,
    /// The name of the control node.
    pub(crate) name: String,
    /// Additional DNS names and addresses from the configuration.
    pub(crate) names: Vec<String>,
    /// The address at which other hosts reach the API.
    pub(crate) address: IpAddr,
}

impl ApiCertificateSigner {
    /// Creates and uses a new certificate and key. Returns the time until the renewal.
    fn sign(&self, tls: &ApiTls) -> Result<Duration, IssueError> {
        let key = HostKey::generate()?;
        let reached = (self.dns_names(), self.ip_addresses());
        let signed = self.certificate_issuer.sign_server(&self.store.local_state(), &key.request()?, &self.name, reached)?;
        let certificate = certificate_from_pem(&signed.0)?;
        let validity = Identity::validity(&certificate)?;
        tls.replace(vec![certificate, certificate_from_pem(&signed.1)?], key.der())?;
        Ok(validity.renew_at().since(clock::now()).duration())
    }

    fn dns_names(&self) -> Vec<String> {
        let known = ["localhost".to_owned(), self.name.clone(), host_name()];
        let all: BTreeSet<_> = known.into_iter().chain(self.names.iter().cloned()).collect();
        all.into_iter().collect()
    }

    fn ip_addresses(&self) -> Vec<IpAddr> {
        let first = [self.address, Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let mut all = first.to_vec();
        // Behind NAT, no interface has the address that clients use.
        all.extend(self.names.iter().filter_map(|name| name.parse().ok()).filter(|named: &IpAddr| !first.contains(named)));
        let Ok(interfaces) = Networks::new_with_refreshed_list() else { return all };
        for network in interfaces.values().flat_map(sysinfo::NetworkData::ip_networks) {
            let link_local = matches!(network.addr, IpAddr::V6(ip) if ip.is_unicast_link_local());
            if !link_local && !all.contains(&network.addr) && all.len() < MAX_ADDRESSES {
                all.push(network.addr);
            }
        }
        all
    }
}

/// Renews the certificate of the REST API until `stop`.
pub(crate) async fn renew_certificate(
    tls: Arc<ApiTls>,
    host: Arc<HostTls>,
    signer: ApiCertificateSigner,
    stop: CancellationToken,
) {
    let mut replaced = host.replacements();
    let mut retry = RETRY;
    loop {
        let wait = match signer.sign(&tls) {
            Ok(good) => {
                retry = RETRY;
                good.min(MAX_SLEEP).max(MIN_RETRY_DELAY)
            }
            Err(error) => {
                log_error(&error);
                retry.next_delay()
            }
        };
        tokio::select! {
            () = stop.cancelled() => return,
            _ = replaced.changed() => {}
            () = tokio::time::sleep(wait) => {}
        }
    }
}

/// Logs an error. A control node that has just joined does not know the authority yet, which is not a problem.
fn log_error(error: &IssueError) {
    match error {
        IssueError::NotInitialized => tracing::debug!("the REST API has no certificate of its own yet: {error}"),
        IssueError::Pki(_) => tracing::warn!("could not create the certificate of the REST API; retrying: {error}"),
    }
}
