//! TLS for clients. The server name selects the certificate.

use std::sync::Arc;
use std::{fmt, io};

use arc_swap::ArcSwap;
use rcgen::{CertificateParams, DnType, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::{Ticketer, default_provider};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SigningKey};
use tokio_rustls::TlsAcceptor;

use crate::table::Table;

/// The name in the certificate for a trusted proxy that sends no server name.
const NO_NAME: &str = "ingress.invalid";

pub(crate) struct Acceptors {
    pub(crate) for_clients: TlsAcceptor,
    /// Some load balancers send no server name, and check no certificate.
    pub(crate) for_proxies: TlsAcceptor,
}

impl Acceptors {
    pub(crate) fn new(table: &Arc<ArcSwap<Table>>) -> io::Result<Self> {
        let signer = Arc::new(Signer::new()?);
        let with =
            |unnamed| acceptor(Resolver { table: table.clone(), signer: signer.clone(), unnamed }).map_err(io::Error::other);
        Ok(Self { for_clients: with(None)?, for_proxies: with(signer.sign(NO_NAME))? })
    }
}

/// Creates self-signed certificates. They share one key, so each costs only a signature.
struct Signer {
    pair: KeyPair,
    key: Arc<dyn SigningKey>,
}

impl Signer {
    fn new() -> io::Result<Self> {
        let pair = KeyPair::generate().map_err(io::Error::other)?;
        let key = default_provider().key_provider.load_private_key(PrivateKeyDer::Pkcs8(pair.serialize_der().into()));
        Ok(Self { pair, key: key.map_err(io::Error::other)? })
    }

    fn sign(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        let mut params = CertificateParams::new([host.to_owned()]).ok()?;
        params.distinguished_name.push(DnType::CommonName, "temporary certificate of the ring ingress");
        // The default follows from the key. Firefox refuses two certificates with the same issuer and number.
        params.serial_number = Some(rand::random::<u64>().into());
        let certificate = params.self_signed(&self.pair).ok()?;
        Some(Arc::new(CertifiedKey::new(vec![certificate.into()], self.key.clone())))
    }
}

fn acceptor(resolver: Resolver) -> Result<TlsAcceptor, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    config.ticketer = Ticketer::new()?;
    Ok(Arc::new(config).into())
}

/// Reads a chain and its private key. The error contains no part of the text.
pub(crate) fn parse(pem: &str) -> Result<Arc<CertifiedKey>, String> {
    let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(|_| "invalid PEM")?;
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| "the private key is missing")?;
    CertifiedKey::from_der(chain, key, &default_provider()).map(Arc::new).map_err(|error| error.to_string())
}

struct Resolver {
    table: Arc<ArcSwap<Table>>,
    signer: Arc<Signer>,
    unnamed: Option<Arc<CertifiedKey>>,
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let Some(name) = hello.server_name() else { return self.unnamed.clone() };
        let (table, host) = (self.table.load(), name.trim_end_matches('.'));
        table.certificate(host).or_else(|| {
            // A CDN that uses TLS to this node could otherwise not pass on the first challenge.
            let target = table.automatic(host)?;
            target.temporary.get_or_init(|| self.signer.sign(&target.route.host)).clone()
        })
    }
}
