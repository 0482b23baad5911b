//! Resolves the host names of receivers and drops blocked addresses. The check happens at the connection, so a name cannot
//! change its address between check and use.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::url_check::check_address;

/// Resolves host names.
#[async_trait]
pub(super) trait Resolver: Send + Sync + 'static {
    /// Returns the current addresses of a name.
    async fn lookup(&self, name: &str) -> std::io::Result<Vec<IpAddr>>;
}

/// The resolver of this host.
pub(super) struct SystemResolver;

#[async_trait]
impl Resolver for SystemResolver {
    async fn lookup(&self, name: &str) -> std::io::Result<Vec<IpAddr>> {
        Ok(tokio::net::lookup_host((name, 0)).await?.map(|found| found.ip()).collect())
    }
}

/// A resolver that returns only allowed addresses.
pub(super) struct GuardedResolver {
    pub(super) resolver: Arc<dyn Resolver>,
    pub(super) allow_local: bool,
}

/// All addresses of a name are blocked.
#[derive(Debug, thiserror::Error)]
#[error("'{name}': {why}")]
struct BlockedName {
    name: String,
    why: String,
}

impl Resolve for GuardedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let (names, allow_local) = (self.resolver.clone(), self.allow_local);
        Box::pin(async move {
            let found = names.lookup(name.as_str()).await?;
            let mut reason = "the name has no address".to_owned();
            let mut allowed = Vec::new();
            for address in found {
                match check_address(address, allow_local) {
                    // The HTTP client sets the port from the URL.
                    Ok(()) => allowed.push(SocketAddr::new(address, 0)),
                    Err(refused) => reason = refused,
                }
            }
            if allowed.is_empty() {
                return Err(BlockedName { name: name.as_str().to_owned(), why: reason }.into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}
