//! Authorises calls on the cluster port by the caller's certificate and the state.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ring_store::Store;
use ring_types::{ClusterId, ClusterIncarnation, MemberId, NodeId};
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Status};

use ring_ca::pki::Identity;
use ring_ca::tls::Peer;

/// Equal rejections of the same address are logged once in this time.
const LOG_INTERVAL: Duration = Duration::from_mins(1);
/// Highest number of remembered rejections. At this limit all of them are forgotten.
const MAX_LOGGED: usize = 1_000;

/// Metadata key with the id of a removed member. Only the rejection of a removed member contains it.
const REMOVED_MEMBER_KEY: &str = "ring-removed-member";
/// Metadata key with the current cluster incarnation, if the member belongs to an earlier one. A removed member can have
/// any data format, so the text stays.
const INCARNATION_KEY: &str = "ring-begun-anew";

/// Authorises callers of the cluster port.
#[derive(Clone)]
pub struct PeerAuthorizer {
    cluster: ClusterId,
    store: Store,
    logged: Arc<Mutex<HashMap<(IpAddr, String), Instant>>>,
}

impl PeerAuthorizer {
    /// Creates the authorizer of a cluster.
    pub fn new(cluster: ClusterId, store: Store) -> Self {
        Self { cluster, store, logged: Arc::default() }
    }

    /// Returns the address and identity of the caller.
    pub fn peer<T>(request: &Request<T>) -> Result<Peer, Status> {
        request.extensions().get::<Peer>().copied().ok_or_else(|| Status::internal("the connection has no peer"))
    }

    /// Accepts all hosts of this cluster that were not removed.
    ///
    /// # Errors
    /// `unauthenticated` without a certificate, `permission_denied` with the certificate of another cluster or a removed
    /// member.
    pub fn authorize_host<T>(&self, request: &Request<T>) -> Result<Identity, Status> {
        let peer = Self::peer(request)?;
        let result = self.check_identity(peer.identity);
        if let Err(status) = &result
            && self.should_log(peer.address.ip(), status.message())
        {
            tracing::warn!(address = %peer.address, "rejected a call from {}: {}", peer.address, status.message());
        }
        result
    }

    fn should_log(&self, address: IpAddr, message: &str) -> bool {
        let mut logged = ring_support::lock(&self.logged);
        if logged.len() >= MAX_LOGGED {
            logged.clear();
        }
        let key = (address, message.to_owned());
        let is_due = logged.get(&key).is_none_or(|last| last.elapsed() >= LOG_INTERVAL);
        if is_due {
            logged.insert(key, Instant::now());
        }
        is_due
    }

    fn check_identity(&self, identity: Option<Identity>) -> Result<Identity, Status> {
        let Some(identity) = identity else {
            return Err(Status::unauthenticated("a certificate of this cluster is needed: join the cluster first"));
        };
        if identity.cluster != self.cluster {
            return Err(Status::permission_denied(format!("the certificate belongs to cluster {}", identity.cluster)));
        }
        let state = self.store.local_state();
        if let Some(id) = identity.member.filter(|id| state.is_removed_member(*id)) {
            let incarnation = state.meta().filter(|meta| id < meta.first_member).map(|meta| meta.generation);
            return Err(removal_status(id, incarnation));
        }
        Ok(identity)
    }

    /// Accepts only control nodes.
    ///
    /// # Errors
    /// As [`Self::authorize_host`], and `permission_denied` for hosts that are not control nodes.
    pub fn authorize_member<T>(&self, request: &Request<T>) -> Result<MemberId, Status> {
        let identity = self.authorize_host(request)?;
        identity.member.ok_or_else(|| Status::permission_denied(format!("{identity} is not a control node")))
    }

    /// Accepts only nodes.
    ///
    /// # Errors
    /// As [`Self::authorize_host`], and `permission_denied` for hosts that are not nodes.
    pub fn authorize_node<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let identity = self.authorize_host(request)?;
        identity.node.ok_or_else(|| Status::permission_denied(format!("{identity} is not a node")))
    }

    /// Creates an interceptor that accepts only control nodes.
    pub fn member_interceptor(&self) -> impl FnMut(Request<()>) -> Result<Request<()>, Status> + Clone + Send + Sync + 'static {
        let guard = self.clone();
        move |request| guard.authorize_member(&request).map(|_| request)
    }
}

fn removal_status(id: MemberId, incarnation: Option<ClusterIncarnation>) -> Status {
    let mut metadata = MetadataMap::new();
    metadata.insert(REMOVED_MEMBER_KEY, id.0.into());
    if let Some(value) = incarnation.and_then(|generation| generation.to_string().parse().ok()) {
        metadata.insert(INCARNATION_KEY, value);
    }
    let restored = incarnation.map(|generation| format!(", which was restored or recovered as generation {generation}"));
    let message = format!("control node {id} was removed from this cluster{}", restored.unwrap_or_default());
    Status::with_metadata(Code::PermissionDenied, message, metadata)
}

/// Returns the current cluster incarnation if the rejection concerns a member of an earlier one.
pub fn new_incarnation(status: &Status) -> Option<ClusterIncarnation> {
    status.metadata().get(INCARNATION_KEY)?.to_str().ok()?.parse().ok()
}

/// Returns true if a control node rejected `id` because the cluster has removed it.
pub fn is_removal_of(status: &Status, id: MemberId) -> bool {
    let named =
        status.metadata().get(REMOVED_MEMBER_KEY).and_then(|value| value.to_str().ok()).and_then(|text| text.parse().ok());
    status.code() == Code::PermissionDenied && named == Some(id.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_refusal_of_this_removed_member_counts() {
        assert!(is_removal_of(&removal_status(MemberId(3), None), MemberId(3)));
        assert!(!is_removal_of(&removal_status(MemberId(3), None), MemberId(2)));
        assert!(!is_removal_of(&Status::permission_denied("control node 3 was removed from this cluster"), MemberId(3)));
        let second = ClusterIncarnation::FIRST.after(7);
        let restored = removal_status(MemberId(3), Some(second));
        assert!(is_removal_of(&restored, MemberId(3)) && new_incarnation(&restored) == Some(second));
        assert!(!is_removal_of(&Status::unavailable("no answer"), MemberId(3)));
    }
}
