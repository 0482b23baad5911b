//! The certificate authority rotation on one host. The host trusts the announced authorities, renews its certificate and
//! confirms both.

use std::sync::Arc;
use std::time::Duration;

use ring_ca::pki::{Fingerprint, HostFiles, affects_trust, trusted_authorities};
use ring_ca::tls::{HostTls, renew_now};
use ring_state::{CaConfirm, Command, State};
use ring_store::{Store, Update};
use ring_types::{MemberId, RequestId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::renewal::{LocalSigner, RemoteSigner};

/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_secs(1);

/// The rotation on a control node, which reads the progress from its local state.
pub(super) struct MemberRotation {
    pub(super) store: Store,
    pub(super) tls: Arc<HostTls>,
    pub(super) files: HostFiles,
    pub(super) source: Arc<LocalSigner>,
    pub(super) member: MemberId,
}

impl MemberRotation {
    /// Follows the rotation until the store is shut down.
    pub(super) async fn follow(&self) {
        let mut watch = self.store.watch();
        let mut state = watch.state;
        loop {
            while let Err(reason) = self.apply_state(&state).await {
                tracing::warn!("certificate authority rotation failed on this host; retrying: {reason}");
                tokio::time::sleep(RETRY).await;
                state = self.store.local_state();
            }
            state = loop {
                match watch.changes.next().await {
                    None => return,
                    Some(Update::Lagged { state }) => break state,
                    Some(Update::Change(change)) if change.keys.iter().any(affects_trust) => break change.state,
                    Some(Update::Change(_)) => {}
                }
            };
        }
    }

    async fn apply_state(&self, state: &State) -> Result<(), String> {
        if state.meta().is_none() {
            return Ok(());
        }
        let expected = trusted_authorities(state).map_err(|e| e.to_string())?.fingerprints();
        if !self.tls.is_current(&expected) {
            renew_now(&self.tls, &self.files, self.source.as_ref()).await?;
            tracing::info!(
                "this host now trusts {} and uses a certificate of {}",
                ring_types::counted(expected.len(), "authority"),
                expected[0]
            );
        }
        let Some(rotation) = state.ca_rotation().filter(|rotation| !rotation.members.contains(&self.member)) else {
            return Ok(());
        };
        let (rotation, phase) = (rotation.id, rotation.phase);
        let confirm = CaConfirm { rotation, phase, members: vec![self.member], nodes: Vec::new() };
        let done = self.store.propose(RequestId::NONE, Command::ConfirmCa(confirm)).await;
        done.map(drop).map_err(|e| e.to_string())
    }
}

/// The last announcement of certificate authorities in an agent session.
#[derive(Clone, Debug, Default)]
pub(super) struct AnnouncedAuthorities {
    pub(super) wanted: Vec<Fingerprint>,
    /// The cluster waits for a confirmation by this host.
    pub(super) confirm: bool,
}

/// Follows the rotation on an agent until `stop`.
pub(super) async fn follow_rotation(
    tls: Arc<HostTls>,
    files: HostFiles,
    signer: RemoteSigner,
    mut announced: watch::Receiver<AnnouncedAuthorities>,
    stop: CancellationToken,
) {
    loop {
        let now = announced.borrow_and_update().clone();
        let failed = match apply_announcement(&tls, &files, &signer, &now).await {
            Ok(()) => false,
            Err(reason) => {
                tracing::warn!("certificate authority rotation failed on this host; retrying: {reason}");
                true
            }
        };
        tokio::select! {
            () = stop.cancelled() => return,
            changed = announced.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY), if failed => {}
        }
    }
}

async fn apply_announcement(
    tls: &HostTls,
    files: &HostFiles,
    signer: &RemoteSigner,
    announced: &AnnouncedAuthorities,
) -> Result<(), String> {
    if announced.wanted.is_empty() {
        return Ok(());
    }
    if !tls.is_current(&announced.wanted) {
        renew_now(tls, files, signer).await?;
        tracing::info!(
            "this host now trusts {} and uses a certificate of {}",
            ring_types::counted(announced.wanted.len(), "authority"),
            announced.wanted[0]
        );
    }
    if announced.confirm { signer.confirm(tls).await } else { Ok(()) }
}
