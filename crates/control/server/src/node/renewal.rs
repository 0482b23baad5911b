//! Sources of new host certificates: control nodes sign their own, and agents request them.

use async_trait::async_trait;
use ring_proto::cluster::v1::cluster_service_client::ClusterServiceClient;
use ring_proto::cluster::v1::{ConfirmRequest, RenewRequest};
use ring_store::Store;

use ring_ca::pki::{CertificateIssuer, ExpectedMember, HostFiles, Identity};
use ring_ca::tls::{CertificateSource, Dialer, HostTls};

/// Signs the certificate of this control node.
pub(super) struct LocalSigner {
    pub(super) store: Store,
    pub(super) certificate_issuer: CertificateIssuer,
    pub(super) identity: Identity,
    pub(super) address: std::net::IpAddr,
}

#[async_trait]
impl CertificateSource for LocalSigner {
    async fn renew(&self, csr_pem: String) -> Result<(String, String), String> {
        let state = self.store.local_state();
        self.certificate_issuer.sign(&state, &csr_pem, self.identity, vec![self.address]).map_err(|e| e.to_string())
    }
}

/// Requests certificates from control nodes.
#[derive(Clone)]
pub(super) struct RemoteSigner {
    pub(super) dialer: Dialer,
    pub(super) files: HostFiles,
}

#[async_trait]
impl CertificateSource for RemoteSigner {
    async fn renew(&self, csr_pem: String) -> Result<(String, String), String> {
        let mut failures = Vec::new();
        for address in self.addresses()? {
            match self.request_from(&address, &csr_pem).await {
                Ok(renewed) => return Ok(renewed),
                Err(reason) => failures.push(format!("{address}: {reason}")),
            }
        }
        Err(failures.join("; "))
    }
}

impl RemoteSigner {
    fn addresses(&self) -> Result<Vec<String>, String> {
        let record = self.files.record().map_err(|e| e.to_string())?;
        Ok(record.map_or_default(|r| r.control_addresses))
    }

    /// Reports the trusted authorities over a new connection. The connection also proves the current certificate of this host.
    pub(super) async fn confirm(&self, tls: &HostTls) -> Result<(), String> {
        let authorities: Vec<_> = tls.authorities().iter().map(ToString::to_string).collect();
        let mut failures = Vec::new();
        for address in self.addresses()? {
            match self.confirm_to(&address, authorities.clone()).await {
                Ok(()) => return Ok(()),
                Err(reason) => failures.push(format!("{address}: {reason}")),
            }
        }
        Err(failures.join("; "))
    }

    async fn confirm_to(&self, address: &str, authorities: Vec<String>) -> Result<(), String> {
        let channel = self.dialer.dial(address, ExpectedMember::AnyMember).await.map_err(|e| e.to_string())?;
        let reply = ClusterServiceClient::new(channel).confirm(ConfirmRequest { authorities }).await;
        reply.map(drop).map_err(|status| status.message().to_owned())
    }

    async fn request_from(&self, address: &str, csr_pem: &str) -> Result<(String, String), String> {
        let channel = self.dialer.dial(address, ExpectedMember::AnyMember).await.map_err(|e| e.to_string())?;
        let request = RenewRequest { csr_pem: csr_pem.to_owned() };
        let reply = ClusterServiceClient::new(channel).renew(request).await.map_err(|s| s.message().to_owned())?;
        let reply = reply.into_inner();
        Ok((reply.certificate_pem, reply.ca_pem))
    }
}
