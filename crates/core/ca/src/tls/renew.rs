//! Renews the certificate of this host after two thirds of its lifetime.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use super::HostTls;
use crate::pki::HostFiles;

/// Delay after a failed renewal. A third of the lifetime remains for retries.
const RETRY: Duration = Duration::from_mins(1);
/// Longest sleep, so that a change of the clock is noticed.
const MAX_SLEEP: Duration = Duration::from_hours(1);

#[async_trait]
pub trait CertificateSource: Send + Sync {
    /// Signs `csr_pem` for the identity of this host. Returns the certificate and those of the trusted authorities, as PEM.
    async fn renew(&self, csr_pem: String) -> Result<(String, String), String>;
}

/// Renews the certificate of this host until `stop`.
pub async fn run_renewal(tls: Arc<HostTls>, files: HostFiles, source: Arc<dyn CertificateSource>, stop: CancellationToken) {
    loop {
        let pause = match until_renewal(&tls) {
            Some(wait) if !wait.is_zero() => wait.min(MAX_SLEEP),
            Some(_) => match renew_now(&tls, &files, source.as_ref()).await {
                Ok(()) => {
                    tracing::info!("renewed the certificate of this host");
                    continue;
                }
                Err(reason) => {
                    tracing::warn!("could not renew the certificate of this host; retrying: {reason}");
                    retry_pause(&tls)
                }
            },
            None => RETRY,
        };
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

fn until_renewal(tls: &HostTls) -> Option<Duration> {
    tls.validity().ok().map(|validity| validity.renew_at().since(ring_support::now()).duration())
}

/// Short-lived certificates need shorter delays.
fn retry_pause(tls: &HostTls) -> Duration {
    let left = tls.validity().map_or(RETRY, |validity| validity.not_after.since(ring_support::now()).duration());
    RETRY.min((left / 10).max(Duration::from_secs(1)))
}

/// Requests a new certificate and uses it with the trusted authorities from the reply.
///
/// # Errors
/// The reason why the renewal failed.
pub async fn renew_now(tls: &HostTls, files: &HostFiles, source: &dyn CertificateSource) -> Result<(), String> {
    let csr = tls.request().map_err(|e| e.to_string())?;
    let (own, authority) = source.renew(csr).await?;
    tls.replace(&own, &authority).map_err(|e| e.to_string())?;
    files.write_certificates(&own, &authority).map_err(|e| e.to_string())
}
