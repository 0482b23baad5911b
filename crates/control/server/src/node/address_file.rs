//! Keeps the file with the addresses of the control nodes up to date.

use ring_ca::pki::HostFiles;
use ring_dispatcher::control_addresses;
use ring_state::RowKey;
use ring_store::{Store, Update};

/// Stores the addresses of the control nodes on disk. The next start needs them if all earlier addresses are outdated.
pub(super) async fn store_addresses(store: &Store, files: &HostFiles) {
    let mut watch = store.watch();
    let mut state = watch.state;
    loop {
        let addresses = control_addresses(&state);
        if !addresses.is_empty()
            && let Err(error) = files.write_addresses(&addresses)
        {
            tracing::warn!("could not store the addresses of the control nodes: {error}");
        }
        state = loop {
            match watch.changes.next().await {
                None => return,
                Some(Update::Lagged { state }) => break state,
                Some(Update::Change(change)) if change.keys.iter().any(|key| matches!(key, RowKey::Member(_))) => {
                    break change.state;
                }
                Some(Update::Change(_)) => {}
            }
        };
    }
}
