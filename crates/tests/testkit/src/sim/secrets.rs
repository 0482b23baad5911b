//! A secret that some jobs need is created late, deleted and created again. Jobs wait for it, and start when it exists.

use ring_state::Command;
use ring_types::{EnvValue, KeyId, Name, RequestId, SecretId};

use super::control::Origin;
use super::run::Sim;

const SECRET: &str = "late";

/// Returns an environment variable that needs the secret.
pub(super) fn variable() -> (String, EnvValue) {
    ("LATE".to_owned(), EnvValue::Secret(SECRET.to_owned()))
}

impl Sim {
    /// Creates the secret if it is missing, or deletes it.
    pub(crate) fn secret_changes(&mut self) {
        let Some(found) = self.secret() else { return self.secret_exists() };
        self.send(Command::DeleteSecret { id: found, force: true });
    }

    /// Creates the secret if it is missing.
    pub(crate) fn secret_exists(&mut self) {
        let (Ok(namespace), Ok(name), None) = (Name::new("ns"), Name::new(SECRET), self.secret()) else { return };
        let id = SecretId(self.rng.uuid());
        self.send(Command::PutSecret { id, namespace, name, sealed: vec![1], key: KeyId(0), create: true });
    }

    fn secret(&self) -> Option<SecretId> {
        let (namespace, name) = (Name::new("ns").ok()?, Name::new(SECRET).ok()?);
        self.control.tip().secret_named(&namespace, &name).map(|secret| secret.id)
    }

    fn send(&mut self, command: Command) {
        let request = RequestId(self.rng.uuid());
        self.propose(Origin::Client, request, command);
    }
}
