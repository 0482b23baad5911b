//! The digest with which operators compare control nodes. It detects faults, and does not resist an attacker who chooses rows.

use ring_state::{Row, State};
use sha2::{Digest, Sha256};

use crate::rows;

/// Remembers the last state, so that the next digest reads only the rows that have changed since then.
#[derive(Default)]
pub struct StateDigest {
    last: Option<(State, [u8; 32])>,
}

impl StateDigest {
    /// The state can be older or newer than the last one.
    pub fn of(&mut self, state: &State) -> [u8; 32] {
        let digest = match self.last.take() {
            Some((last, digest)) if last.revision() == state.revision() => digest,
            Some((last, mut digest)) => {
                state.visit_changes(&last, &mut |old, new| digest = old.into_iter().chain(new).fold(digest, toggle));
                digest
            }
            None => state.rows().fold([0; 32], toggle),
        };
        self.last = Some((state.clone(), digest));
        digest
    }
}

/// Adds a row to the digest, or removes it again. No two rows cancel each other, because each hash covers a unique key.
fn toggle(digest: [u8; 32], row: Row) -> [u8; 32] {
    let mut hash = Sha256::new();
    rows::hash_row(&mut hash, &row);
    let hash: [u8; 32] = hash.finalize().into();
    std::array::from_fn(|index| digest[index] ^ hash[index])
}

#[cfg(test)]
mod tests {
    use ring_state::{Command, Entry};
    use ring_types::{Name, RequestId, SecurityLevel, Timestamp};

    use super::*;

    fn apply(state: &mut State, command: Command) {
        state.apply(state.revision().next(), &Entry { at: Timestamp(1), request: RequestId::NONE, command });
    }

    fn change(state: &mut State, step: u64) {
        let random = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let name = Name::new(&format!("n{}", random % 1009)).unwrap();
        let command = match step % 4 {
            0 => Command::DeleteNamespace { name },
            1 => Command::SetNamespaceSecurity { name, security: Some(SecurityLevel::Baseline) },
            _ => Command::CreateNamespace { name },
        };
        apply(state, command);
    }

    #[test]
    fn the_digest_does_not_depend_on_earlier_requests() {
        let (mut state, mut digest) = (State::default(), StateDigest::default());
        change(&mut state, 2);
        let (first, first_digest) = (state.clone(), digest.of(&state));
        for round in 1..80 {
            (round * round..(round + 1) * (round + 1)).for_each(|step| change(&mut state, step));
            assert_eq!(digest.of(&state), StateDigest::default().of(&state), "round {round}");
            assert_ne!(digest.of(&state), first_digest);
        }
        assert_eq!(digest.of(&first), first_digest);
    }

    #[test]
    fn unchanged_rows_are_not_read() {
        let mut state = State::default();
        (0..2000).for_each(|step| change(&mut state, step));
        let (earlier, mut rows) = (state.clone(), 0);
        apply(&mut state, Command::CreateNamespace { name: Name::new("new").unwrap() });
        state.visit_changes(&earlier, &mut |_, new| rows += usize::from(new.is_some()));
        assert_eq!(rows, 2, "the namespace and the clock");
    }
}
