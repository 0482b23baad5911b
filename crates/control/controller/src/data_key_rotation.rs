//! Encrypts stored values again after a rotation of the data key, one batch for each log entry. The progress is part of the
//! state, so a new leader continues the rotation.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ring_state::{Command, Rekey, RekeyedValue, SealedValue, State, limits};
use ring_store::ProposeError;
use ring_types::KeyId;
use tokio::time::{Instant, sleep};

use crate::ControllerOptions;
use crate::cluster::Cluster;
use crate::supervise::Controller;

/// Interval between two checks for a rotation.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Delay before a value that could not be decrypted is tried again.
const DAMAGED_RETRY: Duration = Duration::from_mins(5);

/// Encrypts stored values again. The controllers themselves have no keys.
pub trait Rekeyer: Send + Sync + 'static {
    /// Returns the value, encrypted with the current data key.
    ///
    /// # Errors
    /// The reason why the value cannot be decrypted. It contains no part of the value.
    fn rekey(&self, state: &State, value: &SealedValue) -> Result<Vec<u8>, String>;
}

#[derive(Clone)]
pub(crate) struct DataKeyRotation {
    rekeyer: Arc<dyn Rekeyer>,
    options: ControllerOptions,
}

impl DataKeyRotation {
    pub(crate) fn new(rekeyer: Arc<dyn Rekeyer>, options: ControllerOptions) -> Self {
        Self { rekeyer, options }
    }

    /// Returns the next command of a rotation, or None without work. Values in `damaged` are skipped, and new damaged values
    /// are added.
    fn next_command(&self, state: &State, damaged: &mut BTreeSet<SealedValue>) -> Option<Command> {
        let key = state.current_data_key().filter(|key| !key.settled)?.id;
        let (mut values, mut bytes, mut left) = (Vec::new(), 0, false);
        for value in state.values_with_old_keys() {
            left = true;
            if damaged.contains(&value) {
                continue;
            }
            match self.rekeyer.rekey(state, &value) {
                Ok(sealed) => {
                    bytes += sealed.len();
                    values.push(RekeyedValue { value, sealed });
                }
                Err(reason) => {
                    tracing::error!(
                        ?value,
                        "cannot decrypt a stored value: {reason}; the key rotation waits until the value is replaced or deleted"
                    );
                    damaged.insert(value);
                }
            }
            if values.len() >= limits::REKEYED_VALUES_PER_ENTRY || bytes >= limits::REKEYED_BYTES_PER_ENTRY {
                break;
            }
        }
        match (values.is_empty(), left) {
            (false, _) => Some(Command::Reseal(Rekey { key, values })),
            (true, true) => None,
            (true, false) => Some(Command::SettleDataKey { key }),
        }
    }

    /// Runs on a blocking thread, because a batch can contain a megabyte of ciphertext.
    async fn next_command_blocking(
        &self,
        state: State,
        mut damaged: BTreeSet<SealedValue>,
    ) -> (Option<Command>, BTreeSet<SealedValue>) {
        let rotation = self.clone();
        let deciding = tokio::task::spawn_blocking(move || (rotation.next_command(&state, &mut damaged), damaged));
        match deciding.await {
            Ok(decided) => decided,
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                // The runtime is shutting down.
                Err(_) => (None, BTreeSet::new()),
            },
        }
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for DataKeyRotation {
    async fn run(self, cluster: C) {
        let (mut damaged, mut since, mut last) = (BTreeSet::new(), Instant::now(), KeyId(0));
        loop {
            let state = cluster.local();
            let in_progress = state.current_data_key().filter(|key| !key.settled).map(|key| key.id);
            let Some(key) = in_progress else {
                sleep(CHECK_INTERVAL).await;
                continue;
            };
            if key != last || since.elapsed() >= DAMAGED_RETRY {
                (damaged, since, last) = (BTreeSet::new(), Instant::now(), key);
            }
            let (command, known) = self.next_command_blocking(state, damaged).await;
            damaged = known;
            let Some(command) = command else {
                sleep(CHECK_INTERVAL).await;
                continue;
            };
            let settling = matches!(command, Command::SettleDataKey { .. });
            match cluster.propose(command).await {
                Ok(_) if settling => tracing::info!(%key, "data key rotation completed; all values use the new key"),
                Ok(_) => {}
                Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                Err(error) => {
                    tracing::warn!(%error, "could not commit values with the new data key; retrying");
                    sleep(self.options.retry_delay).await;
                }
            }
        }
    }
}
