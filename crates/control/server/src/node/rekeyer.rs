//! Gives the controllers access to the keyring.

use ring_controller::Rekeyer;
use ring_state::{SealedValue, State};

use ring_ca::pki::SecretKey;
use ring_ca::rekey::rekey;

/// Encrypts stored values again after a rotation of the data key.
pub(super) struct KeyringRekeyer(pub(super) SecretKey);

impl Rekeyer for KeyringRekeyer {
    fn rekey(&self, state: &State, value: &SealedValue) -> Result<Vec<u8>, String> {
        rekey(&self.0, state, value).map_err(|error| error.to_string())
    }
}
